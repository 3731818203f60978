"""The places that a range of a block can be read from: a file on this host, or a worker.

A source reads one range once, and raises an error if it cannot. It neither retries nor knows of other sources:
`failover.py` does that. To read from a new kind of place, subclass `BlockSource` and let a `Sources` choose it.
"""

from __future__ import annotations

import asyncio
from abc import ABC, abstractmethod
from collections import OrderedDict
from collections.abc import Callable, Hashable
from contextlib import AbstractContextManager, nullcontext, suppress
from functools import partial
from typing import TYPE_CHECKING, Protocol

from pyalluxio.client.policy import Source
from pyalluxio.client.read.block_folders import BlockFolders
from pyalluxio.client.read.block_reader import (
    CLOSE_TIMEOUT_S,
    LocalBlockReader,
    ReadRange,
    RemoteBlockReader,
    damaged_on_the_way,
    ended_early,
)
from pyalluxio.errors import AlluxioError, Cancelled, InvariantViolated, Status, Unavailable
from pyalluxio.obs.request_id import current_id, new_id
from pyalluxio.wire.blocks.read_frames import BLOCK, CHECKED, DATA_BYTES_MAX, request
from pyalluxio.wire.links.read_link import Damaged, LinkFailed, ReadLink

if TYPE_CHECKING:
    from pyalluxio.client.context import Context
    from pyalluxio.client.file_info import BlockInfo, WorkerAddress
    from pyalluxio.wire.client.channel import Channel

# How many block files of one file stay open. In a larger file, the further blocks take turns in one of these slots.
LOCAL_BLOCKS_OPEN_MAX = 16
# A block that had this many turns is read often. It gets a slot of its own, which costs about as much as they did.
TURNS_MAX = 32

NOTHING = memoryview(b"")

# What a source waits for: a stream, the first bytes of its range, further ones, a block's file, the end of a stream.
CONNECT, FIRST, NEXT, FILE, CLOSE = "connect", "first", "next", "file", "close"
# Wraps each wait for a worker, given what it is for and how many bytes. It may end the wait with Unavailable, or with
# Overtaken, whose result is another source and its first bytes; see `FileSources.watch`.
Watch = Callable[[str, int], AbstractContextManager[object]]


def unwatched(step: str, size_bytes: int) -> AbstractContextManager[object]:
    """Let a wait last until its deadline."""
    return nullcontext()


class BlockSource(ABC):
    """One range of one block at one place: `open`, `read` until the range ends, and then `close` or `abort`.

    `open` and the reads raise an AlluxioError if the place fails. A read that returns no bytes means that the source
    was closed without any fault, and that a source has to be chosen again.
    """

    # Identifies the place in the set of those that have failed.
    name: Hashable
    # Whether the source has `read_into`, which saves a copy.
    fills_buffers = False
    # Whether it stands in for a worker that is late. It caches nothing, and may end before the range does.
    is_detour = False

    @abstractmethod
    async def open(self) -> None:
        """Request the range."""

    @abstractmethod
    async def read(self, size: int) -> memoryview:
        """Return the next bytes. The caller needs `size` of them now, but takes any number within the range."""

    async def read_into(self, view: memoryview) -> int:
        """Write the next bytes to the start of `view`, and return their number."""
        raise InvariantViolated(f"{type(self).__name__} does not fill buffers.")

    @abstractmethod
    async def close(self) -> None:
        """Release the source in an orderly way, also before the end of the range."""

    async def abort(self) -> None:
        """Release the source after a failure, without waiting for a server that may not answer."""
        await self.close()


# --- a worker ---------------------------------------------------------------------------------------------------------


class Workers(Protocol):
    """The connections to workers."""

    def channel(self, address: WorkerAddress) -> Channel: ...


