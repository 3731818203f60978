"""Decides which trees are worth a lease, from the requests that workers could not answer. Pure.

A folder is wanted after MISSES_MIN misses of its own files, or after misses in as many of its subfolders. So a shuffled
epoch finds the top of its data set with its first reads. The root needs ROOT_MISSES_MIN different names, since they
are seldom one data set; a file directly in it is a tree by itself.
"""

from __future__ import annotations

from collections.abc import Iterable
from itertools import pairwise

from msgspec import Struct, field

from pyalluxio import path as paths
from pyalluxio.path import upwards
from pyalluxio.runtime.bounded_map import BoundedMap

MISSES_MIN = 4
ROOT_MISSES_MIN = 16
COUNTED_S = 60.0
FOLDERS_MAX = 10_000
TREES_MAX = 256
UNUSED_S = 24 * 3600.0


class _Misses(Struct):
    ends_s: float
    count: int = 0
    children: set[str] = field(default_factory=set)


class Demand:
    """`trees` are the wanted ones with the time of their last use; none is inside another."""

    def __init__(self, trees: Iterable[str], now_s: float) -> None:
        self.trees: dict[str, float] = {}
        self._misses: BoundedMap[str, _Misses] = BoundedMap(FOLDERS_MAX)
        for tree in trees:
            self.want(tree, now_s)

    def tree_of(self, path: str) -> str | None:
        return next((above for above in upwards(path) if above in self.trees), None)

    def used(self, path: str, now_s: float) -> None:
        if (tree := self.tree_of(path)) is not None:
            self.trees[tree] = now_s

    def missed(self, path: str, now_s: float) -> str | None:
        """Count a miss; return the tree whose statuses should be handed out now, if any."""
        chain = upwards(path)
        wanted = None
        own = chain[1] if len(chain) > 2 else path
        misses = self._misses_in(own, now_s)
        misses.count += 1
        if misses.count >= MISSES_MIN and own != paths.ROOT:
            wanted = own
        for child, folder in pairwise(chain):
            children = self._misses_in(folder, now_s).children
            children.add(child)
            if len(children) >= (ROOT_MISSES_MIN if folder == paths.ROOT else MISSES_MIN):
                wanted = folder
        if wanted is not None:
            for folder in chain[: chain.index(wanted) + 1]:
                self._misses.pop(folder, None)
            self.want(wanted, now_s)
        return wanted

    def want(self, top: str, now_s: float) -> None:
        """Add a tree, in place of those inside it, or else of the least recently used one if there are too many."""
        if self.tree_of(top) is None:
            self.trees = {tree: used_s for tree, used_s in self.trees.items() if not paths.is_below(tree, top)}
            if len(self.trees) >= TREES_MAX:
                del self.trees[min(self.trees, key=self.trees.__getitem__)]
            self.trees[top] = now_s
        self.used(top, now_s)

    def drop_unused(self, now_s: float) -> None:
        self.trees = {tree: used_s for tree, used_s in self.trees.items() if now_s < used_s + UNUSED_S}

    def _misses_in(self, folder: str, now_s: float) -> _Misses:
        misses = self._misses.use(folder)
        if misses is None or now_s >= misses.ends_s:
            misses = self._misses[folder] = _Misses(now_s + COUNTED_S)
        return misses
