"""scheduleAsyncPersistence: queues files to be written to the under storage."""

from __future__ import annotations

from pyalluxio.errors import FileDoesNotExist, InvalidPath
from pyalluxio.journal.entries import PERSISTED, TO_BE_PERSISTED, OperationId, UpdateInodeEntry
from pyalluxio.master.ops import checks, storable_paths
from pyalluxio.master.ops.context import OpContext, ReadContext
from pyalluxio.master.ops.ufs_steps import NO_RESULTS, ReadFingerprint, UfsResults, UfsStep
from pyalluxio.master.state.effects import PersistFile
from pyalluxio.master.state.inode import Inode
from pyalluxio.master.state.inode_tree import Lookup, lookup


def plan(context: ReadContext, path: str, operation_id: OperationId | None = None) -> tuple[UfsStep, ...]:
    """Return the step that checks whether the under storage still has a file that counts as persisted.

    Raises:  like `run`.
    """
    if context.is_done(operation_id) or _file(context, path).persistence_state != PERSISTED:
        return ()
    ufs_path, mount = context.mounts.resolve(path)
    return (ReadFingerprint(path, ufs_path, mount.mount_id),)


def run(
    context: OpContext,
    path: str,
    results: UfsResults = NO_RESULTS,
    *,
    wait_ms: int = 0,
    operation_id: OperationId | None = None,
) -> None:
    """Queue a complete file to be persisted, `wait_ms` from now. Only secure mode needs a permission: see `check`.

    A file that the under storage has is not changed, nor is one whose path contains a text of the blacklist. A
    persisted file that disappeared there is written again if the workers have all of it.

    Raises:  FileDoesNotExist: missing, a directory, or a persisted file that no longer exists anywhere; InvalidPath:
             not complete, below a file, or too long for the storage; StalePlan.
    Source:  FileSystemMaster.scheduleAsyncPersistence; differs: 2.9 queues a persisted file, too. Until that is written
             again, no worker reads it from the under storage, and a rename or deletion does not include it there.
    """
    if context.is_done(operation_id):
        return
    inode = _file(context, path)
    if inode.persistence_state != PERSISTED:
        storable_paths.check(context, path)
        queue(context, inode, path, wait_ms)
    elif not results.at(path).fingerprint:
        if not all(context.locations(block_id) for block_id in inode.block_ids):
            raise FileDoesNotExist(
                f'File "{path}" cannot be persisted: neither its under storage nor the workers still have all of it.'
            )
        queue(context, inode, path, wait_ms)
    context.remember(operation_id, inode.id)


def check(context: ReadContext, found: Lookup) -> None:
    """In secure mode, raise AccessDenied unless the caller owns a file or may write it."""
    if context.settings.is_secure:
        checks.check_writer(context, found, is_own=found.inode is not None and found.inode.owner == context.user)


def _file(context: ReadContext, path: str) -> Inode:
    found = lookup(context.tx, path)
    check(context, found)
    inode = found.inode
    if inode is None:
        raise FileDoesNotExist.at(path)
    if inode.is_directory:
        raise FileDoesNotExist(f'Path "{path}" is a directory; only files are persisted.')
    if not inode.completed:
        raise InvalidPath(f'File "{path}" cannot be persisted: it is not complete yet.')
    return inode


def queue(context: OpContext, inode: Inode, path: str, wait_ms: int) -> None:
    """Queue a complete file that is not stored, unless the blacklist excludes it."""
    if any(text in path for text in context.settings.persistence_blacklist):
        return
    # A fingerprint would mean that the under storage has the file.
    forgotten = "" if inode.ufs_fingerprint else None
    context.emit(UpdateInodeEntry(id=inode.id, persistence_state=TO_BE_PERSISTED, ufs_fingerprint=forgotten))
    context.effects.append(PersistFile(inode.id, wait_ms))
