"""Scripts for the simulated cluster, in which a growing file meets one kind of trouble; each run has to settle."""

from __future__ import annotations

import asyncio
import io
from collections.abc import Awaitable, Callable
from itertools import pairwise
from typing import Any

import pytest

from pyalluxio.client.append import marks
from pyalluxio.client.file_system import AsyncFileSystem
from pyalluxio.client.write.attempt import Attempt
from pyalluxio.errors import (
    Aborted,
    FileIncomplete,
    IsDirectory,
    NotFound,
    PermissionDenied,
    Unimplemented,
)
from pyalluxio.worker.rpc.extending import Extending
from tests.sim.cluster.bucket import SimObjects
from tests.sim.cluster.cluster import Cluster
from tests.sim.cluster.servers import stay_at_level_0
from tests.sim.cluster.workload import Client, key_of
from tests.support.scale import sample

LOG = "/logs/run/events"
KEY = key_of(LOG)
BLOCK_BYTES = 200_000


class Growing(Cluster):
    """One master. `content` is what `grow` has appended, and `uploads` say when the bucket got the log."""

    def __init__(self, script: Callable[[Growing, AsyncFileSystem], Awaitable[None]], worker_count: int = 1) -> None:
        super().__init__(1)
        self.worker_counts = (worker_count,)
        self.properties["alluxio.master.worker.connect.wait.time"] = "100ms"
        self.quotas = (8_000_000,)
        self.properties["alluxio.user.block.size.bytes.default"] = str(BLOCK_BYTES)
        self.content = b""
        self.uploads: list[float] = []
        self.when_stored: Callable[[], None] | None = None  # called once, at the next upload
        self._script = script

    async def _make_trouble(self) -> None:
        await self._as_admin(lambda admin: self._script(self, admin.fs))  # type: ignore[arg-type,return-value]

    async def _prepare(self, admin: Client) -> None:
        await admin.fs.create_directory("/logs/run", recursive=True, write_type="MUST_CACHE")

    def is_file(self, key: str) -> bool:
        return key.startswith(("main/logs/", "main/.alluxio_conflicts/")) or super().is_file(key)

    def object_changed(self, key: str) -> None:
        super().object_changed(key)
        if key == KEY:
            self.uploads.append(self.now_s)
            if self.when_stored is not None:
                self.after(0.0, self.when_stored)
                self.when_stored = None

    async def grow(
        self, fs: AsyncFileSystem, length: int, write_type: str = "ASYNC_THROUGH", **options: object
    ) -> None:
        data = self.rng.randbytes(length)
        done = await fs.append(LOG, data, write_type=write_type, **options)
        self.content += data
        assert done.length == len(self.content)

    async def check(self, fs: AsyncFileSystem) -> None:
        assert await fs.read_bytes(LOG) == self.content
        await fs.persist(LOG, wait_s=90)
        assert self.bucket.content(KEY) == self.content


@pytest.mark.parametrize(
    "write_type", sample(["ASYNC_THROUGH", "MUST_CACHE", "CACHE_THROUGH", "THROUGH"], "ASYNC_THROUGH", "CACHE_THROUGH")
)
def test_appends_of_every_size_keep_all_bytes(write_type: str) -> None:
    """The last block is copied, extended in its file, filled exactly, overrun, and streamed."""

    async def script(cluster: Growing, fs: AsyncFileSystem) -> None:
        await cluster.grow(fs, 0, write_type)
        first = await fs.get_status(LOG)
        for length in (10, 90, 99_900, 1, 99_999, 70_000, 5, 450_000, 1_100_000, 7):
            await cluster.grow(fs, length, write_type)
            assert await fs.read_bytes(LOG) == cluster.content
            assert write_type not in ("CACHE_THROUGH", "THROUGH") or cluster.bucket.content(KEY) == cluster.content
        last = await fs.get_status(LOG)
        assert last.extends(first) and not first.extends(last)
        await cluster.check(fs)
        await fs.write_bytes(LOG, cluster.content, overwrite=True, xattr=last.xattr, write_type="THROUGH")
        assert not (await fs.get_status(LOG)).extends(last)

    Growing(script).run()


def test_many_appends_share_few_requests(monkeypatch: pytest.MonkeyPatch) -> None:
    """TensorBoard appends each record by itself, and each took a HEAD, and every fifth an upload."""
    heads, head = [], SimObjects.head
    monkeypatch.setattr(SimObjects, "head", lambda objects, key: heads.append(key) or head(objects, key))

    async def script(cluster: Growing, fs: AsyncFileSystem) -> None:
        for _ in range(50):
            await cluster.grow(fs, 40)
            await asyncio.sleep(0.5)
        await asyncio.sleep(12)
        assert cluster.bucket.content(KEY) == cluster.content
        assert len(cluster.uploads) <= 5 and heads.count(KEY) <= 5
        assert all(later - earlier < 13 for earlier, later in pairwise(cluster.uploads))

    Growing(script).run()


