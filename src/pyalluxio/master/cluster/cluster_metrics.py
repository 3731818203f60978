"""The cluster's counters: the sums of those that workers and clients report, under `Cluster.` names.

Reports are increments since the last one, so only sums are kept; nothing is kept per worker or client. Only counters
with a source are included. `BytesReadPerUfs` and `BytesWrittenPerUfs` are summed per under storage and in total.
The hits and misses of users are in `cluster_reads.py`.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Any

from pyalluxio.conf.masked import masked
from pyalluxio.master.cluster.cluster_reads import ClusterReads, Use
from pyalluxio.master.cluster.programs import Programs
from pyalluxio.master.cluster.slow_clients import SlowClients
from pyalluxio.master.cluster.wait_report import BusyMounts
from pyalluxio.obs.read_counts import COUNTED_BY_WORKER
from pyalluxio.wire.gen.common_pb2 import MetricType

# (instance, name) as reported -> the names it is added to; a name that ends with "." gets the UFS tag.
_SUMS: dict[tuple[str, str], tuple[str, ...]] = {
    ("Worker", "BytesReadDirect"): ("Cluster.BytesReadDirect",),
    ("Worker", "BytesReadRemote"): ("Cluster.BytesReadRemote",),
    ("Worker", "BytesReadDomain"): ("Cluster.BytesReadDomain",),
    ("Worker", "BytesReadCache"): ("Cluster.BytesReadCache",),
    ("Worker", "BytesWrittenRemote"): ("Cluster.BytesWrittenRemote",),
    ("Worker", "BytesWrittenDomain"): ("Cluster.BytesWrittenDomain",),
    ("Worker", "BytesReadPerUfs"): ("Cluster.BytesReadPerUfs.", "Cluster.BytesReadUfsAll"),
    ("Worker", "BytesWrittenPerUfs"): ("Cluster.BytesWrittenPerUfs.", "Cluster.BytesWrittenUfsAll"),
    ("Worker", "ActiveRpcReadCount"): ("Cluster.ActiveRpcReadCount",),
    ("Worker", "ActiveRpcWriteCount"): ("Cluster.ActiveRpcWriteCount",),
    ("Client", "BytesReadLocal"): ("Cluster.BytesReadLocal",),
    ("Client", "BytesWrittenLocal"): ("Cluster.BytesWrittenLocal",),
    ("Client", "HedgedReads"): ("Cluster.HedgedReads",),
    ("Client", "HedgedReadsWon"): ("Cluster.HedgedReadsWon",),
}
_TOTALS = tuple(name for names in _SUMS.values() for name in names if not name.endswith("."))
# Each with the names of its throughput; 2.9 calls that of all under storages otherwise.
_THROUGHPUTS = {
    name: tuple(dict.fromkeys((f"{name}Throughput", f"{name.removesuffix('All')}Throughput")))
    for name in _TOTALS
    if name.startswith("Cluster.Bytes") and name != "Cluster.BytesReadCache"
}
# Sources may name under storages freely; beyond this many, bytes only count in the totals.
UFS_COUNT_MAX = 1_000
THROUGHPUT_INTERVAL_MS = 60_000


class ClusterMetrics:
    """Counters by name, and the throughput of the last full minute."""

    def __init__(self, now_ms: int) -> None:
        self.counters: dict[str, float] = dict.fromkeys(_TOTALS, 0)
        self.throughputs: dict[str, float] = {name: 0 for names in _THROUGHPUTS.values() for name in names}
        self.reads = ClusterReads(now_ms)
        self.slow_clients = SlowClients()
        self.busy_mounts = BusyMounts()
        self.programs = Programs()
        self._minute_began_ms = now_ms
        self._at_minute: dict[str, float] = dict(self.counters)

    def take(self, metrics: Iterable[Any], source: str = "") -> None:
        """Add counters that a worker or client has sent, as `alluxio.grpc.Metric`; others are ignored.

        source   of metrics that do not name theirs
        """
        for metric in metrics:
            if metric.metricType != MetricType.COUNTER or not (metric.source or source):
                continue
            for name in _SUMS.get((metric.instance, metric.name), ()):
                self._add(name, metric)

    def take_report(self, request: Any, metrics: Sequence[Any]) -> None:
        """Add a worker's heartbeat; `metrics` are its counters, without what an earlier one has brought."""
        self.take(metrics)
        if request.HasField("reads"):
            self.reads.take_batch(request.workerId, request.reportSession, request.reads)
            return
        hit, fetched = _sum(metrics, "BytesReadCache"), _sum(metrics, "BytesReadPerUfs")
        missed = max(0, _sum(metrics, "BytesReadRemote") + _sum(metrics, "BytesReadDomain") - hit)
        self.reads.take_worker_sum(request.workerId, Use(hit, missed, fetched, hit + missed + fetched))

    def take_from_client(self, reported: Any, user: str) -> None:
        """Add a `ClientMetrics`."""
        self.take(reported.metrics, reported.source)
        if count := _sum((each for each in reported.metrics if COUNTED_BY_WORKER not in each.tags), "BytesReadLocal"):
            self.reads.take_client_sum(user, count)
        self.reads.take_page_cache_hits(user, reported.pageCache)

    def _add(self, name: str, metric: Any) -> None:
        if name.endswith("."):
            name = f"{name}UFS:{_without_credentials(metric.tags.get('UFS', ''))}"
            if name not in self.counters and len(self.counters) >= len(_TOTALS) + UFS_COUNT_MAX:
                return
        self.counters[name] = self.counters.get(name, 0) + metric.value

    def refresh(self, now_ms: int) -> None:
        """Update the throughputs if a minute has passed since the last update."""
        passed_ms = now_ms - self._minute_began_ms
        if passed_ms < THROUGHPUT_INTERVAL_MS:
            return
        for counter, names in _THROUGHPUTS.items():
            moved = self.counters[counter] - self._at_minute.get(counter, 0)
            self.throughputs |= dict.fromkeys(names, moved * 60_000 // passed_ms)
        self._minute_began_ms = now_ms
        self._at_minute = dict(self.counters)

    def clear(self, now_ms: int) -> None:
        """Reset all counters."""
        self.reads.clear(now_ms)
        self.counters = dict.fromkeys(_TOTALS, 0)
        self.throughputs = dict.fromkeys(self.throughputs, 0)
        self._minute_began_ms = now_ms
        self._at_minute = dict(self.counters)


def _sum(metrics: Iterable[Any], name: str) -> int:
    """Return the sum of the counters of a name; values that cannot be a number of bytes are left out."""
    counters = (each for each in metrics if each.name == name and each.metricType == MetricType.COUNTER)
    return sum(int(each.value) for each in counters if 0 < each.value < 1 << 53)


def _without_credentials(tag: str) -> str:
    """Return the URI of an under storage without credentials; workers write %2F for /."""
    if "@" not in tag and "=" not in tag:
        return tag
    return masked(tag.replace("%2F", "/")).replace("/", "%2F")
