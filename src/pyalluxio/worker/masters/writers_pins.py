"""Keeps blocks that clients have written until their file is in the under storage, or deleted.

Until then this worker may have the only copy, whatever the write type was. So each block that a client writes pins its
file (`BlockStore.pin_at_creation`), and the master is asked about it:

    a few seconds later          deleted, or in the under storage: the pin ends
    every half minute            while the file is being written; after a day its writer has probably died
    when its master's pin ends   it was persisted, or only unpinned
    when there is no room        all of them, since another file may have been persisted or deleted meanwhile

Python masters accept thousands of files in one request, which also contains the files that are being received here:
their writers are alive. Official masters are asked about each file separately.
"""

from __future__ import annotations

import asyncio
import itertools
import logging
import time
from collections.abc import Callable, Collection, Iterator, Sequence
from typing import Any, NamedTuple

from pyalluxio.concurrency.parallel import finish_all
from pyalluxio.errors import NotFound
from pyalluxio.ids import InodeId
from pyalluxio.worker.disk.local_blocks import LocalBlocks
from pyalluxio.worker.masters.master_link import MasterLink

log = logging.getLogger(__name__)

ASK_AFTER_S = 5.0
ASK_AGAIN_S = 30.0
UNFINISHED_S_MAX = 24 * 3600.0
ASKED_AT_ONCE = 2_000
ASKED_SINGLY = 32
QUESTIONS_MAX = 2  # per second: a hundred workers may start at the same time
RELEASED_AT_ONCE = 1_000
# How long a writer waits while this looks for space.
SEARCH_S_MAX = 5.0
# The pause after an unsuccessful search of all files, as a multiple of its duration. A few files need none.
SEARCH_REST = 10
FEW_FILES = 100

PERSISTED, TO_BE_PERSISTED = "PERSISTED", "TO_BE_PERSISTED"


class Judgement(NamedTuple):
    """The master's reply about files: those that it does not list only exist in the cache."""

    evictable: Collection[InodeId]
    unfinished: Collection[InodeId]
    is_persisting: bool  # one of them is being written to the under storage, or is due


