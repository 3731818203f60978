"""A folder as storage gets from the cluster what it would get from a program: links, modes and versions."""

from __future__ import annotations

import fcntl
import getpass
import os
import stat
import tempfile
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from pyalluxio.client import FileSystem
from pyalluxio.errors import Aborted, AlluxioError, InvalidArgument, PermissionDenied
from pyalluxio.fsspec import AlluxioFileSystem
from tests.support.e2e import cluster as clusters
from tests.support.e2e import mounted
from tests.support.e2e.cluster import Cluster
from tests.support.e2e.mounted import needs_fuse
from tests.support.waiting import wait_until

pytestmark = pytest.mark.e2e

WRITE_TYPES = ("CACHE_THROUGH", "THROUGH", "ASYNC_THROUGH")
DATA_SET = {"a": "the only copy", "sub/b": "of this, too"}
THROUGH = {"alluxio.user.file.writetype.default": "CACHE_THROUGH"}


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    master = {"alluxio.master.ttl.checker.interval": "200ms", **THROUGH}
    with clusters.running(tmp_path_factory.mktemp("cluster"), master=master) as running:
        yield running


@pytest.fixture(scope="module")
def fs(cluster: Cluster) -> Iterator[FileSystem]:
    with cluster.file_system(**THROUGH) as client:
        yield client


@pytest.fixture(scope="module")
def spec(cluster: Cluster) -> AlluxioFileSystem:
    return AlluxioFileSystem(properties=dict(cluster.client), skip_instance_cache=True)


@pytest.fixture(scope="module")
def mount(cluster: Cluster, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Path]:
    with mounted.host(tmp_path_factory.mktemp("host"), {**cluster.client, **THROUGH}) as host:
        yield host.mount().here


@pytest.fixture
def run(cluster: Cluster) -> Path:
    """A new directory in the storage, whose name is also its path in the cluster."""
    return Path(tempfile.mkdtemp(dir=cluster.ufs))


@pytest.fixture
def top(run: Path, fs: FileSystem) -> str:
    return f"/{run.name}"


@pytest.fixture
def data_set(run: Path, tmp_path: Path) -> Iterator[Path]:
    """Files outside the storage, linked as `data`; they have to survive the test."""
    (tmp_path / "set/sub").mkdir(parents=True)
    for name, text in DATA_SET.items():
        (tmp_path / "set" / name).write_text(text)
    (run / "data").symlink_to(tmp_path / "set")
    (run / "file").symlink_to(tmp_path / "set/a")
    (run / "dangling").symlink_to("nowhere")
    (run / "loop").symlink_to(".")
    (run / "log").write_text("x")
    yield tmp_path / "set"
    assert {name: (tmp_path / "set" / name).read_text() for name in DATA_SET} == DATA_SET


def stored(fs: FileSystem, path: str) -> None:
    wait_until(lambda: fs.get_status(path).is_persisted)


def compared_id(fs: FileSystem, path: str) -> int:
    return fs.get_status(path, sync_interval_ms=0).file_id


# --- symbolic links --------------------------------------------------------------------------------------------------


def test_a_tree_loses_only_its_links(fs: FileSystem, run: Path, top: str, data_set: Path) -> None:
    """A new file behind the link made the master delete the known ones one by one."""
    fs.list_status(top, recursive=True)
    (data_set / "new").touch()
    fs.delete(top, recursive=True)
    assert not run.exists()


def test_a_link_is_deleted_like_a_file(fs: FileSystem, run: Path, top: str, data_set: Path) -> None:
    (data_set / "spare").touch()
    assert fs.get_status(f"{top}/data").is_link and len(fs.list_status(f"{top}/data")) == 3
    fs.delete(f"{top}/data/spare")  # named on purpose
    fs.list_status(top)
    for name in ("data", "file"):
        fs.delete(f"{top}/{name}")
    assert {path.name for path in run.iterdir()} == {"dangling", "loop", "log"} and not (data_set / "spare").exists()


def test_deleting_path_by_path_is_refused_at_a_link(
    fs: FileSystem, spec: AlluxioFileSystem, top: str, data_set: Path
) -> None:
    """The endpoint gets keys, and fsspec patterns and lists, which do not show that they lead through a link."""
    fs.list_status(top, recursive=True)
    ways: list[Callable[[], object]] = [
        lambda: fs.delete(f"{top}/data/sub/b", as_key=True),
        lambda: fs.delete(f"{top}/data/sub", recursive=True, part_of=top),
        lambda: spec.rm(spec.find(top)),
        lambda: spec.rm(f"{top}/*/*", recursive=True),
    ]
    for way in ways:
        with pytest.raises(PermissionDenied, match=f'"{top}/data" is a symbolic link'):
            way()
    with pytest.raises(NotADirectoryError):
        spec.rmdir(f"{top}/data")


