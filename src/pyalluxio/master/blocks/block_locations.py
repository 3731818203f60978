"""Maps blocks to workers and workers to blocks, in little enough memory for tens of millions of replicas.

    entries:   block id -> Location               one replica: the usual case
               block id -> (Location, …)          several; equal combinations are one object
    worker:    an array of block ids, 8 bytes each, which may hold ids that the worker no longer has

Rule 1: the entries are the truth. A worker's array only says where to look; duplicate or stale ids in it do no harm.
Rule 2: one `Location` stands for all blocks of a worker on one tier and medium. Marking it GONE removes them all at
        once, however many; `purge` deletes the entries later, a slice at a time, so that a lost worker with millions of
        blocks does not block the master.
Rule 3: a block that loses its last location is lost, unless the master does not know the block (see `unknown_blocks`).
"""

from __future__ import annotations

from array import array
from collections import deque
from collections.abc import Callable, Iterable, Iterator, Sequence
from enum import Enum
from typing import Any

from msgspec import Struct

from pyalluxio.ids import BlockId, WorkerId, block_mark, block_marks, file_id_of_block
from pyalluxio.master.blocks.block_ids import BlockIds
from pyalluxio.master.blocks.unknown_blocks import UnknownBlocks
from pyalluxio.master.id_map import IdMap

_SHARED_MAX = 100_000


class LocationState(Enum):
    PENDING = 1  # its worker is registering for the first time: not shown to clients yet
    LIVE = 2
    GONE = 3
    PARKED = 4  # its worker has stopped: like GONE, but its entries stay for that worker's next process


_PRESENT = (LocationState.LIVE, LocationState.PENDING)


class Location(Struct, eq=False, gc=False):
    """The location of all blocks that one worker has on one tier and medium; `count` is their number.

    `marks` are the marks of their ids, joined by xor: together with the count, they are compared with what the worker
    reports. `message` is the BlockLocation that clients get, cached by the caller; None until it is made.
    """

    worker_id: WorkerId
    tier_alias: str
    medium_type: str
    state: LocationState
    count: int = 0
    marks: int = 0
    message: Any = None

    def take_off(self, block_id: int) -> None:
        self.count -= 1
        self.marks ^= block_mark(block_id)

    def __repr__(self) -> str:
        return f"Location({self.worker_id}, {self.tier_alias!r}, {self.medium_type!r}, {self.state.name}, {self.count})"


class _Places(Struct, eq=False, frozen=True, gc=False):
    """Several locations. A plain tuple would make the garbage collector visit the table that contains it."""

    locations: tuple[Location, ...]


_Entry = Location | _Places


class LostBlocks(BlockIds):
    """Lost blocks, and the files that they belong to."""

    __slots__ = ("_of_file",)

    def __init__(self) -> None:
        super().__init__()
        self._of_file: IdMap[int] = IdMap()

    @property
    def file_count(self) -> int:
        return len(self._of_file)

    def has_file(self, file_id: int) -> bool:
        return file_id in self._of_file

    def some_files(self, count: int) -> list[int]:
        return self._of_file.some(0, count)

    def add(self, block_id: int) -> None:
        if block_id not in self._ids:
            self._ids[block_id] = True
            file_id = file_id_of_block(block_id)
            self._of_file[file_id] = (self._of_file.get(file_id) or 0) + 1

    def discard(self, block_id: int) -> None:
        if self._ids.pop(block_id):
            file_id = file_id_of_block(block_id)
            left = (self._of_file.pop(file_id) or 0) - 1
            if left > 0:
                self._of_file[file_id] = left

    def clear(self) -> None:
        super().clear()
        self._of_file.clear()


