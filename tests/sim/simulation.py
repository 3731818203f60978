"""A cluster of whole masters in virtual time, and one run of it: trouble, then healing, all of it from one seed.

    SEED=8172 pytest tests/sim        or        python -m tests.sim.simulation 8172

Safety is checked while it runs (`checker.py`). After the trouble every fault is taken back, and the cluster must elect
a leader, take a write, and bring every voter to the same state within `HEALED_WITHIN_S` of virtual time.
"""

from __future__ import annotations

import asyncio
import sys
from typing import Any

from msgspec.structs import replace

from pyalluxio.ids import Index
from pyalluxio.journal.entries import OperationId
from pyalluxio.journal.options import JournalOptions
from pyalluxio.master.state.validate import validate
from pyalluxio.raft.messages import (
    Configuration,
    Message,
    Peer,
    VoteReply,
)
from tests.sim.chaos import Chaos
from tests.sim.checker import HEALED, Violation, check
from tests.sim.clients import DIRECTORIES, WATCHED, Client
from tests.sim.loop import VirtualLoop
from tests.sim.master import SimMaster
from tests.sim.member import Member
from tests.sim.node import SimNode
from tests.sim.plots import Plots
from tests.sim.world import World, peer_of
from tests.support.master.state_digest import differences, digest

TROUBLE_S = 4.0
HEALED_WITHIN_S = 20.0
LAG_MAX = 5
# Runs with odd seeds from here on apply several entries in one transaction. In all others each has its own.
BATCHES_FROM = 1001
OPTIONS = JournalOptions(
    election_timeout_min_ms=200,
    election_timeout_max_ms=400,
    heartbeat_ms=40,
    promise_ms=120,
    retain_bytes=0,
    free_space_min_bytes=1 << 20,
)


class Simulation(World):
    """One run of masters and their clients."""

    module = "tests.sim.simulation"

    def __init__(self, seed: int) -> None:
        super().__init__(seed, VirtualLoop(), WATCHED, DIRECTORIES)
        self.shares_transactions = seed >= BATCHES_FROM and seed % 2 == 1
        self.options = replace(
            OPTIONS,
            append_size_max_bytes=self.rng.choice([1, 600, 1 << 14]),
            lease_percent=self.rng.choice([70, 70, 70, 0]),
            gathers_entries=seed >= BATCHES_FROM,
        )
        self.in_flight_max = self.rng.choice([1, 4, 4])
        size = self.rng.choice([1, 3, 3, 3, 3, 5])
        self.peers = tuple(peer_of(number) for number in range(1, size + 1))
        self.plots = Plots(self, self.chance("plots"))
        for peer in self.peers:
            self.join(peer, Configuration(self.peers))
        self.chaos = Chaos(self, self.chance("chaos"))
        count = self.rng.randint(2, 4)
        self.clients = [Client(self, f"client{n}", self.chance(f"client{n}")) for n in range(count)]

    # --- parts -----------------------------------------------------------------------------------------------------

    def join(self, peer: Peer, configuration: Configuration) -> Member:
        member = self.members[peer.id] = Member(self, peer, configuration, self.chance(f"member {peer.id}"))
        member.start()
        return member

    def new_master(self, member: Member) -> SimMaster:
        return SimMaster(member, member.rng)

    def new_node(self, member: Member) -> SimNode:
        return SimNode(member, member.peer, self.options, lag_max=LAG_MAX, in_flight_max=self.in_flight_max)

    def plan_restart(self, member: Member, restart_s: float | None) -> None:
        self.chaos.plan_restart(member, restart_s)

    def on_sent(self, message: Message) -> None:
        if isinstance(message, VoteReply) and message.granted and not message.is_pre_vote:
            self.chaos.granted(self.members[message.sender], message.to)

    def admits(self, message: Message) -> bool:
        return self.plots.admits(message)

    # --- the run ---------------------------------------------------------------------------------------------------

    async def _run(self) -> None:
        clients = [self.loop.create_task(self._guard(client.run())) for client in self.clients]
        plots = self.loop.create_task(self._guard(self.plots.run()))
        self.chaos.begin()
        while self.now_s < TROUBLE_S and self.failure is None:  # noqa: ASYNC110 - time is virtual, and costs nothing
            await asyncio.sleep(0.05)
        self.is_calm = True
        await plots
        self.chaos.heal()
        await self._heal(clients)

    async def _guard(self, work: Any) -> None:
        try:
            await work
        except Exception as error:
            self.fail(error, "client")

    async def _heal(self, clients: list[asyncio.Task[None]]) -> None:
        until_s = self.now_s + HEALED_WITHIN_S
        last = Client(self, "last", self.chance("last"))
        written = False
        while self.failure is None:
            for _ in range(4):
                await asyncio.sleep(0.05)
            if not written and all(task.done() for task in clients):
                operation_id = OperationId(1, last.rng.getrandbits(62))
                written = await last.make(last._call("create", (f"/last{self.now_s}", True), operation_id))
            elif written and self._is_healed():
                self.checker.count(HEALED)
                return
            check(self.now_s < until_s, f"not healed in {HEALED_WITHIN_S} s: {self._why_not_healed()}")

    def voters(self) -> list[Member]:
        leader = self.leader()
        return [] if leader is None else [self.members[id_] for id_ in leader.node.core.configuration.voters]

    def _is_healed(self) -> bool:
        return self._why_not_healed() == ""

    def _why_not_healed(self) -> str:
        leader = self.leader()
        if leader is None:
            return "there is no leader"
        if leader.node.core.configuration.is_joint:
            return "the members are being changed"
        for voter in self.voters():
            if voter.node.core.leader != leader.id:
                return f"{voter.id} does not follow {leader.id}"
            if voter.node.core.is_recovering:
                return f"{voter.id} is recovering"
            if voter.applied_index != self.checker.newest:
                return f"{voter.id} has applied {voter.applied_index} of {self.checker.newest}"
        return ""

    def _check_end(self) -> None:
        """Compare what all members of a healed cluster hold."""
        voters = self.voters()
        digests = {}
        for voter in voters:
            with voter.store.read() as view:
                validate(view)
                digests[voter.id] = digest(view)
            log, agreed = voter.disk.log, self.checker.agreed
            for entry in log.entries(log.first_index, Index(len(agreed)), 1 << 40):
                check(entry == agreed[entry.index], f"{voter.id} holds {entry}, but {agreed[entry.index]} is committed")
        if len(set(digests.values())) > 1:
            with voters[0].store.read() as left, voters[1].store.read() as right:
                raise Violation(f"states differ: {digests}; {differences(left, right)}")


def main() -> None:
    seed = int(sys.argv[1])
    sim = Simulation(seed)
    count = int(sys.argv[2]) if len(sys.argv) > 2 else 60
    try:
        sim.run()
    except Violation:
        print(sim.report(count))
        sys.exit(1)
    print(f"seed {seed}: fine, {sim.now_s:.1f} s, {len(sim.checker.agreed)} entries, {sim.event_hash}")
    for what, number in sorted(sim.checker.seen.items()):
        print(f"  {number:6} {what}")


if __name__ == "__main__":
    main()
