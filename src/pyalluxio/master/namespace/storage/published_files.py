"""The leader's open publications by their paths, for all that reads or changes an under storage.

The key of an open publication may have an object that no file records yet. A sync would load it as another program's,
and a rename would take it along. So both let the reconciler settle such a path first, under their own lock.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterable, Sequence
from typing import Protocol

from pyalluxio.errors import FailedPrecondition
from pyalluxio.master.commit.path_locks import PathLock
from pyalluxio.master.ops.load_metadata import FoundStatus
from pyalluxio.master.ops.publication_state import Content, Kind, Publication, State
from pyalluxio.master.ops.ufs_steps import UfsStep
from pyalluxio.path import has_prefix, upwards
from pyalluxio.runtime.bounded_map import BoundedMap

OVERWRITING_MAX = COMPLETED_MAX = 10_000
FEW_TOPS = 8


class Settler(Protocol):
    """What the layers below `persist/reconciler.py` use of it."""

    async def settle(self, path: str, found: FoundStatus | None, lock: PathLock) -> FoundStatus | None: ...

    async def settle_all(self, lock: PathLock, replaced: Iterable[str] = ()) -> bool: ...

    async def drop_all(self, lock: PathLock, user: str | None = None) -> None: ...

    async def before_steps(self, steps: Sequence[UfsStep]) -> None: ...

    async def before_copies(self, source: str, target: str) -> None: ...

    async def before_unmount(self, lock: PathLock) -> None: ...

    async def abort_at_missing_key(self, user: str, path: str) -> bool: ...

    async def give_up(self, file_id: int) -> None: ...


class PublishedFiles:
    """The open publications, oldest first, and the new files that may replace any object.

    lookups  by path: an overwrite is complete, and the storage has yet to say which version it has replaced
    completed_ms  by the ids of the latest new files: when each was completed, after a worker had reported its object
    """

    reconciler: Settler

    def __init__(self, recorded: Callable[[int], tuple[int, str] | None]) -> None:
        """recorded  returns length and hash from the inode with this id"""
        self._recorded = recorded
        self.open: dict[tuple[int, int], Publication] = {}
        self.lookups: dict[str, asyncio.Task[None]] = {}
        self.completed_ms: BoundedMap[int, int] = BoundedMap(COMPLETED_MAX)
        self._by_path: dict[str, list[Publication]] = {}
        self._overwriting: BoundedMap[int, None] = BoundedMap(OVERWRITING_MAX)

    def add(self, publication: Publication) -> None:
        if (earlier := self.open.get(publication.key)) is not None:
            self.remove(earlier)
        self.open[publication.key] = publication
        self._by_path.setdefault(publication.entry.path, []).append(publication)

    def remove(self, publication: Publication) -> None:
        if self.open.get(publication.key) is publication:
            del self.open[publication.key]
            self._by_path[publication.entry.path].remove(publication)
            if not self._by_path[publication.entry.path]:
                del self._by_path[publication.entry.path]

    def clear(self) -> None:
        self.open.clear()
        self._by_path.clear()

    def at(self, path: str, file_id: int | None = None) -> list[Publication]:
        """Return the publications at a path, or only those of one file."""
        return [each for each in self._by_path.get(path, ()) if file_id in (None, each.entry.file_id)]

    def below(self, tops: Iterable[str]) -> list[Publication]:
        """Return the publications of files at and below some paths."""
        if not (wanted := set(tops)):
            return []
        if len(wanted) > FEW_TOPS:  # a deletion may have a step for every file
            found = [path for path in self._by_path if not wanted.isdisjoint(upwards(path))]
        else:
            found = [path for path in self._by_path if any(has_prefix(path, top) for top in wanted)]
        return [each for path in found for each in self._by_path[path] if each.entry.kind != Kind.OVERFLOWED]

    async def settled(self, path: str, found: FoundStatus | None, lock: PathLock) -> FoundStatus | None:
        """Return the storage's status of a locked path, after the publications there have acted on it."""
        return await self.reconciler.settle(path, found, lock) if path in self._by_path else found

    def own_at(self, path: str, file_id: int) -> list[Content]:
        """Return the objects that are known to be stored for an incomplete file."""
        stored = [each.content for each in self.at(path, file_id) if each.state is State.STORED]
        return stored if (recorded := self._recorded(file_id)) is None else [*stored, Content(*recorded)]

    async def before_rename(self, source: str, target: str) -> None:
        """Prepare the settled publications below both paths. If the rename is given up, its copies may be all there is.

        Raises:   FailedPrecondition: an incomplete file would take the object of an earlier write along.
        """
        for each in self.below([source]):
            if each.awaited_id is not None and not self.own_at(each.entry.path, each.awaited_id):
                raise FailedPrecondition(
                    f'"{source}" cannot be renamed yet: a file there is being written, and its key still has '
                    "the object of an earlier write. Try again when that file is complete, or delete it."
                )
        await self.reconciler.before_copies(source, target)

    def overwrite(self, file_id: int) -> None:
        """Let a new file replace any object at its path."""
        self._overwriting[file_id] = None

    def is_overwriting(self, file_id: int) -> bool:
        return file_id in self._overwriting

    async def until_looked_up(self, top: str) -> None:
        """Wait for the `lookups` at and below a path. They end within seconds if the storage is away."""
        if tasks := [task for path, task in self.lookups.items() if has_prefix(path, top)]:
            await asyncio.wait(tasks)
