"""Whole directories compared with listings of the storage, in pages."""

from __future__ import annotations

import asyncio
import random
from collections.abc import AsyncIterator, Iterator
from pathlib import Path
from typing import Any

import pytest

from pyalluxio.errors import StorageUnavailable, UfsError
from pyalluxio.journal import codec
from pyalluxio.journal.entries import NOT_PERSISTED, AddMountPointEntry, UpdateInodeEntry
from pyalluxio.journal.node import EntryKind
from pyalluxio.master.commit.touched_paths import PATHS_MAX, TouchedPaths
from pyalluxio.master.namespace.freshness.path_times import Descendants
from pyalluxio.master.namespace.storage.storage_findings import StorageFailed
from pyalluxio.master.namespace.sync.tree_sync import Listing, TreeSync
from pyalluxio.master.ops import sync_tree
from pyalluxio.master.ops.load_metadata import FoundStatus
from pyalluxio.master.ops.sync_tree import Area, Differences, Part
from pyalluxio.master.ops.ufs_steps import StalePlan
from pyalluxio.ufs import interface
from pyalluxio.ufs.attributes import AS_OF
from pyalluxio.ufs.interface import TreePage, UfsStatus, UnsortedListing
from pyalluxio.wire.gen import file_system_master_pb2 as messages
from tests.support.master.master_harness import MUST_CACHE, Disk, Harness, MemoryStorage
from tests.support.master.namespace import Namespace
from tests.support.master.trees import FINGERPRINT, directory_status, file_status, inode, load, persisted_tree
from tests.support.scale import rounds
from tests.support.storage.memory_ufs import MemoryUfs

REWRITTEN = FINGERPRINT.replace("CONTENT_HASH|h", "CONTENT_HASH|i")


def compare(namespace: Namespace, area: Area, part: Part) -> tuple[Differences, int]:
    """Return what differs, and in how many steps that was found; each reads its own state."""
    steps = 1
    with namespace.reading() as context:
        comparison = sync_tree.compare(context, area, part)
        try:
            next(comparison)
            while True:
                steps += 1
                with namespace.reading() as other:
                    comparison.send(other)
        except StopIteration as stop:
            return stop.value, steps


def whole(*found: FoundStatus) -> Part:
    return Part([(f"{each.name}/" if each.is_directory else each.name, each) for each in found], "", None)


def test_both_sides_count(namespace: Namespace) -> None:
    """What only the storage has appears; what it lacks is looked at, and files of the cluster alone are not."""
    load(namespace, "/", *(file_status(name) for name in ("same", "gone", "changed")), directory_status("d"))
    namespace.file("/own")
    listing = whole(
        file_status("changed", fingerprint=REWRITTEN),
        directory_status("d"),
        file_status("f.alluxio.0x0123456789ABCDEF.tmp"),
        file_status("new"),
        file_status("same"),
    )
    found, _ = compare(namespace, Area("/", recursive=False), listing)
    assert [each.at for each in found.to_apply] == ["changed", "new"]
    assert found.unclear == ["gone"]


def test_skipping_unchanged_files_hides_no_difference(namespace: Namespace, monkeypatch: pytest.MonkeyPatch) -> None:
    files = [*(f"{name}{number:02}" for name in ("a-", "b", "c.") for number in range(20)), "b10" + "x" * 600]
    stored = {name: file_status(name) for name in files} | {f"{name}/": directory_status(name) for name in ("a", "c")}
    load(namespace, "/", *stored.values())
    load(namespace, "/c", *(file_status(name) for name in files))
    stored |= {f"c/{name}": file_status(name) for name in files}
    namespace.file("/b05-own")
    namespace.emit(UpdateInodeEntry(id=inode(namespace, "/c/a-15").id, xattr={AS_OF: b"1"}))
    namespace.emit(UpdateInodeEntry(id=inode(namespace, "/b15").id, xattr={AS_OF: b"9" * 15}))
    namespace.emit(UpdateInodeEntry(id=inode(namespace, "/c/c.15").id, persistence_state=NOT_PERSISTED))
    area, skips = Area("/", recursive=True), sync_tree.SKIPPED_MIN
    listings = [{at: status for at, status in stored.items() if at != gone} for gone in ("a/", *files[::3])]
    listings += [stored | {name: file_status(name, fingerprint=REWRITTEN)} for name in files[::3]]
    listings += [stored | {f"{name}+": file_status(f"{name}+")} for name in files[::3]]
    for listing in listings:
        results = []
        for least in (skips, len(listing)):
            monkeypatch.setattr(sync_tree, "SKIPPED_MIN", least)
            results.append(compare(namespace, area, Part(sorted(listing.items()), "", None))[0])
        assert results[0] == results[1]


