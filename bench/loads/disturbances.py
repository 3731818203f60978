"""The latency of hits while a worker pauses, or while another user floods the cluster."""

from __future__ import annotations

import asyncio
import itertools
import json
import os
import random
import signal
import threading
import time
import urllib.request
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import AsyncExitStack
from functools import partial
from multiprocessing.connection import Connection
from pathlib import Path

from tests.support.e2e import neighbours
from tests.support.e2e.cluster import HOST
from tests.support.e2e.neighbours import Neighbours, Pipe, calls, pipe, rpc

from pyalluxio import FileSystem
from pyalluxio.cli.bench.trial import REMOTE_CLIENT
from pyalluxio.wire.server.call_shares import PROPERTY

from bench.interfaces import Client, python
from bench.meters import quantile_ms, seconds
from bench.runner import Cell, Way, benchmark
from bench.site import TIMEOUT_S, Site

THREADS, PAUSE_S, AWAKE_S, WARM_UP_S, SLOW_S, REPORT_MS = 8, 2.0, 0.5, 1.5, 0.2, 200


def hedging(site: Site, enabled: str) -> Client:
    own = {"alluxio.user.hedging.enabled": enabled, "alluxio.user.metrics.heartbeat.interval": f"{REPORT_MS}ms"}
    return python(site, REMOTE_CLIENT | own)


def write_replicas(site: Site, replicas: int) -> dict[str, bytes]:
    client, files = (
        python(site),
        {f"{replicas}/{number}": os.urandom(100_000) for number in range(site.scaled(120, 12))},
    )
    options = {"write_type": "CACHE_THROUGH", "replication_min": replicas, "replication_max": replicas}
    client.library.write_many({f"{client.top}/{name}": files[name] for name in files}, recursive=True, **options)
    return files


def read_through_pauses(client: Client, files: dict[str, bytes], pauses: int) -> list[float]:
    """Return the seconds of all reads that ended after the first pause began."""
    is_measured, is_over, names, pid = threading.Event(), threading.Event(), list(files), client.pids["worker"][0]

    def read_on(seed: int) -> list[float]:
        chance, times_s = random.Random(seed), []
        while not is_over.is_set():
            name, began_s = chance.choice(names), time.perf_counter()
            content = client.read(name)
            if is_measured.is_set():
                times_s.append(time.perf_counter() - began_s)
            assert content == files[name], name
        return times_s

    with ThreadPoolExecutor(THREADS) as pool:
        readers = [pool.submit(read_on, seed) for seed in range(THREADS)]
        try:
            time.sleep(WARM_UP_S)
            is_measured.set()
            for _ in range(pauses):
                os.kill(pid, signal.SIGSTOP)
                time.sleep(PAUSE_S)
                os.kill(pid, signal.SIGCONT)
                time.sleep(AWAKE_S)
        finally:
            is_over.set()
            os.kill(pid, signal.SIGCONT)
    return [time_s for each in readers for time_s in each.result()]


def reported_hedges(site: Site) -> int:
    time.sleep(3 * REPORT_MS / 1000)
    port = site.cluster.master.properties["alluxio.master.web.port"]
    with urllib.request.urlopen(f"http://{HOST}:{port}/metrics/json", timeout=30) as answer:
        return json.load(answer)["counters"]["Cluster.HedgedReads"]["count"]


SWITCH = {"off": "false", "on": "true"}


@benchmark({name: Way(name, partial(hedging, enabled=value)) for name, value in SWITCH.items()}, loads=("1", "2"))
def stragglers(site: Site, way: Way, load: str) -> Iterator[Cell]:
    """Reads of files with 1 and 2 replicas while one of three workers pauses, with hedging off and on."""
    site.workers, site.is_read_only = 3, False
    files, client, before = site.once(write_replicas, int(load)), way.start(site), reported_hedges(site)
    site.bucket.counts()
    times_s = read_through_pauses(client, files, site.scaled(4))
    cell = partial(Cell, f"{load}, {way.title}", table="replicas, hedging")
    yield cell("waiting", sum(time_s for time_s in times_s if time_s > SLOW_S) / sum(times_s), "{:.0%}")
    yield cell("p99", quantile_ms(times_s, 0.99), "{:,.0f} ms")
    yield cell("longest read", quantile_ms(times_s, 1), "{:,.0f} ms")
    yield cell("hedges", (reported_hedges(site) - before) / len(times_s), "{:.1%}")
    yield cell("reads that reach the bucket", site.bucket.counts()["reads"] / len(times_s), "{:.0%}")


