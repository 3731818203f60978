"""The table of owned objects, and its copy and log on disk: no master could say what their blocks are."""

from __future__ import annotations

import asyncio
import itertools
import os
import random
import threading
from collections.abc import AsyncIterator
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from pyalluxio.ids import BlockId, block_id, file_id_of_block
from pyalluxio.path import has_prefix
from pyalluxio.ufs.objects.objects import Stored
from pyalluxio.wire.gen import lease_pb2 as pb
from pyalluxio.wire.leases import Renewal
from pyalluxio.worker.disk.identity import Identity
from pyalluxio.worker.disk.index_file import ROOM_SLACK_BYTES, IndexFile
from pyalluxio.worker.disk.local_blocks import LocalBlocks
from pyalluxio.worker.disk.saved_folder import OBJECT_LOG, OBJECTS, SavedFolder
from pyalluxio.worker.disk.tier_config import TierDirectory
from pyalluxio.worker.leases import catalog as catalogs
from pyalluxio.worker.leases import saved_catalog
from pyalluxio.worker.leases.catalog import Catalog, State
from pyalluxio.worker.leases.object_table import Form, ObjectsHead, Row
from pyalluxio.worker.leases.saved_catalog import SavedCatalog
from pyalluxio.worker.masters.block_lengths import LengthCheck
from pyalluxio.worker.objects.own_files import OwnFiles
from pyalluxio.worker.store import DirectorySpec
from tests.support.waiting import until
from tests.support.worker.fake_master import running_master
from tests.support.worker.local_blocks import adding_to

FORM = Form(pb.ObjectForm(mountPoint="/", mountUri="s3://bucket/", ageS=60).SerializeToString())
SIZE_BYTES = 32 << 10


class Site:
    """A worker with two disks, whose blocks stay while its catalog is restarted."""

    def __init__(self, folder: Path) -> None:
        directories = [TierDirectory(DirectorySpec(0, "SSD", "SSD", 1 << 30), str(folder / name)) for name in "ab"]
        self.blocks = LocalBlocks.open(directories, ".tmp_blocks", 16)
        self.store, self.disks = self.blocks.store, IndexFile(self.blocks, Identity(()))
        self.last_disk, self.copy = self.store.locations[1], folder / "b/.saved" / OBJECTS
        self.log = self.copy.with_name(f"{OBJECT_LOG}.new")
        self.catalog, self._holder, self._containers = Catalog(self.store), 0, itertools.count(1)

    async def start(self, cluster_id: str = "ours", *, has_blocks: bool = True) -> None:
        """Begin a new process, whose leader lets the last holder go on. Without `stop`, the last one has crashed."""
        self.catalog.close()
        for each in self.store.unreported.group_after(-1)[1]:
            self.store.disclose(each)
        self.catalog = Catalog(self.store)
        self.saved = SavedCatalog(self.catalog, self.disks)
        await self.saved.load(SIZE_BYTES, has_blocks=has_blocks)
        if self.catalog.environment is None:
            self.catalog.open(SIZE_BYTES)
            self.catalog.resume(State(), ObjectsHead())
        self._holder += 1
        self.catalog.renewed(Renewal(self._holder, predecessor=self._holder - 1), cluster_id, is_void=False)
        self.catalog.state.trees = ["/"]

    async def stop(self) -> None:
        await self.saved.close(60)

    def put(self, path: str) -> BlockId:
        row = Row(block_id(next(self._containers), 0), 10, 5000, "hash" * 80, False, None, 0, 0, 0, b"")
        row.confirmed_s = self.catalog.now_s()
        self.catalog.put(path, row, FORM)
        return row.block_id

    def ids(self) -> dict[str, int]:
        return {path: row.block_id for path, row in self.catalog.rows("/")}

    def valid(self) -> set[str]:
        return {path for path, row in self.catalog.rows("/") if not self.catalog.is_void(path, row)}


@pytest.fixture
async def site(tmp_path: Path) -> AsyncIterator[Site]:
    await (site := Site(tmp_path)).start()
    yield site
    site.catalog.close()
    site.blocks.close()


