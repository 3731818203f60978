"""The server's side of one HTTP/2 connection: bytes in, streams that have news out, and the bytes to send.

Rule 1: a stream's window opens again only while none of its messages waits for the handler. So it holds one window
        and one message, and a slow disk slows its writer. The connection's window never limits the client.
Rule 2: a stream is half-closed only by the flag END_STREAM. A reset is never mistaken for the end of a request.
Rule 3: a stream that has ended is forgotten. If the server has reset it or a later one, frames may have been on their
        way to it, and are skipped. Otherwise they are errors.
Rule 4: the data of replies is not copied: `output` refers to it.
Rule 5: a stream begins with a small window. A larger one opens only after its handler has asked for a message, which
        needs a login, and only as far as the server's `Budget` has granted the memory.
"""

from __future__ import annotations

import sys
from collections.abc import Callable, Container, Mapping
from functools import cache
from typing import Final, Protocol

from pyalluxio.errors import AlluxioError, Status
from pyalluxio.wire.budget import CALL_BYTES, OPEN_MESSAGE_BYTES_MAX, Account, Budget
from pyalluxio.wire.server.http2 import frames, headers, messages
from pyalluxio.wire.server.http2.frames import (
    ACK,
    DATA,
    END_HEADERS,
    END_STREAM,
    FLOW_CONTROL_ERROR,
    FRAME_SIZE_ERROR,
    HEAD_BYTES,
    NUMBER_MAX,
    PADDED,
    PROTOCOL_ERROR,
    Violation,
)
from pyalluxio.wire.server.http2.headers import HEADER_BYTES_MAX, HeaderReader, RequestHeaders
from pyalluxio.wire.server.http2.messages import PREFIX_BYTES, MessageReader

# The protocol's default, so it also holds before a client has read the settings.
FIRST_WINDOW_BYTES: Final = frames.DEFAULT_WINDOW_BYTES
# As on an official worker: two chunks of a block.
STREAM_WINDOW_BYTES: Final = 2 << 20
CONNECTION_WINDOW_BYTES: Final = 1 << 30
DATA_FRAME_BYTES_MAX: Final = STREAM_WINDOW_BYTES
_PRIORITY_BYTES = 5
# What a complete message takes in addition to its length.
_MESSAGE_BYTES = 48
_FIXED_LENGTHS = {frames.PRIORITY: _PRIORITY_BYTES, frames.RST_STREAM: 4, frames.PING: 8, frames.WINDOW_UPDATE: 4}
_OF_CONNECTION = frozenset({frames.SETTINGS, frames.PING, frames.GOAWAY})
_OF_STREAM = frozenset({DATA, frames.HEADERS, frames.PRIORITY, frames.RST_STREAM, frames.CONTINUATION})


class Stream:
    """One call.

    is_open         neither side has reset it, and its trailers were not sent
    is_half_closed  the client has sent its whole request
    is_expected     the handler waits for a message
    is_bulk         it has used up its first window, and got a wide one when it last asked
    taken_bytes     of the message that the handler works on
    content_bytes   of all its data so far
    """

    __slots__ = (
        "account",
        "content_bytes",
        "has_replied",
        "headers",
        "id",
        "is_bulk",
        "is_expected",
        "is_half_closed",
        "is_open",
        "requests",
        "room",
        "taken_bytes",
        "window",
    )

    def __init__(
        self, stream_id: int, request: RequestHeaders, requests: MessageReader, window: int, account: Account
    ) -> None:
        self.id = stream_id
        self.headers = request
        self.requests = requests
        self.window = window  # what may be sent
        self.room = FIRST_WINDOW_BYTES  # what may be received
        self.account = account
        self.taken_bytes = self.content_bytes = 0
        self.is_expected = self.is_bulk = False
        self.is_open = True
        self.is_half_closed = False
        self.has_replied = False


class StreamCall(Protocol):
    """The call of a stream, to which the budget reports; see `Account`."""

    def wake(self) -> None: ...
    def evict(self, error: AlluxioError) -> None: ...


