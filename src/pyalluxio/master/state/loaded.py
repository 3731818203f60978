"""Which inodes only repeat their under storage, and so may be forgotten.

The rule: an inode repeats the storage from its `LoadedEntry` until it is written with any other value. `apply` writes
all inodes through `put`, so no operation has to know this, and a new field counts until `_lasting` excuses it. An
operation that only copies news from the storage emits the entry again.

Inodes without that entry stay: those that clients have created, those of older versions, and those from a backup.
"""

from __future__ import annotations

from msgspec.structs import replace

from pyalluxio.master.state import intents
from pyalluxio.master.state.inode import NO_TTL, Inode
from pyalluxio.master.state.intents import FORGOTTEN
from pyalluxio.master.state.tx import INODES, LOADED, ReadTx, Tx


def repeats_storage(tx: ReadTx, inode_id: int) -> bool:
    """Return whether an inode exists, and has nothing that its under storage lacks."""
    return bool(tx.get(LOADED, inode_id))


def has_forgotten(inode: Inode) -> bool:
    """Return whether a directory may lack children that it once had, and that its storage still has."""
    return inode.xattr is not None and FORGOTTEN in inode.xattr and not inode.direct_children_loaded


def put(tx: Tx, inode: Inode) -> None:
    """Write a new or changed inode."""
    before = tx.get(INODES, inode.id)
    if before is not None and _lasting(before) != _lasting(inode) and tx.get(LOADED, inode.id):
        tx.put(LOADED, inode.id, False)
    tx.put(INODES, inode.id, inode)


def mark(tx: Tx, inode: Inode, parent: Inode) -> None:
    """Record that an inode was made from the storage's status. Its pin or TTL is from its folder or the request."""
    if inode.is_directory and has_forgotten(parent) and tx.get(LOADED, inode.id) is None:
        put(tx, with_forgotten(inode))  # it may have been here before, with children
    tx.put(LOADED, inode.id, not inode.pinned and inode.ttl_ms == NO_TTL)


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
