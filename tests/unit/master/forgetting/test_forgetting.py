"""The namespace drops inodes that only repeat a bucket, and no call can tell, except by their ids."""

from __future__ import annotations

import asyncio
import inspect
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager, nullcontext
from types import SimpleNamespace
from typing import Any

import pytest
from msgspec.structs import replace

from pyalluxio.client.file_info import file_info
from pyalluxio.client.read.file_sources import has_other_content
from pyalluxio.errors import AlluxioError, DirectoryNotEmpty, DiskFull, FileAlreadyExists, FileDoesNotExist, Unavailable
from pyalluxio.fsspec.details import details_of, version_of
from pyalluxio.fuse.inodes.attributes import Attributes
from pyalluxio.fuse.inodes.nodes import Nodes
from pyalluxio.journal.entries import FeatureLevelEntry, ForgetEntry, LeaseEntry, LoadedEntry
from pyalluxio.master.forgetting import forgetting, idle_ids
from pyalluxio.master.forgetting.forgetting import BUDGET, GRACE
from pyalluxio.master.ops import object_attributes
from pyalluxio.master.periodic import PeriodicChecks, PeriodicSettings
from pyalluxio.master.state import apply, backup, loaded
from pyalluxio.master.state.inode import Inode
from pyalluxio.master.state.inode_tree import descendants, inode, inode_at
from pyalluxio.master.state.tx import BLOCKS, LOADED
from pyalluxio.proxy.s3 import deleting
from pyalluxio.ufs.attributes import AS_OF, CONTENT_TYPE
from pyalluxio.wire.gen import file_system_master_pb2 as messages
from tests.support.master.master_harness import CACHE_THROUGH, DAY_MS, MUST_CACHE, Harness, settle
from tests.support.master.memory_bucket import MemoryBucket
from tests.support.master.served_calls import CALL, Served
from tests.support.waiting import until

GRACE_MS = 60_000
KEYS = ("d/a", "d/b", "d/e/c")
ALL = ["/d", "/d/a", "/d/b", "/d/e", "/d/e/c"]
with_each_age = pytest.mark.parametrize("age", ["immutable", "1day"])


