"""The Unix socket between a worker's main process and one serving process. It carries many exchanges at a time.

Rule 1: the serving process begins every exchange, and the main process answers it in a task of its own. Whatever that
        task holds, a lock or an unfinished block, it releases when it ends.
Rule 2: the task is cancelled when the serving process gives the exchange up, or when the link closes. The kernel closes
        it when either process dies. That is also the deadline of every wait here: `upkeep` closes a silent link.
Rule 3: each direction of an exchange has a window. The socket is always read, so a slow client delays no other one.
Rule 4: a message that the other side has to act on leaves at once. Gathered for a step of the event loop, the requests
        of a job would pass each process as a convoy, while the other processes are idle.
"""

from __future__ import annotations

import array
import asyncio
import itertools
import marshal
import os
import socket
from collections import deque
from collections.abc import Callable, Coroutine
from typing import Any, NamedTuple

from pyalluxio.errors import AlluxioError, Status, Unavailable, from_status
from pyalluxio.wire.links.link_frames import Frame, FrameReader, Framing

# The length of the payload, the number of the exchange, and one of the following kinds.
FRAMING = Framing("<IQB")
OPEN = 1  # begins an exchange
DATA = 2  # one message
DATA_WITH_FILE = 3  # one message, and a descriptor that arrives no later than its first byte
TAKEN = 4  # so many bytes of messages were processed; the sender may send more
END = 5  # no more messages in this direction
FAILED = 6  # like END, with an error
CANCEL = 7  # the side that began the exchange has lost interest

# A sender waits while the receiver has this much to process. A chunk is larger, so one of them is under way at a time.
WINDOW_BYTES = 256 << 10
# The requests of clients take turns while this much is not sent, except for the first bytes of each.
BUSY_BYTES = 4 << 20
_SMALL_BYTES = 4 << 10
# No exchange begins while this much is not sent: those that were given up leave their messages behind.
UNSENT_BYTES_MAX = 64 << 20
# What a message counts in addition to its length, which also bounds the number of empty ones.
_MESSAGE_BYTES = 256
_RECEIVED_BYTES = (64 << 10, 256 << 10)  # at a time: usually, and within a long payload
_PAYLOAD_BYTES_MAX = 2**32 - 1  # any length: the port has limited the messages of clients
_PIECES_MAX = 64  # of one system call
_NO_FILE = -1
_IS_CUT = int(socket.MSG_CTRUNC)  # an enum's operators are slow
_ONE_FILE = socket.CMSG_LEN(array.array("i").itemsize)

Answer = Callable[["Exchange", bytes], Coroutine[Any, Any, None]]


class Message(NamedTuple):
    """descriptor  the receiver's to close; None if the message has none, -1 if this process has too many files open"""

    payload: bytes
    descriptor: int | None = None

    def discard(self) -> None:
        _close(self.descriptor)


