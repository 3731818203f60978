"""One version of an open file: where its blocks are, and what to do when no source has them.

`FileSources` gives the loop of `failover.py` what only a client knows. It asks `policy.source_for_block` with the
file's status and the list of live workers, and fetches both again after a pause. Each new status is compared with the
old one, so the bytes of two versions are never mixed.

A detour reads the same block through another worker while the usual one is late (`silent_workers.py`). That worker
compares the storage's version with the block's, as for every read, and is told not to cache what it fetches.

A worker notices a damaged download only at its end (`worker/ufs/whole_objects.py`), when a slow reader may have had the
damage already. So the last byte that was not cached at the open is never taken as a plain hit: its request says how
long the file has been open, and the worker refuses it if it has found damage since then.
"""

from __future__ import annotations

import asyncio
from collections.abc import Mapping
from contextlib import suppress
from functools import partial
from typing import TYPE_CHECKING, TypeGuard

from pyalluxio.client.local_copies import allows_another_copy, request_copy
from pyalluxio.client.masters.leader import is_unreachable
from pyalluxio.client.options import get_status
from pyalluxio.client.ownership import owner
from pyalluxio.client.policy import Source, SourceKind, is_in_ufs, source_for_block
from pyalluxio.client.read.block_reader import ReadRange, UfsBlock
from pyalluxio.client.read.block_sources import (
    CLOSE,
    CONNECT,
    FIRST,
    BlockSource,
    LocalFileSource,
    OpenBlockFiles,
    UnusableFile,
    WorkerSource,
    unwatched,
)
from pyalluxio.client.read.failover import BlockRead, Sources
from pyalluxio.client.silent_workers import Detour, WorkerWait
from pyalluxio.concurrency.retry import RESTARTING, TRANSIENT, Retry
from pyalluxio.concurrency.shielding import quiet_task
from pyalluxio.errors import (
    AlluxioError,
    BlockHasNoCopy,
    BlockIsGone,
    FileUnreadable,
    InvalidArgument,
    NotFound,
    OutOfRange,
    Status,
    Unavailable,
    from_status,
)
from pyalluxio.hedging.policy import size_class
from pyalluxio.schemes import is_bucket
from pyalluxio.ufs import fingerprint
from pyalluxio.wire.blocks.small_blocks import (
    LOOKED_UP_BYTES_MAX,
    SMALL_BLOCK_BYTES_MAX,
)

if TYPE_CHECKING:
    from pyalluxio.client.context import Context
    from pyalluxio.client.file_info import BlockInfo, FileInfo, WorkerAddress, WorkerInfo

_RETRYABLE = TRANSIENT | RESTARTING
# If the under storage lacks the file, the replica that is known here may be evicted while another worker has one.
_RETRYABLE_WITHOUT_UFS = _RETRYABLE | {Status.NOT_FOUND}

LOST_BELIEVED_S = 5.0
# After so many bytes from the storage a detour ends, and the read returns to its worker if that is fast again.
DETOUR_BYTES_MAX = 8 << 20


class FileReplaced(OutOfRange):
    """The path of an open file now refers to another file or version; `now` is its status."""

    def __init__(self, opened: FileInfo, status: FileInfo) -> None:
        super().__init__(
            f"{opened.path} was replaced while it was read: file {opened.file_id} of {opened.length} bytes was opened, "
            f"now it is file {status.file_id} of {status.length} bytes. Open it again."
        )
        self.now = status


def has_other_content(opened: FileInfo, now: FileInfo) -> bool:
    """Return whether a path has other content than before.

    The modification time does not count: setting a TTL changes it as well. A fingerprint counts once both are
    known, since a file that was persisted meanwhile has gained one.
    """
    if opened.is_direct or now.is_direct:
        return opened.length != now.length or not fingerprint.is_same_content(
            opened.ufs_fingerprint, now.ufs_fingerprint
        )
    if opened.loaded_id and now.loaded_id and opened.file_id != now.file_id:  # the master may have forgotten it
        return (opened.stable_id, opened.ufs_path, opened.block_size_bytes) != (
            now.stable_id,
            now.ufs_path,
            now.block_size_bytes,
        )
    if (opened.file_id, opened.length, opened.block_ids) != (now.file_id, now.length, now.block_ids):
        return True
    before, after = fingerprint.parse(opened.ufs_fingerprint), fingerprint.parse(now.ufs_fingerprint)
    return before is not None and after is not None and not before.matches_content(after)


