"""The master's list of files whose blocks must not be evicted: pinned ones, and those that wait to be persisted.

The list may have a million files. A Python master sends the changes since the version known here; it only sends the
list itself, in parts, to a worker that does not know it: after a start, and after a fail-over. Official masters send
all of it every second. The old pins stay until a new list is complete, and no step processes more than `IDS_AT_ONCE`.
"""

from __future__ import annotations

import asyncio
import logging
import time
from collections.abc import Callable, Iterator, Sequence
from typing import Any

from pyalluxio.concurrency.shielding import shield
from pyalluxio.errors import AlluxioError, Unavailable
from pyalluxio.ids import InodeId
from pyalluxio.wire.gen.news_pb2 import News
from pyalluxio.worker.disk.local_blocks import LocalBlocks
from pyalluxio.worker.masters.master_link import MasterLink
from pyalluxio.worker.masters.writers_pins import WritersPins
from pyalluxio.worker.store.file_ids import FileIds

log = logging.getLogger(__name__)

IDS_AT_ONCE = 5_000
# After a reply with this many changes there may be more: the master sends a long log in parts.
MANY_CHANGES = 10_000
ANSWERS_MAX = 100
ROOM_TIMEOUT_S = 10.0


class PinList:
    """Refreshes the pins of this worker's blocks."""

    def __init__(
        self,
        link: MasterLink,
        blocks: LocalBlocks,
        interval_s: float = 1.0,
        timeout_s: float = 300.0,
        clock: Callable[[], float] = time.monotonic,
    ) -> None:
        self.writers = WritersPins(link, blocks, clock)
        self.has_shares = False  # as the master has said last
        self._link = link
        self._blocks = blocks
        self._interval_s = interval_s
        self._timeout_s = timeout_s
        # The version of a Python master's list, and the last reply of an official one.
        self._list_id = 0
        self._version = 0
        self._whole: Any = None
        self._following = asyncio.Lock()
        self._unpinned = 0  # the number of files removed from the list
        self._making_room: asyncio.Task[bool] | None = None

    async def run(self) -> None:
        """Refresh whenever the list has changed, until cancelled. After a failure the old pins stay."""
        failing = False
        while True:
            pause_s = self._interval_s * self._link.poll_factor
            is_due = self._link.news.is_due(self._differs, pause_s)
            try:
                await (self.refresh() if is_due else self.writers.look())
                failing = False
            except AlluxioError as error:
                if not failing:
                    log.warning("The pin list was not refreshed: %s", error)
                failing = True
            await self._link.news.pause(self._differs, pause_s, has_called=is_due)

    def _differs(self, news: News) -> bool:
        is_same_list = (news.pinListId, news.pinVersion) == (self._list_id, self._version)
        return not is_same_list or news.HasField("sharesMark") != self.has_shares

    async def refresh(self) -> None:
        await self._follow_master()
        await self.writers.look()

    async def make_room(self) -> bool:
        """End unneeded pins since a writer needs space; return whether there were any. Shared by concurrent callers."""
        if self._making_room is None:
            self._making_room = asyncio.create_task(self._make_room(), name="make-room")
        return await shield(self._making_room)

    async def _make_room(self) -> bool:
        unpinned = self._unpinned
        try:
            async with asyncio.timeout(ROOM_TIMEOUT_S):
                await self._follow_master()
                return await self.writers.search() or self._unpinned > unpinned
        except (AlluxioError, TimeoutError) as error:
            log.info(
                "Cannot ask a master which files may be evicted: %s", error or f"no answer for {ROOM_TIMEOUT_S:g} s"
            )
            return False
        finally:
            self._making_room = None

    async def _follow_master(self) -> None:
        """Update the master's pins.

        Raises:   Unavailable: the list changed faster than it was read, or another master leads by now.
        """
        async with self._following:
            await self._follow()
        self.writers.takes_many = self._list_id != 0

    async def _follow(self) -> None:
        list_id, version, whole = self._list_id, self._version, None
        listed: FileIds | None = None
        for _ in range(ANSWERS_MAX):
            answer = await self._link.pinned_file_ids(self._timeout_s, list_id, version)
            self.has_shares = answer.hasShares
            if answer.HasField("changesSince"):
                await self._take_changes(answer.changes, listed)
                version = answer.version
                if len(answer.changes) < MANY_CHANGES:
                    break
            elif answer.HasField("listId"):
                list_id, version = answer.listId, answer.version
                listed = await self._load(answer)
            elif answer == self._whole:
                return
            else:
                list_id, whole, listed = 0, answer, FileIds()
                await self._pin(answer.pinnedFileIds, listed)
                break
        else:
            raise Unavailable(f"The master's list of pinned files is not complete after {ANSWERS_MAX} answers.")
        if listed is not None:
            for unlisted in self._blocks.store.master_pins.missing_in(listed):
                self._unpin(unlisted)
                await asyncio.sleep(0)
        # Only now, so that a failed update is repeated.
        self._list_id, self._version, self._whole = list_id, version, whole

    async def _load(self, part: Any) -> FileIds:
        """Pin every file of a Python master's list, given its first part; later changes are not included."""
        list_id, version = part.listId, part.version
        listed = FileIds()
        await self._pin(part.pinnedFileIds, listed)
        while part.HasField("nextFileId"):
            part = await self._link.pinned_file_ids(self._timeout_s, list_id, version, part.nextFileId)
            if part.listId != list_id:
                raise Unavailable("The leading master changed while it was sending the list of pinned files.")
            await self._pin(part.pinnedFileIds, listed)
        return listed

    async def _take_changes(self, changes: Sequence[int], listed: FileIds | None) -> None:
        # Only the last change of each file counts, so that a file that is pinned again never appears unpinned.
        is_pinned = {change if change >= 0 else ~change: change >= 0 for change in changes}
        await self._pin([file_id for file_id, pinned in is_pinned.items() if pinned], listed)
        for part in _slices([file_id for file_id, pinned in is_pinned.items() if not pinned]):
            self._unpin(part)
            if listed is not None:
                listed.remove_all(part)
            await asyncio.sleep(0)

    def _unpin(self, file_ids: Sequence[InodeId]) -> None:
        self._blocks.change_master_pins((), file_ids)
        self._unpinned += len(file_ids)

    async def _pin(self, file_ids: Sequence[int], listed: FileIds | None) -> None:
        for part in _slices(file_ids):
            self._blocks.change_master_pins(part, ())
            if listed is not None:
                listed.add_all(part)
            await asyncio.sleep(0)


def _slices(file_ids: Sequence[int]) -> Iterator[list[InodeId]]:
    for start in range(0, len(file_ids), IDS_AT_ONCE):
        yield list(map(InodeId, file_ids[start : start + IDS_AT_ONCE]))
