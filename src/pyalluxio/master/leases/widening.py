"""Decides how large a tree a worker gets for a miss. Pure.

A survey of a large tree takes time, and writers in a lent tree wait for claims. So misses pay for both. The first one
gets its own folder, and a higher one is due after misses in CHILDREN_MIN of its children. Each of them pays for
NAMES_PER_MISS inodes, and the next lease of the same folder takes twice as many. Until then, a lease covers one name.
"""

from __future__ import annotations

from collections.abc import Sequence
from itertools import pairwise

from msgspec import Struct, field

from pyalluxio.runtime.bounded_map import BoundedMap

CHILDREN_MIN = 4
CHILDREN_MAX = 64
NAMES_PER_MISS = 1000
COUNTED_S = 60.0
FOLDERS_MAX = 10_000


class _Credit(Struct):
    ends_s: float
    price: int = 1
    children: set[str] = field(default_factory=set)


class Widening:
    """The recent misses of all holders."""

    def __init__(self) -> None:
        self._credits: BoundedMap[tuple[int, str], _Credit] = BoundedMap(FOLDERS_MAX)

    def choose(self, holder: int, chain: Sequence[tuple[str, int]], now_s: float) -> tuple[str, int]:
        """Count a miss; return the top of its lease, and the budget of the survey.

        chain  the missed path and the folders above it that could cover it, each with its number of children
        """
        top = chain[0][0]
        chosen = None
        name_count = 0
        for height, ((child, _), (folder, child_count)) in enumerate(pairwise(chain)):
            credit = self._credits.use((holder, folder))
            if credit is None or now_s >= credit.ends_s:
                credit = self._credits[holder, folder] = _Credit(now_s + COUNTED_S)
            if len(credit.children) < CHILDREN_MAX:
                credit.children.add(child)
            name_count += child_count
            if len(credit.children) >= max(credit.price, CHILDREN_MIN if height else 1, name_count / NAMES_PER_MISS):
                top = folder
                chosen = credit
        if chosen is None:
            return top, 0
        paid = len(chosen.children)
        chosen.price = min(CHILDREN_MAX, 2 * paid)
        chosen.children = set()
        return top, paid * NAMES_PER_MISS
