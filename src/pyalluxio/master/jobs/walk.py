"""Finds the files below a path for a job, as fast as the job needs them and with bounded use of the event loop."""

from __future__ import annotations

import asyncio
import time
from collections.abc import AsyncGenerator, Awaitable, Callable, Sequence
from typing import Any, Protocol

from msgspec import Struct

from pyalluxio import path as paths
from pyalluxio.concurrency.retry import Retry, RetryPolicy
from pyalluxio.errors import AlluxioError, NotLeader, Unavailable
from pyalluxio.master.jobs.cursor import Cursor
from pyalluxio.master.namespace.freshness.path_times import Descendants
from pyalluxio.master.namespace.operations import FileSystemMaster
from pyalluxio.master.namespace.sync.ufs_sync import Metadata, Wanted
from pyalluxio.master.ops.context import ReadContext
from pyalluxio.master.state.inode import Inode

# Attempts to list a directory of the under storage, and the pauses between them.
LIST_RETRIES = RetryPolicy.counted(4, 1_000, 15_000, growth=4).without_jitter()
# After so many directories in a row that cannot be listed, the storage counts as unavailable.
UNLISTED_IN_ROW_MAX = 5
# The event loop belongs to other calls for at least twice as long as a step takes.
REST = 2.0
LEADS_AGAIN_PAUSE_S = 1.0


# No name comes after it.
LAST_NAME = "\U0010ffff"


class Page(Protocol):
    """What one read has found; see `cursor.Page`."""

    @property
    def parts(self) -> Sequence[Any]: ...
    @property
    def cursor(self) -> Cursor | None: ...
    @property
    def directory(self) -> str: ...


class Step(Struct, frozen=True):
    """A part of a walk.

    parts      the files that were found
    cursor     where the walk continues; None if a directory has to be listed first
    directory  one that could not be listed, because of `problem`
    """

    parts: Sequence[Any]
    cursor: Cursor | None = None
    directory: str = ""
    problem: str = ""


def end_of(top: str) -> Cursor:
    """Return the position after everything at and below a path."""
    return Cursor(paths.join(top, LAST_NAME))


async def leads_again(master: FileSystemMaster) -> None:
    """Wait briefly: a leader whose handover fails refuses calls for a short time, and continues.

    Raises:   NotLeader: another master leads, and carries out the jobs.
    """
    master.pipeline.check_leading()
    await asyncio.sleep(LEADS_AGAIN_PAUSE_S)


class Walk:
    """The files of one job. Several walks of a job share this, so that they do not list a directory twice."""

    def __init__(self, master: FileSystemMaster, metadata: Metadata, user: str | None) -> None:
        self._master = master
        self._metadata = metadata
        self._user = user
        self._listing = asyncio.Lock()
        self._unlisted: set[str] = set()  # since the last directory that could be listed
        self.waits_for = ""  # why the walk does not continue now

    async def steps(
        self,
        top: str,
        read: Callable[[ReadContext, Cursor], Page],
        cursor: Cursor,
        prepare: Callable[[str], Awaitable[str]] | None = None,
    ) -> AsyncGenerator[Step, None]:
        """Yield all files at and below `top`, from a cursor on.

        read     finds the next files
        prepare  takes the place of `load_children`

        Raises:   Unavailable: the under storage lists no directory.
        """
        position: Cursor | None = cursor
        while position is not None:
            began_s = time.perf_counter()
            try:
                with self._master.view(self._user) as context:
                    page = read(context, position)
            except NotLeader:
                await leads_again(self._master)
                continue
            took_s = time.perf_counter() - began_s
            position = page.cursor
            then = position or end_of(top)
            if page.directory:
                yield Step(page.parts)
                problem = await (prepare or self.load_children)(page.directory)
                yield Step((), then, page.directory if problem else "", problem)
            else:
                yield Step(page.parts, then)
            await asyncio.sleep(took_s * REST)

    def may_lack_children(self, path: str, inode: Inode) -> bool:
        """Return whether the under storage may have files in a directory that are not known here."""
        return not inode.direct_children_loaded or self._metadata.is_sync_due(path, Wanted(), Descendants.ONE)

    async def load_children(self, directory: str) -> str:
        """Load what the under storage has in a directory; return why that failed, "" if it did not."""
        problem: Any = ""
        try:
            async for _ in Retry(LIST_RETRIES):
                wanted = Wanted()
                async with self._listing:
                    try:
                        if not await self._metadata.access(directory, wanted, Descendants.ONE):
                            await self._metadata.loader.load_children(directory, wanted, recursive=False, always=False)
                    except NotLeader as error:
                        await leads_again(self._master)
                        wanted.note(error)
                    except AlluxioError as error:
                        wanted.note(error)
                if not wanted.unanswered:
                    self._unlisted.clear()
                    return ""
                problem = wanted.unanswered[0]
                self.waits_for = f"{directory} cannot be listed; trying again: {problem}"
        finally:
            self.waits_for = ""
        self._unlisted.add(directory)
        if len(self._unlisted) >= UNLISTED_IN_ROW_MAX:
            raise Unavailable(
                f"The last {len(self._unlisted)} directories could not be listed; the last error was: {problem}"
            )
        return str(problem)
