"""Everything that an operation can access: it has no clock, no configuration and no network.

Rule 1: an operation checks first and emits afterwards; an error after its first entry is a bug, except in operations
        that are documented to collect failures.
Rule 2: an entry is applied to the open transaction at once, so the operation sees its own changes.
Rule 3: a context belongs to one batch. A long operation is a generator that yields where the state is valid and
        receives the context of the batch in which it continues.
"""

from __future__ import annotations

from collections.abc import Callable, Generator, Mapping, Sequence
from typing import Any, TypeVar

from msgspec import Struct, field

from pyalluxio.errors import InvariantViolated
from pyalluxio.journal.entries import Entry, LoadedEntry, OperationId, UpdateInodeEntry
from pyalluxio.master.ops.pin_ledger import PinLedger
from pyalluxio.master.state import loaded, operation_ids
from pyalluxio.master.state.effects import Effect
from pyalluxio.master.state.ids import IdAllocator
from pyalluxio.master.state.mount_table import MountInfo, MountTable
from pyalluxio.master.state.tx import MOUNTS, ReadTx, Tx
from pyalluxio.wire.auth.users import NO_TERMS, Terms

T = TypeVar("T")


class BlockLocation(Struct, frozen=True):
    """A copy of a block; `address` is the worker's own message, passed through to clients."""

    worker_id: int
    address: object
    tier_alias: str
    medium_type: str
    tier_ordinal: int


class OpSettings(Struct):
    """The configuration that operations depend on, read once by the shell.

    permission_enabled  also False if callers are not authenticated
    is_secure           secure mode: calls that 2.9 permits to any reader are checked more strictly
    directory_mode      of parents that are created along with a path: 0777 without the server's umask
    storage_host    the host to report for files in local under storages; "" reports none
    listing_infos   the maximum number of files in one message of a listing
    mounts_need_superuser  whether mounts that use the servers' rights do
    users_mount_buckets    whether ordinary users may mount buckets with their own keys in secure mode
    mounts_in_read_only    whether a read-only mount may get mount points inside it
    use_of_server_rights   says how a mount with a URI and options would use them; "" if it would not
    pins            the limits on pins, and how much of them is used
    note_use        gets the ids that callers learn or name; their inodes are not forgotten for a while
    """

    root_mount: MountInfo
    permission_enabled: bool = True
    is_secure: bool = False
    supergroup: str = "supergroup"
    directory_mode: int = 0o755
    inherits_owner_and_group: bool = True
    retry_cache_enabled: bool = True
    whitelist: tuple[str, ...] = ("/",)
    persistence_blacklist: tuple[str, ...] = ()
    media: tuple[str, ...] = ("MEM", "SSD", "HDD")
    storage_host: str = ""
    listing_infos: int = 10_000
    mounts_need_superuser: bool = True
    users_mount_buckets: bool = False
    mounts_in_read_only: bool = False
    use_of_server_rights: Callable[[str, Mapping[str, str]], str] = lambda uri, options: ""
    pins: PinLedger = field(default_factory=lambda: PinLedger(lambda: 0, 1.0, 1.0, is_always_on=False))
    note_use: Callable[[int], None] = lambda inode_id: None
    _rooted: tuple[MountTable | None, MountTable] = (None, MountTable())

    def __post_init__(self) -> None:
        self._rooted = (None, MountTable().with_mount(self.root_mount))

    def mounts(self, journaled: MountTable | None) -> MountTable:
        """Return the mount table with its root; the last one is cached, since it changes rarely."""
        known, rooted = self._rooted
        if journaled is not known:
            rooted = (journaled or MountTable()).with_mount(self.root_mount)
            self._rooted = (journaled, rooted)
        return rooted


def no_locations(block_id: int) -> Sequence[BlockLocation]:
    """Return no locations."""
    return ()


def no_pages(block_id: int) -> tuple[int, int]:
    return 0, 0


class ReadContext(Struct):
    """The caller, and the state that it reads.

    groups     of the user, the primary group first, as resolved on the master
    locations  the live copies of a block, sorted by tier; they are volatile and not part of the state
    safe_mode  workers are still registering: calls that need locations return UNAVAILABLE
    make_info  creates the results of status calls and listings for an inode, with the arguments of `file_info`, the
               default
    may_lack_places  this master has just begun to lead: a block without a location may have an unreported one
    partly_cached    the most bytes that one worker has of a block in part, on any tier and on the first
    terms      of the caller's credential; `checks` applies its limits, and `groups` includes its groups
    """

    tx: ReadTx
    user: str
    groups: tuple[str, ...]
    settings: OpSettings
    now_ms: int
    locations: Callable[[int], Sequence[BlockLocation]] = no_locations
    safe_mode: bool = False
    make_info: Callable[..., Any] | None = None
    may_lack_places: bool = False
    partly_cached: Callable[[int], tuple[int, int]] = no_pages
    terms: Terms = NO_TERMS

    @property
    def mounts(self) -> MountTable:
        return self.settings.mounts(self.tx.get(MOUNTS, 0))

    @property
    def pins(self) -> PinLedger:
        return self.settings.pins

    def is_done(self, operation_id: OperationId | None) -> bool:
        """Return whether the operation with this id was applied before, and must not be repeated."""
        return (
            operation_id is not None
            and self.settings.retry_cache_enabled
            and operation_ids.is_done(self.tx, operation_id)
        )


class OpContext(ReadContext, kw_only=True):
    """A read context on the open write transaction, with the means to change it.

    emit         applies an entry and adds it to the batch
    effects      of the batch; an operation may add hints of its own
    random_id    a random non-negative 63-bit number
    """

    tx: Tx
    emit: Callable[[Entry], None]
    effects: list[Effect]
    ids: IdAllocator
    random_id: Callable[[], int]

    def emit_from_storage(self, entry: UpdateInodeEntry) -> None:
        """Emit an update whose values are the under storage's, and so are no reason to keep the inode."""
        repeats_storage = loaded.repeats_storage(self.tx, entry.id)
        self.emit(entry)
        if repeats_storage:
            self.emit(LoadedEntry(entry.id, loaded.stable_id(self.tx, entry.id)))

    def remember(self, operation_id: OperationId | None, inode_id: int) -> None:
        """Record the id of an operation whose entries have no field for it, with an existing inode.

        It is stored in an update that changes nothing: official masters apply it like any other, and record the id,
        too.
        """
        if operation_id is not None:
            self.emit(UpdateInodeEntry(id=inode_id, operation_id=operation_id))


Chunks = Generator[None, OpContext, T]


def run_at_once(chunks: Chunks[T], context: OpContext) -> T:
    """Run a long operation in one batch, for callers that have the transaction anyway, such as background jobs."""
    try:
        next(chunks)
        while True:
            chunks.send(context)
    except StopIteration as stop:
        return stop.value  # type: ignore[no-any-return]


B = TypeVar("B")


def in_batches(
    batch: B, context_of: Callable[[B], OpContext], start: Callable[[OpContext], Chunks[T]]
) -> Generator[None, B, T]:
    """Turn a long operation into a generator that receives the pipeline's batches instead of contexts."""
    chunks = start(context_of(batch))
    try:
        next(chunks)
        while True:
            batch = yield
            chunks.send(context_of(batch))
    except StopIteration as stop:
        return stop.value  # type: ignore[no-any-return]


def require(value: T | None, what: str) -> T:
    """Return a value that an earlier check has found to exist."""
    if value is None:
        raise InvariantViolated(f"{what} was checked, but is missing.")
    return value
