"""The bare folder below a mount; `tests/e2e/install/test_up_while_down.py` has it with `up` and `down`."""

from __future__ import annotations

import os
import shlex
import shutil
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from pyalluxio.errors import FailedPrecondition
from pyalluxio.fuse.kernel import device, mount_point, mount_table
from pyalluxio.fuse.kernel.options import MountOptions
from tests.support.e2e import mounted

OTHER_ID = 54321
WRITES = ("mkdir -p lake/out", "echo > lake/file", "cp result lake", "mv result lake", "ln -s result lake/")


@pytest.fixture
def lake(tmp_path: Path) -> Iterator[Path]:
    yield tmp_path / "lake"
    mount_point.release(str(tmp_path / "lake"))


def successful_writes(lake: Path) -> list[str]:
    (lake.parent / "result").touch()
    ended = [subprocess.run(["sh", "-c", each], cwd=lake.parent, timeout=60, check=False) for each in WRITES]
    return [each.args[-1] for each in ended if not each.returncode]


def test_a_closed_folder_takes_no_writes_and_can_be_deleted(lake: Path) -> None:
    """Root ignores modes, and would replace a file or a dangling link with `mv result lake`."""
    mount_point.seal(str(lake))
    mount_point.close(str(lake), against_root=True)
    assert successful_writes(lake) == []
    shutil.rmtree(lake.parent)


def test_a_released_folder_is_an_ordinary_one(lake: Path) -> None:
    for is_closed in (False, True):
        mount_point.seal(str(lake))
        if is_closed:
            mount_point.close(str(lake), against_root=True)
        mount_point.release(str(lake))
        (lake / "file").touch()
        assert lake.lstat().st_mode & 0o200
        shutil.rmtree(lake)


def test_files_in_the_folder_can_be_moved_away(lake: Path) -> None:
    """The refusal of the mount asks for that."""
    lake.mkdir()
    (lake / "file").touch()
    mount_point.seal(str(lake))
    mount_point.close(str(lake), against_root=True)
    (lake / "file").rename(lake.parent / "file")
    assert lake.lstat().st_mode & 0o200


def test_a_placeholder_keeps_its_name(lake: Path) -> None:
    """A mount at its target would appear in the folders of all caches that are down."""
    lake.symlink_to(mount_table.PLACEHOLDER)
    (lake.parent / "link").symlink_to("lake")
    for name, meant in (("lake", lake), ("link", lake), ("link/inner/most", lake / "inner/most")):
        assert mount_table.canonical(str(lake.parent / name)) == str(meant)


def write_while_it_is_mounted(lake: Path) -> None:
    mount = device._mount

    def after_a_write(*arguments):
        (lake / "late").touch()
        return mount(*arguments)

    device._mount = after_a_write
    lake.mkdir()
    with pytest.raises(FailedPrecondition, match="a mount would hide: 'late'"):
        device.mount("/", str(lake), MountOptions())
    assert list(lake.iterdir()) == [lake / "late"]


def mount_as_other_user(lake: Path) -> None:
    os.setgid(OTHER_ID)
    os.setuid(OTHER_ID)
    mount_point.seal(str(lake))
    assert successful_writes(lake) == []
    os.close(device.mount("/", str(lake), MountOptions()))
    device.unmount(str(lake), lazily=True)
    assert successful_writes(lake) == []


def calling(function: object, lake: object) -> str:
    program = f"import pathlib, {__name__} as it; it.{function.__name__}(pathlib.Path({str(lake)!r}))"
    return f"cd {shlex.quote(str(mounted.ROOT))}; {shlex.join([sys.executable, '-c', program])}"


@mounted.needs_fuse
def test_a_file_that_arrives_just_before_the_mount_is_not_hidden(lake: Path) -> None:
    """Jobs that wait for their folder try again and again."""
    with mounted.host(lake.parent, {}) as host:
        host.run(calling(write_while_it_is_mounted, lake))
        assert host.folders() == []


@mounted.needs_fuse
@mounted.needs("fusermount3")
def test_the_seal_stays_below_the_mount_of_an_ordinary_user(tmp_path: Path) -> None:
    """fusermount refuses a folder without write permission, and a power cut leaves it as it is below the mount."""
    with mounted.host(tmp_path, {}) as host:
        host.run(f"""
            mount -t tmpfs none /mnt; mknod -m 666 /mnt/fuse c 10 229; mount --bind /mnt/fuse /dev/fuse
            echo ann:x:{OTHER_ID}:{OTHER_ID}::/mnt:/bin/sh > /mnt/passwd; mount --bind /mnt/passwd /etc/passwd
            {calling(mount_as_other_user, "/mnt/lake")}
        """)
