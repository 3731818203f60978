"""The text about workers for `info report capacity`, `info cache` and `info nodes`, in the format of 2.9."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from typing import Any

from pyalluxio.cli.forms import bar
from pyalluxio.obs.official_words import size

TIERS = ("MEM", "SSD", "HDD")
NO_WORKERS = "No workers found."


def content(selection: str, workers: Iterable[Any]) -> dict[str, Any]:
    """Return `WorkerInfo` messages as plain data, with sums over all of them.

    selection   which workers these are: all, live, lost, decommissioned or specified
    """
    rows = [_row(worker) for worker in workers]
    capacity, used = (_sum(row[key] for row in rows) for key in ("capacityBytesOnTiers", "usedBytesOnTiers"))
    return {
        "selection": selection,
        "vCpus": sum(row["vCpus"] for row in rows),
        "capacityBytes": sum(capacity.values()),
        "capacityBytesOnTiers": capacity,
        "usedBytes": sum(used.values()),
        "usedBytesOnTiers": used,
        "usedPercentage": _percentage(sum(used.values()), sum(capacity.values())),
        "workers": rows,
    }


def _row(worker: Any) -> dict[str, Any]:
    address = worker.address
    return {
        "host": address.host,
        "rpcPort": address.rpcPort,
        "webPort": address.webPort,
        "state": worker.state.upper(),
        "lastHeartbeatSeconds": worker.lastContactSec,
        "vCpus": worker.numVCpu,
        "capacityBytes": worker.capacityBytes,
        "capacityBytesOnTiers": in_tier_order(worker.capacityBytesOnTiers),
        "usedBytes": worker.usedBytes,
        "usedBytesOnTiers": in_tier_order(worker.usedBytesOnTiers),
        "version": worker.buildVersion.version,
        "revision": worker.buildVersion.revision,
    }


def in_tier_order(bytes_by_tier: Mapping[str, int]) -> dict[str, int]:
    def rank(tier: str) -> tuple[int, str]:
        return (TIERS.index(tier) if tier in TIERS else len(TIERS), tier)

    return {tier: bytes_by_tier[tier] for tier in sorted(bytes_by_tier, key=rank)}


def _sum(maps: Iterable[Mapping[str, int]]) -> dict[str, int]:
    total: dict[str, int] = {}
    for tiers in maps:
        for tier, count_bytes in tiers.items():
            total[tier] = total.get(tier, 0) + count_bytes
    return in_tier_order(total)


def _percentage(used_bytes: int, capacity_bytes: int) -> int:
    return used_bytes * 100 // capacity_bytes if capacity_bytes else 0


def capacity_as_text(report: Mapping[str, Any]) -> Iterable[str]:
    """Yield the lines of 2.9's `fsadmin report capacity`."""
    if not report["workers"]:
        yield NO_WORKERS
        return
    yield f"Capacity information for {report['selection']} workers: "
    yield f"    Total vCPUs: {report['vCpus']}"
    for name, key in (("Total", "capacityBytes"), ("Used", "usedBytes")):
        yield f"    {name} Capacity: {size(report[key])}"
        yield from (f"        Tier: {tier}  Size: {size(amount)}" for tier, amount in report[f"{key}OnTiers"].items())
    yield f"    Used Percentage: {report['usedPercentage']}%{bar(report['usedPercentage'])}"
    yield f"    Free Percentage: {100 - report['usedPercentage']}%"
    yield ""
    yield from table(report["workers"])


def table(workers: Sequence[Mapping[str, Any]]) -> Iterable[str]:
    """Yield the column headers and two lines for each worker: its capacity and its used space."""
    tiers = list(_sum(worker["capacityBytesOnTiers"] for worker in workers))
    width = max(16, *(len(worker["host"]) for worker in workers))
    # With one tier its column is the total.
    heads = ["Total", *tiers] if len(tiers) > 1 else tiers or ["Total"]
    yield _line(width, "Worker Name", "State", "Last Heartbeat", "Storage", heads, "Version", "Revision")
    for worker in workers:
        capacity, used = worker["capacityBytes"], worker["usedBytes"]
        more = tiers if len(tiers) > 1 else []
        amounts = [size(capacity), *(size(worker["capacityBytesOnTiers"].get(tier, 0)) for tier in more)]
        first = (worker["host"], worker["state"], str(worker["lastHeartbeatSeconds"]), "capacity")
        yield _line(width, *first, amounts, worker["version"], worker["revision"])
        amounts = [f"{size(used)} ({_percentage(used, capacity)}%)"]
        amounts += [size(worker["usedBytesOnTiers"].get(tier, 0)) for tier in more]
        yield _line(width, "", "", "", "used", amounts, "", "")


def _line(
    width: int, name: str, state: str, heard: str, storage: str, amounts: Sequence[str], version: str, revision: str
) -> str:
    first, *more = amounts
    columns = f"{name:<{width}} {state:<15} {heard:<16} {storage:<13} {first:<16} "
    columns += "".join(f"{each:<13} " for each in more) + " " * bool(more)
    return f"{columns}{version:<16} {revision:<40}"


def nodes_as_text(report: Mapping[str, Any]) -> Iterable[str]:
    """Yield a table of the masters and one of the workers."""
    yield f"{'Master Address':<32} {'State':<8} {'Version':<32}"
    for master in report["masters"]:
        address = f"{master['host']}:{master['port']}"
        yield f"{address:<32} {master['state']:<8} {master['version']:<32}"
    yield ""
    yield from table(report["workers"]) if report["workers"] else [NO_WORKERS]
