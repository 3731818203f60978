"""Copies of blocks against a model, while workers die, return, fill up, fail, and lose blocks that they have reported.

Every second the model checks two promises: data that is only in the cache is never deleted, and no block stays below
its minimum for more than a minute while there are enough workers that can keep it.
"""

from __future__ import annotations

import random
from typing import Any

import pytest
from msgspec import Struct
from tests.support.master.master_harness import Disk, Harness
from tests.support.master.replicated import SECOND_MS, FakeWorkers
from tests.support.scale import rounds

from pyalluxio.errors import Unavailable
from pyalluxio.master.blocks.workers import Heartbeat
from pyalluxio.master.replication import replication

SEEDS = rounds("PYALLUXIO_COPIES_SEEDS", 6, 300)
SECONDS = 600
BELOW_MAX_S = 60
HOSTS = ("w1", "w2", "w3", "w4", "w5", "w6")
LEAST_MAX = 3


class File(Struct):
    """What the model knows of a file; `below_s` is for how long it could have had more copies."""

    path: str
    block: int
    is_stored: bool
    least: int = 0
    most: int = -1
    below_s: int = 0
    held: frozenset[str] = frozenset()


class FaultyWorkers(FakeWorkers):
    """Workers that may fail every call although they report, or lose a copy after they have confirmed it.

    failing  hosts whose calls fail
    lossy    hosts that lose each new copy at once, and report that a few seconds later
    """

    def __init__(self, cluster: Harness) -> None:
        super().__init__(cluster)
        self.failing: set[str] = set()
        self.lossy: set[str] = set()
        self.unreported: list[tuple[int, str, int]] = []  # when, host, block

    async def copy(self, target: Any, source: Any, block_id: int, length_bytes: int) -> None:
        had = block_id in self.by_host[target.host].blocks
        if not had and source.host in self.failing:
            raise Unavailable(f"{source.host} does not send blocks.")
        await super().copy(target, source, block_id, length_bytes)
        if not had and target.host in self.lossy:
            self.lose(target.host, block_id, 3)

    def _answering(self, address: Any) -> Any:
        if address.host in self.failing:
            raise Unavailable(f"{address.host} fails.")
        return super()._answering(address)

    def lose(self, host: str, block_id: int, after_s: int) -> None:
        """Delete a copy; the master learns of it later."""
        del self.by_host[host].blocks[block_id]
        self.unreported.append((self.cluster.clock.ms + after_s * SECOND_MS, host, block_id))

    def report(self) -> None:
        """Report the copies that were lost some time ago."""
        now_ms = self.cluster.clock.ms
        due = [one for one in self.unreported if one[0] <= now_ms]
        self.unreported = [one for one in self.unreported if one[0] > now_ms]
        for _, host, block_id in due:
            worker = self.by_host[host]
            if worker.is_alive and block_id not in worker.blocks:
                self.registry.heartbeat(worker.id, Heartbeat(removed=(block_id,)), now_ms)


