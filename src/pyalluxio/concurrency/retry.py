"""The one retry policy: which errors are worth another attempt, how long to wait before it, and when to give up.

A `RetryPolicy` holds the bounds, and a `Retry` counts the attempts of one call against them:

    retry = Retry(policy, retryable=TRANSIENT)
    while True:
        try:
            return await call()
        except AlluxioError as error:
            if not await retry.wait(error):
                raise

Pauses grow exponentially, and each is drawn from the upper half of its range, so that clients that failed together do
not retry together. Code that keeps its own schedule, such as a queue of tasks, asks the policy for `pause_s`; a pure
core, which may not draw random numbers, asks for `longest_pause_ms`.

`is_retryable` judges an error by its status. What is worth repeating depends on what is called:

    status               RETRYABLE: a master          RESTARTING: a worker     TRANSIENT: work on blocks or files
    UNAVAILABLE          down, or not the leader      down                     a server or the storage is away
    CANCELLED            its connection was closed    it is stopping           a server is stopping
    UNAUTHENTICATED      it forgot the channel        it forgot the channel
    UNIMPLEMENTED        the answer of a standby
    DEADLINE_EXCEEDED                                                          a server or the storage is slow
    RESOURCE_EXHAUSTED                                                         a server is busy or full

A write that is sent again carries the operation id of its first attempt, so repeating it after a fail-over is harmless.
Source: Alluxio 2.9 AbstractClient.retryRPCInternal, ExponentialTimeBoundedRetry.
"""

from __future__ import annotations

import asyncio
import math
import time
from collections.abc import Awaitable, Callable
from random import Random
from types import TracebackType
from typing import NamedTuple, TypeVar

from pyalluxio.errors import AlluxioError, LoginRefused, NoLeader, Status, TlsRefused
from pyalluxio.runtime.portable import at_fork

T = TypeVar("T")

RESTARTING = frozenset({Status.UNAVAILABLE, Status.CANCELLED, Status.UNAUTHENTICATED})
RETRYABLE = RESTARTING | {Status.UNIMPLEMENTED}
TRANSIENT = frozenset({Status.UNAVAILABLE, Status.CANCELLED, Status.DEADLINE_EXCEEDED, Status.RESOURCE_EXHAUSTED})

# Waiting does not help against a wrong user or an unknown method; the repeated answer is final.
ATTEMPTS_MAX = {Status.UNAUTHENTICATED: 2, Status.UNIMPLEMENTED: 3}

# Looking for a leader is a small question to each master. A fail-over takes less than a second, so at first the pause
# between two looks is what a fail-over costs beyond its own time; an outage must not become a flood.
LOOK_MS = 50
LOOK_MAX_MS = 1_000
LOOK_OFTEN_MS = 3_000

# The source of jitter for callers that bring none; a simulation seeds it. It is not the global generator, which a
# training job seeds to get the same samples in every run.
JITTER = Random()
at_fork(after_in_child=JITTER.seed)


def now_s() -> float:
    """Return the time of the running event loop, which may be simulated; outside of one, the monotonic clock's."""
    loop = asyncio._get_running_loop()
    return time.monotonic() if loop is None else loop.time()


class RunningTimeout:
    """Like `asyncio.timeout`, but a pause of this process does not use it up: the answer may be in its socket already.

    The time passes in `STEPS` timers, one after the other, so a pause of any length costs only one of them.
    """

    STEPS = 8

    def __init__(self, timeout_s: float) -> None:
        self._step_s = timeout_s / self.STEPS
        self._limit = asyncio.timeout(None)

    async def __aenter__(self) -> None:
        await self._limit.__aenter__()
        self._count_down(self.STEPS)

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self._timer.cancel()
        await self._limit.__aexit__(kind, error, trace)

    def _count_down(self, steps: int) -> None:
        if steps:
            self._timer: asyncio.Handle = asyncio.get_running_loop().call_later(
                self._step_s, self._count_down, steps - 1
            )
        else:
            self._limit.reschedule(0)


def is_retryable(error: AlluxioError, statuses: frozenset[Status] = RETRYABLE) -> bool:
    """Return whether another attempt may succeed. A refused certificate or login is final, whatever its status."""
    return error.status in statuses and not isinstance(error, (TlsRefused, LoginRefused))


class RetryPolicy(NamedTuple):
    """The bounds of a series of attempts; the defaults are those of `alluxio.user.rpc.retry.*`.

    base_ms             the longest first pause
    sleep_max_ms        the longest pause of all
    duration_max_ms     the deadline, from the first attempt on; `math.inf` for none
    unreachable_max_ms  an earlier deadline that applies while no server responds at all
    attempts_max        how many attempts there are at most, including the first
    growth              the factor from one pause to the next
    has_jitter          whether pauses are drawn at random; without it, a schedule is a pure function of the failures
    """

    base_ms: float = 50
    sleep_max_ms: float = 3_000
    duration_max_ms: float = 120_000
    unreachable_max_ms: int | None = None
    attempts_max: float = math.inf
    growth: int = 2
    has_jitter: bool = True

    @classmethod
    def counted(cls, attempts_max: int, base_ms: float, sleep_max_ms: float, *, growth: int = 2) -> RetryPolicy:
        """Return a policy that ends after a number of attempts, for work whose attempts have their own deadlines."""
        return cls(base_ms, sleep_max_ms, math.inf, attempts_max=attempts_max, growth=growth)

    @classmethod
    def endless(cls, base_ms: float, sleep_max_ms: float) -> RetryPolicy:
        """Return a policy for a server's background work, which no caller waits for and which must not be dropped."""
        return cls(base_ms, sleep_max_ms, math.inf)

    def without_jitter(self) -> RetryPolicy:
        """Return this policy with exact pauses, for work that few processes do, such as that of the leader."""
        return self._replace(has_jitter=False)

    def longest_pause_ms(self, failures: int) -> int:
        """Return the upper end of the pause after this many failures in a row, counting from 1."""
        return math.ceil(min(self.sleep_max_ms, self.base_ms * self.growth ** min(failures - 1, 20)))

    def pause_s(self, failures: int, random: Random = JITTER) -> float:
        """Return the pause after this many failures in a row, counting from 1."""
        longest_ms = self.longest_pause_ms(failures)
        return _jittered_s(longest_ms, random) if self.has_jitter else longest_ms / 1000


