"""The interface between the namespace and its storage: tables, and transactions on them.

Rule 1: keys are ints, strings, or pairs of them; a scan returns ascending keys, strings sorted by code point.
Rule 2: never change a value in place after a put, or after getting it: copy it first. So caches may share values, and
        an abort has nothing to undo.
Rule 3: only the transaction itself sees its writes before the commit.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from types import TracebackType
from typing import Any, Generic, Protocol, TypeVar

from msgspec import Struct

from pyalluxio.journal.entries import (
    JobEntry,
    JobProgressEntry,
    LoadJobEntry,
    LockEntry,
    PublicationEntry,
    SessionEntry,
    TokenEntry,
    UfsMode,
    WriterEntry,
)
from pyalluxio.master.state.inode import Inode
from pyalluxio.master.state.mount_table import MountTable

K = TypeVar("K")
V = TypeVar("V")


class Table(Struct, Generic[K, V], frozen=True, eq=False):
    """A named table. `journaled` tables are determined by the entries alone, and are part of the state digest."""

    name: str
    journaled: bool = True


INODES: Table[int, Inode] = Table("inodes")
EDGES: Table[tuple[int, str], int] = Table("edges")  # (parent id, name) -> child id
BLOCKS: Table[int, int] = Table("blocks")  # block id -> length in bytes, -1 while unknown
MOUNTS: Table[int, MountTable] = Table("mounts")  # one row, key 0: every operation needs the whole small table
UFS_MODES: Table[str, UfsMode] = Table("ufs_modes")  # root of an under storage -> maintenance mode
COUNTERS: Table[str, int] = Table("counters")
TEXTS: Table[str, str] = Table("texts")
TTL: Table[tuple[int, int], bool] = Table("ttl")  # (due time in ms, inode id)
PINNED: Table[int, bool] = Table("pinned")  # file ids
TO_BE_PERSISTED: Table[int, bool] = Table("to_be_persisted")
PUBLISHING: Table[int, bool] = Table("publishing")  # file ids with a temporary path: may already have their final name
PUBLICATIONS: Table[tuple[int, int], PublicationEntry] = Table("publications")  # open ones, by file id and number
INTENTS: Table[tuple[int, int], bool] = Table("intents")  # (inode id, number): begun and not ended
REPLICATION_LIMITED: Table[int, bool] = Table("replication_limited")
# The id of a loaded inode -> its stable id, and whether it still only repeats the storage.
LOADED: Table[int, tuple[int, bool]] = Table("loaded")
MOVED_IDS: Table[int, bool] = Table("moved_ids")  # the stable ids that went to another name or to a later version
OPERATIONS: Table[tuple[int, int], int] = Table("operations")  # operation id -> its slot in the ring
OPERATION_RING: Table[int, tuple[int, int]] = Table("operation_ring")  # slot -> operation id
PATH_PROPERTIES: Table[str, dict[str, str]] = Table("path_properties")
SYNC_POINTS: Table[tuple[int, str], bool] = Table("sync_points")  # (mount id, path)
SYNC_TX_IDS: Table[int, int] = Table("sync_tx_ids")
LOAD_JOBS: Table[str, LoadJobEntry] = Table("load_jobs")
JOBS: Table[int, JobEntry] = Table("jobs")
JOB_PROGRESS: Table[int, JobProgressEntry] = Table("job_progress")  # without the failures
JOB_FAILURES: Table[tuple[int, int], tuple[str, str, int]] = Table("job_failures")  # path, reason, status code
TOKENS: Table[str, TokenEntry] = Table("tokens")  # by the hash of the secret
REVOKED_CERTIFICATES: Table[str, int] = Table("revoked_certificates")  # serial number -> since when, in ms
LEASES: Table[tuple[int, str], bool] = Table("leases")  # (holder, top of a tree); not in backups
# These four are not in backups either; `sessions.py` has their keys.
SESSIONS: Table[int, SessionEntry] = Table("sessions")
LOCKS: Table[tuple[int, int], LockEntry] = Table("locks")  # by epoch
PATH_LOCKS: Table[tuple[int, int], LockEntry] = Table("path_locks")  # the same, by path
WRITERS: Table[int, WriterEntry] = Table("writers")  # by file id
META: Table[str, bytes] = Table("meta", journaled=False)  # applied index and term, Raft configuration

TABLES: tuple[Table[Any, Any], ...] = (
    INODES,
    EDGES,
    BLOCKS,
    MOUNTS,
    UFS_MODES,
    COUNTERS,
    TEXTS,
    TTL,
    PINNED,
    TO_BE_PERSISTED,
    PUBLISHING,
    INTENTS,
    REPLICATION_LIMITED,
    LOADED,
    MOVED_IDS,
    OPERATIONS,
    OPERATION_RING,
    PATH_PROPERTIES,
    SYNC_POINTS,
    SYNC_TX_IDS,
    LOAD_JOBS,
    JOBS,
    JOB_PROGRESS,
    JOB_FAILURES,
    TOKENS,
    REVOKED_CERTIFICATES,
    PUBLICATIONS,
    LEASES,
    SESSIONS,
    LOCKS,
    PATH_LOCKS,
    WRITERS,
    META,
)

# Tables that a new root inode clears.
OF_INODES: tuple[Table[Any, Any], ...] = (
    INODES,
    EDGES,
    TTL,
    PINNED,
    TO_BE_PERSISTED,
    PUBLISHING,
    INTENTS,
    REPLICATION_LIMITED,
    LOADED,
    MOVED_IDS,
    WRITERS,
)

# Keys of COUNTERS and TEXTS.
NEXT_SEQUENCE = "next_sequence"  # sequence number of the next journal entry
CONTAINER_LIMIT = "container_limit"  # container ids below it may have been allocated
DIRECTORY_CONTAINER = "directory_container"
DIRECTORY_SEQUENCE = "directory_sequence"  # the number of the next directory id within that container
INODE_COUNT = "inode_count"
RING_NEXT = "operation_ring_next"
FEATURE_LEVEL = "feature_level"  # missing: 0
CLUSTER_ID = "cluster_id"


class ReadTx(Protocol):
    """A consistent view of one committed state, or of a transaction's own."""

    def get(self, table: Table[K, V], key: K) -> V | None:
        """Return the value, or None."""

    def scan(
        self, table: Table[K, V], start: K | None = None, end: K | None = None, *, reverse: bool = False
    ) -> Iterator[tuple[K, V]]:
        """Yield the rows from `start` (included) to `end` (excluded), in key order or its reverse.

        The table must not be written during a scan of it: collect the changes first.
        """


