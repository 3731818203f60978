"""Keeps the encryption of objects, and finds out whether their ETags only look like MD5s, as they do under KMS.

The reply to a HEAD shows the encryption of its object. A listing does not, so one answer holds for the whole mount.
"""

from __future__ import annotations

import asyncio
import logging
import time
from collections.abc import Awaitable, Callable, Mapping
from typing import Any, TypeVar

from msgspec.structs import replace

from pyalluxio.concurrency.shielding import shield
from pyalluxio.errors import AlluxioError, InvalidArgument, UfsAccessDenied, UfsError, UfsFileDoesNotExist
from pyalluxio.runtime.bounded_map import BoundedMap
from pyalluxio.ufs.attributes import Attributes
from pyalluxio.ufs.object_options import AES256, BUCKET_KEY, ENCRYPTION, KMS_KEY, Options, has_kms, kept_in
from pyalluxio.ufs.objects.object_errors import NotOffered

log = logging.getLogger(__name__)

FIRST_WAIT_S = 2.0  # of all listings together: files keep the ETag with which they are loaded
VALID_S = 600.0
REPEATED_AFTER_S = 30.0
ALIKE_COUNT = 100
CHECKED_EVERY_S = 0.1
GROWING_MAX = 4096
_OF_KMS = ("ServerSideEncryption", "SSEKMSKeyId", "BucketKeyEnabled")
_KMS = "aws:kms"  # also the beginning of `aws:kms:dsse`

_T = TypeVar("_T")


def shows_opaque_etag(headers: Mapping[str, str]) -> bool:
    """Like `has_opaque_etag`, for the headers of a reply."""
    name = "x-amz-server-side-encryption"
    return headers.get(name, "").startswith(_KMS) or f"{name}-customer-algorithm" in headers


def has_opaque_etag(reply: Mapping[str, Any]) -> bool:
    """Return whether botocore's reply for an object shows an encryption under which the ETag is not the MD5."""
    return str(reply.get("ServerSideEncryption", "")).startswith(_KMS) or "SSECustomerAlgorithm" in reply


async def with_kept_aes256(write: Callable[[Attributes], Awaitable[_T]], attributes: Attributes) -> _T:
    """Begin a new object; if the bucket refuses its kept AES256, once more with the bucket's default.

    Amazon reports AES256 for all objects without KMS. But a policy may have come to demand KMS, and a copy may go to a
    service that has no encryption.
    """
    try:
        return await write(attributes)
    except (UfsAccessDenied, NotOffered, InvalidArgument):
        if attributes.kept.get(ENCRYPTION) != AES256 or ENCRYPTION in attributes.requested:
            raise
    kept = {name: value for name, value in attributes.kept.items() if name != ENCRYPTION}
    return await write(replace(attributes, kept=kept))


class KeptKeys:
    """The KMS keys of objects that grow by appends. A key decides who can read the old bytes, so it has to stay.

    It remembers those of the versions that this process has stored, so that an append needs no HEAD.
    """

    def __init__(self, head: Callable[[str], Awaitable[Any]]) -> None:
        self._head = head
        self._stored: BoundedMap[tuple[str, str], Mapping[str, str | bool]] = BoundedMap(GROWING_MAX)

    async def of(self, key: str, content_hash: str) -> Mapping[str, str | bool]:
        """Return the arguments that encrypt the next version of an object with its KMS key; empty if it has none."""
        if (known := self._stored.pop((key, content_hash), None)) is not None:
            return known
        try:
            reply = await self._head(key)
        except UfsFileDoesNotExist:
            return {}
        return {name: reply[name] for name in _OF_KMS if reply.get(name)} if has_opaque_etag(reply) else {}

    def note(self, key: str, content_hash: str, arguments: Mapping[str, str | bool]) -> None:
        self._stored[key, content_hash] = arguments


