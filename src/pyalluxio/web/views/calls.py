"""Calls that clients wait for, the stuck ones first, and recent slow ones, to find out why jobs are slow."""

from __future__ import annotations

from collections.abc import Iterable

from msgspec import Struct

from pyalluxio.master.commit.waits import Wait
from pyalluxio.master.ops.context import ReadContext
from pyalluxio.master.rpc.calls_under_way import STUCK_S, SlowCall
from pyalluxio.web.auth.visitor import is_listed
from pyalluxio.web.views import words

ROWS_MAX = 100


class CallRow(Struct, frozen=True):
    """`path` is "" for calls without one and for those on paths that are not for visitors."""

    rpc: str
    path: str
    user: str
    took: str
    ended: str
    waits_for: str
    is_stuck: bool


class CallsView(Struct, frozen=True):
    """`advice` is what to do about the stuck ones."""

    count: str
    stuck: int
    advice: tuple[str, ...]
    waiting: tuple[CallRow, ...]
    slow: tuple[CallRow, ...]


_ADVICE: dict[str, str] = {
    Wait.STORAGE: "Calls wait for an under storage. The page of mounts names it; try it from this host, as the "
    "user of this process.",
    Wait.LOCK: "Calls wait for another change of the same path, listed above them.",
    Wait.COMMIT: "Calls wait for the journal. The overview shows whether a majority of the masters answers; if it "
    "does, check the disks of their journals.",
    Wait.LEADERSHIP: "Calls wait for the other masters. The overview shows which of them do not answer.",
}


def calls(
    context: ReadContext, waiting: Iterable[SlowCall], slow: Iterable[SlowCall], count: int, now_s: float
) -> CallsView:
    """Return the page of calls; `count` is how many are under way in all."""
    rows = tuple(_row(context, call, now_s) for call in waiting)
    reasons = dict.fromkeys(row.waits_for for row in rows if row.is_stuck)
    return CallsView(
        count=f"{count:,}",
        stuck=sum(1 for row in rows if row.is_stuck),
        advice=tuple(_ADVICE[reason] for reason in reasons if reason in _ADVICE),
        waiting=rows,
        slow=tuple(_row(context, call, now_s) for call in slow),
    )


def _row(context: ReadContext, call: SlowCall, now_s: float) -> CallRow:
    return CallRow(
        rpc=call.rpc,
        path=call.path if is_listed(context, call.path) else "",
        user=call.user,
        took=f"{call.took_s:.1f} s" if call.took_s < 60 else words.span(int(1000 * call.took_s)),
        ended="" if call.ended_s is None else words.ago(int(1000 * (now_s - call.ended_s))),
        waits_for=call.waits_for,
        is_stuck=call.ended_s is None and call.took_s >= STUCK_S,
    )
