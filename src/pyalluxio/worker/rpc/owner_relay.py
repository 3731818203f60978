"""Passes the cold reads of official clients on to the owner of the block, so that all readers share one fetch.

Official clients cannot compute the owner (`client/ownership.py`). Masters give them DeterministicHashPolicy instead, so
they all ask one worker for a block, but usually not the one that Python clients and loads ask. That worker streams the
bytes from the owner and keeps nothing; the next reader finds the block at the owner.

Rule 1: only the worker that this default chooses passes a request on. A client that asks another one has a policy of
        its own, or has seen a failure, and that choice stands. So does any policy that is set for the cluster.
Rule 2: Python clients and workers have chosen deliberately, so their requests are never passed on. They are recognized
        by their links, or by the checksums that they ask for. So no request is passed on twice.
Rule 3: the owner is never needed. If it fails or stalls, this worker continues from the storage at the same byte, and
        for a while takes the next worker in the order for the owner, as Python clients do. With a bucket, or under
        a mount's limit, an owner has only stalled if it answers no probe either: this worker would wait just as long.

Any client may also ask for a spare replica that was evicted after it opened the file. That request is passed on to a
worker that still has the block, without its place in the storage, so that worker neither fetches nor passes it on.
"""

from __future__ import annotations

import asyncio
import logging
import time
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import AbstractAsyncContextManager, AsyncExitStack, asynccontextmanager, suppress
from typing import TYPE_CHECKING, Any, NamedTuple, cast

from pyalluxio.client.official_hashes import by_hash
from pyalluxio.client.ownership import owner
from pyalluxio.client.read.block_reader import ReadRange, RemoteBlockReader, UfsBlock
from pyalluxio.client.read.block_sources import NOTHING
from pyalluxio.concurrency.shielding import quiet_task
from pyalluxio.errors import AlluxioError, Status
from pyalluxio.obs.request_id import current_user
from pyalluxio.schemes import is_bucket
from pyalluxio.wire.bucket_waits import BUCKET_STEP_MAX_S
from pyalluxio.wire.client.worker_probe import probe
from pyalluxio.wire.gen import block_worker_pb2 as pb
from pyalluxio.wire.methods import method
from pyalluxio.worker.disk.block_io import response_with
from pyalluxio.worker.rpc.sending import CHUNK_BYTES_DEFAULT, Source
from pyalluxio.worker.rpc.stream_calls import SERVICE

if TYPE_CHECKING:
    from pyalluxio.client.file_info import WorkerInfo
    from pyalluxio.ids import BlockId
    from pyalluxio.worker.masters.peers import Peers
    from pyalluxio.worker.masters.spare_replicas import SpareReplicas

log = logging.getLogger(__name__)

# How long the owner may take for one chunk. A slower folder is read by both workers.
STALL_S = 5.0
THROTTLED_S = 150.0  # less than clients wait for a chunk
AVOIDED_S = 30.0
HOLDERS_TIMEOUT_S = 1.0

_SILENT = frozenset({Status.UNAVAILABLE, Status.DEADLINE_EXCEEDED, Status.UNAUTHENTICATED})

Opened = Callable[[Any], AbstractAsyncContextManager[Source]]


class Target(NamedTuple):
    """The worker to which a request is passed on, and whether it should fetch a block that it lacks."""

    worker: WorkerInfo
    may_fetch: bool


class OwnerRelay:
    """Finds the owner for the requests of official clients, and passes them on."""

    def __init__(
        self, peers: Peers, spares: SpareReplicas, is_limited: Callable[[int], Awaitable[bool]] | None = None
    ) -> None:
        """is_limited  returns whether the mount with this id has limits"""
        self.is_limited = is_limited
        self.peers = peers
        self.spares = spares
        self._avoided_until_s: dict[int, float] = {}  # by worker id

    async def target_of(self, request: Any) -> Target | None:
        """Return where to pass on a client's request for a block that is not here; None if it is fetched here."""
        block_id, options = request.block_id, request.open_ufs_block_options
        if not options.ufs_path or request.offset >= options.block_size:
            return None
        if self.spares.was_spare(block_id) and (holder := await self._holder(block_id)) is not None:
            return Target(holder, may_fetch=False)
        if not (request.wantsChunkChecksums or request.isFromLink or options.no_cache):  # see rule 2
            worker = await self.owner_behind(block_id, options.block_size)
            return None if worker is None else Target(worker, may_fetch=True)
        return None

    async def _holder(self, block_id: BlockId) -> WorkerInfo | None:
        """Return another worker that has a block, if the master names one soon."""
        await self.peers.refresh()
        holders = []
        with suppress(AlluxioError, TimeoutError):
            async with asyncio.timeout(HOLDERS_TIMEOUT_S):
                holders = await self.peers.holders(block_id)
        others = [one for one in self._answering() if one.address in holders and not self.peers.is_own(one)]
        if not others:
            self.spares.forget(block_id)
        return owner(block_id, others) if others else None

    def _answering(self) -> list[WorkerInfo]:
        now_s = time.monotonic()
        avoided = self._avoided_until_s = {one: end_s for one, end_s in self._avoided_until_s.items() if end_s > now_s}
        return [one for one in self.peers.workers if one.worker_id not in avoided and not one.is_silent]

    async def owner_behind(self, block_id: int, block_bytes: int, asked: str = "") -> WorkerInfo | None:
        """Return the owner of a block, if official clients ask another worker for it by default; else None.

        asked  the `host:port` of the worker that a client has asked; "" for this one
        """
        peers = self.peers
        await peers.refresh()
        if not peers.is_hash_default or len(peers.workers) < 2:
            return None
        chosen = next(iter(by_hash(block_id, block_bytes, peers.workers)), None)
        if chosen is None or not (asked in chosen.address.names if asked else peers.is_own(chosen)):
            return None
        able = [one for one in self._answering() if one.capacity_bytes >= block_bytes]
        return None if not able or (first := owner(block_id, able)) is chosen else first

    def note_failure(self, worker: WorkerInfo, block_id: int, error: AlluxioError | TimeoutError) -> None:
        """Avoid an owner for a while, unless the error is its answer about this block."""
        log.info("Fetching block %d without its owner %s: %r", block_id, worker.address, error)
        if isinstance(error, TimeoutError) or error.status in _SILENT:
            self._avoided_until_s[worker.worker_id] = time.monotonic() + AVOIDED_S

    @asynccontextmanager
    async def opened(self, request: Any, target: Target, opened_here: Opened) -> AsyncIterator[Source]:
        """Give the source of a request that is passed on to a worker; `opened_here` gives the one to fall back on."""
        async with AsyncExitStack() as on_exit:
            yield _RelayedRange(self, request, target, opened_here, on_exit)

    async def pass_on(self, request: Any) -> bool:
        """Pass an asynchronous CacheRequest for a fetch from the storage on to the owner; return whether it took it."""
        is_passed = getattr(request, "isForOwner", False)  # the request of AsyncCache has no such field
        worker = None if is_passed else await self.owner_behind(request.block_id, request.length)
        if worker is None:
            return False
        passed = pb.CacheRequest(block_id=request.block_id, length=request.length, isForOwner=True)
        passed.open_ufs_block_options.CopyFrom(request.open_ufs_block_options)
        passed.source_host, passed.source_port = worker.address.host, worker.address.data_port
        setattr(passed, "async", True)
        try:
            async with asyncio.timeout(STALL_S):
                await self.peers.channel(worker.address).unary(method(SERVICE, "Cache"), passed, STALL_S)
        except (AlluxioError, TimeoutError) as error:
            self.note_failure(worker, request.block_id, error)
            return False
        return True


