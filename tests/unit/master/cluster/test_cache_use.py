"""Hits, bytes saved and cached bytes by mount, folder and user, from a worker's counters to a master's figures."""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextvars import Context
from itertools import pairwise
from types import SimpleNamespace
from typing import Any

import pytest
from prometheus_client.parser import text_string_to_metric_families

from pyalluxio.cli.reports import report_cache, top
from pyalluxio.client.admin.cache_use import content
from pyalluxio.ids import SEQUENCE_BITS, file_id_of_block
from pyalluxio.master.blocks.worker_facts import Heartbeat, OwnedBlocks
from pyalluxio.master.cluster import cache_use
from pyalluxio.master.cluster.cluster_reads import AGE_INTERVAL_MS, ROWS_MAX, SUM_WAITS_MS
from pyalluxio.obs.exposition import Numbers, text_of
from pyalluxio.obs.read_counts import COUNTED_BY_WORKER
from pyalluxio.obs.request_id import current_request
from pyalluxio.web.views.hits import hits
from pyalluxio.wire.auth.sasl import Identity
from pyalluxio.wire.gen.block_master_pb2 import BlockHeartbeatPRequest
from pyalluxio.wire.gen.common_pb2 import COUNTER, Metric
from pyalluxio.wire.gen.metric_master_pb2 import ClientMetrics
from pyalluxio.wire.server.handlers import Call
from pyalluxio.worker.metrics import WorkerMetrics
from pyalluxio.worker.objects.owner_service import OwnerService
from pyalluxio.worker.store import BlockStore
from pyalluxio.worker.store.tiers import DirectorySpec
from pyalluxio.worker.store.withheld import top_folder
from tests.support.configuration import conf_of
from tests.support.master.master_harness import OWNER, Disk, Harness
from tests.support.master.memory_bucket import MemoryBucket
from tests.support.web.cluster_facts import facts, pages, visit

NASTY = '<b>"x\n\x1b[2J\u202e'


class Site:
    """A master, and the counters of its one worker."""

    def __init__(self, cluster: Harness, worker_id: int) -> None:
        self.cluster, self.master, self.worker_id = cluster, cluster.master, worker_id
        self.metrics = WorkerMetrics()
        self.reported = self.metrics.open_reports()

    async def block(self, path: str, length: int = 5) -> int:
        return (await self.cluster.cached_file(path, [self.worker_id], length)).blockIds[0]

    def count(self, user: str, name: str, *arguments: Any, **options: Any) -> None:
        def in_call() -> None:
            current_request.set(Call(Identity(user, user)))
            getattr(self.metrics, f"count_{name}")(*arguments, **options)

        Context().run(in_call)

    def report(self, *, is_answered: bool = True) -> None:
        request = BlockHeartbeatPRequest(workerId=self.worker_id, reportSession=1, reads=self.reported.read_batch())
        self.master.metrics.take_report(request, [])
        if is_answered:
            self.reported.mark({})

    async def figures(self, user: str = OWNER, **options: bool) -> Any:
        self.report()
        await self.master.cache_use.refresh(10)
        with self.master.file_system.view(user) as context:
            return self.master.cache_use.figures(context, **options)

    async def table(self, table: str, key: str, user: str = OWNER) -> dict[str, Any]:
        return {row["name"]: row[key] for row in content(await self.figures(user))[table]}


@pytest.fixture
async def site() -> AsyncIterator[Site]:
    async with Disk().master() as cluster:
        cluster.master.look_after(cluster.master.cache_use.take_censuses(), "cache-census")
        yield Site(cluster, await cluster.worker())


def counter(instance: str, name: str, value: float, **tags: str) -> Metric:
    return Metric(instance=instance, source="h", name=name, value=value, metricType=COUNTER, tags=tags)


async def test_figures_by_mount_folder_and_user(site: Site) -> None:
    """A load that counted as misses, or a prefetch as saved bytes, would mislead whoever sizes the cache."""
    await site.cluster.new_mount("/m")
    loaded, missed, loose = [await site.block(path) for path in ("/a/deep/f", "/m/b/f", "/m/f")]
    site.count("ann", "fetch", loaded, 5, "/ufs")
    site.count("ann", "read", loaded, 5, 0, 5)
    assert await site.table("folders", "hitRate") == {"/a": 1, "/m/b": None, "/m": None}
    assert (await site.table("folders", "savedBytes"))["/a"] == 0
    site.count("bob", "local", loaded, 10, is_exact=True)
    site.count("bob", "fetch", missed, 3, "/ufs")
    site.count("bob", "read", missed, 5, 0, 1, 3)
    site.count("root", "read", loose, 5, 0, 5, is_copy=True)
    assert await site.table("mounts", "hitRate") == {"/": 1, "/m": 0.25}
    assert await site.table("folders", "savedBytes") == {"/a": 10, "/m/b": 1, "/m": 0}
    assert await site.table("users", "cachedBytes") == {"ann": 5, "bob": 3, OWNER: 7}
    assert await site.table("users", "readBytes") == {"ann": 5, "bob": 14, OWNER: 0}
    assert await site.table("workers", "fetchedBytes") == {"w1:29999": 8}
    assert site.master.metrics.reads.hit_rate() == 16 / 19


