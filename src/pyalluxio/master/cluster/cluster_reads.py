"""The reads of a cluster, summed by mount, top-level folder, user and worker. No I/O, clock or randomness.

Workers report bytes by user and file (`obs/read_counts.py`). The total, the user and the worker get them at once. They
then wait until `cache_use.py` has looked up where each file is.

Official and older clients do not report to a worker how much they read in its block files. They report one sum to the
leader, and workers report which blocks each user has opened. The sum is divided in proportion to those blocks.

Official and older workers report only their sums, which belong to no folder and no user.

Mounts report by file what the page cache of their host has served. These hits belong to no worker.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Hashable, Iterator, Mapping
from itertools import chain, islice, repeat
from typing import Any, Generic, NamedTuple, TypeVar

from msgspec import Struct

from pyalluxio.obs.read_counts import (
    NAME_CHARS_MAX,
    OTHER_USER,
    PAGE_CACHE_ROWS_MAX,
    REQUEST_KINDS,
    SIZE_FACTORS,
    TO_CACHE,
    TO_STORAGE,
    USERS_MAX,
    Kind,
    Origin,
    ReadCounts,
)
from pyalluxio.runtime.bounded_map import BoundedMap
from pyalluxio.wire.leases import PATH_BYTES_MAX

K = TypeVar("K", bound=Hashable)

# Of each table; each row is a label value for Prometheus.
ROWS_MAX = 50
WORKERS_MAX = 1_000
AGE_INTERVAL_MS = 60_000
REPLACEMENTS_MAX = 10  # in one such interval, so that labels do not change all the time
# A client's sum waits for the reports of the workers whose blocks it has opened.
SUM_WAITS_MS = 1_500
OPENED_MAX = 200  # places or workers that are remembered for one user
SESSIONS_MAX = 10_000
# The curve forgets half of its reads whenever they reach this multiple of the cluster's capacity.
CURVE_MEMORY = 16


Folder = int | str  # the id of its inode, or its path while it has none


class Place(NamedTuple):
    """The inode id of a file's mount point, and the folder right below it, or else the mount point again."""

    mount_id: int
    folder_id: Folder


class Use(Struct, gc=False):
    """Bytes since the counters began. `recent_bytes` is their sum, but halved every minute."""

    hit_bytes: int = 0
    miss_bytes: int = 0
    fetched_bytes: int = 0
    recent_bytes: int = 0

    def add(self, kind: int, count: int) -> None:
        self.recent_bytes += count
        if kind == Kind.HIT:
            self.hit_bytes += count
        elif kind == Kind.MISS:
            self.miss_bytes += count
        else:
            self.fetched_bytes += count

    def include(self, other: Use) -> None:
        self.hit_bytes += other.hit_bytes
        self.miss_bytes += other.miss_bytes
        self.fetched_bytes += other.fetched_bytes
        self.recent_bytes += other.recent_bytes


class UseTable(Generic[K]):
    """A bounded number of rows. When it is full, a new key replaces a row that has been less active than it is.

    other    the bytes that have no key, or whose key has no row
    retired  the sum of the rows that were removed
    """

    def __init__(self, rows_max: int) -> None:
        self.rows: dict[K, Use] = {}
        self.other = Use()
        self.retired = Use()
        self._rows_max = rows_max
        self._replacements = 0

    def add(self, key: K | None, use: Use) -> None:
        if key is None or not (key in self.rows or self._make_room(use.recent_bytes)):
            self.other.include(use)
        else:
            self.rows.setdefault(key, Use()).include(use)

    def _make_room(self, new_bytes: int) -> bool:
        if len(self.rows) < self._rows_max:
            return True
        if self._replacements >= REPLACEMENTS_MAX:
            return False
        quietest = min(self.rows, key=lambda each: self.rows[each].recent_bytes)
        if self.rows[quietest].recent_bytes >= new_bytes:
            return False
        self._replacements += 1
        self.retire(quietest)
        return True

    def retire(self, key: K) -> None:
        if key in self.rows:
            self.retired.include(self.rows.pop(key))

    def age(self) -> None:
        self._replacements = 0
        for use in self.rows.values():
            use.recent_bytes //= 2


class _Opened(Generic[K]):
    """Where each user has opened blocks: since their last sum, or else before it, since a long read opens nothing."""

    def __init__(self) -> None:
        self._fresh: dict[str, Counter[K | None]] = {}
        self._earlier: BoundedMap[str, Counter[K | None]] = BoundedMap(USERS_MAX)

    def add(self, user: str, key: K | None, count: int) -> None:
        if user in self._fresh or len(self._fresh) < USERS_MAX:
            weights = self._fresh.setdefault(user, Counter())
            if key in weights or len(weights) < OPENED_MAX:
                weights[key] += count

    def divide(self, user: str, count: int) -> dict[K | None, int]:
        """Return the shares of a user's sum; all of it under None if no opened block is known."""
        self._turn(user)
        weights = self._earlier.get(user) or Counter({None: 1})
        shares, rest = {}, weights.total()
        for key, weight in weights.items():
            shares[key] = share = count * weight // rest
            count, rest = count - share, rest - weight
        return shares

    def age(self) -> None:
        """Keep blocks that no sum has followed from counting for the user's next job."""
        for user in list(self._fresh):
            self._turn(user)

    def _turn(self, user: str) -> None:
        if user in self._fresh:
            self._earlier[user] = self._fresh.pop(user)


