"""A path that the tables lack, in the process that has the reader's link.

    reader ──path──> this process ──> main process (`objects/lookups.py`)
                          │  <──Get──────┘  only for the first reader of an object that is not cached
                          ├──one GET──> bucket
                          └──Version──> main process ─> an id and a status; it caches the content afterwards

The main process decides everything, and the others share the work of the requests.
"""

from __future__ import annotations

import asyncio
from typing import Final, Protocol

from pyalluxio.concurrency.background import BackgroundTasks
from pyalluxio.errors import AlluxioError
from pyalluxio.wire.auth.sasl import Identity
from pyalluxio.wire.blocks import read_frames as frames
from pyalluxio.wire.leases import PATH_BYTES_MAX, may_be_fetched
from pyalluxio.wire.server.handlers import Call
from pyalluxio.worker.leases.table import LeaseTable
from pyalluxio.worker.objects.versions import get_object
from pyalluxio.worker.objects.wishes import Answer, Get, Getter, Version, Wish
from pyalluxio.worker.ufs.ufs_mounts import UfsMounts

UNDER_WAY_MAX: Final = 1024


class Finder(Protocol):
    """What this needs of the main process."""

    async def find(self, call: Call, path: str, wish: Wish, get: Getter) -> Answer | None:
        """See `Lookups.find`."""


class Misses:
    """The misses of one process."""

    def __init__(self, table: LeaseTable, mounts: UfsMounts, main: Finder) -> None:
        self._table = table
        self._mounts = mounts
        self._main = main
        self._tasks = BackgroundTasks(expected=AlluxioError)

    def path_to_find(self, subject: bytes, identity: Identity, flags: int) -> str | None:
        """Return the path of a request; None if its reader has to ask the leader."""
        head = self._table.head()
        path = (key := subject.removeprefix(head.cluster_id)).decode(errors="surrogateescape")
        if key[:1] != b"/" or len(key) > PATH_BYTES_MAX or not head.holder:  # as after the id of another cluster
            return None
        if not (flags & (frames.FETCHES | frames.LOOKS) or self._table.has_object(key, identity)):
            return None
        if not may_be_fetched(path) or len(self._tasks) >= UNDER_WAY_MAX:
            self._table.note_miss(key)
            return None
        return path

    def begin(self, call: Call, path: str, wish: Wish) -> asyncio.Task[Answer | None]:
        """Begin to find a file, in a task that outlives its reader."""
        return self._tasks.start(self._find(call, path, wish), "miss")

    def close(self) -> None:
        self._tasks.cancel()

    async def _find(self, call: Call, path: str, wish: Wish) -> Answer | None:
        content = b""

        async def get(request: Get) -> Version | None:
            nonlocal content
            version = await get_object(self._mounts, request)
            content = version.content if version else b""
            return version

        try:
            answer = await self._main.find(call, path, wish, get)
        except AlluxioError as error:
            if wish.ends_with(error):
                raise
            return None
        if answer is not None and answer.is_own_get:
            part = wish.part_of(len(content))
            answer.data = content[part.start : part.stop]
        return answer
