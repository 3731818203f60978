"""Where the blocking client does its work: one event loop on its own thread, which all file systems share."""

from __future__ import annotations

import asyncio
import inspect
import os
import threading
from collections.abc import Coroutine
from concurrent.futures import CancelledError
from typing import Any, ClassVar, Generic, TypeVar

from pyalluxio.client.callers_thread import continued
from pyalluxio.errors import InvalidArgument
from pyalluxio.runtime.forks import ProcessLock
from pyalluxio.runtime.portable import IS_WINDOWS
from pyalluxio.wire.client import grpc_after_fork

try:
    from uvloop import new_event_loop
except ImportError:  # pyalluxio-client does not bring it, and Windows has none
    from asyncio import SelectorEventLoop as new_event_loop  # type: ignore[assignment]  # noqa: N813

R = TypeVar("R")


# How long an interrupted call may clean up. A second Ctrl-C ends that: it goes on until the file system is closed.
CLEANS_UP_WITHIN_S = 5.0
ENDS_WITHIN_S = 2.0
# On Windows, Ctrl-C does not interrupt the wait for a lock, so a waiting thread wakes up to notice it. -1 is never.
_WAKES_AFTER_S = 0.2 if IS_WINDOWS else -1


class _BlockingCall(Generic[R]):
    """A coroutine for which another thread waits; a plain lock wakes that thread sooner than a future does."""

    _result: R

    def __init__(self, work: Coroutine[Any, Any, R]) -> None:
        self.has_ended = False
        self._work = work
        self._task: asyncio.Task[None] | None = None
        self._error: BaseException | None = None
        self._running = threading.Lock()
        self._running.acquire()

    def result(self) -> R:
        """Wait for the end, on the caller's thread."""
        while not self._running.acquire(True, _WAKES_AFTER_S):
            pass
        if self._error is None:
            return self._result
        try:
            raise self._error
        finally:
            self._error = None  # its traceback refers to this object

    def begin(self, loop: asyncio.AbstractEventLoop) -> None:
        self._task = loop.create_task(self._run())

    async def _run(self) -> None:
        try:
            self._result = await self._work
        except asyncio.CancelledError:
            self._error = CancelledError()
        except BaseException as error:
            self._error = error
        self.has_ended = True
        self._running.release()

    async def cancel(self, within_s: float) -> bool:
        """Cancel the coroutine, and return whether it has ended in time."""
        if self._task is None:
            return True
        self._task.cancel()
        return not (await asyncio.wait([self._task], timeout=within_s))[1]


class SharedLoop:
    """An event loop on a daemon thread, one for the process.

    grpc's asyncio part delivers events of all loops through whichever runs, and loses some when it meets a loop that
    was closed. So the loop is shared by all file systems and never closed.
    """

    _shared: ClassVar[SharedLoop | None] = None
    _guard: ClassVar[ProcessLock] = ProcessLock()

    def __init__(self) -> None:
        self.loop = new_event_loop()
        self.process_id = os.getpid()
        threading.Thread(target=self.loop.run_forever, name="pyalluxio-client", daemon=True).start()

    @classmethod
    def shared(cls) -> SharedLoop:
        with cls._guard:
            if cls._shared is None or cls._shared.process_id != os.getpid():
                grpc_after_fork.keep(cls._shared)
                grpc_after_fork.load_again()
                cls._shared = cls()
            return cls._shared


class Session:
    """Runs the coroutines of one file system on the shared loop, until the file system is closed."""

    def __init__(self, loop: asyncio.AbstractEventLoop | None = None) -> None:
        """loop  of another thread, in place of the shared one"""
        self._loop = loop or SharedLoop.shared().loop
        self._process_id = os.getpid()
        self._is_ended = False

    @property
    def loop(self) -> asyncio.AbstractEventLoop:
        """The loop that does the work."""
        return self._loop

    @property
    def is_ended(self) -> bool:
        """Whether the file system was closed."""
        return self._is_ended

    @property
    def is_inherited(self) -> bool:
        """Whether this is a forked child, which lacks the loop's thread."""
        return self._process_id != os.getpid()

    @property
    def is_closed(self) -> bool:
        """Whether nothing more can be run."""
        return self._is_ended or self.is_inherited

    @property
    def is_on_loop(self) -> bool:
        """Whether this is the loop's own thread, which must not wait for it. The garbage collector may run there."""
        return asyncio._get_running_loop() is self._loop

    def end(self) -> None:
        """Refuse all further calls."""
        self._is_ended = True

    def begin_here(self, work: Coroutine[Any, Any, R]) -> R:
        """As `run`, for a coroutine that works from any thread: it stays in this one for as long as it can."""
        if self._is_ended or self._process_id != os.getpid():
            return self.run(work)  # which refuses it
        try:
            work.send(None)
        except StopIteration as end:
            result: R = end.value
            return result
        return self.run(continued(work))

    def run(self, work: Coroutine[Any, Any, R]) -> R:
        """Run a coroutine on the loop and return its result.

        If the wait is interrupted, as by Ctrl-C, the coroutine is cancelled and gets some seconds to clean up.
        """
        if self.is_closed:
            self._drop(work)
            raise InvalidArgument(
                "This file system is closed."
                if self._is_ended
                else "This file was opened before this process was forked; open it again here."
            )
        call = _BlockingCall(work)
        try:
            self._loop.call_soon_threadsafe(call.begin, self._loop)
            return call.result()
        except BaseException:
            if not call.has_ended:
                self._interrupt(call)
            raise

    def _interrupt(self, call: _BlockingCall[Any]) -> None:
        """Cancel a coroutine and wait for its end: until then it may use memory of the caller, such as a buffer."""
        for within_s in (CLEANS_UP_WITHIN_S, ENDS_WITHIN_S, ENDS_WITHIN_S):
            try:
                if asyncio.run_coroutine_threadsafe(call.cancel(within_s), self._loop).result(2 * within_s):
                    return
            except (KeyboardInterrupt, TimeoutError):
                continue

    def post(self, work: Coroutine[Any, Any, Any]) -> None:
        """Start a coroutine without waiting: for finalizers, which may run after the loop's thread has ended."""
        if self.is_closed:
            self._drop(work)
        else:
            asyncio.run_coroutine_threadsafe(work, self._loop)

    def _drop(self, work: Coroutine[Any, Any, Any]) -> None:
        if self.is_inherited:
            grpc_after_fork.keep(inspect.getcoroutinelocals(work))
        work.close()
