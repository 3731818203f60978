"""The answers of `/api/v1/master/…` in the format of 2.9, which dashboards and scripts parse.

Unknown values are as in 2.9: "N/A", -1, or an empty list; numbers that would be mistaken for real ones are null. `info`
has raw numbers; the rest has the texts of the web interface.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from typing import Any

from pyalluxio import __version__
from pyalluxio.conf import Entry
from pyalluxio.conf.masked import masked
from pyalluxio.master.blocks.workers import Worker, WorkerState
from pyalluxio.master.metastore.journal_disk import JournalDisk
from pyalluxio.master.rpc.configuration_service import path_hash
from pyalluxio.master.state.mount_table import MountInfo
from pyalluxio.obs.official_words import size, span, time_text
from pyalluxio.web.sources.master_facts import MasterFacts
from pyalluxio.web.views.master import quorum_of
from pyalluxio.web.views.mounts import options_shown
from pyalluxio.web.views.problems import of_journal_disk
from pyalluxio.web.views.words import percent
from pyalluxio.wire.gen import meta_master_pb2 as pb

UNKNOWN_BYTES = -1
NOT_KNOWN = "N/A"
_TIMES_OF_MASTERS = ("startTime", "gainPrimacyTime", "losePrimacyTime", "lastUpdatedTime", "lastCheckpointTime")
# The kinds of transfer: the word in answers, and the one in the names of counters.
_OF_STORAGES = "Master.PerUfsOp"
_SOURCES = {"Local": "Local", "Remote": "Remote", "DomainSocket": "Domain", "Ufs": "UfsAll"}


def init(facts: MasterFacts, refresh_ms: int) -> dict[str, Any]:
    """Return the first answer for the web interface."""
    conf = facts.conf
    return {
        "debug": False,
        "newerVersionAvailable": False,
        "webFileInfoEnabled": conf.boolean("alluxio.web.file.info.enabled"),
        "securityAuthorizationPermissionEnabled": facts.conf.boolean(
            "alluxio.security.authorization.permission.enabled"
        ),
        "workerPort": conf.integer("alluxio.worker.web.port"),
        "refreshInterval": refresh_ms,
        "proxyDownloadFileApiUrl": {
            "prefix": f"http://{facts.host}:{conf.integer('alluxio.proxy.web.port')}/api/v1/paths/",
            "suffix": "/download-file/",
        },
    }


def overview(facts: MasterFacts, report: pb.ConfigCheckReport | None) -> dict[str, Any]:
    """report   how the configurations of all servers compare; None: this master does not lead"""
    used, capacity = facts.on_tiers()
    total, taken = sum(capacity.values()), sum(used.values())
    root = _root_space(facts)
    disk_total, disk_used = root if min(root) >= 0 else (0, 0)
    return {
        "debug": False,
        "version": facts.version,
        "revision": __version__,
        "systemStatus": facts.system_status,
        "clusterId": facts.cluster_id,
        "leaderId": facts.journal.leader,
        "masterRole": "LEADER" if facts.is_serving else "STANDBY",
        "masterNodeAddress": facts.address,
        "startTime": time_text(facts.started_ms),
        "uptime": span(facts.now_ms - facts.started_ms),
        "liveWorkerNodes": len(facts.in_state(WorkerState.LIVE)),
        "capacity": size(total),
        "usedCapacity": size(taken),
        "freeCapacity": size(total - taken),
        "diskCapacity": size(disk_total),
        "diskUsedCapacity": size(disk_used),
        "diskFreeCapacity": size(disk_total - disk_used),
        "storageTierInfos": [_tier(alias, used.get(alias, 0), capacity[alias]) for alias in capacity],
        "totalPath": str(facts.path_count),
        "uniqueBlockCount": str(facts.block_count),
        "replicaBlockCount": str(sum(worker.block_count for worker in facts.workers)),
        "journalDiskWarnings": [problem.text for problem in of_journal_disk(facts)],
        **_configuration_check(report),
    }


def _configuration_check(report: pb.ConfigCheckReport | None) -> dict[str, Any]:
    def by_scope(found: Mapping[str, pb.InconsistentProperties]) -> dict[str, Any]:
        return {
            scope: [
                {"name": each.name, "values": {value: list(names.values) for value, names in each.values.items()}}
                for each in properties.properties
            ]
            for scope, properties in found.items()
        }

    errors = {} if report is None else by_scope(report.errors)
    warns = {} if report is None else by_scope(report.warns)
    return {
        "configCheckStatus": NOT_KNOWN if report is None else pb.ConfigStatus.Name(report.status),
        "configCheckErrors": errors,
        "configCheckErrorNum": sum(map(len, errors.values())),
        "configCheckWarns": warns,
        "configCheckWarnNum": sum(map(len, warns.values())),
    }


def _tier(alias: str, used: int, capacity: int) -> dict[str, Any]:
    used_percent = percent(used, capacity)
    return {
        "storageTierAlias": alias,
        "capacity": size(capacity),
        "usedCapacity": size(used),
        "freeCapacity": size(capacity - used),
        "usedSpacePercent": used_percent,
        "freeSpacePercent": 100 - used_percent,
    }


def workers(facts: MasterFacts) -> dict[str, Any]:
    def nodes(state: WorkerState) -> list[dict[str, Any]]:
        return [_worker_node(worker, facts.now_ms) for worker in facts.in_state(state)]

    return {"debug": False, "normalNodeInfos": nodes(WorkerState.LIVE), "failedNodeInfos": nodes(WorkerState.LOST)}


def _worker_node(worker: Worker, now_ms: int) -> dict[str, Any]:
    used_percent = percent(worker.used_bytes, worker.capacity_bytes)
    return {
        "workerId": worker.id,
        "host": worker.address.host,
        "webPort": worker.address.web_port,
        "state": worker.state.value,
        "lastHeartbeat": str((now_ms - worker.last_contact_ms) // 1000),
        "capacity": size(worker.capacity_bytes),
        "usedMemory": size(worker.used_bytes),
        "usedSpacePercent": used_percent,
        "freeSpacePercent": 100 - used_percent,
        "blockCount": str(worker.block_count),
        "uptimeClockTime": span(now_ms - worker.start_time_ms),
        "version": worker.version,
        "revision": worker.revision,
    }


def masters(facts: MasterFacts) -> dict[str, Any]:
    """Return the masters; 2.9's times of others, which are not known here, are `N/A` as there."""
    members = quorum_of(facts)
    heard_ms = {peer.address: peer.last_contact_ms for peer in facts.journal.peers}
    found: dict[str, Any] = {"debug": False, "primaryMasterInfo": None, "standbyMasterInfos": [], "lostMasterInfos": []}
    for member in members.members:
        host, _, port = member.address.rpartition(":")
        row: dict[str, Any] = {"address": {"host": host, "rpcPort": int(port)}}
        row |= dict.fromkeys(_TIMES_OF_MASTERS, NOT_KNOWN)
        row |= {"id": None, "version": NOT_KNOWN, "revision": NOT_KNOWN, "journalEntriesSinceCheckpoint": None}
        if (silence_ms := heard_ms.get(member.journal)) is not None:
            row["lastUpdatedTime"] = time_text(facts.now_ms - silence_ms)
        if member.is_this:
            row |= {"startTime": time_text(facts.started_ms), "version": facts.version, "revision": __version__}
            row |= {
                "losePrimacyTime": _time_or_unknown(facts.gauges.get("Master.LastLosePrimacyTime", 0)),
                **_checkpoint(facts),
            }
        if member.role == "leader":
            since_ms = facts.journal.leader_since_ms
            row |= {"id": -1, "gainPrimacyTime": NOT_KNOWN if since_ms is None else time_text(since_ms)}
            found["primaryMasterInfo"] = row
        else:
            found["lostMasterInfos" if member.is_silent else "standbyMasterInfos"].append(row)
    return found


