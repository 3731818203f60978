"""Takes a directory back into use when its disk works again, while the worker serves.

Its files and the store have drifted apart meanwhile. The blocks of a lost directory were forgotten, though some may be
the only copy, and a read-only one has kept the files of removed blocks. So the directory is scanned as at a start, and
its blocks are added and reported; the master frees those of deleted files. Only then does it take new blocks.
"""

from __future__ import annotations

import asyncio
import logging

from pyalluxio.ids import file_id_of_block
from pyalluxio.worker.disk.blocks import FoundBlock
from pyalluxio.worker.disk.identity import Identity
from pyalluxio.worker.disk.local_blocks import LocalBlocks
from pyalluxio.worker.store import Location

log = logging.getLogger(__name__)

BLOCKS_AT_ONCE = 250
# Serving processes ask every second which disks are usable, and must know before they get a file on this one.
ANNOUNCE_S = 2.0


async def reopen(blocks: LocalBlocks, identity: Identity, location: Location) -> None:
    """Use a lost or read-only directory again. Waits for as long as its disk hangs.

    Raises:   OSError, ConfigurationError, Unavailable: it still cannot be used.
    """
    store, files, disk = blocks.store, blocks.files, blocks.disk(location)
    directory = store.directory(location)

    def scan() -> list[FoundBlock]:
        if directory.is_lost:
            files.unlock(location)
        identity.require_same_cluster(disk.path)
        found = files.reopen(location, directory.quota_bytes)
        return [each for each in found if each.is_pinned] + [each for each in found if not each.is_pinned]

    found = await disk.try_again(scan)
    if directory.is_lost:
        disk.resume()
        await asyncio.sleep(ANNOUNCE_S)
    store.restore(location, is_read_only=True)
    for some in files.found_partial.pop(location):
        if (known := store.partial(some.block_id)) is None or known.location != location:
            disk.post(files.remove_partial, location, [some.block_id])
    for start in range(0, len(found), BLOCKS_AT_ONCE):
        for block in found[start : start + BLOCKS_AT_ONCE]:
            _adopt(blocks, location, block)
        await asyncio.sleep(0)
        if not disk.is_usable:
            return
    if identity.worker_id:
        identity.keep(identity.worker_id, identity.cluster_id, blocks.post_to)
    store.restore(location)
    log.info("%s is used again, and had %d blocks", disk.path, len(found))


def _adopt(blocks: LocalBlocks, location: Location, found: FoundBlock) -> None:
    store, disk, block_id = blocks.store, blocks.disk(location), found.block_id
    known = store.committed(block_id)
    if known is not None and known.location == location:
        return
    if store.temporary(block_id) is None and store.adopt(block_id, found.length_bytes, location):
        blocks.unchecked.add(block_id)
        if found.is_pinned:
            store.pin_at_creation(file_id_of_block(block_id))
    elif found.is_pinned and known is None:
        log.error("Block %d in %s may be the only copy, and is not served until a restart", block_id, disk.path)
    else:
        if found.is_pinned:
            blocks.keep(block_id)
        disk.post(blocks.files.remove, location, block_id)
