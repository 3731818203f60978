"""Small files that are fetched ahead of their reader or read together, by the requests that a bucket receives."""

from __future__ import annotations

import asyncio
import contextlib
import multiprocessing
import random
import threading
from collections import Counter
from collections.abc import AsyncIterator, Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from functools import cache
from itertools import count, cycle
from pathlib import Path
from typing import Any

import fsspec
import pytest
from msgspec.structs import replace

from pyalluxio import AsyncFileSystem, FileSystem
from pyalluxio.client.read import scheduler
from pyalluxio.errors import AlluxioError, InvalidArgument, NotFound, PermissionDenied, Unimplemented
from pyalluxio.wire.client.channel import Channel
from tests.support.e2e import cluster, mounted, proxy
from tests.support.storage import generated_bucket as generated
from tests.support.storage.generated_bucket import Folder, GeneratedBucket, generated_bucket
from tests.support.waiting import until, wait_until

pytestmark = [pytest.mark.e2e, pytest.mark.usefixtures("patient")]

SEED = 44
FILES = 40
CACHE_MB = 2  # of each of the two workers
FOLDERS = {
    one.name: one
    for one in (
        Folder("small", FILES, 1000, per_directory=20),
        Folder("medium", 12, 300_000),
        Folder("archives", 28, 1_500_000),
        Folder("loop", 60, 100_000),
        Folder("archived", 8, 1000, archived_count=1),
    )
}
NO_HEDGES = {"alluxio.underfs.object.store.hedging.enabled": "false"}  # a busy machine would cause further requests
REMOTE = {
    "alluxio.user.hedging.enabled": "false",
    "alluxio.user.short.circuit.enabled": "false",
    "alluxio.user.hostname": "client.invalid",
}
COPIES = 40  # of these folders: each test has its own, since a mount costs more than most tests
_NUMBERS = count()


@dataclass
class Site:
    """The part of a bucket that belongs to one test, and the calls of this process by their names."""

    servers: cluster.Cluster
    bucket: GeneratedBucket
    admin: FileSystem
    top: str
    calls: Counter[str]
    refused: set[str]  # calls that workers seem to lack

    def properties(self, **more: str) -> dict[str, str]:
        named = {f"alluxio.{name.replace('_', '.')}": value for name, value in more.items()}
        return {"alluxio.home": str(self.servers.folder / "client"), **self.servers.client, **REMOTE, **named}

    def client(self, **more: str) -> FileSystem:
        return FileSystem(properties=self.properties(**more))

    def fsspec(self, **more: str) -> Any:
        return fsspec.filesystem("alluxio", properties=self.properties(**more), skip_instance_cache=True)

    def paths(self, folder: str = "small") -> list[str]:
        return [f"{self.top}/{key}" for key in FOLDERS[folder].names()]

    def content(self, path: str) -> bytes:
        key = path.removeprefix("/bucket/")
        return generated.content(key, FOLDERS[key.split("/")[1]].size_bytes)

    def read(self, read: Callable[[str], bytes], paths: Sequence[str]) -> None:
        for path in paths:
            assert read(path) == self.content(path), path

    @property
    def fetches(self) -> int:
        return self.bucket.counts().reads

    def wait_for_fetches(self, count_min: int) -> None:
        wait_until(lambda: self.fetches >= count_min, what=f"{count_min} fetches")

    def read_in_order(self, read: Callable[[str], bytes], paths: Sequence[str]) -> None:
        """Check that the files after the first six are fetched before they are read, and each of them once."""
        self.read(read, paths[:6])
        self.wait_for_fetches(8)
        self.read(read, paths[6:])
        assert self.fetches == len(paths)


@pytest.fixture(scope="module")
def shared(tmp_path_factory: pytest.TempPathFactory) -> Iterator[tuple[cluster.Cluster, GeneratedBucket, FileSystem]]:
    small = {"alluxio.worker.ramdisk.size": f"{CACHE_MB}MB"}
    copies = [replace(one, name=f"{number}/{one.name}") for number in range(COPIES) for one in FOLDERS.values()]
    with (
        generated_bucket(copies) as bucket,
        cluster.running(tmp_path_factory.mktemp("prefetch"), workers=2, worker=small) as servers,
        servers.file_system() as admin,
        pytest.MonkeyPatch.context() as patch,
    ):
        patch.setattr(generated, "_pattern", cache(generated._pattern))
        # The ETags only look like MD5s, so each worker would fetch its first objects twice.
        options = bucket.options | {"alluxio.underfs.object.store.etag.is.md5": "false"} | NO_HEDGES
        admin.mount("/bucket", bucket.address, read_only=True, properties=options)
        yield servers, bucket, admin


