"""Has the bucket confirm a leased status that has reached its maximum age: one HEAD, and no call to the leader.

Rule 1: a worker only ever confirms. After any other answer the reader asks the leader, which compares the path itself.
Rule 2: readers do not wait for a bucket that has failed, since the leader has the rules for outages. One request at a
        time finds out when it is back.
"""

from __future__ import annotations

import asyncio
import logging

from pyalluxio.concurrency.retry import now_s
from pyalluxio.errors import AlluxioError
from pyalluxio.ufs import fingerprint
from pyalluxio.wire.blocks.read_frames import STORAGE_WAIT_S
from pyalluxio.wire.gen.file_system_master_pb2 import FileInfo
from pyalluxio.worker.leases.renewals import Renewals
from pyalluxio.worker.leases.table import Expired
from pyalluxio.worker.ufs.fetch_table import FetchTable

log = logging.getLogger(__name__)

UNDER_WAY_MAX = 4096
TIMEOUT_S = STORAGE_WAIT_S - 1


class Checks:
    """The checks of one worker; readers of the same file share one."""

    def __init__(self, renewals: Renewals, fetches: FetchTable) -> None:
        self._renewals = renewals
        self._fetches = fetches
        self._under_way: dict[int, asyncio.Task[None]] = {}  # by file id
        self._failed: dict[int, float] = {}  # by mount id: when it is tried again

    async def check(self, file: Expired, *, has_reader: bool) -> None:
        """Return when the table has the result."""
        file_id = file.leased.file_id
        mount_id = file.leased.mount_id
        if (task := self._under_way.get(file_id)) is None:
            if len(self._under_way) >= UNDER_WAY_MAX or now_s() < self._failed.get(mount_id, 0.0):
                return
            if mount_id in self._failed:
                self._failed[mount_id] = now_s() + TIMEOUT_S
            task = self._under_way[file_id] = self._fetches.start(self._check(file, has_reader), "check")
        if mount_id not in self._failed:
            await asyncio.wait((task,))

    async def _check(self, file: Expired, has_reader: bool) -> None:
        leased = file.leased
        info = FileInfo.FromString(file.leased.status)
        asked = self._renewals.now()
        try:
            async with asyncio.timeout(TIMEOUT_S):
                found = await self._fetches.ufs_blocks.status(leased.mount_id, info.ufsPath)
        except (AlluxioError, TimeoutError) as error:
            log.debug("The leader has to compare %s with its bucket: %r", info.path, error)
            self._failed[leased.mount_id] = now_s() + TIMEOUT_S
            return
        finally:
            del self._under_way[leased.file_id]
        self._failed.pop(leased.mount_id, None)
        known = fingerprint.parse(info.ufsFingerprint)
        if found is None or not found.content_hash or known is None or found.length_bytes != leased.length:
            return
        is_same = fingerprint.written_hash(found.content_hash) == known.content_hash
        if is_same and (found.last_modified_ms or 0) <= leased.same_upto_ms:
            self._renewals.confirmed(file, asked, has_waited=has_reader)
