"""Turns the calls of writers into the events of `ops/publication_state.py`, and locks their paths meanwhile.

    ASK           which file is being written at a path, and where its content waits until it is complete
    BEGIN         announces the object. The leader locks the path, journals the attempt, and returns its condition.
                  The same commit creates a file that was only reserved
    END           reports the object, or that the condition has failed, or neither
    CompleteFile  closes the publication of a file that is written through; for a small one it is also the report

The lock is a lease, which the worker renews by sending BEGIN again. It ends with the report, or for a hidden file with
CompleteFile. In a bucket, even a plain overwrite gets a condition, as a fence: the version that the leader knows. So a
request that outlives its lease cannot replace a later version. If the fence fails, the worker asks for a new one.
The completion of a multipart upload has a further fence, which `bucket_uploads.py` explains.
"""

from __future__ import annotations

import asyncio
import logging
import secrets
from collections.abc import Awaitable, Callable
from contextlib import suppress
from functools import partial
from typing import Any, TypeVar

from msgspec.structs import replace

from pyalluxio import path as paths
from pyalluxio.concurrency.retry import now_s
from pyalluxio.concurrency.shielding import shield
from pyalluxio.errors import AlluxioError, FileDoesNotExist, InvalidArgument, NotLeader
from pyalluxio.journal.entries import PublicationEntry
from pyalluxio.master.commit.confirmation import Fence
from pyalluxio.master.commit.path_locks import PathLock
from pyalluxio.master.commit.pipeline import LOCK_TIMEOUT_S
from pyalluxio.master.namespace.operations import FileSystemMaster
from pyalluxio.master.ops import acting_user, checks, complete_file, publish, target_write, write_through
from pyalluxio.master.ops.changes import Operation, Planned
from pyalluxio.master.ops.complete_file import CompleteFileRequest
from pyalluxio.master.ops.context import OpContext
from pyalluxio.master.ops.get_new_block_id import file_to_write
from pyalluxio.master.ops.load_metadata import FoundStatus
from pyalluxio.master.ops.publication_state import Content, Event, Holder, Kind, Publication, State
from pyalluxio.master.ops.rename import RenameRequest
from pyalluxio.master.ops.target_write import TargetWrite
from pyalluxio.master.ops.ufs_steps import NO_RESULTS, StepResult, UfsResults
from pyalluxio.master.persist.bucket_uploads import BucketUploads
from pyalluxio.master.persist.reconciler import PAUSES_S, Reconciler, WaitingFiles, content_of
from pyalluxio.master.state.inode_tree import inode_at
from pyalluxio.ufs import Condition, ConditionFailed, UfsWriter
from pyalluxio.ufs.objects.lost_replies import Repetitions
from pyalluxio.ufs.reserved_paths import overflowed_block_of
from pyalluxio.wire.blocks.small_blocks import LENGTH_AS_STORED
from pyalluxio.wire.gen import publication_pb2 as pb

log = logging.getLogger(__name__)

T = TypeVar("T")

# Workers renew their lease several times within this time.
SILENT_S = 6.0
# While the path of a waiting file is locked, the leader checks this often that the bucket still answers.
CHECK_S = 2.0


class _Lease:
    """The lock of one publication. Its task takes the lock, grants the request, and waits for the report."""

    task: asyncio.Task[None]

    def __init__(self, publication: Publication, write: TargetWrite, fence: Fence) -> None:
        self.publication = publication
        self.write = write
        self.fence = fence
        self.granted: asyncio.Future[pb.Reply] = asyncio.get_running_loop().create_future()
        self.lock: PathLock | None = None
        self.is_over = False  # a report can no longer rely on the lock
        self.expires = True  # not while this master itself is the writer
        self.is_small = False  # the file came with its block in one call
        self.awaits_completion = False  # its report needs no commit
        self.has_news = asyncio.Event()

    def on(self, event: Event, stored: Content | None = None) -> None:
        self.publication.on(event, stored)
        self.has_news.set()