class WritersPins:
    """Ends the pins of writers; call `look` every second."""

    def __init__(self, link: MasterLink, blocks: LocalBlocks, clock: Callable[[], float] = time.monotonic) -> None:
        self._link = link
        self._blocks = blocks
        self._clock = clock
        self.takes_many = False  # whether the master accepts many files at once
        # Files in the order in which they are due: when they were pinned; when the master was first and last asked.
        self._new: dict[InodeId, float] = {}
        self._unfinished: dict[InodeId, tuple[float, float]] = {}
        blocks.store.unfinished_files = self._unfinished.keys()
        self._searched_to = -1  # the position in the store's list where the next search continues
        self._searched_count = 0
        self._has_found_persisting = False  # since the last search of all files ended
        self._search_took_s = 0.0  # spent on requests about all files, since the first one
        self._search_after_s = clock()

    async def look(self) -> None:
        """Ask the master about the files that are due, at most a few thousand."""
        self._take_new()
        for _ in range(QUESTIONS_MAX):
            due = list(itertools.islice(self._due(), self._count_max))
            if not due:
                return
            await self._ask(due)

    async def search(self) -> bool:
        """Check all files again for pins that can end; return whether there was one. One search at a time."""
        began_s = self._clock()
        self._take_new()
        while self._new and self._clock() - began_s < SEARCH_S_MAX:
            if await self._ask(list(itertools.islice(self._new, self._count_max)), needs_room=True):
                return True
        if began_s < self._search_after_s:
            return False
        try:
            return await self._search_all(began_s + SEARCH_S_MAX)
        finally:
            self._search_took_s += self._clock() - began_s

    async def stored_files(self, file_ids: Sequence[InodeId]) -> Collection[InodeId]:
        """Return those files that are in the under storage, or deleted.

        Raises:   AlluxioError: there was no reply.
        """
        found: list[InodeId] = []
        for start in range(0, len(file_ids), self._count_max):
            found += (await self._judged(file_ids[start : start + self._count_max])).evictable
        return found

    async def overflowing_file(self, file_id: InodeId) -> Any | None:
        """Return the FileInfo of a file whose blocks may overflow into the under storage, else None.

        The file must be going to be persisted, and the master must be one that finds such blocks and deletes them.

        Raises:   AlluxioError: there was no reply, or the file does not exist.
        """
        if not self.takes_many:
            return None
        info = await self._link.file_info(file_id)
        return info if info.persistenceState == TO_BE_PERSISTED else None

    # --- what to ask for ---------------------------------------------------------------------------------------------

    @property
    def _count_max(self) -> int:
        return ASKED_AT_ONCE if self.takes_many else ASKED_SINGLY

    def _take_new(self) -> None:
        now_s = self._clock()
        for file_id in self._blocks.store.take_new_pins():
            self._new.setdefault(file_id, now_s)

    def _due(self) -> Iterator[InodeId]:
        now_s = self._clock()
        yield from itertools.takewhile(lambda file_id: self._new[file_id] + ASK_AFTER_S <= now_s, self._new)
        yield from itertools.takewhile(
            lambda file_id: self._unfinished[file_id][1] + ASK_AGAIN_S <= now_s, self._unfinished
        )

    async def _search_all(self, end_s: float) -> bool:
        while self._clock() < end_s:
            self._searched_to, group = self._blocks.store.creation_pins_after(self._searched_to)
            if not group:
                if self._searched_count > FEW_FILES or not self.takes_many:
                    self._search_after_s = self._clock() + SEARCH_REST * self._search_took_s
                self._searched_to, self._searched_count, self._search_took_s = -1, 0, 0.0
                self._blocks.waiting_writers.is_persisting = self._has_found_persisting
                self._has_found_persisting = False
                return False
            self._searched_count += len(group)
            count = 0
            for start in range(0, len(group), self._count_max):
                count += await self._ask(group[start : start + self._count_max], needs_room=True)
            if count:
                return True
        return False

    # --- asking ------------------------------------------------------------------------------------------------------

    async def _ask(self, file_ids: Sequence[InodeId], *, needs_room: bool = False) -> int:
        """Ask the master, and end the pins that are no longer needed; return how many.

        Raises:   AlluxioError: there was no reply; the files are checked again later.
        """
        judged = await self._judged(file_ids, needs_room=needs_room)
        now_s = self._clock()
        if judged.is_persisting:
            self._has_found_persisting = self._blocks.waiting_writers.is_persisting = True
        evictable = {*judged.evictable}
        for file_id in file_ids:
            self._new.pop(file_id, None)
            first_s, _ = self._unfinished.pop(file_id, (now_s, now_s))
            if file_id not in judged.unfinished:
                continue
            if now_s - first_s > UNFINISHED_S_MAX:
                log.warning("File %d is unfinished after %g h; its blocks may be evicted", file_id, now_s - first_s)
                evictable.add(file_id)
            else:
                self._unfinished[file_id] = first_s, now_s
        released = list(evictable)
        for start in range(0, len(released), RELEASED_AT_ONCE):
            self._blocks.release_creation_pins(released[start : start + RELEASED_AT_ONCE])
            await asyncio.sleep(0)
        return len(released)

    async def _judged(self, file_ids: Sequence[InodeId], *, needs_room: bool = False) -> Judgement:
        if not self.takes_many:
            return await self._judged_singly(file_ids)
        written = self._blocks.store.files_being_written()
        received = [file_id for file_id in file_ids if file_id in written]
        answer = await self._link.evictable_files(file_ids, received, needs_room=needs_room)
        return Judgement({*answer.evictableFileIds}, {*answer.unfinishedFileIds}, answer.isPersisting)

    async def _judged_singly(self, file_ids: Sequence[InodeId]) -> Judgement:
        evictable: set[InodeId] = set()
        unfinished: set[InodeId] = set()
        persisting: set[InodeId] = set()

        async def judge(file_id: InodeId) -> None:
            try:
                info = await self._link.file_info(file_id)
            except NotFound:
                evictable.add(file_id)
                return
            if info.persistenceState == PERSISTED:
                evictable.add(file_id)
            elif not info.completed:
                unfinished.add(file_id)
            elif info.persistenceState == TO_BE_PERSISTED:
                persisting.add(file_id)

        for start in range(0, len(file_ids), ASKED_SINGLY):
            await finish_all(map(judge, file_ids[start : start + ASKED_SINGLY]))
        return Judgement(evictable, unfinished, bool(persisting))
