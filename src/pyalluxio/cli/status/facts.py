"""Collects the status as plain data, which `--json` prints.

Users ask for it when something is wrong. So each part is requested by itself, and one that fails stays None. All calls
are open to a user with a read-only credential.
"""

from __future__ import annotations

import asyncio
import shlex
import socket
import time
from collections import Counter, defaultdict
from collections.abc import Awaitable, Iterable, Sequence
from typing import Any

from pyalluxio import __version__
from pyalluxio.cli.fs.format import shown_properties
from pyalluxio.cli.invocation import Invocation
from pyalluxio.cli.master_calls import master_client, masters_at
from pyalluxio.cli.status import busy_mounts
from pyalluxio.client.admin import cache_use, problems, quorum
from pyalluxio.client.admin.problems import (
    CERTIFICATE_EXPIRES,
    ERROR,
    MIXED_VERSIONS,
    NO_LEADER,
    NO_WORKERS,
    SETTINGS_PENDING,
    UNREACHED_MASTERS,
    UNREACHED_WORKERS,
    WARNING,
    WITHOUT_ACCESS,
    Problem,
)
from pyalluxio.client.admin.workers import IN_SERVICE, SILENT_S, WorkerAdministration
from pyalluxio.client.masters.leader import is_unreachable
from pyalluxio.client.masters.master_client import MasterClient
from pyalluxio.client.masters.session import client_name
from pyalluxio.concurrency.shielding import wait_for
from pyalluxio.conf import Configuration
from pyalluxio.conf.addresses import master_rpc_addresses
from pyalluxio.conf.up_cluster import pending_settings, spelled
from pyalluxio.errors import AlluxioError, Unimplemented
from pyalluxio.fuse.kernel import device, mount_table
from pyalluxio.fuse.kernel.options import MountOptions
from pyalluxio.master.state import features
from pyalluxio.passwords import without_passwords
from pyalluxio.path import has_prefix
from pyalluxio.processes import mount_launch
from pyalluxio.processes.local.crashes import Crashes, crashes_in
from pyalluxio.processes.local.local_process import identities_of
from pyalluxio.processes.security_warnings import expiring_files
from pyalluxio.processes.up import supervisor
from pyalluxio.processes.up.host_cache import WRITE_TYPE, HostCache, standard_folder
from pyalluxio.processes.up.storage import AGES
from pyalluxio.wire.auth.expiry import RENEW
from pyalluxio.wire.gen import journal_master_pb2, meta_master_pb2, metric_master_pb2
from pyalluxio.wire.gen.block_master_pb2 import GetUsedBytesPOptions
from pyalluxio.wire.key_folders import BOOKKEEPING
from pyalluxio.wire.methods import method
from pyalluxio.wire.releases import UNSTATED

Data = dict[str, Any]

LEADER, STANDBY, NO_VOTE, RUNNING, SILENT = "leader", "standby", "without a vote", "running", "not responding"
HEALTHY = (LEADER, STANDBY, RUNNING)
# The kinds of problems whose servers answer, but cannot stand in for others; and the words for their rows.
_FAULTS = {
    UNREACHED_MASTERS: "unreachable for some hosts",
    UNREACHED_WORKERS: "unreachable for some hosts",
    "journal-disk-full": "disk full",
    "metastore-disk-full": "disk full",
    WITHOUT_ACCESS: "without access to a storage",
}
ANSWER_TIMEOUT_S = 10.0
FAILOVERS_SHOWN_S = 24 * 3600
_OF_CLUSTER = (
    *("masters", "workers", "endpoints", "survives", "storages", "writeType", "cache", "unpersistedFiles"),
    *("featureLevel", "failovers"),
)


