"""A warm epoch over small files: through a mounted folder, the Python client and `rclone mount`, in the same run.

    python bench/training_epoch.py [--files 2000] [--size 100000] [--readers 16] [--rounds 3] [--ways python,rclone]

Needs root and rclone. The files are in a bucket that is 30 ms away, and every cache has read them all before. The
worker is reached by network, as from another host; rclone has its full cache on the local disk. The readers are
processes, like those of PyTorch's DataLoader, and each takes its share of a shuffled order. An epoch begins with a
listing of the tree, which is not timed. The ways take turns in each round.

"Empty page cache" drops the pages of the mounted files before the epoch, as if the data were larger than the host's
memory. The files of the worker and of rclone's cache stay in memory. The Python client has no pages, so its two columns
are the same load. Prints medians: files per second, their share of the Python client's, and the microseconds of CPU
time for each file in all processes. Those include the master and the worker, which share this machine's cores.
"""

from __future__ import annotations

import argparse
import contextlib
import io
import multiprocessing
import os
import random
import statistics
import sys
import tempfile
import time
import zlib
from collections import defaultdict
from collections.abc import Callable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from multiprocessing.connection import Connection
from pathlib import Path
from typing import NamedTuple

sys.path.insert(0, str(Path(__file__).resolve().parent.parent))

os.environ["AWS_EC2_METADATA_DISABLED"] = "true"

from folder_bucket import folder_bucket
from tests.support.e2e import cluster, mounted
from tests.support.storage.s3_server import KEY_ID, SECRET, S3Server
from tests.support.waiting import wait_until

from pyalluxio import FileSystem
from pyalluxio.cli.bench.trial import REMOTE_CLIENT

BUCKET = "data"
FILES_PER_FOLDER = 250
EPOCH_TIMEOUT_S = 600
CHECKED_BYTES = 1024  # at the end of each file: checking all would take longer than reading it
MOUNTS = {"defaults": "rw", "training": "ro,open_timeout=600"}
RCLONE = "--read-only --vfs-cache-mode=full --use-server-modtime --dir-cache-time=10m --attr-timeout=10m"
WAYS = ("python", "rclone", *MOUNTS)


class Way(NamedTuple):
    """How files are read: below `folder`, or by the Python client if that is None. `pids` serve the readers."""

    title: str
    folder: Path | None
    pids: list[int]


def cpu_s(pids: Sequence[int]) -> float:
    """Return the CPU time that processes have used."""
    rows = [Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split() for pid in pids]
    return sum(int(row[11]) + int(row[12]) for row in rows) / os.sysconf("SC_CLK_TCK")


def fingerprint(content: bytes) -> tuple[int, int]:
    return len(content), zlib.crc32(content[-CHECKED_BYTES:])


def read_file(path: str) -> bytes:
    with open(path, "rb") as file:  # noqa: PTH123 - as data sets do
        return file.read()


def drop_pages(path: str) -> None:
    descriptor = os.open(path, os.O_RDONLY)
    os.posix_fadvise(descriptor, 0, 0, os.POSIX_FADV_DONTNEED)
    os.close(descriptor)


def reader(parent: Connection, properties: Mapping[str, str]) -> None:
    """Read the files that the parent names, and reply with their fingerprints."""
    with FileSystem(properties=properties) as fs:
        for folder, names in iter(parent.recv, None):
            read: Callable[[str], bytes] = fs.read_bytes if folder is None else read_file
            parent.send([fingerprint(read(f"{folder or '/' + BUCKET}/{name}")) for name in names])


class Readers:
    """The processes of a data loader."""

    def __init__(self, stack: contextlib.ExitStack, count: int, properties: Mapping[str, str]) -> None:
        self._connections, self.pids = [], []
        for _ in range(count):
            ours, theirs = multiprocessing.Pipe()
            process = multiprocessing.get_context("fork").Process(target=reader, args=(theirs, properties))
            process.start()
            stack.callback(process.kill)
            theirs.close()
            self._connections.append(ours)
            self.pids.append(process.pid or 0)

    def epoch(self, way: Way, files: Mapping[str, tuple[int, int]]) -> tuple[float, float]:
        """Read and check all files; return the seconds, and the CPU seconds."""
        names, count = random.sample(list(files), len(files)), len(self._connections)
        shares = {connection: names[number::count] for number, connection in enumerate(self._connections)}
        began_cpu_s, began_s = cpu_s(self.pids + way.pids), time.perf_counter()
        for connection, share in shares.items():
            connection.send((way.folder and str(way.folder), share))
        for connection, share in shares.items():
            assert connection.poll(EPOCH_TIMEOUT_S), f"{way.title}: an epoch takes more than {EPOCH_TIMEOUT_S} s"
            assert connection.recv() == [files[name] for name in share], f"{way.title} has returned wrong bytes"
        return time.perf_counter() - began_s, cpu_s(self.pids + way.pids) - began_cpu_s


def write_files(top: Path, count: int, size_bytes: int) -> dict[str, tuple[int, int]]:
    files = {}
    for number in range(count):
        name, content = f"train/{number // FILES_PER_FOLDER:04}/{number:07}.jpg", random.randbytes(size_bytes)
        (top / name).parent.mkdir(parents=True, exist_ok=True)
        (top / name).write_bytes(content)
        files[name] = fingerprint(content)
    return files


