"""Metadata syncs that run on the master: `alluxio fs loadMetadata -v2`."""

from __future__ import annotations

import asyncio
from collections.abc import Iterator
from typing import TYPE_CHECKING, Any

import click

from pyalluxio.cli.forms import TEXT, printable, show
from pyalluxio.cli.fs.progress_line import progress_line
from pyalluxio.errors import AlluxioError
from pyalluxio.wire.gen import file_system_master_pb2 as pb
from pyalluxio.wire.gen import fscommon_pb2
from pyalluxio.wire.methods import method

if TYPE_CHECKING:
    from pyalluxio.client.masters.master_client import MasterClient

SERVICE = "alluxio.grpc.file.FileSystemMasterClientService"
POLL_S = 0.2


async def load(client: MasterClient, path: str, *, recursive: bool, polling_ms: int | None, form: str) -> None:
    """Start a sync, wait until it ends, and print its result.

    polling_ms  the sync continues without this command, which prints its state so often; None: it is cancelled with it
    """
    depth = fscommon_pb2.ALL if recursive else fscommon_pb2.ONE
    request = pb.SyncMetadataPRequest(path=path, options=pb.SyncMetadataPOptions(loadDescendantType=depth))
    if polling_ms is None and form == TEXT:
        click.echo("Starting metadata sync..")
    group_id = (await client.call(method(SERVICE, "SyncMetadataAsync"), request)).taskGroupId
    if polling_ms is not None and form == TEXT:
        click.echo(f"Task group {group_id} has been submitted successfully.")
        click.echo(f"It continues if this command ends. To cancel it: alluxio fs loadMetadata -o cancel -id {group_id}")
    tasks, reported = await _task(client, group_id), ""
    try:
        async with progress_line(lambda: f"{sum(task.successOpCount for task in tasks):,} paths compared"):
            while any(task.state == pb.RUNNING for task in tasks):
                if (problem := tasks[0].exception.exceptionMessage) not in ("", reported):
                    click.echo(printable(reported := problem), err=True)
                await asyncio.sleep(POLL_S if polling_ms is None else polling_ms / 1000)
                tasks = await _task(client, group_id)
                if polling_ms is not None and form == TEXT and any(task.state == pb.RUNNING for task in tasks):
                    _print(tasks, form)
    except asyncio.CancelledError:
        if polling_ms is None:
            await client.call(
                method(SERVICE, "CancelSyncMetadata"), pb.CancelSyncMetadataPRequest(taskGroupId=group_id)
            )
        raise
    if polling_ms is None and form == TEXT:
        click.echo("Sync Metadata finished")
    _report(tasks, form)


async def get(client: MasterClient, group_id: int, form: str) -> None:
    """Print the state of a sync."""
    _report(await _task(client, group_id), form)


async def cancel(client: MasterClient, group_id: int, form: str) -> None:
    """Cancel a sync. Raises AlluxioError: it has ended already."""
    request = pb.CancelSyncMetadataPRequest(taskGroupId=group_id)
    if not (await client.call(method(SERVICE, "CancelSyncMetadata"), request)).success:
        raise AlluxioError(f"Task group {group_id} has ended already.")
    show(form, {"cancelled": group_id}, lambda: [f"Task group {group_id} cancelled"])


async def _task(client: MasterClient, group_id: int) -> Any:
    request = pb.GetSyncProgressPRequest(taskGroupId=group_id)
    return (await client.call(method(SERVICE, "GetSyncProgress"), request)).task


def _report(tasks: Any, form: str) -> None:
    """Print the tasks of a group. Raises AlluxioError: one of them failed."""
    _print(tasks, form)
    failed = [task.exception.exceptionMessage for task in tasks if task.state == pb.FAILED]
    if failed:
        raise AlluxioError("\n".join(failed))


def _print(tasks: Any, form: str) -> None:
    show(form, [_data(task) for task in tasks], lambda: [line for task in tasks for line in _lines(task)])


def _data(task: Any) -> dict[str, Any]:
    return {
        "id": task.id,
        "state": pb.SyncMetadataState.Name(task.state),
        "durationMs": task.syncDurationMs,
        "compared": task.successOpCount,
        "info": task.taskInfoString,
        "problem": task.exception.exceptionMessage,
    }


def _lines(task: Any) -> Iterator[str]:
    """Yield the lines of 2.9."""
    state = pb.SyncMetadataState.Name(task.state)
    colour = {"SUCCEEDED": "green", "FAILED": "red"}.get(state)
    yield f"Task id: {task.id}"
    yield click.style(f"State: {state}", fg=colour)
    yield f"Sync duration: {task.syncDurationMs}"
    yield f"Ops/sec: {task.successOpCount * 1000 / max(task.syncDurationMs, 1):.1f}"
    yield f"Task info:\n\t{printable(task.taskInfoString)}"
    yield f"Task stats:\n\t{printable(task.taskStatString)}"
    if state != "RUNNING":
        word = {"SUCCEEDED": "Completed", "FAILED": "Failed"}.get(state, "Canceled")
        yield click.style(f"Load Metadata {word}.", fg=colour)
