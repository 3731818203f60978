"""The replies to reads, in any process of a worker: those of read links, and cached blocks for gRPC's ReadBlock.

Rule 1: cached bytes go from their file to the link unread, with their stored checksums; the reader verifies them. If
        they are one frame, that takes no task, also from a disk (`disk_hits.py`). A path gets its range only then.
Rule 2: everything else comes from the main process (`rpc/read_stream.py`), which fetches, verifies and mends.
        It names the file in which the bytes of a large miss have arrived, and they are then sent by rule 1.
Rule 3: a reply that has to wait locks its block, so it is finished even if the file is deleted. Pages cannot be locked:
        a reader that rests on evicted ones is disconnected, since it holds their space.
Rule 4: in secure mode the main process says until when a user may read a file. A long reply asks again after that.
Rule 5: for a status that is too old, the main process asks the bucket. For a path without one, see `misses.py`.
"""

from __future__ import annotations

import asyncio
import math
import os
import time
from collections.abc import AsyncIterator, Callable
from contextlib import AbstractAsyncContextManager, asynccontextmanager, suppress
from functools import lru_cache, partial
from typing import Any, Final, NamedTuple, Protocol

from google.protobuf.message import DecodeError

from pyalluxio.errors import InvalidArgument, NotFound, RemoteProtocolError, Unavailable
from pyalluxio.ids import SEQUENCE_BITS
from pyalluxio.runtime.bounded_map import BoundedMap
from pyalluxio.schemes import is_bucket
from pyalluxio.wire.auth.sasl import Identity
from pyalluxio.wire.blocks import read_frames as frames
from pyalluxio.wire.blocks.checksums import PIECE_BYTES, SPAN_BYTES, Bytes, Mismatch
from pyalluxio.wire.blocks.frames import data_and_checksum
from pyalluxio.wire.blocks.read_frames import CACHED_ONLY, CHECKED, DATA_BYTES_MAX, HAS_RANGE, IS_OWNED, LAST
from pyalluxio.wire.blocks.small_blocks import SMALL_BLOCK_BYTES_MAX
from pyalluxio.wire.gen import block_worker_pb2 as pb
from pyalluxio.wire.server.handlers import Call
from pyalluxio.wire.server.read_port import ReadLink, Rest
from pyalluxio.worker.disk.block_index import DIRECTORY_MASK, IS_PARTIAL
from pyalluxio.worker.disk.block_io import FetchedSource, ReadFile, response_with
from pyalluxio.worker.hits.cached_blocks import CachedBlock, CachedBlocks, NeedsDisk
from pyalluxio.worker.hits.disk_hits import BlockRange, DiskHit, Runs
from pyalluxio.worker.hits.hit_log import HIT, SENT, HitLog
from pyalluxio.worker.hits.misses import Finder, Misses
from pyalluxio.worker.leases.table import Leased, LeaseTable, Owned
from pyalluxio.worker.objects.wishes import Wish
from pyalluxio.worker.rpc.read_stream import is_copy
from pyalluxio.worker.rpc.sending import FileRange, Source, check_request

RIGHTS_MAX: Final = 20_000
# A long reply looks at its reader's right so often.
RECHECK_S = 1.0
LINGER_S: Final = 0.01

_MISS: Final = frames.refusal(frames.MISS)
_ASKS_STORAGE: Final = frames.head(frames.ASKS_STORAGE)
_ABSENT: Final = frames.head(LAST | IS_OWNED | frames.IS_ABSENT)
_EMPTY: Final = frames.head(LAST)

# What the first frame for a path has besides its data: marks, status, length of the file, stamp.
About = tuple[int, bytes, int, int]
_OF_BLOCK: Final[About] = (0, b"", 0, 0)


class MainProcess(Finder, Protocol):
    """What only the main process can do."""

    def opened(self, call: Call, request: Any, *, finishes: bool = True) -> AbstractAsyncContextManager[Source]:
        """Check a ReadRequest, and give its source. finishes  the caller is going to call its `finish`"""

    def leaves_misses(self) -> bool:
        """Return whether the caller is the main process itself, and others could answer its misses."""

    async def check(self, call: Call, subject: bytes, flags: int) -> None:
        """Have the bucket confirm the status of a PATH; the table has the result."""

    async def right_until_s(self, call: Call, block_id: int, grant: bytes) -> float:
        """Return until when, by `time.monotonic`, a caller may read a block. Raises PermissionDenied, NotFound."""

    async def mend(self, call: Call, block_id: int, begin: int, end: int) -> None:
        """See `block_io.Mend`."""


