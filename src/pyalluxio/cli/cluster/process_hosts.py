"""`process start|stop|status` for the hosts of `conf/masters` and `conf/workers`."""

from __future__ import annotations

import json
from collections.abc import Iterable, Sequence
from pathlib import Path

import click

from pyalluxio.cli.cluster import host_table
from pyalluxio.cli.ignored_options import warn
from pyalluxio.cli.invocation import Invocation
from pyalluxio.errors import AlluxioError
from pyalluxio.processes import security_warnings
from pyalluxio.processes.hosts import host_files
from pyalluxio.processes.hosts.host_files import Host
from pyalluxio.processes.hosts.many_hosts import Job, ManyHosts, Result

# For each target the role of its processes, and the file that lists their hosts. Masters start first and stop last.
STEPS = {
    "masters": (("master", "masters"),),
    "workers": (("worker", "workers"),),
    "all": (("master", "masters"), ("worker", "workers")),
}
# The first call on a host may have to create its Python environment, which downloads about 150 MB. This does not delay
# the detection of a dead host.
SLACK_S = 300.0
STATUS_TIMEOUT_S = 60.0
ALREADY_RUNNING = "process is already running"  # in the output of `process start` on a host


class HostsFailed(AlluxioError):
    """Something failed on at least one host; the text has a line for each, with the fix where it is known."""


def start(invocation: Invocation, target: str, at_once: bool, timeout_s: float) -> None:
    """Start the processes of `target` on their hosts, all of one role at once.

    Workers are started when a majority of the masters serves: without a leader they could only wait.

    Raises:  HostsFailed: a process does not serve.
    """
    # The other hosts usually have the same files; the output of each is in the log of this call.
    invocation.warn(invocation.configuration())
    there = ManyHosts.of(invocation.configuration(), invocation.overrides)
    words = ("--async",) if at_once else ("--timeout", f"{timeout_s:g}")
    failed: list[Result] = []
    hosts_by_role = hosts_of(invocation, target)
    for role, hosts in hosts_by_role:
        if role == "master":
            warn_of_unlisted(invocation, hosts)
        jobs = [there.alluxio(host, "process", "start", role, *words, name=role) for host in hosts]
        results = run(there, jobs, timeout_s + SLACK_S)
        failed += failures(results)
        for result in results:
            if invocation.given and any(ALREADY_RUNNING in line for line in result.lines):
                warn(f"-D has no effect on the running {role} of {result.job.host}: use `process restart`.")
        served = len(results) - len(failed)
        if role == "master" and target == "all" and served <= len(hosts) // 2:
            raise hosts_failed(
                invocation, failed, there, f"The workers were not started: {served} of {len(hosts)} masters serve."
            )
    if failed:
        raise hosts_failed(invocation, failed, there)
    first_role = hosts_by_role[0][0]
    for warning in security_warnings.at_start(first_role, invocation.configuration(first_role)):
        report(f"Warning: {warning}")
    report(f"[ OK ] Started {target}" + (" without checking their health (--async)" if at_once else ""))


def stop(invocation: Invocation, target: str, soft: bool, timeout_s: float) -> None:
    """Stop the processes of `target` on their hosts: workers, then standbys, then the leader.

    Raises:  HostsFailed: a process may still run.
    """
    there = ManyHosts.of(invocation.configuration(), invocation.overrides)
    words = ("--timeout", f"{timeout_s:g}", *(["--soft"] if soft else []))
    failed: list[Result] = []
    for role, hosts in reversed(hosts_of(invocation, target)):
        for group in leader_last(there, hosts) if role == "master" else (hosts,):
            jobs = [there.alluxio(host, "process", "stop", role, *words, name=role) for host in group]
            failed += failures(run(there, jobs, timeout_s + SLACK_S))
    if failed:
        raise hosts_failed(invocation, failed, there)
    report(f"[ OK ] Stopped {target}")


def require_startable(invocation: Invocation, target: str) -> None:
    """Check on each host whether its process could start again. Unreachable hosts are left to the next step.

    Raises:  HostsFailed: one could not.
    """
    there = ManyHosts.of(invocation.configuration(), invocation.overrides)
    jobs = [
        there.alluxio(host, "process", "check", role, name=role)
        for role, hosts in hosts_of(invocation, target)
        for host in hosts
    ]
    failed = [result for result in there.run(jobs, STATUS_TIMEOUT_S) if result.exit_code == 1]
    if failed:
        raise hosts_failed(invocation, failed, there, "Nothing was stopped.")


