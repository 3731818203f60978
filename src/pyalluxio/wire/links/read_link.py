"""The client's end of a read link (`wire/blocks/read_frames.py`): it receives into its caller's buffer, and verifies.

One reader at a time owns a link, in any thread. Its socket never blocks, so the same coroutines serve both kinds of
callers, and only `_wait` tells them apart: a thread polls the socket, and a task leaves that to the event loop. A
thread whose reply is late moves to the loop, where it can be hedged (`client/callers_thread.py`).
"""

from __future__ import annotations

import asyncio
import select
import socket
import ssl
from collections.abc import Callable
from contextlib import AbstractContextManager, suppress
from time import monotonic

from google_crc32c import extend

from pyalluxio.errors import DeadlineExceeded, Status, Unreachable, from_status
from pyalluxio.runtime.portable import reset_on_close
from pyalluxio.wire.blocks import read_frames
from pyalluxio.wire.blocks.buffers import blank
from pyalluxio.wire.blocks.checksums import SPAN_BYTES
from pyalluxio.wire.blocks.read_frames import DATA_BYTES_MAX, FIRST_SUM, HEAD, LAST, MISS, PREFACE, TEXT_BYTES_MAX
from pyalluxio.wire.links.socket_waits import SocketWaits

# Well below the time after which anything is hedged.
LATE_S = 0.01
# A frame that takes so long is late as a whole, even if no single wait for its pieces is.
TRICKLES_AFTER_S = 0.1
_NOT_READY = (BlockingIOError, ssl.SSLWantReadError, ssl.SSLWantWriteError)
_NO_SIGNAL = int(getattr(socket, "MSG_NOSIGNAL", 0))
_STATUS_COUNT = len(Status)
_NOTHING = memoryview(b"")

WhenLate = Callable[[], AbstractContextManager[object]]


class LinkFailed(Unreachable):
    """A link has broken. Its worker may only have closed it while it was idle, or have found a file too short."""


class Damaged(LinkFailed):
    """Bytes do not match their checksums; the worker's disk or the network may be at fault."""


