"""Progress of commands on many hosts: a live table on a terminal, else a line for each host."""

from __future__ import annotations

import sys
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from typing import TYPE_CHECKING

import click

from pyalluxio.processes.hosts.many_hosts import Job, Result, Watcher

if TYPE_CHECKING:
    from rich.live import Live
    from rich.table import Table

WAITING, WORKING, DONE, FAILED = "waiting", "working", "ok", "FAILED"
STYLES = {WAITING: "dim", WORKING: "yellow", DONE: "green", FAILED: "bold red"}


@contextmanager
def shown(jobs: Sequence[Job]) -> Iterator[Watcher]:
    """Show the progress of the jobs while the block runs, on standard error."""
    if not sys.stderr.isatty():
        yield Lines()
        return
    from rich.console import Console
    from rich.live import Live

    table = LiveTable(jobs)
    with Live(table.drawn(), console=Console(stderr=True), refresh_per_second=8) as table.live:
        yield table


class Lines(Watcher):
    """One line for a host when it is done: for logs and pipes."""

    def ended(self, result: Result) -> None:
        job = result.job
        # The reasons stand together at the end.
        click.echo(f"[{job.host}] {job.name}: {FAILED if result.problem else last_output(result) or DONE}", err=True)


def last_output(result: Result) -> str:
    """Return the last output of a host, without the mark of success, which the table shows anyway."""
    return result.last_line.removeprefix("[ OK ] ")


class LiveTable(Watcher):
    """A row for each job: host, what, how far, and its last words."""

    def __init__(self, jobs: Sequence[Job]) -> None:
        self.rows = {id(job): (job, WAITING, "") for job in jobs}
        self.live: Live | None = None

    def began(self, job: Job) -> None:
        self._set(job, WORKING, "")

    def printed(self, job: Job, line: str) -> None:
        self._set(job, WORKING, line)

    def ended(self, result: Result) -> None:
        self._set(result.job, FAILED if result.problem else DONE, "" if result.problem else last_output(result))

    def _set(self, job: Job, state: str, words: str) -> None:
        self.rows[id(job)] = (job, state, words)
        if self.live is not None:
            self.live.update(self.drawn())

    def drawn(self) -> Table:
        from rich.table import Table
        from rich.text import Text

        table = Table(box=None, pad_edge=False, header_style="bold")
        for head in ("HOST", "PROCESS", "STATE", ""):
            table.add_column(head, overflow="fold")
        for job, state, words in self.rows.values():
            # Text, since the output of a host is not markup.
            table.add_row(Text(str(job.host)), Text(job.name), Text(state, STYLES[state]), Text(words))
        return table
