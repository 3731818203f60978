"""The bytes of a lookup: they are counted, admitted and cached as those of a read by block would be."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial

from pyalluxio.errors import AlluxioError
from pyalluxio.ids import BlockId, file_id_of_block
from pyalluxio.ufs import fingerprint
from pyalluxio.wire.blocks.frames import data_and_checksum
from pyalluxio.wire.blocks.read_frames import IS_AHEAD, NO_CACHE
from pyalluxio.wire.blocks.small_blocks import SMALL_BLOCK_BYTES_MAX
from pyalluxio.wire.gen.block_worker_pb2 import ReadRequest
from pyalluxio.wire.gen.file_system_master_pb2 import FileInfo
from pyalluxio.worker import metrics as counters
from pyalluxio.worker.leases.object_table import Form, Row
from pyalluxio.worker.leases.table import Leased
from pyalluxio.worker.objects.wishes import Get, Version, Wish
from pyalluxio.worker.rpc.read_stream import ReadStreams
from pyalluxio.worker.ufs.late_objects import LateObject
from pyalluxio.worker.ufs.stored_ranges import StoredBlock


class Contents:
    """The caller has checked the reader's permission."""

    def __init__(self, reads: ReadStreams) -> None:
        self._reads = reads
        self._fetches = reads.fetches
        self._store = reads.fetches.blocks.store

    def are_here(self, block_id: BlockId) -> bool:
        """Return whether some of a block is cached, or is being fetched."""
        return block_id in self._fetches.running or self._store.has_blocks_of(file_id_of_block(block_id))

    def are_needed(self, block_id: BlockId, wish: Wish) -> bool:
        """Return whether a lookup has to fetch a block. One that is ahead may have been overtaken by its reader."""
        return not (self.are_here(block_id) or (wish.flags & IS_AHEAD and self._reads.ahead.is_late(block_id)))

    def directory_of(self, block_id: BlockId) -> int | None:
        block = self._store.committed(block_id)
        return None if block is None else self._store.locations.index(block.location)

    def arrived(self, block: StoredBlock, mount_uri: str, version: Version, user: str, *, is_wanted: bool) -> bytes:
        """Count a GET; return the content if it is whole and wanted. Otherwise it waits for a read by block."""
        metrics = self._fetches.metrics
        content = version.content
        count = partial(metrics.count_fetch, block.block_id, mount_uri=mount_uri, user=user)
        if is_wanted and len(content) == version.length:
            metrics.add(counters.BLOCKS_READ_UFS)
            count(version.length)
            return content
        if content:
            self._fetches.ufs_blocks.late.add((block.mount_id, block.ufs_path), _late(version), count)
        return b""

    def expect_late(self, request: Get) -> Callable[[Version | None], None]:
        """Return what takes the result of a GET that no row will have, so that the readers of its block share it.

        After None they send their own request, and report the error of that.
        """
        keep = self._fetches.ufs_blocks.late.expect((request.mount_id, request.ufs_path))
        return lambda version: keep(_late(version) if version and version.content_hash else LateObject())

    async def use(self, block: StoredBlock, content: bytes, wish: Wish, user: str) -> None:
        """Count what a reader gets of fetched content. Content that it does not read as a whole waits for it."""
        fetches = self._fetches
        part = wish.part_of(len(content))
        may_cache = not wish.flags & NO_CACHE
        held = fetches.hold(block, content)
        if len(part) == len(content):
            self._reads.ahead.note_read(block.block_id)
        if part:
            fetches.blocks.count_hits()
            fetches.metrics.count_read(block.block_id, len(content), part.start, 0, len(part))
            self._store.note_read(
                block.block_id,
                len(content),
                part.start,
                part.stop,
                may_cache=may_cache,
                user=user,
                ufs_path=block.ufs_path,
            )
            if (fetch := held or fetches.in_memory(block)) is not None:
                await (await fetch.read(part.start, part.stop, may_cache=may_cache)).close()
        if held is not None:
            held.leave()

    async def read(self, file: Leased, wish: Wish) -> bytes:
        """Return all of a small file if a reader wants that, by the fetch that all readers of its block share.

        Raises:   an error that `ends_with` accepts. The read of the open file reports any other.
        """
        if file.length > SMALL_BLOCK_BYTES_MAX or len(wish.part_of(file.length)) != file.length:
            return b""
        info = FileInfo.FromString(file.status)
        request = ReadRequest(block_id=file.block_ids[0], length=file.length)
        options = request.open_ufs_block_options
        version = fingerprint.parse(info.ufsFingerprint)
        options.mountId = file.mount_id
        options.ufs_path = info.ufsPath
        options.block_size = file.length
        options.no_cache = bool(wish.flags & NO_CACHE)
        options.contentHash = (version and version.content_hash) or ""
        request.wantsChunkChecksums = True  # so that it is not passed on
        try:
            async with self._reads.opened(request) as source:
                data = data_and_checksum(await source.response(file.length, is_summed=False))[0]
        except AlluxioError as error:
            if wish.ends_with(error):
                raise
            return b""
        return bytes(data) if len(data) == file.length else b""


def block_of(path: str, row: Row, form: Form) -> StoredBlock:
    return StoredBlock(row.block_id, form.mount_id, form.ufs_path(path), 0, row.length)


def _late(version: Version) -> LateObject:
    return LateObject(version.content, version.content_hash, version.length, version.is_hash_opaque, version.checksums)