class Model:
    """The files and their wishes, and one random change after the other."""

    def __init__(self, seed: int, cluster: Harness) -> None:
        self.random = random.Random(seed)
        self.cluster = cluster
        self.workers = FaultyWorkers(cluster)
        self.files: dict[str, File] = {}
        self.made_count = 0
        self.happened: list[str] = []

    async def begin(self) -> None:
        await self.workers.join(*HOSTS)
        for _ in range(6):
            await self.create()

    def note(self, what: str) -> None:
        self.happened.append(f"{len(self.happened)}: {self.cluster.clock.ms // SECOND_MS} s: {what}")

    async def create(self) -> None:
        self.made_count += 1
        path = f"/f{self.made_count}"
        if self.random.random() < 0.4:
            info = await self.cluster.through_file(path)
            self.files[path] = File(path, info.blockIds[0], is_stored=True)
        else:
            able = [host for host in HOSTS if self.can_take(host)]
            if not able:
                return
            block = await self.workers.file(path, [self.random.choice(able)])
            self.files[path] = File(path, block, is_stored=False)
        self.note(f"{path} created on {self.real_holders(self.files[path].block)}")

    def can_take(self, host: str) -> bool:
        worker = self.workers.by_host[host]
        return worker.is_alive and not worker.is_full and host not in self.workers.failing | self.workers.lossy

    def real_holders(self, block: int) -> set[str]:
        """Return the hosts whose disks have a block, dead ones included."""
        return {host for host, worker in self.workers.by_host.items() if block in worker.blocks}

    def is_spare(self, host: str, block: int) -> bool:
        """Return whether the loss of this copy leaves one on a living worker."""
        return bool(self.workers.holders(block) - {host})

    # --- changes -----------------------------------------------------------------------------------------------------

    async def change(self) -> None:
        acts = [self.die, self.restart, self.fill, self.fail, self.lose, self.want, self.want, self.replace]
        await self.random.choice(acts)()

    async def die(self) -> None:
        host = self.random.choice(HOSTS)
        worker = self.workers.by_host[host]
        if not worker.is_alive or sum(one.is_alive for one in self.workers.by_host.values()) <= LEAST_MAX:
            return
        worker.is_alive = False
        if self.random.random() < 0.5:
            self.workers.registry.leave(self.workers.registry.live(worker.id))
            self.note(f"{host} stopped")
        else:
            self.note(f"{host} died")

    async def restart(self) -> None:
        host = self.random.choice(HOSTS)
        worker = self.workers.by_host[host]
        if self.random.random() < 0.3 and all(self.is_spare(host, block) for block in worker.blocks):
            worker.blocks.clear()
            self.note(f"{host} lost its disk")
        worker.is_full = False
        await self.workers.join(host)
        self.note(f"{host} registered with {len(worker.blocks)} blocks")

    async def fill(self) -> None:
        host = self.random.choice(HOSTS)
        worker = self.workers.by_host[host]
        worker.is_full = not worker.is_full
        self.note(f"{host} is {'full' if worker.is_full else 'no longer full'}")

    async def fail(self) -> None:
        kind = self.random.choice([self.workers.failing, self.workers.lossy])
        if kind:
            self.note(f"{sorted(kind)} work again")
            kind.clear()
        else:
            kind.add(self.random.choice(HOSTS))
            self.note(f"{sorted(kind)} {'fail' if kind is self.workers.failing else 'lose copies'}")

    async def lose(self) -> None:
        file = self.random.choice(list(self.files.values()))
        for host in sorted(self.workers.holders(file.block)):
            if self.is_spare(host, file.block):
                self.workers.lose(host, file.block, self.random.randrange(10))
                self.note(f"{host} lost {file.path}")
                return

    async def want(self) -> None:
        file = self.random.choice(list(self.files.values()))
        file.least = self.random.randint(0, LEAST_MAX)
        file.most = self.random.choice([-1, max(1, file.least), file.least + 1])
        file.below_s = 0
        await self.cluster.set(file.path, replicationMin=file.least, replicationMax=file.most)
        self.note(f"{file.path} wants {file.least} to {file.most}")

    async def replace(self) -> None:
        path = self.random.choice(list(self.files))
        await self.cluster.delete(path)
        del self.files[path]
        self.note(f"{path} deleted")
        await self.create()

    # --- promises ----------------------------------------------------------------------------------------------------

    def check(self) -> None:
        for file in self.files.values():
            real = self.real_holders(file.block)
            assert real or file.is_stored, f"{file.path} is gone"
            held = frozenset(self.workers.holders(file.block))
            sources = held - self.workers.failing
            able = held | {host for host in HOSTS if self.can_take(host)}
            can_be_mended = len(able) >= file.least and (sources or (file.is_stored and not held))
            if len(held) >= file.least or not can_be_mended or file.held - held:
                file.below_s = 0
            else:
                file.below_s += 1
            file.held = held
            assert file.below_s <= BELOW_MAX_S, (
                f"{file.path} has had {len(held)} of {file.least} copies for {file.below_s} s, on {sorted(held)}; "
                f"{sorted(able)} could have it"
            )


@pytest.mark.parametrize("seed", range(1, SEEDS + 1))
async def test_copies_follow_the_model(seed: int, monkeypatch: pytest.MonkeyPatch) -> None:
    """A rare sequence of faults would leave a file with one copy, until that worker fails as well."""
    monkeypatch.setattr(replication, "REPORT_TIMEOUT_S", 0.0)
    monkeypatch.setattr(replication, "REPORT_LOOK_S", 0.0)
    async with Disk().master() as cluster:
        model = Model(seed, cluster)
        await model.begin()
        try:
            for _ in range(SECONDS):
                if model.random.random() < 0.1:
                    await model.change()
                await model.workers.pass_time(1)
                model.workers.report()
                model.check()
        except BaseException:
            print(f"seed {seed}:", *model.happened, *(f"  {file}" for file in model.files.values()), sep="\n")
            raise
