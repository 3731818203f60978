"""`alluxio fs pin`, `unpin`, `free`: keep files in the cache, or drop them from it."""

from __future__ import annotations

from typing import TYPE_CHECKING

import click

from pyalluxio.cli.fs.support import fs_command, paths_argument, run_each

if TYPE_CHECKING:
    from pyalluxio.cli.invocation import Invocation
    from pyalluxio.client.file_system import AsyncFileSystem


@fs_command(
    "pin",
    """alluxio fs pin /data/lookup
    alluxio fs pin /data/lookup SSD""",
)
@paths_argument("PATH [MEDIUM...]")
@click.pass_obj
def pin(invocation: Invocation, words: tuple[str, ...]) -> int:
    """Keep a file, or everything below a directory, from being evicted: PATH [MEDIUM ...]."""

    async def change(fs: AsyncFileSystem, path: str) -> None:
        await fs.set_attribute(path, pinned=True, pinned_media=words[1:])
        click.echo(f"File '{path}' was successfully pinned.")

    return run_each(invocation, words[:1], change)


@fs_command("unpin", "alluxio fs unpin /data/lookup")
@paths_argument("PATH")
@click.pass_obj
def unpin(invocation: Invocation, words: tuple[str, ...]) -> int:
    """Let a file, or everything below a directory, be evicted again."""

    async def change(fs: AsyncFileSystem, path: str) -> None:
        await fs.set_attribute(path, pinned=False)
        click.echo(f"File '{path}' was successfully unpinned.")

    return run_each(invocation, words, change)


@fs_command(
    "free",
    """alluxio fs free /data/2025
    alluxio fs free -f /data/pinned""",
)
@click.option("-f", "--force", "forced", is_flag=True, help="Free pinned files too; it unpins them.")
@paths_argument("PATH")
@click.pass_obj
def free(invocation: Invocation, words: tuple[str, ...], forced: bool) -> int:
    """Drop the cached copies of a file, or of everything below a directory; the under storage keeps the data."""

    async def drop(fs: AsyncFileSystem, path: str) -> None:
        await fs.free(path, recursive=True, forced=forced)
        click.echo(f"{path} was successfully freed from Alluxio space.")

    return run_each(invocation, words, drop)
