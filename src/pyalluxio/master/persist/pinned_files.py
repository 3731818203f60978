"""The files whose blocks workers must not evict, since they are pinned or to be persisted.

    tables PINNED and TO_BE_PERSISTED --read once, in slices--> sorted parts --encoded on request----> replies
    `PinChanged` of every commit -----------------------------> the part it belongs to, and the log of changes

There may be a million, so no step visits all of them: a Python worker gets the changes since the version that it knows,
or the list part by part; the whole list for official workers is joined from parts that are already encoded.

Rule 1: the parts contain exactly the committed ids below `_read_to`. Changes above it are left to the initial read.
Rule 2: versions belong to one list, and each list has a random id. So a worker cannot confuse versions of another
        master, of an earlier process or of a replaced state with those of this list.
"""

from __future__ import annotations

import asyncio
import uuid
from array import array
from bisect import bisect_left, bisect_right
from collections.abc import Callable, Iterable
from itertools import islice

from pyalluxio.master.state.effects import Effect, PinChanged, PinsCleared
from pyalluxio.master.state.tx import PINNED, TO_BE_PERSISTED, Store
from pyalluxio.wire.gen.file_system_master_pb2 import GetPinnedFileIdsPResponse

PART_IDS = 4096  # half a millisecond to encode
PAGE_PARTS = 8
# How many changes a worker may miss before it needs the whole list: ten seconds of 20,000 changes each.
CHANGES_KEPT = 200_000
CHANGES_AT_ONCE = 50_000


class _Part:
    """A range of ids in ascending order, and their encoding in a reply; None: not encoded yet."""

    __slots__ = ("data", "ids")

    def __init__(self, ids: array[int]) -> None:
        self.ids = ids
        self.data: bytes | None = None

    def encoded(self) -> bytes:
        if self.data is None:
            self.data = GetPinnedFileIdsPResponse(pinnedFileIds=self.ids).SerializeToString()
        return self.data


class PinnedFiles:
    """The list of one master, in any role; used on its event loop only."""

    def __init__(
        self,
        store: Store,
        has_shares: Callable[[], bool],
        *,
        part_ids: int = PART_IDS,
        changes_kept: int = CHANGES_KEPT,
    ) -> None:
        self._store = store
        self._part_ids = part_ids
        self._changes_kept = changes_kept
        # Sent with the list, so that workers of a cluster without shares need no call to find that out.
        self._has_shares = has_shares
        self.state_replaced()

    def state_replaced(self) -> None:
        """Begin a new list, since the store has another state."""
        self.list_id = uuid.uuid4().int >> 66
        self._parts = [_Part(array("q"))]
        self._firsts = [0]  # a part contains the ids from here to the next one's
        self._read_to: int | None = 0
        # An id was added, or ~id removed; the first one made version `_first_change` + 1.
        self._changes = array("q")
        self._first_change = 0

    @property
    def version(self) -> int:
        return self._first_change + len(self._changes)

    # --- following the state -----------------------------------------------------------------------------------------

    def committed(self, effects: Iterable[Effect]) -> None:
        """Apply the changes of a commit; call it in the same step as the commit."""
        for effect in effects:
            if isinstance(effect, PinChanged):
                self._change(effect.inode_id, effect.is_pinned)
            elif isinstance(effect, PinsCleared):
                self.state_replaced()
                self._read_to = None  # there is nothing to read

    def _change(self, file_id: int, is_pinned: bool) -> None:
        self._changes.append(file_id if is_pinned else ~file_id)
        if len(self._changes) >= 2 * self._changes_kept:
            del self._changes[: self._changes_kept]
            self._first_change += self._changes_kept
        if self._read_to is not None and file_id >= self._read_to:
            return
        position = bisect_right(self._firsts, file_id) - 1
        part = self._parts[position]
        ids = part.ids
        at = bisect_left(ids, file_id)
        if (at < len(ids) and ids[at] == file_id) == is_pinned:
            return
        part.data = None
        if is_pinned:
            ids.insert(at, file_id)
            if len(ids) > 2 * self._part_ids:
                self._parts.insert(position + 1, _Part(ids[self._part_ids :]))
                self._firsts.insert(position + 1, ids[self._part_ids])
                del ids[self._part_ids :]
        else:
            del ids[at]
            if not ids and len(self._parts) > 1:
                del self._parts[position], self._firsts[position]
                self._firsts[0] = 0

    async def read(self) -> None:
        """Wait until all of the state is read; concurrent callers share the work."""
        while self._read_to is not None:
            self._read_on(self._read_to)
            await asyncio.sleep(0)

    def _read_on(self, first: int) -> None:
        count = self._part_ids
        with self._store.read() as tx:
            found = [[key for key, _ in islice(tx.scan(table, first), count)] for table in (PINNED, TO_BE_PERSISTED)]
        # The rows of a table after its slice are not known yet.
        end = min((ids[-1] + 1 for ids in found if len(ids) == count), default=None)
        ids = sorted({file_id for part in found for file_id in part if end is None or file_id < end})
        if ids and self._parts[-1].ids:
            self._parts.append(_Part(array("q", ids)))
            self._firsts.append(first)
        elif ids:
            self._parts[-1].ids = array("q", ids)
        self._read_to = end

    # --- answers -----------------------------------------------------------------------------------------------------

    def changes_since(self, list_id: int, version: int) -> bytes | None:
        """Return changes since a version of a list, maybe not all of them; None if they are no longer known."""
        start = version - self._first_change
        if list_id != self.list_id or self._read_to is not None or not 0 <= start <= len(self._changes):
            return None
        changes = self._changes[start : start + CHANGES_AT_ONCE]
        return GetPinnedFileIdsPResponse(
            listId=list_id,
            version=version + len(changes),
            changesSince=version,
            changes=changes,
            hasShares=self._has_shares() or None,
        ).SerializeToString()

    async def part_from(self, file_id: int) -> bytes:
        """Return the part of the list that contains this id."""
        await self.read()
        data, next_id = self._page(file_id)
        head = GetPinnedFileIdsPResponse(
            listId=self.list_id, version=self.version, nextFileId=next_id, hasShares=self._has_shares() or None
        )
        return head.SerializeToString() + data

    async def whole(self) -> bytes:
        """Return the list as official workers expect it."""
        while True:
            await self.read()
            list_id, pages = self.list_id, []
            next_id: int | None = 0
            while next_id is not None and list_id == self.list_id:
                data, next_id = self._page(next_id)
                pages.append(data)
                await asyncio.sleep(0)
            if list_id == self.list_id:
                # Concatenated messages are one message with all their ids.
                return b"".join(pages)

    def _page(self, file_id: int) -> tuple[bytes, int | None]:
        start = bisect_right(self._firsts, file_id) - 1
        end = start + PAGE_PARTS
        data = b"".join(part.encoded() for part in self._parts[start:end])
        return data, self._firsts[end] if end < len(self._firsts) else None
