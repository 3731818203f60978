"""When the leader lets a worker fetch files by itself, and what it makes of the reports."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from dataclasses import dataclass
from typing import Any

import pytest
from msgspec.structs import replace

from pyalluxio.journal.entries import ForgetEntry, PathPropertiesEntry
from pyalluxio.master.namespace.freshness.max_ages import MAX_AGE
from pyalluxio.master.namespace.storage.storage_findings import Wanted
from pyalluxio.master.namespace.sync.tree_sync import TreeSync
from pyalluxio.master.ops.sync_tree import Area
from pyalluxio.master.state.features import Feature
from pyalluxio.ufs.attributes import CONTENT_TYPE, Attributes
from pyalluxio.ufs.objects.objects import Fetched
from pyalluxio.wire.auth.sasl import Identity
from pyalluxio.wire.blocks.read_frames import FETCHES
from pyalluxio.wire.gen import lease_pb2 as pb
from pyalluxio.worker.leases.table import Uncached
from pyalluxio.worker.rpc.first_reads import response_for
from tests.support.master.leasing import Holder, leasing
from tests.support.master.master_harness import Harness, settle
from tests.support.master.memory_bucket import MemoryBucket
from tests.support.waiting import until

TOP = "/data/set"


@dataclass
class Site:
    bucket: MemoryBucket
    cluster: Harness
    holder: Holder

    def is_open(self) -> bool:
        return isinstance(self.holder.table.find(f"{TOP}/new".encode(), Identity("ann", "ann"), FETCHES), Uncached)

    def fetch(self, name: str, attributes: Attributes | None = None) -> Any:
        """Return the report of a GET that is sent now."""
        self.cluster.clock.ms += 10
        asked, path = self.holder.renewals.now(), f"{TOP}/{name}"
        found = response_for(Fetched(self.bucket.objects[path[1:]], None, attributes))
        return pb.FetchedObject(
            path=path, mountId=1, leadership=asked.leadership, askedS=asked.leaders_s, found=found, wantsStatus=True
        )

    async def adopt(self, report: Any) -> Any:
        return (await self.holder.renewals.adopt(pb.AdoptRequest(objects=[report]))).adoptions[0]

    async def list_names(self, folder: str, *, recursive: bool = False) -> None:
        revalidation = self.cluster.master.metadata.revalidation
        await revalidation.list_page(Area(folder, recursive, loads=False), "", Wanted(), revalidation.now_s())

    async def forget(self, *paths: str, then: Any = ()) -> None:
        entries = [*[ForgetEntry((await self.cluster.status(path)).fileId) for path in paths], *then]
        await self.cluster.master.pipeline.submit(lambda batch: list(map(batch.emit, entries)))
        self.cluster.master.metadata.forgot(list(paths))


@pytest.fixture
async def site() -> AsyncIterator[Site]:
    bucket = MemoryBucket(f"data/set/{name}" for name in ("a", "clip/1", "clip/2"))
    async with leasing(disk := bucket.disk()) as (cluster, [holder]):
        site = Site(bucket, cluster, holder)
        await cluster.status(TOP)
        for _ in range(32):
            cluster.master.leases.read_cold(f"{TOP}/a")
        await until(site.is_open)
        yield site
    disk.check()


@pytest.mark.parametrize("is_mixed", [False, True])
async def test_trees_stay_closed_while_a_master_would_not_close_them(is_mixed: bool) -> None:
    disk = MemoryBucket(["data/set/a"]).disk()
    disk.feature_level = Feature.OPEN_TREES.level - is_mixed
    async with leasing(disk) as (cluster, _):
        await cluster.status(TOP)
        assert (await cluster.master.leases.surveys.begin(TOP) is None) == is_mixed


async def test_a_new_folder_above_a_forgotten_tree_closes_it(site: Site) -> None:
    """All users could read the objects that appear in a private folder."""
    await site.forget(TOP, "/data")
    assert site.is_open()
    for key in list(site.bucket.objects):
        site.bucket.remove(key)
    await site.cluster.mkdir("/data", mode=0o700)
    assert not site.is_open()


async def test_forgetting_hides_no_other_change_in_its_batch(site: Site) -> None:
    await site.forget(TOP, then=[PathPropertiesEntry(TOP, {MAX_AGE: "0"})])
    assert not site.is_open()


@pytest.mark.parametrize("fails_over", [False, True])
async def test_a_new_file_waits_for_a_silent_worker(site: Site, fails_over: bool) -> None:
    """That worker would give its object to all users. The next leader does not know which trees are open."""
    cluster, site.holder.is_cut_off = site.cluster, True
    if fails_over:
        cluster.journal.lose()
        cluster.journal.lead()
        await until(lambda: cluster.master.is_serving)
    creation = asyncio.ensure_future(cluster.create(f"{TOP}/new"))
    await asyncio.wait_for(cluster.master.recalls.has_waited.wait(), 30)
    await cluster.mkdir("/elsewhere")
    await settle()
    assert site.is_open() and not creation.done()
    cluster.clock.ms += 3000
    await creation
    assert not site.is_open()


async def test_a_tree_stays_open_after_a_lost_reply_but_not_under_the_next_leader(site: Site) -> None:
    """A busy leader loses replies, and would then get each read, too."""
    cluster, outbox = site.cluster, site.cluster.master.leases.outboxes[site.holder.id]
    serial = outbox.serial = outbox.serial + 1
    await until(lambda: cluster.master.recalls.wake(outbox.holder) or outbox.serial > serial + 2)
    assert site.is_open()
    cluster.journal.lose()
    cluster.journal.lead()
    await until(lambda: not site.is_open())


@pytest.mark.parametrize(
    ("worked_s", "is_changed", "is_walked"), [(31, False, False), (11, False, True), (31, True, True)]
)
async def test_a_tree_is_opened_again_without_a_walk_if_its_survey_has_worked(
    site: Site, worked_s: int, is_changed: bool, is_walked: bool
) -> None:
    """One error of the bucket would make the leader send the statuses of all cached files again."""
    cluster, leases = site.cluster, site.cluster.master.leases
    survey = leases.surveys.valid(TOP)
    site.holder.renewals.give_up(site.holder.table.find(f"{TOP}/new".encode(), Identity("ann", "ann"), FETCHES).tree)
    assert not site.is_open()
    if is_changed:
        await cluster.mkdir(f"{TOP}/private", mode=0o700)
    cluster.clock.ms += 1000 * worked_s
    for _ in range(32):
        leases.read_cold(f"{TOP}/a")
    await until(site.is_open)
    assert (leases.surveys.valid(TOP) is not survey) == is_walked


async def test_a_report_brings_no_deleted_file_back(site: Site) -> None:
    """A page still has it, and the next leader does not know what was deleted since the request."""
    cluster, report = site.cluster, site.fetch("a")
    await site.list_names(TOP)
    await cluster.delete(report.path)
    assert not (await site.adopt(report)).blockId
    cluster.journal.lose()
    cluster.journal.lead()
    await until(lambda: cluster.master.is_serving)
    assert not (await site.adopt(report)).blockId


async def test_workers_report_the_files_of_a_listed_folder_in_any_order(site: Site) -> None:
    """The first report counted the folder as new, so all earlier fetches in it were dropped."""
    await site.list_names(TOP)
    earlier, later = site.fetch("clip/1"), site.fetch("clip/2")
    assert (await site.adopt(later)).isWanted and (await site.adopt(earlier)).isWanted


async def test_a_file_in_a_folder_that_a_listing_lacks_ends_that_listing(site: Site) -> None:
    await site.list_names(TOP)
    for key in ("b", "done/_SUCCESS"):
        site.bucket.store(f"data/set/{key}")
    await site.adopt(site.fetch("done/_SUCCESS"))
    assert len(await site.cluster.names(TOP)) == 4


async def test_a_known_file_gets_the_attributes_that_came_with_its_content(site: Site) -> None:
    """Each first read at the S3 endpoint cost a call, and a HEAD of the leader."""
    await site.cluster.names(TOP)
    adoption = await site.adopt(site.fetch("a", Attributes({"content-type": "image/png"})))
    assert adoption.isWanted and not adoption.status.lacksAttributes and site.is_open()
    assert (await site.cluster.status(f"{TOP}/a")).xattr[CONTENT_TYPE] == b"image/png"


async def test_attributes_are_as_old_as_their_request(site: Site) -> None:
    """A change in the second of the upload leaves the object's time as it is, and would never be seen."""
    objects, key, clock = site.bucket.objects, "data/set/a", site.cluster.clock
    objects[key] = replace(objects[key], last_modified_ms=clock.ms)
    report = site.fetch("a", Attributes())
    clock.ms += 20_000
    assert (await site.adopt(report)).isWanted
    clock.ms += 60_000
    await site.cluster.status(report.path)
    assert (await site.adopt(site.fetch("a"))).status.lacksAttributes


