"""The output of `info report`: the data of the masters in the format of the official report, as text, JSON or YAML."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from pyalluxio.cli.reports import report_configuration
from pyalluxio.cli.reports.report_workers import in_tier_order
from pyalluxio.obs.official_words import size, span, time_text


def summary(master: Any, blocks: Any, configurations: Any) -> dict[str, Any]:
    """Return the report of a `MasterInfo` and a `BlockMasterInfo` message under the keys of the official JSON.

    configurations   a `GetConfigReportPResponse`, for the one key that is ours
    """
    return {
        "rpcPort": master.rpcPort,
        "started": time_text(master.startTimeMs),
        "uptime": span(master.upTimeMs),
        "safeMode": master.safeMode,
        "version": master.version,
        "webPort": master.webPort,
        "masterVersions": [master_row(each) for each in master.masterVersions],
        "masterAddress": master.leaderMasterAddress,
        "zookeeperAddress": list(master.zookeeperAddresses),
        "useZookeeper": bool(master.zookeeperAddresses),
        "raftJournalAddress": list(master.raftAddress),
        "useRaftJournal": master.raftJournal,
        "liveWorkers": blocks.liveWorkerNum,
        "lostWorkers": blocks.lostWorkerNum,
        "freeCapacity": size(blocks.freeBytes),
        "totalCapacityOnTiers": _tiers(blocks.capacityBytesOnTiers),
        "usedCapacityOnTiers": _tiers(blocks.usedBytesOnTiers),
        "totalCapacity": size(blocks.capacityBytes),
        "usedCapacity": size(blocks.usedBytes),
        "configuration": report_configuration.content(configurations, master.safeMode),
    }


def master_row(master: Any) -> dict[str, Any]:
    """Return a `MasterVersion` message as plain data."""
    return {
        "version": master.version,
        "host": master.addresses.host,
        "port": master.addresses.rpcPort,
        "state": master.state,
    }


def _tiers(bytes_by_tier: Mapping[str, int]) -> dict[str, str]:
    return {tier: size(count_bytes) for tier, count_bytes in in_tier_order(bytes_by_tier).items()}


def summary_as_text(report: Mapping[str, Any]) -> list[str]:
    """Return a summary in the format of 2.9's `fsadmin report`; configurations that differ come last."""
    lines = [
        "Alluxio cluster summary: ",
        f"    Master Address: {report['masterAddress']}",
        f"    Web Port: {report['webPort']}",
        f"    Rpc Port: {report['rpcPort']}",
        f"    Started: {report['started']}",
        f"    Uptime: {report['uptime']}",
        f"    Version: {report['version']}",
        f"    Safe Mode: {_word(report['safeMode'])}",
        f"    Zookeeper Enabled: {_word(report['useZookeeper'])}",
    ]
    if report["useZookeeper"]:
        lines += ["    Zookeeper Addresses: ", *(f"        {each}" for each in report["zookeeperAddress"])]
    lines.append(f"    Raft-based Journal: {_word(report['useRaftJournal'])}")
    if report["useRaftJournal"]:
        lines += ["    Raft Journal Addresses: ", *(f"        {each}" for each in report["raftJournalAddress"])]
    rows = [("Master Address", "State", "Version")]
    rows += [(f"{each['host']}:{each['port']}", each["state"], each["version"]) for each in report["masterVersions"]]
    lines += [f"    {address:<32} {state:<8} {version:<32}" for address, state, version in rows]
    lines += [f"    Live Workers: {report['liveWorkers']}", f"    Lost Workers: {report['lostWorkers']}"]
    for name, key in (("Total", "total"), ("Used", "used")):
        lines.append(f"    {name} Capacity: {report[f'{key}Capacity']}")
        tiers = report[f"{key}CapacityOnTiers"].items()
        lines += [f"        Tier: {tier}  Size: {amount}" for tier, amount in tiers]
    lines.append(f"    Free Capacity: {report['freeCapacity']}")
    return [*lines, *report_configuration.for_summary(report["configuration"])]


def _word(claim: bool) -> str:
    return "true" if claim else "false"
