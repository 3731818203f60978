"""How many files the commands that copy have in progress."""

from __future__ import annotations

import asyncio
import os
from typing import Any

import pytest

from pyalluxio.client.copy.copy_items import Item, Items
from pyalluxio.client.copy.copying import Copier
from pyalluxio.client.copy.file_copy import Advance

NO_CLUSTER: Any = None


@pytest.mark.parametrize(("source", "target"), [("file:///a", "/b"), ("/a", "file:///b")], ids=["in", "out"])
@pytest.mark.parametrize(("length", "at_once"), [(4096, 32), (1 << 30, 4)], ids=["small", "large"])
async def test_dozens_of_small_files_and_few_large_ones_are_copied_at_once(
    source: str, target: str, length: int, at_once: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    """One at a time, each small file would wait for its own commit; each large one takes a buffer."""
    running: list[Item] = []
    counts = []

    async def copy(self: Copier, item: Item, advance: Advance) -> None:
        running.append(item)
        counts.append(len(running))
        await asyncio.sleep(0)
        running.pop()

    monkeypatch.setattr(os, "sched_getaffinity", lambda pid: {0, 1})
    for name in ("_upload", "_download"):
        monkeypatch.setattr(Copier, name, copy)
    items = Items()
    for _ in range(100):
        items.add(Item(source, target, length))
    await Copier(NO_CLUSTER, None).copy(items)
    assert (len(counts), max(counts)) == (100, at_once)
