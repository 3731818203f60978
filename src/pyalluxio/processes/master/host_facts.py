"""Collects what a master knows about all hosts: their reports, its own, their settings, and what readers wait for."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Mapping, Sequence

from pyalluxio import __version__
from pyalluxio.concurrency.retry import now_s
from pyalluxio.journal.status import JournalStatus
from pyalluxio.master.blocks.lost_file_watch import silent_workers
from pyalluxio.master.blocks.workers import Worker, WorkerState
from pyalluxio.master.cluster import config_report
from pyalluxio.master.cluster.wait_report import wait_report
from pyalluxio.master.master import Master
from pyalluxio.master.ops import checks
from pyalluxio.master.ops.context import ReadContext
from pyalluxio.obs import waits
from pyalluxio.passwords import without_passwords
from pyalluxio.processes.host_watch import HostWatch
from pyalluxio.processes.local_guards import is_loopback
from pyalluxio.processes.master.peer_ports import UNREACHED_AFTER_S, PeerPorts
from pyalluxio.processes.share import settings as share
from pyalluxio.wire.gen.problems_pb2 import HostReport, Wait

# The calls of the leader to a storage that lookups and listings wait for.
_READS = ("GetStatus", "ListStatus")
# The waits of a worker that has been silent for longer are unknown.
WAITS_KEPT_MS = 10_000
UNREACHED_WORKERS_MAX = 100


class HostFacts:
    """`run` it in every role. address  returns where clients reach this master"""

    def __init__(
        self, master: Master, status: Callable[[], JournalStatus], journal_address: str, address: Callable[[], str]
    ) -> None:
        self._master = master
        self._status = status
        self._journal_address = journal_address
        self._address = address
        self._watch = HostWatch(self._storage_totals)
        self._journals = PeerPorts(self._other_journals)
        self._workers = PeerPorts(lambda: dict(map(_port_of, self._workers_to_try())))
        self._differing: Mapping[str, Sequence[str]] = {}
        self._differing_stamp: tuple[object, ...] = ()

    async def run(self) -> None:
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(self._watch.run())
            tasks.create_task(self._journals.run())
            tasks.create_task(self._workers.run())

    def _other_journals(self) -> dict[str, int]:
        peers = self._status().configuration.peers if self._master.pipeline.stands_by else ()
        return {peer.address: 0 for peer in peers if peer.address != self._journal_address}

    def _workers_to_try(self) -> list[Worker]:
        """Return those that send heartbeats, except for the workers beside a master on loopback."""
        master, host = self._master, self._address().rpartition(":")[0]
        live = master.block_master.registry.in_state(WorkerState.LIVE)
        silent = set(silent_workers(live, master.clock.now_ms(), master.conf))
        skipped_host = host if is_loopback(host) else None
        return [worker for worker in live if worker not in silent and worker.address.host != skipped_host]

    def _unreached_workers(self) -> list[str]:
        """Return those that went on sending heartbeats while their ports failed; others have died, or restart."""
        if not (unreached := self._workers.unreached):
            return []
        now_ms, names = self._master.clock.now_ms(), []
        for worker in self._workers_to_try():
            heard_s = now_s() - (now_ms - worker.last_contact_ms) / 1000
            if heard_s - unreached.get(_port_of(worker), heard_s) >= UNREACHED_AFTER_S:
                names.append(worker.address.name)
        return names[:UNREACHED_WORKERS_MAX]

    def _storage_totals(self) -> dict[waits.Key, float]:
        totals: dict[waits.Key, float] = {}
        for mount_id, times in self._master.file_system.under_storages.call_times.items():
            reads = [times.called[name] for name in _READS if name in times.called]
            totals[waits.STORAGE, mount_id] = sum(each.sum_s for each in reads)
            totals[waits.STORAGE_REQUESTS, mount_id] = sum(each.count for each in reads)
        return totals

    def of_standby(self) -> HostReport:
        """Return the report of this master for the leader."""
        return HostReport(
            version=__version__,
            crashLoops=self._watch.crash_loops,
            unreachedMasters=[address for address, _ in self._journals.unreached],
            unreachedWorkers=self._unreached_workers(),
            pendingSettings=self._watch.pending_settings,
        )

    def reports(self, silent_ms_max: float = float("inf")) -> dict[str, HostReport]:
        """Return those of the leader, its standbys and the live workers, by their addresses."""
        master = self._master
        now_ms, blocks = master.clock.now_ms(), master.block_master
        watch, unreached = self._watch, self._unreached_workers()
        own = HostReport(
            crashLoops=watch.crash_loops,
            waits=watch.waits,
            unreachedWorkers=unreached,
            pendingSettings=watch.pending_settings,
        )
        reports = {self._address(): own}
        reports |= {each.address: each.report for each in master.masters.standbys(now_ms) if each.report is not None}
        for worker in blocks.registry.in_state(WorkerState.LIVE):
            if (report := blocks.host_reports.of(worker.id)) and now_ms - worker.last_contact_ms <= silent_ms_max:
                reports[worker.address.name] = report
        return reports

    def waits(self, context: ReadContext) -> list[Wait]:
        """Return what readers wait for, without the storages that the context's user may not know."""
        master, mounts = self._master, context.mounts.mounts.values()
        known = {one.mount_id: without_passwords(one.ufs_uri) for one in mounts if checks.may_know(context, one.path)}
        busy_mounts = master.metrics.busy_mounts.recent(master.clock.now_ms())
        return wait_report(self.reports(WAITS_KEPT_MS), known, self._address(), busy_mounts)

    def configurations(self) -> list[config_report.ServerConfiguration]:
        """Return those of all servers, this master first; none unless it leads."""
        master = self._master
        if not master.is_serving:
            return []
        others = master.masters.configurations(master.clock.now_ms())
        workers = master.block_master.registry.in_state(WorkerState.LIVE)
        return config_report.servers_of(self._address(), master.configuration.conf, others, workers)

    def differing_settings(self) -> Mapping[str, Sequence[str]]:
        """See `config_report.differing`. Settings only come with registrations, so the result lasts until one."""
        master = self._master
        standbys = master.masters.configurations(master.clock.now_ms())
        stamp = (master.block_master.registry.changes.version, standbys, master.configuration.changed_ms)
        if stamp != self._differing_stamp:
            is_shared = master.conf.is_set(share.FOLDER)
            self._differing = config_report.differing(self.configurations(), is_shared=is_shared)
            self._differing_stamp = stamp
        return self._differing


def _port_of(worker: Worker) -> tuple[str, int]:
    """Return the address to which clients connect, and the id of the worker's run."""
    address = worker.address
    return f"{address.container_host or address.host}:{address.rpc_port}", worker.run
