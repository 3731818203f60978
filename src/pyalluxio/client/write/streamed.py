"""The streamed plan, which is the protocol of Alluxio 2.9: it works for every file and with every server.

Each replica of a block has its own stream, or on the worker's host its own file. A full block is flushed at once and
committed when the file is closed: committed earlier, it could be evicted before the file is complete. Only the oldest
of very many blocks are committed earlier, since each holds a stream open.

A replica on the worker that stores the file needs neither: the file's stream carries it along. By default that is
every block, so each byte travels once. Official workers get the bytes twice.

A full worker lets the writer wait until other files are persisted. If that cannot help, a block of an ASYNC_THROUGH
file is sent as a stream, and the worker puts it into the under storage.
"""

from __future__ import annotations

import logging
from collections.abc import Awaitable, Sequence
from functools import partial
from typing import TYPE_CHECKING, Any

from pyalluxio.client.write.block_writer import BlockWriter, LocalBlockWriter, RemoteWriter, Space, block_command
from pyalluxio.concurrency.parallel import finish_all
from pyalluxio.errors import AlluxioError, ResourceExhausted, Unavailable, Unimplemented
from pyalluxio.ids import first_block_id
from pyalluxio.schemes import is_bucket

if TYPE_CHECKING:
    from pyalluxio.client.file_info import WorkerAddress
    from pyalluxio.client.write.attempt import Attempt

log = logging.getLogger(__name__)

BLOCKS_OPEN_MAX = 64


class StreamedWrite:
    """A file of any length; `position` counts the bytes that were sent."""

    def __init__(self, attempt: Attempt) -> None:
        self.may_be_stored = False
        self.position = 0
        self._attempt = attempt
        self._is_cached = attempt.options.is_cached  # ends if the blocks of a file that is written through fail
        self._current: list[_Replica] = []  # of the block that is being filled
        self._filled: list[list[_Replica]] = []  # of the full blocks that are not committed yet
        self._storage: StorageStream | None = None

    async def open_storage(self) -> StorageStream | None:
        """Return the stream to the under storage, which the first call opens; None unless it is written through."""
        if self._storage is None and self._attempt.options.is_through:
            # The stream goes where the first block will. A folder, however, may be missing on other hosts.
            if is_bucket(self._attempt.file.created.ufs_path):
                await self._prefer_room()
            self._storage = await StorageStream.open(self._attempt)
        return self._storage

    async def write(self, data: memoryview) -> None:
        """Append bytes."""
        storage, block_size = await self.open_storage(), self._attempt.block_size_bytes
        while data:
            offset = self.position % block_size
            part = data[: block_size - offset]
            if self._is_cached:
                await self._caching(self._write_to_block(part, offset))
            if storage is not None:
                await storage.write(part)
                if offset + len(part) == block_size:
                    await self._caching(storage.end_block())
            self.position += len(part)
            data = data[len(part) :]

    async def flush(self) -> None:
        """Wait until workers and under storage have everything written so far."""
        await self._caching(_all([replica.flush() for replica in self._current]))
        if self._storage is not None:
            await self._storage.flush()

    async def credit(self, length_bytes: int, md5: str, sha256: str) -> int:
        """See `RemoteWriter.credit`."""
        return 0 if self._storage is None else await self._storage.credit(length_bytes, md5, sha256)

    async def finish(self) -> str | None:
        if self._is_cached:
            await self._caching(_all([each.commit() for block in (*self._filled, self._current) for each in block]))
        storage = await self.open_storage()
        if storage is None:
            return None
        # Either step shows that the worker answers.
        await (self._caching(storage.end_block()) if storage.has_block else storage.prepare())
        self.may_be_stored = True
        return await storage.publish()

    def cancel(self) -> None:
        self._cancel_blocks()
        if self._storage is not None:
            self._storage.cancel()

    async def _caching(self, step: Awaitable[None]) -> None:
        """Await a step on blocks. Its failure fails the file, unless the under storage gets the bytes, too."""
        try:
            await step
        except AlluxioError as error:
            if not self._attempt.options.is_through or (self._storage is not None and self._storage.has_failed):
                raise
            path = self._attempt.file.path
            log.warning("%s is written to the under storage only, caching it failed: %s", path, error)
            self._is_cached = False
            self._cancel_blocks()

    async def _write_to_block(self, part: memoryview, offset: int) -> None:
        if not offset:
            if self.position or not is_bucket(self._attempt.file.created.ufs_path):
                await self._prefer_room()
            await self._open_block()
        self._attempt.workers.count_cached(len(part))
        await _all([replica.write(part) for replica in self._current])
        if offset + len(part) == self._attempt.block_size_bytes:
            await _all([replica.flush() for replica in self._current])
            self._filled.append(self._current)
            self._current = []
            if len(self._filled) > BLOCKS_OPEN_MAX:
                await _all([replica.commit() for replica in self._filled.pop(0)])

    async def _prefer_room(self) -> None:
        """Look for room for the next block, unless it is the only copy: that should not depend on a second host."""
        attempt = self._attempt
        if self._is_cached and attempt.options.is_through:
            left_bytes = max(0, (attempt.expected_bytes or 0) - self.position)
            await attempt.workers.prefer_room(min(left_bytes, attempt.block_size_bytes))

    async def _open_block(self) -> None:
        """Open the next block on as many workers as it shall have replicas; only the first replica is required."""
        attempt, options = self._attempt, self._attempt.options
        number = self.position // attempt.block_size_bytes
        block_id = await self._block_id(number)
        space, storage, used = self._space(), self._storage, list["WorkerAddress"]()

        async def open_on(address: WorkerAddress) -> _Replica | StorageStream:
            # The file's stream is not asked here, where a silent worker is left: that would end the file.
            if storage is not None and storage.carries_blocks_to(address):
                return storage
            if attempt.file.takes_only_block:  # the commit of any other block is journaled
                await attempt.block_id(0)
            return await _Replica.open(attempt, block_id, space, address)

        while len(used) < options.replicas:
            is_first = not used
            overflow = partial(_Replica.overflowing, attempt, block_id, space)
            try:
                replica = await attempt.workers.open(
                    open_on,
                    attempt.block_size_bytes,
                    least_bytes=1 if space.file_bytes is None else space.file_bytes - self.position,
                    block_id=block_id,
                    used=used,
                    is_needed=is_first and not options.is_through,
                    survives_restart=number == 0 and not attempt.workers.can_start_over,
                    when_full=overflow if is_first and options.may_overflow else None,
                )
            except AlluxioError as error:
                if is_first:
                    raise
                log.warning("Block %d has %d of %d copies: %s", block_id, len(used), options.replicas, error)
                return
            if isinstance(replica, _Replica):
                self._current.append(replica)
            elif refusal := await replica.begin_block(_command_of(attempt, block_id, space)):
                attempt.workers.failed.add(replica.address)
                if is_first and not await attempt.workers.has_other_workers():
                    raise ResourceExhausted(refusal)
                continue
            used.append(replica.address)

    async def _block_id(self, number: int) -> int:
        """Return the id of the next block. CompleteFile adds the only block of a stored file, so that takes no call."""
        attempt = self._attempt
        if self._storage is not None and attempt.file.takes_only_block:
            if not number:
                return first_block_id(attempt.file.created.file_id)
            await attempt.block_id(0)
        return await attempt.block_id(number, may_begin_again=number == 0 and self._storage is None)

    def _space(self) -> Space:
        """Return the space for the block that begins at the position."""
        attempt, expected_bytes = self._attempt, self._attempt.expected_bytes
        planned_bytes = min(attempt.block_size_bytes, attempt.settings.reserve_bytes)
        if expected_bytes is None or expected_bytes <= self.position:
            expected_bytes = None
        else:
            planned_bytes = min(planned_bytes, expected_bytes - self.position)
        return Space(planned_bytes, expected_bytes, attempt.block_size_bytes)

    def _cancel_blocks(self) -> None:
        for block in (*self._filled, self._current):
            for replica in block:
                replica.cancel()
        self._filled, self._current = [], []


