"""How much the garbage collector has to look at, which stops a process meanwhile."""

from __future__ import annotations

import gc
from collections.abc import Callable


def entries_looked_at(make: Callable[[], object]) -> int:
    """Return how many references a full round of the collector follows in what `make` returns.

    Objects that existed before are left out, and so are those that other threads create meanwhile.
    """
    gc.collect()
    gc.freeze()
    try:
        unvisited = [make()]
        gc.collect(1)  # not a full one, which leaves out what it has looked at in vain
        tracked = {id(each): each for each in gc.get_objects()}
        count = 0
        while unvisited:
            each = unvisited.pop()
            if tracked.pop(id(each), None) is not None:
                referents = gc.get_referents(each)
                count += len(referents)
                unvisited += referents
        return count
    finally:
        gc.unfreeze()
