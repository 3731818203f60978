"""Disks and network shares inside the folder of an under storage, which may be missing on a master's host."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path

import pytest

from pyalluxio.errors import UfsError
from pyalluxio.master.namespace.storage.mounted_folder import FolderRecord, MountedFolder
from pyalluxio.ufs.local import nested_mounts
from pyalluxio.ufs.local.known_folder import KnownFolder
from pyalluxio.ufs.local.nested_mounts import KNOWN_MAX, USED_MAX, KnownMount, NestedMounts, mounts_of, text_of
from tests.support.master.master_harness import Disk


class Host:
    """A host with folders at which shares can be mounted, and the journal of its cluster."""

    def __init__(self, folder: Path) -> None:
        self.root = folder / "disk"
        self.aside = folder / "aside"
        self.share = self.root / "a/share"
        self.share.mkdir(parents=True)
        (self.root / "beside").write_text("x")
        self.table = {"/": "ext4", "/proc": "proc"}
        self.term = 1
        self.journaled: tuple[KnownMount, ...] = ()
        (self.aside / "share").mkdir(parents=True)
        for name in ("f", "g"):
            (self.aside / "share" / name).write_text("new")
        self.mount()

    def mount(self, kind: str = "nfs4", mount_point: Path | None = None) -> None:
        """Let a share take the place of the folder below."""
        place = mount_point or self.share
        if place.exists():
            place.rename(self.aside / f"below-{place.name}")
        (self.aside / place.name).rename(place)
        self.table = {**self.table, str(place): kind}

    def unmount(self, mount_point: Path | None = None) -> None:
        place = mount_point or self.share
        place.rename(self.aside / place.name)
        (self.aside / f"below-{place.name}").rename(place)
        self.table = {at: kind for at, kind in self.table.items() if at != str(place)}

    def open(self, *, is_checked: bool = True) -> MountedFolder:
        """Return the under storage as a master that has just started opens it."""

        async def record(folder: KnownFolder) -> bool:
            return True

        async def record_mounts(mounts: Sequence[KnownMount]) -> bool:
            self.journaled = mounts_of(text_of(mounts))
            return True

        journal = FolderRecord(lambda: None, record, lambda: self.journaled, record_mounts, lambda: self.term)
        return MountedFolder(str(self.root), journal, is_checked=is_checked)


@pytest.fixture
def host(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Host:
    host = Host(tmp_path)
    monkeypatch.setattr(nested_mounts, "mount_points", lambda: host.table)
    return host


async def write(folder: MountedFolder, name: str) -> None:
    writer = await folder.create(f"{folder.root}/{name}")
    await writer.close()


async def names(folder: MountedFolder, name: str = "") -> list[str]:
    return [status.name for status in await folder.list(f"{folder.root}/{name}") or ()]


@pytest.mark.parametrize("restarted", [False, True], ids=["running", "started without the mount"])
async def test_only_what_lies_below_a_missing_mount_is_refused(host: Host, restarted: bool) -> None:
    """Writes would be hidden when the share is back, and its stored files would be forgotten or deleted meanwhile."""
    folder = host.open()
    assert await names(folder, "a") == ["share"]
    host.unmount()
    folder = host.open() if restarted else folder
    root, share = folder.root, str(host.share)
    for call in (
        write(folder, "a/share/h"),
        folder.status(share),
        folder.status(f"{share}/f"),
        folder.list(share),
        folder.read(f"{share}/f", 0, 1),
        folder.open_reader(f"{share}/f"),
        folder.make_directory(f"{share}/d"),
        folder.delete_file(f"{share}/f"),
        folder.delete_directory(share, recursive=True),
        folder.delete_directory(f"{root}/a", recursive=True),
        folder.rename_directory(f"{root}/a", f"{root}/b"),
        folder.rename_file(f"{root}/beside", f"{share}/beside"),
        folder.set_mode(share, 0o700),
    ):
        with pytest.raises(UfsError, match=r"is refused on .*nothing is mounted at .*/a/share, .* \(nfs4\)"):
            await call
    assert list(host.share.iterdir()) == []
    await write(folder, "a/later")
    assert await names(folder) == ["a", "beside"]
    assert await names(folder, "a") == ["later", "share"]
    host.mount()
    await write(folder, "a/share/h")
    assert await names(folder, "a/share") == ["f", "g", "h"]


@pytest.mark.parametrize("restarted", [False, True], ids=["running", "started without the mount"])
@pytest.mark.parametrize("target", ["nas", "nas/folder", "disk/a/share"])
async def test_a_link_leads_to_a_missing_mount(host: Host, target: str, restarted: bool) -> None:
    """Writes went to the folder below the mount point, and stored files behind the link counted as deleted."""
    nas = host.root.with_name("nas")
    nas.mkdir()
    (host.aside / "nas/folder").mkdir(parents=True)
    host.mount(mount_point=nas)
    mount_point = nas if target.startswith("nas") else host.share
    (host.root / "link").symlink_to(f"../{target}")
    folder = host.open()
    await write(folder, "link/stored")
    host.unmount(mount_point)
    folder = host.open() if restarted else folder
    link = f"{folder.root}/link"
    for call in (write(folder, "link/h"), folder.status(link), folder.status(f"{link}/stored"), folder.list(link)):
        with pytest.raises(UfsError, match=f"nothing is mounted at {mount_point}, "):
            await call
    assert list(mount_point.iterdir()) == []
    await write(folder, "later")
    host.mount(mount_point=mount_point)
    assert "stored" in await names(folder, "link")
    host.unmount(mount_point)
    (host.root / "link").unlink()
    (host.root / "link").symlink_to("a")
    await write(folder, "link/elsewhere")


def link_to_another_share(host: Host, target: str) -> Path:
    """Mount a share outside the folder, link to a path in it, and return its mount point."""
    nas = host.root.with_name("nas")
    nas.mkdir()
    (host.aside / "nas/folder").mkdir(parents=True)
    host.mount(mount_point=nas)
    (host.root / "link").symlink_to(f"../{target}")
    return nas


@pytest.mark.parametrize("target", ["nas", "nas/folder"])
async def test_a_link_that_nothing_used_leads_to_a_missing_mount(host: Host, target: str) -> None:
    """The first write after the loss went to the folder below the mount point."""
    nas = link_to_another_share(host, target)
    folder = host.open()
    await folder.status(f"{host.root}/beside")
    assert [mount.path for mount in folder.mounts_for_others() or ()] == [str(host.share)]
    host.unmount(nas)
    with pytest.raises(UfsError, match=f"nothing is mounted at {nas}, "):
        await write(folder, "link/h")
    assert list(nas.iterdir()) == []
    await write(folder, "later")


@pytest.mark.parametrize("in_parts", [False, True], ids=["whole", "in parts"])
@pytest.mark.parametrize("target", ["nas", "nas/folder"])
async def test_a_listed_link_is_remembered_over_a_restart(host: Host, target: str, in_parts: bool) -> None:
    """Users have seen the directory and write to it, also after the host came up without the share."""
    nas = link_to_another_share(host, target)
    folder = host.open()
    if in_parts:
        assert [key async for part in folder.children(folder.root) for key, _ in part] == ["a/", "beside", "link/"]
    else:
        assert await names(folder) == ["a", "beside", "link"]
    assert [mount.path for mount in host.journaled] == [str(nas)]
    host.unmount(nas)
    with pytest.raises(UfsError, match=f"nothing is mounted at {nas}, "):
        await write(host.open(), "link/h")


async def test_a_link_to_a_share_that_another_host_has_on_a_larger_disk(host: Host) -> None:
    """The file server's own mount point is above the folder that it shares, and no other host has it."""
    share = host.root.with_name("export") / "data"
    share.mkdir(parents=True)
    (host.root / "link").symlink_to(share)
    host.journaled = (KnownMount(str(share.parent), 2, "xfs"),)
    with pytest.raises(UfsError, match="nothing is mounted"):
        await write(host.open(), "link/f")
    host.table = {**host.table, str(share): "nfs4"}
    await write(host.open(), "link/f")