def test_a_move_to_another_storage_leaves_linked_files(
    fs: FileSystem, spec: AlluxioFileSystem, top: str, data_set: Path, tmp_path: Path
) -> None:
    (tmp_path / "other").mkdir()
    fs.mount(f"{top}-other", str(tmp_path / "other"))
    with pytest.raises(InvalidArgument, match=f"{top}/data is a symbolic link"):
        spec.mv(top, f"{top}-other/run")
    fs.unmount(f"{top}-other")


def test_the_mode_of_a_tree_ends_at_its_links(fs: FileSystem, run: Path, top: str, data_set: Path) -> None:
    (run / "file").unlink()
    before = {path: path.stat().st_mode for path in (data_set, *data_set.rglob("*"))}
    fs.list_status(top, recursive=True)
    fs.set_attribute(top, mode=0o777, recursive=True)
    assert (run / "log").stat().st_mode == 0o100777 and before == {path: path.stat().st_mode for path in before}


def test_an_expiring_tree_loses_only_its_links(fs: FileSystem, run: Path, top: str, data_set: Path) -> None:
    """With `recursive`, each file behind the link gets a TTL of its own, which may end first."""
    fs.list_status(top, recursive=True)
    fs.set_attribute(top, ttl_ms=3_600_000, ttl_action="DELETE", recursive=True)
    for name in ("data/a", "log"):
        fs.set_attribute(f"{top}/{name}", ttl_ms=0, ttl_action="DELETE")
    wait_until(lambda: not (run / "log").exists())
    fs.set_attribute(top, ttl_ms=0, ttl_action="DELETE")
    wait_until(lambda: not run.exists())


@needs_fuse
def test_a_mount_shows_links_and_caches_what_they_point_to(
    fs: FileSystem, mount: Path, run: Path, top: str, data_set: Path
) -> None:
    """`rm -r` took the link for a directory, and erased the data set."""
    (run / "v1").mkdir()
    (run / "v1/weights").write_text("1")
    (run / "latest").symlink_to("v1")
    here = mount / run.name
    assert {entry.name for entry in os.scandir(here) if entry.is_symlink()} == {"data", "latest"}
    assert (here / "latest").readlink() == Path("v1") and (here / "latest/weights").read_text() == "1"
    assert (here / "data/sub/b").read_text() == DATA_SET["sub/b"]
    wait_until(lambda: fs.get_status(f"{top}/data/sub/b").in_alluxio_percentage == 100)

    (here / "data").rename(here / "inputs")
    (here / "inputs/spare").write_text("new")
    assert (run / "inputs").readlink() == data_set and (data_set / "spare").read_text() == "new"
    (here / "inputs/spare").unlink()
    assert not (data_set / "spare").exists()
    (here / "inputs").rename(here / "latest")
    assert (here / "latest/a").read_text() == DATA_SET["a"] and (run / "v1/weights").exists()
    assert os.system(f"rm -r {here}") == 0 and not run.exists()


def test_a_recursive_change_skips_links_to_files(fs: FileSystem, run: Path, top: str, tmp_path: Path) -> None:
    """`chmod -R 777` would open a key that somebody has linked into the tree, and `chown -R` would stop at it."""
    (key := tmp_path / "key").touch(0o600)
    (run / "link").symlink_to(key)
    (run / "own").touch(0o600)
    fs.list_status(top)
    fs.set_attribute(top, mode=0o777, recursive=True)
    fs.set_attribute(top, owner=getpass.getuser(), recursive=True)
    for name, mode in (("link", 0o600), ("own", 0o777)):
        assert (run / name).stat().st_mode & 0o777 == fs.get_status(f"{top}/{name}").mode == mode


# --- rewrites --------------------------------------------------------------------------------------------------------


def linked_file(run: Path) -> None:
    for name in ("target", "shared"):
        (run / name).write_text("old")
        (run / name).chmod(0o640)
        os.setxattr(run / name, "user.origin", b"lab")
    (run / "link").symlink_to("target")
    os.link(run / "shared", run / "twin")


def assert_rewritten(run: Path, text: str) -> None:
    assert (run / "link").is_symlink() and (run / "shared").samefile(run / "twin")
    for name in ("target", "twin"):
        found = (run / name).read_text(), os.getxattr(run / name, "user.origin"), (run / name).stat().st_mode & 0o777
        assert found == (text, b"lab", 0o640)


