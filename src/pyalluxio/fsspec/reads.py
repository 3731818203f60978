"""What fsspec asks of a file, in as few requests as possible. All of it works from any thread.

So a synchronous call ends in its caller's thread if the file is cached (`client/callers_thread.py`).
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from pyalluxio import path as paths
from pyalluxio.client.callers_thread import on_loop
from pyalluxio.client.hits import Hit
from pyalluxio.errors import FileDoesNotExist, NotDirectory, NotFound
from pyalluxio.wire.blocks.read_frames import FETCHES, OPENS, WITH_STATUS

if TYPE_CHECKING:
    from pyalluxio.client import AsyncFileSystem
    from pyalluxio.client.file_info import FileInfo
    from pyalluxio.client.read.file_reader import AsyncFileReader


async def status_of(client: AsyncFileSystem, path: str, *, confirm_absence: bool = True) -> FileInfo:
    """Return the status of a directory or a complete file. Its access time and its locations may be outdated."""
    hit = await client.context.hits.look_up(path, WITH_STATUS) if paths.is_plain(path) else None
    return await _from_leader(client, path, confirm_absence) if hit is None else hit.status


async def type_of(client: AsyncFileSystem, path: str, *, confirm_absence: bool = True) -> str | None:
    """Return the type of a path, None if it is missing. An error such as a timeout does not mean that it is."""
    if paths.is_plain(path) and await client.context.hits.look_up(path, 0) is not None:
        return "file"
    try:
        return "directory" if (await _from_leader(client, path, confirm_absence)).is_directory else "file"
    except (NotFound, NotDirectory):
        return None


async def _from_leader(client: AsyncFileSystem, path: str, confirm_absence: bool) -> FileInfo:
    await on_loop(client.context.loop)
    status = await client.get_status(path, confirm_absence=confirm_absence)
    if not status.is_completed:
        raise FileDoesNotExist.at(path)  # a file appears when it is complete
    return status


async def open_file(client: AsyncFileSystem, path: str, **options: Any) -> AsyncFileReader | Hit:
    """Return all of a small cached file, for which a reader would double the client's work; or else a reader.

    That has its first block open if it is on this host: then all of a file of one block is of one version.
    """
    file: AsyncFileReader | Hit
    file = await (client.open_file(path, **options) if options else client._open(path, None, takes_hit=True))
    if not isinstance(file, Hit) and file.can_open_at(0):
        await file.open_at(0)
    return file


async def content_of(client: AsyncFileSystem, path: str, start: int | None, end: int | None, **options: Any) -> bytes:
    """Return a slice of a file; the options are those of `open_file`."""
    if not start and end is None and options.keys() <= {"read_type"}:
        return await client.read_bytes(path, **options)
    if not options and paths.is_plain(path):
        context, offset = client.context, start or 0
        read_type = context.defaults_at(path).read_type
        # The length of any other slice depends on that of the file, so only the status is requested.
        is_known = offset < 0 if end is None else 0 <= offset < end
        length = (end or 0) - offset if is_known else 0
        if (hit := await context.hits.look_up(path, OPENS | FETCHES, offset, length, read_type)) is not None:
            if hit.data is None:
                options = {"status": hit.status, "is_checked": True}
            elif len(hit.data) == len(range(hit.length)[start:end]):
                client.prefetcher.opening(path, read_type)
                return hit.data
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
