"""Has workers fetch the small files that a program is about to read, by a guess or because it has announced them.

    guess, announcement ──> `want` ──> the file's status ──> a share of the budget ──> FetchAhead to its worker

The content waits in that worker (`worker/rpc/fetched_ahead.py`), where other processes find it, too.

Rule 1: a read opens its file as always. So the master checks the permission and the maximum age then, and a file that
        was replaced meanwhile has other blocks, to which nothing that was fetched ahead applies.
Rule 2: only a file that was read from start to end, and came from a distant storage, leads to a guess. Readers of
        cached files pay for nothing, and readers of headers or columns cause no fetch.
Rule 3: a file keeps its share of the budget until it is opened or given up. So wrong guesses stop further ones.
Rule 4: nothing here fails. If a file cannot be fetched ahead, its read will say why.
Rule 5: a program's own threads only queue what they do. They wake the event loop when that has something to send.
"""

from __future__ import annotations

import asyncio
import logging
from bisect import bisect_left
from collections import OrderedDict, deque
from collections.abc import Callable, Coroutine, Iterable, Iterator
from contextlib import contextmanager, suppress
from contextvars import ContextVar
from typing import TYPE_CHECKING, Any, Protocol

from pyalluxio.client.read.predictors.read_order import ReadOrder, WantedPage
from pyalluxio.client.read.predictors.whole_reads import SteppedRead, WholeReads
from pyalluxio.client.read.routes import Routes
from pyalluxio.errors import AlluxioError, Unimplemented
from pyalluxio.forks import cached_property
from pyalluxio.wire.blocks.small_blocks import (
    AHEAD_BLOCK_BYTES_MAX,
    AHEAD_HELD_S,
    LOOKED_UP_BYTES_MAX,
    SMALL_BLOCK_BYTES_MAX,
)

if TYPE_CHECKING:
    from pyalluxio.client.context import Context
    from pyalluxio.client.file_info import FileInfo, WorkerAddress
    from pyalluxio.client.read.block_reader import ReadRange
    from pyalluxio.client.read.file_reader import AsyncFileReader
    from pyalluxio.client.read.table_scans import TableScans
    from pyalluxio.conf import Configuration

log = logging.getLogger(__name__)

BUDGET = "alluxio.user.file.prefetch.size"
GUESS_FILES_MAX = 32
GUESSED_FILES_MAX = 2 * GUESS_FILES_MAX  # of all guesses together
# A guessed file is given up if the program has opened so many others since.
WRONG_AFTER_OPENS = 128
# A guess has at most twice the files that were read in this time, so that a slow reader finds them still waiting.
PACE_S = AHEAD_HELD_S / 4
LOOKUPS_MAX = 32
PAGE_FILES = 1000
HANDED_OUT_MAX = 4096
HINT_TIMEOUT_S = 10.0
_IS_ONE_OF_MANY = ContextVar("is_one_of_many", default=False)
EVENTS_MAX = 256


class Follower(Protocol):
    """An announcement that advances as files are opened."""

    def is_due_at(self, path: str, open_count: int) -> bool: ...
    def opened(self, path: str) -> None: ...
    def end(self) -> None: ...


class WantedFile:
    """A file that will probably be read, from then until it is opened or given up."""

    def __init__(self, path: str, read_type: str) -> None:
        self.path = path
        self.read_type = read_type
        self.queued: asyncio.Task[None] | None = None  # its lookup, until that begins
        self.cold_blocks: dict[WorkerAddress, list[ReadRange]] = {}
        self.workers: dict[int, WorkerAddress] = {}  # that were asked to fetch its blocks, by block id
        self.budget_bytes = 0
        self.sent_at_s = 0.0
        # Of a guess: when it was made, and on how little evidence it could be.
        self.guessed_at_open = 0
        self.evidence_min = 0


