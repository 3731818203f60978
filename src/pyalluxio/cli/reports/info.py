"""`alluxio info`: reports about the cluster."""

from __future__ import annotations

import asyncio

import click

from pyalluxio import __version__
from pyalluxio.cli.forms import form_options, show
from pyalluxio.cli.ignored_options import accepted, warn_if_given
from pyalluxio.cli.invocation import Invocation
from pyalluxio.cli.lazy import HELP_NAMES, LazyGroup, Place
from pyalluxio.cli.master_calls import UNREACHABLE_MAX_MS, master_client
from pyalluxio.errors import AlluxioError

group = LazyGroup(
    "info",
    "Report the state of the cluster.",
    {
        "cache": Place("pyalluxio.cli.reports.info_workers:cache", "Show the space of workers, hits, and bytes saved"),
        "collect": Place("pyalluxio.cli.reports.info_collect:collect", "Collect logs and reports in one archive"),
        "doctor": Place("pyalluxio.cli.reports.info_doctor:doctor", "Show the problems of the cluster, and what to do"),
        "nodes": Place("pyalluxio.cli.reports.info_workers:nodes", "List all masters and workers with their states"),
        "report": Place(
            "pyalluxio.cli.reports.info_report:report", "Report the masters, the workers, the space, and more"
        ),
    },
)


@group.command(context_settings=HELP_NAMES)
@click.option("--leader", "leader_only", is_flag=True, help="Print the host of the leading master only.")
@form_options()
@click.pass_obj
def master(invocation: Invocation, leader_only: bool, form: str) -> int:
    """Show which master leads, and all masters that are configured; without a leader the exit code is 1.

    \b
    Examples:
      alluxio info master
      alluxio info master --json
    """
    leader, addresses = asyncio.run(_ask_for_leader(invocation))
    if leader_only:
        warn_if_given("--json", "--yaml", "--format", because="--leader prints only the host")
        click.echo("Failed to find leader master" if leader is None else leader.rpartition(":")[0], err=leader is None)
    else:
        first = "Failed to find leader master" if leader is None else f"Current leader master: {leader}"
        text = [first, f"All masters: [{', '.join(addresses)}]"]
        show(form, {"leader": leader, "masters": list(addresses)}, lambda: text)
    return 1 if leader is None else 0


@group.command(context_settings=HELP_NAMES)
@form_options()
@accepted("-r", is_flag=False, flag_value="", hidden=True, because="this program has no revision")
def version(form: str) -> None:
    """Print the version of this program."""
    show(form, {"version": __version__}, lambda: [__version__])


async def _ask_for_leader(invocation: Invocation) -> tuple[str | None, tuple[str, ...]]:
    from pyalluxio.cli.master_calls import masters_at
    from pyalluxio.client.admin.quorum import why_no_master_serves
    from pyalluxio.client.masters.connection import channel_options
    from pyalluxio.client.masters.leader import version_probe

    client = master_client(invocation)
    configuration = invocation.configuration()
    timeout_s = min(UNREACHABLE_MAX_MS, configuration.duration_ms("alluxio.user.master.polling.timeout")) / 1000
    probe = version_probe(channel_options(configuration), timeout_s)
    try:
        async with asyncio.timeout(timeout_s):
            leader = await client.finder.leader()
        # A single address counts as the leader without a call, so check that it answers.
        await probe(leader)
    except (AlluxioError, TimeoutError) as error:
        view = await masters_at(client.finder.addresses, configuration)()
        click.echo(why_no_master_serves(view) if view.answers or not str(error) else str(error), err=True)
        return None, client.finder.addresses
    finally:
        await client.close()
    return leader, client.finder.addresses
