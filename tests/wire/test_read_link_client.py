"""The client's end of read links, against a worker that sends what each test prescribes."""

from __future__ import annotations

import asyncio
import io
import os
import random
import socket
from contextlib import asynccontextmanager, contextmanager, nullcontext, suppress

import pytest

from pyalluxio.client.callers_thread import continued
from pyalluxio.errors import DeadlineExceeded, NotFound, Status
from pyalluxio.wire.blocks import read_frames
from pyalluxio.wire.blocks.checksums import SPAN_BYTES, crc32c
from pyalluxio.wire.blocks.read_frames import BLOCK, DATA_BYTES_MAX, GREETING, LAST, MISS, PREFACE, REQUEST
from pyalluxio.wire.links import read_link, read_links
from pyalluxio.wire.links.read_link import Damaged, LinkFailed
from pyalluxio.wire.links.read_links import ReadLinks
from tests.support.waiting import pace, until

CONTENT = random.Random(1).randbytes(3 * DATA_BYTES_MAX)


def frame(begin, end, marks=LAST):
    """Return a range with the checksums that a worker stores for it."""
    span = begin - begin % SPAN_BYTES
    sums = [crc32c(CONTENT[start : min(start + SPAN_BYTES, end)]) for start in range(span, end, SPAN_BYTES)]
    first_run_bytes = min(span + SPAN_BYTES, end) - begin
    head = read_frames.head(marks, end - begin, first_run_bytes, [crc32c(CONTENT[span:begin]), *sums])
    return head + CONTENT[begin:end]


@asynccontextmanager
async def worker():
    """Yield the links to a worker, and the queue of its replies; None closes a link."""
    replies, handlers = asyncio.Queue(), []

    async def serve(reader, writer):
        handlers.append(asyncio.current_task())
        with suppress(asyncio.IncompleteReadError, ConnectionError, asyncio.CancelledError):
            writer.write(await reader.readexactly(len(PREFACE)))
            while True:
                kind, _, name_bytes, subject_bytes, *_ = REQUEST.unpack(await reader.readexactly(REQUEST.size))
                await reader.readexactly(name_bytes + subject_bytes)
                if (reply := read_frames.head(LAST) if kind == GREETING else await replies.get()) is None:
                    break
                writer.write(reply)
        writer.transport.abort()

    async with await asyncio.start_server(serve, "127.0.0.1", 0) as server:
        links = ReadLinks("127.0.0.1:1", server.sockets[0].getsockname()[1], b"", None)
        try:
            yield links, replies
        finally:
            links.end(interrupts=True)
            for handler in handlers:
                handler.cancel()
            await asyncio.gather(*handlers)


@pytest.fixture(autouse=True)
def patient(monkeypatch):
    monkeypatch.setattr(read_links, "OPEN_WAIT_S", 30)


async def read(link, sizes=lambda: DATA_BYTES_MAX, received=None, timeout_s=30):
    received = bytearray() if received is None else received
    try:
        link.timeout_s = timeout_s
        await link.ask(read_frames.request(BLOCK))
        while count := await link.fill(view := memoryview(bytearray(sizes()))):
            received += view[:count]
        return received
    finally:
        link.release()


@pytest.mark.parametrize("seed", range(8))
async def test_frames_and_buffers_may_end_anywhere(seed):
    """A reader would get wrong bytes, or take good ones for damaged."""
    chance = random.Random(seed)
    async with worker() as (links, replies):
        for _ in range(5):
            begin = chance.choice([0, SPAN_BYTES, chance.randrange(DATA_BYTES_MAX)])
            middle = begin + chance.choice([1, DATA_BYTES_MAX, chance.randrange(1, DATA_BYTES_MAX)])
            end = middle + chance.randrange(1, DATA_BYTES_MAX)
            replies.put_nowait(frame(begin, middle, 0) + frame(middle, end, 0) + read_frames.head(LAST))
            sizes = lambda: chance.choice([1, SPAN_BYTES, chance.randrange(1, 3 * SPAN_BYTES)])  # noqa: E731
            is_same = await read(await links.take(), sizes) == CONTENT[begin:end]
            assert is_same and len(links.idle) == 1


@pytest.mark.parametrize("size", [1000, SPAN_BYTES, DATA_BYTES_MAX])
@pytest.mark.parametrize("damaged_at", [0, SPAN_BYTES - 1, SPAN_BYTES, 299_999])
async def test_no_byte_of_a_damaged_run_is_returned(size, damaged_at):
    """Also if the caller's buffer ends before the run does."""
    reply, received = bytearray(frame(0, 300_000)), bytearray()
    reply[read_frames.HEAD.size + damaged_at] ^= 1
    async with worker() as (links, replies):
        replies.put_nowait(bytes(reply))
        with pytest.raises(Damaged):
            await read(await links.take(), lambda: size, received)
        assert len(received) <= damaged_at - damaged_at % SPAN_BYTES and not links.idle


@pytest.mark.parametrize("size", [0, 1, 100_000, DATA_BYTES_MAX])
async def test_a_whole_frame_is_verified_however_it_arrives(size):
    async def whole(reply):
        replies.put_nowait(reply)
        await link.ask(read_frames.request(BLOCK))
        await link.next_frame()
        return await link.whole_frame()

    async with worker() as (links, replies):
        link = await links.take()
        is_same = await whole(frame(0, size)) == CONTENT[:size]
        assert is_same and link.has_ended
        *start, last = frame(0, max(1, size))
        with pytest.raises(Damaged):
            await whole(bytes([*start, last ^ 1]))


