"""Decides which trees are revalidated by a recursive listing instead of one request for each file. Pure.

A listing confirms a thousand files with one request, but the size of a tree in the storage is not known in advance,
and a bucket may be huge. So listings are paid for by use:

Rule 1: a directory becomes a busy tree once FILES_MIN distinct files below it were used whose status has expired or is
        about to, unless many of them are in one subdirectory, which then gets its turn first.
Rule 2: each distinct file that is used earns its tree one request. A page that mostly adds unknown files costs many.
Rule 3: the pages of a tree are listed again shortly before they expire, so that no caller has to wait. Only a use
        starts that: an idle tree costs nothing.
Rule 4: a tree stays busy while each round, the time between two listings, uses USES_PER_REQUEST distinct files for each
        request. If the first round fails that, it takes twice as many files to make it busy again during BAR_S.

For example, 40 hot files in a bucket of a million cost about 30 pages once, and then 40 checks a minute. An epoch over
100,000 files costs 100 pages in each round.
"""

from __future__ import annotations

from collections import OrderedDict
from collections.abc import Callable
from zlib import crc32

from msgspec import Struct

from pyalluxio import path as paths

FILES_MIN = 16
FIRST_CREDIT = 4.0
# What the start of a tree counts for the directories above it: a job that reads folder after folder moves up.
TREE_FILES = 4
SUBDIRECTORY_SHARE = 0.3
NEW_PATHS_PER_REQUEST = 30
USES_PER_REQUEST = 2
# Of the maximum age: from when on a file counts as about to expire, and when its page is listed again.
EXPIRING_SHARE = 0.75
ROUND_SHARE = 0.85
BAR_S = 600.0
TREES_MAX = 256
PATHS_MAX = 20_000
_LOOK_SHARE = 0.02
_SEEN_BITS = 1 << 18  # 32 kB for each tree


class Tree(Struct):
    """A busy directory, in its current round.

    credit     requests that its listing may still make
    spent      requests of this round, with the surcharge for unknown files
    use_count  distinct files that were used in this round; a little too low, since they are told apart by a hash
    due_s      when to look for pages that are about to expire
    """

    path: str
    age_s: float
    began_s: float
    seen: bytearray
    credit: float = FIRST_CREDIT
    spent: float = 0.0
    use_count: int = 0
    due_s: float = 0.0
    is_first_round: bool = True
    was_complete: bool = False  # all its pages were young at some time in this round

    @property
    def round_s(self) -> float:
        return self.age_s * ROUND_SHARE

    def is_idle(self, now_s: float) -> bool:
        return now_s >= self.began_s + self.round_s + self.age_s

    def completed(self, now_s: float) -> None:
        """Note that no page is about to expire."""
        self.was_complete, self.due_s = True, now_s + self.age_s * _LOOK_SHARE

    def count(self, path: str) -> None:
        """Count the use of a file."""
        byte, bit = divmod(crc32(path.encode(errors="replace")) % _SEEN_BITS, 8)
        if not self.seen[byte] >> bit & 1:
            self.seen[byte] |= 1 << bit
            self.use_count += 1
            self.credit += 1

    def pay(self, request_count: int, new_count: int) -> None:
        """Count a page of its listing, which added `new_count` paths to the namespace."""
        cost = request_count + new_count / NEW_PATHS_PER_REQUEST
        self.credit -= cost
        self.spent += cost


class _Demand(Struct, gc=False):
    """A number of expiring files at or below a path, which counts until `ends_s`."""

    ends_s: float
    count: int = 0


class BusyTrees:
    """The busy trees of one leadership; none is inside another of the same mount.

    may_list  whether a directory may become one
    """

    def __init__(self, may_list: Callable[[str], bool]) -> None:
        self._may_list = may_list
        self.trees: dict[str, Tree] = {}
        self._demands: OrderedDict[str, _Demand] = OrderedDict()
        self._bars: OrderedDict[str, _Demand] = OrderedDict()  # the counts that directories need instead of FILES_MIN

    def used(self, path: str, top: str, now_s: float, age_s: float, confirmed_s: float) -> Tree | None:
        """Count the use of a known path; return the busy tree that contains it, if there is one now.

        top          its mount point
        confirmed_s  when the storage was last asked about it
        """
        tree = self.tree_of(path, top)
        if tree is not None and (now_s < tree.began_s + tree.round_s or self._next_round(tree, now_s)):
            tree.count(path)
            return tree
        if now_s - confirmed_s < age_s * EXPIRING_SHARE or self._add(path, 1, now_s, age_s) > 1:
            return None
        return self._count_expiring(_above(path, top), now_s, age_s)

    def tree_of(self, path: str, top: str) -> Tree | None:
        """Return the busy tree that contains a path."""
        while self.trees and len(path) > len(top):
            path = path[: path.rfind("/")] or paths.ROOT
            if (tree := self.trees.get(path)) is not None:
                return tree
        return None

    def _count_expiring(self, directories: list[str], now_s: float, age_s: float) -> Tree | None:
        counts = [self._add(directory, 1, now_s, age_s) for directory in directories]
        for index, (directory, count) in enumerate(zip(directories, counts, strict=True)):
            bar = self._bars.get(directory)
            if count < (bar.count if bar is not None and now_s < bar.ends_s else FILES_MIN):
                continue
            if (index and counts[index - 1] > count * SUBDIRECTORY_SHARE) or not self._may_list(directory):
                continue
            for other in list(self.trees.values()):
                if other.is_idle(now_s) or paths.is_below(other.path, directory):
                    self.end(other)
            if len(self.trees) >= TREES_MAX:
                return None
            self._add(directory, -count, now_s, age_s)
            for higher in directories[index + 1 :]:
                self._add(higher, TREE_FILES - count, now_s, age_s)
            tree = self.trees[directory] = Tree(directory, age_s, now_s, bytearray(_SEEN_BITS // 8))
            return tree
        return None

    def _next_round(self, tree: Tree, now_s: float) -> bool:
        """Begin the next round of a tree and return True, or end the tree."""
        has_paid = tree.was_complete and tree.use_count >= USES_PER_REQUEST * max(tree.spent, FIRST_CREDIT)
        if not has_paid and tree.is_first_round:
            self._bars[tree.path] = _Demand(tree.began_s + BAR_S, 2 * (FILES_MIN + tree.use_count))
            self._bars.move_to_end(tree.path)
            if len(self._bars) > PATHS_MAX:
                self._bars.popitem(last=False)
        if not has_paid or tree.is_idle(now_s):
            self.end(tree)
            return False
        tree.began_s, tree.credit, tree.spent, tree.use_count = now_s, tree.use_count, 0.0, 0
        tree.seen, tree.is_first_round, tree.was_complete = bytearray(_SEEN_BITS // 8), False, False
        return True

    def end(self, tree: Tree) -> None:
        """Remove a tree, unless another has taken its place."""
        if self.trees.get(tree.path) is tree:
            del self.trees[tree.path]

    def _add(self, path: str, count: int, now_s: float, age_s: float) -> int:
        demand = self._demands.pop(path, None)
        if demand is None or now_s >= demand.ends_s:
            demand = _Demand(now_s + age_s)
        demand.count = max(0, demand.count + count)
        self._demands[path] = demand
        if len(self._demands) > PATHS_MAX:
            self._demands.popitem(last=False)
        return demand.count


def _above(path: str, top: str) -> list[str]:
    """Return the directories above a path, from its parent up to `top`."""
    directories = []
    while len(path) > len(top):
        path = paths.parent(path)
        directories.append(path)
    return directories
