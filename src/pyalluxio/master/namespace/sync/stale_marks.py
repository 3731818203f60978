"""`needs_sync` and its opposite, which have to outlast the leader that was told.

The leader knows exactly when each path was declared stale (`SyncTimes`). The journal only has the trees in which that
has happened (`state/stale_trees.py`). In those, a later leader answers from evidence alone, even where answers never
expire. Inherited evidence counts, since `stale_entry` has ended the older one on each standby.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from contextlib import suppress
from typing import Final

from pyalluxio import path as paths
from pyalluxio.errors import DiskFull, InvalidPath
from pyalluxio.master.namespace.freshness.inheritance import stale_entry
from pyalluxio.master.namespace.freshness.path_times import Descendants
from pyalluxio.master.namespace.operations import FileSystemMaster
from pyalluxio.master.namespace.storage.storage_findings import Wanted
from pyalluxio.master.ops.context import OpContext, ReadContext
from pyalluxio.master.state import features, stale_trees, tree_marks
from pyalluxio.master.state.inode_tree import lookup

PRUNE_INTERVAL_S: Final = 10.0


class StaleMarks:
    """Declares trees stale or current, and keeps the journal's list of them. Every method raises NotLeader."""

    def __init__(self, master: FileSystemMaster) -> None:
        self._master = master
        self._times = master.freshness.times
        self._has_marks = asyncio.Event()

    def take_over(self, tops: list[str]) -> None:
        """Adopt the journal's trees, before this leader serves."""
        for top in tops:
            self._times.require_evidence(top)
            self._has_marks.set()

    async def declare(self, path: str) -> None:
        """Make the next access to a path, or to one above or below it, compare it regardless of its age."""

        def emit(context: OpContext) -> None:
            if features.is_on(context.tx, features.Feature.EXTENSIONS):
                context.emit(stale_entry(path))
            _store(context, path)

        self._times.declare_stale(path, self._master.clock.monotonic_s())
        await self._master.recalls.withdraw(path)
        self._has_marks.set()
        with suppress(DiskFull):  # it still holds under this leader
            await self._master.write(None, emit)

    async def follow(self, source: str, target: str) -> None:
        """Mark the new place of a folder that was renamed with stale paths in it. A file was compared before that."""
        if not self._times.is_declared_stale(source, Descendants.ALL):
            return
        with suppress(InvalidPath, DiskFull):
            with self._master.view() as context:
                stored, moved = stale_trees.stored_in(context.tx), lookup(context.tx, target).inode
            if tree_marks.overlapping(stored, source) and moved is not None and moved.is_directory:
                self._times.declare_stale(target, self._master.clock.monotonic_s())
                if tree_marks.including(stored, target) != stored:
                    await self._master.write(None, lambda context: _store(context, target))

    async def trust(self, path: str) -> None:
        """Count a path with everything below it as just compared."""
        with self._master.view() as context:
            for top in _with_mounts_below(context, path):
                self._times.trust(top, self._master.clock.monotonic_s())
        await self._remove(lambda context, top: paths.has_prefix(top, path))

    async def run(self) -> None:
        """Prune from time to time, until cancelled."""
        await self._has_marks.wait()
        while True:
            await asyncio.sleep(PRUNE_INTERVAL_S)
            await self.prune()

    async def prune(self) -> None:
        """Remove the trees from the journal that have been compared as a whole, so that no later leader repeats it."""
        await self._remove(self._is_compared)

    def _is_compared(self, context: ReadContext, top: str) -> bool:
        is_due = self._master.freshness.is_due
        return not any(is_due(context, each, Wanted(), Descendants.ALL) for each in _with_mounts_below(context, top))

    async def _remove(self, is_done: Callable[[ReadContext, str], bool]) -> None:
        def emit(context: OpContext) -> None:
            kept = [top for top in stale_trees.stored_in(context.tx) if not is_done(context, top)]
            context.emit(stale_trees.entry_of(kept))

        with self._master.view() as context:
            has_work = any(is_done(context, top) for top in stale_trees.stored_in(context.tx))
        if has_work:
            with suppress(DiskFull):  # a later leader compares them once more
                await self._master.write(None, emit)


def _store(context: OpContext, path: str) -> None:
    stored = stale_trees.stored_in(context.tx)
    if (tops := tree_marks.including(stored, path)) != stored:
        context.emit(stale_trees.entry_of(tops))


def _with_mounts_below(context: ReadContext, path: str) -> list[str]:
    return [path, *(mount.path for mount in context.mounts.below(path))]
