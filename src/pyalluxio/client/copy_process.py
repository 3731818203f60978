"""A process that copies for a server, so that the server's event loop stays free for its other calls.

It starts with the first request, and ends after a minute without one, or with its server. The two exchange messages of
`copy.proto` through pipes, each after its length. The configuration comes first; it may have credentials, which neither
command lines nor files should contain.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
import pickle
import sys
from collections.abc import AsyncGenerator
from itertools import count
from typing import Any

from pyalluxio.concurrency.shielding import cancel_and_wait
from pyalluxio.conf import Configuration
from pyalluxio.errors import AlluxioError, Status, Unavailable, from_status
from pyalluxio.obs import log as log_settings
from pyalluxio.wire.gen import copy_pb2 as pb
from pyalluxio.wire.links.link_frames import Framing

log = logging.getLogger(__name__)

IDLE_S = 60.0
END_S = 5.0
MESSAGE_BYTES_MAX = 64 << 20
_FRAMING = Framing("<I")


class _Child:
    """One process, and the requests that it works on."""

    def __init__(self, process: asyncio.subprocess.Process) -> None:
        self.reports: dict[int, asyncio.Queue[Any]] = {}
        self._process = process
        assert process.stdin is not None
        self.orders = process.stdin
        self.reading = asyncio.create_task(self._read(), name="read-copy-process")

    async def _read(self) -> None:
        assert self._process.stdout is not None
        try:
            while (data := await _read(self._process.stdout)) is not None:
                report = pb.Report.FromString(data)
                if (reports := self.reports.get(report.number)) is not None:
                    reports.put_nowait(report)
        finally:
            for reports in self.reports.values():
                reports.put_nowait(None)
            self.orders.close()
            await _end(self._process)


class CopyProcess:
    """The server's side; `close` it in the end."""

    def __init__(self, conf: Configuration) -> None:
        self._conf = conf
        self._child: _Child | None = None
        self._ending: asyncio.TimerHandle | None = None
        self._starting = asyncio.Lock()
        self._numbers = count(1)

    async def copy(self, request: Any) -> AsyncGenerator[Any, None]:
        """Copy what a CopyRequest names; yield each CopyProgress.

        Raises:   AlluxioError: nothing was done.  Unavailable: the process has ended; some files may be copied.
        """
        child = await self._started()
        number = next(self._numbers)
        reports = child.reports[number] = asyncio.Queue()
        is_ended = False
        try:
            _write(child.orders, pb.Order(number=number, request=request))
            with contextlib.suppress(ConnectionError):  # the child's reader notices it as well
                await child.orders.drain()
            while not is_ended:
                report = await reports.get()
                is_ended = report is None or report.isLast
                if report is None:
                    raise Unavailable("The process that copies files has ended; see the log for the reason.")
                if report.HasField("error"):
                    raise from_status(Status(report.error.code), report.error.reason)
                if report.HasField("progress"):
                    yield report.progress
        finally:
            del child.reports[number]
            if not is_ended:
                _write(child.orders, pb.Order(number=number))
            if child is self._child and not child.reports:
                self._ending = asyncio.get_running_loop().call_later(IDLE_S, self._end)

    async def _started(self) -> _Child:
        """Return the running process, and postpone its idle timeout."""
        async with self._starting:
            if self._ending is not None:
                self._ending.cancel()
                self._ending = None
            if self._child is None or self._child.reading.done() or self._child.orders.is_closing():
                words = (sys.executable, "-P", "-m", "pyalluxio.client.copy_process")
                process = await asyncio.create_subprocess_exec(
                    *words, stdin=asyncio.subprocess.PIPE, stdout=asyncio.subprocess.PIPE, start_new_session=True
                )
                self._child = _Child(process)
                # A new object, without what this one has cached. The child asks for the defaults of paths itself.
                _write(self._child.orders, pickle.dumps(self._conf.with_path_defaults({})))
            return self._child

    def _end(self) -> None:
        """Close the process's input, so that it ends."""
        self._ending = None
        if self._child is not None:
            self._child.orders.close()

    async def close(self) -> None:
        """End the process; what it has not completed is removed."""
        if self._ending is not None:
            self._ending.cancel()
        self._end()
        if self._child is not None:
            await asyncio.gather(self._child.reading, return_exceptions=True)


async def _end(process: asyncio.subprocess.Process) -> None:
    """Wait for the end of a process whose pipes are closed; kill it if that takes too long."""
    try:
        async with asyncio.timeout(END_S):
            await process.wait()
    except TimeoutError:
        process.kill()
        await process.wait()


def _write(pipe: Any, message: Any) -> None:
    data = message if isinstance(message, bytes) else message.SerializeToString()
    pipe.write(_FRAMING.frame(0, 0, data))


async def _read(pipe: asyncio.StreamReader) -> bytes | None:
    """Return the next message; None at the end."""
    try:
        *_, data = await _FRAMING.read(pipe.readexactly, MESSAGE_BYTES_MAX)
    except (asyncio.IncompleteReadError, ConnectionError):
        return None
    return data


# --- the process ---------------------------------------------------------------------------------------------------


async def serve() -> None:
    """Carry out the orders on standard input until it ends."""
    from pyalluxio.client.copy_requests import Copies

    loop = asyncio.get_running_loop()
    orders = asyncio.StreamReader()
    await loop.connect_read_pipe(lambda: asyncio.StreamReaderProtocol(orders), sys.stdin)
    transport, protocol = await loop.connect_write_pipe(asyncio.streams.FlowControlMixin, sys.stdout)
    reports = asyncio.StreamWriter(transport, protocol, None, loop)
    first = await _read(orders)
    if first is None:
        return
    conf: Configuration = pickle.loads(first)  # from our own parent
    conf.role = "copier"  # the cluster's defaults for clients apply, but it logs in as a node
    copies = Copies(conf)
    running: dict[int, asyncio.Task[None]] = {}

    async def carry_out(number: int, request: Any) -> None:
        last = pb.Report(number=number, isLast=True)
        try:
            async for progress in copies.copy(request):
                _write(reports, pb.Report(number=number, progress=progress))
                await reports.drain()
        except AlluxioError as error:
            last.error.code, last.error.reason = error.status, str(error)
        except Exception as error:
            log.exception("A batch of %d files was not copied.", len(request.paths))
            last.error.code, last.error.reason = Status.INTERNAL, f"{type(error).__name__}: {error}"
        _write(reports, last)

    while (data := await _read(orders)) is not None:
        order = pb.Order.FromString(data)
        if order.HasField("request"):
            task = running[order.number] = asyncio.create_task(carry_out(order.number, order.request))
            task.add_done_callback(lambda _, number=order.number: running.pop(number))  # type: ignore[misc]
        elif (task := running.get(order.number)) is not None:  # type: ignore[assignment]
            task.cancel()
    await cancel_and_wait(*running.values())
    await copies.close()


if __name__ == "__main__":
    log_settings.to_standard_error()
    log_settings.set_level("root", "WARN")
    asyncio.run(serve())
