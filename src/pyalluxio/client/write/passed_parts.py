"""The plans of a multipart upload whose parts are its bucket's parts.

    BeginParts     the leader begins an upload in the bucket, and records it at the upload's folder
    WriteBlock     a worker passes one part on, and returns a receipt. The stream may carry the part's blocks along
    StoreBlocks    a worker completes the upload from the receipts, as an ordinary publication

A part has a file, which keeps its receipt. The blocks of that file are only a copy, and may never be written. Those
that are still cached at the end become the blocks of the object.

That file is only reserved while the part is sent, so a part takes one commit. If the reservation is lost, as in a
fail-over, the part is not sent again: a new file without blocks keeps its receipt.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Sequence
from typing import TYPE_CHECKING, Any, NamedTuple

from pyalluxio.client.write import block_links
from pyalluxio.client.write.block_writer import RemoteWriter, Space, block_command, greet
from pyalluxio.client.write.placement import Placement
from pyalluxio.errors import Unimplemented
from pyalluxio.wire.blocks.small_blocks import BLOCK_LINKS
from pyalluxio.wire.gen import block_link_pb2, block_worker_pb2
from pyalluxio.wire.methods import method

if TYPE_CHECKING:
    from pyalluxio.client.context import Context
    from pyalluxio.client.file_info import BlockInfo, WorkerAddress
    from pyalluxio.client.policy import Policy
    from pyalluxio.client.write.attempt import Attempt


class Sums(NamedTuple):
    """The sums of a part in hex; `sha256` is "" unless it had to be computed anyway."""

    md5: str
    sha256: str = ""


Write = Callable[[bytes], Awaitable[object]]
Credit = Callable[[int, str, str], Awaitable[int]]  # see `RemoteWriter.credit`
# Writes all bytes of a part. It raises unless they are intact, and the bucket then stores none of them.
Content = Callable[[Write, Credit], Awaitable[Sums]]


async def older_workers(context: Context) -> frozenset[WorkerAddress]:
    """Return the workers that cannot pass parts on. Raises Unimplemented if there are only such ones."""
    workers = await context.workers()
    older = frozenset(worker.address for worker in workers if not worker.passes_parts)
    if workers and len(older) == len(workers):
        raise Unimplemented("Passing parts on to a bucket needs masters and a worker of release 0.6 or newer.")
    return older


async def begin(context: Context, path: str, folder_id: int, mount_id: int, ufs_path: str, policy: Policy) -> None:
    """Give the folder of an upload to `path` an upload in the bucket. Raises Unimplemented if it can have none."""
    settings = context.settings_at(path)
    request = block_link_pb2.BeginPartsRequest(uploadFolderId=folder_id, mountId=mount_id, ufsPath=ufs_path)

    async def ask(address: WorkerAddress) -> None:
        await context.channel(address).unary(method(BLOCK_LINKS, "BeginParts"), request, settings.for_bucket.write_s)

    await Placement(context, settings, path, policy, await older_workers(context)).open(ask, 0)


class PartWrite:
    """The file of a part. It has its `receipt` once it is sent."""

    may_be_stored = False
    receipt: str
    _address: WorkerAddress
    _stream: RemoteWriter

    def __init__(self, attempt: Attempt, folder_id: int, number: int, content: Content, *, is_cached: bool) -> None:
        self.length_bytes = attempt.file.length_bytes or 0
        self._attempt = attempt
        self._content = content
        self._first_block_id = attempt.file.only_block_id if is_cached else None
        # It has no path, so an older worker could not take the part for the whole object.
        self._command = block_worker_pb2.WriteRequestCommand(
            type=block_worker_pb2.UFS_FILE,
            id=-1,
            uploadFolderId=folder_id,
            uploadTag=attempt.file.upload_tag or None,
            partNumber=number,
            copyOf=attempt.options.copy_of,
        )

    async def fill(self) -> None:
        """Return when the bucket has the part."""
        attempt = self._attempt
        await attempt.workers.open(self._open, 0, used=await older_workers(attempt.context))
        try:
            sums = await self._content(self._write, self._credit)
            await self._confirm(endsBlock=True, partMd5=sums.md5, partSha256=sums.sha256)
            with attempt.workers.step(self._address, attempt.limits.close_timeout_s):
                await self._stream.close()
        except BaseException:
            self._stream.cancel()
            raise
        self.receipt = self._stream.content_hash or ""

    async def _open(self, address: WorkerAddress) -> None:
        channel = self._attempt.context.channel(address)
        self._address, self._stream = (
            address,
            await RemoteWriter.open(channel, self._command, self._attempt.bucket_limits),
        )

    async def _write(self, data: bytes) -> None:
        attempt, view, block_bytes = self._attempt, memoryview(data), self._attempt.block_size_bytes
        while view:
            index, offset = divmod(self._stream.position, block_bytes)
            if not offset and self._first_block_id is not None:
                space = Space(min(block_bytes, self.length_bytes - self._stream.position), self.length_bytes)
                tier, medium = attempt.settings.defaults.write_tier, attempt.settings.target_media
                block = block_command(self._first_block_id + index, tier=tier, medium=medium, pin=False, space=space)
                await self._confirm(endsBlock=True, beginsBlock=block)
            with attempt.workers.step(self._address, attempt.limits.data_timeout_s):
                await self._stream.write(view[: block_bytes - offset])
            view = view[block_bytes - offset :]

    async def _credit(self, length_bytes: int, md5: str, sha256: str) -> int:
        with self._attempt.workers.step(self._address, self._attempt.limits.flush_timeout_s):
            return await self._stream.credit(length_bytes, md5, sha256)

    async def _confirm(self, **fields: Any) -> None:
        timeout_s = self._attempt.limits.flush_timeout_s
        with self._attempt.workers.step(self._address, timeout_s):
            await self._stream.confirm(timeout_s, **fields)

    async def finish(self) -> None:
        """Do nothing: the file itself is not stored."""

    def cancel(self) -> None:
        """Do nothing: the stream has ended."""


class ReceiptWrite:
    """The file of a part that the bucket has already. It gets no cached copy."""

    may_be_stored = False

    def __init__(self, attempt: Attempt) -> None:
        self.length_bytes = attempt.file.length_bytes or 0

    async def fill(self) -> None:
        """Do nothing: there is nothing to send."""

    async def finish(self) -> None:
        """Do nothing: the file itself is not stored."""

    def cancel(self) -> None:
        """Do nothing: no worker takes part."""


class AssembledWrite:
    """An object that the bucket makes of the parts with these receipts.

    copies  the blocks of all parts if they have the object's block size, else none
    is_cached  every part has a cached copy
    """

    _address: WorkerAddress

    def __init__(
        self,
        attempt: Attempt,
        folder_id: int,
        receipts: Sequence[str],
        copies: Sequence[BlockInfo],
        *,
        is_cached: bool = False,
    ) -> None:
        self.length_bytes = attempt.file.length_bytes or 0
        self.may_be_stored = self.is_stored = False
        self._attempt = attempt
        self._copies = copies
        self._request = block_link_pb2.StoreBlocksRequest(
            command=attempt.ufs_command(),
            length=self.length_bytes,
            uploadFolderId=folder_id,
            receipts=receipts,
            arePartsCached=is_cached,
        )
        attempt.is_stored_once = True

    async def fill(self) -> None:
        """Choose a worker that answers, and link the copies that are still cached."""
        attempt, first_id = self._attempt, self._attempt.file.only_block_id
        older = await older_workers(attempt.context)

        async def ping(address: WorkerAddress) -> WorkerAddress:
            await greet(attempt.context.channel(address), attempt.limits)
            return address

        self._address = await attempt.workers.open(ping, 0, used=older)
        if first_id is not None:
            await block_links.link_cached(attempt.context, first_id, self._copies, attempt.workers.failed)

    async def finish(self) -> str | None:
        self.may_be_stored = True
        content_hash = await block_links.store_blocks(self._attempt, self._address, self._request)
        self.is_stored = True
        return content_hash

    def cancel(self) -> None:
        """Do nothing: the master frees the linked blocks with the file, and the parts stay for another attempt."""