@pytest.mark.parametrize("was_listed", [False, True])
@pytest.mark.parametrize("recursive", [False, True])
async def test_a_listing_that_overtakes_reports_refuses_only_old_versions(
    site: Site, recursive: bool, was_listed: bool
) -> None:
    if was_listed:
        await site.list_names(TOP, recursive=recursive)
    for name in ("b", "more/1", "more/2"):
        site.bucket.store(f"data/set/{name}")
    reports = [site.fetch(name) for name in ("a", "b", "clip/1", "more/1", "more/2")]
    site.bucket.store("data/set/a")
    site.cluster.clock.ms += 10
    await site.list_names(TOP, recursive=recursive)
    is_sure = recursive or not was_listed  # or it has only shown that the folder has changed since
    assert [(await site.adopt(report)).isWanted for report in reports] == [False, True, True, is_sure, is_sure]


async def test_a_page_confirms_no_older_version_that_is_adopted_meanwhile(
    site: Site, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The age of the old version would count from the listing."""
    report, compare = site.fetch("a"), TreeSync._compare_names
    new = site.bucket.store("data/set/a")

    async def adopt_first(*arguments: Any) -> int:
        assert (await site.adopt(report)).blockId
        return await compare(*arguments)

    site.cluster.clock.ms += 20_000
    with monkeypatch.context() as patch:
        patch.setattr(TreeSync, "_compare_names", adopt_first)
        await site.list_names(TOP)
    site.cluster.clock.ms += 41_000
    assert (await site.cluster.status(report.path)).length == new.length_bytes


async def test_a_short_walk_that_has_just_ended_does_not_keep_a_tree_closed() -> None:
    """The first files of a cold epoch start such a walk, and the next ten seconds of reads went to the leader."""
    bucket = MemoryBucket(["data/set/cached"])
    async with leasing(bucket.disk()) as (cluster, [holder]):
        info, master = await cluster.status(f"{TOP}/cached"), cluster.master
        master.block_master.registry.commit_block(holder.id, info.blockIds[0], "MEM", "MEM", 0, cluster.clock.ms)
        await holder.read([info.path])
        for number in range(32):
            master.leases.read_cold(f"{TOP}/{number}")
        await until(Site(bucket, cluster, holder).is_open, what="an open tree")
