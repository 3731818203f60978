"""Changes in a local folder: in one step if that is safe, durably, and completely if its disk is unmounted."""

from __future__ import annotations

import errno
import os
from collections.abc import Callable
from pathlib import Path
from types import SimpleNamespace

import pytest
from msgspec.structs import replace

from pyalluxio.errors import AlluxioError, InvalidArgument
from pyalluxio.ufs import ABSENT, CreateOptions
from pyalluxio.ufs.local import names
from pyalluxio.ufs.local.local import LocalUfs
from pyalluxio.ufs.local.writing import WRITE_BEHIND_BYTES


class Written:
    """A file under its temporary name, with what the master knows of it."""

    def __init__(self, root: Path) -> None:
        self.store = LocalUfs(str(root))
        self.source, self.target = Path(names.temporary_name(f"{root}/f")), root / "folder" / "file"
        self.target.parent.mkdir()
        self.source.write_bytes(b"data")
        self.source.chmod(0o640)
        self.options = CreateOptions(self.source.owner(), self.source.group(), 0o640, length_bytes=4)


@pytest.fixture
def written(tmp_path: Path) -> Written:
    return Written(tmp_path)


@pytest.fixture
def synced(monkeypatch: pytest.MonkeyPatch) -> list[list[str]]:
    """What each folder contained when it was synced."""
    found: list[list[str]] = []
    monkeypatch.setattr(os, "fsync", lambda descriptor: found.append(os.listdir(descriptor)))  # noqa: PTH208
    return found


async def test_the_usual_case_takes_one_step(written: Written, synced: list[list[str]]) -> None:
    status = await written.store.publish(str(written.source), str(written.target), written.options)
    assert status is not None and status == await written.store.status(str(written.target))
    assert (written.target.read_bytes(), written.source.exists(), synced) == (b"data", False, [["file"]])


@pytest.mark.parametrize(("is_provisional", "expected"), [(False, ["file", "folder"]), (True, ["file"])])
async def test_the_content_of_a_provisional_file_is_synced(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, is_provisional: bool, expected: list[str]
) -> None:
    """Its publication only syncs its final name."""
    found: list[str] = []
    monkeypatch.setattr(os, "fsync", lambda at: found.append("folder" if os.path.isdir(at) else "file"))  # noqa: PTH112
    await LocalUfs(str(tmp_path)).write(f"{tmp_path}/f", b"data", CreateOptions(is_provisional=is_provisional))
    assert found == expected


async def test_a_rename_from_a_temporary_name_is_synced(written: Written, synced: list[list[str]]) -> None:
    """After a power cut the file had its temporary name again, though it counted as persisted and could be evicted."""
    await written.store.rename_file(str(written.source), str(written.target))
    assert synced == [["file"]]


@pytest.mark.parametrize("step", ["rename", "link"])
async def test_a_file_that_has_its_name_counts_as_written(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, step: str
) -> None:
    """The disk was unmounted right after that step. The write failed, yet its file appeared once the disk was back."""
    (tmp_path / "disk").mkdir()
    writer = await LocalUfs(f"{tmp_path}/disk").create(f"{tmp_path}/disk/file")
    await writer.write(b"data")
    give_name = getattr(os, step)
    monkeypatch.setattr(os, step, lambda *paths: give_name(*paths) or (tmp_path / "disk").replace(tmp_path / "away"))
    await writer.close(condition=ABSENT if step == "link" else None)
    assert (tmp_path / "away/file").read_bytes() == b"data"


async def test_a_recursive_delete_that_has_begun_is_finished(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """The disk was unmounted meanwhile. The delete failed, so the namespace kept files that the disk no longer had."""
    (tmp_path / "disk/folder").mkdir(parents=True)
    (tmp_path / "disk/folder/file").touch()
    unlink = os.unlink
    monkeypatch.setattr(os, "unlink", lambda *a, **k: unlink(*a, **k) or (tmp_path / "disk").rename(tmp_path / "away"))
    assert await LocalUfs(f"{tmp_path}/disk").delete_directory(f"{tmp_path}/disk/folder", recursive=True)
    assert list((tmp_path / "away").iterdir()) == []


UNUSUAL: dict[str, Callable[[Written], object]] = {
    "another program's file": lambda it: it.target.write_text("theirs"),
    "a broken link": lambda it: it.target.symlink_to("nowhere"),
    "a missing folder": lambda it: it.target.parent.rmdir(),
    "a folder that gives its group": lambda it: it.target.parent.chmod(0o2775),
    "a truncated file": lambda it: os.truncate(it.source, 3),
    "a changed mode": lambda it: setattr(it, "options", replace(it.options, mode=0o600)),
    "a changed owner": lambda it: setattr(it, "options", replace(it.options, owner="alice")),
}


@pytest.mark.parametrize("case", UNUSUAL)
async def test_other_cases_change_nothing(written: Written, case: str) -> None:
    """They need the checks and corrections of the single steps."""
    UNUSUAL[case](written)
    assert await written.store.publish(str(written.source), str(written.target), written.options) is None
    assert written.source.exists()


@pytest.mark.parametrize("writes", [1, 3])
async def test_a_failed_sync_while_writing_fails_the_file(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, writes: int
) -> None:
    """Linux reports lost pages once, so the final fsync succeeds."""
    errors = [OSError(errno.EIO, "the disk failed")]

    def fail_once(descriptor: int) -> None:
        if errors:
            raise errors.pop()

    monkeypatch.setattr(os, "fdatasync", fail_once)
    writer = await LocalUfs(str(tmp_path)).create(str(tmp_path / "file"))
    with pytest.raises(AlluxioError, match="the disk failed"):
        try:
            for _ in range(writes):
                await writer.write(bytes(WRITE_BEHIND_BYTES))
            await writer.close()
        finally:
            await writer.abort()
    assert list(tmp_path.iterdir()) == []


async def test_the_target_of_a_link_is_not_given_away(tmp_path: Path) -> None:
    """A link to a file looks like that file, so `chown -R` as root would reach any file that a user has linked to."""
    (tmp_path / "private").touch()
    (tmp_path / "link").symlink_to("private")
    with pytest.raises(InvalidArgument, match="is a symbolic link"):
        await LocalUfs(str(tmp_path)).set_owner(f"{tmp_path}/link", "54321", "")
    assert (tmp_path / "private").stat().st_uid == os.geteuid()


async def test_reserved_blocks_are_not_free(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """A mount would show room that its writers cannot use."""
    monkeypatch.setattr("shutil.disk_usage", lambda _: SimpleNamespace(total=100, used=20, free=75))
    assert await LocalUfs(str(tmp_path)).space() == (100, 25)
