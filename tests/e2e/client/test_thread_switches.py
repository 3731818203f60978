"""How often the threads of the servers hand a call over to each other: a count that does not depend on the machine."""

from __future__ import annotations

import asyncio
import os
import re
from collections.abc import Awaitable, Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path

import pytest

from pyalluxio import AsyncFileSystem
from pyalluxio.wire.client.channel import Channel, ChannelOptions
from pyalluxio.wire.gen import file_system_master_pb2 as messages
from pyalluxio.wire.gen.block_worker_pb2 import ReadRequest
from pyalluxio.wire.methods import method
from tests.support.e2e import quorum
from tests.support.e2e.cluster import HOST, Cluster

# Alone, because other tests stretch the time between two calls, in which heartbeats and timers add their switches.
pytestmark = [pytest.mark.e2e, pytest.mark.full, pytest.mark.alone]

SERIES_CALLS, CHEAP_CALLS_MIN, CALLS_MAX = 40, 32, 500
SWITCHES_MAX, READ_SWITCHES_MAX = 70, 7
TIMEOUT_S = 60
MKDIR = method("alluxio.grpc.file.FileSystemMasterClientService", "CreateDirectory")
READ_BLOCK = method("alluxio.grpc.block.BlockWorker", "ReadBlock")


def threads_of(pids: Sequence[int]) -> list[Path]:
    return [thread for pid in pids for thread in Path(f"/proc/{pid}/task").iterdir()]


def switches_by_thread(pids: Sequence[int]) -> dict[str, int]:
    """Return how often each thread has gone to sleep; being preempted by other programs does not count."""
    counts = {}
    for thread in threads_of(pids):
        with suppress(FileNotFoundError, ProcessLookupError):  # it has ended
            status = (thread / "status").read_text()
            counts[thread.name] = int(re.findall(r"^voluntary_ctxt_switches:\s+(\d+)", status, re.MULTILINE)[0])
    return counts


@contextmanager
def ahead_of_other_programs(pids: Sequence[int]) -> Iterator[bool]:
    """Give processes real-time priority, and yield whether that is permitted.

    If the holder of the interpreter's lock waits for a core, the other threads wake up again and again to ask for the
    lock. That would multiply the count on a busy machine.
    """

    def schedule(policy: int, priority: int) -> bool:
        try:
            for thread in threads_of(pids):
                with suppress(ProcessLookupError):
                    os.sched_setscheduler(int(thread.name), policy, os.sched_param(priority))
        except PermissionError:
            return False
        return True

    try:
        yield schedule(os.SCHED_RR, 1)
    finally:
        schedule(os.SCHED_OTHER, 0)


async def require_few_switches(call: Callable[[int], Awaitable[object]], switches_max: int, *pids: int) -> None:
    """Make calls one at a time, until nearly all of a series of consecutive calls stay within a number of switches.

    Not all can: a heartbeat adds to the count of some, and a channel makes its first calls by gRPC.
    """
    counts: list[int] = []
    with ahead_of_other_programs(pids) as is_ahead:
        before = switches_by_thread(pids)
        while len(counts) < CALLS_MAX:
            await call(len(counts))
            after = switches_by_thread(pids)
            counts.append(sum(switches - before.get(thread, 0) for thread, switches in after.items()))
            before = after
            cheap = sum(0 < count <= switches_max for count in counts[-SERIES_CALLS:])
            if len(counts) >= SERIES_CALLS and cheap >= CHEAP_CALLS_MIN:
                break
    print("switches of each call:", counts)
    if cheap < CHEAP_CALLS_MIN and not is_ahead and os.getloadavg()[0] > len(os.sched_getaffinity(0)):
        pytest.skip("the machine is too busy to count switches without real-time priority")
    assert cheap >= CHEAP_CALLS_MIN, f"too many calls took more than {switches_max} switches"


@pytest.fixture(scope="module")
def served(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    """Three masters, of which `master` leads, and a worker."""
    folder = tmp_path_factory.mktemp("switches")
    with quorum.running(folder) as masters:
        cluster = Cluster(folder, masters.client, asyncio.run(masters.leader()))
        worker = cluster.add_worker()
        try:
            yield cluster
        finally:
            worker.stop()


async def test_a_mkdir_takes_few_thread_switches(served: Cluster) -> None:
    """Each switch delays a commit, and a further hand-over between threads changes no result."""
    options = messages.CreateDirectoryPOptions(writeType=messages.MUST_CACHE)
    channel = Channel(f"{HOST}:{served.master.properties['alluxio.master.rpc.port']}", ChannelOptions(user="root"))

    def mkdir(number: int) -> Awaitable[object]:
        return channel.unary(MKDIR, messages.CreateDirectoryPRequest(path=f"/{number}", options=options), TIMEOUT_S)

    try:
        await require_few_switches(mkdir, SWITCHES_MAX, served.master.pid)
    finally:
        await channel.close()


@pytest.mark.parametrize(("length", "switches_max"), [(4096, 85), (1 << 20, 160)], ids=["small file", "block"])
async def test_a_file_takes_few_thread_switches(served: Cluster, length: int, switches_max: int) -> None:
    """Those of leader and worker together; a step that moves to a thread, or to gRPC, would go unnoticed."""
    properties = {"alluxio.home": str(served.folder / "client"), **served.client}
    async with await AsyncFileSystem.connect(properties=properties) as fs:

        def write(number: int) -> Awaitable[None]:
            return fs.write_bytes(f"/{length}-{number}", bytes(length), write_type="MUST_CACHE")

        await require_few_switches(write, switches_max, served.master.pid, served.worker.pid)


async def test_a_positioned_read_stays_on_the_workers_event_loop(served: Cluster) -> None:
    """Official clients open a stream for each one. Through gRPC's threads they are half as fast."""
    properties = {"alluxio.home": str(served.folder / "client"), **served.client}
    async with await AsyncFileSystem.connect(properties=properties) as fs:
        await fs.write_bytes("/table", bytes(1 << 20), write_type="MUST_CACHE")
        (block_id,) = (await fs.get_status("/table")).block_ids
    channel = Channel(f"{HOST}:{served.worker.properties['alluxio.worker.rpc.port']}", ChannelOptions(user="root"))

    async def read(number: int) -> None:
        stream = await channel.stream(READ_BLOCK, TIMEOUT_S)
        await stream.write(ReadRequest(block_id=block_id, offset=number, length=4096))
        assert len((await stream.read()).chunk.data) == 4096
        assert await stream.read() is None

    try:
        await require_few_switches(read, READ_SWITCHES_MAX, served.worker.pid)
    finally:
        await channel.close()
