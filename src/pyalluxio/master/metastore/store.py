"""The state in LMDB: one file, one writer, readers that never wait.

Rule 1: a write transaction begins, runs and ends on one thread; LMDB binds it to that thread.
Rule 2: a read transaction lives for one answer or one page, never across an `await`: an old reader makes the file grow.
Rule 3: nothing is fsynced per commit. The Raft log is the truth; `store_marker` shows at start whether this copy may
        be used.

Inodes, the mount table and the counters are decoded once per transaction, changed as objects, and encoded at the
commit, so a thousand creates in one directory write its record once. After the commit they stay decoded, for reads and
for the next transactions.
"""

from __future__ import annotations

import asyncio
import fcntl
import math
import os
import struct
import threading
from collections.abc import AsyncIterator, Callable, Generator, Iterable, Iterator
from contextlib import asynccontextmanager, closing, suppress
from itertools import islice
from pathlib import Path
from types import TracebackType
from typing import Any, TypeVar

import lmdb

from pyalluxio.errors import DataLoss, InvariantViolated
from pyalluxio.master.metastore.inode_codec import is_persisted_as, may_be_unpersisted
from pyalluxio.master.metastore.store_reserve import StoreReserve
from pyalluxio.master.metastore.table_codec import CODECS, TEXT_BYTES_MAX
from pyalluxio.master.state.inode import Inode
from pyalluxio.master.state.tx import COUNTERS, EDGES, INODES, MOUNTS, TABLES, StoreFailed, Table
from pyalluxio.runtime.bounded_map import BoundedMap
from pyalluxio.runtime.descriptor_reserve import using_reserve

K = TypeVar("K")
V = TypeVar("V")

MAP_SIZE_BYTES = 1 << 40  # address space only: the file is sparse and grows with what it holds
READERS_MAX = 1024
IN_USE_INTERVAL_S = 0.02
REST_CHECKS_MAX = 500
COPY_PART_BYTES = 256 << 10
CACHED_INODES_MAX = 15_000  # about 12 MB
CACHED_EDGES_MAX = 1_000
# By the reads of one view: a listing of a large folder would otherwise evict every inode, its own later ones included.
EVICTIONS_MAX = 100
# Skipping this many records of inodes takes about as long as decoding one.
SKIPS_PER_READ = 10

_UNREAD: Any = object()
ROWS_AT_ONCE = 10_000
_OBJECTS = (INODES, MOUNTS, COUNTERS)  # written at the commit


