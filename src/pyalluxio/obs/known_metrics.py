"""Every metric of masters and workers: its kind, which processes report it, and its meaning.

The reference page and the help texts in Prometheus come from this table. Names with a dot are those of Alluxio 2.9,
where Prometheus sees an underscore; the rest are new, have labels, and follow Prometheus' conventions. `<…>` is a
variable part.
"""

from __future__ import annotations

import re
from functools import lru_cache
from typing import NamedTuple

GAUGE, COUNTER, TIMER, HISTOGRAM, TEXT = "gauge", "counter", "timer", "histogram", "text"
LEADER, MASTER, WORKER, BOTH = "leader", "master", "worker", "master, worker"


class Metric(NamedTuple):
    """reported_by  the processes that report it; `leader`: only the leading master, which makes sums correct"""

    name: str
    kind: str
    reported_by: str
    meaning: str
    labels: tuple[str, ...] = ()


# 2.9's names for the calls of an RPC, and for those that succeeded.
OPERATIONS: dict[str, tuple[str, ...]] = {
    "CompleteFile": ("CompleteFileOps", "FilesCompleted"),
    "CreateDirectory": ("CreateDirectoryOps", "DirectoriesCreated"),
    "CreateFile": ("CreateFileOps", "FilesCreated"),
    "Free": ("FreeFileOps", "FilesFreed"),
    "GetNewBlockIdForFile": ("GetNewBlockOps", "NewBlocksGot"),
    "GetStatus": ("GetFileInfoOps", "FileInfosGot"),
    "Mount": ("MountOps", "PathsMounted"),
    "Remove": ("DeletePathOps", "PathsDeleted"),
    "Rename": ("RenamePathOps", "PathsRenamed"),
    "SetAcl": ("SetAclOps",),
    "SetAttribute": ("SetAttributeOps",),
    "Unmount": ("UnmountOps", "PathsUnmounted"),
}

# The parts of 2.9's master that write journal entries. Here all share one sequence of numbers.
JOURNALED_PARTS = ("BlockMaster", "FileSystemMaster", "JournalMaster", "MetaMaster", "MetricsMaster", "ThrottleMaster")

_THROUGHPUTS = {
    **dict.fromkeys(("ReadDirect", "ReadDomain", "ReadLocal", "ReadRemote", "ReadUfsAll"), ""),
    **dict.fromkeys(("WrittenDomain", "WrittenLocal", "WrittenRemote", "WrittenUfsAll"), ""),
    "ReadUfs": "All",
    "WrittenUfs": "All",
}
_JOB_STATES = {
    "JobCreated": "have not begun; always 0, since a job begins when it is submitted",
    "JobRunning": "run",
    "JobCompleted": "recently succeeded",
    "JobFailed": "recently failed, partly or completely",
    "JobCanceled": "were recently cancelled",
}
_JOB_TOTALS = {
    "JobDistributedLoadSuccess": "the same as `Master.JobLoadSuccess`: there is one kind of load",
    "JobDistributedLoadFail": "the same as `Master.JobLoadFail`",
    "JobDistributedLoadCancel": "loads into the cache that were cancelled",
    "JobDistributedLoadFileCount": "files processed by loads, counted at the end of each load",
    "JobDistributedLoadFileSizes": "bytes of those files",
    "JobDistributedLoadBlockSizes": "the same",
    "MigrateJobSuccess": "copies and moves that succeeded",
    "MigrateJobFail": "copies and moves that failed, partly or completely",
    "MigrateJobCancel": "copies and moves that were cancelled",
    "MigrateJobFileCount": "files that were copied or moved, counted at the end of each job",
    "MigrateJobFileSize": "bytes of those files",
}
_SNAPSHOTS = {
    "DurationMs": "how long it took to make the latest snapshot, in ms",
    "EntriesCount": "records of the state in that snapshot",
    "DownloadSize": "size of the latest snapshot received from another master, in bytes",
    "DownloadDiskSize": "the same: snapshots are not compressed",
    "DownloadDurationMs": "how long that took, in ms",
    "ReplayDurationMs": "how long it took to install that snapshot, in ms",
    "ReplayEntriesCount": "records of the state in that snapshot",
    "UploadSize": "size of the latest snapshot sent to another master, in bytes",
    "UploadDiskSize": "the same: snapshots are not compressed",
    "UploadDurationMs": "how long that took, in ms",
}