class _Terms(NamedTuple):
    """What a hit needs of a ReadRequest.

    block_bytes  a shorter block is not served, because the under storage has all of it; 0: it has no copy
    is_of_user   not of a server, whose reads count differently, nor with a question for the main process
    is_plain     of a user, and asks for nothing but the bytes
    """

    block_bytes: int
    may_cache: bool
    is_of_user: bool
    is_plain: bool


def _terms_of(request: Any) -> _Terms:
    options = request.open_ufs_block_options
    is_of_user = not (is_copy(request) or request.forUser or request.HasField("openForMs"))
    may_cache = not (options.no_cache or options.block_in_ufs_tier)
    is_plain = is_of_user and not (request.promote or request.fetchesWhole)
    return _Terms(options.block_size if options.ufs_path else 0, may_cache, is_of_user, is_plain)


@lru_cache(maxsize=256)
def _terms_in(subject: bytes) -> _Terms:
    try:
        return _terms_of(pb.ReadRequest.FromString(subject))
    except DecodeError:
        raise RemoteProtocolError(f"The subject of {len(subject)} bytes is not a ReadRequest.") from None


class Replies:
    """`answer` serves the read links of one process, and `at_once` and `source` its ReadBlock."""

    def __init__(
        self,
        cached: CachedBlocks,
        log: HitLog,
        leases: LeaseTable,
        main: MainProcess,
        misses: Misses,
        *,
        is_secure: bool,
    ) -> None:
        self._cached = cached
        self._log = log
        self._leases = leases
        self._main = main
        self._misses = misses
        self._is_secure = is_secure
        self._rights: BoundedMap[tuple[Identity, int], float] = BoundedMap(RIGHTS_MAX)  # until when, by reader and file

    # --- without waiting --------------------------------------------------------------------------------------------

    def answer(
        self, link: ReadLink, kind: int, flags: int, number: int, offset: int, length: int, subject: bytes
    ) -> Rest | None:
        """See `read_port.Answer`."""
        if kind == frames.PATH:
            if length < 0:
                raise InvalidArgument(f"The request asks for {length} bytes of a file; a length is not negative.")
            if type(file := self._leases.find(subject, link.identity, flags)) is Leased:
                return self._send_file(link, file, flags, number, offset, length)
            if type(file) is Owned:
                entry = self._cached.index.find(file.row.block_id)
                if entry or not flags & frames.FETCHES:
                    return self._send_owned(link, file, entry, flags, number, offset, length)
            elif file is not None:
                return self._answer_expired(link, flags, number, offset, length, subject)
            if flags & (frames.FETCHES | frames.CHECKS) and (
                path := self._misses.path_to_find(subject, link.identity, flags)
            ):
                return self._answer_miss(link, number, path, Wish(flags, offset, length))
            link.send(_MISS)
            return None
        block_bytes, may_cache, _, is_plain = _terms_in(subject)
        is_usual = is_plain and not flags & CHECKED and number >= 0 and offset >= 0 and 0 < length <= DATA_BYTES_MAX
        otherwise = partial(self._send_in_task, link, flags, number, offset, length, subject)
        if not is_usual or (self._is_secure and not self._has_right(link.identity, number)):
            return otherwise(is_allowed=False)
        return self._send_frame(link, number, block_bytes, offset, offset + length, may_cache, _OF_BLOCK, otherwise)

    def _send_in_task(
        self, link: ReadLink, flags: int, number: int, offset: int, length: int, subject: bytes, is_allowed: bool = True
    ) -> Rest | None:
        """is_allowed  the request is valid, and its reader may learn whether the block is here"""
        if is_allowed and flags & CACHED_ONLY and not self._cached.index.find(number):
            link.send(_MISS)
            return None
        request = pb.ReadRequest.FromString(subject)
        request.block_id, request.offset, request.length = number, offset, length
        return self._answer_block(link, flags, request)

    def _send_owned(
        self, link: ReadLink, owned: Owned, entry: int, flags: int, stamp: int, begin: int, length: int
    ) -> Rest | None:
        directory = entry & DIRECTORY_MASK if entry and not entry & IS_PARTIAL else None
        with_status = bool(flags & frames.WITH_STATUS) and stamp != owned.stamp(directory)
        file = owned.leased(directory, link.identity, with_status=with_status)

        def send_status() -> None:
            status = b"" if stamp == file.stamp else file.status or owned.leased(directory, link.identity).status
            _send_status(link, file, status, IS_OWNED)

        return self._send_file(link, file, flags, stamp, begin, length, IS_OWNED, send_status)

    def _send_file(
        self,
        link: ReadLink,
        file: Leased,
        flags: int,
        stamp: int,
        begin: int,
        length: int,
        marks: int = 0,
        send_status: Callable[[], None] | None = None,
    ) -> Rest | None:
        """Send a status, or a range of its file if that is cached here."""
        file_bytes, block_size = file.length, file.block_size
        status = b"" if stamp == file.stamp else file.status
        send_status = send_status or partial(_send_status, link, file, status, marks)
        if begin < 0:
            begin = max(0, file_bytes + begin)
        end = min(begin + length, file_bytes)
        if length and (end - begin == file_bytes or not flags & frames.ONLY_WHOLE):
            marks |= HAS_RANGE | frames.HAS_REPLICAS if file.has_replicas else HAS_RANGE
            about = marks, status if file.has_replicas or flags & frames.WITH_STATUS else b"", file_bytes, file.stamp
            if begin >= end:
                link.send(frames.head(marks | LAST, 0, 0, (), *about[1:]))
                return None
            index = begin // block_size
            if end - (start := index * block_size) <= block_size and index < len(file.block_ids):
                block_id, block_bytes = file.block_ids[index], min(block_size, file_bytes - start)
                read = block_id, block_bytes, begin - start, end - start, not flags & frames.NO_CACHE
                if end - begin <= DATA_BYTES_MAX:
                    return self._send_frame(link, *read, about, send_status)
        send_status()
        return None

    def _send_frame(
        self,
        link: ReadLink,
        block_id: int,
        block_bytes: int,
        begin: int,
        end: int,
        may_cache: bool,
        about: About,
        otherwise: Callable[[], Rest | None],
    ) -> Rest | None:
        """Send a cached range as one frame, or else reply by `otherwise`; return like `answer`."""
        try:
            if (block := self._cached.open(block_id, block_bytes, begin, end)) is None:
                return otherwise()
        except NeedsDisk:
            wanted = BlockRange(block_id, block_bytes, begin, end)
            return self._send_from_disk(link, wanted, None, may_cache, about, otherwise)
        descriptor, checksums = block.descriptor, block.checksums
        try:
            if not checksums or end > block.length_bytes:
                return otherwise()
            if not (block.folder.disk.is_in_memory or block.is_warm(begin, end)):
                descriptor, wanted = -1, BlockRange(block_id, block_bytes, begin, end)
                return self._send_from_disk(link, wanted, block, may_cache, about, otherwise)
            if not self._log.add((HIT, link.identity.user, block_id, block.length_bytes, begin, end, may_cache)):
                return otherwise()
            marks, status, file_bytes, stamp = about
            first_run_bytes, sums = checksums.of_runs(descriptor, begin, end)
            head = frames.head(marks | LAST, end - begin, first_run_bytes, sums, status, file_bytes, stamp)
            if (position := link.send_file(head, descriptor, begin, end)) == end:
                return None
            descriptor = -1
            return self._send_rest(link, block, position, end)
        finally:
            if descriptor >= 0:
                self._cached.release(block)

    # --- cached bytes that have to wait -----------------------------------------------------------------------------

    def _send_from_disk(
        self,
        link: ReadLink,
        wanted: BlockRange,
        opened: CachedBlock | None,
        may_cache: bool,
        about: About,
        otherwise: Callable[[], Rest | None],
    ) -> Rest | None:
        def send(block: CachedBlock, data: bytes, runs: Runs) -> bool:
            hit = HIT, link.identity.user, block.block_id, block.length_bytes, wanted.begin, wanted.end, may_cache
            if is_counted := self._log.add(hit):
                marks, status, file_bytes, stamp = about
                link.send(frames.head(marks | LAST, len(data), *runs, status, file_bytes, stamp), data)
            return is_counted

        return DiskHit(self._cached, link, wanted, opened, send, otherwise).begin()

    async def _answer_block(self, link: ReadLink, flags: int, request: Any) -> None:
        check_request(request)
        if flags & CHECKED:
            self._cached.forget(request.block_id)
        terms, begin, end = _terms_of(request), request.offset, request.offset + request.length
        block = await self._open(link.call, request, terms)
        try:
            if flags & CACHED_ONLY and (block is None or end > block.length_bytes):
                link.send(_MISS)
                return None
            if block is not None and _suffices(block, request, terms) and not flags & CHECKED:
                end = min(end, block.length_bytes)
                if await self._send_frames(link, block, begin, end, terms.may_cache, request.grant):
                    return None
        finally:
            self._cached.close(block)
        return await self._send_from_main(link, request, is_checked=bool(flags & CHECKED))

    async def _open(self, call: Call, request: Any, terms: _Terms) -> CachedBlock | None:
        """Return the block of a request if it is cached. Raises PermissionDenied."""
        block_id, begin = request.block_id, request.offset
        if self._is_secure:
            try:
                await self._require_right(call, block_id, request.grant)
            except NotFound:
                return None  # the main process has the words for it
        return await self._cached.open_waiting(block_id, terms.block_bytes, begin, begin + request.length)

    async def _send_frames(
        self, link: ReadLink, block: CachedBlock, begin: int, end: int, may_cache: bool, grant: bytes
    ) -> bool:
        """Send a range of any length; False if the main process has to."""
        if (checksums := block.checksums) is None or begin >= end:
            return False
        if not (number := self._lock(link, block, begin, end, may_cache)):
            return False
        position, due_s = begin, self._next_check_s()
        try:
            while position < end:
                if time.monotonic() >= due_s:
                    due_s = await self._check_again(link.call, block.block_id, grant)
                stop = _frame_end(position, end, await link.until_memory() if link.is_encrypted else DATA_BYTES_MAX)
                if block.is_warm(position, stop):
                    data, runs = b"", checksums.of_runs(block.descriptor, position, stop)
                else:
                    stop = _frame_end(position, stop, await link.until_memory())
                    if (cold := await _from_disk(link, block, position, stop)) is None:
                        break
                    data, runs = cold
                head = frames.head(LAST if stop == end else 0, stop - position, *runs)
                start, position = position, stop
                if position == end:
                    self._log.add((SENT, number, end - begin))
                if data:
                    link.send(head, data)
                    del data, cold
                elif (reached := link.send_file(head, block.descriptor, start, stop)) < stop:
                    await _finish_frame(link, block, reached, stop)
                if position < end:
                    await link.until_room()
                    if link.is_stopped:
                        link.send(_EMPTY)
                        break
        finally:
            if position < end:
                self._log.add((SENT, number, position - begin))
            self._unlock(link, number)
        return True

    async def _send_rest(self, link: ReadLink, block: CachedBlock, position: int, end: int) -> None:
        """Finish a frame that is counted already, and close its block."""
        number = self._lock(link, block, 0, 0, False)
        try:
            await _finish_frame(link, block, position, end)
        finally:
            self._cached.close(block)
            self._unlock(link, number)

    def is_cached(self, block_id: int) -> bool:
        return self._cached.index.find(block_id) != 0

    def _lock(self, link: ReadLink, block: CachedBlock, begin: int, end: int, may_cache: bool) -> int:
        """Apply rule 3, and return the number of the reply in the log."""
        link.locked_id = block.block_id
        return self._log.begin(link.identity.user, block.block_id, block.length_bytes, begin, end, may_cache)

    def _unlock(self, link: ReadLink, number: int) -> None:
        link.locked_id = None
        self._log.end(number)

    # --- other bytes ------------------------------------------------------------------------------------------------

    async def _answer_expired(
        self, link: ReadLink, flags: int, stamp: int, begin: int, length: int, path: bytes
    ) -> None:
        link.send(_ASKS_STORAGE)
        await self._main.check(link.call, path, flags)
        if rest := self.answer(
            link, frames.PATH, flags & ~(frames.CHECKS | frames.FETCHES), stamp, begin, length, path
        ):
            await rest

    async def _answer_miss(self, link: ReadLink, stamp: int, path: str, wish: Wish) -> None:
        finding = self._misses.begin(link.call, path, wish)  # a link has its `call` only in a task
        link.send(_ASKS_STORAGE)
        await asyncio.wait((finding,), timeout=frames.STORAGE_WAIT_S)
        if not finding.done() or (answer := finding.result()) is None:
            link.send(_MISS)
        elif (file := answer.file) is None:
            link.send(_ABSENT)
        elif answer.is_fetched:
            marks = answer.marks | LAST | frames.IS_FETCHED | (HAS_RANGE if answer.data else 0)
            marks |= frames.MOVES if answer.data and self._main.leaves_misses() else 0
            link.send(frames.head_for(answer.data, marks, file.status, file.length, file.stamp), answer.data)
        elif rest := self._send_file(link, file, wish.flags, stamp, wish.begin, wish.length, answer.marks):
            await rest

    async def _send_from_main(self, link: ReadLink, request: Any, *, is_checked: bool) -> None:
        """Send what ReadBlock would. The last frame waits until the read is counted, and its block committed."""
        link.locked_id = None
        request.chunk_size, request.wantsChunkChecksums = await link.until_memory(), False
        request.isFromLink = True
        left_bytes, finishes, due_s = request.length, _awaits_commit(request), self._next_check_s()
        last: Bytes = b""
        async with self._main.opened(link.call, request, finishes=finishes) as source, _lingering():
            fetched = source if isinstance(source, FetchedSource) and not is_checked else None
            while True:
                if fetched is not None and (sent_bytes := await self._send_fetched(link, fetched, request, left_bytes)):
                    left_bytes -= sent_bytes
                elif response := await source.response(request.chunk_size, is_summed=False):
                    data = data_and_checksum(response)[0]
                    if not (left_bytes := left_bytes - len(data)):
                        last = data
                        continue
                    link.send(frames.head_for(data), data)
                    del response, data  # the next one uses their memory
                else:
                    if finishes:
                        await source.finish()
                    break
                await link.until_room()
                if link.is_stopped:
                    break
                await link.until_memory()
                if time.monotonic() >= due_s:
                    due_s = await self._check_again(link.call, request.block_id, request.grant)
        link.send(frames.head_for(last, LAST), last)

    async def _send_fetched(
        self, link: ReadLink, source: FetchedSource, request: pb.ReadRequest, left_bytes: int
    ) -> int:
        """Send one frame from the file of a fetch, and return its length; 0 if its bytes have to pass memory."""
        if (extent := await source.extent(request.chunk_size)) is None:
            return 0
        file, begin, end = extent
        if end - begin == left_bytes:  # the last piece is sent when its file is closed
            end = (end - 1) // PIECE_BYTES * PIECE_BYTES
        end = _frame_end(begin, end, request.chunk_size)
        block = self._cached.of_fetch(request.block_id, file)
        if begin >= end or not (block.checksums and block.is_warm(begin, end)):
            return 0
        head = frames.head(0, end - begin, *block.checksums.of_runs(block.descriptor, begin, end))
        source.advance(end - begin)
        await _finish_frame(link, block, link.send_file(head, block.descriptor, begin, end), end)
        return end - begin

    # --- ReadBlock, whose bytes are verified here, since official clients do not --------------------------------------

    def at_once(self, call: Call, request: Any, *, is_checked: bool = False) -> bytes | None:
        """Return the only response to a valid request; None unless it is a small hit that needs no wait.

        is_checked  the guard of secure mode has passed the request
        """
        block_id, begin, length, terms = request.block_id, request.offset, request.length, _terms_of(request)
        is_allowed = is_checked or not self._is_secure or self._has_right(call.identity, block_id)
        if length > SMALL_BLOCK_BYTES_MAX or not is_allowed:
            return None
        block, end = None, begin + length
        try:
            block = self._cached.open(block_id, terms.block_bytes, begin, end)
            if not (block and block.checksums and end <= block.length_bytes and _suffices(block, request, terms)):
                return None
            if not block.is_warm(begin, end):
                return None
            first, last = block.checksums.pieces_around(begin, end)
            data = memoryview(block.checksums.pread(block.descriptor, last - first, first))[begin - first : end - first]
        except (NeedsDisk, Mismatch, OSError):
            return None
        finally:
            if block is not None:
                self._cached.release(block)
        is_counted = self._log.add((HIT, call.identity.user, block_id, block.length_bytes, begin, end, terms.may_cache))
        return response_with(data, is_summed=request.wantsChunkChecksums) if is_counted else None

    @asynccontextmanager
    async def source(self, call: Call, request: Any) -> AsyncIterator[Source]:
        """Give the source of any other valid request."""
        terms, begin, number = _terms_of(request), request.offset, 0
        block = await self._open(call, request, terms) if self._cached.index.find(request.block_id) else None
        try:
            if block is not None and block.checksums and not block.is_partial and _suffices(block, request, terms):
                block_id, end = block.block_id, min(begin + request.length, block.length_bytes)
                if number := self._log.begin(
                    call.identity.user, block_id, block.length_bytes, begin, end, terms.may_cache
                ):
                    mend = partial(self._main.mend, call, block_id)
                    file = ReadFile(block.folder.disk, block.descriptor, block.path, block.checksums, mend)
                    cached = FileRange(file, begin, end)
                    try:
                        yield cached
                    finally:
                        self._log.add((SENT, number, cached.sent_bytes))
                    return
        finally:
            self._cached.close(block)
            self._log.end(number)
        async with self._main.opened(call, request) as source:
            yield source

    # --- rights -----------------------------------------------------------------------------------------------------

    def _has_right(self, identity: Identity, block_id: int) -> bool:
        return time.monotonic() < self._rights.get((identity, block_id >> SEQUENCE_BITS), 0.0)

    async def _require_right(self, call: Call, block_id: int, grant: bytes) -> None:
        if not self._has_right(call.identity, block_id):
            until_s = await self._main.right_until_s(call, block_id, grant)
            self._rights[call.identity, block_id >> SEQUENCE_BITS] = until_s

    def _next_check_s(self) -> float:
        return time.monotonic() + RECHECK_S if self._is_secure else math.inf

    async def _check_again(self, call: Call, block_id: int, grant: bytes) -> float:
        """Return when a long reply has to call this again. Raises PermissionDenied."""
        with suppress(NotFound):
            await self._require_right(call, block_id, grant)
            return self._next_check_s()
        return math.inf  # the reader of a deleted file finishes its block


