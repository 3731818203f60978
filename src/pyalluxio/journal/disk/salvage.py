"""Finds the part of a damaged log that the state can continue from, if no other member has the rest.

    0 ──────── 27 | 28 … damage … 36 | 37 ──────── 60        three runs of intact entries: 0-31, and 37-60
                                    ▲ the state has applied up to here: 37-60 is kept, and nothing is lost
                       ▲ up to here: no intact entries follow; a new log begins after the state

The run of intact entries in which the state ends, or which begins right after it, is kept; of several, the one that
reaches furthest. Nothing is deleted: files that are not kept, and one that is truncated, are moved to a folder next to
the log.
"""

from __future__ import annotations

import os
import shutil
from collections.abc import Sequence
from pathlib import Path

from msgspec import Struct, field

from pyalluxio.errors import JournalCorrupt
from pyalluxio.ids import Index, Term
from pyalluxio.journal.disk.folder import make_folder
from pyalluxio.journal.disk.log_store import BASE_NAME, write_base
from pyalluxio.journal.disk.meta_file import read_values
from pyalluxio.journal.disk.segment import SegmentName, scan_intact
from pyalluxio.raft.messages import NO_INDEX, NO_TERM, LogPosition
from pyalluxio.runtime import durable


class Part(Struct, frozen=True):
    """The intact part of a log file: `end_offset` is where the damage begins, None if there is none."""

    name: SegmentName
    end_offset: int | None


class Salvage(Struct, frozen=True):
    """The part of a log that is kept.

    parts       the files that are kept, the last one perhaps truncated; none: a new log begins after the state
    base        the position before the first entry that is kept
    last        the last entry that is kept
    lost_up_to  the last entry that the log is known to have had
    """

    parts: tuple[Part, ...]
    base: LogPosition
    last: LogPosition
    lost_up_to: Index


def examine(current: Path, applied: LogPosition) -> Salvage:
    """Return which part of the log in a `current` folder fits a state that has applied `applied`; changes nothing."""
    base = _read_base(current)
    names = sorted(
        filter(None, (SegmentName.parse(path.name) for path in current.iterdir())),
        key=lambda name: (name.first_index, name.last_index is None),
    )
    runs = _runs(current, names, base)
    ends = [run.last for run in runs] + [Index(name.last_index) for name in names if name.last_index is not None]
    lost_up_to = Index(max(ends, default=NO_INDEX))
    fitting = [run for run in runs if run.first - 1 <= applied.index <= run.last]
    if not fitting:
        return Salvage((), applied, applied, lost_up_to)
    run = max(fitting, key=lambda run: run.last)
    before = Index(run.first - 1)
    known = [applied, base, LogPosition(NO_TERM, before)]
    position = next(each for each in known if each.index == before)
    last = LogPosition(run.last_term, run.last) if run.last >= run.first else position
    if not run.parts and last.term == NO_TERM:
        # Only the state knows its last entry.
        return Salvage((), applied, applied, lost_up_to)
    return Salvage(tuple(run.parts), position, last, lost_up_to)


def carry_out(current: Path, salvage: Salvage, aside: Path) -> None:
    """Reduce the log to the part that is kept; durable on return. May be repeated after a crash at any point."""
    make_folder(aside)
    kept = {part.name for part in salvage.parts}
    for path in sorted(current.iterdir(), reverse=True):
        name = SegmentName.parse(path.name)
        if name is not None and name not in kept:
            path.rename(aside / path.name)
    for part in salvage.parts:
        if part.end_offset is not None:
            _cut(current, part, part.end_offset, aside)
    durable.sync(aside)
    write_base(current, salvage.base)


def _cut(current: Path, part: Part, end_offset: int, aside: Path) -> None:
    path = current / str(part.name)
    shutil.copyfile(path, aside / path.name)
    durable.sync(aside / path.name)
    opened = current / str(SegmentName(part.name.first_index, None))
    path.rename(opened)
    os.truncate(opened, end_offset)
    durable.sync(opened)
    durable.sync(current)


class _Run(Struct):
    """Intact entries without a gap; `last` is `first` - 1 while there are none."""

    first: Index
    last: Index
    last_term: Term = NO_TERM
    parts: list[Part] = field(default_factory=list)
    is_ended: bool = False


def _runs(current: Path, names: Sequence[SegmentName], base: LogPosition) -> list[_Run]:
    runs = [_Run(Index(base.index + 1), base.index)]
    for name in names:
        scanned, damage = scan_intact(current / str(name), name, is_newest=name is names[-1])
        run = runs[-1]
        terms = scanned.term_runs
        follows = not run.is_ended and name.first_index == run.last + 1
        if not follows or (terms and terms[0][1] < run.last_term):
            run = _Run(name.first_index, Index(name.first_index - 1))
            runs.append(run)
        if scanned.segment.offsets:
            run.parts.append(Part(name, None if damage is None else scanned.segment.end_offset))
            run.last, run.last_term = scanned.segment.last_index, terms[-1][1]
        run.is_ended = damage is not None or name.last_index is None
    return runs


def _read_base(current: Path) -> LogPosition:
    try:
        values = read_values(current / BASE_NAME)
        return LogPosition(Term(int(values["term"])), Index(int(values["index"])))
    except (FileNotFoundError, JournalCorrupt, KeyError, ValueError):
        return LogPosition(NO_TERM, NO_INDEX)
