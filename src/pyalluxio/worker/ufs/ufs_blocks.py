"""Blocks read from the under storage: all bytes are from the version of the file that the master knows.

The file is compared when it is opened, each piece is checked for a change in place, and a copy is kept only if the file
still has its path. A difference ends the read with OUT_OF_RANGE, upon which clients ask the master again.
"""

from __future__ import annotations

import math
from collections.abc import Awaitable, Callable
from functools import partial
from types import TracebackType
from typing import TypeVar

from pyalluxio.client.read.overflowed import open_verified
from pyalluxio.errors import BlockDoesNotExist, UfsFileChanged, UfsFileDoesNotExist
from pyalluxio.ids import BlockId, InodeId, file_id_of_block, sequence_number
from pyalluxio.ufs import Ufs, UfsReader
from pyalluxio.ufs.attributes import as_xattr
from pyalluxio.ufs.fingerprint import written_hash
from pyalluxio.ufs.interface import UfsChecksums
from pyalluxio.ufs.objects.object_store import ObjectUfs
from pyalluxio.ufs.objects.objects import Stored
from pyalluxio.wire.blocks.checksums import Checksums
from pyalluxio.worker.disk.block_io import ReadFile
from pyalluxio.worker.ufs.budget import Budget
from pyalluxio.worker.ufs.fetched_attributes import FetchedAttributes
from pyalluxio.worker.ufs.known_files import Checked, KnownFiles
from pyalluxio.worker.ufs.late_objects import LateObjects, ObjectPlace
from pyalluxio.worker.ufs.range_copy import (
    HOSTED_BYTES_MIN,
    HostedReader,
    OpenHosted,
    RangeCopy,
    StoredRange,
    too_short,
)
from pyalluxio.worker.ufs.ufs_mounts import UfsMounts, waiting_for

_T = TypeVar("_T")

# Returns a reader of the worker's own copy of an object; None unless there is one that passes the check of its version.
# It takes the block that is wanted, the URI of the mount, the path in the storage, an offset, and that check.
OpenCopy = Callable[[BlockId, str, str, int, Callable[[UfsReader], Awaitable[bool]]], Awaitable[UfsReader | None]]


class UfsBlocks:
    """Opens blocks that are in the under storage."""

    def __init__(
        self,
        mounts: UfsMounts,
        files: KnownFiles,
        attributes: FetchedAttributes | None = None,
        open_hosted: OpenHosted | None = None,
        open_copy: OpenCopy | None = None,
    ) -> None:
        self.budget = Budget()
        self.late = LateObjects(self.budget)
        self._open_hosted = open_hosted
        self._open_copy = open_copy
        self.attributes = attributes
        self._mounts = mounts
        self._files = files

    async def open_mount(self, mount_id: int) -> bool:
        """Get a mount from the master unless it is open; return whether that was needed. Raises as `UfsMounts.get`."""
        if is_new := not self._mounts.is_open(mount_id):
            await self._mounts.get(mount_id)
        return is_new

    async def is_bucket(self, mount_id: int) -> bool:
        """Return whether a mount is an object store, which limits the speed of each connection."""
        return (await self._mounts.get(mount_id)).ufs.is_object_store

    async def status(self, mount_id: int, ufs_path: str) -> Stored | None:
        """Return the object at a path, by one HEAD."""
        mount = await self._mounts.get(mount_id)
        if not isinstance(mount.ufs, ObjectUfs):
            return None
        async with self._mounts.reading(mount_id):
            return await mount.ufs.object_at(mount.path_below(ufs_path))

    async def checksums(self, mount_id: int, ufs_path: str, version: tuple[int, str | None]) -> UfsChecksums | None:
        """Return `Ufs.checksums` of the version with this length and hash; by a HEAD, unless a reply has shown them."""
        mount = await self._mounts.get(mount_id)
        found = self.late.checksums.get((mount_id, path := mount.path_below(ufs_path)))
        if found is None or (found.length_bytes, found.content_hash) != version:
            async with self._mounts.reading(mount_id):
                found = await mount.ufs.checksums(path)
        return found if found is not None and (found.length_bytes, found.content_hash) == version else None

    async def open(
        self,
        block_id: BlockId,
        mount_id: int,
        ufs_path: str,
        offset_in_file: int,
        length: int,
        content_hash: str = "",
        *,
        describes: bool = False,
        may_host: bool = False,
        is_whole_block: bool = False,
    ) -> UfsBlockReader:
        """Open `length` bytes of the file that a block belongs to.

        ufs_path      the client's path; empty for a block that is stored there separately, for lack of space in workers
        content_hash  from the master's status, if the client has passed it on: the master is then asked only for
                      another version
        describes     the bytes are for the cache, so the attributes of an object are reported to the master
        may_host      a serving process may open it: the caller can do with `copy`
        is_whole_block  a small object is then requested with its checksum

        Raises:   BlockDoesNotExist: there is no such file.  UfsFileChanged: the master knows another version.
        """
        mount = await self._mounts.get(mount_id)
        path = mount.path_below(ufs_path) if ufs_path else mount.block_path(block_id)
        opened_at_s, file_id, reports = self._files.clock(), file_id_of_block(block_id), self.attributes
        if ufs_path and mount.ufs.is_object_store and not content_hash:
            self._files.ask_ahead(file_id, path)
        if ufs_path and self._open_copy is not None:
            is_version = partial(self._files.is_version_of, file_id, path)
            copy = await self._open_copy(block_id, mount.uri, path, offset_in_file, is_version)
            if copy is not None and offset_in_file + length <= copy.file_bytes:
                return UfsBlockReader(self._files, None, copy, path, mount_id, mount.uri, opened_at_s)
        try:
            async with self._mounts.reading(mount_id):
                described = None
                if ufs_path:
                    source = await self._open_late(mount.ufs, file_id, (mount_id, path), offset_in_file, length)
                else:
                    source = await open_verified(mount.ufs, path, offset_in_file, length)
                if source is None:
                    describes = bool(describes and ufs_path and reports and reports.wants(file_id))
                    is_first_block = is_whole_block and not offset_in_file
                    wanted = StoredRange(mount_id, path, offset_in_file, length, describes, is_first_block)
                    host = self._open_hosted if may_host and length >= HOSTED_BYTES_MIN else None
                    source, described = (await host(wanted) if host else None) or await wanted.open(mount.ufs)
            if described is not None and described.checksums is not None and source.is_unchecked:
                self.late.checksums[mount_id, path] = described.checksums
            if described is not None and described.attributes is not None and reports:
                reports.add(file_id, mount_id, path, described.found, as_xattr(described.attributes), opened_at_s)
        except UfsFileDoesNotExist as error:
            if ufs_path:
                # Otherwise it would always fail: a file whose metadata the master has is not checked elsewhere.
                await self._files.look_for_missing(file_id, path)
            elif (stored := await self._files.stored(file_id)) is not None:
                # The client opened the file before it was persisted, after which the separate block was deleted.
                begin = sequence_number(block_id) * stored.stored_block_bytes
                return await self.open(block_id, mount_id, stored.ufs_path, begin + offset_in_file, length)
            raise BlockDoesNotExist(
                f"Block {block_id} is neither on this worker nor in the under storage: {error}"
            ) from error
        try:
            is_certain = not ufs_path or (source.content_hash and written_hash(source.content_hash) == content_hash)
            checked = None if is_certain else await self._files.check(file_id, path, source)
            reader = UfsBlockReader(self._files, checked, source, path, mount_id, mount.uri, opened_at_s)
            if source.file_bytes < offset_in_file + length:
                raise too_short(path, f"{source.file_bytes} bytes, and {length} at {offset_in_file} are wanted")
        except BaseException:
            await source.close()
            raise
        return reader

    async def _open_late(
        self, ufs: Ufs, file_id: InodeId, place: ObjectPlace, offset: int, length: int
    ) -> UfsReader | None:
        source = await self.late.open(ufs, place, offset, length) if isinstance(ufs, ObjectUfs) else None
        return source if source is not None and await self._files.is_version_of(file_id, place[1], source) else None


