"""Hidden files whose objects go straight to their final keys, so that a replacement costs the bucket one request.

    BEGIN         the leader locks both paths, journals the target, and replies with the condition for the object
    END           the worker has stored the object, or failed to
    CompleteFile  one commit completes the file and renames it; only then is the lock released

The bucket decides the condition of the writer. A plain overwrite gets one, too, as a fence: the version that the
namespace knows. So a request that arrives after its lease has ended cannot replace a later version, or bring back a
deleted file. If the fence fails because of another program, the worker sends BEGIN again and writes without it.

The lock is a lease (`leases.py`), which also ends if the client is silent. Without it, CompleteFile looks at
the key. A write whose worker or client has died may have taken place, as with the bucket alone. It is never undone,
since other programs may have built on it: the target is compared with the bucket instead.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Callable
from functools import partial

from pyalluxio import path as paths
from pyalluxio.errors import AlluxioError, FileDoesNotExist
from pyalluxio.master.commit.confirmation import Fence
from pyalluxio.master.commit.path_locks import PathLock
from pyalluxio.master.commit.pipeline import LOCK_TIMEOUT_S
from pyalluxio.master.namespace.operations import FileSystemMaster
from pyalluxio.master.namespace.storage.published_files import Content
from pyalluxio.master.ops import complete_file, target_write, write_through
from pyalluxio.master.ops.complete_file import CompleteFileRequest
from pyalluxio.master.ops.get_new_block_id import file_to_write
from pyalluxio.master.ops.rename import RenameRequest
from pyalluxio.master.ops.target_write import Expected, TargetWrite
from pyalluxio.master.ops.ufs_steps import StepResult, UfsResults
from pyalluxio.master.persist.leases import Lease, Leases, content_in
from pyalluxio.master.persist.publications import Place, content_at, delete_published, described
from pyalluxio.master.state.inode_tree import lookup
from pyalluxio.wire.gen import publication_pb2

log = logging.getLogger(__name__)


class _TargetLease(Lease):
    """A lock on a hidden file and its target."""

    def __init__(self, fence: Fence, number: int) -> None:
        super().__init__(fence)
        self.number = number
        self.lock: PathLock | None = None
        self.expected = Expected(None)
        self.is_completed = False


class TargetWrites:
    """The leases of one master, by the ids of their files.

    resync  compares a path with its under storage
    """

    def __init__(self, master: FileSystemMaster, resync: Callable[[str], Awaitable[object]]) -> None:
        self._master = master
        self._resync = resync
        self._leases = Leases[_TargetLease](master)

    async def answer(self, mount_id: int, request: publication_pb2.Step) -> publication_pb2.Reply:
        """Handle BEGIN or END of a worker. Raises like `target_write.begin`."""
        with self._master.view() as context:
            write = TargetWrite(
                request.fileId,
                write_through.path_at(context, mount_id, request.ufsPath),
                write_through.path_at(context, mount_id, request.targetUfsPath),
                request.onlyNew,
                request.ifFileId if request.HasField("ifFileId") else None,
            )
        lease = self._leases.get(write.file_id)
        if lease is not None and not (lease.number == request.number and lease.holds()):
            lease = None
        if request.kind == publication_pb2.END:
            await self._end(write, Place(write.file_id, mount_id, request.targetUfsPath), lease, request)
            return publication_pb2.Reply(fileId=write.file_id)
        if lease is not None:
            lease.renew()
        elif request.isRenewal:  # a new lease would hide that the path was unlocked in between
            return publication_pb2.Reply(fileId=write.file_id)
        else:
            new = _TargetLease(self._master.pipeline.fence(), request.number)
            lease = self._leases.start(write.file_id, write.file_id, new, partial(self._hold, write))
        await asyncio.shield(lease.granted)
        content_hash, is_fence = lease.expected.content_hash, lease.expected.is_fence
        return publication_pb2.Reply(
            fileId=write.file_id, onlyNew=content_hash is None, ifHash=content_hash, isFence=is_fence
        )

    async def _hold(self, write: TargetWrite, lease: _TargetLease) -> None:
        locked = (write.path, write.target)
        async with self._master.locks.hold(locked, LOCK_TIMEOUT_S) as lease.lock:
            lease.expected = await self._master.write(
                None, partial(target_write.begin, write=write), locked, lease.lock
            )
            lease.grant()
            await lease.wait()
            lease.is_over = True
        if not (lease.is_completed or lease.is_taken):  # a refused writer deletes its file, see `left_by`
            await self.compare(write.target)

    async def _end(
        self, write: TargetWrite, place: Place, lease: _TargetLease | None, request: publication_pb2.Step
    ) -> None:
        stored = content_in(request)
        if lease is None:
            if stored is not None:
                await self._settle(write, place, stored)
        elif stored is None:
            lease.is_taken = request.isTaken
            lease.end()
        else:
            lease.stored = stored
            lease.renew()

    async def _settle(self, write: TargetWrite, place: Place, stored: Content) -> None:
        """Deal with an object that was stored without a lock: it is deleted if its file is gone and nothing claims it.

        The object of a conditional creation stays as long as its directory does: it may be a commit to a table, to
        which other programs have added theirs.

        Raises:   FileDoesNotExist: the file is gone.
        """
        master, fence = self._master, self._master.pipeline.fence()
        async with master.locks.hold((write.path, write.target), LOCK_TIMEOUT_S):
            await master.pipeline.submit(lambda batch: None)
            with master.view() as context:
                try:
                    write_through.file_at(context, write.path, write.file_id)
                    return
                except FileDoesNotExist as error:
                    gone = error
                has_directory = lookup(context.tx, paths.parent(write.target)).inode is not None
                stays = write_through.is_stored(context, write.target) or (write.only_new and has_directory)
            if not stays:
                await delete_published(master, place, stored, fence)
        if stays:
            await self.compare(write.target)
        raise gone

    def left_by(self, file_id: int, path: str) -> str | None:
        """Return the path that has to be compared with the storage once this unfinished file is deleted, if any."""
        return path if self._master.published.is_refused(file_id) else self.target_of(file_id, path)

    def target_of(self, file_id: int, path: str) -> str | None:
        """Return the path at which a worker may have stored the object of a hidden file; None if there is none."""
        if not paths.is_temporary(path):
            return None
        with self._master.view() as context:
            return target_write.target_of(context, file_id, path)

    async def compare(self, target: str) -> None:
        """Let the namespace show what the bucket has at a path that a failed write may have changed."""
        try:
            await self._resync(target)
        except AlluxioError as error:
            log.info("%s was not compared with its under storage after a failed write: %s", target, error)

    async def complete(self, user: str, completion: CompleteFileRequest, move: RenameRequest) -> None:
        """Complete a file that has a target, and rename it. Raises like `target_write.finish`."""
        master, locked = self._master, (completion.path, move.new_path)
        assert completion.file_id is not None, "its target was found by it"
        content = Content(completion.ufs_length, completion.content_hash or "")
        with master.view(user) as context:
            if context.settings.is_secure:  # before the lease is used up, or an overtaken file is deleted
                file_to_write(context, completion.path, completion.file_id)
            ufs_path, mount = context.mounts.resolve(move.new_path)
        place = Place(completion.file_id, mount.mount_id, ufs_path)
        stored = await described(master, place, content)
        finish = partial(target_write.finish, completion=completion, move=move, stored=stored)
        lease = self._leases.get(completion.file_id)
        if lease is not None and lease.lock is not None and lease.holds() and lease.stored == content:
            finishing = asyncio.ensure_future(master.write(user, finish, locked, lease.lock))
            finishing.add_done_callback(partial(_finished, lease))
            lease.lock.keep_for(finishing)
            await asyncio.shield(finishing)
            return
        async with master.locks.hold(locked, LOCK_TIMEOUT_S) as lock:
            is_current = await content_at(master, place) == content
            await master.write(user, finish if is_current else partial(finish, stored=StepResult()), locked, lock)
        if not is_current:
            await self.compare(move.new_path)

    async def complete_in_place(self, user: str, completion: CompleteFileRequest) -> bool:
        """Complete a file in a bucket by its worker's report instead of a request; return False if there is none."""
        master, content = self._master, Content(completion.ufs_length, completion.content_hash or "")
        if completion.file_id is None or not master.published.is_reported(completion.file_id, content):
            return False
        with master.view(user) as context:
            ufs_path, mount = context.mounts.resolve(completion.path)
        if not master.under_storages.of_mount(mount.mount_id).is_object_store:
            return False
        stored = await described(master, Place(completion.file_id, mount.mount_id, ufs_path), content)
        run = partial(complete_file.run, request=completion, results=UfsResults({completion.path: stored}))
        await master.write(user, run, (completion.path,))
        return True


def _finished(lease: _TargetLease, finishing: asyncio.Future[None]) -> None:
    lease.is_completed = not finishing.cancelled() and finishing.exception() is None
    lease.end()
