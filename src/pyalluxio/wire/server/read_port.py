"""The server's side of read links (`wire/blocks/read_frames.py`): their sockets, logins, limits and turns.

A link arrives at the direct port, which passes its socket on after the preface, possibly to another process.

Rule 1: as on the direct port, a link is served after a greeting with the secret of the offer, acts as the channel that
        the greeting names, and ends with its login. TLS demands the same certificates.
Rule 2: a request is answered in the step that has read it. Only a reply that has to wait gets a task.
Rule 3: bytes that wait in memory count in the server's `Budget`. Those that wait in a file cost nothing.
Rule 4: at the limit, a new link replaces the one that has been idle longest. If all are busy, its client uses gRPC.
Rule 5: a link ends when it has neither sent nor taken anything for the idle time of the server's connections.
Rule 6: with fair queueing, each request and each further frame waits for its user's turn, and a handshake for that of
        its host.
Rule 7: nothing follows the last frame of a reply, not even an error: it would pass for the reply to the next request.
Rule 8: a streaming call (`link_call.py`) may pause as long as its login lasts. Such calls get half of the places.
Rule 9: an encrypted link from this host is replaced by a Unix socket (`local_socket.py`), which has to greet again.
"""

from __future__ import annotations

import asyncio
import logging
import os
import socket
import ssl
from collections.abc import Callable, Coroutine
from contextlib import closing
from operator import attrgetter
from typing import Any, Final

from pyalluxio.errors import AlluxioError, RemoteProtocolError, Status, Unauthenticated, Unavailable
from pyalluxio.obs.request_id import HEADER, current_request
from pyalluxio.wire.auth.sasl import ANONYMOUS
from pyalluxio.wire.auth.tls import ServerContexts
from pyalluxio.wire.blocks import read_frames
from pyalluxio.wire.blocks.checksums import Bytes
from pyalluxio.wire.blocks.read_frames import (
    BLOCK,
    CALL,
    GREETING,
    LAST,
    MARKS_AT,
    PATH,
    REQUEST,
    STOP,
    SUBJECT_BYTES_MAX,
)
from pyalluxio.wire.budget import CALL_BYTES, Account, Budget
from pyalluxio.wire.gen import sasl_pb2
from pyalluxio.wire.links import local_socket
from pyalluxio.wire.links.call_frames import parse_head
from pyalluxio.wire.links.encryption import RECORD_BYTES, TlsSession, accept
from pyalluxio.wire.server import open_files
from pyalluxio.wire.server.call_times import now_s
from pyalluxio.wire.server.direct_port import CANCELLED_WITHIN_S, GREETING_BYTES_MAX, GREETING_TIMEOUT_S, channel_of
from pyalluxio.wire.server.dispatcher import Dispatcher
from pyalluxio.wire.server.engine import Gate, ServerOptions
from pyalluxio.wire.server.handlers import Call, Handler
from pyalluxio.wire.server.http2.listening import peer_name
from pyalluxio.wire.server.link_call import DECRYPTED_AHEAD_BYTES, LinkCall

log = logging.getLogger(__name__)

# Of one process. A busy link also has the descriptor of a block.
LINKS_MAX = 8192
DESCRIPTORS_SHARE: Final = 1 / 8
UNGREETED_MAX = 512
SWEEP_S = 1.0
NAME_BYTES_MAX: Final = 256
# In metrics and logs.
CALL_NAMES: Final = {GREETING: "OpenReadLink", BLOCK: "ReadBlock", PATH: "ReadPath"}

_PROBES_MAX: Final = 127  # of Linux; they take 21 minutes with the default keepalive timeout
_RECEIVED_BYTES: Final = 16 << 10
_PREFIX_BYTES: Final = REQUEST.size
_INPUT_BYTES_MAX: Final = 2 * _PREFIX_BYTES + NAME_BYTES_MAX + SUBJECT_BYTES_MAX
_MORE: Final = int(getattr(socket, "MSG_MORE", 0))
_NOTHING: Final = memoryview(b"")

