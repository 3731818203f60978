"""The requests that every small file needs: the GET or HEAD that brings it into the cache, its PUT, copy and DELETE.

obstore hides `Expires` and whether an object has tags, and botocore takes eight times its processor time. So these
requests are made here, and httptools parses the reply. Each is a first attempt: later ones, redirects and proxies
are left to those libraries, which get every request that neither succeeds nor is refused for good.
"""

from __future__ import annotations

import asyncio
import logging
import ssl
import time
import weakref
from collections.abc import AsyncIterator, Awaitable, Callable
from email.utils import parsedate_to_datetime
from http import HTTPStatus
from types import SimpleNamespace
from typing import Any
from urllib.parse import quote, urlsplit

from pyalluxio.concurrency.shielding import shield
from pyalluxio.fairness.threads import FairThreads
from pyalluxio.runtime.trust import verifying_context
from pyalluxio.ufs.attributes import USER_PREFIX, Attributes
from pyalluxio.ufs.checksums import offered_in
from pyalluxio.ufs.interface import UfsChecksums
from pyalluxio.ufs.objects import metadata_names
from pyalluxio.ufs.objects.dead_connections import LOOK_EVERY_S, SILENT_S, Progress, idle_max_s
from pyalluxio.ufs.objects.dialing import dial
from pyalluxio.ufs.objects.download_check import DownloadCheck, is_whole_expected
from pyalluxio.ufs.objects.error_tables import Cause, cause_of
from pyalluxio.ufs.objects.network import CONNECT_TIMEOUT_S, Network
from pyalluxio.ufs.objects.object_errors import ErrorReply
from pyalluxio.ufs.objects.objects import Stored
from pyalluxio.ufs.objects.obstore_objects import READ_BYTES
from pyalluxio.ufs.objects.packed_objects import stored_length
from pyalluxio.ufs.objects.sender import Attempt
from pyalluxio.ufs.s3.encryption import shows_opaque_etag
from pyalluxio.ufs.s3.settings import S3Settings
from pyalluxio.ufs.s3.signing import signed

log = logging.getLogger(__name__)

IDLE_MAX = 128
DIALING_MAX = 64
HEAD_BYTES_MAX = 64 << 10
# Each failure costs a second request, so after this many in a row there is a pause.
FAILURES_MAX, PAUSE_S = 3, 30.0
# Refusals that do not depend on how a request is made, so a library would get them, too.
_FINAL = (Cause.ARCHIVED, Cause.DENIED, Cause.DISABLED, Cause.ENCRYPTION_KEY, Cause.FULL)


class DirectFailed(Exception):
    """A request has not simply succeeded, so a library has to repeat it."""

    def __init__(self, status: int = 0) -> None:
        """status  of the reply; 0 if there was none"""
        super().__init__()
        self.is_throttled = status in (HTTPStatus.TOO_MANY_REQUESTS, HTTPStatus.SERVICE_UNAVAILABLE)
        self.is_failure = self.is_throttled or not 0 < status < HTTPStatus.INTERNAL_SERVER_ERROR


