"""The pure side of the workers' HTTP/2, against an independent client: blocks arrive whole, however they are cut."""

from __future__ import annotations

import random
import tracemalloc
from urllib.parse import unquote

import pytest
from h2.settings import SettingCodes
from hpack import Encoder

from pyalluxio.errors import RemoteProtocolError, ResourceExhausted, Status, Unimplemented
from pyalluxio.wire.budget import Budget
from pyalluxio.wire.server.http2 import connection, frames, headers
from pyalluxio.wire.server.http2.connection import STREAM_WINDOW_BYTES, Connection, Stream
from pyalluxio.wire.server.http2.frames import Violation, frame
from pyalluxio.wire.server.http2.messages import PREFIX_BYTES, prefix
from pyalluxio.wire.status import clip
from tests.support.wire.http2_client import Client, framed
from tests.support.wire.http2_pair import MB, Pair


def message_of(rng: random.Random) -> bytes:
    return rng.randbytes(rng.choice((0, 1, 4, 200, 16_378, 16_379, 16_380, 32_763, 70_000, rng.randrange(300_000))))


@pytest.mark.parametrize("seed", range(25))
def test_the_messages_of_interleaved_streams_arrive_whole_and_in_order(seed: int) -> None:
    """A byte in the wrong message would be stored in the wrong block."""
    rng = random.Random(seed)
    pair = Pair(rng=rng)
    streams = [pair.opened() for _ in range(3)]
    wanted = {stream: [message_of(rng) for _ in range(rng.randrange(6))] for stream in streams}
    unsent = {stream: framed(*messages) for stream, messages in wanted.items()}
    got: dict[Stream, list[bytes]] = {stream: [] for stream in streams}
    while unsent:
        stream = rng.choice(list(unsent))
        padding = rng.choice((None, None, 0, 255))
        room = pair.client.h2.local_flow_control_window(stream.id)
        padding = padding if room > 256 else None
        count = min(rng.choice((0, 1, 3, 5, 6, 1000, 50_000, 200_000)), room - (0 if padding is None else padding + 1))
        piece, unsent[stream] = unsent[stream][:count], unsent[stream][count:]
        is_last = not unsent[stream] and rng.random() < 0.5
        pair.client.h2.send_data(stream.id, piece, end_stream=is_last, pad_length=padding)
        if rng.random() < 0.2:
            pair.client.h2.ping(rng.randbytes(8))
        for each in pair.exchange():
            while each.requests.complete:
                got[each].append(pair.server.take_request(each))
            pair.server.expect_request(each)
        pair.exchange()
        assert stream.is_half_closed == is_last
        if is_last:
            del unsent[stream]
    assert got == wanted
    assert [stream.requests.failure for stream in streams] == [None] * 3


@pytest.mark.parametrize("seed", range(25))
def test_replies_keep_to_windows_and_frame_sizes(seed: int) -> None:
    """A client ends the whole connection for one byte too many, and waits forever if a stream is not woken."""
    rng = random.Random(seed)
    pair = Pair(Client(rng.choice((0, 3, 65_535, MB)), rng.choice((16_384, 16_389, MB)), rng.choice((0, 4096))), rng)
    h2, streams = pair.client.h2, [pair.opened() for _ in range(3)]
    wanted = {stream: [message_of(rng) for _ in range(rng.randrange(1, 5))] for stream in streams}
    unsent = {stream: list(messages) for stream, messages in wanted.items()}
    positions, woken = dict.fromkeys(streams, 0), list(streams)
    for _ in range(5000):
        for stream in dict.fromkeys(woken):
            while unsent[stream]:
                before, message = positions[stream], unsent[stream][0]
                positions[stream] = pair.server.send(stream, message, before, rng.choice((2, 40_000, MB)))
                if positions[stream] == before:
                    break
                if positions[stream] == PREFIX_BYTES + len(message):
                    positions[stream] = 0
                    del unsent[stream][0]
            else:
                pair.server.end(stream, headers.OK)
        woken = pair.exchange()
        if not (waiting := [stream.id for stream in streams if unsent[stream]]):
            break
        h2.increment_flow_control_window(rng.choice((1, 4, 16_384, 200_000)), rng.choice((None, rng.choice(waiting))))
        woken += pair.exchange()
    assert {stream: bytes(pair.client.bodies[stream.id]) for stream in streams} == {
        stream: framed(*messages) for stream, messages in wanted.items()
    }
    assert [pair.client.headers[stream.id].get("grpc-status") for stream in streams] == ["0"] * 3
    assert not pair.server.streams


