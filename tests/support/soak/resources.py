"""What each process of the hosts uses over time, and whether that levels off."""

from __future__ import annotations

import contextlib
import os
import shutil
import statistics
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import NamedTuple

from tests.support.hosts.network import Host
from tests.support.soak.errors import ENDPOINT, MASTER, MOUNT, WORKER
from tests.support.soak.team import HOSTS, Team
from tests.support.waiting import pace

INTERVAL_S = 5.0
# Caches and pools fill during a shorter life, which is only held to `CEILINGS`.
SAMPLES_MIN = 240
# By words of the command line: the role, and the names of its logs.
ROLES = {
    "run master": (MASTER, "master*.log*"),
    "run worker": (WORKER, "worker*.log*"),
    "serving_process": (WORKER, "worker*.log*"),
    "run proxy": (ENDPOINT, "proxy*.log*"),
    "fuse mount": (MOUNT, "fuse*.log*"),
    "fuse continue": (MOUNT, "fuse*.log*"),
    "up.supervisor": ("supervisor", "supervisor*.out"),
    "soak.programs": ("jobs", "programs.log"),
}


class Use(NamedTuple):
    memory_mb: float  # without mapped files
    heap_mb: float  # what malloc has handed out
    objects: float  # Python's small ones, which are not in the heap
    descriptors: float
    threads: float
    logged_kb: float  # since the last sample


CEILINGS = Use(1000, 1000, 5_000_000, 500, 200, 2000)
USUAL_LOGGED_KB_MAX = 20
NOISE = Use(10, 2, 5000, 8, 4, 1)
Samples = dict[tuple[str, str, int], list[Use]]  # by host, role and process


def processes_of(host: Host) -> Iterator[tuple[int, str]]:
    """Yield the id and the role of each process of the cache, parents first."""
    pids = [host.pid] if host.process else []
    for pid in pids:
        with contextlib.suppress(OSError):
            for task in Path(f"/proc/{pid}/task").iterdir():
                with contextlib.suppress(OSError):
                    pids += map(int, (task / "children").read_text().split())
            command = Path(f"/proc/{pid}/cmdline").read_text().replace("\0", " ")
            yield from ((pid, role) for words, (role, _) in ROLES.items() if words in command)


async def watch(team: Team, samples: Samples) -> None:
    logs, sizes = dict(ROLES.values()), {}
    while not team.is_over:
        for host in HOSTS:
            if team.site.host(host).process is None:
                continue
            files = [Path(at, name) for at, _, names in os.walk(team.disk(host)) for name in names if name[0].isalpha()]
            for pid, role in processes_of(team.site.host(host)):
                with contextlib.suppress(OSError, KeyError):  # it has just ended
                    status = dict(line.split(":", 1) for line in Path(f"/proc/{pid}/status").read_text().splitlines())
                    size = sum(file.stat().st_size for file in files if file.match(logs[role]))
                    logged, sizes[pid] = max(0, size - sizes.get(pid, size)), size
                    memory_kb, descriptors = (
                        int(status["RssAnon"].split()[0]),
                        len([*Path(f"/proc/{pid}/fd").iterdir()]),
                    )
                    census = team.site.host(host).root / "tmp/census" / status["NSpid"].split()[-1]
                    objects, heap = (0, 0) if role == "jobs" else map(int, census.read_text().split())
                    use = Use(memory_kb / 1000, heap / 1e6, objects, descriptors, int(status["Threads"]), logged / 1000)
                    if (kinds := census.with_suffix(".kinds")).exists():
                        shutil.copy(kinds, team.logs / f"{host}-{role}-{pid}.kinds")
                    samples.setdefault((host, role, pid), []).append(use)
        await pace(INTERVAL_S)


def thirds(uses: Sequence[Use]) -> list[Use]:
    """Return the medians of each third of a life."""
    length = len(uses) // 3
    return [Use(*map(statistics.median, zip(*uses[n * length :][:length], strict=True))) for n in range(3)]


def excesses(uses: Sequence[Use]) -> Iterator[str]:
    """Yield a phrase for each resource that passes its ceiling, or still grows in a long life or in its later half."""
    for name, values, ceiling in zip(Use._fields, zip(*uses, strict=True), CEILINGS, strict=True):
        if max(values) > ceiling:
            yield f"{name} reached {max(values):g}"
    for span in (span for span in (uses, uses[len(uses) // 2 :]) if len(span) >= SAMPLES_MIN):
        for name, first, second, third, noise in zip(Use._fields, *thirds(span), NOISE, strict=True):
            if min(second - first, third - second) > noise:
                yield f"{name} grew from {first:g} over {second:g} to {third:g}"
        if (usual_kb := statistics.median(use.logged_kb for use in span)) > USUAL_LOGGED_KB_MAX:
            yield f"logged_kb stayed at {usual_kb:g}"
