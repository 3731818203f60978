"""A whole cluster in one folder of this host, on 127.0.0.1 only: created if new, with stopped processes restarted.

    DIR/cluster.json    members, their ports and the user's properties (0600: values may be credentials)
    DIR/up.json         the storages, if `alluxio up` has made the cluster (0600)
    DIR/conf/           client configuration, also for Java clients
    DIR/conf/tls/       the authority and the certificate of a secure cluster
    DIR/ufs/            the root under storage
    DIR/backups/        backups for which no other place was named
    DIR/run/            process ids and ready files
    DIR/master1/        journal, metastore, logs
    DIR/worker1/        tier, logs
    DIR/proxy/          logs, if `process start proxy` or `up` has added one

With a `Share`, the folder is instead one host of a cluster, and may lack a master or a worker (`share/settings.py`).
On a large host, the workers of `up` are a group, which divides the sizes that are set (`local/worker_shares.py`).

The ports are chosen when the folder is made. Clients remember them, so a restart changes a port only if another process
uses it, or the user asks for another. The journal's port never changes, since it is part of the journal. The ports of
the job service are chosen last: its standard port is the second master's web port.
"""

from __future__ import annotations

import contextlib
import fcntl
import json
import os
import shlex
import shutil
from collections.abc import Callable, Iterator, Mapping
from dataclasses import asdict, dataclass, field
from pathlib import Path
from types import MappingProxyType
from typing import Any

from pyalluxio import conf
from pyalluxio.conf import Configuration, properties_file, up_cluster, validate
from pyalluxio.conf.masked import masked
from pyalluxio.conf.sources import is_mistyped
from pyalluxio.conf.values import parse_size_bytes
from pyalluxio.errors import ConfigurationError, FailedPrecondition
from pyalluxio.processes import local_guards
from pyalluxio.processes.local import proc, starting, worker_shares
from pyalluxio.processes.local.folder_claim import CLAIM_FILE
from pyalluxio.processes.local.local_process import (
    STOP_TIMEOUT_S,
    LocalProcess,
    StartFailed,
    WasRemoved,
    make_folder,
    running_among,
)
from pyalluxio.processes.local.proc import Identity
from pyalluxio.processes.local.starting import Outcome, Port, Report
from pyalluxio.processes.master import backup_source
from pyalluxio.processes.proxy_address import PERSONAL
from pyalluxio.processes.setup import format as formatting
from pyalluxio.processes.setup import secure_files
from pyalluxio.processes.share.settings import Share
from pyalluxio.runtime import durable
from pyalluxio.wire.auth.tls import KEY, SECURE, Tls

HOST = "127.0.0.1"
# Defaults for processes on a single host: a first try uses at most 1 GB of memory, and a new master does not need to
# wait for further workers.
LOCAL_DEFAULTS = {
    "master": {"alluxio.master.worker.connect.wait.time": "1s"},
    "worker": {"alluxio.worker.ramdisk.size": "1GB"},
}
FORMAT_VERSION, SHARED_FORMAT_VERSION, GROUP_FORMAT_VERSION = 1, 2, 3
PORT_MAX = 65_535
MASTERS_MAX = 7
STANDARD_PORTS = {
    "master": {"rpc": 19998, "web": 19999, "journal": 19200},
    "worker": {"rpc": 29999, "web": 30000},
}
JOB = "job"
STANDARD_JOB_PORT = 20001

PORT_KEYS = {
    "master": {
        "rpc": "alluxio.master.rpc.port",
        "web": "alluxio.master.web.port",
        "journal": "alluxio.master.embedded.journal.port",
        JOB: "alluxio.job.master.rpc.port",
    },
    "worker": {"rpc": "alluxio.worker.rpc.port", "web": "alluxio.worker.web.port"},
}

LOCK = ".lock"
CLUSTER_FILE = "cluster.json"
UP_FILE = "up.json"
# Files that may remain if the starter is killed early.
LEFTOVERS = frozenset({LOCK, CLAIM_FILE, CLUSTER_FILE + durable.DRAFT_SUFFIX, UP_FILE, UP_FILE + durable.DRAFT_SUFFIX})

TLS_PREFIX = "alluxio.network.tls."
PROXY_HOST, PROXY_PORT = "alluxio.proxy.web.hostname", "alluxio.proxy.web.port"

# Two clusters made at the same time may choose the same ports; the second one tries again.
PORT_TRIES = 5

Warn = Callable[[Configuration], None]


