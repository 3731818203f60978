"""Uploads to buckets share one memory limit, however many there are and however slowly their writers write."""

from __future__ import annotations

import asyncio
import random
import threading
import tracemalloc
import zlib
from collections.abc import AsyncIterator, Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any
from urllib.parse import parse_qs, urlsplit

import pytest

from pyalluxio.errors import AlluxioError, ResourceExhausted
from pyalluxio.ufs import registry
from pyalluxio.ufs.gcs import uploads as gcs_uploads
from pyalluxio.ufs.objects import upload_buffer
from pyalluxio.ufs.objects.upload_buffer import UploadMemory
from pyalluxio.ufs.s3.multipart import Cut, PartLimits, S3Writer
from pyalluxio.ufs.s3.settings import ANONYMOUS
from tests.support.waiting import until

KB = 1 << 10
PART_BYTES = 512 * KB
LIMIT_BYTES = 8 * PART_BYTES


class Bucket(ThreadingHTTPServer):
    """Speaks as much of S3 as uploads need, and keeps only the lengths and checksums of parts.

    is_open  while it is not set, parts wait for their replies
    """

    request_queue_size = 128

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), _Request)
        self.parts: dict[str, dict[int, tuple[int, int]]] = {}
        self.complete: set[str] = set()
        self.is_open = threading.Event()
        self.is_open.set()
        self.refuses = False


class _Request(BaseHTTPRequestHandler):
    server: Bucket
    protocol_version = "HTTP/1.1"
    rbufsize = 8 * KB  # this server's memory is counted, too, and Python 3.14 would take 128 KB

    def log_message(self, *arguments: Any) -> None:
        """Log nothing."""

    def answer(self) -> None:
        url, length = urlsplit(self.path), int(self.headers.get("Content-Length", 0))
        key, query = url.path.rpartition("/")[2], parse_qs(url.query, keep_blank_values=True)
        checksum, status, body = 0, 200, b""
        for at in range(0, length, 16 * KB):
            checksum = zlib.crc32(self.rfile.read(min(16 * KB, length - at)), checksum)
        if self.command == "PUT":
            self.server.parts.setdefault(key, {})[int(query.get("partNumber", ["1"])[0])] = (length, checksum)
            self.server.is_open.wait(60)
            status = 403 if self.server.refuses else 200
        if "uploads" in query:
            body = b"<InitiateMultipartUploadResult><UploadId>1</UploadId></InitiateMultipartUploadResult>"
        elif self.command == "POST" or (self.command == "PUT" and not query):
            self.server.complete.add(key)
            if self.command == "POST":
                body = b"<CompleteMultipartUploadResult><ETag>tag</ETag></CompleteMultipartUploadResult>"
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        self.send_header("ETag", '"tag"')
        self.send_header("Last-Modified", self.date_time_string())
        self.end_headers()
        self.wfile.write(body)

    do_PUT = do_POST = do_HEAD = do_DELETE = do_GET = answer  # noqa: N815 - the names that the server calls


@pytest.fixture
def bucket() -> Iterator[Bucket]:
    with Bucket() as server:
        threading.Thread(target=server.serve_forever, args=(0.02,), daemon=True).start()
        yield server
        server.is_open.set()
        server.shutdown()


