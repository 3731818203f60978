"""Further replicas must cost neither a fetch from the storage nor the only copy of another block."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager, closing
from pathlib import Path
from types import SimpleNamespace
from typing import Any, cast

import pytest

from pyalluxio.client.file_info import WorkerAddress, WorkerInfo
from pyalluxio.client.local_copies import UnreportedReads
from pyalluxio.client.read.block_reader import RemoteBlockReader
from pyalluxio.errors import Unavailable
from pyalluxio.ids import BlockId, block_id
from pyalluxio.wire.blocks.frames import data_and_checksum
from pyalluxio.wire.gen import block_worker_pb2 as pb
from pyalluxio.worker.disk.block_io import response_with
from pyalluxio.worker.masters import peer_channels
from pyalluxio.worker.masters.peers import Peers
from pyalluxio.worker.masters.spare_replicas import SpareReplicas
from pyalluxio.worker.rpc import cache_requests
from pyalluxio.worker.rpc.owner_relay import OwnerRelay, Target
from pyalluxio.worker.store import Role, heat
from pyalluxio.worker.store.heat import Heat
from pyalluxio.worker.store.remote_reads import RemoteReads
from pyalluxio.worker.ufs.ufs_blocks import UfsBlockReader
from pyalluxio.worker.ufs.ufs_mounts import UfsMounts
from tests.support.relay import Relay
from tests.support.waiting import until
from tests.support.worker.harness import WorkerUnderTest, running_worker
from tests.support.worker.spare_replicas import DATA, fetched_bytes, load, request_spare, stored

MB = 1 << 20
A, B, C, D = (block_id(number, 0) for number in range(1, 5))


@pytest.fixture(autouse=True)
def _stored_file(tmp_path: Path) -> None:
    (tmp_path / "ufs").mkdir()
    (tmp_path / "ufs" / "file").write_bytes(DATA)


@pytest.fixture
async def holder(tmp_path: Path) -> AsyncIterator[WorkerUnderTest]:
    """A worker that has the blocks A and B."""
    async with running_worker(tmp_path, name="holder") as worker:
        await load(worker, A, B)
        yield worker


@pytest.fixture
async def worker(tmp_path: Path) -> AsyncIterator[WorkerUnderTest]:
    """An empty worker with space for two blocks."""
    async with running_worker(tmp_path, capacity=5 * len(DATA) // 2) as running:
        yield running


def spares(worker: WorkerUnderTest) -> dict[int, bool]:
    """Return for each cached block whether it is a spare replica."""
    return {block.block_id: block.role is Role.REPLICA for block in worker.blocks.store.blocks()}


async def test_a_spare_replica_takes_free_space_and_is_evicted_first(
    holder: WorkerUnderTest, worker: WorkerUnderTest
) -> None:
    await load(worker, C)
    await request_spare(worker, holder, A)
    assert await worker.read_block(A, 0, len(DATA)) == DATA
    await request_spare(worker, holder, B)
    assert spares(worker) == {C: False, A: True}
    await load(worker, D)
    assert spares(worker) == {C: False, D: False}


async def test_a_hot_block_gets_a_replica_in_a_full_cache(holder: WorkerUnderTest, worker: WorkerUnderTest) -> None:
    await load(worker, C, D)
    await request_spare(worker, holder, A, isHot=True)
    assert spares(worker)[A]


async def test_a_spare_replica_is_not_fetched_from_the_storage(
    holder: WorkerUnderTest, worker: WorkerUnderTest, monkeypatch: pytest.MonkeyPatch
) -> None:
    """If an official client asks for it, the block's own worker fetches it, and keeps it as an ordinary block."""
    monkeypatch.setattr(cache_requests, "SPARE_PAUSES_S", (0.0, 0.0))
    await request_spare(worker, holder, C)
    assert (spares(worker), fetched_bytes(holder)) == ({}, 2 * len(DATA))
    await request_spare(worker, holder, C, open_ufs_block_options=stored(holder))
    await until(lambda: C in holder.committed)
    assert (spares(worker), spares(holder)[C]) == ({C: True}, False)
    assert (fetched_bytes(worker), fetched_bytes(holder)) == (0, 3 * len(DATA))


