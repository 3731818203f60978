"""A writer meets a worker that hangs during its request to the bucket, or a cluster that is restarting."""

from __future__ import annotations

import asyncio
import random
from contextlib import ExitStack
from typing import Any

import pytest

from pyalluxio.concurrency.retry import now_s
from pyalluxio.errors import Unavailable
from tests.sim.cluster import bucket
from tests.sim.cluster.history import Content
from tests.sim.cluster.process import current
from tests.sim.cluster.scripted import KEY, PATH, Scripted
from tests.sim.cluster.system import Change, changed
from tests.sim.cluster.workload import Client
from tests.support.scale import sample

HANGS_S, WITHIN_S = 45.0, 30.0


def hanging_once(*, has_stored: bool, hangs_s: float = HANGS_S) -> Change:
    """Return the change by which the next worker that publishes a file hangs, before or after its request."""
    close, pauses = bucket._Upload.close, [hangs_s]

    async def hang() -> None:
        if pauses:
            current().pause(pauses.pop())
            await asyncio.sleep(0.01)

    async def close_and_hang(upload: Any, **options: Any) -> str | None:
        if not has_stored:
            await hang()
        content_hash = await close(upload, **options)
        await hang()
        return content_hash

    return bucket._Upload, "close", close_and_hang


@pytest.mark.parametrize("length_bytes", [1000, 300_000])
@pytest.mark.parametrize("has_stored", [False, True])
@pytest.mark.parametrize(("exists", "overwrite"), [(False, False), (False, True), (True, True)])
def test_a_write_goes_on_and_the_late_request_does_no_harm(
    length_bytes: int, has_stored: bool, exists: bool, overwrite: bool
) -> None:
    """The writer waited for 30 minutes."""

    async def script(cluster: Scripted, admin: Client) -> None:
        if exists:
            await cluster.write(admin, "CACHE_THROUGH")
        data, began_s = cluster.new_version(length_bytes), now_s()
        with (
            changed(hanging_once(has_stored=has_stored)),
            admin.making(cluster.history.begin(PATH, "CACHE_THROUGH", Content(data, True))),
        ):
            await admin.fs.write_bytes(PATH, data, write_type="CACHE_THROUGH", overwrite=overwrite)
        assert 5 < now_s() - began_s < WITHIN_S
        assert cluster.bucket.content(KEY) == data
        latest = await cluster.write(admin, "CACHE_THROUGH") if overwrite else data
        await asyncio.sleep(HANGS_S)
        assert cluster.bucket.content(KEY) == await admin.read_whole(PATH) == latest

    Scripted(script, worker_count=2).run()


@pytest.mark.parametrize("length_bytes", [1000, 300_000])
@pytest.mark.parametrize("exists", [False, True])
def test_a_writer_waits_if_the_bucket_would_take_the_late_request(length_bytes: int, exists: bool) -> None:
    """The writer went on, and the late request replaced its next, acknowledged version."""
    store = bucket.Bucket.store

    async def never(*_: object) -> bool:
        return False

    async def script(cluster: Scripted, admin: Client) -> None:
        if exists:
            await cluster.write(admin, "CACHE_THROUGH")
        data = cluster.new_version(length_bytes)
        with (
            changed(hanging_once(has_stored=False)),
            changed((bucket.Bucket, "store", lambda *arguments, condition=None: store(*arguments))),
            changed((bucket.SimObjects, "decides_conditions", never)),
        ):
            with admin.making(cluster.history.begin(PATH, "CACHE_THROUGH", Content(data, True))):
                await admin.fs.write_bytes(PATH, data, write_type="CACHE_THROUGH", overwrite=True)
            latest = await cluster.write(admin, "CACHE_THROUGH")
            await asyncio.sleep(HANGS_S)
        assert cluster.bucket.content(KEY) == await admin.read_whole(PATH) == latest

    Scripted(script, worker_count=2).run()


