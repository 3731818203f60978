"""The worker that clients ask for a path, and file ids whose first block that worker owns. Pure.

Blocks are owned by their id (`client/ownership.py`). A hit is one round trip if both owners are the same worker, so the
leader chooses the id of a file that it loads: it draws ids in order, and keeps those of other workers for their files.
"""

from __future__ import annotations

import math
import struct
from collections import defaultdict, deque
from collections.abc import Callable, Sequence
from typing import NamedTuple

from pyalluxio.client import ownership
from pyalluxio.ids import block_id

DRAWS_MAX = 32  # for one file
SPARE_PER_WORKER = 128
STEP_SLOTS = 512
_MASK = (1 << 64) - 1


class Member(NamedTuple):
    worker_id: int
    host: str
    rpc_port: int
    capacity_bytes: int
    holds_leases: bool


class Ring:
    """Computes `ownership.owner` for all workers at once: each has 128 bits of one long integer."""

    def __init__(self, members: Sequence[Member]) -> None:
        self._members = members
        self._lanes = struct.Struct("<" + "Q8x" * len(members))
        self._ones = self._packed([1] * len(members))
        self._mask = self._ones * _MASK
        self._seeds = self._packed([ownership.seed_of(member.host, member.rpc_port) for member in members])
        self._capacity_max = max((member.capacity_bytes for member in members), default=0)

    def _packed(self, numbers: list[int]) -> int:
        return int.from_bytes(self._lanes.pack(*numbers), "little")

    def owner(self, number: int) -> int:
        """Return the id of the worker that owns a block or a slot; 0 without workers."""
        members = self._members
        mask = self._mask
        if len(members) < 2:
            return members[0].worker_id if members else 0
        mixed = ((number * ownership.STEP & _MASK) * self._ones + self._seeds) & mask
        mixed = ((mixed ^ mixed >> 30) & mask) * ownership.FIRST_FACTOR & mask
        mixed = ((mixed ^ mixed >> 27) & mask) * ownership.SECOND_FACTOR & mask
        draws = self._lanes.unpack((mixed ^ mixed >> 31).to_bytes(self._lanes.size, "little"))
        best = members[draws.index(max(draws))]
        if best.capacity_bytes == self._capacity_max:
            return best.worker_id

        def score(member: Member) -> float:
            return ownership.score(number, member.host, member.rpc_port, member.capacity_bytes)

        # Below this draw, not even the largest worker would win.
        least = int(math.exp(-self._capacity_max / (score(best) or 1e-9)) * 0.999999 * _MASK)
        return max((members[index] for index, draw in enumerate(draws) if draw >= least), key=score).worker_id


class PathOwners:
    """For one leadership; `update` it with the live workers. `version` counts their changes."""

    def __init__(self) -> None:
        self.version = 0
        self._members: Sequence[Member] = ()
        self._of_blocks = self._of_paths = Ring(())
        self._by_slot: dict[int, int] = {}
        self._spare: dict[int, deque[int]] = {}  # unused containers by their owner; no queue is empty
        self._spare_count = self._sorted_count = 0
        self._slots = defaultdict[int, bytearray](lambda: bytearray(ownership.PATH_SLOTS // 8))  # by worker
        self._unsorted: list[int] = []  # unused containers from before the last change of workers

    def update(self, members: Sequence[Member]) -> bool:
        """Return whether the workers have changed."""
        if have_changed := members != self._members:
            self._members = members
            self._by_slot = {}
            self._sorted_count = 0
            self.version += 1
            self._slots.clear()
            self._of_blocks = Ring(members)
            self._of_paths = Ring([each for each in members if each.holds_leases])
            for containers in self._spare.values():
                self._unsorted += containers
            self._spare = {}
            self._spare_count = 0
        return have_changed

    def of(self, path: str) -> int:
        """Return the id of a path's worker; 0 if none holds leases."""
        return self.of_slot(ownership.slot_of(path.encode(errors="replace")))

    def of_slot(self, slot: int) -> int:
        if slot not in self._by_slot:
            self._by_slot[slot] = self._of_paths.owner(slot)
        return self._by_slot[slot]

    def slots_of(self, worker_id: int) -> bytes | None:
        """Return a bit for each slot of a worker; None if a part of them has been computed, and it takes more calls."""
        begin = self._sorted_count
        self._sorted_count = min(ownership.PATH_SLOTS, self._sorted_count + STEP_SLOTS)
        for slot in range(begin, self._sorted_count):
            self._slots[self.of_slot(slot)][slot >> 3] |= 1 << (slot & 7)
        return bytes(self._slots[worker_id]) if self._sorted_count == ownership.PATH_SLOTS else None

    def of_block(self, block: int) -> int:
        return self._of_blocks.owner(block)

    def container_for(self, path: str, draw: Callable[[], int | None]) -> int | None:
        """Return an unused container for a file; None if `draw`, which returns the next new one, has none."""
        if len(self._members) < 2 or not (owner := self.of(path)):
            return draw()
        spare = self._spare
        for _ in range(min(DRAWS_MAX, SPARE_PER_WORKER * len(self._members) - self._spare_count)):
            if owner in spare:
                break
            if (container := self._unsorted.pop() if self._unsorted else draw()) is None:
                return None
            spare.setdefault(self._of_blocks.owner(block_id(container, 0)), deque()).append(container)
            self._spare_count += 1
        if owner not in spare:
            owner = next(iter(spare))  # it has had a surplus for the longest time
        container = spare[owner].popleft()
        self._spare_count -= 1
        if not spare[owner]:
            del spare[owner]
        return container
