"""The connection to the kernel: reads requests from /dev/fuse on the event loop, and answers them there.

A request that may have to wait has a task to itself, so it delays no other. A task that has answered waits for the next
request, which is cheaper than starting one.

The kernel lets a program wait for a request until it is answered, even after SIGKILL. It reports every signal as an
interrupt, harmless ones too. So a request gets EINTR only if its caller is being killed. If /proc does not show the
caller, any signal may be the fatal one: the request then gets some seconds, which cover a fail-over, before its EINTR.

A caller that is alive repeats the call, and what becomes of the first one has to allow that:

- A request that changes nothing is cancelled.
- So is a wait for a lock, and by any signal: programs use one as its timeout.
- A write is withdrawn, so that it writes no byte.
- A close, an fsync or a change of attributes goes on, since doing it twice is harmless. Later ones wait for it.
- A change of a name goes on, and its repetition gets its result: see `interrupted`.

A request stays in the `shared_memory` from its read until its reply, so that the next process can answer it.

In a mount with several processes, the requests come from a queue of the `dispatcher` in place of the device.
"""

from __future__ import annotations

import asyncio
import contextlib
import errno
import fcntl
import logging
import os
import select
import struct
from collections.abc import Awaitable, Callable, Iterator, Sequence
from typing import NamedTuple, Protocol

from pyalluxio.errors import AlluxioError, FailedPrecondition
from pyalluxio.fuse.kernel import callers, protocol
from pyalluxio.fuse.kernel.channel import KernelChannel
from pyalluxio.fuse.kernel.protocol import IN_HEADER, WITHOUT_REPLY, Feature, Op, Request
from pyalluxio.fuse.kernel.refusals import errno_of
from pyalluxio.fuse.kernel.shared_memory import REQUESTS_MAX, SharedMemory, Taken

log = logging.getLogger(__name__)

# Read-ahead and releases, for each process. Every other request has a thread waiting for it, which bounds their number.
BACKGROUND_REQUESTS_MAX = 64
RECEIVED_AT_ONCE = 32
IDLE_TASKS_MAX = 64
KILLED_CHECK_S = 0.2
# A change gets so long to finish after a fatal signal.
KILLED_WRITER_WAIT_S = 1.0
# How long a request gets after a signal that may be harmless. A change gets longer: writers also wait for space in the
# cache, a close cannot be repeated, and programs that use SA_RESTART do not expect EINTR from a file.
UNSEEN_CALLER_WAIT_S, UNSEEN_WRITER_WAIT_S = 3.0, 10.0
_REPEATABLE = frozenset({Op.FSYNC, Op.FLUSH, Op.SETATTR, Op.FALLOCATE})
_AFTER_UNFINISHED = _REPEATABLE | {Op.WRITE, Op.RELEASE}
_CHANGING_NAMES = frozenset(
    {Op.CREATE, Op.MKDIR, Op.MKNOD, Op.SYMLINK, Op.LINK, Op.UNLINK, Op.RMDIR, Op.RENAME, Op.RENAME2}
    | {Op.SETXATTR, Op.REMOVEXATTR}
)
_CANCELLABLE = frozenset(
    {Op.LOOKUP, Op.GETATTR, Op.OPEN, Op.READ, Op.OPENDIR, Op.READDIRPLUS, Op.STATFS, Op.ACCESS}
    | {Op.GETXATTR, Op.LISTXATTR}
    | protocol.LOCKING
)
_CHANGING = _CHANGING_NAMES | _AFTER_UNFINISHED
_KNOWN = frozenset(Op)
# For these, `save` needs no result.
_OFTEN_AT_ONCE = frozenset({Op.READ, Op.RELEASE})
_WITHOUT_SLOT = WITHOUT_REPLY | {Op.INIT}
# A request that so many further processes have not answered may be what ends them.
ATTEMPTS_MAX = 10

# The result of a read that has called `write_reply` itself.
SENT = memoryview(b"")

Handler = Callable[[Request], Awaitable[bytes]]
# If its request is interrupted, it ends with that: its result is the errno, or 0 and the reply.
Answering = asyncio.Task[tuple[int, bytes]]


class Reply(NamedTuple):
    """The errno of a request, or 0 and its result."""

    request_id: int
    number: int
    result: bytes


