"""The counters of this worker, and the part of them that heartbeats report.

Counters are sent as differences since the last successful report to each master; zero differences are left out. Names
have no instance prefix on the wire; the page of this worker and `report` add `Worker.`.

Each request is counted once, by `add_hits` or `count_read`, and `count_fetch` counts all bytes that come from an under
storage. These also count by user and file, which masters turn into hits and bytes saved (`obs/read_counts.py`).
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from itertools import zip_longest

from pyalluxio.ids import SEQUENCE_MAX, first_block_id
from pyalluxio.obs.read_counts import (
    OWNED,
    ROWS_AFTER_THINNING,
    SIZE_FACTORS,
    TO_CACHE,
    TO_STORAGE,
    Kind,
    Origin,
    ReadCounts,
)
from pyalluxio.obs.request_id import current_user
from pyalluxio.ufs.limits import REQUESTS
from pyalluxio.wire.blocks.checksums import SPAN_BYTES
from pyalluxio.wire.gen import cache_use_pb2 as pb
from pyalluxio.worker.store import BlockStore
from pyalluxio.worker.store.miss_curve import MissCurve

Key = tuple[str, str]  # counter name, UFS uri or ""

BYTES_READ_DIRECT = "BytesReadDirect"
BYTES_READ_REMOTE = "BytesReadRemote"
BYTES_READ_CACHE = "BytesReadCache"
BYTES_READ_PER_UFS = "BytesReadPerUfs"
BYTES_WRITTEN_REMOTE = "BytesWrittenRemote"
BYTES_WRITTEN_DIRECT = "BytesWrittenDirect"
BYTES_WRITTEN_PER_UFS = "BytesWrittenPerUfs"
BLOCKS_ACCESSED = "BlocksAccessed"
BLOCKS_CANCELLED = "BlocksCancelled"
BLOCKS_DELETED = "BlocksDeleted"
BLOCKS_READ_REMOTE = "BlocksReadRemote"
BLOCKS_READ_UFS = "BlocksReadUfs"
BLOCKS_READ_LOCAL = "BlocksReadLocal"
CACHE_REQUESTS = "CacheRequests"
CACHE_REQUESTS_ASYNC = "CacheRequestsAsync"
CACHE_REQUESTS_SYNC = "CacheRequestsSync"
CACHE_REMOTE_BLOCKS = "CacheRemoteBlocks"
CACHE_UFS_BLOCKS = "CacheUfsBlocks"
CACHE_SUCCEEDED_BLOCKS = "CacheSucceededBlocks"
CACHE_FAILED_BLOCKS = "CacheFailedBlocks"
CACHE_REJECTED_BLOCKS = "CacheRejectedBlocks"
CACHE_BLOCKS_SIZE = "CacheBlocksSize"
PIECES_DAMAGED = "PiecesDamaged"
PIECES_MENDED = "PiecesMended"
BYTES_SCRUBBED = "BytesScrubbed"
FILES_PERSISTED = "FilesPersisted"
REGISTRATIONS = "MasterRegistrationSuccessCount"

# A master looks up the file of each row.
BATCH_ROWS_MAX = 256

_CLUSTER_WIDE = frozenset(
    {BYTES_READ_DIRECT, BYTES_READ_REMOTE, BYTES_READ_CACHE, BYTES_READ_PER_UFS}
    | {BYTES_WRITTEN_REMOTE, BYTES_WRITTEN_PER_UFS}
)

# Monitoring gets these even before the first is counted.
ALWAYS_REPORTED = (
    BYTES_READ_DIRECT,
    BYTES_READ_REMOTE,
    BYTES_READ_CACHE,
    BYTES_WRITTEN_REMOTE,
    BYTES_WRITTEN_DIRECT,
    BLOCKS_ACCESSED,
    BLOCKS_CANCELLED,
    BLOCKS_DELETED,
    BLOCKS_READ_REMOTE,
    BLOCKS_READ_UFS,
    BLOCKS_READ_LOCAL,
    CACHE_REQUESTS,
    CACHE_REQUESTS_ASYNC,
    CACHE_REQUESTS_SYNC,
    CACHE_REMOTE_BLOCKS,
    CACHE_UFS_BLOCKS,
    CACHE_SUCCEEDED_BLOCKS,
    CACHE_FAILED_BLOCKS,
    CACHE_REJECTED_BLOCKS,
    CACHE_BLOCKS_SIZE,
    PIECES_DAMAGED,
    PIECES_MENDED,
    BYTES_SCRUBBED,
    FILES_PERSISTED,
    REGISTRATIONS,
)


class WorkerMetrics:
    """Counters of one worker; used from its event loop only."""

    def __init__(self) -> None:
        self.active_reads = 0
        self.active_writes = 0
        # Blocks whose files clients access directly, and blocks that are being cached in the background.
        self.active_local = 0
        self.active_caching = 0
        self.received_block_bytes = 0  # of the blocks that clients have sent and committed
        self._counters: dict[Key, int] = {}
        self._reports: list[ReportedCounters] = []
        self.reads = ReadCounts[int]()  # those that no `ReportedCounters` has yet
        self._store: BlockStore | None = None
        # Brings the counters and `active_reads` up to date: see `hit_log`.
        self.count_hits: Callable[[], None] = lambda: None

    def watch(self, store: BlockStore) -> None:
        """Simulate other sizes of a cache from now on, beginning with the blocks that it has."""
        capacity_bytes = sum(store.capacity_bytes_on_tiers().values()) or store.quota_bytes
        store.curve = MissCurve(capacity_bytes, SIZE_FACTORS, SPAN_BYTES, is_lru=store.policy.is_lru)
        for part in store.parts():
            store.curve.note_found(part)
        self._store = store

    def add(self, name: str, amount: int = 1, ufs: str = "") -> None:
        key = (name, ufs)
        self._counters[key] = self._counters.get(key, 0) + amount

    def count_read(
        self,
        block_id: int,
        block_bytes: int,
        offset: int,
        hit_bytes: int,
        miss_bytes: int = 0,
        *,
        is_copy: bool = False,
    ) -> None:
        """Count the bytes that were sent for one request, for the user of the current call.

        block_bytes  the length of the whole block; `offset` is where the request begins in it
        hit_bytes    those that were in the cache when they were requested; the reader waited for the others
        is_copy      the reader is another server, so these are neither hits nor misses of a user
        """
        self.add(BYTES_READ_REMOTE, hit_bytes + miss_bytes)
        self.add(BYTES_READ_CACHE, hit_bytes)
        if is_copy:
            return
        user, file_id = current_user(), block_id | SEQUENCE_MAX
        if hit_bytes:
            self.reads.add(user, Kind.HIT, file_id, hit_bytes)
        if miss_bytes:
            self.reads.add(user, Kind.MISS, file_id, miss_bytes)

    def add_hits(self, hits: Sequence[tuple[str, int, int, int]]) -> None:
        """Count requests that the cache has answered, each with its user, block id, block length and bytes sent."""
        add, kind, sum_bytes = self.reads.add, Kind.HIT, 0
        for user, block_id, _, sent_bytes in hits:
            if sent_bytes:
                add(user, kind, block_id | SEQUENCE_MAX, sent_bytes)
                sum_bytes += sent_bytes
        self.add(BYTES_READ_REMOTE, sum_bytes)
        self.add(BYTES_READ_CACHE, sum_bytes)
        self.add(BLOCKS_ACCESSED, len(hits))
        self.add(BLOCKS_READ_REMOTE, len(hits))

    def count_local(self, block_id: int, length_bytes: int, *, is_exact: bool) -> None:
        """Count a block whose file a client on this host reads by itself.

        is_exact  the client has reported these bytes. Otherwise they are the block's length, and the client reports
                  only its sum, to the leader.
        """
        if length_bytes:
            self.reads.add(current_user(), Kind.HIT if is_exact else Kind.OPENED, block_id | SEQUENCE_MAX, length_bytes)

    def count_fetch(self, block_id: int, length_bytes: int, mount_uri: str, user: str | None = None) -> None:
        """Count bytes that came from an under storage: for a reader, ahead of one, for a load, or to mend a block.

        user  for whom; by default the user of the call that has started the current task
        """
        self.add(BYTES_READ_PER_UFS, length_bytes, mount_uri)
        if length_bytes:
            self.reads.add(
                current_user() if user is None else user, Kind.FETCHED, block_id | SEQUENCE_MAX, length_bytes
            )

    def value(self, name: str, ufs: str = "") -> int:
        self.count_hits()
        return self._counters.get((name, ufs), 0)

    def values(self) -> Mapping[Key, int]:
        self.count_hits()
        return self._counters

    def open_reports(self) -> ReportedCounters:
        """Return a new record of the values reported to one master."""
        reports = ReportedCounters(self._counters, self._hand_out, self._traffic)
        self._reports.append(reports)
        return reports

    def _traffic(self) -> Counter[str]:
        cached_bytes = self.received_block_bytes + self._counters.get((BYTES_WRITTEN_DIRECT, ""), 0)
        stored_bytes = sum(count for (name, _), count in self._counters.items() if name == BYTES_WRITTEN_PER_UFS)
        return Counter({TO_CACHE: cached_bytes, TO_STORAGE: stored_bytes, **REQUESTS})

    def close_reports(self, reports: ReportedCounters) -> None:
        self._reports.remove(reports)

    def _hand_out(self) -> None:
        """Pass the latest reads on to the reports for all masters."""
        self.count_hits()
        store, reads = self._store, ReadCounts[Origin]()
        self.reads.thin(ROWS_AFTER_THINNING)
        for user, kind, files in self.reads:
            for file_id, count in files.items():
                folder = "" if store is None else store.unreported.folder_of(first_block_id(file_id))
                reads.add(user, kind, (OWNED if folder else file_id, folder), count)
        reads.thin(BATCH_ROWS_MAX)
        simulated = [] if store is None else store.curve.take(sum(each.pinned_bytes for each in store.directories))
        for reports in self._reports:
            reports.add_reads(reads, simulated)
        self.reads.clear()

    def clear(self) -> None:
        """Reset all counters; unreported values are lost, as ClearMetrics requires."""
        self.count_hits()
        self._counters.clear()
        self._hand_out()
        for reports in self._reports:
            reports.clear()


class ReportedCounters:
    """The values of the cluster-wide counters that were reported to one master."""

    def __init__(
        self, counters: Mapping[Key, int], collect_reads: Callable[[], None], traffic: Callable[[], Counter[str]]
    ) -> None:
        self._counters = counters
        self._reported: dict[Key, int] = {}
        self._collect_reads = collect_reads
        self._traffic, self._batched_traffic = traffic, traffic()
        self._reads = ReadCounts[Origin]()
        self._simulated: list[float] = []  # see `MissCurve.take`
        self._batch: pb.ReadBatch | None = None  # sent, and not acknowledged
        self._batch_count = 0
        self.rows_max = BATCH_ROWS_MAX  # fewer in a large cluster

    def add_reads(self, reads: ReadCounts[Origin], simulated: Sequence[float]) -> None:
        self._reads.add_all(reads)
        self._simulated = [sum(pair) for pair in zip_longest(self._simulated, simulated, fillvalue=0.0)]

    def read_batch(self) -> pb.ReadBatch:
        """Return the reads for the next report: the same ones until `mark`, since the master may have them already."""
        if self._batch is not None:
            return self._batch
        self._collect_reads()
        before, self._batched_traffic = self._batched_traffic, self._traffic()
        traffic = self._batched_traffic - before
        if not (self._reads.row_count or self._simulated or traffic):
            return pb.ReadBatch()
        self._batch_count += 1
        self._batch = batch = pb.ReadBatch(number=self._batch_count, traffic=traffic)
        self._reads.thin(min(self.rows_max, BATCH_ROWS_MAX))
        for user, kind, files in self._reads:
            message = batch.files.add(user=user, kind=kind, counts=files.values())
            message.fileIds.extend(file_id for file_id, _ in files)
            if any(folders := [folder for _, folder in files]):
                message.folders.extend(folders)
        if self._simulated:
            batch.simulatedBytes = self._simulated[0]
            batch.simulatedMisses.extend(self._simulated[1:])
        self._reads.clear()
        self._simulated = []
        return batch

    def differences(self) -> dict[Key, int]:
        """Return how much the counters increased since the last `mark`."""
        return {
            key: value - self._reported.get(key, 0)
            for key, value in self._counters.items()
            if key[0] in _CLUSTER_WIDE and value != self._reported.get(key, 0)
        }

    def mark(self, differences: Mapping[Key, int]) -> None:
        """Record that the master has received these differences, and the batch of reads."""
        self._batch = None
        for key, difference in differences.items():
            self._reported[key] = self._reported.get(key, 0) + difference

    def clear(self) -> None:
        self._reported.clear()
        self._reads.clear()
        self._simulated, self._batch = [], None
