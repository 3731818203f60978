"""Caches the small objects that a load job has listed, without inodes; `master/jobs/load/object_loads.py` sends them.

Each object is a lookup in the name of the job's user, so it has the leases, claims and permissions of a read, and
shares its request with readers. Its block is then cached like that of any other load, without admission.

An object that cannot be loaded in this way is declined, whatever the reason is. The leader then gives it an inode and
loads its block, with the usual retries and error messages.
"""

from __future__ import annotations

import asyncio
import logging
from contextlib import nullcontext
from functools import partial

from pyalluxio.concurrency.parallel import in_parallel
from pyalluxio.errors import FINAL_IN_STORAGE, AlluxioError, InvalidArgument
from pyalluxio.ids import BlockId
from pyalluxio.ufs.checksums import MD5
from pyalluxio.wire.auth import users
from pyalluxio.wire.auth.sasl import Identity
from pyalluxio.wire.gen import lease_pb2 as pb
from pyalluxio.wire.leases import PATH_BYTES_MAX, may_be_fetched
from pyalluxio.wire.server.handlers import Call
from pyalluxio.worker.disk.scrub import Scrubbed, scrub, sum_of
from pyalluxio.worker.leases.renewals import Renewals
from pyalluxio.worker.objects.lookups import Lookups
from pyalluxio.worker.objects.wishes import Version
from pyalluxio.worker.rpc.cache_requests import CacheRequests
from pyalluxio.worker.ufs.fetches import Fetches
from pyalluxio.worker.ufs.stored_ranges import StoredBlock

log = logging.getLogger(__name__)

# Objects wait in memory until they are written, so the longer ones are limited to half of the budget for that.
LONG_BYTES = 256 << 10
LONG_AT_ONCE = 16


class ObjectLoads:
    """Handles LoadObjects and CheckLoaded."""

    def __init__(self, renewals: Renewals, lookups: Lookups, fetches: Fetches, caching: CacheRequests) -> None:
        self._renewals = renewals
        self._lookups = lookups
        self._fetches = fetches
        self._store = fetches.blocks.store
        self._caching = caching
        self._slots = asyncio.Semaphore(caching.tasks_max)
        self._long_slots = asyncio.Semaphore(LONG_AT_ONCE)

    async def load_objects(self, request: pb.LoadObjectsRequest, call: Call) -> pb.LoadObjectsResponse:
        count = len(request.paths)
        user = users.from_text(request.user)
        if not len(request.lengths) == len(request.modifiedMs) == len(request.hashes) == count:
            raise InvalidArgument(f"The load has {count} paths; each of its columns needs as many values.")
        identity = Identity(str(user), str(user), **users.terms_of(user)._asdict())
        reply = pb.LoadObjectsResponse(blockIds=[0] * count, wereCached=[False] * count)
        reply.holder = self._holder_mark()
        steps = [
            partial(self._load, identity, request, reply, index)
            for index, path in enumerate(request.paths)
            if may_be_fetched(path) and len(path.encode()) <= PATH_BYTES_MAX
        ]
        try:
            await in_parallel(steps, self._caching.tasks_max)
        except AlluxioError as error:  # each further object would wait as long for the same bucket, leader or disk
            log.warning("The rest of a batch of %d objects is left to a load by block: %s", count, error)
        return reply

    def _holder_mark(self) -> int:
        """Return a part of the holder's number. Outside secure mode, all of it would open the other calls to a user."""
        return self._renewals.last.holder & 0xFFFFFF

    async def _load(
        self, identity: Identity, request: pb.LoadObjectsRequest, reply: pb.LoadObjectsResponse, index: int
    ) -> None:
        path = request.paths[index]
        listed = Version(request.lengths[index], request.modifiedMs[index], request.hashes[index], False)
        await asyncio.sleep(0)  # a cached object has no other wait
        try:
            async with self._long_slots if listed.length > LONG_BYTES else nullcontext(), self._slots:
                if (found := await self._lookups.find_for_load(identity, path, listed)) is None:
                    return
                block, content = found
                if request.verifies and not content:
                    await self._verify(block, listed.content_hash, reply)
                reply.wereCached[index] = not content and self._store.committed(block.block_id) is not None
                held = self._fetches.hold(block, content) if content else None
                try:
                    await self._caching.load_block(block, identity.user)
                finally:
                    if held is not None:
                        held.leave()
        except FINAL_IN_STORAGE as error:
            log.debug("%s is left to a load by block: %s", path, error)
        else:
            reply.blockIds[index] = block.block_id

    async def _verify(self, block: StoredBlock, etag: str, reply: pb.LoadObjectsResponse) -> None:
        """Scrub a block if it is here, and compare it with its ETag, or else with a new download.

        One that cannot be mended or compared is removed, so that the load fetches it again.
        """
        readers = self._fetches.new_blocks.readers
        block_id = block.block_id
        try:
            scrubbed = await scrub(readers, self._fetches.metrics, block_id)
            if (await sum_of(readers, block_id, MD5))[0] != etag and await self._caching.replace_if_other(block):
                scrubbed = scrubbed._replace(is_mended=True)
        except AlluxioError as error:
            log.warning("Block %d is loaded again: %s", block_id, error)
            await self._fetches.blocks.remove(block_id)
            scrubbed = Scrubbed(is_missing=True)
        reply.verifiedBytes += scrubbed.verified_bytes
        reply.mendedBlocks += scrubbed.is_mended or scrubbed.is_missing

    async def check_loaded(self, request: pb.CheckLoadedRequest, call: Call) -> pb.CheckLoadedResponse:
        reply = pb.CheckLoadedResponse(holder=self._holder_mark())
        for block_id in map(BlockId, request.blockIds):
            if self._store.committed(block_id) is not None:
                continue
            if self._renewals.catalog.path_of(block_id) is None:
                reply.unownedIds.append(block_id)
            else:
                reply.evictedCount += 1
        return reply
