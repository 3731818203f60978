"""Makes each batch of the commit pipeline wait until workers have dropped the answers that it changes.

`before_proposal` alone makes leases safe. While it waits, however, no other batch can begin. So an operation that names
its paths first waits by itself in `before_operation`, and a dead worker delays nothing else.
"""

from __future__ import annotations

import asyncio
import logging
import random
from collections.abc import Callable, Iterable, Sequence

from msgspec import Struct

from pyalluxio import path as paths
from pyalluxio.errors import NotLeader
from pyalluxio.journal.entries import LeaseEntry
from pyalluxio.master.commit.batch import Batch
from pyalluxio.master.leases.changes import (
    OF_PROPERTIES,
    changed_paths,
    claimed_paths,
    removed_trees,
    with_folder_names,
)
from pyalluxio.master.leases.history import History
from pyalluxio.master.leases.ledger import Ledger, Recall
from pyalluxio.master.leases.moved_ids import MovedIds
from pyalluxio.master.state import name_sums
from pyalluxio.master.state.inode_tree import inode_at
from pyalluxio.master.state.tx import COUNTERS, LEASES, NEXT_SEQUENCE, Store

log = logging.getLogger(__name__)

CHECK_INTERVAL_S = 0.02


class LeaseCounts(Struct):
    """Since the process started."""

    statuses: int = 0
    recalls: int = 0
    expiries: int = 0
    adoptions: int = 0


