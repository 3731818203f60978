"""Conditional writes to S3 and compatible services.

Amazon decides `If-None-Match: *` and `If-Match` in PutObject, CopyObject and CompleteMultipartUpload. It replies with
412 if a condition fails, with 404 if `If-Match` finds no object, and with 409 if another write interferes, after which
the request may be repeated.

Other services decide some of these, refuse them, or ignore the header and replace the object. So each process tries a
kind of condition once, with a hidden object. Unless the service has shown that it decides the condition, the object is
compared right before the request. Copies and completions are always compared there, since many services only check
PutObject.

Source:   https://docs.aws.amazon.com/AmazonS3/latest/userguide/conditional-writes.html
"""

from __future__ import annotations

import asyncio
import logging
import secrets
from collections.abc import Awaitable, Callable
from typing import Any

from pyalluxio.errors import AlluxioError, AlreadyExists, UfsAccessDenied, UfsFileDoesNotExist
from pyalluxio.retry import Retry, RetryPolicy
from pyalluxio.ufs.interface import ABSENT, Condition, warn_of_gap
from pyalluxio.ufs.objects.object_errors import NotOffered, code_of
from pyalluxio.ufs.objects.objects import Objects
from pyalluxio.ufs.s3.connection import HARMLESS_ATTEMPTS

log = logging.getLogger(__name__)

CONFLICT_RETRIES = RetryPolicy.counted(6, 50, 1_000)

# Sends a request with botocore, and raises botocore's errors.
Send = Callable[..., Awaitable[Any]]
# Returns the content hash of the object at the key if it is the one that the request stores.
FindOwn = Callable[[], Awaitable[str | None]]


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
    ) -> None:
        self._objects = objects
        self._bucket = bucket
        self._send = send
        self._reason = reason
        self._encryption = encryption
        self.is_trusted = False  # the service is known to decide all conditions
        self._is_decided: dict[str, bool] = {}  # by header
        self._probing = asyncio.Lock()
        self._refused: set[tuple[str, str]] = set()  # operations and headers

    async def write(
        self, operation: str, key: str, condition: Condition | None, find_own: FindOwn, **arguments: Any
    ) -> str | None:
        """Send a request that stores the object `key`; return its content hash.

        Raises:   ConditionFailed, and the errors of `reason`.
        """
        headers = {} if condition is None else await self._headers(operation, key, condition)
        retry, was_repeated = Retry(CONFLICT_RETRIES), False
        while True:
            try:
                reply = await self._send(operation, Key=key, **arguments, **headers)
            except Exception as error:
                code, reason = code_of(error), self._reason(error, key)
                was_repeated = was_repeated or _was_repeated(error)
            else:
                etag = reply.get("CopyObjectResult", reply).get("ETag")
                return None if etag is None else str(etag).strip('"')
            is_refusal = isinstance(reason, (AlreadyExists, UfsFileDoesNotExist))
            # botocore repeats a request whose reply was lost. The repetition then finds its own object, or no upload.
            # Without a repetition, an equal object is another writer's: think of empty lock files.
            if (code == "NoSuchUpload" or (headers and is_refusal and was_repeated)) and (own := await find_own()):
                return own
            if condition is None or not headers:
                raise reason
            if isinstance(reason, NotOffered):
                await self._objects.compare(key, condition)
                etag = await self.write(operation, key, None, find_own, **arguments)
                self._refused.update((operation, header) for header in headers)
                warn_of_gap(f"The bucket {self._bucket}", condition)
                return etag
            if is_refusal and operation != "copy_object":
                raise condition.failure(f"{self._bucket}/{key}")
            if is_refusal or code == "NoSuchUpload":
                # A copy has a condition for its source, too, and a conflict ends an upload.
                await self._objects.compare(key, condition)
            if code != "ConditionalRequestConflict" or (pause_s := retry.delay_s()) is None:
                raise reason
            await asyncio.sleep(pause_s)

    async def _headers(self, operation: str, key: str, condition: Condition) -> dict[str, str]:
        """Return the arguments for a condition, after a comparison if the service may not decide it."""
        header, text = ("IfNoneMatch", "*") if condition == ABSENT else ("IfMatch", f'"{condition.content_hash}"')
        is_refused = (operation, header) in self._refused
        if not self.is_trusted and header not in self._is_decided:
            async with self._probing:
                if header not in self._is_decided:
                    self._is_decided[header] = await self._probe(key, header)
                    if not self._is_decided[header]:
                        warn_of_gap(f"The bucket {self._bucket}", condition)
        if is_refused or not (self.is_trusted or (self._is_decided[header] and operation == "put_object")):
            await self._objects.compare(key, condition)
        return {} if is_refused else {header: text}

    async def _probe(self, beside: str, header: str) -> bool:
        """Return whether the service fails a PutObject whose condition does not hold.

        beside  a key that may be written; policies often allow only some prefixes
        """
        key = f"{beside[: beside.rfind('/') + 1]}.alluxio_probe.alluxio.0x{secrets.randbits(64):016X}.tmp"
        is_stored = False
        try:
            if header == "IfNoneMatch":
                await self._send("put_object", Key=key, Body=b"", **self._encryption)
                is_stored = True
            wrong = {header: "*" if is_stored else f'"{"0" * 32}"'}
            await self._send("put_object", Key=key, Body=b"", **wrong, **self._encryption)
            is_stored = True
        except Exception as error:
            reason = self._reason(error, beside)
            if not isinstance(reason, (AlreadyExists, UfsFileDoesNotExist, NotOffered, UfsAccessDenied)):
                raise reason from None
            return isinstance(reason, (AlreadyExists, UfsFileDoesNotExist))
        finally:
            if is_stored:
                await self._delete(key)
        return False

    async def _delete(self, key: str) -> None:
        try:
            await self._objects.delete([key])
        except AlluxioError as error:
            log.warning("The empty object %s stays in the bucket %s: %s", key, self._bucket, error)


def _was_repeated(error: Exception) -> bool:
    """Return whether botocore has made an earlier attempt that may have taken place."""
    response = getattr(error, "response", None)
    about = response.get("ResponseMetadata", {}) if isinstance(response, dict) else {}
    return bool(about.get("RetryAttempts", 0) > about.get(HARMLESS_ATTEMPTS, 0))
