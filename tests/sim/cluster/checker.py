"""What must hold for data: every read is checked when it returns, and the stored bytes after every step.

The rules compare what clients were promised (`history.py`) with the bytes that are really in the bucket and on the
workers' disks. The committed namespace only says which blocks make up a file, and whether it counts as persisted.
"""

from __future__ import annotations

import operator
from collections.abc import Iterator, Sequence
from functools import cache
from typing import TYPE_CHECKING, Any

from pyalluxio import path as paths
from pyalluxio.journal.entries import LOST, PERSISTED
from pyalluxio.master.state.inode import Inode
from pyalluxio.master.state.inode_tree import path_of
from pyalluxio.master.state.tx import INODES, PUBLICATIONS
from pyalluxio.ufs.reserved_paths import overflow_path
from pyalluxio.wire.key_folders import is_passed_part
from tests.sim.checker import Checker, check
from tests.sim.cluster.history import ABSENT, Change, Content, Outcome
from tests.sim.cluster.workload import PATHS, key_of
from tests.sim.disk import SimStore

if TYPE_CHECKING:
    from tests.sim.cluster.cluster import Cluster

WHOLE_VERSION = "check: a read returns one version that its path may have"
TRUE_ABSENCE = "check: a missing file may be missing"
EXCLUSIVE = "check: a file is only created where there may be none"
REPLACED_ONCE = "check: a conditional write replaces the file that it names"
SURVIVES = "check: acknowledged data is where its write type promises"
ONLY_COPY = "check: the only copy of a block stays"
OLDER_STAYS = "check: an object is only deleted with its file"
MOVED_FIRST = "check: a moved file is at its target before its source is deleted"
TRULY_LOST = "check: a file is only LOST with its worker"
HAS_METADATA = "check: an object that the cluster stores has its metadata"
STAYS_DELETED = "check: a deleted file leaves no object"
CHECKS = (
    STAYS_DELETED,
    HAS_METADATA,
    TRULY_LOST,
    WHOLE_VERSION,
    TRUE_ABSENCE,
    EXCLUSIVE,
    REPLACED_ONCE,
    SURVIVES,
    ONLY_COPY,
    OLDER_STAYS,
    MOVED_FIRST,
)
ADOPTED = "done: the object of a failed write gets its file"
CACHE_ONLY = ("MUST_CACHE", "TRY_CACHE")

# The offset, the number of bytes that were requested (None: all), and those that were returned.
Piece = tuple[int, int | None, bytes]


class QuorumChecker(Checker):
    """The checks of the journal; it also passes each newly committed state on."""

    _sim: Cluster

    def _follow(self, index: int, store: SimStore, changes: dict[str, dict[Any, Any]]) -> None:
        if INODES.name in changes:
            self._sim.data_checker.committed(store, settles=PUBLICATIONS.name in changes)


