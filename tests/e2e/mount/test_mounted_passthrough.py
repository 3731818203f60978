"""Files that the kernel reads from a worker's memory itself, with `-o passthrough`."""

from __future__ import annotations

import errno
import mmap
import os
import re
import signal
import tempfile
import urllib.request
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from pyalluxio.client import FileSystem
from pyalluxio.fuse.read.passthrough import FILE_BYTES_MIN
from tests.support.e2e import cluster as clusters
from tests.support.e2e import mounted
from tests.support.e2e.cluster import HOST, Cluster
from tests.support.e2e.mounted import Host, Mounted, needs_fuse
from tests.support.waiting import wait_until
from tests.support.worker.damage import flip

pytestmark = [pytest.mark.e2e, pytest.mark.full, needs_fuse]

CONTENT = os.urandom(FILE_BYTES_MIN + 12345)
TIER = "alluxio.worker.tieredstore.level0.dirs.path"
UNAVAILABLE = "Files are read without passthrough"


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    with tempfile.TemporaryDirectory(dir="/dev/shm") as memory:
        worker = {TIER: memory, "alluxio.worker.ramdisk.size": "32MB", "alluxio.worker.block.scrub.rate": "0"}
        with clusters.running(tmp_path_factory.mktemp("cluster"), worker=worker) as running:
            yield running


@pytest.fixture(scope="module")
def fs(cluster: Cluster) -> Iterator[FileSystem]:
    with cluster.file_system(
        user_block_size_bytes_default="4MB", user_file_writetype_default="CACHE_THROUGH"
    ) as client:
        yield client


@pytest.fixture(scope="module")
def host(cluster: Cluster, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Host]:
    with mounted.host(tmp_path_factory.mktemp("host"), cluster.client) as made:
        yield made


@pytest.fixture(scope="module")
def folder(host: Host, fs: FileSystem) -> Path:
    mount = host.mount("ro,passthrough")
    fs.write_bytes("/probe", CONTENT)
    assert (mount.here / "probe").read_bytes() == CONTENT
    if UNAVAILABLE in host.log_text():
        pytest.skip("this kernel has no passthrough, or does not allow it here")
    return mount.folder


@pytest.fixture
def mount(host: Host, folder: Path) -> Mounted:
    return host.at(folder)


def sent_bytes(mount: Mounted) -> int:
    """Return how much the mount's process has written, which includes all that it has sent to the kernel."""
    (count,) = re.findall(r"wchar: (\d+)", Path(f"/proc/{mount.process.pid}/io").read_text())
    return int(count)


def hit_bytes(cluster: Cluster, folder: str) -> float:
    port = cluster.master.properties["alluxio.master.web.port"]
    with urllib.request.urlopen(f"http://{HOST}:{port}/metrics/prometheus/", timeout=30) as page:
        sample = rf'^alluxio_folder_hit_bytes_total.*"{folder}".* (\S+)$'
        return sum(map(float, re.findall(sample, page.read().decode(), re.MULTILINE)))


def block_file(cluster: Cluster, fs: FileSystem, path: str) -> Path:
    return Path(cluster.worker.properties[TIER], "alluxioworker", str(fs.get_status(path).block_ids[0]))


def test_reads_and_maps_pass_the_mount_and_count_as_hits(mount: Mounted, fs: FileSystem, cluster: Cluster) -> None:
    """Overlapping opens of one file fail with EIO unless they all get the same backing file."""
    fs.write_bytes("/hits/f", CONTENT, recursive=True)
    file, before = mount.here / "hits/f", sent_bytes(mount)
    with ThreadPoolExecutor(8) as threads:
        assert set(threads.map(lambda _: file.read_bytes(), range(64))) == {CONTENT}
    with file.open("rb") as opened:
        mapped = mmap.mmap(opened.fileno(), 0, access=mmap.ACCESS_READ)
    with mapped:
        assert mapped[:] == CONTENT
    assert sent_bytes(mount) - before < len(CONTENT) / 4
    wait_until(lambda: hit_bytes(cluster, "/hits") >= len(CONTENT), 120, "the report of the hit")


def test_a_damaged_block_is_not_handed_over(mount: Mounted, fs: FileSystem, cluster: Cluster) -> None:
    """The kernel verifies nothing."""
    for name, write_type in (("mended", "CACHE_THROUGH"), ("lost", "MUST_CACHE")):
        fs.write_bytes(f"/{name}", CONTENT, write_type=write_type)
        flip(block_file(cluster, fs, f"/{name}"), len(CONTENT) - 1)
    assert (mount.here / "mended").read_bytes() == CONTENT
    with (mount.here / "lost").open("rb", buffering=0) as file, pytest.raises(OSError) as caught:
        os.pread(file.fileno(), 1, len(CONTENT) - 1)
    assert caught.value.errno == errno.EIO


def test_other_files_are_read_as_usual(mount: Mounted, fs: FileSystem, cluster: Cluster) -> None:
    """Also one that qualifies only while it is open: its first reader has chosen the page cache."""
    fs.write_bytes("/blocks", CONTENT * 5)
    assert (mount.here / "blocks").read_bytes() == CONTENT * 5
    fs.write_bytes("/cold", CONTENT, write_type="THROUGH")
    with (mount.here / "cold").open("rb") as first:
        assert first.read() == CONTENT
        wait_until(lambda: fs.get_status("/cold").in_alluxio_percentage == 100, 60, "caching")
        assert (mount.here / "cold").read_bytes() == CONTENT


def test_open_files_outlive_their_block_and_the_mounts_process(
    host: Host, mount: Mounted, fs: FileSystem, cluster: Cluster
) -> None:
    """A new process that did not know the backing file would fail every further open of that file."""
    fs.write_bytes("/kept", CONTENT)
    block, file = block_file(cluster, fs, "/kept"), mount.here / "kept"
    with file.open("rb", buffering=0) as first:
        assert mount.process.signal(signal.SIGKILL) and mount.process.wait(30)
        assert file.read_bytes() == CONTENT
        host.run(f"alluxio fuse upgrade {mount.folder}")
        fs.free("/kept")
        wait_until(lambda: not block.exists(), 60, "the eviction")
        assert file.read_bytes() == first.read() == CONTENT
        assert sent_bytes(host.at(mount.folder)) < len(CONTENT) / 4
    assert file.read_bytes() == CONTENT


def test_without_the_privilege_files_are_read_as_usual(fs: FileSystem, cluster: Cluster, tmp_path: Path) -> None:
    """Root of a user namespace may mount, but may not hand files over."""
    fs.write_bytes("/unprivileged", CONTENT)
    with mounted.host(tmp_path, cluster.client) as host:
        folder = host.new_folder()
        steps = f"{mounted.PROGRAM} fuse mount -o ro,passthrough / {folder}; trap 'umount {folder}' EXIT"
        host.run(f'unshare --user --map-root-user --mount sh -ec "{steps}; cp {folder}/unprivileged copy"')
        assert (tmp_path / "copy").read_bytes() == CONTENT and UNAVAILABLE in host.log_text()