async def test_a_load_makes_a_spare_replica_ordinary(holder: WorkerUnderTest, worker: WorkerUnderTest) -> None:
    await request_spare(worker, holder, A)
    await load(worker, A)
    assert (spares(worker), fetched_bytes(worker)) == ({A: False}, 0)


async def test_the_last_replica_does_not_stay_spare(holder: WorkerUnderTest, worker: WorkerUnderTest) -> None:
    counts = {A: 2, B: 2}

    async def replica_counts(block_ids: Sequence[BlockId]) -> list[int]:
        return [counts[block_ids[0]]]  # as of an official master, which answers for a few at a time

    upkeep = SpareReplicas(worker.blocks.store, cast("Peers", SimpleNamespace(replica_counts=replica_counts)), 0, None)
    for one in (A, B):
        await request_spare(worker, holder, one)
        upkeep.note_spare(one)
    for count, expected in ((2, True), (0, True), (1, False)):
        counts[B] = count
        await upkeep.keep_last_replicas()
        await upkeep.keep_last_replicas()
        assert spares(worker) == {A: True, B: expected}


async def test_a_reader_shares_the_fetch_of_a_load(worker: WorkerUnderTest, monkeypatch: pytest.MonkeyPatch) -> None:
    is_reading, may_read, copy = asyncio.Event(), asyncio.Event(), UfsBlockReader.copy

    async def held(source: UfsBlockReader, *where: Any) -> Any:
        is_reading.set()
        await may_read.wait()
        return await copy(source, *where)

    monkeypatch.setattr(UfsBlockReader, "copy", held)
    loading = asyncio.create_task(load(worker, A))
    await until(is_reading.is_set)
    reading = asyncio.create_task(worker.read_block(A, 0, len(DATA), **stored(worker)))
    await until(lambda: worker.metrics.active_reads or reading.done())
    may_read.set()
    assert await asyncio.gather(loading, reading) == [None, DATA]
    assert fetched_bytes(worker) == len(DATA)


