"""Lets the appenders of a path take turns, in the order of their arrival.

Only the compare-and-swap of each append decides, so nothing here has to survive a fail-over. But without turns, all
appenders but one would write their versions in vain, and a slow one would never win.

An appender that has waited has an outdated status. It keeps its turn while it asks for the new one.
"""

from __future__ import annotations

import asyncio
from collections import OrderedDict

from pyalluxio.errors import Aborted

# A turn ends after this time, in case its appender has died: the base, and a second for so many bytes that it sends.
TURN_S, TURN_BYTES_PER_S, TURN_S_MAX = 2.0, 20 << 20, 60.0
WAIT_S_MAX = 10.0
PATHS_MAX = 10_000  # appenders of further paths take no turns


class _Queue:
    """The appenders of one path by their ids, with the lengths of their turns. The first one has its turn."""

    def __init__(self) -> None:
        self.appenders: OrderedDict[int, tuple[asyncio.Event, float]] = OrderedDict()
        self.expiry: asyncio.TimerHandle | None = None
        self.file_id: int | None = None  # the version that the first one is writing


class AppendTurns:
    """The turns at one master."""

    def __init__(self) -> None:
        self._queues: dict[str, _Queue] = {}
        self._paths: dict[int, str] = {}  # of the versions that are being written

    async def take(self, path: str, appender_id: int, sent_bytes: int) -> None:
        """Wait for an appender's turn, unless it has it. Raises Aborted: not yet; it has to ask again."""
        if path not in self._queues and len(self._queues) >= PATHS_MAX:
            return
        queue = self._queues.setdefault(path, _Queue())
        turn_s = min(TURN_S_MAX, TURN_S + max(0, sent_bytes) / TURN_BYTES_PER_S)
        has_turn, _ = queue.appenders.setdefault(appender_id, (asyncio.Event(), turn_s))
        if queue.expiry is None:
            self._begin(path, queue)
        if has_turn.is_set():
            return
        try:
            async with asyncio.timeout(WAIT_S_MAX):
                await has_turn.wait()
        except TimeoutError:
            raise Aborted(f'Other clients have been appending to "{path}" for {WAIT_S_MAX:g} s; try again.') from None
        finally:
            if not has_turn.is_set() and queue.appenders.get(appender_id, (None,))[0] is has_turn:
                del queue.appenders[appender_id]

    def writes(self, path: str, appender_id: int, file_id: int) -> None:
        """Record the version whose end also ends an appender's turn."""
        queue = self._queues.get(path)
        if queue is not None and next(iter(queue.appenders)) == appender_id:
            self._paths.pop(queue.file_id or 0, None)
            queue.file_id, self._paths[file_id] = file_id, path

    def ended(self, file_id: int) -> None:
        """Pass the turn on, since a version has got its path or was given up."""
        if (path := self._paths.get(file_id)) is not None:
            self._pass_on(path)

    def _begin(self, path: str, queue: _Queue) -> None:
        has_turn, turn_s = next(iter(queue.appenders.values()))
        has_turn.set()
        queue.expiry = asyncio.get_running_loop().call_later(turn_s, self._pass_on, path)

    def _pass_on(self, path: str) -> None:
        queue = self._queues[path]
        assert queue.expiry is not None, "the first appender has its turn"
        queue.expiry.cancel()
        queue.appenders.popitem(last=False)
        self._paths.pop(queue.file_id or 0, None)
        queue.file_id = None
        if queue.appenders:
            self._begin(path, queue)
        else:
            del self._queues[path]
