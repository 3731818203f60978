"""What readers get of the objects that only workers know while the bucket is away, after crashes and fail-overs."""

from __future__ import annotations

import asyncio
import random
from collections.abc import Awaitable, Callable
from contextlib import suppress

import pytest

from pyalluxio.errors import AlluxioError, FailedPrecondition
from pyalluxio.master.forgetting.forgetting import BUDGET, GRACE
from pyalluxio.master.namespace.calls.inherited_acls import InheritedAcls
from pyalluxio.master.namespace.sync.loader import Loader
from pyalluxio.ufs.objects.objects import Permissions
from pyalluxio.worker.leases import catalog
from pyalluxio.worker.leases.catalog import Catalog
from pyalluxio.worker.leases.renewals import IDLE_AFTER_S
from pyalluxio.worker.objects import owner_service
from tests.sim.cluster import system
from tests.sim.cluster.bucket import SCHEME, SimObjects
from tests.sim.cluster.data_set import AGE, OTHER, OTHERS, PATHS, TOP, Site
from tests.sim.cluster.servers import Worker
from tests.sim.cluster.workload import key_of


def full(*values: object) -> object:
    return pytest.param(*values, marks=pytest.mark.full)


@pytest.mark.parametrize(
    ("end", "change"), [("stop", "new version"), full("crash", "deletion"), full("crash", "listing")]
)
def test_no_object_returns_in_an_older_version_than_a_reader_has_seen(end, change):
    """Another worker or the leader has asked the bucket meanwhile, and only the journal still says so."""

    async def script(site: Site) -> None:
        absent, substitute = site.workers.values()
        await site.own([*PATHS, *OTHERS])
        changed, others = site.owned_by(absent, PATHS), site.owned_by(absent, OTHERS)
        await site.take_away(absent, end)
        for path in changed:
            site.bucket.remove(key_of(path))
            if change == "new version":
                site.bucket.store(key_of(path), site.new_version(10))
        latest = [site.bucket.content(key_of(path)) for path in changed]
        if change == "listing":
            assert not {each.path for each in await site.fs.list_status(TOP, recursive=True)} & {*changed}
        else:
            assert await site.read(changed) == latest
        site.bucket.is_away = True
        substitute.kill()
        site.crashed(site.leader(), is_power_cut=False)
        absent.start()
        await asyncio.sleep(15.0)
        for content, version in zip(await site.read(changed), latest, strict=True):
            assert content in (b"", version)
        assert await site.read(others) == [path.encode() for path in others]

    Site(script).run()


@pytest.mark.parametrize(
    ("end", "is_outage"), [("stop", False), ("crash", True), full("stop", True), full("crash", False), full("", True)]
)
def test_no_object_returns_from_the_worker_that_has_lost_it_to_a_new_host(end, is_outage):
    """The former worker has lived all the time, and its record is still within the maximum age."""

    async def script(site: Site) -> None:
        await site.own(PATHS)
        joined = site.workers["w3"] = Worker(site, "w3", site.disks.add("w3", is_in_memory=False), 8_000_000)
        joined.start()
        await site.until_available()
        supply = site.serving_master().leases
        joined_id = supply.worker_ids[joined.catalog.state.holder]
        changed, unread = [path for path in PATHS if supply.owners.of(path) == joined_id]
        site.bucket.store(key_of(changed), latest := site.new_version(10))
        assert await site.read([changed]) == [latest]
        assert site.owned_by(joined, PATHS) == [changed]
        await asyncio.sleep(2.0)  # for a renewal
        if end:
            await site.take_away(joined, end)
        site.bucket.is_away = is_outage
        is_refused = is_outage and end
        assert await site.read([changed, unread]) == ([b"", b""] if is_refused else [latest, unread.encode()])
        others = [path for path in PATHS if path not in (changed, unread)]
        assert await site.read(others) == [path.encode() for path in others]
        if end == "stop" and not is_outage:  # what the bucket has confirmed since counts like any other object
            await asyncio.sleep(2.5)
            site.bucket.is_away = True
            del site.workers["w3"]
            await site.crash(site.workers["w1"], site.workers["w2"])
            assert await site.read([changed, unread]) == [latest, unread.encode()]

    Site(script, "1h").run()


