"""Renames whose source the under storage has lost: done before, or deleted by another program."""

from __future__ import annotations

import pytest

from pyalluxio.errors import FailedPrecondition, UfsError, Unknown
from tests.support.master.master_harness import Disk


@pytest.mark.parametrize("kind", ["file", "directory"])
async def test_another_programs_target_is_not_taken_for_the_renamed_source(kind: str) -> None:
    """The cluster went on to show the other file with the length and the bytes of the lost one."""
    disk = Disk()
    async with disk.master() as cluster:
        source, target = ("/a", "/b") if kind == "file" else ("/a/f", "/b/f")
        await cluster.through_file(source, b"content of a")
        if kind == "directory":
            await disk.ufs.make_directory("/data/b")
        await disk.ufs.delete_file(f"/data{source}")
        if kind == "directory":
            await disk.ufs.delete_directory("/data/a")
        await disk.ufs.put(f"/data{target}", b"work of others")
        with pytest.raises(FailedPrecondition, match="no longer has .*/a, and has another file at .*/b. Sync"):
            await cluster.rename("/a", "/b")
        assert await disk.ufs.read(f"/data{target}", 0, 99) == b"work of others"
        assert (await cluster.status("/a")).path == "/a"
    disk.check()


@pytest.mark.parametrize("kind", ["file", "directory"])
async def test_a_rename_whose_answer_was_lost_can_be_repeated(kind: str, monkeypatch: pytest.MonkeyPatch) -> None:
    """The path would be stuck between its two names."""
    disk = Disk()
    async with disk.master() as cluster:
        await cluster.through_file("/a" if kind == "file" else "/a/f")
        method = f"rename_{kind}"
        rename = getattr(disk.ufs, method)

        async def answer_is_lost(source: str, target: str, **options: object) -> None:
            await rename(source, target, **options)
            raise UfsError("Connection reset by peer.")

        with monkeypatch.context() as patch:
            patch.setattr(disk.ufs, method, answer_is_lost)
            with pytest.raises(Unknown, match="Connection reset"):
                await cluster.rename("/a", "/b")
        await cluster.rename("/a", "/b")
        assert (await cluster.status("/b")).persisted
    disk.check()
