"""Reports the attributes of fetched objects to the leader, so that the S3 endpoint need not ask the bucket for them.

A report is sent once. If it is lost, or the master is older or official, the leader asks the bucket when it has to.
"""

from __future__ import annotations

import asyncio
import logging
import time
from collections.abc import Awaitable, Callable
from itertools import islice
from typing import Any

from pyalluxio.concurrency.shielding import wait_for
from pyalluxio.errors import AlluxioError, Status
from pyalluxio.ufs.fingerprint import written_hash
from pyalluxio.ufs.objects.objects import Stored
from pyalluxio.wire.gen.fetched_object_pb2 import ReportAttributesRequest

log = logging.getLogger(__name__)

GATHER_S = 0.5
BATCH_MAX = 200  # in one commit, which stalls the leader for some milliseconds
WAITING_MAX = 10_000
REPORT_TIMEOUT_S = 3.0
UNSUPPORTED_FOR_S = 60.0


class FetchedAttributes:
    """The attributes that wait for their report; `send` calls the leader, with a request and a timeout.

    keep_own  see `OwnFiles.keep_attributes`
    """

    def __init__(
        self,
        send: Callable[[Any, float], Awaitable[object]],
        keep_own: Callable[[int, Stored, dict[str, bytes], float], bool],
    ) -> None:
        self._keep_own = keep_own
        self._send = send
        self._waiting: dict[int, tuple[int, str, Stored, dict[str, bytes], float]] = {}  # by file id
        self._has_more = asyncio.Event()
        self._sending = asyncio.Lock()
        self._unsupported_until_s = 0.0

    def wants(self, file_id: int) -> bool:
        has_room = file_id not in self._waiting and len(self._waiting) < WAITING_MAX
        return has_room and time.monotonic() >= self._unsupported_until_s

    def add(
        self, file_id: int, mount_id: int, ufs_path: str, found: Stored, xattr: dict[str, bytes], asked_at_s: float
    ) -> None:
        if self._keep_own(file_id, found, xattr, time.monotonic() - asked_at_s):
            return
        self._waiting[file_id] = mount_id, ufs_path, found, xattr, asked_at_s
        self._has_more.set()

    async def run(self) -> None:
        """Report until cancelled."""
        while await self._has_more.wait():
            await asyncio.sleep(GATHER_S)
            self._has_more.clear()
            await self.report()

    async def report(self) -> None:
        """Return when the leader has all that was added so far, or has failed to take it."""
        async with self._sending:
            waiting, self._waiting = iter(self._waiting.items()), {}
            try:
                while batch := list(islice(waiting, BATCH_MAX)):
                    await wait_for(self._send(_request(batch), REPORT_TIMEOUT_S), REPORT_TIMEOUT_S)
            except (AlluxioError, TimeoutError) as error:
                log.debug("The attributes of fetched objects were not reported: %r", error)
                if isinstance(error, AlluxioError) and error.status is Status.UNIMPLEMENTED:
                    self._unsupported_until_s = time.monotonic() + UNSUPPORTED_FOR_S


def _request(batch: list[tuple[int, tuple[int, str, Stored, dict[str, bytes], float]]]) -> Any:
    request = ReportAttributesRequest()
    for file_id, (mount_id, ufs_path, found, xattr, asked_at_s) in batch:
        request.objects.add(
            fileId=file_id,
            mountId=mount_id,
            ufsPath=ufs_path,
            contentHash=written_hash(found.content_hash or ""),
            lastModifiedMs=found.last_modified_ms,
            ageMs=int((time.monotonic() - asked_at_s) * 1000),
            xattr=xattr,
        )
    return request
