"""Numbers, times and lists in a readable format for pages."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import UTC, datetime

UNKNOWN = "–"
NAMED_MAX = 5
_UNITS = ("KB", "MB", "GB", "TB", "PB")


def size(count_bytes: int | None) -> str:
    """Return `512 B`, `1.5 GB`, `120 GB`; a unit is 1024 of the one before, as in property values."""
    if count_bytes is None or count_bytes < 0:
        return UNKNOWN
    if count_bytes < 1024:
        return f"{count_bytes} B"
    amount, unit = count_bytes / 1024, _UNITS[0]
    for larger in _UNITS[1:]:
        if amount < 1000:
            break
        amount, unit = amount / 1024, larger
    text = f"{amount:,.0f}" if amount >= 99.95 else f"{amount:.1f}".removesuffix(".0")
    return f"{text} {unit}"


def span(duration_ms: int) -> str:
    """Return the two largest parts of a duration: `3 d 4 h`, `5 min 2 s`, `0 s`."""
    seconds = max(0, duration_ms) // 1000
    parts = []
    for unit_s, unit in ((86_400, "d"), (3_600, "h"), (60, "min"), (1, "s")):
        count, seconds = divmod(seconds, unit_s)
        parts.append((count, unit))
    first = next((at for at, (count, _) in enumerate(parts) if count), len(parts) - 1)
    return " ".join(f"{count} {unit}" for at, (count, unit) in enumerate(parts[first : first + 2]) if count or not at)


def ago(duration_ms: int | None) -> str:
    """Return how long ago something was: `120 ms ago`, `5 s ago`."""
    if duration_ms is None:
        return UNKNOWN
    return f"{max(0, duration_ms)} ms ago" if duration_ms < 1000 else f"{span(duration_ms)} ago"


def time_text(time_ms: int) -> str:
    """Return a time as `2026-12-31 23:59:59 UTC`: the users of a cluster may be in several time zones."""
    return datetime.fromtimestamp(time_ms / 1000, UTC).strftime("%Y-%m-%d %H:%M:%S UTC")


def milliseconds(duration_ms: float) -> str:
    """Return how long something took: `0.2 ms`, `35 ms`, `1,200 ms`."""
    return f"{duration_ms:,.0f} ms" if duration_ms >= 10 else f"{duration_ms:.1f} ms"


def percent(part: int, whole: int) -> int:
    """Return a share as a whole number from 0 to 100."""
    return min(100, max(0, round(100 * part / whole))) if whole > 0 else 0


def named(names: Sequence[str], count: int = 0) -> str:
    """Return `a`, `a and b`, `a, b, c and 4 others`; `count` is how many there are, if `names` are only some."""
    shown = [*names[:NAMED_MAX]]
    if other_count := max(count, len(names)) - len(shown):
        shown.append("1 other" if other_count == 1 else f"{other_count:,} others")
    return " and ".join(filter(None, (", ".join(shown[:-1]), shown[-1])))
