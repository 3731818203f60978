"""A streaming call on a link, as its dispatcher sees it. Each request is received straight into its own buffer.

The socket is read only when the handler asks for a request, so TCP paces the client, and a call holds one request in
the server's `Budget`. A client that closes the link cancels the call, also if its last request has arrived.

With TLS, records are decrypted into that buffer. Only those at its ends are copied, since they may have bytes of the
next request.
"""

from __future__ import annotations

import asyncio
import select
import socket
from contextlib import suppress
from typing import Protocol

from pyalluxio.errors import Status
from pyalluxio.wire.blocks import read_frames
from pyalluxio.wire.blocks.buffers import blank
from pyalluxio.wire.blocks.read_frames import LAST, MESSAGE
from pyalluxio.wire.budget import CALL_BYTES, Account, message_too_large
from pyalluxio.wire.links.encryption import RECORD_BYTES

DRAIN_TIMEOUT_S = 5.0
DECRYPTED_AHEAD_BYTES = 2 * RECORD_BYTES
_DRAINED_BYTES = 16 << 10
_ENCRYPTED_BYTES_MAX = 256 << 10  # of one read from the socket
_NOTHING = memoryview(b"")


class Link(Protocol):
    """What a call needs of its link."""

    @property
    def is_encrypted(self) -> bool: ...
    def decrypt(self, data: memoryview, into: memoryview) -> memoryview: ...
    def send(self, head: bytes) -> None: ...
    def drop(self, why: str) -> None: ...
    async def until_room(self) -> None: ...


class LinkCall:
    """The `CallStream` of one call. It watches the link's socket until the link does that again."""

    def __init__(
        self, link: Link, connection: socket.socket, account: Account, wake: asyncio.Event, message_bytes_max: int
    ) -> None:
        """Take the socket for one call; the account sets `wake` when a wait for memory is over."""
        self._link = link
        self._socket = connection
        self._account = account
        self._message_bytes_max = message_bytes_max
        self._loop = asyncio.get_running_loop()
        self._wake = wake
        self._is_watching = self._has_all_requests = self._has_succeeded = False
        self._ahead = _NOTHING  # decrypted, and not yet asked for
        self._hang_up = select.poll()
        self._hang_up.register(connection, select.POLLRDHUP)
        self._watch()

    def check_client(self) -> None:
        """Cancel the call if its client has left, however many of its bytes are unread."""
        if self._hang_up.poll(0):
            self._link.drop("its client has left")

    async def receive(self) -> bytes | None:
        if self._has_all_requests:
            return None
        account, prefix = self._account, bytearray(MESSAGE.size)
        account.hold_large(0)
        await asyncio.sleep(0)  # a fast client never lets this call wait
        await self._fill(memoryview(prefix))
        (length,) = MESSAGE.unpack(prefix)
        if length == read_frames.END_OF_REQUESTS:
            self._has_all_requests = True
            self.check_client()
            if self._socket.fileno() < 0:
                await self._until_cancelled()
            self._watch()
            return None
        if length > self._message_bytes_max:
            raise message_too_large(length, self._message_bytes_max)
        while length > CALL_BYTES and not account.ask(length):
            self._wake.clear()
            await self._wake.wait()
        message, account.is_receiving = blank(length), True
        await self._fill(message.getbuffer())
        account.is_receiving = False
        return message.getvalue()

    async def until_room(self) -> None:
        await self._link.until_room()

    async def send(self, response: bytes) -> None:
        self._link.send(read_frames.head(0, text=response))

    def end(self, status: Status, text: str) -> None:
        self._has_succeeded = status is Status.OK and self._has_all_requests and not self._ahead
        self._link.send(read_frames.head(LAST) if status is Status.OK else read_frames.refusal(status, text))

    async def finish(self) -> None:
        """Close the link unless the call has succeeded. Not at once: a reset could overtake the error."""
        if not self._has_succeeded and self._socket.fileno() >= 0:
            with suppress(TimeoutError):
                async with asyncio.timeout(DRAIN_TIMEOUT_S):
                    while True:
                        await self._fill(memoryview(bytearray(_DRAINED_BYTES)))
                        await asyncio.sleep(0)
            self._link.drop("its call has failed")

    async def _fill(self, view: memoryview) -> None:
        while view:
            try:
                count = self._decrypt_into(view) if self._link.is_encrypted else self._socket.recv_into(view)
            except BlockingIOError:
                self._watch()
                self._wake.clear()
                await self._wake.wait()
                continue
            except OSError:
                count = 0
            if not count:
                await self._until_cancelled()
            self._account.moved_bytes += count
            view = view[count:]

    def _decrypt_into(self, view: memoryview) -> int:
        """Like the socket's `recv_into`. A read may complete an earlier record, so it leaves room for one."""
        if not self._ahead:
            if not (data := self._socket.recv(min(max(len(view) - RECORD_BYTES, RECORD_BYTES), _ENCRYPTED_BYTES_MAX))):
                return 0
            room_bytes = len(data) + RECORD_BYTES
            into = view if len(view) >= room_bytes else memoryview(bytearray(room_bytes))
            if not (plain := self._link.decrypt(memoryview(data), into)):
                raise BlockingIOError
            if into is view:
                return len(plain)
            self._ahead = plain
        count = min(len(view), len(self._ahead))
        view[:count], self._ahead = self._ahead[:count], self._ahead[count:] or _NOTHING
        return count

    async def _until_cancelled(self) -> None:
        """Have the link cancel the call. Raising here would let that cancellation interrupt the handler's clean-up."""
        self._link.drop("its client has left")
        await self._loop.create_future()

    def _watch(self) -> None:
        if not self._is_watching:
            self._is_watching = True
            self._loop.add_reader(self._socket.fileno(), self._on_readable)

    def _on_readable(self) -> None:
        if self._wake.is_set():  # the handler is busy, and the unread bytes would wake the loop in each step
            self._is_watching = False
            self._loop.remove_reader(self._socket.fileno())
            self.check_client()
        self._wake.set()
