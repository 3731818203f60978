"""What a user's cached reads take while another one scans, pins and floods the master, with and without fair queueing.

    python bench/noisy_neighbour.py [--seconds 15] [--flood status,changes,listings] [--nice 19]

The cluster is secure, and has one worker with a cache of 64 MB. ann reads random files of 100 kB, a quarter of the
cache in all, as from another host: one call to the master and one to the worker, with 2 ms between two reads. bob
pins files until he is refused. Then he scans three times the cache over and over, and keeps a backlog at the master:

    status     4 direct links with 500 calls each
    changes    2 direct links with 250 changes of an attribute each
    listings   2 gRPC connections that list his 192 files, 8 times at once

He runs in a process of the lowest priority, and his direct calls are prepared once, so that he takes little of this
machine's processors, as on another host.
"""

from __future__ import annotations

import argparse
import asyncio
import itertools
import multiprocessing
import os
import random
import sys
import tempfile
import threading
import time
from collections import Counter
from contextlib import AsyncExitStack, redirect_stdout
from io import StringIO
from multiprocessing.connection import Connection
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parent.parent))

from tests.support.e2e import neighbours
from tests.support.e2e.neighbours import Neighbours, Pipe, calls, pipe, rpc

from pyalluxio import FileSystem
from pyalluxio.wire.server.call_shares import PROPERTY

CACHE_MB = 64
PAUSE_S = 0.002
TIMEOUT_S = 120.0


async def flood(
    address: str, properties: dict[str, str], kinds: list[str], done: Counter[str], to_ann: Connection
) -> None:
    """Keep calls waiting at the master until ann has finished."""

    async def pipelined(link: Pipe, frames: bytes, count: int) -> None:
        while True:
            link.send(frames)
            await link.receive(count)

    async def listing(link: Pipe) -> None:
        request = rpc("ListStatus").request_class(path="/bob")
        while True:
            async for _ in link.channel.server_stream(rpc("ListStatus"), request, TIMEOUT_S):
                pass
            done["calls"] += 1

    statuses = calls("GetStatus", [{"path": f"/bob/{number % 100}"} for number in range(500)])
    changes = calls(
        "SetAttribute", [{"path": "/bob/0", "options": {"xattr": {"n": b"%d" % each}}} for each in range(250)]
    )
    async with AsyncExitStack() as stack:
        links = [await stack.enter_async_context(pipe(address, properties)) for _ in range(8)]
        work = {
            "status": lambda: [pipelined(link, statuses, 500) for link in links[:4]],
            "changes": lambda: [pipelined(link, changes, 250) for link in links[4:6]],
            "listings": lambda: [listing(link) for link in links[6:] * 4],
        }
        tasks = [asyncio.create_task(each) for kind in kinds for each in work[kind]()]
        to_ann.send("ready")
        await asyncio.to_thread(to_ann.recv)
        for task in tasks:
            if not task.cancel():
                task.result()
        done["calls"] += sum(link.reply_count - 1 for link in links)  # without the greeting
        done["errors"] = sum(link.error_count for link in links)


def be_noisy(
    address: str, properties: dict[str, str], paths: list[str], arguments: argparse.Namespace, to_ann: Connection
) -> None:
    done, is_over = Counter[str](), threading.Event()
    with FileSystem(properties=properties) as bob:
        done["pinned"] = neighbours.pin_all(bob, paths)
        for thread in Path("/proc/self/task").iterdir():
            os.setpriority(os.PRIO_PROCESS, int(thread.name), arguments.nice)

        def scan() -> None:
            for path in itertools.takewhile(lambda _: not is_over.is_set(), itertools.cycle(paths)):
                done["scanned"] += len(bob.read_bytes(path))

        scanner = threading.Thread(target=scan)
        scanner.start()
        try:
            asyncio.run(flood(address, properties, list(filter(None, arguments.flood.split(","))), done, to_ann))
            to_ann.send(done)
        finally:
            is_over.set()
            scanner.join()


def read_for(site: Neighbours, seconds: float) -> tuple[list[float], float]:
    """Return the sorted durations of ann's reads, and the share of hits."""
    paths, times_s, hit_count = list(site.anns), [], 0
    end_s = time.monotonic() + seconds
    while time.monotonic() < end_s:
        path = random.choice(paths)
        hit_count += site.is_cached(path)
        began_s = time.perf_counter()
        site.ann.read_bytes(path)
        times_s.append(time.perf_counter() - began_s)
        time.sleep(PAUSE_S)
    return sorted(times_s), hit_count / len(times_s)


def milliseconds(times_s: list[float], share: float) -> float:
    return times_s[int(share * (len(times_s) - 1))] * 1000


def measure(site: Neighbours, arguments: argparse.Namespace) -> str:
    """Return the cells of a row."""
    read_for(site, 1)
    idle_s, _ = read_for(site, arguments.seconds / 2)
    processes = multiprocessing.get_context("spawn")
    to_bob, to_ann = processes.Pipe()
    of_bob = (site.site.cluster.address, site.properties("bob"), site.bobs, arguments, to_ann)
    bob = processes.Process(target=be_noisy, args=of_bob)
    bob.start()
    try:
        assert to_bob.poll(TIMEOUT_S) and to_bob.recv(), "bob has not begun"
        noisy_s, hit_rate = read_for(site, arguments.seconds)
        to_bob.send("over")
        assert to_bob.poll(TIMEOUT_S), "bob has not finished"
        done = to_bob.recv()
    finally:
        bob.join(2)
        bob.kill()
    idle_ms, noisy_ms = milliseconds(idle_s, 0.99), milliseconds(noisy_s, 0.99)
    return (
        f"{milliseconds(idle_s, 0.5):.2f} / {idle_ms:.2f} | {milliseconds(noisy_s, 0.5):.2f} / {noisy_ms:.2f} | "
        f"{noisy_ms / idle_ms:.1f} | {len(noisy_s)} | {hit_rate:.0%} | {done['calls'] / arguments.seconds:.0f} | "
        f"{done['errors']} | {done['scanned'] >> 20} | {done['pinned']}"
    )


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--seconds", type=float, default=15, help="of the noise; half as long is measured before it")
    parser.add_argument("--flood", default="status,changes,listings", help="the kinds of bob's calls")
    parser.add_argument("--nice", type=int, default=19, help="bob's priority")
    parser.add_argument("--queueing", nargs="+", choices=["on", "off"], default=["on", "off"])
    arguments = parser.parse_args()
    print(
        "| fair queueing | alone: p50 / p99, ms | with bob: p50 / p99, ms | p99, times | her reads | her hits | "
        "his calls a second | his errors | scanned, MB | pinned, MB |"
    )
    print("| --- " * 10 + "|")
    for queueing in arguments.queueing:
        with (
            redirect_stdout(StringIO()),
            tempfile.TemporaryDirectory() as folder,
            neighbours.running(Path(folder), CACHE_MB, {PROPERTY: str(queueing == "on").lower()}) as site,
        ):
            cells = measure(site, arguments)
        print(f"| {queueing} | {cells} |", flush=True)


if __name__ == "__main__":
    main()
