"""The engine on grpcio's asyncio server: supports every kind of RPC.

Every RPC is registered as one with a stream of requests, because grpcio would read a single request before its handler
could check the login. The library refuses a message above the port's limit at its length prefix. It has no limit for
one RPC, and none for all calls together.

It can either require a client's certificate or ignore it. In secure mode it requires one, also from users of tokens.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import AsyncIterator
from typing import Any

import grpc
from grpc import aio

from pyalluxio.concurrency.shielding import shield
from pyalluxio.errors import Status
from pyalluxio.wire.auth.sasl import ANONYMOUS, CHANNEL_ID_HEADER
from pyalluxio.wire.methods import Method
from pyalluxio.wire.server.dispatcher import Dispatcher, not_served
from pyalluxio.wire.server.engine import ServerOptions
from pyalluxio.wire.server.handlers import Call, Handler
from pyalluxio.wire.status import GRPC_CODE

log = logging.getLogger(__name__)

# Their handlers must not take a cancellation for the end of the requests. All clients, official ones too, skip an empty
# response after their half-close.
COMMITTED_BY_HALF_CLOSE = frozenset({"WriteBlock", "CreateLocalBlock", "RegisterWorkerStream"})


class GrpcioEngine:
    """Serves the handlers of a dispatcher with `grpc.aio`."""

    def __init__(self, address: str, dispatcher: Dispatcher, options: ServerOptions) -> None:
        self._address = address
        self._dispatcher = dispatcher
        self._options = options
        self._server: aio.Server | None = None

    async def start(self) -> int:
        server = aio.server(options=self._options.as_grpc())
        by_service: dict[str, dict[str, grpc.RpcMethodHandler]] = {}
        for handler in self._dispatcher.handlers.values():
            by_service.setdefault(handler.method.service, {})[handler.method.name] = self._for_grpcio(handler)
        for service, methods in by_service.items():
            # Both, as generated code does: earlier versions of grpcio know the second kind only.
            server.add_registered_method_handlers(service, methods)
            server.add_generic_rpc_handlers((grpc.method_handlers_generic_handler(service, methods),))
        server.add_generic_rpc_handlers((_UnknownMethods(),))
        tls = self._options.tls
        if tls is None:
            port: int = server.add_insecure_port(self._address)
        else:
            credentials = tls.server_credentials(requires_certificate=tls.is_mutual or tls.is_secure)
            port = server.add_secure_port(self._address, credentials)
            if tls.is_secure and not tls.is_mutual:
                log.warning(
                    "The RPC engine grpcio admits only clients with a certificate to %s. For clients that have only a "
                    "token, set the property rpc.engine of this process to asyncio.",
                    self._address,
                )
        if port == 0:
            raise RuntimeError("the address cannot be bound")
        await server.start()
        self._server = server
        return port

    async def stop(self, grace_s: float) -> None:
        if self._server is not None:
            await self._server.stop(grace_s)
            self._server = None

    def _for_grpcio(self, handler: Handler) -> grpc.RpcMethodHandler:
        is_streamed = handler.method.server_streaming

        async def serve(payloads: object, context: Any) -> bytes | None:
            metadata = tuple((item[0], item[1]) for item in context.invocation_metadata() or ())
            channel_id = next((value for key, value in metadata if key == CHANNEL_ID_HEADER), None)
            stream = _Stream(context, handler.method)
            await self._dispatcher.serve(handler, Call(ANONYMOUS, channel_id, metadata, context), stream)
            async with stream.writing:
                if stream.status is not Status.OK:
                    await context.abort(GRPC_CODE[stream.status], stream.text)
            return stream.response

        return (grpc.stream_stream_rpc_method_handler if is_streamed else grpc.stream_unary_rpc_method_handler)(serve)


class _Stream:
    """The `CallStream` of grpcio's context. It keeps the status and a single response, which grpcio sends together."""

    def __init__(self, context: Any, method: Method) -> None:
        self.status, self.text = Status.UNKNOWN, ""
        self.response: bytes | None = None
        self.writing = asyncio.Lock()  # grpcio allows one write at a time, and the status is one
        self._context = context
        self._is_streamed = method.server_streaming
        self._commits = method.name in COMMITTED_BY_HALF_CLOSE
        self._has_responded = False

    async def receive(self) -> bytes | None:
        request: bytes = await self._context.read()
        if request is not aio.EOF:
            return request
        # Shielded, because grpcio cannot end a call whose first write was interrupted.
        if self._commits and not await shield(self._is_open()):
            raise asyncio.CancelledError
        return None

    async def _is_open(self) -> bool:
        """Return whether a stream whose requests have ended can still be written to, so it was only half-closed.

        grpcio ends the requests of a cancelled call like those of a complete one. It reports the cancellation by a
        separate event, which other events can overtake. But a reset closes both directions of a stream in one step, so
        every later write fails. The headers are such a write; if they are sent already, an empty response has to do.
        """
        async with self.writing:
            try:
                await (self._context.write(b"") if self._has_responded else self._context.send_initial_metadata(()))
            except aio.BaseError:
                return False
        return True

    async def until_room(self) -> None:
        """Return at once: `send` has waited for the client's window."""

    async def send(self, response: bytes) -> None:
        if not self._is_streamed:
            self.response = response
            return
        try:
            async with self.writing:
                self._has_responded = True
                await self._context.write(response)
        except aio.InternalError:
            # The client has cancelled or disconnected while this waited for its window; grpcio reports that afterwards.
            raise asyncio.CancelledError from None

    def end(self, status: Status, text: str) -> None:
        self.status, self.text = status, text


class _UnknownMethods(grpc.GenericRpcHandler):  # type: ignore[misc]  # grpc has no types
    """Rejects calls without a handler, and names them; grpcio's own error does not contain the name."""

    def service(self, handler_call_details: grpc.HandlerCallDetails) -> grpc.RpcMethodHandler:
        error = not_served(handler_call_details.method)

        async def refuse(payloads: AsyncIterator[bytes], context: Any) -> None:
            await context.abort(GRPC_CODE[error.status], str(error))

        return grpc.stream_stream_rpc_method_handler(refuse)
