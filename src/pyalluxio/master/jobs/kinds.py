"""The interface of all kinds of jobs, for the module that begins, records and ends them.

A `JobProgressEntry` is the progress of a run, too: users see what the journal has.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Protocol

from pyalluxio.journal.entries import JobEntry, JobProgressEntry
from pyalluxio.master.jobs.job import JobRequest
from pyalluxio.master.jobs.scheduling.task_queue import Failure


class Run(Protocol):
    """A job while it runs."""

    @property
    def problem(self) -> str:
        """Why the job failed as a whole; "" if it did not."""

    @property
    def waits_for(self) -> str:
        """Why the job does not continue now; "" if it does."""

    @property
    def has_failed(self) -> bool:
        """Whether the job as a whole or any of its files failed."""

    @property
    def done_paths(self) -> Sequence[str]:
        """The files that were done last, if the kind lists them."""

    async def carry_out(self) -> None:
        """Do all the work; end when there is nothing more to do.

        Raises:   AlluxioError: the job as a whole has failed.  NotLeader: another master continues.
        """

    def change(self, request: JobRequest) -> None:
        """Apply new options to the rest of the work."""

    def progress(self) -> JobProgressEntry:
        """Return how far the job is, without its number, its time and its failures."""

    def take_failures(self, *, is_over: bool) -> list[Failure]:
        """Return further failures that are certain by now, each once; if the job is over, all others, too."""


class Kind(Protocol):
    """Makes the runs of one kind of job."""

    async def check(self, user: str, request: JobRequest) -> None:
        """Raise InvalidArgument, FileDoesNotExist, AccessDenied, … if the user may not have such a job."""

    def begin(self, record: JobEntry, last: JobProgressEntry, failures: Sequence[Failure]) -> Run:
        """Return the run of a job that continues after its last progress; that of a new job has only its number."""
