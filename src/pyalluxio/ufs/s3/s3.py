"""S3 and compatible services: obstore transfers the data, botocore handles what obstore does not support.

That includes keys that end with a slash (the markers of Alluxio 2.9), listings with keys that are not paths (a single
`a//b` makes obstore's listing fail), copies and uploads in parts, conditions, the owner of the bucket, and encryption.
"""

from __future__ import annotations

import asyncio
import base64
import functools
import logging
import os
import re
from collections.abc import AsyncIterator, Mapping, Sequence
from contextlib import closing
from datetime import UTC, datetime
from http import HTTPStatus
from typing import Any

from msgspec.structs import replace

from pyalluxio.errors import REFUSALS, AlluxioError, UfsAccessDenied, UfsError, UfsFileChanged, UfsFileDoesNotExist
from pyalluxio.fairness.threads import FairThreads
from pyalluxio.ufs.attributes import NO_ATTRIBUTES, Attributes
from pyalluxio.ufs.interface import Condition, UfsChecksums, UfsWriter
from pyalluxio.ufs.objects import hedged_requests
from pyalluxio.ufs.objects.in_parallel import in_parallel
from pyalluxio.ufs.objects.object_errors import NotOffered, code_of, foreign_reply, listed, translated
from pyalluxio.ufs.objects.objects import DELETES_AT_ONCE, Fetched, Page, Permissions, Stored, is_marker, is_unchanged
from pyalluxio.ufs.objects.obstore_objects import SMALL_BYTES, ObstoreObjects
from pyalluxio.ufs.objects.unusual_keys import is_path
from pyalluxio.ufs.s3.attributes import arguments_of, of_reply
from pyalluxio.ufs.s3.conditions import ConditionalWrites
from pyalluxio.ufs.s3.connection import EXPRESS, Connection, connect, located
from pyalluxio.ufs.s3.encryption import ListedEtags, LookedUpEtags, has_opaque_etag
from pyalluxio.ufs.s3.folders import USUAL, folder_of, real_key, with_folders
from pyalluxio.ufs.s3.listing import PARSED
from pyalluxio.ufs.s3.multipart import PartSums, S3Writer, copy_object, hash_of_parts
from pyalluxio.ufs.s3.policy import permission_for
from pyalluxio.ufs.s3.services import AMAZON, service_at
from pyalluxio.ufs.s3.settings import S3Settings

log = logging.getLogger(__name__)

COMPARED_AT_ONCE = 100  # before they are deleted together
# XML 1.0 cannot contain them, and a parser may change line breaks.
_NOT_IN_XML = re.compile(r"[\x00-\x1f\ufffe\uffff]")
# The service replies to these after all data is copied.
_SLOW = frozenset({"copy_object", "upload_part_copy", "complete_multipart_upload"})
_MOVED = ("PermanentRedirect", "AuthorizationHeaderMalformed", "IllegalLocationConstraintException")
# Four bytes in base64. A checksum of the checksums of parts ends with a dash and their number.
_CRC32C = re.compile(r"[A-Za-z0-9+/]{6}==")
_WHOLE_CRC32C = {"ChecksumAlgorithm": "CRC32C", "ChecksumType": "FULL_OBJECT"}
_FOR_OBSTORE = frozenset({"ContentType", "ServerSideEncryption"})  # it would send `Expires` as user metadata
_ALL_USERS = ("/global/AllUsers", "/global/AuthenticatedUsers")


