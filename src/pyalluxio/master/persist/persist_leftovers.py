"""Removes files that unpublished attempts left in `.alluxio_ufs_persistence`; runs on the leader.

A worker that is killed while it writes a file leaves a partial one. A master that dies between writing a file itself
and publishing it leaves a complete one, which is useless if the file is deleted next. Their names contain the cluster's
mark and the file's id, so the state shows whether the content is still needed: it is not if the file no longer waits to
be persisted. An attempt that is still running for such a file fails, and its worker gets the reason when it asks for
the file again. Partial files of waiting ones are removed once they have not changed for long.

Whether a file is still being written is decided by two checks that find the same length and time, not by comparing the
storage's clock with the local one. Files that do not wait are kept for half a minute: a second cluster that was created
from a backup of the first has the same mark, and finds files that it does not know.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable

from pyalluxio.concurrency.retry import RetryPolicy
from pyalluxio.concurrency.shielding import wait_for_event
from pyalluxio.errors import AlluxioError, NotLeader
from pyalluxio.master.namespace.operations import FileSystemMaster
from pyalluxio.master.ops.persist_done import cluster_id
from pyalluxio.master.state.tx import INODES, TO_BE_PERSISTED
from pyalluxio.ufs import Ufs, UfsStatus
from pyalluxio.ufs.limits import confirming
from pyalluxio.ufs.reserved_paths import PERSISTENCE_FOLDER, file_id_of, persist_path

log = logging.getLogger(__name__)

FIRST_AFTER_S = 5.0  # a new leader needs its storages for more urgent requests
# While there are such files: they are being written, and may be left behind.
SOON_S = 30.0
INTERVAL_S = 3600.0
UNWANTED_MS = 25_000  # less than between two checks
UNTOUCHED_MS = 600_000
# For files that are being written through: their writers may pause.
WRITTEN_MS = 86_400_000


# Since when a file has had this length and modification time, in milliseconds of the local clock.
Sighting = tuple[int, int | None, int | None]


class Leftovers:
    """This cluster's files in the folders of all mounts."""

    def __init__(self, master: FileSystemMaster, latest_of: Callable[[int], int] = lambda file_id: file_id) -> None:
        """latest_of  returns the file that appends have made of a version that is being persisted"""
        self._latest_of = latest_of
        self._master = master
        self._seen: dict[str, Sighting] = {}  # by path
        self._has_failed = False  # the last check, for at least one storage

    async def run(self, look: asyncio.Event) -> None:
        """Check soon, then periodically and when `look` is set, until cancelled or no longer leading."""
        retries = RetryPolicy.endless(SOON_S * 1000, INTERVAL_S * 1000).without_jitter()
        pause_s, failures = FIRST_AFTER_S, 0
        try:
            while True:
                await wait_for_event(look, pause_s)
                if look.is_set():
                    # After a change of the leader all workers report at the same time: one check for all.
                    await asyncio.sleep(FIRST_AFTER_S)
                look.clear()
                is_some_left = await self.remove()
                # Each failed check of a storage is logged, so the pauses double.
                failures = failures + 1 if self._has_failed else 0
                pause_s = retries.pause_s(failures) if failures else INTERVAL_S
                if is_some_left:
                    pause_s = SOON_S
        except NotLeader:
            return

    async def remove(self) -> int:
        """Remove files that are no longer needed; return how many are left and need another check."""
        with self._master.view() as context:
            own = cluster_id(context)
            mounts = [mount for mount in context.mounts.mounts.values() if not mount.read_only]
        before, self._seen = self._seen, {}
        self._has_failed = False
        for mount in mounts:
            try:
                ufs = self._master.under_storages.of_mount(mount.mount_id)
                await self._of_mount(ufs, f"{mount.ufs_uri.rstrip('/')}/{PERSISTENCE_FOLDER}", own, before)
            except NotLeader:
                raise
            except AlluxioError as error:
                self._has_failed = True
                log.warning("Could not look for leftovers of unpublished files in %s: %s", mount.ufs_uri, error)
        return len(self._seen)

    async def _of_mount(self, ufs: Ufs, folder: str, own: str, before: dict[str, Sighting]) -> None:
        fence = self._master.pipeline.fence()
        for status in await ufs.list(folder) or ():
            file_id = None if status.is_directory else file_id_of(status.name, own)
            if file_id is None:
                continue
            path = f"{folder}/{status.name}"
            unchanged_ms = self._look_at(path, status, before)
            # Checked after the listing, and for each file: one that began to wait meanwhile may use this content.
            await fence.confirm()
            with self._master.view() as context:
                waits = context.tx.get(TO_BE_PERSISTED, self._latest_of(file_id))
                inode = context.tx.get(INODES, file_id)
            is_whole = path.endswith(persist_path("", own, file_id))
            # An incomplete file, the directory of a multipart upload, or a file that is yet to be created.
            if self._master.reserved.protects(file_id) if inode is None else not inode.completed:
                if unchanged_ms < WRITTEN_MS:
                    continue
            elif unchanged_ms < (UNTOUCHED_MS if waits else UNWANTED_MS) or (waits and is_whole):
                continue
            del self._seen[path]
            with confirming(fence.confirm):
                is_deleted = await ufs.delete_file(path)
            if is_deleted:
                why = "it has not changed for a long time" if waits else "the file does not wait to be persisted"
                log.info("Removed %s, left by an attempt to write file %d: %s.", path, file_id, why)

    def _look_at(self, path: str, status: UfsStatus, before: dict[str, Sighting]) -> int:
        """Return for how long a file has not changed."""
        now_ms = self._master.clock.now_ms()
        since_ms, *as_it_was = before.get(path, (now_ms, None, None))
        if path not in before or as_it_was != [status.length_bytes, status.last_modified_ms]:
            since_ms = now_ms
        self._seen[path] = (since_ms, status.length_bytes, status.last_modified_ms)
        return now_ms - since_ms
