"""What each process of the hosts uses over time, and whether that levels off."""

from __future__ import annotations

import contextlib
import json
import os
import re
import statistics
import time
from collections import Counter, defaultdict
from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass, field
from fnmatch import fnmatch
from itertools import pairwise
from pathlib import Path
from typing import Any, NamedTuple

from tests.support.hosts.network import Host
from tests.support.soak.errors import ENDPOINT, MASTER, MOUNT, WORKER
from tests.support.soak.on_hosts import census
from tests.support.soak.on_hosts.census import Census
from tests.support.soak.team import HOSTS, Team
from tests.support.waiting import pace

INTERVAL_S = 5.0
CENSUSES, CENSUS_S_MIN = 24, 40.0  # in a run, and between two; each takes a server a second or two
# The first part of a life, in which imports end and pools fill, is only held to `CEILINGS`. So is a life with fewer
# censuses after that.
YOUTH_SHARE, CENSUSES_MIN = 0.2, 6
# A leader has clients and 15 MB of tables, and a former one keeps the libraries of its storages. So a master is judged
# within each state of which each period has so many samples.
STATE_SAMPLES_MIN = {"memory_mb": 12, "pooled": 12, "kept_mb": 2, "native_mb": 2}
# The limit of all memory allows for caches that fill, so it falls with the time between periods, down to this share.
MEMORY_SHARE_MIN = 0.5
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
    descriptors: float  # without the next ones
    pooled: float  # descriptors of live connections and of cached blocks, whose pools follow the peaks of the load
    threads: float
    logged_kb: float  # since the last sample


CEILINGS = Use(1000, 500, 300, 200, 2000)  # a paused server wakes up to hundreds of dead connections
USUAL_LOGGED_KB_MAX = 20
# By so much a resource may rise from one third of a life to the next, twice. Memory also has the caches.
NOISE = {
    "memory_mb": 10,
    "kept_mb": 0.3,
    "native_mb": 1.5,
    "descriptors": 2,
    "pooled": 20,
    "threads": 3,
    "logged_kb": 1,
}


class Trend(NamedTuple):
    lows: list[float]  # the lower quartile of each of three periods; peaks do not count
    shares: list[float]  # the time from each to the next, in thirds of the grown life


