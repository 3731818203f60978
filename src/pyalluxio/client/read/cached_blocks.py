"""The hits of an open file: cached bytes go straight into the caller's buffer, in the caller's thread.

They come from the file of a block on this host, or with one request on a read link. Whatever is not a plain hit is
left to `failover.py`, on the event loop: a miss, an error, a worker in doubt. A late reply is hedged as there.

Rule 1: a block that no worker has as a whole may have cached pages at its owner. They are asked for until the first
        miss: from then on the read-ahead has to see every read.
Rule 2: the reply for a reader that goes on in order is longer than its read. The rest waits in the socket. So it
        needs a part of the budget of `unread.py`; without that, each read has a request of its own.
Rule 3: in secure mode, bytes that are kept for later reads expire. Those reads then reach a worker, which refuses them
        if the right was withdrawn.
Rule 4: the last byte that was not cached at the open is no hit; see `file_sources.py`.
"""

from __future__ import annotations

import asyncio
import math
from contextlib import AbstractContextManager, suppress
from functools import partial
from time import monotonic
from typing import TYPE_CHECKING, NamedTuple

from pyalluxio.client.callers_thread import on_loop
from pyalluxio.client.policy import Source, SourceKind
from pyalluxio.client.read.block_sources import CONNECT, FIRST
from pyalluxio.client.read.failover import BlockRead
from pyalluxio.client.read.unread import UNREAD
from pyalluxio.errors import AlluxioError
from pyalluxio.hedging.waits import Overtaken
from pyalluxio.wire.blocks.checksums import SPAN_BYTES
from pyalluxio.wire.blocks.read_frames import BLOCK, CACHED_ONLY, DATA_BYTES_MAX, REQUEST
from pyalluxio.wire.links.read_link import LATE_S, LinkFailed, ReadLink

if TYPE_CHECKING:
    from pyalluxio.client.context import Context
    from pyalluxio.client.file_info import BlockInfo, FileInfo
    from pyalluxio.client.read.file_sources import FileSources
    from pyalluxio.wire.client.channel import Channel

# What the kernel holds of a stream, however long that is.
SOCKET_BYTES_MAX = 6 << 20
HOLDERS_MAX = 1024
# For rule 3. A worker may have sent the bytes at the very end of a right, so this is short beside `grants.VALID_MS`.
KEPT_S = 2.0


class _Holder(NamedTuple):
    """The worker that is asked for a block, and the subject of these requests."""

    place: Source
    channel: Channel
    subject: bytes


