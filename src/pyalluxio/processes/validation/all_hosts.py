"""Runs the checks on every host of a cluster at once, and compares the results."""

from __future__ import annotations

import time
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from pyalluxio import __version__
from pyalluxio.processes.hosts.host_files import Host
from pyalluxio.processes.hosts.many_hosts import Job, ManyHosts, Result, Watcher
from pyalluxio.processes.validation import storage
from pyalluxio.processes.validation.plan import Finding, Member, Plan, answered

if TYPE_CHECKING:
    from pyalluxio.conf import Configuration

# The first call on a host may have to create its Python environment.
FIRST_TIMEOUT_S = 300.0
TIMEOUT_S = 60.0
# Times of files and of expiry come from the clocks of several hosts. The delay of an answer is less than a second.
SKEW_MAX_MS = 5_000


@dataclass(slots=True)
class HostReport:
    """The findings of one host."""

    host: Host
    roles: tuple[str, ...]
    findings: list[Finding] = field(default_factory=list)


class Receipts(Watcher):
    """Notes when each answer came."""

    def __init__(self) -> None:
        self.at_ms: dict[int, int] = {}

    def ended(self, result: Result) -> None:
        self.at_ms[id(result.job)] = time.time_ns() // 1_000_000


def examine(
    conf: Configuration, there: ManyHosts, hosts: Mapping[Host, tuple[str, ...]], checks: Sequence[str]
) -> list[HostReport]:
    """Return a report for each host; `hosts` has the roles of each."""
    reports = [HostReport(host, roles) for host, roles in hosts.items()]
    present = _reached(there, reports)
    mark = storage.new_mark() if "storage" in checks and len(present) > 1 else ""
    has_mark = bool(mark) and storage.put_mark(conf, mark)
    try:
        members = tuple(Member(report.host.name, report.roles) for report in present)
        absent = tuple(report.host.name for report in reports if report not in present)
        receipts = Receipts()
        jobs: list[Job] = []
        for number, report in enumerate(present):
            plan = Plan(number, members, absent, mark if has_mark else "", tuple(checks))
            jobs.append(there.alluxio(report.host, "init", "validate-host", plan.text(), name="validate"))
        skews_ms = {}
        for report, result in zip(present, there.run(jobs, TIMEOUT_S, receipts), strict=True):
            skew_ms = _take(report, result, receipts)
            if skew_ms is not None:
                skews_ms[report.host.name] = skew_ms
    finally:
        if has_mark:
            storage.remove_mark(conf, mark)
    if "clock" in checks:
        for report in present:
            report.findings += clock_findings(report.host.name, skews_ms)
    return reports


def _reached(there: ManyHosts, reports: Sequence[HostReport]) -> list[HostReport]:
    """Return the reports of the hosts that have this program in this version; other hosts get a finding."""
    jobs = [there.alluxio(report.host, "info", "version", name="version") for report in reports]
    present = []
    for report, result in zip(reports, there.run(jobs, FIRST_TIMEOUT_S), strict=True):
        version = result.output.strip()
        if result.problem:
            report.findings.append(Finding("ssh", result.problem))
        elif version != __version__:
            report.findings.append(
                Finding(
                    "configuration",
                    f"It has version {version}, and this host has {__version__}: install the same version.",
                )
            )
        else:
            present.append(report)
    return present


def _take(report: HostReport, result: Result, receipts: Receipts) -> int | None:
    """Add the answer of a host to its report; return how far its clock is ahead of this host's, in ms."""
    try:
        findings, now_ms = answered(result.output)
    except ValueError:
        report.findings.append(Finding("configuration", result.problem or "Its answer is not valid."))
        return None
    report.findings += findings
    return now_ms - receipts.at_ms[id(result.job)]


def clock_findings(name: str, skews_ms: Mapping[str, int]) -> list[Finding]:
    """Return the finding of a host whose clock differs from that of most others; of two, the second differs."""
    if name not in skews_ms:
        return []
    others = sorted(skews_ms.values())
    usual_ms = others[(len(others) - 1) // 2] if len(others) > 2 else next(iter(skews_ms.values()))
    skew_ms = skews_ms[name] - usual_ms
    if abs(skew_ms) <= SKEW_MAX_MS:
        return []
    way = "ahead of" if skew_ms > 0 else "behind"
    text = (
        f"Its clock is {abs(skew_ms) / 1000:.0f} s {way} those of the other hosts: synchronise it with chrony or "
        "systemd-timesyncd."
    )
    return [Finding("clock", text)]
