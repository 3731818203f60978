"""Masters that a client learns of from other masters. Pure: no I/O.

The configured list may be older than the quorum. So the client follows a standby that names the leader, and if no
master in the list answers, it asks those that the last leader named.

A host that left this cluster may serve another one by now. So a master outside the list counts only if it reports the
same cluster id as those in the list.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import NamedTuple

from pyalluxio.errors import AlluxioError, NotLeader

MASTERS_MAX = 32  # far beyond any quorum; a bound on what an answer can make a client do


class ClusterInfo(NamedTuple):
    """What a master reports about its cluster; empty from official masters."""

    cluster_id: str = ""
    masters: tuple[str, ...] = ()


class StandsBy(NotLeader):
    """A standby's answer: `leader` is the leading master, as far as it knows."""

    def __init__(self, leader: str, cluster: ClusterInfo) -> None:
        super().__init__(f"This master is a standby; ask {leader}, which leads.")
        self.leader = leader
        self.cluster = cluster


class KnownMasters:
    """The masters of one cluster: those in the list, and those that they named."""

    def __init__(self, listed: Sequence[str]) -> None:
        # Without duplicates: answers are kept by address.
        self.listed = tuple(dict.fromkeys(listed))
        self._named: tuple[str, ...] = ()
        self._cluster_id = ""

    def hear(self, address: str, cluster: ClusterInfo | None) -> bool:
        """Record a master's answer; return whether the master belongs to this cluster."""
        is_listed = address in self.listed
        if cluster is None or not cluster.cluster_id:
            return is_listed
        if is_listed:
            self._cluster_id = cluster.cluster_id  # a cluster that was formatted has another one
        elif cluster.cluster_id != self._cluster_id:
            return False
        self._named = cluster.masters[:MASTERS_MAX]
        return True

    def beyond(self, answers: Mapping[str, AlluxioError], *, no_master_answered: bool) -> list[str]:
        """Return further masters to ask after these answers: those that are not in the list."""
        leaders = [error.leader for error in answers.values() if isinstance(error, StandsBy)]
        candidates = self._named if no_master_answered else leaders[:MASTERS_MAX]
        return [each for each in dict.fromkeys(candidates) if each not in self.listed]
