"""One HTTP request and its response. Bodies are streamed in both directions, and every wait has a deadline."""

from __future__ import annotations

import asyncio
import re
import time
from collections.abc import AsyncGenerator, AsyncIterator, Awaitable, Mapping
from contextlib import aclosing, asynccontextmanager
from functools import lru_cache
from http import HTTPStatus
from typing import Any, Protocol
from urllib.parse import unquote_to_bytes
from wsgiref.handlers import format_date_time

from pyalluxio.obs.request_id import new_id
from pyalluxio.proxy.receive_buffer import ReceiveBuffer
from pyalluxio.wire.server.http2.listening import peer_name

Pieces = AsyncGenerator[bytes | memoryview, None]

S3_OF_2_9 = "/api/v1/s3"
# A client that neither sends nor takes a byte for this long loses its connection; `slow_readers` watches the latter.
SILENT_S = 60.0
# So many bytes of a body that may pause are kept back, to be sent one by one; see `show_progress`.
RESERVE_BYTES = 4096
_CONTINUE = b"HTTP/1.1 100 Continue\r\n\r\n"
# HTTP/1.1 allows any number of interim responses, but some clients and reverse proxies take one for the final response.
_SKIPS_INTERIM_RESPONSES = re.compile(r"botocore|aws-cli", re.IGNORECASE)
# s3fs waits 15 s for a byte, and boto3 60 s. Python accepts only 100 interim responses, so the later ones are rare.
INTERIM_PAUSE_S, FREQUENT_INTERIMS, LATE_INTERIM_PAUSE_S = 8.0, 60, 45.0
_OF_REVERSE_PROXIES = frozenset({"via", "forwarded", "x-forwarded-for", "x-forwarded-proto", "x-real-ip"})
_NO_HEADERS: Mapping[str, str] = {}
_HEADER_LINE = re.compile(r"[\w!#$%&'*+.^`|~-]+: [\t -~\x80-\xff]*\r\n", re.ASCII)
# What a piece of a body takes in memory besides its bytes.
_PIECE_OVERHEAD_BYTES = 64
_UNJOINED_PIECES_MAX = 8  # more are so small that a copy costs less than passing on each


class ClientGone(Exception):
    """The client has closed the connection, or was silent for too long."""


class Line(Protocol):
    """What an exchange needs of its connection."""

    transport: asyncio.Transport
    certificate: Mapping[str, Any] | None  # of the client, verified by TLS
    is_write_paused: bool  # the transport still refers to data that was written
    lost: asyncio.Future[None]  # done when the connection has ended
    receive_buffer: ReceiveBuffer

    def next_event(self) -> Awaitable[None]:
        """Wait until bytes have arrived, writing is resumed, or the connection is lost."""

    def regulate_reading(self) -> None:
        """Pause or resume reading, by how much is unread."""


