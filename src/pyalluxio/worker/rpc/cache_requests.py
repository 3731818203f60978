"""Cache, AsyncCache and Load: cache whole blocks here, from another worker or from the under storage.

Requests wait in one bounded queue; two requests for a block share the work. An asynchronous request is accepted at once
and its failure only logged; a synchronous one is answered when the block is here or cannot be.

    queue -> read from the source and write here, `tasks_max` blocks at a time -> report to the master -> answered

While blocks are being reported, the next ones are read already, so that no connection to the source is idle.

An asynchronous request for another worker's block is for a spare replica (`masters/spare_replicas.py`). It only takes
free space, unless the block is hot, and this worker never fetches it from the under storage. One that only reports
reads is counted, until the copy pays (`store/remote_reads.py`).
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import AsyncGenerator, Awaitable, Callable, Collection, Sequence
from contextlib import aclosing, closing, suppress
from typing import Any

from msgspec import Struct, field
from msgspec.structs import replace

from pyalluxio.concurrency.shielding import retrieve_error, shield, wait_for
from pyalluxio.errors import (
    AlluxioError,
    BlockAlreadyExists,
    BlockDoesNotExist,
    Cancelled,
    DownloadDamaged,
    Internal,
    InvalidArgument,
    InvariantViolated,
    NotFound,
    OutOfSpace,
    Status,
    UfsError,
    Unavailable,
)
from pyalluxio.ids import BlockId, SessionId
from pyalluxio.obs.request_id import count_for, current_user
from pyalluxio.schemes import is_bucket
from pyalluxio.ufs.checksums import ALGORITHMS, CRC32C, MD5
from pyalluxio.wire.blocks.checksums import Checksums, crc32c, require_sent
from pyalluxio.wire.bucket_waits import BUCKET_STEP_MAX_S
from pyalluxio.wire.gen import block_worker_pb2 as pb
from pyalluxio.worker import metrics as counters
from pyalluxio.worker.disk.new_blocks import new_session
from pyalluxio.worker.disk.open_blocks import BlockWriter
from pyalluxio.worker.disk.scrub import scrub, sum_of
from pyalluxio.worker.masters.peer_channels import PeerChannels
from pyalluxio.worker.parallel_tasks import ParallelTasks
from pyalluxio.worker.rpc.owner_relay import OwnerRelay
from pyalluxio.worker.rpc.stream_calls import check_block_id
from pyalluxio.worker.store import CommittedBlock, Role
from pyalluxio.worker.store.remote_reads import RemoteReads
from pyalluxio.worker.ufs import stored_ranges
from pyalluxio.worker.ufs.fetches import Fetches
from pyalluxio.worker.ufs.stored_ranges import StoredBlock
from pyalluxio.worker.ufs.ufs_mounts import UfsMounts
from pyalluxio.worker.ufs.whole_objects import Content

log = logging.getLogger(__name__)

# Larger pieces are copied once more, into fresh memory, and the connection is idle while they are written.
PIECE_BYTES = 1 << 20
CHUNK_BYTES = 1 << 20
WAIT_FOR_OTHER_S = 30.0
REMOTE_READ_TIMEOUT_S = 180.0
# Blocks in work for each one that is being read: small ones take longer to report than to read.
IN_WORK_PER_READ = 4
REPLACING_WAIT_S = 5.0  # the master waits 10 s for the end of a load, and then counts this worker as unreachable
# A reader has the last byte of a block before its worker has committed it, so a spare replica is tried again.
SPARE_PAUSES_S = (0.0, 0.1, 0.5)

_RETRYABLE = frozenset({Status.UNAVAILABLE, Status.CANCELLED, Status.RESOURCE_EXHAUSTED, Status.DEADLINE_EXCEEDED})


class CacheOrigin(Struct, frozen=True):
    """The source of a block; without a worker, the under storage."""

    block: StoredBlock
    worker: str = ""  # "host:port"
    ufs_options: Any = None  # passed on to that worker
    is_moving: bool = False  # the other worker is being removed, and this copy may be the only one then
    is_spare: bool = False
    is_hot: bool = False  # a spare replica that may evict other blocks
    is_for_master: bool = False  # no user has asked for it, as when a pinned file needs a copy
    user: str = field(default_factory=current_user)  # for whom the bytes from the under storage are counted


class CacheRequests:
    """Handles the calls; call `start` before, and `close` after."""

    def __init__(
        self,
        fetches: Fetches,
        mounts: UfsMounts,
        *,
        own_hosts: Collection[str],
        own_port: Callable[[], int] = lambda: 0,
        channels: PeerChannels,
        report_changes: Callable[[], Awaitable[None]] | None = None,
        tasks_max: int = 8,
        queue_max: int = 512,
        relay: OwnerRelay | None = None,
        note_spare: Callable[[BlockId], None] = lambda block_id: None,
    ) -> None:
        self._relay = relay
        self._note_spare = note_spare
        self._blocks = fetches.blocks
        self._new_blocks, self._readers = fetches.new_blocks, fetches.new_blocks.readers
        self._mounts = mounts
        self._fetches = fetches
        self._metrics = fetches.metrics
        self._own_hosts = frozenset(own_hosts)
        self._own_port = own_port  # 0: no other worker is on these hosts
        self._channels = channels
        self._remote_reads = RemoteReads()
        self._report_changes = report_changes
        self.tasks_max = tasks_max
        self._reads = asyncio.Semaphore(tasks_max)
        self._replacing = asyncio.Lock()  # held from the removal of a damaged block until it is loaded again
        self._tasks = ParallelTasks("cache", IN_WORK_PER_READ * tasks_max, self._work)
        self._queue: asyncio.Queue[tuple[BlockId, CacheOrigin, asyncio.Future[None]]] = asyncio.Queue(queue_max)
        # By block, and by whether it is for a spare replica: those may end without a block, so no others rely on them.
        self._wanted: dict[tuple[BlockId, bool], asyncio.Future[None]] = {}

    def start(self) -> None:
        self._tasks.start()

    async def watch(self) -> None:
        """Wait indefinitely; raise the error of a task that ended."""
        await self._tasks.watch()

    async def close(self) -> None:
        await self._tasks.close()

    async def cache(self, request: Any, call: Any) -> Any:
        await self._cache(request, "Cache", is_async=getattr(request, "async"))
        return pb.CacheResponse()

    async def async_cache(self, request: Any, call: Any) -> Any:
        await self._cache(request, "AsyncCache", is_async=True)
        return pb.AsyncCacheResponse()

    async def load(self, request: Any, call: Any) -> Any:
        """Load every block of the request; return each failure with its block.

        A load ends with a request without blocks, after which it checks that its blocks are still cached.
        """
        if request.blockIdsToVerify:
            return await self._verify(request.blockIdsToVerify)
        if request.blockIdsToSum:
            return await self._sums(request.blockIdsToSum, MD5 if request.wantsMd5 else request.sumAlgorithm or CRC32C)
        if request.blocksToCompare:
            replaced = [await self.replace_if_other(_stored(block)) for block in request.blocksToCompare]
            return pb.LoadResponse(status=pb.SUCCESS, mendedBlocks=sum(replaced))
        if not request.blocks and self._report_changes is not None:
            try:
                async with asyncio.timeout(REPLACING_WAIT_S), self._replacing:  # or that block counts as evicted
                    await self._report_changes()
            except TimeoutError:
                await self._report_changes()
        failures = []
        results = await asyncio.gather(
            *(self._load_one(_stored(block), request.options.user) for block in request.blocks)
        )
        for block, error in zip(request.blocks, results, strict=True):
            if error is not None:
                is_retryable = error.status in _RETRYABLE
                failures.append(
                    pb.BlockStatus(block=block, code=int(error.status), message=str(error), retryable=is_retryable)
                )
        if not failures:
            return pb.LoadResponse(status=pb.SUCCESS)
        status = pb.FAILURE if len(failures) == len(request.blocks) else pb.PARTIAL_FAILURE
        return pb.LoadResponse(status=status, block_status=failures)

    async def _verify(self, block_ids: Sequence[int]) -> Any:
        """Scrub those of the blocks that are here; return what was mended, and each block that is still damaged.

        A block whose file is missing fails with NOT_FOUND, after the master has heard that it is no longer here.
        """
        response = pb.LoadResponse(status=pb.SUCCESS)
        for block_id in block_ids:
            try:
                scrubbed = await scrub(self._readers, self._metrics, BlockId(block_id))
                if scrubbed.is_missing:
                    raise BlockDoesNotExist(f"The file of block {block_id} is missing or too short on its worker.")
            except AlluxioError as error:
                response.status = pb.PARTIAL_FAILURE
                block = pb.Block(block_id=block_id, length=0)
                response.block_status.add(block=block, code=int(error.status), message=str(error))
            else:
                response.verifiedBytes += scrubbed.verified_bytes
                response.mendedBlocks += scrubbed.is_mended
        if response.block_status and self._report_changes is not None:
            await self._report_changes()
        return response

    async def _sums(self, block_ids: Sequence[int], algorithm: str) -> Any:
        if algorithm not in ALGORITHMS:
            raise InvalidArgument(f"This worker knows the checksums {', '.join(ALGORITHMS)}, not {algorithm[:20]!r}.")
        response = pb.LoadResponse(status=pb.SUCCESS)
        for block_id in block_ids:
            found, verified_bytes = await sum_of(self._readers, BlockId(block_id), algorithm)
            response.sums.append(found)
            response.verifiedBytes += verified_bytes
            await asyncio.sleep(0)
        return response

    async def replace_if_other(self, block: StoredBlock) -> bool:
        """Load a block again if the same version of its file has other bytes in the under storage; return whether."""
        block_id = block.block_id
        cached, _ = await sum_of(self._readers, block_id, CRC32C)
        if not cached or not block.ufs_path:
            return False
        crc = 0
        async with self._reads, await self._fetches.ufs_blocks.open(*block, is_whole_block=True) as source:
            for offset in range(0, block.length_bytes, PIECE_BYTES):
                crc = crc32c(await source.read(min(PIECE_BYTES, block.length_bytes - offset)), crc)
            self._metrics.count_fetch(block_id, block.length_bytes, source.mount_uri)
            await source.confirm()
        if f"{crc:08x}" == cached:
            return False
        log.error("Block %d differs from %s in the under storage, and is loaded again", block_id, block.ufs_path)
        async with self._replacing:
            is_removed = await self._blocks.remove(block_id)
            self._blocks.counts.lost += is_removed
            if (error := await self._load_one(block)) is not None:
                raise error
        return True

    async def load_block(self, block: StoredBlock, user: str) -> None:
        """Wait until a block is cached for a job, admitted or not. Raises the error of the storage or of the store."""
        check_block_id(block.block_id, "Load")
        mount = await self._mounts.get(block.mount_id)
        path = block.ufs_path and mount.path_below(block.ufs_path)
        source = CacheOrigin(block._replace(ufs_path=path), user=user or current_user(), is_for_master=not user)
        await self._enqueue(block.block_id, source, wait_for_room=True)

    async def _load_one(self, block: StoredBlock, user: str = "") -> AlluxioError | None:
        try:
            await self.load_block(block, user)
        except AlluxioError as error:
            return error
        return None

    async def _cache(self, request: Any, call: str, *, is_async: bool) -> None:
        block_id = BlockId(request.block_id)
        check_block_id(block_id, call)
        if request.length <= 0:
            raise InvalidArgument(
                f"{call} requests block {block_id} of {request.length} bytes; the length must be above 0."
            )
        read_bytes = getattr(request, "readBytes", 0) if is_async else 0
        if read_bytes > 0 and not self._remote_reads.pay_for_copy(block_id, request.length, read_bytes):
            return
        self._metrics.add(counters.CACHE_REQUESTS)
        self._metrics.add(counters.CACHE_REQUESTS_ASYNC if is_async else counters.CACHE_REQUESTS_SYNC)
        if self._blocks.store.committed(block_id) is not None:
            if not is_async:
                self._blocks.store.assign_role(block_id, Role.KEPT)
            if not is_async and not request.open_ufs_block_options.ufs_path:
                self._blocks.keep(block_id)  # see `CacheOrigin.is_moving`
            return
        if not is_async:
            await self._enqueue(block_id, await self._source(request))
            return
        try:
            source = await self._source(request)
            self._expect(block_id, source)
            if source.worker:
                source = replace(source, is_spare=True, is_hot=getattr(request, "isHot", False))
            elif source.block.ufs_path:
                relay = None if block_id in self._blocks.store.unreported else self._relay
                is_passed_on = relay is not None and await relay.pass_on(request)
                if is_passed_on or not self._blocks.store.admits(block_id, request.length):
                    return
            # A copy of an overflowed block would be pinned with its file, in a cache that had no space for it.
            if source.worker or not request.open_ufs_block_options.block_in_ufs_tier:
                self._add(block_id, source)
        except InvalidArgument:
            raise
        except AlluxioError as error:
            self._metrics.add(counters.CACHE_FAILED_BLOCKS)
            log.info("Not cached: %s", error)

    async def _source(self, request: Any) -> CacheOrigin:
        options = request.open_ufs_block_options
        path = options.ufs_path
        if path:
            path = (await self._mounts.get(options.mountId)).path_below(path)
        is_own = request.source_host in self._own_hosts and self._own_port() in (0, request.source_port)
        worker = "" if is_own else f"{request.source_host}:{request.source_port}"
        # Clients request spare copies without waiting for them.
        is_moving = bool(worker) and not path and not getattr(request, "async", True)
        block = StoredBlock(request.block_id, options.mountId, path, options.offset_in_file, request.length)
        return CacheOrigin(block, worker, options, is_moving)

    async def _enqueue(self, block_id: BlockId, source: CacheOrigin, *, wait_for_room: bool = False) -> None:
        """Wait until the block is here. It was asked for explicitly, so it is kept like one that is read often."""
        self._blocks.store.assign_role(block_id, Role.KEPT)
        if self._blocks.store.committed(block_id) is not None:
            return
        running = self._wanted.get((block_id, False))
        if running is not None:
            wait_s = BUCKET_STEP_MAX_S if is_bucket(source.block.ufs_path) else WAIT_FOR_OTHER_S
            try:
                await wait_for(shield(running), wait_s)
            except TimeoutError:
                raise Cancelled(
                    f"Another request has been caching block {block_id} for more than {wait_s:g} s."
                ) from None
            return
        if wait_for_room:
            done = self._want(block_id)
            try:
                await self._queue.put((block_id, source, done))
            except asyncio.CancelledError:
                # Without an end, every later request for the block would wait for this one.
                done.set_exception(Cancelled(f"The request to cache block {block_id} was cancelled. Try again."))
                raise
        else:
            done = self._add(block_id, source)
        await shield(done)

    def _make_ordinary(self, block_id: BlockId) -> None:
        """Stop treating a block as a spare replica, since a user or the master counts on it."""
        block = self._blocks.store.committed(block_id)
        if block is not None and block.role is Role.REPLICA:
            self._blocks.store.assign_role(block_id, Role.KEPT)

    def _add(self, block_id: BlockId, source: CacheOrigin) -> asyncio.Future[None]:
        running = self._wanted.get((block_id, False)) or self._wanted.get((block_id, source.is_spare))
        if running is not None:
            return running
        if self._queue.full():
            self._metrics.add(counters.CACHE_REJECTED_BLOCKS)
            raise Cancelled(
                f"{self._queue.maxsize} blocks are waiting to be cached; block {block_id} exceeds this limit. Raise "
                "alluxio.worker.network.async.cache.manager.queue.max or try again later."
            )
        done = self._want(block_id, is_spare=source.is_spare)
        self._queue.put_nowait((block_id, source, done))
        return done

    def _want(self, block_id: BlockId, *, is_spare: bool = False) -> asyncio.Future[None]:
        """Return a future that is done when the block is here; requests for the same block share it."""
        done: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        self._wanted[block_id, is_spare] = done
        done.add_done_callback(lambda _: self._wanted.pop((block_id, is_spare), None))
        done.add_done_callback(retrieve_error)  # `_work` logs it
        return done

    async def _work(self) -> None:
        while True:
            block_id, source, done = await self._queue.get()
            self._metrics.active_caching += 1
            try:
                await self._fetch(block_id, source)
                done.set_result(None)
            except AlluxioError as error:
                log.warning("Block %d was not cached: %s", block_id, error)
                self._fail(done, error)
            except asyncio.CancelledError:
                self._fail(done, Unavailable(f"Block {block_id} was not cached: the worker is stopping."))
                raise
            except Exception as error:
                log.exception("Block %d was not cached because of an unexpected error", block_id)
                self._fail(done, Internal(f"Block {block_id} was not cached: {type(error).__name__}: {error}"))
                if isinstance(error, InvariantViolated):
                    raise
            finally:
                self._metrics.active_caching -= 1

    def _fail(self, done: asyncio.Future[None], error: AlluxioError) -> None:
        self._metrics.add(counters.CACHE_FAILED_BLOCKS)
        done.set_exception(error)

    async def _fetch(self, block_id: BlockId, source: CacheOrigin) -> None:
        """Copy a block here and report it to the master. Raises the error of the source or of the store."""
        count_for(source.user)  # whose part of the storage's limits it uses
        if source.is_spare:
            block = await self._copy_spare(block_id, source)
        else:
            async with self._reads:
                await self._fetches.until_loaded(block_id)  # as a spare replica
                self._make_ordinary(block_id)
                block = await self._copy(block_id, source)
        if block is not None:
            try:
                await self._fetches.commit(block)
            finally:
                if block.role is Role.REPLICA:
                    self._note_spare(block_id)
            self._metrics.add(counters.CACHE_SUCCEEDED_BLOCKS)
            self._metrics.add(counters.CACHE_BLOCKS_SIZE, source.block.length_bytes)

    async def _copy_spare(self, block_id: BlockId, source: CacheOrigin) -> CommittedBlock | None:
        """Copy a block from the worker that has it; return None if there is no free space, or it has no whole block.

        Official clients also name the block's place in the storage, and expect the block to be cached in any case.
        Then the worker that has fetched for them completes it.
        """
        only_cached = replace(source, block=source.block._replace(ufs_path=""), ufs_options=None)
        for pause_s in SPARE_PAUSES_S[:1] if source.block.ufs_path else SPARE_PAUSES_S:
            await asyncio.sleep(pause_s)
            with suppress(NotFound):
                async with self._reads:
                    return await self._copy(block_id, only_cached)
        if not source.block.ufs_path:
            return None
        relay = self._relay
        if relay is not None and (
            owner := await relay.owner_behind(block_id, source.block.length_bytes, source.worker)
        ):
            is_own = relay.peers.is_own(owner)
            source = replace(source, worker="" if is_own else owner.address.target, is_spare=not is_own)
            self._expect(block_id, source)
            if is_own and not self._blocks.store.admits(block_id, source.block.length_bytes):
                return None
        with suppress(NotFound):  # that worker has not admitted the block
            async with self._reads:
                return await self._copy(block_id, source)
        return None

    def _expect(self, block_id: BlockId, source: CacheOrigin) -> None:
        """Tell the store who is charged. For a copy that a server wants, the master is asked."""
        user = None if source.is_hot or source.is_moving or source.is_for_master else source.user
        self._blocks.store.shares.expect(block_id, user, source.block.ufs_path)

    def _has_free_space(self, length_bytes: int) -> bool:
        store = self._blocks.store
        return any(store.has_room(location, length_bytes) for location in store.usable_locations)

    async def _copy(self, block_id: BlockId, source: CacheOrigin) -> CommittedBlock | None:
        """Copy a block here; return None if it is here, another stream is writing it, or it is a needless spare."""
        if self._blocks.store.committed(block_id) is not None or self._fetches.is_loading(block_id):
            return None
        self._expect(block_id, source)
        if not source.is_spare and (kept := await self._fetches.keep_from_memory(source.block)) is not None:
            return kept
        cached = self._blocks.store.partial(block_id)
        is_fetched = block_id in self._fetches.running
        if source.is_spare and (is_fetched or not (source.is_hot or self._has_free_space(source.block.length_bytes))):
            return None
        # A peer sends the whole block, which replaces the pages here, unless they are being read.
        is_shared = is_fetched or (cached is not None and (cached.readers or not source.worker))
        if is_shared and source.block.ufs_path and not source.is_spare:
            with suppress(OutOfSpace):  # in the directory of the pages; the whole block may fit into another
                self._metrics.add(counters.CACHE_UFS_BLOCKS)
                return await self._fetches.complete(source.block, source.user)
        with self._fetches.loading(block_id):
            return await self._write(block_id, source)

    async def _write(self, block_id: BlockId, source: CacheOrigin) -> CommittedBlock | None:
        session = new_session()
        try:
            await self._new_blocks.create(
                session, block_id, source.block.length_bytes, pin=source.is_moving, is_copy=True
            )
        except BlockAlreadyExists:
            return None
        try:
            if source.is_spare:
                self._blocks.store.assign_role(block_id, Role.REPLICA)
            self._metrics.add(counters.CACHE_REMOTE_BLOCKS if source.worker else counters.CACHE_UFS_BLOCKS)
            return await self._new_blocks.commit(session, block_id, await self._fill(session, block_id, source))
        finally:
            self._new_blocks.end_session(session)

    async def _fill(self, session: SessionId, block_id: BlockId, source: CacheOrigin) -> Checksums:
        with closing(self._new_blocks.open_writer(session, block_id)) as writer:
            if source.worker:
                async with aclosing(self._from_worker(block_id, source)) as pieces:
                    async for piece in pieces:
                        await writer.write(piece)
            else:
                await self._fill_from_ufs(writer, source)
        if writer.position != source.block.length_bytes:
            raise Unavailable(
                f"Block {block_id} should have {source.block.length_bytes} bytes; its source sent {writer.position}."
            )
        return writer.checksums

    async def _fill_from_ufs(self, writer: BlockWriter, source: CacheOrigin) -> None:
        block, whole_objects = source.block, self._fetches.whole_objects
        opened = await self._fetches.ufs_blocks.open(
            *block, describes=not block.offset_in_file, may_host=True, is_whole_block=True
        )
        async with opened:
            whole_objects.expect(block, opened)
            while (length := min(stored_ranges.RANGE_BYTES, block.length_bytes - writer.position)) > 0:
                await writer.write_by(opened.copy, length)
                self._metrics.count_fetch(writer.block_id, length, opened.mount_uri, source.user)
            await opened.confirm()
        try:
            await whole_objects.compare(block, opened, Content(writer.read, writer.checksums))
        except DownloadDamaged as error:
            if opened.version[0] == block.length_bytes:
                whole_objects.note_told(block.block_id)
            raise UfsError(str(error)) from None  # a load tries again

    async def _from_worker(self, block_id: BlockId, source: CacheOrigin) -> AsyncGenerator[bytes, None]:
        request = pb.ReadRequest(block_id=block_id, offset=0, length=source.block.length_bytes, chunk_size=CHUNK_BYTES)
        request.wantsChecksum = True
        if source.ufs_options is not None:
            request.open_ufs_block_options.CopyFrom(source.ufs_options)
        async with self._channels.reading(source.worker, REMOTE_READ_TIMEOUT_S) as stream:
            position = crc = 0
            await stream.write(request)
            while position < source.block.length_bytes and (response := await stream.read()) is not None:
                data = response.chunk.data
                position, crc = position + len(data), crc32c(data, crc)
                request.offset_received = position
                # The sender may have sent everything and closed the stream; then it needs no acknowledgement.
                await stream.write_unless_ended(request)
                yield data
            last = None
            with suppress(AlluxioError):
                await stream.done_writing()
                last = await stream.read()  # official and older workers end without a checksum
            if last is not None and last.HasField("crc32c"):
                require_sent(last.crc32c, crc, f"block {block_id}")


def _stored(block: Any) -> StoredBlock:
    return StoredBlock(block.block_id, block.mountId, block.ufs_path, block.offset_in_file, block.length)
