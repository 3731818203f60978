"""The owner, group, mode and ACL of a path that a client creates. The rules are those of open(2) and mkdir(2).

A new version of a file is a new inode here, but users know an overwrite as a change of the content alone. So unless its
writer has chosen a mode, it gets the permissions of the file that it replaces, and follows them until it has.
"""

from __future__ import annotations

from itertools import islice, takewhile

from pyalluxio import path as paths
from pyalluxio.errors import AccessDenied
from pyalluxio.journal.entries import UpdateInodeEntry, XAttrStrategy
from pyalluxio.master.ops import acting_user, checks
from pyalluxio.master.ops.context import OpContext, ReadContext
from pyalluxio.master.state import acl as acls
from pyalluxio.master.state.acl import WRITE, Acl
from pyalluxio.master.state.inode import Inode
from pyalluxio.master.state.inode_tree import Lookup, children, lookup
from pyalluxio.master.state.inode_tree import inode as inode_of
from pyalluxio.master.state.intents import VERSION_OF

VERSIONS_MAX = 1_000  # unfinished versions of one file that follow its permissions


def inherited(parent: Inode, owner: str, group: str, mode: int, unmasked_mode: int | None) -> Acl:
    """Return the access ACL of a new child. A default ACL takes the place of the umask.

    unmasked_mode  the mode before the caller's umask was applied, if it is known
    """
    if parent.default_acl is None:
        return acls.plain(owner, group, mode)
    return acls.inherited(parent.default_acl, owner, group, mode if unmasked_mode is None else unmasked_mode)


def check_overwrite(context: ReadContext, found: Lookup, *, keeps_permissions: bool) -> None:
    """Check that the caller may replace a file; write permission on its folder is checked like that for any new file.

    Raises:  AccessDenied.
    """
    old = found.deepest
    if keeps_permissions and checks.may(context, old, WRITE):
        return  # only its content changes, which a sticky folder allows
    checks.check_removal(context, found)
    if keeps_permissions and context.settings.is_secure:
        # Its owner may have it open since before it became read-only, and a mount stores each fsync as an overwrite.
        checks.check_writer(context, found, is_own=old.owner == context.user)


def check_target(context: ReadContext, path: str, target: str, *, is_superusers: bool = False) -> None:
    """Check that the object of the hidden file at `path` may be stored at `target`, before the rename is checked.

    A worker asks for that, so the file's owner stands for its writer.

    is_superusers  that owner is a superuser

    Raises:  AccessDenied.
    """
    new, found = lookup(context.tx, path).deepest, lookup(context.tx, target)
    checks.check_new_name(context, found)
    if paths.without_mark(paths.beside(target, 0)) != paths.without_mark(path):
        raise AccessDenied(f'"{path}" was not created to become "{target}".')
    if found.inode is None or not context.settings.permission_enabled:
        return
    folder, old = found.inodes[-2:]
    if folder.is_sticky and new.owner not in (old.owner, folder.owner) and not is_superusers:
        raise checks.denied_by_sticky_bit(new.owner, target, old)


def kept(context: ReadContext, replaced_path: str) -> Acl | None:
    """Return the ACL for the next version of the file at a path; None if there is no such file.

    A caller who may not write the file can only delete it and create another, which therefore belongs to that caller.
    """
    old = lookup(context.tx, replaced_path).inode
    if old is None or old.is_directory:
        return None
    return old.acl if checks.may(context, old, WRITE) else acls.with_base(old.acl, context.user, None, None)


def pass_on(context: OpContext, before: Inode) -> None:
    """Give the new permissions of a file to its unfinished next versions that have the old ones.

    Otherwise an overwrite would undo a `chmod` when it ends.

    before  the inode without the change
    """
    if before.is_directory or (acl := inode_of(context.tx, before.id).acl) == before.acl:
        return
    example = paths.name(paths.beside(f"/{before.name}", 0))
    prefix = example[: example.rindex("0x")]
    beside = takewhile(lambda child: child[0].startswith(prefix), children(context.tx, before.parent_id, prefix))
    for name, version_id in list(islice(beside, VERSIONS_MAX)):
        version = inode_of(context.tx, version_id)
        is_its_own = not _may_be_cut(name) or (version.xattr or {}).get(VERSION_OF) == before.name.encode()
        if paths.is_temporary(name) and is_its_own and version.acl == before.acl:
            context.emit(UpdateInodeEntry(id=version_id, acl=acls.to_entry(acl)))


def record_origin(context: OpContext, file_id: int, path: str, permissions_of: str) -> None:
    """Record what `pass_on` and `check_target` cannot tell from the name and the owner of a new hidden file."""
    if permissions_of and _may_be_cut(paths.name(path)):
        xattr = {VERSION_OF: paths.name(permissions_of).encode()}
        context.emit(UpdateInodeEntry(id=file_id, xattr=xattr, xattr_update_strategy=XAttrStrategy.UNION_REPLACE))
    if context.terms.groups and checks.is_superuser(context) and inode_of(context.tx, file_id).owner == context.user:
        acting_user.record(context, file_id)


def _may_be_cut(temporary_name: str) -> bool:
    return len(temporary_name.encode()) > paths.NAME_BYTES_MAX - 4  # a character has up to 4 bytes
