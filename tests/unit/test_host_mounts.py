"""The kernel's table of mounts, as the rest of the program asks for it."""

from __future__ import annotations

import pytest

from pyalluxio.runtime import mountinfo
from pyalluxio.ufs.local import host_mounts
from pyalluxio.ufs.local.host_mounts import HostMount, is_same_mount


def test_the_table_of_mounts_is_read_once(monkeypatch: pytest.MonkeyPatch) -> None:
    """With thousands of mounts that takes 20 ms: too long for each access to a file."""
    reads = 0

    def table() -> dict[str, HostMount]:
        nonlocal reads
        reads += 1
        if reads == 1:
            raise OSError("too many open files")
        return {"1": HostMount("/", "ext4"), "2": HostMount("/data", "xfs")}

    monkeypatch.setattr(host_mounts, "_table", table)
    monkeypatch.setattr(host_mounts, "_mount_points", host_mounts._MountPoints())
    assert host_mounts.mount_points() == {}
    assert host_mounts.mount_points() == {"/": "ext4", "/data": "xfs"}
    assert host_mounts.mount_points() is host_mounts.mount_points()
    assert reads == 2
    monkeypatch.setattr(host_mounts, "READ_AGAIN_S", -1.0)
    assert host_mounts.mount_points() is host_mounts.mount_points(), "what has not changed is looked at again"
    assert reads == 4
    assert [is_same_mount(path, "/data") for path in ("/data", "/data/x/y", "/database")] == [True, True, False]
    assert is_same_mount("/database", "/")


def test_mount_points_may_have_any_name(tmp_path, monkeypatch: pytest.MonkeyPatch) -> None:
    """The kernel escapes only four characters. A form feed counted as the end of a line, and no mount was found."""
    monkeypatch.setattr(mountinfo, "FILE", tmp_path / "mountinfo")
    mountinfo.FILE.write_bytes(b"7 1 0:9 / /a\\040b\x0c\xff rw shared:1 - tmpfs  rw\n")
    assert mountinfo.read() == [("7", "0:9", "/a b\x0c\udcff", "tmpfs", "", False)]
    assert host_mounts.is_mount_point("/a b\x0c\udcff")
