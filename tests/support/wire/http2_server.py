"""A server of HTTP/2 with streams of blocks, and a peer that speaks frames to it."""

from __future__ import annotations

import asyncio
import functools
from collections.abc import AsyncIterator, Callable, Coroutine
from contextlib import asynccontextmanager
from typing import Any

import uvloop

from pyalluxio.wire.auth.tls import client_context
from pyalluxio.wire.server.engine import ServerOptions
from pyalluxio.wire.server.handlers import Call, handlers_of
from pyalluxio.wire.server.sasl_service import Authenticator
from pyalluxio.wire.server.server import Server
from tests.support.wire.http2_client import Client
from tests.wire.conftest import WORKER_SERVICE

MB = 1 << 20
READ, WRITE = f"/{WORKER_SERVICE}/ReadBlock", f"/{WORKER_SERVICE}/WriteBlock"
WITHIN_S = 20


def on_uvloop(test: Callable[..., Coroutine[Any, Any, None]]) -> Callable[..., None]:
    @functools.wraps(test)
    def run(*arguments: Any, **named: Any) -> None:
        with asyncio.Runner(loop_factory=uvloop.new_event_loop) as runner:
            runner.run(asyncio.wait_for(test(*arguments, **named), WITHIN_S))

    return run


class Blocks:
    """Reads end after `chunks_max`. `ends` gets "committed" or "given up" for each call."""

    raw_requests = frozenset({"ReadBlock", "WriteBlock"})

    def __init__(self) -> None:
        self.began: asyncio.Queue[Call] = asyncio.Queue()
        self.ends: asyncio.Queue[str] = asyncio.Queue()
        self.chunk_count = 0
        self.chunks_max = 1 << 30

    async def read_block(self, requests: AsyncIterator[bytes], call: Call) -> AsyncIterator[bytes]:
        self.began.put_nowait(call)
        try:
            while self.chunk_count < self.chunks_max:
                self.chunk_count += 1
                yield bytes(MB)
        finally:
            self.ends.put_nowait("given up")

    async def write_block(self, requests: AsyncIterator[bytes], call: Call) -> AsyncIterator[bytes]:
        self.began.put_nowait(call)
        end = "given up"
        try:
            async for _ in requests:
                pass
            end = "committed"
            yield b""
        finally:
            self.ends.put_nowait(end)


class Peer(Client):
    """A client with a socket."""

    reader: asyncio.StreamReader
    writer: asyncio.StreamWriter

    def flush(self) -> None:
        self.writer.write(self.h2.data_to_send())

    async def until(self, condition: Callable[[], object]) -> None:
        """Talk to the server until the condition holds."""
        self.flush()
        while not condition():
            data = await self.reader.read(MB)
            assert data, "the server has disconnected"
            self.receive(data)
            if self.goodbye is None:
                self.flush()


@asynccontextmanager
async def served(host: str = "127.0.0.1", **options: Any) -> AsyncIterator[tuple[Blocks, Callable[..., Any], Server]]:
    blocks, peers = Blocks(), []
    context = client_context(options["tls"]) if "tls" in options else None
    server = Server(
        host,
        0,
        handlers_of(WORKER_SERVICE, blocks),
        authenticator=Authenticator("NOSASL"),
        options=ServerOptions(**options),
    )

    async def connect(address: str = "127.0.0.1", **settings: int) -> Peer:
        peer = Peer(**settings)
        peer.reader, peer.writer = await asyncio.open_connection(address, server.port, ssl=context)
        peers.append(peer)
        return peer

    await server.start()
    try:
        yield blocks, connect, server
    finally:
        for peer in peers:
            peer.writer.transport.abort()
        await server.stop(0.1)


async def ask_a_few_times(peer: Peer, count: int = 30) -> None:
    for _ in range(count):
        stream_id = peer.begin("/no/Such")
        await peer.until(lambda: stream_id in peer.ended)  # noqa: B023