async def test_a_sender_without_room_sleeps_although_a_response_has_arrived():
    """It kept a processor busy, and had no deadline, for as long as its worker took no bytes."""
    ours, theirs = socket.socketpair(type=socket.SOCK_STREAM | socket.SOCK_NONBLOCK)
    with ours, theirs:
        link = read_link.ReadLink("worker:1", ours, [])
        theirs.send(read_frames.head(0))
        link.timeout_s = 0.05
        with pytest.raises(DeadlineExceeded):
            await asyncio.wait_for(link.send(memoryview(CONTENT)), 10)
        link.timeout_s = 30
        asyncio.get_running_loop().call_later(0.01, link.interrupt)
        with pytest.raises(LinkFailed):
            await link.send(memoryview(CONTENT))
        link.close()


async def test_a_link_outlasts_errors_and_misses():
    async with worker() as (links, replies):
        for reply in (read_frames.refusal(Status.NOT_FOUND, "No block."), read_frames.refusal(MISS), frame(0, 10)):
            replies.put_nowait(reply)
        with pytest.raises(NotFound, match="No block"):
            await read(await links.take())
        assert [await read(links.idle.pop()), await read(links.idle.pop())] == [b"", CONTENT[:10]]


@pytest.mark.parametrize(
    ("reply", "error"),
    [
        pytest.param(None, LinkFailed, id="closed"),
        pytest.param(b"\x7f" * 100, LinkFailed, id="nonsense"),
        pytest.param(frame(0, 100)[:-1], DeadlineExceeded, id="part of a frame"),
        pytest.param(frame(0, 100, 0), DeadlineExceeded, id="no last frame"),
    ],
)
async def test_a_link_with_an_unfinished_reply_is_not_used_again(reply, error):
    """Its next reader would get the bytes of another file, with valid checksums."""
    async with worker() as (links, replies):
        replies.put_nowait(reply)
        with pytest.raises(error):
            await read(await links.take(), timeout_s=0.05 if error is DeadlineExceeded else 30)
        assert not links.idle


async def test_a_late_reply_is_awaited_on_the_loop_and_not_requested_again():
    async with worker() as (links, replies):

        @contextmanager
        def answer_now():
            replies.put_nowait(frame(0, 10))
            yield

        link = await links.take()
        link.when_late, work = answer_now, read(link)
        await asyncio.to_thread(work.send, None)
        assert (await continued(work), links.idle) == (CONTENT[:10], [link])


@pytest.mark.parametrize("begins_in_thread", [False, True])
async def test_a_frame_that_trickles_is_watched_as_a_whole(begins_in_thread, monkeypatch):
    """No single wait is late on a congested network, so the read would never be hedged."""
    monkeypatch.setattr(read_link, "LATE_S", 30)
    monkeypatch.setattr(read_link, "LATE_S", 30)
    (ours, theirs), reply, watched = socket.socketpair(), io.BytesIO(frame(0, 1000)), []

    async def trickle():
        while theirs.send(reply.read(100 if watched else 1)):
            await pace(0.002)

    with ours, theirs:
        ours.setblocking(False)
        link = read_link.ReadLink("worker", ours, [])
        link.when_late, work = lambda: nullcontext(watched.append(True)), read(link)
        theirs.send(reply.read(read_frames.HEAD.size))
        sending = asyncio.create_task(trickle())
        if begins_in_thread:
            assert await asyncio.to_thread(next, work.__await__(), "it has ended") is None
        assert (await continued(work), watched) == (CONTENT[:1000], [True])
        await sending
        link.close()


async def test_a_silent_port_delays_one_read(monkeypatch):
    """Behind a firewall that drops packets, every read would wait before it uses gRPC."""
    with socket.create_server(("127.0.0.1", 0)) as silent:
        links = ReadLinks("127.0.0.1:1", silent.getsockname()[1], b"", None)
        monkeypatch.setattr(read_links, "OPEN_WAIT_S", 0.01)
        assert await links.take() is None
        with pytest.raises(StopIteration):  # at once
            links.take().send(None)
        links.end()
        await until(lambda: not links._opening)


@pytest.mark.parametrize("host", ["127.0.0.1", "a" * 64], ids=["refused", "invalid name"])
async def test_any_failure_to_connect_leaves_the_read_to_grpc(host):
    with socket.socket() as refusing:
        refusing.bind(("127.0.0.1", 0))
        links = ReadLinks(f"{host}:1", refusing.getsockname()[1], b"", None)
        assert await asyncio.wait_for(links.take(), 30) is None


@pytest.mark.parametrize("has_worked", [False, True])
async def test_only_a_port_that_has_never_worked_is_reported_as_blocked(has_worked):
    """For minutes after a host had lost its power, `status` advised opening a port."""
    async with worker() as (links, _):
        links._on_blocked = (blocked := []).append
        assert not has_worked or await links.take() is not None
        with socket.socket() as refusing:
            refusing.bind(("127.0.0.1", 0))
            links._port, links._places = refusing.getsockname()[1], []
            for _ in range(2):
                await links._open()
    assert blocked == ([] if has_worked else ["127.0.0.1:1"])


async def test_links_leave_descriptors_to_the_program(monkeypatch):
    monkeypatch.setattr(read_links, "_ALL", set())
    monkeypatch.setattr(read_links, "LINKS_MAX", 2)
    async with worker() as (links, _), worker() as (others, _):
        taken = [await links.take(), await links.take()]
        assert await others.take() is None
        taken.pop().release()
        assert await others.take() is not None and not links.idle


@pytest.mark.filterwarnings("ignore:.*fork:DeprecationWarning")
async def test_a_forked_child_neither_uses_nor_ends_the_links():
    async with worker() as (links, replies):
        link = await links.take()
        if not (child := os.fork()):
            os._exit(link._socket.fileno() != -1)
        replies.put_nowait(frame(0, 10))
        assert (await asyncio.to_thread(os.waitpid, child, 0), await read(link)) == ((child, 0), CONTENT[:10])