@dataclass(frozen=True, slots=True)
class Member:
    """One process of the cluster and the ports it was given."""

    name: str
    role: str
    ports: dict[str, int]
    host: str = HOST

    def address(self, port: str) -> str:
        return f"{self.host}:{self.ports[port]}"


@dataclass(slots=True)
class LocalCluster:
    """The cluster of one folder. `create_or_start` makes it, with the folder locked."""

    folder: Path
    members: list[Member]
    overrides: dict[str, str] = field(default_factory=dict)
    # Whether its journals were created. Only then is a missing journal a loss.
    formatted: bool = False
    share: Share | None = None
    is_group: bool = False  # it has several workers, and they divide one cache

    # --- its members

    @property
    def is_shared(self) -> bool:
        return self.share is not None

    @property
    def conf(self) -> Path:
        return self.folder / "conf"

    @property
    def ufs(self) -> Path:
        return self.folder / "ufs"

    @property
    def masters(self) -> list[Member]:
        return [member for member in self.members if member.role == "master"]

    @property
    def workers(self) -> list[Member]:
        return [member for member in self.members if member.role == "worker"]

    def properties_of(self, member: Member) -> dict[str, str]:
        """Return all properties `member` is started with; values set by the user take precedence."""
        home = self.folder / member.name
        ports = member.ports
        properties = {
            **self.client_properties(),
            "alluxio.work.dir": str(home),
            "alluxio.logs.dir": str(home / "logs"),
        }
        # A worker leaves room on their disk.
        for master in [member] if member.role == "master" else self.masters[:1]:
            properties["alluxio.master.journal.folder"] = str(self.folder / master.name / "journal")
            properties["alluxio.master.metastore.dir"] = str(self.folder / master.name / "metastore")
        if member.role == "master":
            properties |= {
                "alluxio.master.bind.host": HOST,
                "alluxio.master.rpc.port": str(ports["rpc"]),
                "alluxio.master.web.bind.host": HOST,
                "alluxio.master.web.port": str(ports["web"]),
                "alluxio.master.embedded.journal.port": str(ports["journal"]),
                "alluxio.master.embedded.journal.addresses": ",".join(
                    master.address("journal") for master in self.masters
                ),
                "alluxio.master.mount.table.root.ufs": str(self.ufs),
                "alluxio.master.backup.own.directory": str(self.folder / "backups"),
            }
            if "alluxio.master.mount.table.root.ufs" not in self.overrides:  # no other program uses that folder
                properties["alluxio.master.mount.table.root.option.alluxio.underfs.allow.set.owner.failure"] = "true"
            if JOB in ports:
                properties[PORT_KEYS["master"][JOB]] = str(ports[JOB])
        else:
            properties |= {
                "alluxio.worker.hostname": HOST,
                "alluxio.worker.bind.host": HOST,
                "alluxio.worker.rpc.port": str(ports["rpc"]),
                "alluxio.worker.web.bind.host": HOST,
                "alluxio.worker.web.port": str(ports["web"]),
                "alluxio.worker.tieredstore.level0.dirs.path": str(home / "tier"),
            }
            if len(self.workers) > 1:  # they use several cores already
                properties["alluxio.worker.serving.processes"] = "1"
        if self.share is not None:
            shared = self.share.server_properties(self.folder, member.role, ports.get("journal", 0))
            # Its master has to wait for the workers of other hosts, and that wait also limits the pace of heartbeats.
            defaults = {} if member.role == "master" else LOCAL_DEFAULTS[member.role]
            return properties | defaults | self.overrides | self.share_of(member) | shared
        return properties | LOCAL_DEFAULTS[member.role] | self.overrides | self.share_of(member)

    def share_of(self, member: Member) -> dict[str, str]:
        """Return the properties that a worker has in place of those of its host."""
        if member.role != "worker":
            return {}
        if not self.is_group:
            return {worker_shares.SIZE_MAX: "1"}  # the folder lists all its workers, so none may add others
        of_host = LOCAL_DEFAULTS["worker"] | self.overrides
        workers = self.workers
        return worker_shares.share_of(of_host, member.name, len(workers), is_first=member == workers[0])

    def set_group(self, count: int) -> None:
        """Let so many workers divide the cache. Those that stay keep their ports, and new ones get the next ones."""
        workers = self.workers[:count]
        for number in range(len(workers), count):
            taken = {port for member in (*self.masters, *workers) for port in member.ports.values()}
            rpc = _free_port(workers[0].ports["rpc"], taken)
            ports = {"rpc": rpc, "web": _free_port(workers[0].ports["web"], {*taken, rpc})}
            workers.append(Member(f"worker{number + 1}", "worker", ports, workers[0].host))
        self.members = [*self.masters, *workers]
        self.is_group = count > 1

    def _running_names(self) -> set[str]:
        return {process.name for process in running_among([self.process_of(member) for member in self.members])}

    @property
    def web_page(self) -> str:
        """The address of the first member's pages; "" on a client's host."""
        scheme = "http" if Tls.named(self.client_properties().get) is None else "https"
        return f"{scheme}://{self.members[0].address('web')}/" if self.members else ""

    @property
    def has_own_authority(self) -> bool:
        """Whether it was started with `secure_properties`, and so creates and renews its certificate."""
        return self.overrides.get(KEY) == secure_properties(self.folder)[KEY]

    def environment_of(self) -> dict[str, str]:
        """Return the variables that keep a process of this cluster away from the configuration of the installation."""
        return {"ALLUXIO_CONF_DIR": str(self.conf)}

    def configuration_of(self, member: Member) -> Configuration:
        return conf.load(member.role, overrides=self.properties_of(member), environ=self.environment_of())

    def process_of(self, member: Member) -> LocalProcess:
        return LocalProcess(
            member.role,
            member.name,
            run=self.folder / "run",
            logs=self.folder / member.name / "logs",
            overrides=self.properties_of(member),
            environ=self.environment_of(),
            stopping=self._stopping,
            rpc=member.address("rpc"),
            tls=Tls.named(self.client_properties().get),
        )

    def proxy(self, overrides: Mapping[str, str] = MappingProxyType({}), address: str = "") -> LocalProcess:
        """Return the proxy, which is not a member: it is started by itself, and stopped with the cluster."""
        home = self.folder / "proxy"
        if self.share is not None:
            overrides = {**overrides, **self.share.proxy_properties(self.folder)}
        return LocalProcess(
            "proxy",
            "proxy",
            run=self.folder / "run",
            logs=home / "logs",
            overrides={**overrides, "alluxio.work.dir": str(home), "alluxio.logs.dir": str(home / "logs")},
            environ=self.environment_of(),
            rpc=address,
            tls=Tls.named(self.overrides.get),
        )

    def client_properties(self) -> dict[str, str]:
        """Return the properties that lead a client on this host to the cluster."""
        if self.share is not None:
            prefixes = (PROXY_HOST, PROXY_PORT, up_cluster.ID, "alluxio.user.")
            own = {key: value for key, value in self.overrides.items() if key.startswith(prefixes)}
            return own | self.share.client_properties(self.folder) | {PERSONAL: "true"}  # for `storage_options`
        first = self.masters[0]
        properties = {
            "alluxio.master.hostname": HOST,
            "alluxio.master.rpc.port": str(first.ports["rpc"]),
            "alluxio.master.web.port": str(first.ports["web"]),
        }
        if len(self.masters) > 1:
            # Only then: the official shell refuses a list of one.
            properties["alluxio.master.rpc.addresses"] = ",".join(master.address("rpc") for master in self.masters)
        if all(JOB in master.ports for master in self.masters):
            properties[PORT_KEYS["master"][JOB]] = str(first.ports[JOB])
            if len(self.masters) > 1:
                properties["alluxio.job.master.rpc.addresses"] = ",".join(
                    master.address(JOB) for master in self.masters
                )
        # The command that starts a cluster with certificates is also its client.
        return properties | {
            key: value
            for key, value in self.overrides.items()
            if key.startswith((TLS_PREFIX, SECURE, PROXY_HOST, PROXY_PORT, up_cluster.ID))
        }

    def describe(self) -> dict[str, Any]:
        """Return the output of `--json`."""
        rows: dict[str, list[dict[str, Any]]] = {"masters": [], "workers": []}
        for member in self.members:
            identity = self.process_of(member).running()
            row: dict[str, Any] = {name: member.address(name) for name in member.ports}
            rows[f"{member.role}s"].append({**row, "pid": identity.pid if identity else None})
        root = self.overrides.get("alluxio.master.mount.table.root.ufs", str(self.ufs))
        return {**rows, "ufs": masked(root), "conf": str(self.conf)}

    # --- operations

    def start(self, started: list[Outcome], timeout_s: float, report: Report, *, is_new: bool = False) -> list[Outcome]:
        """Start what does not run, masters first, and wait until all serve; see `starting.start`."""
        outcomes = []
        for members in (self.masters if is_new else self._with_free_journals(report), self.workers):
            if self.is_shared:  # a process that runs may be waiting for other hosts
                running = self._running_names()
                members = [each for each in members if each.name not in running]
            # Several masters find their leader among them: all have to run before the first one can serve.
            at_once = members is not self.workers and len(members) > 1
            launched = [
                starting.start(self.process_of(member), self._ports_of(member), started, 0.0 if at_once else timeout_s)
                for member in members
            ]
            for member, outcome in zip(members, launched, strict=True):
                try:
                    outcomes.append(starting.finish(outcome, timeout_s) if at_once else outcome)
                except WasRemoved:
                    journal = self.properties_of(member)["alluxio.master.journal.folder"]
                    report(
                        f"{member.name}: left out, as it was removed from the quorum; to add it again, move {journal} "
                        "aside and restart"
                    )
                    continue
                if outcome.ran_before:
                    report(f"{member.name}: already running (pid {outcome.identity.pid}, since {outcome.since()})")
                else:
                    report(f"{member.name}: started (pid {outcome.identity.pid})")
        return outcomes

    def _with_free_journals(self, report: Report) -> list[Member]:
        """Return the masters whose journal port is not in use by another process; this port cannot be changed.

        Raises:   StartFailed: the rest would not be a majority.
        """
        if len(self.masters) <= 1:
            return self.masters
        held = {}
        for master in self.masters:
            port = master.ports["journal"]
            if self.process_of(master).running() is None and not proc.is_free(HOST, port):
                held[master.name] = f"port {port} of its journal is in use by {proc.holder_of(port)}"
        left = [master for master in self.masters if master.name not in held]
        if 2 * len(left) <= len(self.masters):
            reasons = "; ".join(f"{name}: {why}" for name, why in held.items())
            raise StartFailed(
                f"{reasons}. Stop that process: masters know each other by these ports, so the ports cannot change, "
                f"and {len(left)} of {len(self.masters)} masters are not a majority."
            )
        for name, why in held.items():
            report(f"{name}: left out, since {why}; stop that process and restart to add it again")
        return left

    def _ports_of(self, member: Member) -> list[Port]:
        # The journal's port is opened by a quorum of several only, and a master serves without the job port.
        left_out = {JOB} if len(self.masters) > 1 else {JOB, "journal"}
        return [
            Port(HOST, number, PORT_KEYS[member.role][name])
            for name, number in member.ports.items()
            if name not in left_out
        ]

    def add_job_ports(self, asked: Mapping[tuple[str, str], int] = MappingProxyType({})) -> None:
        """Assign a port for the job service to each master without one, as in clusters of older versions.

        asked   the ports that the user wants, as from `split_ports`
        """
        taken = {number for member in self.members for number in member.ports.values()}
        for master in self.masters:
            if JOB not in master.ports:
                port = _free_port(asked.get(("master", JOB), STANDARD_JOB_PORT), taken)
                master.ports[JOB] = port
                taken.add(port)

    def move_ports(self, overrides: Mapping[str, str], report: Report) -> dict[str, str]:
        """Give members that do not run other ports where theirs are held, or where `overrides` ask for others.

        Returns:  the rest of `overrides`: ports belong to members.
        Raises:   FailedPrecondition: a master would move away from members that run and know no other address.
        """
        asked, rest = split_ports(overrides)
        taken = {number for member in self.members for number in member.ports.values()}
        running = self._running_names()
        runs = {member.name: member.name in running for member in self.members}
        for member in self.members:
            for name, number in list(member.ports.items()):
                is_asked = member.name == f"{member.role}1" and (member.role, name) in asked
                wanted = asked[member.role, name] if is_asked else number
                if runs[member.name] or name == "journal" or self.is_shared:
                    if wanted != number:
                        keeper = "the journal" if name == "journal" else "the cluster"
                        why = "it is in use" if runs[member.name] else f"{keeper} remembers it"
                        report(f"{member.name}: port {number} ({name}) does not change, {why}")
                    continue
                if wanted == number and proc.is_free(HOST, number):
                    continue
                why = "is no longer used" if wanted != number else f"is in use by {proc.holder_of(number)}"
                if member.role == "master" and name == "rpc":
                    others = [*self.workers, *self.masters]
                    self._refuse_to_leave([each.name for each in others if runs[each.name]], number, why)
                member.ports[name] = port = _free_port(wanted, taken)
                taken.add(port)
                report(f"{member.name}: port {number} ({name}) {why}; using {port} from now on")
        return rest

    def lost_ports(self) -> list[int]:
        """Return the ports of stopped members that other processes use."""
        return [
            port.number
            for member in self.members
            if self.process_of(member).running() is None
            for port in self._ports_of(member)
            if not proc.is_free(port.host, port.number)
        ]

    def choose_ports(self, overrides: Mapping[str, str], report: Report) -> None:
        """Give the members of a cluster that never ran other ports; see `make`."""
        self.members = _members(len(self.masters), len(self.workers), overrides, report)
        self.add_job_ports(split_ports(overrides)[0])

    @property
    def _stopping(self) -> str:
        """The command that stops this cluster, to be typed as it is."""
        return f"process stop local --dir {shlex.quote(str(self.folder))}"

    def _refuse_to_leave(self, members: list[str], port: int, why: str) -> None:
        if members:
            raise FailedPrecondition(
                f"Port {port} of the master {why}, but {' and '.join(members)} still expects the master there: run "
                f"`{self._stopping}`, then start again."
            )

    def stop(self, *, soft: bool, timeout_s: float) -> list[tuple[str, Identity]]:
        """Stop every process, workers first; return those that ran."""
        stopped = []
        for member in [*self.workers, *self.masters]:
            identity = self.process_of(member).stop(soft=soft, timeout_s=timeout_s)
            if identity is not None:
                stopped.append((member.name, identity))
        return stopped

    def write(self, overrides: Mapping[str, str] | None = None) -> None:
        """Write `cluster.json` and `conf/`; `overrides` are the properties to keep after a failed start."""
        make_folder(self.folder)
        with contextlib.suppress(PermissionError):  # a volume of another user, whose subfolders are closed anyway
            self.folder.chmod(0o700)  # it gets copies of the user's data
        kept = worth_keeping(self.overrides if overrides is None else overrides)
        content = {
            "version": FORMAT_VERSION,
            "members": [_without_job_port(member) for member in self.members],
            # Stored separately: the previous version starts this cluster, too, and refuses ports that it lacks.
            "job_ports": {master.name: master.ports[JOB] for master in self.masters if JOB in master.ports},
            "overrides": {key: value for key, value in kept.items() if value},  # an empty one has unset its property
            "formatted": self.formatted,
        }
        if self.share is not None:
            # Older versions find no "members", and so cannot start this host without its security.
            content |= {"version": SHARED_FORMAT_VERSION, "share": asdict(self.share), "own": content.pop("members")}
        if self.is_group:
            # Nor do they find "own": they would give each worker the quota of the whole host.
            content |= {"version": GROUP_FORMAT_VERSION, "grouped": content.pop("own" if self.share else "members")}
        # Written first: the next start can then create everything that is missing.
        durable.replace_file(self.folder / CLUSTER_FILE, f"{json.dumps(content, indent=2)}\n".encode(), mode=0o600)
        for folder in (self.conf, self.ufs, self.folder / "run"):
            make_folder(folder)
        lines = properties_file.write(each for each in self.client_properties().items() if each[1])
        header = f"# Written by `alluxio process start local`: any client finds the cluster of {self.folder} with it.\n"
        secure_files.write_file(self.conf / "alluxio-site.properties", (header + lines).encode())
        for name in ("masters", "workers"):
            (self.conf / name).write_text(f"{HOST}\n")


