"""The algorithms of `x-amz-checksum-…`, by their names in lower case. Their values are in base64.

Source:   https://docs.aws.amazon.com/AmazonS3/latest/userguide/checking-object-integrity-upload.html
"""

from __future__ import annotations

import asyncio
import base64
import hashlib
import zlib
from collections.abc import Awaitable, Callable, Iterable, Mapping, Sequence
from functools import cache, partial
from typing import Any, Protocol

import google_crc32c

from pyalluxio.proxy.refusal import Refusal

PREFIX = "x-amz-checksum-"
_SETTINGS = ("algorithm", "mode", "type")  # these headers have the prefix, but no checksum
# The checksum of an object follows from those of its parts only with these. The values are anycrc's names.
CRCS = {"crc32": "CRC32", "crc32c": "CRC32-ISCSI", "crc64nvme": "CRC64-NVME"}
INLINE_BYTES_MAX = 128 << 10  # hashing more than this is worth a thread


class Hash(Protocol):
    def update(self, data: bytes, /) -> None: ...
    def digest(self) -> bytes: ...


class _Crc:
    def __init__(self, extend: Callable[[int, bytes], int], digest_bytes: int) -> None:
        self._extend = extend
        self._digest_bytes = digest_bytes
        self._value = 0

    def update(self, data: bytes, /) -> None:
        self._value = self._extend(self._value, data)

    def digest(self) -> bytes:
        return self._value.to_bytes(self._digest_bytes)


class Summing:
    """Gives the pieces of one content to some hashes. Each hash has its own thread, so the slowest sets the pace."""

    def __init__(self, hashes: Iterable[Hash]) -> None:
        self._hashes = list(hashes)
        self._under_way: list[asyncio.Future[None]] = []

    async def add(self, piece: bytes) -> None:
        """Begin with the next piece, which must stay unchanged until the next call."""
        await self.finish()
        if len(piece) <= INLINE_BYTES_MAX:
            for each in self._hashes:
                each.update(piece)
        else:
            loop = asyncio.get_running_loop()
            self._under_way = [loop.run_in_executor(None, each.update, piece) for each in self._hashes]

    async def finish(self) -> None:
        """Wait until the hashes have all pieces so far."""
        while self._under_way:
            await self._under_way.pop()

    def beside(self, write: Callable[[bytes], Awaitable[object]]) -> Callable[[bytes], Awaitable[None]]:
        """Return a function that hashes a piece while it is being written."""

        async def write_and_sum(piece: bytes) -> None:
            await self.add(piece)
            await write(piece)
            await self.finish()

        return write_and_sum


@cache
def _model(algorithm: str) -> Any:
    import anycrc  # late: most clients need neither CRC64NVME nor the checksum of a whole object

    return anycrc.Model(CRCS[algorithm])


_HASHES: dict[str, Callable[[], Hash]] = {
    "crc32": partial(_Crc, lambda value, data: zlib.crc32(data, value), 4),
    "crc32c": partial(_Crc, google_crc32c.extend, 4),
    "crc64nvme": partial(_Crc, lambda value, data: _model("crc64nvme").calc(data, value), 8),
    "md5": partial(hashlib.md5, usedforsecurity=False),
    "sha1": partial(hashlib.sha1, usedforsecurity=False),
    "sha256": hashlib.sha256,
    "sha512": hashlib.sha512,
}


def supported(algorithm: str) -> str:
    """Return the name of an algorithm in lower case. Raises Refusal: its checksums cannot be verified here."""
    if algorithm.lower() not in _HASHES:
        raise Refusal(
            "NotImplemented",
            f"The checksum algorithm {algorithm[:40].upper()!r} is not supported, so nothing was changed. "
            f"Use one of {', '.join(_HASHES).upper()}.",
        )
    return algorithm.lower()


def new(algorithm: str) -> Hash:
    return _HASHES[algorithm]()


def value_of(summed: Hash) -> str:
    return base64.b64encode(summed.digest()).decode()


def algorithms_in(names: Iterable[str]) -> list[str]:
    """Return the algorithms of those headers that carry a checksum. Raises like `supported`."""
    endings = (name.removeprefix(PREFIX) for name in names if name.startswith(PREFIX))
    return [supported(ending) for ending in endings if ending not in _SETTINGS]


def named_in(headers: Mapping[str, str]) -> dict[str, str]:
    """Return the checksums in these headers by their algorithms. Raises like `supported`."""
    return {algorithm: headers[PREFIX + algorithm] for algorithm in algorithms_in(headers)}


def named_in_url(query: Mapping[str, str]) -> dict[str, str]:
    """Return those of a presigned URL. Some clients sign that of an empty body, since they do not know the real one."""
    named = named_in({name.lower(): value for name, value in query.items()})
    return {algorithm: value for algorithm, value in named.items() if value != value_of(new(algorithm))}


def composite(algorithm: str, of_parts: Iterable[str]) -> str:
    """Return the checksum of these checksums."""
    summed = new(algorithm)
    summed.update(b"".join(map(base64.b64decode, of_parts)))
    return value_of(summed)


def joined(algorithm: str, of_parts: Sequence[str], lengths: Sequence[int]) -> str:
    """Return the CRC of an object whose parts have these CRCs and lengths."""
    whole, digests = 0, [base64.b64decode(value) for value in of_parts]
    for digest, length_bytes in zip(digests, lengths, strict=True):
        whole = _model(algorithm).combine(whole, int.from_bytes(digest), length_bytes)
    return base64.b64encode(whole.to_bytes(len(digests[0]))).decode()
