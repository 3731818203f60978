"""One page of a bucket's listing, packed so that the leader can keep a million entries in memory. Pure."""

from __future__ import annotations

from array import array
from bisect import bisect_left, bisect_right
from collections.abc import Callable, Iterable, Iterator, Sequence

from msgspec import Struct, msgpack

from pyalluxio.master.ops.load_metadata import FoundStatus
from pyalluxio.ufs.interface import UfsStatus

# What Python needs beside the letters.
_PAGE_BYTES, _FOLDER_BYTES, _ENTRY_BYTES = 1000, 400, 70


class Row(Struct, array_like=True, gc=False):
    """An object that has all of these values, and is not empty."""

    length_bytes: int
    modified_ms: int
    content_hash: str
    is_hash_opaque: bool


_decode_row = msgpack.Decoder(Row).decode


class ListedPage:
    """Entries by folder. Folders are positions below the listed directory, "" for itself; see `ufs.key_order`.

    A key implies the directories above it, so a page that begins at `a/b/c` has the folder `a/b/`, but no entry `a/`.

    like       has the owner, group and mode, which are the same for a whole bucket
    convert    makes the status that the namespace gets
    listed_ms  stands in for the times that a bucket does not have
    use_count  lookups that have loaded one of its entries
    """

    def __init__(self, like: UfsStatus, convert: Callable[[UfsStatus, str], FoundStatus], listed_ms: int) -> None:
        self._like = like
        self._convert = convert
        self.listed_ms = listed_ms
        self.folders: dict[str, tuple[list[str], array[int]]] = {}  # positions of children, and numbers of their rows
        self._rows = bytearray()
        self._ends = array("I", [0])
        self._is_row = bytearray()  # for each entry
        self.size_bytes = _PAGE_BYTES
        self.entry_count = self.use_count = 0

    def add(self, at: str, status: FoundStatus) -> None:
        """Append an entry, in key order."""
        end = at.rfind("/", 0, -1) + 1
        if (folder := self.folders.get(at[:end])) is None:
            folder = self.folders[at[:end]] = [], array("I")
            self.size_bytes += _FOLDER_BYTES + end
        row = msgpack.encode((status.length_bytes, status.last_modified_ms, status.content_hash, status.is_hash_opaque))
        folder[0].append(at[end:])
        folder[1].append(self.entry_count)
        self._rows += row
        self._ends.append(len(self._rows))
        has_version = bool(status.content_hash) and status.last_modified_ms is not None
        self._is_row.append(has_version and status.length_bytes > 0 and not status.is_directory)
        self.entry_count += 1
        self.size_bytes += _ENTRY_BYTES + len(row) + len(at[end:].encode())

    def children(self, folder: str, after: str, upto: str) -> Sequence[str]:
        """Return the positions of a folder's children in a range."""
        positions = self.folders[folder][0] if folder in self.folders else []
        return positions[bisect_right(positions, after) : bisect_right(positions, upto)]

    def row_numbers(self, folder: str) -> dict[str, int]:
        """Return the names of a folder's children that are a `Row`, each with its number."""
        children = zip(*self.folders.get(folder, ()), strict=True)
        return {name: number for name, number in children if self._is_row[number]}

    def rows(self, numbers: Iterable[int]) -> list[Row]:
        return [_decode_row(self._rows[self._ends[number] : self._ends[number + 1]]) for number in numbers]

    def positions(self) -> Iterator[str]:
        """Yield the positions of all entries, folder by folder."""
        return (folder + child for folder, (children, _) in self.folders.items() for child in children)

    def status(self, folder: str, child: str) -> FoundStatus | None:
        """Return the entry at the position of a child."""
        if folder not in self.folders:
            return None
        positions, numbers = self.folders[folder]
        index = bisect_left(positions, child)
        if index == len(positions) or positions[index] != child:
            return None
        if child.endswith("/"):
            return self.directory(child[:-1])
        number, like = numbers[index], self._like
        row = self._rows[self._ends[number] : self._ends[number + 1]]
        length_bytes, modified_ms, content_hash, is_opaque = msgpack.decode(row)
        status = UfsStatus(
            child, False, length_bytes, like.owner, like.group, like.mode, modified_ms, content_hash, {}, is_opaque
        )
        return self._convert(status, child)

    def directory(self, name: str) -> FoundStatus:
        """Return the status of a directory in the same bucket."""
        like = self._like
        return self._convert(UfsStatus(name, True, 0, like.owner, like.group, like.mode, self.listed_ms), name)
