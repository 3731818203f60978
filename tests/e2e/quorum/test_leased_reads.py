"""Reads that workers answer under leases are linearizable, while workers and leaders are killed and paused."""

from __future__ import annotations

import asyncio
import os
import random
import signal
import time
from contextlib import AsyncExitStack
from functools import partial
from pathlib import Path

import pytest

from pyalluxio.client import AsyncFileSystem, FileSystem
from pyalluxio.wire.client.channel import Channel, ChannelOptions
from tests.support.e2e import quorum
from tests.support.e2e.cluster import HOST, PROCESSES, Cluster, ServerProcess
from tests.support.e2e.leased_history import CHANGES, LeasedHistory
from tests.support.scale import rounds
from tests.support.waiting import until

pytestmark = pytest.mark.e2e

ROUNDS = rounds("PYALLUXIO_LEASE_ROUNDS", 1, full=15)
SEED = rounds("PYALLUXIO_LEASE_SEED", random.SystemRandom().getrandbits(31))
KEYS = 5
PROGRESS_TIMEOUT_S = 90
# The first worker has a serving process, which goes on answering while the main one is paused.
FAULTS = [("kill", "leader"), ("pause", "leader"), ("kill", "any"), ("pause", "first"), ("pause", "other")]
# The storage has every file, so that a read needs no particular worker.
WRITER = {"alluxio.user.file.writetype.default": "CACHE_THROUGH"}
READER = {"alluxio.security.login.username": "ann"}
REMOTE = {"alluxio.user.hostname": "client.invalid", "alluxio.user.short.circuit.enabled": "false"}


def end(workers: list[ServerProcess]) -> None:
    for worker in workers:
        print(f"--- {worker.home.name}\n{worker.last_words(15)}")
        if worker.is_running:
            worker.stop()


async def progress(history: LeasedHistory, what: str) -> None:
    """Wait for more changes of leased files than can be under way now."""
    count, began_s = history.changes.total() + KEYS + 2, time.monotonic()
    await until(lambda: history.changes.total() >= count, PROGRESS_TIMEOUT_S, f"changes of leased files {what}")
    print(f"{began_s * 1000:.0f} ms: {time.monotonic() - began_s:.1f} s {what}")


async def disturb(history: LeasedHistory, fault: str, server: ServerProcess) -> None:
    """Do without a server until the others have made changes of which it does not know."""
    if fault == "kill":
        await asyncio.to_thread(server.kill)
        await progress(history, f"while {server.home.name} is dead")
        await asyncio.to_thread(server.start)
    else:
        os.kill(server.pid, signal.SIGSTOP)
        try:
            await progress(history, f"while {server.home.name} is paused")
        finally:
            os.kill(server.pid, signal.SIGCONT)
            history.unasked = None
    await progress(history, f"with {server.home.name} again")


@pytest.mark.timeout(900 * ROUNDS)
async def test_no_read_misses_an_acknowledged_change(tmp_path: Path) -> None:
    """A job would read a file that was replaced, moved or deleted, or that its user may no longer read."""
    print(f"PYALLUXIO_LEASE_SEED={SEED}")
    rng = random.Random(SEED)
    async with AsyncExitStack() as stack:
        masters = stack.enter_context(quorum.running(tmp_path / "masters", properties=quorum.AS_SHIPPED))
        servers, channels = Cluster(tmp_path, masters.client, masters.masters[0]), []
        stack.callback(end, servers.workers)
        for process_count in ("2", "1", "1"):
            port = servers.add_worker({PROCESSES: process_count}).properties["alluxio.worker.rpc.port"]
            channels.append(Channel(f"{HOST}:{port}", ChannelOptions(user="ann", extra=quorum.QUICK_RECONNECT)))
            stack.push_async_callback(channels[-1].close)
        writer = await stack.enter_async_context(
            await AsyncFileSystem.connect(properties=masters.client | WRITER | REMOTE)
        )
        local = await stack.enter_async_context(await AsyncFileSystem.connect(properties=masters.client | READER))
        remote = stack.enter_context(FileSystem(properties=masters.client | READER | REMOTE))
        history = LeasedHistory(KEYS, channels, random.Random(rng.getrandbits(32)))

        async def read_opened(path: str) -> bytes:
            async with await local.open_file(path) as file:
                return await file.read()

        async with asyncio.TaskGroup() as load:
            load.create_task(history.keep_reading("local", local.context.hits, read_opened))
            read_blocking = partial(asyncio.to_thread, remote.read_bytes)
            load.create_task(history.keep_reading("remote", remote._core.context.hits, read_blocking))
            for key in history.trees:
                load.create_task(history.keep_changing(writer, key))
            await progress(history, "at first")
            for _ in range(ROUNDS):
                for fault, role in rng.sample(FAULTS, len(FAULTS)):
                    if role == "leader":
                        await disturb(history, fault, await masters.leader())
                        continue
                    number = rng.choice({"any": (0, 1, 2), "first": (0,), "other": (1, 2)}[role])
                    if fault == "pause":
                        await history.prepare_pause(channels[number])
                    await disturb(history, fault, servers.workers[number])
            history.is_stopping = True

    print(f"{history.check()} calls; {history.leased_read_count} of {history.read_count} reads by clients were leased")
    print(f"{history.changes.total()} of {history.change_count} changes followed a leased answer: {history.changes}")
    assert history.leased_read_count >= history.read_count / 4
    assert history.changes.total() >= history.change_count / 2 and all(history.changes[kind] for kind in CHANGES)
