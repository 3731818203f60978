"""Has workers fetch what a client has guessed, or its program has announced. Every FetchAhead is sent from here.

    small file ──> its status ──> a share of the budget ──> its worker's memory (`worker/rpc/fetched_ahead.py`)
    ranges of a larger file ─────────────────────────────> their workers' cache, if that admits them

Rule 1: a read opens its file as always. So the master checks the permission and the maximum age then, and a file that
        was replaced meanwhile has other blocks, to which nothing that was fetched ahead applies.
Rule 2: a file keeps its share of the budget until it is opened or given up. So wrong guesses stop further ones.
Rule 3: nothing here fails. If a file cannot be fetched ahead, its read will say why.
Rule 4: a program's own threads only queue what they do. They wake the event loop when that has something to send.
"""

from __future__ import annotations

import asyncio
import logging
from collections import OrderedDict, deque
from collections.abc import Callable
from contextlib import suppress
from typing import TYPE_CHECKING, Any, Protocol

from pyalluxio.client.read.routes import Routes
from pyalluxio.concurrency.background import BackgroundTasks
from pyalluxio.errors import AlluxioError, Unimplemented
from pyalluxio.runtime.bounded_map import BoundedMap
from pyalluxio.runtime.forks import cached_property
from pyalluxio.wire.blocks.small_blocks import (
    AHEAD_BLOCK_BYTES_MAX,
    AHEAD_HELD_S,
    SMALL_BLOCK_BYTES_MAX,
)

if TYPE_CHECKING:
    from pyalluxio.client.context import Context
    from pyalluxio.client.file_info import WorkerAddress
    from pyalluxio.client.read.block_reader import ReadRange
    from pyalluxio.client.read.predictors.interface import GuessedFiles
    from pyalluxio.client.read.watched_file import WatchedFile
    from pyalluxio.conf import Configuration

log = logging.getLogger(__name__)

BUDGET = "alluxio.user.file.prefetch.size"
GUESSED_FILES_MAX = 64  # of all guesses together
# A guessed file is given up if the program has opened so many others since.
WRONG_AFTER_OPENS = 128
LOOKUPS_MAX = FETCHES_MAX = 32  # at a time
HANDED_OUT_MAX = 4096
HINT_TIMEOUT_S = 10.0
EVENTS_MAX = 256


class Follower(Protocol):
    """An announcement that advances as files are opened."""

    def is_due_at(self, path: str, open_count: int) -> bool: ...
    def opened(self, path: str) -> None: ...
    def end(self) -> None: ...


class WantedFile:
    """A file that will probably be read, from then until it is opened or given up."""

    def __init__(self, path: str, read_type: str, guess: GuessedFiles | None, open_count: int) -> None:
        self.path = path
        self.guess = guess  # None if it was announced
        self.wanted_at_open = open_count
        self.read_type = read_type
        self.queued: asyncio.Task[None] | None = None  # its lookup, until that begins
        self.cold_blocks: dict[WorkerAddress, list[ReadRange]] = {}
        self.workers: dict[int, WorkerAddress] = {}  # that were asked to fetch its blocks, by block id
        self.budget_bytes = 0
        self.sent_at_s = 0.0