@pytest.mark.parametrize("seed", sample(range(6), 0, 1))
def test_random_late_requests_replace_no_newer_version(seed: int) -> None:
    rng, store, is_decided = random.Random(seed), bucket.Bucket.store, seed % 2 == 0

    async def decides(*_: object) -> bool:
        return is_decided

    async def script(cluster: Scripted, admin: Client) -> None:
        for _ in range(2):
            latest = cluster.new_version(rng.choice([1000, 300_000]))
            with (
                changed(hanging_once(has_stored=rng.random() < 0.3, hangs_s=rng.uniform(1, HANGS_S))),
                admin.making(cluster.history.begin(PATH, "CACHE_THROUGH", Content(latest, True))),
            ):
                await admin.fs.write_bytes(PATH, latest, write_type="CACHE_THROUGH", overwrite=True)
            for _ in range(rng.randrange(3)):
                await asyncio.sleep(rng.choice([0, 10]) * rng.random())
                latest = await cluster.write(admin, rng.choice(["CACHE_THROUGH", "THROUGH"]))
            await asyncio.sleep(HANGS_S)
            assert cluster.bucket.content(KEY) == await admin.read_whole(PATH) == latest

    async def with_bucket(cluster: Scripted, admin: Client) -> None:
        with ExitStack() as stack:
            stack.enter_context(changed((bucket.SimObjects, "decides_conditions", decides)))
            if not is_decided:
                stack.enter_context(changed((bucket.Bucket, "store", lambda *given, condition=None: store(*given))))
            await script(cluster, admin)

    Scripted(with_bucket, worker_count=2).run()


@pytest.mark.parametrize("length_bytes", [1000, 300_000])
def test_a_writer_that_cannot_start_over_fails_soon(length_bytes: int) -> None:
    async def script(cluster: Scripted, admin: Client) -> None:
        data, began_s = cluster.new_version(length_bytes), now_s()
        with (
            changed(hanging_once(has_stored=False)),
            pytest.raises(Unavailable, match="does not answer"),
            admin.making(cluster.history.begin(PATH, "CACHE_THROUGH", Content(data, True))),
        ):
            async with await admin.fs.create_file(PATH, write_type="CACHE_THROUGH") as file:
                await file.write(data)
        assert now_s() - began_s < WITHIN_S
        latest = await cluster.write(admin, "CACHE_THROUGH")
        await asyncio.sleep(HANGS_S)
        assert cluster.bucket.content(KEY) == await admin.read_whole(PATH) == latest

    Scripted(script, worker_count=2).run()


@pytest.mark.parametrize("write_type", ["CACHE_THROUGH", "ASYNC_THROUGH"])
@pytest.mark.parametrize(("with_master", "away_s"), [(True, 14.0), (False, 1.0)])
def test_a_write_waits_for_the_only_worker(write_type: str, with_master: bool, away_s: float) -> None:
    """After a restart of the whole cluster, a mount discarded a file, since no worker was registered yet."""

    async def script(cluster: Scripted, admin: Client) -> None:
        await cluster.write(admin, "CACHE_THROUGH")
        for worker in cluster.workers.values():
            worker.kill()
            cluster.after(away_s, worker.start)
        if with_master:
            cluster.kill_leader()
        await asyncio.sleep(0.1)
        data = await cluster.write(admin, write_type)
        assert await admin.read_whole(PATH) == data

    Scripted(script).run()


@pytest.mark.parametrize(("length_bytes", "is_noticed"), [(1000, False), (1000, True), (300_000, True)])
@pytest.mark.parametrize("exists", [False, True])
@pytest.mark.parametrize("outage_s", [12.0, 60.0])
def test_a_write_outlasts_a_short_outage_of_the_bucket(length_bytes, exists, is_noticed, outage_s):
    """It failed within seconds, while readers, and programs without a cache, went on."""

    async def script(cluster: Scripted, admin: Client) -> None:
        if exists:
            await cluster.write(admin, "CACHE_THROUGH")
        data, began_s = cluster.new_version(length_bytes), now_s()
        cluster.bucket.is_away = True
        cluster.after(outage_s, setattr, cluster.bucket, "is_away", False)
        if is_noticed:
            await admin.fs.get_status("/b/0", sync_interval_ms=0)
            await asyncio.sleep(3.0)
        with (
            pytest.raises(Unavailable) if outage_s > 20 else ExitStack(),
            admin.making(cluster.history.begin(PATH, "CACHE_THROUGH", Content(data, True))),
        ):
            await admin.fs.write_bytes(PATH, data, write_type="CACHE_THROUGH", overwrite=True)
        assert now_s() - began_s < 45
        assert outage_s > 20 or cluster.bucket.content(KEY) == data
        await asyncio.sleep(outage_s)

    cluster = Scripted(script, worker_count=2)
    del cluster.properties["alluxio.master.ufs.outage.wait"]
    cluster.run()
