"""Block records: commits them, finds those without a file, and marks files LOST whose blocks are lost."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from itertools import islice

from pyalluxio.errors import InvalidArgument
from pyalluxio.ids import file_id_of_block
from pyalluxio.journal.entries import (
    LOST,
    PERSISTED,
    TO_BE_PERSISTED,
    BlockInfoEntry,
    DeleteBlockEntry,
    UpdateInodeEntry,
)
from pyalluxio.master.ops import older_version
from pyalluxio.master.ops.context import Chunks, OpContext
from pyalluxio.master.state.inode import Inode
from pyalluxio.master.state.tx import BLOCKS, INODES
from pyalluxio.path import is_temporary
from pyalluxio.wire.key_folders import is_passed_part

UNKNOWN_LENGTH = -1


def check_ids(block_ids: Sequence[int]) -> None:
    """Refuse invalid block ids, before they get into the journal or the block locations.

    Raises:  InvalidArgument: one is negative.
    """
    if block_ids and (least := min(block_ids)) < 0:
        raise InvalidArgument(f"Invalid block id: {least}. Ids are not negative; send those that the master assigned.")


def commit(context: OpContext, block_id: int, length_bytes: int) -> None:
    """Record a block; a length that is already known is kept, whatever the worker reports.

    Raises:  InvalidArgument: the id or the length is invalid.
    """
    check_ids((block_id,))
    if length_bytes < UNKNOWN_LENGTH:
        raise InvalidArgument(f"Block {block_id} cannot have {length_bytes} bytes; -1 stands for an unknown length.")
    known = context.tx.get(BLOCKS, block_id)
    if known is None or (known == UNKNOWN_LENGTH and length_bytes != UNKNOWN_LENGTH):
        context.emit(BlockInfoEntry(block_id=block_id, length=length_bytes))


# Checking a record takes about 5 us, and a batch may take 5 ms.
CHUNK_BLOCKS = 1000


def find_orphans(context: OpContext, repair: bool) -> Chunks[list[int]]:
    """Return the blocks whose file does not exist, in chunks; with `repair` they are deleted.

    Cost:  one pass over all block records; a namespace without orphans changes nothing.
    """
    orphans: list[int] = []
    first = 0
    while True:
        chunk = [block_id for block_id, _ in islice(context.tx.scan(BLOCKS, first), CHUNK_BLOCKS)]
        for block_id in chunk:
            if not context.tx.has_inode(file_id_of_block(block_id)):
                orphans.append(block_id)
                if repair:
                    context.emit(DeleteBlockEntry(block_id))
        if len(chunk) < CHUNK_BLOCKS:
            return orphans
        first = chunk[-1] + 1
        context = yield


def mark_lost(context: OpContext, lost_block_ids: Iterable[int]) -> list[int]:
    """Mark the files of lost blocks LOST, unless they are persisted; return their ids.

    A block that a worker has again by now is not lost. A LOST file stays so until it is changed explicitly. The caller
    limits the number of blocks per call.
    """
    marked: dict[int, None] = {}
    for block_id in lost_block_ids:
        file_id = file_id_of_block(block_id)
        if file_id in marked or context.locations(block_id):
            continue
        inode = context.tx.get(INODES, file_id)
        if inode is None or block_id not in inode.block_ids or inode.persistence_state in (PERSISTED, LOST):
            continue
        if is_passed_part(inode.xattr) or _waits_for_worker(inode):
            continue
        context.emit(UpdateInodeEntry(id=file_id, persistence_state=LOST))
        marked[file_id] = None
    return list(marked)


def _waits_for_worker(inode: Inode) -> bool:
    """Return whether a file is still to be stored, however long its worker is away.

    A host may be switched off over the weekend before its uploads have ended. As LOST, its files would neither be
    stored after its return, nor be kept from eviction. Only one that hides a stored version cannot wait: see
    `lost_files.py`.
    """
    is_acknowledged = inode.completed and not is_temporary(inode.name)
    return is_acknowledged and inode.persistence_state == TO_BE_PERSISTED and not older_version.fingerprint_of(inode)
