"""Returns tickets to the leader in batches, and caches the content that was fetched with them (`hits/misses.py`).

The leader's reply has the ids of the blocks. Only then is a read counted, and its content admitted or not. So no block
lacks an inode, and a refused or lost report costs no more than another fetch.
"""

from __future__ import annotations

import asyncio
import logging
from functools import partial
from typing import Any, NamedTuple

from pyalluxio.errors import AlluxioError
from pyalluxio.ids import BlockId
from pyalluxio.obs.request_id import count_for
from pyalluxio.retry import now_s
from pyalluxio.shielding import wait_for_event
from pyalluxio.wire.blocks.read_frames import NO_CACHE
from pyalluxio.wire.gen import lease_pb2 as pb
from pyalluxio.wire.leases import TICKETS_PER_CALL, Standing
from pyalluxio.worker import metrics as counters
from pyalluxio.worker.leases.renewals import Renewals
from pyalluxio.worker.leases.table import LeaseTable
from pyalluxio.worker.ufs.budget import Use
from pyalluxio.worker.ufs.fetches import Fetches
from pyalluxio.worker.ufs.late_objects import LateObject
from pyalluxio.worker.ufs.stored_ranges import StoredBlock

log = logging.getLogger(__name__)

GATHER_S, GATHER_BYTES = 0.1, 8 << 20  # unless somebody waits
BUSY_PAUSE_S, BUSY_FOR_S = 0.02, 5.0


class Arrival(NamedTuple):
    """What became of a ticket.

    report      a serialized FetchedObject
    content     the object, or the first bytes of a longer one; empty if there was no room for it
    begin, end  the part that its reader gets
    """

    report: bytes
    holder: int
    user: str
    mount_uri: str
    content: bytes
    begin: int
    end: int


class _Object:
    """An arrival until its adoption; `status` is serialized."""

    def __init__(self, arrival: Arrival) -> None:
        self.arrival, self.report = arrival, pb.FetchedObject.FromString(arrival.report)
        self.arrived_s, self.has_ended, self.status = now_s(), asyncio.Event(), b""


class Arrivals:
    """`run` it in the main process. The leader bounds the number of tickets, and the budget their content."""

    def __init__(self, table: LeaseTable, renewals: Renewals, fetches: Fetches) -> None:
        self._table = table
        self._renewals = renewals
        self._fetches = fetches
        self._arrived: list[_Object] = []
        self._arrived_bytes = 0
        self._has_arrivals, self._is_due = asyncio.Event(), renewals.are_tickets_due

    def add(self, arrival: Arrival) -> _Object:
        has_room = self._fetches.budget.take(Use.SMALL_OBJECT, len(arrival.content))
        new = _Object(arrival if has_room else arrival._replace(content=b""))
        self._fetches.unnamed[new.report.ticket.ufsPath] = partial(self._until_adopted, new)
        self._queue(new)
        return new

    async def adopt(self, arrival: Arrival) -> bytes:
        await self._until_adopted(new := self.add(arrival))
        return new.status

    async def _until_adopted(self, new: _Object) -> None:
        self._is_due.set()
        await new.has_ended.wait()

    def _queue(self, new: _Object) -> None:
        self._arrived.append(new)
        self._arrived_bytes += len(new.arrival.content)
        self._has_arrivals.set()
        ticket, is_full = (
            new.report.ticket,
            len(self._arrived) >= TICKETS_PER_CALL or self._arrived_bytes >= GATHER_BYTES,
        )
        standing = Standing(new.arrival.holder, ticket.leadership, ticket.number)
        if is_full or new.report.wantsStatus or not self._table.honours(standing):
            self._is_due.set()

    async def run(self) -> None:
        """Report until cancelled. One call is under way at a time, so that waiting readers share the next commit."""
        while await self._has_arrivals.wait():
            if not self._is_due.is_set():
                await wait_for_event(self._is_due, GATHER_S)
            batch, self._arrived = self._arrived[:TICKETS_PER_CALL], self._arrived[TICKETS_PER_CALL:]
            if not self._arrived:
                self._arrived_bytes = 0
                self._has_arrivals.clear()
                self._is_due.clear()
            if batch:
                await self._report(batch)

    async def _report(self, batch: list[_Object]) -> None:
        try:
            adoptions = (await self._renewals.adopt(pb.AdoptRequest(objects=[new.report for new in batch]))).adoptions
        except AlluxioError as error:
            log.debug("%d files were read without caching them: %s", len(batch), error)
            batch, self._arrived = batch + self._arrived, []
            adoptions = [pb.Adoption()] * len(batch)
        self._fetches.blocks.count_hits()
        for new, adoption in zip(batch, adoptions, strict=True):
            if adoption.isBusy and now_s() < new.arrived_s + BUSY_FOR_S:
                asyncio.get_running_loop().call_later(BUSY_PAUSE_S, self._queue, new)
                continue
            new.status = adoption.status.SerializeToString()
            new.has_ended.set()
            self._fetches.unnamed.pop(new.report.ticket.ufsPath, None)
            self._fetches.budget.give_back(Use.SMALL_OBJECT, len(new.arrival.content))
            if new.report.found.lengthBytes:
                await self._keep(new.arrival, new.report, adoption)

    async def _keep(self, arrival: Arrival, report: Any, adoption: Any) -> None:
        """Do what a read by the id of the block does. Content that was not read as a whole waits for its reader."""
        fetches, ticket, block_id, length = (
            self._fetches,
            report.ticket,
            BlockId(adoption.blockId),
            report.found.lengthBytes,
        )
        count_for(arrival.user)
        if 0 < len(arrival.content) < length and report.found.contentHash:
            late = LateObject(arrival.content, report.found.contentHash, length, report.found.isHashOpaque)
            count = partial(fetches.metrics.count_fetch, block_id, mount_uri=arrival.mount_uri, user=arrival.user)
            fetches.ufs_blocks.late.add((ticket.mountId, ticket.ufsPath), late, count)
            return
        fetches.metrics.add(counters.BLOCKS_READ_UFS, length <= ticket.lengthMax)
        fetches.metrics.count_fetch(block_id, min(length, ticket.lengthMax), arrival.mount_uri)
        block = StoredBlock(block_id, ticket.mountId, ticket.ufsPath, 0, length)
        fetch = fetches.hold(block, arrival.content) if adoption.isWanted and len(arrival.content) == length else None
        begin, end, may_cache = arrival.begin, arrival.end, not report.question.flags & NO_CACHE
        if begin < end and (adoption.status.info or not report.wantsStatus):
            fetches.metrics.count_read(block_id, length, begin, 0, end - begin)
            if fetch is not None:
                fetches.blocks.store.note_read(
                    block_id, length, begin, end, may_cache=may_cache, user=arrival.user, ufs_path=ticket.ufsPath
                )
                await (await fetch.read(begin, end, may_cache=may_cache)).close()
        if fetch is not None:
            fetch.leave()
