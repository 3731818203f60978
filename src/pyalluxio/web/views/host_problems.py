"""The problems that follow from what hosts report: storages, crashes, closed ports, certificates and settings.

Users stop reading a list that raises false alarms. So hosts report only what has lasted, and a master counts as
unreached only after it has run for so long that all would have reached it.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence

from pyalluxio import __version__
from pyalluxio.client.admin.problems import (
    CERTIFICATE_EXPIRES,
    ERROR,
    MIXED_VERSIONS,
    SETTINGS_PENDING,
    UNREACHED_MASTERS,
    UNREACHED_WORKERS,
    WARNING,
    WITHOUT_ACCESS,
    Problem,
)
from pyalluxio.master.blocks.workers import WorkerState
from pyalluxio.master.cluster.programs import CLIENT, MOUNT, Program
from pyalluxio.master.state.mount_table import MountInfo
from pyalluxio.passwords import without_passwords
from pyalluxio.web.sources.master_facts import MasterFacts
from pyalluxio.web.views.quorum import QuorumView
from pyalluxio.web.views.words import NAMED_MAX, named
from pyalluxio.wire.auth import expiry
from pyalluxio.wire.gen.problems_pb2 import ExpiringCertificate, StorageFault
from pyalluxio.wire.releases import is_release, is_too_old, too_old

STEADY_MS = 15_000
OLDER = "0.5 or older"
VERSIONS_NAMED_MAX = 20


def of_storages(facts: MasterFacts) -> Iterator[Problem]:
    """A storage is unavailable if calls fail for it, and else a matter of some workers, which others stand in for."""
    by_mount: defaultdict[int, dict[str, StorageFault]] = defaultdict(dict)
    for server, report in facts.host_reports.items():
        for fault in report.storageFaults:
            by_mount[fault.mountId][server] = fault
    worker_count = len(facts.in_state(WorkerState.LIVE))
    failing: list[tuple[MountInfo, list[str], str]] = []
    avoided: list[tuple[MountInfo, list[str], str]] = []
    for mount in facts.mounts:
        faults, outage = by_mount.get(mount.mount_id, {}), facts.outages.get(mount.mount_id)
        in_use = {server: fault for server, fault in faults.items() if not fault.isOutOfUse}
        if outage is not None:
            failing.append((mount, [facts.address], outage))
        elif in_use and (len(faults) >= worker_count or any(fault.isRefusal for fault in in_use.values())):
            failing.append((mount, [*in_use], next(iter(in_use.values())).reason))
        if outage is not None or (failing and failing[-1][0] is mount):
            faults = {server: fault for server, fault in faults.items() if fault.isOutOfUse}
        if faults:
            avoided.append((mount, [*faults], next(iter(faults.values())).reason))
    if failing:
        texts = [
            f"The under storage {mount.ufs_uri} at {mount.path} is unavailable: {reason} Seen by {named(servers)}."
            for mount, servers, reason in failing[:NAMED_MAX]
        ]
        fix = (
            "Remove that cause; the cluster then continues by itself. alluxio fs updateMount replaces a storage's keys."
        )
        yield _of_mounts("storage-unavailable", ERROR, texts, fix, failing)
    if avoided:
        texts = [
            f"{named(servers)} cannot use {mount.ufs_uri} at {mount.path}, so other workers stand in: {reason}"
            for mount, servers, reason in avoided[:NAMED_MAX]
        ]
        fix = "Give that host the credentials and the network of the others"
        if facts.is_shared:
            fix += ": run `alluxio up` there, in a shell with the new keys."
        else:
            fix += "; new variables need a restart there."
        yield _of_mounts(WITHOUT_ACCESS, WARNING, texts, fix, avoided)


def _of_mounts(
    kind: str, severity: str, texts: list[str], fix: str, rows: list[tuple[MountInfo, list[str], str]]
) -> Problem:
    if rest := [mount.path for mount, _, _ in rows[NAMED_MAX:]]:
        texts = [*texts, f"The same goes for {named(rest)}."]
    servers = sorted({server for _, servers, _ in rows for server in servers})
    return Problem(kind, severity, without_passwords(" ".join(texts)), fix, servers=tuple(servers))


def of_crashes(facts: MasterFacts) -> Iterator[Problem]:
    """The master and the worker of a host both report all its processes."""
    loops = {
        (server.rpartition(":")[0], loop.role): loop
        for server, report in facts.host_reports.items()
        for loop in report.crashLoops
    }
    if loops:
        texts = [
            f"The {loop.role} on {host} keeps crashing, {loop.count:,} times so far. {loop.reason}".rstrip()
            for (host, _), loop in sorted(loops.items())[:NAMED_MAX]
        ]
        hosts = sorted({host for host, _ in loops})
        if len(loops) > NAMED_MAX:
            texts.append(f"So do {len(loops) - NAMED_MAX:,} more.")
        fix = "Its log has the reason; `alluxio status` on that host names the file."
        yield Problem("crash-loop", WARNING, " ".join(texts), fix, servers=tuple(hosts))


def of_unreached_masters(facts: MasterFacts, members: QuorumView) -> Iterator[Problem]:
    """These masters follow the leader, but could not replace it. Those that it misses itself are `silent-masters`."""
    steady = {standby.journal_address for standby in facts.standbys if standby.steady_ms >= STEADY_MS}
    if facts.now_ms - (facts.journal.leader_since_ms or facts.now_ms) >= STEADY_MS:
        steady.add(facts.journal_address)
    texts, servers = [], []
    for member in members.members:
        for port in (member.journal, member.address) if member.journal in steady and not member.is_silent else ():
            if hosts := {
                server.rpartition(":")[0] for server, one in facts.host_reports.items() if port in one.unreachedMasters
            }:
                texts.append(f"{named(sorted(hosts))} cannot reach the master at {port}.")
                servers.append(member.address)
    if texts:
        fix = "A fail-over may not work until that port is open, and that name leads to this master from every host."
        yield Problem(UNREACHED_MASTERS, WARNING, " ".join(texts[:NAMED_MAX]), fix, servers=tuple(sorted({*servers})))


def of_unreached_workers(facts: MasterFacts) -> Iterator[Problem]:
    """Standbys try the ports, too: a firewall does not keep the leader from the worker on its own host."""
    live = {worker.address.name for worker in facts.in_state(WorkerState.LIVE)}
    pairs = [
        (worker, master.rpartition(":")[0])
        for master, report in facts.host_reports.items()
        for worker in report.unreachedWorkers
        if worker in live
    ]
    if pairs:
        workers, hosts = (sorted(set(column)) for column in zip(*pairs, strict=True))
        text = f"{named(hosts)} cannot connect to {named(workers)}, although heartbeats come from there."
        fix = "Clients need a worker's port, too: open it for all hosts. If the address is wrong, "
        if facts.is_shared:
            fix += "run `alluxio status` on that worker's host."
        else:
            fix += "correct alluxio.worker.hostname or alluxio.worker.bind.host, and restart the worker."
        yield Problem(UNREACHED_WORKERS, WARNING, text, fix, link="/workers", servers=tuple(workers))


def of_certificates(
    facts: MasterFacts, by_server: Mapping[str, Sequence[ExpiringCertificate]], subject: str = ""
) -> Iterator[Problem]:
    """Name those that expire first."""
    rows = sorted((each.endsS, server, each.isAuthority) for server, own in by_server.items() for each in own)
    texts = [
        expiry.sentence(f"of the authority on {server}" if is_authority else f"of {server}", end_s, facts.now_ms / 1000)
        for end_s, server, is_authority in rows[:NAMED_MAX]
    ]
    if len(rows) > NAMED_MAX:
        texts.append(f"{len(rows) - NAMED_MAX:,} more follow.")
    if rows:
        fix = "Its host has not renewed it; the log there has the reason." if facts.is_shared else expiry.RENEW
        servers = tuple(sorted({server for _, server, _ in rows}))
        yield Problem(CERTIFICATE_EXPIRES, WARNING, " ".join(texts), fix, subject, servers=servers)


def of_versions(facts: MasterFacts) -> Iterator[Problem]:
    """Official servers do not count: a worker of theirs has the id of a commit in place of a version."""
    servers = [Program("master", one.address, one.report.version if one.report else OLDER) for one in facts.standbys]
    live = facts.in_state(WorkerState.LIVE)
    servers += [Program("worker", one.address.name, one.revision) for one in live if is_release(one.revision)]
    others = [server for server in servers if server.version != __version__]
    # Servers log in like clients. So clients are only named when all servers are upgraded.
    others += [each for each in facts.programs if each.kind != CLIENT or not others]
    if not others:
        return
    names = [f"the {each.kind} {each.name} ({each.version})" for each in others[:VERSIONS_NAMED_MAX]]
    if rest_count := len(others) - len(names):
        names.append(f"and {rest_count:,} more")
    text = f"The leader runs version {__version__}, but these do not: {', '.join(names)}."
    oldest = next((each for each in others if each.version == OLDER or is_too_old(each.version)), None)
    fix = "Finish the upgrade, host by host." if oldest is None else str(too_old(f"The {oldest.kind} {oldest.name}"))
    if any(each.kind in (MOUNT, CLIENT) for each in others):
        fix += " `alluxio status` on a host lists its mounted folders, and `alluxio fuse upgrade FOLDER` upgrades one."
    yield Problem(MIXED_VERSIONS, WARNING, text, fix, servers=tuple(sorted({each.server for each in others})))


def of_settings(facts: MasterFacts) -> Iterator[Problem]:
    """A setting of a shared cache differs until all hosts have applied it, and those that have are not at fault."""
    pending = {server: each.pendingSettings for server, each in facts.host_reports.items() if each.pendingSettings}
    keys = sorted({key for own in pending.values() for key in own})
    if hosts := sorted({server.rpartition(":")[0] for server in pending}):
        verb = "has" if len(hosts) == 1 else "have"
        text = f"{named(hosts)} {verb} not applied what was set for the whole cache: {named(keys)}."
        yield Problem(SETTINGS_PENDING, WARNING, text, "Run `alluxio up` there.", servers=tuple(hosts))
    if differing := {name: servers for name, servers in facts.differing_settings.items() if name not in keys}:
        parts = [f"{name} on {named(servers)}" for name, servers in differing.items()]
        text = f"Settings differ from those of the other servers: {named(parts)}."
        fix = "`alluxio info doctor configuration` shows the values. Set one everywhere, and restart those servers."
        servers = sorted({server for servers in differing.values() for server in servers})
        yield Problem("settings-differ", WARNING, text, fix, servers=tuple(servers))
