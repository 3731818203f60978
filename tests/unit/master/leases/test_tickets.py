"""When the leader lets a worker fetch a file, and what it makes of the reports."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from dataclasses import dataclass
from typing import Any

import pytest
from msgspec.structs import replace

from pyalluxio.errors import Unimplemented
from pyalluxio.journal.entries import ForgetEntry, PathPropertiesEntry
from pyalluxio.master.leases.tickets import expected_bytes
from pyalluxio.master.namespace.freshness.max_ages import MAX_AGE
from pyalluxio.master.namespace.storage.storage_findings import Wanted
from pyalluxio.master.namespace.sync.tree_sync import TreeSync
from pyalluxio.master.ops.sync_tree import Area
from pyalluxio.master.state.features import Feature
from pyalluxio.ufs.attributes import CONTENT_TYPE, Attributes
from pyalluxio.ufs.objects.objects import Fetched, Permissions
from pyalluxio.wire.blocks.read_frames import WITH_ATTRIBUTES
from pyalluxio.wire.gen import file_system_master_pb2 as messages
from pyalluxio.wire.gen import lease_pb2 as pb
from pyalluxio.wire.leases import SERVICE, Standing
from pyalluxio.wire.methods import method
from pyalluxio.worker.hits.misses import describe
from tests.support.master.leasing import Holder, leasing
from tests.support.master.master_harness import OWNER, Harness, settle
from tests.support.master.memory_bucket import MemoryBucket
from tests.support.waiting import until

TOP = "/data/set"


@dataclass
class Site:
    bucket: MemoryBucket
    cluster: Harness
    holder: Holder

    async def ask(self, name: str, user: str = "ann", flags: int = 0) -> Any:
        """Return the leader's Opening."""
        request = pb.OpenRequest(holder=self.holder.table.head().tickets.holder)
        request.questions.add(path=f"{TOP}/{name}", user=user, flags=flags, lengthMax=1 << 20)
        return (await self.holder.renewals.call(method(SERVICE, "OpenFiles"), request, 30)).openings[0]

    def honours(self, ticket: Any) -> bool:
        standing = Standing(self.holder.table.head().tickets.holder, ticket.leadership, ticket.number)
        return ticket.HasField("number") and self.holder.table.honours(standing)

    async def fetch(self, name: str, attributes: Attributes | None = None) -> Any:
        """Return the report of a GET that is sent now."""
        self.cluster.clock.ms += 10
        opening, path = await self.ask(name, flags=WITH_ATTRIBUTES), f"{TOP}/{name}"
        assert opening.HasField("ticket"), opening
        report = pb.FetchedObject(question={"path": path, "user": "ann"}, ticket=opening.ticket, wantsStatus=True)
        describe(report.found, Fetched(self.bucket.objects[path[1:]], None, attributes))
        return report

    async def adopt(self, report: Any) -> Any:
        return (await self.holder.renewals.adopt(pb.AdoptRequest(objects=[report]))).adoptions[0]

    async def list_names(self, folder: str, *, recursive: bool = False) -> None:
        revalidation = self.cluster.master.metadata.revalidation
        await revalidation.list_page(
            Area(folder, recursive, loads=False), "", Wanted(), self.cluster.master.metadata.freshness.now_s()
        )

    async def forget(self, *paths: str, then: Any = ()) -> None:
        entries = [*[ForgetEntry((await self.cluster.status(path)).fileId) for path in paths], *then]
        await self.cluster.master.pipeline.submit(lambda batch: list(map(batch.emit, entries)))
        self.cluster.master.metadata.absences.forgot(list(paths))


@pytest.fixture
async def site() -> AsyncIterator[Site]:
    bucket = MemoryBucket(f"data/set/{name}" for name in ("a", "clip/1", "clip/2"))
    async with leasing(disk := bucket.disk()) as (cluster, [holder]):
        site = Site(bucket, cluster, holder)
        await cluster.status(TOP)
        leases, ledger = cluster.master.leases, cluster.master.recalls.ledger
        for _ in range(4):
            leases.read_cold(leases.outboxes[holder.id], f"{TOP}/a")
        await until(lambda: TOP in ledger.holders_of)
        yield site
    disk.check()


async def test_there_are_no_tickets_while_a_master_would_not_recall_them() -> None:
    disk = (bucket := MemoryBucket(["data/set/a"])).disk()
    disk.feature_level = Feature.TICKETS.level - 1
    async with leasing(disk) as (cluster, [holder]):
        with pytest.raises(Unimplemented):
            await Site(bucket, cluster, holder).ask("a")


