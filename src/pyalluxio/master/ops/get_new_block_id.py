"""getNewBlockIdForFile: one more block for a file that is being written."""

from __future__ import annotations

from pyalluxio.errors import FileAlreadyCompleted, FileDoesNotExist, Internal
from pyalluxio.ids import BLOCKS_MAX
from pyalluxio.journal.entries import NewBlockEntry, OperationId
from pyalluxio.master.ops import checks, create_small_file, live_writers, pin_quotas
from pyalluxio.master.ops.context import OpContext, ReadContext, require
from pyalluxio.master.state import features, operation_ids
from pyalluxio.master.state.inode import UNKNOWN_LENGTH, Inode
from pyalluxio.master.state.inode_tree import lookup
from pyalluxio.master.state.tx import INODES

# A writer has one request for a block at a time: a repeated one got the newest block, unless other clients write as
# well.
SEARCHED_BLOCKS = 16


def run(
    context: OpContext,
    path: str,
    operation_id: OperationId | None = None,
    file_id: int | None = None,
    length_bytes: int = 0,
) -> int:
    """Add the next block to an incomplete file and return its id.

    If repeated with the same operation id, it returns the block that was added before.

    file_id       the file that the caller writes, if it sends that: another file at the path is not changed
    length_bytes  of a file with only this block, whose commit by the worker then needs no journal entry

    Raises:  FileDoesNotExist: missing, or a directory; InvalidPath; AccessDenied; Internal: too many blocks;
             FileAlreadyCompleted; OutOfSpace: a quota for pins.

    Source:  FileSystemMaster.getNewBlockIdForFile; differs: 2.9.6 adds blocks to complete files, too.
    """
    inode = file_to_write(context, path, file_id)
    if operation_id is not None:
        for block in reversed(inode.block_ids[-SEARCHED_BLOCKS:]):
            if context.is_done(operation_ids.with_block(operation_id, block)):
                return block
    if inode.completed and inode.length_bytes != UNKNOWN_LENGTH:
        raise FileAlreadyCompleted(f'File "{path}" is complete and cannot get more blocks: write a new one.')
    if len(inode.block_ids) >= BLOCKS_MAX:
        raise Internal(f'File "{path}" has {BLOCKS_MAX} blocks, the maximum; use larger blocks.')
    pin_quotas.check_growth(context, path, inode, len(inode.block_ids) * inode.block_size_bytes + 1)
    context.emit(NewBlockEntry(inode.id))
    if inode.pinned:
        context.pins.note(context.tx, inode.id)
    added = require(context.tx.get(INODES, inode.id), f'File "{path}"').block_ids[-1]
    if operation_id is not None:
        context.remember(operation_ids.with_block(operation_id, added), inode.id)
    is_only = file_id is not None and not inode.block_ids and 0 < length_bytes < inode.block_size_bytes
    if is_only and features.is_on(context.tx, features.Feature.EXTENSIONS):
        create_small_file.record_lengths(context, inode.id, (length_bytes,))
    return added


def file_to_write(context: ReadContext, path: str, file_id: int | None = None) -> Inode:
    """Return a file that the caller may write: its owner may while it is incomplete, other users need WRITE.

    Official clients only name the path, and write the file that is there now.

    Raises:  FileDoesNotExist: missing, a directory, or not `file_id`; InvalidPath; AccessDenied.
    """
    found = lookup(context.tx, path)
    inode = found.inode
    if inode is not None and file_id is not None and inode.id != file_id:
        raise FileDoesNotExist(f'Path "{path}" is another file now: the one being written was deleted or replaced.')
    is_own = inode is not None and not inode.is_directory and not inode.completed and inode.acl.owner == context.user
    checks.check_writer(context, found, is_own=is_own)
    if inode is None:
        raise FileDoesNotExist.at(path)
    if inode.is_directory:
        raise FileDoesNotExist(f'Path "{path}" must be a file.')
    live_writers.check_file(context, inode.id, path)
    is_begun = not inode.completed and inode.block_ids
    if file_id is None and is_begun and create_small_file.has_early_lengths(context, inode.id):
        raise FileDoesNotExist(f'File "{path}" was replaced by another client while it was being written.')
    return inode
