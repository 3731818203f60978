"""`alluxio fs loadMetadata`: load names and attributes from the under storage, without any data."""

from __future__ import annotations

import time
from typing import TYPE_CHECKING

import click

from pyalluxio import path as paths
from pyalluxio.cli.forms import form_options, listing
from pyalluxio.cli.fs.support import arity, each, fs_command, paths_argument, recursive_option, run
from pyalluxio.cli.ignored_options import accepted, warn_if_given
from pyalluxio.cli.master_calls import ask
from pyalluxio.errors import AlluxioError

if TYPE_CHECKING:
    from pyalluxio.cli.invocation import Invocation
    from pyalluxio.client.file_system import AsyncFileSystem

POLLING_MS = 10_000


@fs_command(
    "loadMetadata",
    """alluxio fs loadMetadata /data/2026
    alluxio fs loadMetadata -R -F /data
    alluxio fs loadMetadata -v2 -R -a /data""",
)
@recursive_option
@click.option("-F", "--force", "compares", is_flag=True, help="Also update or remove what has changed there.")
@click.option("-v2", "on_master", is_flag=True, help="As -F, but the master walks the tree.")
@click.option("-a", "--async", "in_background", is_flag=True, help="With -v2: Ctrl-C does not stop the master.")
@click.option(
    "-p", "--polling", "polling_ms", type=click.IntRange(100), help="With -a: interval between status reports, in ms."
)
@accepted("-d", type=click.Choice(["SINGLE_LISTING", "BFS", "DFS"]), because="the master chooses the order")
@click.option("-o", "--option", "operation", type=click.Choice(["load", "get", "cancel"]), default="load", hidden=True)
@click.option("-id", "group_id", type=click.IntRange(0), help="With -o get or -o cancel: the id that -v2 -a printed.")
@form_options(has_format=False)
@paths_argument("[PATH...]")
@click.pass_obj
def command(
    invocation: Invocation,
    words: tuple[str, ...],
    recursive: bool,
    compares: bool,
    on_master: bool,
    in_background: bool,
    polling_ms: int | None,
    operation: str,
    group_id: int | None,
    form: str,
) -> int:
    """Load the metadata of a file, or of a directory and its children, from the under storage.

    New files and directories appear in Alluxio; data is cached when it is read.
    """
    if (operation == "load") != (group_id is None):
        raise click.UsageError("-o get and -o cancel require -id, and only they accept it.")
    if not on_master and in_background:
        raise click.UsageError("-a requires -v2.")
    if group_id is not None:
        warn_if_given("-R", "-F", "-a", "-p", because=f"-o {operation} begins no load")
    elif not in_background:
        warn_if_given("-p", because="it belongs to -a")
    if on_master and compares:
        raise click.UsageError("-v2 includes what -F does; leave out -F.")
    if on_master or group_id is not None:
        from pyalluxio.cli.fs import sync_task

        arity(words, *((1, 1) if group_id is None else (0, 0)))
        if group_id is not None:
            act, group = {"get": sync_task.get, "cancel": sync_task.cancel}[operation], group_id
            ask(invocation, lambda client: act(client, group, form))
            return 0
        path, pause_ms = paths.parse_own(words[0]), (polling_ms or POLLING_MS) if in_background else None
        ask(
            invocation,
            lambda client: sync_task.load(client, path, recursive=recursive, polling_ms=pause_ms, form=form),
        )
        return 0
    arity(words, 1, None)

    async def work(fs: AsyncFileSystem) -> None:
        from pyalluxio.cli.fs.progress_line import progress_line
        from pyalluxio.client.admin.metadata_walk import MetadataWalk

        async def one(path: str) -> None:
            walk, began_s, failure = MetadataWalk(fs, compares=compares), time.monotonic(), None
            try:
                async with progress_line(
                    lambda: f"{walk.paths:,} paths in {walk.directories:,} directories: {walk.at}"
                ):
                    await walk.load(path, recursive=recursive)
            except AlluxioError as error:
                if not walk.failed:
                    raise  # the path itself, such as one that does not exist
                failure = error
            elapsed_ms = round((time.monotonic() - began_s) * 1000)
            counts = {"directories": walk.directories, "failed": walk.failed}
            output(lambda: {"path": path, **counts, "elapsedMs": elapsed_ms}, lambda: [f"Time elapsed {elapsed_ms}"])
            if failure is not None:
                raise failure

        with listing(form) as output:
            await each(fs, words, one)

    return run(invocation, words, work, cluster_defaults=False)
