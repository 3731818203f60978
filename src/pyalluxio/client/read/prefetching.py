"""Shows the predictors what a program reads, and passes their guesses to the scheduler.

    reads (`watched_file.py`) ──> predictors (`predictors/interface.py`) ──> guesses ──> `scheduler.py`

Predictors do no I/O, so this module also gets what they need to know: pages of listings, and Parquet footers. Only
files that have to come from a remote storage are watched, so readers of cached files pay for nothing.
"""

from __future__ import annotations

import asyncio
import logging
import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from contextvars import ContextVar
from functools import partial
from typing import TYPE_CHECKING
from weakref import WeakValueDictionary

from pyalluxio.client.read.predictors.column_pattern import FILES_MAX, Columns
from pyalluxio.client.read.predictors.interface import File, Guess, GuessedFiles, GuessedRanges, Predictor
from pyalluxio.client.read.predictors.parquet_footer import chunks_in, footer_bytes
from pyalluxio.client.read.predictors.read_order import ReadOrder, WantedPage
from pyalluxio.client.read.predictors.surroundings import predict_surroundings
from pyalluxio.client.read.predictors.whole_reads import WholeReads
from pyalluxio.client.read.routes import Routes
from pyalluxio.client.read.scheduler import Scheduler, WantedFile
from pyalluxio.client.read.watched_file import TAIL_BYTES, WatchedFile
from pyalluxio.runtime.bounded_map import BoundedMap
from pyalluxio.runtime.forks import cached_property
from pyalluxio.wire.blocks.small_blocks import AHEAD_BLOCK_BYTES_MAX, LOOKED_UP_BYTES_MAX

if TYPE_CHECKING:
    from pyalluxio.client.context import Context
    from pyalluxio.client.file_info import FileInfo
    from pyalluxio.client.read.file_reader import AsyncFileReader
    from pyalluxio.client.read.file_sources import FileSources
    from pyalluxio.conf import Configuration

log = logging.getLogger(__name__)

PAGE_FILES = 1000
FOOTER_TIMEOUT_S = 30.0
_IS_ONE_OF_MANY = ContextVar("is_one_of_many", default=False)


