"""The further workers of a large host, as children of its first one; `group_size.py` decides how many there are.

A service manager, a container and the commands of `process` all know one worker for a host. So the first one stands for
the group. It starts and stops the others, and is ready when all are. Its health checks and its metrics include theirs,
for which it asks each on a link. If any of them ends, all end, as they would if they were one process.

Otherwise each is a whole worker, which clients and masters call directly.
"""

from __future__ import annotations

import asyncio
import logging
import os
import socket
import subprocess
import sys
from collections.abc import Callable, Mapping, Sequence
from contextlib import AsyncExitStack, suppress
from pathlib import Path
from typing import Final, NamedTuple

from pyalluxio.conf import Configuration
from pyalluxio.conf.sources import Source
from pyalluxio.errors import ConfigurationError, Unavailable
from pyalluxio.processes.local import handover, proc, ready
from pyalluxio.processes.setup.group_layout import name_of
from pyalluxio.processes.worker.serving_pool import how_ended
from pyalluxio.web import worker_app
from pyalluxio.web.worker_app import Question, WorkerPages
from pyalluxio.worker.disk.disk import in_own_thread
from pyalluxio.worker.serving.link import Exchange, Link

log = logging.getLogger(__name__)

ANSWER_TIMEOUT_S: Final = 3.0  # less than health checks wait
READY_POLL_S: Final = 0.2
# Less than `process stop` and the unit of systemd wait. The kernel then kills them with the first worker.
STOP_TIMEOUT_S: Final = 100.0


class _Child(NamedTuple):
    number: int
    process: subprocess.Popen[bytes]
    link: Link
    ready_file: Path
    logs: str


class FurtherWorkers:
    """The first worker's side. `start` them, `watch` them, and `stop` them in the end; most hosts have none."""

    def __init__(self) -> None:
        self._children: list[_Child] = []
        self._is_stopping = False

    def start(self, conf: Configuration, shares: Sequence[Mapping[str, str]]) -> None:
        """Start a worker for each share of the host's configuration. Raises Unavailable."""
        # They read the site file and the masters' defaults by themselves.
        given = {name: each.value for name, each in conf.settings().items() if each.source >= Source.SYSTEM_PROPERTY}
        for number, share in enumerate(shares, 2):
            ready_file = Path(os.environ[ready.READY_FILE_VARIABLE]).with_name(f"{name_of(number)}.ready")
            environ = os.environ | handover.environment_of({**given, **share})
            environ |= {ready.READY_FILE_VARIABLE: str(ready_file), ready.SERVES_FOR_VARIABLE: str(os.getpid())}
            command = [sys.executable, "-P", "-m", "pyalluxio", "process", "run", "worker"]
            ours, theirs = socket.socketpair()
            with theirs:
                try:
                    ready_file.unlink(missing_ok=True)
                    # On the event loop's thread: the kernel kills the process when the thread that started it ends.
                    process = subprocess.Popen(command, stdin=theirs.fileno(), env=environ)
                except OSError as error:
                    ours.close()
                    raise Unavailable(f"Worker {number} of this host cannot be started: {error.strerror}.") from error
            self._children.append(_Child(number, process, Link(ours), ready_file, share["alluxio.logs.dir"]))
            log.info(
                "Started worker %d of this host (pid %d), logging to %s", number, process.pid, self._children[-1].logs
            )

    async def watch(self, on_ready: Callable[[], None]) -> None:
        """Call `on_ready` once all of them serve. Never returns; raises Unavailable when one has ended."""
        waiting = self._children
        while waiting := [child for child in waiting if not _has_served(child)]:
            await self._raise_at_an_end(READY_POLL_S)
        on_ready()
        if self._children:
            await self._raise_at_an_end(None)
        await asyncio.Event().wait()

    async def _raise_at_an_end(self, timeout_s: float | None) -> None:
        ends = {asyncio.create_task(child.link.closed.wait()): child for child in self._children}
        try:
            done, _ = await asyncio.wait(ends, timeout=timeout_s, return_when=asyncio.FIRST_COMPLETED)
        finally:
            for task in ends:
                task.cancel()
        for task in done:
            child = ends[task]
            await _until_ended(child)
            reason = (ready.read(child.ready_file) or {}).get("error") or f"Its log is in {child.logs}."
            raise Unavailable(f"Worker {child.number} of this host {how_ended(child.process.returncode)}. {reason}")

    async def ask(self, question: Question) -> dict[int, str | None]:
        """Return the answer of each by its number; None if it gives none in time."""
        answers = await asyncio.gather(*(_answer_of(child.link, question) for child in self._children))
        return {child.number: answer for child, answer in zip(self._children, answers, strict=True)}

    def terminate(self) -> None:
        """Let them begin to stop."""
        if not self._is_stopping:
            self._is_stopping = True
            for child in self._children:
                child.process.terminate()

    async def stop(self) -> None:
        """Wait until they have stopped."""
        self.terminate()
        await asyncio.gather(*map(_until_ended, self._children))
        for child in self._children:
            child.link.close()


def _has_served(child: _Child) -> bool:
    return "rpc" in (ready.read(child.ready_file) or {})


async def _until_ended(child: _Child) -> None:
    with suppress(TimeoutError):
        await in_own_thread(child.process.wait, timeout_s=STOP_TIMEOUT_S)


async def _answer_of(link: Link, question: Question) -> str | None:
    with suppress(TimeoutError, Unavailable):
        exchange = link.begin(question.value.encode())
        try:
            async with asyncio.timeout(ANSWER_TIMEOUT_S):
                message = await exchange.receive()
            return None if message is None else message.payload.decode()
        finally:
            exchange.close()
    return None


def is_further_worker() -> bool:
    """Return whether the first worker of this host has started this process."""
    return ready.SERVES_FOR_VARIABLE in os.environ


def answer_first_worker(pages: WorkerPages, on_exit: AsyncExitStack) -> None:
    """A further worker's side: answer on the link that is its standard input, and never outlive the first one."""
    proc.end_with_parent()
    if os.environ[ready.SERVES_FOR_VARIABLE] != str(os.getppid()):
        raise ConfigurationError("The first worker of this host has ended: start that one again.")

    async def answer(exchange: Exchange, opening: bytes) -> None:
        exchange.post((await worker_app.answer(pages, Question(opening.decode()))).encode())
        exchange.end()

    link = Link(socket.socket(fileno=os.dup(sys.stdin.fileno())), answer)
    on_exit.callback(link.close)
    with Path(os.devnull).open() as nothing:  # or a child of this process could keep the link open
        os.dup2(nothing.fileno(), sys.stdin.fileno())
