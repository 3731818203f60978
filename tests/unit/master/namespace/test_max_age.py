"""Other programs change the bucket: no answer may be older than its maximum age, and none may cost too much."""

from __future__ import annotations

import asyncio
import random
import re
from pathlib import Path
from typing import Any

import pytest

from pyalluxio import path as paths
from pyalluxio.errors import (
    DiskFull,
    FileDoesNotExist,
    InvalidArgument,
    InvalidPath,
    OtherVersionKept,
    StorageUnavailable,
    UfsAccessDenied,
    UfsError,
)
from pyalluxio.master.forgetting.forgetting import BUDGET, GRACE
from pyalluxio.master.master import StorePathConfiguration
from pyalluxio.master.namespace.freshness.max_ages import LISTING_AGE, MAX_AGE, SYNC_INTERVAL
from pyalluxio.master.namespace.storage.storage_health import StorageHealth
from pyalluxio.master.namespace.sync import revalidation, tree_sync
from pyalluxio.master.namespace.sync.loader import health_at
from pyalluxio.master.ops.ufs_steps import StalePlan
from pyalluxio.master.rpc.files.file_service import SERVICE
from pyalluxio.master.rpc.files.used_paths import with_paths_in_use
from pyalluxio.ufs.patience import Throttled
from pyalluxio.wire.gen import file_system_master_pb2 as messages
from pyalluxio.wire.gen.common_pb2 import Bits
from pyalluxio.wire.server.handlers import handlers_of
from tests.support.clocks import count_only_waiting
from tests.support.master.listing_calls import batch, keys, length, tree_of
from tests.support.master.master_harness import ASYNC_THROUGH, CACHE_THROUGH, Disk, Harness
from tests.support.master.memory_bucket import MemoryBucket, methods
from tests.support.scale import rounds, sample
from tests.support.waiting import until


@pytest.fixture(autouse=True)
async def _own_clock(monkeypatch: pytest.MonkeyPatch) -> None:
    """Listings are cut into portions by the loop's time, so a pause of the machine would change their count."""
    count_only_waiting(monkeypatch)


@pytest.fixture
def small_pages(monkeypatch: pytest.MonkeyPatch) -> int:
    """Make pages of five keys count as full."""
    for module in (tree_sync, revalidation):
        monkeypatch.setattr(module, "FULL_PAGE", 4)
    return 5


async def set_for_path(master: Harness, path: str, properties: dict[str, str]) -> None:
    await StorePathConfiguration(master.store, master.master).add_path_properties(path, properties)


# --- every answer --------------------------------------------------------------------------------------------------

NAMES = ("a", "a-1", "a-2", "a.b", "a0", "b", "c", "é")