@pytest.fixture
def site(shared: Any, monkeypatch: pytest.MonkeyPatch) -> Iterator[Site]:
    servers, bucket, admin = shared
    made, unary = Site(servers, bucket, admin, f"/bucket/{next(_NUMBERS)}", Counter(), set()), Channel.unary

    async def counted(channel: Channel, rpc: Any, *more: Any, **options: Any) -> Any:
        if rpc.name != "MetricsHeartbeat":  # a timer sends it, at any moment
            made.calls[rpc.name] += 1
        if rpc.name in made.refused:
            raise Unimplemented(f"Method not found: {rpc.name}")
        return await unary(channel, rpc, *more, **options)

    bucket.counts(restart=True)
    monkeypatch.setattr(Channel, "unary", counted)
    yield made
    wait_until(lambda: not bucket.counts().sending)
    if admin.exists(made.top):
        admin.free(made.top, recursive=True)


# --- the guess --------------------------------------------------------------------------------------------------------


def by_walk(fs: FileSystem, top: str) -> list[str]:
    return [f"{directory}/{name}" for directory, _, names in fs.walk(top) for name in names]


@pytest.mark.parametrize(
    "listing",
    [
        lambda fs, top: [one.path for one in fs.find(top, "*[013568]")],
        pytest.param(lambda fs, top: fs.glob(f"{top}/*/*[013568]"), marks=pytest.mark.full),
        pytest.param(lambda fs, top: by_walk(fs, top)[::2], marks=pytest.mark.full),
    ],
    ids=["find", "glob", "shard of a walk"],
)
def test_files_of_a_listing_are_fetched_ahead_and_once(site: Site, listing: Any) -> None:
    with site.client() as fs:
        site.read_in_order(fs.read_bytes, listing(fs, f"{site.top}/small"))


def test_files_in_the_order_of_their_names_need_no_listing(site: Site) -> None:
    with site.client() as fs:
        site.read_in_order(fs.read_bytes, site.paths()[:20])
        site.read(fs.read_bytes, site.paths()[20:21])
        site.wait_for_fetches(FILES)  # of the next directory
        assert site.calls["ListStatusPartial"] == 2


def test_a_warm_reader_makes_no_further_call(site: Site) -> None:
    with site.client() as fs:
        paths = by_walk(fs, f"{site.top}/small/d000")
        site.read_in_order(fs.read_bytes, paths)
        wait_until(lambda: all(one.blocks[0].locations for one in fs.find(f"{site.top}/small/d000")))

        def reads_without_calls() -> bool:
            site.calls.clear()
            site.read(fs.read_bytes, paths)
            assert not site.calls["FetchAhead"] and site.calls["GetStatus"] <= len(paths)
            return not site.calls

        wait_until(reads_without_calls, what="the workers' leases")


def test_a_policy_that_takes_turns_reads_where_the_file_was_fetched(site: Site) -> None:
    with site.client(user_ufs_block_read_location_policy="alluxio.client.block.policy.RoundRobinPolicy") as fs:
        site.read_in_order(fs.read_bytes, by_walk(fs, f"{site.top}/small")[:20])


@pytest.mark.full
def test_threads(site: Site) -> None:
    with site.client() as fs, ThreadPoolExecutor(3) as pool:
        paths = by_walk(fs, f"{site.top}/small")
        assert list(pool.map(fs.read_bytes, paths)) == list(map(site.content, paths))
    assert site.fetches == FILES


def test_open_files_of_fsspec(site: Site) -> None:
    fs = site.fsspec()

    def read(path: str) -> bytes:
        with fs.open(path) as file:
            return bytes(file.read())

    site.read_in_order(read, fs.glob(f"{site.top}/medium/**/f*"))


@pytest.mark.parametrize("kind", [pytest.param("blocking", marks=pytest.mark.full), "fsspec"])
@pytest.mark.filterwarnings("ignore:.*fork.*:DeprecationWarning")
def test_a_forked_child_knows_the_listing(site: Site, kind: str) -> None:
    with site.client() as fs:
        if kind == "fsspec":
            system = site.fsspec()
            read, paths = system.cat_file, system.find(f"{site.top}/small")
        else:
            read, paths = fs.read_bytes, by_walk(fs, f"{site.top}/small")
        child = multiprocessing.get_context("fork").Process(target=site.read_in_order, args=(read, paths[1::2]))
        child.start()
        child.join(90)
        child.kill()
        assert child.exitcode == 0


