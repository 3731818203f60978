"""What calls cost on three masters, in counts that do not depend on the machine; and the calls for many files."""

from __future__ import annotations

import asyncio
import random
import re
import urllib.request
from collections import Counter
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path
from typing import Any

import numpy as np
import pyarrow as pa
import pytest

from pyalluxio import FileSystem
from pyalluxio.client.read.block_sources import LOCAL_BLOCKS_OPEN_MAX, TURNS_MAX, WorkerSource
from pyalluxio.errors import AlreadyExists, InvalidArgument
from pyalluxio.wire.client.channel import Channel
from pyalluxio.wire.links.direct_link import CALLS_BEFORE_LINK, Connection
from tests.support.e2e import mounted, proxy, quorum
from tests.support.e2e.cluster import HOST, Cluster
from tests.support.e2e.uploads import upload
from tests.support.storage.generated_bucket import Folder, content, generated_bucket
from tests.support.storage.s3_server import s3_server
from tests.support.waiting import wait_until

pytestmark = pytest.mark.e2e

CALLS = 50


@pytest.fixture(scope="module")
def served(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    """Three masters, of which `master` leads, and a worker."""
    folder = tmp_path_factory.mktemp("costs")
    with quorum.running(folder) as masters:
        defaults = {"alluxio.user.file.writetype.default": "MUST_CACHE"}  # persisting has commits of its own
        cluster = Cluster(folder, masters.client | defaults, asyncio.run(masters.leader()))
        worker = cluster.add_worker()
        try:
            yield cluster
        finally:
            worker.stop()


@pytest.fixture(scope="module")
def fs(served: Cluster) -> Iterator[FileSystem]:
    with served.file_system() as files:
        files.write_bytes("/small", bytes(4096))
        for number in range(2 * CALLS_BEFORE_LINK):
            files.write_bytes(f"/first{number}", b"x")
        yield files


def metrics_page(served: Cluster) -> str:
    port = served.master.properties["alluxio.master.web.port"]
    with urllib.request.urlopen(f"http://{HOST}:{port}/metrics/prometheus/", timeout=30) as page:
        return str(page.read().decode())


def metric(served: Cluster, name: str, absent: float | None = None, page: str = "") -> float:
    found = re.findall(rf"^{re.escape(name)} (\S+)", page or metrics_page(served), re.MULTILINE)
    return float(found[0]) if found or absent is None else absent


@pytest.fixture
def sent(served: Cluster, monkeypatch: pytest.MonkeyPatch) -> Counter[str]:
    """The calls of this process by their names; those that are not direct calls begin with `gRPC:`."""
    sent: Counter[str] = Counter()
    stub, direct = Channel._stub, Connection.call
    own = f"{served.client} {HOST}:{served.worker.properties['alluxio.worker.rpc.port']}"

    def counted_stub(channel: Channel, rpc: Any) -> Any:
        # The cached clients of fsspec may still be logging in at the cluster of an earlier test.
        if rpc.name != "authenticate" or channel.address in own:
            sent[f"gRPC:{rpc.name}"] += 1
        return stub(channel, rpc)

    monkeypatch.setattr(Channel, "_stub", counted_stub)
    monkeypatch.setattr(
        Connection, "call", lambda self, rpc, *more: sent.update([rpc.name]) or direct(self, rpc, *more)
    )
    return sent


def per_call(sent: Counter[str]) -> Counter[str]:
    return +Counter({name: round(count / CALLS) for name, count in sent.items()})


def write_in_a_block(fs: FileSystem, path: str, data: bytes = b"x", **options: Any) -> None:
    with fs.create_file(path, **options) as file:
        file.write(data)


@pytest.mark.parametrize(
    ("call", "commits", "requests"),
    [
        pytest.param(lambda fs, n: fs.create_directory(f"/d{n}"), 1, "CreateDirectory", id="mkdir"),
        pytest.param(lambda fs, n: fs.write_bytes(f"/f{n}", b"x"), 1, "CreateFile PutBlock CompleteFile", id="write"),
        pytest.param(
            lambda fs, n: fs.write_bytes("/first0", b"x", overwrite=True),
            1,
            "CreateFile PutBlock CompleteFile",
            id="overwrite",
        ),
        pytest.param(
            lambda fs, n: fs.write_bytes(f"/t{n}", b"x", write_type="CACHE_THROUGH"),
            2,
            "CreateFile PutFile CompleteFile",
            id="write through",
        ),
        pytest.param(
            lambda fs, n: fs.write_bytes(f"/o{n}", b"x", write_type="CACHE_THROUGH", overwrite=True),
            2,
            "CreateFile PutFile CompleteFile",
            id="write through, may replace",
        ),
        pytest.param(
            lambda fs, n: fs.write_bytes(f"/s{n}", b"x", write_type="THROUGH"),
            2,
            "CreateFile PutFile CompleteFile",
            id="only stored",
        ),
        pytest.param(
            lambda fs, n: write_in_a_block(fs, f"/u{n}"), 2, "CreateFile PutBlock CompleteFile", id="unknown length"
        ),
        pytest.param(
            lambda fs, n: write_in_a_block(fs, "/first1", overwrite=True),
            2,
            "CreateFile PutBlock CompleteFile",
            id="unknown length, overwrite",
        ),
        pytest.param(
            lambda fs, n: write_in_a_block(fs, f"/v{n}", write_type="CACHE_THROUGH"),
            3,
            "CreateFile PutFile CompleteFile",
            id="unknown length, write through",
        ),
        pytest.param(
            lambda fs, n: fs.write_bytes(f"/b{n}", bytes(1 << 19)),
            2,
            "CreateFile gRPC:CreateLocalBlock CompleteFile",
            id="block",
        ),
    ],
)
def test_commits_and_round_trips(
    served: Cluster,
    fs: FileSystem,
    sent: Counter[str],
    call: Callable[[FileSystem, int], object],
    commits: int,
    requests: str,
) -> None:
    """Rounded, since masters and clients also have work of their own now and then."""
    before = metric(served, "alluxio_journal_commit_seconds_count")
    for number in range(CALLS):
        call(fs, number)
    assert round((metric(served, "alluxio_journal_commit_seconds_count") - before) / CALLS) == commits
    assert per_call(sent) == Counter(requests.split())


def leaders_costs(served: Cluster, write: Callable[[int], object]) -> Counter[str]:
    """Return the leader's commits and calls for each of some writes."""
    calls = (
        "CreateFile GetNewBlockIdForFile GetUfsInfo CommitBlock CompleteFile Rename GetStatus CheckAccess SetAttribute"
    )
    names = {name: f'alluxio_rpc_seconds_count{{method="{name}"}}' for name in calls.split()}
    names["commit"] = "alluxio_journal_commit_seconds_count"

    def counts() -> Counter[str]:
        page = metrics_page(served)
        return Counter({name: int(metric(served, full, 0, page)) for name, full in names.items()})

    before = counts()
    for number in range(CALLS):
        write(number)
    return per_call(counts() - before)


ONE_FILE = {
    "MUST_CACHE": Counter(commit=1, CreateFile=1, CommitBlock=1, CompleteFile=1),
    "CACHE_THROUGH": Counter(commit=2, CreateFile=1, CommitBlock=1, CompleteFile=1, GetUfsInfo=1),
}


def test_a_stream_to_a_bucket_costs_the_leader_what_a_small_file_does(served: Cluster, fs: FileSystem) -> None:
    """Above 256 kB, a file took two more calls and two more commits."""
    with s3_server() as service:
        fs.mount("/streams", f"s3://{service.new_bucket()}/", properties=service.options)
        write = partial(write_in_a_block, fs, data=bytes(300_000), write_type="CACHE_THROUGH")
        assert leaders_costs(served, lambda n: write(f"/streams/{n}")) == ONE_FILE["CACHE_THROUGH"] + Counter(commit=1)
        assert all(status.blocks[0].locations for status in fs.list_status("/streams"))
        fs.unmount("/streams")


@pytest.mark.parametrize("write_type", ONE_FILE)
def test_a_put_costs_the_leader_no_more(served: Cluster, tmp_path: Path, write_type: str) -> None:
    with proxy.running(tmp_path, served.client, properties={"alluxio.proxy.s3.writetype": write_type}) as endpoint:
        s3 = endpoint.s3()
        s3.create_bucket(Bucket=(bucket := f"put-{write_type[:4].lower()}"))
        assert (
            leaders_costs(served, lambda n: s3.put_object(Bucket=bucket, Key=f"{n}", Body=b"x")) == ONE_FILE[write_type]
        )


def test_a_passed_part_takes_one_commit(served: Cluster, fs: FileSystem, tmp_path: Path) -> None:
    """The leader's time for each part limits the uploads of a whole cluster. High numbers are not cached."""
    with s3_server() as service, proxy.running(tmp_path, served.client) as endpoint:
        bucket = service.new_bucket()
        fs.mount("/parts", f"s3://{bucket}/", properties=service.options)
        s3, data = endpoint.s3(), bytes(100_000)
        named = upload(s3, "parts", "k", {1: data})
        del named["MultipartUpload"]
        cached = leaders_costs(served, lambda n: s3.upload_part(**named, PartNumber=2 + n, Body=data))
        assert cached == Counter(commit=1, CreateFile=1, CommitBlock=1, CompleteFile=1)
        uncached = leaders_costs(served, lambda n: s3.upload_part(**named, PartNumber=9000 + n, Body=data))
        assert uncached == Counter(commit=1, CreateFile=1, CompleteFile=1)
        assert len(s3.list_parts(**named)["Parts"]) == 1 + 2 * CALLS
        s3.abort_multipart_upload(**named)
        wait_until(lambda: not service.unfinished_uploads(bucket), 60)
        fs.unmount("/parts")


@mounted.needs_fuse
@pytest.mark.parametrize("write_type", ONE_FILE)
def test_a_mount_adds_a_lookup_and_a_commit(served: Cluster, tmp_path: Path, write_type: str) -> None:
    with mounted.host(tmp_path, served.client) as host:
        options = f"write_type={write_type},attr_timeout=600,entry_timeout=600"  # or each second would add lookups
        (folder := host.mount(options).here / write_type).mkdir()
        costs = leaders_costs(served, lambda n: (folder / f"{n}").write_bytes(b"x"))
        assert costs == ONE_FILE[write_type] + Counter(commit=1, GetStatus=1)
        if write_type == "MUST_CACHE":  # otherwise this storage has to rename a file
            costs = leaders_costs(served, lambda n: (folder / f"{n}").write_bytes(b"y"))
            assert (costs["commit"], costs["Rename"]) == (2, 0)


@pytest.mark.full
@pytest.mark.parametrize(("write_type", "commits"), [("MUST_CACHE", 1), ("ASYNC_THROUGH", 1), ("CACHE_THROUGH", 3)])
def test_commits_that_complete_an_upload(
    served: Cluster, fs: FileSystem, tmp_path: Path, write_type: str, commits: int
) -> None:
    """An upload may have 10,000 parts. One more commit deletes them afterwards; the object does not depend on it."""
    properties = {
        "alluxio.proxy.s3.complete.multipart.upload.min.part.size": "1",
        "alluxio.proxy.s3.writetype": write_type,
        "alluxio.user.file.persistence.initial.wait.time": "1h",  # persisting has commits of its own
    }
    with proxy.running(tmp_path, served.client, properties=properties) as endpoint:
        s3, counts = endpoint.s3(), []
        s3.create_bucket(Bucket=(bucket := write_type.lower().replace("_", "-")))
        for key in "abc":
            named = upload(s3, bucket, key, {number: bytes([number]) for number in range(1, 21)})
            before = metric(served, "alluxio_journal_commit_seconds_count")
            s3.complete_multipart_upload(**named)
            counts.append(metric(served, "alluxio_journal_commit_seconds_count") - before)
    assert fs.read_bytes(f"/{bucket}/c") == bytes(range(1, 21))
    assert min(counts) == commits + 1


def test_small_reads_from_another_host_need_no_call(served: Cluster, fs: FileSystem, sent: Counter[str]) -> None:
    data = random.Random(1).randbytes(1 << 20)
    fs.write_bytes("/far", data, block_size_bytes=300_000)
    with served.file_system(user_short_circuit_enabled="false") as far, far.open_file("/far") as file:
        assert file.pread(299_990, 20) == data[299_990:300_010]
        wait_until(lambda: far._run(far._core.context.hits.look_up("/small", 0)), what="a lease")
        sent.clear()
        for offset in range(0, 1000 * CALLS, 1000):
            assert (far.read_bytes("/small"), file.pread(offset, 4096)) == (bytes(4096), data[offset : offset + 4096])
        assert not per_call(sent)
        assert file.read() == data


def test_random_reads_of_many_local_blocks_need_no_calls(
    fs: FileSystem, sent: Counter[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    """Beyond the blocks that stay open, each read locked one on the worker. Parallel reads share one place."""
    size, count = 200_000, LOCAL_BLOCKS_OPEN_MAX + 8
    data = random.Random(2).randbytes(size * count)
    fs.write_bytes("/wide", data, block_size_bytes=size)
    monkeypatch.setattr("pyalluxio.client.read.block_folders.OPEN_BYTES_MAX", size)  # as with blocks of the usual size
    monkeypatch.delattr("pyalluxio.client.read.failover.BlockRead._recover")
    offsets = [size * number for number in range(count)]
    with fs.open_file("/wide") as file, ThreadPoolExecutor(8) as threads:
        assert all(file.pread(offset, 10) == data[offset : offset + 10] for offset in offsets)
        sent.clear()
        assert all(file.pread(offset, 10) == data[offset : offset + 10] for offset in offsets * 10)
        assert sent["gRPC:OpenLocalBlock"] < count  # the reports of blocks that were read, one each second
        for offset in offsets[-4:] * TURNS_MAX * 2:
            file.pread(offset, 10)
        assert all(file._core.bytes_now(offset, 10) for offset in offsets[-4:]), "blocks in use stay open"
        assert all(threads.map(lambda offset: file.pread(offset, size) == data[offset : offset + size], offsets * 10))


@pytest.mark.full
def test_a_worker_commits_small_blocks_by_direct_calls(served: Cluster, fs: FileSystem) -> None:
    """With the client's two, a master gets three calls for each file."""
    before = metric(served, "alluxio_rpc_direct_calls_total")
    for number in range(CALLS):
        fs.write_bytes(f"/direct{number}", b"x")
    assert metric(served, "alluxio_rpc_direct_calls_total") - before > 2.5 * CALLS


def test_small_files_are_persisted_without_a_call_for_each(served: Cluster, fs: FileSystem) -> None:
    paths = [f"/stored/{number}" for number in range(CALLS)]
    fs.write_many({path: path.encode() for path in paths}, recursive=True, write_type="ASYNC_THROUGH")
    wait_until(lambda: all(file.is_persisted for file in fs.list_status("/stored")), 60)
    assert metric(served, 'alluxio_rpc_seconds_count{method="GetFileInfo"}', absent=0) == 0
    stored = [Path(file.ufs_path).read_text() for file in fs.list_status("/stored")]
    assert sorted(stored) == sorted(paths)


@pytest.mark.parametrize("data", [b"", b"ab", b"abcd"])
def test_a_file_of_another_length_than_announced_is_discarded(fs: FileSystem, data: bytes) -> None:
    """The master has recorded the length, and would complete a file whose block no worker has."""
    with pytest.raises(InvalidArgument, match="length_bytes=3"), fs.open("/small", "wb", length_bytes=3) as file:
        file.write(data)
    assert fs.read_bytes("/small") == bytes(4096)


def test_many_files_from_a_generator(fs: FileSystem) -> None:
    """Generators read other files, and fill one buffer again and again."""

    def files() -> Iterator[tuple[str, bytearray]]:
        buffer = bytearray(fs.read_bytes("/small")[:1])
        for buffer[0] in range(100):
            yield f"/many/{buffer[0]}", buffer

    fs.write_many(files(), recursive=True)
    assert b"".join(fs.read_many(f"/many/{number}" for number in range(100))) == bytes(range(100))
    with pytest.raises(AlreadyExists, match="/many/7"):
        fs.write_many({"/many/before": b"1", "/many/7": b"2", "/many/after": b"3"}, parallel=1)
    assert (fs.exists("/many/before"), fs.read_bytes("/many/7"), fs.exists("/many/after")) == (True, b"\7", False)


def test_reading_into_arrays(fs: FileSystem) -> None:
    numbers = np.arange(3000, dtype="float64")
    fs.write_bytes("/numbers", numbers, block_size_bytes=1000)
    table, buffer = np.empty((20, 50)), pa.allocate_buffer(80)
    with fs.open("/numbers") as file:
        assert file.pread_into(800, table) == table.nbytes
        assert file.pread_into(numbers.nbytes - 16, buffer) == 16
        assert file.pread_into(numbers.nbytes + 1, buffer) == file.tell() == 0
        with pytest.raises(TypeError, match="writable and C-contiguous"):
            file.pread_into(0, table.T)
    assert (table.ravel() == numbers[100:1100]).all()
    assert buffer.to_pybytes()[:16] == numbers[-2:].tobytes()


def test_short_reads_cross_blocks_without_a_retry(fs: FileSystem, monkeypatch: pytest.MonkeyPatch) -> None:
    """The end of each block counted as a failure of its worker, which cost a pause."""
    fs.write_bytes("/streamed", bytes(3000), block_size_bytes=1000, write_type="THROUGH")
    monkeypatch.delattr("pyalluxio.client.read.failover.BlockRead._recover")
    with fs.open_file("/streamed") as file:
        assert [file.read(500) for _ in range(6)] == [bytes(500)] * 6


@pytest.mark.full
def test_a_bucket_is_read_one_block_ahead(fs: FileSystem, monkeypatch: pytest.MonkeyPatch) -> None:
    """Only by a reader that goes on: a look at the header must not fetch a second block."""
    block_bytes, key = 64 << 20, "large/d000/f000000"
    expected = content(key, block_bytes + 1000)
    streams: list[Any] = []
    opened = WorkerSource.open
    monkeypatch.setattr(WorkerSource, "open", lambda self: streams.append(self.what.length) or opened(self))
    with generated_bucket([Folder("large", 1, len(expected))]) as bucket:
        fs.mount("/bucket", bucket.address, read_only=True, properties=bucket.options)
        fs.get_status(f"/bucket/{key}")  # or the open would look it up by a GET
        with fs.open_file(f"/bucket/{key}", read_type="NO_CACHE") as file:
            assert (file.read(10), streams, bucket.counts().reads) == (expected[:10], [10], 1)
        chunk = WorkerSource.read_into
        monkeypatch.setattr(WorkerSource, "read_into", lambda *given: streams.append("chunk") or chunk(*given))
        streams.clear()
        bucket.counts(restart=True)
        is_same = fs.read_bytes(f"/bucket/{key}") == expected
        assert (is_same, streams[:3], streams.count(1000)) == (True, [block_bytes, 1000, "chunk"], 1)
        assert bucket.counts().reads == 16 + 1
        fs.unmount("/bucket")
