"""The metrics and the health of a master, for monitoring."""

from __future__ import annotations

from collections.abc import Callable

from starlette.routing import BaseRoute

from pyalluxio.journal.node import JournalNode, JournalStatus, Role
from pyalluxio.master.backup.backups import Backups
from pyalluxio.master.master import Master
from pyalluxio.master.metastore.durable_state import DurableState
from pyalluxio.master.metastore.journal_disk import JournalDisk, JournalDiskWatch
from pyalluxio.master.rpc.metrics_service import cluster_gauges
from pyalluxio.master.state.tx import MOUNTS
from pyalluxio.obs.exposition import Numbers, Samples, text_of
from pyalluxio.processes.master.master_gauges import (
    call_timers,
    calls_in_progress,
    job_gauges,
    journal_gauges,
    master_gauges,
    own_counters,
    own_gauges,
    state_counters,
    state_gauges,
    storage_counters,
    storage_timers,
)
from pyalluxio.web import health, metrics
from pyalluxio.web.process_numbers import OF_THIS_PROCESS
from pyalluxio.web.storage_spaces import StorageSpaces

# The numbers of Ratis' roles, as 2.9 shows them.
_ROLE_IDS = {Role.LEADER: 0, Role.CANDIDATE: 1, Role.PRE_CANDIDATE: 1, Role.FOLLOWER: 2}
_NO_LABELS: tuple[str, ...] = ()
ROOT_MOUNT = "/"
# The default limits of 2.9. Here a snapshot is taken after some 256 MB of log, long before them.
SNAPSHOT_AGE_MAX_MS = 3 * 86_400_000
SNAPSHOT_ENTRIES_MAX = 2_000_000


class MasterNumbers:
    """Reads the numbers of one master; `close` it before the master stops."""

    def __init__(
        self,
        master: Master,
        node: JournalNode,
        state: DurableState,
        disk: JournalDiskWatch,
        backups: Backups,
        rpc_address: Callable[[str], str],
    ) -> None:
        """rpc_address  gives where clients reach the member of the quorum with this id"""
        self._master = master
        self._node = node
        self._state = state
        self._disk = disk
        self._backups = backups
        self._rpc_address = rpc_address
        self._spaces = StorageSpaces(self._space, master.clock.monotonic_s)

    def routes(self) -> list[BaseRoute]:
        return [*metrics.routes(self.read), *health.routes(self.readiness)]

    def readiness(self) -> health.Readiness:
        journal = self._node.status()
        leader = self._rpc_address(journal.leader) if journal.leader else ""
        return health.of_master(journal, leader, is_serving=self._master.is_serving)

    async def read(self) -> Numbers:
        """Return the numbers of now; those of the cluster are the leader's, so that sums over masters are right."""
        disk = await self._disk.read()
        master, journal = self._master, self._node.status()
        is_serving, times = master.is_serving, master.call_times
        gauges = {
            **OF_THIS_PROCESS.gauges("Master"),
            **own_gauges(master),
            **journal_gauges(journal, disk),
            **state_gauges(self._state),
            **calls_in_progress(master),
            "Master.LastBackupEntriesCount": self._backups.last_entry_count,
            "Master.LastBackupTimeMs": self._backups.last_duration_ms,
            "Master.RoleId": _ROLE_IDS[journal.role],
        }
        counters = {
            **own_counters(master),
            **state_counters(self._state),
            "Master.JournalFlushFailure": journal.flush_failures,
        }
        takeovers = master.takeovers
        timers = {
            **call_timers(times),
            "Master.JournalFlushTimer": self._node.commit_times,
            "Master.JournalGainPrimacyTimer": takeovers.preparations,
        }
        texts = {**OF_THIS_PROCESS.texts(), "Master.system.status": OF_THIS_PROCESS.state}
        if disk is not None:
            gauges["Master.JournalCheckpointWarn"] = int(self._lacks_snapshot(journal, disk))
        if is_serving:
            master.metrics.refresh(master.clock.now_ms())
            gauges |= master.metrics.throughputs
            gauges |= cluster_gauges(master.metrics, master.block_master)
            gauges |= master_gauges(master)
            gauges |= job_gauges(job.record.state for job in master.jobs.known)
            gauges |= self._root_storage()
            gauges["Cluster.LeaderIndex"] = self._position(journal)
            texts["Cluster.LeaderId"] = journal.leader
            storages = master.file_system.under_storages.call_times.values()
            counters |= master.metrics.counters
            counters |= storage_counters(storages)
            timers |= storage_timers(storages)
        labelled: dict[str, Samples] = {
            "alluxio_backups_total": {(state.value,): count for state, count in self._backups.ended.items()},
            "alluxio_failover_seconds": {_NO_LABELS: takeovers.failovers},
            "alluxio_journal_commit_seconds": {_NO_LABELS: self._node.commit_times},
            "alluxio_journal_direct_links": {_NO_LABELS: self._node.direct_link_count},
            "alluxio_journal_fsync_seconds": {_NO_LABELS: self._node.fsync_times},
            "alluxio_journal_log_bytes": {_NO_LABELS: journal.log_size_bytes},
            "alluxio_journal_term": {_NO_LABELS: journal.term},
            "alluxio_master_has_leader": {_NO_LABELS: int(bool(journal.leader))},
            "alluxio_master_is_serving": {_NO_LABELS: int(is_serving)},
            **times.labelled(),
        }
        if is_serving:
            members = [(peer, (self._called(peer.address),)) for peer in journal.peers]
            labelled["alluxio_journal_member_lag_entries"] = {
                member: peer.lag for peer, member in members if peer.lag is not None
            }
            labelled["alluxio_journal_member_silence_seconds"] = {
                member: peer.last_contact_ms / 1000 for peer, member in members if peer.last_contact_ms is not None
            }
        return Numbers(gauges, counters, timers, labelled, texts)

    def _lacks_snapshot(self, journal: JournalStatus, disk: JournalDisk) -> bool:
        age_ms = self._master.clock.now_ms() - disk.snapshot_ms
        return age_ms > SNAPSHOT_AGE_MAX_MS and journal.applied_index - disk.snapshot_index > SNAPSHOT_ENTRIES_MAX

    async def text(self) -> str:
        """Return the text that Prometheus reads."""
        return text_of(await self.read())

    def _called(self, journal_address: str) -> str:
        host, _, port = journal_address.rpartition(":")
        return self._rpc_address(f"{host}_{port}")

    def _position(self, journal: JournalStatus) -> int:
        return sorted(peer.id for peer in journal.configuration.peers).index(journal.leader)

    def _root_storage(self) -> dict[str, float]:
        """Return the space of the root under storage; nothing if it has not reported it."""
        with self._master.committed_state() as tx:
            mount_id = self._master.file_system.settings.mounts(tx.get(MOUNTS, 0)).mounts[ROOT_MOUNT].mount_id
        total, used = self._spaces.of([mount_id]).get(mount_id, (-1, -1))
        if total < 0 or used < 0:
            return {}
        names = ("Total", "Used", "Free")
        return {
            f"Cluster.RootUfsCapacity{name}": value
            for name, value in zip(names, (total, used, total - used), strict=True)
        }

    async def _space(self, mount_id: int) -> tuple[int, int]:
        return await self._master.file_system.under_storages.of_mount(mount_id).space()

    async def close(self) -> None:
        await self._spaces.close()
