"""The part of an upload that touches its bytes: it reads them, sums them, and writes them to the under storage.

That is nearly all the work of a large file, and needs nothing of the block store but open files. So it can run in a
serving process (`serving/transfers.py`), while the main one decides what is stored, and talks to the leader.
"""

from __future__ import annotations

import asyncio
from abc import abstractmethod
from collections.abc import Awaitable, Callable, Sequence
from contextlib import suppress
from typing import TYPE_CHECKING, NamedTuple

from pyalluxio.concurrency.shielding import cancel_and_wait
from pyalluxio.errors import AlluxioError
from pyalluxio.ufs import Condition, CreateOptions, Ufs, UfsWriter
from pyalluxio.ufs.attributes import of_xattr
from pyalluxio.ufs.digest import Digest, digest_of
from pyalluxio.ufs.interface import Original
from pyalluxio.ufs.objects.lost_replies import OutcomeUnknown, Repetitions
from pyalluxio.ufs.objects.object_store import ObjectUfs
from pyalluxio.ufs.objects.pacing import UNPACED, AnnouncedBody, PacedWriter
from pyalluxio.ufs.objects.passed_parts import Assembly, BucketUpload, KnownSums, PartWriter, StoredPart
from pyalluxio.worker.disk.block_io import ReadFile
from pyalluxio.worker.ufs.ufs_mounts import UfsMounts

if TYPE_CHECKING:
    from pyalluxio.client.read.server_reads import BlockPlaces, ServerReads
    from pyalluxio.wire.client.channel import ChannelOptions

READ_BYTES = 1 << 20

# Gets a number of bytes that were written, and the URI of their mount.
CountSent = Callable[[int, str], None]


class Parts(NamedTuple):
    """An open upload in a bucket: the file either is its part `new_number`, or consists of its parts `stored`."""

    upload: BucketUpload
    new_number: int = 0
    stored: Sequence[StoredPart] = ()


class Destination(NamedTuple):
    """Where a file goes.

    part_bytes    the size of its client's parts, if it has sent any
    needs_digest  its transfer computes one outside of buckets, too
    """

    mount_id: int
    path: str
    options: CreateOptions
    part_bytes: int | None = None
    parts: Parts | None = None
    original: Original | None = None
    needs_digest: bool = False


class Transfer(UfsWriter):
    """A writer that also takes blocks. Call `open` first, one method at a time, and `abort` in any case.

    position  the length of the file so far
    digest    of its content, in a bucket
    is_lost   its process has ended
    was_repeated  a request that stores it may still arrive, although a later one has ended
    """

    position = 0
    is_lost = was_repeated = False
    digest: Digest | None = None

    @abstractmethod
    async def open(self, destination: Destination) -> None:
        """Create the unpublished file."""

    def use_sums(self, sums: KnownSums) -> None:
        """Spare a part the computation of these. Only the process that writes its bytes learns them."""

    async def credit(self, body: AnnouncedBody) -> int:
        """See `PacedWriter.credit`. Only the process that writes the bytes grants any."""
        return UNPACED

    @abstractmethod
    async def append_file(self, file: ReadFile, block_id: int, begin: int, end: int) -> None:
        """Append a range of a block of this worker. Raises as `ReadFile.read`."""

    @abstractmethod
    async def append_foreign(self, block: BlockPlaces) -> None:
        """Append a block that is elsewhere."""

    @abstractmethod
    async def rewind(self) -> None:
        """After `copy_start`, expect the copied bytes once more: they are not sent, but the digest covers them."""