def secure_properties(folder: Path) -> dict[str, str]:
    """Return the properties that make the cluster of `folder` secure, with an authority of its own."""
    return secure_files.node_properties(folder / "conf/tls")


def create_or_start(
    folder: Path,
    masters: int | None,
    workers: int | None,
    overrides: Mapping[str, str],
    *,
    wait_s: float,
    report: Report,
    warn: Warn,
    is_group: bool = False,
) -> LocalCluster:
    """Create the cluster of `folder` if new, and start what does not run; when interrupted, leave nothing behind.

    masters, workers  None: one in a new cluster, as many as there are in an existing one
    overrides         properties of this start, kept if it succeeds
    wait_s            how long to wait for each process; 0 does not wait
    warn              gets the configuration of each kind of process
    is_group          several workers of a new cluster divide the sizes that are set

    Raises:  ConfigurationError: an invalid property or number of processes.  FailedPrecondition: the folder has other
             files, its journal is missing, or a backup would be ignored.  StartFailed.
    """
    with locked(folder) as folder_is_new:
        cluster = open_existing(folder)
        if cluster is not None:
            _check_unchanged(cluster, masters, workers)
            remembered = dict(cluster.overrides)
            ports = [dict(member.ports) for member in cluster.members]
            cluster.add_job_ports()
            cluster.overrides |= cluster.move_ports(overrides, report)
            _check_properties(cluster, warn, report)
            _check_same_security(cluster, remembered)
            _check_backup(cluster, overrides, report)
            if ports != [member.ports for member in cluster.members] or not cluster.formatted or cluster.is_shared:
                cluster.write(remembered)
            format_journals(cluster, remembered)
            outcomes = start_members(cluster, wait_s, report)
            if cluster.overrides != remembered:
                if any(outcome.ran_before for outcome in outcomes):
                    report(
                        "Properties given with -D apply to the processes started now; running ones get them when they "
                        "are restarted."
                    )
                # Only after a successful start: an invalid property must not break later starts.
                cluster.write()
            return cluster
        try:
            cluster = make(
                folder, 1 if masters is None else masters, 1 if workers is None else workers, overrides, report
            )
            cluster.is_group = is_group and len(cluster.workers) > 1
            _check_properties(cluster, warn, report)
        except BaseException:
            remove_lock(folder, whole=folder_is_new)
            raise
        try:
            _start_new(cluster, overrides, wait_s, report)
            cluster.write()
        except KeyboardInterrupt:
            # Keep the logs after a failure; remove everything after an interruption.
            remove_contents(folder, whole=folder_is_new)
            raise
    return cluster