async def flood(ann: Connection, address: str, properties: dict[str, str]) -> tuple[int, int]:
    """Keep calls waiting at the master until ann has finished; return the numbers of replies and of errors."""
    listing_count = 0

    async def repeat(link: Pipe, method: str, requests: list[dict]) -> None:
        frames = calls(method, requests)
        while True:
            link.send(frames)
            await link.receive(len(requests))

    async def keep_listing(link: Pipe) -> None:
        nonlocal listing_count
        request = rpc("ListStatus").request_class(path="/bob")
        while True:
            async for _ in link.channel.server_stream(rpc("ListStatus"), request, TIMEOUT_S):
                pass
            listing_count += 1

    statuses = [{"path": f"/bob/{number % 100}"} for number in range(500)]
    changes = [{"path": "/bob/0", "options": {"xattr": {"n": b"%d" % number}}} for number in range(250)]
    async with AsyncExitStack() as stack:
        links = [await stack.enter_async_context(pipe(address, properties)) for _ in range(8)]
        work = [repeat(link, "GetStatus", statuses) for link in links[:4]]
        work += [repeat(link, "SetAttribute", changes) for link in links[4:6]]
        tasks = [asyncio.create_task(each) for each in (*work, *map(keep_listing, links[6:] * 4))]
        ann.send("ready")
        await asyncio.to_thread(ann.recv)
        for task in tasks:
            if not task.cancel():
                task.result()
        replies = sum(link.reply_count - 1 for link in links)  # without the greeting
        return listing_count + replies, sum(link.error_count for link in links)


def be_noisy(ann: Connection, address: str, properties: dict[str, str], paths: list[str]) -> None:
    is_over = threading.Event()
    with FileSystem(properties=properties) as bob, ThreadPoolExecutor(1) as scanner:
        neighbours.pin_all(bob, paths)
        for thread in Path("/proc/self/task").iterdir():
            os.setpriority(os.PRIO_PROCESS, int(thread.name), 19)

        def scan() -> None:
            for path in itertools.takewhile(lambda _: not is_over.is_set(), itertools.cycle(paths)):
                bob.read_bytes(path)

        scanning = scanner.submit(scan)
        try:
            counts = asyncio.run(flood(ann, address, properties))
        finally:
            is_over.set()
        scanning.result()
        ann.send(counts)


def read_for(users: Neighbours, duration_s: float) -> tuple[list[float], float]:
    """Return the seconds of ann's reads, which are 2 ms apart, and the share of hits."""
    paths, times_s, hit_count, end_s = list(users.anns), [], 0, time.monotonic() + duration_s
    while not times_s or time.monotonic() < end_s:
        hit_count += users.is_cached(path := random.choice(paths))
        times_s.append(seconds(users.ann.read_bytes, path))
        time.sleep(0.002)
    return times_s, hit_count / len(times_s)


def queueing(site: Site, enabled: str) -> Neighbours:
    return site.enter_context(neighbours.running(site.new_folder(), 64, {PROPERTY: enabled}))


@benchmark({name: Way(name, partial(queueing, enabled=value)) for name, value in SWITCH.items()}, is_fresh=True)
def noisy_neighbour(site: Site, way: Way) -> Iterator[Cell]:
    """A user's hits while another one pins, scans and floods the master, with fair queueing off and on.

    He has the lowest priority, and prepares his calls once, so he takes little CPU time, as if on another host.
    """
    users, duration_s = way.start(site), site.scaled(15)
    read_for(users, 1)
    alone_s, _ = read_for(users, duration_s / 2)
    (bob := site.child(be_noisy, users.site.cluster.address, users.properties("bob"), users.bobs)).receive()
    noisy_s, hit_rate = read_for(users, duration_s)
    call_count, error_count = bob.ask("stop")
    cell = partial(Cell, way.title, table="fair queueing")
    for title, times_s in (("alone", alone_s), ("with him", noisy_s)):
        for percent in (50, 99):
            yield cell(f"{title}: p{percent}", quantile_ms(times_s, percent / 100), "{:.1f} ms")
    yield cell("p99, times", quantile_ms(noisy_s, 0.99) / quantile_ms(alone_s, 0.99), "{:.1f}")
    yield cell("her hits", hit_rate, "{:.0%}")
    yield cell("his calls a second", call_count / duration_s, "{:,.0f}")
    yield cell("his errors", error_count, "{:,.0f}")
