"""Keeps this worker's shares in step with the leading master, by one call in each second in which they change.

The call reports the usage, and returns the quotas if they have changed. It also asks to which folder files belong and
who has pinned them: new files at once, moved ones when the master names them, and all of them in steps after a start,
a fail-over, or a change of the folders with quotas. An object that this worker owns has no pin, and its path is
known here, so the master is not asked about it.

The master limits the pins of the whole cluster, but their blocks may be unevenly spread, and workers may be lost. If
too much of this worker cannot be evicted, it *waives* pins of files that the under storage has, until there is room.
"""

from __future__ import annotations

import asyncio
import logging
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from itertools import islice

from msgspec.structs import replace

from pyalluxio.errors import AlluxioError
from pyalluxio.ids import InodeId, file_id_of_block
from pyalluxio.path import upwards
from pyalluxio.wire.gen import quota_pb2 as pb
from pyalluxio.wire.gen.news_pb2 import News
from pyalluxio.wire.methods import method
from pyalluxio.worker.disk.local_blocks import LocalBlocks
from pyalluxio.worker.masters.master_link import MasterLink
from pyalluxio.worker.masters.pins import PinList
from pyalluxio.worker.store import CommittedBlock
from pyalluxio.worker.store.accounts import Priority
from pyalluxio.worker.store.shares import Quota, Rules

log = logging.getLogger(__name__)

INTERVAL_S = 1.0
TIMEOUT_S, WRITER_TIMEOUT_S = 15.0, 2.0
ASKED_AT_ONCE, CALLS_MAX = 2_000, 4
FILES_PER_STEP = 200
# A file gets its inode after its block if it is small, so a file that the master does not know is asked about again.
UNKNOWN_TRIES_MAX = 30
# A search for pins to waive visits every block, so it pauses after a failure.
WAIVED_AT_ONCE, SEARCH_PAUSE_S = 20_000, 30.0
# A waived pin counts again when it leaves this part of the cache to spare.
SPARE_FRACTION = 0.02

_PRIORITIES = {"low": Priority.LOW, "normal": Priority.NORMAL, "high": Priority.HIGH}