def _start_new(cluster: LocalCluster, overrides: Mapping[str, str], wait_s: float, report: Report) -> None:
    """Write, format and start a new cluster; with other ports if another process has taken the chosen ones."""
    for tries_left in reversed(range(PORT_TRIES)):
        cluster.write({})
        format_journals(cluster, {})
        try:
            start_members(cluster, wait_s, report, is_new=True)
            return
        except StartFailed as failure:
            if not tries_left or not cluster.lost_ports():
                raise
            report(f"{failure} Choosing other ports.")
            # This also changes the addresses in the journal, which is still unused.
            cluster.stop(soft=False, timeout_s=STOP_TIMEOUT_S)
            cluster.choose_ports(overrides, report)
            cluster.formatted = False


def start_members(cluster: LocalCluster, wait_s: float, report: Report, *, is_new: bool = False) -> list[Outcome]:
    if cluster.has_own_authority:
        from pyalluxio.processes.setup import node_certificate

        node_certificate.provide_for_loopback(Path(cluster.overrides[KEY]).parent)
    if cluster.is_shared:
        from pyalluxio.processes.share import host_certificate

        host_certificate.renew_own(cluster.conf / "tls")
    with starting.undone_when_interrupted(report) as started:
        return cluster.start(started, wait_s, report, is_new=is_new)


