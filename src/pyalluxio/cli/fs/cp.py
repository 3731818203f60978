"""`alluxio fs cp`: copies inside the cluster; `file://` names files of this machine."""

from __future__ import annotations

from typing import TYPE_CHECKING

import click

from pyalluxio.cli.forms import form_options
from pyalluxio.cli.fs.support import (
    bytes_of,
    fs_command,
    is_literal,
    new_path,
    paths_argument,
    recursive_option,
    run,
)
from pyalluxio.cli.ignored_options import warn_if_given
from pyalluxio.client.copy.local_names import LOCAL_SCHEME
from pyalluxio.errors import InvalidArgument

if TYPE_CHECKING:
    from pyalluxio.cli.invocation import Invocation
    from pyalluxio.client.file_system import AsyncFileSystem


@fs_command(
    "cp",
    """alluxio fs cp /data/part-0 /backup/part-0
    alluxio fs cp -R -p /data/2026 /backup/2026
    alluxio fs cp file:///tmp/report.csv /data/""",
)
@recursive_option
@click.option("--thread", "--threads", "threads", type=click.IntRange(1, 1024), help="Files at a time.")
@click.option("--buffersize", "--buffer-size", "buffer", default="8MB", show_default=True, help="Bytes at once.")
@click.option("-p", "--preserve", is_flag=True, help="Keep owner, group, mode and ACL.")
@form_options(has_format=False)
@paths_argument("SOURCE TARGET")
@click.pass_obj
def command(
    invocation: Invocation,
    words: tuple[str, ...],
    recursive: bool,
    threads: int | None,
    buffer: str,
    preserve: bool,
    form: str,
) -> int:
    """Copy SOURCE to TARGET; into it if it is a directory. -R copies directories, too."""
    source, target = words
    if not target.startswith(LOCAL_SCHEME):
        target = new_path(target)
    buffer_bytes = bytes_of(buffer)
    if any(word.startswith(LOCAL_SCHEME) for word in words):
        warn_if_given("--preserve", because="it applies only to copies inside the cluster")

    async def work(fs: AsyncFileSystem) -> None:
        from pyalluxio.cli.fs.copy_output import copied, progress, report_of
        from pyalluxio.client.copy.copy_plan import Plan
        from pyalluxio.client.copy.copying import Copier
        from pyalluxio.client.copy.local_names import local_path

        report = report_of(form)
        copier = Copier(fs, threads, buffer_bytes, preserve, report=report, progress=progress)
        plan = Plan(fs, preserve, is_literal=is_literal(), report=report)
        is_from_local, is_to_local = (word.startswith(LOCAL_SCHEME) for word in words)
        if is_from_local and is_to_local:
            raise InvalidArgument("Both paths are local; use the system's cp.")
        if is_from_local:
            await plan.from_local(local_path(source), target)
        elif is_to_local:
            await plan.to_local(source, local_path(target))
        else:
            await plan.inside(source, target, recursive=recursive)
        with copied(form, source, target, plan):
            await plan.carry_out(copier)

    return run(invocation, words, work)
