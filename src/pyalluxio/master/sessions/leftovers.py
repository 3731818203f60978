"""Incomplete files whose writers have no session: those of official and older clients, and those from a backup.

Nothing shows whether such a writer lives, so the files stay, and old ones are reported.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable

from pyalluxio.master.state.inode import Inode
from pyalluxio.master.state.tx import INODES, WRITERS, ReadTx, View
from pyalluxio.path import is_temporary

AGE_MS = 10 * 60_000
FILES_MAX = 10_000
PAGE = 200


class Leftovers:
    """The candidates that a leader has found at the start of its term, or seen being created."""

    def __init__(self, read: Callable[[], View]) -> None:
        self._read = read
        self._file_ids: dict[int, None] = {}

    def add(self, file_id: int) -> None:
        """Note an incomplete file. Each call checks two earlier ones, so that completed files do not pile up."""
        with self._read() as tx:
            for _ in range(min(2, len(self._file_ids))):
                del self._file_ids[oldest := next(iter(self._file_ids))]
                if _without_session(tx, oldest) is not None:
                    self._file_ids[oldest] = None
        if len(self._file_ids) < FILES_MAX:
            self._file_ids[file_id] = None

    async def old_ones(self, now_ms: int) -> list[Inode]:
        """Return those that were created more than AGE_MS ago."""
        file_ids, old = sorted(self._file_ids), []
        for start in range(0, len(file_ids), PAGE):
            with self._read() as tx:
                inodes = filter(None, (_without_session(tx, file_id) for file_id in file_ids[start : start + PAGE]))
                old += [inode for inode in inodes if now_ms - inode.creation_time_ms > AGE_MS]
            await asyncio.sleep(0)
        return old


def _without_session(tx: ReadTx, file_id: int) -> Inode | None:
    inode = tx.get(INODES, file_id)
    is_left = inode is not None and not inode.completed and not is_temporary(inode.name)
    return inode if is_left and tx.get(WRITERS, file_id) is None else None
