"""Finds the paths whose leased answers a batch makes wrong, by comparing its state with the committed one.

No operation has to declare anything, and a new field of files counts as a change until it is excused here.
"""

from __future__ import annotations

from collections.abc import Container, Mapping, Sequence

from msgspec.structs import replace

from pyalluxio.errors import Internal
from pyalluxio.journal.entries import (
    Entry,
    ForgetEntry,
    LeaseEntry,
    PathPropertiesEntry,
    PublicationEntry,
    RemovePathPropertiesEntry,
    UpdateInodeEntry,
)
from pyalluxio.master.ops import object_attributes
from pyalluxio.master.ops.intents import decode, unfinished
from pyalluxio.master.state import intents, loaded
from pyalluxio.master.state.inode import Inode
from pyalluxio.master.state.inode_tree import path_of
from pyalluxio.master.state.tx import INODES, MOUNTS, ReadTx, WriteTx
from pyalluxio.path import ROOT
from pyalluxio.ufs.attributes import AS_OF, OF_OBJECT

OF_PROPERTIES = (PathPropertiesEntry, RemovePathPropertiesEntry)
_OF_TREES = (*OF_PROPERTIES, LeaseEntry)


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


def touched_paths(
    committed: ReadTx, batch: WriteTx, entries: Sequence[Entry], changed: Mapping[str, bool]
) -> dict[str, bool]:
    """Return the paths whose tickets end: all that a batch changes or creates, except by loading and forgetting.

    An intent and a publication are journaled before a storage is changed, so that happens only where no ticket counts.

    changed  the result of `changed_paths`
    """
    touched = dict(changed)
    for entry in entries:
        if type(entry) is ForgetEntry and (old := committed.get(INODES, entry.id)) is not None:
            touched.pop(path_of(committed, old), None)
    for inode_id in batch.changed_inodes():
        old, new = committed.get(INODES, inode_id), batch.get(INODES, inode_id)
        if new is None or (old is None and loaded.repeats_storage(batch, inode_id)):
            continue
        if old is None or (old.parent_id, old.name) != (new.parent_id, new.name):
            path = path_of(batch, new)
            touched[path] = new.is_directory or touched.get(path, False)
    for entry in entries:
        if isinstance(entry, _OF_TREES) and entry.path in changed:  # even if this batch forgets that path
            touched[entry.path] = True
        elif type(entry) is PublicationEntry:
            touched.setdefault(entry.path, False)
        elif type(entry) is UpdateInodeEntry and entry.xattr and entry.creation_time_ms is not None:
            begun = (value for name, value in entry.xattr.items() if name.startswith(intents.PREFIX))
            touched |= {path: True for value in begun for path in _paths_of_intent(value)}
    return touched


def unsettled_paths(tx: ReadTx) -> list[str]:
    """Return the paths at which unfinished intents may change a storage without a further entry."""
    return [path for *_, value in unfinished(tx) for path in _paths_of_intent(value)]


def _paths_of_intent(value: bytes) -> Sequence[str]:
    try:
        return decode(value).paths
    except Internal:
        return (ROOT,)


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