def test_other_readers_cause_no_fetch(site: Site) -> None:
    """Each would pay for requests and bytes that it never uses."""
    paths = site.paths()
    with site.client() as fs, site.client(user_file_prefetch_size="0") as turned_off:
        fs.list_status(site.top, recursive=True)
        site.read(fs.read_bytes, random.Random(SEED).sample(paths[:20], 20))
        site.read(lambda path: fs.read_bytes(path, read_type="NO_CACHE"), paths[20:28])
        for path in site.paths("medium")[:8]:
            with fs.open_file(path, read_type="CACHE") as file:
                assert file.pread(0, 100) == site.content(path)[:100]
        assert list(fs.read_many(paths[20:28])) == list(map(site.content, paths[20:28]))
        turned_off.list_status(site.top, recursive=True)
        site.read(turned_off.read_bytes, paths[28:36])
    assert not site.calls["FetchAhead"]
    assert not site.calls["GetStatus"], "workers open these files"


def test_a_wrong_guess_makes_the_next_one_wait(site: Site, monkeypatch: pytest.MonkeyPatch) -> None:
    """A program that looks at the first four files of each folder wastes one guess, and not one for each folder."""
    monkeypatch.setattr(scheduler, "WRONG_AFTER_OPENS", 3)
    with site.client() as fs:
        fs.list_status(site.top, recursive=True)
        site.read(fs.read_bytes, site.paths("loop")[:3])
        site.wait_for_fetches(3 + 6)
        for paths in (site.paths()[20:24], site.paths()[:4]):
            site.read(fs.read_bytes, paths)
    assert site.fetches == 3 + 6 + 2 * 4


@pytest.mark.full
def test_a_loop_over_more_than_the_cache_holds_fetches_no_file_twice(site: Site) -> None:
    with site.client() as fs:
        paths = by_walk(fs, f"{site.top}/loop")
        site.read_in_order(fs.read_bytes, paths)
        site.bucket.counts(restart=True)
        site.read(fs.read_bytes, paths)
        assert site.fetches <= len(paths)


@mounted.needs_fuse
def test_the_mounted_folder(site: Site, tmp_path: Path) -> None:
    with mounted.host(tmp_path, site.servers.client | REMOTE) as host:
        here = host.mount("ro", site.top).here
        paths = sorted(f"{site.top}/{file.relative_to(here)}" for file in (here / "medium/d000").iterdir())
        site.read_in_order(lambda path: (here / path.removeprefix(f"{site.top}/")).read_bytes(), paths)


@pytest.mark.parametrize("interface", ["python", pytest.param("mount", marks=mounted.needs_fuse)])
def test_files_that_are_read_whole_in_steps_soon_take_one_request(site: Site, interface: str, tmp_path: Path) -> None:
    """Readers of zip files take the start, the end and then the rest, and would wait for the bucket each time."""
    paths, size = site.paths("archives"), FOLDERS["archives"].size_bytes
    shuffled = [paths[number] for number in (7, 2, 9, 0, 5, 11, 3, 8, 1, 10, 4, 6)]
    steps = [(0, 100), (size - 100, 100), *((at, 250_000) for at in range(0, size, 250_000))]
    with contextlib.ExitStack() as stack:
        open_file: Callable[[str], Any] = stack.enter_context(site.client()).open
        if interface == "mount":
            host = stack.enter_context(mounted.host(tmp_path, site.servers.client | REMOTE))
            here = host.mount("ro,processes=1", "/").here  # each process of a large host learns that by itself
            open_file = lambda path: mounted.open_as_advised(here / path[1:])  # noqa: E731

        def cost(path: str, ranges: list[tuple[int, int]]) -> generated.Counts:
            site.bucket.counts(restart=True)
            with open_file(path) as file:
                for at, length in ranges:
                    file.seek(at)
                    assert file.read(length) == site.content(path)[at : at + length]
            wait_until(lambda: not site.bucket.counts().sending)
            return site.bucket.counts()

        costs = [cost(path, steps) for path in shuffled[:8]]
        assert min(each.reads for each in costs[:4]) >= 3, costs
        # Until a worker has seen some of these lengths, it gets the status by a GET of the first bytes.
        assert all(each.reads == 1 or (each.reads, each.heads) == (2, 0) for each in costs[5:]), costs
        for path in paths[:11:-1]:  # now each worker sees some
            with site.admin.open(path) as file:
                file.read(1)
        wait_until(lambda: not site.bucket.counts().sending)
        sent_bytes = [cost(path, steps[:1]).sent_bytes for path in shuffled[8:]]
        assert sent_bytes[0] == size and max(sent_bytes[2:]) < size / 4, "readers of headers end the guessing"


