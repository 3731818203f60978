"""Decides when a listing in the background replaces requests for single paths. Pure.

A page answers for a thousand paths, but a folder may have millions of which a job needs a few. So there is one rule of
credit (`Account`): each request that a listing would save earns one, and a page is listed when its price is earned.
After a page that is dense with paths in use, the listing continues at the lowest price. After a thin one the price
doubles, and the listing skips to the first path that pays for it. So scattered files cost a few pages in all.

Two kinds of directories have an account:

- A folder in which lookups find new names, as from a manifest. If most of them are directories, a program is walking
  down paths, and the listing is recursive.
- A busy tree: FILES_MIN known files below it were used whose status has expired or is about to, and not many of them in
  one subdirectory. Its pages are listed again shortly before they expire, so that no caller waits. Each file earns once
  in such a round, and the tree ends with a round that has not earned USES_PER_REQUEST times its cost. If that is its
  first, it takes twice as many files to make it busy again during MEMORY_S.

A tree is too large if its listing takes longer than a round, so that the first pages expire before the last arrive. It
would fill the leader and still leave most files to single checks. So it ends for MEMORY_S, and only its busy parts are
listed.

For example, 100 new names in a folder cost 4 lookups and a page, and 2,000 out of a million cost 4 pages. An epoch over
100,000 known files costs 100 pages in each round.
"""

from __future__ import annotations

import sys
from collections.abc import Callable
from zlib import crc32

from msgspec import Struct, field

from pyalluxio import path as paths
from pyalluxio.runtime.bounded_map import BoundedMap
from pyalluxio.ufs.key_order import END, just_before

DENSE_SHARE = 1 / 30
LOOKUPS_PER_PAGE = 4
FILES_MIN = 16
FIRST_CREDIT = 4.0
# What the start of a tree counts for the directories above it: a job that reads folder after folder moves up.
TREE_FILES = 4
SUBDIRECTORY_SHARE = 0.3
USES_PER_REQUEST = 2
# Of the maximum age: from when on a file counts as about to expire, and when its page is listed again.
EXPIRING_SHARE = 0.75
ROUND_SHARE = 0.85
MEMORY_S = 600.0
PASS_S = 30.0  # that a listing may take under any age
TREES_MAX = 256
PATHS_MAX = 20_000
_LOOK_SHARE = 0.02
_SEEN_BITS = 1 << 18  # 32 kB for each tree


class Account(Struct, gc=False):
    """The credit of a directory's listing, in requests.

    balance  directories among the new names since the last page, less files
    after    where the listing continues; None after a thin page
    lowest   the first position among the paths that have needed a request since the last page
    """

    path: str
    began_s: float
    lowest_price: float = LOOKUPS_PER_PAGE
    price: float = LOOKUPS_PER_PAGE
    credit: float = 0.0
    spent: float = 0.0
    balance: int = 0
    after: str | None = ""
    lowest: str = END
    has_gaps: bool = False  # a page was thin

    def needs(self, path: str) -> None:
        """Note a path that no young page answers for."""
        self.lowest = min(self.lowest, path[len(self.path) :].lstrip("/"))

    def next_page(self) -> str | None:
        """Return the position behind which a page may be listed now, if any."""
        if self.credit < self.price:
            return None
        return just_before(self.lowest) if self.after is None and self.lowest != END else self.after

    def pay(self, upto: str, known_count: int, new_count: int, *, is_useful: bool, request_count: int = 1) -> None:
        """Count a page that ends at a position, and had so many paths with an inode, and so many unheard of."""
        cost = self.price + request_count - 1
        self.credit, self.spent, self.lowest, self.balance = self.credit - cost, self.spent + cost, END, 0
        if is_useful and (upto == END or known_count >= new_count * DENSE_SHARE):
            self.price, self.after = self.lowest_price, "" if upto == END else upto
        else:
            self.price, self.after, self.has_gaps = 2 * max(self.price, new_count * DENSE_SHARE), None, True


