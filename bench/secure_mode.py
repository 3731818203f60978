"""What TLS and secure mode cost the Python client, beside a plain cluster in the same run.

    python bench/secure_mode.py [--calls 450] [--size-mb 128] [--streams 4] [--only status,read] [-D NAME=VALUE]

Three clusters run at once, each with one master and one worker that caches in memory: plain, with TLS, and in secure
mode. The client is an ordinary user who is not on the worker's host; in secure mode, one has a certificate and one a
token. The modes take turns in each round, so a change of the machine's speed hits all of them; the tables have the
medians of the rounds, and of their ratios to plain. CPU time is that of client, master and worker together. `-D` sets a
property of all servers.
"""

from __future__ import annotations

import argparse
import os
import random
import statistics
import sys
import tempfile
import time
from collections import defaultdict
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, closing, redirect_stdout
from io import StringIO
from pathlib import Path
from typing import NamedTuple

sys.path.insert(0, str(Path(__file__).resolve().parents[1]))

from tests.support.certificates import Authority
from tests.support.e2e import cluster, secure
from tests.support.e2e.cluster import HOST, Cluster

from pyalluxio.cli.bench.trial import REMOTE_CLIENT
from pyalluxio.client import FileSystem
from pyalluxio.wire.auth.tls import CA, ENABLED

USER = "alluxio.security.login.username"
SMALL = os.urandom(4096)
CHUNK = os.urandom(1 << 20)
SMALL_CALLS = ("status", "create", "small", "pread")
STREAMS = ("read", "write")
CALLS_PER_ROUND = 30


class Cost(NamedTuple):
    """Seconds of wall time, and of CPU time in each process."""

    wall_s: float
    client_s: float
    master_s: float
    worker_s: float

    @property
    def cpu_s(self) -> float:
        return self.client_s + self.master_s + self.worker_s


def cpu_s(pid: int) -> float:
    """Return the CPU time of a process and its children, by Linux's clock for each process."""
    children = Path(f"/proc/{pid}/task/{pid}/children")
    others = map(int, children.read_text().split() if children.exists() else ())
    return time.clock_gettime(~pid << 3 | 2) + sum(map(cpu_s, others))


class Mode:
    """One user of one cluster, and the loads. In a round, a load makes some calls, or moves `size_mb`."""

    def __init__(self, site: Cluster, root: FileSystem, fs: FileSystem, user: str, sizes: argparse.Namespace) -> None:
        self._site, self._fs, self._home = site, fs, f"/{user}"
        self._size_mb = sizes.size_mb
        self._random = random.Random(0)
        root.create_directory(self._home)
        root.set_attribute(self._home, owner=user)
        # By another user, so that no cache of permissions knows a file before its only read.
        count = CALLS_PER_ROUND + sizes.calls if {"status", "small"} & set(sizes.only) else 0
        self._files = [f"{self._home}/cached-{number}" for number in range(count)]
        root.write_many(dict.fromkeys(self._files, SMALL))
        self._write(f"{self._home}/large")
        self._large = fs.open_file(f"{self._home}/large")

    def close(self) -> None:
        self._large.close()

    def cost(self, load: str, turn: int) -> Cost:
        before = self._clocks()
        getattr(self, load)(turn)
        cost = Cost(*(now_s - then_s for now_s, then_s in zip(self._clocks(), before, strict=True)))
        if load == "write":
            self._fs.delete(f"{self._home}/written")
        return cost

    def _clocks(self) -> Cost:
        return Cost(time.perf_counter(), time.process_time(), *(cpu_s(it.pid) for it in self._site.processes[::-1]))

    def _files_of(self, turn: int) -> list[str]:
        return self._files[turn * CALLS_PER_ROUND : (turn + 1) * CALLS_PER_ROUND]

    def _write(self, path: str) -> None:
        with self._fs.open(path, "wb") as file:
            for _ in range(self._size_mb):
                file.write(CHUNK)

    def status(self, turn: int) -> None:
        for path in self._files_of(turn):
            self._fs.get_status(path)

    def create(self, turn: int) -> None:
        for number in range(CALLS_PER_ROUND):
            self._fs.write_bytes(f"{self._home}/{turn}-{number}", SMALL)

    def small(self, turn: int) -> None:
        for path in self._files_of(turn):
            assert self._fs.read_bytes(path) == SMALL

    def pread(self, turn: int) -> None:
        for _ in range(CALLS_PER_ROUND):
            self._large.pread(self._random.randrange((self._size_mb << 20) - len(SMALL)), len(SMALL))

    def read(self, turn: int) -> None:
        with self._fs.open(f"{self._home}/large") as file:
            for _ in range(self._size_mb):
                assert len(file.read(len(CHUNK))) == len(CHUNK)

    def write(self, turn: int) -> None:
        self._write(f"{self._home}/written")


