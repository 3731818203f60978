"""Finds the paths whose leased answers a batch makes wrong, by comparing its state with the committed one.

No operation has to declare anything, and a new field of files counts as a change until it is excused here.
"""

from __future__ import annotations

from collections.abc import Container, Sequence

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
from pyalluxio.master.ops.create_directory import CreateDirectoryRequest
from pyalluxio.master.ops.intents import decode, unfinished
from pyalluxio.master.state import intents, loaded
from pyalluxio.master.state.inode import Inode
from pyalluxio.master.state.inode_tree import inode_at, path_of
from pyalluxio.master.state.tx import INODES, MOUNTS, ReadTx, WriteTx
from pyalluxio.path import ROOT, parent, upwards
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
    return changed | _changed_trees(committed, batch, entries, holders)


def _changed_trees(
    committed: ReadTx, batch: WriteTx, entries: Sequence[Entry], holders: Container[int]
) -> dict[str, bool]:
    changed: dict[str, bool] = {}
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


def claimed_paths(
    committed: ReadTx, batch: WriteTx, entries: Sequence[Entry], holders: Container[int]
) -> tuple[dict[str, bool], list[str]]:
    """Return the paths that no worker may own after a batch, and whether each is a tree; and the files that it loads.

    An intent or a publication is journaled before a storage is changed, so its paths are claimed before that.
    """
    claimed = _changed_trees(committed, batch, entries, holders)
    loaded_files = []
    forgotten = {entry.id for entry in entries if type(entry) is ForgetEntry}

    def add(path: str, is_tree: bool) -> None:
        claimed[path] = is_tree or claimed.get(path, False)

    for inode_id in batch.changed_inodes():
        old = committed.get(INODES, inode_id)
        new = batch.get(INODES, inode_id)
        if old is not None and inode_id not in forgotten and _differs_for_objects(old, new):
            add(path_of(committed, old), old.is_directory)
        if new is None or (old is not None and (old.parent_id, old.name) == (new.parent_id, new.name)):
            continue
        # A created or moved inode claims its new path, and waits for that. A loaded one changes no answer.
        if old is not None or not loaded.repeats_storage(batch, inode_id):
            add(path_of(batch, new), new.is_directory)
        elif not new.is_directory:
            loaded_files.append(path_of(batch, new))
    for entry in entries:
        if type(entry) is PublicationEntry:
            add(entry.path, False)
        elif type(entry) is UpdateInodeEntry and entry.xattr and entry.creation_time_ms is not None:
            for value in (value for name, value in entry.xattr.items() if name.startswith(intents.PREFIX)):
                named = _paths_of_intent(value)
                inodes = [inode for path in named if (inode := inode_at(batch, path)) is not None]
                is_tree = not inodes or (any(inode.is_directory for inode in inodes) and not _is_marker(batch, value))
                for path in named:
                    add(path, is_tree)
    return claimed, loaded_files


def with_folder_names(claimed: dict[str, bool]) -> dict[str, bool]:
    """Add the names of the folders above. A worker's page may lack one that another program has just created."""
    return {above: False for path in claimed for above in upwards(path) if above != ROOT} | claimed


def removed_trees(committed: ReadTx, batch: WriteTx, claimed: dict[str, bool]) -> list[str]:
    """Return the highest of the claimed folders that a batch deletes, unmounts or moves away."""
    trees = (path for path, is_tree in claimed.items() if is_tree)
    removed = {path for path in trees if inode_at(committed, path) and not inode_at(batch, path)}
    return sorted(path for path in removed if parent(path) not in removed)


def _differs_for_objects(old: Inode, new: Inode | None) -> bool:
    """Of a folder, only that counts which its objects inherit. So a writer in it does not affect their owners."""
    if new is None or not old.is_directory:
        return _differs(old, new)
    return (_identity(old), old.pinned, old.ttl_ms) != (_identity(new), new.pinned, new.ttl_ms)


def unsettled_paths(tx: ReadTx) -> list[str]:
    """Return the paths at which unfinished intents may change a storage without a further entry."""
    return [path for *_, value in unfinished(tx) for path in _paths_of_intent(value)]


def _is_marker(tx: ReadTx, intent: bytes) -> bool:
    """Return whether an intent only writes the marker of an existing folder, which changes no object in it."""
    try:
        request = decode(intent).request
    except Internal:
        return False
    return isinstance(request, CreateDirectoryRequest) and inode_at(tx, request.path) is not None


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
    before = intents.visible(old.xattr) or {}
    after = intents.visible(new.xattr) or {}
    names = {name for name in before.keys() | after.keys() if before.get(name) != after.get(name)}
    if (
        object_attributes.is_stored(old)
        and object_attributes.are_unknown(old)
        and object_attributes.state_of(new).isdigit()
    ):
        # They were read from the bucket for the first time. Callers that need them have not been answered so far.
        return not names <= {AS_OF, *OF_OBJECT}
    return bool(names) or object_attributes.state_of(old) != object_attributes.state_of(new)
