"""A real master and the real lease tables of workers in one process, on one clock that only the test moves."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Iterable
from contextlib import AsyncExitStack, asynccontextmanager
from typing import Any
from unittest.mock import patch

from pyalluxio.errors import Unavailable
from pyalluxio.master.leases import supply
from pyalluxio.master.rpc.files.lease_service import LeaseService
from pyalluxio.wire.auth.sasl import Identity
from pyalluxio.wire.blocks.read_frames import OPENS
from pyalluxio.wire.gen.file_system_master_pb2 import FileInfo
from pyalluxio.wire.methods import Method
from pyalluxio.wire.server.handlers import Call
from pyalluxio.worker.disk.saved_folder import SavedFolder
from pyalluxio.worker.leases import renewals, table, tenure
from pyalluxio.worker.leases.catalog import Catalog
from pyalluxio.worker.store import BlockStore, DirectorySpec
from tests.support.master.master_harness import OWNER, Disk, Harness
from tests.support.waiting import until


def new_catalog() -> Catalog:
    return Catalog(BlockStore([DirectorySpec(0, "MEM", "MEM", 1 << 30)]))


class Holder:
    """A worker without blocks of its own. While it `is_cut_off`, requests and replies get lost."""

    def __init__(self, cluster: Harness, worker_id: int, size_bytes: int) -> None:
        self.id = worker_id
        self.is_cut_off = False
        self.loses_statuses = False  # the replies that have some
        self.table = table.LeaseTable()
        self.turn_to(cluster)
        self.renewals = renewals.Renewals(self.table, new_catalog(), self._call)
        self.renewals.open(size_bytes)
        self._task = asyncio.create_task(self.renewals.run(lambda: worker_id))

    def turn_to(self, cluster: Harness) -> None:
        master = cluster.master
        self._service = LeaseService(
            master.conf, master.file_system, master.metadata, master.recalls, master.leases, master.news, None
        )

    async def _call(self, rpc: Method, request: Any, timeout_s: float) -> Any:
        await asyncio.sleep(0)
        if not self.is_cut_off:
            reply = await getattr(self._service, rpc.snake_name)(request, Call(Identity(OWNER, OWNER)))
        if self.is_cut_off or (self.loses_statuses and getattr(reply, "statuses", ())):
            raise Unavailable("The worker is cut off.")
        return reply

    async def stop(self, folder: SavedFolder | None = None) -> None:
        self._task.cancel()
        await asyncio.wait([self._task])
        await self.renewals.close(folder)
        self.renewals.catalog.close()
        assert self._task.cancelled(), self._task.result()

    async def start_again(self, folder: SavedFolder, name: str = "") -> None:
        """Start with a saved table, and wait for the first renewal."""
        self.renewals, self.is_cut_off = renewals.Renewals(self.table, new_catalog(), self._call), False
        await self.renewals.open_saved(1 << 26, folder)
        self.renewals.identify(name)
        self._task = asyncio.create_task(self.renewals.run(lambda: self.id))
        await until(lambda: self.renewals._tenure.until_s > 0)

    def find(self, path: str, user: str = OWNER, flags: int = OPENS, **terms: Any) -> Any:
        """Return the FileInfo with which this worker answers, or None."""
        leased = self.table.find(path.encode(), Identity(user, user, **terms), flags)
        return None if leased is None else FileInfo.FromString(leased.status)

    async def read(self, paths: Iterable[str], /, user: str = OWNER, flags: int = OPENS, **terms: Any) -> None:
        """Ask for paths until all are answered."""
        await until(lambda: None not in [self.find(path, user, flags, **terms) for path in paths], what="a lease")


@asynccontextmanager
async def leasing(disk: Disk, count: int = 1, size_bytes: int = 1 << 26) -> AsyncIterator[tuple[Harness, list[Holder]]]:
    """Run a master and some workers."""
    async with AsyncExitStack() as stack:
        for module in (table, renewals):
            stack.enter_context(patch.object(module, "boot_time_s", disk.clock.monotonic_s))
        # The clock stands still, so nothing may wait for a later report. The rest only saves time.
        stack.enter_context(patch.object(renewals, "REPORT_S", 0))
        for module, name in ((tenure, "WAIT_S"), (table, "NOTE_HITS_S"), (supply, "COLLECT_S")):
            stack.enter_context(patch.object(module, name, 0.05))
        cluster = await stack.enter_async_context(disk.master())
        holders = []
        for number in range(count):
            worker = cluster.master.block_master.registry.worker(await cluster.worker(f"w{number}"))
            assert worker is not None
            worker.holds_leases = True
            holders.append(Holder(cluster, worker.id, size_bytes))
            stack.push_async_callback(holders[-1].stop)
        await until(lambda: len(cluster.master.leases.outboxes) == count)
        yield cluster, holders
