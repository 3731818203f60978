"""No call of fsspec's mapper changes a key by an answer that the fallback may have given."""

from __future__ import annotations

import importlib
import inspect
import os
import random
from contextlib import suppress

from fsspec.implementations.local import LocalFileSystem
from fsspec.mapping import FSMap

from pyalluxio.client.read.fallback_scope import needs_master


def test_random_calls_that_change_something_read_only_from_masters(tmp_path):
    """`setdefault` emptied an unpersisted file, and `pop` deleted one and returned its older bytes."""
    importlib.import_module("pyalluxio.fsspec.file_system")
    print("seed", seed := int(os.environ.get("SEED") or random.randrange(1 << 32)))
    chance, fallbacks, changing, reading = random.Random(seed), [], set(), set()

    class Watched(LocalFileSystem):
        def cat(self, *arguments, **options):
            fallbacks.append(not needs_master())
            return super().cat(*arguments, **options)

    mapper = FSMap(str(tmp_path), Watched())
    names = [name for name, _ in inspect.getmembers(FSMap, inspect.isfunction) if name[0] != "_"]
    for _ in range(3_000):
        name, key, value = chance.choice(names), chance.choice("abc"), chance.randbytes(4)
        before = {file: file.read_bytes() for file in tmp_path.iterdir()}
        fallbacks.clear()
        with suppress(TypeError, KeyError, ValueError, AttributeError, OSError):
            takes_many = name in ("update", "setitems", "getitems", "delitems")
            getattr(mapper, name)(*([{key: value}] if takes_many else [key, value][: chance.randrange(3)]))
        if before != {file: file.read_bytes() for file in tmp_path.iterdir()}:
            changing.add(name)
        if any(fallbacks):
            reading.add(name)
    assert {"pop", "popitem", "setdefault"} <= changing and "get" in reading and not changing & reading
