"""The least that a cache in Python does for a first read or a write, as a yardstick for `pass-costs`.

Its client and its server checksum all bytes, and the server keeps them in a file and moves them with obstore. It has no
namespace, journal, login, eviction or retry.

    request   REQUEST | key; for a write the chunks follow
    reply     the object's length, after a write once the bucket has it; for a read the chunks follow
    chunk     its CRC32C | a megabyte, or the rest of the object
"""

from __future__ import annotations

import itertools
import socket
import struct
import threading
from collections import deque
from collections.abc import Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from multiprocessing.connection import Connection
from pathlib import Path
from typing import Any

import obstore
from obstore.store import S3Store

from pyalluxio.processes.freed_memory import keep_freed_memory
from pyalluxio.wire.blocks.checksums import crc32c

from bench.bucket import BUCKET, KEY_ID, REGION, SECRET

CHUNK_BYTES, RANGE_BYTES, PART_BYTES, CONNECTIONS = 1 << 20, 4 << 20, 8 << 20, 16
REQUEST = struct.Struct(">qH")  # the length of the content or READ, and that of the key
READ = -1

_fetchers = ThreadPoolExecutor(CONNECTIONS)


def store_at(url: str, **client_options: Any) -> S3Store:
    keys = {"access_key_id": KEY_ID, "secret_access_key": SECRET}
    return S3Store(BUCKET, endpoint=url, region=REGION, client_options={"allow_http": True, **client_options}, **keys)


def download(store: S3Store, key: str) -> tuple[int, Iterator[memoryview]]:
    """Return an object's length, and its ranges in order, which are fetched on several connections."""
    response = store.get(key, options={"range": (0, RANGE_BYTES)})
    length = response.meta["size"]

    def begin(start: int) -> Future[Any]:
        return _fetchers.submit(store.get_range, key, start=start, length=min(RANGE_BYTES, length - start))

    def ranges() -> Iterator[memoryview]:
        later = map(begin, range(RANGE_BYTES, length, RANGE_BYTES))
        window = deque(itertools.islice(later, CONNECTIONS - 1))
        yield memoryview(response.bytes())
        while window:
            window.extend(itertools.islice(later, 1))
            yield memoryview(window.popleft().result())

    return length, ranges()


class _Wire:
    """One end of a connection. Received bytes are valid until the next ones are asked for."""

    def __init__(self, connection: socket.socket) -> None:
        connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.socket = connection
        self._buffer = memoryview(bytearray(4 + CHUNK_BYTES))

    def take(self, count: int) -> memoryview:
        return self._buffer[: self.socket.recv_into(self._buffer, count, socket.MSG_WAITALL)]

    def take_chunks(self, length: int) -> Iterator[memoryview]:
        for start in range(0, length, CHUNK_BYTES):
            chunk = self.take(4 + min(CHUNK_BYTES, length - start))
            assert int.from_bytes(chunk[:4]) == crc32c(chunk[4:]), "A chunk is damaged."
            yield chunk[4:]

    def send_chunks(self, content: memoryview) -> None:
        for start in range(0, len(content), CHUNK_BYTES):
            data = content[start : start + CHUNK_BYTES]
            self.socket.sendmsg((crc32c(data).to_bytes(4), data))


class PlainClient(threading.local):
    """Each thread has a connection of its own."""

    def __init__(self, address: tuple[str, int]) -> None:
        self._wire = _Wire(socket.create_connection(address))

    def read(self, key: str) -> Iterator[memoryview]:
        self._wire.socket.sendall(REQUEST.pack(READ, len(key)) + key.encode("ascii"))
        return self._wire.take_chunks(int.from_bytes(self._wire.take(8)))

    def write(self, key: str, content: bytes) -> None:
        self._wire.socket.sendall(REQUEST.pack(len(content), len(key)) + key.encode("ascii"), socket.MSG_MORE)
        self._wire.send_chunks(memoryview(content))
        assert int.from_bytes(self._wire.take(8)) == len(content), "The server has failed."


def serve(parent: Connection, url: str, folder: Path) -> None:
    """Send the server's address to the parent, and serve until it is killed."""
    keep_freed_memory()
    store = store_at(url)
    with socket.create_server(("127.0.0.1", 0)) as listener:
        parent.send(listener.getsockname())
        while True:
            threading.Thread(target=_answer, args=(_Wire(listener.accept()[0]), store, folder), daemon=True).start()


def _answer(wire: _Wire, store: S3Store, folder: Path) -> None:
    with wire.socket:
        while request := wire.take(REQUEST.size):
            length, key_bytes = REQUEST.unpack(request)
            key = str(wire.take(key_bytes), "ascii")
            with (folder / key.replace("/", "_")).open("wb", buffering=0) as cached:
                if length == READ:
                    length, ranges = download(store, key)
                    wire.socket.sendall(length.to_bytes(8), socket.MSG_MORE)
                    for data in ranges:
                        wire.send_chunks(data)
                        cached.write(data)
                else:
                    with obstore.open_writer(store, key, buffer_size=PART_BYTES, max_concurrency=CONNECTIONS) as upload:
                        for data in wire.take_chunks(length):
                            upload.write(bytes(data))
                            cached.write(data)
                    wire.socket.sendall(length.to_bytes(8))
