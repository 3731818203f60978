"""A read begins in its caller's thread, and moves to the client's event loop only when it needs that.

A hit needs a socket and nothing else, and two changes of thread would cost more than the rest of it. So a blocking
caller runs the same coroutine as an asynchronous one, but takes its first step itself:

    try:
        work.send(None)
    except StopIteration as end:
        return end.value
    return run_on_the_loop(continued(work))

Rule: a coroutine whose docstring says "from any thread" awaits `on_loop` before it touches anything that belongs to
the loop, and before it awaits a coroutine that does not say so. Up to there it blocks, for some milliseconds at a time.
"""

from __future__ import annotations

import asyncio
import types
from collections.abc import Coroutine, Generator
from typing import Any, TypeVar

R = TypeVar("R")


@types.coroutine
def on_loop(loop: asyncio.AbstractEventLoop) -> Generator[None, None, None]:
    """Go on as a task of `loop`; on that loop it returns at once."""
    if asyncio._get_running_loop() is not loop:
        yield


async def continued(work: Coroutine[Any, Any, R]) -> R:
    """Return the result of a coroutine that has stopped at `on_loop`."""
    return await _rest_of(work)


@types.coroutine
def _rest_of(work: Coroutine[Any, Any, R]) -> Generator[Any, Any, R]:
    return (yield from work.__await__())  # `await` refuses one that has begun
