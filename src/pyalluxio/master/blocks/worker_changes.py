"""Which workers have joined, left or changed since a version of their list. Used space does not count. Pure."""

from __future__ import annotations

from collections import OrderedDict
from itertools import takewhile

from pyalluxio.ids import WorkerId

WORKERS_MAX = 10_000


class WorkerChanges:
    def __init__(self) -> None:
        self.version = self._oldest_version = 0
        self._versions: OrderedDict[WorkerId, int] = OrderedDict()  # of each worker's last change, ascending

    def note(self, worker_id: WorkerId) -> None:
        self.version += 1
        self._versions[worker_id] = self.version
        self._versions.move_to_end(worker_id)
        if len(self._versions) > WORKERS_MAX:
            _, self._oldest_version = self._versions.popitem(last=False)

    def since(self, version: int) -> list[WorkerId] | None:
        """Return the workers that have changed after a version; None if that is unknown. Costs O(result)."""
        if not self._oldest_version <= version <= self.version:
            return None
        return list(takewhile(lambda each: self._versions[each] > version, reversed(self._versions)))[::-1]
