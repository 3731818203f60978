"""The free space of under storages, requested in the background, so that a page never waits for a storage."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Callable, Iterable, Mapping

from pyalluxio.concurrency.shielding import cancel_and_wait
from pyalluxio.errors import AlluxioError

log = logging.getLogger(__name__)

REFRESH_S = 30.0
TIMEOUT_S = 5.0
REQUESTS_MAX = 100


class StorageSpaces:
    """The last reported space of mounts. `ask` returns (total, used) bytes for a mount id; reading refreshes them."""

    def __init__(self, ask: Callable[[int], Awaitable[tuple[int, int]]], clock: Callable[[], float]) -> None:
        self._ask = ask
        self._clock = clock
        self._known: dict[int, tuple[int, int]] = {}
        self._requested_s = float("-inf")
        self._asking: asyncio.Task[None] | None = None

    def of(self, mount_ids: Iterable[int]) -> Mapping[int, tuple[int, int]]:
        """Return the known spaces; a mount that has not answered is missing."""
        is_idle = self._asking is None or self._asking.done()
        if is_idle and self._clock() - self._requested_s >= REFRESH_S:
            self._requested_s = self._clock()
            self._asking = asyncio.create_task(self._ask_all(list(mount_ids)[:REQUESTS_MAX]), name="storage-spaces")
        return self._known

    async def _ask_all(self, mount_ids: list[int]) -> None:
        answers = await asyncio.gather(*map(self._ask_one, mount_ids))
        self._known = {mount_id: answer for mount_id, answer in zip(mount_ids, answers, strict=True) if answer}

    async def _ask_one(self, mount_id: int) -> tuple[int, int] | None:
        try:
            async with asyncio.timeout(TIMEOUT_S):
                return await self._ask(mount_id)
        except (AlluxioError, TimeoutError) as error:
            log.debug("The under storage of mount %d does not report its space: %s", mount_id, error or "no answer")
            return None

    async def close(self) -> None:
        await cancel_and_wait(self._asking)
