"""The lock that a path has while a worker stores a file there, between its BEGIN and its END (publication.proto).

The lock is a lease. Its worker renews it by sending BEGIN again; a dead one blocks the path for `SILENT_S`. What the
leader checks and records under it differs: see `publications`, `target_writes` and `direct_publications`.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Callable
from typing import Generic, TypeVar

from pyalluxio.errors import AlluxioError
from pyalluxio.master.commit.confirmation import Fence
from pyalluxio.master.namespace.operations import FileSystemMaster
from pyalluxio.master.namespace.storage.published_files import Content
from pyalluxio.wire.gen import publication_pb2

log = logging.getLogger(__name__)

# Workers renew their lease several times within this time.
SILENT_S = 6.0


class Lease:
    """One attempt to store a file.

    granted  done when the worker may store it, or has the reason why not
    ended    done when the path is unlocked, or has the error of what the leader did under the lock
    """

    def __init__(self, fence: Fence) -> None:
        loop = asyncio.get_running_loop()
        self.fence = fence
        self.granted: asyncio.Future[None] = loop.create_future()
        self.ended: asyncio.Future[None] = loop.create_future()
        self.expires = True  # not while this master itself is the writer
        self.is_over = False  # a later report cannot rely on the lock
        self.is_taken = False  # another program's file is at the path
        self.stored: Content | None = None  # what END has reported
        self._news: asyncio.Queue[bool] = asyncio.Queue()

    def holds(self) -> bool:
        return self.fence.holds() and not self.is_over

    def grant(self) -> None:
        if not self.granted.done():
            self.granted.set_result(None)

    def renew(self) -> None:
        self._news.put_nowait(True)

    def end(self) -> None:
        self._news.put_nowait(False)

    async def wait(self) -> None:
        """Wait until the worker has ended it, or has been silent for too long."""
        while True:
            try:
                if not await asyncio.wait_for(self._news.get(), SILENT_S):
                    return
            except TimeoutError:
                if self.expires:
                    log.warning(
                        "A worker that publishes a file has been silent for %g s; its path is unlocked.", SILENT_S
                    )
                    return

    def finish(self, error: AlluxioError | None) -> None:
        self.is_over = True
        if error is None:
            self.ended.set_result(None)
            return
        for future in (self.granted, self.ended):
            if not future.done():
                future.set_exception(error)
                future.exception()  # the worker that waited for it may have stopped


L = TypeVar("L", bound=Lease)


class Leases(Generic[L]):
    """The leases of one master that have not ended, by a number."""

    def __init__(self, master: FileSystemMaster) -> None:
        self._master = master
        self._leases: dict[int, L] = {}

    def get(self, number: int) -> L | None:
        return self._leases.get(number)

    def start(self, number: int, file_id: int, lease: L, hold: Callable[[L], Awaitable[None]]) -> L:
        """Run `hold` in the background, which locks the path, grants the lease, and waits for its end."""

        async def run() -> None:
            failure: AlluxioError | None = None
            try:
                await hold(lease)
            except AlluxioError as error:
                failure = error
            except BaseException:
                failure = self._master.not_serving()
                raise
            finally:
                lease.finish(failure)
                if self._leases.get(number) is lease:
                    del self._leases[number]

        self._leases[number] = lease
        self._master.run_in_background(run(), f"publish-{file_id}")
        return lease

    def take(self, number: int) -> L | None:
        """Return a lease, which later requests no longer find."""
        return self._leases.pop(number, None)


def content_in(request: publication_pb2.Step) -> Content | None:
    """Return the object that a BEGIN announces or an END reports, if any."""
    return Content(request.length, request.contentHash) if request.HasField("length") else None