def test_an_idle_worker_learns_at_once_that_it_has_lost_a_path():
    """It calls the leader only every 20 s. By then the new host may have left, and the path would be its own again."""

    async def script(site: Site) -> None:
        await site.own(PATHS)
        await asyncio.sleep(IDLE_AFTER_S + 2.0)
        joined = site.workers["w3"] = Worker(site, "w3", site.disks.add("w3", is_in_memory=False), 8_000_000)
        joined.start()
        await site.until_available()
        supply = site.serving_master().leases
        changed = next(
            path for path in PATHS if supply.owners.of(path) == supply.worker_ids[joined.catalog.state.holder]
        )
        site.bucket.store(key_of(changed), latest := site.new_version(10))
        assert await site.read([changed]) == [latest]
        await site.take_away(joined, "stop")
        assert await site.read([changed]) == [latest]

    Site(script, "1h").run()


@pytest.mark.parametrize("has_new_leader", [False, full(True)])
def test_new_options_of_a_mount_leave_its_objects_readable(has_new_leader):
    """An operator replaces expired keys, and the bucket fails again before it has confirmed anything."""

    async def script(site: Site) -> None:
        await site.own(PATHS)
        await site.fs.update_mount("/far", properties={AGE: "2min"})
        site.bucket.is_away = True
        if has_new_leader:
            await site.fail_over()
        assert await site.read(PATHS) == [path.encode() for path in PATHS]

    Site(script).run()


@pytest.mark.full
def test_no_object_of_an_earlier_mount_returns():
    """The record of its deletion has ended with that mount point."""

    async def script(site: Site) -> None:
        absent = site.workers["w1"]
        await site.own(PATHS)
        deleted = site.owned_by(absent, PATHS)[0]
        absent.kill()
        await site.fs.delete(deleted)
        await site.fs.unmount("/far")
        await site.fs.mount("/far", f"{SCHEME}://bucket/far")
        await site.read(PATHS)
        site.bucket.is_away = True
        absent.start()
        await site.fail_over()
        assert await site.read([deleted]) in ([None], [b""])

    Site(script).run()


@pytest.mark.parametrize(("event", "age"), [("power cut", "60s"), full("fail-over", "immutable"), full("keys", "60s")])
def test_a_loaded_tree_can_be_listed(event, age, monkeypatch):
    """Jobs load a data set to be independent of its bucket, and begin each run with a listing."""
    monkeypatch.setattr(owner_service, "STEP_ROWS", 3)  # so that the names take several calls and pages
    monkeypatch.setattr(Catalog.rows, "__kwdefaults__", {"recursive": True, "count_max": 3})
    monkeypatch.setattr(catalog, "STEP_ROWS", 3)

    async def script(site: Site) -> None:
        fs = site.fs
        for key in ("empty/", "a/_SUCCESS"):
            site.bucket.preload(key_of(f"{TOP}/{key}"), b"", age_s=3600)
        await site.load()
        await fs.write_bytes(f"{TOP}/out/mine", b"any", recursive=True, write_type="CACHE_THROUGH")
        await fs.write_bytes(PATHS[0], b"new", overwrite=True, write_type="CACHE_THROUGH")
        await fs.delete(PATHS[1])
        await fs.rename(PATHS[2], f"{TOP}/b/moved")
        expected, inode_count = await site.listed(TOP, recursive=True, with_ids=False), site.inode_count()
        assert len(expected) == 14 and inode_count == 1
        if event == "keys":
            await fs.update_mount("/far")
        site.bucket.is_away = True
        if event == "power cut":
            await asyncio.sleep(1.5)
            await site.crash(*site.workers.values())
        if event != "keys":
            await site.fail_over()
        assert await site.listed(TOP, recursive=True, with_ids=False) == expected
        assert await site.listed(f"{TOP}/empty", with_ids=False) == []
        assert site.inode_count() == inode_count
        assert await site.listed(OTHER) is None
        assert await site.read([f"{TOP}/a/none", PATHS[1]]) == [None, None]
        assert await site.listed(f"{TOP}/b/deep") == PATHS[-2:]
        assert await site.listed(TOP, recursive=True) == expected
        assert await site.read(PATHS[3:]) == [path.encode() for path in PATHS[3:]]

    Site(script, age).run()


