"""Random schedules of the core: everything that can go wrong with messages, members and disks, then healing.

Loss, delay, repetition, reordering, partitions (one-way too), crashes, uneven clocks, closed connections, purged logs,
members added and removed, leaderships transferred, disks wiped (one at a time, and never a majority's last copy).

Safety is checked by the cluster at every step; at the end the healed quorum must elect a leader and agree.
"""

from __future__ import annotations

import os
import random

import pytest

from pyalluxio import errors
from pyalluxio.ids import Index, Term
from pyalluxio.raft.messages import EntryKind, Peer, PeerId, Role
from tests.raft.cluster import Cluster, Member
from tests.support.scale import rounds

SEEDS = [int(os.environ["SEED"])] if "SEED" in os.environ else range(1, rounds("SEEDS", 60, full=300) + 1)
STEPS = 1500
MEMBERS_MAX = 6


class Chaos:
    """One run: everything that happens comes from one seed."""

    def __init__(self, seed: int) -> None:
        self.rng = random.Random(seed)
        self.size = self.rng.choice([1, 2, 3, 3, 5])
        self.cluster = Cluster(self.size, seed=seed)
        if self.rng.random() < 0.5:
            self.cluster.found()
        self.proposed = 0
        self.loss = self.rng.choice([0.0, 0.02, 0.2])
        self.repetition = self.rng.choice([0.0, 0.05])
        self.is_calm = self.rng.random() < 0.3
        self.drift = {id_: self.rng.choice([0, 0, 6, 9]) for id_ in self.cluster.members}
        self.reads: dict[int, int] = {}
        self.transfers: dict[int, tuple[Term, PeerId]] = {}
        self.administered = 0
        self.seen: dict[str, int] = {}
        self.slow: dict[tuple[PeerId, PeerId], int] = {}
        self.cuts: list[tuple[int, PeerId]] = []

    def step(self) -> None:
        rng, cluster = self.rng, self.cluster
        id_ = rng.choice(list(cluster.members))
        member = cluster.members[id_]
        chance = rng.random()
        if chance < 0.6:
            for _ in range(rng.randint(1, 6)):
                self.deliver_one()
        elif chance < 0.8:
            self.tick()
        elif chance < 0.92:
            self.propose(member)
        elif chance < 0.95:
            self.read(member)
        elif chance < 0.98:
            self.administer(member)
        elif not self.is_calm:
            self.break_something(member)
        cluster.process(id_)
        cluster.check_leases()

    def tick(self) -> None:
        """Let the test's clock go on; members' ticks come late or, where the clock is fast, a little early."""
        cluster = self.cluster
        cluster.now += 1
        for _, id_ in [each for each in self.cuts if each[0] <= cluster.now]:
            self.cut(id_)
        self.cuts = [each for each in self.cuts if each[0] > cluster.now]
        for each in cluster.members:
            fast = self.drift.get(each, 0)
            if fast and cluster.now % fast == 0:
                cluster.tick([each])
            if self.rng.random() < 0.9:
                cluster.tick([each])

    def propose(self, member: Member) -> None:
        if member.is_running and member.core.role is Role.LEADER:
            try:
                self.cluster.propose(member.id, b"%d" % (self.proposed + 1))
                self.proposed += 1
            except errors.NotLeader:
                self.count("write refused during a transfer")

    def read(self, member: Member) -> None:
        if member.is_running and member.core.role is Role.LEADER:
            self.reads[len(self.reads) + 1] = len(self.cluster.agreed) - 1
            member.core.read_index(len(self.reads))
            self.count("read inside a lease" if member.has_lease(self.cluster.now) else "read without a lease")

    def administer(self, member: Member) -> None:
        rng = self.rng
        if not member.is_running:
            return
        if member.snapshot_wanted is not None:
            self.fetch_snapshot(member)
        elif member.core.role is not Role.LEADER:
            if rng.random() < 0.2:
                member.purge(rng.randint(2, 20))
            elif rng.random() < 0.2:
                member.core.report_streams_closed(member.core.leader)
        elif rng.random() < 0.3:
            member.purge(rng.randint(2, 20))
        elif rng.random() < 0.4:
            self.transfer(member)
        else:
            self.change_members(member)

    def fetch_snapshot(self, member: Member) -> None:
        assert member.snapshot_wanted is not None
        wanted = member.snapshot_wanted.index
        sources = [m for m in self.cluster.members.values() if m.is_running and len(m.applied) >= max(wanted, 1)]
        if not sources or self.rng.random() < 0.2:
            member.snapshot_wanted = None
            member.core.snapshot_unavailable()
            return
        taken = member.fetch_snapshot(self.rng.choice(sources))
        self.count("snapshot installed" if taken else "snapshot overtaken")

    def transfer(self, member: Member) -> None:
        target = self.rng.choice([None, *member.core.configuration.voters])
        self.administered += 1
        context = 1_000_000 + self.administered
        try:
            member.core.transfer_leadership(context, target, self.rng.randint(1, 40))
        except (errors.FailedPrecondition, errors.NotFound):
            return
        if target is not None and target != member.id:
            self.transfers[context] = (member.core.term, target)

    def change_members(self, member: Member) -> None:
        rng, cluster = self.rng, self.cluster
        if self.recovering():
            return
        peers = list(member.core.configuration.peers)
        others = [id_ for id_ in cluster.members if member.core.configuration.peer(id_) is None]
        if rng.random() < 0.5 and len(peers) > (2 if self.size > 2 else 1):
            peers.pop(rng.randrange(len(peers)))
        if rng.random() < 0.6:
            if others:
                id_ = rng.choice(others)
                peers.append(Peer(id_, f"host{id_}:19200"))
            elif len(cluster.members) < MEMBERS_MAX:
                peers.append(cluster.join(len(cluster.members) + 1))
        self.administered += 1
        try:
            member.core.change_configuration(2_000_000 + self.administered, peers)
        except (errors.FailedPrecondition, errors.InvalidArgument):
            self.count("change refused")

    def break_something(self, member: Member) -> None:
        rng, cluster = self.rng, self.cluster
        chance = rng.random()
        if chance < 0.4:
            cluster.blocked = {
                (a, b) for a in cluster.members for b in cluster.members if rng.random() < rng.choice([0, 0.3, 0.7])
            }
        elif chance < 0.6:
            self.isolate(member)
        elif chance < 0.7 and self.may_be_wiped(member):
            if rng.random() < 0.5 and self.may_be_formatted(member):
                cluster.format(member.id, member.core.configuration)
                self.count("formatted")
            else:
                member.wipe()
                self.count("wiped")
        elif member.is_running and chance < 0.85:
            member.is_running = False
        elif not member.is_running:
            member.restart()

    def isolate(self, member: Member) -> None:
        """Let answers to a member take long, and a little later nothing of it through; its followers notice that."""
        cluster, rng = self.cluster, self.rng
        leader = cluster.leader()
        if leader is not None and rng.random() < 0.7:
            member = leader
        for other in cluster.members:
            self.slow[other, member.id] = cluster.now + rng.randint(3, 25)
            if rng.random() < 0.2:
                for third in cluster.members:
                    self.slow[other, third] = cluster.now + rng.randint(1, 12)
        self.cuts.append((cluster.now + rng.randint(0, 4), member.id))

    def cut(self, id_: PeerId) -> None:
        for other in self.cluster.members.values():
            if self.rng.random() < 0.8:
                self.cluster.blocked.add((id_, other.id))
            if other.is_running and self.rng.random() < 0.9:
                other.core.report_streams_closed(id_)
                self.cluster.process(other.id)

    def recovering(self) -> list[Member]:
        return [m for m in self.cluster.members.values() if m.disk.hard_state.is_recovering or m.disk.hard_state.is_new]

    def may_be_wiped(self, member: Member) -> bool:
        """Return whether the others can continue without this disk: if nothing changes and a majority is left."""
        members = self.cluster.members.values()
        known = {m.core.configuration for m in members if m.core.configuration.peers}
        is_changing = any(configuration.is_joint for configuration in known) or len(known) > 1
        return not is_changing and len(next(iter(known)).peers) >= 3 and not self.recovering()

    def may_be_formatted(self, member: Member) -> bool:
        """Return whether the quorum has its history since its first entries, see rule 3 of `newcomer.py`."""
        others = [other for other in self.cluster.members.values() if other is not member]
        knows = [
            m.core.progress[member.id].match_index for m in others if m.is_running and member.id in m.core.progress
        ]
        return all(m.disk.storage.last_index > 0 for m in others) and all(index >= 0 for index in knows)

    def deliver_one(self) -> None:
        network, rng = self.cluster.network, self.rng
        now = self.cluster.now
        due = [at for at, m in enumerate(network) if self.slow.get((m.sender, m.to), 0) <= now]
        if not due:
            return
        # Mostly the oldest first, sometimes any: streams keep their order, reconnections do not.
        at = due[0] if rng.random() < 0.8 else rng.choice(due)
        message = network[at] if rng.random() < self.repetition else network.pop(at)
        if rng.random() >= self.loss:
            self.cluster.deliver(message)
            self.cluster.process(message.to)
        del network[:-500]

    def count(self, what: str) -> None:
        self.seen[what] = self.seen.get(what, 0) + 1

    def check_answers(self) -> None:
        for member in self.cluster.members.values():
            for context, index in member.reads:
                if index is not None:
                    assert index >= self.reads[context], "a read misses what was applied before it was asked for"
            for outcome in member.outcomes:
                if outcome.error is None and outcome.context in self.transfers:
                    term, target = self.transfers[outcome.context]
                    led = [t for t, leader in self.cluster.leader_of_term.items() if leader == target and t > term]
                    assert led, f"the transfer to {target} is reported as done, but it never led"
                    self.count("transfer done")
                elif outcome.error is None and outcome.context > 2_000_000:
                    self.count("change done")

    def heal(self) -> None:
        cluster = self.cluster
        cluster.blocked.clear()
        for member in cluster.members.values():
            if not member.is_running:
                member.restart()
        # Votes that are still under way may depose the current leader.
        for _ in range(5):
            cluster.deliver_all()
        self.run_until(self.has_one_leader, 2000, "a healed quorum has no leader")
        for number in range(20):
            leader = cluster.leader()
            if leader is not None:
                last = b"last %d" % number
                try:
                    cluster.propose(leader.id, last)
                except errors.NotLeader:
                    last = b"refused"
                if self.run_until(lambda last=last: self.agree_on(last), 100):  # type: ignore[misc]
                    return
            self.run_until(self.has_one_leader, 500, "a healed quorum loses its leader")
        pytest.fail("a healed quorum does not agree on its last entry")

    def run_until(self, condition: object, rounds_max: int, failure: str | None = None) -> bool:
        cluster = self.cluster
        for _ in range(rounds_max):
            assert callable(condition)
            if condition():
                return True
            cluster.now += 1
            cluster.tick(cluster.members)
            for member in cluster.members.values():
                if member.snapshot_wanted is not None:
                    self.fetch_snapshot(member)
                    cluster.process(member.id)
            cluster.deliver_all()
            cluster.check_leases()
        if failure is not None:
            pytest.fail(failure)
        return False

    def voters(self) -> list[Member]:
        """Return the members of the newest configuration that is known to be committed."""
        leader = self.cluster.leader()
        assert leader is not None
        return [self.cluster.members[id_] for id_ in leader.core.configuration.voters]

    def has_one_leader(self) -> bool:
        leader = self.cluster.leader()
        return leader is not None and all(m.core.leader == leader.id for m in self.voters())

    def agree_on(self, last: bytes) -> bool:
        if not self.has_one_leader() or self.cluster.leader().core.configuration.is_joint:  # type: ignore[union-attr]
            return False
        return all(
            any(e.data == last for e in m.applied[-8:]) and not m.core.is_recovering and m.applied[-1:] == ends
            for m in self.voters()
            for ends in [self.cluster.agreed[-1:]]
        )


