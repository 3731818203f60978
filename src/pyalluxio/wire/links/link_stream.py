"""The client's end of a streaming call on a link. Its bytes go from the caller's buffer to the socket."""

from __future__ import annotations

import asyncio
import math
import socket
from collections import deque
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from typing import Any

from pyalluxio.errors import AlluxioError, Cancelled, Unavailable
from pyalluxio.wire.blocks import read_frames
from pyalluxio.wire.blocks.read_frames import MESSAGE
from pyalluxio.wire.links.call_frames import head_of
from pyalluxio.wire.links.read_link import LinkFailed, ReadLink
from pyalluxio.wire.methods import Method

_MORE = getattr(socket, "MSG_MORE", 0)


class LinkStream:
    """Like the `Stream` of a channel, but for one task at a time, which sets the deadlines. It owns its link."""

    def __init__(self, link: ReadLink, rpc: Method, note: str) -> None:
        """note  is added to its errors"""
        self._link: ReadLink | None = link  # None once the call has ended
        self._rpc = rpc
        self._note = note
        self._responses: deque[Any] = deque()
        self._failure: AlluxioError | None = None
        self._is_in_step = self._has_sent_all = False
        link.timeout_s, link.has_call = math.inf, True

    @property
    def has_failed(self) -> bool:
        return self._failure is not None

    async def begin(self, headers: tuple[tuple[str, str], ...]) -> bool:
        """Return whether the server takes the call on this link. If it does not, it has not begun it."""
        with suppress(AlluxioError), self._step() as link:
            await link.ask(read_frames.request(read_frames.CALL, subject=head_of(self._rpc.path, headers)))
            if await link.next_frame():
                return True
            self._link = None
            link.release()
        return False

    async def write(self, message: Any, tail: bytes | memoryview = b"") -> None:
        """Send a message, or its bytes and `tail`. Raises the server's error if it has ended the call."""
        head = message if isinstance(message, bytes) else message.SerializeToString()
        await self._send(MESSAGE.pack(len(head) + len(tail)) + head, tail)

    async def done_writing(self) -> None:
        await self._send(MESSAGE.pack(read_frames.END_OF_REQUESTS), b"")
        self._has_sent_all = True

    async def read(self) -> Any:
        """Return the next response, or None if the server has ended the call with OK."""
        if not self._responses and (self._link is not None or self._failure is not None):
            with self._step() as link:
                await self._receive(link)
        return self._responses.popleft() if self._responses else None

    def cancel(self) -> None:
        if (link := self._link) is None:
            return
        self._failure = self._failure or Cancelled(f"{self._rpc.name} was ended on this side.")
        if self._is_in_step:
            link.interrupt()
        else:
            self._link = None
            link.reset()

    async def _send(self, head: bytes, tail: bytes | memoryview) -> None:
        with self._step() as link:
            await asyncio.sleep(0)  # a fast server never lets this task wait
            while link.has_input:
                await self._receive(link)
            try:
                await link.send(head, _MORE if tail else 0)
                if tail:
                    await link.send(memoryview(tail))
            except LinkFailed:
                if link.has_input:  # the server may have said why
                    await self._receive(link)
                raise

    async def _receive(self, link: ReadLink) -> None:
        await link.next_frame()
        if not link.has_ended:
            self._responses.append(self._rpc.response_class.FromString(link.text))
        elif not self._has_sent_all:
            raise Unavailable(f"The server ended {self._rpc.name} before everything was sent.")
        else:
            self._link = None
            link.release()

    @contextmanager
    def _step(self) -> Iterator[ReadLink]:
        """Give the link. A step that fails or is cancelled ends the call: it may have left half a message."""
        if self._link is None:
            raise self._failure or Unavailable(f"{self._rpc.name} has ended.")
        self._is_in_step = True
        try:
            yield self._link
        except BaseException as error:
            if isinstance(error, AlluxioError):
                error.add_note(self._note)
                self._failure = error
            self._is_in_step = False
            self.cancel()
            raise
        self._is_in_step = False
