"""Persists files to the under storage after their creation; runs on the leader.

A Python worker asks for work when its news say that there may be some. It writes a file under a temporary name that is
derived from its id, and reports it. The master then gives the file its final name, under a lock on the path, and
records that. So a concurrent rename or delete never leaves a file under its old name.

The worker with all blocks gets the file. If they are scattered, the worker of the first reads the others from its
peers. So does a worker that stands in for one that cannot use the storage, such as a folder on the leader's own disk.
If no worker can write a file, the master itself copies it, a few at a time: official workers cannot persist at all. It
also writes empty files.

In a bucket a rename is a copy, so there the worker stores the file under its own key, with the leader's permission
(`publications.py`). Only at feature level 0 is the temporary name used there. Either way the storage decides the
condition that no other program's file is replaced; a file that meets one is moved aside (`ops/conflicts.py`).
"""

from __future__ import annotations

import asyncio
import logging
from collections import Counter, deque
from collections.abc import Awaitable, Callable, Collection, Container, Coroutine, Iterable, Mapping, Sequence
from itertools import islice
from types import MappingProxyType
from typing import Any, Protocol

from msgspec import Struct, field

from pyalluxio import path as paths
from pyalluxio.concurrency.background import BackgroundTasks
from pyalluxio.concurrency.parallel import finish_all
from pyalluxio.concurrency.shielding import wait_for_event
from pyalluxio.errors import (
    REFUSALS,
    AlluxioError,
    FileDoesNotExist,
    NoGoodCopy,
    NotLeader,
    ReadOnly,
    UfsRefused,
    WorkerOutOfUse,
    from_report,
    refusal_in,
)
from pyalluxio.journal.entries import TO_BE_PERSISTED, PublicationEntry
from pyalluxio.master.blocks.host_reports import HostReports
from pyalluxio.master.commit.pipeline import LOCK_TIMEOUT_S
from pyalluxio.master.namespace.operations import FileSystemMaster
from pyalluxio.master.ops import append, conflicts, older_version, persist_done, write_through
from pyalluxio.master.ops.changes import Operation, Planned
from pyalluxio.master.ops.context import OpContext, ReadContext
from pyalluxio.master.ops.load_metadata import FoundStatus
from pyalluxio.master.ops.publication_state import Kind, Publication
from pyalluxio.master.ops.ufs_steps import StepResult, UfsResults, UfsStep
from pyalluxio.master.persist import publish_together
from pyalluxio.master.persist.outgrown_files import WrittenVersion
from pyalluxio.master.persist.persist_leftovers import Leftovers
from pyalluxio.master.persist.persist_queue import PersistQueue, PersistTask
from pyalluxio.master.persist.publications import Publications
from pyalluxio.master.state import features, inode_tree
from pyalluxio.master.state.effects import FileGrew
from pyalluxio.master.state.inode import Inode
from pyalluxio.master.state.tx import INODES, PUBLISHING, View
from pyalluxio.master.state.tx import TO_BE_PERSISTED as WAITING
from pyalluxio.schemes import is_bucket
from pyalluxio.ufs import ConditionFailed, CreateOptions, UfsWriter, attributes
from pyalluxio.ufs.digest import Digest
from pyalluxio.ufs.objects.object_store import ObjectUfs
from pyalluxio.ufs.reserved_paths import persist_path
from pyalluxio.wire.gen.publication_pb2 import Step

log = logging.getLogger(__name__)

ORDERS_MAX = 64
OWN_TASKS_MAX = 4
PUBLISHED_AT_ONCE_MAX = 16
CHECK_INTERVAL_S = 1.0
# A worker that asked for work within this time is able to persist.
ASKED_WITHIN_MS = 15_000
# Workers need less time than this to restart, or to register with a new leader.
MISSING_MS = 60_000
REPORTED_MAX = 100
# The writers of a full cache wait for a file that is due within this time.
SOON_MS = 10_000
SCAN_PAGE = 200  # each file's inode is read, up to 60 us
# More than a leader publishes at once; the rest has failed repeatedly, and waits like any other file.
UNFINISHED_MAX = 256
_NO_FAILURES: Mapping[int, str] = MappingProxyType({})


RECENT_MAX = 10
# A storage that cannot copy gets all of a file again, so a long one waits longer: a second for each of these.
MERGED_BYTES_PER_S = 20 << 20


class Attempt(Struct, frozen=True):
    """One attempt to persist a file; if it failed, `error` is the reason, and another attempt may follow."""

    file_id: int
    path: str
    ended_ms: int
    error: str = ""


