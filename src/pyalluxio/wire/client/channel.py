"""A client's channel to one server: SASL once, then calls with the channel's id.

The channel authenticates at its first authenticated call, again after the server forgot it, and closes its
authentication stream when it is closed. Every call has a deadline unless the caller says otherwise; errors arrive as
classes of `pyalluxio.errors`, named after the status, their text as the server sent it. A channel that is used
often makes its unary calls on a direct link, if the server offers one.

When the token of a login expires or is revoked, the server asks for another one on the authentication stream. So calls
in progress continue if the token was replaced in time.
"""

from __future__ import annotations

import asyncio
import logging
import os
import threading
import uuid
import weakref
from collections.abc import AsyncIterator, Callable, Iterator
from contextlib import contextmanager, suppress
from contextvars import Context, ContextVar
from functools import partial
from typing import TYPE_CHECKING, Any, NamedTuple

import grpc
from grpc import aio

from pyalluxio import __version__
from pyalluxio.concurrency.retry import RunningTimeout
from pyalluxio.errors import (
    AlluxioError,
    Cancelled,
    ConfigurationError,
    LoginRefused,
    TlsRefused,
    Unauthenticated,
    Unavailable,
)
from pyalluxio.obs.request_id import HEADER, current_id, new_id
from pyalluxio.runtime.portable import IS_WINDOWS
from pyalluxio.wire.auth.sasl import CHANNEL_ID_HEADER, PASSWORD, build_plain
from pyalluxio.wire.auth.tls import ENABLED, Tls, connect_async
from pyalluxio.wire.client import grpc_after_fork
from pyalluxio.wire.client.moved_server import MovedServer
from pyalluxio.wire.links.call_frames import VERSION, Offer
from pyalluxio.wire.links.direct_link import DirectLink, LinkLimits
from pyalluxio.wire.methods import Method, method
from pyalluxio.wire.status import from_rpc_error

if TYPE_CHECKING:
    from pyalluxio.wire.links.link_stream import LinkStream
    from pyalluxio.wire.links.read_link import ReadLink
    from pyalluxio.wire.links.read_links import ReadLinks

# The first one is the id of the request.
Headers = tuple[tuple[str, str], ...]

_SASL_SERVICE = "alluxio.grpc.sasl.SaslAuthenticationService"

# Set while channels are closed at the end of `asyncio.run`. That has cancelled the tasks in which gRPC waits for the
# status of a stream, so none would ever arrive. gRPC only needs the loop once more, to finish the cancelled stream.
TASKS_ARE_CANCELLED: ContextVar[bool] = ContextVar("tasks_are_cancelled", default=False)
_CANCELLED_WITHIN_S = 0.005
# Of a stream, before it uses gRPC. An idle link may have lost its process, or its calls belong to another by now.
LINK_ATTEMPTS = 3


def _is_worth_logging(record: logging.LogRecord) -> bool:
    """Return False for the harmless errors that grpcio raises in a process with several event loops.

    One byte on a shared socket wakes all loops. The first reads it and delivers every event; in older versions, the
    others fail to. It also fails to deliver the end of a call whose loop is closed, and which nobody awaits any more.
    """
    error = record.exc_info[1] if record.exc_info else None
    is_too_late = isinstance(error, RuntimeError) and str(error) == "Event loop is closed"
    return not ((isinstance(error, BlockingIOError) or is_too_late) and "PollerCompletionQueue" in str(record.msg))


logging.getLogger("asyncio").addFilter(_is_worth_logging)


