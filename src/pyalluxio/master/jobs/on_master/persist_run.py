"""Persists files that exist only in the cache: submits them in portions, and waits for each one."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence

from pyalluxio.errors import AccessDenied, InvalidPath, NotLeader
from pyalluxio.journal.entries import LOST, PERSISTED, TO_BE_PERSISTED, JobEntry, JobProgressEntry
from pyalluxio.master.jobs import cursor as cursors
from pyalluxio.master.jobs.cursor import Cursor
from pyalluxio.master.jobs.job import JobRequest
from pyalluxio.master.jobs.on_master.master_run import OwnRun
from pyalluxio.master.jobs.scheduling.settled import Settled
from pyalluxio.master.jobs.scheduling.task_queue import Failure
from pyalluxio.master.jobs.walk import leads_again
from pyalluxio.master.namespace.operations import FileSystemMaster
from pyalluxio.master.ops import checks, schedule_persist, storable_paths
from pyalluxio.master.ops.context import OpContext, ReadContext
from pyalluxio.master.persist.held_files import HeldFiles
from pyalluxio.master.persist.persistence import Persistence
from pyalluxio.master.state.acl import READ
from pyalluxio.master.state.inode import Inode
from pyalluxio.master.state.inode_tree import lookup
from pyalluxio.master.state.tx import INODES

# Files on their way to the under storage.
FOLLOWED_MAX = 1_000
LOOK_INTERVAL_S = 0.5
# Of one step of the event loop.
LOOKED_AT_ONCE = 100
WHY_LOST = "its only copy was lost with a worker. Start that worker, or write the file again"


class PersistKind:
    """Makes the runs of jobs that persist files."""

    def __init__(self, master: FileSystemMaster, persistence: Persistence, held_files: HeldFiles) -> None:
        self._master = master
        self._persistence = persistence
        self._held_files = held_files

    async def check(self, user: str, request: JobRequest) -> None:
        """Refuse a path that the user may not read."""
        with self._master.view(user) as context:
            checks.existing(context, request.path, bits=READ)

    def begin(self, record: JobEntry, last: JobProgressEntry, failures: Sequence[Failure]) -> PersistRun:
        """Return the run of a job."""
        return PersistRun(self._master, self._persistence, self._held_files, record, last, failures)


class PersistRun(OwnRun):
    """One job while it runs.

    A new leader does not find the files that are stored already. So it continues with all counts of the journal, but
    from the position before the first file that was on its way.
    """

    def __init__(
        self,
        master: FileSystemMaster,
        persistence: Persistence,
        held_files: HeldFiles,
        record: JobEntry,
        last: JobProgressEntry,
        failures: Sequence[Failure],
    ) -> None:
        super().__init__(record, last, failures)
        self._master = master
        self._persistence = persistence
        self._held_files = held_files
        self._settled = Settled(self.cursor, ())
        self._followed: dict[int, str] = {}  # path by file id

    async def carry_out(self) -> None:
        """Hand over all files, and wait until the last one is stored."""
        position: Cursor | None = Cursor(*self.cursor)
        async with self.counting(self._master, _length_to_store) as counted:
            while position is not None or self._followed:
                try:
                    if position is not None and len(self._followed) < FOLLOWED_MAX:
                        await counted()
                        position = await self._hand_over(position)
                        await asyncio.sleep(0)
                        continue
                    await self._look()
                except NotLeader:
                    await leads_again(self._master)
                    continue
                if self._followed:
                    await asyncio.sleep(LOOK_INTERVAL_S)

    async def _hand_over(self, position: Cursor) -> Cursor | None:
        with self._master.view(self.user) as context:
            page = cursors.files(context, self.path, position)
            found = [(path, inode) for path, inode in page.files if inode.persistence_state != PERSISTED]
            found = [(path, inode) for path, inode in found if self._may_persist(context, path)]
        for directory in page.closed:
            self.failed(directory, f"user {self.user} may not list this directory")
        incomplete = [path for path, inode in found if not inode.completed]
        ready = {inode.id: path for path, inode in found if inode.completed}

        def queue(context: OpContext) -> None:
            for file_id, path in ready.items():
                inode = context.tx.get(INODES, file_id)
                if inode is None or _is_beyond_recovery(context, inode):
                    continue
                if inode.persistence_state not in (PERSISTED, TO_BE_PERSISTED) or self._persistence.refusal_of(file_id):
                    schedule_persist.queue(context, inode, path, 0)

        if ready:
            await self._master.write(self.user, queue)
            self._held_files.release(ready)
        for path in incomplete:
            self.failed(path, "it is still being written")
        self._followed.update(ready)
        self._settled.found(ready)
        if page.cursor is not None:
            self._settled.read(page.cursor.after, page.cursor.block)
            self.cursor = self._settled.cursor
        return page.cursor

    def _may_persist(self, context: ReadContext, path: str) -> bool:
        """Return whether the job's user may persist a file and its path fits the storage; if not, it has failed."""
        try:
            if context.settings.is_secure:
                schedule_persist.check(context, lookup(context.tx, path))
            storable_paths.check(context, path)
        except (AccessDenied, InvalidPath) as refusal:
            self.failed(path, str(refusal))
            return False
        return True

    async def _look(self) -> None:
        """Check which files have been persisted, and which have failed."""
        followed = list(self._followed.items())
        for first in range(0, len(followed), LOOKED_AT_ONCE):
            with self._master.view() as context:
                some = [
                    (file_id, path, context.tx.get(INODES, file_id))
                    for file_id, path in followed[first : first + LOOKED_AT_ONCE]
                ]
            for file_id, path, inode in some:
                if inode is None or inode.persistence_state != TO_BE_PERSISTED or self._persistence.refusal_of(file_id):
                    self._ended(file_id, path, inode)
            await asyncio.sleep(0)
        self.waits_for = self._persistence.reason_of(self._followed)

    def _ended(self, file_id: int, path: str, inode: Inode | None) -> None:
        del self._followed[file_id]
        self._settled.ended(file_id)
        self.cursor = self._settled.cursor
        if inode is None:
            self.failed(path, "it was deleted before it was persisted")
        elif inode.persistence_state == PERSISTED:
            self.done(path, inode.length_bytes)
        elif inode.persistence_state == LOST:
            self.failed(path, WHY_LOST)
        elif refusal := self._persistence.refusal_of(file_id):
            self.failed(path, f"it stays in the cache, and the master keeps trying: {refusal}")
        else:
            self.failed(path, "it could not be persisted in time, or its path is excluded from persisting")


def _is_beyond_recovery(context: OpContext, inode: Inode) -> bool:
    """Return whether a file was lost with a worker, and no worker has brought its blocks back."""
    return inode.persistence_state == LOST and not all(map(context.locations, inode.block_ids))


def _length_to_store(inode: Inode) -> int | None:
    return None if inode.persistence_state == PERSISTED else max(0, inode.length_bytes)
