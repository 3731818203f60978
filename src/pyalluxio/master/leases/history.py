"""What the journal remembers about objects that never had an inode. Pure.

A leader knows what it has lent and claimed, but three decisions reach further back than its own leadership:

- An object keeps the permissions with which it was read, also when its folder gets a new default ACL. The worker that
  has read it may have been down since an earlier leader. So the journal has the trees that were ever *lent*.
- In an outage, the bucket cannot confirm the objects of a worker that has missed claims, as after a power cut. They may
  be served unless the cluster has deleted or renamed them. So the journal has the paths that were *removed* from lent
  trees. A replaced object needs no record, since its successor has an inode.
- While a worker is away, the leader and other workers may show readers newer versions than it has. So the journal has
  the lent trees that were *bypassed*: listed, lent again or found to lack a path after a worker came or went, or after
  a fail-over. Each has a rising number. A worker that returns learns which ones it has missed, and serves nothing there
  until the bucket has confirmed it.

The first two are `tree_marks` of the mount point, and end with their mount. The third is an attribute of the root. All
are small. If they cover too much, that costs a listing in the first case, and a read during an outage in the others.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Sequence
from posixpath import commonpath

from msgspec import msgpack

from pyalluxio import path as paths
from pyalluxio.ids import ROOT_INODE_ID, SEQUENCE_MAX, sequence_number
from pyalluxio.journal.entries import DeleteFileEntry, Entry, RenameEntry, UpdateInodeEntry, XAttrStrategy
from pyalluxio.master.state import tree_marks
from pyalluxio.master.state.inode import Inode
from pyalluxio.master.state.inode_tree import inode_at, lookup
from pyalluxio.master.state.intents import BYPASSED_TREES, LENT_TREES, REMOVED_TREES
from pyalluxio.master.state.loaded import has_forgotten
from pyalluxio.master.state.mount_table import MountTable
from pyalluxio.master.state.tx import INODES, MOUNTS, ReadTx
from pyalluxio.runtime.bounded_map import BoundedMap

MOUNTS_MAX = 1000

_decode_bypassed = msgpack.Decoder(list[tuple[int, str]]).decode


class History:
    """That of one leadership. The caller emits the entries that the methods return."""

    def __init__(self) -> None:
        # By mount point: the lent trees that this leader has not watched from their first lease on.
        self._unwatched: BoundedMap[int, list[str]] = BoundedMap(MOUNTS_MAX)
        # By mount point: the trees that were lent when a worker last came or went, unless they were bypassed since.
        self._unmarked: BoundedMap[int, list[str]] = BoundedMap(MOUNTS_MAX)
        self._absence_count = 0

    def unmarked_around(self, tx: ReadTx, path: str, absence_count: int) -> list[str]:
        """Return the trees to record as bypassed before an answer of the bucket is shown; call it before `lending`."""
        if absence_count != self._absence_count:
            self._absence_count = absence_count
            self._unmarked.clear()
        for mount_point, _ in _by_mount_point(tx, [path]):
            if mount_point.id not in self._unmarked:
                self._unmarked[mount_point.id] = tree_marks.stored_in(mount_point, LENT_TREES)
            return tree_marks.overlapping(self._unmarked[mount_point.id], path)
        return []

    def marked(self, tops: Sequence[str], absence_count: int) -> None:
        """Note that the `bypass_entry` of some trees is committed."""
        for unmarked in self._unmarked.values() if absence_count == self._absence_count else ():
            unmarked[:] = [top for top in unmarked if top not in tops]

    def lending(self, tx: ReadTx, folders: Iterable[str]) -> list[UpdateInodeEntry]:
        """Return the entries that have to be committed before workers get leases of some folders."""
        entries = []
        for mount_point, inside in _by_mount_point(tx, folders):
            self._unwatched_in(mount_point)  # before it changes
            entries += _adding(mount_point, LENT_TREES, inside)
        return entries

    def removing(self, tx: ReadTx, batch: Sequence[Entry]) -> list[UpdateInodeEntry]:
        """Return the entries that have to follow the deletions and renames in a batch, which `tx` has applied."""
        removed = {
            entry.path: entry
            for entry in batch
            if isinstance(entry, (DeleteFileEntry, RenameEntry)) and entry.path and not paths.is_temporary(entry.path)
        }
        entries = []
        for mount_point, inside in _by_mount_point(tx, removed):
            if not (lent := tree_marks.stored_in(mount_point, LENT_TREES)):
                continue
            highest = (path for path in inside if _is_folder(removed[path]) or paths.parent(path) not in removed)
            concerned = [path for path in highest if tree_marks.overlapping(lent, path)]
            # A folder takes along the objects that were read in it.
            targets = [
                entry.new_path
                for entry in map(removed.__getitem__, concerned)
                if isinstance(entry, RenameEntry) and entry.new_path and _is_folder(entry)
            ]
            for target in targets:
                self._unwatched[mount_point.id] = tree_marks.including(self._unwatched_in(mount_point), target)
            entries += [*_adding(mount_point, REMOVED_TREES, concerned), *_adding(mount_point, LENT_TREES, targets)]
        return entries

    def unwatched_around(self, tx: ReadTx, folder: str, unheard: Sequence[str]) -> list[str]:
        """Return the trees at, above or below a folder in which objects may have been read that no worker will name.

        unheard  the trees for which that has become so under this leader; they may reach beyond the lent ones
        """
        for mount_point, _ in _by_mount_point(tx, [folder]):
            lent = tree_marks.stored_in(mount_point, LENT_TREES)
            both = (max(top, each, key=len) for each in unheard for top in tree_marks.overlapping(lent, each))
            return tree_marks.overlapping([*self._unwatched_in(mount_point), *both], folder)
        return []

    def _unwatched_in(self, mount_point: Inode) -> list[str]:
        if mount_point.id not in self._unwatched:
            self._unwatched[mount_point.id] = tree_marks.stored_in(mount_point, LENT_TREES)
        return self._unwatched[mount_point.id]


def removal_of_missing(tx: ReadTx, path: str) -> list[UpdateInodeEntry]:
    """Return the entries for a deletion that has found nothing: an absent worker may still have an older object."""
    return [entry for top, inside in _by_mount_point(tx, [path]) for entry in _adding(top, REMOVED_TREES, inside)]


def bypassed_trees(tx: ReadTx) -> list[tuple[int, str]]:
    """Return their numbers and tops, the oldest first."""
    root = tx.get(INODES, ROOT_INODE_ID)
    stored = root.xattr.get(BYPASSED_TREES) if root is not None and root.xattr else None
    return _decode_bypassed(stored) if stored else []


def bypass_entry(tx: ReadTx, tops: Iterable[str], now_ms: int) -> UpdateInodeEntry:
    """The time keeps the numbers rising after the restore of a backup. The oldest trees are merged to make room."""
    marks = bypassed_trees(tx)
    number = max(now_ms, marks[-1][0] + 1 if marks else 0)
    for top in tops:
        marks = [*(mark for mark in marks if not paths.has_prefix(mark[1], top)), (number, top)]
    while len(marks) > 1 and len(msgpack.encode(marks)) > tree_marks.BYTES_MAX:
        marks[:2] = [(marks[1][0], commonpath([marks[0][1], marks[1][1]]))]
    xattr = {BYPASSED_TREES: msgpack.encode(marks)}
    return UpdateInodeEntry(id=ROOT_INODE_ID, xattr=xattr, xattr_update_strategy=XAttrStrategy.UNION_REPLACE)


def was_never_removed(tx: ReadTx, path: str) -> bool:
    """Return whether a path is in a lent tree, and no leader has deleted or renamed it since that was lent.

    The inode of a later version may also have been forgotten. Raises InvalidPath: the path leads through a file.
    """
    return not has_forgotten(lookup(tx, path).deepest) and any(
        tree_marks.contains(tree_marks.stored_in(mount_point, LENT_TREES), path)
        and not tree_marks.contains(tree_marks.stored_in(mount_point, REMOVED_TREES), path)
        for mount_point, _ in _by_mount_point(tx, [path])
    )


def _is_folder(entry: DeleteFileEntry | RenameEntry) -> bool:
    return sequence_number(entry.id) != SEQUENCE_MAX


def _by_mount_point(tx: ReadTx, some_paths: Iterable[str]) -> list[tuple[Inode, list[str]]]:
    groups = defaultdict[str, list[str]](list)
    for path in some_paths:
        mounts = (tx.get(MOUNTS, 0) or MountTable()).mounts
        groups[next((above for above in paths.upwards(path) if above in mounts), paths.ROOT)].append(path)
    return [(inode, inside) for top, inside in groups.items() if (inode := inode_at(tx, top)) is not None]


def _adding(mount_point: Inode, attribute: str, added: Iterable[str]) -> list[UpdateInodeEntry]:
    stored = tops = tree_marks.stored_in(mount_point, attribute)
    for path in added:
        tops = tree_marks.including(tops, path)
    return [] if tops == stored else [tree_marks.entry_of(mount_point.id, attribute, tops)]