class ReadLink:
    """One connection. Its owner calls `ask`, then `fill` until that returns 0, and `release` in any case.

    when_late  returns what watches a wait beyond `late_s`, and may end it with an error
    timeout_s  of each wait
    """

    when_late: WhenLate | None = None
    timeout_s, late_s = 0.0, LATE_S
    has_call = False  # its owner is a `LinkStream`
    was_used = True  # since its pool last looked
    # Of the latest frame.
    marks, file_bytes, stamp, text = LAST, 0, 0, b""
    left_bytes = 0  # of its data, still in the socket
    _sums: tuple[int, ...] = ()
    _sum_index = _run_bytes = _crc = 0  # of its next run
    _rest = _NOTHING  # the end of a run that was verified, and did not fit into the caller's buffer
    _is_between_replies = False
    _tls: ssl.SSLSocket | None = None

    def __init__(self, address: str, connection: socket.socket, idle: list[ReadLink]) -> None:
        """idle  where it waits for its next reader"""
        self.idle: list[ReadLink] | None = idle
        self._address = address
        self._socket = connection
        self._loop = asyncio.get_running_loop()
        self._on_loop = SocketWaits(self._loop, connection)
        self._head = memoryview(bytearray(HEAD.size))
        self._poll = select.poll()
        self._poll.register(connection, select.POLLIN)

    @property
    def has_ended(self) -> bool:
        """Whether all of the reply has left the socket."""
        return self._is_between_replies

    @property
    def has_input(self) -> bool:
        """Whether bytes or the end of the connection have arrived."""
        return bool(self._poll.poll(0) or (self._tls is not None and self._tls.pending()))

    async def ask(self, request: bytes) -> None:
        """Send a request. Raises LinkFailed."""
        self._is_between_replies, self.marks, self._rest, self.late_s = False, 0, _NOTHING, LATE_S
        await self.send(request)

    async def next_frame(self) -> bool:
        """Receive the head and the text of a frame; return False for a miss.

        Raises:   the worker's error.  LinkFailed.  DeadlineExceeded.  Whatever `when_late` ends a wait with.
        """
        if self._tls is None or not self._tls.pending():
            await self._wait()  # also lets other tasks run between the frames of a stream
        await self._receive(self._head)
        fields = self._sums = HEAD.unpack(self._head)
        code, marks, text_bytes, data_bytes, self._run_bytes, self.file_bytes, self.stamp, self._crc = fields[:8]
        if text_bytes > TEXT_BYTES_MAX or data_bytes > DATA_BYTES_MAX or _STATUS_COUNT <= code < MISS:
            raise self._failed("its reply is invalid")
        self.marks, self.left_bytes, self._sum_index, self.text = marks, data_bytes, FIRST_SUM + 1, b""
        if text_bytes:
            text = memoryview(bytearray(text_bytes))
            await self._receive(text)
            self.text = bytes(text)
        self._is_between_replies = bool(marks & LAST) and not data_bytes
        if code and code != MISS:
            raise from_status(Status(code), self.text.decode(errors="replace"))
        return not code

    async def fill(self, view: memoryview) -> int:
        """Write the next verified bytes, at most those of one frame, to the start of `view`, and return their number.

        Returns:  0 at the end of the reply, and for a miss.
        Raises:   as `next_frame`.  Damaged: `view` may contain these bytes.
        """
        if rest := self._rest:
            count = min(len(view), len(rest))
            view[:count], self._rest = rest[:count], rest[count:]
            return count
        while not self.left_bytes:
            if self.marks & LAST or not await self.next_frame():
                return 0
        view = view[: self.left_bytes]
        await self._receive(view)
        return await self._verify(view)

    async def _verify(self, view: memoryview) -> int:
        """Check the next bytes of a frame, and return their number. A run that they only begin is received first."""
        left_bytes, rest = self.left_bytes, _NOTHING
        count, start, end, crc = len(view), 0, self._run_bytes, self._crc
        while start < count:
            end = min(end, left_bytes)
            crc = extend(crc, view[start:end])
            if end > count:
                rest = memoryview(bytearray(end - count))
                await self._receive(rest)
                crc = extend(crc, rest)
            if crc != self._sums[self._sum_index]:
                raise Damaged(f"Bytes from {self._address} do not match their checksums.")
            self._sum_index += 1
            start, end, crc = end, end + SPAN_BYTES, 0
        self.left_bytes, self._run_bytes, self._crc, self._rest = left_bytes - start, SPAN_BYTES, 0, rest
        self._is_between_replies = bool(self.marks & LAST) and start == left_bytes
        return count

    async def whole_frame(self) -> bytes:
        """Return the data of a reply's only frame, after `next_frame`. Raises as `fill`."""
        if not self.marks & LAST:
            raise self._failed("its reply is invalid")
        try:  # mostly all of it has arrived, and then no buffer has to be cleared for it
            data = self._socket.recv(self.left_bytes) if self._tls is None else b""
        except BlockingIOError:
            data = b""
        except OSError as error:
            raise self._failed_by(error) from None
        if len(data) < self.left_bytes:
            content = blank(self.left_bytes)
            count = content.write(data)
            await self._receive(content.getbuffer()[count:])
            data = content.getvalue()
        await self._verify(memoryview(data))
        return data

    async def finish(self, *, stops: bool) -> None:
        """Wait for the end of the reply, and drop its bytes. With `stops` the worker ends it early."""
        if stops and not self.marks & LAST:
            await self.send(read_frames.request(read_frames.STOP))
        dropped = memoryview(bytearray(SPAN_BYTES if stops else 1))
        while await self.fill(dropped):
            pass

    def release(self) -> None:
        """Leave the link to the next reader. One with an unfinished reply is closed, which cancels that."""
        self.when_late, self.was_used, self.has_call, self._rest = None, True, False, _NOTHING
        if self._is_between_replies and (idle := self.idle) is not None:
            idle.append(self)
        else:
            self.close()

    def close(self) -> None:
        """Close a link that no other thread uses."""
        self.idle = None
        self._on_loop.close()

    __del__ = close

    def reset(self) -> None:
        """Like `close`, but the worker learns of it ahead of the bytes that it has not taken yet."""
        self.has_call = False
        with suppress(OSError):
            reset_on_close(self._socket)
        self.close()

    def interrupt(self) -> None:
        """Make the reads of its owner fail, who then closes it."""
        with suppress(OSError):
            socket.socket.shutdown(self._socket, socket.SHUT_RDWR)  # that of TLS would go on without encryption

    async def greet(self, preface: bytes, greeting: bytes, context: ssl.SSLContext | None, server_name: str) -> None:
        """Join a login, on the event loop. Raises the worker's refusal; LinkFailed; OSError."""
        await self.send(preface)
        await self._receive(echo := self._head[: len(PREFACE)])
        if bytes(echo) != PREFACE:
            raise self._failed("it is not the port of a worker")
        if context is not None:
            tls = context.wrap_socket(self._socket, server_hostname=server_name, do_handshake_on_connect=False)
            self._socket = self._on_loop.connection = self._tls = tls
            while True:
                try:
                    tls.do_handshake()
                    break
                except _NOT_READY as error:
                    await self._wait_on_loop(writes=isinstance(error, ssl.SSLWantWriteError))
        await self.ask(read_frames.request(read_frames.GREETING, subject=greeting))
        await self.finish(stops=False)

    # --- the socket -------------------------------------------------------------------------------------------------

    async def send(self, data: bytes | memoryview, flags: int = 0) -> None:
        """Return when the socket has taken all bytes. Raises LinkFailed."""
        while True:
            try:
                data = data[self._socket.send(data, _NO_SIGNAL | flags if self._tls is None else 0) :]
            except _NOT_READY:
                pass
            except OSError as error:
                raise self._failed_by(error) from None
            if not data:
                return
            await asyncio.sleep(0)  # see `_wait`
            await self._wait_on_loop(writes=True)

    async def _receive(self, view: memoryview) -> None:
        late_at_s = 0.0
        while True:
            try:
                count = self._socket.recv_into(view)
            except _NOT_READY:
                count = -1
            except OSError as error:
                raise self._failed_by(error) from None
            if count == len(view):
                return
            if not count:
                raise self._failed("the connection was closed")
            if count > 0:
                view = view[count:]
            if count < 0 or self._tls is None:  # TLS returns one record at a time
                if late_at_s and self.when_late is not None and monotonic() > late_at_s:
                    await self._receive_watched(view, self.when_late)
                    return
                late_at_s = late_at_s or monotonic() + TRICKLES_AFTER_S
                await self._wait()

    async def _receive_watched(self, view: memoryview, when_late: WhenLate) -> None:
        await asyncio.sleep(0)  # see `_wait`
        self.when_late = None
        with when_late():
            await self._receive(view)
        self.when_late = when_late

    async def _wait(self) -> None:
        """Return when bytes may have arrived."""
        if asyncio._get_running_loop() is not self._loop:
            if self._on_loop.is_watching:
                self._on_loop.leave_to_thread()
            if self._poll.poll(self.late_s * 1000):
                return
            await asyncio.sleep(0)  # a bare yield, at which the caller hands this coroutine to the loop
        elif self.when_late is not None and await self._on_loop.readable(self.late_s):
            return
        if self.when_late is None:
            await self._wait_on_loop()
        else:
            with self.when_late():
                await self._wait_on_loop()

    async def _wait_on_loop(self, *, writes: bool = False) -> None:
        is_ready = await (self._on_loop.writable if writes else self._on_loop.readable)(self.timeout_s)
        if not (is_ready or (not writes and self.has_input)):  # this process may have been paused
            raise DeadlineExceeded(f"No data came from the worker at {self._address} for {self.timeout_s:g} s.")

    def _failed_by(self, error: OSError) -> Exception:
        # One without a number is the program's own, such as the TimeoutError of its signal handler.
        return error if error.errno is None else self._failed(error.strerror or str(error))

    def _failed(self, why: str) -> LinkFailed:
        """Return the error, and close the idle links to this worker: they have probably ended, too."""
        close_all(self.idle or [])
        return LinkFailed.at(self._address, why)


def close_all(idle: list[ReadLink]) -> None:
    """Close idle links, while other threads may take them."""
    with suppress(IndexError):
        while True:
            idle.pop().close()
