"""The state of one load into the cache: blocks that were found, are being loaded, are done or have failed.

Rule 1: after the last file, the job looks again at what is missing if a worker failed that had a part of it, or if the
        user wants to have the result verified. Each further pass must find fewer missing blocks than the one before.
Rule 2: `loaded_bytes`, `cached_bytes` and the count of files never decrease.
"""

from __future__ import annotations

from array import array
from collections import deque
from collections.abc import Callable, Collection, Sequence

from msgspec import Struct

from pyalluxio.master.jobs.file_parts import Block, FilePart, GroupResult, ObjectGroup
from pyalluxio.master.jobs.load.load_placement import LoadPlacement
from pyalluxio.master.jobs.scheduling.settled import Settled
from pyalluxio.master.jobs.scheduling.task_queue import FAILURES_LISTED_MAX, Candidate, Failure, Refusal, Task, Work

PASSES_MAX = 20
DONE_LISTED_MAX = 1_000
# The first blocks of a load are evicted first, so it is enough to check so many at its end: they take 32 MB.
CHECKED_BLOCKS_MAX = 4_000_000
# In the groups that were found and have not ended; about 300 bytes each.
OBJECTS_MAX = 16_000


class Counts(Struct):
    """The progress of a job. Every file counts once, when nothing of it remains to be done.

    cached_bytes  of the blocks that some worker had already
    failed_*      in this pass: the next one tries them again
    """

    file_count: int = 0
    cached_bytes: int = 0
    loaded_bytes: int = 0
    loaded_block_count: int = 0
    failed_bytes: int = 0
    failed_block_count: int = 0


# What `Settled` counts for a load.
NOTHING = (0,) * 7


def _settled(
    file_count: int = 0,
    failed_file_count: int = 0,
    cached_bytes: int = 0,
    loaded_bytes: int = 0,
    loaded_block_count: int = 0,
    failed_bytes: int = 0,
    failed_block_count: int = 0,
) -> tuple[int, ...]:
    return (
        file_count,
        failed_file_count,
        cached_bytes,
        loaded_bytes,
        loaded_block_count,
        failed_bytes,
        failed_block_count,
    )


class _OpenFile(Struct, eq=False):
    """A file of which blocks are on their way, or whose end has not been reached yet.

    is_listed  among the failures of earlier passes
    """

    block_count: int = 0
    is_read: bool = False
    is_failed: bool = False
    is_listed: bool = False


