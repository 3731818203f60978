"""Writing a file: bytes go to blocks on workers, to the under storage, or to both, as the write type says.

    MUST_CACHE, TRY_CACHE    blocks
    CACHE_THROUGH            blocks and under storage; when the blocks fail the file goes on without them
    THROUGH                  under storage
    ASYNC_THROUGH            blocks, pinned; the master persists the file after it is complete

A full block is flushed at once and committed when the file is closed: committed earlier, it could be evicted before the
file is complete. Only the oldest of very many blocks are committed earlier, since each holds a stream open.

A full worker lets the writer wait until other files are persisted. If that cannot help, a block of an ASYNC_THROUGH
file is sent as a stream, and the worker puts it into the under storage.

A file that replaces another one is written beside it, at a temporary path that is hidden from listings, and renamed
over the old one when it is complete. While it is open it is renewed, so that the master can distinguish a slow writer
from a dead one (`renewals.py`). An abandoned file is deleted. Official masters support neither: they delete the old
file first, and keep the incomplete one.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Callable, Collection, Coroutine, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, contextmanager, suppress
from functools import partial
from typing import Any

from pyalluxio.client import options as request_options
from pyalluxio.client.context import Context
from pyalluxio.client.file_info import BlockInfo, WorkerAddress
from pyalluxio.client.masters.retry import RESTARTING
from pyalluxio.client.policy import Policy, worker_for_block
from pyalluxio.client.tracebacks import end_at_caller
from pyalluxio.client.write import block_links
from pyalluxio.client.write.block_writer import (
    BlockWriter,
    LocalBlockWriter,
    RemoteWriter,
    Space,
    WriteLimits,
    block_command,
    put_block,
    put_file,
    ufs_file_command,
)
from pyalluxio.client.write.discard_on_error import DiscardOnError, OnClose
from pyalluxio.client.write.new_file import NewFile
from pyalluxio.errors import (
    AlluxioError,
    AlreadyExists,
    InvalidArgument,
    NotFound,
    ResourceExhausted,
    Status,
    Unimplemented,
    from_status,
)
from pyalluxio.wire.small_blocks import SMALL_BLOCK_BYTES_MAX

log = logging.getLogger(__name__)

BLOCKS_OPEN_MAX = 64
# Before further attempts, if no worker is left and they may be restarting.
RESTART_PAUSES_S: Sequence[float] = (1.0, 2.0, 3.0)
_ANOTHER_WORKER = frozenset(
    {Status.UNAVAILABLE, Status.CANCELLED, Status.DEADLINE_EXCEEDED, Status.RESOURCE_EXHAUSTED, Status.UNAUTHENTICATED}
)

_Wait = Callable[[WorkerAddress, float], AbstractContextManager[None]]


class _OnWorker:
    """What is written to one worker; a worker that fails is remembered, so that the file may be tried without it.

    waiting  reports a step of up to so many seconds that takes long
    stream   opens a stream for the same block, which continues after the worker has refused more space to a local one
    """

    def __init__(
        self,
        writer: BlockWriter,
        address: WorkerAddress,
        failed: set[WorkerAddress],
        limits: WriteLimits,
        waiting: _Wait,
        stream: Callable[[], Awaitable[RemoteWriter]] | None = None,
    ) -> None:
        self._stream = stream
        self._writer = writer
        self.address = address
        self._failed = failed
        self._limits = limits
        self._waiting = waiting

    async def write(self, data: memoryview) -> None:
        await self._watched(self._write(data), self._limits.data_timeout_s)

    async def _write(self, data: memoryview) -> None:
        first = self._writer
        try:
            await first.write(data)
        except ResourceExhausted:
            if self._stream is None or not (isinstance(first, LocalBlockWriter) and first.is_refused):
                raise
            self._writer = stream = await self._stream()
            try:
                await first.pass_to(stream)
            finally:
                first.cancel()
            await stream.write(data)

    async def copy(self, data: memoryview, block_id: int, offset: int) -> None:
        assert isinstance(self._writer, RemoteWriter)
        await self._watched(self._writer.copy(data, block_id, offset), self._limits.data_timeout_s)

    async def flush(self) -> None:
        await self._watched(self._writer.flush(), self._limits.flush_timeout_s)

    async def confirm(self) -> None:
        assert isinstance(self._writer, RemoteWriter)
        await self._watched(self._writer.confirm(), self._limits.flush_timeout_s)

    async def close(self) -> None:
        await self._watched(self._writer.close(), self._limits.close_timeout_s)

    def cancel(self) -> None:
        self._writer.cancel()

    async def _watched(self, work: Coroutine[Any, Any, None], timeout_s: float) -> None:
        with _noting_failure(self.address, self._failed), self._waiting(self.address, timeout_s):
            await work


@contextmanager
def _noting_failure(address: WorkerAddress, failed: set[WorkerAddress]) -> Iterator[None]:
    """Add a worker to `failed` if another one might succeed where it fails."""
    try:
        yield
    except AlluxioError as error:
        if error.status in _ANOTHER_WORKER:
            failed.add(address)
        raise


@end_at_caller
class AsyncFileWriter:
    """A file being written; used by one task at a time. It exists for readers once `close` has returned."""

    def __init__(
        self,
        context: Context,
        file: NewFile,
        write_type: str,
        *,
        replication: int = 1,
        persistence_wait_ms: int = 0,
        policy: Policy | None = None,
        avoid: Collection[WorkerAddress] = (),
        acl: Any = None,
    ) -> None:
        settings = self._settings = context.settings_at(file.path)
        self._context = context
        self._file = file
        self.status = status = file.status()
        self.is_removed = False  # given up, and deleted again
        self.can_start_over = False  # its caller writes the file again if a worker fails
        self.is_refused = False  # it was deferred, and the leader or the path has changed since
        self._may_exist = not file.is_deferred
        self._write_type = write_type
        self._replication = max(1, replication)
        self._persistence_wait_ms = persistence_wait_ms
        self._policy = policy or settings.write_policy
        self._acl = acl
        self._block_size = status.block_size_bytes
        self._limits = WriteLimits(
            chunk_bytes=settings.writer_chunk_bytes,
            data_timeout_s=settings.write_timeout_s,
            flush_timeout_s=settings.flush_timeout_s,
            close_timeout_s=settings.close_timeout_s,
        )
        self._expected_bytes: int | None = file.options.lengthBytes if file.options.HasField("lengthBytes") else None
        self._may_overflow = write_type == "ASYNC_THROUGH"
        self._with_blocks = write_type != "THROUGH"
        self._with_ufs = write_type in ("CACHE_THROUGH", "THROUGH")
        self._held = bytearray()
        self._whole = b""  # all of a small file, once it is being closed
        self._has_whole: WorkerAddress | None = None  # the worker that has just taken it by one call
        self._position = 0  # handed on, without what is held
        self._current: list[_OnWorker] = []
        self._current_position = 0
        self._source_id: int | None = None  # the latest block, if the worker that stores the file can read it
        self._finished: list[list[_OnWorker]] = []
        self._block_count = 0
        self._ufs: RemoteWriter | None = None
        self._to_ufs: _OnWorker | None = None
        self._may_be_stored = False
        self._xattr: dict[str, bytes] = {}
        self._linked: block_links.Stored | None = None  # all of a linked file that is written through
        self._avoided = frozenset(avoid)
        self._failed: set[WorkerAddress] = set(avoid)
        self._state = "open"
        self._on_error = DiscardOnError(file.path)
        self._failure: AlluxioError | None = None
        context.writers.add(self)
        if file.is_beside:
            context.renewals.add(self, file.created, settings.defaults)

    @property
    def failed_workers(self) -> frozenset[WorkerAddress]:
        """The workers that were found dead, silent or full while this file was written, and those to avoid."""
        return frozenset(self._failed)

    async def has_other_workers(self) -> bool:
        """Return whether there is a live worker that has not failed."""
        return any(worker.address not in self._failed for worker in await self._context.workers(fresh=True))

    def may_be_restarting(self, error: AlluxioError) -> bool:
        """Return whether the workers may be restarting in turn, so that waiting helps against this error of one.

        The others need not have failed: one that is about to stop is taken from the master's list first.
        """
        return error.status in RESTARTING and self._context.has_seen_several_workers

    # --- the file interface -----------------------------------------------------------------------------------------

    def tell(self) -> int:
        """Return the bytes written so far."""
        return self._position + len(self._held)

    async def write(self, data: Any) -> int:
        """Append bytes and return their number; small writes are gathered into chunks.

        An error ends the file: what follows it would leave a hole, so nothing can be written or completed any more.
        """
        self._check_open()
        try:
            return await self._write(data)
        except BaseException as error:
            await self._drop(error)
            raise

    async def _write(self, data: Any) -> int:
        view = memoryview(data).cast("B")
        chunk = self._limits.chunk_bytes
        if len(self._held) + len(view) < chunk:
            self._held += view
            return len(view)
        start = 0
        if self._held:
            start = chunk - len(self._held)
            self._held += view[:start]
            held, self._held = self._held, bytearray()
            await self._send(memoryview(held))
        rest = len(view) - start
        whole = rest - rest % chunk
        if whole:
            await self._send(view[start : start + whole])
        self._held += view[start + whole :]
        return len(view)

    async def flush(self) -> None:
        """Wait until workers and under storage have everything written so far."""
        self._check_open()
        try:
            await self._send_held()
            await self._flush()
        except BaseException as error:
            await self._drop(error)
            raise

    async def _flush(self) -> None:
        try:
            for writer in self._current:
                await writer.flush()
        except AlluxioError as error:
            await self._blocks_failed(error)
        if self._to_ufs is not None:
            await self._to_ufs.flush()

    async def close(self) -> None:
        """Commit all blocks and complete the file; on an error the file stays incomplete and the error is raised.

        If the program has failed, the file is discarded: see `discard_on_error`.

        Raises:   the error that ended the file, if one did: closing must not look like success.
        """
        if self._failure is not None:
            raise self._failure
        if self._state != "open" or (on_close := self._on_error.on_close()) is OnClose.WAIT:
            return
        if on_close is OnClose.DISCARD:
            await self.cancel()
            return
        try:
            self._check_length()
            self.expect(self.tell())
            if not self._position and len(self._held) <= min(SMALL_BLOCK_BYTES_MAX, self._block_size):
                self._whole = bytes(self._held)
            await self._send_held()
            self._state = "closing"
            await self._commit()
        except BaseException as error:
            await self._drop(error)
            raise
        self._state = "closed"
        self._has_ended()

    def _check_length(self) -> None:
        options = self._file.options
        if options.HasField("lengthBytes") and options.lengthBytes != self.tell():
            raise InvalidArgument(
                f"{self.status.path} was created with length_bytes={options.lengthBytes}, but {self.tell()} bytes were "
                "written. It is discarded."
            )

    def expect(self, size_bytes: int) -> None:
        """Announce the length of the file, so that each block reserves its space at once; it may prove wrong."""
        self._expected_bytes = size_bytes

    def _space(self) -> Space:
        """Return what the block needs that begins at the position."""
        planned_bytes = min(self._block_size, self._settings.reserve_bytes)
        if self._expected_bytes is None or self._expected_bytes <= self._position:
            return Space(planned_bytes)
        return Space(min(planned_bytes, self._expected_bytes - self._position), self._expected_bytes)

    def set_xattr(self, xattr: Mapping[str, bytes]) -> None:
        """Give the file extended attributes in the step that completes it, such as a checksum of its content."""
        self._xattr.update(xattr)

    async def link(self, sources: Sequence[BlockInfo], head_start_id: int = 0) -> None:
        """Take blocks of other files as the whole content of a file that was created as `linked`; nothing is sent.

        head_start_id  the blocks were offered to their worker under this id; see `block_links.store_ahead`

        Raises:   Unimplemented: masters or workers cannot do that.  Unavailable, NotFound: no worker has a block, or
                  for CACHE_THROUGH all of them.
        """
        self._check_open()
        try:
            lengths = [source.length for source in sources]
            size = block_links.common_block_size(lengths) or 0
            fits = size == self._block_size or (len(lengths) == 1 and 0 < size < self._block_size)
            if not fits or self.tell() or not self._with_blocks:
                raise InvalidArgument(
                    f"{self.status.path} cannot be made of these blocks: all but the last must have {self._block_size} "
                    "bytes, and the file must be empty and cached."
                )
            if self._file.only_block_id is None or not self._file.options.withAllBlocks:
                raise Unimplemented(f"The master has not given {self.status.path} its {len(sources)} blocks at once.")
            if self._with_ufs:
                address = await block_links.worker_with_all(self._context, sources, self._policy)
                self._linked = block_links.Stored(address, sources, head_start_id)
            first_id, timeout_s = self._file.only_block_id, self._limits.data_timeout_s
            await block_links.link_all(self._context, first_id, sources, self._replication, timeout_s)
        except BaseException as error:
            await self._drop(error)
            raise
        self._position = sum(lengths)

    async def cancel(self) -> None:
        """Drop everything, the incomplete file too. The old file, if any, is kept."""
        if self._state == "open" and not self._on_error.is_inherited:
            await self._drop()

    async def abandon(self) -> None:
        """Discard a file that the program did not close."""
        if self._state == "open" and not self._on_error.is_inherited:
            log.warning(
                "%s was not closed, and is discarded. Close new files, preferably with a `with` block.", self._file.path
            )
            await self.cancel()

    async def __aenter__(self) -> AsyncFileWriter:
        self._on_error.enter_with()
        return self

    async def __aexit__(self, kind: type[BaseException] | None, *_: object) -> None:
        self._on_error.leave_with()
        if kind is None:
            await self.close()
        else:
            await self.cancel()

    # --- sending ----------------------------------------------------------------------------------------------------

    async def _send_held(self) -> None:
        if self._held:
            held, self._held = self._held, bytearray()
            await self._send(memoryview(held))

    async def _send(self, view: memoryview) -> None:
        if self._with_ufs and self._ufs is None and not self._whole:
            await self.open_ufs()
        while view:
            offset = self._current_position
            part = view[: self._block_size - offset] if self._with_blocks else view
            if self._with_blocks:
                try:
                    await self._send_to_block(part)
                except AlluxioError as error:
                    await self._blocks_failed(error)
            if self._to_ufs is not None:
                if self._with_blocks and self._source_id is not None:
                    await self._to_ufs.copy(part, self._source_id, offset)
                else:
                    await self._to_ufs.write(part)
            self._position += len(part)
            view = view[len(part) :]

    async def _send_to_block(self, part: memoryview) -> None:
        if not self._current:
            await self._open_block()
        await _all([writer.write(part) for writer in self._current])
        self._current_position += len(part)
        if self._current_position == self._block_size:
            await self._finish_block()

    async def _open_block(self) -> None:
        """Take a new block id and open it on as many workers as there shall be copies."""
        try:
            block_id = await self._new_block_id()
        except NotFound:
            if not await self._begin_again():
                raise
            block_id = await self._new_block_id()
        self._block_count += 1
        self._current, self._current_position, self._source_id = [], 0, None
        used: set[WorkerAddress] = set()
        for copy in range(self._replication):
            try:
                writer, address = await self._open_copy(block_id, used)
            except AlluxioError as error:
                if copy == 0:
                    raise
                log.warning("Block %d has %d of %d copies: %s", block_id, copy, self._replication, error)
                return
            if writer is not None:
                stream = partial(self._open_stream, address, block_id, self._space()) if self._may_overflow else None
                self._current.append(_OnWorker(writer, address, self._failed, self._limits, self._waiting, stream))
            used.add(address)
            is_storing = self._to_ufs is not None and self._to_ufs.address == address
            if is_storing and isinstance(writer, LocalBlockWriter) and writer.is_source:
                self._source_id = block_id

    async def _new_block_id(self) -> int:
        if self._file.only_block_id is not None and not self._block_count:
            return self._file.only_block_id
        created = self._file.created
        options = request_options.new_block(self._settings.defaults, created.file_id, len(self._whole) or None)
        return await self._context.master.new_block_id(created.path, self._block_count, options)

    async def _begin_again(self) -> bool:
        """Create the file again if that loses nothing; return whether it did.

        After a long sleep of the computer the master considers the writer dead. If the file to be replaced is missing
        as well, its directory was deleted and must not be created again.
        """
        file = self._file
        if not file.is_beside or self._block_count or self._ufs is not None:
            return False
        try:
            await self._context.master.get_status(file.path, request_options.get_status(self._settings.defaults))
        except NotFound:
            return False
        file.options.commonOptions.operationId.CopyFrom(request_options.operation_id())
        self._file = file = await NewFile.create(self._context, file.path, file.options)
        if file.is_beside:
            self._context.renewals.add(self, file.created, self._settings.defaults)
        return True

    async def _open_copy(self, block_id: int, used: set[WorkerAddress]) -> tuple[BlockWriter | None, WorkerAddress]:
        """Open a block on a worker, on another one when the first cannot."""
        last: AlluxioError | None = None
        # A restart ends the streams that are open. Other files start over, or go on without the cache.
        may_wait = not (self._finished or used or self.can_start_over or self._with_ufs)
        pauses_s = iter(RESTART_PAUSES_S if may_wait else ())
        full: WorkerAddress | None = None
        while True:
            workers = await self._context.answering_workers(self._failed, fresh=last is not None)
            try:
                address = worker_for_block(
                    workers, self._block_size, self._settings.locality, self._policy, self._failed | used
                )
            except AlluxioError as error:
                if full is not None and self._may_overflow and not used:
                    # A block can only overflow into the under storage once its file exists.
                    self.is_refused = self._file.is_deferred
                    if not self.is_refused:
                        self._failed.discard(full)
                        with _noting_failure(full, self._failed):
                            return await self._open_stream(full, block_id, self._space()), full
                await self._wait_for_workers(pauses_s, last, error)
                continue
            try:
                with self._waiting(address, self._limits.data_timeout_s, is_opening=True):
                    return await self._open_on(address, block_id), address
            except AlluxioError as error:
                if error.status not in _ANOTHER_WORKER:
                    raise
                log.info("The worker at %s cannot take block %d: %s", address, block_id, error)
                self._failed.add(address)
                last = error
                if error.status is Status.RESOURCE_EXHAUSTED:
                    full = full or address

    def _waiting(
        self, address: WorkerAddress, timeout_s: float, *, is_opening: bool = False
    ) -> AbstractContextManager[None]:
        """Watch a step. A silent worker is left only if that loses nothing, since it may just be paused.

        One that is publishing the file is never left: when it wakes up, it could replace a newer file.
        """
        may_leave = is_opening or (self.can_start_over and not self._may_be_stored)
        can_take_over = (lambda other: other not in self._failed) if may_leave else None
        return self._context.silent.waiting(self.status.path, address, timeout_s, can_take_over)

    async def _open_on(self, address: WorkerAddress, block_id: int) -> BlockWriter | None:
        """Return a writer for a block; None if one call has written and committed all of it."""
        settings, context = self._settings, self._context
        channel = context.channel(address)
        tier, medium = settings.defaults.write_tier, settings.target_media
        if self._whole and self._replication == 1 and address not in context.only_streams:
            count = context.moved.written if context.may_short_circuit(address, settings) else None
            try:
                await put_block(
                    channel,
                    block_id,
                    self._whole,
                    tier=tier,
                    medium=medium,
                    limits=self._limits,
                    count=count,
                    is_written_through=self._with_ufs,
                )
                self._has_whole = address
                return None
            except Unimplemented:
                context.only_streams.add(address)
        if context.may_short_circuit(address, settings):
            try:
                return await LocalBlockWriter.open(
                    channel,
                    block_id,
                    tier=tier,
                    medium=medium,
                    pin=self._may_overflow,
                    space=self._space(),
                    limits=self._limits,
                    count=context.moved.written,
                )
            except AlluxioError:
                raise
            except OSError as error:
                context.short_circuit_failed(address, error)
        return await self._open_stream(address, block_id, self._space())

    async def _open_stream(self, address: WorkerAddress, block_id: int, space: Space) -> RemoteWriter:
        tier, medium = self._settings.defaults.write_tier, self._settings.target_media
        command = block_command(block_id, tier=tier, medium=medium, pin=self._may_overflow, space=space)
        return await RemoteWriter.open(self._context.channel(address), command, self._limits)

    async def open_ufs(self) -> None:
        """Open the file of the under storage, through one worker for the whole file."""
        last: AlluxioError | None = None
        self._failed &= self._avoided  # one that could not cache a block, as when it is full, may store the file
        pauses_s = iter(RESTART_PAUSES_S)
        while self._ufs is None:
            workers = await self._context.answering_workers(self._failed, fresh=last is not None)
            try:
                address = worker_for_block(workers, 0, self._settings.locality, self._policy, self._failed)
            except AlluxioError as error:
                await self._wait_for_workers(pauses_s, last, error)
                continue
            channel = self._context.channel(address)
            try:
                with self._waiting(address, self._limits.data_timeout_s, is_opening=True):
                    self._ufs = await RemoteWriter.open(channel, self._ufs_command(), self._limits)
                self._to_ufs = _OnWorker(self._ufs, address, self._failed, self._limits, self._waiting)
            except AlluxioError as error:
                if error.status not in _ANOTHER_WORKER:
                    raise
                self._failed.add(address)
                last = error

    async def _wait_for_workers(
        self, pauses_s: Iterator[float], last: AlluxioError | None, none_left: AlluxioError
    ) -> None:
        """Pause before all workers are tried again; raise the last one's error if that cannot help."""
        if last is None:
            raise none_left
        if not self.may_be_restarting(last) or (pause_s := next(pauses_s, None)) is None:
            raise self._with_path(last) from none_left
        log.warning("%s waits for the workers, which may be restarting: %s", self.status.path, last)
        await asyncio.sleep(pause_s)
        self._failed &= self._avoided

    def _ufs_command(self) -> Any:
        status = self._file.created
        return ufs_file_command(
            ufs_path=status.ufs_path,
            mount_id=status.mount_id,
            owner=status.owner,
            group=status.group,
            mode=status.mode,
            acl=self._acl,
            file_id=status.file_id,
        )

    def _with_path(self, error: AlluxioError) -> AlluxioError:
        """Return a worker's error with the path of the file, since a worker knows only blocks."""
        return from_status(error.status, f"Cannot write {self.status.path}: {error}")

    async def _finish_block(self) -> None:
        await _all([writer.flush() for writer in self._current])
        self._finished.append(self._current)
        self._current, self._current_position = [], 0
        if len(self._finished) > BLOCKS_OPEN_MAX:
            await _all([writer.close() for writer in self._finished.pop(0)])

    async def _blocks_failed(self, error: AlluxioError) -> None:
        """Without the under storage a failed block fails the file; with it the file goes on uncached."""
        if self._write_type != "CACHE_THROUGH":
            raise error
        log.warning("%s is written to the under storage only, caching it failed: %s", self.status.path, error)
        self._with_blocks = False
        self._cancel_blocks()

    # --- ending -----------------------------------------------------------------------------------------------------

    async def _commit(self) -> None:
        if self._with_blocks:
            try:
                blocks = [*self._finished, self._current]
                await _all([writer.close() for copies in blocks for writer in copies])
            except AlluxioError as error:
                await self._blocks_failed(error)
        ufs_length: int | None = None
        content_hash: str | None = None
        if self._with_ufs:
            store = self._store_deferred if self._file.is_deferred else self._store
            ufs_length, content_hash = self._position, await store()
        persist = self._write_type == "ASYNC_THROUGH" and self._persistence_wait_ms != -1
        created = self._file.created
        options = request_options.complete_file(
            self._settings.defaults,
            ufs_length=ufs_length,
            content_hash=content_hash,
            file_id=created.file_id,
            persist=persist,
            persistence_wait_ms=self._persistence_wait_ms,
            xattr=self._xattr,
        )
        master, file = self._context.master, self._file
        replacing = request_options.replace_file(file.options) if file.is_beside else None
        if replacing is not None and file.is_deferred:
            request_options.announce_rename(options, created.path, file.path, replacing)
        if not await self._complete(options) and self._xattr:
            wanted = request_options.set_attribute(self._settings.defaults, xattr=self._xattr)
            await master.set_attribute(created.path, wanted)
        if replacing is not None:
            await self._replace(replacing)

    async def _store(self) -> str | None:
        """Give the file its name in the under storage; return its content hash, if the storage has one."""
        if self._linked is not None:
            return await self._store_linked(self._linked)
        if self._ufs is None and self._has_whole is not None:
            with suppress(Unimplemented):
                return await self._put_file(self._has_whole)
        if self._ufs is None:
            await self.open_ufs()
            assert self._to_ufs is not None
            await self._to_ufs.write(memoryview(self._whole))
        assert self._ufs is not None and self._to_ufs is not None
        if self.can_start_over:
            await self._to_ufs.confirm()  # the last moment at which a silent worker can be left
        self._may_be_stored = True
        await self._to_ufs.close()
        return self._ufs.content_hash

    async def _store_deferred(self) -> str | None:
        """Like `_store`, by one call: only workers that know it ask the leader, which keeps the path locked."""
        try:
            if self._linked is not None:
                return await self._store_linked(self._linked)
            if self._has_whole is None:
                raise Unimplemented(f"No worker has taken {self.status.path} by one call.")
            return await self._put_file(self._has_whole)
        except (NotFound, Unimplemented):
            self.is_refused = True
            raise

    async def _store_linked(self, blocks: block_links.Stored) -> str | None:
        self._may_be_stored = True
        with _noting_failure(blocks.address, self._failed), self._waiting(blocks.address, blocks.timeout_s):
            return await block_links.store(self._context, blocks, self._ufs_command())

    async def _put_file(self, address: WorkerAddress) -> str | None:
        """Store a small file by one call. No other worker is tried: this one may have published it before it failed."""
        channel, limits = self._context.channel(address), self._limits
        self._may_be_stored = True
        with _noting_failure(address, self._failed), self._waiting(address, limits.close_timeout_s):
            return await put_file(channel, self._ufs_command(), self._whole, limits)

    async def _complete(self, options: Any) -> bool:
        """Complete the file on the master; return whether it has taken the extended attributes."""
        self._may_exist = True
        try:
            return await self._context.master.complete_file(self._file.created.path, options)
        except (NotFound, AlreadyExists):
            self.is_refused = self._file.is_deferred
            raise

    async def _replace(self, options: Any) -> None:
        """Rename the complete file over the one that it replaces."""
        file, master = self._file, self._context.master
        if await master.rename(file.created.path, file.path, options):
            return
        # Another kind of master leads by now, which has left the file the time to live of a temporary one.
        wanted = file.options.commonOptions
        ttl = request_options.set_ttl(self._settings.defaults, wanted.ttl, wanted.ttlAction)
        await master.set_attribute(file.path, ttl)

    async def _drop(self, error: BaseException | None = None) -> None:
        self._state = "cancelled"
        self._failure = error if isinstance(error, AlluxioError) else None
        self._held = bytearray()
        self._cancel_blocks()
        if self._ufs is not None:
            self._ufs.cancel()
        try:
            if self._file.knows_ids:
                await self._context.to_its_end(self._remove())
        finally:
            self._has_ended()

    async def _remove(self) -> None:
        was_deleted = await self._file.remove(self._context, may_be_stored=self._may_be_stored)
        self.is_removed = was_deleted or not self._may_exist

    def _has_ended(self) -> None:
        self._context.writers.discard(self)
        if self._file.is_beside:
            self._context.renewals.remove(self)

    def _cancel_blocks(self) -> None:
        for copies in [*self._finished, self._current]:
            for writer in copies:
                writer.cancel()
        self._finished, self._current = [], []

    def _check_open(self) -> None:
        self._on_error.check_open()
        if self._state != "open":
            raise InvalidArgument(f"{self.status.path} cannot be written: it is {self._state}.")


async def _all(works: Sequence[Any]) -> None:
    """Await every one, at the same time when there are several; the first error is raised after all have ended."""
    if len(works) <= 1:
        for work in works:
            await work
        return
    for result in await asyncio.gather(*works, return_exceptions=True):
        if isinstance(result, BaseException):
            raise result
