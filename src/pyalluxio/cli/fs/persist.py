"""`alluxio fs persist`: write files to the under storage."""

from __future__ import annotations

from typing import TYPE_CHECKING

import click

from pyalluxio.cli.forms import TEXT, form_options, show
from pyalluxio.cli.fs.support import expand, fs_command, paths_argument, run
from pyalluxio.cli.progress_bar import Amount, counted, progress_bar
from pyalluxio.concurrency.parallel import for_each
from pyalluxio.errors import AlluxioError, PermissionDenied, raise_all

if TYPE_CHECKING:
    from pyalluxio.cli.invocation import Invocation
    from pyalluxio.client.file_system import AsyncFileSystem


@fs_command(
    "persist",
    """alluxio fs persist /data/part-0
    alluxio fs persist -p 8 -t 60000 /data/2026""",
)
@click.option("-p", "--parallelism", type=click.IntRange(1, 256), default=4, show_default=True, help="Files at a time.")
@click.option(
    "-t", "--timeout", "timeout_ms", type=int, default=1_200_000, show_default=True, help="Bound per file, ms."
)
@click.option("-w", "--wait", "wait_ms", type=int, default=0, show_default=True, help="Delay before it starts, ms.")
@form_options(has_format=False)
@paths_argument("PATH...")
@click.pass_obj
def command(
    invocation: Invocation, words: tuple[str, ...], parallelism: int, timeout_ms: int, wait_ms: int, form: str
) -> int:
    """Write files that are only cached to the under storage, and wait until they are there.

    Persisted files that another program has deleted there are written again if they are completely cached. For
    large folders, `alluxio job submit --type persist` is faster, and continues without the command.
    """

    async def work(fs: AsyncFileSystem) -> None:
        from pyalluxio.client.persisting import statuses_at

        missing: list[tuple[str, int]] = []  # with their lengths
        failures: list[AlluxioError] = []
        for word in words:
            async for path in expand(fs, word):
                has_stored = False
                async for file in statuses_at(fs, path):
                    if file.is_persisted:
                        has_stored = has_stored or not file.is_directory
                    elif not file.is_directory:
                        missing.append((file.path, file.length))
                if has_stored:
                    missing += [(file, 0) for file in await _vanished(fs, path, failures)]
        if form == TEXT:
            click.echo(f"Found {len(missing)} files to persist.")
        persisted: list[str] = []
        done_bytes = 0

        async def one(path: str, length: int) -> None:
            nonlocal done_bytes
            try:
                await fs.persist(path, wait_s=timeout_ms / 1000, delay_ms=wait_ms)
            except AlluxioError as error:
                failures.append(error)
                return
            persisted.append(path)
            done_bytes += length
            show_progress(Amount(done_bytes, total_bytes, counted(len(persisted), len(missing), len(failures))))
            if form == TEXT:
                click.echo(f"({len(persisted)}/{len(missing)}) Successfully persisted file: {path}")

        total_bytes = sum(length for _, length in missing)
        with progress_bar("Persisting") as show_progress:
            show_progress(Amount(0, total_bytes, counted(0, len(missing), 0)))
            await for_each(missing, lambda file: one(*file), parallelism)
        if form != TEXT:
            show(form, {"fileCount": len(missing), "paths": persisted, "errors": list(map(str, failures))}, list)
        raise_all(failures)

    return run(invocation, words, work)


async def _vanished(fs: AsyncFileSystem, top: str, failures: list[AlluxioError]) -> list[str]:
    """Return the persisted files that are missing in the under storage and are written again; `failures` gets the rest.

    One call compares a whole tree with its storage, so only files that differ cost calls of their own.
    """
    found = []
    try:
        differing = await fs.inconsistent_paths(top)
    except PermissionDenied:  # persisting needs no permission to read
        differing = [top]
    for path in differing:
        try:
            if not await _is_stored_file(fs, path):
                continue
            await fs.persist(path)  # the master checks for the file, and does nothing if it exists
            if not await _is_stored_file(fs, path):
                found.append(path)
        except AlluxioError as error:
            failures.append(error)
    return found


async def _is_stored_file(fs: AsyncFileSystem, path: str) -> bool:
    status = await fs.get_status(path)
    return status.is_persisted and not status.is_directory
