"""`leave` and the forgetting of lost workers, at random moments between fail-overs, registrations and pauses.

The test knows what each disk has. A master knows only what it was told, and as a standby it lacks the latest blocks.
"""

from __future__ import annotations

import asyncio
import os
import random
from collections import Counter
from collections.abc import AsyncIterator
from typing import Any

import pytest

from pyalluxio.master.blocks import lost_file_watch
from pyalluxio.master.blocks.block_master import BlockMaster
from pyalluxio.master.blocks.lost_file_watch import LostFileWatch
from pyalluxio.master.blocks.workers import CommandKind, Heartbeat, Worker, WorkerState
from pyalluxio.master.persist import overflowed_blocks
from pyalluxio.wire.auth.sasl import Identity
from pyalluxio.wire.gen.block_master_pb2 import NotifyWorkerIdPRequest
from pyalluxio.wire.server.handlers import Call
from tests.support.master.block_master_fakes import first_message, net_address
from tests.support.master.master_harness import OWNER, Disk, Harness
from tests.support.waiting import until

CALL = Call(Identity(OWNER, OWNER))
HOSTS = ("a", "b", "c", "d")
SEED_COUNT = 200 if os.environ.get("PYALLUXIO_FULL") else 12
TIMES = {
    "alluxio.master.worker.timeout": "40s",
    "alluxio.master.lost.worker.deletion.timeout": "30s",
    "alluxio.master.lost.worker.detection.interval": "1s",
}


class Trial:
    """The disks of the workers, and one master after the other."""

    def __init__(self, seed: int, rounds: Counter[str]) -> None:
        self.random, self.rounds = random.Random(seed), rounds
        self.disks: dict[str, list[int]] = {host: [] for host in HOSTS}
        self.running = set(HOSTS)
        self.steps: list[str] = []
        self.streams: list[Any] = []  # of unfinished registrations
        self.cluster: Harness

    def known(self, host: str) -> Worker | None:
        workers = self.cluster.master.block_master.registry.in_state(*WorkerState)
        return next((each for each in workers if each.address.host == host), None)

    def only_copies(self, host: str) -> set[int]:
        return set(self.disks[host]).difference(*(blocks for other, blocks in self.disks.items() if other != host))

    async def take_over(self, cluster: Harness) -> None:
        """Be a standby that some workers have reported some blocks to, and then lead."""
        self.cluster = cluster
        for host, blocks in self.disks.items():
            if self.random.random() < 0.85:
                worker_id = 1 + HOSTS.index(host)
                request = NotifyWorkerIdPRequest(workerId=worker_id, workerNetAddress=net_address(host))
                await cluster.blocks.notify_worker_id(request, CALL)
                stream = self._registration(worker_id, blocks[: self.random.randint(0, len(blocks))])
                await anext(stream)
                await anext(stream, None)
        cluster.clock.ms += self.random.choice((0, 1, 900))
        cluster.journal.lead()
        await until(lambda: cluster.master.is_serving)
        await cluster.master.block_master.look_around()

    def _registration(self, worker_id: int, blocks: list[int]) -> Any:
        async def messages() -> AsyncIterator[Any]:
            yield first_message(worker_id, blocks)

        return self.cluster.blocks.register_worker_stream(messages(), CALL)

    async def report(self, host: str) -> None:
        if (worker := self.known(host)) is None or worker.contact is not WorkerState.LIVE or worker.registration:
            await self.cluster.worker(host, self.disks[host])
            return
        report = Heartbeat(added=[("MEM", "MEM", self.disks[host])])
        command = self.cluster.master.block_master.registry.heartbeat(worker.id, report, self.cluster.clock.ms)
        assert command.kind is not CommandKind.FREE

    async def write(self, host: str) -> None:
        """A commit does not wait for the report that has the earlier blocks."""
        chosen = sorted(self.running & {host, self.random.choice(HOSTS)})
        workers = [each for each in map(self.known, chosen) if each and each.contact is WorkerState.LIVE]
        if workers := [each for each in workers if each.registration is None]:
            file = await self.cluster.cached_file(f"/{len(self.steps)}", [each.id for each in workers])
            for worker in workers:
                self.disks[worker.address.host] += file.blockIds

    async def die(self, host: str) -> None:
        self.running.discard(host)

    async def boot(self, host: str) -> None:
        self.running.add(host)
        await self.cluster.worker(host, self.disks[host])

    async def die_while_registering(self, host: str) -> None:
        if (worker := self.known(host)) is not None:
            self.streams.append(stream := self._registration(worker.id, self.disks[host][:1]))
            await anext(stream)
            self.running.discard(host)

    async def break_connections(self, _: str = "") -> None:
        while self.streams:
            await self.streams.pop().aclose()

    async def pause(self, _: str) -> None:
        """The master's process is stopped, or its clock is set."""
        self.cluster.clock.ms += self.random.choice((20_000, -20_000))
        await self.cluster.master.block_master.look_around()

    async def wait(self, _: str) -> None:
        for _ in range(self.random.choice((1, 1, 9))):
            self.cluster.clock.ms += 10_000
            for host in sorted(self.running):
                await self.report(host)
            needed = [host for host in HOSTS if self.known(host) and self.only_copies(host)]
            await self.cluster.master.block_master.look_around()
            assert all(map(self.known, needed)), f"one of {needed} is forgotten after {self.steps}"
            enough = self.rounds["watch"] + 2
            while self.rounds["watch"] < enough:  # noqa: ASYNC110 - no time passes
                await asyncio.sleep(0)

    async def check_leave(self) -> None:
        for host in sorted(set(HOSTS) - self.running):
            if await self.cluster.master.lost_files.lost_without(host) is None:
                assert not self.only_copies(host), f"{host} may leave after {self.steps}"
                self.rounds["allowed"] += 1


@pytest.fixture
def rounds(monkeypatch: pytest.MonkeyPatch) -> Counter[str]:
    """Leave the upkeep to the test, and let the watch of lost files run without pauses. Its rounds are counted."""
    counts, find = Counter[str](), LostFileWatch._find_needed_workers

    async def counted(watch: LostFileWatch) -> None:
        await find(watch)
        counts["watch"] += 1

    monkeypatch.setattr(BlockMaster, "run", lambda *_: asyncio.Event().wait())
    monkeypatch.setattr(LostFileWatch, "_find_needed_workers", counted)
    monkeypatch.setattr(lost_file_watch, "INTERVAL_S", 0)
    monkeypatch.setattr(lost_file_watch, "REST", 0)
    return counts


async def test_no_worker_with_an_only_copy_leaves_or_is_forgotten(
    rounds: Counter[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    """`leave` without --force would revoke the one host that a file needs, or `status` would stop naming it."""
    for seed in range(SEED_COUNT):
        print("seed", seed)
        monkeypatch.setattr(overflowed_blocks, "FIRST_AFTER_S", 3600 * (seed % 2))  # as if the storage did not answer
        trial, disk = Trial(seed, rounds), Disk(**TIMES)
        actions = [trial.write] * 3 + [trial.die, trial.boot, trial.die_while_registering, trial.break_connections]
        actions += [trial.pause, trial.wait]
        for _ in range(4):
            async with disk.master(leads=False) as cluster:
                await trial.take_over(cluster)
                trial.steps.append("fail-over")
                for _ in range(trial.random.randint(2, 9)):
                    await trial.check_leave()
                    action, host = trial.random.choice(actions), trial.random.choice(HOSTS)
                    trial.steps.append(f"{action.__name__} {host}")
                    await action(host)
                await trial.break_connections()
                await trial.check_leave()
    assert rounds["allowed"] > SEED_COUNT
