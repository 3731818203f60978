"""Mends damaged pieces of a block in place, with bytes from another replica or from the under storage.

Rule 1: only bytes that match the stored checksum of their piece are written. So it does not matter where they are from,
        and two replicas that are damaged in different pieces mend each other.
Rule 2: the file stays the same. Its readers continue, and its pins and links hold.
Rule 3: a replica sends its bytes unverified. If it mended them first, two workers could wait for each other.
Rule 4: a block that cannot be mended is deleted only if the under storage has just delivered the same range. An only
        copy stays, since its other pieces can still be read, and a worker with a replica may come back. Nothing can
        mend a block whose checksums are lost, so that is also deleted if a replica has just verified all of it.
        Until then its bytes may be the ones that mend that replica.
Rule 5: until a block is mended, clients are not given its file (`LocalBlocks.damaged`): official ones verify nothing.
"""

from __future__ import annotations

import asyncio
import logging
import os
from collections.abc import Awaitable, Callable
from contextlib import suppress
from functools import partial
from typing import Any
from weakref import WeakValueDictionary

from pyalluxio.errors import AlluxioError, BlockDoesNotExist, NoGoodCopy, Status, Unavailable
from pyalluxio.ids import BlockId, file_id_of_block, sequence_number
from pyalluxio.wire.blocks.checksums import PIECE_BYTES, Checksums
from pyalluxio.wire.blocks.small_blocks import WORKER
from pyalluxio.wire.gen import block_worker_pb2 as pb
from pyalluxio.wire.methods import method
from pyalluxio.worker import metrics as counters
from pyalluxio.worker.disk.block_io import ReadFile, failed, write_all
from pyalluxio.worker.disk.local_blocks import LocalBlocks
from pyalluxio.worker.masters.peer_channels import PeerChannels
from pyalluxio.worker.metrics import WorkerMetrics
from pyalluxio.worker.ufs.ufs_blocks import UfsBlocks

log = logging.getLogger(__name__)

REPLICA_TIMEOUT_S = 10.0
# Less than a client waits for a chunk, so that it learns the reason.
MENDING_TIMEOUT_S = 25.0


# Replies of a source which say that it will not have the bytes later either.
_WITHOUT_THE_BYTES = frozenset({Status.NOT_FOUND, Status.DATA_LOSS, Status.OUT_OF_RANGE})

Fetch = Callable[[int, int], Awaitable[bytes]]  # returns the bytes from a start to an end in the block


