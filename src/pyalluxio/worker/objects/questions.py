"""Asks the leader about paths. One call is under way at a time, and those who wait share the next.

A reply also brings folder leases, permits and ids, which are applied here. Most of the questions that have waited
meanwhile are then no longer needed.
"""

from __future__ import annotations

import asyncio
import logging
import math

from pyalluxio.concurrency.retry import now_s
from pyalluxio.errors import AlluxioError, Status
from pyalluxio.wire.gen import lease_pb2 as pb
from pyalluxio.wire.lease_calls import OPEN_FILES, Reply, Request, Rpc
from pyalluxio.wire.leases import IDS_PER_CALL, QUESTIONS_PER_CALL, SERVICE
from pyalluxio.wire.methods import method
from pyalluxio.worker.leases.renewals import Renewals
from pyalluxio.worker.leases.table import LeaseTable

log = logging.getLogger(__name__)

TIMEOUT_S = 2.0
PAUSE_S = 5.0
IDS_MIN = 512  # the stock doubles each time that half of it is used


class Questions:
    """Each comes from a read link, which bounds their number."""

    def __init__(self, table: LeaseTable, renewals: Renewals) -> None:
        self._table = table
        self._renewals = renewals
        self._catalog = renewals.catalog
        self._waiting: list[tuple[pb.Question, asyncio.Future[pb.Opening | None]]] = []
        self._calling: asyncio.Task[None] | None = None
        self._id_count = IDS_MIN
        self._paused_until_s = -math.inf
        self._ids_asked_s = -math.inf
        self._lease_at_failure_s = math.inf  # the end of the lease; a later one shows that there is a leader again

    def ask(self, question: pb.Question) -> asyncio.Future[pb.Opening | None]:
        """Return the Opening; None after a failure."""
        loop = asyncio.get_running_loop()
        self._waiting.append((question, answer := loop.create_future()))
        if self._calling is None or self._calling.done():
            self._calling = loop.create_task(self._send(), name="open-files")
        return answer

    def has_ids(self) -> bool:
        """Return whether there is an id for each request under way and a further one. More are ordered in time."""
        are_enough = len(self._catalog.containers) > len(self._catalog.leases.requests)
        if are_enough and self._wanted_ids() and now_s() > self._ids_asked_s + TIMEOUT_S:
            self._ids_asked_s = now_s()
            self.ask(pb.Question())
        return are_enough

    def _wanted_ids(self) -> int:
        spare_count = len(self._catalog.containers) - len(self._catalog.leases.requests)
        return self._id_count if spare_count < self._id_count // 4 else 0

    async def call(self, rpc: Rpc[Request, Reply], request: Request) -> Reply | None:
        """Return the leader's response; None if asking is not worth a reader's time, which has better ways to wait."""
        head = self._table.head()
        is_paused = now_s() < self._paused_until_s and head.until_s <= self._lease_at_failure_s
        if is_paused or not self._renewals.last.holder:
            return None
        try:
            async with asyncio.timeout(TIMEOUT_S):  # also for the search for the leader
                reply: Reply = await self._renewals.call(method(SERVICE, rpc), request, TIMEOUT_S - 0.1)
                return reply
        except (AlluxioError, TimeoutError) as error:
            log.debug("Readers of uncached files have to ask the leader: %r", error)
            is_refused = isinstance(error, AlluxioError) and error.status is Status.UNIMPLEMENTED
            self._paused_until_s = now_s() + PAUSE_S
            self._lease_at_failure_s = math.inf if is_refused else head.until_s
            return None

    async def _send(self) -> None:
        while self._waiting:
            batch = self._waiting[:QUESTIONS_PER_CALL]
            self._waiting = self._waiting[QUESTIONS_PER_CALL:]
            needed = []
            for question, future in batch:
                if self._is_needed(question):
                    needed.append((question, future))
                elif not future.done():
                    future.set_result(pb.Opening(isLeased=True))
            try:
                reply = await self._open([question for question, _ in needed]) if needed else None
            except Exception:  # its readers would wait for ever
                log.exception("The leader's reply cannot be applied, so readers ask the leader themselves.")
                reply = None
            for number, (_, future) in enumerate(needed):
                if not future.done():
                    future.set_result(None if reply is None else reply.openings[number])

    def _is_needed(self, question: pb.Question) -> bool:
        if not question.path:
            return bool(self._wanted_ids())
        return bool(question.acls or question.HasField("seen") or not self._catalog.leases.covering(question.path))

    async def _open(self, questions: list[pb.Question]) -> pb.OpenResponse | None:
        renewals = self._renewals
        stamp = self._catalog.leases.next_stamp()
        request = pb.OpenRequest(holder=renewals.last.holder, questions=questions, ownsObjects=True)
        request.wantedIds = self._wanted_ids()
        asked_s = renewals.now().own_s
        request.movedVersion = self._catalog.leases.moved_ids.version
        reply = await self.call(OPEN_FILES, request)
        # A later leadership would not know of these leases, and an earlier one may have had other settings.
        if reply is not None and (request.holder, reply.leadership) == renewals.last[:2]:
            renewals.note_sequence(reply.sequence)
            self._catalog.take_leases(reply, stamp, asked_s)
            if reply.permits:
                renewals.add_permits(reply.permits, asked_s)
            if reply.containers:
                self._id_count = min(IDS_PER_CALL, 2 * self._id_count)
                self._ids_asked_s = -math.inf
        return reply