class Prefetcher:
    """What one client fetches ahead; belongs to its event loop, except where a method says otherwise."""

    def __init__(self, context: Context, configuration: Configuration) -> None:
        self._context = context
        self._routes = Routes(context)
        self._configuration = configuration
        self._loop = asyncio.get_running_loop()
        self._events: deque[tuple[Callable[[str], object], str]] = deque()  # each a handler and a path; see rule 5
        self._is_waking = False
        self.order = ReadOrder()
        self._whole_reads = WholeReads()
        self.followers: list[Follower] = []
        # The S3 endpoint needs the attributes of each object, which cost the master a request of their own.
        self.wants_object_attributes = False
        self._files: dict[str, WantedFile] = {}
        self._guessed: OrderedDict[str, WantedFile] = OrderedDict()
        self._handed_out: OrderedDict[str, WantedFile] = OrderedDict()
        self._over_budget: OrderedDict[str, WantedFile] = OrderedDict()
        self._sent: OrderedDict[str, WantedFile] = OrderedDict()
        self._used_bytes = 0
        self._open_count = 0
        self._fetched_at_s: deque[float] = deque(maxlen=GUESS_FILES_MAX)
        self._lookups = asyncio.Semaphore(LOOKUPS_MAX)
        self._tasks: set[asyncio.Task[None]] = set()
        self._is_sending_due = self._is_listing = False
        self._unable: set[WorkerAddress] = set()  # official and older workers
        self._is_closed = False
        self.cold_count = 0  # of files that were read from a distant storage

    @cached_property
    def _budget_bytes(self) -> int:
        return self._configuration.size_bytes(BUDGET)

    @cached_property
    def _tables(self) -> TableScans:
        from pyalluxio.client.read.table_scans import TableScans

        return TableScans(self._context, self, self._budget_bytes)

    async def close(self) -> None:
        """End all announcements and calls."""
        self._is_closed = True
        for follower in list(self.followers):
            follower.end()
        for task in self._tasks:
            task.cancel()
        await asyncio.gather(*self._tasks, return_exceptions=True)

    def start(self, work: Coroutine[Any, Any, None]) -> asyncio.Task[None]:
        """Run work until it ends or the client is closed."""
        task = asyncio.create_task(work)
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)
        return task

    # --- what the program does ----------------------------------------------------------------------------------------

    def listed(self, page: list[FileInfo], *, is_continued: bool) -> None:
        """Take note of a listing, or of its next page."""
        self.order.add_listing([one.path for one in page if not one.is_directory], is_continued=is_continued)

    def opening(self, path: str, read_type: str) -> WantedFile | None:
        """Take note that an open begins, from any thread. Return the file if it was wanted; `reader` takes that."""
        self._open_count += 1
        if _is_evidence(read_type):
            self.order.add_open(path)
        if not (self._files or self._handed_out or self.followers or self._events):
            return None
        file = self._files.get(path) or self._handed_out.get(path)
        self._events.append((self._opened, path))
        self._wake(is_due=any(follower.is_due_at(path, len(self._events)) for follower in self.followers))
        return file

    def is_wanted(self, path: str) -> bool:
        """Return whether `opening` would return a file."""
        return path in self._files or path in self._handed_out

    def move_window(self, entered: list[str], left: list[str]) -> None:
        """Follow a sampler, from any thread. The files that have `left` are being read, perhaps by other processes."""
        self._events.extend([(self.want, path) for path in entered] + [(self._hand_out, path) for path in left])
        self._wake(is_due=bool(entered))

    def _wake(self, *, is_due: bool) -> None:
        if (is_due or self._over_budget or len(self._events) >= EVENTS_MAX) and not self._is_waking:
            self._is_waking = True
            with suppress(RuntimeError):  # the loop has ended
                self._loop.call_soon_threadsafe(self.catch_up)

    def catch_up(self) -> None:
        """Handle what the program has done meanwhile; every decision begins with this."""
        self._is_waking = False
        while self._events:
            handle, path = self._events.popleft()
            handle(path)

    def _opened(self, path: str) -> None:
        file = self._release(path) or self._handed_out.pop(path, None)
        if file is not None and file.evidence_min and file.workers:
            self.order.guessed_right()
        for follower in list(self.followers):
            follower.opened(path)

    def reader(self, status: FileInfo, read_type: str, file: WantedFile | None) -> AsyncFileReader:
        """Return the reader of a file, which goes to the workers that have fetched it ahead; from any thread."""
        from pyalluxio.client.read.file_reader import AsyncFileReader

        workers = file.workers if file is not None else {}
        if workers:
            # Not the new replica's file: the worker would keep the bytes in memory, and count a second use.
            blocks = (one._replace(locations=()) if one.block_id in workers else one for one in status.blocks)
            status = status._replace(blocks=tuple(blocks))
        may_be_table = status.length > LOOKED_UP_BYTES_MAX and read_type != "NO_CACHE" and not workers
        tables = self._tables if may_be_table and self.is_possible() else None
        reader = AsyncFileReader(self._context, status, read_type, tables)
        is_cold = bool(status.blocks) and not status.blocks[-1].locations
        if is_cold:
            is_distant = "://" in status.ufs_path.removeprefix("file://")  # a local folder is not worth a guess
            self.cold_count += is_distant
            is_announced = file is not None and not file.evidence_min
            is_small = status.length <= AHEAD_BLOCK_BYTES_MAX
            steps, has_steps = None, status.length > SMALL_BLOCK_BYTES_MAX and len(status.blocks) == 1 and not workers
            if is_distant and is_small and not is_announced and _is_evidence(read_type) and self.is_possible():
                kind = status.mount_id, status.path
                steps = self._whole_reads.open(*kind, status.length) if has_steps else SteppedRead(status.length)
                steps.on_fetched = self._file_was_fetched
            reader.expect_fetch(workers, steps)
        return reader

    def looked_up(self, read_type: str) -> None:
        """Take note that the latest file has come with its lookup in the bucket, so that it needed no reader."""
        self.cold_count += 1
        if _is_evidence(read_type):
            self._file_was_fetched()

    def _file_was_fetched(self) -> None:
        self._fetched_at_s.append(self._context.clock())
        self._guess()

    def _guess(self) -> None:
        """Want the next files, if a reader that has just got a whole file from the under storage is predictable."""
        self.catch_up()
        now_s = self._context.clock()
        self._give_up_old(now_s)
        if not self.is_possible():
            return
        pace = len(self._fetched_at_s) - bisect_left(self._fetched_at_s, now_s - PACE_S)
        following = self.next_files(min(GUESS_FILES_MAX, 2 * pace))
        new = [path for path in following if path not in self._files]
        if len(new) < len(following) // 4:
            return  # several files share a call
        for path in new[: GUESSED_FILES_MAX - len(self._guessed)]:
            if self._context.defaults_at(path).read_type != "NO_CACHE" and (file := self.want(path, "CACHE")):
                file.guessed_at_open, file.evidence_min = self._open_count, self.order.evidence_min
                self._guessed[path] = file

    def next_files(self, count_max: int, *, in_any_order: bool = False) -> list[str]:
        """Return what `ReadOrder.guess` does, and begin the listing that later guesses need."""
        following = self.order.guess(count_max, in_any_order=in_any_order)
        # Only a master that passes this flag on lists by pages. Others would load a directory of any size.
        may_list = not self._is_listing and any(worker.stores_attributes for worker in self._context.workers_known)
        if may_list and (page := self.order.wanted_page()) is not None:
            self._is_listing = True
            self.start(self._list(page))
        return following

    async def _list(self, page: WantedPage) -> None:
        from pyalluxio.client import key_listing

        directory = page.directory
        try:
            entries, next_after = await key_listing.page(
                self._context,
                directory[:-1] or "/",
                prefix="",
                after=page.after.removeprefix(directory),
                count=PAGE_FILES,
                recursive=page.is_recursive,
                attributes=("", ""),
            )
        except AlluxioError as error:
            log.debug("%s is not listed for prefetching: %s", directory, error)
            return
        finally:
            self._is_listing = False
        paths = [directory + entry.position for entry in entries if not entry.position.endswith("/")]
        self.order.add_page(page, paths, None if next_after is None else directory + next_after)
        self._guess()

    def _give_up_old(self, now_s: float) -> None:
        """Give up guesses that the reader has not followed, and files that their workers no longer hold."""
        while self._guessed and self._open_count - _oldest(self._guessed).guessed_at_open >= WRONG_AFTER_OPENS:
            self._give_up_unread(_oldest(self._guessed))
        while self._sent and now_s - _oldest(self._sent).sent_at_s >= AHEAD_HELD_S:
            self._give_up_unread(_oldest(self._sent))

    def _give_up_unread(self, file: WantedFile) -> None:
        if file.evidence_min and file.workers:
            self.order.guessed_wrong(file.evidence_min)
        self._release(file.path)

    # --- wanted files -------------------------------------------------------------------------------------------------

    def want(self, path: str, read_type: str | None = None) -> WantedFile | None:
        """Have a file fetched when the budget allows it; return None if that is not possible, or already under way."""
        self._give_up_old(self._context.clock())
        if path in self._files or not self.is_possible():
            return None
        file = self._files[path] = WantedFile(path, read_type or self._context.defaults_at(path).read_type)
        file.queued = self.start(self._look_up(file))
        return file

    def is_possible(self) -> bool:
        """Return whether prefetching is turned on, and some worker is able to."""
        has_no_worker = self._unable and all(worker.address in self._unable for worker in self._context.workers_known)
        return bool(self._budget_bytes) and not has_no_worker and not self._is_closed

    def give_up(self, paths: Iterable[str]) -> None:
        """Take note that files will not be read after all."""
        for path in paths:
            self._release(path)

    def _hand_out(self, path: str) -> None:
        file = self._release(path)
        if file is not None and file.workers:
            self._handed_out[path] = file
            if len(self._handed_out) > HANDED_OUT_MAX:
                self._handed_out.popitem(last=False)

    def _release(self, path: str) -> WantedFile | None:
        file = self._files.pop(path, None)
        if file is not None:
            self._guessed.pop(path, None)
            self._over_budget.pop(path, None)
            self._sent.pop(path, None)
            self._used_bytes -= file.budget_bytes
            if file.queued is not None:
                file.queued.cancel()
            if self._over_budget:
                self._send_soon()
        return file

    async def _look_up(self, file: WantedFile) -> None:
        async with self._lookups:
            file.queued = None
            self.catch_up()
            if self._files.get(file.path) is not file:
                return
            try:
                file.cold_blocks = await self._cold_blocks(file)
            except AlluxioError as error:
                log.debug("%s is not fetched ahead: %s", file.path, error)
        if file.cold_blocks and self._files.get(file.path) is file:
            self._over_budget[file.path] = file
            self._send_soon()

    async def _cold_blocks(self, file: WantedFile) -> dict[WorkerAddress, list[ReadRange]]:
        """Return the requests that a read of a small file would send to workers that have to fetch its blocks."""
        from pyalluxio.client.read.file_sources import FileSources

        context = self._context
        # The lookup of a new file may bring its content, which waits only seconds for a share of the budget.
        has_room = (
            self._is_sending_due or not self._over_budget
        ) and self._used_bytes + LOOKUPS_MAX * SMALL_BLOCK_BYTES_MAX < self._budget_bytes
        version = await self._routes.stat_ahead(
            file.path, may_fetch=has_room, with_attributes=self.wants_object_attributes, confirm_uncached=True
        )
        if version.is_cached:
            return {}
        status = version.status
        is_small = status.length <= min(AHEAD_BLOCK_BYTES_MAX, self._budget_bytes)
        if status.is_directory or not (status.is_completed and status.is_persisted and is_small):
            return {}
        return await FileSources(context, status, file.read_type).cold_requests([range(status.length)])

    async def status_of(self, path: str) -> FileInfo:
        """Return the status of a file that will probably be opened, if this user may read it."""
        return (await self._routes.stat_ahead(path, with_attributes=self.wants_object_attributes)).status

    def _send_soon(self) -> None:
        """Send hints after this turn of the event loop, in which more statuses may arrive."""
        if not self._is_sending_due:
            self._is_sending_due = True
            asyncio.get_running_loop().call_soon(self._send)

    def _send(self) -> None:
        self.catch_up()
        now_s = self._context.clock()
        self._give_up_old(now_s)
        self._is_sending_due = False
        by_worker: dict[WorkerAddress, list[ReadRange]] = {}
        while self._over_budget and not self._is_closed:
            file = _oldest(self._over_budget)
            blocks = [(at, what) for at in file.cold_blocks.keys() - self._unable for what in file.cold_blocks[at]]
            size_bytes = sum(what.length for _, what in blocks)
            if self._used_bytes + size_bytes > self._budget_bytes:
                break
            del self._over_budget[file.path]
            self._used_bytes += size_bytes
            self._sent[file.path] = file
            file.budget_bytes, file.sent_at_s, file.cold_blocks = size_bytes, now_s, {}
            for worker, what in blocks:
                file.workers[what.block_id] = worker
                by_worker.setdefault(worker, []).append(what)
        for worker, ranges in by_worker.items():
            self.start(self._hint(worker, ranges))

    async def _hint(self, worker: WorkerAddress, ranges: list[ReadRange]) -> None:
        from pyalluxio.client.read.block_reader import fetch_ahead

        try:
            await fetch_ahead(self._context.channel(worker), ranges, HINT_TIMEOUT_S)
        except Unimplemented:
            self._unable.add(worker)
        except AlluxioError as error:
            log.debug("The worker at %s does not fetch ahead: %s", worker, error)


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


def _oldest(files: OrderedDict[str, WantedFile]) -> WantedFile:
    return next(iter(files.values()))
