"""The checksums that buckets keep of whole objects, and how each is computed; pure.

Every comparison of downloaded bytes uses this table:

    a small object, by one request     `objects/download_check.py`, before any byte is used
    an object in ranges or blocks      `worker/ufs/whole_objects.py`, before its last bytes are used
    a file that a server reads whole   `checked_reader.py`, likewise
    what is cached                     `master/jobs/load/load_comparison.py`, for `load --verify`

Source:   https://docs.aws.amazon.com/AmazonS3/latest/userguide/checking-object-integrity.html
"""

from __future__ import annotations

import base64
import binascii
import hashlib
import zlib
from collections.abc import Callable, Mapping
from functools import cache
from typing import Any, NamedTuple

import google_crc32c

from pyalluxio.runtime.crc import joined

CRC32C, MD5 = "crc32c", "md5"

Bytes = bytes | bytearray | memoryview


class Algorithm(NamedTuple):
    """A CRC has `extend` and `polynomial`. Any other algorithm is that of hashlib with the same name."""

    length_bytes: int
    extend: Callable[[Bytes, int], int] | None = None
    polynomial: int = 0


@cache
def _crc64nvme() -> Any:
    import anycrc  # late: few processes need it

    return anycrc.Model("CRC64-NVME")


# By their names in the headers of S3. If an object has several, the first one counts: it is the quickest.
ALGORITHMS = {
    CRC32C: Algorithm(4, lambda data, crc: google_crc32c.extend(crc, data), 0x82F63B78),
    "crc64nvme": Algorithm(8, lambda data, crc: _crc64nvme().calc(data, crc), 0x9A6C9329AC4BC9B5),
    "crc32": Algorithm(4, zlib.crc32, 0xEDB88320),
    "sha1": Algorithm(20),
    "sha256": Algorithm(32),
    "sha512": Algorithm(64),
    MD5: Algorithm(16),
}


class Checksum(NamedTuple):
    """What a bucket says about all bytes of one version of an object; `value` is in hex."""

    algorithm: str
    value: str

    @property
    def is_certain(self) -> bool:
        """Whether a mismatch proves damage. An ETag may only look like an MD5, and Azure stores any that it is given.

        After a mismatch with an MD5, the object is read again. The same bytes prove that they are what the bucket has.
        """
        return self.algorithm != MD5

    def __str__(self) -> str:
        return f"{self.algorithm.upper()} {self.value}"


class RunningSum:
    """The checksum of the bytes that have been added so far."""

    def __init__(self, algorithm: str) -> None:
        self.algorithm = algorithm
        self._length_bytes, self._extend, self._polynomial = ALGORITHMS[algorithm]
        self._crc = 0
        self._hash: Any = None if self._extend else hashlib.new(algorithm, usedforsecurity=False)

    def add(self, data: Bytes) -> None:
        if self._extend is None:
            self._hash.update(data)
        else:
            self._crc = self._extend(data, self._crc)

    def join(self, value: str, length_bytes: int) -> None:
        """Add bytes of which only the checksum is at hand. Only a CRC allows that: see `can_be_joined`."""
        self._crc = joined(self._crc, int(value, 16), length_bytes, self._polynomial)

    def copy(self) -> RunningSum:
        other = RunningSum(self.algorithm)
        other._crc, other._hash = self._crc, self._hash and self._hash.copy()
        return other

    @property
    def value(self) -> str:
        return self._crc.to_bytes(self._length_bytes).hex() if self._extend else str(self._hash.hexdigest())


def can_be_joined(algorithm: str) -> bool:
    """Return whether the checksum of a file follows from those of its blocks."""
    return ALGORITHMS[algorithm].extend is not None


def value_of(algorithm: str, data: Bytes) -> str:
    running = RunningSum(algorithm)
    running.add(data)
    return running.value


def offered_in(headers: Mapping[str, str]) -> Checksum | None:
    """Return the best checksum in a reply of S3 or Google Cloud, whose headers have lower-case names.

    The request must have had no range. With one, S3 sends none, or that of a part, or that of the parts' checksums
    without the dash and number by which that is otherwise recognized.
    """
    if headers.get("x-amz-checksum-type") == "COMPOSITE":
        return None
    of_google = dict(each.strip().partition("=")[::2] for each in headers.get("x-goog-hash", "").split(","))
    for name, algorithm in ALGORITHMS.items():
        if text := headers.get(f"x-amz-checksum-{name}") or of_google.get(name):
            try:
                value = base64.b64decode(text, validate=True)
            except (binascii.Error, ValueError):
                continue
            if len(value) == algorithm.length_bytes:
                return Checksum(name, value.hex())
    return None