def _check_unchanged(cluster: LocalCluster, masters: int | None, workers: int | None) -> None:
    for wanted, members, option in ((masters, cluster.masters, "--masters"), (workers, cluster.workers, "--workers")):
        if wanted is not None and wanted != len(members):
            raise ConfigurationError(
                f"{option} {wanted}: the cluster of {cluster.folder} was created with {len(members)}; leave {option} "
                "out, or create another one with another --dir."
            )


def _check_same_security(cluster: LocalCluster, remembered: Mapping[str, str]) -> None:
    """Refuse to call a cluster secure while members run that were started without secure mode."""
    if cluster.overrides.get(SECURE) == remembered.get(SECURE):
        return
    if any(cluster.process_of(member).running() for member in cluster.members):
        raise FailedPrecondition(
            f"Secure mode cannot change while the cluster runs: run `{cluster._stopping}`, then start again."
        )


def _check_properties(cluster: LocalCluster, warn: Warn, report: Report) -> None:
    """Pass the configurations of a cluster's processes to `warn`, as these will see them.

    Raises:  ConfigurationError: a process would not start with one.
    """
    for members in filter(None, (cluster.masters, cluster.workers)):
        properties = cluster.properties_of(members[0])
        # Without a folder `conf` the cluster is new: configurations elsewhere do not apply to it.
        folder = cluster.conf if cluster.conf.is_dir() else cluster.folder
        place = {} if folder == cluster.conf else {"alluxio.site.conf.dir": str(folder)}
        environ = {**os.environ, "ALLUXIO_CONF_DIR": str(folder)}
        configuration = conf.load(members[0].role, overrides={**properties, **place}, environ=environ)
        warn(configuration)
        validate.require_valid(configuration)
        if members[0].role == "master" and (missing := local_guards.why_missing("master", configuration)):
            report(f"Warning: {missing}")