class ClusterReads:
    """The tables of one master."""

    def __init__(self, now_ms: int) -> None:
        # The last batch that was counted, by the session of its worker.
        self._batch_numbers: BoundedMap[int, int] = BoundedMap(SESSIONS_MAX)
        self.clear(now_ms)

    def clear(self, now_ms: int) -> None:
        self.since_ms = self._aged_ms = now_ms
        self.total = Use()
        self.traffic = dict.fromkeys((TO_CACHE, TO_STORAGE, *REQUEST_KINDS), 0)
        self.page_cache_opens = self.page_cache_bytes = 0
        self.mounts: UseTable[Folder] = UseTable(ROWS_MAX)
        self.folders: UseTable[Folder] = UseTable(ROWS_MAX)
        self.users: UseTable[str] = UseTable(ROWS_MAX)
        self.workers: UseTable[int] = UseTable(WORKERS_MAX)
        self.waiting = ReadCounts[Origin]()
        self._fetchers: dict[Folder, Counter[str]] = {}  # fetched bytes by folder and user, of those that have rows
        self._opened_places: _Opened[Place] = _Opened()
        self._opened_workers: _Opened[int] = _Opened()
        self._new_sums: Counter[str] = Counter()
        self._sums: list[tuple[int, Counter[str]]] = []  # with the time at which they are due
        self._simulated_bytes = 0.0
        self._simulated_misses = [0.0] * len(SIZE_FACTORS)

    def take_batch(self, worker_id: int, session: int, batch: Any) -> None:
        """Count a worker's `ReadBatch`, unless it was counted before."""
        if batch.number <= self._batch_numbers.get(session, 0):
            return
        self._batch_numbers[session] = batch.number
        for name, count in batch.traffic.items():
            if name in self.traffic and count > 0:
                self.traffic[name] += count
        users: defaultdict[str, Use] = defaultdict(Use)
        for files in batch.files:
            user, kind, sum_bytes = files.user, files.kind, 0
            if not 0 <= kind < len(Kind):  # from a newer worker
                continue
            for origin, count in _counts_in(files):
                if count > 0:
                    self.waiting.add(user, kind, origin, count)
                    sum_bytes += count
            if kind != Kind.OPENED:
                users[user].add(kind, sum_bytes)
            elif sum_bytes:
                self._opened_workers.add(user, worker_id, sum_bytes)
        for user, use in users.items():
            self._add_user(user, use)
            self.workers.add(worker_id, use)
        if batch.simulatedBytes > 0 and len(batch.simulatedMisses) == len(SIZE_FACTORS):
            self._simulated_bytes += batch.simulatedBytes
            for position, missed in enumerate(batch.simulatedMisses):
                self._simulated_misses[position] += missed

    def take_worker_sum(self, worker_id: int, use: Use) -> None:
        """Count the bytes of a worker that reports neither users nor files."""
        if use.recent_bytes:
            self._add_user(OTHER_USER, use)
            self.workers.add(worker_id, use)
            self._add_places({None: use})

    def _add_user(self, user: str, use: Use) -> None:
        self.total.include(use)
        self.users.add(user if _has_row(user) else None, use)

    def take_client_sum(self, user: str, count: int) -> None:
        """Count bytes that a client has read in block files, without reporting them to the workers."""
        self._add_user(user, _hits(count))
        is_kept = len(user) <= NAME_CHARS_MAX and (user in self._new_sums or len(self._new_sums) < USERS_MAX)
        self._new_sums[user if is_kept else OTHER_USER] += count

    def take_page_cache_hits(self, user: str, hits: Any) -> None:
        """Count a mount's `PageCacheHits`."""
        sum_bytes = 0
        for (file_id, folder), count in islice(_counts_in(hits), PAGE_CACHE_ROWS_MAX + 1):
            if 0 < count < 1 << 53:
                self.waiting.add(user, Kind.HIT, (max(0, file_id), folder), count)
                sum_bytes += count
        if sum_bytes:
            self._add_user(user, _hits(sum_bytes))
            self.page_cache_opens += max(0, hits.opens)
            self.page_cache_bytes += sum_bytes

    def place(self, counts: ReadCounts[Origin], places: Mapping[Origin, Place]) -> None:
        """Add counts that were waiting to the rows of their files' mounts and folders."""
        uses: defaultdict[Place | None, Use] = defaultdict(Use)
        for user, kind, files in counts:
            for origin, count in files.items():
                place = places.get(origin)
                if kind == Kind.OPENED:
                    self._opened_places.add(user, place, count)
                else:
                    uses[place].add(kind, count)
        self._add_places(uses)
        for user, kind, files in counts:
            for origin, count in files.items() if kind == Kind.FETCHED and user in self.users.rows else ():
                if (place := places.get(origin)) is not None and place.folder_id in self.folders.rows:
                    self._fetchers.setdefault(place.folder_id, Counter())[user] += count

    def identify(self, path: str, folder_id: int) -> None:
        """Continue the row of a folder under the id of the inode that it has got."""
        self.folders.add(folder_id, self.folders.rows.pop(path))
        if path in self._fetchers:
            self._fetchers.setdefault(folder_id, Counter()).update(self._fetchers.pop(path))

    def cached_by_user(self, owners: Mapping[tuple[Folder, str], int]) -> Counter[str]:
        """Divide cached bytes, given by folder and owner, among users.

        Objects in a bucket have no owner, and no block records who has asked for it. So the bytes of a folder count for
        the users who have fetched from it, in proportion, and only what exceeds their fetches counts for the owners.
        """
        in_folders: Counter[Folder] = Counter()
        for (folder_id, _), count in owners.items():
            in_folders[folder_id] += count
        users: Counter[str] = Counter()
        left = dict(in_folders)
        for folder_id, fetchers in self._fetchers.items():
            fetched_bytes = fetchers.total()
            shared_bytes = min(fetched_bytes, in_folders[folder_id])
            left[folder_id] = in_folders[folder_id] - shared_bytes
            for user, count in fetchers.items():
                users[user] += shared_bytes * count // fetched_bytes
        for (folder_id, owner), count in owners.items():
            if _has_row(owner):
                users[owner] += count * left[folder_id] // in_folders[folder_id]
        return +users

    def _add_places(self, uses: Mapping[Place | None, Use]) -> None:
        for table, position in ((self.mounts, 0), (self.folders, 1)):
            sums: defaultdict[Folder | None, Use] = defaultdict(Use)
            for place, use in uses.items():
                sums[None if place is None else place[position]].include(use)
            for key in sorted(sums, key=lambda each: -sums[each].recent_bytes):
                table.add(key, sums[key])

    def upkeep(self, now_ms: int, capacity_bytes: int) -> None:
        """Divide the sums of clients that are due, and let old reads lose their weight."""
        if self._new_sums:
            self._sums.append((now_ms + SUM_WAITS_MS, self._new_sums))
            self._new_sums = Counter()
        while self._sums and not 0 < self._sums[0][0] - now_ms <= SUM_WAITS_MS:  # the clock may have been set back
            for user, count in self._sums.pop(0)[1].items():
                shares = self._opened_places.divide(user, count)
                self._add_places({place: _hits(share) for place, share in shares.items()})
                for worker_id, share in self._opened_workers.divide(user, count).items():
                    self.workers.add(worker_id, _hits(share))
        if not 0 <= now_ms - self._aged_ms < AGE_INTERVAL_MS:
            self._aged_ms = now_ms
            for part in (
                self.mounts,
                self.folders,
                self.users,
                self.workers,
                self._opened_places,
                self._opened_workers,
            ):
                part.age()
            self._fetchers = {
                folder_id: Counter({user: count for user, count in fetchers.items() if user in self.users.rows})
                for folder_id, fetchers in self._fetchers.items()
                if folder_id in self.folders.rows
            }
        if self._simulated_bytes > CURVE_MEMORY * capacity_bytes > 0:
            self._simulated_bytes /= 2
            self._simulated_misses = [missed / 2 for missed in self._simulated_misses]

    def hit_rate(self) -> float:
        """Return the share of the bytes that users have read which were in a cache; 0.0 before the first read."""
        read_bytes = self.total.hit_bytes + self.total.miss_bytes
        return self.total.hit_bytes / read_bytes if read_bytes else 0.0

    def curve(self) -> dict[float, float]:
        """Return the hit rate that recent reads would have had, by the factor of the cache's size; {} without any."""
        if not self._simulated_bytes:
            return {}
        pairs = zip(SIZE_FACTORS, self._simulated_misses, strict=True)
        return {factor: min(1.0, max(0.0, 1 - missed / self._simulated_bytes)) for factor, missed in pairs}


def _counts_in(message: Any) -> Iterator[tuple[Origin, int]]:
    folders = chain((folder[:PATH_BYTES_MAX] for folder in message.folders), repeat(""))
    return zip(zip(message.fileIds, folders, strict=False), message.counts, strict=False)


def _hits(count: int) -> Use:
    return Use(hit_bytes=count, recent_bytes=count)


def _has_row(user: str) -> bool:
    """Return whether a user's name can be that of a row; "other" is the label of all the rest."""
    return user not in (OTHER_USER, "other") and len(user) <= NAME_CHARS_MAX
