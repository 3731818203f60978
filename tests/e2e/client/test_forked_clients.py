"""Children of a process that has used the client: PyTorch, dask and multiprocessing fork them while it is working."""

from __future__ import annotations

import asyncio
import gzip
import multiprocessing
import subprocess
import sys
import threading
from collections.abc import Iterator

import pytest

from pyalluxio import AsyncFileSystem
from tests.support.e2e import cluster
from tests.support.e2e.cluster import Cluster
from tests.support.waiting import wait_until

pytestmark = pytest.mark.e2e

CHILDREN = 6
CHILD_TIMEOUT_S = 60.0
DATA = bytes(range(256)) * 512


@pytest.fixture(scope="module")
def running(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    with cluster.running(tmp_path_factory.mktemp("cluster")) as started:
        yield started


@pytest.mark.full
def test_forked_children_read_and_write(running: Cluster) -> None:
    """A lock that another thread held at the fork would sometimes make a child wait forever."""

    async def copy(number: int) -> None:
        async with await AsyncFileSystem.connect(properties=running.client) as fs:
            await fs.write_bytes(f"/children/{number}", await fs.read_bytes("/data"), recursive=True)

    def child(number: int) -> None:
        asyncio.run(copy(number))
        if number < CHILDREN:  # a child may have children, too
            run(number + CHILDREN)

    def run(number: int) -> None:
        process = multiprocessing.get_context("fork").Process(target=child, args=(number,))
        process.start()
        process.join(CHILD_TIMEOUT_S)
        if process.exitcode is None:
            process.kill()
        assert process.exitcode == 0

    reads: list[int] = []
    is_over = threading.Event()
    with running.file_system() as fs:
        fs.write_bytes("/data", DATA)

        def work() -> None:
            while not is_over.is_set():
                reads.append(len(fs.read_bytes("/data")))

        busy = threading.Thread(target=work)
        busy.start()
        wait_until(
            lambda: reads, CHILD_TIMEOUT_S, "the first read"
        )  # a module that is half imported stays so in a child
        try:
            for number in range(CHILDREN):
                run(number)
        finally:
            is_over.set()
            busy.join()
        assert set(reads) == {len(DATA)}
        assert [fs.read_bytes(f"/children/{number}") for number in range(2 * CHILDREN)] == [DATA] * 2 * CHILDREN


INHERITING = """
import asyncio, contextlib, gzip, os, sys
import fsspec, pyalluxio

address = sys.argv[1]
options = {"alluxio.security.login.username": "root", "alluxio.user.file.writetype.default": "CACHE_THROUGH"}
url, half = f"alluxio://{address}/inherited", "0123456789" * 120_001


def fork(files, ending):
    if os.fork() == 0:
        for file, data in files:
            try:
                file.write(data)
                file.flush()
            except (ValueError, pyalluxio.errors.InvalidArgument):
                continue
            raise AssertionError(f"{file} took the bytes of a child")
        ending()
    assert os.wait()[1] == 0


def close_each():
    for file in (*of_text, zipped_text):
        file.close()
    sys.exit()


def close_all():
    blocks.close()
    sys.exit()


with contextlib.ExitStack() as blocks:
    enter = blocks.enter_context
    plain = enter(pyalluxio.FileSystem(address, properties=options))
    plain.create_directory(url)
    fs = fsspec.filesystem("alluxio", target=address, **options)
    of_bytes = [
        enter(fs.open(f"{url}/binary", "wb")),
        enter(fs.open(f"{url}/sent", "wb", block_size=1000)),
        enter(fs.open(f"{url}/own.gz", "wb", compression="gzip")),
        enter(fsspec.open(f"{url}/opened.gz", "wb", compression="gzip", **options)),
        enter(plain.create_file(f"{url}/plain-raw")),
        enter(plain.open(f"{url}/plain", "wb")),
        enter(gzip.GzipFile(mode="wb", fileobj=enter(plain.open(f"{url}/plain.gz", "wb")))),
    ]
    of_text = [
        enter(fs.open(f"{url}/text", "w")),
        enter(fsspec.open(f"{url}/opened-text", "wt", **options)),
        enter(plain.open(f"{url}/plain-text", "wt")),
    ]
    zipped_text = enter(fs.open(f"{url}/text.gz", "w", compression="gzip"))
    zipped_text.write(half + half[:-10])
    zipped_text.write(half[-10:])
    enter(fs.transaction)
    of_bytes.append(enter(fs.open(f"{url}/in-transaction", "wb")))
    files = [(file, half.encode()) for file in of_bytes] + [(file, half) for file in of_text]
    for file, data in files:
        file.write(data[:-10])
        file.write(data[-10:])
    fork([], close_each)
    fork([], close_all)
    fork([], sys.exit)  # leaves the blocks by an exception
    # Compressors collect what they get.
    fork([one for one in files if one[0] not in (of_bytes[2], of_bytes[3], of_bytes[6])], sys.exit)
    for file, data in files:
        file.write(data)


async def write_in_a_loop():
    async with await pyalluxio.AsyncFileSystem.connect(address, properties=options) as fs:
        async with await fs.create_file(f"{url}/asyncio") as file:
            await file.write(half.encode())
            if os.fork() == 0:
                for ending in (file.cancel(), file.close()):
                    with contextlib.suppress(StopIteration):
                        ending.send(None)
                        os._exit(1)  # it waits for something
                os._exit(0)
            assert os.wait()[1] == 0
            await file.write(half.encode())


asyncio.run(write_in_a_loop())
"""


def test_a_child_leaves_the_writers_of_its_parent_alone(running: Cluster) -> None:
    """A child closes what it has inherited when it ends: that must neither complete nor discard the parent's files."""
    # From 3.12 on, Python warns of every fork of a process that has threads.
    command = [sys.executable, "-P", "-W", "ignore:This process:DeprecationWarning", "-c", INHERITING, running.address]
    done = subprocess.run(command, capture_output=True, text=True, timeout=CHILD_TIMEOUT_S, check=False)
    assert (done.returncode, done.stderr) == (0, "")
    with running.file_system() as fs:
        files = {one.name: fs.read_bytes(one.path) for one in fs.list_status("/inherited")}
    assert len(files) == 13
    for name, content in files.items():
        assert (gzip.decompress(content) if name.endswith(".gz") else content) == b"0123456789" * 240_002, name
