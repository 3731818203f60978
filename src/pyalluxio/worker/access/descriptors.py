"""Hands local readers the descriptors of block files, which they cannot open themselves in secure mode.

Rule 1: any local process can connect, so each request brings a ticket. It names a login of this worker's RPC port, and
        is worth nothing once that login has ended.
Rule 2: each request passes the same check as a read over the network.
Rule 3: a descriptor is open for reading only, and the file's mode keeps its holder from opening it again.
        It cannot be taken back.
"""

from __future__ import annotations

import asyncio
import hmac
import logging
import os
import secrets
import socket
from collections import Counter
from collections.abc import Awaitable, Callable
from contextlib import closing, suppress
from typing import Any

from google.protobuf.message import DecodeError

from pyalluxio.errors import AlluxioError, Unauthenticated
from pyalluxio.ids import BlockId
from pyalluxio.obs.request_id import current_request
from pyalluxio.wire.auth.sasl import ChannelRegistry, Identity
from pyalluxio.wire.auth.users import holder_of
from pyalluxio.wire.gen.grant_pb2 import DescriptorRequest, DescriptorResponse
from pyalluxio.wire.links.descriptor_socket import peer_user_id, receive, send
from pyalluxio.wire.server.handlers import Call
from pyalluxio.worker.disk.open_blocks import BlockReader

log = logging.getLogger(__name__)

# Further clients read through the network.
CONNECTIONS_MAX, CONNECTIONS_PER_USER_MAX = 4096, 1024
REQUEST_BYTES_MAX = 32 << 10
FIRST_REQUEST_S, IDLE_S, SEND_S = 5.0, 60.0, 10.0
ACCEPT_PAUSE_S = 0.5
_MAC_BYTES = 32

# Raises unless a login may read a block, given the grant that it shows.
CheckReader = Callable[[int, Identity, bytes], Awaitable[None]]
# Opens a block; the flag says whether this counts as a use of it.
OpenFile = Callable[[BlockId, bool], Awaitable[BlockReader]]


class Descriptors:
    """The socket of one worker. It answers while `serve` runs; call `close` at the end."""

    def __init__(self, open_file: OpenFile) -> None:
        self._open_file = open_file
        self._secret = secrets.token_bytes(32)
        self._name = f"alluxio-blocks-{secrets.token_hex(16)}"
        self._connections: Counter[int] = Counter()  # by the peer's user id
        self._listener = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
        self._listener.setblocking(False)
        self._listener.bind(f"\0{self._name}")
        self._listener.listen(CONNECTIONS_MAX)

    def close(self) -> None:
        self._listener.close()

    def offer(self, response: Any, call: Call) -> None:
        """Add to an OpenLocalBlockResponse what its caller needs to use the socket."""
        channel_id = (call.channel_id or "").encode()
        response.socketName, response.socketUserId = self._name, os.geteuid()
        response.ticket = self._mac(channel_id, call.identity) + channel_id

    def _mac(self, channel_id: bytes, identity: Identity) -> bytes:
        # Clients choose the ids of their channels, so a later login of another user may have the same one.
        named = len(channel_id).to_bytes(4) + channel_id + holder_of(identity).encode()
        return hmac.digest(self._secret, named, "sha256")

    async def serve(self, logins: ChannelRegistry, check: CheckReader) -> None:
        """Accept connections until cancelled."""
        loop = asyncio.get_running_loop()
        async with asyncio.TaskGroup() as tasks:
            while True:
                try:
                    connection, _ = await loop.sock_accept(self._listener)
                except OSError as error:
                    log.warning("Cannot accept a local reader: %s", error)
                    await asyncio.sleep(ACCEPT_PAUSE_S)
                    continue
                tasks.create_task(self._converse(connection, logins, check), name="descriptors")
                await asyncio.sleep(0)

    async def _converse(self, connection: socket.socket, logins: ChannelRegistry, check: CheckReader) -> None:
        with connection, suppress(OSError, DecodeError):  # the client has left, is too slow, or is not ours
            user_id, wait_s = peer_user_id(connection), FIRST_REQUEST_S
            if self._connections[user_id] >= CONNECTIONS_PER_USER_MAX or self._connections.total() >= CONNECTIONS_MAX:
                return
            connection.setblocking(False)
            self._connections[user_id] += 1
            try:
                while True:
                    async with asyncio.timeout(wait_s):
                        request = DescriptorRequest.FromString(await receive(connection, REQUEST_BYTES_MAX))
                    if not await self._answer(connection, request, logins, check):
                        return
                    wait_s = IDLE_S
            finally:
                self._connections -= Counter((user_id,))

    async def _answer(
        self, connection: socket.socket, request: Any, logins: ChannelRegistry, check: CheckReader
    ) -> bool:
        """Answer one request; return whether it came from a login."""
        call = None
        try:
            call = self._call_of(request.ticket, logins)
            current_request.set(call)
            await check(request.blockId, call.identity, request.grant)
            reader = await self._open_file(BlockId(request.blockId), not request.isLocked)
        except AlluxioError as error:
            async with asyncio.timeout(SEND_S):
                await send(connection, DescriptorResponse(status=error.status, error=str(error)))
            return call is not None
        with closing(reader):
            checksums = reader.file.checksums
            response = DescriptorResponse(checksums=b"" if checksums is None else checksums.record())
            async with asyncio.timeout(SEND_S):
                await send(connection, response, reader.file.descriptor)
        return True

    def _call_of(self, ticket: bytes, logins: ChannelRegistry) -> Call:
        mac, channel_id = ticket[:_MAC_BYTES], ticket[_MAC_BYTES:]
        identity = logins.find(name := channel_id.decode(errors="replace"))
        if identity is None or not hmac.compare_digest(mac, self._mac(channel_id, identity)):
            raise Unauthenticated("The ticket does not belong to a login of this worker: call OpenLocalBlock again.")
        return Call(identity, name)