class WorkerSource(BlockSource):
    """A worker sends the range, from its own replica or from the under storage.

    That is one request on a read link. If the link breaks or delivers damaged bytes, the rest is requested once more,
    and the worker then verifies and mends what it sends.

    Without a link it is a ReadBlock stream.
    """

    def __init__(
        self, workers: Workers, place: Source, what: ReadRange, timeout_s: float, watch: Watch = unwatched
    ) -> None:
        self.name = place.address
        self.place = place
        self.what = what
        self._workers = workers
        self._timeout_s = timeout_s
        self.watch = watch
        self._step = FIRST
        self._link: ReadLink | None = None
        self._flags = self._received_bytes = 0  # of its request
        self._stream: RemoteBlockReader | None = None

    @property
    def is_streaming(self) -> bool:
        """Whether `close` has to wait for the worker."""
        return self._stream is not None or (self._link is not None and not self._link.has_ended)

    async def open(self) -> None:
        channel, what, done = self._workers.channel(self.place.address), self.what, self._received_bytes
        rest = what._replace(offset=what.offset + done, length=what.length - done)
        link = self._link = channel.idle_link()
        if link is None and (channel.has_read_links or not channel.is_authenticated):
            with self.watch(CONNECT, 0):
                link = self._link = await channel.read_link()
        self.fills_buffers = link is not None
        if link is None:
            with self.watch(CONNECT, 0):
                self._stream = await RemoteBlockReader.open(channel, rest, self._timeout_s)
            return
        link.timeout_s, name = self._timeout_s, (current_id() or new_id()).encode()
        subject = rest.message().SerializeToString()
        try:
            await link.ask(request(BLOCK, self._flags, rest.block_id, rest.offset, rest.length, subject, name))
        except LinkFailed as failure:
            await self._ask_again(failure)

    async def _ask_again(self, failure: LinkFailed) -> None:
        self._release_link()
        if self._flags & CHECKED:
            begin, end = self.what.offset + self._received_bytes, self.what.offset + self.what.length
            raise damaged_on_the_way(self.what, begin, end) if isinstance(failure, Damaged) else failure
        self._flags = CHECKED
        await self.open()

    async def read(self, size: int) -> memoryview:
        if self._link is not None:
            view = memoryview(bytearray(min(self.what.length - self._received_bytes, DATA_BYTES_MAX)))
            if count := await self.read_into(view):
                return view[:count]
        if self._stream is None or self._stream.is_complete:
            return NOTHING
        with self._next_wait():
            return await self._stream.next_chunk() or NOTHING

    async def read_into(self, view: memoryview) -> int:
        what = self.what
        while (link := self._link) is not None and self._received_bytes < what.length:
            try:
                with self._next_wait():
                    count = await link.fill(view[: what.length - self._received_bytes])
            except LinkFailed as failure:
                await self._ask_again(failure)
                continue
            except Cancelled as error:  # the worker has stopped
                raise Unavailable(str(error)) from error
            if not count:
                raise ended_early(what, what.offset + self._received_bytes)
            self._received_bytes += count
            return count
        return 0

    def _next_wait(self) -> AbstractContextManager[object]:
        step, self._step = self._step, NEXT
        return self.watch(step, min(self.what.length, self.what.chunk_bytes))

    async def close(self) -> None:
        try:
            if self.is_streaming:
                with suppress(AlluxioError, TimeoutError), self.watch(CLOSE, 0):
                    if self._link is not None:
                        async with asyncio.timeout(CLOSE_TIMEOUT_S):
                            await self._link.finish(stops=self._received_bytes < self.what.length)
                    elif self._stream is not None:
                        await self._stream.close()
        finally:
            self._release_link()

    async def abort(self) -> None:
        self._release_link()
        if self._stream is not None:
            self._stream.cancel()

    def _release_link(self) -> None:
        link, self._link = self._link, None
        if link is not None:
            link.release()


# --- a file on this host ----------------------------------------------------------------------------------------------


class UnusableFile(Exception):
    """A block's file is missing, forbidden, too short, damaged or unreadable. Its worker may still send the block."""


class LocalFileSource(BlockSource):
    """This process reads the worker's file of the block itself (short circuit).

    The file belongs to `OpenBlockFiles` and stays open after `close`, so the next read of the block needs no call.
    """

    fills_buffers = True

    def __init__(
        self,
        files: OpenBlockFiles,
        block: BlockInfo,
        offset: int,
        worker: WorkerAddress | None = None,
        watch: Watch = unwatched,
    ) -> None:
        """Prepare to read from byte `offset` of a block. Without a `worker`, only a file that is open is used."""
        self.name = self._worker = worker
        self._files = files
        self._block = block
        self._offset = offset
        self._watch = watch
        self._file = files.by_offset.get(block.offset)

    async def open(self) -> None:
        if self._file is None and self._worker is not None:
            self._file = await self._files.open(self._worker, self._block, self._watch)

    async def read(self, size: int) -> memoryview:
        assert self._file is not None
        try:
            data = await self._file.read(self._offset, size)
        except OSError:
            data = b""
        self._offset += len(data)
        if not data:
            await self._give_up(self._file)
        return memoryview(data)

    async def read_into(self, view: memoryview) -> int:
        assert self._file is not None
        try:
            count = await self._file.pread(view, self._offset)
        except OSError:
            count = 0
        self._offset += count
        if not count:
            await self._give_up(self._file)
        return count

    async def _give_up(self, file: LocalBlockReader) -> None:
        """Raise UnusableFile for a file that returned nothing, unless another read has closed it to take its slot."""
        if not file.is_closed:
            await self._files.forget(self._block)
            raise UnusableFile

    async def close(self) -> None:
        """Do nothing."""


