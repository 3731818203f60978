"""Which folders a master takes for its under storage, and which for what a missing mount leaves behind."""

from __future__ import annotations

import shutil
from collections.abc import Sequence
from pathlib import Path

import pytest

from pyalluxio.errors import UfsError
from pyalluxio.master.namespace.storage.mounted_folder import FolderRecord, MountedFolder
from pyalluxio.ufs.local import known_folder
from pyalluxio.ufs.local.host_mounts import HostMount, is_mount_point, mount_of
from pyalluxio.ufs.local.known_folder import KnownFolder
from pyalluxio.ufs.local.nested_mounts import KnownMount, mounts_of, text_of
from tests.support.master.master_harness import Disk


class Host:
    """A host on which a share may be mounted at `nas`; its inode and device are those of a real folder."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.mounts = {"/": "ext4"}
        self.journaled: KnownFolder | None = None
        self.journaled_mounts: tuple[KnownMount, ...] = ()
        self.term = 1
        self.mount("nfs4")

    @property
    def root(self) -> Path:
        return self.folder / "nas" / "alluxio"

    def mount(self, kind: str, name: str = "share") -> None:
        """Mount a share, which keeps its files and its inode wherever it is."""
        share = self.folder / name
        (share / "alluxio").mkdir(parents=True, exist_ok=True)
        nas = self.folder / "nas"
        if nas.is_dir() and not nas.is_symlink():
            shutil.rmtree(nas)
        nas.unlink(missing_ok=True)
        nas.symlink_to(share)
        self.mounts[str(nas)] = kind

    def unmount(self) -> None:
        """Leave the empty folder below the mount point."""
        nas = self.folder / "nas"
        nas.unlink()
        (nas / "alluxio").mkdir(parents=True)
        del self.mounts[str(nas)]

    def mount_of(self, path: str) -> HostMount:
        point = max((point for point in self.mounts if path.startswith(point)), key=len)
        return HostMount(point, self.mounts[point])

    def open(self, *, is_checked: bool = True) -> MountedFolder:
        """Return the folder as a master that has just started opens it."""

        async def record(folder: KnownFolder) -> bool:
            self.journaled = KnownFolder.of(folder.text())
            return True

        async def record_mounts(mounts: Sequence[KnownMount]) -> bool:
            self.journaled_mounts = mounts_of(text_of(mounts))
            return True

        journal = FolderRecord(
            lambda: self.journaled, record, lambda: self.journaled_mounts, record_mounts, lambda: self.term
        )
        return MountedFolder(str(self.root), journal, is_checked=is_checked)


@pytest.fixture
def host(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Host:
    host = Host(tmp_path)
    monkeypatch.setattr(known_folder, "mount_of", host.mount_of)
    monkeypatch.setattr(known_folder, "is_mount_point", lambda path: path in host.mounts)
    return host


async def write(folder: MountedFolder, name: str) -> None:
    writer = await folder.create(f"{folder.root}/{name}")
    await writer.close()


@pytest.mark.parametrize("restarted", [False, True], ids=["running", "started without the mount"])
async def test_the_folder_below_a_missing_mount_is_refused(host: Host, restarted: bool) -> None:
    """It would take every file, and lack every stored one; both are wrong as soon as the share is back."""
    folder = host.open()
    await write(folder, "f")
    number = await folder.inode_for_others()
    host.unmount()
    folder = host.open() if restarted else folder
    path = f"{folder.root}/f"
    for call in (
        write(folder, "g"),
        folder.status(path),
        folder.list(folder.root),
        folder.read(path, 0, 1),
        folder.make_directory(f"{folder.root}/d"),
        folder.delete_file(path),
        folder.rename_file(path, f"{path}2"),
        folder.set_mode(path, 0o600),
    ):
        with pytest.raises(UfsError, match=r"nothing is mounted at .*/nas, where its files were \(nfs4\)"):
            await call
    assert list(host.root.iterdir()) == []
    assert await folder.inode_for_others() == number, "workers would take the empty folder for the right one"
    host.mount("nfs4")
    await write(folder, "g")
    assert {status.name for status in await folder.list(folder.root) or ()} == {"f", "g"}


async def test_a_missing_folder_has_no_empty_listing(host: Host) -> None:
    """Below the mount point there may be nothing at all: that does not mean that all files were deleted."""
    folder = host.open()
    await write(folder, "f")
    host.unmount()
    host.root.rmdir()
    with pytest.raises(UfsError, match="does not exist on .*: mount its disk"):
        await folder.status(f"{folder.root}/f")
    assert await folder.status(folder.root) is None


async def test_a_folder_that_is_away_during_one_call(host: Host, monkeypatch: pytest.MonkeyPatch) -> None:
    """Its share is mounted again right after the call: stored files would count as deleted, or as never stored."""
    folder = host.open()
    (host.root / "d").mkdir()
    for name in ("f", "d/g"):
        await write(folder, name)
    look = folder._is_same
    looks = 0

    def away_during_the_first_call(paths: Sequence[str]) -> bool:
        nonlocal looks
        looks += 1
        if looks == 2:
            host.mount("nfs4")
        is_same = look(paths)
        if looks == 1:
            host.unmount()
        return is_same

    monkeypatch.setattr(folder, "_is_same", away_during_the_first_call)
    assert await folder.status(f"{folder.root}/f") is not None
    looks = 0
    assert [status.name for status in await folder.list(f"{folder.root}/d") or ()] == ["g"]
    looks = 0
    assert await folder.delete_file(f"{folder.root}/f")
    looks = 0
    assert await folder.delete_directory(f"{folder.root}/d", recursive=True)
    assert list(host.root.iterdir()) == []


async def test_a_folder_that_goes_right_after_a_change(host: Host, monkeypatch: pytest.MonkeyPatch) -> None:
    """The change is done: called a failure, a deleted file would stay in the namespace without its content."""
    folder = host.open()
    (host.root / "d").mkdir()
    for name in ("f", "g", "h"):
        await write(folder, name)
    look = folder._is_same
    looks = 0

    def away_after_the_call(paths: Sequence[str]) -> bool:
        nonlocal looks
        looks += 1
        if looks == 2:
            host.unmount()
        return look(paths)

    monkeypatch.setattr(folder, "_is_same", away_after_the_call)
    assert await folder.delete_file(f"{folder.root}/f")
    looks = 0
    await folder.rename_file(f"{folder.root}/g", f"{folder.root}/g2")
    looks = 0
    await folder.set_mode(f"{folder.root}/h", 0o600)
    looks = 0
    assert await folder.delete_directory(f"{folder.root}/d")
    looks = 0
    with pytest.raises(UfsError, match="nothing is mounted at"):
        await folder.delete_file(f"{folder.root}/f")
    host.mount("nfs4")
    assert sorted(path.name for path in host.root.iterdir()) == ["g2", "h"]


async def test_other_disks_at_the_old_place_are_fine(host: Host) -> None:
    """Files are copied to new disks, which have other inodes, and mounted where the old ones were."""
    folder = host.open()
    await write(folder, "f")
    host.unmount()
    host.mount("xfs", name="new")
    await write(folder, "g")
    await write(host.open(), "h")
    host.unmount()
    with pytest.raises(UfsError, match="xfs"):
        await write(host.open(), "i")


async def test_files_that_moved_to_the_disk_below_for_good(host: Host) -> None:
    """One start without the check is enough."""
    await write(host.open(), "f")
    host.unmount()
    await write(host.open(is_checked=False), "g")
    await write(host.open(), "h")
    assert {"g", "h"} <= {file.name for file in host.root.iterdir()}


async def test_a_host_that_has_the_same_folder_elsewhere(host: Host) -> None:
    """The file server itself may be a master: the folder is on its own disk there, under the same inode."""
    await write(host.open(), "f")
    journaled = host.journaled
    host.mounts = {"/": "ext4"}
    await write(host.open(), "g")
    assert host.journaled == journaled


async def test_a_folder_that_cannot_be_missed_is_not_recorded(host: Host) -> None:
    """The root of a host is always mounted; most clusters need no entry in the journal."""
    host.mounts = {"/": "ext4"}
    await write(host.open(), "f")
    assert host.journaled is None


async def test_the_journal_remembers_the_folder(host: Host) -> None:
    """The next leader may be on the host that lacks the mount, and must not show the attribute to users."""
    disk = Disk(alluxio__master__mount__table__root__ufs=str(host.root))
    async with disk.master() as cluster:
        await cluster.names("/", interval_ms=0)
        assert not (await cluster.status("/")).xattr
    host.unmount()
    async with disk.master() as cluster:
        with pytest.raises(UfsError, match="nothing is mounted at"):
            await cluster.master.file_system.under_storages.of_mount(1).list(str(host.root))
    disk.check()


def test_the_mount_table_of_this_host() -> None:
    assert mount_of("/proc/self") == HostMount("/proc", "proc")
    assert is_mount_point("/proc")
    assert not is_mount_point("/proc/self")


@pytest.mark.parametrize("text", ["", "x", "{}", "[]", '["/a", "b", "/", "ext4"]', "7"])
def test_a_record_that_cannot_be_read_says_nothing(text: str) -> None:
    """Another version may write it otherwise: no reason to refuse a folder."""
    assert KnownFolder.of(text) is None
