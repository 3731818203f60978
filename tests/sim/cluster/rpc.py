"""The gRPC library on the simulated network. Above it run the real channels, logins, server and dispatcher.

The messages of one call keep their order, and those of different calls may overtake each other. A lost message breaks
its connection, as it does with TCP in the end: nothing more is sent in that direction, and the two ends notice it at
different times. So a request or its reply may be missing, a stream may stop at any chunk, and a server may run a
request after its client has given up and repeated it.
"""

from __future__ import annotations

import asyncio
import itertools
import random
from collections import deque
from collections.abc import AsyncIterator, Callable
from functools import partial
from typing import TYPE_CHECKING, Any

import grpc
from grpc import StatusCode, aio

from tests.sim.cluster.process import Process, current
from tests.sim.network import DELAYED_S, HOP_S

if TYPE_CHECKING:
    from tests.sim.cluster.cluster import Cluster

# Without a reset, an end notices a dead connection by its keepalive.
KEEPALIVE_S = 6.0

Status = tuple[StatusCode, str]
OK: Status = (StatusCode.OK, "")
CANCELLED: Status = (StatusCode.CANCELLED, "Locally cancelled by application!")


class Rpc:
    """The servers of a cluster by their addresses."""

    def __init__(self, cluster: Cluster, rng: random.Random) -> None:
        self.cluster = cluster
        self.rng = rng
        self.servers: dict[str, SimServer] = {}
        self.ports = itertools.count(1024)
        # Is called with the kind of each message, and its call, before it is sent; it may break the connection.
        self.on_send: Callable[[str, SimCall], None] = lambda kind, call: None

    def server(self, **_: Any) -> SimServer:
        """In the place of `grpc.aio.server`."""
        return SimServer(self)

    def channel(self, address: str, *_: Any) -> SimChannel:
        """In the place of `grpc.aio.insecure_channel`."""
        return SimChannel(self, address)

    def process_ended(self, process: Process) -> None:
        self.servers = {address: server for address, server in self.servers.items() if server.process is not process}
        for connection in list(process.connections):
            connection.reset()


class Connection:
    """One TCP connection. Each end has it in its process until it has noticed that it is broken."""

    def __init__(self, rpc: Rpc, client: Process, server: SimServer) -> None:
        self.rpc = rpc
        self.client = client
        self.server = server
        self.port = next(rpc.ports)  # of the client
        self.calls: dict[SimCall, None] = {}
        self._silent: set[Process] = set()  # the ends whose messages no longer arrive
        client.connections[self] = server.process.connections[self] = None

    def send(self, sender: Process, kind: str, call: SimCall, arrive: Callable[[], None]) -> None:
        cluster = self.rpc.cluster
        receiver = self.server.process if sender is self.client else self.client
        sent_s = cluster.now_s

        def lost() -> None:
            cluster.count(f"fault: {kind} lost")
            cluster.trace(sender.name, f"loses {kind} of {call.name} to {receiver.name}")
            self.lose(sender)

        def arrived() -> None:
            if receiver.is_alive and self in receiver.connections:
                if cluster.now_s - sent_s > DELAYED_S:
                    cluster.count(f"fault: {kind} late")
                receiver.call(arrive)

        if sender.is_alive and self in sender.connections and sender not in self._silent and not cluster.loop.is_over:
            cluster.record(sender.name, f"{kind} {call.name} {receiver.name}")
            self.rpc.on_send(kind, call)
            if call.loses_next:
                call.loses_next = False
                lost()
            else:
                cluster.network.send(sender.name, receiver.name, arrived, lost=lost)

    def lose(self, sender: Process) -> None:
        """Stop carrying the messages of one end, and let both ends notice that sooner or later."""
        self._silent.add(sender)
        rng = self.rpc.rng
        for end in (self.client, self.server.process):
            end.later(rng.random() * rng.choice([0.01, 0.01, 0.5, KEEPALIVE_S]), self._notice, end)

    def reset(self) -> None:
        for end in (self.client, self.server.process):
            end.later(HOP_S + 0.003 * self.rpc.rng.random(), self._notice, end)

    def close(self) -> None:
        """Hang up at the client."""
        self._notice(self.client, CANCELLED)
        self.reset()

    def _notice(self, end: Process, status: Status = (StatusCode.UNAVAILABLE, "Socket closed")) -> None:
        end.connections.pop(self, None)
        for call in list(self.calls):
            if end is self.client:
                call.finish(status)
            else:
                call.handler.cancel()


