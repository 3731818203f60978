"""A storage service with peculiarities: an HTTP server in front of a real one that changes chosen answers.

Emulators answer at once and know every feature; the services that people use do not. A test names the requests and what
becomes of them. Everything else reaches the real server unchanged.

    with odd_service(s3.endpoint) as odd:
        odd.answer(lambda request: request.method == "POST", Answer(503), times=2)   # the first two
        odd.change(is_copy, lambda request, answer: replace(answer, status=202))     # after it was done
        assert [request.target for request in odd.seen(is_copy)] == [...]
"""

from __future__ import annotations

import http.client
import socket
import ssl
import threading
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field, replace
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import parse_qs, urlsplit

from tests.support.certificates import Files

TIMEOUT_S = 60.0
_TLS_HANDSHAKE = b"\x16"
# They describe one connection, and there are two.
_OF_A_CONNECTION = {"connection", "keep-alive", "transfer-encoding", "content-length", "expect", "te", "trailer"}


@dataclass(frozen=True)
class Request:
    """What a client asked; names of headers are in lower case."""

    method: str
    target: str  # the path and the query, as they were sent
    headers: Mapping[str, str]
    body: bytes = b""

    @property
    def path(self) -> str:
        return urlsplit(self.target).path

    @property
    def query(self) -> dict[str, str]:
        return {name: texts[0] for name, texts in parse_qs(urlsplit(self.target).query, keep_blank_values=True).items()}


@dataclass(frozen=True)
class Answer:
    """What a client gets.

    pieces  sent one by one instead of `body`; may wait in between. Most clients need a `Content-Length` with them.
    """

    status: int
    body: bytes = b""
    headers: Mapping[str, str] = field(default_factory=dict)
    pieces: Iterable[bytes] | None = None


def s3_error(status: int, code: str, message: str = "As a test wants it") -> Answer:
    """Return a failure in the words of S3."""
    text = f"<?xml version='1.0' encoding='UTF-8'?><Error><Code>{code}</Code><Message>{message}</Message></Error>"
    return Answer(status, text.encode(), {"Content-Type": "application/xml"})


Matches = Callable[[Request], object]
Act = Callable[[Request], Answer]
Change = Callable[[Request, Answer], Answer]


@dataclass
class _Rule:
    matches: Matches
    act: Act
    times: int | None


class OddService:
    """A running server; a client uses `endpoint` in place of the address of the real one."""

    def __init__(self, upstream: str) -> None:
        self.endpoint = ""
        self.requests: list[Request] = []
        self.tunnels: list[Request] = []
        self._upstream = urlsplit(upstream)
        self._rules: list[_Rule] = []
        self._lock = threading.Lock()

    def serve(self, matches: Matches, act: Act, *, times: int | None = None) -> None:
        """Let `act` answer such requests, at most `times` of them; it may call `forwarded` with a changed one."""
        self._rules.append(_Rule(matches, act, times))

    def answer(self, matches: Matches, answer: Answer, *, times: int | None = None) -> None:
        """Answer such requests in place of the real server, which never sees them."""
        self.serve(matches, lambda request: answer, times=times)

    def change(self, matches: Matches, change: Change, *, times: int | None = None) -> None:
        """Let the real server do such requests, and change what it answers."""
        self.serve(matches, lambda request: change(request, self.forwarded(request)), times=times)

    def seen(self, matches: Matches) -> list[Request]:
        return [request for request in self.requests if matches(request)]

    def answered(self, request: Request) -> Answer:
        """Return the answer of the first rule that matches, else that of the real server."""
        with self._lock:
            self.requests.append(request)
            rule = next((rule for rule in self._rules if rule.times != 0 and rule.matches(request)), None)
            if rule is not None and rule.times is not None:
                rule.times -= 1
        return self.forwarded(request) if rule is None else rule.act(request)

    def forwarded(self, request: Request) -> Answer:
        """Return what the real server answers."""
        connection = http.client.HTTPConnection(self._upstream.hostname or "", self._upstream.port, timeout=TIMEOUT_S)
        try:
            connection.putrequest(request.method, request.target, skip_host=True, skip_accept_encoding=True)
            for name, text in request.headers.items():
                if name not in _OF_A_CONNECTION:
                    connection.putheader(name, text)
            connection.putheader("content-length", str(len(request.body)))
            connection.endheaders(request.body)
            response = connection.getresponse()
            return Answer(response.status, response.read(), dict(response.getheaders()))
        finally:
            connection.close()