class Exchange:
    """Messages in both directions; one task may send and one may receive at a time."""

    def __init__(self, link: Link, number: int) -> None:
        self.is_ended = False  # by the other side; some of its messages may still wait
        self._link = link
        self._number = number
        self._inbox: deque[Message] = deque()
        self._error: AlluxioError | None = None
        self._unconfirmed_bytes = 0
        self._taken_bytes = 0
        self._has_news = asyncio.Event()
        self._has_room = asyncio.Event()

    @property
    def is_full(self) -> bool:
        return self._unconfirmed_bytes >= WINDOW_BYTES

    @property
    def is_ready(self) -> bool:
        """Whether `receive` would not wait."""
        return bool(self._inbox) or self.is_ended

    def post(self, payload: bytes, descriptor: int | None = None) -> None:
        """Queue a message, whatever the window says; the caller keeps its descriptor."""
        if descriptor is None:
            self._link.queue(self._number, DATA, payload)
        else:
            self._link.queue(self._number, DATA_WITH_FILE, payload, os.dup(descriptor))
        self._unconfirmed_bytes += len(payload) + _MESSAGE_BYTES

    async def pass_on(self, request: bytes) -> None:
        """Post a client's message; it waits while the main process is behind with all exchanges together."""
        if self._unconfirmed_bytes + len(request) <= _SMALL_BYTES:
            self.post(request)
            return
        async with self._link.turn:
            await self._link.has_room.wait()
            self.post(request)

    async def until_room(self) -> None:
        """Wait until the other side has processed enough of the posted messages, or wants none."""
        while self.is_full and self._link.wants(self._number):
            self._has_room.clear()
            await self._has_room.wait()

    async def until_ready(self) -> None:
        """Wait for the next message, the end, or `wake`. The messages received so far count as processed."""
        if self._taken_bytes >= WINDOW_BYTES // 2:
            self._link.queue(self._number, TAKEN, marshal.dumps(self._taken_bytes))
            self._taken_bytes = 0
        if not self.is_ready:
            self._has_news.clear()
            self._link.flush()
            await self._has_news.wait()

    def wake(self) -> None:
        self._has_news.set()

    async def receive(self) -> Message | None:
        """Return the next message; None at the end. Raises the error of the other side, or Unavailable without one."""
        await self.until_ready()
        while not self.is_ready:
            await self.until_ready()
        if self._inbox:
            message = self._inbox.popleft()
            self._taken_bytes += len(message.payload) + _MESSAGE_BYTES
            return message
        if self._error is not None:
            raise self._error
        return None

    def end(self) -> None:
        """Send the end of this side's messages."""
        self._link.queue(self._number, END)
        self._link.flush()

    def fail(self, status: Status, text: str) -> None:
        self._link.queue(self._number, FAILED, marshal.dumps((int(status), text)))

    def close(self, *, cancels: bool = True) -> None:
        """Forget the exchange, and send what is queued.

        cancels  the task that answers it, if that still runs; otherwise a last message must have ended it
        """
        if self._link.forget(self._number) and cancels and not self.is_ended:
            self._link.queue(self._number, CANCEL)
        while self._inbox:
            self._inbox.popleft().discard()
        self._link.flush()

    # --- called by the link -----------------------------------------------------------------------------------------

    def got(self, message: Message) -> None:
        self._inbox.append(message)
        self._has_news.set()

    def got_room(self, length: int) -> None:
        self._unconfirmed_bytes -= length
        self._has_room.set()

    def got_end(self, error: AlluxioError | None) -> None:
        if not self.is_ended:
            self.is_ended, self._error = True, error
        self._has_news.set()
        self._has_room.set()


