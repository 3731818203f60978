"""How long calls have found no master that serves them, to report it to a user who waits for a command."""

from __future__ import annotations

from collections.abc import Callable

from pyalluxio.concurrency.retry import now_s

# An attempt that a master worked on for longer than this was served; a failure after that is another outage.
SERVED_AFTER_S = 5.0


class Outage:
    """All calls of one client, as far as they look for a master. `clock` returns seconds and never runs backwards."""

    def __init__(self, clock: Callable[[], float] = now_s) -> None:
        self.clock = clock
        self._since_s: dict[Search, float] = {}

    def waited_s(self) -> float:
        """Return how long the call that has looked longest has been looking; 0 when none is."""
        return self.clock() - min(self._since_s.values()) if self._since_s else 0.0

    def set(self, search: Search, since_s: float | None) -> None:
        """Take note since when a call looks for a master; None: it does not."""
        if since_s is None:
            self._since_s.pop(search, None)
        else:
            self._since_s[search] = since_s


class Search:
    """One call's way to a master that serves it: looks, finds, and looks again when that fails."""

    __slots__ = ("_found_at_s", "_outage", "_since_s")

    def __init__(self, outage: Outage) -> None:
        self._outage = outage
        self._since_s: float | None = None
        self._found_at_s: float | None = None

    def looks(self) -> None:
        """Take note that no master serves the call now. Masters that refuse at once do not make it a new search."""
        at_s = self._outage.clock()
        was_served = self._found_at_s is not None and at_s - self._found_at_s > SERVED_AFTER_S
        if self._since_s is None or was_served:
            self._since_s = at_s
        self._found_at_s = None
        self._outage.set(self, self._since_s)

    def found(self) -> None:
        """Take note that a master works on the call, as far as known."""
        if self._found_at_s is None:
            self._found_at_s = self._outage.clock()
        self._outage.set(self, None)

    def ends(self) -> None:
        """Take note that the call is over."""
        self._outage.set(self, None)
