"""Renewing temporary files one by one, at feature level 0, which journals no sessions (`session.py`).

A file written beside the one that it will replace is hidden from listings. Ten minutes after the last renewal its
writer counts as dead, and the master deletes the file. Official masters create no such files. One that takes over in a
mixed quorum takes a renewal for a change of the time to live.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
from typing import TYPE_CHECKING
from weakref import WeakKeyDictionary

from pyalluxio.client import options
from pyalluxio.concurrency.retry import is_retryable
from pyalluxio.errors import AlluxioError, NotFound
from pyalluxio.path import is_temporary

if TYPE_CHECKING:
    from pyalluxio.client.file_info import FileInfo
    from pyalluxio.client.masters.master_client import MasterClient
    from pyalluxio.client.options import Defaults

log = logging.getLogger(__name__)

INTERVAL_S = 60.0
# After a renewal failed: a new leader gives writers two minutes.
AGAIN_S = 5.0
SILENT_MS = 600_000


class Renewals:
    """The open temporary files of one event loop, by their writers, which may be garbage-collected."""

    def __init__(self, master: MasterClient) -> None:
        self._master = master
        self._files: WeakKeyDictionary[object, tuple[FileInfo, Defaults, float]] = WeakKeyDictionary()
        self._task: asyncio.Task[None] | None = None

    def add(self, writer: object, created: FileInfo, defaults: Defaults) -> None:
        """Renew a file until `remove`."""
        self._files[writer] = created, defaults, asyncio.get_running_loop().time()
        if self._task is None or self._task.done():
            self._task = asyncio.create_task(self._run(), name="renew-written-files")

    def remove(self, writer: object) -> None:
        """Leave a file alone that is closed or given up."""
        self._files.pop(writer, None)

    async def close(self) -> None:
        """Renew nothing more."""
        if self._task is not None:
            self._task.cancel()
            with contextlib.suppress(asyncio.CancelledError):
                await self._task

    async def _run(self) -> None:
        pause_s = INTERVAL_S
        while self._files:
            await asyncio.sleep(pause_s)
            pause_s = INTERVAL_S
            # No reference to a writer may outlive this step.
            for created, defaults, since_s in list(self._files.values()):
                try:
                    await self._renew(created, defaults, since_s)
                except NotFound:
                    continue  # it was deleted
                except AlluxioError as error:
                    log.info("Cannot renew the unfinished file %s; trying again: %s", created.path, error)
                    if is_retryable(error):
                        pause_s = AGAIN_S

    async def _renew(self, created: FileInfo, defaults: Defaults, since_s: float) -> None:
        open_ms = round((asyncio.get_running_loop().time() - since_s) * 1000)
        wanted = options.renew_written(defaults, created.file_id, ttl_ms=open_ms + SILENT_MS)
        try:
            await self._master.set_attribute(created.path, wanted)
        except NotFound:
            path = await self._master.file_path(created.file_id)
            if is_temporary(path):  # its directory was renamed; else it has replaced the other file
                await self._master.set_attribute(path, wanted)
