"""Waiting for work that goes on when the waiter is cancelled.

Callers often give up on shared work, such as a search for the leader, while others still wait for it. If that work then
fails, `asyncio.shield` of Python 3.14 logs a traceback, even though the other callers handle the error. The `shield`
here behaves alike on every Python: asyncio reports an error only if nothing ever retrieves it.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable
from typing import TypeVar

T = TypeVar("T")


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
