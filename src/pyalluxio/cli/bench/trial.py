"""Runs a load directly on a storage, and through a cluster that exists only for this load.

An installation's own cluster is never used: the loads need an empty cache of a certain size, and would evict its data.
"""

from __future__ import annotations

import asyncio
import contextlib
import json
import os
import statistics
import tempfile
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Coroutine, Iterator, Mapping, Sequence
from functools import partial
from http.client import HTTPConnection
from pathlib import Path
from typing import TYPE_CHECKING, Any, NamedTuple, TypeVar

from pyalluxio import conf
from pyalluxio.cli.bench.loads import MB, File, Pass, Plan, Read, bytes_in
from pyalluxio.cli.bench.readers import Reader, compare_sum, read_from_client
from pyalluxio.cli.storage.opening import CLEANUP_TIMEOUT_S, new_folder
from pyalluxio.client.file_system import AsyncFileSystem
from pyalluxio.concurrency.shielding import cancel_and_wait
from pyalluxio.errors import DeadlineExceeded
from pyalluxio.processes import local_cluster
from pyalluxio.processes.local.local_process import START_TIMEOUT_S, STOP_TIMEOUT_S
from pyalluxio.wire.blocks.checksums import crc32c
from pyalluxio.worker.metrics import BYTES_READ_PER_UFS

if TYPE_CHECKING:
    from pyalluxio.ufs import Ufs

MOUNT_POINT = "/storage"
# As on a host without a worker, where most programs run.
REMOTE_CLIENT = {"alluxio.user.short.circuit.enabled": "false", "alluxio.user.hostname": "client.invalid"}
QUOTA = "alluxio.worker.tieredstore.level0.dirs.quota"
ROOM_BYTES = 256 * MB  # for whole blocks of files that are read in part
PASS_TIMEOUT_S = 3600.0
COUNTERS_TIMEOUT_S, SETTLING_S, SETTLING_STEPS_MAX = 10.0, 0.2, 300
WRITES, WRITE_BYTES = 50, 4096

T = TypeVar("T")


class Result(NamedTuple):
    """One pass of a load, on both ways.

    fetched_bytes  what the workers have read from the storage; None for writes
    """

    direct_s: float
    cached_s: float
    moved_bytes: int
    fetched_bytes: int | None


class Site(NamedTuple):
    """A storage, and how to put a cluster before it.

    options     of its mount
    properties  of the cluster and its clients
    """

    runner: asyncio.Runner
    store: Ufs
    uri: str
    options: Mapping[str, str]
    properties: Mapping[str, str]

    def run(self, work: Coroutine[Any, Any, T]) -> T:
        """Return the result of work. If a signal interrupts it, it cleans up first, while its cluster still runs."""
        task = self.runner.get_loop().create_task(work)
        try:
            self.runner.run(asyncio.wait([task]))
        except KeyboardInterrupt:
            task.cancel()
            self.runner.run(asyncio.wait([task], timeout=2 * CLEANUP_TIMEOUT_S))
            raise
        return task.result()


def compare_reads(site: Site, plan: Plan) -> Result:
    """Run a plan both ways. Raises FailedPrecondition if they give different bytes."""

    async def read_directly(read: Read) -> bytes:
        return await site.store.read(f"{site.uri.rstrip('/')}/{read.file.name}", read.offset, read.length_bytes)

    sums: dict[Read, int] = {}
    direct_s = site.run(_timed([read_directly] * plan.readers, plan.measured[0], plan.at_once, sums))
    reads = {read for each in (*plan.before, *plan.measured) for read in each}
    quota_bytes = plan.cache_bytes // plan.workers or 2 * bytes_in(reads) + ROOM_BYTES
    with _cluster(site, plan.workers, quota_bytes) as cluster:
        cached_s, fetched_bytes = site.run(_read_through(site, cluster, plan, sums))
    return Result(direct_s, cached_s, plan.readers * bytes_in(plan.measured[0]), fetched_bytes)


def compare_writes(site: Site) -> Result:
    """Write small files into a temporary folder, one after the other: directly, and through the cache."""

    async def timed(write: Callable[[str, bytes], Awaitable[object]], name: str) -> float:
        async with _deadline():
            await write(name, bytes(WRITE_BYTES))  # opens the connections
            began_s = time.perf_counter()
            for number in range(WRITES):
                await write(f"{name}-{number}", os.urandom(WRITE_BYTES))
            return time.perf_counter() - began_s

    async def run(cluster: local_cluster.LocalCluster) -> Result:
        async with new_folder(site.store, site.uri) as folder, await _connect(site, cluster) as fs:

            async def write_directly(name: str, data: bytes) -> None:
                writer = await site.store.create(f"{folder}/{name}")
                await writer.write(data)
                await writer.close()

            await fs.mount(MOUNT_POINT, folder, properties=site.options)
            direct_s = await timed(write_directly, "direct")
            cached_s = await timed(partial(fs.write_bytes, write_type="CACHE_THROUGH"), f"{MOUNT_POINT}/through")
            return Result(direct_s, cached_s, WRITES * WRITE_BYTES, None)

    with _cluster(site, 1, ROOM_BYTES) as cluster:
        return site.run(run(cluster))


