"""FetchAhead: a client's hints begin the fetches that its reads will join.

Rule 1: the hint for a whole block is its one use for the policy and the metrics; the read that follows is not counted.
Rule 2: a hint is ignored if the block is cached, if its reader was faster, or if memory is short.
Rule 3: a read of a part may itself be the hint for its block, by `fetchesWhole`. It may well leave some bytes unread.
Rule 4: ranges (`intoCache`), and blocks that have pages, are only fetched if the cache takes them.
"""

from __future__ import annotations

import asyncio
import copy
import logging
from collections.abc import AsyncIterator, Callable
from contextlib import AbstractAsyncContextManager, asynccontextmanager
from typing import Any

from pyalluxio.client.read.predictors.file_pattern import Ranges
from pyalluxio.concurrency.retry import now_s
from pyalluxio.errors import AlluxioError, InvalidArgument
from pyalluxio.ids import BlockId
from pyalluxio.obs.request_id import count_for, current_user
from pyalluxio.runtime.bounded_map import BoundedMap
from pyalluxio.wire.blocks.small_blocks import AHEAD_BLOCK_BYTES_MAX, BATCH_BLOCKS_MAX
from pyalluxio.wire.gen import small_block_pb2
from pyalluxio.worker.rpc.sending import Source
from pyalluxio.worker.rpc.stream_calls import check_block_id
from pyalluxio.worker.ufs.budget import Use
from pyalluxio.worker.ufs.fetches import Fetches
from pyalluxio.worker.ufs.memory_fetch import MemoryFetch
from pyalluxio.worker.ufs.stored_ranges import StoredBlock

log = logging.getLogger(__name__)

HINTS_MAX = 4096
FETCHES_MAX = 64
# A hint that arrives this soon after a read of its block was meant for that read.
OVERTAKEN_WITHIN_S = 2.0

Opened = Callable[[Any], AbstractAsyncContextManager[Source]]


