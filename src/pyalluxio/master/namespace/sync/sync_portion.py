"""The result of a part of a metadata sync, and the text that says where the next part begins.

    7,9/data//2024/01/    behind the directory /data/2024/01, which belongs to the storage mounted at or above /data

Paths contain no double slash, so the text can be split there. It is journaled: another master can continue with it.
The numbers are the ids of directories above that position, see `Place`.
"""

from __future__ import annotations

from msgspec import Struct, field

from pyalluxio import path as paths

FAILURES_MAX = 100


class Place(Struct, frozen=True):
    """Where a portion begins: behind the position `after` in a directory.

    begun  ids of the directories above it that were compared from their first child on
    """

    directory: str
    after: str = ""
    begun: tuple[int, ...] = ()


class SyncPortion(Struct, frozen=True):
    """What one call has compared.

    cursor                       where the next call continues; None: everything is compared
    file_count, directory_count  paths of the under storage that were compared
    change_count                 inodes that were created, changed or deleted
    failed_count                 paths that could not be compared
    failures                     the first of them with the reasons
    """

    cursor: str | None = None
    file_count: int = 0
    directory_count: int = 0
    change_count: int = 0
    failed_count: int = 0
    failures: tuple[tuple[str, str], ...] = ()


class SyncTally(Struct):
    """The counts of a portion that is being compared; `deleted_count` is a part of `change_count`.

    unloaded_count  new objects that got no inode, and were in no earlier page
    """

    file_count: int = 0
    directory_count: int = 0
    change_count: int = 0
    deleted_count: int = 0
    unloaded_count: int = 0
    owned_count: int = 0  # objects without inodes that workers have found unchanged
    relisted_count: int = 0  # paths without an inode that an earlier page had, too
    failed_count: int = 0
    failures: list[tuple[str, str]] = field(default_factory=list)

    @property
    def new_count(self) -> int:
        """The paths that were unknown, or different."""
        return self.change_count - self.deleted_count + self.unloaded_count

    def failed(self, path: str, reason: str) -> None:
        """Count a path that could not be compared."""
        self.failed_count += 1
        if len(self.failures) < FAILURES_MAX:
            self.failures.append((path, reason))

    def portion(self, cursor: str | None) -> SyncPortion:
        """Return the counts with the place where the next portion begins."""
        counts = (self.file_count, self.directory_count, self.change_count, self.failed_count)
        return SyncPortion(cursor, *counts, tuple(self.failures))


def cursor_of(place: Place) -> str:
    """Return the text for a place."""
    return f"{','.join(map(str, place.begun))}{place.directory.rstrip('/')}//{place.after}"


def place_of(cursor: str) -> Place:
    """Return the place of a cursor."""
    begun, _, rest = cursor.partition("/")
    directory, _, after = f"/{rest}".partition("//")
    return Place(directory or paths.ROOT, after, tuple(map(int, begun.split(","))) if begun else ())
