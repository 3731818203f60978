"""What the failed attempts of one append mean for the next one."""

from __future__ import annotations

from typing import TYPE_CHECKING

from pyalluxio.client.append import marks
from pyalluxio.client.write.placement import RESTARTS
from pyalluxio.concurrency.retry import Retry
from pyalluxio.errors import (
    Aborted,
    AlluxioError,
    AlreadyExists,
    DeadlineExceeded,
    FailedPrecondition,
    NotFound,
    PermissionDenied,
    ResourceExhausted,
    Unavailable,
)

if TYPE_CHECKING:
    from pyalluxio.client.append.extension import Extension
    from pyalluxio.client.file_info import FileInfo, WorkerAddress

# The loser of a race has the next turn at the master, so the first repetitions have no pause.
REPEATED_AT_ONCE = 3


class Failures:
    """A lost race is repeated as long as `races` allows, and any other failure only a few times."""

    def __init__(self, races: Retry) -> None:
        self.is_cache_full = False
        self._races = races
        self._others = Retry(RESTARTS)
        self._count = 0
        self._workers: dict[WorkerAddress, int | None] = {}  # with the version that they lack; None: they are no use
        self._doubt: tuple[FileInfo, AlluxioError] | None = None  # of the first attempt whose outcome is unknown

    def workers_without(self, file: FileInfo) -> set[WorkerAddress]:
        """Return the workers that cannot extend a version, whatever its status says."""
        return {address for address, file_id in self._workers.items() if file_id in (None, file.file_id)}

    def require_certainty(self, found: FileInfo | None) -> None:
        """Raise Unavailable if an attempt may have succeeded, although the file that was `found` lacks its mark."""
        if self._doubt is None:
            return
        extended, error = self._doubt
        if found is None or not found.extends(extended) or not marks.reach_back_to(found, extended.length):
            raise Unavailable(
                f"{extended.path} was replaced while the outcome of an append to it was unknown. Read it to learn "
                f"whether it has the bytes. The append had failed with: {error}"
            ) from error

    async def may_repeat(self, *, is_race: bool = False) -> bool:
        """Pause if that is due, and return whether another attempt is allowed."""
        self._count += 1
        return self._count <= REPEATED_AT_ONCE or await (self._races if is_race else self._others).wait()

    async def may_repeat_after(self, attempt: Extension, error: AlluxioError) -> bool:
        """Like `may_repeat`; False if that cannot help. Calls of the master were repeated until their deadline."""
        if isinstance(error, Aborted | AlreadyExists):
            return await self.may_repeat(is_race=True)
        # NotFound is the answer of a new leader, which does not know a version that was only reserved.
        if attempt.may_have_won and (attempt.options.is_through or not isinstance(error, NotFound)):
            self._doubt = self._doubt or (attempt.old, error)
        if isinstance(error, ResourceExhausted) and attempt.options.may_overflow:
            self.is_cache_full = True
            return await self.may_repeat()
        if holders := attempt.failed.intersection(attempt.holders):
            may_be_outdated = isinstance(error, NotFound | PermissionDenied)
            self._workers |= dict.fromkeys(holders, attempt.old.file_id if may_be_outdated else None)
            return await self.may_repeat(is_race=True)
        is_overtaken = attempt.may_have_won and isinstance(error, FailedPrecondition)
        has_lost_worker = bool(attempt.failed) and isinstance(error, Unavailable | DeadlineExceeded)
        return (is_overtaken or has_lost_worker or isinstance(error, NotFound)) and await self.may_repeat()
