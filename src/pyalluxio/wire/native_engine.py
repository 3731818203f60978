"""The engine on pygrpc-native: unary and server-streaming calls arrive in batches; grpcio handles the rest.

A thread waits for batches and passes each to the event loop in one wake-up. A handler that is a plain function replies
in that same step, without a task, as for status and listing calls. A grpcio server on a private Unix socket handles
request streams, which the front forwards to it.
"""

from __future__ import annotations

import asyncio
import inspect
import logging
import threading
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from pygrpc_native import EVENT_CANCEL, STREAM_CLOSED, STREAM_FULL, NativeGrpcFront

from pyalluxio.errors import InvariantViolated, Status
from pyalluxio.obs.request_id import current_request
from pyalluxio.wire.call_times import CallTimes, now_s, observe_step
from pyalluxio.wire.engine import Fatal, Gate, ServerOptions
from pyalluxio.wire.grpcio_engine import GrpcioEngine
from pyalluxio.wire.handlers import Call, Handler, ended_by_server, serialize
from pyalluxio.wire.private_folder import PrivateFolder, delete_abandoned
from pyalluxio.wire.sasl import CHANNEL_ID_HEADER
from pyalluxio.wire.status import describe

log = logging.getLogger(__name__)

BATCH_CALLS_MAX = 128
IO_THREADS = 2
# Threads that wait for slow readers of streamed listings; further ones queue.
BLOCKED_STREAM_THREADS = 16
# Closing the front drops the replies that its threads have not sent yet, and it does not report when they have.
LAST_REPLIES_S = 0.25


