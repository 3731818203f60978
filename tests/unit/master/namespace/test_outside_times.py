"""Times advance when other programs change the storage, whichever call finds that out, and only then."""

from __future__ import annotations

import os
from pathlib import Path

import pytest
from msgspec.structs import replace

from pyalluxio.journal.entries import UpdateInodeEntry, XAttrStrategy
from pyalluxio.master.metastore.store import LmdbStore
from pyalluxio.master.namespace.freshness.max_ages import MAX_AGE
from pyalluxio.master.ops import persist_done
from pyalluxio.master.state.intents import STORED_AT
from pyalluxio.wire.gen import file_system_master_pb2 as messages
from tests.support.master.listing_calls import keys
from tests.support.master.master_harness import ASYNC_THROUGH, Disk, Harness
from tests.support.master.memory_bucket import MemoryBucket

HOUR_MS = 3_600_000
LISTINGS = {
    "pages": lambda master: master.names("/d", withoutIds=True),
    "inodes": lambda master: master.names("/d"),
    "keys of the tree": lambda master: keys(master, "/"),
    "loadMetadata -F": lambda master: master.names("/", recursive=True, loadMetadataOnly=True, interval_ms=0),
    "loadMetadata": lambda master: master.names("/d", loadMetadataOnly=True, load=messages.ALWAYS),
}
FINDERS = LISTINGS | {"status": lambda master: master.status("/d")}


async def time_of(master: Harness, path: str) -> int:
    return int((await master.status(path)).lastModificationTimeMs)


def rewrite(bucket: MemoryBucket, key: str, time_ms: int) -> None:
    bucket.objects[key] = replace(bucket.objects[key], last_modified_ms=time_ms)


@pytest.mark.parametrize("age", ["60s", "0"])
@pytest.mark.parametrize("finder", FINDERS)
async def test_a_folder_follows_its_names(finder: str, age: str) -> None:
    """Python's imports list a folder again only when its time has changed; `tar` fails if it changes for no reason."""
    for first, listing in LISTINGS.items():
        for change, key in (("remove", "none"), ("store", "d/new"), ("store", "d/z/f"), ("remove", "d/f")):
            bucket = MemoryBucket(["d/", "d/f", "e"])
            async with bucket.disk(**{MAX_AGE: age}).master() as master:
                await listing(master)
                before_ms = await time_of(master, "/d")
                getattr(bucket, change)(key)
                master.clock.ms += 60_000
                await FINDERS[finder](master)
                assert (await time_of(master, "/d") > before_ms) == (key != "none"), (first, change, key)


@pytest.mark.parametrize("finder", [*LISTINGS, "lookup"])
async def test_a_new_leader_knows_a_new_file_by_its_time(finder: str) -> None:
    disk = (bucket := MemoryBucket(["d/f"])).disk()
    async with disk.master() as master:
        await LISTINGS["pages"](master)
        before_ms = await time_of(master, "/d")
    rewrite(bucket, bucket.store("d/new").key, disk.clock.ms + 5000)
    disk.clock.ms += 60_000
    async with disk.master() as master:
        await (master.status("/d/new") if finder == "lookup" else LISTINGS[finder](master))
        assert await time_of(master, "/d") > before_ms


async def test_a_folder_of_a_file_system_follows_without_a_listing(tmp_path: Path) -> None:
    (tmp_path / "d").mkdir()
    os.utime(tmp_path / "d", (1, 1))
    async with Disk(**{"alluxio.master.mount.table.root.ufs": str(tmp_path), MAX_AGE: "60s"}).master() as master:
        assert (await master.names("/d"), await time_of(master, "/d")) == ([], 1000)
        (tmp_path / "d/new").touch()
        master.clock.ms += 60_000
        assert await time_of(master, "/d") > 1000


@pytest.mark.parametrize("finder", [*FINDERS, "lookup"])
async def test_a_file_follows_a_rewrite_with_the_same_content(finder: str, tmp_path: Path) -> None:
    """A scheduler waits for a younger `_SUCCESS`. Long runs of unchanged files are compared in the store itself."""
    bucket, store = MemoryBucket(f"d/{number:02}" for number in range(30)), LmdbStore(tmp_path, map_size_bytes=1 << 26)
    async with Disk(store, **{"alluxio.master.mount.table.root.ufs": bucket.uri}).master() as master:
        file_id = (await master.infos("/d"))[15].fileId
        master.clock.ms += 60_000
        rewrite(bucket, "d/15", master.clock.ms)
        rewrite(bucket, "d/16", 1999)  # the same time, with its fraction
        if finder in FINDERS:
            await FINDERS[finder](master)
        assert [await time_of(master, f"/d/{number}") for number in (15, 16)] == [master.clock.ms, 1000]
        assert (await master.status("/d/15")).fileId == file_id, "it stays cached"
    store.close()


@pytest.mark.parametrize("write", ["upload", "rename", "rename of the folder", "by an older release"])
@pytest.mark.parametrize("is_named", [True, False])
async def test_own_writes_keep_the_time_and_later_ones_do_not(write: str, is_named: bool) -> None:
    """`make` and `rsync` would take a file for changed a minute after it was stored or moved."""
    bucket, path = MemoryBucket(["d/f"]), "/d/f"
    async with bucket.disk().master() as master:
        stored, files = await master.status(path), master.master.file_system
        if write == "upload":
            file_id = (await master.create(path := "/d/g", write_type=ASYNC_THROUGH)).fileId
            await master.complete(path)
        await master.set(path, xattr={"fuse.mtime": b"7" if is_named else b"7@"})
        before_ms = await time_of(master, path)
        master.clock.ms += HOUR_MS
        if write == "upload":
            await bucket.copy(bucket.objects["d/f"], "d/g")
            await files.write(None, lambda context: persist_done.reported(context, file_id, stored.ufsFingerprint))
        elif write == "rename":
            await master.rename(path, path := "/d/g")
        elif write == "rename of the folder":
            await master.rename("/d", "/e")
            path = "/e/f"
        else:
            entry = UpdateInodeEntry(id=0, xattr={STORED_AT: b""}, xattr_update_strategy=XAttrStrategy.DELETE_KEYS)
            await files.write(None, lambda context: context.emit(entry))
        seen, own_ms = [], master.clock.ms
        for later_ms in (0, 600_000, 1_200_000):
            rewrite(bucket, path[1:], own_ms + later_ms)
            master.clock.ms = own_ms + later_ms + 60_000
            info = await master.status(path)
            seen.append((info.lastModificationTimeMs, "fuse.mtime" in info.xattr))
        assert seen == [(before_ms, True), (own_ms + 600_000, is_named), (own_ms + 1_200_000, False)]
