"""Clocks that a pause of the machine does not move, for tests whose results would otherwise depend on its load."""

from __future__ import annotations

import asyncio
import threading
import time
from typing import Any

import pytest

STEP_S = 0.01
TURN_S = 1e-5


class RunningClock:
    """Real time without the pauses of this process, for code on several threads. Call it for the seconds.

    A thread looks at the real clock at every step. If it was not run for longer, three steps count.
    """

    def __init__(self) -> None:
        self._last = (time.monotonic(),) * 2  # this clock and the real one, at the thread's last look
        self._lock = threading.Lock()
        self._stopped = threading.Event()
        self._thread = threading.Thread(target=self._run, daemon=True)
        self._thread.start()

    def __call__(self) -> float:
        with self._lock:
            return self._read()[0]

    def stop(self) -> None:
        self._stopped.set()
        self._thread.join()

    def _read(self) -> tuple[float, float]:
        (own_s, looked_s), real_s = self._last, time.monotonic()
        return own_s + min(real_s - looked_s, 3 * STEP_S), real_s

    def _run(self) -> None:
        while not self._stopped.wait(STEP_S):
            with self._lock:
                self._last = self._read()


def count_only_waiting(monkeypatch: pytest.MonkeyPatch) -> None:
    """Let the running loop's time pass only while it waits, so that work takes no time however slow the machine is.

    Each turn counts a little, or a task that polls would keep all timers from firing.
    """
    loop: Any = asyncio.get_running_loop()
    select, now_s = loop._selector.select, loop.time()

    def counted(timeout_s: float | None) -> Any:
        nonlocal now_s
        began_s = time.monotonic()
        events = select(timeout_s)
        # An event ends the wait for another thread, whose work does not count either.
        now_s += TURN_S + (0 if events else min(time.monotonic() - began_s, timeout_s or 0))
        return events

    monkeypatch.setattr(loop._selector, "select", counted)
    monkeypatch.setattr(loop, "time", lambda: now_s)
