"""Whose turn it is: the participant that was served least, without credit for the time in which it was idle.

Source: start-time fair queueing, Goyal, Vin and Cheng 1996.
"""

from __future__ import annotations


class Shares:
    """The participants of one queue, by name."""

    def __init__(self) -> None:
        self._served: dict[str, int] = {}
        self._now = 0  # what the participant that was served last had received before

    def __len__(self) -> int:
        return len(self._served)

    def join(self, name: str) -> None:
        """Add a participant, which begins level with the rest; does nothing if it takes part already."""
        self._served.setdefault(name, self._now)

    def leave(self, name: str) -> None:
        del self._served[name]

    def in_turn(self) -> list[str]:
        """Return all participants, the next one first."""
        return sorted(self._served, key=lambda name: max(self._served[name], self._now))

    def serve(self, name: str, cost: int) -> None:
        """Record that a participant received something."""
        begin = max(self._served[name], self._now)
        self._served[name] = begin + cost
        self._now = begin
