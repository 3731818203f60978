"""Confirms that this member still leads, after an answer was read from the state and before it is sent.

Rule 1: an answer is good if the member is found to be leading at any later time: until then no other leader can have
        committed a change that the answer lacks. Entries that were committed but not yet applied here had not been
        acknowledged to any client, and those that earlier leaders acknowledged were applied before this one served.
Rule 2: with a lease this costs one comparison of clocks. Without one it takes a heartbeat round of the quorum, shared
        by all callers that came before the round began; later ones wait for the next round.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager
from typing import Protocol, TypeVar

from pyalluxio.concurrency.retry import now_s
from pyalluxio.concurrency.shielding import quiet_task, shield
from pyalluxio.errors import Busy, DiskFull, NoMajority, NotLeader
from pyalluxio.ids import Index, Term
from pyalluxio.master.commit.waits import Wait, waiting_for
from pyalluxio.ufs.limits import confirming

# How long a caller waits for the quorum's answer.
ROUND_TIMEOUT_S = 5.0
# Longer than a leader stays without a majority.
MAJORITY_WAIT_S, MAJORITY_PAUSE_S = 60.0, 0.1
# While the leadership lasts, these mean that the journal has written nothing and may accept the same batch later.
REFUSALS = (Busy, DiskFull, NoMajority, NotLeader)
REFUSAL_PAUSE_S = 0.5

T = TypeVar("T")


class Leases(Protocol):
    """The replicated log's knowledge of the leadership."""

    def has_lease(self) -> bool:
        """Return whether this member is certain to lead right now."""

    def read_index(self) -> asyncio.Future[Index]:
        """Begin a heartbeat round; the future fails with NotLeader when another member leads."""


class Confirmation:
    """Confirms the leadership for any number of waiting answers at once."""

    def __init__(self, leases: Leases) -> None:
        self.holds = leases.has_lease
        self._leases = leases
        self._current: asyncio.Future[None] | None = None
        self._next: asyncio.Future[None] | None = None

    async def wait(self) -> None:
        """Return once this member is known to have led after the call.

        Raises:   NotLeader; Unavailable: the quorum did not answer.
        """
        if self.holds():
            return
        if self._next is None:
            self._next = quiet_task(asyncio.create_task(self._round(self._current), name="leadership-round"))
        with waiting_for(Wait.LEADERSHIP):
            await shield(self._next)

    async def _round(self, before: asyncio.Future[None] | None) -> None:
        if before is not None and not before.done():
            await asyncio.wait([before])
        self._current, self._next = self._next, None  # later callers came after this round began
        try:
            async with asyncio.timeout(ROUND_TIMEOUT_S):
                await self._leases.read_index()
        except TimeoutError:
            raise NoMajority(
                f"This master could not confirm within {ROUND_TIMEOUT_S:g} s that it leads: no majority answers."
            ) from None


class Fence:
    """Guards work that takes longer than a batch: each of its steps checks that the same leadership still holds.

    A leader whose store fails and recovers has a new leadership, although in the same term.
    """

    def __init__(self, check: Callable[[], None], term: Term, confirmation: Confirmation) -> None:
        self.term = term
        self._check = check
        self._confirmation = confirmation

    def check(self) -> None:
        """Raise NotLeader unless this member has led without a break since the fence was made."""
        self._check()

    def holds(self) -> bool:
        """Return the same as a bool."""
        try:
            self._check()
        except NotLeader:
            return False
        return True

    async def confirm(self) -> None:
        """Confirm the leadership right before a step with effects outside the journal.

        Raises:   NotLeader; Unavailable.
        """
        await self.with_majority(self._confirmation.wait)
        self.check()

    async def with_majority(self, attempt: Callable[[], Awaitable[T]]) -> T:
        """Repeat an attempt until a majority answers or the leadership ends, for work that may be half done."""
        ends_s = now_s() + MAJORITY_WAIT_S
        while True:
            self.check()
            try:
                return await attempt()
            except NoMajority:
                if now_s() >= ends_s:
                    raise
            await asyncio.sleep(MAJORITY_PAUSE_S)

    async def until_accepted(self, attempt: Callable[[], Awaitable[T]]) -> T:
        """Repeat an attempt until the journal accepts it, or the leadership ends and the next leader takes it over."""
        while True:
            try:
                return await attempt()
            except REFUSALS:
                self.check()
            await asyncio.sleep(REFUSAL_PAUSE_S)

    @asynccontextmanager
    async def confirmed(self) -> AsyncIterator[None]:
        """Confirm now, and again whenever a request in the block has waited for the limit of its mount."""
        await self.confirm()
        with confirming(self.confirm):
            yield


def lost_leadership(cancelled: asyncio.CancelledError) -> bool:
    """Return whether a call is cancelled because the leadership ended, not because its client gave up."""
    return bool(cancelled.args) and isinstance(cancelled.args[0], NotLeader)
