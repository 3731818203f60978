"""A file that is written through on its worker's host is stored from its blocks, whatever happens to these."""

from __future__ import annotations

import contextlib
import random
import subprocess
import tempfile
from collections.abc import Iterator
from pathlib import Path

import pytest

from pyalluxio import FileSystem
from pyalluxio.client.block_writer import LocalBlockWriter, RemoteWriter
from tests.e2e import cluster
from tests.e2e.cluster import Cluster
from tests.waiting import wait_until

pytestmark = [pytest.mark.e2e, pytest.mark.gate]

MB = 1 << 20
TIER = "alluxio.worker.tieredstore.level0.dirs.path"
DATA = random.Random(3).randbytes(9 * MB + 17)


@pytest.fixture(scope="module")
def served(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    with tempfile.TemporaryDirectory(dir="/dev/shm") as memory:
        worker = {TIER: memory, "alluxio.worker.ramdisk.size": "24MB"}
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
    return [name for name in names if Path(name).name[0].isdigit()]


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
