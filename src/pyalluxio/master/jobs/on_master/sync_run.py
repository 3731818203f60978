"""Compares the metadata below a path with the under storage, portion by portion."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence

from pyalluxio.concurrency.retry import Retry, RetryPolicy
from pyalluxio.errors import Busy, NotLeader
from pyalluxio.journal.entries import JobEntry, JobProgressEntry
from pyalluxio.master.jobs.job import JobRequest
from pyalluxio.master.jobs.on_master.master_run import OwnRun
from pyalluxio.master.jobs.scheduling.task_queue import Failure
from pyalluxio.master.jobs.walk import leads_again
from pyalluxio.master.namespace.operations import FileSystemMaster
from pyalluxio.master.namespace.sync.sync_tasks import check_sync
from pyalluxio.master.namespace.sync.ufs_sync import Metadata, StorageFailed

# While the storage does not answer: together, more than four minutes.
RETRIES = RetryPolicy.counted(8, 1_000, 60_000, growth=4).without_jitter()


class SyncKind:
    """Makes the runs of metadata syncs."""

    def __init__(self, master: FileSystemMaster, metadata: Metadata) -> None:
        self._master = master
        self._metadata = metadata

    async def check(self, user: str, request: JobRequest) -> None:
        """Refuse a path that the user may not read."""
        await check_sync(self._master, self._metadata, user, request.path)

    def begin(self, record: JobEntry, last: JobProgressEntry, failures: Sequence[Failure]) -> SyncRun:
        """Return the run of a job."""
        return SyncRun(self._master, self._metadata, record, last, failures)


class SyncRun(OwnRun):
    """One sync while it runs; it counts the files and directories that were compared."""

    def __init__(
        self,
        master: FileSystemMaster,
        metadata: Metadata,
        record: JobEntry,
        last: JobProgressEntry,
        failures: Sequence[Failure],
    ) -> None:
        super().__init__(record, last, failures)
        self._master = master
        self._metadata = metadata

    async def carry_out(self) -> None:
        """Compare everything; a storage that does not answer is asked again for some minutes."""
        retry = Retry(RETRIES)
        while True:
            try:
                portion = await self._metadata.path_sync.sync_some(self.path, self.cursor[0])
                # The sync also enters folders that its user may not list.
                named = [each for each in portion.failures if self._master.may_know(self.user or "", each[0])]
            except NotLeader:
                await leads_again(self._master)
                continue
            except (StorageFailed, Busy) as failure:
                text = self._master.shown_failure(self.user or "", self.path, str(failure))
                error = failure if text == str(failure) else StorageFailed(text)
                if (delay_s := retry.delay_s()) is None:
                    raise error from None
                self.waits_for = f"{error} Trying again."
                await asyncio.sleep(delay_s)
                continue
            retry, self.waits_for = Retry(RETRIES), ""
            self.done_more(portion.file_count + portion.directory_count)
            for path, reason in named:
                self.failed(path, reason)
            self.failed_more(portion.failed_count - len(named))
            if portion.cursor is None:
                return
            self.cursor = (portion.cursor, 0)
            await asyncio.sleep(0)
