"""How long the first and later syncs of a large bucket take, beside boto3 listing the same keys.

    python bench/sync_bucket.py [--objects 1000000] [--changed 1000] [--latency-ms 0] [--without-boto3]
                                [--profile]

A server on loopback has ready pages of a listing, so it limits neither side. One master runs in this process on a real
LMDB; its journal commits in memory. The folders have 1,000 objects each. Prints wall-clock and CPU times (the master's
with the thread that parses the pages), what was journaled, and the size of the process.
"""

from __future__ import annotations

import argparse
import asyncio
import cProfile
import gc
import multiprocessing
import os
import pstats
import re
import sys
import tempfile
import time
from bisect import bisect_left, bisect_right
from multiprocessing.connection import Connection
from pathlib import Path
from typing import Any
from urllib.parse import parse_qs, unquote, urlsplit

ROOT = Path(__file__).resolve().parent.parent
sys.path.insert(0, str(ROOT))

os.environ["AWS_EC2_METADATA_DISABLED"] = "true"

import uvloop  # noqa: E402
from tests.support.master.master_harness import Disk, Harness  # noqa: E402

from pyalluxio.cli.cluster.process_run import GC_THRESHOLD  # noqa: E402
from pyalluxio.master.metastore.store import LmdbStore  # noqa: E402

PAGE = 1000
KEY_ID, SECRET = "bench", "secret-of-bench"
_HEAD = '<?xml version="1.0" encoding="UTF-8"?><ListBucketResult xmlns="http://s3.amazonaws.com/doc/2006-03-01/">'
_HEAD += "<Name>b</Name><MaxKeys>1000</MaxKeys><EncodingType>url</EncodingType>"