class DirectRequests:
    """The connections to the bucket at `url`. `credentials` are botocore's, or None."""

    def __init__(self, url: str, region: str, credentials: Any, settings: S3Settings, network: Network) -> None:
        self._url = urlsplit(url)
        self._region = region
        self._credentials = credentials
        self._settings = settings
        self._network = network
        self._tls: asyncio.Future[ssl.SSLContext] | None = None
        self._idle: dict[_Link, asyncio.TimerHandle] = {}
        self._dialing = FairThreads(DIALING_MAX, thread_name_prefix="ufs-s3-dial")
        self._failure_count = 0
        self._failed_at_s = 0.0

    @property
    def is_paused(self) -> bool:
        return self._failure_count >= FAILURES_MAX and time.monotonic() - self._failed_at_s < PAUSE_S

    async def send(self, key: str, span: range | None, *, omits_range: bool = False) -> Reply | None:
        """GET a range of an object, or HEAD it with its checksum; None if it ends before the range.

        omits_range  ask for the whole object with its checksum; the caller drops the reply at the end of `span`

        Raises:   FileNotFoundError.  ErrorReply: a GET is refused for good.  DirectFailed.
        """
        exchange = None
        try:
            ranged = {"range": f"bytes={span.start}-{span.stop - 1}"} if span and not omits_range else {}
            mode = {} if ranged else {"x-amz-checksum-mode": "ENABLED"}
            request = await self._head("GET" if span else "HEAD", key, mode, b"", ranged)
            exchange = (await self._link()).send(request, has_body=span is not None)
            reply = Reply(exchange, self._settings.read_timeout_s)
            is_found = await reply.receive_head(key, None if omits_range else span)
            if mode and is_found:
                found, offered = reply.found, offered_in(exchange.headers)
                reply.checksums = UfsChecksums(found.length_bytes, found.content_hash or "", other=offered)
        except ErrorReply:
            raise
        except Exception as error:
            log.debug("%s is requested again, without its attributes: %r", key, error)
            self._note_failure()
            raise DirectFailed(0 if exchange is None else exchange.status) from None
        self._failure_count = 0
        if is_found is False:
            raise FileNotFoundError(key)
        return reply if is_found else None

    async def get(
        self, read: Callable[[Attempt[Any]], Awaitable[Reply | None]], key: str, span: range, check: DownloadCheck
    ) -> Reply | None:
        """Like `send`, through the `read` of a sender. A whole object is requested so that `check` can compare it."""
        if span.start or not is_whole_expected.get():
            if (reply := await read(lambda: self.send(key, span))) is not None:
                check.note_reply(reply.found, is_whole=False)
            return reply
        had_range = not check.omits_range
        reply = await read(lambda: self.send(key, span, omits_range=not had_range))
        if reply is not None:
            is_whole = reply.found.length_bytes <= span.stop
            check.note_reply(reply.found, is_whole=is_whole)
            if had_range and is_whole and not check.md5_of(reply.found):  # unlike the objects before it
                return await read(lambda: self.send(key, span, omits_range=True))
        return reply

    async def change(
        self, method: str, key: str, headers: dict[str, str], data: bytes
    ) -> tuple[int, dict[str, str], bytes]:
        """PUT or DELETE an object; return the status, headers and body of the reply.

        Raises:   DirectFailed: nothing was sent.  ConnectionResetError: there was no reply.
        """
        try:
            request = await self._head(method, key, headers, data, {"content-length": str(len(data))})
            link = await self._link()
        except Exception as error:
            log.debug("%s cannot be sent directly: %r", key, error)
            self._note_failure()
            raise DirectFailed from None
        exchange = link.send(request + data, has_body=True)
        try:
            await exchange.until(
                lambda: exchange.waiting_bytes >= HEAD_BYTES_MAX, self._settings.read_timeout_s, len(data)
            )
        finally:
            exchange.end()
        if exchange.status < HTTPStatus.OK:
            self._note_failure()
            raise ConnectionResetError("The connection has ended without a reply.")
        if exchange.status in (HTTPStatus.OK, HTTPStatus.NO_CONTENT):
            self._failure_count = 0
        else:
            link.transport.abort()  # the service may not have read the body
        return exchange.status, exchange.headers, exchange.take_body()

    def _note_failure(self) -> None:
        self._failure_count += 1
        self._failed_at_s = time.monotonic()

    def close(self) -> None:
        self._dialing.shutdown(wait=False, cancel_futures=True)
        for link in list(self._idle):
            self._close_idle(link)

    async def _head(
        self, method: str, key: str, headers: dict[str, str], body: bytes, unsigned: dict[str, str]
    ) -> bytes:
        """Return a signed request up to its body."""
        path, credentials = f"{self._url.path}/{quote(key)}", self._credentials
        headers = {"host": self._url.netloc, **headers}
        if self._settings.requester_pays:
            headers["x-amz-request-payer"] = "requester"
        if credentials is not None:
            # A minute before botocore would request new ones, which blocks.
            may_block = hasattr(credentials, "refresh_needed") and credentials.refresh_needed(16 * 60)
            freeze = credentials.get_frozen_credentials
            keys = await asyncio.to_thread(freeze) if may_block else freeze()
            headers = signed(method, path, headers, body, keys, self._region, time.time())
        lines = [f"{method} {path} HTTP/1.1", *map(": ".join, (headers | unsigned).items()), "user-agent: pyalluxio"]
        return "\r\n".join((*lines, "", "")).encode("latin-1")

    async def _link(self) -> _Link:
        while self._idle:
            link, expiry = self._idle.popitem()
            expiry.cancel()
            if not link.transport.is_closing():
                return link
        if self._url.scheme == "https" and self._tls is None:
            loading = asyncio.to_thread(verifying_context, cadata=self._network.authorities.decode())
            self._tls = asyncio.ensure_future(loading)
        tls = None if self._tls is None else await shield(self._tls)
        host, port = self._url.hostname or "", self._url.port or (443 if tls else 80)
        loop = asyncio.get_running_loop()
        connection = await loop.run_in_executor(self._dialing, dial, host, port, CONNECT_TIMEOUT_S)
        async with asyncio.timeout(SILENT_S):
            _, link = await loop.create_connection(
                lambda: _Link(self._keep), sock=connection, ssl=tls, server_hostname=host if tls else None
            )
        return link

    def _keep(self, link: _Link) -> None:
        idle_s = idle_max_s(self._settings.read_timeout_s)
        self._idle[link] = asyncio.get_running_loop().call_later(idle_s, self._close_idle, link)
        if len(self._idle) > IDLE_MAX:
            self._close_idle(next(iter(self._idle)))

    def _close_idle(self, link: _Link) -> None:
        self._idle.pop(link).cancel()
        link.transport.abort()