# What happened in the runs of this process, by their seeds: how many entries were agreed on, and how often what else.
SEEN: dict[int, tuple[int, dict[str, int]]] = {}


def troubled(seed: int) -> Chaos:
    """Return a run after all of its trouble, before anything heals."""
    chaos = Chaos(seed)
    for _ in range(STEPS):
        chaos.step()
    chaos.check_answers()
    SEEN[seed] = len(chaos.cluster.agreed), dict(chaos.seen)
    return chaos


@pytest.mark.parametrize("seed", SEEDS)
def test_safety_always_and_liveness_after_healing(seed: int) -> None:
    """A rule of Raft that is broken shows only in rare orders of events; run one again with SEED=n."""
    print(f"SEED={seed}")
    chaos = troubled(seed)
    chaos.heal()
    chaos.check_answers()
    for member in chaos.voters():
        assert member.applied == chaos.cluster.agreed
    data = [entry.data for entry in chaos.cluster.agreed if entry.kind is EntryKind.DATA]
    assert len(data) == len(set(data)), "no proposal is applied twice"


def test_most_runs_commit_something() -> None:
    """A chaos in which nothing ever works would prove nothing."""
    commits = 0
    seen: dict[str, int] = {}
    for seed in range(1, 46):
        if seed not in SEEN:
            troubled(seed)
        entries, happened = SEEN[seed]
        commits += entries > 5
        for what, count in happened.items():
            seen[what] = seen.get(what, 0) + count
    assert commits >= 30
    print(seen)
    for what in ("read inside a lease", "snapshot installed", "transfer done", "change done", "formatted"):
        assert seen.get(what, 0) >= 3, f"{what}: {seen}"
    assert seen["wiped"]


def test_the_same_seed_gives_the_same_run() -> None:
    """A failure that cannot be repeated cannot be understood."""

    def trace(seed: int) -> list[tuple[Index, bytes]]:
        chaos = Chaos(seed)
        for _ in range(300):
            chaos.step()
        return [(entry.index, entry.data) for entry in chaos.cluster.agreed]

    assert trace(3) == trace(3)
