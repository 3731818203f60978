"""Reads a range from a worker as a Python client without links does."""

from __future__ import annotations

from pyalluxio.client.read.block_reader import ReadRange, RemoteBlockReader
from pyalluxio.wire.client.channel import Channel


async def read_range(channel: Channel, what: ReadRange) -> bytes:
    reader, data = await RemoteBlockReader.open(channel, what, 30), b""
    while chunk := await reader.next_chunk():
        data += chunk
    await reader.close()
    return data
