"""A relay on loopback in front of a server, whose connections can fall silent without being closed."""

from __future__ import annotations

import socket
import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress

from tests.support.ports import free_port

HOST = "127.0.0.1"


class Relay:
    """Leads from `port` to a server's port. `dropped_count` counts the pieces that forgotten connections have lost."""

    def __init__(self, server_port: int) -> None:
        self._server_port = server_port
        self.port = free_port()
        self.dropped_count = 0
        self._generation = 0
        self._sockets: list[socket.socket] = []
        self._is_connected = threading.Event()
        self._is_connected.set()
        self._listen()

    @contextmanager
    def refusing(self) -> Iterator[None]:
        """Refuse new connections, as the host of a dead server does."""
        self._listener.shutdown(socket.SHUT_RDWR)
        self._listener.close()
        try:
            yield
        finally:
            self._listen()

    def forget_connections(self) -> None:
        """Drop all further bytes of the open connections, as a NAT does. New ones work."""
        self._generation += 1

    @contextmanager
    def cut(self) -> Iterator[None]:
        """Hold back the bytes of all connections. They arrive afterwards, as TCP would send them again."""
        self._is_connected.clear()
        try:
            yield
        finally:
            self._is_connected.set()

    def close(self) -> None:
        for each in (self._listener, *self._sockets):
            with suppress(OSError):
                each.shutdown(socket.SHUT_RDWR)
            each.close()

    def _listen(self) -> None:
        self._listener = socket.create_server((HOST, self.port), backlog=256)
        threading.Thread(target=self._accept, args=(self._listener,), name="relay", daemon=True).start()

    def _accept(self, listener: socket.socket) -> None:
        with suppress(OSError):
            while True:
                client, _ = listener.accept()
                try:
                    server = socket.create_connection((HOST, self._server_port))
                except OSError:
                    client.close()
                    continue
                self._sockets += [client, server]
                for source, target in ((client, server), (server, client)):
                    threading.Thread(target=self._carry, args=(source, target, self._generation), daemon=True).start()

    def _carry(self, source: socket.socket, target: socket.socket, generation: int) -> None:
        with suppress(OSError):
            target.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            while piece := source.recv(1 << 18):
                self._is_connected.wait()
                if generation == self._generation:
                    target.sendall(piece)
                else:
                    self.dropped_count += 1
        if generation == self._generation:
            with suppress(OSError):
                target.shutdown(socket.SHUT_RDWR)
