"""`init validate`: find what would keep a cluster from running, each with its fix; changes nothing."""

from __future__ import annotations

import time
from collections.abc import Iterable, Sequence
from dataclasses import asdict
from typing import TYPE_CHECKING

import click

from pyalluxio.cli.cluster import cluster_folder
from pyalluxio.cli.forms import TEXT, form_options, show
from pyalluxio.cli.invocation import Invocation
from pyalluxio.cli.lazy import HELP_NAMES
from pyalluxio.errors import AlluxioError, InvalidArgument
from pyalluxio.processes.meant import is_put_away

if TYPE_CHECKING:
    from pyalluxio.processes.hosts.host_files import Host
    from pyalluxio.processes.up.host_cache import HostCache
    from pyalluxio.processes.validation.all_hosts import HostReport
    from pyalluxio.processes.validation.plan import Finding

TARGETS = ("all", "masters", "workers", "local", "master", "worker", "list")


@click.command("validate", context_settings=HELP_NAMES)
@click.option("--type", "kind", type=click.Choice(["conf", "env"]), help="Only the properties here, or only the hosts.")
@form_options()
@click.argument("target", type=click.Choice(TARGETS), default="all", metavar="[TARGET]")
@click.argument("check", required=False, metavar="[CHECK]")
@click.pass_obj
def validate(invocation: Invocation, kind: str | None, form: str, target: str, check: str | None) -> int:
    """Find what would keep the cluster from running, before it is started. Exit code 1: something is wrong.

    Checks all hosts of conf/masters and conf/workers: properties, names, ssh from every master, ports in both
    directions, folders and their free space, clocks, and whether every host can use the root under storage. TARGET is
    all, masters or workers, or on this host local, master or worker; list shows the checks, and CHECK selects one of
    them.

    \b
    Examples:
      alluxio init validate
      alluxio init validate --type conf
      alluxio init validate workers storage
    """
    from pyalluxio.processes.validation.plan import CHECKS

    if target == "list":
        show(form, CHECKS, lambda: [f"{name:<14} {summary}" for name, summary in CHECKS.items()])
        return 0
    if (cache := invocation.meant().cache) is not None and not is_put_away(cache):
        return _cache(invocation, cache, kind, form)
    cluster_folder.require_by_hand(
        invocation, "is checked by `alluxio up`", "is checked when it is started", prepares=True
    )
    if kind == "conf":
        return _configuration(invocation, form)
    checks = [name for name in CHECKS if name.startswith(check or "") and (kind is None or name != "configuration")]
    if not checks:
        raise InvalidArgument(f'Unknown check "{check}"; choose from {", ".join(CHECKS)}.')
    return _hosts(invocation, target, checks, form)


def _cache(invocation: Invocation, cache: HostCache, kind: str | None, form: str) -> int:
    """Check the cache of `up`, which has been started: its hosts can report on themselves."""
    from pyalluxio.cli.main import run_words
    from pyalluxio.conf import load
    from pyalluxio.conf.validate import problems

    if kind != "conf":
        click.echo(f"The cache of `up` in {cache.folder} is checked by `alluxio status`:", err=True)
        return run_words(["status", "--dir", str(cache.folder), "--format", form], invocation)
    errors: list[str] = []
    for process in cache.processes():
        conf = load(process.role, process.overrides | invocation.overrides, process.environ, check=False)
        invocation.warn(conf)
        errors += [str(problem) for problem in problems(conf) if problem.is_error]
    return _verdict(errors, form)


def _configuration(invocation: Invocation, form: str) -> int:
    from pyalluxio.conf.validate import problems
    from pyalluxio.processes.validation.root_address import require_served
    from pyalluxio.wire.auth.tls import Tls

    errors: list[str] = []
    try:
        for role in ("master", "worker"):
            conf = invocation.unchecked_configuration(role)
            invocation.warn(conf)
            errors += [str(problem) for problem in problems(conf) if problem.is_error]
        if not errors:
            require_served(invocation.configuration("master"))
            Tls.of(invocation.configuration())
    except AlluxioError as error:
        errors.append(str(error))
    return _verdict(errors, form)