@pytest.mark.full
def test_the_s3_endpoint(site: Site, tmp_path: Path) -> None:
    prefix = f"{site.top}/small/d000/".removeprefix("/bucket/")
    with proxy.running(tmp_path, site.servers.client | REMOTE) as endpoint:
        s3 = endpoint.s3()
        pages = s3.get_paginator("list_objects_v2").paginate(Bucket="bucket", Prefix=prefix, MaxKeys=7)
        paths = [f"/bucket/{one['Key']}" for page in pages for one in page["Contents"]]
        site.read_in_order(lambda path: proxy.content(s3, "bucket", path.removeprefix("/bucket/")), paths)


# --- announcements ----------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("kind", ["blocking", pytest.param("fsspec", marks=pytest.mark.full)])
def test_an_endless_order_is_consumed_a_window_ahead(site: Site, kind: str) -> None:
    order, taken = random.Random(SEED).sample(site.paths(), 24), []
    with site.client() as blocking:
        fs = blocking if kind == "blocking" else site.fsspec()
        read = fs.read_bytes

        def sampler() -> Iterator[str]:
            for path in cycle(order):
                assert fs.exists(path), "a generator may use the file system"
                taken.append(path)
                yield path if kind == "blocking" else path.lstrip("/")

        with fs.prefetch(sampler(), ahead=8):
            site.wait_for_fetches(8)
            assert (len(taken), site.fetches) == (8, 8)
            for number, path in enumerate(order, 1):
                site.read(read, [path])
                assert len(taken) <= number + 8
            wait_until(lambda: len(taken) > 24 + 4)
        assert site.fetches == 24
        wait_until(lambda: "pyalluxio-prefetch" not in {thread.name for thread in threading.enumerate()})


async def test_the_budget_limits_what_waits(site: Site) -> None:
    paths, properties = site.paths(), site.properties(user_file_prefetch_size="5000")

    async def order() -> AsyncIterator[str]:
        for path in paths:
            yield path

    async with await AsyncFileSystem.connect(properties=properties) as fs:
        await fs.load_metadata(f"{site.top}/small", recursive=True)
        await fs.prefetch(order(), read_type="NO_CACHE")
        await until(lambda: len(fs.prefetcher.scheduler._over_budget) == FILES - 5 and site.fetches >= 5)
        await fs.get_status(site.top)
        assert site.fetches == 5
        for path in paths:
            assert await fs.read_bytes(path, read_type="NO_CACHE") == site.content(path)
        assert site.fetches == FILES
        assert not any([one.in_alluxio_percentage async for one in fs.find(f"{site.top}/small")])
        assert not fs.prefetcher.scheduler.followers, "it ends with its last file"


def test_an_abandoned_announcement_does_not_keep_the_budget(site: Site, monkeypatch: pytest.MonkeyPatch) -> None:
    """A program that has left its loop early would never get a file prefetched again."""
    with site.client(user_file_prefetch_size="4000") as fs:
        paths = by_walk(fs, f"{site.top}/small")
        fs.prefetch(paths[-4:])
        site.wait_for_fetches(4)
        monkeypatch.setattr(scheduler, "AHEAD_HELD_S", 0)
        site.read(fs.read_bytes, paths[:3])
        site.wait_for_fetches(4 + 3 + 4)


def test_a_sampler_fetches_for_other_clients(site: Site) -> None:
    """The processes of a data loader read what its main process has announced, even if the cache keeps none of it."""
    paths = site.paths()
    batches = [list(range(first, FILES, 10)) for first in range(10)]
    uncached = {"user_file_readtype_default": "NO_CACHE"}
    with site.client(**uncached) as main, site.client(**uncached) as loader:
        sampler = main.prefetching(batches, lambda batch: [paths[number] for number in batch], ahead=12)
        assert (len(sampler), sampler.index(batches[1])) == (10, 1)
        for number, batch in enumerate(sampler):
            assert batch == batches[number]
            if not number:
                site.wait_for_fetches(8)
            site.read(loader.read_bytes, [paths[one] for one in batch])
    assert site.fetches == FILES


