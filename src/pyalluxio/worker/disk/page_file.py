"""The file of a partial block: its pages at their own offsets, and behind them a record of which ones it has.

    | page 0 | hole | page 2 | … | last page | slot 0 | hole | slot 2 | … | footer |
    |<--------- length of the block -------->|

A page is one span of checksums (`wire.checksums`), so it can be verified by itself. Its slot has these checksums, and
is written after the page. So a process that is killed leaves no slot without its page, and a torn slot fails its own
checksum. A host that loses power may keep a slot without its page, which then fails the checksums when it is read.

The footer has the length of the block and the version of its file in the under storage. It is written once the master
has confirmed that version, and a file without it is deleted at the next start. Cutting slots and footer off leaves the
file of an ordinary block. Every function here may wait for a disk.
"""

from __future__ import annotations

import os
import struct
from typing import NamedTuple

from pyalluxio.ids import BlockId
from pyalluxio.runtime import system_calls
from pyalluxio.wire.blocks import checksums as spans
from pyalluxio.wire.blocks.checksums import Checksums, crc32c
from pyalluxio.worker.disk.block_io import write_all

VERSION_BYTES = 24

_SEAL = struct.Struct("=I")
_PLACE = struct.Struct("=qq")  # a block id and a page; the footer counts as page -1
_FOOTER = struct.Struct(f"=Q{VERSION_BYTES}s")


class Pages(NamedTuple):
    """What the record of a file says: the numbers of its pages, their checksums, and their version."""

    numbers: list[int]
    checksums: Checksums
    version: bytes

    @property
    def held_bytes(self) -> int:
        return sum(min(page_bytes(), self.checksums.length_bytes - page * page_bytes()) for page in self.numbers)


def page_bytes() -> int:
    return spans.SPAN_BYTES


def page_count(length_bytes: int) -> int:
    """Return how many pages begin within so many bytes."""
    return -(-length_bytes // page_bytes())


def write_slots(descriptor: int, block_id: BlockId, checksums: Checksums, pages: range) -> None:
    """Record pages whose bytes have been written."""
    slots = b"".join(_sealed(block_id, page, checksums.span_record(page)) for page in pages)
    write_all(descriptor, slots, checksums.length_bytes + pages.start * _slot_bytes())


def write_footer(descriptor: int, block_id: BlockId, block_bytes: int, version: bytes) -> None:
    footer = _sealed(block_id, -1, _FOOTER.pack(block_bytes, version))
    write_all(descriptor, footer, block_bytes + page_count(block_bytes) * _slot_bytes())


def read_pages(descriptor: int, block_id: BlockId) -> Pages | None:
    """Return the record of a file; None if its footer is missing or damaged. Raises OSError."""
    footer_at = os.fstat(descriptor).st_size - _FOOTER.size - _SEAL.size
    if footer_at <= 0:
        return None
    footer = os.pread(descriptor, _FOOTER.size + _SEAL.size, footer_at)
    if footer != _sealed(block_id, -1, footer[: _FOOTER.size]):
        return None
    block_bytes, version = _FOOTER.unpack_from(footer)
    slot_bytes = _slot_bytes()
    if block_bytes + page_count(block_bytes) * slot_bytes != footer_at:
        return None
    slots, hole = os.pread(descriptor, footer_at - block_bytes, block_bytes), bytes(slot_bytes)
    found = Pages([], Checksums(block_bytes), version)
    for page, start in enumerate(range(0, len(slots), slot_bytes)):
        slot = slots[start : start + slot_bytes]
        if slot != hole and slot == _sealed(block_id, page, slot[: -_SEAL.size]):
            found.numbers.append(page)
            found.checksums.set_span(page, slot[: -_SEAL.size])
    return found


def read_slots(
    descriptor: int, file_bytes: int, block_id: int, block_bytes: int, begin: int, end: int, may_wait: bool
) -> Checksums | None:
    """Return checksums that are filled in for a range; None unless the file has its pages, and is of such a block.

    Raises:   BlockingIOError: the slots are not in memory, and it may not wait.  OSError.
    """
    slot_bytes, pages = _slot_bytes(), range(begin // page_bytes(), page_count(min(end, block_bytes)))
    if not pages or file_bytes != block_bytes + page_count(block_bytes) * slot_bytes + _FOOTER.size + _SEAL.size:
        return None
    slots_at, length = block_bytes + pages.start * slot_bytes, len(pages) * slot_bytes
    if not (may_wait or system_calls.is_in_page_cache(descriptor, slots_at, slots_at + length)):
        raise BlockingIOError
    slots, checksums = os.pread(descriptor, length, slots_at), Checksums(block_bytes)
    for page, start in enumerate(range(0, length, slot_bytes), pages.start):
        slot = slots[start : start + slot_bytes]
        if not any(slot) or slot != _sealed(block_id, page, slot[: -_SEAL.size]):
            return None
        checksums.set_span(page, slot[: -_SEAL.size])
    return checksums


def _slot_bytes() -> int:
    return spans.span_record_bytes() + _SEAL.size


def _sealed(block_id: int, page: int, content: bytes) -> bytes:
    """Return the content with a checksum that is valid only at this place of this block."""
    return content + _SEAL.pack(crc32c(content, crc32c(_PLACE.pack(block_id, page))))
