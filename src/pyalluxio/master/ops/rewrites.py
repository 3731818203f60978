"""Tells new content for a file in a folder from another file that takes its name.

Both arrive as a rename. But `open(path, "wb")` writes through a symbolic link, and keeps hard links and extended
attributes, while `mv` and `install` replace only the name, and must not touch what a link points to. So the hidden
file of an overwrite gets the mark REWRITES. It keeps the mark until the storage has its content;
`ufs/local/rewriting.py` does the rest.
"""

from __future__ import annotations

from collections.abc import Mapping

from msgspec.structs import replace

from pyalluxio import path as paths
from pyalluxio.ids import LINEAGE_ATTRIBUTE
from pyalluxio.journal.entries import PERSISTED, UpdateInodeEntry, XAttrStrategy
from pyalluxio.master.ops import checks, older_version
from pyalluxio.master.ops.context import OpContext, ReadContext
from pyalluxio.master.ops.older_version import REWRITES
from pyalluxio.master.state import loaded
from pyalluxio.master.state.acl import WRITE
from pyalluxio.master.state.inode import Inode
from pyalluxio.master.state.inode_tree import inode_at
from pyalluxio.ufs import fingerprint as fingerprints
from pyalluxio.ufs.fingerprint import Rewrite
from pyalluxio.wire.appends import origin_of


def mark_if_rewrite(
    context: OpContext, file_id: int, path: str, permissions_of: str, xattr: Mapping[str, bytes]
) -> None:
    """Mark a new hidden file if its writer has chosen no mode, or has changed the old file on a mount."""
    old = inode_at(context.tx, permissions_of or paths.without_mark(path))
    if old is not None and _may_rewrite(context, old) and (permissions_of or continues(context, xattr, old)):
        strategy = XAttrStrategy.UNION_REPLACE
        context.emit(UpdateInodeEntry(id=file_id, xattr={REWRITES: b"1"}, xattr_update_strategy=strategy))


def continues(context: ReadContext, xattr: Mapping[str, bytes], old: Inode) -> bool:
    """Return whether a mount has made the file with these attributes by changing `old`."""
    old_xattr = old.xattr or {}
    origin_id = origin_of(old_xattr, old.id) or loaded.stable_id(context.tx, old.id) or old.id
    return xattr.get(LINEAGE_ATTRIBUTE) == (old_xattr.get(LINEAGE_ATTRIBUTE) or b"%d" % origin_id)


def _may_rewrite(context: ReadContext, old: Inode) -> bool:
    """Return whether a folder has this file, and not one that it is about to push aside; and the caller may write."""
    is_its_own = old.persistence_state == PERSISTED or _is_marked(old)
    is_in_folder = fingerprints.is_of_folder(older_version.stored_fingerprint(old))
    return is_in_folder and is_its_own and not old.is_directory and checks.may(context, old, WRITE)


def _is_marked(inode: Inode) -> bool:
    return REWRITES in (inode.xattr or ())


def of_rename(context: ReadContext, path: str, inode: Inode, replaced: Inode | None) -> Rewrite | None:
    """Return what the storage has to know if the rename of the file at `path` is a rewrite."""
    if replaced is None or not (_is_marked(inode) and paths.is_temporary(path) and _may_rewrite(context, replaced)):
        return None
    known = older_version.stored_fingerprint(replaced)
    is_unchanged = replaced.persistence_state == PERSISTED or _has_permissions(replaced, known)
    return Rewrite(known, keeps_permissions=is_unchanged and inode.acl == replaced.acl)


def of_persisted(inode: Inode) -> Rewrite | None:
    """Like `of_rename`, for a file that is stored in the background."""
    known = older_version.fingerprint_of(inode)
    return Rewrite(known, _has_permissions(inode, known)) if known and _is_marked(inode) else None


def _has_permissions(inode: Inode, fingerprint: str) -> bool:
    stored = fingerprints.parse(fingerprint)
    own = fingerprints.escaped(inode.owner), fingerprints.escaped(inode.group), str(inode.acl.masked_mode)
    return stored is not None and (stored.owner, stored.group, stored.mode) == own


def unmark(context: OpContext, inode: Inode) -> None:
    """Remove the mark, if a file has it."""
    if _is_marked(inode):
        strategy = XAttrStrategy.DELETE_KEYS
        context.emit(UpdateInodeEntry(id=inode.id, xattr={REWRITES: b""}, xattr_update_strategy=strategy))


def fingerprint_after(rewrite: Rewrite, stored: str) -> str:
    """Return the fingerprint to record for a rewritten file.

    The file has kept whatever permissions it had in the storage. If another program had just changed them, the next
    comparison has to find a difference, or the namespace would never learn of it.
    """
    known, now = fingerprints.parse(rewrite.known), fingerprints.parse(stored)
    if known is None or now is None or not rewrite.keeps_permissions:
        return stored
    return replace(now, owner=known.owner, group=known.group, mode=known.mode).text()
