"""`alluxio fsadmin`: the administration of 2.9 under its own names.

Most of them are aliases of newer commands (`arguments.NAMES_OF_2_9`). Only the rest is here: changing properties of
running masters, modes of under storages, counters, a block's file.
"""

from __future__ import annotations

from collections.abc import Coroutine, Sequence
from typing import TYPE_CHECKING, Any

import click

from pyalluxio.cli.forms import form_options, show
from pyalluxio.cli.ignored_options import accepted, last_values
from pyalluxio.cli.invocation import Invocation
from pyalluxio.cli.lazy import HELP_NAMES, LazyGroup, Place
from pyalluxio.cli.master_calls import ask
from pyalluxio.errors import AlluxioError, InvalidArgument

if TYPE_CHECKING:
    from pyalluxio.client.masters.master_client import MasterClient

CLEAR_TIMEOUT_S = 10.0

group = LazyGroup(
    "fsadmin",
    "Administer a cluster, with the command names of Alluxio 2.9.",
    {
        "backup": Place("pyalluxio.cli.journal_backup:backup", "The same as `journal backup`"),
        "decommissionWorker": Place(
            "pyalluxio.cli.cluster.remove_worker:remove_worker", "The same as `process remove-worker`"
        ),
        "doctor": Place("pyalluxio.cli.reports.info_doctor:doctor", "The same as `info doctor`"),
        "enableWorker": Place(
            "pyalluxio.cli.cluster.remove_worker:enable_worker", "The same as `process enable-worker`"
        ),
        "journal": Place("pyalluxio.cli.journal:group", "The same as `journal`"),
        "pathConf": Place("pyalluxio.cli.fsadmin_path_conf:group", "Manage the defaults of paths"),
        "report": Place("pyalluxio.cli.reports.info_report:report", "The same as `info report --format text`"),
    },
)


@group.command("getBlockInfo", context_settings=HELP_NAMES)
@form_options()
@click.argument("block_id", type=int)
@click.pass_obj
def get_block_info(invocation: Invocation, block_id: int, form: str) -> None:
    """Show where a block is, and which file it belongs to.

    \b
    Example:
      alluxio fsadmin getBlockInfo 16777216
    """
    from pyalluxio.cli.fs.data import of_block
    from pyalluxio.cli.fs.format import block_line
    from pyalluxio.ids import file_id_of_block

    async def question(client: MasterClient) -> tuple[Any, str]:
        return await client.block_info(block_id), await client.file_path(file_id_of_block(block_id))

    block, path = ask(invocation, question)
    file_id = file_id_of_block(block_id)
    show(
        form,
        {**of_block(block), "fileId": file_id, "path": path},
        lambda: [block_line(block), f"This block belongs to file {{id={file_id}, path={path}}}"],
    )


@group.command(context_settings=HELP_NAMES)
@form_options()
@click.pass_obj
def statelock(invocation: Invocation, form: str) -> None:
    """Show which operations hold the lock of a path, and which wait for one.

    A lock on the whole namespace, as in 2.9, does not exist here.

    \b
    Example:
      alluxio fsadmin statelock
    """
    from pyalluxio.wire.gen.file_system_master_pb2 import GetStateLockHoldersPRequest
    from pyalluxio.wire.methods import method

    rpc = method("alluxio.grpc.file.FileSystemMasterClientService", "GetStateLockHolders")
    found = list(ask(invocation, lambda client: client.call(rpc, GetStateLockHoldersPRequest())).threads)
    show(form, found, lambda: found)


FIXED = "The masters do not allow changes: set alluxio.conf.dynamic.update.enabled=true there, and restart them."


@group.command("updateConf", context_settings=HELP_NAMES)
@click.argument("settings", nargs=-1, metavar="KEY=VALUE...")
@click.pass_obj
def update_conf(invocation: Invocation, settings: tuple[str, ...]) -> None:
    """Change properties of the leading master until it stops; `alluxio.conf.dynamic.update.enabled` allows it.

    To keep a change, set it in the site file of every master, too; `alluxio info doctor` lists the differences.

    \b
    Example:
      alluxio fsadmin updateConf alluxio.master.worker.timeout=1min
    """
    from pyalluxio.conf.configuration import change_problem
    from pyalluxio.wire.gen.meta_master_pb2 import UpdateConfigurationPRequest
    from pyalluxio.wire.methods import method

    properties = properties_of(settings)
    if not settings:
        click.echo("No config to update")
        return
    rpc = method("alluxio.grpc.meta.MetaMasterConfigurationService", "UpdateConfiguration")
    request = UpdateConfigurationPRequest(properties=properties)
    status = ask(invocation, lambda client: client.call(rpc, request)).status
    click.echo(f"Updated {sum(status.values())} configs")
    refused = sorted(key for key, is_updated in status.items() if not is_updated)
    if refused:
        conf = invocation.configuration()
        # The master only answers yes or no. Without a reason in the key itself, it refuses all changes.
        reasons = {change_problem(conf, key, properties[key]) or FIXED for key in refused}
        raise InvalidArgument(f"Failed to Update {', '.join(refused)}: {' '.join(sorted(reasons))}")


