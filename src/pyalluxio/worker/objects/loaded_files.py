"""The answer for a file that has an inode but no lease, from the status that the leader has sent for its reader.

If that status is too old, or lacks the attributes of its object, the GET for the bytes also takes the place of a HEAD.
"""

from __future__ import annotations

import time

from pyalluxio.errors import AlluxioError
from pyalluxio.ids import BlockId
from pyalluxio.ufs import fingerprint
from pyalluxio.ufs.attributes import dated
from pyalluxio.ufs.objects.objects import Stored
from pyalluxio.wire.auth.sasl import Identity
from pyalluxio.wire.blocks.read_frames import WITH_ATTRIBUTES
from pyalluxio.wire.gen import lease_pb2 as pb
from pyalluxio.wire.gen.file_system_master_pb2 import FileInfo
from pyalluxio.worker.leases.table import LeaseTable
from pyalluxio.worker.leases.table_writer import leased_of
from pyalluxio.worker.objects.contents import Contents
from pyalluxio.worker.objects.wishes import Answer, Get, Getter, Version, Wish
from pyalluxio.worker.ufs.fetches import Fetches
from pyalluxio.worker.ufs.stored_ranges import StoredBlock
from pyalluxio.worker.ufs.ufs_mounts import UfsMounts


class LoadedFiles:
    """Each method returns None if the reader has to ask the leader."""

    def __init__(self, table: LeaseTable, contents: Contents, fetches: Fetches, mounts: UfsMounts) -> None:
        self._table = table
        self._contents = contents
        self._fetches = fetches
        self._mounts = mounts

    async def answer(self, identity: Identity, opening: pb.Opening, wish: Wish, get: Getter) -> Answer | None:
        """Raises what `ends_with` accepts."""
        status = opening.status
        content = None
        if not status.info:
            return None
        info = FileInfo.FromString(status.info)
        if opening.isUnconfirmed and not (content := await self._confirm(identity, status, info, wish, get)):
            return None
        file = self._table.for_caller(leased_of(status, info, 0.0, 0), identity)
        if not opening.isOwner:
            self._table.note_miss(info.path.encode())
            return Answer(file, marks=0)
        return Answer(file, True, b"" if content else await self._contents.read(file, wish), bool(content), marks=0)

    async def _confirm(
        self, identity: Identity, status: pb.Status, info: FileInfo, wish: Wish, get: Getter
    ) -> bytes | None:
        """Fetch a file, and return its content if the status is still right. That gets the attributes."""
        block = StoredBlock(BlockId(info.blockIds[0]), info.mountId, info.ufsPath, 0, info.length)
        uri = (await self._mounts.get(info.mountId)).uri
        known = fingerprint.parse(info.ufsFingerprint)
        if known is None or info.length > wish.fetched_bytes_max or self._contents.are_here(block.block_id):
            return None
        request = Get(info.mountId, info.ufsPath, info.length, bool(wish.flags & WITH_ATTRIBUTES))
        asked_s = time.monotonic()
        try:
            with self._fetches.loading(block.block_id, is_patient=True):
                async with self._mounts.reading(info.mountId):
                    version = await get(request)
        except AlluxioError as error:
            if wish.ends_with(error):
                raise
            return None
        if version is None:
            return None
        is_same = (fingerprint.written_hash(version.content_hash), version.length) == (known.content_hash, info.length)
        is_same &= version.modified_ms <= status.sameUptoMs
        if content := self._contents.arrived(block, uri, version, identity.user, is_wanted=is_same):
            if status.lacksAttributes and version.xattr is not None:
                self._describe(status, info, version, asked_s)
            await self._contents.use(block, content, wish, identity.user)
        return content

    def _describe(self, status: pb.Status, info: FileInfo, version: Version, asked_s: float) -> None:
        xattr = version.xattr or {}
        for name in xattr:
            info.xattr.pop(name, None)
        info.xattr.update(dated(xattr, version.modified_ms, int(time.time() * 1000)))
        status.info = info.SerializeToString()
        if (reports := self._fetches.ufs_blocks.attributes) is not None and reports.wants(info.fileId):
            found = Stored("", version.length, version.modified_ms, version.content_hash)
            reports.add(info.fileId, info.mountId, info.ufsPath, found, xattr, asked_s)
