"""Decides what a master without a journal does when no operator formats it, as in a container.

An empty volume looks the same on the first day of a cluster and after a disk was replaced. Formatting is right in the
first case only.

Rule 1: if any other master has a history, this one stays unformatted. It then starts as a recovering member, or asks to
        be added, and has no vote until a leader has restored its journal.
Rule 2: a silent master may have a history. So a journal is only formatted when all other masters have answered.
Rule 3: if all volumes are empty, but the under storage records that this cluster was founded, the journals were lost.
        An empty namespace would hide that loss, so an operator has to decide.
"""

from __future__ import annotations

from collections.abc import Mapping
from enum import Enum, auto


class Found(Enum):
    """What another master has."""

    SILENT = auto()
    NO_JOURNAL = auto()
    UNUSED_JOURNAL = auto()  # formatted just now: no entry, no vote
    HISTORY = auto()  # an entry or a vote, or the knowledge that it lost them


class Step(Enum):
    JOIN = auto()
    WAIT = auto()
    FORMAT = auto()
    REFUSE = auto()


def next_step(others: Mapping[str, Found], *, was_founded: bool) -> Step:
    """Return what to do, given what all other masters answered in one round."""
    found = set(others.values())
    if Found.HISTORY in found:
        return Step.JOIN
    if Found.SILENT in found:
        return Step.WAIT
    # A master with an unused journal wrote the record itself: the founding is still in progress.
    return Step.REFUSE if was_founded and Found.UNUSED_JOURNAL not in found else Step.FORMAT
