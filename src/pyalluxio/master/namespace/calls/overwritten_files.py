"""What the under storage has at the path of a file that is overwritten in the cache.

The namespace may not know that version: its directory was never listed, or another program has replaced it. Without a
record of it, the new file would count as its rival and never be persisted, and the old one would reappear when the new
one is deleted. The storage is asked in the background, so that files can be written while it does not answer.
A late answer may show a version that another program has stored after the write. That one is a rival, and stays.
"""

from __future__ import annotations

import asyncio
import logging
import math
from collections import OrderedDict

from pyalluxio.errors import AlluxioError
from pyalluxio.master.namespace.operations import FileSystemMaster
from pyalluxio.master.namespace.sync.ufs_sync import Metadata
from pyalluxio.master.ops import older_version
from pyalluxio.master.ops.load_metadata import FoundStatus
from pyalluxio.master.state.inode_tree import lookup
from pyalluxio.path import is_temporary

log = logging.getLogger(__name__)

# Files that are being written. Others are persisted only if nothing unknown is at their path.
FILES_MAX = 1000

_Answer = asyncio.Future[FoundStatus | None]


class OverwrittenFiles:
    """Remembers what was at the path when a writer began, and records it when the new file is complete."""

    def __init__(self, master: FileSystemMaster, metadata: Metadata) -> None:
        self._master = master
        self._metadata = metadata
        # By the id of the new file: the fingerprint of the stored one as the namespace knew it, "" if there is none,
        # and the file that the storage has.
        self._stored: OrderedDict[int, tuple[str, _Answer]] = OrderedDict()

    def look(self, path: str, file_id: int) -> None:
        """Ask the storage for the file that a new one is to replace."""
        with self._master.view() as context:
            inode = lookup(context.tx, path).inode
        known = "" if inode is None else older_version.stored_fingerprint(inode)
        stored: _Answer = asyncio.get_running_loop().create_future()
        self._stored[file_id] = known, stored
        if len(self._stored) > FILES_MAX:
            self._stored.popitem(last=False)
        self._master.run_in_background(self._ask(path, stored), f"overwritten-{file_id}")

    async def _ask(self, path: str, stored: _Answer) -> None:
        found = None
        try:
            found = await self._metadata.status_of(path)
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
        until_ms = math.inf if stored.done() else self._master.clock.now_ms()
        self._master.run_in_background(self._record(path, inode.id, known, stored, until_ms), f"overwritten-{inode.id}")

    async def _record(self, path: str, file_id: int, known: str, stored: _Answer, until_ms: float) -> None:
        """Record the stored version, unless it was modified after `until_ms`."""
        found = await stored
        if found is None or not found.fingerprint or (found.last_modified_ms or 0) > until_ms:
            return
        fingerprint = found.fingerprint
        try:
            await self._master.write(
                None, lambda context: older_version.found(context, path, file_id, known, fingerprint), (path,)
            )
        except AlluxioError as error:
            log.warning("%s may not be persisted, since its under storage has an older version: %s", path, error)
