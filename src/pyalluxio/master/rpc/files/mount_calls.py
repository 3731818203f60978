"""The calls that change mount points and whole under storages."""

from __future__ import annotations

import asyncio
import logging
from typing import Any

from pyalluxio import path as paths
from pyalluxio.conf.masked import masked, shown_option
from pyalluxio.errors import AccessDenied, AlluxioError
from pyalluxio.journal.entries import UfsMode
from pyalluxio.master.commit.path_locks import PathLock
from pyalluxio.master.commit.pipeline import LOCK_TIMEOUT_S
from pyalluxio.master.namespace.freshness import max_ages
from pyalluxio.master.namespace.freshness.path_times import Descendants
from pyalluxio.master.namespace.operations import FileSystemMaster
from pyalluxio.master.namespace.sync.ufs_sync import Metadata, Wanted
from pyalluxio.master.ops import checks, mount, unmount
from pyalluxio.master.ops.changes import Operation, Planned
from pyalluxio.master.ops.mount import MountRequest
from pyalluxio.master.ops.unmount import NotPersistedYet
from pyalluxio.master.rpc.files.call_ids import call_id
from pyalluxio.master.rpc.files.fallback_terms import Mirrors
from pyalluxio.master.state.mount_table import MountInfo
from pyalluxio.passwords import shown_uri
from pyalluxio.wire.gen import file_system_master_pb2 as messages
from pyalluxio.wire.server.handlers import Call

log = logging.getLogger(__name__)

SPACE_TIMEOUT_S = 5.0
UNMOUNT_WAIT_S = 10.0
UNMOUNT_POLL_S = 0.5

_MODES = {
    messages.NO_ACCESS: UfsMode.NO_ACCESS,
    messages.READ_ONLY: UfsMode.READ_ONLY,
    messages.READ_WRITE: UfsMode.READ_WRITE,
}


