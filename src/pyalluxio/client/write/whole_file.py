"""Writing a file whose content is still at hand: if a worker fails, the write starts over instead of failing.

A writer cannot continue after a worker is lost, since that worker had the only copy of the data sent so far. But a
caller that still has the content can write all of it again, through other workers.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Callable
from typing import TYPE_CHECKING, Any, Protocol

from pyalluxio.client.write import placement
from pyalluxio.concurrency.retry import Retry
from pyalluxio.errors import Aborted, AlluxioError, AlreadyExists, NotFound, Unavailable

if TYPE_CHECKING:
    from pyalluxio.client.file_info import FileInfo
    from pyalluxio.client.write.file_writer import AsyncFileWriter

log = logging.getLogger(__name__)


class MayHaveWon(Unavailable):
    """The condition of a write has failed, but perhaps only because an earlier attempt has stored the file."""


class Files(Protocol):
    """What this needs of a file system."""

    @property
    def create_file(self) -> Callable[..., Awaitable[AsyncFileWriter]]: ...
    @property
    def delete(self) -> Callable[..., Awaitable[None]]: ...
    @property
    def get_status(self) -> Callable[[str], Awaitable[FileInfo]]: ...


async def write_whole(
    fs: Files, file: AsyncFileWriter, fill: Callable[[AsyncFileWriter], Awaitable[object]], **wanted: Any
) -> None:
    """Let `fill` write all of a new file's content, and complete the file.

    file    was created with the options `wanted` and is empty
    fill    called once more, with a new writer, each time that a worker was lost or a deferred file refused

    Raises:  the error of the last attempt. But if a condition fails after an attempt that may have stored the file,
             MayHaveWon: the caller may have lost against itself, and must not repeat its change blindly.
    """
    doubts: list[AlluxioError] = []
    try:
        await _write_until_done(fs, file, fill, wanted, doubts)
    except (AlreadyExists, Aborted):
        if doubts:
            raise MayHaveWon(f"{file.status.path} may or may not have been stored: {doubts[0]}") from doubts[0]
        raise


async def _write_until_done(
    fs: Files,
    file: AsyncFileWriter,
    fill: Callable[[AsyncFileWriter], Awaitable[object]],
    wanted: dict[str, Any],
    doubts: list[AlluxioError],
) -> None:
    # Each attempt loses at least one more worker, or follows a pause: after a few, something else is wrong.
    retry = Retry(placement.RESTARTS)
    while True:
        known, file.can_start_over = file.failed_workers, retry.attempts + 1 < retry.policy.attempts_max
        try:
            async with file:
                await fill(file)
            return
        except AlluxioError as error:
            avoid = file.failed_workers
            if file.is_refused and wanted.pop("deferred", False):
                if file.may_be_stored:
                    doubts.append(error)
                # Created at once, the file survives a fail-over, or gets the proper error.
                log.info("Writing %s again: %s", file.status.path, error)
                wanted["recursive"] = False  # its directory existed: creating that again would undo a delete or unmount
                # A worker that was too full for its block may still store it.
                file = await fs.create_file(file.status.path, **wanted, avoid=known)
                continue
            pause_s = retry.delay_s()
            may_help = pause_s is not None and avoid > known
            if may_help and not await file.has_other_workers():
                may_help = file.may_be_restarting(error)
                avoid = frozenset()
            if not may_help or not (file.is_removed or await _is_still_there(fs, file.status)):
                raise
            if not file.is_removed:
                try:
                    await fs.delete(file.status.path, unchecked=True)
                except AlluxioError:
                    # Most likely for the same reason, such as an under storage that is down: report that one.
                    raise error from None
            if file.may_be_stored:
                doubts.append(error)
            when = "" if avoid else " (after a pause, as the workers may be restarting)"
            log.warning("Writing %s again, since a worker failed: %s%s", file.status.path, error, when)
            if pause_s and not avoid:
                await asyncio.sleep(pause_s)
        file = await fs.create_file(file.status.path, **wanted, avoid=avoid)


async def _is_still_there(fs: Files, begun: FileInfo) -> bool:
    """Return whether the incomplete file is still at its path, and was not replaced or deleted by another client."""
    try:
        found = await fs.get_status(begun.path)
    except NotFound:
        return False
    return found.file_id == begun.file_id and not found.is_completed