class BlockLocations:
    """The map of block ids to locations, and the blocks without any.

    lost               those that had a location, including evicted blocks of persisted files
    missing            those that no under storage has either; `LostFileWatch` adds them, on the leader only
    files_with_losses  gets the id of a file when one of its blocks is lost; None while that watch does not run
    """

    def __init__(self, unknown: UnknownBlocks, on_moved: Callable[[Sequence[int]], None]) -> None:
        """on_moved  gets the blocks that gain or lose a location"""
        self.unknown = unknown
        self.lost = BlockIds()
        self.missing = LostBlocks()
        self.files_with_losses: BlockIds | None = None
        # Increases with every change to the results of `of`, for callers that cache them.
        self.version = 0
        self._on_moved = on_moved
        self._entries: IdMap[_Entry] = IdMap()
        self._shared: dict[tuple[Location, ...], _Places] = {}
        self._unswept: deque[array[int]] = deque()
        self._swept_count = 0  # of the first of these arrays

    def of(self, block_id: int) -> list[Location]:
        """Return the locations of a block that clients may see; empty if there are none."""
        entry = self._entries.get(block_id)
        if entry is None:
            return []
        if isinstance(entry, Location):
            return [entry] if entry.state is LocationState.LIVE else []
        return [location for location in entry.locations if location.state is LocationState.LIVE]

    def holds(self, worker_id: int, block_id: int) -> bool:
        """Return whether a worker has the block, even if its registration is not complete."""
        return any(
            location.worker_id == worker_id and location.state in _PRESENT
            for location in _parts(self._entries.get(block_id))
        )

    def held(self, worker_id: int, candidates: Iterable[int], seen: BlockIds) -> Iterator[BlockId]:
        """Yield the candidates, taken from a worker's array, that the worker really has; each once.

        seen  blocks already yielded for earlier parts of the array
        """
        for block_id in candidates:
            if block_id in seen:
                continue
            entry = self._entries.get(block_id)
            if isinstance(entry, Location):  # the usual case, inlined, since this loop visits every block of a worker
                held = entry.worker_id == worker_id and entry.state in _PRESENT
            else:
                held = self.holds(worker_id, block_id)
            if held:
                seen.add(block_id)
                yield BlockId(block_id)

    def places_of(self, worker_id: int, block_id: int) -> Iterator[Location]:
        """Yield the location of a block on a worker, if any."""
        for location in _parts(self._entries.get(block_id)):
            if location.worker_id == worker_id and location.state in _PRESENT:
                yield location

    def workers_of(self, block_id: int) -> list[WorkerId]:
        """Return the workers that have a block, including those that are registering."""
        return [location.worker_id for location in _parts(self._entries.get(block_id)) if location.state in _PRESENT]

    def is_parked(self, block_id: int) -> bool:
        """Return whether a worker has stopped with a block, and may return with it."""
        return any(location.state is LocationState.PARKED for location in _parts(self._entries.get(block_id)))

    def add(self, location: Location, block_ids: Iterable[int]) -> list[int]:
        """Move blocks to a location, from any other on the same worker; return those that the worker did not have."""
        entries = self._entries
        added: list[int] = []
        for block_id in block_ids:
            entry = entries.get(block_id)
            if entry is None:
                entries[block_id] = location
            elif entry is location or (not isinstance(entry, Location) and location in entry.locations):
                continue
            else:
                entries[block_id] = self._joined(block_id, entry, location)
            added.append(block_id)
        location.count += len(added)
        location.marks ^= block_marks(added)
        self.version += 1
        self.no_longer_lost(added)
        if location.state is LocationState.LIVE:
            self._on_moved(added)
        return added

    def lose(self, block_id: int) -> None:
        """Record that a known block has no location any more. A parked one is lost only when that is dropped."""
        if block_id not in self._entries:
            self.lost.add(block_id)
        if self.files_with_losses is not None:
            self.files_with_losses.add(file_id_of_block(block_id))

    def no_longer_lost(self, block_ids: Sequence[int]) -> None:
        """Record that blocks have a location again, or were deleted."""
        if self.lost:
            self.lost.difference_update(block_ids)
        if self.missing:
            self.missing.difference_update(block_ids)

    def remove(self, worker_id: int, block_ids: Iterable[int]) -> None:
        """Remove blocks from one worker; ids that it does not have are ignored."""
        for block_id in block_ids:
            entry = self._entries.get(block_id)
            if entry is not None:
                self.version += 1
                self._keep(block_id, entry, lambda location: location.worker_id != worker_id)

    def __len__(self) -> int:
        return len(self._entries)

    def some(self, begin: int, count: int) -> list[int]:
        """Return up to `count` ids of blocks with an entry; a position is valid until something is removed."""
        return self._entries.some(begin, count)

    def ids(self) -> Iterator[int]:
        """Yield the ids of blocks with an entry; blocks may be added and removed meanwhile."""
        return self._entries.changing()

    def show(self, locations: Iterable[Location]) -> None:
        """Show these locations to clients from now on."""
        self.version += 1
        for location in locations:
            location.state = LocationState.LIVE

    def hide(self, locations: Iterable[Location], state: LocationState) -> None:
        """Make locations PARKED, or PENDING when their worker returns."""
        self.version += 1
        for location in locations:
            location.state, location.message = state, None

    def drop(self, locations: Iterable[Location], block_ids: array[int]) -> None:
        """Remove all blocks of the locations at once; `block_ids` says where `purge` finds them, and stays as it is."""
        self.version += 1
        for location in locations:
            location.state = LocationState.GONE
        if block_ids:
            self._unswept.append(block_ids)

    def purge(self, count_max: int) -> int:
        """Delete entries of dropped locations; return how many ids are left to check.

        Until its entry is deleted, a block counts as neither lost nor found; `of` never returns the dropped location.
        """
        while self._unswept and count_max > 0:
            waiting = self._unswept[0]
            slice_ = waiting[self._swept_count : self._swept_count + count_max]
            self._swept_count += len(slice_)
            count_max -= len(slice_)
            if self._swept_count == len(waiting):
                self._unswept.popleft()
                self._swept_count = 0
            for block_id in slice_:
                entry = self._entries.get(block_id)
                if entry is not None:
                    self._keep(block_id, entry, lambda location: location.state is not LocationState.GONE)
        return sum(len(waiting) for waiting in self._unswept) - self._swept_count

    def _keep(self, block_id: int, entry: _Entry, wanted: Callable[[Location], bool]) -> None:
        kept: list[Location] = []
        for location in _parts(entry):
            if wanted(location):
                kept.append(location)
            else:
                location.take_off(block_id)
        if len(kept) < len(_parts(entry)):
            self._on_moved((block_id,))
        if not kept:
            self._entries.pop(block_id)
            if not self.unknown.forget(block_id):
                self.lose(block_id)
        elif len(kept) < len(_parts(entry)):
            self._entries[block_id] = self._share(kept)
            if not any(location.state in _PRESENT for location in kept):
                self.lose(block_id)

    def _joined(self, block_id: int, entry: _Entry, location: Location) -> _Entry:
        kept: list[Location] = []
        for other in _parts(entry):
            if other.state is LocationState.GONE or other.worker_id == location.worker_id:
                other.take_off(block_id)
            else:
                kept.append(other)
        kept.append(location)
        return self._share(kept)

    def _share(self, locations: list[Location]) -> _Entry:
        if len(locations) == 1:
            return locations[0]
        key = tuple(locations)
        if len(self._shared) >= _SHARED_MAX:
            # Dropping them only costs memory for later blocks; keeping all would have no bound.
            self._shared.clear()
        places = self._shared.get(key)
        if places is None:
            places = self._shared[key] = _Places(key)
        return places


def _parts(entry: _Entry | None) -> tuple[Location, ...]:
    if entry is None:
        return ()
    return (entry,) if isinstance(entry, Location) else entry.locations
