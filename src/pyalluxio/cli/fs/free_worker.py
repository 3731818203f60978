"""`alluxio fs freeWorker`: delete the cached blocks of one worker."""

from __future__ import annotations

import asyncio
import contextlib
from typing import TYPE_CHECKING, Any

import click

from pyalluxio.cli.forms import TEXT, form_options, show
from pyalluxio.cli.fs.support import arity, fs_command
from pyalluxio.cli.master_calls import ask
from pyalluxio.errors import AlluxioError, FailedPrecondition, NotFound

if TYPE_CHECKING:
    from pyalluxio.cli.invocation import Invocation
    from pyalluxio.client.admin.workers import KnownWorker
    from pyalluxio.client.masters.master_client import MasterClient

TIMEOUT_S = 3600.0
LOOK_INTERVAL_S = 1.0


@fs_command(
    "freeWorker",
    """alluxio fs freeWorker w1
    alluxio fs freeWorker w1:30000""",
)
@form_options(has_format=False)
@click.argument("words", nargs=-1, metavar="HOST")
@click.pass_obj
def command(invocation: Invocation, words: tuple[str, ...], form: str) -> int:
    """Delete the cached blocks of a worker, which stays in service; the under storage keeps the data.

    Blocks of files that are not in the under storage stay, and are reported as an error.
    """
    arity(words, 1, 1)

    async def work(client: MasterClient) -> None:
        from pyalluxio.client.admin.workers import WorkerAdministration

        administration = WorkerAdministration(client)
        known = await administration.workers()
        if not any(worker.has_name(words[0]) for worker in known):
            names = ", ".join(worker.name for worker in known) or "none"
            raise NotFound(f"Worker {words[0]} is not found in Alluxio. Registered workers: {names}.")
        workers = await administration.named(words)
        name = workers[0].name if len(workers) == 1 else words[0]
        freed = _sum_of([await _freed(invocation, client, worker) for worker in workers])
        content = {
            "worker": name,
            "freedBlocks": freed.freedBlocks,
            "onlyCopies": freed.onlyCopies,
            "blocksInUse": freed.blocksInUse,
        }
        if form != TEXT:
            show(form, content, list)
        kept = {
            "of files that are not in the under storage; `alluxio fs persist` writes them there": freed.onlyCopies,
            "that are being read": freed.blocksInUse,
        }
        left = " and ".join(f"{count:,} {why}" for why, count in kept.items() if count)
        if left:
            raise FailedPrecondition(f"{freed.freedBlocks:,} blocks of {name} were freed. It keeps {left}.")
        if form == TEXT:
            click.echo("Target worker has been freed successfully.")

    ask(invocation, work)
    return 0


def _sum_of(replies: list[Any]) -> Any:
    counts = ("freedBlocks", "onlyCopies", "blocksInUse")
    return type(replies[0])(**{count: sum(getattr(each, count) for each in replies) for count in counts})


async def _freed(invocation: Invocation, client: MasterClient, worker: KnownWorker) -> Any:
    """Let a worker free its blocks, and return its answer; show on a terminal how much it still has."""
    from pyalluxio.cli.fs.progress_line import progress_line
    from pyalluxio.client.masters.connection import channel_options
    from pyalluxio.wire.client.channel import Channel
    from pyalluxio.wire.gen import block_worker_pb2 as pb
    from pyalluxio.wire.methods import method

    used_bytes = 0

    async def look() -> None:
        nonlocal used_bytes
        while True:
            with contextlib.suppress(AlluxioError):  # only the progress is missing then
                used_bytes = sum(
                    each.used_bytes for each in await client.workers() if each.worker_id == worker.worker_id
                )
            await asyncio.sleep(LOOK_INTERVAL_S)

    channel = Channel(worker.rpc_address, channel_options(invocation.configuration()))
    looking = asyncio.create_task(look())
    try:
        async with progress_line(lambda: f"{worker.name} still has {used_bytes:,} bytes"):
            rpc = method("alluxio.grpc.block.BlockWorker", "FreeWorker")
            return await channel.unary(rpc, pb.FreeWorkerRequest(), TIMEOUT_S)
    finally:
        looking.cancel()
        await asyncio.wait({looking})
        await channel.close()
