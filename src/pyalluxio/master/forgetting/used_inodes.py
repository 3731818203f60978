"""The inodes that calls, commits and workers have used, so that `forgetting` can tell when they become idle."""

from __future__ import annotations

from collections.abc import Iterable

from pyalluxio.master.forgetting.idle_ids import IdleIds


class UsedInodes:
    """Uses count only while `is_tracking`, since nothing would remove them again on a standby."""

    def __init__(self) -> None:
        self.ids = IdleIds(0)
        self.is_tracking = False

    def note(self, inode_id: int) -> None:
        if self.is_tracking:
            self.ids.note(inode_id)

    def note_all(self, inode_ids: Iterable[int]) -> None:
        if self.is_tracking:
            for inode_id in inode_ids:
                self.ids.note(inode_id)
