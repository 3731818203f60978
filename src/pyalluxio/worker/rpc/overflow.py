"""A block that is written to the under storage because the cache has no space for it.

It belongs to a file that is going to be persisted, and is stored in a folder of that file's mount. Readers find it
there through any worker. The master reads it when it persists the file, and then deletes it.

Its name there is only its id, which other clusters before the same storage give out, too. So it never replaces a block.
The leader journals it before it is stored, and its checksums go into a file beside it (`client/read/overflowed.py`).
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable

from pyalluxio.errors import AlreadyExists, InvalidArgument, NotFound, OutOfSpace
from pyalluxio.ids import BlockId
from pyalluxio.ufs import ABSENT, CreateOptions
from pyalluxio.ufs.digest import Digest, digest_of
from pyalluxio.ufs.reserved_paths import CHECKSUMS_SUFFIX
from pyalluxio.wire.blocks.checksums import Checksums
from pyalluxio.worker.ufs.ufs_mounts import Mount
from pyalluxio.worker.uploads.transfer import Destination
from pyalluxio.worker.uploads.upload import Upload, Uploader

CommitInUfs = Callable[[BlockId, int], Awaitable[None]]
# Gets the path, length and digest of an object; see `Publisher.announce_overflowed`.
Announce = Callable[[str, int, Digest], Awaitable[bool]]


def share_exceeded(block_id: BlockId) -> OutOfSpace:
    """Return the refusal of a block for which `BlockStore.displaces_too_much` holds."""
    return OutOfSpace(f"Block {block_id} may not evict others, because its file has half of this worker's cache.")


class OverflowedBlock:
    """The target of one stream."""

    def __init__(
        self,
        uploader: Uploader,
        mount_id: int,
        mount: Mount,
        block_id: BlockId,
        full_bytes: int | None,
        commit: CommitInUfs,
        announce: Announce | None,
    ) -> None:
        """full_bytes  the block size of its file, if that is known"""
        self._options = CreateOptions(mode=0o600) if uploader.readers.blocks.files.is_private else CreateOptions()
        self._uploader = uploader
        self._mount_id = mount_id
        self._mount = mount
        self._block_id = block_id
        self._path = mount.block_path(block_id)
        self._full_bytes = full_bytes
        self._commit = commit
        self._upload: Upload | None = None
        self._is_committed = False
        self._announce = announce
        self._checksums = Checksums()
        self.position = 0

    async def open(self) -> None:
        destination = Destination(self._mount_id, self._path, self._options, needs_digest=True)
        self._upload = await self._uploader.open(destination, self._uploader.local_transfer())

    async def write(self, data: bytes | memoryview) -> None:
        if self._upload is None:
            raise InvalidArgument(f"Block {self._block_id} is full: its file has blocks of {self.position} bytes.")
        await self._upload.transfer.write(data)
        self._checksums.append(data)
        self.position += len(data)
        # Clients end the streams of all blocks when they close the file. Each upload would keep its memory until then.
        if self.position == self._full_bytes:
            await self.commit()

    async def commit(self) -> None:
        """Store the block and report it to the master, unless that is done."""
        if self._is_committed:
            return
        assert self._upload is not None, "a stream ends with its first error"
        digest = self._upload.transfer.digest
        assert digest is not None, "its destination asks for one"
        is_journaled = await self._announced(self._path, self.position, digest)
        try:
            await self._upload.transfer.close(condition=ABSENT)
        except AlreadyExists:
            if not await self._is_stored(digest):
                raise OutOfSpace(
                    f"The cache has no space for block {self._block_id}, and {self._path} is a block of another "
                    "cluster that uses the same under storage. Write the file again."
                ) from None
        await self.discard()  # frees the buffers of an upload that has found its bytes stored
        if is_journaled:  # other masters would never delete the checksums
            await self._store_checksums()
        try:
            await self._commit(self._block_id, self.position)
        except NotFound:
            # Its file was deleted, and only the master deletes blocks of files that it knows.
            await self._mount.ufs.delete_file(self._path)
            raise
        self._is_committed = True

    async def _announced(self, path: str, length_bytes: int, digest: Digest) -> bool:
        return self._announce is not None and await self._announce(path, length_bytes, digest)

    async def _store_checksums(self) -> None:
        path, record, digest = self._path + CHECKSUMS_SUFFIX, self._checksums.record(), Digest()
        await digest.write(record)
        await self._announced(path, len(record), digest)
        await self._mount.ufs.write(path, record, self._options)

    async def _is_stored(self, digest: Digest) -> bool:
        """Return whether the path has these bytes, from a repeated call or from the worker of another copy."""
        try:
            return (await digest_of(self._mount.ufs, self._path))[0] == str(digest)
        except NotFound:
            return False

    async def discard(self) -> None:
        """Drop the block, unless it is stored."""
        if self._upload is not None:
            upload, self._upload = self._upload, None
            await upload.discard()
