"""Asks and tells the leader about changes. One call is under way at a time, and those who wait share the next."""

from __future__ import annotations

import asyncio
import logging

from pyalluxio.errors import AlluxioError
from pyalluxio.wire.gen import owned_change_pb2 as pb
from pyalluxio.wire.methods import method
from pyalluxio.wire.owned_changes import CALL_S, CHANGES, CHANGES_PER_CALL
from pyalluxio.worker.leases.renewals import Renewals

log = logging.getLogger(__name__)

# A writer that waits 30 ms for its bucket hardly notices 3 ms more, and a call costs the leader more than a change.
GATHER_S = 0.003
SIBLINGS_MIN = 8


class ChangeCalls:
    """under_way  the number of changes that have begun and not ended"""

    def __init__(self, renewals: Renewals) -> None:
        self.under_way = 0
        self._renewals = renewals
        self._waiting: list[tuple[pb.Change, asyncio.Future[pb.Verdict | None]]] = []
        self._calling: asyncio.Task[None] | None = None

    async def verdict_on(self, change: pb.Change) -> pb.Verdict | None:
        """Return the leader's answer; None if it gives none in time."""
        if change.mayEndFolder:  # the leader asks the bucket, for which the others must not wait
            return (await self._call([change]))[0]
        loop = asyncio.get_running_loop()
        answer: asyncio.Future[pb.Verdict | None] = loop.create_future()
        self._waiting.append((change, answer))
        if self._calling is None or self._calling.done():
            self._calling = loop.create_task(self._send(), name="ask-and-tell")
        return await answer

    async def _send(self) -> None:
        while self._waiting:
            if self.under_way >= SIBLINGS_MIN and len(self._waiting) < self.under_way:
                await asyncio.sleep(GATHER_S)
            batch = self._waiting[:CHANGES_PER_CALL]
            del self._waiting[:CHANGES_PER_CALL]
            for (_, answer), verdict in zip(batch, await self._call([change for change, _ in batch]), strict=True):
                if not answer.done():
                    answer.set_result(verdict)

    async def _call(self, changes: list[pb.Change]) -> list[pb.Verdict | None]:
        request = pb.Changes(holder=self._renewals.last.holder, changes=changes)
        try:
            async with asyncio.timeout(CALL_S):  # also for the search for the leader
                reply = await self._renewals.call(method(CHANGES, "AskAndTell"), request, CALL_S - 0.1)
                return list(reply.verdicts)
        except (AlluxioError, TimeoutError) as error:
            log.debug("The writers of %d small files have to turn to the leader: %r", len(changes), error)
            return [None] * len(changes)
