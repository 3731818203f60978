"""Which folders a worker takes for the master's."""

from __future__ import annotations

from pathlib import Path

import pytest

from pyalluxio.errors import UfsFileDoesNotExist, Unavailable
from pyalluxio.ufs.local import host_mounts, known_folder, nested_mounts, shared_folder
from pyalluxio.ufs.local.host_mounts import HostMount
from pyalluxio.ufs.local.nested_mounts import KnownMount
from pyalluxio.worker.ufs import shared_folder as worker_folder
from pyalluxio.worker.ufs.shared_folder import MastersFolder, SharedFolder


class Master:
    """Returns the inode of its folder, and counts the requests."""

    def __init__(self, folder: Path) -> None:
        self.folder: Path | None = folder
        self.asked = 0
        self.mounts: tuple[KnownMount, ...] | None = None

    @property
    def inode(self) -> int | None:
        return None if self.folder is None else self.folder.stat().st_ino

    async def ask(self) -> MastersFolder:
        self.asked += 1
        return MastersFolder(self.inode, self.mounts)


@pytest.fixture
def disk(monkeypatch: pytest.MonkeyPatch) -> dict[str, str]:
    """The type of the file system that holds each path, by a name in it; "" is a part of all."""
    types = {"": "ext4"}

    def file_system_type(path: str) -> str:
        return next(kind for name, kind in reversed(types.items()) if name in path)

    monkeypatch.setattr(shared_folder, "file_system_type", file_system_type)
    return types


@pytest.fixture
def master(tmp_path: Path) -> Master:
    (tmp_path / "theirs").mkdir()
    (tmp_path / "below").mkdir()
    return Master(tmp_path / "theirs")


def opened(folder: Path, master: Master) -> SharedFolder:
    assert master.inode is not None
    return SharedFolder(str(folder), MastersFolder(master.inode), master.ask)


async def write(folder: SharedFolder, name: str) -> None:
    writer = await folder.create(f"{folder.root}/{name}")
    await writer.write(b"x")
    await writer.close()


async def test_nothing_is_written_below_a_missing_mount(tmp_path: Path, master: Master, disk: dict[str, str]) -> None:
    """The master would believe it stored."""
    folder = opened(tmp_path / "below", master)
    with pytest.raises(Unavailable, match="is not the master's folder"):
        await write(folder, "f")
    assert not list((tmp_path / "below").iterdir())
    # A file that is missing there may well exist: its reader has to ask another worker.
    with pytest.raises(Unavailable):
        await folder.read(f"{folder.root}/f", 0, 1)
    with pytest.raises(Unavailable):
        await folder.open_reader(f"{folder.root}/f")


async def test_a_folder_that_is_missing_says_nothing_of_its_files(tmp_path: Path, master: Master) -> None:
    """A job continues without an input that is reported missing; a job that waits for the mount reads it."""
    folder = opened(tmp_path / "gone", master)
    for work in (folder.read(f"{folder.root}/f", 0, 1), folder.open_reader(f"{folder.root}/f"), write(folder, "f")):
        with pytest.raises(Unavailable, match="mount its disk"):
            await work


@pytest.mark.parametrize("way", ["open_reader", "read"])
async def test_a_folder_that_comes_back_while_a_file_is_opened(
    tmp_path: Path, master: Master, monkeypatch: pytest.MonkeyPatch, way: str
) -> None:
    """Its disk is mounted again in that moment: the reader must not hear that the file does not exist."""
    folder, root = opened(tmp_path / "theirs", master), tmp_path / "theirs"
    await write(folder, "f")
    away = root.rename(tmp_path / "away")
    look = folder._require_shared

    async def mounted_again(path: str) -> None:
        away.rename(root)
        await look(path)

    monkeypatch.setattr(folder, "_require_shared", mounted_again)
    if way == "read":
        assert await folder.read(f"{root}/f", 0, 1) == b"x"
    else:
        async with await folder.open_reader(f"{root}/f") as reader:
            assert await reader.read(1) == b"x"


async def test_the_same_folder_is_no_question_for_the_master(
    tmp_path: Path, master: Master, disk: dict[str, str]
) -> None:
    folder = opened(tmp_path / "theirs", master)
    await write(folder, "f")
    assert await folder.read(f"{folder.root}/f", 0, 9) == b"x"
    with pytest.raises(UfsFileDoesNotExist):
        await folder.read(f"{folder.root}/g", 0, 9)
    assert master.asked == 0


async def test_a_storage_that_moved_is_found_again(tmp_path: Path, master: Master, disk: dict[str, str]) -> None:
    """New disks, copied and mounted at the old place, have other inodes; a worker that runs must not refuse them."""
    folder = opened(tmp_path / "below", master)
    master.folder = tmp_path / "below"
    await write(folder, "f")
    await write(folder, "g")
    assert master.asked == 1


@pytest.mark.parametrize("kind", ["nfs4", "fuse.juicefs", "cifs", "overlay", ""])
async def test_only_an_own_disk_proves_anything(
    tmp_path: Path, master: Master, disk: dict[str, str], kind: str
) -> None:
    """Some network file systems number their folders on each host anew: they must go on working."""
    disk[""] = kind
    await write(opened(tmp_path / "below", master), "f")


