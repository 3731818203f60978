"""Wall time, CPU time and memory, measured in the same way for all loads."""

from __future__ import annotations

import statistics
import time
from collections import Counter
from collections.abc import Callable, Iterable, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from pathlib import Path
from typing import Any, NamedTuple

from pyalluxio.processes.local import proc, ready

# Process ids by role, such as "master", "worker" or "mount".
Pids = Mapping[str, Sequence[int]]


class Cost(NamedTuple):
    """What some work has taken, and returned. `cpu_s` is by role; this process is the "client"."""

    wall_s: float
    cpu_s: Counter[str]
    result: Any


def cost_of(work: Callable[[], object], pids: Pids | None = None) -> Cost:
    """Measure some work. Serving processes count for the role of their main process, unless a later role names them."""
    roles = {each: role for role, mains in (pids or {}).items() for pid in mains for each in (pid, *serving_for(pid))}
    before_s = {pid: cpu_s_of(pid) for pid in roles}
    own_s, began_s = time.process_time(), time.perf_counter()
    result = work()
    wall_s, cpu_s = time.perf_counter() - began_s, Counter(client=time.process_time() - own_s)
    for pid, role in roles.items():
        cpu_s[role] += cpu_s_of(pid) - before_s[pid]
    return Cost(wall_s, cpu_s, result)


def cpu_s_of(pid: int) -> float:
    return time.clock_gettime(~pid << 3 | 2)  # Linux's clock of that process, which is finer than the ticks in /proc


def serving_for(pid: int) -> list[int]:
    """Return the further processes of one of our servers."""
    return [each.pid for each in proc.with_variable(ready.SERVES_FOR_VARIABLE, str(pid))]


def children_of(pid: int) -> list[int]:
    children = []
    for status in Path("/proc").glob("[0-9]*/status"):
        with suppress(OSError):
            if f"\nPPid:\t{pid}\n" in status.read_text():
                children.append(int(status.parent.name))
    return children


def seconds(work: Callable[..., object], *arguments: object) -> float:
    began_s = time.perf_counter()
    work(*arguments)
    return time.perf_counter() - began_s


def median_ms(call: Callable[[Any], object], arguments: Iterable[object]) -> float:
    """Return the median time of calls, which are made one after the other."""
    return 1000 * statistics.median(seconds(call, argument) for argument in arguments)


def quantile_ms(times_s: Sequence[float], share: float) -> float:
    return 1000 * sorted(times_s)[int(share * (len(times_s) - 1))]


def in_threads(count: int, call: Callable[[Any], object], arguments: Iterable[object]) -> list[Any]:
    with ThreadPoolExecutor(count) as threads:
        return list(threads.map(call, arguments))


def memory_bytes(pid: int, field: str) -> int:
    """Return a field of /proc/PID/status, such as VmRSS."""
    return int(Path(f"/proc/{pid}/status").read_text().partition(f"{field}:")[2].split()[0]) << 10
