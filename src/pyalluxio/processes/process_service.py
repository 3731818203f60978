"""`ProcessService`: superusers change the log levels of a running process, and fetch its data for troubleshooting."""

from __future__ import annotations

import logging
from collections.abc import AsyncIterator, Awaitable, Callable
from typing import Any

from pyalluxio.conf import Configuration
from pyalluxio.obs import log as log_settings
from pyalluxio.processes.troubleshooting_data import PARTS, PIECE_BYTES, Wanted, collect
from pyalluxio.wire.gen import process_pb2 as pb
from pyalluxio.wire.server.handlers import Call

log = logging.getLogger(__name__)

SERVICE = "pyalluxio.process.ProcessService"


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