class MountCalls:
    """Part of `FileSystemMasterClientService`."""

    _master: FileSystemMaster
    _metadata: Metadata
    _mirrors: Mirrors

    async def mount(self, request: Any, call: Call) -> Any:
        wanted = _mount_request(request, "Mount", call, request.ufsPath, remount=request.options.remount)
        if self._master.is_done(wanted.operation_id):
            return messages.MountPResponse()
        await self._metadata.access(paths.parent(wanted.path), Wanted(), Descendants.ONE, lists=False)
        await self._metadata.load_parent(wanted.path)
        if request.options.remount and (self._replaces_storage(wanted) or self._has_watches(wanted.path)):
            async with self._master.locks.hold((wanted.path,), LOCK_TIMEOUT_S) as lock:
                await self._stop_completions(call.user, wanted.path, lock)
        operation = Operation(mount.plan, mount.run, is_long=True)
        await self._master.write_planned(Planned(call.user, (wanted.path,), operation, wanted))
        return messages.MountPResponse()

    def _has_watches(self, path: str) -> bool:
        with self._master.view() as context:
            is_mounted = context.mounts.mount_of(path).path == path
        return is_mounted and any(each.is_watch for each in self._master.published.below([path]))

    def _replaces_storage(self, request: MountRequest) -> bool:
        with self._master.view() as context:
            old = context.mounts.mount_of(request.path)
        return old.path == request.path and old.ufs_uri.rstrip("/") != request.ufs_uri.rstrip("/")

    async def _stop_completions(self, user: str, path: str, lock: PathLock) -> None:
        """Abort the multipart uploads with failed completions in a mount point, if the user may remove that."""
        if any(each.needs_abort or each.is_watch for each in self._master.published.below(lock.paths)):
            with self._master.view(user) as context:
                unmount.check(context, path)
            await self._master.published.reconciler.before_unmount(lock)

    async def update_mount(self, request: Any, call: Call) -> Any:
        wanted = _mount_request(request, "UpdateMount", call, "")
        operation = Operation(mount.plan_update, mount.run_update)
        await self._master.write_planned(Planned(call.user, (wanted.path,), operation, wanted))
        return messages.UpdateMountPResponse()

    async def unmount(self, request: Any, call: Call) -> Any:
        """Unmount, after waiting for files that are being persisted."""
        path = paths.parse(request.alluxioPath)
        operation_id = call_id(request.options.commonOptions, call.user, "Unmount", path)
        end_s = asyncio.get_running_loop().time() + UNMOUNT_WAIT_S
        while True:
            self._master.check_serving()
            try:
                async with self._master.locks.hold((path,), LOCK_TIMEOUT_S) as lock:
                    if not self._master.is_done(operation_id):
                        await self._stop_completions(call.user, path, lock)
                    dropped = await self._master.write_long(
                        call.user, path, lambda context: unmount.run(context, path, operation_id), lock
                    )
                if dropped:
                    log.warning("%s was unmounted. %s", path, dropped)
                return messages.UnmountPResponse(dropped=dropped)
            except NotPersistedYet:
                if asyncio.get_running_loop().time() >= end_s:
                    raise
            # Not under the lock: persisted files need the lock to get their final name.
            await asyncio.sleep(UNMOUNT_POLL_S)

    async def get_mount_table(self, request: Any, call: Call) -> Any:
        with self._master.view(call.user) as context:
            mounts = mount.mount_table(context)
        asks_storage = not request.HasField("checkUfs") or request.checkUfs
        points = await asyncio.gather(*(self._mount_point(info, asks_storage) for info in mounts))
        terms = await self._mirrors.terms(mounts, set(request.knownMirrorIds)) if request.withFallbackTerms else None
        return messages.GetMountTablePResponse(
            mountPoints={info.path: point for info, point in zip(mounts, points, strict=True)},
            fallbackTerms=terms,
        )

    async def _mount_point(self, info: MountInfo, asks_storage: bool) -> Any:
        point = messages.MountPointInfo(
            ufsUri=masked(info.ufs_uri),
            ufsType="",
            readOnly=info.read_only,
            properties={key: shown_option(key, value) for key, value in info.properties},
            shared=info.shared,
            mountId=info.mount_id,
            ufsCapacityBytes=-1,
            ufsUsedBytes=-1,
        )
        if asks_storage:
            try:
                ufs = self._master.under_storages.of_mount(info.mount_id)
                point.ufsType = ufs.type_name
                async with asyncio.timeout(SPACE_TIMEOUT_S):
                    point.ufsCapacityBytes, point.ufsUsedBytes = await ufs.space()
            except (AlluxioError, TimeoutError) as error:
                # The table is needed most when a storage is down: its space is shown as -1, "unknown", as in 2.9.
                log.warning("The space of %s is unknown: %s", info.ufs_uri, error or "no answer in time")
        return point

    def reverse_resolve(self, request: Any, call: Call) -> Any:
        with self._master.view(call.user) as context:
            path = context.mounts.reverse(request.ufsUri)
            # Not the mount of the path: a refusal would show that another one hides this name.
            if not checks.may_know(context, context.mounts.containing(request.ufsUri).path):
                raise AccessDenied(f"user={context.user} may not list the mount point of {masked(request.ufsUri)}.")
            return messages.ReverseResolvePResponse(alluxioPath=path)

    async def update_ufs_mode(self, request: Any, call: Call) -> Any:
        mode = _MODES[request.options.ufsMode] if request.options.HasField("ufsMode") else UfsMode.READ_WRITE
        await self._master.write(call.user, lambda context: mount.set_ufs_mode(context, request.ufsPath, mode))
        return messages.UpdateUfsModePResponse()


def _mount_request(request: Any, name: str, call: Call, ufs_uri: str, *, remount: bool = False) -> MountRequest:
    options = request.options
    path = paths.parse(request.alluxioPath)
    max_ages.check_options(dict(options.properties))
    # No storage uses a password in its URI, and clients would get it with the status of every file.
    return MountRequest(
        path=path,
        ufs_uri=shown_uri(ufs_uri),
        read_only=options.readOnly,
        shared=options.shared,
        properties=dict(options.properties),
        remount=remount,
        operation_id=call_id(options.commonOptions, call.user, name, path),
    )
