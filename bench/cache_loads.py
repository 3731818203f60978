"""How good a cache is the cluster? The loads of `alluxio bench` through each interface, and through other caches.

    python bench/cache_loads.py [LOAD...] [--ways python,rclone] [--scale 1] [--seed 1]

The bucket is 30 ms away, and sends 50 MB/s on each connection. Each load and way starts with an empty cache and default
settings; clients are on no worker's host. Prints what the bucket had to send, as a multiple of the bytes that the load
needs, its requests for each read, and the seconds of one pass.

    rclone      `rclone mount` with its full cache of the same size. It evicts every second here, not every minute
    blockcache  of fsspec, over s3fs (`pip install s3fs`). It has no limit, so it keeps all data

On mounted folders the kernel's cache is emptied after each file, so that its hits do not count as those of the cache.
"""

from __future__ import annotations

import argparse
import io
import os
import statistics
import subprocess
import sys
import tempfile
import time
import zlib
from collections import Counter
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager, redirect_stdout
from pathlib import Path
from random import Random
from threading import Lock
from typing import Any, NamedTuple

import boto3
import numpy
import pyarrow
from botocore.config import Config
from pyarrow import parquet
from pyarrow.fs import S3FileSystem

sys.path.insert(0, str(Path(__file__).resolve().parent.parent))

from folder_bucket import FolderBucket, folder_bucket
from tests.support.e2e import cluster, mounted, proxy
from tests.support.storage.s3_server import KEY_ID, SECRET, S3Server
from tests.support.waiting import wait_until

from pyalluxio.cli.bench import loads
from pyalluxio.cli.bench.loads import MB, File, Pass, Plan, Read
from pyalluxio.cli.bench.trial import QUOTA, REMOTE_CLIENT
from pyalluxio.fsspec import AlluxioFileSystem

