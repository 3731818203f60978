"""`alluxio process remove-worker` and `enable-worker`; 2.9's `fsadmin decommissionWorker` and `enableWorker`."""

from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING

import click

from pyalluxio.cli.invocation import Invocation
from pyalluxio.cli.lazy import HELP_NAMES
from pyalluxio.cli.master_calls import master_client
from pyalluxio.errors import AlluxioError, InvalidArgument, Status

if TYPE_CHECKING:
    from collections.abc import Sequence

    from pyalluxio.client.admin.workers import KnownWorker, WorkerAdministration


# The exit codes of 2.9's `fsadmin decommissionWorker`.
FAILED, LOST_MASTER, NOT_IDLE, LOST_WORKERS = 1, 2, 3, 10

names_argument = click.argument("names", nargs=-1, metavar="HOST[:PORT]...")
addresses_option = click.option(
    "-a", "--addresses", "-n", "--name", "more", help="The same, separated by commas, as in 2.9."
)


@click.command("remove-worker", context_settings=HELP_NAMES)
@names_argument
@addresses_option
@click.option(
    "-w", "--wait", default="5m", show_default=True, help="How long to wait until the workers are safe to stop."
)
@click.option("-d", "--disable", is_flag=True, help="Keep them out after a restart, too, until `enable-worker`.")
@click.option("--own", is_flag=True, help="The worker that this host's configuration describes; on a large host, all.")
@click.pass_obj
def remove_worker(
    invocation: Invocation, names: tuple[str, ...], more: str | None, wait: str, disable: bool, own: bool
) -> int:
    """Take workers out of service and wait until they are safe to stop.

    New blocks go to other workers. Blocks that exist only on these workers are copied to others, or written to the
    under storage when those are full; until then they are read from here. The workers serve again after a restart.

    Exit code 0: they are safe to stop. 1: nothing was done. 2: no master answered. 3: they are still needed. 10: they
    stopped reporting.

    \b
    Examples:
      alluxio process remove-worker host2
      alluxio process remove-worker host2:30000 host3:30000 --wait 30m
    """
    from pyalluxio.conf.values import parse_duration_ms

    own_name = _own_name(invocation) if own else None
    wanted = _wanted([*names, own_name] if own_name else names, more)
    timeout_s = parse_duration_ms(wait) / 1000
    try:
        return asyncio.run(_remove(invocation, wanted, own_name, timeout_s, disable))
    except AlluxioError as error:
        click.echo(str(error), err=True)
        return LOST_MASTER if error.status in (Status.UNAVAILABLE, Status.DEADLINE_EXCEEDED) else FAILED


async def _remove(
    invocation: Invocation, names: Sequence[str], own_name: str | None, timeout_s: float, disable: bool
) -> int:
    from pyalluxio.client.admin.workers import SILENT_S, WorkerAdministration, what_keeps

    client = master_client(invocation)
    try:
        administration = WorkerAdministration(client)
        interval_s = invocation.configuration().duration_ms("alluxio.user.worker.list.refresh.interval") / 1000
        workers: list[KnownWorker] = []
        left: list[KnownWorker] = []
        # A worker of a starting host may register during the wait, and then get the blocks of its neighbours.
        while not left and (new := await _unremoved(administration, names, own_name, workers)):
            for worker in new:
                await administration.remove(worker, disable=disable)
                click.echo(f"Worker {worker.name} is out of service: new blocks go to other workers.")
            workers = list({worker.name: worker for worker in (*workers, *new)}.values())
            left = await administration.until_idle(
                workers,
                clients_ask_every_s=interval_s,
                timeout_s=timeout_s,
                report=lambda one: click.echo(what_keeps(one), err=True),
            )
    finally:
        await client.close()
    needed = {worker.name: worker for worker in left}
    for worker in workers:
        if worker.name not in needed:
            click.echo(f"Worker {worker.name} is safe to stop: all its data is elsewhere too, and no client uses it.")
    silent = [worker for worker in left if worker.silent_s >= SILENT_S]
    for worker in silent:
        click.echo(f"Worker {worker.name} has not reported for {worker.silent_s} s.", err=True)
    if len(silent) < len(left):
        for worker in left:
            if worker not in silent:
                click.echo(
                    f"{what_keeps(worker)} after {timeout_s:g} s. Do not stop it; repeat the command to keep waiting.",
                    err=True,
                )
        return NOT_IDLE
    return LOST_WORKERS if silent else 0


async def _unremoved(
    administration: WorkerAdministration, names: Sequence[str], own_name: str | None, removed: Sequence[KnownWorker]
) -> list[KnownWorker]:
    """Return the workers that the names stand for by now, without those that were removed."""
    from pyalluxio.client.admin.workers import group_of

    workers = await administration.named(names)
    if own := next((worker for worker in workers if worker.name == own_name), None):
        workers += group_of(own, await administration.workers())
    done = {worker.name for worker in removed}
    return list({worker.name: worker for worker in workers if worker.name not in done}.values())


@click.command("enable-worker", context_settings=HELP_NAMES)
@names_argument
@addresses_option
@click.pass_obj
def enable_worker(invocation: Invocation, names: tuple[str, ...], more: str | None) -> None:
    """Put workers back into service.

    \b
    Example:
      alluxio process enable-worker host2
    """
    asyncio.run(_enable(invocation, _wanted(names, more)))


async def _enable(invocation: Invocation, names: Sequence[str]) -> None:
    from pyalluxio.client.admin.workers import WorkerAdministration

    client = master_client(invocation)
    try:
        administration = WorkerAdministration(client)
        for worker in await administration.named(names):
            await administration.enable(worker)
            click.echo(f"Worker {worker.name} is in service.")
    finally:
        await client.close()


def _own_name(invocation: Invocation) -> str:
    from pyalluxio.conf.addresses import worker_host

    conf = invocation.configuration()
    return f"{worker_host(conf)}:{conf.integer('alluxio.worker.web.port')}"


def _wanted(names: Sequence[str], more: str | None) -> list[str]:
    wanted = [*names, *(part.strip() for part in (more or "").split(",") if part.strip())]
    if not wanted:
        raise InvalidArgument("Name at least one worker, by its host or host:port; `info nodes` lists them.")
    return wanted
