"""Allocates ids: a container for each file, and one container for the directories.

The journal has limits, not the allocated numbers, so these are in the leader's memory: a new leader starts at the
journaled limit, and takes a new container for directories. An aborted batch only skips ids.

A restored backup or a forced quorum lacks the latest limits, but workers still have blocks with those ids. A new file
with such an id would show the old content. Workers can use a billion ids a day, so no fixed gap is wide enough:

1. Each period of containers begins with a spare zone, which normal operation skips.
2. A recovered journal continues in a spare zone, which is unused however far the lost journal had got.
3. Each worker reports its highest container before it gets new ones. If that is beyond the limit, the leader skips it.
"""

from __future__ import annotations

from collections.abc import Callable

from pyalluxio.errors import InvariantViolated
from pyalluxio.ids import SEQUENCE_MAX, block_id, container_id, file_id
from pyalluxio.journal.entries import (
    BlockContainerIdGeneratorEntry,
    Entry,
    InodeDirectoryIdGeneratorEntry,
)
from pyalluxio.master.state.tx import CONTAINER_LIMIT, COUNTERS, DIRECTORY_CONTAINER, DIRECTORY_SEQUENCE, INODES, ReadTx
from pyalluxio.runtime.bounded_map import BoundedMap

CONTAINER_RESERVATION = 1000
HANDED_OVER_MAX = 20_000
PERIOD_CONTAINERS, SPARE_CONTAINERS = 1 << 27, 1 << 24
# The margin for ids that no worker reports, such as the leader's own. There are enough for three hundred recoveries.
SKIPPED_CONTAINERS = 1 << 28

# Takes the path of a file and a function that draws a new container, or None; returns an unused one of those drawn.
ChooseContainer = Callable[[str, Callable[[], int | None]], int | None]


def spare_zone_after(container: int) -> range:
    """Return the first spare zone that is more than SKIPPED_CONTAINERS beyond a container."""
    start = ((container + SKIPPED_CONTAINERS) // PERIOD_CONTAINERS + 1) * PERIOD_CONTAINERS
    return range(start, start + SPARE_CONTAINERS)


class IdAllocator:
    """Allocates ids for one term of leadership; `emit` first records what must outlive it."""

    def __init__(
        self, tx: ReadTx, reservation: int = CONTAINER_RESERVATION, choose: ChooseContainer | None = None
    ) -> None:
        self._choose = choose
        self._next_container = tx.get(COUNTERS, CONTAINER_LIMIT) or 0
        self._reservation = reservation
        self._directory_container: int | None = None
        # The ids that workers have given to objects which now need inodes, by URI, hash and length.
        self.handed_over: BoundedMap[tuple[str, str | None, int], int] = BoundedMap(HANDED_OVER_MAX)

    def container(self, tx: ReadTx, emit: Callable[[Entry], None]) -> int:
        """Return a container id never used before; emits a new limit when the reserved ids are used up."""
        return self.containers(tx, emit, 1).start

    def containers(self, tx: ReadTx, emit: Callable[[Entry], None], count: int) -> range:
        """Return so many new containers, which may be used once this batch is committed."""
        limit = tx.get(COUNTERS, CONTAINER_LIMIT)
        # Without a limit nothing was ever committed: an empty cluster begins at 0, even if its first batch was lost.
        first = 0 if limit is None else self._next_container
        if first + count > (limit or 0):
            if (period := (first + count + self._reservation) // PERIOD_CONTAINERS) > first // PERIOD_CONTAINERS:
                first = period * PERIOD_CONTAINERS + SPARE_CONTAINERS
            emit(BlockContainerIdGeneratorEntry(first + count + self._reservation))
        self._next_container = first + count
        return range(first, first + count)

    def skip_past(self, tx: ReadTx, emit: Callable[[Entry], None], used: int) -> None:
        """Continue far beyond a container that a worker has, if this journal has never allocated it."""
        if used >= (tx.get(COUNTERS, CONTAINER_LIMIT) or 0):
            self._next_container = max(self._next_container, spare_zone_after(used).stop)
            emit(BlockContainerIdGeneratorEntry(self._next_container))

    def of_object(self, tx: ReadTx, ufs_path: str, content_hash: str | None, length_bytes: int) -> int | None:
        """Return the id that a worker has given to a version, so that its readers and its cached block stay valid."""
        inode_id = self.handed_over.pop((ufs_path, content_hash, length_bytes), None)
        if inode_id is None or container_id(inode_id) >= (tx.get(COUNTERS, CONTAINER_LIMIT) or 0):
            return None
        return inode_id if tx.get(INODES, inode_id) is None else None

    def file(self, tx: ReadTx, emit: Callable[[Entry], None], path: str = "") -> int:
        """Return the id of a new file; with the `path` of a file that is loaded, one that suits it."""
        chosen = self._choose(path, lambda: self.container(tx, emit)) if path and self._choose else None
        # A container that was drawn earlier may belong to the limit of an aborted batch.
        if chosen is None or chosen >= (tx.get(COUNTERS, CONTAINER_LIMIT) or 0):
            chosen = self.container(tx, emit)
        return file_id(chosen)

    def journaled_file(self, committed: ReadTx, path: str = "") -> int | None:
        """Return the id of a new file without an entry; None if the ids below the committed limit are used up."""
        limit = committed.get(COUNTERS, CONTAINER_LIMIT) or 0

        def draw() -> int | None:
            if self._next_container >= limit:
                return None
            self._next_container += 1
            return self._next_container - 1

        chosen = self._choose(path, draw) if path and self._choose else draw()
        return None if chosen is None or chosen >= limit else file_id(chosen)

    def directory(self, tx: ReadTx, emit: Callable[[Entry], None]) -> int:
        """Return the id of a new directory; emits the next one."""
        # If it is not ours, it is from an earlier term, or the batch that took ours was lost.
        taken = self._directory_container
        if taken is None or tx.get(COUNTERS, DIRECTORY_CONTAINER) != taken:
            self._take_directory_container(tx, emit)
        container, sequence = tx.get(COUNTERS, DIRECTORY_CONTAINER), tx.get(COUNTERS, DIRECTORY_SEQUENCE)
        if container is None or sequence is None:
            raise InvariantViolated("The generator of directory ids has no container.")
        if sequence == SEQUENCE_MAX:
            self._take_directory_container(tx, emit)
        else:
            emit(InodeDirectoryIdGeneratorEntry(container, sequence + 1))
        return block_id(container, sequence)

    def _take_directory_container(self, tx: ReadTx, emit: Callable[[Entry], None]) -> None:
        self._directory_container = self.container(tx, emit)
        emit(InodeDirectoryIdGeneratorEntry(self._directory_container, 0))
