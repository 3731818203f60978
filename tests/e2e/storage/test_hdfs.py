"""A cluster whose root under storage is a folder of a real HDFS that another program uses, too."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from pyalluxio.errors import AlluxioError
from tests.peer.hdfs import HdfsServer
from tests.support.e2e import cluster
from tests.support.e2e.cluster import Cluster
from tests.support.waiting import wait_until

pytestmark = [pytest.mark.e2e, pytest.mark.full, pytest.mark.hdfs]

ROOT = "alluxio.master.mount.table.root"
WRITE_TYPES = ("CACHE_THROUGH", "THROUGH", "ASYNC_THROUGH")


@pytest.fixture(scope="module")
def folder(hdfs: HdfsServer) -> str:
    return hdfs.new_folder()


@pytest.fixture(scope="module")
def served(folder: str, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    with cluster.running(tmp_path_factory.mktemp("on-hdfs"), master={f"{ROOT}.ufs": folder}) as running:
        yield running


def there(hdfs: HdfsServer, folder: str) -> set[str]:
    """Return the paths of all files below a folder, as another program sees them."""
    root = folder.removeprefix(hdfs.address)
    return {found.path.removeprefix(root) for found in hdfs.client.list_status(root, True) if not found.isdir}


def unfinished(hdfs: HdfsServer, folder: str) -> set[str]:
    return {path for path in there(hdfs, folder) if path.endswith(".tmp")}


def test_what_is_written_is_in_hdfs_and_comes_back_cold(served: Cluster, hdfs: HdfsServer, folder: str) -> None:
    data = {"empty": b"", "small": b"x" * 100, "blocks": bytes(range(256)) * (5 << 12)}
    with served.file_system(user_block_size_bytes_default="2MB") as files:
        for write_type in WRITE_TYPES:
            for name, written in data.items():
                files.write_bytes(f"/{write_type}/{name}", written, write_type=write_type, recursive=True)
        paths = [f"/{write_type}/{name}" for write_type in WRITE_TYPES for name in data]
        for path in paths:
            wait_until(lambda path=path: files.get_status(path).is_persisted, 60, f"{path} being persisted")
        assert there(hdfs, folder) == set(paths)
    served.worker.kill()
    served.add_worker()
    with served.file_system() as files:
        for path in paths:
            assert files.read_bytes(path) == data[path.rpartition("/")[2]], path


def test_both_sides_see_what_the_other_does(served: Cluster, hdfs: HdfsServer, folder: str) -> None:
    """Hive writes a partition past this cluster; a job of this cluster renames and deletes others."""
    root = folder.removeprefix(hdfs.address)
    hdfs.client.mkdirs(f"{root}/table/a b/ü", 0o755, True)
    with hdfs.client.create(f"{root}/table/a b/ü/part") as file:
        file.write(b"old")
    with served.file_system(user_file_metadata_sync_interval="0") as files:
        assert [info.path for info in files.list_status("/table", recursive=True)] == [
            "/table/a b",
            "/table/a b/ü",
            "/table/a b/ü/part",
        ]
        assert files.read_bytes("/table/a b/ü/part") == b"old"
        hdfs.client.delete(f"{root}/table/a b/ü/part")
        with hdfs.client.create(f"{root}/table/a b/ü/part") as file:
            file.write(b"newer")
        assert files.read_bytes("/table/a b/ü/part") == b"newer"
        files.rename("/table/a b", "/table/moved")
        assert {path for path in there(hdfs, folder) if "table" in path} == {"/table/moved/ü/part"}
        files.delete("/table", recursive=True)
        assert hdfs.client.list_status(root) is not None
        assert not any("table" in path for path in there(hdfs, folder))


@pytest.mark.parametrize("write_type", ["CACHE_THROUGH", "THROUGH"])
def test_a_folder_is_renamed_while_a_file_in_it_is_written(
    served: Cluster, hdfs: HdfsServer, folder: str, write_type: str
) -> None:
    """A job renames its output before a late task ends: the task's temporary file stayed there for ever."""
    old, new = f"/old-{write_type}", f"/new-{write_type}"
    with served.file_system() as files:
        file = files.create_file(f"{old}/f", write_type=write_type, recursive=True)
        file.write(b"x" * (1 << 20))
        wait_until(lambda: unfinished(hdfs, folder), 30, "the worker writing the file")
        files.rename(old, new)
        with pytest.raises(AlluxioError):
            file.close()
        assert files.list_status(new) == []
    wait_until(lambda: not unfinished(hdfs, folder), 30, "HDFS without temporary files")


def test_a_folder_is_mounted_by_its_address(served: Cluster, hdfs: HdfsServer) -> None:
    other = hdfs.new_folder()
    with served.file_system() as files:
        files.mount("/mounted", other)
        files.write_bytes("/mounted/f", b"data", write_type="CACHE_THROUGH")
        assert there(hdfs, other) == {"/f"}
        files.unmount("/mounted")
        assert there(hdfs, other) == {"/f"}
