"""startSync, stopSync, getSyncPathList: paths that are kept in sync with their under storages.

Differs from 2.9 in that any kind of storage can have them; there, only HDFS.
"""

from __future__ import annotations

from pyalluxio import path as paths
from pyalluxio.errors import AccessDenied, FailedPrecondition, FileDoesNotExist, InvalidPath, ResourceExhausted
from pyalluxio.journal.entries import AddSyncPointEntry, OperationId, RemoveSyncPointEntry
from pyalluxio.master.ops import checks
from pyalluxio.master.ops.context import OpContext, ReadContext
from pyalluxio.master.state import features
from pyalluxio.master.state.acl import WRITE
from pyalluxio.master.state.features import Feature
from pyalluxio.master.state.inode_tree import lookup
from pyalluxio.master.state.tx import SYNC_POINTS

POINTS_MAX = 1000


def start(context: OpContext, path: str, operation_id: OperationId | None = None) -> None:
    """Add a sync point.

    Raises:  AccessDenied: no WRITE on the parent; FileDoesNotExist; InvalidPath: it is kept in sync already, by itself
             or with a directory above it; ResourceExhausted: too many; FailedPrecondition: official masters may be in
             the quorum.
    """
    if context.is_done(operation_id):
        return
    found = lookup(context.tx, path)
    checks.check_parent_permission(context, found, WRITE)
    if found.inode is None:
        raise FileDoesNotExist.at(path)
    mount = context.mounts.mount_of(path)
    mount_id = mount.mount_id
    points = [key for key, _ in context.tx.scan(SYNC_POINTS)]
    for other_id, other in points:
        if other_id == mount_id and paths.has_prefix(path, other):
            raise InvalidPath(f'"{path}" is already kept in sync by the sync point "{other}".')
    if len(points) >= POINTS_MAX:
        raise ResourceExhausted(
            f"There are {len(points)} sync points, which is the limit. Remove one with `fs stopSync`."
        )
    if not mount.ufs_uri.startswith("hdfs://") and not features.is_on(context.tx, Feature.EXTENSIONS):
        raise FailedPrecondition(features.why_off(Feature.EXTENSIONS))
    context.emit(AddSyncPointEntry(path, mount_id))
    context.remember(operation_id, found.inode.id)


def stop(context: OpContext, path: str, operation_id: OperationId | None = None) -> None:
    """Remove a sync point.

    Raises:  AccessDenied: neither superuser nor WRITE on the parent; InvalidPath: it is not a sync point.
    """
    if context.is_done(operation_id):
        return
    try:
        checks.check_superuser(context)
    except AccessDenied:
        checks.check_parent_permission(context, lookup(context.tx, path), WRITE)
    if not _remove(context, path):
        raise InvalidPath(f'"{path}" is not a sync point.')
    context.remember(operation_id, lookup(context.tx, path).deepest.id)


def check_exists(context: ReadContext, path: str) -> None:
    """Raise FileDoesNotExist if a path does not exist, or leads through a file."""
    try:
        is_there = lookup(context.tx, path).inode is not None
    except InvalidPath:
        is_there = False
    if not is_there:
        raise FileDoesNotExist.at(path)


def drop_missing(context: OpContext, path: str) -> bool:
    """Remove a sync point whose path does not exist any more; return whether it did."""
    try:
        check_exists(context, path)
    except FileDoesNotExist:
        return _remove(context, path)
    return False


def _remove(context: OpContext, path: str) -> bool:
    for (mount_id, point), _ in list(context.tx.scan(SYNC_POINTS)):
        if point == path:
            context.emit(RemoveSyncPointEntry(path, mount_id))
            return True
    return False


def listed(context: ReadContext) -> list[str]:
    """Return the paths that are sync points, as far as the caller may know them."""
    return sorted(path for (_, path), _ in context.tx.scan(SYNC_POINTS) if checks.may_know(context, path))
