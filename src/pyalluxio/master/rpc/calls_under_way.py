"""The calls that a leader has not answered yet, what each waits for, and the latest slow ones."""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import Callable
from contextlib import suppress
from itertools import islice, takewhile
from typing import Any

from google.protobuf.message import DecodeError
from msgspec import Struct

from pyalluxio.master.commit.waits import wait_of
from pyalluxio.wire.methods import Method
from pyalluxio.wire.server.handlers import Call

SLOW_S = 1.0
STUCK_S = 10.0
SLOW_KEPT_MAX = 100
# Their replies are held back on purpose.
HELD_BACK = frozenset({"GetCmdStatus", "SetLock"})


class CallUnderWay(Struct):
    """One call; `request` is its message, or the bytes of one."""

    method: Method
    request: Any
    call: Call
    began_s: float


class SlowCall(Struct, frozen=True):
    """A call for reports. While in progress, `ended_s` is None, and `waits_for` is what it waits for, if known."""

    rpc: str
    path: str
    user: str
    took_s: float
    ended_s: float | None = None
    waits_for: str = ""


class CallsUnderWay:
    """The calls in progress, by the tasks that answer them."""

    def __init__(self, monotonic_s: Callable[[], float]) -> None:
        self.monotonic_s = monotonic_s
        self.by_task: dict[asyncio.Task[Any], CallUnderWay] = {}
        self.slow: deque[SlowCall] = deque(maxlen=SLOW_KEPT_MAX)
        self.has_arrivals = False  # also of calls that are answered at once, and so never enter

    def had_calls(self) -> bool:
        """Return whether a call is under way, or has arrived since the last question."""
        had_arrivals, self.has_arrivals = self.has_arrivals, False
        return had_arrivals or bool(self.by_task)

    def enter(self, method: Method, request: Any, call: Call) -> asyncio.Task[Any]:
        task = asyncio.current_task()
        assert task is not None, "calls that wait run in separate tasks"
        self.by_task[task] = CallUnderWay(method, request, call, self.monotonic_s())
        return task

    def leave(self, task: asyncio.Task[Any]) -> None:
        ended = self.by_task.pop(task, None)
        if ended is None:
            return
        now_s = self.monotonic_s()
        if now_s - ended.began_s >= SLOW_S and ended.method.name not in HELD_BACK:
            self.slow.appendleft(_row_of(ended, now_s, ended_s=now_s))

    def stuck_count(self) -> int:
        """Return how many calls have been waiting for more than `STUCK_S`."""
        latest_s = self.monotonic_s() - STUCK_S
        return sum(1 for _ in takewhile(lambda call: call.began_s < latest_s, self.by_task.values()))

    def longest(self, count_max: int) -> list[SlowCall]:
        """Return the calls that have been waiting longest, oldest first."""
        now_s = self.monotonic_s()
        return [
            _row_of(call, now_s, waits_for=wait_of(task) or "")
            for task, call in islice(self.by_task.items(), count_max)
        ]


def _row_of(call: CallUnderWay, now_s: float, **more: Any) -> SlowCall:
    request = call.request
    if isinstance(request, bytes):  # it was handled without parsing its message
        with suppress(DecodeError):
            request = call.method.request_class.FromString(request)
    path = getattr(request, "path", "")
    path = path if isinstance(path, str) else ""
    return SlowCall(call.method.name, path, call.call.user, now_s - call.began_s, **more)
