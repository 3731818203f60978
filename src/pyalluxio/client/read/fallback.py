"""Statuses and listings from the masters, and from the under storage while none answers.

Only a client with `alluxio.user.ufs.fallback.enabled` imports this module. If the storage cannot answer either, the
call waits for the masters as it would without the property. Changes never come here.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
from bisect import bisect_right
from collections.abc import AsyncIterator, Awaitable, Callable
from functools import partial
from typing import TYPE_CHECKING, Any, TypeVar

from msgspec.structs import replace

from pyalluxio import path as paths
from pyalluxio.client.file_info import FileInfo, MountPoint, WorkerInfo
from pyalluxio.client.masters.connection import login_user
from pyalluxio.client.masters.master_client import Advice, MasterClient
from pyalluxio.client.masters.presence import MastersAway, Presence
from pyalluxio.client.read import direct_storage
from pyalluxio.client.read.direct_storage import DirectStorage, Mount
from pyalluxio.client.read.fallback_sources import FallbackSources
from pyalluxio.conf.masked import shown
from pyalluxio.errors import FileDoesNotExist, Unavailable
from pyalluxio.ufs import registry

if TYPE_CHECKING:
    from pyalluxio.client.context import Context
    from pyalluxio.conf import Configuration

log = logging.getLogger(__name__)

T = TypeVar("T")

MOUNTS_VALID_S = 60.0
REPORT_EVERY_S = 60.0
PAGED_FOR_S = 60.0
PAGED_MAX = 16
_WRITE = 2


class Fallback:
    """The calls of `MasterClient` that only read."""

    def __init__(self, master: MasterClient, configuration: Configuration) -> None:
        self._master = master
        self._presence = Presence(master, configuration.duration_ms("alluxio.user.ufs.fallback.timeout") / 1000)
        self._file = direct_storage.file_of(master.finder.addresses)
        self._in_file = direct_storage.load(self._file)
        self._storage = DirectStorage(configuration, login_user(configuration), self._in_file)
        self._context: Context | None = None
        self._renew_at_s = self._report_at_s = 0.0
        # Directories whose next page will be requested, with the time of their listing.
        self._paged: dict[tuple[str, bool], tuple[float, list[FileInfo]]] = {}

    async def advice(self, *, cluster: bool, paths: bool) -> Advice:
        """Return the leader's defaults, or those that were saved."""

        async def saved() -> Advice:
            if not self._storage.mounts:
                raise Unavailable(f"This client has never seen the mount table: set {direct_storage.MOUNTS}.")
            known = self._storage.saved
            return Advice(known.cluster_defaults if cluster else [], known.path_defaults if paths else {})

        return await self._either(partial(self._master.advice, cluster=cluster, paths=paths), saved)

    async def serve(self, context: Context, configuration: Configuration, advice: Advice | None) -> None:
        """Take over the lookups and the readers of a client, until it is closed; `advice` is saved."""
        if advice is not None:
            chosen = [(key, shown(key, value), source) for key, value, source in advice.cluster if source != "DEFAULT"]
            self._storage.saved = replace(self._storage.saved, cluster_defaults=chosen, path_defaults=advice.paths)
        self._context, self._storage.configuration = context, configuration
        context.lookups = context.shared(lambda _: self)
        context.file_sources = partial(FallbackSources, self._presence, self._storage)
        await self._renew()
        # The property may come from the cluster, so this is not an error. But an outage is too late to learn of it.
        unusable: dict[str, list[str]] = {}
        for path, mount in self._storage.mounts.items():
            if why := registry.why_unusable(mount.ufs_uri):
                unusable.setdefault(why, []).append(path)
        for why, points in unusable.items():
            log.warning("In an outage, reads of %s will wait for the cluster. %s", ", ".join(sorted(points)), why)

    async def close(self) -> None:
        await self._presence.close()
        await self._storage.close()

    async def _renew(self) -> None:
        """Fetch the mount table, and save it if it has changed."""
        self._renew_at_s = asyncio.get_running_loop().time() + MOUNTS_VALID_S
        with contextlib.suppress(MastersAway):
            await self._keep(await self._presence.answer(partial(self._master.mount_table, check_ufs=False)))

    async def _keep(self, table: dict[str, MountPoint]) -> None:
        mounts = {path: Mount.of(point) for path, point in table.items()}
        saved = self._storage.saved = replace(self._storage.saved, mounts=mounts)
        if saved != self._in_file:
            self._in_file = saved
            await asyncio.to_thread(direct_storage.save, self._file, saved)

    async def _either(self, of_master: Callable[[], Awaitable[T]], of_storage: Callable[[], Awaitable[T]]) -> T:
        if self._context is not None and asyncio.get_running_loop().time() > self._renew_at_s:
            self._renew_at_s += MOUNTS_VALID_S
            self._context.in_background(self._renew())
        try:
            return await self._presence.answer(of_master)
        except MastersAway:
            pass
        try:
            return await of_storage()
        except Unavailable as error:
            self._report(error)
        return await of_master()

    def _report(self, error: Unavailable) -> None:
        if (now_s := asyncio.get_running_loop().time()) >= self._report_at_s:
            self._report_at_s = now_s + REPORT_EVERY_S
            log.warning("Waiting for a master. %s", error)

    # --- one path ---------------------------------------------------------------------------------------------------

    async def get_status(self, path: str, options: Any) -> FileInfo:
        return await self._either(partial(self._master.get_status, path, options), partial(self._storage.status, path))

    async def exists(self, path: str, options: Any) -> bool:
        async def is_stored() -> bool:
            try:
                await self._storage.status(path)
            except FileDoesNotExist:
                return False
            return True

        return await self._either(partial(self._master.exists, path, options), is_stored)

    async def check_access(self, path: str, options: Any) -> None:
        """Without a master, the storage decides about reading when it is read."""

        async def require_stored() -> None:
            await self._storage.status(path)

        if (options.bits - 1) & _WRITE:  # the wire counts from 1
            await self._master.check_access(path, options)
        else:
            await self._either(partial(self._master.check_access, path, options), require_stored)

    async def file_path(self, file_id: int) -> str:
        async def unknown() -> str:
            raise FileDoesNotExist(f"The path of file {file_id} is unknown while no master answers.")

        return await self._either(partial(self._master.file_path, file_id), unknown)

    # --- the cluster ------------------------------------------------------------------------------------------------

    async def workers(self, *, with_usage: bool = True) -> list[WorkerInfo]:
        async def last_known() -> list[WorkerInfo]:
            if self._context is None or not self._context.workers_known:
                raise Unavailable("This client knows no worker yet.")
            return self._context.workers_known

        return await self._either(partial(self._master.workers, with_usage=with_usage), last_known)

    async def mount_table(self, check_ufs: bool = True) -> dict[str, MountPoint]:
        async def fetch() -> dict[str, MountPoint]:
            table = await self._master.mount_table(check_ufs)
            await self._keep(table)
            return table

        async def last_known() -> dict[str, MountPoint]:
            if not self._storage.mounts:
                raise Unavailable(f"This client has never seen the mount table: set {direct_storage.MOUNTS}.")
            return {
                path: MountPoint(path, mount.ufs_uri, "", -1, -1, True, mount.is_shared, 0, mount.options)
                for path, mount in self._storage.mounts.items()
            }

        return await self._either(fetch, last_known)

    # --- listings ---------------------------------------------------------------------------------------------------

    async def list_status(
        self, path: str, options: Any, unanswered: Callable[[str], None] | None = None
    ) -> AsyncIterator[list[FileInfo]]:
        """Yield a listing. The storage continues one that a master has begun in the order of names."""
        last: list[str] = []
        is_sorted = True
        pages = self._master.list_status(path, options, unanswered)
        try:
            while (page := await self._presence.answer(lambda: anext(pages, None))) is not None:
                for found in page:
                    names = found.path.split("/")
                    is_sorted, last = is_sorted and names > last, names
                yield page
            return
        except MastersAway:
            if not is_sorted:
                raise Unavailable(f"The master failed while it listed {path}: list it again.") from None
        finally:
            await pages.aclose()  # type: ignore[attr-defined]
        has_yielded = False
        try:
            async for page in self._storage.pages(path, recursive=options.recursive):
                has_yielded = True
                yield [found for found in page if found.path.split("/") > last]
        except Unavailable as error:
            if has_yielded:
                raise
            self._report(error)
            async for page in self._master.list_status(path, options, unanswered):
                yield [found for found in page if found.path.split("/") > last]

    async def list_status_partial(self, path: str, options: Any, **part: Any) -> tuple[list[FileInfo], bool, int]:
        of_master = partial(self._master.list_status_partial, path, options, **part)
        return await self._either(of_master, partial(self._stored_page, path, options.recursive, **part))

    async def _stored_page(
        self,
        path: str,
        recursive: bool,
        *,
        offset_id: int | None = None,
        start_after: str | None = None,
        offset_count: int | None = None,
        batch_size: int | None = None,
        prefix: str | None = None,
    ) -> tuple[list[FileInfo], bool, int]:
        """Return a page in the order of names. Storages have another order, so the whole listing is kept meanwhile."""
        now_s, is_first = asyncio.get_running_loop().time(), not (offset_id or start_after or offset_count)
        listed_s, whole = self._paged.pop((path, recursive), (0.0, []))
        if is_first or not whole or now_s - listed_s > PAGED_FOR_S:
            pages = self._storage.pages(path, recursive=recursive)
            listed_s, whole = now_s, sorted([found async for page in pages for found in page], key=_names)
        rest = whole if not prefix else [found for found in whole if found.path.startswith(path.rstrip("/") + prefix)]
        if offset_id is not None:
            start_after = next((found.path for found in rest if found.file_id == offset_id), None)
            if start_after is None:
                raise Unavailable(f"The under storage cannot continue the listing of {path} after file {offset_id}.")
        start = offset_count or 0
        if start_after:
            after = start_after if start_after.startswith("/") else paths.join(path, start_after)
            start = bisect_right(rest, after.split("/"), key=_names)
        end = len(rest) if batch_size is None else start + batch_size
        if end < len(rest):
            self._paged[path, recursive] = listed_s, whole
            if len(self._paged) > PAGED_MAX:
                del self._paged[next(iter(self._paged))]
        return rest[start:end], end < len(rest), -1 if recursive else len(whole)


def _names(status: FileInfo) -> list[str]:
    return status.path.split("/")
