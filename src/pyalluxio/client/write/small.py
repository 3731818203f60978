"""The small plan: the whole content is in memory, and takes one call to a worker instead of a stream.

For a file that is written through that call is PutFile, which stores and caches it. If its worker fails or is silent,
the next one is asked: the leader lets only one of them store the file. Official masters do not, so there the file goes
to the first worker that answers a ping, and to no other.

The block's id follows from the file's, so the writer does not ask for it if the leader lets CompleteFile add the block.

Nothing is lost until the file is published, so the plan can give way to the streamed one: see `NeedsStream`.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Mapping
from typing import TYPE_CHECKING, Any, NoReturn

from pyalluxio.client.write.block_writer import greet, put_block, put_file
from pyalluxio.concurrency.shielding import quiet_task, shield
from pyalluxio.errors import (
    AlluxioError,
    AlreadyExists,
    NotFound,
    NothingStored,
    PublishedElsewhere,
    TooManyOpenFiles,
    Unimplemented,
    UnlistedBlock,
)
from pyalluxio.ids import first_block_id
from pyalluxio.wire.gen.small_block_pb2 import PutBlockRequest

if TYPE_CHECKING:
    from pyalluxio.client.file_info import WorkerAddress
    from pyalluxio.client.write.attempt import Attempt

log = logging.getLogger(__name__)


class NeedsStream(Exception):
    """The worker lacks these calls, or the block has to overflow into the under storage. Nothing was written."""


class SmallWrite:
    """A file of one block with one replica.

    may_be_stored  a worker was told to publish the file in the under storage
    """

    def __init__(self, attempt: Attempt, content: bytes) -> None:
        self.may_be_stored = False
        self._attempt = attempt
        self._content = content
        self._calls: list[tuple[WorkerAddress, asyncio.Future[Any]]] = []  # of PutFile

    async def write(self, xattr: Mapping[str, bytes]) -> None:
        """Send the content, and complete the file with these extended attributes. Raises NeedsStream."""
        attempt, length_bytes, content_hash = self._attempt, len(self._content), await self.finish()
        file = attempt.file
        try:
            await attempt.complete(length_bytes, content_hash, xattr)
            return
        except NotFound:
            if attempt.options.is_through or not file.takes_only_block:
                raise
            await self._ask_for_block()
            if attempt.file.created is not file.created:
                await self.finish()
        await attempt.complete(length_bytes, content_hash, xattr)

    async def finish(self) -> str | None:
        """Send the content. Raises NeedsStream."""
        attempt = self._attempt
        if attempt.options.is_cached and not attempt.file.takes_only_block:
            await self._ask_for_block()
        try:
            return await self._send()
        except NotFound:
            attempt.is_refused = attempt.file.is_deferred
            if attempt.is_refused or self.may_be_stored or not attempt.file.takes_only_block:
                raise
        except UnlistedBlock:
            if not attempt.file.takes_only_block:
                raise
        await self._ask_for_block()
        return await self._send()

    async def _ask_for_block(self) -> None:
        """Add the block by a call, as official masters need. A hidden file that has expired is created again."""
        await self._attempt.block_id(0, length_bytes=len(self._content), may_begin_again=not self.may_be_stored)

    async def _send(self) -> str | None:
        attempt = self._attempt
        block_id = attempt.file.only_block_id or first_block_id(attempt.file.created.file_id)
        if not attempt.options.is_through:
            await self._cache(block_id)
            return None
        try:
            reply = await self._store(block_id)
        except AlreadyExists as error:
            raise attempt.lost_race(error) from None
        except NotFound as error:
            self.may_be_stored = not self._has_stored_nothing(error)
            raise
        finally:
            self.cancel()
        if attempt.options.is_cached and not reply.isCached:  # that worker is full
            try:
                await self._cache(block_id)
            except (AlluxioError, NeedsStream) as error:
                log.warning("%s is written to the under storage only, caching it failed: %s", attempt.file.path, error)
        return str(reply.contentHash) or None

    def _has_stored_nothing(self, error: NotFound) -> bool:
        """Return whether the only worker that was asked has been refused before its request to the storage."""
        return len(self._calls) == 1 and isinstance(error, NothingStored)

    async def _put(self, address: WorkerAddress, block_id: int, command: Any = None) -> Any:
        """Send the block to a worker; with a command, it stores the file, too."""
        attempt, context, settings = self._attempt, self._attempt.context, self._attempt.settings
        block = PutBlockRequest(
            id=block_id,
            tier=settings.defaults.write_tier,
            mediumType=settings.target_media,
            isLocal=context.may_short_circuit(address, settings),
            isWrittenThrough=attempt.options.is_through or None,
            grant=attempt.file.created.grant or None,
        )
        reply = None
        try:
            if command is None:
                await put_block(context.channel(address), block, self._content, attempt.limits)
            else:
                cached = block if attempt.options.is_cached else None
                reply = await put_file(context.channel(address), command, self._content, attempt.storage_limits, cached)
        except Unimplemented:
            context.only_streams.add(address)
            raise NeedsStream(f"The worker at {address} takes only streams.") from None
        if block.isLocal and (reply is None or reply.isCached):
            context.moved.written(len(self._content))
        return reply

    async def _cache(self, block_id: int) -> None:
        attempt = self._attempt
        await attempt.workers.open(
            lambda address: self._put(address, block_id),
            attempt.block_size_bytes,
            least_bytes=len(self._content),
            block_id=block_id,
            is_needed=not attempt.options.is_through,
            survives_restart=not attempt.workers.can_start_over,  # then the caller waits, and starts over
            when_full=self._overflow if attempt.options.may_overflow else None,
        )

    async def _overflow(self, address: WorkerAddress) -> NoReturn:
        self._attempt.check_may_overflow()
        raise NeedsStream

    async def _store(self, block_id: int) -> Any:
        """Return the reply of the worker that has stored the file."""
        attempt, workers, may_ask_several = self._attempt, self._attempt.workers, self._attempt.file.publishes_once

        async def ask(address: WorkerAddress) -> None:
            if not may_ask_several:
                await greet(attempt.context.channel(address), attempt.limits)
            self.may_be_stored = True
            self._calls.append((address, call := quiet_task(self._put(address, block_id, attempt.ufs_command()))))
            if may_ask_several:
                await shield(call)

        try:
            await workers.open(
                ask,
                0,
                block_id=block_id,
                survives_restart=not workers.can_start_over,
                timeout_s=attempt.limits.close_timeout_s,
            )
        except PublishedElsewhere:
            if len(self._calls) < 2:
                raise
            self._calls.pop()  # an earlier call decides: one that has not failed, if there is any
            self._calls.sort(key=lambda each: not each[1].done() or each[1].exception() is None)
        address, call = self._calls[-1]
        try:
            with attempt.publishing(address, attempt.limits.close_timeout_s):
                return await call
        except TooManyOpenFiles as error:
            if not may_ask_several:
                raise NeedsStream from error  # which waits for them
            raise

    def cancel(self) -> None:
        for _, call in self._calls:
            call.cancel()
