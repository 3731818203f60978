"""How long readers wait while one of three workers pauses again and again, with and without hedged reads.

    python bench/stragglers.py [--through python] [--kb 100] [--threads 8] [--pauses 4]

Threads read random cached files of a bucket that is 30 ms away, first with one replica of each and then with two. One
worker is stopped by SIGSTOP for 2 s at a time, and runs for 0.5 s in between. `--through local` reads with short
circuit on the workers' host; the other interfaces read from another host. Without PYALLUXIO_S3 the bucket is an
emulator's, which adds some milliseconds to each request.

"Waiting" is the share of the threads' time that was spent in reads of more than 200 ms. Hedges are requests that were
sent twice; reads that avoid the paused worker are sent once, but with one replica they reach the bucket.
"""

from __future__ import annotations

import argparse
import json
import os
import random
import signal
import sys
import tempfile
import threading
import time
import urllib.request
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, redirect_stdout
from io import StringIO
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parent.parent))

from distant_bucket import distant_bucket
from tests.support.e2e import cluster, mounted, proxy
from tests.support.storage.s3_server import S3Server

from pyalluxio import FileSystem
from pyalluxio.fsspec import AlluxioFileSystem

PAUSE_S, AWAKE_S, WARM_UP_S = 2.0, 0.5, 1.5
SLOW_S = 0.2
REPORT_S = 0.2
DATA_BYTES, FILES_MAX = 96 << 20, 120
REMOTE = {"alluxio.user.short.circuit.enabled": "false", "alluxio.user.hostname": "client.invalid"}
Read = Callable[[str], bytes]


def reader(stack: ExitStack, through: str, folder: Path, properties: dict[str, str]) -> Read:
    """Start an interface, and return the function that reads a file by its path."""
    if through != "local":
        properties = properties | REMOTE
    if through == "fsspec":
        return AlluxioFileSystem(properties=properties, skip_instance_cache=True).cat_file
    if through == "endpoint":
        s3 = stack.enter_context(proxy.running(folder, properties)).s3()
        return lambda path: proxy.content(s3, *path[1:].split("/", 1))
    if through == "mount":
        top = stack.enter_context(mounted.host(folder, properties)).mount().here

        def from_mount(path: str) -> bytes:
            with (top / path[1:]).open("rb", buffering=0) as file:
                os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
                return file.readall()

        return from_mount
    return stack.enter_context(FileSystem(properties=properties)).read_bytes


def measure(read: Read, files: dict[str, bytes], pid: int, threads: int, pauses: int) -> list[float]:
    """Return the sorted seconds of all reads that ended after the first pause began."""
    is_measured, is_over, paths = threading.Event(), threading.Event(), list(files)

    def read_on(seed: int) -> list[float]:
        chance, times_s = random.Random(seed), []
        while not is_over.is_set():
            path, began_s = chance.choice(paths), time.perf_counter()
            data = read(path)
            if is_measured.is_set():
                times_s.append(time.perf_counter() - began_s)
            assert data == files[path], path
        return times_s

    with ThreadPoolExecutor(threads) as pool:
        readers = [pool.submit(read_on, seed) for seed in range(threads)]
        try:
            time.sleep(WARM_UP_S)
            is_measured.set()
            for _ in range(pauses):
                os.kill(pid, signal.SIGSTOP)
                time.sleep(PAUSE_S)
                os.kill(pid, signal.SIGCONT)
                time.sleep(AWAKE_S)
        finally:
            os.kill(pid, signal.SIGCONT)
            is_over.set()
    return sorted(time_s for each in readers for time_s in each.result())


def hedges(servers: cluster.Cluster) -> int:
    """Return how many hedges all clients have reported."""
    time.sleep(3 * REPORT_S)
    port = servers.master.properties["alluxio.master.web.port"]
    with urllib.request.urlopen(f"http://127.0.0.1:{port}/metrics/json", timeout=30) as answer:
        return int(json.load(answer)["counters"]["Cluster.HedgedReads"]["count"])


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--through", choices=["python", "local", "fsspec", "endpoint", "mount"], default="python")
    parser.add_argument("--kb", type=int, default=100, help="the size of a file")
    parser.add_argument("--threads", type=int, default=8)
    parser.add_argument("--pauses", type=int, default=4)
    arguments = parser.parse_args()
    size_bytes, rows = arguments.kb * 1000, []
    with redirect_stdout(StringIO()), ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        service = stack.enter_context(distant_bucket(0.03))
        bucket = S3Server(service.near_endpoint).new_bucket()
        servers = stack.enter_context(cluster.running(folder / "cluster", workers=3, worker={cluster.PROCESSES: "1"}))
        fs = stack.enter_context(FileSystem(properties=servers.client | REMOTE))
        fs.mount(f"/{bucket}", f"s3://{bucket}/", properties=S3Server(service.endpoint).options)
        for replicas in (1, 2):
            count = max(6, min(FILES_MAX, DATA_BYTES // size_bytes))
            files = {f"/{bucket}/{replicas}/{number}": os.urandom(size_bytes) for number in range(count)}
            wanted = {"replication_min": replicas, "replication_max": replicas}
            fs.write_many(files, write_type="CACHE_THROUGH", recursive=True, **wanted)
            for is_hedged in ("false", "true"):
                own = {
                    "alluxio.user.hedging.enabled": is_hedged,
                    "alluxio.user.metrics.heartbeat.interval": f"{REPORT_S * 1000:.0f}ms",
                }
                with ExitStack() as run:
                    read = reader(run, arguments.through, folder / f"{replicas}-{is_hedged}", servers.client | own)
                    before = hedges(servers)
                    service.requests()
                    times_s = measure(read, files, servers.worker.pid, arguments.threads, arguments.pauses)
                    sent, fetched = hedges(servers) - before, service.requests()["GET"]
                waiting = sum(time_s for time_s in times_s if time_s > SLOW_S) / sum(times_s)
                shown_ms = (f"{times_s[int(share * (len(times_s) - 1))] * 1000:.1f}" for share in (0.5, 0.99, 1))
                rows.append(
                    f"| {replicas} | {'on' if is_hedged == 'true' else 'off'} | {len(times_s)} | {waiting:.0%} | "
                    f"{' | '.join(shown_ms)} | {sent / len(times_s):.1%} | {fetched / len(times_s):.1%} |"
                )
    print("| replicas | hedging | reads | waiting | p50, ms | p99, ms | longest, ms | hedges | GETs of the bucket |")
    print("| --- " * 9 + "|", *rows, sep="\n")


if __name__ == "__main__":
    main()
