"""Fair shares at one master: it follows the quotas and pins of the state, informs workers, and sums up their usage.

Workers know no paths, so they ask for the folders of files. When a file is moved into or out of a folder with a quota,
its id is logged for them. When a whole folder is moved, or other folders get quotas, `places_id` changes: workers then
ask for all their files again, and the pins are counted again. Both happen in small steps.
"""

from __future__ import annotations

import asyncio
import uuid
from array import array
from collections import Counter
from collections.abc import Callable, Sequence
from itertools import islice

from pyalluxio import path as paths
from pyalluxio.concurrency.shielding import wait_for_event
from pyalluxio.conf import Configuration
from pyalluxio.ids import ROOT_INODE_ID
from pyalluxio.master.blocks.block_master import BlockMaster
from pyalluxio.master.blocks.worker_facts import WorkerState
from pyalluxio.master.cluster.cache_use import listed_path
from pyalluxio.master.ops.context import OpSettings, ReadContext
from pyalluxio.master.ops.pin_ledger import FRACTION, USER_FRACTION, PinLedger, pinner_of
from pyalluxio.master.state.effects import Effect, Moved, PinsCleared
from pyalluxio.master.state.inode_tree import inode_at, path_of
from pyalluxio.master.state.mount_table import MountTable
from pyalluxio.master.state.quotas import Holder, Kind, Quota, Quotas, stored_in
from pyalluxio.master.state.tx import INODES, MOUNTS, PINNED, ReadTx, View
from pyalluxio.obs.exposition import Samples
from pyalluxio.wire.auth.tls import SECURE
from pyalluxio.wire.gen import quota_pb2 as pb

STEP_FILES = 200  # about 3 ms
COUNT_WAIT_S = 5.0
MOVED_MAX, MOVED_AT_ONCE = 200_000, 10_000
# Files that are looked up for all workers together. A worker whose writer waits gets a few in any case.
PLACES_PER_S, PLACES_MIN = 10_000, 16
USAGE_ROWS_MAX = 4_000
# Reports name so many of the largest users that have no quota of their own.
OTHER_USERS_MAX = 50

KINDS = {Kind.USER: pb.Holder.USER, Kind.FOLDER: pb.Holder.FOLDER, Kind.DEFAULT: pb.Holder.DEFAULT}


def pin_ledger_of(conf: Configuration, blocks: BlockMaster) -> PinLedger:
    """Return an empty ledger with the configured limits. The cache's size is unknown while workers still register."""

    def capacity_bytes() -> int:
        is_known = blocks.safe_mode.is_over(blocks.clock.now_ms())
        return sum(blocks.registry.capacity_on_tiers().values()) if is_known else 0

    is_always_on = conf.boolean(SECURE) or conf.is_set_by_user(FRACTION) or conf.is_set_by_user(USER_FRACTION)
    return PinLedger(capacity_bytes, conf.number(FRACTION), conf.number(USER_FRACTION), is_always_on=is_always_on)