class Connection:
    """The owner sends and empties `output` after every method that it calls."""

    def __init__(
        self,
        message_bytes_max: int,
        streams_max: int,
        budget: Budget,
        calls: Mapping[int, StreamCall],
        open_paths: Container[str] = (),
    ) -> None:
        """
        calls       by the id of their stream; the owner adds one for each new stream
        open_paths  the RPCs that need no login, and take only small messages
        """
        self._calls = calls
        self.streams: dict[int, Stream] = {}
        self.user = ""  # of its latest call; new streams count for him in the budget until their own is known
        self.has_settings = False  # of the client: it speaks HTTP/2
        self.output: list[bytes | memoryview] = [
            frames.settings(
                {
                    frames.MAX_CONCURRENT_STREAMS: streams_max,
                    frames.MAX_FRAME_SIZE: DATA_FRAME_BYTES_MAX,
                    frames.MAX_HEADER_LIST_SIZE: HEADER_BYTES_MAX,
                }
            ),
            frames.window_update(0, CONNECTION_WINDOW_BYTES - frames.DEFAULT_WINDOW_BYTES),
        ]
        self._message_bytes_max = message_bytes_max
        self._streams_max = streams_max
        self._budget = budget
        self._open_paths = open_paths
        self._headers = HeaderReader()
        self._block_prefix = headers.WITHOUT_TABLE
        self._last_id = 0
        self._last_reported_id = 0  # the owner does not know later streams yet
        self._highest_reset_id = 0  # by this side
        self._last_accepted_id: int | None = None  # once GOAWAY is sent
        self._window = self._initial_window = frames.DEFAULT_WINDOW_BYTES
        self._frame_bytes_max = frames.DEFAULT_FRAME_BYTES
        self._room = CONNECTION_WINDOW_BYTES
        self._news: dict[int, Stream] = {}
        self._blocked: dict[int, Stream] = {}  # in the order in which they began to wait for a window
        # The beginning of a frame that is collected before it is read, and how long it has to become.
        self._collected = bytearray()
        self._collected_until = len(frames.PREFACE)
        self._has_preface = False
        # A frame of data is read as it arrives: its stream, its flags, and the bytes that are still to come.
        self._data_id = self._data_flags = self._data_left = self._padding_left = 0
        # Headers that continue in further frames: the stream, the flags of the first frame, and the block so far.
        self._unfinished: tuple[int, int, bytearray] | None = None

    # --- receiving --------------------------------------------------------------------------------------------------

    def receive(self, data: memoryview) -> list[Stream]:
        """Read the next bytes; return the streams that are new, reset, or can go on. `data` is not kept.

        Raises:   Violation.
        """
        return self.receive_some(data, sys.maxsize)[0]

    def receive_some(self, data: memoryview, frames_max: int) -> tuple[list[Stream], int]:
        """Like `receive`, but stop after so many frames; also return the number of bytes that were read."""
        at, end = 0, len(data)
        while at < end:
            if self._data_left:
                count = min(self._data_left, end - at)
                self._data_left -= count
                self._take_data(data[at : at + count])
                at += count
            elif self._padding_left:
                count = min(self._padding_left, end - at)
                self._padding_left -= count
                at += count
            elif self._collected_until:
                piece = data[at : at + self._collected_until - len(self._collected)]
                at += len(piece)
                self._collect(piece)
            elif frames_max:
                frames_max -= 1
                at += self._take_frame(data[at:])
            else:
                break
        news, self._news, self._last_reported_id = self._news, {}, self._last_id
        return list(news.values()), at

    def _collect(self, piece: memoryview) -> None:
        self._collected += piece
        if not self._has_preface and not frames.PREFACE.startswith(self._collected):
            raise Violation(PROTOCOL_ERROR, "This port speaks gRPC over HTTP/2; use a gRPC client.")
        if len(self._collected) == self._collected_until:
            collected, self._collected, self._collected_until = self._collected, bytearray(), 0
            if self._has_preface:
                self._take_frame(memoryview(collected))
            self._has_preface = True

    def _take_frame(self, data: memoryview) -> int:
        """Read the frame at the beginning of `data`, or begin to collect it; return how many bytes that took."""
        needed = HEAD_BYTES
        if len(data) >= needed:
            length, kind, flags, stream_id = frames.read_head(data)
            self._check_head(kind, stream_id, length)
            # Of data, only the length of its padding is collected.
            needed += length if kind != DATA else min(length, 1) if flags & PADDED else 0
            if len(data) >= needed:
                if kind == DATA:
                    padding = _padding(length, data[HEAD_BYTES:needed]) if flags & PADDED else 0
                    self._padding_left = padding
                    self._begin_data(stream_id, flags, length, length - padding - (needed - HEAD_BYTES))
                elif (take := _TAKERS.get(kind)) is not None:
                    take(self, stream_id, flags, data[HEAD_BYTES:needed])
                return needed
        self._collected, self._collected_until = bytearray(data), needed
        return len(data)

    def _check_head(self, kind: int, stream_id: int, length: int) -> None:
        length_max = DATA_FRAME_BYTES_MAX if kind == DATA else HEADER_BYTES_MAX
        if length > length_max or _FIXED_LENGTHS.get(kind, length) != length:
            raise Violation(FRAME_SIZE_ERROR, f"A frame of type {kind} cannot have {length} bytes.")
        if self._unfinished is None:
            is_expected = kind not in (frames.CONTINUATION, frames.PUSH_PROMISE)
        else:
            is_expected = kind == frames.CONTINUATION and stream_id == self._unfinished[0]
        is_early = stream_id > self._last_id and kind in (DATA, frames.RST_STREAM, frames.WINDOW_UPDATE)
        is_misplaced = kind in (_OF_CONNECTION if stream_id else _OF_STREAM)
        if not is_expected or is_early or is_misplaced or not (self.has_settings or kind == frames.SETTINGS):
            raise Violation(PROTOCOL_ERROR, f"A frame of type {kind} is not expected on stream {stream_id} now.")

    def _begin_data(self, stream_id: int, flags: int, length: int, data_bytes: int) -> None:
        self._room -= length
        if self._room < CONNECTION_WINDOW_BYTES // 2:
            self.output.append(frames.window_update(0, CONNECTION_WINDOW_BYTES - self._room))
            self._room = CONNECTION_WINDOW_BYTES
        stream = self.streams.get(stream_id)
        if stream is not None:
            if stream.is_half_closed:
                self._reset(stream, frames.STREAM_CLOSED)
            elif length > stream.room:
                self._reset(stream, FLOW_CONTROL_ERROR)
            stream.room -= length - data_bytes
            stream.content_bytes += data_bytes
        elif stream_id > self._highest_reset_id:
            self._send_reset(stream_id, frames.STREAM_CLOSED)
        self._data_id, self._data_flags, self._data_left = stream_id, flags, data_bytes
        if not data_bytes:
            self._take_data(memoryview(b""))

    def _take_data(self, data: memoryview) -> None:
        stream = self.streams.get(self._data_id)
        if stream is None:
            return
        stream.room -= len(data)
        requests = stream.requests
        # A chunk that begins near the end of a wide window gets its whole buffer at once: growing it would copy it.
        # Such a stream holds at least as much in its account, so this at most doubles the memory for reading ahead.
        requests.add(data, stream.room + (STREAM_WINDOW_BYTES // 2 if stream.is_bulk else 0))
        stream.account.moved_bytes += len(data)
        if self._data_flags & END_STREAM and not self._data_left:
            self._half_close(stream)
        elif requests.complete or requests.failure is not None:
            self._news[stream.id] = stream
        self._make_room(stream)

    def _half_close(self, stream: Stream) -> None:
        if stream.headers.content_bytes not in (None, stream.content_bytes):
            self._reset(stream, PROTOCOL_ERROR)
            return
        stream.is_half_closed = True
        stream.requests.end()
        self._news[stream.id] = stream

    def _take_headers(self, stream_id: int, flags: int, payload: memoryview) -> None:
        if flags & PADDED:
            payload = payload[1 : len(payload) - _padding(len(payload), payload)]
        if flags & frames.HAS_PRIORITY:
            if len(payload) < _PRIORITY_BYTES:
                raise Violation(FRAME_SIZE_ERROR, f"The headers of stream {stream_id} are shorter than their priority.")
            self._take_priority(stream_id, flags, payload)
            payload = payload[_PRIORITY_BYTES:]
        if flags & END_HEADERS:
            self._open(stream_id, flags, bytes(payload))
        else:
            self._unfinished = (stream_id, flags, bytearray(payload))

    def _take_priority(self, stream_id: int, flags: int, payload: memoryview) -> None:
        """Check a priority, which has no effect here."""
        if int.from_bytes(payload[:4]) & NUMBER_MAX == stream_id:
            raise Violation(PROTOCOL_ERROR, f"Stream {stream_id} cannot depend on itself.")

    def _take_continuation(self, stream_id: int, flags: int, payload: memoryview) -> None:
        assert self._unfinished is not None, "the head was checked"
        _, first_flags, block = self._unfinished
        block += payload
        if len(block) > HEADER_BYTES_MAX:
            raise Violation(PROTOCOL_ERROR, f"The headers of a call have more than {HEADER_BYTES_MAX} bytes.")
        if flags & END_HEADERS:
            self._unfinished = None
            self._open(stream_id, first_flags, bytes(block))

    def _open(self, stream_id: int, flags: int, block: bytes) -> None:
        request = self._headers.read(block)  # in any case: it may change the table
        if not stream_id & 1:
            raise Violation(PROTOCOL_ERROR, f"A client cannot begin stream {stream_id}, whose number is even.")
        if stream_id <= self._last_id:
            self._take_trailer(stream_id, flags, request)
            return
        self._last_id = stream_id
        if self._last_accepted_id is not None or len(self.streams) >= self._streams_max:
            self._send_reset(stream_id, frames.REFUSED_STREAM)
            return
        if not request.is_request or (flags & END_STREAM and request.content_bytes):
            self._send_reset(stream_id, PROTOCOL_ERROR)
            return
        bytes_max = self._message_bytes_max
        if request.path in self._open_paths:
            bytes_max = min(bytes_max, OPEN_MESSAGE_BYTES_MAX)
        stream = Stream(
            stream_id, request, MessageReader(bytes_max), self._initial_window, self._new_account(stream_id)
        )
        stream.is_half_closed = bool(flags & END_STREAM)
        self.streams[stream_id] = stream
        if request.is_grpc:
            self._news[stream_id] = stream
            self._make_room(stream)
        else:
            self._finish(stream, headers.NOT_GRPC)

    def _new_account(self, stream_id: int) -> Account:
        def evict(error: AlluxioError) -> None:
            if call := self._calls.get(stream_id):
                call.evict(error)

        def wake() -> None:
            if call := self._calls.get(stream_id):
                call.wake()

        return Account(self._budget, evict, wake, self.user)

    def _take_trailer(self, stream_id: int, flags: int, trailer: RequestHeaders) -> None:
        """Handle headers on a stream that is not new. A valid trailer ends a request, and its fields are not used."""
        stream = self.streams.get(stream_id)
        if stream is None:
            if stream_id > self._highest_reset_id:
                code = frames.STREAM_CLOSED if stream_id == self._last_id else PROTOCOL_ERROR
                raise Violation(code, f"Stream {stream_id} is closed; a new one needs a number above {self._last_id}.")
        elif stream.is_half_closed:
            self._reset(stream, frames.STREAM_CLOSED)
        elif flags & END_STREAM and trailer.is_trailer:
            self._half_close(stream)
            self._make_room(stream)
        else:
            self._reset(stream, PROTOCOL_ERROR)

    def _take_reset(self, stream_id: int, flags: int, payload: memoryview) -> None:
        if (stream := self.streams.get(stream_id)) is not None:
            self._forget(stream)
            self._report_end(stream)

    def _take_settings(self, stream_id: int, flags: int, payload: memoryview) -> None:
        if len(payload) % frames.SETTING.size or (flags & ACK and payload):
            raise Violation(FRAME_SIZE_ERROR, f"Settings cannot have {len(payload)} bytes.")
        if flags & ACK:
            return
        window = self._initial_window
        for setting, value in frames.SETTING.iter_unpack(payload):
            if setting == frames.INITIAL_WINDOW_SIZE:
                window = _checked_window(value)
            elif setting == frames.MAX_FRAME_SIZE and frames.DEFAULT_FRAME_BYTES <= value <= frames.FRAME_BYTES_MAX:
                self._frame_bytes_max = value
            elif setting == frames.MAX_FRAME_SIZE or (setting == frames.ENABLE_PUSH and value > 1):
                raise Violation(PROTOCOL_ERROR, f"Setting {setting} cannot be {value}.")
        if window != self._initial_window:
            for stream in self.streams.values():
                stream.window = _checked_window(stream.window + window - self._initial_window)
            self._initial_window = window
            self._unblock()
        self.has_settings = True
        self.output.append(frames.frame(frames.SETTINGS, ACK, 0))

    def _take_ping(self, stream_id: int, flags: int, payload: memoryview) -> None:
        if not flags & ACK:
            self.output.append(frames.frame(frames.PING, ACK, 0, bytes(payload)))

    def _take_window_update(self, stream_id: int, flags: int, payload: memoryview) -> None:
        increment = int.from_bytes(payload) & NUMBER_MAX
        if not increment:
            raise Violation(PROTOCOL_ERROR, f"The window of stream {stream_id} cannot grow by 0 bytes.")
        if not stream_id:
            self._window = _checked_window(self._window + increment)
        elif (stream := self.streams.get(stream_id)) is not None:
            stream.window += increment
            if stream.window > NUMBER_MAX:
                self._reset(stream, FLOW_CONTROL_ERROR)
        self._unblock()

    def _unblock(self) -> None:
        if self._window > 0:
            for stream in [stream for stream in self._blocked.values() if stream.window > 0]:
                self._news[stream.id] = self._blocked.pop(stream.id)

    # --- what calls ask ---------------------------------------------------------------------------------------------

    def take_request(self, stream: Stream) -> bytes:
        """Return the next complete message of a stream, which has one. The handler has finished with the last one."""
        message = stream.requests.take()
        stream.taken_bytes, stream.is_expected = len(message), False
        self._make_room(stream)
        return message

    def expect_request(self, stream: Stream) -> None:
        """Note that the handler waits for a message. Call it again when the stream's account has woken it."""
        stream.taken_bytes, stream.is_expected = 0, True
        self._make_room(stream)

    def _make_room(self, stream: Stream) -> None:
        """Open the stream's window as far as the budget allows, and update its account."""
        if not stream.is_open:
            return
        requests, account = stream.requests, stream.account
        held, missing = stream.taken_bytes + requests.held_bytes, requests.missing_bytes
        is_waiting = False
        if stream.is_half_closed or requests.failure is not None:
            room = 0
        elif requests.complete or not (stream.is_expected or stream.taken_bytes):
            room = stream.room
        else:
            room = self._granted_room(stream, held, missing)
            is_waiting = stream.is_expected and room < missing
            if room > stream.room:
                self.output.append(frames.window_update(stream.id, room - stream.room))
                stream.room = room
        account.is_receiving = stream.is_expected and missing > 0 and not is_waiting
        if not is_waiting:
            account.stop_asking()
        if (large := max(0, held + room - FIRST_WINDOW_BYTES)) != account.large_bytes:
            account.hold_large(large)
            if account.large_bytes > large:  # what it gave back has let the queue advance to its own turn
                self._make_room(stream)
                return
        overhead = CALL_BYTES + stream.headers.size_bytes + _MESSAGE_BYTES * len(requests.complete)
        if not account.hold_small(overhead + min(held + missing, FIRST_WINDOW_BYTES)):
            self.end(stream, _busy(str(self._budget.error())))
            self._report_end(stream)

    def _granted_room(self, stream: Stream, held: int, missing: int) -> int:
        """Return how large the stream's window may be now; ask the budget if its handler cannot go on with less."""
        room, account = stream.room, stream.account
        if room < missing or room <= (STREAM_WINDOW_BYTES if stream.is_bulk else FIRST_WINDOW_BYTES) // 2:
            wide = max(STREAM_WINDOW_BYTES, missing)
            stream.is_bulk = account.take_spare(held + wide - FIRST_WINDOW_BYTES)
            if stream.is_bulk:
                return wide
        if not stream.is_expected or (missing <= room and (missing or room > FIRST_WINDOW_BYTES // 2)):
            return room
        if held + missing <= FIRST_WINDOW_BYTES:
            return FIRST_WINDOW_BYTES - held
        return missing + FIRST_WINDOW_BYTES if account.ask(held + missing) else room

    def send(self, stream: Stream, message: bytes, sent_bytes: int, bytes_max: int) -> int:
        """Send up to `bytes_max` more of a message on an open stream, as far as the windows allow.

        `sent_bytes` and the result count the message's prefix, too. If they are equal, the stream has news when it can
        go on.
        """
        if not stream.has_replied:
            stream.has_replied = True
            self._send_block(stream, headers.REPLY, END_HEADERS)
        count = min(PREFIX_BYTES + len(message) - sent_bytes, bytes_max, stream.window, self._window)
        if count <= 0:
            self._blocked[stream.id] = stream
            return sent_bytes
        stream.account.moved_bytes += count
        stream.window -= count
        self._window -= count
        end, size, output, view = sent_bytes + count, self._frame_bytes_max, self.output, memoryview(message)
        first_end = min(sent_bytes + size, end)
        prefix = messages.prefix(len(message))[sent_bytes:first_end]
        output.append(frames.head(DATA, 0, stream.id, first_end - sent_bytes) + prefix)
        # From here on, positions are those in the message.
        at, last = first_end - PREFIX_BYTES, end - PREFIX_BYTES
        if at > 0:
            output.append(view[max(0, sent_bytes - PREFIX_BYTES) : at])
        if last - at >= size:
            head = frames.head(DATA, 0, stream.id, size)
            while last - at >= size:
                output += (head, view[at : at + size])
                at += size
        if at < last:
            output += (frames.head(DATA, 0, stream.id, last - at), view[at:last])
        return end

    def end(self, stream: Stream, trailers: bytes) -> None:
        """Send the status of a call, unless its stream has ended already."""
        if stream.is_open:
            self._finish(stream, trailers if stream.has_replied else headers.REPLY + trailers)

    def ping(self) -> None:
        self.output.append(frames.frame(frames.PING, 0, 0, bytes(8)))

    def go_away(self, code: int = frames.NO_ERROR, text: str = "") -> None:
        """Refuse further streams. Clients repeat those on another connection."""
        if self._last_accepted_id is None:
            self._last_accepted_id = self._last_id
        self.output.append(frames.go_away(self._last_accepted_id, code, text))

    def close(self) -> None:
        """Forget all streams, because the connection has ended."""
        for stream in list(self.streams.values()):
            self._forget(stream)

    def _finish(self, stream: Stream, block: bytes) -> None:
        self._send_block(stream, block, END_HEADERS | END_STREAM)
        if not stream.is_half_closed:
            self._send_reset(stream.id, frames.NO_ERROR)  # the rest of the request is not needed
        self._forget(stream)

    def _send_block(self, stream: Stream, block: bytes, flags: int) -> None:
        assert len(block) < frames.DEFAULT_FRAME_BYTES, "the texts of errors are clipped"
        self.output.append(frames.frame(frames.HEADERS, flags, stream.id, self._block_prefix + block))
        self._block_prefix = b""

    def _send_reset(self, stream_id: int, code: int) -> None:
        self.output.append(frames.reset(stream_id, code))
        self._highest_reset_id = max(self._highest_reset_id, stream_id)

    def _reset(self, stream: Stream, code: int) -> None:
        self._send_reset(stream.id, code)
        self._forget(stream)
        self._report_end(stream)

    def _report_end(self, stream: Stream) -> None:
        if stream.id <= self._last_reported_id:
            self._news[stream.id] = stream
        else:
            self._news.pop(stream.id, None)

    def _forget(self, stream: Stream) -> None:
        stream.is_open = False
        stream.account.close()
        del self.streams[stream.id]
        self._blocked.pop(stream.id, None)


def _padding(length: int, payload: memoryview) -> int:
    """Return the length of the padding of a frame, from its first byte."""
    if not length or payload[0] >= length:
        raise Violation(PROTOCOL_ERROR, f"A frame of {length} bytes is shorter than its padding.")
    return payload[0]


@cache
def _busy(text: str) -> bytes:
    return headers.failure(Status.UNAVAILABLE, text)


def _checked_window(window: int) -> int:
    if window > NUMBER_MAX:
        raise Violation(FLOW_CONTROL_ERROR, f"A window of {window} bytes is larger than {NUMBER_MAX}.")
    return window


# Other frames mean nothing to this server. A client that has sent GOAWAY closes the connection itself.
_TAKERS: dict[int, Callable[[Connection, int, int, memoryview], None]] = {
    frames.HEADERS: Connection._take_headers,
    frames.CONTINUATION: Connection._take_continuation,
    frames.PRIORITY: Connection._take_priority,
    frames.RST_STREAM: Connection._take_reset,
    frames.SETTINGS: Connection._take_settings,
    frames.PING: Connection._take_ping,
    frames.WINDOW_UPDATE: Connection._take_window_update,
}