def _time_or_unknown(time_ms: float) -> str:
    return time_text(int(time_ms)) if time_ms else NOT_KNOWN


def _checkpoint(facts: MasterFacts) -> dict[str, Any]:
    """Return the age of this master's newest snapshot, in time and in entries."""
    return {
        "lastCheckpointTime": _time_or_unknown(facts.gauges.get("Master.JournalLastCheckPointTime", 0)),
        "journalEntriesSinceCheckpoint": facts.gauges.get("Master.JournalEntriesSinceCheckPoint"),
    }


def configuration_hash(facts: MasterFacts, paths: Mapping[str, Mapping[str, str]]) -> dict[str, Any]:
    """Return the hash by which clients notice a changed configuration; takes some milliseconds."""
    return {
        "clusterConfigHash": facts.conf.hash(),
        "clusterConfigLastUpdateTime": facts.configured_ms,
        "clusterConfigLastUpdateTimeText": _time_or_unknown(facts.configured_ms),
        "pathConfigHash": path_hash(paths),
        "pathConfigLastUpdateTime": None,
        "pathConfigLastUpdateTimeText": NOT_KNOWN,
    }


def mount_table(facts: MasterFacts) -> dict[str, Any]:
    points = [{"mountPoint": mount.path, **_mount(facts, mount)} for mount in facts.mounts]
    return {"debug": False, "mountPointInfos": points}


