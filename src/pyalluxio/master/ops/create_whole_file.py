"""Creates a file whose id was reserved; `create_protocol` says which files are.

A cached file is created, completed and given its path in one commit. Only its id is needed before, since the ids of its
blocks follow from it. A file that is written through is created in the commit that journals its publication.
"""

from __future__ import annotations

from contextlib import suppress

from msgspec import Struct
from msgspec.structs import replace

from pyalluxio import path as paths
from pyalluxio.errors import AlluxioError, FileDoesNotExist
from pyalluxio.ids import first_block_id
from pyalluxio.journal.entries import BlockInfoEntry
from pyalluxio.master.ops import complete_file, create_file, rename
from pyalluxio.master.ops.complete_file import CompleteFileRequest
from pyalluxio.master.ops.context import OpContext
from pyalluxio.master.ops.create_file import CreateFileRequest
from pyalluxio.master.ops.create_path import XAttrPropagation
from pyalluxio.master.ops.load_metadata import block_lengths
from pyalluxio.master.ops.rename import RenameRequest
from pyalluxio.master.state.acl import Acl
from pyalluxio.master.state.inode_tree import lookup
from pyalluxio.wire.key_folders import is_passed_part


class ReservedFile(Struct, frozen=True):
    """A file that is yet to be created, at its own path or a temporary one.

    acl, mount_id  how and where a worker stores it, if it is written through
    """

    id: int
    request: CreateFileRequest
    length_bytes: int
    acl: Acl | None
    mount_id: int

    @property
    def block_ids(self) -> range:
        first = first_block_id(self.id)
        return range(first, first + -(-self.length_bytes // self.request.block_size_bytes))


def run(context: OpContext, file: ReservedFile, completion: CompleteFileRequest, move: RenameRequest | None) -> None:
    """Create and complete a file; also rename it, if that is possible without the under storage.

    Otherwise the writer asks for the rename afterwards. Older ones do so in any case, which repeats this call.

    Raises:  FileDoesNotExist: a block has vanished.  Those of `create_file.run`.
    """
    block_ids = tuple(file.block_ids)
    path, added = file.request.path, completion.xattr or {}
    if file.request.write_type.is_through:
        raise FileDoesNotExist(f'File "{path}" cannot be completed: no worker has stored it. Write it again.')
    needed_ids = () if is_passed_part(added) else block_ids
    if (block := next((block for block in needed_ids if not context.locations(block)), None)) is not None:
        raise FileDoesNotExist(f'No worker has block {block} of "{path}" any more: write it again.')
    request = replace(file.request, operation_id=completion.operation_id, xattr=file.request.xattr | added)
    if added:  # those are not for its directory
        request.xattr_propagation = XAttrPropagation.LEAF_NODE
    inode = create_file.add(
        context, request, content=create_file.Content(file.length_bytes, block_ids), file_id=file.id
    )
    for block, length in zip(block_ids, block_lengths(file.length_bytes, request.block_size_bytes), strict=True):
        context.emit(BlockInfoEntry(block, length))
    if completion.persistence_wait_ms is not None:
        complete_file.schedule_persist(context, inode, paths.without_mark(request.path), completion.persistence_wait_ms)
    if move is not None:
        rename_if_possible(context, move)


def rename_if_possible(context: OpContext, move: RenameRequest) -> None:
    """Give a file that was just completed its path, unless that fails or needs the under storage."""
    with suppress(AlluxioError):
        if not rename.plan(context, move):
            rename.run(context, move)


def begin(context: OpContext, file: ReservedFile) -> None:
    """Create the incomplete file of a publication. It gets its block when it is completed.

    Raises:  FileDoesNotExist: for any refusal. The writer then calls CreateFile again, and gets the proper error.
    """
    request = file.request
    try:
        if context.mounts.mount_of(request.path).mount_id != file.mount_id:
            raise FileDoesNotExist("Its path belongs to another mount point now.")
        if create_file.acl_of(context, lookup(context.tx, request.path).deepest, request) != file.acl:
            raise FileDoesNotExist("It would get other permissions now.")
        create_file.add(context, request, file_id=file.id)
    except AlluxioError as error:
        raise FileDoesNotExist(f'File "{request.path}" cannot be created as it was reserved: {error}') from error
