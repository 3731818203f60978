"""The bucket of all benchmarks: a distant S3 service in memory, which counts its requests and bytes.

It answers after 30 ms, and a connection carries 50 MB/s in each direction; a copy takes as long as a download. It takes
any bucket name and any credentials. A full emulator needs more CPU time for a request than a cache does, and so would
hide the differences between caches.

Hashing and keeping a large upload still takes as much CPU time as sending it. For loads that need the cores themselves,
the bucket can keep only the lengths and CRC32Cs of large parts; such objects cannot be read or copied.
"""

from __future__ import annotations

import asyncio
import base64
import bisect
import contextlib
import functools
import hashlib
import itertools
import re
import socket
import ssl
import time
from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from multiprocessing.connection import Connection
from pathlib import Path
from random import Random
from typing import Any, NamedTuple
from urllib.parse import parse_qsl, quote, unquote, urlsplit
from xml.sax.saxutils import escape, unescape

import uvloop
from tests.support.certificates import Files

from pyalluxio.processes.freed_memory import keep_freed_memory
from pyalluxio.wire.blocks.checksums import crc32c

BUCKET, REGION, KEY_ID, SECRET = "data", "us-east-1", "root", "secret-of-the-bench"
DELAY_S, CONNECTION_BYTES_PER_S, STEP_BYTES, PAGE_KEYS = 0.03, 50e6, 256 << 10, 1000
QUIET_S, SETTLING_STEPS_MAX = 0.5, 600
PATTERN_BYTES = 4 << 20
CHANGED_IN_LISTINGS, CHANGED_IN_HEADERS = "2026-01-01T00:00:00.000Z", "Thu, 01 Jan 2026 00:00:00 GMT"
COMPUTED_TOP, FOLDER_KEYS = "imagenet/train", 1000
# Amazon repeats these when an upload begins. Without them, writers fall back to MD5, which is much slower.
CHECKSUM_HEADERS = ("x-amz-checksum-algorithm", "x-amz-checksum-type")
AFTER_ALL = "\U0010ffff"

Fields = dict[str, str]


def computed_key(number: int) -> str:
    """Return a key like those of ImageNet; they sort as their numbers do."""
    folder = f"n{number // FOLDER_KEYS:08}"
    return f"{COMPUTED_TOP}/{folder}/{folder}_{number % FOLDER_KEYS:04}.JPEG"


def computed_tag(key: str) -> str:
    return hashlib.md5(key.encode()).hexdigest()


def seeded_content(seed: int, size_bytes: int) -> bytes:
    """Return random bytes. They repeat after an odd length, so that no two parts or blocks are equal."""
    pattern = Random(seed).randbytes(min(size_bytes, PATTERN_BYTES - 1))
    count, rest_bytes = divmod(size_bytes, len(pattern))
    return b"".join([*[pattern] * count, pattern[:rest_bytes]])


class Bucket:
    """The running service. These methods reach it without delay, and are not counted."""

    def __init__(self, endpoint: str, ask: Callable[[object], Any], pid: int) -> None:
        self.endpoint, self._ask, self.pid = endpoint, ask, pid
        self.options = {"alluxio.underfs.s3.endpoint": endpoint, "s3a.accessKeyId": KEY_ID, "s3a.secretKey": SECRET}

    def add_files(self, folder: Path, prefix: str) -> None:
        """Create an object for each file below a folder. Further prefixes for the same folder take no memory."""
        self._ask(("add_files", folder, prefix))

    def generate(self, keys: Sequence[str], size_bytes: int) -> None:
        """Create or replace objects. They are views of one random pattern, so they may exceed the memory."""
        self._ask(("generate", keys, size_bytes))

    def fill(self, seeds: Mapping[str, int], size_bytes: int) -> None:
        """Create objects with the `seeded_content` of their keys' seeds, and with its MD5, which readers check."""
        self._ask(("fill", seeds, size_bytes))

    def checksums(self, keys: Sequence[str]) -> dict[str, list[tuple[int, int]]]:
        """Return the lengths and CRC32Cs of consecutive pieces of each object."""
        return self._ask(("checksums", keys))

    def compute(self, count: int, size_bytes: int) -> None:
        """Replace all objects by read-only ones of zeros with a `computed_key`, which take no memory."""
        self._ask(("compute", count, size_bytes))

    def set_delays(self, object_s: float, listing_s: float) -> None:
        self._ask(("set_delays", object_s, listing_s))

    def sizes(self) -> dict[str, int]:
        return self._ask(("sizes",))

    def counts(self) -> Counter[str]:
        """Return the counts since the last call.

        requests      of all kinds
        reads, bytes  the GETs of objects, and what they have sent
        connections   the most of these GETs at one time
        span_s        from the start of the first one to the end of the last
        """
        return self._ask(("take_counts",))

    def settled_counts(self) -> Counter[str]:
        """Return requests, reads and bytes since the last call, once nothing is fetched in the background any more."""
        total = self.counts()
        for _ in range(SETTLING_STEPS_MAX):
            time.sleep(QUIET_S)
            if not (more := self.counts()):
                return total
            total += more
        raise TimeoutError(f"The bucket still gets requests {QUIET_S * SETTLING_STEPS_MAX:.0f} s after the load.")


