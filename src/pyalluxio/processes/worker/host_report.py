"""Puts together the `HostReport` of a worker, and asks other workers whether a storage accepts them."""

from __future__ import annotations

import asyncio
import random
from collections.abc import Sequence
from typing import Final

from pyalluxio.client.admin.storage_checks import fault_at
from pyalluxio.processes.host_watch import HostWatch
from pyalluxio.wire.gen import problems_pb2 as pb
from pyalluxio.worker.masters.peers import NEWCOMER_S, Peers
from pyalluxio.worker.masters.reporting import Reporting

ASKED_MAX: Final = 8


def host_report(watch: HostWatch, faults: Sequence[pb.StorageFault], unreached: Sequence[str]) -> pb.HostReport | None:
    """Return the report; None if there is nothing to say, as for most heartbeats."""
    report = pb.HostReport(
        storageFaults=faults,
        crashLoops=watch.crash_loops,
        unreachedMasters=unreached,
        waits=watch.waits,
        pendingSettings=watch.pending_settings,
        certificates=watch.certificates,
    )
    return report if report.ByteSize() else None


class OtherWorkers:
    """The `Others` of a worker's storage checks."""

    def __init__(self, peers: Peers, reporting: Reporting) -> None:
        self._peers = peers
        self._reporting = reporting
        self._accepted_id = 0

    def report_soon(self) -> None:
        self._reporting.report_soon()

    async def is_any_accepted(self, mount_id: int) -> bool:
        """Ask a sample of the workers, with the one that was accepted last."""
        peers = self._peers
        await peers.refresh(NEWCOMER_S)
        others = [worker for worker in peers.workers if not peers.is_own(worker)]
        others.sort(key=lambda worker: (worker.worker_id != self._accepted_id, random.random()))
        checks = {
            asyncio.create_task(fault_at(peers.channel(worker.address), mount_id)): worker.worker_id
            for worker in others[:ASKED_MAX]
        }
        try:
            while checks:
                for check in (await asyncio.wait(checks, return_when=asyncio.FIRST_COMPLETED))[0]:
                    worker_id = checks.pop(check)
                    if check.result() == "":
                        self._accepted_id = worker_id
                        return True
            return False
        finally:
            for check in checks:
                check.cancel()