class Bucket:
    """Objects whose listing is ready: pages of 1,000 from each multiple of 1,000."""

    def __init__(self, count: int, changed: int = 0) -> None:
        self.keys = [f"data/{number // 1000:05}/part-{number % 1000:05}.parquet" for number in range(count)]
        self.changed = changed
        self.pages = [self.page(start) for start in range(0, count, PAGE)]

    def page(self, start: int) -> bytes:
        end = min(start + PAGE, len(self.keys))
        every = len(self.keys) // self.changed if self.changed else 0
        items = "".join(
            f"<Contents><Key>{key}</Key><LastModified>2024-03-05T10:11:12.000Z</LastModified>"
            f"<ETag>&quot;{number * 7919 + (bool(every) and number % every == 0):032x}&quot;</ETag>"
            "<Size>1048576</Size><StorageClass>STANDARD</StorageClass></Contents>"
            for number, key in enumerate(self.keys[start:end], start)
        )
        is_last = end == len(self.keys)
        token = "" if is_last else f"<NextContinuationToken>{end}</NextContinuationToken>"
        more = f"<IsTruncated>{str(not is_last).lower()}</IsTruncated>{token}"
        return f"{_HEAD}{more}{items}</ListBucketResult>".encode()

    def answer(self, target: str) -> tuple[int, bytes]:
        """Return the status and the body for a request."""
        url = urlsplit(target)
        query = {name: values[0] for name, values in parse_qs(url.query, keep_blank_values=True).items()}
        key = unquote(url.path).removeprefix("/b").strip("/")
        if "location" in query:
            return 200, b'<LocationConstraint xmlns="http://s3.amazonaws.com/doc/2006-03-01/"/>'
        if "acl" in query:
            return 200, b"<AccessControlPolicy><Owner><ID>o</ID></Owner><AccessControlList/></AccessControlPolicy>"
        if key:
            return 404, b""
        prefix = query.get("prefix", "")
        first = self.keys[min(bisect_left(self.keys, prefix), len(self.keys) - 1)]
        if not first.startswith(prefix):
            return 200, f"{_HEAD}<IsTruncated>false</IsTruncated></ListBucketResult>".encode()
        if "continuation-token" in query:
            start = int(query["continuation-token"])
        else:
            start = bisect_right(self.keys, query.get("start-after", ""))
        if start == len(self.keys):
            return 200, f"{_HEAD}<IsTruncated>false</IsTruncated></ListBucketResult>".encode()
        return 200, self.pages[start // PAGE] if start % PAGE == 0 else self.page(start)


def serve(count: int, latency_s: float, pipe: Connection) -> None:
    """Serve a bucket until the other process ends; a number on the pipe makes as many objects look changed."""
    bucket = Bucket(count)

    async def handle(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        while request := await reader.readline():
            method, target, _ = request.decode().split(" ", 2)
            while (await reader.readline()).strip():
                pass
            status, body = bucket.answer(target)
            if latency_s:
                await asyncio.sleep(latency_s)
            head = f"HTTP/1.1 {status} X\r\nContent-Type: application/xml\r\nContent-Length: {len(body)}\r\n\r\n"
            writer.write(head.encode() + (b"" if method == "HEAD" else body))
            await writer.drain()
        writer.close()

    async def run() -> None:
        nonlocal bucket
        server = await asyncio.start_server(handle, "127.0.0.1", 0, limit=1 << 20)
        pipe.send(server.sockets[0].getsockname()[1])
        while (changed := await asyncio.to_thread(pipe.recv)) is not None:
            bucket = Bucket(count, changed)
            pipe.send(True)
        os._exit(0)  # clients still have connections

    asyncio.run(run())


def list_with_boto(port: int) -> int:
    """List all keys as boto3 does: its clients are botocore's."""
    from botocore.session import Session

    client = Session().create_client(
        "s3",
        region_name="us-east-1",
        endpoint_url=f"http://127.0.0.1:{port}",
        aws_access_key_id=KEY_ID,
        aws_secret_access_key=SECRET,
    )
    pages = client.get_paginator("list_objects_v2").paginate(Bucket="b")
    return sum(len(page.get("Contents", ())) for page in pages)


def rss_mb() -> float:
    """Return the memory of this process, without the pages of the metastore's file."""
    found = re.search(r"RssAnon:\s+(\d+)", Path("/proc/self/status").read_text())
    return int(found[1]) / 1024 if found else 0.0


class Log(list[Any]):
    """The journal in memory, which only counts its entries: a real one is on disk."""

    data_bytes = 0

    def append(self, entry: Any) -> None:
        self.data_bytes += len(entry.data)
        super().append(None)


async def sync(cluster: Harness, log: Log, what: str) -> None:
    """Sync everything, in portions, and print what it took."""
    batches, data_bytes = len(log), log.data_bytes
    wall_s, cpu_s = time.perf_counter(), time.process_time()
    cursor: str | None = ""
    files = changes = 0
    peak_mb = rss_mb()
    while cursor is not None:
        portion = await cluster.master.metadata.sync_some("/", cursor)
        cursor, files, changes = portion.cursor, files + portion.file_count, changes + portion.change_count
        peak_mb = max(peak_mb, rss_mb())
    print(
        f"{what}: {time.perf_counter() - wall_s:.1f} s, {time.process_time() - cpu_s:.1f} s of CPU, {files} files, "
        f"{changes} changes, {(log.data_bytes - data_bytes) / 1e6:.1f} MB journaled in {len(log) - batches} batches, "
        f"{peak_mb:.0f} MB at most",
        flush=True,
    )


async def measure(port: int, pipe: Connection, folder: Path, changed: int) -> None:
    disk = Disk(
        LmdbStore(folder),  # type: ignore[arg-type]
        alluxio__master__mount__table__root__ufs="s3://b/data",
        **{
            "alluxio.underfs.s3.endpoint": f"http://127.0.0.1:{port}",
            "s3a.accessKeyId": KEY_ID,
            "s3a.secretKey": SECRET,
        },
    )
    log = disk.log = Log()
    async with disk.master() as cluster:
        print(f"master: {rss_mb():.0f} MB before", flush=True)
        await sync(cluster, log, "first sync")
        await sync(cluster, log, "second sync, without changes")
        pipe.send(changed)
        await asyncio.to_thread(pipe.recv)
        await sync(cluster, log, f"third sync, {changed} objects replaced")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--objects", type=int, default=1_000_000)
    parser.add_argument("--changed", type=int, default=1000)
    parser.add_argument("--latency-ms", type=float, default=0)
    parser.add_argument("--without-boto3", action="store_true")
    parser.add_argument("--profile", action="store_true")
    options = parser.parse_args()
    pipe, theirs = multiprocessing.Pipe()
    server = multiprocessing.get_context("fork").Process(
        target=serve, args=(options.objects, options.latency_ms / 1000, theirs), daemon=True
    )
    server.start()
    port = pipe.recv()
    if not options.without_boto3:
        wall_s, cpu_s = time.perf_counter(), time.process_time()
        count = list_with_boto(port)
        print(f"boto3: {time.perf_counter() - wall_s:.1f} s, {time.process_time() - cpu_s:.1f} s of CPU, {count} keys")
    profile = cProfile.Profile() if options.profile else None
    with tempfile.TemporaryDirectory(prefix="alluxio-bench-") as folder:
        if profile is not None:
            profile.enable()
        gc.freeze()
        gc.set_threshold(*GC_THRESHOLD)
        uvloop.run(measure(port, pipe, Path(folder), options.changed))
        if profile is not None:
            profile.disable()
            pstats.Stats(profile).sort_stats("tottime").print_stats(45)
    pipe.send(None)
    server.join()


if __name__ == "__main__":
    main()
