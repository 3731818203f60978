"""An S3 service whose objects are generated, and whose connections have a limited speed.

    with generated_bucket([Folder("large", count=8, size_bytes=64 << 20)], bytes_per_s=50_000_000) as bucket:
        bucket.options, bucket.address      # for a mount
        bucket.counts()                     # what was requested, and over how many connections at once

It runs in a process of its own. Objects exist only as names and sizes: their bytes are parts of one pattern in memory,
which the kernel sends. So it serves terabytes, or a million files, from a small machine. It is read-only, and takes
any credentials.
"""

from __future__ import annotations

import hashlib
import json
import os
import socket
import struct
import subprocess
import sys
import threading
import time
import urllib.request
from bisect import bisect_left, bisect_right
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from functools import cache
from itertools import islice
from pathlib import Path
from urllib.parse import parse_qsl, unquote, urlsplit
from xml.sax.saxutils import escape
from zlib import crc32

import msgspec
from msgspec import Struct

from pyalluxio.runtime import system_calls

BUCKET = "generated"
COUNTS_PATH = "/-counts"
PATTERN_BYTES = 16 << 20
PIECE_S = 0.01  # what a connection may send at once, in seconds of its speed
LISTED_MAX = 1000
START_TIMEOUT_S = 30.0
IDLE_TIMEOUT_S = 60
CHANGED = "Thu, 01 Jan 2026 00:00:00 GMT"


class Folder(Struct, frozen=True):
    """Objects `name/dNNN/fNNNNNN` of one size, `per_directory` in each `dNNN`.

    archived_count  so many of them, the first ones, cannot be read, as if they were in an archive
    has_md5s        their ETags are their MD5s, which are computed at the start; otherwise they only look like them
    """

    name: str
    count: int
    size_bytes: int
    archived_count: int = 0
    per_directory: int = 1000
    has_md5s: bool = False

    def names(self) -> Iterator[str]:
        for number in range(self.count):
            yield f"{self.name}/d{number // self.per_directory:03}/f{number:06}"


class Counts(Struct):
    """What clients have requested.

    sending      objects that are being sent
    sending_max  the highest number of them at the same time, each over a connection of its own
    busy_s       how long connections were sending, added up
    span_s       from the begin of the first object to the end of the last one
    """

    reads: int = 0
    heads: int = 0
    missed_heads: int = 0  # for keys without an object, such as those of folders
    missed_reads: int = 0
    listings: int = 0
    sent_bytes: int = 0
    sending: int = 0
    sending_max: int = 0
    busy_s: float = 0.0
    span_s: float = 0.0


