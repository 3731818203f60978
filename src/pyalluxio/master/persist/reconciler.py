"""Makes namespace and under storage agree at the keys of open publications, by the rules of `publication_state.py`.

It acts when a writer reports, before a sync, rename or deletion touches such a key, and by its own timer. A new leader
finds the open publications in the journal, and treats them like its own.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Callable, Iterable, Sequence
from contextlib import suppress
from functools import partial
from typing import Protocol

from msgspec.structs import replace

from pyalluxio import path as paths
from pyalluxio.concurrency.parallel import in_parallel
from pyalluxio.concurrency.retry import now_s
from pyalluxio.errors import REFUSALS, AlluxioError, FileDoesNotExist
from pyalluxio.journal.entries import PERSISTED, PublicationEntry
from pyalluxio.master.commit.path_locks import PathLock
from pyalluxio.master.commit.pipeline import LOCK_TIMEOUT_S
from pyalluxio.master.namespace.operations import FileSystemMaster
from pyalluxio.master.namespace.storage.storage_findings import found_status
from pyalluxio.master.namespace.storage.storage_health import StorageFailed
from pyalluxio.master.ops import append, checks, older_version, persist_done, publish, watches, write_through
from pyalluxio.master.ops.context import OpContext
from pyalluxio.master.ops.load_metadata import FoundStatus
from pyalluxio.master.ops.publication_state import Content, Event, Found, Holder, Kind, Publication, State, Step
from pyalluxio.master.ops.ufs_steps import NO_RESULTS, UfsResults, UfsStep
from pyalluxio.master.persist.bucket_uploads import abort_completion, open_upload, record_abort
from pyalluxio.master.persist.closer import Closer
from pyalluxio.master.state.inode_tree import inode_at, lookup
from pyalluxio.master.state.tx import INODES, PUBLICATIONS
from pyalluxio.ufs import Ufs
from pyalluxio.ufs.digest import digest_of, start_of
from pyalluxio.ufs.objects.object_store import ObjectUfs
from pyalluxio.ufs.objects.passed_parts import StillCompleting

log = logging.getLogger(__name__)

# Before each look at a key. Only answered looks count, and after the last one no request is expected any more.
PAUSES_S = (3.0, 15.0, 60.0)
OPEN_MAX = 10_000
LOOKS_AT_ONCE = 8
COMPARISONS_MAX = 64  # at once
# A path is not kept locked for longer while its object is read. The comparison goes on, and the next look uses it.
COMPARISON_WAIT_S = 5.0


class WaitingFiles(Protocol):
    """What publications need of `Persistence`."""

    def latest_of(self, file_id: int) -> int: ...

    def stored(self, file_id: int, path: str) -> None: ...

    def repeat(self, file_id: int, why: str = "") -> None: ...

    async def digest_of(self, file_id: int) -> str: ...

    async def set_aside(self, file_id: int, path: str, stored: FoundStatus) -> bool: ...

    async def give_way(self, file_id: int, path: str, names: Iterable[str]) -> bool: ...


class Reconciler:
    """Settles the publications of one master.

    needs_overflowed  whether an overflowed block, or the file with its checksums, is still in use; by its path
    """

    def __init__(
        self,
        master: FileSystemMaster,
        waiting: WaitingFiles,
        needs_overflowed: Callable[[str], bool],
        block_size_bytes: int,
    ) -> None:
        self._master = master
        self._published = master.published
        self._waiting = waiting
        self._needs_overflowed = needs_overflowed
        self._block_size_bytes = block_size_bytes
        # By path: of the object that was last seen there, and by their ids of waiting files that have announced none.
        self._digests: dict[str, dict[tuple[Content, int] | int, asyncio.Future[str]]] = {}
        self._reading = asyncio.Semaphore(COMPARISONS_MAX)
        self.closer = Closer(master, len(PAUSES_S), self._forget_digests)
        master.published.reconciler = self

    def take_over(self) -> None:
        """Load the open publications of earlier leaders, before anything else uses an under storage."""
        self._published.clear()
        for path in list(self._digests):
            self._forget_digests(path)
        with self._master.view() as context:
            for _, entry in context.tx.scan(PUBLICATIONS):
                self._published.add(Publication(entry))

    # --- by the timer ------------------------------------------------------------------------------------------------

    async def run(self) -> None:
        """Look at the keys of open publications when they are due, until cancelled."""
        while True:
            await asyncio.sleep(PAUSES_S[0] / 3)
            unattended = list(filter(_is_unattended, self._published.open.values()))
            for each in unattended:
                each.due_s = each.due_s or now_s() + PAUSES_S[0]
                each.unattended_since_s = each.unattended_since_s or now_s()
            due = [each for each in unattended[-OPEN_MAX:] if _is_due(each)]
            await in_parallel([partial(self._check, each) for each in due], LOOKS_AT_ONCE)
            if surplus := unattended[:-OPEN_MAX]:
                log.warning("More than %d writes have no known outcome; the oldest are no longer watched.", OPEN_MAX)
                await self.closer.close(surplus)

    async def _check(self, publication: Publication) -> None:
        await asyncio.sleep(0)
        entry, look_count = publication.entry, publication.look_count
        if not _is_due(publication) or self._master.locks.is_held(entry.path):
            return  # one look counts for all attempts at a key
        try:
            if publication.needs_abort:
                await self._watch_completion(publication)
            elif not self._has_its_mount(publication):
                await self.closer.close([publication])
            elif publication.state is not State.CLOSED and not self._has_to_wait(publication):
                await self.look(publication)
        except AlluxioError as error:
            is_refused = not error.may_pass if isinstance(error, StorageFailed) else isinstance(error, REFUSALS)
            publication.look_count = look_count + is_refused
            if is_refused and publication.look_count >= len(PAUSES_S) and not publication.needs_abort:
                log.warning("A write to %s cannot be settled, so its object may stay: %s", entry.path, error)
                with suppress(AlluxioError):
                    await self.closer.close([publication])
            log.debug("The outcome of a write to %s is checked again later: %s", entry.path, error)
        has_looked = look_count < publication.look_count < len(PAUSES_S)
        publication.due_s = now_s() + PAUSES_S[publication.look_count if has_looked else 0]

    async def _watch_completion(self, publication: Publication) -> None:
        """Keep a completion open while its client may repeat it. After the usual looks, that needs no request."""
        with self._master.view() as context:
            may_be_repeated = context.tx.get(INODES, publication.entry.upload_folder_id) is not None
        if not may_be_repeated and now_s() >= publication.next_abort_s:
            publication.next_abort_s = now_s() + PAUSES_S[-1]
            with suppress(StorageFailed):
                await self._abort(publication)
        if not self._has_its_mount(publication):
            publication.look_count += 1
        elif publication.look_count < len(PAUSES_S) and not self._has_to_wait(publication):
            await self.look(publication)

    async def _abort(self, publication: Publication) -> None:
        """Keep a completion from taking effect later. Raises StorageFailed."""
        if not publication.needs_abort:
            return
        try:
            await abort_completion(self._master, publication.entry)
        except StorageFailed as error:
            if not isinstance(error.__cause__, StillCompleting) or _may_be_running(publication):
                raise
            log.warning("%s Its completion is no longer expected.", error)
        publication.is_upload_aborted = True

    async def _abort_for_change(self, publication: Publication) -> None:
        """Like `_abort`, and refuse its repetitions, since another change of its key goes ahead."""
        await self._abort(publication)
        await self._master.write(None, partial(record_abort, folder_id=publication.entry.upload_folder_id))

    async def abort_at_missing_key(self, user: str, path: str) -> bool:
        """Stop the completions that could create a key which a user deletes; return whether there were any."""
        if not any(each.needs_abort for each in self._published.at(path)):
            return False
        async with self._master.locks.hold((path,), LOCK_TIMEOUT_S) as lock:
            with self._master.view(user) as context:
                checks.check_removal(context, lookup(context.tx, path))
                checks.check_writable_mount(context, path)
                checks.check_ufs_mode(context, path, "Deleting")
            await self.settle_all(lock, lock.paths)
        return True

    def _has_its_mount(self, publication: Publication) -> bool:
        with self._master.view() as context:
            return context.mounts.mount_of(publication.entry.path).mount_id == publication.entry.mount_id

    def _has_to_wait(self, publication: Publication) -> bool:
        entry = publication.entry
        if self._master.under_storages.health(entry.mount_id).is_away:
            return True
        if entry.kind == Kind.OVERFLOWED:
            return self._needs_overflowed(entry.path)
        with self._master.view() as context:
            inode = inode_at(context.tx, entry.path)
        return inode is not None and inode.id == publication.awaited_id and not inode.completed

    async def look(self, publication: Publication) -> None:
        """Lock the path of a publication, and settle it. Raises StorageFailed."""
        async with self._master.locks.hold((publication.entry.path,), LOCK_TIMEOUT_S) as lock:
            await self.settle(publication.entry.path, await self.status(publication), lock)

    # --- under the caller's lock -------------------------------------------------------------------------------------

    async def status_before_write(self, publication: Publication) -> FoundStatus | None:
        """Like `status`, once no completion of another upload can replace the object that is about to be stored."""
        entry = publication.entry
        for each in self._published.at(entry.path):
            if each.needs_abort and each.entry.upload_id != entry.upload_id:
                if entry.upload_id:
                    with self._master.view() as context:  # it may have been aborted while it waited for the lock
                        open_upload(context, entry.upload_folder_id)
                await self._abort_for_change(each)
        return await self.status(publication)

    async def before_unmount(self, lock: PathLock) -> None:
        """Stop the completions in the mounts that a lock covers, since their keys may get other paths.

        Raises:   StorageFailed, but only while one may be running: a bucket that is gone can be unmounted.
        """
        await self.closer.suspend_at_files(lock)  # an unmount that is interrupted leaves objects without their inodes
        for each in self._published.below(lock.paths):
            with self._master.view() as context:
                mount_path = context.mounts.mount_of(each.entry.path).path
            if each.needs_abort and any(paths.has_prefix(mount_path, top) for top in lock.paths):
                try:
                    await self._abort_for_change(each)
                except StorageFailed as error:
                    if _may_be_running(each):
                        raise
                    log.warning("%s Its bucket is unmounted nevertheless.", error)

    async def settle_all(self, lock: PathLock, replaced: Iterable[str] = ()) -> bool:
        """Settle all publications that a lock covers; return whether there are any. Raises StorageFailed.

        replaced  the paths at or below which the caller is going to store or remove objects
        """
        for each in self._published.below(replaced):
            if each.needs_abort:
                with self._master.view() as context:
                    health = self._master.under_storages.health(context.mounts.mount_of(each.entry.path).mount_id)
                await health.insist(partial(self._abort_for_change, each), now_s())

        async def settle(publication: Publication) -> None:
            await self.settle(publication.entry.path, await self.status(publication), lock)

        acting = [each for each in self._published.below(lock.paths) if not (each.is_watch and each.entry.is_final)]
        by_path = {each.entry.path: each for each in acting if self._may_settle(each)}
        for each in by_path.values():
            await self._master.under_storages.health(each.entry.mount_id).insist(partial(settle, each), now_s())
        return bool(by_path)

    async def drop_all(self, lock: PathLock, user: str | None = None) -> None:
        """Close all publications that a lock covers: their files leave the namespace, and their objects are to stay.

        Those that `user` may not read stay open, or their objects would be loaded with the mode of the mount. So do
        completions that could still replace a newer object. They spare their bytes, which a repetition may have stored.
        """
        with self._master.view(user) as context:
            below = self._published.below(lock.paths)
            dropped = [each for each in below if not (each.is_watch or publish.is_private(context, each.entry))]
        await self.closer.close([each for each in dropped if not each.needs_abort])
        await self.closer.suspend_at_files(lock)
        if kept := [each for each in self._published.below(lock.paths) if each.entry.upload_id]:
            await self._master.write(None, partial(publish.spare, publications=kept, is_spared=True))

    async def before_steps(self, steps: Sequence[UfsStep]) -> None:
        """Prepare for a user's change of the storage."""
        await self.closer.arm(steps)

    async def before_copies(self, source: str, target: str) -> None:
        """Suspend the publications that could take a rename's copies for their own. Raises StorageFailed."""
        alike = []
        for each in self._published.below([target]):
            if not each.entry.is_final and self._may_settle(each):
                at_source = Publication(replace(each.entry, path=source + each.entry.path.removeprefix(target)))
                health = self._master.under_storages.health(each.entry.mount_id)
                found = await health.insist(partial(self.status, at_source), now_s())
                if found is not None and found.length_bytes == each.entry.length:
                    alike.append(each)
        await self.closer.suspend(alike)

    async def give_up(self, file_id: int) -> None:
        """Spare what may appear for a file whose writer has seen it fail. In a folder, the hash tells the author."""
        own = [each for key, each in self._published.open.items() if key[0] == file_id and each.state is State.UNKNOWN]
        if own := [each for each in own if self._has_its_mount(each) and self.is_bucket(each.entry)]:
            await self._master.write(None, partial(publish.spare, publications=own, is_spared=True))

    async def settle(self, path: str, found: FoundStatus | None, lock: PathLock) -> FoundStatus | None:
        """Take the steps of all publications at a path, given its stored status; return that status afterwards."""
        await self._master.pipeline.submit(lambda batch: None)  # changes from before the lock are committed
        left = {each: await self._recognize(each, found) for each in self._published.at(path) if self._may_settle(each)}
        for each in filter(_is_due, left):
            each.look_count += 1
            each.due_s = now_s() + PAUSES_S[each.look_count if each.look_count < len(PAUSES_S) else 0]
        while left:
            decisions = [(each, *self._decide(each, what, found)) for each, what in left.items()]
            # An object is that of the attempt which counts as stored. An equal one may still arrive, and stays open.
            decisions.sort(key=lambda one: (one[1].value, one[0].state is not State.STORED, not one[0].entry.is_final))
            for each, step, then in decisions:
                await self._take_step(each, step, then, found, lock)
                del left[each]
                if step is Step.DELETE:
                    found, left = None, dict.fromkeys(left, Found.NOTHING)
                if step is not Step.NONE:
                    break  # the others have to decide again
        return found

    def _may_settle(self, publication: Publication) -> bool:
        entry = publication.entry
        is_needed = entry.kind == Kind.OVERFLOWED and self._needs_overflowed(entry.path)
        return _is_unattended(publication) and not is_needed and self._has_its_mount(publication)

    def _decide(self, publication: Publication, what: Found, found: FoundStatus | None) -> tuple[Step, State]:
        with self._master.view() as context:
            holder = publish.holder_of(context, publication.entry, "" if found is None else found.fingerprint)
            if holder in (Holder.SUCCESSOR, Holder.OWNER) and not publication.is_watch:
                file = lookup(context.tx, publication.entry.path).deepest
                of_owner = self._master.read_context(context.tx, file.owner)
                if file.persistence_state != PERSISTED and self._has_grown_from(file.id, publication):
                    holder = Holder.WAITING
                elif file.persistence_state != PERSISTED and publish.is_private(of_owner, publication.entry):
                    holder = Holder.NOBODY  # as an older version, it could come back without its permissions
            waits = what is Found.OWN and holder in (Holder.WRITING, Holder.OTHER_WRITER)
            publication.awaited_id = lookup(context.tx, publication.entry.path).deepest.id if waits else None
        return publication.decide(what, holder, may_still_arrive=publication.look_count < len(PAUSES_S))

    def _has_grown_from(self, file_id: int, publication: Publication) -> bool:
        return (
            publication.entry.kind == Kind.PERSISTED and self._waiting.latest_of(publication.entry.file_id) == file_id
        )

    async def settle_report(self, publication: Publication, lock: PathLock) -> None:
        """Take the step of a publication whose writer has reported under this lock; mostly that needs no request."""
        if publication.state is State.STORED:
            found = await self.status_of_stored(publication)
            await self._take_step(publication, *self._decide(publication, Found.OWN, found), found, lock)
        elif publication.entry.kind == Kind.PERSISTED:
            await self.settle(publication.entry.path, await self.status(publication), lock)
        else:
            await self._take_step(publication, *self._decide(publication, Found.OTHER, None), None, lock)

    async def _take_step(
        self, publication: Publication, step: Step, then: State, found: FoundStatus | None, lock: PathLock
    ) -> None:
        """Change the storage, then the namespace and the journal in one commit, and then the queue of files."""
        master, entry, results = self._master, publication.entry, NO_RESULTS
        if step is Step.NONE and then is not State.CLOSED:
            return
        fence = master.pipeline.fence()
        if self._published.open.get(publication.key) is not publication:
            return  # it was closed meanwhile, or belongs to an earlier leadership
        with suppress(StorageFailed):  # its upload is still open only if another program has stored the same bytes
            await self._abort(publication)
        if publication.needs_abort:  # it stays open, so that the next change of its key has to abort it first
            if step in (Step.NONE, Step.RECORD):
                return
            then = publication.state
        if step in (Step.PERSIST, Step.INHERIT):
            with master.view() as context:
                parents = persist_done.parent_steps(context, entry.path)
            results = await master.under_storages.carry_out(parents, fence)
        elif step is Step.RECORD:
            publication.on(Event.STORE, content_of(found))
        elif step is Step.DELETE and found is not None:
            async with fence.confirmed():
                await self._delete(publication, found)
        folder = await self._missing_folder(publication) if step is Step.ADOPT else None
        fence.check()
        commit = partial(self._commit, publication, step, then, found, folder, results)
        why = await master.write(None, commit, (entry.path,), lock)
        if then is State.CLOSED:
            self.closer.ended(publication)
        if step is Step.PERSIST:
            self._waiting.stored(entry.file_id, entry.path)
        elif step is Step.REPEAT:
            self._waiting.repeat(entry.file_id, why)
        elif step is Step.SET_ASIDE and found is not None:  # it changes another path, too, so it waits for this lock
            master.run_in_background(self._set_aside(entry.file_id, entry.path, found), f"conflict-{entry.file_id}")

    def _commit(
        self,
        publication: Publication,
        step: Step,
        then: State,
        found: FoundStatus | None,
        folder: FoundStatus | None,
        results: UfsResults,
        context: OpContext,
    ) -> str:
        """Emit the entries of a step; return why a repetition should wait, if it has the same condition."""
        entry, why = publication.entry, ""
        inode = inode_at(context.tx, entry.path)
        match step:
            case Step.PERSIST if inode is not None and found is not None and inode.id != entry.file_id:
                append.record_stored_part(context, inode, found.length_bytes, found.fingerprint)
                persist_done.persist_ancestors(context, inode, entry.path, results)
            case Step.PERSIST if inode is not None and found is not None:
                persist_done.record(context, inode, entry.path, found.fingerprint, results)
            case Step.RECORD if not paths.is_temporary(entry.path):  # there, any object goes with its file
                write_through.record_published(context, entry.file_id, entry.length, entry.content_hash)
                publish.save(context, entry)
            case Step.RECORD if context.settings.is_secure:  # a temporary file, too, is completed only with this record
                write_through.record_published(context, entry.file_id, entry.length, entry.content_hash)
            case Step.ADOPT if found is not None:
                publish.adopt(context, entry, found, folder, self._block_size_bytes)
            case Step.INHERIT if inode is not None and found is not None:
                older_version.replace(context, inode, found.fingerprint, publish.object_acl(context, entry))
                persist_done.persist_ancestors(context, inode, entry.path, results)
            case Step.DISOWN:
                write_through.leave_stored(context, entry.path, entry.file_id)
            case Step.REPEAT if inode is not None and content_of(found) is None and older_version.is_stored(inode):
                persist_done.forget_older_version(context, inode)
            case Step.REPEAT if publication.state is State.REFUSED:
                why = "The bucket refused the condition of the write, although that seems to hold."
        if then is State.CLOSED and step is Step.PERSIST:
            self.closer.end_written(context, publication, found)
        elif then is State.CLOSED:
            self.closer.end(context, publication, None if step is Step.DELETE else found, entry.file_id)
        return why

    async def _set_aside(self, file_id: int, path: str, found: FoundStatus) -> None:
        try:
            await self._waiting.set_aside(file_id, path, found)
            self._waiting.repeat(file_id)
        except AlluxioError as error:
            if self._master.pipeline.is_leading:
                self._waiting.repeat(file_id, f"It has met another program's file, and cannot be moved aside: {error}")

    # --- the storage -------------------------------------------------------------------------------------------------

    def is_bucket(self, entry: PublicationEntry) -> bool:
        return self._master.under_storages.of_mount(entry.mount_id).is_object_store

    def _place_of(self, publication: Publication) -> tuple[Ufs, str]:
        with self._master.view() as context:
            ufs_path, mount = context.mounts.resolve(publication.entry.path)
        if mount.mount_id != publication.entry.mount_id:
            raise FileDoesNotExist(f'"{publication.entry.path}" belongs to another mount point by now; try again.')
        return self._master.under_storages.of_mount(mount.mount_id), ufs_path

    async def status(self, publication: Publication) -> FoundStatus | None:
        """Return what the storage has at a key. Raises StorageFailed, within seconds if the storage is away."""
        ufs, ufs_path = self._place_of(publication)
        status = await self._master.under_storages.status(publication.entry.mount_id, ufs_path)
        return None if status is None else found_status(ufs, status, paths.name(publication.entry.path))

    async def status_of_stored(self, publication: Publication) -> FoundStatus | None:
        """Return the status of a reported object; a bucket needs no request for that."""
        (ufs, ufs_path), entry = self._place_of(publication), publication.entry
        status = await ufs.status_of_written(ufs_path, entry.length, entry.content_hash)
        return None if status is None else found_status(ufs, status, paths.name(entry.path))

    async def _missing_folder(self, publication: Publication) -> FoundStatus | None:
        """Return the status that a bucket gives its folders, if the namespace lacks the one of a publication."""
        ufs, entry = self._place_of(publication)[0], publication.entry
        with self._master.view() as context:
            if not isinstance(ufs, ObjectUfs) or inode_at(context.tx, paths.parent(entry.path)) is not None:
                return None
        health = self._master.under_storages.health(entry.mount_id)
        status = await health.ask(partial(ufs.status_of_directory, "/"), f'"{entry.path}" cannot be looked up')
        return found_status(ufs, status, "")

    async def _delete(self, publication: Publication, found: FoundStatus) -> None:
        ufs, ufs_path = self._place_of(publication)
        with self._master.view() as context:
            checks.check_ufs_mode(context, publication.entry.path, "Deleting")
        if isinstance(ufs, ObjectUfs):
            deletion = partial(ufs.delete_version, ufs_path, found.length_bytes, found.content_hash)
            health = self._master.under_storages.health(publication.entry.mount_id)
            await health.ask(deletion, f"{ufs_path} cannot be deleted")
        else:
            await ufs.delete_file(ufs_path)
        log.info("Deleted %s, which was stored for a file that no longer needs it.", ufs_path)

    async def _recognize(self, publication: Publication, found: FoundStatus | None) -> Found:
        entry, there = publication.entry, content_of(found)
        if publication.is_watch and found is not None and not self._may_be_late(publication, found):
            return Found.OTHER  # so a file's own object is never read
        if (what := publication.recognize(there)) is not None:
            return what
        assert found is not None and there is not None
        if not entry.digest and entry.kind != Kind.PERSISTED:
            # Folders have no digest. An overwrite would have left no other version anyway.
            is_unpredictable = not entry.content_hash or found.is_hash_opaque
            return (
                Found.OWN if entry.kind == Kind.IN_PLACE and entry.may_overwrite and is_unpredictable else Found.OTHER
            )

        start = start_of(entry.digest)

        async def read_object() -> str:
            digest, content_hash = await digest_of(*self._place_of(publication), start)
            return digest if content_hash == there.content_hash else ""

        if any(isinstance(key, tuple) and key[0] != there for key in self._digests.get(entry.path, ())):
            self._forget_digests(entry.path)
        read_file = partial(self._waiting.digest_of, entry.file_id)
        own = entry.digest or await self._digest(entry.path, entry.file_id, read_file)
        return Found.OWN if own and own == await self._digest(entry.path, (there, start), read_object) else Found.OTHER

    def _may_be_late(self, watch: Publication, found: FoundStatus) -> bool:
        """Return whether a watch has to compare an object. A final one only does if that has replaced a file's."""
        stored = [each.content for each in self._published.at(watch.entry.path) if each.state is State.STORED]
        with self._master.view() as context:
            is_idle = watch.entry.is_final and not watches.has_stored_file(context, watch, is_whole=True)
            return not (is_idle or content_of(found) in stored) and watches.is_unclaimed(context, watch.entry, found)

    async def _digest(self, path: str, key: tuple[Content, int] | int, read: Callable[[], Awaitable[str]]) -> str:
        """Return a digest, which is read once for all attempts at a path. Raises StorageFailed while that goes on."""

        async def read_in_turn() -> str:
            async with self._reading:
                return await read()

        digests = self._digests.setdefault(path, {})
        if key not in digests:
            digests[key] = self._master.run_in_background(read_in_turn(), "compare")
        if not (reading := digests[key]).done():
            await asyncio.wait([reading], timeout=COMPARISON_WAIT_S)
        if not reading.done() or reading.cancelled():
            raise StorageFailed(f'"{path}" is being compared with a write whose reply was lost; try again.')
        if (error := reading.exception()) is not None:
            digests.pop(key, None)
            text = f'"{path}" cannot be compared with a write whose reply was lost: {error}'
            raise StorageFailed(text, may_pass=not isinstance(error, REFUSALS))
        return reading.result()

    def _forget_digests(self, path: str) -> None:
        for reading in self._digests.pop(path, {}).values():
            reading.cancel()


def content_of(found: FoundStatus | None) -> Content | None:
    """Return the object in a status, if it is a file."""
    return None if found is None or found.is_directory else Content(found.length_bytes, found.content_hash or "")


def _may_be_running(completion: Publication) -> bool:
    """Return whether the bucket may still be working on a completion. A deletion can make its condition true again."""
    since_s = completion.unattended_since_s
    return since_s is None or now_s() - since_s < sum(PAUSES_S)


def _is_due(publication: Publication) -> bool:
    return publication.due_s is not None and publication.due_s <= now_s()


def _is_unattended(publication: Publication) -> bool:
    return publication.state in (State.STORED, State.REFUSED, State.UNKNOWN)