class Prefetcher:
    """The predictions of one client; belongs to its event loop, except where a method says otherwise."""

    def __init__(self, context: Context, configuration: Configuration) -> None:
        self._context = context
        self.scheduler = Scheduler(context, configuration)
        self.order = ReadOrder()
        self.cold_count = 0  # of files that were read from a distant storage
        self._watched = WeakValueDictionary[File, WatchedFile]()  # that the predictors know
        self._unopened = BoundedMap[str, WatchedFile | None](FILES_MAX)  # guessed tables; None without their footer
        self._unopened_lock = threading.Lock()
        self._is_listing = False

    @cached_property
    def _predictors(self) -> list[Predictor]:
        predictors: list[Predictor] = [predict_surroundings]  # to users this is read-ahead, and needs no budget
        if self.scheduler.budget_bytes:
            columns = Columns(self.scheduler.budget_bytes, partial(self.order.guess, in_any_order=True))
            predictors += [WholeReads().predict, self.order.predict, columns.predict]
        return predictors

    async def close(self) -> None:
        """End all announcements and calls."""
        await self.scheduler.close()
        for watched in list(self._watched.values()):
            await watched.fetches.close()

    # --- what the program does ----------------------------------------------------------------------------------------

    def listed(self, page: list[FileInfo], *, is_continued: bool) -> None:
        """Take note of a listing, or of its next page."""
        self.order.add_listing([one.path for one in page if not one.is_directory], is_continued=is_continued)

    def opening(self, path: str, read_type: str) -> WantedFile | None:
        """Take note that an open begins, from any thread. Return the file if it was wanted; `reader` takes that."""
        if _is_evidence(read_type):
            self.order.add_open(path)
        return self.scheduler.opening(path)

    def looked_up(self, path: str, length: int, read_type: str) -> None:
        """Take note that a file has come with its lookup in the bucket, so that it needed no reader."""
        self.cold_count += 1
        if _is_evidence(read_type):
            file = File(path, length, is_evidence=True, is_closed=True, miss_count=1)
            self.scheduler.catch_up()
            self._predict(file, [range(length)])

    def reader(self, status: FileInfo, read_type: str, wanted: WantedFile | None) -> AsyncFileReader:
        """Return the reader of a file, which goes to the workers that have fetched it ahead; from any thread."""
        from pyalluxio.client.read.file_reader import AsyncFileReader

        if wanted is not None and wanted.workers:
            # Not the new replica's file: the worker would keep the bytes in memory, and count a second use.
            blocks = (one._replace(locations=()) if one.block_id in wanted.workers else one for one in status.blocks)
            status = status._replace(blocks=tuple(blocks))
        return AsyncFileReader(self._context, status, read_type, partial(self._watch, wanted))

    def _watch(self, wanted: WantedFile | None, sources: FileSources) -> WatchedFile | None:
        status = sources.status
        if wanted is not None:
            sources.fetching_workers = wanted.workers
        watched = self._take_guessed(sources) if self._unopened else None
        if sources.is_distant and not all(block.locations for block in status.blocks):
            self.cold_count += 1
            if sources.is_caching:
                watched = watched or self._new_watch(sources, self._context.clock())
                watched.sources = sources
                is_small, is_announced = status.length <= AHEAD_BLOCK_BYTES_MAX, wanted and wanted.guess is None
                watched.file.is_evidence = is_small and not is_announced and _is_evidence(sources.read_type)
                watched.file.is_prefetched = bool(sources.fetching_workers)
        return watched

    def _new_watch(self, sources: FileSources, opened_s: float) -> WatchedFile:
        file = File(sources.status.path, sources.status.length, sources.status.mount_id, opened_s, sources.is_cached)
        return WatchedFile(file, sources, self._on_miss, partial(self.scheduler.soon, self._on_change))

    # --- guesses ------------------------------------------------------------------------------------------------------

    def _on_miss(self, watched: WatchedFile) -> None:
        tail, watched.tail = watched.tail, b""
        if tail and not watched.file.is_prefetched and self._is_worth_a_footer(watched.sources):
            watched.file.chunks = []
            self.scheduler.tasks.start(self._parse_footer(watched, tail), f"footer of {watched.file.path}")
        self.scheduler.catch_up()
        self._evaluate(watched)

    def _on_change(self, watched: WatchedFile) -> None:
        if watched.is_closed:
            watched.fetches.cancel()
        if watched.is_closed or watched.reads:
            self._evaluate(watched)

    def _evaluate(self, watched: WatchedFile) -> None:
        if not watched.file.is_closed:
            self._watched[watched.file] = watched
            self._predict(watched.file, watched.take_reads())

    def _predict(self, file: File, reads: list[range]) -> None:
        for read in reads:
            file.read.add(read.start, read.stop)
        self.scheduler.give_up_old()  # the predictors learn from that
        for predict in list(self._predictors):
            try:
                for guess in predict(file, reads, self._context.clock()):
                    self.schedule(guess)
            except Exception:  # this runs within a read, which needs no guess
                log.exception("A predictor has failed at %s, so this client goes on without it.", file.path)
                self._predictors[:] = [other for other in self._predictors if other is not predict]

    def schedule(self, guess: Guess) -> None:
        """Have a guess fetched, as far as the budget allows."""
        if isinstance(guess, GuessedRanges):
            if (watched := self._watched.get(guess.file)) is not None:
                self.scheduler.fetch(watched, guess.ranges)
        elif self.scheduler.is_possible():
            if isinstance(guess, GuessedFiles):
                self.scheduler.want_guessed(guess)
            else:
                self._guess_tables(guess.paths)
            self._list_next_page()

    # --- listings -----------------------------------------------------------------------------------------------------

    def _list_next_page(self) -> None:
        # Only a master that passes this flag on lists by pages. Others would load a directory of any size.
        may_list = not self._is_listing and any(worker.stores_attributes for worker in self._context.workers_known)
        if may_list and (page := self.order.wanted_page()) is not None:
            self._is_listing = True
            self.scheduler.tasks.start(self._list(page), f"list {page.directory} for prefetching")

    async def _list(self, page: WantedPage) -> None:
        from pyalluxio.client import key_listing

        directory = page.directory
        try:
            entries, next_after, _ = await key_listing.page(
                self._context,
                directory[:-1] or "/",
                prefix="",
                after=page.after.removeprefix(directory),
                count=PAGE_FILES,
                recursive=page.is_recursive,
                attributes=("", ""),
            )
        finally:
            self._is_listing = False
        paths = [directory + entry.position for entry in entries if not entry.position.endswith("/")]
        self.order.add_page(page, paths, None if next_after is None else directory + next_after)
        self.scheduler.catch_up()
        self.schedule(self.order.next_files(self._context.clock()))

    # --- footers ------------------------------------------------------------------------------------------------------

    def _guess_tables(self, paths: list[str]) -> None:
        with self._unopened_lock:
            for path in filter(self.scheduler.may_guess, paths):
                earlier = self._unopened.get(path)
                if path not in self._unopened or (earlier and earlier.file.chunks):  # the predictor has forgotten it
                    self._unopened[path] = None
                    self.scheduler.tasks.start(self._open_table(path, self._context.clock()), f"footer of {path}")

    async def _open_table(self, path: str, guessed_s: float) -> None:
        from pyalluxio.client.read.file_sources import FileSources

        version = await Routes(self._context).stat_ahead(path, with_attributes=self.scheduler.wants_object_attributes)
        sources = FileSources(self._context, version.status, "CACHE")
        with self._unopened_lock:
            if path not in self._unopened or not self._is_worth_a_footer(sources):
                return
            watched = self._unopened[path] = self._new_watch(sources, guessed_s)
            watched.file.chunks = []
        await self._parse_footer(watched, await self._read_end(sources.status, TAIL_BYTES))

    def _take_guessed(self, sources: FileSources) -> WatchedFile | None:
        """Return the record of a guessed table that is being opened, if its reader can use that; from any thread."""
        from pyalluxio.client.read.file_sources import has_other_content

        with self._unopened_lock:
            watched = self._unopened.pop(sources.status.path, None)
        needs_columns = sources.is_caching and not sources.fetching_workers
        if watched is None or (needs_columns and not has_other_content(watched.sources.status, sources.status)):
            return watched
        watched.close()
        return None

    def _is_worth_a_footer(self, sources: FileSources) -> bool:
        status = sources.status
        is_large = status.length > LOOKED_UP_BYTES_MAX and sources.is_distant and not status.is_direct
        can_fetch = self.scheduler.is_possible() and self._context.reads_at_owners(status.path)
        return is_large and can_fetch and any(map(sources.fetches_pages, status.blocks))

    async def _parse_footer(self, watched: WatchedFile, tail: bytes) -> None:
        if (size := footer_bytes(tail)) > len(tail):
            tail = await self._read_end(watched.sources.status, size)
        parse = partial(chunks_in, tail, watched.file.length)
        watched.file.chunks = await asyncio.to_thread(parse) if size > TAIL_BYTES else parse()
        self._evaluate(watched)

    async def _read_end(self, status: FileInfo, count: int) -> bytes:
        from pyalluxio.client.read.file_reader import AsyncFileReader

        async with asyncio.timeout(FOOTER_TIMEOUT_S), AsyncFileReader(self._context, status, "CACHE") as reader:
            return await reader.pread(max(0, status.length - count), count)


@contextmanager
def reading_many() -> Iterator[None]:
    """Mark the reads that begin here, or in tasks that start here, as parts of one call for many files."""
    token = _IS_ONE_OF_MANY.set(True)
    try:
        yield
    finally:
        with suppress(ValueError):  # the garbage collector closes an abandoned call in any context
            _IS_ONE_OF_MANY.reset(token)


def _is_evidence(read_type: str) -> bool:
    """Return whether an open may lead to guesses. A call for many files does not: it names all that it needs."""
    return read_type != "NO_CACHE" and not _IS_ONE_OF_MANY.get()