def _check_backup(cluster: LocalCluster, overrides: Mapping[str, str], report: Report) -> None:
    """Refuse to start the masters of a cluster with a backup that they would ignore; see `backup_source.check`."""
    for member in cluster.masters if overrides.get(backup_source.SOURCE) else ():
        process = cluster.process_of(member)
        if process.running() is not None:
            report(f"{member.name}: {backup_source.warning(overrides)}")
        advice = "Restore it into another folder: `--dir DIR`."
        backup_source.check(cluster.configuration_of(member), process, overrides, advice)


def format_journals(cluster: LocalCluster, overrides: Mapping[str, str]) -> None:
    """Format unformatted journals, and record that in the cluster's folder, with `overrides`.

    Raises:  FailedPrecondition: the only journal of a formatted cluster is missing, and with it all file names.
    """
    # If one of several journals is missing, its master rejoins the quorum.
    if cluster.formatted and (len(cluster.masters) > 1 or cluster.is_shared):
        return
    for member in cluster.masters:
        process = cluster.process_of(member)
        if cluster.formatted and process.running():
            continue
        configuration = cluster.configuration_of(member)
        journal = configuration.text("alluxio.master.journal.folder")
        if not cluster.formatted:
            formatting.format_master(configuration, process)
        elif not formatting.is_formatted(journal):
            raise FailedPrecondition(
                f"The journal of {member.name} is missing from {journal}, and with it the names of all files: restore "
                f"it, or remove {cluster.folder} to start a cluster without files."
            )
    if not cluster.formatted:
        cluster.formatted = True
        cluster.write(overrides)


