"""Changes of local folders, as the kernel reports them."""

from __future__ import annotations

import asyncio
from pathlib import Path

from pyalluxio.ufs.local.folder_events import ENDED_AT_ONCE, FOLDERS_MAX, Changes, FolderEvents


async def changed(events: FolderEvents) -> Changes:
    async with asyncio.timeout(10):
        await events.has_changed.wait()
    return events.take()


async def test_a_moved_tree_is_watched_at_its_new_path_only(tmp_path: Path) -> None:
    """Its old watches end in several steps, which must not end those of the new path."""
    count = 2 * ENDED_AT_ONCE
    for number in range(count):
        (tmp_path / "a" / str(number)).mkdir(parents=True)
    events = FolderEvents(str(tmp_path))
    try:
        await events.watch(events.top)
        (tmp_path / "a").rename(tmp_path / "b")
        changes = await changed(events)
        assert (changes.names, changes.appeared) == ({events.top: {"a", "b"}}, {f"{events.top}/b"})
        await events.watch(f"{events.top}/b")
        for _ in range(10):
            await asyncio.sleep(0)
        events.take()
        for number in range(count):
            (tmp_path / "b" / str(number) / "f").touch()
        names: set[str] = set()
        while len(names) < count:
            names |= (await changed(events)).names.keys()
        assert names == {f"{events.top}/b/{number}" for number in range(count)}
    finally:
        events.close()


def test_new_folders_are_counted() -> None:
    """A program that creates a million folders must not fill the memory: everything is compared instead."""
    changes = Changes()
    for number in range(FOLDERS_MAX + 1):
        assert not changes.is_lost
        changes.appear(f"/{number}")
    assert changes.is_lost
    assert len(changes.appeared) == FOLDERS_MAX
