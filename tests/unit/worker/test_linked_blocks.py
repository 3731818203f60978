"""A block with the content of another one."""

from __future__ import annotations

import errno
import os
from pathlib import Path

import pytest

from pyalluxio.errors import BlockDoesNotExist, OutOfSpace
from pyalluxio.ids import file_id_of_block
from tests.support.worker.local_blocks import WRITER, A, C, adding_to, get, open_at, put


@pytest.mark.parametrize("has_links", [True, False])
async def test_it_outlives_its_source_and_stays_pinned(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, has_links: bool
) -> None:
    """The pin is a bit of the shared file. Without it, a restarted worker could evict the only copy."""

    def refuse(*_: object, **__: object) -> None:
        raise OSError(errno.EXDEV, "another file system")

    if not has_links:
        monkeypatch.setattr(os, "link", refuse)
    blocks = open_at(tmp_path)
    await put(blocks, A, b"hello")
    await adding_to(blocks).link(WRITER, C, A, 5)
    assert (tmp_path / "alluxioworker" / str(C)).stat().st_nlink == 1 + has_links
    blocks.release_creation_pins([file_id_of_block(A)])
    await blocks.remove(A)
    blocks.close()
    blocks = open_at(tmp_path)
    assert await get(blocks, C) == b"hello" and blocks.store.has_creation_pin(C)


async def test_a_block_from_before_a_restart_is_verified_first(tmp_path: Path) -> None:
    """After a power cut it may have zeros, which the storage could mend only for the version that it has."""
    blocks = open_at(tmp_path)
    await put(blocks, A, b"hello")
    blocks.close()
    (tmp_path / "alluxioworker" / str(A)).write_bytes(bytes(5))
    with pytest.raises(BlockDoesNotExist, match="cannot become a part"):
        await adding_to(open_at(tmp_path)).link(WRITER, C, A, 5)


async def test_a_refused_link_leaves_nothing_behind(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """The source must not be evicted for its own link, and must be removable afterwards."""
    monkeypatch.setattr("pyalluxio.worker.disk.new_blocks.ROOM_TIMEOUT_S", 0.0)
    blocks = open_at(tmp_path, capacity=8)
    await put(blocks, A, b"hello")
    with pytest.raises(BlockDoesNotExist):
        await adding_to(blocks).link(WRITER, C, A, 4)
    with pytest.raises(OutOfSpace):
        await adding_to(blocks).link(WRITER, C, A, 5)
    assert await get(blocks, A) == b"hello" and blocks.store.temporary(C) is None
    assert await blocks.remove(A, timeout_s=5)