def test_new_settings_change_the_windows_of_open_streams() -> None:
    """Official clients enlarge their windows in this way while they read."""
    pair = Pair(Client(window_bytes=10))
    stream, message = pair.opened(), bytes(100)
    assert pair.server.send(stream, message, 0, MB) == 10
    for window_bytes, sent_bytes in ((4, 10), (30, 30)):
        assert pair.server.send(stream, message, 10, MB) == 10
        pair.exchange()
        pair.client.h2.update_settings({SettingCodes.INITIAL_WINDOW_SIZE: window_bytes})
        assert pair.exchange() == ([stream] if sent_bytes > 10 else [])
    assert pair.server.send(stream, message, 10, MB) == 30


def test_a_writer_waits_for_its_handler_and_does_not_hold_up_others() -> None:
    """Otherwise a slow disk would fill the worker's memory, or stop every read on the same connection."""
    pair = Pair()
    slow, other = pair.opened(), pair.opened()
    rest = framed(*[bytes(MB)] * 8)
    for _ in range(10):
        rest = pair.client.send(slow.id, rest)
        pair.exchange()
    assert 0 < 8 * MB - len(rest) <= STREAM_WINDOW_BYTES + MB
    assert pair.client.send(other.id, framed(b"request")) == b""
    assert pair.exchange() == [other]
    taken = 0
    for _ in range(30):
        while slow.requests.complete:
            taken += len(pair.server.take_request(slow))
        pair.exchange()
        rest = pair.client.send(slow.id, rest)
    assert taken == 8 * MB


def test_windows_open_again_for_large_messages_and_long_connections(monkeypatch: pytest.MonkeyPatch) -> None:
    """A message above the window, or the second gigabyte of a connection, would wait forever."""
    monkeypatch.setattr(connection, "CONNECTION_WINDOW_BYTES", 3 * MB)
    pair = Pair()
    stream, message = pair.opened(), random.randbytes(7 * MB)
    rest = framed(message)
    for _ in range(10):
        rest = pair.client.send(stream.id, rest)
        pair.exchange()
    assert list(stream.requests.complete) == [message]


def test_a_client_that_ignores_the_window_loses_its_stream() -> None:
    pair = Pair()
    stream = pair.opened()
    for _ in range(3):
        pair.server.receive(memoryview(frame(frames.DATA, 0, stream.id, framed(bytes(30_000)))))
    pair.exchange()
    assert pair.client.resets == {stream.id: frames.FLOW_CONTROL_ERROR}
    assert (stream.is_open, len(stream.requests.complete)) == (False, 2)


def test_a_reset_is_not_the_end_of_a_request() -> None:
    """The worker would commit half a block."""
    pair = Pair()
    stream = pair.opened()
    pair.client.send(stream.id, framed(b"half"))
    pair.client.h2.reset_stream(stream.id)
    assert pair.exchange() == [stream]
    assert (stream.is_open, stream.is_half_closed, pair.server.streams) == (False, False, {})


