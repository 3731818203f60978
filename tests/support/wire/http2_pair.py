"""Both sides of an HTTP/2 connection, without sockets."""

from __future__ import annotations

import random

from pyalluxio.wire.budget import Budget
from pyalluxio.wire.server.http2.connection import Connection, Stream
from tests.support.wire.http2_client import Client

MB = 1 << 20


class Pair:
    """A client and a server that have greeted each other."""

    def __init__(
        self,
        client: Client | None = None,
        rng: random.Random | None = None,
        streams_max: int = 100,
        budget: Budget | None = None,
    ) -> None:
        self.client = client or Client()
        self.server = Connection(8 * MB, streams_max, budget or Budget(), {}, {"/open/Call"})
        self._rng = rng
        self.exchange()
        self.exchange()

    def exchange(self) -> list[Stream]:
        """Carry the bytes of both sides, those of the client in random pieces; return the streams with news."""
        data, news = memoryview(self.client.h2.data_to_send()), []
        while data:
            count = len(data) if self._rng is None else self._rng.choice((1, 2, 5, 9, 13, 4096, 70_000))
            piece, data = bytearray(data[:count]), data[count:]
            news += self.server.receive(memoryview(piece))
            piece[:] = bytes(len(piece))  # the engine uses its buffer again
        self.client.receive(b"".join(self.server.output))
        self.server.output.clear()
        return news

    def opened(self, **more: str) -> Stream:
        """Return a new stream, whose handler waits for a message."""
        stream_id = self.client.begin(**more)
        self.exchange()
        self.server.expect_request(self.server.streams[stream_id])
        return self.server.streams[stream_id]