def defaults_of(role: str, conf: Configuration) -> dict[str, str]:
    """Return the `LOCAL_DEFAULTS` for an installation's own process: those that are not set, with no more memory."""
    found = {key: value for key, value in LOCAL_DEFAULTS[role].items() if not conf.is_set_by_user(key)}
    size = "alluxio.worker.ramdisk.size"
    if size in found and conf.size_bytes(size) <= parse_size_bytes(found[size]):
        del found[size]
    return found


def open_existing(folder: Path) -> LocalCluster | None:
    """Return the cluster of `folder`, or None when there is none.

    Raises:  ConfigurationError: its `cluster.json` cannot be read.  StartFailed: the folder is closed to this user.
    """
    path = folder / CLUSTER_FILE
    try:
        if not path.exists():
            return None
    except PermissionError as error:
        raise _no_place(folder, error) from None
    try:
        content = json.loads(path.read_text())
        share = Share(**content["share"]) if "share" in content else None
        is_group = "grouped" in content
        listed = content["grouped" if is_group else "own" if share else "members"]
        members = [Member(**member, host=share.host if share else HOST) for member in listed]
        job_ports = dict(content.get("job_ports", {}))
        for member in members:
            if member.name in job_ports:
                member.ports[JOB] = int(job_ports[member.name])
        # Clusters without this entry are from older versions, and count as formatted.
        formatted = bool(content.get("formatted", True))
        return LocalCluster(folder, members, dict(content["overrides"]), formatted, share, is_group)
    except (OSError, ValueError, KeyError, TypeError) as error:
        raise ConfigurationError(f"{path} cannot be read ({error}): restore it, or start in another folder.") from error


def of_configuration(conf: Path) -> LocalCluster | None:
    """Return the cluster whose folder `conf/` this is, or None; raises as `open_existing`."""
    return open_existing(conf.parent) if conf.name == "conf" else None


def make(folder: Path, masters: int, workers: int, overrides: Mapping[str, str], report: Report) -> LocalCluster:
    """Return a new cluster for `folder`; nothing is written yet.

    report  gets the reason if a port is not the default one, and a warning about a useless even number of masters

    Raises:  ConfigurationError: an invalid number of processes.  FailedPrecondition: the folder has other files.
    """
    if not 1 <= masters <= MASTERS_MAX:
        raise ConfigurationError(
            f"--masters {masters}: a local cluster has between 1 and {MASTERS_MAX} masters; 3 survive the loss of "
            "one, 5 the loss of two."
        )
    if not 1 <= workers <= 64:
        raise ConfigurationError(f"--workers {workers}: a local cluster has between 1 and 64 workers.")
    if folder.is_dir() and any(child.name not in LEFTOVERS for child in folder.iterdir()):
        raise FailedPrecondition(
            f"{folder} contains other files but no cluster: name a new or an empty folder with --dir."
        )
    if masters % 2 == 0:
        report(
            f"{masters} masters survive the loss of {masters // 2 - 1}, as {masters - 1} would: choose an odd number."
        )
    asked, rest = split_ports(overrides)
    cluster = LocalCluster(folder, _members(masters, workers, overrides, report), rest)
    cluster.add_job_ports(asked)
    return cluster


