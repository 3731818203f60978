"""All checks of one host, as its plan asks for them."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterator
from typing import TYPE_CHECKING

from pyalluxio.conf import validate
from pyalluxio.conf.addresses import (
    JOURNAL_ADDRESSES,
    JOURNAL_PORT,
    journal_addresses,
    master_rpc_addresses,
    own_journal_address,
    split,
)
from pyalluxio.conf.masked import masked
from pyalluxio.errors import AlluxioError, ConfigurationError
from pyalluxio.processes import blocks_after_logout
from pyalluxio.processes.hosts import host_files
from pyalluxio.processes.hosts.host_files import Host
from pyalluxio.processes.hosts.many_hosts import Job, ManyHosts, Result
from pyalluxio.processes.installation import job_port_of, ports_of, process_of
from pyalluxio.processes.local import proc
from pyalluxio.processes.local.starting import Port
from pyalluxio.processes.local.worker_shares import SIZE_MAX
from pyalluxio.processes.setup import group_layout
from pyalluxio.processes.validation import folders, names, startable
from pyalluxio.processes.validation.plan import CHECKS, Finding, Plan
from pyalluxio.processes.validation.ports import Listener, Target, unreachable
from pyalluxio.processes.validation.storage import StorageCheck
from pyalluxio.runtime.forks import cached_property

if TYPE_CHECKING:
    from pyalluxio.conf import Configuration

# All hosts begin within a second or two of each other.
MEET_S = 8.0
SSH_TIMEOUT_S = 20.0
VALIDATION_ENABLED = "alluxio.conf.validation.enabled"


def examine(configuration: Callable[[str], Configuration], plan: Plan) -> list[Finding]:
    """Return the findings of this host, in the order of `CHECKS`.

    configuration  returns that of a role, including invalid values; its errors are findings
    """
    found: list[Finding] = []
    confs: dict[str, Configuration] = {}
    for role in plan.roles:
        try:
            conf = configuration(role)
            invalid = validate.values_that_do_not_parse(conf) if conf.boolean(VALIDATION_ENABLED) else []
        except AlluxioError as error:
            found.append(Finding("configuration", str(error)))
            continue
        if invalid:
            # The other checks would fail on the same values.
            found += [Finding("configuration", masked(str(problem))) for problem in invalid]
        else:
            confs[role] = conf
    if confs:
        found += _Examination(confs, plan).findings()
    order = list(CHECKS)
    return sorted(dict.fromkeys(found), key=lambda finding: order.index(finding.check))


class _Examination:
    """The checks of this host; each uses the results of earlier ones to avoid duplicate findings."""

    def __init__(self, confs: dict[str, Configuration], plan: Plan) -> None:
        self._confs = confs
        self._plan = plan
        self._machine = next(iter(confs.values())).machine
        self._port_warnings: list[str] = []

    def findings(self) -> Iterator[Finding]:
        # First of all, since it makes a process; and then the ports, where others wait.
        conf, is_alone = next(iter(self._confs.values())), not (self._plan.others or self._plan.absent)
        storage = StorageCheck(conf, self._plan.mark, is_alone=is_alone) if "storage" in self._plan.checks else None
        checks: dict[str, Callable[[], Iterator[str]]] = {
            "ports": self._ports,
            "names": self._names,
            "ssh": self._ssh,
            "folders": lambda: folders.findings(self._confs),
        }
        for name, check in checks.items():
            if name in self._plan.checks:
                try:
                    for text in check():
                        yield Finding(name, text)
                except AlluxioError as error:
                    yield Finding(name, str(error))
        worker = self._confs.get("worker") if "folders" in self._plan.checks else None
        if worker is not None and (text := blocks_after_logout.warning(worker)):
            yield Finding("folders", text, is_error=False)
        if "configuration" in self._plan.checks:
            yield from self._configuration()
        if "ports" in self._plan.checks and (text := self._job_port()):
            yield Finding("ports", text, is_error=False)
        yield from (Finding("ports", text, is_error=False) for text in self._port_warnings)
        if storage is not None and (text := storage.finding()):
            yield Finding("storage", text)

    def _configuration(self) -> Iterator[Finding]:
        for role, conf in self._confs.items():
            for problem in startable.problems(role, conf):
                yield Finding("configuration", masked(str(problem)), problem.is_error)

    @cached_property
    def _known(self) -> dict[str, frozenset[str]]:
        """The addresses of all hosts; none for unknown names."""
        masters = [address for conf in self._confs.values() for address in master_rpc_addresses(conf)]
        masters += [address for conf in self._confs.values() for address in journal_addresses(conf)]
        return names.look_up({member.name for member in self._plan.others} | {split(each)[0] for each in masters})

    def _names(self) -> Iterator[str]:
        return names.findings(self._known, [member.name for member in self._plan.others])

    def _ssh(self) -> Iterator[str]:
        """Masters start and stop processes everywhere."""
        if "master" not in self._confs:
            return
        known = [Host(member.name) for member in self._plan.others if self._known[member.name]]
        hosts = [host for host in host_files.located(known, self._machine) if not host.is_local]
        results = ManyHosts.of(self._confs["master"], {}).run([Job(host, ("true",)) for host in hosts], SSH_TIMEOUT_S)
        causes: dict[str, list[Result]] = {}
        for result in results:
            if result.problem:
                causes.setdefault(result.problem.replace(result.job.host.name, "HOST"), []).append(result)
        for same in causes.values():
            where = ", ".join(result.job.host.name for result in same)
            each = "" if len(same) == 1 else " The same applies to each of them."
            yield f"This master cannot reach {where} by ssh: {same[0].problem}{each}"

    def _job_port(self) -> str:
        """Return why this host's master cannot open its job port; it also serves without it."""
        conf = self._confs.get("master")
        port = None if conf is None else job_port_of(conf)
        if conf is None or port is None:
            return ""
        running = process_of("master", conf, {}).running()
        if running is not None and proc.listens(running.pid, port.number):
            return ""
        try:
            if proc.is_free(port.host, port.number):
                return ""
            why = f"it is in use by {proc.holder_of(port.number)}"
        except OSError as error:
            why = f"{port.host}: {error.strerror}"
        return (
            f"Official shells cannot use the job service of this master on port {port.number} ({port.key}): {why}. If "
            f"you need them, set {port.key} to a free port on all hosts."
        )

    def _ports(self) -> Iterator[str]:
        listeners: list[Listener] = []
        targets: dict[tuple[str, int], Target] = {}
        for role, conf in self._confs.items():
            running = process_of(role, conf, {}).running()
            for port, callers in _listened(role, conf, self._plan):
                if running is not None and proc.listens(running.pid, port.number):
                    continue
                try:
                    is_free = proc.is_free(port.host, port.number)
                except OSError as error:
                    yield (
                        f"This user cannot listen on {port.host}:{port.number} ({port.key}): {error.strerror}. Set "
                        "another address or port."
                    )
                    continue
                if not is_free:
                    yield (
                        f"Port {port.number} ({port.key}) is in use by {proc.holder_of(port.number)}: stop that "
                        f"process, or set {port.key} to a free port on all hosts."
                    )
                    continue
                further_ports = self._further_ports(conf) if port.key == group_layout.RPC_PORT else ()
                if callers:
                    listeners.append(Listener(port.host, port.number, callers, further_ports))
            targets |= {(target.host, target.port): target for target in _targets(role, conf, self._plan)}
        if not listeners and not targets:
            return
        reasons = asyncio.run(unreachable(self._plan.own, listeners, list(targets.values()), MEET_S))
        for host in dict.fromkeys(target.host for target in reasons if target.is_further):
            closed = [target.port for target in reasons if target.is_further and target.host == host]
            self._port_warnings.append(
                f"{host} is large enough for several workers, but its port {', '.join(map(str, closed))} cannot be "
                f"reached from here. Open the ports up to {max(closed) + 1} in the firewalls between all hosts, or set "
                f"{SIZE_MAX}=1 before its first start."
            )
        for target, reason in reasons.items():
            if not target.is_further and self._known.get(target.host, True):
                yield (
                    f"{target.host}:{target.port} ({target.key}) cannot be reached from here: {reason}. Open this port "
                    "in the firewalls between all hosts."
                )

    def _further_ports(self, conf: Configuration) -> tuple[int, ...]:
        """Return the RPC ports of the further workers that this host will run; none if any of their ports is taken."""
        try:
            contents = [group_layout.examine(each) for each in group_layout.directories(conf)]
            size = group_layout.kept_size(contents) or group_layout.fitting_size(conf, contents)
        except ConfigurationError:  # the check of the configuration reports it
            return ()
        ports = [group_layout.ports_of(conf, number) for number in range(2, size + 1)]
        bind_host = conf.text("alluxio.worker.bind.host")
        taken = next((port for pair in ports for port in pair if not proc.is_free(bind_host, port)), None)
        if taken is None:
            return tuple(rpc_port for rpc_port, _ in ports)
        self._port_warnings.append(
            f"The {size} workers of this large host need the ports up to {ports[-1][1]}, but {taken} is in use by "
            f"{proc.holder_of(taken)}: stop that process, or set {SIZE_MAX}=1 before the first start."
        )
        return ()


