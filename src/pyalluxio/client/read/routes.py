"""`stat`, `open` and `read`: how the client, fsspec, the S3 endpoint, mounts and prefetching find a file.

Three parties can say what a path has, and they are tried in this order:

1. The path's worker (`hits.py`). That takes one round trip in the caller's thread, which also brings up to a megabyte
   of the content. A worker declines whenever it is in doubt, and has no answer for a forbidden path.
2. The leader, on the client's event loop. It sends only the status, or raises an error such as NotFound.
3. The under storage, while no master answers and this client may read it (`fallback.py`).

Callers say what they need, and only this module turns that into the flags of a worker's request and the options of the
leader's. If the bytes have not come with the answer, the caller gets them from a reader (`file_reader.py`).
"""

from __future__ import annotations

from collections.abc import Awaitable
from typing import TYPE_CHECKING

from pyalluxio import path as paths
from pyalluxio.client import options
from pyalluxio.client.callers_thread import on_loop
from pyalluxio.client.file_version import FileVersion
from pyalluxio.client.path_errors import TranslateNotDirectory, path_to_read
from pyalluxio.errors import FileDoesNotExist
from pyalluxio.wire.blocks import read_frames as frames

if TYPE_CHECKING:
    from pyalluxio.client.context import Context
    from pyalluxio.client.hits import Hit
    from pyalluxio.wire.gen.file_system_master_pb2 import GetStatusPOptions

_OPEN = frames.OPENS | frames.WITH_STATUS | frames.ONLY_WHOLE
_READ = frames.OPENS | frames.FETCHES
_READ_OBJECT = _READ | frames.WITH_STATUS | frames.ONLY_HEADERS | frames.KEEPS_ACCESS_TIME


