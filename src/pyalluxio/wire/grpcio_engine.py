"""The engine on grpcio's asyncio server: supports every kind of RPC.

Every RPC is registered as one with a stream of requests, because grpcio would read a single request before its handler
could check the login. The library refuses a message above the port's limit at its length prefix. It has no limit for
one RPC, and none for all calls together.
"""

from __future__ import annotations

import asyncio
import inspect
from collections.abc import AsyncIterator, Callable, Sequence
from typing import Any

import grpc
from grpc import aio

from pyalluxio.errors import InvariantViolated, RemoteProtocolError, Status
from pyalluxio.obs.request_id import current_request
from pyalluxio.wire.call_times import CallTimes, now_s
from pyalluxio.wire.engine import Fatal, Gate, ServerOptions
from pyalluxio.wire.handlers import Call, Handler, ended_by_server, parsed, serialize
from pyalluxio.wire.sasl import CHANNEL_ID_HEADER
from pyalluxio.wire.status import GRPC_CODE, describe

Failed = Callable[[Handler, Status, Exception], None]


class GrpcioEngine:
    """Serves a table of handlers with `grpc.aio`."""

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
        self._options = options
        self._server: aio.Server | None = None
        self._handlers = handlers
        self._gate = gate
        self._on_fatal = on_fatal

    async def start(self) -> int:
        server = aio.server(options=self._options.as_grpc())
        by_service: dict[str, dict[str, grpc.RpcMethodHandler]] = {}
        for handler in self._handlers:
            method = handler.method
            by_service.setdefault(method.service, {})[method.name] = _timed(
                handler, self._gate, self._failed, self._times
            )
        for service, methods in by_service.items():
            # Both, as generated code does: earlier versions of grpcio know the second kind only.
            server.add_registered_method_handlers(service, methods)
            server.add_generic_rpc_handlers((grpc.method_handlers_generic_handler(service, methods),))
        server.add_generic_rpc_handlers((_UnknownMethods(),))
        tls = self._options.tls
        if tls is None:
            port: int = server.add_insecure_port(self._address)
        else:
            port = server.add_secure_port(self._address, tls.server_credentials(requires_certificate=tls.is_mutual))
        if port == 0:
            raise RuntimeError("the address cannot be bound")
        await server.start()
        self._server = server
        return port

    async def stop(self, grace_s: float) -> None:
        if self._server is not None:
            await self._server.stop(grace_s)
            self._server = None

    def _failed(self, handler: Handler, status: Status, error: Exception) -> None:
        self._times.failed(handler.method.name, status)
        if isinstance(error, InvariantViolated) and self._on_fatal is not None:
            self._on_fatal(error)


class _UnknownMethods(grpc.GenericRpcHandler):  # type: ignore[misc]  # grpc has no types
    """Rejects calls without a handler, and names them; grpcio's own error does not contain the name."""

    def service(self, handler_call_details: grpc.HandlerCallDetails) -> grpc.RpcMethodHandler:
        name = handler_call_details.method.removeprefix("/")

        async def refuse(payloads: AsyncIterator[bytes], context: Any) -> None:
            await context.abort(grpc.StatusCode.UNIMPLEMENTED, f"{name} is not served here.")

        return grpc.stream_stream_rpc_method_handler(refuse)


def _timed(handler: Handler, gate: Gate, on_failed: Failed, times: CallTimes) -> grpc.RpcMethodHandler:
    histogram = times.of(handler.method.name)

    def timed(run: Callable[..., Any]) -> Callable[..., Any]:
        async def answer(payloads: Any, context: Any) -> Any:
            began_s = now_s()
            try:
                return await run(payloads, context)
            finally:
                histogram.observe(now_s() - began_s)

        return answer

    method = handler.method
    if method.client_streaming:
        if method.server_streaming:
            return grpc.stream_stream_rpc_method_handler(timed(_stream_stream(handler, gate, on_failed)))
        return grpc.stream_unary_rpc_method_handler(timed(_stream_unary(handler, gate, on_failed)))
    if method.server_streaming:
        return grpc.stream_stream_rpc_method_handler(timed(_unary_stream(handler, gate, on_failed)))
    return grpc.stream_unary_rpc_method_handler(timed(_unary_unary(handler, gate, on_failed)))


