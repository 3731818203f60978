"""Another program changes the objects that workers own, while workers pause, crash and restart.

An answer may be old, within the maximum age. But once a read or a listing has shown a version, no later one may show an
older version.
"""

from __future__ import annotations

import asyncio
import random
from contextlib import suppress
from unittest.mock import patch

import pytest
from msgspec.structs import replace

from pyalluxio import path as paths
from pyalluxio.errors import AlluxioError, NotFound
from tests.sim.cluster.bucket import SimObjects
from tests.sim.cluster.data_set import OTHER, OTHERS, PATHS, TOP, Site
from tests.sim.cluster.workload import key_of
from tests.support.scale import rounds

OLD, NEW = ("0", "1", "2", "deep/3"), ("new", "deep/new")
PAUSES_S = (0.4, 2.0, 5.0, 8.0)
EVENTS = ("pause", "pause", "pause", "pause and fail-over", "crash", "fail-over", "nothing")
FOLDER_COUNT = 2


async def attempt(site: Site, path: str) -> None:
    with suppress(AlluxioError):
        await site.fs.read_bytes(path)


class Story:
    """That of one folder. Soon its files have inodes, so each story takes a new one.

    lengths  of each path's versions in their order, which all differ; None while it is missing
    shown    the number of the oldest version that may still be shown
    """

    def __init__(self, site: Site, rng: random.Random, folder: str) -> None:
        self.site, self.rng = site, rng
        self.old = [f"{folder}/{name}" for name in OLD]
        self.lengths = {path: [len(path)] for path in self.old} | {f"{folder}/{name}": [None] for name in NEW}
        self.shown = dict.fromkeys(self.lengths, 0)
        for path in self.old:
            site.bucket.preload(key_of(path), path.encode(), age_s=3600)
        self.events: list[str] = []

    def note(self, event: str) -> None:
        self.events.append(f"{self.site.now_s:.1f} s: {event}")

    def see(self, how: str, path: str, length: int | None) -> None:
        self.note(f"{how} shows {length} bytes at {path}")
        later = self.lengths[path][self.shown[path] :]
        events = (each for each in self.events if path in each or "/" not in each)
        assert length in later, "\n".join([f"{path} goes back; it has had {self.lengths[path]}", *events])
        self.shown[path] += later.index(length)

    def change(self, path: str) -> None:
        bucket, key, lengths = self.site.bucket, key_of(path), self.lengths[path]
        if lengths[-1] is not None and self.rng.random() < 0.4:
            bucket.remove(key)
            lengths.append(None)
        else:
            lengths.append(100 + len(lengths))
            bucket.store(key, self.site.new_version(lengths[-1]))
            if lengths[-2] is None and self.rng.random() < 0.5:  # in parts, and begun ten minutes ago
                stored = bucket.objects[key].stored
                stored = replace(
                    stored, content_hash=f"{stored.content_hash}-1", last_modified_ms=stored.last_modified_ms - 600_000
                )
                bucket.objects[key] = bucket.objects[key]._replace(stored=stored)
        self.note(f"the bucket has {lengths[-1]} bytes at {path}")

    async def read(self, some: list[str]) -> None:
        for path, content in zip(some, await self.site.read(some), strict=True):
            self.see("a read", path, content and len(content))

    async def list_folder(self, folder: str) -> None:
        async def list_folder(site: Site) -> None:
            listed = {}
            with suppress(NotFound):
                listed = {each.path: each.length for each in await site.fs.list_status(folder, with_ids=False)}
            for path in self.lengths:
                if paths.parent(path) == folder:
                    self.see("a listing", path, listed.get(path))

        await self.site.with_new_client(list_folder)

    async def disturb(self) -> str:
        site, event = self.site, self.rng.choice(EVENTS)
        worker = self.rng.choice(list(site.workers.values()))
        if event.startswith("pause"):
            worker.process.pause(seconds := self.rng.choice(PAUSES_S))
            self.note(f"{worker.name} pauses for {seconds} s")
        elif event == "crash":
            await site.crash(worker)
        elif event == "fail-over":
            await site.fail_over()
        self.note(event)
        return event

    async def look(self, some: list[str]) -> None:
        for path in some:
            await (self.read([path]) if self.rng.random() < 0.5 else self.list_folder(paths.parent(path)))

    async def overtake(self, path: str) -> None:
        """The reply to a first read arrives after the object has changed, and a listing has shown that."""
        is_sent, is_listed, fetch = asyncio.Event(), asyncio.Event(), SimObjects.fetch

        async def fetch_slowly(*arguments, **options):
            fetched = await fetch(*arguments, **options)
            is_sent.set()
            await is_listed.wait()
            return fetched

        with patch.object(SimObjects, "fetch", fetch_slowly):
            reading = asyncio.create_task(attempt(self.site, path))
            await is_sent.wait()
        self.change(path)
        listed = await self.site.fs.list_status(paths.parent(path), with_ids=False)
        self.see("a listing", path, next((each.length for each in listed if each.path == path), None))
        is_listed.set()
        await reading
        await self.read([path])

    async def tell(self) -> None:
        await self.site.own(self.old[1:])
        await (self.overtake(self.old[0]) if self.rng.random() < 0.5 else self.site.own(self.old[:1]))
        for _ in range(2):
            changed = self.rng.sample(list(self.lengths), 4)
            if self.rng.random() < 0.5:
                await self.list_folder(paths.parent(changed[0]))
            for path in changed:
                self.change(path)
            await asyncio.sleep(self.rng.choice([0.0, 6.0]))  # the age of listings is 5 s
            event = await self.disturb()
            await self.look(changed)
            if event == "pause and fail-over":
                await self.site.fail_over()
            await asyncio.sleep(self.rng.choice([0.0, max(PAUSES_S)]))
            await self.read(changed)
            await self.look(changed)
            await asyncio.sleep(max(PAUSES_S) * (event != "nothing"))