class _Replica:
    """One block on one worker."""

    def __init__(
        self, attempt: Attempt, block_id: int, space: Space, address: WorkerAddress, writer: BlockWriter
    ) -> None:
        self.address = address
        self._attempt = attempt
        self._block_id = block_id
        self._space = space
        self._writer = writer

    @classmethod
    async def open(cls, attempt: Attempt, block_id: int, space: Space, address: WorkerAddress) -> _Replica:
        """Begin a block in the worker's file if the worker is on this host, else as a stream."""
        context, settings = attempt.context, attempt.settings
        writer: BlockWriter | None = None
        if context.may_short_circuit(address, settings) and address not in context.no_local_writes:
            try:
                writer = await LocalBlockWriter.open(
                    context.channel(address),
                    block_id,
                    tier=settings.defaults.write_tier,
                    medium=settings.target_media,
                    pin=attempt.options.may_overflow,
                    space=space,
                    limits=attempt.limits,
                    count=context.moved.written,
                )
            except Unimplemented:
                context.no_local_writes.add(address)
            except AlluxioError:
                raise
            except OSError as error:
                context.short_circuit_failed(address, error)
        return cls(attempt, block_id, space, address, writer or await _block_stream(attempt, block_id, space, address))

    @classmethod
    async def overflowing(cls, attempt: Attempt, block_id: int, space: Space, address: WorkerAddress) -> _Replica:
        """Begin a block on a full worker, which passes a stream on to the under storage."""
        attempt.check_may_overflow()
        return cls(attempt, block_id, space, address, await _block_stream(attempt, block_id, space, address))

    async def write(self, data: memoryview) -> None:
        attempt, writer = self._attempt, self._writer
        with attempt.workers.step(self.address, attempt.limits.data_timeout_s):
            try:
                await writer.write(data)
            except ResourceExhausted:
                if not (attempt.options.may_overflow and isinstance(writer, LocalBlockWriter) and writer.is_refused):
                    raise
                # The worker has no more space for its file, so the block starts again as a stream that can overflow.
                try:
                    self._writer = stream = await _block_stream(attempt, self._block_id, self._space, self.address)
                    await writer.pass_to(stream)
                finally:
                    writer.cancel()
                await stream.write(data)

    async def flush(self) -> None:
        with self._attempt.workers.step(self.address, self._attempt.limits.flush_timeout_s):
            await self._writer.flush()

    async def commit(self) -> None:
        with self._attempt.workers.step(self.address, self._attempt.limits.close_timeout_s):
            await self._writer.close()

    def cancel(self) -> None:
        self._writer.cancel()


