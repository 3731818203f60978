"""Lets the writers of a full cache wait for space, as long as there is a reason to expect some.

Blocks that clients wrote cannot be evicted before their file is in the under storage. Writers that are faster than the
storage therefore fill the cache, and then have to continue at the speed of the storage.

Rule 1: the oldest file gets space first. It is then completed and persisted, which frees its space for the next one.
        With equal shares, all files would fill the cache together and none would be completed.
Rule 2: a writer waits while the master is persisting a file of this worker, or while another file is being written.
        In a cache full of pinned files, or of the writer's own file, it is refused at once.
Rule 3: no wait is longer than `WAIT_S_MAX`. If nothing was persisted in all that time, the next writers do not wait.
Rule 4: a file that is written through does not wait, because it does not need the cache.
Rule 5: with shares, each user has a queue, so that a writer who has reached their own limit delays no other user.
Rule 6: clients that have fallen silent lose their unfinished blocks to a writer of their queue that would be refused,
        or has waited for `SPARES_SILENT_S`. See `paused_writers`.
"""

from __future__ import annotations

import asyncio
import itertools
import logging
import math
import time
from collections.abc import Awaitable, Callable
from typing import TypeVar

from pyalluxio.concurrency.shielding import wait_for_event
from pyalluxio.errors import OutOfSpace
from pyalluxio.ids import InodeId
from pyalluxio.obs.request_id import current_user
from pyalluxio.worker.disk.paused_writers import PausedWriters
from pyalluxio.worker.store import BlockStore

log = logging.getLogger(__name__)

# Clients give up after three minutes (alluxio.user.streaming.data.write.timeout).
WAIT_S_MAX = 120.0
SPARES_SILENT_S = 30.0
# Other writers count as idle if none has begun, enlarged or committed a block for this long.
IDLE_S = 10.0
# Each attempt asks the master which files are persisted by now.
ATTEMPT_INTERVAL_S = 0.2
# The time in which the blocks of a dropped client are discarded.
DISCARDED_WITHIN_S = 5.0
LOG_INTERVAL_S = 60.0

_T = TypeVar("_T")


class WaitingWriters:
    """The queue of one worker."""

    def __init__(self, store: BlockStore) -> None:
        self._store = store
        self.is_persisting = False  # the master is persisting a file of this worker; see `writers_pins`
        # By file, order of arrival and queue; the lowest of each queue is first.
        self._turns: dict[tuple[InodeId, int, str], asyncio.Event] = {}
        self._arrivals = itertools.count()
        self._written_s = self._released_s = self._dropped_s = self._logged_s = -math.inf
        self._is_stuck = False

    def __len__(self) -> int:
        return len(self._turns)

    def has_older(self, file_id: InodeId) -> bool:
        """Return whether a file waits that comes before this one; masters give out ids in ascending order."""
        first = self._first(self._queue()) if self._turns else None
        return first is not None and first[0] < file_id

    def _queue(self) -> str:
        return "" if self._store.shares.rules is None else current_user()

    def _first(self, queue: str) -> tuple[InodeId, int, str] | None:
        return min((turn for turn in self._turns if turn[2] == queue), default=None)

    def note_write(self) -> None:
        """Record that a client has begun, enlarged or committed a block."""
        self._written_s = time.monotonic()

    def note_release(self) -> None:
        """Record that blocks of writers have become evictable."""
        self._released_s, self._is_stuck = time.monotonic(), False
        self._wake_first()

    async def until_room(self, file_id: InodeId, attempt: Callable[[], Awaitable[_T]], paused: PausedWriters) -> _T:
        """Repeat an attempt to reserve space, in turn; return its result. Raises the last attempt's OutOfSpace."""
        began_s, turn = time.monotonic(), (file_id, next(self._arrivals), self._queue())
        woken = self._turns[turn] = asyncio.Event()
        try:
            while True:
                woken.clear()
                pause_s = began_s + WAIT_S_MAX - time.monotonic()
                if pause_s <= 0 or turn == self._first(turn[2]):
                    try:
                        return await attempt()
                    except OutOfSpace as error:
                        if pause_s <= 0:
                            self._is_stuck = self._released_s < began_s
                            raise OutOfSpace(f"{error} The writer has waited for {WAIT_S_MAX:g} s.") from None
                        expects_room = self._expects_room()
                        is_patient = expects_room and time.monotonic() < began_s + SPARES_SILENT_S
                        if not is_patient and paused.give_up(turn[2]):
                            self._dropped_s = time.monotonic()
                        elif not expects_room:
                            raise
                    self._log_wait()
                    pause_s = ATTEMPT_INTERVAL_S
                await wait_for_event(woken, pause_s)
        finally:
            del self._turns[turn]
            self._wake_first()

    def _expects_room(self) -> bool:
        if time.monotonic() - self._dropped_s < DISCARDED_WITHIN_S:
            return True
        if self._is_stuck:
            return False
        if self.is_persisting:
            return True
        store = self._store
        written = store.files_being_written().union(filter(store.blocks_of_file, store.unfinished_files))
        return time.monotonic() - self._written_s < IDLE_S and bool(
            written - {file_id for file_id, _, _ in self._turns}
        )

    def _wake_first(self) -> None:
        for turn in {turn[2]: turn for turn in sorted(self._turns, reverse=True)}.values():
            self._turns[turn].set()

    def _log_wait(self) -> None:
        if time.monotonic() - self._logged_s > LOG_INTERVAL_S:
            self._logged_s = time.monotonic()
            log.warning("The cache is full of data that is not persisted yet; writers wait for the under storage")
