"""Calls of this worker to the leading master, through one authenticated channel.

`once` is for calls that are repeated after a pause anyway, `call` for those that a client waits for: it looks for the
leader again and resends, within the time that clients allow. The leader is looked up, or known from the answers to
heartbeats. When a master is no longer the leader, its channel is closed, which ends the calls that hang in it.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Mapping, Sequence
from contextlib import suppress
from typing import Any

from msgspec import Struct

from pyalluxio.client.masters.leader import LeaderFinder, is_unreachable
from pyalluxio.concurrency.background import BackgroundTasks
from pyalluxio.concurrency.retry import Retry, RetryPolicy, is_retryable
from pyalluxio.errors import AlluxioError, NotFound, Unavailable
from pyalluxio.ufs import fingerprint
from pyalluxio.ufs.local.nested_mounts import mounts_of
from pyalluxio.wire.client.channel import Channel, ChannelOptions, Stream
from pyalluxio.wire.gen import block_master_pb2 as blocks_pb
from pyalluxio.wire.gen import common_pb2
from pyalluxio.wire.gen import file_system_master_pb2 as files_pb
from pyalluxio.wire.gen import meta_master_pb2 as meta_pb
from pyalluxio.wire.methods import Method, method
from pyalluxio.worker.masters.leader_news import LeaderNews
from pyalluxio.worker.masters.report_calls import BLOCKS, ReportCalls
from pyalluxio.worker.masters.shared_commits import SharedCommits
from pyalluxio.worker.ufs.known_files import KnownFile
from pyalluxio.worker.ufs.shared_folder import MastersFolder
from pyalluxio.worker.ufs.ufs_mounts import MountInfo

log = logging.getLogger(__name__)

BLOCK_CLIENTS = "alluxio.grpc.block.BlockMasterClientService"
FILES = "alluxio.grpc.file.FileSystemMasterWorkerService"
FILE_CLIENTS = "alluxio.grpc.file.FileSystemMasterClientService"
MASTERS = "alluxio.grpc.meta.MetaMasterClientService"
CONFIGURATION = "alluxio.grpc.meta.MetaMasterConfigurationService"
FETCHED_OBJECTS = "pyalluxio.storage.FetchedObjectService"
STORAGE_LIMITS = "pyalluxio.storage.StorageLimitService"

CALL_TIMEOUT_S = 60.0
FIND_LEADER_S = 0.5


class PersistOrder(Struct, frozen=True):
    """A file to be written to `temp_ufs_path`: its blocks, in order; if empty, they must be requested.

    info  its FileInfo message at the time of the order; None: it must be requested. If it has a `ufsPath`, the master
          lets the worker publish the file there instead
    is_scattered  some of its blocks are on other workers, or among `overflowed_ids`
    """

    file_id: int
    block_ids: tuple[int, ...]
    temp_ufs_path: str
    info: Any = None
    is_scattered: bool = False
    overflowed_ids: frozenset[int] = frozenset()


class MasterLink(ReportCalls):
    """The leading master as this worker sees it; used from one event loop."""

    def __init__(self, finder: LeaderFinder, options: ChannelOptions, policy: RetryPolicy | None = None) -> None:
        self.finder = finder
        self.poll_factor = 1.0  # see `wire/pace.py`
        self.news = LeaderNews()
        self.may_grow_files = False  # as the leader has answered the last commit
        self._options = options
        self._policy = policy or RetryPolicy()
        self._channel: Channel | None = None
        self._retired = BackgroundTasks()
        self._shared_commits = SharedCommits(self._commit_block)
        self._heard_of: str | None = None
        self.has_new_leader = asyncio.Event()  # is set whenever calls begin to go to another master

    async def close(self) -> None:
        if self._channel is not None:
            await self._channel.close()
            self._channel = None
        await self._retired.wait(CALL_TIMEOUT_S)

    @property
    def called(self) -> str:
        """The address of the current master, "" before the first call."""
        return self._heard_of or (self._channel.address if self._channel is not None else "")

    async def leader(self) -> str:
        """Return the leader's address: the one reported last, else the one that the finder finds."""
        return self._heard_of or await self.finder.leader()

    def set_leader(self, address: str) -> None:
        """Use a new leader. Pending calls to another master end with CANCELLED and are sent again."""
        if address != self._heard_of:
            log.info("The leading master is %s", address)
            self._heard_of = address
            self._channel_to(address)

    def forget_leader(self) -> None:
        """Look for the leader from now on, since a new term has begun without a known one.

        Pending calls to the last one end, too: nothing else would end them if its host has lost power.
        """
        if self._heard_of is None:
            return
        log.info("The master %s is no longer the leader", self._heard_of)
        self._heard_of = None
        self.finder.look_again()
        self._disconnect()

    def _forget(self, address: str, error: AlluxioError) -> None:
        if self._heard_of == address:
            self._heard_of = None
        self.finder.forget(address, has_refused=not is_unreachable(error))

    async def once(self, rpc: Method, request: Any, timeout_s: float, *, authenticated: bool = True) -> Any:
        """Return the leader's answer to one attempt; after a failure the next one looks for the leader again."""
        address = await self.leader()
        try:
            return await self._channel_to(address).unary(rpc, request, timeout_s, authenticated=authenticated)
        except AlluxioError as error:
            if is_retryable(error):
                self._forget(address, error)
            raise

    async def open_stream(self, rpc: Method, deadline_s: float) -> Stream:
        address = await self.leader()
        try:
            return await self._channel_to(address).stream(rpc, deadline_s)
        except AlluxioError as error:
            if is_retryable(error):
                self._forget(address, error)
            raise

    async def call(self, rpc: Method, request: Any, timeout_s: float = CALL_TIMEOUT_S) -> Any:
        """Return the leader's answer, through fail-overs, within the policy's time."""
        retry = Retry(self._policy)
        while True:
            try:
                return await self.once(rpc, request, timeout_s)
            except AlluxioError as error:
                delay_s = retry.delay_s(error, unreachable=is_unreachable(error))
                if delay_s is None:
                    raise
                log.debug("%s failed, next attempt in %.2f s: %s", rpc.name, delay_s, error)
                await asyncio.sleep(delay_s)

    def _channel_to(self, address: str) -> Channel:
        channel = self._channel
        if channel is None or channel.address != address:
            self._disconnect()
            self._channel = Channel(address, self._options)
            self.has_new_leader.set()
            channel = self._channel
        return channel

    def _disconnect(self) -> None:
        """End pending calls with CANCELLED; their callers send them again to the new leader."""
        if self._channel is not None:
            self._retired.start(self._channel.close(), "close-channel")
            self._channel = None

    # --- configuration ----------------------------------------------------------------------------------------------

    async def cluster_defaults(self, timeout_s: float) -> list[tuple[str, str, str]]:
        """Return (name, raw value, source) of all defaults that the leader sends."""
        rpc = method(CONFIGURATION, "GetConfiguration")
        request = rpc.request_class(rawValue=True, ignorePathConf=True)
        reply = await self.once(rpc, request, timeout_s, authenticated=False)
        return [(item.name, item.value, item.source) for item in reply.clusterConfigs]

    async def master_addresses(self) -> list[str]:
        """Return the RPC addresses of the masters that the leader knows of, itself included."""
        rpc = method(MASTERS, "GetMasterInfo")
        request = rpc.request_class(filter=[meta_pb.MasterInfoField.MASTER_VERSION])
        reply = await self.once(rpc, request, CALL_TIMEOUT_S)
        addresses = [version.addresses for version in reply.masterInfo.masterVersions]
        return [f"{address.host}:{address.rpcPort}" for address in addresses if address.host and address.rpcPort]

    # --- this worker ------------------------------------------------------------------------------------------------

    async def commit_block(
        self,
        worker_id: int,
        block_id: int,
        length_bytes: int,
        tier_alias: str,
        medium: str,
        used_bytes: int,
        *,
        needs_file: bool = False,
        more_ids: Sequence[int] = (),
    ) -> bool:
        """Commit a block at the master; `used_bytes` is for the whole tier. `needs_file`: without one it is freed.

        Returns whether the master has also taken `more_ids`, which are blocks of the same file on the same medium.
        """
        request = blocks_pb.CommitBlockPRequest(
            workerId=worker_id,
            usedBytesOnTier=used_bytes,
            tierAlias=tier_alias,
            blockId=block_id,
            length=length_bytes,
            mediumType=medium,
            needsFile=needs_file or None,
            moreBlockIds=more_ids,
        )
        if needs_file and not more_ids and self.may_grow_files:  # an official master would take no others
            await self._shared_commits.commit(request)
            return False
        return (await self._commit_block(request)).tookMoreBlocks

    async def _commit_block(self, request: blocks_pb.CommitBlockPRequest) -> blocks_pb.CommitBlockPResponse:
        reply: blocks_pb.CommitBlockPResponse = await self.call(method(BLOCKS, "CommitBlock"), request)
        self.may_grow_files = reply.mayGrowFiles
        return reply

    async def workers_in_service(self) -> set[int]:
        """Return the ids of the workers that may get new blocks."""
        reply = await self.call(method(BLOCK_CLIENTS, "GetWorkerInfoList"), blocks_pb.GetWorkerInfoListPOptions())
        return {info.id for info in reply.workerInfos}

    async def commit_block_in_ufs(self, block_id: int, length_bytes: int) -> None:
        request = blocks_pb.CommitBlockInUfsPRequest(blockId=block_id, length=length_bytes)
        await self.call(method(BLOCKS, "CommitBlockInUfs"), request)

    # --- files ------------------------------------------------------------------------------------------------------

    async def pinned_file_ids(
        self, timeout_s: float, list_id: int = 0, version: int = 0, next_file_id: int | None = None
    ) -> Any:
        """Return a GetPinnedFileIdsPResponse: changes of a list since a version, a part of it, or all of it."""
        request = files_pb.GetPinnedFileIdsPRequest(listId=list_id, version=version, nextFileId=next_file_id)
        return await self.once(method(FILES, "GetPinnedFileIds"), request, timeout_s)

    async def evictable_files(
        self, file_ids: Sequence[int], received: Sequence[int] = (), *, needs_room: bool = False
    ) -> Any:
        """Return a GetPinnedFileIdsPResponse with those files that are evictable, and those that are unfinished.

        received  those for which a client is writing a block here
        """
        request = files_pb.GetPinnedFileIdsPRequest(
            askedFileIds=file_ids, writtenFileIds=received, needsRoom=needs_room
        )
        return await self.call(method(FILES, "GetPinnedFileIds"), request)

    async def mount_info(self, mount_id: int) -> MountInfo:
        reply = await self.call(method(FILES, "GetUfsInfo"), files_pb.GetUfsInfoPRequest(mountId=mount_id))
        info = reply.ufsInfo
        inode = info.inode if info.HasField("inode") else None
        mounts = mounts_of(info.mounts) if info.HasField("mounts") else None
        return MountInfo(info.uri, dict(info.properties.properties), MastersFolder(inode, mounts, info.mark))

    async def mounted_uris(self, timeout_s: float) -> list[str]:
        """Return the addresses of all under storages; one attempt."""
        request = files_pb.GetMountTablePRequest(checkUfs=False)
        reply = await self.once(method(FILE_CLIENTS, "GetMountTable"), request, timeout_s)
        return [point.ufsUri for point in reply.mountPoints.values()]

    async def take_allowance(self, request: Any) -> Any:
        """Wait for a part of a mount's limit; one attempt, since the caller can do without a leader."""
        try:
            async with asyncio.timeout(FIND_LEADER_S):
                await self.leader()
        except TimeoutError:
            raise Unavailable(f"No leading master was found within {FIND_LEADER_S:g} s.") from None
        return await self.once(method(STORAGE_LIMITS, "TakeAllowance"), request, CALL_TIMEOUT_S)

    async def report_attributes(self, request: Any, timeout_s: float) -> None:
        await self.once(method(FETCHED_OBJECTS, "ReportAttributes"), request, timeout_s)

    async def ask_of_mount(self, request: Any) -> Any:
        """Send a GetUfsInfo request with further fields; see `publishing`."""
        return await self.call(method(FILES, "GetUfsInfo"), request)

    async def file_info(self, file_id: int) -> Any:
        """Return the FileInfo message of a file. Raises NotFound: it was deleted."""
        reply = await self.call(method(FILES, "GetFileInfo"), files_pb.GetFileInfoPRequest(fileId=file_id))
        return reply.fileInfo

    async def known_file(self, file_id: int) -> KnownFile:
        """Return a file's path and version. Raises NotFound: it was deleted or replaced."""
        info = await self.file_info(file_id)
        found = fingerprint.parse(info.ufsFingerprint)
        return KnownFile(
            info.path,
            info.ufsPath,
            info.length,
            None if found is None else found.content_hash,
            info.blockSizeBytes if info.persistenceState == "PERSISTED" else 0,
            "" if found is None else found.stamp,
        )

    async def file_path(self, file_id: int) -> str:
        """Return a file's path in the namespace. Raises NotFound."""
        reply = await self.call(method(FILE_CLIENTS, "GetFilePath"), files_pb.GetFilePathPRequest(fileId=file_id))
        return str(reply.path)

    async def blocks_at(self, path: str) -> Sequence[int]:
        """Return the block ids of a file, which gets an inode if it has none; one attempt. Raises NotFound."""
        options = files_pb.GetStatusPOptions(loadMetadataType=files_pb.LoadMetadataPType.ONCE, updateTimestamps=False)
        request = files_pb.GetStatusPRequest(path=path, options=options)
        return list((await self.once(method(FILE_CLIENTS, "GetStatus"), request, CALL_TIMEOUT_S)).fileInfo.blockIds)

    async def is_loaded(self, ufs_path: str) -> bool:
        """Return whether an object has an inode, which it gets if a worker owns it; False after an error."""
        options = files_pb.ExistsPOptions(loadMetadataType=files_pb.LoadMetadataPType.NEVER)
        try:
            place = files_pb.ReverseResolvePRequest(ufsUri=ufs_path)
            path = (await self.once(method(FILE_CLIENTS, "ReverseResolve"), place, CALL_TIMEOUT_S)).alluxioPath
            request = files_pb.ExistsPRequest(path=path, options=options)
            return bool((await self.once(method(FILE_CLIENTS, "Exists"), request, CALL_TIMEOUT_S)).exists)
        except AlluxioError:
            return False

    async def resync(self, path: str) -> None:
        """Make the master compare a path with its under storage now, regardless of the sync interval.

        Any client may request this, so official masters do it, too. It is not an error if the path no longer exists.
        """
        options = files_pb.GetStatusPOptions(
            commonOptions=files_pb.FileSystemMasterCommonPOptions(syncIntervalMs=0),
            loadMetadataType=files_pb.LoadMetadataPType.ONCE,
        )
        with suppress(NotFound):
            await self.call(method(FILE_CLIENTS, "GetStatus"), files_pb.GetStatusPRequest(path=path, options=options))

    async def files_to_persist(
        self,
        worker_id: int,
        persisted: Mapping[int, str],
        failed: Mapping[int, str],
        timeout_s: float,
        uploading: Sequence[int] = (),
    ) -> list[PersistOrder]:
        """Report persisted files (id -> fingerprint) and failures (id -> reason); return those to persist next.

        uploading  the files whose assignments are to be renewed
        """
        request = files_pb.FileSystemHeartbeatPRequest(
            workerId=worker_id,
            persistedFiles=list(persisted),
            options=files_pb.FileSystemHeartbeatPOptions(
                persistedFileFingerprints=list(persisted.values()),
                failedFiles=list(failed),
                failures=list(failed.values()),
                keepsEncryption=True,
                takesOptions=True,
                readsPeers=True,
                uploadingFiles=uploading,
            ),
        )
        reply = await self.once(method(FILES, "FileSystemHeartbeat"), request, timeout_s)
        if reply.command.commandType != common_pb2.Persist:
            return []
        files = reply.command.commandOptions.persistOptions.persistFiles
        return [
            PersistOrder(
                item.fileId,
                tuple(item.blockIds),
                item.tempUfsPath,
                item.fileInfo if item.HasField("fileInfo") else None,
                item.isScattered,
                frozenset(item.overflowedBlockIds),
            )
            for item in files
        ]
