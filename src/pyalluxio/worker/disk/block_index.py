"""Which blocks may be served, and from which directory: a hash table in memory that a worker's processes share.

The main process changes it in the same step as the store, so a block leaves it before its file is deleted. An entry is
one aligned word, which readers see whole without a lock:

    | the bits of the block's id that its slot does not imply: 43 | serial number: 11 | is partial: 1 | directory: 8 |

The serial number tells a block from an earlier copy with the same id. A block whose slot is taken uses the same slot
of the next level. Only pages that are used take memory, and files with neighbouring ids have neighbouring slots. A
block that finds no place is served by the main process, like a miss.

Behind the table are the checksums of the latest blocks on disks, because the kernel cannot say whether reading a file's
attribute would wait. They are a ring of records, and for each entry the place of one. Any process adds to it without a
lock: a record that was overwritten fails its own checksum, and is loaded from the disk again.
"""

from __future__ import annotations

import mmap
import os
import struct
from collections.abc import Sequence
from typing import Final

from pyalluxio.ids import SEQUENCE_BITS, SEQUENCE_MAX
from pyalluxio.runtime import system_calls
from pyalluxio.wire.blocks.checksums import Checksums
from pyalluxio.worker.store import CommittedBlock, Location, PartialBlock

DIRECTORY_MASK: Final = 0xFF
IS_PARTIAL: Final = 0x100
LEVELS: Final = 32
# The ring is enough for 250 GB in large blocks. With more than 700,000 blocks it grows by a record of 240 kB for each:
# an epoch finds nothing in a ring that is too short for it.
RECORDS_BYTES = 64 << 20
RECORD_BYTES_PER_BLOCK = 96
RECORDS_BYTES_MAX: Final = 1 << 30

_SLOT_BITS: Final = 20
_SLOTS: Final = 1 << _SLOT_BITS
_WORDS: Final = LEVELS * _SLOTS
_SERIAL_SHIFT, _SERIAL_MAX = 9, 2047
_STRIDE: Final = 648_055  # between the blocks of a file: the golden section of the slots
_FILE_SHIFT: Final = SEQUENCE_BITS + _SLOT_BITS
_UNUSUAL_BITS: Final = -1 << 63 | SEQUENCE_MAX  # of an id that is invalid, or not the first of its file
_NEVER_USED, _DELETED = 0, -1
_NEXT_RECORD, _BLOCK_COUNT = _WORDS, _WORDS + 1  # two numbers behind the places
_RECORDS_AT: Final = 8 * _WORDS + 4 * (_WORDS + 2)
_OWNER: Final = struct.Struct("=qqI4s")  # before a record: block id, entry, length of the record, and its last bytes


def shared_memory(name: str, size_bytes: int) -> int:
    """Return the descriptor of zeroed memory that other processes can map."""
    descriptor = system_calls.memfd_create(name)
    os.ftruncate(descriptor, size_bytes)
    return descriptor


