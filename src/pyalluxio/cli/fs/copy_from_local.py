"""`alluxio fs copyFromLocal`: files of this machine into the cluster."""

from __future__ import annotations

from typing import TYPE_CHECKING

import click

from pyalluxio.cli.fs.support import bytes_of, fs_command, is_literal, new_path, paths_argument, run

if TYPE_CHECKING:
    from pyalluxio.cli.invocation import Invocation
    from pyalluxio.client.file_system import AsyncFileSystem


@fs_command(
    "copyFromLocal",
    """alluxio fs copyFromLocal report.csv /data/report.csv
    alluxio fs copyFromLocal --thread 8 ./results /data/results""",
)
@click.option("--thread", "--threads", "threads", type=click.IntRange(1, 1024), help="Files at a time.")
@click.option("--buffersize", "--buffer-size", "buffer", default="8MB", show_default=True, help="Bytes at once.")
@paths_argument("SOURCE TARGET")
@click.pass_obj
def command(invocation: Invocation, words: tuple[str, ...], threads: int | None, buffer: str) -> int:
    """Copy a local file, or the content of a local folder: SOURCE TARGET."""
    target = new_path(words[1])
    buffer_bytes = bytes_of(buffer)

    async def work(fs: AsyncFileSystem) -> None:
        import random

        from pyalluxio.cli.fs.copy_output import progress, report
        from pyalluxio.client.copy.copy_plan import Plan
        from pyalluxio.client.copy.copying import Copier
        from pyalluxio.client.copy.local_names import local_path
        from pyalluxio.client.policy import policy_of

        key = "alluxio.user.file.copyfromlocal.block.location.policy.class"
        policy = policy_of(fs.configuration, key, random.Random())
        copier = Copier(fs, threads, buffer_bytes, policy=policy, report=report, progress=progress)
        plan = Plan(fs, is_literal=is_literal(), report=report)
        await plan.from_local(local_path(words[0]), target)
        await plan.carry_out(copier)

    return run(invocation, words[1:], work)
