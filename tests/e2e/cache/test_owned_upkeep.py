"""Figures, shares, mending, replicas and restarts for objects without inodes, which no master can look up."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator
from typing import Any

import pytest

from pyalluxio.client import FileSystem
from pyalluxio.client.admin import cache_use
from pyalluxio.client.file_info import FileInfo
from pyalluxio.client.read.file_sources import FileSources
from pyalluxio.wire.blocks.read_frames import FETCHES, WITH_STATUS
from tests.support.e2e import cluster
from tests.support.e2e.bucket_front import Front, backdated
from tests.support.e2e.epochs import REMOTE
from tests.support.e2e.worker_processes import metric
from tests.support.storage.odd_service import odd_service
from tests.support.storage.s3_server import s3_server
from tests.support.waiting import wait_until

pytestmark = [pytest.mark.e2e, pytest.mark.usefixtures("patient")]

WORKER = {"alluxio.worker.serving.processes": "1", "alluxio.worker.block.hot.read.rate": "2MB"}
LENGTH = 1000


@pytest.fixture(scope="module")
def shared(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Front]:
    master = {"alluxio.underfs.metadata.max.age": "immutable", "alluxio.master.worker.connect.wait.time": "1s"}
    with (
        s3_server() as service,
        odd_service(service.endpoint) as recorder,
        cluster.running(tmp_path_factory.mktemp("upkeep"), master=master, worker=WORKER) as servers,
        servers.file_system() as fs,
    ):
        recorder.change(lambda request: request.method in ("GET", "HEAD"), backdated)
        yield Front(service, recorder, servers, fs, None)


class Bucket(Front):
    """A mount of its own, in which each object repeats its path."""

    def __init__(self, shared: Front) -> None:
        super().__init__(shared.service, shared.recorder, shared.servers, shared.fs, None, shared.service.new_bucket())
        self.top, self.master, self.contents = f"/{self.name}", self.servers.master, dict[str, bytes]()
        properties = self.service.options | {
            "alluxio.underfs.s3.endpoint": self.recorder.endpoint,
            "alluxio.underfs.object.store.hedging.enabled": "false",
        }
        self.fs.mount(self.top, f"s3://{self.name}/", shared=True, properties=properties)
        self.until_answering()

    def reader(self, **properties: str) -> FileSystem:
        """A new client, which has no grudge against a worker that was away."""
        user = {"alluxio.security.login.username": self.name, "alluxio.user.file.prefetch.size": "0"}
        return FileSystem(properties=self.servers.client | REMOTE | user | properties)

    def put(self, folder: str, count: int, length: int = LENGTH) -> list[str]:
        for path in (paths := [f"{self.top}/{folder}/{number * 7919 % 1009}" for number in range(count)]):
            self.contents[path] = path.encode().ljust(length, b".")
            self.service.put(self.name, path.removeprefix(f"{self.top}/"), self.contents[path])
        return paths

    def until_answering(self) -> None:
        """Wait until the workers have their leases, and nothing is under way."""
        paths = self.put(f"probe/{len(self.contents)}", 8 * len(self.servers.workers) - 7)
        with self.reader(**{"alluxio.security.login.username": "probe"}) as fs:
            wait_until(lambda: all(at_worker(fs, path, FETCHES) for path in paths), what="leases")

    def epoch(self, paths: list[str]) -> Counter[str]:
        """Read files until they are cached, and return the requests to the bucket."""
        self.requests()
        with self.reader() as fs:
            for path in paths:
                with fs.open_file(path) as file:
                    assert file.read() == self.contents[path]
            wait_until(lambda: all((hit := at_worker(fs, path)) and hit.is_cached for path in paths), what="caching")
        print(requests := self.requests())
        return Counter(request.split()[0] for request in requests if request != "GET ")  # that names no object

    def inode_count(self) -> float:
        return metric(self.master, "Master_TotalPaths")

    def figures(self, table: str, name: str) -> list[tuple[int, int, int]]:
        rows = self.fs._run(cache_use.ask(self.fs._core.context.master, waits_for_census=True))[table]
        return [(row["missBytes"], row["hitBytes"], row["cachedBytes"]) for row in rows if row["name"] == name]


def at_worker(fs: FileSystem, path: str, flags: int = 0) -> Any:
    return fs._run(fs._core.context.hits.look_up(path, WITH_STATUS | flags))


@pytest.fixture
def bucket(shared: Front) -> Bucket:
    return Bucket(shared)


def test_a_damaged_object_is_mended_and_counted_without_an_inode(bucket: Bucket) -> None:
    """The leader cannot name its bucket, so the reader would fail; and `top` would show a data set as "other"."""
    paths, before = bucket.put("set", 3), bucket.inode_count()
    assert (bucket.epoch(paths), bucket.epoch(paths)) == ({"GET": 3}, {})
    for table, name in (("folders", f"{bucket.top}/set"), ("users", bucket.name)):
        wait_until(lambda: bucket.figures(table, name) == [(3 * LENGTH,) * 3], what=table)  # noqa: B023
    with bucket.reader() as fs:
        file = bucket.servers.tier / str(at_worker(fs, paths[0]).message.blockIds[0])
    with file.open("r+b") as opened:
        opened.write(b"damage")
    assert bucket.epoch(paths) == {"GET": 1}
    assert file.read_bytes() == bucket.contents[paths[0]]
    assert bucket.inode_count() <= before + 2  # the reader of the damaged one may ask the leader


@pytest.mark.full
def test_a_quota_counts_the_objects_from_before_and_after_it(bucket: Bucket) -> None:
    paths, quotas, team = bucket.put("team/deep", 10), bucket.fs.quotas, f"{bucket.top}/team"

    def cached(name: str) -> int:
        return sum(quota.cached_bytes for quota in quotas.all() if quota.name == name)

    bucket.epoch(paths[:5])
    quotas.set(folder=team, cached="1MB")
    before = bucket.inode_count()
    wait_until(lambda: cached(team) == 5 * LENGTH, what="the earlier objects")
    bucket.epoch(paths + bucket.put("other", 2))
    wait_until(lambda: (cached(team), cached(bucket.name)) == (10 * LENGTH, 12 * LENGTH), what="all objects")
    assert bucket.inode_count() == before
    quotas.remove(folder=team)


@pytest.mark.full
def test_restarts_fetch_nothing_and_lease_nothing(bucket: Bucket) -> None:
    paths, worker = bucket.put("set", 40), bucket.servers.worker
    assert bucket.epoch(paths) == {"GET": 40}
    before, leased = bucket.inode_count(), metric(bucket.master, "Master_LeasedStatuses")
    assert worker.stop() == 0
    worker.start()
    bucket.until_answering()
    assert bucket.epoch(paths) == {}
    bucket.epoch(later := bucket.put("later", 5))
    saved = [file for file in bucket.servers.tier.glob(".saved/object*") if file.name != "objects.new"]
    wait_until(lambda: any(later[-1].encode() in file.read_bytes() for file in saved), what="the log")
    worker.kill()
    worker.start()
    bucket.until_answering()
    requests = bucket.epoch(paths + later)
    assert requests.keys() <= {"HEAD", "LIST"} and requests.total() < 15, requests
    assert bucket.inode_count() <= before + 2  # the folders that were listed
    assert metric(bucket.master, "Master_LeasedStatuses") < leased + 20
    wait_until(lambda: [row[2] for row in bucket.figures("folders", f"{bucket.top}/set")] == [40 * LENGTH])
    assert metric(bucket.master, "Master_UniqueBlocks") >= 45


@pytest.mark.full
def test_a_host_joins_gets_replicas_and_leaves(bucket: Bucket) -> None:
    """With it, half of the ids that the first worker has in stock belong to another worker than their paths."""
    paths, servers = bucket.put("set", 30), bucket.servers
    bucket.epoch(paths)
    second = servers.add_worker(WORKER | {"alluxio.locality.node": "second"})
    bucket.until_answering()
    before, port = bucket.inode_count(), int(second.properties["alluxio.worker.rpc.port"])
    requests = bucket.epoch(paths)
    with bucket.reader() as fs:
        moved = [one for one in paths if at_worker(fs, one).status.blocks[0].locations[0].address.rpc_port == port]
    assert requests == {"GET": len(moved)}
    bucket.epoch(large := bucket.put("large", 16, 3 << 19))
    assert bucket.epoch(large) == {}
    assert bucket.inode_count() <= before + 1  # a folder that was listed
    before = bucket.inode_count()

    def has_replica(fs: FileSystem, path: str) -> bool:
        assert all(fs.read_bytes(path) == bucket.contents[path] for _ in range(10))
        return bool(hit := at_worker(fs, path)) and len(hit.status.blocks[0].locations) == 2

    near, hot = [path for path in paths if path not in moved][:2]
    with bucket.reader() as fs:
        wait_until(lambda: has_replica(fs, hot), what="a replica of the hot file")
    with bucket.reader(**{"alluxio.locality.node": "second", "alluxio.user.file.passive.cache.enabled": "true"}) as fs:
        assert fs.read_bytes(near) == bucket.contents[near]
        wait_until(lambda: (hit := at_worker(fs, near)) and len(hit.status.blocks[0].locations) == 2, what="a copy")
    assert (bucket.requests(), bucket.inode_count()) == ([], before + 3)

    # A reader that has given up on the owner of a file asks a worker for which the leader does not know its id yet.
    async def read_elsewhere(fs: FileSystem, status: FileInfo) -> bytes:
        sources = FileSources(fs._core.context, status, "CACHE")
        sources.failed.add(status.blocks[0].locations[0].address)
        read = sources.read_at(0, 100)
        try:
            return bytes(await read.read(100))
        finally:
            await read.close()

    with bucket.reader() as fs:
        assert fs._run(read_elsewhere(fs, at_worker(fs, large[0]).status)) == bucket.contents[large[0]][:100]

    removal = servers.alluxio("process", "remove-worker", f"{cluster.HOST}:{port}")
    assert (removal.returncode, second.stop()) == (0, 0), removal
    servers.workers.remove(second)
    assert bucket.epoch(paths) == {}
