"""One of two workers is paused: like one whose host has lost power, it answers nothing and breaks no connection."""

from __future__ import annotations

import asyncio
import contextlib
import json
import os
import random
import signal
import urllib.request
from collections.abc import AsyncIterator, Iterator, Sequence
from typing import Any

import pytest

from pyalluxio import FileSystem
from pyalluxio.client import AsyncFileSystem, hits, silent_workers
from pyalluxio.client.file_info import WorkerInfo
from pyalluxio.client.policy import Locality, Policy
from pyalluxio.client.write import small
from pyalluxio.errors import Unavailable
from pyalluxio.fsspec import AlluxioFileSystem
from tests.support.e2e import cluster
from tests.support.e2e.cluster import Cluster
from tests.support.scale import sample
from tests.support.waiting import until, until_answered, wait_until

pytestmark = pytest.mark.e2e

LARGE = random.Random(4).randbytes(20 << 20)  # more than the buffers of a connection take
SMALL = LARGE[:1000]
# The client's own limits are 3 and 30 minutes.
WITHIN_S = 90
STREAMS = {"alluxio.user.short.circuit.enabled": "false"}
REPORTS_SOON = {"alluxio.user.metrics.heartbeat.interval": "100ms"}


class FirstWorker(Policy):
    """Takes the worker that is paused whenever it is offered."""

    def __init__(self, served: Cluster) -> None:
        self.port = int(served.worker.properties["alluxio.worker.rpc.port"])

    def pick(self, candidates: Sequence[WorkerInfo], locality: Locality) -> WorkerInfo:
        return min(candidates, key=lambda worker: worker.address.rpc_port != self.port)