class CachedBlocks:
    """The hits of one version of a file, from any thread. One thread at a time reads in order."""

    _kept: tuple[bytes | memoryview, int, float] = b"", 0, math.inf  # with their position, and when they expire
    was_overtaken = False
    used_s = 0.0
    _status: FileInfo | None = None  # for which the holders were chosen
    _asks_for_pages = True

    def __init__(self, context: Context, sources: FileSources) -> None:
        self._context = context
        self._sources = sources
        self._holders: dict[int, _Holder | None] = {}  # by the block's position
        # The link and the end of a reply between two reads, by its position. The thread that pops it owns it.
        self._resting: dict[int, tuple[ReadLink, int]] = {}
        self._is_secure = bool(sources.status.grant)  # a later status has none

    def keep(self, data: bytes | memoryview, position: int) -> None:
        """Take bytes that have just come with the open, or with a small read."""
        self._kept = data, position, monotonic() + KEPT_S if self._is_secure else math.inf

    def kept(self) -> tuple[bytes | memoryview, int]:
        """Return the arguments of the last `keep`; no bytes once they have expired."""
        data, position, until_s = self._kept
        return b"" if self._is_secure and monotonic() >= until_s else data, position

    async def fill(self, position: int, view: memoryview, streamed_to: int = 0) -> int:
        """Fill the start of `view`, which ends within the file; return the number of bytes, or 0 if it is no hit.

        streamed_to  how far a reader that goes on in order will probably get
        """
        data, start = self.kept()
        if 0 <= position - start < len(data):
            piece = memoryview(data)[position - start : position - start + len(view)]
            view[: len(piece)] = piece
            return len(piece)

        sources, context = self._sources, self._context
        block = sources.block_at(position)
        offset = position - block.offset
        view = view[: max(0, block.length - offset)]
        if position <= sources.last_cold_byte:
            if sources.must_ask(position, position + len(view)):
                return 0
            streamed_to = min(streamed_to, max(sources.last_cold_byte, position + len(view)))
        if block.offset in sources.files.by_offset:
            return await self._from_file(block, offset, view)
        if self._status is not sources.status:
            self._status, self._holders, self._asks_for_pages = sources.status, {}, True
        if not view or not (block.locations or self._asks_for_pages) or context.clock() > sources.expires_at_s:
            return 0
        holder = self._holders.get(block.offset) or await self._choose(block)
        if holder is None:
            return await self._from_file(block, offset, view)
        if context.silent.is_suspect(holder.place.address):
            self.end_stream()
            return 0
        return await self._from_worker(holder, block, position, view, min(streamed_to, block.offset + block.length))

    async def fill_in_order(self, position: int, view: memoryview, end: int, *, is_streamed: bool) -> int:
        """As `fill`, for a sequential read whose request may reach to `end`."""
        if position not in self._resting:
            self.end_stream()
            size, self.used_s = min(end - position - len(view), SOCKET_BYTES_MAX), monotonic()
            if is_streamed and (size <= 0 or UNREAD.claim(self, size, self.used_s) < size):
                UNREAD.release(self)
                is_streamed = False
        if is_streamed or self._resting:
            self.used_s = math.inf
            try:
                return await self.fill(position, view, max(end, position + 1))
            finally:
                self.used_s = monotonic()
        data, start = self.kept()
        size = min(end - position, SPAN_BYTES)
        if len(view) < size and not 0 <= position - start < len(data):  # small reads share a request
            buffer = memoryview(bytearray(size))
            if not (count := await self.fill(position, buffer)):
                return 0
            self.keep(buffer[:count], position)
        return await self.fill(position, view[: end - position])

    def end_stream(self) -> None:
        UNREAD.release(self)
        if self._resting:
            with suppress(KeyError):
                _, (link, _) = self._resting.popitem()
                link.release()

    give_way = end_stream

    def close(self) -> None:
        self._kept, self._holders = (b"", 0, math.inf), {}
        self.end_stream()

    async def _choose(self, block: BlockInfo) -> _Holder | None:
        """Return the worker for a block; None if there is none for hits, or the block's file has been opened."""
        context, sources = self._context, self._sources
        if block.offset in self._holders or not context.workers_known:
            return None
        await context.hits.follow_workers()
        place = sources.place_for_hits(block)
        if place is None or not context.has_called(place.address):
            return None
        if place.kind is SourceKind.FILE:
            sources.files.open_now(block)
            return None
        channel = context.channel(place.address)
        if not channel.has_read_links:
            return None
        if len(self._holders) >= HOLDERS_MAX:
            self._holders.clear()
        subject = sources.request_for(block, 0, block.length).message().SerializeToString()
        holder = self._holders[block.offset] = _Holder(place, channel, subject)
        return holder

    async def _from_file(self, block: BlockInfo, offset: int, view: memoryview) -> int:
        file = self._sources.files.by_offset.get(block.offset)
        if file is None:
            return 0
        self._sources.has_read = True
        try:
            if asyncio._get_running_loop() is self._context.loop:
                return await file.pread(view, offset)
            return file.pread_now(view, offset)
        except OSError:
            return 0

    async def _from_worker(self, holder: _Holder, block: BlockInfo, position: int, view: memoryview, end: int) -> int:
        """Receive the bytes at a position, as a part of a stream to `end` unless that is 0."""
        context, sources, offset = self._context, self._sources, position - block.offset
        read = BlockRead(sources, block, offset, offset + len(view), is_positioned=True)  # what a hedge would request
        stream = self._resting.pop(position, None) if end else None
        link, end = stream or (holder.channel.idle_link(), end or position + len(view))
        done = 0
        try:
            if link is None and (link := await self._new_link(holder, read)) is None:
                return 0
            link.timeout_s, link.when_late = sources.timeout_s, partial(self._watch, holder, read)
            if stream is None:
                head = REQUEST.pack(BLOCK, CACHED_ONLY, 0, len(holder.subject), block.block_id, offset, end - position)
                await link.ask(head + holder.subject)
            size = min(len(view), end - position)
            while done < size and (count := await link.fill(view[done:size])):
                done += count
                read.offset += count
                sources.has_read = True
                context.silent.hit_count += 1
            if done and context.hits.local:
                sources.note_received(block, holder.place, done)
            if done < size:
                self._holders[block.offset], self._asks_for_pages = None, False
            elif position + done < end and not sources.is_closed:
                link.when_late = None
                stream, link = (link, end), None
                self._resting[position + done] = stream
            elif not link.has_ended and not sources.is_closed:
                link.timeout_s, link.when_late = LATE_S, None
                with suppress(AlluxioError):  # the bytes are complete, and only the link is lost
                    await link.finish(stops=False)
            return done
        except Overtaken as overtaken:
            self.was_overtaken = True
            read.continue_with(*overtaken.result)
        except AlluxioError as error:
            if not isinstance(error, LinkFailed):
                await on_loop(context.loop)
                self._holders.pop(block.offset, None)
                sources.hit_has_failed(holder.place.address, error)
            return done
        finally:
            if link is not None:
                link.release()
        done += await read.read_into(view[done:])
        await read.close()
        return done

    async def _new_link(self, holder: _Holder, read: BlockRead) -> ReadLink | None:
        await on_loop(self._context.loop)
        with self._sources.watch(read, holder.place, CONNECT, 0):
            return await holder.channel.read_link()

    def _watch(self, holder: _Holder, read: BlockRead) -> AbstractContextManager[object]:
        return self._sources.watch(read, holder.place, FIRST, min(read.end - read.offset, DATA_BYTES_MAX)).after(LATE_S)