@needs_fuse
def test_an_empty_file_that_is_emptied_gets_a_new_time(fs: FileSystem, mount: Path, run: Path, top: str) -> None:
    """`: > stamp` tells programs that read the folder when a step has run. It must not replace what others use."""
    for name in ("stamp", "lock", "filled"):
        (run / name).touch()
        (run / name).chmod(0o640)
        os.utime(run / name, (5, 5))
    here, lock_id = mount / run.name, compared_id(fs, f"{top}/lock")
    number = (here / "stamp").stat().st_ino
    (here / "stamp").open("wb").close()
    found = (run / "stamp").stat()
    assert found.st_mtime > 5 and stat.S_IMODE(found.st_mode) == 0o640 and (here / "stamp").stat().st_ino == number
    with (here / "lock").open("wb") as file:
        fcntl.flock(file, fcntl.LOCK_EX)
    assert compared_id(fs, f"{top}/lock") == lock_id
    with (here / "filled").open("wb"):
        (run / "filled").write_text("later")
    assert (run / "filled").read_text() == "later"


@pytest.mark.parametrize("write_type", WRITE_TYPES)
def test_an_overwrite_keeps_what_open_keeps(fs: FileSystem, run: Path, top: str, write_type: str) -> None:
    linked_file(run)
    fs.list_status(top)
    for path in (f"{top}/link", f"{top}/shared"):
        for text in ("first", "second"):
            fs.write_bytes(path, text.encode(), overwrite=True, write_type=write_type)
        stored(fs, path)
        assert fs.get_status(path).file_id == compared_id(fs, path), "it stays cached"
    assert_rewritten(run, "second")


@pytest.mark.parametrize("write_type", WRITE_TYPES)
def test_a_rename_replaces_only_the_name(fs: FileSystem, run: Path, top: str, write_type: str) -> None:
    linked_file(run)
    fs.list_status(top)
    for name in ("link", "shared"):
        fs.write_bytes(f"{top}/new", b"first", write_type="THROUGH")
        fs.write_bytes(f"{top}/new", b"other", overwrite=True, write_type=write_type)
        fs.replace(f"{top}/new", f"{top}/{name}")
        stored(fs, f"{top}/{name}")
    assert [(run / name).read_text() for name in ("link", "shared", "target", "twin")] == ["other"] * 2 + ["old"] * 2


@needs_fuse
def test_edits_on_a_mount_keep_what_open_keeps(mount: Path, run: Path) -> None:
    linked_file(run)
    for name in ("link", "shared"):
        with (mount / run.name / name).open("r+") as file:
            os.fchmod(file.fileno(), 0o600)
            file.write("O")
        with (mount / run.name / name).open("w") as file:
            file.write("new")
            os.fchmod(file.fileno(), 0o640)
        with (mount / run.name / name).open("a") as file:
            file.write("er")
    wait_until(lambda: (run / "link").read_text() == (run / "shared").read_text() == "newer")
    assert_rewritten(run, "newer")


# --- the umask -------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("write_type", WRITE_TYPES)
def test_new_paths_heed_the_umask(fs: FileSystem, run: Path, top: str, write_type: str) -> None:
    before = os.umask(0o027)
    try:
        fs.write_bytes(f"{top}/parent/file", b"private", recursive=True, write_type=write_type)
        fs.write_bytes(f"{top}/chosen", b"public", mode=0o644)
        fs.create_directory(f"{top}/folder")
    finally:
        os.umask(before)
    stored(fs, f"{top}/parent/file")
    modes = {str(path.relative_to(run)): stat.S_IMODE(path.stat().st_mode) for path in run.rglob("*")}
    assert modes == {"parent": 0o750, "parent/file": 0o640, "chosen": 0o644, "folder": 0o750}


def test_copies_are_as_private_as_their_sources(cluster: Cluster, run: Path, top: str, tmp_path: Path) -> None:
    (tmp_path / "keys").mkdir(mode=0o700)
    (tmp_path / "keys/key").touch(mode=0o600)
    for words in (("copyFromLocal", tmp_path / "keys", f"{top}/keys"), ("cp", "-R", f"{top}/keys", f"{top}/again")):
        assert cluster.alluxio("fs", *words, **THROUGH).returncode == 0
    assert sorted(stat.S_IMODE(path.stat().st_mode) for path in run.rglob("*")) == [0o600, 0o600, 0o700, 0o700]


# --- equal length and time -------------------------------------------------------------------------------------------


