"""createFile for a writer that knows its length: the file gets its only block, and that block's length, at once.

The writer then needs no call for a block id, and the worker's commit no journal entry. The writer completes the file
only after a worker has acknowledged the block. A writer that links the blocks of other files gets all of them this way.
"""

from __future__ import annotations

from collections.abc import Sequence

from pyalluxio.ids import block_id, container_id
from pyalluxio.journal.entries import BlockInfoEntry, NewBlockEntry, OperationId, UpdateInodeFileEntry
from pyalluxio.master.ops import create_file
from pyalluxio.master.ops.context import OpContext, ReadContext
from pyalluxio.master.ops.create_file import CreateFileRequest
from pyalluxio.master.ops.file_info import FileInfo
from pyalluxio.master.ops.load_metadata import block_lengths
from pyalluxio.master.state import features, operation_ids
from pyalluxio.master.state.tx import INODES

# Combined with a block id, it records among the recent operations that the block was added in this way.
_MARK = OperationId(0x536D_616C_6C46_696C, 0)
# Their entries take one step of the event loop. A multipart upload has at most this many parts.
BLOCKS_AT_ONCE_MAX = 10_000


def run(
    context: OpContext, request: CreateFileRequest, length_bytes: int, *, all_blocks: bool = False
) -> tuple[FileInfo, int | None]:
    """Create a file that needs nothing of the under storage; return its status, and its first block if it got any.

    Raises:  like `create_file.run`.
    """
    is_repeated = context.is_done(request.operation_id)
    info = create_file.run(context, request)
    if request.operation_id is None or not gets_blocks(context, request, length_bytes, all_blocks=all_blocks):
        return info, None
    block = block_id(container_id(info.file_id), 0)
    if is_repeated:  # the file at the path may be another writer's by now
        return info, block if context.is_done(operation_ids.with_block(request.operation_id, block)) else None
    return info, _add_blocks(context, request, info.file_id, length_bytes)


def add_all_blocks(context: OpContext, request: CreateFileRequest, file_id: int, length_bytes: int) -> int | None:
    """Give its blocks to a file that was just created with steps in the under storage; return the first, if it can."""
    inode = context.tx.get(INODES, file_id)
    is_new = inode is not None and not inode.completed and not inode.block_ids
    if not (is_new and gets_blocks(context, request, length_bytes, all_blocks=True)):
        return None
    return _add_blocks(context, request, file_id, length_bytes)


def _add_blocks(context: OpContext, request: CreateFileRequest, file_id: int, length_bytes: int) -> int:
    assert request.operation_id is not None
    block, lengths = block_id(container_id(file_id), 0), block_lengths(length_bytes, request.block_size_bytes)
    if len(lengths) == 1:
        context.emit(NewBlockEntry(file_id))
    else:
        context.emit(UpdateInodeFileEntry(id=file_id, set_blocks=tuple(range(block, block + len(lengths)))))
    context.remember(operation_ids.with_block(request.operation_id, block), file_id)
    record_lengths(context, file_id, lengths)
    return block


def record_lengths(context: OpContext, file_id: int, lengths: Sequence[int]) -> None:
    """Journal the lengths of all blocks of a file before they are written."""
    block = block_id(container_id(file_id), 0)
    for number, length in enumerate(lengths):
        context.emit(BlockInfoEntry(block + number, length))
    context.remember(operation_ids.with_block(_MARK, block), file_id)


def gets_blocks(context: ReadContext, request: CreateFileRequest, length_bytes: int, *, all_blocks: bool) -> bool:
    """Return whether a file of this length gets its blocks when it is created."""
    length_max = BLOCKS_AT_ONCE_MAX * request.block_size_bytes if all_blocks else request.block_size_bytes - 1
    fits = request.operation_id is not None and 0 < length_bytes <= length_max
    return fits and features.is_on(context.tx, features.Feature.SMALL_FILES)


def has_early_lengths(context: ReadContext, file_id: int) -> bool:
    """Return whether a recent file has such lengths, so that only its own writer knows if its blocks are written."""
    return context.is_done(operation_ids.with_block(_MARK, block_id(container_id(file_id), 0)))
