"""Sends every request to a bucket, and repeats it after passing errors. The libraries make single attempts.

An attempt waits for the limits of its mount (`limits.py`) and for a place in its window (`window.py`). It then runs
for as long as bytes move (`dead_connections.py`); a late read is hedged (`hedged_requests.py`). After a failure,
`error_tables.py` says whether it may pass, and `patience.py` whether there is time left.

Repeating a change has two dangers. An attempt whose reply was lost may have taken place, so the next one can fail
because of it; or it may still take place: see `lost_replies.py`. And what the caller had checked before may no longer
hold after a wait, so its checks are repeated, too: see `rechecking`.
"""

from __future__ import annotations

import asyncio
import logging
import math
from collections.abc import Awaitable, Callable, Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from functools import partial
from typing import TypeVar

from pyalluxio.concurrency.retry import RetryPolicy, now_s
from pyalluxio.ufs.limits import CONFIRMED_S, Limiter, confirm_again
from pyalluxio.ufs.objects.hedged_requests import HedgedRequests, Kind
from pyalluxio.ufs.objects.lost_replies import note_repetition
from pyalluxio.ufs.objects.object_errors import Verdict, judged, note_lost_reply
from pyalluxio.ufs.objects.pacing import Uplink
from pyalluxio.ufs.objects.parted_writer import PART_THREADS, PARTS_AT_ONCE_MAX
from pyalluxio.ufs.objects.request_threads import is_head_start
from pyalluxio.ufs.objects.window import Window
from pyalluxio.ufs.patience import Patience, is_brief

log = logging.getLogger(__name__)

T = TypeVar("T")
Attempt = Callable[[], Awaitable[T]]

PAUSES = RetryPolicy.endless(200, 3_000)
SMALL_BYTES = 1 << 20  # a longer body is an upload, and must not hold up the small requests
# A request is slow if it takes longer than this time, and that of its body at this rate.
SLOW_S, SLOW_BYTES_PER_S = 10.0, 64 << 10
# Failures that lie further apart belong to different outages.
OUTAGE_GAP_S = 5.0

_recheck: ContextVar[Attempt[None] | None] = ContextVar("recheck", default=None)


@contextmanager
def rechecking(check: Attempt[None] | None) -> Iterator[None]:
    """Call `check` before each attempt of a change in this block that has had to wait; its error ends the change."""
    token = _recheck.set(check)
    try:
        yield
    finally:
        _recheck.reset(token)