@pytest.mark.parametrize(
    ("data", "error"),
    [
        (prefix(10)[:3], RemoteProtocolError),
        (prefix(10), RemoteProtocolError),
        (prefix(10) + b"short", RemoteProtocolError),
        (prefix(8 * MB + 1), ResourceExhausted),
        (b"\x01\0\0\0\x01z", Unimplemented),
    ],
)
def test_a_bad_message_fails_its_stream_after_the_good_ones(data: bytes, error: type[Exception]) -> None:
    """A block whose last chunk was cut off would be committed."""
    pair = Pair()
    stream = pair.opened()
    pair.client.h2.send_data(stream.id, framed(b"good") + data, end_stream=True)
    pair.exchange()
    assert list(stream.requests.complete) == [b"good"]
    assert isinstance(stream.requests.failure, error)


def test_a_claimed_length_takes_no_memory() -> None:
    pair = Pair()
    streams = [pair.opened() for _ in range(50)]
    tracemalloc.start()
    try:
        for stream in streams:
            pair.client.send(stream.id, prefix(8 * MB) + b"x")
        pair.exchange()
        assert tracemalloc.get_traced_memory()[1] < MB
    finally:
        tracemalloc.stop()


def test_equal_header_blocks_mean_another_channel_once_the_table_has_changed() -> None:
    """A remembered block would let one user's call run as another's."""
    pair = Pair(streams_max=1000)
    rng = random.Random(1)
    for _ in range(600):
        # More ids than the table holds, each a few times in a row.
        channel_id = f"{rng.randrange(80):036}"
        for _ in range(rng.randrange(1, 4)):
            stream = pair.opened(channel_id=channel_id)
            assert stream.headers.channel_id == channel_id
            pair.server.end(stream, headers.OK)


def test_long_headers_and_deadlines_are_read() -> None:
    stream = Pair().opened(path="/a/B", long="~" * 20_000, grpc_timeout="1500m")
    assert (stream.headers.path, stream.headers.timeout_s) == ("/a/B", 1.5)
    assert stream.headers.metadata == (("long", "~" * 20_000),)


@pytest.mark.parametrize("text", ["", " 100% ä\r\n😀 ", "😀" * 100_000, " " * 100_000])
def test_the_text_of_an_error_stays_text(text: str) -> None:
    pair = Pair()
    stream = pair.opened()
    pair.server.end(stream, headers.failure(Status.NOT_FOUND, clip(text)))
    pair.exchange()
    got = pair.client.headers[stream.id]
    assert (got["grpc-status"], unquote(got["grpc-message"])) == ("5", clip(text))


def test_streams_beyond_the_limit_and_after_goaway_are_refused() -> None:
    """Clients repeat a refused call; one that was dropped silently would hang."""
    server = Connection(MB, 1, Budget(), {})
    client = Client()
    first, second = client.begin(), client.begin()  # before it has seen the limit
    assert [stream.id for stream in server.receive(memoryview(client.h2.data_to_send()))] == [first]
    assert frames.reset(second, frames.REFUSED_STREAM) in server.output
    server.end(server.streams[first], headers.OK)
    server.go_away()
    third = client.begin()
    assert server.receive(memoryview(client.h2.data_to_send())) == []
    assert server.output[-1] == frames.reset(third, frames.REFUSED_STREAM)


def test_other_requests_than_grpc_get_an_http_error() -> None:
    pair = Pair()
    stream_id = pair.client.begin(content_type="text/html")
    assert pair.exchange() == []
    assert pair.client.headers[stream_id] == {":status": "415"}


CALL = [(":method", "POST"), (":scheme", "http"), (":path", "/service/Call"), ("content-type", "application/grpc")]
MALFORMED = {
    "no path": [*CALL[:2], CALL[3]],
    "two paths": [(":path", "/open/Call"), *CALL],
    "a pseudo-header after a field": [*CALL, (":authority", "worker")],
    "a pseudo-header of replies": [(":status", "200"), *CALL],
    "upper case": [*CALL, ("Channel-Id", "1")],
    "a line break": [*CALL, ("note", "a\nb")],
    "a header of HTTP/1.1": [*CALL, ("connection", "close")],
    "a length that is not a number": [*CALL, ("content-length", "-1")],
}