def serve(
    parent: Connection,
    folder: Path,
    keeps_uploads: bool,
    listener: socket.socket | None = None,
    tls: Files | None = None,
) -> None:
    """Serve a copy of a folder's files until the parent ends, by default with plain HTTP on the loopback."""
    listener, context = listener or socket.create_server(("127.0.0.1", 0)), None
    listener.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)  # asyncio sets it only on sockets of its own making
    if tls:
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(tls.certificate, tls.key)

    async def run() -> None:
        service = _Service(folder, keeps_uploads)
        server = await asyncio.start_server(
            service.converse, sock=listener, ssl=context, backlog=1024, limit=STEP_BYTES
        )
        host, port = server.sockets[0].getsockname()
        parent.send(f"{'https' if tls else 'http'}://{host}:{port}")
        while True:
            name, *arguments = await asyncio.to_thread(parent.recv)
            parent.send(getattr(service, name)(*arguments))

    keep_freed_memory()
    with contextlib.suppress(EOFError, KeyboardInterrupt):
        (uvloop if tls else asyncio).run(run())  # asyncio's TLS logs errors for connections that a client drops


@dataclass
class _Dropped:
    """What is left of content that was not kept: the length and the CRC32C of each part."""

    parts: list[tuple[int, int]]

    def __len__(self) -> int:
        return sum(length for length, _ in self.parts)


Content = bytes | memoryview | _Dropped
Reply = tuple[int, Fields, Content]


class _Object(NamedTuple):
    content: Content
    tag: str
    metadata: Fields


class _ComputedKeys(Sequence[str]):
    def __init__(self, count: int) -> None:
        self._numbers = range(count)

    def __len__(self) -> int:
        return len(self._numbers)

    def __getitem__(self, index: Any) -> Any:
        return computed_key(self._numbers[index])


class _ComputedObjects:
    """As much of a dictionary as reads and listings need."""

    def __init__(self, count: int, size_bytes: int) -> None:
        self._count, self._content = count, bytes(size_bytes)

    def __contains__(self, key: str) -> bool:
        digits = re.search(r"(\d+)_(\d+)\.", key)
        number = int(digits[1]) * FOLDER_KEYS + int(digits[2]) if digits else self._count
        return number < self._count and computed_key(number) == key

    def __getitem__(self, key: str) -> _Object:
        return _Object(self._content, f'"{computed_tag(key)}"', {})


class _Refusal(Exception):
    """Has the status and the code of an S3 error."""


