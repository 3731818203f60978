"""The memory that outlives a mount's process: the requests that it has taken, and a log of what the kernel knows.

The supervisor keeps three anonymous files open, and only one process at a time uses them. That process can be killed
between any two instructions, so each change takes effect by the store of one 64-bit word, after its bytes are written.

    requests   a header of words; the inbox, into which the kernel writes each request; and a slot for each request
               that is not answered yet. The inbox makes taking a request and recording it one step. After the slots
               come areas for the bodies of appends that are too long for a slot, each with its request's id in front.
    two logs   records with their lengths in front. One log is current, and a snapshot starts the other one.

Linux 6.9 can send the taken requests again (FUSE_NOTIFY_RESEND). The slots do that on every kernel, and also show which
requests were interrupted, and which have already been tried by several processes.
"""

from __future__ import annotations

import contextlib
import mmap
import os
from collections.abc import Iterator, Sequence
from struct import Struct
from typing import NamedTuple

from pyalluxio.errors import FailedPrecondition
from pyalluxio.fuse.kernel.protocol import IN_HEADER, NUMBER, TRANSFER_BYTES_MAX, Request
from pyalluxio.runtime import system_calls

# Of this layout, of the records in `continuation`, and of the launch in `processes/mount_launch.py`.
# Format 2 has the same layout. But its kernel leaves the umask to the mount, which a process of format 1 would ignore.
# With format 3 the kernel also sends the locks of fcntl(2), which an earlier process would take for those of flock(2).
FORMAT = 3
# The launch of a mount with several processes. Each has memory of format 3, but an earlier version would serve one.
GROUP_FORMAT = 4
REQUESTS_MAX = 32_768
LONG_BODIES_MAX = 64
# The log is replaced by a snapshot when it has grown by its first record's size, and by this much.
LOG_SLACK_BYTES = 4 << 20

_FORMAT, _GENERATION, _KERNEL_MINOR, _SECRET, _LOG_END, _SLOTS_USED = range(6)  # the words of the header
_INBOX, _INBOX_BYTES = 4096, TRANSFER_BYTES_MAX + 4096
_SLOTS, _SLOT_BYTES = _INBOX + _INBOX_BYTES, 4096
_LENGTH, _ATTEMPTS, _IS_INTERRUPTED, _SLOT_WORDS = range(4)  # the words before a slot's request; length 0: it is free
_KEPT_BYTES_MAX = _SLOT_BYTES - 8 * _SLOT_WORDS
_AREAS, _AREA_BYTES = _SLOTS + REQUESTS_MAX * _SLOT_BYTES, _INBOX_BYTES
_RECORD_LENGTH = Struct("=I")


class Taken(NamedTuple):
    """A request that an earlier process has not answered."""

    request: Request
    is_whole: bool  # else its body is cut off at the end of its slot
    attempts: int
    was_interrupted: bool


def create() -> list[int]:
    """Return the descriptors of the memory for a new mount. Pages take space only once they are used."""
    descriptors = [system_calls.memfd_create(f"alluxio-{name}") for name in ("requests", "log", "log")]
    os.ftruncate(descriptors[0], _AREAS)
    os.pwrite(descriptors[0], Struct("=QQQ8s").pack(FORMAT, 0, 0, os.urandom(8)), 0)
    return descriptors


def require_format(found: int) -> None:
    """Raise FailedPrecondition if this version cannot continue a mount."""
    if not 1 <= found <= GROUP_FORMAT:
        raise FailedPrecondition(
            f"The mount's state has format {found}, and this version of pyalluxio reads formats 1 to {GROUP_FORMAT}. "
            "Unmount the folder, and mount it again."
        )


