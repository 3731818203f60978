"""One open write transaction, the operations that share it, and their callers."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Generator, Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from typing import Any

from pyalluxio.errors import Cancelled
from pyalluxio.fairness.turns import current_share
from pyalluxio.ids import Term
from pyalluxio.journal import codec
from pyalluxio.journal.entries import Entry
from pyalluxio.master.commit.path_locks import PathLock
from pyalluxio.master.state.apply import apply
from pyalluxio.master.state.effects import Effect
from pyalluxio.master.state.tx import COUNTERS, INODE_COUNT, WriteTx

_prepares_room: ContextVar[bool] = ContextVar("prepares_room", default=False)


@contextmanager
def preparing_room() -> Iterator[None]:
    """Mark the operations that load what is about to be deleted or freed; a full disk takes some of them."""
    token = _prepares_room.set(True)
    try:
        yield
    finally:
        _prepares_room.reset(token)


class Batch:
    """One open write transaction, which operations share."""

    __slots__ = (
        "_inode_count",
        "data",
        "effects",
        "entries",
        "first_sequence",
        "frees_space",
        "is_detached",
        "last_writer",
        "parts",
        "replies",
        "size_bytes",
        "term",
        "tx",
        "unfinished",
    )

    def __init__(self, tx: WriteTx, first_sequence: int, term: Term) -> None:
        self.tx = tx
        self.first_sequence = first_sequence
        self._inode_count = tx.get(COUNTERS, INODE_COUNT) or 0
        self.term = term
        self.entries: list[Entry] = []
        self.parts: list[bytes] = []  # the entries, encoded
        self.size_bytes = 0
        self.last_writer: Job | None = None  # the operation that emitted the last entry
        self.effects: list[Effect] = []
        self.replies: list[tuple[Job, Any, BaseException | None]] = []
        # Long operations that have a chunk in this batch, and further chunks to come.
        self.unfinished: list[Job] = []
        self.data = b""
        # The leadership was lost while the batch was under way: its transaction is aborted, its callers still wait.
        self.is_detached = False
        self.frees_space = False  # it has a step of a deletion, or frees blocks

    @property
    def makes_room(self) -> bool:
        """Whether it frees space, or the open transaction has fewer inodes than the committed state."""
        return self.frees_space or (self.tx.get(COUNTERS, INODE_COUNT) or 0) < self._inode_count

    def emit(self, entry: Entry) -> None:
        """Apply an entry to the open transaction and add it to the batch."""
        sequence_number = self.first_sequence + len(self.entries)
        # Counted first: if `apply` fails halfway, the batch counts as changed, and is discarded.
        self.entries.append(entry)
        # Encoded here, so that a value that the journal cannot hold fails its own operation and no other.
        part = codec.encode_part(entry, sequence_number)
        self.parts.append(part)
        self.size_bytes += len(part)
        self.effects += apply(self.tx, sequence_number, entry)


class Job:
    """One operation in the queue."""

    __slots__ = (
        "future",
        "generator",
        "operation",
        "own_lock",
        "paths",
        "prepares_room",
        "runs_alone",
        "share",
        "task",
        "user",
    )

    def __init__(
        self,
        operation: Callable[[Batch], Any],
        paths: tuple[str, ...],
        own_lock: PathLock | None,
        future: asyncio.Future[Any],
    ) -> None:
        self.operation = operation
        self.paths = paths
        self.own_lock = own_lock
        self.future = future
        self.generator: Generator[None, Batch, Any] | None = None
        self.runs_alone = False  # a batch that it shared was too large for the journal
        self.prepares_room = _prepares_room.get()
        self.task = asyncio.current_task()
        self.share = current_share.get()
        self.user = "" if self.share is None else self.share.name  # in the queue


def settle_all(batch: Batch) -> None:
    """Give every caller of a batch that is applied its reply."""
    replies, batch.replies = batch.replies, []
    for job, result, error in replies:
        settle(job, result, error)


def settle(job: Job, result: Any, error: BaseException | None) -> None:
    if job.future.done():
        return
    if error is None:
        job.future.set_result(result)
    elif isinstance(error, asyncio.CancelledError):
        job.future.set_exception(Cancelled("The operation was cancelled."))
    else:
        job.future.set_exception(error)