class RandomLife:
    """Random steps, and what they must leave. `on_disk` are the rows at each length of the log."""

    def __init__(self, site: Site, seed: int) -> None:
        self.site, self.chance = site, random.Random(seed)
        self.ids: dict[str, int] = {}
        self.valid: set[str] = set()
        self.on_disk: dict[int, dict[str, int]] = {0: {}}
        self.swept_count = 0

    def path(self, depth_min: int) -> str:
        """The names sort before and behind the slash."""
        return "/" + "/".join(self.chance.choices(["a", "a.", "a0", "é"], k=self.chance.randint(depth_min, 3)))

    async def put(self) -> None:
        site, path = self.site, self.path(2)
        if not site.catalog.is_full:
            self.ids[path] = site.put(path)
            self.valid.add(path)
            if self.chance.random() < 0.4:
                site.store.adopt(self.ids[path], 10, site.last_disk)
            return
        while site.catalog.sweep():
            pass
        for swept in self.ids.keys() - site.ids().keys():
            assert site.store.committed(self.ids.pop(swept)) is None
            assert any(has_prefix(swept, top) for top in site.catalog.forgotten), "a default ACL would reach it"
            self.swept_count += 1

    async def claim_name(self) -> None:
        self.site.catalog.claim(path := self.path(2), is_tree=False)
        self.valid.discard(path)

    async def claim_tree(self) -> None:
        self.site.catalog.claim(top := self.path(1), is_tree=True)
        self.valid = {path for path in self.valid if not has_prefix(path, top)}

    async def save(self) -> None:
        assert await self.site.saved.save()
        self._note_saved()

    def _note_saved(self) -> None:
        length = self.site.log.stat().st_size if self.site.log.exists() else 0
        self.on_disk = {at: ids for at, ids in self.on_disk.items() if at < length} | {length: dict(self.ids)}

    async def restart(self) -> None:
        await self.site.stop()
        self._note_saved()
        await self.site.start()

    async def crash(self) -> None:
        if (length := max(self.on_disk)) and self.chance.random() < 0.7:
            data, length = bytearray(self.site.log.read_bytes()), self.chance.randrange(length)
            data[length] ^= 1
            self.site.log.write_bytes(self.chance.choice([data, data[:length], data[:length] + bytes(64)]))
        self.ids, self.valid = dict(self.on_disk[max(at for at in self.on_disk if at <= length)]), set()
        await self.site.start()
        assert self.site.catalog.state.may_have_inodes or not self.ids
        self.site.catalog.unsaved = None
        await self.save()

    def check(self) -> None:
        site, catalog = self.site, self.site.catalog
        while catalog.unwanted:
            site.store.remove(unwanted := catalog.unwanted.pop())
            site.store.disclose(unwanted)
        assert site.ids() == self.ids
        assert site.valid() == self.valid & self.ids.keys()
        assert {catalog.path_of(each): each for each in catalog.ids_after(0, 1000)} == self.ids
        assert len(site.store.unreported) == len(self.ids)
        assert site.store.unreported.block_count == len(list(filter(site.store.committed, self.ids.values())))
        site.store.validate()


@pytest.mark.parametrize("seed", [1, *(pytest.param(seed, marks=pytest.mark.full) for seed in range(2, 6))])
async def test_crashes_cut_logs_and_a_full_table(site: Site, seed: int, monkeypatch: pytest.MonkeyPatch) -> None:
    """A row with another version's id, or one that counts after its claim, would give a reader wrong bytes."""
    print(f"seed {seed}")
    monkeypatch.setattr(catalogs, "STEP_ROWS", 4)
    monkeypatch.setattr(catalogs, "UNSAVED_MAX", 30)
    monkeypatch.setattr(saved_catalog, "LOG_BYTES_MIN", 0)
    life = RandomLife(site, seed)
    steps = {life.put: 70, life.claim_name: 8, life.claim_tree: 5, life.save: 12, life.restart: 2, life.crash: 3}
    for step in life.chance.choices(list(steps), list(steps.values()), k=500):
        await step()
        life.check()
    assert life.swept_count


async def test_a_reboot_ends_all_ages_and_another_cluster_all_rows(site: Site, monkeypatch: pytest.MonkeyPatch) -> None:
    block = site.put("/f")
    await site.stop()
    monkeypatch.setattr(saved_catalog, "this_boot", lambda: ("another boot", 0.0))
    await site.start()
    assert (site.valid(), site.catalog.state.may_have_inodes) == ({"/f"}, False)
    assert site.catalog.now_s() - site.catalog.get("/f").confirmed_s > 365 * 86400
    await site.start("theirs")
    assert not site.ids() and block not in site.store.unreported


async def test_a_damaged_copy_and_the_log_of_an_earlier_one_are_ignored(site: Site) -> None:
    for _ in range(2):
        site.put("/f")
        assert await site.saved.save()
    earlier, latest = site.log.read_bytes(), site.put("/f")
    await site.stop()
    site.log.write_bytes(earlier)
    await site.start()
    assert site.ids() == {"/f": latest}
    site.copy.write_bytes(site.copy.read_bytes().replace(b"/f", b"/g"))
    await site.start()
    assert site.ids() == {}


