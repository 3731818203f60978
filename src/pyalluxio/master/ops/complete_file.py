"""completeFile: the writer has finished; the file gets its length, and may be queued to be persisted."""

from __future__ import annotations

import re

from msgspec import Struct

from pyalluxio import path as paths
from pyalluxio.errors import AccessDenied, BlockInfoMissing, FileAlreadyCompleted, FileDoesNotExist, InvalidFileSize
from pyalluxio.ids import BLOCKS_MAX, block_id, container_id, first_block_id
from pyalluxio.journal.entries import (
    PERSISTED,
    TO_BE_PERSISTED,
    BlockInfoEntry,
    OperationId,
    UpdateInodeEntry,
    UpdateInodeFileEntry,
    XAttrStrategy,
)
from pyalluxio.master.ops import checks, limits, new_permissions, pin_quotas, write_through
from pyalluxio.master.ops.context import OpContext, ReadContext
from pyalluxio.master.ops.get_new_block_id import file_to_write
from pyalluxio.master.ops.pin_ledger import pinner_of
from pyalluxio.master.ops.ufs_steps import NO_RESULTS, ReadFingerprint, StepResult, UfsResults, UfsStep
from pyalluxio.master.state.effects import PersistFile
from pyalluxio.master.state.features import Feature, is_on
from pyalluxio.master.state.inode import UNKNOWN_LENGTH, Inode
from pyalluxio.master.state.inode_tree import lookup
from pyalluxio.master.state.intents import EXTENDS, visible
from pyalluxio.master.state.mount_table import is_local
from pyalluxio.master.state.tx import BLOCKS, INODES
from pyalluxio.schemes import is_bucket
from pyalluxio.ufs.attributes import kept_of
from pyalluxio.ufs.object_options import has_kms
from pyalluxio.ufs.stored_etag import ETAG, etag_of

# A worker cannot tell its own disk from the leader's if both folders have the same inode number, and no mark.
_IF_FOLDER = (
    " Or the worker's host has a folder of its own at the storage's path: then mount the same one on all hosts, or "
    "use a bucket. The root is set by alluxio.master.mount.table.root.ufs."
)

# As a word of the name: `_temporary` of Hadoop, `tmp-checkpoint-500`, `500.orbax-checkpoint-tmp`, `step-500.tmp`.
TEMPORARY_FOLDER = re.compile(r"(?<![a-z])(?:tmp|temp|temporary)(?![a-z])", re.IGNORECASE)


class CompleteFileRequest(Struct):
    """`persistence_wait_ms` is None unless the request asks for asynchronous persistence.

    file_id  the file that the caller writes; None completes whatever is at the path
    xattr    is added to the file's extended attributes
    only_block_bytes  the length of the block that its writer has written without asking for it
    is_reported       a worker has reported its object, with `ufs_length` bytes
    mode              the file gets it if `_takes_mode`; otherwise its writer has to set it afterwards
    """

    path: str
    ufs_length: int = 0
    persistence_wait_ms: int | None = None
    content_hash: str | None = None
    operation_id: OperationId | None = None
    file_id: int | None = None
    xattr: dict[str, bytes] | None = None
    only_block_bytes: int | None = None
    is_reported: bool = False
    mode: int | None = None


def plan(context: ReadContext, request: CompleteFileRequest) -> tuple[UfsStep, ...]:
    """Check, and return the step that reads the fingerprint of a persisted file from the under storage.

    Raises:  like `run`.
    """
    if context.is_done(request.operation_id) or _completed_already(context, request) is not None:
        return ()
    inode = file_to_write(context, request.path, request.file_id)
    if inode.persistence_state != PERSISTED:
        return ()
    length = _length(context, inode, request)
    if context.settings.is_secure and length and not request.is_reported:
        _check_published(context, inode, request.path, length)
    resolution = context.mounts.resolve(request.path)
    mount_id = resolution.mount.mount_id
    mode = inode.acl.masked_mode if paths.is_temporary(request.path) else None
    # By the worker's hash, a late object of an earlier file at this path does not pass for this file's own.
    record = write_through.published(inode) if context.settings.is_secure else None
    content_hash = record[1] if record is not None and record[1] else request.content_hash
    return (ReadFingerprint(request.path, resolution.ufs_path, mount_id, content_hash, inode.group, mode),)


def _check_published(context: ReadContext, inode: Inode, path: str, length: int) -> None:
    """Refuse a file that no worker has stored: its writer would get whatever the under storage has at its path."""
    if checks.is_superuser(context) or not is_on(context.tx, Feature.EXTENSIONS):
        return
    record = write_through.published(inode)
    if record is None or record[0] != length:
        raise AccessDenied(f'File "{path}" cannot be completed: no worker has stored {length} bytes for it.')


