"""Restarting masters one by one, on a quorum that a test plays."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Any

import pytest

from pyalluxio.client.admin.quorum import QuorumView
from pyalluxio.errors import AlluxioError, FailedPrecondition, NoLeader, Unreachable
from pyalluxio.processes.hosts.host_files import Host
from pyalluxio.processes.hosts.rolling_masters import LiveQuorum, Master, RollingRestart, Stopped
from pyalluxio.wire.gen import journal_master_pb2 as pb
from pyalluxio.wire.gen.common_pb2 import NetAddress
from tests.support.configuration import conf_of


@dataclass
class Member:
    """A master: how far its journal reaches, whether it is up, and since how many looks."""

    reached: int = 100
    up: bool = True
    votes: bool = True
    looks_until_back: int = 0


@dataclass
class PlayedQuorum:
    """Members m1, m2, ... of which one leads; every look at them lets a little time pass."""

    count: int
    leader: str = "m1"
    members: dict[str, Member] = field(default_factory=dict)
    story: list[str] = field(default_factory=list)
    down_most: int = 0
    # What a restart does; a test that wants a mishap puts it here.
    mishaps: dict[str, Callable[[Member], str]] = field(default_factory=dict)
    refuses_election: bool = False
    now_s: float = 0.0

    def __post_init__(self) -> None:
        self.members = {f"m{number}": Member() for number in range(1, self.count + 1)}

    def view(self) -> QuorumView:
        for member in self.members.values():
            if member.looks_until_back:
                member.looks_until_back -= 1
                member.up = member.looks_until_back == 0
                member.reached = 100 if member.up else member.reached
        self.down_most = max(self.down_most, sum(not member.up for member in self.members.values()))
        view = QuorumView()
        for name, member in self.members.items():
            if member.up:
                view.answers[f"{name}:19998"] = self._answer(name)
            else:
                view.errors[f"{name}:19998"] = Unreachable(f"Cannot reach {name}")
        return view

    def _answer(self, name: str) -> Any:
        answer = pb.GetQuorumInfoPResponse(term=1, answeredBy=f"{name}:19200", lastIndex=100, isServing=True)
        for other, member in self.members.items():
            answer.serverInfo.add(
                serverAddress=NetAddress(host=other, rpcPort=19200),
                serverState=pb.QuorumServerState.AVAILABLE if member.up else pb.QuorumServerState.UNAVAILABLE,
                isLeader=other == self.leader,
                votes=member.votes,
                isRecovering=False,
                matchIndex=member.reached,
            )
        return answer

    def elect(self, address: str) -> None:
        if self.refuses_election:
            raise FailedPrecondition("the target is too far behind.")
        self.leader = address.partition(":")[0]
        self.story.append(f"elect {self.leader}")

    def restart(self, host: Host) -> str:
        assert host.name != self.leader, "the leader goes only after it has handed over"
        self.story.append(f"restart {host}")
        member = self.members[host.name]
        member.up, member.reached, member.looks_until_back = False, 90, 3
        return self.mishaps.get(host.name, lambda member: "")(member)

    def sleep(self, seconds: float) -> None:
        self.now_s += seconds

    def roll(self, *names: str) -> list[str]:
        """Restart these members, or all; return the reports."""
        told: list[str] = []
        rolling = RollingRestart(self, self.restart, told.append, 60, clock=lambda: self.now_s, sleep=self.sleep)
        rolling.run([Master(Host(name), f"{name}:19200") for name in names or self.members])
        return told


def test_standbys_first_then_the_leadership_then_the_old_leader() -> None:
    quorum = PlayedQuorum(3, leader="m2")
    told = quorum.roll()
    assert quorum.story == ["restart m1", "restart m3", "elect m1", "restart m2"]
    assert quorum.down_most == 1, "the next one waits until the last one is back"
    assert told[1] == "m1: restarted, caught up and voting (1 of 3)"


def test_a_voter_that_no_one_listed_is_named() -> None:
    """It runs with the old configuration, and may lead with it, while all seems done."""
    told = PlayedQuorum(3).roll("m1", "m2")
    assert told[-1] == "Warning: m3:19200 also votes, but was not restarted: add its host to conf/masters."
    assert not any("Warning" in line for line in PlayedQuorum(3).roll())


def test_five_with_one_away_can_still_spare_one() -> None:
    quorum = PlayedQuorum(5)
    quorum.members["m5"].up = False
    quorum.roll("m1", "m2", "m3", "m4")
    assert quorum.down_most == 2
    assert len(quorum.story) == 5


@pytest.mark.parametrize(
    ("count", "missing", "why"),
    [
        (3, "m3", "m3:19200 does not participate"),
        (4, "m3", "only 2 of 4 masters would remain, and 3 are needed"),
        (2, "", "The quorum has 2 members and needs 2, so none of them may stop"),
        (1, "", "The quorum has 1 member and needs 1"),
    ],
)
def test_what_would_cost_the_majority_is_refused(count: int, missing: str, why: str) -> None:
    """With two of four masters down there is only half of them left, which is not a majority."""
    quorum = PlayedQuorum(count)
    if missing:
        quorum.members[missing].up = False
    with pytest.raises(Stopped, match=why):
        quorum.roll()
    assert quorum.story == []
    assert (quorum.now_s == 0) == (count < 3), "only a member that is away is worth waiting for"


def test_the_first_that_does_not_start_ends_the_work() -> None:
    quorum = PlayedQuorum(3, leader="m3")
    quorum.mishaps["m2"] = lambda member: "Port 19998 is in use by process 7 (java)"
    with pytest.raises(Stopped) as caught:
        quorum.roll()
    assert quorum.story == ["restart m1", "restart m2"]
    text = str(caught.value)
    assert "The master of m2 did not restart: Port 19998 is in use" in text
    assert "Restarted: m1. Not restarted: m3." in text
    assert "`process start master` on m2, then repeat the command" in text


def test_one_that_runs_without_a_vote_is_not_back() -> None:
    """A master that lost its journal answers at once, but a second one without a vote would cost the majority."""

    def loses_its_vote(member: Member) -> str:
        member.votes = False
        return ""

    quorum = PlayedQuorum(3)
    quorum.mishaps["m2"] = loses_its_vote
    with pytest.raises(Stopped, match="runs, but has not rejoined: it cannot vote yet"):
        quorum.roll()
    assert quorum.story == ["restart m2"]


def test_one_that_makes_progress_is_given_time() -> None:
    """Copying a large state takes longer than any fixed wait."""

    class Slow(PlayedQuorum):
        def view(self) -> QuorumView:
            view = super().view()
            self.now_s += 20
            late = self.members["m2"]
            late.reached += late.reached < 100
            return view

    quorum = Slow(3)
    quorum.mishaps["m2"] = lambda member: setattr(member, "looks_until_back", 0) or setattr(member, "up", True) or ""
    quorum.roll()
    assert len(quorum.story) == 4


def test_a_leadership_that_cannot_be_moved_ends_the_work() -> None:
    quorum = PlayedQuorum(3)
    quorum.refuses_election = True
    with pytest.raises(Stopped, match="could not be moved to m2:19200: the target is too far behind"):
        quorum.roll()
    assert quorum.story == ["restart m2", "restart m3"]


def test_without_a_leader_nothing_is_restarted() -> None:
    quorum = PlayedQuorum(3, leader="")
    with pytest.raises(NoLeader) as caught:
        quorum.roll()
    assert isinstance(caught.value, AlluxioError)
    assert quorum.story == []


def test_a_master_that_only_the_list_of_hosts_names_is_asked() -> None:
    """It was added lately, and this host's properties are older: it would be waited for in vain once restarted."""
    conf = conf_of({"alluxio.master.embedded.journal.addresses": "m1:19200,m2:19200"})
    with LiveQuorum(conf, ["m2:19998", "m3:19998"]) as quorum:
        assert quorum.addresses == ("m1:19998", "m2:19998", "m3:19998")
