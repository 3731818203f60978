"""Bytes that a client reads and writes directly in a local worker's files: the worker cannot count them.

The client reports them to the leader as differences, under the names that 2.9's clients use. A mount adds the
opens that the page cache has served, which no server sees. The report also names workers that links cannot reach.
"""

from __future__ import annotations

import asyncio
import logging
from collections import Counter
from typing import TYPE_CHECKING

from pyalluxio.errors import AlluxioError
from pyalluxio.obs.read_counts import COUNTED_BY_WORKER, PAGE_CACHE_ROWS_MAX, Kind, Origin, ReadCounts
from pyalluxio.wire.gen import metric_master_pb2 as pb
from pyalluxio.wire.gen.common_pb2 import Metric, MetricType
from pyalluxio.wire.methods import method

if TYPE_CHECKING:
    from pyalluxio.client.masters.master_client import MasterClient
    from pyalluxio.conf import Configuration

log = logging.getLogger(__name__)

METRICS = "alluxio.grpc.metric.MetricsMasterClientService"
# Neither a program that ends nor the next report waits longer for these counters.
REPORT_TIMEOUT_S = 2.0
_PAGE_CACHE_OPENS = "PageCacheOpens"
_BUSY_MOUNT = "BusyMount"
_UNLINKED = "Unlinked:"  # and the address of a worker


class MovedBytes:
    """Counts for one file system, on its event loop."""

    def __init__(self, master: MasterClient, configuration: Configuration) -> None:
        self._master = master
        self._is_on = configuration.boolean("alluxio.user.metrics.collection.enabled")
        self._interval_s = configuration.duration_ms("alluxio.user.metrics.heartbeat.interval") / 1000
        self._source = configuration.text_or_none("alluxio.user.app.id") or "python"
        self._unreported: Counter[str] = Counter()
        self._page_cache = ReadCounts[Origin]()
        self._busy_percent = 0
        self._reporting: asyncio.Task[None] | None = None

    def read(self, count: int, *, is_counted_by_worker: bool = False) -> None:
        """Count bytes that were read; the leader must know whether their worker reports them as hits."""
        self._add(COUNTED_BY_WORKER if is_counted_by_worker else "BytesReadLocal", count)

    def written(self, count: int) -> None:
        """Count bytes that were written."""
        self._add("BytesWrittenLocal", count)

    def served_by_page_cache(self, file_id: int, folder: str, count: int) -> None:
        """Count an open of a mounted file that needed no bytes from the cluster, and the bytes that this has saved."""
        if self._is_on:
            self._page_cache.add("", Kind.HIT, (file_id, folder), count)
            self._add(_PAGE_CACHE_OPENS, 1)

    def hedged(self, *, has_won: bool) -> None:
        """Count a hedge that was sent, or one that has won."""
        self._add("HedgedReadsWon" if has_won else "HedgedReads", 1)

    def unlinked(self, worker: str) -> None:
        """Note that reads from a worker use gRPC, since no link can be opened."""
        self._add(_UNLINKED + worker, 1)

    def busy_mount(self, share: float) -> None:
        """Note that this process is a mount, and has lately been busy for this share of the time."""
        self._busy_percent = round(100 * share)
        self._add(_BUSY_MOUNT, 1)

    def _add(self, name: str, count: int) -> None:
        if not self._is_on or not count:
            return
        self._unreported[name] += count
        if self._reporting is None or self._reporting.done():
            self._reporting = asyncio.ensure_future(self._report_later())

    async def close(self) -> None:
        """Report the rest."""
        if self._reporting is not None:
            self._reporting.cancel()
            await asyncio.wait({self._reporting})
            await self._report()

    async def _report_later(self) -> None:
        while self._unreported:
            await asyncio.sleep(self._interval_s)
            await self._report()

    async def _report(self) -> None:
        counts = self._unreported.copy()
        if not counts:
            return
        counters = [
            Metric(instance="Client", source=self._source, name=name, value=count, metricType=MetricType.COUNTER)
            for name, count in counts.items()
            if not name.startswith((_PAGE_CACHE_OPENS, _BUSY_MOUNT, _UNLINKED))
        ]
        for counter in counters:
            if counter.name == COUNTED_BY_WORKER:
                counter.name, counter.tags[COUNTED_BY_WORKER] = "BytesReadLocal", "true"
        report = pb.ClientMetrics(source=self._source, metrics=counters)
        report.unlinkedWorkers.extend(name.removeprefix(_UNLINKED) for name in counts if name.startswith(_UNLINKED))
        if counts[_BUSY_MOUNT]:
            report.busyMountPercent = self._busy_percent
        page_cache, self._page_cache = self._page_cache, ReadCounts()
        page_cache.thin(PAGE_CACHE_ROWS_MAX)
        for _, _, files in page_cache:
            report.pageCache.opens = counts[_PAGE_CACHE_OPENS]
            report.pageCache.fileIds.extend(file_id for file_id, _ in files)
            report.pageCache.folders.extend(folder for _, folder in files)
            report.pageCache.counts.extend(files.values())
        options = pb.MetricsHeartbeatPOptions(clientMetrics=[report])
        try:
            async with asyncio.timeout(REPORT_TIMEOUT_S):
                await self._master.call(
                    method(METRICS, "MetricsHeartbeat"), pb.MetricsHeartbeatPRequest(options=options)
                )
        except (AlluxioError, TimeoutError) as error:
            log.debug("Cannot report the bytes read and written here to the leader; trying again later: %s", error)
            self._page_cache.add_all(page_cache)
            return
        self._unreported -= counts