async def _call(handler: Handler, gate: Gate, context: Any) -> Call:
    metadata = tuple((item[0], item[1]) for item in context.invocation_metadata() or ())
    channel_id = next((value for key, value in metadata if key == CHANNEL_ID_HEADER), None)
    if gate.must_look_up(handler, channel_id):
        await gate.look_up(channel_id)
    identity = gate.identify(handler, channel_id)
    call = Call(identity, channel_id, metadata, context)
    current_request.set(call)
    return call


async def _request(handler: Handler, context: Any) -> Any:
    """Read and parse the only request of a call."""
    payload = await context.read()
    if payload is aio.EOF:
        raise RemoteProtocolError(f"{handler.method.name} was called without a request.")
    return handler.parse(payload)


async def _abort(error: Exception | asyncio.CancelledError, handler: Handler, context: Any, on_failed: Failed) -> None:
    """End the call with the status of `error`; raises, as grpcio's abort does."""
    if isinstance(error, aio.AbortError):
        raise error
    if isinstance(error, asyncio.CancelledError):
        reason = ended_by_server(error)
        if reason is None:
            raise error  # the client has cancelled and needs no reply
        error = reason
    status, text = describe(error, handler.method.path)
    on_failed(handler, status, error)
    await context.abort(GRPC_CODE[status], text)


async def _write(context: Any, payload: bytes) -> None:
    try:
        await context.write(payload)
    except aio.InternalError:
        # The client has cancelled or disconnected while this waited for its window; grpcio reports that afterwards.
        raise asyncio.CancelledError from None


def _unary_unary(handler: Handler, gate: Gate, on_failed: Failed) -> Callable[..., Any]:
    async def run(payloads: object, context: Any) -> bytes | None:
        try:
            call = await _call(handler, gate, context)
            response = handler.function(await _request(handler, context), call)
            if inspect.isawaitable(response):
                response = await response
            return serialize(response)
        except (Exception, asyncio.CancelledError) as error:
            await _abort(error, handler, context, on_failed)
            return None

    return run


def _unary_stream(handler: Handler, gate: Gate, on_failed: Failed) -> Callable[..., Any]:
    async def run(payloads: object, context: Any) -> None:
        try:
            call = await _call(handler, gate, context)
            async for response in handler.function(await _request(handler, context), call):
                await _write(context, serialize(response))
        except (Exception, asyncio.CancelledError) as error:
            await _abort(error, handler, context, on_failed)

    return run


def _stream_stream(handler: Handler, gate: Gate, on_failed: Failed) -> Callable[..., Any]:
    async def run(payloads: AsyncIterator[bytes], context: Any) -> None:
        try:
            call = await _call(handler, gate, context)
            with gate.stream_open(handler):
                responses = handler.function(_checked(payloads, handler, gate, call, context), call)
                try:
                    async for response in responses:
                        await _write(context, serialize(response))
                        del response  # the handler may use its memory for the next one
                finally:
                    await responses.aclose()
        except (Exception, asyncio.CancelledError) as error:
            await _abort(error, handler, context, on_failed)

    return run


def _stream_unary(handler: Handler, gate: Gate, on_failed: Failed) -> Callable[..., Any]:
    async def run(payloads: AsyncIterator[bytes], context: Any) -> bytes | None:
        try:
            call = await _call(handler, gate, context)
            with gate.stream_open(handler):
                responses = [
                    item async for item in handler.function(_checked(payloads, handler, gate, call, context), call)
                ]
            if len(responses) != 1:
                raise InvariantViolated(f"{handler.method.path} gave {len(responses)} responses to one call.")
            return serialize(responses[0])
        except (Exception, asyncio.CancelledError) as error:
            await _abort(error, handler, context, on_failed)
            return None

    return run


async def _checked(
    payloads: AsyncIterator[bytes], handler: Handler, gate: Gate, call: Call, context: Any
) -> AsyncIterator[Any]:
    """Yield the messages of a stream; the channel must be authenticated at its start and at its end."""
    async for message in parsed(payloads, handler):
        yield message
    # The messages of a cancelled call end like those of a half-closed one, just before grpcio detects the cancellation;
    # a handler would commit data that its client has abandoned. Reading past the end returns after the detection, when
    # this task is cancelled.
    await context.read()
    gate.identify(handler, call.channel_id)