class Scheduler:
    """What one client fetches ahead; belongs to its event loop, except where a method says otherwise."""

    def __init__(self, context: Context, configuration: Configuration) -> None:
        self._context = context
        self._configuration = configuration
        self._events: deque[tuple[Callable[[Any], object], object]] = deque()  # each a handler and its argument
        self._is_waking = False
        self.tasks = BackgroundTasks(expected=(AlluxioError, TimeoutError))
        self.followers: list[Follower] = []
        # The S3 endpoint needs the attributes of each object, which cost the master a request of their own.
        self.wants_object_attributes = False
        self._files: dict[str, WantedFile] = {}
        self._guessed: OrderedDict[str, WantedFile] = OrderedDict()
        self._handed_out = BoundedMap[str, WantedFile](HANDED_OUT_MAX)
        self._over_budget: OrderedDict[str, WantedFile] = OrderedDict()
        self._sent: OrderedDict[str, WantedFile] = OrderedDict()
        self._used_bytes = 0
        self._open_count = 0
        self._lookups, self._fetches = asyncio.Semaphore(LOOKUPS_MAX), asyncio.Semaphore(FETCHES_MAX)
        self._is_sending_due = False
        self._unable: set[WorkerAddress] = set()  # official and older workers
        self._is_closed = False

    @cached_property
    def budget_bytes(self) -> int:
        return self._configuration.size_bytes(BUDGET)

    async def close(self) -> None:
        """End all announcements and calls."""
        self._is_closed = True
        for follower in list(self.followers):
            follower.end()
        await self.tasks.close()

    # --- what the program does ----------------------------------------------------------------------------------------

    def opening(self, path: str) -> WantedFile | None:
        """Take note that an open begins, from any thread, and return the file if it was wanted."""
        self._open_count += 1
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

    def soon(self, handle: Callable[[WatchedFile], None], watched: WatchedFile) -> None:
        """Have the event loop handle a file after all that is queued; from any thread."""
        self._events.append((handle, watched))
        self._wake(is_due=watched.file.read.total_bytes < watched.file.length)  # else no guess waits for it

    def _wake(self, *, is_due: bool) -> None:
        if (is_due or self._over_budget or len(self._events) >= EVENTS_MAX) and not self._is_waking:
            self._is_waking = True
            with suppress(RuntimeError):  # the loop has ended
                self._context.loop.call_soon_threadsafe(self.catch_up)

    def catch_up(self) -> None:
        """Handle what the program has done meanwhile; every decision begins with this."""
        self._is_waking = False
        while self._events:
            handle, argument = self._events.popleft()
            handle(argument)

    def _opened(self, path: str) -> None:
        self.release(path, was_opened=True)
        self._handed_out.pop(path, None)
        for follower in list(self.followers):
            follower.opened(path)

    # --- small files --------------------------------------------------------------------------------------------------

    def want(self, path: str, read_type: str | None = None, guess: GuessedFiles | None = None) -> None:
        """Have a small file fetched when the budget allows it."""
        self.give_up_old()
        if path not in self._files and self.is_possible():
            read_type = read_type or self._context.defaults_at(path).read_type
            file = self._files[path] = WantedFile(path, read_type, guess, self._open_count)
            file.queued = self.tasks.start(self._look_up(file), f"prefetch {path}")
            if guess is not None:
                self._guessed[path] = file

    def want_guessed(self, guess: GuessedFiles) -> None:
        """Want the files of a guess once a quarter of them is new, so that several share a call."""
        new = [path for path in guess.paths if path not in self._files]
        if len(new) >= len(guess.paths) // 4:
            for path in filter(self.may_guess, new[: GUESSED_FILES_MAX - len(self._guessed)]):
                self.want(path, "CACHE", guess)

    def may_guess(self, path: str) -> bool:
        return not self.is_wanted(path) and self._context.defaults_at(path).read_type != "NO_CACHE"

    def give_up_old(self) -> None:
        """Give up guesses that the reader has not followed, and files that their workers no longer hold."""
        while self._guessed and self._open_count - _oldest(self._guessed).wanted_at_open >= WRONG_AFTER_OPENS:
            self.release(_oldest(self._guessed).path, was_opened=False)
        while self._sent and self._context.clock() - _oldest(self._sent).sent_at_s >= AHEAD_HELD_S:
            self.release(_oldest(self._sent).path, was_opened=False)

    def is_possible(self) -> bool:
        """Return whether prefetching is turned on, and some worker is able to."""
        has_no_worker = self._unable and all(worker.address in self._unable for worker in self._context.workers_known)
        return bool(self.budget_bytes) and not has_no_worker and not self._is_closed

    def _hand_out(self, path: str) -> None:
        file = self.release(path)
        if file is not None and file.workers:
            self._handed_out[path] = file

    def release(self, path: str, *, was_opened: bool | None = None) -> WantedFile | None:
        """Stop prefetching a file. `was_opened` is the outcome for the predictor that has guessed it, if known."""
        file = self._files.pop(path, None)
        if file is not None:
            self._guessed.pop(path, None)
            self._over_budget.pop(path, None)
            self._sent.pop(path, None)
            self._used_bytes -= file.budget_bytes
            if was_opened is not None and file.guess is not None and file.workers:
                file.guess.on_outcome(was_opened)
            if file.queued is not None:
                file.queued.cancel()
            if self._over_budget:
                self._send_soon()
        return file

    async def _look_up(self, file: WantedFile) -> None:
        async with self._lookups:
            file.queued = None
            self.catch_up()
            if self._files.get(file.path) is file:
                file.cold_blocks = await self._cold_blocks(file)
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
        ) and self._used_bytes + LOOKUPS_MAX * SMALL_BLOCK_BYTES_MAX < self.budget_bytes
        version = await Routes(context).stat_ahead(
            file.path, may_fetch=has_room, with_attributes=self.wants_object_attributes, confirm_uncached=True
        )
        if version.is_cached:
            return {}
        status = version.status
        is_small = status.length <= min(AHEAD_BLOCK_BYTES_MAX, self.budget_bytes)
        if status.is_directory or not (status.is_completed and status.is_persisted and is_small):
            return {}
        return await FileSources(context, status, file.read_type).cold_requests([range(status.length)])

    def _send_soon(self) -> None:
        """Send hints after this turn of the event loop, in which more statuses may arrive."""
        if not self._is_sending_due:
            self._is_sending_due = True
            asyncio.get_running_loop().call_soon(self._send)

    def _send(self) -> None:
        self.catch_up()
        self.give_up_old()
        self._is_sending_due = False
        by_worker: dict[WorkerAddress, list[ReadRange]] = {}
        while self._over_budget and not self._is_closed:
            file = _oldest(self._over_budget)
            blocks = [(at, what) for at in file.cold_blocks.keys() - self._unable for what in file.cold_blocks[at]]
            size_bytes = sum(what.length for _, what in blocks)
            if self._used_bytes + size_bytes > self.budget_bytes:
                break
            del self._over_budget[file.path]
            self._used_bytes += size_bytes
            self._sent[file.path] = file
            file.budget_bytes, file.sent_at_s, file.cold_blocks = size_bytes, self._context.clock(), {}
            for worker, what in blocks:
                file.workers[what.block_id] = worker
                by_worker.setdefault(worker, []).append(what)
        for worker, ranges in by_worker.items():
            self.tasks.start(self._hint(worker, ranges, HINT_TIMEOUT_S, into_cache=False), f"hint to {worker}")

    async def _hint(self, worker: WorkerAddress, ranges: list[ReadRange], wait_s: float, *, into_cache: bool) -> None:
        from pyalluxio.client.read.block_reader import fetch_ahead

        try:
            await fetch_ahead(self._context.channel(worker), ranges, wait_s, into_cache=into_cache)
        except Unimplemented:
            self._unable.add(worker)
            raise

    # --- ranges -------------------------------------------------------------------------------------------------------

    def fetch(self, watched: WatchedFile, ranges: list[range]) -> None:
        """Have ranges of a file fetched, unless it is closed before."""
        status = watched.sources.status
        ranges = [inside for each in ranges if (inside := range(max(0, each.start), min(each.stop, status.length)))]
        if ranges == [range(status.length)] and status.length <= AHEAD_BLOCK_BYTES_MAX:
            # The reader's request carries this hint for a block, since it could overtake a separate call.
            watched.sources.fetches_whole = len(status.blocks) == 1
        elif not (watched.is_closed or self._is_closed):
            watched.fetches.start(self._cache(watched, ranges), f"prefetch ranges of {status.path}")

    async def _cache(self, watched: WatchedFile, ranges: list[range]) -> None:
        async with self._fetches:
            if watched.has_failed:
                return
            try:
                for worker, parts in (await watched.sources.cold_requests(ranges)).items():
                    await self._hint(worker, parts, watched.sources.timeout_s, into_cache=True)
            except AlluxioError as error:
                watched.has_failed = True
                log.debug("Nothing more of %s is fetched ahead: %s", watched.file.path, error)


def _oldest(files: OrderedDict[str, WantedFile]) -> WantedFile:
    return next(iter(files.values()))
