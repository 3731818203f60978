"""Decides who has been silent for too long. Pure.

It counts the leader's rounds instead of reading a clock. So no time passes without a leader or while the leader is
paused, and a new leader gives every client the whole timeout.
"""

from __future__ import annotations

from typing import Final, Generic, TypeVar

ROUNDS: Final = 12  # in one timeout

K = TypeVar("K")


class Silence(Generic[K]):
    """Each round visits all keys that exist. Other keys are ignored, so callers cannot make this grow."""

    def __init__(self) -> None:
        self._visited: dict[K, int] = {}  # the number of visits since it was heard
        self._unvisited: dict[K, int] = {}

    def heard(self, key: K) -> None:
        self._visited.pop(key, None)
        self._unvisited.pop(key, None)

    def begin_round(self) -> None:
        self._visited, self._unvisited = {}, self._visited

    def visit(self, key: K) -> bool:
        """Count one round for a key; return whether it is overdue."""
        self._visited[key] = self._unvisited.pop(key, 0) + 1
        return self._visited[key] > ROUNDS
