"""Lets each server of a soak count its live objects. Every Python on the hosts imports this file at its start.

A process's memory also follows its peaks and its allocator, so a slow leak hides in it. These counts do not:

    /tmp/census/PID        the number of Python's small objects, and the bytes that malloc has handed out
    /tmp/census/PID.kinds  a line of JSON every few minutes: objects by their class, and entries by their container
"""

from __future__ import annotations

import contextlib
import ctypes
import gc
import itertools
import json
import os
import sys
import threading
from collections import Counter, deque
from pathlib import Path

FOLDER = Path("/tmp/census")
INTERVAL_S, KINDS_EVERY = 5.0, 60
CONTAINERS = (dict, list, set, deque, bytearray)


class _Malloc(ctypes.Structure):
    """struct mallinfo2"""

    _fields_ = [(name, ctypes.c_size_t) for name in ("a", "b", "c", "d", "mapped", "f", "g", "used", "i", "j")]


def kinds() -> Counter[str]:
    """Count all objects that can be reached, also frozen ones and those that the collector does not track."""
    counts, seen, found = Counter[str](), set[int](), [sys.modules, *gc.get_objects()]
    own = {id(counts), id(seen), id(found)}
    while found:
        if id(each := found.pop()) in seen or id(each) in own:
            continue
        seen.add(id(each))
        counts[name := type(each).__qualname__] += 1
        found += gc.get_referents(each)
        if str(type(each).__module__).startswith(("pyalluxio", "asyncio")):
            slots = [slot for base in type(each).__mro__ for slot in vars(base).get("__slots__", ())]
            with contextlib.suppress(Exception):  # another thread changes it
                for field in (*slots, *getattr(each, "__dict__", ())):
                    if isinstance(value := getattr(each, field, None), CONTAINERS):
                        counts[f"{name}.{field}"] += len(value)
    return counts


def _count() -> None:
    malloc, file, never = ctypes.CDLL(None).mallinfo2, FOLDER / str(os.getpid()), threading.Event()
    malloc.restype = _Malloc
    for turn in itertools.count(1):
        never.wait(INTERVAL_S)
        FOLDER.mkdir(exist_ok=True)
        heap = malloc()
        file.with_suffix(".new").write_text(f"{sys.getallocatedblocks()} {heap.used + heap.mapped}")
        file.with_suffix(".new").replace(file)
        if turn % KINDS_EVERY == 0:
            with file.with_suffix(".kinds").open("a") as lines:
                print(json.dumps({name: count for name, count in kinds().items() if count >= 20}), file=lines)


def _begin() -> None:
    threading.Thread(target=_count, name="census", daemon=True).start()


if __name__ == "census" and any("pyalluxio" in word for word in sys.orig_argv):
    _begin()
    os.register_at_fork(after_in_child=_begin)
