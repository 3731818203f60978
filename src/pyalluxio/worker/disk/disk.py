"""The threads of one storage directory: a disk that hangs only blocks its own users.

    changes    files made, renamed and deleted: one at a time, in the order of the block store's decisions
    transfers  files opened, read and written: a few at a time, and the users in turns

A call is queued in the same step that decided it. So a block that is evicted and cached again keeps its new file, and a
new block gets the space that an eviction has freed. In memory a call is carried out at once, unless changes are
waiting.

The threads are daemons, since a thread that waits for a dead disk cannot be ended, and the process must be able to
exit.
"""

from __future__ import annotations

import asyncio
import logging
import threading
import time
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from queue import SimpleQueue
from typing import Any, Generic, TypeVar

from pyalluxio.concurrency.shielding import shield
from pyalluxio.errors import Unavailable
from pyalluxio.fairness.threads import Backlog
from pyalluxio.fairness.turns import current_name
from pyalluxio.obs import waits

log = logging.getLogger(__name__)

TRANSFERS_MAX = 16
CLOSE_TIMEOUT_S = 5.0

_T = TypeVar("_T")


def _drop(result: object) -> None:
    """Ignore a result that no caller receives."""


def _count_wait(began_s: float) -> None:
    waits.TOTALS[waits.DISK, 0] += time.perf_counter() - began_s
    waits.TOTALS[waits.DISK_REQUESTS, 0] += 1