def metrics(facts: MasterFacts) -> dict[str, Any]:
    """Return the data of 2.9's metrics page: shares in percent, bytes and bytes a minute as text."""
    used, capacity = (sum(each.values()) for each in facts.on_tiers())
    root = _root_space(facts)
    counted, gauges = facts.counters, facts.gauges
    found: dict[str, Any] = {
        "masterCapacityUsedPercentage": percent(used, capacity),
        "masterCapacityFreePercentage": 100 - percent(used, capacity),
        "masterUnderfsCapacityUsedPercentage": percent(root[1], root[0]),
        "masterUnderfsCapacityFreePercentage": 100 - percent(root[1], root[0]),
    }
    for verb in ("Read", "Written"):
        for source, name in _SOURCES.items():
            counter = f"Cluster.Bytes{verb}{name}"
            found[f"totalBytes{verb}{source}"] = size(int(counted.get(counter, 0)))
            found[f"totalBytes{verb}{source}Throughput"] = size(int(gauges.get(f"{counter}Throughput", 0)))
        sizes = {key.partition("UFS:")[2]: size(int(value)) for key, value in counted.items() if f"{verb}PerUfs" in key}
        found["ufsReadSize" if verb == "Read" else "ufsWriteSize"] = sizes
    local, remote, missed = (
        sum(counted.get(f"Cluster.BytesRead{name}", 0) for name in names)
        for names in (("Local", "Domain"), ("Remote",), ("UfsAll",))
    )
    total = max(local + remote, 1)
    shares = {"cacheHitLocal": local, "cacheHitRemote": max(0, remote - missed), "cacheMiss": missed}
    found |= {name: f"{100 * value / total:.2f}" for name, value in shares.items()}
    of_master = {key.partition(".")[2]: value for key, value in counted.items() if key.startswith("Master.")}
    found["operationMetrics"] = {
        **{name: {"count": value} for name, value in of_master.items() if not name.endswith("Ops")},
        **{key.partition(".")[2]: {"value": value} for key, value in gauges.items() if key.startswith("Master.")},
    }
    found["rpcInvocationMetrics"] = {
        name: {"count": value} for name, value in of_master.items() if name.endswith("Ops")
    }
    checkpoint = _checkpoint(facts)
    return {
        **found,
        "ufsOps": _calls_by_storage(counted),
        "ufsOpsSaved": {},
        "timeSeriesMetrics": [],
        "journalDiskMetrics": [] if facts.journal_disk is None else [_disk(facts.journal_disk)],
        "journalLastCheckpointTime": checkpoint["lastCheckpointTime"],
        "journalEntriesSinceCheckpoint": checkpoint["journalEntriesSinceCheckpoint"],
    }


def _calls_by_storage(counted: Mapping[str, float]) -> dict[str, dict[str, float]]:
    """Return how many calls there were to each under storage, by kind."""
    found: dict[str, dict[str, float]] = {}
    for name, count in counted.items():
        if name.startswith(_OF_STORAGES):
            call, _, uri = name.removeprefix(_OF_STORAGES).partition(".UFS:")
            found.setdefault(uri, {})[call] = count
    return found


