"""Load jobs with given files, for tests of their decisions."""

from __future__ import annotations

from pyalluxio.master.jobs.file_parts import Block, FilePart
from pyalluxio.master.jobs.load.load_job import LoadJob


def job_with(job_id: str, count: int, *, user: str = "ann", length: int = 10, verifies: bool = False) -> LoadJob:
    """Return a job that has found files of one block each."""
    job = LoadJob(job_id, user, None, verifies, 0)
    find(job, count, length)
    return job


def find(job: LoadJob, count: int, length: int = 10) -> None:
    for number in range(count):
        path = f"/{job.job_id}/{number}"
        job.found(FilePart(path, path, (Block(number, length, 0, 1, path, path),)))
