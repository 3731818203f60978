"""The user's program in the benchmark `jobs`. It runs on a host of the standard site, and uses only public names.

    python -m job_program python /data | s3 URL | folder PATH

Its standard input is a connection. Each request names one of `WORK` and its files, and the reply has the seconds, and a
small result that depends on the bytes.
"""

from __future__ import annotations

import io
import os
import sys
import time
import zlib
from collections.abc import Callable, Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from multiprocessing.connection import Connection
from pathlib import Path
from typing import Any, NamedTuple

import boto3
import fsspec
import pandas
import safetensors.numpy
from botocore.config import Config
from obstore.store import S3Store
from pyarrow.fs import S3FileSystem

from pyalluxio import FileSystem

BUCKET, QUERIED = "data", ["group", "c7", "c19", "c33"]
FILE_THREADS, SHARD_THREADS, PIECE_BYTES = 16, 4, 1 << 20


class Libraries(NamedTuple):
    """The library that a program would choose for each kind of file. Names are keys of the bucket."""

    read: Callable[[str], Any]
    stream: Callable[[str], Iterable[Any]]
    table: Callable[[str], pandas.DataFrame]
    tensors: Callable[[str], dict[str, Any]]
    write: Callable[[str, bytes], object]
    write_large: Callable[[str, bytes], object]


def python(top: str) -> Libraries:
    fs, for_pandas = FileSystem(), fsspec.filesystem("alluxio")

    def write(name: str, content: bytes) -> None:
        fs.write_bytes(f"{top}/{name}", content, recursive=True)

    return Libraries(
        lambda name: fs.read_bytes(f"{top}/{name}"),
        lambda name: pieces_of(fs.open_file(f"{top}/{name}")),
        lambda name: pandas.read_parquet(f"{top}/{name}", columns=QUERIED, filesystem=for_pandas),
        lambda name: safetensors.numpy.load(fs.read_bytes(f"{top}/{name}")),
        write,
        write,
    )


def s3(url: str) -> Libraries:
    os.environ["AWS_ENDPOINT_URL"] = url
    store = S3Store(BUCKET, client_options={"allow_http": True, "timeout": "10m"})
    arrow = S3FileSystem(endpoint_override=url, region=os.environ["AWS_REGION"])
    # Under HTTPS, boto3 would send its checksums as trailers, which the bucket does not decode.
    transfers = boto3.client("s3", config=Config(request_checksum_calculation="when_required"))

    def tensors(name: str) -> dict[str, Any]:
        transfers.download_fileobj(BUCKET, name, buffer := io.BytesIO())
        return safetensors.numpy.load(buffer.getvalue())

    return Libraries(
        lambda name: store.get(name).bytes(),
        lambda name: store.get(name).stream(PIECE_BYTES),
        lambda name: pandas.read_parquet(f"{BUCKET}/{name}", columns=QUERIED, filesystem=arrow),
        tensors,
        store.put,
        lambda name, content: transfers.upload_fileobj(io.BytesIO(content), BUCKET, name),
    )


def folder(top: str) -> Libraries:
    os.chdir(top)

    def write(name: str, content: bytes) -> None:
        Path(name).parent.mkdir(parents=True, exist_ok=True)
        Path(name).write_bytes(content)

    return Libraries(
        lambda name: Path(name).read_bytes(),
        lambda name: pieces_of(Path(name).open("rb")),
        lambda name: pandas.read_parquet(name, columns=QUERIED),
        safetensors.numpy.load_file,  # which maps the file
        write,
        write,
    )


def pieces_of(file: Any) -> Iterator[bytes]:
    with file:
        while piece := file.read(PIECE_BYTES):
            yield piece


def read_files(use: Libraries, names: list[str]) -> object:
    with ThreadPoolExecutor(FILE_THREADS) as threads:
        return sum(threads.map(lambda name: zlib.crc32(use.read(name)), names))


def stream_shards(use: Libraries, names: list[str]) -> object:
    def checksum(name: str) -> int:
        crc = 0
        for piece in use.stream(name):
            crc = zlib.crc32(piece, crc)
        return crc

    with ThreadPoolExecutor(SHARD_THREADS) as threads:
        return sum(threads.map(checksum, names))


def query(use: Libraries, names: list[str]) -> object:
    return use.table(names[0].rpartition("/")[0]).groupby("group").sum().to_dict()


def load_model(use: Libraries, names: list[str]) -> object:
    shards = [use.tensors(name) for name in sorted(names)]
    return {name: tensor[::1024].sum() for shard in shards for name, tensor in shard.items()}


def write_files(use: Libraries, files: dict[str, bytes]) -> None:
    with ThreadPoolExecutor(FILE_THREADS) as threads:
        list(threads.map(use.write, files, files.values()))


def save_model(use: Libraries, files: dict[str, bytes]) -> None:
    for name, content in files.items():
        use.write_large(name, content)


def drop_mounted_pages(use: Libraries, names: list[str]) -> None:
    """Drop files from the page cache. Only the user of a mount can open them."""
    for name in names:
        with Path(name).open("rb") as file:
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)


LIBRARIES = {each.__name__: each for each in (python, s3, folder)}
WRITES = write_files, save_model
WORK = {each.__name__: each for each in (read_files, stream_shards, query, load_model, *WRITES, drop_mounted_pages)}


def serve(parent: Connection, use: Libraries) -> None:
    """Confirm each request, and wait for the sign to begin, so that the transfer of a model is not measured."""
    while True:
        work, files = parent.recv()
        parent.send("ready")
        parent.recv()
        began_s = time.perf_counter()
        result = WORK[work](use, files)
        parent.send((time.perf_counter() - began_s, result))


if __name__ == "__main__":
    with suppress(EOFError, KeyboardInterrupt):
        serve(Connection(os.dup(sys.stdin.fileno())), LIBRARIES[sys.argv[1]](sys.argv[2]))
