"""Services that list in another order than that of keys: a listing is complete or fails, also a leader's first one."""

from __future__ import annotations

import random
from collections.abc import Iterable

import pytest

from pyalluxio.errors import FailedPrecondition, UfsError
from pyalluxio.master.namespace.freshness.max_ages import MAX_AGE
from pyalluxio.master.namespace.sync import revalidation, tree_sync
from pyalluxio.ufs.objects.bucket_listings import SAMPLE_KEYS
from pyalluxio.ufs.objects.object_store import ObjectUfs
from tests.support.master.listing_calls import batch, keys, tree_of
from tests.support.master.memory_bucket import UnknownBucket, by_folder, by_hash, methods
from tests.support.scale import rounds

ORDERS = {"key": str, "folder": by_folder, "hash": by_hash, "hash-with-sorted-pages": by_hash}
each_order = pytest.mark.parametrize("order", ORDERS)
each_age = pytest.mark.parametrize("age", ["60s", "immutable"])


@pytest.fixture
def _small_pages(monkeypatch: pytest.MonkeyPatch) -> None:
    for module in (tree_sync, revalidation):
        monkeypatch.setattr(module, "FULL_PAGE", SAMPLE_KEYS - 4)


def bucket_of(order: str, stored: Iterable[str], page_keys: int = SAMPLE_KEYS) -> UnknownBucket:
    bucket = UnknownBucket(ORDERS[order], stored, page_keys=page_keys)
    bucket.sorts_pages = order.endswith("sorted-pages")
    return bucket


def random_keys(rng: random.Random) -> list[str]:
    """Return runs of similar keys, so that whole pages look sorted, and the orders differ at their ends."""
    forms = ["a{}", "t/{}", "t-{}", "t.{}/f", "t/u/{}", "t/u.{}", "t0{}", "z{}/", "z{}.csv"]
    runs = [(form, rng.choice([1, 2, 31, 32, 33, 70])) for form in rng.sample(forms, rng.randint(1, 4))]
    return [f"d/{form.format(number)}" for form, count in runs for number in range(count)]


def positions_in(bucket: UnknownBucket, *, recursive: bool) -> list[str]:
    return [at[2:] for at in tree_of({"": bucket}) if at[2:] and (recursive or "/" not in at[2:-1])]


async def listed(store: ObjectUfs, after: str = "", *, recursive: bool = True) -> list[str]:
    return [at async for page in store.tree("/d", recursive=recursive, after=after) for at, _ in page.entries]


@each_order
async def test_every_page_has_all_keys_of_its_range(order: str) -> None:
    """The master takes a name that a page lacks for absent, and asks for the next page by its position."""
    for seed in range(rounds("PYALLUXIO_ORDER_SEEDS", 200, 1500)):
        rng = random.Random(seed)
        bucket = bucket_of(order, random_keys(rng), rng.choice([7, SAMPLE_KEYS]))
        store = ObjectUfs(bucket.uri, bucket)
        for _ in range(3):
            recursive = rng.random() < 0.5
            positions = positions_in(bucket, recursive=recursive)
            after = rng.choice(["", "t", rng.choice(positions), rng.choice(positions)])
            expected, found = [at for at in positions if at > after], []
            async for page in store.tree("/d", recursive=recursive, after=after):
                found += [at for at, _ in page.entries]
                assert found == expected[: len(found)], seed
                if not page.is_last and rng.random() < 0.3:
                    break
            else:
                assert found == expected, seed
        assert store.has_current_pages or order != "key", seed


@each_order
@each_age
@pytest.mark.usefixtures("_small_pages")
async def test_the_first_call_of_a_leader_sees_everything(order: str, age: str) -> None:
    """It may resume a listing of its predecessor, and knows nothing about the service yet."""
    for seed in range(rounds("PYALLUXIO_LEADER_SEEDS", 10, 60)):
        rng = random.Random(seed)
        bucket = bucket_of(order, random_keys(rng))
        disk, stored = bucket.disk(**{MAX_AGE: age}), sorted(bucket.objects)
        for kind in rng.sample(["keys", "batch", "names"], 2):
            recursive = kind != "batch" and rng.random() < 0.6
            positions = positions_in(bucket, recursive=recursive)
            names = sorted((at.rstrip("/") for at in positions), key=by_folder)
            async with disk.master() as master:
                if kind == "keys":
                    after = rng.choice(["", rng.choice(positions)])
                    found = list(await keys(master, "/d", after=after, recursive=recursive))
                    assert found == [at for at in positions if at > after], seed
                elif kind == "batch":
                    found = [rng.choice(names)]
                    while more := await batch(master, "/d", found[-1], 50, with_ids=False):
                        found += more
                    assert found == names[names.index(found[0]) :], seed
                else:
                    found = await master.names("/d", recursive=recursive, withoutIds=rng.random() < 0.5)
                    assert found == [f"/d/{name}" for name in names], seed
                assert all([await master.exists(f"/d/{name}") for name in rng.choices(names, k=5)]), seed
        async with disk.master() as master:
            await master.rename("/d", "/e")
            assert sorted(bucket.objects.keys() - {"e/"}) == [f"e{key[1:]}" for key in stored], seed
        async with disk.master() as master:
            await master.delete("/e", recursive=True, unchecked=age == "immutable")
            assert not bucket.objects, seed