class Retry:
    """The attempts of one call. `clock` returns seconds and never runs backwards.

    `async for _ in Retry(policy)` runs its body once at once, and again after each pause. That suits an attempt which
    has lost a race with another client and has no error to judge.
    """

    # One is made for every call, and nearly all calls succeed: what only failures need is set by the first one.
    attempts = 0  # that have failed
    _backoffs = 0
    _has_begun = False
    _was_answered = False
    _looking_since_s: float | None = None
    _seen: dict[Status, int] | None = None

    def __init__(
        self,
        policy: RetryPolicy,
        clock: Callable[[], float] = now_s,
        random: Random = JITTER,
        retryable: frozenset[Status] = RETRYABLE,
    ) -> None:
        self.policy = policy
        self._clock = clock
        self._random = random
        self._retryable = retryable
        self._began_s = clock()

    def elapsed_s(self) -> float:
        """Return the seconds since the first attempt."""
        return self._clock() - self._began_s

    def remaining_s(self) -> float:
        """Return the seconds until the deadline, not below 0."""
        return max(0.0, self._began_s + self.policy.duration_max_ms / 1000 - self._clock())

    def exclude(self, duration_s: float) -> None:
        """Leave a time out of the elapsed one: it was spent on a wait with a deadline of its own."""
        self._began_s += duration_s

    def delay_s(self, error: AlluxioError | None = None, *, unreachable: bool = False) -> float | None:
        """Count a failed attempt. Return the pause before the next one, or None if there is to be no other.

        Without an `error` the caller has decided that the failure is worth repeating, and only the bounds apply.

        `unreachable` means that no server answered this attempt: a user at a terminal need not wait long for a cluster
        that is down, whereas a fail-over, during which other masters do answer, gets its time.

        The last pause ends at the deadline, for one last attempt. While there is no leader, the pauses are short, and
        grow only after some seconds.
        """
        self.attempts += 1
        if (error is not None and self._is_final(error)) or self.attempts >= self.policy.attempts_max:
            return None
        remaining_s = self.remaining_s()
        self._was_answered = self._was_answered or not unreachable
        if not self._was_answered and self.policy.unreachable_max_ms is not None:
            remaining_s = min(remaining_s, self._began_s + self.policy.unreachable_max_ms / 1000 - self._clock())
        if remaining_s <= 0:
            return None
        return min(remaining_s, self._look_s() if isinstance(error, NoLeader) else self._backoff_s())

    async def wait(self, error: AlluxioError | None = None, *, unreachable: bool = False) -> bool:
        """Sleep for `delay_s` and return True; return False at once if there is to be no other attempt."""
        delay_s = self.delay_s(error, unreachable=unreachable)
        if delay_s is None:
            return False
        await asyncio.sleep(delay_s)
        return True

    async def run(self, attempt: Callable[[], Awaitable[T]]) -> T:
        """Return the result of the first attempt that succeeds, or raise the error of the last one."""
        while True:
            try:
                return await attempt()
            except AlluxioError as error:
                if not await self.wait(error):
                    raise

    def __aiter__(self) -> Retry:
        return self

    async def __anext__(self) -> None:
        if self._has_begun and not await self.wait():
            raise StopAsyncIteration
        self._has_begun = True

    def _is_final(self, error: AlluxioError) -> bool:
        if not is_retryable(error, self._retryable):
            return True
        status, seen = error.status, self._seen or {}
        if status is not Status.UNAUTHENTICATED:
            seen.pop(Status.UNAUTHENTICATED, None)  # each server that restarts may forget the channel once
        seen[status] = seen.get(status, 0) + 1
        self._seen = seen
        return seen[status] >= ATTEMPTS_MAX.get(status, math.inf)

    def _backoff_s(self) -> float:
        self._looking_since_s = None
        self._backoffs += 1
        return self.policy.pause_s(self._backoffs, self._random)

    def _look_s(self) -> float:
        at_s = self._clock()
        if self._looking_since_s is None:
            self._looking_since_s = at_s
        return _jittered_s(min(self.policy.sleep_max_ms, look_ms(at_s - self._looking_since_s)), self._random)


def look_ms(looked_s: float) -> float:
    """Return the pause in a search for the leader that has lasted so long. It grows, since all processes search."""
    late_s = max(0.0, looked_s - LOOK_OFTEN_MS / 1000)
    return float(min(LOOK_MAX_MS, LOOK_MS * 2 ** min(late_s, 10.0)))


def _jittered_s(longest_ms: float, random: Random) -> float:
    return random.uniform(longest_ms / 2, longest_ms) / 1000
