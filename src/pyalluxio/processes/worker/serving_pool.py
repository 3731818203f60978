"""The serving processes of a worker, seen from its main process: starts them, replaces those that end, stops them.

The main process serves on the same port, so the worker keeps working with fewer of them, or none.
"""

from __future__ import annotations

import asyncio
import logging
import mmap
import os
import pickle
import signal
import socket
import subprocess
import sys
import time
from collections.abc import Callable, Mapping, Set
from contextlib import suppress
from functools import partial

from pyalluxio import __version__
from pyalluxio.concurrency.retry import Retry, RetryPolicy
from pyalluxio.concurrency.shielding import cancel_and_wait, wait_for_event
from pyalluxio.conf import Configuration
from pyalluxio.errors import ConfigurationError
from pyalluxio.processes.local import handover, ready
from pyalluxio.processes.worker.worker_port import STOP_GRACE_S, Settings
from pyalluxio.runtime import system_calls
from pyalluxio.ufs.objects import upload_buffer
from pyalluxio.wire.server.call_times import CallTimes
from pyalluxio.worker.disk.disk import in_own_thread
from pyalluxio.worker.serving.lending import Lender
from pyalluxio.worker.serving.link import Link
from pyalluxio.worker.serving.upkeep import Keeper

log = logging.getLogger(__name__)

PROCESSES = "alluxio.worker.serving.processes"
PROCESSES_MAX = 64
# A process that has run for `STEADY_S` gets all its attempts again.
RESTART = RetryPolicy.counted(6, 125, 15_000, growth=4)
STEADY_S = 600.0
END_S = 2.0


def process_count(conf: Configuration) -> int:
    """Return how many processes serve, including the main one. Raises ConfigurationError."""
    count = conf.integer(PROCESSES)
    if not 1 <= count <= PROCESSES_MAX:
        raise ConfigurationError(f"{PROCESSES} is {count}; set a number from 1 to {PROCESSES_MAX}.")
    return count


class ServingPool:
    """`start` it, and `stop` it in the end."""

    def __init__(
        self,
        count: int,
        settings: Settings,
        lender: Lender,
        times: CallTimes,
        given_up: Callable[[], Mapping[str, str]],
        schemes: Set[str],
    ) -> None:
        """count     of processes beside the main one
        times     gets the times of their calls
        given_up  returns the directories that are no longer used, with the reasons
        schemes   of the storages, whose libraries each process loads ahead; it grows
        """
        self.ended_count = 0  # while the worker was running
        self._count = count
        self._settings = settings
        self._lender = lender
        self._times = times
        self._given_up = given_up
        self._schemes = schemes
        self._running: dict[subprocess.Popen[bytes], Keeper] = {}
        self._tasks: list[asyncio.Task[None]] = []
        self._stopping = asyncio.Event()

    @property
    def serving_count(self) -> int:
        """How many processes listen, including the main one."""
        return 1 + sum(keeper.is_serving for keeper in self._running.values())

    def pids(self) -> list[int]:
        return [process.pid for process in list(self._running)]

    def start(self) -> None:
        if not self._count:
            return
        descriptor = system_calls.memfd_create("upload-memory")
        os.ftruncate(descriptor, 8 * (1 + self._count))
        self._upload_bytes = memoryview(mmap.mmap(descriptor, 0)).cast("q")
        upload_buffer.OF_THIS_PROCESS.share(self._upload_bytes, 0)
        self._settings = self._settings._replace(upload_counters=descriptor)
        self._tasks = [asyncio.create_task(self._keep_one(1 + n), name="serving-process") for n in range(self._count)]

    async def watch(self) -> None:
        """Raise the error of a task here; never returns."""
        if self._tasks:
            done, _ = await asyncio.wait(self._tasks, return_when=asyncio.FIRST_EXCEPTION)
            for task in done:
                task.result()
        await asyncio.Event().wait()

    async def stop(self) -> None:
        """Give the calls of all processes a few seconds, and end them."""
        self._stopping.set()
        for process in self._running:
            process.terminate()
        if self._tasks:
            await asyncio.wait(self._tasks, timeout=STOP_GRACE_S + END_S)
        await cancel_and_wait(*self._tasks)

    async def _keep_one(self, number: int) -> None:
        retry = Retry(RESTART)
        while not self._stopping.is_set():
            began_s = time.monotonic()
            outcome = await self._run_one(self._settings._replace(number=number))
            self._upload_bytes[number] = 0
            if self._stopping.is_set():
                return
            self.ended_count += 1
            if time.monotonic() - began_s > STEADY_S:
                retry = Retry(RESTART)
            pause_s = retry.delay_s()
            if pause_s is None:
                log.error(
                    "%s. It is not replaced after %d attempts, so this worker uses one core less until it is restarted",
                    outcome,
                    retry.attempts - 1,
                )
                return
            log.warning("%s. Another one starts in %.1f s", outcome, pause_s)
            await wait_for_event(self._stopping, pause_s)

    async def _run_one(self, settings: Settings) -> str:
        """Run a process, and return how it ended. By then its locks are released."""
        try:
            process, connection = _spawn((*(settings.leases or ()), settings.upload_counters))
        except OSError as error:
            return f"A serving process could not be started: {error.strerror}"
        log.info("Started serving process %d", process.pid)
        keeper = self._running[process] = Keeper(pickle.dumps(settings), self._times, self._given_up, self._schemes)
        link = Link(connection, partial(self._lender.answer, keeper.answer))
        closed, silent = asyncio.create_task(link.closed.wait()), asyncio.create_task(keeper.silence.until_too_long())
        try:
            await asyncio.wait((closed, silent), return_when=asyncio.FIRST_COMPLETED)
            was_silent = silent.done()
        finally:
            closed.cancel()
            silent.cancel()
            keeper.is_serving = False
            process.kill()
            link.close()
            with suppress(TimeoutError):  # the kernel waits for a disk
                await in_own_thread(process.wait, timeout_s=END_S)
            del self._running[process]
            await link.until_answered(END_S)
        how = "did not respond and was killed" if was_silent else how_ended(process.returncode)
        return f"Serving process {process.pid} {how}"


def _spawn(inherited: tuple[int, ...]) -> tuple[subprocess.Popen[bytes], socket.socket]:
    """Start a process; its output is that of the worker, and nothing in its environment makes it look like one."""
    left_out = (ready.READY_FILE_VARIABLE, handover.OVERRIDES_VARIABLE)
    environ = {name: value for name, value in os.environ.items() if name not in left_out}
    environ[ready.SERVES_FOR_VARIABLE] = str(os.getpid())
    command = [sys.executable, "-P", "-m", "pyalluxio.processes.serving_process", __version__]
    ours, theirs = socket.socketpair()
    with theirs:
        try:
            # On the event loop's thread: the kernel kills the process when the thread that started it ends.
            return subprocess.Popen(command, stdin=theirs.fileno(), env=environ, pass_fds=inherited), ours
        except OSError:
            ours.close()
            raise


def how_ended(code: int | None) -> str:
    if code is None:
        return "does not end after SIGKILL"
    return f"ended with exit code {code}" if code >= 0 else f"ended by signal {-code} ({signal.strsignal(-code)})"
