"""The files of one batch of a job that copies or moves: each is copied once, however often the batch is repeated.

A copy is written under a hidden name and carries the mark of its job, with the version of its source. So a path has
either the whole copy or nothing new, and a repeated attempt recognises what an earlier one has done, although its
worker or its master died before they could report it.

A move deletes a source only if its copy is complete and in the under storage, and if the source is still the version
that was copied.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
from collections.abc import Sequence
from functools import partial
from typing import TYPE_CHECKING, Any, NamedTuple

from pyalluxio import path as paths
from pyalluxio.client.copy.copying import Advance, copy_content, take_over
from pyalluxio.client.copy.moving import delete_directories
from pyalluxio.errors import (
    Aborted,
    AlluxioError,
    AlreadyExists,
    FailedPrecondition,
    FileDoesNotExist,
    FileIncomplete,
    InvariantViolated,
    NotFound,
    Status,
)

if TYPE_CHECKING:
    from pyalluxio.client.file_info import FileInfo
    from pyalluxio.client.file_system import AsyncFileSystem

log = logging.getLogger(__name__)

FILES_AT_ONCE = 4
# Of one file, read at once; together a worker needs some of these for each file.
BUFFER_BYTES = 4 << 20
MARK = "pyalluxio.copied-by"
# The storage may be unavailable for a while, a worker may not know a new mount yet, and the source may be changing.
RETRYABLE = frozenset(
    {Status.UNAVAILABLE, Status.RESOURCE_EXHAUSTED, Status.DEADLINE_EXCEEDED, Status.CANCELLED, Status.ABORTED}
)


class Order(NamedTuple):
    """What all files of a job have in common.

    began_ms  directories at the target that are older keep their attributes
    """

    job_id: str
    overwrites: bool = False
    moves: bool = False
    began_ms: int = 0


class Wanted(NamedTuple):
    """A file or directory to copy; with `is_last`, the source of a move, whose empty directories are to be deleted."""

    key: int
    source: str
    target: str
    is_directory: bool = False
    is_last: bool = False


class Failed(NamedTuple):
    """Why a file was not copied, and whether another attempt may help."""

    key: int
    status: Status
    reason: str
    is_retryable: bool


def _ignore(_: float) -> None:
    """Count nothing."""


class Batch:
    """Copies files of one job, a few at a time."""

    def __init__(
        self, fs: AsyncFileSystem, order: Order, places: asyncio.Semaphore | None = None, advance: Advance = _ignore
    ) -> None:
        """Take the file system of the job's user.

        places   limits the files of several batches together
        advance  gets the number of bytes after each step
        """
        self._fs = fs
        self._order = order
        self._places = places or asyncio.Semaphore(FILES_AT_ONCE)
        self._advance = advance

    async def copy(self, files: Sequence[Wanted]) -> list[Failed]:
        """Copy everything that can be copied; return the rest."""
        waiting = iter(files)
        failed: list[Failed] = []

        async def work() -> None:
            for file in waiting:
                async with self._places:
                    failure = await self._try(file)
                if failure is not None:
                    failed.append(failure)

        async with asyncio.TaskGroup() as tasks:
            for _ in range(min(FILES_AT_ONCE, len(files))):
                tasks.create_task(work())
        return failed

    async def _try(self, file: Wanted) -> Failed | None:
        try:
            if file.is_last:
                await self._delete_directories(file)
            elif file.is_directory:
                await self._make_directory(file)
            else:
                await self._copy_file(file)
        except AlluxioError as error:
            return Failed(file.key, error.status, str(error), error.status in RETRYABLE)
        except InvariantViolated:
            raise
        except Exception as error:
            log.exception("Copying %s failed.", file.source)
            return Failed(file.key, Status.INTERNAL, f"{type(error).__name__}: {error}", is_retryable=True)
        return None

    # --- files -----------------------------------------------------------------------------------------------------

    async def _copy_file(self, file: Wanted) -> None:
        try:
            reader = await self._fs.open_file(file.source, read_type="NO_CACHE")
        except FileIncomplete:
            raise FileIncomplete(f"{file.source} is still being written.") from None
        except NotFound:
            if self._order.moves and self._is_ours(await self._status(file.target)):
                return  # an earlier attempt has moved it
            raise FileDoesNotExist(f"{file.source} was deleted before it was copied.") from None
        async with reader:
            source = reader.version
            copy = await self._status(file.target) if self._order.overwrites else None
            if not self._is_ours(copy):
                wanted, check = self._wanted(file, source), partial(self._check_again, file, source, copy)
                try:
                    await copy_content(self._fs, reader, file.target, BUFFER_BYTES, self._advance, check, **wanted)
                except AlreadyExists:
                    copy = await self._status(file.target)
                    if not self._is_ours(copy):
                        raise
        if self._order.moves:
            await self._complete_move(file, source)

    async def _check_again(self, file: Wanted, source: FileInfo, replaced: FileInfo | None) -> None:
        """Check both paths before the copy gets its own.

        An attempt that its master has given up must not replace what was written after the job. And a file that another
        program replaces in the storage may have been read in part before, and in part after that.

        Raises:   Aborted: another attempt may succeed.
        """
        if self._order.overwrites:
            now = await self._status(file.target)
            if now is not None and (replaced is None or now.file_id != replaced.file_id):
                raise Aborted(f"{file.target} was written by another client while {file.source} was copied there.")
        if source.is_persisted and source.length > BUFFER_BYTES:
            now = await self._status(file.source, sync_interval_ms=0)
            if now is None or self._mark(now) != self._mark(source):
                raise Aborted(f"{file.source} was changed while it was being copied.")

    def _wanted(self, file: Wanted, source: FileInfo) -> dict[str, Any]:
        """Return the options of the new file."""
        wanted: dict[str, Any] = {
            "recursive": True,
            "hidden": True,
            "overwrite": self._order.overwrites,
            "xattr": {MARK: self._mark(source)},
            "write_type": _write_type(self._fs, file.target, moves=self._order.moves),
        }
        if self._order.moves:
            wanted["mode"] = source.mode
            wanted["xattr"] = {**source.xattr, **wanted["xattr"]}
            wanted["ttl_ms"], wanted["ttl_action"] = source.ttl_ms, source.ttl_action
        return wanted

    def _mark(self, source: FileInfo) -> bytes:
        version = f"{source.file_id}:{source.last_modification_time_ms}:{source.length}"
        return f"{self._order.job_id}:{version}".encode()

    def _is_ours(self, copy: FileInfo | None) -> bool:
        """Return whether this job has written a file."""
        return copy is not None and copy.xattr.get(MARK, b"").startswith(f"{self._order.job_id}:".encode())

    async def _status(self, path: str, sync_interval_ms: int | None = None) -> FileInfo | None:
        try:
            return await self._fs.get_status(path, sync_interval_ms=sync_interval_ms)
        except NotFound:
            return None

    async def _complete_move(self, file: Wanted, source: FileInfo) -> None:
        """Delete the source of a finished copy, unless either of them has changed."""
        copy = await self._status(file.target)
        if copy is None or copy.xattr.get(MARK) != self._mark(source) or copy.length != source.length:
            raise FailedPrecondition(
                f"{file.source} or its copy, {file.target}, was changed after the copy was made. Both were kept: "
                "delete one of them."
            )
        if not copy.is_persisted:
            raise Aborted(f"{file.target} is not in the under storage yet.")
        await take_over(self._fs, file.target, source)
        # The under storage may have a newer version of which the cluster does not know.
        now = await self._status(file.source, sync_interval_ms=0)
        if now is None:
            return
        if self._mark(now) != self._mark(source):
            raise Aborted(f"{file.source} was changed while it was being moved.")
        with contextlib.suppress(NotFound):  # another attempt may still be running
            await self._fs.delete(file.source, file_id=source.file_id)

    # --- directories -----------------------------------------------------------------------------------------------

    async def _make_directory(self, file: Wanted) -> None:
        wanted: dict[str, Any] = {"write_type": _write_type(self._fs, file.target, moves=self._order.moves)}
        if self._order.moves:
            source = await self._status(file.source)
            # Its owner has to be able to write into it until everything is moved.
            wanted["mode"] = 0o700 | (source.mode if source else 0)
        try:
            await self._fs.create_directory(file.target, recursive=True, allow_exists=True, **wanted)
        except AlreadyExists:
            raise AlreadyExists(f"The directory {file.source} cannot be copied: {file.target} is a file.") from None

    async def _delete_directories(self, file: Wanted) -> None:
        """Delete the empty directories of a moved tree; their copies get their attributes."""

        async def before(directory: FileInfo) -> None:
            target = (
                paths.join(file.target, below)
                if (below := paths.relative(directory.path, file.source))
                else file.target
            )
            copy = await self._status(target)
            if copy is None:  # the directory appeared during the move
                await self._make_directory(Wanted(file.key, directory.path, target, is_directory=True))
            elif not copy.is_directory:
                raise FailedPrecondition(f"{directory.path} was not moved: {target} is a file.")
            elif copy.creation_time_ms < self._order.began_ms:
                return
            await take_over(self._fs, target, directory)

        source = await self._status(file.source)
        if source is None:
            return
        if not source.is_directory:
            raise FailedPrecondition(f"{file.source} appeared while it was being moved, and was not moved.")
        remaining = await delete_directories(self._fs, source, before)
        if remaining:
            raise FailedPrecondition(f"{remaining} appeared while its directory was being moved, and was not moved.")


def _write_type(fs: AsyncFileSystem, path: str, *, moves: bool) -> str:
    """Return the default write type of a path, or one that stores a file before it counts as copied.

    With ASYNC_THROUGH, a worker that is lost later could take the only copy with it, and the job would not repeat it.
    The source of a move is deleted, so its copy has to be stored whatever the default is.
    """
    default = fs.configuration.at_path(path).enum("alluxio.user.file.writetype.default")
    return "CACHE_THROUGH" if default == "ASYNC_THROUGH" or (moves and default != "THROUGH") else default
