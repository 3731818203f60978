"""What fsspec asks of a file, in as few requests as possible. All of it works from any thread.

So a synchronous call ends in its caller's thread if the file is cached (`client/callers_thread.py`).
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from pyalluxio import path as paths
from pyalluxio.client.file_version import FileVersion
from pyalluxio.client.tracebacks import ending_at_caller
from pyalluxio.errors import FileDoesNotExist, NotDirectory, NotFound

if TYPE_CHECKING:
    from pyalluxio.client import AsyncFileSystem
    from pyalluxio.client.file_info import FileInfo
    from pyalluxio.client.read.file_reader import AsyncFileReader


async def status_of(client: AsyncFileSystem, path: str, *, confirm_absence: bool = True) -> FileInfo:
    """Return the status of a directory or a complete file. Its access time and its locations may be outdated."""
    return (await _stat(client, path, confirm_absence)).status


async def type_of(client: AsyncFileSystem, path: str, *, confirm_absence: bool = True) -> str | None:
    """Return the type of a path, None if it is missing. An error such as a timeout does not mean that it is."""
    try:
        return "directory" if (await _stat(client, path, confirm_absence)).is_directory else "file"
    except (NotFound, NotDirectory):
        return None


@ending_at_caller
async def _stat(client: AsyncFileSystem, path: str, confirm_absence: bool) -> FileVersion:
    version = await client.routes.stat(client._path_to_read(path), confirm_absence=confirm_absence)
    if not version.is_completed:
        raise FileDoesNotExist.at(path)  # a file appears when it is complete
    return version


async def open_file(client: AsyncFileSystem, path: str, **options: Any) -> AsyncFileReader | FileVersion:
    """Return all of a small cached file, for which a reader would double the client's work; or else a reader.

    That has its first block open if it is on this host: then all of a file of one block is of one version.
    """
    if options:
        file = await client.open_file(path, **options)
    elif (opened := await client._open(path)).version.data is not None:
        return opened.version
    else:
        file = opened.reader()
    if file.can_open_at(0):
        await file.open_at(0)
    return file


@ending_at_caller
async def content_of(client: AsyncFileSystem, path: str, start: int | None, end: int | None, **options: Any) -> bytes:
    """Return a slice of a file; the options are those of `open_file`."""
    if not start and end is None and options.keys() <= {"read_type"}:
        return await client.read_bytes(path, **options)
    if not options and paths.is_plain(path):
        offset, read_type = start or 0, client.context.defaults_at(path).read_type
        # The length of any other slice depends on that of the file, so only the status is requested.
        is_known = offset < 0 if end is None else 0 <= offset < end
        version = await client.routes.read(path, read_type, offset, (end or 0) - offset if is_known else 0)
        if version.data is None:
            options = {"status": version.status, "is_checked": True}
        elif len(version.data) == len(range(version.length)[start:end]):
            client.prefetcher.opening(path, read_type)
            return version.data
    async with await client.open_file(path, **options) as file:
        return await slice_of(file, start, end, is_alone=True)


async def slice_of(file: AsyncFileReader, start: int | None, end: int | None, *, is_alone: bool) -> bytes:
    """Return the bytes of a slice, whose ends may be counted from the end of the file.

    is_alone  no other slice is read from this open file, so its position may be used
    """
    length = file.length
    first, behind, _ = slice(start, end).indices(length)
    if is_alone and first == 0 and behind == length:
        return (await file.read())[start:end]  # it may be a new version by now
    data = await (file.pread(first, max(0, behind - first)) if first else file.read_start(behind))
    if file.length == length:
        return data
    first, behind, _ = slice(start, end).indices(file.length)  # of the new version, which the file now stays with
    return await file.pread(first, max(0, behind - first))
