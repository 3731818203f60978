"""The check of each RPC that names a block or a place in the under storage, after that of the login.

Rule 1: a check either raises, or leaves a request that the handlers may believe: the place of a block in the under
        storage, its length and its version, and the owner, mode and attributes of an object, are replaced by
        the master's.
Rule 2: nodes are believed. They pass on requests that were checked, or act on their own.
Rule 3: a stream that writes is checked at its start and again before its commit: its file may be complete by then.
Rule 4: no caller learns the path of a block file. Local readers get descriptors, and local writers use streams.
Rule 5: a worker does not start with an RPC that has no entry in `Guard.guarded`.
"""

from __future__ import annotations

import asyncio
import inspect
import math
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable, Sequence
from contextlib import aclosing
from dataclasses import replace
from functools import partial
from typing import Any

from pyalluxio.errors import (
    AccessDenied,
    AlluxioError,
    BlockDoesNotExist,
    InvalidArgument,
    InvariantViolated,
    NotFound,
    PermissionDenied,
    StorageRefused,
    UfsFileChanged,
    Unimplemented,
)
from pyalluxio.ids import file_id_of_block, sequence_number
from pyalluxio.passwords import shown_uri
from pyalluxio.ufs.attributes import lost_by_older
from pyalluxio.wire.auth.sasl import Identity
from pyalluxio.wire.blocks.small_blocks import BATCH_BLOCKS_MAX
from pyalluxio.wire.gen import block_worker_pb2 as pb
from pyalluxio.wire.gen.grant_pb2 import Question as Kinds
from pyalluxio.wire.server.handlers import Call, Handler
from pyalluxio.worker.access.rights import Question, Rights
from pyalluxio.worker.rpc.receiving import first_command, parse_request
from pyalluxio.worker.rpc.stream_calls import check_block_id, for_stream

Function = Callable[[Any, Call], Any]
Check = Callable[[Any, Identity], Awaitable[None]]
# Adds to an OpenLocalBlockResponse how its caller gets descriptors.
OfferDescriptors = Callable[[Any, Call], None]

# These name no file, or `wire/server/access.py` admits only nodes or superusers to them.
_WITHOUT_FILE = ("AwaitCached", "ClearMetrics", "FreeWorker", "RemoveBlock", "MoveBlock")


