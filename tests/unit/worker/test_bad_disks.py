"""A worker whose only disk fails and comes back, or is needed by a master."""

from __future__ import annotations

import asyncio
import errno
import os
import shutil
import threading
from collections.abc import AsyncIterator
from pathlib import Path

import pytest

from pyalluxio.errors import OutOfSpace, Unavailable
from pyalluxio.ids import block_id, file_id_of_block
from pyalluxio.worker.disk import reopening
from pyalluxio.worker.disk.blocks import is_in_use
from pyalluxio.worker.disk.identity import Identity
from pyalluxio.worker.disk.local_blocks import LocalBlocks
from pyalluxio.worker.disk.storage_check import StorageCheck
from pyalluxio.worker.disk.tier_config import TierDirectory
from pyalluxio.worker.store import DirectorySpec
from tests.support.waiting import until
from tests.support.worker.local_blocks import adding_to

ONLY, COPY, READ, PINNED, NEW = (block_id(number, 0) for number in range(1, 6))


class Site:
    def __init__(self, folder: Path) -> None:
        self.path = folder / "host/tier/alluxioworker"
        self.directories = [TierDirectory(DirectorySpec(0, "SSD", "SSD", 1000), str(self.path))]
        self.blocks = LocalBlocks.open(self.directories, ".tmp_blocks", 16)
        self.store = self.blocks.store
        (self.where,) = self.store.locations
        identity = Identity(self.directories)
        identity.keep(7, "ours")
        self.check = StorageCheck(self.blocks, identity=identity)

    def block_ids(self) -> set[int]:
        self.store.validate()
        return {block.block_id for block in self.store.blocks()}


@pytest.fixture(autouse=True)
def no_serving_processes(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(reopening, "ANNOUNCE_S", 0)


@pytest.fixture
async def site(tmp_path: Path) -> AsyncIterator[Site]:
    site = Site(tmp_path)
    await adding_to(site.blocks).put(ONLY, bytes(100), pin=True)
    await adding_to(site.blocks).put(COPY, bytes(100))
    yield site
    site.blocks.close()


async def test_only_unused_copies_make_room(site: Site) -> None:
    """However full the disk is, evicting a block that exists nowhere else would lose a file."""
    for block in (READ, PINNED, NEW):
        await adding_to(site.blocks).put(block, bytes(100))
    site.blocks.change_master_pins([file_id_of_block(PINNED)], [])
    site.store.lock(READ)
    site.store.limit_to_disk(site.where, 450)
    assert len(site.store.evict_surplus(site.where, 10)) == 1
    site.blocks.files.headroom_bytes[site.where] = 1 << 60
    site.store.knows_pins = False  # as after a crash
    assert await site.blocks.shrink_to_disk(site.where) == 0
    site.store.knows_pins = True
    assert await site.blocks.shrink_to_disk(site.where) == 1
    assert site.block_ids() == {ONLY, READ, PINNED}


async def test_a_disk_comes_back_with_its_only_copies(site: Site, tmp_path: Path) -> None:
    """They must be reported and protected again. A fetch from before the failure must not change the accounts."""
    pages = await adding_to(site.blocks).create_partial(READ, 500, 100)
    (tmp_path / "host").rename(tmp_path / "away")
    await site.check.look()
    await site.check.take_back(site.where)
    assert not site.block_ids() and not (tmp_path / "host").exists()
    assert [site.store.offered_bytes_on_tiers(is_only_worker=each)["SSD"] for each in (False, True)] == [0, 1000]
    with pytest.raises(OutOfSpace, match="has failed, or is read-only"):
        await adding_to(site.blocks).put(NEW, b"new")
    changes = site.store.open_change_log()
    (tmp_path / "away").rename(tmp_path / "host")
    await site.check.take_back(site.where)
    assert changes.take() == {ONLY, COPY} and not site.blocks.lost_storage and is_in_use(site.path)
    with pytest.raises(Unavailable):
        site.store.resize_partial(pages, 200)
    await adding_to(site.blocks).put(NEW, bytes(900))
    assert site.block_ids() == {ONLY, NEW}


async def test_a_reader_does_not_take_an_absent_disk_for_damage(site: Site, tmp_path: Path) -> None:
    """The master would hear that an only copy is gone, before it hears that the disk may return."""
    (tmp_path / "host").rename(tmp_path / "away")
    with pytest.raises(Unavailable, match="Check its disk"):
        await site.blocks.open_reader(ONLY)
    assert await site.blocks.open_reader(COPY) is None
    assert site.block_ids() == {ONLY}


async def test_a_disk_that_fails_at_the_start_is_not_replaced_while_it_is_unmounted(
    site: Site, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """An empty directory in its mount point would pass for the repaired disk."""

    def refuse(*_: object, **__: object) -> None:
        raise OSError(errno.EIO, os.strerror(errno.EIO))

    site.blocks.close()
    stat = os.stat
    with monkeypatch.context() as broken:
        broken.setattr(os, "stat", lambda path, **more: (refuse if path == str(site.path) else stat)(path, **more))
        broken.setattr(os, "mkdir", refuse)
        site.blocks = LocalBlocks.open(site.directories, ".tmp_blocks", 16)
    check = StorageCheck(site.blocks, identity=Identity(site.directories))
    site.path.rename(tmp_path / "away")
    await check.take_back(site.where)
    assert not site.path.exists()
    (tmp_path / "away").rename(site.path)
    await check.take_back(site.where)
    assert site.blocks.store.has_creation_pin(ONLY)


async def test_a_disk_of_another_cluster_is_left_alone(site: Site) -> None:
    """Its blocks have the same ids as ours, and other contents."""
    await site.blocks.lose(site.where, "it was exchanged")
    Identity(site.directories).keep(8, "theirs")
    await site.check.take_back(site.where)
    assert site.blocks.lost_storage and not site.block_ids() and (site.path / str(COPY)).exists()
    shutil.rmtree(site.path)
    await site.check.take_back(site.where)
    assert not site.blocks.lost_storage
    await until(lambda: Identity(site.directories).cluster_id == "ours")


async def test_a_change_that_hung_ends_before_the_disk_is_used_again(site: Site) -> None:
    """A late deletion would otherwise take the file of a block that was written again."""
    has_begun, answers = threading.Event(), threading.Event()

    def delete() -> None:
        has_begun.set()
        answers.wait(60)
        (site.path / str(COPY)).unlink()

    site.blocks.disk(site.where).post(delete, is_slow=True)
    await until(has_begun.is_set)
    await site.blocks.lose(site.where, "it hangs")
    taking = asyncio.create_task(site.check.take_back(site.where))
    assert not (await asyncio.wait([taking], timeout=0.1))[0]
    answers.set()
    await taking
    assert site.block_ids() == {ONLY}


@pytest.mark.parametrize("number", [errno.ENOSPC, errno.EROFS, errno.EIO])
async def test_a_worker_starts_without_its_disk(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, number: int) -> None:
    """It would be restarted in a loop, while its readers wait."""

    def refuse(path: str) -> None:
        raise OSError(number, os.strerror(number))

    with monkeypatch.context() as broken:
        broken.setattr(os, "mkdir", refuse)
        site = Site(tmp_path)
        await site.check.take_back(site.where)
        assert site.blocks.lost_storage == {"SSD": [str(site.path)]}
    await site.check.take_back(site.where)
    await adding_to(site.blocks).put(NEW, b"new")
    assert site.block_ids() == {NEW}
    site.blocks.close()
