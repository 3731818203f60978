"""Runs the operations: contexts for readers and writers, locks, and the under-storage steps of plans.

read            a view of the committed state, for one reply or one page
write           an operation in a batch of the pipeline; it waits outside the batch while its path is locked
write_planned   plans on the committed state; without steps like `write`; else: lock, plan again, carry out, run
write_long      a generator of chunks, with its paths locked
write_in_parts  the same without a lock
change          a client's request, applied completely or not at all
"""

from __future__ import annotations

import asyncio
import logging
import random
from collections.abc import (
    AsyncIterator,
    Callable,
    Coroutine,
    Generator,
    Iterator,
    Mapping,
    Sequence,
)
from contextlib import asynccontextmanager, contextmanager
from functools import partial
from typing import Any, Protocol, TypeVar

from msgspec.structs import replace

from pyalluxio.concurrency.background import BackgroundTasks
from pyalluxio.concurrency.shielding import shield
from pyalluxio.conf import Configuration
from pyalluxio.errors import AlluxioError, FileAlreadyExists, NotLeader
from pyalluxio.ids import ROOT_MOUNT_ID, first_block_id
from pyalluxio.journal.entries import OperationId
from pyalluxio.master.clock import Clock
from pyalluxio.master.commit.confirmation import lost_leadership
from pyalluxio.master.commit.path_locks import PathLock, PathLocks
from pyalluxio.master.commit.pipeline import LOCK_TIMEOUT_S, Batch, Pipeline
from pyalluxio.master.commit.waits import Wait, waiting_for
from pyalluxio.master.commit.whole_changes import Begun, Change, Whole, WholeChanges, is_completing
from pyalluxio.master.namespace.access_times import AccessTimes
from pyalluxio.master.namespace.append_turns import AppendTurns
from pyalluxio.master.namespace.freshness.freshness import Freshness
from pyalluxio.master.namespace.freshness.inheritance import LeaderTimes
from pyalluxio.master.namespace.freshness.sync_times import Span
from pyalluxio.master.namespace.reserved_files import ReservedFiles
from pyalluxio.master.namespace.storage.costly_writes import CostlyWrites
from pyalluxio.master.namespace.storage.current_names import CurrentNames
from pyalluxio.master.namespace.storage.folder_records import FolderRecords
from pyalluxio.master.namespace.storage.name_clashes import NameClashes
from pyalluxio.master.namespace.storage.published_files import PublishedFiles
from pyalluxio.master.namespace.storage.under_storages import UnderStorages
from pyalluxio.master.ops import (
    changes,
    checks,
    create_path,
    create_whole_file,
    delete,
    intents,
    left_copies,
    new_hashes,
    rename,
    set_attribute,
    write_through,
)
from pyalluxio.master.ops.changes import ChangeRequest, Planned
from pyalluxio.master.ops.complete_file import CompleteFileRequest
from pyalluxio.master.ops.context import BlockLocation, Chunks, OpContext, OpSettings, ReadContext, in_batches
from pyalluxio.master.ops.delete import DeletePlan, DeleteRequest, UfsOutcome
from pyalluxio.master.ops.free import FreeResult
from pyalluxio.master.ops.intents import Intent
from pyalluxio.master.ops.mount import IN_READ_ONLY, SUPERUSER_REQUIRED, USER_BUCKETS
from pyalluxio.master.ops.pin_ledger import PinLedger
from pyalluxio.master.ops.rename import RenameRequest
from pyalluxio.master.ops.ufs_steps import (
    MakeDirectory,
    Rename,
    SetAttributes,
    StalePlan,
    UfsResults,
    UfsStep,
    is_bucket_step,
    replaced_paths,
)
from pyalluxio.master.spare_time import SpareTime
from pyalluxio.master.state import operation_ids
from pyalluxio.master.state.ids import ChooseContainer, IdAllocator
from pyalluxio.master.state.inode import Inode
from pyalluxio.master.state.inode_tree import inode_at
from pyalluxio.master.state.intents import NUMBER_BITS
from pyalluxio.master.state.mount_table import MountInfo, is_local, normalise_uri
from pyalluxio.master.state.tx import BLOCKS, INODES, WRITERS, Store
from pyalluxio.path import has_prefix, is_temporary
from pyalluxio.runtime.bounded_map import BoundedMap
from pyalluxio.ufs import ConditionFailed
from pyalluxio.ufs.registry import use_of_server_rights
from pyalluxio.wire.auth.groups import GroupMapping
from pyalluxio.wire.auth.tls import SECURE
from pyalluxio.wire.auth.users import NO_TERMS, Terms, User
from pyalluxio.wire.key_folders import is_passed_part

log = logging.getLogger(__name__)

T = TypeVar("T")

