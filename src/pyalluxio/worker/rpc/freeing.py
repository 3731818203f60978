"""FreeWorker: deletes the blocks of this worker that can be read again from the under storage.

Blocks of files that only exist in the cache stay, as this may be their only copy. Official workers delete their whole
folders instead, and have no capacity until they are restarted.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Iterator

from msgspec import Struct

from pyalluxio.errors import DeadlineExceeded
from pyalluxio.ids import file_id_of_block
from pyalluxio.worker.disk.local_blocks import LocalBlocks
from pyalluxio.worker.disk.new_blocks import StoredFiles
from pyalluxio.worker.store import CommittedBlock

log = logging.getLogger(__name__)

# The master is asked about the files of so many blocks at once.
BLOCKS_AT_ONCE = 2_000
# Between so many deletions, the event loop serves other tasks.
DELETED_AT_ONCE = 50


class Freed(Struct):
    """Numbers of blocks: deleted, kept since their file is not stored, and kept since they are being read."""

    deleted: int = 0
    only_copies: int = 0
    in_use: int = 0


async def free_all(blocks: LocalBlocks, stored_files: StoredFiles) -> Freed:
    """Delete all blocks whose files are in the under storage, or deleted.

    Raises:   Unavailable: no master says which files these are; blocks may have been deleted already.
    """
    freed = Freed()
    for part in _parts(blocks):
        stored = {file_id_of_block(block.block_id) for block in part if block.block_id in blocks.store.unreported}
        stored.update(await stored_files(sorted({file_id_of_block(block.block_id) for block in part} - stored)))
        for number, block in enumerate(part):
            if file_id_of_block(block.block_id) not in stored:
                freed.only_copies += 1
                continue
            try:
                freed.deleted += await blocks.remove(block.block_id, timeout_s=0.0)
            except DeadlineExceeded:
                freed.in_use += 1
            if number % DELETED_AT_ONCE == 0:
                await asyncio.sleep(0)
    log.info(
        "Freed %d blocks. Kept %d of files that are not in the under storage, and %d that are being read",
        freed.deleted,
        freed.only_copies,
        freed.in_use,
    )
    return freed


def _parts(blocks: LocalBlocks) -> Iterator[list[CommittedBlock]]:
    """Yield all blocks in lists of a few thousand."""
    gathered: list[CommittedBlock] = []
    for part in blocks.store.parts(with_partial=True):
        gathered += part
        if len(gathered) >= BLOCKS_AT_ONCE:
            yield gathered
            gathered = []
    if gathered:
        yield gathered
