"""S3 and compatible services: obstore reads the data, botocore writes it and handles what obstore does not support.

That includes keys that end with a slash (the markers of Alluxio 2.9), listings with keys that are not paths (a single
`a//b` makes obstore's listing fail), copies and uploads in parts, conditions, the owner of the bucket, and encryption.
"""

from __future__ import annotations

import asyncio
import base64
import functools
import itertools
import logging
import os
from collections.abc import AsyncIterator, Awaitable, Callable, Mapping, Sequence
from contextlib import closing, suppress
from http import HTTPStatus
from typing import Any, TypeVar

from msgspec.structs import replace

from pyalluxio.concurrency.parallel import in_parallel
from pyalluxio.concurrency.shielding import shield
from pyalluxio.errors import (
    REFUSALS,
    AlluxioError,
    UfsAccessDenied,
    UfsError,
    UfsFileChanged,
    UfsFileDoesNotExist,
)
from pyalluxio.fairness.threads import FairThreads
from pyalluxio.ufs import content_types
from pyalluxio.ufs.attributes import NO_ATTRIBUTES, Attributes
from pyalluxio.ufs.checksums import offered_in
from pyalluxio.ufs.digest import Digest, digest_from
from pyalluxio.ufs.interface import Condition, UfsChecksums, UfsWriter
from pyalluxio.ufs.object_options import GOOGLE_KEY
from pyalluxio.ufs.objects import hedged_requests
from pyalluxio.ufs.objects.download_check import expecting_whole
from pyalluxio.ufs.objects.leftovers import Leftovers
from pyalluxio.ufs.objects.object_errors import (
    ErrorReply,
    NotOffered,
    code_of,
    decoded,
    foreign_reply,
    listed,
    translated,
)
from pyalluxio.ufs.objects.objects import DELETES_AT_ONCE, Fetched, Page, Permissions, Stored, is_marker
from pyalluxio.ufs.objects.obstore_objects import ObjectReader, ObstoreObjects
from pyalluxio.ufs.objects.packed_objects import stored_length
from pyalluxio.ufs.objects.parted_writer import PART_THREADS
from pyalluxio.ufs.objects.request_threads import in_thread
from pyalluxio.ufs.objects.sender import SMALL_BYTES
from pyalluxio.ufs.objects.unusual_keys import is_path
from pyalluxio.ufs.s3 import direct_changes
from pyalluxio.ufs.s3.attributes import arguments_of, of_reply, option_arguments_of, options_in
from pyalluxio.ufs.s3.conditions import ConditionalWrites
from pyalluxio.ufs.s3.connection import CORRECTABLE, Connection, connect, corrected, located
from pyalluxio.ufs.s3.deletes import NOT_IN_XML, ConditionalDeletes
from pyalluxio.ufs.s3.direct_requests import DirectFailed, DirectRequests, Reply
from pyalluxio.ufs.s3.encryption import (
    DefaultEncryption,
    KeptKeys,
    ListedEtags,
    LookedUpEtags,
    has_opaque_etag,
    with_kept_aes256,
)
from pyalluxio.ufs.s3.folders import USUAL, folder_of, real_key, with_folders
from pyalluxio.ufs.s3.google_keys import GoogleKeys
from pyalluxio.ufs.s3.growing_body import GrowingBody
from pyalluxio.ufs.s3.handlers import AS_STORED, IS_REPEATED
from pyalluxio.ufs.s3.listing import PARSED
from pyalluxio.ufs.s3.multipart import PartLimits, PartSums, S3Writer, copy_object, hash_of_parts
from pyalluxio.ufs.s3.object_tags import ObjectTags
from pyalluxio.ufs.s3.passed_parts import S3Parts, takes_all_parts
from pyalluxio.ufs.s3.policy import permission_for
from pyalluxio.ufs.s3.replies import (
    headed_object,
    headers_of,
    inherited_permissions,
    key_at_google,
    listed_object,
)
from pyalluxio.ufs.s3.services import HEADER_OF_SWIFT, SWIFT, Service, service_at
from pyalluxio.ufs.s3.settings import EXPRESS, S3Settings

log = logging.getLogger(__name__)

# obstore receives a longer range without the interpreter, which is worth a HEAD beside it.
DIRECT_BYTES_MAX = 16 << 20
HEAD_WAIT_S = 2.0  # after the GET was answered
COMPARED_AT_ONCE = 100  # before they are deleted together
# The service replies to these after all data is copied.
_SLOW = frozenset({"copy_object", "upload_part_copy", "complete_multipart_upload"})
_IS_SHORT = "IsShort"  # an argument of such a request that has so little to copy that it needs no longer timeout
_WHOLE_CRC32C = {"ChecksumAlgorithm": "CRC32C", "ChecksumType": "FULL_OBJECT"}