PLANS_MAX = 5
EMPTY_FOLDERS_MAX = 1000
_ROOT_OPTION = "alluxio.master.mount.table.root.option."


class Locations(Protocol):
    """The known copies of blocks; not journaled."""

    def locations(self, block_id: int) -> Sequence[BlockLocation]:
        """Return the live copies of a block, the fastest tier first."""

    def partly_cached(self, block_id: int) -> tuple[int, int]:
        """See `ReadContext`."""

    def in_safe_mode(self, now_ms: int) -> bool:
        """Return whether workers are still expected to register."""

    def may_lack_some(self, now_ms: int) -> bool:
        """Return whether this master began to lead so recently that a worker may not have reported yet."""

    def drop(self, block_ids: Sequence[int]) -> None:
        """Make every worker remove its copies of these blocks."""

    def adopt(self, block_ids: Sequence[int]) -> None:
        """Note that blocks without a file have got one: from now on they count as lost if their copies vanish."""


class Recalling(Protocol):
    """Stops workers from answering for paths; `leases/recalls.py` implements it."""

    def claiming(self, named: Sequence[str]) -> asyncio.Future[None] | None:
        """Take the names that a user is about to change from the workers that own them."""

    def send(self, path: str) -> None:
        """Recall a tree without waiting."""

    async def recall(self, *tops: str) -> None:
        """Return when no worker has the status of an inode in some trees."""

    async def withdraw(self, top: str) -> None:
        """Return when no worker answers for a tree."""