class LmdbStore:
    """The tables of the state in an LMDB environment under `folder`."""

    def __init__(
        self,
        folder: Path,
        *,
        map_size_bytes: int = MAP_SIZE_BYTES,
        cached_inodes_max: int = CACHED_INODES_MAX,
        is_read_only: bool = False,
    ) -> None:
        """Open the environment; `is_read_only` leaves the files unchanged; no other process may use them."""
        folder.mkdir(mode=0o750, parents=True, exist_ok=True)
        self._folder = folder
        self._map_size_bytes = map_size_bytes
        self._is_read_only = is_read_only
        self._open()
        # Held by other threads than the event loop's while they use the environment.
        self._in_use = threading.Lock()
        self._cache: BoundedMap[int, Any] = BoundedMap(cached_inodes_max, self._count_eviction)
        # For metrics. Threads that read at the same moment may miss a count.
        self.cache_hits = self.cache_misses = self.cache_evictions = 0
        self._mounts: tuple[Any] | None = None  # the decoded mount table, if known
        self._counters: dict[str, int | None] = {}  # the committed ones that the writer has used
        # Those that were used in this version of the state, None if absent: one call looks up its path many times.
        self._edges: dict[Any, Any] = {}
        self._lock = threading.Lock()
        # Even: the number of commits, doubled. Odd: a commit is in progress, and the cache is not consistent.
        self._version = 0
        self._writing = False
        self._reserve: StoreReserve | None = None

    def keep_reserve(self, report: Callable[[str], None], is_copying: Callable[[], bool] = bool) -> StoreReserve:
        """Keep space allocated for the next commits from now on; the arguments are those of `StoreReserve`."""
        self._reserve = StoreReserve(self._folder / "data.mdb", self.size_bytes, report, self.live_bytes, is_copying)
        self._reserve.refill()
        return self._reserve

    def free_bytes(self) -> float:
        """Return the free space on the disk as the reserve last saw it; without a reserve, there is no limit."""
        return math.inf if self._reserve is None else self._reserve.free_bytes

    def _open(self) -> None:
        self._environment = lmdb.open(
            str(self._folder),
            map_size=self._map_size_bytes,
            max_dbs=len(TABLES),
            max_readers=READERS_MAX,
            subdir=True,
            sync=False,
            metasync=False,
            writemap=False,
            map_async=False,
            mode=0o640,
            readonly=self._is_read_only,
            lock=not self._is_read_only,
        )
        self._databases: dict[str, Any] = {}
        for table in TABLES:
            try:
                database = self._environment.open_db(table.name.encode(), create=not self._is_read_only)
            except lmdb.NotFoundError:
                # A copy that an earlier version made lacks newer tables.
                if not self._is_read_only:
                    raise
            else:
                self._databases[table.name] = database

    def begin(self) -> LmdbTx:
        """Open the write transaction.

        Raises:  InvariantViolated: one is open already.  StoreFailed.
        """
        if self._writing:
            raise InvariantViolated("A write transaction is open already; there is one writer.")
        try:
            transaction = self._environment.begin(write=True)
        except lmdb.Error as error:
            # LMDB abandons an environment when it cannot write its meta page. Open it again, unless a copy is being
            # made: then at the next attempt.
            if isinstance(error, lmdb.PanicError) and self._in_use.acquire(blocking=False):
                try:
                    self.replace(lambda: None)
                finally:
                    self._in_use.release()
            raise self.failure(error) from error
        self._writing = True
        return LmdbTx(self, transaction)

    def failure(self, error: lmdb.Error) -> Exception:
        """Classify an error of LMDB for the writer: a disk error that may pass, damage, or a bug.

        The latter two end the process. Operations must not treat any of the three as their result: an entry is half
        applied.
        """
        if isinstance(error, lmdb.CorruptedError | lmdb.PageNotFoundError | lmdb.InvalidError):
            return InvariantViolated(
                f"The namespace in {self._folder} is damaged ({error}). Remove that folder: it is rebuilt "
                "from the newest snapshot and the journal at the next start."
            )
        # System errors without a class of their own, such as exceeded quotas, have the base class.
        if type(error) is lmdb.Error or isinstance(error, lmdb.DiskError | lmdb.MapFullError | lmdb.PanicError):
            return StoreFailed(
                f"The namespace in {self._folder} cannot be written ({error}): free space on its disk, or repair it. "
                "This master then continues by itself."
            )
        return InvariantViolated(f"The namespace in {self._folder} was used incorrectly: {error}.")

    def read(self) -> LmdbReadTx:
        """Open a view of the last committed state; close it in the same step, preferably using `with`."""
        return LmdbReadTx(self)

    def sync(self) -> None:
        """Write everything to disk and wait; called off the event loop, to detect write-back errors early.

        Raises:   DataLoss: some data is not on disk, and the kernel may have dropped it: no later call would report
                  that.
        """
        with self._in_use:
            try:
                self._environment.sync(True)
            except lmdb.Error as error:
                raise DataLoss(
                    f"The namespace in {self._folder} could not be written back ({error}): check its disk. It is "
                    "rebuilt from the newest snapshot and the journal at the next start."
                ) from error

    def copied(self) -> Generator[bytes, None, None]:
        """Yield a compacted copy of the last committed state in parts, at the caller's pace; called off the event loop.

        The state is in use until the generator ends or is closed, and the file grows by what is overwritten meanwhile.

        Raises:   DataLoss: it cannot be read.
        """
        with self._in_use:
            reading, writing = using_reserve(os.pipe)
            failures: list[lmdb.Error] = []

            def copy() -> None:
                try:
                    self._environment.copyfd(writing, compact=True)
                except lmdb.Error as error:
                    failures.append(error)
                finally:
                    os.close(writing)

            copier = threading.Thread(target=copy, name="copy-of-the-state")
            copier.start()
            try:
                # Fewer switches between the threads; the kernel may refuse this to a user with many pipes, which is
                # harmless.
                with suppress(PermissionError):
                    fcntl.fcntl(reading, fcntl.F_SETPIPE_SZ, COPY_PART_BYTES)
                while part := os.read(reading, COPY_PART_BYTES):
                    yield part
            finally:
                # This makes the copier's next write fail, if there is one.
                os.close(reading)
                copier.join()
            if failures:
                raise DataLoss(f"The namespace in {self._folder} could not be copied: {failures[0]}.")

    def write_rows(self, folder: Path) -> None:
        """Put the rows into a new store on disk. The pages of `copied` also have remains of deleted values.

        Raises:   StoreFailed.  DataLoss.
        """
        with closing(LmdbStore(folder, map_size_bytes=self._map_size_bytes)) as new, self._environment.begin() as old:
            try:
                for name, database in self._databases.items():
                    rows = old.cursor(database).iternext()
                    while part := list(islice(rows, ROWS_AT_ONCE)):
                        with new._environment.begin(write=True) as transaction:
                            transaction.cursor(new._databases[name]).putmulti(part)
            except lmdb.Error as error:
                raise new.failure(error) from error
            new.sync()

    @property
    def cached_count(self) -> int:
        """Return how many inodes are cached."""
        return len(self._cache)

    def entry_count(self) -> int:
        """Return how many records all tables have together."""
        with self.read() as tx:
            return sum(map(tx.count, TABLES))

    def size_bytes(self) -> int:
        """Return the size of the used part of the file."""
        info, stat = self._environment.info(), self._environment.stat()
        return int(info["last_pgno"] + 1) * int(stat["psize"])

    def live_bytes(self) -> int:
        """Return the size of a compacted copy. The file itself never shrinks; its free pages are used again."""
        with self._environment.begin() as transaction:
            stats = [transaction.stat(database) for database in self._databases.values()]
        return sum(
            each["psize"] * (each["branch_pages"] + each["leaf_pages"] + each["overflow_pages"]) for each in stats
        )

    @property
    def version(self) -> int:
        """A number that changes with every commit."""
        return self._version

    async def comes_to_rest(self, version: int) -> bool:
        """Return whether the state still has this version, with no write transaction open.

        It waits for an open one: on a full disk, clients keep sending writes that are refused.
        """
        for _ in range(REST_CHECKS_MAX):
            if not self._writing or self._version != version:
                return self._version == version
            await asyncio.sleep(IN_USE_INTERVAL_S)
        return False

    def close(self) -> None:
        """Close the files; waits for a copy that is being made."""
        with self._in_use:
            self._environment.close()

    @asynccontextmanager
    async def unused_elsewhere(self) -> AsyncIterator[None]:
        """Wait until no other thread uses the environment, and keep others out until the end of the block."""
        # Not in a thread: if its waiter were cancelled, the lock would be taken and never released.
        while not self._in_use.acquire(blocking=False):  # noqa: ASYNC110 - a thread holds it
            await asyncio.sleep(IN_USE_INTERVAL_S)
        try:
            yield
        finally:
            self._in_use.release()

    def replace(self, swap: Callable[[], None]) -> None:
        """Close the environment, let `swap` replace its file, and open the new one; call it within `unused_elsewhere`.

        On the thread that reads and writes: views only live for one step there, so none is open now.

        Raises:  InvariantViolated: a write transaction is open.
        """
        if self._writing:
            raise InvariantViolated("The state cannot be replaced while a write transaction is open.")
        with self._lock:
            # Odd until this is done: reads of the old state must not be cached for the new one.
            self._version += 1
            self._environment.close()
            swap()
            self._open()
            self._cache.clear()
            self._mounts = None
            self._counters, self._edges = {}, {}
            self._version += 1
        if self._reserve is not None:
            self._reserve.refill()

    def _committed(self, transaction: Any, inodes: dict[int, Any], known: dict[str, dict[Any, Any]]) -> None:
        """Commit, and update the caches.

        inodes  those that changed, None for deleted ones
        known   the rows that the transaction has read or written, by table
        """
        with self._lock:
            self._version += 1
            try:
                transaction.commit()
                cache = self._cache
                for key, value in inodes.items():
                    if value is None:
                        cache.pop(key, None)
                    else:
                        cache[key] = value
                self._counters = known[COUNTERS.name]
                self._edges = known[EDGES.name] if len(known[EDGES.name]) < CACHED_EDGES_MAX else {}
                if 0 in (mounts := known[MOUNTS.name]):
                    self._mounts = (mounts[0],)
            finally:
                self._version += 1
        if self._reserve is not None:
            self._reserve.committed()

    def _remember(self, version: int, key: int, value: Any) -> bool:
        """Cache an inode that was read from this version of the state; return whether another one was evicted."""
        with self._lock:
            if version != self._version:
                return False
            is_full = len(self._cache) >= self._cache.limit
            self._cache[key] = value
            return is_full

    def _count_eviction(self, inode_id: int, inode: Any) -> None:
        self.cache_evictions += 1


