"""Bits that flip in block files. Damaged bytes must reach neither another disk nor the bucket.

That they reach no reader follows from the check of every read. Contents are random, so a few bytes around a flipped
bit are found nowhere else.
"""

from __future__ import annotations

import random
from typing import TYPE_CHECKING

from tests.sim.checker import check
from tests.sim.cluster.disks import WorkerDisk

if TYPE_CHECKING:
    from tests.sim.cluster.cluster import Cluster

NOT_REPLICATED = "check: a new replica of a damaged block is intact"
NOT_PERSISTED = "check: an object has no damaged bytes"
CHECKS = (NOT_REPLICATED, NOT_PERSISTED)
MARK_BYTES = 8


class Damage:
    """Flips bits, and knows what the blocks had before."""

    def __init__(self, cluster: Cluster, rng: random.Random) -> None:
        self._cluster = cluster
        self._rng = rng
        self._strikes_next = False
        self._intact: dict[int, bytes] = {}  # by block id
        self._marks: dict[bytes, int] = {}  # the bytes around each flipped bit, and their block

    def strike(self) -> None:
        """Flip a bit in a replica of a complete file, and one in the next new replica, before it can be persisted."""
        cluster, rng = self._cluster, self._rng
        self._strikes_next = True
        replicas = [
            (path, host, block_id)
            for path, inode in cluster.data_checker.inodes.items()
            if inode.completed
            for block_id in inode.block_ids
            for host, disk in cluster.disks.by_host.items()
            if block_id in disk.block_ids()
        ]
        if not replicas:
            return
        cluster.last_path, host, block_id = rng.choice(replicas)  # clients turn to it
        self._flip(cluster.disks.by_host[host], block_id)

    def block_begun(self, block_id: int) -> None:
        """A worker creates a block's file. If that is for a copy, its source is damaged just before it is read."""
        if self._marks and not self._cluster.is_calm and self._rng.random() < 0.5:
            for disk in self._cluster.disks.by_host.values():
                self._flip(disk, block_id)

    def _flip(self, disk: WorkerDisk, block_id: int) -> None:
        cluster, rng = self._cluster, self._rng
        data = disk.block(block_id) if block_id in disk.block_ids() else b""
        if len(data) < MARK_BYTES:
            return
        self._intact.setdefault(block_id, data)
        offset = rng.randrange(len(data) - MARK_BYTES + 1)
        mark = int.from_bytes(data[offset : offset + MARK_BYTES]) ^ (1 << rng.randrange(8 * MARK_BYTES))
        disk.overwrite(block_id, offset, mark.to_bytes(MARK_BYTES))
        self._marks[mark.to_bytes(MARK_BYTES)] = block_id
        cluster.count("fault: bit flipped")
        cluster.trace("fault", f"a bit flips near byte {offset} of block {block_id} on {disk.path.name}")
        cluster.data_checker.destroyed.add(block_id)
        cluster.data_changed()

    def is_intact(self, disk: WorkerDisk, block_id: int) -> bool:
        """Return whether a replica has the bytes that were written; its worker may have mended it."""
        return block_id not in self._intact or disk.block(block_id) == self._intact[block_id]

    def replicated(self, disk: WorkerDisk, block_id: int) -> None:
        """A worker has committed a replica."""
        if block_id in self._intact:
            self._cluster.count(NOT_REPLICATED)
            check(self.is_intact(disk, block_id), f"block {block_id} is replicated with damage, to {disk.path.name}")
        if self._strikes_next and not self._cluster.is_calm:
            self._strikes_next = False
            self._cluster.after(0.0, self._flip, disk, block_id)

    def stored(self, key: str, data: bytes) -> None:
        if self._marks:
            self._cluster.count(NOT_PERSISTED)
        for mark, block_id in self._marks.items():
            check(mark not in data, f"block {block_id} is persisted with damage, in {key}")
