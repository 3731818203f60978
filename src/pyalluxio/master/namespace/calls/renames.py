"""Renaming on request of a client or of a job."""

from __future__ import annotations

import asyncio
import re
from contextlib import suppress

from pyalluxio import path as paths
from pyalluxio.errors import FailedPrecondition, FileReplaced, NotLeader
from pyalluxio.journal.entries import TO_BE_PERSISTED
from pyalluxio.master.namespace.calls import replaced_permissions
from pyalluxio.master.namespace.freshness.path_times import Descendants
from pyalluxio.master.namespace.operations import FileSystemMaster
from pyalluxio.master.namespace.sync import hidden_marks
from pyalluxio.master.namespace.sync.ufs_sync import Metadata, Wanted
from pyalluxio.master.ops import checks, older_version, renamed_paths, schedule_persist, ttl_rights
from pyalluxio.master.ops.context import OpContext
from pyalluxio.master.ops.create_file import already_exists
from pyalluxio.master.ops.rename import RenameRequest, may_walk_trees, plan
from pyalluxio.master.ops.ufs_steps import PathVanished
from pyalluxio.master.state.inode import Inode
from pyalluxio.master.state.inode_tree import inode_at, lookup
from pyalluxio.schemes import is_bucket
from pyalluxio.ufs import ConditionFailed

# Through Hadoop, Delta Lake and Iceberg commit by a rename to such a name. The protocol has no flag that would tell it
# from the renames of all other output, which must not wait for the storage.
_COMMIT = re.compile(r".*/(_delta_log/\d+\.json|metadata/v\d+(\.gz)?\.metadata\.json)")
STORE_WAIT_S, STORE_POLL_S = 120.0, 0.05


async def rename(
    master: FileSystemMaster, metadata: Metadata, user: str, request: RenameRequest, wanted: Wanted | None = None
) -> None:
    """Rename a path, after both places were compared with the under storage if that is due.

    Raises:   what the operation raises.
    """
    wanted = wanted or Wanted()
    if _COMMIT.fullmatch(request.new_path) and not (request.replaces_file or request.completes_file):
        await _store_commit(master, user, request)
    await master.published.until_looked_up(request.path)
    await metadata.access_existing(request.path, wanted, Descendants.ONE, lists=False)
    await metadata.take_over(request.path, Descendants.ALL)  # or its objects would not stay cached
    await metadata.load_void(request.path)
    if not metadata.freshness.has_max_age(request.path):
        # Its pages do not move along, and a later deletion would refuse the objects that they have shown.
        await metadata.revalidation.load_listed(request.path, wanted, Descendants.ALL)
    if renamed_paths.may_exceed(request):
        await master.read_in_parts(user, lambda context: renamed_paths.check(context, request))
    if not (paths.is_temporary(request.path) or metadata.freshness.has_max_age(request.new_path)):
        await metadata.owners().take_over_around(request.new_path)
    # A file that is being completed had its name checked when it was created.
    if not (paths.is_temporary(request.path) and metadata.freshness.has_max_age(request.new_path)):
        await metadata.access(request.new_path, wanted, Descendants.ONE, lists=False)
        if _is_stored(master, request.path):
            await metadata.load_required_parent(request.new_path, wanted)
        else:
            await metadata.load_parent(request.new_path)
        if not paths.is_temporary(request.path) and _is_only_here(master, request.path):
            await metadata.load_object(request.new_path)  # for a stored source, the bucket refuses a name that is taken
    if master.settings.is_secure and _may_be_directory(master, request.path):
        await metadata.load_before_claim(request.new_path)
    if request.s3_overwrite:
        await metadata.bring_back(request.new_path, Descendants.ALL)
    if request.replaces_file or request.s3_overwrite:
        await replaced_permissions.load_if_sticky(master, metadata, user, request.new_path)
    if master.settings.is_secure and not master.is_done(request.operation_id):
        await _check_ttl(master, metadata, user, request)
    try:
        is_known_version = await master.change(user, request)
    except ConditionFailed as error:
        await metadata.path_sync.resync(request.new_path)  # the loser of a race reads the winner's file next
        if request.if_file_id is not None:
            raise FileReplaced.at(request.new_path, request.if_file_id) from error
        raise already_exists(request.new_path) from error
    except PathVanished:
        # After this, it only has what exists in the cluster alone.
        await metadata.path_sync.resync(request.path)
        try:
            is_known_version = await master.change(user, request)
        except PathVanished as error:
            raise FailedPrecondition(
                f'"{request.path}" cannot be renamed to "{request.new_path}": it is still being written through, and '
                "its under storage does not have it yet. Close it first."
            ) from error
    metadata.moved(request.path, request.new_path, is_known_version=bool(is_known_version))
    hidden_marks.uncover(master, request.path)
    await metadata.stale.follow(request.path, request.new_path)
    await hidden_marks.follow(master, request.path, request.new_path)
    with suppress(NotLeader), master.view() as context:
        if is_bucket(context.mounts.mount_of(request.new_path).ufs_uri):
            master.costly_writes.renamed(request.path, request.new_path, master.clock.monotonic_s())


