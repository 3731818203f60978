"""A stand-in for the blocks that a pin list pins."""

from __future__ import annotations

from collections.abc import Collection

from pyalluxio.ids import InodeId
from pyalluxio.worker.store.block_store import BlockStore
from pyalluxio.worker.store.file_ids import FileIds
from pyalluxio.worker.store.tiers import DirectorySpec


class Blocks:
    """A worker's store without files."""

    def __init__(self) -> None:
        self.store = BlockStore([DirectorySpec(tier=0, tier_alias="MEM", medium="MEM", capacity_bytes=100)])
        self.changes = 0
        self.never_free: set[int] = set()

    def change_master_pins(self, pinned: Collection[InodeId], unpinned: Collection[InodeId]) -> None:
        assert not self.never_free.intersection(unpinned), "a file that was pinned all the time lost its pin"
        self.changes += len(pinned) + len(unpinned)
        self.store.change_master_pins(pinned, unpinned)

    def release_creation_pins(self, file_ids: Collection[InodeId]) -> None:
        self.store.release_creation_pins(file_ids)

    def pins(self) -> set[int]:
        return {one for group in self.store.master_pins.missing_in(FileIds()) for one in group}
