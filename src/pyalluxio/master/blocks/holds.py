"""The files that mounts have open. If one is deleted or replaced, workers keep its blocks until it is closed. Pure.

Rule 1: a hold only postpones the order to free blocks. Workers evict them like any others, so it takes no space from
        files that exist.
Rule 2: a user can begin to hold a file only while it exists, and with the permission to read it. In secure mode
        that permission is checked once more, when the file is deleted.
Rule 3: nothing is journaled. A new leader learns the holds from their renewals, and frees the files deleted before.
"""

from __future__ import annotations

from collections import Counter, OrderedDict
from collections.abc import Callable, Iterable, Sequence
from typing import NamedTuple

from pyalluxio.wire.holds import VALID_MS

# Of pairs of a holder and a file, each of which takes about 700 bytes. Further files are not held.
HOLDS_MAX, HOLDS_OF_USER_MAX = 200_000, 100_000


class HeldFile(NamedTuple):
    """What a reader needs of a file once its inode is gone."""

    length_bytes: int
    block_size_bytes: int
    block_ids: Sequence[int]


class Holds:
    """A `user` includes the terms of the credential. Methods that end holds return the blocks that are now unheld."""

    def __init__(self) -> None:
        self._holders: OrderedDict[tuple[str, int], tuple[set[int], int]] = OrderedDict()  # with their ends, in order
        self._files: dict[int, tuple[HeldFile, dict[str, set[int]]]] = {}  # with the ids of each user's holders
        self._counts: Counter[str] = Counter()  # by user
        self._count = 0

    def __contains__(self, file_id: int) -> bool:
        return file_id in self._files

    def __bool__(self) -> bool:
        return bool(self._files)

    def file_of(self, user: str, file_id: int) -> HeldFile | None:
        """Return a file if the user holds it."""
        held = self._files.get(file_id)
        return held[0] if held is not None and user in held[1] else None

    def replace(
        self,
        user: str,
        holder_id: int,
        file_ids: Iterable[int],
        readable: Callable[[int], HeldFile | None],
        now_ms: int,
    ) -> list[int]:
        """Set the files of a holder. `readable` returns a file if it exists and the user may read it."""
        wanted = set(file_ids)
        held, _ = self._holders.pop((user, holder_id), (set(), 0))
        unheld = self._release(user, holder_id, held - wanted)
        held &= wanted
        try:
            for file_id in wanted - held:
                if self._count >= HOLDS_MAX or self._counts[user] >= HOLDS_OF_USER_MAX:
                    break
                # The next process of a mount is a new holder, and its files may be deleted by now.
                if (file := self.file_of(user, file_id) or readable(file_id)) is not None:
                    self._files.setdefault(file_id, (file, {}))[1].setdefault(user, set()).add(holder_id)
                    self._counts[user] += 1
                    self._count += 1
                    held.add(file_id)
        finally:
            if held:
                self._holders[user, holder_id] = held, now_ms + VALID_MS
        return unheld

    def expire_one(self, now_ms: int) -> list[int] | None:
        """End the holds of a holder that has fallen silent; None if there is no such holder."""
        for (user, holder_id), (held, ends_ms) in self._holders.items():
            if abs(ends_ms - VALID_MS - now_ms) < VALID_MS:  # a clock that was set back ends them, too
                break
            del self._holders[user, holder_id]
            return self._release(user, holder_id, held)
        return None

    def users_of(self, file_id: int) -> list[str]:
        """Return who holds a held file."""
        return list(self._files[file_id][1])

    def withdraw(self, user: str, file_id: int) -> None:
        """End all of a user's holds of a file. It still exists, so no block has to be freed."""
        for holder_id in list(self._files[file_id][1][user]):
            held, _ = self._holders[user, holder_id]
            held.remove(file_id)
            if not held:
                del self._holders[user, holder_id]
            self._release(user, holder_id, {file_id})

    def _release(self, user: str, holder_id: int, file_ids: set[int]) -> list[int]:
        unheld: list[int] = []
        for file_id in file_ids:
            file, users = self._files[file_id]
            users[user].remove(holder_id)
            if not users[user]:
                del users[user]
            _subtract(self._counts, user)
            if not users:
                del self._files[file_id]
                unheld += file.block_ids
        self._count -= len(file_ids)
        return unheld


def _subtract(counts: Counter[str], user: str) -> None:
    counts[user] -= 1
    if not counts[user]:
        del counts[user]