class Exchange:
    """A request, and the means to answer it.

    Header values are Latin-1, which keeps every byte; repeated ones are joined by commas. Path and query are UTF-8,
    with lone surrogates for other bytes.
    """

    def __init__(self, line: Line, method: str, raw_path: str, raw_query: str, headers: dict[str, str]) -> None:
        self.method = method
        self.raw_path = raw_path
        self.path = decoded(raw_path)
        self.parameters = parameters_of(raw_query) if raw_query else []
        self.query = dict(self.parameters) if raw_query else {}
        self.headers = headers
        self.host_bucket = ""  # set by the application if the request is for a virtual host
        self.request_id = new_id()
        self.keeps_alive = True  # the connection, after the response
        self.unread_bytes = 0
        self.has_arrived = False  # all of the body
        self.has_answered = False  # the response has begun
        self.is_complete = False  # all of it has been written
        self._line = line
        self._interim_count, self._interim_due_s = 0, 0.0
        self._unread: list[bytes] = []
        self._has_asked_for_body = False
        self._head = b""  # it leaves with the next part of the body: the head of the response, later the reserve
        self._unsent_bytes: int | None = None  # of the body; None if that is sent in chunks

    @property
    def certificate(self) -> Mapping[str, Any] | None:
        return self._line.certificate

    @property
    def peer(self) -> str:
        """The client's address and port, as gRPC names its callers."""
        return peer_name(self._line.transport.get_extra_info("peername"))

    @property
    def receive_buffer(self) -> ReceiveBuffer:
        return self._line.receive_buffer

    @property
    def content_length(self) -> int | None:
        """The length of the body as it is sent; None if it comes in HTTP's chunks."""
        return None if "transfer-encoding" in self.headers else int(self.headers.get("content-length", 0))

    @property
    def is_of_page(self) -> bool:
        """Whether a web page has made a browser send the request."""
        return "origin" in self.headers or self.headers.get("sec-fetch-site", "none") != "none"

    def add_to_body(self, data: bytes) -> None:
        """Keep a piece that has arrived for `body`."""
        self._unread.append(data)
        self.unread_bytes += len(data) + _PIECE_OVERHEAD_BYTES

    async def body(self) -> AsyncIterator[bytes]:
        """Yield the body as it arrives. Raises ClientGone."""
        line = self._line
        is_kept_back = self.headers.get("expect", "").lower() == "100-continue" and not self._has_asked_for_body
        if is_kept_back and not self.has_answered and not line.transport.is_closing():
            line.transport.write(_CONTINUE)
        self._has_asked_for_body = True
        while not line.transport.is_closing():
            if self._unread:
                pieces = self._unread if len(self._unread) <= _UNJOINED_PIECES_MAX else [b"".join(self._unread)]
                self._unread, self.unread_bytes = [], 0
                is_last = self.has_arrived
                line.regulate_reading()
                while pieces:
                    yield pieces.pop(0)
                if is_last:
                    return
            elif self.has_arrived:
                return
            else:
                await self._more_of_body()
        raise ClientGone("The connection was closed before the end of the body.")

    async def _more_of_body(self) -> None:
        try:
            async with asyncio.timeout(SILENT_S):
                while not (self._unread or self.has_arrived or self._line.transport.is_closing()):
                    await self._line.next_event()
        except TimeoutError:
            raise ClientGone(f"No byte of the body came for {SILENT_S:g} s.") from None

    @asynccontextmanager
    async def while_connected(self) -> AsyncIterator[None]:
        """Cancel the block when the client hangs up: a write that went on could replace the client's next one.

        Raises:  ClientGone.
        """
        scope, is_running = asyncio.timeout(None), True

        def cancel(_: object) -> None:
            # Otherwise the next read of the body fails, and a cancellation would cut its clean-up short.
            if is_running and self.has_arrived and not self._unread:
                scope.reschedule(0)

        try:
            async with scope:
                self._line.lost.add_done_callback(cancel)
                yield
        except TimeoutError:
            if scope.expired():
                raise ClientGone("The connection was closed before the response.") from None
            raise
        finally:
            is_running = False
            self._line.lost.remove_done_callback(cancel)

    @property
    def takes_interim_response(self) -> bool:
        """Whether a `100 Continue` is due: the client waits for the response, and is known to skip those before it."""
        if time.monotonic() < self._interim_due_s:
            return False
        is_direct = self.keeps_alive and _OF_REVERSE_PROXIES.isdisjoint(self.headers)  # HTTP/1.0 is never kept alive
        is_waiting = not self.has_answered and (self.has_arrived or self._has_asked_for_body or self.unread_bytes > 0)
        return is_direct and is_waiting and bool(_SKIPS_INTERIM_RESPONSES.search(self.headers.get("user-agent", "")))

    def show_progress(self) -> None:
        """Send something that restarts the client's read timeout: an interim response, or one byte of the reserve."""
        if self._line.transport.is_closing():
            return
        if self.takes_interim_response:
            self._line.transport.write(_CONTINUE)
            self._interim_count += 1
            pause_s = INTERIM_PAUSE_S if self._interim_count < FREQUENT_INTERIMS else LATE_INTERIM_PAUSE_S
            self._interim_due_s = time.monotonic() + pause_s
        elif self._head:
            self._line.transport.write(self._head[:1])
            self._head = self._head[1:]

    async def answer(self, status: int, body: bytes = b"", headers: Mapping[str, str] = _NO_HEADERS) -> None:
        """Send the whole response."""
        self.begin(status, header_lines(headers), len(body))
        await self.send(body, is_last=True)

    def begin(self, status: int, lines: str, length: int | None = None) -> None:
        """Begin a response, whose head leaves with the first `send`.

        lines   from `header_lines`
        length  of the body, for HEAD of that of a GET; None if it is not known yet
        """
        if status not in (204, 304):
            lines += "transfer-encoding: chunked\r\n" if length is None else f"content-length: {length}\r\n"
        if "expect" in self.headers and not self._has_asked_for_body and self.content_length != 0:
            self.keeps_alive = False  # the client keeps its body back, and its next request would be taken for that
        if not self.keeps_alive:
            lines += "connection: close\r\n"
        head = f"{_first_lines(status, int(time.time()))}{lines}x-amz-request-id: {self.request_id}\r\n\r\n"
        self._head, self._unsent_bytes, self.has_answered = head.encode("latin-1"), length, True

    async def send(self, data: bytes | bytearray | memoryview, *, is_last: bool = False) -> None:
        """Send a part of the body without copying it.

        It returns once `data` may be overwritten, or when the client is gone; see `send_all`.
        """
        line, parts = self._line, [self._head, data]
        if self.method == "HEAD":
            del parts[1]
        elif self._unsent_bytes is None:
            parts[1:] = [b"%x\r\n" % len(data), data, b"\r\n"] if data else []
            parts += [b"0\r\n\r\n"] if is_last else []
        else:
            self._unsent_bytes -= len(data)
            if self._unsent_bytes < 0 or (is_last and self._unsent_bytes):
                raise RuntimeError(f"A body differs from its Content-Length by {-self._unsent_bytes} bytes.")
        if line.transport.is_closing():
            return
        line.transport.writelines(parts)
        self._head = b""
        while line.is_write_paused and not line.transport.is_closing():
            await line.next_event()
        self.is_complete = is_last

    async def send_all(
        self, status: int, lines: str, pieces: Pieces, length: int | None = None, *, may_pause: bool = False
    ) -> None:
        """Send a whole response, as for `begin`, and close `pieces`, which may all be views of one buffer.

        The first piece is read before the response begins, so most errors can be reported. After a later one the body
        lacks its end, which clients notice.

        may_pause  a piece may take longer than the client waits, so `show_progress` needs a reserve

        Raises:  ClientGone.
        """
        async with aclosing(pieces):
            piece: bytes | memoryview | None = await anext(pieces, b"")
            self.begin(status, lines, length)
            while piece is not None and len(piece) != self._unsent_bytes:
                if may_pause and self._unsent_bytes is not None:
                    reserve = bytes(piece[-RESERVE_BYTES:])
                    self._unsent_bytes -= len(reserve)
                    await self.send(memoryview(piece)[:-RESERVE_BYTES])
                    self._head = reserve
                else:
                    await self.send(piece)
                await asyncio.sleep(0)  # a fast client must not delay other requests
                if self._line.transport.is_closing():  # it may still be sending the buffer
                    raise ClientGone("The connection was closed before the end of the response.")
                piece = await anext(pieces, None)
            await self.send(piece or b"", is_last=True)


