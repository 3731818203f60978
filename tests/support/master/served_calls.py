"""A master's handlers behind the check of its leadership."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Any

from pyalluxio.errors import AlluxioError
from pyalluxio.processes.master.file_handlers import file_handlers
from pyalluxio.wire.auth.sasl import Identity
from pyalluxio.wire.gen import file_system_master_pb2 as messages
from pyalluxio.wire.server.handlers import Call
from tests.support.master.master_harness import OWNER, Disk, Harness

CALL = Call(Identity(OWNER, OWNER))
REQUESTS: dict[str, Any] = {
    "GetStatus": messages.GetStatusPRequest(path="/d"),
    "ListStatus": messages.ListStatusPRequest(path="/d"),
    "Exists": messages.ExistsPRequest(path="/d"),
    "CheckAccess": messages.CheckAccessPRequest(path="/d"),
    "GetMountTable": messages.GetMountTablePRequest(),
    "ListStatusPartial": messages.ListStatusPartialPRequest(path="/d"),
}


class Served:
    """The handlers of a master, called as an engine calls them; what is left unfinished is cancelled at the end."""

    def __init__(self, cluster: Harness) -> None:
        self.cluster = cluster
        self.handlers = {handler.method.name: handler for handler in file_handlers(cluster.master)}

    def begin(self, name: str, request: Any = None) -> asyncio.Task[Any]:
        return asyncio.create_task(self.ask(name, request))

    async def ask(self, name: str, request: Any = None) -> Any:
        """Answer as an engine does: the error that ends a task with a reason is the call's."""
        handler = self.handlers[name]
        payload = (REQUESTS[name] if request is None else request).SerializeToString()
        try:
            answer = handler.function(handler.parse(payload), CALL)
            if handler.method.server_streaming:
                return [item async for item in answer]
            return await answer if asyncio.iscoroutine(answer) else answer
        except asyncio.CancelledError as cancelled:
            if cancelled.args and isinstance(cancelled.args[0], AlluxioError):
                raise cancelled.args[0] from None
            raise


@asynccontextmanager
async def serving(disk: Disk | None = None) -> AsyncIterator[tuple[Harness, Served]]:
    async with (disk or Disk()).master() as cluster:
        await cluster.mkdir("/d")
        await cluster.create("/d/f")
        yield cluster, Served(cluster)
