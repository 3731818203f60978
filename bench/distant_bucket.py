"""For other benchmarks: the S3 service of the tests at the end of a long line, which counts the requests."""

from __future__ import annotations

import asyncio
import contextlib
import multiprocessing
import os
import re
import sys
from collections import Counter
from collections.abc import Iterator
from multiprocessing.connection import Connection
from pathlib import Path
from urllib.parse import urlsplit

sys.path.insert(0, str(Path(__file__).resolve().parent.parent))

from tests.support.storage.s3_server import s3_server

PIECE_BYTES, PIECES_MAX = 256 << 10, 64
REQUEST_LINE = re.compile(rb"\A([A-Z]+) /\S* HTTP/1.1\r\n")


class DistantBucket:
    """A running service; `near_endpoint` reaches it without the delay, and is not counted."""

    def __init__(self, connection: Connection) -> None:
        self._connection = connection
        self.near_endpoint, self.endpoint = connection.recv()

    def requests(self) -> Counter[str]:
        """Return the requests since the last call, by their method."""
        self._connection.send(True)
        return self._connection.recv()


@contextlib.contextmanager
def distant_bucket(delay_s: float) -> Iterator[DistantBucket]:
    ours, theirs = multiprocessing.Pipe()
    service = multiprocessing.get_context("spawn").Process(target=serve, args=(delay_s, theirs))
    service.start()
    try:
        yield DistantBucket(ours)
    finally:
        ours.send(False)
        service.join(30)


def serve(delay_s: float, connection: Connection) -> None:
    """Run the bucket's service, and a line to it that takes `delay_s` there and back, until the parent ends this."""
    with s3_server() as server:
        asyncio.run(long_line(server.endpoint, delay_s / 2, connection))


async def long_line(endpoint: str, delay_s: float, connection: Connection) -> None:
    async def carry(source: asyncio.StreamReader, target: asyncio.StreamWriter) -> None:
        pieces: asyncio.Queue[tuple[float, bytes]] = asyncio.Queue(PIECES_MAX)

        async def deliver() -> None:
            while (found := await pieces.get())[1]:
                await asyncio.sleep(found[0] - loop.time())
                target.write(found[1])
                await target.drain()
            target.close()

        delivery = asyncio.create_task(deliver())
        with contextlib.suppress(ConnectionError):
            while piece := await source.read(PIECE_BYTES):
                requests.update(method.decode() for method in REQUEST_LINE.findall(piece))
                await pieces.put((loop.time() + delay_s, piece))
        await pieces.put((0, b""))
        with contextlib.suppress(ConnectionError):
            await delivery

    async def connected(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        from_server, to_server = await asyncio.open_connection(server.hostname, server.port)
        await asyncio.gather(carry(reader, to_server), carry(from_server, writer))

    requests: Counter[str] = Counter()
    loop, server = asyncio.get_running_loop(), urlsplit(endpoint)
    line = await asyncio.start_server(connected, "127.0.0.1", 0)
    connection.send((endpoint, f"http://127.0.0.1:{line.sockets[0].getsockname()[1]}"))
    while await asyncio.to_thread(connection.recv):
        connection.send(requests.copy())
        requests.clear()
    os._exit(0)
