"""Responses that the kernel fills: their memory is used again, and must never change under a holder."""

from __future__ import annotations

import os
import random
from collections.abc import Iterator
from pathlib import Path

import pytest

from pyalluxio.errors import OutOfRange
from pyalluxio.wire.blocks.frames import read_response
from pyalluxio.worker.disk.block_io import ReadFile
from pyalluxio.worker.disk.disk import Disk

CHUNK = 1 << 17
DATA = random.Random(1).randbytes(3 * CHUNK)


@pytest.fixture(params=[True, False], ids=["memory", "disk"])
def file(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[ReadFile]:
    (tmp_path / "block").write_bytes(DATA)
    disk = Disk(str(tmp_path), is_in_memory=request.param)
    opened = ReadFile(disk, os.open(tmp_path / "block", os.O_RDONLY), "block")
    yield opened
    opened.close()
    disk.close()


async def test_a_response_that_is_still_held_keeps_its_bytes(file: ReadFile) -> None:
    ranges = [(0, CHUNK), (CHUNK, CHUNK), (7, CHUNK + 1), (5, 10)]
    responses = [await file.response(offset, length) for offset, length in ranges]
    assert responses == [read_response(DATA[offset : offset + length]) for offset, length in ranges]


async def test_bytes_that_the_kernel_has_only_in_part(file: ReadFile) -> None:
    """The rest of the buffer still has the chunk before."""
    await file.response(0, 2 * CHUNK)
    os.fsync(file.descriptor)
    os.posix_fadvise(file.descriptor, 2 * CHUNK, CHUNK, os.POSIX_FADV_DONTNEED)
    assert await file.response(CHUNK, 2 * CHUNK) == read_response(DATA[CHUNK:])


async def test_a_file_that_was_cut_is_not_filled_up_with_old_bytes(file: ReadFile) -> None:
    await file.response(0, CHUNK)
    with pytest.raises(OutOfRange, match=f"ended at {len(DATA)}"):
        await file.response(len(DATA) - 1, CHUNK)
