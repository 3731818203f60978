"""Which inodes were used lately, and which have become idle since, roughly in that order. Pure: times are passed in.

Ids are nearly consecutive, so a set of them is a bit mask for each group of 256. There is one such set for each quarter
of the grace period. A million files that were loaded together take about 500 kB.
"""

from __future__ import annotations

from collections import OrderedDict, deque

from pyalluxio.ids import SEQUENCE_MAX

GENERATIONS = 4
IDLE_GROUPS_MAX = 200_000  # about 40 MB
MOVED_AT_ONCE = 2_000  # groups
_SEQUENCE_BITS = SEQUENCE_MAX.bit_length()


class IdleIds:
    """An id is recent from `note` until `age` finds that `grace_s` have passed; then `take` returns it once.

    has_overflowed  idle ids were dropped for lack of room; the caller resets it
    """

    def __init__(self, grace_s: float) -> None:
        self._grace_s = grace_s
        self._newest: dict[int, int] = {}
        self._closed: deque[tuple[float, dict[int, int]]] = deque()  # each with its end, the oldest first
        self._idle: OrderedDict[int, int] = OrderedDict()
        self.has_overflowed = False

    def note(self, inode_id: int) -> None:
        group, bit = _place(inode_id)
        self._newest[group] = self._newest.get(group, 0) | bit

    def is_waiting(self, inode_id: int) -> bool:
        """Return whether `take` has yet to return an id."""
        group, bit = _place(inode_id)
        return bool((self._recent(group) | self._idle.get(group, 0)) & bit)

    def age(self, now_s: float) -> bool:
        """Let time pass; return whether there is more to do for the next call."""
        closed, idle = self._closed, self._idle
        if self._newest and (not closed or now_s >= closed[-1][0] + self._grace_s / GENERATIONS):
            closed.append((now_s, self._newest))
            self._newest = {}
        if not closed or now_s < closed[0][0] + self._grace_s:
            return False
        oldest = closed[0][1]
        for _ in range(min(len(oldest), MOVED_AT_ONCE)):
            group, mask = oldest.popitem()
            idle[group] = idle.get(group, 0) | mask
            if len(idle) > IDLE_GROUPS_MAX:
                idle.popitem(last=False)
                self.has_overflowed = True
        if not oldest:
            closed.popleft()
        return True

    def take(self, count_max: int) -> list[int]:
        """Remove and return some idle ids. Some may have been used again, and are then returned again later."""
        taken: list[int] = []
        while self._idle and len(taken) < count_max:
            group, mask = next(iter(self._idle.items()))
            number = group << 8 | (mask & -mask).bit_length() - 1
            taken.append(~number if number < 0 else number << _SEQUENCE_BITS | SEQUENCE_MAX)
            if rest := mask & mask - 1:
                self._idle[group] = rest
            else:
                del self._idle[group]
        return taken

    def _recent(self, group: int) -> int:
        mask = self._newest.get(group, 0)
        for _, generation in self._closed:
            mask |= generation.get(group, 0)
        return mask


def _place(inode_id: int) -> tuple[int, int]:
    """Return group and bit. Files are numbered by their containers, and directories, negatively, by their ids."""
    number = inode_id >> _SEQUENCE_BITS if inode_id & SEQUENCE_MAX == SEQUENCE_MAX else ~inode_id
    return number >> 8, 1 << (number & 255)
