"""Block files of workers on this host, opened by their names.

A worker answers OpenLocalBlock with the path of one block's file. One of ours adds that the client may open others in
the same folder by itself. A cached small file then costs no call to the worker.

Two parts of that call are left. The worker has to know which blocks were read, since it evicts the least recently used
ones: it hears of them a second later, of many at once. And it cannot lock such a block. If it evicts one, this process
can still read the file, but the space is not free before the file is closed. So only a few bytes may be open in this
way, and further blocks are opened by asking.

The same report says how many bytes were read of each block file, however it was opened, for the worker's hits. A report
costs more than a hit, so a process that reads from the many workers of a large host reports less often.

In secure mode the folder is closed to clients, and the worker names its socket for descriptors instead
(`wire/links/descriptor_socket.py`). Opening a further block is one exchange on that socket, which the worker counts
itself.
"""

from __future__ import annotations

import asyncio
import threading
from collections import Counter, defaultdict
from contextlib import suppress
from functools import partial
from typing import TYPE_CHECKING, Any

from pyalluxio.client.read.block_reader import LocalBlockReader
from pyalluxio.concurrency.background import BackgroundTasks
from pyalluxio.errors import AlluxioError, BlockDoesNotExist, Unauthenticated
from pyalluxio.runtime.bounded_map import BoundedMap
from pyalluxio.wire.blocks.small_blocks import WORKER
from pyalluxio.wire.gen import block_worker_pb2
from pyalluxio.wire.methods import method

if TYPE_CHECKING:
    from pyalluxio.client.context import Context
    from pyalluxio.client.file_info import BlockInfo, WorkerAddress
    from pyalluxio.wire.client.channel import Stream
    from pyalluxio.wire.links.descriptor_socket import DescriptorClient

# A worker may be restarted with other folders, and leave its blocks in the old ones.
KNOWN_FOR_S = 60.0
FOLDERS_MAX = 16  # of one worker
OPEN_BYTES_MAX = 64 << 20
REPORT_AFTER_S, REPORT_AFTER_S_MAX = 1.0, 8.0
REPORTS_PER_S = 2
REPORT_TIMEOUT_S = 2.0
UNREPORTED_MAX = 20_000


def report_pause_s(worker_count: int) -> float:
    """Return how long a process waits after it has reported to so many workers."""
    return min(max(REPORT_AFTER_S, worker_count / REPORTS_PER_S), REPORT_AFTER_S_MAX)


