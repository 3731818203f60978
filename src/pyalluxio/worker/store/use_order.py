"""The blocks of one directory that could be evicted: a queue for each role, least recently used first.

The queues are lists linked by block ids. An `OrderedDict` would move all entries when it grows, for seconds at a
million blocks.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from enum import IntEnum
from itertools import chain
from typing import Protocol

from msgspec import Struct

from pyalluxio.ids import BlockId

NONE = BlockId(-1)


class Role(IntEnum):
    """Why a block is in the cache, which decides how soon it is evicted."""

    REPLICA = 0  # a further copy of a block that another worker owns
    TRIAL = 1  # new, and not read again since
    KEPT = 2  # read again, loaded on request, or cached while there was room


class Entry(Struct, gc=False):
    """What the policy knows about a cached block. Not tracked by the garbage collector: there may be a million."""

    block_id: BlockId
    length_bytes: int  # the space that it takes
    last_use: int = 0  # a counter: larger means used more recently
    earlier_use: int = 0  # the use before that; 0: there was none
    role: Role = Role.KEPT
    # Where it is in its queue.
    is_evictable: bool = False
    older: BlockId = NONE
    newer: BlockId = NONE


class Entries(Protocol):
    """Entries by their ids."""

    def __getitem__(self, block_id: BlockId, /) -> Entry: ...


class UseOrder:
    """Holds entries, whose `older` and `newer` belong to these queues."""

    def __init__(self, entries: Entries) -> None:
        self._entries = entries
        self._oldest = [NONE] * len(Role)
        self._newest = [NONE] * len(Role)
        self.role_bytes = [0] * len(Role)
        self.sum_bytes = 0

    def __iter__(self) -> Iterator[Entry]:
        """Yield all entries, role by role; the queues may not change meanwhile."""
        return chain.from_iterable(map(self.of_role, Role))

    def of_role(self, role: Role) -> Iterator[Entry]:
        """Yield the entries of a role, the least recently used first; the queue may not change meanwhile."""
        block_id = self._oldest[role]
        while block_id != NONE:
            entry = self._entries[block_id]
            yield entry
            block_id = entry.newer

    def oldest(self, role: Role) -> Entry | None:
        block_id = self._oldest[role]
        return None if block_id == NONE else self._entries[block_id]

    def append(self, entry: Entry) -> None:
        """Add an entry as the most recently used one of its role; it must be in the table."""
        role = entry.role
        newest = self._newest[role]
        entry.is_evictable = True
        entry.older, entry.newer = newest, NONE
        if newest == NONE:
            self._oldest[role] = entry.block_id
        else:
            self._entries[newest].newer = entry.block_id
        self._newest[role] = entry.block_id
        self.role_bytes[role] += entry.length_bytes
        self.sum_bytes += entry.length_bytes

    def extend(self, entries: Sequence[Entry]) -> None:
        """Like `append` for each of some new entries of one role."""
        self.append(older := entries[0])
        more_bytes = 0
        for entry in entries[1:]:
            entry.is_evictable, entry.older, older.newer = True, older.block_id, entry.block_id
            more_bytes += entry.length_bytes
            older = entry
        self._newest[older.role] = older.block_id
        self.role_bytes[older.role] += more_bytes
        self.sum_bytes += more_bytes

    def remove(self, entry: Entry) -> None:
        """Remove an entry, if it is in a queue; it and its neighbours must still be in the table."""
        if not entry.is_evictable:
            return
        entry.is_evictable = False
        if entry.older == NONE:
            self._oldest[entry.role] = entry.newer
        else:
            self._entries[entry.older].newer = entry.newer
        if entry.newer == NONE:
            self._newest[entry.role] = entry.older
        else:
            self._entries[entry.newer].older = entry.older
        self.role_bytes[entry.role] -= entry.length_bytes
        self.sum_bytes -= entry.length_bytes

    def requeue(self, entry: Entry, role: Role) -> None:
        """Make an entry the most recently used one of a role. One that is pinned only gets the role."""
        is_evictable = entry.is_evictable
        self.remove(entry)
        entry.role = role
        if is_evictable:
            self.append(entry)

    def resize(self, entry: Entry, length_bytes: int) -> None:
        if entry.is_evictable:
            self.role_bytes[entry.role] += length_bytes - entry.length_bytes
            self.sum_bytes += length_bytes - entry.length_bytes
        entry.length_bytes = length_bytes
