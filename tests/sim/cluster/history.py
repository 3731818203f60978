"""What clients were told, and which contents each path may therefore have. It knows nothing of the product's state.

Each operation that can change a path is a `Change` there, which takes effect at some instant between its begin and its
end. A path may have the content of any change, unless an acknowledged one began after that had ended. An operation
that failed, or whose client was killed, has no end: it may take effect at any later time, or never. Only a refusal,
such as "exists already", promises that nothing was changed.

Today the cluster does not notice what other programs do in the bucket. So their changes may show, but replace nothing:
a path may keep its old state for ever.
"""

from __future__ import annotations

import math
from collections.abc import Callable
from dataclasses import dataclass
from enum import Enum
from typing import NamedTuple


class Content(NamedTuple):
    """A state of a path. `data` is None if there is no file; `is_stored`: it was promised to be in the bucket."""

    data: bytes | None
    is_stored: bool = False


ABSENT = Content(None)


class Outcome(Enum):
    UNKNOWN = "unknown"  # in progress, or failed
    ACKNOWLEDGED = "acknowledged"
    REFUSED = "refused"
    UNANNOUNCED = "unannounced"  # it has happened, but no client was told: it replaces nothing


@dataclass(eq=False)
class Change:
    """The effect of one operation on one path.

    content    what the path gets; None: what `source` has, unchanged if `is_stored` is None too
    target     where the file goes, if this change removes it by a rename or move
    """

    path: str
    kind: str
    begin_s: float
    content: Content | None = None
    source: str = ""
    is_stored: bool | None = None
    target: str = ""
    end_s: float = math.inf
    outcome: Outcome = Outcome.UNKNOWN


class History:
    """The changes of all paths. `now_s` returns the time, and `changed` is called when they allow less than before."""

    def __init__(self, paths: tuple[str, ...], now_s: Callable[[], float], changed: Callable[[], None]) -> None:
        self._now_s = now_s
        self._changed = changed
        self.changes: dict[str, list[Change]] = {}
        self.names: dict[bytes, str] = {}  # of every version that was ever written
        for path in paths:
            self.start(path, ABSENT)

    def start(self, path: str, content: Content) -> None:
        """Say what a path has before the run."""
        self.changes[path] = [Change(path, "start", -1.0, content, end_s=-1.0)]

    def begin(self, path: str, kind: str, content: Content | None = None, **more: object) -> Change:
        change = Change(path, kind, self._now_s(), content, **more)  # type: ignore[arg-type]
        self.changes[path].append(change)
        return change

    def end(self, change: Change, outcome: Outcome) -> None:
        change.end_s, change.outcome = self._now_s(), outcome
        self._changed()

    def is_disturbed(self, change: Change) -> bool:
        """Return whether another program has changed a path in the bucket since a change of it began."""
        return any(each.kind == "foreign" and each.begin_s >= change.begin_s for each in self.changes[change.path])

    def candidates(self, path: str, begin_s: float, end_s: float) -> list[Change]:
        """Return the changes whose content a path may have at some instant of an interval."""
        changes = self.changes[path]
        replaced_before_s = max(
            (each.begin_s for each in changes if each.outcome is Outcome.ACKNOWLEDGED and each.end_s <= begin_s),
            default=-math.inf,
        )
        return [
            each
            for each in changes
            if each.outcome is not Outcome.REFUSED and each.begin_s <= end_s and each.end_s >= replaced_before_s
        ]

    def contents(self, path: str, begin_s: float, end_s: float | None = None) -> set[Content]:
        """Return what a path may have at some instant of an interval, which by default ends now."""
        return self._contents(path, begin_s, self._now_s() if end_s is None else end_s, set())

    def _contents(self, path: str, begin_s: float, end_s: float, seen: set[Change]) -> set[Content]:
        found: set[Content] = set()
        for change in self.candidates(path, begin_s, end_s):
            if change.content is not None:
                found.add(change.content)
            elif change not in seen:
                seen.add(change)
                carried = self._contents(change.source, change.begin_s, min(change.end_s, end_s), seen)
                seen.remove(change)
                if change.is_stored is not None:
                    carried = {Content(each.data, change.is_stored) for each in carried if each.data is not None}
                found |= carried
        return found

    def name(self, data: bytes | None) -> str:
        return "no file" if data is None else self.names.get(data, f"{len(data)} bytes that were never written")

    def describe(self, contents: set[Content]) -> str:
        return ", ".join(sorted({self.name(each.data) + " (stored)" * each.is_stored for each in contents}))
