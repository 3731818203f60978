"""createFile for a writer that knows its length: the file gets its only block, and that block's length, at once.

The writer then needs no call for a block id, and the worker's commit no journal entry. The writer completes the file
only after a worker has acknowledged the block.
"""

from __future__ import annotations

from pyalluxio.ids import block_id, container_id
from pyalluxio.journal.entries import BlockInfoEntry, NewBlockEntry, OperationId
from pyalluxio.master.ops import create_file
from pyalluxio.master.ops.context import OpContext, ReadContext
from pyalluxio.master.ops.create_file import CreateFileRequest
from pyalluxio.master.ops.file_info import FileInfo
from pyalluxio.master.state import features, operation_ids

# Combined with a block id, it records among the recent operations that the block was added in this way.
_MARK = OperationId(0x536D_616C_6C46_696C, 0)


def run(context: OpContext, request: CreateFileRequest, length_bytes: int) -> tuple[FileInfo, int | None]:
    """Create a file that needs nothing of the under storage; return its status, and its block if it got one.

    Raises:  like `create_file.run`.
    """
    is_repeated = context.is_done(request.operation_id)
    info = create_file.run(context, request)
    if request.operation_id is None or not 0 < length_bytes < request.block_size_bytes:
        return info, None
    block = block_id(container_id(info.file_id), 0)
    with_block = operation_ids.with_block(request.operation_id, block)
    if is_repeated:  # the file at the path may be another writer's by now
        return info, block if context.is_done(with_block) else None
    if not features.is_on(context.tx, features.Feature.SMALL_FILES):
        return info, None
    context.emit(NewBlockEntry(info.file_id))
    context.emit(BlockInfoEntry(block, length_bytes))
    context.remember(with_block, info.file_id)
    context.remember(operation_ids.with_block(_MARK, block), info.file_id)
    return info, block


def has_created(context: ReadContext, file_id: int) -> bool:
    """Return whether a recent file was created here, so that only its own writer knows if its block is written."""
    return context.is_done(operation_ids.with_block(_MARK, block_id(container_id(file_id), 0)))
