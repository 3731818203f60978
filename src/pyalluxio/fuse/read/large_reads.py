"""Threads that answer the kernel's large reads of cached bytes, so that one mount can use several cores.

Most of the time of such a read goes into two copies, from the socket and to the kernel, and neither holds Python's
lock. Each thread receives into its own buffer, and sends that as the reply. It touches no state of the mount.

A read that is no plain hit, or whose reply is late, goes on as a task (`client/callers_thread.py`) and takes the buffer
with it. No read waits for a thread: if all are busy, for example with a hanging disk, the event loop does the work.
"""

from __future__ import annotations

import asyncio
import contextlib
import mmap
import threading
from collections.abc import Callable, Coroutine
from queue import SimpleQueue
from typing import Any, NamedTuple

from pyalluxio.client.callers_thread import continued
from pyalluxio.client.file_info import FileInfo
from pyalluxio.client.read.file_reader import AsyncFileReader
from pyalluxio.fuse.kernel.connection import SENT
from pyalluxio.fuse.kernel.protocol import TRANSFER_BYTES_MAX

# Below this, two changes of thread cost more than the copies.
BYTES_MIN = 512 << 10
# As many as one reader has requests under way, with the default read-ahead.
THREADS_MAX = 8


class _Unfinished(NamedTuple):
    """A read that needs the event loop, and the buffer that it fills."""

    work: Coroutine[Any, Any, int]
    view: memoryview


_Result = bytes | memoryview | _Unfinished | Exception
_Outcome = asyncio.Future[_Result]
_Jobs = SimpleQueue[tuple[int, AsyncFileReader, FileInfo, int, int, _Outcome] | None]


class LargeReads:
    """The threads of one mount, which start when they are needed.

    send  replies to a request, in any thread; set by the owner of the connection
    """

    def __init__(self) -> None:
        self.send: Callable[[int, memoryview], None] | None = None
        self._threads: list[_Jobs] = []
        self._idle: list[_Jobs] = []

    async def answer(self, request_id: int, file: AsyncFileReader, offset: int, count: int) -> bytes | memoryview:
        """Read a range for a request; return SENT, or the bytes if they are still to be sent."""
        is_cached = min(count, file.version.length - offset) <= file.cached_bytes_at(offset)
        if not (is_cached and count <= TRANSFER_BYTES_MAX and (self._idle or self._start_thread())):
            return await file.pread_in_run(offset, count)
        outcome: _Outcome = asyncio.get_running_loop().create_future()
        self._idle.pop().put((request_id, file, file.version, offset, count, outcome))
        result = await outcome
        if isinstance(result, Exception):
            raise result
        return result.view[: await continued(result.work)] if isinstance(result, _Unfinished) else result

    def close(self) -> None:
        """Let the threads end."""
        for jobs in self._threads:
            jobs.put(None)

    def _start_thread(self) -> bool:
        if self.send is None or len(self._threads) >= THREADS_MAX:
            return False
        jobs: _Jobs = SimpleQueue()
        try:
            threading.Thread(target=self._run, args=(jobs, self.send), name="large-reads", daemon=True).start()
        except RuntimeError:  # the container allows no further one
            return False
        self._threads.append(jobs)
        self._idle.append(jobs)
        return True

    def _run(self, jobs: _Jobs, send: Callable[[int, memoryview], None]) -> None:
        buffer = None
        for request_id, file, version, offset, count, outcome in iter(jobs.get, None):
            result: _Result = SENT
            try:
                # The kernel copies page by page, so a buffer that begins with a page halves its steps.
                buffer = buffer or memoryview(mmap.mmap(-1, TRANSFER_BYTES_MAX, mmap.MAP_PRIVATE))
                work = file.pread_into(offset, buffer[:count])
                try:
                    work.send(None)
                except StopIteration as end:
                    if file.version is version:
                        send(request_id, buffer[: end.value])
                    else:  # another read may have moved the reader on to a new version, which the caller checks
                        result = buffer[: end.value].tobytes()
                else:
                    result, buffer = _Unfinished(work, buffer), None
            except Exception as error:
                result = error
            self._idle.append(jobs)
            with contextlib.suppress(RuntimeError):  # the loop has ended
                outcome.get_loop().call_soon_threadsafe(_settle, outcome, result)


def _settle(outcome: _Outcome, result: _Result) -> None:
    if not outcome.cancelled():
        outcome.set_result(result)
    elif isinstance(result, _Unfinished):
        result.work.close()