class _Service:
    def __init__(self, folder: Path, keeps_uploads: bool) -> None:
        self._keeps_uploads = keeps_uploads
        self._objects: dict[str, _Object] = {}
        self.add_files(folder, "")
        self._uploads: dict[str, tuple[Fields, dict[int, _Object]]] = {}  # metadata, and parts by number
        self._numbers = itertools.count(1)
        self._object_s = self._listing_s = DELAY_S
        self._counts: Counter[str] = Counter()
        self._sending, self._first_read_s = 0, 0.0

    def add_files(self, folder: Path, prefix: str) -> None:
        self._objects |= {prefix + name: each for name, each in _objects_in(folder).items()}
        self._keys = sorted(self._objects)

    def generate(self, keys: Sequence[str], size_bytes: int) -> None:
        pattern = memoryview(Random(1).randbytes(PATTERN_BYTES) * (size_bytes // PATTERN_BYTES + 2))
        for key, number in zip(keys, self._numbers, strict=False):
            self._objects[key] = _Object(pattern[number % PATTERN_BYTES :][:size_bytes], f'"{number:032x}"', {})
        self._keys = sorted(self._objects)

    def fill(self, seeds: Mapping[str, int], size_bytes: int) -> None:
        for key, seed in seeds.items():
            content = seeded_content(seed, size_bytes)
            self._store(key, _Object(content, _tag(content), {}), {})

    def checksums(self, keys: Sequence[str]) -> dict[str, list[tuple[int, int]]]:
        return {key: _checksums(self._objects[key].content) for key in keys}

    def compute(self, count: int, size_bytes: int) -> None:
        self._keys, self._objects = _ComputedKeys(count), _ComputedObjects(count, size_bytes)

    def set_delays(self, object_s: float, listing_s: float) -> None:
        self._object_s, self._listing_s = object_s, listing_s

    def sizes(self) -> dict[str, int]:
        return {key: len(each.content) for key, each in self._objects.items()}

    def delete(self, keys: Sequence[str]) -> None:
        for key in keys:
            if self._objects.pop(key, None):
                del self._keys[bisect.bisect_left(self._keys, key)]

    def take_counts(self) -> Counter[str]:
        counts, self._counts = self._counts, Counter()
        return counts

    async def converse(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with contextlib.suppress(asyncio.IncompleteReadError, OSError), contextlib.closing(writer):
            while head := (await reader.readuntil(b"\r\n\r\n")).decode():
                method, target, _ = head.split(" ", 2)
                headers = {name.lower(): value for name, value in re.findall(r"\n([^:\r]+): *([^\r]*)", head)}
                url, sent, began_s = urlsplit(target), b"", time.monotonic()
                key, query = _key_in(url.path), dict(parse_qsl(url.query, keep_blank_values=True))
                self._counts["requests"] += 1
                if "expect" in headers:
                    writer.write(b"HTTP/1.1 100 Continue\r\n\r\n")
                if length_bytes := int(headers.get("content-length", 0)):
                    is_kept = self._keeps_uploads or method != "PUT" or length_bytes <= STEP_BYTES
                    sent = await (reader.readexactly(length_bytes) if is_kept else _drop(reader, length_bytes))
                early_s = max(0, began_s + length_bytes / CONNECTION_BYTES_PER_S - time.monotonic())
                await asyncio.sleep(early_s + (self._object_s if key else self._listing_s))
                try:
                    status, fields, body = await self._answer(method, key, query, headers, sent)
                except _Refusal as refusal:
                    status, fields, body = _document("Error", status=refusal.args[0], Code=refusal.args[1])
                lines = [f"{name}: {value}" for name, value in {**fields, "Content-Length": len(body)}.items()]
                writer.write("\r\n".join([f"HTTP/1.1 {status} S3", *lines, "", ""]).encode())
                if method == "GET" and "ETag" in fields:
                    await self._send_object(writer, body)
                elif method != "HEAD":
                    writer.write(body)

    async def _send_object(self, writer: asyncio.StreamWriter, body: bytes | memoryview) -> None:
        began_s = time.monotonic()
        if not self._counts["reads"]:
            self._first_read_s = began_s
        self._sending += 1
        self._counts["reads"] += 1
        self._counts["connections"] = max(self._counts["connections"], self._sending)
        try:
            for offset in range(0, len(body), STEP_BYTES):
                if (early_s := began_s + offset / CONNECTION_BYTES_PER_S - time.monotonic()) > 0:
                    await asyncio.sleep(early_s)
                writer.write(step := body[offset : offset + STEP_BYTES])
                await writer.drain()
                self._counts["bytes"] += len(step)
        finally:
            self._sending -= 1
            self._counts["span_s"] = time.monotonic() - self._first_read_s

    async def _answer(self, method: str, key: str, query: Fields, headers: Fields, sent: Content) -> Reply:
        upload = query.get("uploadId")
        if upload is not None and upload not in self._uploads:
            raise _Refusal(404, "NoSuchUpload")
        match method:
            case "GET" | "HEAD" if query.keys() & {"acl", "location", "uploads", "uploadId"}:
                raise _Refusal(403, "AccessDenied")
            case "GET" if "tagging" in query:
                return _document("Tagging", "<TagSet/>")
            case "GET" if key and isinstance(self._object(key).content, _Dropped):
                raise _Refusal(403, "InvalidObjectState")
            case "GET" | "HEAD":
                return self._get(key, headers) if key else self._list(query)
            case "PUT" if key:
                return await self._put(key, query, headers, sent)
            case "POST" if "delete" in query:
                self.delete([unescape(each) for each in re.findall("<Key>(.*?)</Key>", sent.decode())])
                return _document("DeleteResult")
            case "POST" if "uploads" in query:
                self._uploads[upload := str(next(self._numbers))] = _metadata_in(headers), {}
                status, fields, body = _document("InitiateMultipartUploadResult", UploadId=upload)
                return status, fields | {name: headers[name] for name in CHECKSUM_HEADERS if name in headers}, body
            case "POST" if upload:
                return self._complete(key, upload, headers)
            case "DELETE" if upload:
                del self._uploads[upload]
                return 204, {}, b""
            case "DELETE":
                self._check_conditions(key, headers)
                self.delete([key])
                return 204, {}, b""
        raise _Refusal(501, "NotImplemented")

    def _get(self, key: str, headers: Fields) -> Reply:
        content, tag, metadata = self._object(key)
        self._check_conditions(key, headers)
        fields = {"ETag": tag, "Last-Modified": CHANGED_IN_HEADERS, **metadata}
        if isinstance(content, _Dropped):
            return 200, fields, content
        if "range" not in headers:
            return 200, fields, memoryview(content)
        start, stop = _span(headers["range"], len(content))
        fields["Content-Range"] = f"bytes {start}-{stop - 1}/{len(content)}"
        return 206, fields, memoryview(content)[start:stop]

    async def _put(self, key: str, query: Fields, headers: Fields, content: Content) -> Reply:
        metadata, upload = _metadata_in(headers), self._uploads.get(query.get("uploadId", ""))
        if source := _key_in(headers.get("x-amz-copy-source", "")):
            content, _, inherited = self._object(source)
            if isinstance(content, _Dropped):
                raise _Refusal(403, "InvalidObjectState")
            metadata = metadata if headers.get("x-amz-metadata-directive") == "REPLACE" else inherited
            if part := headers.get("x-amz-copy-source-range"):
                content = content[slice(*_span(part, len(content)))]
        if isinstance(content, _Dropped):
            named = base64.b64decode(headers.get("content-md5", "")).hex()
            tag = f'"{named}"' if named else _tag(repr(content).encode())
        elif len(content) <= STEP_BYTES and not source:
            tag = _tag(content)
        else:
            tag, _ = await asyncio.gather(asyncio.to_thread(_tag, content), _transfer(len(content) if source else 0))
        if upload:
            upload[1][int(query["partNumber"])] = _Object(content, tag, {})
        else:
            self._store(key, _Object(content, tag, metadata), headers)
        if source:
            kind = "CopyPartResult" if upload else "CopyObjectResult"
            return _document(kind, ETag=tag, LastModified=CHANGED_IN_LISTINGS)
        return 200, {"ETag": tag}, b""

    def _complete(self, key: str, upload: str, headers: Fields) -> Reply:
        metadata, by_number = self._uploads[upload]
        parts = [by_number[number] for number in sorted(by_number)]
        tag = _tag(b"".join(bytes.fromhex(part.tag.strip('"')) for part in parts), f"-{len(parts)}")
        if self._keeps_uploads:
            content: Content = b"".join(part.content for part in parts)
        else:
            content = _Dropped([each for part in parts for each in _checksums(part.content)])
        self._store(key, _Object(content, tag, metadata), headers)
        del self._uploads[upload]
        return _document("CompleteMultipartUploadResult", ETag=tag)

    def _object(self, key: str) -> _Object:
        if key not in self._objects:
            raise _Refusal(404, "NoSuchKey")
        return self._objects[key]

    def _check_conditions(self, key: str, headers: Fields) -> None:
        is_other = "if-match" in headers and headers["if-match"].strip('"') != self._object(key).tag.strip('"')
        if is_other or (headers.get("if-none-match") == "*" and key in self._objects):
            raise _Refusal(412, "PreconditionFailed")

    def _store(self, key: str, new: _Object, headers: Fields) -> None:
        self._check_conditions(key, headers)
        if key not in self._objects:
            bisect.insort(self._keys, key)
        self._objects[key] = new

    def _list(self, query: Fields) -> Reply:
        keys, prefix, delimiter = self._keys, query.get("prefix", ""), query.get("delimiter")
        position = max(query.get(name, "") for name in ("start-after", "marker"))
        position = bytes.fromhex(query.get("continuation-token", "")).decode() or position
        shown, more = (quote, {"EncodingType": "url"}) if "encoding-type" in query else (escape, {})
        index = max(bisect.bisect_left(keys, prefix), bisect.bisect_right(keys, position))
        end, rows_max = bisect.bisect(keys, prefix + AFTER_ALL), min(int(query.get("max-keys", PAGE_KEYS)), PAGE_KEYS)
        objects, folders = [], []
        while index < end and len(objects) + len(folders) < rows_max:
            key = keys[index]
            if delimiter and (length := key.find(delimiter, len(prefix)) + 1):
                folders.append(f"<CommonPrefixes><Prefix>{shown(key[:length])}</Prefix></CommonPrefixes>")
                index = bisect.bisect(keys, key[:length] + AFTER_ALL)
            else:
                content, tag, _ = self._objects[key]
                objects.append(
                    f"<Contents><Key>{shown(key)}</Key><Size>{len(content)}</Size><ETag>{tag}</ETag><LastModified>"
                    f"{CHANGED_IN_LISTINGS}</LastModified><StorageClass>STANDARD</StorageClass></Contents>"
                )
                index += 1
        if index < end:
            more["NextContinuationToken"] = keys[index - 1].encode().hex()
        rows = [*objects, *folders]
        return _document("ListBucketResult", *rows, KeyCount=len(rows), IsTruncated=str(index < end).lower(), **more)


@functools.cache
def _objects_in(folder: Path) -> dict[str, _Object]:
    files = {str(file.relative_to(folder)): file.read_bytes() for file in folder.rglob("*") if file.is_file()}
    return {name: _Object(content, _tag(content), {}) for name, content in files.items()}


async def _drop(reader: asyncio.StreamReader, length_bytes: int) -> _Dropped:
    crc, left_bytes = 0, length_bytes
    while left_bytes:
        if not (data := await reader.read(left_bytes)):
            raise ConnectionResetError
        crc, left_bytes = crc32c(data, crc), left_bytes - len(data)
    return _Dropped([(length_bytes, crc)])


def _checksums(content: Content) -> list[tuple[int, int]]:
    return content.parts if isinstance(content, _Dropped) else [(len(content), crc32c(content))]


def _key_in(path: str) -> str:
    return unquote(path).lstrip("/").partition("/")[2]


def _metadata_in(headers: Fields) -> Fields:
    return {name: value for name, value in headers.items() if name.startswith("x-amz-meta-")}


def _span(header: str, length_bytes: int) -> tuple[int, int]:
    """Return the start and the end of a range such as `bytes=0-99`."""
    first, last = header.removeprefix("bytes=").split("-")
    part = slice(int(first), int(last) + 1 if last else None) if first else slice(-int(last), None)
    if not (span := range(length_bytes)[part]):
        raise _Refusal(416, "InvalidRange")
    return span.start, span.stop


def _tag(content: bytes | memoryview, suffix: str = "") -> str:
    return f'"{hashlib.md5(content).hexdigest()}{suffix}"'


def _document(name: str, *children: str, status: int = 200, **values: object) -> Reply:
    inner = "".join([*(f"<{each}>{value}</{each}>" for each, value in values.items()), *children])
    return status, {"Content-Type": "application/xml"}, f"<{name}>{inner}</{name}>".encode()


async def _transfer(length_bytes: int) -> None:
    await asyncio.sleep(length_bytes / CONNECTION_BYTES_PER_S)
