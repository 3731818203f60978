"""HTTPS in front of a plain S3 server, like a load balancer. It can refuse requests, cut them, and lose their replies.

Unlike `odd_service`, it passes bytes on as they come and leaves them unchanged, so the server checks signatures and
sees half requests. A `slow_line.Line` in front of it makes it slow.
"""

from __future__ import annotations

import socket
import ssl
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from io import BufferedReader
from typing import Literal, NamedTuple
from urllib.parse import unquote, urlsplit

from tests.support.certificates import Files
from tests.support.slow_line import BUFFER_BYTES, reset_at_close

PIECE_BYTES = 65_536
LINGER_S = 0.5  # between an early refusal and the reset, as in Go's HTTP server
TIMEOUT_S = 900


class Refusal(NamedTuple):
    """An error of S3. An early one follows the request's headers, and ends the connection without reading the body."""

    status: int
    code: str
    is_early: bool = False


class Cut(NamedTuple):
    """The connection ends after a share of a body. With the share 0, not even the headers arrive."""

    of: Literal["request", "reply"]
    share: float = 0.0
    is_reset: bool = True


Fault = Refusal | Cut | None


@dataclass(eq=False)
class Exchange:
    """A request and its outcome. The counts are of bodies, and `is_complete` says that the whole reply was sent."""

    method: str
    target: str
    headers: dict[str, str]
    client_port: int
    began_s: float = field(default_factory=time.monotonic)
    ended_s: float | None = None
    fault: Fault = None
    status: int = 0
    request_bytes: int = 0
    reply_bytes: int = 0
    is_complete: bool = False


class Gateway(NamedTuple):
    endpoint: str
    exchanges: list[Exchange]


@contextmanager
def tls_gateway(
    server: str, certificate: Files, fault_of: Callable[[Exchange], Fault] = lambda _: None
) -> Iterator[Gateway]:
    """Serve HTTPS on loopback for the server at a URL. `fault_of` is called after the headers of each request."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(certificate.certificate, certificate.key)
    exchanges: list[Exchange] = []

    def serve(plain: socket.socket, port: int) -> None:
        plain.settimeout(TIMEOUT_S)
        with suppress(OSError), context.wrap_socket(plain, server_side=True) as client, client.makefile("rb") as source:
            while True:
                head = _Head.read(source)
                exchanges.append(exchange := Exchange(head.words[0], unquote(head.words[1]), head.fields, port))
                exchange.fault = fault_of(exchange)
                if isinstance(exchange.fault, Cut) and exchange.fault.is_reset:
                    reset_at_close(client)
                try:
                    if isinstance(exchange.fault, Refusal):
                        _refuse(exchange, exchange.fault, head, source, client)
                    else:
                        _forward(exchange, head, source, client, server)
                finally:
                    exchange.ended_s = time.monotonic()

    def accept() -> None:
        with suppress(OSError):
            while True:
                plain, (_, port) = listener.accept()
                threading.Thread(target=serve, args=(plain, port), daemon=True).start()

    with socket.create_server(("127.0.0.1", 0), backlog=512) as listener:
        listener.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        listener.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, 2 * BUFFER_BYTES)  # or unsent bytes would count
        threading.Thread(target=accept, name="TLS gateway", daemon=True).start()
        try:
            yield Gateway(f"https://127.0.0.1:{listener.getsockname()[1]}", exchanges)
        finally:
            listener.shutdown(socket.SHUT_RDWR)


class _Head(NamedTuple):
    """The first line and the headers of a request or a reply."""

    raw: bytes
    words: list[str]
    fields: dict[str, str]

    @classmethod
    def read(cls, source: BufferedReader) -> _Head:
        raw = _until_blank_line(source)
        first, *lines = raw.decode("latin-1").strip().split("\r\n")
        pairs = (line.partition(":") for line in lines)
        return cls(raw, first.split(), {name.lower(): value.strip() for name, _, value in pairs})

    def body(self, source: BufferedReader) -> Iterator[bytes]:
        """Yield the body with its framing."""
        if self.fields.get("transfer-encoding") != "chunked":
            yield from _exactly(source, int(self.fields.get("content-length", 0)))
            return
        while length := int((line := _line(source)).partition(b";")[0], 16):
            yield line
            yield from _exactly(source, length + 2)
        yield line + _until_blank_line(source)


def _line(source: BufferedReader) -> bytes:
    if not (line := source.readline(PIECE_BYTES)).endswith(b"\n"):
        raise ConnectionAbortedError
    return line


def _until_blank_line(source: BufferedReader) -> bytes:
    return b"".join(iter(lambda: _line(source), b"\r\n")) + b"\r\n"


def _exactly(source: BufferedReader, length: int) -> Iterator[bytes]:
    while length:
        if not (piece := source.read1(min(length, PIECE_BYTES))):
            raise ConnectionAbortedError
        length -= len(piece)
        yield piece


def _invite_body(head: _Head, client: socket.socket) -> None:
    if "expect" in head.fields:
        client.sendall(b"HTTP/1.1 100 Continue\r\n\r\n")


def _refuse(exchange: Exchange, refusal: Refusal, head: _Head, source: BufferedReader, client: socket.socket) -> None:
    if not refusal.is_early:
        _invite_body(head, client)
        exchange.request_bytes = sum(map(len, head.body(source)))
    body = f"<Error><Code>{refusal.code}</Code><Message>The gateway refuses this request.</Message></Error>"
    lines = [f"HTTP/1.1 {refusal.status} Refused", "Content-Type: application/xml", f"Content-Length: {len(body)}"]
    lines += ["Connection: close"] * refusal.is_early
    client.sendall("\r\n".join([*lines, "", "" if exchange.method == "HEAD" else body]).encode())
    exchange.status, exchange.is_complete = refusal.status, True
    if refusal.is_early:
        threading.Event().wait(LINGER_S)
        raise ConnectionAbortedError


def _forward(exchange: Exchange, head: _Head, source: BufferedReader, client: socket.socket, url: str) -> None:
    """Pass one request and its reply on. Raises OSError if the client's connection is to end."""
    shares = {exchange.fault.of: exchange.fault.share} if isinstance(exchange.fault, Cut) else {}
    address = urlsplit(url)
    with socket.create_connection((address.hostname, address.port), TIMEOUT_S) as server, server.makefile("rb") as back:
        server.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        _invite_body(head, client)
        for number, piece in enumerate(_message(head, head.body(source), shares.get("request"))):
            exchange.request_bytes += len(piece) if number else 0
            with suppress(ConnectionError):  # the server has refused it early, and its reply says why
                server.sendall(piece)
        while (reply := _Head.read(back)).words[1] == "100":
            continue
        exchange.status = int(reply.words[1])
        body = iter(()) if exchange.method == "HEAD" or exchange.status in (204, 304) else reply.body(back)
        for number, piece in enumerate(_message(reply, body, shares.get("reply"))):
            client.sendall(piece)
            exchange.reply_bytes += len(piece) if number else 0
    exchange.is_complete = True
    if reply.fields.get("connection") == "close":
        raise ConnectionAbortedError


def _message(head: _Head, body: Iterator[bytes], share: float | None) -> Iterator[bytes]:
    """Yield the head and then the body. With a share, raise ConnectionAbortedError after that much of the body."""
    if share is None:
        yield head.raw
        yield from body
        return
    length = int(head.fields.get("content-length") or head.fields.get("x-amz-decoded-content-length", 0))
    if left := int(share * length):
        yield head.raw
        while left > 0 and (piece := next(body, b"")):
            yield piece[:left]
            left -= len(piece)
    raise ConnectionAbortedError
