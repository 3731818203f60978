"""The small plan: the whole content is in memory, and takes one call to a worker instead of a stream.

    CACHING -- PutBlock --> CACHED -- PutFile, if it is written through --> PUBLISHING

Nothing is lost until the file is published, so the plan can give way to the streamed one: see `NeedsStream`.
"""

from __future__ import annotations

import logging
from enum import Enum
from typing import TYPE_CHECKING, NoReturn

from pyalluxio.client.write.block_writer import put_block, put_file
from pyalluxio.client.write.placement import lacks_descriptors
from pyalluxio.client.write.streamed import StorageStream
from pyalluxio.errors import AlluxioError, Unimplemented

if TYPE_CHECKING:
    from pyalluxio.client.file_info import WorkerAddress
    from pyalluxio.client.write.attempt import Attempt

log = logging.getLogger(__name__)


class NeedsStream(Exception):
    """The worker does not know PutBlock, or the block has to overflow into the under storage. Nothing was written."""


class State(Enum):
    """How far a small file is."""

    CACHING = "no worker has the block yet"
    CACHED = "a worker has committed the block"
    UNCACHED = "no worker could take the block, and the file goes on without it"
    PUBLISHING = "a worker was told to publish the file in the under storage"


class SmallWrite:
    """A file of one block with one replica."""

    def __init__(self, attempt: Attempt, content: bytes) -> None:
        self.state = State.CACHING
        self._attempt = attempt
        self._content = content
        self._stream: StorageStream | None = None

    @property
    def may_be_stored(self) -> bool:
        return self.state is State.PUBLISHING

    async def finish(self) -> str | None:
        """Send the content. Raises NeedsStream."""
        attempt = self._attempt
        try:
            address = await self._cache()
        except AlluxioError as error:
            if not attempt.options.is_through:
                raise
            log.warning("%s is written to the under storage only, caching it failed: %s", attempt.file.path, error)
            self.state = State.UNCACHED
            return await self._store_by_stream()
        self.state = State.CACHED
        return await self._store(address) if attempt.options.is_through else None

    async def _cache(self) -> WorkerAddress:
        """Give the block to a worker, and return that worker."""
        attempt, context, settings = self._attempt, self._attempt.context, self._attempt.settings
        block_id = await attempt.block_id(0, length_bytes=len(self._content), may_begin_again=True)

        async def put(address: WorkerAddress) -> WorkerAddress:
            try:
                await put_block(
                    context.channel(address),
                    block_id,
                    self._content,
                    tier=settings.defaults.write_tier,
                    medium=settings.target_media,
                    limits=attempt.limits,
                    count=context.moved.written if context.may_short_circuit(address, settings) else None,
                    is_written_through=attempt.options.is_through,
                )
            except Unimplemented:
                context.only_streams.add(address)
                raise NeedsStream from None
            return address

        return await attempt.workers.open(
            put,
            attempt.block_size_bytes,
            is_needed=not attempt.options.is_through,
            survives_restart=not attempt.workers.can_start_over,  # then the caller waits, and starts over
            when_full=self._overflow if attempt.options.may_overflow else None,
        )

    async def _overflow(self, address: WorkerAddress) -> NoReturn:
        self._attempt.check_may_overflow()
        raise NeedsStream

    async def _store(self, address: WorkerAddress) -> str | None:
        """Store the file through the worker that has just answered.

        If that one fails silently, no other is tried: it may have published the file, or may still do so.
        """
        attempt = self._attempt
        self.state = State.PUBLISHING
        try:
            with attempt.workers.step(address, attempt.limits.close_timeout_s, publishes=True):
                channel = attempt.context.channel(address)
                return await put_file(channel, attempt.ufs_command(), self._content, attempt.limits)
        except AlluxioError as error:
            if not lacks_descriptors(error):
                raise
        return await self._store_by_stream()

    async def _store_by_stream(self) -> str | None:
        """Store the file through any worker. Unlike PutFile, a stream can be tried on one after the other."""
        self._stream = stream = await StorageStream.open(self._attempt)
        await stream.write(memoryview(self._content))
        await stream.prepare()
        self.state = State.PUBLISHING
        return await stream.publish()

    def cancel(self) -> None:
        if self._stream is not None:
            self._stream.cancel()
