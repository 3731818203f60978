"""A master's worker-facing services on a real port, answering from what a test puts in."""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Any

from pyalluxio.client.masters.leader import LeaderFinder
from pyalluxio.concurrency.retry import RetryPolicy
from pyalluxio.errors import AlluxioError, BlockInfoMissing, NotFound, Unavailable
from pyalluxio.wire.client.channel import ChannelOptions
from pyalluxio.wire.gen import block_master_pb2 as blocks_pb
from pyalluxio.wire.gen import common_pb2
from pyalluxio.wire.gen import file_system_master_pb2 as files_pb
from pyalluxio.wire.server.handlers import handlers_of
from pyalluxio.wire.server.server import Server
from pyalluxio.worker.masters.master_link import BLOCK_CLIENTS, BLOCKS, FILES, MasterLink


class FakeMaster:
    """The recorded requests, and the answers to give."""

    def __init__(self) -> None:
        self.worker_id = 77
        self.is_worker_known = False
        self.refusal: type[AlluxioError] = NotFound  # of commits while the worker is unknown
        self.leases_refused = 0
        self.registrations: list[list[Any]] = []  # the messages of each
        self.heartbeats: list[Any] = []
        self.failing_heartbeats = 0
        self.worker_count = 1
        self.pace_ms = 0
        self.commands: list[Any] = []
        self.commits: list[Any] = []
        self.lengths: dict[int, int] = {}
        self.pinned: list[int] = []
        self.files: dict[int, Any] = {}
        self.orders: list[tuple[int, list[int], str]] = []
        self.persisted: dict[int, str] = {}
        self.ufs = ""
        self.is_ours = False  # official masters skip the fields that are ours
        self.only_there: int | None = None  # a number for a worker out of service

    # --- blocks ---

    async def get_worker_id(self, request: Any, call: Any) -> Any:
        assert request.workerNetAddress.rpcPort
        return blocks_pb.GetWorkerIdPResponse(workerId=self.worker_id)

    async def request_register_lease(self, request: Any, call: Any) -> Any:
        allowed = self.leases_refused == 0
        self.leases_refused = max(0, self.leases_refused - 1)
        return blocks_pb.GetRegisterLeasePResponse(workerId=request.workerId, allowed=allowed, expiryMs=1)

    async def register_worker_stream(self, requests: AsyncIterator[Any], call: Any) -> AsyncIterator[Any]:
        messages = []
        async for request in requests:
            messages.append(request)
            yield blocks_pb.RegisterWorkerPResponse()
        self.registrations.append(messages)
        self.is_worker_known = True

    async def block_heartbeat(self, request: Any, call: Any) -> Any:
        if self.failing_heartbeats:
            self.failing_heartbeats -= 1
            raise Unavailable("fail-over")
        self.heartbeats.append(request)
        if not self.is_worker_known:
            command = common_pb2.Command(commandType=common_pb2.Register)
        else:
            command = self.commands.pop(0) if self.commands else common_pb2.Command(commandType=common_pb2.Nothing)
        answer = blocks_pb.BlockHeartbeatPResponse(command=command)
        if self.is_ours:
            answer.term, answer.leads, answer.acknowledgedReport = 1, True, request.reportNumber
            answer.workerCount, answer.paceMs = self.worker_count, self.pace_ms
            if self.only_there is not None:
                answer.onlyHere = self.only_there
        return answer

    async def get_block_info(self, request: Any, call: Any) -> Any:
        if self.is_ours and request.askedBlockIds:
            lengths = [self.lengths.get(block_id, -1) for block_id in request.askedBlockIds]
            return blocks_pb.GetBlockInfoPResponse(lengths=lengths)
        if request.blockId not in self.lengths:
            raise BlockInfoMissing(f"Block {request.blockId} is unknown.")
        info = common_pb2.BlockInfo(blockId=request.blockId, length=self.lengths[request.blockId])
        return blocks_pb.GetBlockInfoPResponse(blockInfo=info)

    async def commit_block(self, request: Any, call: Any) -> Any:
        if not self.is_worker_known or request.workerId != self.worker_id:
            raise self.refusal(f"Worker {request.workerId} is unknown.")
        self.commits.append(request)
        return blocks_pb.CommitBlockPResponse()

    # --- files ---

    async def get_pinned_file_ids(self, request: Any, call: Any) -> Any:
        return files_pb.GetPinnedFileIdsPResponse(pinnedFileIds=self.pinned)

    async def get_ufs_info(self, request: Any, call: Any) -> Any:
        return files_pb.GetUfsInfoPResponse(ufsInfo=files_pb.UfsInfo(uri=self.ufs, properties=files_pb.MountPOptions()))

    async def get_file_info(self, request: Any, call: Any) -> Any:
        if request.fileId not in self.files:
            raise NotFound(f"File {request.fileId} does not exist.")
        return files_pb.GetFileInfoPResponse(fileInfo=self.files[request.fileId])

    async def file_system_heartbeat(self, request: Any, call: Any) -> Any:
        self.persisted |= dict(zip(request.persistedFiles, request.options.persistedFileFingerprints, strict=True))
        orders = [
            files_pb.PersistFile(fileId=file_id, blockIds=blocks, tempUfsPath=temp_ufs_path)
            for file_id, blocks, temp_ufs_path in self.orders
            if file_id not in self.persisted
        ]
        options = files_pb.FileSystemCommandOptions(persistOptions=files_pb.PersistCommandOptions(persistFiles=orders))
        return files_pb.FileSystemHeartbeatPResponse(
            command=files_pb.FileSystemCommand(commandType=common_pb2.Persist, commandOptions=options)
        )


@asynccontextmanager
async def running_master() -> AsyncIterator[tuple[FakeMaster, MasterLink]]:
    master = FakeMaster()
    server = Server(
        "127.0.0.1",
        0,
        [*handlers_of(BLOCKS, master), *handlers_of(BLOCK_CLIENTS, master), *handlers_of(FILES, master)],
    )
    await server.start()

    async def probe(address: str) -> None:
        """It leads; it is asked when it refused a call."""

    finder = LeaderFinder([f"127.0.0.1:{server.port}"], probe)
    link = MasterLink(finder, ChannelOptions(user="worker"), RetryPolicy(duration_max_ms=5000))
    try:
        yield master, link
    finally:
        await link.close()
        await server.stop(0.2)
