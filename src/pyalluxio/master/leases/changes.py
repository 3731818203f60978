"""Finds the paths whose leased answers a batch makes wrong, by comparing its state with the committed one.

No operation has to declare anything, and a new field of files counts as a change until it is excused here.
"""

from __future__ import annotations

from collections.abc import Container, Sequence

from msgspec.structs import replace

from pyalluxio.journal.entries import Entry, LeaseEntry, PathPropertiesEntry, RemovePathPropertiesEntry
from pyalluxio.master.ops import object_attributes
from pyalluxio.master.state import intents
from pyalluxio.master.state.inode import Inode
from pyalluxio.master.state.inode_tree import path_of
from pyalluxio.master.state.tx import INODES, MOUNTS, ReadTx, WriteTx
from pyalluxio.ufs.attributes import AS_OF, OF_OBJECT

OF_PROPERTIES = (PathPropertiesEntry, RemovePathPropertiesEntry)


def changed_paths(
    committed: ReadTx, batch: WriteTx, entries: Sequence[Entry], holders: Container[int]
) -> dict[str, bool]:
    """Return the committed paths to recall, and whether each may be a folder; `holders` have not ended."""
    changed: dict[str, bool] = {}
    for inode_id in batch.changed_inodes():
        old = committed.get(INODES, inode_id)
        if old is not None and (old.is_directory or old.completed) and _differs(old, batch.get(INODES, inode_id)):
            changed[path_of(committed, old)] = old.is_directory
    tables = committed.get(MOUNTS, 0), batch.get(MOUNTS, 0)
    if tables[0] is not tables[1]:
        before, after = ({} if table is None else table.mounts for table in tables)
        changed |= {path: True for path in before.keys() | after.keys() if before.get(path) != after.get(path)}
    for entry in entries:
        if isinstance(entry, OF_PROPERTIES) or (
            isinstance(entry, LeaseEntry) and not entry.is_held and entry.holder in holders
        ):
            changed[entry.path] = True
    return changed


def _differs(old: Inode, new: Inode | None) -> bool:
    """Return whether a change needs a recall. The others reach the holders soon after the commit."""
    if new is None or (old.xattr is not new.xattr and _have_other_attributes(old, new)):
        return True
    if old.is_directory:
        return _identity(old) != _identity(new)
    return old != replace(
        new,
        xattr=old.xattr,
        last_accessed_ms=old.last_accessed_ms,
        persist_job_id=old.persist_job_id,
        temp_ufs_path=old.temp_ufs_path,
    )


def _identity(folder: Inode) -> object:
    return folder.parent_id, folder.name, folder.acl, folder.default_acl


def _have_other_attributes(old: Inode, new: Inode) -> bool:
    before, after = intents.visible(old.xattr) or {}, intents.visible(new.xattr) or {}
    names = {name for name in before.keys() | after.keys() if before.get(name) != after.get(name)}
    if (
        object_attributes.is_stored(old)
        and object_attributes.are_unknown(old)
        and object_attributes.state_of(new).isdigit()
    ):
        # They were read from the bucket for the first time. Callers that need them have not been answered so far.
        return not names <= {AS_OF, *OF_OBJECT}
    return bool(names) or object_attributes.state_of(old) != object_attributes.state_of(new)
