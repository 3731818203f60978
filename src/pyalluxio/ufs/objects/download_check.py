"""Compares a small object that one request brings whole with its checksum, before any of its bytes is used.

The checksum is the one in the reply, if there is any (`ufs/checksums.py`). Otherwise it is the ETag, which is the MD5
in most buckets of S3 and Google Cloud. An object that does not match is fetched again.

Under KMS, and at some compatible services, an ETag only looks like an MD5. If the second transfer has the same bytes,
and a HEAD shows no better checksum, they are what the storage has. The bucket's ETags are then not used for a while, so
that not all objects are fetched twice.
"""

from __future__ import annotations

import asyncio
import logging
import math
import re
import time
from collections.abc import Awaitable, Callable, Iterator
from contextlib import contextmanager, suppress
from contextvars import ContextVar

from pyalluxio.errors import REFUSALS, UfsError
from pyalluxio.ufs.checksums import MD5, Checksum, value_of
from pyalluxio.ufs.interface import UfsChecksums
from pyalluxio.ufs.objects.objects import Stored

log = logging.getLogger(__name__)

OBJECT_BYTES_MAX = 4 << 20
FETCHES_MAX = 3
PAUSE_S = 600.0
_INLINE_BYTES_MAX = 128 << 10  # a thread costs more than hashing these
_MD5 = re.compile(r"[0-9a-f]{32}")

is_whole_expected: ContextVar[bool] = ContextVar("is_whole_expected", default=False)


@contextmanager
def expecting_whole(is_expected: bool = True) -> Iterator[None]:
    """Say that the range which is opened in this block is probably all of a small object."""
    token = is_whole_expected.set(is_expected)
    try:
        yield
    finally:
        is_whole_expected.reset(token)


class DownloadCheck:
    """The check of one bucket.

    ask          returns the checksums of a key, by a HEAD
    omits_range  S3 sends a checksum only for a GET without a range. That has to be broken off if its object is longer
                 than expected, so it is sent only until a reply shows that the ETags will do.
    """

    def __init__(self, bucket: str, ask: Callable[[str], Awaitable[UfsChecksums | None]]) -> None:
        self._ask = ask
        self._bucket = bucket
        self._paused_until_s = -math.inf
        self.omits_range = True

    def disable_md5(self) -> None:
        """Note that the ETags are known not to be MD5s."""
        self._paused_until_s = math.inf

    def pause_md5(self, key: str) -> None:
        """Note that an object has other bytes than its ETag says. Only the first one is logged."""
        if self._paused_until_s == -math.inf:
            log.info(
                "The ETag of %s/%s is not its MD5. After each such object, that bucket's are not compared for %g s.",
                self._bucket,
                key,
                PAUSE_S,
            )
        self._paused_until_s = max(self._paused_until_s, time.monotonic() + PAUSE_S)
        self.omits_range = True

    def md5_of(self, found: Stored) -> str:
        """Return the ETag of an object if it seems to be its MD5, else ""."""
        tag = found.content_hash or ""
        is_md5 = not found.is_hash_opaque and _MD5.fullmatch(tag) and time.monotonic() >= self._paused_until_s
        return tag if is_md5 else ""

    def note_reply(self, found: Stored, *, is_whole: bool) -> None:
        """Learn from the reply to a GET."""
        if self.md5_of(found):
            self.omits_range = False
        elif is_whole:  # large objects rarely have an MD5, whatever the small ones have
            self.omits_range = True

    def checksum_for(self, found: Stored, offered: Checksum | None = None) -> Checksum | None:
        """Return that with which a whole object is compared, if it is small enough."""
        if not 0 < found.length_bytes <= OBJECT_BYTES_MAX:
            return None
        return offered or (Checksum(MD5, md5) if (md5 := self.md5_of(found)) else None)

    async def intact(
        self, found: Stored, expected: Checksum, data: bytes, fetch_again: Callable[[], Awaitable[bytes]]
    ) -> bytes:
        """Return the content of an object, of which `data` is the first transfer.

        Raises:   UfsError: no transfer had the right bytes.  The errors of `fetch_again`.
        """
        path, values = f"{self._bucket}/{found.key}", list[str]()
        while True:
            value = await _value_of(expected.algorithm, data)
            if value == expected.value:
                if values:
                    log.error("%s arrived damaged from the under storage, and was fetched again", path)
                return data
            if value in values and not expected.is_certain:
                if certain := await self._certain_checksum_of(found):  # a line may do the same damage each time
                    data = await self.intact(found, certain, data, fetch_again)
                self.pause_md5(found.key)
                return data
            values.append(value)
            if len(values) == FETCHES_MAX:
                raise UfsError(
                    f"{path} arrived with other bytes each of {FETCHES_MAX} times than those with its {expected}. "
                    "Check the network, and any proxy before the storage."
                )
            data = await fetch_again()

    async def _certain_checksum_of(self, found: Stored) -> Checksum | None:
        with suppress(*REFUSALS):
            stored = await self._ask(found.key)
            if stored and stored.content_hash == found.content_hash and stored.best and stored.best.is_certain:
                return stored.best
        return None


async def _value_of(algorithm: str, data: bytes) -> str:
    if len(data) <= _INLINE_BYTES_MAX:
        return value_of(algorithm, data)
    return await asyncio.to_thread(value_of, algorithm, data)
