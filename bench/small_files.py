"""The cost of writing small files: time and processor time per file, by write type, for new files and for overwrites.

    python bench/small_files.py [--count 300] [--size 1000] [--rounds 3] [--types CACHE_THROUGH,THROUGH]

One master, one worker, one Python client that writes one file after the other into a folder of this machine. Wall time
means little on a busy machine; processor time of master, worker and client is more reliable; their idle consumption is
subtracted. Medians of the rounds, per file.
"""

from __future__ import annotations

import argparse
import os
import statistics
import sys
import tempfile
import time
from collections.abc import Callable
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parent.parent))

from tests.support.e2e.cluster import Cluster, running

TICKS = os.sysconf("SC_CLK_TCK")
IDLE_S = 2.0
WRITE_TYPES = ("MUST_CACHE", "ASYNC_THROUGH", "CACHE_THROUGH", "THROUGH")


def cpu_s(pid: int) -> float:
    """Return the processor time of a process so far."""
    fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) / TICKS


def taken_s(cluster: Cluster, work: Callable[[], object]) -> list[float]:
    """Return the seconds that some work takes: wall, then processor time of master, worker and client."""
    pids = (cluster.master.pid, cluster.worker.pid, os.getpid())
    before = [time.monotonic(), *map(cpu_s, pids)]
    work()
    after = [time.monotonic(), *map(cpu_s, pids)]
    return [end - start for start, end in zip(before, after, strict=True)]


def measure(cluster: Cluster, write: Callable[[str], object], folder: str, count: int) -> list[float]:
    """Write `count` files; return the milliseconds that each took, as `taken_s` does."""
    wall_s, *idle = taken_s(cluster, lambda: time.sleep(IDLE_S))
    taken = taken_s(cluster, lambda: [write(f"{folder}/{number}") for number in range(count)])
    shares = [0.0, *(cpu / wall_s for cpu in idle)]
    return [1000 * (each - share * taken[0]) / count for each, share in zip(taken, shares, strict=True)]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--count", type=int, default=300)
    parser.add_argument("--size", type=int, default=1000)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--types", default=",".join(WRITE_TYPES), help="write types, separated by commas")
    arguments = parser.parse_args()
    data = b"x" * arguments.size
    print(f"load {os.getloadavg()[0]:.1f}; ms per file of {arguments.size} bytes")
    print(f"{'':24}{'wall':>8}{'master':>8}{'worker':>8}{'client':>8}")
    with (
        tempfile.TemporaryDirectory() as folder,
        running(Path(folder) / "cluster") as cluster,
        cluster.file_system() as fs,
    ):
        for write_type in arguments.types.split(","):

            def write(path: str, write_type: str = write_type) -> None:
                fs.write_bytes(path, data, write_type=write_type, recursive=True, overwrite=True)

            taken: dict[str, list[list[float]]] = {"new": [], "over": []}
            for round_ in range(arguments.rounds):
                place = f"/{write_type}/{round_}"
                for results in taken.values():
                    results.append(measure(cluster, write, place, arguments.count))
            for kind, results in taken.items():
                medians = [statistics.median(column) for column in zip(*results, strict=True)]
                print(f"{write_type:15}{kind:9}" + "".join(f"{value:8.2f}" for value in medians), flush=True)


if __name__ == "__main__":
    main()