def test_mount_points_are_left_alone(namespace: Namespace) -> None:
    """The parent's storage does not know them; taken for deleted, they would disappear."""
    persisted_tree(namespace)
    namespace.emit(AddMountPointEntry("/d/sub", "s3://b/", 5, False, False))
    assert compare(namespace, Area("/d", recursive=True), whole())[0].unclear == ["g"]
    assert compare(namespace, Area("/", recursive=True), whole())[0].unclear == ["d/g"]


def test_a_directory_that_vanishes_meanwhile(namespace: Namespace) -> None:
    with pytest.raises(StalePlan):
        compare(namespace, Area("/gone", recursive=False), whole())


def test_a_large_directory_takes_small_steps(namespace: Namespace) -> None:
    """A directory of a million files must not block other calls, and no file may be skipped between two steps."""
    names = [f"f{number:04}" for number in range(1000)]
    load(namespace, "/", *map(file_status, names))
    found, steps = compare(namespace, Area("/", recursive=False), whole())
    assert found.unclear == names
    assert steps == 1000 // sync_tree.COMPARED_AT_ONCE + 1


def test_unreadable_directories_lose_nothing(namespace: Namespace) -> None:
    persisted_tree(namespace)
    part = Part([("d/", directory_status("d"))], "", None, ["d/"])
    found, _ = compare(namespace, Area("/", recursive=True), part)
    assert (found.to_apply, found.unclear) == ([], [])


def test_touched_paths() -> None:
    """A file that a client deletes after a listing was requested must not come back with it."""
    touched = TouchedPaths("/d")
    assert not touched.covers("/d/f")
    touched.note("/d/e")
    touched.note("/x")
    assert [touched.covers(path) for path in ("/d/e/f", "/d/e", "/d/f", "/x")] == [True, True, False, False]
    touched.note("/")
    assert touched.covers("/d/f")
    many = TouchedPaths("/")
    for number in range(PATHS_MAX):
        many.note(f"/{number}")
    assert many.covers("/other"), "more paths than are kept"


# --- a whole master against a model --------------------------------------------------------------------------------