async def test_a_missing_mount_point_is_not_deleted(host: Host) -> None:
    """Programs remove the folder when they unmount; the files in the share are there all the same."""
    folder = host.open()
    await names(folder, "a/share")
    host.unmount()
    host.share.rmdir()
    (shown,) = await folder.list(f"{host.root}/a") or ()
    assert (shown.name, shown.is_directory, shown.owner) == ("share", True, "")
    host.share.parent.rmdir()
    assert await names(folder) == ["a", "beside"]
    for call in (folder.status(f"{host.root}/a"), folder.list(f"{host.root}/a")):
        with pytest.raises(UfsError, match="nothing is mounted at"):
            await call


async def test_a_mount_that_was_removed_for_good(host: Host) -> None:
    """One start without the check is enough; what is mounted then is still missed later."""
    (host.aside / "other").mkdir()
    host.mount("xfs", host.root / "other")
    folder = host.open()
    await names(folder)
    await names(folder, "a/share")
    host.unmount()
    await write(host.open(is_checked=False), "a/share/h")
    folder = host.open()
    assert await names(folder, "a/share") == ["h"]
    (host.aside / "below-other").mkdir()
    host.unmount(host.root / "other")
    with pytest.raises(UfsError, match=r"/other, .* \(xfs\)"):
        await write(folder, "other/f")


