"""What readers get of the objects that only workers know while the bucket is away, after crashes and fail-overs."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable

import pytest

from pyalluxio.client import AsyncFileSystem
from pyalluxio.errors import FailedPrecondition, NotFound, StorageUnavailable
from pyalluxio.master.namespace.sync.loader import Loader
from pyalluxio.ufs.objects.objects import Permissions
from pyalluxio.wire.blocks.read_frames import FETCHES, ONLY_WHOLE
from pyalluxio.worker.leases import catalog
from pyalluxio.worker.leases.catalog import Catalog
from pyalluxio.worker.objects import owner_service
from tests.sim.cluster import leaks, system
from tests.sim.cluster.bucket import SCHEME, SimObjects
from tests.sim.cluster.cluster import Cluster
from tests.sim.cluster.servers import Worker
from tests.sim.cluster.workload import Client, key_of

AGE = "alluxio.underfs.metadata.max.age"
TOP, OTHER = "/far/set", "/far/other"
PATHS = [f"{TOP}/{name}" for name in ("0", "1", "2", "a-1", "a/0", "a/1", "b/deep/0", "b/deep/1")]
OTHERS = [f"{OTHER}/{number}" for number in range(4)]


def full(*values: object) -> object:
    return pytest.param(*values, marks=pytest.mark.full)


class Site(Cluster):
    """One master and two workers. Each object of the data set contains its path."""

    master_counts, worker_counts, quotas = (1,), (2,), (8_000_000,)
    fs: AsyncFileSystem

    def __init__(self, script: Callable[[Site], Awaitable[None]], age: str = "60s") -> None:
        super().__init__(1)
        self.properties |= {AGE: age}
        self._script = script
        for path in (*PATHS, *OTHERS):
            self.bucket.preload(key_of(path), path.encode(), age_s=3600)

    async def _prepare(self, admin: Client) -> None:
        await admin.fs.mount("/far", f"{SCHEME}://bucket/far")
        await asyncio.sleep(5.0)  # for the workers to get their slots, and their first renewals

    async def _make_trouble(self) -> None:
        await self.with_new_client(self._script)

    async def _settle(self) -> None:
        """The scripts end in an outage."""

    async def with_new_client(self, work: Callable[[Site], Awaitable[None]]) -> None:
        """A new client has no old answers, and knows the present workers."""

        async def run(admin: Client) -> None:
            earlier, self.fs = getattr(self, "fs", admin.fs), admin.fs
            await work(self)
            self.fs = earlier

        await self._as_admin(run)

    async def read(self, paths: list[str]) -> list[bytes | None]:
        """Return what a new client reads; None for a missing file, and b"" for a refusal."""
        contents: list[bytes | None] = []

        async def read(_: Site) -> None:
            for path in paths:
                for _attempt in range(3):  # until it has a link to the worker, a client asks the leader
                    if await self.fs.context.hits.look_up(path, FETCHES | ONLY_WHOLE, 0, 100):
                        break
                    await asyncio.sleep(0.5)
                try:
                    contents.append(await self.fs.read_bytes(path))
                except (NotFound, StorageUnavailable) as error:
                    contents.append(None if isinstance(error, NotFound) else b"")

        await self.with_new_client(read)
        return contents

    async def own(self, paths: list[str]) -> None:
        """Make the workers own some objects, and save their catalogs."""
        assert await self.read(paths) == [path.encode() for path in paths]
        assert not self.inode_count()
        await asyncio.sleep(2.5)

    def owned_by(self, worker: Worker, paths: list[str]) -> list[str]:
        owned = [path for path in paths if worker.catalog.get(path)]
        assert owned
        return owned

    async def load(self) -> None:
        assert (await self.fs.jobs.ended(await self.fs.jobs.load(TOP))).is_complete
        await asyncio.sleep(2.5)  # the workers save their catalogs

    async def listed(self, top: str, **options: bool) -> list[str] | None:
        """Return the paths in a listing, those of folders with a slash; None for a refusal."""
        try:
            return sorted(each.path + "/" * each.is_directory for each in await self.fs.list_status(top, **options))
        except StorageUnavailable:
            return None

    def inode_count(self) -> int:
        return sum(self.serving_master().file_system.inode_at(path) is not None for path in PATHS)

    async def take_away(self, worker: Worker, end: str) -> None:
        """End a worker. After a stop the other one has its paths, and after a crash the leader answers for them."""
        self.faults.kill_worker = Worker.kill  # type: ignore[method-assign]  # without the restart
        (worker.kill if end == "crash" else worker.stop)()
        await asyncio.sleep(10.0)

    async def crash(self, *workers: Worker) -> None:
        for worker in workers:
            worker.kill()
        for worker in workers:
            worker.start()
        await self.until_available()

    async def fail_over(self) -> None:
        self.crashed(self.leader(), is_power_cut=False)
        await self.until_available()

    async def until_available(self) -> None:
        await self._until_none(leaks.unavailable, "the cluster does not return")
        await asyncio.sleep(3.0)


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


@pytest.mark.parametrize("loss", ["worker", full("record"), full("inode"), full("later object")])
def test_no_listing_in_an_outage_lacks_files(loss):
    """A job would take a part of its data set for all of it."""

    async def script(site: Site) -> None:
        worker = site.workers["w1"]
        await site.load()
        if loss == "worker":
            worker.kill()
        elif loss == "record":
            worker.catalog.remove(worker.catalog.rows(TOP, count_max=1))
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

    async def readable(_: SimObjects) -> Permissions:
        return Permissions("alluxio", "alluxio", 0o755)

    with system.changed((SimObjects, "permissions", readable)):
        Site(script).run()