class NativeEngine:
    """Serves a table of handlers with `NativeGrpcFront`, and request streams with grpcio behind it."""

    def __init__(
        self,
        address: str,
        handlers: Sequence[Handler],
        gate: Gate,
        options: ServerOptions,
        on_fatal: Fatal,
        times: CallTimes,
    ) -> None:
        self._address = address
        self._times = times
        self._gate = gate
        self._options = options
        self._on_fatal = on_fatal
        self._table = [handler for handler in handlers if not handler.method.client_streaming]
        self._streamed = [handler for handler in handlers if handler.method.client_streaming]
        self._histograms = [times.of(handler.method.name) for handler in self._table]
        self._answered: list[int] = []
        self._tasks: dict[int, asyncio.Task[None]] = {}
        self._stopping = False

    async def start(self) -> int:
        options = self._options
        self._loop = asyncio.get_running_loop()
        front = NativeGrpcFront(
            self._address,
            [(handler.method.path, handler.method.server_streaming) for handler in self._table],
            io_threads=IO_THREADS,
            client_key_metadata=CHANNEL_ID_HEADER,
            # Cancellations and deadlines are reported only together with the details.
            call_details=True,
            delay_stream_headers=True,
            keepalive_time_ms=min(options.keepalive_time_ms, 2**31 - 1),
            keepalive_timeout_ms=options.keepalive_timeout_ms,
            keepalive_permit_without_calls=False,
            max_concurrent_streams=options.concurrent_streams_max,
        )
        self._front = front
        self._executor = ThreadPoolExecutor(BLOCKED_STREAM_THREADS, thread_name_prefix="rpc-stream")
        delete_abandoned()
        self._folder = PrivateFolder()
        socket = self._folder.path / "streams.sock"
        self._fallback = GrpcioEngine(
            f"unix:{socket}", self._streamed, self._gate, options, self._on_fatal, self._times
        )
        await self._fallback.start()
        front.set_fallback(str(socket))
        front.start()
        self._thread = threading.Thread(target=self._receive, name="rpc-receive", daemon=True)
        self._thread.start()
        return int(front.bound_port)

    async def stop(self, grace_s: float) -> None:
        self._stopping = True
        has_calls = bool(self._tasks) or self._gate.has_streams
        fallback = asyncio.ensure_future(self._fallback.stop(grace_s))
        if self._tasks:
            await asyncio.wait(self._tasks.values(), timeout=grace_s)
        for call_id, task in list(self._tasks.items()):
            self._front.fail(call_id, Status.UNAVAILABLE, "The server is stopping.")
            task.cancel()
        await fallback
        if has_calls:
            await asyncio.sleep(LAST_REPLIES_S)
        await self._loop.run_in_executor(None, self._front.close)
        await self._loop.run_in_executor(None, self._thread.join, 5.0)
        self._executor.shutdown(wait=False, cancel_futures=True)
        self._folder.delete()

    def _receive(self) -> None:
        front, loop = self._front, self._loop
        while (events := front.recv_batch_details(BATCH_CALLS_MAX)) is not None:
            try:
                loop.call_soon_threadsafe(self._serve, events)
            except RuntimeError:  # the loop was closed without stop()
                front.close()
                return

    def _serve(self, events: list[Any]) -> None:
        began_s = now_s()
        for kind, call_id, method_id, payload, channel_id, details in events:
            if kind == EVENT_CANCEL:
                task = self._tasks.get(call_id)
                if task is not None:
                    self._cancel(call_id, task)
            elif self._stopping:
                self._front.fail(call_id, Status.UNAVAILABLE, "The server is stopping.")
            else:
                self._begin(call_id, method_id, payload, channel_id, details, began_s)
        if self._answered:
            observe_step(self._histograms, self._answered, now_s() - began_s)
            self._answered.clear()

    def _cancel(self, call_id: int, task: asyncio.Task[None]) -> None:
        task.cancel()
        # A task that is cancelled before its first step runs none of its code.
        task.add_done_callback(lambda _: self._tasks.pop(call_id, None))

    def _begin(
        self, call_id: int, method_id: int, payload: bytes, key: bytes | str | None, details: Any, began_s: float
    ) -> None:
        handler = self._table[method_id]
        try:
            if len(payload) > self._options.inbound_message_bytes_max:
                limit = self._options.inbound_message_bytes_max
                text = f"The message of {len(payload)} bytes to {handler.method.name} is larger than {limit} bytes."
                self._front.fail(call_id, Status.RESOURCE_EXHAUSTED, text)
                return
            channel_id = key.decode(errors="replace") if isinstance(key, bytes) else key
            metadata, peer, _ = details
            identity = self._gate.identify(handler, channel_id)
            call = Call(identity, channel_id, metadata, _Caller(peer))
            current_request.set(call)
            request = handler.parse(payload)
            if handler.method.server_streaming:
                self._tasks[call_id] = self._loop.create_task(self._stream(call_id, method_id, request, call, began_s))
                return
            response = handler.function(request, call)
            if inspect.isawaitable(response):
                self._tasks[call_id] = self._loop.create_task(self._answer(call_id, method_id, response, began_s))
            else:
                self._front.respond(call_id, serialize(response))
                self._answered.append(method_id)
        except Exception as error:
            self._fail(call_id, handler, error)
            self._answered.append(method_id)

    async def _answer(self, call_id: int, method_id: int, response: Any, began_s: float) -> None:
        handler = self._table[method_id]
        try:
            self._front.respond(call_id, serialize(await response))
        except Exception as error:
            self._fail(call_id, handler, error)
        except asyncio.CancelledError as cancelled:
            self._end(call_id, handler, cancelled)
            raise
        finally:
            self._tasks.pop(call_id, None)
            self._histograms[method_id].observe(now_s() - began_s)

    async def _stream(self, call_id: int, method_id: int, request: Any, call: Call, began_s: float) -> None:
        front, handler = self._front, self._table[method_id]
        try:
            responses = handler.function(request, call)
            try:
                async for response in responses:
                    data = serialize(response)
                    sent = front.stream_try_send(call_id, data)
                    if sent == STREAM_FULL:
                        still_open = await self._loop.run_in_executor(self._executor, front.stream_send, call_id, data)
                        sent = sent if still_open else STREAM_CLOSED
                    if sent == STREAM_CLOSED:
                        return
            finally:
                await responses.aclose()
            front.stream_end(call_id)
        except Exception as error:
            self._fail(call_id, handler, error)
        except asyncio.CancelledError as cancelled:
            self._end(call_id, handler, cancelled)
            raise
        finally:
            self._tasks.pop(call_id, None)
            self._histograms[method_id].observe(now_s() - began_s)

    def _end(self, call_id: int, handler: Handler, cancelled: asyncio.CancelledError) -> None:
        """End a cancelled call: without a reply if the client cancelled it, with an error if the server did."""
        reason = ended_by_server(cancelled)
        if reason is None:
            self._front.fail(call_id, Status.CANCELLED, "The call was cancelled.")
        else:
            self._fail(call_id, handler, reason)

    def _fail(self, call_id: int, handler: Handler, error: Exception) -> None:
        status, text = describe(error, handler.method.path)
        self._front.fail(call_id, int(status), text)
        self._times.failed(handler.method.name, status)
        if isinstance(error, InvariantViolated) and self._on_fatal is not None:
            self._on_fatal(error)


class _Caller:
    """The caller; without TLS there is no certificate."""

    __slots__ = ("_peer",)

    def __init__(self, peer: str) -> None:
        self._peer = peer

    def peer(self) -> str:
        return self._peer

    def auth_context(self) -> Any:
        return {}