class ChannelOptions(NamedTuple):
    """How to reach and authenticate to a server; the defaults are those of an official client.

    more_headers   returns further headers for each authenticated call
    direct_calls   whether the server's direct port may be used
    token          returns the current token or JWT to log in with; it needs `tls`
    on_unlinked    gets the address of a worker whose read links keep failing
    local_sockets  whether links to a worker on this host may use a Unix socket in place of TLS
    up_id          the id that the server has to report at a login; "": any server will do
    """

    user: str = "root"
    impersonated: str = ""
    password: str = PASSWORD
    authentication: str = "SIMPLE"
    auth_timeout_s: float = 30.0
    inbound_message_bytes_max: int = 100 * 1024 * 1024
    keepalive_time_ms: int = 30_000
    keepalive_timeout_ms: int = 30_000
    tls: Tls | None = None
    extra: tuple[tuple[str, Any], ...] = ()
    more_headers: Callable[[], Headers] = tuple
    direct_calls: bool = True
    token: Callable[[], str] | None = None
    on_unlinked: Callable[[str], None] | None = None
    local_sockets: bool = True
    up_id: str = ""

    def plain_message(self) -> bytes:
        """Return the SASL message for a login. Raises ConfigurationError."""
        if self.token is not None and self.tls is None:
            raise ConfigurationError(f"A token is sent only over TLS: set {ENABLED}=true, or log in without one.")
        return build_plain(self.user, self.impersonated, self.password if self.token is None else self.token())

    def as_grpc(self) -> list[tuple[str, Any]]:
        return [
            ("grpc.max_receive_message_length", self.inbound_message_bytes_max),
            ("grpc.max_send_message_length", -1),
            ("grpc.keepalive_time_ms", self.keepalive_time_ms),
            ("grpc.keepalive_timeout_ms", self.keepalive_timeout_ms),
            ("grpc.keepalive_permit_without_calls", 0),
            ("grpc.http2.max_pings_without_data", 0),
            ("grpc.enable_retries", 0),
            ("grpc.enable_http_proxy", 0),
            *self.extra,
        ]


