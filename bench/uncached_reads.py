"""How long small reads take that go through to the under storage: the worst case for asking the master about a file.

    python bench/uncached_reads.py [--reads 2000] [--files 500]

Starts a master and a worker. Reads 4 kB at a time from one large file that is never cached, then many small files once
each, which caches them. Prints milliseconds a read, the best of three rounds, and the processor time of both servers,
which is the figure to compare on a busy machine.
"""

from __future__ import annotations

import argparse
import random
import sys
import tempfile
import time
from collections.abc import Callable
from pathlib import Path

ROOT = Path(__file__).resolve().parents[1]
sys.path.insert(0, str(ROOT))

from tests.support.e2e import cluster  # noqa: E402
from tests.support.e2e.cluster import Cluster, ServerProcess  # noqa: E402

SIZE = 256 << 20
ROUNDS = 3


def cpu_s(server: ServerProcess) -> float:
    """Return the processor time of a server so far."""
    assert server.process is not None
    fields = Path(f"/proc/{server.process.pid}/stat").read_text().rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) / 100


def report(what: str, running: Cluster, count: int, act: Callable[[int], None]) -> None:
    best_s, before = float("inf"), (cpu_s(running.master), cpu_s(running.worker))
    for number in range(ROUNDS):
        began_s = time.perf_counter()
        act(number)
        best_s = min(best_s, time.perf_counter() - began_s)
    master_s, worker_s = cpu_s(running.master) - before[0], cpu_s(running.worker) - before[1]
    per_read = 1000 / (count * ROUNDS)
    print(
        f"{what:12} {best_s / count * 1000:6.3f} ms a read   "
        f"CPU: master {master_s * per_read:.3f} ms, worker {worker_s * per_read:.3f} ms"
    )


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--reads", type=int, default=2_000)
    parser.add_argument("--files", type=int, default=500)
    arguments = parser.parse_args()
    with tempfile.TemporaryDirectory() as folder, cluster.running(Path(folder)) as running:
        with (running.ufs / "large").open("wb") as file:
            file.truncate(SIZE)
        for number in range(ROUNDS):
            (running.ufs / f"small{number}").mkdir()
            for name in range(arguments.files):
                (running.ufs / f"small{number}" / str(name)).write_bytes(b"x" * 4096)
        with running.file_system(user_metrics_collection_enabled="false") as files:
            with files.open_file("/large", read_type="NO_CACHE") as large:

                def positioned(number: int) -> None:
                    chance = random.Random(number)
                    for _ in range(arguments.reads):
                        assert len(large.pread(chance.randrange(SIZE - 4096), 4096)) == 4096

                report("pread 4 kB", running, arguments.reads, positioned)

            listed = [files.list_status(f"/small{number}") for number in range(ROUNDS)]

            def small(number: int) -> None:
                for info in listed[number]:
                    assert len(files.read_bytes(info.path)) == 4096

            report("small files", running, arguments.files, small)


if __name__ == "__main__":
    main()
