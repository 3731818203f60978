"""Recognises the calls in the bytes of a connection, so that faults can aim at them and tests can count them.

A call looks the same here whether gRPC, a direct link or a read link carries it. Each direction has a parser: a
generator that yields how many bytes it needs next, or the negative number of those that it skips.
"""

from __future__ import annotations

import re
from collections.abc import Generator
from dataclasses import dataclass

from pyalluxio.wire.blocks import read_frames
from pyalluxio.wire.links import call_frames
from pyalluxio.wire.server.http2 import frames
from pyalluxio.wire.server.read_port import CALL_NAMES
from tests.sim.cluster.process import Process

GRPC, DIRECT_LINK, READ_LINK = "gRPC", "a direct link", "a read link"
LEASED = "path: a worker answers for a path"
FETCHED = "path: a worker fetches a file that it was asked for"
MISSING = "path: a worker says that a name is missing"
_METHOD = re.compile(rb"/[\w.]+/(\w+)")

Parser = Generator[int, bytes, None]


@dataclass(eq=False)
class Call:
    """One request with its replies. `loses_next` makes the network lose the message that is being sent."""

    name: str
    client: Process
    server: Process
    loses_next: bool = False


def carried(name: str, carrier: str) -> str:
    """Return the name under which a run counts calls."""
    return f"call: {name} on {carrier}"


class _Direction:
    def __init__(self, parser: Parser) -> None:
        self._parser = parser
        self._wanted = next(parser)
        self._collected = b""

    def feed(self, data: memoryview) -> None:
        while data or not self._wanted:
            piece, data = data[: abs(self._wanted)], data[abs(self._wanted) :]
            if self._wanted < 0:
                self._wanted += len(piece)
            else:
                self._wanted -= len(piece)
                self._collected += piece
            if not self._wanted:
                self._wanted, self._collected = self._parser.send(self._collected), b""


class Traffic:
    """One connection. Its first bytes show the protocol; only in HTTP/2 may they come from the server."""

    def __init__(self, client: Process, server: Process) -> None:
        self.carrier = ""
        self._client, self._server = client, server
        self._calls: dict[int, Call] = {}  # by their numbers in the protocol
        self._messages: list[tuple[str, Call]] = []
        self._directions: list[_Direction] = []
        self._is_streaming = False  # a read link carries the requests of a call

    def messages_in(self, data: memoryview, *, is_from_client: bool) -> list[tuple[str, Call]]:
        """Return the kind and the call of each message that begins in the next bytes."""
        if not self.carrier:
            if not is_from_client or data[: len(frames.PREFACE)] == frames.PREFACE:
                self.carrier, parsers = GRPC, (self._http2(is_client=False), self._http2(is_client=True))
            elif data in (read_frames.PREFACE, read_frames.CALL_PREFACE):
                self.carrier, parsers = READ_LINK, (self._read_replies(), self._read_requests())
            else:
                self.carrier, parsers = DIRECT_LINK, (self._direct(), self._direct())
                data = memoryview(bytes(data).removeprefix(call_frames.PREFACE))
            self._directions = [_Direction(parser) for parser in parsers]
        self._messages = []
        self._directions[is_from_client].feed(data)
        return self._messages

    def _begin(self, number: int, name: str) -> None:
        self._calls[number] = Call(name, self._client, self._server)
        self._client.cluster.count(carried(name, self.carrier))
        self._note("request", number)

    def _note(self, kind: str, number: int) -> None:
        if number in self._calls:
            self._messages.append((kind, self._calls[number]))

    def _http2(self, *, is_client: bool) -> Parser:
        yield -len(frames.PREFACE) if is_client else 0
        while True:
            length, kind, flags, stream_id = frames.read_head(memoryview((yield frames.HEAD_BYTES)))
            if kind == frames.HEADERS and is_client:
                self._begin(stream_id, _method_in((yield length)))
                continue
            if kind == frames.DATA:
                self._note("chunk", stream_id)
            elif kind == frames.HEADERS and flags & frames.END_STREAM:
                self._note("reply", stream_id)
            elif kind == frames.RST_STREAM and is_client:
                self._note("cancellation", stream_id)
            yield -length

    def _direct(self) -> Parser:
        framing = call_frames.FRAMING
        while True:
            body_bytes, number, code, head_bytes = framing.parse_prefix((yield framing.prefix_bytes), 0, 1 << 32)
            head = yield head_bytes
            if code == call_frames.CALL:
                self._begin(number, _method_in(head))
            else:
                self._note("cancellation" if code == call_frames.CANCEL else "reply", number)
            yield -body_bytes

    def _read_requests(self) -> Parser:
        request, message = read_frames.REQUEST, read_frames.MESSAGE
        yield -len(read_frames.PREFACE)
        while True:
            prefix = yield message.size
            if self._is_streaming:
                (length,) = message.unpack(prefix)
                self._note("chunk", 0)
                self._is_streaming = length != read_frames.END_OF_REQUESTS
                yield -length if self._is_streaming else 0
                continue
            kind, _, name_bytes, subject_bytes, *_ = request.unpack(prefix + (yield request.size - message.size))
            subject = yield name_bytes + subject_bytes
            self._is_streaming = kind == read_frames.CALL
            if kind == read_frames.STOP:
                self._note("cancellation", 0)
            elif kind != read_frames.GREETING:
                self._begin(0, _method_in(subject) if self._is_streaming else CALL_NAMES[kind])

    def _read_replies(self) -> Parser:
        yield -len(read_frames.PREFACE)
        while True:
            code, marks, text_bytes, data_bytes, _, _, stamp, *_ = read_frames.HEAD.unpack(
                (yield read_frames.HEAD.size)
            )
            self._note("reply" if marks & read_frames.LAST else "chunk", 0)
            if code == read_frames.MISS:
                self._is_streaming = False
            elif marks & read_frames.IS_ABSENT:
                self._client.cluster.count(MISSING)
            elif stamp or marks & read_frames.IS_FETCHED:
                self._client.cluster.count(FETCHED if marks & read_frames.IS_FETCHED else LEASED)
            yield -text_bytes - data_bytes


def _method_in(head: bytes) -> str:
    match = _METHOD.search(head)
    assert match is not None, f"no method is named in {head!r}"
    return match[1].decode()
