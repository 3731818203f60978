"""Which workers have joined, left or changed since a version of their list. Used space does not count. Pure."""

from __future__ import annotations

from itertools import takewhile

from pyalluxio.ids import WorkerId
from pyalluxio.runtime.bounded_map import BoundedMap

WORKERS_MAX = 10_000


class WorkerChanges:
    def __init__(self) -> None:
        self.version = self._oldest_version = 0
        # The version of each worker's last change, ascending.
        self._versions: BoundedMap[WorkerId, int] = BoundedMap(WORKERS_MAX, self._evicted)

    def note(self, worker_id: WorkerId) -> None:
        self.version += 1
        self._versions[worker_id] = self.version

    def _evicted(self, worker_id: WorkerId, version: int) -> None:
        self._oldest_version = version

    def since(self, version: int) -> list[WorkerId] | None:
        """Return the workers that have changed after a version; None if that is unknown. Costs O(result)."""
        if not self._oldest_version <= version <= self.version:
            return None
        return list(takewhile(lambda each: self._versions[each] > version, reversed(self._versions)))[::-1]
