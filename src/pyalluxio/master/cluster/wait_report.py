"""Says what readers wait for, from the reports of workers and mounts and the leader's own figures. Pure.

`obs/waits.py` explains the loads. The requests of all servers to one storage are added up. Of disks and processors, the
few with the highest loads are named.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping

from pyalluxio.obs import waits
from pyalluxio.runtime.bounded_map import BoundedMap
from pyalluxio.wire.gen.problems_pb2 import HostReport, Wait

OF_ONE_KIND_MAX = 3
# Clients report every 10 s by default.
BUSY_MOUNT_KEPT_MS = 22_000
BUSY_MOUNTS_MAX = 1000
RETRIES_PER_S_MIN = 0.5


class BusyMounts:
    """The hosts on which a mounted folder has lately used all of its one core."""

    def __init__(self) -> None:
        self._latest: BoundedMap[str, tuple[float, int]] = BoundedMap(BUSY_MOUNTS_MAX)

    def add(self, host: str, percent: int, now_ms: int) -> None:
        self._latest[host] = min(percent, 100) / 100, now_ms

    def recent(self, now_ms: int) -> list[Wait]:
        return [
            Wait(kind=waits.MOUNT, subject=host, load=share)
            for host, (share, at_ms) in self._latest.items()
            if now_ms - at_ms < BUSY_MOUNT_KEPT_MS and share >= waits.BUSY_MIN
        ]


def wait_report(
    reports: Mapping[str, HostReport], storages: Mapping[int, str], leader: str, others: Iterable[Wait]
) -> list[Wait]:
    """Return the waits that are worth a word: first those for processors, which slow down everything else.

    reports   by the addresses of the servers, with that of the `leader`
    storages  the addresses of those that the reader may know, by mount id
    """
    of_storages: dict[int, Wait] = {}
    rows = list(others)
    for server, report in reports.items():
        for wait in report.waits:
            if wait.kind != waits.STORAGE:
                kind = waits.LEADER if server == leader else wait.kind
                rows.append(Wait(kind=kind, subject=server, load=wait.load, requestsPerS=wait.requestsPerS))
            elif wait.mountId in storages:
                total = of_storages.setdefault(wait.mountId, Wait(kind=wait.kind, subject=storages[wait.mountId]))
                total.load += wait.load
                total.requestsPerS += wait.requestsPerS
                total.retriesPerS += wait.retriesPerS
                total.throttledPerS += wait.throttledPerS
    rows += (
        one for one in of_storages.values() if one.load >= waits.WAITING_MIN or one.retriesPerS >= RETRIES_PER_S_MIN
    )
    rows.sort(key=lambda wait: (-wait.load, wait.subject))
    order = (waits.LEADER, waits.MOUNT, waits.PROCESSOR, waits.STORAGE, waits.DISK)
    return [wait for kind in order for wait in [one for one in rows if one.kind == kind][:OF_ONE_KIND_MAX]]
