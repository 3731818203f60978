"""A file whose blocks are linked from other files is created, completed and given its path in one commit.

Only its id is needed before, since the ids of its blocks follow from it. The entries are those of the three calls.
"""

from __future__ import annotations

from contextlib import suppress

from msgspec import Struct
from msgspec.structs import replace

from pyalluxio.errors import AlluxioError, FileDoesNotExist
from pyalluxio.ids import block_id, container_id
from pyalluxio.master.ops import complete_file, create_file, create_small_file, rename
from pyalluxio.master.ops.complete_file import CompleteFileRequest
from pyalluxio.master.ops.context import OpContext, ReadContext
from pyalluxio.master.ops.create_file import CreateFileRequest
from pyalluxio.master.ops.rename import RenameRequest
from pyalluxio.master.state.inode_tree import lookup


class ReservedFile(Struct, frozen=True):
    """A file that is yet to be created, at a temporary path."""

    id: int
    request: CreateFileRequest
    length_bytes: int

    @property
    def block_ids(self) -> range:
        first = block_id(container_id(self.id), 0)
        return range(first, first + -(-self.length_bytes // self.request.block_size_bytes))


def is_possible(context: ReadContext, request: CreateFileRequest, length_bytes: int) -> bool:
    """Return whether a new file can wait for its journal entry.

    Repeated calls must be recognized for that, and its directory must exist: creating that later could undo a delete.
    """
    return (
        not request.write_type.is_through
        and context.settings.retry_cache_enabled
        and not context.is_done(request.operation_id)
        and create_small_file.gets_blocks(context, request, length_bytes, all_blocks=True)
        and len(lookup(context.tx, request.path).missing) <= 1
    )


def reserve(context: OpContext, request: CreateFileRequest, length_bytes: int) -> ReservedFile:
    """Check that a file can be created, and take an id for it; only one call in a thousand emits an entry.

    Raises:  like `create_file.run`.
    """
    create_file.check(context, request)
    return ReservedFile(context.ids.file(context.tx, context.emit), replace(request, recursive=False), length_bytes)


def run(context: OpContext, file: ReservedFile, completion: CompleteFileRequest, move: RenameRequest | None) -> None:
    """Create and complete a file; also rename it, if that is possible without the under storage.

    The writer asks for the rename afterwards in any case: that call repeats this one, does the rest, or gets the error.

    Raises:  FileDoesNotExist: a block has vanished.  Those of `create_file.run`.
    """
    for block in file.block_ids:
        if not context.locations(block):
            raise FileDoesNotExist(f'No worker has block {block} of "{file.request.path}" any more: write it again.')
    create_small_file.run(context, file.request, file.length_bytes, all_blocks=True, file_id=file.id)
    complete_file.run(context, completion)
    if move is not None:
        with suppress(AlluxioError):
            if not rename.plan(context, move):
                rename.run(context, move)