class Reply:
    """An object and a range of its bytes. As with obstore, dropping it ends the transfer."""

    found: Stored
    checksums: UfsChecksums | None = None  # None if the request had a range

    def __init__(self, exchange: _Exchange, timeout_s: float) -> None:
        self._exchange = exchange
        self._timeout_s = timeout_s
        weakref.finalize(self, exchange.abandon, asyncio.get_running_loop())

    async def receive_head(self, key: str, span: range | None) -> bool | None:
        """Return whether the object exists; None if it ends before the range. Raises for any other reply."""
        exchange, headers = self._exchange, self._exchange.headers
        await exchange.until(lambda: exchange.status > 0, self._timeout_s)
        if exchange.status == HTTPStatus.NOT_FOUND and b"<Code>NoSuchKey</Code>" in await self._piece():
            return False
        if exchange.status == HTTPStatus.REQUESTED_RANGE_NOT_SATISFIABLE:
            return None
        if exchange.status not in (HTTPStatus.OK, HTTPStatus.PARTIAL_CONTENT if span else HTTPStatus.OK):
            if exchange.status in (HTTPStatus.BAD_REQUEST, HTTPStatus.FORBIDDEN):
                refusal = ErrorReply(SimpleNamespace(status=exchange.status, headers=headers, data=await self._piece()))
                if refusal.code and cause_of("S3", refusal.code, 0) in _FINAL:
                    raise refusal
            raise ConnectionError(f"The reply has the status {exchange.status}.")
        if (length := stored_length(headers)) is None:
            raise ConnectionError("The reply may have other bytes than the stored ones.")
        if span:
            end = min(span.stop, length)
            expected = (f"bytes {span.start}-{end - 1}/{length}", str(end - span.start))
            if (
                headers.get("content-range", f"bytes 0-{length - 1}/{length}"),
                headers.get("content-length"),
            ) != expected:
                raise ConnectionError("The reply has another range than the request.")
        modified_ms = int(parsedate_to_datetime(headers["last-modified"]).timestamp() * 1000)
        self.found = Stored(
            key, length, modified_ms, headers["etag"].strip('"'), is_hash_opaque=shows_opaque_etag(headers)
        )
        return True

    def attributes(self, type_name: str) -> Attributes | None:
        """Return the attributes of the object; None if it has tags, which take another request."""
        return self.without_tags(type_name) if self._exchange.headers.get("x-amz-tagging-count", "0") == "0" else None

    def without_tags(self, type_name: str) -> Attributes:
        headers = self._exchange.headers
        named = {name.removeprefix(USER_PREFIX): text for name, text in headers.items() if name.startswith(USER_PREFIX)}
        return metadata_names.of_stored(headers, named, type_name)

    def quiet_s(self) -> float:
        """Return for how long no byte has arrived."""
        return time.monotonic() - self._exchange.received_at_s

    def __aiter__(self) -> AsyncIterator[bytes]:
        return self

    async def __anext__(self) -> bytes:
        """Return the next piece of the body, which ends early if the connection fails."""
        if piece := await self._piece():
            return piece
        raise StopAsyncIteration

    async def _piece(self) -> bytes:
        await self._exchange.until(lambda: self._exchange.waiting_bytes >= READ_BYTES, self._timeout_s)
        return self._exchange.take_body()


