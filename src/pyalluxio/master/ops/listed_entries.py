"""A page as it comes from a storage, while the leader compares it with the namespace. Pure.

Most names of a data set have no inode, and get none. Making a status for each of them, and deciding about it, would
be most of the cost of a listing. So an entry is converted only when it is read, and neighbouring objects with nothing
unusual about them form a *run*, which is packed and compared as a whole.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Callable, Collection, Iterator, Sequence
from typing import overload

from pyalluxio import path as paths
from pyalluxio.master.ops import load_metadata
from pyalluxio.master.ops.load_metadata import FoundStatus, LoadOptions
from pyalluxio.runtime.forks import cached_property
from pyalluxio.ufs.interface import Entries, UfsStatus
from pyalluxio.ufs.key_order import END
from pyalluxio.ufs.reserved_paths import PERSISTENCE_FOLDER
from pyalluxio.wire.key_folders import BOOKKEEPING

RESERVED = ".alluxio"  # in every reserved name

Found = tuple[str, FoundStatus]  # with its position


def is_reserved(name: str) -> bool:
    """Return whether a name belongs to a temporary file, or to a folder for uploads or files being persisted."""
    return name in (PERSISTENCE_FOLDER, BOOKKEEPING) or paths.is_temporary(name)


class ListedEntries(Sequence[Found]):
    """Entries in key order.

    convert      makes the status that the namespace gets
    directories  the positions that are directories
    """

    def __init__(
        self, entries: Entries, convert: Callable[[UfsStatus, str], FoundStatus], options: LoadOptions
    ) -> None:
        self.positions = [at for at, _ in entries]
        self.statuses = [status for _, status in entries]
        self.directories = [at for at, status in entries if status.is_directory]
        self.convert = convert
        self._options = options
        self._converted: list[Found | None] = [None] * len(entries)

    def __len__(self) -> int:
        return len(self.positions)

    @overload
    def __getitem__(self, index: int) -> Found: ...

    @overload
    def __getitem__(self, index: slice) -> list[Found]: ...

    def __getitem__(self, index: int | slice) -> Found | list[Found]:
        if isinstance(index, slice):
            return [self[each] for each in range(len(self))[index]]
        if (found := self._converted[index]) is None:
            status = self.statuses[index]
            found = self._converted[index] = self.positions[index], self.convert(status, status.name)
        return found

    def at(self, position: str) -> FoundStatus | None:
        index = bisect_left(self.positions, position)
        return self[index][1] if self.positions[index : index + 1] == [position] else None

    def can_load(self, index: int) -> bool:
        found = self[index][1]
        return not (is_reserved(found.name) or load_metadata.problem_of(found.name, found, self._options))

    @cached_property
    def _is_in_run(self) -> bytes:
        """For each entry, and for the end: whether it can be loaded, has a version, and is not empty."""
        length_max = load_metadata.length_max(self._options)
        flags = [
            0 < each.length_bytes <= length_max
            and not (each.is_directory or each.last_modified_ms is None or not each.content_hash)
            for each in self.statuses
        ]
        # Only buckets have runs, and they list no relative names. Any other problem of a name shows in its letters.
        letters = "".join([each.name for each in self.statuses])
        if RESERVED in letters or load_metadata.problem_of_name(letters):
            flags = [flag and self.can_load(index) for index, flag in enumerate(flags)]
        return bytes([*flags, False])

    def run(self, index: int, before: str = END) -> range:
        """Return the indexes of the run from an entry on, before a position; none if the entry is not in a run."""
        if not self._is_in_run[index]:
            return range(0)
        # A subfolder ends it, too, since its entry comes before its content.
        before = min(before, self.folder(index) + END)
        return range(index, bisect_left(self.positions, before, index + 1, self._is_in_run.index(0, index)))

    def groups(self) -> Iterator[tuple[range, bool]]:
        """Yield the indexes of each run with True, and that of each other entry with False."""
        index = 0
        while index < len(self.positions):
            run = self.run(index)
            yield run or range(index, index + 1), bool(run)
            index += len(run) or 1

    def folder(self, index: int) -> str:
        """Return the position of the directory above an entry."""
        at = self.positions[index]
        return at[: at.rfind("/", 0, -1) + 1]

    def youngest_files(self, among: Collection[str]) -> dict[str, int]:
        """Return, for each folder, the index of the file among some positions that was modified last."""
        positions, statuses = self.positions, self.statuses
        files = [index for index, at in enumerate(positions) if at in among and not statuses[index].is_directory]
        files.sort(key=[each.last_modified_ms or 0 for each in statuses].__getitem__)
        return {positions[index].removesuffix(statuses[index].name): index for index in files}
