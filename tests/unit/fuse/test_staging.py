"""Staged files, and the space that mounts take on a disk."""

from __future__ import annotations

import asyncio
import random
import shutil
from pathlib import Path
from types import SimpleNamespace

import pytest

from pyalluxio.fuse.kernel.options import MountOptions
from pyalluxio.fuse.write.content import chunks
from pyalluxio.fuse.write.staging import NoRoom, Staged, Staging

MB = 1 << 20


def test_bytes_that_were_cut_off_do_not_return_in_a_gap(tmp_path: Path) -> None:
    """In a sidecar each close writes the last bytes to the disk, and they stayed there after a truncation."""

    async def check() -> None:
        staged = Staged(Staging(MountOptions(staging=str(tmp_path))))
        await staged.write(0, b"old bytes")
        with staged.as_file():
            await staged.cut(3)
        await staged.write(9, b"end")
        assert await staged.read(0, 99) == b"old" + bytes(6) + b"end"
        await staged.discard()

    asyncio.run(check())


def test_the_default_limit_follows_the_free_space(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Two pods would fill their node's disk, and a mount that started on a full disk would never stage a file."""
    disk = SimpleNamespace(free=0)
    monkeypatch.setattr(shutil, "disk_usage", lambda _: disk)
    early = Staging(MountOptions(temporary=str(tmp_path)))
    assert "the limit is 0" in str(early.refusal(1))
    disk.free = 100 * MB
    first, second = Staged(early), Staged(Staging(MountOptions(temporary=str(tmp_path))))
    for length in range(10 * MB, 51 * MB, 10 * MB):
        first.reserve(length)
        disk.free = 100 * MB - length
    second.reserve(25 * MB)
    for staged, length in ((first, 51 * MB), (second, 26 * MB)):
        with pytest.raises(NoRoom):
            staged.reserve(length)


async def test_chunks_on_their_way_to_a_worker_never_change(tmp_path: Path) -> None:
    """They share their memory with the file, which its program goes on writing and cutting meanwhile."""
    print("seed", seed := random.randrange(1 << 32))
    draw, staged, model = random.Random(seed), Staged(Staging(MountOptions(staging=str(tmp_path)))), bytearray()
    sent, expected = [], b""
    for number in range(100):
        offset = max(0, len(model) - draw.choice((0, 0, 5, MB)))
        if len(model) > 3 * MB or draw.random() < 0.2:
            await staged.cut(offset)
            del model[offset:]
        else:
            data = bytes([number]) * draw.choice((3, MB // 2, MB))
            await staged.write(offset, data)
            model[offset : offset + len(data)] = data
        assert b"".join(sent) == expected and await staged.read(0, 9 * MB) == model
        sent, expected = [chunk async for chunk in chunks(staged, offset, len(model))], bytes(model[offset:])
    await staged.discard()
