"""A worker's disk fails at a random time and returns with its blocks, while workers and masters restart."""

from __future__ import annotations

import asyncio
import os
import random

import pytest

from pyalluxio.master.blocks.workers import WorkerRegistry
from pyalluxio.master.rpc.block_service import BlockMasterWorkerService
from tests.sim.checker import Violation
from tests.sim.cluster import system
from tests.sim.cluster.cluster import SETTLED, TROUBLE_S, Cluster, main
from tests.support.scale import IS_FULL

FRESH = random.sample(range(1 << 30), int(os.environ.get("SEEDS", "0")))


class AbsentDisk(Cluster):
    """It is back within the worker timeout, unless it is the only disk of the cluster."""

    module = "tests.sim.cluster.test_absent_disks"
    operations = {"write_whole": 10, "write_stream": 3, "read_whole": 4, "delete": 1}  # noqa: RUF012
    worker_counts = (1, 2)
    only_disk_s = (12, 70)

    @staticmethod
    def fault_kinds(rng):
        return rng.sample(["slow_bucket", "restart_worker", "kill_some_worker", "kill_some_master"], 1)

    async def _make_trouble(self):
        await asyncio.gather(super()._make_trouble(), self._remove_disk(self.chance("absence")))

    async def _remove_disk(self, rng):
        await asyncio.sleep(rng.uniform(0.2, 0.8) * TROUBLE_S)
        workers = list(self.workers.values())
        self.faults.remove_disk(rng.choice(workers), rng.choice(self.only_disk_s) if len(workers) == 1 else 12)


class OlderMasters(AbsentDisk):
    """As in 0.5, they only wait for workers that have stopped. `OLDER=1` replays its seeds."""

    only_disk_s = (12,)
    admits_it = True

    def run(self):
        notify, may_return = BlockMasterWorkerService.notify_worker_id, WorkerRegistry.may_return

        async def notify_worker_id(service, request, call):
            request.hasNoDisk &= not self.admits_it
            return await notify(service, request, call)

        def ignoring_disks(registry, now_ms):
            for worker in registry._workers.values():
                worker.disk_failed_ms, worker.lost_storage = None, {}
            return may_return(registry, now_ms)

        with system.changed(
            (BlockMasterWorkerService, "notify_worker_id", notify_worker_id),
            (WorkerRegistry, "may_return", ignoring_disks),
        ):
            super().run()


@pytest.mark.parametrize("kind", [AbsentDisk, OlderMasters])
@pytest.mark.parametrize("seed", FRESH or (range(1, 7) if IS_FULL else (1, 4)))
def test_no_file_is_lost_with_a_disk_that_returns(kind, seed):
    (cluster := kind(seed)).run()
    assert cluster.checker.seen[SETTLED]


@pytest.mark.full
def test_a_leader_that_does_not_wait_for_the_disk_is_found(monkeypatch):
    monkeypatch.setattr(OlderMasters, "admits_it", False)
    with pytest.raises(Violation, match="is LOST, although"):
        for seed in range(3, 11):
            OlderMasters(seed).run()


if __name__ == "__main__":
    main(OlderMasters if os.environ.get("OLDER") else AbsentDisk)
