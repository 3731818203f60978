"""The calls by which a worker reports to a master, independent of the connection."""

from __future__ import annotations

import asyncio
from abc import ABC, abstractmethod
from collections.abc import Iterable
from typing import Any

from pyalluxio.errors import AlluxioError, DeadlineExceeded, Unavailable
from pyalluxio.wire.client.channel import Channel, ChannelOptions, Stream
from pyalluxio.wire.gen import block_master_pb2 as pb
from pyalluxio.wire.methods import Method, method
from pyalluxio.wire.releases import too_old

BLOCKS = "alluxio.grpc.block.BlockMasterWorkerService"

REGISTER_ACKNOWLEDGED_TIMEOUT_S = 600.0


class ReportCalls(ABC):
    """A master that accepts reports: the leader, or the one at a given address."""

    @abstractmethod
    async def once(self, rpc: Method, request: Any, timeout_s: float, *, authenticated: bool = True) -> Any:
        """Return the master's answer to one attempt."""

    @abstractmethod
    async def open_stream(self, rpc: Method, deadline_s: float) -> Stream:
        """Open a call whose requests stream."""

    async def worker_id(self, address: Any, timeout_s: float, kept_id: int = 0) -> tuple[int, str]:
        """Return (id of this worker, id of the cluster), the latter "" from official masters; only a leader has them.

        kept_id  the previous one, 0 if unknown
        """
        request = pb.GetWorkerIdPRequest(workerNetAddress=address, keptId=kept_id or None)
        reply = await self.once(method(BLOCKS, "GetWorkerId"), request, timeout_s)
        return int(reply.workerId), str(reply.clusterId)

    async def notify_worker_id(self, worker_id: int, address: Any, timeout_s: float) -> tuple[str, int]:
        """Send a master the id that the leader has assigned; return the ids of its cluster and its process, if any.

        Raises:   FailedPrecondition: the master is too old.
        """
        request = pb.NotifyWorkerIdPRequest(workerId=worker_id, workerNetAddress=address)
        reply = await self.once(method(BLOCKS, "NotifyWorkerId"), request, timeout_s)
        if reply.clusterId and not reply.masterRun:
            raise too_old("A master of this worker")
        return str(reply.clusterId), int(reply.masterRun)

    async def awaits_disks(self, worker_id: int, address: Any, timeout_s: float) -> bool:
        """Return whether the master waits for the failed disks of a live worker, unlike an official one."""
        request = pb.NotifyWorkerIdPRequest(workerId=worker_id, workerNetAddress=address, hasNoDisk=True)
        reply = await self.once(method(BLOCKS, "NotifyWorkerId"), request, timeout_s)
        return bool(reply.awaitsDisks)

    async def request_lease(self, worker_id: int, block_count: int, timeout_s: float) -> bool:
        """Return whether this worker may register now."""
        request = pb.GetRegisterLeasePRequest(workerId=worker_id, blockCount=block_count)
        reply = await self.once(method(BLOCKS, "RequestRegisterLease"), request, timeout_s)
        return bool(reply.allowed)

    async def register(
        self, messages: Iterable[Any], deadline_s: float, replies: list[pb.RegisterWorkerPResponse]
    ) -> None:
        """Register by a stream. The reply to each message is added to `replies` before the next one is taken."""
        stream = await self.open_stream(method(BLOCKS, "RegisterWorkerStream"), deadline_s)
        try:
            for message in messages:
                await stream.write(message)
                async with asyncio.timeout(REGISTER_ACKNOWLEDGED_TIMEOUT_S):
                    if (reply := await stream.read()) is None:
                        raise Unavailable("The master ended the registration before all blocks were reported.")
                replies.append(reply)
            await stream.done_writing()
            while await stream.read() is not None:
                pass
        except AlluxioError:
            raise
        except TimeoutError:
            raise Unavailable("The master did not acknowledge a part of the registration.") from None
        finally:
            stream.cancel()

    async def heartbeat(self, request: Any, timeout_s: float) -> Any:
        """Return the whole reply: the command, and the additional fields of Python masters."""
        return await self.once(method(BLOCKS, "BlockHeartbeat"), request, timeout_s)


CONNECT_TIMEOUT_S = 5.0


class OneMaster(ReportCalls):
    """The master at `address` ("host:port"), leader or not, with its own channel.

    It never waits for another master: a call to a dead, hanging or isolated one ends at its own deadline.
    """

    def __init__(self, address: str, options: ChannelOptions) -> None:
        self.address = address
        self._channel = Channel(address, options)

    async def close(self) -> None:
        await self._channel.close()

    async def once(self, rpc: Method, request: Any, timeout_s: float, *, authenticated: bool = True) -> Any:
        await self._connect(authenticated)
        return await self._channel.unary(rpc, request, timeout_s, authenticated=authenticated)

    async def open_stream(self, rpc: Method, deadline_s: float) -> Stream:
        await self._connect(True)
        return await self._channel.stream(rpc, deadline_s)

    async def _connect(self, authenticated: bool) -> None:
        """Authenticate within a separate time limit: a call's deadline may be long, since its reply may take long."""
        if not authenticated or self._channel.is_authenticated:
            return
        try:
            async with asyncio.timeout(CONNECT_TIMEOUT_S):
                await self._channel.connect()
        except TimeoutError:
            raise DeadlineExceeded(f"Cannot reach {self.address} within {CONNECT_TIMEOUT_S:g} s.") from None
