"""Conditional writes to S3 and compatible services.

Amazon decides `If-None-Match: *` and `If-Match` in PutObject, CopyObject and CompleteMultipartUpload. It replies with
412 if a condition fails, with 404 if `If-Match` finds no object, and with 409 if another write interferes, after which
the request may be repeated, but an upload in parts has to start again.

Other services decide some of these, refuse them, ignore the header and replace the object, or fail a condition that
holds: Ceph 16 does so for every ETag in quotes. So each process tries a kind of condition once, with a hidden object,
both where it holds and where it does not. Unless the service has passed both tests, the object is compared right before
each attempt. Many services only check PutObject. So a copy to a free key, the usual rename, is tried separately, and
other copies and completions are always compared there.

Ceph 16 decides no condition in a bucket with versions, and these can be turned on at any time. So the tests are
repeated when replies begin or cease to have a version, and when `If-Match` fails although it holds. An ignored
`If-None-Match` would show only after the object is replaced, so there that condition is always compared, too.

Source:   https://docs.aws.amazon.com/AmazonS3/latest/userguide/conditional-writes.html
"""

from __future__ import annotations

import asyncio
import functools
import secrets
from collections.abc import Awaitable, Callable
from typing import Any, NamedTuple

from pyalluxio.concurrency.retry import Retry, RetryPolicy
from pyalluxio.concurrency.shielding import retrieve_error, shield
from pyalluxio.errors import AlluxioError, AlreadyExists, UfsAccessDenied, UfsError, UfsFileDoesNotExist
from pyalluxio.ufs.interface import ABSENT, Condition, ConditionFailed, warn_of_gap
from pyalluxio.ufs.objects.lost_replies import OutcomeUnknown
from pyalluxio.ufs.objects.object_errors import NotOffered, code_of, follows_lost_reply
from pyalluxio.ufs.objects.objects import Objects
from pyalluxio.ufs.objects.parted_writer import WHOLE_BYTES_MAX
from pyalluxio.ufs.objects.sender import rechecking
from pyalluxio.ufs.s3.multipart import UploadConflict

CONFLICT_RETRIES = RetryPolicy.counted(6, 50, 1_000)
_CONFLICTS = ("ConditionalRequestConflict", "OperationAborted")
# Ceph 16 answers the loser of a race with 500, also more often than a request is repeated.
_LOST_RACE = "UnknownError"
_CEPH_REQUEST_ID = "tx00000"  # its gateway pads a number of 64 bits to 21 hexadecimal digits

# Sends a request with botocore, and raises botocore's errors.
Send = Callable[..., Awaitable[Any]]
# Returns the content hash of the object at the key if it is the one that the request stores.
FindOwn = Callable[[], Awaitable[str | None]]

# The formats of each header's value for an ETag, the standard one first.
_FORMATS = {"IfNoneMatch": ("*",), "IfMatch": ('"{}"', "{}")}
_WRONG_ETAG = "0" * 32


class _Support(NamedTuple):
    """How a service treats one header.

    formats     those that it may accept, to be tried in this order; none if it fails every request with the header
    is_decided  the request succeeds exactly if its condition holds
    """

    formats: tuple[str, ...]
    is_decided: bool = False


