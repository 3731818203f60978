"""The client of the gRPC library, which has threads and sockets of its own, rebuilt on simulated sockets.

It speaks HTTP/2 through the library h2. Above it run the real channels and logins, and its peer is the real server.
"""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import AsyncIterator, Callable
from functools import partial
from typing import Any
from urllib.parse import unquote

import grpc
from grpc import StatusCode, aio
from h2 import events
from h2.config import H2Configuration
from h2.connection import H2Connection
from h2.errors import ErrorCodes
from h2.settings import SettingCodes, Settings
from hpack import NeverIndexedHeaderTuple

from pyalluxio.wire.server.http2.messages import MessageReader, prefix
from tests.sim.cluster.transport import create_connection

WINDOW_BYTES = 512 << 10

Status = tuple[StatusCode, str]
OK: Status = (StatusCode.OK, "")
CANCELLED: Status = (StatusCode.CANCELLED, "Locally cancelled by application!")
BROKEN: Status = (StatusCode.UNAVAILABLE, "Socket closed")
_CODES = {str(code.value[0]): code for code in StatusCode}


class _Http(H2Connection):
    """Accepts the frames that follow GOAWAY, as the protocol requires and h2 does not."""

    def _receive_goaway_frame(self, frame: Any) -> Any:
        return [], [events.ConnectionTerminated()]


class _Connection(asyncio.Protocol):
    """One connection. Its calls queue what they send, and `flush` passes that on as far as the windows allow."""

    def __init__(self, address: str) -> None:
        self.calls: dict[int, SimCall] = {}  # by stream
        self.waiting: list[SimCall] = []  # for their streams
        self.has_ended = False
        self._transport: Any = None
        http = self._http = _Http(H2Configuration(header_encoding="ascii", validate_outbound_headers=False))
        http.encoder.encode = partial(http.encoder.encode, huffman=False)  # `traffic.py` reads the path
        sizes = dict.fromkeys((SettingCodes.INITIAL_WINDOW_SIZE, SettingCodes.MAX_FRAME_SIZE), WINDOW_BYTES)
        http.local_settings, http.max_inbound_frame_size = Settings(initial_values=sizes), WINDOW_BYTES
        http.initiate_connection()
        http.increment_flow_control_window(1 << 30)
        self._opening = asyncio.create_task(self._open(address))

    async def _open(self, address: str) -> None:
        host, _, port = address.rpartition(":")
        try:
            await create_connection(lambda: self, host, int(port))
        except OSError as error:
            self.close((StatusCode.UNAVAILABLE, f"failed to connect to all addresses; last error: {error.strerror}"))

    def connection_made(self, transport: Any) -> None:
        self._transport = transport
        self.flush()

    def connection_lost(self, error: Exception | None) -> None:
        self.close(BROKEN)

    def close(self, status: Status) -> None:
        self.has_ended = True
        self._opening.cancel()
        if self._transport is not None:
            self._transport.abort()
        calls, self.calls, self.waiting = [*self.calls.values(), *self.waiting], {}, []
        for call in calls:
            call.finish(status)

    def flush(self) -> None:
        http = self._http
        if self._transport is None or self.has_ended:
            return
        while self.waiting:
            if not (call := self.waiting.pop(0)).done():
                self.calls[stream_id := http.get_next_available_stream_id()] = call
                http.send_headers(stream_id, call.headers)
        for stream_id, call in list(self.calls.items()):
            if call.done():
                del self.calls[stream_id]
                http.reset_stream(stream_id, ErrorCodes.CANCEL)
                continue
            while call.unsent and (
                room := min(http.local_flow_control_window(stream_id), http.max_outbound_frame_size)
            ):
                http.send_data(stream_id, call.unsent[:room])
                call.unsent = call.unsent[room:]
            if not call.unsent:
                call.is_sent.set()
                if call.owes_half_close:
                    call.owes_half_close = False
                    http.end_stream(stream_id)
        self._transport.write(http.data_to_send())

    def data_received(self, data: bytes) -> None:
        received, ended = self._http.receive_data(data), []
        is_dismissed = any(isinstance(event, events.ConnectionTerminated) for event in received)
        for event in received:
            if (call := self.calls.get(getattr(event, "stream_id", 0))) is None:
                continue
            if isinstance(event, events.DataReceived):
                call.received(event.data)
                if not is_dismissed:
                    self._http.acknowledge_received_data(event.flow_controlled_length, event.stream_id)
            elif isinstance(event, events.StreamReset):
                assert event.error_code == ErrorCodes.REFUSED_STREAM, f"one side has broken the protocol: {event}"
                ended.append((self.calls.pop(event.stream_id), BROKEN))
            elif "grpc-status" in (trailers := dict(getattr(event, "headers", ()))):
                status = _CODES[trailers["grpc-status"]], unquote(trailers.get("grpc-message", ""))
                ended.append((self.calls.pop(event.stream_id), status))
        self.has_ended |= is_dismissed
        for call, status in ended:
            call.finish(status)
        if is_dismissed:
            self.close(BROKEN)
        self.flush()


