"""WriteBlock, PutBlock and PutFile: the targets of a block or a file of the under storage; `receiving` has the stream.

Three targets, one stream: a block here (ALLUXIO_BLOCK), a file there (UFS_FILE), or a block here that moves to the
under storage when this worker is full (UFS_FALLBACK_BLOCK). The stream only ends with OK after the master knows the
block.
"""

from __future__ import annotations

import logging
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager
from typing import Any

from pyalluxio.errors import AlluxioError, InvalidArgument, NotFound, ResourceExhausted
from pyalluxio.ids import BlockId
from pyalluxio.ufs import CreateOptions, UfsWriter
from pyalluxio.wire.gen import block_worker_pb2 as pb
from pyalluxio.wire.gen.block_link_pb2 import LinkBlockResponse
from pyalluxio.wire.gen.small_block_pb2 import PutBlockResponse
from pyalluxio.worker import metrics as counters
from pyalluxio.worker.block_source import BlockSource
from pyalluxio.worker.head_starts import HeadStarts, append_block
from pyalluxio.worker.local_blocks import BlockWriter, LocalBlocks
from pyalluxio.worker.metrics import WorkerMetrics
from pyalluxio.worker.publishing import AskMaster, Publisher
from pyalluxio.worker.read_stream import Commit
from pyalluxio.worker.receiving import Target, receive_block
from pyalluxio.worker.stream_calls import check_block_id, new_session
from pyalluxio.worker.ufs_file import UfsFile
from pyalluxio.worker.ufs_mounts import Mount, UfsMounts

log = logging.getLogger(__name__)

RESERVE_BYTES_DEFAULT = 1 << 20
_COPY_BYTES = 8 << 20

CommitInUfs = Callable[[BlockId, int], Awaitable[None]]


class WriteStreams:
    """Handles WriteBlock, PutBlock, PutFile, LinkBlock and StoreBlocks."""

    def __init__(
        self,
        blocks: LocalBlocks,
        mounts: UfsMounts,
        commit: Commit,
        commit_in_ufs: CommitInUfs,
        metrics: WorkerMetrics,
        ask_master: AskMaster | None = None,
        commit_small: Commit | None = None,
    ) -> None:
        """
        ask_master    calls the master that permits the publication; None publishes without one
        commit_small  is used instead of `commit` for PutBlock
        """
        self._publisher = None if ask_master is None else Publisher(ask_master)
        self._blocks = blocks
        self._mounts = mounts
        self._commit = commit
        self._commit_small = commit_small or commit
        self._commit_in_ufs = commit_in_ufs
        self._metrics = metrics
        self.head_starts = HeadStarts(blocks, mounts, metrics, self._publisher)

    def write_block(self, requests: AsyncIterator[bytes], call: Any) -> AsyncIterator[Any]:
        """`requests` are serialized WriteRequest messages."""
        return receive_block(requests, self.opened, self.count_received)

    @asynccontextmanager
    async def opened(self, command: Any) -> AsyncIterator[Target]:
        """Give the target of a stream's first command; what it has not committed is discarded afterwards."""
        self._metrics.active_writes += 1
        try:
            target = await self._open(command)
            try:
                yield target
            finally:
                await target.discard()
        finally:
            self._metrics.active_writes -= 1

    def count_received(self, length: int) -> None:
        self._metrics.add(counters.BYTES_WRITTEN_REMOTE, length)

    async def put_block(self, request: Any, call: Any) -> Any:
        """Write and commit a block that has arrived in one message."""
        if not request.HasField("id") or not request.data:
            raise InvalidArgument("PutBlock needs the id of a block, and at least one byte.")
        check_block_id(request.id, "PutBlock")
        data = memoryview(request.data)
        command = pb.WriteRequestCommand(
            id=request.id, tier=request.tier, medium_type=request.mediumType, space_to_reserve=len(data)
        )
        target = NewBlock(self._blocks, await self._create(command), self._commit_small)
        self._metrics.active_writes += 1
        try:
            await target.write(data)
            if not request.isLocal:
                self._metrics.add(counters.BYTES_WRITTEN_REMOTE, len(data))
            await target.commit()
        finally:
            self._metrics.active_writes -= 1
            await target.discard()
        return PutBlockResponse()

    async def put_file(self, request: Any, call: Any) -> Any:
        """Write and publish a file of the under storage that has arrived in one message."""
        if request.command.type != pb.UFS_FILE:
            raise InvalidArgument("PutFile needs the command of a file in the under storage; use PutBlock for a block.")
        async with self.opened(request.command) as target:
            await target.write(memoryview(request.data))
            self.count_received(target.position)
            return pb.WriteResponse(offset=target.position, contentHash=await target.commit())

    async def link_block(self, request: Any, call: Any) -> Any:
        """Commit a block with the content of another one."""
        for block_id in (request.id, request.sourceId):
            check_block_id(block_id, "LinkBlock")
        block_id = BlockId(request.id)
        block = self._blocks.store.committed(block_id)  # if the call is repeated
        if block is None or block.length_bytes != request.length:
            block = await self._blocks.link(new_session(), block_id, BlockId(request.sourceId), request.length)
        await self._commit(block)
        return LinkBlockResponse()

    async def store_blocks(self, request: Any, call: Any) -> Any:
        """Write and publish a file of the under storage that consists of blocks of this worker."""
        if request.command.type != pb.UFS_FILE:
            raise InvalidArgument("StoreBlocks needs the command of a file in the under storage.")
        async with self.opened(request.command) as target:
            assert isinstance(target, UfsFile)
            target.length_bytes = request.length
            stored_count = await self.head_starts.hand_over(request.headStart, request.blockIds, target)
            for block_id in request.blockIds[stored_count:]:
                await append_block(self._blocks, block_id, target.write)
            if target.position != request.length:
                raise InvalidArgument(f"StoreBlocks names {request.length} bytes; its blocks have {target.position}.")
            return pb.WriteResponse(offset=target.position, contentHash=await target.commit())

    async def _open(self, command: Any) -> NewBlock | UfsFile | _FallbackBlock:
        if command.type == pb.UFS_FILE:
            options = command.create_ufs_file_options
            mount = await self._mounts.get(options.mount_id)
            path = mount.path_below(options.ufs_path)
            file_id = options.file_id if options.HasField("file_id") else None
            publication = None
            if self._publisher is not None:
                publication = await self._publisher.begin(options.mount_id, path, file_id)
            return UfsFile(mount, path, options, self._metrics, publication, BlockSource(self._blocks))
        if not command.HasField("id"):
            raise InvalidArgument("WriteBlock has no block; set the command's id.")
        check_block_id(command.id, "WriteBlock")
        if command.type == pb.UFS_FALLBACK_BLOCK:
            return await self._open_fallback(command)
        return NewBlock(self._blocks, await self._create(command), self._commit)

    async def _create(self, command: Any) -> BlockWriter:
        session, block_id = new_session(), BlockId(command.id)
        await self._blocks.create(
            session,
            block_id,
            command.space_to_reserve if command.HasField("space_to_reserve") else RESERVE_BYTES_DEFAULT,
            tier=command.tier,
            medium=command.medium_type,
            pin=True,
        )
        try:
            return self._blocks.open_writer(session, block_id)
        except AlluxioError:
            self._blocks.end_session(session)
            raise

    async def _open_fallback(self, command: Any) -> _FallbackBlock:
        options = command.create_ufs_block_options
        mount = await self._mounts.get(options.mount_id)
        fallback = _FallbackBlock(self._blocks, mount, BlockId(command.id), self._commit, self._commit_in_ufs)
        if options.bytes_in_block_store > 0:
            await fallback.take_over(options.bytes_in_block_store)
            return fallback
        try:
            fallback.begin_locally(await self._create(command))
        except ResourceExhausted:
            await fallback.begin_in_ufs()
        return fallback