class BlockIndex:
    """The table as any process reads it; the caller keeps the descriptor."""

    def __init__(self, descriptor: int) -> None:
        self._memory = mmap.mmap(descriptor, 0)
        self._words = memoryview(self._memory)[: 8 * _WORDS].cast("q")
        self._places = memoryview(self._memory)[8 * _WORDS : _RECORDS_AT].cast("I")

    def find(self, block_id: int) -> int:
        """Return the entry of a block, whose id is not negative; 0 if it has none."""
        file, sequence = block_id >> SEQUENCE_BITS, block_id & SEQUENCE_MAX
        tag = file >> _SLOT_BITS << SEQUENCE_BITS | sequence
        for word in self._words[(file + sequence * _STRIDE) % _SLOTS :: _SLOTS]:
            if word >> _SLOT_BITS == tag or word == _NEVER_USED:
                return word
        return 0

    def checksums(self, block_id: int, entry: int) -> Checksums | None:
        """Return the checksums that were kept for this copy of a block."""
        word = ((block_id >> SEQUENCE_BITS) + (block_id & SEQUENCE_MAX) * _STRIDE) % _SLOTS
        while self._words[word] not in (entry, _NEVER_USED) and word + _SLOTS < _WORDS:
            word += _SLOTS
        at = _RECORDS_AT + self._places[word]
        owner, its_entry, length, ending = _OWNER.unpack_from(self._memory, at)
        if owner != block_id or its_entry != entry:
            return None
        record = self._memory[at + _OWNER.size : at + _OWNER.size + length]
        return Checksums.of_record(record) if record.endswith(ending) else None

    def keep_checksums(self, block_id: int, entry: int, checksums: Checksums | None) -> None:
        """Keep the checksums of a block, or with None forget them."""
        record = b"" if checksums is None else checksums.record()
        data, at = _OWNER.pack(block_id, entry, len(record), record[-4:]) + record, self._places[_NEXT_RECORD]
        if len(data) > RECORDS_BYTES:
            return
        wanted_bytes = RECORD_BYTES_PER_BLOCK * self._places[_BLOCK_COUNT]
        if at + len(data) > min(max(RECORDS_BYTES, wanted_bytes), RECORDS_BYTES_MAX):
            at = 0
        self._places[_NEXT_RECORD] = at + len(data)
        self._memory[_RECORDS_AT + at : _RECORDS_AT + at + len(data)] = data
        word = ((block_id >> SEQUENCE_BITS) + (block_id & SEQUENCE_MAX) * _STRIDE) % _SLOTS
        while self._words[word] not in (entry, _NEVER_USED) and word + _SLOTS < _WORDS:
            word += _SLOTS
        self._places[word] = at


class WrittenIndex(BlockIndex):
    """A new table, for the main process."""

    def __init__(self, locations: Sequence[Location]) -> None:
        self.descriptor = shared_memory("block-index", _RECORDS_AT + RECORDS_BYTES_MAX)
        super().__init__(self.descriptor)
        self._directories = {location: number for number, location in enumerate(locations[: DIRECTORY_MASK + 1])}
        self._serial = 0

    def close(self) -> None:
        """Close the descriptor; may be repeated."""
        if self.descriptor >= 0:
            os.close(self.descriptor)
            self.descriptor = -1

    def fill(self, blocks: Sequence[CommittedBlock]) -> None:
        """Add the blocks with which a worker starts, like `change`, but several times as fast."""
        words, location, flags, count = self._words, None, 0, 0
        self._serial = max(self._serial, 1)
        for block in blocks:
            if block.location is not location:
                directory = self._directories.get(location := block.location)
                flags = 0 if directory is None else 1 << _SERIAL_SHIFT | directory
            file = block.block_id >> SEQUENCE_BITS
            if block.block_id & _UNUSUAL_BITS or type(block) is PartialBlock or not flags:
                self.change(block, True)
                continue
            at = file % _SLOTS
            while at < _WORDS and words[at]:
                at += _SLOTS
            if at < _WORDS:
                words[at] = file >> _SLOT_BITS << _FILE_SHIFT | flags
                count += 1
        self._places[_BLOCK_COUNT] += count

    def change(self, block: CommittedBlock, is_served: bool) -> None:
        """Add a block that is not in the table, or remove one."""
        file, sequence = block.block_id >> SEQUENCE_BITS, block.block_id & SEQUENCE_MAX
        tag, words = file >> _SLOT_BITS << SEQUENCE_BITS | sequence, self._words
        if (directory := self._directories.get(block.location)) is None or block.block_id >> 63:
            return
        for at in range((file + sequence * _STRIDE) % _SLOTS, _WORDS, _SLOTS):
            word = words[at]
            if is_served and word in (_NEVER_USED, _DELETED):
                self._serial = self._serial % _SERIAL_MAX + 1
                kind = IS_PARTIAL if type(block) is PartialBlock else 0
                words[at] = tag << _SLOT_BITS | self._serial << _SERIAL_SHIFT | kind | directory
                self._places[_BLOCK_COUNT] += 1
                return
            if word == _NEVER_USED:
                return
            if not is_served and word >> _SLOT_BITS == tag:
                words[at] = _DELETED
                self._places[_BLOCK_COUNT] -= 1
                return
