"""The limits of a mount for requests and bytes a second, and where a storage's code waits for them.

A request waits before it is sent, and before anything begins to measure it. So hedging never takes it for a straggler,
and `storage_timeout` does not count the wait. A bucket calls its `Limiter` for each request; in other storages, each
operation counts as one.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator, Mapping, Sequence
from contextlib import asynccontextmanager, contextmanager
from contextvars import ContextVar, copy_context
from dataclasses import dataclass
from typing import TYPE_CHECKING, Final, NamedTuple, Protocol, TypeVar

from pyalluxio.concurrency.retry import now_s
from pyalluxio.errors import ConfigurationError, InvalidArgument
from pyalluxio.obs import waits
from pyalluxio.obs.read_counts import REQUEST_KINDS
from pyalluxio.obs.request_id import current_user

if TYPE_CHECKING:
    from pyalluxio.conf import Configuration

T = TypeVar("T")

REQUESTS_KEY: Final = "alluxio.underfs.request.rate.max"
BANDWIDTH_KEY: Final = "alluxio.underfs.bandwidth.max"
# Of Alluxio 2.9: for the requests of the master alone.
MASTER_REQUESTS_KEY: Final = "alluxio.master.metadata.sync.ufs.rate.limit"
_LIMIT_MAX = 1 << 53
# For so long a leader's confirmation covers further changes: electing another one takes longer.
CONFIRMED_S = 0.25
_CONFIRM_TIMEOUT_S = 600.0  # for a thread whose loop has ended; a confirmation has a shorter limit of its own

# Of all mounts in this process, by the name of the metric.
WAITED: Final = "alluxio_ufs_limit_wait_seconds_total"
TOTALS = {WAITED: 0.0}
# Requests of this process to buckets, by kind.
REQUESTS = dict.fromkeys(REQUEST_KINDS, 0)


class Limits(NamedTuple):
    """Of one mount, for all servers together; 0 for no limit."""

    requests_per_s: int = 0
    bytes_per_s: int = 0
    master_requests_per_s: int = 0


def limits_of(options: Mapping[str, str], conf: Configuration) -> Limits:
    """Return the limits of a mount with these options. Raises InvalidArgument."""
    keys = (REQUESTS_KEY, BANDWIDTH_KEY, MASTER_REQUESTS_KEY)
    seen = conf.with_mount_options({key: options[key] for key in keys if key in options})
    try:
        of_master = seen.integer(MASTER_REQUESTS_KEY) if seen.text_or_none(MASTER_REQUESTS_KEY) else 0
        limits = Limits(seen.integer(REQUESTS_KEY), seen.size_bytes(BANDWIDTH_KEY), of_master)
    except ConfigurationError as error:
        raise InvalidArgument(str(error)) from None
    for key, limit in zip(keys, limits, strict=True):
        if not 0 <= limit < _LIMIT_MAX:
            raise InvalidArgument(f"{key} is {limit}; set a positive number below {_LIMIT_MAX}, or 0 for no limit.")
    return limits


class Allowance(Protocol):
    """One limit, such as a `Throttle`."""

    async def take(self, user: str, amount: int) -> None:
        """Return when `user` may use so much."""

    def spend(self, amount: int) -> None:
        """Count what cannot wait."""


@dataclass(slots=True)
class _Deadline:
    """A timeout that stands still while requests below it wait for a limit."""

    timeout: asyncio.Timeout | None  # None after its end: tasks that were started within it may last longer
    waiting_count: int = 0
    left_s: float = 0.0

    def pause(self) -> None:
        self.waiting_count += 1
        if self.timeout is not None and not self.timeout.expired() and (when_s := self.timeout.when()) is not None:
            self.left_s = when_s - asyncio.get_running_loop().time()
            self.timeout.reschedule(None)

    def resume(self) -> None:
        self.waiting_count -= 1
        if self.timeout is not None and not self.timeout.expired() and not self.waiting_count:
            self.timeout.reschedule(asyncio.get_running_loop().time() + self.left_s)


_deadline: ContextVar[_Deadline | None] = ContextVar("storage deadline", default=None)
_is_urgent: ContextVar[bool] = ContextVar("is urgent", default=False)
# Empty after the end of its block: tasks that were started within it may last longer.
_confirms: ContextVar[dict[Callable[[], Awaitable[None]], float]] = ContextVar("confirmed at")


@asynccontextmanager
async def storage_timeout(timeout_s: float) -> AsyncIterator[None]:
    """Like `asyncio.timeout`, for a caller that would conclude from it that the storage is away."""
    async with asyncio.timeout(timeout_s) as timeout:
        deadline = _Deadline(timeout)
        token = _deadline.set(deadline)
        try:
            yield
        finally:
            deadline.timeout = None
            _deadline.reset(token)


@contextmanager
def confirming(confirm: Callable[[], Awaitable[None]]) -> Iterator[None]:
    """Have requests call `confirm` again, which has just succeeded, and may raise.

    They do after a wait for a limit or a retry, and before a change that follows a slow request, such as a copy.
    """
    confirms = {confirm: now_s()}
    token = _confirms.set(confirms)
    try:
        yield
    finally:
        confirms.clear()
        _confirms.reset(token)


async def confirm_again(after_s: float = 0.0) -> None:
    """Call the function that `confirming` has named for this block, unless it has succeeded within `after_s`."""
    confirms = _confirms.get({})
    for confirm, confirmed_s in list(confirms.items()):
        if (asked_s := now_s()) >= confirmed_s + after_s:
            await confirm()
            if confirm in confirms:
                confirms[confirm] = asked_s


def confirm_in_thread() -> Callable[[], None]:
    """Return the `confirm_again` of a thread that works for this block, and makes a change after a slow step."""
    loop, context = asyncio.get_running_loop(), copy_context()

    def confirm() -> None:
        context.run(asyncio.run_coroutine_threadsafe, confirm_again(CONFIRMED_S), loop).result(_CONFIRM_TIMEOUT_S)

    return confirm


async def urgently(request: Callable[[], Awaitable[T]]) -> T:
    """Return the result of a request that counts against the limits, but does not wait for them."""
    token = _is_urgent.set(True)
    try:
        return await request()
    finally:
        _is_urgent.reset(token)


class Limiter:
    """The limits of one storage in one process, for the user of the current call."""

    def __init__(
        self, requests: Sequence[Allowance] = (), bandwidth: Sequence[Allowance] = (), mount_id: int | None = None
    ) -> None:
        """mount_id  under which a worker counts the retries"""
        self._mount_id = mount_id
        self.is_limited = bool(requests or bandwidth)
        self._requests = requests
        self._bandwidth = bandwidth

    def send(self, kind: str, length_bytes: int = 0) -> Awaitable[None]:
        """Like `request`, and count it as one of REQUEST_KINDS; any other change of a bucket costs as much as a PUT."""
        REQUESTS[kind if kind in REQUESTS else "PUT"] += 1
        return self.request(length_bytes)

    def count_retry(self, *, is_throttled: bool) -> None:
        if self._mount_id is not None:
            waits.TOTALS[waits.RETRIES, self._mount_id] += 1
            waits.TOTALS[waits.THROTTLED, self._mount_id] += is_throttled

    async def request(self, length_bytes: int = 0) -> None:
        """Return when a request may be sent that moves so many bytes."""
        if self.is_limited:
            await self._take(self._bandwidth, length_bytes)
            await self._take(self._requests, 1)

    async def transfer(self, length_bytes: int) -> None:
        """Return when an open request may move so many further bytes."""
        await self._take(self._bandwidth, length_bytes)

    async def _take(self, allowances: Sequence[Allowance], amount: int) -> None:
        if not allowances or amount <= 0:
            return
        if _is_urgent.get():
            for allowance in allowances:
                allowance.spend(amount)
            return
        loop, deadline = asyncio.get_running_loop(), _deadline.get()
        began_s = loop.time()
        if deadline is not None:
            deadline.pause()
        try:
            for allowance in allowances:
                await allowance.take(current_user(), amount)
            await confirm_again()
        finally:
            TOTALS[WAITED] += loop.time() - began_s
            if deadline is not None:
                deadline.resume()


UNLIMITED: Final = Limiter()
