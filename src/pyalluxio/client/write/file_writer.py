"""The writer that programs hold: it gathers bytes into chunks, and hands them to a plan (`plan.py`).

The plan is chosen as late as possible. A file that is closed before its first chunk is full has a known length then,
and may be small. As soon as bytes have to be sent earlier, the file is streamed.
"""

from __future__ import annotations

import logging
from collections.abc import Callable, Mapping, Sequence
from enum import Enum
from typing import Any, TypeVar

from pyalluxio.client.context import Context
from pyalluxio.client.file_info import BlockInfo, FileInfo, WorkerAddress
from pyalluxio.client.tracebacks import end_at_caller
from pyalluxio.client.write.attempt import Attempt, WriteOptions
from pyalluxio.client.write.block_links import LinkedWrite
from pyalluxio.client.write.discard_on_error import DiscardOnError, OnClose
from pyalluxio.client.write.new_file import NewFile
from pyalluxio.client.write.placement import PATIENCE_S
from pyalluxio.client.write.plan import Plan, PlanKind, WholePlan, choose_plan
from pyalluxio.client.write.small import NeedsStream, SmallWrite
from pyalluxio.client.write.streamed import StreamedWrite
from pyalluxio.client.write.write_order import Change
from pyalluxio.errors import AlluxioError, AlreadyExists, InvalidArgument, InvalidFileSize, NotFound, Unavailable
from pyalluxio.ids import BLOCKS_MAX

log = logging.getLogger(__name__)

P = TypeVar("P", bound=WholePlan)


class State(Enum):
    """Whether a writer takes bytes; the values are the words of its error message."""

    OPEN = "open"
    CLOSING = "closing"
    CLOSED = "closed"
    CANCELLED = "cancelled"


