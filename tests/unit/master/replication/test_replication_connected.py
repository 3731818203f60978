"""Copies of blocks on a whole master with workers that serve, store and read blocks over real connections."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from contextlib import AsyncExitStack
from pathlib import Path

from pyalluxio.master.blocks.workers import Heartbeat
from pyalluxio.wire.auth.sasl import Identity
from pyalluxio.wire.gen import block_master_pb2 as pb
from pyalluxio.wire.gen.common_pb2 import WorkerNetAddress
from pyalluxio.wire.server.handlers import Call
from pyalluxio.worker.store import CommittedBlock
from tests.support.master.block_master_fakes import first_message, stream_of
from tests.support.master.master_harness import OWNER, Disk, Harness
from tests.support.waiting import until
from tests.support.worker.harness import WorkerUnderTest, running_worker

CALL = Call(Identity(OWNER, OWNER))
DATA = b"0123456789" * 100


async def register(cluster: Harness, worker: WorkerUnderTest) -> int:
    """Register a worker, which reports its blocks to the master from now on."""
    port = worker.server.port
    address = WorkerNetAddress(host="127.0.0.1", rpcPort=port, dataPort=port, webPort=port)
    worker_id: int = (
        await cluster.blocks.get_worker_id(pb.GetWorkerIdPRequest(workerNetAddress=address), CALL)
    ).workerId
    stream = stream_of([first_message(worker_id, [])])
    assert [answer async for answer in cluster.blocks.register_worker_stream(stream, CALL)]

    async def commit(block: CommittedBlock) -> None:
        request = pb.CommitBlockPRequest(
            workerId=worker_id, tierAlias="MEM", mediumType="MEM", blockId=block.block_id, length=block.length_bytes
        )
        await cluster.blocks.commit_block(request, CALL)

    worker.commit = commit  # type: ignore[method-assign]
    return worker_id


def reported_copies(cluster: Harness, workers: Mapping[int, WorkerUnderTest], block_id: int) -> int:
    """Send the heartbeats of all workers; return how many copies the master knows afterwards."""
    registry = cluster.master.block_master.registry
    for worker_id, worker in workers.items():
        removed = () if holders([worker], block_id) else (block_id,)
        registry.heartbeat(worker_id, Heartbeat(removed=removed), cluster.clock.ms)
    return len(registry.offered(block_id))


def holders(workers: Iterable[WorkerUnderTest], block_id: int) -> list[WorkerUnderTest]:
    return [worker for worker in workers if worker.blocks.store.committed(block_id)]  # type: ignore[arg-type]


async def test_a_leader_has_copies_made_and_removed(tmp_path: Path) -> None:
    """The parts are tested by themselves; here the leader begins by itself, and workers move the bytes."""
    disk = Disk(alluxio__master__replication__check__interval="1min")
    async with disk.master() as cluster, AsyncExitStack() as stack:
        started = [await stack.enter_async_context(running_worker(tmp_path, name=name)) for name in "abc"]
        workers = {await register(cluster, worker): worker for worker in started}
        block_id = (await cluster.cached_file("/f", list(workers)[:1], length=len(DATA))).blockIds[0]
        await started[0].write_block(block_id, DATA)
        await cluster.set("/f", replicationMin=3)
        await until(lambda: len(holders(started, block_id)) == 3, what="three copies")
        for worker in started:
            assert await worker.read_block(block_id, 0, len(DATA)) == DATA
        await cluster.set("/f", replicationMin=0, replicationMax=1)
        await until(lambda: reported_copies(cluster, workers, block_id) == 1, what="one copy")
        (last,) = holders(started, block_id)
        assert await last.read_block(block_id, 0, len(DATA)) == DATA
    disk.check()
