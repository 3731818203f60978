"""`alluxio fs cat`, `head`, `tail`, `checksum`: commands that read the content of files."""

from __future__ import annotations

import hashlib
import sys
from typing import TYPE_CHECKING

import click

from pyalluxio.cli.forms import form_options, listing
from pyalluxio.cli.fs.support import bytes_of, each, fs_command, paths_argument, run, run_each
from pyalluxio.errors import InvalidArgument

if TYPE_CHECKING:
    from pyalluxio.cli.invocation import Invocation
    from pyalluxio.client.file_system import AsyncFileSystem

count_option = click.option(
    "-c", "--bytes", "count", default="1KB", show_default=True, help="How many bytes, such as 512 or 4KB."
)


@fs_command(
    "cat",
    """alluxio fs cat /data/part-0
    alluxio fs cat "/data/part-*" | sort""",
)
@paths_argument("PATH...")
@click.pass_obj
def cat(invocation: Invocation, words: tuple[str, ...]) -> int:
    """Print the content of files."""

    async def show(fs: AsyncFileSystem, path: str) -> None:
        async with await fs.open_file(path) as file:
            async for piece in file.chunks():
                sys.stdout.buffer.write(piece)
        sys.stdout.buffer.flush()

    return run_each(invocation, words, show)


@fs_command(
    "head",
    """alluxio fs head /data/log
    alluxio fs head -c 4KB /data/log""",
)
@count_option
@paths_argument("PATH")
@click.pass_obj
def head(invocation: Invocation, words: tuple[str, ...], count: str) -> int:
    """Print the first bytes of a file; no newline is added."""
    return _show_end(invocation, words, count, at_start=True)


@fs_command(
    "tail",
    """alluxio fs tail /data/log
    alluxio fs tail -c 4KB /data/log""",
)
@count_option
@paths_argument("PATH")
@click.pass_obj
def tail(invocation: Invocation, words: tuple[str, ...], count: str) -> int:
    """Print the last bytes of a file; no newline is added."""
    return _show_end(invocation, words, count, at_start=False)


def _show_end(invocation: Invocation, words: tuple[str, ...], count: str, *, at_start: bool) -> int:
    wanted = bytes_of(count)
    if wanted <= 0:
        raise InvalidArgument("specified bytes must be > 0")

    async def show(fs: AsyncFileSystem, path: str) -> None:
        async with await fs.open_file(path) as file:
            sys.stdout.buffer.write(await (file.read_start(wanted) if at_start else file.read_end(wanted)))
        sys.stdout.buffer.flush()

    return run_each(invocation, words, show)


@fs_command("checksum", "alluxio fs checksum /data/part-0")
@form_options()
@paths_argument("PATH")
@click.pass_obj
def checksum(invocation: Invocation, words: tuple[str, ...], form: str) -> int:
    """Read a file and print the MD5 of its content."""

    async def work(fs: AsyncFileSystem) -> None:
        async def one(path: str) -> None:
            digest = hashlib.md5(usedforsecurity=False)
            async with await fs.open_file(path) as file:
                async for piece in file.chunks():
                    digest.update(piece)
            md5 = digest.hexdigest()
            output(lambda: {"path": path, "md5": md5}, lambda: [f"md5sum: {md5}", ""])

        with listing(form) as output:
            await each(fs, words, one)

    return run(invocation, words, work)
