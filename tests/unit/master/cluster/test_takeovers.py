"""How long clients were without a leader, as reported by the next one."""

from __future__ import annotations

from collections.abc import Iterable

from pyalluxio.ids import Index, Term
from pyalluxio.journal.status import PeerStatus, RoleChange
from pyalluxio.master.cluster.takeovers import Takeovers
from pyalluxio.raft.messages import PeerId, Role


def heard(address: str, last_contact_ms: int) -> PeerStatus:
    return PeerStatus(address, Index(1), 0, last_contact_ms, votes=True, is_recovering=False, is_leader=False)


class Master:
    """The clocks and the role of one master."""

    def __init__(self) -> None:
        self.takeovers = Takeovers()
        self.term = 0

    def becomes(self, role: Role, leader: str, at_s: float, peers: Iterable[PeerStatus] = ()) -> None:
        self.term += 1
        change = RoleChange(role, Term(self.term), PeerId(leader), None)
        self.takeovers.role_changed(change, peers, at_s, int(at_s * 1000))


def test_a_failover_begins_with_the_last_word_of_the_old_leader() -> None:
    """Clients got no answer from then on; the election alone is only the smaller part."""
    master = Master()
    master.becomes(Role.FOLLOWER, "h1_19200", 10)
    master.becomes(Role.CANDIDATE, "", 20, [heard("h1:19200", 1_500), heard("h3:19200", 10)])
    master.becomes(Role.LEADER, "h2_19200", 20.25)
    master.takeovers.serves(20.5)
    assert (master.takeovers.failovers.count, master.takeovers.failovers.sum_s) == (1, 2.0)
    assert master.takeovers.preparations.sum_s == 0.25
    assert (master.takeovers.gained_ms, master.takeovers.lost_ms) == (20_250, 0)
    master.becomes(Role.FOLLOWER, "h3_19200", 30)
    assert master.takeovers.lost_ms == 30_000


def test_an_outage_that_ends_with_a_restart_has_a_length() -> None:
    """An operator was called for it at night, and every other event was in the metric."""
    master = Master()
    master.takeovers.begin(10_000)
    master.becomes(Role.CANDIDATE, "", 34)
    master.becomes(Role.LEADER, "h2_19200", 35)
    master.takeovers.serves(35.5)
    assert (master.takeovers.failovers.count, master.takeovers.failovers.sum_s) == (1, 25.5)
    assert master.takeovers.leaders[0].gap_s == 25

    joined = Master()
    joined.takeovers.begin(10_000)
    joined.becomes(Role.FOLLOWER, "h1_19200", 100)
    assert joined.takeovers.leaders[0].gap_s is None, "others had a leader meanwhile"
    joined.becomes(Role.CANDIDATE, "", 200, [heard("h1:19200", 500)])
    joined.becomes(Role.LEADER, "h2_19200", 200.5)
    joined.takeovers.serves(200.5)
    assert joined.takeovers.failovers.sum_s == 1


def test_what_is_no_failover_of_this_master() -> None:
    """A first start has no leader before, and another's fail-over is counted by the other."""
    first = Master()
    first.becomes(Role.CANDIDATE, "", 1)
    first.becomes(Role.LEADER, "h2_19200", 2)
    first.takeovers.serves(3)
    assert (first.takeovers.failovers.count, first.takeovers.preparations.count) == (0, 1)
    # Serving again in the same term, after a full disk, is none either.
    first.takeovers.serves(9)
    assert first.takeovers.failovers.count == 0

    follower = Master()
    follower.becomes(Role.FOLLOWER, "h1_19200", 1)
    follower.becomes(Role.CANDIDATE, "", 2, [heard("h1:19200", 100)])
    follower.becomes(Role.FOLLOWER, "h3_19200", 3)
    follower.becomes(Role.LEADER, "h2_19200", 8, [heard("h3:19200", 500)])
    follower.takeovers.serves(8.5)
    assert follower.takeovers.failovers.sum_s == 1.0
