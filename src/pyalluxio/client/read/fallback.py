"""Statuses and listings from the masters, and from the under storage while none answers.

`fallback_rules.py` says who may read which storage. In all other cases, and while the storage cannot answer either, a
call waits for the masters. So does every lookup that is part of a change (`fallback_scope.py`).
"""

from __future__ import annotations

import asyncio
import logging
from bisect import bisect_right
from collections.abc import AsyncIterator, Awaitable, Callable
from functools import partial
from typing import TYPE_CHECKING, Any, TypeVar

from msgspec.structs import replace

from pyalluxio import path as paths
from pyalluxio.client.file_info import FileInfo, MountPoint, WorkerInfo, mount_point
from pyalluxio.client.key_page import Page
from pyalluxio.client.masters.connection import login_user
from pyalluxio.client.masters.master_client import FILES, Advice, MasterClient
from pyalluxio.client.masters.presence import MastersAway, Presence, is_answer
from pyalluxio.client.read import direct_storage, fallback_keys, fallback_rules
from pyalluxio.client.read.direct_storage import DirectStorage, Mount, Saved
from pyalluxio.client.read.fallback_scope import needs_master, only_reads
from pyalluxio.client.read.fallback_sources import FallbackSources
from pyalluxio.client.read.file_sources import FileSources
from pyalluxio.concurrency.background import BackgroundTasks
from pyalluxio.conf.masked import shown
from pyalluxio.errors import AlluxioError, FileDoesNotExist, ResourceExhausted, Unavailable
from pyalluxio.runtime.bounded_map import BoundedMap
from pyalluxio.ufs import registry
from pyalluxio.wire.gen.fallback_pb2 import FallbackTerms
from pyalluxio.wire.gen.file_system_master_pb2 import GetMountTablePRequest
from pyalluxio.wire.methods import method

if TYPE_CHECKING:
    from pyalluxio.client.context import Context
    from pyalluxio.conf import Configuration

log = logging.getLogger(__name__)

T = TypeVar("T")

MOUNTS_VALID_S = 60.0
GATEWAY_MOUNTS_VALID_S = 10.0
RENEW_AGAIN_S = 1.0  # while the masters are known to be away, this sends nothing
REPORT_EVERY_S = 60.0
PAGED_FOR_S = 60.0
PAGED_MAX = 16
_WRITE = 2


class Gateway:
    """What the clients of a process that acts for many users share, so that a new user is served in an outage, too."""

    def __init__(self, configuration: Configuration) -> None:
        self.storage = DirectStorage(configuration, login_user(configuration), Saved())
        self.terms = FallbackTerms()
        self.renewed_at_s = 0.0

    def lends_to(self, user: str) -> bool:
        """Return whether the storage may be read for a user, with this process's credentials."""
        return self.terms.isOpenToAll or user == self.terms.superuser

    @property
    def serves_everyone(self) -> bool:
        """Whether all users can read some storage in an outage."""
        return self.terms.isOpenToAll and self.storage.covers(paths.ROOT)


