"""What a worker knows about the other workers, from the master, and its channels to them.

Nothing is requested until it is needed. All of it only saves work, so a master that does not answer is not waited for:
the previous answer stays in force.
"""

from __future__ import annotations

import asyncio
import logging
import time
from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING, Any

from pyalluxio.client.file_info import WorkerAddress, WorkerInfo, worker_address
from pyalluxio.client.masters.worker_list import WorkerList
from pyalluxio.client.policy import READ_POLICY
from pyalluxio.errors import AlluxioError, InvalidArgument, NotFound
from pyalluxio.ids import file_id_of_block
from pyalluxio.wire.client.channel import Channel, ChannelOptions
from pyalluxio.wire.gen import block_master_pb2 as pb
from pyalluxio.wire.gen import file_system_master_pb2 as files_pb
from pyalluxio.wire.methods import method
from pyalluxio.worker.masters.master_link import BLOCK_CLIENTS, CONFIGURATION, FILES
from pyalluxio.worker.masters.peer_channels import PeerChannels

if TYPE_CHECKING:
    from pyalluxio.worker.masters.master_link import MasterLink

log = logging.getLogger(__name__)

# As long as clients keep their list of workers.
FRESH_S = 10.0
# An unknown address is a reason to ask again after this time.
NEWCOMER_S = 0.5
# Readers wait for the list.
LIST_TIMEOUT_S = 1.0
CALL_TIMEOUT_S = 10.0
# Official and older masters are asked for each block separately.
ASKED_SINGLY_MAX = 32

_UNKNOWN = (InvalidArgument, NotFound)  # how masters answer about a block that does not exist
_BLOCK_INFO = method(BLOCK_CLIENTS, "GetBlockInfo")


class Peers:
    """The cluster as this worker sees it; call `refresh` before the attributes are used.

    workers         the live ones, including this worker
    is_hash_default  whether official clients got DeterministicHashPolicy as the masters' default, not from a user
    """

    def __init__(self, link: MasterLink, own_id: Callable[[], int], options: ChannelOptions) -> None:
        self._link = link
        self._own_id = own_id
        self.workers: list[WorkerInfo] = []
        self.is_hash_default = False
        self._hashes: Any = None  # of the configuration for which `is_hash_default` holds
        self._asked_s = float("-inf")
        self._refreshing = asyncio.Lock()
        self._list = WorkerList(
            lambda request: link.once(method(BLOCK_CLIENTS, "GetWorkerInfoList"), request, CALL_TIMEOUT_S)
        )
        self.channels = PeerChannels(options)

    async def close(self) -> None:
        await self.channels.close()

    def is_own(self, worker: WorkerInfo) -> bool:
        return worker.worker_id == self._own_id()

    def channel(self, address: WorkerAddress) -> Channel:
        """Return the channel to a worker; it is closed when that worker is no longer live."""
        return self.channels.of(address.target)

    async def has(self, name: str) -> bool:
        """Return whether a `host:port` is that of a live worker, which may have joined a moment ago."""
        for age_max_s in (FRESH_S, NEWCOMER_S):
            await self.refresh(age_max_s)
            if any(name in one.address.names for one in self.workers):
                return True
        return False

    async def refresh(self, age_max_s: float = FRESH_S) -> None:
        """Ask the master again if its last answer is old."""
        async with self._refreshing:
            if time.monotonic() < self._asked_s + age_max_s:
                return
            try:
                async with asyncio.timeout(LIST_TIMEOUT_S):
                    await self._ask()
            except (AlluxioError, TimeoutError) as error:
                log.info("Keeping the previous list of %d workers: %r", len(self.workers), error)
            self._asked_s = time.monotonic()
            await self.channels.keep_only({one.address.target for one in self.workers})

    async def _ask(self) -> None:
        self.workers = await self._list.current()
        rpc = method(CONFIGURATION, "GetConfigHash")
        hashes = await self._link.once(rpc, rpc.request_class(), CALL_TIMEOUT_S, authenticated=False)
        if hashes != self._hashes:
            rpc = method(CONFIGURATION, "GetConfiguration")
            reply = await self._link.once(rpc, rpc.request_class(), CALL_TIMEOUT_S, authenticated=False)
            self.is_hash_default, self._hashes = _is_hash_default(reply), hashes

    async def holders(self, block_id: int) -> list[WorkerAddress]:
        """Return the workers that have a block. Raises the master's error, also for a deleted block."""
        reply = await self._link.once(_BLOCK_INFO, pb.GetBlockInfoPRequest(blockId=block_id), CALL_TIMEOUT_S)
        return [worker_address(location.workerAddress) for location in reply.blockInfo.locations]

    async def replicas_max(self, block_id: int) -> int:
        """Return how many replicas a block's file allows, -1 for any number. Raises the master's error."""
        request = files_pb.GetFileInfoPRequest(fileId=file_id_of_block(block_id))
        reply = await self._link.once(method(FILES, "GetFileInfo"), request, CALL_TIMEOUT_S)
        return int(reply.fileInfo.replicationMax)

    async def replica_counts(self, block_ids: Sequence[int]) -> list[int]:
        """Return how many workers have each of the blocks, or each of the first few. Raises the master's error."""
        request = pb.GetBlockInfoPRequest(askedBlockIds=block_ids, wantsReplicaCounts=True)
        try:
            counts = list((await self._link.once(_BLOCK_INFO, request, CALL_TIMEOUT_S)).replicaCounts)
        except _UNKNOWN:
            counts = []  # an official master looks for block 0
        for block_id in () if counts else block_ids[:ASKED_SINGLY_MAX]:
            try:
                counts.append(len(await self.holders(block_id)))
            except _UNKNOWN:
                counts.append(0)
        return counts


def _is_hash_default(configuration: Any) -> bool:
    """Return whether a GetConfigurationPResponse has the hash policy, and no user has set that or its shards."""
    of_paths = [one for properties in configuration.pathConfigs.values() for one in properties.properties]
    names = (READ_POLICY, f"{READ_POLICY}.deterministic.hash.shards")
    settings = [one for one in (*configuration.clusterConfigs, *of_paths) if one.name in names]
    is_hash = any(one.value.endswith(".DeterministicHashPolicy") for one in settings)
    return is_hash and all(one.source == "DEFAULT" for one in settings)