async def test_cached_bytes_follow_replicas_moves_owners_and_pages(site: Site) -> None:
    """Counters that follow only the blocks would keep showing a moved file under its old folder."""
    await site.cluster.cached_file("/a/f", [site.worker_id, await site.cluster.worker("w2")], 4)
    await site.block("/b/f", 7)
    assert await site.table("folders", "cachedBytes") == {"/a": 8, "/b": 7}
    await site.cluster.rename("/a", "/b/a")
    await site.cluster.set("/b/f", owner="ann")
    assert await site.table("folders", "cachedBytes") == {"/b": 15}
    assert await site.table("users", "cachedBytes") == {OWNER: 8, "ann": 7}
    registry = site.master.block_master.registry
    block_id = (await site.cluster.status("/b/f")).blockIds[0]
    report = Heartbeat(used_bytes={}, capacity_bytes={}, lost_storage={}, partial=[(block_id, "MEM", 2)])
    registry.heartbeat(await site.cluster.worker("w3"), report, site.cluster.clock.ms)
    assert await site.table("folders", "cachedBytes") == {"/b": 17}


class Owners:
    """The stores of a site's workers, which answer the leader without a network. Their holders have their ids."""

    def __init__(self, site: Site, worker_ids: list[int], monkeypatch: pytest.MonkeyPatch) -> None:
        self.site, self._last_id = site, 1 << 50
        self.stores = {one: BlockStore([DirectorySpec(0, "MEM", "MEM", 1 << 30)]) for one in worker_ids}
        site.metrics.watch(self.stores[site.worker_id])
        site.master.leases.worker_ids = {one: one for one in worker_ids}
        monkeypatch.setattr(site.master.owner_calls, "call", self._call)

    async def _call(self, name: str, request: Any) -> Any:
        if (holder := request.holder) not in self.stores:
            return None
        fetches = SimpleNamespace(blocks=SimpleNamespace(store=self.stores[holder]))
        return await OwnerService.sum_folders(SimpleNamespace(_fetches=fetches, _check_holder=int), request, None)

    def cache(self, path: str, length: int, worker_id: int = 0) -> int:
        """Cache an object of the mount `/m`, and return its block."""
        store = self.stores[worker_id := worker_id or self.site.worker_id]
        self._last_id += 1 << SEQUENCE_BITS
        store.withhold(self._last_id, top_folder(path, "/m"))
        store.adopt(self._last_id, length, store.locations[0])
        sums = store.unreported
        report = Heartbeat(owned=OwnedBlocks(sums.block_count, sums.mount_bytes.total(), sums.change_count))
        self.site.master.block_master.registry.heartbeat(worker_id, report, self.site.cluster.clock.ms)
        return self._last_id


async def test_objects_and_folders_without_inodes(site: Site, monkeypatch: pytest.MonkeyPatch) -> None:
    """A data set would be shown as "other", or twice, or to a user who cannot list its mount."""
    await site.cluster.new_mount("/m")
    await site.cluster.set("/m", mode=0o711)
    owners = Owners(site, [site.worker_id], monkeypatch)
    for path in ("/m/a/deep/f", "/m/a/g", "/m/f"):
        site.count("ann", "fetch", owners.cache(path, 4), 4, "/ufs")
    assert await site.table("folders", "fetchedBytes") == {"/m/a": 8, "/m": 4}
    assert await site.table("folders", "cachedBytes", "bob") == {"/m": 4, "other": 8}
    hits = {"fileIds": [7, -1, 0], "folders": ["/m/a/deep", "/m/invented", "no path"], "counts": [3, 1, 1]}
    site.master.metrics.take_from_client(ClientMetrics(source="mount", pageCache=hits), "ann")
    for _ in range(2):
        await site.master.cache_use.place_reads()
    site.count("bob", "read", await site.block("/m/a/written"), 5, 0, 5)
    assert await site.table("folders", "hitBytes") == {"/m/a": 8, "/m": 0, "other": 2}
    assert await site.table("folders", "cachedBytes") == {"/m/a": 13, "/m": 4, "other": 0}
    assert await site.table("users", "cachedBytes") == {"ann": 12, "bob": 0, OWNER: 5}
    assert site.master.block_master.registry.worker(site.worker_id).block_count == 4


