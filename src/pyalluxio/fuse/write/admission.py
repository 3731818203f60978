"""A descriptor moves to another file only if its opener could open that file, or create it. Otherwise it gets ESTALE.

On a local disk it never moves, so the kernel checks only the open. Here a log, a lock or an emptied file may go on with
whatever has taken its name. The check is about one version, and the caller's next step is conditional on that version.
"""

from __future__ import annotations

import contextlib
import errno
import os
from typing import Any

from pyalluxio import path as paths
from pyalluxio.client.file_info import FileInfo, mode_bits
from pyalluxio.client.write.file_writer import AsyncFileWriter
from pyalluxio.errors import NotFound, PermissionDenied, Unimplemented
from pyalluxio.fuse.inodes.attributes import Attributes
from pyalluxio.fuse.inodes.nodes import Node
from pyalluxio.fuse.inodes.openers import CALLER, Opener
from pyalluxio.fuse.inodes.tree import Tree
from pyalluxio.fuse.kernel import callers
from pyalluxio.fuse.kernel.refusals import Refused, stale


def restricted(tree: Tree, node: Node, bits: int = os.R_OK | os.W_OK) -> list[Opener]:
    """Return the openers of a node that have any of these permissions, and whom another file could refuse."""
    return [each for each in tree.openers.of(node) if each.bits & bits and (each.uid != 0 or tree.options.impersonate)]


async def require(tree: Tree, openers: list[Opener], path: str, found: FileInfo | None) -> bool:
    """Raise ESTALE unless all could open the file found at a path, or create one; return False if it has gone since."""
    if not openers:
        return True
    refusal = stale(f"{path} is no longer the file that was opened, and its opener may not use it. Open it again.")
    if tree.options.kernel_checks_permissions:
        if found is not None and not all(_is_granted(tree, each, found, each.bits) for each in openers):
            raise refusal
        folder, bits = path, os.X_OK | (os.W_OK if found is None else 0)
        while folder != tree.nodes.path(tree.nodes.root):
            status = await tree.status(folder := paths.parent(folder))
            if status is None or not all(_is_granted(tree, each, status, bits) for each in openers):
                raise refusal
            bits = os.X_OK
    if found is None or not tree.options.impersonate:
        return True
    try:
        for user, bits in {(each.user, each.bits) for each in openers}:
            await user.fs.check_access(path, mode_bits(bits))
        return (await tree.fs.get_status(path)).origin_id == found.origin_id
    except NotFound:
        return False
    except PermissionDenied:
        raise refusal from None


def _is_granted(tree: Tree, opener: Opener, status: FileInfo, bits: int) -> bool:
    """Decide as the kernel does. What is unknown about the opener counts against it."""
    mode, gid = tree.shown_mode(Attributes.of(status)), tree.groups.id_of(status.group)
    if opener.uid is None:
        mode &= mode >> 6 & mode >> 3
    elif opener.uid == tree.users.id_of(status.owner):
        mode >>= 6
    elif opener.gid == gid or callers.is_in_group(opener.pid, opener.uid, gid):
        mode >>= 3
    else:
        mode &= mode >> 3
    return opener.uid == 0 or mode & bits == bits


async def succeed(tree: Tree, node: Node, unchanged: Attributes, found: FileInfo) -> bool:
    """Like `require`, and make an emptied draft the next version of that file.

    unchanged  the attributes that the draft began with
    """
    facts, theirs = node.attributes, Attributes.of(found)
    if facts.lineage != theirs.lineage and (openers := restricted(tree, node)):
        if not await require(tree, openers, found.path, found):
            return False
        if facts.owner != unchanged.owner and tree.groups.id_of(facts.group) in {each.gid for each in openers}:
            unchanged.group = facts.group  # the creator's default group does not count as a chgrp
        facts.merge_permissions(unchanged if facts.owner == theirs.owner else facts, theirs)
        unchanged.merge_permissions(unchanged, theirs)
    facts.set_lineage(theirs.lineage)
    node.has_moved = True
    return True


async def condition(tree: Tree, node: Node, unchanged: Attributes) -> dict[str, Any]:
    """Return the options with which an emptied draft replaces no file that was not checked."""
    if not (openers := restricted(tree, node)):
        return {}
    if (found := await tree.status(path := tree.nodes.path(node))) is None:
        await require(tree, [each for each in openers if each.bits & os.W_OK], path, None)
    elif await succeed(tree, node, unchanged, found):
        return {"if_file_id": found.file_id}
    return {"overwrite": False}


async def create(
    tree: Tree, node: Node, wanted: dict[str, Any], only_if: dict[str, Any], **more: Any
) -> tuple[AsyncFileWriter, dict[str, Any]]:
    """Return the writer of an emptied draft and its options; with its `condition`, if the masters know conditions."""
    path = tree.nodes.path(node)
    with contextlib.suppress(Unimplemented):
        return await tree.fs.create_file(path, **wanted | only_if, **more), wanted | only_if
    return await tree.fs.create_file(path, **wanted, **more), wanted


async def require_owner(tree: Tree, node: Node, *, by_path: bool = False) -> None:
    """Refuse a change that only the owner may make, if the kernel may have checked it against a former owner.

    by_path  the change goes to the path at once, even if the node is a draft
    """
    caller = CALLER.get()
    if caller is None or not caller.uid or node.is_deleted:
        return
    if node.has_moved and tree.options.kernel_checks_permissions and caller.uid != tree.stat(node).uid:
        raise Refused(errno.EPERM)
    found = await tree.status(tree.nodes.path(node)) if by_path and node.is_dirty else None
    if found is not None and Attributes.of(found).lineage != node.attributes.lineage:
        raise stale()