class Sender:
    """The requests of one process to one bucket. All calls raise the error of their last attempt as it is.

    service  its name, which selects its table of errors
    limiter  returns the current limits of the mount
    """

    def __init__(self, service: str, patience: Patience, limiter: Callable[[], Limiter]) -> None:
        self._service = service
        self._patience = patience
        self._limiter = limiter
        self.hedged = HedgedRequests(lambda method, length_bytes: limiter().send(method, length_bytes))
        self._reads, self._changes, self._copies = Window(), Window(), Window()
        self._uploads = Window(PARTS_AT_ONCE_MAX, PART_THREADS)
        self._head_starts = Window()  # their clients decide how many there are, and would give up while one waits
        self.uplink = Uplink()
        self._outage_began_s = self._failed_at_s = self._throttled_at_s = -math.inf

    def read(self, kind: Kind, attempt: Attempt[T], length_bytes: int = 0) -> Awaitable[T]:
        """Send a request that changes nothing; `length_bytes` of its reply are paid to the mount's limit."""
        return self._send(kind.method, lambda: self.hedged.send(kind, attempt), self._reads, length_bytes)

    def send(self, method: str, attempt: Attempt[T], length_bytes: int = 0) -> Awaitable[T]:
        """Send a request that is not hedged, with a body of this length."""
        if method in ("GET", "HEAD", "LIST"):
            return self._send(method, attempt, self._reads, length_bytes)
        if length_bytes <= SMALL_BYTES:
            return self._send(method, attempt, self._changes, length_bytes)
        window = self._head_starts if is_head_start.get() else self._uploads
        return self._send(method, partial(self._measured, attempt, length_bytes), window, length_bytes)

    async def _measured(self, upload: Attempt[T], length_bytes: int) -> T:
        uplink, began_s, is_stored = self.uplink, now_s(), False
        uplink.running_uploads += 1
        sharers = uplink.running_uploads
        try:
            result = await upload()
            is_stored = True
            return result
        finally:
            sharers = max(sharers, uplink.running_uploads)
            uplink.running_uploads -= 1
            uplink.note_upload(length_bytes, now_s() - began_s, is_stored=is_stored, sharers=sharers)

    def copy(self, attempt: Attempt[T]) -> Awaitable[T]:
        """Send a request that the service answers only after it has copied the data."""
        return self._send("PUT", attempt, self._copies, 0)

    async def prepare(self, attempt: Attempt[T]) -> T:
        """Get what requests need, such as a token. That does not count against the limits of the mount."""
        failures = self.failures(now_s())
        while True:
            try:
                return await attempt()
            except Exception as error:
                if not await failures.wait(judged(error, self._service)):
                    raise

    def failures(self, began_s: float, *, is_read: bool = True) -> Failures:
        """Return the count for a request. One that begins when an outage has outlasted the patience is brief.

        Otherwise a call of several requests, and the clean-up after it, would wait for the same outage again and again.
        """
        is_late = (
            began_s - self._failed_at_s < OUTAGE_GAP_S and began_s - self._outage_began_s >= self._patience.outage_s
        )
        limit_s = self._patience.read_limit_s(is_brief=is_brief.get()) if is_read else math.inf
        return Failures(self._patience, began_s + limit_s, is_late=is_late)

    async def _send(self, method: str, attempt: Attempt[T], window: Window, length_bytes: int) -> T:
        is_read, failures, is_reply_lost = window is self._reads, None, False
        slow_s = math.inf if window in (self._copies, self._head_starts) else SLOW_S + length_bytes / SLOW_BYTES_PER_S
        while True:
            await self._limiter().send(method, 0 if is_read and failures else length_bytes)
            has_waited, began_s = await window.enter(now_s()), None
            try:
                if not is_read and (has_waited or failures):
                    await _check_again()
                elif not is_read:
                    await confirm_again(CONFIRMED_S)
                began_s = now_s()
                result = await attempt()
            except Exception as error:
                if is_reply_lost:
                    note_lost_reply(error)
                if began_s is None:
                    raise
                failures = failures or self.failures(began_s, is_read=is_read)
                verdict = self._note_failure(judged(error, self._service), window, began_s)
                if verdict.is_broken and window in (self._uploads, self._head_starts):
                    failures.exclude(now_s() - began_s)  # it was sending, so the service was not away
                if (pause_s := failures.pause_s(verdict)) is None:
                    raise
                self._limiter().count_retry(is_throttled=verdict.is_throttled)
                is_reply_lost = is_reply_lost or verdict.may_have_happened
                if is_reply_lost and not is_read:
                    note_repetition()
                log.debug("A %s is repeated in %.1f s after %s", method, pause_s, type(error).__name__)
            else:
                self._failed_at_s = -math.inf
                if now_s() - began_s > slow_s:
                    window.narrow()
                else:
                    window.widen()
                return result
            finally:
                window.leave(now_s())
            await asyncio.sleep(pause_s)

    def _note_failure(self, verdict: Verdict, window: Window, began_s: float) -> Verdict:
        """Adapt to a failed attempt, and return its verdict in the light of the other requests."""
        if verdict.is_throttled:
            self._throttled_at_s = now_s()
        elif verdict.may_be_throttled and now_s() - self._throttled_at_s < self._patience.outage_s:
            verdict = verdict._replace(is_throttled=True)
        if verdict.is_throttled:
            window.narrow()
        elif verdict.may_pass:
            if began_s - self._failed_at_s > OUTAGE_GAP_S:
                self._outage_began_s = now_s()
            self._failed_at_s = now_s()
        return verdict


class Failures:
    """The failed attempts of one request."""

    def __init__(self, patience: Patience, deadline_s: float, *, is_late: bool) -> None:
        self._patience = patience
        self._deadline_s = deadline_s
        self._is_late = is_late
        self._is_throttled = False
        self._count = 0
        self._since_s = 0.0

    def exclude(self, duration_s: float) -> None:
        """Leave the duration of an attempt out of the time for which the request has been failing."""
        self._since_s += duration_s

    def pause_s(self, verdict: Verdict) -> float | None:
        """Count a failure; return the pause before the next attempt, or None if there is to be none."""
        at_s = now_s()
        if not self._count:
            self._since_s = at_s
        self._count += 1
        self._is_throttled |= verdict.is_throttled  # a service that throttles drops some connections, too
        is_allowed = self._patience.allows(
            self._count,
            at_s - self._since_s,
            is_throttled=self._is_throttled,
            is_brief=is_brief.get() or (self._is_late and not self._is_throttled),
        )
        return PAUSES.pause_s(self._count) if verdict.may_pass and is_allowed and at_s < self._deadline_s else None

    async def wait(self, verdict: Verdict) -> bool:
        """Sleep for `pause_s`; return False at once if there is to be no other attempt."""
        if (pause_s := self.pause_s(verdict)) is None:
            return False
        await asyncio.sleep(pause_s)
        return True


async def _check_again() -> None:
    if (check := _recheck.get()) is not None:
        await check()
    await confirm_again()
