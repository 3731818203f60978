"""Makes the store of a starting worker agree with the files in its directories.

Asking a disk about each of three million files takes minutes. So the store begins as it was last saved (`index_file`),
and the work depends on what is known about a directory:

    unchanged since a clean stop     nothing is read
    changed, as after a crash        its names are listed, and only files that are new, or that a client wrote, are
                                     examined now. The others are served at once, since a block id stands for one
                                     content, and `found_blocks` examines them meanwhile
    no saved store, or a small one   every file is examined

Partial blocks are always examined, since their files change without their directory.
"""

from __future__ import annotations

import logging
from collections.abc import Mapping
from functools import partial

from msgspec import Struct

from pyalluxio.errors import ConfigurationError
from pyalluxio.ids import BlockId, file_id_of_block
from pyalluxio.worker.disk.blocks import BlockFiles, DiskFailed, FoundBlock, Known, Stamp
from pyalluxio.worker.store import BlockStore, CommittedBlock, Location, PartialBlock
from pyalluxio.worker.store.file_ids import FileIds

log = logging.getLogger(__name__)

EXAMINED_AT_ONCE_MAX = 10_000  # a tenth of a second, if the kernel has their inodes


class Saved(Struct):
    """What an earlier process has left.

    unchecked    see `LocalBlocks`
    stamps       of the directories after a clean stop
    has_cluster  the store and the files name the same cluster. Official masters have no id, and reuse those of blocks
    """

    store: BlockStore
    unchecked: set[BlockId] = set()
    stamps: dict[Location, Stamp] = {}
    has_cluster: bool = False


class Opened(Struct):
    """The outcome for all directories. `new` are the blocks that the saved store did not have like that."""

    new: dict[Location, list[FoundBlock]] = {}
    lost: dict[Location, ConfigurationError] = {}
    beyond_quota: list[tuple[Location, FoundBlock]] = []


def open_directories(saved: Saved, files: BlockFiles) -> Opened:
    """Open all directories, and correct the saved store. Raises ConfigurationError if all are misconfigured."""
    store, opened = saved.store, Opened()
    may_defer = saved.has_cluster and store.block_count > EXAMINED_AT_ONCE_MAX
    known = {
        where: Known(saved.stamps.get(where), partial(_can_wait, store, where) if may_defer else None)
        for where in store.locations
    }
    outcomes = files.open_all({each.location: each.capacity_bytes for each in store.directories}, known)
    opened.lost = {where: outcome for where, outcome in outcomes.items() if isinstance(outcome, ConfigurationError)}
    found = {where: blocks for where in store.locations if isinstance(blocks := outcomes[where], list)}
    if not found and not any(isinstance(error, DiskFailed) for error in opened.lost.values()):
        files.close()
        if len(opened.lost) == 1:
            raise next(iter(opened.lost.values()))
        errors = " ".join(str(error) for error in opened.lost.values())
        raise ConfigurationError(f"No storage directory of this worker can be used. {errors}")
    store.knows_pins = not any(files.unexamined.get(where) for where in found)
    _forget_absent(store, files, found)
    for where, blocks in found.items():
        opened.new[where] = [block for block in blocks if not _has(store, where, block)]
        for block in blocks:
            if block.is_pinned and _has(store, where, block):
                store.pin_at_creation(file_id_of_block(block.block_id))
        opened.beyond_quota += [(where, block) for block in _take_surplus(store, where)]
        _adopt_new(store, files, where, opened)
    overfull = {where for where, _ in opened.beyond_quota}
    for where in found:
        for some in files.found_partial.pop(where):
            is_known = (pages := store.partial(some.block_id)) is not None and pages.location == where
            if not is_known and (where in overfull or not store.adopt_partial(*some, where)):
                files.remove_partial(where, [some.block_id])
    return opened


def _can_wait(store: BlockStore, where: Location, block_id: BlockId) -> bool:
    block = store.committed(block_id)
    return (
        block is not None and block.location is where and (block.is_evictable or not store.has_creation_pin(block_id))
    )


def _has(store: BlockStore, where: Location, found: FoundBlock) -> bool:
    block = store.committed(found.block_id)
    return block is not None and (block.location, block.length_bytes) == (where, found.length_bytes)


def _forget_absent(store: BlockStore, files: BlockFiles, found: Mapping[Location, list[FoundBlock]]) -> None:
    """Remove the saved blocks whose files are missing, elsewhere, or of another length."""
    present = {where: FileIds() for where in store.locations if where not in files.unchanged & found.keys()}
    if not present and not store.partial_count:
        return
    for where in present.keys() & found.keys():
        present[where].add_all(files.unexamined.get(where, ()))
        present[where].add_all(block.block_id for block in found[where] if _has(store, where, block))
    pages = {(where, *some) for where in found for some in files.found_partial[where]}
    for part in store.parts(with_partial=True):
        for block in part:
            if type(block) is PartialBlock:
                is_present = (block.location, block.block_id, block.block_bytes, block.held_bytes) in pages
            else:
                is_present = (block_ids := present.get(block.location)) is None or block.block_id in block_ids
            if not is_present:
                store.remove(block.block_id)


def _take_surplus(store: BlockStore, where: Location) -> list[FoundBlock]:
    """Remove saved blocks beyond a lowered quota, the least valuable first; return the whole ones among them."""
    if store.has_room(where, 0):
        return []
    here = [block for part in store.parts(with_partial=True) for block in part if block.location == where]
    surplus = []
    for block in sorted(here, key=_value):
        if store.has_room(where, 0) and type(block) is not PartialBlock:
            break
        if type(block) is not PartialBlock:
            surplus.append(FoundBlock(block.block_id, block.length_bytes, store.has_creation_pin(block.block_id)))
        store.remove(block.block_id)
    return surplus


def _value(block: CommittedBlock) -> tuple[bool, bool, int]:
    return type(block) is not PartialBlock, not block.is_evictable, block.last_use


def _adopt_new(store: BlockStore, files: BlockFiles, where: Location, opened: Opened) -> None:
    """Add the new whole blocks of a directory. They may be only copies, so saved pages give way to them."""
    blocks = opened.new[where]
    if store.partial_count and not store.has_room(where, sum(block.length_bytes for block in blocks)):
        for some in files.found_partial[where]:
            if store.partial(some.block_id) is not None:
                store.remove(some.block_id)
    for block in blocks:
        if store.partial_count and store.partial(block.block_id) is not None:
            store.remove(block.block_id)
        if store.committed(block.block_id) is not None:
            log.warning(
                "Deleting block %d in %s: another directory has it, too", block.block_id, files.directory(where)
            )
            files.remove(where, block.block_id)
        elif not store.adopt(block.block_id, block.length_bytes, where):
            opened.beyond_quota.append((where, block))
        elif block.is_pinned:
            store.pin_at_creation(file_id_of_block(block.block_id))
