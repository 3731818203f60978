"""Finds this worker's copy of an object by storage, key and version, whatever id a read has.

An object gets an inode with another id if its worker could not be asked, as during a pause or a restart. A read of that
inode's block names the object. It takes the bytes from the copy, so it needs no request, and works in an outage.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Callable
from contextlib import closing, suppress

import lmdb

from pyalluxio.errors import AlluxioError
from pyalluxio.ids import BlockId
from pyalluxio.ufs import UfsReader
from pyalluxio.worker.disk.local_blocks import LocalBlocks
from pyalluxio.worker.leases.catalog import Catalog
from pyalluxio.worker.ufs.late_objects import LateObject, MemoryReader

log = logging.getLogger(__name__)

CACHED_WITHIN_S = 2.0


class Copies:
    """Those of one worker."""

    def __init__(self, catalog: Catalog, blocks: LocalBlocks) -> None:
        self._catalog = catalog
        self._blocks = blocks

    async def open(
        self,
        block_id: BlockId,
        mount_uri: str,
        ufs_path: str,
        offset: int,
        is_version: Callable[[UfsReader], Awaitable[bool]],
    ) -> UfsReader | None:
        """An `OpenCopy`."""
        if (found := self._catalog.find_object(mount_uri, ufs_path)) is None:
            return None
        path, row = found
        if row.block_id == block_id or self._blocks.store.committed(row.block_id) is None:
            return None
        try:
            if (reader := await self._blocks.open_reader(row.block_id, row.length)) is None:
                return None
            with closing(reader):
                content = await reader.read(0, row.length)
        except AlluxioError as error:
            log.warning("The copy of %s cannot be read, so its bucket is asked: %s", path, error)
            return None
        source = MemoryReader(LateObject(content, row.content_hash), offset)
        if not await is_version(source):
            return None
        asyncio.get_running_loop().call_later(CACHED_WITHIN_S, self._drop, row.block_id, block_id)
        return source

    def _drop(self, copy_id: BlockId, block_id: BlockId) -> None:
        """Remove a copy if its bytes are cached under the new id by now."""
        path = self._catalog.path_of(copy_id)
        if path and self._blocks.store.committed(block_id) and (row := self._catalog.get(path)):
            with suppress(lmdb.Error):
                self._catalog.remove([(path, row)], keeps_blocks=True)
                self._catalog.unwanted.append(copy_id)
