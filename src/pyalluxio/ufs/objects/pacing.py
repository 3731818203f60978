"""Takes the body of a client of the S3 endpoint no faster than it leaves for the bucket.

An ordinary upload holds a part until it is complete, and then sends it. On a slow line the client therefore hands over
its bytes at once, and hears nothing until the bucket has them. Many clients give up after a few silent seconds, which
they would never meet without the cache.

So a request gets a *head start*: it begins with its first byte, and the client gets *credit* for further bytes as the
earlier ones leave. The last byte is held back until the caller has verified the body, and may publish it. Until then
the request can have no effect, so after any failure the buffer is simply sent in the ordinary way.

None of this is needed while the latest upload shows that the line is fast.
"""

from __future__ import annotations

import asyncio
import io
import math
from collections import deque
from collections.abc import Awaitable, Callable
from contextlib import suppress
from typing import NamedTuple, Protocol, runtime_checkable

from pyalluxio.concurrency.retry import now_s
from pyalluxio.concurrency.shielding import retrieve_error
from pyalluxio.errors import AlluxioError, InvalidArgument, StorageRefused, UfsAccessDenied
from pyalluxio.ufs.objects.lost_replies import Repetitions, note_repetition
from pyalluxio.ufs.objects.object_errors import follows_lost_reply
from pyalluxio.ufs.objects.parted_writer import PART_THREADS, PARTS_AT_ONCE_MAX, WHOLE_BYTES_MAX
from pyalluxio.ufs.objects.request_threads import is_head_start
from pyalluxio.ufs.objects.upload_buffer import UploadBuffer

UNPACED = 0  # the credit of a client that may send all the rest

# The line is fast for a request that it would carry within this time. The margin is for requests that begin together.
FAST_S = 0.5
# Uploads that run together show that the line carries a multiple of the rate of each, up to this one.
SHARERS_MAX = 4
RATE_VALID_S = 60.0
# A client may be ahead by what has left within this time, which lets a long body fill further connections.
LEAD_S, LEAD_BYTES_MIN = 2.0, 64 << 10
LEAD_MIN_S = 0.1  # at the rate of the line; each grant of credit takes a round trip to the worker
# A body is taken at once if none of it has left for this time: a client waits longer for a reply than for its socket.
STALLED_S = 15.0
# A head start ends if it gets no byte for this time. Amazon closes such a connection after 20 s.
STARVED_S = 15.0
# Each head start holds a thread for as long as its client likes, so some are left for other uploads.
PACED_BODIES_MAX = PART_THREADS - PARTS_AT_ONCE_MAX
REFUSED_S = 600.0  # for which a bucket gets no head start after it has refused one

_REFUSALS = (InvalidArgument, StorageRefused, UfsAccessDenied)


class AnnouncedBody(NamedTuple):
    """What is known of a body before its first byte.

    md5, sha256  in hex, as its client claims them; "" if it has not
    may_replace  its key may have an object
    """

    length_bytes: int
    md5: str = ""
    sha256: str = ""
    may_replace: bool = False


@runtime_checkable
class PacedWriter(Protocol):
    """A writer that can send bytes while they arrive."""

    async def credit(self, body: AnnouncedBody) -> int:
        """Wait until more bytes may be written, and return how many, or UNPACED. Call it before the first byte, too."""


class Uplink:
    """What one process knows of the line to one bucket."""

    def __init__(self) -> None:
        self.paced_bodies = self.running_uploads = 0
        self._bytes_per_s = 0.0
        self._measured_at_s = self._refused_at_s = -math.inf

    def note_upload(self, length_bytes: int, duration_s: float, *, is_stored: bool, sharers: int = 1) -> None:
        """Learn from an attempt. One that has failed shows nothing, unless it took long."""
        if is_stored or duration_s > FAST_S:
            self._bytes_per_s = min(sharers, SHARERS_MAX) * length_bytes / max(duration_s, 1e-6) if is_stored else 0.0
            self._measured_at_s = now_s()

    def note_refusal(self) -> None:
        """Learn that the bucket takes a body only with its checksum in front, as one with a default retention does."""
        self._refused_at_s = now_s()

    @property
    def bytes_per_s(self) -> float:
        """The rate of the line; 0 if no recent upload shows it."""
        return self._bytes_per_s if now_s() - self._measured_at_s < RATE_VALID_S else 0.0

    def needs_pacing(self, length_bytes: int) -> bool:
        """Return whether a body of this length needs head starts, and can get them."""
        is_fast = min(length_bytes, WHOLE_BYTES_MAX) <= self.bytes_per_s * FAST_S
        return not is_fast and now_s() - self._refused_at_s > REFUSED_S