def publish(path: Path, content: bytes, *, in_place: bool = False) -> None:
    written = path if in_place else path.with_name("new")
    written.write_bytes(content)
    os.utime(written, (1e9, 1e9))
    written.rename(path)


@pytest.mark.parametrize("in_place", [False, True])
def test_other_bytes_with_the_same_length_and_time_are_noticed(
    fs: FileSystem, run: Path, top: str, in_place: bool
) -> None:
    """`tar`, `cp -p` and `rsync` set the time, and reproducible archives always have the same one."""
    path = f"{top}/weights"
    publish(run / "weights", b"version 1")
    assert fs.read_bytes(path) == b"version 1"
    first = fs.get_status(path)
    publish(run / "weights", b"version 2", in_place=in_place)
    assert fs.get_status(path, sync_interval_ms=0).stable_id != first.stable_id
    assert fs.read_bytes(path) == b"version 2"
    seen = fs.get_status(path)
    publish(run / "weights", b"version 3", in_place=in_place)
    with pytest.raises(Aborted):
        fs.write_bytes(path, b"an edit of version 2", if_file_id=seen.file_id)
    assert (run / "weights").read_bytes() == b"version 3"


@pytest.mark.parametrize("in_place", [False, True])
def test_a_reader_never_gets_parts_of_both(fs: FileSystem, run: Path, top: str, in_place: bool) -> None:
    length = 80 << 20  # two blocks
    for name in ("weights", "other"):
        with (run / name).open("wb") as file:
            file.truncate(length)
        os.utime(run / name, (1e9, 1e9))
    with fs.open_file(f"{top}/weights", read_type="NO_CACHE") as reader:
        assert reader.read(1) == b"\0"
        changed = run / ("weights" if in_place else "other")
        with changed.open("r+b") as file:
            os.pwrite(file.fileno(), b"2", length - 1)
        os.utime(changed, (1e9, 1e9))
        changed.rename(run / "weights")
        with pytest.raises(AlluxioError, match=r"replaced|Open it again"):
            reader.pread(length - 1, 1)


@pytest.mark.parametrize("write_type", WRITE_TYPES)
def test_other_changes_keep_a_file_cached(fs: FileSystem, run: Path, top: str, write_type: str) -> None:
    """Each of them sets its change time."""
    fs.write_bytes(f"{top}/file", b"first", recursive=True, write_type=write_type)
    stored(fs, f"{top}/file")
    file_id = fs.get_status(f"{top}/file").file_id
    assert compared_id(fs, f"{top}/file") == file_id
    changes: list[Callable[[], object]] = [
        lambda: fs.rename(f"{top}/file", f"{top}/moved"),
        lambda: fs.set_attribute(f"{top}/moved", mode=0o600),
        lambda: fs.set_attribute(f"{top}/moved", mode=0o600),
        lambda: (run / "moved").chmod(0o640),
        lambda: os.link(run / "moved", run / "twin"),
        lambda: (run / "twin").unlink(),
    ]
    for change in changes:
        change()
        assert compared_id(fs, f"{top}/moved") == file_id
    fs.write_bytes(f"{top}/moved", b"second", if_file_id=file_id)
    assert fs.get_status(f"{top}/moved").file_id == compared_id(fs, f"{top}/moved")


def test_a_move_to_another_file_system_keeps_files_cached(fs: FileSystem, run: Path, top: str) -> None:
    with tempfile.TemporaryDirectory(dir="/dev/shm") as other:
        (run / "elsewhere").symlink_to(other)
        fs.write_bytes(f"{top}/folder/file", b"data", recursive=True)
        file_id = fs.get_status(f"{top}/folder/file").file_id
        fs.get_status(f"{top}/elsewhere")
        fs.rename(f"{top}/folder", f"{top}/elsewhere/folder")
        assert compared_id(fs, f"{top}/elsewhere/folder/file") == file_id


@needs_fuse
def test_a_name_that_another_program_has_just_taken_is_refused_at_the_open(mount: Path, run: Path, top: str) -> None:
    """A shell ignores the error of `close`, so two jobs would both believe that they hold the lock."""
    here = mount / run.name
    assert not list(here.iterdir())
    for name in ("lock", "log"):
        assert not (here / name).exists()
        (run / name).write_text("other\n")
    with pytest.raises(FileExistsError):
        os.open(here / "lock", os.O_WRONLY | os.O_CREAT | os.O_EXCL)
    assert os.system(f"echo mine >> {here}/log") == 0
    assert ((run / "lock").read_text(), (run / "log").read_text()) == ("other\n", "other\nmine\n")
