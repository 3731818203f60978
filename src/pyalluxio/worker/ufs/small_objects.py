"""Small objects of buckets pass through memory, so that their readers wait neither for the cache nor for a master.

    a master's LookUp ───────────┐
                                 ├─> one GET ─> held here ─> its readers
    a read of the whole block ───┘                  └─> cached afterwards, if the policy admits it

Rule 1: content is held under the id of its block. A master makes that block from the reply to its LookUp, or names the
        version that it knows, and a read compares the version as any other. So the bytes always are those of the block.
Rule 2: only a reader has content cached. Content that a master has looked up in vain is dropped after HELD_S.
Rule 3: it is dropped as soon as it is cached, or else read as a whole: this is not a second cache.
Rule 4: at most BYTES_MAX are held, and content that only waits for a reader makes room. Beyond that, readers use
        `shared_fetch`, and masters ask the bucket themselves.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Callable, Coroutine
from contextlib import suppress
from functools import partial
from typing import Any

from pyalluxio.errors import AlluxioError, BlockAlreadyExists, BlockDoesNotExist, ResourceExhausted, Unavailable
from pyalluxio.ids import BlockId
from pyalluxio.ufs.fingerprint import written_hash
from pyalluxio.ufs.objects.objects import Fetched
from pyalluxio.wire.blocks.small_blocks import SMALL_BLOCK_BYTES_MAX
from pyalluxio.worker import metrics as counters
from pyalluxio.worker.disk.block_io import response_with
from pyalluxio.worker.disk.local_blocks import LocalBlocks
from pyalluxio.worker.metrics import WorkerMetrics
from pyalluxio.worker.store import CommittedBlock
from pyalluxio.worker.ufs.stored_ranges import StoredBlock
from pyalluxio.worker.ufs.ufs_blocks import UfsBlocks

log = logging.getLogger(__name__)

BYTES_MAX = 64 << 20
OVERHEAD_BYTES = 4 << 10  # counted for each object, which also bounds their number
HELD_S = 5.0
LOOK_UP_S = 5.0  # by then the master has asked the bucket itself
LOOK_UP_WAIT_S = 1.0  # a client may arrive before the master's call
WAITING_MAX = 4096


class _Held:
    """One block, from the start of its request on.

    content  None until the request has ended, and if a LookUp has found none that can be held
    unpaid   the mount's URI until the fetch is counted, which waits for the reader, since that names the user
    """

    __slots__ = ("block_id", "content", "counted_bytes", "expiry", "is_look_up", "keeping", "request", "unpaid")

    def __init__(self, block_id: BlockId, counted_bytes: int) -> None:
        self.block_id = block_id
        self.counted_bytes = counted_bytes
        self.request: asyncio.Task[Any]
        self.content: bytes | None = None
        self.is_look_up = False
        self.unpaid = ""
        self.keeping: asyncio.Task[None] | None = None
        self.expiry: asyncio.TimerHandle | None = None


class SmallObjects:
    """The held objects of one worker; `commit` reports a block to the master."""

    def __init__(
        self,
        blocks: LocalBlocks,
        ufs_blocks: UfsBlocks,
        commit: Callable[[CommittedBlock], Awaitable[None]],
        metrics: WorkerMetrics,
    ) -> None:
        self._blocks = blocks
        self._ufs_blocks = ufs_blocks
        self._commit = commit
        self._metrics = metrics
        self._held: dict[BlockId, _Held] = {}  # the oldest first
        self.held_bytes = 0
        self._awaited: dict[BlockId, asyncio.Event] = {}
        self._tasks: set[asyncio.Task[Any]] = set()

    async def close(self) -> None:
        """End the requests, and the copies that are not cached yet."""
        for task in self._tasks:
            task.cancel()
        await asyncio.gather(*self._tasks, return_exceptions=True)
        for held in list(self._held.values()):
            self._drop(held)

    # --- for masters ------------------------------------------------------------------------------------------------

    async def look_up(
        self, block: StoredBlock, *, with_attributes: bool, content_hash: str | None = None
    ) -> Fetched | None:
        """Return the object of a file, and hold its content if that has at most `block.length_bytes`.

        content_hash  the version that the block belongs to, if the file has an inode

        Raises:   ResourceExhausted.  The errors of the storage.
        """
        held = None if block.block_id in self._held else self._add(block)
        if held is None:
            raise ResourceExhausted(f"Block {block.block_id} is being read, or {BYTES_MAX} bytes are held already.")

        async def request() -> Fetched | None:
            try:
                async with asyncio.timeout(LOOK_UP_S):
                    fetched, mount_uri = await self._ufs_blocks.fetch(
                        block.mount_id, block.ufs_path, block.length_bytes, with_attributes=with_attributes
                    )
            except TimeoutError:
                raise Unavailable(f"The bucket has not returned {block.ufs_path} in {LOOK_UP_S:g} s.") from None
            if fetched is None:
                return None
            if content_hash in (None, written_hash(fetched.found.content_hash or "")) and fetched.content:
                held.content, held.unpaid = fetched.content, mount_uri
            else:
                self._metrics.count_fetch(
                    block.block_id, min(fetched.found.length_bytes, block.length_bytes), mount_uri
                )
            return fetched

        held.is_look_up = True
        self._blocks.store.shares.expect(block.block_id, None, block.ufs_path)  # its reader names no path
        self._begin(held, request())
        if (awaited := self._awaited.get(block.block_id)) is not None:
            awaited.set()
        fetched: Fetched | None = await _result(held)
        return fetched

    # --- for readers ------------------------------------------------------------------------------------------------

    async def looked_up_bytes(self, block_id: BlockId) -> int:
        """Wait for the LookUp of a block, and return its length. Raises BlockDoesNotExist: no content is held."""
        if block_id not in self._held and self._blocks.store.committed(block_id) is None:
            await self._await_look_up(block_id)
        if (held := self._held.get(block_id)) is not None:
            await asyncio.wait((held.request,))
            if held.content is not None:
                return len(held.content)
        if (cached := self._blocks.store.committed(block_id)) is None:  # another reader was faster
            raise BlockDoesNotExist(f"This worker holds no content for block {block_id}. Open its file.")
        return cached.length_bytes

    async def _await_look_up(self, block_id: BlockId) -> None:
        if block_id in self._awaited or len(self._awaited) >= WAITING_MAX:
            return
        awaited = self._awaited[block_id] = asyncio.Event()
        try:
            with suppress(TimeoutError):
                async with asyncio.timeout(LOOK_UP_WAIT_S):
                    await awaited.wait()
        finally:
            del self._awaited[block_id]

    async def held(self, block_id: BlockId, begin: int, end: int, *, no_cache: bool) -> HeldRange | None:
        """Return a range of a block that is held or being requested; None if it has to be read otherwise.

        Raises:   the error of another reader's request, which had all the retries of the storage.
        """
        held = self._held.get(block_id)
        if held is None:
            return None
        if not held.request.done():
            await asyncio.wait((held.request,))
        if not held.is_look_up:
            await _result(held)
        if held.content is None:
            return None
        self._pay(held, len(held.content))
        if held.keeping is None and not no_cache and self._blocks.store.admits(block_id, len(held.content)):
            held.keeping = self._start(self._keep(held, held.content), "keep-small")
        elif held.keeping is None and not begin and end >= len(held.content):
            self._drop(held)
        return HeldRange(held.content, begin, end, held.keeping)

    async def fetched(self, block: StoredBlock, content_hash: str, *, no_cache: bool) -> HeldRange | None:
        """Return a whole block that is not here; None unless it is a small one of a bucket, and there is room.

        `content_hash` and the errors are those of `UfsBlocks.open`.
        """
        if not 0 < block.length_bytes <= SMALL_BLOCK_BYTES_MAX or not await self._ufs_blocks.is_bucket(block.mount_id):
            return None
        if block.block_id not in self._held:
            if (held := self._add(block)) is None:
                return None
            self._begin(held, self._read(held, block, content_hash))
        return await self.held(block.block_id, 0, block.length_bytes, no_cache=no_cache)

    async def until_kept(self) -> None:
        """Wait for the copies that are being cached now, at most for HELD_S."""
        if keeping := [held.keeping for held in self._held.values() if held.keeping is not None]:
            await asyncio.wait(keeping, timeout=HELD_S)

    async def _read(self, held: _Held, block: StoredBlock, content_hash: str) -> None:
        self._metrics.add(counters.BLOCKS_READ_UFS)
        async with await self._ufs_blocks.open(*block, content_hash) as source:
            content = await source.read(block.length_bytes)
            self._metrics.count_fetch(block.block_id, len(content), source.mount_uri)
            await source.confirm()
        held.content = content

    async def _keep(self, held: _Held, content: bytes) -> None:
        await asyncio.sleep(0)  # the reader's reply leaves first
        try:
            try:
                committed = await self._blocks.put(held.block_id, content)
            finally:
                self._drop(held)
            await self._commit(committed)
        except BlockAlreadyExists:
            return  # a load is caching it
        except AlluxioError as error:  # if only the report has failed, the next heartbeat repeats it
            self._metrics.add(counters.CACHE_FAILED_BLOCKS)
            log.warning("Block %d was read without caching it: %s", held.block_id, error)

    # --- the memory -------------------------------------------------------------------------------------------------

    def _add(self, block: StoredBlock) -> _Held | None:
        counted_bytes = block.length_bytes + OVERHEAD_BYTES
        while self.held_bytes + counted_bytes > BYTES_MAX:
            idle = next((each for each in self._held.values() if each.expiry and not each.keeping), None)
            if idle is None:
                return None
            self._drop(idle)
        self.held_bytes += counted_bytes
        held = self._held[block.block_id] = _Held(block.block_id, counted_bytes)
        return held

    def _begin(self, held: _Held, request: Coroutine[Any, Any, Any]) -> None:
        held.request = self._start(request, "fetch-small")
        held.request.add_done_callback(partial(self._arrived, held))

    def _arrived(self, held: _Held, request: asyncio.Task[Any]) -> None:
        has_failed = request.cancelled() or request.exception() is not None
        if has_failed and not held.is_look_up:
            self._drop(held)
        elif self._held.get(held.block_id) is held:  # also without content: a late client must not wait for its LookUp
            unused_bytes = held.counted_bytes - OVERHEAD_BYTES - len(held.content or b"")
            held.counted_bytes -= unused_bytes
            self.held_bytes -= unused_bytes
            held.expiry = asyncio.get_running_loop().call_later(HELD_S, self._expire, held)

    def _expire(self, held: _Held) -> None:
        if held.keeping is None:
            self._drop(held)

    def _drop(self, held: _Held) -> None:
        if self._held.get(held.block_id) is held:
            del self._held[held.block_id]
            self.held_bytes -= held.counted_bytes
            self._pay(held, len(held.content or b""))
        if held.expiry is not None:
            held.expiry.cancel()

    def _pay(self, held: _Held, length_bytes: int) -> None:
        if held.unpaid:
            self._metrics.add(counters.BLOCKS_READ_UFS)
            self._metrics.count_fetch(held.block_id, length_bytes, held.unpaid)
            held.unpaid = ""

    def _start(self, work: Coroutine[Any, Any, Any], name: str) -> asyncio.Task[Any]:
        task = asyncio.create_task(work, name=name)
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)
        return task


async def _result(held: _Held) -> Any:
    if not held.request.done():
        await asyncio.wait((held.request,))
    if held.request.cancelled():
        raise Unavailable(f"Block {held.block_id} was not read: the worker is stopping.")
    return held.request.result()


class HeldRange:
    """A range of held content, as a `sending.Source`; its reader has waited for the storage, or a master has."""

    hit_bytes = 0

    def __init__(self, content: bytes, begin: int, end: int, keeping: asyncio.Task[None] | None) -> None:
        self.miss_bytes = 0
        self._content = content
        self._begin, self._end = begin, min(end, len(content))
        self._keeping = keeping

    async def response(self, length_max: int, *, is_summed: bool) -> bytes:
        position = self._begin + self.miss_bytes
        data = self._content[position : min(position + length_max, self._end)]
        self.miss_bytes += len(data)
        return response_with(data, is_summed=is_summed) if data else b""

    async def finish(self) -> None:
        """Wait until the block is cached, if it is to be."""
        if self._keeping is not None:
            await asyncio.wait((self._keeping,))

    async def close(self) -> None:
        """Do nothing."""
