"""Answers the kernel's reads of cached bytes: they are received into a reused buffer, which is sent as the reply.

Most of the time of a large read goes into these two copies, and neither holds Python's lock. So it begins in a thread,
and one mount can use several cores. If its reply is late, it goes on as a task (`client/callers_thread.py`). No read
waits for a thread: if all are busy, for example with a hanging disk, the event loop does the work.
"""

from __future__ import annotations

import asyncio
import contextlib
import mmap
import threading
from collections import deque
from collections.abc import Awaitable, Callable, Coroutine
from queue import SimpleQueue
from typing import Any

from pyalluxio.client.callers_thread import continued
from pyalluxio.errors import AlluxioError
from pyalluxio.fuse.kernel.protocol import TRANSFER_BYTES_MAX

# Below this, two changes of thread cost more than the copies.
THREAD_BYTES_MIN = 512 << 10
# As many as one reader has requests under way, with the default read-ahead.
THREADS_MAX = 8
IDLE_BUFFERS_MAX = 16

_Fill = Callable[[int, memoryview], Awaitable[int]]  # as `CachedBlocks.fill`
_Work = Coroutine[Any, Any, bool]
_Result = bool | Exception | None  # None: the work needs the event loop
_Jobs = SimpleQueue[tuple[_Work, asyncio.Future[_Result]] | None]


class CachedReads:
    """The buffers and threads of one mount, which are made when they are needed.

    send  replies to a request, in any thread
    """

    def __init__(self, send: Callable[[int, memoryview], None]) -> None:
        self.send = send
        self._buffers: deque[memoryview] = deque(maxlen=IDLE_BUFFERS_MAX)
        self._threads: list[_Jobs] = []
        self._idle: list[_Jobs] = []

    async def answer(self, request_id: int, fill: _Fill, offset: int, count: int) -> bool:
        """Send a range within a file as the reply to a request, from any thread; return False if it is not a hit."""
        buffer = self._take_buffer()
        if is_hit := await self._fill_all(fill, offset, buffer[:count]):
            self.send(request_id, buffer[:count])
            self._buffers.append(buffer)
        return is_hit

    async def fetch(self, fill: _Fill, offset: int, count: int) -> memoryview | None:
        """Return a range within a file, which a thread has read; None if it is not a hit. Call `give_back` later."""
        view = self._take_buffer()[:count]
        return view if await self.in_thread(self._fill_all(fill, offset, view)) else None

    def give_back(self, view: memoryview) -> None:
        """Let other reads use the buffer of which this is a part."""
        self._buffers.append(memoryview(view.obj))

    async def _fill_all(self, fill: _Fill, offset: int, view: memoryview) -> bool:
        """Return whether all of a view was filled, from any thread. If not, the caller no longer owns its buffer."""
        done, count = 0, len(view)
        try:
            while done < count and (filled := await fill(offset + done, view[done:])):
                done += filled
        except AlluxioError:  # the caller's next attempt reports it, or finds the file elsewhere
            return False
        if done < count:
            self.give_back(view)  # not after an error: a read of a disk may still fill it
        return done == count

    async def answer_miss(self, request_id: int, read: Callable[[memoryview], Awaitable[bytes | memoryview]]) -> None:
        """Send the result of a read as the reply to a request. It gets a buffer, and may return a part of that."""
        buffer = self._take_buffer()
        self.send(request_id, data := memoryview(await read(buffer)))
        if data.obj is buffer.obj:  # otherwise a failed attempt may still fill it
            self._buffers.append(buffer)

    def _take_buffer(self) -> memoryview:
        try:
            return self._buffers.pop()
        except IndexError:  # the kernel copies page by page, so a buffer that begins with a page halves its steps
            return memoryview(mmap.mmap(-1, TRANSFER_BYTES_MAX, mmap.MAP_PRIVATE))

    async def in_thread(self, work: _Work) -> bool:
        """Return the result of a read, which begins in another thread if one is free."""
        if not (self._idle or self._start_thread()):
            return await work
        outcome: asyncio.Future[_Result] = asyncio.get_running_loop().create_future()
        self._idle.pop().put((work, outcome))
        if isinstance(result := await outcome, Exception):
            raise result
        return await continued(work) if result is None else result

    def close(self) -> None:
        """Let the threads end."""
        for jobs in self._threads:
            jobs.put(None)

    def _start_thread(self) -> bool:
        if len(self._threads) >= THREADS_MAX:
            return False
        jobs: _Jobs = SimpleQueue()
        try:
            threading.Thread(target=self._run, args=(jobs,), name="large-reads", daemon=True).start()
        except RuntimeError:  # the container allows no further one
            return False
        self._threads.append(jobs)
        self._idle.append(jobs)
        return True

    def _run(self, jobs: _Jobs) -> None:
        for work, outcome in iter(jobs.get, None):
            result: _Result = None
            try:
                work.send(None)
            except StopIteration as end:
                result = end.value
            except Exception as error:
                result = error
            self._idle.append(jobs)
            with contextlib.suppress(RuntimeError):  # the loop has ended
                outcome.get_loop().call_soon_threadsafe(_settle, work, outcome, result)


def _settle(work: _Work, outcome: asyncio.Future[_Result], result: _Result) -> None:
    if outcome.cancelled():
        work.close()
    else:
        outcome.set_result(result)
