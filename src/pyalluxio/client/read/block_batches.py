"""The GetBlock calls of files that are read together, as by `read_many`, travel together in GetBlocks calls.

Each file is still read by itself, with its own choice of a worker, its own errors and its own fail-over. Only its call
waits a moment for those of the others: until all of them are waiting, a batch is full, or GATHERED_FOR_S has passed.
"""

from __future__ import annotations

import asyncio
import contextlib
from collections import Counter
from collections.abc import Awaitable, Callable, Iterator
from contextvars import ContextVar
from typing import TYPE_CHECKING, Any, NamedTuple, TypeVar
from weakref import WeakSet

from pyalluxio.errors import AlluxioError, Status, Unimplemented, from_status
from pyalluxio.wire.blocks.small_blocks import BATCH_BLOCKS_MAX, SMALL_BLOCKS
from pyalluxio.wire.methods import method

if TYPE_CHECKING:
    from pyalluxio.wire.client.channel import Channel

T = TypeVar("T")

GATHERED_FOR_S = 0.005
# Beyond this, copying a batch's reply costs more than its calls save.
FULL_BYTES = 512 << 10
FULL_COUNT_MIN = 8

# Set in the tasks that read the files of a group.
CURRENT: ContextVar[BlockBatches | None] = ContextVar("block_batches", default=None)
# The channels to workers without GetBlocks: official and older ones.
_SINGLE_CALLS: WeakSet[Channel] = WeakSet()


class _Call(NamedTuple):
    request: Any
    timeout_s: float
    reply: asyncio.Future[Any]  # a ReadResponse, or None if the call has to be made alone


@contextlib.contextmanager
def together() -> Iterator[None]:
    """Make one group of the reads that call `in_current_group` here, or in the tasks that start here."""
    token = CURRENT.set(BlockBatches())
    try:
        yield
    finally:
        with contextlib.suppress(ValueError):  # the garbage collector closes an abandoned call in any context
            CURRENT.reset(token)


def in_current_group(read: Callable[[], Awaitable[T]]) -> Awaitable[T]:
    """Read a file as a member of the current group, if there is one."""
    group = CURRENT.get()
    return read() if group is None else group.read(read)


class BlockBatches:
    """One group of reads."""

    def __init__(self) -> None:
        self._gathered: dict[Channel, list[_Call]] = {}
        self._gathered_bytes: Counter[Channel] = Counter()
        self._reading_count = 0
        self._waiting_count = 0
        self._timer: asyncio.TimerHandle | None = None
        self._sending: set[asyncio.Task[None]] = set()

    async def read(self, read: Callable[[], Awaitable[T]]) -> T:
        """Return the result of one file's read, which joins this group. It must have a task of its own."""
        CURRENT.set(self)
        self._reading_count += 1
        try:
            return await read()
        finally:
            self._reading_count -= 1
            if self._gathered:
                self._send_if_all_wait()

    async def get_block(self, channel: Channel, request: Any, timeout_s: float) -> Any:
        """Return the ReadResponse for a request, or raise its error, as a GetBlock call does."""
        response = None
        if channel not in _SINGLE_CALLS:
            call = _Call(request, timeout_s, asyncio.get_running_loop().create_future())
            with self._waiting(channel, call):
                response = await call.reply
        if response is None:
            response = await channel.unary(method(SMALL_BLOCKS, "GetBlock"), request, timeout_s)
        return response

    @contextlib.contextmanager
    def _waiting(self, channel: Channel, call: _Call) -> Iterator[None]:
        calls, length_bytes = self._gathered.get(channel), call.request.length
        # With half of the reads in a batch, the client handles one reply while the worker makes the other.
        count_max = min(max(self._reading_count // 2, FULL_COUNT_MIN), BATCH_BLOCKS_MAX)
        if calls and (len(calls) >= count_max or self._gathered_bytes[channel] + length_bytes > FULL_BYTES):
            self._send(channel)
        self._gathered.setdefault(channel, []).append(call)
        self._gathered_bytes[channel] += length_bytes
        self._waiting_count += 1
        try:
            self._send_if_all_wait()
            yield
        finally:
            self._waiting_count -= 1

    def _send_if_all_wait(self) -> None:
        loop = asyncio.get_running_loop()
        if self._waiting_count >= self._reading_count:
            loop.call_soon(self._send_all)  # reads that were started together may not have begun yet
        elif self._timer is None:
            self._timer = loop.call_later(GATHERED_FOR_S, self._send_all)

    def _send_all(self) -> None:
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None
        for channel in list(self._gathered):
            self._send(channel)

    def _send(self, channel: Channel) -> None:
        del self._gathered_bytes[channel]
        calls = [call for call in self._gathered.pop(channel) if not call.reply.done()]
        if len(calls) == 1:
            calls[0].reply.set_result(None)
        elif calls:
            task = asyncio.create_task(_call_together(channel, calls))
            self._sending.add(task)
            task.add_done_callback(self._sending.discard)

            def cancel_if_abandoned(reply: asyncio.Future[Any]) -> None:
                if reply.cancelled() and all(call.reply.done() for call in calls):
                    task.cancel()

            for call in calls:
                call.reply.add_done_callback(cancel_if_abandoned)


async def _call_together(channel: Channel, calls: list[_Call]) -> None:
    from pyalluxio.wire.gen import small_block_pb2

    request = small_block_pb2.BlockRanges(blocks=[call.request for call in calls])
    results: list[Any] = [None] * len(calls)
    try:
        reply = await channel.unary(method(SMALL_BLOCKS, "GetBlocks"), request, max(call.timeout_s for call in calls))
        if len(reply.results) == len(calls):
            results = [
                from_status(Status(one.status), one.error) if one.status else one.response for one in reply.results
            ]
    except Unimplemented:
        _SINGLE_CALLS.add(channel)
    except Exception as error:
        results = [_own_copy(error) for _ in calls]
    finally:
        for call, result in zip(calls, results, strict=True):
            if call.reply.done():
                continue
            if isinstance(result, Exception):
                call.reply.set_exception(result)
            else:
                call.reply.set_result(result)


def _own_copy(error: Exception) -> Exception:
    """Return an error for one of several reads, each of which adds its own path and traceback to it."""
    return from_status(error.status, str(error)) if isinstance(error, AlluxioError) else error
