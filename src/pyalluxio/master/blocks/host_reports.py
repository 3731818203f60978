"""The latest `HostReport` of each worker that has something to report. Pure."""

from __future__ import annotations

from pyalluxio.runtime.bounded_map import BoundedMap
from pyalluxio.wire.gen.problems_pb2 import HostReport

WORKERS_MAX = 10_000
_NO_MOUNTS: frozenset[int] = frozenset()


class HostReports:
    """Standbys keep them, too. That of a worker that has gone may stay, so readers begin with the live workers."""

    def __init__(self) -> None:
        self._reports: BoundedMap[int, HostReport] = BoundedMap(WORKERS_MAX)
        self._unusable: BoundedMap[int, frozenset[int]] = BoundedMap(WORKERS_MAX)
        self._unreachable: BoundedMap[int, frozenset[int]] = BoundedMap(WORKERS_MAX)

    def take(self, worker_id: int, report: HostReport | None) -> None:
        self._unusable.pop(worker_id, None)
        self._unreachable.pop(worker_id, None)
        if report is None:
            self._reports.pop(worker_id, None)
            return
        # A reference to a part of a heartbeat would keep all of it in memory.
        self._reports[worker_id] = HostReport.FromString(report.SerializeToString())
        if mount_ids := frozenset(fault.mountId for fault in report.storageFaults if fault.isOutOfUse):
            self._unusable[worker_id] = mount_ids
        if mount_ids := frozenset(fault.mountId for fault in report.storageFaults if not fault.isRefusal):
            self._unreachable[worker_id] = mount_ids

    def of(self, worker_id: int) -> HostReport | None:
        return self._reports.get(worker_id)

    def unusable_mounts(self, worker_id: int) -> frozenset[int]:
        """Return the mounts for which a worker is out of use, since their storages refuse it and accept others."""
        return self._unusable.get(worker_id) or _NO_MOUNTS

    def unreachable_mounts(self, worker_id: int) -> frozenset[int]:
        """Return the mounts whose storages fail a worker's probes without a refusal, as a missing folder does."""
        return self._unreachable.get(worker_id) or _NO_MOUNTS
