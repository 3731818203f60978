"""A reader that speaks the frames of read links itself, so that it can also pause, and send what no client would."""

from __future__ import annotations

import asyncio
import socket
import ssl
from contextlib import suppress
from typing import Any, NamedTuple

from pyalluxio.wire.blocks import read_frames as frames
from pyalluxio.wire.blocks.checksums import SPAN_BYTES, crc32c
from pyalluxio.wire.gen import block_worker_pb2 as pb
from pyalluxio.wire.gen import sasl_pb2


class Reply(NamedTuple):
    """One frame, or several together. is_intact  the data matches the checksums"""

    code: int
    marks: int
    text: bytes
    data: bytes
    is_intact: bool


class RawLink:
    def __init__(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self.reader, self.writer = reader, writer

    @classmethod
    async def connect(cls, port: int, tls: ssl.SSLContext | None = None) -> RawLink:
        """Return a link that has not greeted yet. Its window is small, so a long reply waits for its reader."""
        link = cls(*await asyncio.open_connection("127.0.0.1", port))
        link.writer.get_extra_info("socket").setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 256 << 10)
        link.writer.write(frames.PREFACE)
        assert await link.reader.readexactly(len(frames.PREFACE)) == frames.PREFACE
        if tls is not None:
            await link.writer.start_tls(tls, server_hostname="127.0.0.1")
        return link

    async def greet(self, channel_id: str, secret: bytes, local_key: bytes | None = None) -> Reply:
        greeting = sasl_pb2.SaslMessage(clientId=channel_id, directSecret=secret, localKey=local_key)
        self.writer.write(frames.request(frames.GREETING, subject=greeting.SerializeToString()))
        return await self.reply()

    def ask(self, block_id: int, offset: int, length: int, flags: int = 0, **stored: Any) -> None:
        subject = pb.ReadRequest(open_ufs_block_options=stored).SerializeToString()
        self.writer.write(frames.request(frames.BLOCK, flags, block_id, offset, length, subject, b"raw-1"))

    async def block(self, block_id: int, offset: int, length: int, flags: int = 0, **stored: Any) -> Reply:
        self.ask(block_id, offset, length, flags, **stored)
        return await self.reply()

    async def read(self, block_id: int, offset: int, length: int, flags: int = 0, **stored: Any) -> bytes:
        reply = await self.block(block_id, offset, length, flags, **stored)
        assert (reply.code, reply.text, reply.is_intact) == (frames.OK, b"", True)
        return reply.data

    async def path(self, path: bytes, offset: int, length: int, flags: int = 0, stamp: int = 0) -> Reply:
        self.writer.write(frames.request(frames.PATH, flags, stamp, offset, length, path))
        return await self.reply()

    async def frame(self) -> Reply:
        async with asyncio.timeout(30):
            fields = frames.HEAD.unpack(await self.reader.readexactly(frames.HEAD.size))
            code, marks, text_bytes, data_bytes, first_bytes = fields[:5]
            text, data = await self.reader.readexactly(text_bytes), await self.reader.readexactly(data_bytes)
        assert data_bytes <= frames.DATA_BYTES_MAX
        seed, *sums = fields[frames.FIRST_SUM :]
        spans = [crc32c(data[at : at + SPAN_BYTES]) for at in range(first_bytes, data_bytes, SPAN_BYTES)]
        return Reply(code, marks, text, data, [crc32c(data[:first_bytes], seed), *spans] == sums[: 1 + len(spans)])

    async def reply(self) -> Reply:
        """Return the rest of a reply."""
        parts = [await self.frame()]
        while not parts[-1].marks & frames.LAST:
            parts.append(await self.frame())
        text, data = b"".join(each.text for each in parts), b"".join(each.data for each in parts)
        return Reply(parts[-1].code, parts[0].marks, text, data, all(each.is_intact for each in parts))

    async def until_closed(self) -> None:
        with suppress(ConnectionError):
            await asyncio.wait_for(self.reader.read(), 30)

    def close(self) -> None:
        self.writer.transport.abort()
