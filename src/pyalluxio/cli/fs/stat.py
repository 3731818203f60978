"""`alluxio fs stat` and `location`: the attributes of a path, and the hosts that hold its blocks."""

from __future__ import annotations

from typing import TYPE_CHECKING

import click

from pyalluxio.cli.forms import TEXT, form_options, listing
from pyalluxio.cli.fs.support import arity, each, fs_command, paths_argument, run
from pyalluxio.cli.ignored_options import warn_if_given
from pyalluxio.errors import InvalidPath

if TYPE_CHECKING:
    from pyalluxio.cli.invocation import Invocation
    from pyalluxio.client.file_system import AsyncFileSystem


@fs_command(
    "stat",
    """alluxio fs stat /data/part-0
    alluxio fs stat -f "%N %z %u" "/data/*"
    alluxio fs stat --file-id 33554431""",
)
@click.option(
    "-f", "--format", "pattern", help="%N name, %z bytes, %u owner, %g group, %i id, %y and %Y time, %b blocks."
)
@click.option("--path", "path_option", help="The path, as an option.")
@click.option("--file-id", type=int, help="The id of a file or directory instead of its path.")
@form_options(has_format=False)
@paths_argument("[PATH...]")
@click.pass_obj
def stat(
    invocation: Invocation,
    words: tuple[str, ...],
    pattern: str | None,
    path_option: str | None,
    file_id: int | None,
    form: str,
) -> int:
    """Show the status of a path: its attributes, its blocks and where they are."""
    words = (*words, path_option) if path_option is not None else words
    arity(words, 0 if file_id is not None else 1, None)
    if form != TEXT:
        warn_if_given("--format", because="it applies only to text")

    async def work(fs: AsyncFileSystem) -> None:
        from pyalluxio.cli.fs import data as fs_data
        from pyalluxio.cli.fs import format as fs_format

        async def one(path: str) -> None:
            status = await fs.get_status(path)
            output(
                lambda: {**fs_data.of_file(status), "blocks": [fs_data.of_block(block) for block in status.blocks]},
                lambda: fs_format.stat_lines(status) if pattern is None else [fs_format.stat_format(status, pattern)],
            )

        with listing(form) as output:
            await each(fs, words if file_id is None else [*words, await fs.get_file_path(file_id)], one)

    return run(invocation, words, work, cluster_defaults=False)


@fs_command("location", "alluxio fs location /data/part-0")
@form_options()
@paths_argument("PATH")
@click.pass_obj
def location(invocation: Invocation, words: tuple[str, ...], form: str) -> int:
    """Print one host for every cached block of a file; a host with two blocks is printed twice."""

    async def work(fs: AsyncFileSystem) -> None:
        async def one(path: str) -> None:
            status = await fs.get_status(path)
            if status.is_directory:
                raise InvalidPath(f'Path "{path}" must be a file.')
            hosts = [copy.address.host for block in status.blocks for copy in block.locations]
            output(
                lambda: {"path": path, "fileId": status.file_id, "hosts": hosts},
                lambda: [f"{path} with file id {status.file_id} is on nodes: ", *hosts],
            )

        with listing(form) as output:
            await each(fs, words, one)

    return run(invocation, words, work, cluster_defaults=False)