def start(stack: ExitStack, folder: Path, arguments: argparse.Namespace) -> dict[str, Mode]:
    """Start the clusters, and return their users by the names of the modes."""
    servers = dict(each.split("=", 1) for each in arguments.properties)
    worker = {"alluxio.worker.ramdisk.size": f"{6 * arguments.size_mb + 512}MB", **servers}

    def mode(site: Cluster, user: str, as_root: Mapping[str, str], as_user: Mapping[str, str]) -> Mode:
        common = {"alluxio.home": str(folder), "alluxio.user.file.writetype.default": "MUST_CACHE", **REMOTE_CLIENT}
        root, fs = (
            FileSystem(properties={**site.client, **common, **own}) for own in (as_root, {**as_user, USER: user})
        )
        with root:
            return stack.enter_context(closing(Mode(site, root, stack.enter_context(fs), user, arguments)))

    node = Authority(folder).issue("node", HOST, "localhost")
    trusting, tls = {ENABLED: "true", CA: str(node.authority)}, node.properties()
    plain = stack.enter_context(cluster.running(folder / "plain", master=servers, worker=worker))
    encrypted = stack.enter_context(cluster.running(folder / "tls", master=servers | tls, worker=worker | tls))
    site = stack.enter_context(secure.running(folder / "secure", master=servers, worker=worker))
    return {
        "plain": mode(plain, "alice", {}, {}),
        "TLS": mode(encrypted, "alice", trusting, trusting),
        "secure, certificate": mode(site.cluster, "alice", site.certified("root"), site.certified("alice")),
        "secure, token": mode(site.cluster, "bob", site.certified("root"), site.with_token(site.token("bob").secret)),
    }


def measure(modes: Mapping[str, Mode], sizes: argparse.Namespace) -> dict[str, dict[str, list[Cost]]]:
    """Return the cost of each round, by load and mode. A further round before them opens the connections."""
    costs: dict[str, dict[str, list[Cost]]] = {load: defaultdict(list) for load in sizes.only}
    for load in sizes.only:
        rounds = sizes.streams if load in STREAMS else sizes.calls // CALLS_PER_ROUND
        for turn in range(rounds + 1):
            for name in random.Random(turn).sample(list(modes), len(modes)):
                cost = modes[name].cost(load, turn)
                if turn:
                    costs[load][name].append(cost)
    return costs


def rows(load: str, by_mode: Mapping[str, list[Cost]], names: list[str], units: float) -> Iterator[str]:
    """Yield the rows of a load; `units` is the number of its calls or gigabytes in a round."""
    for name in names:
        costs, plain = by_mode[name], by_mode["plain"]

        slower = statistics.median(a.wall_s / b.wall_s for a, b in zip(costs, plain, strict=True))
        dearer = statistics.median(a.cpu_s / b.cpu_s for a, b in zip(costs, plain, strict=True))
        wall_s, *parts_s = (statistics.median(column) / units for column in zip(*costs, strict=True))
        all_s = statistics.median(cost.cpu_s for cost in costs) / units
        if load in STREAMS:
            wall, scale = f"{1000 / wall_s:,.0f} | {1 / slower:.0%}", 1e3
        else:
            wall, scale = f"{1e6 * wall_s:,.0f} | {slower:.2f}", 1e6
        parts = " | ".join(f"{scale * part_s:,.0f}" for part_s in parts_s)
        yield f"| {load} | {name} | {wall} | {scale * all_s:,.0f} | {dearer:.2f} | {parts} |"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--calls", type=int, default=450, help="of each kind and mode")
    parser.add_argument("--size-mb", type=int, default=128, help="of a stream")
    parser.add_argument("--streams", type=int, default=4, help="of each kind and mode")
    parser.add_argument("--only", type=lambda text: text.split(","), default=[*SMALL_CALLS, *STREAMS], help="loads")
    parser.add_argument("-D", action="append", default=[], dest="properties")
    arguments = parser.parse_args()
    if unknown := set(arguments.only) - {*SMALL_CALLS, *STREAMS}:
        parser.error(f"there is no load {min(unknown)}; choose from {', '.join((*SMALL_CALLS, *STREAMS))}")
    if arguments.calls < CALLS_PER_ROUND or min(arguments.streams, arguments.size_mb) < 1:
        parser.error(f"--calls must be at least {CALLS_PER_ROUND}, and --streams and --size-mb at least 1")
    with tempfile.TemporaryDirectory(dir="/dev/shm") as folder, redirect_stdout(StringIO()), ExitStack() as stack:
        modes = start(stack, Path(folder), arguments)
        costs = measure(modes, arguments)
    for loads, wall, cpu, units in (
        (SMALL_CALLS, "us | to plain", "CPU us", CALLS_PER_ROUND),
        (STREAMS, "MB/s | of plain", "CPU ms/GB", (arguments.size_mb << 20) / 1e9),
    ):
        print(f"\n| load | mode | {wall} | {cpu} | to plain | client | master | worker |\n{'| --- ' * 9}|")
        for load in filter(costs.__contains__, loads):
            print(*rows(load, costs[load], list(modes), units), sep="\n")


if __name__ == "__main__":
    main()