@contextlib.contextmanager
def _cluster(site: Site, workers: int, quota_bytes: int) -> Iterator[local_cluster.LocalCluster]:
    with tempfile.TemporaryDirectory(prefix="alluxio-bench-") as name:
        folder, properties = Path(name, "cluster"), {**site.properties, QUOTA: str(quota_bytes)}
        try:
            yield local_cluster.create_or_start(
                folder, 1, workers, properties, wait_s=START_TIMEOUT_S, report=_ignore, warn=_ignore
            )
        finally:
            if (cluster := local_cluster.open_existing(folder)) is not None:
                cluster.stop(soft=False, timeout_s=STOP_TIMEOUT_S)


def _ignore(_: object) -> None:
    return


async def _connect(
    site: Site, cluster: local_cluster.LocalCluster, only_workers: Sequence[str] = ()
) -> AsyncFileSystem:
    settings = conf.load("client", overrides={**REMOTE_CLIENT, **site.properties}, environ=cluster.environment_of())
    target = cluster.masters[0].address("rpc")
    return await AsyncFileSystem.connect(target, configuration=settings, only_workers=only_workers, may_fall_back=False)


async def _read_through(
    site: Site, cluster: local_cluster.LocalCluster, plan: Plan, sums: dict[Read, int]
) -> tuple[float, int]:
    """Return the seconds of a measured pass, and the bytes that the workers fetch for one."""
    async with contextlib.AsyncExitStack() as stack:
        clients = [await stack.enter_async_context(await _connect(site, cluster)) for _ in range(plan.readers)]
        await clients[0].mount(MOUNT_POINT, site.uri, read_only=True, properties=site.options)
        await _connect_to_storage(site, cluster, plan.measured[0][-1].file)
        readers = [partial(read_from_client, fs, MOUNT_POINT) for fs in clients]
        if plan.is_listed:
            for folder in dict.fromkeys(read.file.name.rpartition("/")[0] for read in plan.measured[0]):
                await clients[0].list_status(f"{MOUNT_POINT}/{folder}")
        for reads in plan.before:
            await _timed(readers, reads, plan.at_once, sums)
        before_bytes = await _fetched_bytes(cluster)
        times_s = [await _timed(readers, reads, plan.at_once, sums) for reads in plan.measured]
        return statistics.fmean(times_s), (await _fetched_bytes(cluster) - before_bytes) // len(times_s)


async def _connect_to_storage(site: Site, cluster: local_cluster.LocalCluster, file: File) -> None:
    """Let each worker load its libraries and find its credentials, as the direct reader and a running worker have."""
    for worker in cluster.workers:
        async with (
            await _connect(site, cluster, [worker.address("rpc")]) as fs,
            await fs.open_file(f"{MOUNT_POINT}/{file.name}", read_type="NO_CACHE") as opened,
        ):
            await opened.pread(0, 1)


async def _timed(readers: Sequence[Reader], reads: Pass, at_once: int, sums: dict[Read, int]) -> float:
    """Return the seconds until each reader has made all reads; `sums` has the checksums of earlier passes."""

    async def work(reader: Reader, waiting: Iterator[Read]) -> None:
        for read in waiting:
            compare_sum(sums, read, crc32c(await reader(read)))

    began_s = time.perf_counter()
    queues = [(reader, iter(reads)) for reader in readers]
    tasks = [asyncio.create_task(work(*queue)) for queue in queues for _ in range(at_once)]
    try:
        async with _deadline():
            await asyncio.gather(*tasks)
        return time.perf_counter() - began_s
    finally:
        await cancel_and_wait(*tasks)


@contextlib.asynccontextmanager
async def _deadline() -> AsyncIterator[None]:
    try:
        async with asyncio.timeout(PASS_TIMEOUT_S):
            yield
    except TimeoutError:
        raise DeadlineExceeded(f"One pass took more than {PASS_TIMEOUT_S:.0f} s. Choose a smaller --size.") from None


async def _fetched_bytes(cluster: local_cluster.LocalCluster) -> int:
    """Return the bytes that the workers have read from the storage, once they have stopped fetching ahead."""
    last = -1
    for _ in range(SETTLING_STEPS_MAX):
        count = sum([await asyncio.to_thread(_fetched_by, worker.address("web")) for worker in cluster.workers])
        if count == last:
            break
        last = count
        await asyncio.sleep(SETTLING_S)
    return last


def _fetched_by(web_address: str) -> int:
    with contextlib.closing(HTTPConnection(web_address, timeout=COUNTERS_TIMEOUT_S)) as connection:
        connection.request("GET", "/metrics/json")
        counters = json.load(connection.getresponse())["counters"]
    return sum(each["count"] for name, each in counters.items() if name.startswith(f"Worker.{BYTES_READ_PER_UFS}."))