def _send_status(link: ReadLink, file: Leased, status: bytes, marks: int) -> None:
    link.send(frames.head(marks | LAST, 0, 0, (), status, file.length, file.stamp))


def _suffices(block: CachedBlock, request: Any, terms: _Terms) -> bool:
    """Return whether a request asks for no more than the bytes that a block has."""
    is_moved = request.promote and not block.folder.is_top_tier
    return terms.is_of_user and not is_moved and not (block.is_partial and request.fetchesWhole)


def _awaits_commit(request: Any) -> bool:
    """Return whether a reply ends only when the block that it has fetched is cached; not for small reads of buckets."""
    options = request.open_ufs_block_options
    is_object = is_bucket(options.ufs_path)
    return bool(request.length > SMALL_BLOCK_BYTES_MAX or (request.length >= options.block_size and not is_object))


@asynccontextmanager
async def _lingering() -> AsyncIterator[None]:
    """Delay a cancellation. Its reader may just have asked for the same pages on a link to another process."""
    try:
        yield
    except asyncio.CancelledError:
        await asyncio.sleep(LINGER_S)
        raise


def _frame_end(position: int, end: int, bytes_max: int) -> int:
    """Return where the next frame ends: if another follows, at the end of a span, which has a stored checksum."""
    return end if end - position <= bytes_max else position - position % SPAN_BYTES + bytes_max


async def _finish_frame(link: ReadLink, block: CachedBlock, position: int, end: int) -> None:
    """Send the rest of a frame of which the socket has taken a part."""
    while position < end:
        await link.until_room()
        if block.is_warm(position, end):
            position = link.send_file(b"", block.descriptor, position, end)
        elif cold := await _from_disk(link, block, position, end):
            link.send(b"", cold[0])
            return
    return


async def _from_disk(
    link: ReadLink, block: CachedBlock, begin: int, end: int
) -> tuple[bytes, tuple[int, list[int]]] | None:
    """Return a range and `of_runs` for it, from a thread of its disk.

    If that fails, the link is dropped. Its client then asks with CHECKED, and the main process looks for another copy.
    """

    def read() -> tuple[bytes, tuple[int, list[int]]]:
        assert block.checksums is not None, "others are sent by the main process"
        return os.pread(block.descriptor, end - begin, begin), block.checksums.of_runs(block.descriptor, begin, end)

    with suppress(OSError, Unavailable):
        data, runs = await block.folder.disk.transfer(read)
        if len(data) == end - begin:
            return data, runs
    link.drop(f"{block.path} cannot be read")
    return None
