"""Bytes that a miss has fetched must reach their reader, also when many files have come before."""

from __future__ import annotations

import asyncio
from unittest.mock import AsyncMock

from pyalluxio.worker.ufs import budget
from pyalluxio.worker.ufs.budget import Budget, Use
from pyalluxio.worker.ufs.late_objects import LateObject, LateObjects

PLACE = 1, "s3://bucket/key"


async def test_first_bytes_are_used_once_and_then_make_room(monkeypatch):
    monkeypatch.setattr(budget, "BYTES_MAX", 10)
    late, unread, bucket = LateObjects(Budget()), [], AsyncMock()
    for _ in range(3):
        late.add(PLACE, LateObject(bytes(10), "hash", 100), unread.append)
        for _ in range(3):  # bytes without room would have gone after these turns
            await asyncio.sleep(0)
        assert [bool(await late.open(bucket, PLACE, offset, 5)) for offset in (0, 0, 5, 5)] == [True, False] * 2
    assert not unread


async def test_bytes_without_a_reader_give_way_to_newer_ones_and_to_fetches(monkeypatch):
    """After a look at the headers of many files, small reads and further misses would find no memory for 30 s."""
    monkeypatch.setattr(budget, "BYTES_MAX", 20)
    late, unread, bucket = LateObjects(memory := Budget()), [], AsyncMock()
    places = [(1, f"s3://bucket/{name}") for name in "abc"]
    for place in places:
        late.add(place, LateObject(bytes(10), "hash", 100), unread.append)
    assert (unread, memory.used_bytes) == ([10], 20)
    assert memory.take(Use.SMALL_OBJECT, 10)
    assert [bool(await late.open(bucket, place, 0, 10)) for place in places] == [False, False, True]
    assert (unread, memory.used_bytes) == ([10, 10], 10)


async def test_a_waiting_reader_gets_an_object_that_has_no_room(monkeypatch):
    monkeypatch.setattr(budget, "BYTES_MAX", 0)
    late = LateObjects(Budget())
    asyncio.get_running_loop().call_soon(late.expect(PLACE), LateObject(b"whole", "hash", 5))
    reader = await late.open(None, PLACE, 1, 4)
    assert await reader.read(4) == b"hole"
