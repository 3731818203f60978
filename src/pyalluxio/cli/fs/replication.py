"""`alluxio fs setReplication`: how many workers have a copy of each block."""

from __future__ import annotations

from typing import TYPE_CHECKING

import click

from pyalluxio.cli.forms import form_options, listing
from pyalluxio.cli.fs.support import each, fs_command, paths_argument, run

if TYPE_CHECKING:
    from pyalluxio.cli.invocation import Invocation
    from pyalluxio.client.file_system import AsyncFileSystem

NO_MAXIMUM = -1
INVALID = "Invalid values for '--max' and '--min' options"


@fs_command(
    "setReplication",
    """alluxio fs setReplication --min 2 /results
    alluxio fs setReplication --min 0 --max 3 /data/2025""",
)
@click.option("--min", "least", type=int, help="Minimum number of copies; 0 for no minimum.")
@click.option("--max", "most", type=int, help="Maximum number of copies; -1 for no maximum.")
@click.option(
    "-R", "recursive", is_flag=True, help="Accepted as in 2.9: directories are always changed with all files."
)
@form_options(has_format=False)
@paths_argument("PATH")
@click.pass_obj
def command(
    invocation: Invocation, words: tuple[str, ...], least: int | None, most: int | None, recursive: bool, form: str
) -> int:
    """Set how many copies of each block are kept, for a file or all files below a directory. A minimum pins them."""
    if least is None and most is None:
        raise click.UsageError("At least one option of '--max' or '--min' must be specified")
    floor = least or 0
    if floor < 0:
        raise click.UsageError(f"{INVALID}: --min {least} is below 0")
    if most is not None and most != NO_MAXIMUM and most < floor:
        raise click.UsageError(f"{INVALID}: --max {most} is below {floor}")

    async def work(fs: AsyncFileSystem) -> None:
        async def change(path: str) -> None:
            await fs.set_attribute(path, replication_min=least, replication_max=most, recursive=recursive)
            lines = [f"Changed the replication level of {path}"]
            lines += [] if most is None else [f"replicationMax was set to {most}"]
            lines += [] if least is None else [f"replicationMin was set to {least}"]
            output(lambda: {"path": path, "replicationMin": least, "replicationMax": most}, lambda: [*lines, ""])

        with listing(form) as output:
            await each(fs, words, change)

    return run(invocation, words, work)
