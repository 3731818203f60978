"""Writes files in every way that the client of the last release has; `test_writers.py` runs it with that library.

Its argument is the client's properties. It prints the library's path, and the write type and length of each file.
"""

from __future__ import annotations

import asyncio
import json
import random
import sys
from typing import Any

import pyalluxio
from pyalluxio.client import AsyncFileSystem

SMALL, LARGE, BLOCK = 1000, 300_000, 200_000
MARK = {"user.mark": b"1"}


def content(size: int) -> bytes:
    return random.Random(size).randbytes(size)


async def write_all(fs: AsyncFileSystem, write_type: str) -> dict[str, tuple[str, int]]:
    written = {}

    def path(name: str, size: int) -> str:
        written[f"/released/{write_type} {name}"] = (write_type, size)
        return f"/released/{write_type} {name}"

    async def stream(name: str, size: int, **options: Any) -> None:
        async with await fs.create_file(path(name, size), write_type=write_type, **options) as file:
            await file.write(content(size))
            file.set_xattr(MARK)

    for name, size, overwrite in (
        ("new", SMALL, False),
        ("free", SMALL, True),
        ("new", SMALL + 1, True),
        ("large", LARGE, False),
        ("empty", 0, False),
    ):
        await fs.write_bytes(path(name, size), content(size), write_type=write_type, overwrite=overwrite, xattr=MARK)
    await stream("unknown length", SMALL)
    await stream("two blocks", LARGE, block_size_bytes=BLOCK)
    await stream("two blocks", LARGE + 1, block_size_bytes=BLOCK, overwrite=True)
    await stream("put", SMALL, length_bytes=SMALL, deferred=True, overwrite=True)
    await stream("put if absent", SMALL, length_bytes=SMALL, deferred=True, hidden=True)
    if write_type != "THROUGH":
        parts = (await fs.get_status(f"/released/{write_type} two blocks")).blocks
        options: dict[str, Any] = {"linked": True, "hidden": True, "deferred": write_type == "CACHE_THROUGH"}
        options |= {"write_type": write_type, "length_bytes": LARGE + 1, "block_size_bytes": BLOCK, "overwrite": True}
        async with await fs.create_file(path("upload", LARGE + 1), **options) as file:
            await file.link(parts)
            file.set_xattr(MARK)
    return written


async def main(properties: dict[str, str]) -> None:
    written = {}
    async with await AsyncFileSystem.connect(properties=properties) as fs:
        await fs.create_directory("/released", write_type="CACHE_THROUGH")
        for write_type in ("MUST_CACHE", "ASYNC_THROUGH", "CACHE_THROUGH", "THROUGH"):
            written |= await write_all(fs, write_type)
    print(json.dumps([pyalluxio.__file__, written]))


if __name__ == "__main__":
    asyncio.run(main(json.loads(sys.argv[1])))