@pytest.mark.parametrize(("mode", "closed"), [(0o700, ""), (0o744, ""), (0o711, ""), (0o755, "/data")])
async def test_a_user_who_may_not_read_gets_no_ticket(monkeypatch: pytest.MonkeyPatch, mode: int, closed: str) -> None:
    bucket = MemoryBucket(["data/set/a"])
    monkeypatch.setattr(bucket, "permissions", lambda: asyncio.sleep(0, Permissions("account", "account", mode)))
    async with leasing(bucket.disk()) as (cluster, [holder]):
        site = Site(bucket, cluster, holder)
        await until(lambda: cluster.master.leases.owners.of(TOP))
        if closed:
            await cluster.status(closed)
            await cluster.set(closed, mode=0o700)
        assert await site.ask("a") == pb.Opening()
        assert not site.honours(ticket := (await site.ask("a", OWNER)).ticket) and ticket.ufsPath
        assert await site.ask("a") == pb.Opening(), "nor does it learn that another user reads the file"
        await cluster.status(f"{TOP}/a")
        assert await site.ask("a") == pb.Opening()


async def test_a_new_folder_above_forgotten_ones_recalls_a_ticket(site: Site) -> None:
    """All users could read the objects that appear in a private folder."""
    ticket = (await site.ask("new")).ticket
    await site.forget(TOP, "/data")
    assert site.honours(ticket)
    for key in list(site.bucket.objects):
        site.bucket.remove(key)
    await site.cluster.mkdir("/data", mode=0o700)
    assert not site.honours(ticket)


async def test_forgetting_hides_no_other_change_in_its_batch(site: Site) -> None:
    ticket = (await site.ask("new")).ticket
    await site.forget(TOP, then=[PathPropertiesEntry(TOP, {MAX_AGE: "0"})])
    assert ticket.HasField("number") and not site.honours(ticket)


async def test_writers_of_other_files_in_the_folder_recall_nothing(site: Site) -> None:
    report = await site.fetch("a")
    await site.cluster.create(f"{TOP}/new")
    await site.cluster.mkdir(f"{TOP}/output")
    assert site.honours(report.ticket) and (await site.adopt(report)).isWanted


@pytest.mark.parametrize("fails_over", [False, True])
async def test_a_new_file_waits_for_a_silent_worker(site: Site, fails_over: bool) -> None:
    """That worker would give its object to another user. The next leader does not know the tickets."""
    ticket = (await site.ask("new")).ticket
    cluster, site.holder.is_cut_off = site.cluster, True
    if fails_over:
        cluster.journal.lose()
        cluster.journal.lead()
        await until(lambda: cluster.master.is_serving)
    creation = asyncio.ensure_future(cluster.create(f"{TOP}/new"))
    await asyncio.wait_for(cluster.master.recalls.has_waited.wait(), 30)
    await cluster.mkdir("/elsewhere")
    await settle()
    assert site.honours(ticket) and not creation.done()
    cluster.clock.ms += 3000
    await creation
    assert not site.honours(ticket)


async def test_a_second_reader_waits_for_the_ticket_of_the_first(site: Site) -> None:
    report = await site.fetch("a")
    assert (await site.ask("a")).isBusy
    await until(site.holder.renewals.are_tickets_due.is_set)
    adoption, opening = await site.adopt(report), await site.ask("a")
    assert opening.isOwner and list(messages.FileInfo.FromString(opening.status.info).blockIds) == [adoption.blockId]


@pytest.mark.parametrize(
    ("name", "asked"),
    [
        ("check_access", messages.CheckAccessPRequest(path=f"{TOP}/clip/1", options={"bits": "READ"})),
        ("check_access", messages.CheckAccessPRequest(path=f"{TOP}/clip", options={"bits": "READ"})),
        ("get_status", messages.GetStatusPRequest(path=f"{TOP}/clip/1", options={"loadMetadataType": "NEVER"})),
        ("get_status", messages.GetStatusPRequest(path=f"{TOP}/clip/1", options={"loadMetadataType": "ONCE"})),
        ("schedule_async_persistence", messages.ScheduleAsyncPersistencePRequest(path=f"{TOP}/clip/1")),
    ],
)
async def test_calls_find_a_file_that_was_just_read_without_a_request(site: Site, name: str, asked: Any) -> None:
    report, _ = await site.fetch("clip/1"), site.bucket.taken()
    asking = asyncio.ensure_future(site.cluster.call(name, asked, OWNER))
    await until(site.holder.renewals.are_tickets_due.is_set)
    await site.adopt(report)
    await asking
    assert not site.bucket.taken() or name == "schedule_async_persistence"  # which always looks at the object


