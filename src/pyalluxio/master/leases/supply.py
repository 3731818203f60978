"""Finds the statuses that each worker should get, and journals the leases for them.

A path is queued for a worker when that has missed it, and for the path's own worker when a walk of a wanted tree passes
it, or its blocks or times have changed. One walk serves all workers. Everything here may be lost or late, which only
sends readers to the leader: `Ledger.hand_out` decides when the reply is made, and `Outbox.serial` reveals a loss.
"""

from __future__ import annotations

import asyncio
import logging
import math
import sys
from collections import deque
from collections.abc import Callable, Collection, Iterator
from contextlib import contextmanager

from msgspec import Struct, field

from pyalluxio import path as paths
from pyalluxio.concurrency.shielding import wait_for_event
from pyalluxio.errors import AlluxioError
from pyalluxio.ids import file_id_of_block
from pyalluxio.journal.entries import PERSISTED, LeaseEntry
from pyalluxio.master.blocks.worker_facts import WorkerState
from pyalluxio.master.blocks.workers import WorkerRegistry
from pyalluxio.master.leases.demand import MISSES_MIN, Demand
from pyalluxio.master.leases.id_stock import IdStock
from pyalluxio.master.leases.ledger import FILTER_BITS, PathFilter
from pyalluxio.master.leases.path_owners import Member, PathOwners
from pyalluxio.master.leases.recalls import Recalls, new_number
from pyalluxio.master.leases.statuses import is_leasable
from pyalluxio.master.loop_budget import LoopBudget
from pyalluxio.master.namespace.freshness.sync_times import Span
from pyalluxio.master.namespace.operations import FileSystemMaster
from pyalluxio.master.ops.context import OpContext, ReadContext
from pyalluxio.master.ops.step_budget import StepBudget
from pyalluxio.master.state import features, inode_tree
from pyalluxio.master.state.features import Feature
from pyalluxio.master.state.tx import INODES
from pyalluxio.path import upwards
from pyalluxio.runtime.bounded_map import BoundedMap
from pyalluxio.wire import pace
from pyalluxio.wire.leases import PATH_BYTES_MAX, REPORTED_MAX

log = logging.getLogger(__name__)

STEP_PATHS = 128  # between two turns of the event loop
QUEUED_MAX = 4096  # for one worker; walks wait at half of it
CHANGED_MAX = 100_000
MISSED_MAX = 20_000
RECENT_S = 0.5
RECENT_MAX = 4096  # offered paths that are remembered: more than the leader hands out in RECENT_S
COLLECT_S = 0.5  # changes wait for others, unless a load ends
UPKEEP_S = 1.0
ROUND_PAUSE_S = 0.02  # each round looks at all outboxes, so those of a large cluster wait for a multiple of this
JOINED_WITHIN_S = 1.0  # such pages of a listing travel as one, with the time of the oldest
# A tree may be far larger than what is read of it, so misses pay for its walk.
PATHS_PER_MISS = 1000
WALKS_MAX = 256
WOKEN_MAX = 16  # holders, for a listing
# For a worker with a full outbox. It lacks what a walk passes meanwhile until the next walk, which may be in an hour.
WALK_PATIENCE_S = 15.0
PAUSE_PER_PATH_S = 0.002  # before the same tree is walked again
LEASES_PER_COMMIT = 256


class Outbox(Struct):
    """What waits for a worker's next renewal.

    trees   those that have to be journaled before it gets the `paths`
    serial  of the last reply. Skipping a number tells the worker that it may have missed a changed status
    listings_min  so many listings are worth a reply; fewer wait for the next one
    """

    holder: int
    serial: int = field(default_factory=new_number)
    paths: dict[str, None] = field(default_factory=dict)
    trees: set[str] = field(default_factory=set)
    listings: deque[tuple[str, Span, bool]] = field(default_factory=lambda: deque(maxlen=QUEUED_MAX))
    questions: deque[tuple[str, bytes]] = field(default_factory=lambda: deque(maxlen=REPORTED_MAX["questions"]))
    listings_min: int = 1

    def add_listing(self, folder: str, span: Span, recursive: bool) -> None:
        if self.listings:
            last_folder, last, was_recursive = self.listings[-1]
            is_next = (last_folder, last.upto, was_recursive) == (folder, span.after, recursive)
            if is_next and 0 <= span.asked_s - last.asked_s < JOINED_WITHIN_S:
                self.listings.pop()
                span = Span(last.after, span.upto, last.asked_s)
        self.listings.append((folder, span, recursive))

    @property
    def has_news(self) -> bool:
        return bool((self.paths and not self.trees) or len(self.listings) >= self.listings_min or self.questions)