async def test_a_master_that_cannot_report_stops_no_one(tmp_path: Path, master: Master, disk: dict[str, str]) -> None:
    folder = opened(tmp_path / "below", master)
    master.folder = None
    await write(folder, "f")


async def test_what_is_mounted_below_may_be_shared(tmp_path: Path, master: Master, disk: dict[str, str]) -> None:
    """With /mnt as under storage and a mount in /mnt/nas, each host has a /mnt of its own."""
    folder = opened(tmp_path / "below", master)
    disk["nas"] = "nfs4"
    (tmp_path / "below/nas").mkdir()
    await write(folder, "nas/deep/f")
    with pytest.raises(Unavailable):
        await write(folder, "beside/f")


async def test_a_master_without_its_folder_is_asked_again(
    tmp_path: Path, master: Master, disk: dict[str, str], monkeypatch: pytest.MonkeyPatch
) -> None:
    """Its own mount may have come late; the worker must not go without protection until it is restarted."""
    folder = SharedFolder(str(tmp_path / "below"), MastersFolder(), master.ask)
    await write(folder, "f")
    monkeypatch.setattr(worker_folder, "ASK_AGAIN_S", 0.0)
    with pytest.raises(Unavailable):
        await write(folder, "g")


def test_the_type_of_a_file_system_is_that_of_its_mount() -> None:
    assert host_mounts.file_system_type("/proc/self") == "proc"
    assert host_mounts.file_system_type("/dev/shm") == "tmpfs"


async def test_a_share_that_is_unmounted_while_the_worker_runs(
    tmp_path: Path, master: Master, monkeypatch: pytest.MonkeyPatch
) -> None:
    """SMB and FUSE shares have no common inodes; what was written below before they were mounted is outdated."""
    nas, below = tmp_path / "nas", tmp_path / "below"
    mounts = {"/": "ext4", str(nas): "cifs"}
    monkeypatch.setattr(known_folder, "mount_of", lambda path: HostMount(point := max(mounts, key=len), mounts[point]))
    monkeypatch.setattr(known_folder, "is_mount_point", lambda path: path in mounts)
    (below / "f").write_bytes(b"old")
    (tmp_path / "theirs/f").write_bytes(b"new")
    nas.symlink_to(tmp_path / "theirs")
    folder = SharedFolder(str(nas), MastersFolder(), master.ask)
    assert await folder.read(f"{nas}/f", 0, 9) == b"new"
    nas.unlink()
    nas.symlink_to(below)
    del mounts[str(nas)]
    for call in (folder.read(f"{nas}/f", 0, 9), folder.open_reader(f"{nas}/f"), write(folder, "g")):
        with pytest.raises(Unavailable, match=r"nothing is mounted at .*/nas now"):
            await call
    assert [path.name for path in below.iterdir()] == ["f"]


@pytest.fixture
def table(monkeypatch: pytest.MonkeyPatch) -> dict[str, dict[str, str]]:
    """What is mounted on the worker's host, as `now`."""
    found = {"now": {"/": "ext4"}}
    monkeypatch.setattr(nested_mounts, "mount_points", lambda: found["now"])
    return found


async def test_a_share_inside_that_only_the_master_has(
    tmp_path: Path, master: Master, table: dict[str, dict[str, str]]
) -> None:
    """The folder below its mount point is part of the shared one, but no other host would see the files."""
    share = tmp_path / "theirs/share"
    share.mkdir()
    master.mounts = (KnownMount(str(share), 2, "nfs4"),)
    folder = SharedFolder(str(share.parent), await master.ask(), master.ask)
    for call in (write(folder, "share/f"), folder.read(f"{share}/f", 0, 1), folder.open_reader(f"{share}/f")):
        with pytest.raises(Unavailable, match=r"nothing is mounted at .*/share, .* \(nfs4\)"):
            await call
    await write(folder, "beside")
    table["now"] = {"/": "ext4", str(share): "nfs4"}
    await write(folder, "share/f")
    table["now"] = {"/": "ext4"}
    with pytest.raises(Unavailable):
        await folder.read(f"{share}/f", 0, 1)
    master.mounts = ()  # the masters were started without the check
    assert await folder.read(f"{share}/f", 0, 1) == b"x"


async def test_a_share_that_is_mounted_after_the_worker_asked(
    tmp_path: Path, master: Master, table: dict[str, dict[str, str]], monkeypatch: pytest.MonkeyPatch
) -> None:
    """The administrator forgot one host: its worker must not need a restart to notice."""
    share = tmp_path / "theirs/share"
    share.mkdir()
    folder = opened(share.parent, master)
    await write(folder, "share/f")
    master.mounts = (KnownMount(str(share), 2, "nfs4"),)
    monkeypatch.setattr(worker_folder, "ASK_AGAIN_S", 0.0)
    with pytest.raises(Unavailable, match="nothing is mounted at"):
        await write(folder, "share/g")
