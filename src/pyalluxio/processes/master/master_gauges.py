"""The metrics and the health of a master, for monitoring. Metrics that 2.9 has keep its names."""

from __future__ import annotations

from collections import Counter
from collections.abc import Awaitable, Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from itertools import islice
from typing import TYPE_CHECKING

from starlette.routing import BaseRoute

from pyalluxio.conf.masked import masked
from pyalluxio.journal.entries import JobState
from pyalluxio.journal.node import JournalNode, JournalStatus, Role
from pyalluxio.master.backup.backups import Backups
from pyalluxio.master.blocks.workers import WorkerState
from pyalluxio.master.cluster import shares
from pyalluxio.master.cluster.cache_use import samples_of
from pyalluxio.master.jobs.job import JobKind
from pyalluxio.master.leases.recalls import LeaseCounts
from pyalluxio.master.master import Master
from pyalluxio.master.metastore.durable_state import DurableState
from pyalluxio.master.metastore.journal_disk import JournalDisk, JournalDiskWatch
from pyalluxio.master.namespace.sync.path_sync import SyncCounts
from pyalluxio.master.namespace.sync.revalidation import RevalidationCounts
from pyalluxio.master.ops import conflicts
from pyalluxio.master.ops.context import ReadContext
from pyalluxio.master.rpc.metrics_service import cluster_gauges
from pyalluxio.master.state.tx import COUNTERS, INODE_COUNT, MOUNTS, NEXT_SEQUENCE, PINNED, REPLICATION_LIMITED, TTL
from pyalluxio.obs.exposition import Numbers, Samples, text_of
from pyalluxio.obs.histogram import Histogram, together
from pyalluxio.obs.known_metrics import JOURNALED_PARTS, OPERATIONS
from pyalluxio.ufs import limits
from pyalluxio.ufs.objects import hedged_requests
from pyalluxio.web import health, metrics
from pyalluxio.web.auth.visitor import VISITOR
from pyalluxio.web.pages.site import FILES
from pyalluxio.web.sources.process_numbers import OF_THIS_PROCESS
from pyalluxio.web.sources.storage_spaces import StorageSpaces

if TYPE_CHECKING:
    from pyalluxio.client.admin.problems import Problem
    from pyalluxio.journal.status import JournalStatus
    from pyalluxio.master.jobs.jobs import JobTotals
    from pyalluxio.master.master import Master
    from pyalluxio.master.metastore.durable_state import DurableState
    from pyalluxio.master.metastore.journal_disk import JournalDisk
    from pyalluxio.ufs.call_times import UfsCallTimes
    from pyalluxio.wire.auth.tls import Tls
    from pyalluxio.wire.server.call_times import CallTimes

# Each under storage has some 60 lines for Prometheus; the counters of bytes cover all of them.
STORAGES_MAX = 20
_JOB_STATES = {
    JobState.CREATED: "JobRunning",
    JobState.SUCCEEDED: "JobCompleted",
    JobState.FAILED: "JobFailed",
    JobState.STOPPED: "JobCanceled",
}

# The numbers of Ratis' roles, as 2.9 shows them.
_ROLE_IDS = {Role.LEADER: 0, Role.CANDIDATE: 1, Role.PRE_CANDIDATE: 1, Role.FOLLOWER: 2}
_NO_LABELS: tuple[str, ...] = ()
ROOT_MOUNT = "/"
# The default limits of 2.9. Here a snapshot is taken after some 256 MB of log, long before them.
ALERTED_SERVERS_MAX = 5  # of one problem; each gets an alert of its own
SNAPSHOT_AGE_MAX_MS = 3 * 86_400_000
SNAPSHOT_ENTRIES_MAX = 2_000_000