class Publications:
    """The leases of one master.

    resync  compares a path with its under storage
    """

    def __init__(
        self,
        master: FileSystemMaster,
        reconciler: Reconciler,
        waiting: WaitingFiles,
        resync: Callable[[str], Awaitable[object]],
    ) -> None:
        self.uploads = BucketUploads(master)
        self._master = master
        self._published = master.published
        self._reconciler = reconciler
        self._closer = reconciler.closer
        self._is_bucket = reconciler.is_bucket
        self._waiting = waiting
        self._resync = resync
        self._leases: dict[tuple[int, int], _Lease] = {}

    def _lease(self, key: tuple[int, int]) -> _Lease | None:
        lease = self._leases.get(key)
        return lease if lease is not None and lease.fence.holds() and not lease.is_over else None

    # --- workers -----------------------------------------------------------------------------------------------------

    async def answer(self, mount_id: int, step: pb.Step) -> pb.Reply:
        """Handle one request of a worker. Raises like `publish.grant`."""
        if step.HasField("ofUpload"):
            return await self.uploads.answer(mount_id, step)
        if step.overflowedUfsPath:
            return pb.Reply(isJournaled=await self._announce_overflowed(mount_id, step))
        if step.isRenewal:  # a new lease would hide that the path was unlocked in between
            if (lease := self._lease((step.fileId, step.number))) is not None:
                lease.has_news.set()
        elif step.kind != pb.END:
            return await self._admit(mount_id, step)
        else:
            if step.arePartsRefused and (refused := self._published.open.get((step.fileId, step.number))):
                refused.is_upload_aborted = True
            stored = Event.STORE if step.wasRepeated else Event.STORE_ONCE
            event = stored if step.HasField("length") else Event.REFUSE if step.isTaken else Event.LOSE_TRACK
            await self._end(*self._parse(mount_id, step), event)
        return pb.Reply(fileId=step.fileId)

    async def _admit(self, mount_id: int, step: pb.Step) -> pb.Reply:
        try:
            if step.kind == pb.ASK:
                return self._ask(mount_id, step)
            return await self._begin(*self._parse(mount_id, step), is_small=step.isCompletedAtOnce)
        except FileDoesNotExist as error:
            if step.kind == pb.ASK or step.HasField("length"):
                raise write_through.before_storing(error) from error
            raise

    def _ask(self, mount_id: int, step: pb.Step) -> pb.Reply:
        """Official clients name no file: theirs is the one at the path. Without a path, content has no file yet."""
        file_id = step.fileId if step.HasField("fileId") else None
        with self._master.view() as context:
            if file_id is None or step.ufsPath:
                path = write_through.path_at(context, mount_id, step.ufsPath)
                if file_id is None or not self._master.reserved.protects(file_id):
                    file_id = write_through.file_at(context, path, file_id).id
            if not step.ufsPath:
                write_through.check_writable(context, mount_id)
            unfinished = write_through.unfinished_path(context, mount_id, file_id)
            knows_targets = write_through.supports_targets(context)
            return pb.Reply(fileId=file_id, unfinishedUfsPath=unfinished, knowsTargets=knows_targets)

    def _parse(self, mount_id: int, step: pb.Step) -> tuple[PublicationEntry, TargetWrite]:
        with self._master.view() as context:
            path = write_through.path_at(context, mount_id, step.overflowedUfsPath or step.ufsPath)
            target = write_through.path_at(context, mount_id, step.targetUfsPath) if step.targetUfsPath else path
        kind = Kind.PERSISTED if step.isPersisted else Kind.HIDDEN if step.targetUfsPath else Kind.IN_PLACE
        length = step.length if step.HasField("length") else -1
        entry = PublicationEntry(
            step.fileId, step.number, kind.value, mount_id, target, length, step.contentHash, step.digest
        )
        is_outgrown = self._waiting.latest_of(step.fileId) != step.fileId
        if kind is Kind.PERSISTED and not (is_outgrown or self._is_bucket(entry)):
            raise InvalidArgument(f"{step.ufsPath} is not in a bucket: persist it under its temporary name.")
        entry.may_overwrite = kind is Kind.IN_PLACE and self._published.is_overwriting(step.fileId)
        entry.upload_folder_id, entry.upload_id = step.uploadFolderId, step.uploadId
        if_file_id = step.ifFileId if step.HasField("ifFileId") else None
        return entry, TargetWrite(step.fileId, path, target, step.onlyNew, if_file_id)

    async def _for_writer(self, publication: Publication, look: Callable[[Publication], Awaitable[T]]) -> T:
        """Look at a key. A write through outlasts a short outage; a file that is persisted is tried again anyway."""
        if publication.entry.kind == Kind.PERSISTED:
            return await look(publication)
        health = self._master.under_storages.health(publication.entry.mount_id)
        return await health.insist(partial(look, publication), now_s())

    async def _announce_overflowed(self, mount_id: int, step: pb.Step) -> bool:
        entry = replace(self._parse(mount_id, step)[0], kind=Kind.OVERFLOWED.value, may_overwrite=False)
        if overflowed_block_of(entry.path) is None:
            raise InvalidArgument(f"{step.overflowedUfsPath} is not the path of an overflowed block.")
        await self._master.write(None, partial(publish.save, entry=entry))
        self._published.add(Publication(entry))
        with self._master.view() as context:
            return publish.is_journaled(context)

    async def _begin(
        self, entry: PublicationEntry, write: TargetWrite, *, expires: bool = True, is_small: bool = False
    ) -> pb.Reply:
        """A repeated BEGIN without a length means that a fence has failed."""
        key = (entry.file_id, entry.number)
        earlier, lease = self._published.open.get(key), self._lease(key)
        asks_again = earlier is not None and entry.length < 0 and self._is_fenced(earlier.entry)
        if lease is None:
            publication = Publication(entry if earlier is None else earlier.entry, State.ANNOUNCED)
            lease = self._leases[key] = _Lease(publication, write, self._master.pipeline.fence())
            lease.expires, lease.is_small = expires, is_small
            lease.task = self._master.run_in_background(self._run(lease, asks_again), f"publish-{entry.file_id}")
        elif asks_again and lease.publication.state is State.GRANTED:
            lease.granted = asyncio.get_running_loop().create_future()
            lease.on(Event.ASK_AGAIN)
        lease.has_news.set()
        granted = lease.granted
        await asyncio.wait(list[asyncio.Future[Any]]((granted, lease.task)), return_when=asyncio.FIRST_COMPLETED)
        if granted.done():
            return granted.result()
        raise (not lease.task.cancelled() and lease.task.exception()) or self._master.not_serving()

    def _is_fenced(self, entry: PublicationEntry) -> bool:
        """A fence needs the announced length, and a bucket: in a folder, no request can be sent twice."""
        return entry.may_overwrite and (entry.kind == Kind.HIDDEN or (entry.length >= 0 and self._is_bucket(entry)))

    async def _end(self, report: PublicationEntry, write: TargetWrite, event: Event) -> None:
        key, stored = (report.file_id, report.number), Content(report.length, report.content_hash)
        if (lease := self._lease(key)) is not None and (lease.granted.done() or event is Event.LOSE_TRACK):
            lease.on(event, stored)
            if event is Event.LOSE_TRACK and not self._is_bucket(report):
                lease.publication.look_count = len(PAUSES_S)  # in a folder, a call that has returned is over
            elif event is not Event.LOSE_TRACK and report.kind != Kind.HIDDEN:
                await shield(lease.task)
            return
        if event is Event.LOSE_TRACK or (
            event is Event.REFUSE and report.kind == Kind.HIDDEN and key not in self._published.open
        ):
            return
        publication, gone = self._published.open.get(key), None
        with self._master.view() as context:
            try:
                publish.file_of(context, report, write)
            except FileDoesNotExist as error:
                gone = error
            # The attempt was closed, so its object may be that of a file which has left the namespace to stay stored.
            is_closed = report.kind == Kind.PERSISTED or publish.is_journaled(context)
            is_left = is_closed and gone is not None and not paths.is_temporary(report.path)
            if publication is None and not (is_left and publish.holder_of(context, report, "") is Holder.NOBODY):
                self._published.add(publication := Publication(replace(report, is_final=write.only_new)))
        if publication is not None:
            publication.on(event, stored)
            if event is Event.STORE:
                publication.look_count, publication.due_s = 0, None  # its lost request may have been sent just now
            if gone is not None or report.kind != Kind.HIDDEN:  # CompleteFile settles a hidden file
                await self._for_writer(publication, self._reconciler.look)
        if gone is not None and report.kind != Kind.PERSISTED:
            raise gone

    async def store(self, mount_id: int, step: pb.Step, writer: UfsWriter) -> None:
        """Publish a file that this master has written. Raises like `answer`, and the errors of the storage."""
        step.number, step.contentHash = secrets.randbits(63), await writer.expected_hash() or ""
        (entry, write), event = self._parse(mount_id, step), Event.LOSE_TRACK
        try:
            granted = await self._begin(entry, write, expires=False)
            with (repetitions := Repetitions()).noting():
                content_hash = await writer.close(condition=Condition(granted.ifHash or None))
            entry = replace(entry, content_hash=content_hash or "")
            event = Event.STORE if repetitions.has_any else Event.STORE_ONCE
        except ConditionFailed:
            event = Event.REFUSE
            raise
        finally:
            await self._end(entry, write, event)

    # --- the lease ---------------------------------------------------------------------------------------------------

    async def _run(self, lease: _Lease, asks_again: bool) -> None:
        publication, entry = lease.publication, lease.publication.entry
        try:
            if entry.kind == Kind.PERSISTED:
                self._master.under_storages.health(entry.mount_id).check(f'"{entry.path}" cannot be persisted')
                await self._published.until_looked_up(entry.path)
                # No condition keeps the keys `a` and `a/b` apart.
                await self._waiting.give_way(entry.file_id, entry.path, self._master.clashes.at_or_above(entry.path))
            locked = tuple(dict.fromkeys((lease.write.path, entry.path)))
            async with self._master.locks.hold(locked, LOCK_TIMEOUT_S) as lease.lock:
                lease.lock.waits_for_bucket = self._is_bucket(entry)
                await self._hold(lease, lease.lock, asks_again)
        except FileDoesNotExist:
            if entry.kind == Kind.PERSISTED:
                self._waiting.repeat(entry.file_id)  # it may wait at another path
            raise
        finally:
            lease.is_over = True
            publication.on(Event.LOSE_TRACK)
            if self._leases.get(publication.key) is lease:
                del self._leases[publication.key]
        if entry.kind == Kind.HIDDEN and publication.state is State.UNKNOWN and not entry.digest:
            await self.compare(entry.path)  # its object may be there, and not have been recognized

    async def _hold(self, lease: _Lease, lock: PathLock, asks_again: bool) -> None:
        publication = lease.publication
        while publication.state is State.ANNOUNCED:
            lease.granted.set_result(await self._grant(lease, lock, asks_again))
            granted, asks_again = publication.entry, True
            await self._wait(lease)
        lease.is_over = True
        publication.on(Event.LOSE_TRACK)
        lease.fence.check()
        state, kind = publication.state, publication.entry.kind
        if state is State.UNKNOWN or (state is State.STORED and kind == Kind.HIDDEN):
            await self._reconciler.settle(publication.entry.path, await self._reconciler.status(publication), lock)
        elif state is State.STORED and lease.awaits_completion and _announces(granted, publication.entry):
            return  # the journal knows enough, and CompleteFile follows
        elif state is not State.CLOSED:
            await self._reconciler.settle_report(publication, lock)

    async def _grant(self, lease: _Lease, lock: PathLock, asks_again: bool) -> pb.Reply:
        publication, entry = lease.publication, lease.publication.entry
        is_bucket, is_repeated = self._is_bucket(entry), publication.key in self._published.open
        if is_repeated:
            self._published.add(publication)
        seen_hash = await self._look_first(publication, lock, asks_again)
        has_rival = any(each is not publication for each in self._published.at(entry.path, entry.file_id))

        if entry.kind == Kind.PERSISTED:
            await self._master.pipeline.submit(lambda batch: None)  # appends from before the lock are committed
            lease.write = replace(lease.write, file_id=self._waiting.latest_of(entry.file_id))

        is_small = lease.is_small or self._master.reserved.protects(entry.file_id)

        def grant(context: OpContext) -> tuple[PublicationEntry, bool]:
            file, write = publish.file_of(context, entry, lease.write), lease.write
            if not is_repeated:
                publish.check_first(context, entry, file, has_rival=has_rival)
            if entry.kind == Kind.HIDDEN:
                of_writer = self._master.read_context(context.tx, acting_user.of(file) or file.owner)
                write = replace(write, is_superusers=checks.is_superuser(of_writer))
            # A secure leader looks for the object only if the completion names its file, which official clients do not.
            # So the report is journaled, unless the write is of a kind that only our clients make.
            names_its_file = is_small and not file.block_ids and not paths.is_temporary(entry.path)
            needs_record = context.settings.is_secure and not names_its_file
            granted = publish.grant(context, entry, write, seen_hash, is_bucket=is_bucket)
            return granted, publish.is_journaled(context) and not needs_record

        lease.fence.check()
        publication.entry, may_await = await self._master.write_publication(
            entry.file_id, lease.write.path, grant, lock
        )
        self._published.add(publication)
        publication.on(Event.GRANT)
        entry = publication.entry
        reply = pb.Reply(fileId=entry.file_id, isFence=self._is_fenced(entry))
        lease.awaits_completion = (
            may_await and entry.kind != Kind.PERSISTED and bool(entry.digest or entry.content_hash)
        )
        # In secure mode only a worker's word counts: a client could claim another program's object.
        reply.isEndOptional = lease.awaits_completion and not self._master.settings.is_secure
        if reply.isFence or not entry.may_overwrite:
            reply.onlyNew, reply.ifHash = not entry.replaced_hash, entry.replaced_hash
        return reply

    async def _look_first(self, publication: Publication, lock: PathLock, asks_again: bool) -> str | None:
        """Settle earlier attempts at the key; return the hash of what the file may replace there, if that was seen."""
        entry = publication.entry
        earlier = [each for each in self._published.at(entry.path) if each is not publication]
        # Without a condition, only a look tells an older object from the file's own.
        is_blind = entry.may_overwrite and entry.length >= 0 and not self._is_fenced(entry)
        if not (earlier or asks_again or (is_blind and not paths.is_temporary(entry.path))):
            return None
        found = await self._for_writer(publication, self._reconciler.status_before_write)
        there = content_of(await self._published.settled(entry.path, found, lock))
        is_left_over = any(each.awaited_id == entry.file_id and not each.entry.is_final for each in earlier)
        may_replace = entry.kind == Kind.HIDDEN or entry.may_overwrite or is_left_over
        return None if not may_replace else "" if there is None else there.content_hash

    async def _wait(self, lease: _Lease) -> None:
        """Wait until the writer has no more use for the lock, or is silent."""
        publication, entry, heard_s = lease.publication, lease.publication.entry, now_s()
        while publication.state is State.GRANTED or (publication.state is State.STORED and entry.kind == Kind.HIDDEN):
            lease.has_news.clear()
            with suppress(TimeoutError):
                async with asyncio.timeout(min(CHECK_S, SILENT_S)):
                    await lease.has_news.wait()
                heard_s = now_s()
            if lease.is_over or not lease.fence.holds():
                return
            if lease.expires and now_s() - heard_s >= SILENT_S:
                log.warning("The writer of %s has been silent for %g s; the path is unlocked.", entry.path, SILENT_S)
                return
            if entry.kind == Kind.PERSISTED and publication.state is State.GRANTED:
                # Clients must be able to replace, rename and delete their cached files while the bucket is away.
                with suppress(AlluxioError):
                    await self._reconciler.status(publication)
                if self._master.under_storages.health(entry.mount_id).is_away:
                    return
                heard_s = now_s() if lease.has_news.is_set() else heard_s

    # --- clients -----------------------------------------------------------------------------------------------------

    def target_of(self, file_id: int | None, path: str) -> str | None:
        """Return the path at which a worker may have stored the object of a hidden file; None if there is none."""
        if file_id is None or not paths.is_temporary(path):
            return None
        with self._master.view() as context:
            return target_write.target_of(context, file_id, path)

    async def compare(self, path: str) -> None:
        """Let the namespace show what the storage has at a path that a failed write may have changed."""
        try:
            await self._resync(path)
        except AlluxioError as error:
            log.info("%s was not compared with its under storage after a failed write: %s", path, error)

    def _reported_by(self, completion: CompleteFileRequest, path: str) -> tuple[Publication | None, _Lease | None]:
        """Return the publication of a file and its lease. The client's call stands for END, where that is optional."""
        file_id = completion.file_id
        if file_id is None and self._published.at(path):
            with self._master.view() as context:
                file_id = -1 if (inode := inode_at(context.tx, path)) is None else inode.id
        own = [each for each in self._published.at(path, file_id) if each.entry.kind != Kind.PERSISTED]
        if not own or (lease := self._lease(own[-1].key)) is None:
            return (own[-1] if own else None), None
        entry, is_optional = own[-1].entry, lease.granted.done() and lease.granted.result().isEndOptional
        if is_optional and (completion.file_id, completion.ufs_length) == (entry.file_id, entry.length):
            lease.on(Event.STORE_ONCE, Content(entry.length, completion.content_hash or entry.content_hash))
        return own[-1], lease

    async def complete(self, user: str | None, completion: CompleteFileRequest) -> None:
        """Complete a file at its own path, and close its publication if it has one. Raises like `complete_file.run`."""
        master, locked = self._master, (completion.path,)
        if completion.ufs_length == LENGTH_AS_STORED:
            completion = await self._as_stored(completion) or completion
        publication, lease = self._reported_by(completion, completion.path)
        if lease is not None and lease.publication.state is State.STORED:
            await asyncio.wait([lease.task])
        if publication is not None and master.settings.is_secure and completion.file_id is not None:
            if publication.state is State.UNKNOWN:  # its report may have gone to the previous leader
                await self._for_writer(publication, self._reconciler.look)
            if publication.state is State.STORED and publication.entry.length == completion.ufs_length:
                content_hash = publication.entry.content_hash or completion.content_hash
                completion = replace(completion, is_reported=True, content_hash=content_hash)

        def run(context: OpContext, request: CompleteFileRequest, results: UfsResults = NO_RESULTS) -> None:
            complete_file.run(context, request, results)
            if publication is not None:
                self._closer.end_written(context, publication, None)

        if publication is not None and _has_stored(publication, completion) and self._is_bucket(publication.entry):
            results = UfsResults({completion.path: _as_result(await self._reconciler.status_of_stored(publication))})

            def run_and_note(context: OpContext) -> None:
                run(context, completion, results)
                self._published.completed_ms[publication.entry.file_id] = context.now_ms

            await master.write(user, run_and_note, locked)
        else:
            await master.write_planned(Planned(user, locked, Operation(complete_file.plan, run), completion))
        if publication is not None:
            self._closer.ended(publication)

    async def _as_stored(self, completion: CompleteFileRequest) -> CompleteFileRequest | None:
        """Return a completion with the length and hash of its file's object; None if the storage lacks that."""
        if completion.file_id is None:
            return None
        for publication in self._published.at(completion.path, completion.file_id):
            if publication.state is not State.STORED:
                await self._reconciler.look(publication)
        if not (stored := self._published.own_at(completion.path, completion.file_id)):
            return None
        return replace(completion, ufs_length=stored[0].length_bytes, content_hash=stored[0].content_hash or None)

    async def complete_stored(self, path: str, file_id: int) -> bool:
        """Complete the file of a silent writer; return False if it is not stored, or its writer has lost a lock."""
        try:
            if (completion := await self._as_stored(CompleteFileRequest(path, file_id=file_id))) is None:
                return False
            await self.complete(None, completion)
        except NotLeader:
            raise
        except AlluxioError as error:
            log.info("%s is not completed for its silent writer: %s", path, error)
            return False
        return True

    async def complete_hidden(self, user: str, completion: CompleteFileRequest, move: RenameRequest) -> None:
        """Complete a file that has a target, and rename it. Raises like `target_write.finish`."""
        master, locked = self._master, (completion.path, move.new_path)
        with master.view(user) as context:
            if context.settings.is_secure:  # before the lease is used up, or an overtaken file is deleted
                file_to_write(context, completion.path, completion.file_id)
            mount_id = context.mounts.mount_of(move.new_path).mount_id
        known, lease = self._reported_by(completion, move.new_path)
        publication = known or Publication(PublicationEntry(-1, -1, Kind.HIDDEN, mount_id, move.new_path))

        async def finish(found: FoundStatus | None, lock: PathLock, *, is_current: bool = True) -> None:
            def run(context: OpContext) -> None:
                target_write.finish(context, completion, move, _as_result(found if is_current else None))
                self._closer.end_written(context, publication, found)

            try:
                await master.write(user, run, locked, lock)
                self._closer.ended(publication)
            finally:
                if lease is not None:
                    lease.is_over = True
                    lease.has_news.set()

        if lease is not None and _has_stored(publication, completion):
            found = await self._reconciler.status_of_stored(publication)
            if self._lease(publication.key) is lease and lease.lock is not None:
                lease.expires = False
                await shield(master.run_in_background(finish(found, lease.lock), "complete-hidden"))
                return
        async with master.locks.hold(locked, LOCK_TIMEOUT_S) as lock:
            found = await self._for_writer(publication, self._reconciler.status)
            is_current = content_of(found) == Content(completion.ufs_length, completion.content_hash or "")
            await finish(found, lock, is_current=is_current)
        if not is_current:
            await self.compare(move.new_path)


def _announces(granted: PublicationEntry, stored: PublicationEntry) -> bool:
    """Return whether any leader can recognize a stored object by what was journaled before."""
    return bool(granted.digest) or granted.content_hash == stored.content_hash


def _has_stored(publication: Publication, completion: CompleteFileRequest) -> bool:
    content = Content(completion.ufs_length, completion.content_hash or "")
    return completion.file_id is not None and publication.state is State.STORED and publication.content == content


def _as_result(found: FoundStatus | None) -> StepResult:
    if found is None:
        return StepResult()
    return StepResult(found.fingerprint, length_bytes=found.length_bytes, is_hash_opaque=found.is_hash_opaque)
