"""A hidden file whose object is stored at its target: the key of the path that the file is to get.

A bucket has no rename, but it replaces an object in one step. So only the inode has a temporary name. Before a worker
stores the object, the inode records its target; a file with this record is completed and renamed in one operation,
without a step in the bucket. `publication_state.py` has the protocol.
"""

from __future__ import annotations

from msgspec import Struct
from msgspec.structs import replace

from pyalluxio import path as paths
from pyalluxio.errors import FailedPrecondition, FileAlreadyExists, InvalidArgument
from pyalluxio.journal.entries import PERSISTED, PublicationEntry, UpdateInodeEntry, XAttrStrategy
from pyalluxio.master.ops import (
    checks,
    complete_file,
    create_file,
    delete,
    new_permissions,
    older_version,
    rename,
    write_through,
)
from pyalluxio.master.ops.complete_file import CompleteFileRequest
from pyalluxio.master.ops.context import OpContext, ReadContext
from pyalluxio.master.ops.rename import RenameRequest
from pyalluxio.master.ops.ufs_steps import StepResult, UfsResults
from pyalluxio.master.state.inode_tree import lookup
from pyalluxio.master.state.intents import EXTENDS, TARGET
from pyalluxio.master.state.tx import INODES

NO_FILE = -1


class TargetWrite(Struct, frozen=True):
    """A hidden file at `path`, and the condition of its writer: `only_new`, `if_file_id`, or none."""

    file_id: int
    path: str
    target: str
    only_new: bool = False
    if_file_id: int | None = None
    is_superusers: bool = False  # its owner is a superuser


def begin(context: OpContext, write: TargetWrite, entry: PublicationEntry) -> PublicationEntry:
    """Record the target of a file, and return its publication with the condition for the object.

    Raises:  FileAlreadyExists: the namespace shows that the writer's condition fails.  InvalidArgument; AccessDenied.
    """
    is_beside = paths.parent(write.path) == paths.parent(write.target) and paths.is_temporary(write.path)
    if not (is_beside and write.target.startswith(paths.without_mark(write.path))):
        raise InvalidArgument(f'"{write.path}" was not created to become "{write.target}".')
    new_permissions.check_target(context, write.path, write.target, is_superusers=write.is_superusers)
    checks.check_writable_mount(context, write.target)
    checks.check_ufs_mode(context, write.target, "Writing")
    replaced = lookup(context.tx, write.target).inode
    replaced_id = NO_FILE if replaced is None else replaced.id
    is_stored = replaced is not None and replaced.completed and replaced.persistence_state == PERSISTED
    if write.if_file_id not in (None, replaced_id):
        raise FileAlreadyExists(f'"{write.target}" is no longer file {write.if_file_id}.')
    # Whether a stored file still exists is for the bucket to decide.
    if replaced is not None and (replaced.is_directory or (write.only_new and not is_stored)):
        raise create_file.already_exists(write.target)
    record = {TARGET: f"{replaced_id} {paths.name(write.target)}".encode()}
    context.emit(UpdateInodeEntry(id=write.file_id, xattr=record, xattr_update_strategy=XAttrStrategy.UNION_REPLACE))
    if write.only_new or replaced is None:
        return replace(entry, replaced_id=replaced_id, replaced_hash="", may_overwrite=not write.only_new)
    known = older_version.hash_in(older_version.stored_fingerprint(replaced) or replaced.ufs_fingerprint)
    # Behind a file that was never stored, an object is another program's, and stays; see `hidden_files`.
    may_replace_any = write.if_file_id is None and (bool(known) or older_version.is_stored(replaced))
    return replace(entry, replaced_id=replaced_id, replaced_hash=known, may_overwrite=may_replace_any)


def target_of(context: ReadContext, file_id: int, path: str) -> str | None:
    """Return the recorded target of the file at `path`; None if it has none."""
    record = _record(context, file_id)
    return None if record is None else paths.join(paths.parent(path), record[1])


def _record(context: ReadContext, file_id: int) -> tuple[int, str] | None:
    """Return the id of the file that was at the target, and the target's name."""
    inode = context.tx.get(INODES, file_id)
    text = None if inode is None or not inode.xattr else inode.xattr.get(TARGET)
    if text is None:
        return None
    replaced_id, _, name = text.decode().partition(" ")
    return int(replaced_id), name


def finish(context: OpContext, completion: CompleteFileRequest, move: RenameRequest, stored: StepResult) -> None:
    """Complete the file and give it its target. The bucket has decided the condition, so that is not checked again.

    stored  the file's object; without a fingerprint if another writer has replaced or deleted it since

    Raises:  those of `complete_file.run` and `rename.run`.
    """
    if context.is_done(completion.operation_id):
        return
    inode = write_through.file_at(context, completion.path, completion.file_id)
    record, replaced = _record(context, inode.id), lookup(context.tx, move.new_path).inode
    if record is None or (move.path, move.new_path) != (completion.path, target_of(context, inode.id, completion.path)):
        raise InvalidArgument(f'"{completion.path}" was not stored to become "{move.new_path}".')
    is_newer_here = replaced is not None and replaced.id != record[0] and replaced.persistence_state != PERSISTED
    if is_newer_here and (move.completes_file or move.if_file_id is not None):
        # The master may have decided that writer's condition before it knew of this object. Only one may succeed.
        raise FailedPrecondition(
            f'"{move.new_path}" was stored, but another writer has replaced it in the cache, perhaps unaware of it. '
            "Read the file to learn whether it has your change."
        )
    if not stored.fingerprint and EXTENDS in (inode.xattr or ()):
        # Such a writer may have been persisted over this object since. The marks of the file tell an appender.
        raise FailedPrecondition(f'"{move.new_path}" was stored, but another version has replaced it. Read it again.')
    if is_newer_here or not stored.fingerprint:
        # The write took place, and a later one has followed it.
        context.remember(move.operation_id, inode.parent_id)
        delete.remove_inode(context, inode, completion.path, completion.operation_id)
        return
    move = replace(move, replaces_file=True, completes_file=False, if_file_id=None)
    results = UfsResults({step.path: StepResult() for step in rename.plan(context, move)})
    complete_file.run(context, completion, UfsResults({completion.path: stored}))
    context.emit(UpdateInodeEntry(id=inode.id, xattr={TARGET: b""}, xattr_update_strategy=XAttrStrategy.DELETE_KEYS))
    rename.run(context, move, results)
