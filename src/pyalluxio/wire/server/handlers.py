"""The handlers of a server, independent of its engine.

A service is an object with one method per RPC, named as the RPC in snake case:

    unary              async def get_status(self, request, call) -> response def get_status(self, request, call) ->
                       response, or an awaitable of it (fast path: no task)
    server streaming   async def list_status(self, request, call): yield response …
    client and bidi    async def read_block(self, requests, call): async for request in requests: … yield response

A response may be `bytes`, already serialized: hot paths cache them. RPCs named in `raw_requests` get `bytes` instead of
messages. An RPC without a method replies UNIMPLEMENTED. An error of `pyalluxio.errors` ends the call with its status;
so does `task.cancel(error)`, whatever the call waits for.
"""

from __future__ import annotations

import asyncio
import inspect
import sys
from collections.abc import AsyncIterator, Awaitable, Callable, Collection
from contextlib import aclosing
from dataclasses import dataclass, replace
from typing import Any

from google.protobuf.message import DecodeError

from pyalluxio.errors import AlluxioError, RemoteProtocolError, Unimplemented
from pyalluxio.obs.request_id import HEADER, accepted
from pyalluxio.wire.auth.callers import Caller
from pyalluxio.wire.auth.sasl import Identity
from pyalluxio.wire.auth.users import user_of
from pyalluxio.wire.methods import Method, methods_of


@dataclass(frozen=True, slots=True)
class Handler:
    """The handler of one RPC."""

    method: Method
    function: Callable[..., Any]
    authenticated: bool
    raw_request: bool

    def parse(self, payload: bytes) -> Any:
        """Parse a request.

        Raises:   RemoteProtocolError: the bytes are not a message of the method's request type.
        """
        if self.raw_request:
            return payload
        try:
            return self.method.request_class.FromString(payload)
        except DecodeError as error:
            name = self.method.request_class.DESCRIPTOR.name
            raise RemoteProtocolError(
                f"The {len(payload)} bytes sent to {self.method.name} are not a {name} message: {error}."
            ) from error


class Call:
    """Facts about a call for its handler.

    chunk_bytes_max  for a handler that can choose the size of its responses; it is small while memory is short
    """

    __slots__ = ("_request_id", "caller", "channel_id", "chunk_bytes_max", "identity", "metadata")

    def __init__(
        self,
        identity: Identity,
        channel_id: str | None = None,
        metadata: tuple[tuple[str, str | bytes], ...] = (),
        caller: Caller | None = None,
    ) -> None:
        self.identity = identity
        self.channel_id = channel_id
        self.metadata = metadata
        self.caller = caller
        self.chunk_bytes_max = sys.maxsize
        self._request_id: str | None = None

    @property
    def user(self) -> str:
        """The user the call is made for, with the terms of the credential (see `users`); empty under NOSASL."""
        identity = self.identity
        return user_of(identity) if identity.method else identity.user

    @property
    def connection_user(self) -> str:
        """The user who opened the channel; differs from `user` under impersonation."""
        return self.identity.connection_user

    @property
    def request_id(self) -> str:
        """The id of the request that this call belongs to, as in the logs of all processes."""
        if self._request_id is None:
            self._request_id = accepted(next((value for key, value in self.metadata if key == HEADER), None))
        return self._request_id


def handlers_of(
    service: str,
    implementation: object,
    *,
    authenticated: bool = True,
    open_rpcs: Collection[str] = (),
) -> list[Handler]:
    """Return the handlers of every RPC of a service.

    RPCs without a method in `implementation` get a handler, too: it replies UNIMPLEMENTED, but only to authenticated
    callers, so that others cannot find out which these are. `open_rpcs` need no channel in an authenticated service.
    """
    raw: frozenset[str] = frozenset(getattr(implementation, "raw_requests", ()))
    handlers = []
    for method in methods_of(service):
        function = getattr(implementation, method.snake_name, None) or _unimplemented(method)
        needs_channel = authenticated and method.name not in open_rpcs
        handlers.append(Handler(method, function, needs_channel, method.name in raw))
    return handlers


def checked(handler: Handler, check: Callable[[Any, Call], Awaitable[None]]) -> Handler:
    """Return a handler that first awaits `check`, which may raise an error to end the call.

    `check` gets the request, or None for a stream of requests.
    """

    async def one(request: Any, call: Call) -> Any:
        await check(request, call)
        response = handler.function(request, call)
        return await response if inspect.isawaitable(response) else response

    async def many(request: Any, call: Call) -> AsyncIterator[Any]:
        await check(None if handler.method.client_streaming else request, call)
        async with aclosing(handler.function(request, call)) as responses:
            async for response in responses:
                yield response

    is_stream = handler.method.client_streaming or handler.method.server_streaming
    return replace(handler, function=many if is_stream else one)


def _unimplemented(method: Method) -> Callable[..., Any]:
    text = f"{method.service}/{method.name} is not implemented by this server."

    async def unary(request: Any, call: Call) -> Any:
        raise Unimplemented(text)

    async def stream(request: Any, call: Call) -> AsyncIterator[Any]:
        raise Unimplemented(text)
        yield  # makes it an async generator, like all streaming handlers

    return stream if method.server_streaming or method.client_streaming else unary


def ended_by_server(cancelled: asyncio.CancelledError) -> AlluxioError | None:
    """Return the error with which the server ended a call itself, by `task.cancel(error)`; None: the client did."""
    reason = cancelled.args[0] if cancelled.args else None
    return reason if isinstance(reason, AlluxioError) else None


def serialize(response: Any) -> bytes:
    """Return the bytes of a response, which may already be serialized."""
    if type(response) is bytes:
        return response
    return response.SerializeToString()  # type: ignore[no-any-return]
