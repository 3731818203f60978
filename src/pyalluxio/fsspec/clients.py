"""One client for each event loop, since gRPC binds a channel to the loop that opened it.

A client is closed when its loop ends, when its file system is freed, or when the program ends. Only the last waits for
it: the garbage collector runs on any thread, also on that of the loop, which could then not do the work.
"""

from __future__ import annotations

import asyncio
import atexit
import concurrent.futures
import contextlib
import os
from collections.abc import AsyncGenerator, Mapping
from weakref import WeakSet

from fsspec import asyn

from pyalluxio import conf
from pyalluxio.client import AsyncFileSystem
from pyalluxio.client.append.files import flush_unclosed
from pyalluxio.client.write.unclosed import end_unclosed
from pyalluxio.concurrency.shielding import quiet_task, shield
from pyalluxio.conf.addresses import master_rpc_addresses
from pyalluxio.errors import AlluxioError
from pyalluxio.fsspec.async_file import store_before_exit, store_before_loop_ends
from pyalluxio.runtime.portable import at_fork
from pyalluxio.wire.client import channel, grpc_after_fork

CLOSE_TIMEOUT_S = 5.0

_ALL: WeakSet[Clients] = WeakSet()
_CLOSING: set[concurrent.futures.Future[None]] = set()
at_fork(after_in_child=_CLOSING.clear)

# A forked child inherits fsspec's loop without the thread that runs it, so its first call would wait forever. fsspec
# 2025.3.0 leaves that to the program, and later versions drop the loop but keep its lock. `reset_lock` drops both.
at_fork(after_in_child=asyn.reset_lock)
if asyn.iothread[0] is not None and not asyn.iothread[0].is_alive():  # the fork came before this import
    asyn.reset_lock()


@atexit.register
def _close_all() -> None:
    end_unclosed()
    store_before_exit()
    flush_unclosed()
    for clients in list(_ALL):
        clients.close_soon()
    concurrent.futures.wait(_CLOSING.copy(), CLOSE_TIMEOUT_S)


class _Connection:
    """The client of the running loop, from the attempt to connect until it is closed.

    A loop has no callback for its end, but `asyncio.run` closes the asynchronous generators that are still suspended.
    So one of those owns the client.
    """

    def __init__(self, target: str, properties: Mapping[str, str], parent: AsyncFileSystem | None) -> None:
        self._owner = _owning_client(target, properties, parent)
        self.attempt = quiet_task(anext(self._owner))

    @property
    def client(self) -> AsyncFileSystem | None:
        """The client if it is connected."""
        attempt = self.attempt
        return attempt.result() if attempt.done() and not attempt.cancelled() and attempt.exception() is None else None

    async def close(self) -> None:
        self.attempt.cancel()
        await asyncio.wait([self.attempt])
        await anext(self._owner, None)


async def _owning_client(
    target: str, properties: Mapping[str, str], parent: AsyncFileSystem | None
) -> AsyncGenerator[AsyncFileSystem, None]:
    process_id = os.getpid()
    client = await AsyncFileSystem.connect(target, properties=properties)
    if parent is not None:  # a data loader lists the files, and its children read them
        client.prefetcher.order.inherit(parent.prefetcher.order)
    try:
        yield client
    except GeneratorExit:
        channel.TASKS_ARE_CANCELLED.set(True)
    if process_id == os.getpid():  # a forked child must not end the connections and files of its parent
        await store_before_loop_ends(client)
        with contextlib.suppress(AlluxioError):
            await client.close()


class Clients:
    """The clients of one fsspec file system, connected when they are first needed."""

    def __init__(self, target: str, properties: Mapping[str, str]) -> None:
        self._target = target
        self._properties = properties
        self._own_authorities = {target}
        self._by_loop: dict[asyncio.AbstractEventLoop, _Connection] = {}
        self._process_id = os.getpid()
        self._parent: AsyncFileSystem | None = None  # a client of the process that this one was forked from
        _ALL.add(self)

    def are_for(self, authority: str) -> bool:
        """Return whether an authority names masters of this cluster, in any spelling."""
        if authority not in self._own_authorities:
            configuration = conf.load("client", overrides=self._properties)
            own = master_rpc_addresses(configuration, self._target)
            if not set(master_rpc_addresses(configuration, authority)) <= set(own):
                return False
            self._own_authorities.add(authority)
        return True

    async def here(self) -> AsyncFileSystem:
        """Return the client of the running loop; all first calls share one attempt to connect."""
        self._leave_inherited()
        loop = asyncio.get_running_loop()
        connection = self._by_loop.get(loop)
        if connection is None or (connection.attempt.done() and connection.client is None):
            for ended in [one for one in list(self._by_loop) if one.is_closed()]:
                self._by_loop.pop(ended, None)
            connection = self._by_loop[loop] = _Connection(self._target, self._properties, self._parent)
        return connection.client or await shield(connection.attempt)

    def connected(self, loop: asyncio.AbstractEventLoop | None) -> AsyncFileSystem | None:
        """Return the client of a loop if there is one already; any thread may ask."""
        connection = self._by_loop.get(loop) if loop is not None and self._process_id == os.getpid() else None
        return None if connection is None else connection.client

    def close_soon(self) -> None:
        """Begin to close all connections, from any thread; files that are still being written are discarded."""
        self._leave_inherited()
        connections, self._by_loop = self._by_loop, {}
        for loop, connection in connections.items():
            if loop.is_running():
                closing = asyncio.run_coroutine_threadsafe(connection.close(), loop)
                _CLOSING.add(closing)
                closing.add_done_callback(_CLOSING.discard)

    def _leave_inherited(self) -> None:
        if self._process_id != os.getpid():
            self._process_id = os.getpid()
            grpc_after_fork.keep(self._by_loop)
            self._parent = next(filter(None, (one.client for one in self._by_loop.values())), self._parent)
            self._by_loop = {}