def run(context: OpContext, request: CompleteFileRequest, results: UfsResults = NO_RESULTS) -> None:
    """Complete the file: all but its last block must be full, and committed unless the under storage has the data.

    Raises:  FileDoesNotExist; BlockInfoMissing: a block is not committed, or has a wrong length; FileAlreadyCompleted;
             InvalidFileSize; AccessDenied; StalePlan; OutOfSpace: a quota for pins.
    """
    if context.is_done(request.operation_id):
        return
    if (completed := _completed_already(context, request)) is not None:
        _add_xattr(context, completed, request)
        return
    inode = file_to_write(context, request.path, request.file_id)
    length = _length(context, inode, request)
    is_persisted = inode.persistence_state == PERSISTED
    fingerprint = ""
    if is_persisted:
        is_folder = is_local(context.mounts.mount_of(request.path).ufs_uri)
        fingerprint = checked_fingerprint(request, length, results.at(request.path), is_folder=is_folder)
    blocks = _blocks(inode, length)
    if not is_persisted:
        pin_quotas.check_growth(context, request.path, inode, length)
    if is_persisted or request.only_block_bytes:
        for number, block in enumerate(blocks):
            full = inode.block_size_bytes
            context.emit(BlockInfoEntry(block, min(full, length - number * full) if length >= 0 else UNKNOWN_LENGTH))
    write_through.forget_published(context, inode)
    xattr = xattr_of_stored(request, results.at(request.path), inode) if is_persisted else request.xattr
    mode = request.mode if request.mode is not None and _takes_mode(context, inode, request.path) else None
    context.emit(
        UpdateInodeEntry(
            id=inode.id,
            ufs_fingerprint=fingerprint,
            mode=mode,
            group=results.group_at(request.path),
            last_modification_time_ms=context.now_ms,
            last_access_time_ms=context.now_ms,
            overwrite_modification_time=True,
            xattr=xattr or None,
            xattr_update_strategy=XAttrStrategy.UNION_REPLACE if xattr else None,
            operation_id=request.operation_id,
        )
    )
    context.emit(UpdateInodeFileEntry(id=inode.id, path=request.path, completed=True, length=length, set_blocks=blocks))
    if mode is not None:
        new_permissions.pass_on(context, inode)
    if inode.pinned:
        pin_quotas.keep_if_allowed(context, request.path, inode.id, pinner_of(inode))
    if request.persistence_wait_ms is not None:
        schedule_persist(context, inode, paths.without_mark(request.path), request.persistence_wait_ms)


def _takes_mode(context: ReadContext, inode: Inode, path: str) -> bool:
    """Return whether the caller may change a file's mode, and no storage or ACL has to change with it."""
    has_stored_mode = inode.persistence_state == PERSISTED and not is_bucket(context.mounts.mount_of(path).ufs_uri)
    is_permitted = inode.owner == context.user or checks.has_all_rights(context)
    return is_permitted and not has_stored_mode and not inode.acl.is_extended


def _completed_already(context: ReadContext, request: CompleteFileRequest) -> Inode | None:
    """Return the caller's file if it is complete as requested: the leader completes what a silent writer has stored."""
    inode = None if request.file_id is None or request.file_id < 0 else context.tx.get(INODES, request.file_id)
    if inode is None or inode.is_directory or not inode.completed or inode.persistence_state != PERSISTED:
        return None
    found = lookup(context.tx, request.path)
    is_same = found.inode is not None and found.inode.id == inode.id and 0 <= request.ufs_length == inode.length_bytes
    if not is_same or paths.is_temporary(request.path):
        return None
    checks.check_writer(context, found, is_own=inode.acl.owner == context.user)
    checks.check_writable_mount(context, request.path)
    return inode


def _add_xattr(context: OpContext, inode: Inode, request: CompleteFileRequest) -> None:
    xattr, strategy = request.xattr or None, XAttrStrategy.UNION_REPLACE if request.xattr else None
    before = visible(inode.xattr) or {}
    after_bytes = limits.size_of(before | (xattr or {}))
    limits.check(f"The extended attributes of {request.path}", after_bytes, limits.size_of(before))
    context.emit(
        UpdateInodeEntry(id=inode.id, xattr=xattr, xattr_update_strategy=strategy, operation_id=request.operation_id)
    )


def xattr_of_stored(request: CompleteFileRequest, found: StepResult, file: Inode) -> dict[str, bytes]:
    """Return the attributes that the completion adds to a file that was written through."""
    if not request.content_hash:
        return dict(request.xattr or {})
    is_opaque = found.is_hash_opaque or (file.xattr is not None and has_kms(kept_of(file.xattr)))
    return {ETAG: etag_of(request.content_hash, is_opaque=is_opaque)} | (request.xattr or {})


