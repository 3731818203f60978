"""Tiers and their directories: where blocks are stored, and how much space each directory has.

A tier is an ordinal and an alias (0 MEM, 1 SSD, 2 HDD); it has one or more directories, each with a quota and a medium.
The space of a directory:

    capacity = available + committed blocks + reservations of blocks being written + withheld
"""

from __future__ import annotations

from msgspec import Struct

from pyalluxio.worker.store.block_table import BlockTable, Location
from pyalluxio.worker.store.use_order import UseOrder


class DirectorySpec(Struct, frozen=True):
    """One directory as configured."""

    tier: int
    tier_alias: str
    medium: str
    capacity_bytes: int


class Directory(Struct):
    """The space of one directory. Blocks that are not pinned could be evicted.

    evictable  those that are charged to no user, which are all unless there are shares
    """

    location: Location
    capacity_bytes: int
    evictable: UseOrder
    quota_bytes: int = 0  # as configured; the capacity is 0 while the directory is lost
    evictable_bytes: int = 0  # in all accounts
    committed_bytes: int = 0
    reserved_bytes: int = 0
    withheld_bytes: int = 0  # of the capacity, because other files fill the disk; `available_bytes` may be negative
    is_lost: bool = False  # its disk failed: it gets no new blocks, and its old ones are forgotten
    is_read_only: bool = False  # it gets no new blocks, but its old ones are served
    disk_free_bytes: int | None = None  # for blocks, at the last check of its disk

    @property
    def is_writable(self) -> bool:
        return not (self.is_lost or self.is_read_only)

    @property
    def used_bytes(self) -> int:
        return self.committed_bytes + self.reserved_bytes

    @property
    def pinned_bytes(self) -> int:
        """The size of the blocks that are pinned, or have no other copy."""
        return self.committed_bytes - self.evictable_bytes

    @property
    def available_bytes(self) -> int:
        return self.capacity_bytes - self.used_bytes - self.withheld_bytes


def build_directories(specs: list[DirectorySpec], blocks: BlockTable) -> list[Directory]:
    """Return the directories, numbered within their tier, fastest tier first."""
    counts: dict[int, int] = {}
    directories = []
    for spec in sorted(specs, key=lambda spec: spec.tier):
        index = counts.get(spec.tier, 0)
        counts[spec.tier] = index + 1
        location = Location(spec.tier, index, spec.tier_alias, spec.medium)
        directories.append(Directory(location, spec.capacity_bytes, UseOrder(blocks), spec.capacity_bytes))
    return directories
