"""Notices that readers keep the one core of a mount busy, so that `status` can advise one with several processes."""

from __future__ import annotations

from pyalluxio.fuse.kernel.protocol import Op
from pyalluxio.obs.waits import BUSY_MIN

# A change costs several times as much as an open or a read.
READS_PER_CHANGE_MIN = 10
_READING = (Op.OPEN, Op.READ)
_CHANGING = (Op.WRITE, Op.CREATE, Op.MKDIR, Op.UNLINK, Op.RMDIR, Op.RENAME, Op.RENAME2, Op.SETATTR)


class BusyReaders:
    """request_counts  by operation, since the last `note_load`; the owner adds to them
    percent         of the last period in which the event loop was busy; 0 if that was low, or the work of writers
    """

    def __init__(self) -> None:
        self.request_counts = dict.fromkeys(map(int, Op), 0)
        self.percent = 0

    def note_load(self, share: float) -> None:
        """End a period, in which the event loop was busy for this share of the time."""
        reads, changes = (sum(self.request_counts[op] for op in ops) for ops in (_READING, _CHANGING))
        self.percent = round(100 * share) if share >= BUSY_MIN and reads > READS_PER_CHANGE_MIN * changes else 0
        self.request_counts = dict.fromkeys(self.request_counts, 0)
