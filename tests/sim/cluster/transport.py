"""The part of an event loop that connects protocols to simulated sockets."""

from __future__ import annotations

import asyncio
import socket
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from select import POLLIN, POLLOUT
from typing import TYPE_CHECKING, Any

from pyalluxio.wire.links.socket_waits import connect
from tests.sim.cluster.process import current
from tests.sim.cluster.sockets import SimSocket
from tests.sim.cluster.system import Change

if TYPE_CHECKING:
    from tests.sim.cluster.cluster import Cluster

RECEIVED_BYTES = 256 << 10


def replacements(cluster: Cluster) -> list[Change]:
    """Return the changes that give a cluster's loop its methods for sockets."""
    loop, watch = cluster.loop, cluster.sockets.watch
    return [
        *((loop, name, partial(watch, POLLIN)) for name in ("add_reader", "remove_reader")),
        *((loop, name, partial(watch, POLLOUT)) for name in ("add_writer", "remove_writer")),
        (loop, "create_connection", create_connection),
        (loop, "connect_accepted_socket", _attach),
    ]


async def create_connection(new_protocol: Callable[[], Any], host: str, port: int) -> None:
    sockets = current().cluster.sockets
    connection: Any = sockets.open()
    try:
        await connect(connection, (sockets.address_of(host), port))
    except BaseException:
        connection.close()
        raise
    await _attach(new_protocol, connection)


async def _attach(new_protocol: Callable[[], Any], connection: SimSocket, ssl: None = None) -> None:
    transport = SimTransport(connection, new_protocol())
    try:
        await asyncio.sleep(0)
    except BaseException:
        transport.close()
        raise


class SimTransport(asyncio.Transport):
    """Buffers what its socket does not take, and pauses its protocol while that is much."""

    def __init__(self, connection: SimSocket, protocol: Any) -> None:
        extra: dict[str, Any] = {"socket": connection}
        with suppress(OSError):
            extra["peername"] = connection.getpeername()
        super().__init__(extra)
        self._socket = connection
        self._protocol = protocol
        self._loop = asyncio.get_running_loop()
        self._unsent = b""
        self._high_bytes, self._low_bytes = 64 << 10, 16 << 10
        self._is_full = self._has_written_all = self._is_closing = self._is_lost = False
        self._loop.call_soon(protocol.connection_made, self)
        self.resume_reading()

    def pause_reading(self) -> None:
        self._socket.watch(POLLIN, None)

    def resume_reading(self) -> None:
        if not self._is_closing:
            self._socket.watch(POLLIN, self._read)

    def _read(self) -> None:
        protocol = self._protocol
        buffer = protocol.get_buffer(-1) if isinstance(protocol, asyncio.BufferedProtocol) else None
        try:
            data = self._socket.recv(RECEIVED_BYTES if buffer is None else len(buffer))
        except OSError as error:
            self.abort(error)
            return
        if not data:
            self.pause_reading()
            if not protocol.eof_received():
                self.close()
        elif buffer is None:
            protocol.data_received(data)
        else:
            buffer[: len(data)] = data
            protocol.buffer_updated(len(data))

    def set_write_buffer_limits(self, high: Any = None, low: Any = None) -> None:
        self._high_bytes, self._low_bytes = high, low

    def get_write_buffer_size(self) -> int:
        return len(self._unsent)

    def write(self, data: Any) -> None:
        assert not self._has_written_all, "a write after `write_eof`"
        if not self._is_lost:
            was_idle, self._unsent = not self._unsent, self._unsent + data
            if was_idle:
                self._flush()
            if len(self._unsent) > self._high_bytes and not self._is_full:
                self._is_full = True
                self._protocol.pause_writing()

    def write_eof(self) -> None:
        self._has_written_all = True
        self._flush()

    def _flush(self) -> None:
        try:
            if self._unsent:
                self._unsent = self._unsent[self._socket.send(self._unsent) :]
        except BlockingIOError:
            pass
        except OSError as error:
            self.abort(error)
            return
        self._socket.watch(POLLOUT, self._flush if self._unsent else None)
        if self._is_full and len(self._unsent) <= self._low_bytes:
            self._is_full = False
            self._protocol.resume_writing()
        if self._is_closing and not self._unsent:
            self.abort()
        elif self._has_written_all and not self._unsent:
            self._socket.shutdown(socket.SHUT_WR)

    def is_closing(self) -> bool:
        return self._is_closing

    def close(self) -> None:
        self._is_closing = True
        self.pause_reading()
        if not self._unsent:
            self.abort()

    def abort(self, error: OSError | None = None) -> None:
        if not self._is_lost:
            self._is_closing, self._is_lost, self._unsent = True, True, b""
            self.pause_reading()
            self._socket.watch(POLLOUT, None)
            self._loop.call_soon(self._end, error)

    def _end(self, error: OSError | None) -> None:
        with self._socket:
            self._protocol.connection_lost(error)