@end_at_caller
class AsyncFileWriter:
    """A file being written; used by one task at a time. It exists for readers once `close` has returned."""

    def __init__(self, context: Context, file: NewFile, options: WriteOptions) -> None:
        self.status = file.status()
        self.is_removed = False  # given up, and deleted again
        self.may_be_stored = False  # given up after a worker was told to publish it
        self.change = Change(context, file.path)
        self._attempt = Attempt(context, file, options)
        self._plan: Plan | None = None
        self._state = State.OPEN
        self._buffer = bytearray()
        self._length_bytes = 0  # including the buffer
        self._xattr: dict[str, bytes] = {}
        self._on_error = DiscardOnError(file.path)
        self._failure: AlluxioError | None = None
        context.writers.add(self)

    @classmethod
    async def create(
        cls, context: Context, path: str, creating: Any, options: WriteOptions, *, may_start_over: bool = False
    ) -> AsyncFileWriter:
        """Create a file on the master and return its writer.

        creating        the options of CreateFile
        may_start_over  the caller writes the file again if it `is_refused`, so the master may just reserve it
        """
        kind = _plan_for(context, creating, options, creating.lengthBytes)
        if may_start_over and kind is not PlanKind.STREAMED:
            creating.mayBeDeferred = not options.is_through
            if kind is PlanKind.SMALL and creating.lengthBytes < context.settings_at(path).writer_chunk_bytes:
                creating.mayAwaitPublication = options.is_through
        file = await NewFile.create(context, path, creating)
        writer = cls(context, file, options)
        shortest_bytes = 1 if file.length_bytes is None else file.length_bytes
        if options.is_through and _plan_for(context, creating, options, shortest_bytes, file) is PlanKind.STREAMED:
            try:
                await writer.open_ufs()
            except BaseException:  # also when the caller is cancelled
                await context.to_its_end(writer.cancel())
                if not file.knows_ids:  # official masters keep what a writer gives up, but nothing was written yet
                    await context.to_its_end(file.remove(context))
                raise
        return writer

    # --- for a caller that can write the file again; see `whole_file` -----------------------------------------------

    @property
    def can_start_over(self) -> bool:
        """Whether the caller writes the file again if a worker fails."""
        return self._attempt.workers.can_start_over

    @can_start_over.setter
    def can_start_over(self, value: bool) -> None:
        self._attempt.workers.can_start_over = value

    @property
    def is_refused(self) -> bool:
        """Whether the file was only reserved, and failed for that reason: the leader or the path has changed since."""
        return self._attempt.is_refused

    @property
    def failed_workers(self) -> frozenset[WorkerAddress]:
        """The workers that were found dead, silent or full while this file was written, and those to avoid."""
        return frozenset(self._attempt.workers.failed)

    async def has_other_workers(self) -> bool:
        """Return whether there is a live worker that has not failed."""
        return await self._attempt.workers.has_other_workers()

    def may_be_restarting(self, error: AlluxioError) -> bool:
        """Return whether waiting may help against this error of a worker, as it does while workers restart in turn."""
        return self._attempt.workers.may_recover(error)

    def leave_silent_workers(self) -> None:
        """Fail soon if a worker hangs, whatever the write type: the program that sends the bytes will repeat them."""
        self._attempt.workers.patience_s = PATIENCE_S

    def request_status(self) -> None:
        """Let `close` fetch `completed_status`, which saves a call."""
        self._attempt.returns_status = True

    def request_mode(self, mode: int) -> None:
        """Let `close` set another mode, which saves a call. The file's status shows whether the master has done so."""
        self._attempt.final_mode = mode

    @property
    def completed_status(self) -> FileInfo | None:
        """The status of the path just after `close`; None unless it was requested, and the master has sent it."""
        return self._attempt.completed

    # --- the file interface -----------------------------------------------------------------------------------------

    def tell(self) -> int:
        """Return the bytes written so far."""
        return self._length_bytes

    def expect(self, size_bytes: int) -> None:
        """Announce the length of the file, so that each block reserves its space at once; it may prove wrong.

        Raises:   InvalidFileSize: it needs more blocks than a file may have.
        """
        attempt = self._attempt
        if attempt.file.knows_ids and size_bytes > BLOCKS_MAX * attempt.block_size_bytes:  # official masters allow more
            raise InvalidFileSize.of(attempt.file.path, size_bytes, attempt.block_size_bytes, BLOCKS_MAX)
        attempt.expected_bytes = size_bytes

    def set_xattr(self, xattr: Mapping[str, bytes]) -> None:
        """Give the file extended attributes in the step that completes it, such as a checksum of its content."""
        self._xattr.update(xattr)

    async def open_ufs(self) -> None:
        """Open the stream to the under storage now instead of with the first chunk, if the file is written through."""
        await self._streamed().open_storage()

    async def write(self, data: Any) -> int:
        """Append bytes and return their number; small writes are gathered into chunks.

        An error ends the file: what follows it would leave a hole, so nothing can be written or completed any more.
        """
        self._check_open()
        try:
            view = memoryview(data).cast("B")
            if len(self._buffer) + len(view) < self._attempt.limits.chunk_bytes:
                self._buffer += view
            else:
                await self._send_chunks(view)
        except BaseException as error:
            await self._drop(error)
            raise
        self._length_bytes += len(view)
        return len(view)

    async def flush(self) -> None:
        """Wait until workers and under storage have everything written so far."""
        self._check_open()
        try:
            await self._send_buffer()
            if isinstance(self._plan, StreamedWrite):
                await self._plan.flush()
        except BaseException as error:
            await self._drop(error)
            raise

    async def credit(self, length_bytes: int, md5: str, sha256: str) -> int:
        """For the S3 endpoint: wait until the bucket has taken most bytes so far; see `RemoteWriter.credit`."""
        self._check_open()
        if not isinstance(self._plan, StreamedWrite):
            return 0
        try:
            await self._send_buffer()
            return await self._plan.credit(length_bytes, md5, sha256)
        except BaseException as error:
            await self._drop(error)
            raise

    async def link(self, sources: Sequence[BlockInfo], head_start_id: int = 0) -> None:
        """Take blocks of other files as the whole content of a file that was created as `linked`; nothing is sent.

        head_start_id  has no effect

        Raises:   Unimplemented: masters or workers cannot do that.  Unavailable, NotFound: no worker has a block, or
                  for CACHE_THROUGH all of them.
        """
        await self.fill_by(lambda attempt: LinkedWrite(attempt, sources))

    async def fill_by(self, make_plan: Callable[[Attempt], P]) -> P:
        """Leave the whole content of a file that was created as `linked` to a plan, and return that."""
        self._check_open()
        try:
            if self._length_bytes:
                raise InvalidArgument(f"{self.status.path} cannot be made of other files' blocks: it is not empty.")
            plan = make_plan(self._attempt)
            await plan.fill()
        except BaseException as error:
            await self._drop(error)
            raise
        if self._plan is not None:
            self._plan.cancel()
        self._plan, self._length_bytes = plan, plan.length_bytes
        return plan

    async def close(self) -> None:
        """Commit all blocks and complete the file; on an error the file stays incomplete and the error is raised.

        If the program has failed, the file is discarded: see `discard_on_error`.

        Raises:   the error that ended the file, if one did: closing must not look like success.
        """
        if self._failure is not None:
            raise self._failure
        if self._state is not State.OPEN or (on_close := self._on_error.on_close()) is OnClose.WAIT:
            return
        if on_close is OnClose.DISCARD:
            await self.cancel()
            self._on_error.report_discard()
            return
        self._state = State.CLOSING
        try:
            self._check_length()
            self._attempt.expected_bytes = self._length_bytes
            try:
                await self._finish()
            except Unavailable:
                if not await self._attempt.complete_if_stored(self._xattr):
                    raise
        except BaseException as error:
            await self._drop(error)
            raise
        self._state = State.CLOSED
        self.change.note_done()
        self._end()

    async def cancel(self) -> None:
        """Drop everything, the incomplete file too. The old file, if any, is kept."""
        if self._state is State.OPEN and not self._on_error.is_inherited:
            await self._drop()

    async def abandon(self) -> None:
        """Discard a file that the program did not close."""
        if self._state is State.OPEN and not self._on_error.is_inherited:
            warn_of_discard(self.status.path)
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

    # --- handing bytes to the plan ----------------------------------------------------------------------------------

    def _streamed(self) -> StreamedWrite:
        if self._plan is None:
            self._attempt.check_may_stream()
            self._plan = StreamedWrite(self._attempt)
        if not isinstance(self._plan, StreamedWrite):
            raise InvalidArgument(f"{self.status.path} cannot be written: it consists of linked blocks.")
        return self._plan

    async def _send_chunks(self, view: memoryview) -> None:
        """Send the buffer and as much of `view` as makes whole chunks; the rest of it becomes the new buffer."""
        chunk_bytes, start = self._attempt.limits.chunk_bytes, 0
        if len(view) < chunk_bytes:  # else one short chunk costs less than a copy of each following one
            start = chunk_bytes - len(self._buffer)
            self._buffer += view[:start]
        await self._send_buffer()
        end = len(view) - (len(view) - start) % chunk_bytes
        if end > start:
            await self._streamed().write(view[start:end])
        self._buffer += view[end:]

    async def _send_buffer(self) -> None:
        if self._buffer:
            data, self._buffer = self._buffer, bytearray()
            await self._streamed().write(memoryview(data))

    async def _finish(self) -> None:
        """Send the rest of the content, and complete the file."""
        attempt = self._attempt
        kind = _plan_for(attempt.context, attempt.file.options, attempt.options, self._length_bytes, attempt.file)
        if self._plan is None and kind is PlanKind.SMALL:
            self._plan = SmallWrite(attempt, bytes(self._buffer))
            try:
                await self._plan.write(self._xattr)
                return
            except NeedsStream:
                self._plan = None
        try:
            await self._send_buffer()
            content_hash = await (self._plan or self._streamed()).finish()
        except AlreadyExists as error:
            raise attempt.lost_race(error) from None
        except NotFound:  # a secure worker asks the leader, and a new one knows no reservation
            attempt.is_refused = attempt.file.is_deferred
            raise
        await attempt.complete(self._length_bytes, content_hash, self._xattr)

    # --- ending -----------------------------------------------------------------------------------------------------

    def _check_open(self) -> None:
        self._on_error.check_open()
        if self._state is not State.OPEN:
            raise InvalidArgument(f"{self.status.path} cannot be written: it is {self._state.value}.")

    def _check_length(self) -> None:
        announced_bytes = self._attempt.file.length_bytes
        if announced_bytes not in (None, self._length_bytes):
            raise InvalidArgument(
                f"{self.status.path} was created with length_bytes={announced_bytes}, but {self._length_bytes} bytes "
                "were written. It is discarded."
            )

    async def _drop(self, error: BaseException | None = None) -> None:
        self._state = State.CANCELLED
        self._failure = error if isinstance(error, AlluxioError) else None
        self.may_be_stored = self._plan is not None and self._plan.may_be_stored
        if self._plan is not None:
            self._plan.cancel()
        try:
            if self._attempt.file.knows_ids:
                await self._attempt.context.to_its_end(self._remove())
        finally:
            self._end()

    async def _remove(self) -> None:
        self.is_removed = await self._attempt.remove(may_be_stored=self.may_be_stored)

    def _end(self) -> None:
        self._buffer = bytearray()
        self._attempt.context.writers.discard(self)
        self._attempt.end()


def warn_of_discard(path: str) -> None:
    log.warning("%s was not closed, and is discarded. Close new files, preferably with a `with` block.", path)


def _plan_for(
    context: Context, creating: Any, options: WriteOptions, length_bytes: int, file: NewFile | None = None
) -> PlanKind:
    """Choose the plan by what is known of the servers. The master is known once it has created the `file`."""
    old = context.only_streams
    has_old = bool(old) and any(worker.address in old for worker in context.workers_known)
    is_official = file is not None and not file.knows_ids
    return choose_plan(creating, options, length_bytes, workers_need_streams=has_old, is_master_official=is_official)
