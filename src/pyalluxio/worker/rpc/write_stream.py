"""WriteBlock, PutBlock and PutFile: the targets of a block or a file of the under storage; `receiving` has the stream.

A stream writes a file of the under storage (UFS_FILE) or a block. A block of a file that is going to be persisted moves
to the under storage when this worker has no space for it (`overflow`). Official clients ask for that with the type
UFS_FALLBACK_BLOCK; with ALLUXIO_BLOCK it happens if the master supports it. The stream only ends with OK after the
master knows the block.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from contextlib import AbstractAsyncContextManager, asynccontextmanager, nullcontext, suppress
from functools import partial
from typing import Any

from pyalluxio.errors import AlluxioError, InvalidArgument, OutOfSpace, ResourceExhausted, Unimplemented
from pyalluxio.ids import BlockId, InodeId, file_id_of_block
from pyalluxio.ufs.interface import Original
from pyalluxio.ufs.objects.object_store import key_of
from pyalluxio.wire.blocks.checksums import Checksums, crc32c, require_sent
from pyalluxio.wire.gen import block_worker_pb2 as pb
from pyalluxio.wire.gen.block_link_pb2 import BeginPartsRequest, BeginPartsResponse, LinkBlockResponse
from pyalluxio.wire.gen.small_block_pb2 import PutBlockResponse
from pyalluxio.worker import metrics as counters
from pyalluxio.worker.disk.new_blocks import NewBlocks, new_session
from pyalluxio.worker.disk.open_blocks import BlockWriter
from pyalluxio.worker.metrics import WorkerMetrics
from pyalluxio.worker.rpc.overflow import CommitInUfs, OverflowedBlock, share_exceeded
from pyalluxio.worker.rpc.receiving import Target, receive_block
from pyalluxio.worker.rpc.stream_calls import check_block_id
from pyalluxio.worker.ufs.fetch_table import Commit
from pyalluxio.worker.ufs.publishing import AskMaster, Publisher, target_of
from pyalluxio.worker.uploads.part_file import PartFile
from pyalluxio.worker.uploads.transfer import Transfer
from pyalluxio.worker.uploads.ufs_file import UfsFile
from pyalluxio.worker.uploads.upload import Uploader

log = logging.getLogger(__name__)

RESERVE_BYTES_DEFAULT = 1 << 20
_COPY_BYTES = 8 << 20


class WriteStreams:
    """Handles WriteBlock, PutBlock, PutFile, LinkBlock, BeginParts and StoreBlocks."""

    def __init__(
        self,
        new_blocks: NewBlocks,
        uploader: Uploader,
        overflowing_file: Callable[[InodeId], Awaitable[Any | None]],
        commit: Commit,
        commit_in_ufs: CommitInUfs,
        metrics: WorkerMetrics,
        ask_master: AskMaster | None = None,
        commit_small: Commit | None = None,
    ) -> None:
        """
        ask_master    calls the master that permits the publication; None publishes without one
        commit_small  is used instead of `commit` for PutBlock, and for the blocks of a stored file's stream
        """
        self._publisher = None if ask_master is None else Publisher(ask_master)
        self._uploader = uploader
        self._blocks, self._new_blocks = new_blocks.blocks, new_blocks
        self._overflowing_file = overflowing_file
        self._mounts = uploader.mounts
        self._commit = commit
        self._commit_small = commit_small or commit
        self._commit_in_ufs = commit_in_ufs
        self._metrics = metrics
        self.paused = new_blocks.paused

    def write_block(self, requests: AsyncIterator[bytes], call: Any) -> AsyncIterator[Any]:
        """`requests` are serialized WriteRequest messages."""
        return receive_block(requests, self.opened, self.count_received)

    def opened(self, command: Any) -> AbstractAsyncContextManager[Target]:
        """Give the target of a stream's first command; what it has not committed is discarded afterwards."""
        return self.opened_with(command, self._uploader.local_transfer() if command.type == pb.UFS_FILE else None)

    @asynccontextmanager
    async def opened_with(self, command: Any, transfer: Transfer | None) -> AsyncIterator[Target]:
        """Like `opened`; `transfer` as in `UfsFile`."""
        self._metrics.active_writes += 1
        end_stream = self.paused.begin_stream(has_block=command.type != pb.UFS_FILE)
        options = command.create_ufs_file_options
        try:
            async with self._mounts.using(options.mount_id) if options.HasField("mount_id") else nullcontext():
                target = await self._open(command, transfer)
                try:
                    yield target
                finally:
                    await target.discard()
        finally:
            self._metrics.active_writes -= 1
            end_stream()

    def count_received(self, length: int) -> None:
        self._metrics.add(counters.BYTES_WRITTEN_REMOTE, length)

    async def put_block(self, request: Any, call: Any) -> Any:
        """Write and commit a block that has arrived in one message."""
        await self._put_block(request, _intact_data(request, f"block {request.id}"))
        return PutBlockResponse()

    async def _put_block(self, request: Any, data: memoryview) -> None:
        if not request.HasField("id") or not data:
            raise InvalidArgument("PutBlock needs the id of a block, and at least one byte.")
        check_block_id(request.id, "PutBlock")
        self._metrics.active_writes += 1
        try:
            block = await self._new_blocks.put(
                BlockId(request.id),
                data,
                tier=request.tier,
                medium=request.mediumType,
                pin=True,
                may_wait=not request.isWrittenThrough,
            )
            if not request.isLocal:
                self.count_received(len(data))
            await self._counted(self._commit_small, block)
        finally:
            self._metrics.active_writes -= 1

    async def put_file(self, request: Any, call: Any) -> Any:
        """Write and publish a file of the under storage that has arrived in one message, and cache it meanwhile."""
        if not _is_whole_file(request.command):
            raise InvalidArgument("PutFile needs the command of a file in the under storage; use PutBlock for a block.")
        data = _intact_data(request, request.command.create_ufs_file_options.ufs_path)
        async with self.opened(request.command) as target:
            await target.write(data)
            self.count_received(target.position)
            if not request.HasField("block"):
                return pb.WriteResponse(offset=target.position, contentHash=await target.commit())
            assert isinstance(target, UfsFile)
            caching = asyncio.create_task(self._cache(request.block, data))
            try:
                content_hash = await target.commit(is_small=True)
                return pb.WriteResponse(offset=target.position, contentHash=content_hash, isCached=await caching)
            finally:
                caching.cancel()

    async def _cache(self, block: Any, data: memoryview) -> bool:
        try:
            await self._put_block(block, data)
        except AlluxioError as error:
            log.debug("Block %d of a file that is written through is not cached here: %s", block.id, error)
            return False
        return True

    async def link_block(self, request: Any, call: Any) -> Any:
        """Commit a block with the content of another one."""
        for block_id in (request.id, request.sourceId):
            check_block_id(block_id, "LinkBlock")
        block_id = BlockId(request.id)
        block = self._blocks.store.committed(block_id)  # if the call is repeated
        if block is None or block.length_bytes != request.length:
            block = await self._new_blocks.link(new_session(), block_id, BlockId(request.sourceId), request.length)
        await self._commit(block)
        return LinkBlockResponse()

    async def store_blocks(self, request: Any, call: Any) -> Any:
        """Write and publish a file of the under storage that consists of blocks here, or of parts there."""
        if not _is_whole_file(request.command):
            raise InvalidArgument("StoreBlocks needs the command of a file in the under storage.")
        async with self.opened_with(request.command, None) as target:
            assert isinstance(target, UfsFile)
            target.length_bytes = request.length
            if request.receipts:
                record = await self._leader.upload_of(request.uploadFolderId)
                await target.assemble(record, request.receipts, is_cached=request.arePartsCached)
            else:
                await self._append_blocks(target, request.blockIds)
            if target.position != request.length:
                raise InvalidArgument(f"StoreBlocks names {request.length} bytes; its blocks have {target.position}.")
            response = pb.WriteResponse(offset=target.position, contentHash=await target.commit())
        if request.receipts:
            await self._leader.end_upload(request.uploadFolderId)
        return response

    async def _append_blocks(self, target: UfsFile, block_ids: Sequence[int]) -> None:
        # With the client's size of parts, a bucket gives the object the ETag that the S3 endpoint has given it.
        first = self._blocks.store.committed(BlockId(block_ids[0])) if block_ids else None
        target.part_bytes = None if first is None else first.length_bytes
        for block_id in block_ids:
            await (await target.upload()).append_block(block_id)

    async def begin_parts(self, request: BeginPartsRequest, call: Any) -> BeginPartsResponse:
        """Pass the call on to the leader, now that the caller's right to the object is checked."""
        path = (await self._mounts.get(request.mountId)).path_below(request.ufsPath)
        await self._leader.begin_upload(request.uploadFolderId, request.mountId, path)
        return BeginPartsResponse()

    @property
    def _leader(self) -> Publisher:
        if self._publisher is None:
            raise Unimplemented("This worker has no master that keeps uploads in buckets.")
        return self._publisher

    async def _open(self, command: Any, transfer: Transfer | None) -> NewBlock | UfsFile | PartFile:
        if command.type == pb.UFS_FILE and command.HasField("uploadFolderId"):
            record = await self._leader.upload_of(command.uploadFolderId, command.uploadTag)
            original = await self._original(command.copyOf, record.mountId)
            return await PartFile.open(self._uploader, record, command.partNumber, transfer, original)
        if command.type == pb.UFS_FILE:
            options = command.create_ufs_file_options
            mount = await self._mounts.get(options.mount_id)
            path = mount.path_below(options.ufs_path)
            file_id = options.file_id if options.HasField("file_id") else None
            publication = None
            if self._publisher is not None:
                publication = await self._publisher.begin(options.mount_id, path, file_id, target_of(options, mount))
            original = await self._original(command.copyOf, options.mount_id)
            return UfsFile(self._uploader, mount, path, options, publication, transfer, original)
        if not command.HasField("id"):
            raise InvalidArgument("WriteBlock has no block; set the command's id.")
        check_block_id(command.id, "WriteBlock")
        return await self._open_block(command)

    async def _original(self, copy_of: pb.CopyOf, mount_id: int) -> Original | None:
        """Return the object that a new one is copied from, if both are in one mounted bucket."""
        if not copy_of.ufsPath or copy_of.mountId != mount_id:
            return None
        mount = await self._mounts.get(mount_id)
        if not mount.ufs.is_object_store:
            return None
        return Original(key_of(mount.path_below(copy_of.ufsPath)), copy_of.offset, copy_of.excludesAnnotations)

    async def _open_block(self, command: Any) -> NewBlock:
        commit, may_wait = self._commit_small if command.isCarried else self._commit, not command.isCarried
        block_id = BlockId(command.id)
        may_overflow = command.pin_on_create or command.type == pb.UFS_FALLBACK_BLOCK
        target = NewBlock(
            self._new_blocks, partial(self._counted, commit), partial(self._overflow, command) if may_overflow else None
        )
        length = command.space_to_reserve if command.HasField("space_to_reserve") else RESERVE_BYTES_DEFAULT
        file_bytes = command.fileBytes if command.HasField("fileBytes") else None
        try:
            if command.type == pb.UFS_FALLBACK_BLOCK and command.create_ufs_block_options.bytes_in_block_store > 0:
                await target.take_over(block_id, command.create_ufs_block_options.bytes_in_block_store)
                return target
            if may_overflow and self._blocks.store.displaces_too_much(block_id, length, file_bytes):
                with suppress(ResourceExhausted):  # then evicting is better than failing
                    await target.overflow(share_exceeded(block_id))
                    return target
            session = new_session()
            try:
                await self._new_blocks.create(
                    session,
                    block_id,
                    # Clients that do not know the length ask for a whole block, and most of them need much less.
                    min(length, RESERVE_BYTES_DEFAULT) if file_bytes is None else length,
                    tier=command.tier,
                    medium=command.medium_type,
                    pin=True,
                    planned_bytes=length,
                    may_wait=may_wait,
                )
            except ResourceExhausted as refusal:
                await target.overflow(refusal)
            else:
                target.writer = self._new_blocks.open_writer(session, block_id)
                target.writer.may_wait = may_wait
        except BaseException:
            await target.discard()
            raise
        return target

    async def _counted(self, commit: Commit, block: Any) -> None:
        await commit(block)
        self._metrics.received_block_bytes += block.length_bytes

    async def _overflow(self, command: Any) -> OverflowedBlock | None:
        """Return the place of a block in the under storage; None if it must not go there."""
        block_id = BlockId(command.id)
        info = await self._overflowing_file(file_id_of_block(block_id))
        if command.type == pb.UFS_FALLBACK_BLOCK:
            mount_id = command.create_ufs_block_options.mount_id
        elif info is not None:
            mount_id = info.mountId
        else:
            return None
        mount, full_bytes = await self._mounts.get(mount_id), None if info is None else info.blockSizeBytes
        publisher, file_id = self._publisher, file_id_of_block(block_id)
        announce = None if publisher is None else partial(publisher.announce_overflowed, mount_id, file_id)
        return OverflowedBlock(self._uploader, mount_id, mount, block_id, full_bytes, self._commit_in_ufs, announce)


