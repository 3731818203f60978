"""Restarts all masters of a quorum without an interruption: standbys one by one, then the old leader after a transfer.

A master is stopped only if the leader sees a majority without it. The next one follows when the previous one hears from
the leader again, has all entries that the leader had at its restart, and votes. The first master that does not recover
ends the work, since continuing could cost the majority.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any, Protocol, Self, TypeVar

from pyalluxio.client.admin.quorum import QuorumAdministration, QuorumView, address_of, is_member, leader_of, no_leader
from pyalluxio.client.masters.connection import channel_options
from pyalluxio.conf.addresses import master_rpc_addresses
from pyalluxio.errors import AlluxioError, FailedPrecondition
from pyalluxio.processes.hosts.host_files import Host
from pyalluxio.wire.gen import journal_master_pb2 as pb

if TYPE_CHECKING:
    from pyalluxio.conf import Configuration

Result = TypeVar("Result")

POLL_S = 0.2
# A busy host may miss a heartbeat; a member counts as missing only after this time.
PATIENCE_S = 15.0
ELECT_TIMEOUT_S = 60.0
# Another administrator may move the leadership at the same time, but not endlessly.
ELECTIONS_MAX = 5


class Stopped(FailedPrecondition):
    """Not all masters were restarted; the text says which were, why it stopped, and how to continue."""


@dataclass(frozen=True, slots=True)
class Master:
    """A master of `conf/masters`, and the address of its journal, by which the quorum knows it."""

    host: Host
    address: str


class Quorum(Protocol):
    """The operations on the quorum; `LiveQuorum` calls the real masters."""

    def view(self) -> QuorumView: ...
    def elect(self, address: str) -> None: ...


class LiveQuorum:
    """The quorum of the cluster that a configuration names; to be closed by `with`.

    others  RPC addresses of more masters: a recently added one may be in `conf/masters`, but not in the properties
    """

    def __init__(self, conf: Configuration, others: Sequence[str] = ()) -> None:
        self._options = channel_options(conf)
        self.addresses = tuple(dict.fromkeys([*master_rpc_addresses(conf), *others]))
        # One loop for all calls: gRPC's thread would keep using a closed one.
        self._runner = asyncio.Runner()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *error: object) -> None:
        self._runner.close()

    def view(self) -> QuorumView:
        """Return the view of the quorum from all masters."""
        return self._runner.run(self._ask(lambda quorum: quorum.view()))

    def elect(self, address: str) -> None:
        """Make the member at `address` the leader. Raises as `QuorumAdministration.elect`."""
        host, _, port = address.rpartition(":")
        self._runner.run(self._ask(lambda quorum: quorum.elect(host, int(port), ELECT_TIMEOUT_S)))

    async def _ask(self, work: Callable[[QuorumAdministration], Awaitable[Result]]) -> Result:
        # New connections each time: one to a master that was down waits before it tries again.
        quorum = QuorumAdministration(self.addresses, self._options)
        try:
            return await work(quorum)
        finally:
            await quorum.close()


@dataclass(slots=True)
class RollingRestart:
    """One rolling restart of all masters.

    restart    restarts the master of a host and returns "" when its process serves, else the problem
    report     gets a sentence for each step
    timeout_s  how long a restarted master may make no progress
    """

    quorum: Quorum
    restart: Callable[[Host], str]
    report: Callable[[str], None]
    timeout_s: float
    clock: Callable[[], float] = time.monotonic
    sleep: Callable[[float], None] = time.sleep
    done: list[Master] = field(default_factory=list)
    left: list[Master] = field(default_factory=list)

    def run(self, masters: Sequence[Master]) -> None:
        """Restart all of `masters`; return when the last one has caught up.

        Raises:  Stopped: it would cost the majority, a master did not recover, or the leadership could not be moved.
                 NoLeader: there is no leader, so there is no service to keep running.
        """
        self.left = list(masters)
        elections = 0
        while self.left:
            leader = leader_of(self._led()[1])
            standbys = [master for master in self.left if not _same(master.address, leader)]
            if not standbys:
                elections += 1
                if elections > ELECTIONS_MAX:
                    raise self._stopped(f"The leadership returned to {leader} each time it was moved.")
                self._require_majority_without(self.left[0])
                self._move_leadership(leader)
                continue
            master = standbys[0]
            self._require_majority_without(master)
            self.report(f"{master.host}: restarting its master")
            problem = self.restart(master.host)
            if problem:
                raise self._stopped(f"The master of {master.host} did not restart: {problem}", master)
            self._wait_until_recovered(master)
            self.left.remove(master)
            self.done.append(master)
            self.report(f"{master.host}: restarted, caught up and voting ({len(self.done)} of {len(masters)})")
        asked = {master.address.lower() for master in masters}
        for row in self._led()[1].serverInfo:
            if address_of(row).lower() not in asked and _takes_part(row):
                self.report(
                    f"Warning: {address_of(row)} also votes, but was not restarted: add its host to conf/masters."
                )

    def _led(self) -> tuple[QuorumView, Any]:
        """Return a view with a leader, and the leader's answer. NoLeader: there was none for some time."""
        ends_s = self.clock() + PATIENCE_S
        while True:
            view = self.quorum.view()
            if view.of_leader is not None:
                return view, view.of_leader
            if self.clock() >= ends_s:
                raise no_leader(view)
            self.sleep(POLL_S)

    def _require_majority_without(self, master: Master) -> None:
        # Missing members may return; a quorum that is too small never grows.
        if why := why_none_may_stop(self._led()[1]):
            raise self._stopped(why)
        ends_s = self.clock() + PATIENCE_S
        while why := why_needed(self._led()[1], master.address):
            if self.clock() >= ends_s:
                raise self._stopped(why)
            self.sleep(POLL_S)

    def _move_leadership(self, leader: str) -> None:
        rows = self._led()[1].serverInfo
        others = [row for row in rows if not _same(address_of(row), leader) and _takes_part(row)]
        target = address_of(max(others, key=lambda row: row.matchIndex))
        self.report(f"moving the leadership from {leader} to {target}")
        try:
            self.quorum.elect(target)
        except AlluxioError as error:
            # It may have moved nevertheless; the current leader is looked up again.
            if _same(leader_of(self._led()[1]), leader):
                raise self._stopped(f"The leadership could not be moved to {target}: {error}") from error

    def _wait_until_recovered(self, master: Master) -> None:
        """Return when a restarted master participates again and has all entries that existed at its restart."""
        goal: int | None = None
        best = -1
        ends_s = self.clock() + self.timeout_s
        while True:
            view, leader = self._led()
            goal = leader.lastIndex if goal is None else goal
            why, reached = why_not_recovered(view, leader, master.address, goal)
            if not why:
                return
            if reached > best:
                best, ends_s = reached, self.clock() + self.timeout_s
            if self.clock() >= ends_s:
                raise self._stopped(f"The master of {master.host} runs, but has not rejoined: {why}", master)
            self.sleep(POLL_S)

    def _stopped(self, why: str, failed: Master | None = None) -> Stopped:
        lines = [why]
        if failed is not None:
            lines.append(
                f"The other masters keep serving; do not stop any of them before the master of {failed.host} has "
                "recovered."
            )
        names = ", ".join(str(master.host) for master in self.done)
        rest = ", ".join(str(master.host) for master in self.left if master is not failed)
        lines.append(f"Restarted: {names or 'none'}. Not restarted: {rest or 'none'}.")
        first = f"`process start master` on {failed.host}, then " if failed is not None else ""
        lines.append(f"To continue, fix this, {first}repeat the command; restarting a master twice does no harm.")
        return Stopped("\n".join(lines))


