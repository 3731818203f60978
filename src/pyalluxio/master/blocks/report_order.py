"""The order of one worker's reports at one master: which of them still apply, and whether the result is right.

    worker:        session (chosen when its process starts), number 1, 2, 3 …, the last number that was acknowledged
    registration:  has a number, too; reports with lower ones are older
    report:        the current state of everything that changed since the acknowledged report or the registration;
                   count and                   marks of all blocks per tier

Rule 1: a report is cumulative, so the next one makes up for a lost one, and gaps in the numbers are normal.
Rule 2: a report applies only if its number is higher than those applied before. An overtaken report is outdated, and
        would restore blocks that were deleted.
Rule 3: counters are sent as the increase since the acknowledged report. The part that was already counted is remembered
        until the acknowledgement advances, so a lost reply does not count anything twice.
Rule 4: a block that its writer committed here may be missing in a report that was made before. It is left out of the
        comparison until a report arrives that was made after the commit.

Official workers do not number their reports; these are applied in the order in which they arrive.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from msgspec import Struct, field


class Numbering(Struct, frozen=True):
    """The number of a report; `digests` are tier alias -> (count, marks)."""

    session: int
    number: int
    acknowledged: int
    digests: Mapping[str, tuple[int, int]] = field(default_factory=dict)


class ReportOrder:
    """The reports of one worker."""

    def __init__(self, session: int = 0) -> None:
        self.session = session  # 0: the reports of this worker have no numbers
        self.last = 0
        self._acknowledged = 0
        self._counted: dict[Any, int] = {}
        self._committed_at: dict[int, int] = {}  # block id -> the last report that was applied when it was committed

    def is_overtaken(self, report: Numbering) -> bool:
        return report.number <= self.last

    def counts(self, report: Numbering) -> bool:
        """Return whether the report is the last one that was accepted."""
        return report.session == self.session and report.number == self.last

    def accept(self, report: Numbering) -> None:
        """Record that a report, which was not overtaken, is applied."""
        self.last = report.number
        if report.acknowledged != self._acknowledged:
            self._acknowledged = report.acknowledged
            self._counted.clear()
        # A report that acknowledges a later one than the last before the commit was made after the commit.
        self._committed_at = {
            block_id: last for block_id, last in self._committed_at.items() if last >= report.acknowledged
        }

    def gained(self, counters: Mapping[Any, int]) -> dict[Any, int]:
        """Return the increase of each counter by the accepted report, without what earlier reports already added."""
        gains = {key: value - self._counted.get(key, 0) for key, value in counters.items()}
        self._counted.update(counters)
        return {key: gain for key, gain in gains.items() if gain}

    # --- commits of writers -----------------------------------------------------------------------------------------

    def committed(self, block_id: int) -> None:
        """Record a block that a commit added and no report has contained yet."""
        if self.session:
            self._committed_at[block_id] = self.last

    def reported(self, block_id: int) -> None:
        """Record that a report contained the block, as added or removed."""
        self._committed_at.pop(block_id, None)

    @property
    def unreported(self) -> list[int]:
        """Return the committed blocks that a report may not contain yet."""
        return list(self._committed_at)

    @property
    def has_unreported(self) -> bool:
        return bool(self._committed_at)

    def begin(self, session: int, number: int) -> None:
        """Start over after a registration; commits since it began stay unreported, and a session's counters go on."""
        if session != self.session:
            self._acknowledged = 0
            self._counted.clear()
        self.session = session
        self.last = number
        self._committed_at = dict.fromkeys(self._committed_at, number) if session else {}

    def forget_commits(self) -> None:
        self._committed_at.clear()