Rest = Coroutine[Any, Any, None]
# Gets a link, and the kind, flags, number, offset, length and subject of a request. It sends the reply, or returns the
# rest of that work for a task. An error of either ends the reply. It may also `postpone` the reply.
Answer = Callable[["ReadLink", int, int, int, int, int, bytes], Rest | None]


class ReadPort:
    """The read links of one process."""

    def __init__(
        self,
        answer: Answer,
        is_cached: Callable[[int], bool],
        secret: bytes,
        dispatcher: Dispatcher,
        gate: Gate,
        options: ServerOptions,
        budget: Budget,
    ) -> None:
        self.answer = answer
        self._is_cached = is_cached
        self.secret = secret
        self.dispatcher = dispatcher
        self.gate = gate
        self.budget = budget
        self.turns = None if dispatcher.shares is None else dispatcher.shares.turns
        self.times = {kind: dispatcher.times.of(name) for kind, name in CALL_NAMES.items()}
        self.contexts = None if options.tls is None else ServerContexts(options.tls, is_http2=True)
        self.links: set[ReadLink] = set()
        self.calls: dict[ReadLink, LinkCall] = {}
        self.message_bytes_max = options.inbound_message_bytes_max
        self.ungreeted: dict[ReadLink, float] = {}  # with the times of their arrival, the oldest first
        self.tasks: set[asyncio.Task[None]] = set()
        self.is_stopping = False
        self.loop = asyncio.get_running_loop()
        self._idle_s = options.idle_ms / 1000
        self._sweep_timer: asyncio.TimerHandle | None = None

    def adopt(self, descriptor: int, must_move: Callable[[], bool] = lambda: False, peer: str = "") -> None:
        """Serve a connection whose preface has been read; it is closed here.

        must_move  is asked before each call. If true, the link is closed, and its client opens another
        peer       for a Unix socket, that of the link which it replaces
        """
        if self.is_stopping or not open_files.has_room_for_connection(descriptor):
            os.close(descriptor)
            return
        if len(self.ungreeted) >= min(UNGREETED_MAX, open_files.share(DESCRIPTORS_SHARE)):
            next(iter(self.ungreeted)).drop("it has not greeted, and its place is needed")
        ReadLink(self, socket.socket(fileno=descriptor), must_move, peer)
        self._sweep_timer = self._sweep_timer or self.loop.call_later(SWEEP_S, self._sweep)

    def admit(self, link: ReadLink) -> None:
        """Give a place to a link that has greeted, by rule 4. Raises Unavailable."""
        if len(self.links) >= _links_max():
            idle = min((each for each in self.links if not each.is_busy), key=attrgetter("used_s"), default=None)
            if idle is None:
                raise Unavailable(f"This process has {len(self.links)} busy read links, the maximum; use gRPC.")
            idle.drop("it is idle, and its place is needed")
        del self.ungreeted[link]
        self.links.add(link)

    async def stop(self, grace_s: float) -> None:
        """Close idle links, give the replies under way `grace_s`, and disconnect."""
        self.is_stopping = True
        for is_late, timeout_s in ((False, grace_s), (True, CANCELLED_WITHIN_S)):
            for link in (*self.ungreeted, *(each for each in self.links if is_late or not each.is_busy)):
                link.drop("the server is stopping")
            if self.tasks:
                await asyncio.wait(self.tasks, timeout=timeout_s)
        if self._sweep_timer is not None:
            self._sweep_timer.cancel()

    def _sweep(self) -> None:
        """Enforce the deadlines of all links, so that no request needs a timer."""
        at_s = now_s()
        for link in [link for link, since_s in self.ungreeted.items() if at_s - since_s > GREETING_TIMEOUT_S]:
            link.drop(f"it has not greeted within {GREETING_TIMEOUT_S:g} s")
        for link in list(self.links):
            if link in self.calls:
                self.gate.note_use(link.channel_id)
                self.calls[link].check_client()
            elif (rested_s := at_s - link.used_s) < 2 * SWEEP_S:
                self.gate.note_use(link.channel_id)
            elif rested_s > self._idle_s or (link.locked_id is not None and not self._is_cached(link.locked_id)):
                link.drop(f"its client has rested for {rested_s:.0f} s")
        self._sweep_timer = self.loop.call_later(SWEEP_S, self._sweep) if self.links or self.ungreeted else None


