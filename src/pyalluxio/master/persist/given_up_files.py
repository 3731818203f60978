"""Deletes files of dead writers, and abandoned files that the under storage could not delete; runs on the leader.

A new file that is to replace another one is written at a temporary path, which listings hide. It is abandoned once its
TTL has expired (see `ops/live_writers.py`), and is deleted half a minute later, with its blocks.

Such a file has its own object. If the storage cannot delete that when the writer gives up, the inode stays, with an
expired TTL, and keeps the object known through fail-overs and renames of its directory. It is deleted here soon after
the storage is available again; the hourly TTL check would find it as well.
"""

from __future__ import annotations

import asyncio
import logging
from functools import partial

from pyalluxio.concurrency.retry import RetryPolicy
from pyalluxio.concurrency.shielding import wait_for_event
from pyalluxio.errors import AlluxioError, FileDoesNotExist, NotLeader
from pyalluxio.journal.entries import TtlAction
from pyalluxio.master.namespace.operations import FileSystemMaster
from pyalluxio.master.ops import live_writers, ttl_expire
from pyalluxio.master.ops.ttl_expire import Due
from pyalluxio.master.persist.publications import Publications
from pyalluxio.path import is_temporary

log = logging.getLogger(__name__)

RETRIES = RetryPolicy.endless(1_000, 60_000).without_jitter()
# Further inodes wait for the TTL check.
WAITING_MAX = 10_000
PAGE = 200
LOOK_INTERVAL_S = 30.0


class GivenUpFiles:
    """The files to delete, in the order of their next attempts."""

    def __init__(self, master: FileSystemMaster, publications: Publications) -> None:
        self._master = master
        self._publications = publications
        self._waiting: dict[int, None] = {}  # inode ids
        self._has_some = asyncio.Event()
        self._looked_until_ms = 0  # TTLs that expired before this time are processed

    def __len__(self) -> int:
        return len(self._waiting)

    def add(self, inode_id: int) -> None:
        """Schedule the deletion of a file."""
        if len(self._waiting) < WAITING_MAX:
            self._waiting[inode_id] = None
            self._has_some.set()

    async def run(self) -> None:
        """Delete files until cancelled or no longer leading, beginning with those left by an earlier leader."""
        failures = 0
        self._looked_until_ms = 0
        try:
            await self._give_time()
            await self._find()
            now_s = asyncio.get_running_loop().time
            look_at_s = now_s() + LOOK_INTERVAL_S
            while True:
                if now_s() >= look_at_s:
                    await self._find()
                    look_at_s = now_s() + LOOK_INTERVAL_S
                if not self._waiting:
                    self._has_some.clear()
                    await wait_for_event(self._has_some, LOOK_INTERVAL_S)
                    failures = 0
                    continue
                await asyncio.sleep(RETRIES.pause_s(failures + 1))  # the first attempt waits, too
                is_failing = await self.delete()
                failures = failures + 1 if is_failing else 0
        except NotLeader:
            return

    async def _give_time(self) -> None:
        """Extend the TTL of writers, which could not renew it while there was no leader."""
        start: tuple[int, int] | None = None
        while True:
            with self._master.view() as context:
                page, start = live_writers.due_after_takeover(context, PAGE, start)
            if page:
                await self._master.write(None, partial(live_writers.took_over, file_ids=page))
            if start is None:
                return
            await asyncio.sleep(0)

    async def _find(self) -> None:
        """Find temporary files whose TTL has expired since the last check."""
        start: tuple[int, int] | None = (self._looked_until_ms, 0)
        until_ms = self._master.clock.now_ms()
        while True:
            with self._master.view() as context:
                due, start = ttl_expire.due(context, PAGE, start=start)
            for item in due:
                if is_temporary(item.path) and item.action is not TtlAction.FREE:
                    self.add(item.inode_id)
            if start is None:
                self._looked_until_ms = until_ms
                return
            await asyncio.sleep(0)

    async def delete(self) -> bool:
        """Try every file once, except on storages that have just failed; return whether any failed.

        Raises:   NotLeader.
        """
        failing: set[int] = set()  # mount ids
        for inode_id in list(self._waiting):
            await asyncio.sleep(0)
            with self._master.view() as context:
                left = ttl_expire.due_by_id(context, inode_id)
                mount_id = -1 if left is None else context.mounts.mount_of(left.path).mount_id
            if mount_id in failing:
                continue
            del self._waiting[inode_id]
            if left is None:
                continue
            try:
                await self._delete_inode(left)
            except NotLeader:
                # A leader whose handover fails refuses changes for a short time, and continues.
                if not self._master.pipeline.is_leading:
                    raise
                self.add(inode_id)
                return True
            except AlluxioError as error:
                log.debug("The abandoned file %s cannot be deleted yet: %s", left.path, error)
                failing.add(mount_id)
                self.add(inode_id)  # to the end: it may be the only one that fails
        return bool(failing)

    async def _delete_inode(self, due: Due) -> None:
        target = self._publications.target_of(due.inode_id, due.path)
        try:
            await self._master.delete(None, due.delete_request(), lambda context: ttl_expire.is_due(context, due))
        except FileDoesNotExist:
            return
        log.info("Deleted %s, whose writer died, or abandoned it while the under storage did not answer.", due.path)
        if target is not None:
            await self._publications.compare(target)