def test_reads_obey_changes_and_permissions(site: Site) -> None:
    """What was fetched ahead is no way around the master."""
    fs, folder = site.admin, f"/changes{site.top}"
    paths = replaced, deleted, forbidden, kept = [f"{folder}/{number}" for number in range(4)]
    fs.write_many(dict.fromkeys(paths, b"old"), recursive=True, write_type="THROUGH", mode=0o644)
    with site.client(security_login_username="guest") as guest:
        guest.prefetch([*paths, f"{folder}/missing", "/what?"])
        wait_until(lambda: all(fs.get_status(path).in_alluxio_percentage for path in paths))
        fs.write_bytes(replaced, b"new", overwrite=True, write_type="THROUGH", mode=0o644)
        fs.delete(deleted)
        fs.set_attribute(forbidden, mode=0o600)
        assert (guest.read_bytes(replaced), guest.read_bytes(kept)) == (b"new", b"old")
        with pytest.raises(NotFound):
            guest.read_bytes(deleted)
        with pytest.raises(PermissionDenied):
            guest.read_bytes(forbidden)


def test_bad_arguments_and_failing_samplers(site: Site, caplog: pytest.LogCaptureFixture) -> None:
    def failing() -> Iterator[str]:
        yield site.paths()[0]
        raise KeyError("no such sample")

    with site.client() as fs:
        with pytest.raises(TypeError, match="pass a list"):
            fs.prefetch(site.paths()[0])
        with pytest.raises(InvalidArgument, match="choose 1 to"):
            fs.prefetch([], ahead=0)
        with pytest.raises(TypeError, match="path_of"):
            list(fs.prefetching([1, 2]))
        items = iter(fs.prefetching(failing()))
        assert next(items) == site.paths()[0]
        with pytest.raises(KeyError):
            next(items)
        fs.prefetch(failing())
        wait_until(lambda: "no such sample" in caplog.text)


# --- many files in one call -------------------------------------------------------------------------------------------


def test_many_files_are_read_in_their_order(site: Site) -> None:
    paths, system = site.paths(), site.fsspec()
    with site.client() as fs:
        assert list(fs.read_many(paths)) == list(map(site.content, paths))
        wait_until(lambda: all(one.blocks[0].locations for one in fs.find(f"{site.top}/small")))
        for read in (lambda: list(fs.read_many(paths, parallel=FILES)), lambda: list(system.cat(paths).values())):
            assert read() == list(map(site.content, paths))


def test_one_failing_file_does_not_fail_the_others(site: Site) -> None:
    archived, *others = paths = site.paths("archived")
    system = site.fsspec(user_block_read_retry_max_duration="1ms")
    contents = system.cat([*paths, f"{site.top}/missing"], on_error="return")
    assert isinstance(contents.pop(archived), AlluxioError)
    assert isinstance(contents.pop(f"{site.top}/missing"), FileNotFoundError)
    assert contents == {path: site.content(path) for path in others}
    assert site.fetches == len(others)


def test_workers_without_these_calls_are_asked_once(site: Site) -> None:
    site.refused |= {"FetchAhead"}
    with site.client() as fs:
        paths = by_walk(fs, f"{site.top}/small/d000")
        for _ in range(2):
            site.calls.clear()
            site.read(lambda path: fs.read_bytes(path), paths)
            assert list(fs.read_many(paths)) == list(map(site.content, paths))
        assert not site.calls["FetchAhead"]
    assert site.fetches == len(paths)


async def test_a_cancelled_call_leaves_no_task(site: Site) -> None:
    """It is the last test, because its fetches may reach the bucket after its end."""
    before = asyncio.all_tasks()
    async with await AsyncFileSystem.connect(properties=site.properties()) as fs:
        await fs.prefetch(site.paths("loop"))
        contents = fs.read_many(site.paths(), parallel=8)
        assert await anext(contents) == site.content(site.paths()[0])
        await contents.aclose()  # type: ignore[attr-defined]
    await until(lambda: asyncio.all_tasks() <= before)
