"""The rules of leases under random faults: the real `Ledger` and `Tenure`, with a journal and tables of a few lines.

After every event, each worker whose lease has not run out on its own clock must have only committed statuses, even
while it is paused: its other processes may be answering. And no batch may wait for longer than a lease.
`folder_leases.py` adds the objects that workers own.
"""

from __future__ import annotations

import heapq
import random
from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass, field
from itertools import count
from typing import Any

from pyalluxio.master.leases.ledger import Ledger
from pyalluxio.path import has_prefix
from pyalluxio.wire.leases import Renewal, scopes_of
from pyalluxio.worker.leases.tenure import Tenure

FOLDERS = ["/", "/a", "/a/x", "/b"]
FILES = ["/f", "/a/x/0", "/a/x/1", "/b/0", *(f"/a/{number}" for number in range(9))]
DELAY_MAX_S = 3.0
TICK_S = 0.05


@dataclass(eq=False)
class Worker:
    tenure: Tenure
    rate: float  # of its clock
    table: dict[str, int] = field(default_factory=dict)
    call: int = 0  # the one under way
    paused_until_s: float = 0
    mute_until_s: float = 0  # its requests get lost
    deaf_until_s: float = 0  # its replies get lost


@dataclass
class Batch:
    began_s: float
    changed: dict[str, bool]
    leases: list[tuple[int, str, bool]]
    versions: dict[str, int] = field(default_factory=dict)  # further ones that its commit sets
    recalls: list[Any] = field(default_factory=list)
    is_proposed: bool = False
    successors: dict[int, tuple[Worker, float, float, int]] = field(default_factory=dict)  # as `World.held`


