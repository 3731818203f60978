"""An asyncio event loop whose time passes only when there is nothing left to do: a minute of waiting costs nothing.

A simulation makes millions of callbacks, and asyncio's own handles and queues took a fifth of its time. So the loop has
plainer ones, which keep the same order.
"""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import Callable
from contextvars import Context, copy_context
from heapq import heapify, heappop, heappush
from typing import Any

TURNS_MAX = 20_000
RESOLUTION_S = 1e-9
# With more timers than this, the cancelled ones are removed as soon as they are the majority.
TIMERS_FEW = 100


class Stalled(Exception):
    """Nothing will ever be due: what is awaited can no longer happen."""


class Livelock(AssertionError):
    """Something goes round without end, and no time passes."""


class Step:
    """A callback that is to be called, with the methods of `asyncio.TimerHandle`."""

    __slots__ = ("__weakref__", "arguments", "callback", "context", "due_s", "waits_in")

    def __init__(self, callback: Callable[..., object], arguments: tuple[Any, ...], context: Context | None) -> None:
        self.callback: Callable[..., object] | None = callback
        self.arguments = arguments
        self.context = copy_context() if context is None else context
        self.due_s = 0.0
        self.waits_in: VirtualLoop | None = None  # while it is among the timers

    def __lt__(self, other: Step) -> bool:
        return False  # only steps that are due at the same time are compared

    def cancel(self) -> None:
        if self.callback is not None and self.waits_in is not None:
            self.waits_in.cancelled_count += 1
        self.callback, self.arguments = None, ()

    def cancelled(self) -> bool:
        return self.callback is None

    def when(self) -> float:
        return self.due_s


class VirtualLoop(asyncio.BaseEventLoop):
    """Runs callbacks in the order in which they are due; `time` is in virtual seconds, from 0."""

    get_debug = staticmethod(bool)  # always False, without a call in Python for each future

    def __init__(self) -> None:
        super().__init__()
        self.now_s = 0.0
        self.ready: deque[Step] = deque()
        self.cancelled_count = 0
        self._timers: list[tuple[float, Step]] = []
        self._turns = 0
        # Futures that are never awaited again belong to members that crashed.
        self.set_exception_handler(lambda loop, context: None)

    def time(self) -> float:
        return self.now_s

    def call_soon(self, callback: Any, *args: Any, context: Any = None) -> Any:
        self.ready.append(step := Step(callback, args, context))
        return step

    def call_soon_threadsafe(self, callback: Any, *args: Any, context: Any = None) -> Any:
        raise AssertionError("a simulation has one thread")

    def call_later(self, delay: float, callback: Any, *args: Any, context: Any = None) -> Any:
        return self.call_at(self.now_s + delay, callback, *args, context=context)

    def call_at(self, when: float, callback: Any, *args: Any, context: Any = None) -> Any:
        step = Step(callback, args, context)
        step.due_s, step.waits_in = when, self
        heappush(self._timers, (when, step))
        return step

    def close(self) -> None:
        super().close()
        self.ready.clear()
        self._timers.clear()

    def take(self, step: Step) -> None:
        """Run a step that is due, and was not cancelled."""
        step.context.run(step.callback, *step.arguments)

    def _run_once(self) -> None:
        """Move the clock to the next timer unless a step is ready; then run those that are."""
        ready, timers = self.ready, self._timers
        if self.cancelled_count:
            self._drop_cancelled()
        wait_s = 0.0
        if not ready and not self._stopping:
            if not timers:
                raise Stalled
            wait_s = timers[0][0] - self.now_s
        if wait_s > 0:
            self.now_s, self._turns = self.now_s + wait_s, 0
        else:
            self._turns += 1
            if self._turns > TURNS_MAX:
                self._turns = 0
                raise Livelock(f"{TURNS_MAX} turns of the loop at one instant, {self.now_s}")
        end_s = self.now_s + RESOLUTION_S
        while timers and timers[0][0] < end_s:
            step = heappop(timers)[1]
            step.waits_in = None
            self.cancelled_count -= step.callback is None
            ready.append(step)
        for _ in range(len(ready)):
            step = ready.popleft()
            if step.callback is not None:
                try:
                    self.take(step)
                except (SystemExit, KeyboardInterrupt):
                    raise
                except BaseException as error:
                    self.call_exception_handler({"message": f"{step.callback} has failed", "exception": error})

    def _drop_cancelled(self) -> None:
        timers = self._timers
        if TIMERS_FEW < len(timers) < 2 * self.cancelled_count:
            timers[:] = [timer for timer in timers if timer[1].callback is not None]
            heapify(timers)
            self.cancelled_count = 0
        while timers and timers[0][1].callback is None:
            heappop(timers)
            self.cancelled_count -= 1
