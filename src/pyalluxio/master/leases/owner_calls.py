"""The leader's calls to the workers that own objects.

A call waits as long as its worker may answer readers: until the lease has run out. A busy worker renews it, so it is
waited for. A caller that then shows the bucket's word has to use `go_on_without`.
"""

from __future__ import annotations

import asyncio
import logging
import math
from collections.abc import Iterable
from typing import TypeVar

from pyalluxio.concurrency.retry import now_s
from pyalluxio.concurrency.shielding import quiet_task
from pyalluxio.errors import AlluxioError
from pyalluxio.master.blocks.worker_facts import WorkerState
from pyalluxio.master.blocks.workers import WorkerRegistry
from pyalluxio.master.leases.ledger import HOLDERS_MAX, Ledger, Recall
from pyalluxio.master.leases.loans import Claim, Loans
from pyalluxio.master.leases.recalls import Recalls
from pyalluxio.master.leases.supply import Supply
from pyalluxio.runtime.bounded_map import BoundedMap
from pyalluxio.wire.client.channel import Channel, ChannelOptions
from pyalluxio.wire.gen import lease_pb2 as pb
from pyalluxio.wire.lease_calls import Reply, Rpc
from pyalluxio.wire.leases import FOLDER_BITS, OWNERS, TREES_MAX
from pyalluxio.wire.methods import method

log = logging.getLogger(__name__)

TIMEOUT_S = 10.0
CHECK_S = 0.25
AVOIDED_S = 30.0  # after a timeout, as behind a firewall that lets only the worker call
UNREGISTERED_S = 0.5  # a worker may renew its lease before it has registered
_POLL_S = 0.02

# Each names the holder that it is for.
Request = TypeVar("Request", bound=pb.HandOverRequest | pb.Page | pb.ObjectsRequest | pb.FolderSumsRequest)


class OwnerCalls:
    """Keeps one connection for each worker; `close` it."""

    def __init__(self, recalls: Recalls, supply: Supply, registry: WorkerRegistry, options: ChannelOptions) -> None:
        self._recalls = recalls
        self._supply = supply
        self._registry = registry
        self._options = options
        self._channels: dict[str, Channel] = {}
        self._avoided_s: BoundedMap[int, float] = BoundedMap(HOLDERS_MAX)

    async def call_all(self, rpc: Rpc[Request, Reply], requests: Iterable[Request]) -> list[Reply]:
        """Call several holders at once, and return the replies of those that answer."""
        replies = await asyncio.gather(*(self.call(rpc, request) for request in requests))
        return [reply for reply in replies if reply is not None]

    async def call(self, rpc: Rpc[Request, Reply], request: Request) -> Reply | None:
        """Return the reply of a request's holder; None if that fails, falls silent or ends."""
        holder = request.holder
        ledger = self._recalls.ledger
        if not self._may_answer(holder) or self._is_avoided(holder):
            return None
        loans = ledger.loans.get(holder)
        number = loans.next_number() if loans else 0
        sending = quiet_task(self._send(holder, rpc, request))
        try:
            while not (await asyncio.wait((sending,), timeout=CHECK_S))[0]:
                if not self._may_answer(holder):
                    return None
                if self._recalls.quiet_s(holder) >= CHECK_S:
                    self._recalls.expect_sign_of_life(holder)
        finally:
            sending.cancel()
        if holder not in self._recalls.ledger.holders:
            return None
        if (reply := sending.result()) is None:
            self._recalls.expect_sign_of_life(holder)
        elif isinstance(reply, pb.OwnerResponse):
            _note_given_back(reply, ledger, loans, number)
        return reply

    async def go_on_without(self, holder: int, top: str) -> None:
        """Claim a tree after a failed call. Only a timeout leaves a worker alive: that of a refused call has ended."""
        await self._recalls.go_on_without(holder, top, is_alive=self._is_avoided(holder))

    def _is_avoided(self, holder: int) -> bool:
        return now_s() < self._avoided_s.get(holder, 0.0)

    def answering_holder(self, path: str) -> int:
        """Return the holder of a path's present worker; 0 if that has ended, or owes a sign of life."""
        outbox = self._supply.outboxes.get(self._supply.owners.of(path))
        if outbox is None or not self._may_answer(outbox.holder):
            return 0
        return outbox.holder if self._recalls.ledger.holders[outbox.holder].asked_s == math.inf else 0

    def _may_answer(self, holder: int) -> bool:
        ledger = self._recalls.ledger
        return holder in ledger.holders and holder not in ledger.parked and not self._recalls.is_silent(holder)

    async def _send(self, holder: int, rpc: Rpc[Request, Reply], request: Request) -> Reply | None:
        while holder not in self._supply.worker_ids:  # noqa: ASYNC110 - a new leader learns that from its first renewal
            await asyncio.sleep(_POLL_S)
        until_s = now_s() + UNREGISTERED_S
        while (worker := self._registry.worker(self._supply.worker_ids.get(holder, 0))) is None:
            if now_s() >= until_s:
                return None
            await asyncio.sleep(_POLL_S)
        address = f"{worker.address.host}:{worker.address.rpc_port}"
        if address not in self._channels:
            known = {f"{one.address.host}:{one.address.rpc_port}" for one in self._registry.in_state(WorkerState.LIVE)}
            for gone in self._channels.keys() - known:
                quiet_task(self._channels.pop(gone).close())
            self._channels[address] = Channel(address, self._options)
        try:
            async with asyncio.timeout(TIMEOUT_S):
                reply: Reply = await self._channels[address].unary(method(OWNERS, rpc), request, TIMEOUT_S)
                return reply
        except (AlluxioError, TimeoutError) as error:
            log.debug("The worker at %s has not answered %s: %r", address, rpc, error)
            if isinstance(error, TimeoutError):
                self._avoided_s[holder] = now_s() + AVOIDED_S
            return None

    async def close(self) -> None:
        channels = self._channels
        self._channels = {}
        await asyncio.gather(*(channel.close() for channel in channels.values()))


def _note_given_back(reply: pb.OwnerResponse, ledger: Ledger, loans: Loans[Recall] | None, number: int) -> None:
    """Record where a holder has no objects. `number` was drawn from its loans before the call."""
    for each in [reply, *reply.more]:
        for top in each.forgotten[:TREES_MAX]:
            ledger.unheard.cover(top)
        if loans is not None and each.vacated:
            loans.claimed(each.vacated, Claim(number, None), is_tree=True)
    if loans is not None and len(reply.usedFolders) == FOLDER_BITS // 8:
        loans.narrowed(reply.usedFolders, number)
