"""What must hold in front of a bucket that another program writes, too. The bucket is the truth.

The rules look only at the objects, at what writers were told, and at the answers of clients. Keys are paths without
their first slash.
"""

from __future__ import annotations

import math
from collections import defaultdict
from collections.abc import Iterator
from dataclasses import dataclass
from typing import TYPE_CHECKING

from tests.sim.checker import check

if TYPE_CHECKING:
    from tests.sim.cluster.cluster import Cluster

COMMIT_STAYS = "check: an object that was created only if absent stays"
SWAP_STAYS = "check: a version that has replaced another on condition is built upon"
OTHERS_STAYS = "check: persisting replaces no object that its writer could not know"
OWN_STAYS = "check: a file that has met another program's is stored, too"
YOUNG = "check: an answer is within the maximum age while the bucket answers"
ONCE_TRUE = "check: an answer during an outage was true once"
CHECKS = (COMMIT_STAYS, SWAP_STAYS, OTHERS_STAYS, OWN_STAYS, YOUNG, ONCE_TRUE)

# The leader may believe for so long that a bucket is still away: a probe's silence, and the pause before the next.
RECOVERY_S = 4.0
CONFLICTS = "team/.alluxio_conflicts/"


@dataclass
class AsyncWrite:
    """The cluster's only write of a key. `ended_s` is when its call returned."""

    data: bytes
    overwrites: bool
    ended_s: float = math.inf
    is_acknowledged: bool = False


class Truth:
    """The versions of every object, and the promises about them."""

    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster
        self._name = cluster.history.name
        # By key: since when it has which content.
        self._versions: dict[str, list[tuple[float, bytes | None]]] = defaultdict(lambda: [(-math.inf, None)])
        self._commits: dict[str, bytes] = {}
        self._swaps: dict[str, list[bytes]] = defaultdict(list)
        self.async_writes: dict[str, AsyncWrite] = {}
        self.is_others_turn = False  # the other program is changing the bucket

    def keys(self) -> list[str]:
        """Return the keys that have ever had an object."""
        return [key for key, versions in self._versions.items() if len(versions) > 1]

    def object_changed(self, key: str) -> None:
        (since_s, old), new = self._versions[key][-1], self._cluster.bucket.content(key)
        self._versions[key].append((self._cluster.now_s, new))
        self._check_conditions(key)
        write = self.async_writes.get(key)
        if write is not None and not self.is_others_turn and old not in (None, write.data, new):
            check(
                write.overwrites and since_s <= write.ended_s,
                f"{self._name(old)} of the other program is lost: the cluster has put {self._name(new)} at {key}",
            )

    # --- conditional writes ------------------------------------------------------------------------------------------

    def committed(self, key: str, data: bytes) -> None:
        """A writer was told that it has created a key where there was none."""
        self._cluster.count(COMMIT_STAYS)
        first = self._commits.setdefault(key, data)
        check(first is data, f"the commit {self._name(first)} is lost: {self._name(data)} has created {key}, too")
        self._check_conditions(key)

    def swapped(self, key: str, data: bytes) -> None:
        """A writer was told that it has replaced the version that it had read, by a longer one."""
        self._cluster.count(SWAP_STAYS)
        self._swaps[key].append(data)
        self._check_conditions(key)

    def _check_conditions(self, key: str) -> None:
        stored = self._cluster.bucket.content(key)
        has = f"{key} has {self._name(stored)}"
        if key in self._commits:
            check(stored == self._commits[key], f"the commit {self._name(self._commits[key])} is lost: {has}")
        for data in self._swaps.get(key, ()):
            check(stored is not None and stored.startswith(data), f"the swap to {self._name(data)} is lost: {has}")

    # --- asynchronous writes -----------------------------------------------------------------------------------------

    def check_async_writes(self) -> None:
        """After everything is persisted: each acknowledged file has reached its key, or is kept as a conflict."""
        cluster = self._cluster
        kept = {found.data for key, found in cluster.bucket.objects.items() if key.startswith(CONFLICTS)}
        for key, write in self.async_writes.items():
            versions = {data for _, data in self._versions[key]}
            if write.is_acknowledged and versions - {None, write.data}:
                cluster.count(OTHERS_STAYS)
                if write.data not in versions:
                    cluster.count(OWN_STAYS)
            if write.is_acknowledged:
                check(write.data in versions | kept, f"{self._name(write.data)} of the cluster is lost, at {key}")

    # --- answers -----------------------------------------------------------------------------------------------------

    def possible(self, key: str, began_s: float, age_s: float) -> set[bytes | None]:
        """Return the contents on which a call may have based its answer about a key; None stands for no object."""
        cluster = self._cluster
        # A master with a full disk cannot record what the bucket says, and answers as during an outage.
        is_answering = max(cluster.bucket.troubled_s, cluster.faults.master_is_full_until_s) < began_s - RECOVERY_S
        cluster.count(YOUNG if is_answering else ONCE_TRUE)
        # The cluster has not existed before the time 0.
        return set(self._since(key, max(0.0, began_s - age_s) if is_answering else 0.0))

    def _since(self, key: str, since_s: float) -> Iterator[bytes | None]:
        for changed_s, data in reversed(self._versions[key]):
            yield data
            if changed_s <= since_s:
                return

    def answered(self, what: str, key: str, began_s: float, age_s: float, found: bytes | int | None) -> None:
        """A call has found a content, or only a length, or no file."""
        possible = self.possible(key, began_s, age_s)
        if found in possible or (isinstance(found, int) and any(len(data or b"") == found for data in possible)):
            return
        shown = f"{found} bytes" if isinstance(found, int) else self._name(found)
        has = f"{what} finds {shown} at {key}, which has {' or '.join(sorted(map(self._name, possible)))}"
        if found is None and None not in self._since(key, 0.0):
            check(False, f"absence without the bucket's word: {has}")
        check(False, f"an answer is older than {age_s:g} s: {has}")
