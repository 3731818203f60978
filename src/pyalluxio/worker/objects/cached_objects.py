"""Finds and removes the blocks of this worker's objects, whose locations no master knows.

Void rows count like the others: their bytes take space, and are read again once the bucket has confirmed them.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from itertools import zip_longest

from pyalluxio import path as paths
from pyalluxio.errors import AlluxioError
from pyalluxio.ids import BlockId, first_block_id
from pyalluxio.ufs.stored_etag import etag_of
from pyalluxio.wire.gen import lease_pb2 as pb
from pyalluxio.wire.leases import PATH_BYTES_MAX
from pyalluxio.wire.server.handlers import Call
from pyalluxio.worker.leases.catalog import STEP_ROWS, Catalog
from pyalluxio.worker.leases.object_table import Row
from pyalluxio.worker.ufs.fetches import Fetches


class CachedObjects:
    """A part of `OwnerService`. check_holder  raises unless a request is for this worker"""

    def __init__(self, catalog: Catalog, fetches: Fetches, check_holder: Callable[[int], None]) -> None:
        self._catalog = catalog
        self._fetches = fetches
        self._check_holder = check_holder

    async def find_objects(self, request: pb.ObjectsRequest, call: Call) -> pb.CachedObjects:
        self._check_holder(request.holder)
        reply = pb.CachedObjects()
        store = self._fetches.blocks.store
        if request.top:
            rows = self._catalog.rows(top := paths.parse(request.top), request.after)
            reply.after = paths.relative(rows[-1][0], top) if len(rows) == STEP_ROWS else ""
        else:
            rows = self._named(request)
        await self._fetches.until_kept([row.block_id for _, row in rows])
        for path, row in rows:
            part = store.partial(row.block_id)
            if (block := part or store.committed(row.block_id)) is not None:
                reply.paths.append(path)
                reply.lengths.append(row.length)
                reply.modifiedMs.append(row.modified_ms)
                reply.heldBytes.append(row.length if part is None else min(part.held_bytes, row.length - 1))
                reply.blockIds.append(row.block_id)
                reply.directories.append(store.locations.index(block.location))
        for location, is_in_top_tier in self._catalog.head.places:
            reply.locations.append(location)
            reply.areInTopTier.append(is_in_top_tier)
        return reply

    def _named(self, request: pb.ObjectsRequest) -> list[tuple[str, Row]]:
        rows = []
        named = request.paths or filter(None, map(self._catalog.path_of, map(first_block_id, request.fileIds)))
        for path, etag in zip_longest(named, request.etags, fillvalue=""):
            row = self._catalog.get(path) if path.startswith("/") and len(path.encode()) <= PATH_BYTES_MAX else None
            if row is not None and (not etag or etag == etag_of(row.content_hash, is_opaque=row.is_hash_opaque)):
                rows.append((path, row))
        return rows

    async def free_objects(self, request: pb.ObjectsRequest, call: Call) -> pb.CachedObjects:
        """Their rows stay, as after an eviction."""
        reply = await self.find_objects(request, call)
        await asyncio.gather(*map(self._free, reply.paths, reply.blockIds))
        return reply

    async def _free(self, path: str, block_id: int) -> None:
        try:
            await self._fetches.blocks.remove(BlockId(block_id), 0.0)
        except AlluxioError:  # it is being read; without its row, it is removed afterwards
            if (row := self._catalog.get(path)) is not None and row.block_id == block_id:
                self._catalog.remove([(path, row)])
