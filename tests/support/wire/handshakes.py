"""Handshakes of TLS that never finish."""

from __future__ import annotations

import asyncio
from contextlib import suppress

from tests.support.wire.tls import HOST

# The beginning of a ClientHello of 128 kB.
UNFINISHED_HELLO = b"\x16\x03\x01\x00\x06\x01" + (128 << 10).to_bytes(3) + b"\x03\x03"


async def stall(port: int, sent: bytes) -> asyncio.Task[None]:
    """Connect and send some bytes; return a task that ends when the server disconnects."""
    reader, writer = await asyncio.open_connection(HOST, port)
    writer.write(sent)

    async def wait() -> None:
        try:
            with suppress(ConnectionError):
                await reader.read()
        finally:
            writer.transport.abort()

    return asyncio.create_task(wait())