class LmdbReadTx:
    """A view of one committed state."""

    __slots__ = ("_databases", "_edges", "_evictions", "_store", "_transaction", "_version")

    def __init__(self, store: LmdbStore) -> None:
        self._store = store
        self._databases = store._databases
        self._evictions = 0
        version = store._version
        self._edges = store._edges
        self._transaction: Any = store._environment.begin(buffers=False)
        # After a commit between the two lines, the cache may belong to another state than the view.
        self._version = version if version == store._version and not version & 1 else -1

    def get(self, table: Table[K, V], key: K) -> V | None:
        if table is INODES:
            store = self._store
            cached: V | None = store._cache.get(key)  # type: ignore[call-overload]
            # Checked after the look-up: the version changes before the cache does.
            if cached is not None and store._version == self._version:
                store.cache_hits += 1
                return cached
            store.cache_misses += 1
            found = _read(self._transaction, self._databases, table, key)
            if found is not None and self._version >= 0 and self._evictions < EVICTIONS_MAX:
                self._evictions += store._remember(self._version, key, found)  # type: ignore[arg-type]
            return found
        if table is EDGES and self._version >= 0:
            child: V | None = self._edges.get(key, _UNREAD)
            if child is _UNREAD:
                if len(self._edges) >= CACHED_EDGES_MAX:
                    self._edges.clear()
                child = self._edges[key] = _read(self._transaction, self._databases, table, key)
            return child
        if table is MOUNTS:
            mounts: V | None = self._mount_table()
            return mounts
        if table is COUNTERS:
            counter: V | None = self._store._counters.get(key)  # type: ignore[call-overload]
            if counter is not None and self._store._version == self._version:
                return counter
        return _read(self._transaction, self._databases, table, key)

    def scan(
        self, table: Table[K, V], start: K | None = None, end: K | None = None, *, reverse: bool = False
    ) -> Iterator[tuple[K, V]]:
        return _scan(self._transaction, self._databases, table, start, end, reverse)

    def count(self, table: Table[Any, Any]) -> int:
        return int(self._transaction.stat(self._databases[table.name])["entries"])

    def unpersisted_inodes(self, start: int, count: int) -> tuple[list[Inode], int | None]:
        codec = CODECS[INODES.name]
        inodes: list[Inode] = []
        with self._transaction.cursor(db=self._databases[INODES.name]) as cursor:
            for seen_count, (_, record) in enumerate(_forward(cursor, codec.key(start), None)):
                if len(inodes) >= count or seen_count >= count * SKIPS_PER_READ:
                    return inodes, codec.decode(record).id
                if may_be_unpersisted(record) and (inode := codec.decode(record)).is_unpersisted:
                    inodes.append(inode)
        return inodes, None

    def count_stored(self, directory_id: int, after: str, files: Iterable[tuple[str, str, int]], attribute: str) -> int:
        head, last = CODECS[INODES.name].key(directory_id), after.encode()
        get, inodes, count = self._transaction.get, self._databases[INODES.name], 0
        with self._transaction.cursor(db=self._databases[EDGES.name]) as cursor:
            # The keys of long names are truncated, so they never match.
            if len(last) > TEXT_BYTES_MAX or not cursor.set_key(head + last) or not cursor.next():
                return 0
            for (name, fingerprint, time_ms), (key, child) in zip(files, cursor.iternext(), strict=False):
                if key != head + name.encode(errors="surrogatepass"):
                    break
                record = get(child[:8], None, inodes)
                if record is None or not is_persisted_as(record, fingerprint, attribute, time_ms):
                    break
                count += 1
        return count

    def close(self) -> None:
        # py-lmdb keeps the reader's slot until the transaction's object is freed, and the variable of a closed view
        # lives as long as its call waits.
        transaction, self._transaction = self._transaction, None
        if transaction is not None:
            transaction.abort()

    def __enter__(self) -> LmdbReadTx:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self.close()

    def _mount_table(self) -> Any:
        store = self._store
        known = store._mounts
        if known is not None and store._version == self._version:
            return known[0]
        found = _read(self._transaction, self._databases, MOUNTS, 0)
        with store._lock:
            if store._version == self._version:
                store._mounts = (found,)
        return found


