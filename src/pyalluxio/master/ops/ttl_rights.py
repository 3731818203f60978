"""In secure mode, a user cannot have a TTL delete or drop what that user may not.

`set_attribute` checks a TTL that is set. A folder may get other users' paths later, so it expires with the rights of
the user who set its TTL. The master expires files with its own.
"""

from __future__ import annotations

from collections.abc import Generator

from pyalluxio import path as paths
from pyalluxio.errors import AccessDenied
from pyalluxio.journal.entries import TtlAction
from pyalluxio.master.ops import acting_user, checks
from pyalluxio.master.ops.context import OpContext, ReadContext
from pyalluxio.master.ops.tree_walk import for_each_below
from pyalluxio.master.state.inode import NO_TTL, Inode
from pyalluxio.master.state.inode_tree import lookup


def record_setter(context: OpContext, folder_id: int, action: TtlAction | None) -> None:
    """Record that the caller has given a folder a TTL with this action; None: it has not."""
    if context.settings.is_secure and action not in (None, TtlAction.FREE):
        acting_user.record(context, folder_id)


def expiring_user(context: ReadContext, inode: Inode) -> str | None:
    """Return whose rights delete an expired path; None: the master's.

    Release 0.3 recorded no user. The owner stands in where private files could come back with the mode of the mount.
    """
    if not (context.settings.is_secure and inode.is_directory):
        return None
    drops = inode.ttl_action is TtlAction.DELETE_ALLUXIO
    return acting_user.of(inode) or (inode.owner if drops and inode.owner else None)


def action_for(context: ReadContext, owner: str, ttl_ms: int, action: TtlAction) -> TtlAction:
    """Return the action for a file that the caller writes. It is not refused, since it may be a client's default."""
    drops_others = ttl_ms != NO_TTL and action is TtlAction.DELETE_ALLUXIO and owner != context.user
    return TtlAction.FREE if drops_others and checks.is_strict(context) else action


def entered_by(context: ReadContext, path: str, new_path: str) -> set[TtlAction]:
    """Return the deleting actions of the folders into which a rename moves a path, if the caller needs a check."""
    if not checks.is_strict(context):
        return set()
    target = lookup(context.tx, paths.parent(new_path))
    return {
        folder.ttl_action
        for depth, folder in enumerate(target.inodes)
        if folder.ttl_ms != NO_TTL and not paths.is_below(path, target.path_of(depth))
    } - {TtlAction.FREE}


def check_move(context: ReadContext, path: str, actions: set[TtlAction]) -> Generator[None, ReadContext, None]:
    """Check that the caller could do these actions to a tree now; it yields between steps.

    Raises:  AccessDenied.
    """

    def check(context: ReadContext, at: str, inode: Inode) -> None:
        if checks.deletion_refusal(context, at, inode, is_top=False, alluxio_only=TtlAction.DELETE_ALLUXIO in actions):
            raise AccessDenied(
                f"user={context.user} may not delete everything in {path}, which the TTL of the new folder would do. "
                "Choose another target."
            )

    found = lookup(context.tx, path)
    if found.inode is not None and found.names:
        check(context, path, found.inode)
        yield from for_each_below(context, found.inode, path, check)
