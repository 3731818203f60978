"""The result of every lookup in `read/routes.py`, whichever server has answered it."""

from __future__ import annotations

from pyalluxio.client.file_info import FileInfo


class FileVersion:
    """The file or directory that a path has now. A worker's answer is the subclass `Hit`.

    length      of the whole file
    data        the requested bytes, if they have come with the answer; otherwise a reader has to get them
    is_fetched  the file has just come from its bucket
    """

    data: bytes | None = None
    is_fetched = False
    is_completed = True

    def __init__(self, status: FileInfo) -> None:
        self.length, self.is_completed, self._status = status.length, status.is_completed, status

    @property
    def status(self) -> FileInfo:
        return self._status

    @property
    def is_directory(self) -> bool:
        return self._status.is_directory

    @property
    def is_cached(self) -> bool:
        """Whether some worker has each of its blocks."""
        return all(block.locations for block in self._status.blocks)
