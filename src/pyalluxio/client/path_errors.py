"""Gives a path that cannot exist the error that a local file system would raise."""

from __future__ import annotations

from typing import NamedTuple

from pyalluxio import path as paths
from pyalluxio.client import options
from pyalluxio.client.context import Context
from pyalluxio.errors import AlluxioError, FileDoesNotExist, InvalidArgument, NotDirectory, NotFound


def path_to_read(text: str) -> str:
    """Return a path in its canonical form; an invalid name raises FileDoesNotExist, like any other missing one."""
    if problem := paths.problem_of_name(text):
        raise FileDoesNotExist(f'Path "{text}" does not exist: in Alluxio {problem}.')
    return paths.parse_own(text)


class TranslateNotDirectory(NamedTuple):
    """Turns a master's InvalidArgument into NotDirectory if a part of the path is a file.

    Most calls run in this context, and `asynccontextmanager` would take a twentieth of their time.
    """

    context: Context
    path: str

    async def __aenter__(self) -> None:
        return None

    async def __aexit__(self, kind: type[BaseException] | None, error: BaseException | None, _: object) -> None:
        if kind is not InvalidArgument:
            return
        # First as the master has just seen it: its next look at the storage may find a folder in the file's place.
        if await self._leads_through_file(sync_interval_ms=-1) or await self._leads_through_file():
            raise NotDirectory(str(error)) from None

    async def _leads_through_file(self, sync_interval_ms: int | None = None) -> bool:
        context, path = self
        while (path := paths.parent(path)) != paths.ROOT:
            try:
                wanted = options.get_status(context.defaults_at(path), sync_interval_ms=sync_interval_ms)
                status = await context.master.get_status(path, wanted)
                return not status.is_directory
            except (InvalidArgument, NotFound):
                continue
            except AlluxioError:
                return False
        return False
