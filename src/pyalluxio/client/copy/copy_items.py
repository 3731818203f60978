"""The files of one copy, in a temporary file once there are many: a folder may have millions."""

from __future__ import annotations

import os
import pickle
import tempfile
from collections.abc import Iterator
from typing import TYPE_CHECKING, NamedTuple

if TYPE_CHECKING:
    from pyalluxio.client.file_info import FileInfo

# Of the list; some ten thousand files.
IN_MEMORY_BYTES = 4 << 20


class Item(NamedTuple):
    """One file to copy; a local side begins with file://.

    status   of a source in the cluster, if the copy gets its attributes
    copy_id  the file id of the copy, once a move has made it
    """

    source: str
    target: str
    length: int
    status: FileInfo | None = None
    copy_id: int | None = None


class Items:
    """Files to copy, in the order in which they were added; one iteration at a time."""

    def __init__(self) -> None:
        self.total_bytes = 0
        self._count = 0
        self._file = tempfile.SpooledTemporaryFile(IN_MEMORY_BYTES)  # noqa: SIM115 - deleted with this list

    def __del__(self) -> None:
        self._file.close()  # Python warns of files that are freed open

    def add(self, item: Item) -> int:
        """Append a file, not while the list is being read; return its place for `at`."""
        place = self._file.seek(0, os.SEEK_END)
        pickle.dump(tuple(item), self._file, pickle.HIGHEST_PROTOCOL)
        self.total_bytes += item.length
        self._count += 1
        return place

    def at(self, place: int) -> Item:
        """Return the file that `add` put at a place."""
        self._file.seek(place)
        return Item(*pickle.load(self._file))

    def __len__(self) -> int:
        return self._count

    def __iter__(self) -> Iterator[Item]:
        self._file.seek(0)
        for _ in range(self._count):
            yield Item(*pickle.load(self._file))