class S3Objects(ObstoreObjects):
    """One bucket."""

    def __init__(self, settings: S3Settings) -> None:
        super().__init__(settings.type_name, settings.place, self._connect, settings.permissions)
        self._settings = settings
        self._bucket = settings.bucket
        self.lists_any_prefix = settings.folder_suffix == USUAL and not settings.bucket.endswith(EXPRESS)
        self._connection: Connection | None = None
        self._service = settings.service or AMAZON
        self._threads = FairThreads(settings.threads, thread_name_prefix="ufs-s3")
        # Separate threads: otherwise renaming a folder would block all other requests.
        self._slow_threads = FairThreads(settings.threads, thread_name_prefix="ufs-s3-copy")
        self._asks_for_owner = settings.inherits_acl
        self._has_tags = settings.type_name == "s3"
        self._stores_crc32c: bool | None = None if settings.type_name == "s3" else False  # Google has its own
        self._listed_etags = ListedEtags(settings.bucket, self.ask)
        self._looked_up_etags = LookedUpEtags()
        if settings.are_etags_md5 is False or settings.expects_kms or settings.bucket.endswith(EXPRESS):
            self._md5_check.disable()
        self.encryption = {"ServerSideEncryption": "AES256"} if settings.is_encrypted else {}
        self._writes = ConditionalWrites(self, settings.bucket, self._ask, self._reason, self.encryption)

    def marker(self, directory: str) -> str:
        return f"{directory}/"

    # --- requests --------------------------------------------------------------------------------------------------

    def _connect(self) -> Any:
        """Connect with both libraries and return obstore's store; blocks."""
        settings = located(self._settings)
        self._place = settings.place
        self._service = settings.service or service_at(settings.place.address)
        self._writes.is_trusted = self._service.decides_conditions
        self._connection = connect(settings)
        return self._connection.store

    async def ask(self, operation: str, key: str, **arguments: Any) -> Any:
        """Send a request with botocore's client, and return the reply; errors name `key`."""
        try:
            return await self._ask(operation, **arguments)
        except Exception as error:
            raise self._reason(error, key) from None

    def _reason(self, error: Exception, key: str) -> AlluxioError:
        if self._settings.region is None and code_of(error) in _MOVED:
            self._opening = None  # the next request reads the region again
        permission = permission_for(error) if self.type_name == "s3" else ""
        return translated(error, self._place, f"{self._bucket}/{key}", permission)

    async def _ask(self, operation: str, **arguments: Any) -> Any:
        if not isinstance(arguments.get("Tagging"), str):
            return await self._send(operation, **arguments)
        if self._has_tags:
            try:
                return await self._send(operation, **arguments)
            except Exception as error:
                if not isinstance(translated(error, self._place, self._bucket), NotOffered):
                    raise
        del arguments["Tagging"]
        reply = await self._send(operation, **arguments)
        self._do_without_tags()  # only now is it certain that they were the reason
        return reply

    async def _send(self, operation: str, **arguments: Any) -> Any:
        await self._store()
        assert self._connection is not None, "`_store` creates it"
        is_slow = operation in _SLOW
        client = self._connection.patient if is_slow else self._connection.client
        call = functools.partial(getattr(client, operation), Bucket=self._bucket, **arguments)
        threads = self._slow_threads if is_slow else self._threads
        request = functools.partial(asyncio.get_running_loop().run_in_executor, threads, call)
        if operation == "head_object":
            return await self.hedged.send(hedged_requests.HEAD, request)
        if operation in ("list_objects", "list_objects_v2"):
            return await self.hedged.send(hedged_requests.listing(arguments.get("MaxKeys", 0)), request)
        await self.limiter.request(_length_of(arguments.get("Body", b"")))
        return await request()

    async def _explained(self, error: Exception, key: str) -> Exception:
        """Return the reason of a failure. A refused HEAD has no body with the reason, so this requests a listing."""
        if code_of(error) in ("AccessDenied", "400", "PermanentRedirect") and "<Code>" not in str(error):
            try:
                await self.ask("list_objects_v2", key, Prefix=key, MaxKeys=1)
            except AlluxioError as reason:
                return reason
        return self._reason(error, key)

    # --- names -----------------------------------------------------------------------------------------------------

    async def head(self, key: str) -> Stored | None:
        found = await self._head(key)
        return None if found is None or folder_of(found, self._settings.folder_suffix) else found

    def _assumed_opaque(self) -> bool | None:
        """Return `is_hash_opaque` for the next lookup; None if its reply has to show the encryption."""
        are_md5 = self._settings.are_etags_md5
        return self._looked_up_etags.assumed() if are_md5 is None else not are_md5

    async def examine(self, key: str) -> Stored | None:
        if (is_opaque := self._assumed_opaque()) is not None:
            found = await self.head(key)
            return None if found is None else replace(found, is_hash_opaque=is_opaque)
        try:
            reply = await self._ask("head_object", Key=key)  # obstore does not return the encryption
        except Exception as error:
            reason = await self._explained(error, key)
            if isinstance(reason, UfsFileDoesNotExist):
                return None
            raise reason from None
        found = _headed(key, reply)
        self._looked_up_etags.note(is_opaque=found.is_hash_opaque)
        return None if folder_of(found, self._settings.folder_suffix) else found

    async def fetch(self, key: str, length_max: int, *, with_attributes: bool) -> Fetched | None:
        # obstore returns neither the encryption nor all attributes, but takes a fraction of botocore's processor time.
        if not with_attributes and (is_opaque := self._assumed_opaque()) is not None:
            fetched = await super().fetch(key, length_max, with_attributes=False)
            return fetched and replace(fetched, found=replace(fetched.found, is_hash_opaque=is_opaque))
        try:
            found, content, reply = await self._get_start(key, length_max)
        except UfsFileDoesNotExist:
            return None
        self._looked_up_etags.note(is_opaque=found.is_hash_opaque)
        if content is not None and self._md5_check.applies_to(found):

            async def fetch_again() -> bytes:
                now, again, _ = await self._get_start(key, length_max)
                if now.content_hash != found.content_hash or again is None:
                    raise UfsFileChanged(f"{key} was replaced while it was being read. Open it again.")
                return again

            content = await self._md5_check.intact(found, content, fetch_again)
        if (are_md5 := self._settings.are_etags_md5) is not None:
            found = replace(found, is_hash_opaque=not are_md5)
        attributes = await self.attributes_of(key, reply, with_tags=False) if with_attributes else None
        return Fetched(found, content, attributes)

    async def _get_start(self, key: str, length_max: int) -> tuple[Stored, bytes | None, Any]:
        """Return an object, its content unless that has more than `length_max` bytes, and botocore's reply."""
        await self._store()
        assert self._connection is not None, "`_store` creates it"
        client = self._connection.client

        def get() -> tuple[Stored, bytes | None, Any]:
            reply = client.get_object(Bucket=self._bucket, Key=key, Range=f"bytes=0-{length_max - 1}")
            with closing(reply["Body"]) as body:
                total = reply.get("ContentRange", "").rpartition("/")[2]  # none if the service ignores ranges
                found = _headed(key, {**reply, "ContentLength": int(total)} if total else reply)
                return found, body.read() if found.length_bytes <= length_max else None, reply

        await self.limiter.request(1)
        try:
            found, content, reply = await asyncio.get_running_loop().run_in_executor(self._threads, get)
        except Exception as error:
            raise self._reason(error, key) from None
        await self.limiter.transfer(len(content or b"") - 1)
        return found, content, reply

    async def _head(self, key: str) -> Stored | None:
        if is_path(key):  # obstore accepts no other keys
            return await super().head(key)
        try:
            found = await self.ask("head_object", key, Key=key)
        except UfsFileDoesNotExist:
            return None
        return _headed(key, found)

    async def pages(self, prefix: str, *, delimited: bool = False, page_max: int = 1000) -> AsyncIterator[Page]:
        suffix, is_empty = self._settings.folder_suffix, True
        async for page in self._pages(prefix, delimited=delimited, page_max=page_max):
            found = page if suffix == USUAL else with_folders(page, suffix, delimited=delimited)
            is_empty = is_empty and not found.objects and not found.prefixes
            yield found
        # The marker of the directory itself is not below the prefix then.
        is_whole = not delimited and page_max > 1
        if prefix and suffix != USUAL and (is_empty or is_whole):
            own = await self._head(real_key(prefix, suffix))
            if own is not None and folder_of(own, suffix):
                yield Page([Stored(prefix, 0)])

    def in_order(self, prefix: str, *, delimited: bool = False, after: str = "") -> AsyncIterator[Page] | None:
        if self._settings.folder_suffix != USUAL or self._bucket.endswith(EXPRESS):
            return None
        return self._pages(prefix, delimited=delimited, page_max=1000, after=after)

    async def _pages(self, prefix: str, *, delimited: bool, page_max: int, after: str = "") -> AsyncIterator[Page]:
        arguments: dict[str, Any] = {"Prefix": prefix, "MaxKeys": page_max}
        if delimited:
            arguments["Delimiter"] = "/"
        is_v1 = self._settings.lists_by_v1
        if after:
            arguments["Marker" if is_v1 else "StartAfter"] = after
        while True:
            request = self.ask("list_objects" if is_v1 else "list_objects_v2", prefix, **arguments)
            found = await listed(request, self._place)
            if found.keys() <= {"ResponseMetadata"}:  # botocore takes any XML, also a web page, for an empty listing
                raise foreign_reply(self._place, "a listing with another document")
            objects = found.get(PARSED) or [_listed(item) for item in found.get("Contents", ())]
            prefixes = [item["Prefix"] for item in found.get("CommonPrefixes", ())]
            # A page of one object only shows whether a directory exists.
            if page_max > 1 and await self._are_opaque(objects):
                objects = [replace(each, is_hash_opaque=True) for each in objects]
            yield Page(objects, prefixes)
            if not found.get("IsTruncated"):
                return
            if is_v1:
                last = max([*(item.key for item in objects[-1:]), *prefixes[-1:]], default="")
                arguments["Marker"] = found.get("NextMarker") or last
            else:
                arguments["ContinuationToken"] = found["NextContinuationToken"]

    async def writes_opaque_hashes(self, sample: str) -> bool:
        return not self._settings.is_encrypted and await self._are_opaque([Stored(sample, 1)])

    async def _are_opaque(self, objects: Sequence[Stored]) -> bool:
        """Return whether the ETags of these listed objects are not MD5s."""
        if self._settings.are_etags_md5 is not None:
            return not self._settings.are_etags_md5
        if self._settings.expects_kms:
            return True
        # Other programs than those that write the data often create the empty objects, without their encryption.
        sample = next((each.key for each in objects if each.length_bytes), None)
        sample = sample or next((each.key for each in objects if not is_marker(each)), None)
        return sample is not None and await self._listed_etags.are_opaque(sample)

    async def delete(self, keys: Sequence[str]) -> None:
        await self._delete_all(keys)
        suffix = self._settings.folder_suffix
        folders = [real_key(key, suffix) for key in keys if key.endswith("/")] if suffix != USUAL else []
        if folders:
            await self._delete_all(folders)

    async def _delete_all(self, keys: Sequence[str]) -> None:
        in_bulk = [key for key in keys if not _NOT_IN_XML.search(key)] if self._settings.deletes_in_bulk else []
        if len(in_bulk) > 1:
            try:
                await self._delete_in_bulk(in_bulk)
                keys = [key for key in keys if _NOT_IN_XML.search(key)]
            except (NotOffered, UfsAccessDenied) as error:  # Ceph 16 denies it if a policy names only the objects
                log.debug("%d objects are deleted one by one: %s", len(keys), error)
        single = [functools.partial(self.ask, "delete_object", key, Key=key) for key in keys]
        await in_parallel(single, DELETES_AT_ONCE)

    async def _delete_in_bulk(self, keys: Sequence[str]) -> None:
        names = [{"Key": key} for key in keys]
        answer = await self.ask("delete_objects", keys[0], Delete={"Objects": names, "Quiet": True})
        for failure in answer.get("Errors", ()):
            raise self._reason(_Refused(failure), failure.get("Key", ""))

    async def delete_unchanged(self, objects: Sequence[Stored]) -> list[Stored]:
        changed = await self._delete_same_files([found for found in objects if not is_marker(found)])
        markers = [found.key for found in objects if is_marker(found)]
        if markers:
            await self.delete(markers)
        return changed

    async def _delete_same_files(self, objects: Sequence[Stored]) -> list[Stored]:
        await self._store()  # the conditions depend on the service
        if not self._settings.deletes_in_bulk:
            return await super().delete_unchanged(objects)
        if self._service.deletes_by_version:
            return await super().delete_unchanged(await self._delete_versions(objects))
        changed: list[Stored] = []
        for begin in range(0, len(objects), COMPARED_AT_ONCE):
            known = objects[begin : begin + COMPARED_AT_ONCE]
            found = await in_parallel([functools.partial(self.head, one.key) for one in known], DELETES_AT_ONCE)
            pairs = [(old, now) for old, now in zip(known, found, strict=True) if now is not None]
            changed += [now for old, now in pairs if not is_unchanged(old, now)]
            await self.delete([old.key for old, now in pairs if is_unchanged(old, now)])
        return changed

    async def _delete_versions(self, objects: Sequence[Stored]) -> list[Stored]:
        """Delete the objects that are still these versions, in one request; return the rest."""
        names = {one.key: one for one in objects if one.content_hash and not _NOT_IN_XML.search(one.key)}
        others = [one for one in objects if one.key not in names]
        if not names:
            return others
        wanted = [{"Key": key, "ETag": f'"{one.content_hash}"'} for key, one in names.items()]
        try:
            answer = await self.ask("delete_objects", objects[0].key, Delete={"Objects": wanted, "Quiet": True})
        except NotOffered as error:
            log.debug("%d objects are compared before they are deleted: %s", len(objects), error)
            return list(objects)
        # If there is another reason, the next request for the same object reports it.
        return others + [names[failure["Key"]] for failure in answer.get("Errors", ())]

    async def permissions(self) -> Permissions:
        if self._asks_for_owner:
            try:
                self._permissions = _inherited(await self._ask("get_bucket_acl"), self._settings)
                self._asks_for_owner = False
            except Exception as error:
                # A refusal is final; a service that does not respond is asked again.
                self._asks_for_owner = not hasattr(error, "response")
                why = self._reason(error, "")
                log.warning("Objects of %s have no owner, since its access list cannot be read: %s", self._bucket, why)
        return self._permissions

    # --- attributes ------------------------------------------------------------------------------------------------

    async def describe(self, key: str, *, with_tags: bool) -> tuple[Stored, Attributes] | None:
        try:
            reply = await self.ask("head_object", key, Key=key)
            return _headed(key, reply), await self.attributes_of(key, reply, with_tags=with_tags)
        except UfsFileDoesNotExist:
            return None

    async def checksums(self, key: str) -> UfsChecksums | None:
        try:
            try:
                reply = await self.ask("head_object", key, Key=key, ChecksumMode="ENABLED")
            except (UfsError, *REFUSALS):  # it needs a right under KMS, and a service may not know it
                reply = await self.ask("head_object", key, Key=key)
        except UfsFileDoesNotExist:
            return None
        found = _headed(key, reply)
        return UfsChecksums(found.length_bytes, found.content_hash or "", _crc32c(reply), self._md5_check.md5_of(found))

    async def attributes_of(self, key: str, reply: Any, *, with_tags: bool) -> Attributes:
        """Return the attributes in the reply to a HEAD request; without the tags if they may not be read."""
        attributes = of_reply(reply, self.type_name)
        if not self._has_tags or not (with_tags or reply.get("TagCount")):
            return attributes
        try:
            tags = (await self.ask("get_object_tagging", key, Key=key)).get("TagSet", ())
        except (NotOffered, UfsAccessDenied) as error:
            log.debug("The tags of %s are unknown: %s", key, error)
            return attributes
        return replace(attributes, tags={tag["Key"]: tag["Value"] for tag in tags})

    async def set_tags(self, key: str, tags: Mapping[str, str]) -> None:
        if not self._has_tags:
            return
        try:
            if tags:
                tag_set = [{"Key": name, "Value": value} for name, value in tags.items()]
                await self._ask("put_object_tagging", Key=key, Tagging={"TagSet": tag_set})
            else:
                await self._ask("delete_object_tagging", Key=key)
        except Exception as error:
            if code_of(error) not in ("NotImplemented", "501"):
                raise self._reason(error, key) from None
            self._do_without_tags()

    def _do_without_tags(self) -> None:
        if self._has_tags:
            self._has_tags = False
            log.warning("The service of the bucket %s has no tags: only the cluster keeps them.", self._bucket)

    # --- bytes -----------------------------------------------------------------------------------------------------

    async def put(
        self, key: str, data: bytes, *, condition: Condition | None = None, attributes: Attributes = NO_ATTRIBUTES
    ) -> str | None:
        arguments = arguments_of(attributes, self.type_name) | self.encryption
        find_own = functools.partial(self.hash_if_equal, key, data)
        if condition is not None:
            await self._store()  # the conditions depend on the service
            return await self._writes.write("put_object", key, condition, find_own, Body=data, **arguments)
        if key.endswith("/") or len(data) > SMALL_BYTES or not _FOR_OBSTORE.issuperset(arguments):
            # botocore's timeout applies between two pieces that it sends, obstore's until the reply.
            own = real_key(key, self._settings.folder_suffix)
            done = await self.ask("put_object", key, Key=own, Body=data, **arguments)
            return None if key.endswith("/") else await self._writes.confirmed_hash(key, done, find_own)
        return await super().put(key, data, attributes=attributes)

    async def create(
        self, key: str, length_bytes: int | None = None, attributes: Attributes = NO_ATTRIBUTES
    ) -> UfsWriter:
        await self._store()  # the parts depend on the service
        limits = self._service.limits
        return S3Writer(self, key, limits.of_upload(length_bytes), limits.parts_max, attributes)

    async def copy(self, source: Stored, target: str, *, condition: Condition | None = None) -> str | None:
        await self._store()
        return await copy_object(
            self, self._service.limits, source, target, condition, can_copy_parts=self._service.copies_parts
        )

    async def copy_whole(
        self, source: Stored, target: str, condition: Condition | None, **arguments: Any
    ) -> str | None:
        """Copy an object with one request; return the content hash of the copy."""

        async def find_own() -> str | None:
            there = await self.head(target)
            return there.content_hash if there is not None and await self.is_copy(source, there) else None

        arguments |= {"CopySource": self.place_of(source.key), **self.encryption}
        if condition is not None:
            return await self._writes.write("copy_object", target, condition, find_own, **arguments)
        reply = await self.ask("copy_object", source.key, Key=target, **arguments)
        return await self._writes.confirmed_hash(target, reply, find_own)

    def place_of(self, key: str) -> dict[str, str]:
        """Return an object's location as the source of a copy."""
        return {"Bucket": self._bucket, "Key": key}

    async def begin_upload(self, key: str, attributes: Attributes = NO_ATTRIBUTES) -> str:
        """Return the id of an upload in parts, which is billed until it is completed or aborted."""
        arguments = arguments_of(attributes, self.type_name) | self.encryption
        begun = await self.ask("create_multipart_upload", key, Key=key, **arguments)
        return str(begun["UploadId"])

    async def begin_summed_upload(self, key: str, attributes: Attributes) -> str | None:
        """Like `begin_upload`, for an object that keeps the CRC32C of its content; None if the service cannot do that.

        Only a reply that repeats algorithm and type shows that it can: some services ignore one, and demand the other.
        """
        if self._stores_crc32c is False:
            return None
        arguments = arguments_of(attributes, self.type_name) | self.encryption
        try:
            begun = await self._ask("create_multipart_upload", Key=key, **arguments, **_WHOLE_CRC32C)
        except Exception as error:
            status = getattr(error, "response", {}).get("ResponseMetadata", {}).get("HTTPStatusCode")
            if self._stores_crc32c or status not in (HTTPStatus.BAD_REQUEST, HTTPStatus.NOT_IMPLEMENTED):
                raise self._reason(error, key) from None
            return None  # not remembered: the reason may be this object's
        self._stores_crc32c = _WHOLE_CRC32C.items() <= begun.items()
        if self._stores_crc32c:
            return str(begun["UploadId"])
        log.info("The service of the bucket %s stores no CRC32C of objects that are uploaded in parts.", self._bucket)
        await self.abort_upload(key, begun["UploadId"])
        return None

    async def complete_upload(
        self,
        key: str,
        upload_id: str,
        tags: Sequence[str],
        condition: Condition | None = None,
        sums: PartSums | None = None,
    ) -> str | None:
        """Create the object from the parts with these tags; return its content hash."""

        async def find_own() -> str | None:
            expected = hash_of_parts(tags)
            found = None if expected is None else await self.head(key)
            return expected if found is not None and found.content_hash == expected else None

        parts = [{"ETag": tag, "PartNumber": number} for number, tag in enumerate(tags, start=1)]
        arguments: dict[str, Any] = {"UploadId": upload_id, "MultipartUpload": {"Parts": parts}}
        if sums is not None:
            for part, crc in zip(parts, sums.of_parts, strict=True):
                part["ChecksumCRC32C"] = crc
            arguments |= {"ChecksumCRC32C": sums.of_whole, "ChecksumType": _WHOLE_CRC32C["ChecksumType"]}
        content_hash = await self._writes.write("complete_multipart_upload", key, condition, find_own, **arguments)
        # Without a hash, the caller would take any object at the key for this one, also another program's.
        return content_hash or hash_of_parts(tags)

    async def tag_upload(self, key: str, attributes: Attributes) -> None:
        """Repeat the tags of a completed upload, unless the service is known to keep them: Ceph 16 drops them."""
        if not attributes.tags or self._service.tags_uploads:
            return
        try:
            await self.set_tags(key, attributes.tags)
        except AlluxioError as error:
            log.warning("%s is stored in the bucket %s, but may lack its tags: %s", key, self._bucket, error)

    async def abort_upload(self, key: str, upload_id: str) -> None:
        """Drop an upload; a failure is only logged, since something else failed before."""
        try:
            await self.ask("abort_multipart_upload", key, Key=key, UploadId=upload_id)
        except AlluxioError as error:
            log.warning("Parts of %s stay in the bucket %s until a rule removes them: %s", key, self._bucket, error)

    async def close(self) -> None:
        self._listed_etags.close()
        for threads in (self._threads, self._slow_threads):
            threads.shutdown(wait=False, cancel_futures=True)