class BlockFolders:
    """The folders that one client knows. `open`, and closing its files, work in any thread."""

    def __init__(self, context: Context) -> None:
        self._channel = context.channel
        self._context = context
        self._moved = context.moved  # made before this, so it is closed after it
        self._lock = threading.RLock()  # of the counts
        self._uncounted_bytes = 0  # read from the files of workers that do not count them
        self._is_report_due = self._is_closed = False
        self._clock = context.clock
        self._known: dict[WorkerAddress, BoundedMap[str, float]] = {}  # by folder, until when
        self._sockets: dict[WorkerAddress, DescriptorClient] = {}
        self._unreported: dict[WorkerAddress, set[int]] = {}
        self._counting: set[WorkerAddress] = set()  # the workers that take the number of bytes read
        self._readers: dict[LocalBlockReader, WorkerAddress] = {}  # the open files of these
        self._read_bytes: defaultdict[WorkerAddress, Counter[int]] = defaultdict(Counter)  # not reported yet, by block
        self._open_bytes = 0
        self._paused_until_s = 0.0  # of reports
        self._reporting = BackgroundTasks()

    async def open_locked(
        self, address: WorkerAddress, block_id: int, grant: bytes, stream: Stream, reply: Any
    ) -> LocalBlockReader:
        """Open the block that a stream has locked, and remember how its reply allows to open others.

        Raises:   the worker's error.  Another OSError: its files cannot be opened from here.
        """
        if reply.socketName:
            try:
                received = await self._socket(address, reply).open(block_id, grant, is_locked=True)
            except Unauthenticated as error:  # the login has ended just now; a stream logs in again
                raise BlockDoesNotExist(str(error)) from error
            reader = LocalBlockReader(stream, f"block {block_id}", block_id, partial(self._closed, 0), received)
        else:
            reader = LocalBlockReader(stream, reply.path, block_id, partial(self._closed, 0))
        if reply.mayOpenOthers:
            self._learn(address, reply.path.rpartition("/")[0])
        if reply.mayOpenOthers or reply.socketName:
            (self._counting.add if reply.takesReadBytes else self._counting.discard)(address)
            self._watch(address, reader, 0)
        return reader

    def _socket(self, address: WorkerAddress, reply: Any) -> DescriptorClient:
        from pyalluxio.wire.links.descriptor_socket import DescriptorClient

        known = self._sockets.get(address)
        if known is None or known.name != reply.socketName:
            self._forget_socket(address)
            known = self._sockets[address] = DescriptorClient(reply.socketName, reply.socketUserId, reply.ticket)
        known.ticket = reply.ticket
        return known

    def _forget_socket(self, address: WorkerAddress) -> None:
        if (known := self._sockets.pop(address, None)) is not None:
            known.close()

    def may_receive(self, address: WorkerAddress, block: BlockInfo, *, is_brief: bool) -> bool:
        """Return whether `receive` may be tried for a block; `is_brief` is as for `open`."""
        return address in self._sockets and (is_brief or self._open_bytes + block.length <= OPEN_BYTES_MAX)

    async def receive(
        self, address: WorkerAddress, block: BlockInfo, grant: bytes, timeout_s: float
    ) -> LocalBlockReader | None:
        """Return a block from its worker's socket; None if a call is needed. Raises the worker's error."""
        on_close = partial(self._closed, block.length)
        try:
            async with asyncio.timeout(timeout_s):
                received = await self._sockets[address].open(block.block_id, grant, is_locked=False)
            reader = LocalBlockReader(None, f"block {block.block_id}", block.block_id, on_close, received)
        except (Unauthenticated, OSError) as error:
            if isinstance(error, AlluxioError) and not isinstance(error, Unauthenticated):
                raise
            self._forget_socket(address)  # the login or the worker has ended
            return None
        self._watch(address, reader, block.length)
        return reader

    def _learn(self, address: WorkerAddress, folder: str) -> None:
        self._known.setdefault(address, BoundedMap(FOLDERS_MAX))[folder] = self._clock() + KNOWN_FOR_S

    def open(self, address: WorkerAddress, block: BlockInfo, *, is_brief: bool = False) -> LocalBlockReader | None:
        """Return a block of a worker, or None if the worker must be asked for it. Makes no call.

        is_brief  the caller closes it for its next block, so it may exceed the limit of open bytes
        """
        folders = self._known.get(address)
        if not folders or (self._open_bytes + block.length > OPEN_BYTES_MAX and not is_brief):
            return None
        if len(self._unreported.get(address, ())) >= UNREPORTED_MAX:
            return None
        now_s = self._clock()
        for folder, until_s in list(folders.items()):
            if until_s < now_s:
                continue
            try:
                return self._reader(address, f"{folder}/{block.block_id}", block)
            except OSError:
                continue  # in another folder, or evicted
        return None

    def _reader(self, address: WorkerAddress, path: str, block: BlockInfo) -> LocalBlockReader | None:
        reader = LocalBlockReader(None, path, block.block_id, partial(self._closed, block.length))
        self._watch(address, reader, block.length)
        if reader.length_bytes < block.length:  # a power failure may have cut it: the worker looks after that
            reader.close_now()
            return None
        with self._lock:
            self._unreported.setdefault(address, set()).add(block.block_id)
            self._report_soon()
        return reader

    def _watch(self, address: WorkerAddress, reader: LocalBlockReader, unlocked_bytes: int) -> None:
        """Report the reads of a file until it is closed; `unlocked_bytes` count as open for so long."""
        with self._lock:
            self._open_bytes += unlocked_bytes
            if address in self._counting:
                self._readers[reader] = address
            self._report_soon()

    def _closed(self, unlocked_bytes: int, reader: LocalBlockReader) -> None:
        with self._lock:
            self._open_bytes -= unlocked_bytes
            address, read_bytes = self._readers.pop(reader, None), reader.take_read_bytes()
            if address is None:
                self._uncounted_bytes += read_bytes
            elif read_bytes:
                self._read_bytes[address][reader.block_id] += read_bytes
            self._report_soon()

    def _report_soon(self) -> None:
        def begin() -> None:
            if not self._is_closed:
                self._reporting.start(self._report_later(), "report-local-reads")

        if not self._is_report_due:
            self._is_report_due = True
            with suppress(RuntimeError):  # the loop has ended
                self._context.loop.call_soon_threadsafe(begin)

    async def close(self) -> None:
        """Report the rest."""
        self._is_closed = True
        for address in list(self._sockets):
            self._forget_socket(address)
        await self._reporting.close()
        await self._report()

    async def _report_later(self) -> None:
        while True:
            await asyncio.sleep(max(REPORT_AFTER_S, self._paused_until_s - self._clock()))
            self._paused_until_s = self._clock() + report_pause_s(await self._report())
            with self._lock:
                if not (self._unreported or self._readers or self._read_bytes or self._uncounted_bytes):
                    self._is_report_due = False
                    return

    async def _report(self) -> int:
        """Report what was read since the last time, and return to how many workers."""
        with self._lock:
            for reader, address in self._readers.items():
                if count := reader.take_read_bytes():
                    self._read_bytes[address][reader.block_id] += count
            unreported, self._unreported = self._unreported, {}
            read_bytes, self._read_bytes = self._read_bytes, defaultdict(Counter)
            uncounted_bytes, self._uncounted_bytes = self._uncounted_bytes, 0
        self._moved.read(uncounted_bytes)
        self._moved.read(sum(counts.total() for counts in read_bytes.values()), is_counted_by_worker=True)
        addresses = {*read_bytes, *(address for address, ids in unreported.items() if ids)}
        await asyncio.gather(
            *(self._report_to(each, unreported.get(each, set()), read_bytes[each]) for each in addresses)
        )
        return len(addresses)

    async def _report_to(self, address: WorkerAddress, block_ids: set[int], read_bytes: Counter[int]) -> None:
        """Report to a worker which blocks were read. If it does not answer, the next block is opened by asking."""
        request = block_worker_pb2.OpenLocalBlockRequest(
            readBlockIds=block_ids, reportsReadBytes=True, countedBlockIds=read_bytes, countedBytes=read_bytes.values()
        )
        try:
            async with asyncio.timeout(REPORT_TIMEOUT_S):
                stream = await self._channel(address).stream(method(WORKER, "OpenLocalBlock"))
                try:
                    await stream.write(request)
                    await stream.done_writing()
                    await stream.read()
                except BaseException:
                    stream.cancel()
                    raise
        except (AlluxioError, TimeoutError):
            self._known.pop(address, None)
