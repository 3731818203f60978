"""Cancellation that behaves alike on every Python: work that outlives its waiter, deadlines, and ending tasks.

Callers often give up on shared work, such as a search for the leader, while others still wait for it. If that work then
fails, `asyncio.shield` of Python 3.14 logs a traceback, even though the other callers handle the error. With the
`shield` here, asyncio reports an error only if nothing ever retrieves it.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Collection
from contextlib import suppress
from typing import Any, TypeVar

log = logging.getLogger(__name__)

T = TypeVar("T")

CANCEL_AGAIN_S = 5.0


def shield(work: Awaitable[T]) -> asyncio.Future[T]:
    """Return a future with the outcome of `work`; cancelling it does not cancel the work."""
    shared = asyncio.ensure_future(work)
    if shared.done():
        return shared
    waiter: asyncio.Future[T] = shared.get_loop().create_future()

    def forward(ended: asyncio.Future[T]) -> None:
        if ended.cancelled():
            waiter.cancel()
            return
        error = ended.exception()
        if waiter.done():
            return
        if error is None:
            waiter.set_result(ended.result())
        else:
            waiter.set_exception(error)

    shared.add_done_callback(forward)
    waiter.add_done_callback(lambda _: shared.remove_done_callback(forward))  # long work would collect its waiters
    return waiter


def quiet_task(work: Awaitable[T]) -> asyncio.Future[T]:
    """Start work; its error reaches those who await the task, and is dropped if there are none.

    When every caller was cancelled, as by a timeout, no one retrieves a task's error. asyncio would then print it with
    its traceback, often when the program ends, although nothing is wrong with the program.
    """
    task = asyncio.ensure_future(work)
    task.add_done_callback(retrieve_error)
    return task


def retrieve_error(ended: asyncio.Future[Any]) -> None:
    """Keep asyncio from reporting the error of a future as overlooked."""
    if not ended.cancelled():
        ended.exception()


async def wait_for(work: Awaitable[T], timeout_s: float | None) -> T:
    """Like `asyncio.wait_for`, which on Python 3.11 loses a cancellation that arrives as the work ends."""
    async with asyncio.timeout(timeout_s):
        return await work


async def wait_for_event(event: asyncio.Event, timeout_s: float | None) -> None:
    """Wait until an event is set or the time is over, which is not an error."""
    with suppress(TimeoutError):
        await wait_for(event.wait(), timeout_s)


async def cancel_and_wait(*tasks: asyncio.Future[Any] | None) -> None:
    """Cancel tasks once, and wait however long they clean up. Their errors are dropped, and None is skipped."""
    started = [task for task in tasks if task is not None]
    for task in started:
        task.cancel()
    if started:
        await asyncio.gather(*started, return_exceptions=True)


async def end_tasks(tasks: Collection[asyncio.Task[Any]]) -> None:
    """Cancel the background tasks of a server that stops, until they have ended; their errors are dropped.

    Once is not enough: a library may raise the error of a call instead, and an endless loop then tries again.
    """
    ended = asyncio.gather(*tasks, return_exceptions=True)
    while not ended.done():
        for task in tasks:
            task.cancel()
        await asyncio.wait([ended], timeout=CANCEL_AGAIN_S)
        if left := [task for task in tasks if not task.done()]:
            log.warning("The stop still waits for %s", left)
