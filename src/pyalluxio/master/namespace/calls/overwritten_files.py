"""What the under storage has at the path of a file that is overwritten in the cache.

The namespace may not know that version: its directory was never listed, or another program has replaced it. Without a
record of it, the new file would count as its rival and never be persisted, and the old one would reappear when the new
one is deleted. The storage is asked in the background, so that files can be written while it does not answer.
Until it has answered, the new file is neither persisted nor declared a conflict (`PublishedFiles.lookups`).

An answer that comes after the write may show a version that another program has stored after it, too. That one is a
rival, and stays. Only the storage's own clock can tell: it is read from an empty file that the leader stores. In doubt,
both versions are kept.
"""

from __future__ import annotations

import asyncio
import logging
from collections import defaultdict
from contextlib import suppress
from functools import partial

from pyalluxio.concurrency.retry import now_s
from pyalluxio.errors import AlluxioError
from pyalluxio.master.commit.pipeline import LOCK_TIMEOUT_S
from pyalluxio.master.namespace.operations import FileSystemMaster
from pyalluxio.master.namespace.sync.ufs_sync import Metadata
from pyalluxio.master.ops import load_metadata, older_version, write_through
from pyalluxio.master.ops.context import OpContext
from pyalluxio.master.ops.load_metadata import FoundStatus
from pyalluxio.master.state.inode_tree import lookup
from pyalluxio.path import is_temporary, parent
from pyalluxio.runtime.bounded_map import BoundedMap
from pyalluxio.ufs.objects.object_store import ObjectUfs

log = logging.getLogger(__name__)

# Files that are being written. Others are persisted only if nothing unknown is at their path.
FILES_MAX = 1000
CLOCK_VALID_S = 60.0
# The file that shows the time is named like the content of a file with this id, so a leftover is removed like one.
_NO_FILE_ID = 1 << 62

_Answer = asyncio.Future[FoundStatus | None]


class OverwrittenFiles:
    """Remembers what was at the path when a writer began, and records it when the new file is complete."""

    def __init__(self, master: FileSystemMaster, metadata: Metadata) -> None:
        self._master = master
        self._metadata = metadata
        # By the id of the new file: the fingerprint of the stored one as the namespace knew it, "" if there is none,
        # and the file that the storage has.
        self._stored: BoundedMap[int, tuple[str, _Answer]] = BoundedMap(FILES_MAX)
        self._clocks: dict[int, tuple[float, int]] = {}  # by mount id: at this monotonic time, at least this time there
        self._reading_clock: defaultdict[int, asyncio.Lock] = defaultdict(asyncio.Lock)

    def look(self, path: str, file_id: int) -> None:
        """Ask the storage for the file that a new one is to replace."""
        with self._master.view() as context:
            inode = lookup(context.tx, path).inode
        known = "" if inode is None else older_version.stored_fingerprint(inode)
        stored: _Answer = asyncio.get_running_loop().create_future()
        self._stored[file_id] = known, stored
        self._master.run_in_background(self._ask(path, stored), f"overwritten-{file_id}")

    async def _ask(self, path: str, stored: _Answer) -> None:
        found = None
        try:
            found = await self._metadata.loader.status_of(path)
        except AlluxioError as error:
            log.info("It is not known whether %s replaces a file in its under storage: %s", path, error)
        finally:
            if not stored.done():
                stored.set_result(None if found is None or found.is_directory else found)

    def completed(self, path: str) -> None:
        """Record the stored version of the file that is now complete and at its final path."""
        if not self._stored or is_temporary(path) or not self._master.pipeline.is_leading:
            return
        with self._master.view() as context:
            inode = lookup(context.tx, path).inode
        if inode is None or inode.id not in self._stored:
            return
        known, stored = self._stored.pop(inode.id)
        if stored.done() and ((found := stored.result()) is None or found.fingerprint == known):
            return
        written_s, lookups = None if stored.done() else now_s(), self._master.published.lookups
        recording = self._record(path, inode.id, known, stored, written_s)
        lookups[path] = self._master.run_in_background(recording, f"overwritten-{inode.id}")
        lookups[path].add_done_callback(lambda task: lookups.get(path) is task and lookups.pop(path))

    async def _record(self, path: str, file_id: int, known: str, stored: _Answer, written_s: float | None) -> None:
        """Record the stored version. `written_s` is when the new file was complete, if that was before the answer."""
        found = await stored
        if found is None or not found.fingerprint or older_version.is_same(found.fingerprint, known):
            return

        def record(context: OpContext) -> None:
            if (folder := lookup(context.tx, parent(path)).inode) is not None:
                acl, _ = load_metadata.acls_of(
                    context, folder, found, context.mounts.mount_of(path), is_directory=False
                )
                older_version.found(context, path, file_id, known, found.fingerprint, acl)

        try:
            if await self._was_late(path) or (known and await self._is_replaced(path, found)):
                return
            if written_s is None or await self._was_stored_before(path, found.last_modified_ms, written_s):
                await self._master.write(None, record, (path,))
        except AlluxioError as error:
            log.warning("%s may become a conflict, since its under storage has an unknown version: %s", path, error)

    async def _is_replaced(self, path: str, found: FoundStatus) -> bool:
        """Return whether the storage shows another version by now. Other writers may have restored the known one."""
        with suppress(AlluxioError):
            now = await self._metadata.loader.status_of(path)
            return now is not None and not older_version.is_same(now.fingerprint, found.fingerprint)
        return False

    async def _was_late(self, path: str) -> bool:
        """Let a watch delete the object of a deleted file first; return whether its key is empty then."""
        published = self._master.published
        if not any(each.is_watch for each in published.at(path)):
            return False
        async with self._master.locks.hold((path,), LOCK_TIMEOUT_S) as lock:
            return await published.settled(path, await self._metadata.loader.status_of(path), lock) is None

    async def _was_stored_before(self, path: str, modified_ms: int | None, written_s: float) -> bool:
        if modified_ms is None:
            return False
        with self._master.view() as context:
            mount_id = context.mounts.mount_of(path).mount_id
            write_through.check_writable(context, mount_id)
            probe = write_through.unfinished_path(context, mount_id, _NO_FILE_ID)
        async with self._reading_clock[mount_id]:
            if mount_id not in self._clocks or now_s() - self._clocks[mount_id][0] > CLOCK_VALID_S:
                health, read = self._master.under_storages.health(mount_id), partial(self._read_clock, mount_id, probe)
                self._clocks[mount_id] = await health.ask(read, f"{probe} cannot be written")
        read_s, there_ms = self._clocks[mount_id]
        rounded_ms = 10 if modified_ms % 1000 else 1000  # buckets have whole seconds, and file systems ticks
        return modified_ms + rounded_ms <= there_ms + (written_s - read_s) * 1000

    async def _read_clock(self, mount_id: int, probe: str) -> tuple[float, int]:
        ufs = self._master.under_storages.of_mount(mount_id)
        writer = await ufs.create(probe)
        try:
            await writer.close()
        finally:
            await writer.abort()
        stored_s, status = now_s(), await ufs.status(probe)
        with suppress(AlluxioError):
            await (ufs.delete_object(probe) if isinstance(ufs, ObjectUfs) else ufs.delete_file(probe))
        return stored_s, 0 if status is None else status.last_modified_ms or 0
