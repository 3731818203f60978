"""Bytes that a miss has fetched must reach their reader, also when many files have come before."""

from __future__ import annotations

import asyncio
from unittest.mock import AsyncMock

from pyalluxio.worker.ufs import late_objects
from pyalluxio.worker.ufs.late_objects import LateObject, LateObjects

PLACE = 1, "s3://bucket/key"


async def test_first_bytes_are_used_once_and_then_make_room(monkeypatch):
    monkeypatch.setattr(late_objects, "HELD_BYTES_MAX", 10)
    late, unread, bucket = LateObjects(), [], AsyncMock()
    for _ in range(3):
        late.add(PLACE, LateObject(bytes(10), "hash", 100), unread.append)
        for _ in range(3):  # bytes without room would have gone after these turns
            await asyncio.sleep(0)
        assert [bool(await late.open(bucket, PLACE, offset, 5)) for offset in (0, 0, 5, 5)] == [True, False] * 2
    assert not unread


async def test_a_waiting_reader_gets_an_object_that_has_no_room(monkeypatch):
    monkeypatch.setattr(late_objects, "HELD_BYTES_MAX", 0)
    late = LateObjects()
    asyncio.get_running_loop().call_soon(late.expect(PLACE), LateObject(b"whole", "hash", 5))
    reader = await late.open(None, PLACE, 1, 4)
    assert await reader.read(4) == b"hole"