class _Walk(Struct):
    """stack  the folders that are being walked, each with the name at which it continues"""

    stack: list[tuple[str, str]]
    credit: int
    offered_count: int = 0
    repeat_s: float = 0.0

    @property
    def is_due(self) -> bool:
        return bool(self.stack) and self.credit > 0


class Supply:
    """`reset` it at each change of leadership, and `run` it while this master serves."""

    def __init__(self, master: FileSystemMaster, registry: WorkerRegistry, recalls: Recalls, is_enabled: bool) -> None:
        self.is_enabled = is_enabled
        self._master = master
        self._registry = registry
        self._recalls = recalls
        self._now_s = master.clock.monotonic_s
        self._loading: list[str] = []
        self._is_collecting = self._are_changes_due = self._has_dropped = self._are_walks_paused = False
        self.reset()

    def reset(self) -> None:
        self.outboxes: dict[int, Outbox] = {}  # by the id of the worker
        self.worker_ids: dict[int, int] = {}  # by holder
        self.owners = PathOwners()
        self.ids = IdStock(self.owners.of_block)
        self.demand = Demand(self._recalls.ledger.holders_of if self.is_enabled else (), self._now_s())
        self._read_folders = PathFilter(1 << 23)
        self._offered = PathFilter(FILTER_BITS)
        self._inherited = set(self._recalls.ledger.holders_of)
        self._walks: BoundedMap[str, _Walk] = BoundedMap(WALKS_MAX)
        self._changed: dict[int, bool] = {}  # by inode: whether its blocks have moved
        self._missed: deque[tuple[int, str]] = deque(maxlen=MISSED_MAX)
        self._offered_s: BoundedMap[str, float] = BoundedMap(RECENT_MAX)
        self._loaded: list[str] = []
        self._has_work = asyncio.Event()
        self._are_owners_old = True

    def outbox(self, worker_id: int, holder: int) -> Outbox:
        """Return the outbox of a worker that has called as this holder."""
        outbox = self.outboxes.get(worker_id)
        if outbox is None or outbox.holder != holder:
            outbox = self.outboxes[worker_id] = Outbox(holder)
            self._walks.clear()
            self.worker_ids[holder] = worker_id
            self._are_owners_old = True
            self.resume()
        return outbox

    async def slots_of(self, worker_id: int) -> bytes:
        while (slots := self.owners.slots_of(worker_id)) is None:  # noqa: ASYNC110 - each call does a part of the work
            await asyncio.sleep(0)
        return slots

    def container_for(self, path: str, draw: Callable[[], int | None]) -> int | None:
        return self.owners.container_for(path, draw)

    def resume(self) -> None:
        """Look for work now."""
        self._has_work.set()

    def taken(self) -> None:
        """Note that an outbox has room again."""
        if any(walk.is_due for walk in self._walks.values()):
            self.resume()

    # --- what others report ----------------------------------------------------------------------------------------

    def missed(self, worker_id: int, path: str) -> None:
        self._missed.append((worker_id, path))
        self.resume()

    def read_cold(self, outbox: Outbox, path: str) -> None:
        """Note that a worker fetches a file. Under a lease it gets the status afterwards."""
        self._read_folders.add(paths.parent(path))
        tree = self.demand.tree_of(path) or self.demand.missed(path, self._now_s())
        if tree is not None:
            self.demand.trees[tree] = self._now_s()
            self._lease(outbox, tree)

    def inodes_changed(self, inode_ids: Collection[int]) -> None:
        if inode_ids and self.demand.trees and self._has_room():
            for inode_id in inode_ids:
                self._changed.setdefault(inode_id, False)

    def blocks_moved(self, block_ids: Collection[int]) -> None:
        if block_ids and self.demand.trees and self._has_room():
            self._changed.update(dict.fromkeys(map(file_id_of_block, block_ids), True))

    def _has_room(self) -> bool:
        if not self._is_collecting:
            self._is_collecting = True
            asyncio.get_running_loop().call_later(COLLECT_S, self._end_collecting)
        self._has_dropped |= len(self._changed) >= CHANGED_MAX
        return len(self._changed) < CHANGED_MAX

    def _end_collecting(self) -> None:
        self._is_collecting = False
        self._are_changes_due = True
        if self._has_dropped:
            self._report_loss()
        self.resume()

    def _report_loss(self) -> None:
        self._has_dropped = False
        for outbox in self.outboxes.values():
            outbox.serial += 1

    def listed(self, folder: str, span: Span, recursive: bool) -> None:
        """Pass a listing on. Its differences were recalled, so it confirms whatever the holders have in its span."""
        ledger = self._recalls.ledger
        if ledger.trees and ledger.may_be_held(folder):
            holders = ledger.holders_at(folder, is_folder=True)
            # In a large cluster each page would cost a further renewal of every worker.
            listings_min = 1 if len(holders) <= WOKEN_MAX else QUEUED_MAX // 16
            for outbox in self.outboxes.values():
                if outbox.holder in holders:
                    outbox.add_listing(folder, span, recursive)
                    outbox.listings_min = listings_min
            self.resume()

    @contextmanager
    def loading(self, top: str) -> Iterator[None]:
        """Surround a load: its files are handed out as they are cached, so that their first readers find them."""
        if self.is_enabled and self.outboxes and len(top.encode(errors="replace")) <= PATH_BYTES_MAX:
            if self.demand.tree_of(top) is None:  # for the files that are cached already
                self._begin_walk(top, self._now_s(), sys.maxsize)
            self.demand.want(top, self._now_s())
            self.resume()
        self._loading.append(top)
        try:
            yield
        finally:
            self._loading.remove(top)
            self._loaded.append(top)
            self.resume()

    def offer(self, worker_id: int, path: str) -> None:
        """Queue a path for a worker, if it is in a wanted tree."""
        outbox = self.outboxes.get(worker_id)
        tree = self.demand.tree_of(path)
        if outbox is None or tree is None:
            return
        if len(outbox.paths) >= QUEUED_MAX:
            outbox.serial += 1
            return
        outbox.paths[path] = None
        self._offered.add(path)
        self._lease(outbox, tree)

    def _lease(self, outbox: Outbox, tree: str) -> None:
        if tree not in self._recalls.ledger.trees.get(outbox.holder, ()):
            outbox.trees.add(tree)
            self.resume()

    # --- the work --------------------------------------------------------------------------------------------------

    async def run(self) -> None:
        """Fill the outboxes until cancelled."""
        upkeep_s = -math.inf
        while True:
            self._has_work.clear()
            try:
                if self._are_owners_old or self._now_s() >= upkeep_s:
                    upkeep_s = self._now_s() + UPKEEP_S
                    await self._upkeep()
                if self._are_changes_due or self._loaded:
                    self._are_changes_due = False
                    await self._follow_changes()
                await self._count_misses()
                await self._walk()
                await self._journal_leases()
            except AlluxioError as error:
                log.debug("No leases are granted now: %s", error)
                await asyncio.sleep(UPKEEP_S)
            for outbox in self.outboxes.values():
                if outbox.has_news:
                    self._recalls.wake(outbox.holder)
            await asyncio.sleep(ROUND_PAUSE_S * (pace.poll_factor(len(self.outboxes)) - 1))
            await wait_for_event(self._has_work, UPKEEP_S)

    def current_owners(self) -> PathOwners:
        """Return `owners`, after bringing it up to date with the list of workers."""
        live = self._registry.in_state(WorkerState.LIVE) if self.is_enabled else []
        members = [
            Member(one.id, one.address.host, one.address.rpc_port, one.capacity_bytes, one.holds_leases) for one in live
        ]
        if self.owners.update(members):
            self._recalls.ledger.absence_count += 1
            self._report_loss()  # the former worker of a path no longer gets its changes
        return self.owners

    async def _upkeep(self) -> None:
        """Follow the list of workers, and end the leases of silent holders and of unused trees."""
        ledger = self._recalls.ledger
        self._are_owners_old = False
        self.current_owners()
        self._recalls.end_overdue()
        calling = ledger.holders.keys() - ledger.parked.holders
        self.outboxes = {key: outbox for key, outbox in self.outboxes.items() if outbox.holder in calling}
        self.worker_ids = {outbox.holder: key for key, outbox in self.outboxes.items()}
        silent_ids = {worker.id for worker in self._registry.in_state(WorkerState.LIVE) if worker.is_silent}
        ledger.missed = {holder for holder, worker_id in self.worker_ids.items() if worker_id in silent_ids}
        if ledger.parked.unjournaled:  # recalls that no commit has followed, as those of `free`
            await self._master.pipeline.submit(self._recalls.complete)
        for top in self._loading:
            self.demand.used(top, self._now_s())
        self.demand.drop_unused(self._now_s())
        for tree in [tree for tree in ledger.holders_of if self.demand.tree_of(tree) is None]:
            if idle := [one for one in ledger.holders_of.get(tree, ()) if not ledger.has_loan_in(one, tree)]:
                await self._recalls.recall(tree)
                await self._journal([LeaseEntry(holder, tree, False) for holder in idle])

    async def _follow_changes(self) -> None:
        changed = self._changed
        self._changed = {}
        ledger = self._recalls.ledger
        loads = {*self._loading, *self._loaded}
        self._loaded = []
        while changed and self.outboxes:
            budget = StepBudget(STEP_PATHS)
            began_s = self._now_s()
            with self._master.view() as context:
                while changed and budget.left > 0:
                    inode_id, have_blocks_moved = changed.popitem()
                    budget.left -= 1
                    inode = context.tx.get(INODES, inode_id)
                    if inode is None or not (inode.completed or inode.is_directory):
                        continue
                    path = inode_tree.path_of(context.tx, inode)
                    budget.charge(path)
                    chain = upwards(path)
                    is_loaded = not loads.isdisjoint(chain)
                    is_read = is_loaded or paths.parent(path) in self._read_folders
                    is_held = (path in self._offered or not self._inherited.isdisjoint(chain)) and ledger.may_be_held(
                        path
                    )
                    # The blocks of a first read may be reported before its file is committed.
                    is_fetched = is_read and inode.persistence_state == PERSISTED and not inode.is_directory
                    if is_held or (is_fetched and (have_blocks_moved or is_leasable(context, path, inode))):
                        self._offer_to_owner(path)
            # When a worker stops, all its blocks move at once.
            await asyncio.sleep(min(COLLECT_S, self._master.spare_time.spend(began_s)) if changed else 0)

    def _offer_to_owner(self, path: str) -> None:
        is_wanted = len(path) <= PATH_BYTES_MAX and self.demand.tree_of(path) is not None
        if not is_wanted or not self._recalls.ledger.is_quiet(path, self._now_s()):
            return
        self.offer(self.owners.of(path), path)
        self._offered_s[path] = self._now_s()
        if self._offered_s.use(folder := paths.parent(path)) is None:  # a mounted folder looks it up first
            self._offer_to_owner(folder)

    async def _count_misses(self) -> None:
        missed = list(self._missed)
        budget = LoopBudget(STEP_PATHS)
        self._missed.clear()
        for worker_id, path in missed:
            await budget.spend(path)
            with self._master.view() as context:
                self._count_miss(context, worker_id, path)

    def _count_miss(self, context: ReadContext, worker_id: int, path: str) -> None:
        now_s = self._now_s()
        inode = inode_tree.inode_at(context.tx, path)
        self._read_folders.add(paths.parent(path))
        self.demand.used(path, now_s)
        if inode is None or not is_leasable(context, path, inode) or not self._recalls.ledger.is_quiet(path, now_s):
            return
        if inode.is_directory or self.demand.tree_of(path) is None:
            is_demand = not inode.is_directory
        else:  # a walk helps neither another worker than the path's, nor a reader that has only just cached the file
            is_new = self._changed.get(inode.id) or now_s <= self._offered_s.get(path, -math.inf) + RECENT_S
            is_demand = self.owners.of(path) == worker_id and not is_new
        if is_demand:
            under_way = [walk for top in upwards(path) if (walk := self._walks.get(top)) and walk.stack]
            for walk in under_way:
                walk.credit += PATHS_PER_MISS
            if (top := self.demand.missed(path, now_s)) is not None:
                self._begin_walk(top, now_s, MISSES_MIN * PATHS_PER_MISS)
        self.offer(worker_id, path)

    def _begin_walk(self, top: str, now_s: float, credit: int) -> None:
        last = self._walks.get(top)
        if last is None or (not last.stack and now_s >= last.repeat_s):
            self._add_walk(top, _Walk([(top, "")], credit))

    def _add_walk(self, top: str, walk: _Walk) -> None:
        self._walks[top] = walk
        self._offer_to_owner(top)

    async def _walk(self) -> None:
        """Continue each walk for some steps, unless a worker that is taking its statuses has enough of them."""
        holders = self._recalls.ledger.holders
        heard_s = self._now_s() - WALK_PATIENCE_S
        for top, walk in [each for each in self._walks.items() if each[1].is_due]:
            full = (box.holder for box in self.outboxes.values() if len(box.paths) >= QUEUED_MAX // 2)
            if self._are_walks_paused or any(one in holders and holders[one].heard_s > heard_s for one in full):
                return
            self._walks.use(top)  # the others come first after a pause
            pause_s = 0.0
            for _ in range(min(4 * len(self.outboxes), QUEUED_MAX // 2 // STEP_PATHS)):
                began_s = self._now_s()
                with self._master.view() as context:
                    end = max(0, walk.credit - STEP_PATHS)
                    while walk.stack and walk.credit > end:
                        self._step(context, walk, walk.credit - end)
                pause_s = self._master.spare_time.spend(began_s)
                self.resume()
                await asyncio.sleep(0)
            walk.repeat_s = self._now_s() + walk.offered_count * PAUSE_PER_PATH_S
            if pause_s:  # only the walks: misses and changes go on
                self._are_walks_paused = True
                asyncio.get_running_loop().call_later(pause_s, self._end_pause)

    def _end_pause(self) -> None:
        self._are_walks_paused = False
        self.resume()

    def _step(self, context: ReadContext, walk: _Walk, count: int) -> None:
        """Visit up to `count` paths of the walk's deepest folder, and stop at a subfolder."""
        folder, first = walk.stack.pop()
        walk.credit -= 1
        parent = inode_tree.inode_at(context.tx, folder)
        if parent is None or len(folder) > PATH_BYTES_MAX:
            return
        for number, (name, child_id) in enumerate(inode_tree.children(context.tx, parent.id, first), 1):
            path = paths.join(folder, name)
            inode = inode_tree.inode(context.tx, child_id)
            walk.credit -= 1
            if not inode.is_directory and is_leasable(context, path, inode):
                walk.offered_count += 1
                self._offer_to_owner(path)
            if inode.is_directory or number == count:
                walk.stack.append((folder, name + "\0"))
                if inode.is_directory:
                    walk.stack.append((path, ""))
                return

    async def _journal_leases(self) -> None:
        wanted = [(outbox, tree) for outbox in self.outboxes.values() for tree in sorted(outbox.trees)]
        await self._journal([LeaseEntry(box.holder, tree, True) for box, tree in wanted if tree in self.demand.trees])
        for outbox, tree in wanted:
            outbox.trees.discard(tree)

    async def _journal(self, entries: list[LeaseEntry]) -> None:
        def emit(context: OpContext) -> None:
            if features.is_on(context.tx, Feature.EXTENSIONS):
                for entry in entries[:LEASES_PER_COMMIT]:
                    context.emit(entry)

        while entries:
            await self._master.write(None, emit)
            del entries[:LEASES_PER_COMMIT]
