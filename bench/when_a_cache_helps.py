"""What the cache saves: three jobs read a bucket directly, through an empty cache, and through the cache again.

    python bench/when_a_cache_helps.py [--rounds 3] [--scale 1]

The bucket is 30 ms away, and sends 50 MB/s on each connection. Each round has a new cluster with one worker and default
settings, and each run of a job a new client, which is not on the worker's host. Prints the first table of
docs/performance.md, with the medians of the rounds, and fails if a job's result differs between its runs.

    epoch   16 threads read small files in a shuffled order. Directly: obstore, one request for each file
    query   pandas reads 4 of the 40 columns of a table, and sums them by group. Directly: PyArrow's S3 client
    model   safetensors loads the shards of a model from memory. Directly: boto3's download, on 10 connections
"""

from __future__ import annotations

import argparse
import io
import statistics
import sys
import tempfile
import time
import zlib
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, redirect_stdout
from pathlib import Path
from random import Random
from typing import Any, NamedTuple

import boto3
import numpy
import pandas
import safetensors.numpy
from obstore.store import S3Store
from pyarrow.fs import S3FileSystem

sys.path.insert(0, str(Path(__file__).resolve().parent.parent))

from folder_bucket import folder_bucket
from tests.support.e2e import cluster
from tests.support.storage.s3_server import KEY_ID, SECRET, S3Server

from pyalluxio.cli.bench.trial import QUOTA, REMOTE_CLIENT
from pyalluxio.fsspec import AlluxioFileSystem

BUCKET, REGION, OTHER_FILE = "data", "us-east-1", "other/file.parquet"
SAMPLES, SAMPLE_BYTES, THREADS = 2000, 100_000, 16
PARTS, PART_BYTES, COLUMNS, QUERIED = 32, 16_000_000, 40, ["group", "c7", "c19", "c33"]
SHARDS, TENSORS, MODEL_BYTES = 4, 32, 1_000_000_000


class Client(NamedTuple):
    """One program's way to the bucket's files; `read_table` takes a name and the columns."""

    read_small: Callable[[str], bytes]
    read_large: Callable[[str], bytes]
    read_table: Callable[[str, list[str]], pandas.DataFrame]


class Job(NamedTuple):
    """`run` returns a small result that depends on what it has read."""

    title: str
    run: Callable[[Client], object]


def epoch(folder: Path, scale: float) -> Job:
    numbers = numpy.random.default_rng(1)
    names = [f"samples/{number % 20:02}/{number:06}" for number in range(max(1, int(SAMPLES * scale)))]
    for name in names:
        write(folder / name, numbers.bytes(SAMPLE_BYTES))
    chance = Random(1)

    def run(client: Client) -> int:
        with ThreadPoolExecutor(THREADS) as threads:
            return sum(threads.map(lambda name: zlib.crc32(client.read_small(name)), chance.sample(names, len(names))))

    return Job(f"an epoch over {len(names):,} files of {SAMPLE_BYTES // 1000} kB", run)


def query(folder: Path, scale: float) -> Job:
    numbers = numpy.random.default_rng(2)
    parts, rows = max(1, int(PARTS * scale)), PART_BYTES // COLUMNS // 8
    for part in range(parts):
        table = pandas.DataFrame({f"c{column}": numbers.random(rows) for column in range(1, COLUMNS)})
        table["group"] = numbers.integers(100, size=rows)
        write(folder / f"table/{part:03}.parquet", table.to_parquet(use_dictionary=["group"]))

    def run(client: Client) -> object:
        return client.read_table("table", QUERIED).groupby("group").sum().to_dict()

    return Job(f"a query of {len(QUERIED)} of {COLUMNS} columns in {parts * PART_BYTES / 1e6:,.0f} MB of Parquet", run)


def model(folder: Path, scale: float) -> Job:
    numbers = numpy.random.default_rng(3)
    weights = int(MODEL_BYTES * scale) // SHARDS // TENSORS // 4
    names = [f"model/{shard}.safetensors" for shard in range(SHARDS)]
    for name in names:
        tensors = {f"{name}/{number}": numbers.random(weights, numpy.float32) for number in range(TENSORS)}
        write(folder / name, safetensors.numpy.save(tensors))

    def run(client: Client) -> object:
        shards = [safetensors.numpy.load(client.read_large(name)) for name in names]
        return {name: tensor[::1024].sum() for shard in shards for name, tensor in shard.items()}

    return Job(f"loading a model of {MODEL_BYTES * scale / 1e9:g} GB", run)