async def test_the_first_reader_of_a_storage_shares_the_fetch_of_a_load(
    worker: WorkerUnderTest, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Both wait for the master's record of the mount. The reader had looked for a load before, and fetched again."""
    is_asking, may_answer, record_of = asyncio.Event(), asyncio.Event(), UfsMounts.record_of

    async def held(mounts: UfsMounts, mount_id: int) -> Any:
        is_asking.set()
        await may_answer.wait()
        return await record_of(mounts, mount_id)

    monkeypatch.setattr(UfsMounts, "record_of", held)
    loading = asyncio.create_task(load(worker, A))
    await until(is_asking.is_set)
    reads = []
    for block in (B, B, B, A):  # they get the mount in turns, so the load of A has begun before its read
        reads.append(asyncio.create_task(worker.read_block(block, 0, len(DATA), **stored(worker))))
        await until(lambda: worker.metrics.active_reads == len(reads))
    may_answer.set()
    assert await asyncio.gather(loading, *reads) == [None, *[DATA] * 4]
    assert fetched_bytes(worker) == 2 * len(DATA)


async def test_a_relay_continues_at_the_same_byte_when_the_owner_fails(
    holder: WorkerUnderTest, monkeypatch: pytest.MonkeyPatch
) -> None:
    next_chunk, received = RemoteBlockReader.next_chunk, bytearray()

    async def failing(reader: RemoteBlockReader) -> memoryview | None:
        if len(received) >= 20_000:
            raise Unavailable("Socket closed")
        return await next_chunk(reader)

    @asynccontextmanager
    async def opened_here(rest: Any) -> AsyncIterator[Any]:
        assert (rest.offset, rest.length) == (20_007, len(DATA) - 20_007)
        responses = [b"", response_with(DATA[rest.offset :], is_summed=False)]
        yield SimpleNamespace(response=lambda *_, **__: asyncio.sleep(0, responses.pop()))

    monkeypatch.setattr(RemoteBlockReader, "next_chunk", failing)
    relay = OwnerRelay(cast("Peers", SimpleNamespace(channel=lambda address: holder.channel)), cast("Any", None))
    target = Target(WorkerInfo(1, WorkerAddress("h", 1, 1), "ACTIVE", MB, 0), may_fetch=True)
    request = pb.ReadRequest(block_id=C, offset=7, length=MB, open_ufs_block_options=stored(holder))
    async with relay.opened(request, target, opened_here) as source:
        while response := await source.response(10_000, is_summed=False):
            received += data_and_checksum(response)[0]
    assert received == DATA[7:]


@pytest.mark.parametrize(
    ("is_from_link", "is_silent", "is_passed_on"), [(False, False, True), (True, False, False), (False, True, False)]
)
async def test_a_read_is_not_passed_on_to_an_owner_that_is_left_out(
    *, is_from_link: bool, is_silent: bool, is_passed_on: bool
) -> None:
    """A client that has avoided a dead worker would wait for it all the same."""
    own, other = (WorkerInfo(number, WorkerAddress(f"h{number}", 1, 1), "ACTIVE", MB, 0) for number in (1, 2))
    peers = SimpleNamespace(workers=[own, other._replace(is_silent=is_silent)], is_hash_default=True)
    peers.refresh, peers.is_own = lambda: asyncio.sleep(0), lambda worker: worker is own
    relay = OwnerRelay(cast("Peers", peers), cast("Any", SimpleNamespace(was_spare=lambda _: False)))
    cold = {"open_ufs_block_options": {"ufs_path": "/f", "block_size": 9}, "isFromLink": is_from_link}
    targets = [await relay.target_of(pb.ReadRequest(block_id=number << 24, **cold)) for number in range(50)]
    assert any(targets) == is_passed_on


@pytest.mark.parametrize(
    ("block_bytes", "sent_bytes", "count", "is_hot"),
    [
        pytest.param(64 * MB, 64 * MB, 8, False, id="a few readers of a model"),
        pytest.param(64 * MB, 64 * MB, 16, True, id="many readers"),
        pytest.param(1_000, 1_000, 100, False, id="a small file that is read often, which costs little"),
        pytest.param(1_000, 1_000, 2_000, True, id="a small file that keeps the worker busy"),
    ],
)
def test_what_is_hot(block_bytes: int, sent_bytes: int, count: int, is_hot: bool) -> None:
    """Also amid a scan of more blocks than are counted; and each period starts from zero."""
    counted, others = Heat(250 * MB), iter(range(100, 1_000_000))
    for _ in range(count):
        counted.note(1, block_bytes, sent_bytes)
        for _ in range(2 * heat.BLOCKS_MAX // count):
            counted.note(next(others), 1_000, 1_000)
    assert counted.end_period() == ({1: block_bytes} if is_hot else {})
    counted.note(1, block_bytes, sent_bytes)
    assert not counted.end_period()


async def test_copies_share_one_login(holder: WorkerUnderTest, worker: WorkerUnderTest) -> None:
    """Each opened a channel of its own, with a handshake of TLS."""
    logins = []
    for block in (A, B):
        await request_spare(worker, holder, block)
        logins += [channel._channel_id for channel in worker.caching._channels._channels.values()]
    assert spares(worker) == {A: True, B: True} and logins[0] and logins == logins[:1] * 2


async def test_a_dead_connection_to_a_peer_holds_up_no_copy(
    holder: WorkerUnderTest, worker: WorkerUnderTest, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Eight such copies would stop all loads of this worker for three minutes."""
    monkeypatch.setattr(peer_channels, "TRUSTED_S", 0)
    with closing(Relay(holder.server.port)) as relay:
        behind = cast("WorkerUnderTest", SimpleNamespace(server=relay))
        await request_spare(worker, behind, A)
        relay.forget_connections()
        await request_spare(worker, behind, B)
    assert spares(worker) == {A: True, B: True}


def test_a_model_is_copied_at_its_third_load_and_no_sample_in_many_epochs() -> None:
    decisions = RemoteReads()

    def is_copied(client: UnreportedReads, block: int, length: int) -> bool:
        reports = [client.add(block, min(MB, length - at), length) for at in range(0, length, MB)]
        return any(decisions.pay_for_copy(block, length, count) for count in reports if count)

    assert [is_copied(UnreportedReads(), A, 64 * MB) for _ in range(3)] == [False, False, True]
    assert [is_copied(UnreportedReads(), C, 15 * MB) for _ in range(4)] == [False, False, False, True]
    job = UnreportedReads()
    assert not any(is_copied(job, sample, 4 * MB) for _ in range(20) for sample in range(2_000))
    assert any(is_copied(job, B, 100_000) for _ in range(400)), "a small file that is read all the time"
