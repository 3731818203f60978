"""Runs blocking calls of under storages, and of a worker's disks, in threads, and always waits for their end."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from concurrent.futures import Executor, Future
from contextlib import suppress
from typing import TypeVar

T = TypeVar("T")


async def to_the_end(threads: Executor, function: Callable[[], T]) -> T:
    """Run `function` in a thread, and return its result.

    A cancelled caller waits for it as well: it would otherwise close a file that the thread is about to write to, whose
    descriptor the next opened file gets, or reuse bytes that the thread still reads.
    """
    running = threads.submit(function)
    try:
        await _end_of(running)
    except asyncio.CancelledError:
        while not running.done():
            with suppress(asyncio.CancelledError):
                await _end_of(running)
        raise
    try:
        return running.result()
    finally:
        del running  # its error's traceback refers to this frame


def _end_of(running: Future[T]) -> asyncio.Future[None]:
    """Return a future that may be cancelled alone. `run_in_executor` with `shield` takes twice the time."""
    loop = asyncio.get_running_loop()
    ended: asyncio.Future[None] = loop.create_future()

    def settle() -> None:
        if not ended.done():
            ended.set_result(None)

    def wake(_: object) -> None:
        with suppress(RuntimeError):  # the loop is closed
            loop.call_soon_threadsafe(settle)

    running.add_done_callback(wake)
    return ended