@pytest.fixture(scope="module")
def served(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    with cluster.running(tmp_path_factory.mktemp("cluster"), workers=2, worker={cluster.PROCESSES: "1"}) as running:
        yield running


@pytest.fixture
async def fs(served: Cluster, monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[AsyncFileSystem]:
    monkeypatch.setattr(silent_workers, "ASK_AFTER_S", 0.3)
    monkeypatch.setattr(silent_workers, "ANSWERS_WITHIN_S", 1.5)
    properties = {**served.client, **STREAMS, "alluxio.user.hedging.enabled": "false"}
    async with await AsyncFileSystem.connect(properties=properties) as files:
        await files.write_bytes("/connected", SMALL, overwrite=True, policy=FirstWorker(served))
        yield files


@contextlib.contextmanager
def paused(served: Cluster) -> Iterator[None]:
    os.kill(served.worker.pid, signal.SIGSTOP)
    try:
        yield
    finally:
        os.kill(served.worker.pid, signal.SIGCONT)


async def is_on_first(served: Cluster, fs: AsyncFileSystem, path: str) -> bool:
    [block] = (await fs.get_status(path)).blocks
    return [location.address.rpc_port for location in block.locations] == [FirstWorker(served).port]


async def until_asked(fs: AsyncFileSystem, monkeypatch: pytest.MonkeyPatch, times: int) -> None:
    """Wait until a step has found its worker silent so often, and has gone on waiting."""
    reasons: list[str] = []
    monkeypatch.setattr(fs.context, "report_wait", lambda path, reason, *_: reasons.append(reason))
    await until(lambda: sum("does not answer" in reason for reason in reasons) >= times, WITHIN_S)


@pytest.mark.parametrize("data", [b"", SMALL, LARGE[:300_000], LARGE], ids=["empty", "small", "buffered", "large"])
@pytest.mark.parametrize("write_type", sample(["MUST_CACHE", "CACHE_THROUGH"], "CACHE_THROUGH"))
async def test_a_write_goes_on_with_the_other_worker(
    served: Cluster, fs: AsyncFileSystem, write_type: str, data: bytes
) -> None:
    path = f"/{write_type}-{len(data)}"
    with paused(served):
        async with asyncio.timeout(WITHIN_S):
            await fs.write_bytes(path, data, write_type=write_type, policy=FirstWorker(served))
            assert await fs.read_bytes(path) == data
    assert write_type == "MUST_CACHE" or (served.ufs / path[1:]).read_bytes() == data


async def test_it_gets_no_new_files_until_it_answers_again(served: Cluster, fs: AsyncFileSystem) -> None:
    """A writer that cannot start over would be stuck there."""
    wanted: dict[str, Any] = {"policy": FirstWorker(served), "overwrite": True, "write_type": "MUST_CACHE"}

    async def goes_to_first() -> bool:
        async with await fs.create_file("/streamed", **wanted) as file:
            await file.write(LARGE[: 1 << 20])
        return await is_on_first(served, fs, "/streamed")

    async with asyncio.timeout(WITHIN_S):
        with paused(served):
            await fs.write_bytes("/noticed", SMALL, **wanted)
            assert not await goes_to_first()
        await until_answered(goes_to_first, WITHIN_S)


async def test_a_new_client_does_not_wait_for_it_once_the_leader_misses_it(
    served: Cluster, fs: AsyncFileSystem, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Data loaders start new processes in each epoch. Here they have neither hedges nor the time to find out."""
    paths = [f"/epoch{number}" for number in range(8)]
    for path in paths:
        await fs.write_bytes(path, SMALL, write_type="CACHE_THROUGH", policy=FirstWorker(served))
    monkeypatch.setattr(silent_workers, "ASK_AFTER_S", 10 * WITHIN_S)
    monkeypatch.setattr(silent_workers, "ANSWERS_WITHIN_S", 10 * WITHIN_S)
    monkeypatch.setattr(hits, "TIMEOUT_S", 10 * WITHIN_S)
    monkeypatch.setattr(hits, "FIRST_LIST_WAIT_S", WITHIN_S)
    properties = {**served.client, **STREAMS, "alluxio.user.hedging.enabled": "false"}

    async def is_missed() -> bool:
        return any(worker.is_silent for worker in await fs.workers())

    async with asyncio.timeout(WITHIN_S), await AsyncFileSystem.connect(properties=properties) as new:
        with paused(served):
            await until_answered(is_missed, WITHIN_S)
            assert await asyncio.gather(*map(new.read_bytes, paths)) == [SMALL] * len(paths)
            await new.write_bytes("/checkpoint", SMALL, write_type="CACHE_THROUGH", policy=FirstWorker(served))
            async with await new.create_file("/log", write_type="CACHE_THROUGH", policy=FirstWorker(served)) as file:
                await file.write(LARGE[: 1 << 20])
        await until(lambda: not any(new.context.silent.is_suspect(each.address) for each in new.context.workers_known))
    for path in paths:
        [block] = (await fs.get_status(path)).blocks
        assert FirstWorker(served).port in [location.address.rpc_port for location in block.locations]


@pytest.mark.parametrize("write_type", ["THROUGH", "CACHE_THROUGH"])
async def test_a_reader_learns_that_its_file_has_left_the_storage(served, fs, write_type):
    """After the other worker had not found it, the reader waited three minutes for the silent one."""
    path = f"/deleted-{write_type}"
    await fs.write_bytes(path, LARGE[: 2 << 20], write_type=write_type, policy=FirstWorker(served))
    async with await fs.open_file(path) as file:
        (served.ufs / path[1:]).unlink()
        with paused(served), pytest.raises(FileNotFoundError):
            async with asyncio.timeout(WITHIN_S):
                await file.pread(1 << 20, 1000)


@pytest.mark.parametrize("is_positioned", [False, True])
async def test_a_stored_file_is_read_through_the_other_worker(
    served: Cluster, fs: AsyncFileSystem, is_positioned: bool
) -> None:
    path = f"/stored-{is_positioned}"
    await fs.write_bytes(path, LARGE, write_type="CACHE_THROUGH", policy=FirstWorker(served))
    assert await is_on_first(served, fs, path)
    async with await fs.open_file(path) as file:
        assert await file.read(10) == LARGE[:10]
        with paused(served):
            async with asyncio.timeout(WITHIN_S):
                assert await (file.pread(10, len(LARGE)) if is_positioned else file.read()) == LARGE[10:]
    assert fs.context.silent.hedges.sent == 0


@pytest.mark.parametrize("way", ["small", "stream", "short circuit", "many", "fsspec"])
async def test_a_hedge_reads_the_storage_and_leaves_no_second_copy(
    served: Cluster, fs: AsyncFileSystem, monkeypatch: pytest.MonkeyPatch, way: str
) -> None:
    """A pause of two seconds is over long before its worker counts as silent."""
    path, data = f"/hedged-{way}", LARGE if way == "stream" else SMALL
    await fs.write_bytes(path, data, write_type="CACHE_THROUGH", policy=FirstWorker(served))
    monkeypatch.setattr(silent_workers, "ASK_AFTER_S", 10 * WITHIN_S)
    properties = {**served.client, **({} if way == "short circuit" else STREAMS)}
    won_before = hedges_won(served)

    def read() -> bytes:
        if way == "fsspec":
            spec = AlluxioFileSystem(properties=properties | REPORTS_SOON, skip_instance_cache=True)
            with paused(served):
                content = spec.cat_file(path)
            wait_until(lambda: hedges_won(served) > won_before, WITHIN_S)
            return bytes(content)
        if way == "many":
            with FileSystem(properties=properties) as client:
                client.write_bytes(f"{path}2", data, write_type="CACHE_THROUGH", policy=FirstWorker(served))
                with paused(served):
                    [content] = set(client.read_many([path, f"{path}2"]))
                return bytes(content)
        with (
            FileSystem(properties=properties) as client,
            client.open_file(path, status=client.get_status(path)) as file,
        ):
            # By its status, since a small file would come with its open.
            first = file.read(10 if way == "stream" else 0)
            with paused(served):
                return first + file.read()

    assert await asyncio.wait_for(asyncio.to_thread(read), WITHIN_S) == data
    assert hedges_won(served) > won_before
    assert await is_on_first(served, fs, path)


def hedges_won(served: Cluster) -> int:
    url = f"http://127.0.0.1:{served.master.properties['alluxio.master.web.port']}/metrics/json"
    with urllib.request.urlopen(url, timeout=WITHIN_S) as answer:
        return int(json.load(answer)["counters"]["Cluster.HedgedReadsWon"]["count"])


async def test_steps_that_only_it_can_do_wait_for_it(
    served: Cluster, fs: AsyncFileSystem, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A long pause must not end a stream whose beginning is there, or the read of an only copy."""
    file = await fs.create_file("/only", write_type="MUST_CACHE", policy=FirstWorker(served))
    await file.write(LARGE)
    with paused(served):
        closing = asyncio.ensure_future(file.close())
        await until_asked(fs, monkeypatch, 2)
    await closing
    with paused(served):
        reading = asyncio.ensure_future(fs.read_bytes("/only"))
        await until_asked(fs, monkeypatch, 2)
    assert await reading == LARGE


async def test_a_reader_finds_that_its_file_has_been_persisted(served, fs):
    """It knew only the status from its open, and so waited three minutes for bytes that the storage had."""
    await fs.write_bytes("/persisted", LARGE, write_type="MUST_CACHE", policy=FirstWorker(served))

    async def is_persisted():
        return (await fs.get_status("/persisted")).is_persisted

    async with await fs.open_file("/persisted") as file:
        await fs.persist("/persisted")
        await until_answered(is_persisted, WITHIN_S)
        with paused(served):
            async with asyncio.timeout(WITHIN_S):
                assert await file.read() == LARGE


async def test_a_file_that_it_was_asked_to_store_replaces_no_newer_one(
    served: Cluster, fs: AsyncFileSystem, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The other worker takes over, and the first one still has the call when it wakes up."""
    put_file, calls = small.put_file, []

    async def put_to_a_paused_worker(channel: Any, command: Any, *arguments: Any) -> Any:
        if not calls:
            pause.enter_context(paused(served))
        calls.append(command.create_ufs_file_options.file_id)
        return await put_file(channel, command, *arguments)

    monkeypatch.setattr(small, "put_file", put_to_a_paused_worker)
    with contextlib.ExitStack() as pause:
        await fs.write_bytes("/p", SMALL, write_type="CACHE_THROUGH", policy=FirstWorker(served))
        assert calls == [(await fs.get_status("/p")).file_id] * 2
        await fs.write_bytes("/p", b"newer", write_type="CACHE_THROUGH", overwrite=True)

    async def is_back() -> bool:
        await fs.write_bytes("/q", SMALL, write_type="CACHE_THROUGH", overwrite=True, policy=FirstWorker(served))
        return await is_on_first(served, fs, "/q")

    await until_answered(is_back, WITHIN_S)
    assert (served.ufs / "p").read_bytes() == b"newer"


async def test_it_is_the_last_resort_when_the_other_worker_fails(
    served: Cluster, fs: AsyncFileSystem, monkeypatch: pytest.MonkeyPatch
) -> None:
    """It may have woken up since it was last asked."""
    monkeypatch.setattr(silent_workers.SilentWorkers, "_ask_again", lambda *_: None)
    with paused(served):
        await fs.write_bytes("/before", SMALL, policy=FirstWorker(served))
    served.workers[1].kill()
    try:
        async with await fs.create_file("/after", write_type="MUST_CACHE") as file:
            await file.write(SMALL)
        assert await is_on_first(served, fs, "/after")
    finally:
        served.workers[1].start()


async def test_a_write_returns_to_a_worker_whose_fault_has_passed(
    served: Cluster, fs: AsyncFileSystem, monkeypatch: pytest.MonkeyPatch
) -> None:
    """In an outage of the bucket, all others fail. The write must not then wait minutes for the silent one."""
    put, faults, second = small.put_block, [Unavailable("S3 cannot be reached.")], FirstWorker(served)
    second.port = int(served.workers[1].properties["alluxio.worker.rpc.port"])

    async def fail_once(*arguments: Any, **options: Any) -> Any:
        if faults:
            raise faults.pop()
        return await put(*arguments, **options)

    monkeypatch.setattr(small, "put_block", fail_once)
    with paused(served):
        async with asyncio.timeout(WITHIN_S):
            await fs.write_bytes("/passed", SMALL, write_type="MUST_CACHE", policy=second)
    assert not faults
    assert await fs.read_bytes("/passed") == SMALL


async def test_the_next_block_of_a_stream_waits_for_it_if_the_other_worker_has_failed(
    served: Cluster, fs: AsyncFileSystem, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Such a file cannot try the other one again, so leaving would only fail it."""
    async with await fs.create_file("/stream", policy=(first := FirstWorker(served))) as file:
        placement, is_awake = file._attempt.workers, asyncio.Event()
        placement.failed |= {each.address for each in await fs.workers() if each.address.rpc_port != first.port}
        with paused(served):
            opening = asyncio.ensure_future(placement.open(lambda _: is_awake.wait(), 1, survives_restart=False))
            await until_asked(fs, monkeypatch, 2)
        is_awake.set()
        assert await opening


async def test_a_caller_that_gives_up_gets_its_own_error(served: Cluster, fs: AsyncFileSystem) -> None:
    with paused(served), pytest.raises(TimeoutError):
        async with asyncio.timeout(0.8):
            await fs.write_bytes("/impatient", SMALL, policy=FirstWorker(served))
