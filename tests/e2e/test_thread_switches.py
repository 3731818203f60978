"""How often the threads of a leader hand a commit over to each other: a count that does not depend on the machine."""

from __future__ import annotations

import re
import statistics
from contextlib import suppress
from pathlib import Path

import pytest

from pyalluxio.wire.channel import Channel, ChannelOptions
from pyalluxio.wire.gen import file_system_master_pb2 as messages
from pyalluxio.wire.methods import method
from tests.e2e import quorum
from tests.waiting import until

pytestmark = pytest.mark.e2e

CALLS = 200
SWITCHES_MAX = 20
TIMEOUT_S = 60
MKDIR = method("alluxio.grpc.file.FileSystemMasterClientService", "CreateDirectory")


def switches_by_thread(pid: int) -> dict[str, int]:
    """Return how often each thread has gone to sleep; being preempted by other programs does not count."""
    counts = {}
    for thread in Path(f"/proc/{pid}/task").iterdir():
        with suppress(FileNotFoundError, ProcessLookupError):  # it has ended
            status = (thread / "status").read_text()
            counts[thread.name] = int(re.findall(r"^voluntary_ctxt_switches:\s+(\d+)", status, re.MULTILINE)[0])
    return counts


async def switches_of_calls(address: str, pid: int) -> list[int]:
    """Create directories one at a time; return the switches from the end of each call to the end of the next."""
    options = messages.CreateDirectoryPOptions(writeType=messages.MUST_CACHE)
    channel = Channel(address, ChannelOptions(user="root"))
    counts = []
    try:
        before = switches_by_thread(pid)
        for number in range(CALLS):
            await channel.unary(MKDIR, messages.CreateDirectoryPRequest(path=f"/{number}", options=options), TIMEOUT_S)
            after = switches_by_thread(pid)
            counts.append(sum(count - before.get(thread, 0) for thread, count in after.items()))
            before = after
    finally:
        await channel.close()
    return counts


async def test_a_mkdir_takes_few_thread_switches(tmp_path: Path) -> None:
    """Each switch delays a commit. Appends through gRPC's threads take several times as many, and still work.

    Heartbeats, and waits for the interpreter's lock on a busy machine, only add to a count: the lowest tenth is judged.
    """
    pytest.importorskip("pygrpc_native")
    with quorum.running(tmp_path) as masters:
        leader = await masters.leader()
        await until(lambda: leader.log_text().count("use a direct link") >= 2, TIMEOUT_S)
        counts = await switches_of_calls(masters.address(leader), leader.pid)
    print("switches of each call:", sorted(counts))
    assert 0 < statistics.quantiles(counts, n=10)[0] <= SWITCHES_MAX