def write(file: Path, content: bytes) -> None:
    file.parent.mkdir(parents=True, exist_ok=True)
    file.write_bytes(content)


def tables_in(files: Any, top: str) -> Callable[[str, list[str]], pandas.DataFrame]:
    return lambda name, columns: pandas.read_parquet(f"{top}/{name}", columns=columns, filesystem=files)


def direct_client(url: str) -> Client:
    keys = {"access_key_id": KEY_ID, "secret_access_key": SECRET}
    store = S3Store(BUCKET, endpoint=url, region=REGION, client_options={"allow_http": True}, **keys)
    s3 = boto3.Session(KEY_ID, SECRET, region_name=REGION).client("s3", endpoint_url=url)

    def download(name: str) -> bytes:
        buffer = io.BytesIO()
        s3.download_fileobj(BUCKET, name, buffer)
        return buffer.getvalue()

    arrow = S3FileSystem(endpoint_override=url, access_key=KEY_ID, secret_key=SECRET, region=REGION)
    return Client(lambda name: store.get(name).bytes().to_bytes(), download, tables_in(arrow, BUCKET))


@contextmanager
def cached_client(servers: cluster.Cluster) -> Iterator[Client]:
    remote = {name.removeprefix("alluxio.").replace(".", "_"): value for name, value in REMOTE_CLIENT.items()}
    files = AlluxioFileSystem(properties=servers.client | REMOTE_CLIENT, skip_instance_cache=True)
    with servers.file_system(**remote) as fs:

        def read(name: str) -> bytes:
            return fs.read_bytes(f"/{BUCKET}/{name}")

        yield Client(read, read, tables_in(files, f"/{BUCKET}"))


def timed(job: Job, client: Client) -> tuple[float, object]:
    """Return the seconds and the result of a job, without the time to load libraries and to connect."""
    client.read_small(OTHER_FILE)
    client.read_large(OTHER_FILE)
    client.read_table(OTHER_FILE, ["id"])
    began_s = time.perf_counter()
    result = job.run(client)
    return time.perf_counter() - began_s, result


def one_round(jobs: list[Job], url: str) -> list[list[float]]:
    """Return for each job its seconds directly, through the empty cache, and through the cache again."""
    seconds = []
    with (
        redirect_stdout(io.StringIO()),
        tempfile.TemporaryDirectory() as folder,
        cluster.running(Path(folder), worker={QUOTA: "4GB"}) as servers,
    ):
        with servers.file_system() as fs:
            fs.mount(f"/{BUCKET}", f"s3://{BUCKET}/", read_only=True, properties=S3Server(url).options)
        for job in jobs:
            runs = [timed(job, direct_client(url))]
            for _ in ("first", "second"):
                with cached_client(servers) as client:
                    runs.append(timed(job, client))
            assert all(result == runs[0][1] for _, result in runs), f"Different results of {job.title}."
            seconds.append([taken_s for taken_s, _ in runs])
    return seconds


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--scale", type=float, default=1, help="of the data, up to 2")
    arguments = parser.parse_args()
    with tempfile.TemporaryDirectory() as name:
        jobs = [prepare(Path(name), arguments.scale) for prepare in (epoch, query, model)]
        write(Path(name, OTHER_FILE), pandas.DataFrame({"id": [1]}).to_parquet())
        with folder_bucket(Path(name)) as service:
            rounds = [one_round(jobs, service.endpoint) for _ in range(arguments.rounds)]
    print("| job | directly from the bucket | first time through the cache | from the cache | times as fast |")
    print("| --- | --- | --- | --- | --- |")
    for job, *of_rounds in zip(jobs, *rounds, strict=True):
        direct_s, first_s, again_s = (statistics.median(column) for column in zip(*of_rounds, strict=True))
        print(f"| {job.title} | {direct_s:.2f} s | {first_s:.2f} s | {again_s:.2f} s | {direct_s / again_s:.1f} |")


if __name__ == "__main__":
    main()