@contextmanager
def odd_service(upstream: str, *, tls: Files | None = None) -> Iterator[OddService]:
    """Run one in front of the server at `upstream`, an address on this machine.

    It is also an HTTP proxy that answers for every host itself, so a test can use any host name without contacting it.

    tls  its certificate for clients that begin with TLS, directly or in a tunnel
    """
    service = OddService(upstream)
    server = ThreadingHTTPServer(("127.0.0.1", 0), _handler(service, tls))
    server.daemon_threads = True  # one that waits for a test must not outlive it
    service.endpoint = f"http://127.0.0.1:{server.server_port}"
    running = threading.Thread(target=server.serve_forever, kwargs={"poll_interval": 0.05}, name="odd service")
    running.start()
    try:
        yield service
    finally:
        server.shutdown()
        running.join(TIMEOUT_S)
        server.socket.close()


def _handler(service: OddService, tls: Files | None) -> type[BaseHTTPRequestHandler]:
    class Handler(BaseHTTPRequestHandler):
        protocol_version = "HTTP/1.1"
        timeout = TIMEOUT_S

        def handle(self) -> None:
            with suppress(ssl.SSLError, ConnectionError):  # a client does not trust the certificate
                if tls is not None and self.request.recv(1, socket.MSG_PEEK) == _TLS_HANDSHAKE:
                    self._handle_with_tls()
                else:
                    super().handle()

        def do_CONNECT(self) -> None:
            service.tunnels.append(
                Request("CONNECT", self.path, {name.lower(): text for name, text in self.headers.items()})
            )
            self.send_response_only(200)
            self.end_headers()
            self._handle_with_tls()

        def _handle_with_tls(self) -> None:
            assert tls is not None, "a tunnel needs a certificate"
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            context.load_cert_chain(tls.certificate, tls.key)
            with context.wrap_socket(self.request, server_side=True) as self.request:
                self.setup()
                super().handle()

        def _serve(self) -> None:
            headers = {name.lower(): text for name, text in self.headers.items()}
            answer = service.answered(Request(self.command, self.path, headers, self._body()))
            try:
                self._send(answer)
            except ConnectionError:
                self.close_connection = True  # the client has given up, as some tests want it to

        def _body(self) -> bytes:
            if self.headers.get("Transfer-Encoding", "").lower() != "chunked":
                return self.rfile.read(int(self.headers.get("Content-Length", 0)))
            body = bytearray()
            while size := int(self.rfile.readline().partition(b";")[0], 16):
                body += self.rfile.read(size)
                self.rfile.readline()
            while self.rfile.readline().strip():
                continue
            return bytes(body)

        def _send(self, answer: Answer) -> None:
            has_body = self.command != "HEAD" and answer.status not in (204, 304)
            length = next((text for name, text in answer.headers.items() if name.lower() == "content-length"), None)
            if has_body and answer.pieces is None:
                length = str(len(answer.body))
            self.send_response_only(answer.status)
            for name, text in answer.headers.items():
                if name.lower() not in _OF_A_CONNECTION:
                    self.send_header(name, text)
            if length is not None:
                self.send_header("Content-Length", length)
            elif has_body:
                self.send_header("Connection", "close")  # which ends the answer
            self.end_headers()
            for piece in (answer.pieces or [answer.body]) if has_body else ():
                self.wfile.write(piece)
                self.wfile.flush()

        do_GET = do_HEAD = do_PUT = do_POST = do_DELETE = do_PATCH = do_OPTIONS = _serve  # noqa: N815

        def log_message(self, format: str, *args: object) -> None:  # noqa: A002 - the name it has there
            """Tests look at `requests`."""

    return Handler


def slowly(answer: Answer, goes_on: threading.Event, first_bytes: int = 1) -> Answer:
    """Return an answer whose body stops after some bytes until `goes_on` is set, as on a line that hangs."""

    def pieces() -> Iterator[bytes]:
        yield answer.body[:first_bytes]
        assert goes_on.wait(TIMEOUT_S), "the test never let the stream go on"
        yield answer.body[first_bytes:]

    return replace(answer, pieces=pieces(), headers={**answer.headers, "Content-Length": str(len(answer.body))})