@pytest.mark.parametrize("loss", ["worker", "renamed folder", full("record"), full("inode"), full("later object")])
def test_no_listing_in_an_outage_lacks_files(loss):
    """A job would take a part of its data set for all of it."""

    async def script(site: Site) -> None:
        worker = site.workers["w1"]
        await site.load()
        if loss == "worker":
            worker.kill()
        elif loss == "record":
            worker.catalog.remove(worker.catalog.rows(TOP, count_max=1))
        elif loss == "renamed folder":
            await site.fs.rename(OTHER, f"{TOP}/other")
        elif loss == "inode":
            await site.fs.delete(PATHS[0], alluxio_only=True)
        else:
            site.bucket.store(key_of(f"{TOP}/a/later"), b"any")
            await site.fs.needs_sync(TOP)
            assert f"{TOP}/a/later" in await site.listed(f"{TOP}/a", with_ids=False)
        site.bucket.is_away = True
        site.crashed(site.leader(), is_power_cut=False)
        await asyncio.sleep(10.0)
        assert await site.listed(TOP, recursive=True, with_ids=False) is None
        if loss == "worker":
            worker.start()
            await site.until_available()
            assert {*PATHS} < {*await site.listed(TOP, recursive=True, with_ids=False)}

    Site(script).run()


@pytest.mark.parametrize("event", ["new version", full("later object")])
def test_no_listing_in_an_outage_lacks_a_forgotten_file(event):
    """Its name is not in the checksum of the load, which only its inode has shown to be outdated."""

    async def script(site: Site) -> None:
        await site.load()
        await site.fs.list_status(TOP, recursive=True)
        site.bucket.store(key_of(path := PATHS[0] if event == "new version" else f"{TOP}/later"), b"any")
        await site.fs.needs_sync(TOP)
        await site.fs.list_status(TOP, recursive=True)
        await asyncio.sleep(15.0)
        assert site.serving_master().file_system.inode_at(path) is None
        site.bucket.is_away = True
        await site.fail_over()
        assert await site.listed(TOP, recursive=True, with_ids=False) is None

    site = Site(script)
    site.properties |= {BUDGET: "1", GRACE: "200ms", "alluxio.master.worker.connect.wait.time": "1s"}
    site.run()


@pytest.mark.full
@pytest.mark.parametrize("seed", range(24))
def test_a_loaded_tree_is_listed_completely_or_not_at_all_after_any_changes(seed):
    """Only the cluster adds and removes names, so the bucket says what a listing has to show."""
    rng = random.Random(seed)

    def stored(top: str) -> list[str]:
        return sorted(f"/{key}" for key in site.bucket.objects if key.startswith(key_of(top) + "/") and key[-1] != "/")

    async def script(site: Site) -> None:
        fs = site.fs
        await site.load()
        for number in range(rng.randint(1, 2)):
            change = rng.choice(["delete", "rename", "move in", "write", "rewrite", "list"])
            path = rng.choice(stored(OTHER if change == "move in" else TOP) or PATHS)
            new = f"{rng.choice([TOP, OTHER]) if change == 'rename' else TOP}/n{number}"
            if "write" not in change and rng.random() < 0.5 and (folder := path.rpartition("/")[0]) != TOP:
                path = folder
            site.trace("admin", f"{change} {path} {new}")
            with suppress(AlluxioError):
                if change == "delete":
                    await fs.delete(path, recursive=True, alluxio_only=rng.random() < 0.3)
                elif change in ("rename", "move in"):
                    await fs.rename(path, new)
                elif change == "write":
                    await fs.write_bytes(rng.choice([path, new]), b"new", overwrite=True, write_type="CACHE_THROUGH")
                else:
                    await fs.list_status(TOP, recursive=True)
                if change == "rewrite" and site.bucket.content(key_of(path)):
                    site.bucket.store(key_of(path), site.new_version(10))
                    await fs.get_status(path, sync_interval_ms=0)
        await asyncio.sleep(8.0)
        site.bucket.is_away = True
        await site.fail_over()
        if (listed := await site.listed(TOP, recursive=True, with_ids=rng.random() < 0.5)) is not None:
            assert [path for path in listed if path[-1] != "/"] == stored(TOP)

    site = Site(script)
    if seed % 2:
        site.properties |= {BUDGET: "1", GRACE: "200ms", "alluxio.master.worker.connect.wait.time": "1s"}
    site.run()


