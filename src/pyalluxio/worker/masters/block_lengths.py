"""Checks the lengths of blocks on disk: after a power failure, the last bytes of some may be missing.

Such a file exists, but its end is missing. Only the master knows the length, so it is asked

- before this worker serves, about blocks written shortly before the host went down (`blocks.unwritten` chooses them),
- about a block that a reader expects to be longer, and meanwhile gets from the under storage,
- about every other block that was found at the start: when a client on this host wants to open its file, and in the
  background, since the disk may come from another host, or the file may have been truncated.

A block of another length is deleted, so that clients get another copy; one that may be the only copy stays, and its
missing pieces count as damaged. Python masters return thousands of lengths in one answer. Official masters are asked
for each one separately. For the objects that this worker owns, `OwnFiles` answers in place of the master.
"""

from __future__ import annotations

import asyncio
import itertools
import logging
import time
from collections.abc import Awaitable, Callable, Sequence
from typing import TYPE_CHECKING

from pyalluxio.concurrency.parallel import finish_all
from pyalluxio.concurrency.retry import is_retryable
from pyalluxio.errors import AlluxioError
from pyalluxio.ids import BlockId
from pyalluxio.wire.gen import block_master_pb2 as pb
from pyalluxio.wire.methods import method
from pyalluxio.worker.masters.master_link import BLOCK_CLIENTS

if TYPE_CHECKING:
    from pyalluxio.worker.disk.local_blocks import LocalBlocks
    from pyalluxio.worker.masters.master_link import MasterLink

log = logging.getLogger(__name__)

ASKED_AT_ONCE = 32
RETRY_PAUSE_S = 5.0
# In the background, a worker asks for this many blocks, and then pauses for a second, or for a multiple of the time
# that this took: a hundred workers may start at the same time.
ASKED_TOGETHER = 1_000
REST_S = 1.0
REST = 50
# How long a client that opens a file waits.
OPENING_S_MAX = 1.0

# Returns the length of a block; None if the master does not know it.
AskLength = Callable[[BlockId], Awaitable[int | None]]
# Returns the lengths of many blocks in their order, -1 for unknown ones; nothing if the master does not support this.
AskLengths = Callable[[Sequence[BlockId]], Awaitable[Sequence[int]]]


async def _one_by_one(block_ids: Sequence[BlockId]) -> Sequence[int]:
    return ()


class LengthCheck:
    """Call `look` before the worker serves, then run `run` and `run_found`."""

    def __init__(self, blocks: LocalBlocks, ask: AskLength, ask_many: AskLengths = _one_by_one) -> None:
        self._blocks = blocks
        self._ask = ask
        self._ask_many = ask_many
        self._unanswered_s = float("-inf")  # when a client last waited without a reply

    async def look(self) -> None:
        """Check all doubtful blocks, and delete those with another length. Raises the master's error.

        After an error, the next call continues with the rest.
        """
        doubtful = self._blocks.doubtful
        if len(doubtful) > ASKED_AT_ONCE:
            log.info("Asking the master for the lengths of %d blocks", len(doubtful))
            await self._clear_doubts()

        async def work() -> None:
            while doubtful:
                block_id = doubtful.pop()
                try:
                    length = await self._ask(block_id)
                    if length is not None:
                        await self._blocks.require_length(block_id, length)
                except BaseException:
                    doubtful.add(block_id)
                    raise

        # All tasks end before an error is raised, so that none is still running during the next call.
        await finish_all(work() for _ in range(min(ASKED_AT_ONCE, len(doubtful))))

    async def _clear_doubts(self) -> None:
        """Find the doubtful blocks that are whole, many in each call: a load may have written a million of them."""
        blocks, rest = self._blocks, iter(list(self._blocks.doubtful))
        while (asked := list(itertools.islice(rest, ASKED_TOGETHER))) and (lengths := await self._ask_many(asked)):
            for block_id, length in zip(asked, lengths, strict=False):
                if (block := blocks.store.committed(block_id)) is not None and block.length_bytes == length:
                    blocks.doubtful.discard(block_id)
                    blocks.unchecked.discard(block_id)

    async def run(self) -> None:
        """Check the blocks that readers doubt, until cancelled."""
        while True:
            await self._blocks.has_doubts.wait()
            self._blocks.has_doubts.clear()
            try:
                await self.look()
            except AlluxioError as error:
                log.warning("The length of a doubtful block is not known yet: %s", error)
                self._blocks.has_doubts.set()
                await asyncio.sleep(RETRY_PAUSE_S)

    async def run_found(self) -> None:
        """Compare all blocks that were found at the start, with pauses; never ends."""
        while True:
            began_s = time.monotonic()
            try:
                await self.look_on()
            except AlluxioError as error:
                log.info("The lengths of the blocks found here are compared later: %s", error)
            await asyncio.sleep(max(REST_S, REST * (time.monotonic() - began_s)))

    async def look_on(self) -> None:
        """Compare some of the blocks that were found at the start and not compared yet."""
        asked = list(itertools.islice(self._blocks.unchecked, ASKED_TOGETHER))
        if not asked:
            self._blocks.unchecked.clear()  # only this frees the table of an emptied set
            return
        lengths: Sequence[int | None] = await self._ask_many(asked)
        if not lengths:
            lengths = await asyncio.gather(*map(self._ask, asked[:ASKED_AT_ONCE]))
        for block_id, length in zip(asked, lengths, strict=False):
            self._compare(block_id, length)

    async def length_of(self, block_id: BlockId) -> int:
        """Return the right length of a block for a client; 0 if the master does not answer soon."""
        if time.monotonic() < self._unanswered_s + RETRY_PAUSE_S:
            return 0  # without a master, a client must not wait for each block
        try:
            async with asyncio.timeout(OPENING_S_MAX):
                length = await self._ask(block_id)
        except (AlluxioError, TimeoutError):
            self._unanswered_s = time.monotonic()
            return 0
        self._compare(block_id, length)
        return max(0, length or 0)

    def _compare(self, block_id: BlockId, length: int | None) -> None:
        block = self._blocks.store.committed(block_id)
        if block is None or length is None or length < 0 or block.length_bytes == length:
            self._blocks.unchecked.discard(block_id)
        else:  # until it is deleted, no client may open it
            self._blocks.doubt(block_id)


def lengths_of(link: MasterLink) -> AskLength:
    """Return a function that asks the leading master."""

    async def ask(block_id: BlockId) -> int | None:
        try:
            reply = await link.call(method(BLOCK_CLIENTS, "GetBlockInfo"), pb.GetBlockInfoPRequest(blockId=block_id))
        except AlluxioError as error:
            if is_retryable(error):
                raise
            return None  # it sends commands to delete unknown blocks
        length = int(reply.blockInfo.length)
        return None if length < 0 else length

    return ask


def many_lengths_of(link: MasterLink) -> AskLengths:
    """Return a function that asks the leading master for many lengths at once."""

    async def ask(block_ids: Sequence[BlockId]) -> Sequence[int]:
        request = pb.GetBlockInfoPRequest(askedBlockIds=block_ids)
        try:
            reply = await link.call(method(BLOCK_CLIENTS, "GetBlockInfo"), request)
        except AlluxioError as error:
            if is_retryable(error):
                raise
            return ()  # an official master looks for block 0
        return list(reply.lengths)

    return ask