class FetchedAhead:
    """The hints for one worker.

    opened        the worker's way to read and count a block
    is_elsewhere  returns whether reads of a block are passed on to another worker
    """

    def __init__(self, fetches: Fetches, opened: Opened, is_elsewhere: Callable[[BlockId], bool]) -> None:
        self._fetches = fetches
        self._opened = opened
        self._is_elsewhere = is_elsewhere
        self._read_at_s: BoundedMap[int, float] = BoundedMap(HINTS_MAX)
        self._slots = asyncio.Semaphore(FETCHES_MAX)
        self._queued: set[int] = set()  # blocks whose hints wait for a slot, and have not been overtaken
        self._hint_count = 0

    async def fetch_ahead(self, request: Any) -> Any:
        """Begin to fetch blocks, and reply at once; for ranges, when they are cached."""
        _check_hints(request)
        if request.intoCache:
            await asyncio.gather(*(self._fetch(hint, None) for hint in request.blocks))
        for hint in () if request.intoCache else request.blocks:
            if self._hint_count < HINTS_MAX and not self.is_late(hint.block_id):
                self._hint_count += 1
                self._queued.add(hint.block_id)
                self._fetches.start(self._in_turn(hint), "hint")
        return small_block_pb2.FetchAheadResponse()

    def opened(self, request: Any) -> AbstractAsyncContextManager[Source]:
        """Give the source of a client's read: memory if its block was fetched ahead, and else the usual one."""
        block_id = request.block_id
        if request.fetchesWhole and not self.is_late(block_id) and _is_whole_block(hint := _hint_of(request)):
            self._begin(hint, is_announced=False)
        self.note_read(block_id)
        fetch = self._fetches.in_memory(StoredBlock.of(request)) if block_id in self._fetches.running else None
        if fetch is None or fetch.sent is None or request.isForMending:
            return self._opened(request)
        return self._reading(fetch, request)

    @asynccontextmanager
    async def _reading(self, fetch: MemoryFetch, request: Any) -> AsyncIterator[Source]:
        held = await fetch.read(request.offset, request.offset + request.length, may_cache=False)
        try:
            yield held
        finally:
            await held.close()

    def note_read(self, block_id: int) -> None:
        self._queued.discard(block_id)  # the reader does not queue behind other hints
        self._read_at_s[block_id] = now_s()

    def is_late(self, block_id: int) -> bool:
        """Return whether a hint that arrives now was meant for a read that has overtaken it."""
        return block_id in self._read_at_s and now_s() - self._read_at_s[block_id] < OVERTAKEN_WITHIN_S

    async def _in_turn(self, hint: Any) -> None:
        try:
            async with self._slots:
                if hint.block_id in self._queued:
                    self._queued.remove(hint.block_id)
                    if (task := self._begin(hint, is_announced=True)) is not None:
                        await task
        finally:
            self._hint_count -= 1

    def _begin(self, hint: Any, *, is_announced: bool) -> asyncio.Task[None] | None:
        fetches, store = self._fetches, self._fetches.blocks.store
        if store.committed(hint.block_id) is not None or self._is_elsewhere(hint.block_id):
            return None
        if hint.forUser:
            count_for(hint.forUser)
        fetch = fetches.into_memory(StoredBlock.of(hint), Use.HINT, hint.open_ufs_block_options.contentHash)
        if fetch is not None and fetch.sent is None:
            fetch.sent, fetch.is_announced = Ranges(), is_announced
        elif store.partial(hint.block_id) is None:
            return None
        return fetches.start(self._fetch(hint, fetch), "fetch-ahead")

    async def _fetch(self, hint: Any, in_memory: MemoryFetch | None) -> None:
        """Count the use of a hint's bytes, and have them cached if they are admitted."""
        store, metrics, block = self._fetches.blocks.store, self._fetches.metrics, StoredBlock.of(hint)
        block_id, _, path, _, length = block
        begin, end = hint.offset, hint.offset + hint.length
        may_cache = bool(path) and not hint.open_ufs_block_options.no_cache
        if in_memory is None and (not may_cache or store.committed(block_id) or self._fetches.is_loading(block_id)):
            return
        user, is_ahead = current_user(), in_memory is None
        self._fetches.blocks.count_hits()
        store.note_read(block_id, length, begin, end, may_cache=may_cache, user=user, ufs_path=path, is_ahead=is_ahead)
        metrics.active_reads += 1
        try:
            if in_memory is None:
                await self._fetches.cache(block, begin, end)
            else:
                held = await in_memory.read(begin, end, may_cache=may_cache)
                metrics.count_read(block_id, length, 0, 0, length)
                await held.close()
        except AlluxioError as error:  # the read that follows reports it
            log.debug("Bytes %d to %d of block %d could not be fetched ahead: %s", begin, end, block_id, error)
        finally:
            metrics.active_reads -= 1


def _hint_of(request: Any) -> Any:
    """Return a request for all of the block of which a read wants a part."""
    hint = copy.copy(request)
    hint.offset, hint.length = 0, request.open_ufs_block_options.block_size
    hint.ClearField("fetchesWhole")
    return hint


def _is_whole_block(hint: Any) -> bool:
    stored = hint.open_ufs_block_options
    return bool(stored.ufs_path) and hint.offset == 0 and 0 < hint.length == stored.block_size <= AHEAD_BLOCK_BYTES_MAX


def _check_hints(request: Any) -> None:
    """Raise InvalidArgument unless a FetchAhead is valid."""
    if len(request.blocks) > BATCH_BLOCKS_MAX:
        raise InvalidArgument(
            f"FetchAhead names {len(request.blocks)} blocks, more than {BATCH_BLOCKS_MAX}; use several calls."
        )
    for block in request.blocks:
        check_block_id(block.block_id, "FetchAhead")
        stored = block.open_ufs_block_options
        if request.intoCache:
            fits, what = 0 <= block.offset <= stored.block_size - block.length, "ranges within blocks"
        else:
            fits, what = _is_whole_block(block), f"whole blocks of up to {AHEAD_BLOCK_BYTES_MAX} bytes"
        if not (fits and block.length > 0 and stored.ufs_path and stored.offset_in_file >= 0):
            raise InvalidArgument(
                f"FetchAhead names {block.length} bytes at offset {block.offset} of block {block.block_id}, which has "
                f"{stored.block_size}. It takes {what}, with their place in the under storage."
            )