def of_this_host(cache: HostCache | None, conf: Configuration) -> Data:
    """Return a status with the mounted folders of this host and the processes of `up`, and nothing of the cluster."""
    status: Data = {**dict.fromkeys(_OF_CLUSTER), "version": __version__, "up": None, "mounts": [], "problems": []}
    for mount in mount_table.mounts():
        state, pid = mount_table.state_of(mount)
        if cache is not None and mount.folder not in cache.folders and not _shows_cache(pid, cache):
            continue
        if state != mount_table.FOREIGN:
            row: Data = {"folder": mount.folder, "path": mount_table.path_of(mount, state), "state": state}
            row["version"] = mount_table.release_of(mount, state)
            row["busy"] = busy_mounts.facts(mount, pid, cache, "" if cache is None else _up_command(cache))
            command = device.read_ahead_command(mount.device, MountOptions().max_readahead)
            status["mounts"].append({**row, "readAheadCommand": command if state == mount_table.RUNNING else None})
        if state in (mount_table.CRASHED, mount_table.SILENT):
            again = "mount it again" if cache is None else f"run `{_up_command(cache)}`"
            fix = (
                f"If it stays so, end its processes, and {again}."
                if state == mount_table.SILENT
                else f"To repair it, {again}."
            )
            _add(status, Problem("mount-down", WARNING, f"The mounted folder {mount.folder}: {state}.", fix))
    if cache is not None:
        _add_processes(status, cache)
    else:  # the certificates of `up` are those of its servers, which the masters report
        for text in expiring_files(conf):
            _add(status, Problem(CERTIFICATE_EXPIRES, WARNING, text, RENEW))
    host = cache.share.host if cache is not None and cache.share is not None else socket.gethostname()
    for problem in status["problems"]:
        problem["servers"] = (host,)
    return status


def _shows_cache(pid: int | None, cache: HostCache) -> bool:
    """Return whether the process of a mount uses this cache. One of `fuse mount` may show another cluster."""
    if pid is None or not (masters := mount_launch.masters_of(pid)):
        return False
    own = master_rpc_addresses(cache.client_configuration())
    return not set(map(spelled, masters)).isdisjoint(map(spelled, own))


def _up_command(cache: HostCache) -> str:
    return shlex.join(["alluxio", "up", *(["--dir", str(cache.folder)] if cache.folder != standard_folder() else [])])


def _add_processes(status: Data, cache: HostCache) -> None:
    up = _up_command(cache)
    crashes, is_supervised = crashes_in(cache.folder), cache.supervisor.running() is not None
    is_stopped = not (is_supervised or cache.running())
    status["up"] = {"folder": str(cache.folder), "page": cache.existing.web_page, "processes": []}
    processes = cache.processes()
    fixes = defaultdict[str, list[str]](list)
    for process, identity in zip(processes, identities_of(processes), strict=True):
        record = crashes.get(process.name, Crashes())
        role = "endpoint" if process.role == "proxy" else process.role
        row = {"role": role, "address": process.rpc, "pid": identity and identity.pid, "log": str(process.log)}
        row["version"] = None if identity is None else (process.facts(identity) or {}).get("version")
        status["up"]["processes"].append(row | {"crashes": record.count, "lastCrashMs": record.last_ms or None})
        if identity is None and not is_stopped:
            fix = f"Run `{up}`."
            if is_supervised and supervisor.has_crashed(cache.folder, process.name):
                fix = f"{record.reason} It is started again within {max(1.0, record.pause_s):.0f} s.".lstrip()
            fixes[role].append(fix)
        # The masters watch each other and the workers, but not the endpoints.
        is_ready = identity is not None and process.role == "proxy" and process.facts(identity) is not None
        if identity is not None and is_ready and (why := process.why_unhealthy(identity, ANSWER_TIMEOUT_S)):
            fix = f"See {process.log}. If it hangs, `kill -9 {identity.pid}` and `{up}` restart it."
            _add(status, Problem("endpoint-silent", WARNING, f"The endpoint of this host does not serve: {why}.", fix))
    for role, (fix, *others) in fixes.items():
        text = f"The {role} of this host does not run."
        if role == "worker" and cache.existing.is_group:
            count = 1 + len(others)
            verb = "do" if others else "does"
            text = f"{count} of the {len(cache.existing.workers)} workers of this host {verb} not run."
        _add(status, Problem("process-down", ERROR, text, fix))
    if why := cache.why_foreign():
        status["problems"].insert(0, Problem("foreign-folder", ERROR, why)._asdict())
    elif why := cache.why_shut_out():
        status["problems"].insert(0, Problem("host-shut-out", ERROR, why)._asdict())
    elif is_stopped:
        _add(status, Problem("stopped", ERROR, "The cache does not run on this host.", f"Run `{up}`."))
    elif not is_supervised:
        _add(status, Problem("unsupervised", WARNING, "A crashed process would not be restarted.", f"Run `{up}`."))
    has_server = any(process.role != "proxy" for process in cache.processes())  # which reports this to the leader
    if not (is_stopped or has_server) and (keys := sorted(pending_settings(str(cache.folder)))):
        text = f"This host has not applied what was set for the whole cache: {', '.join(keys)}."
        _add(status, Problem(SETTINGS_PENDING, WARNING, text, f"Run `{up}`."))