def content(key: str, size_bytes: int) -> bytes:
    """Return the bytes of an object."""
    begin = crc32(key.encode()) % PATTERN_BYTES
    pattern = _pattern()
    whole = pattern * (-(-(begin + size_bytes) // PATTERN_BYTES))
    return whole[begin : begin + size_bytes]


@cache
def _pattern() -> bytes:
    import random

    return random.Random(1).randbytes(PATTERN_BYTES)


class GeneratedBucket:
    """A running service; `address` and `options` are what a mount needs."""

    address = f"s3://{BUCKET}"

    def __init__(self, endpoint: str, pid: int) -> None:
        self.endpoint = endpoint
        self.pid = pid

    @property
    def options(self) -> dict[str, str]:
        return {
            "alluxio.underfs.s3.endpoint": self.endpoint,
            "alluxio.underfs.s3.inherit.acl": "false",
            "s3a.accessKeyId": "reader",
            "s3a.secretKey": "any",
        }

    def counts(self, *, restart: bool = False) -> Counts:
        """Return the counts; `restart` sets them to 0 afterwards."""
        address = f"{self.endpoint}{COUNTS_PATH}{'?restart=1' if restart else ''}"
        with urllib.request.urlopen(address, timeout=START_TIMEOUT_S) as reply:
            return msgspec.json.decode(reply.read(), type=Counts)


@contextmanager
def generated_bucket(
    folders: Sequence[Folder], bytes_per_s: int = 0, first_byte_s: float = 0, listing_s: float = 0
) -> Iterator[GeneratedBucket]:
    """Run the service on a free port of 127.0.0.1.

    bytes_per_s  the speed of each connection; 0: unlimited
    first_byte_s  the wait before each reply about an object
    listing_s  the wait before each page of a listing
    """
    rows = [list(msgspec.structs.astuple(each)) for each in folders]
    arguments = json.dumps([bytes_per_s, first_byte_s, listing_s, rows])
    root = Path(__file__).resolve().parents[3]
    process = subprocess.Popen(
        [sys.executable, "-m", "tests.support.storage.generated_bucket", arguments], cwd=root, stdout=subprocess.PIPE
    )
    try:
        assert process.stdout is not None
        port = int(process.stdout.readline())
        yield GeneratedBucket(f"http://127.0.0.1:{port}", process.pid)
    finally:
        process.kill()
        process.wait(START_TIMEOUT_S)


class _Service:
    """The objects, sorted by key, and one thread for each connection."""

    def __init__(self, folders: Sequence[Folder], bytes_per_s: int, first_byte_s: float, listing_s: float) -> None:
        self._first_byte_s = first_byte_s
        self._listing_s = listing_s
        sizes = [(key, folder.size_bytes) for folder in folders for key in folder.names()]
        sizes.sort()
        self._keys = [key for key, _ in sizes]
        self._sizes = dict(sizes)
        self._archived = {key for folder in folders for key in islice(folder.names(), folder.archived_count)}
        self._md5s = {
            key: hashlib.md5(content(key, folder.size_bytes), usedforsecurity=False).hexdigest()
            for folder in folders
            if folder.has_md5s
            for key in folder.names()
        }
        self._bytes_per_s = bytes_per_s
        self._counts = Counts()
        self._first_s: float | None = None
        self._lock = threading.Lock()
        self._never = threading.Event()
        self._pattern = system_calls.memfd_create("pattern")
        os.write(self._pattern, _pattern())

    def serve(self, client: socket.socket) -> None:
        """Answer the requests of one connection until it ends."""
        # Not `settimeout`: that would make `sendfile` return without sending.
        for option in (socket.SO_RCVTIMEO, socket.SO_SNDTIMEO):
            client.setsockopt(socket.SOL_SOCKET, option, struct.pack("ll", IDLE_TIMEOUT_S, 0))
        client.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        received = b""
        with client, suppress(OSError):
            while True:
                while b"\r\n\r\n" not in received:
                    more = client.recv(1 << 16)
                    if not more:
                        return
                    received += more
                head, _, received = received.partition(b"\r\n\r\n")
                first, *lines = head.decode("latin-1").split("\r\n")
                method, target, _ = first.split(" ")
                headers = {name.lower(): value.strip() for name, _, value in (line.partition(":") for line in lines)}
                self._answer(client, method, target, headers.get("range", ""))

    def _answer(self, client: socket.socket, method: str, target: str, wanted: str) -> None:
        parts = urlsplit(target)
        query = dict(parse_qsl(parts.query, keep_blank_values=True))
        if parts.path == COUNTS_PATH:
            self._reply(client, 200, self._read_counts(restart="restart" in query), "application/json")
            return
        key = unquote(parts.path).removeprefix(f"/{BUCKET}").lstrip("/")
        if method not in ("GET", "HEAD"):
            self._refuse(client, 405, "MethodNotAllowed", method)
        elif not key and method == "HEAD":
            self._reply(client, 200, b"")
        elif not key:
            self._never.wait(self._listing_s)
            self._reply(client, 200, self._listing(query))
        elif key not in self._sizes:
            with self._lock:
                self._counts.missed_heads += method == "HEAD"
                self._counts.missed_reads += method == "GET"
            self._refuse(client, 404, "NoSuchKey", method)
        elif "tagging" in query:
            self._reply(client, 200, b"<Tagging><TagSet/></Tagging>")
        elif key in self._archived and method == "GET":
            self._refuse(client, 403, "InvalidObjectState", method)
        else:
            self._object(client, method, key, wanted)

    def _read_counts(self, *, restart: bool) -> bytes:
        with self._lock:
            answer = msgspec.json.encode(self._counts)
            if restart:
                self._counts = Counts(sending=self._counts.sending, sending_max=self._counts.sending)
                self._first_s = None
            return answer

    def _refuse(self, client: socket.socket, status: int, code: str, method: str) -> None:
        text = f"<Error><Code>{code}</Code><Message>{code}</Message></Error>"
        self._reply(client, status, b"" if method == "HEAD" else text.encode())

    def _reply(self, client: socket.socket, status: int, body: bytes, kind: str = "application/xml") -> None:
        head = f"HTTP/1.1 {status} -\r\nContent-Type: {kind}\r\nContent-Length: {len(body)}\r\n\r\n"
        client.sendall(head.encode() + body)

    # --- listings ------------------------------------------------------------------------------------------------

    def _listing(self, query: dict[str, str]) -> bytes:
        prefix, delimiter = query.get("prefix", ""), query.get("delimiter", "")
        after = query.get("continuation-token") or query.get("start-after") or query.get("marker") or ""
        limit = min(LISTED_MAX, int(query.get("max-keys", LISTED_MAX)))
        with self._lock:
            self._counts.listings += 1
        # A common prefix as the last entry stands for all keys below it.
        position = bisect_right(self._keys, after + "\U0010ffff" if after.endswith("/") else after)
        position = max(position, bisect_left(self._keys, prefix))
        found: list[str] = []
        last = ""
        while len(found) < limit and position < len(self._keys) and self._keys[position].startswith(prefix):
            key = self._keys[position]
            end = key.find(delimiter, len(prefix)) if delimiter else -1
            if end >= 0:
                last = key[: end + 1]
                found.append(f"<CommonPrefixes><Prefix>{escape(last)}</Prefix></CommonPrefixes>")
                position = bisect_right(self._keys, last + "\U0010ffff")
            else:
                last = key
                found.append(
                    f"<Contents><Key>{escape(key)}</Key><Size>{self._sizes[key]}</Size><ETag>{self._tag(key)}</ETag>"
                    "<LastModified>2026-01-01T00:00:00.000Z</LastModified></Contents>"
                )
                position += 1
        is_cut = position < len(self._keys) and self._keys[position].startswith(prefix)
        rest = f"<NextContinuationToken>{escape(last)}</NextContinuationToken>" if is_cut else ""
        return (
            '<?xml version="1.0" encoding="UTF-8"?>\n'
            f"<ListBucketResult><Name>{BUCKET}</Name><Prefix>{escape(prefix)}</Prefix><KeyCount>{len(found)}</KeyCount>"
            f"<MaxKeys>{limit}</MaxKeys><IsTruncated>{str(is_cut).lower()}</IsTruncated>{rest}{''.join(found)}"
            "</ListBucketResult>"
        ).encode()

    # --- objects -------------------------------------------------------------------------------------------------

    def _tag(self, key: str) -> str:
        return '"' + (self._md5s.get(key) or f"{crc32(key.encode()):032x}") + '"'

    def _object(self, client: socket.socket, method: str, key: str, wanted: str) -> None:
        self._never.wait(self._first_byte_s)
        size = self._sizes[key]
        begin, end = 0, size
        if wanted:
            first, _, last = wanted.removeprefix("bytes=").partition("-")
            begin, end = int(first), min(size, int(last) + 1) if last else size
            if begin >= size:
                self._refuse(client, 416, "InvalidRange", method)
                return
        head = [
            f"HTTP/1.1 {206 if wanted else 200} -",
            f"Content-Length: {end - begin}",
            f"ETag: {self._tag(key)}",
            f"Last-Modified: {CHANGED}",
            "Accept-Ranges: bytes",
        ]
        if wanted:
            head.append(f"Content-Range: bytes {begin}-{end - 1}/{size}")
        client.sendall("\r\n".join([*head, "", ""]).encode())
        if method == "HEAD":
            with self._lock:
                self._counts.heads += 1
            return
        began_s = time.monotonic()
        with self._lock:
            self._first_s = self._first_s or began_s
            self._counts.reads += 1
            self._counts.sending += 1
            self._counts.sending_max = max(self._counts.sending_max, self._counts.sending)
        sent = 0
        try:
            for piece in self._send(client, crc32(key.encode()) + begin, end - begin):
                sent += piece
        finally:
            with self._lock:
                self._counts.sending -= 1
                self._counts.sent_bytes += sent
                self._counts.busy_s += time.monotonic() - began_s
                self._counts.span_s = time.monotonic() - (self._first_s or began_s)

    def _send(self, client: socket.socket, position: int, rest: int) -> Iterator[int]:
        """Send a part of the pattern no faster than a connection may, and yield the size of each piece."""
        piece_max = int(self._bytes_per_s * PIECE_S) if self._bytes_per_s else PATTERN_BYTES
        due_s = time.monotonic()
        while rest:
            begin = position % PATTERN_BYTES
            piece = os.sendfile(
                client.fileno(), self._pattern, begin, min(rest, max(1, piece_max), PATTERN_BYTES - begin)
            )
            if not piece:
                raise ConnectionError("the client has ended the connection")
            position += piece
            rest -= piece
            yield piece
            if self._bytes_per_s:
                due_s += piece / self._bytes_per_s
                self._never.wait(max(0.0, due_s - time.monotonic()))  # the time that the line takes


def main() -> None:
    bytes_per_s, first_byte_s, listing_s, folders = json.loads(sys.argv[1])
    service = _Service([Folder(*each) for each in folders], bytes_per_s, first_byte_s, listing_s)
    with socket.create_server(("127.0.0.1", 0), backlog=256) as listener:
        print(listener.getsockname()[1], flush=True)
        while True:
            client, _ = listener.accept()
            threading.Thread(target=service.serve, args=(client,), daemon=True).start()


if __name__ == "__main__":
    main()
