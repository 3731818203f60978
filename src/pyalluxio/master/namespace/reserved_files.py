"""Files that have an id and no journal entry yet, while workers get their blocks; see `ops.create_whole_file`.

Until its commit, such a file has no inode, and its blocks would count as those of a deleted file.

Rule 1: while a file is protected here, its blocks are neither evicted, freed nor journaled.
Rule 2: it can only be created by the leadership that has protected it all the time. With another leader, the writer
        gets NotFound and starts over.
Rule 3: once its creation has begun, the protection ends only with the commit, or long after: a caller that gives up
        cannot withdraw a proposed entry.
"""

from __future__ import annotations

from collections import OrderedDict
from collections.abc import Callable

from msgspec import Struct

from pyalluxio import path as paths
from pyalluxio.errors import FileDoesNotExist
from pyalluxio.master.clock import Clock
from pyalluxio.master.commit.confirmation import Fence
from pyalluxio.master.ops.create_whole_file import ReservedFile

FILES_MAX = 1000  # further ones are created at once, with a commit of their own
USABLE_S = 600.0
PROTECTED_S = 2 * USABLE_S
SMALL_WRITE_S = 30.0  # after this time, the writer of a small file is probably dead


class _Reservation(Struct):
    file: ReservedFile
    user: str
    fence: Fence
    began_s: float
    holds_directory_s: float
    is_taken: bool = False


class ReservedFiles:
    """The reservations of one master by file id, the oldest first."""

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._by_id: OrderedDict[int, _Reservation] = OrderedDict()

    def has_room(self) -> bool:
        while self._by_id and not self.protects(next(iter(self._by_id))):
            self._by_id.popitem(last=False)
        return len(self._by_id) < FILES_MAX

    def add(self, file: ReservedFile, user: str, fence: Fence, *, holds_directory_s: float) -> None:
        """Protect a file. For `holds_directory_s`, its directory does not count as empty."""
        self._by_id[file.id] = _Reservation(file, user, fence, self._clock.monotonic_s(), holds_directory_s)

    def protects(self, file_id: int) -> bool:
        """Return whether a file may still be created, so that its blocks must stay."""
        found = self._by_id.get(file_id)
        return found is not None and found.fence.holds() and self._clock.monotonic_s() - found.began_s < PROTECTED_S

    def held(self, file_id: int) -> tuple[str, ReservedFile] | None:
        """Return a protected file and the user who has reserved it."""
        found = self._by_id[file_id] if self.protects(file_id) else None
        return None if found is None else (found.user, found.file)

    def to_publish(self, file_id: int, path: str) -> tuple[str, ReservedFile] | None:
        """Like `held`, for a file at `path` that is written through, and whose creation has not begun."""
        held = self.held(file_id)
        is_open = held is not None and self._open(file_id, path, held[0]) is not None
        return held if held is not None and is_open and held[1].request.write_type.is_through else None

    def paths(self) -> list[str]:
        """Return the paths of the files that may still be created."""
        return [each.file.request.path for each in self._by_id.values() if self._is_usable(each)]

    def has_any_in(self, directory: str, *, recursive: bool = False) -> bool:
        """Return whether a file is about to be created in a directory, which therefore does not count as empty."""
        now_s = self._clock.monotonic_s()
        return any(
            now_s - each.began_s < each.holds_directory_s
            and paths.is_below(each.file.request.path, directory)
            and (recursive or paths.parent(each.file.request.path) == directory)
            and self._is_usable(each)
            for each in self._by_id.values()
        )

    def create(self, file_id: int, path: str, user: str, emit: Callable[[ReservedFile], None]) -> None:
        """Let `emit` add a file to the current batch.

        Raises:   FileDoesNotExist: this user has not reserved it, or not with this leader, or too long ago.
        """
        found = self._open(file_id, path, user)
        if found is None or not self._is_usable(found):
            raise FileDoesNotExist(f'File "{path}" was given up, or not completed in {USABLE_S:g} s: write it again.')
        emit(found.file)
        found.is_taken = True

    def committed(self, file_id: int) -> ReservedFile | None:
        """End the protection of a file whose inode is committed; None if it has ended already."""
        return self._end(file_id)

    def give_up(self, file_id: int, path: str, user: str) -> ReservedFile | None:
        """End a reservation and return its file; None if this user does not hold it, or its creation has begun."""
        return None if self._open(file_id, path, user) is None else self._end(file_id)

    def _end(self, file_id: int) -> ReservedFile | None:
        found = self._by_id.pop(file_id, None)
        return None if found is None else found.file

    def _is_usable(self, found: _Reservation) -> bool:
        return found.fence.holds() and self._clock.monotonic_s() - found.began_s <= USABLE_S

    def _open(self, file_id: int, path: str, user: str) -> _Reservation | None:
        found = self._by_id.get(file_id)
        if found is None or found.is_taken or (found.file.request.path, found.user) != (path, user):
            return None
        return found