class _RelayedRange:
    """The bytes of a request from the block's owner, and after a failure from this worker."""

    def __init__(
        self, relay: OwnerRelay, request: Any, target: Target, opened_here: Opened, on_exit: AsyncExitStack
    ) -> None:
        self._relay = relay
        self._request = request
        self._worker, self._may_fetch = target
        self._opened_here = opened_here
        self._on_exit = on_exit
        self._position = request.offset
        self._end = min(request.open_ufs_block_options.block_size, request.offset + request.length)
        self._reader: RemoteBlockReader | None = None
        self._pending = NOTHING
        self._here: Source | None = None

    async def response(self, length_max: int, *, is_summed: bool) -> bytes:
        if self._here is None and not self._pending and self._position < self._end:
            try:
                self._pending = await self._unless_stalled(length_max)
            except (AlluxioError, TimeoutError) as error:
                self._relay.note_failure(self._worker, self._request.block_id, error)
                await self._fall_back()
        if self._here is not None:
            return await self._here.response(length_max, is_summed=is_summed)
        data, self._pending = self._pending[:length_max], self._pending[length_max:]
        self._position += len(data)
        return response_with(cast("bytes", data), is_summed=is_summed) if data else b""

    async def finish(self) -> None:
        """Wait until the worker that has fetched the block has committed it."""
        if self._here is not None:
            await self._here.finish()
        elif self._reader is not None:
            await self._reader.close()

    async def _unless_stalled(self, length_max: int) -> memoryview:
        """Return the next chunk. Raises TimeoutError, and the errors of the owner."""
        is_limited, options = self._relay.is_limited, self._request.open_ufs_block_options
        is_object = is_bucket(options.ufs_path)
        if not (self._may_fetch and (is_object or (is_limited and await is_limited(options.mountId)))):
            async with asyncio.timeout(STALL_S):
                return await self._next_chunk(length_max, STALL_S)
        channel = self._relay.peers.channel(self._worker.address)
        chunk = quiet_task(self._next_chunk(length_max, BUCKET_STEP_MAX_S if is_object else THROTTLED_S))
        try:
            while not (await asyncio.wait((chunk,), timeout=STALL_S))[0]:
                await probe(channel, STALL_S)
            return chunk.result()
        finally:
            chunk.cancel()

    async def _next_chunk(self, length_max: int, timeout_s: float) -> memoryview:
        if self._reader is None:
            request, options = self._request, self._request.open_ufs_block_options
            ufs = UfsBlock(
                options.ufs_path, options.offset_in_file, options.block_size, options.mountId, no_cache=False
            )
            what = ReadRange(
                request.block_id,
                self._position,
                self._end - self._position,
                ufs if self._may_fetch else None,
                position_short=request.position_short,
                chunk_bytes=min(length_max, CHUNK_BYTES_DEFAULT),
                for_user=current_user(),
            )
            self._reader = await RemoteBlockReader.open(
                self._relay.peers.channel(self._worker.address), what, timeout_s
            )
            self._on_exit.callback(self._reader.cancel)
        return await self._reader.next_chunk() or NOTHING

    async def _fall_back(self) -> None:
        if self._reader is not None:
            self._reader.cancel()
        rest = pb.ReadRequest()
        rest.CopyFrom(self._request)
        rest.offset, rest.length = self._position, self._end - self._position
        self._here = await self._on_exit.enter_async_context(self._opened_here(rest))
