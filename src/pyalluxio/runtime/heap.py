"""Finds the objects of a process without harming its other threads.

`gc.get_objects` also returns tuples that other threads are still filling. If such a thread goes on while the list
exists, its `tuple(...)` raises SystemError, since it may only resize what nobody else refers to.
"""

from __future__ import annotations

import gc
from collections.abc import Callable
from itertools import chain, compress, starmap
from typing import Any


def tracked_objects(is_wanted: Callable[[type], bool], generation: int | None = None) -> list[Any]:
    """Return the objects that the collector tracks, and whose types are wanted.

    is_wanted  must refuse `tuple`, and run no Python code
    generation  only that of the collector; 0 has the objects since its last run
    """
    everything: list[Any] = []
    fill, clear = map(everything.extend, starmap(gc.get_objects, [(generation,)])), starmap(everything.clear, [()])
    wanted = compress(everything, map(is_wanted, map(type, everything)))
    # The three lazy steps run within one call of C, so no other thread has a turn in between.
    return list(chain(fill, wanted, clear))[1:-1]