class World:
    """is_calm  the only faults are fail-overs of less than a second, which no reader may notice"""

    status_counts: tuple[int, ...] = (0, 3, len(FILES))  # in a renewal

    def __init__(self, seed: int, *, is_calm: bool = False) -> None:
        self.seed, self.chance, self.is_calm = seed, random.Random(seed), is_calm
        self.now_s = 0.0
        self.counts: Counter[str] = Counter()
        self.numbers = count(1)
        self.events: list[tuple[float, int, Callable[..., None], tuple[Any, ...]]] = []
        # The journal, and a copy that an operator may go back to.
        self.versions = dict.fromkeys(FILES, 0)
        self.leases: set[tuple[int, str]] = set()
        self.sequence = self.first_sequence = self.settings = 0
        self.copy: Any = None
        self.has_gone_back = False
        self.ledger: Any = None
        self.batch: Batch | None = None
        self.successions: list[Batch] = []  # they wait for their turn
        self.held: dict[int, tuple[Worker, float, float, int]] = {}  # by call: when asked and arrived, and the holder
        self.workers = [Worker(Tenure(), self.chance.choice((0.975, 1, 1.02))) for _ in range(3)]

    def run(self, duration_s: float = 40) -> Counter[str]:
        """Return what has happened. Raises AssertionError."""
        self.lead()
        for worker in self.workers:
            self.ask(worker, 0)
        self.tick()
        self.later(3, self.fault)
        while self.now_s < duration_s:
            self.now_s, _, event, arguments = heapq.heappop(self.events)
            event(*arguments)
            for worker in self.workers:
                if self.now_s * worker.rate < worker.tenure.until_s:
                    self.check(worker)
                else:
                    self.require(not (self.is_calm and worker.table), "a healthy worker's lease has run out")
        return self.counts

    def check(self, worker: Worker) -> None:
        self.require(worker.table.items() <= self.versions.items(), "a worker has an old answer")
        self.counts["answers"] += len(worker.table)

    def require(self, claim: bool, otherwise: str) -> None:
        assert claim, f"seed {self.seed}, at {self.now_s:.3f} s: {otherwise}"

    def later(self, delay_s: float, event: Callable[..., None], *arguments: Any) -> None:
        heapq.heappush(self.events, (self.now_s + delay_s, next(self.numbers), event, arguments))

    def latency_s(self) -> float:
        is_late = not self.is_calm and self.chance.random() < 0.02
        return self.chance.uniform(0, 4 if is_late else 0.01)

    # --- workers ---------------------------------------------------------------------------------------------------

    def ask(self, worker: Worker, after_call: int) -> None:
        if worker.call != after_call:
            return
        if self.now_s < worker.paused_until_s:
            self.later(0.2, self.ask, worker, after_call)
            return
        worker.call, asked_s = next(self.numbers), self.now_s * worker.rate
        is_idle = not self.is_calm and self.chance.random() < 0.05
        wait_s = 20 if is_idle else worker.tenure.wait_s(asked_s)
        self.later(wait_s + 2, self.ask, worker, worker.call)
        if self.now_s >= worker.mute_until_s:
            arrive = self.arrive_with_saved if worker.tenure.is_saved else self.arrive
            self.later(self.latency_s(), arrive, worker, worker.call, asked_s, worker.tenure.last, wait_s)

    def receive(self, worker: Worker, call: int, asked_s: float, renewal: Renewal, statuses: dict[str, int]) -> None:
        if self.now_s < worker.paused_until_s:
            self.later(0.2, self.receive, worker, call, asked_s, renewal, statuses)
        elif worker.call == call and self.now_s >= worker.deaf_until_s:
            if is_void := worker.tenure.accept(renewal, asked_s):
                self.require(not (self.is_calm and worker.table), "a healthy worker has lost its table")
                worker.table = {}
            worker.table |= statuses
            self.renewed(worker, renewal, is_void=is_void)
            if recalled := set(renewal.recalled):
                worker.table = {path: it for path, it in worker.table.items() if recalled.isdisjoint(scopes_of(path))}
            self.counts["saved answers"] += len(worker.table) if renewal.predecessor else 0
            self.ask(worker, call)

    def renewed(self, worker: Worker, renewal: Renewal, *, is_void: bool) -> None:
        """Apply a renewal to what else a worker has."""

    def restart(self, worker: Worker) -> None:
        worker.tenure, worker.table, worker.paused_until_s = Tenure(), {}, 0
        self.ask(worker, worker.call)

    def restart_with_table(self, worker: Worker, until_s: float) -> None:
        """The request that parks its holder may be lost, or arrive after the next process has begun."""
        last = worker.tenure.last
        self.later(self.chance.choice((0, 0, 0, 2, 1000)), self.park, last)
        worker.tenure = Tenure(last)
        worker.call, worker.paused_until_s = next(self.numbers), until_s
        self.ask(worker, worker.call)

    # --- the leader ------------------------------------------------------------------------------------------------

    def lead(self) -> None:
        self.ledger = Ledger(next(self.numbers), sorted(self.leases), self.now_s, 1024)
        self.first_sequence = self.sequence

    def arrive(self, worker: Worker, call: int, asked_s: float, last: Renewal, wait_s: float) -> None:
        ledger, holder = self.ledger, last.holder
        if ledger is None:
            self.later(TICK_S, self.ask, worker, call)
            return
        if holder in ledger.holders:
            ledger.acknowledge(holder, last.leadership, last.number, self.now_s)
        else:
            ledger.join(holder := next(self.numbers), self.now_s)
        self.held[call] = worker, asked_s, self.now_s, holder
        self.later(wait_s if (holder, ledger.leadership) == last[:2] else 0, self.reply, call)

    def park(self, last: Renewal) -> bool:
        if (ledger := self.ledger) is None or last.holder not in ledger.holders:
            return False
        ledger.park(last.holder)
        return True

    def arrive_with_saved(self, worker: Worker, call: int, asked_s: float, last: Renewal, wait_s: float) -> None:
        if not self.park(last):
            self.arrive(worker, call, asked_s, Renewal(), wait_s)
            return
        self.ledger.join(holder := next(self.numbers), self.now_s)
        leases, request = self.ledger.succeed(last.holder, holder), (worker, asked_s, self.now_s, holder)
        self.successions.append(Batch(self.now_s, {}, leases, successors={call: request}))
        if self.chance.random() < 0.1:  # it has been parked for too long, or has missed too much
            self.ledger.end(last.holder)

    def reply(self, call: int) -> None:
        if call in self.held:
            worker, asked_s, arrived_s, holder = self.held.pop(call)
            wanted = self.chance.sample(FILES, self.chance.choice(self.status_counts))
            statuses = {path: self.versions[path] for path in wanted if self.ledger.hand_out(holder, path, self.now_s)}
            renewal = self.ledger.renew(holder, arrived_s)._replace(
                settings=self.settings, first_sequence=self.first_sequence, sequence=self.sequence
            )
            self.later(self.latency_s(), self.receive, worker, call, asked_s, renewal, statuses)

    def tick(self) -> None:
        self.later(TICK_S, self.tick)
        if (ledger := self.ledger) is None:
            return
        for holder in ledger.overdue(self.now_s):
            self.counts["expiries"] += 1
            ledger.end(holder)
        if self.batch is None and self.successions:
            self.batch = self.successions.pop(0)
            self.batch.began_s = self.now_s
        if self.batch is None and self.chance.random() < 0.3:
            self.begin_batch()
        if self.chance.random() < 0.02:
            ledger.probe(self.chance.choice(FOLDERS), self.now_s)
            ledger.recall(self.chance.choice(FILES), self.now_s, is_folder=False)
        for call, (*_, holder) in list(self.held.items()):
            if holder not in ledger.holders or ledger.holders[holder].recalls:
                self.reply(call)
        if (batch := self.batch) is not None and not batch.is_proposed:
            self.require(self.now_s <= batch.began_s + DELAY_MAX_S, "a change waits too long")
            if not any(recall and recall.waiting for recall in batch.recalls):
                batch.is_proposed = True
                batch.leases += ledger.unjournaled(holder for holder, _, is_held in batch.leases if is_held)
                self.later(self.chance.choice((0.002, 0.002, 0.5)), self.commit, batch)

    def begin_batch(self) -> None:
        chance, batch = self.chance, Batch(self.now_s, {}, [])
        kind = chance.random()
        if kind < 0.3 and self.ledger.holders:
            batch.leases = [(chance.choice(list(self.ledger.holders)), chance.choice([*FOLDERS, "/f", "/a/0"]), True)]
        elif kind < 0.35 and (trees := sorted(row for row in self.leases if row[0] in self.ledger.trees)):
            holder, tree = chance.choice(trees)
            batch.leases, batch.changed = [(holder, tree, False)], {tree: True}
        elif kind < 0.55:
            batch.changed = {chance.choice(FOLDERS): True}
        else:
            batch.changed = dict.fromkeys(chance.sample(FILES, chance.choice((1, 1, 11))), False)
        batch.recalls = self.ledger.begin_change(batch.changed, self.now_s)
        self.batch = batch

    def commit(self, batch: Batch) -> None:
        if self.batch is not batch:
            return
        self.batch, self.sequence = None, self.sequence + 1
        self.counts["commits"] += 1
        self.versions |= {path: next(self.numbers) for top in batch.changed for path in FILES if has_prefix(path, top)}
        self.versions |= batch.versions
        for holder, top, is_held in batch.leases:
            if not top.endswith("?"):  # no record of a parked holder replaces another
                self.leases = {row for row in self.leases if row[0] != holder or not has_prefix(row[1], top)}
            self.leases |= {(holder, top)} if is_held else set()
        self.ledger.committed(batch.leases)
        self.held |= batch.successors
        for call in batch.successors:
            self.later(0, self.reply, call)

    # --- faults ----------------------------------------------------------------------------------------------------

    def lose_leader(self, gap_s: float, meanwhile: Callable[[], None] = lambda: None) -> None:
        """A fail-over, or the restart of a single master. Its last proposal may survive, and its replies arrive."""
        if self.ledger is None:
            return
        if self.batch is not None and self.batch.is_proposed and self.chance.random() < 0.5:
            self.commit(self.batch)
        for call, (worker, *_) in self.held.items():
            self.later(self.chance.uniform(0, gap_s), self.ask, worker, call)
        self.ledger, self.batch, self.held, self.successions = None, None, {}, []
        self.counts["leaders"] += 1
        self.later(gap_s, meanwhile)
        self.later(gap_s, self.lead)

    def change_settings(self) -> None:
        self.settings, self.copy = self.settings + 1, None
        self.versions = {path: next(self.numbers) for path in self.versions}

    def go_back(self) -> None:
        self.versions, self.leases, self.sequence = self.copy
        self.has_gone_back = True

    def force_quorum(self) -> None:
        """Its first leader ends the holders. It may commit much, and be replaced, before any worker calls."""
        (self.versions, self.leases, self.sequence), self.copy = self.copy, None
        self.lead()
        self.ledger.end_all()
        self.batch = Batch(self.now_s, {}, self.ledger.unjournaled(()))
        self.commit(self.batch)
        self.ledger, self.sequence = None, self.sequence + self.chance.choice((0, 1000))

    def fault(self) -> None:
        chance = self.chance
        if self.has_gone_back:  # to copies of the disks: workers recognize that only at the first leader after it
            return
        self.later(chance.uniform(2, 4) if self.is_calm else chance.uniform(0, 2), self.fault)
        worker, end_s, kind = chance.choice(self.workers), self.now_s + chance.uniform(0, 6), chance.random()
        if not self.is_calm and chance.random() < 0.2:
            self.restart_with_table(chance.choice(self.workers), self.now_s + chance.uniform(0, 3))
        if self.is_calm or kind < 0.3:
            self.lose_leader(chance.uniform(0, 1))
            if self.seed % 2 and kind < 0.15 and not self.is_calm:
                worker.deaf_until_s = end_s
        elif kind < 0.45:
            worker.paused_until_s = end_s
        elif kind < 0.6:
            worker.mute_until_s = end_s
        elif kind < 0.75:
            worker.deaf_until_s = end_s
        elif kind < 0.85:  # a restart, orderly or not
            if kind < 0.8 and self.ledger is not None and worker.tenure.last.holder in self.ledger.holders:
                self.ledger.end(worker.tenure.last.holder)
            self.restart(worker)
        elif kind < 0.88:
            self.lose_leader(DELAY_MAX_S, self.change_settings)
        elif self.copy is None or self.now_s < 25:
            self.copy = dict(self.versions), set(self.leases), self.sequence
        else:
            self.lose_leader(DELAY_MAX_S, self.force_quorum if self.seed % 2 else self.go_back)