@each_order
async def test_the_first_use_of_a_service_finds_every_file(order: str) -> None:
    """Behind emptied folders, SeaweedFS ends a listing early and calls it complete. A proxy may hide its name."""
    for seed in range(rounds("PYALLUXIO_ORDER_SEEDS", 100, 1500)):
        rng = random.Random(seed)
        bucket = bucket_of(order, random_keys(rng), rng.choice([7, SAMPLE_KEYS]))
        if order == "folder":
            bucket.emptied = {f"d/{rng.choice(['', 'b', 't/e'])}{number}/" for number in range(rng.randrange(5))}
        files = sorted(key[2:] for key in bucket.objects if key[-1] != "/")
        for use in ("status", "tree", "keys", "rename"):
            store, bucket.walks_folders = ObjectUfs(bucket.uri, bucket), False
            if use == "status":
                assert await store.status("/d"), seed
                continue
            if use == "tree":
                found = await listed(store)
            elif use == "keys":
                found = [at async for at, status in store.list_recursive("/d") if not status.is_directory]
            else:
                await store.rename_directory("/d", "/e")
                found = [key.removeprefix("e/") for key in bucket.objects]
            assert sorted(at for at in found if at and at[-1] != "/") == files, (seed, use)


async def test_lookups_pay_for_one_probe_in_all() -> None:
    bucket = bucket_of("key", ["flat/f", "d/e/f"])
    store = ObjectUfs(bucket.uri, bucket)
    for path, request_count in (("/none", 1), ("/flat", 1), ("/d", 3), ("/d", 1), ("/none", 1)):
        assert bool(await store.status_without_object(path)) == (path != "/none")
        assert methods(bucket) == {"LIST": request_count}


async def test_thousands_of_folders_in_the_order_of_hashes() -> None:
    """A mount showed 1,004 of 2,500 classes, without an error."""
    classes = [f"n{number:05}" for number in range(2500)]
    bucket = bucket_of("hash", (f"classes/{name}/a.jpg" for name in classes), 1000)
    async with bucket.disk().master() as master:
        found = [""]
        while more := await batch(master, "/classes", found[-1], 1000, with_ids=False):
            found += more
        assert found[1:] == classes
        assert list(await keys(master, "/classes", recursive=False)) == [f"{name}/" for name in classes]
        assert len(await master.names("/classes")) == 2500


@pytest.mark.parametrize(("form", "probe_count"), [("d/{:03}", 1), ("d/{:03}.jpg", 3), ("d/t/{:03}", 3)])
async def test_a_sorted_service_is_probed_once(form: str, probe_count: int) -> None:
    bucket = bucket_of("key", map(form.format, range(100)))
    store = ObjectUfs(bucket.uri, bucket)
    for request_count in (4 + probe_count, 4):
        await listed(store)
        assert methods(bucket) == {"LIST": request_count}


async def test_a_small_tree_is_listed_although_the_probed_folder_vanishes() -> None:
    bucket = bucket_of("key", ["d/a/f", "d/b/f"])
    store = ObjectUfs(bucket.uri, bucket)
    bucket.on_request = lambda: len(bucket.requests) == 2 and bucket.remove("d/a/f")
    assert await listed(store) == ["b/", "b/f"] and store.has_current_pages


@pytest.mark.parametrize("request_count", [2, 3, 4])
async def test_a_deletion_during_the_probe_is_not_taken_for_order(request_count: int) -> None:
    """A walk of folders passed, as it did not return the probed file. Later listings then lacked keys."""
    names = [f"d/{number:03}.jpg" for number in range(100)]
    bucket = bucket_of("folder", [*names, "e/z/f"])
    bucket.emptied = {"e/a/"}
    store = ObjectUfs(bucket.uri, bucket)
    bucket.on_request = lambda: len(bucket.requests) == request_count and bucket.remove(names[SAMPLE_KEYS - 1])
    await listed(store)
    assert await store.status("/e")


async def test_a_deletion_during_the_probe_is_not_taken_for_disorder() -> None:
    """A huge bucket would be read folder by folder until the master restarts."""
    bucket = bucket_of("key", ["d/a/f", *(f"d/b{number}" for number in range(40))])
    store = ObjectUfs(bucket.uri, bucket)
    bucket.on_request = lambda: len(bucket.requests) == 2 and bucket.remove("d/a/f")
    with pytest.raises(UfsError, match="List it again"):
        await listed(store, recursive=False)
    assert len(await listed(store)) == 40 and store.has_current_pages


@each_age
@pytest.mark.usefixtures("_small_pages")
async def test_a_service_that_passes_the_probe_and_then_leaves_the_order(age: str) -> None:
    """The caller has got pages that lack a name, so its listing must not end as if it were complete."""
    names = [f"d/{number:03}.jpg" for number in range(100)]
    bucket = UnknownBucket(lambda key: "d/090" if key == names[5] else key, names, page_keys=SAMPLE_KEYS)
    async with bucket.disk(**{MAX_AGE: age}).master() as master:
        with pytest.raises(FailedPrecondition, match="List it again"):
            await master.names("/d", withoutIds=True)
        assert await master.names("/d", withoutIds=True) == [f"/{name}" for name in names]
