"""Finds the workers that can cache a written block without evicting another one.

A writer prefers the worker on its own host. But a data set that is larger than that cache would evict itself there,
while the caches of other hosts stay empty. So the writer has to know how full the workers are.

The leader knows that, but its list with the used bytes is too expensive to fetch for every file. A client fetches it
again when it has written a small share of the room that was left: seldom while a cache is empty, often when it is
nearly full, and only by age once all caches are full.
"""

from __future__ import annotations

import math
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from pyalluxio.client.context import Context
    from pyalluxio.client.file_info import WorkerAddress
    from pyalluxio.client.policy import Locality

# The rest of a cache is for blocks of unknown length, and for those that the leader has not heard of yet.
FULL_SHARE = 7 / 8
# So many clients can fill one worker at the same time, and each still notices when it is full.
WRITERS_PER_WORKER = 16
# The maximum age of the used bytes, in refresh intervals of the list of workers.
AGE_INTERVALS = 6


class Room:
    """What one client knows about the free space of workers.

    written_bytes  what it has sent to caches since it has asked the leader
    """

    def __init__(self, context: Context) -> None:
        self.written_bytes = 0
        self._context = context
        self._room_bytes: dict[WorkerAddress, float] = {}
        self._valid_until_s = -math.inf

    async def workers_with(self, size_bytes: int, locality: Locality) -> frozenset[WorkerAddress]:
        """Return the workers with room for so many bytes; none if all are equally near, and so fill evenly."""
        context = self._context
        if len({locality.distance(worker.address) for worker in await context.workers()}) < 2:
            return frozenset()
        if self._is_outdated(size_bytes, locality):
            self.written_bytes = 0
            self._valid_until_s = context.clock() + AGE_INTERVALS * context.settings.workers_refresh_s
            workers = await context.workers(fresh=True, with_usage=True)
            self._room_bytes = {one.address: one.capacity_bytes * FULL_SHARE - one.used_bytes for one in workers}
        return frozenset(self._with_room(size_bytes))

    def _with_room(self, size_bytes: int) -> list[WorkerAddress]:
        return [address for address, room_bytes in self._room_bytes.items() if room_bytes > size_bytes]

    def _is_outdated(self, size_bytes: int, locality: Locality) -> bool:
        if not self._room_bytes or self._context.clock() >= self._valid_until_s:
            return True
        if not (with_room := self._with_room(size_bytes)):
            return False
        distance = min(map(locality.distance, with_room))
        room_bytes = sum(self._room_bytes[each] for each in with_room if locality.distance(each) == distance)
        return self.written_bytes * WRITERS_PER_WORKER > room_bytes

    async def close(self) -> None:
        """Do nothing: no work is under way."""