class Shares:
    """The shares of one master; `run` it in every role, so that a new leader has counted the pins."""

    def __init__(self, view: Callable[[], View], blocks: BlockMaster, settings: OpSettings) -> None:
        self._ledger = settings.pins
        self._view = view
        self._blocks = blocks
        self._settings = settings
        self._usage: dict[int, list[tuple[int, str, int, int]]] = {}  # by worker: kind, name, cached, unevictable
        self._table: tuple[Quotas | None, MountTable | None, int, list[pb.Quota]] = (None, None, 0, [])
        self._count_from: int | None = None  # the next file id of a count that is under way
        self._is_due, self._is_counted = asyncio.Event(), asyncio.Event()
        self._second, self._placed_count = 0, 0
        self.state_replaced()

    @property
    def is_on(self) -> bool:
        return self._ledger.is_on

    def _capacity_bytes(self) -> int:
        return sum(self._blocks.registry.capacity_on_tiers().values())

    # --- following the state ----------------------------------------------------------------------------------------

    def state_replaced(self) -> None:
        self._is_table_checked = False  # against the present state
        self._ledger.clear()
        with self._view() as tx:
            self._ledger.set_quotas(Quotas(stored_in(tx)))
        self._places_changed()

    def committed(self, changed: frozenset[int], effects: Sequence[Effect]) -> None:
        """Follow a commit; call it in the same step."""
        ledger = self._ledger
        self._is_table_checked = False
        if not ledger.is_on and ROOT_INODE_ID not in changed:
            return
        if any(type(effect) is PinsCleared for effect in effects):
            self.state_replaced()
            return
        with self._view() as tx:
            is_any_moved = False
            if ROOT_INODE_ID in changed and (stored := stored_in(tx)) != ledger.quotas.stored:
                before = ledger.is_on, ledger.quotas.folders.keys()
                ledger.set_quotas(Quotas(stored))
                is_any_moved = before != (ledger.is_on, ledger.quotas.folders.keys())
            if ledger.is_on:
                ledger.committed(tx, changed)
            if ledger.quotas.folders:
                is_any_moved |= not all(self._log(tx, effect) for effect in effects if type(effect) is Moved)
        if is_any_moved:
            self._places_changed()

    def _log(self, tx: ReadTx, move: Moved) -> bool:
        """Log a file that now belongs to another folder; return False if that does not cover what was moved."""
        quotas, inode, parent = self._ledger.quotas, tx.get(INODES, move.inode_id), tx.get(INODES, move.old_parent_id)
        if inode is None:
            return True
        if parent is not None:
            ends = paths.join(path_of(tx, parent), move.old_name), path_of(tx, inode)
            has_inner = inode.is_directory and any(paths.is_below(one, end) for one in quotas.folders for end in ends)
            if quotas.folder_of(ends[0]) == quotas.folder_of(ends[1]) and not has_inner:
                return True
        if inode.is_directory or len(self._moved) >= MOVED_MAX:
            return False
        self._moved.append(inode.id)
        return True

    def _places_changed(self) -> None:
        self._places_id, self._moved = _new_id(), array("q")
        self._count_from = 0
        self._is_counted.clear()
        self._count_some()
        self._is_due.set()

    def _count_some(self) -> None:
        file_ids: list[int] = []
        if self._ledger.is_on:
            with self._view() as tx:
                file_ids = [file_id for file_id, _ in islice(tx.scan(PINNED, self._count_from), STEP_FILES)]
                self._ledger.recount(tx, file_ids)
        self._count_from = file_ids[-1] + 1 if len(file_ids) == STEP_FILES else None
        if self._count_from is None:
            self._ledger.is_counted = self._ledger.is_on
            self._is_counted.set()

    async def run(self) -> None:
        """Count the pins whenever that is due, until cancelled."""
        while True:
            await self._is_due.wait()
            self._is_due.clear()
            while self._count_from is not None:
                self._count_some()
                await asyncio.sleep(0)

    async def until_counted(self) -> None:
        """Wait a few seconds for a count of the pins that is under way."""
        await wait_for_event(self._is_counted, COUNT_WAIT_S)

    # --- workers ----------------------------------------------------------------------------------------------------

    def mark(self) -> int:
        """Return a number that changes whenever `sync` has something new for all workers, and never comes back."""
        table_id, _ = self._current_table()
        return hash((table_id, self._places_id, len(self._moved), self._blocks.registry.changes.version)) | 1

    async def sync(self, request: pb.SyncSharesRequest) -> pb.SyncSharesResponse:
        """Take a worker's usage; return the quotas if it lacks them, moved files, and the places that it asks for."""
        live = {worker.id for worker in self._blocks.registry.in_state(WorkerState.LIVE)}
        if request.hasUsage and request.workerId in live:
            self._usage = {worker_id: rows for worker_id, rows in self._usage.items() if worker_id in live}
            self._usage[request.workerId] = [
                (row.holder.kind, row.holder.name, max(0, row.cachedBytes), max(0, row.unevictableBytes))
                for row in request.usage[:USAGE_ROWS_MAX]
            ]
        table_id, table = self._current_table()
        first = max(0, request.movedCount) if request.placesId == self._places_id else len(self._moved)
        moved = self._moved[first : first + MOVED_AT_ONCE]
        answer = pb.SyncSharesResponse(
            tableId=table_id,
            quotas=table if request.tableId != table_id else (),
            capacityBytes=self._capacity_bytes(),
            unevictableFraction=self._ledger.fraction,
            userUnevictableFraction=self._ledger.user_fraction,
            placesId=self._places_id,
            movedCount=first + len(moved),
            movedFileIds=moved,
            wantsUsage=request.workerId not in self._usage,
            mark=self.mark(),
        )
        asked = request.askedFileIds[: self._take_budget(len(request.askedFileIds))]
        for start in range(0, len(asked), STEP_FILES):
            if start:
                await asyncio.sleep(0)
            with self._view() as tx:
                for file_id in asked[start : start + STEP_FILES]:
                    if file_id > 0 and (file := tx.get(INODES, file_id)) is not None:
                        user, folder = pinner_of(file) if file.pinned else file.owner, self._ledger.folder_of(tx, file)
                        answer.places.add(fileId=file_id, folder=folder, user=user, isPinned=file.pinned)
        answer.answeredCount = len(asked)
        return answer

    def _take_budget(self, count: int) -> int:
        if (second := self._blocks.clock.now_ms() // 1000) != self._second:
            self._second, self._placed_count = second, 0
        count = min(count, max(PLACES_MIN, PLACES_PER_S - self._placed_count))
        self._placed_count += count
        return count

    def _current_table(self) -> tuple[int, list[pb.Quota]]:
        if self._is_table_checked:
            return self._table[2:]
        self._is_table_checked = True
        with self._view() as tx:
            quotas, mounts = self._ledger.quotas, self._settings.mounts(tx.get(MOUNTS, 0))
        if self._table[0] is not quotas or self._table[1] != mounts:
            table = [_message(holder, quota) for holder, quota in quotas.by_holder.items()]
            for row in table:
                if row.holder.kind == pb.Holder.FOLDER:
                    folder = row.holder.name
                    inner = [mount.ufs_uri for mount in mounts.below(folder) if quotas.folder_of(mount.path) == folder]
                    row.ufsPaths.extend([mounts.resolve(folder).ufs_path, *inner])
            self._table = quotas, mounts, _new_id(), table
        return self._table[2:]

    # --- reports ----------------------------------------------------------------------------------------------------

    def report_for_visitor(
        self, context: ReadContext, shows_paths: bool, shown_user: Callable[[str], str | None]
    ) -> pb.QuotaReport | None:
        """Return the report for pages and metrics, with only those folders that the reader could find by listing.

        shown_user  returns None for a user who is hidden from the reader
        """

        def is_shown(holder: Holder) -> bool:
            if holder.kind is not Kind.FOLDER:
                return holder.kind is Kind.DEFAULT or shown_user(holder.name) is not None
            inode = inode_at(context.tx, holder.name) if shows_paths else None
            return inode is not None and listed_path(context, inode) is not None

        return self.report(is_shown) if self.is_on else None

    def report(self, is_shown: Callable[[Holder], bool] = lambda holder: True) -> pb.QuotaReport:
        """Return all quotas with their usage, and the largest other users."""
        ledger, quotas = self._ledger, self._ledger.quotas
        report = pb.QuotaReport(isOn=ledger.is_on, capacityBytes=self._capacity_bytes())
        if not ledger.is_on:
            return report
        report.pinnedBytes, report.refusedPins = ledger.charges.total_bytes, ledger.refused_count
        if (bytes_max := ledger.total_bytes_max()) is not None:
            report.pinnedBytesMax = bytes_max
        cached: Counter[tuple[int, str]] = Counter()
        unevictable: Counter[tuple[int, str]] = Counter()
        for worker in self._blocks.registry.in_state(WorkerState.LIVE):
            for kind, name, cached_bytes, unevictable_bytes in self._usage.get(worker.id, ()):
                cached[kind, name] += cached_bytes
                unevictable[kind, name] += unevictable_bytes
        users = Counter({name: count for (kind, name), count in cached.items() if kind == pb.Holder.USER and name})
        largest = (Holder(Kind.USER, name) for name, _ in (users | ledger.charges.users).most_common())
        others = islice((holder for holder in largest if holder not in quotas.by_holder), OTHER_USERS_MAX)
        for holder in sorted([*quotas.by_holder, *others], key=lambda each: (each.kind.value, each.name)):
            name, key, is_user = holder.name, (KINDS[holder.kind], holder.name), holder.kind is Kind.USER
            if not is_shown(holder):
                continue
            quota = quotas.of_user(name) if is_user else quotas.by_holder[holder]
            row = report.rows.add(quota=_message(holder, quota), isSet=holder in quotas.by_holder)
            if holder.kind is not Kind.DEFAULT:
                row.cachedBytes, row.unevictableBytes = cached[key], unevictable[key]
                row.pinnedBytes = (ledger.charges.users if is_user else ledger.charges.folders)[name]
                if (limit := ledger.user_limit(name) if is_user else ledger.folder_limit(name)) is not None:
                    row.pinnedBytesMax = limit[0]
        return report


def samples_of(report: pb.QuotaReport) -> dict[str, Samples]:
    """Return a report as metrics with labels; none while shares are off."""
    if not report.isOn:
        return {}
    metrics: dict[str, Samples] = {"alluxio_quota_refused_pins_total": {(): report.refusedPins}}
    for row in report.rows:
        holder = row.quota.holder
        if holder.kind == pb.Holder.DEFAULT:
            continue
        values = {"cached": row.cachedBytes, "unevictable": row.unevictableBytes, "pinned": row.pinnedBytes}
        if row.quota.HasField("cachedBytes"):
            values["cached_limit"] = row.quota.cachedBytes
        if row.HasField("pinnedBytesMax"):
            values["pinned_limit"] = row.pinnedBytesMax
        for name, value in values.items():
            labels = pb.Holder.Kind.Name(holder.kind).lower(), holder.name
            metrics.setdefault(f"alluxio_quota_{name}_bytes", {})[labels] = value
    return metrics


def _message(holder: Holder, quota: Quota) -> pb.Quota:
    return pb.Quota(
        holder=pb.Holder(kind=KINDS[holder.kind], name=holder.name),
        cachedBytes=quota.cached_bytes,
        pinnedBytes=quota.pinned_bytes,
        priority=quota.priority,
    )


def _new_id() -> int:
    return uuid.uuid4().int >> 66 | 1
