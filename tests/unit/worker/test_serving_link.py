"""The link between the processes of a worker: frames, descriptors, flow control, and what a passed call keeps."""

from __future__ import annotations

import asyncio
import logging
import os
import resource
import socket
from collections.abc import AsyncIterator, Iterator
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from typing import Any

import pytest

from pyalluxio.errors import Status, Unavailable
from pyalluxio.obs.request_id import HEADER, Named, current_id, current_request
from pyalluxio.wire.auth.sasl import Identity
from pyalluxio.wire.methods import method
from pyalluxio.wire.server.call_times import CallTimes
from pyalluxio.wire.server.handlers import Call, Handler
from pyalluxio.worker.disk.disk import Disk
from pyalluxio.worker.rpc.stream_calls import SERVICE
from pyalluxio.worker.serving import upkeep
from pyalluxio.worker.serving.borrowing import Borrower
from pyalluxio.worker.serving.lending import Lender
from pyalluxio.worker.serving.link import DATA_WITH_FILE, FRAMING, WINDOW_BYTES, Answer, Exchange, Link
from pyalluxio.worker.serving.upkeep import Keeper, Reporter
from tests.support.waiting import until
from tests.support.worker.harness import no_upkeep

NO_STREAMS: Any = None


@contextmanager
def linked(answer: Answer) -> Iterator[Link]:
    """Give the serving process's end."""
    ends = socket.socketpair()
    main, serving = Link(ends[0], answer), Link(ends[1])
    try:
        yield serving
    finally:
        serving.close()
        main.close()


def lender_of(*handlers: Handler) -> Lender:
    return Lender(handlers, NO_STREAMS, NO_STREAMS, pytest.fail)  # type: ignore[arg-type]


async def test_calls_are_refused_while_the_main_process_reads_nothing(monkeypatch: pytest.MonkeyPatch) -> None:
    """Each call that expired left its request in the queue, without a bound."""
    monkeypatch.setattr("pyalluxio.worker.serving.link.UNSENT_BYTES_MAX", 1 << 20)

    async def ignore(exchange: Exchange, opening: bytes) -> None:
        return

    with linked(ignore) as link:
        expired = link.begin(b"")
        expired.post(bytes(16 << 20))
        expired.close()
        with pytest.raises(Unavailable, match="bytes behind, more than 1048576"):
            link.begin(b"")
        await until(lambda: link._unsent_bytes == 0)
        link.begin(b"").close()


async def test_each_descriptor_reaches_its_own_exchange(tmp_path: Path) -> None:
    """One that is off by one gives a client the bytes of another block; those of cancelled calls must not stay open."""

    async def lend(exchange: Exchange, opening: bytes) -> None:
        with (tmp_path / opening.decode()).open("rb") as file:
            exchange.post(bytes(100_000))  # fills the socket, so that descriptors wait in the queue
            exchange.post(b"", file.fileno())

    for number in range(60):
        (tmp_path / str(number)).write_text(str(number))
    with linked(lend) as link:
        exchanges = [link.begin(b"%d" % number) for number in range(60)]
        await exchanges[0].receive()
        for exchange in exchanges[::3]:
            exchange.close()
        for number in (number for number in range(60) if number % 3):
            await exchanges[number].receive()
            message = await exchanges[number].receive()
            assert message is not None and message.descriptor is not None
            assert os.read(message.descriptor, 10) == b"%d" % number
            os.close(message.descriptor)
    still_open = [os.path.realpath(link) for link in Path("/proc/self/fd").iterdir()]
    assert not [path for path in still_open if path.startswith(str(tmp_path))]


async def test_a_descriptor_without_room_shifts_no_other(tmp_path: Path) -> None:
    """The kernel drops it when the receiver has too many open files; its message arrives all the same."""
    ours, theirs = socket.socketpair()
    link, limits = Link(ours), resource.getrlimit(resource.RLIMIT_NOFILE)
    first, second = link.begin(b""), link.begin(b"")
    with theirs, (tmp_path / "file").open("wb") as file:
        socket.send_fds(theirs, [FRAMING.frame(1, DATA_WITH_FILE)], [theirs.fileno()])
        resource.setrlimit(resource.RLIMIT_NOFILE, (0, limits[1]))
        try:
            link._read()
        finally:
            resource.setrlimit(resource.RLIMIT_NOFILE, limits)
        socket.send_fds(theirs, [FRAMING.frame(2, DATA_WITH_FILE)], [file.fileno()])
        assert await first.receive() == (b"", -1)
        message = await second.receive()
        assert message is not None and message.descriptor is not None
        assert os.path.sameopenfile(message.descriptor, file.fileno())
        os.close(message.descriptor)
    link.close()


async def test_a_slow_reader_holds_back_its_own_exchange_only() -> None:
    """Otherwise the main process would read a whole block into the queue, or one client would stop all."""
    posted = {b"slow": 0, b"fast": 0}

    async def flood(exchange: Exchange, opening: bytes) -> None:
        for _ in range(20):
            exchange.post(bytes(WINDOW_BYTES))
            posted[opening] += 1
            await exchange.until_room()
        exchange.end()

    with linked(flood) as link:
        slow, fast = link.begin(b"slow"), link.begin(b"fast")
        await slow.receive()
        while await fast.receive() is not None:
            pass
        assert posted == {b"slow": 1, b"fast": 20}


async def test_waiting_calls_fail_when_the_main_process_is_gone() -> None:
    ours, theirs = socket.socketpair()
    link = Link(ours)
    waiting = asyncio.create_task(link.begin(b"").receive())
    theirs.close()
    for call in (waiting, link.begin(b"").receive()):
        with pytest.raises(Unavailable, match="main process of this worker has ended"):
            await call