def _verdict(errors: list[str], form: str) -> int:
    errors = list(dict.fromkeys(errors))
    is_valid = not errors
    if form != TEXT:
        # Warnings are on standard error.
        show(form, {"isValid": is_valid, "errors": errors}, list)
        return 0 if is_valid else 1
    for text in errors:
        click.echo(text, err=True)
    click.echo("Configuration is valid." if is_valid else "Configuration is invalid.", err=not is_valid)
    return 0 if is_valid else 1


def _hosts(invocation: Invocation, target: str, checks: Sequence[str], form: str) -> int:
    from pyalluxio.processes.hosts.many_hosts import ManyHosts
    from pyalluxio.processes.validation.all_hosts import examine

    conf = invocation.configuration("master")
    hosts = _hosts_of(invocation, target)
    if form == TEXT:
        click.echo(f"Checking {', '.join(host.name for host in hosts)} ...", err=True)
    reports = examine(conf, ManyHosts.of(conf, invocation.overrides), hosts, checks)
    show(form, [_as_data(report) for report in reports], lambda: lines_of(reports))
    return int(any(finding.is_error for report in reports for finding in report.findings))


def _hosts_of(invocation: Invocation, target: str) -> dict[Host, tuple[str, ...]]:
    """Return the hosts of a target with their roles; this host comes with all roles if no list has it."""
    from pyalluxio.processes.hosts import host_files

    conf = invocation.configuration("master")
    groups = {role: host_files.read(conf, f"{role}s") for role in ("master", "worker")}
    wanted = [role for role in groups if target in ("all", "local", role, f"{role}s")]
    found: dict[Host, tuple[str, ...]] = {}
    for host in host_files.union(*(groups[role] for role in wanted)):
        names = {host.name.lower()}
        roles = tuple(
            role
            for role in wanted
            if any(each.name.lower() in names or (each.is_local and host.is_local) for each in groups[role])
        )
        found[host] = roles
    if target in ("local", "master", "worker"):
        found = {host: roles for host, roles in found.items() if host.is_local}
        return found or {host_files.Host("localhost", is_local=True): tuple(wanted)}
    return found


def lines_of(reports: Iterable[HostReport]) -> list[str]:
    """Return the findings with their hosts; a finding of several hosts is listed once."""
    reports = list(reports)
    places: dict[Finding, list[str]] = {}
    for report in reports:
        for finding in report.findings:
            places.setdefault(finding, []).append(report.host.name)
    lines = []
    for finding, names in sorted(places.items(), key=lambda item: not item[0].is_error):
        mark = "[FAILED]" if finding.is_error else "[WARNING]"
        lines.append(f"{mark} {', '.join(names)} ({finding.check}): {finding.text}")
    errors = sum(finding.is_error for finding in places)
    fine = [report.host.name for report in reports if not any(finding.is_error for finding in report.findings)]
    lines += [f"[ OK ] {name}" for name in fine]
    if errors:
        lines.append(f"{errors} {'problem' if errors == 1 else 'problems'} to fix.")
    return lines


def _as_data(report: HostReport) -> dict[str, object]:
    findings = [asdict(finding) for finding in report.findings]
    return {"host": report.host.name, "roles": report.roles, "findings": findings}


@click.command("validate-host", hidden=True, context_settings=HELP_NAMES)
@click.argument("plan")
@click.pass_obj
def validate_host(invocation: Invocation, plan: str) -> None:
    """Check this host on behalf of another one: print the findings as JSON."""
    from pyalluxio.processes.validation import this_host
    from pyalluxio.processes.validation.plan import Plan, answer

    findings = this_host.examine(invocation.unchecked_configuration, Plan.of(plan))
    click.echo(answer(findings, time.time_ns() // 1_000_000))
