"""Changing the mode, owner, group and extended attributes of a file in the cluster.

The calls name a path. If another file than `stored` has taken it, the master changes nothing, and they raise Aborted.
"""

from __future__ import annotations

import contextlib
import errno
import stat
from collections.abc import Awaitable, Callable
from typing import Any

from pyalluxio.client.file_info import mode_bits
from pyalluxio.client.write.file_writer import AsyncFileWriter
from pyalluxio.client.write.whole_file import write_whole
from pyalluxio.errors import Aborted, PermissionDenied, ReadOnly
from pyalluxio.fuse.inodes.attributes import GID, MTIME, UID, Attributes
from pyalluxio.fuse.inodes.tree import Tree
from pyalluxio.fuse.kernel.refusals import Refused
from pyalluxio.path import STICKY


async def write_new(
    tree: Tree, writer: AsyncFileWriter, fill: Callable[[AsyncFileWriter], Awaitable[object]], **wanted: Any
) -> int:
    """Do `write_whole`, and return the id of the file: a later status of its path may be that of another one."""
    attempts = [writer]

    async def note_and_fill(attempt: AsyncFileWriter) -> None:
        attempts.append(attempt)
        await fill(attempt)

    await write_whole(tree.fs, writer, note_and_fill, **wanted)
    return attempts[-1].status.file_id


async def apply(tree: Tree, path: str, stored: Attributes, wanted: Attributes) -> None:
    """Make the calls that turn `stored` into `wanted`, and update `stored` after each. No difference costs no call."""
    fs, origin_id = tree.fs, stored.version.origin_id
    if removed := stored.xattr.keys() - wanted.xattr.keys() - {STICKY}:
        await fs.remove_xattr(path, *removed, if_origin_id=origin_id)
    values = {name: value for name, value in wanted.xattr.items() if stored.xattr.get(name) != value}
    # The owner may set the time of a read-only file, which the master allows only together with the mode.
    needs_mode = wanted.mode != stored.mode or (MTIME in values and not stored.mode & stat.S_IWUSR)
    needs_mode |= UID in values or GID in values  # so the master refuses them to others than the owner, as a chown
    clears_sticky = STICKY in stored.xattr and STICKY not in wanted.xattr
    needs_mode |= clears_sticky or STICKY in values  # the bit reaches the storage only as a part of the mode
    try:
        if values or needs_mode:
            mode = wanted.mode if wanted.kind == stat.S_IFLNK else wanted.mode_without_acl & 0o1777
            await fs.set_attribute(path, xattr=values, mode=mode if needs_mode else None, if_origin_id=origin_id)
        if clears_sticky:  # official masters ignore the bit in a mode
            with contextlib.suppress(PermissionDenied):  # the new mode may forbid it
                await fs.remove_xattr(path, STICKY, if_origin_id=origin_id)
        if needs_mode and stored.group_bits is not None:  # chmod(2) sets the mask, and leaves the owning group alone
            entries = [f"group::{mode_bits(stored.group_bits)}", f"mask::{mode_bits(wanted.mode >> 3)}"]
            await fs.set_acl(path, "MODIFY", entries, if_origin_id=origin_id)
    except PermissionDenied as error:
        if needs_mode and not isinstance(error, ReadOnly):
            raise Refused(errno.EPERM, str(error)) from error
        raise
    stored.mode, stored.xattr = wanted.mode, wanted.xattr
    if (wanted.owner, wanted.group) != (stored.owner, stored.group):
        try:
            await change_owner(tree, path, stored, wanted.owner, wanted.group)
        except Refused:
            pass  # a new version of another user's file belongs to its writer, as after saving by rename


async def apply_unless_replaced(tree: Tree, path: str, stored: Attributes, wanted: Attributes) -> None:
    """Like `apply`, as the last step of a commit, which has succeeded even if another file has the path by now."""
    with contextlib.suppress(Aborted):
        await apply(tree, path, stored, wanted)


async def change_owner(tree: Tree, path: str, stored: Attributes, owner: str, group: str) -> None:
    """Change owner and group, and update `stored`. Two calls: in one, the owner would have to be in the group."""
    try:
        if group != stored.group:
            await tree.fs.set_attribute(path, group=group, if_origin_id=stored.version.origin_id)
            stored.group = group
        if owner != stored.owner:
            await tree.fs.set_attribute(path, owner=owner, if_origin_id=stored.version.origin_id)
            stored.owner = owner
    except PermissionDenied as error:
        raise Refused(errno.EROFS if isinstance(error, ReadOnly) else errno.EPERM, str(error)) from error