async def add_cluster(status: Data, invocation: Invocation) -> None:
    """Fill in what the masters know. Raises ConfigurationError: none are configured."""
    client = master_client(invocation)
    try:
        view = await masters_at(client.finder.addresses, invocation.configuration(), quorum.CALLER)()
        reported = add_quorum(status, view)
        # An official master without an embedded journal serves, and only refuses that question.
        if view.of_leader is not None or not (view.answers or all(map(is_unreachable, view.errors.values()))):
            await _add_of_leader(status, client)
        elif all(problem.kind != NO_LEADER for problem in reported):
            fix = "Check this host's network, and run `alluxio status` on the hosts of the masters."
            _add(status, Problem(NO_LEADER, ERROR, quorum.why_no_master_serves(view), fix))
        for row in status["problems"]:
            if row["kind"] == NO_LEADER:  # a master without a leader does not know which others run
                row["servers"] = tuple(sorted(view.errors))
    finally:
        await client.close()


def add_quorum(status: Data, view: quorum.QuorumView) -> Sequence[Problem]:
    """Fill in what the masters have said about themselves, and return the problems that they report."""
    reported = problems.reported(view) or ()
    status["masters"] = _masters(view, reported)
    status["featureLevel"] = _feature_level(view)
    status["failovers"] = _failovers(view)
    for problem in reported:
        _add(status, problem)
    return reported


async def _add_of_leader(status: Data, client: MasterClient) -> None:
    async def fill(name: str, answer: Awaitable[object]) -> str:
        try:
            status[name] = await wait_for(answer, ANSWER_TIMEOUT_S)
        except Unimplemented:
            pass
        except (AlluxioError, TimeoutError) as error:
            return str(error) or f"The leader did not answer within {ANSWER_TIMEOUT_S:.0f} s."
        return ""

    failures = await asyncio.gather(
        fill("workers", _workers(client, status["problems"])),
        fill("endpoints", _endpoints(client)),
        fill("storages", _storages(client, is_of_up=status["up"] is not None)),
        fill("writeType", _write_type(client)),
        fill("cache", _cache_use(client)),
        fill("unpersistedFiles", _unpersisted_count(client)),
    )
    if failure := next(filter(None, failures), ""):
        severity = ERROR if status["storages"] is None else WARNING
        _add(status, Problem("status-incomplete", severity, f"This status is incomplete. {failure}"))
    if status["workers"] is not None:
        status["survives"] = status["masters"] and survives(status["masters"], status["workers"])
        # Official and older leaders do not list this problem, and a new one only after it has waited for its workers.
        is_listed = any(problem["kind"] == NO_WORKERS for problem in status["problems"])
        if not is_listed and all(worker["state"] != RUNNING for worker in status["workers"]):
            _add(status, Problem(NO_WORKERS, ERROR, "No worker serves.", "Start one, or see its worker.log."))