def headers_frame(stream_id: int, pairs: list[tuple[str, str]], flags: int = 0) -> bytes:
    """Return headers as they are given, which h2 would refuse to send; they leave the table alone."""
    block = Encoder().encode([(name, value, True) for name, value in pairs])
    return frame(frames.HEADERS, frames.END_HEADERS | flags, stream_id, block)


@pytest.mark.parametrize("name", MALFORMED)
def test_a_malformed_request_is_reset_and_others_go_on(name: str) -> None:
    """A proxy in front of the server might read other headers from it than the server does."""
    server = Pair().server
    data = headers_frame(1, MALFORMED[name]) + frame(frames.DATA, 0, 1, b"on its way") + headers_frame(3, CALL)
    assert [stream.id for stream in server.receive(memoryview(data))] == [3]
    assert server.output == [frames.reset(1, frames.PROTOCOL_ERROR)]


@pytest.mark.parametrize("missing_bytes", [0, 5])
@pytest.mark.parametrize(
    "end", [frame(frames.DATA, frames.END_STREAM, 1), headers_frame(1, [], frames.END_STREAM)], ids=["data", "trailer"]
)
def test_a_request_that_is_shorter_than_it_states_does_not_end_well(end: bytes, missing_bytes: int) -> None:
    """A writer's block would be committed without its last chunks."""
    server, data = Pair().server, framed(b"chunk")
    begin = headers_frame(1, [*CALL, ("content-length", str(len(data) + missing_bytes))])
    (stream,) = server.receive(memoryview(begin + frame(frames.DATA, 0, 1, data)))
    assert server.receive(memoryview(end)) == [stream]
    assert stream.is_open is stream.is_half_closed is (not missing_bytes)


def test_data_after_the_reset_of_a_client_is_refused_once() -> None:
    pair = Pair()
    pair.opened()
    pair.server.receive(memoryview(frames.reset(1, 8) + frame(frames.DATA, 0, 1, b"x") * 3))
    assert pair.server.output == [frames.reset(1, frames.STREAM_CLOSED)]


BAD_FRAMES = {
    "data on the connection": frame(frames.DATA, 0, 0, b"x"),
    "data before its headers": frame(frames.DATA, 0, 9, b"x"),
    "too long for data": frames.head(frames.DATA, 0, 1, 3 * MB),
    "too long for headers": frames.head(frames.HEADERS, 0, 3, MB),
    "only padding": frame(frames.DATA, frames.PADDED, 1, b"\x05abc"),
    "damaged headers": frame(frames.HEADERS, frames.END_HEADERS, 3, b"\xff\xff\xff"),
    "endless headers": frame(frames.HEADERS, 0, 3) + frame(frames.CONTINUATION, 0, 3, bytes(10_000)) * 4,
    "interrupted headers": frame(frames.HEADERS, 0, 3) + frame(frames.PING, 0, 0, bytes(8)),
    "a continuation alone": frame(frames.CONTINUATION, frames.END_HEADERS, 1),
    "an even stream": frame(frames.HEADERS, frames.END_HEADERS, 4),
    "a stream that depends on itself": frame(frames.PRIORITY, 0, 1, (1).to_bytes(4) + b"\x10"),
    "headers after a reset": frames.reset(1, 8) + frame(frames.HEADERS, frames.END_HEADERS, 1),
    "a short ping": frame(frames.PING, 0, 0, b"x"),
    "half a setting": frame(frames.SETTINGS, 0, 0, b"abc"),
    "frames of no bytes": frames.settings({frames.MAX_FRAME_SIZE: 0}),
    "too large a window": frames.window_update(0, frames.NUMBER_MAX),
}


@pytest.mark.parametrize("name", BAD_FRAMES)
def test_a_frame_that_breaks_the_protocol_ends_the_connection(name: str) -> None:
    pair = Pair()
    pair.opened()
    with pytest.raises(Violation):
        pair.server.receive(memoryview(BAD_FRAMES[name]))
