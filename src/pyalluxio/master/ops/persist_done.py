"""Ends the persistence of a file: it was published in the under storage, or is given up.

A worker writes the file under a temporary name. `begin` records that it is about to be published, `plan` publishes it,
`run` records that. In a bucket the worker stores it under its own key instead (`publication_state.py`). After a
failure the file keeps waiting: the shell tries again until the time limit, then calls `expire`.

A leader that dies before `run` leaves a file in the storage that the namespace does not know. The next leader finds it
by the record of `begin`, and completes the publication before a client may rename or delete the file.
"""

from __future__ import annotations

from collections.abc import Iterable

from pyalluxio import path as paths
from pyalluxio.journal.entries import (
    NOT_PERSISTED,
    PERSISTED,
    TO_BE_PERSISTED,
    UpdateInodeEntry,
    UpdateInodeFileEntry,
    XAttrStrategy,
)
from pyalluxio.master.ops import checks, create_path, older_version, rewrites, rewritten_objects
from pyalluxio.master.ops.context import OpContext, ReadContext
from pyalluxio.master.ops.ufs_steps import (
    NO_RESULTS,
    MakeDirectory,
    PublishPersisted,
    ReadFingerprint,
    UfsResults,
    UfsStep,
)
from pyalluxio.master.state.inode import NO_PERSIST_JOB, Inode
from pyalluxio.master.state.inode_tree import inode as inode_of
from pyalluxio.master.state.inode_tree import lookup, path_of
from pyalluxio.master.state.intents import PUBLISHED
from pyalluxio.master.state.tx import CLUSTER_ID, INODES, TEXTS
from pyalluxio.ufs import fingerprint as fingerprints
from pyalluxio.ufs.reserved_paths import persist_path


def begin(context: OpContext, inode_ids: Iterable[int]) -> None:
    """Record that waiting files are about to be published."""
    for inode_id in inode_ids:
        inode = waiting(context, inode_id)
        if inode is None:
            continue
        temp_ufs_path = temp_path(context, inode)
        if inode.temp_ufs_path != temp_ufs_path:
            context.emit(UpdateInodeFileEntry(id=inode_id, temp_ufs_path=temp_ufs_path))


def forget_announced(context: OpContext, inode: Inode) -> None:
    """Remove the record of `begin`, and the one that 0.3 made for a file under its own key."""
    context.emit(UpdateInodeFileEntry(id=inode.id, persist_job_id=NO_PERSIST_JOB, temp_ufs_path=""))
    if PUBLISHED in (inode.xattr or ()):
        strategy = XAttrStrategy.DELETE_KEYS
        context.emit(UpdateInodeEntry(id=inode.id, xattr={PUBLISHED: b""}, xattr_update_strategy=strategy))


def forget_older_version(context: OpContext, inode: Inode) -> None:
    """Record that the under storage no longer has the version that a waiting file was to replace."""
    if older_version.fingerprint_of(inode):
        entry = UpdateInodeEntry(id=inode.id)
        older_version.forget(entry)
        context.emit(entry)


def temp_path(context: ReadContext, inode: Inode) -> str:
    """Return the temporary path of a file before it is published."""
    return persist_path(context.mounts.mount_of(path_of(context.tx, inode)).ufs_uri, cluster_id(context), inode.id)


def cluster_id(context: ReadContext) -> str:
    """Return the id of the cluster, which distinguishes its unpublished files from those of other clusters."""
    return context.tx.get(TEXTS, CLUSTER_ID) or ""


def plan(context: ReadContext, inode_id: int, temp_ufs_path: str) -> tuple[UfsStep, ...]:
    """Return the steps that publish a written file: create missing parents, then set its attributes and name.

    None if the file was deleted, or no longer waits.

    Raises:  AccessDenied: the under storage is under maintenance.
    """
    inode = waiting(context, inode_id)
    if inode is None:
        return ()
    path = path_of(context.tx, inode)
    checks.check_ufs_mode(context, path, "Persisting a file")
    ufs_path, mount = context.mounts.resolve(path)
    steps: list[UfsStep] = [*parent_steps(context, path)]
    steps.append(
        PublishPersisted(
            path,
            ufs_path,
            mount.mount_id,
            temp_ufs_path,
            inode.length_bytes,
            inode.owner,
            inode.group,
            inode.acl.masked_mode,
            older_version.fingerprint_of(inode),
            rewrites.of_persisted(inode),
        )
    )
    return tuple(steps)


def parent_steps(context: ReadContext, path: str) -> list[MakeDirectory]:
    """Return the steps for the directories above an existing path that are not stored yet, top-down."""
    found, mount = lookup(context.tx, path), context.mounts.mount_of(path)
    return [
        create_path.parent_step(context, found.path_of(depth), found.inodes[depth])
        for depth in range(1, len(found.names))
        if found.inodes[depth].persistence_state != PERSISTED and paths.is_below(found.path_of(depth), mount.path)
    ]