@pytest.fixture
def small_steps(monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    monkeypatch.setattr(interface, "PAGE_ENTRIES", 3)
    monkeypatch.setattr(sync_tree, "COMPARED_AT_ONCE", 2)
    monkeypatch.setattr(sync_tree, "WRITTEN_AT_ONCE", 2)
    yield


NAMES = ("a", "a-", "a-b", "a0", "b", "c.d")


class Model:
    """Another program that changes the storage, and a client that writes files into the cluster only."""

    def __init__(self, disk: Disk, cluster: Harness, rng: random.Random) -> None:
        self.disk = disk
        self.cluster = cluster
        self.rng = rng
        self.own: set[str] = set()
        self.open: set[str] = set()

    def new_path(self) -> str:
        return "/" + "/".join(self.rng.choices(NAMES, k=self.rng.randint(1, 3)))

    async def change_storage(self) -> None:
        path = f"/data{self.new_path()}"
        parts = path.split("/")
        there = {"/".join(parts[:depth]) for depth in range(3, len(parts) + 1)}
        ufs = self.disk.ufs
        for above in sorted(there):
            status = await ufs.status(above)
            if status is None:
                break
            if above == path or not status.is_directory:
                await (ufs.delete_directory(above, recursive=True) if status.is_directory else ufs.delete_file(above))
                if self.rng.random() < 0.5:
                    return
                break
        await ufs.put(path, b"x" * self.rng.randint(0, 3))

    async def write_here(self) -> None:
        path = self.new_path()
        if await self.cluster.exists(path):
            return
        try:
            await self.cluster.create(path, write_type=MUST_CACHE)
            if self.rng.random() < 0.3:
                self.open.add(path)
            else:
                await self.cluster.complete(path)
        except Exception:  # it leads through a file
            return
        self.own.add(path)

    async def sync(self) -> None:
        cursor: str | None = ""
        while cursor is not None:
            portion = await self.cluster.master.metadata.path_sync.sync_some("/", cursor)
            assert portion.cursor != cursor
            cursor = portion.cursor

    async def check(self) -> None:
        """The cluster has what the storage has, except where its own files hide that."""
        here = set(await self.cluster.names("/", recursive=True, load=0))
        assert self.own <= here, "a file that only existed in the cluster is gone"
        above_own = {path[:end] for path in self.own for end in range(len(path)) if path[end] == "/" and end}
        there = {path.removeprefix("/data") for path in self.disk.ufs.paths() if path.startswith("/data/")}
        hidden = {path for path in there if any(path.startswith(f"{own}/") for own in self.own)}
        assert here == (there - hidden) | self.own | above_own


@pytest.mark.usefixtures("small_steps")
@pytest.mark.parametrize("seed", range(25))
async def test_random_changes_of_both_sides(seed: int) -> None:
    """Whatever changes where: the cluster follows the storage, and loses nothing of its own."""
    rng = random.Random(seed)
    disk = Disk()
    async with disk.master() as cluster:
        model = Model(disk, cluster, rng)
        for _ in range(6):
            for _ in range(rng.randint(1, 12)):
                await model.change_storage()
            for _ in range(rng.randint(0, 3)):
                await model.write_here()
            if rng.random() < 0.3:
                before = await cluster.names("/", recursive=True, load=0)
                disk.ufs.failing = {"list": UfsError("The storage is down.")}
                with pytest.raises(StorageFailed):
                    await model.sync()
                assert await cluster.names("/", recursive=True, load=0) == before, "a failed listing changed something"
                disk.ufs.failing.clear()
            await model.sync()
            await model.check()
    disk.check()


async def test_a_listing_without_order_begins_anew(monkeypatch: pytest.MonkeyPatch) -> None:
    """The service shows that only in a later page."""
    disk = Disk()
    listings = 0

    async def tree(self: MemoryStorage, path: str, **options: Any) -> AsyncIterator[TreePage]:
        nonlocal listings
        listings += 1
        pages = [page async for page in MemoryUfs.tree(self, path, **options)]
        if listings == 1:
            yield TreePage(pages[0].entries[1:2])
            raise UnsortedListing("not in the order of keys")
        for page in pages:
            yield page

    monkeypatch.setattr(MemoryStorage, "tree", tree)
    async with disk.master() as cluster:
        for name in "abc":
            await disk.ufs.put(f"/data/{name}")
        await synced(cluster, "/")
        assert await cluster.names("/", load=0) == ["/a", "/b", "/c"]
    disk.check()


async def test_an_unreadable_directory_is_listed_later() -> None:
    """It counted as listed: its files did not appear when the storage was available again."""
    disk = Disk()
    async with disk.master() as cluster:
        await disk.ufs.put("/data/d/f")
        disk.ufs.failing = {"list /data/d": UfsError("The storage is down.")}
        with pytest.raises(StorageUnavailable, match="data/d cannot be listed"):
            await cluster.names("/", recursive=True, interval_ms=0)
        disk.ufs.failing.clear()
        assert await cluster.names("/d") == ["/d/f"]
    disk.check()


async def test_an_empty_object_with_the_name_of_a_directory(monkeypatch: pytest.MonkeyPatch) -> None:
    """Some tools leave one in a bucket: the directory appeared as an empty file, without all that is in it."""
    disk = Disk()

    async def tree(self: MemoryStorage, path: str, **options: Any) -> AsyncIterator[TreePage]:
        async for page in MemoryUfs.tree(self, path, **options):
            if path.endswith("/data"):
                page.entries.insert(0, ("a", UfsStatus("a", is_directory=False, content_hash="h")))
            yield page

    monkeypatch.setattr(MemoryStorage, "tree", tree)
    async with disk.master() as cluster:
        await disk.ufs.put("/data/a-b")
        await disk.ufs.put("/data/a/f")
        assert await cluster.names("/") == ["/a", "/a-b"]
        assert await cluster.names("/a") == ["/a/f"]
        assert await cluster.names("/", recursive=True, interval_ms=0) == ["/a", "/a/f", "/a-b"]
    disk.check()


@pytest.mark.parametrize("is_directory", [False, True])
async def test_a_replaced_file_is_never_missing(is_directory: bool) -> None:
    """Another program replaces a file: a job that lists its folder at that moment must not miss it."""
    disk = Disk()
    async with disk.master() as cluster:
        await disk.ufs.put("/data/f", b"1")
        await cluster.names("/")
        await disk.ufs.delete_file("/data/f")
        await disk.ufs.put("/data/f/g" if is_directory else "/data/f", b"12")
        sync = asyncio.ensure_future(cluster.status("/f", interval_ms=0))
        seen = []
        while not sync.done():
            seen += await cluster.names("/", load=messages.NEVER) or ["none"]
            await asyncio.sleep(0)
        assert set(seen) == {"/f"}
        assert (await sync).folder == is_directory
    disk.check()


async def test_a_directory_that_is_replaced_while_it_is_listed(monkeypatch: pytest.MonkeyPatch) -> None:
    """The new one counted as listed, although the listing was that of the old one: its files were invisible."""
    disk = Disk()
    async with disk.master() as cluster:
        await disk.ufs.put("/data/d/old")
        await disk.ufs.put("/data/e/new")
        assert await cluster.names("/") == ["/d", "/e"]

        async def tree(self: MemoryStorage, path: str, **options: Any) -> AsyncIterator[TreePage]:
            pages = [page async for page in MemoryUfs.tree(self, path, **options)]
            monkeypatch.undo()
            await cluster.delete("/d", recursive=True, unchecked=True)
            await cluster.rename("/e", "/d")
            for page in pages:
                yield page

        monkeypatch.setattr(MemoryStorage, "tree", tree)
        await cluster.names("/d")
        assert await cluster.names("/d") == ["/d/new"]
    disk.check()


async def test_a_directory_that_returns_after_the_listing(monkeypatch: pytest.MonkeyPatch) -> None:
    """It was deleted in the storage, and a file that was persisted brought it back: its old files stayed visible."""
    disk = Disk()
    async with disk.master() as cluster:
        await disk.ufs.put("/data/d/old")
        assert await cluster.names("/", recursive=True) == ["/d", "/d/old"]
        await disk.ufs.delete_directory("/data/d", recursive=True)

        async def tree(self: MemoryStorage, path: str, **options: Any) -> AsyncIterator[TreePage]:
            pages = [page async for page in MemoryUfs.tree(self, path, **options)]
            monkeypatch.undo()
            await disk.ufs.put("/data/d/new")
            for page in pages:
                yield page

        monkeypatch.setattr(MemoryStorage, "tree", tree)
        await cluster.master.metadata.path_sync.resync("/", Descendants.ALL)
        assert await cluster.names("/", recursive=True) == ["/d", "/d/new"]
    disk.check()


async def test_a_path_that_is_mounted_again_between_two_portions(monkeypatch: pytest.MonkeyPatch) -> None:
    """The sync continues behind its position; what the new storage has before that appears at the next access."""
    monkeypatch.setattr(interface, "PAGE_ENTRIES", 3)
    monkeypatch.setattr(TreeSync.portion, "__defaults__", (-1e9,))  # each portion is one page
    disk = Disk()
    names = [f"{number}" for number in range(9)]
    async with disk.master() as cluster:
        metadata = cluster.master.metadata

        async def mounted() -> None:
            storage = await cluster.new_mount("/m")
            for name in names:
                await storage.put(f"/top/{name}")

        await mounted()
        portion = await metadata.path_sync.sync_some("/m")
        portion = await metadata.path_sync.sync_some("/m", portion.cursor or "")
        assert await cluster.names("/m", load=messages.NEVER) == ["/m/0", "/m/1", "/m/2"]
        await cluster.unmount("/m")
        await mounted()
        while portion.cursor is not None:
            portion = await metadata.path_sync.sync_some("/m", portion.cursor)
        assert await cluster.names("/m") == [f"/m/{name}" for name in names]
        await synced(cluster, "/m")
        assert await cluster.names("/m", load=messages.NEVER) == [f"/m/{name}" for name in names]
    disk.check()


async def test_a_file_with_the_name_of_a_directory_above_a_mount_point() -> None:
    """The directory got the file's mode, so that nobody but its owner could reach the mount any more."""
    disk = Disk()
    async with disk.master() as cluster:
        await disk.ufs.put("/data/d/f")
        await cluster.names("/")
        await (await cluster.new_mount("/d/m")).put("/top/f")
        mode = (await cluster.status("/d")).mode
        await disk.ufs.delete_directory("/data/d", recursive=True)
        await disk.ufs.put("/data/d")
        assert await cluster.names("/", recursive=True, interval_ms=0) == ["/d", "/d/m", "/d/m/f"]
        assert (await cluster.status("/d")).mode == mode
    disk.check()


async def test_a_slow_listing_is_not_repeated_for_each_page(monkeypatch: pytest.MonkeyPatch) -> None:
    """A folder of a million files is read as a whole before its first page: a thousand times that would take hours."""
    monkeypatch.setattr(interface, "PAGE_ENTRIES", 2)
    monkeypatch.setattr(TreeSync.portion, "__defaults__", (0.0,))
    slow = property(lambda listing: 100.0, lambda listing, measured_s: None)
    monkeypatch.setattr(Listing, "opened_s", slow, raising=False)
    disk = Disk()
    listings = 0

    async def tree(self: MemoryStorage, path: str, **options: Any) -> AsyncIterator[TreePage]:
        nonlocal listings
        listings += 1
        async for page in MemoryUfs.tree(self, path, **options):
            yield page

    monkeypatch.setattr(MemoryStorage, "tree", tree)
    async with disk.master() as cluster:
        for number in range(12):
            await disk.ufs.put(f"/data/{number}")
        assert (await synced(cluster, "/"))[0] == 12
    assert listings == 1
    disk.check()


async def test_a_large_local_folder_takes_small_steps(tmp_path: Path) -> None:
    """A folder of a million files must not stop the other calls, neither when it is loaded nor when it is emptied."""
    count = rounds("PYALLUXIO_SYNCED_FILES", 3000, 100_000)
    for number in range(count):
        (tmp_path / f"{number:06}").touch()
    disk = Disk()
    async with disk.master() as cluster:
        await cluster.mount("/l", f"file://{tmp_path}")
        first = len(disk.log)
        assert await synced(cluster, "/l") == (count, count)
        sizes = [len(codec.decode_batch(entry.data)) for entry in disk.log[first:] if entry.kind is EntryKind.DATA]
        assert max(sizes) <= 2 * sync_tree.WRITTEN_AT_ONCE + 10
        for number in range(0, count, 2):
            (tmp_path / f"{number:06}").unlink()
        assert await synced(cluster, "/l") == (count // 2, count // 2)
        assert await synced(cluster, "/l") == (count // 2, 0)
        assert await cluster.names("/l", load=0) == [f"/l/{number:06}" for number in range(1, count, 2)]
    disk.check()


async def synced(cluster: Harness, path: str) -> tuple[int, int]:
    """Sync a path in portions; return the number of files that were compared, and of changes."""
    files = changes = 0
    cursor: str | None = ""
    while cursor is not None:
        portion = await cluster.master.metadata.path_sync.sync_some(path, cursor)
        assert portion.failures == ()
        cursor, files, changes = portion.cursor, files + portion.file_count, changes + portion.change_count
    return files, changes
