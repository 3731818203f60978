"""Memory that a server no longer uses: kept while chunks follow each other, and given back when they stop."""

from __future__ import annotations

import asyncio
import contextlib
import ctypes
import gc
import os
import threading
import time
from collections.abc import Awaitable
from typing import TypeVar

T = TypeVar("T")

# M_TRIM_THRESHOLD, M_TOP_PAD, M_MMAP_THRESHOLD (32 MB is its maximum) of <malloc.h>.
_MALLOC_PARAMETERS = {-1: 256 << 20, -2: 16 << 20, -3: 32 << 20}
_M_ARENA_MAX = -8
CHECK_INTERVAL_S = 2.0
# Below this share of a core, mapping a chunk's memory anew costs nothing that a client would notice.
QUIET_SHARE = 0.05
# An idle process has nothing to give back.
TRIM_AFTER_CPU_S = 0.1
# Python collects old cycles by the count of new objects, which takes hours under a steady load. Meanwhile the errors
# of closed connections hold on to their buffers. A collection stops the process, so it gets only a share of the time.
COLLECT_INTERVAL_MIN_S, COLLECT_SHARE = 120.0, 0.0005


def keep_freed_memory() -> None:
    """Let glibc keep the memory of chunks between two of them, unless the environment sets its thresholds.

    By default every chunk of 1 MB is mapped, zeroed by the kernel, and unmapped again. For one stream of blocks on a
    busy machine this took the worker from 1.16 to 1.03 CPU-seconds a GB, and a client with the same settings from 1.35
    to 0.95. Another C library lacks the call; then it stays as it is.
    """
    if (glibc := _glibc()) is not None:
        for parameter, value in _MALLOC_PARAMETERS.items():
            glibc.mallopt(parameter, value)
    use_one_arena()


def use_one_arena() -> None:
    """Let all threads allocate from glibc's first arena. Each further one would keep the peak of its threads."""
    if (glibc := _glibc()) is not None:
        glibc.mallopt(_M_ARENA_MAX, 1)


async def giving_back(server: Awaitable[T]) -> T:
    """Run a server. Its unused memory returns to the system after each busy time, and every few minutes."""
    task = asyncio.create_task(_give_back())
    try:
        return await server
    finally:
        task.cancel()


async def _give_back() -> None:
    glibc = _glibc()
    trimmed_at_s = cpu_s = time.process_time()
    collects_at_s = time.monotonic() + COLLECT_INTERVAL_MIN_S
    while True:
        await asyncio.sleep(CHECK_INTERVAL_S)
        before_s, cpu_s = cpu_s, time.process_time()
        if cpu_s - trimmed_at_s <= TRIM_AFTER_CPU_S:
            continue
        if is_due := time.monotonic() >= collects_at_s:
            began_s = time.thread_time()
            gc.collect()
            pause_s = time.thread_time() - began_s
            collects_at_s = time.monotonic() + max(COLLECT_INTERVAL_MIN_S, pause_s / COLLECT_SHARE)
        if is_due or cpu_s - before_s < QUIET_SHARE * CHECK_INTERVAL_S:
            if glibc is not None:
                with contextlib.suppress(RuntimeError):  # no thread is left
                    threading.Thread(target=glibc.malloc_trim, args=(0,), name="trim", daemon=True).start()
            trimmed_at_s = time.process_time()


def _glibc() -> ctypes.CDLL | None:
    """Return the C library, unless it is another one or the environment sets its thresholds."""
    try:
        library = ctypes.CDLL("libc.so.6")
    except OSError:
        return None
    return library if hasattr(library, "malloc_trim") and "MALLOC_MMAP_THRESHOLD_" not in os.environ else None
