"""The objects of the latest files that were written through, so that those of abandoned files are recognized.

They are kept in memory, also after their file was deleted. Those that an earlier leader knew are in the inodes.
"""

from __future__ import annotations

import math
from collections import OrderedDict
from collections.abc import Callable
from typing import TypeVar

from msgspec import Struct

FILES_MAX = 10_000
FREE_FOR_S = 10.0

K = TypeVar("K")
V = TypeVar("V")


class Content(Struct, frozen=True):
    """An object as its worker reported it, and as the under storage describes it."""

    length_bytes: int
    content_hash: str


class PublishedFiles:
    """The contents of the latest files, by file id.

    It also knows which files may replace the object at their path: those created with `overwrite`, and those that
    follow an abandoned one whose object could not be deleted.
    """

    def __init__(self, recorded: Callable[[int], tuple[int, str] | None]) -> None:
        """recorded  returns length and hash from the inode with this id"""
        self._recorded = recorded
        self._contents: OrderedDict[int, Content] = OrderedDict()
        self._overwriting: OrderedDict[int, bool] = OrderedDict()  # whether its writer announced its length
        self._remains: OrderedDict[str, Content] = OrderedDict()  # by path
        self._free_s: OrderedDict[int, float] = OrderedDict()  # when the storage was known to lack its path
        self._reported: OrderedDict[int, Content] = OrderedDict()  # without those that are only announced
        self._refused: OrderedDict[int, bool] = OrderedDict()
        # By path and file id, the objects that attempts to persist may have stored; `direct_publications` bounds them.
        self.doubted: dict[str, dict[int, Content]] = {}

    def overwrite(self, file_id: int, *, has_length: bool = False) -> None:
        """Let a new file replace any object at its path."""
        _put(self._overwriting, file_id, has_length)

    def is_overwriting(self, file_id: int) -> bool:
        return file_id in self._overwriting

    def has_length(self, file_id: int) -> bool:
        """Return whether a file that may overwrite was created with its length."""
        return self._overwriting.get(file_id, False)

    def found_free(self, file_id: int, now_s: float) -> None:
        """Remember that a new file's path was just found to be free in the storage."""
        _put(self._free_s, file_id, now_s)

    def was_free(self, file_id: int, now_s: float) -> bool:
        """Return whether that was so recent that another look would be a waste."""
        return now_s < self._free_s.get(file_id, -math.inf) + FREE_FOR_S

    def refuse(self, file_id: int) -> None:
        """Remember that the storage has another program's object at the path of a file."""
        _put(self._refused, file_id, value=True)

    def is_refused(self, file_id: int) -> bool:
        return file_id in self._refused

    def is_reported(self, file_id: int, content: Content) -> bool:
        """Return whether a worker has reported that it stored this content for a file."""
        return self._reported.get(file_id) == content

    def report(self, file_id: int, content: Content) -> None:
        _put(self._reported, file_id, content)

    def leave(self, path: str, content: Content) -> None:
        """Remember the object that an abandoned file has left at its path."""
        _put(self._remains, path, content)

    def own_at(self, path: str, file_id: int) -> tuple[Content, ...]:
        """Return the content that a file may replace at its path, because this cluster wrote it."""
        recorded = self._recorded(file_id)
        found = (self._contents.get(file_id), self._remains.get(path), Content(*recorded) if recorded else None)
        return (*(content for content in found if content is not None), *self.doubted_at(path))

    def doubted_at(self, path: str) -> tuple[Content, ...]:
        """Return the objects that may be at a path although no file records them; they must not be loaded."""
        return tuple(content for content in self.doubted.get(path, {}).values() if content.content_hash)

    def add(self, file_id: int, content: Content) -> None:
        _put(self._contents, file_id, content)

    def take(self, file_id: int) -> Content | None:
        """Return the stored content of a file, and forget it; None if unknown."""
        return self._contents.pop(file_id, None)


def _put(latest: OrderedDict[K, V], key: K, value: V) -> None:
    latest[key] = value
    if len(latest) > FILES_MAX:
        latest.popitem(last=False)
