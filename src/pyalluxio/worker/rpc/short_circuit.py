"""OpenLocalBlock and CreateLocalBlock: clients on this machine access the block's file directly.

The stream is the lock: while it is open, the block cannot be removed, or the client owns the temporary file. A
half-close ends it successfully, which commits a new block; after any other end a new block is discarded.

Official clients verify nothing, so the worker verifies and mends a block each time before it gives them its path. That
costs about as much as reading it, and is far cheaper than sending it. But it is wasted on a reader that jumps between
blocks. Such a reader is told for a while that they are not here, and then gets verified ranges by ReadBlock.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from typing import Any

from pyalluxio.concurrency.retry import now_s
from pyalluxio.errors import AlluxioError, BlockDoesNotExist, InvalidArgument, ResourceExhausted
from pyalluxio.ids import BlockId, InodeId, SessionId, file_id_of_block
from pyalluxio.obs.request_id import current_user
from pyalluxio.runtime.bounded_map import BoundedMap
from pyalluxio.wire.blocks.checksums import Checksums
from pyalluxio.wire.gen import block_worker_pb2 as pb
from pyalluxio.worker import metrics as counters
from pyalluxio.worker.disk.blocks import BlockUnreadable
from pyalluxio.worker.disk.new_blocks import NewBlocks, new_session
from pyalluxio.worker.disk.open_blocks import BlockReader
from pyalluxio.worker.disk.scrub import scrub
from pyalluxio.worker.metrics import WorkerMetrics
from pyalluxio.worker.rpc.overflow import share_exceeded
from pyalluxio.worker.rpc.stream_calls import check_block_id, for_stream
from pyalluxio.worker.ufs.fetch_table import Commit

KEPT_AFTER_FAILURE_S = 60.0
NOTED_AT_ONCE_MAX = 500
COUNTED_BYTES_MAX = 1 << 44  # far more than a client reads of one block between two reports
READ_BYTES_PER_S_MAX = 16 << 30  # a client that closes a block sooner than this allows has read only a part of it
GLANCES_MAX = 2  # one may be for the footer of a file that is then read as a whole
STREAMED_S = 5.0
GLANCED_FILES_MAX = 4096


class Glances:
    """Counts for each file how many of its blocks in a row were closed before they can have been read."""

    def __init__(self) -> None:
        self._files: BoundedMap[InodeId, tuple[int, float]] = BoundedMap(GLANCED_FILES_MAX)  # the count, and its end

    def note_closed(self, block_id: BlockId, length_bytes: int, open_s: float, at_s: float) -> None:
        count = self._count(block_id, at_s)
        if open_s * READ_BYTES_PER_S_MAX < length_bytes:
            self._files[file_id_of_block(block_id)] = count + 1, at_s + STREAMED_S
        else:
            self._files.pop(file_id_of_block(block_id), None)

    def is_worth_verifying(self, block_id: BlockId, at_s: float) -> bool:
        return self._count(block_id, at_s) < GLANCES_MAX

    def _count(self, block_id: BlockId, at_s: float) -> int:
        count, until_s = self._files.get(file_id_of_block(block_id), (0, at_s))
        return count if at_s < until_s else 0


class ShortCircuit:
    """Handles both calls."""

    def __init__(
        self,
        new_blocks: NewBlocks,
        length_of: Callable[[BlockId], Awaitable[int]],
        commit: Commit,
        metrics: WorkerMetrics,
    ) -> None:
        self._blocks, self._new_blocks = new_blocks.blocks, new_blocks
        self._length_of = length_of
        self._commit = commit
        self._metrics = metrics
        self._glances = Glances()

    async def open_local_block(self, requests: AsyncIterator[Any], call: Any) -> AsyncIterator[Any]:
        """Return the path of a block and keep it locked until the client half-closes."""
        reader, verified_s = None, None
        self._metrics.active_local += 1
        try:
            async for request in requests:
                if request.readBlockIds or request.countedBlockIds:
                    await self._note_reads(request.readBlockIds, is_counted=request.reportsReadBytes)
                    await self._count_reads(request.countedBlockIds, request.countedBytes)
                    continue
                if reader is not None:
                    raise InvalidArgument("OpenLocalBlock opens one block per stream; this is the second request.")
                check_block_id(request.block_id, "OpenLocalBlock")
                block_id = BlockId(request.block_id)
                is_official = not request.reportsReadBytes
                if is_official and not self._glances.is_worth_verifying(block_id, now_s()):
                    raise BlockDoesNotExist(f"The file of block {block_id} is read in small parts: use ReadBlock.")
                reader = await self.open_file(block_id)
                reader.file.close()  # clients may keep more blocks locked than this process has descriptors
                if is_official:
                    await self._verify(block_id)
                    verified_s = now_s()
                    self._metrics.count_local(block_id, reader.length_bytes, is_exact=False)
                yield pb.OpenLocalBlockResponse(path=reader.path, mayOpenOthers=True, takesReadBytes=True)
        except AlluxioError as error:
            raise for_stream(error) from error
        finally:
            self._metrics.active_local -= 1
            if reader is not None:
                reader.close()
                if verified_s is not None:
                    self._glances.note_closed(reader.block.block_id, reader.length_bytes, now_s() - verified_s, now_s())

    async def _verify(self, block_id: BlockId) -> None:
        try:
            await scrub(self._new_blocks.readers, self._metrics, block_id)
        except AlluxioError as error:
            raise BlockDoesNotExist(str(error)) from error  # ReadBlock still delivers the pieces that are right

    async def open_file(self, block_id: BlockId, is_use: bool = True) -> BlockReader:
        """Open a block that a client reads by itself; without `is_use`, the read has been counted already."""
        if is_use:
            self._blocks.store.note_read(block_id, user=current_user())
        try:
            length_bytes = await self._length_of(block_id) if block_id in self._blocks.unchecked else 0
            reader = await self._blocks.open_for_client(block_id, length_bytes)
        except BlockUnreadable as error:
            # Only this status makes clients use ReadBlock, which can read the under storage instead.
            raise BlockDoesNotExist(str(error)) from error
        if reader is None:
            raise BlockDoesNotExist(f"Block {block_id} is not on this worker.")
        if is_use:
            self._metrics.add(counters.BLOCKS_ACCESSED)
            self._metrics.add(counters.BLOCKS_READ_LOCAL)
        return reader

    async def _note_reads(self, block_ids: Sequence[int], *, is_counted: bool) -> None:
        """Count blocks as used that a client has opened by their names; those evicted meanwhile are passed over."""
        for start in range(0, len(block_ids), NOTED_AT_ONCE_MAX):
            for block_id in block_ids[start : start + NOTED_AT_ONCE_MAX]:
                self._blocks.store.note_read(BlockId(block_id), user=current_user())
                if not is_counted and (block := self._blocks.store.committed(BlockId(block_id))) is not None:
                    self._metrics.count_local(block_id, block.length_bytes, is_exact=False)
            await asyncio.sleep(0)
        self._metrics.add(counters.BLOCKS_ACCESSED, len(block_ids))
        self._metrics.add(counters.BLOCKS_READ_LOCAL, len(block_ids))

    async def _count_reads(self, block_ids: Sequence[int], counts: Sequence[int]) -> None:
        """Count the bytes that a client has read in the files of blocks."""
        if len(block_ids) != len(counts) or any(not 0 <= count <= COUNTED_BYTES_MAX for count in counts):
            raise InvalidArgument(
                f"OpenLocalBlock needs a count from 0 to {COUNTED_BYTES_MAX} for each of its {len(block_ids)} blocks."
            )
        for position, (block_id, count) in enumerate(zip(block_ids, counts, strict=True), 1):
            self._metrics.count_local(block_id, count, is_exact=True)
            # A report names a block once, however often it was opened, and that has counted as one whole read.
            if (block := self._blocks.store.committed(BlockId(block_id))) is not None:
                self._blocks.store.curve.note_unseen(block, count - block.length_bytes)
            if position % NOTED_AT_ONCE_MAX == 0:
                await asyncio.sleep(0)

    async def create_local_block(self, requests: AsyncIterator[Any], call: Any) -> AsyncIterator[Any]:
        """Return the path of a new file, reserve more space on request, commit when the client half-closes."""
        session = new_session()
        is_kept = False
        block_id: BlockId | None = None
        keeps_failed = False
        checksums: Checksums | None = None  # official clients send none
        end_stream = self._new_blocks.paused.begin_stream()
        self._metrics.active_local += 1
        try:
            async for request in requests:
                if block_id is None:
                    block_id = BlockId(request.block_id)
                    keeps_failed = _keeps_failed(request)
                    path = await self._create(session, block_id, request)
                    yield pb.CreateLocalBlockResponse(path=path, takesChecksums=True)
                elif request.checksums and request.block_id == block_id:
                    if (checksums := Checksums.of_record(request.checksums)) is None:
                        raise InvalidArgument(f"The checksums of block {block_id} are damaged. Write the file again.")
                elif request.only_reserve_space and request.block_id == block_id:
                    if request.refusedBytes > 0:
                        await self._new_blocks.clear_disk(session, block_id, request.refusedBytes)
                    else:
                        await self._new_blocks.grow(session, block_id, request.space_to_reserve)
                    yield pb.CreateLocalBlockResponse()
                else:
                    raise InvalidArgument(f"CreateLocalBlock creates one block per stream; this one is {block_id}.")
            if block_id is not None:
                block = await self._new_blocks.commit(session, block_id, checksums)
                await self._commit(block)
                self._metrics.add(counters.BYTES_WRITTEN_DIRECT, block.length_bytes)
        except ResourceExhausted as error:
            if keeps_failed:
                # The client continues in the under storage, and reads the data written so far from here.
                asyncio.get_running_loop().call_later(KEPT_AFTER_FAILURE_S, self._new_blocks.end_session, session)
                is_kept = True
            raise for_stream(error) from error
        except AlluxioError as error:
            raise for_stream(error) from error
        finally:
            self._metrics.active_local -= 1
            end_stream()
            if not is_kept:
                self._new_blocks.end_session(session)

    async def _create(self, session: SessionId, block_id: BlockId, request: Any) -> str:
        check_block_id(block_id, "CreateLocalBlock")
        if request.only_reserve_space:
            raise InvalidArgument(f"CreateLocalBlock begins with a block id and no reservation; it got {block_id}.")
        # These clients continue with WriteBlock after a refusal, so the block can overflow into the under storage.
        if _keeps_failed(request) or (request.pin_on_create and request.HasField("plannedBytes")):
            file_bytes = request.fileBytes if request.HasField("fileBytes") else None
            length = max(request.space_to_reserve, request.plannedBytes)
            if self._blocks.store.displaces_too_much(block_id, length, file_bytes):
                raise share_exceeded(block_id)
        return await self._new_blocks.create(
            session,
            block_id,
            request.space_to_reserve,
            tier=request.tier,
            medium=request.medium_type,
            pin=True,
            planned_bytes=request.plannedBytes,
        )


def _keeps_failed(request: Any) -> bool:
    return bool(request.HasField("cleanup_on_failure") and not request.cleanup_on_failure)
