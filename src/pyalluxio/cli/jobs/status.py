"""`alluxio job list`, `job-status`, `cmd-status`, `cancel`, `leader`: show and cancel jobs."""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING, Any

import click

from pyalluxio.cli.forms import form_options, show
from pyalluxio.cli.fs.support import run
from pyalluxio.cli.lazy import HELP_NAMES

if TYPE_CHECKING:
    from pyalluxio.cli.invocation import Invocation
    from pyalluxio.client.file_system import AsyncFileSystem

NUMBER = click.IntRange(min=1)


def number_of_job(function: Callable[..., Any]) -> Callable[..., Any]:
    """Add the number of a job, which 2.9 takes as an argument, and the newer command line as `--id`."""

    def pick(context: click.Context, _: click.Parameter, named: int | None) -> int:
        numbers = {number for number in (context.params.pop("argument", None), named) if number is not None}
        if len(numbers) != 1:
            raise click.UsageError(f"Expected the id of one job; `alluxio job list` shows them. ({len(numbers)} given)")
        return numbers.pop()

    argument = click.argument("argument", required=False, type=NUMBER, metavar="ID", is_eager=True)
    option = click.option("--id", "number", type=NUMBER, callback=pick, help="The same as ID.")
    return argument(option(function))


@click.command("list", context_settings=HELP_NAMES)
@form_options()
@click.pass_obj
def list_jobs(invocation: Invocation, form: str) -> int:
    """List running and recently finished jobs, the oldest first: id, name, status and paths.

    \b
    Examples:
      alluxio job list
      alluxio job list --json
    """

    async def work(fs: AsyncFileSystem) -> None:
        from pyalluxio.cli.jobs.output import job_content, row

        jobs = await fs.jobs.all()
        show(form, [job_content(job) for job in jobs], lambda: map(row, jobs))

    return run(invocation, (), work, cluster_defaults=False)


@click.command("job-status", context_settings=HELP_NAMES)
@number_of_job
@click.option(
    "-v", "--every-task", "--verbose", "every_task", is_flag=True, help="Also show each task, and whole descriptions."
)
@form_options()
@click.pass_obj
def job_status(invocation: Invocation, number: int, every_task: bool, form: str) -> int:
    """Show a job's state, progress and failed files. Exit code 1 if it has failed.

    \b
    Examples:
      alluxio job job-status 1797892999841
      alluxio job job-status --every-task --id 1797892999841
    """

    async def work(fs: AsyncFileSystem) -> int:
        from pyalluxio.cli.jobs.output import job_content, job_lines

        job = await fs.jobs.job(number)
        show(form, job_content(job), lambda: job_lines(job, every_task=every_task))
        return int(job.state == "FAILED")

    return run(invocation, (), work, cluster_defaults=False)


@click.command("cmd-status", context_settings=HELP_NAMES)
@number_of_job
@form_options()
@click.pass_obj
def command_status(invocation: Invocation, number: int, form: str) -> int:
    """Show which files a command, such as `fs distributedCp --async`, has copied, moved or loaded.

    Fails if a file failed, and names it.

    \b
    Example:
      alluxio job cmd-status 1797892999841
    """

    async def work(fs: AsyncFileSystem) -> None:
        from pyalluxio.cli.jobs.output import failure_of, outcome_content, outcome_lines

        outcome = await fs.jobs.outcome(number)
        show(form, outcome_content(outcome), lambda: outcome_lines(outcome))
        failure = failure_of(outcome)
        if failure is not None:
            raise failure

    return run(invocation, (), work, cluster_defaults=False)


@click.command("cancel", context_settings=HELP_NAMES)
@number_of_job
@form_options()
@click.pass_obj
def cancel(invocation: Invocation, number: int, form: str) -> int:
    """Cancel a job; files that it has already copied or loaded are kept.

    \b
    Example:
      alluxio job cancel 1797892999841
    """

    async def work(fs: AsyncFileSystem) -> None:
        await fs.jobs.cancel(number)
        show(form, {"id": number}, list)

    return run(invocation, (), work, cluster_defaults=False)


@click.command("leader", context_settings=HELP_NAMES)
@form_options()
@click.pass_obj
def leader(invocation: Invocation, form: str) -> int:
    """Print the host of the master that runs the jobs: the leading master.

    \b
    Example:
      alluxio job leader
    """

    async def work(fs: AsyncFileSystem) -> None:
        host = (await fs.jobs.leader()).rpartition(":")[0]
        show(form, {"host": host}, lambda: [host])

    return run(invocation, (), work, cluster_defaults=False)