class Channel:
    """One logical channel to `address` ("host:port")."""

    def __init__(self, address: str, options: ChannelOptions | None = None) -> None:
        self.address = address
        self.options = options or ChannelOptions()
        self._credentials: grpc.ChannelCredentials | None = None
        self._channel: aio.Channel | None = self._open()  # None once it is closed
        self._replaced: aio.Channel | None = None
        self._server = MovedServer(address)
        self._stubs: dict[str, Any] = {}
        self._channel_id = ""
        self._sasl: Any = None
        self._renewals: asyncio.Task[None] | None = None
        self._sasl_lock = asyncio.Lock()
        self._link: DirectLink | None = None
        self._read_links: ReadLinks | None = None
        self._call_links: ReadLinks | None = None
        self._idle_links: list[ReadLink] = []
        self._is_closed = False

    def _open(self) -> aio.Channel:
        grpc_after_fork.load_again()
        tls = self.options.tls
        self._credentials = tls.channel_credentials() if tls is not None else None
        channel = connect_async(self.address, self.options.as_grpc(), tls)
        grpc_after_fork.keep_in_children(channel)
        if threading.current_thread() is not threading.main_thread():
            # Whichever thread frees the last channel ends gRPC's asyncio part, and closes a socket that this loop
            # reads. This call counts as a channel that is never freed.
            aio.init_grpc_aio()
        return channel

    def _renew(self) -> None:
        """Connect again if the certificate was renewed: gRPC would use the old one as long as the channel exists.

        Calls in progress keep the old connection until they end.
        """
        tls = self.options.tls
        if tls is not None and tls.channel_credentials() is not self._credentials:
            self._channel = self._open()
            self._stubs.clear()

    async def _follow_server(self) -> None:
        """Connect anew if the server may have another address by now.

        The old channel is only closed with the next one: a stopping server may still be answering calls on it.
        """
        if self._is_closed or self._channel is None or not self._server.can_move:
            return
        if await self._server.needs_new_channel(self._channel.get_state()) and not self._is_closed:
            before, self._replaced, self._channel = self._replaced, self._channel, self._open()
            self._stubs.clear()
            if before is not None:
                await before.close()

    @property
    def channel_id(self) -> str:
        """The id by which the server knows this channel's user; "" before it is authenticated."""
        return self._channel_id

    async def connect(self, timeout_s: float | None = None) -> None:
        """Connect and authenticate; does nothing if the server still knows the channel.

        Raises:   LoginRefused.  Unauthenticated: the server has no authentication.  Unavailable: cannot be reached in
                  time.
        """
        if self.options.authentication == "NOSASL" or self.is_authenticated:
            return
        timeout_s = timeout_s or self.options.auth_timeout_s
        try:
            # The limit includes the wait for other calls' attempts, which would add up otherwise.
            async with RunningTimeout(timeout_s), self._sasl_lock:
                if not self.is_authenticated:
                    with self._calling():
                        await self._log_in()
        except TimeoutError:
            raise Unavailable(f"{self.address} did not answer the authentication within {timeout_s:g} s.") from None

    @property
    def is_authenticated(self) -> bool:
        """Whether the server still knows this channel."""
        return self._sasl is not None and not self._sasl.done()

    async def _log_in(self) -> None:
        message = self.options.plain_message()
        try:
            await self._authenticate(message)
        except LoginRefused:
            # The token may have been replaced and revoked since it was read.
            if (newer := self.options.plain_message()) == message:
                raise
            await self._authenticate(newer)

    async def _authenticate(self, message: bytes) -> None:
        from pyalluxio.wire.gen import sasl_pb2

        await self._follow_server()
        self._check_open()
        self._renew()
        channel_id = str(uuid.uuid4())
        options = self.options
        first = sasl_pb2.SaslMessage(
            messageType=sasl_pb2.CHALLENGE,
            authenticationScheme=sasl_pb2.SIMPLE,
            clientId=channel_id,
            channelRef=f"{self.address}/{channel_id}",
            message=message,
            canRenew=None if options.token is None else True,
            directVersion=VERSION if options.direct_calls else None,
            release=__version__,
        )
        rpc = method(_SASL_SERVICE, "authenticate")
        headers = ((HEADER, current_id() or new_id()),)
        stream = self._stub(rpc)(metadata=headers)
        try:
            # A server without authentication may reply with an error before this is sent; the read below returns it.
            await Stream(self, rpc, stream, raw=True, headers=headers).write_unless_ended(first)
            reply = await stream.read()
        except aio.AioRpcError as error:
            raise await self._explained(self._sasl_error(error), error) from error
        except asyncio.InvalidStateError:  # the stream had failed before the write
            raise await self._ended(stream) from None
        except BaseException:
            stream.cancel()
            raise
        if reply is aio.EOF:
            raise await self._ended(stream)
        success = sasl_pb2.SaslMessage.FromString(reply)
        if options.up_id and success.upId != options.up_id:
            stream.cancel()
            raise LoginRefused(
                f"Another cluster has taken the port of your cache, {self.address}. Run `alluxio up`, which moves the "
                "cache to a free port, and start this program again. If you mean that cluster, run `alluxio down`."
            )
        self._sasl, self._channel_id = stream, channel_id
        if options.token is not None:
            self._keep_renewing(stream)
        self._take_offer(success)

    def _keep_renewing(self, stream: Any) -> None:
        """Answer the server's challenges as long as the login lasts, or until a program drops this channel."""
        loop = asyncio.get_running_loop()
        task = self._renewals = loop.create_task(_renew_login(stream, self.options), name="login", context=Context())
        dropped = weakref.finalize(self, _cancel_soon, task, os.getpid())
        dropped.atexit = False
        task.add_done_callback(lambda _: dropped.detach())

    def _take_offer(self, reply: Any) -> None:
        from pyalluxio.wire.gen import sasl_pb2

        offer, options = Offer(reply.linkPort, reply.directSecret, reply.rpcPort), self.options
        self._read_links, self._call_links, self._idle_links = None, None, []
        if not offer.port or not self.address.endswith(f":{offer.rpc_port}"):
            return
        # The channel's id is the proof of its login.
        greeting = sasl_pb2.SaslMessage(clientId=self._channel_id, directSecret=offer.secret).SerializeToString()
        limits = LinkLimits(options.inbound_message_bytes_max, options.keepalive_time_ms, options.keepalive_timeout_ms)
        self._link = DirectLink(self.address, offer, greeting, limits, options.tls)
        self._end_with_login(self._link.end_soon)
        if reply.readPort and not IS_WINDOWS:  # which has no `poll`, and whose event loop watches no sockets
            from pyalluxio.wire.links.read_links import ReadLinks

            links = partial(ReadLinks, self.address, local_sockets=options.local_sockets)
            self._read_links = links(reply.readPort, greeting, options.tls, on_blocked=options.on_unlinked)
            self._idle_links = self._read_links.idle
            self._end_with_login(self._read_links.end_soon)
            self._call_links = links(reply.callPort, greeting, options.tls, for_calls=True)
            self._end_with_login(self._call_links.end_soon)
            self._sasl.add_done_callback(partial(_interrupt_if_silent, self._call_links))

    def _end_with_login(self, end_soon: Callable[[], None]) -> None:
        # Also when a program drops its file system without closing it.
        end = weakref.finalize(self, end_soon)
        end.atexit = False
        self._sasl.add_done_callback(lambda _: end())

    @property
    def has_read_links(self) -> bool:
        """Whether the server has offered read links at the latest login."""
        return self._read_links is not None

    def idle_link(self) -> ReadLink | None:
        """Return a read link if one is free, from any thread. The caller releases it."""
        try:
            return self._idle_links.pop()
        except IndexError:
            return None

    async def read_link(self, *, is_patient: bool = False) -> ReadLink | None:
        """Return a read link, a new one if necessary; None if the read has to use gRPC. Raises as `connect`."""
        await self.connect()
        self._check_open()
        return None if self._read_links is None else await self._read_links.take(is_patient=is_patient)

    async def _ended(self, stream: Any) -> AlluxioError:
        code, text = await stream.code(), await stream.details()
        if code is grpc.StatusCode.OK:
            return Unauthenticated(f"{self.address} ended the authentication without a reply.")
        failure = _Failure(code, text)
        return await self._explained(self._sasl_error(failure), failure)

    def _sasl_error(self, error: Any) -> AlluxioError:
        if error.code() is grpc.StatusCode.UNIMPLEMENTED:
            return Unauthenticated(
                f"{self.address} has no authentication: it is the port of a journal (19200) instead of the RPC "
                "port (19998), or alluxio.security.authentication.type=NOSASL is set there; set it here, too."
            )
        known = from_rpc_error(error, self.address)
        return LoginRefused(str(known)) if isinstance(known, Unauthenticated) else known

    def _stub(self, rpc: Method) -> Any:
        stub = self._stubs.get(rpc.path)
        if stub is None:
            if self._channel is None:
                raise self._closed()
            if rpc.client_streaming:
                stub = self._channel.stream_stream(rpc.path, _registered_method=True)
            elif rpc.server_streaming:
                stub = self._channel.unary_stream(rpc.path, _registered_method=True)
            else:
                stub = self._channel.unary_unary(rpc.path, _registered_method=True)
            self._stubs[rpc.path] = stub
        return stub

    async def _metadata(self, authenticated: bool) -> Headers:
        of_request = (HEADER, current_id() or new_id())
        if not authenticated or self.options.authentication == "NOSASL":
            await self._follow_server()
            self._check_open()
            self._renew()
            return (of_request, *(self.options.more_headers() if authenticated else ()))
        await self.connect()
        self._check_open()
        return (of_request, (CHANNEL_ID_HEADER, self._channel_id), *self.options.more_headers())

    def _check_open(self) -> None:
        if self._is_closed:
            raise self._closed()

    def _closed(self) -> Cancelled:
        return Cancelled(f"The connection to {self.address} was closed on this side.")

    @contextmanager
    def _calling(self) -> Iterator[None]:
        """Make calls that were ended on this side fail with Cancelled, like other errors of a call.

        grpc raises CancelledError then, as if the calling task had been cancelled.
        """
        try:
            yield
        except asyncio.CancelledError:
            task = asyncio.current_task()
            if task is None or not task.cancelling():
                self._check_open()
                raise Cancelled(f"The call to {self.address} was ended on this side.") from None
            raise

    async def _failed(self, error: Any, headers: Headers) -> AlluxioError:
        """Return the error for a failed call; its traceback shows the request id, which is also in the server's log."""
        # A call of an earlier login must not end the current one, whose streams would end with it.
        if error.code() is grpc.StatusCode.UNAUTHENTICATED and (CHANNEL_ID_HEADER, self._channel_id) in headers:
            self._forget_identity()
        found = await self._explained(from_rpc_error(error, self.address), error)
        self._note_request(found, headers)
        return found

    def _note_request(self, error: AlluxioError, headers: Headers) -> None:
        error.add_note(self._note_for(headers))

    def _note_for(self, headers: Headers) -> str:
        return f"This was request {headers[0][1]} to {self.address}."

    async def _explained(self, known: AlluxioError, error: Any) -> AlluxioError:
        """Return the error for a failed call; another one than `known` if the reason is TLS."""
        if error.code() is not grpc.StatusCode.UNAVAILABLE:
            return known
        self._server.failed(error.details() or "")
        from pyalluxio.wire.client import tls_trouble

        if not tls_trouble.may_be_tls(error.details() or ""):
            return known
        why = await asyncio.to_thread(tls_trouble.why_refused, self.address, self.options.tls)
        return known if why is None else TlsRefused(why)

    def _forget_identity(self) -> None:
        if self._sasl is not None:
            self._sasl.cancel()
            self._sasl = None

    async def unary(self, rpc: Method, request: Any, timeout_s: float | None, *, authenticated: bool = True) -> Any:
        """Return the response of a unary call; `request` may be serialized already."""
        payload = request if isinstance(request, bytes) else request.SerializeToString()
        if authenticated and self._link is not None and (connection := self._link.connection_for(len(payload))):
            headers = ((HEADER, current_id() or new_id()), *self.options.more_headers())
            try:
                return rpc.response_class.FromString(await connection.call(rpc, payload, headers, timeout_s))
            except AlluxioError as error:
                self._note_request(error, headers)
                raise
        with self._calling():
            metadata = await self._metadata(authenticated)
            try:
                data = await self._stub(rpc)(payload, timeout=timeout_s, metadata=metadata)
            except aio.AioRpcError as error:
                raise await self._failed(error, metadata) from error
        return rpc.response_class.FromString(data)

    async def server_stream(
        self, rpc: Method, request: Any, timeout_s: float | None, *, authenticated: bool = True
    ) -> AsyncIterator[Any]:
        """Yield the responses of a server-streaming call."""
        with self._calling():
            metadata = await self._metadata(authenticated)
            stream = self._stub(rpc)(request.SerializeToString(), timeout=timeout_s, metadata=metadata)
            try:
                async for data in stream:
                    yield rpc.response_class.FromString(data)
            except aio.AioRpcError as error:
                raise await self._failed(error, metadata) from error
            finally:
                stream.cancel()

    async def stream(
        self, rpc: Method, timeout_s: float | None = None, *, raw: bool = False, authenticated: bool = True
    ) -> Stream:
        """Open a call whose requests stream; with `raw`, responses are returned as bytes."""
        with self._calling():
            metadata = await self._metadata(authenticated)
        call = self._stub(rpc)(timeout=timeout_s, metadata=metadata)
        return Stream(self, rpc, call, raw, metadata)

    async def bulk_stream(self, rpc: Method) -> Stream | LinkStream:
        """Like `stream`, for large requests: on a link if there is one. The caller sets a deadline."""
        with self._calling():
            metadata = await self._metadata(True)
        for _ in range(LINK_ATTEMPTS):
            if self._call_links is None or (link := await self._call_links.take_for_call()) is None:
                break
            from pyalluxio.wire.links.link_stream import LinkStream

            stream = LinkStream(link, rpc, self._note_for(metadata))
            if await stream.begin(metadata):
                return stream
            if not stream.has_failed:  # the worker has no place for it
                break
        return await self.stream(rpc)

    async def __aenter__(self) -> Channel:
        return self

    async def __aexit__(self, *error: object) -> None:
        await self.close()

    async def close(self, *, waits: bool = False) -> None:
        """Half-close the authentication stream, so that the server forgets the channel, and disconnect.

        Current and later calls fail with Cancelled.

        waits  for the server to end the stream, up to a second. If the event loop is closed before, gRPC prints an
               error as soon as another loop uses it.
        """
        self._is_closed = True
        if self._link is not None:
            self._link.end(self._closed())
        for links in (self._read_links, self._call_links):
            if links is not None:
                links.end(interrupts=True)
        if self._sasl is not None and TASKS_ARE_CANCELLED.get():
            self._sasl.cancel()
            await asyncio.sleep(_CANCELLED_WITHIN_S)
        elif self._sasl is not None and not self._sasl.done():
            try:
                async with asyncio.timeout(1.0):
                    await self._sasl.done_writing()
                    if waits:
                        await self._sasl.code()
            except (TimeoutError, aio.AioRpcError, asyncio.InvalidStateError):
                self._sasl.cancel()
        self._sasl = None
        if self._renewals is not None:
            self._renewals.cancel()
        for channel in (self._replaced, self._channel):
            if channel is not None:
                await channel.close()
        # grpcio 1.66 prints an error if its last channel is only freed while the interpreter ends.
        self._channel, self._replaced, self._stubs = None, None, {}


