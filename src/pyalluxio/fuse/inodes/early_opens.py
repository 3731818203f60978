"""Lets one request to a worker answer both the LOOKUP and the OPEN of a small file. No I/O, and reads no clock.

An open(2) reaches the mount as these two requests, and has to see every change that was made before it began. Usually
the LOOKUP's answer cannot serve the OPEN: it may have been for an earlier `stat`, whose name the kernel has kept. But
if the kernel may not keep the name, each open(2) has a LOOKUP of its own, and the latest answer is young enough.

Rule 1: a lookup that will probably be followed by an open asks as that open would, and its name is not lent.
Rule 2: its answer serves one open by the same user and thread, while nothing newer is known of the node. It soon
        expires, since /proc/PID/fd and a bind mount open a file without its name.
Rule 3: a wrong guess counts as a read. So each guess takes what several opens have earned, and a right one returns it.
"""

from __future__ import annotations

from typing import NamedTuple

from pyalluxio.client.hits import Hit
from pyalluxio.fuse.inodes.nodes import Node
from pyalluxio.runtime.bounded_map import BoundedMap

OPENS_PER_GUESS = 8
GUESSES_MAX = 32  # at a time, and wrong ones in a row
VALID_S = 0.25

Caller = tuple[str, int]  # a user of the cluster, and a thread


class _Answer(NamedTuple):
    hit: Hit
    caller: Caller
    asked_s: float
    until_s: float


class EarlyOpens:
    """The answers that wait for their opens in one mount."""

    def __init__(self) -> None:
        self._earned_opens = 0
        self._answers: BoundedMap[Node, _Answer] = BoundedMap(GUESSES_MAX)

    def earn(self, open_count: int = 1) -> None:
        """Note the open of a small file."""
        self._earned_opens = min(self._earned_opens + open_count, GUESSES_MAX * OPENS_PER_GUESS)

    def guess(self) -> bool:
        """Return whether a lookup should open its file. If so, call `keep` or `withdraw`."""
        if self._earned_opens < OPENS_PER_GUESS:
            return False
        self._earned_opens -= OPENS_PER_GUESS
        return True

    def withdraw(self) -> None:
        """Note that a guess has opened no file, and so has cost nothing."""
        self.earn(OPENS_PER_GUESS)

    def keep(self, node: Node, hit: Hit, caller: Caller, now_s: float) -> None:
        """Take the answer with which a node has just been updated."""
        self._answers[node] = _Answer(hit, caller, node.known_s, now_s + VALID_S)

    def discard(self, node: Node) -> None:
        """Note that a node is looked up again, by a later system call."""
        self._answers.pop(node, None)

    def withholds_name(self, node: Node) -> bool:
        """Return whether the kernel must not keep a node's name."""
        return node in self._answers and self._answers[node].asked_s == node.known_s

    def take(self, node: Node, caller: Caller, now_s: float) -> Hit | None:
        """Return the answer for an open; None if a worker has to be asked."""
        answer = self._answers.pop(node, None)
        if answer is None or (answer.caller, answer.asked_s) != (caller, node.known_s) or now_s > answer.until_s:
            return None
        self.earn(OPENS_PER_GUESS)
        return answer.hit
