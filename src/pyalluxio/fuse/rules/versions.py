"""How the version that a mount has open relates to the one that its path has now."""

from __future__ import annotations

from enum import Enum, auto
from typing import NamedTuple

# Of a node whose bytes are those of no stored version.
NO_FILE_ID = -1


class Version(NamedTuple):
    """One version of a regular file. Versions that appends have made from each other have the same `origin_id`."""

    file_id: int
    origin_id: int
    size_bytes: int
    is_complete: bool = True

    def is_continued_by(self, later: Version) -> bool:
        """Return whether a later version begins with all bytes of this one, so that its readers can follow."""
        if self.file_id < 0 or self.origin_id != later.origin_id or not later.is_complete:
            return False
        return not self.is_complete or (self.file_id != later.file_id and self.size_bytes <= later.size_bytes)


class AfterLock(Enum):
    """How an open file comes to show what the last holder of its lock has stored."""

    STAY = auto()
    SWITCH = auto()  # to the latest version, for all its descriptors
    WAIT = auto()  # until the other readers have closed it; if they do not, the lock fails
    FAIL = auto()


def after_lock(
    opened: Version,
    latest: Version,
    *,
    has_changes: bool,
    has_other_readers: bool,
    is_in_place: bool = False,
    is_copy: bool = False,
) -> AfterLock:
    """Return what to do with a file whose lock was just granted.

    has_changes        made without the lock. They stay
    is_copy            they began with the bytes of the opened version, which a holder must not take for the latest
    has_other_readers  programs that read it without locks share its pages, and must not get parts of two files
    is_in_place        the file was changed and not replaced, which such readers would see on a local disk, too
    """
    is_own_creation = latest.file_id == opened.file_id and not latest.is_complete
    if has_changes and is_copy and latest.file_id != opened.file_id:
        return AfterLock.FAIL
    if latest == opened or is_own_creation or has_changes:
        return AfterLock.STAY
    would_mix = has_other_readers and opened.size_bytes > 0 and not (is_in_place or opened.is_continued_by(latest))
    if would_mix and opened.file_id == NO_FILE_ID:  # an overtaken log: its appends work, and its reads fail anyway
        return AfterLock.STAY
    return AfterLock.WAIT if would_mix else AfterLock.SWITCH
