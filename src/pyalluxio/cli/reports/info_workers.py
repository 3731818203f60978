"""`alluxio info cache` and `alluxio info nodes`: masters and workers, their space, and what the cache saves."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING, Any

import click

from pyalluxio.cli.cluster.worker_choice import chosen_workers, worker_options
from pyalluxio.cli.forms import form_options, show, with_states
from pyalluxio.cli.invocation import Invocation
from pyalluxio.cli.lazy import HELP_NAMES
from pyalluxio.cli.master_calls import ask
from pyalluxio.cli.reports.info_report import worker_infos

if TYPE_CHECKING:
    from pyalluxio.client.masters.master_client import MasterClient


@click.command(context_settings=HELP_NAMES)
@form_options()
@worker_options
@click.pass_obj
def cache(invocation: Invocation, form: str, live: bool, lost: bool, decommissioned: bool, workers: str | None) -> None:
    """Show the space of the workers, and the hits, bytes saved and cached bytes of each storage, folder and user.

    It also estimates the hit rate with half, twice and four times the cache. If workers are selected, only their space
    is shown.

    \b
    Examples:
      alluxio info cache
      alluxio info cache --lost
    """
    from pyalluxio.cli.reports import report_cache, report_workers
    from pyalluxio.client.admin import cache_use

    selection, names = chosen_workers(live, lost, decommissioned, workers)

    async def question(client: MasterClient) -> dict[str, Any]:
        use = await cache_use.ask(client, waits_for_census=True) if selection == "all" else None
        space = report_workers.content(selection, await worker_infos(client, selection, names))
        return space if use is None else {**space, "use": use}

    def text() -> Iterator[str]:
        yield from with_states(report_workers.capacity_as_text(content))
        if "use" in content and (content["workers"] or content["use"]["users"]):
            yield ""
            yield from report_cache.as_text(content["use"])

    content = ask(invocation, question)
    show(form, content, text)


@click.command(context_settings=HELP_NAMES)
@form_options()
@click.pass_obj
def nodes(invocation: Invocation, form: str) -> None:
    """List all masters and workers that the leading master knows, with their states.

    \b
    Examples:
      alluxio info nodes
      alluxio info nodes --json
    """
    from pyalluxio.cli.reports import report_workers

    content = ask(invocation, _nodes)
    show(form, content, lambda: with_states(report_workers.nodes_as_text(content)))


async def _nodes(client: MasterClient) -> dict[str, Any]:
    from pyalluxio.cli.reports import report, report_workers
    from pyalluxio.wire.gen import meta_master_pb2
    from pyalluxio.wire.methods import method

    request = meta_master_pb2.GetMasterInfoPOptions(filter=[meta_master_pb2.MasterInfoField.MASTER_VERSION])
    rpc = method("alluxio.grpc.meta.MetaMasterClientService", "GetMasterInfo")
    masters = (await client.call(rpc, request)).masterInfo.masterVersions
    workers = report_workers.content("all", await worker_infos(client, "all"))["workers"]
    return {"masters": [report.master_row(master) for master in masters], "workers": workers}