def status(invocation: Invocation, target: str) -> list[dict[str, object]]:
    """Return the rows of `process status` of all hosts; the health of an unreachable host is the reason."""
    there = ManyHosts.of(invocation.configuration(), invocation.overrides)
    jobs = [
        there.alluxio(host, "process", "status", role, "--json", name=role)
        for role, hosts in hosts_of(invocation, target)
        for host in hosts
    ]
    return [row_of(result) for result in there.run(jobs, STATUS_TIMEOUT_S)]


def row_of(result: Result) -> dict[str, object]:
    """Return the status that a host reports for its process."""
    row: dict[str, object] = {"host": result.job.host.name, "process": result.job.name, "pid": None, "since": None}
    try:
        # Exit code 1 is an answer, too: something is not healthy.
        (status_row,) = json.loads(result.output)
        return {**row, **status_row}
    except ValueError:
        return {**row, "health": f"unknown: {result.problem}"}


def hosts_of(invocation: Invocation, target: str) -> list[tuple[str, Sequence[Host]]]:
    """Return each role of a target with its hosts, in the order of starting. ConfigurationError: a wrong host file.

    `all` may be masters only, if the workers are elsewhere or not installed yet. As in 2.9, `proxies` are on all hosts.
    """
    conf = invocation.configuration()
    if target == "proxies":
        both = [*host_files.read(conf, "masters"), *host_files.read(conf, "workers", may_be_empty=True)]
        return [("proxy", list({host.name: host for host in both}.values()))]
    return [
        (role, host_files.read(conf, group, may_be_empty=target == "all" and role == "worker"))
        for role, group in STEPS[target]
    ]


def warn_of_unlisted(invocation: Invocation, masters: Sequence[Host]) -> None:
    """Print which masters are skipped because `conf/masters` does not list them, as in a new installation."""
    missing = host_files.unlisted_masters(invocation.configuration(), masters)
    if missing:
        report(
            f"Warning: {Path(invocation.configuration().text('alluxio.conf.dir')) / 'masters'} does not list "
            f"{', '.join(missing)}, which alluxio.master.embedded.journal.addresses names: nothing is done there."
        )


def leader_last(there: ManyHosts, hosts: Sequence[Host]) -> Iterable[Sequence[Host]]:
    """Return the hosts in two groups: those whose master does not lead, then the one that does.

    If the leader stopped first, it would hand over to a master that is about to stop as well, and so on.
    """
    if len(hosts) == 1:
        return (hosts,)
    rows = rows_of(there, hosts, "master")
    leading = [host for host, row in zip(hosts, rows, strict=True) if row.get("role") == "LEADER"]
    return ([host for host in hosts if host not in leading], leading)


def rows_of(there: ManyHosts, hosts: Sequence[Host], role: str) -> list[dict[str, object]]:
    """Return the output of `process status` for the master or worker on each host."""
    jobs = [there.alluxio(host, "process", "status", role, "--json", name=role) for host in hosts]
    return [row_of(result) for result in there.run(jobs, STATUS_TIMEOUT_S)]


def run(there: ManyHosts, jobs: Sequence[Job], timeout_s: float) -> list[Result]:
    """Run the jobs and show their progress."""
    if not jobs:
        return []
    try:
        with host_table.shown(jobs) as watcher:
            return there.run(jobs, timeout_s, watcher)
    except KeyboardInterrupt:
        if any(not job.host.is_local for job in jobs):
            report("Other hosts may still complete what they have begun; `process status all` shows their state.")
        raise


def failures(results: Iterable[Result]) -> list[Result]:
    return [result for result in results if result.problem]


def hosts_failed(invocation: Invocation, failed: Sequence[Result], there: ManyHosts, more: str = "") -> HostsFailed:
    """Return the error that lists the problem and the log of each host."""
    logs = Path(invocation.configuration().text("alluxio.logs.dir"))
    lines = ["At least one error encountered:"]
    for result in failed:
        job = result.job
        lines.append(f"  {job.host} ({job.name}): {result.problem}")
        # The process did not start to serve; its own log has the details.
        if result.exit_code == 1 and "start" in job.words:
            lines.append(f"      its log: {job.host}:{logs / job.name}.log")
    if more:
        lines.append(more)
    lines.append(f"The full output of the hosts is in {there.log}.")
    return HostsFailed("\n".join(lines))


def report(text: str) -> None:
    click.echo(text, err=True)
