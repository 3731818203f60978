"""Memory that a worker's process has freed: kept while chunks follow each other, and given back when they stop."""

from __future__ import annotations

import asyncio
import ctypes
import os
import time

from pyalluxio.worker.disk.disk import in_own_thread

# M_TRIM_THRESHOLD, M_TOP_PAD, M_MMAP_THRESHOLD (32 MB is its maximum), M_ARENA_MAX of <malloc.h>. Only the first
# arena can be given back completely.
_MALLOC_PARAMETERS = {-1: 256 << 20, -2: 16 << 20, -3: 32 << 20, -8: 1}
CHECK_INTERVAL_S = 2.0
# Below this share of a core, mapping a chunk's memory anew costs nothing that a client would notice.
QUIET_SHARE = 0.05
# An idle process has nothing to give back.
TRIM_AFTER_CPU_S = 0.1


def keep_freed_memory() -> None:
    """Let glibc keep the memory of chunks between two of them, unless the environment sets its thresholds.

    By default every chunk of 1 MB is mapped, zeroed by the kernel, and unmapped again. For one stream of blocks on a
    busy machine this took the worker from 1.16 to 1.03 CPU-seconds a GB, and a client with the same settings from 1.35
    to 0.95. Another C library lacks the call; then it stays as it is.
    """
    if (glibc := _glibc()) is not None:
        for parameter, value in _MALLOC_PARAMETERS.items():
            glibc.mallopt(parameter, value)


async def give_back_when_quiet() -> None:
    """Return the kept memory to the system after each busy time; never returns."""
    glibc = _glibc()
    trimmed_at_s = cpu_s = time.process_time()
    while True:
        await asyncio.sleep(CHECK_INTERVAL_S)
        before_s, cpu_s = cpu_s, time.process_time()
        is_quiet = cpu_s - before_s < QUIET_SHARE * CHECK_INTERVAL_S
        if glibc is not None and is_quiet and cpu_s - trimmed_at_s > TRIM_AFTER_CPU_S:
            await in_own_thread(glibc.malloc_trim, 0)
            trimmed_at_s = time.process_time()


def _glibc() -> ctypes.CDLL | None:
    """Return the C library, unless it is another one or the environment sets its thresholds."""
    try:
        library = ctypes.CDLL("libc.so.6")
    except OSError:
        return None
    return library if hasattr(library, "malloc_trim") and "MALLOC_MMAP_THRESHOLD_" not in os.environ else None
