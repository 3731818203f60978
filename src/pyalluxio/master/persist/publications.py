"""Permission to publish a file in the under storage: workers that write files through ask the leader for it.

    ASK     which file is being written there, and its temporary path until it is complete
    BEGIN   the master locks the path, and agrees if exactly this file is still there
    END     the worker has published the file, or failed to; the lock is released

A file does not replace another program's object at its path, unless it was created with `overwrite`. The worker detects
one when it gives the file its name, and END reports it.

Official clients do not send a file id: theirs is the file at the path when the stream begins.

The lock is a lease (`leases.py`). So a file may be published without a lock, if its worker was paused, or by permission
of a leader that died. END then checks whether the file still belongs there. If it was deleted, renamed or replaced
meanwhile, the published object is deleted, unless another file is stored there by now.

A worker may also die after it has published a file and before it reports that. The writer then deletes the file, and an
object that stayed would be loaded as another program's, without the file's attributes. So BEGIN announces the length,
and the content hash if the worker can predict it. If no report follows, the leader looks at the path before it unlocks
it: a new object that matches counts as the file's own, and is deleted with it. This holds only for files that may
replace any object. Had their worker lived a moment longer, an object of another program would be gone as well.

To know that an object is new, the leader also looks at the path before the worker publishes. The worker waits for that
if the file was created with its length, as the objects of the S3 endpoint are. An announced hash is then journaled
before the worker publishes instead of afterwards, so the object is recognized even if worker and leader die together.
Small streams would get much slower in a bucket, so their upload does not wait. If it overtakes the look, its object
counts as an older one, and is kept. There is no look if the creation of the file has just shown that its key is free;
the hash is then journaled while the object is on its way.

Hidden files in a bucket have a protocol of their own, see `target_writes.py`.
"""

from __future__ import annotations

import asyncio
import logging
from functools import partial

from msgspec import Struct

from pyalluxio.errors import AlluxioError, FileDoesNotExist
from pyalluxio.master.commit.confirmation import Fence
from pyalluxio.master.commit.path_locks import PathLock
from pyalluxio.master.commit.pipeline import LOCK_TIMEOUT_S
from pyalluxio.master.namespace.operations import FileSystemMaster
from pyalluxio.master.namespace.storage.published_files import Content
from pyalluxio.master.namespace.storage.under_storages import fingerprint_text
from pyalluxio.master.ops import write_through
from pyalluxio.master.ops.ufs_steps import StepResult
from pyalluxio.master.persist.leases import Lease, Leases, content_in
from pyalluxio.path import is_temporary
from pyalluxio.wire.gen import publication_pb2

log = logging.getLogger(__name__)


class Place(Struct, frozen=True):
    """A file that is written through, and its final path."""

    file_id: int
    mount_id: int
    ufs_path: str


class _AnnouncedLease(Lease):
    recorded: Content | None = None  # what BEGIN has announced, if that is journaled


