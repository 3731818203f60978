"""What loading and comparing need of the workers that own objects; `leases/owned_objects.py` implements it."""

from __future__ import annotations

from collections.abc import AsyncIterator, Callable, Iterable, Mapping, Sequence
from typing import Any, Protocol

from msgspec import Struct

from pyalluxio.master.namespace.freshness.sync_times import Span, SyncTimes
from pyalluxio.master.namespace.storage.storage_findings import StorageFailed
from pyalluxio.master.ops.context import ReadContext
from pyalluxio.master.ops.load_metadata import FoundStatus
from pyalluxio.master.ops.sync_tree import Area


class Caches(Protocol):
    """The blocks of these objects. Results are the CachedObjects of the workers that answer."""

    def may_have(self, top: str) -> bool:
        """Return whether a worker may have an object in a tree."""

    async def among(self, top: str, versions: Iterable[tuple[str, bytes]]) -> list[Any]:
        """Find some objects in a tree, each by its path and ETag."""

    async def below(self, top: str, after: str) -> list[Any]:
        """Find the first objects of each worker behind a position in a tree."""

    def free(self, top: str, select: Callable[[Iterable[str]], list[str]] | None) -> AsyncIterator[Any]:
        """Free the objects in a tree, or only the selected ones. Raises NotLeader."""


class LoadedNames(Struct, eq=False, weakref=True):
    """What a load has found in a tree so far.

    total, youngest_ms  see `state/name_sums.py`
    listed_ms           the same time for all listings meanwhile; if it is later, the load has missed an object
    """

    top: str
    total: int = 0
    youngest_ms: int = 0
    listed_ms: int = 0


class CollectedPages(Struct):
    """The workers' objects in a loaded tree, which make its inodes complete. directory  the status of any folder"""

    times: SyncTimes
    asked_s: float
    directory: FoundStatus | None = None


class Loaded(Protocol):
    """Keeps loaded trees listable in an outage. The coroutines raise NotLeader and Busy."""

    def begin(self, top: str) -> LoadedNames:
        """Return the record for a walk through a whole tree, to which the walk adds each name."""

    async def store(self, names: LoadedNames) -> None:
        """Journal that record at the end of the walk. Raises DiskFull."""

    def contains(self, context: ReadContext, folder: str) -> bool:
        """Return whether a folder is in a tree that has such a record, or is about to get one."""

    async def note_listed(self, youngest_ms: Mapping[str, int]) -> None:
        """End the records that a new page outdates, given the time of its youngest unloaded object in each folder."""

    async def pages_at(self, folder: str, failure: StorageFailed) -> CollectedPages | None:
        """Return the pages of a loaded tree around a folder, if all its names are known and its bucket stays away."""


class Owners(Protocol):
    """Each method returns at once where no worker may own anything. They raise NotLeader and Busy."""

    @property
    def caches(self) -> Caches: ...

    @property
    def loaded(self) -> Loaded: ...

    def forget_version(self, path: str) -> None:
        """Drop the record of an object that was handed over without getting an inode: its worker has changed it."""

    def forget_older_version(self, path: str) -> None:
        """Drop such a record if the path's inode has another version."""

    async def has_any_in(self, folder: str) -> bool:
        """Return whether a worker has an object below a folder."""

    async def load_in_outage(self, path: str) -> None:
        """Load a missing file or folder whose storage has failed, if a worker has seen it exist."""

    async def take_over(self, path: str) -> None:
        """Give an inode to the object at a path, if a worker owns it."""

    async def take_over_around(self, path: str) -> None:
        """Load a missing folder in which a worker has an object, or an object on the way to it. It asks all workers."""

    async def take_over_id(self, file_id: int) -> None:
        """Load the cached object with an id. It asks all workers."""

    def missed_around(self, folder: str) -> list[str]:
        """Return the trees at, above or below a folder in which a hand-over may not show all that was ever read."""

    async def note_deleted(self, path: str) -> None:
        """Keep a path from returning in an outage, after its deletion has found that it does not exist."""

    async def note_bypass(self, path: str, is_spared: Callable[[str], bool] | None = None) -> None:
        """Keep absent workers from serving older versions later, before the bucket's word on a path is shown.

        is_spared  whether that word says nothing about the subfolder with a name, or only that it exists
        """

    def void_below(self, folder: str) -> list[str]:
        """Return the latest paths that were handed over, but get their inodes only when the bucket is asked."""

    def void_versions(self, top: str) -> dict[str, tuple[str, float]]:
        """Return such paths at and below one, with the hashes that were shown, and when the bucket confirmed them."""

    async def take_over_all(self, area: Area, after: str, upto: str) -> None:
        """Do that for a range of positions in a folder."""

    async def compare(self, area: Area, span: Span, directories: Sequence[str]) -> int:
        """Have workers compare their objects with a new page and its directories; return how many it confirms."""


# The implementation loads inodes, and so is built after those who call it.
GetOwners = Callable[[], Owners]