class FileSystemMaster:
    """Runs operations against the state and the under storages, on the leading master."""

    def __init__(
        self,
        conf: Configuration,
        settings: OpSettings,
        store: Store,
        pipeline: Pipeline,
        locks: PathLocks,
        locations: Locations,
        groups: GroupMapping,
        clock: Clock,
        user: str,
        rng: random.Random | None = None,
        *,
        recalls: Recalling,
        choose_container: ChooseContainer,
        on_listed: Callable[[str, Span, bool], None],
        had_calls: Callable[[], bool],
        has_unshared_root: Callable[[], bool] = bool,
    ) -> None:
        """
        user               the master's own user, who owns the root and runs background work
        has_unshared_root  whether the only storage is a folder that workers lack, so that no upload may be awaited
        """
        self.has_unshared_root = has_unshared_root
        self.settings = settings
        self.pipeline = pipeline
        self.locks = locks
        self.clock = clock
        self.user = user
        self.groups = groups
        self.access_times = AccessTimes.of(conf)
        self.published = PublishedFiles(self._published_of)
        self.append_turns = AppendTurns()
        self.spare_time = SpareTime(clock.monotonic_s, had_calls)
        self.reserved = ReservedFiles(clock)
        self.recalls = recalls
        self._choose_container = choose_container
        self.reverted_count = 0  # LOST files that this process has reverted to their stored versions
        times = LeaderTimes(conf, self.inode_at, on_listed, recalls.send)
        self.freshness = Freshness(conf, times, clock.monotonic_s)
        self.folder_records = FolderRecords(store, pipeline, self.mount_by_id)
        freshness = self.freshness
        self.current_names = CurrentNames(self.view, locks, freshness.is_young, freshness.listed_after, self.published)
        self.under_storages = UnderStorages(
            conf,
            self.mount_by_id,
            self._parents_of,
            self.folder_records.of_mount,
            self.published,
            self._known_by,
            self.current_names,
        )
        self.costly_writes = CostlyWrites()
        self.empty_folders_asked_s: BoundedMap[str, float] = BoundedMap(EMPTY_FOLDERS_MAX)  # see `empty_prefixes`
        self.clashes = NameClashes(self.view, self.under_storages, clock.monotonic_s)
        self._store = store
        self._locations = locations
        self._rng = rng or random.SystemRandom()
        self._ids: IdAllocator | None = None
        self._at_work = BackgroundTasks(expected=(AlluxioError, OSError))
        self.syncs = BackgroundTasks(expected=AlluxioError)  # comparisons with storages; a new term cancels them
        self.whole_changes = WholeChanges(pipeline, locks, self._carry_out_whole, self._at_work)
        # False until a new leader has prepared the state: an empty cluster has no root yet.
        self.is_serving = False

    def check_serving(self) -> None:
        """Raise NotLeader, naming the leader, unless this master leads and serves clients.

        Changes that an earlier leader began are completed before clients are served.
        """
        if not (self.pipeline.is_leading and (self.is_serving or is_completing.get())):
            raise self.not_serving()

    def not_serving(self) -> NotLeader:
        """Return the error of a call that only a serving leader answers."""
        if self.pipeline.is_leading:
            return NotLeader("This master has just been elected and does not serve yet; try again.")
        return self.pipeline.not_leading()

    # --- reading ---------------------------------------------------------------------------------------------------

    @contextmanager
    def view(self, user: str | None = None, make_info: Callable[..., Any] | None = None) -> Iterator[ReadContext]:
        """Provide a context on the committed state; do not use `await` inside.

        user  None for the master's own work, which may begin before clients are served

        Raises:   NotLeader.
        """
        if user is None:
            self.pipeline.check_leading()
        else:
            self.check_serving()
        with self._store.read() as tx:
            yield self.read_context(tx, user, make_info)

    def read_context(
        self, tx: Any, user: str | None = None, make_info: Callable[..., Any] | None = None
    ) -> ReadContext:
        name, groups, terms = self._caller(user)
        now_ms = self.clock.now_ms()
        return ReadContext(
            tx,
            name,
            groups,
            self.settings,
            now_ms,
            self._locations.locations,
            self._locations.in_safe_mode(now_ms),
            make_info,
            self._locations.may_lack_some(now_ms),
            self._locations.partly_cached,
            terms,
        )

    def _caller(self, user: str | None) -> tuple[str, tuple[str, ...], Terms]:
        """Return the plain name of a user, all groups, and the terms of the credential."""
        name = self.user if user is None else user
        if type(name) is not User:
            return name, self.groups.groups(name), NO_TERMS
        return str(name), (*self.groups.groups(str(name)), *name.terms.groups), name.terms

    def check_reach(self, user: str, *wanted: str) -> None:
        """In secure mode, refuse paths that a user cannot reach, before an under storage is asked about them."""
        if self.settings.is_secure:
            with self.view(user) as context:
                for path in wanted:
                    checks.check_reach(context, path)

    def is_administrator(self, user: str) -> bool:
        """Return whether a user is a superuser whose credential is not limited."""
        with self._store.read() as tx:
            return checks.is_administrator(self.read_context(tx, user))

    def shown_failure(self, user: str, top: str, text: str) -> str:
        """Return a storage's error in a tree as a user may see it: it may name a path in a closed folder."""
        if not self.settings.is_secure or self.is_administrator(user):
            return text
        log.info("A call of %s for everything in %s has met an error: %s", user, top, text)
        return f"A part of {top} cannot be compared now; the master's log has the reason."

    def may_know(self, user: str, path: str) -> bool:
        """Return whether a report may show a path to a user; see `checks.may_know`."""
        if not self.settings.is_secure:
            return True
        with self.view(user) as context:
            return checks.is_administrator(context) or (path.startswith("/") and checks.may_know(context, path))

    def check_file(self, user: str, file_id: int, bits: int) -> str:
        """Check `bits` on the file with an id, and return its path; see `checks.check_file`."""
        with self.view(user) as context:
            return checks.check_file(context, file_id, bits)

    def check_superuser(self, user: str) -> None:
        """Raise AccessDenied unless `user` owns the root or belongs to the supergroup, as this master knows it."""
        with self._store.read() as tx:
            checks.check_superuser(self.read_context(tx, user))

    def mount_by_id(self, mount_id: int) -> MountInfo | None:
        with self._store.read() as tx:
            return self.read_context(tx).mounts.by_id(mount_id)

    def is_bucket(self, mount: MountInfo) -> bool:
        try:
            return not is_local(mount.ufs_uri) and self.under_storages.of_mount(mount.mount_id).is_object_store
        except AlluxioError:
            return True  # requests to it fail, too, until it can be opened

    def inode_at(self, path: str) -> Inode | None:
        """Return the committed inode at a path, if there is one. Raises NotLeader."""
        with self.view() as context:
            return inode_at(context.tx, path)

    def has_session(self, file_id: int) -> bool:
        """Return whether a session is writing a file; also after the leadership, for a call that was committed."""
        with self._store.read() as tx:
            return tx.get(WRITERS, file_id) is not None

    def _parents_of(self, path: str) -> tuple[MakeDirectory, ...]:
        with self._store.read() as tx:
            return create_path.existing_parents(self.read_context(tx), path)

    def _published_of(self, file_id: int) -> tuple[int, str] | None:
        with self._store.read() as tx:
            inode = tx.get(INODES, file_id)
            return None if inode is None else write_through.published(inode)

    def _known_by(self, path: str) -> tuple[rename.StoredFile, ...]:
        with self._store.read() as tx:
            return rename.known_by(self.read_context(tx), path)

    # --- writing ---------------------------------------------------------------------------------------------------

    def reset_ids(self) -> None:
        """Continue at the journaled limits of ids, for a new term."""
        self._ids = None

    def journaled_file_id(self, view: ReadContext, path: str = "") -> int | None:
        """Return an id that no leader will give to another file; None if that needs a commit."""
        return None if self._ids is None else self._ids.journaled_file(view.tx, path)

    def context_of(self, batch: Batch, user: str | None = None) -> OpContext:
        """Return the context of an operation in a batch."""
        name, groups, terms = self._caller(user)
        if self._ids is None:
            self._ids = IdAllocator(batch.tx, choose=self._choose_container)
        now_ms = self.clock.now_ms()
        return OpContext(
            tx=batch.tx,
            user=name,
            groups=groups,
            terms=terms,
            settings=self.settings,
            now_ms=now_ms,
            locations=self._locations.locations,
            partly_cached=self._locations.partly_cached,
            safe_mode=self._locations.in_safe_mode(now_ms),
            emit=lambda entry: batch.emit(intents.guarded(batch.tx, entry)),
            effects=batch.effects,
            ids=self._ids,
            random_id=lambda: self._rng.getrandbits(63),
        )

    async def write(
        self,
        user: str | None,
        operation: Callable[[OpContext], T],
        paths: tuple[str, ...] = (),
        own_lock: PathLock | None = None,
    ) -> T:
        """Run an operation and return its result once it is committed; `paths` are those that it changes."""
        self.check_serving()
        if user is not None and (claiming := self.recalls.claiming(paths)) is not None:
            await claiming
        return await self.pipeline.submit(lambda batch: operation(self.context_of(batch, user)), paths, own_lock)

    async def write_planned(self, planned: Planned, begun: Begun | None = None) -> Any:
        """Run an operation whose plan may have steps on the under storage, and return its result.

        begun    its intent and the lock on its paths, if they exist already
        """
        if planned.operation.is_long or planned.operation.has_steps:
            self.check_serving()
            return await self._write_with_storage(planned, planned.paths, begun)
        with self.view(planned.user) as context:
            steps = planned.plan(context)
        if not steps and begun is None:
            try:
                return await self.write(planned.user, planned.run, planned.paths)
            except StalePlan:
                pass  # the state changed in between, and steps are needed now
        return await self._write_with_storage(planned, locked_paths(planned.paths, steps), begun)

    async def _write_with_storage(self, planned: Planned, locked: tuple[str, ...], begun: Begun | None) -> Any:
        """Lock, plan, carry out the steps, submit; repeat this while the namespace changes in between.

        It belongs to one leadership: after its end, no further step is carried out.
        """
        fence = self.pipeline.fence()
        request = planned.request if planned.is_whole else None
        for attempt in range(1, PLANS_MAX + 1):
            async with self._held(locked, begun) as lock:
                change = Change(lock, fence, self._whole(planned.user, request, lock.paths, begun))
                try:
                    steps = await self.read_in_parts(planned.user, planned.plan)
                    has_to_settle = begun is None and self._has_to_settle(lock, steps)
                    if has_to_settle and await self._settle(lock, replaced_paths(steps)):
                        steps = await self.read_in_parts(planned.user, planned.plan)
                        for move in (step for step in steps if isinstance(step, Rename)):
                            await self.published.before_rename(move.path, move.new_path)
                    if not all(any(has_prefix(step.path, held) for held in lock.paths) for step in steps):
                        if begun is not None:
                            raise StalePlan.at(planned.paths[0])
                        locked = locked_paths(planned.paths, steps)
                        continue  # parents were deleted meanwhile: lock those to be created, too
                    work = self._carry_out_and_submit(planned, steps, change)
                    return await (self._to_the_end(work, lock) if steps else work)
                except StalePlan:
                    if attempt == PLANS_MAX:
                        raise
        raise StalePlan.at(planned.paths[0])

    def _has_to_settle(self, lock: PathLock, steps: Sequence[UfsStep]) -> bool:
        """Return whether the publications at locked paths come before these steps."""
        if not any(map(intents.changes_storage, steps)):
            return False
        if all(isinstance(step, SetAttributes) for step in steps):
            # Settling a watch needs the bucket, and would make chmod fail during an outage.
            return not all(each.is_watch for each in self.published.below(lock.paths))
        return True

    async def _settle(self, lock: PathLock, replaced: Sequence[str]) -> bool:
        """Settle the open publications at locked paths, before the storage is changed; return whether there are any."""
        return bool(self.published.open) and await self.published.reconciler.settle_all(lock, replaced)

    async def _carry_out_and_submit(self, planned: Planned, steps: Sequence[UfsStep], change: Change) -> Any:
        try:
            changes_storage = any(map(intents.changes_storage, steps))
            if changes_storage and (planned.operation.is_long or not all(map(intents.is_only_for_namespace, steps))):
                await self.whole_changes.begin(change)
            results = await self._do(steps, change) if steps else UfsResults()
            if steps:
                self._expect_copies(change.whole)
            for path, result in results.by_path.items():
                if result.new_hashes:
                    change.fence.check()
                    record = partial(new_hashes.record, path=path, hashes=result.new_hashes)
                    await self._submit_long(None, record, change.lock)
            run = partial(planned.run, results=results)
            if planned.operation.is_long:
                return await self._write_long_in(change, planned.user, run)
            submit = partial(self._write_in, change, planned.user, run, planned.paths)
            if changes_storage and change.whole is None and planned.user is None:
                # No intent takes over the lock. A published file that is deleted before its record would come back.
                return await change.fence.until_accepted(submit)
            return await change.fence.with_majority(submit)
        except BaseException as error:
            if isinstance(error, AlluxioError) and error.leaves_copies:
                self._expect_copies(change.whole)
            elif change.whole is not None and isinstance(error, StalePlan | ConditionFailed | FileAlreadyExists):
                may_be_older_copy = change.whole.is_resumed and not is_temporary(planned.paths[0])
                if not may_be_older_copy:
                    change.whole.on_failure = None  # it is planned again, or the target is another program's
            await self.whole_changes.failed(change, error)
            raise

    def _expect_copies(self, whole: Whole | None) -> None:
        """From now on, a rename that is given up may leave objects at its target."""
        if whole and self.settings.is_secure and isinstance(move := whole.intent.request, rename.RenameRequest):
            whole.on_failure = lambda batch: left_copies.close(self.context_of(batch, None), move.path, move.new_path)

    async def _write_in(
        self, change: Change, user: str | None, operation: Callable[[OpContext], T], paths: tuple[str, ...]
    ) -> T:
        """Run an operation as the last step of a change."""
        self.check_serving()
        change.fence.check()

        def run(batch: Batch) -> T:
            return operation(self.context_of(batch, user))

        return await self.pipeline.submit(run if change.whole is None else change.whole.around(run), paths, change.lock)

    async def _do(self, steps: Sequence[UfsStep], change: Change) -> UfsResults:
        whole = change.whole
        is_repeated, is_retried = (False, False) if whole is None else (whole.is_resumed, whole.is_retried)
        change.lock.waits_for_bucket = all(map(is_bucket_step, steps))
        if self.published.open:
            await self.published.reconciler.before_steps(steps)
        with waiting_for(Wait.STORAGE):
            results = await self.under_storages.carry_out(
                steps, change.fence, is_repeated=is_repeated, is_retried=is_retried
            )
        if whole is not None:
            whole.is_carried_out = whole.changes_storage
        return results

    async def _to_the_end(self, work: Coroutine[Any, Any, T], lock: PathLock) -> T:
        """Run work that changes a storage and then the namespace; a caller that is cancelled waits for its end.

        The caller's lock is held until then. If it is cancelled a second time, or by `give_up`, it stops at once. When
        the leadership is lost the caller gets the error at once: the current step ends by itself, and no other follows
        it.
        """
        task = self._at_work.start(work, "change-storage")
        try:
            with waiting_for(Wait.STORAGE):
                return await shield(task)
        except asyncio.CancelledError as cancelled:
            task.add_done_callback(_log_given_up)
            if lost_leadership(cancelled):
                lock.keep_for(task)
                raise
            try:
                await asyncio.wait([task])
            finally:
                task.cancel()
                lock.keep_for(task)
            raise

    def run_in_background(self, work: Coroutine[Any, Any, T], name: str) -> asyncio.Task[T]:
        """Run work in a separate task, which ends with this master at the latest."""
        return self._at_work.start(work, name)

    def give_up(self) -> None:
        """Cancel current changes of storages: the process ends, and a storage may not respond."""
        self.whole_changes.close()
        self._at_work.cancel()
        self.syncs.cancel()

    async def write_long(
        self,
        user: str | None,
        path: str,
        start: Callable[[OpContext], Chunks[T]],
        own_lock: PathLock | None = None,
    ) -> T:
        """Run an operation in chunks, with `path` locked; other batches run in between."""
        self.check_serving()
        if own_lock is not None:
            return await self._submit_long(user, start, own_lock)
        async with self.locks.hold((path,), LOCK_TIMEOUT_S) as lock:
            return await self._submit_long(user, start, lock)

    async def write_in_parts(self, start: Callable[[OpContext], Chunks[T]]) -> T:
        """Run an operation in chunks without a lock; others may change the same paths between them."""
        self.check_serving()

        def operation(batch: Batch) -> Any:
            return in_batches(batch, self.context_of, start)

        result: T = await self.pipeline.submit_long(operation)
        return result

    async def _submit_long(
        self, user: str | None, start: Callable[[OpContext], Chunks[T]], lock: PathLock, whole: Whole | None = None
    ) -> T:
        def operation(batch: Batch) -> Any:
            return in_batches(batch, lambda each: self.context_of(each, user), start)

        result: T = await self.pipeline.submit_long(operation if whole is None else whole.around(operation), lock)
        return result

    async def _write_long_in(self, change: Change, user: str | None, start: Callable[[OpContext], Chunks[T]]) -> T:
        """Run an operation in chunks as the last step of a change."""
        self.check_serving()
        change.fence.check()
        return await self._submit_long(user, start, change.lock, change.whole)

    def is_done(self, operation_id: OperationId | None) -> bool:
        """Return whether a repeated call was already applied. This never changes back, so it needs no confirmation.

        Called first, this avoids a request to an under storage, which may fail. The operation checks again, since the
        first attempt may still be in progress.

        Raises:   NotLeader.
        """
        if operation_id is None or not self.settings.retry_cache_enabled:
            return False
        self.check_serving()
        with self._store.read() as tx:
            return operation_ids.is_done(tx, operation_id)

    async def free(self, user: str | None, path: str, start: Callable[[OpContext], Chunks[FreeResult]]) -> None:
        """Run an operation that returns blocks to free, and make the workers free them."""

        def context_of(batch: Batch) -> OpContext:
            batch.frees_space = True
            return self.context_of(batch, user)

        self.check_serving()
        async with self.locks.hold((path,), LOCK_TIMEOUT_S) as lock:
            result: FreeResult = await self.pipeline.submit_long(lambda one: in_batches(one, context_of, start), lock)
        self._locations.drop(result.block_ids)
        if result.block_ids:
            await self.recalls.recall(path)
        if result.error is not None:
            raise result.error

    async def create_reserved(
        self, user: str, file_id: int, completion: CompleteFileRequest, move: RenameRequest | None
    ) -> None:
        """Create a file that has no inode yet; see `create_whole_file.run`."""

        def run(context: OpContext) -> None:
            if not context.is_done(completion.operation_id):
                emit = partial(create_whole_file.run, context, completion=completion, move=move)
                self.reserved.create(file_id, completion.path, user, emit)

        await self.write(user, run, (completion.path, *(() if move is None else changes.paths_of(move))))
        if (file := self.reserved.committed(file_id)) is not None:
            block_ids: Sequence[int] = file.block_ids
            if is_passed_part(completion.xattr):  # a block that was never cached is not lost
                block_ids = [each for each in block_ids if self._locations.locations(each)]
            self._locations.adopt(block_ids)

    async def write_publication(self, file_id: int, path: str, grant: Callable[[OpContext], T], lock: PathLock) -> T:
        """Run `grant` for the file at a locked path. If that is only reserved, the same commit creates it first."""
        if (reserved := self.reserved.to_publish(file_id, path)) is None:
            return await self.write(None, grant, lock.paths, lock)
        user = reserved[0]

        def run(batch: Batch) -> T:
            self.reserved.create(file_id, path, user, partial(create_whole_file.begin, self.context_of(batch, user)))
            return grant(self.context_of(batch))

        try:
            if (claiming := self.recalls.claiming(lock.paths)) is not None:
                await claiming
            return await self.pipeline.submit(run, lock.paths, lock)
        finally:
            # It has an inode now, or will never get one. And a block that is also in the storage needs no protection.
            if self.reserved.to_publish(file_id, path) is None:
                self.reserved.committed(file_id)

    def adopt_only_block(self, file_id: int) -> None:
        """Notice if the block that a file has got with its completion was lost before that."""
        with self._store.read() as tx:
            is_recorded = tx.get(BLOCKS, block_id := first_block_id(file_id)) is not None
        if is_recorded and not self._locations.may_lack_some(self.clock.now_ms()):
            self._locations.adopt((block_id,))

    def give_up_reserved(self, file_id: int, path: str, user: str) -> bool:
        """Cancel a reservation and free its blocks; return whether it was cancelled."""
        file = self.reserved.give_up(file_id, path, user)
        if file is not None:
            self._locations.drop(file.block_ids)
        return file is not None

    async def write_access_times(self, times_ms: Mapping[int, int]) -> None:
        """Write times of last access, in ms by inode id; a time never moves back."""
        await self.write(None, lambda context: set_attribute.set_access_times(context, times_ms))

    async def read_in_parts(self, user: str | None, start: Callable[[ReadContext], Any]) -> Any:
        """Run a large read: each part of the generator gets a new view, and other calls run in between."""
        with self.view(user) as context:
            parts = start(context)
            if not isinstance(parts, Generator):
                return parts
            try:
                next(parts)
            except StopIteration as stop:
                return stop.value
        while True:
            await asyncio.sleep(0)
            with self.view(user) as context:
                try:
                    parts.send(context)
                except StopIteration as stop:
                    return stop.value

    async def delete(
        self,
        user: str | None,
        request: DeleteRequest,
        is_wanted: Callable[[ReadContext], bool] = lambda context: True,
        begun: Begun | None = None,
    ) -> None:
        """Delete a path: list its under storage, delete known paths there, then here, children first.

        is_wanted  called once the path is locked: False keeps it
        begun      the intent and the lock on the path, if they exist already
        """
        self.check_serving()
        fence = self.pipeline.fence()
        async with self._held((request.path,), begun) as lock:
            with self.view(user) as context:
                if not is_wanted(context):
                    return
                if delete.takes_object_along(context, request):
                    request = replace(request, alluxio_only=False)
            is_given_up = request.unfinished_id is not None
            if (
                is_given_up
                and self.published.at(request.path, request.unfinished_id)
                and not is_temporary(request.path)
            ):
                request = replace(request, alluxio_only=True)  # the reconciler decides about its object
            change = Change(lock, fence, self._whole(user, request, lock.paths, begun))
            plan = partial(delete.plan, request=request)
            planned: DeletePlan | None = await self.read_in_parts(user, plan)
            if (planned is not None or self._deletes_uploaded_key(request)) and begun is None and not is_given_up:
                # The client of a failed write may delete its unfinished file and its empty folder, and then repeat it.
                is_cleanup = planned is not None and request.path in planned.unfinished and not request.is_key
                has_object = self.published.at(request.path) and not is_cleanup
                if await self._settle(
                    lock, self._uploaded_keys(user, request) if request.recursive or has_object else ()
                ):
                    planned = await self.read_in_parts(user, plan)
            if request.unfinished_id is not None and self.published.open:
                await self.published.reconciler.give_up(request.unfinished_id)
            if request.alluxio_only and not is_given_up and self.published.below(lock.paths):
                with self.view(user) as context:
                    is_new = not context.is_done(request.operation_id) and delete.check(context, request)
                if is_new:
                    await self.published.reconciler.before_unmount(lock)
                    await self.published.reconciler.drop_all(lock, user)
            if planned is None:
                await self._delete_here(user, request, delete.NO_UFS, change)
                return
            listed = await self._do(planned.listings, change)
            stored = {file for file in planned.unfinished.items() if self.published.own_at(*file)}
            steps, prepared = await asyncio.to_thread(planned.steps, listed, lambda *file: file in stored)
            if is_given_up and steps and (health := self.under_storages.health(steps[0].mount_id)).is_away:
                await self._delete_here(user, request, UfsOutcome(failed={request.path: health.reason}), change)
                return
            work = self._delete_in_both(user, request, planned, steps, prepared, change)
            await self._to_the_end(work, lock)

    def _uploaded_keys(self, user: str | None, request: DeleteRequest) -> list[str]:
        """Return the paths with a failed completion that a user is going to delete."""
        keys = [each.entry.path for each in self.published.below([request.path]) if each.needs_abort]
        with self.view(user) as context:
            return [key for key in keys if not delete.is_refused_at(context, request, key)]

    def _deletes_uploaded_key(self, request: DeleteRequest) -> bool:
        """Return whether a late completion could undo a deletion, even one that finds nothing stored."""
        has_upload = any(each.needs_abort for each in self.published.below([request.path]))
        return has_upload and not request.alluxio_only and not self.is_done(request.operation_id)

    async def _delete_in_both(
        self,
        user: str | None,
        request: DeleteRequest,
        planned: DeletePlan,
        steps: Sequence[UfsStep],
        prepared: UfsOutcome,
        change: Change,
    ) -> None:
        try:
            if steps:
                await self.whole_changes.begin(change)
            results = await self._do(steps, change)
            left = await self._do(planned.looks(results), change)
            outcome = await asyncio.to_thread(planned.outcome, prepared, results, left)
        except BaseException as error:
            await self.whole_changes.failed(change, error)
            raise
        await self._delete_here(user, request, outcome, change)

    async def _delete_here(self, user: str | None, request: DeleteRequest, outcome: UfsOutcome, change: Change) -> None:
        try:
            await self._write_long_in(change, user, lambda context: delete.run(context, request, outcome))
        except BaseException as error:
            await self.whole_changes.failed(change, error)
            raise
        finally:
            if request.alluxio_only:
                self.freshness.forget(request.path)

    # --- whole changes ---------------------------------------------------------------------------------------------

    async def change(
        self,
        user: str | None,
        request: ChangeRequest,
        begun: Begun | None = None,
        run: Callable[..., Any] | None = None,
    ) -> Any:
        """Carry out a client's request completely or not at all, even if this master dies in between.

        begun  its intent and the lock on its paths, if they exist already
        run    extends the request's operation by something that the next leader may leave out

        Raises:   what the operation raises; NotLeader: the next leader completes a change that was begun.
        """
        if isinstance(request, DeleteRequest):
            await self.delete(user, request, begun=begun)
            return None
        operation = changes.operation_of(request, is_secure=self.settings.is_secure)
        operation = operation if run is None else replace(operation, run=run)
        planned = Planned(user, changes.paths_of(request), operation, request, is_whole=True)
        if not (planned.operation.is_long or begun or changes.may_need_storage(request)):
            # A plan would only repeat the checks, a third of the CPU time of such a call.
            return await self.write(user, planned.run, planned.paths)
        return await self.write_planned(planned, begun)

    @asynccontextmanager
    async def _held(self, paths: tuple[str, ...], begun: Begun | None) -> AsyncIterator[PathLock]:
        """Hold a lock on the paths, or continue with the one that is held already.

        A change that met no lock may be proposed and not committed yet. A plan that does not see it would carry out
        wrong steps: publish the content of a file that was just replaced over that of the new one. Later changes wait
        for the lock; so once an operation without effect is committed, all earlier ones are.
        """
        if begun is not None:
            yield begun[1]
            return
        async with self.locks.hold(paths, LOCK_TIMEOUT_S) as lock:
            if (claiming := self.recalls.claiming(paths)) is not None:
                await claiming
            await self.pipeline.submit(lambda batch: None)
            yield lock

    def _whole(
        self, user: str | None, request: ChangeRequest | None, paths: tuple[str, ...], begun: Begun | None
    ) -> Whole | None:
        if begun is not None:
            return begun[0]
        if request is None:
            return None
        return Whole(Intent(user, intents.without_fence(request), paths), self._rng.getrandbits(NUMBER_BITS))

    async def _carry_out_whole(self, whole: Whole, lock: PathLock) -> None:
        self._expect_copies(whole)
        await self.change(whole.intent.user, intents.resumed(whole.intent.request), (whole, lock))