class _Pipe:
    """One direction of a call: puts its messages back in order, and drops duplicates."""

    def __init__(self) -> None:
        self._sent = self._received = 0
        self._early: dict[int, Callable[[], None]] = {}

    def numbered(self, deliver: Callable[[], None]) -> Callable[[], None]:
        self._sent += 1
        return partial(self._arrive, self._sent - 1, deliver)

    def _arrive(self, number: int, deliver: Callable[[], None]) -> None:
        if number >= self._received:
            self._early[number] = deliver
        while self._received in self._early:
            self._received += 1
            self._early.pop(self._received - 1)()


class _Inbox:
    """The messages that one end of a call has received."""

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

    def __init__(self, rpc: Rpc, address: str) -> None:
        self.rpc = rpc
        self.process = current()
        self._address = address
        self._connection: Connection | None = None

    def connection(self) -> Connection | str:
        """Return the connection, or why there is none."""
        if self._connection is not None and self._connection in self.process.connections:
            return self._connection
        server = self.rpc.servers.get(self._address)
        if server is None or self.rpc.cluster.loop.is_over:
            return "Connection refused"
        if not (self.process.has_free_descriptors and server.process.has_free_descriptors):
            self.rpc.cluster.count("fault: no descriptor for a connection")
            return "Too many open files"
        self._connection = Connection(self.rpc, self.process, server)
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
            self._connection.close()


class SimCall:
    """The client's end of a call, with the part of grpcio's interface that `wire/client/channel.py` uses."""

    def __init__(
        self, channel: SimChannel, path: str, request: bytes | None, timeout: float | None = None, metadata: Any = ()
    ) -> None:
        self.path = path
        self.name = path.rpartition("/")[2]
        self.metadata = metadata
        self.loses_next = False
        self.handler = _Handler(self)
        self._status: Status | None = None
        self._inbox, self._pipe = _Inbox(), _Pipe()
        self._callbacks: list[Callable[..., object]] = []
        self._metadata_sent = asyncio.Event()
        self._metadata_sent.set()
        self._deadline: asyncio.TimerHandle | None = None
        connection = channel.connection()
        self.connection = connection if isinstance(connection, Connection) else None
        if self.connection is None:
            refusal = (StatusCode.UNAVAILABLE, f"failed to connect to all addresses; last error: {connection}")
            channel.process.later(2 * HOP_S, self.finish, refusal)
            return
        self.connection.calls[self] = None
        channel.rpc.cluster.count(f"call: {self.name}")
        if timeout is not None:
            expired = (StatusCode.DEADLINE_EXCEEDED, "Deadline Exceeded")
            self._deadline = asyncio.get_running_loop().call_later(timeout, self.cancel, expired)
        self._send("request", partial(self.handler.begin, request))

    @property
    def _cython_call(self) -> SimCall:
        return self

    def _send(self, kind: str, deliver: Callable[[], None]) -> None:
        if self.connection is not None and self._status is None:
            self.connection.send(self.connection.client, kind, self, self._pipe.numbered(deliver))

    def received(self, message: bytes | None, status: Status | None) -> None:
        self._inbox.put(message)
        if status is not None:
            self.finish(status)

    def finish(self, status: Status) -> None:
        if self._status is not None:
            return
        self._status = status
        self._inbox.put(None, is_last=True)
        if self._deadline is not None:
            self._deadline.cancel()
        self.release()
        for callback in self._callbacks:
            callback(self)

    def release(self) -> None:
        if self.connection is not None and self.done() and self.handler.has_ended:
            self.connection.calls.pop(self, None)

    def cancel(self, status: Status = CANCELLED) -> None:
        if self._status is None:
            self._send("cancellation", self.handler.cancel)
            self._inbox.messages.clear()
            self.finish(status)

    def done(self) -> bool:
        return self._status is not None

    def add_done_callback(self, callback: Callable[..., object]) -> None:
        if self.done():
            callback(self)
        else:
            self._callbacks.append(callback)

    async def send_serialized_message(self, message: bytes) -> None:
        self._send("chunk", partial(self.handler.inbox.put, message))
        await asyncio.sleep(0)

    async def done_writing(self) -> None:
        self._send("chunk", partial(self.handler.inbox.put, None, is_last=True))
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


