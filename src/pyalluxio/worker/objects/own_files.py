"""Answers for this worker's objects where its other parts would ask the leader about the id of a file or block."""

from __future__ import annotations

import asyncio
import logging
import time
from collections.abc import Sequence

import lmdb

from pyalluxio.errors import AlluxioError, BlockDoesNotExist
from pyalluxio.ids import BlockId, first_block_id
from pyalluxio.schemes import is_bucket
from pyalluxio.ufs.attributes import dated
from pyalluxio.ufs.fingerprint import written_hash
from pyalluxio.ufs.objects.objects import Stored
from pyalluxio.wire.gen.file_system_master_pb2 import FileInfo
from pyalluxio.worker.leases.catalog import Catalog
from pyalluxio.worker.leases.object_table import Row
from pyalluxio.worker.masters.block_lengths import ASKED_TOGETHER, lengths_of, many_lengths_of
from pyalluxio.worker.masters.master_link import MasterLink
from pyalluxio.worker.objects.versions import ROUNDING_MS
from pyalluxio.worker.ufs.known_files import KnownFile

log = logging.getLogger(__name__)

POLL_S = 1.0
REST = 10  # after each call, as a multiple of its time: all workers may have crashed together


class OwnFiles:
    """A `FileMaster`, and more, that asks the leader only about files with inodes. `run` it while the worker serves."""

    def __init__(self, catalog: Catalog, master: MasterLink) -> None:
        self._catalog = catalog
        self._master = master

    def path_of(self, file_id: int) -> str | None:
        """Return None unless this worker owns the file. The id of its block does as well."""
        return self._catalog.path_of(first_block_id(file_id))

    def _find(self, file_id: int) -> tuple[str, Row] | None:
        path = self.path_of(file_id)
        return None if path is None or (row := self._catalog.get(path)) is None else (path, row)

    async def known_file(self, file_id: int) -> KnownFile:
        if (owned := self._find(file_id)) is None:
            return await self._master.known_file(file_id)
        path, row = owned
        form = self._catalog.form_of(row)
        return KnownFile(path, form.ufs_path(path), row.length, written_hash(row.content_hash), form.block_size)

    async def file_path(self, file_id: int) -> str:
        return self.path_of(file_id) or await self._master.file_path(file_id)

    async def file_info(self, file_id: int) -> FileInfo:
        if (owned := self._find(file_id)) is None:
            info: FileInfo = await self._master.file_info(file_id)
            return info
        return FileInfo.FromString(self._catalog.form_of(owned[1]).status(*owned, None))

    async def request_hand_over(self, ufs_path: str) -> bool:
        return bool(self._catalog.state.holder) and is_bucket(ufs_path) and await self._master.is_loaded(ufs_path)

    async def resync(self, path: str) -> None:
        await self._master.resync(path)

    async def length(self, block_id: BlockId) -> int | None:
        """An `AskLength`."""
        return owned[1].length if (owned := self._find(block_id)) else await lengths_of(self._master)(block_id)

    async def lengths(self, block_ids: Sequence[BlockId]) -> Sequence[int]:
        """An `AskLengths`."""
        lengths = {each: owned[1].length for each in block_ids if (owned := self._find(each))}
        if others := [each for each in block_ids if each not in lengths]:
            if len(answered := await many_lengths_of(self._master)(others)) != len(others):
                return ()
            lengths.update(zip(others, answered, strict=True))
        return [lengths[each] for each in block_ids]

    def keep_attributes(self, file_id: int, found: Stored, xattr: dict[str, bytes], age_s: float) -> bool:
        """Add the attributes that a fetch by block has seen to its row; return False if they are for the leader."""
        if (owned := self._find(file_id)) is None:
            return False
        (path, row) = owned
        catalog = self._catalog
        modified_ms = found.last_modified_ms or 0
        is_same = found.content_hash == row.content_hash and abs(modified_ms - row.modified_ms) <= ROUNDING_MS
        if is_same and row.xattr is None and not catalog.is_void(path, row):
            row.xattr = dated(xattr, modified_ms, int((time.time() - age_s) * 1000))
            try:
                catalog.put(path, row, catalog.form_of(row))
            except lmdb.Error as error:
                log.debug("The attributes of %s are not kept: %s", path, error)
        return True

    async def require_inode(self, block_id: BlockId) -> None:
        """Have an owned object handed over, since only the leader can keep track of replicas.

        Raises:   the error of the leader.  BlockDoesNotExist: it has not taken the object.
        """
        if (path := self.path_of(block_id)) is not None and block_id not in await self._master.blocks_at(path):
            raise BlockDoesNotExist(f"Block {block_id} is not the one that the leader has for {path}. Open it again.")

    async def run(self) -> None:
        """Give up the saved rows that were handed over after they were saved, until cancelled.

        Their blocks would never be reported. So the leader is asked which of the ids it knows, a thousand at a time.
        """
        catalog = self._catalog
        after = 0
        while True:
            began_s = time.monotonic()
            pause_s = POLL_S
            if catalog.state.may_have_inodes:
                try:
                    after = await self._release_known(after)
                    pause_s = REST * min(POLL_S, time.monotonic() - began_s)
                except (AlluxioError, lmdb.Error) as error:
                    log.debug("The ids of the saved objects are compared later: %s", error)
            await asyncio.sleep(pause_s)

    async def _release_known(self, after: int) -> int:
        """Compare the next ids, and return the last of them."""
        if not (block_ids := self._catalog.ids_after(after, ASKED_TOGETHER)):
            self._catalog.state.may_have_inodes = False
            return 0
        lengths = await many_lengths_of(self._master)(block_ids)
        known = (each for each, length in zip(block_ids, lengths, strict=False) if length >= 0)
        self._catalog.release(list(filter(None, map(self._find, known))))
        return block_ids[-1]