class Operations(Protocol):
    """What the connection needs of a file system."""

    def result_at_once(self, request: Request) -> bytes | memoryview | None: ...
    def handler(self, request: Request) -> Handler | None: ...
    def save(self, request: Request, number: int, result: bytes) -> None: ...
    def forget(self, node_id: int, lookups: int) -> None: ...
    def report(self, request: Request, error: Exception) -> None: ...
    def withdraw_write(self, request: Request) -> bool: ...
    def continue_interrupted(self, request: Request, answering: Answering, *, may_be_repeated: bool) -> None: ...


class Connection:
    """Serves one mount. `started` is set once the kernel uses it, and `ended` once it is unmounted or aborted."""

    def __init__(
        self,
        kernel: KernelChannel,
        operations: Operations,
        memory: SharedMemory,
        read_ahead_bytes: int,
        *,
        wants_passthrough: bool = False,
        queue: int | None = None,
        process_count: int = 1,
    ) -> None:
        self._source = kernel.descriptor if queue is None else queue
        self._is_queued = queue is not None
        self._latest_id: int = IN_HEADER.unpack_from(memory.inbox)[2]  # also that of the process before
        self._background_max = BACKGROUND_REQUESTS_MAX * process_count
        self._wants_passthrough = wants_passthrough
        self._memory = memory
        self._kernel = kernel
        self._operations = operations
        self._read_ahead_bytes = read_ahead_bytes
        self._loop = asyncio.get_running_loop()
        self._buffer = memory.inbox
        self._running: dict[int, tuple[Request, Answering]] = {}
        self._idle: list[tuple[Answering, asyncio.Future[tuple[Handler, Request]]]] = []
        self._answered_early: set[int] = set()  # of the running requests
        self.started: asyncio.Future[None] = self._loop.create_future()
        if memory.kernel_minor:
            self.started.set_result(None)
        self.ended = asyncio.Event()
        os.set_blocking(self._source, False)
        self._waiting = select.poll()
        self._waiting.register(self._source, select.POLLIN)
        self._loop.add_reader(self._source, self._receive)

    @property
    def is_changing(self) -> bool:
        """Whether a request is running that changes the cluster."""
        return any(request.op in _CHANGING or is_unlock(request) for request, _ in self._running.values())

    @contextlib.contextmanager
    def paused(self) -> Iterator[None]:
        """Take no further requests in the block; they wait in the kernel."""
        self._loop.remove_reader(self._source)
        try:
            yield
        finally:
            if not self.ended.is_set():
                self._loop.add_reader(self._source, self._receive)

    def take_over(self, taken: Sequence[Taken], last_reply: Reply | None) -> None:
        """Answer the requests that earlier processes have left. The last one may have ended before its last reply."""
        if last_reply is not None:
            self._send(last_reply.request_id, -last_reply.number, last_reply.result)
        for request, is_whole, attempts, was_interrupted in taken:
            if last_reply is not None and request.id == last_reply.request_id:
                continue
            if request.op in WITHOUT_REPLY:
                self._memory.drop(request.id)
            elif attempts > ATTEMPTS_MAX or not is_whole:
                log.error("Operation %d of process %d fails: the mount's process has ended.", request.op, request.pid)
                self._fail(request, errno.EIO)
                continue
            self._begin(request)
            if was_interrupted:
                self._end_if_killed(request.id)

    async def close(self, timeout_s: float) -> None:
        """Give the running requests this long, then disconnect; programs with open files get ENOTCONN."""
        self.stop_receiving()
        tasks = [task for _, task in self._running.values()]
        if tasks:
            await asyncio.wait(tasks, timeout=timeout_s)
        self._kernel.close()
        for task in tasks:
            task.cancel()

    def _receive(self) -> None:
        """Take the requests that are waiting. Handling several in one turn of the event loop saves CPU time."""
        for _ in range(RECEIVED_AT_ONCE):
            self._receive_one()
            if not self._waiting.poll(0) or self.ended.is_set():
                return

    def _receive_one(self) -> None:
        try:
            length = os.readv(self._source, [self._buffer])
        except (BlockingIOError, FileNotFoundError):  # the latter: the request was withdrawn
            return
        except OSError as error:
            if error.errno != errno.ENODEV:
                log.error("Cannot read requests from the kernel: %s", error)
            self.stop_receiving()
            return
        if length < IN_HEADER.size:  # the rest of the buffer has an earlier request
            log.warning("A request of %d bytes is ignored: its header needs %d.", length, IN_HEADER.size)
            return
        stated_length, op, request_id, node_id, uid, gid, pid = IN_HEADER.unpack_from(self._buffer)
        if self._is_queued and request_id == self._latest_id and op not in WITHOUT_REPLY:  # see `dispatcher`
            self._memory.clear_inbox()
            return
        self._latest_id = request_id
        if op not in _KNOWN:  # the kernel has its own fallback. It asks again only for IOCTL, as in each isatty(3)
            self._kernel.write_reply(request_id, b"", -errno.ENOSYS)
            self._memory.clear_inbox()
            return
        request = Request(op, request_id, node_id, uid, gid, pid, self._buffer[IN_HEADER.size : length].tobytes())
        if stated_length != length:
            self._refuse_malformed(request)
        elif op in _OFTEN_AT_ONCE and (result := self._operations.result_at_once(request)) is not None:
            self._save(request)
            self._kernel.write_reply(request_id, result)
            self._memory.clear_inbox()
        elif op in _WITHOUT_SLOT or self._memory.keep(request_id, length):
            self._memory.clear_inbox()
            self._begin(request)
        else:
            log.warning("A request fails, since %d others are not answered yet.", REQUESTS_MAX)
            self._fail(request, errno.ENOMEM)
            self._memory.clear_inbox()

    def _begin(self, request: Request) -> None:
        if (handler := self._operations.handler(request)) is None:
            try:
                self._handle_here(request)
            except struct.error:
                self._refuse_malformed(request)
        elif self._idle:
            task, next_work = self._idle.pop()
            next_work.set_result((handler, request))
            self._running[request.id] = request, task
        else:
            self._running[request.id] = request, self._loop.create_task(self._serve(handler, request))

    def _refuse_malformed(self, request: Request) -> None:
        _log_malformed(request)
        if request.op not in WITHOUT_REPLY:
            self._send(request.id, -errno.EINVAL)

    def stop_receiving(self) -> None:
        """Take no further requests, since the folder is unmounted or the mount ends."""
        if not self.ended.is_set():
            self._loop.remove_reader(self._source)
            self.ended.set()
        while self._idle:
            self._idle.pop()[0].cancel()

    async def _serve(self, handler: Handler, request: Request) -> tuple[int, bytes]:
        """Answer a request, and those that `_begin` hands over afterwards."""
        while True:
            result, number = b"", errno.EINTR
            try:
                if self._answered_early and request.op in _AFTER_UNFINISHED and (earlier := self._unfinished(request)):
                    await asyncio.wait(earlier)
                result, number = await handler(request), 0
            except Exception as error:
                number = self._errno_for(request, error)
            finally:
                _, task = self._running.pop(request.id)
                if was_interrupted := request.id in self._answered_early:
                    self._answered_early.remove(request.id)
                elif result is SENT:
                    self._memory.drop(request.id)
                else:
                    self._save(request, number, result)
                    self._send(request.id, -number, result)
            if was_interrupted or task.cancelling() or len(self._idle) >= IDLE_TASKS_MAX or self.ended.is_set():
                return number, result
            del request, result  # each may have a megabyte
            next_work = self._loop.create_future()
            self._idle.append((task, next_work))
            handler, request = await next_work

    def _errno_for(self, request: Request, error: Exception) -> int:
        """Log why a request has failed, and return what its program gets."""
        if isinstance(error, (AlluxioError, OSError)):
            self._operations.report(request, error)
            return errno_of(error)
        if isinstance(error, struct.error):
            _log_malformed(request)
            return errno.EINVAL
        # Ending the process would discard the open files of every other program.
        log.error("%s failed", Op(request.op).name, exc_info=error)
        return errno.EIO

    def _unfinished(self, request: Request) -> list[Answering]:
        """Return the running requests for the same file that were answered early."""
        running = (self._running[request_id] for request_id in self._answered_early)
        return [task for other, task in running if other.node_id == request.node_id and other.op in _AFTER_UNFINISHED]

    def _fail(self, request: Request, number: int) -> None:
        self._save(request, number)
        self._send(request.id, -number)

    def _save(self, request: Request, number: int = 0, result: bytes = b"") -> None:
        try:
            self._operations.save(request, number, result)
        except Exception:
            # The next process would not know what the kernel knows. It can still continue from the state before.
            log.critical("The process ends, since it cannot save the mount's state", exc_info=True)
            os._exit(1)

    def _send(self, request_id: int, error: int, result: bytes = b"") -> None:
        if self._kernel.descriptor < 0:
            return
        self._kernel.write_reply(request_id, result, error)
        self._memory.drop(request_id)

    def _handle_here(self, request: Request) -> None:
        body = request.body
        match request.op:
            case Op.FORGET:
                self._operations.forget(request.node_id, *protocol.NUMBER.unpack_from(body))
                self._save(request)
            case Op.BATCH_FORGET:
                for node_id, lookups in protocol.FORGET_ONE.iter_unpack(body[protocol.WORD.size :]):
                    self._operations.forget(node_id, lookups)
                self._save(request)
            case Op.INTERRUPT:
                self._memory.note_interrupt(*protocol.NUMBER.unpack_from(body))
                self._end_if_killed(*protocol.NUMBER.unpack_from(body))
            case Op.INIT if not self.started.done():
                self._negotiate(request)
            case _:
                self._send(request.id, -errno.ENOSYS)

    def _end_if_killed(self, request_id: int, waited_s: float = 0.0) -> None:
        """Watch an interrupted request until it ends: the kernel reports only the first signal."""
        request, task = self._running.get(request_id, (None, None))
        if request is None or task is None or request_id in self._answered_early:
            return
        killed_s, unseen_s = self._patience_s(request)
        is_killed = callers.is_being_killed(request.pid) if waited_s >= killed_s else False
        is_due = is_killed or (is_killed is None and waited_s >= unseen_s)
        # A task that has not started would send no reply.
        is_due |= request.op == Op.SETLKW and not is_unlock(request) and waited_s > 0
        if not (is_due and self._interrupt(request, task, may_be_repeated=not is_killed)):
            self._loop.call_later(KILLED_CHECK_S, self._end_if_killed, request_id, waited_s + KILLED_CHECK_S)

    def _patience_s(self, request: Request) -> tuple[float, float]:
        """Return how long a request may go on after a signal: if its caller is being killed, and if that is unknown."""
        if request.op in _CANCELLABLE:
            return KILLED_CHECK_S, UNSEEN_CALLER_WAIT_S
        # A killed program closes its files. If a call for this one has waited in vain already, so would the close.
        is_exit = request.op == Op.FLUSH and bool(self._unfinished(request))
        return KILLED_WRITER_WAIT_S, KILLED_WRITER_WAIT_S if is_exit else UNSEEN_WRITER_WAIT_S

    def _interrupt(self, request: Request, task: Answering, *, may_be_repeated: bool) -> bool:
        """End a running request with EINTR; return False if it has to finish first."""
        if request.op in _CANCELLABLE:
            return task.cancel()
        if request.op in _CHANGING_NAMES:
            self._operations.continue_interrupted(request, task, may_be_repeated=may_be_repeated)
        elif not (self._operations.withdraw_write(request) if request.op == Op.WRITE else request.op in _REPEATABLE):
            return False
        self._answered_early.add(request.id)
        self._fail(request, errno.EINTR)
        return True

    def _negotiate(self, request: Request) -> None:
        major, minor, _, offered = protocol.INIT_IN.unpack_from(request.body)
        if major != protocol.MAJOR or minor < protocol.MINOR_MIN:
            self._send(request.id, -errno.EPROTO)
            needed = f"{protocol.MAJOR}.{protocol.MINOR_MIN} (Linux 3.15)"
            self.started.set_exception(FailedPrecondition(f"The kernel has FUSE {major}.{minor}; {needed} is needed."))
            return
        self._memory.kernel_minor = minor
        features = offered & (sum(Feature) | protocol.MORE_FEATURES * self._wants_passthrough)
        reply = protocol.INIT_OUT.pack(
            *(protocol.MAJOR, min(minor, protocol.MINOR), self._read_ahead_bytes, features),
            *(self._background_max, self._background_max * 3 // 4, protocol.TRANSFER_BYTES_MAX, 1),
            protocol.TRANSFER_BYTES_MAX // os.sysconf("SC_PAGE_SIZE"),
            *((protocol.PASSTHROUGH_FEATURE, 1) if features & protocol.MORE_FEATURES else (0, 0)),
        )
        self._send(request.id, 0, reply)
        self.started.set_result(None)


def is_unlock(request: Request) -> bool:
    """Return whether a request ends a lock."""
    is_whole = request.op in protocol.LOCKING and len(request.body) >= protocol.LOCK_IN.size
    return is_whole and protocol.LOCK_IN.unpack_from(request.body)[4] == fcntl.F_UNLCK


def _log_malformed(request: Request) -> None:
    log.warning("A request with operation %d and %d bytes of arguments is malformed.", request.op, len(request.body))
