"""Cached reads through fsspec: `alluxio://` next to s3fs on SeaweedFS, and the local disk, in one run.

    pip install s3fs
    python bench/data_reads.py --weed PATH [--files 10000] [--megabytes 1024] [--rounds 3]

PATH is SeaweedFS's program `weed`; without it, s3fs is left out. All servers run on this machine, with all data in its
memory. The three take turns, so that other work on the machine slows them alike. Prints the best round of each.

    Parquet      200 files, as one table of pandas
    sequential   one large file, in pieces of 8 MB
    small files  of 10 kB each, in one call of `cat`
    random       2,000 reads of 64 kB in the large file, one after the other
"""

from __future__ import annotations

import argparse
import contextlib
import json
import random
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any, NamedTuple

import fsspec
import numpy
import pandas

sys.path.insert(0, str(Path(__file__).resolve().parent.parent))

from tests.support.e2e import cluster
from tests.support.ports import free_port
from tests.support.waiting import wait_until

from pyalluxio.fsspec import AlluxioFileSystem

TABLE_FILES, TABLE_ROWS = 200, 50_000
SMALL_BYTES, READ_BYTES, RANDOM_READS = 10_000, 64 << 10, 2_000
KEY, SECRET = "bench-key", "bench-secret"


class Place(NamedTuple):
    """A file system with the data below `root`."""

    name: str
    fs: Any
    root: str


def make_data(folder: Path, files: int, megabytes: int) -> None:
    chance = numpy.random.default_rng(1)
    (folder / "table").mkdir()
    for number in range(TABLE_FILES):
        columns = {"id": numpy.arange(TABLE_ROWS), "value": chance.random(TABLE_ROWS)}
        pandas.DataFrame(columns).to_parquet(folder / f"table/{number:03}.parquet")
    with (folder / "large").open("wb") as file:
        for _ in range(megabytes):
            file.write(chance.bytes(1 << 20))
    (folder / "small").mkdir()
    for number in range(files):
        (folder / f"small/{number:05}").write_bytes(chance.bytes(SMALL_BYTES))


@contextlib.contextmanager
def alluxio(data: Path, folder: Path) -> Iterator[Place]:
    """A cluster over the data, with all of them in its worker."""
    memory = {"alluxio.worker.ramdisk.size": "6GB"}
    with cluster.running(folder, master={"alluxio.master.mount.table.root.ufs": str(data)}, worker=memory) as running:
        fs = AlluxioFileSystem(properties=running.client)
        client = fs.run(fs.client)
        for read in WORK.values():
            read(Place("", fs, ""))

        def is_cached() -> bool:
            found = fs.run(client.list_status, "/", recursive=True)
            missing = [one.path for one in found if not one.is_directory and one.in_alluxio_percentage < 100]
            if missing:
                fs.cat(missing)
            return not missing

        wait_until(is_cached, 600, "the data in the cache")
        yield Place("alluxio", fs, "")


@contextlib.contextmanager
def seaweed(data: Path, folder: Path, weed: str) -> Iterator[Place]:
    """SeaweedFS with the data in a bucket."""
    import s3fs
    from botocore.exceptions import BotoCoreError

    ports = {name: free_port() for name in ("master.port", "volume.port", "filer.port", "s3.port")}
    (folder / "volumes").mkdir(parents=True)
    identity = {
        "name": "bench",
        "credentials": [{"accessKey": KEY, "secretKey": SECRET}],
        "actions": ["Admin", "Read", "Write", "List", "Tagging"],
    }
    (folder / "s3.json").write_text(json.dumps({"identities": [identity]}))
    command = [weed, "server", f"-dir={folder / 'volumes'}", "-ip=127.0.0.1", "-ip.bind=127.0.0.1", "-s3"]
    command += [f"-s3.config={folder / 's3.json'}", "-volume.max=50", "-master.volumeSizeLimitMB=1024"]
    command += [f"-{name}={port}" for name, port in ports.items()]
    command += [f"-{name.replace('port', 'port.grpc')}={free_port()}" for name in ports]
    with (folder / "output").open("wb") as output:
        server = subprocess.Popen(command, stdout=output, stderr=output, cwd=folder)
    try:
        address = f"http://127.0.0.1:{ports['s3.port']}"
        fs = s3fs.S3FileSystem(
            key=KEY,
            secret=SECRET,
            endpoint_url=address,
            client_kwargs={"region_name": "us-east-1"},
            use_listings_cache=False,
        )

        def is_there() -> bool:
            assert server.poll() is None, (folder / "output").read_text()[-3000:]
            try:
                if not fs.exists("bench"):
                    fs.mkdir("bench")
                return True
            except (OSError, BotoCoreError):
                return False

        wait_until(is_there, 120, "SeaweedFS")
        fs.put(f"{data}/", "bench/", recursive=True, batch_size=32)
        yield Place("s3fs", fs, "bench")
    finally:
        server.terminate()
        server.wait(30)


def table(place: Place) -> int:
    frame = pandas.read_parquet(f"{place.root}/table", filesystem=place.fs)
    assert len(frame) == TABLE_FILES * TABLE_ROWS
    return TABLE_FILES


def sequential(place: Place) -> int:
    count = 0
    with place.fs.open(f"{place.root}/large") as file:
        while piece := file.read(8 << 20):
            count += len(piece)
    return count >> 20


def small_files(place: Place) -> int:
    contents = place.fs.cat(place.fs.find(f"{place.root}/small"))
    assert {len(content) for content in contents.values()} == {SMALL_BYTES}
    return len(contents)


def random_reads(place: Place) -> int:
    chance = random.Random(3)
    with place.fs.open(f"{place.root}/large", cache_type="none") as file:
        for _ in range(RANDOM_READS):
            file.seek(chance.randrange(file.size - READ_BYTES))
            assert len(file.read(READ_BYTES)) == READ_BYTES
    return RANDOM_READS


WORK: dict[str, Callable[[Place], int]] = {
    "Parquet, files/s": table,
    "sequential, MB/s": sequential,
    "small files/s": small_files,
    "random reads/s": random_reads,
}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--weed", help="SeaweedFS's program; without it, s3fs is left out")
    parser.add_argument("--files", type=int, default=10_000)
    parser.add_argument("--megabytes", type=int, default=1024)
    parser.add_argument("--rounds", type=int, default=3)
    arguments = parser.parse_args()
    with contextlib.ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        data = folder / "data"
        data.mkdir()
        make_data(data, arguments.files, arguments.megabytes)
        places = [Place("local disk", fsspec.filesystem("file"), str(data))]
        places.append(stack.enter_context(alluxio(data, folder / "alluxio")))
        if arguments.weed:
            places.append(stack.enter_context(seaweed(data, folder / "seaweed", arguments.weed)))
        best = {(what, place.name): 0.0 for what in WORK for place in places}
        for _ in range(arguments.rounds):
            for what, work in WORK.items():
                for place in places:
                    began_s = time.perf_counter()
                    count = work(place)
                    rate = count / (time.perf_counter() - began_s)
                    best[what, place.name] = max(best[what, place.name], rate)
                    print(f"{place.name}: {rate:,.0f} {what}", file=sys.stderr, flush=True)
        print(f"{'':18}" + "".join(f"{place.name:>12}" for place in places))
        for what in WORK:
            print(f"{what:18}" + "".join(f"{best[what, place.name]:12,.0f}" for place in places), flush=True)


if __name__ == "__main__":
    main()