async def test_the_sums_of_many_folders_are_exact(site: Site, monkeypatch: pytest.MonkeyPatch) -> None:
    """Each worker names only its largest folders, and they are not the same ones."""
    await site.cluster.new_mount("/m")
    owners = Owners(site, [site.worker_id, second := await site.cluster.worker("w2")], monkeypatch)
    for number in range(300):
        owners.cache(f"/m/{number}/f", 100 + number)
        owners.cache(f"/m/{number}/g", 900 - number, second)
    site.count("ann", "read", owners.cache("/m/tiny/f", 1), 1, 0, 1)
    folders = await site.table("folders", "cachedBytes")
    assert (folders.pop("/m/tiny"), folders.pop("other")) == (1, 1000 * (300 - ROWS_MAX))
    assert set(folders.values()) == {1000}
    del owners.stores[second]
    owners.cache("/m/tiny/g", 1)
    assert await site.table("mounts", "cachedBytes") == {"/m": sum(range(100, 400)) + 2, "other": sum(range(601, 901))}


async def test_a_census_takes_small_steps(site: Site, monkeypatch: pytest.MonkeyPatch) -> None:
    """One walk over a million files would stop the master for seconds."""
    monkeypatch.setattr(cache_use, "STEP_READS", 4)
    for number in range(20):
        await site.block(f"/a/{number}")
    census = cache_use.Census(0, 0)
    sums = [0, *(census.total_bytes for _ in site.master.cache_use._count(census)), census.total_bytes]
    assert sums[-1] == 100
    assert max(after - before for before, after in pairwise(sums)) <= 2 * 5


async def test_a_repeated_report_counts_once(site: Site) -> None:
    """A reply may be lost after the master has counted the report."""
    block = await site.block("/a/f")
    for _ in range(2):
        site.count("ann", "read", block, 5, 0, 5)
        site.report(is_answered=False)
    site.report()
    assert (await site.table("users", "hitBytes"))["ann"] == 10


async def test_folders_that_a_reader_cannot_list_are_other(site: Site) -> None:
    """Metrics and pages need no login, and the name of a folder may be a secret."""
    await site.cluster.mkdir("/private", mode=0o711)
    await site.cluster.new_mount("/private/merger")
    for path in ("/private/merger/plans/f", "/open/f"):
        site.count("ann", "read", await site.block(path), 5, 0, 5)
    assert await site.table("folders", "hitBytes") == {"/private/merger/plans": 5, "/open": 5}
    assert await site.table("folders", "hitBytes", "bob") == {"/open": 5, "other": 5}
    assert await site.table("mounts", "cachedBytes", "bob") == {"/": 5, "other": 5}
    assert "/open" not in str(await site.figures(shows_paths=False))
    await site.cluster.unmount("/private/merger")
    await site.cluster.delete("/private", recursive=True)
    assert await site.table("folders", "hitBytes", "bob") == {"/open": 5, "other": 5}


async def test_labels_are_bounded_and_follow_the_load(site: Site) -> None:
    """Each label value is a series in Prometheus; yet a busy user must not stay hidden because others came first."""
    block = await site.block("/a/f")
    for number in range(3 * ROWS_MAX):
        site.count(f"user{number}", "read", block, 5, 0, 4)
    users = await site.table("users", "hitBytes")
    assert len(users) == ROWS_MAX + 2  # with "other", and the owner of the file
    assert users["other"] == 4 * 2 * ROWS_MAX
    site.cluster.clock.ms += AGE_INTERVAL_MS
    await site.master.cache_use.place_reads()
    site.count("late", "read", block, 5, 0, 3)
    site.count("other", "read", block, 5, 0, 1)
    users = await site.table("users", "hitBytes")
    assert (users["late"], sum(users.values())) == (3, 4 * 3 * ROWS_MAX + 4)
    for_rates = await site.figures(omits_retired=True)
    assert for_rates.users[-1].hitBytes == 4 * 2 * ROWS_MAX + 1


