"""What loading and comparing need of the workers that own objects; `leases/owned_objects.py` implements it."""

from __future__ import annotations

from collections.abc import Callable
from typing import Protocol

from pyalluxio.master.namespace.freshness.sync_times import Span
from pyalluxio.master.ops.sync_tree import Area


class Owners(Protocol):
    """Each method returns at once where no worker may own anything. They raise NotLeader and Busy."""

    async def take_over(self, path: str, *, may_hang: bool = False) -> None:
        """Give an inode to the object at a path, if a worker owns it. may_hang  the caller has waited for it before"""

    async def take_over_all(self, area: Area, after: str, upto: str) -> None:
        """Do that for a range of positions in a folder."""

    async def compare(self, area: Area, span: Span) -> int:
        """Have workers compare their objects with a new page; return how many it confirms."""


# The implementation loads inodes, and so is built after those who call it.
GetOwners = Callable[[], Owners]
