"""The CRC32C checksums of a block: how they are computed, where they are stored, and reads that verify them.

A block has one checksum for each *piece* of 16 kB, so a small read has little to read besides its own bytes. The
checksum of a piece continues that of the previous piece, and starts from 0 at each *span* of 128 kB:

    piece      0        1          …   7            8        9
    checksum   crc(0)   crc(0-1)   …   crc(0-7)     crc(8)   crc(8-9)

So any run of pieces within a span is verified by one call, which is a third faster than a call for each piece. Spans
are independent of each other, and can be written in any order.

The *record* of a block is its length, its checksums, and a checksum of both. It is not part of the block's file, which
official clients read as a whole. Workers and the Python clients on their hosts look for it in this order:

    attribute user.crc32c of the file   if it is small enough, and the file system has extended attributes
    .checksums/<block id>, a link       else if it is very small: a symbolic link in hex takes no page of the disk
    .checksums/<block id>, a file       else
"""

from __future__ import annotations

import errno
import os
import struct
from array import array
from functools import cache

from google_crc32c import extend

from pyalluxio.errors import DataLoss, Unavailable
from pyalluxio.runtime import system_calls
from pyalluxio.runtime.crc import joined

PIECE_BYTES = 16 << 10
SPAN_BYTES = 128 << 10  # workers and remote readers must agree on it
# A large read is verified in steps of this size, each while its bytes are still in the processor's cache.
STEP_BYTES = 1 << 20
FOLDER = ".checksums"
ATTRIBUTE = "user.crc32c"
# ext4 has one page for all attributes of a file. This is the record of a block of nearly 8 MB.
ATTRIBUTE_BYTES_MAX = 2 << 10
# tmpfs keeps a link's target of up to 128 characters in its inode.
LINK_BYTES_MAX = 60

_LENGTH, _CHECKSUM = struct.Struct("=Q"), struct.Struct("=I")
_NO_ATTRIBUTE = frozenset({errno.ENODATA, errno.ENOTSUP})

Bytes = bytes | bytearray | memoryview


class Mismatch(DataLoss):
    """Some of the bytes from `begin` to `end` of a block differ from their checksums, or its file lacks them."""

    def __init__(self, begin: int, end: int) -> None:
        super().__init__(f"Bytes {begin} to {end} of a block do not match their checksums.")
        self.begin = begin
        self.end = end


def crc32c(data: Bytes, before: int = 0) -> int:
    """Return the checksum of `data`, or of bytes with the checksum `before` followed by `data`."""
    return extend(before, data)  # type: ignore[no-any-return]


@cache
def _span_shifts(span_bytes: int) -> list[list[int]]:
    """Return `joined` for a whole span as tables: what each of the four bytes of the first checksum contributes."""
    return [[joined(byte << place, 0, span_bytes) for byte in range(256)] for place in (0, 8, 16, 24)]


def chunk_checksum(data: Bytes) -> int:
    """Return the checksum with which a chunk travels to a reader.

    It is that of the checksums of its spans, so a worker has it without reading the bytes again: see `of_chunk`.
    """
    view = memoryview(data)
    return _of_spans([extend(0, view[start : start + SPAN_BYTES]) for start in range(0, len(view), SPAN_BYTES)])


def _of_spans(values: list[int]) -> int:
    return crc32c(struct.pack(f"<{len(values)}I", *values))


def require_sent(sent: int, received: int, what: str) -> None:
    """Raise Unavailable unless the checksum of the bytes that arrived is that of their sender."""
    if sent != received:
        raise Unavailable(
            f"The bytes of {what} were damaged on their way to this worker, and are discarded: their CRC32C is "
            f"{received:08x} instead of {sent:08x}. Try again, and check the network and the memory of both hosts."
        )


