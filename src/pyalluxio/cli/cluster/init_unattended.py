"""`alluxio init first-start` and `init check-members`: steps that a container platform runs without an operator."""

from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING

import click

from pyalluxio.cli.cluster import cluster_folder
from pyalluxio.cli.invocation import Invocation
from pyalluxio.cli.lazy import HELP_NAMES
from pyalluxio.errors import ConfigurationError, FailedPrecondition

if TYPE_CHECKING:
    from pyalluxio.client.admin.quorum import QuorumView
    from pyalluxio.conf import Configuration


@click.command("first-start", context_settings=HELP_NAMES)
@click.option("--name", help="Record the cluster under this name in the root under storage, and never found it twice.")
@click.option("--wait", default="10m", show_default=True, help="How long to wait for the other masters.")
@click.pass_obj
def first_start(invocation: Invocation, name: str | None, wait: str) -> None:
    """Format this master's journal only if the whole cluster is new; safe before every start.

    It never deletes anything. A master without a journal asks the other masters. If one of them has a journal, this
    one stays unformatted and copies it when it starts. The cluster is new if all of them run this command and have
    none.

    \b
    Example:
      alluxio init first-start --name analytics && alluxio process run master
    """
    from pyalluxio.conf import validate
    from pyalluxio.conf.values import parse_duration_ms
    from pyalluxio.processes import installation
    from pyalluxio.processes.setup.first_start import FirstStart
    from pyalluxio.processes.validation import folders

    cluster_folder.require_by_hand(invocation, "is prepared and started by `alluxio up`", prepares=True)
    timeout_s = parse_duration_ms(wait) / 1000
    conf = invocation.configuration("master")
    installation.require_home(conf)
    validate.require_valid(conf)
    folders.require_usable("master", conf)
    asyncio.run(FirstStart(conf, name, click.echo).prepare(timeout_s))


@click.command("check-members", context_settings=HELP_NAMES)
@click.pass_obj
def check_members(invocation: Invocation) -> None:
    """Fail if the running quorum has a member that the properties do not list.

    Run it with a new list of masters before stopping those that it leaves out: a stopped member still counts for the
    majority. It passes if no master can be asked, so that it never blocks a repair.

    \b
    Example:
      alluxio init check-members -Dalluxio.master.embedded.journal.addresses=h1:19200,h2:19200,h3:19200
    """
    from pyalluxio.client.admin.quorum import address_of
    from pyalluxio.conf.addresses import journal_addresses

    cluster_folder.require_by_hand(invocation, "has no list of masters to check: `alluxio quorum info` shows them")
    try:
        conf = invocation.configuration()
        listed = {address.lower() for address in journal_addresses(conf)}
        answer = asyncio.run(_view(conf)).best
    except ConfigurationError as error:
        click.echo(f"The masters cannot be asked, so the members of the quorum were not checked. {error}")
        return
    if answer is None:
        click.echo("No master answers, so the members of the quorum were not checked.")
        return
    unlisted = [address for address in map(address_of, answer.serverInfo) if address.lower() not in listed]
    if unlisted:
        commands = "".join(f"\n  alluxio quorum remove --domain MASTER --address {address}" for address in unlisted)
        raise FailedPrecondition(
            f"The new list of masters leaves out {len(unlisted)} of the quorum's {len(answer.serverInfo)} members, "
            f"which would still count for the majority. Keep them in the list, or remove them first:{commands}"
        )
    click.echo("All members of the quorum are in the list of masters.")


async def _view(conf: Configuration) -> QuorumView:
    from pyalluxio.client.admin.quorum import QuorumAdministration
    from pyalluxio.client.masters.connection import channel_options
    from pyalluxio.conf.addresses import master_rpc_addresses

    quorum = QuorumAdministration(master_rpc_addresses(conf), channel_options(conf))
    try:
        return await quorum.view()
    finally:
        await quorum.close()
