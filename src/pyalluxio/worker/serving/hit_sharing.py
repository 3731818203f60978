"""What lets each process of a worker answer hits: the index of blocks, a log for its hits, and a share of the links.

    main process      the directories, with the descriptor of the index; then the descriptor of a log
    serving process   an empty message for each link that it is ready to take
    main process      the descriptor of a link

The kernel gives a new connection to any process. If it is a link, a serving process sends its descriptor to the main
process, which serves direct links itself, and hands out the others.

Read links go to all processes in turn. One that is stuck, or stops, asks for no more, and is passed over. A link
that has a miss leaves the main process, which has to cache what all of them fetch.

Call links carry writes, which would keep the main process from the work that only it can do. So they go to the serving
processes in turn, and wait if none is ready. The main process serves them only as long as it is alone.
"""

from __future__ import annotations

import os
import socket
from collections import deque
from collections.abc import AsyncIterator
from contextlib import ExitStack, asynccontextmanager, suppress
from functools import partial
from typing import Any

from msgspec import msgpack

from pyalluxio.errors import Status, TooManyOpenFiles, from_status
from pyalluxio.ids import BlockId
from pyalluxio.wire.auth.sasl import ANONYMOUS
from pyalluxio.wire.blocks.read_frames import IS_AHEAD
from pyalluxio.wire.server import open_files
from pyalluxio.wire.server.direct_port import DirectPort
from pyalluxio.wire.server.handlers import Call
from pyalluxio.wire.server.read_port import DESCRIPTORS_SHARE, ReadPort
from pyalluxio.wire.server.server import Server
from pyalluxio.worker.access.guard import Guard
from pyalluxio.worker.disk.block_index import BlockIndex
from pyalluxio.worker.disk.disk import Disk
from pyalluxio.worker.disk.local_blocks import LocalBlocks
from pyalluxio.worker.hits.cached_blocks import CachedBlocks, Folder, folders_of
from pyalluxio.worker.hits.hit_log import HitCounter, HitLog
from pyalluxio.worker.hits.misses import Misses
from pyalluxio.worker.hits.replies import MainProcess, Replies
from pyalluxio.worker.leases.checks import Checks
from pyalluxio.worker.leases.renewals import Renewals
from pyalluxio.worker.leases.table import Expired, LeaseTable
from pyalluxio.worker.metrics import WorkerMetrics
from pyalluxio.worker.objects.lookups import Lookups
from pyalluxio.worker.objects.wishes import Answer, Get, Getter, Version, Wish
from pyalluxio.worker.rpc.read_stream import ReadStreams
from pyalluxio.worker.rpc.sending import Source, send_block
from pyalluxio.worker.serving import messages
from pyalluxio.worker.serving.link import Exchange, Link
from pyalluxio.worker.serving.messages import opening, packed, unpacked
from pyalluxio.worker.ufs.ufs_mounts import UfsMounts

# So many links may be on their way to one process.
LINKS_AHEAD = 16
# They wait at most until a stuck process is killed. Further clients use gRPC.
WAITING_LINKS_MAX = 256
_decode_got = msgpack.Decoder(tuple[Version | None, int, str]).decode


