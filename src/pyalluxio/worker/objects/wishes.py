"""What a reader wants of a path, and what it gets. These values also travel between the processes of a worker."""

from __future__ import annotations

from collections.abc import Callable, Coroutine
from typing import Any, NamedTuple

from msgspec import Struct

from pyalluxio.errors import FINAL_IN_STORAGE
from pyalluxio.ufs import UfsStatus
from pyalluxio.ufs.interface import UfsChecksums
from pyalluxio.ufs.objects.objects import Stored
from pyalluxio.wire.blocks import read_frames as frames
from pyalluxio.wire.blocks.small_blocks import SMALL_BLOCK_BYTES_MAX
from pyalluxio.wire.leases import OWNED_BYTES_MAX
from pyalluxio.worker.leases.table import Leased


class Wish(NamedTuple):
    """What a reader wants of a path; see `read_frames`."""

    flags: int
    begin: int
    length: int

    def ends_with(self, error: Exception) -> bool:
        """Return whether an error of the bucket is the answer. An archived object can still be opened."""
        is_reading = self.length and (self.flags & frames.ONLY_HEADERS or not self.flags & frames.WITH_STATUS)
        return bool(is_reading) and isinstance(error, FINAL_IN_STORAGE)

    @property
    def is_open(self) -> bool:
        """Whether a program has named the path, and a young listing does not prove to it that the path is missing."""
        return frames.is_opened_by_program(self.flags) or bool(self.flags & frames.CONFIRMS_ABSENCE)

    @property
    def fetched_bytes_max(self) -> int:
        """The length up to which a file is fetched as a whole. Whoever only opens it may need little of it."""
        is_read_whole = self.flags & frames.IS_AHEAD or (
            self.flags & frames.ONLY_WHOLE and not frames.needs_id(self.flags)
        )
        return OWNED_BYTES_MAX if is_read_whole else min(max(self.length, SMALL_BLOCK_BYTES_MAX), OWNED_BYTES_MAX)

    def part_of(self, file_bytes: int) -> range:
        """Return what is sent of a file that has just been fetched."""
        part = range(file_bytes) if self.flags & frames.ONLY_WHOLE else range(file_bytes)[self.begin :][: self.length]
        return part if len(part) <= frames.DATA_BYTES_MAX else range(0)


class Answer(Struct, tag=True, array_like=True):
    """A file; without one, the path does not exist.

    is_fetched  it was not cached. Otherwise its bytes are sent as for a hit
    data        the reader's part of a fetched file, if it is at hand
    is_own_get  that part is in the result of the reader's own `Get`
    """

    file: Leased | None
    is_fetched: bool = False
    data: bytes = b""
    is_own_get: bool = False
    marks: int = frames.IS_OWNED


class Get(Struct, tag=True, array_like=True):
    """A request for the start of an object, whatever its version is. The process of the reader sends it."""

    mount_id: int
    ufs_path: str
    length_max: int
    with_attributes: bool


class Version(Struct, array_like=True):
    """What the bucket has said about an object.

    xattr    None if the reply did not have its attributes
    content  as much of its start as has come with that
    checksums  as in `Fetched`, if that is not all of it
    """

    length: int
    modified_ms: int
    content_hash: str
    is_hash_opaque: bool
    xattr: dict[str, bytes] | None = None
    content: bytes = b""
    checksums: UfsChecksums | None = None


# Returns None for a missing object. Raises the error of the bucket.
Getter = Callable[[Get], Coroutine[Any, Any, Version | None]]


def version_of(found: Stored | UfsStatus, xattr: dict[str, bytes] | None = None, content: bytes = b"") -> Version:
    modified_ms = found.last_modified_ms or 0
    content_hash = found.content_hash or ""
    return Version(found.length_bytes, modified_ms, content_hash, found.is_hash_opaque, xattr, content)