def master_gauges(master: Master) -> dict[str, float]:
    """Return the `Master.` gauges of a leader, each available without scanning all paths or blocks."""
    with master.committed_state() as tx:
        gauges = {
            "Master.FilesInConflict": conflicts.unresolved(master.file_system.read_context(tx)).file_count,
            "Master.FilesPinned": tx.count(PINNED),
            "Master.ReplicationLimitedFiles": tx.count(REPLICATION_LIMITED),
            "Master.TTLInodes": tx.count(TTL),
            "Master.TotalPaths": tx.get(COUNTERS, INODE_COUNT) or 0,
        }
    workers = master.block_master.registry.in_state(WorkerState.LIVE)
    copy_count = sum(worker.block_count for worker in workers)
    return {
        **gauges,
        "Master.AbsentCacheSize": len(master.metadata.times.absent_s),
        "Master.RevalidationBusyTrees": master.metadata.revalidation.busy_tree_count(),
        "Master.BlockReplicaCount": copy_count,
        "Master.CachedBlockLocations": copy_count,
        "Master.FilesToBePersisted": len(master.persistence),
        "Master.InodeLockPoolSize": len(master.file_system.locks),
        "Master.JobLoadRate": master.loads.bytes_per_s,
        "Master.LostFileCount": master.block_master.registry.blocks.missing.file_count,
        "Master.ReplicaMgmtActiveJobSize": master.replication.active_count,
        "Master.UniqueBlocks": len(master.block_master.registry.blocks) + master.block_master.registry.owned_count,
        **own_gauges(master),
    }


def own_gauges(master: Master) -> dict[str, float]:
    """Return the `Master.` gauges that every master has, whatever its role."""
    with master.committed_state() as tx:
        sequence_number = (tx.get(COUNTERS, NEXT_SEQUENCE) or 0) - 1
    return {
        "Master.AuditLogEntriesSize": 0 if master.audit is None else len(master.audit),
        "Master.JournalLastAppliedCommitIndex": master.pipeline.applied_index,
        **{f"Master.JournalSequenceNumber.{part}": sequence_number for part in JOURNALED_PARTS},
        "Master.LastBackupRestoreCount": master.restore.entry_count,
        "Master.LastBackupRestoreTimeMs": master.restore.duration_ms,
        "Master.LastGainPrimacyTime": master.takeovers.gained_ms,
        "Master.LastLosePrimacyTime": master.takeovers.lost_ms,
        "Master.RpcQueueLength": master.pipeline.queue_length,
        "Master.RpcThreadActiveCount": len(master.calls.under_way.by_task),
        "Master.StartTime": master.start_time_ms,
    }


def journal_gauges(journal: JournalStatus, disk: JournalDisk | None) -> dict[str, float]:
    """Return the `Master.` gauges of the journal; nothing of a disk that does not answer."""
    if disk is None:
        return {}
    gauges: dict[str, float] = {
        # A received snapshot exists slightly before its state is loaded.
        "Master.JournalEntriesSinceCheckPoint": max(0, journal.applied_index - disk.snapshot_index),
        "Master.JournalFreeBytes": disk.free_bytes,
        "Master.JournalFreePercent": disk.free_percent,
        "Master.JournalLastCheckPointTime": disk.snapshot_ms,
        "Master.EmbeddedJournalSnapshotLastIndex": disk.snapshot_index,
    }
    if disk.device:
        device = _tag(disk.device)
        gauges[f"Master.JournalFreeBytesDevice{device}"] = disk.free_bytes
        gauges[f"Master.JournalFreePercentDevice{device}"] = disk.free_percent
    return gauges