def _disk(disk: JournalDisk) -> dict[str, Any]:
    return {
        "diskPath": disk.device,
        "diskPathWithSchema": disk.device,
        "usedBytes": disk.used_bytes,
        "totalAllocatedBytes": disk.total_bytes,
        "availableBytes": disk.free_bytes,
        "mountPath": disk.mount_path,
        "percentAvailable": disk.free_percent,
    }


def info(facts: MasterFacts, entries: Iterable[Entry], *, is_raw: bool) -> dict[str, Any]:
    """Return everything as raw numbers; `is_raw`: values of properties with their `${…}`."""
    used, capacity = facts.on_tiers()
    ufs_total, ufs_used = _root_space(facts)
    return {
        "leads": facts.is_serving,
        "rpcAddress": facts.address,
        "startTimeMs": facts.started_ms,
        "uptimeMs": facts.now_ms - facts.started_ms,
        "version": facts.version,
        "revision": __version__,
        "ufsCapacity": {"total": ufs_total, "used": ufs_used},
        "capacity": {"total": sum(capacity.values()), "used": sum(used.values())},
        "tierCapacity": {alias: {"total": capacity[alias], "used": used.get(alias, 0)} for alias in capacity},
        "mountPoints": {mount.path: _mount(facts, mount) for mount in facts.mounts},
        "workers": _workers(facts.in_state(WorkerState.LIVE), facts.now_ms),
        "lostWorkers": _workers(facts.in_state(WorkerState.LOST), facts.now_ms),
        "configuration": {entry.name: entry.raw if is_raw else entry.value for entry in entries},
        "metrics": {**facts.gauges, **facts.counters},
    }


def _workers(workers: Sequence[Worker], now_ms: int) -> list[dict[str, Any]]:
    return [
        {
            "id": worker.id,
            "address": {
                "host": worker.address.host,
                "containerHost": worker.address.container_host,
                "rpcPort": worker.address.rpc_port,
                "webPort": worker.address.web_port,
                **_more_of_address(worker.address.message),
            },
            "state": worker.state.value,
            "lastContactSec": (now_ms - worker.last_contact_ms) // 1000,
            "capacityBytes": worker.capacity_bytes,
            "usedBytes": worker.used_bytes,
            "capacityBytesOnTiers": worker.capacity_on_tiers,
            "usedBytesOnTiers": worker.used_on_tiers,
            "startTimeMs": worker.start_time_ms,
            "blockCount": worker.block_count,
            "numVCpu": worker.vcpu_count,
            "version": worker.version,
            "revision": worker.revision,
        }
        for worker in workers
    ]


def _more_of_address(address: Any) -> dict[str, Any]:
    """Return the fields that only programs of 2.9 use; `address` is a WorkerNetAddress, or None."""
    tiers = () if address is None else address.tieredIdentity.tiers
    return {
        "dataPort": 0 if address is None else address.dataPort,
        "domainSocketPath": "" if address is None else address.domainSocketPath,
        "tieredIdentity": {"tiers": [{"tierName": tier.tierName, "value": tier.value} for tier in tiers]},
    }


def _root_space(facts: MasterFacts) -> tuple[int, int]:
    root = next((mount.mount_id for mount in facts.mounts if mount.path == "/"), 0)
    return facts.spaces.get(root, (UNKNOWN_BYTES, UNKNOWN_BYTES))


def _mount(facts: MasterFacts, mount: MountInfo) -> dict[str, Any]:
    total, used = facts.spaces.get(mount.mount_id, (UNKNOWN_BYTES, UNKNOWN_BYTES))
    return {
        "mountId": mount.mount_id,
        "ufsUri": masked(mount.ufs_uri),
        "ufsType": facts.storage_types.get(mount.mount_id, ""),
        "ufsCapacityBytes": total,
        "ufsUsedBytes": used,
        "readOnly": mount.read_only,
        "shared": mount.shared,
        "properties": dict(options_shown(mount)),
    }