def header_lines(headers: Mapping[str, str]) -> str:
    """Return headers as they are sent. Raises ValueError for one that would not stay one header."""
    lines = [f"{name}: {value}\r\n" for name, value in headers.items()]
    if not all(map(_HEADER_LINE.fullmatch, lines)):
        raise ValueError(f"One of the headers {list(headers)} has a character that HTTP does not allow.")
    return "".join(lines)


def last_response(status: int, sentence: str) -> bytes:
    """Return the response with which a connection is refused."""
    headers = {"content-type": "text/plain; charset=utf-8", "content-length": str(len(sentence)), "connection": "close"}
    return f"{_first_lines(status, int(time.time()))}{header_lines(headers)}\r\n{sentence}".encode("ascii")


@lru_cache(maxsize=16)
def _first_lines(status: int, now_s: int) -> str:
    return f"HTTP/1.1 {status} {HTTPStatus(status).phrase}\r\ndate: {format_date_time(now_s)}\r\n"


def decoded(text: str) -> str:
    """Return a part of a URL without its percent signs."""
    if text.isascii() and "%" not in text:
        return text
    return unquote_to_bytes(text.encode("latin-1")).decode("utf-8", "surrogateescape")


def form_decoded(text: str) -> str:
    """Return a part of a query, in which a plus sign is a space."""
    return decoded(text.replace("+", " "))


def parameters_of(query: str) -> list[tuple[str, str]]:
    """Return the names and values of a query; a name without a value has an empty one."""
    pairs = (part.partition("=") for part in query.split("&") if part)
    return [(form_decoded(name), form_decoded(value)) for name, _, value in pairs]
