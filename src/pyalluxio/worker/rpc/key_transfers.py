"""`KeyTransferService`: passes the bytes of hidden keys between a client and the storage, and caches nothing.

The client shows a ticket, and the leader says which key that stands for; see `master/rpc/files/hidden_key_service.py`.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Iterator
from contextlib import contextmanager
from typing import Final

from pyalluxio.concurrency.shielding import shield
from pyalluxio.errors import AccessDenied, Cancelled, FileReplaced, ResourceExhausted
from pyalluxio.ufs import attributes, stored_etag
from pyalluxio.ufs.interface import ABSENT, Condition
from pyalluxio.ufs.raw_keys import RawKeys
from pyalluxio.ufs.storage_keys import keys_of
from pyalluxio.wire import hidden_keys
from pyalluxio.wire.gen import hidden_keys_pb2 as pb
from pyalluxio.wire.methods import method
from pyalluxio.wire.server.handlers import Call
from pyalluxio.worker.masters.master_link import MasterLink
from pyalluxio.worker.ufs.ufs_mounts import UfsMounts

TRANSFERS_MAX: Final = 256


class KeyTransfers:
    """Those of one worker."""

    def __init__(self, link: MasterLink, mounts: UfsMounts) -> None:
        self._link = link
        self._mounts = mounts
        self._count = 0

    async def read_key(self, request: pb.ReadRequest, call: Call) -> AsyncIterator[pb.Piece]:
        with self._counted():
            transfer, keys = await self._admit(request.ticket, is_write=False)
            async with await keys.open_reader(transfer.key, request.offset, request.length) as reader:
                if (reader.content_hash or "") != request.contentHash:
                    raise FileReplaced(f"{transfer.path!r} was replaced while it was being read. Open it again.")
                left = request.length
                while left and (data := await reader.read(min(left, hidden_keys.PIECE_BYTES, call.chunk_bytes_max))):
                    left -= len(data)
                    yield pb.Piece(data=data)

    async def write_key(self, requests: AsyncIterator[pb.WriteRequest], call: Call) -> AsyncIterator[pb.Stored]:
        with self._counted():
            first = await anext(requests, pb.WriteRequest())
            transfer, keys = await self._admit(first.ticket, is_write=True)
            length = first.length if first.HasField("length") else None
            writer = await keys.create(transfer.key, length, attributes.of_xattr(transfer.xattr))
            try:
                if first.partBytes:
                    writer.use_parts(first.partBytes)
                yield pb.Stored()
                while not (request := await anext(requests, None)) or not request.isLast:
                    if request is None:
                        raise Cancelled(f"The upload of {transfer.path!r} has ended before its last byte.")
                    await writer.write(request.data)
                try:
                    content_hash = await writer.close(condition=_condition_of(first))
                finally:  # an attempt that has failed may have taken place
                    await shield(self._link.call(method(hidden_keys.TICKETS, "ReportStored"), transfer))
            finally:
                await writer.abort()
            yield pb.Stored(etag=stored_etag.etag_of(content_hash or "", is_opaque=False))

    async def _admit(self, ticket: pb.Ticket, *, is_write: bool) -> tuple[pb.Transfer, RawKeys]:
        transfer: pb.Transfer = await self._link.call(method(hidden_keys.TICKETS, "UseTicket"), ticket)
        if transfer.isWrite != is_write:
            raise AccessDenied(f"This ticket does not allow {'writing' if is_write else 'reading'} its key.")
        mount = await self._mounts.get(transfer.mountId)
        return transfer, keys_of(mount.ufs, mount.uri)

    @contextmanager
    def _counted(self) -> Iterator[None]:
        if self._count == TRANSFERS_MAX:
            raise ResourceExhausted(f"This worker passes {TRANSFERS_MAX} keys on, which is the limit. Try again.")
        self._count += 1
        try:
            yield
        finally:
            self._count -= 1


def _condition_of(request: pb.WriteRequest) -> Condition | None:
    if request.HasField("replacedHash"):
        return Condition(request.replacedHash)
    return ABSENT if request.onlyNew else None
