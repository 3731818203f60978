"""The leader's figures of hits, bytes saved and cached bytes, as plain data for commands and pages."""

from __future__ import annotations

import shlex
from collections.abc import Mapping
from typing import TYPE_CHECKING, Any

from pyalluxio.client.admin import quotas, waits
from pyalluxio.wire.gen import cache_use_pb2, metric_master_pb2
from pyalluxio.wire.methods import method

if TYPE_CHECKING:
    from pyalluxio.client.masters.master_client import MasterClient

TABLES = ("mounts", "folders", "users", "workers")
OTHER = "other"
# The curve's points are estimates, so a smaller difference between two of them means nothing.
NOTABLE_POINTS = 3


async def ask(client: MasterClient, *, waits_for_census: bool, for_rates: bool = False) -> dict[str, Any] | None:
    """Return the figures that the caller may see; None if the leader is an official or an older master."""
    request = cache_use_pb2.CacheUseRequest(waitsForCensus=waits_for_census, omitsRetired=for_rates)
    rpc = method("alluxio.grpc.metric.MetricsMasterClientService", "GetMetrics")
    answer = await client.call(rpc, metric_master_pb2.GetMetricsPOptions(cacheUse=request))
    return content(answer.cacheUse) if answer.HasField("cacheUse") else None


def content(figures: cache_use_pb2.CacheUse) -> dict[str, Any]:
    """Return a message as plain data; None stands for an unknown value. "other" is left out while it is empty."""
    return {
        "sinceMs": figures.sinceMs,
        "nowMs": figures.nowMs,
        "cachedBytesCountedMs": figures.censusMs or None,
        "capacityBytes": figures.capacityBytes,
        "total": _row(figures.total),
        **{
            table: [
                {"name": row.name or OTHER, **_row(row)}
                for row in getattr(figures, table)
                if row.name or row.hitBytes or row.missBytes or row.fetchedBytes or row.cachedBytes
            ]
            for table in TABLES
        },
        "curve": [
            {
                "sizeFactor": point.sizeFactor,
                "capacityBytes": int(point.sizeFactor * figures.capacityBytes),
                "hitRate": round(point.hitRate, 4),
            }
            for point in figures.curve
        ],
        "ageCosts": [age_cost(cost) for cost in figures.ageCosts],
        "waits": [waits.content(wait) for wait in figures.waits],
        "traffic": dict(sorted(figures.traffic.items())),
        **({"shares": quotas.content(figures.shares)} if figures.HasField("shares") else {}),
        **(
            {"pageCache": {"opens": figures.pageCacheOpens, "hitBytes": figures.pageCacheBytes}}
            if figures.pageCacheOpens
            else {}
        ),
    }


def age_cost(cost: cache_use_pb2.AgeCost) -> dict[str, Any]:
    """Return what the maximum age costs in a folder, with the command that ends it."""
    option = "--property alluxio.underfs.metadata.max.age=immutable"
    return {
        "folder": cost.folder,
        "requestsPerHour": cost.requestsPerHour,
        "waitsPerHour": cost.waitsPerHour,
        "command": f"alluxio fsadmin pathConf add {option} {shlex.quote(cost.folder)}",
    }


def _row(row: cache_use_pb2.UseRow) -> dict[str, Any]:
    return figures_of(
        row.hitBytes, row.missBytes, row.fetchedBytes, row.cachedBytes if row.HasField("cachedBytes") else None
    )


def figures_of(hit_bytes: int, miss_bytes: int, fetched_bytes: int, cached_bytes: int | None) -> dict[str, Any]:
    """Return the figures of one row. Without a cache, every byte that was read would have come from the storage."""
    read_bytes = hit_bytes + miss_bytes
    return {
        "hitRate": round(hit_bytes / read_bytes, 4) if read_bytes else None,
        "readBytes": read_bytes,
        "hitBytes": hit_bytes,
        "missBytes": miss_bytes,
        "fetchedBytes": fetched_bytes,
        "savedBytes": max(0, read_bytes - fetched_bytes),
        "cachedBytes": cached_bytes,
    }


def percent(rate: float | None) -> int | None:
    """Return a hit rate in whole percent; only a rate without any miss is 100."""
    return None if rate is None else min(round(100 * rate), 100 if rate >= 1 else 99)


def advice(use: Mapping[str, Any]) -> str:
    """Return one sentence about what another size of the cache would give; "" before the first read."""
    rates = {point["sizeFactor"]: percent(point["hitRate"]) or 0 for point in use["curve"]}
    if not {0.5, 1, 2, 4} <= rates.keys():
        return ""
    for factor, words in ((2, "Twice the cache"), (4, "Twice the cache would change little, but four times the cache")):
        if rates[factor] - rates[1] >= NOTABLE_POINTS:
            return f"{words} would raise the hit rate of recent reads from {rates[1]} % to {rates[factor]} %."
    if rates[1] - rates[0.5] < NOTABLE_POINTS:
        return "A larger cache would not have helped recent reads, and half the cache would have done as well."
    return (
        f"A larger cache would not have helped recent reads. Half of it would lower their hit rate to {rates[0.5]} %."
    )
