"""Starts a job and waits for it, with the output of 2.9's `distributedCp`, a progress bar, and the failures."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Mapping
from typing import TYPE_CHECKING

import click

from pyalluxio.cli.forms import TEXT, printable, show
from pyalluxio.cli.fs.progress_line import progress_line
from pyalluxio.cli.jobs.output import failure_of, outcome_content, outcome_lines
from pyalluxio.cli.progress_bar import Amount, counted, progress_bar
from pyalluxio.concurrency.parallel import for_each
from pyalluxio.errors import AlluxioError, Unknown, raise_all

if TYPE_CHECKING:
    from pyalluxio.client.admin.jobs import Jobs, Outcome, Progress
    from pyalluxio.wire.java.job_configs import JobConfig

# Masters limit the number of jobs.
SIDE_BY_SIDE_MAX = 16
# What 2.9 calls the jobs of a command.
MIGRATE, LOAD = "migrate", "load"


async def submitted(submission: Awaitable[int], kind: str, *, form: str) -> int:
    """Start a job without waiting for it; return its number."""
    if form == TEXT:
        click.echo("Entering async submission mode. ")
        click.echo("Please wait for command submission to finish..")
    number = await submission
    show(form, {"id": number}, lambda: [f"Submitted {kind} job successfully, jobControlId = {number}"])
    return number


async def finished(jobs: Jobs, submission: Awaitable[int], path: str, *, form: str) -> Outcome:
    """Begin a job, and wait until it has ended; print what it has done.

    Raises:   Unknown: a file failed; the text names it. The job itself may have failed, or been cancelled.
    """
    if form == TEXT:
        click.echo("Please wait for command submission to finish..")
    number = await submission
    if form == TEXT:
        click.echo(f"Submitted successfully, jobControlId = {number}\nWaiting for the command to finish ...")
    outcome = await watched(jobs, number, path)
    finished_line = f"Finished running the command, jobControlId = {number}"
    show(form, outcome_content(outcome), lambda: [*outcome_lines(outcome), finished_line])
    failure = failure_of(outcome, path)
    if failure is not None:
        raise failure
    return outcome


async def watched(jobs: Jobs, number: int, path: str) -> Outcome:
    """Wait until a job has ended, with a progress bar on a terminal; an interrupted command leaves it running."""
    problem = ""

    def report(progress: Progress, waits_for: str) -> None:
        nonlocal problem
        files = counted(progress.file_count, progress.total_file_count, progress.failed_file_count)
        show_amount(Amount(progress.done_bytes, progress.total_bytes, files))
        if waits_for != problem:
            problem = waits_for
            click.echo(printable(waits_for) or f"Job {number} continues.", err=True)

    try:
        with progress_bar(path) as show_amount:
            return await jobs.ended(number, report)
    except asyncio.CancelledError:
        # After the bar, which would erase it.
        click.echo(
            f"The cluster continues with {printable(path)}. `alluxio job cmd-status {number}` shows the progress, "
            f"`alluxio job cancel {number}` ends it.",
            err=True,
        )
        raise


async def finished_each(jobs: Jobs, configs: Mapping[str, JobConfig], *, form: str) -> None:
    """Run a job for each path, some at a time; print the result of each as soon as it ends.

    Raises:   the failures of all, each path with its files.
    """
    failures: list[AlluxioError] = []
    outcomes: list[Outcome] = []

    async def one(path: str, config: JobConfig) -> None:
        try:
            outcome = await jobs.ended(await jobs.submit(config))
        except AlluxioError as error:
            failures.append(Unknown(f"{printable(path)}: {error}"))
            return
        outcomes.append(outcome)
        failure = failure_of(outcome, path)
        if failure is not None:
            failures.append(failure)
        elif form == TEXT:
            click.echo(printable(f"{path}: {outcome.file_count:,} files {outcome.verb}"))

    async with progress_line(lambda: f"{len(outcomes) + len(failures):,} of {len(configs):,} paths"):
        await for_each(configs.items(), lambda job: one(*job), SIDE_BY_SIDE_MAX)
    if form != TEXT:
        show(form, [outcome_content(outcome) for outcome in outcomes], list)
    raise_all(failures)