class ShareSync:
    """Follows the quotas while the pin list says that there are any; official and older masters never say so."""

    def __init__(
        self,
        link: MasterLink,
        blocks: LocalBlocks,
        worker_id: Callable[[], int],
        pins: PinList,
        owned_path: Callable[[InodeId], str | None],
        clock: Callable[[], float] = time.monotonic,
    ) -> None:
        self._link = link
        self._store = blocks.store
        self._shares = blocks.store.shares
        self._worker_id = worker_id
        self._pins = pins
        self._owned_path = owned_path
        self._clock = clock
        self._table_id = self._places_id = self._moved_count = 0
        self._mark = 0
        self._has_more = False
        self._reported: list[pb.Usage] | None = None
        self._sweep: Iterator[list[CommittedBlock]] = iter(())
        self._unknown: dict[InodeId, int] = {}  # how often each was asked about
        self._search_after_s = clock()
        self._restored_to = -1

    async def run(self) -> None:
        """Refresh until cancelled. After a failure the old rules stay."""
        is_failing = False
        is_due = True
        while True:
            await self._link.news.pause(self._differs, INTERVAL_S, has_called=is_due)
            is_due = not self._pins.has_shares or self._is_call_due()
            try:
                await (self.refresh() if is_due else self._apply_limits())
                is_failing = False
            except AlluxioError as error:
                if not is_failing:
                    log.warning("The quotas were not refreshed: %s", error)
                is_failing, self._reported = True, None

    async def refresh(self) -> None:
        if not self._pins.has_shares:
            if self._shares.is_divided:
                await self._dissolve()
            return
        self._shares.unplaced.update(dict.fromkeys(self._unknown))
        for _ in range(CALLS_MAX):
            self._has_more = await self._sync()
            if not self._has_more:
                break
        await self._apply_limits()

    async def _apply_limits(self) -> None:
        self._shares.tick(self._clock())
        await self._limit_pins()

    def _differs(self, news: News) -> bool:
        return news.sharesMark != self._mark

    def _is_call_due(self) -> bool:
        has_questions = self._has_more or bool(self._shares.unplaced or self._unknown)
        return has_questions or self._usage() != self._reported or self._link.news.is_due(self._differs, INTERVAL_S)

    async def learn_pinner(self, file_id: InodeId) -> None:
        """Ask who is charged for a pinned file, before a block of it takes space. Without a reply, its reader is."""
        if self._place_owned(file_id):
            return
        request = self._request([file_id])
        with suppress(AlluxioError, TimeoutError):
            async with asyncio.timeout(WRITER_TIMEOUT_S):
                await self._place([file_id], (await self._call(request)).places)

    async def _dissolve(self) -> None:
        """Return to one cache for all, since the last quota was removed."""
        store = self._store
        store.set_rules(None)
        self._table_id = self._places_id = self._mark = 0
        self._shares.unplaced.clear()
        self._shares.forget_places()
        self._unknown.clear()
        while group := store.waived_pins.group_after(-1)[1]:
            store.waive_pins(group, is_waived=False)
            await asyncio.sleep(0)
        for part in store.parts(with_partial=True):
            for block in part:
                store.charge(block, self._shares.unowned)
            await asyncio.sleep(0)
        self._shares.tick(self._clock())
        if not self._shares.is_divided:  # otherwise blocks of other accounts are still being written
            log.info("Fair shares are off: all users compete for the whole cache")

    # --- the call ---------------------------------------------------------------------------------------------------

    def _request(self, asked: Sequence[InodeId]) -> pb.SyncSharesRequest:
        return pb.SyncSharesRequest(
            workerId=self._worker_id(),
            tableId=self._table_id,
            placesId=self._places_id,
            movedCount=self._moved_count,
            askedFileIds=asked,
        )

    async def _call(self, request: pb.SyncSharesRequest) -> pb.SyncSharesResponse:
        rpc = method("pyalluxio.quota.ShareService", "SyncShares")
        answer: pb.SyncSharesResponse = await self._link.once(rpc, request, TIMEOUT_S)
        return answer

    async def _sync(self) -> bool:
        """Make one call; return whether another one is worth it at once."""
        shares = self._shares
        await self._continue_sweep()
        taken, asked = list(islice(shares.unplaced, ASKED_AT_ONCE)), []
        for position, file_id in enumerate(taken, 1):
            # Before the call, so that a file which changes meanwhile is asked about again.
            del shares.unplaced[file_id]
            if not self._place_owned(file_id):
                asked.append(file_id)
            if position % FILES_PER_STEP == 0:
                await asyncio.sleep(0)
        request, usage, answered_count = self._request(asked), self._usage(), 0
        if usage != self._reported:
            request.hasUsage = True
            request.usage.extend(usage)
        try:
            answer = await self._call(request)
            answered_count = answer.answeredCount
        finally:
            shares.unplaced.update(dict.fromkeys(asked[answered_count:]))
        self._reported = None if answer.wantsUsage else usage
        if shares.rules is None:
            log.info("Fair shares are on, with %d quotas", len(answer.quotas))
        rules = shares.rules if shares.rules is not None and answer.tableId == self._table_id else rules_of(answer)
        self._table_id = answer.tableId
        self._store.set_rules(replace(rules, cluster_bytes=answer.capacityBytes))
        await self._place(asked[:answered_count], answer.places)
        self._mark = answer.mark
        is_all_moved = answer.placesId != self._places_id
        self._places_id, self._moved_count = answer.placesId, answer.movedCount
        if is_all_moved:
            shares.forget_places()
            self._sweep = self._store.parts(with_partial=True)
        moved = list(map(InodeId, answer.movedFileIds))
        shares.forget_places(moved)
        shares.unplaced.update(dict.fromkeys(filter(self._store.has_blocks_of, moved)))
        return answered_count == len(asked) and (is_all_moved or bool(moved) or len(taken) == ASKED_AT_ONCE)

    async def _continue_sweep(self) -> None:
        """Queue further files to ask about. Without folders, only those that cannot be evicted matter."""
        shares = self._shares
        while len(shares.unplaced) < ASKED_AT_ONCE and (part := next(self._sweep, None)) is not None:
            has_folders = shares.rules is not None and bool(shares.rules.folders)
            for block in part:
                if has_folders or not block.is_evictable or shares.accounts[block.account].folder:
                    shares.unplaced[file_id_of_block(block.block_id)] = None
            await asyncio.sleep(0)

    def _place_owned(self, file_id: InodeId) -> bool:
        """Charge an object to the deepest folder with a quota; return False if this worker does not own it."""
        if (rules := self._shares.rules) is None or (path := self._owned_path(file_id)) is None:
            return False
        folder = next((above for above in upwards(path) if above in rules.folders), "")
        self._store.place(file_id, folder, "", is_pinned=False)
        return True

    async def _place(self, asked: Sequence[InodeId], places: Sequence[pb.FilePlace]) -> None:
        for position, place in enumerate(places, 1):
            if self._shares.rules is not None:
                self._store.place(InodeId(place.fileId), place.folder, place.user, is_pinned=place.isPinned)
            if position % FILES_PER_STEP == 0:
                await asyncio.sleep(0)
        placed = {place.fileId for place in places}
        for file_id in asked:
            tries = self._unknown.pop(file_id, 0) + 1
            if file_id not in placed and tries < UNKNOWN_TRIES_MAX and self._store.has_blocks_of(file_id):
                self._unknown[file_id] = tries

    def _usage(self) -> list[pb.Usage]:
        users, folders = self._shares.usage()
        return [
            pb.Usage(
                holder=pb.Holder(kind=kind, name=name),
                cachedBytes=pool.used_bytes,
                unevictableBytes=pool.unevictable_bytes,
            )
            for kind, pools in ((pb.Holder.USER, users), (pb.Holder.FOLDER, folders))
            for name, pool in pools.items()
            if name and pool.used_bytes
        ]

    # --- too many pins ----------------------------------------------------------------------------------------------

    async def _limit_pins(self) -> None:
        store, shares = self._store, self._shares
        if shares.unevictable_room_bytes() >= 0:
            self._restored_to, waived = store.waived_pins.group_after(self._restored_to)
            for position, file_id in enumerate(waived, 1):
                size_bytes = store.bytes_of_file(file_id)
                spare_bytes = shares.unevictable_room_bytes() - SPARE_FRACTION * shares.capacity_bytes
                if not size_bytes or size_bytes <= spare_bytes:
                    store.waive_pins([file_id], is_waived=False)
                if position % FILES_PER_STEP == 0:
                    await asyncio.sleep(0)
        elif self._clock() >= self._search_after_s:
            count = 0
            pinned = await self._pinned_files()
            stored = {*await self._pins.writers.stored_files(pinned)}
            for file_id in filter(stored.__contains__, pinned):
                if shares.unevictable_room_bytes() >= 0:
                    break
                store.waive_pins([file_id])
                if (count := count + 1) % FILES_PER_STEP == 0:
                    await asyncio.sleep(0)
            if count:
                log.warning(
                    "%d pinned files may be evicted here and read from the storage again: pins exceed "
                    "alluxio.master.quota.unevictable.ratio on this worker",
                    count,
                )
            else:
                self._search_after_s = self._clock() + SEARCH_PAUSE_S

    async def _pinned_files(self) -> list[InodeId]:
        """Return files that only the master's list pins, first those of the user who has the most."""
        store, shares = self._store, self._shares
        payers: dict[InodeId, str | None] = {}
        for part in store.parts(with_partial=True):
            for block in part:
                if not block.is_evictable and not store.has_creation_pin(block.block_id):
                    payers[file_id_of_block(block.block_id)] = shares.accounts[block.account].user
            if len(payers) >= WAIVED_AT_ONCE:
                break
            await asyncio.sleep(0)
        held = {user: pool.unevictable_bytes for user, pool in shares.usage()[0].items()}
        return sorted(payers, key=lambda file_id: -held.get(payers[file_id], 0))


def rules_of(answer: pb.SyncSharesResponse) -> Rules:
    """Return the rules of an answer that has the table of quotas."""
    table = answer.quotas
    default = next((row for row in table if row.holder.kind == pb.Holder.DEFAULT), pb.Quota())
    folders = [row for row in table if row.holder.kind == pb.Holder.FOLDER]
    return Rules(
        cluster_bytes=answer.capacityBytes,
        unevictable_fraction=answer.unevictableFraction,
        user_unevictable_fraction=answer.userUnevictableFraction,
        default=_quota(default),
        users={row.holder.name: _quota(row, default) for row in table if row.holder.kind == pb.Holder.USER},
        folders={row.holder.name: _quota(row) for row in folders},
        folder_of_path={path.rstrip("/"): row.holder.name for row in folders for path in row.ufsPaths},
    )


def _quota(*rows: pb.Quota) -> Quota:
    """Return the values of the first row, and those of the next one where it has none."""
    return Quota(
        next((row.cachedBytes for row in rows if row.HasField("cachedBytes")), None),
        next((row.pinnedBytes for row in rows if row.HasField("pinnedBytes")), None),
        next((_PRIORITIES[row.priority] for row in rows if row.priority in _PRIORITIES), None),
    )