class Disk:
    """Used from one event loop; `give_up` ends all waits for a disk that does not respond."""

    def __init__(self, path: str, *, is_in_memory: bool = False) -> None:
        self.path = path
        self.is_in_memory = is_in_memory
        self._changes = _Threads(f"changes of {path}", 1, None)
        self._transfers = _Threads(f"transfers of {path}", TRANSFERS_MAX, Backlog())
        self._waiting: set[_Call[Any]] = set()
        self._abandoned: list[_Call[Any]] = []  # by `give_up`; their threads may still run them
        self._changes_waiting = 0
        self.unawaited_count = 0  # calls of `transfer_then` that have not ended
        self.why_given_up = ""

    async def change(self, function: Callable[..., _T], *args: object, unclaimed: Callable[[_T], None] = _drop) -> _T:
        """Run `function` after all earlier changes, and return its result.

        A cancelled caller waits for the end, too. Raises Unavailable if the disk is given up before that.

        unclaimed  called with the result if the caller was cancelled, or the disk given up
        """
        if self._is_immediate:
            self._require_usable()
            return function(*args)
        self._require_running(self._changes)
        return await self._claimed(self._begin(self._changes, function, args, unclaimed))

    async def after_changes(self, function: Callable[..., _T], *args: object) -> _T:
        """Like `change`, but always in the thread, and a cancelled caller does not wait for the end."""
        return await shield(self._begin(self._changes, function, args, _drop).done)

    def post(self, function: Callable[..., None], *args: object, is_slow: bool = False) -> None:
        """Queue a change without waiting for it; `function` reports its own errors.

        is_slow  whether it takes milliseconds even in memory, and must not run on the event loop
        """
        if self.why_given_up:
            return
        if self._is_immediate and not is_slow:
            function(*args)
        else:
            self._begin(self._changes, function, args, _drop)

    def post_close(self, function: Callable[..., None], *args: object) -> None:
        """Like `post`, but also on a disk that was given up, since an open file keeps it from being unmounted.

        The file stays open if a thread hangs there: it might go on with a descriptor that another file has by then.
        """
        if self.is_usable:
            self.post(function, *args)
        elif not self.unawaited_count and all(call.has_returned for call in self._abandoned):

            def close() -> None:
                with suppress(OSError):
                    function(*args)

            self._changes.put(close)

    async def transfer(self, function: Callable[..., _T], *args: object, unclaimed: Callable[[_T], None] = _drop) -> _T:
        """Like `change`, but in any order: the caller knows that the file exists."""
        if self.is_in_memory:
            self._require_usable()
            return function(*args)
        self._require_running(self._transfers)
        began_s = time.perf_counter()
        try:
            return await self._claimed(self._begin(self._transfers, function, args, unclaimed))
        finally:
            _count_wait(began_s)

    def transfer_then(self, function: Callable[[], None], then: Callable[[], None], user: str) -> None:
        """Like `transfer`, without a task: `then` runs on the event loop once `function` has ended or failed.

        That may be never, so the caller needs a deadline of its own.
        """
        loop, began_s = asyncio.get_running_loop(), time.perf_counter()

        def run() -> None:
            try:
                function()
            except Exception as error:
                log.debug("A transfer of %s has failed: %r", self.path, error)
            with suppress(RuntimeError):  # the loop is closed, and the process is about to exit
                loop.call_soon_threadsafe(end)

        def end() -> None:
            self.unawaited_count -= 1
            _count_wait(began_s)
            then()

        self.unawaited_count += 1
        self._transfers.put(run, user)

    async def probe(self, function: Callable[..., _T], *args: object, timeout_s: float | None = None) -> _T:
        """Run `function` in its own thread, and return its result. Raises TimeoutError: it takes longer."""
        call = _Call(asyncio.get_running_loop(), function, args, _drop)
        self._waiting.add(call)
        call.done.add_done_callback(partial(self._end, call))
        return await _in_own_thread(call, timeout_s)

    @property
    def is_usable(self) -> bool:
        return not self.why_given_up

    def give_up(self, why: str) -> None:
        """End all current and later waits with Unavailable; threads stay as long as the disk blocks them."""
        self.why_given_up = why
        self._abandoned = [call for call in (*self._abandoned, *self._waiting) if not call.has_returned]
        for call in list(self._waiting):
            call.fail(self._given_up_error())

    async def try_again(self, function: Callable[[], _T]) -> _T:
        """Run `function` even if the disk is given up, but only after a change that hangs there has ended."""
        call = _Call(asyncio.get_running_loop(), function, (), _drop)
        self._waiting.add(call)
        call.done.add_done_callback(partial(self._end, call))
        self._changes.put(call.run)
        return await call.done

    def resume(self) -> None:
        """Accept calls again after `give_up`."""
        self.why_given_up = ""

    def close(self) -> None:
        """End the threads; wait for the last change, at most for `CLOSE_TIMEOUT_S`."""
        self._transfers.close()
        self._changes.close()
        if self.is_usable:
            self._changes.join(CLOSE_TIMEOUT_S)

    # --- parts --------------------------------------------------------------------------------------------------

    @property
    def _is_immediate(self) -> bool:
        return self.is_in_memory and not self._changes_waiting

    def _require_usable(self) -> None:
        if self.why_given_up:
            raise self._given_up_error()

    def _require_running(self, threads: _Threads) -> None:
        """Refuse a call that no thread would run: its caller could not even be cancelled."""
        if threads.have_ended:
            raise Unavailable(f"The storage directory {self.path} is closed, since this worker is stopping.")

    def _given_up_error(self) -> Unavailable:
        return Unavailable(f"The storage directory {self.path} cannot be used: {self.why_given_up}.")

    def _begin(
        self,
        threads: _Threads,
        function: Callable[..., _T],
        args: tuple[object, ...],
        unclaimed: Callable[[_T], None],
    ) -> _Call[_T]:
        self._require_usable()
        call = _Call(asyncio.get_running_loop(), function, args, unclaimed)
        self._waiting.add(call)
        if threads is self._changes:
            self._changes_waiting += 1
            call.done.add_done_callback(partial(self._end_change, call))
        else:
            call.done.add_done_callback(partial(self._end, call))
        threads.put(call.run, current_name())
        return call

    def _end(self, call: _Call[Any], done: asyncio.Future[Any]) -> None:
        self._waiting.discard(call)

    def _end_change(self, call: _Call[Any], done: asyncio.Future[Any]) -> None:
        self._waiting.discard(call)
        self._changes_waiting -= 1
        done.exception()  # retrieved, since a posted change has no caller that would get it

    async def _claimed(self, call: _Call[_T]) -> _T:
        """Return the result. A cancelled caller waits for it, too: it would otherwise close a file in use."""
        try:
            return await shield(call.done)
        except asyncio.CancelledError:
            while not call.done.done():
                with suppress(asyncio.CancelledError):
                    await asyncio.wait([call.done])
            if call.done.exception() is None:
                call.unclaimed(call.done.result())
            raise


