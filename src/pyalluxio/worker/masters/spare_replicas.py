"""Spare replicas: further copies of a block, which only make reading faster, and are therefore evicted first.

Rule 1: a worker that finds one of its blocks hot asks the next worker in the block's order to copy it. So a block gains
        one replica in each period, until its readers are spread thinly enough, or its file allows no more.
Rule 2: a spare replica that turns out to be the last one becomes an ordinary block. Workers ask the master about their
        spare replicas in turn, since the others may have been evicted, or lost with their workers.
Rule 3: an object that this worker owns gets an inode before it gets a replica.
Rule 4: a group of workers (`client/worker_groups.py`) shares one network and one page cache, so other hosts come first.
        It gets further replicas only of small blocks, whose hits are limited by the core of their worker.

`rpc/cache_requests.py` makes the copies, including those for readers on a worker's host.
"""

from __future__ import annotations

import asyncio
import logging
from collections import OrderedDict
from collections.abc import Awaitable, Callable, Collection, Sequence
from itertools import islice
from typing import TYPE_CHECKING

from pyalluxio.client.ownership import ranked
from pyalluxio.client.worker_groups import at_sites_of
from pyalluxio.errors import AlluxioError
from pyalluxio.ids import BlockId
from pyalluxio.runtime.bounded_map import BoundedMap
from pyalluxio.wire.blocks.read_frames import DATA_BYTES_MAX
from pyalluxio.wire.blocks.small_blocks import WORKER
from pyalluxio.wire.gen import block_worker_pb2 as pb
from pyalluxio.wire.methods import method
from pyalluxio.worker.store import BlockStore, Role
from pyalluxio.worker.store.heat import Heat

if TYPE_CHECKING:
    from pyalluxio.client.file_info import WorkerAddress, WorkerInfo
    from pyalluxio.worker.masters.peers import Peers

log = logging.getLogger(__name__)

PERIOD_S = 5.0
CHECKED_TOGETHER = 2_000
REQUEST_TIMEOUT_S = 2.0
EVICTED_MAX = 16_384


class SpareReplicas:
    """Run `run` while the worker serves.

    heat           None if hot blocks get no replicas
    require_inode  see `OwnFiles`
    """

    def __init__(
        self, store: BlockStore, peers: Peers, hot_bytes_per_s: int, require_inode: Callable[[BlockId], Awaitable[None]]
    ) -> None:
        self.require_inode = require_inode
        self._store = store
        self._peers = peers
        self.heat = Heat(int(hot_bytes_per_s * PERIOD_S)) if hot_bytes_per_s > 0 else None
        # The one that was checked longest ago comes first. An evicted one is dropped at its turn.
        self._spare: OrderedDict[BlockId, None] = OrderedDict()
        self._evicted: BoundedMap[BlockId, None] = BoundedMap(EVICTED_MAX)

    def was_spare(self, block_id: BlockId) -> bool:
        """Return whether a block is a spare replica, or was one when it was recently evicted."""
        return block_id in self._spare or block_id in self._evicted

    def forget(self, block_id: BlockId) -> None:
        """Note that an evicted spare replica was the last one, so that the block is like any other cold one."""
        self._spare.pop(block_id, None)
        self._evicted.pop(block_id, None)

    def note_spare(self, block_id: BlockId) -> None:
        """Note a spare replica that the master knows of."""
        self._spare[block_id] = None
        if len(self._spare) > 2 * self._store.block_count + CHECKED_TOGETHER:
            self._spare = OrderedDict.fromkeys(filter(self._is_spare, self._spare))

    async def run(self) -> None:
        while True:
            await asyncio.sleep(PERIOD_S)
            hot = {} if self.heat is None else self.heat.end_period()
            results = await asyncio.gather(
                self.keep_last_replicas(),
                *(self.spread(BlockId(block_id), length_bytes) for block_id, length_bytes in hot.items()),
                return_exceptions=True,
            )
            for error in filter(None, results):
                if not isinstance(error, AlluxioError | TimeoutError):
                    raise error
                log.info("A step for spare replicas is left to the next period: %r", error)

    async def spread(self, block_id: BlockId, length_bytes: int) -> None:
        """Ask one more worker for a replica of a hot block. Raises the error of the master or of that worker."""
        peers = self._peers
        await peers.refresh()
        own = next(filter(peers.is_own, peers.workers), None)
        if own is None or self._store.committed(block_id) is None:
            return
        if not _candidates(peers.workers, {own.address}, length_bytes):
            return
        await self.require_inode(block_id)
        holders = {own.address, *await peers.holders(block_id)}
        others = _candidates(peers.workers, holders, length_bytes)
        if not others or 0 <= await peers.replicas_max(block_id) <= len(holders):
            return
        request = pb.CacheRequest(block_id=block_id, length=length_bytes, isHot=True)
        request.source_host, request.source_port = own.address.container_host or own.address.host, own.address.data_port
        setattr(request, "async", True)
        first, *rest = ranked(block_id, others)[:2]
        try:
            await self._request(first, request)
        except (AlluxioError, TimeoutError):
            if not rest:
                raise
            await self._request(rest[0], request)  # a dead worker counts as live for minutes

    async def _request(self, worker: WorkerInfo, request: pb.CacheRequest) -> None:
        async with asyncio.timeout(REQUEST_TIMEOUT_S):
            await self._peers.channel(worker.address).unary(method(WORKER, "Cache"), request, REQUEST_TIMEOUT_S)

    async def keep_last_replicas(self) -> None:
        """Check the next spare replicas, and make the last ones ordinary blocks. Raises the master's error."""
        block_ids = []
        for block_id in list(islice(self._spare, CHECKED_TOGETHER)):
            if self._is_spare(block_id):
                block_ids.append(block_id)
            else:
                del self._spare[block_id]
                if self._store.committed(block_id) is None:
                    self._evicted[block_id] = None
        if not block_ids:
            return
        for block_id, count in zip(block_ids, await self._peers.replica_counts(block_ids), strict=False):
            self._spare.pop(block_id, None)
            # With 0, the master is new and has not heard of this replica yet, or the block was deleted.
            if count != 1:
                self._spare[block_id] = None
            elif self._is_spare(block_id):
                self._store.assign_role(block_id, Role.KEPT)

    def _is_spare(self, block_id: BlockId) -> bool:
        block = self._store.committed(block_id)
        return block is not None and block.role is Role.REPLICA


def _candidates(
    workers: Sequence[WorkerInfo], holders: Collection[WorkerAddress], length_bytes: int
) -> list[WorkerInfo]:
    """Return the workers that may get the next replica of a block."""
    able = [one for one in workers if one.address not in holders and one.capacity_bytes >= length_bytes]
    served = at_sites_of(holders, able)
    elsewhere = [one for one in able if one.address not in served]
    return elsewhere if elsewhere or length_bytes > DATA_BYTES_MAX else able