def why_none_may_stop(answer: Any) -> str:
    """Return why no member may ever stop, according to the leader; "" if the quorum is large enough."""
    count = sum(is_member(row) for row in answer.serverInfo)
    needed = count // 2 + 1
    if count - 1 >= needed:
        return ""
    return (
        f"The quorum has {_count(count, 'member')} and needs {needed}, so none of them may stop: `process restart "
        "masters` restarts all with an interruption, or add masters first."
    )


def why_needed(answer: Any, address: str) -> str:
    """Return why the member at `address` may not stop now, according to the leader; "" if it may."""
    members = [row for row in answer.serverInfo if is_member(row)]
    needed = len(members) // 2 + 1
    missing = [address_of(row) for row in members if not _takes_part(row) and not _same(address_of(row), address)]
    rest = len(members) - 1 - len(missing)
    if rest >= needed:
        return ""
    return (
        f"Without {address} only {rest} of {len(members)} masters would remain, and {needed} are needed: "
        f"{', '.join(missing)} {'does' if len(missing) == 1 else 'do'} not participate; see `quorum info`."
    )


def why_not_recovered(view: QuorumView, leader: Any, address: str, goal: int) -> tuple[str, int]:
    """Return why a restarted member has not recovered yet ("" if it has), and its last journal entry.

    leader  the answer of the leader
    goal    the entry that it must reach
    """
    row = next((row for row in leader.serverInfo if _same(address_of(row), address)), None)
    if row is None:
        return f"{address} is no longer a member of the quorum.", -1
    own = view.said_by(address_of(row))
    if own is None:
        return f"{address} does not answer.", -1
    # The leader remembers the old progress of a member; only a member that knows the leader has reported since.
    if not _same(leader_of(own), leader_of(leader)):
        return f"{address} has not heard from the leader, {leader_of(leader)}, yet.", -1
    if row.matchIndex < goal:
        return f"it is missing {goal - row.matchIndex:,} journal entries.", row.matchIndex
    if not _takes_part(row):
        return "it cannot vote yet; see `quorum info`.", row.matchIndex
    return "", row.matchIndex


def _takes_part(row: Any) -> bool:
    has_vote = row.votes or not row.HasField("votes")
    return bool(has_vote and not row.isRecovering and row.serverState == pb.QuorumServerState.AVAILABLE)


def _same(one: str, other: str) -> bool:
    return one.lower() == other.lower()


def _count(number: int, noun: str) -> str:
    return f"{number} {noun}{'' if number == 1 else 's'}"