def compare_versions(status: Data) -> None:
    """Add a problem for what runs another version than this command, unless the leader has named it already.

    A leader compares the processes that it knows with its own version. It may be the older one itself, and it does not
    know a mounted folder of 0.6 that is idle.
    """
    reported = " ".join(each["text"] for each in status["problems"] if each["kind"] == MIXED_VERSIONS)
    up = status["up"]["processes"] if status["up"] else ()
    leaders = (each["version"] for each in status["masters"] or () if each["state"] == LEADER)
    servers = {"the leader": next(leaders, None)}
    servers |= {f"the {each['role']} {each['address']}": each["version"] for each in up}
    mounts = {f"the mounted folder {client_name(each['folder'])}": each["version"] for each in status["mounts"]}
    others = {
        name: version
        for name, version in (servers | mounts).items()
        if version not in (None, __version__) and f"{name} (" not in reported
    }
    if not others:
        return
    names = ", ".join(f"{name} ({version})" for name, version in others.items())
    steps = ["Finish the upgrade, host by host."] if others.keys() & servers else []
    if others.keys() & mounts:
        steps.append("`alluxio fuse upgrade FOLDER` upgrades a mounted folder while it is in use.")
    text = f"This command is version {__version__}, but these are not: {names}."
    _add(status, Problem(MIXED_VERSIONS, WARNING, text, " ".join(steps), servers=(socket.gethostname(),)))


def _feature_level(view: quorum.QuorumView) -> Data | None:
    """Return the level, and when it will rise or why not; `outlook` is None if there is nothing to wait for."""
    leader = view.of_leader
    if leader is None or not leader.HasField("featureLevel"):
        return None
    outlook = leader.featureLevelOutlook
    if not outlook and leader.isServing and leader.featureLevel < features.HIGHEST:
        outlook = f"Level {features.HIGHEST} needs a newer version on all masters, also on the leader."
    return {"level": leader.featureLevel, "outlook": outlook or None}


def _failovers(view: quorum.QuorumView) -> list[Data] | None:
    """Return the recent ones that any master has seen, the latest first. A restart of the only master is not one."""
    if view.best is None:
        return None
    oldest_ms = 1000 * (time.time() - FAILOVERS_SHOWN_S)
    seen = [each for answer in view.answers.values() if len(answer.serverInfo) > 1 for each in answer.failovers]
    # The shortest gap of a term counts: a master that was paused or cut off has learnt of the new leader late.
    by_term = {each.term: each for each in sorted(seen, key=lambda each: -each.gapMs)}
    return [
        {"leader": each.leader, "atMs": each.atMs, "gapMs": each.gapMs}
        for _, each in sorted(by_term.items(), reverse=True)
        if each.atMs >= oldest_ms
    ]


def is_healthy(server: Data) -> bool:
    return server["state"] in HEALTHY and not server.get("fault")


def _faults(reported: Iterable[Problem]) -> dict[str, str]:
    """Return the words for the faults of servers, by their RPC addresses."""
    return {server: _FAULTS[each.kind] for each in reported if each.kind in _FAULTS for server in each.servers}


