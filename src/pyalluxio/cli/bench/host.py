"""Measures the rates of this host: many processes read a storage directly, and by each interface of a cache.

The cache is a temporary one of `alluxio up`, so it has the processes that `up` chooses for this host. It has a state
folder of its own, and neither finds nor replaces the user's cache.
"""

from __future__ import annotations

import os
import shutil
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Generator, Iterator, Mapping, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import NamedTuple

from pyalluxio import conf
from pyalluxio.cli.bench import readers
from pyalluxio.cli.bench.loads import MB, Pass, Plan, bytes_in
from pyalluxio.cli.bench.readers import FromClient, FromMount, FromStorage, Rate, Readers, Source
from pyalluxio.client import FileSystem
from pyalluxio.errors import DeadlineExceeded, FailedPrecondition, ResourceExhausted
from pyalluxio.processes.local import handover
from pyalluxio.processes.local_cluster import HOST
from pyalluxio.processes.up.host_cache import HostCache

DIRECT, PYTHON, ENDPOINT, MOUNT = "direct", "Python", "endpoint", "mount"
HITS_S = 2.0
COMMAND_TIMEOUT_S = 600.0
FREE_TIMEOUT_S, FREE_POLL_S = 120.0, 0.2
_OF_ENDPOINT = {
    "s3a.accessKeyId": "any",
    "s3a.secretKey": "any",
    "alluxio.underfs.s3.region": "us-east-1",
    "alluxio.underfs.s3.disable.dns.buckets": "true",
    "alluxio.underfs.object.store.hedging.enabled": "false",  # which the S3 clients of programs lack
}


class Setup(NamedTuple):
    """What to measure.

    words       the user's options for `up`
    properties  of the cache and its clients
    """

    storage: FromStorage
    words: Sequence[str]
    properties: Mapping[str, str]
    process_count: int


class Rates(NamedTuple):
    """Those of one load by one interface. `cached` is None for the storage itself; both are if there is a `why_not`."""

    load: str
    way: str
    uncached: Rate | None = None
    cached: Rate | None = None
    why_not: str = ""


class _Cache(NamedTuple):
    """`sources` has each interface, or the reason why this host lacks it."""

    client: FromClient
    sources: Mapping[str, Source | str]


def measure(setup: Setup, plans: Mapping[str, Plan]) -> Generator[Rates]:
    """Yield the rates of each load and interface, as soon as they are known."""
    environ = dict(os.environ)
    for name in ("no_proxy", "NO_PROXY"):
        environ[name] = ",".join(filter(None, (os.environ.get("no_proxy") or os.environ.get("NO_PROXY"), HOST)))
    with (
        _cache(setup) as cache,
        readers.started(setup.process_count, environ) as processes,
        FileSystem(configuration=cache.client.conf) as fs,
    ):
        for load, plan in plans.items():
            reads = plan.measured[0]
            _require_room(fs, reads)
            # Opens the connections. A small read for each lane costs the user next to nothing.
            first_bytes = [read._replace(length_bytes=1) for read in reads[: setup.process_count * plan.at_once]]
            processes.read(setup.storage, first_bytes, plan.at_once)
            yield Rates(load, DIRECT, processes.read(setup.storage, reads, plan.at_once))
            processes.read(cache.client, reads, plan.at_once)
            for way, source in cache.sources.items():
                if isinstance(source, str):
                    yield Rates(load, way, why_not=source)
                else:
                    yield Rates(load, way, *_both_rates(processes, source, plan, fs, cache.client.path))
            _empty(fs, cache.client.path)


def _both_rates(processes: Readers, source: Source, plan: Plan, fs: FileSystem, path: str) -> tuple[Rate, Rate]:
    """Return the uncached and the cached rate. The data is cached before, and again afterwards."""
    reads = plan.measured[0]
    processes.read(source, reads, plan.at_once)  # opens the connections
    cached = processes.read(source, reads, plan.at_once, HITS_S)
    _empty(fs, path)
    return processes.read(source, reads, plan.at_once), cached


