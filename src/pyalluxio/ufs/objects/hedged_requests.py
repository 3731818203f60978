"""Sends a stalled request to a bucket a second time; the first answer counts.

Object stores answer a few requests many times more slowly than the rest, and a second one usually takes another path.
Only requests that change nothing are hedged. `hedging/policy.py` says when one is late, and has the budget. A request
on a thread cannot be cancelled: if it loses, it ends by itself, and its answer is dropped.

A late body may only mean that the line has become slow, and then a second transfer makes it slower. So no body is
hedged while its bytes are seen to arrive. obstore does not show that, so only one body is hedged at a time,
and none for a while after such a hedge has lost.
"""

from __future__ import annotations

import math
from collections.abc import Awaitable, Callable
from typing import Any, NamedTuple, TypeVar, cast

from pyalluxio.errors import UfsFileDoesNotExist
from pyalluxio.hedging.policy import ANSWERS_PER_HEDGE, Hedges, size_class
from pyalluxio.hedging.waits import Overtaken, Wait, Watchdog
from pyalluxio.ufs.limits import UNLIMITED
from pyalluxio.ufs.objects.object_errors import code_of

T = TypeVar("T")

TICK_S = 0.05

# Of all buckets in this process, by the names of the metrics.
SENT, WON = "alluxio_ufs_hedges_total", "alluxio_ufs_hedges_won_total"
TOTALS = {SENT: 0, WON: 0}


class Kind(NamedTuple):
    """Requests that usually take equally long.

    least_s     none is hedged sooner
    is_request  False for a wait in the middle of an answer, which does not pay into the budget
    """

    name: str
    least_s: float
    is_request: bool = True
    method: str = "GET"


# Until the head of the answer has arrived.
HEAD, GET, FIRST_KEY = Kind("head", 0.3, method="HEAD"), Kind("get", 0.3), Kind("first key", 0.3, method="LIST")
# A listing takes as long as it has keys, which is not known before.
LISTING = Kind("listing", 3.0, method="LIST")


def listing(page_max: int) -> Kind:
    """Return the kind of a request for so many keys."""
    return FIRST_KEY if page_max == 1 else LISTING


def body(size_bytes: int) -> Kind:
    """Return the kind of a wait for the next bytes of an answer. All transfers share the host's bandwidth."""
    return Kind(f"body {size_class(size_bytes)}", 1.0, is_request=False)


class HedgedRequests:
    """The requests to one bucket.

    admit  returns when a hedge with a method, for so many bytes, may be sent
    """

    def __init__(self, admit: Callable[[str, int], Awaitable[None]] = UNLIMITED.send) -> None:
        self._admit = admit
        self.is_enabled = True
        self.hedges = Hedges()
        self.watchdog = Watchdog(self.hedges, TICK_S)
        self.answered_began_s = -math.inf  # when the latest request was sent that has been answered
        self.hedges_bodies_from_s = -math.inf

    async def send(
        self,
        kind: Kind,
        request: Callable[[], Awaitable[T]],
        hedge: Callable[[], Awaitable[T]] | None = None,
        quiet_s: Callable[[], float] | None = None,
    ) -> T:
        """Return the result of `request`, or that of `hedge` if it is late; by default that is the same request.

        quiet_s  returns for how long no byte of the answer has arrived
        """

        async def again() -> T:
            await self._admit(kind.method, 0)  # only one of the two bodies is read
            return await request()

        if not self.is_enabled:
            return await request()
        try:
            with _BucketWait(self, kind, hedge or again, quiet_s):
                outcome = await _outcome(request)
        except Overtaken as overtaken:
            outcome = overtaken.result
        if not isinstance(outcome, Exception):
            return cast("T", outcome)
        try:
            raise outcome
        finally:
            del outcome  # its traceback has this frame


async def _outcome(request: Callable[[], Awaitable[Any]]) -> Any:
    """Return the result of a request, or its error if the object is missing: that is an answer, too."""
    try:
        return await request()
    except Exception as error:
        if isinstance(error, (FileNotFoundError, UfsFileDoesNotExist)) or code_of(error) == "NoSuchKey":
            return error
        raise


class _BucketWait(Wait):
    def __init__(
        self,
        requests: HedgedRequests,
        kind: Kind,
        hedge: Callable[[], Awaitable[Any]],
        quiet_s: Callable[[], float] | None,
    ) -> None:
        super().__init__(requests.watchdog)
        self._requests = requests
        self._kind = kind
        self._hedge = hedge
        self._quiet_s = quiet_s
        self._is_hedged = False

    def answered(self, now_s: float) -> None:
        requests = self._requests
        requests.hedges.record(self._kind.name, now_s - self.began_s)
        if self._kind.is_request:
            requests.hedges.earn()
            requests.answered_began_s = max(requests.answered_began_s, self.began_s)
        elif self._is_hedged:
            requests.hedges_bodies_from_s = now_s + ANSWERS_PER_HEDGE * (now_s - self.began_s)

    def check(self, now_s: float) -> None:
        kind, hedges = self._kind, self._requests.hedges
        if self._is_hedged or self.waited_s < kind.least_s or (self._quiet_s and self._quiet_s() < kind.least_s):
            return
        is_overtaken = self._requests.answered_began_s > self.began_s
        after_s = hedges.bucket_after_s(kind.name, kind.least_s, now_s, is_overtaken=is_overtaken)
        is_late = after_s is not None and self.waited_s >= after_s
        if is_late and (kind.is_request or self._may_hedge_body(now_s)) and hedges.spend():
            self._is_hedged = True
            TOTALS[SENT] += 1
            self.race(lambda: _outcome(self._hedge))

    def _may_hedge_body(self, now_s: float) -> bool:
        waits = cast("dict[_BucketWait, None]", self.watchdog.waits)
        is_paused = now_s < self._requests.hedges_bodies_from_s
        return not is_paused and not any(wait._is_hedged and not wait._kind.is_request for wait in waits)

    def overtaken(self) -> None:
        super().overtaken()
        TOTALS[WON] += 1
