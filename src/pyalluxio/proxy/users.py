"""A client of the cluster for each user, so that the leader checks permissions and writes its audit log as always."""

from __future__ import annotations

import asyncio
import logging
from collections import OrderedDict
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

from pyalluxio.client.file_system import AsyncFileSystem
from pyalluxio.client.masters.connection import login_user
from pyalluxio.conf import Configuration
from pyalluxio.errors import AlluxioError, InvalidArgument, ResourceExhausted

log = logging.getLogger(__name__)

IDLE_MAX = 32
CLIENTS_MAX = 512
NAME_CHARACTERS_MAX = 128


class _Client:
    def __init__(self, connecting: asyncio.Task[AsyncFileSystem]) -> None:
        self.connecting = connecting
        self.request_count = 0


class Users:
    """The clients of one process; those that were not used for longest are closed."""

    def __init__(self, conf: Configuration) -> None:
        self.own = login_user(conf)
        self._conf = conf
        self._clients: OrderedDict[str, _Client] = OrderedDict()
        self._closing: set[asyncio.Task[None]] = set()

    @asynccontextmanager
    async def client(self, user: str | None = None) -> AsyncIterator[AsyncFileSystem]:
        """Provide the client of a user, by default the proxy's own.

        Raises:  Unavailable: no leader in time.  ResourceExhausted: too many users at once.  InvalidArgument.
        """
        name = user or self.own
        client = self._clients.get(name) or self._add(name)
        self._clients.move_to_end(name)
        client.request_count += 1
        try:
            connecting = client.connecting
            yield connecting.result() if connecting.done() else await asyncio.shield(connecting)
        finally:
            client.request_count -= 1

    async def close(self) -> None:
        """Close all clients; unfinished files are discarded."""
        for name in list(self._clients):
            self._drop(name)
        await asyncio.gather(*self._closing)

    def _add(self, name: str) -> _Client:
        if len(name) > NAME_CHARACTERS_MAX or not name.isprintable() or "$" in name:
            raise InvalidArgument(
                f"Invalid user name: {name[:40]!r}. Use up to {NAME_CHARACTERS_MAX} plain characters."
            )
        idle = [other for other, client in self._clients.items() if not client.request_count]
        for other in idle[: max(0, len(idle) + 1 - IDLE_MAX)]:
            self._drop(other)
        if len(self._clients) >= CLIENTS_MAX:
            raise ResourceExhausted(
                f"{CLIENTS_MAX} users have requests in this process, the most it serves: try again."
            )
        properties = {"alluxio.security.login.username": name}
        connecting = asyncio.create_task(
            AsyncFileSystem.connect(configuration=self._conf, properties=properties, may_fall_back=False)
        )
        client = self._clients[name] = _Client(connecting)

        def forget_failure(_: object) -> None:
            if not connecting.cancelled() and connecting.exception() and self._clients.get(name) is client:
                del self._clients[name]

        connecting.add_done_callback(forget_failure)
        return client

    def _drop(self, name: str) -> None:
        connecting = self._clients.pop(name).connecting
        if not connecting.cancel() and not connecting.cancelled() and connecting.exception() is None:
            closing = asyncio.create_task(_close(connecting.result()))
            self._closing.add(closing)
            closing.add_done_callback(self._closing.discard)


async def _close(fs: AsyncFileSystem) -> None:
    try:
        await fs.close()
    except AlluxioError as error:
        log.info("Closing a client failed: %s", error)
