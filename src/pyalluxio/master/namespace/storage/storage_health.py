"""Whether an under storage answers, so that calls do not each have to find out that it is away.

A request that fails or takes long only raises a suspicion, because the cause may be its path. The storage is then
probed with the status of the mounted folder. It is away from the first probe that fails or gets no reply until the
first that succeeds. Meanwhile requests for metadata fail without being sent: callers that know an older answer use it,
and the others wait in `insist`.

A storage that refuses the probe, as after its keys have expired, is reported as away, too. But a refusal is an answer,
and it does not pass by waiting. So every request is still sent: it fails at once, or succeeds as soon as the keys are
new. No reader gets an older answer instead (`Wanted.note`).
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Callable
from typing import TypeVar

from pyalluxio.concurrency.retry import RetryPolicy, now_s
from pyalluxio.concurrency.shielding import wait_for_event
from pyalluxio.errors import (
    REFUSALS,
    AlluxioError,
    StorageRefusesLookup,
    StorageUnavailable,
    UfsError,
    UfsFileDoesNotExist,
    refusal_in,
)
from pyalluxio.ufs.interface import UnsortedListing
from pyalluxio.ufs.patience import MaybeThrottled, Throttled, briefly

log = logging.getLogger(__name__)

T = TypeVar("T")

SLOW_S = 1.0  # a request that takes longer raises a suspicion
PROBE_PAUSE_S = 0.5
SILENCE_S = 3.0  # a probe without a reply for this long has failed, unless the storage is known to be slow
PROBES_MAX = 8  # unanswered ones that still wait: a very slow storage answers them late
# The wait of a call late in an outage. It is short, so that retries of programs do not multiply the full wait.
LATE_WAIT_S = 3.0
_TIMER_STEP_S = 0.001  # a shorter wait ends at once, before the clock has moved
_RETRIES = RetryPolicy.endless(100, 1_000)


class StorageFailed(StorageUnavailable):
    """A request for metadata was not answered, so nothing is known about its path.

    may_pass    false if another attempt would fail in the same way
    is_refusal  the storage has refused it. Clients get a `StorageRefusesLookup`. A text that quotes a refusal counts
                as one, since a listing of a tree reports the failures of its folders as texts.
    """

    def __init__(self, text: str, *, may_pass: bool = True, is_refusal: bool = False) -> None:
        is_marked = StorageRefusesLookup.MARK in text
        self.is_refusal = is_refusal or is_marked or refusal_in(text) is not None
        self.may_pass = may_pass and not self.is_refusal
        super().__init__(f"{StorageRefusesLookup.MARK}. {text}" if self.is_refusal and not is_marked else text)


class StorageHealth:
    """The state of one mount's storage.

    probe   asks the storage something that it can always answer
    wait_s  how long a call waits for an answer that it needs
    is_throttled  returns whether requests wait for a limit of the mount; their duration then raises no suspicion
                  as long as others are answered
    busy_wait_s   replaces `wait_s` while the service itself throttles
    advice        a sentence for every failure, if its likely cause is known
    """

    def __init__(
        self,
        uri: str,
        probe: Callable[[], Awaitable[object]],
        wait_s: float,
        is_throttled: Callable[[], bool] = lambda: False,
        busy_wait_s: float = 0.0,
        advice: str = "",
    ) -> None:
        self._advice = advice and f" {advice}"
        self._busy_wait_s = max(wait_s, busy_wait_s)
        self._is_busy = False
        self._is_throttled = is_throttled
        self._uri = uri
        self._probe = probe
        self._wait_s = wait_s
        self.away_since_s: float | None = None  # by the event loop's clock
        self.reason = ""  # why it is away
        self._is_refused = False  # that reason is a final answer
        self._throttled_s = float("-inf")  # when that reason was last a request to slow down
        self._is_back = asyncio.Event()
        self._silence_s = SILENCE_S
        self._answered_s = float("-inf")
        self._pending: dict[asyncio.Timeout, float] = {}  # requests under way, with their starts, oldest first
        self._has_failed = False  # since the last answer
        self._timer: asyncio.TimerHandle | None = None
        self._watch: asyncio.Task[None] | None = None

    @property
    def is_away(self) -> bool:
        return self.away_since_s is not None

    @property
    def has_outage(self) -> bool:
        """Whether it is away for another reason than a refusal, so that older answers may be given."""
        return self.is_away and not self._is_refused

    @property
    def is_down(self) -> bool:
        """Whether it has an outage, and does not merely throttle for a time that calls still wait out."""
        if (since_s := self.away_since_s) is None or self._is_refused:
            return False
        # A busy service also answers some probes late, or not at all.
        is_busy = since_s <= self._throttled_s and now_s() < self._throttled_s + self._wait_s + SILENCE_S
        return not is_busy or now_s() >= since_s + self._busy_wait_s

    async def stays_down(self) -> bool:
        """Like `is_down`, but wait out the first seconds, as the retries of a program without the cache would."""
        if self.away_since_s is not None and self.is_down:
            left_s = self.away_since_s + min(self._wait_s, LATE_WAIT_S) - now_s()
            if left_s > 0:
                await wait_for_event(self._is_back, left_s)
        return self.is_down

    def check(self, what: str) -> None:
        """Raise StorageFailed if the storage has an outage; `what` says what cannot be done."""
        if self.has_outage:
            raise StorageFailed(f"{what}: {self.reason}")

    async def ask(self, request: Callable[[], Awaitable[T]], what: str) -> T:
        """Return the result of a request that may be given up; it is cancelled if the storage turns out to be away.

        Raises:   StorageFailed, whose text begins with `what`.  UfsFileDoesNotExist and UnsortedListing are answers.
        """
        self.check(what)
        limit = asyncio.timeout(None)
        try:
            async with limit:
                self._pending[limit] = now_s()
                self._suspect_in(SLOW_S)
                with briefly():  # the caller uses an older answer, or insists
                    result = await request()
        except (UfsFileDoesNotExist, UnsortedListing):
            self._answered()
            raise
        except AlluxioError as error:
            self.note_failure()
            may_pass, is_refusal = isinstance(error, UfsError), isinstance(error, REFUSALS)
            raise StorageFailed(f"{what}: {error}{self._advice}", may_pass=may_pass, is_refusal=is_refusal) from error
        except TimeoutError:
            if not limit.expired():
                raise
            raise StorageFailed(f"{what}: {self.reason}") from None
        finally:
            self._pending.pop(limit, None)
        self._answered()
        return result

    async def insist(self, attempt: Callable[[], Awaitable[T]], began_s: float) -> T:
        """Repeat an attempt until the storage answers it, for a call that began to wait at `began_s`.

        Raises:   StorageFailed: the wait is over, or the storage refuses the request.
        """
        failures = 0
        while True:
            try:
                return await attempt()
            except StorageFailed as error:
                failures += 1
                left_s = self._deadline_s(began_s, error) - now_s()
                if left_s < _TIMER_STEP_S or not error.may_pass:
                    raise
            if self.has_outage:
                await wait_for_event(self._is_back, left_s)
            else:
                await asyncio.sleep(min(left_s, _RETRIES.pause_s(failures)))

    async def until_back(self, what: str) -> None:
        """Wait while the storage is away, as long as `insist` would. Raises StorageFailed."""

        async def attempt() -> None:
            self.check(what)
            if self.is_away:
                await self.check_now(what)  # the keys may just have been renewed

        await self.insist(attempt, now_s())

    async def check_now(self, what: str) -> None:
        """Like `check`, by a probe. It shows whether a change has failed because an outage has just begun."""
        await self.ask(self._probe, what)

    async def answers_probe(self) -> bool:
        """Return whether the storage works now, so that a request has failed only because of its path."""
        try:
            await self.check_now(self._uri)
        except StorageFailed:
            return False
        return True

    def note_failure(self) -> None:
        """Probe the storage soon, unless it answers another request first."""
        self._has_failed = True
        self._suspect_in(SLOW_S)

    def _deadline_s(self, began_s: float, failure: StorageFailed) -> float:
        soonest_s = began_s + min(self._wait_s, LATE_WAIT_S)
        if self._is_busy if self.is_away else isinstance(failure.__cause__, (Throttled, MaybeThrottled)):
            return began_s + self._busy_wait_s
        since_s = began_s if self.away_since_s is None else min(began_s, self.away_since_s)
        return max(since_s + self._wait_s, soonest_s)

    async def close(self) -> None:
        """Stop probing."""
        if self._timer is not None:
            self._timer.cancel()
        if self._watch is not None:
            self._watch.cancel()
            await asyncio.wait((self._watch,))

    # --- probing ---------------------------------------------------------------------------------------------------

    def _answered(self) -> None:
        self._answered_s, self._has_failed = now_s(), False

    def _suspect_in(self, delay_s: float) -> None:
        if self._timer is None and self._watch is None:
            self._timer = asyncio.get_running_loop().call_later(delay_s, self._suspect)

    def _suspect(self) -> None:
        self._timer = None
        waited_s = now_s() - next(iter(self._pending.values()), now_s())
        if waited_s >= SLOW_S and self._is_throttled() and now_s() - self._answered_s < SILENCE_S:
            waited_s = 0.0
        if self._has_failed or waited_s >= SLOW_S:
            self._watch = asyncio.create_task(self._probe_until_answered(), name="storage-probe")
        elif self._pending:
            self._suspect_in(max(SLOW_S - waited_s, 0.01))

    async def _probe_until_answered(self) -> None:
        probes: list[asyncio.Task[Exception | None]] = []
        try:
            while True:
                began_s = now_s()
                if len(probes) >= PROBES_MAX:
                    probes.pop(0).cancel()
                probes.append(asyncio.create_task(self._one_probe()))
                done, _ = await asyncio.wait(probes, timeout=self._silence_s, return_when=asyncio.FIRST_COMPLETED)
                problems = [probe.result() for probe in probes if probe in done]
                probes = [probe for probe in probes if probe not in done]
                if self._answered_s >= began_s or None in problems:
                    break
                silence = TimeoutError(f"it has not answered for {self._silence_s:.0f} s.")
                self._went_away(next(filter(None, problems), silence))
                await asyncio.sleep(PROBE_PAUSE_S)
        finally:
            for probe in probes:
                probe.cancel()
            self._watch = None
        if self.away_since_s is not None:
            log.info("The under storage %s answers again, after %.0f s.", self._uri, now_s() - self.away_since_s)
            self.away_since_s = None
            self._is_back.set()
        if self._pending:
            self._suspect_in(SLOW_S)

    async def _one_probe(self) -> Exception | None:
        """Return why the storage does not answer, None if it does."""
        began_s = now_s()
        try:
            with briefly():
                await self._probe()
        except Exception as error:
            self._is_busy = isinstance(error, Throttled)
            return error
        self._is_busy = False
        self._answered()
        # Otherwise the requests to a slow storage would all be cancelled before their replies.
        self._silence_s = max(SILENCE_S, min(3 * (now_s() - began_s), self._wait_s))
        return None

    def _went_away(self, error: Exception) -> None:
        self.reason = reason = (str(error) or type(error).__name__) + self._advice
        is_refused, at_s = isinstance(error, REFUSALS), now_s()
        if isinstance(error, Throttled):
            self._throttled_s = at_s
        if self.is_away and is_refused == self._is_refused:
            return
        self._is_refused = is_refused
        if self.away_since_s is None:
            self.away_since_s = at_s
        if is_refused:
            log.warning("The under storage %s is unavailable, since it refuses requests: %s", self._uri, reason)
            self._is_back.set()  # those that wait for the end of an outage get the refusal now
            return
        self._is_back.clear()
        log.warning("The under storage %s is unavailable, so known metadata may be old: %s", self._uri, reason)
        for limit in self._pending:
            if not limit.expired():
                limit.reschedule(0)
