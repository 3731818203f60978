"""A member that lacks a long log gets it in steps."""

from __future__ import annotations

from msgspec.structs import replace

from pyalluxio.raft.messages import AppendRequest
from tests.raft.cluster import OPTIONS, Cluster, Proposal


def test_a_leader_reads_only_a_part_of_a_long_log_at_once():
    """It sent no heartbeat meanwhile, so its links ended, and it began again."""
    cluster = Cluster(3, options=replace(OPTIONS, in_flight_max=128))
    leader, late = cluster.members["1"], cluster.members["3"]
    cluster.tick(cluster.members, OPTIONS.promise_ticks + 1)
    late.is_running = False
    cluster.campaign("1")
    cluster.settle()
    leader.core.propose([Proposal(b"entry")] * 20_000)
    cluster.settle()
    late.restart()
    for _ in range(60):
        cluster.tick(["1"])
        assert sum(len(each.entries) for each in cluster.deliver_all() if isinstance(each, AppendRequest)) < 6000
    assert len(late.applied) == len(leader.applied) > 20_000
