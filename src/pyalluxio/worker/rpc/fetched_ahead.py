"""FetchAhead: blocks that a client is about to read are fetched now, and wait in memory for that read.

Rule 1: the fetch is an ordinary read of the whole block. So the cache's policy decides whether the block is kept, and
        the policy and the metrics see one use.
Rule 2: the read that follows gets its bytes from here, and joins a fetch that is in flight. It does not count again,
        and a block that was not admitted is not fetched again.
Rule 3: a request is only a hint. It is ignored if the block is cached, if its reader was faster, or if memory is short.
Rule 4: a block leaves memory when all of it was sent, or after AHEAD_HELD_S.

A read of a part may itself be the hint for its block, by `fetchesWhole`. Its reader may well leave some bytes unread,
so such a block gives way to later ones.
"""

from __future__ import annotations

import asyncio
import copy
import logging
from collections import OrderedDict
from collections.abc import AsyncIterator, Callable
from contextlib import AbstractAsyncContextManager, asynccontextmanager
from typing import Any

from pyalluxio.client.read.coverage import Ranges
from pyalluxio.errors import AlluxioError, InvalidArgument
from pyalluxio.ids import BlockId
from pyalluxio.retry import now_s
from pyalluxio.wire.blocks.frames import data_and_checksum
from pyalluxio.wire.blocks.small_blocks import AHEAD_BLOCK_BYTES_MAX, AHEAD_HELD_S, BATCH_BLOCKS_MAX
from pyalluxio.wire.gen import small_block_pb2
from pyalluxio.worker.disk.block_io import response_with
from pyalluxio.worker.rpc.sending import CHUNK_BYTES_DEFAULT, Source
from pyalluxio.worker.rpc.stream_calls import check_block_id

log = logging.getLogger(__name__)

HELD_BYTES_MAX = 128 << 20
HELD_BLOCKS_MAX = 4096
FETCHES_MAX = 64
# A hint that arrives this soon after a read of its block was meant for that read.
OVERTAKEN_WITHIN_S = 2.0
RECENT_READS_MAX = 1024

Opened = Callable[[Any], AbstractAsyncContextManager[Source]]


class _Block:
    """One block, from the hint until it has been read."""

    task: asyncio.Task[None]
    expiry: asyncio.TimerHandle

    def __init__(self, request: Any, *, is_of_read: bool) -> None:
        self.request = request
        self.is_of_read = is_of_read
        self.has_begun = False  # else it waits for a free slot
        self.data = b""
        self.error: AlluxioError | None = None
        self.sent = Ranges()
        self.reader_count = 0


