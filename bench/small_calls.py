"""How long small calls of the Python client take on three masters, beside the least that a replicated write can take.

    python bench/small_calls.py [--calls 500] [--files 10000] [--large-mb 4096] [-D NAME=VALUE]

The yardstick writes 200 bytes into reserved space of three files in three processes, over plain sockets, and waits for
its own disk and one other. Medians; run it on an otherwise idle machine. The worker's tier is in memory. `-D` sets a
property of the masters. A client without short circuit stands for one on another host.
"""

from __future__ import annotations

import argparse
import multiprocessing
import os
import random
import select
import socket
import statistics
import sys
import tempfile
import time
from collections.abc import Callable
from contextlib import redirect_stdout, suppress
from io import StringIO
from pathlib import Path
from typing import BinaryIO

sys.path.insert(0, str(Path(__file__).resolve().parents[1]))

from tests.support.e2e import quorum
from tests.support.e2e.cluster import Cluster
from tests.support.waiting import wait_until

RECORD = bytes(200)
CONTENT = os.urandom(4096)


def median_ms(call: Callable[[int], object], count: int) -> float:
    times = []
    for number in range(count):
        began_s = time.perf_counter()
        call(number)
        times.append(time.perf_counter() - began_s)
    return 1000 * statistics.median(times)


def reserved(log: Path) -> BinaryIO:
    """Open a new file that need not grow while it is written: a sync then has no size to record."""
    file = log.open("wb", buffering=0)
    os.posix_fallocate(file.fileno(), 0, 64 << 20)
    return file


def follow(address: tuple[str, int], log: Path) -> None:
    with socket.create_connection(address) as leader, reserved(log) as file, suppress(ConnectionError):
        leader.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        while data := leader.recv(len(RECORD), socket.MSG_WAITALL):
            file.write(data)
            os.fdatasync(file)
            leader.sendall(b".")


def yardstick_ms(folder: Path, count: int) -> float:
    with socket.create_server(("127.0.0.1", 0)) as port, reserved(folder / "log") as file:
        followers = [multiprocessing.Process(target=follow, args=(port.getsockname(), folder / name)) for name in "ab"]
        for follower in followers:
            follower.start()
        answered = {port.accept()[0]: 0 for _ in followers}
        for peer in answered:
            peer.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)

        def commit(number: int) -> None:
            for peer in answered:
                peer.sendall(RECORD)
            file.write(RECORD)
            os.fdatasync(file)
            while max(answered.values()) <= number:
                for peer in select.select(answered, [], [], 10)[0]:
                    answered[peer] += len(peer.recv(4096))

        try:
            return median_ms(commit, count)
        finally:
            for peer in answered:
                peer.close()


def measure(cluster: Cluster, yardstick: float, calls: int, file_count: int, large_mb: int) -> list[str]:
    rows = [f"| yardstick | {yardstick:.2f} ms | 1 |"]
    with cluster.file_system() as fs, cluster.file_system(user_short_circuit_enabled="false") as far:

        def row(name: str, call: Callable[[int], object]) -> None:
            took_ms = median_ms(call, calls)
            rows.append(f"| {name} | {took_ms:.2f} ms | {took_ms / yardstick:.1f} |")

        def once(name: str, call: Callable[[], object]) -> None:
            rows.append(f"| {name} | {median_ms(lambda _: call(), 1) / 1000:.2f} s | |")

        def until_persisted() -> None:
            wait_until(lambda: all(file.is_persisted for file in fs.find("/")), 600, "persisting")

        for name in ("/few", "/many"):
            fs.create_directory(name)
        row("status", lambda number: fs.get_status("/few"))
        row("mkdir", lambda number: fs.create_directory(f"/few/d{number}"))
        row("write 4 kB", lambda number: fs.write_bytes(f"/few/{number}", CONTENT))
        until_persisted()
        row("read 4 kB", lambda number: fs.read_bytes(f"/few/{number}"))
        row("read 4 kB, no short circuit", lambda number: far.read_bytes(f"/few/{number}"))
        files = {f"/many/{number}": CONTENT for number in range(file_count)}
        once(f"write_many, {file_count:,} files", lambda: fs.write_many(files))
        once("then, until all are persisted", until_persisted)
        once(f"read_many, {file_count:,} files", lambda: list(fs.read_many(files)))
        local = cluster.folder / "local"
        once("fs copyToLocal of these files", lambda: cluster.alluxio("fs", "copyToLocal", "/many", local))
        once("fs copyFromLocal of them", lambda: cluster.alluxio("fs", "copyFromLocal", local, "/copied"))
        assert len(fs.list_status("/copied")) == file_count
        until_persisted()
        (local / "1 GB").write_bytes(CONTENT * (1 << 18))
        fs.write_bytes("/1 GB", (local / "1 GB").read_bytes(), write_type="MUST_CACHE")
        once("read of a local file of 1 GB", (local / "1 GB").read_bytes)
        once("read_bytes of 1 GB", lambda: fs.read_bytes("/1 GB"))
        with fs.open("/large", "wb", write_type="MUST_CACHE") as large:
            for _ in range(large_mb):
                large.write(CONTENT * 256)
        offsets = random.Random(0).choices(range(large_mb << 20), k=calls)
        with fs.open_file("/large") as here, far.open_file("/large") as there:
            row(f"pread 4 kB of {large_mb:,} MB", lambda number: here.pread(offsets[number], 4096))
            row("the same, no short circuit", lambda number: there.pread(offsets[number], 4096))
    return rows


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--calls", type=int, default=500)
    parser.add_argument("--files", type=int, default=10_000)
    parser.add_argument("--large-mb", type=int, default=4096)
    parser.add_argument("-D", action="append", default=[], dest="properties")
    arguments = parser.parse_args()
    properties = dict(each.split("=", 1) for each in arguments.properties)
    with tempfile.TemporaryDirectory() as home, tempfile.TemporaryDirectory(dir="/dev/shm") as memory:
        yardstick = yardstick_ms(Path(home), 4 * arguments.calls)
        with redirect_stdout(StringIO()), quorum.running(Path(home), properties=properties) as masters:
            cluster = Cluster(Path(memory), masters.client, masters.masters[0])
            worker = cluster.add_worker({"alluxio.worker.ramdisk.size": f"{arguments.large_mb + 2048}MB"})
            try:
                rows = measure(cluster, yardstick, arguments.calls, arguments.files, arguments.large_mb)
            finally:
                worker.stop()
    print("\n".join(["| call | time | in yardsticks |", "| --- | --- | --- |", *rows]))


if __name__ == "__main__":
    main()
