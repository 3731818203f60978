"""Copies files for many users, as requested by `copy.proto`, with a bounded number of files at a time."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import AsyncGenerator, AsyncIterator
from typing import Any

from pyalluxio.client.copy.batch_copy import Batch, Order, Wanted
from pyalluxio.client.file_system import AsyncFileSystem
from pyalluxio.concurrency.shielding import cancel_and_wait
from pyalluxio.conf import Configuration
from pyalluxio.wire.gen import copy_pb2 as pb

# Files of all requests together, each with some buffers of 4 MB.
FILES_MAX = 8
# Shorter than the time after which masters consider a worker lost.
REPORT_S = 3.0
USERS_MAX = 16


class Copies:
    """The requests of one event loop; `close` it in the end."""

    def __init__(self, conf: Configuration) -> None:
        self._conf = conf
        self._places = asyncio.Semaphore(FILES_MAX)
        self._files: dict[str, AsyncFileSystem] = {}
        self._uses: dict[str, int] = {}
        self._connecting = asyncio.Lock()

    async def copy(self, request: Any) -> AsyncGenerator[Any, None]:
        """Copy what a CopyRequest names; yield a CopyProgress every few seconds, and one at the end.

        Raises:   AlluxioError: nothing was done, for example since no master answers.
        """
        copied_bytes = 0

        def advance(count: float) -> None:
            nonlocal copied_bytes
            copied_bytes += int(count)

        order = Order(request.jobId, request.overwrites, request.moves, request.beganMs)
        wanted = [Wanted(path.key, path.source, path.target, path.isDirectory, path.isLast) for path in request.paths]
        async with self._files_of(request.user) as files:
            copying = asyncio.create_task(Batch(files, order, self._places, advance).copy(wanted))
            try:
                while not copying.done():
                    await asyncio.wait([copying], timeout=REPORT_S)
                    failed = copying.result() if copying.done() else []
                    count, copied_bytes = copied_bytes, 0
                    yield pb.CopyProgress(
                        copiedBytes=count,
                        failed=[
                            pb.FailedCopy(key=each.key, code=each.status, reason=each.reason, mayPass=each.is_retryable)
                            for each in failed
                        ],
                    )
            finally:
                await cancel_and_wait(copying)

    @contextlib.asynccontextmanager
    async def _files_of(self, user: str) -> AsyncIterator[AsyncFileSystem]:
        async with self._connecting:
            if user not in self._files:
                idle = [name for name in self._files if not self._uses[name]]
                for name in idle[: max(0, len(self._files) + 1 - USERS_MAX)]:
                    await self._files.pop(name).close()
                    del self._uses[name]
                self._files[user] = await AsyncFileSystem.connect(
                    configuration=self._conf.with_overrides({"alluxio.security.login.username": user} if user else {}),
                    may_fall_back=False,
                )
                self._uses[user] = 0
            files = self._files[user]
            self._uses[user] += 1
        try:
            yield files
        finally:
            self._uses[user] -= 1

    async def close(self) -> None:
        """Close the connections of all users."""
        files, self._files = self._files, {}
        await asyncio.gather(*(each.close() for each in files.values()))
