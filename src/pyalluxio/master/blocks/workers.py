"""The workers as one master knows them: their state, their capacity, their blocks, and what they must remove.

                 get_worker_id            registered         silent, or shut down
    (absent) ------------------> TEMPORARY ----------> LIVE -------------------------> LOST --30 min--> (absent)
                                                        ^------- registers again -------+

A lost worker stays for as long as it holds the only copy of a block (`lost_file_watch`), or until it is removed.

Independently of this, the operator may have taken a worker out of service (`removals`): then it is shown as
DECOMMISSIONED or DISABLED whether it lives or not, and while it lives it reports, commits and is read like any other.

Rule 1: nothing here is journaled except removals, which the caller sets. Workers report to every master, so a new
        leader knows them at once; the reply to a heartbeat of an unknown worker is "register".
Rule 2: pure. No clock, no I/O: `now_ms` is passed in, and the caller says which reported blocks are unknown.
Rule 3: the id of a worker is the one stored on its disk, else it is derived from its address. So all masters give the
        same id without asking each other: locations that clients have cached stay valid after a fail-over, and a commit
        that an official worker repeats is still its own.
Rule 4: the cost of a call grows with the blocks passed to it, not with those of the worker. Losing a worker is O(1);
        `purge` cleans up in slices.

A registration replaces what a worker was known to have. Blocks reported during it go to new `Location` objects; at the
end, the earlier ones are dropped, and with them all blocks that were not reported again.

A worker that announces its stop usually returns with the same blocks, and dropping and adding millions takes minutes.
So its locations are *parked* for the worker timeout. A registration with their count and marks shows them again.
"""

from __future__ import annotations

from array import array
from collections.abc import Callable, Collection, Container, Iterable, Iterator, Mapping, Sequence
from hashlib import blake2b
from itertools import islice

from pyalluxio.errors import Aborted, Internal, WorkerNotFound
from pyalluxio.ids import BlockId, WorkerId, block_mark
from pyalluxio.master.blocks.block_ids import BlockIds
from pyalluxio.master.blocks.block_locations import BlockLocations, Location, LocationState
from pyalluxio.master.blocks.partial_blocks import PartialBlocks
from pyalluxio.master.blocks.removals import Removal, name_of
from pyalluxio.master.blocks.report_order import Numbering
from pyalluxio.master.blocks.unknown_blocks import UnknownBlocks
from pyalluxio.master.blocks.worker_changes import WorkerChanges
from pyalluxio.master.blocks.worker_facts import (
    Command,
    CommandKind,
    Heartbeat,
    OwnedBlocks,
    ParkedBlocks,
    RegisterFacts,
    Registration,
    Worker,
    WorkerAddress,
    WorkerState,
)

__all__ = [
    "Command",
    "CommandKind",
    "Heartbeat",
    "RegisterFacts",
    "Registration",
    "Worker",
    "WorkerAddress",
    "WorkerRegistry",
    "WorkerState",
]

# Ids in one Free command. The official worker accepts any number; this keeps the reply to a heartbeat below 100 kB, and
# the rest follows as soon as these are reported as removed.
FREE_COUNT_MAX = 10_000
# A registration corrects everything. If the counts differ again this soon, asking for one each second would not help.
REGISTRATION_PAUSE_MS = 30_000
# A worker that is silent for this long, while its disk reports from another address, has moved.
MOVED_AFTER_MS = 15_000