class PersistHistory(Struct):
    """Counts since this master leads, and the latest attempts, newest first; at most one failure per file."""

    persisted_count: int = 0
    given_up_count: int = 0
    recent: deque[Attempt] = field(default_factory=lambda: deque(maxlen=RECENT_MAX))
    failures: deque[Attempt] = field(default_factory=lambda: deque(maxlen=RECENT_MAX))

    def add(self, attempt: Attempt) -> None:
        self.recent.appendleft(attempt)
        if attempt.error:
            # A file that is retried repeatedly must not hide the errors of others.
            self.forget_failure(attempt.file_id)
            self.failures.appendleft(attempt)
        else:
            self.persisted_count += 1

    def forget_failure(self, file_id: int) -> None:
        for earlier in [one for one in self.failures if one.file_id == file_id]:
            self.failures.remove(earlier)


class Order(Struct, frozen=True):
    """A file that a worker should write to `temp_ufs_path`: its blocks, in order.

    ufs_path  its key in a bucket, where a worker that is able to stores it instead; "" elsewhere
    is_scattered  the worker lacks some blocks; those in `overflowed_ids` are in the under storage
    """

    file_id: int
    block_ids: tuple[int, ...]
    temp_ufs_path: str
    mount_id: int
    inode: Inode
    ufs_path: str = ""
    is_scattered: bool = False
    overflowed_ids: tuple[int, ...] = ()


class OwnTask(Struct, frozen=True):
    """A file that the master writes itself: its blocks in order, with their lengths. `ufs_path` as in `Order`."""

    file_id: int
    mount_id: int
    temp_ufs_path: str
    blocks: tuple[tuple[int, int], ...]
    ufs_path: str = ""
    xattr: Mapping[str, bytes] = field(default_factory=dict)  # those that go into a bucket
    extended_hash: str | None = None  # as in `CreateOptions`


class Write(Protocol):
    """Copies the blocks of a file from workers to its temporary path, or into a writer that stays open."""

    def __call__(self, task: OwnTask, into: UfsWriter | None = None, /) -> Awaitable[None]: ...