@pytest.mark.parametrize("seed", range(rounds("PYALLUXIO_FORWARD_SEEDS", 4, 200)))
def test_no_reader_goes_back(seed):
    async def script(site: Site) -> None:
        rng = random.Random(seed)
        stories = [Story(site, rng, f"/far/{number}/set") for number in range(FOLDER_COUNT)]
        for story in stories:
            await story.tell()
        assert any(any(story.shown.values()) for story in stories), "no change was ever shown"

    Site(script, "1h").run()


@pytest.mark.parametrize("pause_s", [0.4, 5.0])
def test_a_paused_worker_keeps_its_objects_for_an_outage(pause_s):
    """The leader has a page, from which it can load the names under new ids while it hears nothing of the worker."""

    async def script(site: Site) -> None:
        await site.own(PATHS)
        await site.fs.set_attribute(TOP, mode=0o755)
        await site.fs.list_status(TOP, recursive=True, with_ids=False)
        site.bucket.is_away = True
        for worker in site.workers.values():
            worker.process.pause(pause_s)
        await asyncio.gather(*(attempt(site, path) for path in PATHS))
        await asyncio.sleep(pause_s + 3.0)
        assert await site.read(PATHS) == [path.encode() for path in PATHS]
        await asyncio.sleep(5.0)
        assert sum(worker.blocks.store.block_count for worker in site.workers.values()) == len(PATHS)

    Site(script).run()


@pytest.mark.parametrize("is_deleted", [False, True])
def test_a_listing_of_the_parent_during_a_pause_shows_only_whether_a_folder_exists(is_deleted):
    """It made all cached objects below unreadable in the next outage, although it had shown no version of them."""

    async def script(site: Site) -> None:
        await site.own(OTHERS)
        for path in OTHERS * is_deleted:
            site.bucket.remove(key_of(path))
        await asyncio.sleep(6.0)
        for worker in site.workers.values():
            worker.process.pause(8.0)
        listed = await site.fs.list_status(paths.parent(OTHER), with_ids=False)
        assert (OTHER in {each.path for each in listed}) != is_deleted
        await asyncio.sleep(10.0)
        site.bucket.is_away = True
        for path, content in zip(OTHERS, await site.read(OTHERS), strict=True):
            assert not content if is_deleted else content == path.encode()

    Site(script, "1h").run()


@pytest.mark.parametrize("cause", ["chmod", "pause"])
def test_a_renamed_folder_stays_cached_although_its_rows_were_void(cause):
    """Its objects moved without inodes, so they were fetched again and kept twice."""

    async def script(site: Site) -> None:
        await site.own(PATHS)
        if cause == "chmod":
            await site.fs.set_attribute(TOP, mode=0o750)
        else:
            for worker in site.workers.values():
                worker.process.pause(8.0)
            await site.fs.list_status(TOP, with_ids=False)
            await asyncio.sleep(10.0)
        await site.fs.rename(TOP, f"{TOP}-moved")
        await asyncio.sleep(3.0)
        site.bucket.is_away = True
        moved = [path.replace(TOP, f"{TOP}-moved") for path in PATHS]
        assert await site.read(moved) == [path.encode() for path in PATHS]

    Site(script, "1h").run()
