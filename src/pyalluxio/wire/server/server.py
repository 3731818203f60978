"""A gRPC server for a table of handlers.

Its engine is `http2`, which passes the calls to a `Dispatcher`. Python clients make their unary calls on links, see
`direct_port.py`.
"""

from __future__ import annotations

import asyncio
import logging
import time
from collections.abc import Awaitable, Callable, Collection, Sequence

from pyalluxio.concurrency.background import BackgroundTasks
from pyalluxio.errors import ConfigurationError
from pyalluxio.fairness.turns import Turns
from pyalluxio.wire.auth.callers import Caller
from pyalluxio.wire.auth.sasl import ChannelRegistry
from pyalluxio.wire.budget import Budget
from pyalluxio.wire.links.call_frames import Offer
from pyalluxio.wire.server import sasl_service
from pyalluxio.wire.server.access import NODE, Access, rule_of
from pyalluxio.wire.server.call_shares import CallShares
from pyalluxio.wire.server.call_times import CallTimes
from pyalluxio.wire.server.direct_port import DirectPort
from pyalluxio.wire.server.dispatcher import Dispatcher, Fatal
from pyalluxio.wire.server.engine import Gate, ServerOptions
from pyalluxio.wire.server.first_bytes import TakeLink
from pyalluxio.wire.server.handlers import Handler, handlers_of
from pyalluxio.wire.server.http2.engine import AsyncioEngine
from pyalluxio.wire.server.read_port import Answer, ReadPort
from pyalluxio.wire.server.sasl_service import STALE_AFTER_S, Authenticator, SaslService, SharedLogins

log = logging.getLogger(__name__)

STALE_CHECK_INTERVAL_S = 3600.0
BUDGET_TICK_S = 1.0

# The `Grace` for a peer with some channel ids.
KeepSilent = Callable[[str, Collection[str]], Awaitable[None]]


