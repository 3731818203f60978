"""Waiting for a condition, with a deadline: what tests do instead of sleeping."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Awaitable, Callable, Iterator

# Looking takes processor time that the awaited servers need. So a long wait looks less often, which makes it longer by
# a twentieth at most; and a look that takes long, by a command for example, is followed by a pause four times as long.
PAUSE_MIN_S, PAUSE_MAX_S = 0.01, 0.05
PAUSE_SHARE = 0.05
PAUSE_LOOKS, PAUSE_LOOKS_MAX_S = 4, 1.0


async def until(condition: Callable[[], object], timeout_s: float = 30, what: str = "the condition") -> None:
    """Return once `condition()` is true.

    Raises:   AssertionError: it is still false after `timeout_s`.
    """
    for pause_s in _pauses(condition, timeout_s, what):
        await asyncio.sleep(pause_s)


def wait_until(
    condition: Callable[[], object], timeout_s: float = 30, what: str = "the condition", pause_min_s: float = 0
) -> None:
    """Return once `condition()` is true; for tests without an event loop.

    Raises:   AssertionError: it is still false after `timeout_s`.
    """
    for pause_s in _pauses(condition, timeout_s, what):
        time.sleep(max(pause_s, pause_min_s))


async def until_answered(ask: Callable[[], Awaitable[object]], timeout_s: float = 30, what: str = "the answer") -> None:
    """Return once what `ask()` returns, a call to a server for one, is true.

    Raises:   AssertionError: it is still false after `timeout_s`.
    """
    began_s = looked_s = time.monotonic()
    while not await ask():
        await asyncio.sleep(_pause_s(began_s, looked_s, timeout_s, what))
        looked_s = time.monotonic()


async def pace(interval_s: float) -> None:
    """Let time pass between two requests of a load: it sets the rate of the load, and nothing is expected of it."""
    await asyncio.sleep(interval_s)


def _pauses(condition: Callable[[], object], timeout_s: float, what: str) -> Iterator[float]:
    """Look until the condition is true; give the seconds to wait before each further look."""
    began_s = looked_s = time.monotonic()
    while not condition():
        yield _pause_s(began_s, looked_s, timeout_s, what)
        looked_s = time.monotonic()


def _pause_s(began_s: float, looked_s: float, timeout_s: float, what: str) -> float:
    """Return the pause after a look that began at `looked_s`; AssertionError: it is awaited for too long."""
    now_s = time.monotonic()
    assert now_s - began_s < timeout_s, f"{what} did not become true within {timeout_s} s"
    pause_s = min(PAUSE_MAX_S, max(PAUSE_MIN_S, (now_s - began_s) * PAUSE_SHARE))
    return max(pause_s, min(PAUSE_LOOKS * (now_s - looked_s), PAUSE_LOOKS_MAX_S))
