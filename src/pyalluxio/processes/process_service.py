"""`ProcessService`: superusers change the log levels of a running process, and fetch its data for troubleshooting.

The leader also asks other masters about its callers here; see `master/rpc/security/host_paths.py`.
"""

from __future__ import annotations

import logging
from collections.abc import AsyncIterator, Awaitable, Callable
from typing import Any

from pyalluxio.conf import Configuration
from pyalluxio.errors import InvalidArgument
from pyalluxio.obs import log as log_settings
from pyalluxio.processes.troubleshooting_data import PARTS, PIECE_BYTES, Wanted, collect
from pyalluxio.wire.gen import process_pb2 as pb
from pyalluxio.wire.server import own_user
from pyalluxio.wire.server.handlers import Call

log = logging.getLogger(__name__)

SERVICE = "pyalluxio.process.ProcessService"
CONNECTIONS_MAX = 64


class ProcessService:
    """`pyalluxio.process.ProcessService`."""

    def __init__(
        self, conf: Configuration, metrics: Callable[[], Awaitable[str]], check_superuser: Callable[[str], None]
    ) -> None:
        """
        metrics          gives the text that Prometheus reads
        check_superuser  raises AccessDenied for most users
        """
        self._conf = conf
        self._metrics = metrics
        self._check_superuser = check_superuser

    async def log_level(self, request: Any, call: Call) -> Any:
        self._check_superuser(call.user)
        if request.level:
            log_settings.set_level(request.logger, request.level)
            log.info(
                "%s set the level of %s to %s.",
                call.user or "A user without a name",
                request.logger or "root",
                request.level,
            )
        return pb.LogLevelResponse(logger=request.logger, level=log_settings.level_of(request.logger))

    def identify_caller(self, request: pb.Connections, call: Call) -> pb.CallerIdentity:
        if len(request.connections) > CONNECTIONS_MAX:
            raise InvalidArgument(f"A caller has at most {CONNECTIONS_MAX} connections from one port.")
        connections = [
            own_user.Connection(each.caller, each.caller_port, each.server, each.server_port)
            for each in request.connections
        ]
        return pb.CallerIdentity(is_own_user=own_user.has_opened(connections))

    async def collect(self, request: Any, call: Call) -> AsyncIterator[Any]:
        self._check_superuser(call.user)
        wanted = Wanted(
            list(request.parts) or PARTS,
            request.since,
            request.until,
            request.includedLogs,
            request.excludedLogs,
            request.additionalLogs,
        )
        async for name, data in collect(self._conf, wanted, self._metrics):
            for begin in range(0, len(data), PIECE_BYTES):
                yield pb.CollectedPiece(name=name, data=data[begin : begin + PIECE_BYTES])
