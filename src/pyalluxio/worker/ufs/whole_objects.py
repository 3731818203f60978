"""Compares an object that arrives in several ranges or blocks with the checksum that its bucket has of the whole.

The checksums of a block prove that it is what the worker received, not what the bucket sent, and a bucket has none of
a range. So the bytes that complete a block wait here, before any reader gets them and before the block is committed.
The blocks of an object are summed in their order, as far as they have arrived. After the last one the sum is compared.

A reader of the whole object needs those last bytes, so it gets an error in their place, as it would from boto3. The
object's blocks are then deleted. Small objects never get here: see `ufs/objects/download_check.py`.

Rule 1: an object of one block is compared with its ETag, if that seems to be an MD5. For any other, one HEAD beside its
        first block asks for a checksum, unless an earlier reply has shown it. A reader that needs only a part of that
        block does not cause it.
Rule 2: only blocks that this worker has fetched since it started are summed. If another worker has one of them, only
        `load --verify` can compare the object.
Rule 3: no reader may have been waiting for the last bytes, as after prefetching. Then the next one gets the error.
Rule 4: so does any reader that had the file open by then, however late it goes on (`client/read/file_sources.py`).
Rule 5: the blocks are deleted even while they are being read, or new readers would get them meanwhile.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Callable, Coroutine
from contextlib import closing, suppress
from typing import Any, NamedTuple

from pyalluxio.concurrency.retry import now_s
from pyalluxio.concurrency.shielding import shield
from pyalluxio.errors import AlluxioError, BlockDoesNotExist, DownloadDamaged
from pyalluxio.ids import BlockId, InodeId, file_id_of_block
from pyalluxio.runtime.bounded_map import BoundedMap
from pyalluxio.ufs.checksums import CRC32C, MD5, Checksum, RunningSum
from pyalluxio.wire.blocks.checksums import Checksums
from pyalluxio.worker.disk.local_blocks import BlockReaders
from pyalluxio.worker.ufs.stored_ranges import StoredBlock
from pyalluxio.worker.ufs.ufs_blocks import UfsBlockReader, UfsBlocks

log = logging.getLogger(__name__)

OBJECTS_MAX = 4096  # that are under way; the oldest one is then not compared
STEP_BYTES = 1 << 20
HEAD_TIMEOUT_S = 10.0
# A block is committed right after it has passed here, unless its fetch fails or the cache does not take it.
COMMIT_WAIT_S, COMMIT_PAUSE_S = 1.0, 0.005
TOLD_WITHIN_S = 60.0
DELETE_TIMEOUT_S = 3600.0  # a slow reader locks the pages of a block that could not be committed


class Content(NamedTuple):
    """All bytes of a block. `read` takes an offset and a length."""

    read: Callable[[int, int], Awaitable[bytes]]
    checksums: Checksums | None = None


class _Object:
    """One version of a file, some of whose blocks have arrived.

    arrived       those blocks by their offsets
    asking        for its checksum; None until the first block is under way
    running       the sum of the first `summed_bytes`
    """

    def __init__(self) -> None:
        self.arrived: dict[int, StoredBlock] = {}
        self.asking: asyncio.Task[Checksum | None] | None = None
        self.running: RunningSum | None = None
        self.summed_bytes = 0
        self.turn = asyncio.Lock()


class _Damage:
    """The latest damaged download of a file."""

    def __init__(self, text: str) -> None:
        self.text = text
        self.found_s = now_s()
        self.is_told = False


class WholeObjects:
    """The objects of one worker. `start` runs a task that ends with the worker."""

    def __init__(
        self,
        readers: BlockReaders,
        ufs_blocks: UfsBlocks,
        start: Callable[[Coroutine[Any, Any, Any], str], asyncio.Task[Any]],
    ) -> None:
        self._readers = readers
        self._blocks = readers.blocks
        self._ufs_blocks = ufs_blocks
        self._start = start
        self._objects: BoundedMap[InodeId, _Object] = BoundedMap(OBJECTS_MAX)
        self._damaged: BoundedMap[InodeId, _Damage] = BoundedMap(OBJECTS_MAX)

    def expect(self, block: StoredBlock, source: UfsBlockReader) -> None:
        """Note that all of a block is being fetched; `source` reads a part of it."""
        if source.is_unchecked and block.ufs_path and not block.offset_in_file:
            whole = self._object_of(block)
            whole.asking = whole.asking or self._start(self._checksum_of(block, source), "ask-checksum")

    async def compare(self, block: StoredBlock, source: UfsBlockReader, content: Content) -> None:
        """Add a block that has just arrived, and compare its object if no other block is missing.

        Raises:   DownloadDamaged: the caller must not keep the block. The others are deleted.
        """
        if not (source.is_unchecked and block.ufs_path):
            return
        self.expect(block, source)
        whole, file_id = self._object_of(block), file_id_of_block(block.block_id)
        try:
            async with whole.turn:
                expected = await self._add(whole, block, content)
                if whole.asking is None or (expected is not None and whole.summed_bytes < source.version[0]):
                    return
                self._forget(file_id, whole)
                if expected is None or whole.running is None or whole.running.value == expected.value:
                    return
                if not expected.is_certain and await self._md5_is_wrong(block, source, content, whole.running.value):
                    return
        except AlluxioError as error:
            log.warning("%s was not compared with its checksum: %s", block.ufs_path, error)
            self._forget(file_id, whole)
            return
        text = (
            f"{block.ufs_path} {DownloadDamaged.MARKS[0]}: it does not have its {expected}. Open it again; if that "
            "recurs, check the network, and any proxy before the storage."
        )
        log.error("%s", text)
        others = [each.block_id for each in whole.arrived.values() if each.block_id != block.block_id]
        damage = self._damaged[file_id] = _Damage(text)
        await asyncio.wait([self._start(self._delete(others), "delete-damaged")], timeout=COMMIT_WAIT_S)
        damage.found_s = now_s()  # a reader that has begun meanwhile may have got the blocks, too
        raise DownloadDamaged(text)

    def require_told(self, block_id: BlockId) -> None:
        """Raise DownloadDamaged if the file of a block has just arrived damaged, and no reader has learnt that."""
        damage = self._damaged.get(file_id_of_block(block_id))
        if damage is not None and not damage.is_told:
            self.require_intact_for(block_id, TOLD_WITHIN_S)

    def require_intact_for(self, block_id: BlockId, duration_s: float) -> None:
        """Raise DownloadDamaged if the file of a block has arrived damaged within so many seconds before now."""
        damage = self._damaged.get(file_id_of_block(block_id))
        if damage is not None and now_s() - damage.found_s <= duration_s:
            damage.is_told = True
            raise DownloadDamaged(damage.text)

    def note_told(self, block_id: BlockId) -> None:
        """Note that a reader gets the error of a block's file, or that no reader can have had any of its bytes."""
        if (damage := self._damaged.get(file_id_of_block(block_id))) is not None:
            damage.is_told = True

    def _object_of(self, block: StoredBlock) -> _Object:
        file_id = file_id_of_block(block.block_id)
        whole = self._objects[file_id] = self._objects.get(file_id) or _Object()
        return whole

    def _forget(self, file_id: InodeId, whole: _Object) -> None:
        if self._objects.get(file_id) is whole:
            del self._objects[file_id]

    async def _checksum_of(self, first: StoredBlock, source: UfsBlockReader) -> Checksum | None:
        if first.length_bytes == source.version[0] and source.md5:
            return Checksum(MD5, source.md5)
        return await self._ask_bucket(first, source)

    async def _ask_bucket(self, first: StoredBlock, source: UfsBlockReader) -> Checksum | None:
        is_only_block = first.length_bytes == source.version[0]
        try:
            async with asyncio.timeout(HEAD_TIMEOUT_S):
                stored = await self._ufs_blocks.checksums(first.mount_id, first.ufs_path, source.version)
        except (AlluxioError, TimeoutError) as error:
            log.warning(
                "The checksum of %s is unknown, so it is cached without a comparison: %r", first.ufs_path, error
            )
            return None
        if stored is None or stored.best is None:
            return None
        # An MD5 takes longer than the transfer, and `source` has not trusted the ETag.
        is_usable = stored.best.is_certain or (is_only_block and stored.best.value != stored.content_hash)
        return stored.best if is_usable else None

    async def _add(self, whole: _Object, block: StoredBlock, content: Content) -> Checksum | None:
        """Sum a block and those that have waited for it; return the object's checksum, if that is known."""
        if whole.asking is None or (expected := await shield(whole.asking)) is None:
            whole.arrived[block.offset_in_file] = block
            return None
        # The sum changes only at the end, since the caller may be cancelled, and fetch other bytes later.
        running, position = (whole.running or RunningSum(expected.algorithm)).copy(), whole.summed_bytes
        if not block.offset_in_file:
            running, position = RunningSum(expected.algorithm), 0
        if block.offset_in_file == position:
            await _sum(running, content, block.length_bytes)
            position += block.length_bytes
            while (following := whole.arrived.get(position)) and await self._sum_committed(running, following):
                position += following.length_bytes
        whole.arrived[block.offset_in_file] = block
        whole.running, whole.summed_bytes = running, position
        return expected

    async def _sum_committed(self, running: RunningSum, block: StoredBlock) -> bool:
        """Return False if the block is not here; it is summed when it arrives again."""
        due_s = now_s() + COMMIT_WAIT_S
        while self._blocks.store.committed(block.block_id) is None and now_s() < due_s:  # noqa: ASYNC110 - it is rare
            await asyncio.sleep(COMMIT_PAUSE_S)
        if (reader := await self._readers.open(block.block_id, is_use=False)) is None:
            return False
        with closing(reader):
            await _sum(running, Content(reader.read, reader.file.checksums), block.length_bytes)
        return True

    async def _md5_is_wrong(self, block: StoredBlock, source: UfsBlockReader, content: Content, md5: str) -> bool:
        """Return whether an object of one block is intact, although its bytes have `md5` and not the expected one."""
        expected = await self._ask_bucket(block, source)
        if expected is None or not expected.is_certain:
            again = RunningSum(MD5)
            async with await self._ufs_blocks.open(*block) as second:
                await _sum(again, Content(lambda _, length: second.read(length)), block.length_bytes)
            is_intact = again.value == md5
        else:
            await _sum(running := RunningSum(expected.algorithm), content, block.length_bytes)
            is_intact = running.value == expected.value
        if is_intact:
            source.distrust_md5()
        return is_intact

    async def _delete(self, block_ids: list[BlockId]) -> None:
        await asyncio.gather(*map(self._delete_one, block_ids))

    async def _delete_one(self, block_id: BlockId) -> None:
        try:
            with suppress(BlockDoesNotExist):
                is_removed = await self._blocks.remove(block_id, DELETE_TIMEOUT_S, even_if_read=True)
                self._blocks.counts.lost += is_removed
        except AlluxioError as error:
            log.error("Block %d may be damaged, and stays cached: free its file. %s", block_id, error)


async def _sum(running: RunningSum, content: Content, length_bytes: int) -> None:
    if running.algorithm == CRC32C and content.checksums is not None:
        running.join(f"{content.checksums.of_block():08x}", length_bytes)
        return
    for offset in range(0, length_bytes, STEP_BYTES):
        await asyncio.to_thread(running.add, await content.read(offset, min(STEP_BYTES, length_bytes - offset)))