class LocalTransfer(Transfer):
    """A transfer in this process."""

    _writer: UfsWriter
    _ufs: Ufs
    _path: str

    def __init__(
        self,
        mounts: UfsMounts,
        peer_options: Callable[[], ChannelOptions],
        count_sent: CountSent,
        on_parts: Callable[[str], None] | None = None,
    ) -> None:
        """on_parts  see `UfsWriter.watch_parts`"""
        self._on_parts = on_parts
        self._mounts = mounts
        self._peer_options = peer_options
        self._count_sent = count_sent
        self._peers: ServerReads | None = None
        self._uri = ""
        self._is_open = False
        self._copied_bytes = 0

    async def open(self, destination: Destination) -> None:
        mount = await self._mounts.get(destination.mount_id)
        self._writer = await _writer_for(mount.ufs, destination)
        self._ufs, self._uri, self._is_open = mount.ufs, mount.uri, True
        self._path = destination.path
        self.digest = Digest() if mount.ufs.is_object_store or destination.needs_digest else None
        if self._on_parts is not None:
            self._writer.watch_parts(self._on_parts)
        if destination.original is not None:
            self._writer.use_original(destination.original)
        if destination.part_bytes is not None:
            self._writer.use_parts(destination.part_bytes)
        if destination.parts is not None:
            self.digest = Digest.of_all(part.digest for part in destination.parts.stored)
            self.position = self.digest.end

    def use_sums(self, sums: KnownSums) -> None:
        if isinstance(self._writer, PartWriter):
            self._writer.sums = sums

    async def credit(self, body: AnnouncedBody) -> int:
        return await self._writer.credit(body) if isinstance(self._writer, PacedWriter) else UNPACED

    async def write(self, data: bytes | memoryview) -> None:
        if self.digest is not None:
            await self.digest.write(data)
        if sent := memoryview(data)[max(0, self._copied_bytes - self.position) :]:
            await self._writer.write(sent)
            self._count_sent(len(sent), self._uri)
        self.position += len(data)

    async def append_file(self, file: ReadFile, block_id: int, begin: int, end: int) -> None:
        def read(offset: int) -> asyncio.Task[bytes] | None:
            return asyncio.create_task(file.read(offset, min(READ_BYTES, end - offset))) if offset < end else None

        reading = read(begin)
        try:
            while reading is not None:
                data = await reading
                reading = read(begin := begin + len(data))
                await asyncio.sleep(0)  # so that the disk reads the next piece while this one is summed
                await self.write(data)
        finally:
            await cancel_and_wait(reading)  # the caller closes the file

    async def append_foreign(self, block: BlockPlaces) -> None:
        from pyalluxio.client.read.server_reads import ServerReads  # late: most serving processes never need a client

        self._peers = self._peers or ServerReads(self._peer_options())
        await self._peers.copy(block, self._ufs, self)

    async def copy_start(self, length_bytes: int, content_hash: str, path: str) -> int:
        self.position = self._copied_bytes = await self._writer.copy_start(length_bytes, content_hash, path)
        self.digest = self.digest and Digest(start=self.position)
        return self.position

    async def rewind(self) -> None:
        self.position, self.digest = 0, self.digest and Digest()

    async def expected_hash(self) -> str | None:
        return await self._writer.expected_hash()

    async def close(self, *, condition: Condition | None = None) -> str | None:
        return await self._closed(self._writer.close(condition=condition), condition)

    async def close_fenced(self, fence: Condition | None) -> str | None:
        return await self._closed(self._writer.close_fenced(fence), fence)

    async def _closed(self, closing: Awaitable[str | None], condition: Condition | None) -> str | None:
        repetitions = Repetitions()
        try:
            with repetitions.noting():
                content_hash = await closing
        except OutcomeUnknown:
            if own_hash := await self._hash_if_stored(condition):
                return own_hash  # `abort` still has to free what the writer holds
            raise
        finally:
            self.was_repeated |= repetitions.has_any
        self._is_open = False
        return content_hash

    async def _hash_if_stored(self, condition: Condition | None) -> str | None:
        """Return the content hash of a new object with this file's bytes. It is read, since its hash may be opaque."""
        with suppress(AlluxioError):  # the outcome then stays unknown
            found = await self._ufs.status(self._path)
            if self.digest is not None and found is not None and found.length_bytes == self.position:
                digest, content_hash = await digest_of(self._ufs, self._path, self.digest.start)
                if digest == str(self.digest) and Condition(content_hash) != condition:
                    return content_hash
        return None

    async def abort(self) -> None:
        was_open, self._is_open, peers, self._peers = self._is_open, False, self._peers, None
        try:
            if was_open:
                await self._writer.abort()
        finally:
            if peers is not None:
                await peers.close()


async def _writer_for(ufs: Ufs, destination: Destination) -> UfsWriter:
    if (parts := destination.parts) is None:
        return await ufs.create(destination.path, destination.options)
    assert isinstance(ufs, ObjectUfs), "the leader begins uploads only in buckets"
    if parts.stored:
        return Assembly(await ufs.passed_parts(), parts.upload, parts.stored, of_xattr(destination.options.xattr))
    return PartWriter(await ufs.passed_parts(), parts.upload, parts.new_number)
