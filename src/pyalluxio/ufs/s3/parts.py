"""Splits files into parts for S3.

The content hash of a file depends on its parts, so a copy only has the same hash if it has the same parts as its
source.

Source:   https://docs.aws.amazon.com/AmazonS3/latest/userguide/qfacts.html for Amazon's limits
"""

from __future__ import annotations

import hashlib
import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from pyalluxio.errors import InvalidArgument

MIB = 1 << 20
_COUNT = re.compile(r"-(\d+)$")
_MD5 = re.compile(r"[0-9a-f]{32}")


@dataclass(frozen=True, slots=True)
class Cut:
    """The sizes of a file's parts, of which the last may be smaller.

    grows_after  after every this many parts, they grow by `first_bytes`; 0 if all are equal
    """

    first_bytes: int
    grows_after: int = 0

    def part_bytes(self, index: int) -> int:
        """Return the size of a part, the first being 0."""
        return self.first_bytes * (1 + (index // self.grows_after if self.grows_after else 0))

    def ranges(self, length_bytes: int) -> Iterator[tuple[int, int]]:
        """Yield (begin, end) of the parts of a file."""
        begin = index = 0
        while begin < length_bytes:
            end = min(begin + self.part_bytes(index), length_bytes)
            yield begin, end
            begin, index = end, index + 1

    def count(self, length_bytes: int) -> int:
        """Return how many parts a file has."""
        done = 0
        while self.grows_after and length_bytes > (step := self.part_bytes(done) * self.grows_after):
            length_bytes -= step
            done += self.grows_after
        return done + -(-length_bytes // self.part_bytes(done))


@dataclass(frozen=True, slots=True)
class PartLimits:
    """The limits of a service, and of this program's memory for it.

    part_bytes           of uploads, unless the file needs larger ones
    parts_max            parts of one file
    buffered_max_bytes   the largest part that is kept in memory
    streamed             the parts of a file whose length is unknown at the beginning
    copied_bytes         for copies that cannot keep their hash, unless the file needs larger ones
    copied_max_bytes     the largest object that one request can copy
    """

    part_bytes: int = 16 * MIB
    parts_max: int = 10_000
    buffered_max_bytes: int = 512 * MIB
    streamed: Cut = Cut(16 * MIB, grows_after=500)  # small files need little memory, and 1.7 TB fit into 10,000 parts
    copied_bytes: int = 512 * MIB
    copied_max_bytes: int = 5 << 30

    def of_upload(self, length_bytes: int | None) -> Cut:
        """Return the parts of a new file: equal ones if its length is known, as some services require.

        Raises:   InvalidArgument: the file is too large for the largest parts.
        """
        if length_bytes is None:
            return self.streamed
        size = self._size(length_bytes, self.part_bytes)
        if size > self.buffered_max_bytes:
            raise InvalidArgument(
                f"A file of {length_bytes} bytes is too large for a bucket: {self.parts_max} parts of "
                f"{self.buffered_max_bytes} bytes are the limit. Split it."
            )
        return Cut(size)

    def is_uploaded_here(self, length_bytes: int, content_hash: str | None) -> bool:
        """Return whether an object has the parts that this program would have given it."""
        return self._known(length_bytes, parts_in(content_hash), self.part_bytes) is not None

    def of_copy(self, length_bytes: int, content_hash: str | None, first_bytes: int | None) -> Cut:
        """Return the parts of a copy: those of the object if they can be determined, else large ones.

        first_bytes  the size of the object's first part, None if unknown
        """
        known = self._known(length_bytes, parts_in(content_hash), first_bytes or self.part_bytes)
        return known or Cut(self._size(length_bytes, self.copied_bytes))

    def _known(self, length_bytes: int, count: int, first_bytes: int) -> Cut | None:
        cuts = (Cut(first_bytes), Cut(self._size(length_bytes, self.part_bytes)), self.streamed)
        return next((cut for cut in cuts if count and cut.count(length_bytes) == count <= self.parts_max), None)

    def _size(self, length_bytes: int, least_bytes: int) -> int:
        """Return the size of equal parts, in whole MiB, of which a file has few enough."""
        return max(least_bytes, -(-length_bytes // (self.parts_max * MIB)) * MIB)


def parts_in(content_hash: str | None) -> int:
    """Return the number of parts in a hash, 0 if the object was uploaded as a whole."""
    found = _COUNT.search(content_hash or "")
    return int(found[1]) if found else 0


def hash_of_parts(tags: Sequence[str]) -> str | None:
    """Return the hash of a file with these parts; None if the service's hashes differ from Amazon's."""
    digests = [tag.strip('"') for tag in tags]
    if not all(_MD5.fullmatch(digest) for digest in digests):
        return None
    whole = hashlib.md5(b"".join(bytes.fromhex(digest) for digest in digests), usedforsecurity=False)
    return f"{whole.hexdigest()}-{len(digests)}"
