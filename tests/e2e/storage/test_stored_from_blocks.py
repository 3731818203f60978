"""A file that is written through reaches its worker once, and is stored whatever happens to its blocks."""

from __future__ import annotations

import contextlib
import os
import random
import signal
import tempfile
import threading
from collections.abc import Iterator
from pathlib import Path

import pytest

from pyalluxio import FileSystem
from pyalluxio.client.write.block_writer import RemoteWriter
from pyalluxio.errors import Unavailable
from tests.support.e2e import cluster
from tests.support.e2e.cluster import Cluster
from tests.support.waiting import wait_until

pytestmark = pytest.mark.e2e

MB = 1 << 20
TIER = "alluxio.worker.tieredstore.level0.dirs.path"
DATA = random.Random(3).randbytes(9 * MB + 17)


@pytest.fixture(scope="module")
def served(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    with tempfile.TemporaryDirectory(dir="/dev/shm") as memory:
        worker = {TIER: memory, "alluxio.worker.ramdisk.size": "24MB", cluster.PROCESSES: "2"}
        with cluster.running(tmp_path_factory.mktemp("cluster"), worker=worker) as running:
            yield running


@pytest.fixture
def fs(served: Cluster) -> Iterator[FileSystem]:
    with served.file_system(user_file_writetype_default="CACHE_THROUGH") as files:
        yield files


@pytest.fixture
def sent(monkeypatch: pytest.MonkeyPatch) -> list[int]:
    """The lengths of what is sent to workers by streams."""
    lengths: list[int] = []
    write = RemoteWriter.write
    monkeypatch.setattr(RemoteWriter, "write", lambda self, data: lengths.append(len(data)) or write(self, data))
    return lengths


def open_blocks(served: Cluster) -> list[str]:
    """Return the files of blocks that the worker has open."""
    found, main = [], served.worker.pid
    pids = [main, *Path(f"/proc/{main}/task/{main}/children").read_text().split()]
    for descriptor in (each for pid in pids for each in Path(f"/proc/{pid}/fd").iterdir()):
        with contextlib.suppress(FileNotFoundError):
            found.append(str(descriptor.readlink()))
    names = [name.removesuffix(" (deleted)") for name in found if name.startswith(served.worker.properties[TIER])]
    # An unfinished block is named SESSION-ID, and the session is hexadecimal.
    return [name for name in names if Path(name).name.rpartition("-")[2].isdigit()]


@pytest.mark.parametrize("step", [100_000, 3 * MB + 1, len(DATA)])
def test_each_byte_is_sent_once(served: Cluster, fs: FileSystem, sent: list[int], step: int) -> None:
    """Writes end anywhere in a block, and a wrong offset would store other bytes than the cache has."""
    with fs.open(f"/{step}", "wb", block_size_bytes=2 * MB + 5) as file:
        for start in range(0, len(DATA), step):
            file.write(DATA[start : start + step])
    assert sum(sent) == len(DATA)
    assert (served.ufs / str(step)).read_bytes() == DATA
    assert fs.get_status(f"/{step}").in_alluxio_percentage == 100
    fs.delete(f"/{step}")


def test_the_cache_is_full_in_the_middle_of_a_block(served: Cluster, sent: list[int]) -> None:
    """The worker discards that block, perhaps before it has stored the first part of it."""
    fs = served.file_system(user_file_reserved_bytes="1MB")
    with fs, fs.open("/large", "wb", write_type="CACHE_THROUGH", block_size_bytes=40 * MB) as file:
        for _ in range(4):
            file.write(DATA)
        file.flush()
        wait_until(lambda: not open_blocks(served), 30, "the memory that other writers need")
    assert sum(sent) == 4 * len(DATA)
    assert (served.ufs / "large").read_bytes() == DATA * 4


def test_a_file_may_be_larger_than_the_cache(served: Cluster, fs: FileSystem) -> None:
    """Its first blocks are committed, and may be evicted, long before it is complete."""
    fs.write_bytes("/larger", DATA * 4, block_size_bytes=4 * MB)
    assert (served.ufs / "larger").read_bytes() == fs.read_bytes("/larger") == DATA * 4
    fs.delete("/larger")


def is_half_full(path):
    """Return whether a file is the second block of its file, and has 2 MB."""
    block_id = path.name.rpartition("-")[2]
    return block_id.isdigit() and int(block_id) % 2 and path.stat().st_size == 2 * MB


@pytest.mark.parametrize("damage", [Path.unlink, lambda path: os.truncate(path, 0)], ids=["deleted", "cut"])
def test_the_file_survives_the_loss_of_a_block(served: Cluster, fs: FileSystem, damage) -> None:
    """systemd-logind empties /dev/shm at any time, and a disk of the cache may fail."""
    with fs.open("/wiped", "wb", block_size_bytes=4 * MB) as file:
        file.write(DATA[: 6 * MB])
        tier = Path(served.worker.properties[TIER])
        wait_until(lambda: any(map(is_half_full, tier.rglob("*-*"))))
        damage(next(filter(is_half_full, tier.rglob("*-*"))))
        file.write(DATA[6 * MB :])
    assert (served.ufs / "wiped").read_bytes() == fs.read_bytes("/wiped") == DATA
    fs.delete("/wiped")


def test_a_block_that_is_cut_leaves_no_zeros(served: Cluster, fs: FileSystem) -> None:
    """The worker is behind when another program cuts the file, and the client writes on."""
    # With a known length all space is reserved at once, so the client does not need the stopped worker.
    options = {"write_type": "MUST_CACHE", "block_size_bytes": 16 * MB, "length_bytes": 6 * MB}
    with pytest.raises(Unavailable, match="has cut it"), fs.open("/cut", "wb", **options) as file:
        file.write(DATA[: 2 * MB])
        file.flush()
        (block,) = (each for each in Path(served.worker.properties[TIER]).rglob("*-*") if each.stat().st_size == 2 * MB)
        os.kill(served.worker.pid, signal.SIGSTOP)
        resuming = threading.Timer(2, os.kill, (served.worker.pid, signal.SIGCONT))
        try:
            file.write(DATA[2 * MB : 4 * MB])
            os.truncate(block, 0)
            resuming.start()
            file.write(DATA[4 * MB : 6 * MB])
        finally:
            resuming.cancel()
            os.kill(served.worker.pid, signal.SIGCONT)
    assert not (served.ufs / "cut").exists() and not fs.exists("/cut")


def test_a_discarded_file_leaves_no_block_open(served: Cluster, fs: FileSystem) -> None:
    """Its memory would stay in use, outside the quota."""
    with pytest.raises(KeyError), fs.open("/discarded", "wb", block_size_bytes=4 * MB) as file:
        file.write(DATA)
        file.flush()
        wait_until(lambda: open_blocks(served), 30, "an open block")
        raise KeyError
    wait_until(lambda: not open_blocks(served), 30, "closed blocks")
    assert not (served.ufs / "discarded").exists()