class WorkerRegistry:
    """All workers of the cluster and the locations of their blocks."""

    def __init__(
        self,
        on_moved: Callable[[Sequence[int]], None],
        on_removed: Callable[[Sequence[int]], None],
        *,
        global_tiers: Sequence[str] = ("MEM", "SSD", "HDD"),
        worker_timeout_ms: int = 300_000,
        lost_worker_deletion_timeout_ms: int = 1_800_000,
    ) -> None:
        """on_moved    gets the blocks whose locations or pages have changed
        on_removed  gets the blocks that a worker no longer has, other than by its loss
        """
        self.global_tiers = tuple(global_tiers)
        self.unknown = UnknownBlocks()
        self.blocks = BlockLocations(self.unknown, on_moved)
        # Of the blocks without inodes. They have a version of their own, since no status shows them.
        self.owned_count = self.owned_version = 0
        self.partial = PartialBlocks(on_moved)
        self.changes = WorkerChanges()
        self.parked: dict[WorkerId, ParkedBlocks] = {}
        self.parking_count = 0  # how often locations were parked
        self._worker_timeout_ms = worker_timeout_ms
        self._deletion_timeout_ms = lost_worker_deletion_timeout_ms
        self._workers: dict[WorkerId, Worker] = {}
        self._by_address: dict[tuple[str, str, int], Worker] = {}
        # Separate from the workers: a worker stays disabled after it is forgotten, until the operator enables it.
        self._removals: dict[str, Removal] = {}
        self._on_removed = on_removed

    # --- reading -----------------------------------------------------------------------------------------------------

    @property
    def worker_count(self) -> int:
        """In all states."""
        return len(self._workers)

    def worker(self, worker_id: int) -> Worker | None:
        return self._workers.get(WorkerId(worker_id))

    def live(self, worker_id: int) -> Worker:
        """Return a live worker.

        Raises:   WorkerNotFound: there is none with this id; it has to register first.
        """
        worker = self._workers.get(WorkerId(worker_id))
        if worker is None or worker.contact is not WorkerState.LIVE:
            raise WorkerNotFound(f"No worker with id {worker_id} is registered. It registers at its next heartbeat.")
        return worker

    def in_state(self, *states: WorkerState) -> list[Worker]:
        """Return the workers that are shown in one of these states, oldest first."""
        return [worker for worker in self._workers.values() if worker.state in states]

    def leaving(self) -> list[Worker]:
        """Return the live workers that are out of service: their blocks have to be copied."""
        if not self._removals:
            return []
        return [w for w in self._workers.values() if w.contact is WorkerState.LIVE and w.removal is not None]

    def offered(self, block_id: int) -> list[Location]:
        """Return where clients should read a block: a worker out of service is only used while no other has it."""
        found = self.blocks.of(block_id)
        if not self._removals or not found:
            return found
        staying = [place for place in found if self._workers[place.worker_id].removal is None]
        return staying or [place for place in found if self._workers[place.worker_id].only_there != 0]

    def shown(self, block_id: int) -> Sequence[object]:
        """Return objects that stay equal for as long as the status of a block does."""
        return self.offered(block_id) or self.partial.of(block_id)

    def blocks_of(self, worker_id: int, count_max: int = 2_000) -> Iterator[list[BlockId]]:
        """Yield the blocks of a worker, each once, in parts of up to `count_max`; some may be empty.

        Other calls may run in between; blocks that are added meanwhile may be missing.
        """
        worker = self._workers.get(WorkerId(worker_id))
        if worker is None:
            return
        # A copy: the array itself is compacted occasionally.
        ids = worker.block_ids + (worker.registration.earlier_ids if worker.registration else array("q"))
        seen = BlockIds()
        for start in range(0, len(ids), count_max):
            yield list(self.blocks.held(worker.id, ids[start : start + count_max], seen))

    def arrays(self) -> list[array[int]]:
        """Return arrays that contain every block of every worker, without copying, to be read in slices.

        They also contain ids that workers no longer have. Blocks that are dropped meanwhile are removed from the end.
        """
        workers = self._workers.values()
        earlier = [worker.registration.earlier_ids for worker in workers if worker.registration is not None]
        return [*(worker.block_ids for worker in workers), *earlier]

    def capacity_on_tiers(self) -> dict[str, int]:
        """Return the capacity in bytes of all live workers together on each tier, the fastest first."""
        return self._summed(worker.capacity_on_tiers for worker in self.in_state(WorkerState.LIVE))

    def used_on_tiers(self) -> dict[str, int]:
        return self._summed(worker.used_on_tiers for worker in self.in_state(WorkerState.LIVE))

    def _summed(self, maps: Iterable[Mapping[str, int]]) -> dict[str, int]:
        total: dict[str, int] = {}
        for tiers in maps:
            for alias, size_bytes in tiers.items():
                total[alias] = total.get(alias, 0) + size_bytes
        return {alias: total[alias] for alias in self.global_tiers if alias in total}

    # --- ids ---------------------------------------------------------------------------------------------------------

    def worker_id_for(self, address: WorkerAddress, now_ms: int, kept_id: int = 0) -> WorkerId:
        """Return the id of the worker at an address, known or not.

        kept_id  the one stored on its disk. It is used unless another live worker has it: then the worker has moved.
                 Otherwise its disk was copied, and the copy is a separate worker; if the other one then stays silent,
                 it has moved after all, and is soon forgotten.
        """
        worker = self._by_address.get(address.key)
        if worker is None:
            before = self._workers.get(WorkerId(kept_id)) if kept_id > 0 else None
            if before is not None and before.contact is WorkerState.LOST:
                self._forget(before)
                before = None
            if before is not None:
                before.copied_ms = now_ms
            is_kept = kept_id > 0 and before is None
            return self._introduce(WorkerId(kept_id) if is_kept else self._id_of(address), address, now_ms).id
        self._move(worker, address)
        return worker.id

    def introduce(self, worker_id: WorkerId, address: WorkerAddress, now_ms: int) -> None:
        """Add a worker with the id that another master gave it; it reports to all masters."""
        known = self._workers.get(worker_id)
        if known is not None and known.address.key == address.key:
            self._move(known, address)
            return
        for other in (known, self._by_address.get(address.key)):
            if other is not None:
                self._forget(other)
        self._introduce(worker_id, address, now_ms)

    def _introduce(self, worker_id: WorkerId, address: WorkerAddress, now_ms: int) -> Worker:
        worker = Worker(worker_id, address, start_time_ms=now_ms, last_contact_ms=now_ms)
        self._see_removal(worker)
        self._workers[worker_id] = worker
        self._by_address[address.key] = worker
        return worker

    def _move(self, worker: Worker, address: WorkerAddress) -> None:
        self.changes.note(worker.id)
        worker.address = address
        self._see_removal(worker)
        for location in worker.all_locations:
            location.message = None

    def _id_of(self, address: WorkerAddress) -> WorkerId:
        text = "\0".join(map(str, address.key))
        while True:
            number = int.from_bytes(blake2b(text.encode(), digest_size=8).digest(), "big") >> 1
            if number and number not in self._workers:
                return WorkerId(number)
            text += "\0"

    # --- registration ------------------------------------------------------------------------------------------------

    def begin_registration(self, worker_id: int, facts: RegisterFacts, now_ms: int) -> Registration:
        """Begin a registration; `register_blocks` adds its blocks.

        Raises:   WorkerNotFound: this id was never given. Internal: the tiers are not in the cluster's order, or the
                  sizes are not for these tiers.
        """
        worker = self._workers.get(WorkerId(worker_id))
        if worker is None:
            raise WorkerNotFound(f"No worker has the id {worker_id}: request an id first.")
        self._check_facts(worker, facts)
        if worker.registration is not None:
            self.abort_registration(worker.registration)
        registration = Registration(worker, facts, worker.block_ids)
        worker.earlier_locations = worker.all_locations
        worker.locations = {}
        worker.block_ids = array("q")
        if (parked := self.parked.get(worker.id)) is not None and parked.match(facts.kept_digests):
            del self.parked[worker.id]
            self.blocks.hide(parked.locations.values(), LocationState.PENDING)
            worker.locations, worker.block_ids, registration.has_parked_blocks = (
                parked.locations,
                parked.block_ids,
                True,
            )
        self.drop_parked(worker.id)
        worker.registration = registration
        worker.committed_meanwhile = None
        self.blocks.version += self.partial.drop_worker(worker.id)
        worker.reports.forget_commits()
        worker.last_contact_ms = now_ms
        return registration

    def register_blocks(
        self,
        registration: Registration,
        tier_alias: str,
        medium_type: str,
        block_ids: Sequence[int],
        unknown: Collection[int],
        now_ms: int,
    ) -> None:
        """Add blocks to a registration; `unknown` are those that the master does not know.

        Raises:   Aborted: the worker has begun another registration.
        """
        worker = registration.worker
        self._check_current(registration)
        if tier_alias not in registration.facts.storage_tiers:
            raise Internal(f"Worker {_name(worker)} reports blocks on tier {tier_alias}, which it does not have.")
        self._place(worker, tier_alias, medium_type, block_ids)
        if worker.reports.unreported:
            for block_id in block_ids:
                worker.reports.reported(block_id)
        self.unknown.watch(unknown, now_ms)
        worker.last_contact_ms = now_ms

    def find_missing(self, registration: Registration, count_max: int) -> Iterator[None]:
        """Stop counting the parked blocks of a registration as missing; yields after each `count_max` ids."""
        missing = self.blocks.missing.changing()
        while some := list(islice(missing, count_max)):
            self.blocks.no_longer_lost([each for each in some if self.blocks.holds(registration.worker.id, each)])
            yield

    def register_partial(self, registration: Registration, partial: Sequence[tuple[int, str, int]]) -> None:
        """Add partial blocks to a registration; otherwise as `register_blocks`."""
        self._check_current(registration)
        self._take_partial(registration.worker, partial)

    def _take_owned(self, worker: Worker, owned: OwnedBlocks) -> None:
        self.owned_version += owned != worker.owned
        self.owned_count += owned.block_count - worker.owned.block_count
        worker.owned = owned

    def _take_partial(self, worker: Worker, partial: Sequence[tuple[int, str, int]]) -> None:
        if partial:
            self.partial.report(worker.id, partial)
            gone = (block_id for block_id, _, held_bytes in partial if not held_bytes)
            worker.to_remove.difference_update(one for one in gone if not self.blocks.holds(worker.id, one))
            self.blocks.version += 1

    def finish_registration(self, registration: Registration, now_ms: int) -> Worker:
        """Complete a registration: the worker is live, with exactly the blocks it reported.

        Raises:   Aborted: the worker has begun another registration.
        """
        worker, facts = registration.worker, registration.facts
        self._check_current(registration)
        self.blocks.drop(worker.earlier_locations, registration.earlier_ids)
        worker.earlier_locations = []
        worker.registration = worker.committed_meanwhile = None
        worker.storage_tiers = facts.storage_tiers
        worker.capacity_on_tiers = dict(facts.capacity_bytes)
        worker.used_on_tiers = dict(facts.used_bytes)
        worker.lost_storage = {tier: list(paths) for tier, paths in facts.lost_storage.items()}
        if any(worker.lost_storage.values()):
            worker.disk_failed_ms = now_ms
        worker.version, worker.revision, worker.vcpu_count = facts.version, facts.revision, facts.vcpu_count
        worker.configuration = facts.configuration
        self.blocks.show(worker.locations.values())
        self.changes.note(worker.id)
        worker.contact = WorkerState.LIVE
        worker.last_block_ids, worker.holds_only_copies = None, False
        worker.last_contact_ms = now_ms
        worker.has_reported = True
        worker.registration_count += 1
        # An official worker registers once with each new leader, and again after a restart.
        worker.run = facts.run or -worker.registration_count
        worker.holds_leases = facts.holds_leases
        self._see_removal(worker)
        worker.only_there = worker.active_streams = None
        worker.directories = ()
        worker.registered_ms = now_ms
        worker.reports.begin(facts.report_session, facts.report_number)
        return worker

    def abort_registration(self, registration: Registration) -> None:
        """End a failed registration; a live worker keeps its earlier blocks and those it has reported so far."""
        worker = registration.worker
        if worker.registration is not registration:
            return
        worker.registration = None
        if worker.contact is not WorkerState.LIVE:
            self._take_blocks(worker)
            return
        worker.block_ids.extend(registration.earlier_ids)

    def _check_facts(self, worker: Worker, facts: RegisterFacts) -> None:
        order = [self.global_tiers.index(tier) if tier in self.global_tiers else -1 for tier in facts.storage_tiers]
        if -1 in order or order != sorted(set(order)):
            raise Internal(
                f"Worker {_name(worker)} has the tiers {list(facts.storage_tiers)}; they must be in the order of the "
                f"cluster's, {list(self.global_tiers)} (alluxio.master.tieredstore.global.levelN.alias)."
            )
        for what, sizes in (("capacity", facts.capacity_bytes), ("usage", facts.used_bytes)):
            if len(sizes) != len(facts.storage_tiers):
                raise Internal(
                    f"Worker {_name(worker)} reports the {what} of the tiers {sorted(sizes)}, "
                    f"but its tiers are {list(facts.storage_tiers)}."
                )

    def _check_current(self, registration: Registration) -> None:
        worker = registration.worker
        if worker.registration is not registration or self._workers.get(worker.id) is not worker:
            raise Aborted(f"Worker {_name(worker)} has begun another registration, which replaces this one.")

    def _place(self, worker: Worker, tier_alias: str, medium_type: str, block_ids: Iterable[int]) -> list[int]:
        location = worker.locations.get((tier_alias, medium_type))
        if location is None:
            state = LocationState.LIVE if worker.contact is WorkerState.LIVE else LocationState.PENDING
            location = Location(worker.id, tier_alias, medium_type, state)
            worker.locations[(tier_alias, medium_type)] = location
        added = self.blocks.add(location, block_ids)
        worker.block_ids.extend(added)
        if added:
            worker.only_there = worker.only_there or None  # not counted yet for these
        return added

    # --- heartbeats and commits --------------------------------------------------------------------------------------

    def heartbeat(self, worker_id: int, report: Heartbeat, now_ms: int, *, leads: bool = True) -> Command:
        """Apply a worker's report, and return its next command; a standby only ever requests a registration.

        A numbered report that is not accepted, because it was overtaken or a registration is in progress, changes
        nothing; `reports.last` of the worker shows this.

        Raises:   Internal: blocks on a tier that the worker has not registered.
        """
        worker = self._workers.get(WorkerId(worker_id))
        numbering = report.numbering
        if report.leaving:
            # One from an earlier process may arrive after its successor has registered.
            if worker is not None and numbering is not None and numbering.session == worker.reports.session:
                self._park(worker)
                self.leave(worker)
            return Command(CommandKind.NOTHING)
        known = self._reporting(worker, report)
        if isinstance(known, Command):
            return known
        worker = known
        self._take_changes(worker, report, now_ms)
        worker.committed_meanwhile, worker.has_reported = None, True
        self._take_partial(worker, report.partial)
        self._take_owned(worker, report.owned)
        worker.active_streams, worker.directories = report.active_streams, report.directories
        if numbering is not None:
            worker.reports.accept(numbering)
        capacities = worker.capacity_on_tiers.copy()
        for kept, reported in (
            (worker.used_on_tiers, report.used_bytes),
            (worker.capacity_on_tiers, report.capacity_bytes),
        ):
            kept.update((tier, size_bytes) for tier, size_bytes in reported.items() if tier in worker.storage_tiers)
        if worker.capacity_on_tiers != capacities:
            self.changes.note(worker.id)
        is_settled = now_ms - worker.registered_ms >= REGISTRATION_PAUSE_MS
        if numbering is not None and is_settled and not self._agrees(worker, numbering):
            return Command(CommandKind.REGISTER)
        if leads and (chosen := self._to_free(worker)):
            return Command(CommandKind.FREE, chosen)
        is_out = leads and worker.removal is not None
        return Command(CommandKind.DECOMMISSIONED if is_out else CommandKind.NOTHING)

    def note_alive(self, worker_id: int, now_ms: int) -> None:
        """Record another sign of life than a heartbeat. A lost worker has to register instead."""
        worker = self.worker(worker_id)
        if worker is not None and worker.contact is WorkerState.LIVE:
            worker.last_contact_ms = now_ms

    def needs_heartbeat(self, worker_id: int) -> bool:
        """Return whether even a heartbeat without changes would get a command, or settle something."""
        worker = self.worker(worker_id)
        if worker is None or worker.contact is not WorkerState.LIVE or not worker.has_reported:
            return True
        return bool(worker.to_remove) or worker.removal is not None or worker.reports.has_unreported

    def take_part(self, worker_id: int, part: Heartbeat, now_ms: int) -> Command | None:
        """Apply a part of a long report, whose last part goes to `heartbeat`; other calls may run in between.

        Returns:  None; or the reply to the whole report, if the rest is not needed.
        Raises:   as `heartbeat`.
        """
        worker = self._reporting(self._workers.get(WorkerId(worker_id)), part)
        if isinstance(worker, Command):
            return worker
        if worker.committed_meanwhile is None:
            worker.committed_meanwhile = set()
        self._take_changes(worker, part, now_ms)
        return None

    def _reporting(self, worker: Worker | None, report: Heartbeat) -> Worker | Command:
        """Return the worker if its report is accepted, else the reply to the report."""
        if worker is None or worker.contact is not WorkerState.LIVE:
            return Command(CommandKind.REGISTER)
        if not report.continues:
            worker.committed_meanwhile = None  # from a report that was abandoned
        elif worker.committed_meanwhile is None:
            # The registration has newer data.
            return Command(CommandKind.NOTHING)
        numbering = report.numbering
        if numbering is not None:
            if worker.registration is not None:
                return Command(CommandKind.NOTHING)
            if numbering.session != worker.reports.session:
                return Command(CommandKind.REGISTER)
            if worker.reports.is_overtaken(numbering):
                return Command(CommandKind.NOTHING)
        return worker

    def _take_changes(self, worker: Worker, report: Heartbeat, now_ms: int) -> None:
        """Apply the blocks of a report, except for those that were committed after its first part."""
        for tier_alias, _, _ in report.added:
            if tier_alias not in worker.storage_tiers:
                raise Internal(f"Worker {_name(worker)} reports blocks on tier {tier_alias}, which it does not have.")
        worker.last_contact_ms = now_ms
        self._take_lost_storage(worker, report, now_ms)
        newer, reports = worker.committed_meanwhile or frozenset[int](), worker.reports
        removed = report.removed
        if newer:
            removed = [block_id for block_id in removed if block_id not in newer]
            for block_id in newer.intersection(report.removed):
                reports.committed(block_id)
        self.blocks.remove(worker.id, removed)
        if removed:
            self._on_removed(removed)
        worker.to_remove.difference_update(removed)
        if reports.unreported:
            for block_id in removed:
                reports.reported(block_id)
        for tier_alias, medium_type, block_ids in report.added:
            wanted = [block_id for block_id in block_ids if block_id not in newer] if newer else block_ids
            self._place(worker, tier_alias, medium_type, wanted)
            if reports.unreported:
                for block_id in block_ids:
                    reports.reported(block_id)
        self.unknown.watch(report.unknown, now_ms)

    def _take_lost_storage(self, worker: Worker, report: Heartbeat, now_ms: int) -> None:
        for tier_alias, paths in report.lost_storage.items():
            if new := [path for path in paths if path not in worker.lost_storage.get(tier_alias, ())]:
                worker.lost_storage.setdefault(tier_alias, []).extend(new)
                worker.disk_failed_ms = now_ms
        if report.removed and worker.has_no_disk:  # a read-only disk is unmounted for its repair
            worker.disk_failed_ms = now_ms

    def _to_free(self, worker: Worker) -> tuple[int, ...]:
        """Return the next blocks that a worker should remove; those that it no longer has are skipped."""
        some = list(islice(worker.to_remove, FREE_COUNT_MAX))
        holds, in_part = self.blocks.holds, self.partial.workers_of
        chosen = tuple(block_id for block_id in some if holds(worker.id, block_id) or worker.id in in_part(block_id))
        if len(chosen) < len(some):
            worker.to_remove.difference_update(set(some).difference(chosen))
        return chosen

    def _agrees(self, worker: Worker, numbering: Numbering) -> bool:
        """Return whether the worker's count and marks of each tier match those known here."""
        if not numbering.digests:
            return True
        known = {tier_alias: [0, 0] for tier_alias in worker.storage_tiers}
        for location in worker.all_locations:
            known[location.tier_alias][0] += location.count
            known[location.tier_alias][1] ^= location.marks
        for block_id in worker.reports.unreported:
            for location in self.blocks.places_of(worker.id, block_id):
                known[location.tier_alias][0] -= 1
                known[location.tier_alias][1] ^= block_mark(block_id)
        return all(tuple(digest) == numbering.digests.get(tier, (0, 0)) for tier, digest in known.items())

    def commit_block(
        self, worker_id: int, block_id: int, tier_alias: str, medium_type: str, used_bytes_on_tier: int, now_ms: int
    ) -> None:
        """Record that a worker has a complete block, which the master knows by now.

        Raises:   WorkerNotFound: the worker is not live.  Internal: the worker has no such tier.
        """
        worker = self.live(worker_id)
        if tier_alias not in worker.storage_tiers:
            raise Internal(f"Worker {_name(worker)} commits a block on tier {tier_alias}, which it does not have.")
        self.unknown.forget(block_id)
        # The block is in use again: a pending command to free it would delete what was just cached.
        worker.to_remove.discard(block_id)
        if self._place(worker, tier_alias, medium_type, (block_id,)):
            worker.reports.committed(block_id)
        if worker.committed_meanwhile is not None:
            worker.committed_meanwhile.add(block_id)
        worker.used_on_tiers[tier_alias] = used_bytes_on_tier
        worker.last_contact_ms = now_ms

    def refuse_block(self, worker_id: int, block_id: int) -> None:
        """Make a live worker remove a block that has the wrong content."""
        self.live(worker_id).to_remove.add(block_id)

    def compact(self, count_max: int = 2_000) -> Iterator[None]:
        """Remove ids that workers no longer have from their arrays, once they are the majority.

        Yields after each slice of `count_max` ids; other calls may run in between.
        """
        for worker in list(self._workers.values()):
            ids = worker.block_ids
            if len(ids) <= 2 * (worker.block_count - worker.owned.block_count) + 1024:
                continue
            seen = BlockIds()
            at = 0
            # A registration, or the loss of the worker, replaces this array.
            while at < len(ids) and worker.block_ids is ids:
                kept = array("q", self.blocks.held(worker.id, ids[at : at + count_max], seen))
                ids[at : at + count_max] = kept
                at += len(kept)
                yield

    # --- removing blocks ---------------------------------------------------------------------------------------------

    def free_blocks(self, block_ids: Iterable[int]) -> None:
        """Make every worker remove these blocks; the master keeps their lengths."""
        for block_id in block_ids:
            for worker_id in (*self.blocks.workers_of(block_id), *self.partial.workers_of(block_id)):
                self._workers[worker_id].to_remove.add(block_id)

    def free_pages(self, block_id: int) -> None:
        """Make the workers that have a block in part remove it. That is always safe: the under storage has it."""
        for worker_id in self.partial.workers_of(block_id):
            if not self.blocks.holds(worker_id, block_id):
                self._workers[worker_id].to_remove.add(block_id)

    def keepers_of(self, block_id: int) -> list[WorkerId]:
        """Return the live workers that have a block, without those that are to remove it."""
        return [each for each in self.blocks.workers_of(block_id) if block_id not in self._workers[each].to_remove]

    def delete_blocks(self, block_ids: Sequence[int], now_ms: int, held: Container[int] = ()) -> None:
        """Remove blocks that the master has deleted from all workers, except the `held` ones; none counts as lost."""
        self.free_blocks(block_id for block_id in block_ids if block_id not in held)
        stored = (each for each in block_ids if self.blocks.workers_of(each) or self.blocks.is_parked(each))
        self.unknown.watch(stored, now_ms)
        self.blocks.no_longer_lost(block_ids)

    # --- coming and going --------------------------------------------------------------------------------------------

    def detect_silent(self, heard_ms_min: int) -> None:
        """Mark the live workers that were last heard before a time, and unmark the others."""
        for worker in self._workers.values():
            is_silent = worker.contact is WorkerState.LIVE and worker.last_contact_ms < heard_ms_min
            since_ms = worker.last_contact_ms if is_silent else None
            if since_ms != worker.silent_since_ms:
                worker.silent_since_ms = since_ms
                self.changes.note(worker.id)

    def detect_lost(self, now_ms: int) -> list[Worker]:
        """Mark silent workers as lost and return them; forget those that have been lost, or unregistered, for long."""
        lost: list[Worker] = []
        for worker in list(self._workers.values()):
            silent_ms = now_ms - worker.last_contact_ms
            is_copied = worker.copied_ms is not None and worker.copied_ms >= worker.last_contact_ms
            is_kept = worker.registration is not None or (worker.holds_only_copies and worker.removal is None)
            if silent_ms > self._worker_timeout_ms:
                self.drop_parked(worker.id)
            if is_copied and silent_ms > MOVED_AFTER_MS:
                self._forget(worker)
            elif worker.contact is WorkerState.LIVE:
                if silent_ms > self._worker_timeout_ms:
                    self.leave(worker)
                    lost.append(worker)
            elif not is_kept and silent_ms > self._worker_timeout_ms + self._deletion_timeout_ms:
                self._forget(worker)
        return lost

    def may_return(self, now_ms: int) -> bool:
        """Return whether missing blocks may be reported again, because a worker restarts or a disk is repaired.

        Both get the worker timeout, and so does a worker whose first registration has broken off. While the live
        workers have no disk at all, there is no limit.
        """
        workers, live = self._workers.values(), self.in_state(WorkerState.LIVE)
        left_ms = [worker.last_contact_ms for worker in workers if worker.contact is not WorkerState.LIVE]
        left_ms += [worker.disk_failed_ms for worker in workers if worker.disk_failed_ms is not None]
        is_recent = any(now_ms - each <= self._worker_timeout_ms for each in left_ms)
        return is_recent or (bool(live) and all(worker.has_no_disk for worker in live))

    def lost_while_cut_off(self, now_ms: int, wait_ms: int) -> list[Worker]:
        """Return the lost workers that may be healthy, since this master received no heartbeats until `wait_ms` ago.

        It was cut off if every live worker registered after those fell silent. A worker that fell silent while others
        sent heartbeats has really stopped.
        """
        workers = self._workers.values()
        heard_since_ms = min((one.registered_ms for one in workers if one.contact is WorkerState.LIVE), default=now_ms)
        if now_ms - heard_since_ms >= wait_ms:
            return []
        return [one for one in workers if one.contact is WorkerState.LOST and one.last_contact_ms < heard_since_ms]

    def doubt_blocks(self) -> None:
        """Note that the workers may have more blocks than they have reported: a standby gets no commits."""
        for worker in self._workers.values():
            worker.has_reported = False

    def clock_jumped(self, by_ms: int) -> None:
        """Shift all times that are measured by age, since the clock jumped without time passing for workers."""
        for worker in self._workers.values():
            worker.last_contact_ms += by_ms
            worker.registered_ms += by_ms
            if worker.copied_ms is not None:
                worker.copied_ms += by_ms
            if worker.disk_failed_ms is not None:
                worker.disk_failed_ms += by_ms
        self.unknown.clock_jumped(by_ms)

    def set_removals(self, removals: Mapping[str, Removal]) -> None:
        """Replace the removals by those in the journal, by the names of their workers."""
        if removals != self._removals:
            self._removals = dict(removals)
            self.blocks.version += 1
            for worker in self._workers.values():
                self._see_removal(worker)

    def _see_removal(self, worker: Worker) -> None:
        """Apply the removal of a worker, if there is one for its current process."""
        removal = self._removals.get(name_of(worker.address.host, worker.address.web_port))
        removal = removal if removal is not None and removal.run in (None, worker.run) else None
        if removal != worker.removal:
            self.changes.note(worker.id)
        worker.removal = removal

    def removed_names(self, host: str, web_port: int | None) -> list[str]:
        """Return the names of the workers on a host, or of the one with this web port, if they are out of service."""
        return [name for name in self._removals if name.rpartition(":")[0] == host and web_port in (None, _port(name))]

    def outdated_removals(self, *, knows_all: bool) -> list[str]:
        """Return the names of decommissioned workers that have restarted since: they are in service again.

        knows_all  this master has led for long enough that a worker it does not know is gone for good: include those,
                   too
        """
        if not self._removals:
            return []
        runs = {
            name_of(worker.address.host, worker.address.web_port): worker.run
            for worker in self._workers.values()
            if worker.contact is not WorkerState.TEMPORARY
        }
        return [
            name
            for name, removal in self._removals.items()
            if removal.run is not None and (runs[name] != removal.run if name in runs else knows_all)
        ]

    def set_only_there(self, worker: Worker, count: int) -> None:
        """Set how many blocks must be copied before a worker may stop; at 0, clients read from other workers."""
        if (worker.only_there == 0) != (count == 0):
            self.blocks.version += 1
        worker.only_there = count

    def purge(self, count_max: int = 20_000) -> int:
        """Delete the locations of dropped workers; return how many ids are left. Call it until none are left."""
        return self.blocks.purge(count_max)

    def named(self, host: str, web_port: int | None) -> Worker:
        """Return the worker with a host and web port, a live one before a lost one.

        Raises:   WorkerNotFound: there is none.
        """
        for state in (WorkerState.LIVE, WorkerState.LOST):
            for worker in self._workers.values():
                if (
                    worker.contact is state
                    and worker.address.host == host
                    and web_port in (None, worker.address.web_port)
                ):
                    return worker
        raise WorkerNotFound(f"No worker {host}:{web_port or '*'} (host and web port) is known to this master.")

    def leave(self, worker: Worker) -> None:
        """Mark a worker lost, which is silent or has shut down, and drop the locations of its blocks."""
        if worker.registration is not None:
            self.abort_registration(worker.registration)
        if worker.contact is WorkerState.LIVE:
            worker.last_block_ids = self.parked.get(worker.id, worker).block_ids
        self.changes.note(worker.id)
        worker.contact = WorkerState.LOST
        worker.to_remove.clear()
        self._take_blocks(worker)

    def _park(self, worker: Worker) -> None:
        if worker.state is WorkerState.LIVE and worker.registration is None and not worker.earlier_locations:
            self.parked[worker.id] = ParkedBlocks(worker.locations, worker.block_ids)
            self.parking_count += 1
            self.blocks.hide(worker.locations.values(), LocationState.PARKED)
            worker.locations, worker.block_ids = {}, array("q")

    def drop_parked(self, worker_id: WorkerId) -> None:
        """Give up the locations that a stopped worker has left, if any."""
        if (parked := self.parked.pop(worker_id, None)) is not None:
            self.blocks.drop(parked.locations.values(), parked.block_ids)

    def _take_blocks(self, worker: Worker) -> None:
        self.blocks.drop(worker.all_locations, worker.block_ids)
        self._take_owned(worker, OwnedBlocks())
        self.blocks.version += self.partial.drop_worker(worker.id)
        worker.locations = {}
        worker.earlier_locations = []
        worker.block_ids = array("q")

    def _forget(self, worker: Worker) -> None:
        self.leave(worker)
        self.drop_parked(worker.id)
        self._workers.pop(worker.id, None)
        if self._by_address.get(worker.address.key) is worker:
            del self._by_address[worker.address.key]


def _name(worker: Worker) -> str:
    return f"{worker.address.host}:{worker.address.rpc_port}"


def _port(name: str) -> int:
    return int(name.rpartition(":")[2])
