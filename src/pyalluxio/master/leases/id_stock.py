"""Containers for the ids that workers give to their objects. Pure.

A worker gets those whose first block it owns (`path_owners.py`), so that reads by block reach it, too.
"""

from __future__ import annotations

from array import array
from collections import defaultdict
from collections.abc import Callable

from pyalluxio.ids import block_id
from pyalluxio.wire.leases import IDS_PER_CALL

RANGE_CONTAINERS = 1 << 18  # for one entry of the journal
# Half of all. The rest is left to the leader, so that reading can never use up the ids for writing.
CONTAINER_MAX = 1 << 37
STEP_DRAWS = 512


class IdStock:
    """Those of one leadership. `unused` is the rest of a committed range."""

    def __init__(self, owner_of_block: Callable[[int], int]) -> None:
        self.unused = range(0)
        self._owner_of_block = owner_of_block
        self._sorted = defaultdict[int, "array[int]"](lambda: array("q"))  # by worker

    @property
    def is_exhausted(self) -> bool:
        return self.unused.stop > CONTAINER_MAX

    def count_for(self, worker_id: int) -> int:
        return len(self._sorted[worker_id])

    def sort_some(self) -> None:
        drawn = self.unused[:STEP_DRAWS]
        self.unused = self.unused[STEP_DRAWS:]
        for container in drawn:
            if len(containers := self._sorted[self._owner_of_block(block_id(container, 0))]) < 4 * IDS_PER_CALL:
                containers.append(container)

    def take(self, worker_id: int, count_max: int) -> list[int]:
        taken = self._sorted[worker_id][:count_max].tolist()
        del self._sorted[worker_id][:count_max]
        return taken
