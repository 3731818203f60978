"""Loads as clients of 2.9 see them: by path, with its states and reports."""

from __future__ import annotations

from msgspec import Struct

from pyalluxio.errors import NotFound
from pyalluxio.master.jobs.job import JobKind, JobRequest
from pyalluxio.master.jobs.jobs import Job, Jobs
from pyalluxio.master.jobs.load.load_job import Counts
from pyalluxio.master.jobs.load.load_report import Progress
from pyalluxio.master.jobs.load.load_run import LoadKind, LoadTotals
from pyalluxio.wire.auth.sasl import ANONYMOUS, Identity


class LoadOptions(Struct, frozen=True):
    """The options of a load; see `JobRequest`."""

    bandwidth: int | None = None
    verifies: bool = False
    skips_the_count: bool = False


class Loads:
    """The jobs that load files into the cache."""

    def __init__(self, jobs: Jobs, kind: LoadKind) -> None:
        self._jobs = jobs
        self._kind = kind

    async def submit(self, user: str, path: str, options: LoadOptions, login: Identity = ANONYMOUS) -> str:
        """Begin to load a path; return the id of the load.

        Returns "" if that path is being loaded already, or was until the user stopped it: then that load continues with
        the new options.

        Raises:   like `JobMaster.submit_job`.
        """
        request = JobRequest(
            kind=JobKind.LOAD,
            path=path,
            bandwidth=options.bandwidth,
            verifies=options.verifies,
            skips_the_count=options.skips_the_count,
        )
        job, is_new = await self._jobs.submit(user, request, login)
        return job.record.job_id if is_new else ""

    async def stop(self, user: str, path: str) -> bool:
        """Stop the load of a path; return False if none runs. Cached data is kept."""
        await self._jobs.fresh()
        known = self._jobs.latest(user, JobKind.LOAD, path, also_of_others=True)
        return known is not None and await self._jobs.cancel_job(user, known.record.number)

    async def progress(self, user: str, path: str) -> Progress:
        """Return how far the load of a path is. Only its user and superusers see the names of files that failed.

        Raises:   NotFound: no load of this path is known.
        """
        await self._jobs.fresh()
        known = self._jobs.latest(user, JobKind.LOAD, path, also_of_others=True)
        if known is None:
            raise NotFound(f"Load for path '{path}' cannot be found.")
        return self._progress(known, may_see=self._jobs.may_change(user, known))

    @property
    def bytes_per_s(self) -> int:
        """The rate of all loads that run."""
        return sum(
            each.bytes_per_s or 0
            for each in self._jobs.known
            if each.is_running and each.record.kind == JobKind.LOAD.value
        )

    @property
    def totals(self) -> LoadTotals:
        jobs, blocks = self._jobs.totals[JobKind.LOAD], self._kind.totals
        return LoadTotals(jobs.succeeded, jobs.failed, blocks.block_count, blocks.refusal_count)

    def clear_totals(self) -> None:
        """Count from 0 again."""
        self._kind.totals.block_count = self._kind.totals.refusal_count = 0
        self._jobs.clear_totals()

    def _progress(self, known: Job, *, may_see: bool) -> Progress:
        record, shown = known.record, known.shown
        state = record.state.name
        if known.is_running:
            state = "VERIFYING" if record.verifies and shown.pass_number > 1 else "RUNNING"
        rest_bytes = None if shown.total_bytes is None else shown.total_bytes - shown.done_bytes - shown.failed_bytes
        return Progress(
            state,
            known.problem,
            record.bandwidth,
            record.verifies,
            Counts(
                shown.file_count + shown.failed_file_count,
                shown.done_bytes - shown.loaded_bytes,
                shown.loaded_bytes,
                shown.block_count,
                shown.failed_bytes,
                shown.failed_block_count,
            ),
            tuple(known.failures) if may_see else (),
            shown.failed_file_count,
            None if rest_bytes is None else max(0, rest_bytes),
            shown.total_file_count,
            max(0, (record.ended_ms or self._jobs.now_ms()) - record.began_ms),
            shown.verified_bytes,
            shown.mended_block_count,
        )
