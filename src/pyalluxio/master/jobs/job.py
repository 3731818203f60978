"""The request, progress and interface of jobs, which are the same for all kinds of long-running work."""

from __future__ import annotations

from collections.abc import Sequence
from enum import StrEnum
from typing import Protocol

from msgspec import Struct

from pyalluxio.journal.entries import JobState
from pyalluxio.wire.auth.sasl import ANONYMOUS, Identity


class JobKind(StrEnum):
    """What a job does with the files at and below its path."""

    LOAD = "load"  # into the cache
    COPY = "copy"
    MOVE = "move"
    PERSIST = "persist"  # into the under storage
    FREE = "free"  # out of the cache
    SYNC = "sync"  # metadata, with the under storage


class JobRequest(Struct, frozen=True, kw_only=True):
    """The options of a job; fields that a kind of job does not need have their default value.

    destination     copy, move: the full path of the copy, not its parent folder
    overwrites      copy, move: replace files that exist
    bandwidth       bytes a second for all workers together; None: no limit
    verifies        load: check afterwards for missing blocks, and load them
    skips_the_count  do not count the files first, so that the total remains unknown
    copies          load: on how many workers each block has to be
    hosts, localities, excluded_hosts, excluded_localities
                    load: which workers take part, without regard to case; an empty list names all, or none
    metadata_only   load: only the names and attributes
    name_pattern    load: a regular expression that must match a file's full name; "": every name
    """

    kind: JobKind
    path: str
    destination: str = ""
    overwrites: bool = False
    bandwidth: int | None = None
    verifies: bool = False
    skips_the_count: bool = False
    copies: int = 1
    hosts: tuple[str, ...] = ()
    localities: tuple[str, ...] = ()
    excluded_hosts: tuple[str, ...] = ()
    excluded_localities: tuple[str, ...] = ()
    metadata_only: bool = False
    name_pattern: str = ""


class FailedFile(Struct, frozen=True):
    """A file of a job that failed, and why."""

    path: str
    reason: str


class JobInfo(Struct, frozen=True, kw_only=True):
    """The progress of a job. Its counts never decrease, even if another master takes over.

    number            identifies the job; later jobs have higher numbers
    state             CREATED until it has ended
    problem           why it failed as a whole, or what it waits for
    changed_ms        when its progress last changed
    file_count        files that are done, without those that failed
    total_file_count, total_bytes  None while they are unknown
    bytes_per_s       None in the first second
    done              the files that were done last, at most 1,000
    failures          the first files that failed, at most 500; as `done`, empty for users who may not see them
    """

    number: int
    request: JobRequest
    user: str
    state: JobState
    problem: str = ""
    began_ms: int = 0
    ended_ms: int | None = None
    changed_ms: int = 0
    file_count: int = 0
    failed_file_count: int = 0
    total_file_count: int | None = None
    done_bytes: int = 0
    total_bytes: int | None = None
    bytes_per_s: int | None = None
    done: tuple[str, ...] = ()
    failures: tuple[FailedFile, ...] = ()

    @property
    def is_running(self) -> bool:
        return self.state is JobState.CREATED


class JobMaster(Protocol):
    """The jobs of the leading master."""

    async def submit_job(self, user: str, request: JobRequest, login: Identity = ANONYMOUS) -> int:
        """Begin a job; return its number. If the same one runs already, it continues with the new options.

        login  the job is cancelled when its credential is revoked

        Raises:   InvalidArgument, FileDoesNotExist, AccessDenied, ResourceExhausted: too many jobs.
        """

    async def cancel_job(self, user: str, number: int) -> bool:
        """Cancel a job; return False if it has already ended. Finished files are kept.

        Raises:   NotFound, AccessDenied.
        """

    async def job(self, user: str, number: int) -> JobInfo:
        """Return how far a job is.

        Raises:   NotFound: it was never begun, or ended long ago.
        """

    async def jobs(self, user: str) -> Sequence[JobInfo]:
        """Return the running and recently finished jobs, the oldest first."""

    async def job_ended(self, user: str, number: int, timeout_s: float) -> JobInfo:
        """Wait until a job has ended, or the time is over; return how far it is.

        Raises:   NotFound.
        """
