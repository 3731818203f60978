"""How workers and clients hold back in a large cluster, so that the leader's work does not grow with it. Pure.

Each master names the pause between heartbeats in its replies, since it detects failures by them. Renewals of leases
keep their interval.
"""

from __future__ import annotations

from typing import Final

SMALL_CLUSTER_WORKERS: Final = 200
HEARTBEAT_MS: Final = 1000  # the default of alluxio.worker.block.heartbeat.interval
POLL_FACTOR_MAX: Final = 5.0  # the leader takes a worker for one that persists files if it has asked within 15 s
# Counts of reads in one heartbeat of all workers together. A master looks up only half as many files a second.
READ_ROWS: Final = 2048
# Paths of hits, for each of their kinds, in one report of all holders of leases together.
HIT_PATHS: Final = 2048
ROUND_S: Final = 0.69  # a little less than a worker lets the leader hold a renewal back
GROUP_HOLDERS: Final = 32  # their replies keep other calls waiting for a few milliseconds


def poll_factor(worker_count: int) -> float:
    """Return by how much to stretch the pause between two questions whose answer seldom changes."""
    return min(max(1.0, worker_count / SMALL_CLUSTER_WORKERS), POLL_FACTOR_MAX)


def hold_s(wait_s: float, now_s: float, holder: int, holder_count: int) -> float:
    """Return for how long to hold a renewal back, at most `wait_s`.

    Waking up costs a leader more than the reply does. So groups of running leases are renewed at the same moments.
    """
    if wait_s > 2 * ROUND_S:  # that worker lets its lease run out
        return wait_s
    group_count = 1 + holder_count // GROUP_HOLDERS
    left_s = (ROUND_S * (holder % group_count) / group_count - now_s) % ROUND_S
    return min(wait_s, left_s if left_s > ROUND_S / 10 else left_s + ROUND_S)


def share(total: int, worker_count: int) -> int:
    """Return how much of a sample each worker contributes, at least 1."""
    return max(1, total // max(1, worker_count))
