"""Thousands of workers and clients in one process, as the masters see them. They store and read nothing.

Each has its own connections and logins, and sends the calls of a real one at the same intervals. gRPC would cost the
imitation more than a call costs a master, so the frames of HTTP/2 and of direct links are written here.
"""

from __future__ import annotations

import asyncio
import itertools
import os
import random
import time
import uuid
from collections import Counter
from collections.abc import Awaitable, Callable, Sequence
from contextlib import suppress
from functools import cache
from multiprocessing.connection import Connection
from typing import Any, NamedTuple

import uvloop
from hpack import Encoder

from pyalluxio import __version__
from pyalluxio.ids import block_mark, file_id_of_block
from pyalluxio.obs.read_counts import Kind
from pyalluxio.obs.request_id import HEADER
from pyalluxio.wire import leases, pace
from pyalluxio.wire.auth.sasl import CHANNEL_ID_HEADER, build_plain
from pyalluxio.wire.gen import block_master_pb2, common_pb2, lease_pb2, news_pb2, sasl_pb2
from pyalluxio.wire.links import call_frames, direct_link
from pyalluxio.wire.links.link_frames import FrameReader
from pyalluxio.wire.methods import Method, method
from pyalluxio.wire.server import open_files
from pyalluxio.wire.server.http2 import frames
from pyalluxio.worker import metrics
from pyalluxio.worker.leases.renewals import REPORT_S
from pyalluxio.worker.leases.tenure import Tenure
from pyalluxio.worker.masters.master_link import BLOCK_CLIENTS, FILES
from pyalluxio.worker.masters.report_calls import BLOCKS

HOST, USER = "127.0.0.1", "root"
HITS_PER_S, HIT_BYTES = 1000, 100_000  # of each worker
HEARTBEAT_S, WORKER_LIST_S, STARTING_MAX = 1.0, 10.0, 20
# Beyond so many workers for each core, standbys get fewer heartbeats than real ones: they would take the leader's time.
WORKERS_PER_CORE_MAX, SPARED_HEARTBEAT_S = 150, 8.0
LATE = "renewals after the end of a lease"

_counts: Counter[str] = Counter()  # answered calls by name, and LATE


class Plan(NamedTuple):
    """ports  of the masters, the leader's first.  files  for each worker, block ids by path"""

    ports: Sequence[int]
    worker_port: int
    files: Sequence[dict[str, int]]
    client_count: int
    worker_count: int
    has_ages: bool = False  # each hit is reported as a revalidation, too


class _Calls(asyncio.Protocol):
    def __init__(self) -> None:
        self._waiting: dict[int, asyncio.Future[bytes]] = {}
        self._numbers = itertools.count(1, 2)
        self._loop = asyncio.get_running_loop()

    def connection_made(self, transport: Any) -> None:
        self._transport = transport

    def connection_lost(self, error: Exception | None) -> None:
        for number in list(self._waiting):
            self._end(number, False, b"the connection has ended")

    def send(self, number: int, data: bytes) -> asyncio.Future[bytes]:
        if self._transport.is_closing():
            raise ConnectionError("A master has closed the connection.")
        self._transport.write(data)
        return self._waiting.setdefault(number, self._loop.create_future())

    def _end(self, number: int, is_ok: bool, body: bytes) -> None:
        if (reply := self._waiting.pop(number, None)) and not reply.done():
            reply.set_result(body) if is_ok else reply.set_exception(ConnectionError(f"A call has failed: {body!r}"))


class _Direct(_Calls):
    def __init__(self) -> None:
        super().__init__()
        self._reader = FrameReader(call_frames.FRAMING, 1 << 30)

    def call(self, rpc: Method, request: bytes) -> asyncio.Future[bytes]:
        head = call_frames.head_of(rpc.path, [(HEADER, f"0123abcd-{(number := next(self._numbers))}")])
        return self.send(number, call_frames.frame(number, call_frames.CALL, request, head))

    def data_received(self, data: bytes) -> None:
        for number, code, _, body in self._reader.feed(data):
            self._end(number, code == call_frames.OK, body)


@cache
def _literals(*pairs: tuple[str, str]) -> bytes:
    return Encoder().encode([(name, value, True) for name, value in pairs], huffman=False)


