"""Objects whose GET has outlasted its ticket, so that their readers do not request them a second time.

A ticket is only good for seconds (`hits/misses.py`). On a slow line its GET goes on nevertheless, while the reader
opens the file at the leader, and comes back for the block. That read then takes its bytes from here. The ticket no
longer vouches for them, so `UfsBlocks` uses them only if they are the very version that the leader knows.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable
from typing import NamedTuple

from pyalluxio.shielding import shield
from pyalluxio.ufs import UfsReader

HELD_S = 30.0  # for a reader that takes the object in several ranges, or whose lookup is slow as well
HELD_BYTES_MAX = 64 << 20

ObjectPlace = tuple[int, str]  # the id of a mount, and a path in its storage


class LateObject(NamedTuple):
    """A whole object; both fields are empty if the request has not brought one."""

    content: bytes = b""
    content_hash: str = ""


class LateObjects:
    """Those of one worker. `Misses` bounds the number of requests that are under way."""

    def __init__(self) -> None:
        self._objects: dict[ObjectPlace, asyncio.Future[LateObject]] = {}
        self._held_bytes = 0

    async def receive(self, place: ObjectPlace, request: Awaitable[LateObject]) -> None:
        """Await a request that is under way, and let readers share its result."""
        loop, late = asyncio.get_running_loop(), LateObject()
        shared = self._objects[place] = loop.create_future()
        try:
            late = await request
        finally:
            shared.set_result(late)
            self._held_bytes += len(late.content)
            is_held = late.content and self._held_bytes <= HELD_BYTES_MAX
            loop.call_later(HELD_S if is_held else 0, self._forget, place, shared)

    def _forget(self, place: ObjectPlace, shared: asyncio.Future[LateObject]) -> None:
        self._held_bytes -= len(shared.result().content)
        if self._objects.get(place) is shared:
            del self._objects[place]

    async def open(self, place: ObjectPlace, offset: int) -> UfsReader | None:
        """Wait for an object, and return a reader of it; None if it has to be requested."""
        if (shared := self._objects.get(place)) is None:
            return None
        late = await shield(shared)
        return _MemoryReader(late, offset) if late.content else None


class _MemoryReader(UfsReader):
    def __init__(self, late: LateObject, offset: int) -> None:
        self.file_bytes, self.content_hash = len(late.content), late.content_hash
        self._content = late.content
        self._position = offset

    async def read(self, length: int) -> bytes:
        data = self._content[self._position : self._position + length]
        self._position += len(data)
        return data

    async def close(self) -> None:
        self._content = b""
