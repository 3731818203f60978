"""Whether any master answers, for a client that can do without them.

A call that takes long starts a check: one small call of its own, which gets `patience_s` to find a leader. So a slow
listing and a fail-over are waited for, and dead or hung masters are not. While they are away the check is repeated, and
calls do not try them.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Callable
from typing import TYPE_CHECKING, TypeVar

from pyalluxio.concurrency.shielding import quiet_task
from pyalluxio.errors import AlluxioError, StorageUnavailable, TlsRefused, Unavailable

if TYPE_CHECKING:
    from pyalluxio.client.masters.master_client import MasterClient

log = logging.getLogger(__name__)

T = TypeVar("T")

CHECK_AFTER_S = 0.25
CHECK_AGAIN_S = 0.5


class MastersAway(Exception):
    """No master answers; the call was not made, or was abandoned."""


class Presence:
    """What the calls of one client have found out."""

    def __init__(self, master: MasterClient, patience_s: float) -> None:
        self._master = master
        self._patience_s = patience_s
        self._away_at_answer: int | None = None
        self._waiting: set[asyncio.Timeout] = set()
        self._checking: asyncio.Future[None] | None = None

    @property
    def is_away(self) -> bool:
        """Whether the last check failed, and no call has been answered since: a program must see its own writes."""
        return self._away_at_answer == self._master.answer_count

    async def answer(self, call: Callable[[], Awaitable[T]]) -> T:
        """Return the result of a call that changes nothing. Raises MastersAway."""
        if self.is_away:
            raise MastersAway
        limit = asyncio.timeout(None)
        timer = asyncio.get_running_loop().call_later(CHECK_AFTER_S, self._suspect, limit)
        try:
            async with limit:
                return await call()
        except TimeoutError:
            if not limit.expired():
                raise
        except Unavailable as error:
            # The call's own retries may end before the check does.
            self._waiting.discard(limit)
            timer.cancel()
            if is_answer(error) or await self._check():
                raise
            self._keep_checking()
        finally:
            timer.cancel()
            self._waiting.discard(limit)
        raise MastersAway

    async def close(self) -> None:
        if self._checking is not None:
            self._checking.cancel()
            await asyncio.wait([self._checking])

    def _suspect(self, limit: asyncio.Timeout) -> None:
        self._waiting.add(limit)
        self._keep_checking()

    def _keep_checking(self) -> None:
        if self._checking is None or self._checking.done():
            self._checking = quiet_task(self._check_while_needed())

    async def _check_while_needed(self) -> None:
        while self._waiting or self._away_at_answer is not None:
            if not await self._check():
                while self._waiting:
                    self._waiting.pop().reschedule(0)
            await asyncio.sleep(CHECK_AGAIN_S)

    async def _check(self) -> bool:
        """Return whether a master answers, and record that."""
        answer_count, addresses = self._master.answer_count, ", ".join(self._master.finder.addresses)
        try:
            async with asyncio.timeout(self._patience_s):
                await self._master.mount_table(check_ufs=False)
            is_there = True
        except (TimeoutError, AlluxioError) as error:
            is_there = is_answer(error) or self._master.answer_count != answer_count
        if is_there and self._away_at_answer is not None:
            log.warning("A master answers again at %s; reading through the cluster.", addresses)
        elif not is_there and self._away_at_answer is None:
            log.warning("No master answers at %s; until one does, reads try the under storage.", addresses)
        self._away_at_answer = None if is_there else answer_count
        return is_there


def is_answer(error: Exception) -> bool:
    """Return whether an error comes from a master that is there."""
    return isinstance(error, (StorageUnavailable, TlsRefused)) or not isinstance(error, (Unavailable, TimeoutError))
