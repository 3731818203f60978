"""Appending to logs."""

from __future__ import annotations

import os
import time
import uuid
from collections.abc import Iterator
from statistics import fmean

from pyalluxio.cli.bench.loads import MB
from pyalluxio.cli.bench.trial import REMOTE_CLIENT

from bench.interfaces import INTERFACES, WRITE_TYPE, Client
from bench.loads.writes import until_stored
from bench.meters import seconds
from bench.runner import Cell, Tables, Way, benchmark
from bench.site import TIMEOUT_S, Layout, Site

RECORD = b"x" * 49 + b"\n"
NEW_FILE = "a new small file"
WAYS = {name: INTERFACES[name] for name in ("python", "fsspec", "mount")}
ASYNCHRONOUS = {**REMOTE_CLIENT, WRITE_TYPE: "ASYNC_THROUGH"}


def append(client: Client, name: str) -> None:
    """Add one record. Where there is no call for that, open and close the file, as TensorBoard does."""
    path = f"{client.top}/{name}"
    if hasattr(client.library, "append"):
        client.library.append(path, RECORD, recursive=True)
        return
    with client.library.open(path, "ab") as file:
        file.write(RECORD)


def persist(site: Site, name: str = "logs") -> None:
    client = site.once(WAYS["python"].start, ASYNCHRONOUS)
    client.library.persist(f"{client.top}/{name}", wait_s=TIMEOUT_S)


def write_logs(site: Site) -> dict[str, str]:
    """Return the names of logs by their titles. The last block of the long one is nearly full."""
    client, size_mb = site.once(WAYS["python"].start, ASYNCHRONOUS), site.scaled(1023)
    client.write("logs/short", os.urandom(1000))
    with client.library.open(f"{client.top}/logs/long", "wb") as file:
        file.writelines([os.urandom(MB)] * size_mb)
    persist(site)
    return {"an append to 1 kB": "logs/short", f"an append to {size_mb:,} MB": "logs/long"}


def ratios(tables: Tables) -> Iterator[Cell]:
    for row, columns in tables.values().items():
        for column, values in columns.items():
            if column != NEW_FILE:
                yield Cell(row, column, fmean(values) / fmean(columns[NEW_FILE]), "{:.1f}", "times a new file")


@benchmark(WAYS, rounds=3, derive=ratios, settings=Layout())
def appends(site: Site, way: Way, layout: Layout) -> Iterator[Cell]:
    """The mean time of an append of 50 bytes with `ASYNC_THROUGH`, beside that of a new file with them; on a folder."""
    site.workers = layout.workers
    site.has_bucket, site.is_read_only, site.cache_bytes = False, False, site.workers * site.scaled(3072, 256) * MB
    logs, client, count = site.once(write_logs), site.once(way.start, ASYNCHRONOUS), site.scaled(100, 3)
    for title, name in logs.items():
        for _ in range(count):
            yield Cell(way.title, title, 1000 * seconds(append, client, name), "{:.1f} ms", summary=fmean)
    names = [f"logs/{uuid.uuid4().hex}" for _ in range(count)]
    for name in names:
        yield Cell(way.title, NEW_FILE, 1000 * seconds(client.write, name, RECORD), "{:.1f} ms", summary=fmean)
    persist(site, names[-1])


@benchmark(WAYS)
def scalars(site: Site, way: Way) -> Iterator[Cell]:
    """500 records, each appended by itself with `ASYNC_THROUGH`, and the bucket's requests until it has them all."""
    site.is_read_only = False
    client, name, count = site.once(way.start, ASYNCHRONOUS), f"{uuid.uuid4().hex[:8]}/events", site.scaled(500)
    site.bucket.counts()
    began_s = time.perf_counter()
    client.write(name, b"")
    for _ in range(count):
        append(client, name)
    yield Cell(way.title, "time", time.perf_counter() - began_s)
    until_stored(site, {name: count * len(RECORD)})
    yield Cell(way.title, "requests of all kinds", site.bucket.counts()["requests"], "{:.0f}")