def state_gauges(state: DurableState) -> dict[str, float]:
    """Return the `Master.` gauges of the state on disk: its cache, and the latest snapshots; -1: none so far."""
    store, numbers = state.store, state.snapshots.numbers
    looks = store.cache_hits + store.cache_misses
    before = "Master.EmbeddedJournalLastSnapshot"
    return {
        "Master.InodeCacheHitRatio": store.cache_hits / looks if looks else 0.0,
        "Master.InodeCacheSize": store.cached_count,
        f"{before}DownloadDiskSize": numbers.received_bytes,
        f"{before}DownloadDurationMs": numbers.received_ms,
        f"{before}DownloadSize": numbers.received_bytes,
        f"{before}DurationMs": numbers.taken_ms,
        f"{before}EntriesCount": numbers.taken_entry_count,
        f"{before}ReplayDurationMs": numbers.restored_ms,
        f"{before}ReplayEntriesCount": numbers.restored_entry_count,
        f"{before}UploadDiskSize": numbers.sent_bytes,
        f"{before}UploadDurationMs": numbers.sent_ms,
        f"{before}UploadSize": numbers.sent_bytes,
    }


def state_counters(state: DurableState) -> dict[str, float]:
    """Return the `Master.` counters of the cache of inodes, since the process started."""
    store = state.store
    return {
        "Master.InodeCacheEvictions": store.cache_evictions,
        "Master.InodeCacheHits": store.cache_hits,
        "Master.InodeCacheMisses": store.cache_misses,
    }


def job_gauges(jobs: Iterable[JobState]) -> dict[str, float]:
    """Return the number of running and recently finished jobs in each state."""
    states = Counter(jobs)
    return {
        "Master.JobCount": states.total(),
        "Master.JobCreated": 0,  # a job runs as soon as it is submitted
        **{f"Master.{name}": states[state] for state, name in _JOB_STATES.items()},
    }


def job_counters(totals: Mapping[JobKind, JobTotals]) -> dict[str, float]:
    """Return how many loads, copies and moves there were; for 2.9 the latter two are migrations."""
    loads, copies, moves = (totals[kind] for kind in (JobKind.LOAD, JobKind.COPY, JobKind.MOVE))
    return {
        "Master.JobDistributedLoadBlockSizes": loads.done_bytes,
        "Master.JobDistributedLoadCancel": loads.cancelled,
        "Master.JobDistributedLoadFail": loads.failed,
        "Master.JobDistributedLoadFileCount": loads.file_count,
        "Master.JobDistributedLoadFileSizes": loads.done_bytes,
        "Master.JobDistributedLoadSuccess": loads.succeeded,
        "Master.MigrateJobCancel": copies.cancelled + moves.cancelled,
        "Master.MigrateJobFail": copies.failed + moves.failed,
        "Master.MigrateJobFileCount": copies.file_count + moves.file_count,
        "Master.MigrateJobFileSize": copies.done_bytes + moves.done_bytes,
        "Master.MigrateJobSuccess": copies.succeeded + moves.succeeded,
    }


def own_counters(master: Master) -> dict[str, float]:
    """Return the `Master.` counters; `clear_counters` sets them back."""
    syncs, loads = master.metadata.path_sync.counts, master.loads.totals
    revalidations = master.metadata.revalidation.counts
    return {
        **_call_counters(master.call_times),
        **job_counters(master.jobs.totals),
        "Master.AbsentCacheHits": master.metadata.absences.hit_count,
        "Master.AbsentCacheMisses": master.metadata.absences.miss_count,
        "Master.AsyncPersistBytesCopied": master.copier.copied_bytes,
        "Master.AsyncPersistFail": master.persistence.failure_count,
        "Master.AsyncPersistFileCount": master.persistence.persisted_count,
        "Master.AsyncPersistSuccess": master.persistence.persisted_count,
        "Master.FilesPersisted": master.persistence.persisted_count,
        "Master.AdoptedObjects": master.recalls.counts.adoptions,
        "Master.LeaseExpiries": master.recalls.counts.expiries,
        "Master.LeaseRecalls": master.recalls.counts.recalls,
        "Master.LeasedStatuses": master.recalls.counts.statuses,
        "Master.PathsForgotten": master.forgetting.forgotten_count,
        "Master.FilesReverted": master.file_system.reverted_count,
        "Master.JobLoadBlockCount": loads.block_count,
        "Master.JobLoadBlockFail": loads.refusal_count,
        "Master.JobLoadFail": loads.failed,
        "Master.JobLoadSuccess": loads.succeeded,
        "Master.MetadataSyncFail": syncs.failed,
        "Master.MetadataSyncNoChange": syncs.unchanged,
        "Master.MetadataSyncOpsCount": syncs.succeeded + syncs.failed,
        "Master.MetadataSyncPathsFail": syncs.failed_path_count,
        "Master.MetadataSyncPathsSuccess": syncs.path_count,
        "Master.MetadataSyncSuccess": syncs.succeeded,
        "Master.MetadataSyncTimeMs": syncs.duration_ms,
        "Master.RevalidationAheadPages": revalidations.ahead_pages,
        "Master.RevalidationChanges": revalidations.changes,
        "Master.RevalidationChecks": revalidations.checks,
        "Master.RevalidationFailures": revalidations.failures,
        "Master.RevalidationListings": revalidations.listings,
        "Master.RevalidationsShared": revalidations.shared,
    }