async def test_hits_of_a_page_cache_count_for_their_folder_and_user_but_no_worker(site: Site) -> None:
    file_id = file_id_of_block(await site.block("/a/f", 6))
    hits = {"opens": 2, "fileIds": [file_id] * 3, "counts": [12, -1, 1 << 62]}
    site.master.metrics.take_from_client(ClientMetrics(source="mount", pageCache=hits), "ann")
    figures = await site.figures()
    assert (figures.pageCacheOpens, figures.pageCacheBytes, figures.total.hitBytes) == (2, 12, 12)
    assert await site.table("folders", "hitBytes") == {"/a": 12}
    assert (await site.table("users", "hitBytes"))["ann"] == 12
    assert await site.table("workers", "readBytes") == {"w1:29999": 0}


async def test_sums_of_official_clients_and_workers(site: Site) -> None:
    """An official client opens a whole block to read a few bytes; only its own sum says how many."""
    large, small = await site.block("/a/f", 6), await site.block("/b/f", 2)
    site.count("ann", "local", large, 6, is_exact=False)
    site.count("ann", "local", small, 2, is_exact=False)
    sums = [counter("Client", "BytesReadLocal", count) for count in (4, float("nan"), float("inf"), -1)]
    sums.append(counter("Client", "BytesReadLocal", 100, **{COUNTED_BY_WORKER: "true"}))
    site.master.metrics.take_from_client(ClientMetrics(source="app", metrics=sums), "ann")
    official = [counter("Worker", "BytesReadRemote", 9), counter("Worker", "BytesReadCache", 7)]
    site.master.metrics.take_report(BlockHeartbeatPRequest(workerId=site.worker_id), official)
    await site.figures()
    site.cluster.clock.ms += SUM_WAITS_MS
    await site.master.cache_use.place_reads()
    assert await site.table("folders", "hitBytes") == {"/a": 3, "/b": 1, "other": 7}
    assert await site.table("users", "missBytes") == {"ann": 0, OWNER: 0, "other": 2}
    assert await site.table("workers", "readBytes") == {"w1:29999": 13}


async def test_names_stay_text(site: Site) -> None:
    """Users choose the names of folders and their own; neither may become markup, a metric or a terminal's command."""
    before = content(await site.figures())
    site.count(NASTY, "read", await site.block(f"/{NASTY}/f"), 5, 0, 4)
    site.cluster.clock.ms += 2_000
    figures = await site.figures()
    use = content(figures)

    families = text_string_to_metric_families(text_of(Numbers(labelled=cache_use.samples_of(figures))))
    samples = {(each.name, *each.labels.values()): each.value for family in families for each in family.samples}
    assert samples["alluxio_folder_hit_bytes_total", f"/{NASTY}"] == samples["alluxio_user_saved_bytes", NASTY] == 4

    rates = top.rates(before, use)
    assert (rates["users"][0]["name"], rates["users"][0]["readBytesPerSecond"]) == (NASTY, 2)
    for lines in (list(report_cache.as_text(use)), list(top.as_text(rates))):
        named = [line for line in lines if "<b>" in line]
        assert len(named) == 2
        assert all(line.isprintable() for line in named)

    async def of_visitor(user: str, wait_s: float | None) -> Any:
        return use

    async def read() -> Any:
        return facts()

    page = (await visit(pages(conf_of({}, role="master"), read, hits=of_visitor), "/hits")).text
    assert page.count("&lt;b&gt;") == 2
    assert "<b>" not in page
    assert hits(use).figures[0] == ("Hit rate", "100 %")


async def test_a_folder_whose_hits_wait_is_named_to_those_who_may_see_it() -> None:
    paths = [f"/sets/my data/{number % 2}/{number}" for number in range(150)]
    async with MemoryBucket([*(path[1:] for path in paths), "polled/f"]).disk().master() as cluster:
        master = cluster.master

        def costs(user: str = OWNER) -> list[dict[str, Any]]:
            with master.file_system.view(user) as context:
                return list(content(master.cache_use.figures(context))["ageCosts"])

        await cluster.names("/", recursive=True)
        await cluster.set("/sets", mode=0o711)
        checks = [
            (path, cluster.clock.monotonic_s(), number >= 30) for number, path in enumerate([*paths, "/polled/f"])
        ]
        with master.file_system.view() as context:
            master.metadata.revalidation.confirmed_by_workers(context, checks)
        cluster.clock.ms += 360_000
        (cost,) = costs()
        assert (cost["folder"], cost["requestsPerHour"], cost["waitsPerHour"]) == ("/sets/my data", 1500, 1200)
        assert cost["command"].endswith("=immutable '/sets/my data'")
        assert costs("ann") == []
        cluster.clock.ms += 240_000
        assert costs() == []
