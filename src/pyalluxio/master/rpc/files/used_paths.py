"""Reports the paths of every call of the file service to `PathsInUse`, so that no handler has to."""

from __future__ import annotations

import inspect
from collections.abc import AsyncIterator, Callable, Iterable, Iterator
from contextlib import aclosing, suppress
from dataclasses import replace
from functools import partial
from typing import Any

from pyalluxio import path as paths
from pyalluxio.errors import InvalidPath
from pyalluxio.master.namespace.freshness.path_times import Descendants
from pyalluxio.master.namespace.freshness.paths_in_use import PathsInUse, Use, Uses
from pyalluxio.master.rpc.security.reachable_paths import PATH_FIELDS
from pyalluxio.wire.server.handlers import Call, Handler

_OF_ONE_PATH = frozenset({"GetStatus", "Exists", "CheckAccess", "CreateDirectory"})


def with_paths_in_use(handlers: Iterable[Handler], in_use: PathsInUse) -> list[Handler]:
    """Return handlers within whose reach nothing is forgotten while they run."""
    return [replace(handler, function=_reporting(handler, in_use)) for handler in handlers]


def _reporting(handler: Handler, in_use: PathsInUse) -> Callable[..., Any]:
    function, method = handler.function, handler.method
    fields = [name for name in PATH_FIELDS if name in method.request_class.DESCRIPTOR.fields_by_name]

    def uses_of(request: Any) -> Iterator[Use]:
        for name in fields:
            with suppress(InvalidPath):  # the handler has its own answer to that
                yield paths.parse(getattr(request, name)), _descendants(method.name, request)

    def answer(request: Any, call: Call) -> Any:
        response = None
        if not (in_use.leaving and in_use.must_wait(partial(uses_of, request))):
            response = function(request, call)
            if type(response) is bytes or not inspect.isawaitable(response):
                return response
        return answer_later(response, partial(uses_of, request), request, call)

    async def answer_later(begun: Any, uses: Uses, request: Any, call: Call) -> Any:
        try:
            await in_use.enter(uses)
            response = function(request, call) if begun is None else begun
            return await response if inspect.isawaitable(response) else response
        finally:
            in_use.leave(uses)
            if inspect.iscoroutine(begun):
                begun.close()  # if the wait was cancelled, it has never run

    async def stream(request: Any, call: Call) -> AsyncIterator[Any]:
        uses = partial(uses_of, request)
        try:
            await in_use.enter(uses)
            async with aclosing(function(request, call)) as responses:
                async for response in responses:
                    yield response
        finally:
            in_use.leave(uses)

    return function if not fields else stream if method.server_streaming else answer


def _descendants(method: str, request: Any) -> Descendants:
    """Return how far below its path a call may read; in doubt, all the way."""
    if method in ("ListStatus", "ListStatusPartial"):
        options = request.options if method == "ListStatus" else request.options.options
        return Descendants.ALL if options.recursive else Descendants.ONE
    return Descendants.NONE if method in _OF_ONE_PATH else Descendants.ALL
