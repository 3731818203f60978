"""The exchange that lasts as long as a serving process, and makes it a part of one worker.

    main process      settings, once
    serving process   a report every second: the times of its calls, its requests to buckets; log lines as they occur
    main process      a reply to each report: the levels of the log, the disks that were given up, the kinds of storages

So there is one log and one set of metrics. Each side ends the link if the other one is silent for a minute, which is
when clients give up on a silent worker, too. The minute is counted in steps, so suspending the host ends nothing.
"""

from __future__ import annotations

import asyncio
import logging
import os
import threading
from collections.abc import Callable, Mapping, Set
from contextlib import suppress
from typing import Any

from pyalluxio.obs import waits
from pyalluxio.obs.request_id import Named, current_id, current_request
from pyalluxio.ufs.registry import load_libraries
from pyalluxio.wire.auth.sasl import ANONYMOUS
from pyalluxio.wire.server.call_times import CallTimes
from pyalluxio.wire.server.handlers import Call
from pyalluxio.worker.disk.disk import Disk, in_own_thread
from pyalluxio.worker.serving import messages
from pyalluxio.worker.serving.link import Exchange, Link
from pyalluxio.worker.serving.messages import packed, unpacked
from pyalluxio.worker.serving.mounts import add_request_counts, take_request_counts

REPORT_INTERVAL_S = 1.0
SILENT_INTERVALS_MAX = 60

_REPORT, _LINE = "report", "line"


class Silence:
    """Notices that the other side has stopped talking."""

    def __init__(self) -> None:
        self._intervals = 0

    def broken(self) -> None:
        self._intervals = 0

    async def until_too_long(self) -> None:
        while self._intervals < SILENT_INTERVALS_MAX:
            await asyncio.sleep(REPORT_INTERVAL_S)
            self._intervals += 1


class Keeper:
    """The main process's side, for one serving process."""

    def __init__(
        self, settings: bytes, times: CallTimes, given_up: Callable[[], Mapping[str, str]], schemes: Set[str]
    ) -> None:
        """given_up  returns the directories that are no longer used, with the reasons
        schemes   of the storages; it grows
        """
        self.is_serving = False
        self.silence = Silence()
        self._settings = settings
        self._times = times
        self._given_up = given_up
        self._schemes = schemes

    async def answer(self, exchange: Exchange) -> None:
        exchange.post(self._settings)
        while (message := await exchange.receive()) is not None:
            kind, *values = unpacked(message.payload)
            if kind == _LINE:
                _log(*values)
                continue
            self.is_serving = True
            self.silence.broken()
            waits.add_totals(values.pop())
            add_request_counts(values.pop())
            self._times.add(*values)
            exchange.post(packed((_levels(), dict(self._given_up()), list(self._schemes))))
            await exchange.until_room()


class Reporter(logging.Handler):
    """The serving process's side, and the handler of its log.

    is_prepared  the libraries of the storages in the first reply are loaded
    """

    def __init__(self, link: Link) -> None:
        super().__init__()
        self.times = CallTimes()
        self.is_prepared = asyncio.Event()
        self.silence = Silence()
        self._link = link
        self._loop_time = waits.LoopTime()
        self._exchange = link.begin(messages.opening(messages.UPKEEP, Call(ANONYMOUS)))
        self._loop = asyncio.get_running_loop()
        self._thread = threading.get_ident()

    async def settings(self) -> bytes:
        """Return the first message of the main process. Raises Unavailable: it has ended."""
        message = await self._exchange.receive()
        assert message is not None, "the exchange only ends with the link"
        return message.payload

    async def run(self, disks: Mapping[str, Disk]) -> None:
        """Report, and follow the replies. Raises Unavailable when the main process has ended."""
        given_up: Mapping[str, str] = {}
        loaded: set[str] = set()
        while True:
            self.report()
            reply = await self._exchange.receive()
            assert reply is not None, "the exchange only ends with the link"
            self.silence.broken()
            earlier = given_up
            levels, given_up, schemes = unpacked(reply.payload)
            for directory in (earlier.keys() - given_up.keys()) & disks.keys():
                disks[directory].resume()
            for name, level in levels.items():
                if logging.getLogger(name).level != level:
                    logging.getLogger(name).setLevel(level)
            for directory, why in given_up.items():
                if directory in disks and disks[directory].is_usable:
                    disks[directory].give_up(why)
            if not loaded.issuperset(schemes):
                loaded.update(schemes)
                await in_own_thread(load_libraries, loaded)
            self.is_prepared.set()
            await asyncio.sleep(REPORT_INTERVAL_S)

    def report(self) -> None:
        """Send the times of the calls, the counts of requests and the waits since the last report."""
        waits.TOTALS[waits.PROCESSOR, os.getpid()] += self._loop_time.take()
        self._exchange.post(packed((_REPORT, *self.times.take(), take_request_counts(), waits.take_totals())))
        self._link.flush()

    def emit(self, record: logging.LogRecord) -> None:
        trace = logging.Formatter().formatException(record.exc_info) if record.exc_info else None
        text = record.getMessage().encode(errors="backslashreplace").decode()
        line = packed((_LINE, record.name, record.levelno, text, trace, current_id()))
        if threading.get_ident() == self._thread:
            self._send(line)
        else:
            with suppress(RuntimeError):  # the loop is closed, and the process is about to exit
                self._loop.call_soon_threadsafe(self._send, line)

    def _send(self, line: bytes) -> None:
        # Lines are dropped while the main process is behind by a whole window.
        if not self._exchange.is_full:
            self._exchange.post(line)
            self._link.flush()  # the process may exit next


def _levels() -> dict[str, int]:
    loggers: dict[str, Any] = {**logging.root.manager.loggerDict, "": logging.root}
    return {name: each.level for name, each in loggers.items() if isinstance(each, logging.Logger) and each.level}


def _log(name: str, level: int, text: str, trace: str | None, request_id: str | None) -> None:
    logger = logging.getLogger(name)
    record = logger.makeRecord(name, level, "", 0, text, (), None)
    record.exc_text = trace
    current_request.set(None if request_id is None else Named(request_id))
    logger.handle(record)
    current_request.set(None)
