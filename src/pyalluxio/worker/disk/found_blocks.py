"""Examines the files that a worker has only listed when it started after a crash, while it serves them.

Since the index was saved, a block may have become the only copy, which the mode of its file records. So the store
evicts nothing until this has ended. And if the host has crashed, a file may have lost its end.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Sequence
from contextlib import suppress

from pyalluxio.errors import Unavailable
from pyalluxio.ids import file_id_of_block
from pyalluxio.worker.disk.local_blocks import LocalBlocks
from pyalluxio.worker.store import Location

log = logging.getLogger(__name__)

FILES_AT_ONCE = 250


async def examine(blocks: LocalBlocks) -> None:
    """Examine the rest of all directories, and then allow evictions."""
    if blocks.store.knows_pins:
        return
    unexamined, blocks.files.unexamined = blocks.files.unexamined, {}
    log.info("Checking %d block files while serving; none is evicted until then", sum(map(len, unexamined.values())))
    await asyncio.gather(*(_examine(blocks, location, block_ids) for location, block_ids in unexamined.items()))
    blocks.store.knows_pins = True
    blocks.examined.set()
    log.info("All block files are checked")


async def _examine(blocks: LocalBlocks, location: Location, block_ids: Sequence[int]) -> None:
    store, disk = blocks.store, blocks.disk(location)
    with suppress(Unavailable):  # the disk was given up, and its blocks with it
        for start in range(0, len(block_ids), FILES_AT_ONCE):
            for found in await disk.transfer(blocks.files.examine, location, block_ids[start : start + FILES_AT_ONCE]):
                if (block := store.committed(found.block_id)) is None or block.location != location:
                    continue
                if found.is_pinned:
                    store.pin_at_creation(file_id_of_block(found.block_id))
                elif found.length_bytes < block.length_bytes and not store.is_pinned(found.block_id):
                    log.error("Deleting block %d in %s: its file has lost its end", found.block_id, disk.path)
                    blocks.drop_damaged(block)
            await asyncio.sleep(0)
