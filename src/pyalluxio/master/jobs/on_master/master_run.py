"""The common part of jobs that run on the master, without the scheduler: freeing, persisting and comparing files."""

from __future__ import annotations

import asyncio
import logging
import time
from collections import deque
from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from contextlib import asynccontextmanager

from pyalluxio.errors import AlluxioError
from pyalluxio.journal.entries import JobEntry, JobProgressEntry
from pyalluxio.master.jobs import cursor as cursors
from pyalluxio.master.jobs.cursor import Cursor
from pyalluxio.master.jobs.job import JobRequest
from pyalluxio.master.jobs.journaled_jobs import user_of
from pyalluxio.master.jobs.scheduling.task_queue import FAILURES_LISTED_MAX, REASON_LENGTH_MAX, Failure, Refusal
from pyalluxio.master.jobs.walk import REST
from pyalluxio.master.namespace.operations import FileSystemMaster
from pyalluxio.master.state.inode import Inode

log = logging.getLogger(__name__)

DONE_LISTED_MAX = 1_000


class OwnRun:
    """The counts and failures of such a job; it continues with the counts that the journal has."""

    problem = ""

    def __init__(self, record: JobEntry, last: JobProgressEntry, failures: Sequence[Failure]) -> None:
        self.path, self.user = record.path, user_of(record)
        self.waits_for = ""
        self.done_paths: deque[str] = deque(maxlen=DONE_LISTED_MAX)
        self.cursor = (last.cursor, last.block)
        self._file_count, self._failed_file_count = last.file_count, last.failed_file_count
        self._done_bytes = last.done_bytes
        self._total_file_count, self._total_bytes = last.total_file_count, last.total_bytes
        self._counted_pages = 0
        self._has_counted = asyncio.Event()
        self._failures: list[Failure] = []
        self._listed_count = len(failures)

    @property
    def has_failed(self) -> bool:
        return self._failed_file_count > 0

    def change(self, request: JobRequest) -> None:
        """Do nothing: these jobs have no options."""

    def progress(self) -> JobProgressEntry:
        """Return the progress of the job."""
        cursor, block = self.cursor
        return JobProgressEntry(
            0,
            0,
            cursor=cursor,
            block=block,
            file_count=self._file_count,
            failed_file_count=self._failed_file_count,
            done_bytes=self._done_bytes,
            loaded_bytes=self._done_bytes,
            total_file_count=self._total_file_count,
            total_bytes=self._total_bytes,
        )

    @asynccontextmanager
    async def counting(
        self, master: FileSystemMaster, length_of: Callable[[Inode], int | None], earlier: tuple[int, int] = (0, 0)
    ) -> AsyncIterator[Callable[[], Awaitable[None]]]:
        """Count the files while the job processes them; yield what to await before each of its pages.

        The job may change what it has to do with a file, so it must not be ahead of the count.

        length_of  returns None for files that need no work
        earlier    the number and the bytes of further files, which have no inodes
        """
        if self._total_file_count is not None or self.cursor[0]:
            yield _nothing
            return
        counter = asyncio.create_task(self._count(master, length_of, *earlier), name=f"count {self.path}")
        page_count = 0

        async def counted() -> None:
            nonlocal page_count
            while self._counted_pages <= page_count and not counter.done():
                self._has_counted.clear()
                await self._has_counted.wait()
            page_count += 1

        counter.add_done_callback(lambda _: self._has_counted.set())
        try:
            yield counted
        finally:
            counter.cancel()

    async def _count(
        self, master: FileSystemMaster, length_of: Callable[[Inode], int | None], file_count: int, size_bytes: int
    ) -> None:
        position: Cursor | None = Cursor()
        while position is not None:
            began_s = time.perf_counter()
            try:
                with master.view(self.user) as context:
                    page = cursors.files(context, self.path, position)
            except AlluxioError as error:
                log.info("The files below %s cannot be counted: %s", self.path, error)
                return
            lengths = [length for _, inode in page.files if (length := length_of(inode)) is not None]
            file_count += len(lengths)
            size_bytes += sum(lengths)
            position = page.cursor
            if position is None:
                self._total_file_count, self._total_bytes = file_count, size_bytes
            self._counted_pages += 1
            self._has_counted.set()
            await asyncio.sleep((time.perf_counter() - began_s) * REST)

    def take_failures(self, *, is_over: bool) -> list[Failure]:
        """Return further failures, each once."""
        failures, self._failures = self._failures, []
        return failures

    def done(self, path: str, length_bytes: int) -> None:
        """Count a file that is done."""
        self._file_count += 1
        self._done_bytes += length_bytes
        self.done_paths.append(path)

    def done_more(self, file_count: int) -> None:
        """Count files that are done, and not listed."""
        self._file_count += file_count

    def failed_more(self, file_count: int) -> None:
        """Count files that are not done, and not listed."""
        self._failed_file_count += file_count

    def failed(self, path: str, reason: str) -> None:
        """Count and list a file that is not done."""
        self._failed_file_count += 1
        if self._listed_count < FAILURES_LISTED_MAX:
            self._listed_count += 1
            self._failures.append(Failure(path, "", Refusal(reason[:REASON_LENGTH_MAX])))


async def _nothing() -> None:
    """Do not wait."""
