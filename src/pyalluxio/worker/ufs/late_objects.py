"""Bytes that a miss has fetched but could not give to its reader, so that they are not requested a second time.

A miss sends its GET before the object's length is known, and has only seconds (`objects/requests.py`). If the line is
slow, or the object longer than the GET, the reader opens the file at the leader and comes back for the block. That read
then takes its first bytes from here, if `UfsBlocks` finds that they are of the very version that the leader knows.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from typing import NamedTuple

from pyalluxio.runtime.bounded_map import BoundedMap
from pyalluxio.ufs import UfsReader
from pyalluxio.ufs.interface import UfsChecksums
from pyalluxio.ufs.objects.object_store import ObjectUfs, key_of
from pyalluxio.ufs.objects.objects import Stored
from pyalluxio.ufs.patience import briefly
from pyalluxio.worker.ufs.budget import Budget, Use

HELD_S = 30.0  # for a reader that takes the object in several ranges, or whose lookup is slow as well
CHECKSUMS_MAX = 1024  # an object whose checksum is forgotten takes a HEAD

ObjectPlace = tuple[int, str]  # the id of a mount, and a path in its storage


class LateObject(NamedTuple):
    """An object, or its first bytes; `content` is empty if the request has not brought any."""

    content: bytes = b""
    content_hash: str = ""
    length_bytes: int = 0
    is_hash_opaque: bool = False
    checksums: UfsChecksums | None = None


class _Held:
    def __init__(self) -> None:
        self.has_arrived = asyncio.Event()
        self.late = LateObject()
        self.read_until = self.counted_bytes = 0


class LateObjects:
    """Those of one worker. They give way to newer small objects; `Requests` bounds the GETs that are under way.

    checksums  of the latest objects, from requests that were sent for their first bytes or their attributes
    """

    def __init__(self, budget: Budget) -> None:
        self.checksums: BoundedMap[ObjectPlace, UfsChecksums] = BoundedMap(CHECKSUMS_MAX)
        self._objects: dict[ObjectPlace, _Held] = {}
        self._budget = budget

    def expect(self, place: ObjectPlace) -> Callable[[LateObject], None]:
        """Let readers wait for a request that is under way. Call the result once, however that ends."""
        held = self._objects[place] = _Held()
        return lambda late: self._keep(place, held, late, lambda unread_bytes: None)

    def add(self, place: ObjectPlace, late: LateObject, count_unread: Callable[[int], None]) -> None:
        """Keep bytes that have arrived. Readers count what they take as fetched, and `count_unread` gets the rest."""
        held = self._objects[place] = _Held()
        self._keep(place, held, late, count_unread)

    def _keep(self, place: ObjectPlace, held: _Held, late: LateObject, count_unread: Callable[[int], None]) -> None:
        def expire() -> None:
            if (unread_bytes := len(held.late.content) - held.read_until) > 0:
                count_unread(unread_bytes)
            self._budget.reclaimable[Use.SMALL_OBJECT].pop(expire, None)
            self._forget(place, held)

        if late.checksums is not None:
            self.checksums[place] = late.checksums
        held.late = late
        held.has_arrived.set()
        if late.content and self._budget.take(Use.SMALL_OBJECT, len(late.content)):
            held.counted_bytes = len(late.content)
            self._budget.reclaimable[Use.SMALL_OBJECT][expire] = None
        asyncio.get_running_loop().call_later(HELD_S if held.counted_bytes else 0, expire)

    def _forget(self, place: ObjectPlace, held: _Held) -> None:
        self._budget.give_back(Use.SMALL_OBJECT, held.counted_bytes)
        held.late, held.counted_bytes = LateObject(), 0
        if self._objects.get(place) is held:
            del self._objects[place]

    async def open(self, ufs: ObjectUfs, place: ObjectPlace, offset: int, length: int) -> UfsReader | None:
        """Wait for an object, and return a reader of a range; None if all of that has to be requested."""
        if (held := self._objects.get(place)) is None:
            return None
        await held.has_arrived.wait()
        late = held.late
        if 0 < len(late.content) == late.length_bytes:
            held.read_until = max(held.read_until, offset + length)
            return MemoryReader(late, offset)
        # A part of an object was not compared with its MD5. It is used once, so that a repair gets new bytes.
        if not held.read_until <= offset < len(late.content):
            return None
        held.read_until = offset + length
        if held.read_until >= len(late.content):
            self._forget(place, held)
        found = Stored(key_of(place[1]), late.length_bytes, None, late.content_hash, late.is_hash_opaque)
        with briefly():
            return await ufs.open_continued(found, late.content, offset, length)


class MemoryReader(UfsReader):
    """A position in a whole object."""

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