async def in_own_thread(function: Callable[..., _T], *args: object, timeout_s: float | None = None) -> _T:
    """Run `function` in its own thread, and return its result; a disk that hangs does not block the process.

    Raises:   TimeoutError: it takes longer.
    """
    return await _in_own_thread(_Call(asyncio.get_running_loop(), function, args, _drop), timeout_s)


async def _in_own_thread(call: _Call[_T], timeout_s: float | None) -> _T:
    threading.Thread(target=call.run, daemon=True).start()
    async with asyncio.timeout(timeout_s):
        return await call.done


class _Call(Generic[_T]):
    """One call for a thread, and its result."""

    __slots__ = ("_args", "_function", "_loop", "done", "has_returned", "unclaimed")

    def __init__(
        self,
        loop: asyncio.AbstractEventLoop,
        function: Callable[..., _T],
        args: tuple[object, ...],
        unclaimed: Callable[[_T], None],
    ) -> None:
        self._loop = loop
        self._function = function
        self._args = args
        self.unclaimed = unclaimed
        self.has_returned = False
        self.done: asyncio.Future[_T] = loop.create_future()

    def run(self) -> None:
        """Run the call, in a thread."""
        if self.done.done():
            self.has_returned = True
            return  # cancelled before it began
        try:
            result = self._function(*self._args)
        except BaseException as error:
            self._return(self.fail, error)
        else:
            self._return(self._succeed, result)

    def _return(self, how: Callable[[Any], None], outcome: object) -> None:
        self.has_returned = True
        with suppress(RuntimeError):  # the loop is closed, and the process is about to exit
            self._loop.call_soon_threadsafe(how, outcome)

    def _succeed(self, result: _T) -> None:
        if self.done.done():
            self.unclaimed(result)
        else:
            self.done.set_result(result)

    def fail(self, error: BaseException) -> None:
        if not self.done.done():
            self.done.set_exception(error)


class _Threads:
    """Up to `size_max` daemon threads that take calls from one queue; started on demand.

    backlog  decides the order of the calls; without one they keep theirs
    """

    def __init__(self, name: str, size_max: int, backlog: Backlog[Callable[[], None]] | None) -> None:
        self._backlog = backlog
        self._name = name
        self._size_max = size_max
        self._threads: list[threading.Thread] = []
        self._queue: SimpleQueue[Callable[[], None] | None] = SimpleQueue()
        self._idle = threading.Semaphore(0)
        self.have_ended = False

    def put(self, run: Callable[[], None], user: str = "") -> None:
        if self._backlog is None or not user:
            self._queue.put(run)
        else:
            self._backlog.add(run, user)
            self._queue.put(self._run_next)
        if len(self._threads) < self._size_max and not self._idle.acquire(blocking=False):
            thread = threading.Thread(target=self._work, name=self._name, daemon=True)
            self._threads.append(thread)
            thread.start()

    def close(self) -> None:
        self.have_ended = bool(self._threads)
        for _ in self._threads:
            self._queue.put(None)

    def join(self, timeout_s: float) -> None:
        for thread in self._threads:
            thread.join(timeout_s)

    def _run_next(self) -> None:
        assert self._backlog is not None
        self._backlog.take()()

    def _work(self) -> None:
        while (run := self._queue.get()) is not None:
            run()
            del run  # otherwise its bytes stay in memory until the next call
            if len(self._threads) < self._size_max:
                self._idle.release()