class LookedUpEtags:
    """What the last lookups by name have shown.

    A HEAD that returns the encryption takes botocore some milliseconds of processor time, which would limit a master
    to a few hundred files a second. So after `ALIKE_COUNT` equal answers, most lookups in a burst assume the same.
    """

    def __init__(self) -> None:
        self._is_opaque = False
        self._alike_count = 0
        self._checked_s = 0.0

    def assumed(self) -> bool | None:
        """Return whether the next object counts as encrypted; None if its reply has to show that."""
        now_s = time.monotonic()
        if self._alike_count >= ALIKE_COUNT and now_s < self._checked_s + CHECKED_EVERY_S:
            return self._is_opaque
        self._checked_s = now_s
        return None

    def note(self, *, is_opaque: bool) -> None:
        self._alike_count = self._alike_count + 1 if is_opaque == self._is_opaque else 1
        self._is_opaque = is_opaque


class DefaultEncryption:
    """The encryption that a bucket gives an object without options. Callers share one request for `VALID_S`.

    ask  sends a request to the bucket, like `S3Objects.ask`
    """

    def __init__(self, ask: Callable[..., Awaitable[Any]]) -> None:
        self._ask = ask
        self._asking: asyncio.Task[Options] | None = None
        self._valid_until_s = 0.0

    async def current(self) -> Options:
        """Return its `object_options`; none if the bucket has no default, or does not show it."""
        if self._asking is None or (self._asking.done() and time.monotonic() >= self._valid_until_s):
            self._asking = asyncio.create_task(self._request())
        return await shield(self._asking)

    async def _request(self) -> Options:
        self._valid_until_s = time.monotonic() + VALID_S
        try:
            reply = await self._ask("get_bucket_encryption", "")
        except AlluxioError as error:
            log.debug("The default encryption is not known: %s", error)
            if isinstance(error, UfsError):
                self._valid_until_s = time.monotonic() + REPEATED_AFTER_S
            return {}
        for rule in reply.get("ServerSideEncryptionConfiguration", {}).get("Rules", ()):
            if default := rule.get("ApplyServerSideEncryptionByDefault"):
                options = {ENCRYPTION: default.get("SSEAlgorithm", ""), KMS_KEY: default.get("KMSMasterKeyID", "")}
                options[BUCKET_KEY] = "true" if rule.get("BucketKeyEnabled") and has_kms(options) else ""
                return kept_in(options, "s3")
        return {}

    def close(self) -> None:
        if self._asking is not None:
            self._asking.cancel()


class ListedEtags:
    """The answer for the listings of one mount, which is renewed in the background.

    ask  sends a request to the bucket, like `S3Objects.ask`
    """

    def __init__(self, bucket: str, ask: Callable[..., Awaitable[Any]], default: DefaultEncryption) -> None:
        self._bucket = bucket
        self._default = default
        self._ask = ask
        self.last_answer = False
        self._asking: asyncio.Task[None] | None = None
        self._waits_until_s = 0.0
        self._valid_until_s = 0.0

    async def are_opaque(self, sample: str) -> bool:
        """Return whether listed ETags are not MD5s; False while that is unknown. `sample` is the key of a file."""
        now_s = time.monotonic()
        if self._asking is None:
            self._waits_until_s = now_s + FIRST_WAIT_S
        if self._asking is None or (self._asking.done() and now_s >= self._valid_until_s):
            self._asking = asyncio.create_task(self._renew(sample))
        if now_s < self._waits_until_s and not self._asking.done():
            await asyncio.wait([self._asking], timeout=self._waits_until_s - now_s)
        return self.last_answer

    async def _renew(self, sample: str) -> None:
        valid_s = REPEATED_AFTER_S
        try:
            if default := await self._default.current():
                found = has_kms(default)
            else:
                found = has_opaque_etag(await self._ask("head_object", sample, Key=sample))
            self.last_answer = found
            valid_s = VALID_S
        except AlluxioError as error:
            log.info("The encryption of the bucket %s is not known: %s", self._bucket, error)
        finally:
            self._valid_until_s = time.monotonic() + valid_s

    def close(self) -> None:
        if self._asking is not None:
            self._asking.cancel()