class _Http2(_Calls):
    """A call returns its first response."""

    _COMMON = (":method", "POST"), (":scheme", "http"), (":authority", HOST), ("content-type", "application/grpc")
    _FURTHER = ("te", "trailers"), ("grpc-accept-encoding", "identity"), ("user-agent", "grpc"), (HEADER, "0123abcd-1")

    def connection_made(self, transport: Any) -> None:
        super().connection_made(transport)
        self.channel_id, self._unread, self._bodies = str(uuid.uuid4()), b"", dict[int, bytes]()
        settings = frames.settings({frames.INITIAL_WINDOW_SIZE: 4 << 20, frames.MAX_FRAME_SIZE: 4 << 20})
        transport.write(frames.PREFACE + settings + frames.window_update(0, 1 << 30))

    def call(self, rpc: Method, request: bytes) -> asyncio.Future[bytes]:
        number, body = next(self._numbers), len(request).to_bytes(5) + request
        headers = _literals((":path", rpc.path), *self._COMMON, *self._FURTHER)
        if not rpc.client_streaming:
            headers += _literals((CHANNEL_ID_HEADER, self.channel_id), ("grpc-timeout", "60S"))
        data = frames.frame(frames.HEADERS, frames.END_HEADERS, number, headers)
        while body:
            part, body = body[: frames.DEFAULT_FRAME_BYTES], body[frames.DEFAULT_FRAME_BYTES :]
            data += frames.frame(frames.DATA, 0 if body or rpc.client_streaming else frames.END_STREAM, number, part)
        return self.send(number, data)

    def data_received(self, data: bytes) -> None:
        data = self._unread + data
        while len(data) >= frames.HEAD_BYTES:
            length, kind, flags, number = frames.read_head(data)
            if len(data) < (end := frames.HEAD_BYTES + length):
                break
            payload, data = data[frames.HEAD_BYTES : end], data[end:]
            if kind == frames.DATA:
                body = self._bodies[number] = self._bodies.get(number, b"") + payload
                if len(body) >= 5 + int.from_bytes(body[:5]):
                    self._end(number, True, self._bodies.pop(number)[5:])
            elif kind in (frames.SETTINGS, frames.PING) and not flags & frames.ACK:
                self._transport.write(frames.frame(kind, frames.ACK, 0, payload if kind == frames.PING else b""))
            elif kind == frames.RST_STREAM or (kind == frames.HEADERS and flags & frames.END_STREAM):
                self._end(number, False, payload)
        self._unread = data


class _Channel:
    """Like a real one that is in use, it takes a direct link if the master has room, and asks again each minute."""

    async def open(self, port: int) -> _Channel:
        _, self._calls = await asyncio.get_running_loop().create_connection(_Http2, HOST, port)
        self._login = login = sasl_pb2.SaslMessage(messageType="CHALLENGE", authenticationScheme="SIMPLE")
        login.clientId, login.message = self._calls.channel_id, build_plain(USER, "")
        login.directVersion = call_frames.VERSION
        rpc = method("alluxio.grpc.sasl.SaslAuthenticationService", "authenticate")
        offer = sasl_pb2.SaslMessage.FromString(await self._calls.call(rpc, login.SerializeToString()))
        login.directSecret, self._direct_port = offer.directSecret, offer.linkPort
        await self._try_link(random.uniform(0, direct_link.OPEN_AGAIN_AFTER_S))
        return self

    async def _try_link(self, again_s: float) -> None:
        self._link_due_s = time.monotonic() + again_s
        with suppress(ConnectionError, TimeoutError):
            async with asyncio.timeout(direct_link.OPEN_TIMEOUT_S):
                _, link = await asyncio.get_running_loop().create_connection(_Direct, HOST, self._direct_port)
                greeting = call_frames.frame(0, call_frames.GREETING, self._login.SerializeToString())
                await link.send(0, call_frames.PREFACE + greeting)
                self._calls = link

    async def call(self, service: str, name: str, request: Any = None, /, **fields: Any) -> Any:
        if type(self._calls) is _Http2 and time.monotonic() > self._link_due_s:
            await self._try_link(direct_link.OPEN_AGAIN_AFTER_S)
        rpc = method(service, name)
        reply = await self._calls.call(rpc, (request or rpc.request_class(**fields)).SerializeToString())
        _counts[name] += 1
        return rpc.response_class.FromString(reply)


