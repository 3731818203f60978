"""Moves to another file system, which copy and then delete, while other programs use the same folders."""

from __future__ import annotations

import errno
import os
import shutil
import stat
from collections.abc import Callable
from pathlib import Path

import pytest

from pyalluxio import ufs
from pyalluxio.errors import NotLeader
from pyalluxio.ufs import ABSENT, ConditionFailed, limits
from pyalluxio.ufs.local import cross_device, writing

MARK = ".alluxio.0x0123456789ABCDEF.tmp"


@pytest.fixture
def source(tmp_path: Path) -> Path:
    """A directory with two files and an empty folder."""
    source = tmp_path / "here/d"
    (source / "sub/empty").mkdir(parents=True)
    (source / "f").write_text("old")
    (source / "sub/g").write_text("deep")
    (tmp_path / "there").mkdir()
    return source


def move(source: Path) -> Path:
    """Move a directory to the folder beside its own."""
    target = source.parent.parent / "there" / source.name
    cross_device.move_directory(str(source), f"{target}{MARK}", str(target), lambda: None)
    return target


def content(folder: Path) -> dict[str, str]:
    return {str(path.relative_to(folder)): path.read_text() for path in folder.rglob("*") if path.is_file()}


def during(monkeypatch: pytest.MonkeyPatch, act: Callable[[int], None]) -> None:
    """Call `act` with a number each time that a file has been copied."""
    copy, count = shutil.copyfile, 0

    def copyfile(source: Path, target: Path) -> Path:
        nonlocal count
        copy(source, target)
        count += 1
        act(count)
        return target

    monkeypatch.setattr(shutil, "copyfile", copyfile)


def test_what_others_write_during_the_copy_moves_as_well(source: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Files that another program added were deleted with the old folder, and no copy had them."""

    def act(count: int) -> None:
        if count == 1:
            (source / "new/deep").mkdir(parents=True)
            (source / "new/deep/h").write_text("precious")
            (source / "f").write_text("changed")
            (source / "sub/g").unlink(missing_ok=True)

    during(monkeypatch, act)
    assert content(move(source)) == {"f": "changed", "new/deep/h": "precious"}
    assert not source.exists()


@pytest.mark.parametrize("rival", ["the next leader", "another program"])
async def test_a_long_copy_does_not_replace_a_newer_file(
    source: Path, monkeypatch: pytest.MonkeyPatch, rival: str
) -> None:
    """What was checked before the copy may be minutes old at its end."""
    target, is_deposed = source / "target", rival == "the next leader"

    def refuse(*_: object) -> None:
        raise OSError(errno.EXDEV, "another file system")

    async def confirm() -> None:
        if is_deposed and target.exists():
            raise NotLeader("Another master leads.")

    monkeypatch.setattr(writing, "_rename_if", refuse)
    monkeypatch.setattr(limits, "CONFIRMED_S", 0.0)
    during(monkeypatch, lambda _: target.write_text("newer"))
    with limits.confirming(confirm), pytest.raises(NotLeader if is_deposed else ConditionFailed):
        await ufs.open(str(source)).rename_file(f"{source}/f", str(target), condition=None if is_deposed else ABSENT)
    assert content(source) == {"f": "old", "sub/g": "deep", "target": "newer"}


def test_what_others_go_on_writing_stays(
    source: Path, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    """A program that writes all the time must lose nothing, and the move must end."""
    during(monkeypatch, lambda count: (source / f"new{count}").write_text("x" * count) and None)
    target = move(source)
    both = {**content(source), **content(target)}
    assert both == {"f": "old", "sub/g": "deep", **{name: "x" * int(name[3:]) for name in both if name[:3] == "new"}}
    assert len(content(source)) >= 1
    assert f"{source}/new" in caplog.text


def test_a_mixture_of_two_versions_is_no_copy(source: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """A log that grows all the time stays where its program writes it."""
    during(monkeypatch, lambda count: (source / "f").write_text("x" * count) and None)
    assert content(move(source)) == {"sub/g": "deep"}
    assert set(content(source)) == {"f"}


def test_a_file_that_grows_all_the_time_is_not_moved(source: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """The bytes written after the copy would be deleted with it."""
    during(monkeypatch, lambda count: (source / "f").write_text("x" * count) and None)
    target = source.parent.parent / "there/f"
    with pytest.raises(OSError, match="another program writes to it"):
        cross_device.move_file(str(source / "f"), f"{target}{MARK}", str(target), lambda: None)
    assert (source / "f").exists()
    assert list(target.parent.iterdir()) == []


def test_a_full_target_keeps_no_half_copy(source: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """The error was a Python list of tuples with temporary names."""
    before = content(source)
    (source / "sub").chmod(0o555)

    def full(source: Path, target: Path) -> Path:
        target.write_text("half")
        raise OSError(errno.ENOSPC, "No space left on device", str(source), None, str(target))

    monkeypatch.setattr(shutil, "copyfile", full)
    with pytest.raises(OSError, match="No space left on device") as raised:
        move(source)
    assert MARK not in str(raised.value)
    assert str(source.parent.parent / "there/d") in str(raised.value)
    assert content(source) == before
    assert list((source.parent.parent / "there").iterdir()) == []


@pytest.mark.parametrize("is_relative", [False, True])
def test_a_link_moves_and_its_folder_stays(source: Path, is_relative: bool) -> None:
    """What it leads to belongs to others: it was copied, and then the move failed."""
    link = source.parent / "link"
    link.symlink_to("d" if is_relative else source)
    target = move(link)
    assert target.is_symlink()
    assert content(target) == content(source) == {"f": "old", "sub/g": "deep"}
    assert not os.path.lexists(link)


@pytest.mark.skipif(os.getuid() == 0, reason="root may delete everything")
def test_what_cannot_be_deleted_is_not_copied(source: Path) -> None:
    """The folder would be there twice."""
    (source / "sub").chmod(0o555)
    with pytest.raises(PermissionError):
        move(source)
    assert list((source.parent.parent / "there").iterdir()) == []


def test_a_killed_move_leaves_no_copy_for_good(source: Path) -> None:
    """Each attempt would leave one more, until the target is full; no listing shows them."""
    there = source.parent.parent / "there"
    for name in (f"d{MARK}", f"other{MARK}"):
        (there / name).mkdir()
        (there / name / "f").write_text("half")
    (there / "d.alluxio.0xFEDCBA9876543210.tmp").write_text("a file that somebody writes")
    move(source)
    assert {path.name for path in there.iterdir()} == {"d", f"other{MARK}", "d.alluxio.0xFEDCBA9876543210.tmp"}


def test_modes_and_pipes(source: Path) -> None:
    """A copy is as private as its source; a pipe, which has no content, must not block the move forever."""
    (source / "sub").chmod(0o2750)
    os.mkfifo(source / "pipe")
    target = move(source)
    assert stat.S_IMODE((target / "sub").stat().st_mode) == 0o2750
    assert [path.name for path in source.iterdir()] == ["pipe"]
