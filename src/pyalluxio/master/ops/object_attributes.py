"""Whether a file's extended attributes are those of its object in a bucket; `attributes.AS_OF` records that.

Listings have no attributes, so they are requested when the S3 endpoint first needs them. A program that only replaces
the metadata of an object leaves its content hash as it is, but not its time: a comparison that finds a later time marks
the attributes as outdated. A file that has attributes but no `AS_OF` was written with an older or official server,
which does not store them in the bucket, and keeps them.
"""

from __future__ import annotations

from collections.abc import Mapping

from pyalluxio.journal.entries import PERSISTED, UpdateInodeEntry, XAttrStrategy
from pyalluxio.master.ops.context import OpContext
from pyalluxio.master.state.inode import Inode
from pyalluxio.master.state.tx import INODES
from pyalluxio.ufs import attributes
from pyalluxio.ufs.attributes import AS_OF, WRITTEN

OUTDATED = b"outdated"
TAGS_CHANGED = b"tags changed"  # while the file was being persisted, perhaps with its earlier tags
_NEVER_MS = 1 << 62


def state_of(inode: Inode) -> bytes:
    """Return the value of `AS_OF`; empty if there is none."""
    return inode.xattr.get(AS_OF, b"") if inode.xattr else b""


def is_stored(inode: Inode) -> bool:
    """Return whether an inode is a file that its under storage has."""
    return not inode.is_directory and inode.completed and inode.persistence_state == PERSISTED


def are_unknown(inode: Inode) -> bool:
    """Return whether the attributes of a file were never seen."""
    return not state_of(inode) and not attributes.of_object(inode.xattr)


def are_only_here(inode: Inode) -> bool:
    """Return whether a file has attributes that its bucket may never get."""
    return not state_of(inode) and not are_unknown(inode)


def are_outdated_by(inode: Inode, modified_ms: int | None) -> bool:
    """Return whether an object with this time and the same content may have other attributes by now."""
    return modified_ms is not None and not inode.is_directory and modified_ms > current_upto_ms(inode)


def is_replaced_by(inode: Inode, length_bytes: int, modified_ms: int | None) -> bool:
    """Return whether an object with another ETag is surely another version: a gateway may give HEAD its own ETags."""
    return length_bytes != inode.length_bytes or (modified_ms or 0) > inode.last_modified_ms


def current_upto_ms(inode: Inode) -> int:
    """Return the latest time that a file's object may have for its attributes to be the known ones."""
    state = state_of(inode)
    if state == WRITTEN:
        return inode.last_modified_ms
    return min(int(state), _NEVER_MS) if state.isdigit() and len(state) < 20 else _NEVER_MS


def record(context: OpContext, before: Inode, xattr: Mapping[str, bytes]) -> None:
    """Change extended attributes, unless the file's own have changed since it was `before`."""
    inode = context.tx.get(INODES, before.id)
    if inode is not None and _own(inode) == _own(before):
        changed = {name: value for name, value in xattr.items() if (inode.xattr or {}).get(name, b"") != value}
        if changed:
            state = xattr.get(AS_OF, b"")
            emit = context.emit_from_storage if state.isdigit() or state == OUTDATED else context.emit
            emit(UpdateInodeEntry(id=inode.id, xattr=changed, xattr_update_strategy=XAttrStrategy.UNION_REPLACE))


def _own(inode: Inode) -> tuple[dict[str, bytes], bytes]:
    return attributes.of_object(inode.xattr), state_of(inode)