class SharedMemory:
    """One process's view of it. `generation` counts the processes before this one."""

    def __init__(self, descriptors: Sequence[int]) -> None:
        requests, *self._logs = descriptors
        self._bytes = memoryview(mmap.mmap(requests, 0))
        self._words = self._bytes.cast("Q")
        require_format(self._words[_FORMAT])
        self.generation = self._words[_GENERATION]
        self._words[_GENERATION] += 1
        self.secret = self._words[_SECRET]  # random, and the same for all processes of the mount
        self.inbox = self._bytes[_INBOX:_SLOTS]
        # The kernel fails a request with EIO if it has to fault a page in for a process that is being killed.
        for word in range(_INBOX // 8, _SLOTS // 8, mmap.PAGESIZE // 8):
            self._words[word] = self._words[word]
        self._slots: dict[int, int] = {}  # the first word of each, by request id
        self._free: list[int] = []
        self._descriptor = requests
        areas = range(_AREAS, len(self._bytes), _AREA_BYTES)
        self._area_ids = [self._words[start // 8] for start in areas]  # an area is free once its request has no slot
        self._log_bytes_max = LOG_SLACK_BYTES

    @property
    def kernel_minor(self) -> int:
        """The kernel's version of the protocol; 0 until it has been negotiated."""
        return self._words[_KERNEL_MINOR]

    @kernel_minor.setter
    def kernel_minor(self, minor: int) -> None:
        self._words[_KERNEL_MINOR] = minor

    # --- requests ---------------------------------------------------------------------------------------------------

    def keep(self, request_id: int, length: int) -> bool:
        """Copy the request in the inbox to a slot; return False if all are in use."""
        words = self._words
        if self._free:
            slot = self._free.pop()
        elif words[_SLOTS_USED] < REQUESTS_MAX:
            slot = (_SLOTS + words[_SLOTS_USED] * _SLOT_BYTES) // 8
            words[_SLOTS_USED] += 1
        else:
            return False
        start, length = 8 * (slot + _SLOT_WORDS), min(length, _KEPT_BYTES_MAX)
        self._bytes[start : start + length] = self.inbox[:length]
        words[slot + _ATTEMPTS] = words[slot + _IS_INTERRUPTED] = 0
        words[slot + _LENGTH] = length
        self._slots[request_id] = slot
        return True

    def keep_body(self, request: Request) -> None:
        """Keep all of the latest request, so that the next process can repeat it. Without room it would fail there."""
        ids = self._area_ids
        if IN_HEADER.size + len(request.body) <= _KEPT_BYTES_MAX or request.id in ids:
            return
        index = next((index for index, request_id in enumerate(ids) if request_id not in self._slots), len(ids))
        if index == LONG_BODIES_MAX:
            return
        start = _AREAS + index * _AREA_BYTES
        with contextlib.suppress(OSError):
            if index == len(ids):
                os.ftruncate(self._descriptor, start + _AREA_BYTES)
                ids.append(0)
            if os.pwrite(self._descriptor, request.body, start + NUMBER.size) == len(request.body):
                os.pwrite(self._descriptor, NUMBER.pack(request.id), start)
                ids[index] = request.id

    def clear_inbox(self) -> None:
        """Note that the request in the inbox has a slot, or needs none."""
        self._words[_INBOX // 8] = 0

    def note_interrupt(self, request_id: int) -> None:
        """Note that a request's caller got a signal, which the kernel reports only once."""
        if (slot := self._slots.get(request_id)) is not None:
            self._words[slot + _IS_INTERRUPTED] = 1

    def drop(self, request_id: int) -> None:
        """Free the slot of a request that was answered."""
        if (slot := self._slots.pop(request_id, None)) is not None:
            self._words[slot + _LENGTH] = 0
            self._free.append(slot)

    def take_over(self) -> list[Taken]:
        """Return the requests that earlier processes have left, oldest first, and count this attempt. Call it once."""
        words = self._words
        for slot in range(_SLOTS // 8, (_SLOTS + words[_SLOTS_USED] * _SLOT_BYTES) // 8, _SLOT_BYTES // 8):
            if words[slot + _LENGTH]:
                self._slots[IN_HEADER.unpack_from(self._bytes, 8 * (slot + _SLOT_WORDS))[2]] = slot
            else:
                self._free.append(slot)
        length, _, request_id, *_ = IN_HEADER.unpack_from(self.inbox)
        if length and request_id not in self._slots:
            self.keep(request_id, length)
        self.clear_inbox()
        taken = []
        for _, slot in sorted(self._slots.items()):
            words[slot + _ATTEMPTS] += 1
            data = self._bytes[8 * (slot + _SLOT_WORDS) :][: words[slot + _LENGTH]]
            length, *fields = IN_HEADER.unpack_from(data)
            if length > len(data) and fields[1] in self._area_ids:
                body = self._bytes[_AREAS + self._area_ids.index(fields[1]) * _AREA_BYTES + NUMBER.size :]
                data = memoryview(b"".join((data[: IN_HEADER.size], body[: length - IN_HEADER.size])))
            elif length > len(data) and fields[1] == request_id:  # no later request has overwritten the inbox
                data = self.inbox[:length]
            request = Request._make((*fields, bytes(data[IN_HEADER.size :])))
            taken.append(
                Taken(request, length == len(data), words[slot + _ATTEMPTS], words[slot + _IS_INTERRUPTED] > 0)
            )
        return taken

    # --- the log ----------------------------------------------------------------------------------------------------

    def records(self) -> Iterator[bytes]:
        """Yield the records of the log, from its snapshot on."""
        end, current = divmod(self._words[_LOG_END], 2)
        offset = 0
        while offset < end:
            (length,) = _RECORD_LENGTH.unpack(os.pread(self._logs[current], _RECORD_LENGTH.size, offset))
            yield os.pread(self._logs[current], length, offset + _RECORD_LENGTH.size)
            offset += _RECORD_LENGTH.size + length

    @property
    def needs_snapshot(self) -> bool:
        """Whether the log has reached its bound."""
        return self._words[_LOG_END] // 2 > self._log_bytes_max

    def append(self, record: bytes) -> None:
        """Add a record to the log. Raises OSError if the host has no memory left."""
        end, current = divmod(self._words[_LOG_END], 2)
        self._write(current, end, record)

    def restart_log(self, snapshot: bytes) -> None:
        """Replace the log by one record. Raises like `append`."""
        former = self._words[_LOG_END] % 2
        self._write(1 - former, 0, snapshot)
        os.ftruncate(self._logs[former], 0)
        self._log_bytes_max = 2 * len(snapshot) + LOG_SLACK_BYTES

    def _write(self, log: int, offset: int, record: bytes) -> None:
        end = offset + _RECORD_LENGTH.size + len(record)
        if os.pwritev(self._logs[log], [_RECORD_LENGTH.pack(len(record)), record], offset) != end - offset:
            raise OSError(f"No memory is left for {len(record)} bytes of the mount's state.")
        self._words[_LOG_END] = 2 * end + log