class SharedHits:
    """The main process's side, and the `MainProcess` of its own replies. Run its parts, and close it."""

    def __init__(
        self,
        blocks: LocalBlocks,
        reads: ReadStreams,
        metrics: WorkerMetrics,
        leases: LeaseTable,
        guard: Guard | None,
        renewals: Renewals,
        mounts: UfsMounts,
    ) -> None:
        self.counter = HitCounter(blocks, reads, metrics)
        self._blocks = blocks
        self._reads = reads
        self._guard = guard
        self._leases = leases
        self._checks = Checks(renewals, reads.fetches)
        self.lookups = Lookups(leases, renewals, mounts, reads)
        self._folders = folders_of(blocks)
        self._on_close = ExitStack()
        log = HitLog(self._on_close.enter_context(self.counter.new_log()))
        cached = CachedBlocks(blocks.index, self._folders)
        misses = Misses(leases, mounts, self)
        self._on_close.callback(misses.close)
        self.replies = Replies(cached, log, leases, self, misses, is_secure=guard is not None)
        self._turns: deque[Exchange | None] = deque([None])  # None: this process
        self._wanted_links: dict[Exchange, int] = {}
        self._call_turns: deque[Exchange] = deque()
        self._call_links: deque[tuple[ReadPort, int]] = deque()  # that wait for a process
        self._direct: DirectPort | None = None

    def close(self) -> None:
        self._on_close.close()

    def read_block(self, requests: AsyncIterator[Any], call: Call) -> AsyncIterator[bytes]:
        """Handle ReadBlock in the main process, whose guard has checked the caller."""
        reads, at_once = self._reads, partial(self.replies.at_once, call, is_checked=True)
        return send_block(requests, reads.opened, min(reads.chunk_bytes_max, call.chunk_bytes_max), at_once)

    def serve_links(self, server: Server) -> None:
        """Have the direct port of the main process's server take links, if there is one."""
        self._direct = server.direct
        if (
            server.direct is not None
            and (port := server.serve_reads(self.replies.answer, self.replies.is_cached)) is not None
        ):
            server.direct.pass_links(partial(self._hand_out, port), partial(self._queue_call_link, port))

    def _take_new_link(self, descriptor: int) -> None:
        if descriptor < 0:  # none was free, and the client uses gRPC
            return
        if self._direct is None:
            os.close(descriptor)
        else:
            self._direct.adopt(socket.socket(fileno=descriptor))

    def _hand_out(self, own: ReadPort, descriptor: int) -> None:
        self._turns.rotate()
        while (exchange := self._turns[0]) is not None and not self._wanted_links[exchange]:
            self._turns.rotate()
        if exchange is None:
            own.adopt(descriptor)
        else:
            self._pass(exchange, descriptor)

    def _queue_call_link(self, own: ReadPort, descriptor: int) -> None:
        self._call_links.append((own, descriptor))
        self._hand_out_call_links()
        if len(self._call_links) > min(WAITING_LINKS_MAX, open_files.share(DESCRIPTORS_SHARE)):
            os.close(self._call_links.popleft()[1])

    def _hand_out_call_links(self) -> None:
        turns = self._call_turns
        while self._call_links and not turns:
            own, descriptor = self._call_links.popleft()
            own.adopt(descriptor, must_move=lambda: bool(turns))
        while self._call_links and any(self._wanted_links.values()):
            turns.rotate()
            if self._wanted_links[turns[0]]:
                self._pass(turns[0], self._call_links.popleft()[1])

    def _pass(self, exchange: Exchange, descriptor: int) -> None:
        with suppress(OSError):  # no descriptor is free, and the client uses gRPC
            exchange.post(b"", descriptor)
            self._wanted_links[exchange] -= 1
        os.close(descriptor)

    async def share(self, exchange: Exchange) -> None:
        """Answer a serving process until it ends."""
        folders = [(each.disk.path, each.disk.is_in_memory, *each[1:]) for each in self._folders]
        with self.counter.new_log() as descriptor:
            exchange.post(packed((folders, self._guard is not None)), self._blocks.index.descriptor)
            exchange.post(b"", descriptor)
            self._turns.append(exchange)
            self._wanted_links[exchange] = 0
            try:
                while (message := await exchange.receive()) is not None:
                    if message.descriptor is not None:
                        self._take_new_link(message.descriptor)
                        continue
                    self._wanted_links[exchange] += 1
                    if exchange not in self._call_turns:  # not sooner: it is still starting
                        self._call_turns.append(exchange)
                    self._hand_out_call_links()
            finally:
                self._turns.remove(exchange)
                del self._wanted_links[exchange]
                if exchange in self._call_turns:
                    self._call_turns.remove(exchange)
                self._hand_out_call_links()

    @asynccontextmanager
    async def opened(self, call: Call, request: Any, *, finishes: bool = True) -> AsyncIterator[Source]:
        if self._guard is not None:
            await self._guard.check_read(request, call.identity)
        async with self._reads.opened(request) as source:
            yield source

    def leaves_misses(self) -> bool:
        return any(self._wanted_links.values())

    async def check(self, call: Call, subject: bytes, flags: int) -> None:
        if isinstance(file := self._leases.find(subject, call.identity, flags), Expired):
            await self._checks.check(file, has_reader=not flags & IS_AHEAD)

    async def find(self, call: Call, path: str, wish: Wish, get: Getter) -> Answer | None:
        return await self.lookups.find(call.identity, path, wish, get)

    async def find_for(self, exchange: Exchange, call: Call, path: str, wish: tuple[int, int, int]) -> None:
        """Answer FIND."""

        async def get(request: Get) -> Version | None:
            exchange.post(msgpack.encode(request))
            message = await exchange.receive()
            assert message is not None, "a serving process cancels an exchange that it does not complete"
            version, status, text = _decode_got(message.payload)
            if status:
                raise from_status(Status(status), text)
            return version

        exchange.post(msgpack.encode(await self.find(call, path, Wish(*wish), get)))

    async def right_until_s(self, call: Call, block_id: int, grant: bytes) -> float:
        assert self._guard is not None, "only secure mode has rights"
        return await self._guard.reader_until_s(block_id, call.identity, grant)

    async def mend(self, call: Call, block_id: int, begin: int, end: int) -> None:
        await self._reads.readers.mend(BlockId(block_id), begin, end)


class BorrowedHits:
    """The serving process's side."""

    def __init__(self, link: Link) -> None:
        self._exchange = link.begin(opening(messages.HITS, Call(ANONYMOUS)))

    async def replies(self, leases: LeaseTable, main: MainProcess, misses: Misses, disks: dict[str, Disk]) -> Replies:
        """Return the replies of this process, and add the worker's directories to `disks`. Raises Unavailable."""
        (payload, of_index), (_, of_log) = await self._next(), await self._next()
        if min(of_index, of_log) < 0:
            raise TooManyOpenFiles("This worker has too many open files; raise `ulimit -n`.")
        index, log = BlockIndex(of_index), HitLog(of_log)
        os.close(of_index)
        os.close(of_log)
        described, is_secure = unpacked(payload)
        folders = [
            Folder(disks.setdefault(path, Disk(path, is_in_memory=is_in_memory)), *rest)
            for path, is_in_memory, *rest in described
        ]
        return Replies(CachedBlocks(index, folders), log, leases, main, misses, is_secure=is_secure)

    def pass_link(self, connection: socket.socket) -> None:
        """Send a new link to the main process. If that is far behind, or descriptors run out, its client uses gRPC."""
        with connection, suppress(OSError):
            if not self._exchange.is_full:
                self._exchange.post(b"", connection.fileno())

    async def take_links(self, port: ReadPort) -> None:
        """Serve the links that the main process passes on. Raises Unavailable when that has ended."""
        for _ in range(LINKS_AHEAD):
            self._exchange.post(b"")
        while True:
            if (descriptor := (await self._next())[1]) >= 0:
                port.adopt(descriptor)
            if not port.is_stopping:
                self._exchange.post(b"")

    async def _next(self) -> tuple[bytes, int]:
        message = await self._exchange.receive()
        assert message is not None and message.descriptor is not None, "the exchange only ends with the link"
        return message.payload, message.descriptor
