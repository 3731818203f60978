"""The bytes of files for visitors of the pages, through a regular client, for which the leader checks permissions.

Rule 1: a visitor is a separate user without files, so only the permission bits for others apply. Logged-in users read
        as themselves, with the groups and limits of their credential.
Rule 2: viewing a file does not cache it: that would evict data that jobs need.
Rule 3: bytes pass through the loop that serves the cluster: few files at a time, at a bounded rate.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import AsyncGenerator, AsyncIterator
from contextlib import asynccontextmanager
from typing import TYPE_CHECKING

from pyalluxio.concurrency.shielding import cancel_and_wait, shield
from pyalluxio.conf import Configuration
from pyalluxio.errors import ResourceExhausted
from pyalluxio.master.metastore.paced_writes import Pace
from pyalluxio.web.auth.visitor import VISITOR
from pyalluxio.wire.auth.users import text_of

if TYPE_CHECKING:
    from pyalluxio.client.file_info import FileInfo
    from pyalluxio.client.file_system import AsyncFileSystem
    from pyalluxio.client.read.file_reader import AsyncFileReader

log = logging.getLogger(__name__)

PIECE_BYTES = 256 << 10
OPEN_MAX = 8
BYTES_PER_S = 64 << 20
LOADS_MAX = 8
# Longer than a fail-over.
ANSWER_S = 5.0
# A running download may survive the loss of a worker and the search for another. Meanwhile it occupies a slot.
PIECE_S = 30.0


class Contents:
    """Reads for visitors; connects with the first of them. `close` it in the end."""

    def __init__(self, conf: Configuration) -> None:
        self._conf = conf
        self._files: AsyncFileSystem | None = None
        self._open_count = 0
        self._loads: dict[tuple[str, ...], asyncio.Task[list[FileInfo]]] = {}
        self._pace = Pace(BYTES_PER_S)

    async def _file_system(self) -> AsyncFileSystem:
        if self._files is None:
            # There is no await before this, so two visitors cannot both get here.
            self._files = await self._connected(VISITOR)
        return self._files

    async def _connected(self, user: str) -> AsyncFileSystem:
        from pyalluxio.client.file_system import AsyncFileSystem

        return await AsyncFileSystem.connect(
            configuration=self._conf, user=text_of(user), cluster_defaults=False, may_fall_back=False
        )

    @asynccontextmanager
    async def _files_of(self, user: str) -> AsyncIterator[AsyncFileSystem]:
        """Provide a client of a user: one for all visitors, and a new one for each request of logged-in users."""
        if user == VISITOR:
            yield await self._file_system()
            return
        files = await self._connected(user)
        try:
            yield files
        finally:
            await files.close()

    async def load(
        self, folder: str, user: str = VISITOR, *, after: str = "", begin: str = "", count: int = 1
    ) -> list[FileInfo]:
        """Return the leader's next `count` entries of a folder after a name, among those that `begin` with a text.

        Raises:   AlluxioError; TimeoutError: it takes longer than a visitor waits, and continues.
        """
        key = folder, text_of(user), after, begin
        task = self._loads.get(key)
        if task is None:
            if len(self._loads) >= LOADS_MAX:
                raise ResourceExhausted(f"{LOADS_MAX} other folders are being loaded. Try again in a few seconds.")
            # A separate task: a storage without pages has to list the whole folder, which may outlast a visitor.
            task = self._loads[key] = asyncio.create_task(self._load(folder, user, after, begin, count))
            task.add_done_callback(lambda done: self._loaded(key, done))
        async with asyncio.timeout(ANSWER_S):
            return await shield(task)

    async def _load(self, folder: str, user: str, after: str, begin: str, count: int) -> list[FileInfo]:
        found: list[FileInfo] = []
        has_more = "/" not in begin + after and begin != ".."
        async with self._files_of(user) as files:
            while has_more and len(found) < count:
                page, has_more, _ = await files.list_status_partial(
                    folder,
                    batch_size=count - len(found),
                    start_after=found[-1].name if found else after,
                    prefix=begin,
                    load_metadata_type="ONCE",
                    with_ids=False,
                )
                found += page
        return [status for status in found if status.path != folder and status.name.startswith(begin)]

    def _loaded(self, key: tuple[str, ...], task: asyncio.Task[list[FileInfo]]) -> None:
        del self._loads[key]
        if not task.cancelled() and (error := task.exception()) is not None:
            # The waiting visitors get the error; the next one starts again.
            log.info("The page of %s may be incomplete, since its under storage could not be listed: %s", key[0], error)

    async def excerpt(
        self, path: str, offset: int, size_bytes: int, *, from_end: bool = False, user: str = VISITOR
    ) -> bytes:
        """Return some bytes of a file; `offset` counts from the end, if so wanted.

        Raises:   as `opened`; TimeoutError: no worker has answered.
        """
        async with self.opened(path, user) as reader, asyncio.timeout(ANSWER_S):
            if from_end:
                return await reader.read_end(size_bytes, offset)
            return await (reader.pread(offset, size_bytes) if offset else reader.read_start(size_bytes))

    @asynccontextmanager
    async def opened(self, path: str, user: str = VISITOR) -> AsyncIterator[AsyncFileReader]:
        """Open a file during the block.

        Raises:   AlluxioError: AccessDenied unless `user` may read it; ResourceExhausted: too many are open.
                  TimeoutError: there is no leader.
        """
        if self._open_count >= OPEN_MAX:
            raise ResourceExhausted(
                f"{OPEN_MAX} files are being read through these pages, which is the limit. Try again in a few "
                "seconds, or use `alluxio fs cp` or the Python client."
            )
        self._open_count += 1
        try:
            async with self._files_of(user) as files:
                async with asyncio.timeout(ANSWER_S):
                    await files.check_access(path, "r--")
                    reader = await files.open_file(path, read_type="NO_CACHE")
                try:
                    yield reader
                finally:
                    await reader.close()
        finally:
            self._open_count -= 1

    async def pieces(self, reader: AsyncFileReader) -> AsyncGenerator[bytes, None]:
        """Yield a file from where its reader is, no faster than all visitors together may read.

        Raises:   AlluxioError; TimeoutError: no worker has answered.
        """
        timeout_s = ANSWER_S
        while True:
            async with asyncio.timeout(timeout_s):
                piece = await reader.read(PIECE_BYTES)
            if not piece:
                return
            timeout_s = PIECE_S
            await self._pace.passed(len(piece))
            yield piece

    async def close(self) -> None:
        self._pace.stop()
        await cancel_and_wait(*self._loads.values())
        if self._files is not None:
            await self._files.close()
