"""Workers for tests of replication: they answer calls of the master, fail, die and return."""

from __future__ import annotations

from typing import Any

from msgspec import Struct, field

from pyalluxio.errors import OutOfSpace, UfsError, Unavailable
from pyalluxio.master.blocks.workers import Heartbeat, WorkerRegistry
from pyalluxio.master.replication.replication import Replication
from tests.support.master.master_harness import Harness

SECOND_MS = 1_000


class FakeWorker(Struct):
    """What a worker really has, whatever the master believes; block id -> medium."""

    id: int
    blocks: dict[int, str] = field(default_factory=dict)
    is_alive: bool = True
    is_full: bool = False


class FakeWorkers:
    """All workers by host; each copy, load, move and removal is in `made`."""

    def __init__(self, cluster: Harness) -> None:
        self.cluster = cluster
        self.by_host: dict[str, FakeWorker] = {}
        self.made: list[tuple[str, ...]] = []
        self.is_storage_up = True
        self.replication = Replication(cluster.master.file_system, cluster.master.block_master, self, 60 * SECOND_MS)
        cluster.master.replication = self.replication

    @property
    def registry(self) -> WorkerRegistry:
        return self.cluster.master.block_master.registry

    async def join(self, *hosts: str) -> list[int]:
        """Let workers register with the blocks that they have."""
        for host in hosts:
            worker = self.by_host.setdefault(host, FakeWorker(0))
            worker.id = await self.cluster.worker(host, list(worker.blocks))
            worker.is_alive = True
        return [self.by_host[host].id for host in hosts]

    async def file(self, path: str, hosts: list[str], **options: Any) -> int:
        """Make a file of one block that only these workers have; return the id of the block."""
        info = await self.cluster.cached_file(path, [self.by_host[host].id for host in hosts], **options)
        for host in hosts:
            self.by_host[host].blocks[info.blockIds[0]] = "MEM"
        return int(info.blockIds[0])

    def holders(self, block_id: int) -> set[str]:
        """Return the living workers that really have a block."""
        return {host for host, worker in self.by_host.items() if worker.is_alive and block_id in worker.blocks}

    async def pass_time(self, seconds: int) -> None:
        """Let time pass second by second, with heartbeats of the living, and the looks of the master."""
        for _ in range(seconds):
            self.cluster.clock.ms += SECOND_MS
            for worker in self.by_host.values():
                if worker.is_alive:
                    self.registry.heartbeat(worker.id, Heartbeat(), self.cluster.clock.ms)
            await self.replication.look()
            await self.replication.finish()

    # --- the calls of the master -----------------------------------------------------------------------------------

    async def copy(self, target: Any, source: Any, block_id: int, length_bytes: int) -> None:
        worker = self._answering(target)
        if block_id in worker.blocks:
            return
        if block_id not in self._answering(source).blocks:
            raise Unavailable(f"{source.host} does not have block {block_id}.")
        self._take(worker, block_id)
        self.made.append(("copy", source.host, target.host))

    async def load(self, target: Any, block: Any) -> None:
        worker = self._answering(target)
        self.made.append(("load", target.host, block.ufs_path))
        if not self.is_storage_up:
            raise UfsError("The storage is down.")
        self._take(worker, block.block_id)

    async def move(self, target: Any, block_id: int, medium: str) -> None:
        worker = self._answering(target)
        worker.blocks[block_id] = medium
        self.registry.commit_block(worker.id, block_id, "MEM", medium, 0, self.cluster.clock.ms)
        self.made.append(("move", target.host, medium))

    async def remove(self, target: Any, block_id: int) -> None:
        worker = self._answering(target)
        worker.blocks.pop(block_id, None)
        self.registry.heartbeat(worker.id, Heartbeat(removed=(block_id,)), self.cluster.clock.ms)
        self.made.append(("remove", target.host))

    async def close(self) -> None:
        pass

    def _answering(self, address: Any) -> FakeWorker:
        worker = self.by_host[address.host]
        if not worker.is_alive:
            raise Unavailable(f"{address.host} does not answer.")
        return worker

    def _take(self, worker: FakeWorker, block_id: int) -> None:
        if worker.is_full:
            raise OutOfSpace("All space is pinned.")
        worker.blocks[block_id] = "MEM"
        self.registry.commit_block(worker.id, block_id, "MEM", "MEM", 0, self.cluster.clock.ms)