class Guard:
    """is_worker  returns whether a `host:port` is that of a live worker"""

    def __init__(
        self, rights: Rights, is_worker: Callable[[str], Awaitable[bool]], offer_descriptors: OfferDescriptors
    ) -> None:
        self._rights = rights
        self._is_worker = is_worker
        self._offer_descriptors = offer_descriptors

    def guarded(self, handlers: Sequence[Handler]) -> list[Handler]:
        """Return the handlers of a worker's block services with their checks."""
        unary: dict[str, Check] = {
            "AsyncCache": self._cache,
            "BeginParts": self._begin_parts,
            "Cache": self._cache,
            "ExtendBlocks": self._extend_blocks,
            "FetchAhead": self._fetch_ahead,
            "LinkBlock": self._link_block,
            "Load": _load,
            "PutBlock": self._put_block,
            "PutFile": self._put_file,
            "StoreBlocks": self._store_blocks,
        }
        wrappers: dict[str, Callable[..., Any]] = {
            **{name: partial(_checked, check) for name, check in unary.items()},
            "CreateLocalBlock": self._create_local_block,
            "OpenLocalBlock": self._open_local_block,
            "ReadBlock": self._read_block,
            "WriteBlock": self._write_block,
        }
        if unknown := {handler.method.name for handler in handlers}.difference(wrappers, _WITHOUT_FILE):
            raise InvariantViolated(f"The RPCs {sorted(unknown)} of a worker have no check for secure mode.")
        return [
            handler
            if handler.method.name in _WITHOUT_FILE
            else replace(handler, function=partial(wrappers[handler.method.name], handler.function))
            for handler in handlers
        ]

    # --- reading ----------------------------------------------------------------------------------------------------

    async def check_read(self, request: Any, identity: Identity) -> None:
        """Check a ReadRequest."""
        if not self._passes_at_once(request, identity):
            options = request.open_ufs_block_options
            grant = await self._new_grant(request.block_id, identity, request.grant, options.ufs_path)
            _correct_place(options, request.block_id, grant)

    def _passes_at_once(self, request: Any, identity: Identity) -> bool:
        """Check a ReadRequest if that takes no call; return whether it did."""
        if identity.is_node:
            return True
        if request.isForMending or request.wantsChecksum or request.isForServer or request.forUser:
            # Such reads are not verified, or do not count for their caller.
            request.isForMending = request.wantsChecksum = request.isForServer = False
            request.ClearField("forUser")
        options = request.open_ufs_block_options
        grant = self._rights.known(identity, file_id_of_block(request.block_id), request.grant)
        if grant is None or _may_be_newer(options, grant):
            return False
        _correct_place(options, request.block_id, grant)
        return True

    async def _new_grant(self, block_id: int, identity: Identity, signed: bytes, ufs_path: str) -> Any:
        """Ask the master. A file that is gone gives the error that its reader gets outside secure mode."""
        check_block_id(block_id, "The request")
        try:
            return await self._rights.to_read(identity, file_id_of_block(block_id), signed)
        except NotFound:
            if ufs_path:
                raise UfsFileChanged(
                    f"{ufs_path} was deleted or replaced after it was opened. Open it again."
                ) from None
            raise BlockDoesNotExist(f"Block {block_id} does not belong to any file.") from None

    async def check_reader(self, block_id: int, identity: Identity, signed: bytes) -> None:
        """Check that a caller may read the cached bytes of a block."""
        if not identity.is_node and self._rights.known(identity, file_id_of_block(block_id), signed) is None:
            await self._new_grant(block_id, identity, signed, "")

    async def reader_until_s(self, block_id: int, identity: Identity, signed: bytes) -> float:
        """Like `check_reader`; return until when, by `time.monotonic`, the caller needs no further check."""
        await self.check_reader(block_id, identity, signed)
        return (
            math.inf if identity.is_node else self._rights.known_until_s(identity, file_id_of_block(block_id), signed)
        )

    def _read_block(self, function: Function, requests: AsyncIterator[Any], call: Call) -> Any:
        async def check_first(request: Any) -> Any:
            await self.check_read(request, call.identity)
            return request

        return function(_Checked(requests, check_first), call)

    async def _fetch_ahead(self, request: Any, identity: Identity) -> None:
        """Drop the hints for files that are gone, or are not in the under storage."""
        if len(request.blocks) > BATCH_BLOCKS_MAX:
            raise InvalidArgument(f"FetchAhead names {len(request.blocks)} blocks; the limit is {BATCH_BLOCKS_MAX}.")
        unknown = [block for block in request.blocks if not self._passes_at_once(block, identity)]
        errors = await asyncio.gather(*(self.check_read(block, identity) for block in unknown), return_exceptions=True)
        for block, error in zip(unknown, errors, strict=True):
            if isinstance(error, NotFound | UfsFileChanged):
                block.ClearField("open_ufs_block_options")
            elif error is not None:
                raise error
        for index in reversed(range(len(request.blocks))):
            if not request.blocks[index].open_ufs_block_options.ufs_path:
                del request.blocks[index]

    async def _cache(self, request: Any, identity: Identity) -> None:
        block_id, options = request.block_id, request.open_ufs_block_options
        signed = getattr(request, "grant", b"")  # the request of AsyncCache has none of our fields
        grant = self._rights.known(identity, file_id_of_block(block_id), signed)
        if grant is None or _may_be_newer(options, grant):
            grant = await self._new_grant(block_id, identity, signed, options.ufs_path)
        request.length = _block_bytes(block_id, grant)
        if not request.length:
            raise BlockDoesNotExist(f"Block {block_id} does not belong to a complete file, so it is not cached.")
        _correct_place(options, block_id, grant)
        if isinstance(request, pb.CacheRequest):
            request.isHot = request.isForOwner = False
        if not await self._is_worker(source := f"{request.source_host}:{request.source_port}"):
            raise AccessDenied(f"Block {block_id} is not copied from {source[:300]!r}, which is not a live worker.")

    async def _open_local_block(
        self, function: Function, requests: AsyncIterator[Any], call: Call
    ) -> AsyncIterator[Any]:
        async def check(request: Any) -> Any:
            if request.countedBlockIds:  # only figures
                del request.readBlockIds[:]
                return request
            if request.readBlockIds:
                raise AccessDenied("Block files cannot be opened by their names in secure mode, so none was read.")
            await self.check_reader(request.block_id, call.identity, request.grant)
            if not request.takesDescriptor:
                # Only this status makes official clients read through the network.
                raise BlockDoesNotExist(f"The file of block {request.block_id} is private in secure mode.")
            return request

        async with aclosing(function(_Checked(requests, check, checks_all=True), call)) as responses:
            async for response in responses:
                response.path, response.mayOpenOthers = "", False
                self._offer_descriptors(response, call)
                yield response

    # --- writing ----------------------------------------------------------------------------------------------------

    async def check_write(self, command: Any, identity: Identity) -> None:
        """Check the WriteRequestCommand that opens a block or an object. Call it again before the commit."""
        if identity.is_node:
            return
        if command.type == pb.UFS_FILE:
            await self._check_object(command, identity)
            return
        grant = await self._block_grant(command.id, identity)
        if command.type == pb.UFS_FALLBACK_BLOCK:
            if not grant.mayOverflow:
                raise AccessDenied(f"Block {command.id} cannot go to the under storage: its mount is read-only.")
            command.create_ufs_block_options.mount_id = grant.mountId
            command.create_ufs_block_options.bytes_in_block_store = 0  # only a short circuit leaves any
        elif not grant.mayOverflow:
            command.pin_on_create = False

    async def _block_grant(self, block_id: int, identity: Identity) -> Any:
        check_block_id(block_id, "The request")
        return await self._rights.answer(identity, Question(Kinds.WRITE_BLOCK, block_id))

    async def _check_original(self, copy_of: pb.CopyOf, identity: Identity) -> None:
        """Forget a file that the writer may not read: a quick write would confirm a guess of its content."""
        try:
            grant = await self._rights.to_read(identity, copy_of.fileId)
            copy_of.mountId, copy_of.ufsPath = grant.mountId, grant.ufsPath
        except (PermissionDenied, NotFound):
            copy_of.Clear()

    async def _check_object(self, command: Any, identity: Identity) -> None:
        if command.copyOf.ufsPath:
            await self._check_original(command.copyOf, identity)
        if command.HasField("uploadFolderId"):  # the place of a part comes from the leader
            await self._rights.answer(identity, Question(Kinds.USE_UPLOAD, command.uploadFolderId))
            return
        options = command.create_ufs_file_options
        place = (options.mount_id, options.ufs_path, options.target_ufs_path)
        grant = await self._rights.answer(identity, Question(Kinds.WRITE_OBJECT, options.file_id, *place))
        options.file_id, options.ufs_path, options.target_ufs_path = grant.fileId, grant.ufsPath, grant.targetUfsPath
        options.owner, options.group, options.mode = grant.owner, grant.group, grant.mode
        _correct_attributes(options, grant)
        if options.extended_hash != grant.contentHash:
            options.extended_hash = ""  # the caller has to read the old bytes itself

    def _write_block(self, function: Function, requests: AsyncIterator[bytes], call: Call) -> Any:
        commands: list[Any] = []
        carried: list[Any] = []  # the command of the block that a file's stream has begun

        async def check(payload: bytes) -> bytes:
            if not commands:
                return await check_first(payload)
            if (command := parse_request(payload)[0]) is not None:
                if command.endsBlock and carried:
                    await self.check_write(carried.pop(), call.identity)
                if command.HasField("beginsBlock"):
                    carried[:] = [command.beginsBlock]
                    await self.check_write(command.beginsBlock, call.identity)
            return payload

        async def check_first(payload: bytes) -> bytes:
            commands.append(command := first_command(payload))
            await self.check_write(command, call.identity)
            return pb.WriteRequest(command=command).SerializeToString()

        async def check_end() -> None:
            for command in commands:
                await self.check_write(command, call.identity)

        return function(_Checked(requests, check, check_end, checks_all=True), call)

    async def _create_local_block(
        self, function: Function, requests: AsyncIterator[Any], call: Call
    ) -> AsyncIterator[Any]:
        async def check_first(request: Any) -> None:
            if not call.identity.is_node:
                await self._block_grant(request.block_id, call.identity)
            raise Unimplemented(
                "Clients cannot write into a worker's files in secure mode. Remove alluxio.user.short.circuit.enabled "
                "from the client's configuration, or set it to false."
            )

        async for response in _Checked(requests, check_first):
            yield response

    async def _put_block(self, request: Any, identity: Identity) -> None:
        if not self._rights.may_put(identity, request.id, request.grant):
            await self._block_grant(request.id, identity)

    async def _put_file(self, request: Any, identity: Identity) -> None:
        await self._check_object(request.command, identity)
        if request.HasField("block"):
            await self._put_block(request.block, identity)

    async def _link_block(self, request: Any, identity: Identity) -> None:
        await self._rights.require_all(identity, [Question(Kinds.WRITE_BLOCK, request.id), *_parts([request.sourceId])])

    async def _extend_blocks(self, request: Any, identity: Identity) -> None:
        grant = await self._block_grant(request.fileId - sequence_number(request.fileId), identity)
        if not grant.extendedFileId or (grant.extendedFileId, grant.lengthBytes, grant.blockBytes) != (
            request.sourceFileId,
            request.sourceLength,
            request.blockBytes,
        ):
            raise AccessDenied(
                f"File {request.fileId} does not append to file {request.sourceFileId} with this length."
            )
        if request.data and len(request.data) != grant.appendedBytes:
            raise AccessDenied(f"File {request.fileId} appends {grant.appendedBytes} bytes, not {len(request.data)}.")

    async def _store_blocks(self, request: Any, identity: Identity) -> None:
        await self._check_object(request.command, identity)
        await self._rights.require_all(identity, _parts(request.blockIds))
        if request.receipts:
            await self._rights.answer(identity, Question(Kinds.USE_UPLOAD, request.uploadFolderId))

    async def _begin_parts(self, request: Any, identity: Identity) -> None:
        question = Question(Kinds.USE_UPLOAD, request.uploadFolderId, request.mountId, request.ufsPath)
        request.ufsPath = (await self._rights.answer(identity, question)).ufsPath