class _Inbox:
    """The messages that a call has received."""

    def __init__(self) -> None:
        self.messages: deque[bytes] = deque()
        self.has_ended = False
        self._changed = asyncio.Event()

    def put(self, message: bytes | None, *, is_last: bool = False) -> None:
        if message is not None and not self.has_ended:
            self.messages.append(message)
        self.has_ended |= is_last
        self._changed.set()

    async def get(self) -> Any:
        while not self.messages and not self.has_ended:
            self._changed.clear()
            await self._changed.wait()
        return self.messages.popleft() if self.messages else aio.EOF

    async def until_ended(self) -> None:
        while not self.has_ended:
            self._changed.clear()
            await self._changed.wait()


class SimChannel:
    """A `grpc.aio.Channel`: connects at its first call, and again after its connection has broken."""

    def __init__(self, address: str, *_: Any) -> None:
        self._address = address
        self._connection: _Connection | None = None

    def connection(self) -> _Connection:
        if self._connection is None or self._connection.has_ended:
            self._connection = _Connection(self._address)
        return self._connection

    def get_state(self) -> grpc.ChannelConnectivity:
        return grpc.ChannelConnectivity.READY  # so that no name is looked up again

    def unary_unary(self, path: str, **_: Any) -> Callable[..., Any]:
        return lambda request, **options: SimCall(self, path, request, **options).result()

    def unary_stream(self, path: str, **_: Any) -> Callable[..., SimCall]:
        return partial(SimCall, self, path)

    def stream_stream(self, path: str, **_: Any) -> Callable[..., SimCall]:
        return partial(SimCall, self, path, None)

    async def close(self) -> None:
        if self._connection is not None:
            self._connection.close(CANCELLED)


class SimCall:
    """The client's end of a call, with the part of grpcio's interface that `wire/client/channel.py` uses."""

    def __init__(
        self, channel: SimChannel, path: str, request: bytes | None, timeout: float | None = None, metadata: Any = ()
    ) -> None:
        self.headers = [(":method", "POST"), (":scheme", "http"), NeverIndexedHeaderTuple(":path", path)]
        self.headers += [("te", "trailers"), ("content-type", "application/grpc"), *metadata]
        self.unsent = b"" if request is None else prefix(len(request)) + request
        self.owes_half_close = self._has_written_all = request is not None
        self.is_sent, self._metadata_sent = asyncio.Event(), asyncio.Event()
        self._metadata_sent.set()
        self._status: Status | None = None
        self._inbox, self._reader = _Inbox(), MessageReader(1 << 30)
        self._callbacks: list[Callable[..., object]] = []
        self._deadline: asyncio.TimerHandle | None = None
        if timeout is not None:
            self.headers.append(("grpc-timeout", f"{max(0, int(timeout * 1000)) + 1}m"))
            expired = (StatusCode.DEADLINE_EXCEEDED, "Deadline Exceeded")
            self._deadline = asyncio.get_running_loop().call_later(timeout, self.cancel, expired)
        self._connection = channel.connection()
        self._connection.waiting.append(self)
        self._connection.flush()

    @property
    def _cython_call(self) -> SimCall:
        return self

    def received(self, data: bytes) -> None:
        self._reader.add(memoryview(data), WINDOW_BYTES)
        while self._reader.complete:
            self._inbox.put(self._reader.take())

    def finish(self, status: Status) -> None:
        if self._status is not None:
            return
        self._status = status
        self._inbox.put(None, is_last=True)
        if self._deadline is not None:
            self._deadline.cancel()
        self.is_sent.set()
        for callback in self._callbacks:
            callback(self)

    def cancel(self, status: Status = CANCELLED) -> None:
        if self._status is None:
            self._inbox.messages.clear()
            self.finish(status)
            self._connection.flush()

    def done(self) -> bool:
        return self._status is not None

    def add_done_callback(self, callback: Callable[..., object]) -> None:
        if self.done():
            callback(self)
        else:
            self._callbacks.append(callback)

    async def send_serialized_message(self, message: bytes) -> None:
        if not self.done():
            self.unsent += prefix(len(message)) + message
            self.is_sent.clear()
            self._connection.flush()
        await asyncio.sleep(0)
        await self.is_sent.wait()

    async def done_writing(self) -> None:
        if not self._has_written_all:
            self.owes_half_close = self._has_written_all = True
            self._connection.flush()
        await asyncio.sleep(0)

    async def read(self) -> Any:
        try:
            message = await self._inbox.get()
        except asyncio.CancelledError:
            self.cancel()
            raise
        if message is aio.EOF and self._status is CANCELLED:
            raise asyncio.CancelledError
        if message is aio.EOF and self._status is not None and self._status != OK:
            raise aio.AioRpcError(self._status[0], aio.Metadata(), aio.Metadata(), self._status[1])
        return message

    async def result(self) -> bytes:
        return await self.read()

    async def __aiter__(self) -> AsyncIterator[bytes]:
        while (message := await self.read()) is not aio.EOF:
            yield message

    async def code(self) -> StatusCode:
        return (await self._final_status())[0]

    async def details(self) -> str:
        return (await self._final_status())[1]

    async def _final_status(self) -> Status:
        await self._inbox.until_ended()
        assert self._status is not None
        return self._status
