"""`alluxio info report` (2.9: `fsadmin report`): the cluster in numbers, by category."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import TYPE_CHECKING, Any, NamedTuple

import click

from pyalluxio.cli.cluster.worker_choice import chosen_workers, worker_options
from pyalluxio.cli.forms import form_options, show, with_states
from pyalluxio.cli.invocation import Invocation
from pyalluxio.cli.lazy import HELP_NAMES
from pyalluxio.cli.master_calls import ask
from pyalluxio.cli.reports import report as reports

if TYPE_CHECKING:
    from pyalluxio.client.masters.master_client import MasterClient

CATEGORIES = ("summary", "capacity", "metrics", "ufs", "jobservice", "proxy")


class Answer(NamedTuple):
    """A report as plain data, and the function that formats it."""

    content: Any
    text: Callable[[], Iterable[str]]


@click.command(context_settings=HELP_NAMES)
@click.argument(
    "category",
    required=False,
    default="summary",
    type=click.Choice(CATEGORIES),
    metavar=f"[{'|'.join(CATEGORIES)}]",
)
@form_options(default="json")
@worker_options
@click.pass_obj
def report(
    invocation: Invocation, category: str, form: str, live: bool, lost: bool, decommissioned: bool, workers: str | None
) -> None:
    """Report the state of the cluster.

    \b
    summary      masters and who leads, workers, space; configurations that differ
    capacity     space by worker; --live, --lost, --decommissioned or --workers choose some
    metrics      counters and gauges of the cluster
    ufs          mounted under storages
    jobservice   loads into the cache, and files that are being persisted
    proxy        proxies

    \b
    Examples:
      alluxio info report
      alluxio info report summary --format text
      alluxio info report capacity --workers worker1,worker2 --format text
    """
    selection, names = chosen_workers(live, lost, decommissioned, workers)
    if selection != "all" and category != "capacity":
        raise click.UsageError("--live, --lost, --decommissioned and --workers belong to `info report capacity`.")

    async def question(client: MasterClient) -> Answer:
        if category == "capacity":
            return await _capacity(client, selection, names)
        return await _REPORTS[category](client)

    answer = ask(invocation, question)
    show(form, answer.content, lambda: with_states(answer.text()))


async def _summary(client: MasterClient) -> Answer:
    from pyalluxio.wire.gen import block_master_pb2, meta_master_pb2
    from pyalluxio.wire.methods import method

    meta = "alluxio.grpc.meta.MetaMasterClientService"
    block_info = method("alluxio.grpc.block.BlockMasterClientService", "GetBlockMasterInfo")
    every_field = block_master_pb2.GetBlockMasterInfoPOptions(filters=block_master_pb2.BlockMasterInfoField.keys())
    masters = await client.call(method(meta, "GetMasterInfo"), meta_master_pb2.GetMasterInfoPOptions())
    blocks = await client.call(block_info, every_field)
    configurations = await client.call(method(meta, "GetConfigReport"), meta_master_pb2.GetConfigReportPOptions())
    content = reports.summary(masters.masterInfo, blocks.blockMasterInfo, configurations)
    return Answer(content, lambda: reports.summary_as_text(content))


async def _capacity(client: MasterClient, selection: str, names: list[str]) -> Answer:
    from pyalluxio.cli.reports import report_workers

    content = report_workers.content(selection, await worker_infos(client, selection, names))
    return Answer(content, lambda: report_workers.capacity_as_text(content))


async def worker_infos(client: MasterClient, selection: str, names: Iterable[str] = ()) -> Any:
    """Return the `WorkerInfo` messages of the chosen workers: all, live, lost, decommissioned, or specified by name."""
    from pyalluxio.wire.gen import block_master_pb2 as pb
    from pyalluxio.wire.methods import method

    rpc = method("alluxio.grpc.block.BlockMasterClientService", "GetWorkerReport")
    request = pb.GetWorkerReportPOptions(
        addresses=names, fieldRanges=pb.WorkerInfoField.keys(), workerRange=selection.upper()
    )
    return (await client.call(rpc, request)).workerInfos


async def _metrics(client: MasterClient) -> Answer:
    from pyalluxio.cli.reports import report_services
    from pyalluxio.wire.gen.metric_master_pb2 import GetMetricsPOptions
    from pyalluxio.wire.methods import method

    rpc = method("alluxio.grpc.metric.MetricsMasterClientService", "GetMetrics")
    content = report_services.metrics(await client.call(rpc, GetMetricsPOptions()))
    return Answer(content, lambda: report_services.metrics_as_text(content))


async def _under_storages(client: MasterClient) -> Answer:
    from pyalluxio.cli.reports import report_services

    mounts = list((await client.mount_table()).values())
    return Answer(report_services.under_storages(mounts), lambda: report_services.under_storages_as_text(mounts))


async def _proxies(client: MasterClient) -> Answer:
    from pyalluxio.cli.reports import report_services
    from pyalluxio.wire.gen.meta_master_pb2 import ListProxyStatusPRequest
    from pyalluxio.wire.methods import method

    rpc = method("alluxio.grpc.meta.MetaMasterClientService", "ListProxyStatus")
    content = report_services.proxies(await client.call(rpc, ListProxyStatusPRequest()))
    return Answer(content, lambda: report_services.proxies_as_text(content))


async def _jobs(client: MasterClient) -> Answer:
    from pyalluxio.cli.reports import report_jobs
    from pyalluxio.wire.gen import job_master_pb2 as pb
    from pyalluxio.wire.methods import method

    service = "alluxio.grpc.job.JobMasterClientService"
    masters = await client.call(method(service, "GetAllMasterStatus"), pb.GetAllMasterStatusPRequest())
    workers = await client.call(method(service, "GetAllWorkerHealth"), pb.GetAllWorkerHealthPRequest())
    jobs = await client.call(method(service, "GetJobServiceSummary"), pb.GetJobServiceSummaryPRequest())
    content = report_jobs.content(masters.jobMasterStatus, workers.workerHealths, jobs.summary)
    return Answer(content, lambda: report_jobs.as_text(content))


_REPORTS = {
    "summary": _summary,
    "metrics": _metrics,
    "ufs": _under_storages,
    "jobservice": _jobs,
    "proxy": _proxies,
}
