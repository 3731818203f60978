"""`alluxio journal`: the journal of this host's master, and the quorum that replicates it."""

from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING

import click

from pyalluxio.cli.cluster import cluster_folder
from pyalluxio.cli.cluster.formatting import check_option, format_here, yes_option
from pyalluxio.cli.confirmation import require_consent
from pyalluxio.cli.invocation import Invocation
from pyalluxio.cli.lazy import HELP_NAMES, LazyGroup, Place
from pyalluxio.errors import FailedPrecondition

if TYPE_CHECKING:
    from pyalluxio.journal.quorum.forced_recovery import Plan

group = LazyGroup(
    "journal",
    "Manage the journal of this host's master.",
    {
        "backup": Place("pyalluxio.cli.journal_backup:backup", "Write the whole namespace to one file"),
        "quorum": Place("pyalluxio.cli.quorum:group", "Show and change the masters that replicate the journal"),
        "read": Place("pyalluxio.cli.journal_read:read", "Write the entries of a journal to a text file"),
        "restore": Place("pyalluxio.cli.journal_recovery:restore", "Start a shared cache from a backup"),
        "verify": Place("pyalluxio.cli.journal_verify:verify", "Check a journal or a backup for damage"),
    },
)


@group.command("format", context_settings=HELP_NAMES)
@yes_option
@check_option
@click.pass_obj
def format_command(invocation: Invocation, yes: bool, check: bool) -> None:
    """Empty the journal of this host's master.

    \b
    Example:
      alluxio journal format
    """
    format_here(invocation, "master", yes=yes, check=check)


@group.command(context_settings=HELP_NAMES)
@click.option("--address", metavar="HOST:PORT", help="The RPC address of one master, which need not lead (port 19998).")
@click.pass_obj
def checkpoint(invocation: Invocation, address: str | None) -> None:
    """Make the leading master, or the one at --address, take a snapshot of its state and shorten its log.

    \b
    Examples:
      alluxio journal checkpoint
      alluxio journal checkpoint --address master2:19998
    """
    click.echo(f"Successfully took a checkpoint on master {asyncio.run(_checkpoint(invocation, address))}")


async def _checkpoint(invocation: Invocation, address: str | None) -> str:
    from pyalluxio.cli.master_calls import master_client
    from pyalluxio.conf.addresses import split
    from pyalluxio.wire.gen import meta_master_pb2
    from pyalluxio.wire.methods import method

    if address is not None:
        split(address)
    client = master_client(invocation, None if address is None else [address])
    try:
        rpc = method("alluxio.grpc.meta.MetaMasterClientService", "Checkpoint")
        reply = await client.call(rpc, meta_master_pb2.CheckpointPOptions())
        return str(reply.masterHostname)
    finally:
        await client.close()


@group.command("force-quorum", context_settings=HELP_NAMES)
@click.option("-y", "--yes", is_flag=True, help="Do not ask for confirmation, although changes may be lost.")
@click.pass_obj
def force_quorum(invocation: Invocation, yes: bool) -> None:
    """Make this host's master the only member of its quorum, after losing the majority for good.

    Only if the other masters are lost for good: the command refuses while any other member answers. Run it on the
    member with the most recent log, and then add the other masters with empty journals. In an installation by hand,
    stop the master before, and start it afterwards; for the cache of `up`, the command does both. It also works with a
    damaged log, and reports how much of the log and the metadata store is kept.

    \b
    Example:
      alluxio journal force-quorum
    """
    from pyalluxio.journal.quorum import forced_recovery
    from pyalluxio.processes import installation
    from pyalluxio.processes.setup import force_quorum as forcing

    cache = invocation.meant().cache

    def agree(plan: Plan) -> None:
        click.echo(forced_recovery.explanation(plan, is_shared=cache is not None and cache.share is not None), err=True)
        if not yes:
            require_consent(f"Make {plan.own_address} the only member?")

    if cache is not None:
        from pyalluxio.cli import journal_recovery

        journal_recovery.force_quorum(cache.folder, agree)
        return
    cluster_folder.require_by_hand(
        invocation, None, "has all its masters on this host: `process start local` starts those that are missing"
    )
    conf = invocation.configuration("master")
    process = installation.process_of("master", conf, invocation.overrides)
    identity = process.running()
    if identity is not None:
        raise FailedPrecondition(
            f"The master of this host runs (pid {identity.pid}). If it has no leader, `quorum info` says why; to force "
            f"the quorum stop it with `{process.stopping}`."
        )
    agree(plan := forcing.plan(conf))
    forcing.force(conf, plan)
    click.echo(
        f"{plan.own_address} is now the only member of its quorum. Start this master, then add the other masters."
    )
