"""The rules for appends to a stored file. The bytes that are not stored yet are its tail.

Rule 1: a close or an fsync stores the tail in one piece. So does a timer, once a byte has waited for `DELAY_S`, but it
        leaves the first parts of a write(2) until they are due themselves.
Rule 2: appends undo nothing, and no rotation drops them. The tail goes to the end of its file's latest version, also
        if that was emptied or renamed. If the file is gone, it goes to whatever file has the name now, or to a new one.
        Its writers must be allowed to write that file.
Rule 3: the tail is stored once. Each attempt has a mark, which is saved before it is sent and which the file remembers.
        If its outcome is unknown, exactly these bytes are sent again with that mark. A rewrite may drop the marks: then
        only the file's bytes can show that the attempt has succeeded, and in doubt the writer gets an error.
Rule 4: if other bytes have come first, the log is overtaken. The kernel has the tail at other offsets than the cluster,
        and bytes that were read must not change. So its descriptors can only append from then on.
"""

from __future__ import annotations

import mmap
from collections.abc import Iterable
from enum import Enum, auto
from fnmatch import fnmatchcase
from typing import NamedTuple

from msgspec import Struct

from pyalluxio.fuse.kernel.protocol import TRANSFER_BYTES_MAX
from pyalluxio.fuse.rules.versions import Version

# Half of the 10 s within which other hosts can read a byte; the rest is for storing it, and for `attr_timeout`.
DELAY_S = 5.0
RETRY_S = 1.0
# The kernel splits a write(2) where a page ends: of the file, or with direct I/O of a full request's buffer. Requests
# that end there count as parts of one write, unless a longer pause separates them or they exceed this size together.
SPLIT_WRITE_S, SPLIT_WRITE_BYTES = 1.0, 8 << 20


def matches(patterns: Iterable[str], path: str) -> bool:
    """Return whether the option `logs` names a path within the mount. A pattern without a slash is for its name."""
    name = path.rpartition("/")[2]
    return any(fnmatchcase(path if "/" in pattern else name, pattern.lstrip("/")) for pattern in patterns)


class Mark(NamedTuple):
    """A writer, and the count of all bytes that it has appended to any file. One tail uses it at a time."""

    writer_id: int
    sequence: int


class Step(Enum):
    """What brings a tail closer to being stored."""

    SEND = auto()
    DONE = auto()  # the unsettled bytes are stored
    COMPARE_SENT = auto()  # the unsettled bytes with those after the end of `base`
    WAIT = auto()  # for the writer of an incomplete file


class Log(Struct, array_like=True, gc=False):
    """The state of one tail. The order of the fields is part of the format in which `continuation` saves it."""

    base: Version  # the tail goes to its end
    mark: Mark  # of the last bytes that are known to be stored
    unused: tuple[int, int, bytes] = (-1, 0, b"")  # release 0.4 keeps the last stored bytes here
    length: int = 0
    unsettled_bytes: int = 0  # at the start of the tail; the cluster may have appended them to `base`
    is_overtaken: bool = False
    next_offset: int = -1  # where the last write has ended for the kernel
    whole_bytes: int = 0  # of the tail, up to the last certain end of a write(2)
    split_since_s: float = 0.0  # when the first byte after these came
    due_s: float | None = None
    number: int = 0  # by which the supervisor knows the tail
    written_s: float = 0.0  # the time of the last write

    @property
    def next_mark(self) -> Mark:
        """That of the unsettled bytes."""
        return Mark(self.mark.writer_id, self.mark.sequence + self.unsettled_bytes)

    def add(self, offset: int, count: int, now_s: float, *, is_direct: bool = False) -> None:
        """Note a write at what the kernel takes for the end of the file; after a truncation, that may be beyond it."""
        self.is_overtaken |= offset < self.base.size_bytes + self.length
        if self.whole_bytes == self.length or now_s > self.written_s + SPLIT_WRITE_S:
            self.whole_bytes, self.split_since_s = self.length, now_s
        self.length, self.next_offset, self.written_s = self.length + count, offset + count, now_s
        if self.next_offset % mmap.PAGESIZE and not (is_direct and count > TRANSFER_BYTES_MAX - mmap.PAGESIZE):
            self.whole_bytes = self.length
        if self.due_s is None:
            self.due_s = now_s + DELAY_S

    def take_due(self, now_s: float) -> int:
        """Return how many bytes the timer stores now, and set it for the others."""
        is_split = 0 < self.length - self.whole_bytes <= SPLIT_WRITE_BYTES and now_s < self.split_since_s + DELAY_S
        self.due_s = self.split_since_s + DELAY_S if is_split else None
        return self.whole_bytes if is_split else self.length

    def bytes_to_free(self) -> int:
        """Return how many bytes are stored early if this host has no room for the next part of a write."""
        return self.whole_bytes if self.length - self.whole_bytes <= TRANSFER_BYTES_MAX else self.length

    def note_interruption(self, now_s: float) -> None:
        """Set the timer again, after a failure or a crash."""
        self.due_s = now_s + RETRY_S if self.length else None

    def next_step(self, latest: Version, sequence: int | None, *, has_all_marks: bool) -> Step:
        """Return what to do, given the file that the path has, and what that remembers of this writer.

        has_all_marks  it has forgotten no writer that has appended after `base`
        """
        added_bytes = latest.size_bytes - self.base.size_bytes
        if not latest.is_complete:
            return Step.WAIT
        if self.unsettled_bytes and sequence == self.next_mark.sequence:
            return Step.DONE
        is_same_origin = latest.origin_id == self.base.origin_id
        if 0 < self.unsettled_bytes <= added_bytes and not (is_same_origin and has_all_marks):
            return Step.COMPARE_SENT
        return Step.SEND

    def rebase(self, latest: Version) -> None:
        """Put the tail after another version."""
        self.is_overtaken |= (latest.origin_id, latest.size_bytes) != (self.base.origin_id, self.base.size_bytes)
        self.base = latest

    def begin_attempt(self, count: int) -> bool:
        """Choose the `unsettled_bytes` to send; return whether a refusal would prove that they are not stored."""
        is_first = not self.unsettled_bytes
        if is_first:
            self.unsettled_bytes = count
        return is_first

    def note_refused(self) -> None:
        """Note that the only attempt has appended nothing."""
        self.unsettled_bytes = 0

    def note_stored(self, latest: Version) -> None:
        """Remove the unsettled bytes from the tail, since a version has them."""
        count = self.unsettled_bytes
        self.is_overtaken |= latest.size_bytes != self.base.size_bytes + count
        self.length, self.whole_bytes = self.length - count, max(0, self.whole_bytes - count)
        self.base, self.mark, self.unsettled_bytes = latest, self.next_mark, 0
        if not self.length:
            self.due_s = None