def survives(masters: Sequence[Data], workers: Sequence[Data]) -> dict[str, int]:
    """Return how many further masters, workers or hosts may fail, whichever they are.

    The cluster serves as long as it has a majority of its voting masters, and one worker. A group of workers is one.
    """
    voters = Counter(each["host"] for each in masters if each["votes"] and is_healthy(each))
    serving = Counter(each["host"] for each in workers if is_healthy(each))
    spare_count = voters.total() - (sum(each["votes"] for each in masters) // 2 + 1)
    largest_first = sorted(voters.values(), reverse=True)
    host_count = sum(sum(largest_first[: n + 1]) <= spare_count for n in range(len(largest_first)))
    sites = {each.get("group") or number for number, each in enumerate(workers) if is_healthy(each)}
    counts = {"hosts": min(host_count, len(serving) - 1), "masters": spare_count, "workers": len(sites) - 1}
    return {name: max(0, count) for name, count in counts.items()}


def _masters(view: quorum.QuorumView, reported: Sequence[Problem]) -> list[Data] | None:
    """A master counts as healthy only if it could take part in a fail-over."""
    if view.best is None:
        return None
    rows, faults = [], _faults(reported)
    for member in view.best.serverInfo:
        journal, votes = quorum.address_of(member), member.votes or not member.HasField("votes")
        if view.of_leader is None:  # only a leader hears from all members
            state = SILENT if view.said_by(journal) is None else STANDBY
        elif member.isLeader:
            state = LEADER
        elif member.serverState != journal_master_pb2.AVAILABLE:
            state = SILENT
        else:
            state = STANDBY if votes and not member.isRecovering else NO_VOTE
        fault = faults.get(member.rpcAddress) if state in HEALTHY else None
        row = {"host": member.serverAddress.host, "journal": journal, "state": state, "votes": votes}
        answer = view.said_by(journal)  # None from an official master, too
        rows.append(row | {"fault": fault, "version": None if answer is None else answer.release or UNSTATED})
    return rows


async def _workers(client: MasterClient, reported: Sequence[Data]) -> list[Data]:
    # Only the leader knows how often they have to report.
    has_silent = any(problem["kind"] == "silent-workers" for problem in reported)
    rows, faults = [], _faults(map(Problem.of, reported))
    for worker in await WorkerAdministration(client).workers():
        is_silent = has_silent and worker.silent_s >= SILENT_S
        state = worker.state.lower() if worker.state != IN_SERVICE else SILENT if is_silent else RUNNING
        fault = faults.get(f"{worker.host}:{worker.rpc_port}")
        row = {"host": worker.host, "port": worker.rpc_port, "state": state}
        row |= {"group": worker.group} if worker.group else {}
        rows.append(row | {"fault": fault, "version": worker.release})
    return rows


async def _endpoints(client: MasterClient) -> list[Data]:
    rpc = method("alluxio.grpc.meta.MetaMasterClientService", "ListProxyStatus")
    reply = await client.call(rpc, meta_master_pb2.ListProxyStatusPRequest())
    return [
        {
            "host": each.address.host,
            "port": each.address.rpcPort,
            "state": RUNNING if each.state == "ACTIVE" else SILENT,
            "version": None if each.version.revision else each.version.version,  # official ones have a revision
        }
        for each in reply.proxyStatuses
    ]


async def _storages(client: MasterClient, *, is_of_up: bool) -> list[Data]:
    table = await client.mount_table(check_ufs=False)
    rows: dict[str, Data] = {
        path: {
            "path": path,
            "uri": without_passwords(point.ufs_uri),
            "readOnly": point.is_read_only,
            "shared": point.is_shared,
            "options": shown_properties(point),
            "folders": {},
        }
        for path, point in table.items()
        if not (is_of_up and path in ("/", f"/{BOOKKEEPING}"))
    }
    for folder, properties in (await client.advice(cluster=False, paths=True)).paths.items():
        own = {key: properties[key] for key in (*AGES, WRITE_TYPE) if key in properties}
        if own and (top := max((path for path in rows if has_prefix(folder, path)), key=len, default="")):
            rows[top]["folders"][folder] = own
    return list(rows.values())


async def _write_type(client: MasterClient) -> str | None:
    rpc = method("alluxio.grpc.meta.MetaMasterConfigurationService", "GetConfiguration")
    reply = await client.call(rpc, meta_master_pb2.GetConfigurationPOptions(ignorePathConf=True))
    return next((each.value for each in reply.clusterConfigs if each.name == WRITE_TYPE), None)


async def _cache_use(client: MasterClient) -> Data | None:
    if (figures := await cache_use.ask(client, waits_for_census=False)) is None:
        return None
    used = await client.call(
        method("alluxio.grpc.block.BlockMasterClientService", "GetUsedBytes"), GetUsedBytesPOptions()
    )
    return {
        **figures["total"],
        "cachedBytes": used.bytes,
        **{key: figures[key] for key in ("capacityBytes", "sinceMs", "waits")},
    }


async def _unpersisted_count(client: MasterClient) -> int | None:
    rpc = method("alluxio.grpc.metric.MetricsMasterClientService", "GetMetrics")
    metric = (await client.call(rpc, metric_master_pb2.GetMetricsPOptions())).metrics.get("Master.FilesToBePersisted")
    return None if metric is None else int(metric.doubleValue)


def _add(status: Data, problem: Problem) -> None:
    status["problems"].append(problem._asdict())