class Tx(ReadTx, Protocol):
    """The one open write transaction."""

    def has_inode(self, inode_id: int) -> bool:
        """Return whether an inode exists, without the cost of decoding it."""

    def put(self, table: Table[K, V], key: K, value: V) -> None:
        """Set the value of a key."""

    def delete(self, table: Table[K, V], key: K) -> bool:
        """Remove a key; return whether it was there."""


class WriteTx(Tx, Protocol):
    """A `Tx` that the pipeline can end."""

    def changed_inodes(self) -> Iterable[int]:
        """Return the ids of the inodes that were written or deleted so far."""

    def commit(self) -> frozenset[int]:
        """Make all changes visible atomically; return the ids of the changed inodes."""

    def abort(self) -> None:
        """Discard the changes."""


class View(ReadTx, Protocol):
    """A `ReadTx` of a committed state that must be closed, preferably using `with`."""

    def count(self, table: Table[Any, Any]) -> int:
        """Return how many rows a table has, without reading them."""

    def unpersisted_inodes(self, start: int, count: int) -> tuple[list[Inode], int | None]:
        """Return some inodes that are not persisted, from the id `start` on, and the id to continue at; None: the end.

        It costs about as much as reading `count` inodes, and skips persisted ones much faster than a scan does.
        """

    def count_stored(self, directory_id: int, after: str, files: Iterable[tuple[str, str, int]], attribute: str) -> int:
        """Return how many of the children behind the name `after` are these `files`, in this order, and persisted.

        It is several times as fast as reading them, and may stop early.

        files      names, fingerprints and times; a time counts up to `object_times.known_upto_ms`
        attribute  an extended attribute that a file may only have with a time in it, its own or a later one
        """

    def __enter__(self) -> View: ...

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None: ...


class StoreFailed(Exception):
    """The store cannot be written now, since its disk is full or failing. The transaction is discarded.

    Not an `AlluxioError`: an operation must not treat it as its result. The text has the folder and the remedy.
    """


class Store(Protocol):
    """Stores the state: LMDB in production, a dict in the simulator."""

    def begin(self) -> WriteTx:
        """Open the write transaction; there is at most one.

        This, its writes and its commit may raise StoreFailed.
        """

    def read(self) -> View:
        """Open a view of the last committed state, for one reply or one page."""