async def test_a_mount_that_nothing_used(host: Host) -> None:
    """A write must not go below it; but one whose folder is removed, too, such as a container's volume, is over."""
    folder = host.open()
    await folder.status(f"{host.root}/beside")
    assert host.journaled == ()
    host.unmount()
    with pytest.raises(UfsError, match="nothing is mounted at"):
        await write(folder, "a/share/h")
    host.share.rmdir()
    assert await folder.status(str(host.share)) is None
    await write(folder, "a/share/h")


@pytest.mark.parametrize("kind", ["tmpfs", "overlay", "squashfs", "proc", "vfat"])
async def test_mounts_that_come_and_go_are_not_missed(host: Host, kind: str) -> None:
    """With `/` or a home as under storage there are hundreds; no path may be refused for one that has ended."""
    host.table = {**host.table, str(host.share): kind}
    folder = host.open()
    await names(folder, "a/share")
    host.unmount()
    assert await names(folder, "a/share") == []
    assert host.journaled == ()


@pytest.mark.parametrize("kind", [None, "autofs"])
async def test_a_mount_on_demand(host: Host, kind: str | None, monkeypatch: pytest.MonkeyPatch) -> None:
    """It is unmounted when it is idle, and takes place at the next access."""
    folder = host.open()
    await names(folder, "a/share")
    host.unmount()
    if kind is not None:
        host.table = {**host.table, str(host.share): kind}
    look = nested_mounts.number_of

    def mounting(path: str) -> tuple[int, int]:
        if path == str(host.share) and host.table.get(path) in (None, "autofs"):
            host.mount()
        return look(path)

    monkeypatch.setattr(nested_mounts, "number_of", mounting)
    assert await names(folder, "a") == ["share"]
    assert host.table.get(str(host.share)) == kind, "a listing of the folder above mounted it"
    assert await names(folder, "a/share") == ["f", "g"]


async def test_a_host_that_has_the_share_on_its_own_disk(host: Host) -> None:
    """The file server itself may be a master: there the same folder is not a mount."""
    await names(host.open(), "a/share")
    host.table = {"/": "ext4"}
    folder = host.open()
    await write(folder, "a/share/h")
    assert await names(folder, "a/share") == ["f", "g", "h"]


async def test_other_masters_may_have_changed_the_record(host: Host) -> None:
    """A master that leads again has to know what the leader before it has seen, and what that has accepted."""
    folder = host.open()
    await names(folder, "a/share")
    host.unmount()
    with pytest.raises(UfsError):
        await names(folder, "a/share")
    seen, host.journaled, host.term = host.journaled, (), 2
    assert await names(folder, "a/share") == []
    host.journaled, host.term = seen, 3
    with pytest.raises(UfsError):
        await names(folder, "a/share")


async def test_a_folder_is_renamed_with_the_mount_in_it(host: Host) -> None:
    """The kernel moves the mount along, and does not report it."""
    folder = host.open()
    await names(folder, "a/share")
    await folder.rename_directory(f"{host.root}/a", f"{host.root}/b")
    assert await names(folder, "b/share") == ["f", "g"]
    assert [mount.path for mount in host.journaled] == [f"{host.root}/b/share"]
    (host.root / "a/share").mkdir(parents=True)
    await write(folder, "a/share/h")


async def test_the_journal_remembers_mounts(host: Host) -> None:
    """The next leader may be on the host that lacks one, and must not show the attribute to users."""
    disk = Disk(alluxio__master__mount__table__root__ufs=str(host.root))
    async with disk.master() as cluster:
        await cluster.names("/a/share", interval_ms=0)
        assert not (await cluster.status("/")).xattr
    host.unmount()
    async with disk.master() as cluster:
        with pytest.raises(UfsError, match="nothing is mounted at"):
            await cluster.master.file_system.under_storages.of_mount(1).list(str(host.share))
        assert await cluster.names("/a/share", interval_ms=0) == ["/a/share/f", "/a/share/g"]
    disk.check()


def test_what_is_remembered_is_bounded(host: Host) -> None:
    """A program on the host may mount and unmount for years, each time at another place."""
    inside = NestedMounts(str(host.root))
    for number in range(KNOWN_MAX + 10):
        host.table = {f"{host.root}/{number}": "ext4"}
        assert inside.is_settled([str(host.root)])
    assert len(inside.known) == KNOWN_MAX
    for number in range(USED_MAX + 10):
        place = host.root / f"used{number}"
        place.mkdir()
        host.table = {str(place): "ext4"}
        inside.is_settled([])
        inside.use([str(place)])
        assert inside.is_settled([str(place)])
    assert len(inside.used) == USED_MAX


@pytest.mark.parametrize("text", ["", "x", "{}", "[7]", '[["/a", "b", "ext4"]]', "7"])
def test_a_record_that_cannot_be_read_says_nothing(text: str) -> None:
    assert mounts_of(text) == ()
