"""`alluxio fs distributedCp`, `fs distributedMv` and `job submit`: copy or move files with the workers."""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING, Any

import click

from pyalluxio import path as paths
from pyalluxio.cli.forms import form_options
from pyalluxio.cli.fs.support import fs_command, is_pattern, new_path, paths_argument, run
from pyalluxio.cli.ignored_options import accepted, warn_if_given
from pyalluxio.cli.lazy import HELP_NAMES
from pyalluxio.errors import InvalidArgument

if TYPE_CHECKING:
    from pyalluxio.cli.invocation import Invocation
    from pyalluxio.client.file_system import AsyncFileSystem

COPY, MOVE = "cp", "mv"
IN_PLACE = ("persist", "free", "sync")


def _warn_of_batch_size(context: click.Context, parameter: click.Parameter, size: int) -> int:
    warn_if_given("--batch-size", because="masters choose the size, unless they are those of Alluxio 2.9")
    return size


def common_options(function: Callable[..., Any]) -> Callable[..., Any]:
    """Add the options of all commands that begin a job on files and wait for it."""
    options = (
        accepted("--active-jobs", type=click.IntRange(min=1), because="the cluster sets its own limit"),
        click.option(
            "--batch-size",
            type=click.IntRange(min=1),
            default=1,
            callback=_warn_of_batch_size,
            help="Files per task; only official job masters use it.",
        ),
        click.option("--async", "at_once", is_flag=True, help="Return at once, without waiting for the job to finish."),
    )
    for option in reversed(options):
        function = option(function)
    return form_options(has_format=False)(function)


overwrite_option = click.option(
    "--overwrite", type=bool, default=True, show_default="true", metavar="true|false", help="Replace existing files."
)


@fs_command(
    "distributedCp",
    """alluxio fs distributedCp /data/2026 /backup/2026
    alluxio fs distributedCp --async --overwrite false /data/2026 /backup/2026""",
)
@common_options
@overwrite_option
@paths_argument("SOURCE TARGET")
@click.pass_obj
def distributed_cp(invocation: Invocation, /, words: tuple[str, ...], **options: Any) -> int:
    """Copy a file or folder with the workers. TARGET is the full path of the copy, not its parent folder.

    Waits for the result, and fails if a file could not be copied. The copy continues if the command is interrupted or
    the leading master fails.
    """
    return _run(invocation, COPY, *words, **options)


@fs_command("distributedMv", "alluxio fs distributedMv /ufs-a/2026 /ufs-b/2026")
@common_options
@overwrite_option
@paths_argument("SOURCE TARGET")
@click.pass_obj
def distributed_mv(invocation: Invocation, /, words: tuple[str, ...], **options: Any) -> int:
    """Move a file or folder with the workers, also to another under storage, and wait for the result.

    A file is deleted only after its copy is complete. Files that could not be moved are kept and listed.
    """
    return _run(invocation, MOVE, *words, **options)


@click.command("submit", context_settings=HELP_NAMES)
@click.option("--type", "kind", type=click.Choice([COPY, MOVE, *IN_PLACE]), required=True, help="What to do.")
@click.option("--src", "source", required=True, metavar="PATH", help="The file or folder.")
@click.option(
    "--dst",
    "target",
    default="",
    metavar="PATH",
    help="For cp and mv: the full path of the copy, not its parent folder.",
)
@common_options
@overwrite_option
@click.pass_obj
def submit(invocation: Invocation, /, kind: str, source: str, target: str, **options: Any) -> int:
    """Copy, move, persist or free files, or sync their metadata, as a job that survives a fail-over.

    The first two are the same as `fs distributedCp` and `fs distributedMv`.

    \b
    Examples:
      alluxio job submit --type cp --src /data/2026 --dst /backup/2026
      alluxio job submit --type mv --src /data/2026 --dst /archive/2026 --async
      alluxio job submit --type persist --src /results
    """
    if bool(target) == (kind in IN_PLACE):
        raise click.UsageError(f"--type {kind} takes no --dst." if target else "Missing option '--dst'.")
    if kind in IN_PLACE:
        warn_if_given("--overwrite", because=f"--type {kind} makes no copies")
    return _run(invocation, kind, source, target, **options)


def _run(
    invocation: Invocation,
    kind: str,
    source: str,
    target: str,
    *,
    batch_size: int,
    at_once: bool,
    form: str,
    overwrite: bool,
) -> int:
    if is_pattern(source) or is_pattern(target):
        named = f"two paths without wildcards, not {source} and {target}" if target else f"no wildcards in {source}"
        raise InvalidArgument(f"Expected {named}. If a name contains a *, add --literal.")
    from_path, to_path = paths.parse_own(source), "" if kind in IN_PLACE else new_path(target)

    async def work(fs: AsyncFileSystem) -> None:
        from pyalluxio.cli.jobs.waiting import MIGRATE, finished, submitted

        if kind == COPY:
            submission = fs.jobs.copy(from_path, to_path, overwrite=overwrite, batch_size=batch_size)
        elif kind in IN_PLACE:
            submission = getattr(fs.jobs, kind)(from_path)
        else:
            submission = fs.jobs.move(from_path, to_path, overwrite=overwrite)
        if at_once:
            await submitted(submission, kind if kind in IN_PLACE else MIGRATE, form=form)
        else:
            await finished(fs.jobs, submission, from_path, form=form)

    return run(invocation, (source, target or source), work, cluster_defaults=False)