_READ_LABELS = {"mount": "mount point", "folder": "top-level folder of a storage", "user": "user"}
_READ_FIGURES = {
    "hit_bytes_total": (COUNTER, "bytes that were read from a cache"),
    "miss_bytes_total": (COUNTER, "bytes for which readers waited for an under storage"),
    "fetched_bytes_total": (COUNTER, "bytes that came from under storages, also for loads and ahead of readers"),
    "saved_bytes": (GAUGE, "bytes read less bytes fetched, at least 0"),
    "cached_bytes": (GAUGE, "bytes on workers, with all replicas and parts of blocks"),
}

METRICS = (
    # --- the cluster
    Metric("Cluster.Workers", GAUGE, LEADER, "workers that report"),
    Metric("Cluster.LostWorkers", GAUGE, LEADER, "workers that stopped reporting"),
    Metric("Cluster.LeaderIndex", GAUGE, LEADER, "index of the leader among the masters, sorted by address"),
    Metric("Cluster.CapacityTotal", GAUGE, LEADER, "bytes that all workers may use"),
    Metric("Cluster.CapacityUsed", GAUGE, LEADER, "bytes in the caches of all workers"),
    Metric("Cluster.CapacityFree", GAUGE, LEADER, "bytes that are free on all workers"),
    Metric("Cluster.CapacityTotalTier<TIER>", GAUGE, LEADER, "bytes that all workers may use on this tier"),
    Metric("Cluster.CapacityUsedTier<TIER>", GAUGE, LEADER, "bytes in the caches of all workers on this tier"),
    Metric("Cluster.CapacityFreeTier<TIER>", GAUGE, LEADER, "bytes that are free on this tier of all workers"),
    Metric("Cluster.RootUfsCapacityTotal", GAUGE, LEADER, "capacity of the root under storage, if it reports it"),
    Metric("Cluster.RootUfsCapacityUsed", GAUGE, LEADER, "bytes in use in the root under storage"),
    Metric("Cluster.RootUfsCapacityFree", GAUGE, LEADER, "bytes free in the root under storage"),
    Metric("Cluster.CacheHitRate", GAUGE, LEADER, "share of the bytes that users read which were in a cache, 0 to 1"),
    *(
        Metric(f"alluxio_{label}_{name}", kind, LEADER, f"{meaning}, by {words}", (label,))
        for label, words in _READ_LABELS.items()
        for name, (kind, meaning) in _READ_FIGURES.items()
    ),
    Metric(
        "alluxio_cache_simulated_hit_rate",
        GAUGE,
        LEADER,
        "the hit rate that recent reads would have had with caches of 0.5, 1, 2 and 4 times the size",
        ("size",),
    ),
    *(
        Metric(f"alluxio_quota_{name}_bytes", GAUGE, LEADER, f"{meaning}, by user or folder", ("kind", "name"))
        for name, meaning in (
            ("cached", "cached bytes that workers charge to a share"),
            ("unevictable", "the part of those that is pinned or has no other copy"),
            ("pinned", "lengths of pinned files times their minimum of copies"),
            ("cached_limit", "the quota for cached bytes"),
            ("pinned_limit", "the limit for pinned bytes"),
        )
    ),
    Metric("alluxio_quota_refused_pins_total", COUNTER, LEADER, "pins that a quota or a limit has not allowed"),
    Metric("Cluster.BytesReadLocal", COUNTER, LEADER, "bytes that clients read from a worker's files on their host"),
    Metric("Cluster.BytesReadRemote", COUNTER, LEADER, "bytes that workers sent over the network"),
    Metric("Cluster.BytesReadDomain", COUNTER, LEADER, "bytes that workers sent through a Unix socket"),
    Metric("Cluster.BytesReadDirect", COUNTER, LEADER, "bytes that were read from a worker within its process"),
    Metric("Cluster.BytesReadCache", COUNTER, LEADER, "bytes that workers sent from their caches"),
    Metric("Cluster.BytesReadUfsAll", COUNTER, LEADER, "bytes that workers read from all under storages"),
    Metric("Cluster.BytesReadPerUfs.UFS:<URI>", COUNTER, LEADER, "bytes that workers read from this under storage"),
    Metric("Cluster.BytesWrittenLocal", COUNTER, LEADER, "bytes that clients wrote into a worker's files themselves"),
    Metric("Cluster.BytesWrittenRemote", COUNTER, LEADER, "bytes that workers received over the network"),
    Metric("Cluster.BytesWrittenDomain", COUNTER, LEADER, "bytes that workers received through a Unix socket"),
    Metric("Cluster.BytesWrittenUfsAll", COUNTER, LEADER, "bytes that workers wrote to all under storages"),
    Metric("Cluster.BytesWrittenPerUfs.UFS:<URI>", COUNTER, LEADER, "bytes that workers wrote to this under storage"),
    *(
        Metric(
            f"Cluster.Bytes{name}Throughput",
            GAUGE,
            LEADER,
            f"bytes a minute of `Cluster.Bytes{name}{rest}`, over the last full minute",
        )
        for name, rest in _THROUGHPUTS.items()
    ),
    Metric("Cluster.HedgedReads", COUNTER, LEADER, "late reads that Python clients sent to a second worker"),
    Metric("Cluster.HedgedReadsWon", COUNTER, LEADER, "those in which the second worker answered first"),
    Metric("Cluster.LeaderId", TEXT, LEADER, "the leader, by the host and port of its journal"),
    Metric("Cluster.ActiveRpcReadCount", COUNTER, LEADER, "streams in which workers are read from"),
    Metric("Cluster.ActiveRpcWriteCount", COUNTER, LEADER, "streams in which workers are written to"),
    # --- the leading master
    Metric("Master.TotalPaths", GAUGE, LEADER, "files and folders in the namespace"),
    Metric("Master.BlockReplicaCount", GAUGE, LEADER, "copies of blocks on all workers"),
    Metric("Master.UniqueBlocks", GAUGE, LEADER, "blocks that workers have, each counted once"),
    Metric("Master.CachedBlockLocations", GAUGE, LEADER, "the same as `Master.BlockReplicaCount`"),
    Metric("Master.FilesToBePersisted", GAUGE, LEADER, "files to be written to the under storage"),
    Metric("Master.LostBlockCount", GAUGE, LEADER, "blocks that neither a responding worker nor an under storage has"),
    Metric(
        "Master.LostFileCount",
        GAUGE,
        LEADER,
        "files with such blocks, which cannot be read; evicted files do not count",
    ),
    Metric("Master.FilesInConflict", GAUGE, LEADER, "files that met another program's, and are kept aside"),
    Metric("Master.FilesPinned", GAUGE, LEADER, "files that are pinned"),
    Metric("Master.ReplicationLimitedFiles", GAUGE, LEADER, "files with a maximum number of copies"),
    Metric("Master.TTLInodes", GAUGE, LEADER, "files and folders with a time to live"),
    Metric("Master.ToRemoveBlockCount", GAUGE, LEADER, "copies of blocks that workers have yet to delete"),
    Metric("Master.ReplicaMgmtActiveJobSize", GAUGE, LEADER, "blocks whose number of copies is being corrected"),
    Metric("Master.InodeLockPoolSize", GAUGE, LEADER, "paths that long operations have locked, or wait for"),
    Metric("Master.AbsentCacheSize", GAUGE, LEADER, "paths that are known to be missing in their under storage"),
    Metric("Master.AbsentCacheHits", COUNTER, MASTER, "lookups of a missing path that this cache answered"),
    Metric("Master.AbsentCacheMisses", COUNTER, MASTER, "lookups of a missing path that queried the under storage"),
    Metric("Master.JobCount", GAUGE, LEADER, "running and recently finished jobs"),
    *(Metric(f"Master.{name}", GAUGE, LEADER, f"jobs that {what}") for name, what in _JOB_STATES.items()),
    *(
        Metric(f"Master.{name}", COUNTER, MASTER, f"{rpc} calls{' that succeeded' * (position == 1)}")
        for rpc, names in OPERATIONS.items()
        for position, name in enumerate(names)
    ),
    Metric("Master.FilesPersisted", COUNTER, MASTER, "files that were persisted after their creation"),
    Metric("Master.PathsForgotten", COUNTER, MASTER, "uncached files and folders that were dropped above the budget"),
    Metric("Master.FilesReverted", COUNTER, MASTER, "lost files that got their older, stored version back"),
    Metric("Master.AsyncPersistSuccess", COUNTER, MASTER, "the same as `Master.FilesPersisted`"),
    Metric("Master.AsyncPersistFileCount", COUNTER, MASTER, "the same as `Master.FilesPersisted`"),
    Metric(
        "Master.AsyncPersistBytesCopied",
        COUNTER,
        MASTER,
        "bytes that the leader has persisted itself, for official or older workers",
    ),
    Metric("Master.AsyncPersistFail", COUNTER, MASTER, "attempts to persist a file that failed; each is repeated"),
    Metric("Master.JobLoadSuccess", COUNTER, MASTER, "loads into the cache that succeeded"),
    Metric("Master.JobLoadFail", COUNTER, MASTER, "loads into the cache that failed, partly or completely"),
    Metric("Master.JobLoadBlockCount", COUNTER, MASTER, "blocks that were loaded into the cache by loads"),
    Metric("Master.JobLoadBlockFail", COUNTER, MASTER, "attempts of loads in which a worker refused a block"),
    *(Metric(f"Master.{name}", COUNTER, MASTER, what) for name, what in _JOB_TOTALS.items()),
    Metric("Master.JobLoadRate", GAUGE, LEADER, "average rate of the running loads, in bytes per second"),
    Metric("Master.MetadataSyncOpsCount", COUNTER, MASTER, "synchronisations of a path with its under storage"),
    Metric("Master.MetadataSyncSuccess", COUNTER, MASTER, "those that succeeded"),
    Metric("Master.MetadataSyncFail", COUNTER, MASTER, "those that failed, partly or completely"),
    Metric("Master.MetadataSyncNoChange", COUNTER, MASTER, "those that found no difference"),
    Metric("Master.MetadataSyncPathsSuccess", COUNTER, MASTER, "files and folders that they compared"),
    Metric("Master.MetadataSyncPathsFail", COUNTER, MASTER, "files and folders that they could not compare"),
    Metric("Master.MetadataSyncTimeMs", COUNTER, MASTER, "their total duration, in ms"),
    Metric("Master.RevalidationChecks", COUNTER, MASTER, "paths that were checked because of their maximum age"),
    Metric("Master.RevalidationListings", COUNTER, MASTER, "listings, or pages of them, that calls had to wait for"),
    Metric("Master.LeasedStatuses", COUNTER, MASTER, "statuses that were handed to workers, to answer readers with"),
    Metric("Master.LeaseRecalls", COUNTER, MASTER, "paths and folders that workers had to drop before a change"),
    Metric("Master.AdoptedObjects", COUNTER, MASTER, "objects of workers that a call has given an inode"),
    Metric("Master.LeaseExpiries", COUNTER, MASTER, "leases of silent workers whose end a change had to wait for"),
    Metric("Master.RevalidationAheadPages", COUNTER, MASTER, "pages of busy trees that were listed ahead of time"),
    Metric("Master.RevalidationBusyTrees", GAUGE, LEADER, "trees that are listed ahead of time"),
    Metric("Master.RevalidationsShared", COUNTER, MASTER, "calls that used the check or listing of another call"),
    Metric("Master.RevalidationChanges", COUNTER, MASTER, "paths that revalidations added, replaced or deleted"),
    Metric("Master.RevalidationFailures", COUNTER, MASTER, "revalidations that the under storage did not answer"),
    Metric(
        "Master.<Op>.UFS:<URI>.UFS_TYPE:<TYPE>",
        TIMER,
        LEADER,
        "calls of this kind to this under storage, such as `ListStatus`; for up to 20 under storages",
    ),
    Metric("Master.<Op>Failures.UFS:<URI>.UFS_TYPE:<TYPE>", COUNTER, LEADER, "calls of this kind that failed"),
    Metric("Master.PerUfsOp<Op>.UFS:<URI>", COUNTER, LEADER, "the number of these calls"),
    # --- every master
    Metric(
        "Master.system.status",
        TEXT,
        MASTER,
        "IDLE, ACTIVE, STRESSED or OVERLOADED: the share of the last second in which its event loop worked was below "
        "5 %, below 75 %, below 95 %, or above",
    ),
    Metric("Master.RpcQueueLength", GAUGE, MASTER, "changes that wait in the queue; reads never wait"),
    Metric("Master.RpcThreadActiveCount", GAUGE, MASTER, "calls in progress; they need no threads"),
    Metric("Master.StartTime", GAUGE, MASTER, "when the process started, ms since 1970"),
    Metric("Master.RoleId", GAUGE, MASTER, "0 leader, 1 candidate, 2 follower"),
    Metric("Master.LastGainPrimacyTime", GAUGE, MASTER, "when it last became the leader, ms since 1970; 0: never"),
    Metric("Master.LastLosePrimacyTime", GAUGE, MASTER, "when it last lost the leadership, ms since 1970; 0: never"),
    Metric("Master.AuditLogEntriesSize", GAUGE, MASTER, "records of the audit log that wait for the disk"),
    *(
        Metric(f"Master.JournalSequenceNumber.{part}", GAUGE, MASTER, "sequence number of the last change in its state")
        for part in JOURNALED_PARTS
    ),
    Metric(
        "Master.JournalCheckpointWarn",
        GAUGE,
        MASTER,
        "1 if snapshots fail: the newest is older than 3 days, and more than 2,000,000 entries were added since",
    ),
    Metric("Master.JournalLastAppliedCommitIndex", GAUGE, MASTER, "the last journal entry applied to its state"),
    Metric("Master.JournalFlushFailure", COUNTER, MASTER, "writes that failed on a full disk"),
    Metric(
        "Master.JournalLastCheckPointTime", GAUGE, MASTER, "when its newest snapshot was made, ms since 1970; 0: none"
    ),
    Metric("Master.JournalEntriesSinceCheckPoint", GAUGE, MASTER, "journal entries since the snapshot"),
    Metric(
        "Master.EmbeddedJournalSnapshotLastIndex",
        GAUGE,
        MASTER,
        "the last entry of the journal in the snapshot; -1: none",
    ),
    Metric("Master.JournalFreeBytes", GAUGE, MASTER, "bytes free on the disk of the journal"),
    Metric("Master.JournalFreePercent", GAUGE, MASTER, "free space on that disk in percent"),
    Metric("Master.JournalFreeBytesDevice<DEVICE>", GAUGE, MASTER, "the same as `Master.JournalFreeBytes`"),
    Metric("Master.JournalFreePercentDevice<DEVICE>", GAUGE, MASTER, "the same as `Master.JournalFreePercent`"),
    *(
        Metric(f"Master.EmbeddedJournalLastSnapshot{name}", GAUGE, MASTER, f"{what}; -1: none so far")
        for name, what in _SNAPSHOTS.items()
    ),
    Metric("Master.InodeCacheSize", GAUGE, MASTER, "files and folders in the cache in front of the state on disk"),
    Metric("Master.InodeCacheHits", COUNTER, MASTER, "lookups of a file or folder that this cache answered"),
    Metric("Master.InodeCacheMisses", COUNTER, MASTER, "lookups of a file or folder that had to read the state"),
    Metric("Master.InodeCacheHitRatio", GAUGE, MASTER, "share of lookups that this cache answered, 0 to 1"),
    Metric("Master.InodeCacheEvictions", COUNTER, MASTER, "files and folders that were evicted from this cache"),
    Metric("Master.LastBackupEntriesCount", GAUGE, MASTER, "entries of the last backup that this master completed"),
    Metric("Master.LastBackupTimeMs", GAUGE, MASTER, "how long that backup took, in ms"),
    Metric("Master.LastBackupRestoreCount", GAUGE, MASTER, "entries of the backup that this process restored; 0: none"),
    Metric("Master.LastBackupRestoreTimeMs", GAUGE, MASTER, "how long that took, in ms"),
    Metric("Master.JournalFlushTimer", TIMER, MASTER, "from proposing a journal entry until a quorum has it on disk"),
    Metric("Master.JournalGainPrimacyTimer", TIMER, MASTER, "from a won election to the first answer"),
    Metric("Master.TotalRpcs", TIMER, MASTER, "all calls"),
    Metric("Master.<Rpc>", TIMER, MASTER, "calls of this RPC"),
    Metric("Master.<Rpc>Failures", COUNTER, MASTER, "calls of this RPC that failed"),
    Metric("Master.<Rpc>InProgress", GAUGE, MASTER, "calls of this RPC that have not been answered yet"),
    Metric("alluxio_master_is_serving", GAUGE, MASTER, "1 on the master that answers clients, 0 on others"),
    Metric("alluxio_master_has_leader", GAUGE, MASTER, "1 while this master knows a leader"),
    Metric(
        "alluxio_problem",
        GAUGE,
        MASTER,
        "1 for each problem that this master has seen at most 30 s ago, and up to 5 of its servers",
        ("kind", "severity", "server"),
    ),
    Metric("alluxio_journal_term", GAUGE, MASTER, "the term; it grows with every election"),
    Metric("alluxio_journal_direct_links", GAUGE, MASTER, "always 0, since masters reach each other only by gRPC"),
    Metric("alluxio_journal_log_bytes", GAUGE, MASTER, "size of the journal's log on this master's disk"),
    Metric(
        "alluxio_journal_member_lag_entries",
        GAUGE,
        LEADER,
        "journal entries that this master does not have yet",
        ("member",),
    ),
    Metric(
        "alluxio_journal_member_silence_seconds",
        GAUGE,
        LEADER,
        "time since the leader last heard from this master",
        ("member",),
    ),
    Metric("alluxio_journal_fsync_seconds", HISTOGRAM, MASTER, "time to make journal entries durable on disk"),
    Metric(
        "alluxio_journal_commit_seconds", HISTOGRAM, MASTER, "from proposing an entry until a quorum has it on disk"
    ),
    Metric(
        "alluxio_failover_seconds",
        HISTOGRAM,
        MASTER,
        "from the last message of the previous leader to the first answer of this master",
    ),
    Metric(
        "alluxio_backups_total",
        COUNTER,
        MASTER,
        "backups that this master took, by result: Completed or Failed",
        ("result",),
    ),
    # --- masters and workers
    Metric("heap.used", GAUGE, BOTH, "memory that the process has allocated, without mapped files, in bytes"),
    Metric("heap.committed", GAUGE, BOTH, "the same as `heap.used`"),
    Metric("heap.max", GAUGE, BOTH, "memory that the process may use: the limit of its container, or all of the host"),
    Metric("heap.usage", GAUGE, BOTH, "`heap.used` as a share of `heap.max`, 0 to 1"),
    Metric("non-heap.used", GAUGE, BOTH, "memory with mapped files: libraries, and the state of a master"),
    Metric("non-heap.committed", GAUGE, BOTH, "the same as `non-heap.used`"),
    Metric("total.used", GAUGE, BOTH, "`heap.used` and `non-heap.used` together"),
    Metric("total.committed", GAUGE, BOTH, "the same as `total.used`"),
    Metric("total.max", GAUGE, BOTH, "the same as `heap.max`"),
    Metric("count", GAUGE, BOTH, "threads of the process"),
    Metric("uptime", GAUGE, BOTH, "ms since the process started"),
    Metric("name", TEXT, BOTH, "process id and host"),
    Metric("vendor", TEXT, BOTH, "name and version of the Python interpreter"),
    Metric("os.cpuLoad", GAUGE, BOTH, "share of the host's processors in use since the last reading, 0 to 1"),
    Metric("os.totalPhysicalMemory", GAUGE, BOTH, "memory of the host in bytes"),
    Metric("os.freePhysicalMemory", GAUGE, BOTH, "memory of the host that is not in use, not even for cached files"),
    Metric("os.maxFileCount", GAUGE, BOTH, "files and connections that the process may have open"),
    Metric("os.openFileCount", GAUGE, BOTH, "files and connections that it has open"),
    *(
        Metric(f"{instance}.Server.JvmPauseMonitor{name}", GAUGE, reported_by, what)
        for instance, reported_by in (("Master", MASTER), ("Worker", WORKER))
        for name, what in (
            ("InfoTimeExceeded", "how often its event loop was blocked for 1 to 10 s"),
            ("WarnTimeExceeded", "how often its event loop was blocked for more than 10 s"),
            ("TotalExtraTime", "total time for which its event loop was blocked, in ms"),
        )
    ),
    Metric(
        "alluxio_rpc_seconds", HISTOGRAM, BOTH, "duration of calls, and of streams from beginning to end", ("method",)
    ),
    Metric("alluxio_rpc_direct_calls_total", COUNTER, BOTH, "calls that came on a direct link instead of by gRPC"),
    Metric(
        "alluxio_rpc_queue_wait_seconds_total",
        COUNTER,
        BOTH,
        "time that calls waited for their turns under fair queueing; the first 50 users have labels",
        ("user",),
    ),
    Metric(
        "alluxio_certificate_expiry_timestamp_seconds",
        GAUGE,
        BOTH,
        "with TLS, when its `own` certificate and that of its `authority` expire, in seconds since 1970",
        ("certificate",),
    ),
    Metric("alluxio_rpc_failures_total", COUNTER, BOTH, "calls that failed", ("method", "code")),
    Metric("alluxio_ufs_limit_wait_seconds_total", COUNTER, BOTH, "time that requests waited for a storage's limits"),
    Metric("alluxio_ufs_hedges_total", COUNTER, BOTH, "stalled requests to buckets that were sent a second time"),
    Metric("alluxio_ufs_hedges_won_total", COUNTER, BOTH, "those in which the second request was answered first"),
    # --- workers
    Metric(
        "alluxio_storage_reads_total", COUNTER, WORKER, "requests to a storage that readers waited for", ("storage",)
    ),
    Metric("alluxio_storage_wait_seconds_total", COUNTER, WORKER, "their time, with that of the bytes", ("storage",)),
    Metric("alluxio_storage_retries_total", COUNTER, WORKER, "requests to a bucket that were repeated", ("storage",)),
    Metric("alluxio_storage_throttled_total", COUNTER, WORKER, "those that it had throttled", ("storage",)),
    Metric("Worker.CapacityTotal", GAUGE, WORKER, "bytes that this worker may use"),
    Metric("Worker.CapacityUsed", GAUGE, WORKER, "bytes in its cache"),
    Metric("Worker.CapacityFree", GAUGE, WORKER, "bytes that are free"),
    Metric("Worker.CapacityTotalTier<TIER>", GAUGE, WORKER, "bytes that this worker may use on this tier"),
    Metric("Worker.CapacityUsedTier<TIER>", GAUGE, WORKER, "bytes in its cache on this tier"),
    Metric("Worker.CapacityFreeTier<TIER>", GAUGE, WORKER, "bytes that are free on this tier"),
    Metric("Worker.BlocksCached", GAUGE, WORKER, "blocks in its cache"),
    Metric("Worker.BlocksAccessed", COUNTER, WORKER, "blocks that were opened"),
    Metric("Worker.BlocksReadLocal", COUNTER, WORKER, "blocks that clients on this host read from its files"),
    Metric("Worker.BlocksReadRemote", COUNTER, WORKER, "blocks that it sent"),
    Metric("Worker.BlocksReadUfs", COUNTER, WORKER, "blocks that it had to read from an under storage"),
    Metric("Worker.BlocksEvicted", COUNTER, WORKER, "evicted blocks"),
    Metric("Worker.BlocksDeleted", COUNTER, WORKER, "blocks that were deleted with their files"),
    Metric("Worker.BlocksCancelled", COUNTER, WORKER, "blocks that a client began and aborted"),
    Metric("Worker.BlocksLost", COUNTER, WORKER, "blocks that were damaged, or on a disk that failed"),
    Metric("Worker.PiecesDamaged", COUNTER, WORKER, "pieces of blocks, 16 kB each, that did not match their checksums"),
    Metric("Worker.PiecesMended", COUNTER, WORKER, "those that it replaced from a replica or the under storage"),
    Metric("Worker.BytesScrubbed", COUNTER, WORKER, "bytes that it read only to compare them with their checksums"),
    Metric("Worker.BlocksPromoted", COUNTER, WORKER, "blocks that moved to another medium"),
    Metric("Worker.CacheRequests", COUNTER, WORKER, "requests to cache a block in the background"),
    Metric("Worker.CacheRequestsAsync", COUNTER, WORKER, "those whose sender does not wait"),
    Metric("Worker.CacheRequestsSync", COUNTER, WORKER, "those whose sender waits for the block"),
    Metric("Worker.CacheRejectedBlocks", COUNTER, WORKER, "those that were refused because too many were waiting"),
    Metric("Worker.CacheUfsBlocks", COUNTER, WORKER, "blocks that it started to load from an under storage for them"),
    Metric("Worker.CacheRemoteBlocks", COUNTER, WORKER, "blocks that it started to copy from another worker for them"),
    Metric("Worker.CacheSucceededBlocks", COUNTER, WORKER, "blocks that were cached in the background"),
    Metric("Worker.CacheBlocksSize", COUNTER, WORKER, "bytes of those blocks"),
    Metric("Worker.CacheFailedBlocks", COUNTER, WORKER, "blocks that could not be cached in the background"),
    Metric("Worker.FilesPersisted", COUNTER, WORKER, "files that it wrote to an under storage for a master"),
    Metric("Worker.BytesReadDirect", COUNTER, WORKER, "bytes that were read within its process"),
    Metric("Worker.BytesReadRemote", COUNTER, WORKER, "bytes that it sent"),
    Metric("Worker.BytesReadCache", COUNTER, WORKER, "bytes that it sent from its cache"),
    Metric("Worker.BytesReadPerUfs.UFS:<URI>", COUNTER, WORKER, "bytes that it read from this under storage"),
    Metric("Worker.BytesWrittenDirect", COUNTER, WORKER, "bytes that clients on this host wrote into its files"),
    Metric("Worker.BytesWrittenRemote", COUNTER, WORKER, "bytes that it received"),
    Metric("Worker.BytesWrittenPerUfs.UFS:<URI>", COUNTER, WORKER, "bytes that it wrote to this under storage"),
    Metric("Worker.ActiveClients", GAUGE, WORKER, "blocks that clients are reading or writing"),
    Metric("Worker.ActiveOperations", GAUGE, WORKER, "those, and blocks that are being cached in the background"),
    Metric("Worker.ActiveRpcReadCount", GAUGE, WORKER, "streams in which it is read from"),
    Metric("Worker.ActiveRpcWriteCount", GAUGE, WORKER, "streams in which it is written to"),
    Metric("Worker.MasterRegistrationSuccessCount", COUNTER, WORKER, "how often it registered with a master"),
    Metric("alluxio_worker_is_registered", GAUGE, WORKER, "1 while this worker is registered with the leader"),
    Metric("alluxio_worker_serving_processes", GAUGE, WORKER, "processes that serve its port, with the main one"),
    Metric("alluxio_worker_serving_processes_ended_total", COUNTER, WORKER, "serving processes that ended or hung"),
)

_VARIABLE = re.compile("<[^>]*>")
_EXACT = {metric.name: metric for metric in METRICS if "<" not in metric.name}
# Longer ones say more: `Master.<Rpc>Failures` before `Master.<Rpc>`.
_PATTERNS = [
    (re.compile(".+".join(map(re.escape, _VARIABLE.split(metric.name)))), metric)
    for metric in sorted(METRICS, key=lambda metric: -len(_VARIABLE.sub("", metric.name)))
    if "<" in metric.name
]


@lru_cache(maxsize=4096)
def known(name: str) -> Metric | None:
    """Return the definition of a metric, None if it is not in the table."""
    if name in _EXACT:
        return _EXACT[name]
    return next((metric for pattern, metric in _PATTERNS if pattern.fullmatch(name)), None)
