"""Asks the workers how many bytes of objects without inodes they have cached, by mount and top-level folder.

There may be a hundred thousand such folders, of which fifty are shown. So each worker first names its largest ones.
Those that have left some out are then asked for the largest of the cluster, so that each sum that is shown is exact.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Mapping

from msgspec import Struct, field

from pyalluxio.concurrency.parallel import for_each
from pyalluxio.ids import WorkerId
from pyalluxio.master.blocks.worker_facts import WorkerState
from pyalluxio.master.blocks.workers import WorkerRegistry
from pyalluxio.master.cluster.cluster_reads import ROWS_MAX
from pyalluxio.master.leases.owner_calls import OwnerCalls
from pyalluxio.wire.gen.lease_pb2 import FolderSumsRequest
from pyalluxio.wire.lease_calls import SUM_FOLDERS

LARGEST_COUNT = 2 * ROWS_MAX
CALLS_AT_ONCE = 16


class OwnedBytes(Struct):
    """silent_bytes  of the workers that have not answered, by their last reports"""

    mounts: Counter[str] = field(default_factory=Counter)
    folders: Counter[str] = field(default_factory=Counter)
    silent_bytes: int = 0


async def owned_bytes(
    registry: WorkerRegistry,
    worker_ids: Mapping[int, int],
    calls: OwnerCalls,
    shown: Collection[str],
) -> OwnedBytes:
    """Return the sums of all mounts, of the largest folders, and of those that are `shown` in any case.

    worker_ids  by holder
    """
    holders = {worker_id: holder for holder, worker_id in worker_ids.items()}
    reported = {worker.id: worker.owned.cached_bytes for worker in registry.in_state(WorkerState.LIVE)}
    total, named = OwnedBytes(), dict[int, set[str]]()  # by the holders that have further folders

    async def ask_for_largest(worker_id: WorkerId) -> None:
        request = FolderSumsRequest(holder=holders.get(worker_id, 0), largestCount=LARGEST_COUNT)
        if (sums := await calls.call(SUM_FOLDERS, request)) is None:
            total.silent_bytes += reported[worker_id]
            return
        total.mounts.update(dict(sums.mounts))
        total.folders.update(dict(sums.folders))
        if len(sums.folders) >= LARGEST_COUNT:
            named[request.holder] = set(sums.folders)

    async def ask_for_rest(holder: int) -> None:
        request = FolderSumsRequest(holder=holder, folders=sorted(kept - named[holder]))
        if request.folders and (sums := await calls.call(SUM_FOLDERS, request)) is not None:
            total.folders.update(dict(sums.folders))

    await for_each(filter(reported.get, reported), ask_for_largest, CALLS_AT_ONCE)
    kept = {*shown, *dict(total.folders.most_common(LARGEST_COUNT))}
    await for_each(named, ask_for_rest, CALLS_AT_ONCE)
    total.folders = Counter({folder: total.folders[folder] for folder in sorted(kept & total.folders.keys())})
    return total
