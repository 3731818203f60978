"""One attempt to append: writes the next version of a given file, and replaces that file by compare-and-swap.

The new version is an ordinary file. Only its first bytes need not be sent, where they are already:

    in the cache     a worker that has all the old blocks links them, and extends the last one
    in the storage   if the file is written through, the storage copies its object

What neither can provide, this client reads from the old version and sends again. That covers files that were evicted,
blocks on several workers, and workers that are dead or older. Such a copy puts all blocks on one worker, so the next
append is cheap again.
"""

from __future__ import annotations

import asyncio
import copy
import io
import logging
from collections.abc import Awaitable, Callable, Sequence
from typing import TYPE_CHECKING, Any

from pyalluxio.client import options as request_options
from pyalluxio.client.append import marks
from pyalluxio.client.policy import Locality, Policy
from pyalluxio.client.write.attempt import Attempt, WriteOptions
from pyalluxio.client.write.new_file import NewFile
from pyalluxio.client.write.streamed import StorageStream, StreamedWrite
from pyalluxio.errors import AlluxioError, FileReplaced, InvalidArgument, OutOfRange
from pyalluxio.ufs import attributes, fingerprint
from pyalluxio.wire import appends
from pyalluxio.wire.blocks.checksums import crc32c
from pyalluxio.wire.blocks.small_blocks import BLOCK_LINKS
from pyalluxio.wire.gen.block_link_pb2 import ExtendBlocksRequest
from pyalluxio.wire.methods import method
from pyalluxio.wire.threads import in_thread

if TYPE_CHECKING:
    from pyalluxio.client.file_info import FileInfo, WorkerAddress, WorkerInfo
    from pyalluxio.client.path_calls import PathCalls

log = logging.getLogger(__name__)

PIECE_BYTES = 4 << 20
# A file that is written through and not cached stays so from this length on: the storage can copy it.
CACHED_AGAIN_BYTES_MAX = 5 << 20

Write = Callable[[memoryview], Awaitable[object]]


class NewBytes:
    """The bytes of an append, which each attempt reads again: a buffer, or a file from its position to its end."""

    def __init__(self, data: Any) -> None:
        self._file = data if hasattr(data, "readinto") else None
        self._view = memoryview(data if self._file is None else b"").cast("B")
        self._start = 0 if self._file is None else data.tell()
        self.length: int = len(self._view) if self._file is None else max(0, data.seek(0, io.SEEK_END) - self._start)

    async def read(self, offset: int, count: int) -> memoryview:
        if self._file is None:
            return self._view[offset : offset + count]
        self._file.seek(self._start + offset)
        data = await in_thread(self._file.read, count)
        if len(data) != count:
            raise InvalidArgument(f"The file to append had {self.length} bytes, and now ends at {offset + len(data)}.")
        return memoryview(data)

    async def send(self, write: Write) -> None:
        for offset in range(0, self.length, PIECE_BYTES):
            await write(await self.read(offset, min(PIECE_BYTES, self.length - offset)))


class SameWorkers(Policy):
    """Keeps the blocks of a file together: it picks the workers that have some already, and else like `other`."""

    needs_usage = False

    def __init__(self, other: Policy, preferred: Sequence[WorkerAddress] = ()) -> None:
        self._other = other
        self._preferred = list(preferred)

    def pick(self, candidates: Sequence[WorkerInfo], locality: Locality) -> WorkerInfo:
        return self.pick_for(None, 0, candidates, locality)

    def pick_for(
        self, block_id: int | None, length_bytes: int, candidates: Sequence[WorkerInfo], locality: Locality
    ) -> WorkerInfo:
        by_address = {worker.address: worker for worker in candidates}
        picked = next((by_address[address] for address in self._preferred if address in by_address), None)
        if picked is None:
            picked = self._other.pick_for(block_id, length_bytes, candidates, locality)
            self._preferred.append(picked.address)
        return picked


class _Attempt(Attempt):
    """A version that may have got all its blocks when it was created."""

    first_block_id: int | None = None
    extended_hash = ""  # of the old version, if the storage has it

    async def block_id(self, number: int, *, length_bytes: int | None = None, may_begin_again: bool = False) -> int:
        return await super().block_id(number) if self.first_block_id is None else self.first_block_id + number

    def ufs_command(self) -> Any:
        command = super().ufs_command()
        command.create_ufs_file_options.extended_hash = self.extended_hash
        return command


