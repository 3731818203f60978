"""Who may speak as a worker."""

from __future__ import annotations

from collections.abc import AsyncIterator, Sequence

import pytest

from pyalluxio.errors import PermissionDenied
from pyalluxio.master.rpc.security.node_admission import ALLOWED, WorkerAdmission, only
from pyalluxio.wire.client.channel import Channel, ChannelOptions
from pyalluxio.wire.gen import block_master_pb2 as pb
from pyalluxio.wire.gen.common_pb2 import WorkerNetAddress
from pyalluxio.wire.methods import method
from pyalluxio.wire.server.handlers import Call, handlers_of
from pyalluxio.wire.server.server import Server

SERVICE = "alluxio.grpc.block.BlockMasterWorkerService"


class Caller:
    def __init__(self, address: str, names: Sequence[str] = ()) -> None:
        self._address = address
        self._names = names

    def peer(self) -> str:
        return f"ipv4:{self._address}:5000"

    def auth_context(self) -> dict[str, list[bytes]]:
        return {"peer_dns": [name.encode() for name in self._names]}


def asking(host: str) -> pb.GetWorkerIdPRequest:
    return pb.GetWorkerIdPRequest(workerNetAddress=WorkerNetAddress(host=host, rpcPort=29999))


@pytest.mark.parametrize(
    ("allowed", "mutual", "caller", "told"),
    [
        ([], False, Caller("10.0.0.9"), None),
        (["10.0.0.0/24"], False, Caller("10.0.0.9"), None),
        (["10.0.0.0/24"], False, Caller("10.0.1.9"), f"Workers at 10.0.1.9 are refused: not in {ALLOWED}"),
        ([], True, Caller("10.0.0.9", ["w1"]), None),
        ([], True, Caller("10.0.0.9", ["*.example.com", "w1"]), None),
        ([], True, Caller("10.0.0.9"), "its certificate is not for a host"),
        ([], True, Caller("10.0.0.9", ["laptop"]), "The worker w1 is refused: .* valid for laptop"),
        (["w1"], True, Caller("10.0.0.9", ["w1"]), None),
        (["w2"], True, Caller("10.0.0.9", ["w1"]), f"Workers at w1 are refused: not in {ALLOWED}"),
    ],
    ids=["open", "network", "elsewhere", "node", "wildcard", "person", "other name", "listed", "not listed"],
)
def test_workers(allowed: list[str], mutual: bool, caller: Caller, told: str | None) -> None:
    """A process that registers as a worker gets data to store, and reports what it has."""
    why = WorkerAdmission(allowed, has_certificates=mutual).refusal(asking("w1"), caller)
    if told is None:
        assert why is None
    else:
        with pytest.raises(PermissionDenied, match=told):
            raise PermissionDenied(str(why))


class Workers:
    def get_worker_id(self, request: pb.GetWorkerIdPRequest, call: Call) -> pb.GetWorkerIdPResponse:
        return pb.GetWorkerIdPResponse(workerId=7)

    async def register_worker_stream(
        self, requests: AsyncIterator[pb.RegisterWorkerPRequest], call: Call
    ) -> AsyncIterator[pb.RegisterWorkerPResponse]:
        async for _ in requests:
            yield pb.RegisterWorkerPResponse()


@pytest.mark.parametrize("may_wait", [False, True])
@pytest.mark.parametrize("allowed", ["127.0.0.0/8", "10.0.0.0/8"])
async def test_every_kind_of_call_is_checked(allowed: str, may_wait: bool) -> None:
    """A stream that was forgotten would be the way in."""
    refusal = WorkerAdmission([allowed], has_certificates=False).refusal
    handlers = only(handlers_of(SERVICE, Workers()), refusal, may_wait=may_wait)
    server = Server("127.0.0.1", 0, handlers)
    await server.start()
    channel = Channel(f"127.0.0.1:{server.port}", ChannelOptions())
    is_allowed = allowed.startswith("127")

    async def answers() -> list[object]:
        reply = await channel.unary(method(SERVICE, "GetWorkerId"), asking("w1"), 10)
        stream = await channel.stream(method(SERVICE, "RegisterWorkerStream"), 10)
        await stream.write(pb.RegisterWorkerPRequest(workerId=7))
        await stream.done_writing()
        return [reply.workerId, await stream.read()]

    async def refused(name: str) -> None:
        with pytest.raises(PermissionDenied):
            if name == "GetWorkerId":
                await channel.unary(method(SERVICE, name), asking("w1"), 10)
            else:
                stream = await channel.stream(method(SERVICE, name), 10)
                await stream.write_unless_ended(pb.RegisterWorkerPRequest(workerId=7))
                await stream.read()

    try:
        if is_allowed:
            assert await answers() == [7, pb.RegisterWorkerPResponse()]
        else:
            await refused("GetWorkerId")
            await refused("RegisterWorkerStream")
    finally:
        await channel.close()
        await server.stop(0.1)