class _Handler:
    """The server's end of a call: the context that grpcio gives to a handler."""

    def __init__(self, call: SimCall) -> None:
        self.inbox = _Inbox()
        self.has_ended = False
        self._call = call
        self._pipe = _Pipe()
        self._task: asyncio.Task[None] | None = None

    def begin(self, request: bytes | None) -> None:
        if request is not None:
            self.inbox.put(request, is_last=True)
        self._task = asyncio.create_task(self._serve(), name=f"call {self._call.name}")

    def cancel(self) -> None:
        if not self.has_ended and self._task is not None:
            self._task.cancel()
        self._end()

    def _end(self) -> None:
        self.has_ended = True
        self._call.release()

    async def _serve(self) -> None:
        assert self._call.connection is not None
        handler = self._call.connection.server.handlers.get(self._call.path)
        try:
            if handler is None:
                await self.abort(StatusCode.UNIMPLEMENTED, "Method not found!")
            else:
                self._send(await (handler.stream_stream or handler.stream_unary)(self._requests(), self), OK)
        except aio.AbortError:
            return
        except asyncio.CancelledError:
            self._send(None, (StatusCode.CANCELLED, "Cancelled"))
            raise
        except Exception as error:
            current().cluster.fail(error, current().name)

    async def _requests(self) -> AsyncIterator[bytes]:
        while (message := await self.inbox.get()) is not aio.EOF:
            yield message

    def _send(self, message: bytes | None, status: Status | None) -> None:
        call, connection = self._call, self._call.connection
        if connection is not None and not self.has_ended:
            deliver = self._pipe.numbered(partial(call.received, message, status))
            connection.send(connection.server.process, "chunk" if status is None else "reply", call, deliver)
            if status is not None:
                self._end()

    def peer(self) -> str:
        assert self._call.connection is not None
        return f"ipv4:127.0.0.1:{self._call.connection.port}"

    def invocation_metadata(self) -> Any:
        return self._call.metadata

    async def read(self) -> Any:
        return await self.inbox.get()

    async def write(self, message: bytes) -> None:
        self._send(message, None)
        await asyncio.sleep(0)

    async def abort(self, code: StatusCode, text: str) -> None:
        self._send(None, (code, text))
        raise aio.AbortError


class SimServer:
    """A `grpc.aio.Server`."""

    def __init__(self, rpc: Rpc) -> None:
        self.process = current()
        self.handlers: dict[str, grpc.RpcMethodHandler] = {}
        self._rpc = rpc
        self._address = ""

    def add_registered_method_handlers(self, service: str, methods: dict[str, grpc.RpcMethodHandler]) -> None:
        self.handlers.update({f"/{service}/{name}": handler for name, handler in methods.items()})

    def add_generic_rpc_handlers(self, handlers: Any) -> None:
        """Do nothing: the same handlers are registered by their names."""

    def add_insecure_port(self, address: str) -> int:
        port = int(address.rpartition(":")[2])
        self._address = f"{self.process.host}:{port}"
        return port

    async def start(self) -> None:
        self._rpc.servers[self._address] = self

    async def stop(self, grace_s: float) -> None:
        self._rpc.servers.pop(self._address, None)
        for connection in list(self.process.connections):
            if connection.server is self:
                connection.reset()
