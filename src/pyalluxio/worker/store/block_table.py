"""The committed blocks by their ids and by their files, in many small dictionaries.

A dictionary moves all of its entries when it grows: at a million blocks that stops the worker for a second. And
iterating over all blocks while some are added and removed needs parts that are small enough to copy.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import NamedTuple

from pyalluxio.ids import SEQUENCE_BITS, SEQUENCE_MAX, BlockId, InodeId
from pyalluxio.runtime.untracked import untracked_dict
from pyalluxio.worker.store.use_order import Entry

PARTS = 1024


class Location(NamedTuple):
    """One directory of one tier; the master only sees alias and medium."""

    tier: int
    directory: int
    tier_alias: str
    medium: str


class CommittedBlock(Entry, kw_only=True, gc=False):
    """A block that can be read. Not tracked by the garbage collector: there may be a million, without references.

    is_trusted  this process has written or verified all its bytes, so no power cut has taken any
    """

    location: Location
    readers: int = 0
    account: int = 0  # the number of the one that it is charged to
    is_trusted: bool = False


class PartialBlock(CommittedBlock, kw_only=True, gc=False):
    """A block of which only some pages are here. `length_bytes` is their space, with that of pages being fetched.

    held_bytes  of the pages that masters are to know of; 0 until the first ones would survive a restart
    is_trusted  as for a whole block; a page that fails its checksums ends that
    """

    block_bytes: int
    held_bytes: int = 0


class BlockTable:
    """All blocks of one file are in the same part."""

    def __init__(self) -> None:
        self._blocks: list[dict[BlockId, CommittedBlock]] = [untracked_dict() for _ in range(PARTS)]
        # The blocks of each file except its first, whose id is known. Most files have no other, and a set for
        # a single one would take more memory than the block itself.
        self._files: list[dict[int, tuple[BlockId] | set[BlockId]]] = [untracked_dict() for _ in range(PARTS)]
        self._count = 0

    def __len__(self) -> int:
        return self._count

    def __contains__(self, block_id: BlockId) -> bool:
        return block_id in self._blocks[(block_id >> SEQUENCE_BITS) % PARTS]

    def __getitem__(self, block_id: BlockId) -> CommittedBlock:
        return self._blocks[(block_id >> SEQUENCE_BITS) % PARTS][block_id]

    def __iter__(self) -> Iterator[CommittedBlock]:
        """Yield every block; none may be added or removed meanwhile."""
        for part in filter(None, self._blocks):
            yield from part.values()

    def get(self, block_id: BlockId) -> CommittedBlock | None:
        return self._blocks[(block_id >> SEQUENCE_BITS) % PARTS].get(block_id)

    def parts(self) -> Iterator[list[CommittedBlock]]:
        """Yield the blocks in lists; between two of them blocks may be added and removed."""
        for part in self._blocks:
            if part:
                yield list(part.values())

    def of_file(self, file_id: InodeId) -> list[BlockId]:
        """Return the blocks of a file that are here, in file order."""
        file = file_id >> SEQUENCE_BITS
        first, later = BlockId(file << SEQUENCE_BITS), sorted(self._files[file % PARTS].get(file, ()))
        return [first, *later] if first in self._blocks[file % PARTS] else later

    def add(self, block: CommittedBlock) -> None:
        block_id = block.block_id
        file = block_id >> SEQUENCE_BITS
        self._blocks[file % PARTS][block_id] = block
        if block_id != file << SEQUENCE_BITS:
            files = self._files[file % PARTS]
            later = files.get(file)
            if isinstance(later, set):
                later.add(block_id)
            else:
                files[file] = (block_id,) if later is None else {*later, block_id}
        self._count += 1

    def add_all(self, blocks: list[CommittedBlock]) -> None:
        """Add some blocks that `parts` of another table has yielded together."""
        part = self._blocks[(blocks[0].block_id >> SEQUENCE_BITS) % PARTS]
        count = self._count + len(blocks)
        for block in blocks:
            if block.block_id & SEQUENCE_MAX:
                self.add(block)
            else:
                part[block.block_id] = block
        self._count = count

    def remove(self, block_id: BlockId) -> None:
        file = block_id >> SEQUENCE_BITS
        del self._blocks[file % PARTS][block_id]
        if block_id != file << SEQUENCE_BITS:
            files = self._files[file % PARTS]
            later = files[file]
            if isinstance(later, set):
                later.discard(block_id)
            if not isinstance(later, set) or not later:
                del files[file]
        self._count -= 1
