"""Asks the leader to open files for readers. One call is under way at a time, and those who wait share the next."""

from __future__ import annotations

import asyncio
import logging
import math
from collections.abc import Awaitable, Callable
from typing import Any

from pyalluxio.errors import AlluxioError, Status
from pyalluxio.retry import now_s
from pyalluxio.wire.gen import lease_pb2 as pb
from pyalluxio.wire.leases import SERVICE, TICKETS_PER_CALL
from pyalluxio.wire.methods import Method, method
from pyalluxio.worker.leases.table import Head, LeaseTable

log = logging.getLogger(__name__)

TIMEOUT_S = 2.0
PAUSE_S = 5.0
_OPEN_FILES = method(SERVICE, "OpenFiles")

CallLeader = Callable[[Method, Any, float], Awaitable[Any]]  # one attempt, with a timeout


class Questions:
    """Those of one process. Each comes from a read link, which bounds their number."""

    def __init__(self, table: LeaseTable, call: CallLeader) -> None:
        self._table = table
        self._call = call
        self._waiting: list[tuple[Any, asyncio.Future[Any]]] = []
        self._calling: asyncio.Task[None] | None = None
        self._paused_until_s = -math.inf
        self._lease_at_failure_s = math.inf  # the end of the lease; a later one shows that there is a leader again

    def are_answered(self, head: Head) -> bool:
        """Return whether asking is worth a reader's time. It has better ways to wait for a leader."""
        is_paused = now_s() < self._paused_until_s and head.until_s <= self._lease_at_failure_s
        return bool(head.tickets.holder) and not is_paused

    def ask(self, question: Any) -> asyncio.Future[tuple[Any, int]]:
        """Return the Opening, which is empty after a failure, and the holder for which it was asked."""
        loop = asyncio.get_running_loop()
        self._waiting.append((question, answer := loop.create_future()))
        if self._calling is None or self._calling.done():
            self._calling = loop.create_task(self._send(), name="open-files")
        return answer

    async def ask_again(self, question: Any) -> tuple[Any, int]:
        """Like `ask`, when another reader has the ticket. The leader waits for its return, so no others share this."""
        return (await self._open([question], waits=True))[0]

    async def _send(self) -> None:
        while self._waiting:
            batch, self._waiting = self._waiting[:TICKETS_PER_CALL], self._waiting[TICKETS_PER_CALL:]
            for (_, future), answer in zip(batch, await self._open([question for question, _ in batch]), strict=True):
                if not future.done():
                    future.set_result(answer)

    async def _open(self, questions: list[Any], *, waits: bool = False) -> list[tuple[Any, int]]:
        holder = (head := self._table.head()).tickets.holder
        try:
            if self.are_answered(head):
                request = pb.OpenRequest(holder=holder, questions=questions, waits=waits)
                async with asyncio.timeout(TIMEOUT_S):  # also for the search for the leader
                    reply = await self._call(_OPEN_FILES, request, TIMEOUT_S - 0.1)
                return [(opening, holder) for opening in reply.openings]
        except (AlluxioError, TimeoutError) as error:
            log.debug("Readers of uncached files have to ask the leader: %r", error)
            is_refused = isinstance(error, AlluxioError) and error.status is Status.UNIMPLEMENTED
            self._paused_until_s = now_s() + PAUSE_S
            self._lease_at_failure_s = math.inf if is_refused else head.until_s
        return [(pb.Opening(), holder)] * len(questions)