def run(context: OpContext, inode_id: int, results: UfsResults) -> bool:
    """Record that a file was published; False if it was not, because the storage failed or the file no longer waits.

    Raises:  StalePlan: the file was renamed since the plan.
    """
    inode = waiting(context, inode_id)
    if inode is None:
        return False
    path = path_of(context.tx, inode)
    result = results.at(path)
    if result.error is not None:
        return False
    record(context, inode, path, result.fingerprint, results)
    return True


def plan_stored(context: ReadContext, inode_id: int) -> tuple[UfsStep, ...]:
    """Return the step that checks whether a waiting file is already stored, since it was persisted before.

    Masters of 2.9 may queue a persisted file a second time. If no worker has it, it could never be persisted again.
    """
    inode = waiting(context, inode_id)
    if inode is None or not inode.completed or not inode.ufs_fingerprint:
        return ()
    path = path_of(context.tx, inode)
    ufs_path, mount = context.mounts.resolve(path)
    return (ReadFingerprint(path, ufs_path, mount.mount_id),)


def run_stored(context: OpContext, inode_id: int, results: UfsResults) -> bool:
    """Record that a waiting file is already stored, if the under storage has the version that was persisted.

    Raises:  StalePlan: the file was renamed since the plan.
    """
    inode = waiting(context, inode_id)
    if inode is None or not inode.ufs_fingerprint:
        return False
    path = path_of(context.tx, inode)
    text = results.at(path).fingerprint
    here, there = fingerprints.parse(inode.ufs_fingerprint), fingerprints.parse(text)
    if here is None or there is None or not here.matches_content(there):
        return False
    record(context, inode, path, text)
    return True


def reported(context: OpContext, inode_id: int, fingerprint: str | None) -> bool:
    """Record a worker's report that a file is already in the under storage; False if there is no such complete file.

    fingerprint  None if the report did not have one for each file

    Source: FileSystemMaster.fileSystemHeartbeat; differs: the file keeps its TTL.
    """
    inode = context.tx.get(INODES, inode_id)
    if inode is None or inode.is_directory or not inode.completed:
        return False
    if inode.persistence_state != PERSISTED:
        record(context, inode, path_of(context.tx, inode), fingerprint)
    elif fingerprint:
        context.emit(UpdateInodeEntry(id=inode.id, ufs_fingerprint=fingerprint))
    return True


def expire(context: OpContext, inode_id: int) -> bool:
    """Give up a file that could not be persisted in time; False if it no longer waits."""
    inode = waiting(context, inode_id)
    if inode is None:
        return False
    context.emit(UpdateInodeEntry(id=inode.id, persistence_state=NOT_PERSISTED))
    forget_announced(context, inode)
    return True


def persist_ancestors(context: OpContext, inode: Inode, path: str, results: UfsResults = NO_RESULTS) -> None:
    """Mark the ancestors of a persisted inode persisted, from its parent up to the mount point, which already is."""
    mount = context.mounts.mount_of(path)
    at = paths.parent(path)
    parent_id = inode.parent_id
    while paths.is_below(at, mount.path):
        parent = inode_of(context.tx, parent_id)
        if parent.persistence_state != PERSISTED:
            entry = UpdateInodeEntry(id=parent.id, persistence_state=PERSISTED, group=results.group_at(at))
            if (made := results.by_path.get(at)) is not None and not made.adopted:
                entry.ufs_fingerprint = made.fingerprint or None
            context.emit(entry)
        at, parent_id = paths.parent(at), parent.parent_id


def waiting(context: ReadContext, inode_id: int) -> Inode | None:
    """Return a file that is to be persisted, else None."""
    inode = context.tx.get(INODES, inode_id)
    if inode is None or inode.is_directory or inode.persistence_state != TO_BE_PERSISTED:
        return None
    return inode


def record(
    context: OpContext, inode: Inode, path: str, fingerprint: str | None, results: UfsResults = NO_RESULTS
) -> None:
    """Record a stored file.

    results  of paths that are new in the storage, where they may have other groups
    """
    forget_announced(context, inode)
    entry = UpdateInodeEntry(id=inode.id, persistence_state=PERSISTED, ufs_fingerprint=fingerprint)
    entry.group = results.group_at(path)
    if older_version.fingerprint_of(inode):
        older_version.forget(entry)
    context.emit(entry)
    rewrites.unmark(context, inode)
    rewritten_objects.note_own_write(context, inode, path)
    persist_ancestors(context, inode, path, results)
