"""`alluxio init`: prepare the hosts of a cluster."""

from __future__ import annotations

import json
from collections.abc import Sequence
from pathlib import Path

import click

from pyalluxio.cli.cluster import cluster_folder, formatting, process_hosts
from pyalluxio.cli.cluster.formatting import format_roles, yes_option
from pyalluxio.cli.invocation import Invocation
from pyalluxio.cli.lazy import HELP_NAMES, LazyGroup, Place
from pyalluxio.errors import FailedPrecondition
from pyalluxio.processes.hosts import host_files
from pyalluxio.processes.hosts.host_files import Host
from pyalluxio.processes.hosts.many_hosts import ManyHosts

PLACES = {
    "bootstrap-conf": Place("pyalluxio.cli.cluster.site_file:command", "Write the properties of a new installation"),
    "check-members": Place("pyalluxio.cli.cluster.init_unattended:check_members", "Check a new list of masters"),
    "clear-os-cache": Place("pyalluxio.cli.cluster.os_cache:command", "Clear the kernel's file cache"),
    "copy-dir": Place("pyalluxio.cli.cluster.copy_dir:copy_dir", "Copy a folder to all hosts"),
    "first-start": Place("pyalluxio.cli.cluster.init_unattended:first_start", "Format only if the cluster is new"),
    "secure": Place("pyalluxio.cli.cluster.init_secure:secure", "Create certificates, and turn on secure mode"),
    "secure-host": Place("pyalluxio.cli.cluster.init_secure:secure_host", "", hidden=True),
    "validate": Place("pyalluxio.cli.cluster.init_validate:validate", "Find what would keep the cluster from running"),
    "validate-host": Place("pyalluxio.cli.cluster.init_validate:validate_host", "", hidden=True),
}
group = LazyGroup("init", "Prepare the hosts of a cluster.", PLACES)

# The command that formats one role of one host.
FORMAT_COMMANDS = {"master": ("journal", "format"), "worker": ("cache", "format")}
# A journal is small, and blocks are deleted at some 10,000 a second.
FORMAT_TIMEOUT_S = 600.0


@group.command("format", context_settings=HELP_NAMES)
@click.option(
    "-s",
    "--localFileSystem",
    "--local-file-system",
    "only_if_absent",
    is_flag=True,
    help="Only if the root under storage is a local folder that does not exist yet.",
)
@click.option("--skip-master", is_flag=True, help="Leave the journals alone.")
@click.option("--skip-worker", is_flag=True, help="Leave the workers' storage alone.")
@yes_option
@click.pass_obj
def format_command(
    invocation: Invocation, only_if_absent: bool, skip_master: bool, skip_worker: bool, yes: bool
) -> None:
    """Empty the journals and the worker storage of all hosts. Under storage is never touched.

    The hosts are those of conf/masters and conf/workers. Nothing is emptied unless all of them can be, nor while any of
    their processes runs. The command lists what would be lost and asks once for confirmation, unless there is nothing
    to lose.

    \b
    Examples:
      alluxio init format
      alluxio init format --skip-worker --yes
    """
    cluster_folder.require_by_hand(invocation, formatting.STARTS_OVER, prepares=True)
    if only_if_absent and not root_is_absent(invocation):
        click.echo("The root under storage exists or is not local: nothing to format (-s).", err=True)
        return
    roles = [role for role, skipped in (("worker", skip_worker), ("master", skip_master)) if not skipped]
    files = {"master": "masters", "worker": "workers"}
    conf = invocation.configuration()
    invocation.warn(conf)
    steps = [
        (role, host_files.read(conf, files[role], may_be_empty=role == "worker" and not skip_master)) for role in roles
    ]
    roles = [role for role, hosts in steps if hosts]
    for role, hosts in steps:
        if role == "master":
            process_hosts.warn_of_unlisted(invocation, hosts)
    if all(host.is_local for _, hosts in steps for host in hosts):
        format_roles(invocation, roles, yes)
    else:
        _format_hosts(invocation, steps, yes)
    names = {"master": "master", "worker": "workers"}
    click.echo(f"Format successful on {' and '.join(names[role] for role in reversed(roles)) or 'nothing'}.")


def root_is_absent(invocation: Invocation) -> bool:
    root = invocation.configuration("master").text("alluxio.master.mount.table.root.ufs")
    path = root.removeprefix("file://")
    return "://" not in path and not Path(path).exists()


def _format_hosts(invocation: Invocation, steps: Sequence[tuple[str, Sequence[Host]]], yes: bool) -> None:
    """Format the processes of each step, a role and its hosts, in that order; all hosts are checked first.

    Raises:  HostsFailed: a host cannot be reached, or a process runs: then nothing was changed anywhere. Or it failed
             while it formatted.
             FailedPrecondition: the answer was no.  NeedsConfirmation: there is no terminal.
    """
    there = ManyHosts.of(invocation.configuration(), invocation.overrides)
    jobs = [
        there.alluxio(host, *FORMAT_COMMANDS[role], "--check", name=role) for role, hosts in steps for host in hosts
    ]
    looks = there.run(jobs, process_hosts.SLACK_S)
    refused = process_hosts.failures(looks)
    if refused:
        raise process_hosts.hosts_failed(
            invocation,
            refused,
            there,
            "Nothing was formatted on any host. To format a single host, use `journal format` or `cache format` there.",
        )
    lost: dict[str, list[str]] = {}
    for look in looks:
        lost.setdefault(look.job.host.name, []).extend(_parsed(look.output, look.job.host))
    if not yes:
        formatting.ask(lost)
    for role, hosts in steps:
        jobs = [there.alluxio(host, *FORMAT_COMMANDS[role], "--yes", name=role) for host in hosts]
        failed = process_hosts.failures(process_hosts.run(there, jobs, FORMAT_TIMEOUT_S))
        if failed:
            raise process_hosts.hosts_failed(
                invocation, failed, there, "Formatting is incomplete: fix this, and format again."
            )


def _parsed(output: str, host: Host) -> list[str]:
    try:
        return list(map(str, json.loads(output)))
    except ValueError:
        raise FailedPrecondition(
            f"{host} did not report what it would lose; nothing was formatted. Does it run the same version?"
        ) from None
