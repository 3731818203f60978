"""Shared by the engine and the links: limits, and the identity of calls."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass

from pyalluxio.wire.auth.callers import Caller
from pyalluxio.wire.auth.sasl import ANONYMOUS, ChannelRegistry, Identity
from pyalluxio.wire.auth.tls import Tls
from pyalluxio.wire.budget import POOL_BYTES
from pyalluxio.wire.server import open_files
from pyalluxio.wire.server.handlers import Handler
from pyalluxio.wire.server.sasl_service import Authenticator, SharedLogins

CONNECTIONS_MAX = 32_768
# How long a new connection may take to begin speaking HTTP/2, including its TLS handshake.
HANDSHAKE_TIMEOUT_MS = 20_000

# Returns when a connection that has not answered a ping has to be dropped; it is cancelled if the client answers.
Grace = Callable[[Caller], Awaitable[None]]


@dataclass(frozen=True, slots=True)
class ServerOptions:
    """Limits of one server; the defaults are those of an official master."""

    inbound_message_bytes_max: int = 100 * 1024 * 1024
    keepalive_time_ms: int = 2 * 3600 * 1000
    keepalive_timeout_ms: int = 30_000
    concurrent_streams_max: int = 10_000
    # The fraction of the process's descriptors that the connections of this port may take.
    descriptors_share: float = 5 / 8
    # A connection without calls is closed after this time. An authenticated channel is a call, and keeps it open.
    idle_ms: int = 600_000
    # Of each pool of the `Budget`.
    pool_bytes: int = POOL_BYTES
    tls: Tls | None = None
    # Whether other processes of this user may listen on the same port (SO_REUSEPORT).
    shares_port: bool = False
    # Whether users are served in turns.
    is_fair: bool = False

    @property
    def connections_max(self) -> int:
        return min(CONNECTIONS_MAX, open_files.share(self.descriptors_share))


class Gate:
    """Determines the identity of a call, and tracks open request streams."""

    def __init__(
        self,
        authenticator: Authenticator,
        registry: ChannelRegistry,
        shared: SharedLogins | None = None,
    ) -> None:
        self._shared = shared
        self.is_enabled = authenticator.is_enabled
        self.registry = registry
        self._used: set[str] = set()
        self._streams = 0
        self._is_idle = asyncio.Event()
        self._is_idle.set()
        self.is_secure = authenticator.is_secure

    def must_look_up(self, handler: Handler, channel_id: str | None) -> bool:
        """Return whether the call needs a login that only another process on this port may know."""
        if self._shared is None or not channel_id or not handler.authenticated or not self.is_enabled:
            return False
        return self.registry.find(channel_id) is None

    async def look_up(self, channel_id: str | None) -> None:
        """Register a channel here if it has logged in to another process. Raises Unavailable."""
        assert self._shared is not None and channel_id, "`must_look_up` was asked"
        await self._shared.look_up(channel_id, self.registry)

    def identify(self, handler: Handler, channel_id: str | None) -> Identity:
        """Return the identity of a call.

        Raises:   Unauthenticated: the handler needs an authenticated channel and `channel_id` is not one.
        """
        if not self.is_enabled:
            return ANONYMOUS
        if handler.authenticated:
            identity = self.registry.identify(channel_id)
            self._used.add(channel_id)  # type: ignore[arg-type]
            return identity
        return self.registry.find(channel_id) or ANONYMOUS

    async def identify_link(self, channel_id: str) -> Identity:
        """Return the identity of a channel that has logged in to any process. Raises Unauthenticated, Unavailable."""
        if self._shared is not None and channel_id and self.registry.find(channel_id) is None:
            await self.look_up(channel_id)
        return self.registry.identify(channel_id)

    def note_use(self, channel_id: str) -> None:
        """Keep a channel from counting as stale."""
        self._used.add(channel_id)

    def end_with_login(self, channel_id: str) -> None:
        """Make the current task, which serves a stream, end with the login of its channel.

        A client could otherwise keep a stream for ever, by closing the login that would have been revoked.
        """
        task = asyncio.current_task()
        assert task is not None, "each stream has its own task"
        withdraw = self.registry.when_ended(channel_id, task.cancel)
        task.add_done_callback(lambda _: withdraw())

    @contextmanager
    def stream_open(self, handler: Handler) -> Iterator[None]:
        """Count an open request stream, unless it does not need the channel, like authentication itself."""
        if not handler.authenticated:
            yield
            return
        self._streams += 1
        self._is_idle.clear()
        try:
            yield
        finally:
            self._streams -= 1
            if self._streams == 0:
                self._is_idle.set()

    async def until_idle(self) -> None:
        """Wait until no request stream is open."""
        await self._is_idle.wait()

    def collect_used(self) -> set[str]:
        used, self._used = self._used, set()
        return used
