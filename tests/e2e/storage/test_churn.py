"""Files at random under failing servers and storage: every read must agree with what was acknowledged.

    SEED=7 bin/test tests/e2e/storage/test_churn.py                               the same schedule again
    PYALLUXIO_CHURN_S=3600 bin/test --timeout 0 tests/e2e/storage/test_churn.py    for an hour
    PYALLUXIO_CHURN_WITHOUT=persist,kill_master bin/test ...               without these operations and faults; "": all

A failure prints what happened to the directory, in order. The model is in `tests/support/churn/model.py`.
This test has folders as storages, and damages blocks; `tests/e2e/soak` runs its operations on five hosts and a bucket.
"""

from __future__ import annotations

import asyncio
import contextlib
import os
import random
import tempfile
import time
from collections.abc import Awaitable, Mapping
from pathlib import Path

import pytest

from pyalluxio.client import AsyncFileSystem
from tests.support.churn import faults
from tests.support.churn.faults import TIER, Scene, Storage
from tests.support.churn.log import Log
from tests.support.churn.operations import mix_without
from tests.support.churn.place import Break, Place, together
from tests.support.churn.rest import check_at_rest
from tests.support.e2e import cluster
from tests.support.waiting import pace

pytestmark = pytest.mark.e2e

SECONDS = float(os.environ.get("PYALLUXIO_CHURN_S") or 15)
PLACES = 6
WORKERS = 2
MASTER = {"alluxio.master.worker.connect.wait.time": "1s"}
# A busy machine takes longer than the usual 20 s to start a worker again, which a read of its blocks has to wait for.
CLIENT = {"alluxio.user.block.read.retry.max.duration": "120s"}
# Little enough that blocks are evicted all the time.
WORKER = {"alluxio.worker.ramdisk.size": "600KB"}


async def test_every_read_agrees_with_what_was_acknowledged(tmp_path: Path) -> None:
    """A cache that returns an old, cut or mixed file once in a million reads spoils every result computed from it."""
    seed = int(os.environ.get("SEED") or random.SystemRandom().getrandbits(32))
    without = os.environ.get("PYALLUXIO_CHURN_WITHOUT", "").split(",")
    print(f"SEED={seed} PYALLUXIO_CHURN_WITHOUT={','.join(without)}")
    rng, log = random.Random(seed), Log()
    with (
        tempfile.TemporaryDirectory(dir="/dev/shm") as memory,
        cluster.running(tmp_path / "cluster", workers=0, master=MASTER) as running,
    ):
        for number in range(WORKERS):
            running.add_worker({**WORKER, TIER: f"{memory}/{number}"})
        async with contextlib.AsyncExitStack() as stack:
            clients = await _clients(stack, running.client)
            mounted = Storage(tmp_path / "mounted/storage", asyncio.Lock())
            mounted.folder.mkdir(parents=True)
            await clients[0].mount("/mounted", str(mounted.folder))
            root = Storage(running.ufs, asyncio.Lock())
            places, pauses = [], Break()
            for number in range(PLACES):
                top, storage = ("/mounted", mounted) if number % 2 else ("", root)
                path, folder = f"{top}/{number}", storage.folder / str(number)
                await clients[0].create_directory(path, write_type="CACHE_THROUGH")
                own = random.Random(rng.getrandbits(32))
                places.append(Place(path, folder, clients, own, log, storage.lock, pauses))
            own = random.Random(rng.getrandbits(32))
            scene = Scene([running.master], running.workers, clients[0], places, (root, mounted), own, log, pauses)
            stop = asyncio.Event()
            await together(
                _stop_later(stop),
                faults.run(scene, stop, faults.SERVERS, without),
                faults.run(scene, stop, faults.STORAGES, without),
                *(_explained(place, place.run(stop, mix_without(without))) for place in places),
            )
            print(f"{sum(place.rounds for place in places)} rounds, {log.count} calls, {dict(scene.made)}")
            assert all(place.rounds for place in places)
            faults.check_servers(scene)
        async with contextlib.AsyncExitStack() as stack:
            fresh = await _clients(stack, running.client)
            await together(*(_explained(place, check_at_rest(place, fresh)) for place in places))


async def _clients(stack: contextlib.AsyncExitStack, properties: Mapping[str, str]) -> list[AsyncFileSystem]:
    """Connect one client that opens the files of blocks itself, and one that has them streamed."""
    found = []
    for is_direct in ("true", "false"):
        wanted = {**properties, **CLIENT, "alluxio.user.short.circuit.enabled": is_direct}
        found.append(await stack.enter_async_context(await AsyncFileSystem.connect(properties=wanted)))
    return found


async def _stop_later(stop: asyncio.Event) -> None:
    end_s = time.monotonic() + SECONDS
    while time.monotonic() < end_s:
        await pace(0.1)
    stop.set()


async def _explained(place: Place, work: Awaitable[None]) -> None:
    """Await work; when it fails, print what happened in its directory."""
    try:
        await work
    except Exception as error:
        print(f"{place.root}: {error}", *place.log.last(place.root), sep="\n")
        raise