class Extension:
    """The next version of `old`.

    holders        workers that have all its blocks, and are to have those of the new version
    failed         the workers that have failed it
    may_have_won   it has failed after a step that may still make it the file at its path
    """

    _attempt: _Attempt

    def __init__(
        self, fs: PathCalls, old: FileInfo, new: NewBytes, options: WriteOptions, holders: Sequence[WorkerAddress]
    ) -> None:
        self._fs = fs
        self.old = old
        self._new = new
        self.options = options
        self.holders = holders
        self.failed: set[WorkerAddress] = set()
        self.may_have_won = False

    async def run(self, mark: marks.Mark) -> int:
        """Write the version and return its id. Raises Aborted or AlreadyExists if the path has another file by now."""
        old, options, context = self.old, self.options, self._fs._context
        file = await NewFile.create(context, old.path, self._creating(mark))
        attempt = self._attempt = _Attempt(context, file, options)
        attempt.first_block_id, attempt.workers.can_start_over = file.only_block_id, True
        try:
            content_hash = await (self._write_through() if options.is_through else self._cache())
            self.may_have_won = True
            origin = appends.with_origin(file.created.file_id, old.origin_id)
            await attempt.complete(old.length + self._new.length, content_hash, origin)
        except BaseException:
            self.failed |= attempt.workers.failed
            await context.to_its_end(attempt.remove(may_be_stored=self.may_have_won and options.is_through))
            raise
        finally:
            attempt.end()
        return file.created.file_id

    def _creating(self, mark: marks.Mark) -> Any:
        """Return the options of CreateFile. They repeat the old attributes for masters that do not pass them on."""
        old, options = self.old, self.options
        xattr = attributes.for_new_content(appends.inherited(old.xattr) | attributes.of_copy(old.xattr), is_append=True)
        creating = request_options.create_file(
            self._fs._defaults_at(old.path),
            write_type=options.write_type,
            block_size_bytes=old.block_size_bytes,
            ttl_ms=old.ttl_ms,
            ttl_action=old.ttl_action,
            replication_min=old.replication_min,
            replication_max=old.replication_max,
            xattr=xattr | marks.after(old, mark) | appends.with_origin(appends.UNKNOWN_ID, old.origin_id),
            if_file_id=old.file_id,
            default_mode=old.masked_mode,
        )
        creating.lengthBytes, creating.withAllBlocks = old.length + self._new.length, options.is_cached
        creating.persistenceWaitTime, creating.appenderId = options.persistence_wait_ms, mark.writer_id
        creating.appenderSendsBytes = self._new.length + (0 if self.holders and not options.is_through else old.length)
        return creating

    # --- the cache --------------------------------------------------------------------------------------------------

    async def _cache(self) -> None:
        """Give workers the blocks of the new version."""
        old, new, attempt, shared_bytes = self.old, self._new, self._attempt, 0
        if self.holders and attempt.first_block_id is not None:
            if new.length <= appends.EXTENSION_BYTES_MAX:
                await self._extend(bytes(await new.read(0, new.length)))
                return
            await self._extend(b"")
            shared_bytes = old.length - old.length % old.block_size_bytes
        only_cached = copy.copy(attempt)
        only_cached.options = attempt.options._replace(write_type="MUST_CACHE")
        blocks = StreamedWrite(only_cached)
        blocks.position = shared_bytes
        try:
            await self._send_from(shared_bytes, blocks.write)
            await blocks.finish()
        except BaseException:
            blocks.cancel()
            raise

    async def _extend(self, data: bytes) -> None:
        """Call ExtendBlocks on all holders. As for any new block, one replica is enough."""
        old, attempt, timeout_s = self.old, self._attempt, self._attempt.limits.data_timeout_s
        request = ExtendBlocksRequest(
            fileId=attempt.file.created.file_id,
            sourceFileId=old.file_id,
            sourceLength=old.length,
            blockBytes=old.block_size_bytes,
            data=data,
            crc32c=crc32c(data),
        )

        async def extend(address: WorkerAddress) -> AlluxioError | None:
            try:
                with attempt.workers.step(address, timeout_s):
                    await attempt.context.channel(address).unary(
                        method(BLOCK_LINKS, "ExtendBlocks"), request, timeout_s
                    )
            except AlluxioError as error:
                log.info("The worker at %s has not extended %s: %s", address, old.path, error)
                self.failed.add(address)
                return error
            return None

        errors = [error for error in await asyncio.gather(*map(extend, self.holders)) if error is not None]
        if len(errors) == len(self.holders):
            raise errors[0]

    # --- the storage ------------------------------------------------------------------------------------------------

    async def _write_through(self) -> str | None:
        """Store the new version, and return its content hash."""
        old, attempt = self.old, self._attempt
        if self.options.is_cached and (self.holders or old.length < CACHED_AGAIN_BYTES_MAX):
            try:
                await self._cache()
            except FileReplaced:
                raise
            except AlluxioError as error:
                log.info("%s is written to the under storage only, caching it failed: %s", old.path, error)
        if old.is_persisted and (stored := fingerprint.parse(old.ufs_fingerprint)) is not None:
            attempt.extended_hash = stored.content_hash or ""
        storage = await StorageStream.open(attempt)
        try:
            may_copy = attempt.extended_hash and old.length >= CACHED_AGAIN_BYTES_MAX
            await self._send_from(await storage.copy_stored(old.file_id, old.length) if may_copy else 0, storage.write)
            await storage.prepare()
            self.may_have_won = True
            return await storage.publish()
        except BaseException:
            storage.cancel()
            raise

    async def _send_from(self, position: int, write: Write) -> None:
        """Send the new version from a position in the old one."""
        old = self.old
        if position < old.length:
            try:
                async with await self._fs.open_file(old.path, status=old, read_type="NO_CACHE") as reader:
                    reader.seek(position)
                    for offset in range(position, old.length, PIECE_BYTES):
                        data = await reader.read(min(PIECE_BYTES, old.length - offset))
                        if reader.status.stable_id != old.stable_id:
                            raise FileReplaced.at(old.path, old.file_id)
                        await write(memoryview(data))
            except OutOfRange as error:
                raise FileReplaced.at(old.path, old.file_id) from error
        await self._new.send(write)