async def test_a_start_finds_the_latest_copy_on_any_disk(site: Site) -> None:
    site.put("/f")
    await site.stop()
    os.utime(site.copy, (1, 1))
    site.store.restore(site.last_disk, is_read_only=True)
    await site.start()
    site.put("/g")
    await site.stop()
    site.store.restore(site.last_disk)
    await site.start()
    assert site.valid() == {"/f", "/g"}


async def test_a_hanging_disk_stops_neither_saving_nor_a_start(site: Site, monkeypatch: pytest.MonkeyPatch) -> None:
    may_end, opened = threading.Event(), SavedFolder._folder

    def hanging(folder: SavedFolder) -> Any:
        if folder.path == str(site.copy.parent):
            may_end.wait(120)
        return opened(folder)

    monkeypatch.setattr(SavedFolder, "_folder", hanging)
    monkeypatch.setattr(saved_catalog, "LOG_S", 0.01)
    try:
        with monkeypatch.context() as hurried:
            hurried.setattr(saved_catalog, "FIND_TIMEOUT_S", 0.01)
            await site.start(has_blocks=False)
            await site.start()
        block, saved = site.put("/f"), site.saved
        saving = asyncio.create_task(saved.save())
        await until(lambda: saved._writes)
        site.store.lose(site.last_disk)
        assert not await saving
        assert await saved.save()
        await site.start()
        assert site.ids() == {"/f": block}
    finally:
        may_end.set()
    await asyncio.wait(saved._writes.values())


async def test_blocks_give_way_but_a_masters_headroom_does_not(site: Site, monkeypatch: pytest.MonkeyPatch) -> None:
    """A cache that fills its disk would be lost at each restart, or would stop the journal beside it."""
    site.store.lose(site.store.locations[0])
    for number in range(4):
        await adding_to(site.blocks).put(site.put(f"/{number}"), bytes(ROOM_SLACK_BYTES))

    def full_disk(path: str) -> Any:
        free = 5 - sum(file.name.isdigit() for file in Path(path).iterdir())
        return SimpleNamespace(f_blocks=5, f_bavail=free, f_frsize=ROOM_SLACK_BYTES)

    monkeypatch.setattr(os, "statvfs", full_disk)
    site.blocks.files.headroom_bytes[site.last_disk] = ROOM_SLACK_BYTES
    assert await site.saved.save()
    assert site.store.block_count == 2
    site.blocks.files.headroom_bytes[site.last_disk] = 5 * ROOM_SLACK_BYTES
    site.put("/later")
    assert not await site.saved.save()
    assert site.log.stat().st_size == 0
    site.blocks.files.headroom_bytes[site.last_disk] = 0
    assert await site.saved.save()
    await site.start()
    assert len(site.ids()) == 5


async def test_after_a_crash_cut_blocks_go_and_those_with_inodes_are_reported(site: Site) -> None:
    """The log lacks the last hand-over, and only the rows have the lengths of the other blocks."""
    handed_over, whole, cut = map(site.put, ("/a", "/b", "/c"))
    for block, length in ((handed_over, 10), (whole, 10), (cut, 4)):
        await adding_to(site.blocks).put(block, bytes(length))
        site.blocks.doubt(block)
    assert await site.saved.save()
    await site.start()
    async with running_master() as (master, link):
        master.is_ours, master.lengths = True, {handed_over: 10}
        running = asyncio.create_task((files := OwnFiles(site.catalog, link)).run())
        await until(lambda: not site.catalog.state.may_have_inodes)
        running.cancel()
        assert await files.lengths([whole, block_id(99, 0), handed_over]) == [10, -1, 10]
        await LengthCheck(site.blocks, files.length, files.lengths).look()
    assert {block.block_id for block in site.store.blocks()} == {handed_over, whole}
    assert [block.block_id for part in site.store.reported_parts() for block in part] == [handed_over]


async def test_fetched_attributes_stay_with_their_version_and_confirm_nothing(site: Site) -> None:
    files = OwnFiles(site.catalog, None)
    for path, modified_ms in (("/same", 5000), ("/later", 9000), ("/claimed/f", 5000)):
        file_id = file_id_of_block(site.put(path))
        site.catalog.claim("/claimed", is_tree=True)
        assert files.keep_attributes(file_id, Stored("", 10, modified_ms, "hash" * 80), {"type": b"png"}, 0)
    assert [path for path, row in site.catalog.rows("/") if row.xattr] == ["/same"]
    assert site.valid() == {"/same", "/later"}
