"""`MetricsMasterClientService`: clients report counters, shells read all metrics of the cluster."""

from __future__ import annotations

from collections.abc import Awaitable, Callable

from pyalluxio.master.blocks.block_master import BlockMaster
from pyalluxio.master.blocks.workers import WorkerState
from pyalluxio.master.cluster.cluster_metrics import ClusterMetrics
from pyalluxio.master.cluster.programs import MOUNT
from pyalluxio.obs.exposition import Numbers
from pyalluxio.wire.auth.callers import address_of
from pyalluxio.wire.gen import metric_master_pb2 as pb
from pyalluxio.wire.gen.cache_use_pb2 import CacheUse, CacheUseRequest
from pyalluxio.wire.gen.common_pb2 import MetricType
from pyalluxio.wire.server.handlers import Call

SERVICE = "alluxio.grpc.metric.MetricsMasterClientService"


class MetricsMasterClientService:
    """`alluxio.grpc.metric.MetricsMasterClientService`."""

    def __init__(
        self,
        metrics: ClusterMetrics,
        read: Callable[[], Awaitable[Numbers]],
        *,
        clear: Callable[[], None],
        cache_use: Callable[[CacheUseRequest, Call], Awaitable[CacheUse]],
        now_ms: Callable[[], int],
        sees_all: Callable[[str], bool],
    ) -> None:
        """
        read    returns all numbers of this master
        clear   resets its counters, and those of the cluster
        cache_use  returns the hits and cached bytes that a caller may see
        sees_all   whether a user may see the metrics of single under storages, whose names contain their addresses
        """
        self._metrics = metrics
        self._read = read
        self._now_ms = now_ms
        self._clear = clear
        self._sees_all = sees_all
        self._cache_use = cache_use

    async def metrics_heartbeat(self, request: pb.MetricsHeartbeatPRequest, call: Call) -> pb.MetricsHeartbeatPResponse:
        for reported in request.options.clientMetrics:
            self._metrics.take_from_client(reported, call.identity.user)
            if reported.unlinkedWorkers and call.caller is not None:
                self._metrics.slow_clients.add(address_of(call.caller.peer()), reported.unlinkedWorkers, self._now_ms())
            if reported.busyMountPercent > 0 and call.caller is not None:
                self._metrics.busy_mounts.add(address_of(call.caller.peer()), reported.busyMountPercent, self._now_ms())
            for folder in reported.mountedFolders:
                self._metrics.programs.report(
                    MOUNT, folder.name, folder.release, call.caller, self._now_ms(), folder.nextReportMs
                )
        return pb.MetricsHeartbeatPResponse()

    async def get_metrics(self, request: pb.GetMetricsPOptions, call: Call) -> pb.GetMetricsPResponse:
        """Return the metrics of the cluster and the master; as in 2.9 without those of the process, such as `heap`."""
        if request.HasField("cacheUse"):
            return pb.GetMetricsPResponse(cacheUse=await self._cache_use(request.cacheUse, call))
        numbers = await self._read()
        values = {name: pb.MetricValue(doubleValue=value) for name, value in numbers.gauges.items()}
        values |= {name: pb.MetricValue(stringValue=text) for name, text in numbers.texts.items()}
        for value in values.values():
            value.metricType = MetricType.GAUGE
        for name, count in numbers.counters.items():
            values[name] = pb.MetricValue(doubleValue=count, metricType=MetricType.COUNTER)
        for name, timer in numbers.timers.items():
            values[name] = pb.MetricValue(doubleValue=timer.count, metricType=MetricType.TIMER)
        if not self._sees_all(call.user):
            values = {name: value for name, value in values.items() if "UFS:" not in name}
        return pb.GetMetricsPResponse(
            metrics={name: value for name, value in values.items() if name.startswith(("Cluster.", "Master."))}
        )

    async def clear_metrics(self, request: pb.ClearMetricsPRequest, call: Call) -> pb.ClearMetricsPResponse:
        self._clear()
        return pb.ClearMetricsPResponse()


def cluster_gauges(metrics: ClusterMetrics, blocks: BlockMaster) -> dict[str, float]:
    """Return the cluster's gauges by their 2.9 names: workers, capacity in total and per tier, cache hit rate."""
    registry = blocks.registry
    capacity, used = registry.capacity_on_tiers(), registry.used_on_tiers()
    gauges: dict[str, float] = {
        "Cluster.Workers": len(registry.in_state(WorkerState.LIVE)),
        "Cluster.LostWorkers": len(registry.in_state(WorkerState.LOST)),
        "Cluster.CapacityTotal": sum(capacity.values()),
        "Cluster.CapacityUsed": sum(used.values()),
        "Cluster.CapacityFree": sum(capacity.values()) - sum(used.values()),
        "Cluster.CacheHitRate": metrics.reads.hit_rate(),
        "Master.LostBlockCount": len(registry.blocks.missing),
        "Master.ToRemoveBlockCount": sum(len(worker.to_remove) for worker in registry.in_state(WorkerState.LIVE)),
    }
    for tier in registry.global_tiers:
        gauges[f"Cluster.CapacityTotalTier{tier}"] = capacity.get(tier, 0)
        gauges[f"Cluster.CapacityUsedTier{tier}"] = used.get(tier, 0)
        gauges[f"Cluster.CapacityFreeTier{tier}"] = capacity.get(tier, 0) - used.get(tier, 0)
    return gauges