@contextlib.contextmanager
def rclone(host: mounted.Host, endpoint: str) -> Iterator[Way]:
    folder = host.new_folder()
    keys = f"RCLONE_S3_ACCESS_KEY_ID={KEY_ID} RCLONE_S3_SECRET_ACCESS_KEY={SECRET}"
    bucket = f":s3:{BUCKET} --s3-provider=Other --s3-endpoint={endpoint} --s3-region=us-east-1 --config=/dev/null"
    command = f"rclone mount {bucket} {folder} {RCLONE} --cache-dir={folder}-cache --quiet"
    # This bucket has no TLS, and rclone 1.60 does not start with a file of authorities.
    process = host.start(f"unset AWS_CA_BUNDLE; {keys} exec {command}")
    try:
        wait_until(lambda: process.poll() is not None or host.seen_here(folder).is_mount(), 60, "the mount of rclone")
        if process.returncode is not None:
            sys.exit(f"rclone has ended: {process.communicate()[0]}")
        yield Way(f"`rclone mount {RCLONE}`", host.seen_here(folder), [process.pid])
    finally:
        process.kill()
        process.wait(60)


def prepare(way: Way, fs: FileSystem, *, is_empty: bool) -> None:
    """List the tree as a data set does, and drop its pages if the page cache should be empty."""
    if way.folder is None:
        fs.list_status(f"/{BUCKET}/train", recursive=True)
        return
    paths = [f"{top}/{name}" for top, _, names in os.walk(way.folder / "train") for name in names]
    if is_empty:
        with ThreadPoolExecutor(8) as threads:
            list(threads.map(drop_pages, paths))


def report(ways: Sequence[Way], taken: Mapping[tuple[str, bool], list[tuple[float, float]]], count: int) -> None:
    def median(way: Way, is_empty: bool, column: int) -> float:
        return statistics.median(each[column] for each in taken[way.title, is_empty])

    def cell(way: Way, is_empty: bool) -> str:
        wall_s, python = median(way, is_empty, 0), [each for each in ways if each.folder is None]
        share = f", {median(python[0], is_empty, 0) / wall_s:.0%}" if python else ""
        return f"{count / wall_s:,.0f} files/s{share}, {median(way, is_empty, 1) / count * 1e6:,.0f} us"

    print(f"| load {os.getloadavg()[0]:.1f} | files in the page cache | empty page cache |\n| --- | --- | --- |")
    for way in ways:
        print(f"| {way.title} | {cell(way, False)} | {cell(way, True)} |")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--files", type=int, default=2000)
    parser.add_argument("--size", type=int, default=100_000, help="bytes of each file")
    parser.add_argument("--readers", type=int, default=16)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--ways", default=",".join(WAYS), help=f"of {', '.join(WAYS)}")
    parser.add_argument("--options", action="append", default=[], help="those of a further mount; may be repeated")
    parser.add_argument("--local", action="store_true", help="the worker is on the readers' host")
    arguments = parser.parse_args()
    names = [name for name in arguments.ways.split(",") if name]
    if unknown := set(names) - set(WAYS):
        parser.error(f"Unknown way {min(unknown)}. Choose from {', '.join(WAYS)}.")
    if why := mounted.why_impossible():
        sys.exit(why)
    taken = defaultdict(list)
    with contextlib.redirect_stdout(io.StringIO()), contextlib.ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="alluxio-bench-")))
        files = write_files(folder / "bucket", arguments.files, arguments.size)
        bucket = S3Server(stack.enter_context(folder_bucket(folder / "bucket")).endpoint)
        cache = {"alluxio.worker.ramdisk.size": str(2 * arguments.files * arguments.size + (1 << 30))}
        servers = stack.enter_context(cluster.running(folder / "cluster", worker=cache))
        client = servers.client | ({} if arguments.local else REMOTE_CLIENT)
        readers = Readers(stack, arguments.readers, {**client, "alluxio.home": str(folder / "client")})
        fs = stack.enter_context(servers.file_system())
        fs.mount(f"/{BUCKET}", f"s3://{BUCKET}/", read_only=True, properties=bucket.options)
        host = stack.enter_context(mounted.host(folder / "host", client))
        server_pids = [server.pid for server in servers.processes]
        ways = [Way("Python client", None, server_pids)] * ("python" in names)
        ways += [stack.enter_context(rclone(host, bucket.endpoint))] if "rclone" in names else []
        for options in [MOUNTS[name] for name in names if name in MOUNTS] + arguments.options:
            mount = host.mount(options, f"/{BUCKET}")
            title = "mount, default options" if options == MOUNTS["defaults"] else f"mount, `-o {options}`"
            ways.append(Way(title, mount.here, [*server_pids, mount.process.pid]))
        for way in ways:  # fills the caches
            prepare(way, fs, is_empty=False)
            readers.epoch(way, files)
        for number in range(arguments.rounds):
            first = number % len(ways)
            for way in ways[first:] + ways[:first]:
                for is_empty in (True, False):
                    prepare(way, fs, is_empty=is_empty)
                    taken[way.title, is_empty].append(readers.epoch(way, files))
    report(ways, taken, len(files))


if __name__ == "__main__":
    main()