class NewBlock:
    """A block of this worker."""

    def __init__(self, blocks: LocalBlocks, writer: BlockWriter, commit: Commit) -> None:
        self._blocks = blocks
        self.writer = writer
        self._commit = commit

    @property
    def position(self) -> int:
        return self.writer.position

    async def write(self, data: memoryview) -> None:
        await self.writer.write(data)

    async def flush(self) -> None:
        """Do nothing: written bytes are already in the file."""

    async def commit(self) -> str | None:
        self.writer.close()
        block = await self._blocks.commit(self.writer.session_id, self.writer.block_id)
        # If the master fails, the block stays: the client retries, or a heartbeat reports it.
        await self._commit(block)
        return None

    async def discard(self) -> None:
        self.writer.close()
        self._blocks.end_session(self.writer.session_id)


class _FallbackBlock:
    """A block that starts here and moves to the under storage when this worker runs out of space."""

    def __init__(
        self, blocks: LocalBlocks, mount: Mount, block_id: BlockId, commit: Commit, commit_in_ufs: CommitInUfs
    ) -> None:
        self._blocks = blocks
        self._mount = mount
        self._block_id = block_id
        self._commit = commit
        self._commit_in_ufs = commit_in_ufs
        self._local: BlockWriter | None = None
        self._there: UfsWriter | None = None
        self.position = 0

    def begin_locally(self, writer: BlockWriter) -> None:
        self._local = writer

    async def begin_in_ufs(self) -> None:
        self._there = await self._mount.ufs.create(self._mount.block_path(self._block_id), CreateOptions())

    async def take_over(self, length: int) -> None:
        """Continue a block whose first `length` bytes another stream wrote to its temporary file here."""
        block = self._blocks.store.temporary(self._block_id)
        if block is None:
            raise InvalidArgument(f"Block {self._block_id} has no {length} bytes on this worker to continue from.")
        self._local = self._blocks.open_writer(block.session_id, self._block_id)
        self._local.position = length
        await self._move_to_ufs()

    async def write(self, data: memoryview) -> None:
        if self._local is not None:
            try:
                await self._local.write(data)
            except ResourceExhausted:
                await self._move_to_ufs()
        if self._there is not None:
            await self._there.write(data)
        self.position += len(data)

    async def _move_to_ufs(self) -> None:
        local = self._local
        assert local is not None, "only a block that begins here moves"
        await self.begin_in_ufs()
        assert self._there is not None
        position = 0
        while position < local.position:
            data = await local.read(position, min(_COPY_BYTES, local.position - position))
            if not data:
                raise InvalidArgument(f"Block {self._block_id} has {position} bytes here, not {local.position}.")
            await self._there.write(data)
            position += len(data)
        self.position = position
        self._discard_local()

    async def flush(self) -> None:
        """Do nothing: written bytes are already in their target."""

    async def commit(self) -> str | None:
        if self._local is not None:
            self._local.close()
            await self._commit(await self._blocks.commit(self._local.session_id, self._block_id))
            return None
        assert self._there is not None
        await self._there.close()
        self._there = None
        try:
            await self._commit_in_ufs(self._block_id, self.position)
        except NotFound:
            # Its file was deleted, and only the master deletes blocks of files that it knows.
            await self._mount.ufs.delete_file(self._mount.block_path(self._block_id))
            raise
        return None

    async def discard(self) -> None:
        self._discard_local()
        if self._there is not None:
            there, self._there = self._there, None
            await there.abort()

    def _discard_local(self) -> None:
        if self._local is not None:
            local, self._local = self._local, None
            local.close()
            self._blocks.end_session(local.session_id)