def _listened(role: str, conf: Configuration, plan: Plan) -> Iterator[tuple[Port, frozenset[int]]]:
    """Yield each port of a role with the numbers of the hosts that have to reach it; pages are for people."""
    rpc, web = ports_of(role, conf)
    yield rpc, plan.numbers_of_others()
    yield web, frozenset()
    if role == "master" and len(journal_addresses(conf)) > 1:
        _, port = split(own_journal_address(conf))
        yield Port(rpc.host, port, JOURNAL_PORT), plan.numbers_of_others("master")


def _targets(role: str, conf: Configuration, plan: Plan) -> Iterator[Target]:
    """Yield the ports of other hosts that a process of this role calls, by the addresses that it would take."""
    wanted = [(*split(address), "alluxio.master.rpc.port") for address in master_rpc_addresses(conf)]
    if role == "master":
        wanted += [(*split(address), JOURNAL_ADDRESSES) for address in journal_addresses(conf)]
    port = conf.integer("alluxio.worker.rpc.port")
    # The file of the hosts may have IPv6 addresses, which only ssh needs.
    wanted += [(member.name, port, "alluxio.worker.rpc.port") for member in plan.others if "worker" in member.roles]
    if not plan.others:
        return
    for host, number, key in wanted:
        if host not in plan.absent and not conf.machine.is_itself(host):
            yield Target(host, number, key)
