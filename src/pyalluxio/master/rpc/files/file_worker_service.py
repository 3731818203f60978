"""`FileSystemMasterWorkerService` and its twin for job workers: requests of workers about the namespace."""

from __future__ import annotations

import asyncio
from collections.abc import Coroutine, Sequence, Set
from ipaddress import ip_address
from typing import Any, TypeVar

from pyalluxio.errors import StorageRefused
from pyalluxio.journal.entries import PERSISTED
from pyalluxio.master.namespace.operations import FileSystemMaster
from pyalluxio.master.namespace.storage.mounted_folder import MountedFolder
from pyalluxio.master.ops import append, get_status, live_writers
from pyalluxio.master.persist.held_files import HeldFiles
from pyalluxio.master.persist.persistence import Order, Persistence
from pyalluxio.master.persist.pinned_files import PinnedFiles
from pyalluxio.master.persist.publications import Publications
from pyalluxio.master.rpc.files.file_messages import file_info_message
from pyalluxio.master.sessions.sessions import Sessions
from pyalluxio.master.state.tx import INODES
from pyalluxio.ufs.attributes import lost_by_older, of_object
from pyalluxio.ufs.local.local import LocalUfs
from pyalluxio.ufs.local.nested_mounts import text_of
from pyalluxio.ufs.objects.object_store import ObjectUfs
from pyalluxio.wire.appends import UNKNOWN_ID, origin_of, with_stored_part
from pyalluxio.wire.auth.callers import address_of
from pyalluxio.wire.gen import common_pb2
from pyalluxio.wire.gen import file_system_master_pb2 as messages
from pyalluxio.wire.gen.publication_pb2 import BEGIN, END
from pyalluxio.wire.key_folders import is_passed_part
from pyalluxio.wire.server.handlers import Call

SERVICE = "alluxio.grpc.file.FileSystemMasterWorkerService"
JOB_SERVICE = "alluxio.grpc.file.FileSystemMasterJobService"

INODE_TIMEOUT_S = 2.0
# How many files a worker may ask about in one request; further ones count as needed.
JUDGED_MAX = 10_000
JUDGED_AT_ONCE = 500

_T = TypeVar("_T")