@dataclass
class Life:
    uses: list[Use] = field(default_factory=list)
    censuses: list[Census] = field(default_factory=list)
    # Of a master, at each use and at each census.
    states: list[str] = field(default_factory=list)
    census_states: list[str] = field(default_factory=list)

    def trends(self) -> dict[str, Trend]:
        """Return that of each resource after the youth; for some of a master, one for each state."""
        series = dict(zip(Use._fields, zip(*self.uses, strict=True), strict=True))
        series["kept_mb"] = [each.kept_bytes / 1e6 for each in self.censuses]
        series["native_mb"] = [each.native_bytes / 1e6 for each in self.censuses]
        series["cached_mb"] = [each.cached_bytes / 1e6 for each in self.censuses]
        trends = {}
        for name, values in series.items():
            states = self.states if name in Use._fields else self.census_states
            by_state = dict(_by_state(states, STATE_SAMPLES_MIN[name])) if name in STATE_SAMPLES_MIN else {}
            whole = _thirds(range(len(values)))
            for suffix, periods in (by_state or {"": whole}).items():
                lows = [sorted(values[at] for at in period)[len(period) // 4] for period in periods]
                times = [period[len(period) // 4] / len(whole[0]) for period in periods]
                trends[name + suffix] = Trend(lows, [later - earlier for earlier, later in pairwise(times)])
        return trends

    @property
    def is_long(self) -> bool:
        return len(self.censuses) * (1 - YOUTH_SHARE) >= CENSUSES_MIN


Lives = defaultdict[tuple[str, str, int], Life]  # by host, role and process


def _thirds(values: Sequence[Any]) -> list[Sequence[Any]]:
    grown = values[int(len(values) * YOUTH_SHARE) :]
    return [grown[number * len(grown) // 3 : (number + 1) * len(grown) // 3] for number in range(3)]


def _by_state(states: Sequence[str], samples_min: int) -> Iterator[tuple[str, list[Sequence[int]]]]:
    """Yield for each state that has enough samples their numbers, in three periods."""
    for state in sorted(set(states)):
        periods = [[at for at in third if states[at] == state] for third in _thirds(range(len(states)))]
        if min(map(len, periods)) < samples_min:  # it may have had that state only for a part of its life
            periods = _thirds([at for period in periods for at in period])
        if min(map(len, periods)) >= samples_min:
            yield f" as {state}", periods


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


async def watch(team: Team, lives: Lives, counted: Collection[str]) -> None:
    """Sample all processes until the run is over. The servers on the `counted` hosts also take censuses, in turns.

    This runs in the loop that times the jobs' steps. So what the processes of a host share is read only once.
    """
    sizes = {}
    census_s, due_s = max(CENSUS_S_MIN, (team.ends_s - time.monotonic()) / CENSUSES), {}
    seen_s = dict[tuple[str, str, int], float]()
    while not team.is_over:
        _check_ends(team, lives, seen_s)
        for host in (host for host in HOSTS if team.site.host(host).process):
            logs = _logs_by_role(team.disk(host))
            processes = dict(processes_of(team.site.host(host)))
            descriptors = _descriptors(processes)
            for pid, role in processes.items():
                with contextlib.suppress(OSError, KeyError):  # it has just ended
                    status = dict(line.split(":", 1) for line in Path(f"/proc/{pid}/status").read_text().splitlines())
                    own_logs = logs[role]
                    size = sum(file.stat().st_size for file in own_logs)
                    logged, sizes[pid] = max(0, size - sizes.get(pid, size)), size
                    memory_mb, threads = int(status["RssAnon"].split()[0]) / 1000, int(status["Threads"])
                    use = Use(memory_mb, *descriptors[pid], threads, logged / 1000)
                    life = lives[host, role, pid]
                    life.states += [_state(own_logs, life.states)] if role == MASTER else []
                    life.uses.append(use)
                    seen_s[host, role, pid] = time.monotonic()
                    file = team.site.host(host).root / census.FOLDER.relative_to("/") / status["NSpid"].split()[-1]
                    _collect(file, life)
                    first_s = time.monotonic() + census_s * (len(due_s) % 8) / 8
                    if host in counted and role != "jobs" and due_s.setdefault(pid, first_s) <= time.monotonic():
                        due_s[pid] += census_s
                        file.parent.mkdir(exist_ok=True)
                        file.parent.chmod(0o777)
                        file.touch()
        await pace(INTERVAL_S)
    _check_ends(team, lives, seen_s)


def _check_ends(team: Team, lives: Lives, seen_s: dict[tuple[str, str, int], float]) -> None:
    """Report each process that has ended without an event. Its supervisor would hide the crash from the jobs."""
    for host, role, pid in list(seen_s):
        with contextlib.suppress(OSError):
            if Path(f"/proc/{pid}/cmdline").read_bytes():
                continue
        last_s = seen_s.pop((host, role, pid))
        is_planned = any((host, role) in event.stopped and last_s <= event.ended_s for event in team.events)
        # A child has its parent's command line until `exec`. One of the jobs first closes their files, and so may wait
        # for the cluster. Nothing restarts the jobs, so their own end fails a step.
        is_passing = len(lives[host, role, pid].uses) == 1 or role == "jobs"
        team.check(is_planned or is_passing, f"the {role} of {host} has ended by itself; see its log")


def _state(logs: Sequence[Path], earlier: Sequence[str]) -> str:
    """Return what a master has last logged about itself. A paused one could not be asked."""
    lines = [line for file in logs for line in re.findall(rb"(?m)^.* This master is \w+ in term", file.read_bytes())]
    if b" LEADER " in max(lines, default=b""):
        return "leader"
    return "former leader" if "leader" in earlier else "standby"


def _logs_by_role(disk: Path) -> dict[str, list[Path]]:
    files = [(at, name) for at, _, names in os.walk(disk) for name in names if name[0].isalpha()]
    return {role: [Path(at, name) for at, name in files if fnmatch(name, pattern)] for role, pattern in ROLES.values()}


def _descriptors(pids: Collection[int]) -> dict[int, tuple[int, int]]:
    """Return how many each process of one host has outside of pools, and in them. Ended ones are left out."""
    targets = defaultdict(list)
    for pid in pids:
        with contextlib.suppress(OSError):
            for link in Path(f"/proc/{pid}/fd").iterdir():
                with contextlib.suppress(FileNotFoundError):
                    targets[pid].append(str(link.readlink()))
    connected = next(filter(None, map(_connections, targets)), set())

    def count(own: list[str]) -> tuple[int, int]:
        pooled = sum(each in connected or bool(re.search(r"/alluxioworker/\d+$", each)) for each in own)
        return len(own) - pooled, pooled

    return {pid: count(own) for pid, own in targets.items()}


def _connections(pid: int) -> set[str]:
    """Return the connected sockets in the network of a process, as the links of descriptors name them."""
    connected = set()
    for table, state_at, state, inode_at in (("tcp", 3, "01", 9), ("tcp6", 3, "01", 9), ("unix", 5, "03", 6)):
        with contextlib.suppress(OSError):
            rows = map(str.split, Path(f"/proc/{pid}/net/{table}").read_text().splitlines()[1:])
            connected |= {f"socket:[{row[inode_at]}]" for row in rows if row[state_at] == state}
    return connected


def _collect(file: Path, life: Life) -> None:
    if file.exists() and (text := file.read_text()):
        life.censuses.append(Census(*json.loads(text)))
        life.census_states += life.states[-1:]
        file.unlink()


def excesses(life: Life) -> Iterator[str]:
    """Yield a phrase for each resource that passes its ceiling, or keeps growing in a long life."""
    for name, values, ceiling in zip(Use._fields, zip(*life.uses, strict=True), CEILINGS, strict=True):
        if max(values) > ceiling:
            yield f"{name} reached {max(values):g}"
    if not life.is_long:
        return
    for name, ((first, second, third), shares) in life.trends().items():
        resource = name.split()[0]
        scales = [min(max(MEMORY_SHARE_MIN, share), 1) if resource == "memory_mb" else 1 for share in shares]
        if (
            resource != "cached_mb"
            and min((second - first) / scales[0], (third - second) / scales[1]) > NOISE[resource]
        ):
            yield f"{name} grew from {first:g} over {second:g} to {third:g}" + _growing(life) * (resource == "kept_mb")
    if (usual_kb := statistics.median(use.logged_kb for use in life.uses)) > USUAL_LOGGED_KB_MAX:
        yield f"logged_kb stayed at {usual_kb:g}"


def _growing(life: Life) -> str:
    before, after = life.censuses[len(life.censuses) // 3], life.censuses[-1]
    counts = Counter(after.kinds) - Counter(before.kinds)
    sizes = Counter(after.kinds_bytes) - Counter(before.kinds_bytes)
    phrases = [f"{count} {name}" for name, count in counts.most_common(10)]
    phrases += [f"{size // 1000} kB of {name}" for name, size in sizes.most_common(5)]
    return ", by " + ", ".join(phrases)


def save(lives: Lives, file: Path) -> None:
    """Keep all samples, so that a finding can be studied without another run."""
    file.write_text(json.dumps([[process, vars(life)] for process, life in lives.items()]))


def report(lives: Lives) -> None:
    for process, life in sorted(lives.items()):
        if life.is_long:
            lows = {name: "/".join(f"{low:.1f}" for low in trend.lows) for name, trend in life.trends().items()}
            print(*process, *(f"{name} {text}" for name, text in lows.items()))
            print("   ", _growing(life)[2:])
