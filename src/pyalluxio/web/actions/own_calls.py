"""Actions on a page use the same handlers as calls over the network, with the user and the address of the browser.

So permissions, the leader's checks and the audit log are the same as for every other call. A `Dispatcher` counts the
calls, and stops the process if one of them finds an invariant broken.
"""

from __future__ import annotations

import asyncio
import inspect
from collections.abc import Awaitable, Callable, Iterable
from contextlib import aclosing
from typing import Any

from starlette.requests import Request

from pyalluxio.errors import AlluxioError, Status, Unavailable, from_status
from pyalluxio.web.auth.accounts import Person
from pyalluxio.wire.methods import Method
from pyalluxio.wire.server.call_times import CallTimes
from pyalluxio.wire.server.dispatcher import Dispatcher, Fatal
from pyalluxio.wire.server.handlers import Call, Handler, ended_by_server

# Of one call; a deletion of millions of files takes minutes.
TIMEOUT_S = 600.0


class OwnCalls:
    """The handlers of this process; there are none before it has opened its ports."""

    def __init__(self) -> None:
        self._dispatcher = Dispatcher(())

    def serve(self, handlers: Iterable[Handler], *, times: CallTimes | None = None, on_fatal: Fatal = None) -> None:
        """Have calls answered by these; the other arguments are those of the process's RPC port."""
        self._dispatcher = Dispatcher(handlers, times=times, on_fatal=on_fatal)

    async def unary(self, method: Method, request: Any, call: Call) -> Any:
        """Return the response to a request. Raises AlluxioError as a client would get it, or TimeoutError."""
        handler, message = self._found(method, request)

        async def work() -> Any:
            response = handler.function(message, call)
            return _parsed(method, await response if inspect.isawaitable(response) else response)

        return await self._dispatch(method, work())

    async def streaming(self, method: Method, request: Any, call: Call, take: Callable[[Any], bool]) -> None:
        """Pass the responses to a request to `take`, which returns whether it wants more. Raises like `unary`."""
        handler, message = self._found(method, request)

        async def work() -> None:
            async with aclosing(handler.function(message, call)) as responses:
                async for response in responses:
                    if not take(_parsed(method, response)):
                        return

        await self._dispatch(method, work())

    async def _dispatch(self, method: Method, work: Awaitable[Any]) -> Any:
        result: Any = None
        failure: AlluxioError | None = None

        async def keep_outcome() -> None:
            # Pages need the class of an error, such as NotLeader, which a status does not have.
            nonlocal result, failure
            try:
                result = await work
            except (AlluxioError, asyncio.CancelledError) as error:
                failure = error if isinstance(error, AlluxioError) else ended_by_server(error)
                raise

        def end(status: Status, text: str) -> None:
            nonlocal failure
            if failure is None and status is not Status.OK:
                failure = from_status(status, text)

        async with asyncio.timeout(TIMEOUT_S):
            await self._dispatcher.run(method.path, method.name, keep_outcome(), end)
        if failure is not None:
            raise failure
        return result

    def _found(self, method: Method, request: Any) -> tuple[Handler, Any]:
        handler = self._dispatcher.handlers.get(method.path)
        if handler is None:
            raise Unavailable("This process is starting. Try again in a few seconds.")
        return handler, request.SerializeToString() if handler.raw_request else request


class Browser:
    """The address of the caller, in the format of the RPC engines."""

    def __init__(self, host: str, port: int) -> None:
        self._peer = f"ipv6:[{host}]:{port}" if ":" in host else f"ipv4:{host}:{port}"

    def peer(self) -> str:
        return self._peer

    def auth_context(self) -> Any:
        return {}


def call_of(request: Request, person: Person) -> Call:
    """Return the call context of an action on a page for its handler."""
    host, port = request.client or ("", 0)
    return Call(person.identity, caller=Browser(host, port))


def _parsed(method: Method, response: Any) -> Any:
    return method.response_class.FromString(response) if type(response) is bytes else response