class Persistence:
    """Assigns files to workers, processes their reports, and writes files that no worker can write."""

    publications: Publications  # the master sets it

    def __init__(
        self,
        master: FileSystemMaster,
        holders: Callable[[int], Sequence[int]],
        write: Write,
        wait_ms_max: int,
        registration_count: Callable[[int], int] = lambda worker_id: 1,
        is_stored: Callable[[int], bool] = lambda block_id: False,
        append_wait_ms: int = 0,
        is_python: Callable[[int], bool] = lambda worker_id: False,
        hosts: HostReports | None = None,
    ) -> None:
        """
        holders  the live workers that have a block
        registration_count  how often a worker has registered here: if this increased since its last assignment, it may
                            have restarted, and then it knows no assignments
        is_stored  whether a block is stored separately in the under storage, because no worker had space for it
        append_wait_ms  how long appended bytes wait for further ones
        is_python  whether a worker is going to ask for work, if it has not yet
        hosts      name the workers that cannot use a storage
        """
        self._hosts = hosts or HostReports()
        self._is_python = is_python
        self._append_wait_ms = append_wait_ms
        self._master = master
        self._holders = holders
        self._write = write
        self._queue = PersistQueue(wait_ms_max)
        self._asked_ms: dict[int, int] = {}
        self._dropping_options: set[int] = set()  # workers before 0.7
        self._registration_count = registration_count
        self._is_stored = is_stored
        self._reported: set[int] = set()  # files that wait for blocks that no worker has
        self._reasons: dict[int, AlluxioError] = {}  # why files could not be persisted, each logged once
        self._began_ms = 0
        self._registrations: dict[int, int] = {}
        self._own = BackgroundTasks()  # if one fails, the assignment of its file expires, and it is tried again
        self._has_room = asyncio.Event()
        self._look_for_leftovers = asyncio.Event()
        self.history = PersistHistory()
        # Since this process started, for all its terms; `metrics clear` resets it.
        self.persisted_count = self.failure_count = 0

    # --- reports ---------------------------------------------------------------------------------------------------

    def __len__(self) -> int:
        return len(self._queue)

    def __contains__(self, file_id: int) -> bool:
        return file_id in self._queue

    def is_under_way(self, file_id: int) -> bool:
        """Return whether a file is being persisted, or is about to be, and has not failed."""
        return file_id not in self._reasons and self._queue.is_due(file_id, self._now_ms() + SOON_MS)

    def running(self) -> list[PersistTask]:
        """Return the files that are being written."""
        return self._queue.ordered(self._now_ms())

    def workload(self) -> dict[int, tuple[int, int]]:
        """Return {worker: (number of assigned files, time of its last request in ms)} of the workers that persist."""
        counts = Counter(task.ordered_from for task in self.running())
        return {worker_id: (counts[worker_id], asked_ms) for worker_id, asked_ms in self._asked_ms.items()}

    def latest_of(self, file_id: int) -> int:
        """Return the file that appends have made of an assigned version; without any, that version."""
        task = self._queue.outgrown(file_id)
        return file_id if task is None else task.file_id

    def outgrown_bytes(self, file_id: int) -> int | None:
        """Return the length of an assigned version that appends have replaced."""
        task = self._queue.outgrown(file_id)
        return None if task is None else task.ordered_bytes

    def path_of(self, file_id: int) -> str:
        """Return the current path of a file; "" if it was deleted."""
        with self._master.view() as context:
            inode = context.tx.get(INODES, self.latest_of(file_id))
            return "" if inode is None else inode_tree.path_of(context.tx, inode)

    def reason_of(self, file_ids: Container[int]) -> str:
        """Return why one of these files could not be persisted yet; "" if there was no failure."""
        found = ((file_id, why) for file_id, why in self._reasons.items() if file_id in file_ids)
        return next((f"{self.path_of(file_id)}: {why}" for file_id, why in found), "")

    def refusal_of(self, file_id: int) -> str:
        """Return the storage's final answer to the last attempt for a file; "" if there was none."""
        if isinstance(why := self._reasons.get(file_id), REFUSALS):
            return str(why)
        return "the under storage refuses it; its worker's log has the reason" if self._queue.is_final(file_id) else ""

    def damaged_files(self) -> list[int]:
        """Return the files whose last attempt found a damaged only copy; some may have been deleted since."""
        return [file_id for file_id, why in self._reasons.items() if isinstance(why, NoGoodCopy)]

    def _ended(self, file_id: int, path: str = "", error: object = "") -> None:
        """Record an attempt; the reason why a file cannot be persisted is logged once, however often it is tried."""
        file_id, path, why = self.latest_of(file_id), path or self.path_of(file_id), str(error)
        if not why:
            self.persisted_count += 1
            self._reasons.pop(file_id, None)
        else:
            self.failure_count += 1
            known, reason = self._reasons.get(file_id), from_report(why)
            if str(known) != str(reason) and (known is not None or len(self._reasons) < REPORTED_MAX):
                self._reasons[file_id] = reason
                log.warning("%s cannot be persisted: %s", path or f"File {file_id}", why)
        self.history.add(Attempt(file_id, path, self._now_ms(), why))

    def _leave(self, file_id: int) -> None:
        """Forget a file that no longer waits."""
        self._queue.remove(file_id)
        self._reasons.pop(file_id, None)

    # --- results of publications -----------------------------------------------------------------------------------

    def stored(self, file_id: int, path: str) -> None:
        self._leave(file_id)
        self._ended(file_id, path)
        self._queue.stored_part(file_id, self._now_ms())

    def repeat(self, file_id: int, why: str = "") -> None:
        """Assign a file again: at once, or after a pause if the attempt has failed for this reason."""
        if why:
            self._queue.failed(file_id, self._now_ms())
            self._ended(file_id, error=why)
        else:
            self._queue.withdraw(file_id)

    async def digest_of(self, file_id: int) -> str:
        """Return the digest of a waiting file, whose bytes are read from workers; "" if it no longer waits."""
        with self._master.view() as context:
            inode = persist_done.waiting(context, file_id)
            if inode is None:
                return ""
            task = self._task_of(context, inode)
        await self._write(task, digest := Digest())
        return str(digest)

    async def set_aside(self, file_id: int, path: str, stored: FoundStatus, stored_at: str = "") -> bool:
        """Move a waiting file out of the way of another program's; return whether it was still at this path.

        stored_at  the path of that one, if it is a directory above `path` in the namespace
        """
        stored_at = stored_at or path
        await self._master.published.until_looked_up(path)  # it may be the version that the file has overwritten
        with self._master.view() as context:
            inode = persist_done.waiting(context, self.latest_of(file_id))
            if inode is None:
                return False
            changed = (stored_at, paths.parent(conflicts.kept_path(context, inode, path)))
        async with self._master.locks.hold(changed, LOCK_TIMEOUT_S) as lock:
            await self._master.pipeline.submit(lambda batch: None)  # appends from before the lock are committed
            latest_id = self.latest_of(file_id)
            kept = await self._master.write(
                None, lambda context: conflicts.set_aside(context, latest_id, path, stored, stored_at), changed, lock
            )
        if kept is not None:
            log.warning(
                "Another program stored %s before the cluster's version was persisted. The stored version keeps the "
                "name, and the cluster's is now %s. Move it to where it belongs, or delete it.",
                stored_at,
                kept,
            )
        return kept is not None

    async def give_way(self, file_id: int, path: str, names: Iterable[str]) -> bool:
        """Move a waiting file aside if the storage has a directory at its path or a file above it; say if it did.

        names  the paths to look at

        Raises:   StorageFailed.
        """
        for name in names:
            stored = await self._master.clashes.stored_at(name)
            if stored is not None and stored.is_directory == (name == path):
                return await self.set_aside(file_id, path, stored, name)
        return False

    # --- the queue -------------------------------------------------------------------------------------------------

    def add(self, file_id: int, wait_ms: int = 0) -> None:
        """Queue a file. An earlier refusal is forgotten, since a caller that asks again may have removed its cause."""
        if self.refusal_of(file_id):
            self._reasons.pop(file_id, None)
            self.history.forget_failure(file_id)
        self._queue.add(file_id, self._now_ms(), wait_ms)

    def follow(self, grown: FileGrew) -> None:
        """Queue the version that an append has made. Call it before `forget_deleted` for the same commit."""
        if grown.wait_ms is not None:
            merged_ms = self._append_wait_ms + grown.length_bytes * 1000 // MERGED_BYTES_PER_S
            self._queue.follow(grown.old_id, grown.inode_id, self._now_ms(), max(grown.wait_ms, merged_ms))
            if why := self._reasons.pop(grown.old_id, None):
                self._reasons[grown.inode_id] = why

    def forget_deleted(self, changed: Iterable[int], read: Callable[[], View]) -> None:
        """Drop the deleted files among the inodes of a commit; they would count as waiting until they are due."""
        if queued := list(filter(self._queue.is_unassigned, changed)):
            with read() as tx:
                for file_id in queued:
                    if tx.get(INODES, file_id) is None:
                        self._leave(file_id)

    def _now_ms(self) -> int:
        return self._master.clock.now_ms()

    async def run(self) -> None:
        """Persist files until cancelled, beginning with all that waited under an earlier leader."""
        self._queue.clear()
        self._reported.clear()
        self._reasons.clear()
        self._began_ms = self._now_ms()
        self.history = PersistHistory()
        sweeping = BackgroundTasks()
        sweeping.start(Leftovers(self._master, self.latest_of).run(self._look_for_leftovers), "persist-leftovers")
        try:
            await self._find_waiting()
            while True:
                try:
                    self._start_own()
                    for file_id in self._queue.expired(self._now_ms()):
                        await self._expire(file_id)
                except NotLeader:
                    # A leader whose handover fails refuses changes for a short time, and continues.
                    self._master.check_serving()
                await self._own_task_ended()
        except NotLeader:
            return  # the new leader finds the files itself
        finally:
            sweeping.cancel()
            self._own.cancel()

    async def _own_task_ended(self) -> None:
        """Wait until the master may write its next file itself, at most until the next check."""
        self._has_room.clear()
        await wait_for_event(self._has_room, CHECK_INTERVAL_S)

    async def _expire(self, file_id: int) -> None:
        with self._master.view() as context:
            inode = context.tx.get(INODES, file_id)
        if inode is not None and any(map(self._is_stored, inode.block_ids)):
            self.add(file_id)  # readers only look for overflowed blocks while their file is to be persisted
            return
        why = self._reasons.pop(file_id, None)
        log.warning(
            "%s (file %d) was not persisted in time and stays in Alluxio only%s. `alluxio fs persist` tries again.",
            self.path_of(file_id) or "A deleted file",
            file_id,
            f" ({why})" if why else "",
        )
        self.history.given_up_count += 1
        try:
            await self._master.write(None, lambda context: persist_done.expire(context, file_id))
        except NotLeader:
            self.add(file_id)
            raise
        except AlluxioError as error:
            log.warning("Giving up file %d failed and is tried again: %s", file_id, error)
            self.add(file_id)

    async def _find_waiting(self) -> None:
        after = -1
        while True:
            with self._master.view() as context:
                page = [
                    file_id
                    for _, (file_id, _) in zip(range(SCAN_PAGE), context.tx.scan(WAITING, after + 1), strict=False)
                ]
                stored = [file_id for file_id in page if _was_stored(context.tx.get(INODES, file_id))]
            for file_id in page:
                self.add(file_id)
            if stored:
                self._spawn_own(self._settle(stored), "persist-settle")
            if len(page) < SCAN_PAGE:
                return
            after = page[-1]
            await asyncio.sleep(0)

    async def _settle(self, file_ids: Sequence[int]) -> None:
        """Remove files from the queue that are already in the under storage."""
        for file_id in file_ids:
            try:
                await self._settle_one(file_id)
            except NotLeader:
                return
            except AlluxioError as error:
                log.warning("File %d waits to be persisted, but may already be stored: %s", file_id, error)

    async def _settle_one(self, file_id: int) -> None:
        path = self.path_of(file_id)
        if not path:
            return
        operation = Operation(persist_done.plan_stored, persist_done.run_stored)
        if await self._master.write_planned(Planned(None, (path,), operation, file_id)):
            self._leave(file_id)

    # --- workers ---------------------------------------------------------------------------------------------------

    def may_have_orders(self, worker_id: int) -> bool:
        """Return whether a worker should call `heartbeat`. If it need not, it counts as having asked for work."""
        now_ms = self._now_ms()
        is_known = self._registrations.get(worker_id) == self._registration_count(worker_id)
        if not is_known or self._queue.may_have_free(now_ms):
            return True
        self._asked_ms[worker_id] = now_ms
        return False

    async def heartbeat(
        self,
        worker_id: int,
        persisted: Mapping[int, str | None],
        failed: Mapping[int, str] = _NO_FAILURES,
        *,
        takes_options: bool = True,
        uploading: Iterable[int] = (),
    ) -> list[Order]:
        """Record the files that a worker has written or failed to write; return those to write next."""
        for file_id in (left := {file_id for file_id, why in failed.items() if WorkerOutOfUse.is_in(why)}):
            self._queue.failed(file_id, self._now_ms())  # another worker takes it, so users need not know
        for file_id in failed.keys() - left:
            if self._is_excused(worker_id, file_id):
                left.add(file_id)
                if self._queue.last_worker_of(file_id) == worker_id:  # it also reports its further attempts
                    self._queue.withdraw(file_id)
        failed = {file_id: why for file_id, why in failed.items() if file_id not in left}
        for file_id, why in failed.items():
            if refusal := refusal_in(why):  # the worker does not try again by itself
                is_refused = isinstance(refusal, (UfsRefused, ReadOnly))
                self._queue.failed(file_id, self._now_ms(), is_refused=is_refused, is_final=True)
            elif self._queue.outgrown(file_id) is not None:  # its blocks may be gone; the next attempt has the latest
                self._queue.failed(file_id, self._now_ms())
        for file_id, why in list(failed.items())[-RECENT_MAX:]:
            self._ended(file_id, error=why)
        if persisted:
            await self._publish_all(persisted)
        now_ms = self._now_ms()
        self._asked_ms[worker_id] = now_ms
        for file_id in uploading:
            self._queue.renew(file_id, worker_id, now_ms)
        (self._dropping_options.discard if takes_options else self._dropping_options.add)(worker_id)
        registrations = self._registration_count(worker_id)
        if self._registrations.get(worker_id) != registrations:
            self._registrations[worker_id] = registrations
            # It does not start a file twice that it is still writing; files that it forgot would otherwise wait for a
            # minute.
            self._queue.release(worker_id)
            # The partial files that it left are useless.
            self._look_for_leftovers.set()
        with self._master.view() as context:
            orders: dict[int, Order] = {}

            def wants(file_id: int) -> int | None:
                inode = self._waiting(context.tx.get(INODES, file_id), file_id)
                if inode is None or not inode.block_ids or not self._is_able(worker_id, inode):
                    return None
                uploaders = self._uploaders_of(inode) or set()
                if worker_id not in uploaders:
                    if uploaders:
                        self._queue.offer(file_id, min(uploaders))
                    return None
                mount_id, temp_path, ufs_path = self._places_of(context, inode)
                lacking = [block_id for block_id in inode.block_ids if worker_id not in self._holders(block_id)]
                overflowed = tuple(filter(self._is_stored, lacking))
                orders[file_id] = Order(
                    file_id, inode.block_ids, temp_path, mount_id, inode, ufs_path, bool(lacking), overflowed
                )
                return inode.length_bytes

            return [orders[file_id] for file_id in self._queue.take(now_ms, ORDERS_MAX, wants, worker_id)]

    def _places_of(self, context: ReadContext, inode: Inode) -> tuple[int, str, str]:
        """Return a file's mount, its temporary path, and its key if it can be stored there directly, else ""."""
        ufs_path, mount = context.mounts.resolve(inode_tree.path_of(context.tx, inode))
        temp_path = persist_path(mount.ufs_uri, persist_done.cluster_id(context), inode.id)
        return mount.mount_id, temp_path, ufs_path if self._is_direct(context, mount.mount_id) else ""

    def _is_direct(self, context: ReadContext, mount_id: int) -> bool:
        try:
            has_objects = isinstance(self._master.under_storages.of_mount(mount_id), ObjectUfs)
        except AlluxioError:
            has_objects = False  # the attempt reports why it cannot be opened
        return has_objects and features.is_on(context.tx, features.Feature.EXTENSIONS)

    def _task_of(self, context: ReadContext, inode: Inode) -> OwnTask:
        mount_id, temp_path, ufs_path = self._places_of(context, inode)
        xattr = attributes.of_object(inode.xattr)
        extended_hash = None if (stored := append.extended_object(inode)) is None else stored.content_hash
        return OwnTask(inode.id, mount_id, temp_path, block_lengths(inode), ufs_path, xattr, extended_hash)

    async def _publish_all(self, file_ids: Collection[int]) -> None:
        """Publish the files that a worker has written, several at a time: they share their commits."""
        await self._master.write(None, lambda context: persist_done.begin(context, file_ids))
        room = asyncio.Semaphore(PUBLISHED_AT_ONCE_MAX)

        async def publish(file_id: int) -> None:
            async with room:
                await self._publish(file_id)

        async def publish_group(group: Mapping[int, str]) -> None:
            async with room:
                published = await publish_together.publish(self._master, group)
            for file_id in published:
                self._leave(file_id)
                self._ended(file_id, group[file_id])
            await finish_all(map(publish, group.keys() - published))

        groups = publish_together.groups_of(self._master, file_ids)
        singles = [file_id for file_id in file_ids if not any(file_id in group for group in groups)]
        await finish_all([*map(publish_group, groups), *map(publish, singles)])

    def finish_publications(self) -> None:
        """Complete publications that an earlier leader began. To be called before clients are served.

        A file may already have its final name in the storage: if it were renamed or deleted before that is known, it
        would reappear under its old name. The tasks lock the paths in the loop's next step.
        """
        with self._master.view() as context:
            file_ids = [file_id for file_id, _ in islice(context.tx.scan(PUBLISHING), UNFINISHED_MAX)]
        for file_id in file_ids:
            self._spawn_own(self._finish(file_id), f"publish-{file_id}")

    async def _finish(self, file_id: int) -> None:
        try:
            with self._master.view() as context:
                inode = persist_done.waiting(context, file_id)
                announced = None if inode is None else write_through.published(inode)
                mount_id, temp_path, _ = (0, "", "") if inode is None else self._places_of(context, inode)
            if inode is None or announced is None or inode.temp_ufs_path == temp_path:
                await self._publish(file_id)
            else:
                # A leader at feature level 3 has granted it, so only its inode has a record.
                with self._master.view() as context:
                    path = write_through.path_at(context, mount_id, inode.temp_ufs_path)
                entry = PublicationEntry(file_id, 0, Kind.PERSISTED.value, mount_id, path, *announced)
                entry.replaced_hash = older_version.hash_in(older_version.fingerprint_of(inode))
                self._master.published.add(Publication(entry))
        except NotLeader:
            return
        except AlluxioError as error:
            log.info("Whether file %d is stored already is checked again later: %s", file_id, error)

    def _waiting(self, inode: Inode | None, file_id: int) -> Inode | None:
        """Return the inode if it is to be persisted; otherwise remove the file from the queue."""
        if inode is None or inode.persistence_state != TO_BE_PERSISTED:
            self._leave(file_id)
            return None
        return inode if inode.completed else None

    # --- the master's own ------------------------------------------------------------------------------------------

    def _start_own(self) -> None:
        """Start writing files that no worker can."""
        free = OWN_TASKS_MAX - len(self._own)
        if free <= 0:
            return
        now_ms = self._now_ms()
        for worker_id in [one for one, asked_ms in self._asked_ms.items() if now_ms - asked_ms > ASKED_WITHIN_MS]:
            del self._asked_ms[worker_id]
            self._dropping_options.discard(worker_id)
            self._registrations.pop(worker_id, None)
            # Other workers may have the same blocks; a file that is written twice is published once.
            self._queue.release(worker_id)
        tasks: dict[int, OwnTask] = {}
        with self._master.view() as context:

            def wants(file_id: int) -> int | None:
                inode = self._waiting(context.tx.get(INODES, file_id), file_id)
                if inode is None or self._is_left_to_workers(inode):
                    return None
                tasks[file_id] = self._task_of(context, inode)
                return inode.length_bytes

            for file_id in self._queue.take(now_ms, free, wants):
                self._spawn_own(self._do_own(tasks[file_id]), f"persist-{file_id}")

    def _spawn_own(self, work: Coroutine[Any, Any, None], name: str) -> None:
        self._own.start(work, name).add_done_callback(lambda _: self._has_room.set())

    def _is_left_to_workers(self, inode: Inode) -> bool:
        if not inode.block_ids:
            return False
        if (uploaders := self._uploaders_of(inode)) is None or uploaders:
            return True
        holders = {one for block_id in inode.block_ids for one in self._holders(block_id)}
        return any(one not in self._asked_ms and self._is_python(one) for one in holders)

    def _uploaders_of(self, inode: Inode) -> set[int] | None:
        """Return the workers that suit a file best; None if it waits for a block that cannot be read now."""
        holders = [self._holders(block_id) for block_id in inode.block_ids]
        for block_id, of_block in zip(inode.block_ids, holders, strict=True):
            if not of_block and not self._is_stored(block_id):
                self._report_missing(inode, block_id)
                return None
        with_all = set(holders[0]).intersection(*holders)
        if able := {one for one in with_all if self._is_able(one, inode)}:
            return able
        if with_all and all(one not in self._asked_ms and self._is_python(one) for one in with_all):
            return set()  # one of them is about to ask; if they are silent, no peer could read them either
        readers = {one for one in self._asked_ms if self._is_able(one, inode)}
        if inode.id in self._reasons:  # its worker may be unable to reach a peer
            return readers - {self._queue.last_worker_of(inode.id)} or readers
        return next(filter(None, map(readers.intersection, holders)), readers)

    def _is_excused(self, worker_id: int, file_id: int) -> bool:
        """Return whether a worker cannot use the storage of a file, so that another process has to write it.

        The outage of a bucket does not count: it hits all hosts, and the worker's own attempts outlast it.
        """
        unusable = self._hosts.unusable_mounts(worker_id)
        unreachable = self._hosts.unreachable_mounts(worker_id)
        if not (unusable or unreachable) or not (path := self.path_of(file_id)):
            return False
        with self._master.view() as context:
            mount = context.mounts.mount_of(path)
        return mount.mount_id in unusable or (mount.mount_id in unreachable and not is_bucket(mount.ufs_uri))

    def _is_able(self, worker_id: int, inode: Inode) -> bool:
        if worker_id in self._dropping_options and attributes.lost_by_older(inode.xattr or {}, {}):
            return False
        return worker_id in self._asked_ms and not self._is_excused(worker_id, inode.id)

    def _report_missing(self, inode: Inode, block_id: int) -> None:
        """Log once that a file waits for a block that no worker has, unless a worker may be restarting."""
        since_ms = max(self._began_ms, inode.last_modified_ms)
        if self._now_ms() - since_ms < MISSING_MS or inode.id in self._reported or len(self._reported) >= REPORTED_MAX:
            return
        self._reported.add(inode.id)
        path = self.path_of(inode.id)
        why = f"no live worker has block {block_id}, and it is not in the under storage either"
        self._ended(inode.id, path, f"{why}. The file waits until a worker with the block returns.")
        if len(self._reported) == REPORTED_MAX:
            log.warning("More files may wait for missing blocks; they are not logged individually.")

    async def _do_own(self, task: OwnTask) -> None:
        try:
            if task.ufs_path:
                await self._store_directly(task)
                return
            await self._write(task)
        except AlluxioError as error:
            self._ended(task.file_id, error=error)
            self._queue.failed(task.file_id, self._now_ms(), is_refused=isinstance(error, (UfsRefused, ReadOnly)))
            # A storage that refuses this file probably refuses the next one, too: do not try a million in a row.
            await asyncio.sleep(CHECK_INTERVAL_S)
            return
        try:
            await self._publish_all((task.file_id,))
        except NotLeader:
            return  # the new leader publishes the written file, or writes it again

    async def _store_directly(self, task: OwnTask) -> None:
        length_bytes = sum(length_bytes for _, length_bytes in task.blocks)
        ufs = self._master.under_storages.of_mount(task.mount_id)
        options = CreateOptions(length_bytes=length_bytes, xattr=task.xattr, extended_hash=task.extended_hash)
        writer = await ufs.create(task.ufs_path, options)
        try:
            await self._write(task, digest := Digest(writer))
            step = Step(isPersisted=True, fileId=task.file_id, ufsPath=task.ufs_path, length=length_bytes)
            step.digest = str(digest)
            await self.publications.store(task.mount_id, step, writer)
        except (ConditionFailed, FileDoesNotExist, NotLeader):
            await writer.abort()  # the publication has decided how the file goes on, or the next leader does
        except BaseException:
            await writer.abort()
            raise

    async def _publish(self, file_id: int) -> None:
        """Give a written file its final name and record it; if its inode was deleted meanwhile, remove it."""
        with self._master.view() as context:
            inode = context.tx.get(INODES, file_id)
            waits = inode is not None and inode.persistence_state == TO_BE_PERSISTED
            path = inode_tree.path_of(context.tx, inode) if inode is not None and waits else None
        if path is None:
            await self._end_obsolete(file_id)
            return
        await self._master.published.until_looked_up(path)
        try:
            planned = Planned(None, (path,), Operation(_plan_publishing, _run_publishing), file_id)
            done, path, failure = await self._master.write_planned(planned)
        except NotLeader:
            raise
        except FileDoesNotExist:
            await self._end_obsolete(file_id)  # it was deleted or replaced while this waited for the lock
            return
        except AlluxioError as error:
            done, failure = False, StepResult(error=str(error))
        if done:
            self.stored(file_id, path)
        elif failure is not None and failure.error and await self._make_way(file_id, path, is_taken=failure.is_taken):
            await self._publish(file_id)
        elif failure is None or failure.error is None:
            # Another attempt published it while this one waited for the lock.
            self._leave(file_id)
            await self._discard(file_id)
        else:
            self._queue.failed(file_id, self._now_ms(), is_refused=failure.is_refused)
            self._ended(file_id, path, f"It was written, but could not be renamed to its final name: {failure.error}")

    async def _end_obsolete(self, file_id: int) -> None:
        """Deal with the temporary file of a version that no longer waits: it is useless, unless that has only grown."""
        try:
            await self._publish_outgrown(file_id)
        except NotLeader:
            raise
        except (ConditionFailed, FileDoesNotExist):
            pass  # the publication has decided how the file goes on
        except AlluxioError as error:
            self.repeat(file_id, f"It was written, but could not be renamed to its final name: {error}")
        self._leave(file_id)
        await self._discard(file_id)

    async def _publish_outgrown(self, file_id: int) -> None:
        with self._master.view() as context:
            length_bytes, inode = self.outgrown_bytes(file_id), persist_done.waiting(context, self.latest_of(file_id))
            if length_bytes is None or inode is None:
                return
            ufs_path, mount = context.mounts.resolve(inode_tree.path_of(context.tx, inode))
            temp_path = persist_path(mount.ufs_uri, persist_done.cluster_id(context), file_id)
        written = WrittenVersion(self._master, lambda: self.latest_of(file_id), mount.mount_id, temp_path, length_bytes)
        step = Step(isPersisted=True, fileId=file_id, ufsPath=ufs_path, length=length_bytes)
        await self.publications.store(mount.mount_id, step, written)

    async def _make_way(self, file_id: int, path: str, *, is_taken: bool) -> bool:
        """Move a written file aside whose name, or that of a new directory above it, is taken in the storage.

        Returns whether it can be published now.
        """
        try:
            if is_taken and (stored := await self._master.clashes.stored_at(path)) is not None:
                return await self.set_aside(file_id, path, stored)
            with self._master.view() as context:
                is_there = inode_tree.lookup(context.tx, path).is_complete
                parents = persist_done.parent_steps(context, path) if is_there else []
            return await self.give_way(file_id, path, [step.path for step in parents])
        except NotLeader:
            raise
        except AlluxioError as error:
            if is_taken:
                log.warning("%s has met another program's file, and cannot be moved aside: %s", path, error)
            return False

    async def _discard(self, file_id: int) -> None:
        """Remove the content of a file that was deleted while a worker wrote it, from whichever mount has it."""
        with self._master.view() as context:
            own = persist_done.cluster_id(context)
            mounts = [mount for mount in context.mounts.mounts.values() if not mount.read_only]
        fence = self._master.pipeline.fence()
        for mount in mounts:
            async with fence.confirmed():
                try:
                    ufs = self._master.under_storages.of_mount(mount.mount_id)
                    await ufs.delete_file(persist_path(mount.ufs_uri, own, file_id))
                except AlluxioError as error:
                    log.warning("Could not look for leftovers of file %d in %s: %s", file_id, mount.ufs_uri, error)


def _plan_publishing(context: ReadContext, file_id: int) -> tuple[UfsStep, ...]:
    inode = context.tx.get(INODES, file_id)
    if inode is None:
        raise FileDoesNotExist(f"File {file_id} was deleted while it was being persisted.")
    return persist_done.plan(context, file_id, persist_done.temp_path(context, inode))


def _run_publishing(context: OpContext, file_id: int, results: UfsResults) -> tuple[bool, str, StepResult | None]:
    """Return whether the file was published, its path, and the result there: it may have been renamed meanwhile."""
    inode = context.tx.get(INODES, file_id)
    path = "" if inode is None else inode_tree.path_of(context.tx, inode)
    return persist_done.run(context, file_id, results), path, results.by_path.get(path)


def _was_stored(inode: Inode | None) -> bool:
    return inode is not None and bool(inode.ufs_fingerprint)


def block_lengths(inode: Inode) -> tuple[tuple[int, int], ...]:
    """Return (block id, length in bytes) of a complete file, in order."""
    size, rest = inode.block_size_bytes, inode.length_bytes
    return tuple((block_id, min(size, rest - position * size)) for position, block_id in enumerate(inode.block_ids))