class DataChecker:
    """Knows the committed files by their paths, and the blocks that faults have destroyed."""

    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster
        self._history = cluster.history
        self.inodes: dict[str, Inode] = {}
        self.destroyed: set[int] = set()
        # The blocks whose rows a worker still had when their paths got inodes, with the leadership that claimed them.
        self.claimed_rows: dict[int, int | None] = {}
        self.is_due = False  # the last step has changed something that `check_data` looks at
        self._replaced: dict[int, bytes] = {}  # by file id, the content that has replaced it
        self._cached: dict[int, bytes] = {}  # by file id; complete files never change
        self._held: dict[str, bytes | None] = {}  # by path, what it had after the last step
        self._objects: dict[str, bytes | None] = {}
        self._equal = cache(operator.eq)  # the same long contents are compared after most steps
        self._lost: set[tuple[int, str]] = set()  # file ids and paths: a rename under way moves the older version

    def inode(self, path: str) -> Inode | None:
        return self.inodes.get(path)

    def committed(self, store: SimStore, *, settles: bool) -> None:
        """settles  the commit has changed a publication"""
        view = store.read()
        before, self.inodes = self.inodes, {path_of(view, inode): inode for _, inode in view.scan(INODES)}
        known_ids = {inode.id for inode in before.values()}
        for path in sorted(before.keys() | self.inodes.keys()):
            if (state := _state(self.inodes.get(path))) != _state(before.get(path)):
                self._cluster.trace("master", f"{path}: {state}")
                self.is_due = True
                if path not in before:
                    self._note_rows(path)
                if path in PATHS and path in self.inodes and self.inodes[path].id not in known_ids:
                    self._check_new_file(path, before.get(path), settles=settles)

    def _note_rows(self, path: str) -> None:
        master = self._cluster.serving_master()
        for worker in self._cluster.workers.values():
            if worker.blocks is not None and worker.is_ready and (row := worker.catalog.get(path)) is not None:
                self.claimed_rows[row.block_id] = master and master.recalls.ledger.leadership

    def _check_new_file(self, path: str, before: Inode | None, *, settles: bool) -> None:
        """A file that is complete and persisted from its start was loaded from the bucket.

        That is right for a write that was not acknowledged, if its publication gives the file its attributes.
        """
        self._cluster.count(HAS_METADATA)
        inode, key = self.inodes[path], key_of(path)
        if not inode.completed or inode.persistence_state != PERSISTED:
            return
        is_reverted = before is not None and before.persistence_state == LOST
        stored = Content(self._cluster.bucket.content(key), True)
        is_foreign = any(
            each.kind == "foreign" and (each.path == path or each.content == stored)
            for changes in self._history.changes.values()
            for each in changes
        )
        if not (is_reverted or is_foreign):
            check(settles, f"the cluster has stored {path} without its metadata, and loads it now")
            self._cluster.count(ADOPTED)
            self.read("the leader", path, self._cluster.now_s, [(0, None, stored.data or b"")])

    # --- answers -----------------------------------------------------------------------------------------------------

    def read(self, client: str, path: str, began_s: float, pieces: Sequence[Piece]) -> None:
        """All pieces from one open file belong to one version, which the path may have had since it was opened."""
        self._cluster.count(WHOLE_VERSION)
        allowed = self._history.contents(path, began_s)
        if not any(each.data is not None and _has_all(each.data, pieces) for each in allowed):
            names = self._history.names
            found = [name for data, name in names.items() if _has_all(data, pieces)]
            what = " or ".join(found) or "a mix of versions, or bytes that were never written,"
            check(False, f"{client} has read {what} from {path}, which has {self._history.describe(allowed)}")

    def missed(self, client: str, path: str, began_s: float) -> None:
        self._cluster.count(TRUE_ABSENCE)
        allowed = self._history.contents(path, began_s)
        check(ABSENT in allowed, f"{client} does not find {path}, which has {self._history.describe(allowed)}")

    def created(self, change: Change) -> None:
        """A write without `overwrite` has succeeded."""
        self._cluster.count(EXCLUSIVE)
        allowed = self._history.contents(change.path, change.begin_s)
        check(ABSENT in allowed, f"{change.path} was created, but had one of {self._history.describe(allowed)}")

    def replaced(self, path: str, file_id: int, data: bytes) -> None:
        """A conditional write has succeeded. If two replace the same file, what the first one appended is lost."""
        self._cluster.count(REPLACED_ONCE)
        first, name = self._replaced.setdefault(file_id, data), self._history.name
        check(first is data, f"{name(first)} and {name(data)} have both replaced file {file_id} at {path}")

    def hidden_by_lost_file(self, path: str) -> bytes | None:
        """Return the stored version that a LOST file has overwritten; it is the last one that can be read."""
        inode = self.inode(path)
        stored = self._cluster.bucket.content(key_of(path))
        return stored if inode is not None and inode.persistence_state == LOST and self._was_promised(stored) else None

    def may_be_half_deleted(self, path: str) -> bool:
        """Return whether a call that deletes the path's object has failed: the bucket may have deleted it anyway."""
        failed = (each for each in self._current(path) if each.outcome is Outcome.UNKNOWN and each.kind != "start")
        return any(each.content == ABSENT or each.kind in CACHE_ONLY for each in failed)

    def deleted(self, change: Change, last_stored: bytes | None) -> None:
        """A deletion has succeeded. `last_stored` is what `hidden_by_lost_file` returned before it began."""
        if last_stored is not None and not self._has_other_changes(change.path, change):
            name = self._history.name(last_stored)
            is_kept = self._cluster.bucket.content(key_of(change.path)) == last_stored
            check(is_kept, f"deleting the lost file {change.path} has deleted {name}, its last good version")

    def check_left_object(self, path: str) -> None:
        """A path of a settled cluster has no file. Its key may only have what a sync would be right to load."""
        self._cluster.count(STAYS_DELETED)
        stored = self._cluster.bucket.content(key_of(path))
        allowed = {each.data for each in self._history.contents(path, self._cluster.now_s)}
        check(stored is None or stored in allowed, f"{self._history.name(stored)} is back at the deleted {path}")

    # --- after a step ------------------------------------------------------------------------------------------------

    def check_data(self) -> None:
        self.is_due = False
        for path, inode in self.inodes.items():
            if inode.persistence_state == LOST:
                self._check_loss(path, inode)
            elif is_only_cached(inode) and not paths.is_temporary(path) and not is_passed_part(inode.xattr):
                self._cluster.count(ONLY_COPY)
                gone = [block_id for block_id in self.missing_blocks(inode) if block_id not in self.destroyed]
                check(not gone, f"{path} is not persisted, and the only copy of its blocks {gone} is gone")
        for path in PATHS:
            self._check_path(path)

    def _check_loss(self, path: str, inode: Inode) -> None:
        if (inode.id, path) in self._lost:
            return
        self._lost.add((inode.id, path))
        self._cluster.count(TRULY_LOST)
        is_excused = not self.destroyed.isdisjoint(inode.block_ids)
        check(is_excused, f"{path} is LOST, although its workers have kept their disks and were reachable")
        if path in PATHS and (stored := self._cluster.bucket.content(key_of(path))) is not None:
            # The older version becomes readable again. That may take a while, so this change has no end yet.
            self._history.begin(path, "revert", Content(stored, True), outcome=Outcome.UNANNOUNCED)

    def _check_path(self, path: str) -> None:
        cluster, history, now_s = self._cluster, self._history, self._cluster.now_s
        inode, stored = self.inode(path), cluster.bucket.content(key_of(path))
        is_cached = inode is not None and is_only_cached(inode)
        cached = self._content_of(inode) if inode is not None and is_cached else None
        held = cached if is_cached else stored
        # An object that a late request brings back after its file has left is not the path's content.
        held_before = self._held.get(path)
        self._held[path] = held if (held_before is not None if inode is None else inode.completed) else None
        stored_before, self._objects[path] = self._objects.get(path), stored
        allowed = history.contents(path, now_s)
        if stored is None and stored_before is not None:
            self._check_deleted_object(path, stored_before, allowed)
        if is_cached and cached is None:
            return  # a fault has destroyed it, or `check_data` would have failed
        if ABSENT in allowed:
            if held is None and held_before is not None:
                self._check_departure(path, held_before)
            return
        cluster.count(SURVIVES)
        equal = self._equal
        if any(equal(each.data, stored) or (equal(each.data, cached) and not each.is_stored) for each in allowed):
            return
        # A file that only the cache is to have replaces a stored one in two steps, with a journaled intent.
        is_replaced = any(each.kind in CACHE_ONLY and each.outcome is Outcome.UNKNOWN for each in self._current(path))
        check(
            is_replaced and held is None,
            f"{path} must have one of {history.describe(allowed)}; "
            f"the bucket has {history.name(stored)}, and only the cache has {history.name(cached)}",
        )

    def _check_deleted_object(self, path: str, data: bytes, allowed: set[Content]) -> None:
        """A stored version stays until its file is deleted, or a newer version is stored or is never going to be."""
        self._cluster.count(OLDER_STAYS)
        is_wanted = ABSENT in allowed or any(each.kind in CACHE_ONLY for each in self._current(path))
        # Its file was deleted before, unless that has been written again.
        written = [each.content for each in self._current(path) if each.outcome is Outcome.ACKNOWLEDGED]
        is_late = self._cluster.bucket.came_back.get(key_of(path)) == data and not any(
            each is not None and each.data == data for each in written
        )
        check(
            is_wanted or is_late or not self._was_promised(data),
            f"the object of {path}, {self._history.name(data)}, was deleted before a newer version was stored",
        )

    def _check_departure(self, path: str, data: bytes) -> None:
        """A path has lost its content. If only renames and moves can be the reason, their target must have it."""
        current = self._current(path)
        moves = [each for each in current if each.target]
        if not moves or any(each.content == ABSENT or each.kind in CACHE_ONLY for each in current if not each.target):
            return
        if not self._was_promised(data) or any(self._has_other_changes(move.target, move) for move in moves):
            return
        self._cluster.count(MOVED_FIRST)
        for move in moves:
            inode = self.inode(move.target)
            if self._cluster.bucket.content(key_of(move.target)) == data:
                return
            if move.kind != "move" and inode is not None and is_only_cached(inode):
                return
        check(False, f"{self._history.name(data)} has left {path}, and is not stored at {moves[-1].target}")

    # --- parts -------------------------------------------------------------------------------------------------------

    def _current(self, path: str) -> list[Change]:
        return self._history.candidates(path, self._cluster.now_s, self._cluster.now_s)

    def _has_other_changes(self, path: str, change: Change) -> bool:
        """Return whether another operation may have changed a path since a change began."""
        return any(
            each.begin_s != change.begin_s and each.end_s >= change.begin_s and each.kind != "revert"
            for each in self._history.candidates(path, change.begin_s, self._cluster.now_s)
        )

    def _was_promised(self, data: bytes | None) -> bool:
        """Return whether a client was told that this version is written, and no copy of it has failed."""
        changes = [each for changes in self._history.changes.values() for each in changes]
        return any(
            each.outcome is Outcome.ACKNOWLEDGED and each.content is not None and each.content.data == data
            for each in changes
            if data
        )

    def missing_blocks(self, inode: Inode) -> list[int]:
        return [block_id for block_id in inode.block_ids if next(self._places(block_id), None) is None]

    def _places(self, block_id: int) -> Iterator[Any]:
        """Yield the disks that have a block intact, and the key of its object if it has overflowed into the bucket."""
        disks, damage = self._cluster.disks.by_host.values(), self._cluster.damage
        yield from (disk for disk in disks if block_id in disk.block_ids() and damage.is_intact(disk, block_id))
        keys = (overflow_path(root, block_id) for root in ("main", "far", "team"))
        yield from (key for key in keys if key in self._cluster.bucket.objects)

    def _content_of(self, inode: Inode) -> bytes | None:
        if self.missing_blocks(inode):
            return None
        if inode.id not in self._cached:
            places = [(block_id, next(self._places(block_id))) for block_id in inode.block_ids]
            self._cached[inode.id] = b"".join(
                self._cluster.bucket.objects[place].data if isinstance(place, str) else place.block(block_id)
                for block_id, place in places
            )
        return self._cached[inode.id]


def is_only_cached(inode: Inode) -> bool:
    return inode.completed and inode.persistence_state != PERSISTED


def _has_all(data: bytes, pieces: Sequence[Piece]) -> bool:
    return all(data[offset : None if count is None else offset + count] == got for offset, count, got in pieces)


def _state(inode: Inode | None) -> str:
    if inode is None or inode.is_directory:
        return "absent" if inode is None else "directory"
    length = f"{inode.length_bytes} bytes" if inode.completed else "incomplete"
    return f"file {inode.id}, {length}, {inode.persistence_state}"
