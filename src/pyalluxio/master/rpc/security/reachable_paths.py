"""In secure mode, a call of the file service is answered only if its caller can reach the paths that it names.

Operations check permissions in their transaction. Before that, a handler may ask the under storage, or fail because a
path is missing or leads through a file, and each of these would tell a stranger what a private folder contains.

A closed folder may have no inode until the call loads it. So the check is repeated before an error or the reply to a
read is sent. A change that has succeeded has checked its way, and must not be reported as refused.
"""

from __future__ import annotations

import inspect
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable
from contextlib import aclosing, suppress
from dataclasses import replace
from typing import Any

from pyalluxio import path as paths
from pyalluxio.errors import AlluxioError, InvalidPath, StorageUnavailable
from pyalluxio.master.namespace.operations import FileSystemMaster
from pyalluxio.wire.server.access import READER, rule_of
from pyalluxio.wire.server.handlers import Call, Handler

PATH_FIELDS = ("path", "alluxioPath", "dstPath")
# Its fast path checks by itself, and it calls `check_reach` before it asks a storage.
CHECKS_ITSELF = "GetStatus"


def only_reachable(handlers: Iterable[Handler], master: FileSystemMaster) -> list[Handler]:
    """Return handlers that first check the paths in their requests."""
    return [replace(handler, function=_checking(handler, master)) for handler in handlers]


def _checking(handler: Handler, master: FileSystemMaster) -> Callable[..., Any]:
    function, known = handler.function, handler.method.request_class.DESCRIPTOR.fields_by_name
    fields = [name for name in PATH_FIELDS if name in known]
    if not fields:
        return function
    may_move = handler.method.name == "CompleteFile"
    checks_itself, is_read = handler.method.name == CHECKS_ITSELF, rule_of(handler.method) is READER

    def check(request: Any, call: Call) -> None:
        texts = [getattr(request, name) for name in fields]
        if may_move and request.options.HasField("nextRename"):
            texts += [request.options.nextRename.path, request.options.nextRename.dstPath]
        named = []
        for text in texts:
            with suppress(InvalidPath):  # the handler has its own answer to that
                named.append(paths.parse(text))
        master.check_reach(call.user, *named)

    def check_error(error: AlluxioError, request: Any, call: Call) -> None:
        check(request, call)
        if isinstance(error, StorageUnavailable) and _is_for_tree(handler.method.name, request):
            raise StorageUnavailable(master.shown_failure(call.user, request.path, str(error))) from None

    def answer(request: Any, call: Call) -> Any:
        if not checks_itself:
            check(request, call)
        response = function(request, call)
        is_ready = type(response) is bytes or not inspect.isawaitable(response)
        return response if is_ready else answer_later(response, request, call)

    async def answer_later(begun: Awaitable[Any], request: Any, call: Call) -> Any:
        try:
            response = await begun
        except AlluxioError as error:
            check_error(error, request, call)
            raise
        if is_read:
            check(request, call)
        return response

    async def stream(request: Any, call: Call) -> AsyncIterator[Any]:
        check(request, call)
        try:
            async with aclosing(function(request, call)) as responses:
                async for response in responses:
                    check(request, call)
                    if type(response) is not bytes and response.unanswered and request.options.recursive:
                        response.unanswered = master.shown_failure(call.user, request.path, response.unanswered)
                    yield response
        except AlluxioError as error:
            check_error(error, request, call)
            raise
        check(request, call)

    return stream if handler.method.server_streaming else answer


def _is_for_tree(name: str, request: Any) -> bool:
    """Return whether a call may load everything below its path, which it does with the master's rights."""
    options = request.options.options if name == "ListStatusPartial" else getattr(request, "options", None)
    return name == "CheckConsistency" or (getattr(options, "recursive", False) and not name.startswith("Create"))
