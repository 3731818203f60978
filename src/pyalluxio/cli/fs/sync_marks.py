"""`alluxio fs needsSync`, `syncDirNextTime`: whether the next access compares a path with the under storage."""

from __future__ import annotations

from typing import TYPE_CHECKING

import click

from pyalluxio.cli.forms import TEXT, form_options, listing
from pyalluxio.cli.fs.support import each, fs_command, paths_argument, run
from pyalluxio.errors import NotDirectory

if TYPE_CHECKING:
    from pyalluxio.cli.invocation import Invocation
    from pyalluxio.client.file_system import AsyncFileSystem


@fs_command("needsSync", "alluxio fs needsSync /data/2026")
@form_options(has_format=False)
@paths_argument("PATH...")
@click.pass_obj
def needs_sync(invocation: Invocation, words: tuple[str, ...], form: str) -> int:
    """Make the next access to a path compare it with the under storage, whatever the sync interval is.

    The path may be missing in Alluxio, because another program has just written it.
    """

    async def work(fs: AsyncFileSystem) -> None:
        async def mark(path: str) -> None:
            await fs.needs_sync(path)
            if form != TEXT:  # 2.9 prints nothing
                output(lambda: {"path": path}, list)

        with listing(form) as output:
            await each(fs, words, mark)

    return run(invocation, words, work)


@fs_command(
    "syncDirNextTime",
    """alluxio fs syncDirNextTime true /data/2026
    alluxio fs syncDirNextTime false /data/2026""",
)
@form_options(has_format=False)
@paths_argument("true|false PATH")
@click.pass_obj
def sync_dir_next_time(invocation: Invocation, words: tuple[str, ...], form: str) -> int:
    """Make the next access to a directory compare it with the under storage, or skip that: true|false PATH.

    `false` also restarts the sync interval.
    """
    choice = words[0].lower()
    if choice not in ("true", "false"):
        raise click.UsageError(f'Expected true or false, not "{words[0]}".')

    async def work(fs: AsyncFileSystem) -> None:
        async def mark(path: str) -> None:
            if not (await fs.get_status(path)).is_directory:
                raise NotDirectory(f"{path} is a file; use `alluxio fs needsSync` for files.")
            if choice == "true":
                await fs.needs_sync(path)
            else:
                await fs.skip_sync(path)
            what = "trigger" if choice == "true" else "skip"
            output(
                lambda: {"path": path, "syncs": choice == "true"},
                lambda: [f"Successfully marked the dir {path} to {what} metadata sync on next access"],
            )

        with listing(form) as output:
            await each(fs, words[1:], mark)

    return run(invocation, words[1:], work)
