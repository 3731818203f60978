"""What happened, in order: what a failure prints."""

from __future__ import annotations

import itertools
import time
from collections import deque
from collections.abc import Iterator

EVENTS_MAX = 20_000
EVERYWHERE = ""


class Log:
    """Events of one run, each of one directory or of the whole cluster."""

    def __init__(self) -> None:
        self._began_s = time.monotonic()
        self._events: deque[tuple[str, str]] = deque(maxlen=EVENTS_MAX)
        self._numbers = itertools.count(1)
        self._calls = itertools.count(1)
        self._ended = 0

    @property
    def count(self) -> int:
        """The number of calls that have ended."""
        return self._ended

    def new_number(self) -> int:
        return next(self._numbers)

    def add(self, where: str, what: str, call: int | None = None) -> int:
        """Add an event; return a number by which the end of a call names its begin."""
        number = next(self._calls) if call is None else call
        self._ended += call is not None
        self._events.append((where, f"{time.monotonic() - self._began_s:8.3f} #{number} {what}"))
        return number

    def last(self, where: str, rounds: int = 8) -> Iterator[str]:
        """Yield the last events of a directory, with those of the whole cluster in between."""
        events = [(place, what) for place, what in self._events if place in (where, EVERYWHERE)]
        begins = [number for number, (_, what) in enumerate(events) if " --- round" in what]
        for _, what in events[begins[-rounds] if len(begins) >= rounds else 0 :]:
            yield what