def _is_whole_file(command: pb.WriteRequestCommand) -> bool:
    return command.type == pb.UFS_FILE and not command.HasField("uploadFolderId")


def _intact_data(request: Any, what: str) -> memoryview:
    data = memoryview(request.data)
    if request.HasField("crc32c"):
        require_sent(request.crc32c, crc32c(data), what)
    return data


class NewBlock:
    """A block of this worker; if it may, it continues in the under storage when there is no space for it."""

    def __init__(
        self, new_blocks: NewBlocks, commit: Commit, overflow: Callable[[], Awaitable[OverflowedBlock | None]] | None
    ) -> None:
        self._new_blocks = new_blocks
        self._commit = commit
        self._overflow = overflow
        self.writer: BlockWriter | None = None  # None once it has overflowed
        self._overflowed: OverflowedBlock | None = None

    @property
    def position(self) -> int:
        return (self.writer or self._there).position

    @property
    def checksums(self) -> Checksums:
        return Checksums() if self.writer is None else self.writer.checksums

    @property
    def _there(self) -> OverflowedBlock:
        assert self._overflowed is not None, "a block is here or in the under storage"
        return self._overflowed

    async def take_over(self, block_id: BlockId, length: int) -> None:
        """Continue a block whose first `length` bytes another stream wrote to its temporary file here."""
        block = self._new_blocks.blocks.store.temporary(block_id)
        if block is None:
            raise InvalidArgument(f"Block {block_id} has no {length} bytes on this worker to continue from.")
        self.writer = self._new_blocks.open_writer(block.session_id, block_id)
        self.writer.position = length
        if length and not await self.writer.has_written():
            raise InvalidArgument(f"Block {block_id} has fewer than {length} bytes on this worker to continue from.")
        await self.overflow(OutOfSpace(f"This worker has no space for block {block_id}."))

    async def write(self, data: memoryview) -> None:
        if self.writer is not None:
            await self.overflowing(self.writer.write(data))
        if self.writer is None:
            await self._there.write(data)

    async def overflowing(self, step: Awaitable[None]) -> None:
        """Await a step of `writer` that needs space, and move the block to the under storage if there is none."""
        try:
            await step
        except ResourceExhausted as refusal:
            await self.overflow(refusal)

    async def overflow(self, refusal: ResourceExhausted) -> None:
        """Move the bytes written so far to the under storage. Raises the refusal if that is not possible."""
        try:
            self._overflowed = None if self._overflow is None else await self._overflow()
            if self._overflowed is not None:
                await self._overflowed.open()
                await self._move(self._overflowed)
        except InvalidArgument:
            raise
        except AlluxioError as error:
            raise OutOfSpace(f"{refusal} The block cannot go to the under storage either: {error}") from error
        if self._overflowed is None:
            raise refusal
        log.info("A block is written to the under storage: %s", refusal)
        self._discard_local()

    async def _move(self, there: OverflowedBlock) -> None:
        local = self.writer
        while local is not None and there.position < local.position:
            await there.write(await local.read(there.position, min(_COPY_BYTES, local.position - there.position)))

    async def flush(self) -> None:
        """Open the block's file if no byte has done that yet, so that a client learns of EMFILE before it sends any.

        Bytes that were written are already in their target.
        """
        if self.writer is not None and not self.writer.position:
            await self.writer.descriptor()

    async def commit(self) -> str | None:
        if self.writer is None:
            await self._there.commit()
            return None
        self.writer.close()
        block = await self._new_blocks.commit(self.writer.session_id, self.writer.block_id, self.writer.checksums)
        # If the master fails, the block stays: the client retries, or a heartbeat reports it.
        await self._commit(block)
        return None

    async def discard(self) -> None:
        self._discard_local()
        if self._overflowed is not None:
            await self._overflowed.discard()

    def _discard_local(self) -> None:
        if self.writer is not None:
            local, self.writer = self.writer, None
            local.close()
            self._new_blocks.end_session(local.session_id)