def test_the_lengths_of_earlier_files_decide_how_much_is_requested() -> None:
    latest = [[], [100], [500_000], [3 << 20], [1 << 30], [1 << 30, 100]]
    assert [expected_bytes(each, 4 << 20) for each in latest] == [1 << 20, 1 << 20, 2_000_000, 4 << 20, 0, 1 << 20]


async def test_a_report_brings_no_deleted_file_back(site: Site) -> None:
    """A page still has it, and the next leader does not know what was deleted since the request."""
    cluster, report = site.cluster, await site.fetch("a")
    await site.list_names(TOP)
    await cluster.delete(report.question.path)
    assert not (await site.adopt(report)).blockId
    cluster.journal.lose()
    cluster.journal.lead()
    await until(lambda: cluster.master.is_serving)
    assert not (await site.adopt(report)).blockId


async def test_workers_report_the_files_of_a_listed_folder_in_any_order(site: Site) -> None:
    """The first report counted the folder as new, so all earlier fetches in it were dropped."""
    await site.list_names(TOP)
    earlier, later = await site.fetch("clip/1"), await site.fetch("clip/2")
    assert (await site.adopt(later)).isWanted and (await site.adopt(earlier)).isWanted


async def test_a_file_in_a_folder_that_a_listing_lacks_ends_that_listing(site: Site) -> None:
    await site.list_names(TOP)
    for key in ("b", "done/_SUCCESS"):
        site.bucket.store(f"data/set/{key}")
    report = await site.fetch("done/_SUCCESS")
    assert not site.honours(report.ticket), "the reader would be ahead of the listing"
    await site.adopt(report)
    assert len(await site.cluster.names(TOP)) == 4


async def test_a_known_file_gets_the_attributes_that_came_with_its_content(site: Site) -> None:
    """Each first read at the S3 endpoint cost a call, and a HEAD of the leader."""
    await site.cluster.names(TOP)
    adoption = await site.adopt(await site.fetch("a", Attributes({"content-type": "image/png"})))
    assert adoption.isWanted and not adoption.status.lacksAttributes
    assert (await site.cluster.status(f"{TOP}/a")).xattr[CONTENT_TYPE] == b"image/png"


async def test_attributes_are_as_old_as_their_request(site: Site) -> None:
    """A change in the second of the upload leaves the object's time as it is, and would never be seen."""
    objects, key, clock = site.bucket.objects, "data/set/a", site.cluster.clock
    objects[key] = replace(objects[key], last_modified_ms=clock.ms)
    report = await site.fetch("a", Attributes())
    clock.ms += 10_000
    assert (await site.adopt(report)).isWanted
    clock.ms += 60_000
    await site.cluster.status(report.question.path)
    assert (await site.ask("a")).status.lacksAttributes


@pytest.mark.parametrize("was_listed", [False, True])
@pytest.mark.parametrize("recursive", [False, True])
async def test_a_listing_that_overtakes_reports_refuses_only_old_versions(
    site: Site, recursive: bool, was_listed: bool
) -> None:
    if was_listed:
        await site.list_names(TOP, recursive=recursive)
    for name in ("b", "more/1", "more/2"):
        site.bucket.store(f"data/set/{name}")
    reports = [await site.fetch(name) for name in ("a", "b", "clip/1", "more/1", "more/2")]
    site.bucket.store("data/set/a")
    site.cluster.clock.ms += 10
    await site.list_names(TOP, recursive=recursive)
    is_sure = recursive or not was_listed  # or it has only shown that the folder has changed since
    assert [(await site.adopt(report)).isWanted for report in reports] == [False, True, True, is_sure, is_sure]


async def test_a_page_confirms_no_older_version_that_is_adopted_meanwhile(
    site: Site, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The age of the old version would count from the listing."""
    report, compare = await site.fetch("a"), TreeSync._compare_names
    new = site.bucket.store("data/set/a")

    async def adopt_first(*arguments: Any) -> int:
        assert (await site.adopt(report)).blockId
        return await compare(*arguments)

    site.cluster.clock.ms += 10_000
    with monkeypatch.context() as patch:
        patch.setattr(TreeSync, "_compare_names", adopt_first)
        await site.list_names(TOP)
    site.cluster.clock.ms += 51_000
    assert (await site.cluster.status(report.question.path)).length == new.length_bytes
