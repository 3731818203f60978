"""The jobs that a leading official master sends to this standby; kept in memory, as in 2.9.

The leader sends one job for each file that it wants persisted, and for each block with too few or too many copies, and
asks for its state every second. It sends them again if this process ends.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Callable

from msgspec import Struct

from pyalluxio.errors import AlluxioError, NotFound, ResourceExhausted
from pyalluxio.journal.entries import JobState
from pyalluxio.wire.java.job_configs import JobConfig

log = logging.getLogger(__name__)

CAPACITY = 10_000
AT_ONCE = 8


class OfficialJob(Struct, eq=False):
    """One job, and its state."""

    number: int
    config: JobConfig
    changed_ms: int
    state: JobState = JobState.CREATED
    problem: str = ""
    task: asyncio.Task[None] | None = None


class OfficialJobs:
    """Carries out jobs, a few at a time; when there are too many, those that ended first are forgotten."""

    def __init__(
        self,
        carry_out: Callable[[JobConfig, int], Awaitable[None]],
        now_ms: Callable[[], int],
        capacity: int = CAPACITY,
    ) -> None:
        """carry_out   gets a job, and when it arrived"""
        self._carry_out = carry_out
        self._now_ms = now_ms
        self._capacity = capacity
        self._places = asyncio.Semaphore(AT_ONCE)
        self._jobs: dict[int, OfficialJob] = {}
        self._last = now_ms()

    def __len__(self) -> int:
        return len(self._jobs)

    def run(self, config: JobConfig) -> int:
        """Begin a job; return its number.

        Raises:   ResourceExhausted: too many have not ended; official masters send it again later.
        """
        if len(self._jobs) >= self._capacity:
            ended = next((job for job in self._jobs.values() if job.state is not JobState.CREATED), None)
            if ended is None:
                raise ResourceExhausted(
                    f"{self._capacity} jobs are running, which is the limit. Submit this one later."
                )
            del self._jobs[ended.number]
        self._last += 1
        job = self._jobs[self._last] = OfficialJob(self._last, config, self._now_ms())
        job.task = asyncio.create_task(self._run(job), name=f"official-job {job.number}")
        return job.number

    def job(self, number: int) -> OfficialJob:
        """Return a job. NotFound: it ended long ago, or before this process began."""
        if number not in self._jobs:
            raise NotFound(f"Job {number} is not known to this master.")
        return self._jobs[number]

    def jobs(self) -> list[OfficialJob]:
        """Return the known jobs, the oldest first."""
        return list(self._jobs.values())

    def cancel(self, number: int) -> None:
        """End a job; one that has ended stays as it is. NotFound."""
        job = self.job(number)
        if job.task is not None:
            job.task.cancel()
        self._end(job, JobState.STOPPED)

    async def close(self) -> None:
        """End all jobs."""
        tasks = [job.task for job in self._jobs.values() if job.task is not None]
        for task in tasks:
            task.cancel()
        if tasks:
            await asyncio.wait(tasks)

    async def _run(self, job: OfficialJob) -> None:
        ordered_ms = job.changed_ms
        try:
            async with self._places:
                await self._carry_out(job.config, ordered_ms)
            self._end(job, JobState.SUCCEEDED)
        except AlluxioError as error:
            log.warning("A job for the leading official master failed: %s: %s", job.config, error)
            self._end(job, JobState.FAILED, str(error))
        except Exception as error:
            log.exception("A job for the leading official master failed: %s", job.config)
            self._end(job, JobState.FAILED, f"{type(error).__name__}: {error}")

    def _end(self, job: OfficialJob, state: JobState, problem: str = "") -> None:
        if job.state is JobState.CREATED:
            job.state, job.problem, job.changed_ms, job.task = state, problem, self._now_ms(), None
