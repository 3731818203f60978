"""Messages between the serving processes of one mount. A hit needs none.

Each pair of processes has a socket, so the messages from one to another keep their order. All are forks of one program,
and if one ends, all are replaced (`processes/mount_group.py`). So no message has a version, and none is ever repeated.
"""

from __future__ import annotations

import asyncio
import errno
import logging
import os
import pickle
import socket
from collections.abc import Callable, Mapping
from functools import partial
from itertools import count
from struct import Struct
from typing import Any

from pyalluxio.concurrency.background import BackgroundTasks
from pyalluxio.errors import AlluxioError
from pyalluxio.fuse.kernel.refusals import Refused, errno_of

log = logging.getLogger(__name__)

# Longer than the default of `hang_timeout`, after which a process that does not answer is replaced.
ANSWER_TIMEOUT_S = 120.0
# Hints are dropped while so many bytes wait for their process.
UNSENT_BYTES_MAX = 8 << 20
_LENGTH = Struct("=I")
_ANSWER, _NO_CALL = "answer", 0


class Siblings:
    """One process's view of the others. A mount with a single process has none.

    number     of this process; see `routing`
    count      of all serving processes
    first_pid  the process that commands know the mount by
    """

    def __init__(self, number: int = 0, sockets: Mapping[int, socket.socket] | None = None) -> None:
        """sockets  one to each other process, by its number"""
        self._sockets = sockets or {}
        self.number = number
        self.others = sorted(self._sockets)
        self.count = len(self.others) + 1
        self.first_pid = os.getppid() if number else os.getpid()
        self._handlers: dict[str, Callable[..., Any]] = {}
        self._transports: dict[int, asyncio.Transport] = {}
        self._call_ids = count(_NO_CALL + 1)
        self._answers: dict[int, asyncio.Future[tuple[int, Any]]] = {}  # each an errno, or 0 and the result
        self._answering = BackgroundTasks()

    def handle(self, kind: str, handler: Callable[..., Any]) -> None:
        """Name the function that gets the arguments of a kind of message. For those of `ask` it is asynchronous."""
        self._handlers[kind] = handler

    async def start(self) -> None:
        """Begin to take messages, which have waited in the sockets until now."""
        loop = asyncio.get_running_loop()
        receivers = []
        for number, link in self._sockets.items():
            make = partial(_Receiver, partial(self._receive, number))
            self._transports[number], receiver = await loop.create_unix_connection(make, sock=link)
            receivers.append(receiver)
        for receiver in receivers:  # only now, since a handler may write to any process
            receiver.start()

    def close(self) -> None:
        """Take no further messages."""
        self._answering.cancel()
        for transport in self._transports.values():
            transport.close()

    def tell(self, number: int, kind: str, *arguments: object) -> None:
        """Send a message that has no answer. This process handles its own ones at once."""
        if number == self.number:
            self._handlers[kind](*arguments)
        else:
            self._send(number, kind, _NO_CALL, arguments)

    def hint(self, number: int, kind: str, *arguments: object) -> None:
        """Like `tell`, for a message that only saves time, and is dropped if its process is far behind."""
        if number == self.number or self._transports[number].get_write_buffer_size() < UNSENT_BYTES_MAX:
            self.tell(number, kind, *arguments)

    async def ask(self, number: int, kind: str, *arguments: object) -> Any:
        """Return the result of a handler in any process. Raises its errno, or EIO if it does not answer."""
        if number == self.number:
            return await self._handlers[kind](*arguments)
        call_id = next(self._call_ids)
        answer = self._answers[call_id] = asyncio.get_running_loop().create_future()
        try:
            self._send(number, kind, call_id, arguments)
            async with asyncio.timeout(ANSWER_TIMEOUT_S):
                error_number, result = await answer
        except TimeoutError:
            reason = f"Process number {number} of the mount has not answered within {ANSWER_TIMEOUT_S:g} s."
            raise Refused(errno.EIO, f"{reason} `alluxio fuse upgrade` replaces it.") from None
        finally:
            del self._answers[call_id]
        if error_number:
            raise Refused(error_number)
        return result

    def _send(self, number: int, kind: str, call_id: int, arguments: tuple[object, ...]) -> None:
        if not (transport := self._transports[number]).is_closing():  # else the mount ends, or all are replaced
            message = pickle.dumps((kind, call_id, arguments), pickle.HIGHEST_PROTOCOL)
            transport.write(_LENGTH.pack(len(message)) + message)

    def _receive(self, sender: int, message: bytearray) -> None:
        kind, call_id, arguments = pickle.loads(message)
        if kind == _ANSWER:
            if (answer := self._answers.get(call_id)) is not None and not answer.done():
                answer.set_result(arguments)
        elif call_id != _NO_CALL:
            self._answering.start(self._answer(sender, kind, call_id, arguments), kind)
        else:
            try:
                self._handlers[kind](*arguments)
            except Exception:  # it would close the socket
                log.exception('The message "%s" of process number %d has failed', kind, sender)

    async def _answer(self, sender: int, kind: str, call_id: int, arguments: tuple[object, ...]) -> None:
        error_number = errno.EIO
        result = None
        try:
            result = await self._handlers[kind](*arguments)
            error_number = 0
        except (AlluxioError, OSError) as error:
            error_number = errno_of(error)
        finally:
            self._send(sender, _ANSWER, call_id, (error_number, result))


class _Receiver(asyncio.Protocol):
    """Cuts the bytes of one socket into messages."""

    def __init__(self, on_message: Callable[[bytearray], None]) -> None:
        self._on_message = on_message
        self._buffer = bytearray()
        self._is_started = False

    def start(self) -> None:
        """Pass on the messages that have arrived, and all further ones."""
        self._is_started = True
        self.data_received(b"")

    def data_received(self, data: bytes) -> None:
        buffer = self._buffer
        buffer += data
        if not self._is_started:
            return
        while len(buffer) >= _LENGTH.size and len(buffer) >= (end := _LENGTH.size + _LENGTH.unpack_from(buffer)[0]):
            message = buffer[_LENGTH.size : end]
            del buffer[:end]
            self._on_message(message)
