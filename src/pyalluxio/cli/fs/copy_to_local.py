"""`alluxio fs copyToLocal`: files of the cluster to this machine."""

from __future__ import annotations

from typing import TYPE_CHECKING

import click

from pyalluxio.cli.fs.support import bytes_of, fs_command, is_literal, paths_argument, run

if TYPE_CHECKING:
    from pyalluxio.cli.invocation import Invocation
    from pyalluxio.client.file_system import AsyncFileSystem


@fs_command(
    "copyToLocal",
    """alluxio fs copyToLocal /data/report.csv .
    alluxio fs copyToLocal "/data/part-*" ./parts""",
)
@click.option("--thread", "--threads", "threads", type=click.IntRange(1, 1024), help="Files at a time.")
@click.option("--buffersize", "--buffer-size", "buffer", default="64MB", show_default=True, help="Bytes at once.")
@paths_argument("SOURCE TARGET")
@click.pass_obj
def command(invocation: Invocation, words: tuple[str, ...], threads: int | None, buffer: str) -> int:
    """Copy a file, or the content of a directory, to this machine: SOURCE TARGET. Existing files are replaced.

    Everything that a SOURCE with `*` matches is copied into TARGET under its own name.
    """
    buffer_bytes = bytes_of(buffer)

    async def work(fs: AsyncFileSystem) -> None:
        from pyalluxio.cli.fs.copy_output import progress, report
        from pyalluxio.client.copy.copy_plan import Plan
        from pyalluxio.client.copy.copying import Copier
        from pyalluxio.client.copy.local_names import local_path

        plan = Plan(fs, is_literal=is_literal(), report=report)
        await plan.to_local(words[0], local_path(words[1]))
        copier = Copier(fs, threads, buffer_bytes, report=report, progress=progress)
        await plan.carry_out(copier)

    return run(invocation, words[:1], work)
