"""A read waits for the worker with an only copy, which is paused until the master has given it up."""

from __future__ import annotations

import pytest

from tests.sim.cluster import system
from tests.sim.cluster.checker import DataChecker
from tests.sim.cluster.cluster import Cluster
from tests.sim.cluster.workload import Client


class PausedHolder(Cluster):
    master_counts, worker_counts, quotas = (1,), (2,), (8_000_000,)

    def __init__(self, seed, pause_s):
        super().__init__(seed)
        self.pause_s, self.written, self.read = pause_s, self.rng.randbytes(3 * self.block_bytes), b""

    async def _prepare(self, admin):
        """There are no other files."""

    async def _settle(self):
        """The history does not know the file."""

    async def _make_trouble(self):
        client = Client(self, "reader", "reader", self.chance("reader"))
        await client.process.spawn(self._guard(self._read(client), "reader"))

    async def _read(self, client):
        await client.connect()
        await client.fs.write_bytes("/f", self.written, write_type="MUST_CACHE")
        async with await client.fs.open_file("/f") as file:
            for host in {location.address.host for block in file.status.blocks for location in block.locations}:
                self.workers[host].process.pause(self.pause_s)
            self.read = await file.read()


@pytest.mark.parametrize("pause_s", [20, 61, 63])
def test_the_read_goes_on_when_the_worker_returns(pause_s):
    """It had learned meanwhile that the file was lost, and so failed at the next block."""
    with system.changed((DataChecker, "_check_loss", lambda *_, **__: None)):  # the master is right to call it lost
        (cluster := PausedHolder(2, pause_s)).run()
    assert cluster.read == cluster.written