class Routes:
    """The lookups of one client. They take absolute paths, and all but `stat_ahead` work from any thread."""

    def __init__(self, context: Context) -> None:
        self._context = context

    async def stat(
        self,
        path: str,
        *,
        confirm_absence: bool = False,
        will_read: bool = False,
        with_attributes: bool = False,
        expects_missing: bool = False,
        folder_may_lag: bool = False,
        passes_folder: bool = False,
        may_fetch: bool = False,
        early_open_bytes: int | None = None,
    ) -> FileVersion:
        """Return the status of a file or directory. Its access time and its locations may be outdated.

        confirm_absence, will_read  as for the client's `get_status`
        with_attributes   include the content type and user metadata that the object has in its bucket
        expects_missing   the name is probably about to be created
        folder_may_lag    the times of a directory, and its number of children, may be a moment old
        passes_folder     a directory may come without `has_id`, and then only its type and its stable id count
        may_fetch         a small file that is not cached is worth fetching, with the request that gets its status
        early_open_bytes  if the result is a `Hit`, it also counts as an `open` with these `content_bytes`
        """
        flags = frames.WITH_STATUS if early_open_bytes is None else _OPEN | frames.IS_GUESS
        flags |= frames.WITH_ATTRIBUTES if with_attributes else 0
        flags |= frames.FOLDERS if folder_may_lag else 0
        flags |= frames.PASSES_FOLDER if passes_folder else 0
        flags |= frames.FETCHES if may_fetch else 0
        flags |= frames.CONFIRMS_ABSENCE if confirm_absence or with_attributes else 0
        hit = None if expects_missing else await self._ask_worker(path, flags, 0, early_open_bytes or 0)
        return hit or await self.stat_exact(
            path, confirm_absence=confirm_absence, will_read=will_read, with_attributes=with_attributes
        )

    async def stat_exact(
        self,
        path: str,
        *,
        confirm_absence: bool = False,
        will_read: bool = False,
        with_attributes: bool = False,
        with_tags: bool = False,
        load_metadata_type: str | None = None,
        sync_interval_ms: int | None = None,
    ) -> FileVersion:
        """Like `stat`, with the current access time and locations, which no worker knows."""
        defaults = self._context.defaults_at(path)
        request = options.get_status(defaults, load_metadata_type=load_metadata_type, sync_interval_ms=sync_interval_ms)
        if with_attributes:  # this confirms an absence, too
            request.withObjectAttributes, request.withObjectTags = True, with_tags
        elif confirm_absence:
            request.confirmsAbsence = True
        if will_read:
            request.willRead = True
        return await self._ask_leader(path, request)

    async def exists(self, path: str, load_metadata_type: str | None) -> bool:
        """Return whether a path exists, without transferring its status."""
        try:
            if load_metadata_type is None and await self._ask_worker(path, frames.FOLDERS, 0, 0):
                return True
        except FileDoesNotExist:
            return False
        request = options.exists(self._context.defaults_at(path), load_metadata_type=load_metadata_type)
        await on_loop(self._context.loop)
        return await self._context.lookups.exists(path, request)

    async def is_readable_at_worker(self, path: str) -> bool:
        """Return True if a worker would let this user read a file; after False, the leader decides. Raises NotFound."""
        return await self._ask_worker(path, 0, 0, 0) is not None

    async def open(self, path: str, read_type: str, content_bytes: int) -> FileVersion:
        """Check the permission to read a file, record the access, and return its status.

        content_bytes  a file of up to this length comes with its content
        """
        flags = _READ | (_OPEN if content_bytes else frames.WITH_STATUS)
        return await self._ask_worker(path, flags, 0, content_bytes, read_type) or await self._open_at_leader(path)

    async def open_if_cached(self, path: str, content_bytes: int) -> Hit | None:
        """Like `open`, but return None instead of waiting for the leader or a fetch."""
        try:
            return await self._ask_worker(path, _OPEN, 0, content_bytes)
        except FileDoesNotExist:
            return None

    async def read(self, path: str, read_type: str, offset: int = 0, length: int | None = None) -> FileVersion:
        """Open a file for one read. The result has either the bytes, or a status with which a reader can get them.

        offset  counts from the end of the file if it is negative
        length  is cut at the end of the file; None asks for the whole file
        """
        flags, length = (_READ | frames.ONLY_WHOLE, frames.DATA_BYTES_MAX) if length is None else (_READ, length)
        return await self._ask_worker(path, flags, offset, length, read_type) or await self._open_at_leader(path)

    async def read_object(self, path: str, offset: int, length: int, *, with_attributes: bool) -> FileVersion:
        """Like `read`, for a GET of S3: the bytes come with the fields for its headers, and no access is recorded.

        Unless the result is a `Hit`, the caller has to check the permission to read the file.
        """
        flags = _READ_OBJECT | frames.WITH_ATTRIBUTES if with_attributes else _READ_OBJECT
        flags |= frames.CONFIRMS_ABSENCE
        if length > frames.DATA_BYTES_MAX:  # such a range fits into the answer only if it is all of a short file
            flags, length = (flags & ~_READ, 0) if offset else (flags | frames.ONLY_WHOLE, frames.DATA_BYTES_MAX)
        return await self._ask_worker(path, flags, offset, length) or await self.stat_exact(
            path, confirm_absence=True, will_read=True, with_attributes=with_attributes
        )

    async def stat_ahead(
        self, path: str, *, may_fetch: bool = False, with_attributes: bool = False, confirm_uncached: bool = False
    ) -> FileVersion:
        """Like `stat`, for prefetching: it needs the permission to read the file, and never asks the under storage.

        confirm_uncached  the status of a file that is not cached must have its current locations
        """
        flags = frames.WITH_STATUS | frames.IS_AHEAD | (frames.FETCHES if may_fetch else 0)
        hit = await self._ask_worker(path, flags | frames.WITH_ATTRIBUTES if with_attributes else flags, 0, 0)
        if hit is not None and (not confirm_uncached or hit.is_fetched or hit.is_owned or hit.is_cached):
            return hit
        request = options.get_status(self._context.defaults_at(path), for_reading=True, update_timestamps=False)
        # A missing file must not count like a program's open: after many of those, opens rely on the listing.
        request.willRead, request.confirmsAbsence = True, False
        if with_attributes:
            request.withObjectAttributes = True
        return FileVersion(await self._context.master.get_status(path, request))

    def _ask_worker(
        self, path: str, flags: int, offset: int, length: int, read_type: str | None = None
    ) -> Awaitable[Hit | None]:
        context = self._context
        settings = context.settings_at(path)
        if not settings.uses_leases:
            return _declined()
        if settings.workers_check:
            flags |= frames.CHECKS | frames.LOOKS
        if not settings.workers_fetch or context.only_workers:
            flags &= ~(frames.FETCHES | frames.LOOKS)
        if not settings.update_access_time:
            flags |= frames.KEEPS_ACCESS_TIME
        if (read_type := read_type or settings.defaults.read_type) == "NO_CACHE":
            flags |= frames.NO_CACHE
        elif read_type == "CACHE_PROMOTE":
            length = 0  # only the request for a block moves it to the top tier
        return context.hits.look_up(path, flags, offset, length)

    async def _open_at_leader(self, path: str) -> FileVersion:
        settings = self._context.settings_at(path)
        request = options.get_status(settings.defaults, for_reading=True, update_timestamps=settings.update_access_time)
        request.willRead = True
        return await self._ask_leader(path, request)

    async def _ask_leader(self, path: str, request: GetStatusPOptions) -> FileVersion:
        """Return the leader's answer, or in an outage that of the under storage."""
        context, path = self._context, path if paths.is_plain(path) else path_to_read(path)
        await on_loop(context.loop)
        async with TranslateNotDirectory(context, path):
            return FileVersion(await context.lookups.get_status(path, request))


async def _declined() -> None:
    return None
