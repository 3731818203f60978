"""Secure mode closes a storage directory to other local users, whatever it was used for before."""

from __future__ import annotations

import os
import stat
import subprocess
import tempfile
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest

from pyalluxio.ids import BlockId
from pyalluxio.worker.disk.identity import Identity
from pyalluxio.worker.disk.index_file import IndexFile
from pyalluxio.worker.disk.local_blocks import LocalBlocks
from pyalluxio.worker.disk.new_blocks import new_session
from pyalluxio.worker.disk.saved_folder import OBJECTS, SavedFolder
from pyalluxio.worker.disk.tier_config import TierDirectory
from pyalluxio.worker.store import DirectorySpec
from tests.support.worker.local_blocks import adding_to

NOBODY = 65534
pytestmark = pytest.mark.skipif(os.geteuid() != 0, reason="only root can become another user")


@pytest.fixture
def folder() -> Iterator[Path]:
    with tempfile.TemporaryDirectory() as top:
        Path(top).chmod(0o755)
        yield Path(top, "tier", "alluxioworker")


def opened(folder: Path, *, is_private: bool) -> LocalBlocks:
    directories = [TierDirectory(DirectorySpec(0, "SSD", "SSD", 1 << 20), str(folder))]
    blocks = LocalBlocks.open(directories, ".tmp_blocks", 4, is_private=is_private)
    Identity(directories).keep(1, "cluster")
    return blocks


def another_user_can(*words: str | Path) -> bool:
    return not subprocess.run(
        words, user=NOBODY, group=NOBODY, extra_groups=[], capture_output=True, check=False
    ).returncode


async def test_a_used_directory_is_closed_and_opened_again(folder: Path) -> None:
    """Blocks from before would stay readable; and after the way back, official clients could not write."""
    with closing(opened(folder, is_private=False)) as blocks:
        await adding_to(blocks).put(BlockId(1), b"cached")
        await adding_to(blocks).put(BlockId(2), b"the only copy")
        blocks.files.pin(blocks.store.locations[0], BlockId(2))
        os.close(blocks.files.create_partial(blocks.store.locations[0], BlockId(3)))
    assert another_user_can("cat", folder / "1")
    assert another_user_can("touch", folder / "4")
    assert another_user_can("sh", "-c", f"cd {folder} && mv .tmp_blocks ../mine && ln -s ../mine .tmp_blocks")

    with closing(opened(folder, is_private=True)) as blocks:
        await adding_to(blocks).put(BlockId(5), b"new")
        await adding_to(blocks).create(new_session(), BlockId(6), 10)
        os.close(blocks.files.create_partial(blocks.store.locations[0], BlockId(7)))
        blocks.store.note_read(BlockId(1))
        await IndexFile(blocks, Identity(())).save()
        inside = [path for path in folder.rglob("*") if path.name != ".worker" and ".checksums" not in path.parent.name]
        assert {"1", "5", "index", "7.pages"} <= {path.name for path in inside}
        assert [path for path in inside if path.lstat().st_mode & 0o077 or path.lstat().st_uid] == []
        assert not another_user_can("cat", folder / "1") and not another_user_can("ls", folder)
        assert not another_user_can("mv", folder, folder.parent / "replaced")
        assert [bool((folder / name).stat().st_mode & stat.S_ISVTX) for name in "12"] == [False, True]

    with closing(opened(folder, is_private=False)) as blocks:
        assert another_user_can("cat", folder / "1", folder / "5")
        assert another_user_can("cp", folder / "1", await adding_to(blocks).create(new_session(), BlockId(8), 10))
        assert (folder / "2").stat().st_mode & stat.S_ISVTX


def saved_catalog(folder: Path) -> SavedFolder:
    saved = SavedFolder(str(folder))
    saved.begin(OBJECTS)
    saved.append(OBJECTS, b"rows")
    saved.publish(OBJECTS)
    return saved


@pytest.mark.parametrize("is_private", [True, False])
def test_the_saved_catalog_outlasts_the_change(folder: Path, is_private: bool) -> None:
    """A local cache is closed by its upgrade from 0.6, and would fetch all its small objects again."""
    with closing(opened(folder, is_private=not is_private)):
        saved = saved_catalog(folder)
    with closing(opened(folder, is_private=is_private)):
        assert list(saved.chunks(OBJECTS)) == [b"rows"]


def test_another_user_s_catalog_is_not_adopted(folder: Path) -> None:
    with closing(opened(folder, is_private=False)):
        saved = saved_catalog(folder)
    for path in (Path(saved.path), Path(saved.path, OBJECTS)):
        os.chown(path, NOBODY, NOBODY)
    with closing(opened(folder, is_private=True)), pytest.raises(PermissionError):
        list(saved.chunks(OBJECTS))


def test_a_new_directory_is_closed(folder: Path) -> None:
    with closing(opened(folder, is_private=True)):
        assert another_user_can("ls", folder.parent) and not another_user_can("ls", folder)
        assert not another_user_can("mv", folder, folder.parent / "replaced")