@pytest.fixture
def memory(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> UploadMemory:
    limited = UploadMemory()
    limited.configure(LIMIT_BYTES, [str(tmp_path)])
    monkeypatch.setattr(upload_buffer, "OF_THIS_PROCESS", limited)
    limits = PartLimits(part_bytes=PART_BYTES, streamed=Cut(PART_BYTES), whole_bytes_max=2 * PART_BYTES)
    monkeypatch.setattr(gcs_uploads, "LIMITS", limits)
    return limited


@pytest.fixture(params=["s3", "gs"])
async def create(request: pytest.FixtureRequest, bucket: Bucket) -> AsyncIterator[Any]:
    """Begins an upload with the writer for S3, or with the one for Google Cloud."""
    options = {
        "alluxio.underfs.s3.endpoint": f"http://127.0.0.1:{bucket.server_port}",
        "alluxio.underfs.s3.endpoint.region": "us-east-1",
        "s3a.accessKeyId": "tester",
        "s3a.secretKey": "secret",
    }
    if request.param == "gs":
        options = {"fs.gs.storage.root.url": options["alluxio.underfs.s3.endpoint"], ANONYMOUS: "true"}
    ufs: Any = registry.open(f"{request.param}://bucket/", options)
    objects = ufs._objects
    await objects._store()

    async def begin(key: str) -> Any:
        if request.param == "s3":
            return S3Writer(objects, key, None, PartLimits(streamed=Cut(PART_BYTES), whole_bytes_max=2 * PART_BYTES))
        return await objects.create(key)

    yield begin
    await ufs.close()


def parts_of(content: memoryview) -> dict[int, tuple[int, int]]:
    size = PART_BYTES if len(content) > 2 * PART_BYTES else 2 * PART_BYTES
    parts = [content[at : at + size] for at in range(0, len(content) or 1, size)]
    return {number: (len(part), zlib.crc32(part)) for number, part in enumerate(parts, 1)}


async def test_many_files_written_in_turns_arrive_whole_within_the_limit(
    create: Any, bucket: Bucket, memory: UploadMemory
) -> None:
    """Each took 70 MB. A limit that made writers wait for each other would stop this program for good."""
    noise = memoryview(random.Random(1).randbytes(6 * PART_BYTES))
    lengths = [0, 1, PART_BYTES - 1, PART_BYTES, 2 * PART_BYTES, 4 * PART_BYTES, *[5 * PART_BYTES - 7] * 10]
    contents = {f"file{number}": noise[number : number + length] for number, length in enumerate(lengths)}
    await (await create("first")).close()  # the libraries load their models
    writers = {key: await create(key) for key in contents}
    tracemalloc.start()
    try:
        for at in range(0, max(lengths), 100 * KB):
            for key, writer in writers.items():
                await writer.write(contents[key][at : at + 100 * KB])
        await asyncio.gather(*(writer.close() for writer in writers.values()))
        assert tracemalloc.get_traced_memory()[1] < 1.5 * LIMIT_BYTES
    finally:
        tracemalloc.stop()
    assert bucket.complete >= contents.keys()
    assert {key: bucket.parts[key] for key in contents} == {key: parts_of(each) for key, each in contents.items()}
    assert (memory.buffered_bytes, memory.loaded_bytes) == (0, 0)


async def test_two_parts_are_sent_at_once_and_count_until_they_have_arrived(
    create: Any, bucket: Bucket, memory: UploadMemory
) -> None:
    """Parts that a library still holds would be outside the limit; and a writer that pauses must give them back."""
    bucket.is_open.clear()
    writer = await create("file")
    await writer.write(bytes(2 * PART_BYTES + 10))
    await until(lambda: len(bucket.parts.get("file", ())) == 2)
    assert memory.buffered_bytes == 2 * PART_BYTES + 10
    bucket.is_open.set()
    await until(lambda: memory.buffered_bytes == 10)
    await writer.abort()
    assert (memory.buffered_bytes, bucket.complete) == (0, set())


async def test_a_refused_part_fails_the_upload_and_frees_its_memory(
    create: Any, bucket: Bucket, memory: UploadMemory
) -> None:
    bucket.refuses = True
    writer = await create("file")
    await writer.write(bytes(3 * PART_BYTES - 1))
    with pytest.raises(AlluxioError):
        await writer.close()
    await writer.abort()
    assert (memory.buffered_bytes, bucket.complete) == (0, set())


async def test_an_unusable_folder_is_named(create: Any, memory: UploadMemory, tmp_path: Path) -> None:
    memory.configure(KB, [str(tmp_path / "missing")])
    writer = await create("file")
    with pytest.raises(ResourceExhausted, match=r"missing instead: No such file.*alluxio\.tmp\.dirs"):
        await writer.write(bytes(KB))
    await writer.abort()


async def test_parts_that_are_kept_for_a_new_start_give_way(memory: UploadMemory) -> None:
    """They are rarely needed, and must neither exceed the limit nor send another upload to the disk."""
    spare, sent, other = upload_buffer.SpareParts(), upload_buffer.UploadBuffer(), upload_buffer.UploadBuffer()
    await sent.write(memoryview(b"part"))
    spare.keep(1, sent)
    await other.write(memoryview(bytes(memory.buffered_bytes_max - 4)))
    assert spare.parts == {1: [b"part"]}
    await other.write(memoryview(b"x"))
    assert (spare.parts, memory.spare_bytes, memory.buffered_bytes) == (None, 0, other.length)


@pytest.mark.parametrize(("parts_of_others", "at_once"), [(0, 16), (24, 7), (40, 2)])
async def test_a_lone_file_gets_many_connections_and_shares_them_with_other_processes(
    create, bucket, memory, parts_of_others, at_once
):
    """Two connections take four times as long as boto3, and sixteen for every file would exceed the memory."""
    memory.configure(64 * PART_BYTES, [])
    counters = memoryview(bytearray(16)).cast("q")
    memory.share(counters, 0)
    counters[1] = parts_of_others * PART_BYTES
    bucket.is_open.clear()
    writer, content = await create("file"), random.Random(1).randbytes(20 * PART_BYTES)
    writing = asyncio.create_task(writer.write(content))
    await until(lambda: len(bucket.parts.get("file", ())) >= at_once)
    assert (len(bucket.parts["file"]), counters[0], writing.done()) == (at_once, (at_once + 1) * PART_BYTES, False)
    bucket.is_open.set()
    await writing
    await writer.close()
    assert (bucket.parts["file"], counters[0]) == (parts_of(memoryview(content)), 0)


async def test_a_buffer_shares_only_chunks_that_cannot_change(memory):
    """Callers fill their buffers again while a part is still on its way."""
    buffer, fixed, reused = upload_buffer.UploadBuffer(), b"a" * 100 * KB, bytearray(b"b" * 100 * KB)
    for chunk in (fixed, reused, b"c", b"d"):
        await buffer.write(memoryview(chunk))
    reused[:] = bytes(len(reused))
    assert buffer.rewound().read(KB).obj is fixed
    assert buffer.rewound().read() == fixed + b"b" * 100 * KB + b"cd"
