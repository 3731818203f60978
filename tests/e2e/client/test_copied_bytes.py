"""How often client, masters and worker together copy the data of a call."""

from __future__ import annotations

import asyncio
import json
import subprocess
import sys
from collections.abc import Callable, Iterator
from functools import partial
from pathlib import Path
from statistics import median_low

import pytest

from pyalluxio.wire.links.direct_link import CALLS_BEFORE_LINK
from tests.support.e2e import quorum
from tests.support.e2e.cluster import PROCESSES, Cluster
from tests.support.e2e.large_buffers import needs_compiler
from tests.support.e2e.marked_bytes import MARK_BYTES, MarkedBytes
from tests.support.waiting import wait_until

pytestmark = [pytest.mark.e2e, pytest.mark.full, needs_compiler]

CALLS = 4 * CALLS_BEFORE_LINK  # so most of them are direct calls
TIMEOUT_S = 60
FILE_BYTES = 4096
CLIENT = """
import json, sys
from pyalluxio import FileSystem

properties = json.loads(sys.argv[1]) | {"alluxio.user.file.writetype.default": "MUST_CACHE"}
near = FileSystem(properties=properties)
far = FileSystem(properties=properties | {"alluxio.user.short.circuit.enabled": "false"})
by_leader = FileSystem(properties=properties | {"alluxio.user.file.metadata.load.type": "ALWAYS"})
for line in sys.stdin:
    exec(line)
    print("done", flush=True)
"""


@pytest.fixture(scope="module")
def marked(tmp_path_factory: pytest.TempPathFactory) -> MarkedBytes:
    return MarkedBytes(tmp_path_factory.mktemp("marked"))


@pytest.fixture(scope="module")
def folder(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return tmp_path_factory.mktemp("copied")


def is_in_all_metastores(folder: Path, name: str) -> bool:
    files = list(folder.glob("master*/metastore/*/data.mdb"))
    assert len(files) == 3
    return all(name.encode() in file.read_bytes() for file in files)


@pytest.fixture(scope="module")
def run(folder: Path, marked: MarkedBytes) -> Iterator[Callable[[str], None]]:
    """Runs a line in a client of three masters and a worker; the copies of all five are counted."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("LD_PRELOAD", str(marked.library))
        with quorum.running(folder) as masters:
            cluster = Cluster(folder, masters.client, asyncio.run(masters.leader()))
            worker = cluster.add_worker({PROCESSES: "1"})
            words = [sys.executable, "-c", CLIENT, json.dumps({"alluxio.home": str(folder), **masters.client})]
            client = subprocess.Popen(words, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)

            def run_line(line: str) -> None:
                assert client.stdout is not None
                print(line, file=client.stdin, flush=True)
                assert client.stdout.readline() == "done\n"

            try:
                yield run_line
            finally:
                client.kill()
                client.communicate(timeout=TIMEOUT_S)
                worker.stop()


@pytest.mark.parametrize(
    ("call", "length", "in_memory_max", "by_kernel"),
    [
        # The name: to the leader, to two standbys, into three journals, and into three metastores after the reply.
        # How often the pages that LMDB writes contain it depends on their layout.
        pytest.param("near.create_directory('/' + mark)", MARK_BYTES, 132, (9, 22), id="mkdir"),
        # The content: into the socket, out of it, and into the block's file. A read only takes it out of a socket.
        pytest.param("near.write_bytes(path, data)", FILE_BYTES, 11, (3, 3), id="write"),
        pytest.param("far.read_bytes(path)", FILE_BYTES, 0, (1, 1), id="read from another host"),
        pytest.param("near.read_bytes(path)", FILE_BYTES, 0, (1, 1), id="read on the same host"),
        pytest.param("far.read_bytes(path)", 8 * FILE_BYTES, 0, (1, 1), id="read of several pages"),
        pytest.param("by_leader.read_bytes(path)", FILE_BYTES, 0, (1, 1), id="read by short circuit"),
    ],
)
def test_bytes_copied_for_a_small_call(
    run: Callable[[str], None],
    folder: Path,
    marked: MarkedBytes,
    call: str,
    length: int,
    in_memory_max: int,
    by_kernel: tuple[int, int],
) -> None:
    """One more layer that copies, or one more hop, changes no result."""
    counts = []
    for _ in range(CALLS):
        mark = marked.new_mark()
        run(f"mark = {mark!r}; path = '/' + mark.lower(); data = mark.encode() * {length // MARK_BYTES}")
        if "read" in call:
            run("near.write_bytes(path, data)")
        before = marked.copied()
        run(call)
        if "create_directory" in call:
            wait_until(partial(is_in_all_metastores, folder, mark), TIMEOUT_S, "the name in all metastores")
        least_bytes = before.by_kernel + (by_kernel[0] - 0.5) * length  # a mark that two calls share is missed
        wait_until(lambda: marked.copied().by_kernel >= least_bytes, TIMEOUT_S, "the copies of all processes")  # noqa: B023
        counts.append([(now - then) / length for now, then in zip(marked.copied(), before, strict=True)])
    print("copies of each call, in memory and by the kernel:", counts)
    in_memory, kernel = (median_low(column) for column in zip(*counts, strict=True))
    assert in_memory <= in_memory_max
    assert kernel <= by_kernel[1]


@pytest.mark.parametrize(("client", "expected"), [("near", (0, 1)), ("far", (0, 1))])
def test_bytes_copied_for_reading_blocks(
    run: Callable[[str], None], marked: MarkedBytes, client: str, expected: tuple[int, int]
) -> None:
    """A second copy in `read_bytes` doubles its time and its memory."""
    length, mark = 48 << 20, marked.new_mark()
    run(f"near.write_bytes('/{client}', b'{mark}' * {length // MARK_BYTES}, block_size_bytes={length // 2})")
    before = marked.copied()
    run(f"{client}.read_bytes('/{client}')")
    copies = [(now - then) / length for now, then in zip(marked.copied(), before, strict=True)]
    assert copies == pytest.approx(expected, abs=0.1)
