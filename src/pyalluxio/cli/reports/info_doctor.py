"""`alluxio info doctor` (2.9: `fsadmin doctor`): the cluster's problems, and differences between its servers."""

from __future__ import annotations

import asyncio
from collections.abc import Iterable
from typing import TYPE_CHECKING, Any

import click

from pyalluxio.cli.forms import form_options, printable, show
from pyalluxio.cli.ignored_options import warn_if_given
from pyalluxio.cli.invocation import Invocation
from pyalluxio.cli.lazy import HELP_NAMES
from pyalluxio.cli.master_calls import master_client, problems_at, reported
from pyalluxio.cli.reports import report_configuration as words
from pyalluxio.client.admin.problems import ERROR, Problem
from pyalluxio.errors import AlluxioError

if TYPE_CHECKING:
    from pyalluxio.client.masters.master_client import MasterClient
    from pyalluxio.conf import Configuration

CATEGORIES = ("all", "problems", "configuration", "storage")
NO_PROBLEMS = "The masters report no problems."
PROBLEMS_UNKNOWN = "Not known: the problems of the cluster. Official and older masters do not report them."
STORAGE_CLEAN = "All worker storage paths are in working state."


@click.command(context_settings=HELP_NAMES)
@click.argument(
    "category", required=False, default="all", type=click.Choice(CATEGORIES), metavar=f"[{'|'.join(CATEGORIES)}]"
)
@form_options()
@click.option("--defaults", is_flag=True, help="List the defaults in force that differ from those of 2.9.")
@click.option("--strict", is_flag=True, help="Exit with 1 unless everything is known and in order; for scripts.")
@click.pass_obj
def doctor(invocation: Invocation, category: str, form: str, defaults: bool, strict: bool) -> int:
    """Show the problems of the cluster, compare the configurations of its servers, and look for lost storage.

    Problems, such as lost files or a full disk, come first, each with the next step. Errors make --strict fail,
    warnings do not.

    Then it lists every property that is set and not the same everywhere, with each value and the servers that have it.
    Properties of a single host, such as names and folders, may differ. Run it after a rolling change to verify it.

    On a master or a worker of a shared cache, it also has every worker try each storage with its own keys.

    \b
    Examples:
      alluxio info doctor
      alluxio info doctor configuration --strict
      alluxio info doctor --json
    """
    if category not in ("all", "configuration"):
        warn_if_given("--defaults", because="it belongs to `info doctor configuration`")
    wants_defaults = category != "storage" and (defaults or form != "text")
    found = asyncio.run(_findings(invocation, category, form, wants_defaults))
    if category in ("all", "storage") and (faults := _storage_faults(invocation.configuration())) is not None:
        found["storageFaults"] = faults
    show(form, found, lambda: as_text(found))
    return 1 if strict and not _is_well(found) else 0


def _is_well(found: dict[str, Any]) -> bool:
    has_errors = any(problem["severity"] == ERROR for problem in found.get("problems") or ())
    differs = "configuration" in found and not words.is_clean(found["configuration"])
    return not (has_errors or differs or found.get("lostStorage"))


async def _findings(invocation: Invocation, category: str, form: str, defaults: bool) -> dict[str, Any]:
    """Return all findings. If no master serves, print the problems, which masters report even then, and raise."""
    client, conf = master_client(invocation), invocation.configuration()
    wants_problems = category in ("all", "problems")
    of_host = _of_this_host(conf) if wants_problems else []
    try:
        found = await reported(client, conf, _examine(client, category, defaults))
    except AlluxioError:
        if wants_problems and (known := [*of_host, *(await problems_at(client.finder.addresses, conf) or ())]):
            show(form, {"problems": known}, lambda: as_text({"problems": known}))
        raise
    if not wants_problems:
        return found
    problems = await problems_at(client.finder.addresses, conf)
    return {"problems": None if problems is None else [*of_host, *problems], **found}


def _of_this_host(conf: Configuration) -> list[dict[str, Any]]:
    """Return what `status` says about the processes, mounts and files of this host, which no master can see."""
    from pyalluxio.cli.status import facts
    from pyalluxio.processes.up import host_cache

    return list(facts.of_this_host(host_cache.used_by(conf), conf)["problems"])


def _storage_faults(conf: Configuration) -> list[str] | None:
    """Have the workers of a shared cache probe its storages: an idle one does not notice that its keys were revoked."""
    from pyalluxio.client.admin.storage_checks import warnings_of_all_storages
    from pyalluxio.processes.share.settings import CLIENT
    from pyalluxio.processes.up import host_cache

    if (cache := host_cache.used_by(conf)) is None or cache.share is None or cache.share.role == CLIENT:
        return None
    try:
        return cache.call(lambda fs: warnings_of_all_storages(fs.context))
    except AlluxioError as error:
        return [f"The workers' access to the storages was not checked. {error}"]


async def _examine(client: MasterClient, category: str, defaults: bool) -> dict[str, Any]:
    from pyalluxio.wire.gen import block_master_pb2, meta_master_pb2
    from pyalluxio.wire.methods import method

    found: dict[str, Any] = {}
    service = "alluxio.grpc.meta.MetaMasterClientService"
    safe_mode = meta_master_pb2.GetMasterInfoPOptions(filter=[meta_master_pb2.MasterInfoField.SAFE_MODE])
    # Called first: when it returns, a master serves, and every worker that can register is in the report.
    in_safe_mode = (await client.call(method(service, "GetMasterInfo"), safe_mode)).masterInfo.safeMode
    if category in ("all", "configuration"):
        keys = words.keys_of_own_defaults() if defaults else []
        request = meta_master_pb2.GetConfigReportPOptions(properties=keys)
        answer = await client.call(method(service, "GetConfigReport"), request)
        found["configuration"] = words.content(answer, in_safe_mode)
        if defaults:
            found["ownDefaults"] = words.own_defaults(answer)
    if category in ("all", "storage"):
        rpc = method("alluxio.grpc.block.BlockMasterClientService", "GetWorkerLostStorage")
        lost = await client.call(rpc, block_master_pb2.GetWorkerLostStoragePOptions())
        found["lostStorage"] = [
            {
                "worker": f"{each.address.host}:{each.address.rpcPort}",
                "paths": {tier: list(each.lostStorage[tier].storage) for tier in sorted(each.lostStorage)},
            }
            for each in lost.workerLostStorageInfo
        ]
    return found


def as_text(found: dict[str, Any]) -> Iterable[str]:
    """Yield the findings in the format of 2.9, after the problems."""
    yield from (printable(Problem.of(problem).line()) for problem in found.get("problems") or ())
    if [*found] == ["problems"] and not found["problems"]:
        yield PROBLEMS_UNKNOWN if found["problems"] is None else NO_PROBLEMS
    if "configuration" in found:
        yield from words.as_text(found["configuration"])
    if "lostStorage" in found:
        if not found["lostStorage"]:
            yield STORAGE_CLEAN
        for each in found["lostStorage"]:
            yield f"Worker {each['worker']} has lost these storage paths: "
            yield from (f"    {path} ({tier})" for tier, paths in each["paths"].items() for path in paths)
    yield from (f"WARNING: {printable(fault)}" for fault in found.get("storageFaults", ()))
    if "ownDefaults" in found:
        yield from words.own_defaults_as_text(found["ownDefaults"])
