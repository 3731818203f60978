"""Quotas at the master: a lost quota, or a pin that slips through, would let one user take the cache again."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from typing import Any

import pytest
from prometheus_client.parser import text_string_to_metric_families

from pyalluxio.client.admin import cache_use
from pyalluxio.client.admin.quotas import content
from pyalluxio.errors import (
    AccessDenied,
    FailedPrecondition,
    FileDoesNotExist,
    InvalidArgument,
    OutOfSpace,
    Unavailable,
)
from pyalluxio.journal import codec
from pyalluxio.master.cluster import shares
from pyalluxio.master.ops.pin_ledger import FRACTION, USER_FRACTION
from pyalluxio.master.rpc.quota_service import QuotaService
from pyalluxio.master.state.apply import apply
from pyalluxio.master.state.backup import entries_of
from pyalluxio.master.state.quotas import Holder, Kind, Quota, Quotas, stored_in
from pyalluxio.obs.exposition import Numbers, text_of
from pyalluxio.web import metrics
from pyalluxio.wire.auth.sasl import Identity
from pyalluxio.wire.auth.tls import SECURE
from pyalluxio.wire.gen import quota_pb2 as pb
from pyalluxio.wire.server.handlers import Call
from tests.support.configuration import conf_of
from tests.support.master.master_harness import CACHE_THROUGH, OWNER, DictStore, Disk, Harness, plain
from tests.support.web.cluster_facts import facts, pages, visit

BLOCK = 10


def holder(name: str) -> pb.Holder:
    kind = pb.Holder.FOLDER if name.startswith("/") else pb.Holder.USER if name else pb.Holder.DEFAULT
    return pb.Holder(kind=kind, name=name)


class Site:
    """A master with one worker."""

    def __init__(self, cluster: Harness) -> None:
        self.cluster, self.shares = cluster, cluster.master.shares
        self.service = QuotaService(cluster.master.file_system, cluster.master.metadata, self.shares)
        self.worker_id = 0

    async def set(self, name: str, caller: str = OWNER, **values: Any) -> None:
        request = pb.SetQuotaRequest(quota=pb.Quota(holder=holder(name), **values))
        await self.service.set_quota(request, Call(Identity(caller, caller)))

    async def file(self, path: str, length: int = 5) -> int:
        info = await self.cluster.through_file(path, b"x" * length)
        await self.cluster.set(path, mode=0o666)
        return int(info.fileId)

    def pinned(self) -> dict[str, int]:
        return {row.quota.holder.name: row.pinnedBytes for row in self.shares.report().rows if row.pinnedBytes}

    async def sync(self, before: pb.SyncSharesResponse | None = None, **fields: Any) -> pb.SyncSharesResponse:
        known = {} if before is None else {key: getattr(before, key) for key in ("tableId", "placesId", "movedCount")}
        return await self.shares.sync(pb.SyncSharesRequest(workerId=self.worker_id, **known, **fields))


@pytest.fixture
async def site() -> AsyncIterator[Site]:
    async with Disk().master() as cluster:
        site = Site(cluster)
        site.worker_id = await cluster.worker()
        for path in ("/team", "/team/inner", "/other"):
            await cluster.mkdir(path)
            await cluster.set(path, mode=0o777)
        yield site
        cluster.disk.check()


async def test_values_are_merged_unset_and_taken_from_the_default(site: Site) -> None:
    assert not site.shares.is_on
    await site.set("", pinnedBytes=7, priority="low")
    await site.set("ann", cachedBytes=100, priority="high")
    await site.set("ann", priority="")
    ann = content(site.shares.report())["quotas"][1]
    assert (ann["name"], ann["cachedQuotaBytes"], ann["pinnedBytesMax"], ann["priority"]) == ("ann", 100, 7, "low")
    await site.set("ann", cachedBytes=-1)
    await site.service.remove_quota(holder(""), Call(Identity(OWNER, OWNER)))
    assert not site.shares.is_on


async def test_only_superusers_manage_quotas_and_bad_requests_change_nothing(site: Site) -> None:
    await site.file("/f")
    for error, name, values in (
        (AccessDenied, "ann", {"caller": "ann", "cachedBytes": 1}),
        (InvalidArgument, "ann", {"cachedBytes": -2}),
        (InvalidArgument, "ann", {"priority": "top"}),
        (InvalidArgument, "ann", {}),
        (InvalidArgument, "a\nb", {"cachedBytes": 1}),
        (InvalidArgument, "/f", {"cachedBytes": 1}),
        (FileDoesNotExist, "/typo", {"cachedBytes": 1}),
    ):
        with pytest.raises(error):
            await site.set(name, **values)
    for call in (site.service.remove_quota, site.service.list_quotas):
        with pytest.raises(AccessDenied):
            await call(holder("ann"), Call(Identity("ann", "ann")))
    await site.set("ann", cachedBytes=1)
    with site.cluster.store.read() as tx:
        stored = stored_in(tx)
    with pytest.raises(InvalidArgument):
        await site.cluster.set("/", xattr=dict.fromkeys(stored, b"{}"))
    await site.cluster.set("/", xattr={"mine": b"1"})
    assert dict((await site.cluster.status("/")).xattr) == {"mine": b"1"}
    assert len(site.shares.report().rows) == 1


async def test_a_quorum_with_older_masters_takes_no_quota() -> None:
    disk = Disk()
    disk.feature_level = 0
    async with disk.master() as cluster:
        with pytest.raises(FailedPrecondition, match="feature level 8"):
            await Site(cluster).set("ann", cachedBytes=1)


async def test_quotas_and_charges_survive_a_restart_and_a_backup(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(shares, "STEP_FILES", 2)
    disk = Disk()
    async with disk.master() as cluster:
        site = Site(cluster)
        await site.set("ann.b", pinnedBytes=16, priority="high")
        for number in range(4):
            await site.file(f"/d/{number}")
        for number in range(3):
            await cluster.set(f"/d/{number}", user="ann.b", pinned=True)
    async with disk.master() as cluster:
        site = Site(cluster)
        with pytest.raises(Unavailable, match="counting"):
            await cluster.set("/d/3", user="ann.b", pinned=True)
        cluster.master.look_after(site.shares.run(), "shares")
        await site.shares.until_counted()
        assert site.pinned() == {"ann.b": 15}
        with pytest.raises(OutOfSpace):
            await cluster.set("/d/3", user="ann.b", pinned=True)
    restored = DictStore().begin()
    with disk.store.read() as tx:
        for number, entry in enumerate(entries_of(tx)):
            apply(restored, number, codec.decode_batch(codec.encode_batch([entry], number))[0][1])
    assert Quotas(stored_in(restored)).by_holder == {Holder(Kind.USER, "ann.b"): Quota(None, 16, "high")}


# --- pins ----------------------------------------------------------------------------------------------------------


async def test_a_pin_is_charged_to_its_caller_and_a_tree_is_refused_as_a_whole(site: Site) -> None:
    await site.set("ann", pinnedBytes=12)
    for name in "abc":
        await site.file(f"/team/{name}")
    text = r'pin 15 more bytes at "/team": user ann has 0 bytes pinned.* is 12 bytes.*quota set --user ann --pinned'
    with pytest.raises(OutOfSpace, match=text):
        await site.cluster.set("/team", user="ann", pinned=True)
    assert await site.cluster.pinned_ids() == []
    await site.cluster.set("/team/a", user="bob", pinned=True)
    await site.cluster.set("/team", user="ann", pinned=True)
    assert site.pinned() == {"ann": 10, "bob": 5}
    with pytest.raises(OutOfSpace, match="pin 5 more"):
        await site.cluster.set("/team/b", user="ann", replicationMin=2)
    await site.cluster.delete("/team/c")
    await site.cluster.set("/team/b", user="ann", replicationMin=2)
    await site.set("ann", pinnedBytes=0)
    await site.cluster.set("/team/b", user="ann", replicationMin=1)
    await site.cluster.set("/team/a", user="ann", pinned=False)
    assert site.pinned() == {"ann": 5}


async def test_pins_in_one_batch_see_each_other(site: Site) -> None:
    await site.set("/team", cachedBytes=12)
    paths = [f"/team/{number}" for number in range(6)]
    for path in paths:
        await site.file(path)
    results = await asyncio.gather(*(site.cluster.set(path, pinned=True) for path in paths), return_exceptions=True)
    assert [type(result) for result in results].count(OutOfSpace) == 4
    assert site.pinned()["/team"] == 10


async def test_files_that_are_written_as_pinned_are_refused_as_they_grow(site: Site) -> None:
    cluster = site.cluster
    await site.set("/team", pinnedBytes=BLOCK + 3)
    await cluster.set("/team", pinned=True)
    with pytest.raises(OutOfSpace):
        await cluster.create("/team/announced", lengthBytes=BLOCK + 4)
    await cluster.create("/team/f", blockSizeBytes=BLOCK)
    await cluster.block("/team/f", site.worker_id, BLOCK)
    await cluster.block("/team/f", site.worker_id, BLOCK)
    with pytest.raises(OutOfSpace):
        await cluster.block("/team/f", site.worker_id, 1)
    with pytest.raises(OutOfSpace):
        await cluster.complete("/team/f")
    await cluster.delete("/team/f")
    await site.set(OWNER, pinnedBytes=0)
    with pytest.raises(OutOfSpace):
        await cluster.create("/other/f", replicationMin=1)
    await cluster.create("/other/f")


async def test_files_of_the_storage_get_no_pin_beyond_the_quota(site: Site) -> None:
    cluster = site.cluster
    await site.set("ann", pinnedBytes=12)
    await site.file("/d/first")
    await cluster.set("/d", mode=0o777)
    await cluster.set("/d", user="ann", pinned=True)
    await cluster.ufs.make_directory("/data/d/sub")
    for name in "ab":
        await cluster.ufs.put(f"/data/d/sub/{name}", b"12345")
    assert [(await cluster.status(f"/d/sub/{name}")).pinned for name in "ab"] == [True, False]
    assert site.pinned() == {"ann": 10}
    info = await cluster.create("/d/through", user="ann", write_type=CACHE_THROUGH)
    await cluster.ufs.put(plain(info.ufsPath), b"12345")
    await cluster.complete("/d/through", user="ann", ufsLength=5)
    assert not (await cluster.status("/d/through")).pinned
    assert site.shares.report().refusedPins == 2


async def test_the_ratios_limit_all_pins_and_those_of_one_user() -> None:
    async with Disk(**{FRACTION: "0.75", USER_FRACTION: "0.5"}).master() as cluster:
        site = Site(cluster)
        cluster.master.file_system.settings.pins.capacity_bytes = lambda: 20
        for number in range(4):
            await site.file(f"/{number}")
        for number in range(2):
            await cluster.set(f"/{number}", user="ann", pinned=True)
        with pytest.raises(OutOfSpace, match=f"{USER_FRACTION}. is 10 bytes"):
            await cluster.set("/2", user="ann", pinned=True)
        await cluster.set("/2", user="bob", pinned=True)
        with pytest.raises(OutOfSpace, match=f"{FRACTION}=0.75 allows 15 bytes"):
            await cluster.set("/3", user="bob", pinned=True)


# --- workers and reports -------------------------------------------------------------------------------------------


async def test_workers_and_pins_follow_files_and_folders_that_are_moved(site: Site) -> None:
    cluster = site.cluster
    await site.set("/team", cachedBytes=100)
    await site.set("/team/inner", priority="low")
    one, other = await site.file("/team/inner/f"), await site.file("/other/d/g")
    await cluster.set("/other/d/g", user="ann", pinned=True)
    first = await site.sync(askedFileIds=[one, other, 12345])
    places = [(place.folder, place.user, place.isPinned) for place in first.places]
    assert places == [("/team/inner", OWNER, False), ("", "ann", True)]
    assert [plain(path) for quota in first.quotas for path in quota.ufsPaths] == ["/data/team", "/data/team/inner"]
    await cluster.rename("/team/inner/f", "/team/inner/f2")
    await cluster.rename("/team/inner/f2", "/team/f")
    second = await site.sync(first)
    assert (list(second.movedFileIds), second.placesId, list(second.quotas)) == ([one], first.placesId, [])
    await cluster.rename("/other/d", "/team/d")
    assert (await site.sync(second)).placesId != first.placesId
    assert site.pinned() == {"/team": 5, "ann": 5}


async def test_metrics_and_pages_have_bounded_rows_and_hide_private_folders(site: Site) -> None:
    await site.set("/team/inner", cachedBytes=100)
    await site.set("/other", cachedBytes=200)
    await site.cluster.set("/team", mode=0o700)
    usage = [pb.Usage(holder=holder(name), cachedBytes=9) for name in ["/other", "<b>", *map(str, range(500))]]
    assert not (await site.sync(hasUsage=True, usage=usage)).wantsUsage
    with site.cluster.master.file_system.view("visitor") as context:
        figures = site.cluster.master.cache_use.figures(context)
    text = text_of(Numbers(labelled=shares.samples_of(figures.shares)))
    samples = {family.name: family.samples for family in text_string_to_metric_families(text)}
    assert len(samples["alluxio_quota_cached_bytes"]) == 1 + shares.OTHER_USERS_MAX
    [limit] = samples["alluxio_quota_cached_limit_bytes"]
    assert (limit.labels, limit.value) == ({"kind": "folder", "name": "/other"}, 200)

    async def of_visitor(user: str, wait_s: float | None) -> Any:
        return cache_use.content(figures)

    async def read() -> Any:
        return facts()

    page = (await visit(pages(conf_of({}, role="master"), read, hits=of_visitor), "/hits")).text
    assert all(part in page for part in ("folder <bdi>/other</bdi>", "200 B", "user <bdi>&lt;b&gt;</bdi>"))
    assert "/team" not in page


async def test_in_secure_mode_a_user_sees_no_quota_of_another_user() -> None:
    """`quota list` and the hits hide other users, but the page and the metrics would name them all."""
    async with Disk(**{SECURE: "true"}).master() as cluster:
        for name in ("", "ann", "bob"):
            await Site(cluster).set(name, cachedBytes=100)
        for user, names in (("ann", ["", "ann"]), (OWNER, ["", "ann", "bob"])):
            with cluster.master.file_system.view(user) as context:
                rows = cluster.master.cache_use.figures(context).shares.rows
            assert [row.quota.holder.name for row in rows] == names
        await Site(cluster).set("/", cachedBytes=100)
        numbers = Numbers(labelled=shares.samples_of(cluster.master.shares.report()))
        assert ("user", "bob") in numbers.labelled["alluxio_quota_cached_bytes"]
        assert list(metrics._shared(numbers).labelled["alluxio_quota_cached_bytes"]) == [("folder", "/")]
