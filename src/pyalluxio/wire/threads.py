"""Blocking work of a client's event loop, which may outlive the program's main thread."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from typing import TypeVar

R = TypeVar("R")


async def in_thread(function: Callable[..., R], *args: object) -> R:
    """Call a function in a thread of the loop, or else here.

    Python shuts its pools down when the main thread ends, while other threads and `atexit` handlers may still read.
    """
    try:
        running = asyncio.get_running_loop().run_in_executor(None, function, *args)
    except RuntimeError:
        return function(*args)
    return await running