async def _readable(_: SimObjects) -> Permissions:
    """Those of a bucket in which a default ACL can add rights."""
    return Permissions("alluxio", "alluxio", 0o755)


def test_a_fail_over_does_not_hide_that_objects_were_loaded_in_doubt(monkeypatch):
    """The repeated change would find nothing left to load, and a later denial would leave them open without a word."""
    load_children = Loader.load_children

    async def script(site: Site) -> None:
        async def load_and_crash(*arguments, **options) -> None:
            await load_children(*arguments, **options)
            monkeypatch.undo()
            site.after(0.0, lambda: site.crashed(site.leader(), is_power_cut=False))
            await asyncio.sleep(1.0)

        await site.own(OTHERS[:1])
        await site.fail_over()
        monkeypatch.setattr(Loader, "load_children", load_and_crash)
        await site.fs.set_acl(OTHER, "MODIFY", ["default:user:bob:rwx"])
        assert Loader.load_children is load_children
        with pytest.raises(FailedPrecondition, match="would not close them"):
            await site.fs.set_acl(OTHER, "MODIFY", ["default:user:ann:---"])

    with system.changed((SimObjects, "permissions", _readable)):
        Site(script).run()


def test_a_slow_call_does_not_take_back_the_record_of_another_one(monkeypatch):
    """It has begun first, and finds nothing left to load. A later denial would leave the loaded objects open."""
    add_up = InheritedAcls._sum_of_children

    async def add_up_late(*arguments) -> int:
        monkeypatch.undo()
        await asyncio.sleep(3.0)
        return await add_up(*arguments)

    async def script(site: Site) -> None:
        await site.own(OTHERS[:1])
        await site.fail_over()
        monkeypatch.setattr(InheritedAcls, "_sum_of_children", add_up_late)
        await asyncio.gather(*(site.fs.set_acl(OTHER, "MODIFY", ["default:user:bob:rwx"]) for _ in range(2)))
        with pytest.raises(FailedPrecondition, match="would not close them"):
            await site.fs.set_acl(OTHER, "MODIFY", ["default:user:ann:---"])

    with system.changed((SimObjects, "permissions", _readable)):
        Site(script).run()


@pytest.mark.parametrize("seed", [0, *map(full, range(1, 6))])
def test_no_other_call_hides_that_objects_were_loaded_in_doubt(seed):
    """While a default ACL gets wider, its caller may give up and try again, and other files may leave the folder."""
    rng, folders = random.Random(seed), [f"{OTHER}/in-{number}" for number in range(12)]

    async def disturb(site: Site, folder: str) -> None:
        async def grant(timeout_s: float) -> None:
            with suppress(TimeoutError, AlluxioError):
                async with asyncio.timeout(timeout_s):
                    await site.fs.set_acl(folder, "MODIFY", ["default:user:bob:rwx"])

        async def later(call: Callable[[], Awaitable[object]]) -> None:
            await asyncio.sleep(rng.random() * 0.5)
            await call()

        calls = [
            lambda: grant(rng.random() * 0.5),
            lambda: site.fs.delete(f"{folder}/mine"),
            lambda: site.fs.rename(f"{folder}/yours", f"{folder}-yours"),
        ]
        await asyncio.gather(*map(later, [lambda: grant(30.0), *rng.sample(calls, rng.choice([1, 1, 2]))]))

    async def script(site: Site) -> None:
        await site.own(OTHERS[:1])
        for folder in folders:
            site.bucket.preload(key_of(f"{folder}/unread"), b"any", age_s=3600)
            for name in ("mine", "yours"):
                await site.fs.write_bytes(f"{folder}/{name}", b"any", write_type="MUST_CACHE")
        await site.fail_over()
        site.bucket.delay_s = 0.5
        await asyncio.gather(*(disturb(site, folder) for folder in folders))
        for folder in folders:
            assert site.serving_master().file_system.inode_at(f"{folder}/unread") is not None
            with pytest.raises(FailedPrecondition, match="would not close them"):
                await site.fs.set_acl(folder, "MODIFY", ["default:user:ann:---"])

    with system.changed((SimObjects, "permissions", _readable)):
        Site(script).run()