class Pace:
    """The credit of one body. It is active from `begin` until `end`, which its owner must call."""

    def __init__(self, uplink: Uplink) -> None:
        self.body = AnnouncedBody(0)
        self.is_active = False
        self._uplink = uplink
        self._written_bytes = self._sent_bytes = 0
        self._recent: deque[tuple[float, int]] = deque()  # when how many bytes have left, within LEAD_S
        self._recent_bytes = 0
        self._has_news = asyncio.Event()

    async def credit(self, body: AnnouncedBody) -> int:
        """See `PacedWriter.credit`."""
        uplink = self._uplink
        if not uplink.needs_pacing(body.length_bytes):
            self.end()
        elif not (self.body.length_bytes or self._written_bytes) and uplink.paced_bodies < PACED_BODIES_MAX:
            self.is_active = True
            uplink.paced_bodies += 1
        self.body = body
        while self.is_active:
            lead_bytes, unsent_bytes = self.lead_bytes(), self._written_bytes - self._sent_bytes
            if unsent_bytes <= lead_bytes * 3 // 4:
                return lead_bytes - unsent_bytes
            self._has_news.clear()
            try:
                async with asyncio.timeout(STALLED_S):
                    await self._has_news.wait()
            except TimeoutError:
                self.end()
        return UNPACED

    def lead_bytes(self) -> int:
        """Return how far the client may be ahead. That shrinks towards the end, after which it waits in silence."""
        while self._recent and now_s() - self._recent[0][0] > LEAD_S:
            self._recent_bytes -= self._recent.popleft()[1]
        rest_bytes = self.body.length_bytes - self._written_bytes
        least_bytes = max(LEAD_BYTES_MIN, int(self._uplink.bytes_per_s * LEAD_MIN_S))
        return max(least_bytes, min(self._recent_bytes, rest_bytes // 4))

    def note_written(self, length_bytes: int) -> None:
        self._written_bytes += length_bytes

    def note_sent(self, length_bytes: int) -> None:
        if self.is_active:
            self._sent_bytes += length_bytes
            self._recent_bytes += length_bytes
            self._recent.append((now_s(), length_bytes))
            self._has_news.set()

    def note_refusal(self) -> None:
        self._uplink.note_refusal()

    def end(self) -> None:
        """Let the client send the rest at once; may be repeated."""
        if self.is_active:
            self.is_active = False
            self._uplink.paced_bodies -= 1
            self._has_news.set()


class HeadStart:
    """A request that sends a buffer while that is being filled. Call `finish` or `cancel`.

    length_bytes  that the buffer will have
    send          makes the request with a `GrowingFile`, and returns the ETag
    """

    def __init__(
        self, pace: Pace, buffer: UploadBuffer, length_bytes: int, send: Callable[[HeadStart], Awaitable[str | None]]
    ) -> None:
        self.buffer = buffer
        self.length_bytes = length_bytes
        self.is_protected = False  # TLS or a checksum keeps damaged bytes from being stored
        self._pace = pace
        self._loop = asyncio.get_running_loop()
        self._sent_bytes = 0
        self._is_released = False
        self._has_news = asyncio.Event()
        self._repetitions = Repetitions()
        self._request = asyncio.create_task(self._run(send), name="head-start")
        self._request.add_done_callback(self._on_end)

    async def _run(self, send: Callable[[HeadStart], Awaitable[str | None]]) -> str | None:
        is_head_start.set(True)
        with self._repetitions.noting():
            return await send(self)

    def _on_end(self, request: asyncio.Task[str | None]) -> None:
        retrieve_error(request)
        self._has_news.set()
        if request.cancelled() or request.exception() is not None:
            self._pace.end()
        self._pace.note_sent(self.length_bytes - self._sent_bytes)

    def note_written(self) -> None:
        """Call this after each write to the buffer."""
        self._has_news.set()

    def cancel(self) -> None:
        self._request.cancel()

    async def finish(self, send_again: Callable[[str | None], Awaitable[str | None]]) -> str | None:
        """Let the last byte go, and return the ETag. Raises the error of the request if that may have had an effect.

        send_again  sends the buffer in the ordinary way; it gets the ETag of what is stored, if that may be damaged
        """
        if self.buffer.length != self.length_bytes:
            self.cancel()
            return await send_again(None)
        self._is_released = not self._request.done()
        self._has_news.set()
        stored = None
        try:
            await asyncio.wait([self._request])
        finally:
            self.cancel()
            if self._is_released and self._repetitions.has_any:
                note_repetition()
        if self._request.cancelled():
            return await send_again(None)
        if (error := self._request.exception()) is None:
            stored = self._request.result()
            if self.is_protected or (stored or "").strip('"') == await self.buffer.md5():
                return stored
        elif not isinstance(error, _REFUSALS) or (self._is_released and follows_lost_reply(error)):
            if self._is_released or not isinstance(error, AlluxioError):
                raise error
            return await send_again(None)
        tag = await send_again(stored)
        self._pace.note_refusal()  # only now is it certain that the head start was the reason
        return tag

    def read(self, offset: int, length_max: int) -> bytes | memoryview:
        """Return bytes of the buffer once they may leave; blocks the request's thread. Earlier ones have left."""
        piece = asyncio.run_coroutine_threadsafe(self._piece_at(offset, length_max), self._loop).result(2 * STARVED_S)
        if not piece:
            raise asyncio.CancelledError  # no library handles it
        return piece

    async def _piece_at(self, offset: int, length_max: int) -> bytes | memoryview:
        """Return nothing if the request has to end. A second attempt does, unless the first may have had an effect."""
        if offset > self._sent_bytes:
            self._pace.note_sent(offset - self._sent_bytes)
            self._sent_bytes = offset
        if self._pace.is_active:
            length_max = min(length_max, self._pace.lead_bytes() // 4)
        with suppress(TimeoutError, AlluxioError):
            async with asyncio.timeout(STARVED_S):
                while not self._request.done() and (self._is_released or offset == self._sent_bytes):
                    end = self.length_bytes if self._is_released else min(self.buffer.length, self.length_bytes - 1)
                    if offset < end:
                        return await self.buffer.piece_at(offset, min(length_max, end - offset))
                    self._has_news.clear()
                    await self._has_news.wait()
        self.cancel()
        return b""


class GrowingFile(io.IOBase):
    """The body of a head start as a file, for a library that sends it in pieces from a thread."""

    PIECE_BYTES_MAX = 1 << 20

    def __init__(self, head_start: HeadStart) -> None:
        self.head_start = head_start
        self._length_bytes = head_start.length_bytes
        self._position = 0

    def __len__(self) -> int:
        return self._length_bytes

    def readable(self) -> bool:
        return True

    def seekable(self) -> bool:
        return True

    def seek(self, offset: int, whence: int = io.SEEK_SET) -> int:
        self._position = offset + (0, self._position, self._length_bytes)[whence]
        return self._position

    def read(self, size: int = -1) -> bytes | memoryview:
        """Return the next piece. It may be longer than `size`, since each one takes a turn of the event loop."""
        if self._position >= self._length_bytes:
            return b""
        piece = self._piece_at(self._position)
        self._position += len(piece)
        return piece

    def _piece_at(self, position: int) -> bytes | memoryview:
        return self.head_start.read(position, self.PIECE_BYTES_MAX)
