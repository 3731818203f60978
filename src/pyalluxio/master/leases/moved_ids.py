"""Tells workers which stable ids they must not give to an object. Pure.

A stable id follows from a name and a version, and a renamed file or folder takes it along (`state/loaded.py`). If an
equal object then appears at the old name, its worker would compute the same id, and two files would have one inode
number. So folder leases come with a filter of the ids that have moved. A worker leaves every path to the leader whose
id, or that of a folder on its way, is in the filter. A false match only costs an inode.

A move claims the old name, so no lease that was granted before it needs to know.
"""

from __future__ import annotations

from collections.abc import Generator
from itertools import islice

from pyalluxio.master.ops.context import ReadContext
from pyalluxio.master.state import loaded
from pyalluxio.master.state.tx import INODES, MOVED_IDS, WriteTx
from pyalluxio.wire.id_filter import IdFilter

STEP_IDS = 500
ADDED_MAX = 100_000


class MovedIds:
    """Have it `note` each batch. Once all earlier batches are committed, `scan` completes the `filter`."""

    def __init__(self) -> None:
        self.filter = IdFilter()
        self.has_gaps = False  # it has missed a batch
        self._next_id: int | None = 0
        self._added_count = 0

    @property
    def is_worn(self) -> bool:
        """Whether a new one is due. A filter cannot drop the ids of deleted files."""
        return self.has_gaps or self._added_count >= ADDED_MAX

    def note(self, batch: WriteTx) -> None:
        for inode_id in batch.changed_inodes():
            for number in (loaded.stable_id(batch, inode_id), *loaded.inherited_ids(batch.get(INODES, inode_id))):
                if number and batch.get(MOVED_IDS, number) and number not in self.filter:
                    self.filter.add(number)
                    self._added_count += 1

    def scan(self, context: ReadContext) -> Generator[None, ReadContext, None]:
        """Add the committed ids, unless that is done. It yields between steps, and several callers share the work."""
        while self._next_id is not None:
            numbers = [number for number, _ in islice(context.tx.scan(MOVED_IDS, self._next_id), STEP_IDS)]
            for number in numbers:
                self.filter.add(number)
            self._next_id = numbers[-1] + 1 if len(numbers) == STEP_IDS else None
            if self._next_id is not None:
                context = yield
