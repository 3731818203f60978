"""Shared by `init format`, `journal format` and `cache format`: list what would be lost, ask, then delete it."""

from __future__ import annotations

import json
import sys
from collections.abc import Mapping, Sequence
from functools import partial
from typing import TYPE_CHECKING

import click

from pyalluxio.cli.cluster import cluster_folder
from pyalluxio.cli.confirmation import confirm
from pyalluxio.cli.invocation import Invocation
from pyalluxio.errors import FailedPrecondition
from pyalluxio.processes import installation
from pyalluxio.processes.setup import format as formatting

if TYPE_CHECKING:
    from pyalluxio.processes.up.host_cache import HostCache

yes_option = click.option("-y", "--yes", is_flag=True, help="Do not ask for confirmation.")
check_option = click.option(
    "--check", is_flag=True, hidden=True, help="Change nothing; print what would be lost as JSON."
)
STARTS_OVER = "is not formatted: to start over, run `alluxio down` and remove that folder, or `alluxio leave`"


class NeedsConfirmation(FailedPrecondition):
    """Data would be lost and there is no terminal for the confirmation."""

    exit_code = 2


def format_here(invocation: Invocation, role: str, *, yes: bool, check: bool) -> None:
    """Format this host's master or worker, in whichever installation is meant.

    check  only print what would be lost, for `init format` on another host
    """
    if check:
        cluster_folder.require_by_hand(invocation, STARTS_OVER)
        click.echo(json.dumps(content_of(invocation, role)))
    elif (cache := invocation.meant().cache) is not None:
        _format_in_cache(invocation, cache, role, yes)
    else:
        format_roles(invocation, [role], yes)
        click.echo(f"Format successful on {'master' if role == 'master' else 'workers'}.")


def _format_in_cache(invocation: Invocation, found: HostCache, role: str, yes: bool) -> None:
    from pyalluxio.processes.up import recovery

    with found.locked(found.folder, partial(click.echo, err=True)) as cache:
        member = cluster_folder.member_of(cache.existing, role)
        if role == "worker" and invocation.meant().named is None:  # a script may mean a new installation
            named = f"ALLUXIO_CONF_DIR={cache.folder / 'conf'} alluxio cache format"
            instead = f"may have the only copies of files: `alluxio fs free /` is safe, and `{named}` deletes them all"
            raise cluster_folder.refusal(invocation, cache, instead)
        if role == "master" and not recovery.other_masters(cache):
            raise cluster_folder.refusal(invocation, cache, f"has no other master to copy from, and {STARTS_OVER}")
        members = [member] if role == "master" else cache.existing.workers
        servers = [(cache.existing.configuration_of(each), cache.existing.process_of(each)) for each in members]
        for _, process in servers:
            process.stopping = "alluxio down"
            formatting.refuse_while_running(process)
        content_of_server = formatting.master_content if role == "master" else formatting.worker_content
        content = [str(each) for conf, _ in servers for each in content_of_server(conf)]
        if not yes:
            ask({"": content})
        for _, process in servers:
            process.stop()  # if it has crashed, the supervisor is to leave it alone
        if role == "master":
            aside = recovery.prepare_to_rejoin(cache)
            click.echo(f"Moved the journal to {aside}. `alluxio up` copies a new one from the other masters.")
        else:
            folders = ", ".join(str(folder) for server in servers for folder in formatting.format_worker(*server))
            click.echo(f"Formatted {folders}. `alluxio up` starts the empty worker{'s' * (len(servers) > 1)}.")


def format_roles(invocation: Invocation, roles: Sequence[str], yes: bool) -> None:
    """Format this host's master and/or worker, after one question about everything that is lost.

    Raises:  FailedPrecondition: a process runs, or the answer was no.  NeedsConfirmation.
    """
    lost = [text for role in roles for text in content_of(invocation, role)]
    if not yes:
        ask({"": lost})
    for role in roles:
        conf = invocation.configuration(role)
        process = installation.process_of(role, conf, invocation.overrides)
        empty = formatting.format_master if role == "master" else formatting.format_worker
        for folder in empty(conf, process):
            click.echo(f"Formatted {folder} of the {role}", err=True)


def content_of(invocation: Invocation, role: str) -> list[str]:
    """Return what formatting this host's master or worker would delete, a text for each folder.

    Raises:  the errors of formatting: the process runs, a folder cannot be emptied.
    """
    cluster_folder.require_by_hand(
        invocation, None, "is formatted when it is created: to start over, stop it and remove its folder"
    )
    conf = invocation.configuration(role)
    process = installation.process_of(role, conf, invocation.overrides)
    if role == "master":
        formatting.check_master(conf, process)
        return list(map(str, formatting.master_content(conf)))
    formatting.check_worker(conf, process)
    return list(map(str, formatting.worker_content(conf)))


def ask(lost: Mapping[str, Sequence[str]]) -> None:
    """Show what would be lost and ask for confirmation, unless there is nothing to lose.

    lost     what each host would lose; "" is this one

    Raises:  FailedPrecondition: the answer was not yes.  NeedsConfirmation: there is no terminal.
    """
    if not any(lost.values()):
        return
    click.echo("Formatting deletes what these folders hold (under storage is not touched):", err=True)
    for host, contents in lost.items():
        if host and contents:
            click.echo(f"  {host}", err=True)
        for content in contents:
            click.echo(f"    {content}", err=True)
    if not sys.stdin.isatty():
        raise NeedsConfirmation("Nothing was formatted: there is no terminal to confirm on. Add -y to delete all this.")
    if not confirm("Continue?"):
        raise FailedPrecondition("Nothing was formatted. Answer y, or add -y to format without confirmation.")
