"""What happens to servers and storage, one small function each.

To add one, write it and put it into SERVERS or STORAGES. A fault returns when everything is back. Nothing that exists
only once is destroyed: damaged blocks belong to files that are in the under storage as well.
"""

from __future__ import annotations

import asyncio
import contextlib
import os
import random
import shutil
import signal
import time
from collections import Counter
from collections.abc import Awaitable, Callable, Collection, Sequence
from dataclasses import dataclass, field
from pathlib import Path

from pyalluxio.client import AsyncFileSystem
from pyalluxio.errors import AlluxioError
from tests.support.churn.log import EVERYWHERE, Log
from tests.support.churn.place import Break, Place
from tests.support.e2e.cluster import ServerProcess
from tests.support.waiting import pace

# A fault lasts for so many calls, or until they all wait for its end.
CALLS_MAX = 40
LASTS_MAX_S = 3.0
PACE_S = 0.01
# A persist that failed before may be tried again after a minute only. The memory stays this time.
PERSIST_S = 10.0
# A worker looks after its folders every 5 s.
NOTICED_S = 6.0
TIER = "alluxio.worker.tieredstore.level0.dirs.path"


@dataclass(slots=True)
class Storage:
    """An under storage that may go away; `lock` keeps changes from outside apart from that."""

    folder: Path
    lock: asyncio.Lock


@dataclass(slots=True)
class Scene:
    """What faults may touch."""

    masters: Sequence[ServerProcess]
    workers: Sequence[ServerProcess]
    fs: AsyncFileSystem
    places: Sequence[Place]
    storages: Sequence[Storage]
    rng: random.Random
    log: Log
    pauses: Break
    made: Counter[str] = field(default_factory=Counter)  # how many faults there were, by name

    def note(self, what: str) -> None:
        self.log.add(EVERYWHERE, f"=== {what}")

    async def some_calls(self) -> None:
        """Let the clients go on for a while."""
        target = self.log.count + self.rng.randint(1, CALLS_MAX)
        end_s = time.monotonic() + LASTS_MAX_S
        while self.log.count < target and time.monotonic() < end_s:
            await pace(PACE_S)

    def worker(self) -> ServerProcess:
        return self.rng.choice(self.workers)


async def kill_worker(scene: Scene) -> None:
    worker = scene.worker()
    await _killed(scene, worker)
    await _started(scene, worker)


async def stop_worker(scene: Scene) -> None:
    """A rolling restart: SIGTERM, and a new process."""
    worker = scene.worker()
    scene.note(f"SIGTERM for {worker.home.name}")
    await asyncio.to_thread(worker.stop)
    scene.note(f"{worker.home.name} has ended")
    await scene.some_calls()
    await _started(scene, worker)


async def pause_worker(scene: Scene) -> None:
    worker = scene.worker()
    os.kill(worker.pid, signal.SIGSTOP)
    scene.note(f"{worker.home.name} hangs")
    try:
        await scene.some_calls()
    finally:
        os.kill(worker.pid, signal.SIGCONT)
        scene.note(f"{worker.home.name} goes on")


async def kill_master(scene: Scene) -> None:
    master = scene.rng.choice(scene.masters)
    await _killed(scene, master)
    await _started(scene, master)


async def lose_blocks(scene: Scene) -> None:
    """Files disappear from the folder of a worker that runs."""
    worker = scene.worker()
    spare = await _spare_blocks(scene, worker)
    for file in spare:
        file.unlink(missing_ok=True)
    scene.note(f"{worker.home.name} loses {len(spare)} blocks")
    await scene.some_calls()


async def lose_memory(scene: Scene) -> None:
    """The memory folders of all workers disappear while no client works, as at a logout with systemd."""
    async with scene.pauses.rest():
        for place in scene.places:
            for _, version in next(iter(place.states)):
                place.versions[version].may_be_stored = True
        try:
            async with asyncio.timeout(PERSIST_S):
                for info in await scene.fs.list_status("/", recursive=True):
                    if not info.is_persisted and not info.is_directory and info.is_completed:
                        await scene.fs.persist(info.path, wait_s=PERSIST_S)
        except (TimeoutError, AlluxioError):
            return  # the only copy of a file may be in there
        for worker in scene.workers:
            shutil.rmtree(_tier(worker), ignore_errors=True)
        scene.note("the memory folders are gone")
        await pace(NOTICED_S)
        check_servers(scene)


async def cut_power_of_worker(scene: Scene) -> None:
    """After a power failure, files that were written last are shorter than they were."""
    worker = scene.worker()
    spare = await _spare_blocks(scene, worker)
    await _killed(scene, worker)
    for file in spare:
        with contextlib.suppress(FileNotFoundError):
            os.truncate(file, scene.rng.randint(0, file.stat().st_size))
    scene.note(f"{worker.home.name} has lost the end of {len(spare)} blocks")
    await _started(scene, worker)


async def unmount_storage(scene: Scene) -> None:
    """The folder of an under storage is gone for a while, as that of a network mount is."""
    storage = scene.rng.choice(scene.storages)
    async with storage.lock:
        away = storage.folder.with_name(f"{storage.folder.name}.away")
        storage.folder.rename(away)
        scene.note(f"{storage.folder.name} is gone")
        await scene.some_calls()
        made = [str(path) for path in storage.folder.rglob("*")] if storage.folder.exists() else None
        assert made is None, f"{storage.folder} was made anew while it was not mounted, with {made}"
        away.rename(storage.folder)
        scene.note(f"{storage.folder.name} is back")


Fault = Callable[[Scene], Awaitable[None]]
# Only one fault of each kind at a time.
SERVERS: tuple[Fault, ...] = (kill_worker, stop_worker, pause_worker, kill_master, cut_power_of_worker, lose_memory)
STORAGES: tuple[Fault, ...] = (lose_blocks, unmount_storage)


async def run(scene: Scene, stop: asyncio.Event, faults: Sequence[Fault], without: Collection[str]) -> None:
    """Let one fault follow another until `stop` is set; then everything is back."""
    faults = [fault for fault in faults if fault.__name__ not in without]
    while faults and not stop.is_set():
        await scene.some_calls()
        fault = scene.rng.choice(faults)
        await fault(scene)
        scene.made[fault.__name__] += 1


def check_servers(scene: Scene) -> None:
    """Raise AssertionError if a worker has ended by itself."""
    for worker in scene.workers:
        assert worker.is_running, f"{worker.home.name} has ended:\n{worker.last_words()}"


async def _killed(scene: Scene, server: ServerProcess) -> None:
    assert server.is_running, f"{server.home.name} has ended:\n{server.last_words()}"
    await asyncio.to_thread(server.kill)
    scene.note(f"{server.home.name} is killed")
    await scene.some_calls()


async def _started(scene: Scene, server: ServerProcess) -> None:
    await asyncio.to_thread(server.start)
    scene.note(f"{server.home.name} serves again")


async def _spare_blocks(scene: Scene, worker: ServerProcess) -> list[Path]:
    """Return the block files of a worker that belong to stored files."""
    try:
        infos = await scene.fs.list_status("/", recursive=True)
    except AlluxioError:
        return []
    stored = [block for info in infos if info.is_persisted for block in info.block_ids]
    files = [_tier(worker) / str(block) for block in stored]
    return [file for file in files if file.is_file()]


def _tier(worker: ServerProcess) -> Path:
    return Path(worker.properties[TIER]) / "alluxioworker"
