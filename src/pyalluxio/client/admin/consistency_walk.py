"""Finding and repairing differences between a cluster and its under storages.

The client has directories checked one by one, so that a large tree is never one call and one reply. A repair is a
metadata sync of one path, which keeps everything that exists only in the cluster.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from typing import TYPE_CHECKING, Any, NamedTuple

from pyalluxio.client import options
from pyalluxio.concurrency.shielding import cancel_and_wait
from pyalluxio.errors import AlluxioError, FailedPrecondition, NotFound, Unavailable
from pyalluxio.wire.gen import file_system_master_pb2 as pb
from pyalluxio.wire.gen import fscommon_pb2

if TYPE_CHECKING:
    from pyalluxio.client.path_calls import PathCalls

PARALLEL = 8  # in each level of the tree
FAILURES_MAX = 100


class _Entry(NamedTuple):
    """A path that differs, a directory, or both."""

    path: str
    differs: bool
    is_directory: bool


class _Level:
    """The entries of one directory, how many of them are done, and the checks of the next directories."""

    def __init__(self, entries: list[_Entry]) -> None:
        self.ahead: dict[str, asyncio.Task[list[_Entry]]] = {}
        self._entries = entries
        self._done = 0

    def take(self) -> _Entry | None:
        """Return the next entry, None after the last."""
        self._done += 1
        return self._entries[self._done - 1] if self._done <= len(self._entries) else None

    def next_directories(self) -> list[str]:
        """Return the directories among the next entries that are to be checked."""
        coming = self._entries[self._done : self._done + PARALLEL]
        return [entry.path for entry in coming if entry.is_directory and not entry.differs]


class ConsistencyWalk:
    """Compares trees with their under storages; counts what it has checked."""

    def __init__(self, fs: PathCalls) -> None:
        self.directories = 0
        self.at = ""
        self.failures: list[AlluxioError] = []  # of directories that could not be checked
        self._fs = fs

    async def differing(self, path: str) -> AsyncIterator[str]:
        """Yield the paths at and below `path` that do not match, a directory before its content.

        Raises:   NotFound and PermissionDenied for `path` itself; other directories are added to `failures`.
        """
        levels = [_Level(await self._check(path))]
        try:
            while levels:
                ahead = levels[-1].ahead
                for directory in levels[-1].next_directories():
                    if directory not in ahead:
                        ahead[directory] = asyncio.create_task(self._check(directory))
                found = levels[-1].take()
                if found is None:
                    levels.pop()
                    continue
                if found.differs:
                    yield found.path
                if not found.is_directory:
                    continue
                try:
                    if not found.differs:
                        levels.append(_Level(await ahead.pop(found.path)))
                        continue
                    async for below in self._fs.iterate_status(found.path, recursive=True, load_metadata_type="NEVER"):
                        yield below.path
                except NotFound:
                    continue  # deleted meanwhile
                except AlluxioError as error:
                    if len(self.failures) < FAILURES_MAX:
                        self.failures.append(Unavailable(f"{found.path} was not checked: {error}"))
        finally:
            tasks = [task for level in levels for task in level.ahead.values()]
            await cancel_and_wait(*tasks)

    async def _check(self, path: str) -> list[_Entry]:
        """Compare a path and its children; return what differs, and the directories, sorted."""
        self.at = path
        self.directories += 1
        reply = await self._compare(path, fscommon_pb2.ONE)
        differing, directories = set(reply.inconsistentPaths), set(reply.directories)
        return [_Entry(child, child in differing, child in directories) for child in sorted(differing | directories)]

    async def repair(self, path: str) -> None:
        """Let the cluster take over what the under storage has at a path.

        Raises:   FailedPrecondition: that would lose data.
        """
        try:
            if not await self._differs(path):
                return  # repaired along with its directory
            status = await self._fs.get_status(path, load_metadata_type="NEVER")
            if not (status.is_persisted or status.is_directory):
                raise _conflict(path)
        except NotFound:
            pass  # only the under storage has it
        try:
            await self._fs.get_status(path, load_metadata_type="ALWAYS", sync_interval_ms=0)
            if await self._differs(path):
                raise _conflict(path)
        except NotFound:
            return

    async def _differs(self, path: str) -> bool:
        return path in (await self._compare(path, fscommon_pb2.NONE)).inconsistentPaths

    async def _compare(self, path: str, descendants: fscommon_pb2.LoadDescendantPType) -> Any:
        wanted = pb.CheckConsistencyPOptions(
            commonOptions=options.common(self._fs._defaults_at(path)), descendants=descendants
        )
        return await self._fs._master.check_consistency(path, wanted)


def _conflict(path: str) -> AlluxioError:
    return FailedPrecondition(
        f"{path} was not repaired: it exists only in Alluxio, and the under storage has another file or "
        "directory with that name. Rename or delete one of them."
    )