class FetchedAhead:
    """The blocks that wait for their readers on one worker."""

    def __init__(
        self, opened: Opened, is_cached: Callable[[BlockId], bool], clock: Callable[[], float] = now_s
    ) -> None:
        """opened  the worker's way to read a block, which does not look here"""
        self._opened = opened
        self._is_cached = is_cached
        self._clock = clock
        self._blocks: dict[int, _Block] = {}
        self._fetched: OrderedDict[int, _Block] = OrderedDict()  # complete ones, whose memory `_has_room` may take
        self._read_at_s: OrderedDict[int, float] = OrderedDict()
        self._slots = asyncio.Semaphore(FETCHES_MAX)
        self._fetches: set[asyncio.Task[None]] = set()  # that have a slot, or wait for one
        self.held_bytes = 0

    async def fetch_ahead(self, request: Any, call: Any) -> Any:
        """Begin to fetch blocks, and reply at once."""
        check_hints(request)
        for block in request.blocks:
            self._take_hint(block)
        return small_block_pb2.FetchAheadResponse()

    def opened(self, request: Any) -> AbstractAsyncContextManager[Source]:
        """Give the source of a client's read: memory if its block was fetched ahead, and else the usual one."""
        if request.fetchesWhole and _is_whole_block(hint := _hint_of(request)):
            self._take_hint(hint, is_of_read=True)
        block = self._blocks.get(request.block_id)
        if block is not None and block.has_begun and _is_same_block(block.request, request):
            return self._reading(block, request)
        if block is not None and not block.has_begun:
            self._drop(block)  # the reader does not queue behind other hints
        self._note_read(request.block_id)
        return self._opened(request)

    def _take_hint(self, hint: Any, *, is_of_read: bool = False) -> None:
        if self._is_needed(hint.block_id) and self._has_room(hint.length):
            self._begin(_Block(hint, is_of_read=is_of_read))

    def _note_read(self, block_id: int) -> None:
        self._read_at_s[block_id] = self._clock()
        if len(self._read_at_s) > RECENT_READS_MAX:
            self._read_at_s.popitem(last=False)

    def _is_needed(self, block_id: int) -> bool:
        read_at_s = self._read_at_s.get(block_id)
        is_overtaken = read_at_s is not None and self._clock() - read_at_s < OVERTAKEN_WITHIN_S
        return not (is_overtaken or block_id in self._blocks or self._is_cached(BlockId(block_id)))

    def _has_room(self, length: int) -> bool:
        """Return whether a block fits, if necessary in place of those that the cache has, or whose read has begun."""
        while self.held_bytes + length > HELD_BYTES_MAX or len(self._blocks) >= HELD_BLOCKS_MAX:
            if not self._fetched:
                return False
            block_id, block = self._fetched.popitem(last=False)
            if block.is_of_read or self._is_cached(BlockId(block_id)):
                self._drop(block)
        return True

    def _begin(self, block: _Block) -> None:
        request = block.request
        self._blocks[request.block_id] = block
        self.held_bytes += request.length
        block.task = asyncio.create_task(self._fetch(block), name=f"ahead-{request.block_id}")
        block.expiry = asyncio.get_running_loop().call_later(AHEAD_HELD_S, self._drop, block)
        self._fetches.add(block.task)
        block.task.add_done_callback(self._fetches.discard)
        block.has_begun = len(self._fetches) <= FETCHES_MAX  # its task may run only after its reader has arrived

    async def _fetch(self, block: _Block) -> None:
        pieces = []
        try:
            async with self._slots:
                block.has_begun = True
                async with self._opened(block.request) as source:
                    while response := await source.response(CHUNK_BYTES_DEFAULT, is_summed=False):
                        pieces.append(data_and_checksum(response)[0])
        except AlluxioError as error:
            log.debug("Block %d could not be fetched ahead: %s", block.request.block_id, error)
            block.error = error.with_traceback(None)
            self._drop(block)
            return
        block.data = b"".join(pieces)
        if self._blocks.get(block.request.block_id) is block:
            self._fetched[block.request.block_id] = block

    @asynccontextmanager
    async def _reading(self, block: _Block, request: Any) -> AsyncIterator[Source]:
        block.reader_count += 1
        source = _HeldRange(block, request.offset, request.offset + request.length)
        try:
            if not block.task.done():
                await asyncio.wait([block.task])
            block.task.result()
            if block.error is not None:
                raise block.error  # a fetch of its own would have ended the same way
            yield source
        finally:
            if block.sent.total_bytes >= block.request.length:
                self._drop(block)
                self._note_read(request.block_id)
            block.reader_count -= 1
            if self._blocks.get(request.block_id) is not block:
                self._release(block)

    def _drop(self, block: _Block) -> None:
        """Hide a block from further reads."""
        block_id = block.request.block_id
        if self._blocks.get(block_id) is block:
            del self._blocks[block_id]
            self._fetched.pop(block_id, None)
            block.expiry.cancel()
            self._release(block)

    def _release(self, block: _Block) -> None:
        """Free the memory of a dropped block, unless it still has a reader."""
        if not block.reader_count:
            self.held_bytes -= block.request.length
            block.data = b""
            if block.error is None:
                block.task.cancel()


class _HeldRange:
    """The bytes of a request, from memory."""

    def __init__(self, block: _Block, begin: int, end: int) -> None:
        self._block = block
        self._position = begin
        self._end = end

    async def response(self, length_max: int, *, is_summed: bool) -> bytes:
        data = self._block.data[self._position : min(self._position + length_max, self._end)]
        self._block.sent.add(self._position, self._position + len(data))
        self._position += len(data)
        return response_with(data, is_summed=is_summed) if data else b""

    async def finish(self) -> None:
        """Do nothing: the block is committed in the background, if it was admitted."""


def _is_same_block(hint: Any, request: Any) -> bool:
    """Return whether a read means the bytes of a hint. A worker that mends its replica wants those of a file."""
    hinted, read = hint.open_ufs_block_options, request.open_ufs_block_options
    return not request.isForMending and (hinted.ufs_path, hinted.block_size) == (read.ufs_path, read.block_size)


def _hint_of(request: Any) -> Any:
    """Return a request for all of the block of which a read wants a part."""
    hint = copy.copy(request)
    hint.offset, hint.length = 0, request.open_ufs_block_options.block_size
    hint.ClearField("fetchesWhole")
    return hint


def _is_whole_block(hint: Any) -> bool:
    stored = hint.open_ufs_block_options
    return bool(stored.ufs_path) and hint.offset == 0 and 0 < hint.length == stored.block_size <= AHEAD_BLOCK_BYTES_MAX


def check_hints(request: Any) -> None:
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
