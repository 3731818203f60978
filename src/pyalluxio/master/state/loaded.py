"""Which inodes only repeat their under storage, and so may be forgotten.

The rule: an inode repeats the storage from its `LoadedEntry` until it is written with any other value. `apply` writes
all changes through `put`, so no operation has to know this, and a new field counts until `_lasting` excuses it. An
operation that only copies news from the storage emits the entry again.

Inodes without that entry stay: those that clients have created, those of older versions, and those from a backup.

The entry also has the inode's stable id, which clients show as its inode number. It follows from that of its folder,
its name and its version, so it is the same at the next loading, even if the folder was renamed. A renamed inode takes
its own along; an equal object that appears at the old name then gets no entry. The same holds while a later version
continues the file under that id, as after an append.
"""

from __future__ import annotations

from msgspec.structs import replace

from pyalluxio import path as paths
from pyalluxio.ids import LINEAGE_ATTRIBUTE, ORIGIN_ATTRIBUTE, STABLE_IDS
from pyalluxio.master.state import intents
from pyalluxio.master.state.inode import NO_TTL, Inode
from pyalluxio.master.state.intents import FORGOTTEN
from pyalluxio.master.state.tx import INODES, LOADED, MOVED_IDS, ReadTx, Tx


def repeats_storage(tx: ReadTx, inode_id: int) -> bool:
    """Return whether an inode exists, and has nothing that its under storage lacks."""
    row = tx.get(LOADED, inode_id)
    return row is not None and row[1]


def stable_id(tx: ReadTx, inode_id: int) -> int:
    """Return the stable id of a loaded inode, and 0 for any other."""
    row = tx.get(LOADED, inode_id)
    return 0 if row is None else row[0]


def inherited_ids(inode: Inode | None) -> set[int]:
    """Return the stable ids that a file has from earlier versions. Under a temporary name it has not replaced them."""
    if inode is None or not inode.xattr or inode.xattr.keys().isdisjoint((ORIGIN_ATTRIBUTE, LINEAGE_ATTRIBUTE)):
        return set()
    own, _, origin = inode.xattr.get(ORIGIN_ATTRIBUTE, b"").partition(b" ")
    values = origin if own == b"%d" % inode.id else b"", inode.xattr.get(LINEAGE_ATTRIBUTE, b"")
    numbers = {int(value) for value in values if value.isdigit() and len(value) < 20}  # any client can write them
    return set() if paths.is_temporary(inode.name) else {number for number in numbers if number in STABLE_IDS}


def reserve_inherited(tx: Tx, before: Inode | None, after: Inode | None) -> None:
    """Keep the inherited ids of a new, changed or deleted inode from being given to another object."""
    old, new = inherited_ids(before), inherited_ids(after)
    for number in sorted(old - new):
        tx.delete(MOVED_IDS, number)
    for number in sorted(new):
        tx.put(MOVED_IDS, number, True)


def has_forgotten(inode: Inode) -> bool:
    """Return whether a directory may lack children that it once had, and that its storage still has."""
    return inode.xattr is not None and FORGOTTEN in inode.xattr and not inode.direct_children_loaded


def put(tx: Tx, inode: Inode) -> None:
    """Write a new or changed inode."""
    before = None if tx.get(LOADED, inode.id) is None else tx.get(INODES, inode.id)
    if before is not None and _lasting(before) != _lasting(inode):
        keep(tx, inode.id)
        if (before.parent_id, before.name) != (inode.parent_id, inode.name) and (number := stable_id(tx, inode.id)):
            tx.put(MOVED_IDS, number, True)
    tx.put(INODES, inode.id, inode)


def put_new(tx: Tx, inode: Inode, parent: Inode) -> None:
    """Write a new inode, and count it in its parent: neither needs a comparison."""
    tx.put(INODES, inode.id, inode)
    tx.put(INODES, parent.id, replace(parent, child_count=parent.child_count + 1))


def keep(tx: Tx, inode_id: int) -> None:
    """Record that an inode has something of its own. Permissions that were set count even if they were the same."""
    if repeats_storage(tx, inode_id):
        tx.put(LOADED, inode_id, (stable_id(tx, inode_id), False))


def remove(tx: Tx, inode_id: int) -> None:
    """Delete the rows of an inode that is gone."""
    if number := stable_id(tx, inode_id):
        tx.delete(LOADED, inode_id)
        tx.delete(MOVED_IDS, number)


def mark(tx: Tx, inode: Inode, parent: Inode, number: int) -> None:
    """Record that an inode was made from the storage's status. Its pin or TTL is from its folder or the request."""
    if inode.is_directory and has_forgotten(parent) and tx.get(LOADED, inode.id) is None:
        put(tx, with_forgotten(inode))  # it may have been here before, with children
    tx.put(LOADED, inode.id, (number, not inode.pinned and inode.ttl_ms == NO_TTL))


def with_forgotten(directory: Inode) -> Inode:
    """Return a copy of a directory for which `has_forgotten` holds. Backups keep that, since it is an attribute."""
    return replace(directory, direct_children_loaded=False, xattr={**(directory.xattr or {}), FORGOTTEN: b"1"})


def _lasting(inode: Inode) -> Inode:
    """Return an inode without what may be lost: access time, intents, and what a folder derives from its children."""
    xattr = inode.xattr and {
        name: value for name, value in inode.xattr.items() if not name.startswith((intents.PREFIX, FORGOTTEN))
    }
    return replace(
        inode,
        last_accessed_ms=0,
        last_modified_ms=0 if inode.is_directory else inode.last_modified_ms,
        child_count=0,
        direct_children_loaded=False,
        xattr=xattr or None,
    )