def _require_room(fs: FileSystem, reads: Pass) -> None:
    capacity_bytes = sum(worker.capacity_bytes for worker in fs.workers())
    if capacity_bytes < 2 * bytes_in(reads):
        raise ResourceExhausted(
            f"{tempfile.gettempdir()} has room for a cache of {capacity_bytes // MB} MB, and the load needs "
            f"{2 * bytes_in(reads) // MB} MB. Choose a smaller --size, or another TMPDIR."
        )


def _empty(fs: FileSystem, path: str) -> None:
    """Drop all cached bytes. Workers may still be fetching ahead, so that is repeated until they report none."""
    until_s = time.monotonic() + FREE_TIMEOUT_S
    empty_since_s = None
    while empty_since_s is None or time.monotonic() < empty_since_s + 1.5:  # longer than between two heartbeats
        if time.monotonic() > until_s:
            raise DeadlineExceeded(f"The cache was not emptied within {FREE_TIMEOUT_S:.0f} s. Choose a smaller --size.")
        if any(worker.used_bytes for worker in fs.workers()):
            fs.free(path, recursive=True)
            empty_since_s = None
        elif empty_since_s is None:
            empty_since_s = time.monotonic()
        time.sleep(FREE_POLL_S)


@contextmanager
def _cache(setup: Setup) -> Iterator[_Cache]:
    top = Path(tempfile.mkdtemp(prefix="alluxio-bench-"))
    folder = top / "cache"
    mounted = top / "mounted"
    environ = {**os.environ, **handover.environment_of(setup.properties), "XDG_STATE_HOME": str(top / "state")}
    try:
        port = _unused_port()
        up = ["up", setup.storage.uri, f"--dir={folder}", f"--port={port}", "--readonly", "--no-fallback", *setup.words]
        if failure := _failure_of(up, environ):
            raise FailedPrecondition(f"The temporary cache has not started: {failure}")
        no_mount = _failure_of([*up, f"--mount={mounted}", "-o", "ro"], environ)
        started = HostCache.at(folder, lambda _: None)
        assert started.cluster is not None, "`up` has made it"
        path = next(iter(started.storages.values())).path
        of_client = conf.load("client", overrides=setup.properties, environ=started.cluster.environment_of())
        client = FromClient(of_client.with_path_defaults({}), path)
        options = _OF_ENDPOINT | {"alluxio.underfs.s3.endpoint": f"http://{HOST}:{port}"}
        endpoint = FromStorage(client.conf, f"s3:/{path}", options)
        yield _Cache(client, {PYTHON: client, ENDPOINT: endpoint, MOUNT: no_mount or FromMount(str(mounted))})
    finally:
        if folder.exists() and (failure := _failure_of(["down", f"--dir={folder}", "--force", "--wait=0"], environ)):
            raise FailedPrecondition(f"The temporary cache in {folder} was not stopped: {failure}")
        shutil.rmtree(top)


def _failure_of(words: Sequence[str], environ: Mapping[str, str]) -> str:
    """Run a command of this program; return its error, or "". After Ctrl-C it undoes its work first."""
    command = [sys.executable, "-P", "-m", "pyalluxio", *words]
    with (
        tempfile.TemporaryFile("w+", errors="replace") as errors,
        subprocess.Popen(
            command,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.DEVNULL,
            stderr=errors,
            env=environ,
            start_new_session=True,
        ) as process,
    ):
        try:
            process.wait(COMMAND_TIMEOUT_S)
        except subprocess.TimeoutExpired:
            process.kill()
            return f"`alluxio {words[0]}` took more than {COMMAND_TIMEOUT_S:.0f} s."
        except KeyboardInterrupt:
            process.terminate()
            process.wait(COMMAND_TIMEOUT_S)
            raise
        errors.seek(0)
        return (" ".join(errors.read().split()) or f"exit code {process.returncode}") if process.returncode else ""


def _unused_port() -> int:
    with socket.socket() as probe:
        probe.bind((HOST, 0))
        return int(probe.getsockname()[1])
