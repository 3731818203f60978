"""The files of one batch of a job that copies or moves: each is copied once, however often the batch is repeated.

A copy is written under a hidden name and carries the mark of its job, with the version of its source. So a path has
either the whole copy or nothing new, and a repeated attempt recognises what an earlier one has done, although its
worker or its master died before they could report it.

The steps of a move, and the check before a source is deleted, are those of `moving`.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Sequence
from functools import partial
from typing import TYPE_CHECKING, Any, NamedTuple

from pyalluxio import path as paths
from pyalluxio.client.copy import moving
from pyalluxio.client.copy.copy_items import Item
from pyalluxio.client.copy.copying import copy_permissions, status_or_none
from pyalluxio.client.copy.file_copy import Advance, ClusterFile, copy_to_cluster, no_progress
from pyalluxio.client.object_attributes import open_to_copy
from pyalluxio.client.read.file_reader import has_other_content
from pyalluxio.concurrency.retry import TRANSIENT, is_retryable
from pyalluxio.errors import (
    Aborted,
    AlluxioError,
    AlreadyExists,
    FileDoesNotExist,
    FileIncomplete,
    InvariantViolated,
    NotFound,
    Status,
)
from pyalluxio.ufs.attributes import of_copy

if TYPE_CHECKING:
    from pyalluxio.client.file_info import FileInfo
    from pyalluxio.client.path_calls import PathCalls
    from pyalluxio.client.read.file_reader import AsyncFileReader

log = logging.getLogger(__name__)

FILES_AT_ONCE = 4
# Of one file, read at once; together a worker needs some of these for each file.
BUFFER_BYTES = 4 << 20
MARK = "pyalluxio.copied-by"
# The storage may be unavailable for a while, a worker may not know a new mount yet, and the source may be changing.
RETRYABLE = TRANSIENT | {Status.ABORTED}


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


class Batch:
    """Copies files of one job, a few at a time."""

    def __init__(
        self, fs: PathCalls, order: Order, places: asyncio.Semaphore | None = None, advance: Advance = no_progress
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
                await moving.finish_directories(self._fs, file.source, file.target, new_since_ms=self._order.began_ms)
            elif file.is_directory:
                await self._make_directory(file)
            else:
                await self._copy_file(file)
        except AlluxioError as error:
            return Failed(file.key, error.status, str(error), is_retryable(error, RETRYABLE))
        except InvariantViolated:
            raise
        except Exception as error:
            log.exception("Copying %s failed.", file.source)
            return Failed(file.key, Status.INTERNAL, f"{type(error).__name__}: {error}", is_retryable=True)
        return None

    # --- files -----------------------------------------------------------------------------------------------------

    async def _copy_file(self, file: Wanted) -> None:
        try:
            reader, described = await open_to_copy(self._fs, file.source, "NO_CACHE")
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
                content = ClusterFile(reader, BUFFER_BYTES, self._advance)
                check = partial(self._check_again, file, source, reader, copy)
                options = self._options(file, source, described)
                try:
                    await copy_to_cluster(self._fs, content, file.target, check, **options)
                except AlreadyExists:
                    copy = await self._status(file.target)
                    if not self._is_ours(copy):
                        raise
        if self._order.moves:
            await self._complete_move(file, source)

    async def _check_again(
        self, file: Wanted, source: FileInfo, reader: AsyncFileReader, replaced: FileInfo | None
    ) -> None:
        """Check both paths before the copy gets its own.

        An attempt that its master has given up must not replace what was written after the job. And a file that another
        program replaces in the storage may have been read in part before, and in part after that. The copy must
        also contain the version that its mark names, and not a newer one that the reader has found.

        Raises:   Aborted: another attempt may succeed.
        """
        if self._order.overwrites:
            now = await self._status(file.target)
            if now is not None and (replaced is None or now.file_id != replaced.file_id):
                raise Aborted(f"{file.target} was written by another client while {file.source} was copied there.")
        latest: FileInfo | None = reader.version
        if source.is_persisted and source.length > BUFFER_BYTES:
            latest = await self._status(file.source, sync_interval_ms=0)
        if latest is None or has_other_content(source, latest):
            raise Aborted(f"{file.source} was changed while it was being copied.")

    def _options(self, file: Wanted, source: FileInfo, described: FileInfo) -> dict[str, Any]:
        """Return the options of the new file."""
        if self._order.moves:
            options = moving.file_options(self._fs, described, file.target)
        else:
            options = {
                "write_type": _write_type(self._fs, file.target),
                "xattr": of_copy(described.xattr, described.path),
            }
        options["xattr"][MARK] = self._mark(source)
        return {**options, "hidden": True, "renamed": True, "overwrite": self._order.overwrites}

    def _mark(self, source: FileInfo) -> bytes:
        version = f"{source.file_id}:{source.last_modification_time_ms}:{source.length}"
        return f"{self._order.job_id}:{version}".encode()

    def _is_ours(self, copy: FileInfo | None) -> bool:
        """Return whether this job has written a file."""
        return copy is not None and copy.xattr.get(MARK, b"").startswith(f"{self._order.job_id}:".encode())

    async def _status(self, path: str, sync_interval_ms: int | None = None) -> FileInfo | None:
        return await status_or_none(self._fs, path, sync_interval_ms)

    async def _complete_move(self, file: Wanted, source: FileInfo) -> None:
        """Delete the source of a copy, which an earlier attempt may have made; its mark says of which version."""
        copy, copy_id = await self._status(file.target), None
        if copy is not None and copy.xattr.get(MARK) == self._mark(source):
            copy_id = copy.file_id
            await copy_permissions(self._fs, file.target, source)
        moved = Item(file.source, file.target, source.length, source, copy_id)
        await moving.delete_source(self._fs, moved, _top_of(file))

    # --- directories -----------------------------------------------------------------------------------------------

    async def _make_directory(self, file: Wanted) -> None:
        if self._order.moves:
            source = await self._status(file.source)
            if source is not None:
                moving.refuse_link(source)
            await moving.make_directory(self._fs, file.source, file.target, source.mode if source else 0)
            return
        try:
            write_type = _write_type(self._fs, file.target)
            await self._fs.create_directory(file.target, recursive=True, allow_exists=True, write_type=write_type)
        except AlreadyExists:
            raise AlreadyExists(f"The directory {file.source} cannot be copied: {file.target} is a file.") from None


def _top_of(file: Wanted) -> str:
    """Return a path at or above the source of a file's job: below that, its source and target have the same names."""
    source, target = file.source, file.target
    while paths.ROOT not in (source, target) and paths.name(source) == paths.name(target):
        source, target = paths.parent(source), paths.parent(target)
    return source


def _write_type(fs: PathCalls, path: str) -> str:
    """Return the write type of a job's copy: the default of its path, but a file is stored before it counts as copied.

    With ASYNC_THROUGH, a worker that is lost later could take the only copy with it, and the job would not repeat it.
    """
    default = fs.configuration.at_path(path).enum("alluxio.user.file.writetype.default")
    return "CACHE_THROUGH" if default == "ASYNC_THROUGH" else default
