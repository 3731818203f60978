"""The figures of this process and its host, by the names that 2.9 has for those of a Java machine.

Dashboards made for 2.9 show memory, threads, processor load and pauses under these names. `heap` is the memory that the
process allocated itself, `non-heap` that of mapped files: libraries, and the state of a master. A worker
adds the memory, threads and processor time of its serving processes.
"""

from __future__ import annotations

import asyncio
import contextlib
import os
import platform
import resource
import socket
import time
from collections.abc import Callable, Iterable
from functools import cache
from pathlib import Path
from typing import NamedTuple

import psutil

from pyalluxio.conf.control_groups import own_limits_bytes

# As in 2.9: the interval between measurements, and the shortest pauses that count.
LOOK_INTERVAL_S = 1.0
PAUSE_S = 1.0
LONG_PAUSE_S = 10.0
# Several readers in one second get the same processor load.
LOAD_INTERVAL_S = 1.0
# From which share of a processor on the event loop has no more time for calls that arrive together.
_STATES = ((0.95, "OVERLOADED"), (0.75, "STRESSED"), (0.05, "ACTIVE"))


class Serving(NamedTuple):
    """The share of a worker's serving processes; their libraries are those of the main process, and count there."""

    own_bytes: int = 0
    thread_count: int = 0
    cpu_s: float = 0.0


class ProcessNumbers:
    """Reads the figures; the pauses are only known while `watch` runs on the event loop."""

    def __init__(
        self,
        monotonic_s: Callable[[], float] = time.monotonic,
        thread_s: Callable[[], float] = time.thread_time,
    ) -> None:
        """thread_s  the processor time of the current thread"""
        self.serving_pids: Callable[[], Iterable[int]] | None = None  # in a worker
        self._monotonic_s = monotonic_s
        self._thread_s = thread_s
        self._began_s = monotonic_s()
        self._processor = (0.0, 0.0)  # seconds of all processors since the host started: in use, and in total
        self._load = 0.0
        self._load_read_s = float("-inf")
        self._loop_share = 0.0
        self._pauses = self._long_pauses = 0
        self._paused_s = 0.0

    async def watch(self) -> None:
        """Record for how long the event loop is blocked, until cancelled."""
        while True:
            began_s, used_s = self._monotonic_s(), self._thread_s()
            await asyncio.sleep(LOOK_INTERVAL_S)
            self.looked(self._monotonic_s() - began_s, self._thread_s() - used_s)

    def looked(self, passed_s: float, used_s: float) -> None:
        """Record one look: the time that passed instead of `LOOK_INTERVAL_S`, and the processor time of the loop."""
        extra_s = max(0.0, passed_s - LOOK_INTERVAL_S)
        self._paused_s += extra_s
        self._long_pauses += extra_s > LONG_PAUSE_S
        self._pauses += PAUSE_S < extra_s <= LONG_PAUSE_S
        self._loop_share = min(1.0, used_s / passed_s) if passed_s > 0 else 0.0

    @property
    def state(self) -> str:
        """IDLE, ACTIVE, STRESSED or OVERLOADED, by the share of the last second in which the event loop worked."""
        return next((name for share, name in _STATES if self._loop_share >= share), "IDLE")

    def texts(self) -> dict[str, str]:
        """Return the text metrics: the process's name, and its Python interpreter."""
        implementation = f"{platform.python_implementation()} {platform.python_version()}"
        return {"name": f"{os.getpid()}@{socket.gethostname()}", "vendor": implementation}

    def gauges(self, instance: str) -> dict[str, float]:
        """Return the figures of now; those of pauses begin with the instance, `Master` or `Worker`.

        A figure that cannot be read is 0, as when the process has no descriptor left.
        """
        serving = self.serving()
        own = mapped = thread_count = total = free = 0
        with contextlib.suppress(psutil.Error, OSError):
            process, host = psutil.Process(), psutil.virtual_memory()
            memory, thread_count = process.memory_info(), process.num_threads()
            own, mapped = memory.rss - memory.shared, memory.shared
            total, free = host.total, host.free
        own += serving.own_bytes
        most = min([total, *_limits_bytes()])
        return {
            "count": thread_count + serving.thread_count,
            "heap.committed": own,
            "heap.max": most,
            "heap.usage": own / most if most else 0.0,
            "heap.used": own,
            "non-heap.committed": mapped,
            "non-heap.used": mapped,
            "os.cpuLoad": self._processor_load(),
            "os.freePhysicalMemory": free,
            "os.maxFileCount": resource.getrlimit(resource.RLIMIT_NOFILE)[0],
            "os.openFileCount": self._open_files(),
            "os.totalPhysicalMemory": total,
            "total.committed": own + mapped,
            "total.max": most,
            "total.used": own + mapped,
            "uptime": int(1000 * (self._monotonic_s() - self._began_s)),
            f"{instance}.Server.JvmPauseMonitorInfoTimeExceeded": self._pauses,
            f"{instance}.Server.JvmPauseMonitorTotalExtraTime": int(1000 * self._paused_s),
            f"{instance}.Server.JvmPauseMonitorWarnTimeExceeded": self._long_pauses,
        }

    def serving(self) -> Serving:
        """Return the figures of the serving processes; the time includes children that have ended."""
        if self.serving_pids is None:
            return Serving()
        ended = resource.getrusage(resource.RUSAGE_CHILDREN)
        own_bytes, thread_count, cpu_s = 0, 0, ended.ru_utime + ended.ru_stime
        for pid in self.serving_pids():
            with contextlib.suppress(psutil.Error, OSError):
                process = psutil.Process(pid)
                memory, times = process.memory_info(), process.cpu_times()
                own_bytes += memory.rss - memory.shared
                thread_count += process.num_threads()
                cpu_s += times.user + times.system
        return Serving(own_bytes, thread_count, cpu_s)

    def _processor_load(self) -> float:
        """Return the share of all processors in use since the last reading, 0 to 1; at first, since the boot."""
        now_s = self._monotonic_s()
        if now_s - self._load_read_s < LOAD_INTERVAL_S:
            return self._load
        self._load_read_s = now_s
        with contextlib.suppress(OSError):
            times = psutil.cpu_times()
            in_use = times.user + times.nice + times.system + times.irq + times.softirq + times.steal
            total = in_use + times.idle + times.iowait
            before_in_use, before = self._processor
            if total > before:
                self._load = max(0.0, min(1.0, (in_use - before_in_use) / (total - before)))
            self._processor = (in_use, total)
        return self._load

    def _open_files(self) -> int:
        folder = Path("/proc/self/fd")
        with contextlib.suppress(OSError):
            # Linux 6.2 and later have the count as the folder's size; older ones have 0 there.
            return folder.stat().st_size or sum(1 for _ in folder.iterdir())
        return 0


@cache
def _limits_bytes() -> list[int]:
    return own_limits_bytes()


OF_THIS_PROCESS = ProcessNumbers()