class LmdbTx:
    """The open write transaction."""

    __slots__ = ("_databases", "_dirty", "_ended", "_flushed_inodes", "_known", "_store", "_thread", "_transaction")

    def __init__(self, store: LmdbStore, transaction: Any) -> None:
        self._store = store
        self._databases = store._databases
        self._transaction = transaction
        self._thread = threading.get_ident()
        self._ended = False
        # The current values of everything read or written; None means absent. Changes to tables in `_dirty` are kept
        # here.
        self._known: dict[str, dict[Any, Any]] = {
            INODES.name: {},
            EDGES.name: {},
            COUNTERS.name: store._counters.copy(),
            MOUNTS.name: {} if store._mounts is None else {0: store._mounts[0]},
        }
        self._dirty: dict[str, set[Any]] = {INODES.name: set(), MOUNTS.name: set(), COUNTERS.name: set()}
        self._flushed_inodes: set[int] = set()

    def get(self, table: Table[K, V], key: K) -> V | None:
        known = self._known.get(table.name)
        if known is None:
            return _read(self._transaction, self._databases, table, key)
        value: Any = known.get(key, _UNREAD)
        if value is _UNREAD:
            if table is INODES:
                value = self._committed_inode(key)  # type: ignore[arg-type]
            else:
                value = _read(self._transaction, self._databases, table, key)
            known[key] = value
        return value  # type: ignore[no-any-return]

    def has_inode(self, inode_id: int) -> bool:
        if inode_id < 0 or inode_id in self._known[INODES.name]:
            return self.get(INODES, inode_id) is not None
        return self._transaction.get(CODECS[INODES.name].key(inode_id), None, self._databases[INODES.name]) is not None

    def _committed_inode(self, inode_id: int) -> Inode | None:
        """Return an inode that this transaction has not changed."""
        store = self._store
        inode = store._cache.get(inode_id)
        if inode is None:
            inode = _read(self._transaction, self._databases, INODES, inode_id)
            if inode is not None and inode.is_directory:  # the next change is likely to pass through it again
                store._remember(store._version, inode_id, inode)
        return inode

    def put(self, table: Table[K, V], key: K, value: V) -> None:
        name = table.name
        known = self._known.get(name)
        if known is not None:
            known[key] = value
            dirty = self._dirty.get(name)
            if dirty is not None:
                dirty.add(key)
                return
        codec = CODECS[name]
        try:
            self._transaction.put(codec.key(key), codec.encode(key, value), db=self._databases[name])
        except lmdb.Error as error:
            raise self._store.failure(error) from error

    def delete(self, table: Table[K, V], key: K) -> bool:
        name = table.name
        known = self._known.get(name)
        if known is not None:
            existed = self.get(table, key) is not None
            known[key] = None
            dirty = self._dirty.get(name)
            if dirty is not None:
                dirty.add(key)
                return existed
        try:
            return bool(self._transaction.delete(CODECS[name].key(key), db=self._databases[name]))
        except lmdb.Error as error:
            raise self._store.failure(error) from error

    def scan(
        self, table: Table[K, V], start: K | None = None, end: K | None = None, *, reverse: bool = False
    ) -> Iterator[tuple[K, V]]:
        if table.name in self._dirty:
            self._flush(table)
        return _scan(self._transaction, self._databases, table, start, end, reverse)

    def changed_inodes(self) -> Iterable[int]:
        return self._flushed_inodes | self._dirty[INODES.name]

    def commit(self) -> frozenset[int]:
        """Make all changes visible atomically; return the ids of the changed inodes.

        Raises:  StoreFailed: nothing was changed; the entries have to be applied again from the log.
        """
        if threading.get_ident() != self._thread:
            raise InvariantViolated("A write transaction must be committed on the thread that began it.")
        try:
            for table in _OBJECTS:
                if self._dirty[table.name]:
                    self._flush(table)
            known = self._known[INODES.name]
            changed = {inode_id: known.get(inode_id) for inode_id in self._flushed_inodes}
            self._store._committed(self._transaction, changed, self._known)
        except lmdb.Error as error:
            raise self._store.failure(error) from error
        finally:
            self._transaction.abort()
            self._end()
        return frozenset(changed)

    def abort(self) -> None:
        """Discard the changes; does nothing after a commit."""
        if not self._ended:
            self._transaction.abort()
            self._end()

    def _end(self) -> None:
        self._ended = True
        self._store._writing = False

    def _flush(self, table: Table[Any, Any]) -> None:
        dirty = self._dirty[table.name]
        codec, database, known = CODECS[table.name], self._databases[table.name], self._known[table.name]
        transaction = self._transaction
        try:
            for key in dirty:
                value = known[key]
                if value is None:
                    transaction.delete(codec.key(key), db=database)
                else:
                    transaction.put(codec.key(key), codec.encode(key, value), db=database)
        except lmdb.Error as error:
            raise self._store.failure(error) from error
        if table is INODES:
            self._flushed_inodes |= dirty
        dirty.clear()


