"""createFile for a writer that knows its length: the file gets its only block, and that block's length, at once.

The writer then needs no call for a block id, and the worker's commit no journal entry. The writer completes the file
only after a worker has acknowledged the block. A writer that links the blocks of other files gets all of them this way.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

from pyalluxio.ids import first_block_id
from pyalluxio.journal.entries import BlockInfoEntry, NewBlockEntry, OperationId, UpdateInodeFileEntry
from pyalluxio.master.ops import create_file
from pyalluxio.master.ops.context import OpContext, ReadContext
from pyalluxio.master.ops.create_file import CreateFileRequest
from pyalluxio.master.ops.file_info import FileInfo
from pyalluxio.master.ops.load_metadata import block_lengths
from pyalluxio.master.ops.ufs_steps import NO_RESULTS, UfsResults
from pyalluxio.master.ops.write_type import WriteType
from pyalluxio.master.state import features, operation_ids

# Combined with a block id, it records among the recent operations that the block was added in this way.
_MARK = OperationId(0x536D_616C_6C46_696C, 0)
# Their entries take one step of the event loop. A multipart upload has at most this many parts.
BLOCKS_AT_ONCE_MAX = 10_000


class Created(NamedTuple):
    """A new file.

    block_id          its first block, if it has got any
    takes_only_block  its writer may add that block with CompleteFile
    """

    info: FileInfo
    block_id: int | None = None
    takes_only_block: bool = False


def run(
    context: OpContext,
    request: CreateFileRequest,
    results: UfsResults = NO_RESULTS,
    *,
    length_bytes: int,
    all_blocks: bool,
) -> Created:
    """Create a file, with its blocks if it can get them now; 0 is an unknown length.

    Raises:  like `create_file.run`.
    """
    is_repeated = context.is_done(request.operation_id)
    info = create_file.run(context, request, results)
    if request.write_type is WriteType.THROUGH or request.operation_id is None:
        return Created(info)
    if is_repeated:  # the file at the path may be another writer's by now
        block = first_block_id(info.file_id)
        return Created(info, block if context.is_done(operation_ids.with_block(request.operation_id, block)) else None)
    if gets_blocks(context, request, length_bytes, all_blocks=all_blocks):
        return Created(info, _add_blocks(context, request, info.file_id, length_bytes))
    return Created(info, takes_only_block=request.session is not None and not all_blocks)


def _add_blocks(context: OpContext, request: CreateFileRequest, file_id: int, length_bytes: int) -> int:
    assert request.operation_id is not None
    block, lengths = first_block_id(file_id), block_lengths(length_bytes, request.block_size_bytes)
    if len(lengths) == 1:
        context.emit(NewBlockEntry(file_id))
    else:
        context.emit(UpdateInodeFileEntry(id=file_id, set_blocks=tuple(range(block, block + len(lengths)))))
    context.remember(operation_ids.with_block(request.operation_id, block), file_id)
    record_lengths(context, file_id, lengths)
    return block


def record_lengths(context: OpContext, file_id: int, lengths: Sequence[int]) -> None:
    """Journal the lengths of all blocks of a file before they are written."""
    block = first_block_id(file_id)
    for number, length in enumerate(lengths):
        context.emit(BlockInfoEntry(block + number, length))
    context.remember(operation_ids.with_block(_MARK, block), file_id)


def gets_blocks(context: ReadContext, request: CreateFileRequest, length_bytes: int, *, all_blocks: bool) -> bool:
    """Return whether a file of this length gets its blocks when it is created."""
    length_max = BLOCKS_AT_ONCE_MAX * request.block_size_bytes if all_blocks else request.block_size_bytes - 1
    fits = request.operation_id is not None and 0 < length_bytes <= length_max
    return fits and features.is_on(context.tx, features.Feature.EXTENSIONS)


def has_early_lengths(context: ReadContext, file_id: int) -> bool:
    """Return whether a recent file has such lengths, so that only its own writer knows if its blocks are written."""
    return context.is_done(operation_ids.with_block(_MARK, first_block_id(file_id)))