async def _load(request: Any, identity: Identity) -> None:
    """A user may only have the worker report its changes, by a request without blocks."""
    if request.blocks or request.blockIdsToVerify or request.blockIdsToSum or request.blocksToCompare:
        raise AccessDenied(f"user={identity.user} may not name blocks in Load: submit a load job to the master.")


def _parts(block_ids: Iterable[int]) -> Iterable[Question]:
    return (Question(Kinds.USE_PART, file_id_of_block(block_id)) for block_id in block_ids)


def _checked(check: Check, function: Function, request: Any, call: Call) -> Any:
    return function(request, call) if call.identity.is_node else _after(check, function, request, call)


async def _after(check: Check, function: Function, request: Any, call: Call) -> Any:
    await check(request, call.identity)
    response = function(request, call)
    return await response if inspect.isawaitable(response) else response


def _block_bytes(block_id: int, grant: Any) -> int:
    """Return the length of a block; 0 if its file is incomplete or shorter."""
    return int(max(0, min(grant.blockBytes, grant.lengthBytes - sequence_number(block_id) * grant.blockBytes)))


def _may_be_newer(options: Any, grant: Any) -> bool:
    """Return whether a caller names a place that the file may have got after the grant was made."""
    if options.ufs_path:
        return options.ufs_path not in (grant.ufsPath, shown_uri(grant.ufsPath))
    return bool(options.block_in_ufs_tier and not (grant.mayOverflow or grant.ufsPath))


