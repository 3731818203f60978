"""The metrics of a master by the names of 2.9: the size of the namespace, files that wait, calls, jobs, its journal."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Iterator, Mapping
from itertools import islice
from typing import TYPE_CHECKING

from pyalluxio.conf.masked import masked
from pyalluxio.journal.entries import JobState
from pyalluxio.master.blocks.workers import WorkerState
from pyalluxio.master.jobs.job import JobKind
from pyalluxio.master.namespace.ufs_sync import SyncCounts
from pyalluxio.master.state.tx import COUNTERS, INODE_COUNT, NEXT_SEQUENCE, PINNED, REPLICATION_LIMITED, TTL
from pyalluxio.obs.histogram import Histogram, together
from pyalluxio.obs.known_metrics import JOURNALED_PARTS, OPERATIONS

if TYPE_CHECKING:
    from pyalluxio.journal.status import JournalStatus
    from pyalluxio.master.jobs.jobs import JobTotals
    from pyalluxio.master.master import Master
    from pyalluxio.master.metastore.durable_state import DurableState
    from pyalluxio.master.metastore.journal_disk import JournalDisk
    from pyalluxio.ufs.call_times import UfsCallTimes
    from pyalluxio.wire.call_times import CallTimes

# Each under storage has some 60 lines for Prometheus; the counters of bytes cover all of them.
STORAGES_MAX = 20
_JOB_STATES = {
    JobState.CREATED: "JobRunning",
    JobState.SUCCEEDED: "JobCompleted",
    JobState.FAILED: "JobFailed",
    JobState.STOPPED: "JobCanceled",
}


def master_gauges(master: Master) -> dict[str, float]:
    """Return the `Master.` gauges of a leader, each available without scanning all paths or blocks."""
    with master.committed_state() as tx:
        gauges = {
            "Master.FilesPinned": tx.count(PINNED),
            "Master.ReplicationLimitedFiles": tx.count(REPLICATION_LIMITED),
            "Master.TTLInodes": tx.count(TTL),
            "Master.TotalPaths": tx.get(COUNTERS, INODE_COUNT) or 0,
        }
    workers = master.block_master.registry.in_state(WorkerState.LIVE)
    copy_count = sum(worker.block_count for worker in workers)
    return {
        **gauges,
        "Master.AbsentCacheSize": len(master.metadata.absent),
        "Master.BlockReplicaCount": copy_count,
        "Master.CachedBlockLocations": copy_count,
        "Master.FilesToBePersisted": len(master.persistence),
        "Master.InodeLockPoolSize": len(master.file_system.locks),
        "Master.JobLoadRate": master.loads.bytes_per_s,
        "Master.LostFileCount": master.block_master.registry.blocks.missing.file_count,
        "Master.ReplicaMgmtActiveJobSize": master.replication.active_count,
        "Master.UniqueBlocks": len(master.block_master.registry.blocks),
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
    syncs, loads, absent = master.metadata.sync_counts, master.loads.totals, master.metadata.absent
    return {
        **_call_counters(master.call_times),
        **job_counters(master.jobs.totals),
        "Master.AbsentCacheHits": absent.hits,
        "Master.AbsentCacheMisses": absent.misses,
        "Master.AsyncPersistFail": master.persistence.failure_count,
        "Master.AsyncPersistFileCount": master.persistence.persisted_count,
        "Master.AsyncPersistSuccess": master.persistence.persisted_count,
        "Master.FilesPersisted": master.persistence.persisted_count,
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
    }


def clear_counters(master: Master) -> None:
    """Set the counters of this master and of the cluster back to 0."""
    master.metrics.clear(master.clock.now_ms())
    master.call_times.clear()
    master.persistence.persisted_count = master.persistence.failure_count = 0
    master.file_system.reverted_count = 0
    master.loads.clear_totals()
    master.metadata.sync_counts = SyncCounts()
    master.metadata.absent.hits = master.metadata.absent.misses = 0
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