def _without_job_port(member: Member) -> dict[str, Any]:
    ports = {name: port for name, port in member.ports.items() if name != JOB}
    return {"name": member.name, "role": member.role, "ports": ports}


def _members(masters: int, workers: int, overrides: Mapping[str, str], report: Report) -> list[Member]:
    """Return the members of a new cluster, each with its own ports: requested, default or the next free ones.

    Raises:  ConfigurationError: an invalid port.
    """
    asked, _ = split_ports(overrides)
    taken: set[int] = set()
    members = []
    for role, count in (("master", masters), ("worker", workers)):
        for number in range(1, count + 1):
            name = f"{role}{number}"
            ports: dict[str, int] = {}
            for port_name, standard in STANDARD_PORTS[role].items():
                wanted = asked.get((role, port_name), standard)
                if port_name == "journal" and wanted == standard:
                    # A single master does not listen there, so this port moves along with the RPC port. Otherwise all
                    # clusters of a host would have the same port, which must distinguish several masters on a host.
                    wanted = max(standard, standard + ports["rpc"] - STANDARD_PORTS[role]["rpc"])
                ports[port_name] = port = _free_port(wanted, taken)
                taken.add(port)
                if port != wanted and number == 1:
                    report(f"{name}: port {wanted} ({port_name}) is in use by {proc.holder_of(wanted)}; using {port}")
            members.append(Member(name, role, ports))
    return members


def worth_keeping(overrides: Mapping[str, str]) -> dict[str, str]:
    """Return properties without mistyped ones, of which every later start would warn. Variables are not mistyped."""
    values = " ".join(overrides.values())
    return {key: value for key, value in overrides.items() if not is_mistyped(key) or f"${{{key}}}" in values}


def split_ports(overrides: Mapping[str, str]) -> tuple[dict[tuple[str, str], int], dict[str, str]]:
    """Return the ports that properties set, by role and name, and the other properties.

    Raises:  ConfigurationError: an invalid port.
    """
    asked: dict[tuple[str, str], int] = {}
    rest = dict(overrides)
    for role, keys in PORT_KEYS.items():
        for name, key in keys.items():
            value = rest.pop(key, None)
            if value is None:
                continue
            if not value.isdecimal() or not 1 <= int(value) <= PORT_MAX:
                raise ConfigurationError(f"-D{key}={value} is not valid: write a port between 1 and {PORT_MAX}.")
            asked[role, name] = int(value)
    return asked, rest


def _free_port(standard: int, taken: set[int]) -> int:
    for port in range(standard, PORT_MAX + 1):
        # The standard ports of one role are not given to another name while they are free.
        reserved = port != standard and any(port in ports.values() for ports in STANDARD_PORTS.values())
        try:
            if port not in taken and not reserved and proc.is_free(HOST, port):
                return port
        except PermissionError as error:
            raise StartFailed(f"This user may not open port {port}: choose one from 1024 on.") from error
    raise StartFailed(f"No port above {standard} is free on {HOST}.")


@contextlib.contextmanager
def locked(folder: Path) -> Iterator[bool]:
    """Keep two starters of one folder apart, the second one waits; yields whether the folder was made just now."""
    path = folder / LOCK
    while True:
        try:
            is_new = not folder.is_dir()
            make_folder(folder)
            file = path.open("a")
        except PermissionError as error:
            raise _no_place(folder, error) from None
        except StartFailed as error:
            if isinstance(error.__cause__, OSError):
                raise _no_place(folder, error.__cause__) from None
            raise
        with file:
            fcntl.flock(file, fcntl.LOCK_EX)
            # The one we waited for may have been interrupted, and has then removed the folder, this file included.
            if path.exists() and path.stat().st_ino == os.fstat(file.fileno()).st_ino:
                yield is_new
                return


def _no_place(folder: Path, error: OSError) -> StartFailed:
    return StartFailed(
        f"{folder} cannot be used for a cluster ({error.strerror}): name a folder that this user can write to with "
        "--dir."
    )


def remove_lock(folder: Path, *, whole: bool) -> None:
    """Undo `locked` for a folder in which no cluster was created."""
    (folder / LOCK).unlink(missing_ok=True)
    if whole:
        folder.rmdir()


def remove_contents(folder: Path, *, whole: bool) -> None:
    """Undo `write` and delete the files of members: used when creating a new cluster was interrupted."""
    for child in list(folder.iterdir()):
        if child.is_dir() and not child.is_symlink():
            shutil.rmtree(child)
        else:
            child.unlink()
    if whole:
        folder.rmdir()