async def _renew_login(stream: Any, options: ChannelOptions) -> None:
    """Answer each challenge with the current token. If that is refused, the next call's login reports why."""
    from pyalluxio.wire.gen import sasl_pb2

    with suppress(aio.AioRpcError, aio.InternalError, asyncio.InvalidStateError):
        while (data := await stream.read()) is not aio.EOF:
            if sasl_pb2.SaslMessage.FromString(data).messageType == sasl_pb2.CHALLENGE:
                answer = sasl_pb2.SaslMessage(
                    messageType=sasl_pb2.CHALLENGE,
                    authenticationScheme=sasl_pb2.SIMPLE,
                    message=options.plain_message(),
                )
                await stream.write(answer.SerializeToString())


def _interrupt_if_silent(links: ReadLinks, login: Any) -> None:
    """Fail the calls of a login that keepalive has ended. Only a worker that stops in good order may finish them."""

    async def judge() -> None:
        reason = (await login.details() or "").lower()
        if "timeout" in reason or "timed out" in reason:  # the status is that of any lost connection
            links.end(interrupts=True)

    if links.has_calls:
        with suppress(RuntimeError):  # a finalizer has ended the login
            asyncio.get_running_loop().create_task(judge(), name="login-end")


def _cancel_soon(task: asyncio.Task[None], process_id: int) -> None:
    """Cancel a task from any thread, but not from a forked child."""
    if process_id == os.getpid():
        with suppress(RuntimeError):  # its loop is closed
            task.get_loop().call_soon_threadsafe(task.cancel)