async def _store_commit(master: FileSystemMaster, user: str, request: RenameRequest) -> None:
    """Wait for the upload of a table's commit, so that the storage decides whether its new name is free."""

    def hurry(context: OpContext) -> None:
        if (inode := inode_at(context.tx, request.path)) is not None and _awaits_upload(inode):
            schedule_persist.queue(context, inode, request.path, 0)

    if not _awaits_upload(master.inode_at(request.path)) or master.has_unshared_root():
        return
    with master.view(user) as context:
        plan(context, request)  # refuses what the namespace can, such as a caller without the permission
    await master.write(None, hurry, (request.path,))
    ends_s = master.clock.monotonic_s() + STORE_WAIT_S
    while _awaits_upload(master.inode_at(request.path)):
        if master.clock.monotonic_s() >= ends_s:
            raise FailedPrecondition(
                f'"{request.new_path}" was not committed: its under storage has not got "{request.path}" within '
                f"{STORE_WAIT_S:.0f} s. `alluxio status` names the reason."
            )
        await asyncio.sleep(STORE_POLL_S)


def _awaits_upload(inode: Inode | None) -> bool:
    return inode is not None and inode.completed and inode.persistence_state == TO_BE_PERSISTED


async def prepare_completion(
    master: FileSystemMaster, metadata: Metadata, user: str, request: RenameRequest, wanted: Wanted
) -> None:
    """Load what `rename` would for a file that is only cached, and is renamed in the commit that completes it."""
    if not metadata.freshness.has_max_age(request.new_path):
        await metadata.access(request.new_path, wanted, Descendants.ONE, lists=False)
    if request.replaces_file:
        await replaced_permissions.load_if_sticky(master, metadata, user, request.new_path)


def follows_completion(request: RenameRequest, path: str) -> bool:
    """Return whether a rename only gives the hidden file at `path` the name for which it was created."""
    is_own = request.path == path and paths.is_temporary(path) and request.new_path != paths.ROOT
    is_plain = (request.replaces_file or request.completes_file) and not may_walk_trees(request)
    return is_own and is_plain and paths.without_mark(paths.beside(request.new_path, 0)) == paths.without_mark(path)


async def _check_ttl(master: FileSystemMaster, metadata: Metadata, user: str, request: RenameRequest) -> None:
    """Check a move into a folder whose TTL deletes, with what only the storage knows so far."""
    with master.view(user) as context:
        actions = ttl_rights.entered_by(context, request.path, request.new_path)
        if not actions:
            return
        checks.check_removal(context, lookup(context.tx, request.path))
    await metadata.loader.load_children(request.path, Wanted(), recursive=True, always=True)
    await master.read_in_parts(user, lambda context: ttl_rights.check_move(context, request.path, actions))


def _is_stored(master: FileSystemMaster, path: str) -> bool:
    with master.view() as context:
        inode = lookup(context.tx, path).inode
    return inode is not None and older_version.is_stored(inode)


def _is_only_here(master: FileSystemMaster, path: str) -> bool:
    with master.view() as context:
        inode = lookup(context.tx, path).inode
    return inode is not None and not older_version.is_stored(inode)


def _may_be_directory(master: FileSystemMaster, path: str) -> bool:
    with master.view() as context:
        inode = lookup(context.tx, path).inode
    return inode is None or inode.is_directory