class Checksums:
    """The checksums of the first `length_bytes` of a block."""

    __slots__ = ("_values", "length_bytes")

    def __init__(self, length_bytes: int = 0) -> None:
        """Begin with no bytes, for `append`; or with a known length whose checksums `put` fills in."""
        self.length_bytes = length_bytes
        self._values = array("I", bytes(_CHECKSUM.size * _piece_count(length_bytes)))

    @property
    def are_lost(self) -> bool:
        """Whether they stand for a damaged record; see `stored_checksums`."""
        return bool(self._values) and not any(self._values)

    # --- computing --------------------------------------------------------------------------------------------------

    def append(self, data: Bytes) -> None:
        self.put(self.length_bytes, data)

    def join(self, later: Checksums) -> None:
        """Append the checksums of further bytes."""
        assert not self.length_bytes % SPAN_BYTES, "they begin a span"
        self._values += later._values
        self.length_bytes += later.length_bytes

    def put(self, offset: int, data: Bytes) -> None:
        """Compute the checksums of bytes that begin a span, or continue where an earlier call has ended."""
        view, values = memoryview(data), self._values
        end = offset + len(view)
        if end > self.length_bytes:
            self.length_bytes = end
            values.frombytes(bytes(_CHECKSUM.size * (_piece_count(end) - len(values))))
        index, used = divmod(offset, PIECE_BYTES)
        crc = values[(offset - 1) // PIECE_BYTES] if offset % SPAN_BYTES else 0
        pieces_per_span, start = SPAN_BYTES // PIECE_BYTES, 0
        for stop in range(PIECE_BYTES - used, len(view), PIECE_BYTES):
            crc = values[index] = extend(crc, view[start:stop])
            index, start = index + 1, stop
            if not index % pieces_per_span:
                crc = 0
        if view:
            values[index] = extend(crc, view[start:])

    def of_chunk(self, begin: int, data: Bytes) -> int:
        """Return `chunk_checksum` of verified bytes from `begin` on, if possible from the stored checksums alone."""
        end = begin + len(data)
        if begin % SPAN_BYTES or (end % PIECE_BYTES and end != self.length_bytes):
            return chunk_checksum(data)
        ends = (min(start + SPAN_BYTES, end) for start in range(begin, end, SPAN_BYTES))
        return _of_spans([self._values[(stop - 1) // PIECE_BYTES] for stop in ends])

    def of_runs(self, descriptor: int, begin: int, end: int) -> tuple[int, list[int]]:
        """Return the length of the first run of a frame (`read_frames.py`), and the checksums for its head.

        Only pieces that the range cuts are read from the block's file. Damage in them makes the reader's check fail.
        """
        values, per_span = self._values, SPAN_BYTES // PIECE_BYTES
        first, last = begin // PIECE_BYTES, (end - 1) // PIECE_BYTES
        in_span = first % per_span
        ends_of_spans = values[first - in_span + per_span - 1 : last : per_span]
        sums = [values[first - 1] if in_span else 0, *ends_of_spans, values[last]]
        if skipped := begin % PIECE_BYTES:
            sums[0] = extend(sums[0], os.pread(descriptor, skipped, begin - skipped))
        if (used := end % PIECE_BYTES) and end < self.length_bytes:
            piece = os.pread(descriptor, min(PIECE_BYTES, self.length_bytes - end + used), end - used)
            crc = extend(values[last - 1] if last % per_span else 0, piece[:used])
            if extend(crc, piece[used:]) == values[last]:
                sums[-1] = crc
        return min(end - begin, SPAN_BYTES - begin % SPAN_BYTES), sums

    def of_block(self) -> int:
        """Return the CRC32C of all bytes, from the stored checksums alone."""
        crc, per_span = 0, SPAN_BYTES // PIECE_BYTES
        spans, rest_bytes = divmod(self.length_bytes, SPAN_BYTES)
        first, second, third, fourth = _span_shifts(SPAN_BYTES)
        for value in self._values[per_span - 1 : spans * per_span : per_span]:
            crc = first[crc & 255] ^ second[crc >> 8 & 255] ^ third[crc >> 16 & 255] ^ fourth[crc >> 24] ^ value
        return joined(crc, self._values[-1], rest_bytes) if rest_bytes else crc

    # --- verifying --------------------------------------------------------------------------------------------------

    def pieces_around(self, begin: int, end: int) -> tuple[int, int]:
        """Return the start of the first piece of a range, and the end of its last one."""
        return begin - begin % PIECE_BYTES, min(end + -end % PIECE_BYTES, self.length_bytes)

    def matches(self, begin: int, data: Bytes) -> bool:
        """Return whether `data` is the right content of whole pieces from `begin` on."""
        end = begin + len(data)
        if end > self.length_bytes:
            return False
        values, position, in_span = self._values, begin, begin % SPAN_BYTES
        crc = values[begin // PIECE_BYTES - 1] if in_span else 0
        span_end = begin - in_span + SPAN_BYTES
        if span_end < end:
            view = memoryview(data)
            for stop in range(span_end, end, SPAN_BYTES):
                if extend(crc, view[position - begin : stop - begin]) != values[stop // PIECE_BYTES - 1]:
                    return False
                crc, position = 0, stop
            data = view[position - begin :]
        return bool(extend(crc, data) == values[(end - 1) // PIECE_BYTES])

    def damaged_pieces(self, begin: int, data: Bytes) -> list[int]:
        """Return the offsets of those pieces in `data` that do not match."""
        view = memoryview(data)
        starts = range(0, len(view), PIECE_BYTES)
        return [begin + start for start in starts if not self.matches(begin + start, view[start : start + PIECE_BYTES])]

    def pread(self, descriptor: int, length: int, offset: int) -> bytes:
        """Return verified bytes of a block's file; none if the range exceeds the block.

        Raises:   Mismatch.  OSError.
        """
        end = offset + length
        begin, stop = offset - offset % PIECE_BYTES, end + -end % PIECE_BYTES  # `pieces_around`, without a call
        if stop > self.length_bytes:
            stop = self.length_bytes
        if stop < end or not length:
            return b""
        if length > SPAN_BYTES and stop - begin > length:
            return self._pread_unaligned(descriptor, offset, end)
        data = os.pread(descriptor, stop - begin, begin)
        if len(data) < stop - begin or not self.matches(begin, data):
            raise Mismatch(begin, stop)
        return data[offset - begin : end - begin]

    def _pread_unaligned(self, descriptor: int, offset: int, end: int) -> bytes:
        """Read the pieces at both ends once more, which is faster than cutting a large range out of whole pieces."""
        first, last = offset + -offset % PIECE_BYTES, end - end % PIECE_BYTES
        try:
            head, tail = self.pread(descriptor, first - offset, offset), self.pread(descriptor, end - last, last)
        except Mismatch:
            raise Mismatch(*self.pieces_around(offset, end)) from None  # the pieces between may be damaged, too
        data = os.pread(descriptor, end - offset, offset)
        has_ends = len(data) == end - offset and data.startswith(head) and data.endswith(tail)
        if not (has_ends and self.matches(first, memoryview(data)[first - offset : last - offset])):
            raise Mismatch(*self.pieces_around(offset, end))
        return data

    def pread_into(self, descriptor: int, view: memoryview, offset: int, flags: int = 0) -> int:
        """Fill `view` with verified bytes of a block's file, and return their number; fewer at the end of the block.

        Only the parts of pieces at either end are copied. `flags` are those of `os.preadv`.

        Raises:   Mismatch: `view` may contain the damaged bytes.  OSError.
        """
        position, end = offset, min(offset + len(view), self.length_bytes)
        whole_end = end if end == self.length_bytes else end - end % PIECE_BYTES
        while position < end:
            is_whole = position < whole_end and not position % PIECE_BYTES
            if is_whole:
                begin, stop = position, min(position - position % STEP_BYTES + STEP_BYTES, whole_end)
                target = view[begin - offset : stop - offset]
            else:
                begin, stop = self.pieces_around(position, position + 1)
                target = memoryview(bytearray(stop - begin))
            count = system_calls.pread_into(descriptor, target, begin, flags)
            if count < stop - begin or not self.matches(begin, target):
                raise Mismatch(begin, stop)
            if not is_whole:
                stop = min(stop, end)
                view[position - offset : stop - offset] = target[position - begin : stop - begin]
            position = stop
        return position - offset

    # --- the record -------------------------------------------------------------------------------------------------

    def record(self) -> bytes:
        """Return the stored form, in the byte order of this host."""
        content = _LENGTH.pack(self.length_bytes) + self._values.tobytes()
        return content + _CHECKSUM.pack(extend(0, content))

    def span_record(self, span: int) -> bytes:
        """Return the checksums of one span, in `span_record_bytes` also for a short last one."""
        count = SPAN_BYTES // PIECE_BYTES
        return self._values[span * count : (span + 1) * count].tobytes().ljust(span_record_bytes(), b"\0")

    def spans_record(self, begin: int, end: int) -> bytes:
        """Return the checksums of a range, from the start of its first span on."""
        return self._values[(begin - begin % SPAN_BYTES) // PIECE_BYTES : _piece_count(end)].tobytes()

    def set_span(self, span: int, record: bytes) -> None:
        """Take the checksums of one span from its `span_record`, or those from there on from a `spans_record`."""
        first = span * (SPAN_BYTES // PIECE_BYTES)
        values = array("I", record)[: len(self._values) - first]
        self._values[first : first + len(values)] = values

    @classmethod
    def of_record(cls, record: bytes) -> Checksums | None:
        """Return the checksums in a record; None if it is damaged."""
        if len(record) < _LENGTH.size + _CHECKSUM.size:
            return None
        (length_bytes,) = _LENGTH.unpack_from(record)
        has_length = len(record) == _LENGTH.size + _CHECKSUM.size * (-(-length_bytes // PIECE_BYTES) + 1)
        if not has_length or extend(0, record[:-4]) != _CHECKSUM.unpack(record[-4:])[0]:
            return None
        checksums = cls.__new__(cls)
        checksums.length_bytes, checksums._values = length_bytes, array("I", record[_LENGTH.size : -4])
        return checksums


def span_record_bytes() -> int:
    return _CHECKSUM.size * (SPAN_BYTES // PIECE_BYTES)


def _piece_count(length_bytes: int) -> int:
    return -(-length_bytes // PIECE_BYTES)


# --- beside the block's file ----------------------------------------------------------------------------------------


def record_path(block_path: str) -> str:
    """Return where the record of a block is if it is not an attribute."""
    folder, _, name = block_path.rpartition("/")
    return f"{folder}/{FOLDER}/{name}"


def stored_checksums(descriptor: int, block_path: str) -> Checksums | None:
    """Return the checksums of an open block; None if it has none, as blocks of official and older workers do.

    A damaged record gives checksums that match no piece. A power cut that has emptied it has probably filled the block
    with zeros, too.

    Raises:   OSError: they cannot be read now.
    """
    try:
        record = os.getxattr(descriptor, ATTRIBUTE)
    except OSError as error:
        if error.errno not in _NO_ATTRIBUTE:
            raise
        try:
            record = _read_record(record_path(block_path))
        except (FileNotFoundError, NotADirectoryError):
            return None
        except ValueError:
            record = b""
    return Checksums.of_record(record) or Checksums(os.fstat(descriptor).st_size)


def _read_record(path: str) -> bytes:
    try:
        descriptor = os.open(path, os.O_RDONLY | os.O_CLOEXEC | os.O_NOFOLLOW | os.O_NONBLOCK)
    except OSError as error:
        if error.errno != errno.ELOOP:
            raise
        return bytes.fromhex(os.readlink(path))  # noqa: PTH115 - paths are text
    try:
        return os.pread(descriptor, os.fstat(descriptor).st_size, 0)
    finally:
        os.close(descriptor)
