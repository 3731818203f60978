"""A file that is written through on its worker's host is stored from its blocks, whatever happens to these."""

from __future__ import annotations

import contextlib
import os
import random
import signal
import subprocess
import tempfile
import threading
from collections.abc import Iterator
from pathlib import Path

import pytest

from pyalluxio import FileSystem
from pyalluxio.client.write.block_writer import LocalBlockWriter, RemoteWriter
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
    found = []
    for descriptor in Path(f"/proc/{served.worker.pid}/fd").iterdir():
        with contextlib.suppress(FileNotFoundError):
            found.append(str(descriptor.readlink()))
    names = [name.removesuffix(" (deleted)") for name in found if name.startswith(served.worker.properties[TIER])]
    # An unfinished block is named SESSION-ID, and the session is hexadecimal.
    return [name for name in names if Path(name).name.rpartition("-")[2].isdigit()]


@pytest.mark.parametrize("step", [100_000, 3 * MB + 1, len(DATA)])
def test_no_byte_is_sent(served: Cluster, fs: FileSystem, sent: list[int], step: int) -> None:
    """Writes end anywhere in a block, and a wrong offset would store other bytes than the cache has."""
    with fs.open(f"/{step}", "wb", block_size_bytes=2 * MB + 5) as file:
        for start in range(0, len(DATA), step):
            file.write(DATA[start : start + step])
    assert sent == []
    assert (served.ufs / str(step)).read_bytes() == DATA
    assert fs.get_status(f"/{step}").in_alluxio_percentage == 100
    fs.delete(f"/{step}")


def test_the_cache_is_full_in_the_middle_of_a_block(served: Cluster, sent: list[int]) -> None:
    """The worker discards that block, perhaps before it has stored the first part of it."""
    fs = served.file_system(user_file_reserved_bytes="1MB")
    with fs, fs.open("/large", "wb", write_type="CACHE_THROUGH", block_size_bytes=20 * MB) as file:
        for _ in range(4):
            file.write(DATA)
        file.flush()
        assert not open_blocks(served), "its memory would be missing for other writers"
    assert 0 < sum(sent) < 3 * len(DATA)
    assert (served.ufs / "large").read_bytes() == DATA * 4


def test_bytes_are_sent_if_the_file_of_a_block_is_gone(
    served: Cluster, fs: FileSystem, sent: list[int], monkeypatch: pytest.MonkeyPatch
) -> None:
    """systemd-logind empties /dev/shm at any time."""
    write = LocalBlockWriter.write

    async def write_to_no_name(self: LocalBlockWriter, data: memoryview) -> None:
        if not self.position:
            Path(f"/proc/self/fd/{self._descriptor}").readlink().unlink()
        await write(self, data)

    monkeypatch.setattr(LocalBlockWriter, "write", write_to_no_name)
    fs.write_bytes("/wiped", DATA, block_size_bytes=4 * MB)
    assert sum(sent) == len(DATA)
    assert (served.ufs / "wiped").read_bytes() == fs.read_bytes("/wiped") == DATA
    fs.delete("/wiped")


@pytest.mark.parametrize("write_type", ["CACHE_THROUGH", "MUST_CACHE"])
def test_a_block_that_is_cut_leaves_no_zeros(served: Cluster, fs: FileSystem, write_type: str) -> None:
    """The worker is behind when another program cuts the file, and the client writes on."""
    # With a known length all space is reserved at once, so the client does not need the stopped worker.
    options = {"write_type": write_type, "block_size_bytes": 16 * MB, "length_bytes": 6 * MB}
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


def test_the_writer_waits_for_a_worker_that_is_behind(
    served: Cluster, fs: FileSystem, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Else a client of the S3 endpoint would send a whole object at once, and time out while it is being stored."""
    monkeypatch.setattr("pyalluxio.client.write.block_writer.COPY_AHEAD_BYTES_MAX", 3 * MB)
    confirmed_mb: list[int] = []
    copy = RemoteWriter.copy

    async def copy_and_note(self: RemoteWriter, data: memoryview, block_id: int, offset: int) -> None:
        await copy(self, data, block_id, offset)
        confirmed_mb.append(self._confirmed // MB)

    monkeypatch.setattr(RemoteWriter, "copy", copy_and_note)
    with fs.open("/slow", "wb", block_size_bytes=16 * MB) as file:
        for start in range(0, 9 * MB, MB):
            file.write(DATA[start : start + MB])
    assert confirmed_mb == [1, 1, 1, 1, 5, 5, 5, 5, 9]
    assert (served.ufs / "slow").read_bytes() == DATA[: 9 * MB]
    fs.delete("/slow")


def test_a_discarded_file_leaves_no_block_open(served: Cluster, fs: FileSystem) -> None:
    """Its memory would stay in use, outside the quota."""
    with pytest.raises(KeyError), fs.open("/discarded", "wb", block_size_bytes=4 * MB) as file:
        file.write(DATA)
        file.flush()
        assert open_blocks(served)
        raise KeyError
    wait_until(lambda: not open_blocks(served), 30, "closed blocks")
    assert not (served.ufs / "discarded").exists()


def test_a_cache_on_a_disk_is_no_source(tmp_path: Path, sent: list[int]) -> None:
    """If that disk fails, the file must still be stored."""
    if subprocess.check_output(["stat", "-fc", "%T", tmp_path], text=True, timeout=30).strip() in ("tmpfs", "ramfs"):
        pytest.skip("the folder for tests is in memory")
    with cluster.running(tmp_path) as served, served.file_system() as fs:
        fs.write_bytes("/file", DATA, write_type="CACHE_THROUGH")
        assert sum(sent) == len(DATA)
