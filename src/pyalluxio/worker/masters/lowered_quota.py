"""Blocks that exceed a lowered quota: when a worker starts, it finds out which of them it can delete.

A block can be deleted if it is not the only copy: its file is in the under storage or was deleted, or another worker in
service keeps the block. An only copy replaces a block that can be deleted. If there is none, the worker does not start,
since it could only continue by losing data.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Callable, Iterable
from typing import Any

from pyalluxio.concurrency.parallel import for_each
from pyalluxio.errors import AlluxioError, ConfigurationError, NotFound
from pyalluxio.ids import BlockId, InodeId, file_id_of_block
from pyalluxio.worker.disk.local_blocks import LocalBlocks
from pyalluxio.worker.masters.master_link import MasterLink
from pyalluxio.worker.store import CommittedBlock, Location

log = logging.getLogger(__name__)

ASKED_AT_ONCE = 32
PERSISTED = "PERSISTED"


# Makes the worker at a location keep its copy of a block from now on: id, length in bytes.
Keep = Callable[[Any, int, int], Awaitable[None]]


async def settle(blocks: LocalBlocks, link: MasterLink, is_own: Callable[[Any], bool], keep: Keep) -> None:
    """Reduce the blocks on disk to the quotas without losing an only copy.

    is_own  whether a `BlockLocation` message from a master is for this worker

    Raises:   ConfigurationError: the quota of a directory is too small for the blocks that only this worker has.
    """
    beyond = blocks.beyond_quota
    if not beyond:
        return
    # One that is about to be stopped does not count.
    staying = await link.workers_in_service()

    def is_kept(place: Any) -> bool:
        return place.workerId in staying and not is_own(place)

    async def spare_among(block_ids: list[BlockId]) -> set[BlockId]:
        owned = {each for each in block_ids if each in blocks.store.unreported}  # these lie in a bucket
        return owned | await _spare(link, (each for each in block_ids if each not in owned), is_kept, keep)

    spare = await spare_among([found.block_id for _, found in beyond])
    for location, found in beyond:
        if found.block_id in spare:
            await blocks.disk(location).change(blocks.files.remove, location, found.block_id)
            await asyncio.sleep(0)
    needed = [(location, found) for location, found in beyond if found.block_id not in spare]
    log.warning("The quotas are lower than before: %d blocks were deleted to fit", len(beyond) - len(needed))
    if needed:
        # Only now, since it queries every block in these directories.
        places = {location for location, _ in needed}
        stored: list[CommittedBlock] = []
        for part in blocks.store.parts():
            stored += [block for block in part if block.location in places]
            await asyncio.sleep(0)
        spare = await spare_among([block.block_id for block in stored])
        replaceable = {
            place: [b.block_id for b in stored if b.location == place and b.block_id in spare] for place in places
        }
        for location, found in needed:
            await _make_room(blocks, location, found.length_bytes, replaceable[location])
            if not blocks.store.adopt(found.block_id, found.length_bytes, location):
                raise ConfigurationError(
                    f"The quota of {blocks.files.directory(location)} is too small for the blocks that exist only "
                    f"here, such as block {found.block_id} of file {file_id_of_block(found.block_id)}. None of them "
                    "was deleted. Restore the old quota and run `process remove-worker` before you lower it, or delete "
                    "all blocks with `cache format`. Beside folders `worker-group-N`, a worker has only its share of "
                    "the quota: raise that until the share suffices."
                )
            if found.is_pinned:
                blocks.store.pin_at_creation(file_id_of_block(found.block_id))
    blocks.beyond_quota = []


async def _make_room(blocks: LocalBlocks, location: Location, length_bytes: int, replaceable: list[BlockId]) -> None:
    """Delete replaceable blocks until `length_bytes` fit, or none are left."""
    while replaceable and not blocks.store.has_room(location, length_bytes):
        block_id = replaceable.pop()
        await blocks.remove(block_id)
        await asyncio.sleep(0)


async def _spare(
    link: MasterLink, block_ids: Iterable[BlockId], is_kept: Callable[[Any], bool], keep: Keep
) -> set[BlockId]:
    """Return the blocks that can be fetched again; each file is only queried once.

    is_kept  whether a `BlockLocation` message is for a worker that keeps the block
    """
    of_files: dict[InodeId, list[BlockId]] = {}
    for block_id in block_ids:
        of_files.setdefault(file_id_of_block(block_id), []).append(block_id)
    spare: set[BlockId] = set()

    async def ask(file_id: InodeId, ours: list[BlockId]) -> None:
        try:
            info = await link.file_info(file_id)
        except NotFound:
            spare.update(ours)
            return
        if info.persistenceState == PERSISTED:
            spare.update(ours)
            return
        for block in info.fileBlockInfos:
            block_id, length_bytes = BlockId(block.blockInfo.blockId), block.blockInfo.length
            for place in filter(is_kept, block.blockInfo.locations if block_id in ours else ()):
                try:
                    await keep(place, block_id, length_bytes)
                except AlluxioError as error:
                    log.info("Another worker cannot keep block %d: %s", block_id, error)
                    continue
                spare.add(block_id)
                break

    await for_each(of_files.items(), lambda file: ask(*file), ASKED_AT_ONCE)
    return spare
