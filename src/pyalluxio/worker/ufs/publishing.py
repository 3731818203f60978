"""Publishes a file in the under storage with the master's permission, so that it never replaces another writer's file.

The master returns the file that is being written when the stream begins, and locks its path while the worker gives the
file its final name. Official masters do not support this: with them, a worker publishes by itself, like official
workers.
"""

from __future__ import annotations

import asyncio
import contextlib
import random
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager
from functools import partial
from typing import Any

from msgspec import Struct

from pyalluxio.errors import AlluxioError, AlreadyExists
from pyalluxio.ufs import ABSENT, Condition
from pyalluxio.wire.gen import file_system_master_pb2 as messages
from pyalluxio.wire.gen import publication_pb2

# Several times within the master's timeout for a silent worker.
RENEW_S = 1.5
NUMBER_BITS = 63

# Sends a GetUfsInfo request to the leading master, through fail-overs.
AskMaster = Callable[[Any], Awaitable[Any]]


class Published(Struct):
    """The published file: None until it has its final name.

    condition  what must be at its path
    """

    condition: Condition | None = None
    length_bytes: int | None = None
    content_hash: str | None = None


class Publication:
    """One file that is being written."""

    def __init__(self, ask_master: AskMaster, mount_id: int, ufs_path: str, file_id: int, unfinished_path: str) -> None:
        self.unfinished_path = unfinished_path
        self._ask_master = ask_master
        self._mount_id = mount_id
        self._ufs_path = ufs_path
        self._file_id = file_id
        self._number = random.getrandbits(NUMBER_BITS)

    @asynccontextmanager
    async def agreed(self, length_bytes: int, expected_hash: str | None) -> AsyncIterator[Published]:
        """Keep the path locked while the caller publishes a file of this length and hash, and fills in the result.

        If the caller raises AlreadyExists, the master is informed that another file is stored there.

        Raises:   NotFound: the file is no longer at its path, and the published one was deleted again.
        """
        begin = partial(self._step, publication_pb2.BEGIN, length=length_bytes, contentHash=expected_hash)
        renewing = asyncio.create_task(self._renew(begin), name="renew-publication")
        published = Published()
        try:
            begun = await begin()
            published.condition = ABSENT if begun is not None and begun.onlyNew else None
            yield published
        except BaseException as error:
            renewing.cancel()
            with contextlib.suppress(AlluxioError):
                await self._end(published, isTaken=isinstance(error, AlreadyExists))
            raise
        renewing.cancel()
        await self._end(published)

    async def _end(self, published: Published, **more: Any) -> None:
        await self._step(publication_pb2.END, length=published.length_bytes, contentHash=published.content_hash, **more)

    async def _renew(self, begin: Callable[[], Awaitable[object]]) -> None:
        while True:
            await asyncio.sleep(RENEW_S)
            with contextlib.suppress(AlluxioError):  # the end of the publication reports the result
                await begin()

    async def _step(self, kind: Any, **more: Any) -> Any | None:
        options = publication_pb2.Step(
            kind=kind, ufsPath=self._ufs_path, fileId=self._file_id, number=self._number, **more
        )
        return await _send(self._ask_master, self._mount_id, options)


class Publisher:
    """Begins publications; it caches the path for unfinished files of each mount."""

    def __init__(self, ask_master: AskMaster) -> None:
        self._ask_master = ask_master
        # By mount id, the parts of the path before and after the file's id.
        self._unfinished: dict[int, tuple[str, str]] = {}

    async def begin(self, mount_id: int, ufs_path: str, file_id: int | None) -> Publication | None:
        """Return the publication of a file at a path; None if the master leaves publishing to the worker.

        file_id  the file id from the client; official ones send none, and the master is asked each time

        Raises:   NotFound: the file no longer exists.
        """
        known = self._unfinished.get(mount_id)
        if file_id is not None and known is not None:
            return Publication(self._ask_master, mount_id, ufs_path, file_id, f"{known[0]}{file_id}{known[1]}")
        step = publication_pb2.Step(kind=publication_pb2.ASK, ufsPath=ufs_path, fileId=file_id)
        found = await _send(self._ask_master, mount_id, step)
        if found is None:
            return None
        folder, slash, name = found.unfinishedUfsPath.rpartition("/")
        self._unfinished[mount_id] = (folder + slash, name.removeprefix(str(found.fileId)))
        return Publication(self._ask_master, mount_id, ufs_path, found.fileId, found.unfinishedUfsPath)

    async def unfinished_path(self, mount_id: int, inode_id: int) -> str:
        """Return a path for content that has no file yet; the leader removes what is left there after the inode."""
        found = await _send(self._ask_master, mount_id, publication_pb2.Step(kind=publication_pb2.ASK, fileId=inode_id))
        return "" if found is None else str(found.unfinishedUfsPath)


async def _send(ask_master: AskMaster, mount_id: int, publication: Any) -> Any | None:
    options = messages.GetUfsInfoPOptions(publication=publication)
    reply = await ask_master(messages.GetUfsInfoPRequest(mountId=mount_id, options=options))
    return reply.publication if reply.HasField("publication") else None
