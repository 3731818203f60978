"""Charts as text, for users who cannot see them or have no scripts; and recent leaders."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence

from msgspec import Struct

from pyalluxio.master.cluster.takeovers import Leadership
from pyalluxio.web.sources.history import Step
from pyalluxio.web.views import words

LEADERS_SHOWN_MAX = 5


class Line(Struct, frozen=True):
    """One line of a chart: the name of its value in the history, its label, its current value, and both as text."""

    value: str
    words: str
    now: str


class Chart(Struct, frozen=True):
    """`unit` selects how the script formats values, as `_UNITS` does here; `summary` is for screen readers."""

    title: str
    unit: str
    lines: tuple[Line, ...]
    summary: str


class LeaderRow(Struct, frozen=True):
    """One leadership; `gap` says how long there was no leader before, "" for the first that this master knows of."""

    address: str
    since: str
    gap: str


_UNITS: Mapping[str, Callable[[float], str]] = {
    "bytes": lambda value: f"{words.size(int(value))}/s",
    "count": lambda value: f"{value:,.0f}/s",
    "ms": words.milliseconds,
    "size": lambda value: words.size(int(value)),
}
_CACHE = ("Cache", "size", (("cached_bytes", "used"), ("capacity_bytes", "of")))
_CHARTS = (
    ("Data", "bytes", (("read_bytes_s", "read"), ("written_bytes_s", "written"))),
    ("Calls to this master", "count", (("calls_s", "calls"),)),
    ("Time of a call", "ms", (("median_ms", "median"), ("p99_ms", "99 % below"))),
    _CACHE,
)


def charts(steps: Sequence[Step], *, leads: bool = True) -> tuple[Chart, ...]:
    """Return the charts of the first page; a master that does not lead knows nothing but the cache."""
    return tuple(_chart(title, unit, lines, steps) for title, unit, lines in (_CHARTS if leads else (_CACHE,)))


def _chart(title: str, unit: str, lines: Sequence[tuple[str, str]], steps: Sequence[Step]) -> Chart:
    write, parts = _UNITS[unit], []
    shown = []
    for name, words_ in lines:
        values = [value for step in steps if (value := getattr(step, name)) is not None]
        last = getattr(steps[-1], name) if steps else None
        now = words.UNKNOWN if last is None else write(last)
        shown.append(Line(name, words_, now))
        if values:
            parts.append(f"{words_}: now {now}, at most {write(max(values))}")
    return Chart(title, unit, tuple(shown), f"{title} in the last hour. {'; '.join(parts) or 'Nothing yet'}.")


def leaders(known: Sequence[Leadership], address_of: Mapping[str, str]) -> tuple[LeaderRow, ...]:
    """Return the recent leaders, the latest first; `address_of` has the RPC address by the id in the journal."""
    return tuple(
        LeaderRow(
            address=address_of.get(each.leader, each.leader.replace("_", ":")),
            since=words.time_text(each.since_ms),
            gap="" if each.gap_s is None else _gap(each.gap_s),
        )
        for each in list(known)[:LEADERS_SHOWN_MAX]
    )


def _gap(gap_s: float) -> str:
    return f"{gap_s:.1f} s" if gap_s >= 1 else f"{1000 * gap_s:.0f} ms"