@pytest.fixture(autouse=True)
def _only_the_test_takes_steps(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(forgetting, "IDLE_PAUSE_MIN_S", 1e6)
    monkeypatch.setattr(forgetting, "IDLE_PAUSE_MAX_S", 1e6)


@asynccontextmanager
async def listed(
    bucket: MemoryBucket, age: str = "immutable", budget: int = 1, level: int = 8
) -> AsyncIterator[Harness]:
    """Run a master that has an inode for everything in a bucket."""
    disk = bucket.disk(**{BUDGET: str(budget), GRACE: f"{GRACE_MS}ms", "alluxio.underfs.metadata.max.age": age})
    disk.feature_level = level
    async with disk.master() as cluster:
        await cluster.names("/", recursive=True)
        yield cluster
    disk.check()


async def wait(cluster: Harness, periods: float = 8) -> list[str]:
    """Let grace periods pass, and return the paths that still have inodes."""
    for _ in range(int(4 * periods)):
        while await cluster.master.forgetting.step():
            pass
        cluster.clock.ms += GRACE_MS // 4
    with cluster.store.read() as tx:
        return [path for path, _ in descendants(tx, inode(tx, 0), "/")]


async def set_acl(cluster: Harness, path: str, *, is_default: bool = False) -> None:
    entry = messages.PAclEntry(type=messages.NamedUser, subject="eve", actions=[messages.Write], isDefault=is_default)
    await cluster.call("set_acl", messages.SetAclPRequest(path=path, action=messages.MODIFY, entries=[entry]))


def names_eve(info: Any) -> bool:
    return any(entry.name == "eve" for entry in file_info(info).acl)


@with_each_age
async def test_state_follows_the_cache(age: str) -> None:
    bucket = MemoryBucket(KEYS)
    async with listed(bucket, age) as cluster:
        folder, file = await cluster.status("/d"), await cluster.status("/d/a")
        worker = await cluster.worker(block_ids=file.blockIds)
        assert await wait(cluster) == ["/d", "/d/a"]
        bucket.taken()
        assert (await cluster.status("/d")).lastModificationTimeMs == folder.lastModificationTimeMs
        assert (await cluster.status("/d/a")).fileId == file.fileId
        assert bucket.taken() == [], "a cached file stays fresh when its neighbours go"
        examined_count = cluster.master.forgetting.examined_count
        await wait(cluster, 50)
        assert cluster.master.forgetting.examined_count == examined_count + 2, "one look for each use"
        cluster.master.block_master.registry.blocks.remove(worker, file.blockIds)
        assert await wait(cluster) == []
        with cluster.store.read() as tx:
            assert (tx.count(BLOCKS), tx.count(LOADED), len(cluster.master.block_master.registry.blocks.lost)) == (
                0,
                0,
                0,
            )


async def test_budget_is_kept_in_small_commits(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(idle_ids, "IDLE_GROUPS_MAX", 1)  # candidates are lost, and found again in the table
    async with listed(MemoryBucket(f"f{number}" for number in range(700)), budget=0) as cluster:
        commit_count = len(cluster.disk.log)
        cluster.free_bytes = 8_000 * 1000
        assert len(await wait(cluster)) == 700
        assert cluster.master.forgetting.examined_count == 0
        cluster.free_bytes = 6_000 * 101
        assert len(await wait(cluster)) == 100
        assert 6 <= len(cluster.disk.log) - commit_count <= 8


CHANGES: dict[str, Callable[[Harness, str], Awaitable[None]]] = {
    "mode": lambda cluster, path: cluster.set(path, mode=0o700),
    "owner": lambda cluster, path: cluster.set(path, owner="ann"),
    "acl": set_acl,
    "pin": lambda cluster, path: cluster.set(path, pinned=True),
    "ttl": lambda cluster, path: cluster.set(path, commonOptions={"ttl": DAY_MS}),
    "attribute": lambda cluster, path: cluster.set(path, xattr={"user.note": b"x"}),
    "replication": lambda cluster, path: cluster.set(path, replicationMax=2, recursive=True),
}


@pytest.mark.parametrize("path", ["/d/a", "/d/e"])
@pytest.mark.parametrize("change", CHANGES)
async def test_what_only_the_namespace_knows_stays(change: str, path: str) -> None:
    async with listed(MemoryBucket(KEYS)) as cluster:
        assert await wait(cluster) == []
        await CHANGES[change](cluster, path)
        await cluster.create("/d/own", write_type=MUST_CACHE)
        await cluster.names("/d", recursive=True, interval_ms=0)
        left = await wait(cluster)
        assert {path, "/d/own"} <= set(left)
        assert "/d/b" not in left


async def test_any_field_of_a_future_operation_counts() -> None:
    assert "put(INODES" not in inspect.getsource(apply)
    async with listed(MemoryBucket(KEYS)) as cluster:
        excused = []
        for field in Inode.__struct_fields__[1:]:
            tx = cluster.store.begin()
            file = inode_at(tx, "/d/a").copy()
            setattr(file, field, {"other": b"value"})
            loaded.put(tx, file)
            excused += [field] * loaded.repeats_storage(tx, file.id)
            tx.abort()
        assert excused == ["last_accessed_ms", "direct_children_loaded", "child_count"]


async def test_attributes_from_the_bucket_neither_keep_nor_release_a_file() -> None:
    async with listed(MemoryBucket(KEYS)) as cluster:
        await cluster.set("/d/a", xattr={"user.note": b"x"})

        def record(context: Any) -> None:
            for path in ("/d/a", "/d/b"):
                object_attributes.record(context, inode_at(context.tx, path), {CONTENT_TYPE: b"a/b", AS_OF: b"1999"})

        await cluster.master.file_system.write(None, record)
        assert await wait(cluster) == ["/d", "/d/a"]


async def test_inodes_of_older_versions_stay_and_backups_have_no_new_entries() -> None:
    bucket = MemoryBucket(KEYS)
    async with listed(bucket, level=0) as cluster:
        await cluster.master.pipeline.submit(lambda batch: batch.emit(FeatureLevelEntry(8)))
        bucket.store("new")
        await cluster.names("/", recursive=True, interval_ms=0)
        with cluster.store.read() as tx:
            assert tx.count(LOADED) == 1
            assert not {LoadedEntry, ForgetEntry} & set(map(type, backup.entries_of(tx)))
        assert await wait(cluster) == ALL


@with_each_age
async def test_forgotten_objects_never_look_absent(age: str) -> None:
    bucket = MemoryBucket(KEYS)
    async with listed(bucket, age) as cluster:

        async def forgotten() -> Harness:
            await cluster.names("/", recursive=True)
            assert "/d/a" not in await wait(cluster)
            return cluster

        for is_folder_kept in (False, True):
            if is_folder_kept:
                await cluster.set("/d", mode=0o777)
            for load in (messages.ONCE, messages.NEVER):
                assert await (await forgotten()).exists("/d/e/c", load=load)
                assert await (await forgotten()).status("/d/a", load=load)
            assert sorted(await (await forgotten()).names("/", recursive=True)) == ALL
            assert await (await forgotten()).names("/d") == ALL[1:4]
            await (await forgotten()).call("check_access", messages.CheckAccessPRequest(path="/d/a"))
            await (await forgotten()).call("free", messages.FreePRequest(path="/d/a"))
            for write_type in (MUST_CACHE, CACHE_THROUGH):
                with pytest.raises(FileAlreadyExists):
                    await (await forgotten()).create("/d/a", write_type=write_type)
            with pytest.raises(FileAlreadyExists):
                await (await forgotten()).mkdir("/d/e")
            with pytest.raises(FileAlreadyExists):
                await (await forgotten()).rename("/d/b", "/d/a")
            with pytest.raises(DirectoryNotEmpty):
                await (await forgotten()).delete("/d", unchecked=True)
        await (await forgotten()).delete("/d/b", alluxioOnly=True, syncParentNextTime=False)
        assert "/d/a" in await cluster.names("/d")
        await (await forgotten()).rename("/d/b", "/d/e/b")
        await (await forgotten()).names("/d", recursive=True)
        await cluster.delete("/d", recursive=True)
        assert [key for key in bucket.objects if key.startswith("d/")] == []


@with_each_age
async def test_outage_is_not_absence_and_ends_forgetting(age: str) -> None:
    bucket = MemoryBucket(KEYS)
    async with listed(bucket, age) as cluster:
        blocks = (await cluster.status("/d/a")).blockIds
        worker = await cluster.worker(block_ids=blocks)
        await wait(cluster)
        bucket.is_away = True
        for call in (cluster.status("/d/b"), cluster.exists("/d/b", load=messages.NEVER), cluster.names("/d")):
            with pytest.raises(AlluxioError) as failure:
                await call
            assert not isinstance(failure.value, FileDoesNotExist)
        await cluster.create("/d/own", write_type=MUST_CACHE)
        health = cluster.master.file_system.under_storages.health((await cluster.status("/")).mountId)
        health.away_since_s = 0.0
        cluster.master.block_master.registry.blocks.remove(worker, blocks)
        assert await wait(cluster) == ["/d", "/d/a", "/d/own"]
        health.away_since_s = None
        assert await wait(cluster) == ["/d", "/d/own"]


@with_each_age
@pytest.mark.parametrize("periods_before", [0, 8])
async def test_reloaded_files_get_no_wider_permissions(age: str, periods_before: int) -> None:
    bucket = MemoryBucket([*KEYS, "private/x/f"])
    async with listed(bucket, age) as cluster:
        await wait(cluster, periods_before)
        await cluster.set("/private", mode=0o700, recursive=True)
        await set_acl(cluster, "/d", is_default=True)
        bucket.store("d/new/f")
        assert names_eve(await cluster.status("/d/new/f", interval_ms=0))
        assert "/d/new" not in await wait(cluster)
        assert (await cluster.status("/private/x/f")).mode == 0o700
        assert not any([names_eve(await cluster.status(path)) for path in ALL])
        assert names_eve(await cluster.status("/d/new/f"))


@with_each_age
async def test_kept_page_does_not_undo_what_a_forgotten_inode_knew(age: str) -> None:
    bucket = MemoryBucket(KEYS)
    async with listed(bucket, age) as cluster:

        async def keys() -> dict[str, int]:
            options = {"keys": {"count": 100}, "options": {"loadMetadataType": messages.ONCE}}
            reply = await cluster.call(
                "list_status_partial", messages.ListStatusPartialPRequest(path="/d", options=options)
            )
            return dict(zip(reply.keys.positions, reply.keys.lengths, strict=True))

        await cluster.set("/d", mode=0o777)
        await wait(cluster)
        assert list(await keys()) == ["a", "b", "e/"]
        lengths = {name: bucket.store(f"d/{name}").length_bytes for name in ("a", "new")}
        for name in lengths:
            await cluster.status(f"/d/{name}", interval_ms=0)
        assert await wait(cluster) == ["/d"]
        assert {name: (await cluster.status(f"/d/{name}")).length for name in lengths} == lengths
        assert await wait(cluster) == ["/d"]
        assert (await keys()).items() >= lengths.items()


async def test_files_below_a_deleting_ttl_are_not_forgotten() -> None:
    bucket = MemoryBucket(KEYS)
    async with listed(bucket) as cluster:
        await cluster.set("/d", commonOptions={"ttl": 1000, "ttlAction": "DELETE"})
        assert await wait(cluster) == ALL
        bucket.store("d/never-shown")
        master = cluster.master
        await PeriodicChecks(
            PeriodicSettings.of(master.conf), master.file_system, master.metadata, master.block_master
        ).expire_ttl()
        assert not bucket.objects.keys() & set(KEYS)
        assert "d/never-shown" in bucket.objects


@pytest.mark.parametrize("age", ["1min", "immutable"])
async def test_deletions_do_not_take_new_objects_for_forgotten_files(age: str) -> None:
    """Only `rm -R` under a maximum age compares the tree first, and so deletes all of it."""
    bucket = MemoryBucket(KEYS)
    async with listed(bucket, age) as cluster:
        await wait(cluster)
        bucket.store("d/never-shown")
        await cluster.set("/d", commonOptions={"ttl": 1000, "ttlAction": "DELETE"})
        await wait(cluster)
        master = cluster.master
        await PeriodicChecks(
            PeriodicSettings.of(master.conf), master.file_system, master.metadata, master.block_master
        ).expire_ttl()
        assert "d/never-shown" in bucket.objects
        with pytest.raises(AlluxioError, match="files unknown here") if age == "immutable" else nullcontext():
            await cluster.delete("/d", recursive=True)
        assert ("d/never-shown" in bucket.objects, "d/a" in bucket.objects) == (age == "immutable",) * 2


async def test_id_lasts_the_grace_period_also_over_a_fail_over() -> None:
    async with listed(MemoryBucket(["a", "b"])) as cluster:
        for _ in range(4):
            await cluster.status("/a")
            assert "/a" in await wait(cluster, 1)
        await cluster.status("/a")
    async with cluster.disk.master() as successor:
        assert await wait(successor, 1) == ["/a"]
        assert await wait(successor, 0.5) == []


async def test_leased_id_lasts_the_grace_period_from_its_recall() -> None:
    names = [f"/f{number}" for number in range(20)]
    async with listed(MemoryBucket(name[1:] for name in names)) as cluster:
        recalls, now_s = cluster.master.recalls, cluster.clock.monotonic_s
        cluster.master.leases.demand.want("/", now_s() + 1e6)
        recalls.ledger.join(7, now_s() + 1e6)
        await cluster.master.pipeline.submit(lambda batch: batch.emit(LeaseEntry(7, "/", is_held=True)))
        assert all(recalls.ledger.hand_out(7, name, now_s()) for name in names)
        waiting = asyncio.create_task(wait(cluster, 2))
        await until(lambda: recalls.ledger.holders[7].recalls)
        assert [each.scopes for each in recalls.ledger.holders[7].recalls] == [sorted(names)], "not their folder"
        recalls.acknowledge(7, recalls.ledger.leadership, recalls.ledger.number)
        assert len(await waiting) == len(names)
        assert await wait(cluster, 1) == []


async def test_unchanged_object_keeps_its_numbers_and_old_id_replaces_nothing() -> None:
    bucket = MemoryBucket(KEYS)
    async with listed(bucket) as cluster:
        before = [file_info(await cluster.status(path)) for path in ALL]
        await wait(cluster)
        bucket.store("d/b")
        nodes = Nodes("/", Attributes.of(file_info(await cluster.status("/"))), 0)

        def number(status: Any) -> int:
            return nodes.add(nodes.root, status.name, Attributes.of(status), 0).inode

        for old in before:
            new, is_same = file_info(await cluster.status(old.path)), old.path != "/d/b"
            assert new.file_id != old.file_id
            assert (version_of(details_of(new)) == version_of(details_of(old))) == is_same
            assert (number(new) == number(old)) == is_same
            assert Attributes.of(old).is_same_file(Attributes.of(new)) == is_same
            assert has_other_content(old, new) != is_same
        with pytest.raises(AlluxioError, match="no longer|replaced"):
            await cluster.create("/d/b", ifFileId=before[2].file_id, hiddenUntilComplete=True)


async def test_nothing_is_forgotten_under_a_listing() -> None:
    async with listed(MemoryBucket([*KEYS, "other"])) as cluster:
        request = messages.ListStatusPRequest(path="/d", options={"recursive": True, "messageLength": 1})
        stream = Served(cluster).handlers["ListStatus"].function(request, CALL)
        await anext(stream)
        assert await wait(cluster) == ALL
        await stream.aclose()
        assert await wait(cluster) == []


async def test_call_gets_no_id_that_an_uncommitted_batch_forgets() -> None:
    async with listed(MemoryBucket(["a"])) as cluster:
        served, old_id = Served(cluster), (await cluster.status("/a")).fileId
        cluster.journal.is_held = True
        waiting = asyncio.create_task(wait(cluster, 1.5))
        await until(lambda: cluster.master.metadata.in_use.leaving)
        status = served.begin("GetStatus", messages.GetStatusPRequest(path="/a"))
        await served.ask("GetStatus", messages.GetStatusPRequest(path="/"))
        await settle()
        cluster.journal.release()
        await waiting
        assert messages.GetStatusPResponse.FromString(await status).fileInfo.fileId != old_id


async def test_full_disk_takes_deletions_and_forgetting_but_nothing_beside_them() -> None:
    async with listed(MemoryBucket(KEYS)) as cluster:
        cluster.journal.refuse = DiskFull("The disk is full.")

        async def keep_creating(name: str) -> None:
            for _ in range(20):
                with pytest.raises(DiskFull):
                    await cluster.mkdir(f"/{name}", write_type=MUST_CACHE)

        await keep_creating("first")
        await asyncio.gather(cluster.delete("/d/e", recursive=True, alluxioOnly=True), *map(keep_creating, "uvw"))
        assert await wait(cluster) == []


async def test_mode_that_was_set_stays_even_if_the_bucket_has_the_same() -> None:
    """New options of the mount point would open the file."""
    async with listed(MemoryBucket()) as cluster:
        await cluster.mount("/m", MemoryBucket(["f"]).uri)
        await cluster.set("/m/f", mode=0o755)
        await wait(cluster)
        await cluster.call("update_mount", messages.UpdateMountPRequest(alluxioPath="/m", options={"shared": True}))
        assert (await cluster.status("/m/f")).mode == 0o755


@with_each_age
@pytest.mark.parametrize("is_sorted", [False, True])
@pytest.mark.parametrize("with_ids", [False, True])
async def test_listing_that_loads_nothing_new_shows_forgotten_files(age: str, is_sorted: bool, with_ids: bool) -> None:
    """Engines list with NEVER after `fs loadMetadata`, and would silently read half a table."""
    bucket = MemoryBucket(KEYS, is_sorted=is_sorted, page_keys=2)
    async with listed(bucket, age) as cluster:
        for path, recursive, expected in (("/", True, ALL), ("/d", False, ALL[1:4]), ("/d/a", False, ["/d/a"])):
            assert await wait(cluster) == []
            found = await cluster.names(path, recursive=recursive, load=messages.NEVER, withoutIds=not with_ids)
            assert found == expected
        await wait(cluster)
        bucket.taken()
        assert await cluster.names("/", recursive=True, load=messages.NEVER, skipsForgotten=True) == []
        assert bucket.taken() == []


async def test_numbers_go_with_a_rename_and_are_not_given_twice() -> None:
    """`tail -F`, `du` and `cp` tell files apart by their inode numbers."""
    bucket = MemoryBucket(KEYS)
    async with listed(bucket) as cluster:

        async def numbers(*paths: str) -> list[int]:
            return [file_info(await cluster.status(path, interval_ms=0)).stable_id for path in paths]

        before, stored = await numbers(*ALL), dict(bucket.objects)
        await cluster.rename("/d", "/m")
        await cluster.rename("/m/a", "/a")
        moved = "/m", "/a", "/m/b", "/m/e", "/m/e/c"
        assert await numbers(*moved) == before
        assert await wait(cluster) == ["/a", "/m"]
        assert [file_info(each).stable_id for each in await cluster.infos("/m", withoutIds=True)] == before[2:4]
        assert await numbers(*moved) == before
        for key, like in (*zip(KEYS, KEYS, strict=True), ("m/a", "d/a")):
            bucket.store(key)
            bucket.objects[key] = replace(stored[like], key=key)
        assert len(set(await numbers(*moved, *ALL, "/m/a"))) == 11
        await cluster.delete("/a")


async def test_owner_of_a_folder_cannot_drop_the_acl_of_forgotten_files() -> None:
    bucket = MemoryBucket(["top/d/"])
    async with listed(bucket) as cluster:
        cluster.master.file_system.settings.is_secure = True
        await cluster.set("/top", owner="ann", mode=0o700, recursive=True)
        await set_acl(cluster, "/top/d", is_default=True)
        bucket.store("top/d/f")
        assert (await cluster.status("/top/d/f", interval_ms=0)).mode == 0o700
        assert await wait(cluster) == ["/top", "/top/d"]
        with pytest.raises(AlluxioError, match="may not drop"):
            await cluster.delete("/top/d", recursive=True, alluxioOnly=True, user="ann")


async def test_cached_files_can_be_pinned_during_an_outage() -> None:
    bucket = MemoryBucket(KEYS)
    async with listed(bucket, "1day") as cluster:
        await cluster.worker(block_ids=(await cluster.status("/d/a")).blockIds)
        await wait(cluster)
        bucket.is_away = True
        await cluster.set("/d", pinned=True)
        assert (await cluster.status("/d/a")).pinned


async def test_endpoint_does_not_acknowledge_a_deletion_whose_id_has_expired() -> None:
    bucket = MemoryBucket(KEYS)
    async with listed(bucket) as cluster:
        periods = [8, 0]

        async def status(path: str, **_: Any) -> Any:
            return file_info(await cluster.status(path))

        async def delete(path: str, file_id: int, **_: Any) -> None:
            await wait(cluster, periods.pop(0))
            await cluster.delete(path, fileId=file_id)

        settings = SimpleNamespace(deletes_stored=True)
        fs = SimpleNamespace(delete=delete, get_status=status)
        request: Any = SimpleNamespace(status=status, fs=fs, settings=settings)
        address: Any = SimpleNamespace(path="/d/a", is_folder=False)
        with pytest.raises(Unavailable, match="try again"):
            await deleting._delete(request, address, None, await status("/d/a"))
        assert "d/a" in bucket.objects
        assert await deleting._delete(request, address, None, await status("/d/a")) == "/d/a"
        assert "d/a" not in bucket.objects