async def _every(interval_s: float, call: Callable[[], Awaitable[object]]) -> None:
    """Keep the rate even if replies are slow, which would spare a master some calls of a real cluster."""
    due_s = time.monotonic() + random.uniform(0, interval_s)
    while True:
        await asyncio.sleep(due_s - time.monotonic())
        await call()
        due_s = max(due_s + interval_s, time.monotonic())


class _Client:
    """All its reads are hits, so it only follows the list of workers."""

    async def start(self, plan: Plan) -> None:
        self._leader, self._version = await _Channel().open(plan.ports[0]), 0
        await self._list_workers()

    async def _list_workers(self) -> None:
        self._version = (
            await self._leader.call(BLOCK_CLIENTS, "GetWorkerInfoList", knownVersion=self._version)
        ).version

    async def run(self, poll_factor: float) -> None:
        await _every(WORKER_LIST_S * poll_factor, self._list_workers)


class _Worker:
    """It reports hits of random files, all of whose access times are due."""

    def __init__(self, number: int, files: dict[str, int]) -> None:
        self._host, self._paths, self._blocks = f"127.1.{number // 250}.{number % 250 + 1}", [*files], [*files.values()]
        self._pins = {"listId": 0, "version": 0}
        self._news = news_pb2.News(mayHaveOrders=True)

    async def start(self, plan: Plan) -> None:
        self._has_ages = plan.has_ages
        self._heartbeat_s = HEARTBEAT_S * pace.poll_factor(plan.worker_count)  # as the masters ask for
        self._is_crowded = plan.worker_count > WORKERS_PER_CORE_MAX * len(os.sched_getaffinity(0))
        address = {"host": self._host, **dict.fromkeys(("rpcPort", "dataPort", "webPort"), plan.worker_port)}
        self._leader = await _Channel().open(plan.ports[0])
        self._id = (await self._leader.call(BLOCKS, "GetWorkerId", workerNetAddress=address)).workerId
        self._masters = [await _Channel().open(port) for port in plan.ports]
        self._own = {"workerId": self._id, "reportSession": self._id, "usedBytesOnTiers": {"SSD": 1 << 39}}
        request = block_master_pb2.RegisterWorkerPRequest(**self._own, reportNumber=1, run=1, holdsLeases=True)
        request.storageTiers.append("SSD")
        request.totalBytesOnTiers["SSD"], request.options.buildVersion.revision = 1 << 40, __version__
        request.currentBlocks.add(key={"tierAlias": "SSD", "mediumType": "SSD"}, value={"blockId": self._blocks})
        for master in self._masters:
            await master.call(BLOCKS, "NotifyWorkerId", workerId=self._id, workerNetAddress=address)
            await master.call(BLOCKS, "RequestRegisterLease", workerId=self._id, blockCount=len(self._blocks))
            await master.call(BLOCKS, "RegisterWorker", request)

    async def run(self, poll_factor: float) -> None:
        polls = (_every(HEARTBEAT_S * poll_factor, poll) for poll in (self._ask_for_pins, self._ask_for_orders))
        await asyncio.gather(self._renew(), *map(self._report, self._masters), *polls)

    async def _ask_for_pins(self) -> None:
        if self._pins == {"listId": self._news.pinListId, "version": self._news.pinVersion}:
            return
        reply = await self._leader.call(FILES, "GetPinnedFileIds", **self._pins)
        self._pins = {"listId": reply.listId or self._pins["listId"], "version": reply.version}

    async def _ask_for_orders(self) -> None:
        if self._news.mayHaveOrders:
            await self._leader.call(FILES, "FileSystemHeartbeat", workerId=self._id)

    async def _report(self, master: _Channel) -> None:
        sum_bytes, marks, rows_max = HITS_PER_S * HIT_BYTES, 0, 1
        for block in self._blocks:
            marks ^= block_mark(block)
        digest = {"digestTiers": ["SSD"], "blockCounts": [len(self._blocks)], "blockMarks": [marks]}
        request = block_master_pb2.BlockHeartbeatPRequest(**self._own, **digest, reportNumber=1, activeStreams=1)
        request.options.capacityBytesOnTiers["SSD"] = 1 << 40
        request.directories.add(path="/ssd", quotaBytes=1 << 40, usedBytes=1 << 39, diskFreeBytes=1 << 39)
        for name in (metrics.BYTES_READ_REMOTE, metrics.BYTES_READ_CACHE):
            counter = request.options.metrics.add(instance="Worker", source=self._host, name=name, value=sum_bytes)
            counter.metricType = common_pb2.COUNTER
        request.reads.simulatedBytes, request.reads.simulatedMisses[:] = sum_bytes, [0.0] * 4
        files = request.reads.files.add(user=USER, kind=Kind.HIT)

        async def beat() -> None:
            nonlocal rows_max
            request.reportNumber = request.reads.number = request.reportNumber + 1
            files.fileIds[:] = map(file_id_of_block, random.choices(self._blocks, k=rows_max))
            files.counts[:] = [sum_bytes // rows_max] * rows_max
            reply = await master.call(BLOCKS, "BlockHeartbeat", request)
            assert reply.acknowledgedReport == request.reportNumber and reply.command.commandType == common_pb2.Nothing
            request.acknowledgedReport = reply.acknowledgedReport
            rows_max = min(pace.share(pace.READ_ROWS, reply.workerCount), metrics.BATCH_ROWS_MAX)

        await _every(
            SPARED_HEARTBEAT_S if self._is_crowded and master is not self._masters[0] else self._heartbeat_s, beat
        )

    def _fill(self, reads: Any, last_reply: Any, hit_count: int) -> None:
        count = min(pace.share(pace.HIT_PATHS, last_reply.holderCount), leases.REPORTED_MAX["used"], hit_count)
        reads.opened.extend(paths := random.choices(self._paths, k=count))
        reads.used.extend(paths)
        if self._has_ages:
            reads.leadership, reads.checkCount = last_reply.renewal.leadership, hit_count
            for path in paths:
                reads.checked.add(path=path, askedS=last_reply.nowS, hasWaited=True)

    async def _renew(self) -> None:
        tenure, has_statuses, reported_s, reply = Tenure(), False, time.monotonic(), lease_pb2.RenewResponse()
        await asyncio.sleep(random.random())
        while True:
            last, asked_s, until_s = tenure.last, time.monotonic(), tenure.until_s
            request = lease_pb2.RenewRequest(holder=last.holder, leadership=last.leadership, number=last.number)
            request.isHeartbeat = True
            request.waitS, request.reads.workerId = tenure.wait_s(asked_s), self._id
            if asked_s >= reported_s + REPORT_S * pace.poll_factor(reply.holderCount):
                if has_statuses:
                    self._fill(request.reads, reply, int(HITS_PER_S * (asked_s - reported_s)))
                else:
                    request.reads.missed.append(random.choice(self._paths))
                reported_s = asked_s
            reply = await self._leader.call(leases.SERVICE, "RenewLease", request)
            tenure.accept(leases.Renewal(*(getattr(reply.renewal, name) for name in leases.Renewal._fields)), asked_s)
            self._news = reply.news
            has_statuses |= bool(reply.statuses)
            _counts["reports with hits"] += bool(request.reads.used)
            _counts[LATE] += 0 < until_s < time.monotonic()
            _counts["statuses"] += len(reply.statuses)


def imitate(parent: Connection, plan: Plan) -> None:
    """Reply once all have started. They run from the first request on; each one gets the counts since the last."""

    async def main() -> None:
        members = [*itertools.starmap(_Worker, enumerate(plan.files)), *(_Client() for _ in range(plan.client_count))]
        for first in range(0, len(members), STARTING_MAX):
            await asyncio.gather(*(each.start(plan) for each in members[first : first + STARTING_MAX]))
        parent.send(None)
        parent.recv()
        running = asyncio.gather(*(each.run(pace.poll_factor(plan.worker_count)) for each in members))
        while not running.done():
            parent.send(_counts)
            _counts.clear()
            await asyncio.to_thread(parent.recv)
        running.result()

    open_files.raise_limit()
    uvloop.run(main())