@pytest.mark.parametrize("forgets", [False, True], ids=["default", "forgetful"])
@pytest.mark.parametrize("seed", range(rounds("PYALLUXIO_AGE_SEEDS", 12, 300)))
async def test_every_form_of_status_and_listing_is_young_enough(seed: int, forgets: bool, small_pages: int) -> None:
    """Once the age has passed, each answer is the bucket's; before, each path is as it was within the age."""
    rng = random.Random(seed)
    properties, age_s = [({MAX_AGE: "0"}, 0), ({}, 60), ({LISTING_AGE: "3s", MAX_AGE: "3s"}, 3)][seed % 3]
    properties |= {BUDGET: "1", GRACE: "0"} if forgets else {}
    is_sorted = seed % 4 != 3
    buckets = {at: MemoryBucket(page_keys=small_pages, is_sorted=is_sorted) for at in ("", "a1/")}
    history: list[tuple[int, dict[str, int]]] = []

    def some_path(depth_min: int = 0) -> str:
        return rng.choice(["", "", "a1/"]) + "".join(f"{rng.choice(NAMES)}/" for _ in range(rng.randint(depth_min, 2)))

    def change() -> None:
        bucket = rng.choice(list(buckets.values()))
        key = "/".join(rng.choices(NAMES, k=rng.randint(1, 3)))
        for other in [
            other for other in bucket.objects if f"{other}/".startswith(f"{key}/") or key.startswith(f"{other}/")
        ]:
            bucket.remove(other)
        if rng.random() < 0.8:
            bucket.store(key)

    for _ in range(150):
        change()
    async with buckets[""].disk(**properties).master() as master:
        # As on a master's port: inodes are also forgotten in the background, but not within the reach of a call.
        for handler in with_paths_in_use(handlers_of(SERVICE, master.service), master.master.metadata.in_use):
            setattr(master.service, re.sub(r"\B([A-Z])", r"_\1", handler.method.name).lower(), handler.function)
        buckets[""].remove("a1")
        await master.mount("/a1", buckets["a1/"].uri)
        for _ in range(60):
            for _ in range(rng.choice([0, 1, 10]) if forgets else 0):
                await master.master.forgetting.step()
            history.append((master.clock.ms, tree_of(buckets)))
            for _ in range(rng.choice([0, 1, 5])):
                change()
            master.clock.ms += rng.choice([0, 10, 1000 * age_s // 3, 1000 * age_s + 1, 1000 * age_s + 1])
            now = tree_of(buckets)
            # Each earlier state lasted until its time.
            allowed = [now, *(tree for at_ms, tree in history if at_ms > master.clock.ms - 1000 * age_s)]
            folder, name, recursive = some_path(), rng.choice(NAMES), rng.random() < 0.5
            path = f"/{folder}".removesuffix("/") or "/"
            prefix, after = rng.choice(["", "", name, name[0]]), rng.choice(["", "", name, f"{name}/b", f"{name}/a/c"])
            form = rng.choice(["status", "exists", "keys", "keys", "batch", "listing"])
            found: dict[str, Any]
            if form == "status":
                found = {"": await length(master, f"/{folder}{name}")}
                expected: list[dict[str, Any]] = [{"": tree.get(folder + name)} for tree in allowed]
            elif form == "exists":
                found = {"": await master.exists(f"/{folder}{name}")}
                expected = [{"": folder + name in tree or f"{folder}{name}/" in tree} for tree in allowed]
            elif form == "batch":
                size = rng.randint(1, 6)
                names = await batch(master, path, name, size)
                expected = [{at.rstrip("/"): 1 for at in _below(tree, folder, recursive=False)} for tree in allowed]
                upto = names[-1] if len(names) == size else "\uffff"
                expected = [{each: 1 for each in tree if name < each <= upto} for tree in expected]
                found = dict.fromkeys(names, 1)
            elif form == "keys":
                after = after if recursive else after.split("/")[0]
                found = await keys(master, path, prefix=prefix, after=after, recursive=recursive)
                assert list(found) == sorted(found)
                expected = [
                    {
                        at: size
                        for at, size in _below(tree, folder, recursive).items()
                        if at > after and at.startswith(prefix)
                    }
                    for tree in allowed
                ]
            else:
                try:
                    infos = await master.infos(path, recursive=recursive, withoutIds=rng.random() < 0.7)
                    infos = [info for info in infos if info.path != path]
                except (FileDoesNotExist, InvalidPath):
                    infos = []
                found = {i.path[1 + len(folder) :] + "/" * i.folder: 0 if i.folder else i.length for i in infos}
                expected = [_below(tree, folder, recursive) for tree in allowed]
            for at in found.keys() | expected[0].keys():
                assert found.get(at) in [each.get(at) for each in expected], (seed, form, path, prefix, after, at)
        print(forgotten_count := master.master.forgetting.forgotten_count, "inodes were forgotten")
        assert not forgets or forgotten_count >= 20


def _below(tree: dict[str, int], folder: str, recursive: bool) -> dict[str, int]:
    below = {at[len(folder) :]: size for at, size in tree.items() if at.startswith(folder) and at != folder}
    return {at: size for at, size in below.items() if recursive or "/" not in at[:-1]}


# --- the ages ------------------------------------------------------------------------------------------------------


async def test_a_bucket_has_five_seconds_for_names_and_a_minute_for_known_files() -> None:
    bucket = MemoryBucket(["d/known"])
    async with bucket.disk().master() as master:
        assert await master.names("/d") == ["/d/known"]
        old, new = await length(master, "/d/known"), bucket.store("d/known").length_bytes
        bucket.store("e/_SUCCESS")
        bucket.taken()
        master.clock.ms += 4_900
        assert (await master.names("/d"), await master.exists("/d/missing")) == (["/d/known"], False)
        master.clock.ms += 40_000
        assert (await length(master, "/d/known"), bucket.taken()) == (old, [])
        master.clock.ms += 10_000  # the master leaves six seconds to the caches of replies
        assert await length(master, "/d/known") == new
        assert await master.exists("/e/_SUCCESS")
        bucket.store("d/other")
        assert await master.names("/d") == ["/d/known", "/d/other"]
        bucket.store("d/missing")
        master.clock.ms += 5_001
        assert await master.exists("/d/missing")


OPENS: list[dict[str, Any]] = [{"accessMode": Bits.READ}, {"withObjectAttributes": True}, {"confirmsAbsence": True}]


@pytest.mark.parametrize(
    ("properties", "is_seen"),
    [({}, True), ({LISTING_AGE: "5s"}, False), ({MAX_AGE: "immutable"}, False), ({SYNC_INTERVAL: "-1"}, False)],
)
async def test_an_open_finds_a_file_that_is_younger_than_the_listing(properties: dict[str, str], is_seen: bool) -> None:
    """Iceberg's catalog names the metadata file that another writer has just committed."""
    bucket = MemoryBucket(["d/old"])
    async with bucket.disk(**properties).master() as master:
        await master.names("/", recursive=True)
        for number, opens in enumerate(OPENS):
            for key in (f"d/{number}", f"new{number}/deep/f"):
                assert await length(master, f"/{key}", **opens) is None
                stored = bucket.store(key).length_bytes
                assert await length(master, f"/{key}", **opens) == (stored if is_seen else None)


@pytest.mark.parametrize("opens", OPENS)
async def test_many_new_files_can_be_opened_at_once(opens: dict[str, Any]) -> None:
    """A manifest names all files of a commit. Names that are still being looked up are not missing ones."""
    bucket = MemoryBucket(["d/old"])
    async with bucket.disk().master() as master:
        await master.names("/d")
        keys = [f"d/{number}" for number in range(2 * revalidation.PROBES_MAX)]
        stored = [bucket.store(key).length_bytes for key in keys]
        assert await asyncio.gather(*(length(master, f"/{key}", **opens) for key in keys)) == stored
        assert bucket.store("d/last").length_bytes == await length(master, "/d/last", **opens)


@pytest.mark.parametrize("seed", range(rounds("PYALLUXIO_AGE_SEEDS", 6, 300)))
async def test_only_many_opens_of_missing_names_nearby_can_hide_a_new_file(seed: int) -> None:
    """Folders come and go, while programs and their prefetchers look for bursts of names that do not exist."""
    rng, bucket = random.Random(seed), MemoryBucket(["top/old"])
    folders = ["top", "top/a", "top/a/b", "top/c", "top/d/e", "other"]
    missed: list[tuple[int, str]] = []
    async with bucket.disk().master() as master:

        def counted_in(folder: str) -> str:
            return next(each for each in paths.upwards(f"/{folder}") if master.master.file_system.inode_at(each))

        for step in range(80):
            folder, opens, kind = rng.choice(folders), rng.choice(OPENS), rng.random()
            master.clock.ms += rng.choice([0, 0, 100, 2000])
            if kind < 0.1:
                await master.names("/", recursive=True)
            elif kind < 0.2:
                for key in [key for key in bucket.objects if key.startswith(f"{folder}/") and folder != "top"]:
                    bucket.remove(key)
            elif kind < 0.6:
                options = rng.choice([opens, {}, opens | {"confirmsAbsence": False}])
                for number in range(rng.choice([1, 20, 40])):
                    assert await length(master, f"/{folder}/missing-{step}-{number}", **options) is None
                    missed += [(master.clock.ms, counted_in(folder))] * (options is opens)
            else:
                stored = bucket.store(key := f"{folder}/new-{step}").length_bytes
                if await length(master, f"/{key}", **opens) != stored:
                    count = sum(at == counted_in(folder) and at_ms >= master.clock.ms - 5000 for at_ms, at in missed)
                    assert count >= revalidation.PROBES_MAX, (seed, key, opens)


@pytest.mark.parametrize("refused_count", [1, 6])
@pytest.mark.parametrize("listed_ms_ago", [0, 10_000])
async def test_a_bucket_that_throttles_hides_no_new_file(refused_count: int, listed_ms_ago: int) -> None:
    """Without the cache, the program's library would repeat its request, and get the file."""
    bucket = MemoryBucket(["d/old"])

    def throttle() -> None:
        if len(bucket.requests) <= refused_count:
            raise Throttled("SlowDown")

    async with bucket.disk(**{"alluxio.master.ufs.outage.wait": "60s"}).master() as master:
        await master.names("/d")
        master.clock.ms += listed_ms_ago
        bucket.requests, bucket.on_request = [], throttle
        assert bucket.store("d/new").length_bytes == await length(master, "/d/new", **OPENS[0])


@pytest.mark.parametrize("other_count", [0, 30])
async def test_a_full_disk_serves_no_replaced_file_beyond_its_age(other_count: int) -> None:
    """Jobs got the old version for as long as the masters' disks were full. Unchanged files must stay readable."""
    bucket = MemoryBucket(["d/erased", "d/replaced", "d/same", *(f"d/{number}" for number in range(other_count))])
    async with bucket.disk().master() as master:
        before = {path: await length(master, path) for path in await master.names("/d")}
        master.journal.refuse = DiskFull("The disk is full.")
        stored = bucket.store("d/replaced").length_bytes
        bucket.remove("d/erased")
        master.clock.ms += 61_000
        for _ in range(3):
            for path in before.keys() - {"/d/erased", "/d/replaced"}:
                assert await length(master, path) == before[path]
            with pytest.raises(DiskFull, match="has changed in its under storage"):
                await length(master, "/d/replaced")
            with pytest.raises((DiskFull, FileDoesNotExist)):
                await master.status("/d/erased")
        master.journal.refuse = None
        assert await length(master, "/d/replaced") == stored != before["/d/replaced"]


@pytest.mark.parametrize("key", ["d/new", "d/folder/new"])
async def test_a_bucket_that_is_away_for_a_moment_hides_no_new_file(key):
    """After one failed probe the listing answered, although the bucket was back a second later."""
    bucket = MemoryBucket(["d/old"])
    async with bucket.disk(**{"alluxio.master.ufs.outage.wait": "60s"}).master() as master:
        await master.names("/d")
        stored, bucket.is_away = bucket.store(key).length_bytes, True
        opening = asyncio.ensure_future(length(master, f"/{key}", **OPENS[0]))
        await until(lambda: health_at(master.master.file_system, "/d").is_away)
        bucket.is_away = False
        assert await opening == stored


async def test_an_open_that_cannot_load_a_new_file_does_not_call_it_missing(monkeypatch):
    async def fail(*_, **__):
        raise StalePlan.at("/d/new")

    bucket = MemoryBucket(["d/old"])
    async with bucket.disk().master() as master:
        await master.names("/d")
        bucket.store("d/new")
        monkeypatch.setattr(master.master.metadata.loader, "load_path", fail)
        with pytest.raises(StalePlan):
            await length(master, "/d/new", **OPENS[0])


@pytest.mark.parametrize("error", [UfsError("500"), UfsAccessDenied("403")])
async def test_a_bucket_that_fails_only_for_a_new_file_does_not_make_it_look_missing(error):
    def fail():
        if bucket.requests[-1] == "HEAD d/new":
            raise error

    bucket = MemoryBucket(["d/old"])
    async with bucket.disk(**{"alluxio.master.ufs.outage.wait": "200ms"}).master() as master:
        await master.names("/d")
        bucket.store("d/new")
        bucket.on_request = fail
        for options in OPENS:
            with pytest.raises(StorageUnavailable, match=str(error)):
                await length(master, "/d/new", **options)


async def test_one_lost_probe_does_not_end_the_wait_for_a_bucket_that_throttles() -> None:
    """Otherwise opens would be answered from the listing meanwhile, and a new file would look missing."""
    replies, downs = [Throttled("SlowDown"), UfsError("The connection was reset."), Throttled("SlowDown")], []

    async def probe() -> None:
        downs.append(health.is_down)
        if replies:
            raise replies.pop()

    health = StorageHealth("s3://bucket", probe, wait_s=20, busy_wait_s=120)
    health.note_failure()
    await until(lambda: len(downs) == 4)
    assert not any(downs)
    await health.close()


async def test_opens_wait_for_a_bucket_that_throttles_only_once() -> None:
    """Each new file of a mounted folder begins with an open."""
    bucket, loop = MemoryBucket(["d/old", "e/old"]), asyncio.get_running_loop()
    waits = {"alluxio.master.ufs.outage.wait": "100ms", "alluxio.user.rpc.retry.max.duration": "1500ms"}

    def throttle() -> None:
        raise Throttled("SlowDown")

    async with bucket.disk(**waits).master() as master:
        await master.names("/d")
        bucket.on_request, began_s = throttle, loop.time()
        with pytest.raises(StorageUnavailable):
            await length(master, "/e/old", **OPENS[0])
        assert 1.4 < loop.time() - began_s < 2.5
        for number in range(5):
            assert await length(master, f"/d/{number}", **OPENS[0]) is None
        assert loop.time() - began_s < 4.5


async def test_opens_of_missing_names_cost_one_request_until_they_are_many() -> None:
    """A sparse array lacks most of its chunks; a writer that looks before it creates must not use up the requests."""
    bucket, opens = MemoryBucket(["d/old"]), OPENS[0]
    async with bucket.disk().master() as master:
        await master.names("/d")
        for number in range(50):
            assert await length(master, f"/d/own{number}", **opens) is None
            await master.create(f"/d/own{number}", write_type=ASYNC_THROUGH)
        bucket.taken()
        assert not any([await length(master, f"/d/{number}", **opens) for number in range(200)])
        assert bucket.taken() == [f"HEAD d/{number}" for number in range(revalidation.PROBES_MAX)]
        master.clock.ms += 5_001
        await master.names("/d")
        assert bucket.store("d/new").length_bytes == await length(master, "/d/new", **opens)
        bucket.is_away = True
        assert await length(master, "/d/missing", **opens) is None


@pytest.mark.parametrize("opens", OPENS)
async def test_opens_in_many_missing_folders_cost_no_more_requests(opens: dict[str, Any]) -> None:
    """Zarr 3 has a folder for each row of chunks."""
    bucket = MemoryBucket(["c/old/0"])
    async with bucket.disk().master() as master:
        await master.names("/c")
        bucket.taken()
        assert not any([await length(master, f"/c/{number // 10}/{number % 10}", **opens) for number in range(300)])
        assert len(bucket.taken()) == revalidation.PROBES_MAX


async def test_folders_have_the_default_age_too(tmp_path: Path) -> None:
    """Otherwise the changes of other programs in NFS or HDFS would never appear."""
    for name in ("root", "mounted"):
        (tmp_path / name).mkdir()
        (tmp_path / name / "table").write_text("old")
        (tmp_path / name / "erased").touch()
    async with Disk(alluxio__master__mount__table__root__ufs=str(tmp_path / "root")).master() as master:
        await master.mount("/m", str(tmp_path / "mounted"))
        assert await master.names("/", recursive=True) == ["/erased", "/m", "/m/erased", "/m/table", "/table"]
        for name in ("root", "mounted"):
            (tmp_path / name / "table").write_text("a new version")
            (tmp_path / name / "erased").rename(tmp_path / name / "added")
        master.clock.ms += 60_000
        assert [await length(master, path) for path in ("/table", "/m/table")] == [13, 13]
        assert await master.names("/", recursive=True) == ["/added", "/m", "/m/added", "/m/table", "/table"]


@pytest.mark.parametrize(
    ("of_master", "of_path", "of_call", "is_seen"),
    [
        ({SYNC_INTERVAL: "-1", MAX_AGE: "0"}, {}, None, False),
        ({}, {SYNC_INTERVAL: "-1"}, None, False),
        ({MAX_AGE: "0"}, {}, -1, False),
        ({}, {}, 7_200_000, False),
        ({}, {}, -2, True),
        ({MAX_AGE: "immutable"}, {}, None, False),
        ({MAX_AGE: "immutable"}, {}, 0, True),
        ({MAX_AGE: "immutable"}, {MAX_AGE: "1min"}, None, True),
        ({MAX_AGE: "0"}, {MAX_AGE: "immutable"}, None, False),
        ({}, {MAX_AGE: "immutable", LISTING_AGE: "1min"}, None, False),
    ],
)
async def test_an_interval_wins_and_then_the_nearest_age(
    of_master: dict[str, str], of_path: dict[str, str], of_call: int | None, is_seen: bool
) -> None:
    """A client that always sends its interval sends the masters' default, -2."""
    bucket = MemoryBucket(["d/e/f"])
    async with bucket.disk(**of_master).master() as master:
        await set_for_path(master, "/d", of_path)
        old = await length(master, "/d/e/f", interval_ms=of_call)
        new = bucket.store("d/e/f").length_bytes
        master.clock.ms += 3_600_000
        assert await length(master, "/d/e/f", interval_ms=of_call) == (new if is_seen else old)


async def test_the_age_of_a_mount_and_of_a_path_reach_listings_from_above() -> None:
    root, mounted = MemoryBucket(["live/old", "still/old"]), MemoryBucket(["old"])
    async with root.disk(**{MAX_AGE: "immutable"}).master() as master:
        with pytest.raises(InvalidArgument, match=r"max\.age is 'soon': write 0, a duration"):
            await master.mount("/m", mounted.uri, properties={MAX_AGE: "soon"})
        await master.mount("/m", mounted.uri, properties={MAX_AGE: "0"})
        await master.names("/", recursive=True)
        for bucket, key in ((root, "live/new"), (mounted, "new")):
            bucket.store(key)
        assert [path for path in await master.names("/", recursive=True) if "new" in path] == ["/m/new"]
        mounted.store("newer")
        assert [at for at in await keys(master, "/") if "new" in at] == ["m/new", "m/newer"]
        await set_for_path(master, "/live", {MAX_AGE: "0"})
        assert "/live/new" in await master.names("/", recursive=True)


async def test_a_new_leader_knows_nothing() -> None:
    bucket = MemoryBucket(["f"])
    disk = bucket.disk()
    async with disk.master() as master:
        await master.names("/")
    new = bucket.store("f").length_bytes
    async with disk.master() as master:
        assert await length(master, "/f") == new


async def test_an_age_counts_from_the_request_and_a_slow_listing_lasts_longer() -> None:
    bucket = MemoryBucket(["d/f"])
    async with bucket.disk().master() as master:
        await master.status("/d")

        def take_long() -> None:
            master.clock.ms += 4_000

        bucket.on_request = take_long
        await master.names("/d")
        bucket.store("d/new")
        master.clock.ms += 15_900
        assert await master.names("/d") == ["/d/f"]
        master.clock.ms += 101
        assert await master.names("/d") == ["/d/f", "/d/new"]


async def test_who_has_seen_a_new_file_gets_no_older_listing(small_pages: int) -> None:
    """A job that waits for `_SUCCESS` in a large folder would miss the parts that were written just before it."""
    bucket = MemoryBucket([f"out/part-{number:02}" for number in range(60)], page_keys=small_pages)
    async with bucket.disk().master() as master:
        assert len(await master.names("/out")) == 60
        bucket.store("out/part-60")
        bucket.store("out/_SUCCESS")
        master.clock.ms += 6_000
        assert len(await master.names("/out")) == 60, "a large listing is stretched"
        assert await master.exists("/out/_SUCCESS")
        assert len(await master.names("/out")) == 62


# --- changes -------------------------------------------------------------------------------------------------------


async def test_deletes_renames_and_creations_go_by_young_answers() -> None:
    bucket = MemoryBucket(["d/gone", "tree/old", "moved/old"])
    async with bucket.disk().master() as master:
        await master.names("/", recursive=True)
        bucket.remove("d/gone")
        for key in ("d/new", "d/source", "tree/deep/new", "moved/new"):
            bucket.store(key)
        master.clock.ms += 60_000
        await master.create("/d/gone", write_type=ASYNC_THROUGH)
        await master.delete("/d/new")
        await master.rename("/d/source", "/d/target")
        with pytest.raises(OtherVersionKept):  # the listing has hidden an object
            await master.delete("/tree", recursive=True)
        await master.delete("/tree", recursive=True)
        await master.names("/", recursive=True)
        bucket.store("moved/newest")
        await master.rename("/moved", "/there")
        assert sorted(bucket.objects) == ["d/target", "there/new", "there/newest", "there/old"]
        assert await master.names("/there") == ["/there/new", "/there/newest", "/there/old"]


@pytest.mark.parametrize(("change", "key"), [("store", "d/new"), ("store", "d/new/f"), ("remove", "d/f")])
async def test_the_time_of_a_folder_follows_its_names(change: str, key: str) -> None:
    """Python's imports and many watchers list a folder again only when its time has changed."""
    bucket = MemoryBucket(["d/f", "d/g"])
    async with bucket.disk().master() as master:
        first_ms = (await master.status("/d")).lastModificationTimeMs
        master.clock.ms += 1000
        await master.names("/d")
        master.clock.ms += 60_000
        assert (await master.status("/d")).lastModificationTimeMs == first_ms
        getattr(bucket, change)(key)
        master.clock.ms += 60_000
        assert (await master.status("/d")).lastModificationTimeMs > first_ms


async def test_a_deletion_does_not_miss_an_object_that_has_just_appeared() -> None:
    """The caller would take "does not exist" for success, and the object would stay."""
    bucket = MemoryBucket(["d/old", "tree/old"])
    async with bucket.disk().master() as master:
        await master.names("/", recursive=True)
        bucket.store("d/new")
        bucket.store("tree/new")
        await master.delete("/d/new")
        with pytest.raises(OtherVersionKept, match="/tree/new"):
            await master.delete("/tree", recursive=True)
        await master.delete("/tree", recursive=True)
    assert sorted(bucket.objects) == ["d/old"]


async def test_a_path_that_is_dropped_or_mounted_is_not_taken_for_absent() -> None:
    bucket, other = MemoryBucket(["d/f", "d/g"]), MemoryBucket(["h"])
    async with bucket.disk().master() as master:
        await master.names("/", recursive=True)
        assert not await master.exists("/m/h")
        await master.delete("/d/f", alluxioOnly=True)
        await master.mount("/m", other.uri)
        assert (await master.exists("/d/f"), await master.exists("/m/h")) == (True, True)


async def test_an_absence_that_never_expires_ends_with_whatever_may_bring_the_path() -> None:
    bucket, other = MemoryBucket(["a/f", "b/"]), MemoryBucket(["f"])
    async with bucket.disk(**{MAX_AGE: "immutable"}).master() as master:
        paths = ("/b/f", "/m/f", "/own/f", "/left/f")
        for is_known in (False, True):
            assert [await length(master, path) for path in paths] == [None] * 4
            assert bool(bucket.taken()) != is_known
        await master.delete("/b")
        await master.rename("/a", "/b")
        await master.mount("/m", other.uri)
        await master.mkdir("/own", write_type=CACHE_THROUGH)
        await master.delete("/own")
        bucket.store("own/f")
        bucket.store("left/f")
        assert [await length(master, path) is not None for path in paths] == [True, True, True, False]


async def test_revalidation_keeps_owners_and_modes() -> None:
    """Objects have none, so those of the bucket would replace what users have set."""
    bucket = MemoryBucket(["f"])
    async with bucket.disk().master() as master:
        await master.mkdir("/d", write_type=CACHE_THROUGH, mode=0o700)
        await master.set("/f", owner="ann", mode=0o600)
        before = [(info.owner, info.mode, info.fileId) for info in await master.infos("/")]
        for ask in (master.status, master.names):
            master.clock.ms += 60_000
            await ask("/d")
            assert [(info.owner, info.mode, info.fileId) for info in await master.infos("/")] == before
        for ask in (master.status("/f"), master.names("/")):
            new = bucket.store("f").length_bytes
            master.clock.ms += 60_000
            await ask
            info = await master.status("/f")
            assert (info.length, info.owner, info.mode) == (new, "ann", 0o600)


async def test_a_replaced_object_keeps_its_acl_and_its_pin_but_not_its_ttl() -> None:
    bucket = MemoryBucket(["f"])
    async with bucket.disk().master() as master:
        await master.set("/f", pinned=True, replicationMax=3, ttl=1 << 40)
        entry = messages.PAclEntry(type=messages.NamedUser, subject="ann", actions=[messages.Read])
        await master.call("set_acl", messages.SetAclPRequest(path="/f", action=messages.MODIFY, entries=[entry]))
        acl = (await master.status("/f")).acl
        for ask in (master.status("/f"), master.names("/")):
            new = bucket.store("f").length_bytes
            master.clock.ms += 60_000
            await ask
            info = await master.status("/f")
            assert (info.length, info.acl, info.replicationMin, info.replicationMax, info.ttl) == (new, acl, 1, 3, -1)
            assert await master.pinned_ids() == [info.fileId]


@pytest.mark.parametrize("reports_copies", [True, False])
async def test_a_rename_that_changes_hashes_replaces_no_file(reports_copies: bool) -> None:
    """They lost their cached blocks and their attributes at the next comparison."""
    bucket = MemoryBucket(["f", "d/replaced", *(f"d/deep/{number}" for number in range(120))])
    bucket.keeps_hashes, bucket.reports_copies = False, reports_copies
    async with bucket.disk().master() as master:
        await master.names("/", recursive=True)
        ids = {info.name: info.fileId for info in await master.infos("/", recursive=True) if not info.folder}
        bucket.store("d/replaced")
        await master.rename("/f", "/d/f")
        await master.rename("/d", "/e")
        master.clock.ms += 60_000
        infos = [info for info in await master.infos("/", recursive=True) if not info.folder]
        assert [info.name for info in infos if info.fileId != ids[info.name]] == ["replaced"]
        assert {info.path[1:]: info.xattr["s3_etag"].decode() for info in infos} == {
            key: stored.content_hash for key, stored in bucket.objects.items()
        }


@pytest.mark.parametrize(("age", "is_volatile"), [("0", True), ("29s", True), ("30s", False), ("immutable", False)])
async def test_clients_learn_which_statuses_they_must_not_reuse(age: str, is_volatile: bool) -> None:
    bucket = MemoryBucket(["f"])
    async with Disk().master() as master:
        await master.mount("/m", bucket.uri, properties={MAX_AGE: age})
        infos = [await master.status("/m/f"), *await master.infos("/m"), *await master.infos("/", recursive=True)]
        request = messages.ListStatusPartialPRequest(path="/m")
        request.options.options.loadMetadataType = messages.ONCE
        infos += (await master.call("list_status_partial", request)).fileInfos
        assert [info.isVolatile for info in infos if info.name == "f"] == [is_volatile] * 4


async def test_pages_that_were_listed_once_are_served_during_an_outage(small_pages: int) -> None:
    bucket = MemoryBucket([f"d/{number:02}" for number in range(40)], page_keys=small_pages)
    async with bucket.disk().master() as master:
        known = await keys(master, "/d", after="30")
        bucket.is_away = True
        master.clock.ms += 600_000
        assert await keys(master, "/d", after="30") == known
        assert await length(master, "/d/35") == known["35"]
        with pytest.raises(StorageUnavailable):
            await keys(master, "/d", after="10")


# --- costs ---------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("properties", [{}, {SYNC_INTERVAL: "0"}], ids=["default", "interval"])
@pytest.mark.parametrize("recursive", [False, True])
async def test_a_page_of_a_huge_folder_takes_one_request(properties: dict[str, str], recursive: bool) -> None:
    """Delta Lake asks for the commits after the last one that it knows."""
    bucket = MemoryBucket(f"log/{number:05}.json" for number in range(20_000))
    async with bucket.disk(**properties).master() as master:
        await master.status("/log")
        for version in (20_000, 20_001):
            bucket.store(f"log/{version}.json")
            bucket.taken()
            master.clock.ms += 5_001
            assert list(await keys(master, "/log", after="19998.json", recursive=recursive))[-1] == f"{version}.json"
            assert bucket.taken() == ["LIST log/"]
        assert len(await keys(master, "/log", prefix="1995", recursive=recursive)) == 10
        assert bucket.taken() == ["LIST log/"]
        assert await batch(master, "/log", "19900.json", 2) == ["19901.json", "19902.json"]
        assert bucket.taken() == ["LIST log/"]


async def test_callers_share_one_request() -> None:
    bucket = MemoryBucket(["d/f", "e/f"])
    async with bucket.disk().master() as master:
        await master.names("/", recursive=True)
        master.clock.ms += 60_000
        bucket.taken()
        await asyncio.gather(*(ask for _ in range(20) for ask in (master.names("/d"), master.status("/e/f"))))
        assert sorted(bucket.taken()) == ["HEAD e/f", "LIST d/"]


async def test_a_writer_of_new_chunks_asks_once() -> None:
    """zarr looks for each chunk before it writes it, and reads it back."""
    bucket = MemoryBucket(["other"])
    async with bucket.disk().master() as master:
        for number in range(25):
            path = f"/array/c/{number // 5}/{number % 5}"
            assert not await master.exists(path)
            await master.create(path, write_type=ASYNC_THROUGH, recursive=True)
            await master.complete(path)
            await master.status(path)
        assert not [request for request in bucket.taken()[2:] if request.startswith(("HEAD", "LIST"))]


async def test_one_listing_answers_for_the_missing_names_of_a_folder() -> None:
    bucket = MemoryBucket(["d/f"])
    async with bucket.disk().master() as master:
        await master.status("/d")
        for expected in ({"HEAD": 1, "LIST": 2}, {"LIST": 1}):
            bucket.taken()
            assert not any([await master.exists(f"/d/{number}") for number in range(25)])
            assert methods(bucket) == expected
            master.clock.ms += 5_001


async def use(master: Harness, paths: list[str], duration_s: int) -> None:
    """Ask for some statuses, evenly over a time; a listing in the background gets the time that it needs."""
    began_ms = master.clock.ms
    for number, path in enumerate(paths, 1):
        master.clock.ms = began_ms + number * duration_s * 1000 // len(paths)
        await master.status(path)
        if master.master.file_system.syncs:
            await asyncio.wait(master.master.file_system.syncs)


@pytest.mark.parametrize("order", sample(["shuffled", "sorted"], "shuffled"))
async def test_a_warm_epoch_costs_one_request_for_500_files_and_minute(order: str) -> None:
    """One request for each file and minute would cost the cache its benefit."""
    file_count, rng = rounds("PYALLUXIO_EPOCH_FILES", 5_000, 100_000), random.Random(1)
    files = [f"train/{number // 100:04}/{number:06}.jpg" for number in range(file_count)]
    bucket = MemoryBucket([*files, *(f"unused/{number}" for number in range(5_000))])
    async with bucket.disk().master() as master:
        await master.names("/train", recursive=True)
        paths = [f"/{key}" for key in files]
        for epoch in range(3):
            if epoch == 1:
                bucket.taken()
                master.master.metadata.revalidation.counts = revalidation.RevalidationCounts()
            await use(master, rng.sample(paths, len(paths)) if order == "shuffled" else paths, 60)
        requests, counts = bucket.taken(), master.master.metadata.revalidation.counts
        assert len(requests) <= 2 * file_count / 500
        assert (set(requests), counts.checks, counts.listings) == ({"LIST train/"}, 0, 0), "no caller has waited"
        await use(master, paths[:1] * 100, 120)
        bucket.taken()
        await use(master, paths[:1] * 100, 120)
        assert set(bucket.taken()) == {f"HEAD {files[0]}"}, "the tree is no longer busy"


async def test_an_epoch_after_a_fail_over_waits_for_one_listing() -> None:
    files = [f"train/{number // 100:02}/{number:04}.jpg" for number in range(3_000)]
    bucket = MemoryBucket(files)
    disk = bucket.disk()
    async with disk.master() as master:
        await master.names("/train", recursive=True)
    new = bucket.store(files[-1]).length_bytes
    bucket.taken()
    async with disk.master() as master:
        for key in random.Random(1).sample(files, 500):
            await master.status(f"/{key}")
        assert await length(master, f"/{files[-1]}") == new
        await until(lambda: not master.master.file_system.syncs)
    assert methods(bucket) == {"HEAD": 15, "LIST": 3}


async def test_calls_wait_only_for_the_beginning_of_a_long_listing(monkeypatch: pytest.MonkeyPatch) -> None:
    """In a tree of a million files, which is listed all the time, each call took the whole wait."""
    monkeypatch.setattr(revalidation, "SWEEP_WAIT_S", 30)
    bucket = MemoryBucket(files := [f"train/{number:04}" for number in range(1500)])
    async with bucket.disk().master() as master:
        await master.names("/train")
        master.clock.ms += 61_000
        answer, request, asked = asyncio.Event(), bucket._request, []

        async def slowly(method: str, key: str) -> None:
            asked.append(method)
            if method == "LIST" and asked.count(method) == 1:
                master.clock.ms += 30_000
            elif method == "LIST":
                await answer.wait()
            await request(method, key)

        monkeypatch.setattr(bucket, "_request", slowly)
        for key in files[:15]:
            await master.status(f"/{key}")
        early = asyncio.ensure_future(master.status(f"/{files[-1]}"))
        await until(lambda: master.master.metadata.revalidation.counts.ahead_pages)
        await master.status(f"/{files[-2]}")
        assert not early.done()
        answer.set()
        await early
        assert asked.count("HEAD") == 16


async def test_a_tree_whose_listing_cannot_keep_up_is_listed_only_in_its_busy_parts(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """Three million files were listed all the time, although nine pages in ten had always expired."""
    files = [f"train/{number // 20:03}/{number:04}" for number in range(4000)]
    bucket, paths = MemoryBucket(files), [f"/{key}" for key in files]
    async with bucket.disk().master() as master:
        await master.names("/train", recursive=True)
        master.clock.ms += 61_000
        request = bucket._request

        async def slowly(method: str, key: str) -> None:
            master.clock.ms += 30_000 * ((method, key) == ("LIST", "train/"))
            await request(method, key)

        async def listed_for(used: list[str]) -> list[str]:
            bucket.taken()
            for path in used:
                await use(master, [path], 0)
            return [each for each in bucket.taken() if each.startswith("LIST")]

        monkeypatch.setattr(bucket, "_request", slowly)
        assert await listed_for(paths[::10]) == ["LIST train/"] * 2
        assert await listed_for(paths[-20:]) == ["LIST train/199/"]
        master.clock.ms += 600_000
        assert await listed_for(paths[::100]) == ["LIST train/"] * 2, "the storage may be faster now"


async def test_short_passes_over_a_part_of_a_folder_do_not_add_up_to_a_long_one(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """After an hour the folder counted as too large, and each of these reads waited for a HEAD."""
    files = [f"flat/{number:06}" for number in range(5000)]
    bucket = MemoryBucket(files)
    async with bucket.disk().master() as master:
        request = bucket._request

        async def slowly(method: str, key: str) -> None:
            master.clock.ms += 5000 * (method == "LIST")
            await request(method, key)

        monkeypatch.setattr(bucket, "_request", slowly)
        for minute in range(12):
            bucket.taken()
            master.clock.ms += 60_000
            for key in files[:300]:
                await use(master, [f"/{key}"], 0)
            assert minute < 3 or methods(bucket).total() < 30, minute


async def test_a_busy_tree_leaves_out_a_folder_with_an_interval() -> None:
    files = [f"data/{number % 10}/{number}" for number in range(400)]
    bucket = MemoryBucket([*files, "data/frozen/f"])
    async with bucket.disk().master() as master:
        await set_for_path(master, "/data/frozen", {SYNC_INTERVAL: "-1"})
        await master.names("/data", recursive=True)
        old = await length(master, "/data/frozen/f")
        bucket.store("data/frozen/f")
        await use(master, [f"/{key}" for key in files] * 6, 180)
        assert master.master.metadata.revalidation.counts.ahead_pages
        assert await length(master, "/data/frozen/f") == old


async def test_a_few_hot_files_do_not_list_a_huge_bucket() -> None:
    bucket = MemoryBucket(f"{number:06}" for number in range(100_000))
    hot = [f"/{number:06}" for number in range(0, 100_000, 2_500)]
    async with bucket.disk().master() as master:
        await use(master, hot * 30, 300)
    requests = methods(bucket)
    assert requests["LIST"] <= 4  # of 100 pages: one shows how thin the first lookups are, and the busy tree gives up
    assert requests["HEAD"] <= 6 * len(hot)


async def confirm(master: Harness, paths: list[str]) -> None:
    """Report files as workers do that have checked them for their readers."""
    metadata = master.master.metadata
    for path in paths:
        with master.master.file_system.view() as context:
            metadata.revalidation.confirmed_by_workers(context, [(path, master.clock.monotonic_s(), True)])
        await asyncio.gather(*master.master.file_system.syncs)


async def test_scattered_files_that_workers_confirm_cost_the_leader_a_few_pages_once() -> None:
    bucket = MemoryBucket(f"flat/{number:06}" for number in range(60_000))
    paths = [f"/flat/{number:06}" for number in random.Random(1).sample(range(60_000), 300)]
    async with bucket.disk().master() as master:
        for path in paths:
            await master.status(path, interval_ms=-1)
        bucket.taken()
        for expected in ({"LIST": 3}, {}, {}):
            master.clock.ms += 60_000
            await confirm(master, paths)
            await use(master, paths, 1)
            assert methods(bucket) == expected


async def test_a_dense_range_of_a_huge_folder_is_kept_fresh_by_its_own_pages() -> None:
    """A listing from the start of the folder would never get there, and one to its end would never stop."""
    bucket = MemoryBucket(f"flat/{number:06}" for number in range(60_000))
    async with bucket.disk().master() as master:
        paths = [f"/flat/{name}" for name in await batch(master, "/flat", "040000", 2_000)]
        random.Random(1).shuffle(paths)
        master.clock.ms += 60_000
        await confirm(master, paths[:200])
        for _ in range(4):
            bucket.taken()
            await use(master, paths, 46)
            assert (requests := methods(bucket)).total() <= len(paths) / 100, requests