class LoadJob(Work[Block | ObjectGroup]):
    """The work of one load; its pieces are blocks, and groups of objects without inodes.

    A load of several copies needs `holders_of` for `LoadPlacement`.
    """

    pieces_name, done_name = "blocks", "loaded"

    def __init__(
        self,
        job_id: str,
        user: str,
        bandwidth: int | None,
        verifies: bool,
        now_ms: int,
        holders_of: Callable[[int], Collection[int]] | None = None,
    ) -> None:
        super().__init__(job_id, user, bandwidth, now_ms)
        self.verifies = verifies
        self.counts = Counts()
        self.pass_number = 1
        self._files: dict[str, _OpenFile] = {}
        self._object_count = 0
        self._missing_count = 0  # in this pass
        self._missing_before: int | None = None  # in the pass before
        # The workers whose caches this pass counts on: they loaded a block, or had one already.
        self.relied_on: set[int] = set()
        self.block_ids = array("q")  # that this pass has found
        self.pending_bytes = 0  # of the blocks that are neither loaded nor given up
        self._has_lost_part = False
        self.settled = Settled(("", 0), NOTHING)
        # Files with failures do not count as done: those of this pass that are closed, or all of the pass before.
        self._failed_closed = self._failed_before = 0
        # Failures of earlier passes whose files this pass has not found yet; they may be gone.
        self._earlier: dict[str, Failure] = {}
        self.done_paths: deque[str] = deque(maxlen=DONE_LISTED_MAX)
        self.placement = LoadPlacement(holders_of)
        self.passes_max = PASSES_MAX

    def resume(
        self, pass_number: int, cursor: tuple[str, int], counts: Sequence[int], known: Sequence[Failure]
    ) -> None:
        """Continue what an earlier leader has settled.

        known  the failures so far
        """
        self.pass_number = pass_number
        file_count, failed_file_count, *rest = counts
        self.counts = Counts(file_count, *rest)
        if pass_number == 1:
            self.failures, self.failed_file_count = list(known), failed_file_count
        else:
            # Some may have been loaded since. Another pass will show that.
            self._earlier = {failure.path: failure for failure in known}
            self._failed_before, failed_file_count = len(known), 0
        self.settled = Settled(cursor, (file_count, failed_file_count, *rest), len(known))
        self._failed_closed = failed_file_count
        path, block = cursor
        if block:
            self._files[path] = _OpenFile(is_failed=any(failure.path == path for failure in known))
        # Workers that had loaded a part may have been lost together with that leader.
        self._has_lost_part = bool(path) or pass_number > 1

    @property
    def done_file_count(self) -> int:
        """The files that are cached."""
        return self.counts.file_count - max(self._failed_before, self._failed_closed + len(self._earlier))

    @property
    def shown_failure_count(self) -> int:
        """The files that failed. One that a later pass tries again counts until that pass is over."""
        if self.problem:
            return self.failed_file_count + len(self._earlier)
        return self.settled.counts[1] if self.pass_number == 1 else self.counts.file_count - self.done_file_count

    # --- files -----------------------------------------------------------------------------------------------------

    @property
    def has_room(self) -> bool:
        return super().has_room and self._object_count < OBJECTS_MAX

    def found(self, part: FilePart | ObjectGroup) -> None:
        """Add a file, the next part of one, or a group."""
        if isinstance(part, FilePart):
            self._found_file(part)
            return
        self._add((part,))
        self._object_count += len(part.objects)
        self.pending_bytes += self._expected_bytes(part)
        self.settled.found((part.key,))

    def _found_file(self, part: FilePart, group_key: int | None = None) -> None:
        file = self._files.setdefault(part.path, _OpenFile())
        file.block_count += len(part.missing)
        file.is_read = part.is_last
        file.is_listed |= self._earlier.pop(part.path, None) is not None
        self._add(part.missing)
        if len(self.block_ids) < CHECKED_BLOCKS_MAX:
            self.block_ids.extend(part.block_ids)
        self.pending_bytes += sum(block.length_bytes for block in part.missing)
        self._missing_count += len(part.missing) if part.lacking_count is None else part.lacking_count
        is_first = self.pass_number == 1
        cached_bytes = part.cached_bytes if is_first else 0
        self.counts.cached_bytes += cached_bytes
        failure = None
        if part.problem:
            failure = self._fail_once(file, Failure(part.path, part.ufs_path, Refusal(part.problem)))
        self.settled.found(
            (block.key for block in part.missing),
            *_settled(part.is_last and is_first, failure is not None, cached_bytes),
            failure=None if file.is_listed else failure,
            within=group_key,
        )
        self._close_if_done(part.path, file)

    def read_to_end(self) -> None:
        """Note that the cursor has passed the last file."""
        self._is_read = True
        for path, file in list(self._files.items()):
            file.is_read = True  # the rest of a large file may have been deleted
            self._close_if_done(path, file)

    def _close_if_done(self, path: str, file: _OpenFile) -> None:
        if file.is_read and not file.block_count:
            del self._files[path]
            self._failed_closed += file.is_failed
            if not file.is_failed and self.pass_number == 1:
                self.done_paths.append(path)
            if self.pass_number == 1:
                self.counts.file_count += 1

    def _fail_once(self, file: _OpenFile, failure: Failure) -> Failure | None:
        """Return the failure if it is the first one of the file."""
        if file.is_failed:
            return None
        file.is_failed = True
        self._fail_file(failure)
        return failure

    # --- groups ----------------------------------------------------------------------------------------------------

    def waiting_count(self, now_ms: int) -> int:
        """Groups count by their objects, so that the scheduler does not spread the last ones over many calls."""
        count = super().waiting_count(now_ms)
        return count and max(count, self._object_count)

    def _expected_bytes(self, group: ObjectGroup) -> int:
        """A later pass finds most objects cached, and the first one has counted them."""
        return group.length_bytes if self.pass_number == 1 else 0

    def _group_ended(self, group: ObjectGroup, result: GroupResult, worker_id: int) -> None:
        counts, is_first = self.counts, self.pass_number == 1
        self._object_count -= len(group.objects)
        self.pending_bytes -= self._expected_bytes(group)
        self.placement.group_ended(group, worker_id, result.loaded_bytes + result.cached_bytes)
        for part in result.parts:
            self._found_file(part, group.key)
        if result.done:
            self.relied_on.add(worker_id)
        for path in result.done if self._earlier else ():
            self._earlier.pop(path, None)
        done, cached_bytes = (result.done, result.cached_bytes) if is_first else ([], 0)
        self.done_paths += done
        self._missing_count += result.loaded_count
        counts.file_count += len(done)
        counts.cached_bytes += cached_bytes
        counts.loaded_bytes += result.loaded_bytes
        counts.loaded_block_count += result.loaded_count
        self.settled.ended(group.key, *_settled(len(done), 0, cached_bytes, result.loaded_bytes, result.loaded_count))

    def _is_progress(self, task: Task[Block | ObjectGroup]) -> bool:
        return isinstance(task.piece, Block) or task.piece.result.loaded_count > 0

    # --- blocks ----------------------------------------------------------------------------------------------------

    def _succeeded(self, task: Task[Block | ObjectGroup]) -> None:
        if isinstance(task.piece, ObjectGroup):
            self._group_ended(task.piece, task.piece.result, task.worker_id)
            return
        self.relied_on.add(task.worker_id)
        self.counts.loaded_block_count += 1
        self.counts.loaded_bytes += task.piece.length_bytes
        self.settled.ended(task.piece.key, *_settled(loaded_bytes=task.piece.length_bytes, loaded_block_count=1))
        self._ended(task.piece)

    def _given_up(self, task: Task[Block | ObjectGroup], refusal: Refusal) -> None:
        if isinstance(task.piece, ObjectGroup):
            parts = [FilePart(each.path, problem=refusal.reason) for each in task.piece.objects]
            self._group_ended(task.piece, GroupResult(parts=parts), task.worker_id)
            return
        block = task.piece
        self.counts.failed_block_count += 1
        self.counts.failed_bytes += block.length_bytes
        file = self._files[block.path]
        failure = self._fail_once(file, Failure(block.path, block.ufs_path, refusal))
        self.settled.ended(
            block.key,
            *_settled(0, failure is not None, failed_bytes=block.length_bytes, failed_block_count=1),
            failure=None if file.is_listed else failure,
        )
        self._ended(block)

    def _ended(self, block: Block) -> None:
        self.pending_bytes -= block.length_bytes
        file = self._files[block.path]
        file.block_count -= 1
        self._close_if_done(block.path, file)

    def _nearest(self, worker_id: int) -> int | None:
        if not self.placement.has_workers:
            return 0  # none has answered lately, so the first one that does gets any block
        task = self.placement.next_for(worker_id)
        return None if task is None else self._waiting.index(task)

    def _begins_to_wait(self, task: Task[Block | ObjectGroup]) -> None:
        if task.lost_count:
            self.placement.failed(task)
        self.placement.add(task)

    def _taken(self, task: Task[Block | ObjectGroup], worker_id: int) -> None:
        self.placement.taken(task, worker_id)

    def set_workers(self, workers: Sequence[Candidate]) -> None:
        """Place the waiting blocks on these workers."""
        self.placement.set_workers(workers, self._waiting)

    def lost_worker(self, worker_id: int) -> None:
        """Note that a worker and its cache are gone."""
        self._has_lost_part |= worker_id in self.relied_on

    # --- passes ----------------------------------------------------------------------------------------------------

    def remaining_bytes(self, total_bytes: int | None) -> int | None:
        """Return the bytes that are still to be loaded; None while that is unknown.

        total_bytes  of all files, if they were counted
        """
        if self._is_read or self.pass_number > 1:
            return self.pending_bytes
        if total_bytes is None:
            return None
        counts = self.counts
        return max(self.pending_bytes, total_bytes - counts.cached_bytes - counts.loaded_bytes - counts.failed_bytes)

    def begin_next_pass(self, unreachable: Collection[int]) -> bool:
        """Begin another pass if one is needed; return whether. The cursor has to start again then.

        unreachable  workers that did not answer lately: what they have may be lost
        """
        has_lost_part = self._has_lost_part or not self.relied_on.isdisjoint(unreachable)
        looks_again = self.verifies or self.placement.holders_of is not None
        if self.problem or not (has_lost_part or (looks_again and self._missing_count)):
            self._end()
            return False
        is_stuck = self._missing_before is not None and self._missing_count >= self._missing_before
        if self.pass_number >= self.passes_max or (is_stuck and not has_lost_part):
            if not self.failed_file_count and not self._earlier:
                self.problem = (
                    f"{self._missing_count:,} blocks were missing again after they had been loaded: the workers have "
                    "evicted or lost them. Load less, or give the workers more space."
                )
            self._end()
            return False
        self._missing_before, self._missing_count = self._missing_count, 0
        self.relied_on.clear()
        self.placement.forget_groups()
        del self.block_ids[:]
        self._has_lost_part = self._is_read = False
        # What failed is missing, and gets another chance.
        self._failed_before, self._failed_closed = self.failed_file_count + len(self._earlier), 0
        known = [*self._earlier.values(), *self.failures][:FAILURES_LISTED_MAX]
        self._earlier = {failure.path: failure for failure in known}
        self.failures, self.failed_file_count = [], 0
        self.counts.failed_bytes = self.counts.failed_block_count = 0
        self._restart_list(known)
        return True

    def _end(self) -> None:
        """End the last pass: a file that failed earlier and was not found again is gone, and remains a failure."""
        if self.pass_number > 1:
            for failure in self._earlier.values():
                self._fail_file(failure)
            self._failed_closed += len(self._earlier)
            self._earlier = {}
            self._restart_list(self.failures)
        self._failed_before = 0

    def _restart_list(self, known: Sequence[Failure]) -> None:
        """Start a new list of failures, which has its own number in the journal."""
        self.pass_number += 1
        counts = self.counts
        self.settled = Settled(
            ("", 0),
            _settled(
                counts.file_count,
                self.failed_file_count,
                counts.cached_bytes,
                counts.loaded_bytes,
                counts.loaded_block_count,
                counts.failed_bytes,
                counts.failed_block_count,
            ),
            len(known),
        )
        self.settled.failures = list(known)