def is_cold(source: BlockSource) -> TypeGuard[WorkerSource]:
    """Return whether a source is the worker that fetches a block from the under storage, and may cache it."""
    return isinstance(source, WorkerSource) and source.place.kind is SourceKind.UFS and not source.is_detour


class FileSources(Sources):
    """The sources of one version of a file. `status` is replaced by newer ones of that version."""

    fetches_whole = False  # the next request for the storage has its worker fetch all of the block; see `scheduler.py`
    has_read = False  # some bytes were received, or are on their way
    last_cold_byte = -1  # of an object, until a worker has sent it

    def __init__(self, context: Context, status: FileInfo, read_type: str) -> None:
        super().__init__()
        self._context = context
        self._settings = settings = context.settings_at(status.path)
        self.status = status
        self._status_at_s = self._opened_s = context.clock()
        if status.length > SMALL_BLOCK_BYTES_MAX and is_bucket(status.ufs_path):
            cold = next((block for block in reversed(status.blocks) if not block.locations), None)
            self.last_cold_byte = -1 if cold is None else cold.offset + cold.length - 1
        self.read_type = read_type
        self.timeout_s = settings.read_timeout_s
        self.files = OpenBlockFiles(
            context, settings.read_timeout_s, promote=read_type == "CACHE_PROMOTE", grant=status.grant
        )
        self._without_file: set[int] = set()  # ids of blocks for which `open_at` found no file
        self._cache_requested: set[int] = set()  # block ids
        self._received_bytes: dict[int, int] = {}  # by block id: from the storage, through a worker on another host
        self._turn = 0  # among replicas; drawn when a block first has several
        self._has_listed_workers = False  # anew, for this file
        self.fetching_workers: Mapping[int, WorkerAddress] = {}  # that were asked to fetch blocks ahead, by block id
        self.is_closed = False

    async def close(self) -> None:
        """Close the block files; no further source is chosen."""
        self.is_closed = True
        await self.files.close()

    @property
    def expires_at_s(self) -> float:
        """When the master has to be asked for the status again."""
        return self._status_at_s + self._settings.status_expires_s

    def block_at(self, position: int) -> BlockInfo:
        """Return the block that holds a byte of the file."""
        status = self.status
        index = position // status.block_size_bytes
        if index >= len(status.blocks):
            raise Unavailable(f"Byte {position} of {status.path} is beyond its {len(status.blocks)} blocks.")
        return status.blocks[index]

    def read_at(self, position: int, count: int | None = None) -> BlockRead:
        """Return a read from a position to the end of its block, or a positioned read of at most `count` bytes."""
        block = self.block_at(position)
        offset = position - block.offset
        if offset >= block.length:
            raise Unavailable(f"Byte {position} of {self.status.path} is beyond the end of block {block.block_id}.")
        if count is None:
            return BlockRead(self, block, offset, block.length)
        return BlockRead(self, block, offset, min(offset + count, block.length), is_positioned=True)

    @property
    def is_caching(self) -> bool:
        return self.read_type != "NO_CACHE"

    def is_cached(self, begin: int, end: int) -> bool:
        """Return whether all blocks of a range had a location when the master was last asked."""
        size = self.status.block_size_bytes
        return all(block.locations for block in self.status.blocks[begin // size : -(-end // size)])

    def must_ask(self, begin: int, end: int) -> bool:
        """Return whether the request for a range has to confirm the bytes that were read before."""
        return begin <= self.last_cold_byte < end and self.has_read

    def _confirms(self, read: BlockRead) -> bool:
        return self.must_ask(read.block.offset + read.offset, read.block.offset + read.end)

    def fetches_pages(self, block: BlockInfo) -> bool:
        """Return whether a request for a part of a block costs the storage only that part."""
        return not block.locations and is_in_ufs(self.status) and self._has_workers_with_pages()

    def _has_workers_with_pages(self) -> bool:
        """Official and older workers cache a block only if one request reads all of it, or one asks for that."""
        return not self.is_caching or all(worker.caches_pages for worker in self._context.workers_known)

    # --- choosing ---------------------------------------------------------------------------------------------------

    async def choose(self, read: BlockRead) -> BlockSource:
        context, settings = self._context, self._settings
        if self.is_closed:
            raise InvalidArgument(f"{self.status.path} is closed.")
        if read.may_open_file and read.block.offset in self.files.by_offset and not self._confirms(read):
            self.has_read = True
            return LocalFileSource(self.files, read.block, read.offset)
        if context.clock() > self.expires_at_s:
            await self._refresh()
        # If all other workers fail to read a stored file, ask the master again instead of waiting for a silent one.
        ruled_out = () if is_in_ufs(self.status) else self.failed
        workers = await context.answering_workers(ruled_out, settings.ufs_read_policy)
        block = self.block_at(read.block.offset)  # with the latest locations
        read.was_owned = self.status.is_owned
        if not self._has_listed_workers and self._is_on_unlisted_worker(block):
            self._has_listed_workers = True
            workers = await context.answering_workers(ruled_out, settings.ufs_read_policy, fresh=True)
        if read.is_window and not read.is_positioned and not self._has_workers_with_pages():
            read.end, read.is_window = block.length, False  # they were not known yet
        fetching = self.fetching_workers.get(block.block_id) if self.fetching_workers else None
        if fetching is not None and fetching not in self.failed and not block.locations:
            workers = [one for one in workers if one.address == fetching] or workers  # a policy may choose at random
        confirms = self._confirms(read)
        place = self._best_place(block, workers, may_open_file=read.may_open_file and not confirms)
        self.has_read = True
        if context.silent.avoided and (other := self._instead_of_avoided(read, place)) is not None:
            return other
        watch = partial(self.watch, read, place)
        if place.kind is SourceKind.FILE:
            return LocalFileSource(self.files, block, read.offset, place.address, watch)
        what = self._rest_of(read, block)
        if confirms:
            what = what._replace(open_for_ms=int((context.clock() - self._opened_s) * 1000))
        if self.fetches_whole and place.kind is SourceKind.UFS and what.length < block.length:
            what, self.fetching_workers = what._replace(fetches_whole=True), {block.block_id: place.address}
            watch = partial(watch, size_bytes_min=block.length)  # its first byte comes after all of them
        self.fetches_whole = False
        return WorkerSource(context, place, what, self._deadline_s(place), watch)

    def _deadline_s(self, place: Source) -> float:
        """Return how long a worker that answers its probes may take for the next bytes."""
        waits_for_bucket = place.kind is SourceKind.UFS and is_bucket(self.status.ufs_path)
        return self._settings.for_bucket.read_s if waits_for_bucket else self.timeout_s

    def _is_on_unlisted_worker(self, block: BlockInfo) -> bool:
        """Return whether only an old list of workers would send a read to the storage, as just after a restart."""
        holders, context = {location.address for location in block.locations} - self.failed, self._context
        if not holders or context.only_workers or not is_in_ufs(self.status):
            return False
        return holders.isdisjoint(worker.address for worker in context.workers_known)

    def _best_place(self, block: BlockInfo, workers: list[WorkerInfo], *, may_open_file: bool) -> Source:
        settings, may_open = self._settings, self._may_short_circuit if may_open_file else None
        if len(block.locations) > 1 and not self._turn:
            self._turn = self._context.chance.randrange(1, 1 << 30)
        return source_for_block(
            self.status, block, workers, settings.locality, settings.ufs_read_policy, self.failed, may_open, self._turn
        )

    def place_for_hits(self, block: BlockInfo) -> Source | None:
        """Return the source that `choose` would take, if it may have the bytes already; from any thread."""
        context, hits = self._context, self._context.hits
        if self.is_closed or self.read_type == "CACHE_PROMOTE" or self.status.is_direct:
            return None
        if block.locations:
            holders = [hits.live.get(one.address) for one in block.locations if one.address not in self.failed]
            workers = list(filter(None, holders))
            return self._best_place(block, workers, may_open_file=True) if workers else None
        # A small file may have been fetched for this very reader, which `prefetching.py` has to learn.
        if self.status.length <= LOOKED_UP_BYTES_MAX or self.fetching_workers or self.failed:
            return None
        if not (is_in_ufs(self.status) and context.reads_at_owners(self.status.path) and hits.live):
            return None
        place = self._best_place(block, list(hits.live.values()), may_open_file=False)
        wants_replica = bool(hits.local) and not self._settings.locality.is_local(place.address)
        return None if wants_replica and self._settings.copies_at_once else place

    def hit_has_failed(self, worker: WorkerAddress, error: AlluxioError) -> None:
        """Note an error of `cached_blocks.py`, so that the read which follows does not wait for that worker again."""
        if error.status in (Status.UNAVAILABLE, Status.DEADLINE_EXCEEDED):
            self.failed.add(worker)
            self.last_error = error.with_traceback(None)

    def _rest_of(self, read: BlockRead, block: BlockInfo) -> ReadRange:
        return self.request_for(block, read.offset, read.end - read.offset, is_positioned=read.is_positioned)

    def request_for(self, block: BlockInfo, offset: int, length: int, *, is_positioned: bool = False) -> ReadRange:
        settings = self._settings
        return ReadRange(
            block_id=block.block_id,
            offset=offset,
            length=length,
            ufs=self._ufs_block(block),
            promote=self.read_type == "CACHE_PROMOTE",
            position_short=is_positioned and length < settings.pread_bytes_max,
            chunk_bytes=settings.reader_chunk_bytes,
            grant=self.status.grant,
        )

    def has_other_replica(self, block: BlockInfo, source: BlockSource) -> bool:
        holders = {location.address for location in self.block_at(block.offset).locations}
        return bool(holders - self.failed - {source.name})

    def _may_short_circuit(self, worker: WorkerAddress) -> bool:
        return self._context.may_short_circuit(worker, self._settings)

    def _ufs_block(self, block: BlockInfo) -> UfsBlock | None:
        status = self.status
        concurrency = self._settings.ufs_read_concurrency_max
        no_cache = self.read_type == "NO_CACHE"
        if status.is_persisted:
            # Only a cold small file is worth the time that this takes. No master could confirm an owned one.
            is_small = (status.is_owned or not block.locations) and status.length <= SMALL_BLOCK_BYTES_MAX
            version = fingerprint.parse(status.ufs_fingerprint) if is_small else None
            content_hash = (version and version.content_hash) or ""
            place = (status.ufs_path, block.offset, block.length, status.mount_id)
            return UfsBlock(*place, no_cache, concurrency_max=concurrency, content_hash=content_hash)
        if status.persistence_state == "TO_BE_PERSISTED":
            return UfsBlock("", 0, block.length, status.mount_id, no_cache, True, concurrency)
        return None

    # --- late and silent workers -----------------------------------------------------------------------------------

    def watch(self, read: BlockRead, place: Source, step: str, size_bytes: int, size_bytes_min: int = 0) -> WorkerWait:
        """Return what hedges a wait for a worker, and ends it if the worker is silent and another one can take over."""
        silent, path, timeout_s = self._context.silent, self.status.path, self._settings.read_timeout_s
        is_cold = place.kind is SourceKind.UFS
        if step == FIRST:
            size_bytes = max(size_bytes, size_bytes_min)
        kind = (step, size_class(size_bytes), self.status.mount_id if is_cold else 0)
        if step == CLOSE or read.is_optional:
            # The end of a cold stream includes the commit of its block.
            left_bytes = read.end - read.offset if read.is_optional else read.end * is_cold
            return silent.leaving(path, place.address, timeout_s, kind, left_bytes, is_cold=is_cold, is_repeated=False)
        can_take_over, is_replaceable = partial(self._can_take_over, read), self._can_do_without_workers()
        wait = silent.waiting(
            path, place.address, timeout_s, can_take_over, is_replaceable=is_replaceable, look_again=self._find_copies
        )
        return wait.hedged(kind, partial(self._hedge, read, place), is_cold=is_cold, is_request=step != CONNECT)

    def _can_take_over(self, read: BlockRead, other: WorkerAddress) -> bool:
        has_replica = any(location.address == other for location in self.block_at(read.block.offset).locations)
        return is_in_ufs(self.status) or (has_replica and other not in self.failed)

    def _can_do_without_workers(self) -> bool:
        return False

    def _hedge(self, read: BlockRead, late: Source) -> Detour | None:
        """Return the hedge of a read, if another worker can send its rest."""
        place = self._second_choice(read, late)
        if place is None:
            return None

        async def attempt() -> tuple[WorkerSource, memoryview]:
            source = self._detour(read, place)
            watch, source.watch = source.watch, unwatched  # a hedge is not hedged
            try:
                await source.open()
                data = await source.read(read.end - read.offset)
            except BaseException:
                await source.abort()
                raise
            source.watch = watch
            return source, data

        stored_bytes = read.end - read.offset if place.kind is SourceKind.UFS else None
        return Detour(place.address, stored_bytes, attempt, lambda unused: quiet_task(unused[0].abort()))

    def _instead_of_avoided(self, read: BlockRead, place: Source) -> BlockSource | None:
        """Return a better source than a worker that has lost a hedge; None if it has not, or there is none."""
        silent, block = self._context.silent, self.block_at(read.block.offset)
        if not silent.is_avoided(place.address):
            return None
        if place.kind is SourceKind.FILE and self.files.open_now(block):
            return LocalFileSource(self.files, block, read.offset)
        other = self._second_choice(read, place)
        if other is None or other.address in silent.avoided:
            return None
        if other.kind is SourceKind.UFS:
            length, is_cold = read.end - read.offset, place.kind is SourceKind.UFS
            if not silent.is_worth_the_storage(place.address, length, is_cold=is_cold):
                return None
        return self._detour(read, other)

    def _second_choice(self, read: BlockRead, first: Source) -> Source | None:
        """Return another replica, or else another worker that reads the storage; if possible, none that is avoided."""
        context, settings, block = self._context, self._settings, self.block_at(read.block.offset)
        workers = context.silent.left_out(context.workers_known, self.failed)

        def best_without(excluded: set[WorkerAddress]) -> Source | None:
            with suppress(AlluxioError):
                place = source_for_block(
                    self.status, block, workers, settings.locality, settings.ufs_read_policy, excluded, None, self._turn
                )
                if place.address not in excluded and (place.kind is not SourceKind.UFS or is_in_ufs(self.status)):
                    return place
            return None

        second = best_without({first.address, *self.failed}) if read.may_detour else None
        if second is not None and second.address in context.silent.avoided:
            third = best_without({first.address, *self.failed, *context.silent.avoided})
            if third is not None and (third.kind is not SourceKind.UFS or second.kind is SourceKind.UFS):
                return third
        return second

    def _detour(self, read: BlockRead, place: Source) -> WorkerSource:
        what = self._rest_of(read, self.block_at(read.block.offset))
        length = min(what.length, DETOUR_BYTES_MAX) if place.kind is SourceKind.UFS else what.length
        what = what._replace(length=length, promote=False, ufs=what.ufs and what.ufs._replace(no_cache=True))
        watch = partial(self.watch, read, place)
        source = WorkerSource(self._context, place, what, self._deadline_s(place), watch)
        source.is_detour = True
        return source

    # --- opening before the bytes are needed ------------------------------------------------------------------------
    # These try the best source once and ignore its error: the read that needs the bytes fails over, or raises it.

    def can_open_at(self, position: int) -> bool:
        """Return whether the block that holds a byte is not open yet, and probably has a file on this host."""
        blocks = self.status.blocks
        index = position // self.status.block_size_bytes if blocks else 0
        if index >= len(blocks):
            return False
        block = blocks[index]
        if block.offset in self.files.by_offset or block.block_id in self._without_file:
            return False
        return any(self._may_short_circuit(location.address) for location in block.locations)

    async def open_at(self, position: int) -> None:
        """Open the file of the block that holds a byte, if its best source is such a file."""
        with suppress(AlluxioError):
            read = self.read_at(position)
            read.is_optional = True
            with suppress(AlluxioError, UnusableFile):
                source = await self.choose(read)
                if isinstance(source, LocalFileSource):
                    await source.open()
                    return
            self._without_file.add(read.block.block_id)

    @property
    def is_distant(self) -> bool:
        """Whether the file's under storage is across a network, so that reading ahead pays."""
        return "://" in self.status.ufs_path.removeprefix("file://")

    async def cold_requests(self, ranges: list[range]) -> dict[WorkerAddress, list[ReadRange]]:
        """Return the requests that reads of some ranges would send to workers that have to fetch them."""
        by_worker: dict[WorkerAddress, list[ReadRange]] = {}
        for rest in ranges:
            while rest:
                read = self.read_at(rest.start, len(rest))
                rest = rest[read.end - read.offset :]
                if not read.block.locations and is_cold(source := await self.choose(read)):
                    by_worker.setdefault(source.place.address, []).append(source.what)
        return by_worker

    # --- when no source is left -------------------------------------------------------------------------------------

    def new_retry(self) -> Retry:
        retryable = _RETRYABLE if is_in_ufs(self.status) else _RETRYABLE_WITHOUT_UFS
        return Retry(self._settings.block_read_retry, self._context.clock, self._context.chance, retryable)

    async def pause(self, retry: Retry, error: AlluxioError) -> None:
        """Wait and ask the master again, until the retry policy gives up; sooner if no worker has the block."""
        workers = [worker.address for worker in self._context.workers_known]
        if is_unreachable(error) or self._context.silent.are_all_silent(workers):
            self._context.prolong_for_outage(retry)
        waited_s, left_s, reason = retry.elapsed_s(), retry.remaining_s(), str(error)
        is_hopeless = False
        if self._has_no_replica(error):
            left_s = min(left_s, self._settings.no_copy_wait_ms / 1000 - waited_s)
            reason = "no live worker has the block"
            is_hopeless = self._is_lost() or left_s <= 0
        delay_s = None if is_hopeless else retry.delay_s(error)
        if delay_s is None:
            if error.status is Status.NOT_FOUND:  # the file may have been moved or deleted meanwhile
                await self._explain(error)
                if is_hopeless and is_in_ufs(self.status):  # it was persisted meanwhile, so the storage has it
                    self.failed.clear()
                    return
            final = self._with_path(error)
            raise final from (None if final is error else error)
        self._context.report_wait(self.status.path, reason, waited_s, left_s)
        await asyncio.sleep(delay_s)
        self.failed.clear()
        asked_s = self._context.clock()
        await self._refresh()
        await self._context.workers(fresh=True)
        retry.exclude(
            self._context.clock() - asked_s
        )  # after a restart of the cluster, the workers still need their time

    def has_got_inode(self, read: BlockRead) -> bool:
        was_owned, read.was_owned = read.was_owned, False
        return was_owned and not self.status.is_owned

    async def check_version(self, error: AlluxioError, block: BlockInfo, *, is_last: bool) -> BlockInfo:
        failure = await self._explain(error, sync_interval_ms=0)
        # To a worker, a file that the master has forgotten looks deleted. An outage must not be reported as that.
        if is_last and failure is not None and failure.status in _RETRYABLE:
            raise self._with_path(failure) from error
        return self.block_at(block.offset)

    def _with_path(self, error: AlluxioError) -> AlluxioError:
        """Return a worker's error with the path of the file, since a worker knows only blocks."""
        if error.status not in _RETRYABLE_WITHOUT_UFS or isinstance(error, BlockHasNoCopy):
            return error
        text = f"Cannot read {self.status.path}: {error}"
        if self._has_no_replica(error):  # NotFound would tell a program that the file does not exist
            return BlockIsGone(text)
        return FileUnreadable(text) if error.status is Status.UNAVAILABLE else from_status(error.status, text)

    def _has_no_replica(self, error: AlluxioError) -> bool:
        """Return whether no worker has the block, or the one that was known to have it has evicted it."""
        return isinstance(error, BlockHasNoCopy) or (error.status is Status.NOT_FOUND and not is_in_ufs(self.status))

    def _is_lost(self) -> bool:
        """Return whether the master recently reported the file as lost."""
        age_s = self._context.clock() - self._status_at_s
        return self.status.persistence_state == "LOST" and age_s < LOST_BELIEVED_S

    async def _explain(self, error: AlluxioError, sync_interval_ms: int | None = None) -> AlluxioError | None:
        """Raise the reason why a worker did not have the opened file, if the master knows it.

        Returns:  the master's own error, if it could not answer.
        """
        try:
            await self._refresh(sync_interval_ms)
        except (OutOfRange, NotFound) as cause:
            raise cause from error
        except AlluxioError as failure:
            return failure
        return None

    async def _refresh(self, sync_interval_ms: int | None = None) -> None:
        self.status, self._status_at_s = await self._present_status(sync_interval_ms), self._context.clock()

    async def _find_copies(self) -> None:
        """Learn whether the file was persisted or copied, but not that a worker is lost: it may still return."""
        status = await self._present_status(None)
        if is_in_ufs(status) or all(block.locations for block in status.blocks):
            self.status, self._status_at_s = status, self._context.clock()

    async def _present_status(self, sync_interval_ms: int | None) -> FileInfo:
        """Ask the master where the blocks are now.

        Raises:   FileReplaced: the path has other content than when it was opened; the two must never be mixed.
        """
        # Not as an open: outside secure mode, a file that is open stays readable when its mode changes.
        options = get_status(self._settings.defaults, sync_interval_ms=sync_interval_ms)
        status = await self._context.master.get_status(self.status.path, options)
        if has_other_content(self.status, status):
            raise FileReplaced(self.status, status)
        return status

    # --- after a read -----------------------------------------------------------------------------------------------

    async def release(self, read: BlockRead, source: BlockSource) -> None:
        """Close a source, and have its block cached where it will be read next.

        A worker commits a block that it has fetched before it ends the stream. A sequential read waits for that, so a
        file is cached once it has been read. A positioned read does not: it would take a second round trip.
        """
        if not isinstance(source, WorkerSource):
            await source.close()
            return
        if source.what.offset <= self.last_cold_byte - read.block.offset < read.offset:
            self.last_cold_byte = -1
        if not (source.is_streaming and read.is_positioned and self._context.in_background(source.close())):
            await source.close()
        if source.is_detour:
            return
        self.note_received(self.block_at(read.block.offset), source.place, read.offset - source.what.offset)

    def note_received(self, block: BlockInfo, place: Source, count: int) -> None:
        """Count bytes of a block that a worker has sent, and have it cached where it is wanted; from any thread.

        The worker on this host may make a spare replica (`local_copies.py`). Official and older workers keep nothing
        of a block that is read in parts, so they are asked to fetch all of it.
        """
        if not self.is_caching or place.kind is SourceKind.LOCAL or block.block_id in self._cache_requested:
            return
        settings, workers, local = self._settings, self._context.workers_known, None
        is_local, is_part_of_fetch = settings.locality.is_local, place.kind is SourceKind.UFS and count < block.length
        if settings.passive_cache and allows_another_copy(self.status, block) and not is_local(place.address):
            here = self._context.hits.local or [one for one in workers if is_local(one.address)]
            local = owner(block.block_id, here).address if here else None
        if is_part_of_fetch and not any(one.caches_pages and one.address == place.address for one in workers):
            self._request_copy(local or place.address, place, block, self._ufs_block(block), None)
        elif local is not None and settings.copies_at_once:
            total = self._received_bytes[block.block_id] = self._received_bytes.get(block.block_id, 0) + count
            if not is_part_of_fetch or total >= block.length:  # the other worker has the whole block
                self._request_copy(local, place, block, None, None)
        elif local is not None and (
            read_bytes := self._context.hits.unreported.add(block.block_id, count, block.length)
        ):
            self._request_copy(local, place, block, None, read_bytes)

    def _request_copy(
        self, target: WorkerAddress, source: Source, block: BlockInfo, ufs: UfsBlock | None, read_bytes: int | None
    ) -> None:
        context = self._context

        def send() -> None:
            channel, options = context.channel(target), ufs and ufs.message()
            context.in_background(request_copy(channel, source.address, self.status, block, options, read_bytes))

        if read_bytes is None:
            self._cache_requested.add(block.block_id)
        if asyncio._get_running_loop() is context.loop:
            send()
        else:
            context.loop.call_soon_threadsafe(send)
