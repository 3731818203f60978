"""Lets each server of a soak count what it keeps. Every Python on the hosts imports this file at its start.

A process's memory follows its peaks, its allocator, and caches that take hours to fill, so a slow leak hides in it. A
census walks through all objects, and leaves out those that only a cache with a limit holds. The test asks for one by an
empty file /tmp/census/PID, which the server replaces with a `Census` in JSON.
"""

from __future__ import annotations

import contextlib
import ctypes
import functools
import gc
import json
import mmap
import operator
import os
import sys
import threading
from array import array
from collections import Counter, defaultdict, deque
from pathlib import Path
from typing import NamedTuple

FOLDER = Path("/tmp/census")
LEAK = Path("/tmp/leak")  # if it exists, all servers of the host leak; it has the amounts for a second
LOOK_S = 1.0
SMALL_BYTES_MAX = 512  # Python takes larger objects from malloc
CONTAINERS = (dict, list, set, deque, bytearray, array)
# The caches that keep their limit themselves, unlike a BoundedMap or a deque with `maxlen`.
OTHER_CACHES = {
    "CachedBlocks": ("_remembered",),
    "Catalog": ("containers",),  # a stock of ids, which doubles up to IDS_PER_CALL
    "History": ("buckets",),
    "Hits": ("_routes", "_kept"),
    "Inheritance": ("_log", "_positions"),
    "LogStore": ("_cache",),
    "Passes": ("_passes",),
    "ReadOrder": ("_positions",),
    "Replication": ("_removed",),
    "Segment": ("offsets",),  # until a snapshot shortens the log
    "SyncTimes": ("_spans", "_pages", "_removed_s"),
    "UnreportedReads": ("_bytes",),
    "WithheldBlocks": ("_groups", "_folders"),  # one id for each row of the catalog, as test_catalog.py checks
    "_Sequence": ("paths",),
}
_LRU_CACHE = type(functools.cache(int))


class Census(NamedTuple):
    """
    kept_bytes    of the objects that are in no cache
    native_bytes  what malloc has handed out for other things than Python's objects
    kinds         the kept objects by their class, and their entries by their container
    kinds_bytes   the size of the kept objects by their class
    """

    kept_bytes: int
    cached_bytes: int
    native_bytes: int
    kinds: dict[str, int]
    kinds_bytes: dict[str, int]


class _Malloc(ctypes.Structure):
    """struct mallinfo2"""

    _fields_ = [(name, ctypes.c_size_t) for name in ("a", "b", "c", "d", "mapped", "f", "g", "used", "i", "j")]


class _Marks:
    """A set of objects, as one byte for each 16 of the address space.

    A set of their ids would take more than all the server's objects. Its numbers would also share Python's arenas with
    what the server allocates meanwhile, so that each census would leave the process larger.
    """

    def __init__(self) -> None:
        self._regions = defaultdict[int, mmap.mmap](lambda: mmap.mmap(-1, 1 << 22))

    def add(self, each: object) -> None:
        self._regions[id(each) >> 26][id(each) >> 4 & (1 << 22) - 1] = 1

    def __contains__(self, each: object) -> bool:
        return bool(self._regions[id(each) >> 26][id(each) >> 4 & (1 << 22) - 1])


def take() -> Census:
    from pyalluxio.runtime.heap import tracked_objects  # the hosts' other programs have no pyalluxio

    gc.collect()
    mallinfo = ctypes.CDLL(None).mallinfo2
    mallinfo.restype = _Malloc
    heap, kinds, kinds_bytes, sizes = mallinfo(), Counter[str](), Counter[str](), Counter[str]()
    rest, tasks = tracked_objects(functools.partial(operator.is_not, tuple)), sys.modules.get("asyncio.tasks")
    kept = [sys.modules, *(each for each in rest if tasks and type(each) is tasks.Task)]
    cached, seen, caches = list[object](), _Marks(), _Marks()
    seen.add(kinds)
    seen.add(kinds_bytes)
    seen.add(sizes)
    while queue := kept or cached or rest:  # the collector knows objects that only C holds, but no frozen ones
        if (each := queue.pop()) in seen:
            continue
        if queue is not cached and (each in caches or _is_cache(each)):
            cached.append(each)
            continue
        if queue is cached and _is_node(each) and not _is_cache(each):  # its folder may be all that holds it
            kept.append(each)
            continue
        seen.add(each)
        sizes["cached" if queue is cached else "kept"] += (size := _size_of(each))
        sizes["large"] += size * (size > SMALL_BYTES_MAX)
        (cached if queue is cached else kept).extend(gc.get_referents(each))
        if queue is not cached:
            kinds[name := type(each).__qualname__] += 1
            kinds_bytes[name] += size
            for field, value, is_cache in _containers_of(each):
                if is_cache:
                    caches.add(value)
                else:
                    kinds[f"{name}.{field}"] += len(value)
    common = {name: count for name, count in kinds.items() if count >= 20}
    large = {name: size for name, size in kinds_bytes.items() if size >= 2000}
    return Census(sizes["kept"], sizes["cached"], heap.used + heap.mapped - sizes["large"], common, large)


def _is_node(each: object) -> bool:
    return type(each).__name__ == "Node" and type(each).__module__ == "pyalluxio.fuse.inodes.nodes"


def _is_cache(each: object) -> bool:
    kind = type(each)
    if _is_node(each):
        # The kernel's cache of names, which the mount prunes at `NODES_WANTED`. Open and replaced files are not in it.
        with contextlib.suppress(AttributeError):  # another thread is still making it
            return each.lookups > 0 and each.has_name and not each.handles
    return kind.__name__ == "BoundedMap" or kind is _LRU_CACHE or (kind is deque and each.maxlen is not None)


def _size_of(each: object) -> int:
    with contextlib.suppress(TypeError):
        return sys.getsizeof(each)
    return 0


def _containers_of(each: object) -> list[tuple[str, object, bool]]:
    """Return the fields of one of our objects that are containers, and whether each is a cache."""
    found = []
    if str(type(each).__module__).startswith(("pyalluxio", "asyncio")):
        bases = type(each).__mro__
        named = [field for base in bases for field in OTHER_CACHES.get(base.__name__, ())]
        slots = [slot for base in bases for slot in vars(base).get("__slots__", ())]
        with contextlib.suppress(RuntimeError):  # another thread changes it
            for field in (*slots, *getattr(each, "__dict__", ())):
                if isinstance(value := getattr(each, field, None), CONTAINERS):
                    found.append((field, value, field in named or _is_cache(value)))
    return found


def _leak(objects: int, native_bytes: int, descriptors: float) -> None:
    _leaked.append([str(number) * 2 for number in range(objects)])
    ctypes.CDLL(None).malloc(native_bytes)
    for _ in range(int(len(_leaked) * descriptors) - int((len(_leaked) - 1) * descriptors)):
        os.open(os.devnull, os.O_RDONLY)


def _serve() -> None:
    file, never = FOLDER / str(os.getpid()), threading.Event()
    while not never.wait(LOOK_S):
        if LEAK.exists():
            _leak(*json.loads(LEAK.read_text()))
        if file.exists() and not file.stat().st_size:
            (new := file.with_suffix(".new")).write_text(json.dumps(take()))
            new.replace(file)


def _begin() -> None:
    threading.Thread(target=_serve, name="census", daemon=True).start()


_leaked: list[list[str]] = []
if __name__ == "census" and any("pyalluxio" in word for word in sys.orig_argv):
    _begin()
    os.register_at_fork(after_in_child=_begin)
