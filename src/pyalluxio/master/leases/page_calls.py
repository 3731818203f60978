"""Sends the pages of listings to workers, with one call under way for each of them.

Programs walk a tree with many threads, and each of their listings has to be compared before it is shown. The pages that
arrive during a call share the next one, so a busy leader makes fewer calls for each.
"""

from __future__ import annotations

import asyncio
from collections import deque
from typing import NamedTuple

from pyalluxio.concurrency.shielding import quiet_task
from pyalluxio.master.leases.owner_calls import OwnerCalls
from pyalluxio.wire.gen import lease_pb2 as pb
from pyalluxio.wire.lease_calls import COMPARE_PAGE
from pyalluxio.wire.leases import PAGES_PER_CALL

CALL_BYTES = 1 << 20  # no further page joins a call of this size


class _Waiting(NamedTuple):
    page: pb.Page
    reply: asyncio.Future[pb.OwnerResponse | None]


class PageCalls:
    """Each listing has at most one page waiting here, which bounds the queues."""

    def __init__(self, calls: OwnerCalls) -> None:
        self._calls = calls
        self._queues: dict[int, deque[_Waiting]] = {}  # by holder, while a call to it is under way

    def compare(self, page: pb.Page) -> asyncio.Future[pb.OwnerResponse | None]:
        """Return the reply of the page's holder; None as from `OwnerCalls.call`."""
        waiting = _Waiting(page, asyncio.get_running_loop().create_future())
        if page.holder not in self._queues:
            self._queues[page.holder] = deque()
            quiet_task(self._send_all(page.holder))
        self._queues[page.holder].append(waiting)
        return waiting.reply

    async def _send_all(self, holder: int) -> None:
        queue = self._queues[holder]
        try:
            while queue:
                for reply in await self._send_first(queue):
                    if not (future := queue.popleft().reply).done():
                        future.set_result(reply)
        finally:
            for waiting in self._queues.pop(holder):
                if not waiting.reply.done():
                    waiting.reply.set_result(None)

    async def _send_first(self, queue: deque[_Waiting]) -> list[pb.OwnerResponse | None]:
        """Return the replies to the first pages. A worker of 0.6 compares only one, so the others stay queued."""
        request = pb.Page()
        request.CopyFrom(queue[0].page)
        size_bytes = request.ByteSize()
        for position in range(1, min(len(queue), PAGES_PER_CALL)):
            if size_bytes < CALL_BYTES:
                request.more.append(queue[position].page)
                size_bytes += queue[position].page.ByteSize()
        if (reply := await self._calls.call(COMPARE_PAGE, request)) is None:
            return [None] * (1 + len(request.more))
        return [reply, *reply.more[: len(request.more)]]
