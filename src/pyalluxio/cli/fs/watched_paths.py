"""`alluxio fs startSync`, `stopSync`, `getSyncPathList`: the paths that the master keeps in sync automatically."""

from __future__ import annotations

from typing import TYPE_CHECKING

import click

from pyalluxio.cli.forms import TEXT, form_options, listing, printable, show
from pyalluxio.cli.fs.support import each, fs_command, paths_argument, run

if TYPE_CHECKING:
    from pyalluxio.cli.invocation import Invocation
    from pyalluxio.client.file_system import AsyncFileSystem

STATES = {
    "Not_Initially_Synced": "Initial Sync Skipped",
    "Syncing": "Initial Sync In Progress",
    "Initially_Synced": "Initial Sync Done",
}


@fs_command("startSync", "alluxio fs startSync /data/incoming")
@form_options(has_format=False)
@paths_argument("PATH...")
@click.pass_obj
def start(invocation: Invocation, words: tuple[str, ...], form: str) -> int:
    """Keep a path in sync: changes that other programs make in the under storage appear automatically."""

    async def work(fs: AsyncFileSystem) -> None:
        async def begin(path: str) -> None:
            if form == TEXT:
                click.echo(
                    f"Starting a full sync of '{printable(path)}'. "
                    "You can check the status of the sync using getSyncPathList cmd"
                )
            await fs.start_sync(path)
            output(lambda: {"path": path}, lambda: [f"Started automatic syncing of '{path}'."])

        with listing(form) as output:
            await each(fs, words, begin)

    return run(invocation, words, work)


@fs_command("stopSync", "alluxio fs stopSync /data/incoming")
@form_options(has_format=False)
@paths_argument("PATH...")
@click.pass_obj
def stop(invocation: Invocation, words: tuple[str, ...], form: str) -> int:
    """Stop keeping a path in sync; its files stay visible."""

    async def work(fs: AsyncFileSystem) -> None:
        async def end(path: str) -> None:
            await fs.stop_sync(path)
            output(lambda: {"path": path}, lambda: [f"Stopped automatic syncing of '{path}'."])

        with listing(form) as output:
            await each(fs, words, end)

    return run(invocation, words, work)


@fs_command("getSyncPathList", "alluxio fs getSyncPathList")
@form_options()
@click.pass_obj
def list_paths(invocation: Invocation, form: str) -> int:
    """List the paths that are kept in sync, and whether their first sync is done."""

    async def work(fs: AsyncFileSystem) -> None:
        found = await fs.synced_paths()
        content = [{"path": path, "state": state} for path, state in found.items()]
        lines = [f"{printable(path)}\t{STATES.get(state, state)}" for path, state in found.items()]
        show(form, content, lambda: ["The following paths are under active sync", *lines])

    return run(invocation, (), work, cluster_defaults=False)