BUCKET = "data"
ROOMY_BYTES = 2048 * MB
QUIET_S = 0.5
BLOCKCACHES = 128  # one fails under several threads, so each name has one of these, with a lock
# The number of files of each load, and their length.
FILES = {
    "epochs": (768, MB // 2),
    "loop": (768, MB // 2),
    "scan": (1200, MB // 2),
    "shift": (720, MB // 2),
    "columns": (4, 128 * MB),
    "crowd": (4, 64 * MB),
    "first_read": (2000, 100_000),
    "in_order": (400, 100_000),
}


class Client(NamedTuple):
    """One program's way to the files; `open` is for readers of Parquet."""

    read: Callable[[str], bytes]
    open: Callable[[str], Any]
    list: Callable[[str], object]


class Setting(NamedTuple):
    """What a way needs to start its cache."""

    stack: ExitStack
    folder: Path
    bucket: S3Server
    plan: Plan


# Starts a cache, and returns a function that makes a client.
Way = Callable[[Setting], Callable[[], Client]]


def by_s3(url: str, key_id: str, secret: str) -> Callable[[], Client]:
    def client() -> Client:
        session = boto3.Session(key_id, secret, region_name="us-east-1")
        s3 = session.client("s3", endpoint_url=url, config=Config(max_pool_connections=32))
        arrow = S3FileSystem(endpoint_override=url, access_key=key_id, secret_key=secret, region="us-east-1")
        return Client(
            lambda name: s3.get_object(Bucket=BUCKET, Key=name)["Body"].read(),
            lambda name: arrow.open_input_file(f"{BUCKET}/{name}"),
            lambda folder: s3.list_objects_v2(Bucket=BUCKET, Prefix=f"{folder}/"),
        )

    return client


def by_folder(top: Path) -> Callable[[], Client]:
    def read(name: str) -> bytes:
        with (top / name).open("rb") as file:
            data = file.read()
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
            return data

    return lambda: Client(read, lambda name: pyarrow.OSFile(str(top / name)), lambda name: list((top / name).iterdir()))


def start_cluster(at: Setting) -> tuple[cluster.Cluster, dict[str, str]]:
    """Return a cluster that has the bucket mounted, and the properties of its clients."""
    workers = max(at.plan.workers, 2)
    quota = {QUOTA: str((at.plan.cache_bytes or ROOMY_BYTES) // workers), "alluxio.worker.serving.processes": "1"}
    servers = at.stack.enter_context(cluster.running(at.folder / "cluster", workers=workers, worker=quota))
    with servers.file_system() as fs:
        fs.mount(f"/{BUCKET}", f"s3://{BUCKET}/", read_only=True, properties=at.bucket.options)
    return servers, servers.client | REMOTE_CLIENT


def direct(at: Setting) -> Callable[[], Client]:
    return by_s3(at.bucket.endpoint, KEY_ID, SECRET)


def python(at: Setting) -> Callable[[], Client]:
    servers, _ = start_cluster(at)

    def client() -> Client:
        remote = {name.removeprefix("alluxio.").replace(".", "_"): value for name, value in REMOTE_CLIENT.items()}
        fs = at.stack.enter_context(servers.file_system(**remote))
        return Client(
            lambda name: fs.read_bytes(f"/{BUCKET}/{name}"),
            lambda name: fs.open_file(f"/{BUCKET}/{name}"),
            lambda folder: fs.list_status(f"/{BUCKET}/{folder}"),
        )

    return client


def fsspec(at: Setting) -> Callable[[], Client]:
    _, properties = start_cluster(at)

    def client() -> Client:
        fs = AlluxioFileSystem(properties=properties, skip_instance_cache=True)
        return Client(
            lambda name: fs.cat_file(f"{BUCKET}/{name}"),
            lambda name: fs.open(f"{BUCKET}/{name}"),
            lambda folder: fs.ls(f"{BUCKET}/{folder}"),
        )

    return client


def endpoint(at: Setting) -> Callable[[], Client]:
    served = at.stack.enter_context(proxy.running(at.folder / "proxy", start_cluster(at)[1]))
    return by_s3(served.url, *proxy.KEYS["root"])


def mount(at: Setting) -> Callable[[], Client]:
    host = at.stack.enter_context(mounted.host(at.folder / "mount", start_cluster(at)[1]))
    return by_folder(host.mount().here / BUCKET)


@contextmanager
def rclone_mount(folder: Path, bucket: S3Server, cache_bytes: int | None = None) -> Iterator[Path]:
    """Mount the bucket below a folder, in which rclone also keeps its `cache`; without a size that has no limit."""
    top = folder / "mount"
    top.mkdir(parents=True)
    words = ["rclone", "mount", f":s3:{BUCKET}", str(top), "--s3-no-check-bucket", "--config=/dev/null", "--quiet"]
    words += ["--s3-provider=Other", f"--s3-endpoint={bucket.endpoint}", "--s3-region=us-east-1"]
    words += [f"--s3-access-key-id={KEY_ID}", f"--s3-secret-access-key={SECRET}", f"--cache-dir={folder / 'cache'}"]
    words += ["--vfs-cache-mode=full", "--use-server-modtime"]  # otherwise each file takes a HEAD
    if cache_bytes is not None:
        words += [f"--vfs-cache-max-size={cache_bytes}B", "--vfs-cache-poll-interval=1s"]
    plain = {name: value for name, value in os.environ.items() if not name.startswith("AWS_")}
    with subprocess.Popen(words, env=plain) as process:
        try:
            wait_until(top.is_mount, 30, "the mount of rclone")
            yield top
        finally:
            process.terminate()


def rclone(at: Setting) -> Callable[[], Client]:
    return by_folder(at.stack.enter_context(rclone_mount(at.folder, at.bucket, at.plan.cache_bytes or ROOMY_BYTES)))


def blockcache(at: Setting) -> Callable[[], Client]:
    from fsspec.implementations.cached import CachingFileSystem
    from s3fs import S3FileSystem

    def client() -> Client:
        s3 = S3FileSystem(key=KEY_ID, secret=SECRET, endpoint_url=at.bucket.endpoint, skip_instance_cache=True)
        folders = [tempfile.mkdtemp(dir=at.folder) for _ in range(BLOCKCACHES)]
        caches = [(CachingFileSystem(fs=s3, cache_storage=one, skip_instance_cache=True), Lock()) for one in folders]

        @contextmanager
        def opened(name: str) -> Iterator[Any]:
            fs, lock = caches[zlib.crc32(name.encode()) % BLOCKCACHES]
            with lock, fs.open(f"{BUCKET}/{name}") as file:
                yield file

        def read(name: str) -> bytes:
            with opened(name) as file:  # `cat_file` would bypass the cache
                return file.read()

        return Client(read, opened, lambda folder: s3.ls(f"{BUCKET}/{folder}"))

    return client


WAYS: dict[str, Way] = {way.__name__: way for way in (direct, python, fsspec, endpoint, mount, rclone, blockcache)}


def write_files(folder: Path, load: str, scale: float, chance: Random) -> list[File]:
    count, length_bytes = FILES[load]
    names = sorted(f"files/{number % 20:02}/{number:06}" for number in range(max(1, int(count * scale))))
    numbers = numpy.random.default_rng(chance.getrandbits(32))
    for name in names:
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        if load == "columns":
            rows = length_bytes // loads.COLUMNS // 8
            table = pyarrow.table({f"c{column}": numbers.random(rows) for column in range(loads.COLUMNS)})
            parquet.write_table(table, folder / name, row_group_size=rows // 2 + 1, use_dictionary=False)
        else:
            (folder / name).write_bytes(numbers.bytes(length_bytes))
    return [File(name, (folder / name).stat().st_size) for name in names]


def plan_for(load: str, files: list[File], chance: Random) -> Plan:
    """Return the plan of `alluxio bench`, with whole files where that has ranges: programs choose their own."""
    plan = loads.LOADS[load](files, 2 * sum(file.length_bytes for file in files), chance)
    if load not in ("columns", "crowd"):
        return plan
    share = loads.WANTED_COLUMNS / loads.COLUMNS if load == "columns" else 1
    return plan._replace(measured=[[Read(file, 0, int(share * file.length_bytes)) for file in files]])


def run_pass(clients: list[Client], reads: Pass, at_once: int, columns: list[str]) -> float:
    def read(client: Client, wanted: Read) -> None:
        if wanted.is_whole:
            assert len(client.read(wanted.file.name)) == wanted.length_bytes
        else:
            with client.open(wanted.file.name) as file:
                assert parquet.read_table(file, columns=columns).num_columns == len(columns)

    def read_all(client: Client) -> None:
        with ThreadPoolExecutor(at_once) as threads:
            list(threads.map(lambda wanted: read(client, wanted), reads))

    began_s = time.perf_counter()
    with ThreadPoolExecutor(len(clients)) as programs:
        list(programs.map(read_all, clients))
    return time.perf_counter() - began_s


def settled(service: FolderBucket) -> Counter[str]:
    """Return the bucket's counts, once nothing is fetched in the background any more."""
    total = service.counts()
    while time.sleep(QUIET_S) or (more := service.counts()):
        total += more
    return total


@contextmanager
def started(way: Way, service: FolderBucket, plan: Plan) -> Iterator[list[Client]]:
    with redirect_stdout(io.StringIO()), ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        new_client = way(Setting(stack, folder, S3Server(service.endpoint), plan))
        clients = [new_client() for _ in range(plan.readers)]
        for client in clients:  # a cache that has been running has its libraries loaded, and its connections
            for number in range(4 * plan.workers + 4):
                client.read(f"other/{number % 8}")
        yield clients


def measure(way: Way, service: FolderBucket, plan: Plan, columns: list[str]) -> str:
    with started(way, service, plan) as clients:
        if plan.is_listed:
            for folder in sorted({read.file.name.rpartition("/")[0] for read in plan.measured[0]}):
                clients[0].list(folder)
        before, measured = ((), plan.measured[:1]) if way is direct else (plan.before, plan.measured)
        for reads in before:
            run_pass(clients, reads, plan.at_once, columns)
        settled(service)
        pass_s = statistics.fmean(run_pass(clients, reads, plan.at_once, columns) for reads in measured)
        counts = settled(service)
    needed_bytes, count = sum(map(loads.bytes_in, measured)), sum(map(len, measured))
    return f"{counts['bytes'] / needed_bytes:.2f} / {counts['requests'] / count:.2f} / {pass_s:.2f} s"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("loads", nargs="*", metavar="LOAD", help=", ".join(FILES))
    parser.add_argument("--ways", default=",".join(WAYS))
    parser.add_argument("--scale", type=float, default=1)
    parser.add_argument("--seed", type=int, default=1)
    arguments = parser.parse_args()
    ways = arguments.ways.lower().split(",")
    print(f"| bytes / requests / time | {' | '.join(ways)} |\n|{' --- |' * (len(ways) + 1)}")
    for load in arguments.loads or FILES:
        chance = Random(arguments.seed)
        with tempfile.TemporaryDirectory() as name:
            files = write_files(Path(name), load, arguments.scale, chance)
            Path(name, "other").mkdir()
            for number in range(8):
                Path(name, "other", str(number)).write_bytes(b"x")
            plan = plan_for(load, files, chance)
            columns = [f"c{column}" for column in chance.sample(range(loads.COLUMNS), loads.WANTED_COLUMNS)]
            with folder_bucket(Path(name)) as service:
                cells = [measure(WAYS[way], service, plan, columns) for way in ways]
        print(f"| `{load}` | {' | '.join(cells)} |", flush=True)


if __name__ == "__main__":
    main()