class Stream:
    """A call in progress whose requests stream; used by one task for writing and one for reading."""

    def __init__(self, channel: Channel, rpc: Method, call: Any, raw: bool, headers: Headers) -> None:
        self._channel = channel
        self._rpc = rpc
        self._call = call
        self._raw = raw
        self._headers = headers

    async def write(self, message: Any, tail: bytes | memoryview = b"") -> None:
        """Send a message, or its bytes and `tail`; waits for flow control. Raises the error that has ended the call."""
        if not await self.write_unless_ended(message + tail if tail else message):
            raise await self._error()

    async def write_unless_ended(self, message: Any) -> bool:
        """Send a message; return whether the call was still open. Earlier responses can still be read.

        grpc's own `write` replaces the server's status by INTERNAL if the server ends the call at the same time: an
        error would lose its type, and a successful call would fail. So this uses the layer below it.
        """
        call = self._call
        data = message if isinstance(message, bytes) else message.SerializeToString()
        with self._channel._calling():
            try:
                if not call._metadata_sent.is_set():
                    # grpc never sets this for a call that is cancelled while it connects.
                    call._cython_call.add_done_callback(call._metadata_sent.set)
                    await call._metadata_sent.wait()
                if call.done():
                    return False
                await call._cython_call.send_serialized_message(data)
            except aio.InternalError:
                return False
            except asyncio.CancelledError:
                call.cancel()
                raise
        return True

    async def done_writing(self) -> None:
        """Half-close. Not needed if the server has ended the call meanwhile: the next read returns the result."""
        try:
            await self._call.done_writing()
        except aio.InternalError:
            return

    async def read(self) -> Any:
        """Return the next response, or None if the server ended the call with OK."""
        with self._channel._calling():
            try:
                data = await self._call.read()
            except aio.AioRpcError as error:
                raise await self._channel._failed(error, self._headers) from error
        if data is aio.EOF:
            if await self._call.code() is not grpc.StatusCode.OK:
                raise await self._error()
            return None
        return data if self._raw else self._rpc.response_class.FromString(data)

    async def _error(self) -> AlluxioError:
        code, text = await self._call.code(), await self._call.details()
        if code is grpc.StatusCode.OK:
            return Unavailable(f"{self._channel.address} ended {self._rpc.name} before everything was sent.")
        return await self._channel._failed(_Failure(code, text), self._headers)

    def cancel(self) -> None:
        self._call.cancel()


class _Failure:
    """A failed call's status with the interface of an RPC error."""

    def __init__(self, code: grpc.StatusCode, text: str) -> None:
        self._code = code
        self._text = text

    def code(self) -> grpc.StatusCode:
        return self._code

    def details(self) -> str:
        return self._text