def test_an_upload_that_appends_overtake_is_published() -> None:
    """A busy log would never reach a slow bucket, and `persist` would never return."""

    async def script(cluster: Growing, fs: AsyncFileSystem) -> None:
        await cluster.grow(fs, 900_000)
        cluster.bucket.delay_s, before = 0.4, cluster.content
        persisting = asyncio.create_task(fs.persist(LOG, wait_s=20))
        while not persisting.done():
            await cluster.grow(fs, 40)
            await asyncio.sleep(0.1)
        await persisting
        stored, cluster.bucket.delay_s = cluster.bucket.content(KEY), 0
        assert stored and stored.startswith(before) and cluster.content.startswith(stored) and stored != cluster.content
        await fs.rename("/logs/run", "/logs/done")
        assert cluster.bucket.content(KEY) is None, "the stored part moves with its folder"
        await fs.rename("/logs/done", "/logs/run")
        await cluster.check(fs)

    Growing(script).run()


def test_a_growing_file_gives_way_to_another_programs_object() -> None:
    """An append must not count as an overwrite, which may replace whatever the bucket has."""

    async def script(cluster: Growing, fs: AsyncFileSystem) -> None:
        await cluster.grow(fs, 100, "CACHE_THROUGH")
        cluster.bucket.store(KEY, b"theirs")
        origin_id, cluster.bucket.delay_s = (await fs.get_status(LOG)).origin_id, 0.3
        with pytest.raises(Aborted):
            for _ in range(200):
                await cluster.grow(fs, 40, if_origin_id=origin_id)
                await asyncio.sleep(0.15)
        cluster.bucket.delay_s = 0
        await fs.persist("/.alluxio_conflicts", wait_s=30)
        assert [each.data for key, each in cluster.bucket.objects.items() if key.endswith(".conflict")] == [
            cluster.content
        ]
        assert cluster.bucket.content(KEY) == b"theirs"
        cluster.content = b"theirs again"
        cluster.bucket.store(KEY, cluster.content)
        await cluster.grow(fs, 40, "CACHE_THROUGH")
        await cluster.check(fs)

    cluster = Growing(script)
    cluster.properties["alluxio.master.persistence.append.wait.time"] = "0"
    cluster.run()


def test_readers_of_old_versions_go_on_and_take_no_space() -> None:
    """No reader of a busy log would reach its end, or its versions would push everything else out of the cache."""

    async def script(cluster: Growing, fs: AsyncFileSystem) -> None:
        await cluster.grow(fs, 700_000)
        # Beside two versions, the worker keeps the blocks that the reader has open.
        before, blocks = cluster.content, cluster.workers["w1"].blocks
        assert blocks is not None
        async with await fs.open_file(LOG) as reader:
            start = await reader.pread(0, 10)
            for _ in range(10):
                await cluster.grow(fs, 30_000)
                assert sum(blocks.store.used_bytes_on_tiers().values()) <= 2 * len(cluster.content) + len(before)
            await asyncio.sleep(3)
            assert start + await reader.pread(10, 2_000_000) == before

    Growing(script).run()


def test_an_append_that_was_given_up_leaves_no_bytes_after_a_restart(monkeypatch: pytest.MonkeyPatch) -> None:
    """The last block's file is longer than the block then, and the worker deleted such blocks as damaged."""

    async def refuse(*_: object) -> None:
        raise PermissionDenied("Refused.")

    async def script(cluster: Growing, fs: AsyncFileSystem) -> None:
        for length in (300_000, 10, 10):
            await cluster.grow(fs, length, "MUST_CACHE")
        with monkeypatch.context() as patch, pytest.raises(PermissionDenied):
            patch.setattr(Attempt, "complete", refuse)
            await cluster.grow(fs, 500, "MUST_CACHE")
        worker, last = cluster.workers["w1"], (await fs.get_status(LOG)).blocks[-1]
        assert (worker.disk.path / "alluxioworker" / str(last.block_id)).stat().st_size == last.length + 500
        cluster.after(0.0, cluster.faults.kill_worker, worker)
        await asyncio.sleep(20)
        assert await fs.read_bytes(LOG) == cluster.content
        await cluster.grow(fs, 500, "MUST_CACHE")
        await cluster.check(fs)

    Growing(script).run()


