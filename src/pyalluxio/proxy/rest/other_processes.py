"""Carries a call to the process of the proxy that has its stream: each request may arrive at any of them.

A call is one connection to an abstract Unix socket, with frames of a kind and a length:

    caller:  CALL [name, id, user]   DATA …   END
    owner:   DATA …   END with the result, or FAILED [status, sentence]
"""

from __future__ import annotations

import asyncio
import json
import os
import socket
import struct
from collections.abc import AsyncGenerator, AsyncIterator
from contextlib import aclosing, asynccontextmanager, suppress
from typing import Any

from pyalluxio.errors import AlluxioError, Status, Unavailable, from_status
from pyalluxio.proxy.exchange import SILENT_S
from pyalluxio.proxy.rest import streams
from pyalluxio.proxy.rest.streams import Streams
from pyalluxio.wire.links.link_frames import Framing

CALL, DATA, END, FAILED = range(4)
# The owner may wait for a new leader, or for a slow under storage.
ANSWER_WITHIN_S = 1800.0
_FRAMING = Framing("<IBB")
_FRAME_BYTES_MAX = 2**32 - 1  # any length: the other side is a process of this proxy
_CREDENTIALS = struct.Struct("iII")  # pid, uid, gid
_BROKEN = (OSError, EOFError)


def _address(name: str, process: int) -> str:
    return f"\0pyalluxio-proxy-{name}-{process}"


class _Link:
    def __init__(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter, timeout_s: float) -> None:
        self._reader = reader
        self._writer = writer
        self._timeout_s = timeout_s
        self.result: Any = None

    def is_of_own_user(self) -> bool:
        """Every user of the host can use an abstract socket, or take its name."""
        found = self._writer.get_extra_info("socket").getsockopt(
            socket.SOL_SOCKET, socket.SO_PEERCRED, _CREDENTIALS.size
        )
        return bool(_CREDENTIALS.unpack(found)[1] == os.geteuid())

    async def send(self, kind: int, content: Any) -> None:
        data = content if kind == DATA else json.dumps(content).encode()
        self._writer.writelines((_FRAMING.prefix(len(data), code=kind), data))
        async with asyncio.timeout(self._timeout_s):
            await self._writer.drain()

    async def receive(self) -> tuple[int, Any]:
        async with asyncio.timeout(self._timeout_s):
            _, kind, _, data = await _FRAMING.read(self._reader.readexactly, _FRAME_BYTES_MAX)
        return kind, data if kind == DATA else json.loads(data)

    async def pieces(self) -> AsyncGenerator[bytes, None]:
        """Yield data until the end, which sets `result`; raise the other side's error."""
        while (frame := await self.receive())[0] == DATA:
            yield frame[1]
        kind, self.result = frame
        if kind == FAILED:
            raise from_status(Status(self.result[0]), self.result[1])


async def serve(name: str, own: Streams) -> asyncio.Server:
    """Let the other processes of the proxy with this name use the streams of this one."""

    async def answer(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        link = _Link(reader, writer, 2 * SILENT_S)
        try:
            with suppress(*_BROKEN):
                if link.is_of_own_user():
                    await _answer(link, own)
        finally:
            writer.close()

    return await asyncio.start_unix_server(answer, _address(name, own.process))


async def _answer(link: _Link, own: Streams) -> None:
    call, stream_id, user = (await link.receive())[1]
    result = None
    try:
        if call == "read":
            async with aclosing(own.read(stream_id, user)) as pieces:
                async for piece in pieces:
                    await link.send(DATA, piece)
        elif call == "write":
            result = await own.write(stream_id, user, link.pieces())
        else:
            await own.close(stream_id, user)
    except AlluxioError as error:
        await link.send(FAILED, [error.status.value, str(error)])
        while call == "write" and (await link.receive())[0] == DATA:
            continue  # the caller reads the error after its last piece
    else:
        await link.send(END, result)


class OtherProcess:
    """The streams of another process of this proxy."""

    def __init__(self, name: str, process: int) -> None:
        self._address = _address(name, process)

    async def read(self, stream_id: int, user: str) -> AsyncGenerator[bytes, None]:
        async with self._call("read", stream_id, user) as link:
            async for piece in link.pieces():
                yield piece

    async def write(self, stream_id: int, user: str, pieces: AsyncIterator[bytes]) -> int:
        async with self._call("write", stream_id, user) as link:
            async for piece in pieces:
                await link.send(DATA, piece)
            await link.send(END, None)
            await anext(link.pieces(), None)
            return int(link.result)

    async def close(self, stream_id: int, user: str) -> None:
        async with self._call("close", stream_id, user) as link:
            await anext(link.pieces(), None)

    @asynccontextmanager
    async def _call(self, call: str, stream_id: int, user: str) -> AsyncIterator[_Link]:
        connection = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM | socket.SOCK_NONBLOCK)
        try:
            connection.connect(self._address)  # uvloop cannot do that for an abstract name; it never waits
        except OSError as error:
            connection.close()
            if isinstance(error, ConnectionRefusedError):
                raise streams.missing(stream_id) from None
            raise Unavailable(f"The process with stream {stream_id} is busy ({error.strerror}): try again.") from None
        reader, writer = await asyncio.open_unix_connection(sock=connection)
        try:
            link = _Link(reader, writer, ANSWER_WITHIN_S)
            if not link.is_of_own_user():
                raise streams.missing(stream_id)
            await link.send(CALL, [call, stream_id, user])
            yield link
        except AlluxioError:
            raise
        except _BROKEN as error:
            raise Unavailable(
                f"The process with stream {stream_id} has ended or hangs: open the file again."
            ) from error
        finally:
            writer.close()