class _Refused(Exception):
    """The error for one object of many, in the form of botocore's errors."""

    operation_name = "DeleteObjects"

    def __init__(self, failure: Any) -> None:
        super().__init__()
        self.response = {"Error": failure}


def _length_of(body: Any) -> int:
    """Return the length of bytes, or of a file that is sent from its beginning."""
    if not hasattr(body, "seek"):
        return len(body)
    length_bytes: int = body.seek(0, os.SEEK_END)
    body.seek(0)
    return length_bytes


def _listed(item: Any) -> Stored:
    tag = item.get("ETag")
    return Stored(
        key=item["Key"],
        length_bytes=item["Size"],
        last_modified_ms=int(item["LastModified"].timestamp() * 1000),
        content_hash=None if tag is None else tag.strip('"'),
    )


def _headed(key: str, reply: Any) -> Stored:
    if "ContentLength" not in reply:
        raise UfsError(f"The reply to a HEAD of {key} has no length: check that the endpoint is an S3 service.")
    # Like obstore, this accepts a reply without a time.
    item = {"LastModified": datetime.fromtimestamp(0, UTC), **reply, "Key": key, "Size": reply["ContentLength"]}
    return replace(_listed(item), is_hash_opaque=has_opaque_etag(reply))


def _crc32c(reply: Any) -> str:
    """Return the CRC32C of a whole object in hex, if the reply to a HEAD has one."""
    of_google = reply.get("ResponseMetadata", {}).get("HTTPHeaders", {}).get("x-goog-hash", "")
    text = reply.get("ChecksumCRC32C") or of_google.partition("crc32c=")[2].partition(",")[0].strip()
    is_whole = reply.get("ChecksumType") != "COMPOSITE" and _CRC32C.fullmatch(text)
    return base64.b64decode(text).hex() if is_whole else ""


def _inherited(acl: Any, settings: S3Settings) -> Permissions:
    """Return the owner and mode from the bucket's access list; the default mode if there is none.

    Source:   Alluxio 2.9 S3AUtils.translateBucketAcl; differs: there an owner without a grant gets mode 0.
    """
    owner = acl.get("Owner", {})
    owner_id = owner.get("ID", "")
    bits = 0
    for grant in acl.get("Grants", ()):
        grantee = grant.get("Grantee", {})
        if grantee.get("ID", "") not in ("", owner_id) and not str(grantee.get("URI", "")).endswith(_ALL_USERS):
            continue
        bits |= {"READ": 0o500, "WRITE": 0o200, "FULL_CONTROL": 0o700}.get(grant.get("Permission", ""), 0)
    name = settings.user_names.get(owner_id) or owner.get("DisplayName") or owner_id
    return Permissions(name, name, bits or settings.permissions.mode)
