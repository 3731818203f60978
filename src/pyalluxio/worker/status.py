"""The status of a worker, for its web port."""

from __future__ import annotations

import time
from typing import TYPE_CHECKING, Any, Protocol

from msgspec import Struct, field

from pyalluxio.conf.masked import masked
from pyalluxio.wire.server.call_times import CallTimes
from pyalluxio.worker.disk.local_blocks import LocalBlocks
from pyalluxio.worker.masters.reporting import Reporting
from pyalluxio.worker.metrics import ALWAYS_REPORTED, WorkerMetrics

if TYPE_CHECKING:
    from pyalluxio.conf import Configuration


class Processes(Protocol):
    """The processes that serve on the worker's port."""

    ended_count: int

    @property
    def serving_count(self) -> int: ...


class WorkerStatus(Struct):
    """The parts of the worker that provide the status."""

    conf: Configuration
    blocks: LocalBlocks
    metrics: WorkerMetrics
    reporting: Reporting
    rpc_address: str
    call_times: CallTimes = field(default_factory=CallTimes)
    started_ms: int = field(default_factory=lambda: time.time_ns() // 1_000_000)
    processes: Processes | None = None

    def state(self) -> dict[str, Any]:
        """Return the worker's state: `/api/v1/worker/info` in the format of 2.9, without metrics and configuration."""
        store = self.blocks.store
        capacity, used = store.capacity_bytes_on_tiers(), store.used_bytes_on_tiers()
        paths: dict[str, list[str]] = {}
        for location in store.locations:
            paths.setdefault(location.tier_alias, []).append(self.blocks.files.directory(location))
        return {
            "rpcAddress": self.rpc_address,
            "startTimeMs": self.started_ms,
            "uptimeMs": time.time_ns() // 1_000_000 - self.started_ms,
            "version": self.conf.text("alluxio.version"),
            "capacity": {"total": sum(capacity.values()), "used": sum(used.values())},
            "tierCapacity": {alias: {"total": capacity[alias], "used": used[alias]} for alias in capacity},
            "tierPaths": paths,
            "storageDirs": [
                {
                    "tierAlias": directory.location.tier_alias,
                    "dirPath": self.blocks.files.directory(directory.location),
                    "capacityBytes": directory.capacity_bytes,
                    "usedBytes": directory.used_bytes,
                    "pinnedBytes": directory.pinned_bytes,
                }
                for directory in store.directories
            ],
            "blockCount": store.block_count,
            "workerId": self.reporting.worker_id,
            "isRegistered": self.reporting.is_registered,
            "masters": self.reporting.masters(),
            "lostStorage": self.blocks.lost_storage,
        }

    def gauges(self) -> dict[str, int]:
        """Return every gauge by its full name."""
        store = self.blocks.store
        on_tiers, used_on_tiers = store.capacity_bytes_on_tiers(), store.used_bytes_on_tiers()
        capacity, used = sum(on_tiers.values()), sum(used_on_tiers.values())
        tiers: dict[str, int] = {}
        for tier, size_bytes in on_tiers.items():
            tiers[f"Worker.CapacityTotalTier{tier}"] = size_bytes
            tiers[f"Worker.CapacityUsedTier{tier}"] = used_on_tiers[tier]
            tiers[f"Worker.CapacityFreeTier{tier}"] = size_bytes - used_on_tiers[tier]
        return {
            **tiers,
            "Worker.CapacityTotal": capacity,
            "Worker.CapacityUsed": used,
            "Worker.CapacityFree": capacity - used,
            "Worker.BlocksCached": store.block_count,
        }

    def counters(self) -> dict[str, int]:
        """Return every counter by its full name."""
        metrics = self.metrics
        metrics.count_hits()
        streams = metrics.active_reads + metrics.active_writes + metrics.active_local
        values = {
            **dict.fromkeys((f"Worker.{name}" for name in ALWAYS_REPORTED), 0),
            "Worker.ActiveClients": streams,
            "Worker.ActiveOperations": streams + metrics.active_caching,
            "Worker.ActiveRpcReadCount": metrics.active_reads,
            "Worker.ActiveRpcWriteCount": metrics.active_writes,
            "Worker.BlocksEvicted": self.blocks.counts.evicted,
            "Worker.BlocksLost": self.blocks.counts.lost,
            "Worker.BlocksPromoted": self.blocks.counts.moved,
        }
        for (name, ufs), value in self.metrics.values().items():
            full = f"Worker.{name}.UFS:{masked(ufs).replace('/', '%2F')}" if ufs else f"Worker.{name}"
            values[full] = values.get(full, 0) + value
        return values

    def operations(self) -> dict[str, int]:
        """Return the number of running operations; decommissioning, also by the official command, waits until it is 0.

        Blocks that have to be copied before it stops count, too.
        """
        self.metrics.count_hits()
        streams = self.metrics.active_reads + self.metrics.active_writes
        return {"operationCount": streams + self.reporting.only_here, "rpcQueueLength": 0}
