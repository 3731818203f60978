"""Who sees the user metadata of a path: only those who may read it, as with getxattr(2) and S3's HeadObject.

A status needs no permission on its path, and yet it carries all extended attributes. Some of these only describe the
file, like its length: its ETag, the time that a mount has set, its encryption and storage class. The others are the
user's: content type, metadata and tags of an object, and every attribute whose name is not one of the program's own.
"""

from __future__ import annotations

from msgspec.structs import replace

from pyalluxio.journal.entries import UpdateInodeEntry, XAttrStrategy
from pyalluxio.master.ops import checks
from pyalluxio.master.ops.context import OpContext, ReadContext
from pyalluxio.master.ops.rewrites import continues
from pyalluxio.master.state.acl import READ
from pyalluxio.master.state.inode import Inode
from pyalluxio.ufs.attributes import OF_OBJECT, REQUESTED, kept_of, with_kept

_OWN_PREFIXES = ("s3_", "fuse.", "pyalluxio.")
_OF_OBJECT = frozenset({*OF_OBJECT, REQUESTED})


def is_of_user(name: str) -> bool:
    """Return whether an extended attribute is user metadata."""
    return name in _OF_OBJECT or not name.startswith(_OWN_PREFIXES)


def has_any(inode: Inode) -> bool:
    return inode.xattr is not None and any(map(is_of_user, inode.xattr))


def may_see(context: ReadContext, inode: Inode, path: str) -> bool:
    """Return whether the caller sees the user metadata of an inode. Its owner does, who could change its mode."""
    is_reader = inode.acl.owner == context.user or checks.may(context, inode, READ)
    return is_reader and checks.credential_permits(context, path, READ)


def as_shown(context: ReadContext, inode: Inode, path: str) -> Inode:
    """Return an inode with the extended attributes that the caller may see."""
    if not inode.xattr or may_see(context, inode, path) or not has_any(inode):
        return inode
    others = {name: value for name, value in inode.xattr.items() if not is_of_user(name)}
    return replace(inode, xattr=with_kept(others, kept_of(inode.xattr)) or None)


def pass_on(context: OpContext, old: Inode, new: Inode, path: str) -> None:
    """Give a file that a mount has rewritten the attributes which its writer could not see, and so has not copied.

    Those of an object are left out: the bucket has it without them, as after any PUT.
    """
    given = new.xattr or {}
    if old.acl != new.acl or not old.xattr or not continues(context, given, old) or may_see(context, old, path):
        return
    unseen = {name: old.xattr[name] for name in old.xattr.keys() - given.keys() - _OF_OBJECT if is_of_user(name)}
    if unseen:
        context.emit(UpdateInodeEntry(id=new.id, xattr=unseen, xattr_update_strategy=XAttrStrategy.UNION_REPLACE))