class Mender:
    """Mends the blocks of one worker; readers reach it through `BlockReaders`."""

    def __init__(
        self,
        blocks: LocalBlocks,
        ufs_blocks: UfsBlocks,
        file_info: Callable[[int], Awaitable[Any]],
        metrics: WorkerMetrics,
        channels: PeerChannels,
        is_own: Callable[[Any], bool],
    ) -> None:
        """is_own  returns whether a `BlockLocation` message is for this worker"""
        self._blocks = blocks
        self._ufs_blocks = ufs_blocks
        self._file_info = file_info
        self._metrics = metrics
        self._channels = channels
        self._is_own = is_own
        self._turns: WeakValueDictionary[BlockId, asyncio.Lock] = WeakValueDictionary()
        self._deleting: dict[BlockId, asyncio.Task[None]] = {}

    async def mend(self, block_id: BlockId, begin: int, end: int) -> None:
        """Return when the pieces from `begin` to `end` of a block match their checksums.

        Raises:   DataLoss: no source has the right bytes.  Unavailable: a later read may succeed.
        """
        turn = self._turns.setdefault(block_id, asyncio.Lock())
        try:
            async with asyncio.timeout(MENDING_TIMEOUT_S), turn:
                reader = await self._blocks.open_reader(block_id, is_use=False)
                if reader is None:
                    raise BlockDoesNotExist(f"Block {block_id} is not on this worker.")
                try:
                    await self._mend(block_id, reader.file, begin, end)
                finally:
                    reader.close()
        except TimeoutError:
            raise Unavailable(
                f"Block {block_id} is damaged, and no other copy has arrived within {MENDING_TIMEOUT_S:g} s. Try again."
            ) from None

    async def _mend(self, block_id: BlockId, file: ReadFile, begin: int, end: int) -> None:
        checksums = file.checksums
        if checksums is None:
            return
        try:
            data, file_bytes = await file.disk.transfer(_read, file.descriptor, begin, end)
        except OSError as error:
            raise failed(error, file.path) from error
        length = checksums.length_bytes
        cut_off = range(file_bytes - file_bytes % PIECE_BYTES, length, PIECE_BYTES) if file_bytes < length else ()
        damaged = sorted({*checksums.damaged_pieces(begin, data), *(at for at in cut_off if begin <= at < end)})
        if not damaged:
            return  # another reader has had them mended
        # All that is cut off counts now: mending its last piece leaves a hole in a file of the right length.
        self._report(block_id, file.path, sorted({*damaged, *cut_off}))
        what = f"Block {block_id} is damaged at byte {damaged[0]} of {file.path}"
        try:
            info = await self._file_info(file_id_of_block(block_id))
        except AlluxioError as error:
            raise Unavailable(f"{what}, and the master cannot name another copy: {error}") from error
        obstacle = ""
        for name, fetch, is_storage in self._sources(block_id, info, are_lost=checksums.are_lost):
            try:
                damaged = await self._mend_from(block_id, file, checksums, damaged, name, fetch)
            except AlluxioError as error:
                log.info("Block %d cannot be mended from %s: %s", block_id, name, error)
                if is_storage and error.status is Status.OUT_OF_RANGE:
                    raise  # the file was replaced there, and clients ask the master for the new one
                if error.status not in _WITHOUT_THE_BYTES:
                    obstacle = f"{name}: {error}"
                continue
            if not damaged:
                return
            if is_storage or checksums.are_lost:
                self._delete_soon(block_id)
                raise Unavailable(f"{what}. It is deleted, and then read from {name}. Try again.")
        if obstacle:
            raise Unavailable(f"{what}, and cannot be mended now from {obstacle}")
        raise NoGoodCopy(
            f"Block {block_id} of {info.path} is damaged: the piece at byte {damaged[0]} of {file.path} does not match "
            f"its checksum, and {NoGoodCopy.MARKS[0]}. Start a worker that has one, or write the file again."
        )

    def _sources(self, block_id: BlockId, info: Any, *, are_lost: bool) -> list[tuple[str, Fetch, bool]]:
        """Return the name of each place that has the block, how to read it, and whether it is the under storage."""
        sources: list[tuple[str, Fetch, bool]] = []
        for block in (each.blockInfo for each in info.fileBlockInfos if each.blockInfo.blockId == block_id):
            for address in (place.workerAddress for place in block.locations if not self._is_own(place)):
                worker = f"{address.containerHost or address.host}:{address.dataPort}"
                fetch = partial(self._verify_at, block.length) if are_lost else self._from_worker
                sources.append((f"worker {worker}", partial(fetch, block_id, worker), False))
        if info.persistenceState == "PERSISTED":
            sources.append(("the under storage", partial(self._from_storage, block_id, info), True))
        elif info.persistenceState == "TO_BE_PERSISTED":
            sources.append(("its overflowed copy", partial(self._from_overflow, block_id, info), False))
        return sources[::-1] if are_lost else sources  # a range costs less than a whole block

    async def _mend_from(
        self, block_id: BlockId, file: ReadFile, checksums: Checksums, damaged: list[int], name: str, fetch: Fetch
    ) -> list[int]:
        """Replace the damaged pieces for which a source has the right bytes; return the others."""
        begin, end = checksums.pieces_around(damaged[0], damaged[-1] + 1)
        data, left = await fetch(begin, end), []
        for start in damaged:
            piece = data[start - begin : checksums.pieces_around(start, start + 1)[1] - begin]
            if piece and checksums.matches(start, piece) and await _put_piece(file, start, piece):
                self._forget(block_id, start)
            else:
                left.append(start)
        if count := len(damaged) - len(left):
            self._metrics.add(counters.PIECES_MENDED, count)
            log.warning("Mended %d pieces of block %d from %s", count, block_id, name)
        return left

    def _report(self, block_id: BlockId, path: str, damaged: list[int]) -> None:
        known = self._blocks.damaged
        bits = known.get(block_id, 0)
        new = [start for start in damaged if not bits & _bit(start)]
        if new:
            self._metrics.add(counters.PIECES_DAMAGED, len(new))
            log.error("%d pieces of %s do not match their checksums, the first at byte %d", len(new), path, new[0])
        known[block_id] = bits | sum(map(_bit, new))

    def _forget(self, block_id: BlockId, start: int) -> None:
        if bits := self._blocks.damaged.pop(block_id, 0) & ~_bit(start):
            self._blocks.damaged[block_id] = bits

    async def _from_worker(self, block_id: BlockId, worker: str, begin: int, end: int) -> bytes:
        async with self._channels.reading(worker, REPLICA_TIMEOUT_S) as stream:
            await stream.write(pb.ReadRequest(block_id=block_id, offset=begin, length=end - begin, isForMending=True))
            data = bytearray()
            while len(data) < end - begin and (response := await stream.read()) is not None:
                data += response.chunk.data
            with suppress(AlluxioError):
                await stream.done_writing()
            return bytes(data)

    async def _verify_at(self, length_bytes: int, block_id: BlockId, worker: str, begin: int, end: int) -> bytes:
        """Return no bytes, once another worker has verified and mended its whole block, as it does for an MD5."""
        options = pb.UfsReadOptions(tag="", position_short=False)
        request = pb.LoadRequest(blockIdsToSum=[block_id], wantsMd5=True, options=options)
        channel = await self._channels.working(worker)
        answer = await channel.unary(method(WORKER, "Load"), request, REPLICA_TIMEOUT_S)
        if not 0 < answer.verifiedBytes == length_bytes:
            raise BlockDoesNotExist(f"It has no whole copy of block {block_id} that matches its checksums.")
        return b""

    async def _from_storage(self, block_id: BlockId, info: Any, begin: int, end: int) -> bytes:
        offset = sequence_number(block_id) * info.blockSizeBytes + begin
        async with await self._ufs_blocks.open(block_id, info.mountId, info.ufsPath, offset, end - begin) as source:
            self._metrics.count_fetch(block_id, end - begin, source.mount_uri)
            return await source.read(end - begin)

    async def _from_overflow(self, block_id: BlockId, info: Any, begin: int, end: int) -> bytes:
        """Read a block that its writer has put into the under storage, too, because a worker had no space."""
        async with await self._ufs_blocks.open(block_id, info.mountId, "", begin, end - begin) as source:
            self._metrics.count_fetch(block_id, end - begin, source.mount_uri)
            return await source.read(end - begin)

    def _delete_soon(self, block_id: BlockId) -> None:
        """Delete a block once its readers have ended; the caller is one of them."""

        async def delete() -> None:
            try:
                self._blocks.counts.lost += await self._blocks.remove(block_id)
            except AlluxioError as error:
                log.warning("Damaged block %d stays for now: %s", block_id, error)
            finally:
                del self._deleting[block_id]

        if block_id not in self._deleting:
            log.error("Deleting block %d: it cannot be mended, and there is another copy", block_id)
            self._deleting[block_id] = asyncio.create_task(delete(), name=f"delete-{block_id}")


def _bit(piece_start: int) -> int:
    return 1 << piece_start // PIECE_BYTES


def _read(descriptor: int, begin: int, end: int) -> tuple[bytes, int]:
    """Return what a file has of a range, and its length."""
    return os.pread(descriptor, end - begin, begin), os.fstat(descriptor).st_size


async def _put_piece(file: ReadFile, offset: int, piece: bytes) -> bool:
    """Write a piece into a block's file; return False if its disk refuses that."""
    try:
        descriptor = await file.disk.transfer(_open_to_write, file.path, unclaimed=os.close)
    except OSError as error:
        if isinstance(error, PermissionError):
            return False
        raise failed(error, file.path) from error
    try:
        await file.disk.transfer(write_all, descriptor, piece, offset)
    except OSError as error:
        log.error("Cannot mend %s: %s", file.path, error)
        return False
    finally:
        file.disk.post_close(os.close, descriptor)
    return True


def _open_to_write(path: str) -> int:
    return os.open(path, os.O_WRONLY | os.O_CLOEXEC | os.O_NOFOLLOW)
