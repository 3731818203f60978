"""`alluxio fs mkdir`, `touch`, `mv`, `rm`: create, rename and delete files and directories."""

from __future__ import annotations

from typing import TYPE_CHECKING

import click

from pyalluxio import path as paths
from pyalluxio.cli.forms import form_options, show
from pyalluxio.cli.fs.support import fs_command, new_path, paths_argument, recursive_option, run, run_each
from pyalluxio.cli.ignored_options import warn_if_given
from pyalluxio.client.shown_status import shown_file
from pyalluxio.errors import InvalidArgument

if TYPE_CHECKING:
    from pyalluxio.cli.invocation import Invocation
    from pyalluxio.client.file_system import AsyncFileSystem


@fs_command("mkdir", "alluxio fs mkdir /data /data/2026/11")
@paths_argument("PATH...")
@click.pass_obj
def mkdir(invocation: Invocation, words: tuple[str, ...]) -> int:
    """Create directories, and their parents where they are missing."""

    async def work(fs: AsyncFileSystem) -> None:
        for word in words:
            path = new_path(word)
            await fs.create_directory(path, recursive=True)
            click.echo(f"Successfully created directory {path}")

    return run(invocation, words, work)


@fs_command("touch", "alluxio fs touch /data/_SUCCESS")
@paths_argument("PATH")
@click.pass_obj
def touch(invocation: Invocation, words: tuple[str, ...]) -> int:
    """Create an empty file in a directory that exists."""

    async def work(fs: AsyncFileSystem) -> None:
        path = new_path(words[0])
        await fs.write_bytes(path, b"")
        click.echo(f"{path} has been created")

    return run(invocation, words, work)


@fs_command(
    "mv",
    """alluxio fs mv /data/old /data/new
    alluxio fs mv --thread 8 /data/2024 /archive/2024""",
)
@click.option(
    "--thread",
    "--threads",
    "threads",
    type=click.IntRange(1, 1024),
    help="Move to another mount point: copy this number of files at a time, then delete the source.",
)
@form_options(has_format=False)
@paths_argument("SOURCE TARGET")
@click.pass_obj
def mv(invocation: Invocation, words: tuple[str, ...], threads: int | None, form: str) -> int:
    """Rename a file or directory. The new name must not exist, not even as a directory to move into."""

    source, target = paths.parse_own(words[0]), new_path(words[1])

    def done(verb: str) -> None:
        show(form, {"source": source, "target": target}, lambda: [f"{verb} {source} to {target}"])

    async def work(fs: AsyncFileSystem) -> None:
        if threads is not None:
            from pyalluxio.cli.fs.copy_output import progress, report_of
            from pyalluxio.client.copy.moving import Mover, is_other_mount

            if await is_other_mount(fs, source, target):
                await Mover(fs, threads, report=report_of(form), progress=progress).move(source, target)
                done("Moved")
                return
            warn_if_given("--threads", because="a rename within a mount point copies no files")
        await fs.rename(source, target)
        done("Renamed")

    return run(invocation, words, work)


@fs_command(
    "rm",
    """alluxio fs rm /data/part-0
    alluxio fs rm -R /data/2025
    alluxio fs rm -R --alluxioOnly /data/2025""",
)
@recursive_option
@click.option("-U", "--skip-ufs-check", is_flag=True, help="Delete without comparing with the under storage first.")
@click.option("--alluxioOnly", "--alluxio-only", "alluxio_only", is_flag=True, help="Leave the under storage alone.")
@click.option(
    "-m", "--deleteMountPoint", "delete_mount_point", is_flag=True, help="Unmount mount points below the path."
)
@click.option(
    "-s",
    "--syncParentNextTime",
    "sync_parent_next_time",
    type=bool,
    default=None,
    help="Whether the next access to the parent checks the under storage; with --alluxioOnly.",
)
@paths_argument("PATH...")
@click.pass_obj
def rm(
    invocation: Invocation,
    words: tuple[str, ...],
    recursive: bool,
    skip_ufs_check: bool,
    alluxio_only: bool,
    delete_mount_point: bool,
    sync_parent_next_time: bool | None,
) -> int:
    """Delete files, and with -R directories with everything in them."""
    if not alluxio_only:
        warn_if_given("--syncParentNextTime", because="it belongs to --alluxioOnly")

    async def delete(fs: AsyncFileSystem, path: str) -> None:
        status = await shown_file(fs, path) or await fs.get_status(path)
        if status.is_directory and not recursive:
            raise InvalidArgument(f'{path} is a directory, to remove it, please use "rm -R/-r/--recursive <path>"')
        await fs.delete(
            path,
            recursive=recursive,
            alluxio_only=alluxio_only,
            unchecked=True if skip_ufs_check else None,
            delete_mount_point=delete_mount_point,
            sync_parent_next_time=sync_parent_next_time,
        )
        click.echo(f"{path} has been removed" + (" only from Alluxio space" if alluxio_only else ""))

    return run_each(invocation, words, delete)