def _correct_attributes(options: Any, grant: Any) -> None:
    """Replace the attributes in the caller's CreateUfsFileOptions: their options decide who can read the object."""
    if grant.hasXattr:
        options.ClearField("xattr")
        options.xattr.update(grant.xattr)
    elif name := lost_by_older(options.xattr, {}):
        raise StorageRefused(f"A master before 0.7 cannot permit {name} for {grant.ufsPath}. Upgrade the masters.")


def _correct_place(options: Any, block_id: int, grant: Any) -> None:
    """Replace the caller's OpenUfsBlockOptions. It only chooses whether to use the storage, and whether to cache."""
    uses_storage, no_cache = options.ufs_path or options.block_in_ufs_tier, options.no_cache
    options.Clear()
    options.no_cache = no_cache
    if not (uses_storage and (length := _block_bytes(block_id, grant))):
        return
    if grant.ufsPath:
        options.ufs_path, options.contentHash = grant.ufsPath, grant.contentHash
        options.offset_in_file = sequence_number(block_id) * grant.blockBytes
    elif grant.mayOverflow:
        options.block_in_ufs_tier = True
    else:
        return
    options.mountId, options.block_size = grant.mountId, length


class _Checked:
    """The requests of a stream, of which `check` replaces the first, or all; `check_end` runs after the last."""

    def __init__(
        self,
        requests: AsyncIterator[Any],
        check: Callable[[Any], Awaitable[Any]],
        check_end: Callable[[], Awaitable[None]] | None = None,
        *,
        checks_all: bool = False,
    ) -> None:
        self._requests = aiter(requests)
        self._check: Callable[[Any], Awaitable[Any]] | None = check
        self._check_end = check_end
        self._checks_all = checks_all

    def __aiter__(self) -> AsyncIterator[Any]:
        return self

    async def __anext__(self) -> Any:
        request, check = await anext(self._requests, None), self._check
        try:
            if request is not None and check is not None:
                request = await check(request)
                self._check = check if self._checks_all else None
            elif request is None and self._check_end is not None:
                await self._check_end()
        except AlluxioError as error:
            raise for_stream(error) from error
        if request is None:
            raise StopAsyncIteration
        return request