class OpenBlockFiles:
    """The open block files of one file, at most LOCAL_BLOCKS_OPEN_MAX. Any thread may look into `by_offset`."""

    def __init__(self, context: Context, timeout_s: float, *, promote: bool, grant: bytes = b"") -> None:
        """With `promote` every block is opened by asking its worker, which first moves it to the top tier."""
        self._context = context
        self._timeout_s = timeout_s
        self._promote = promote
        self._grant = grant
        # By the position of the block in the file. The first one is closed when a slot is needed.
        self.by_offset: OrderedDict[int, LocalBlockReader] = OrderedDict()
        self._turns: dict[int, int] = {}  # by block id
        self._locked_by: dict[LocalBlockReader, WorkerAddress] = {}  # files that were opened by asking
        self._is_closed = False

    def open_now(self, block: BlockInfo) -> bool:
        """Open a block in a known folder of any worker that has it, from any thread; return whether that worked."""
        for location in () if self._promote or len(self.by_offset) >= LOCAL_BLOCKS_OPEN_MAX else block.locations:
            file = self._context.shared(BlockFolders).open(location.address, block)
            if file is not None:
                self._context.silent.hit_count += 1
                if self.by_offset.setdefault(block.offset, file) is not file or self._is_closed:
                    file.close_now()
                return not self._is_closed
        return False

    async def open(self, worker: WorkerAddress, block: BlockInfo, watch: Watch) -> LocalBlockReader:
        """Return a worker's file of a block: by its name if the folder is known, and else by asking the worker.

        Raises:   UnusableFile.  The error of the worker.
        """
        is_brief = len(self.by_offset) >= LOCAL_BLOCKS_OPEN_MAX
        if is_brief:
            turns = self._turns[block.block_id] = self._turns.get(block.block_id, 0) + 1
            is_brief = turns % TURNS_MAX != 0
        file = None if self._promote else self._context.shared(BlockFolders).open(worker, block, is_brief=is_brief)
        if file is None:
            file = await self._ask_for(worker, block, watch, is_brief=is_brief)
            is_brief = is_brief and file not in self._locked_by
        else:
            self._context.silent.hit_count += 1
        await self._keep(file, block, is_brief=is_brief)
        return file

    async def _ask_for(
        self, worker: WorkerAddress, block: BlockInfo, watch: Watch, *, is_brief: bool
    ) -> LocalBlockReader:
        context, grant, timeout_s = self._context, self._grant, self._timeout_s
        folders, file = context.shared(BlockFolders), None
        try:
            with watch(FILE, 0):
                if not self._promote and folders.may_receive(worker, block, is_brief=is_brief):
                    file = await folders.receive(worker, block, grant, timeout_s)
                if file is None:
                    open_file = partial(folders.open_locked, worker, block.block_id, grant)
                    channel = context.channel(worker)
                    file = await LocalBlockReader.open(
                        channel, block.block_id, self._promote, grant, timeout_s, open_file
                    )
                    self._locked_by[file] = worker
        except AlluxioError as error:
            if error.status is Status.NOT_FOUND:  # evicted meanwhile: a stream may fetch it from the under storage
                raise UnusableFile from error
            raise
        except OSError as error:
            context.short_circuit_failed(worker, error)
            raise UnusableFile from error
        if file.length_bytes < block.length:  # a power failure may have cut it, which the worker notices in a stream
            await self._close(file)
            raise UnusableFile
        return file

    async def _keep(self, file: LocalBlockReader, block: BlockInfo, *, is_brief: bool) -> None:
        """Keep a file open for later reads, in place of the one that was opened first if all slots are taken.

        is_brief  the file is the next to be closed: that takes no call, unlike closing one that the worker has locked
        """
        if self._is_closed:  # while the worker was asked
            await self._close(file)
            return
        files = self.by_offset
        raced, files[block.offset] = files.setdefault(block.offset, file), file
        files.move_to_end(block.offset)
        if raced is not file:
            await self._close(raced)
        while len(files) > LOCAL_BLOCKS_OPEN_MAX:
            await self._close(files.popitem(last=False)[1])
        if is_brief and block.offset in files:
            files.move_to_end(block.offset, last=False)

    async def forget(self, block: BlockInfo) -> None:
        """Close the file of a block, if it is open."""
        file = self.by_offset.pop(block.offset, None)
        if file is not None:
            await self._close(file)

    async def close(self) -> None:
        """Close all files, and those that are being opened."""
        self._is_closed = True
        while self.by_offset:
            await self._close(self.by_offset.popitem()[1])

    async def _close(self, file: LocalBlockReader) -> None:
        """Close a file. A worker that has locked it is not waited for if it is late: it unlocks it when it wakes up."""
        worker = self._locked_by.pop(file, None)
        if worker is None:
            await file.close()
            return
        silent, name = self._context.silent, f"Block {file.block_id}"
        with suppress(Unavailable), silent.leaving(name, worker, CLOSE_TIMEOUT_S, (FILE, 0, 0), is_repeated=False):
            await file.close()