class Publications:
    """The leases of one master, by the numbers that workers have chosen for them."""

    def __init__(self, master: FileSystemMaster) -> None:
        self._master = master
        self._leases = Leases[_AnnouncedLease](master)

    async def answer(self, mount_id: int, request: publication_pb2.Step) -> publication_pb2.Reply:
        """Handle one request of a worker.

        Raises:   FileDoesNotExist: the file is no longer at its path.
        """
        place = Place(request.fileId, mount_id, request.ufsPath)
        if request.kind == publication_pb2.ASK:
            return self._ask(place, request.fileId if request.HasField("fileId") else None)
        if request.kind == publication_pb2.BEGIN:
            await self._begin(place, request.number, content_in(request))
            return publication_pb2.Reply(fileId=place.file_id, onlyNew=not await self._may_replace(place))
        await self._end(place, request)
        return publication_pb2.Reply(fileId=place.file_id)

    def _ask(self, place: Place, file_id: int | None) -> publication_pb2.Reply:
        """Without a path, the request is for content that has no file yet."""
        with self._master.view() as context:
            if file_id is None or place.ufs_path:
                path = write_through.path_at(context, place.mount_id, place.ufs_path)
                file_id = write_through.file_at(context, path, file_id).id
            if not place.ufs_path:
                write_through.check_writable(context, place.mount_id)
            unfinished = write_through.unfinished_path(context, place.mount_id, file_id)
            knows_targets = write_through.supports_targets(context)
            return publication_pb2.Reply(fileId=file_id, unfinishedUfsPath=unfinished, knowsTargets=knows_targets)

    async def _begin(self, place: Place, number: int, announced: Content | None) -> None:
        lease = self._leases.get(number)
        if lease is None or not lease.fence.holds():
            new = _AnnouncedLease(self._master.pipeline.fence())
            lease = self._leases.start(number, place.file_id, new, partial(self._hold, place, announced))
        else:
            lease.renew()
        await asyncio.shield(lease.granted)

    async def _may_replace(self, place: Place) -> bool:
        """Return whether a file may replace the object at its path; without `overwrite` only its own."""
        published = self._master.published
        if published.is_overwriting(place.file_id):
            return True
        with self._master.view() as context:
            own = published.own_at(write_through.path_at(context, place.mount_id, place.ufs_path), place.file_id)
        if not own:
            return False
        found = await self._master.under_storages.of_mount(place.mount_id).status(place.ufs_path)
        return found is not None and Content(found.length_bytes, found.content_hash or "") in own

    async def _hold(self, place: Place, announced: Content | None, lease: _AnnouncedLease) -> None:
        try:
            with self._master.view() as context:
                path = write_through.path_at(context, place.mount_id, place.ufs_path)
            async with self._master.locks.hold((path,), LOCK_TIMEOUT_S) as lock:
                # After this, all changes proposed before the lock are committed.
                await self._master.pipeline.submit(lambda batch: None)
                with self._master.view() as context:
                    write_through.file_at(context, path, place.file_id)
                # At a temporary path, any object is deleted with the file.
                if is_temporary(path) or not self._master.published.is_overwriting(place.file_id):
                    announced = None
                earlier = None if announced is None else await self._look_first(place, lease, announced)
                lease.grant()
                await lease.wait()
                lease.is_over = True
                if lease.is_taken:
                    await self._leave_stored(path, place.file_id, lock)
                elif announced is not None and lease.stored is None:
                    await self._look_again(place, announced, earlier)
        except AlluxioError as error:
            if lease.granted.done() and not lease.is_taken:
                log.warning("%s may stay in the under storage, although its worker failed: %s", place.ufs_path, error)
            raise

    async def _look_first(self, place: Place, lease: _AnnouncedLease, announced: Content) -> Content | None:
        """Return the object that is at the path before the worker publishes, and journal the announced one."""
        waits = self._master.published.has_length(place.file_id)
        is_free = self._master.published.was_free(place.file_id, self._master.clock.monotonic_s())
        if is_free or not waits:
            lease.grant()
        earlier = None if is_free else await content_at(self._master, place)
        if waits and announced.content_hash and announced != earlier:
            await self._record(place, announced.length_bytes, announced.content_hash)
            lease.recorded = announced
        return earlier

    async def _look_again(self, place: Place, announced: Content, earlier: Content | None) -> None:
        """Record the object at the path if it is new and matches what its silent worker has announced."""
        found = await self._master.under_storages.of_mount(place.mount_id).status(place.ufs_path)
        if found is None or found.is_directory:
            return
        later = Content(found.length_bytes, found.content_hash or "")
        is_predictable = bool(announced.content_hash) and not found.is_hash_opaque
        matches = later == announced if is_predictable else later.length_bytes == announced.length_bytes
        if matches and later != earlier:
            await self._record(place, later.length_bytes, later.content_hash)

    async def _end(self, place: Place, request: publication_pb2.Step) -> None:
        lease, stored = self._leases.take(request.number), content_in(request)
        if request.isTaken:
            await self._end_taken(place, lease)
            return
        if lease is not None:
            lease.end()
        if stored is None:
            return
        if lease is None or not (lease.granted.done() and lease.holds()):
            await self._settle(place, stored.length_bytes, stored.content_hash)
            return
        lease.stored = stored
        self._master.published.report(place.file_id, stored)
        if lease.recorded != stored:
            await self._record(place, stored.length_bytes, stored.content_hash)

    async def _record(self, place: Place, length_bytes: int, content_hash: str) -> None:
        """Remember a file's object. If its writer and this master die, the next leader deletes it with the file."""
        self._master.published.add(place.file_id, Content(length_bytes, content_hash))
        if not is_temporary(place.ufs_path):  # there, no other program has an object
            await self._master.write(
                None, lambda context: write_through.record_published(context, place.file_id, length_bytes, content_hash)
            )

    async def _end_taken(self, place: Place, lease: Lease | None) -> None:
        if lease is not None:
            lease.is_taken = True
            lease.end()
            await asyncio.wait([lease.ended])
            return
        with self._master.view() as context:
            path = write_through.path_at(context, place.mount_id, place.ufs_path)
        await self._leave_stored(path, place.file_id)

    async def _leave_stored(self, path: str, file_id: int, lock: PathLock | None = None) -> None:
        """Keep another program's object when the file's writer deletes the file next."""
        self._master.published.refuse(file_id)
        await self._master.write(
            None, lambda context: write_through.leave_stored(context, path, file_id), (path,), lock
        )

    async def _settle(self, place: Place, length_bytes: int, content_hash: str) -> None:
        """Check whether a file that was published without a lock belongs at its path; delete it if not.

        Raises:   FileDoesNotExist: it is not.
        """
        fence = self._master.pipeline.fence()
        with self._master.view() as context:
            path = write_through.path_at(context, place.mount_id, place.ufs_path)
        async with self._master.locks.hold((path,), LOCK_TIMEOUT_S):
            await self._master.pipeline.submit(lambda batch: None)
            gone = None
            with self._master.view() as context:
                try:
                    write_through.file_at(context, path, place.file_id)
                except FileDoesNotExist as error:
                    gone = error
                is_stored = write_through.is_stored(context, path)
            if gone is None:
                await self._record(place, length_bytes, content_hash)
                return
            content = Content(length_bytes, content_hash)
            if not is_stored:
                await delete_published(self._master, place, content, fence)
            elif await content_at(self._master, place) == content:
                log.error("%s was replaced by a late writer of an older file; sync or restore it.", place.ufs_path)
        raise gone


async def described(master: FileSystemMaster, place: Place, content: Content) -> StepResult:
    """Return the fingerprint of an object that a worker has reported; a bucket needs no request for that."""
    ufs = master.under_storages.of_mount(place.mount_id)
    status = await ufs.status_of_written(place.ufs_path, content.length_bytes, content.content_hash)
    is_opaque = status is not None and status.is_hash_opaque
    return StepResult(fingerprint_text(ufs, status), length_bytes=content.length_bytes, is_hash_opaque=is_opaque)


async def content_at(master: FileSystemMaster, place: Place) -> Content | None:
    """Return the file that the under storage has at a place."""
    found = await master.under_storages.of_mount(place.mount_id).status(place.ufs_path)
    return None if found is None or found.is_directory else Content(found.length_bytes, found.content_hash or "")


async def delete_published(master: FileSystemMaster, place: Place, content: Content, fence: Fence) -> None:
    """Delete an object that no file claims, unless it was replaced; the caller has locked its path."""
    if await content_at(master, place) == content:
        async with fence.confirmed():
            await master.under_storages.of_mount(place.mount_id).delete_file(place.ufs_path)
        log.info("Deleted %s, which was published for a file that does not exist.", place.ufs_path)