class ReadLink:
    """One connection; it is also the `Caller` of its calls.

    is_busy     a request waits for its turn, or its reply is postponed or has a task
    is_stopped  the client wants no further frames of this reply
    locked_id   the block that this reply keeps open; its client may pause only while that is cached
    call        of the reply that has a task
    """

    call: Call

    def __init__(self, port: ReadPort, connection: socket.socket, must_move: Callable[[], bool], peer: str) -> None:
        self.identity = ANONYMOUS
        self.channel_id = ""  # until the greeting
        self.is_busy = self.is_stopped = False
        self.locked_id: int | None = None
        self.used_s = port.ungreeted[self] = now_s()
        self._port = port
        self._must_move = must_move
        self._socket = connection
        self._descriptor = connection.fileno()  # -1 once it is dropped
        is_local = connection.family == socket.AF_UNIX
        self._contexts = None if is_local else port.contexts
        self._session: TlsSession | None = None
        self._input = b""
        self._unsent = _NOTHING
        self._is_within_frame = False
        self._marks = 0  # of this reply's latest frame
        self._task: asyncio.Task[None] | None = None
        self._wake = asyncio.Event()
        self._leave_login: Callable[[], None] | None = None
        self._peer = peer
        self._account = Account(port.budget, self._evict, self._wake.set)
        self._listen()
        try:
            connection.setblocking(False)
            if not is_local:
                # That of the direct port would also disconnect a reader that pauses with a full window.
                connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT, 0)
                # The login decides when a suspended host is given up, so TCP must not do that sooner.
                connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPCNT, _PROBES_MAX)
                self._peer = peer_name(connection.getpeername())
        except OSError as error:
            self.drop(str(error))
        self._write(read_frames.PREFACE)

    def peer(self) -> str:
        return self._peer

    def auth_context(self) -> Any:
        return {} if self._session is None else self._session.auth_context

    def _evict(self, error: Exception) -> None:
        self.drop(str(error))

    def drop(self, why: str) -> None:
        """Disconnect, which cancels the reply under way; may be repeated."""
        if self._descriptor < 0:
            return
        log.debug("The read link of %s is closed: %s.", self._peer, why)
        port = self._port
        port.loop.remove_reader(self._descriptor)
        port.loop.remove_writer(self._descriptor)
        self._socket.close()
        self._descriptor, self._input, self._unsent = -1, b"", _NOTHING
        port.links.discard(self)
        port.ungreeted.pop(self, None)
        self._account.close()
        if self._session is not None:
            self._session.release()
            self._session = None
        if self._leave_login is not None:
            self._leave_login()
        if self._task is not None:
            port.loop.call_soon(self._task.cancel)  # a task that has not begun would end without cleaning up

    # --- requests ---------------------------------------------------------------------------------------------------

    def _listen(self) -> None:
        if self._descriptor >= 0:
            is_paced = not self.channel_id and self._contexts is not None and self._port.turns is not None
            self._port.loop.add_reader(self._descriptor, self._await_turn_of_host if is_paced else self._receive)

    def _await_turn_of_host(self) -> None:
        assert self._port.dispatcher.shares is not None, "see `_listen`"
        share = self._port.dispatcher.shares.of_host(self)

        def receive() -> None:
            began_s = now_s()
            self._receive()
            share.charge(now_s() - began_s)
            self._listen()

        self._port.loop.remove_reader(self._descriptor)
        share.wait(receive)

    def _receive(self) -> None:
        try:
            if not (data := self._socket.recv(_RECEIVED_BYTES)):
                self.drop("its client has left")
                return
            if self._contexts is not None:
                self._session = self._session or accept(self._contexts, self._port.budget, self.drop)
                data = bytes(self.decrypt(memoryview(data), memoryview(bytearray(len(data) + RECORD_BYTES))))
        except BlockingIOError:
            return
        except OSError as error:  # also of TLS
            self.drop(str(error))
            return
        self._take(self._input + data)

    def decrypt(self, data: memoryview, into: memoryview) -> memoryview:
        """Like `TlsSession.decrypt`; the end of the session is an error, too."""
        if (session := self._session) is None:
            return _NOTHING
        plain = session.decrypt(data, into)
        if output := session.take_output():
            self._write(b"".join(output))
        if session.has_ended:
            raise ssl.SSLEOFError("its client has left")
        return plain

    def _take(self, data: bytes, has_turn: bool = False) -> None:
        """Handle the complete requests in some bytes, as far as the link is free, and keep the rest."""
        turns = self._port.turns
        while len(data) >= _PREFIX_BYTES and self._descriptor >= 0:
            kind, flags, name_bytes, subject_bytes, number, offset, length = REQUEST.unpack_from(data)
            is_usual = GREETING < kind <= CALL and subject_bytes <= SUBJECT_BYTES_MAX and name_bytes <= NAME_BYTES_MAX
            if not (is_usual and self.channel_id) and (error := self._fault(kind, name_bytes, subject_bytes)):
                self._marks = 0
                self._end(error.status, str(error))
                self.drop(str(error))
                return
            subject_at = _PREFIX_BYTES + name_bytes
            if len(data) < (end := subject_at + subject_bytes) or (self.is_busy and kind != STOP):
                break
            if kind == STOP:
                self.is_stopped, data = self.is_busy, data[end:]
                continue
            share = None
            if turns is not None and kind != GREETING:
                if (share := turns.latest) is None or share.name != self.identity.user:
                    share = turns.of_user(self.identity.user)
                if not (share.may_run or has_turn):
                    self.is_busy = True
                    share.wait(lambda: self._go_on(has_turn=True))
                    break
            self.used_s = began_s = now_s()
            self._marks = 0
            if kind == CALL:
                self._begin_call(data[subject_at:end])
                data, has_turn = data[end:], False
                continue
            try:
                if kind == GREETING:
                    rest: Rest | None = self._greet(data[subject_at:end])
                else:
                    rest = self._port.answer(self, kind, flags, number, offset, length, data[subject_at:end])
            except Exception as failure:
                rest = _raise(failure)
            took_s = now_s() - began_s
            if self.is_busy:
                self._postponed = kind, data[_PREFIX_BYTES:subject_at]
            elif rest is None and not self._unsent:
                self._port.times[kind].observe(took_s)
            else:
                self._begin_task(kind, data[_PREFIX_BYTES:subject_at], rest or self.until_room())
            if share is not None and share.turns.is_shared:
                share.charge(took_s)
            data, has_turn = data[end:], False
        if (data or self._input) and self._descriptor >= 0:
            self._input, self._account.is_receiving = data, bool(data) and not self.is_busy
            if len(data) > _INPUT_BYTES_MAX or not self._account.hold_small(len(data)):
                self.drop(f"there is no room for {len(data)} bytes of requests")

    def _fault(self, kind: int, name_bytes: int, subject_bytes: int) -> AlluxioError | None:
        """Return what is wrong with the prefix of a request."""
        bytes_max = SUBJECT_BYTES_MAX if self.channel_id else GREETING_BYTES_MAX
        if subject_bytes > bytes_max or name_bytes > NAME_BYTES_MAX:
            return RemoteProtocolError(
                f"The request has a subject of {subject_bytes} bytes and an id of {name_bytes}; the limits are "
                f"{bytes_max} and {NAME_BYTES_MAX}."
            )
        if self.channel_id:
            return RemoteProtocolError(f"A request of kind {kind} is not valid after the greeting.")
        return None if kind == GREETING or self.is_busy else Unauthenticated("A read link must begin with a greeting.")

    async def _greet(self, greeting: bytes) -> None:
        port = self._port
        channel_id = channel_of(greeting, port.secret)
        identity = await port.gate.identify_link(channel_id)
        if self._descriptor >= 0 and not self._move_to_local_socket(greeting):
            port.admit(self)
            self._leave_login = port.gate.registry.when_ended(channel_id, self._login_ended)
            self.identity, self.channel_id = identity, channel_id
            self._account.user = "" if port.turns is None else identity.user
            self._listen()
            self.send(read_frames.head(LAST))

    def _move_to_local_socket(self, greeting: bytes) -> bool:
        """Return whether a Unix socket replaces this link, which then ends with its greeting."""
        key = sasl_pb2.SaslMessage.FromString(greeting).localKey
        if not (key and self.is_encrypted) or (descriptor := local_socket.follow(self._socket, key)) is None:
            return False
        self.send(read_frames.head(LAST, text=local_socket.MOVED))
        self._port.adopt(descriptor, self._must_move, self._peer)
        return True

    def _login_ended(self, error: AlluxioError) -> None:
        # The logins of a stopping worker end with its serving processes, while this reply still has its time.
        if not self._port.is_stopping:
            if self in self._port.calls:  # its writer would take a closed link for a dead worker
                self._end(error.status, str(error))
            self.drop("its login has ended")

    # --- replies that wait ------------------------------------------------------------------------------------------

    def postpone(self) -> Rest | None:
        """Leave the current request unanswered until `resume`, and return like `Answer`.

        That costs much less than a task. A reply that has one already waits in it.
        """
        self.is_busy = True
        self._resumed = None if self._task is None else self._port.loop.create_future()
        return None if self._resumed is None else _when_resumed(self._resumed)

    def resume(self, answer: Callable[[], Rest | None]) -> None:
        """Answer the postponed request, unless the link has ended."""
        if self._descriptor < 0:
            return
        if self._resumed is not None:
            if not self._resumed.done():
                self._resumed.set_result(answer)
            return
        kind, name = self._postponed
        try:
            rest = answer()
        except Exception as failure:
            rest = _raise(failure)
        if rest is None and not self._unsent:
            self._port.times[kind].observe(now_s() - self.used_s)
            self._go_on(has_turn=False)
        else:
            self._begin_task(kind, name, rest or self.until_room())

    def _begin_task(self, kind: int, name: bytes, rest: Rest) -> None:
        self.call = Call(self.identity, self.channel_id, ((HEADER, name.decode(errors="replace")),), self)
        self._start(self._finish(CALL_NAMES[kind], rest))

    def _begin_call(self, head: bytes) -> None:
        if self._must_move():
            self.drop("its calls belong to another process")
            return
        port, (path, headers) = self._port, parse_head(head)
        handler, wake = port.dispatcher.handlers.get(path), asyncio.Event()
        account = Account(port.budget, self._evict, wake.set, self._account.user)
        held_bytes = 2 * CALL_BYTES + len(head) + (DECRYPTED_AHEAD_BYTES if self.is_encrypted else 0)
        has_room = len(port.calls) < _links_max() // 2 and account.hold_small(held_bytes)
        if handler and handler.authenticated and handler.method.client_streaming and has_room:
            self.call = Call(self.identity, self.channel_id, headers, self)
            port.calls[self] = LinkCall(self, self._socket, account, wake, port.message_bytes_max)
            self._start(self._serve(handler, account))
            self.send(read_frames.head(0))
        else:
            account.close()
            self.send(read_frames.refusal(read_frames.MISS))

    async def _serve(self, handler: Handler, account: Account) -> None:
        stream = self._port.calls[self]
        try:
            with closing(account):
                await self._port.dispatcher.serve(handler, self.call, stream, has_login=True)
            await stream.finish()
        except BaseException:
            self.drop("its call was cancelled")
            raise
        finally:
            del self._port.calls[self]
        self.used_s = now_s()
        self._listen()

    def _start(self, work: Rest) -> None:
        self.is_busy = True
        self._task = task = self._port.loop.create_task(work)
        self._port.tasks.add(task)
        task.add_done_callback(self._task_ended)

    async def _finish(self, name: str, rest: Rest) -> None:
        dispatcher = self._port.dispatcher
        current_request.set(self.call)
        # The first step is part of the turn that has read the request. It must run: `rest` may own a file.
        await dispatcher.run(name, name, dispatcher.in_turns(name, self.call, rest, has_turn=True), self._end)
        if self._unsent:
            await self.until_room()

    def _end(self, status: Status, text: str) -> None:
        if status is not Status.OK and not (self._is_within_frame or self._marks & LAST):
            self.send(read_frames.refusal(status, text))
        if self._is_within_frame or not self.channel_id:
            self.drop(text)

    def _task_ended(self, task: asyncio.Task[None]) -> None:
        self._port.tasks.discard(task)
        self._task = self.locked_id = None
        self._go_on(has_turn=False)

    def _go_on(self, *, has_turn: bool) -> None:
        self.is_busy = self.is_stopped = False
        if self._port.is_stopping:
            self.drop("the server is stopping")
        elif self._input:
            self._take(self._input, has_turn)

    async def until_room(self) -> None:
        """Wait until the socket has taken all bytes so far, and has room for the rest of a frame. Others run first."""
        if self._is_within_frame and self._descriptor >= 0:
            self._port.loop.add_writer(self._descriptor, self._flush)
        elif not self._unsent:
            await asyncio.sleep(0)
        is_full = self._is_within_frame
        while (is_full or self._unsent) and self._descriptor >= 0:
            self._wake.clear()
            await self._wake.wait()
            is_full = False
        if self._descriptor < 0:
            raise asyncio.CancelledError
        self.used_s = now_s()

    async def until_memory(self) -> int:
        """Wait until a frame may be made in memory, by rule 3, and return how many bytes it should have."""
        while not self._account.may_reply():
            self._wake.clear()
            await self._wake.wait()
        return read_frames.DATA_BYTES_MAX // (8 if self._port.budget.wants_small_chunks else 1)

    # --- sending ----------------------------------------------------------------------------------------------------

    @property
    def is_encrypted(self) -> bool:
        """Whether the bytes of files pass through memory."""
        return self._session is not None

    def send(self, head: bytes, data: Bytes = b"") -> None:
        """Send a frame, or the rest of one. Bytes that the socket does not take now wait in memory."""
        self._is_within_frame = False
        if head:
            self._marks = head[MARKS_AT]
        if (session := self._session) is not None:
            session.encrypt((head, memoryview(data)))
            self._write(b"".join(session.take_output()))
        elif data:
            self._write(head, _MORE)
            self._write(data)
        else:
            self._write(head)

    def send_file(self, head: bytes, descriptor: int, begin: int, end: int) -> int:
        """Send a frame whose data is in a file, and return the position reached; go on there after `until_room`."""
        try:
            if self._session is not None:
                if len(data := os.pread(descriptor, end - begin, begin)) < end - begin:
                    raise EOFError
                self.send(head, data)
                return end
            if head:
                self._marks = head[MARKS_AT]
                self._write(head, _MORE)
            if not self._unsent:
                if not (count := os.sendfile(self._descriptor, descriptor, begin, end - begin)):
                    raise EOFError
                begin += count
        except BlockingIOError:
            pass
        except (OSError, EOFError) as error:  # if the file is the cause, the client's next attempt finds that out
            self.drop(f"a file cannot be sent ({error!r})")
        self._is_within_frame = begin < end
        return begin

    def _write(self, data: Bytes, flags: int = 0) -> None:
        try:
            if (count := 0 if self._unsent else self._socket.send(data, flags)) == len(data):
                return
        except BlockingIOError:
            count = 0
        except OSError as error:
            self.drop(str(error))
            return
        self._unsent = memoryview(b"".join((self._unsent, data)) if self._unsent else data)[count:]
        self._port.loop.add_writer(self._descriptor, self._flush)
        if not self._account.hold_reply(count + len(self._unsent)):
            self.drop("other clients have filled the server's buffers")

    def _flush(self) -> None:
        try:
            count = self._socket.send(self._unsent) if self._unsent else 0
        except BlockingIOError:
            return
        except OSError as error:
            self.drop(str(error))
            return
        self._account.moved_bytes += count
        self._unsent, self.used_s = self._unsent[count:] or _NOTHING, now_s()
        if not self._unsent:
            self._port.loop.remove_writer(self._descriptor)
            self._account.hold_reply(0)
            self._wake.set()


def _links_max() -> int:
    return min(LINKS_MAX, open_files.share(DESCRIPTORS_SHARE))


async def _when_resumed(resumed: asyncio.Future[Callable[[], Rest | None]]) -> None:
    if rest := (await resumed)():
        await rest


async def _raise(error: Exception) -> None:
    raise error
