"""How much of its connections' speed a load uses, when each connection to the bucket has a limit.

    python bench/load_speed.py [--workers 3] [--rate 50] [--tasks 2] [--file 64] [--mb 3000] [--cache 4GB]

Starts a bucket whose connections have a limited speed, a master, and workers, each of which loads `--tasks` blocks at a
time, and loads large files. The limit is what that many connections can deliver. Prints the speed, the limit, and the
processor time of each process: on a machine with few CPUs these are the limit, and a lower `--rate` shows the
program's share.
"""

from __future__ import annotations

import argparse
import os
import sys
import tempfile
from contextlib import suppress
from pathlib import Path

ROOT = Path(__file__).resolve().parents[1]
sys.path.insert(0, str(ROOT))
TICKS_PER_S = os.sysconf("SC_CLK_TCK")

from tests.support.e2e import cluster  # noqa: E402
from tests.support.storage.generated_bucket import Folder, generated_bucket  # noqa: E402


def cpu_s(pid: int) -> tuple[float, float]:
    """Return how long the threads of a process have been running, and how long they have waited for a CPU."""
    fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    waited_ns = 0
    for thread in Path(f"/proc/{pid}/task").iterdir():
        with suppress(FileNotFoundError):  # it has ended
            waited_ns += int((thread / "schedstat").read_text().split()[1])
    return (int(fields[11]) + int(fields[12])) / TICKS_PER_S, waited_ns / 1e9


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--workers", type=int, default=3)
    parser.add_argument("--rate", type=int, default=50, help="MB/s of each connection")
    parser.add_argument("--tasks", type=int, default=0, help="blocks that a worker loads at the same time; 0: default")
    parser.add_argument("--file", type=float, default=64, help="MB of each file, which is one block")
    parser.add_argument("--mb", type=float, default=3000, help="MB of all files")
    parser.add_argument("--cache", default="4GB", help="of each worker; a small one is filled again and again")
    arguments = parser.parse_args()
    count = round(arguments.mb / arguments.file)
    folder = Folder("large", count, round(arguments.file * 1_000_000))
    memory = "/dev/shm" if Path("/dev/shm").is_dir() else None
    with (
        tempfile.TemporaryDirectory(dir=memory) as home,
        generated_bucket([folder], arguments.rate * 1_000_000) as bucket,
    ):
        root = "alluxio.master.mount.table.root"
        master = {f"{root}.ufs": bucket.address} | {f"{root}.option.{key}": one for key, one in bucket.options.items()}
        tasks = {"alluxio.worker.network.async.cache.manager.threads.max": str(arguments.tasks)}
        worker = {"alluxio.worker.ramdisk.size": arguments.cache, **(tasks if arguments.tasks else {})}
        with cluster.running(Path(home), workers=arguments.workers, master=master, worker=worker) as running:
            assert running.alluxio("fs", "ls", "-R", "/large").returncode == 0
            pids = {"bucket": bucket.pid, **{each.home.name: each.pid for each in running.processes}}
            before = {name: cpu_s(pid) for name, pid in pids.items()}
            bucket.counts(restart=True)
            done = running.alluxio("fs", "load", "/large")
            assert done.returncode == 0, done.stderr
            counts = bucket.counts()
            used = {
                name: [now - was for now, was in zip(cpu_s(pid), before[name], strict=True)]
                for name, pid in pids.items()
            }
    took_s = counts.span_s
    speed = counts.sent_bytes / took_s / 1e6
    limit = counts.sending_max * arguments.rate
    print(f"{counts.sent_bytes / 1e6:.0f} MB in {took_s:.1f} s: {speed:.0f} MB/s")
    cpu_ms = sum(ran for ran, _ in used.values()) / count * 1000
    print(f"{count} files: {count / took_s:.0f} a second, CPU {cpu_ms:.1f} ms each")
    print(f"{counts.sending_max} connections of {arguments.rate} MB/s: {limit} MB/s, of which {speed / limit:.0%} used")
    print(f"connections were sending for {counts.busy_s / counts.sending_max / took_s:.0%} of the time")
    print(
        "CPU: "
        + ", ".join(f"{name} {ran / took_s:.0%} (waited {waited / took_s:.0%})" for name, (ran, waited) in used.items())
    )


if __name__ == "__main__":
    main()