_T = TypeVar("_T")


class S3Objects(ObstoreObjects):
    """One bucket."""

    def __init__(self, settings: S3Settings) -> None:
        super().__init__(settings.type_name, settings.place, self._connect, settings.permissions, settings.patience)
        self._settings = settings
        self._bucket = settings.bucket
        self.lists_any_prefix = settings.folder_suffix == USUAL and not settings.bucket.endswith(EXPRESS)
        self._connection: Connection | None = None
        self._correcting: asyncio.Future[Connection] | None = None
        self._service = settings.service or Service()
        self._threads = FairThreads(settings.threads, thread_name_prefix="ufs-s3")
        # Separate threads: otherwise renaming a folder would block all other requests.
        self._slow_threads = FairThreads(settings.threads, thread_name_prefix="ufs-s3-copy")
        self._part_threads = FairThreads(PART_THREADS, thread_name_prefix="ufs-s3-upload")
        self._asks_for_owner = settings.inherits_acl
        self._tags = ObjectTags(self.ask, self._place, are_offered=settings.type_name == "s3")
        self._stores_crc32c: bool | None = None if settings.type_name == "s3" else False  # Google has its own
        self._default_encryption = DefaultEncryption(self.ask)
        self._listed_etags = ListedEtags(settings.bucket, self.ask, self._default_encryption)
        self._looked_up_etags = LookedUpEtags()
        self._parts = S3Parts(self)
        self.kept_keys = KeptKeys(self._head_to_extend)
        if settings.are_etags_md5 is False or settings.expects_kms or settings.bucket.endswith(EXPRESS):
            self._downloads.disable_md5()
        self.encryption = dict(settings.encryption)
        self._leftovers = Leftovers(settings.bucket)
        self._google_keys = GoogleKeys(self, self._drop_probe)
        self._deletes = ConditionalDeletes(self, self.ask, self._drop_probe)
        self._writes = ConditionalWrites(self, self._bucket, self._ask, self._reason, self.encryption, self._drop_probe)

    async def decides_conditions(self, key: str, length_bytes: int | None) -> bool:
        await self._store()  # the conditions depend on the service
        return await self._writes.are_decided(key, length_bytes)

    async def decides_copy(self, key: str, condition: Condition) -> bool:
        return await self._writes.decides("copy_object", key, condition)

    @property
    def address_for_clients(self) -> str:
        if self.type_name != "s3" or self._settings.requester_pays:
            return ""
        return self._place.address if self._connection is not None else self._settings.endpoint or ""

    @property
    def part_limits(self) -> PartLimits:
        """Those of the service, as far as it is known yet, with the size of parts that the user has chosen."""
        limits, part_bytes = self._service.limits, self._settings.part_bytes
        return limits if part_bytes is None else limits.with_parts(part_bytes=part_bytes)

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
        self._place = self._connection.settings.place
        return self._connection.store

    async def _store(self) -> Any:
        return (await self._connected()).store

    async def _connected(self) -> Connection:
        await super()._store()
        assert self._connection is not None, "`_connect` creates it"
        return self._connection

    async def _with_connection(self, send: Callable[[Connection], Awaitable[_T]]) -> _T:
        """Send a request of either library; once more if its region or credentials were refused and are corrected."""
        used = await self._connected()
        try:
            return await send(used)
        except Exception as error:
            if (code := code_of(error)) not in CORRECTABLE:
                raise
            if self._connection is used:
                await self._correct(used, code)
            if self._connection is used:
                raise
        return await send(await self._connected())

    async def _correct(self, refused: Connection, code: str) -> None:
        """Replace the connection if there is a better one. Requests that fail together share one attempt."""
        if self._correcting is None or self._correcting.done():
            self._correcting = asyncio.ensure_future(asyncio.to_thread(corrected, refused, code))
        connection = await shield(self._correcting)
        if self._connection is refused:
            self._connection, self._place = connection, connection.settings.place

    async def _with_store(self, send: Callable[[Any], Awaitable[_T]]) -> _T:
        return await self._with_connection(lambda connection: send(connection.store))

    async def _send_accepting_gzip(self, method: str, key: str, byte_range: str) -> tuple[Mapping[str, str], Any]:
        arguments = {"Key": key, AS_STORED: True, **({"Range": byte_range} if byte_range else {})}
        reply = await self._send(f"{method.lower()}_object", **arguments)
        return headers_of(reply), reply.get("Body")

    async def head_reply(self, key: str, **arguments: Any) -> Any:
        """Return botocore's reply to a HEAD, for the object as it is stored. Raises UfsFileDoesNotExist."""
        try:
            reply = await self._send("head_object", Key=key, **arguments)
            if stored_length(headers_of(reply)) is None:
                packed = await self._send("head_object", Key=key, **arguments, **{AS_STORED: True})
                reply = reply if stored_length(headers_of(packed)) is None else packed
        except Exception as error:
            raise await self._explained(error, key) from None
        return reply

    async def ask(self, operation: str, key: str, **arguments: Any) -> Any:
        """Send a request with botocore's client, and return the reply; errors name `key`."""
        try:
            return await self._ask(operation, **arguments)
        except Exception as error:
            raise self._reason(error, key) from None

    def _reason(self, error: Exception, key: str) -> AlluxioError:
        permission = permission_for(error) if self.type_name == "s3" else ""
        return translated(error, self._place, f"{self._bucket}/{key}", permission)

    async def _ask(self, operation: str, **arguments: Any) -> Any:
        if not isinstance(arguments.get("Tagging"), str):
            return await self._send(operation, **arguments)
        if self._tags.are_offered:
            try:
                return await self._send(operation, **arguments)
            except Exception as error:
                if not isinstance(translated(error, self._place, self._bucket), NotOffered):
                    raise
        del arguments["Tagging"]
        reply = await self._send(operation, **arguments)
        self._tags.do_without()  # only now is it certain that they were the reason
        return reply

    async def _send(self, operation: str, **arguments: Any) -> Any:
        numbers = itertools.count()

        def attempt() -> Awaitable[Any]:
            return self._with_connection(functools.partial(self._send_once, operation, arguments, next(numbers) > 0))

        await self._connected()
        if operation == "head_object":
            return await self.sender.read(hedged_requests.HEAD, attempt)
        if operation in ("list_objects", "list_objects_v2"):
            return await self.sender.read(hedged_requests.listing(arguments.get("MaxKeys", 0)), attempt)
        if operation in _SLOW:
            return await self.sender.copy(attempt)
        method = operation.partition("_")[0].upper()
        return await self.sender.send(method, attempt, _length_of(arguments.get("Body", b"")))

    async def _send_once(
        self, operation: str, arguments: Mapping[str, Any], is_repeated: bool, connection: Connection
    ) -> Any:
        arguments = dict(arguments)
        is_short = arguments.pop(_IS_SHORT, operation not in _SLOW)
        is_direct = is_short and not is_repeated and self._settings.patience.retries != 0
        direct = connection.direct if is_direct else None
        if direct and (reply := await direct_changes.send(direct, operation, arguments)):
            return reply
        is_slow, body = operation in _SLOW, arguments.get("Body", b"")
        if hasattr(body, "seek"):
            body.seek(0)
        method = getattr(connection.patient if is_slow else connection.client, operation)
        call = functools.partial(method, Bucket=self._bucket, **arguments, **{IS_REPEATED: is_repeated})
        reply = await in_thread(self._slow_threads if is_slow else self._part_threads if body else self._threads, call)
        if HEADER_OF_SWIFT in headers_of(reply) and self._service == Service():
            self._service = SWIFT
        return reply

    async def _explained(self, error: Exception, key: str) -> Exception:
        """Return why a read has failed, which may take a listing.

        A refused HEAD has no body with the reason. And a missing object is refused like a forbidden one if the
        credentials may only list some prefixes.
        """
        code = code_of(error)
        if code in ("AccessDenied", "400", "PermanentRedirect"):
            try:
                if not await self._is_listed(key) and code == "AccessDenied":
                    return self._reason(FileNotFoundError(), key)
            except UfsAccessDenied as reason:
                has_own_reason = decoded(error).code == "AccessDenied"
                return self._reason(error, key) if has_own_reason else reason
            except AlluxioError as reason:
                return reason
        return self._reason(error, key)

    async def _is_listed(self, key: str) -> bool:
        async for page in self._pages(key, delimited=False, page_max=1):
            if page.objects:
                return page.objects[0].key == key
        return False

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
        return await self.head_for_copy(key)

    async def head_for_copy(self, key: str) -> Stored | None:
        try:
            return self._examined(key, await self.head_reply(key))  # obstore does not return the encryption
        except UfsFileDoesNotExist:
            return None

    def _examined(self, key: str, reply: Any) -> Stored | None:
        found = headed_object(key, reply)
        self._looked_up_etags.note(is_opaque=found.is_hash_opaque)
        if (are_md5 := self._settings.are_etags_md5) is not None:
            found = replace(found, is_hash_opaque=not are_md5)
        return None if folder_of(found, self._settings.folder_suffix) else found

    async def fetch(self, key: str, length_max: int, *, with_attributes: bool) -> Fetched | None:
        direct = (await self._connected()).direct
        if direct is None or direct.is_paused or not is_path(key):
            return await self._fetch_by_libraries(key, length_max, with_attributes=with_attributes)
        with expecting_whole():
            reader, attributes = await self._open_described(key, 0, length_max, 1)
        if reader is None:
            return None
        found, reply = reader.found, reader.stream
        content, start = await self._content_or_start(reader, length_max)
        if not isinstance(reply, Reply):  # obstore has repeated the request, and hides some headers
            described = await self.describe(key, with_tags=False)
            if described is None or described[0].content_hash != found.content_hash:
                raise UfsFileChanged(f"{key} was replaced while it was being read. Open it again.")
            found, attributes = described
        elif with_attributes and attributes is None:
            attributes = await self._tags.added(found, reply.without_tags(self.type_name))
        if (are_md5 := self._settings.are_etags_md5) is not None:
            found = replace(found, is_hash_opaque=not are_md5)
        return Fetched(found, content, attributes, start, reader.checksums)

    async def _fetch_by_libraries(self, key: str, length_max: int, *, with_attributes: bool) -> Fetched | None:
        # Only botocore's reply shows the encryption and the tags, but it takes much more processor time.
        if not with_attributes and (is_opaque := self._assumed_opaque()) is not None:
            fetched = await super().fetch(key, length_max, with_attributes=False)
            return fetched and replace(fetched, found=replace(fetched.found, is_hash_opaque=is_opaque))
        try:
            found, content, reply = await self._get_start(key, length_max)
        except UfsFileDoesNotExist:
            return None
        except _MaybeUnpacked:
            return await super().fetch(key, length_max, with_attributes=with_attributes)
        self._looked_up_etags.note(is_opaque=found.is_hash_opaque)
        is_whole = found.length_bytes <= length_max
        if is_whole and (expected := self._downloads.checksum_for(found)):

            async def fetch_again() -> bytes:
                now, again, _ = await self._get_start(key, length_max)
                if now.content_hash != found.content_hash:
                    raise UfsFileChanged(f"{key} was replaced while it was being read. Open it again.")
                return again

            content = await self._downloads.intact(found, expected, content, fetch_again)
        if (are_md5 := self._settings.are_etags_md5) is not None:
            found = replace(found, is_hash_opaque=not are_md5)
        is_described = with_attributes or not reply.get("TagCount")
        attributes = await self.attributes_of(key, reply, with_tags=False) if is_described else None
        return Fetched(found, content, attributes) if is_whole else Fetched(found, None, attributes, content)

    async def _open_described(
        self, key: str, offset: int, length: int, paid_bytes: int
    ) -> tuple[ObjectReader | None, Attributes | None]:
        direct = (await self._connected()).direct
        if direct is None or direct.is_paused or not length or not is_path(key):
            return await self._open_reader(key, offset, length, paid_bytes), None
        if length > DIRECT_BYTES_MAX:
            return await self._open_beside_head(direct, key, offset, length, paid_bytes)
        try:
            get = functools.partial(self.sender.read, hedged_requests.GET, length_bytes=paid_bytes)
            if reply := await direct.get(get, key, range(offset, offset + length), self._downloads):
                reader = ObjectReader(self, reply.found, reply, offset, length)
                reader.paid_until, reader.checksums = offset + paid_bytes, reply.checksums
                return reader, reply.attributes(self.type_name)
            if (found := await self.head(key)) is not None and offset >= found.length_bytes:
                return ObjectReader(self, found, None), None
        except FileNotFoundError:
            return None, None
        except ErrorReply as refusal:
            if isinstance(problem := await self._explained(refusal, key), UfsFileDoesNotExist):
                return None, None
            raise problem from None
        except DirectFailed as failure:
            if failure.is_failure:
                self.limiter.count_retry(is_throttled=failure.is_throttled)
        if repeated := await self._open_reader(key, offset, length, 0):
            repeated.paid_until += paid_bytes
        return repeated, None

    async def _open_beside_head(
        self, direct: DirectRequests, key: str, offset: int, length: int, paid_bytes: int
    ) -> tuple[ObjectReader | None, Attributes | None]:
        """The read goes on without attributes and checksum if the HEAD fails or is late."""

        async def ask() -> Reply | None:
            with suppress(DirectFailed, AlluxioError):
                return await self.sender.read(hedged_requests.HEAD, functools.partial(direct.send, key, None))
            return None

        head = asyncio.create_task(ask())
        try:
            if (reader := await self._open_reader(key, offset, length, paid_bytes)) is None:
                return None, None
            await asyncio.wait([head], timeout=HEAD_WAIT_S)
            reply = head.result() if head.done() else None
        finally:
            head.cancel()
        if reply is not None and reply.found.content_hash == reader.content_hash:
            reader.checksums = reply.checksums
        return reader, reply.attributes(self.type_name) if reply and reply.found == reader.found else None

    async def _get_start(self, key: str, length_max: int) -> tuple[Stored, bytes, Any]:
        """Return an object, its first `length_max` bytes unless the range was ignored, and botocore's reply."""

        def get(connection: Connection) -> tuple[Stored, bytes, Any]:
            reply = connection.client.get_object(Bucket=self._bucket, Key=key, Range=f"bytes=0-{length_max - 1}")
            with closing(reply["Body"]) as body:
                if stored_length(headers_of(reply)) is None:
                    raise _MaybeUnpacked(f"{key} was not sent as it is stored. Read it again.")
                found = headed_object(key, reply)
                return found, body.read() if reply["ContentLength"] <= length_max else b"", reply

        def attempt() -> Awaitable[tuple[Stored, bytes, Any]]:
            return self._with_connection(lambda connection: in_thread(self._threads, lambda: get(connection)))

        try:
            found, content, reply = await self.sender.send("GET", attempt, 1)
        except Exception as error:
            raise await self._explained(error, key) from None
        await self.limiter.transfer(len(content) - 1)
        return found, content, reply

    async def _head(self, key: str) -> Stored | None:
        if is_path(key):  # obstore accepts no other keys
            return await super().head(key)
        try:
            found = await self.head_reply(key)
        except UfsFileDoesNotExist:
            return None
        return headed_object(key, found)

    def pages(self, prefix: str, *, delimited: bool = False, page_max: int = 1000) -> AsyncIterator[Page]:
        return self._with_markers(prefix, page_max, delimited=delimited, needs_own=not delimited)

    def folder_pages(self, prefix: str, page_max: int) -> AsyncIterator[Page]:
        return self._with_markers(prefix, page_max, delimited=True, needs_own=True)

    async def _with_markers(
        self, prefix: str, page_max: int, *, delimited: bool, needs_own: bool
    ) -> AsyncIterator[Page]:
        suffix, is_empty = self._settings.folder_suffix, True
        async for page in self._pages(prefix, delimited=delimited, page_max=page_max):
            found = page if suffix == USUAL else with_folders(page, suffix, delimited=delimited)
            is_empty = is_empty and not found.objects and not found.prefixes
            yield found
        # The marker of the directory itself is not below the prefix then.
        is_whole = needs_own and page_max > 1
        if prefix and suffix != USUAL and (is_empty or is_whole):
            try:
                own = await self._head(real_key(prefix, suffix))
            except UfsAccessDenied:  # the credentials are only for what is below the prefix
                return
            if own is not None and folder_of(own, suffix):
                yield Page([Stored(prefix, 0)])

    def in_order(self, prefix: str, *, delimited: bool = False, after: str = "") -> AsyncIterator[Page] | None:
        if self._settings.folder_suffix != USUAL or self._bucket.endswith(EXPRESS):
            return None
        return self._pages(prefix, delimited=delimited, page_max=1000, after=after)

    async def promises_key_order(self) -> bool:
        await self._store()  # which finds the service
        return self._service.sorts_keys

    async def names_behind(self, prefix: str, after: str) -> AsyncIterator[list[str]]:
        async for page in self._listing(prefix, delimited=True, page_max=1000, after=after):
            yield [*(each.key for each in page.objects), *page.prefixes]

    async def _pages(self, prefix: str, *, delimited: bool, page_max: int, after: str = "") -> AsyncIterator[Page]:
        async for page in self._listing(prefix, delimited=delimited, page_max=page_max, after=after):
            # A page of one object only shows whether a directory exists.
            if page_max > 1 and await self._are_opaque(page.objects):
                yield replace(page, objects=[replace(each, is_hash_opaque=True) for each in page.objects])
            else:
                yield page

    async def _listing(self, prefix: str, *, delimited: bool, page_max: int, after: str) -> AsyncIterator[Page]:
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
            self.walks_folders |= headers_of(found).get("server", "").startswith("SeaweedFS")
            objects = found.get(PARSED) or [listed_object(item) for item in found.get("Contents", ())]
            prefixes = [item["Prefix"] for item in found.get("CommonPrefixes", ())]
            yield Page(objects, prefixes, is_last=not found.get("IsTruncated"))
            if not found.get("IsTruncated"):
                return
            if is_v1:
                last = max([*(item.key for item in objects[-1:]), *prefixes[-1:]], default="")
                arguments["Marker"] = found.get("NextMarker") or last
            else:
                arguments["ContinuationToken"] = found["NextContinuationToken"]

    async def writes_opaque_hashes(self, sample: str | None) -> bool:
        if self.encryption.get("ServerSideEncryption") == "AES256":
            return False
        return await self._are_opaque([Stored(sample, 1)] if sample else []) or self._listed_etags.last_answer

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
        in_bulk = [key for key in keys if not NOT_IN_XML.search(key)] if self._settings.deletes_in_bulk else []
        if len(in_bulk) > 1:
            try:
                await self._delete_in_bulk(in_bulk)
                keys = [key for key in keys if NOT_IN_XML.search(key)]
            except (NotOffered, UfsAccessDenied) as error:  # Ceph 16 denies it if a policy names only the objects
                log.debug("%d objects are deleted one by one: %s", len(keys), error)
        single = [functools.partial(self.ask, "delete_object", key, Key=key) for key in keys]
        await in_parallel(single, DELETES_AT_ONCE)

    async def _delete_in_bulk(self, keys: Sequence[str]) -> None:
        """A service that throttles may refuse single keys of the request. The next attempt has only those."""

        async def attempt() -> None:
            nonlocal keys
            arguments = {"Delete": {"Objects": [{"Key": key} for key in keys], "Quiet": True}}
            answer = await self._with_connection(functools.partial(self._send_once, "delete_objects", arguments, False))
            if failures := answer.get("Errors"):
                refused = {failure.get("Key") for failure in failures}
                keys = [key for key in keys if key in refused] if refused <= set(keys) else keys
                raise _Refused(failures[0])

        await self._connected()
        try:
            await self.sender.send("DELETE", attempt)
        except Exception as error:
            raise self._reason(error, keys[0]) from None

    async def delete_unchanged(self, objects: Sequence[Stored]) -> list[Stored]:
        changed = await self._delete_same_files([found for found in objects if not is_marker(found)])
        markers = [found.key for found in objects if is_marker(found)]
        if markers:
            await self.delete(markers)
        return changed

    async def delete_listed(self, objects: Sequence[Stored]) -> list[Stored]:
        await self._store()  # the conditions depend on the service
        if self._service.deletes_by_version and self._settings.deletes_in_bulk:
            return await self.delete_unchanged(objects)
        return await super().delete_listed(objects)

    async def _delete_same_files(self, objects: Sequence[Stored]) -> list[Stored]:
        await self._store()  # the conditions depend on the service
        if self._service.deletes_by_version and self._settings.deletes_in_bulk:
            return await super().delete_unchanged(await self._deletes.in_bulk(objects))
        objects = await self._deletes.one_by_one(objects)
        if not self._settings.deletes_in_bulk:
            return await super().delete_unchanged(objects)
        changed: list[Stored] = []
        for begin in range(0, len(objects), COMPARED_AT_ONCE):
            changed += await self._delete_compared(objects[begin : begin + COMPARED_AT_ONCE])
        return changed

    async def permissions(self) -> Permissions:
        if self._asks_for_owner:
            try:
                self._permissions = inherited_permissions(await self._ask("get_bucket_acl"), self._settings)
                self._asks_for_owner = False
            except Exception as error:
                # A refusal is final; a service that does not respond is asked again.
                self._asks_for_owner = not decoded(error).status
                why = self._reason(error, "")
                log.warning("Objects of %s have no owner, since its access list cannot be read: %s", self._bucket, why)
        return self._permissions

    # --- attributes ------------------------------------------------------------------------------------------------

    @property
    def encryption_options(self) -> Mapping[str, str]:
        return options_in(self.encryption)

    async def default_encryption(self) -> Mapping[str, str]:
        return await self._default_encryption.current() if self.type_name == "s3" else {}

    def _arguments_of(self, attributes: Attributes) -> dict[str, Any]:
        options = option_arguments_of(attributes, self.type_name, self.encryption)
        return arguments_of(attributes, self.type_name) | options

    async def _head_to_extend(self, key: str) -> Any:
        reply = await self.head_reply(key)
        await self._google_keys.require_default(key, key_at_google(reply))
        return reply

    async def describe(self, key: str, *, with_tags: bool) -> tuple[Stored, Attributes] | None:
        try:
            reply = await self.head_reply(key)
            found = self._examined(key, reply)
            return None if found is None else (found, await self.attributes_of(key, reply, with_tags=with_tags))
        except UfsFileDoesNotExist:
            return None

    async def checksums(self, key: str) -> UfsChecksums | None:
        try:
            try:
                reply = await self.head_reply(key, ChecksumMode="ENABLED")
            except (UfsError, *REFUSALS):  # it needs a right under KMS, and a service may not know it
                reply = await self.head_reply(key)
        except UfsFileDoesNotExist:
            return None
        found = headed_object(key, reply)
        md5, offered = self._downloads.md5_of(found), offered_in(headers_of(reply))
        return UfsChecksums(found.length_bytes, found.content_hash or "", md5=md5, other=offered)

    async def attributes_of(self, key: str, reply: Any, *, with_tags: bool) -> Attributes:
        """Return the attributes in the reply to a HEAD request; without the tags if they may not be read."""
        attributes = of_reply(reply, self.type_name)
        needs_tags = with_tags or reply.get("TagCount")
        return await self._tags.added(headed_object(key, reply), attributes) if needs_tags else attributes

    async def set_tags(self, key: str, tags: Mapping[str, str]) -> None:
        if not self._tags.are_offered:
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
            self._tags.do_without()

    # --- bytes -----------------------------------------------------------------------------------------------------

    async def put(
        self,
        key: str,
        data: bytes | GrowingBody,
        *,
        condition: Condition | None = None,
        attributes: Attributes = NO_ATTRIBUTES,
        md5: str = "",
    ) -> str | None:
        """Store an object with one request; `md5` is that of `data` in hex, if the caller has it."""
        return await with_kept_aes256(functools.partial(self._put, key, data, condition, md5), attributes)

    async def _put(
        self, key: str, data: bytes | GrowingBody, condition: Condition | None, md5: str, new: Attributes
    ) -> str | None:
        arguments = self._arguments_of(new)
        if md5 and not self._bucket.endswith(EXPRESS):
            arguments["ContentMD5"] = base64.b64encode(bytes.fromhex(md5)).decode()

        def find_own() -> Awaitable[str | None]:
            return self.hash_if_equal(key, bytes(data))

        if condition is not None:
            await self._store()  # the conditions depend on the service
            return await self._writes.write("put_object", key, condition, find_own, Body=data, **arguments)
        own = real_key(key, self._settings.folder_suffix)
        reply = await self.ask("put_object", key, Key=own, Body=data, **arguments)
        return None if key.endswith("/") else await self._writes.confirmed_hash(key, reply, find_own)

    async def create(
        self, key: str, length_bytes: int | None = None, attributes: Attributes = NO_ATTRIBUTES
    ) -> UfsWriter:
        await self._store()  # the parts depend on the service
        if self.type_name == "gcs":
            await self._google_keys.require_default(key, attributes.kept.get(GOOGLE_KEY, ""))
        service = self._service
        return S3Writer(self, key, length_bytes, self.part_limits, attributes, can_copy_parts=service.copies_parts)

    async def copy(self, source: Stored, target: str, *, condition: Condition | None = None) -> str | None:
        await self._store()
        if source.copy_arguments is None:
            shown = headed_object(source.key, await self.head_reply(source.key))
            source = replace(
                source, copy_arguments=shown.copy_arguments, is_untyped=shown.is_untyped, google_key=shown.google_key
            )
        await self._google_keys.require_default(target, source.google_key)
        own = dict(source.copy_arguments or ())
        if source.is_untyped and (content_type := content_types.after_rename(source.key, target)):
            own["ContentType"] = content_type

        def copy_with(arguments: Mapping[str, Any]) -> Awaitable[str | None]:
            service, described = self._service, replace(source, copy_arguments=tuple(arguments.items()))
            return copy_object(
                self, self.part_limits, described, target, condition, can_copy_parts=service.copies_parts
            )

        if has_opaque_etag(own):  # its KMS key decides who can read it, so no other may take its place
            return await copy_with(own)
        try:
            return await copy_with(own | self.encryption)
        except (UfsAccessDenied, NotOffered):
            # Amazon reports AES256 for all other objects, also in a bucket whose policy has come to demand KMS.
            if self.encryption or not own.pop("ServerSideEncryption", None):
                raise
        return await copy_with(own)

    async def copy_whole(
        self, source: Stored, target: str, condition: Condition | None, **arguments: Any
    ) -> str | None:
        """Copy an object with one request; return the content hash of the copy."""

        async def find_own() -> str | None:
            there = await self.head(target)
            return there.content_hash if there is not None and await self.has_same_bytes(source, there) else None

        arguments |= {"CopySource": self.place_of(source.key), **dict(source.copy_arguments or ())}
        arguments[_IS_SHORT] = source.length_bytes <= SMALL_BYTES
        if "ContentType" in arguments:
            arguments["MetadataDirective"] = "REPLACE"
        if condition is not None:
            return await self._writes.write("copy_object", target, condition, find_own, **arguments)
        reply = await self.ask("copy_object", source.key, Key=target, **arguments)
        return await self._writes.confirmed_hash(target, reply, find_own)

    async def passed_parts(self) -> S3Parts | None:
        await self._store()  # the rules for parts depend on the service
        allows_gaps = not self._bucket.endswith(EXPRESS)  # between the numbers of parts
        return self._parts if allows_gaps and takes_all_parts(self._service.limits) else None

    def place_of(self, key: str) -> dict[str, str]:
        """Return an object's location as the source of a copy."""
        return {"Bucket": self._bucket, "Key": key}

    async def begin_upload(self, key: str, attributes: Attributes = NO_ATTRIBUTES, source: Stored | None = None) -> str:
        """Return the id of an upload in parts, which is billed until it is completed or aborted.

        source  the object that it copies
        """
        begin = functools.partial(self.ask, "create_multipart_upload", key, Key=key)
        if source is None:
            begun = await with_kept_aes256(lambda new: begin(**self._arguments_of(new)), attributes)
        else:
            begun = await begin(**arguments_of(attributes, self.type_name) | dict(source.copy_arguments or ()))
        return str(begun["UploadId"])

    async def begin_summed_upload(self, key: str, attributes: Attributes) -> str | None:
        """Like `begin_upload`, for an object that keeps the CRC32C of its content; None if the service cannot do that.

        Only a reply that repeats algorithm and type shows that it can: some services ignore one, and demand the other.
        """
        if self._stores_crc32c is False:
            return None
        return await with_kept_aes256(functools.partial(self._begin_summed_upload, key), attributes)

    async def _begin_summed_upload(self, key: str, attributes: Attributes) -> str | None:
        try:
            begun = await self._ask(
                "create_multipart_upload", Key=key, **self._arguments_of(attributes), **_WHOLE_CRC32C
            )
        except Exception as error:
            if self._stores_crc32c or decoded(error).status not in (HTTPStatus.BAD_REQUEST, HTTPStatus.NOT_IMPLEMENTED):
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
        appended: Digest | None = None,
        numbers: Sequence[int] | None = None,
        *,
        only_compares: bool = False,
    ) -> str | None:
        """Create the object from the parts with these tags; return its content hash.

        appended  of an object that extends another: it tells it after a lost reply, if the ETag cannot
        numbers   of the parts, unless they count from 1
        """

        async def find_own() -> str | None:
            expected = hash_of_parts(tags)
            found = None if expected is None else await self.head(key)
            if found is not None and found.content_hash == expected:
                return expected
            if appended is None or (found := found or await self.head(key)) is None:
                return None
            if found.length_bytes != appended.end or not (reader := await self.open_reader(key, appended.start, None)):
                return None
            digest, content_hash = await digest_from(reader, appended.start)
            return content_hash if digest == str(appended) else None

        numbered = zip(numbers or range(1, len(tags) + 1), tags, strict=True)
        parts = [{"ETag": tag, "PartNumber": number} for number, tag in numbered]
        arguments: dict[str, Any] = {"UploadId": upload_id, "MultipartUpload": {"Parts": parts}}
        if sums is not None:
            for part, crc in zip(parts, sums.of_parts, strict=True):
                part["ChecksumCRC32C"] = crc
            arguments |= {"ChecksumCRC32C": sums.of_whole, "ChecksumType": _WHOLE_CRC32C["ChecksumType"]}
        content_hash = await self._writes.write(
            "complete_multipart_upload", key, condition, find_own, only_compares=only_compares, **arguments
        )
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
        abort = functools.partial(self.ask, "abort_multipart_upload", key, Key=key, UploadId=upload_id)
        await self._leftovers.remove(f"An upload of {key}", abort)

    async def _drop_probe(self, key: str) -> None:
        await self._leftovers.remove(f"The empty object {key}", functools.partial(self.delete, [key]))

    async def close(self) -> None:
        self._leftovers.close()
        self._listed_etags.close()
        self._default_encryption.close()
        if self._connection is not None and self._connection.direct is not None:
            self._connection.direct.close()
        for threads in (self._threads, self._slow_threads, self._part_threads):
            threads.shutdown(wait=False, cancel_futures=True)


class _Refused(Exception):
    """The error for one object of many, in the form of botocore's errors."""

    operation_name = "DeleteObjects"

    def __init__(self, failure: Any) -> None:
        super().__init__()
        self.response = {"Error": failure}


class _MaybeUnpacked(UfsFileChanged):
    """A reply may have other bytes than those that are stored; see `packed_objects.py`."""


def _length_of(body: Any) -> int:
    """Return the length of bytes or of a file."""
    return int(body.seek(0, os.SEEK_END)) if hasattr(body, "seek") else len(body)