def checked_fingerprint(request: CompleteFileRequest, length: int, found: StepResult, *, is_folder: bool) -> str:
    """Return the fingerprint of the stored file, which must be the one that the caller has written.

    Official clients only name the path: one whose file was replaced would complete the file of another writer, which is
    not stored yet or has another length.
    """
    is_other = UNKNOWN_LENGTH not in (length, found.length_bytes) and length != found.length_bytes
    if not found.fingerprint or is_other:
        there = f"has one of {found.length_bytes} bytes" if found.fingerprint else "has none"
        raise FileDoesNotExist(
            f'File "{request.path}" cannot be completed: its writer stored {length} bytes, but the under storage '
            f"{there}. Another writer has replaced the file.{_IF_FOLDER if is_folder else ''}"
        )
    return found.fingerprint


def schedule_persist(context: OpContext, inode: Inode, path: str, wait_ms: int) -> None:
    """Queue a file to be persisted, unless its path contains a string that the configuration excludes."""
    if inode.xattr and EXTENDS in inode.xattr:
        return  # it takes the place of its old version in the queue; see `append`
    if any(part in path for part in context.settings.persistence_blacklist):
        return
    if inode.persistence_state != TO_BE_PERSISTED:
        context.emit(UpdateInodeEntry(id=inode.id, persistence_state=TO_BE_PERSISTED))
    is_temporary = bool(TEMPORARY_FOLDER.search(paths.parent(path)) or paths.TEMPORARY_FILE.search(path))
    may_be_held = is_temporary and not wait_ms and is_bucket(context.mounts.mount_of(path).ufs_uri)
    context.effects.append(PersistFile(inode.id, wait_ms, may_be_held))


def _length(context: ReadContext, inode: Inode, request: CompleteFileRequest) -> int:
    """Check the request, and return the length of the file."""
    is_persisted = inode.persistence_state == PERSISTED
    committed = 0
    last = len(inode.block_ids) - 1
    for number, block in enumerate(inode.block_ids):
        length = context.tx.get(BLOCKS, block)
        if length is None:
            if not is_persisted:
                raise BlockInfoMissing(
                    f'File "{request.path}" cannot be completed: block {block} was never committed by a worker.'
                )
            continue
        if number < last and length != inode.block_size_bytes:
            raise BlockInfoMissing(
                f'File "{request.path}" cannot be completed: block number {number} has {length} bytes, '
                f"but only the last may be shorter than the block size of {inode.block_size_bytes}."
            )
        committed += length
    if inode.completed and inode.length_bytes != UNKNOWN_LENGTH:
        raise FileAlreadyCompleted(f"File {inode.name} has already been completed.")
    if request.only_block_bytes is not None:
        committed = _only_block_bytes(context, inode, request.path, request.only_block_bytes)
    length = request.ufs_length if is_persisted else committed
    if length < 0 and length != UNKNOWN_LENGTH:
        raise InvalidFileSize(f"File {inode.name} cannot have a length of {length}.")
    if length > BLOCKS_MAX * inode.block_size_bytes:
        raise InvalidFileSize(
            f"File {inode.name} cannot have a length of {length} with blocks of {inode.block_size_bytes} bytes: "
            f"{BLOCKS_MAX} blocks are the most that a file can have; write it with larger blocks."
        )
    if is_persisted and len(inode.block_ids) > len(_blocks(inode, length)):
        # The reply to a request for a block was lost with a leader, and the client, which cannot know this, repeated
        # the request. The data written since then is one block too far on: readers of the cached blocks would get the
        # wrong bytes.
        raise BlockInfoMissing(
            f'File "{request.path}" cannot be completed: it was given {len(inode.block_ids)} blocks, more than its '
            f"{length} bytes fill. A call for a block was repeated, as after a fail-over; write the file again."
        )
    return length


def _only_block_bytes(context: ReadContext, inode: Inode, path: str, length_bytes: int) -> int:
    """Check and return the length of the block that the completion adds. An older leader may have recorded it."""
    if inode.block_ids:
        raise BlockInfoMissing(f'File "{path}" cannot be completed: another client has added a block. Write it again.')
    is_other = context.tx.get(BLOCKS, first_block_id(inode.id)) not in (None, length_bytes)
    if is_other or not 0 < length_bytes <= inode.block_size_bytes:
        raise InvalidFileSize(
            f'The only block of "{path}" cannot have {length_bytes} bytes: name the length that its worker has got, '
            f"from 1 to {inode.block_size_bytes}."
        )
    return length_bytes


def _blocks(inode: Inode, length: int) -> tuple[int, ...]:
    """Return the block ids that a file of this length has; one of unknown length has one block."""
    count = 1 if length == UNKNOWN_LENGTH else -(-length // inode.block_size_bytes)
    container = container_id(inode.id)
    return tuple(block_id(container, number) for number in range(count))
