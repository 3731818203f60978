"""The master's lookups through a worker that stalls."""

from __future__ import annotations

import asyncio
import socket
from itertools import count
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from pyalluxio.hedging import policy
from pyalluxio.master.blocks import look_up_calls
from pyalluxio.master.blocks.look_up_calls import LookUpCalls
from pyalluxio.wire.client.channel import ChannelOptions
from pyalluxio.wire.gen.common_pb2 import WorkerNetAddress
from pyalluxio.wire.gen.first_read_pb2 import LookUpRequest, LookUpResponse
from tests.support.worker.harness import running_worker

WITHIN_S = 30


def listed(port: int) -> Any:
    message = WorkerNetAddress(host="127.0.0.1", rpcPort=port, dataPort=port)
    address = SimpleNamespace(host=message.host, rpc_port=port, message=message)
    return SimpleNamespace(id=port, run=1, capacity_bytes=1 << 30, address=address)


async def test_a_stalled_owner_is_left_before_the_deadline_and_then_avoided(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(look_up_calls, "FIRST_WAIT_S", 10 * WITHIN_S)
    monkeypatch.setattr(policy, "UNKNOWN_COLD_AFTER_S", 0.1)
    bucket: Any = SimpleNamespace()
    with socket.create_server(("127.0.0.1", 0)) as stalled:  # it takes connections, and never answers
        port = stalled.getsockname()[1]
        async with running_worker(tmp_path) as other:
            workers = [listed(port), listed(int(other.channel.address.rpartition(":")[2]))]
            calls = LookUpCalls(lambda: workers, ChannelOptions(), lambda _: bucket)
            try:
                owners = ((block, calls.owner_of(block)) for block in count(1))
                block, owner = next((block, one) for block, one in owners if one and one.address.dataPort == port)
                async with asyncio.timeout(WITHIN_S):
                    reply = await owner.look_up(LookUpRequest(blockId=block, mountId=1, ufsPath="s3://bucket/f"))
                assert reply.result == LookUpResponse.FAILED
                assert calls.owner_of(block) is None
            finally:
                await calls.close()
