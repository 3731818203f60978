"""Reads the attributes of an object for a file that is to get them: its next version, or a copy.

Listings have no attributes, and the known ones may be outdated, so the leader asks the bucket. While that is down, the
call waits and then fails: a new object without them could lose its KMS key.
"""

from __future__ import annotations

from contextlib import suppress
from typing import TYPE_CHECKING

from pyalluxio.client import options as request_options
from pyalluxio.client.read.file_sources import has_other_content
from pyalluxio.errors import Aborted, InvalidArgument, NotFound
from pyalluxio.schemes import is_bucket

if TYPE_CHECKING:
    from pyalluxio.client.file_info import FileInfo
    from pyalluxio.client.path_calls import PathCalls
    from pyalluxio.client.read.file_reader import AsyncFileReader

OPENS_MAX = 3  # of an object that other programs keep replacing


async def with_attributes(fs: PathCalls, old: FileInfo) -> FileInfo:
    """Add the attributes of an object to its status before a change."""
    with suppress(NotFound):  # the attempt finds that out
        found = await _described(fs, old, wants_newest=False)
        if found.file_id == old.file_id:
            return found
    return old


async def status_with_attributes(fs: PathCalls, path: str) -> FileInfo | None:
    """Like `with_attributes`, in one call for a caller without a status. None: ask for that first."""
    with suppress(NotFound, InvalidArgument):  # the latter for a path below a file
        return await _ask(fs, path, wants_newest=False)
    return None


async def of_newest(fs: PathCalls, old: FileInfo) -> FileInfo:
    """Like `with_attributes`, for a rewrite: that has no condition, and replaces whichever version the bucket has."""
    with suppress(NotFound):
        return await _described(fs, old, wants_newest=True)
    return old


async def open_to_copy(fs: PathCalls, path: str, read_type: str | None = None) -> tuple[AsyncFileReader, FileInfo]:
    """Return a reader of a file, and the status of its version with the attributes of its object.

    Raises:   like `open_file`.  StorageUnavailable.  Aborted: other programs keep replacing the object.
    """
    for _ in range(OPENS_MAX):
        reader = await fs.open_file(path, read_type=read_type)
        try:
            described = await _described(fs, reader.version, wants_newest=True)
        except BaseException:
            await reader.close()
            raise
        if not has_other_content(reader.version, described):
            return reader, described
        await reader.close()
    raise Aborted(f"{path} was replaced {OPENS_MAX} times while it was being opened for a copy. Try again.")


async def _described(fs: PathCalls, file: FileInfo, *, wants_newest: bool) -> FileInfo:
    if not (file.is_persisted and is_bucket(file.ufs_path)):
        return file
    return await _ask(fs, file.path, wants_newest=wants_newest)


async def _ask(fs: PathCalls, path: str, *, wants_newest: bool) -> FileInfo:
    options = request_options.get_status(fs._defaults_at(path))
    options.withObjectAttributes = options.withObjectTags = options.needsObjectAttributes = True
    options.describesNewest = wants_newest  # a change finds a newer object by its condition
    return await fs._master.get_status(path, options)
