"""Delays the upload of a file to a bucket while its name, or that of its new folder, announces a rename.

Checkpoints and the output of jobs are written to such a folder, and published by its rename. A bucket cannot rename:
stored objects would be copied while the job waits, and running uploads would begin again. So the files wait until they
leave that folder. This is the leader's memory only; the next leader persists them at once.

Zarr and rclone do the same with each single file. Its rename follows its close at once, so it waits only for seconds.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterable
from contextlib import AbstractContextManager

from msgspec import Struct

from pyalluxio.journal.entries import PERSISTED
from pyalluxio.master.ops.complete_file import TEMPORARY_FOLDER
from pyalluxio.master.persist.persistence import Persistence
from pyalluxio.master.state import inode_tree
from pyalluxio.master.state.inode import Inode
from pyalluxio.master.state.tx import INODES, ReadTx
from pyalluxio.path import TEMPORARY_FILE, without_mark

FILES_MAX = 10_000
FILE_WAIT_MS = 5_000  # if only the file's own name is temporary
# Their blocks cannot be evicted, and a worker has the only copy.
CACHE_PART_MAX = 0.25


class _Held(Struct, frozen=True, gc=False):
    """movers  the file and the folders above it, up to the temporary one: the rename of each may take it out"""

    until_ms: int
    length_bytes: int
    movers: tuple[int, ...]


class HeldFiles:
    """The files that wait for a rename, within a number and a part of the cache."""

    def __init__(
        self,
        persistence: Persistence,
        read: Callable[[], AbstractContextManager[ReadTx]],
        capacity_bytes: Callable[[], int],
        wait_ms: int,
    ) -> None:
        self._persistence = persistence
        self._read = read
        self._capacity_bytes = capacity_bytes
        self._wait_ms = wait_ms
        self._held: dict[int, _Held] = {}  # the oldest first
        self._by_mover: defaultdict[int, set[int]] = defaultdict(set)
        self._held_bytes = 0

    def add(self, file_id: int, now_ms: int) -> None:
        """Queue a file that was completed in a bucket, at or below a temporary name."""
        self._persistence.add(file_id, self._hold(file_id, now_ms) if self._wait_ms > 0 else 0)

    def moved(self, inode_id: int) -> None:
        """Let the files go that a rename has taken away from their temporary name."""
        if inode_id in self._by_mover:
            with self._read() as tx:
                inode = tx.get(INODES, inode_id)
                if inode is not None and _up_to_temporary_name(inode_tree.ancestors(tx, inode)):
                    return
            self._release_below(inode_id)

    def release(self, file_ids: Iterable[int]) -> None:
        """Let these files go, and the others of their temporary folders, whose rename will copy anyway."""
        for file_id in file_ids:
            if (held := self._held.get(file_id)) is not None:
                self._release_below(held.movers[-1])

    def _hold(self, file_id: int, now_ms: int) -> int:
        """Hold a file if it is to wait, and there is room; return its wait in ms, or 0."""
        while self._held and self._held[oldest := next(iter(self._held))].until_ms <= now_ms:
            self._forget(oldest)
        with self._read() as tx:
            inode = tx.get(INODES, file_id)
            chain = [] if inode is None else inode_tree.ancestors(tx, inode)
        for each in chain:
            if each.persistence_state == PERSISTED:  # or this file, a table's commit, would overtake the earlier ones
                self._release_below(each.id)
        movers = _up_to_temporary_name(chain)
        if inode is None or not movers or file_id in self._held:
            return 0
        room_bytes = self._capacity_bytes() * CACHE_PART_MAX - self._held_bytes
        if len(self._held) >= FILES_MAX or inode.length_bytes > room_bytes:
            self._release_below(movers[-1])  # this file gives the folder to the bucket, so its rename copies anyway
            return 0
        wait_ms = min(self._wait_ms, FILE_WAIT_MS) if movers == (file_id,) else self._wait_ms
        self._held[file_id] = _Held(now_ms + wait_ms, inode.length_bytes, movers)
        self._held_bytes += inode.length_bytes
        for mover in movers:
            self._by_mover[mover].add(file_id)
        return wait_ms

    def _release_below(self, mover: int) -> None:
        for file_id in sorted(self._by_mover.get(mover, ())):
            self._forget(file_id)
            if file_id in self._persistence:
                self._persistence.add(file_id)

    def _forget(self, file_id: int) -> None:
        held = self._held.pop(file_id)
        self._held_bytes -= held.length_bytes
        for mover in held.movers:
            self._by_mover[mover].discard(file_id)
            if not self._by_mover[mover]:
                del self._by_mover[mover]


def _up_to_temporary_name(ancestors: Iterable[Inode]) -> tuple[int, ...]:
    """Return the ids from an inode up to the outermost temporary name that is not stored yet; () if there is none."""
    chain = [each for each in ancestors if each.persistence_state != PERSISTED]
    for depth, each in enumerate(chain):
        if TEMPORARY_FOLDER.search(each.name) if each.is_directory else TEMPORARY_FILE.search(without_mark(each.name)):
            return tuple(below.id for below in reversed(chain[depth:]))
    return ()