def test_the_old_part_may_be_evicted_or_on_a_dead_worker() -> None:
    """It is copied once, to one worker."""

    async def script(cluster: Growing, fs: AsyncFileSystem) -> None:
        await cluster.grow(fs, 500_000, "THROUGH")
        await cluster.grow(fs, 10, "MUST_CACHE")
        status = await fs.get_status(LOG)
        assert status.persistence_state == "TO_BE_PERSISTED" and cluster.bucket.content(KEY) == cluster.content[:-10]
        (host,) = {each.address.host for block in status.blocks for each in block.locations}
        await cluster.check(fs)
        cluster.after(0.0, cluster.workers[host].kill)
        await cluster.grow(fs, 10)
        await cluster.check(fs)
        cluster.after(0.0, cluster.workers[host].start)

    Growing(script, worker_count=2).run()


def test_appends_work_with_workers_that_cannot_extend_blocks(monkeypatch: pytest.MonkeyPatch) -> None:
    async def unknown(*_: object) -> None:
        raise Unimplemented("Method not found.")

    monkeypatch.setattr(Extending, "extend_blocks", unknown)

    async def script(cluster: Growing, fs: AsyncFileSystem) -> None:
        await cluster.grow(fs, 300_000, xattr={"user.a": b"1"})
        first = await fs.get_status(LOG)
        for write_type in ("ASYNC_THROUGH", "CACHE_THROUGH", "ASYNC_THROUGH"):
            await cluster.grow(fs, 10, write_type, if_origin_id=first.origin_id)
        assert (await fs.get_status(LOG)).xattr["user.a"] == b"1"
        await cluster.check(fs)

    Growing(script).run()


def test_no_file_outgrows_its_block_at_feature_level_0(monkeypatch: pytest.MonkeyPatch) -> None:
    """An official worker would delete that block, which may be the only copy."""
    stay_at_level_0(monkeypatch)

    async def script(cluster: Growing, fs: AsyncFileSystem) -> None:
        await cluster.grow(fs, 300_000, "MUST_CACHE")
        with pytest.raises(Unimplemented, match="feature level 8"):
            await cluster.grow(fs, 10, "MUST_CACHE")
        folder, last = cluster.workers["w1"].disk.path / "alluxioworker", (await fs.get_status(LOG)).blocks[-1]
        assert (folder / str(last.block_id)).stat().st_size == last.length
        await cluster.check(fs)

    Growing(script).run()


def test_an_append_keeps_attributes_and_replicas() -> None:
    """A private log would become public, or lose its pin; and one with a TTL would never expire."""

    async def script(cluster: Growing, fs: AsyncFileSystem) -> None:
        xattr = {"user.a": b"1", "s3_etag": b"old"}
        await cluster.grow(fs, 300_000, mode=0o640, ttl_ms=10**9, xattr=xattr, replication_min=2)
        await fs.set_attribute(LOG, owner="ann")
        old = await fs.get_status(LOG)
        await cluster.grow(fs, 10)
        new = await fs.get_status(LOG)
        for name in ("mode", "owner", "ttl_ms", "ttl_action", "creation_time_ms", "is_pinned", "replication_min"):
            assert getattr(new, name) == getattr(old, name), name
        assert (new.xattr["user.a"], new.xattr.get("s3_etag")) == (b"1", None)
        assert [len(block.locations) for block in new.blocks] == [2, 2]
        await fs.delete(LOG)

    Growing(script, worker_count=2).run()


def test_a_log_that_outgrows_the_cache_is_written_through() -> None:
    async def script(cluster: Growing, fs: AsyncFileSystem) -> None:
        for length in (3_000_000, 1_000_000, 10, 10):
            await cluster.grow(fs, length)
        assert cluster.bucket.content(KEY) == cluster.content

    Growing(script).run()


def test_conditions_and_marks() -> None:
    """A writer that repeats its call after a crash must not append twice, nor to the file that has replaced its own."""

    async def script(cluster: Growing, fs: AsyncFileSystem) -> None:
        with pytest.raises(NotFound):
            await fs.append(LOG, b"a", create=False)
        first = await fs.append(LOG, b"a", mark=(7, 1))
        await fs.append(LOG, io.BytesIO(b"b"), mark=(7, 2), if_file_id=first.file_id)
        await fs.append(LOG, b"c")
        await fs.append(LOG, b"b", mark=(7, 2), if_file_id=first.file_id)
        assert marks.last_sequence(await fs.get_status(LOG), 7) == 2
        with pytest.raises(Aborted):
            await fs.append(LOG, b"d", if_file_id=first.file_id)
        assert await fs.read_bytes(LOG) == b"abc"
        await fs.write_bytes(LOG, b"new", overwrite=True)
        with pytest.raises(Aborted):
            await fs.append(LOG, b"d", if_origin_id=first.origin_id)
        with pytest.raises(IsDirectory):
            await fs.append("/logs", b"d")
        async with await fs.create_file("/logs/open"):
            with pytest.raises(FileIncomplete):
                await fs.append("/logs/open", b"d")

    Growing(script).run()


