"""FirstReadService: small files are cached after their readers have had them, and a client can wait for that."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from typing import Any

from pyalluxio.wire.gen.first_read_pb2 import AwaitCachedResponse
from pyalluxio.worker.ufs.fetches import Fetches


class FirstReadService:
    """`report` tells the leader about the new blocks of this worker."""

    def __init__(self, fetches: Fetches, report: Callable[[], Awaitable[None]]) -> None:
        self._report = report
        self._fetches = fetches

    async def await_cached(self, request: Any, call: Any) -> Any:
        await self._fetches.until_kept()
        await self._report()
        return AwaitCachedResponse()
