"""In secure mode, a call of the file service begins only if its caller can reach the paths that it names.

Operations check permissions in their transaction. Before that, a handler may ask the under storage, or fail because a
path is missing or leads through a file, and each of these would tell a stranger what a private folder contains.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from contextlib import suppress
from dataclasses import replace
from typing import Any

from pyalluxio import path as paths
from pyalluxio.errors import InvalidPath
from pyalluxio.master.namespace.operations import FileSystemMaster
from pyalluxio.wire.server.handlers import Call, Handler

PATH_FIELDS = ("path", "alluxioPath", "dstPath")
# Its fast path checks by itself, and it calls `check_reach` before it does anything else.
CHECKS_ITSELF = "GetStatus"


def only_reachable(handlers: Iterable[Handler], master: FileSystemMaster) -> list[Handler]:
    """Return handlers that first check the paths in their requests."""
    return [replace(handler, function=_checking(handler, master)) for handler in handlers]


def _checking(handler: Handler, master: FileSystemMaster) -> Callable[..., Any]:
    function, known = handler.function, handler.method.request_class.DESCRIPTOR.fields_by_name
    fields = [name for name in PATH_FIELDS if name in known]
    if not fields or handler.method.name == CHECKS_ITSELF:
        return function
    may_move = handler.method.name == "CompleteFile"

    def answer(request: Any, call: Call) -> Any:
        texts = [getattr(request, name) for name in fields]
        if may_move and request.options.HasField("nextRename"):
            texts += [request.options.nextRename.path, request.options.nextRename.dstPath]
        named = []
        for text in texts:
            with suppress(InvalidPath):  # the handler has its own answer to that
                named.append(paths.parse(text))
        master.check_reach(call.user, *named)
        return function(request, call)

    return answer
