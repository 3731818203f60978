"""The state of one job that copies or moves files: files that were found, are being copied, are done or have failed.

Workers recognise what the same job has copied before, so a piece may be repeated at any time.

Rule 1: a file counts once, when it is copied or given up. Directories do not count, but may fail.
Rule 2: a move deletes each file when its copy is complete. The source's directories come last, in one piece, and only
        those that are empty.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Sequence
from enum import StrEnum

from msgspec import Struct

from pyalluxio.master.jobs.scheduling.settled import Settled
from pyalluxio.master.jobs.scheduling.task_queue import Failure, Refusal, Task, Work

DONE_LISTED_MAX = 1_000
# No inode has this id.
LEFTOVERS_KEY = -1


class PieceKind(StrEnum):
    FILE = "file"
    DIRECTORY = "directory"
    LEFTOVERS = "leftovers"  # of a move: the directories at and below the source


class File(Struct, frozen=True):
    """A file or directory to copy, as it was when it was found.

    key          its inode id
    worker_ids   who has blocks of it; another worker may copy it as well
    problem      why it cannot be copied at all; "" if it can
    """

    path: str
    target: str
    key: int
    length_bytes: int = 0
    kind: PieceKind = PieceKind.FILE
    worker_ids: tuple[int, ...] = ()
    problem: str = ""


class FileCounts(Struct):
    """The progress of a job: files that are copied and those that were given up, with their lengths."""

    file_count: int = 0
    failed_file_count: int = 0
    done_bytes: int = 0
    failed_bytes: int = 0


class FileJob(Work[File]):
    """The work of one copy or move; its pieces are files."""

    pieces_name, done_name = "files", "copied"

    def __init__(
        self,
        job_id: str,
        user: str,
        bandwidth: int | None,
        now_ms: int,
        *,
        source: str,
        target: str,
        moves: bool = False,
        overwrites: bool = False,
        began_ms: int = 0,
    ) -> None:
        super().__init__(job_id, user, bandwidth, now_ms)
        self.source, self.target = source, target
        self.moves, self.overwrites, self.began_ms = moves, overwrites, began_ms
        self.counts = FileCounts()
        self.settled = Settled(("", 0), (0, 0, 0, 0))
        self.done_paths: deque[str] = deque(maxlen=DONE_LISTED_MAX)
        self.pending_bytes = 0
        self._has_leftovers = moves

    def resume(self, cursor: tuple[str, int], counts: Sequence[int], known: Sequence[Failure]) -> None:
        """Continue what an earlier leader has settled; `known` are the failures until then."""
        self.settled = Settled(cursor, counts, len(known))
        self.counts = FileCounts(*counts)
        self.failures, self.failed_file_count = list(known), self.counts.failed_file_count

    def found(self, file: File) -> None:
        """Add a file or a directory."""
        if file.problem:
            failure = Failure(file.path, "", Refusal(file.problem))
            self._fail_file(failure)
            self.counts.failed_file_count += 1
            self.settled.found((), 0, 1, 0, 0, failure=failure)
            return
        self.settled.found((file.key,), 0, 0, 0, 0)
        self.pending_bytes += file.length_bytes
        self._add((file,))

    def read_to_end(self) -> None:
        """Note that the cursor has passed the last file."""
        self._is_read = True
        self._end_move()

    def renamed(self) -> None:
        """Note that the source as a whole was moved in one step; it counts as one file."""
        self._is_read = True
        self.counts.file_count = 1
        self.done_paths.append(self.source)

    def _end_move(self) -> None:
        """After the last file of a move, let a worker delete the directories."""
        if self._has_leftovers and self._is_read and not self.piece_count:
            self._has_leftovers = False
            self.found(File(self.source, self.target, LEFTOVERS_KEY, kind=PieceKind.LEFTOVERS))

    def _succeeded(self, task: Task[File]) -> None:
        file = task.piece
        self.pending_bytes -= file.length_bytes
        is_file = file.kind is PieceKind.FILE
        if is_file:
            self.counts.file_count += 1
            self.counts.done_bytes += file.length_bytes
            self.done_paths.append(file.path)
        self.settled.ended(file.key, is_file, 0, file.length_bytes, 0)
        self._end_move()

    def _given_up(self, task: Task[File], refusal: Refusal) -> None:
        file = task.piece
        self.pending_bytes -= file.length_bytes
        if file.kind is PieceKind.LEFTOVERS and self.failed_file_count:
            self.settled.ended(file.key, 0, 0, 0, 0)  # what remains has been reported with its own reason
            return
        failure = Failure(file.path, "", refusal)
        self._fail_file(failure)
        self.counts.failed_file_count += 1
        self.counts.failed_bytes += file.length_bytes
        self.settled.ended(file.key, 0, 1, 0, file.length_bytes, failure=failure)
        self._end_move()

    def _is_near(self, task: Task[File], worker_id: int) -> bool:
        return worker_id in task.piece.worker_ids

    def remaining_bytes(self, total_bytes: int | None) -> int | None:
        """Return the bytes that are still to be copied; None while that is unknown.

        total_bytes  of all files, if they were counted
        """
        if self._is_read:
            return self.pending_bytes
        if total_bytes is None:
            return None
        return max(self.pending_bytes, total_bytes - self.counts.done_bytes - self.counts.failed_bytes)