class ConditionalWrites:
    """The conditional requests to one bucket.

    reason      translates an error of `send` for a key
    encryption  the arguments that every new object needs
    """

    def __init__(
        self,
        objects: Objects,
        bucket: str,
        send: Send,
        reason: Callable[[Exception, str], AlluxioError],
        encryption: dict[str, str],
        drop_probe: Callable[[str], Awaitable[None]],
    ) -> None:
        self._objects = objects
        self._bucket = bucket
        self._send = send
        self._reason = reason
        self._encryption = encryption
        self._drop_probe = drop_probe
        self.is_trusted = False  # the service is known to decide all conditions
        self._support: dict[tuple[str, str], _Support] = {}  # by operation and header
        self._has_versions = self._is_ceph = False
        self._probing = asyncio.Lock()
        self._prober: asyncio.Task[None] | None = None
        self._refused: set[tuple[str, str]] = set()  # operations and headers

    async def write(
        self,
        operation: str,
        key: str,
        condition: Condition | None,
        find_own: FindOwn,
        *,
        only_compares: bool = False,
        **arguments: Any,
    ) -> str | None:
        """Send a request that stores the object `key`; return its content hash.

        only_compares  the condition is checked before each attempt, and not sent

        Raises:   ConditionFailed, OutcomeUnknown, and the errors of `reason`.
        """
        variants, compare = (
            ([{}], None)
            if condition is None
            else await self._prepared(operation, key, condition, only_compares=only_compares)
        )
        headers = variants[0]
        failed: list[dict[str, str]] = []
        not_offered: dict[str, str] = {}
        retry, was_repeated = Retry(CONFLICT_RETRIES), False
        while True:
            try:
                with rechecking(compare):
                    reply = await self._send(operation, Key=key, **arguments, **headers)
            except Exception as error:
                code, reason = code_of(error), self._reason(error, key)
                was_repeated = was_repeated or follows_lost_reply(error)
            else:
                if condition is not None and not_offered:  # only now is it certain that the header was the reason
                    self._refused.update((operation, header) for header in not_offered)
                    warn_of_gap(f"The bucket {self._bucket}", condition)
                self._note_reply(operation, reply)
                return await self.confirmed_hash(key, reply, find_own)
            is_refusal = isinstance(reason, (AlreadyExists, UfsFileDoesNotExist))
            is_completion = operation == "complete_multipart_upload"
            if is_completion and code in _CONFLICTS:
                return await self._after_conflict(key, condition, find_own if was_repeated else None)
            # The repetition of a request that has taken place finds its own object, or no upload.
            if code == "NoSuchUpload" or (condition is not None and is_refusal and was_repeated):
                if own := await find_own():
                    return own
                # On Ceph 16 every lost race looks like a lost reply. So there, other bytes count as a refusal.
                if was_repeated and (is_completion or not await self._is_old_ceph(key)):
                    raise OutcomeUnknown.at(f"{self._bucket}/{key}")
            if condition is None or not headers or isinstance(reason, ConditionFailed):
                raise reason
            if isinstance(reason, NotOffered):
                await (compare := functools.partial(self._objects.compare, key, condition))()
                not_offered, headers = headers, {}
                continue
            if is_refusal and "IfMatch" in headers and not self.is_trusted:
                await self._objects.compare(key, condition)
                failed.append(headers)
                self._support.clear()  # it holds, so the probe's result may be outdated
                variants, compare = await self._prepared(operation, key, condition)
                if untried := [each for each in variants if each not in failed]:
                    headers = untried[0]
                    continue
            if is_refusal and operation != "copy_object":
                raise condition.failure(f"{self._bucket}/{key}")
            if is_refusal or code == "NoSuchUpload":
                # A copy has a condition for its source, too, and a conflict ends an upload.
                await self._objects.compare(key, condition)
            if code not in ("ConditionalRequestConflict", _LOST_RACE) or (pause_s := retry.delay_s()) is None:
                raise reason
            was_repeated = was_repeated or code == _LOST_RACE  # other failures have that code, too
            await asyncio.sleep(pause_s)

    async def _after_conflict(self, key: str, condition: Condition | None, find_own: FindOwn | None) -> str:
        """Return the content hash if an earlier attempt has completed the upload.

        Raises:   UploadConflict.  OutcomeUnknown: a new upload might fail its condition against that attempt.
        """
        if find_own is not None and (own := await find_own()):
            return own
        if find_own is not None and condition is not None:
            try:
                await self._objects.compare(key, condition)
            except ConditionFailed:
                raise OutcomeUnknown.at(f"{self._bucket}/{key}") from None
        raise UploadConflict(
            f"{self._bucket}/{key} was not stored: the service ended its upload because another request changed that "
            "key meanwhile. Write it again."
        )

    async def confirmed_hash(self, key: str, reply: Any, find_own: FindOwn) -> str | None:
        """Return the content hash of a stored object. Ceph 16 completes uploads with an empty ETag.

        Raises:   UfsError: nothing shows that it is stored. Copies and completions get their status before they end.
        """
        if content_hash := _etag(reply) or await find_own():
            return content_hash
        if "Key" in reply:  # the result of a completion
            return None
        raise UfsError(
            f"The service has accepted {self._bucket}/{key} without an ETag, and does not have the object. Write it "
            "again, and check the proxies in front of the service."
        )

    async def _prepared(
        self, operation: str, key: str, condition: Condition, *, only_compares: bool = False
    ) -> tuple[list[dict[str, str]], Callable[[], Awaitable[None]] | None]:
        """Return the ways to send a condition. If the service may not decide it, compare, and return that call, too."""
        header = "IfNoneMatch" if condition == ABSENT else "IfMatch"
        if only_compares or (operation, header) in self._refused:
            support = _Support(())
        elif self.is_trusted:
            support = _Support(_FORMATS[header][:1], is_decided=True)
        else:
            support = await self._probed("put_object", header, key)
            if not support.is_decided:
                warn_of_gap(f"The bucket {self._bucket}", condition)
            elif condition == ABSENT and await self._is_old_ceph(key):
                support = _Support(support.formats)
            elif (operation, condition) == ("copy_object", ABSENT):
                support = await self._probed(operation, header, key)
            elif operation != "put_object":
                support = _Support(support.formats)
        compare = None if support.is_decided else functools.partial(self._objects.compare, key, condition)
        if compare is not None:
            await compare()
        return [{header: each.format(condition.content_hash)} for each in support.formats] or [{}], compare

    # --- probing ---------------------------------------------------------------------------------------------------

    async def are_decided(self, key: str, length_bytes: int | None) -> bool:
        """Return whether the service decides both conditions for an upload of this length; None: one in parts."""
        if self._refused or self.is_trusted:
            return not self._refused
        if length_bytes is None or length_bytes > WHOLE_BYTES_MAX:
            return False
        return all([(await self._probed("put_object", header, key)).is_decided for header in _FORMATS])

    async def decides(self, operation: str, key: str, condition: Condition) -> bool:
        """Return whether the service decides this condition of an operation. May raise ConditionFailed if not."""
        _, compare = await self._prepared(operation, key, condition)
        return compare is None

    async def _is_old_ceph(self, beside: str) -> bool:
        """Return whether the service is a Ceph that does not take the standard form of `If-Match`."""
        return (
            self._is_ceph
            and _FORMATS["IfMatch"][0] not in (await self._probed("put_object", "IfMatch", beside)).formats
        )

    def _note_reply(self, operation: str, reply: Any) -> None:
        self._is_ceph |= reply.get("ResponseMetadata", {}).get("RequestId", "").startswith(_CEPH_REQUEST_ID)
        has_versions = reply.get("VersionId", "null") != "null"
        if operation == "put_object" and has_versions != self._has_versions:
            self._has_versions = has_versions
            self._support.clear()

    async def _probed(self, operation: str, header: str, beside: str) -> _Support:
        """Return how the service treats a header; the first call tries it.

        beside  a key that may be written; policies often allow only some prefixes
        """
        if (operation, header) not in self._support:
            await self._probing.acquire()
            # The probe continues if its caller is cancelled, so that it can delete its object.
            self._prober = asyncio.create_task(self._learn(operation, header, beside))
            self._prober.add_done_callback(self._end_probe)
            await shield(self._prober)
        return self._support[operation, header]

    def _end_probe(self, prober: asyncio.Task[None]) -> None:
        retrieve_error(prober)
        self._prober = None  # its error refers to the frames of the request, and so to its connection
        self._probing.release()

    async def _learn(self, operation: str, header: str, beside: str) -> None:
        if (operation, header) not in self._support:
            self._support[operation, header] = await self._probe(operation, header, beside)

    async def _probe(self, operation: str, header: str, beside: str) -> _Support:
        source, target = probe_key(beside), probe_key(beside)
        stored: set[str] = set()
        was_repeated = False

        async def store(request: str, key: str, value: str) -> str | None:
            """Store an empty object with this value of the header; return its ETag, None if the condition fails."""
            nonlocal was_repeated
            arguments: dict[str, Any] = {header: value} if value else {}
            if request == "put_object":
                arguments["Body"] = b""
            else:
                arguments["CopySource"] = {"Bucket": self._bucket, "Key": source}
            try:
                reply = await self._send(request, Key=key, **arguments, **self._encryption)
            except Exception as error:
                reason = self._reason(error, beside)
                if isinstance(reason, UfsError):  # only its reply may be lost
                    stored.add(key)
                if not value or not isinstance(reason, (AlreadyExists, UfsFileDoesNotExist)):
                    raise reason from None
                if follows_lost_reply(error):
                    was_repeated = True
                    stored.add(key)
                return None
            stored.add(key)
            self._note_reply(request, reply)
            return _etag(reply)

        unknown = _Support(_FORMATS[header])
        probe = _probe_if_match if header == "IfMatch" else _probe_if_none_match
        try:
            if operation == "copy_object":
                await store("put_object", source, "")
            support = await probe(functools.partial(store, operation, target))
        except (NotOffered, UfsAccessDenied):
            return unknown
        finally:
            for key in stored:
                await self._drop_probe(key)
        # A repeated request may have failed because of its own first attempt.
        return unknown if was_repeated and not support.is_decided else support


def probe_key(beside: str) -> str:
    return f"{beside[: beside.rfind('/') + 1]}.alluxio_probe.alluxio.0x{secrets.randbits(64):016X}.tmp"


async def _probe_if_none_match(put: Callable[[str], Awaitable[str | None]]) -> _Support:
    if await put("*") is None:
        return _Support(())
    return _Support(("*",), is_decided=await put("*") is None)


async def _probe_if_match(put: Callable[[str], Awaitable[str | None]]) -> _Support:
    needs_object = await put(f'"{_WRONG_ETAG}"') is None
    etag = await put("")
    if not etag:
        return _Support(_FORMATS["IfMatch"])
    for each in _FORMATS["IfMatch"]:
        if await put(each.format(etag)) is not None:
            return _Support((each,), is_decided=needs_object and await put(each.format(_WRONG_ETAG)) is None)
    return _Support(())


def _etag(reply: Any) -> str:
    return str(reply.get("CopyObjectResult", reply).get("ETag") or "").strip('"')
