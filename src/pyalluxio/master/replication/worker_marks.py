"""Remembers for a while which workers failed with which blocks; drops the oldest marks when there are too many."""

from __future__ import annotations

from collections.abc import Iterable, Mapping

from pyalluxio.runtime.bounded_map import BoundedMap

BLOCKS_MAX = 10_000


class WorkerMarks:
    """Marks of one kind."""

    def __init__(self) -> None:
        self._until_ms: BoundedMap[int, dict[int, int]] = BoundedMap(BLOCKS_MAX)  # block -> worker -> until when

    def add(self, block_id: int, worker_ids: Iterable[int], until_ms: int) -> None:
        """Mark workers for a block."""
        self._until_ms.setdefault(block_id, {}).update(dict.fromkeys(worker_ids, until_ms))

    def of(self, block_id: int, now_ms: int) -> Mapping[int, int]:
        """Return the workers that are marked for a block, and until when."""
        marks = self._until_ms.get(block_id)
        return {} if marks is None else {worker_id: until for worker_id, until in marks.items() if until > now_ms}
