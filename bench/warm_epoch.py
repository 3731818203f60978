"""What the default maximum age costs a job that reads cached files of a bucket, beside `immutable`.

    python bench/warm_epoch.py [--files 100000] [--seconds 185] [--threads 4] [--statuses]

One master and one worker run on this host, before a generated bucket that takes 30 ms for an object and 100 ms for a
page of a listing. All files are cached first. Then a client reads them in shuffled epochs, first with the default age
and then with `immutable`; 185 s contain four listings of the tree. With `--statuses` it only asks for their status, and
nothing is cached: that takes less time, and is the worst case, since the master does all the work. Prints files per
second, the master's CPU time for each, the slowest call, and the requests to the bucket.
"""

from __future__ import annotations

import argparse
import os
import random
import sys
import tempfile
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parent.parent))

os.environ["AWS_EC2_METADATA_DISABLED"] = "true"

from tests.support.e2e import cluster
from tests.support.storage.generated_bucket import Folder, GeneratedBucket, generated_bucket

MAX_AGE = "alluxio.underfs.metadata.max.age"


def cpu_s(pid: int) -> float:
    """Return the CPU time that a process has used."""
    fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def epochs(use: Callable[[str], object], paths: list[str], end_s: float) -> tuple[int, float]:
    """Use files in shuffled order until a time; return their number, and the duration of the slowest call."""
    count, slowest_s = 0, 0.0
    while True:
        for path in random.sample(paths, len(paths)):
            began_s = time.monotonic()
            if began_s >= end_s:
                return count, slowest_s
            use(path)
            count, slowest_s = count + 1, max(slowest_s, time.monotonic() - began_s)


def measure(
    name: str, running: cluster.Cluster, bucket: GeneratedBucket, paths: list[str], options: argparse.Namespace
) -> None:
    with running.file_system() as fs, ThreadPoolExecutor(options.threads) as threads:
        use = fs.get_status if options.statuses else fs.read_bytes
        fs.list_status("/data/train", recursive=True)
        bucket.counts(restart=True)
        began_cpu_s, end_s = cpu_s(running.master.pid), time.monotonic() + options.seconds
        shares = [paths[number :: options.threads] for number in range(options.threads)]
        results = list(threads.map(lambda share: epochs(use, share, end_s), shares))
    count, counts = sum(count for count, _ in results), bucket.counts()
    per_minute = (counts.heads + counts.listings + counts.reads) * 60 / options.seconds
    print(
        f"{name}: {count / options.seconds:.0f} files/s, "
        f"{(cpu_s(running.master.pid) - began_cpu_s) / count * 1e6:.0f} us of the master's CPU for each, "
        f"slowest {max(slowest_s for _, slowest_s in results) * 1000:.0f} ms; {counts.listings} LIST, {counts.heads} "
        f"HEAD, {counts.reads} GET: {per_minute * 500 / len(paths):.2f} requests for 500 files and minute",
        flush=True,
    )


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--files", type=int, default=100_000)
    parser.add_argument("--seconds", type=float, default=185)
    parser.add_argument("--threads", type=int, default=4)
    parser.add_argument("--statuses", action="store_true")
    options = parser.parse_args()
    folder = Folder("train", options.files, 1024, per_directory=100)
    paths = [f"/data/{name}" for name in folder.names()]
    with (
        tempfile.TemporaryDirectory(prefix="alluxio-bench-") as scratch,
        generated_bucket([folder], first_byte_s=0.03, listing_s=0.1) as bucket,
        cluster.running(Path(scratch)) as running,
    ):
        with running.file_system() as fs:
            fs.mount("/data", bucket.address, properties=bucket.options)
            fs.list_status("/data/train", recursive=True)
            if not options.statuses:
                with ThreadPoolExecutor(32) as threads:
                    list(threads.map(lambda path: len(fs.read_bytes(path)), paths))
        measure("default age", running, bucket, paths, options)
        done = running.alluxio("fsadmin", "pathConf", "add", "--property", f"{MAX_AGE}=immutable", "/data")
        assert done.returncode == 0, done.stderr
        measure("immutable", running, bucket, paths, options)


if __name__ == "__main__":
    main()
