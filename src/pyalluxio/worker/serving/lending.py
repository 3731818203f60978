"""The main process's answers to a serving process: it lends the files of blocks, and runs the handlers of other calls.

Locks, reservations and counters are the same as for a client of the main process itself, and end with the exchange.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Iterable
from typing import Any, NamedTuple

from pyalluxio.errors import InvariantViolated, Status
from pyalluxio.obs.request_id import current_request
from pyalluxio.wire.auth.sasl import ChannelRegistry
from pyalluxio.wire.blocks.checksums import Checksums
from pyalluxio.wire.gen import block_worker_pb2 as pb
from pyalluxio.wire.server.call_shares import CallShares
from pyalluxio.wire.server.dispatcher import Dispatcher, not_served
from pyalluxio.wire.server.handlers import Call, Handler
from pyalluxio.worker.access.guard import Guard
from pyalluxio.worker.disk.block_io import CACHED_BYTES_MAX, Extent, FetchedSource, failed
from pyalluxio.worker.disk.disk import Disk
from pyalluxio.worker.rpc.read_stream import LocalBlock, ReadStreams
from pyalluxio.worker.rpc.sending import Source, chunk_bytes
from pyalluxio.worker.rpc.write_stream import NewBlock, WriteStreams
from pyalluxio.worker.serving import messages
from pyalluxio.worker.serving.hit_sharing import SharedHits
from pyalluxio.worker.serving.link import Exchange
from pyalluxio.worker.serving.logins import AllLogins
from pyalluxio.worker.serving.messages import LentFile, Progress, packed, unpacked
from pyalluxio.worker.serving.ranges import RangeHosts
from pyalluxio.worker.serving.transfers import TransferHosts
from pyalluxio.worker.uploads.part_file import PartFile
from pyalluxio.worker.uploads.ufs_file import UfsFile

_OF_USERS = (messages.READ, messages.PART, messages.PATH, messages.WRITE, messages.STORE, messages.MEND, messages.RIGHT)


class Lender:
    """Answers the exchanges of all serving processes."""

    def __init__(
        self,
        handlers: Iterable[Handler],
        reads: ReadStreams,
        writes: WriteStreams,
        on_fatal: Callable[[InvariantViolated], None],
        registry: ChannelRegistry | None = None,
        guard: Guard | None = None,
        shares: CallShares | None = None,
        hits: SharedHits | None = None,
        hosts: TransferHosts | None = None,
        ranges: RangeHosts | None = None,
    ) -> None:
        """
        registry  the channels of the main process's server
        guard     checks who borrows a file, in secure mode; `handlers` have their own checks
        shares    those of the main process's server, so that a user has one share however his calls arrive
        """
        self._guard = guard
        self._hits = hits
        self._hosts = hosts
        self._ranges = ranges
        self._logins = AllLogins(ChannelRegistry() if registry is None else registry)
        # Its times are not reported: the serving processes count their calls themselves.
        self._dispatcher = Dispatcher(handlers, on_fatal=on_fatal, shares=shares)
        self._reads = reads
        self._writes = writes

    async def answer(self, upkeep: Callable[[Exchange], Awaitable[None]], exchange: Exchange, opening: bytes) -> None:
        """Carry out an exchange and end it, as an engine does with a call; `upkeep` is that of the asking process."""
        subject, call = messages.opened(opening)
        stream = _Stream(exchange)
        if (handler := self._dispatcher.handlers.get(subject)) is not None:
            await self._dispatcher.serve(handler, call, stream)
        else:
            current_request.set(None if subject == messages.UPKEEP else call)
            work: Awaitable[None] = self._carry_out(subject, call, exchange, upkeep)
            if subject in _OF_USERS:
                work = self._dispatcher.in_turns(subject, call, work)
            await self._dispatcher.run(subject, subject, work, stream.end)

    async def _carry_out(
        self, subject: str, call: Call, exchange: Exchange, upkeep: Callable[[Exchange], Awaitable[None]]
    ) -> None:
        """Answer an exchange that is not the call of a handler."""
        if subject in (messages.READ, messages.PART):
            await self._read(exchange, call, finishes=subject == messages.READ)
        elif subject == messages.RIGHT and self._hits is not None:
            exchange.post(packed((await self._hits.right_until_s(call, *unpacked(await _next(exchange))),)))
        elif subject == messages.PATH and self._hits is not None:
            await self._hits.check(call, *unpacked(await _next(exchange)))
            exchange.post(b"")
        elif subject == messages.FIND and self._hits is not None:
            await self._hits.find_for(exchange, call, *unpacked(await _next(exchange)))
        elif subject == messages.HITS and self._hits is not None:
            await self._hits.share(exchange)
        elif subject == messages.WRITE:
            await self._write(exchange, call)
        elif subject == messages.STORE and self._hosts is not None:
            await self._store(exchange, call, self._hosts)
        elif subject == messages.TRANSFERS and self._hosts is not None:
            await self._hosts.keep(exchange, *unpacked(await _next(exchange)))
        elif subject == messages.MOUNT and self._hosts is not None:
            exchange.post(await self._hosts.answer(await _next(exchange)))
        elif subject == messages.RANGES and self._ranges is not None:
            await self._ranges.keep(exchange)
        elif subject == messages.MEND:
            await self._reads.readers.mend(*unpacked(await _next(exchange)))
        elif subject == messages.LOGIN:
            await self._logins.keep(exchange, call)
        elif subject == messages.WHO:
            await self._logins.watch(exchange, call)
        elif subject == messages.SILENT:
            await self._writes.paused.keep(*unpacked(await _next(exchange)))
        elif subject == messages.UPKEEP:
            await upkeep(exchange)
        else:
            raise not_served(subject)

    async def _read(self, exchange: Exchange, call: Call, *, finishes: bool) -> None:
        request = pb.ReadRequest.FromString(await _next(exchange))
        if self._guard is not None:
            await self._guard.check_read(request, call.identity)
        async with self._reads.opened(request) as source:
            # A few bytes are cheaper to pass on than a descriptor, which needs a second message to give it back.
            if isinstance(source, LocalBlock) and request.length > CACHED_BYTES_MAX:
                file = source.file
                _lend(exchange, file.descriptor, file.path, file.disk, source.end, file.checksums)
                (source.sent_bytes,) = unpacked(await _next(exchange))
            else:
                await self._relay(exchange, request, source, finishes=finishes)

    async def _relay(self, exchange: Exchange, request: Any, source: Source, *, finishes: bool) -> None:
        chunk = chunk_bytes(request, self._reads.chunk_bytes_max)
        fetched = source if isinstance(source, FetchedSource) else None
        while not exchange.is_ended:
            if fetched is not None and (extent := await fetched.extent(chunk)) is not None:
                if not await _lend_extent(exchange, fetched, extent):
                    fetched = None
            elif response := await source.response(chunk, is_summed=request.wantsChunkChecksums):
                exchange.post(response)
                del response
                await exchange.until_room()
            else:
                if finishes:
                    await source.finish()
                return

    async def _write(self, exchange: Exchange, call: Call) -> None:
        command = pb.WriteRequestCommand.FromString(await _next(exchange))
        await self._check_write(command, call)
        async with self._writes.opened(command) as target:
            assert isinstance(target, NewBlock), "other targets are written by the main process"
            if (writer := target.writer) is None:
                exchange.post(packed((None,)))
            else:
                _lend(exchange, await writer.descriptor(), writer.path, writer.disk, writer.reserved_bytes)
            while True:
                progress = Progress(*unpacked(await _next(exchange)))
                if (writer := target.writer) is not None:
                    self._writes.count_received(0 if command.isCarried else progress.written_bytes - writer.position)
                    writer.position = progress.written_bytes
                    writer.checksums = Checksums.of_record(progress.checksums) or writer.checksums
                if progress.verb == messages.CHUNK:
                    await target.write(memoryview(await _next(exchange)))
                    self._writes.count_received(progress.wanted_bytes)
                elif writer is not None and progress.verb in (messages.RESERVE, messages.CLEAR):
                    step = writer.reserve if progress.verb == messages.RESERVE else writer.clear_disk
                    await target.overflowing(step(progress.wanted_bytes))
                else:
                    break
                exchange.post(packed((None if target.writer is None else target.writer.reserved_bytes,)))
            if progress.verb == messages.COMMIT:
                await self._check_write(command, call)
                await target.commit()

    async def _store(self, exchange: Exchange, call: Call, hosts: TransferHosts) -> None:
        """Open and publish a file of the under storage whose bytes the serving process writes."""
        pid, serialized = unpacked(await _next(exchange))
        command = pb.WriteRequestCommand.FromString(serialized)
        await self._check_write(command, call)
        transfer = hosts.at(pid)
        try:
            async with self._writes.opened_with(command, transfer) as file:
                assert isinstance(file, UfsFile | PartFile), "a block is lent"
                await file.flush()  # which opens it
                exchange.post(packed((transfer.number,)))
                verb = ""
                while verb != messages.COMMIT:
                    verb, received_bytes, *copied = unpacked(await _next(exchange))
                    self._writes.count_received(received_bytes)
                    if verb == messages.COPY:
                        await file.copy_stored(*copied)
                    if verb != messages.COMMIT:
                        exchange.post(packed((None,)))
                await self._check_write(command, call)
                content_hash = await file.commit()
        finally:
            await transfer.abort()
        exchange.post(packed((content_hash,)))

    async def _check_write(self, command: pb.WriteRequestCommand, call: Call) -> None:
        if self._guard is not None:
            await self._guard.check_write(command, call.identity)


def _lend(
    exchange: Exchange, descriptor: int, path: str, disk: Disk, end: int, checksums: Checksums | None = None
) -> None:
    record = b"" if checksums is None else checksums.record()
    try:
        exchange.post(packed(LentFile(path, disk.path, disk.is_in_memory, end, record)), descriptor)
    except OSError as error:
        raise failed(error, path) from error


async def _lend_extent(exchange: Exchange, source: FetchedSource, extent: Extent) -> bool:
    """Advance a source by what the serving process sends of its extent, and return whether that is all of it."""
    file, begin, end = extent
    assert file.checksums is not None, "a fetch computes them"
    sums, where = file.checksums.spans_record(begin, end), (begin, file.checksums.length_bytes)
    try:
        exchange.post(
            packed(LentFile(file.path, file.disk.path, file.disk.is_in_memory, end, sums, where)), file.descriptor
        )
    except OSError:  # no descriptor is free
        return False
    try:
        while not exchange.is_ready:
            await exchange.until_ready()
    finally:  # a cancellation follows the reply closely, and the bytes still count
        reply = await exchange.receive() if exchange.is_ready else None
        sent_bytes: int = 0 if reply is None else unpacked(reply.payload)[0]
        source.advance(sent_bytes)
    return sent_bytes == end - begin


class _Stream(NamedTuple):
    """An exchange as the dispatcher's `CallStream`."""

    exchange: Exchange

    async def receive(self) -> bytes | None:
        message = await self.exchange.receive()
        return None if message is None else message.payload

    async def until_room(self) -> None:
        await self.exchange.until_room()

    async def send(self, response: bytes) -> None:
        self.exchange.post(response)

    def end(self, status: Status, text: str) -> None:
        if status is Status.OK:
            self.exchange.end()
        else:
            self.exchange.fail(status, text)


async def _next(exchange: Exchange) -> bytes:
    message = await exchange.receive()
    assert message is not None, "a serving process cancels an exchange that it does not complete"
    return message.payload