class _Exchange:
    """What has arrived of one reply; httptools calls the methods `on_...`. `link` is None after its end."""

    def __init__(self, link: _Link, *, has_body: bool) -> None:
        import httptools  # only servers have it

        self.link: _Link | None = link
        self.status = self.waiting_bytes = self._head_bytes = 0
        self.headers: dict[str, str] = {}
        self.received_at_s = 0.0
        self.has_news = asyncio.Event()
        self._has_body = has_body
        self._pieces: list[bytes] = []
        self._is_complete = self._is_reusable = False
        self._parser: Any = httptools.HttpResponseParser(self)
        self._parser_errors = (httptools.HttpParserError, httptools.HttpParserUpgrade)

    async def until(self, condition: Callable[[], bool], timeout_s: float, sent_bytes: int = 0) -> None:
        """Wait for a condition, or for the end of the exchange. It is ended if its connection stalls."""
        while not condition() and self.link is not None:
            self.has_news.clear()
            self._watch(Progress(self.link.socket, timeout_s, sent_bytes))
            try:
                await self.has_news.wait()
            finally:
                self._timer.cancel()

    def _watch(self, progress: Progress) -> None:
        self._timer = asyncio.get_running_loop().call_later(
            LOOK_EVERY_S, lambda: self.end() if progress.has_stalled() else self._watch(progress)
        )

    def receive(self, data: bytes) -> None:
        self.received_at_s = time.monotonic()
        try:
            self._parser.feed_data(data)
        except self._parser_errors:
            self.end()
        self._head_bytes += 0 if self.status else len(data)
        if self._is_complete or self._head_bytes > HEAD_BYTES_MAX:
            self.end(is_reusable=self._is_reusable)
        elif self.waiting_bytes >= READ_BYTES and self.link is not None:
            self.link.transport.pause_reading()
        self.has_news.set()

    def on_message_begin(self) -> None:
        if self.status:
            raise ConnectionError("A second reply has arrived for one request.")

    def on_header(self, name: bytes, value: bytes) -> None:
        key, text = name.decode("latin-1").lower(), value.decode("latin-1")
        self.headers[key] = f"{self.headers[key]}, {text}" if key in self.headers else text

    def on_headers_complete(self) -> None:
        self.status = self._parser.get_status_code()
        self._is_reusable = self._parser.should_keep_alive() and self.status >= HTTPStatus.OK
        self._is_complete = not self._has_body

    def on_body(self, piece: bytes) -> None:
        self._pieces.append(piece)
        self.waiting_bytes += len(piece)

    def on_message_complete(self) -> None:
        self._is_complete = True

    def take_body(self) -> bytes:
        body, self._pieces, self.waiting_bytes = b"".join(self._pieces), [], 0
        if self.link is not None and not self.link.transport.is_closing():
            self.link.transport.resume_reading()
        return body

    def end(self, *, is_reusable: bool = False) -> None:
        link, self.link, self._parser = self.link, None, None
        self.has_news.set()
        if link is not None:
            link.release(is_reusable=is_reusable)

    def abandon(self, loop: asyncio.AbstractEventLoop) -> None:
        """End it from the thread in which its reply is collected."""
        if self.link is not None and not loop.is_closed():
            loop.call_soon_threadsafe(self.end)


class _Link(asyncio.Protocol):
    """One connection; `keep` gets it whenever it is free for another request."""

    transport: asyncio.Transport

    def __init__(self, keep: Callable[[_Link], None]) -> None:
        self._keep = keep
        self._exchange: _Exchange | None = None

    def send(self, request: bytes, *, has_body: bool) -> _Exchange:
        self._exchange = _Exchange(self, has_body=has_body)
        self.transport.write(request)
        return self._exchange

    def release(self, *, is_reusable: bool) -> None:
        self._exchange = None
        if is_reusable and not self.transport.is_closing():
            self.transport.resume_reading()
            self._keep(self)
        else:
            self.transport.abort()

    def connection_made(self, transport: Any) -> None:
        self.transport = transport
        self.socket = transport.get_extra_info("socket")

    def data_received(self, data: bytes) -> None:
        if self._exchange is None:
            self.transport.abort()  # the next request would take it for its reply
        else:
            self._exchange.receive(data)

    def connection_lost(self, exc: Exception | None) -> None:
        if self._exchange is not None:
            self._exchange.end()
