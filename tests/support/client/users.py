"""Clients of several users for a master in the same process. Their calls pass the handlers of its port."""

from __future__ import annotations

from collections.abc import AsyncIterator, Awaitable, Callable
from typing import Any, cast

from pyalluxio.client import options
from pyalluxio.client.context import Context
from pyalluxio.client.file_info import FileInfo, file_info
from pyalluxio.client.file_system import AsyncFileSystem
from pyalluxio.client.masters.leader import LeaderFinder
from pyalluxio.client.masters.master_client import MasterClient
from pyalluxio.processes.master.file_handlers import file_handlers
from pyalluxio.wire.auth.sasl import JWT, STATED, Identity
from pyalluxio.wire.client.channel import ChannelOptions
from pyalluxio.wire.gen import file_system_master_pb2 as messages
from pyalluxio.wire.server.handlers import Call
from tests.support.configuration import conf_of
from tests.support.master.master_harness import Harness


class _Client(MasterClient):
    def __init__(self, cluster: Harness, user: str, groups: tuple[str, ...]) -> None:
        super().__init__(cast(LeaderFinder, None), ChannelOptions(user=user))
        self._handlers = {handler.method.name: handler for handler in file_handlers(cluster.master)}
        self._caller = Call(Identity(user, user, JWT if groups else STATED, groups))

    def _begin(self, name: str, request: Any) -> Any:
        handler = self._handlers[name]
        return handler.function(handler.parse(request.SerializeToString()), self._caller)

    def _parsed(self, name: str, answer: Any) -> Any:
        return self._handlers[name].method.response_class.FromString(answer) if isinstance(answer, bytes) else answer

    async def call(self, rpc: Any, request: Any, **_: Any) -> Any:
        answer = self._begin(rpc.name, request)
        return self._parsed(rpc.name, await answer if isinstance(answer, Awaitable) else answer)

    async def list_status(
        self, path: str, options: Any, unanswered: Callable[[str], None] | None = None
    ) -> AsyncIterator[list[FileInfo]]:
        async for page in self._begin("ListStatus", messages.ListStatusPRequest(path=path, options=options)):
            yield [file_info(found) for found in self._parsed("ListStatus", page).fileInfos]


class UserFiles(AsyncFileSystem):
    """The client of one user. Its files are empty, so it needs no worker."""

    def __init__(self, cluster: Harness, user: str, groups: tuple[str, ...] = ()) -> None:
        """groups  those that the user's credential adds"""
        conf = conf_of({"alluxio.user.file.writetype.default": "MUST_CACHE"})
        super().__init__(Context(_Client(cluster, user, groups), ChannelOptions(user=user), conf), conf)

    async def write_empty(self, path: str, write_type: str = "MUST_CACHE", **wanted: Any) -> None:
        """Make the calls of a writer; the options are those of `create_file`."""
        creation = options.create_file(self.defaults, write_type=write_type, **wanted)
        created, *_ = await self._master.create_file(path, creation)
        completion = options.complete_file(self.defaults, ufs_length=0, file_id=created.file_id)
        await self._master.complete_file(created.path, completion)
        if created.path != path:
            await self._master.rename(created.path, path, options.replace_file(creation))