class Fallback:
    """The calls of `MasterClient` that only read."""

    def __init__(self, master: MasterClient, configuration: Configuration, gateway: Gateway | None) -> None:
        self._master = master
        self._gateway = gateway
        self._user = login_user(configuration)
        self._presence = Presence(master, configuration.duration_ms("alluxio.user.ufs.fallback.timeout") / 1000)
        # The leader's terms are never saved: a file may be of any age.
        has_file = gateway is None and fallback_rules.choice(configuration)
        self._file = direct_storage.file_of(master.finder.addresses) if has_file else None
        self._in_file = direct_storage.load(self._file) if self._file else Saved()
        self._storage = gateway.storage if gateway else DirectStorage(configuration, self._user, self._in_file)
        self._context: Context | None = None
        self._renewing = BackgroundTasks()
        self._report_at_s = 0.0
        # Directories whose next page will be requested, with the time of their listing.
        self._paged: BoundedMap[tuple[str, bool], tuple[float, list[FileInfo]]] = BoundedMap(PAGED_MAX)

    async def advice(self, *, cluster: bool, paths: bool) -> Advice:
        """Return the leader's defaults, or those that were saved."""

        async def saved() -> Advice:
            if not self._storage.mounts:
                raise Unavailable(f"This client has never seen the mount table: set {direct_storage.MOUNTS}.")
            known = self._storage.saved
            return Advice(known.cluster_defaults if cluster else [], known.path_defaults if paths else {})

        return await self._either(partial(self._master.advice, cluster=cluster, paths=paths), saved)

    async def serve(self, context: Context, configuration: Configuration, advice: Advice | None) -> None:
        """Follow the mount table for a client, until that is closed; `advice` is saved."""
        if advice is not None:
            chosen = [(key, shown(key, value), source) for key, value, source in advice.cluster if source != "DEFAULT"]
            self._storage.saved = replace(self._storage.saved, cluster_defaults=chosen, path_defaults=advice.paths)
        self._context = context
        self._storage.configure(configuration)
        context.shared(lambda _: self)
        self._renewing.start(self._keep_renewing(await self._try_to_renew()), "renew-mount-table")
        if not fallback_rules.choice(configuration):
            return
        # The property may come from the cluster, so this is not an error. But an outage is too late to learn of it.
        unusable: dict[str, list[str]] = {}
        for path, mount in self._storage.mounts.items():
            if why := registry.why_unusable(mount.ufs_uri):
                unusable.setdefault(why, []).append(path)
        for why, points in unusable.items():
            log.warning("In an outage, reads of %s will wait for the cluster. %s", ", ".join(sorted(points)), why)

    async def close(self) -> None:
        await self._renewing.close()
        await self._presence.close()
        if self._gateway is None:
            await self._storage.close()

    async def _keep_renewing(self, was_answered: bool) -> None:
        """Follow the mount table also while the client is idle or has only hits: in an outage it is too late."""
        gateway, clock = self._gateway, asyncio.get_running_loop().time
        valid_s = GATEWAY_MOUNTS_VALID_S if gateway else MOUNTS_VALID_S
        while True:
            await asyncio.sleep(valid_s if was_answered else RENEW_AGAIN_S)
            is_fresh = gateway is not None and clock() - gateway.renewed_at_s <= valid_s / 2
            was_answered = is_fresh or await self._try_to_renew()

    async def _try_to_renew(self) -> bool:
        """Return whether a master has answered. If it has refused, the program's next call reports that."""
        try:
            await self._presence.answer(self._renew)
        except MastersAway:
            return False
        except AlluxioError as error:
            return is_answer(error)
        return True

    async def _renew(self) -> None:
        """Fetch the mount table with the leader's terms, and save it if it has changed."""
        request = GetMountTablePRequest(checkUfs=False, withFallbackTerms=True, knownMirrorIds=self._storage.mirror_ids)
        try:
            reply = await self._master.call(method(FILES, "GetMountTable"), request)
        except AlluxioError as error:
            is_busy = isinstance(error, ResourceExhausted)
            if is_answer(error) and not is_busy:  # the cluster refuses this client now
                self._accept(FallbackTerms())
            raise
        mounts = {path: Mount.of(mount_point(path, point)) for path, point in reply.mountPoints.items()}
        saved = self._storage.saved = replace(self._storage.saved, mounts=mounts)
        self._accept(reply.fallbackTerms)
        self._storage.mirror_ids = [reply.mountPoints[path].mountId for path in reply.fallbackTerms.mirrors]
        if self._file is not None and saved != self._in_file:
            self._in_file = saved
            await asyncio.to_thread(direct_storage.save, self._file, saved)

    def _accept(self, terms: FallbackTerms) -> None:
        is_single_user = (fallback_rules.SINGLE_USER, "true") in (
            each[:2] for each in self._storage.saved.cluster_defaults
        )
        # A gateway's credentials may open objects that the bucket refuses to those of the mount.
        mirrors = terms.mirrors.items() if self._gateway is None or is_single_user else ()
        self._storage.mirrors = {
            path: address
            for path, address in mirrors
            if fallback_rules.is_same_service(address, self._master.finder.addresses, is_single_user=is_single_user)
        }
        if self._gateway is not None:
            self._gateway.terms, self._gateway.renewed_at_s = terms, asyncio.get_running_loop().time()

    def _may_answer(self, path: str, *, recursive: bool = False) -> bool:
        return not needs_master() and self._may_read(path, recursive=recursive)

    def _may_read(self, path: str, *, recursive: bool = False) -> bool:
        if self._gateway is not None and not (only_reads.get() and self._gateway.lends_to(self._user)):
            return False
        return self._storage.covers(path, recursive=recursive)

    def file_sources(self, context: Context, status: FileInfo, read_type: str) -> FileSources:
        if status.is_direct or self._may_read(status.path):
            return FallbackSources(self._presence, self._storage, context, status, read_type)
        return FileSources(context, status, read_type)

    def _at(
        self, path: str, of_master: Callable[[], Awaitable[T]], of_storage: Callable[[], Awaitable[T]]
    ) -> Awaitable[T]:
        return self._either(of_master, of_storage) if self._may_answer(path) else of_master()

    async def _either(self, of_master: Callable[[], Awaitable[T]], of_storage: Callable[[], Awaitable[T]]) -> T:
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
        of_storage = partial(self._storage.status, path)
        if options.withObjectAttributes:
            of_storage = partial(self._storage.object_status, path, with_tags=options.withObjectTags)
        return await self._at(path, partial(self._master.get_status, path, options), of_storage)

    async def exists(self, path: str, options: Any) -> bool:
        async def is_stored() -> bool:
            try:
                await self._storage.status(path)
            except FileDoesNotExist:
                return False
            return True

        return await self._at(path, partial(self._master.exists, path, options), is_stored)

    async def check_access(self, path: str, options: Any) -> None:
        """Without a master, the storage decides about reading when it is read."""

        async def require_stored() -> None:
            await self._storage.status(path)

        if (options.bits - 1) & _WRITE:  # the wire counts from 1
            await self._master.check_access(path, options)
        else:
            await self._at(path, partial(self._master.check_access, path, options), require_stored)

    async def file_path(self, file_id: int) -> str:
        async def unknown() -> str:
            raise FileDoesNotExist(f"The path of file {file_id} is unknown while no master answers.")

        return await self._at(paths.ROOT, partial(self._master.file_path, file_id), unknown)

    # --- the cluster ------------------------------------------------------------------------------------------------

    async def workers(self, *, with_usage: bool = True) -> list[WorkerInfo]:
        async def last_known() -> list[WorkerInfo]:
            if self._context is None or not self._context.workers_known:
                raise Unavailable("This client knows no worker yet.")
            return self._context.workers_known

        # Also within a change: this list is a master's, and the client keeps it between calls anyway.
        of_master = partial(self._master.workers, with_usage=with_usage)
        return await (self._either(of_master, last_known) if self._may_read(paths.ROOT) else of_master())

    async def mount_table(self, check_ufs: bool = True) -> dict[str, MountPoint]:
        async def fetch() -> dict[str, MountPoint]:
            table = await self._master.mount_table(check_ufs)
            if {path: Mount.of(point) for path, point in table.items()} != self._storage.saved.mounts:
                await self._renew()
            return table

        async def last_known() -> dict[str, MountPoint]:
            if not self._storage.mounts:
                raise Unavailable(f"This client has never seen the mount table: set {direct_storage.MOUNTS}.")
            return {
                path: MountPoint(path, mount.ufs_uri, "", -1, -1, mount.is_read_only, mount.is_shared, 0, mount.options)
                for path, mount in self._storage.mounts.items()
            }

        return await self._at(paths.ROOT, fetch, last_known)

    # --- listings ---------------------------------------------------------------------------------------------------

    async def list_keys(self, path: str, options: Any) -> Page:
        of_storage = partial(fallback_keys.page, self._storage, path, options.keys, recursive=options.options.recursive)
        return await self._at(path, partial(self._master.list_keys, path, options), of_storage)

    async def left_out(self, folder: str) -> list[str]:
        async def of_storage() -> list[str]:
            return self._storage.left_out(folder)

        return await self._at(folder, partial(self._master.left_out, folder), of_storage)

    def list_status(
        self, path: str, options: Any, unanswered: Callable[[str], None] | None = None
    ) -> AsyncIterator[list[FileInfo]]:
        may_read = self._may_answer(path, recursive=options.recursive)
        return (self._list_either if may_read else self._master.list_status)(path, options, unanswered)

    async def _list_either(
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
        return await self._at(path, of_master, partial(self._stored_page, path, options.recursive, **part))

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
        return rest[start:end], end < len(rest), -1 if recursive else len(whole)


def _names(status: FileInfo) -> list[str]:
    return status.path.split("/")