class Tree(Account):
    """A busy directory, in its current round.

    use_count  distinct files that were used in this round; a little too low, since they are told apart by a hash
    due_s      when to look for pages that are about to expire
    listing_s  how long its pages have taken in this round; `last_listing_s` in the one before
    pass_s     the same since the current pass began
    """

    age_s: float = 0.0
    seen: bytearray = field(default_factory=lambda: bytearray(_SEEN_BITS // 8))
    use_count: int = 0
    due_s: float = 0.0
    listing_s: float = 0.0
    last_listing_s: float = 0.0
    pass_s: float = 0.0
    is_first_round: bool = True

    @property
    def round_s(self) -> float:
        return self.age_s * ROUND_SHARE

    def is_idle(self, now_s: float) -> bool:
        return now_s >= self.began_s + self.round_s + self.age_s

    def completed(self, now_s: float) -> None:
        """Note the end of a pass. In a tree with gaps, the next one begins at a file that needs it."""
        self.after, self.lowest = None if self.has_gaps else "", END
        self.due_s, self.pass_s = now_s + self.age_s * _LOOK_SHARE, 0.0

    def count(self, path: str) -> None:
        """Count the use of a file."""
        byte, bit = divmod(crc32(path.encode(errors="replace")) % _SEEN_BITS, 8)
        if not self.seen[byte] >> bit & 1:
            self.seen[byte] |= 1 << bit
            self.use_count += 1
            self.credit += 1


class _Demand(Struct, gc=False):
    """A number of expiring files at or below a path, which counts until `ends_s`."""

    ends_s: float
    count: int = 0


class BusyTrees:
    """The accounts of one leadership; no busy tree is inside another of the same mount.

    may_list  whether a directory may become one
    """

    def __init__(self, may_list: Callable[[str], bool]) -> None:
        self._may_list = may_list
        self.trees: dict[str, Tree] = {}
        self._folders: BoundedMap[str, Account] = BoundedMap(PATHS_MAX)
        self._demands: BoundedMap[str, _Demand] = BoundedMap(PATHS_MAX)
        # The counts that directories need instead of FILES_MIN.
        self._bars: BoundedMap[str, _Demand] = BoundedMap(PATHS_MAX)

    def found(self, path: str, now_s: float, *, is_directory: bool) -> Account:
        """Count a path that a lookup has loaded, and return the account of its folder."""
        folder = self._folders.use(directory := paths.parent(path))
        if folder is None or now_s > folder.began_s + MEMORY_S:
            folder = self._folders[directory] = Account(directory, now_s)
        folder.began_s = now_s
        folder.credit += 1
        folder.balance += 1 if is_directory else -1
        folder.needs(path)
        return folder

    def used(self, path: str, top: str, now_s: float, age_s: float, confirmed_s: float) -> Tree | None:
        """Count the use of a known path; return the busy tree that contains it, if there is one now.

        top          its mount point
        confirmed_s  when the storage was last asked about it
        """
        tree = self.tree_of(path, top)
        if tree is not None and (now_s < tree.began_s + tree.round_s or self._next_round(tree, now_s)):
            tree.count(path)
            if now_s - confirmed_s >= tree.round_s:
                tree.needs(path)
            return tree
        if now_s - confirmed_s < age_s * EXPIRING_SHARE or self._add(path, 1, now_s, age_s) > 1:
            return None
        return self._count_expiring(paths.upwards(path, top)[1:], now_s, age_s)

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
            tree = self.trees[directory] = Tree(
                directory, now_s, lowest_price=1, price=1, credit=FIRST_CREDIT, age_s=age_s
            )
            return tree
        return None

    def _next_round(self, tree: Tree, now_s: float) -> bool:
        """Begin the next round of a tree and return True, or end the tree."""
        has_paid = tree.use_count >= USES_PER_REQUEST * max(tree.spent, tree.price, FIRST_CREDIT)
        if not has_paid and tree.is_first_round:
            self._bars[tree.path] = _Demand(tree.began_s + MEMORY_S, 2 * (FILES_MIN + tree.use_count))
        if not has_paid or tree.is_idle(now_s):
            self.end(tree)
            return False
        tree.began_s, tree.credit, tree.spent, tree.use_count = now_s, tree.use_count, 0.0, 0
        tree.listing_s, tree.last_listing_s = 0.0, tree.listing_s
        if tree.after is None:  # a thin page has ended the pass
            tree.pass_s = 0.0
        tree.seen, tree.is_first_round = bytearray(_SEEN_BITS // 8), False
        return True

    def listed(self, tree: Tree, took_s: float, now_s: float) -> None:
        """Count the time of a tree's page, and end the tree if it is too large."""
        tree.listing_s += took_s
        tree.pass_s += took_s
        if tree.pass_s > max(tree.round_s, PASS_S):
            self._bars[tree.path] = _Demand(now_s + MEMORY_S, sys.maxsize)
            self.end(tree)

    def end(self, tree: Tree) -> None:
        """Remove a tree, unless another has taken its place."""
        if self.trees.get(tree.path) is tree:
            del self.trees[tree.path]

    def _add(self, path: str, count: int, now_s: float, age_s: float) -> int:
        demand = self._demands.use(path)
        if demand is None or now_s >= demand.ends_s:
            demand = self._demands[path] = _Demand(now_s + age_s)
        demand.count = max(0, demand.count + count)
        return demand.count