class Recalls:
    """The pipeline's `Gate`. `properties_changed` is called with the commit of properties of paths."""

    def __init__(self, store: Store, monotonic_s: Callable[[], float], properties_changed: Callable[[], None]) -> None:
        self._store = store
        self._now_s = monotonic_s
        self._properties_changed = properties_changed
        self.ledger = Ledger(0, (), 0.0)
        self.moved = MovedIds()
        self.history = History()
        self.counts = LeaseCounts()
        self.first_sequence = 0
        self.began_s = 0.0
        self.is_stopping = False
        self.has_waited = asyncio.Event()  # for a holder, in this leadership
        self._waits: dict[asyncio.Future[None], list[Recall]] = {}
        self._renewals: dict[int, asyncio.Future[None]] = {}  # that are held back, by holder
        self._sent_number = 0
        self._timer: asyncio.TimerHandle | None = None

    def take_over(self) -> None:
        """Begin a leadership with the journaled leases."""
        with self._store.read() as tx:
            self.ledger = Ledger(new_number(), (key for key, _ in tx.scan(LEASES)), self._now_s())
            self.first_sequence = self.sequence()
            self.began_s = self._now_s()
        self._sent_number = 0
        self.moved = MovedIds()
        self.history = History()
        self.has_waited.clear()

    def step_down(self, reason: Exception) -> None:
        """End the leadership, and all waits with `reason`."""
        self.ledger = Ledger(0, (), 0.0)
        self._end_waits(reason)

    def stop(self) -> None:
        """Hold no call back any longer: the process ends."""
        self.is_stopping = True
        self._end_waits(NotLeader("This master is stopping; ask the next leader."))

    def _end_waits(self, reason: Exception) -> None:
        for holder in list(self._renewals):
            self.wake(holder)
        waits = self._waits
        self._waits = {}
        for wait in waits:
            if not wait.done():
                wait.set_exception(reason)

    def sequence(self) -> int:
        """Return how far the committed journal is."""
        with self._store.read() as tx:
            return tx.get(COUNTERS, NEXT_SEQUENCE) or 0

    # --- changes ---------------------------------------------------------------------------------------------------

    def before_operation(self, named: Iterable[str]) -> asyncio.Future[None] | None:
        """Recall the files that an operation names. Folders stay leased, since most operations only add to them."""
        ledger = self.ledger
        if not ledger.trees or not (held := list(filter(ledger.may_be_held, named))):
            return None
        with self._store.read() as tx:
            inodes = {path: inode_at(tx, path) for path in held}
        now_s = self._now_s()
        return self._wait_for(
            ledger.probe(path, now_s) if inode.is_directory else ledger.recall(path, now_s, is_folder=False)
            for path, inode in inodes.items()
            if inode is not None and (inode.is_directory or inode.completed)
        )

    def claiming(self, named: Sequence[str]) -> asyncio.Future[None] | None:
        """Claim the names that a user is about to change. Only its batch shows whether it needs their trees."""
        if not (ledger := self.ledger).loans:
            return None
        now_s = self._now_s()
        probes = [ledger.probe_owners(path, now_s) for path in named]
        return self._wait_for([*probes, *ledger.claim(dict.fromkeys(named, False), now_s)])

    def claiming_changed(self, changed: Sequence[str], holder: int) -> asyncio.Future[None] | None:
        """Claim the objects that a holder has changed from all others, and the names of their folders from all."""
        ledger = self.ledger
        now_s = self._now_s()
        folders = with_folder_names(dict.fromkeys({paths.parent(path) for path in changed} - {paths.ROOT}, False))
        claims = ledger.claim(folders, now_s)
        return self._wait_for([*claims, *ledger.claim(dict.fromkeys(changed, False), now_s, but_from=holder)])

    def before_proposal(self, batch: Batch) -> asyncio.Future[None] | None:
        ledger = self.ledger
        now_s = self._now_s()
        changed = {}
        claims = []
        if ledger.loans:
            self.moved.note(batch.tx)
        else:
            self.moved.has_gaps = True
        if ledger.trees or ledger.loans:
            with self._store.read() as tx:
                changed = changed_paths(tx, batch.tx, batch.entries, ledger.holders)
                if ledger.loans:
                    claimed, loaded = claimed_paths(tx, batch.tx, batch.entries, ledger.holders)
                    # Loading changes no answer, so only a later change of such a file waits for this claim.
                    self._wake_holders(ledger.claim(with_folder_names(dict.fromkeys(loaded, False)), now_s))
                    claims = ledger.claim(with_folder_names(claimed), now_s)
                    releases = [ledger.release(top, now_s) for top in removed_trees(tx, batch.tx, claimed)]
                    self._wake_holders([*claims, *releases])
        return self._wait_for([*claims, *ledger.begin_change(changed, now_s)])

    def complete(self, batch: Batch) -> None:
        """Journal the ends of holders, and what stopped ones miss, so that no later leader trusts their tables."""
        for marks in self.history.removing(batch.tx, batch.entries):
            batch.emit(marks)
        if removals := name_sums.removals_in(batch.entries):
            with self._store.read() as tx:
                corrections = name_sums.corrections(tx, batch.tx, removals)
            for entry in corrections:
                batch.emit(entry)
        granted = (entry.holder for entry in batch.entries if type(entry) is LeaseEntry and entry.is_held)
        for lease in self.ledger.unjournaled(granted):
            batch.emit(LeaseEntry(*lease))

    def committed(self, batch: Batch) -> None:
        leases = []
        for entry in batch.entries:
            if type(entry) is LeaseEntry:
                leases.append((entry.holder, entry.path, entry.is_held))
            elif type(entry) in OF_PROPERTIES:
                self._properties_changed()
        self.ledger.committed(leases)

    def send(self, path: str) -> None:
        """Recall a tree for a reason that is not journaled, without waiting."""
        self._wake_holders(self._withdraw(path))

    async def go_on_without(self, holder: int, top: str, *, is_alive: bool) -> None:
        """Claim a tree from a holder that has not answered a call about it, before the bucket's word there is shown.

        A silent holder ends now, and the next leader learns that from the journal.

        is_alive  its worker cannot be called, but may renew its lease and answer readers. So the claim is waited for
        """
        ledger = self.ledger
        ledger.note_unheard(holder)
        if holder in ledger.loans and holder not in ledger.parked:
            ledger.absence_count += 1
            self._wake_holders([claim := ledger.claim_from(holder, {top: True}, self._now_s())])
            self.end_overdue()
            if is_alive and (wait := self._wait_for([claim])) is not None:
                await wait

    async def withdraw(self, top: str) -> None:
        """Like `recall`, but also claim the objects there."""
        if (wait := self._wait_for(self._withdraw(top))) is not None:
            await wait

    async def release(self, top: str) -> None:
        """Make workers drop their objects in a tree, also those that are restarting, or that cannot be called."""
        ledger = self.ledger
        now_s = self._now_s()
        if (wait := self._wait_for([*ledger.claim({top: True}, now_s), ledger.release(top, now_s)])) is not None:
            await wait

    def _withdraw(self, top: str) -> list[Recall | None]:
        ledger = self.ledger
        now_s = self._now_s()
        return [*ledger.claim({top: True}, now_s), ledger.recall(top, now_s, is_folder=True)]

    async def recall(self, *tops: str) -> None:
        """Return when no worker has a status in some trees, after LEASE_S at the latest. Raises NotLeader."""
        if (wait := self._wait_for(self.ledger.recall_trees(tops, self._now_s()))) is not None:
            await wait

    def _wake_holders(self, recalls: Iterable[Recall | None]) -> list[Recall]:
        """Send the new recalls, and return all that are not acknowledged."""
        pending = list(dict.fromkeys(recall for recall in recalls if recall is not None and recall.waiting))
        for recall in pending:
            if recall.number > self._sent_number:
                self.counts.recalls += len(recall.scopes)
                for holder in recall.waiting:
                    self.wake(holder)
        self._sent_number = self.ledger.number
        return pending

    def _wait_for(self, recalls: Iterable[Recall | None]) -> asyncio.Future[None] | None:
        if not (pending := self._wake_holders(recalls)):
            return None
        wait: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        self._waits[wait] = pending
        self.has_waited.set()
        self._check_later()
        return wait

    def _check_later(self) -> None:
        def check() -> None:
            self._timer = None
            self.end_overdue()
            self._check_later()

        if self._waits and self._timer is None:
            self._timer = asyncio.get_running_loop().call_later(CHECK_INTERVAL_S, check)

    def _release_waits(self) -> None:
        for wait, recalls in list(self._waits.items()):
            while recalls and not recalls[-1].waiting:
                recalls.pop()
            if not recalls:
                del self._waits[wait]
                if not wait.done():
                    wait.set_result(None)

    # --- holders ---------------------------------------------------------------------------------------------------

    def acknowledge(self, holder: int, leadership: int, number: int) -> None:
        pending = list(self.ledger.holders[holder].recalls)
        self.ledger.acknowledge(holder, leadership, number, self._now_s())
        if any(not recall.waiting for recall in pending):
            self._release_waits()

    def expect_sign_of_life(self, holder: int) -> None:
        """Have a holder that may be idle call again. It `is_silent` if it does not."""
        state = self.ledger.holders[holder]
        state.asked_s = min(state.asked_s, self._now_s())
        self.wake(holder)

    def quiet_s(self, holder: int) -> float:
        """Return how long ago a holder has last called."""
        return self._now_s() - self.ledger.holders[holder].heard_s

    def is_silent(self, holder: int) -> bool:
        return self.ledger.is_silent(holder, self._now_s())

    def end(self, holder: int) -> None:
        self.ledger.end(holder)
        self.wake(holder)
        self._release_waits()

    def park(self, holder: int, leadership: int, sequence: int) -> bool:
        """Park a holder whose worker has saved its table, or else end it; return whether it is parked.

        leadership, sequence  of its last renewal. A table must not be newer than the journal that is to vouch for it
        """
        ledger = self.ledger
        if holder not in ledger.holders:
            return False
        if holder in ledger.trees and (leadership == ledger.leadership or sequence <= self.first_sequence):
            ledger.park(holder)
            ledger.absence_count += 1
        else:
            ledger.end(holder)
        self.wake(holder)
        self._release_waits()
        return holder in ledger.parked

    def end_overdue(self) -> None:
        for holder in self.ledger.overdue(self._now_s()):
            if self.ledger.holders[holder].recalls:
                self.counts.expiries += 1
                log.warning("A worker has not answered a recall, so calls have waited for the end of its lease.")
            self.end(holder)

    def wake(self, holder: int) -> None:
        """Let the renewal of a holder be answered now."""
        renewal = self._renewals.pop(holder, None)
        if renewal is not None and not renewal.done():
            renewal.set_result(None)

    async def hold_back(self, holder: int, wait_s: float) -> None:
        """Wait for `wake`, or at most `wait_s`."""
        self.wake(holder)  # a call that the worker has given up
        loop = asyncio.get_running_loop()
        renewal = self._renewals[holder] = loop.create_future()
        timer = loop.call_later(wait_s, self.wake, holder)
        try:
            await renewal
        finally:
            timer.cancel()
            if self._renewals.get(holder) is renewal:
                del self._renewals[holder]


def new_number() -> int:
    """Return a number for a holder or a leadership that no master has used."""
    return random.SystemRandom().getrandbits(62) + 1