class Server:
    """One RPC port, and the links that it offers."""

    def __init__(
        self,
        host: str,
        port: int,
        handlers: Sequence[Handler],
        *,
        authenticator: Authenticator | None = None,
        options: ServerOptions | None = None,
        on_fatal: Fatal = None,
        times: CallTimes | None = None,
        direct_port: int | None = None,
        shared_logins: SharedLogins | None = None,
        access: Access | None = None,
        pass_link: TakeLink | None = None,
        keep_silent: KeepSilent | None = None,
    ) -> None:
        """
        times        counts the calls
        direct_port  for links, 0: the RPC port; None: this process serves none, as without authentication
        shared_logins  those of other processes on the same port
        access       enforces the rules of the RPCs in secure mode; without it, no caller is a superuser
        pass_link    gets the links that arrive here, if another process on the same port serves them
        keep_silent  by default a silent peer is dropped at once
        """
        self._take_link = pass_link
        self._direct_port = direct_port
        self.direct: DirectPort | None = None
        self.reads: ReadPort | None = None
        self.offer: Offer | None = None
        self._keep_silent = keep_silent
        self._host = host
        self._requested_port = port
        self.port = 0
        self.authenticator = authenticator or Authenticator()
        self.registry = ChannelRegistry()
        self._options = options or ServerOptions()
        self.budget = Budget(self._options.pool_bytes, self._options.inbound_message_bytes_max)
        self._shared_logins = shared_logins
        self._gate = Gate(self.authenticator, self.registry, shared_logins)
        self._sasl: SaslService | None = None
        self._access = access or Access()
        self._handlers = self._access.enforced(handlers) if self.authenticator.is_secure else list(handlers)
        self._on_fatal = on_fatal
        self._times = times or CallTimes()
        of_nodes = (handler.method.path for handler in handlers if rule_of(handler.method) is NODE)
        self.shares = CallShares(Turns(self._times.waited), of_nodes) if self._options.is_fair else None
        self._engine: AsyncioEngine | None = None
        self._upkeep = BackgroundTasks()

    async def start(self) -> None:
        """Bind and serve.

        Raises:   ConfigurationError: the address cannot be bound.
        """
        if self.authenticator.is_enabled:
            self._sasl = SaslService(self.authenticator, self.registry, self._shared_logins)
            self._handlers += handlers_of(sasl_service.SERVICE, self._sasl, authenticated=False)
        address = f"{self._host}:{self._requested_port}"
        dispatcher = self._dispatcher = Dispatcher(
            self._handlers,
            times=self._times,
            shares=self.shares,
            on_fatal=self._on_fatal,
            gate=self._gate,
            on_refused=self._access.on_refused,
        )
        if self._direct_port is not None and self._sasl is not None:
            self.direct = DirectPort(dispatcher, self._gate, self._options, self.budget)
            self._take_link = self.direct.adopt
        engine = AsyncioEngine(address, dispatcher, self._options, self.budget, self._grace, self._take_link)
        try:
            self.port = await engine.start()
        except (RuntimeError, OSError) as error:
            raise ConfigurationError(
                f"Cannot listen on {address}: {error}. Is another process using port {self._requested_port}?"
            ) from error
        self._engine = engine
        self._upkeep.start(self._purge_stale_channels(), "sasl-stale-channels")
        self._upkeep.start(self._end_stalled_calls(), "stalled-calls")
        if self.direct is not None:
            await self._offer_links(self.direct)

    def announce(self, offer: Offer) -> None:
        """Offer a direct port to the clients that authenticate from now on; it may be that of another process."""
        self.offer = offer
        if self._sasl is not None:
            self._sasl.offer = offer

    def serve_reads(self, answer: Answer, is_cached: Callable[[int], bool]) -> ReadPort | None:
        """Offer read links with the direct port, if one is announced; return what serves those of this process."""
        if self.offer is not None and self._sasl is not None:
            self.reads = ReadPort(
                answer, is_cached, self.offer.secret, self._dispatcher, self._gate, self._options, self.budget
            )
            self._sasl.offers_reads = True
        return self.reads

    async def _offer_links(self, direct: DirectPort) -> None:
        """Offer links on the RPC port. They get a second port if it is configured."""
        try:
            second = await direct.start(self._host, self._direct_port or 0)
        except (OSError, OverflowError) as error:
            log.warning(
                "Cannot listen on %s:%d (%s). Choose another direct port.", self._host, self._direct_port, error
            )
            second = await direct.start(self._host, 0)
        self.announce(Offer(second or self.port, direct.secret, self.port))

    async def stop(self, grace_s: float = 1.0) -> None:
        """Refuse new calls, give current ones `grace_s`, and disconnect.

        Channels stay authenticated while request streams are open: a writer that ends in time must be able to commit.
        """
        self._upkeep.cancel()
        if self._engine is None:
            return
        engine, self._engine = self._engine, None
        if self._sasl is not None:
            # A client gives up its channel when its next call reaches another process on this port.
            self._sasl.keeps_channels = True
        stopping = asyncio.gather(*(part.stop(grace_s) for part in (engine, self.direct) if part is not None))
        idle = asyncio.ensure_future(self._gate.until_idle())
        try:
            if self.reads is not None:
                await self.reads.stop(grace_s)
            await asyncio.wait((stopping, idle), return_when=asyncio.FIRST_COMPLETED)
        finally:
            idle.cancel()
            if self._sasl is not None:
                self._sasl.close()
            await stopping

    async def _grace(self, caller: Caller) -> None:
        if self._keep_silent is not None:
            callers = {"": caller} if self._sasl is None else self._sasl.callers
            await self._keep_silent(caller.peer(), [key for key, each in callers.items() if each is caller])

    async def _end_stalled_calls(self) -> None:
        while True:
            await asyncio.sleep(BUDGET_TICK_S)
            self.budget.tick()

    async def _purge_stale_channels(self) -> None:
        while True:
            await asyncio.sleep(STALE_CHECK_INTERVAL_S)
            now_s = time.monotonic()
            for channel_id in self._gate.collect_used():
                self.registry.touch(channel_id, now_s)
            for channel_id in self.registry.stale(now_s, STALE_AFTER_S):
                self.registry.forget(channel_id)
