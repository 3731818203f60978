"""Lets the small blocks of concurrent writers share a CommitBlock, whose cost for the leader is mostly the call's.

A lone block is sent at once. Those that become complete during its call go together in the next one. A block that the
leader has not taken in that way gets a call of its own, and with it its own error.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from itertools import islice

from pyalluxio.wire.blocks.small_blocks import BATCH_BLOCKS_MAX
from pyalluxio.wire.gen.block_master_pb2 import CommitBlockPRequest, CommitBlockPResponse

# A call that takes longer waits for a journal, or for a new leader.
WAIT_S = 0.05


class SharedCommits:
    """call  sends a request to the leader"""

    def __init__(self, call: Callable[[CommitBlockPRequest], Awaitable[CommitBlockPResponse]]) -> None:
        self._call = call
        self._turn = asyncio.Lock()
        self._waiting: dict[asyncio.Future[bool], CommitBlockPRequest] = {}  # by whether another call has taken them

    async def commit(self, request: CommitBlockPRequest) -> None:
        """Return when the leader knows a block. Raises its error."""
        is_taken: asyncio.Future[bool] = asyncio.get_running_loop().create_future()
        self._waiting[is_taken] = request
        try:
            async with asyncio.timeout(WAIT_S if self._turn.locked() else None):
                await self._turn.acquire()
        except TimeoutError:
            has_turn = False
        else:
            has_turn = True
        finally:
            is_unsent = self._waiting.pop(is_taken, None) is not None
        try:
            if is_unsent:
                await self._send_with_others(request)
                return
        finally:
            if has_turn:
                self._turn.release()
        if not await is_taken:
            await self._call(request)

    async def _send_with_others(self, request: CommitBlockPRequest) -> None:
        others = {each: self._waiting.pop(each) for each in list(islice(self._waiting, BATCH_BLOCKS_MAX))}
        request.others.extend(others.values())
        taken_ids: set[int] = set()
        try:
            taken_ids.update((await self._call(request)).takenOtherIds)
        finally:
            for is_taken, other in others.items():
                if not is_taken.done():
                    is_taken.set_result(other.blockId in taken_ids)
