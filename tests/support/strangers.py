"""Connections that the kernel takes for those of another Unix user, which only root can open."""

from __future__ import annotations

import os
import socket
import threading
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress

import grpc
import pytest

from pyalluxio.wire.server.own_user import PROPERTY

HOST = "127.0.0.1"
NOBODY = 65534
TIMEOUT_S = 60
VERSION_CALL = "/alluxio.grpc.version.ServiceVersionClientService/getServiceVersion"

needs_root = pytest.mark.skipif(os.geteuid() != 0, reason="only root can connect as another user")


def connect_as_stranger(port: int) -> socket.socket:
    with ExitStack() as on_error:
        stranger = on_error.enter_context(socket.socket())
        os.fchown(stranger.fileno(), NOBODY, NOBODY)  # as if that user had opened it
        stranger.settimeout(TIMEOUT_S)
        stranger.connect((HOST, port))
        on_error.pop_all()
    return stranger


def is_refused_by_http(port: int) -> bool:
    """Return whether a port answers another user with 403, and names the property."""
    with connect_as_stranger(port) as stranger, stranger.makefile("rb") as response:
        stranger.sendall(b"GET / HTTP/1.0\r\n\r\n")
        return b" 403 " in response.readline() and PROPERTY.encode() in response.read()


def is_refused_by_grpc(port: int, call: str = VERSION_CALL) -> bool:
    """Return whether a port denies another user a call that needs no login, and names the property."""
    with as_stranger(port) as address, grpc.insecure_channel(address) as channel:
        error = channel.unary_unary(call).future(b"", timeout=TIMEOUT_S).exception()
    return error is not None and error.code() is grpc.StatusCode.PERMISSION_DENIED and PROPERTY in error.details()


@contextmanager
def as_stranger(port: int) -> Iterator[str]:
    """Provide an address through which any client reaches a port on loopback as another user."""
    opened: list[socket.socket] = []

    def carry(source: socket.socket, target: socket.socket) -> None:
        with suppress(OSError):
            while data := source.recv(1 << 16):
                target.sendall(data)
        with suppress(OSError):
            target.shutdown(socket.SHUT_WR)

    def accept() -> None:
        with suppress(OSError):
            while True:
                opened.append(client := listener.accept()[0])
                opened.append(server := connect_as_stranger(port))
                for ends in ((client, server), (server, client)):
                    threading.Thread(target=carry, args=ends, daemon=True).start()

    with socket.create_server((HOST, 0)) as listener:
        accepting = threading.Thread(target=accept, daemon=True)
        accepting.start()
        try:
            yield f"{HOST}:{listener.getsockname()[1]}"
        finally:
            listener.shutdown(socket.SHUT_RDWR)
            accepting.join(TIMEOUT_S)
            for each in opened:
                with each, suppress(OSError):
                    each.shutdown(socket.SHUT_RDWR)