def clear_counters(master: Master) -> None:
    """Set the counters of this master and of the cluster back to 0."""
    master.metrics.clear(master.clock.now_ms())
    master.call_times.clear()
    master.persistence.persisted_count = master.persistence.failure_count = master.copier.copied_bytes = 0
    master.file_system.reverted_count = master.forgetting.forgotten_count = 0
    master.loads.clear_totals()
    master.recalls.counts = LeaseCounts()
    master.metadata.path_sync.counts = SyncCounts()
    master.metadata.absences.hit_count = master.metadata.absences.miss_count = 0
    master.metadata.revalidation.counts = RevalidationCounts()
    for times in master.file_system.under_storages.call_times.values():
        times.clear()


def _call_counters(times: CallTimes) -> dict[str, float]:
    """Return how many calls there were of each kind, how many succeeded, and how many of each RPC failed."""
    counters: dict[str, float] = {}
    for rpc, names in OPERATIONS.items():
        count = times.of(rpc).count
        for name, value in zip(names, (count, count - times.failure_count(rpc)), strict=False):
            counters[f"Master.{name}"] = value
    for rpc, _ in times.failures:
        counters[f"Master.{rpc}Failures"] = times.failure_count(rpc)
    return counters


def calls_in_progress(master: Master) -> dict[str, float]:
    """Return how many calls of each RPC wait for their answer, of all RPCs that have been called."""
    waiting = Counter(call.method.name for call in master.calls.under_way.by_task.values())
    return {f"Master.{rpc}InProgress": waiting[rpc] for rpc in {*master.call_times.called, *waiting}}


def call_timers(times: CallTimes) -> Mapping[str, Histogram]:
    """Return the timers of all RPCs that were called, and of all together."""
    called = {f"Master.{rpc}": histogram for rpc, histogram in times.called.items()}
    return {"Master.TotalRpcs": together(called.values()), **called}


def storage_timers(storages: Iterable[UfsCallTimes]) -> Mapping[str, Histogram]:
    """Return the timers of the calls to under storages."""
    return {
        f"Master.{name}.{_storage(times)}.UFS_TYPE:{times.type_name}": histogram
        for times, name, histogram in _storage_calls(storages)
    }


def storage_counters(storages: Iterable[UfsCallTimes]) -> dict[str, float]:
    """Return how many calls to each under storage there were of each kind, and how many failed."""
    counters: dict[str, float] = {}
    for times, name, histogram in _storage_calls(storages):
        counters[f"Master.PerUfsOp{name}.{_storage(times)}"] = histogram.count
        failed = f"Master.{name}Failures.{_storage(times)}.UFS_TYPE:{times.type_name}"
        counters[failed] = times.failures[name]
    return counters


def _storage_calls(storages: Iterable[UfsCallTimes]) -> Iterator[tuple[UfsCallTimes, str, Histogram]]:
    for times in islice(storages, STORAGES_MAX):
        for name, histogram in times.called.items():
            yield times, name, histogram


