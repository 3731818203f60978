"""The leader's calls to the workers that own objects.

They keep ids, cached bytes and ages, but safety rests on claims alone. So a caller waits only while the worker shows
signs of life, and otherwise goes on as if it owned nothing.
"""

from __future__ import annotations

import asyncio
import logging
from typing import Any

from pyalluxio.concurrency.retry import now_s
from pyalluxio.concurrency.shielding import quiet_task
from pyalluxio.errors import AlluxioError
from pyalluxio.master.blocks.worker_facts import WorkerState
from pyalluxio.master.blocks.workers import WorkerRegistry
from pyalluxio.master.leases.ledger import HOLDERS_MAX, MISSED_GRACE_S
from pyalluxio.master.leases.loans import Claim
from pyalluxio.master.leases.recalls import Recalls
from pyalluxio.master.leases.supply import Supply
from pyalluxio.runtime.bounded_map import BoundedMap
from pyalluxio.wire.client.channel import Channel, ChannelOptions
from pyalluxio.wire.gen.lease_pb2 import OwnerResponse
from pyalluxio.wire.leases import OWNERS, TREES_MAX
from pyalluxio.wire.methods import method

log = logging.getLogger(__name__)

TIMEOUT_S = 10.0
SILENT_S = 1.5
AVOIDED_S = 30.0  # after a timeout, as behind a firewall that lets only the worker call
UNHEARD_S = 0.5  # a new leader learns a holder's address from its first renewal
_POLL_S = 0.02


class OwnerCalls:
    """Keeps one connection for each worker; `close` it."""

    def __init__(self, recalls: Recalls, supply: Supply, registry: WorkerRegistry, options: ChannelOptions) -> None:
        self._recalls = recalls
        self._supply = supply
        self._registry = registry
        self._options = options
        self._channels: dict[str, Channel] = {}
        self._silent: BoundedMap[int, float] = BoundedMap(HOLDERS_MAX)  # holders, with the time of their last renewal
        self._avoided_s: BoundedMap[int, float] = BoundedMap(HOLDERS_MAX)

    async def call(self, holder: int, name: str, request: Any, timeout_s: float = TIMEOUT_S) -> Any:
        """Return a holder's response; None if it fails, falls silent or ends."""
        ledger = self._recalls.ledger
        state, loans = ledger.holders.get(holder), ledger.loans.get(holder)
        if state is None or holder in ledger.parked or self._silent.get(holder) == state.heard_s:
            return None
        if now_s() < self._avoided_s.get(holder, 0.0):
            return None
        number = loans.next_number() if loans else 0
        silent_s = MISSED_GRACE_S if holder in ledger.missed else SILENT_S
        sending, heard_s = quiet_task(self._send(holder, name, request, timeout_s)), None
        try:
            while not sending.done() and heard_s != state.heard_s:
                heard_s = state.heard_s
                if not (await asyncio.wait((sending,), timeout=silent_s / 3))[0]:
                    self._recalls.wake(holder)  # so that an idle one calls, too
                    await asyncio.wait((sending,), timeout=silent_s * 2 / 3)
            reply = sending.result() if sending.done() else None
        finally:
            sending.cancel()
        if reply is None:
            if holder not in self._supply.worker_ids or heard_s == state.heard_s:
                self._silent[holder] = state.heard_s
                ledger.absence_count += 1
                self._recalls.wake(holder)
        elif isinstance(reply, OwnerResponse):
            for top in reply.forgotten[:TREES_MAX]:
                ledger.unheard.cover(top)
            if loans is not None and reply.vacated:
                loans.claimed(reply.vacated, Claim(number, None), is_tree=True)
        return reply if holder in self._recalls.ledger.holders else None

    def answering_holder(self, path: str) -> int:
        """Return the holder of a path's present worker; 0 if that has ended or fallen silent."""
        ledger, outbox = self._recalls.ledger, self._supply.outboxes.get(self._supply.owners.of(path))
        if outbox is None or (state := ledger.holders.get(outbox.holder)) is None or outbox.holder in ledger.parked:
            return 0
        return 0 if self._silent.get(outbox.holder) == state.heard_s else outbox.holder

    async def _send(self, holder: int, name: str, request: Any, timeout_s: float) -> Any:
        until_s = now_s() + UNHEARD_S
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
            async with asyncio.timeout(timeout_s):
                return await self._channels[address].unary(method(OWNERS, name), request, timeout_s)
        except (AlluxioError, TimeoutError) as error:
            log.debug("The worker at %s has not answered %s: %r", address, name, error)
            if isinstance(error, TimeoutError):
                self._avoided_s[holder] = now_s() + AVOIDED_S
            return None

    async def close(self) -> None:
        channels, self._channels = self._channels, {}
        await asyncio.gather(*(channel.close() for channel in channels.values()))
