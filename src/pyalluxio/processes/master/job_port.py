"""The port on which official programs expect the job service, besides the RPC port, which answers the same.

A master serves without it: if another program has the port, such as an official job master, the master logs that, and
takes the port as soon as it is free.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable, Sequence
from functools import partial

from pyalluxio.errors import ConfigurationError
from pyalluxio.master.restarting_task import restarted
from pyalluxio.processes.local import proc
from pyalluxio.processes.local.starting import Port
from pyalluxio.wire.server.handlers import Handler
from pyalluxio.wire.server.server import Server

log = logging.getLogger(__name__)

RETRY_S = 30.0


class JobPort:
    """Serves handlers on the job port, as soon as it is free."""

    def __init__(
        self, port: Port | None, handlers: Sequence[Handler], server: Callable[[str, int, Sequence[Handler]], Server]
    ) -> None:
        """server   makes a server for a host, a port and handlers, which is not started yet"""
        self._port = port
        self._handlers = handlers
        self._make = server
        self._server: Server | None = None
        self._retries: asyncio.Task[None] | None = None
        self._has_warned = False

    @property
    def is_open(self) -> bool:
        return self._server is not None

    async def start(self) -> None:
        """Open the port, or keep trying in the background."""
        if self._port is not None and not await self._open(self._port):
            self._retries = asyncio.create_task(
                restarted(partial(self._retry, self._port), "job port"), name="job-port"
            )

    async def stop(self, grace_s: float) -> None:
        """Close the port; give current calls `grace_s`."""
        if self._retries is not None:
            self._retries.cancel()
            await asyncio.wait((self._retries,))
        if self._server is not None:
            await self._server.stop(grace_s)
            self._server = None

    async def _retry(self, port: Port) -> None:
        while not self.is_open:
            await asyncio.sleep(RETRY_S)
            await self._open(port)

    async def _open(self, port: Port) -> bool:
        try:
            if not await asyncio.to_thread(proc.is_free, port.host, port.number):
                holder = await asyncio.to_thread(proc.holder_of, port.number)
                raise ConfigurationError(f"port {port.number} is in use by {holder}")
            server = self._make(port.host, port.number, self._handlers)
            await server.start()
        except (ConfigurationError, OSError, OverflowError) as error:
            if not self._has_warned:
                log.warning(
                    "Official programs cannot use this master's job service (`job ls`, `fs distributedCp`): %s. Free "
                    "that port, or set %s to another one, for clients, too. The master serves without it, and tries "
                    "again every %g s.",
                    str(error).removesuffix("."),
                    port.key,
                    RETRY_S,
                )
                self._has_warned = True
            return False
        self._server = server
        log.info("Answering the job service on %s:%d.", port.host, server.port)
        return True