def _log_given_up(task: asyncio.Future[Any]) -> None:
    if not task.cancelled() and (error := task.exception()) is not None:
        log.info("An operation failed after its caller had stopped waiting: %s", error)


def locked_paths(paths: tuple[str, ...], steps: Sequence[UfsStep]) -> tuple[str, ...]:
    """Return the paths to lock for an operation: its own, and others that its steps change."""
    locked = dict.fromkeys(paths)
    for step in steps:  # parents come first, so a chain of new ones takes one lock
        if not any(has_prefix(step.path, path) for path in locked):
            locked[step.path] = None
    return tuple(locked)


def settings_of(conf: Configuration, pins: PinLedger, note_use: Callable[[int], None]) -> OpSettings:
    """Return the properties that the operations use."""
    umask = int(conf.text("alluxio.security.authorization.permission.umask"), 8)
    is_mount_rule_set = conf.text_or_none(SUPERUSER_REQUIRED) is not None
    return OpSettings(
        root_mount=root_mount(conf),
        permission_enabled=conf.boolean("alluxio.security.authorization.permission.enabled")
        and conf.enum("alluxio.security.authentication.type") != "NOSASL",
        is_secure=conf.boolean(SECURE),
        supergroup=conf.text("alluxio.security.authorization.permission.supergroup"),
        directory_mode=0o777 & ~umask,
        inherits_owner_and_group=conf.boolean("alluxio.master.metastore.inode.inherit.owner.and.group"),
        retry_cache_enabled=conf.boolean("alluxio.master.filesystem.operation.retry.cache.enabled"),
        whitelist=tuple(conf.items("alluxio.master.whitelist")),
        persistence_blacklist=tuple(conf.items("alluxio.master.persistence.blacklist")),
        media=tuple(conf.items("alluxio.master.tieredstore.global.mediumtype")),
        storage_host=conf.text_or_none("alluxio.master.hostname") or conf.machine.host_name,
        listing_infos=max(1, conf.integer("alluxio.master.filesystem.liststatus.result.message.length")),
        mounts_need_superuser=conf.boolean(SUPERUSER_REQUIRED) if is_mount_rule_set else True,
        users_mount_buckets=conf.boolean(USER_BUCKETS),
        mounts_in_read_only=conf.boolean(IN_READ_ONLY),
        use_of_server_rights=partial(use_of_server_rights, conf=conf),
        pins=pins,
        note_use=note_use,
    )


def root_mount(conf: Configuration) -> MountInfo:
    """Return the mount point of the root, which comes from the configuration and is never journaled."""
    properties = {
        name[len(_ROOT_OPTION) :]: conf.text(name) for name in conf.settings() if name.startswith(_ROOT_OPTION)
    }
    ufs_uri = normalise_uri(conf.text("alluxio.master.mount.table.root.ufs"))
    return MountInfo(
        path="/",
        ufs_uri=ufs_uri,
        mount_id=ROOT_MOUNT_ID,
        read_only=conf.boolean("alluxio.master.mount.table.root.readonly"),
        shared=not is_local(ufs_uri) and conf.boolean("alluxio.underfs.object.store.mount.shared.publicly"),
        properties=tuple(sorted(properties.items())),
    )
