"""Compares cached blocks that are whole objects with the MD5 in their ETag, in the background.

The checksums of a block prove that it is what the worker received, not what the bucket sent. Small objects are compared
before their first byte is used (`ufs/objects/md5_check.py`). A large one arrives in ranges, and its MD5 takes longer
than its transfer, so readers do not wait for it. A mismatch is only a suspicion, since an ETag may just look like an
MD5: the block is replaced if the bucket sends other bytes the second time.
"""

from __future__ import annotations

import asyncio
import logging
from collections import OrderedDict
from collections.abc import Awaitable, Callable

from pyalluxio.errors import AlluxioError
from pyalluxio.ids import BlockId
from pyalluxio.worker.disk.local_blocks import BlockReaders
from pyalluxio.worker.disk.scrub import sum_of
from pyalluxio.worker.ufs.stored_ranges import StoredBlock
from pyalluxio.worker.ufs.ufs_blocks import UfsBlockReader

log = logging.getLogger(__name__)

BYTES_PER_S = 32 << 20  # about 5 % of a core
WAITING_MAX = 10_000  # further blocks are not compared

# Loads a block again if the under storage has other bytes, and returns whether it had.
ReplaceIfOther = Callable[[StoredBlock], Awaitable[bool]]


class WholeObjects:
    """The blocks of one worker that wait for their comparison.

    until_loaded  waits for a block that is about to be committed
    """

    def __init__(self, readers: BlockReaders, until_loaded: Callable[[BlockId], Awaitable[None]]) -> None:
        self._readers = readers
        self._blocks = readers.blocks
        self._until_loaded = until_loaded
        self._current: BlockId | None = None  # not added when it is loaded again, or that might never end
        self._waiting: OrderedDict[BlockId, tuple[StoredBlock, UfsBlockReader]] = OrderedDict()
        self._has_more = asyncio.Event()
        self._comparing = asyncio.Lock()

    def add(self, block: StoredBlock, source: UfsBlockReader) -> None:
        """Note a block that has just been fetched; `source` has read a part of it, and may be closed."""
        is_whole = source.version[0] == block.length_bytes
        if is_whole and source.md5 and block.block_id != self._current and len(self._waiting) < WAITING_MAX:
            self._waiting[block.block_id] = block, source
            self._has_more.set()

    async def run(self, replace_if_other: ReplaceIfOther) -> None:
        """Compare blocks in the order of their arrival, until cancelled."""
        while True:
            while not self._waiting:
                self._has_more.clear()
                await self._has_more.wait()
            await asyncio.sleep(await self.compare(next(iter(self._waiting)), replace_if_other) / BYTES_PER_S)

    async def compare(self, block_id: BlockId, replace_if_other: ReplaceIfOther) -> int:
        """Compare a block now if it waits for that; return the number of bytes that were hashed."""
        async with self._comparing:
            if block_id not in self._waiting:
                return 0
            block, source = self._waiting.pop(block_id)
            self._current = block_id
            try:
                await self._until_loaded(block_id)
                expected = source.md5  # none, if another object has shown meanwhile that the ETags are no MD5s
                found = expected and (await sum_of(self._readers, block_id, wants_md5=True))[0]
                if not found:
                    return 0
                if found != expected and not await replace_if_other(block) and self._blocks.store.committed(block_id):
                    source.distrust_md5()
            except AlluxioError as error:
                log.warning("Block %d was not compared with %s: %s", block_id, block.ufs_path, error)
            finally:
                self._current = None
            return block.length_bytes
