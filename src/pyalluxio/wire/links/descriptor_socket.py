"""The Unix socket on which a worker of a secure cluster hands the descriptors of block files to local readers.

A client learns the socket's name, the worker's user id and a ticket from OpenLocalBlock, which it has called over TLS.
The name is abstract, so no file has to be protected or removed. Any process could take it once the worker has ended, so
the client compares the user id of its peer before it sends anything.

A connection carries one DescriptorRequest at a time, and then its DescriptorResponse; each follows its length.
"""

from __future__ import annotations

import array
import asyncio
import errno
import os
import socket
import struct
from contextlib import suppress
from typing import Any, Final, NamedTuple

from pyalluxio.errors import Status, from_status

CONNECTIONS_MAX: Final = 4  # of one client to one worker
RESPONSE_BYTES_MAX: Final = 64 << 20  # the checksums of a very large block
_LENGTH: Final = struct.Struct("=I")
_CREDENTIALS: Final = struct.Struct("=iII")  # process, user, group
_RECEIVED_BYTES: Final = 64 << 10
_ONE_DESCRIPTOR: Final = socket.CMSG_LEN(array.array("i").itemsize)


def peer_user_id(connection: socket.socket) -> int:
    return int(_CREDENTIALS.unpack(connection.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, _CREDENTIALS.size))[1])


async def send(connection: socket.socket, message: Any, descriptor: int | None = None) -> None:
    """Send a message on a non-blocking socket whose peer has read the previous one. Raises OSError."""
    body = message.SerializeToString()
    frame = _LENGTH.pack(len(body)) + body
    rights = [] if descriptor is None else [(socket.SOL_SOCKET, socket.SCM_RIGHTS, array.array("i", [descriptor]))]
    sent_bytes = connection.sendmsg([frame], rights, socket.MSG_NOSIGNAL)
    if sent_bytes < len(frame):
        await asyncio.get_running_loop().sock_sendall(connection, frame[sent_bytes:])


async def receive(connection: socket.socket, bytes_max: int, descriptors: list[int] | None = None) -> bytes:
    """Return the next message. Raises OSError, also at the end of the connection.

    descriptors  gets those that arrive, which the caller has to close in any case; without it the kernel drops them
    """
    frame, length = bytearray(), None
    while length is None or len(frame) < length:
        await _until_readable(connection)
        room = 0 if descriptors is None else _ONE_DESCRIPTOR
        data, ancillary, _, _ = connection.recvmsg(_RECEIVED_BYTES, room, socket.MSG_CMSG_CLOEXEC)
        for _, kind, numbers in ancillary:
            if kind == socket.SCM_RIGHTS and descriptors is not None:
                descriptors += array.array("i", numbers)
        if not data:
            raise ConnectionResetError(errno.ECONNRESET, "The other process has closed the socket for descriptors")
        frame += data
        if length is None and len(frame) >= _LENGTH.size:
            length = _LENGTH.size + _LENGTH.unpack_from(frame)[0]
        if length is not None and (length > bytes_max or len(frame) > length):
            raise OSError(errno.EPROTO, f"Expected one message of at most {bytes_max} bytes")
    return bytes(frame[_LENGTH.size :])


async def _until_readable(connection: socket.socket) -> None:
    loop, number = asyncio.get_running_loop(), connection.fileno()
    readable: asyncio.Future[None] = loop.create_future()
    loop.add_reader(number, lambda: None if readable.done() else readable.set_result(None))
    try:
        await readable
    finally:
        loop.remove_reader(number)


class Received(NamedTuple):
    """A block's file, open for reading, and the record of its checksums."""

    descriptor: int
    checksums: bytes


class DescriptorClient:
    """A client's connections to the socket of one worker; `ticket` may be replaced by a newer one."""

    def __init__(self, name: str, user_id: int, ticket: bytes) -> None:
        self.name = name
        self.ticket = ticket
        self._user_id = user_id
        self._idle: list[socket.socket] = []
        self._slots = asyncio.Semaphore(CONNECTIONS_MAX)
        self._is_closed = False

    def close(self) -> None:
        """Close the connections; those in use are closed after their requests."""
        self._is_closed = True
        while self._idle:
            self._idle.pop().close()

    async def open(self, block_id: int, grant: bytes, *, is_locked: bool) -> Received:
        """Return the file of a block; the caller sets the deadline.

        Raises:   the worker's AlluxioError.  Another OSError: its socket cannot be used from here.
        """
        from pyalluxio.wire.gen.grant_pb2 import DescriptorRequest

        request = DescriptorRequest(ticket=self.ticket, blockId=block_id, grant=grant, isLocked=is_locked)
        async with self._slots:
            while self._idle:
                with suppress(ConnectionError):  # the worker closes idle connections
                    return await self._exchange(self._idle.pop(), request)
            return await self._exchange(self._connect(), request)

    def _connect(self) -> socket.socket:
        connection = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
        try:
            connection.setblocking(False)
            connection.connect(f"\0{self.name}")
            if (user_id := peer_user_id(connection)) != self._user_id:
                raise OSError(errno.EACCES, f"The worker's socket belongs to user {user_id}, not to {self._user_id}")
        except OSError:
            connection.close()
            raise
        return connection

    async def _exchange(self, connection: socket.socket, request: Any) -> Received:
        from pyalluxio.wire.gen.grant_pb2 import DescriptorResponse

        descriptors: list[int] = []
        try:
            await send(connection, request)
            response = DescriptorResponse.FromString(await receive(connection, RESPONSE_BYTES_MAX, descriptors))
        except BaseException:
            connection.close()
            for descriptor in descriptors:
                os.close(descriptor)
            raise
        self._idle.append(connection)
        if self._is_closed:
            self.close()
        if response.status:
            raise from_status(Status(response.status), response.error)
        if not descriptors:
            raise OSError(errno.EMFILE, os.strerror(errno.EMFILE))  # the kernel has dropped it
        return Received(descriptors[0], response.checksums)