class Client:
    def peer(self) -> str:
        return "ipv4:192.0.2.7:5000"

    def auth_context(self) -> Any:
        return {"peer_dns": [b"client.example"]}


@pytest.mark.parametrize("metadata", [((HEADER, "job-7"), ("other", b"\xff")), ()], ids=["with an id", "without"])
async def test_a_passed_call_keeps_its_caller(metadata: tuple[tuple[str, Any], ...]) -> None:
    """Permissions, admission and the log would all see the serving process instead of the client."""
    seen: list[Any] = []

    async def handle(request: Any, call: Call) -> bytes:
        assert call.caller is not None
        seen.extend((call.identity, call.channel_id, call.caller.peer(), call.caller.auth_context(), current_id()))
        seen.append(dict(call.metadata).get("other"))
        return b"reply"

    lender = lender_of(Handler(method(SERVICE, "RemoveBlock"), handle, True, False))
    with linked(partial(lender.answer, no_upkeep)) as link:
        (handler,) = Borrower(link, 1, None).handlers([(SERVICE, "RemoveBlock", True)], None)
        call = Call(Identity("bob", "hive"), "channel", metadata, Client())
        assert await handler.function(b"", call) == b"reply"
    expected = [Identity("bob", "hive"), "channel", Client().peer(), Client().auth_context(), call.request_id]
    assert seen == [*expected, dict(metadata).get("other")]


async def test_requests_that_break_off_are_not_a_half_close() -> None:
    """A half-close commits a block, and a channel that lost its authentication has not earned that."""
    ends: list[str] = []

    async def handle(requests: AsyncIterator[Any], call: Call) -> AsyncIterator[bytes]:
        try:
            async for _ in requests:
                yield b""
            ends.append("half-close")
        except asyncio.CancelledError:
            ends.append("cancelled")
            raise

    async def broken() -> AsyncIterator[bytes]:
        yield b""
        await answered.wait()
        raise Unavailable("broken")

    answered = asyncio.Event()
    lender = lender_of(Handler(method(SERVICE, "CreateLocalBlock"), handle, True, False))
    with linked(partial(lender.answer, no_upkeep)) as link:
        (handler,) = Borrower(link, 1, None).handlers([(SERVICE, "CreateLocalBlock", True)], None)
        with pytest.raises(Unavailable, match="broken"):
            async for _ in handler.function(broken(), Call(Identity("", ""))):
                answered.set()
        await until(lambda: ends)
    assert ends == ["cancelled"]


async def test_upkeep_brings_times_log_lines_and_lost_disks(
    monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    """A serving process that kept waiting for a disk which the worker has given up would hold its clients for good."""
    monkeypatch.setattr(upkeep, "REPORT_INTERVAL_S", 0.01)
    times, disks = CallTimes(), {"/bad": Disk("/bad"), "/good": Disk("/good")}
    keeper = Keeper(b"settings", times, lambda: {"/bad": "it hangs", "/unused": "it is missing"}, {"hdfs"})
    with linked(partial(lender_of().answer, keeper.answer)) as link:
        reporter = Reporter(link)
        assert await reporter.settings() == b"settings"
        reporting = asyncio.create_task(reporter.run(disks))
        for count in (1, 2):
            reporter.times.of("ReadBlock").observe(0.5)
            reporter.times.failed("ReadBlock", Status.NOT_FOUND)
            await until(lambda count=count: times.of("ReadBlock").count == count)  # type: ignore[misc]
        assert (times.of("ReadBlock").sum_s, times.failure_count("ReadBlock")) == (1.0, 2)
        assert (disks["/bad"].why_given_up, disks["/good"].is_usable) == ("it hangs", True)

        ids: list[str | None] = []
        monkeypatch.setattr(caplog.handler, "filters", [lambda record: ids.append(current_id()) or True])
        current_request.set(Named("job-7"))
        failure = (ValueError, ValueError("the cause"), None)
        reporter.emit(logging.LogRecord("pyalluxio.x", logging.ERROR, "", 0, "%d %% full", (99,), failure))
        await until(lambda: caplog.records)
        assert "99 % full\nValueError: the cause" in caplog.text and ids == ["job-7"]
        reporting.cancel()


@pytest.mark.parametrize(("chunk_bytes", "count"), [(1 << 20, 150), (4096, 400)])
async def test_many_writers_wait_for_a_busy_main_process(chunk_bytes: int, count: int) -> None:
    """With 100 files being written through at once, half of them failed: the link was "too far behind"."""

    async def write_block(requests: AsyncIterator[bytes], call: Call) -> AsyncIterator[bytes]:
        yield str(sum([len(request) async for request in requests])).encode()

    async def chunks() -> AsyncIterator[bytes]:
        for _ in range(length // chunk_bytes):
            yield chunk

    async def write(step: int) -> list[bytes]:
        for _ in range(step):
            await asyncio.sleep(0)
        return [response async for response in passing.function(chunks(), Call(Identity("alice", "alice")))]

    rpc, chunk = method(SERVICE, "CreateLocalBlock"), bytes(chunk_bytes)
    length = max(2 * chunk_bytes, WINDOW_BYTES)
    with linked(partial(lender_of(Handler(rpc, write_block, True, True)).answer, no_upkeep)) as link:
        (passing,) = Borrower(link, 0, None).handlers([(rpc.service, rpc.name, True)], None)
        assert await asyncio.gather(*map(write, range(count))) == [[b"%d" % length]] * count
