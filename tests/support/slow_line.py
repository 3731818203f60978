"""A line to a server, as between an office and a cloud: it is slow and long, and it can be down.

Loopback has packets of 64 kB and buffers of megabytes, so a sender would hand over a whole part at once, and then hear
nothing for minutes. This relay has the packets of Ethernet and small buffers, so a sender feels the rate. All its
connections share that rate in equal parts. It carries any protocol, TLS too.
"""

from __future__ import annotations

import asyncio
import math
import socket
import struct
import threading
import time
from collections import Counter
from collections.abc import Coroutine, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from urllib.parse import urlsplit

from tests.support.ports import free_port
from tests.support.waiting import pace

MBIT = 125_000  # bytes
SEGMENT_BYTES = 1400
BUFFER_BYTES = 32_768
TURN_S = 0.02  # for which one connection has the line
PIECES_IN_FLIGHT = 32  # of one connection; they fill a line with a round trip of a second
LATE_S = 0.1  # that a busy machine may make up for
TIMEOUT_S = 60


@dataclass
class Direction:
    """One direction of a line. A test may change the rate at any time."""

    bytes_per_s: float
    carried_bytes: int = 0
    bytes_by_port: Counter[int] = field(default_factory=Counter)  # the port that the server sees of a connection
    _free_at_s: float = 0.0

    @property
    def piece_bytes(self) -> int:
        return int(max(SEGMENT_BYTES, min(self.bytes_per_s * TURN_S, 2 * BUFFER_BYTES)))

    async def send(self, length: int, port: int) -> None:
        """Wait until the line has taken these bytes, after those of other connections."""
        now_s = time.monotonic()
        self._free_at_s = max(self._free_at_s, now_s - LATE_S) + length / self.bytes_per_s
        await pace(self._free_at_s - now_s)
        self.carried_bytes += length
        self.bytes_by_port[port] += length


class Line:
    """Leads from `endpoint` to a server's URL, inside a `with` block. Requests take `uplink`, and replies `downlink`.

    host  the loopback address to listen on
    """

    def __init__(
        self, server: str, bytes_per_s: float = math.inf, round_trip_s: float = 0.0, *, host: str = "127.0.0.1"
    ) -> None:
        self._server = urlsplit(server)
        self.host, self.port = host, free_port()
        self.endpoint = f"{self._server.scheme}://{host}:{self.port}"
        self.uplink, self.downlink = Direction(bytes_per_s), Direction(bytes_per_s)
        self.round_trip_s = round_trip_s
        self._loop = asyncio.SelectorEventLoop()
        self._thread = threading.Thread(target=self._loop.run_forever, name="slow line", daemon=True)
        self._is_carrying = asyncio.Event()
        self._is_carrying.set()

    def __enter__(self) -> Line:
        self._thread.start()
        self._call(self._open())
        return self

    def __exit__(self, *_: object) -> None:
        self._call(self._close())
        self._loop.call_soon_threadsafe(self._loop.stop)
        self._thread.join(TIMEOUT_S)
        self._loop.close()

    @contextmanager
    def refusing(self) -> Iterator[None]:
        """Reset all connections and refuse new ones, as the host of a restarting server does."""
        self._call(self._close())
        try:
            yield
        finally:
            self._call(self._open())

    @contextmanager
    def silent(self) -> Iterator[None]:
        """Hold back all bytes. They arrive afterwards, as TCP would send them again."""
        self._loop.call_soon_threadsafe(self._is_carrying.clear)
        try:
            yield
        finally:
            self._loop.call_soon_threadsafe(self._is_carrying.set)

    def _call(self, call: Coroutine[None, None, None]) -> None:
        asyncio.run_coroutine_threadsafe(call, self._loop).result(TIMEOUT_S)

    async def _open(self) -> None:
        self._listener = _narrow_socket()
        self._listener.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        self._listener.bind((self.host, self.port))
        self._listener.listen(512)
        self._accepting = asyncio.create_task(self._accept())

    async def _close(self) -> None:
        self._accepting.cancel()
        with self._listener, suppress(asyncio.CancelledError):
            await self._accepting

    async def _accept(self) -> None:
        async with asyncio.TaskGroup() as connections:
            while True:
                client, _ = await self._loop.sock_accept(self._listener)
                connections.create_task(self._connect(client))

    async def _connect(self, client: socket.socket) -> None:
        with client, _narrow_socket() as server:
            try:
                await pace(self.round_trip_s)  # the handshake of TCP
                await self._loop.sock_connect(server, (self._server.hostname, self._server.port))
                port = server.getsockname()[1]
                async with asyncio.TaskGroup() as tasks:
                    requests, replies = _InFlight(PIECES_IN_FLIGHT), _InFlight(PIECES_IN_FLIGHT)
                    tasks.create_task(self._take(client, requests, self.uplink, port))
                    tasks.create_task(self._take(server, replies, self.downlink, port))
                    tasks.create_task(self._deliver(requests, server, replies))
                    tasks.create_task(self._deliver(replies, client, requests))
            except* (OSError, asyncio.CancelledError):
                reset_at_close(client)
                reset_at_close(server)

    async def _take(self, source: socket.socket, pieces: _InFlight, direction: Direction, port: int) -> None:
        try:
            while piece := await self._loop.sock_recv(source, direction.piece_bytes):
                await self._is_carrying.wait()
                await direction.send(len(piece), port)
                await pieces.put((time.monotonic(), piece))
            await pieces.put((time.monotonic(), b""))
        except OSError:
            await pieces.put((time.monotonic(), None))

    async def _deliver(self, pieces: _InFlight, target: socket.socket, opposite: _InFlight) -> None:
        """Pass pieces on after their delay. Raises OSError if the connection is to be reset."""
        while True:
            sent_s, piece = await pieces.get()
            await pace(sent_s + self.round_trip_s / 2 - time.monotonic())
            if piece is None:
                raise ConnectionResetError
            try:
                if not piece:
                    target.shutdown(socket.SHUT_WR)
                    pieces.has_ended.set()
                    return
                await self._loop.sock_sendall(target, piece)
            except OSError:
                pieces.has_ended.set()
                with suppress(TimeoutError):  # the target's last bytes, such as a refusal, arrive before its reset
                    await asyncio.wait_for(opposite.has_ended.wait(), self.round_trip_s + 1)
                raise


class _InFlight(asyncio.Queue[tuple[float, bytes | None]]):
    """The pieces of one connection in one direction, with the times of their sending. b"" closes, and None resets."""

    def __init__(self, maxsize: int) -> None:
        super().__init__(maxsize)
        self.has_ended = asyncio.Event()


def _narrow_socket() -> socket.socket:
    end = socket.socket()
    end.setblocking(False)
    end.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    end.setsockopt(socket.IPPROTO_TCP, socket.TCP_MAXSEG, SEGMENT_BYTES)
    end.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, BUFFER_BYTES)
    return end


def reset_at_close(end: socket.socket) -> None:
    end.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))


@contextmanager
def slow_line(endpoint: str, bytes_per_s: int) -> Iterator[str]:
    """Return an address on this machine that leads to the server at `endpoint`; only requests are slow."""
    with Line(endpoint) as line:
        line.uplink.bytes_per_s = bytes_per_s
        yield line.endpoint
