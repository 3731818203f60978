"""Has the master write a file, or all files below a directory, to the under storage, and waits for that.

Only the master is asked. The storage, which answers a client's lookups in an outage, knows nothing of what it lacks.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
from collections.abc import AsyncIterator, Container
from typing import TYPE_CHECKING

from pyalluxio import path as paths
from pyalluxio.client import options
from pyalluxio.errors import (
    AlluxioError,
    AlreadyExists,
    DataLoss,
    DeadlineExceeded,
    FailedPrecondition,
    FileIncomplete,
    InvalidArgument,
    NotFound,
    refusal_in,
    reworded,
)
from pyalluxio.wire.appends import stored_part_of

if TYPE_CHECKING:
    from pyalluxio.client.file_info import FileInfo
    from pyalluxio.client.path_calls import PathCalls

log = logging.getLogger(__name__)

POLL_S = 0.2
REPORT_AFTER_S = 5.0
REQUESTS_AT_ONCE = 16


async def persist(fs: PathCalls, path: str, wait_s: float | None, delay_ms: int | None) -> None:
    """See `AsyncFileSystem.persist`."""
    if wait_s is None:  # first without a status, which may have to wait for the storage
        with contextlib.suppress(NotFound):  # the answer for a directory, too
            await _request(fs, path, delay_ms)
            return
    files = await _to_store(fs, path)
    names = list(files)
    for first in range(0, len(names), REQUESTS_AT_ONCE):
        await asyncio.gather(*(_request(fs, file, delay_ms) for file in names[first : first + REQUESTS_AT_ONCE]))
    if wait_s is not None:
        await _wait(fs, path, files, wait_s)


async def statuses_at(fs: PathCalls, path: str) -> AsyncIterator[FileInfo]:
    """Yield the master's status of a path, and those that it has below it."""
    async with fs._naming_files_on_the_way(path):
        top = await _status(fs, path)
    yield top
    if top.is_directory:
        wanted = options.list_status(fs._defaults_at(path), recursive=True, load_metadata_type="NEVER")
        wanted.skipsForgotten = True
        async for page in fs._master.list_status(path, wanted):
            for status in page:
                yield status


async def _status(fs: PathCalls, path: str) -> FileInfo:
    return await fs._master.get_status(path, options.get_status(fs._defaults_at(path)))


async def _wait(fs: PathCalls, path: str, files: dict[str, int], wait_s: float) -> None:
    ends_s, stored_count = asyncio.get_running_loop().time() + wait_s, 0
    try:
        async with asyncio.timeout_at(ends_s):
            for file, file_id in files.items():
                await _until_persisted(fs, file, file_id, ends_s, files)
                stored_count += 1
    except AlluxioError:
        raise
    except TimeoutError:
        why = await fs._master.persist_failure(file)
        because = f" The last attempt failed: {why}" if why else ""
        others_count = len(files) - stored_count - 1
        others = f" {others_count} more below {path} may be waiting." if others_count else ""
        raise DeadlineExceeded(
            f"{file} was not persisted within {wait_s:g} s; the master keeps trying.{others}{because}"
        ) from None


async def _to_store(fs: PathCalls, path: str) -> dict[str, int]:
    """Return the path and id of a file, or those of the files below a directory that are only cached."""
    files = {}
    async for status in statuses_at(fs, path):
        if status.is_directory:
            continue
        if status.path == path:  # the master checks whether the storage still has it
            files[path] = status.file_id
        elif not status.is_completed:
            raise FileIncomplete(
                f"{path} cannot be persisted while {status.path} is being written. Close that file first, or "
                "delete it if its writer has died."
            )
        elif not status.is_persisted:
            files[status.path] = status.file_id
    return files


async def _request(fs: PathCalls, path: str, delay_ms: int | None) -> None:
    await fs._master.schedule_persistence(path, options.schedule_persistence(fs._defaults_at(path), wait_ms=delay_ms))


async def _until_persisted(fs: PathCalls, path: str, file_id: int, ends_s: float, awaited: Container[str]) -> None:
    """Poll until a file is persisted, wherever it is renamed to, or the one that replaces it. Log why it takes long.

    Raises:   the storage's refusal of this file or of another `awaited` one: the master names only the last few.
    """
    now_s = asyncio.get_running_loop().time
    asks_s, reported, requested_id = now_s() + REPORT_AFTER_S, "", file_id
    first: FileInfo | None = None
    while True:
        try:
            status = await _status(fs, path)
        except (NotFound, InvalidArgument):  # a stored file may have taken the name of a directory above it
            if (renamed := await _new_path(fs, path, file_id)) is None:
                raise
            path = renamed
            continue
        if status.file_id != file_id and (renamed := await _new_path(fs, path, file_id)) is not None:
            path = renamed
            continue
        file_id = status.file_id
        if status.is_completed:  # a file that is written through counts as persisted from its creation
            first = first if first is not None and status.extends(first) else status
            stored = stored_part_of(status.xattr, file_id)  # a file that keeps growing is never stored as a whole
            if status.is_persisted or (stored is not None and stored.length_bytes >= first.length):
                return
            if file_id != requested_id:
                requested_id = file_id
                await _request(fs, path, 0)
            elif status.persistence_state == "NOT_PERSISTED":
                raise FailedPrecondition(
                    f"{path} is not being persisted: alluxio.master.persistence.blacklist excludes its path, or the "
                    "master has given up. Rename it, or find the reason in the master's log and try again."
                )
        await asyncio.sleep(POLL_S)
        if now_s() >= asks_s:
            asks_s = now_s() + REPORT_AFTER_S
            failures = await fs._master.persist_failures()
            for file, why in failures.items():
                if file == path or file in awaited:
                    await _raise_if_refused(fs, file, why)
            why = failures.get(path, "")
            if why not in ("", reported):
                log.warning("%s is not persisted yet, waiting for up to %.0f s more: %s", path, ends_s - now_s(), why)
                reported = why


async def _raise_if_refused(fs: PathCalls, path: str, why: str) -> None:
    """Raise the reason of a failed attempt if it is final, and the file still waits at this path."""
    with contextlib.suppress(NotFound):
        if (refusal := refusal_in(why)) and not (await _status(fs, path)).is_persisted:
            state = f"{path} is not persisted; it stays in the cache, and the master keeps trying."
            raise reworded(refusal, f"{state} The last attempt failed: {why}")


async def _new_path(fs: PathCalls, path: str, file_id: int) -> str | None:
    """Return where a file is that has left its path; None if it was deleted or replaced.

    Raises if it has given way to a file of another program, or to its own older version.
    """
    from pyalluxio.ufs.reserved_paths import CONFLICTS_FOLDER  # late: short commands do not load that package

    try:
        kept = await fs.get_file_path(file_id)
    except NotFound:
        return None
    if f"/{CONFLICTS_FOLDER}/" in kept:
        raise AlreadyExists(
            f"{path} was not persisted under its name: another program has stored a file there. The "
            f"cluster's version is now {kept}; move it to where it belongs, or delete it."
        )
    if paths.is_temporary(kept):
        raise DataLoss(
            f"{path} was not persisted: its worker was lost, and the path has its older version again. Write it "
            f"once more; if the worker returns, the lost version is {kept}."
        )
    return kept