class Link:
    """One end of the socket, which it owns; used from one event loop."""

    def __init__(self, connection: socket.socket, answer: Answer | None = None) -> None:
        """answer  in the main process: is called for each new exchange, with its opening"""
        self.closed = asyncio.Event()
        self.turn = asyncio.Lock()
        self.has_room = asyncio.Event()
        self.has_room.set()
        self._socket = connection
        self._answer = answer
        self._loop = asyncio.get_running_loop()
        self._numbers = itertools.count(1)
        self._exchanges: dict[int, Exchange] = {}
        self._tasks: dict[int, asyncio.Task[None]] = {}
        self._frames = FrameReader(FRAMING, _PAYLOAD_BYTES_MAX)
        self._descriptors: deque[int] = deque()  # received ahead of their frames
        self._outbox: deque[tuple[bytes | memoryview, int]] = deque()
        self._unsent_bytes = 0
        self._is_flush_due = False
        self._is_blocked = False
        connection.setblocking(False)
        self._loop.add_reader(connection.fileno(), self._read)

    def begin(self, opening: bytes) -> Exchange:
        """Return a new exchange; close it. Raises Unavailable: the main process does not read."""
        if self._unsent_bytes > UNSENT_BYTES_MAX:
            raise Unavailable(
                f"The main process of this worker is {self._unsent_bytes} bytes behind, more than {UNSENT_BYTES_MAX}. "
                "Try again, or use another worker."
            )
        number = next(self._numbers)
        exchange = self._exchanges[number] = Exchange(self, number)
        self.queue(number, OPEN, opening)
        if self.closed.is_set():
            exchange.got_end(_closed_error())
        return exchange

    def close(self) -> None:
        """End all exchanges."""
        if self.closed.is_set():
            return
        self.closed.set()
        self._loop.remove_reader(self._socket.fileno())
        self._loop.remove_writer(self._socket.fileno())
        self._socket.close()
        for descriptor in (*self._descriptors, *(descriptor for _, descriptor in self._outbox)):
            _close(descriptor)
        self._descriptors.clear()
        self._outbox.clear()
        self._unsent_bytes = 0
        self.has_room.set()
        for task in self._tasks.values():
            task.cancel()
        for exchange in self._exchanges.values():
            exchange.got_end(_closed_error())

    async def until_answered(self, timeout_s: float) -> None:
        """Wait until the tasks of a closed link have released what they held."""
        if self._tasks:
            await asyncio.wait(self._tasks.values(), timeout=timeout_s)

    # --- sending ----------------------------------------------------------------------------------------------------

    def wants(self, number: int) -> bool:
        """Return whether the other side still takes the messages of an exchange."""
        exchange = self._exchanges.get(number)
        return exchange is not None and not self.closed.is_set() and (self._answer is not None or not exchange.is_ended)

    def forget(self, number: int) -> bool:
        """Drop the further frames of an exchange; return whether it was still known."""
        return self._exchanges.pop(number, None) is not None

    def queue(self, number: int, kind: int, payload: bytes = b"", descriptor: int = _NO_FILE) -> None:
        """Send a frame together with the others of this step of the event loop; `descriptor` is closed afterwards."""
        if self.closed.is_set():
            _close(descriptor)
            return
        header = FRAMING.prefix(len(payload), number, kind)
        self._unsent_bytes += len(header) + len(payload)
        if self._unsent_bytes >= BUSY_BYTES:
            self.has_room.clear()
        self._outbox.append((header, descriptor))
        if payload:
            self._outbox.append((payload, _NO_FILE))
        if not self._is_flush_due:
            self._is_flush_due = True
            self._loop.call_soon(self.flush)

    def flush(self) -> None:
        """Send as much as the socket takes now, and the rest when it has room."""
        self._is_flush_due = False
        try:
            while self._outbox:
                self._send_some()
        except BlockingIOError:
            if not self._is_blocked:
                self._is_blocked = True
                self._loop.add_writer(self._socket.fileno(), self.flush)
        except OSError:
            self.close()
        else:
            if self._is_blocked and not self.closed.is_set():
                self._is_blocked = False
                self._loop.remove_writer(self._socket.fileno())

    def _send_some(self) -> None:
        """Make one system call, with one descriptor at most: the receiver then knows how many it has missed."""
        outbox = self._outbox
        first, descriptor = outbox[0]
        pieces = [first]
        for piece, further in itertools.islice(outbox, 1, _PIECES_MAX):
            if further != _NO_FILE:
                break
            pieces.append(piece)
        if descriptor == _NO_FILE:
            sent = self._socket.sendmsg(pieces)
        else:
            sent = socket.send_fds(self._socket, pieces, [descriptor])
            os.close(descriptor)
        self._unsent_bytes -= sent
        if self._unsent_bytes < BUSY_BYTES:
            self.has_room.set()
        while sent:
            piece, _ = outbox.popleft()
            if len(piece) > sent:
                outbox.appendleft((memoryview(piece)[sent:], _NO_FILE))
                return
            sent -= len(piece)

    # --- receiving --------------------------------------------------------------------------------------------------

    def _read(self) -> None:
        usually, at_most = _RECEIVED_BYTES
        length = min(max(usually, self._frames.missing_bytes), at_most)
        try:
            data, controls, flags, _ = self._socket.recvmsg(length, _ONE_FILE, socket.MSG_CMSG_CLOEXEC)
        except BlockingIOError:
            return
        except OSError:
            data = b""
        if not data:
            self.close()
            return
        if controls and controls[0][2]:
            self._descriptors.extend(array.array("i", controls[0][2]))
        elif flags & _IS_CUT:
            self._descriptors.append(_NO_FILE)
        for frame in self._frames.feed(data):
            self._take(frame)

    def _take(self, frame: Frame) -> None:
        number, kind, _, payload = frame
        descriptor = self._descriptors.popleft() if kind == DATA_WITH_FILE else None
        exchange = self._exchanges.get(number)
        if kind == OPEN:
            self._begin_answer(number, payload)
        elif exchange is None:  # closed on this side meanwhile
            _close(descriptor)
        elif kind in (DATA, DATA_WITH_FILE):
            exchange.got(Message(payload, descriptor))
        elif kind == TAKEN:
            exchange.got_room(marshal.loads(payload))
        elif kind == END:
            exchange.got_end(None)
        elif kind == FAILED:
            status, text = marshal.loads(payload)
            exchange.got_end(from_status(Status(status), text))
        elif number in self._tasks:
            self._tasks[number].cancel()

    def _begin_answer(self, number: int, opening: bytes) -> None:
        assert self._answer is not None, "only a serving process begins exchanges"
        exchange = self._exchanges[number] = Exchange(self, number)

        def ended(task: asyncio.Task[None]) -> None:
            del self._tasks[number]
            exchange.close(cancels=False)

        task = self._tasks[number] = self._loop.create_task(self._answer(exchange, opening))
        task.add_done_callback(ended)


def _closed_error() -> Unavailable:
    return Unavailable("The main process of this worker has ended. Try again, or use another worker.")


def _close(descriptor: int | None) -> None:
    if descriptor is not None and descriptor != _NO_FILE:
        os.close(descriptor)