def _storage(times: UfsCallTimes) -> str:
    return f"UFS:{_tag(masked(times.uri))}"


def _tag(text: str) -> str:
    """Return a text as a part of a name, as 2.9 writes it."""
    return text.replace("/", "%2F").replace(".", "%2E")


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
        problems: Callable[[], Awaitable[Sequence[Problem]]],
        tls: Tls | None,
    ) -> None:
        """rpc_address  gives where clients reach the member of the quorum with this id"""
        self._master = master
        self._node = node
        self._state = state
        self._disk = disk
        self._backups = backups
        self._rpc_address = rpc_address
        self._problems = problems
        self._tls = tls
        self._spaces = StorageSpaces(self._space, master.clock.monotonic_s)

    def routes(self) -> list[BaseRoute]:
        return [*metrics.routes(self.read, self.scrape), *health.routes(self.readiness)]

    def readiness(self) -> health.Readiness:
        journal = self._node.status()
        leader = self._rpc_address(journal.leader) if journal.leader else ""
        return health.of_master(journal, leader, is_serving=self._master.is_serving)

    async def read(self) -> Numbers:
        """Return the numbers of now; those of the cluster are the leader's, so that sums over masters are right."""
        disk = await self._disk.read()
        if self._master.is_serving:
            await self._master.cache_use.refresh()  # for the next time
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
            "alluxio_journal_direct_links": {_NO_LABELS: 0},
            "alluxio_journal_fsync_seconds": {_NO_LABELS: self._node.fsync_times},
            "alluxio_journal_log_bytes": {_NO_LABELS: journal.log_size_bytes},
            "alluxio_journal_term": {_NO_LABELS: journal.term},
            "alluxio_master_has_leader": {_NO_LABELS: int(bool(journal.leader))},
            "alluxio_master_is_serving": {_NO_LABELS: int(is_serving)},
            **times.labelled(),
            **{name: {_NO_LABELS: count} for name, count in (hedged_requests.TOTALS | limits.TOTALS).items()},
        }
        if is_serving:
            labelled |= self._cache_use()
            members = [(peer, (self._called(peer.address),)) for peer in journal.peers]
            labelled["alluxio_journal_member_lag_entries"] = {
                member: peer.lag for peer, member in members if peer.lag is not None
            }
            labelled["alluxio_journal_member_silence_seconds"] = {
                member: peer.last_contact_ms / 1000 for peer, member in members if peer.last_contact_ms is not None
            }
        return Numbers(gauges, counters, timers, labelled, texts)

    async def scrape(self) -> Numbers:
        """Return the same with problems and certificates, which only Prometheus gets."""
        problems: Samples = {
            (problem.kind, problem.severity, server): 1
            for problem in await self._problems()
            for server in sorted(problem.servers)[:ALERTED_SERVERS_MAX] or [""]
        }
        numbers = await self.read()
        more = {"alluxio_problem": problems, **metrics.of_certificates(self._tls)}
        return replace(numbers, labelled={**numbers.labelled, **more})

    def _cache_use(self) -> dict[str, Samples]:
        """Return hits and cached bytes of the folders that a visitor may see; `web/metrics.py` decides about users."""
        master = self._master
        with master.committed_state() as tx:
            context = ReadContext(tx, VISITOR, (), master.file_system.settings, master.clock.now_ms(), lambda _: ())
            figures = master.cache_use.figures(
                context, shows_paths=master.conf.boolean(FILES), omits_retired=True, names_users=True
            )
        return samples_of(figures) | shares.samples_of(figures.shares)

    def _lacks_snapshot(self, journal: JournalStatus, disk: JournalDisk) -> bool:
        age_ms = self._master.clock.now_ms() - disk.snapshot_ms
        return age_ms > SNAPSHOT_AGE_MAX_MS and journal.applied_index - disk.snapshot_index > SNAPSHOT_ENTRIES_MAX

    async def text(self) -> str:
        """Return the text that Prometheus reads."""
        return text_of(await self.scrape())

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