@pytest.mark.parametrize("write_type", ["ASYNC_THROUGH", "CACHE_THROUGH"])
@pytest.mark.parametrize("lost", ["leader", "reply"])
def test_an_append_is_stored_once_if_its_upload_has_no_known_outcome(write_type: str, lost: str) -> None:
    """A repetition would double the record, or the log would be moved aside as a conflict with its own first part."""

    async def script(cluster: Growing, fs: AsyncFileSystem) -> None:
        def strike() -> None:
            if lost == "leader":
                cluster.faults.kill(cluster.leader().process)
            else:
                cluster.bucket.is_away = True
                cluster.after(0.2, setattr, cluster.bucket, "is_away", False)

        await cluster.grow(fs, 300_000, "CACHE_THROUGH")
        origin_id, cluster.when_stored = (await fs.get_status(LOG)).origin_id, strike
        cluster.bucket.delay_s = 0.1
        await cluster.grow(fs, 10, write_type)
        await fs.persist(LOG)
        while cluster.when_stored is not None:
            await cluster.grow(fs, 10, write_type)
            await asyncio.sleep(0.05)
        cluster.bucket.delay_s = 0
        await cluster.grow(fs, 10, write_type, if_origin_id=origin_id)
        await cluster.check(fs)

    Growing(script).run()


def test_a_stored_append_on_which_another_has_built_is_not_repeated(monkeypatch: pytest.MonkeyPatch) -> None:
    """A new leader has given its object a file, and the next append is persisted before its writer hears of that."""
    complete = Attempt.complete

    async def script(cluster: Growing, fs: AsyncFileSystem) -> None:
        async def complete_late(*arguments: Any) -> None:
            monkeypatch.undo()
            cluster.after(0.0, cluster.faults.kill, cluster.leader().process)
            await (other := Client(cluster, "other", "admin", cluster.rng)).connect()
            async with other.fs:
                await other.fs.append(LOG, b" cached", write_type="ASYNC_THROUGH")
                await other.fs.persist(LOG, wait_s=60)
            await complete(*arguments)

        await fs.append(LOG, b"first", write_type="CACHE_THROUGH")
        monkeypatch.setattr(Attempt, "complete", complete_late)
        await fs.append(LOG, b" stored", write_type="CACHE_THROUGH")
        assert cluster.bucket.content(KEY) == b"first stored cached"

    Growing(script).run()


def test_unstored_bytes_get_and_keep_their_durable_replicas() -> None:
    """Only one file a minute got its second replica, and another writer's append took it from the old bytes."""

    async def script(cluster: Growing, fs: AsyncFileSystem) -> None:
        for path in (LOG, f"{LOG}-2"):
            await fs.write_bytes(path, b"stored", write_type="CACHE_THROUGH")
            for durable in (2, None):
                await fs.append(path, b"more", write_type="ASYNC_THROUGH", replication_durable=durable)
                assert len((await fs.get_status(path)).blocks[0].locations) == 2

    Growing(script, worker_count=2).run()


def test_odd_arguments_change_nothing() -> None:
    """A misspelt write type was ignored if the file existed, and a position behind the end made a negative length."""

    async def script(cluster: Growing, fs: AsyncFileSystem) -> None:
        first, source = await fs.append(LOG, b"first"), io.BytesIO(b"abc")
        with pytest.raises(TypeError, match="writetype"):
            await fs.append(LOG, b"more", writetype="THROUGH")
        source.seek(5)
        assert await fs.append(LOG, source) == first

    Growing(script).run()


def test_a_log_that_outgrows_its_quota_is_written_through() -> None:
    async def script(cluster: Growing, fs: AsyncFileSystem) -> None:
        await fs.quotas.set(user="alluxio", cached=1_000_000)
        await asyncio.sleep(5)
        for _ in range(8):
            await cluster.grow(fs, 150_000)
        assert cluster.bucket.content(KEY) == cluster.content

    Growing(script).run()