class FileSystemMasterWorkerService:
    """Pinned files, mounts and statuses for workers, and files to persist for those that can."""

    def __init__(
        self,
        master: FileSystemMaster,
        persistence: Persistence,
        held_files: HeldFiles,
        pins: PinnedFiles,
        publications: Publications,
        sessions: Sessions,
    ) -> None:
        self._sessions = sessions
        self._master = master
        self._persistence = persistence
        self._held_files = held_files
        self._pins = pins
        self._publications = publications

    def get_pinned_file_ids(self, request: Any, call: Call) -> Any:
        """Return the files whose blocks must not be evicted: pinned ones, and those still to be persisted.

        A Python worker sends the version of the list that it knows, and gets the changes since then, or a part of the
        list. It also asks about files that its clients wrote.
        """
        if request.askedFileIds:
            if request.needsRoom:
                self._held_files.release(request.askedFileIds[:JUDGED_MAX])
            return self._judge(request.askedFileIds, frozenset(request.writtenFileIds))
        if not request.HasField("listId"):
            return self._pins.whole()
        if request.HasField("nextFileId"):
            return self._pins.part_from(request.nextFileId)
        return self._pins.changes_since(request.listId, request.version) or self._pins.part_from(0)

    async def _judge(self, file_ids: Sequence[int], received: Set[int]) -> Any:
        """Return which files a worker may evict, since they are deleted or stored, and which are still being written.

        received  files whose blocks the worker is receiving: their writers are alive
        """
        answer = messages.GetPinnedFileIdsPResponse()
        renewed: list[int] = []
        for start in range(0, min(len(file_ids), JUDGED_MAX), JUDGED_AT_ONCE):
            with self._master.view() as context:
                for file_id in file_ids[start : start + JUDGED_AT_ONCE]:
                    inode = context.tx.get(INODES, file_id)
                    if inode is None and self._master.reserved.protects(file_id):
                        answer.unfinishedFileIds.append(file_id)
                    elif inode is None or inode.persistence_state == PERSISTED or is_passed_part(inode.xattr):
                        answer.evictableFileIds.append(file_id)
                    elif not inode.completed:
                        answer.unfinishedFileIds.append(file_id)
                        if file_id in received and live_writers.needs_renewal(context, inode):
                            renewed.append(file_id)
                    elif self._persistence.is_under_way(file_id):
                        answer.isPersisting = True
            await asyncio.sleep(0)
        if renewed:
            await self._master.write(None, lambda context: live_writers.received(context, renewed))
        return answer

    def get_file_info(self, request: Any, call: Call) -> Any:
        with self._master.view(call.user) as context:
            info = get_status.by_id(context, self._persistence.latest_of(request.fileId))
        message = file_info_message(info)
        message.mode = info.acl.masked_mode  # the worker stores the file with it
        if (length_bytes := self._persistence.outgrown_bytes(request.fileId)) is not None:
            message.fileId, message.length = request.fileId, length_bytes  # its order has its blocks
            del message.blockIds[:], message.fileBlockInfos[:]
        return messages.GetFileInfoPResponse(fileInfo=message)

    async def get_ufs_info(self, request: Any, call: Call) -> Any:
        """Return the URI of a mount and its credentials; the reply for an unknown id is empty, as in 2.9."""
        if request.options.HasField("publication"):
            step = request.options.publication
            if step.kind != END and not (step.isRenewal or step.isPersisted):
                await self._sessions.resume(step.fileId, None)
            if step.kind == BEGIN and not (step.takesOptions or step.isRenewal or step.isPersisted or step.uploadId):
                self._refuse_dropped_options(request.mountId, step)
            reply = await self._publications.answer(request.mountId, step)
            return messages.GetUfsInfoPResponse(publication=reply)
        with self._master.view(call.user) as context:
            mount = context.mounts.by_id(request.mountId)
        if mount is None:
            return messages.GetUfsInfoPResponse(ufsInfo=messages.UfsInfo())
        options = messages.MountPOptions(
            readOnly=mount.read_only, shared=mount.shared, properties=dict(mount.properties)
        )
        storage = self._master.under_storages.of_mount(mount.mount_id)
        inode = await _in_time(storage.inode_for_others()) if isinstance(storage, LocalUfs) else None
        mark = None
        if isinstance(storage, MountedFolder) and inode is not None and not mount.read_only and _is_remote(call):
            mark = await _in_time(storage.mark_for_others())
        inside = storage.mounts_for_others() if isinstance(storage, MountedFolder) else None
        mounts = None if inside is None else text_of(inside)
        return messages.GetUfsInfoPResponse(
            ufsInfo=messages.UfsInfo(uri=mount.ufs_uri, properties=options, inode=inode, mounts=mounts, mark=mark)
        )

    def _refuse_dropped_options(self, mount_id: int, step: Any) -> None:
        """Keep a worker before 0.7 from writing an object through without its options."""
        with self._master.view() as context:
            file, reserved = context.tx.get(INODES, step.fileId), self._master.reserved.held(step.fileId)
        xattr = file.xattr if file is not None else None if reserved is None else reserved[1].request.xattr
        if not xattr or not isinstance(storage := self._master.under_storages.of_mount(mount_id), ObjectUfs):
            return
        is_append = origin_of(xattr, UNKNOWN_ID) is not None
        if name := lost_by_older(xattr, storage.encryption, is_append=is_append):
            raise StorageRefused(
                f"A worker before 0.7 would store {step.targetUfsPath or step.ufsPath} without {name}. Upgrade all "
                "workers, or write with ASYNC_THROUGH."
            )

    async def file_system_heartbeat(self, request: Any, call: Call) -> Any:
        fingerprints = list(request.options.persistedFileFingerprints)
        if len(fingerprints) != len(request.persistedFiles):
            fingerprints = [""] * len(request.persistedFiles)
        persisted = dict(zip(request.persistedFiles, fingerprints, strict=True))
        failed = dict(zip(request.options.failedFiles, request.options.failures, strict=False))
        orders = await self._persistence.heartbeat(
            request.workerId,
            persisted,
            failed,
            takes_options=request.options.takesOptions,
            uploading=request.options.uploadingFiles,
        )
        files = [_persist_file(order) for order in orders]
        return messages.FileSystemHeartbeatPResponse(
            command=messages.FileSystemCommand(
                commandType=common_pb2.Persist,
                commandOptions=messages.FileSystemCommandOptions(
                    persistOptions=messages.PersistCommandOptions(persistFiles=files)
                ),
            )
        )


def _persist_file(order: Order) -> Any:
    inode = order.inode
    info = messages.FileInfo(
        mountId=order.mount_id,
        length=inode.length_bytes,
        blockSizeBytes=inode.block_size_bytes,
        owner=inode.owner,
        group=inode.group,
        mode=inode.acl.masked_mode,
        xattr=of_object(inode.xattr),
    )
    if (stored := append.extended_object(inode)) is not None:
        info.xattr.update(with_stored_part(inode.id, stored))
    if order.ufs_path:
        info.ufsPath = order.ufs_path
    return messages.PersistFile(
        fileId=order.file_id,
        blockIds=order.block_ids,
        tempUfsPath=order.temp_ufs_path,
        fileInfo=info,
        isScattered=order.is_scattered or None,
        overflowedBlockIds=order.overflowed_ids,
    )


class FileSystemMasterJobService:
    """The two calls of job workers, handled like those of workers."""

    def __init__(self, workers: FileSystemMasterWorkerService) -> None:
        self._workers = workers

    def get_file_info(self, request: Any, call: Call) -> Any:
        return self._workers.get_file_info(request, call)

    async def get_ufs_info(self, request: Any, call: Call) -> Any:
        return await self._workers.get_ufs_info(request, call)


async def _in_time(question: Coroutine[Any, Any, _T]) -> _T | None:
    """Return a fact about a folder; None if that is too slow. A storage that hangs here may work on the worker."""
    asking = asyncio.create_task(question)
    await asyncio.wait({asking}, timeout=INODE_TIMEOUT_S)  # the waiting thread cannot be stopped
    return asking.result() if asking.done() else None


def _is_remote(call: Call) -> bool:
    """Return whether a caller may be on another host. The folders of a local cluster need no marks."""
    address = "" if call.caller is None else address_of(call.caller.peer())
    return bool(address) and not ip_address(address).is_loopback
