"""The older version of a file, which its under storage keeps until it has the new one.

A file that is written in the background exists only on workers at first. If it replaces a stored file, that one stays
in the storage, so that a worker that fails does not cost both versions. The inode has the fingerprint of the older
version, which is renamed and deleted with the file, and replaced in one step when the new one is published.
"""

from __future__ import annotations

from msgspec import msgpack, structs

from pyalluxio.ids import ROOT_INODE_ID
from pyalluxio.journal.entries import PERSISTED, TO_BE_PERSISTED, UpdateInodeEntry, XAttrStrategy
from pyalluxio.master.ops.context import OpContext, ReadContext
from pyalluxio.master.state.acl import Acl, narrower
from pyalluxio.master.state.inode import Inode
from pyalluxio.master.state.inode_tree import inode as inode_of
from pyalluxio.master.state.inode_tree import lookup
from pyalluxio.master.state.intents import OLDER_ACL, OLDER_VERSION
from pyalluxio.ufs import fingerprint as fingerprints

UNKNOWN = "unknown"  # recorded for a version whose fingerprint is not known; it matches none


def fingerprint_of(inode: Inode) -> str:
    """Return the fingerprint of the older version in the under storage, "" if there is none."""
    return (inode.xattr or {}).get(OLDER_VERSION, b"").decode("utf-8", "replace")


def is_stored(inode: Inode) -> bool:
    """Return whether the under storage has this version of a path or an older one."""
    return inode.persistence_state == PERSISTED or bool(fingerprint_of(inode))


def is_at(inode: Inode, fingerprint: str) -> bool:
    """Return whether the fingerprint of a stored file is that of the older version."""
    return is_same(fingerprint_of(inode), fingerprint)


def is_same(fingerprint: str, other: str) -> bool:
    """Return whether two fingerprints are of the same content."""
    here, there = fingerprints.parse(fingerprint), fingerprints.parse(other)
    return here is not None and there is not None and here.matches_content(there)


def hash_in(fingerprint: str) -> str:
    """Return the content hash in a fingerprint, "" if there is none."""
    parsed = fingerprints.parse(fingerprint)
    return "" if parsed is None else parsed.content_hash or ""


def kept_for(replaced: Inode, new: Inode) -> str:
    """Return the fingerprint of the version that stays in the storage when a new file replaces one; "" if none does.

    Only a file that waits to be stored replaces it there later.
    """
    if new.persistence_state != TO_BE_PERSISTED or replaced.is_directory:
        return ""
    return stored_fingerprint(replaced)


def stored_fingerprint(inode: Inode) -> str:
    """Return the fingerprint of what the under storage has of a file, as far as the namespace knows; "" if nothing."""
    is_complete = inode.completed and inode.persistence_state == PERSISTED
    return inode.ufs_fingerprint if is_complete else fingerprint_of(inode)


def guarded(context: ReadContext, inode: Inode) -> Inode:
    """Return an inode with the permissions for what is stored of it: without readers that its older version lacked."""
    recorded = (inode.xattr or {}).get(OLDER_ACL)
    if not (recorded and fingerprint_of(inode)):
        return inode
    acl = narrower(inode.acl, msgpack.decode(recorded, type=Acl), inode_of(context.tx, ROOT_INODE_ID).owner)
    return structs.replace(inode, acl=acl)


def record(entry: UpdateInodeEntry, fingerprint: str, acl: Acl | None = None) -> None:
    """Let an entry record the older version."""
    entry.xattr = {OLDER_VERSION: fingerprint.encode()}
    if acl is not None:
        entry.xattr[OLDER_ACL] = msgpack.encode(acl)
    entry.xattr_update_strategy = XAttrStrategy.UNION_REPLACE


def found(context: OpContext, path: str, file_id: int, known: str, fingerprint: str) -> None:
    """Record the stored version that a file has replaced, if it is another one than was known when its writer began.

    Nothing is recorded if the file is persisted, moved or deleted by now, or has replaced yet another version.
    """
    inode = lookup(context.tx, path).inode
    if inode is None or inode.id != file_id or inode.persistence_state == PERSISTED:
        return
    recorded = fingerprint_of(inode)
    if (not recorded or is_same(recorded, known)) and not is_same(recorded, fingerprint):
        replace(context, inode, fingerprint)


def replace(context: OpContext, inode: Inode, fingerprint: str) -> None:
    """Record another stored version as the one that a file is to replace."""
    entry = UpdateInodeEntry(id=inode.id)
    record(entry, fingerprint)
    context.emit(entry)


def forget(entry: UpdateInodeEntry) -> None:
    """Let an entry remove the record: the storage has the new version."""
    entry.xattr = {OLDER_VERSION: b"", OLDER_ACL: b""}
    entry.xattr_update_strategy = XAttrStrategy.DELETE_KEYS
