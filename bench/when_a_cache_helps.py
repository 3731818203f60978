"""When a cache helps: the same data read directly, through Alluxio for the first time, and from its cache.

    PYALLUXIO_S3=http://key-id:secret@host:port python bench/when_a_cache_helps.py [--delay-ms 50] [--rounds 3]

The data are in a bucket at the end of a long line, and on the local disk. Without the variable the bucket is an
emulator's, which is slower than any real one. Prints the median seconds of some rounds; each round has data that no one
has read before.

    table         60 Parquet files of 1 MB, as one table of pandas
    small files   300 files of 10 kB
"""

from __future__ import annotations

import argparse
import io
import statistics
import sys
import tempfile
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import numpy
import pandas
from pyarrow.fs import LocalFileSystem, S3FileSystem

sys.path.insert(0, str(Path(__file__).resolve().parent.parent))

from distant_bucket import distant_bucket
from tests.e2e import cluster
from tests.s3_server import KEY_ID, SECRET, S3Server

from pyalluxio.fsspec import AlluxioFileSystem

TABLE_FILES, TABLE_ROWS, SMALL_FILES, SMALL_BYTES = 60, 60_000, 300, 10_000
THREADS = 32


def content(rounds: int) -> dict[str, bytes]:
    chance = numpy.random.default_rng(1)
    files = {}
    for number in range(TABLE_FILES):
        buffer = io.BytesIO()
        pandas.DataFrame({"id": range(TABLE_ROWS), "value": chance.random(TABLE_ROWS)}).to_parquet(buffer)
        files[f"table/{number:03}.parquet"] = buffer.getvalue()
    files |= {f"small/{number:03}": chance.bytes(SMALL_BYTES) for number in range(SMALL_FILES)}
    return {f"{round_}/{name}": data for round_ in range(rounds) for name, data in files.items()}


def read_directly(fs: Any, folder: str) -> dict[str, Callable[[], object]]:
    def small_files() -> None:
        def read(number: int) -> bytes:
            with fs.open_input_stream(f"{folder}/small/{number:03}") as file:
                return bytes(file.read())

        with ThreadPoolExecutor(THREADS) as threads:
            assert sum(map(len, threads.map(read, range(SMALL_FILES)))) == SMALL_FILES * SMALL_BYTES

    return {"table": lambda: pandas.read_parquet(f"{folder}/table", filesystem=fs), "small files": small_files}


def read_alluxio(fs: AlluxioFileSystem, folder: str) -> dict[str, Callable[[], object]]:
    def small_files() -> None:
        assert len(fs.cat([f"{folder}/small/{number:03}" for number in range(SMALL_FILES)])) == SMALL_FILES

    return {"table": lambda: pandas.read_parquet(f"{folder}/table", filesystem=fs), "small files": small_files}


def taken_s(work: Callable[[], object]) -> float:
    began_s = time.perf_counter()
    work()
    return time.perf_counter() - began_s


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--delay-ms", type=float, default=50)
    parser.add_argument("--rounds", type=int, default=3)
    arguments = parser.parse_args()
    with distant_bucket(arguments.delay_ms / 1000) as service, tempfile.TemporaryDirectory() as folder:
        measure(Path(folder), service.near_endpoint, service.endpoint, arguments.rounds)


def measure(folder: Path, endpoint: str, slow_endpoint: str, rounds: int) -> None:
    server = S3Server(endpoint)
    bucket = server.new_bucket()
    for name, data in content(rounds).items():
        server.put(bucket, name, data)
        file = folder / "disk" / name
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_bytes(data)
    s3 = S3FileSystem(access_key=KEY_ID, secret_key=SECRET, endpoint_override=slow_endpoint, region="us-east-1")
    memory = {"alluxio.worker.ramdisk.size": "2GB"}
    with cluster.running(folder / "cluster", worker=memory) as running:
        fs = AlluxioFileSystem(properties=running.client)
        options = {**server.options, "alluxio.underfs.s3.endpoint": slow_endpoint}
        with running.file_system() as client:
            client.mount("/bucket", f"s3://{bucket}", properties=options)
            client.mount("/disk", str(folder / "disk"))
        for place, direct, root in (("bucket", s3, bucket), ("disk", LocalFileSystem(), str(folder / "disk"))):
            found: dict[str, list[list[float]]] = {"table": [], "small files": []}
            for round_ in range(rounds):
                directly = read_directly(direct, f"{root}/{round_}")
                alluxio = read_alluxio(fs, f"/{place}/{round_}")
                for what, seconds in found.items():
                    seconds.append([taken_s(work) for work in (directly[what], alluxio[what], alluxio[what])])
            for what, seconds in found.items():
                medians = [statistics.median(column) for column in zip(*seconds, strict=True)]
                words = zip(("directly", "first time", "from the cache"), medians, strict=True)
                print(f"{place}, {what}: " + ", ".join(f"{word} {median:.2f} s" for word, median in words), flush=True)


if __name__ == "__main__":
    main()