class UfsBlockReader:
    """A position in a block that is in the under storage. Close it."""

    def __init__(
        self,
        files: KnownFiles,
        checked: Checked | None,
        source: UfsReader,
        path: str,
        mount_id: int,
        mount_uri: str,
        opened_at_s: float,
    ) -> None:
        self._mount_id = mount_id
        self.mount_uri = mount_uri
        self.version = (source.file_bytes, source.content_hash)
        self._files = files
        self._checked = checked
        self._source = source
        self._copy = source if isinstance(source, HostedReader) else RangeCopy(source, path)
        self._path = path
        self._opened_at_s = opened_at_s

    @property
    def md5(self) -> str:
        """See `UfsReader.md5`."""
        return self._source.md5

    @property
    def is_unchecked(self) -> bool:
        """See `UfsReader`."""
        return self._source.is_unchecked

    @property
    def is_hosted(self) -> bool:
        """Whether a serving process has it open, so that it has only `copy`."""
        return isinstance(self._source, HostedReader)

    @property
    def has_write_failed(self) -> bool:
        """See `RangeCopy.has_write_failed`."""
        return self._copy.has_write_failed

    def distrust_md5(self) -> None:
        self._source.distrust_md5()

    async def read(self, length: int) -> bytes:
        """Return exactly the next `length` bytes.

        Raises:   UfsFileChanged: the file was changed meanwhile, which was reported to the master.
        """
        return await self._reporting_change(self._read(length))

    async def copy(self, file: ReadFile, position: int, length: int, within_s: float = math.inf) -> Checksums:
        """Write the next bytes to a file, see `RangeCopy.copy`; raises as `read`."""
        return await self._reporting_change(self._copy.copy(file, position, length, within_s))

    async def _read(self, length: int) -> bytes:
        if len(data := await self._source.read(length)) < length:
            raise too_short(self._path)
        return data

    async def _reporting_change(self, reading: Awaitable[_T]) -> _T:
        try:
            with waiting_for(self._mount_id):
                return await reading
        except UfsFileChanged:
            if self._checked is not None:
                await self._files.report(self._checked)
            raise

    async def confirm(self) -> None:
        """Check that the data may be kept as a copy of the block. Raises UfsFileChanged: it may not."""
        if self._checked is not None:
            await self._files.confirm(self._checked, self._opened_at_s)

    async def close(self) -> None:
        await self._source.close()

    async def __aenter__(self) -> UfsBlockReader:
        return self

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        await self.close()