def _read(transaction: Any, databases: dict[str, Any], table: Table[K, V], key: K) -> V | None:
    codec = CODECS[table.name]
    try:
        key_bytes = codec.key(key)
    except struct.error:
        return None  # callers may pass any number, and no row has a negative id
    data = transaction.get(key_bytes, None, databases[table.name])
    if data is None:
        return None
    value: V = codec.decode(data)
    return value


def _scan(
    transaction: Any, databases: dict[str, Any], table: Table[K, V], start: K | None, end: K | None, reverse: bool
) -> Iterator[tuple[K, V]]:
    codec = CODECS[table.name]
    low = None if start is None else codec.bucket_start(codec.key(start))
    high = None if end is None else codec.bucket_end(codec.key(end))
    with transaction.cursor(db=databases[table.name]) as cursor:
        rows = _backward(cursor, low, high) if reverse else _forward(cursor, low, high)
        for key, value in codec.rows(rows, reverse):
            # Truncated keys are only sorted after decoding, so the bounds are compared again.
            if (start is None or key >= start) and (end is None or key < end):
                yield key, value


def _forward(cursor: Any, low: bytes | None, high: bytes | None) -> Iterator[tuple[bytes, bytes]]:
    if not (cursor.first() if low is None else cursor.set_range(low)):
        return
    for key, value in cursor.iternext(keys=True, values=True):
        if high is not None and key >= high:
            return
        yield key, value


def _backward(cursor: Any, low: bytes | None, high: bytes | None) -> Iterator[tuple[bytes, bytes]]:
    if high is None:
        found = cursor.last()
    else:
        found = cursor.set_range(high)
        found = cursor.prev() if found else cursor.last()
    if not found:
        return
    for key, value in cursor.iterprev(keys=True, values=True):
        if low is not None and key < low:
            return
        yield key, value