async def _block_stream(attempt: Attempt, block_id: int, space: Space, address: WorkerAddress) -> RemoteWriter:
    limits = attempt.storage_limits if attempt.options.may_overflow else attempt.limits
    return await RemoteWriter.open(attempt.context.channel(address), _command_of(attempt, block_id, space), limits)


def _command_of(attempt: Attempt, block_id: int, space: Space) -> Any:
    tier, medium = attempt.settings.defaults.write_tier, attempt.settings.target_media
    return block_command(block_id, tier=tier, medium=medium, pin=attempt.options.may_overflow, space=space)


class StorageStream:
    """The file in the under storage, written through one worker. It has a temporary name until it is published."""

    def __init__(self, attempt: Attempt, address: WorkerAddress, writer: RemoteWriter) -> None:
        self._attempt = attempt
        self._copied_bytes = 0
        self._workers = attempt.workers
        self._limits = attempt.limits
        self.address = address
        self.has_failed = False  # itself, while it began or ended a block
        self._writer = writer
        self.has_block = False

    @classmethod
    async def open(cls, attempt: Attempt) -> StorageStream:
        async def open_on(address: WorkerAddress) -> StorageStream:
            channel = attempt.context.channel(address)
            writer = await RemoteWriter.open(channel, attempt.ufs_command(), attempt.storage_limits)
            return cls(attempt, address, writer)

        attempt.workers.forget_failures()  # a worker that is too full for a block can still store the file
        return await attempt.workers.open(open_on, 0)

    async def write(self, data: memoryview) -> None:
        with self._workers.step(self.address, self._limits.data_timeout_s):
            await self._writer.write(data)

    def carries_blocks_to(self, address: WorkerAddress) -> bool:
        return address == self.address and self._writer.carries_blocks

    async def begin_block(self, command: Any) -> str:
        """Let the worker cache the following bytes as a block, too; return its reason if it cannot."""
        refusal = await self._ask(beginsBlock=command)
        self.has_block = not refusal
        return refusal

    async def end_block(self) -> None:
        """Commit the block that was begun, if any. Raises Unavailable if it has failed; the file can go on then."""
        had_block, self.has_block = self.has_block, False
        if had_block and (reason := await self._ask(endsBlock=True)):
            raise Unavailable(reason)

    async def _ask(self, **fields: Any) -> str:
        self.has_failed = True
        with self._workers.step(self.address, self._limits.flush_timeout_s):
            await self._writer.confirm(self._attempt.storage_limits.flush_timeout_s, **fields)
        self.has_failed = False
        return self._writer.block_error

    async def flush(self) -> None:
        with self._workers.step(self.address, self._limits.flush_timeout_s):
            await self._writer.flush()

    async def credit(self, length_bytes: int, md5: str, sha256: str) -> int:
        with self._workers.step(self.address, self._limits.flush_timeout_s):
            return await self._writer.credit(length_bytes, md5, sha256)

    async def copy_stored(self, file_id: int, length_bytes: int) -> int:
        """See `RemoteWriter.copy_stored`."""
        with self._workers.step(self.address, self._limits.data_timeout_s):
            self._copied_bytes = await self._writer.copy_stored(file_id, length_bytes)
        return self._copied_bytes

    async def prepare(self) -> None:
        """Check that the worker answers, if another one could take over: silence in `publish` leaves a doubt."""
        if self._workers.can_start_over:
            with self._workers.step(self.address, self._limits.flush_timeout_s):
                await self._writer.confirm(self._attempt.storage_limits.flush_timeout_s)

    async def publish(self) -> str | None:
        """Give the file its name; return its content hash, if the storage has one."""
        with self._attempt.publishing(self.address, self._limits.close_timeout_s, in_parts=self._copied_bytes > 0):
            await self._writer.close()
        return self._writer.content_hash

    def cancel(self) -> None:
        self._writer.cancel()


async def _all(steps: Sequence[Awaitable[None]]) -> None:
    """Await all steps, at the same time if there are several; the first error is raised after all have ended."""
    if len(steps) <= 1:
        for step in steps:
            await step
        return
    await finish_all(steps)