def properties_of(settings: Sequence[str]) -> dict[str, str]:
    """Return `key=value` words as a mapping. InvalidArgument: one has no "="."""
    for setting in settings:
        if not setting.partition("=")[0] or "=" not in setting:
            raise InvalidArgument(f'"{setting.partition("=")[0]}" is not a setting: write key=value.')
    return last_values((key, value) for key, _, value in (setting.partition("=") for setting in settings))


MODES = {"noAccess": "NO_ACCESS", "readOnly": "READ_ONLY", "readWrite": "READ_WRITE"}


@group.command(context_settings=HELP_NAMES)
@click.option("--mode", "-mode", type=click.Choice(list(MODES), case_sensitive=False), required=True)
@click.argument("uri")
@click.pass_obj
def ufs(invocation: Invocation, mode: str, uri: str) -> None:
    """Forbid or allow reading and writing a whole under storage, for its maintenance.

    URI is its scheme and authority, without a path; / is the local one.

    \b
    Examples:
      alluxio fsadmin ufs --mode readOnly s3://bucket
      alluxio fsadmin ufs --mode readWrite s3://bucket
    """
    from pyalluxio.wire.gen import file_system_master_pb2 as pb
    from pyalluxio.wire.methods import method

    request = pb.UpdateUfsModePRequest(ufsPath=uri, options=pb.UpdateUfsModePOptions(ufsMode=MODES[mode]))
    rpc = method("alluxio.grpc.file.FileSystemMasterClientService", "UpdateUfsMode")
    ask(invocation, lambda client: client.call(rpc, request))
    click.echo("Ufs mode updated")


metrics = LazyGroup("metrics", "Manage the counters of masters and workers.", {})
group.add_command(metrics)


@metrics.command(context_settings=HELP_NAMES)
@click.option("--master", "-master", "only_master", is_flag=True, help="The leading master only.")
@click.option("--workers", "-workers", metavar="HOST,...", help="These workers only.")
@accepted("--parallelism", "-parallelism", hidden=True, because="all are cleared at once")
@click.pass_obj
def clear(invocation: Invocation, only_master: bool, workers: str | None) -> int:
    """Reset the counters of the leading master and of all workers to 0.

    \b
    Examples:
      alluxio fsadmin metrics clear
      alluxio fsadmin metrics clear --workers worker1,worker2
    """
    if only_master and workers is not None:
        raise click.UsageError("--master and --workers cannot be combined: give one of them, or none for all.")
    names = [name.strip() for name in (workers or "").split(",") if name.strip()]

    async def question(client: MasterClient) -> list[str]:
        return await _clear(client, invocation, with_master=workers is None, with_workers=not only_master, names=names)

    failures = ask(invocation, question)
    for failure in failures:
        click.echo(failure, err=True)
    return 1 if failures else 0


async def _clear(
    client: MasterClient, invocation: Invocation, *, with_master: bool, with_workers: bool, names: list[str]
) -> list[str]:
    """Clear the counters and print each success; return a sentence for each failure."""
    import asyncio

    from pyalluxio.cli.reports.info_report import worker_infos
    from pyalluxio.client.masters.connection import channel_options
    from pyalluxio.wire.client.channel import Channel
    from pyalluxio.wire.gen import block_worker_pb2, metric_master_pb2
    from pyalluxio.wire.methods import method

    async def reported(name: str, work: Coroutine[Any, Any, Any]) -> str | None:
        try:
            await work
        except AlluxioError as error:
            return f"The metrics of {name} were not cleared: {error}"
        click.echo(f"Successfully cleared metrics of {name}.")
        return None

    async def clear_worker(address: str) -> None:
        async with Channel(address, channel_options(invocation.configuration())) as channel:
            rpc = method("alluxio.grpc.block.BlockWorker", "ClearMetrics")
            await channel.unary(rpc, block_worker_pb2.ClearMetricsRequest(), CLEAR_TIMEOUT_S)

    work = []
    if with_workers:
        infos = await worker_infos(client, "specified" if names else "live", names)
        addresses = [f"{info.address.host}:{info.address.rpcPort}" for info in infos]
        work += [reported(f"worker {address}", clear_worker(address)) for address in addresses]
    if with_master:
        rpc = method("alluxio.grpc.metric.MetricsMasterClientService", "ClearMetrics")
        work.append(reported("the leading master", client.call(rpc, metric_master_pb2.ClearMetricsPRequest())))
    return [failure for failure in await asyncio.gather(*work) if failure is not None]
