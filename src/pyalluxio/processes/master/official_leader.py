"""The job service for an official master that leads a quorum of both programs, while this master stands by."""

from __future__ import annotations

import inspect
import time
from collections.abc import Callable, Sequence
from dataclasses import replace
from typing import TYPE_CHECKING, Any

from pyalluxio.conf import Configuration
from pyalluxio.errors import AlluxioError, FailedPrecondition
from pyalluxio.master.jobs.official_jobs import OfficialJobs
from pyalluxio.wire.client.channel import Channel, ChannelOptions
from pyalluxio.wire.gen import version_pb2 as pb
from pyalluxio.wire.java.job_configs import JobConfig
from pyalluxio.wire.methods import method
from pyalluxio.wire.server import version_service
from pyalluxio.wire.server.handlers import Call, Handler

if TYPE_CHECKING:
    from pyalluxio.client.file_system import AsyncFileSystem

ANSWER_TIMEOUT_S = 2.0
REMEMBERED_S = 60.0


class OfficialLeader:
    """Detects whether an official master leads, and carries out its jobs."""

    def __init__(
        self, conf: Configuration, leader: Callable[[], str], options: ChannelOptions, now_ms: Callable[[], int]
    ) -> None:
        """leader   the RPC address of the other master that leads; "" if there is none"""
        self._conf = conf
        self._leader = leader
        self._options = options
        self.jobs = OfficialJobs(self._carry_out, now_ms)
        self._files: AsyncFileSystem | None = None
        self._asked = ""
        self._is_official = False
        self._asked_s = 0.0

    async def leads(self) -> bool:
        """Return whether the leader is an official master; it says nothing about its cluster."""
        leader = self._leader()
        if not leader:
            return False
        # A host may get the other program; its address stays the same.
        if leader != self._asked or time.monotonic() - self._asked_s > REMEMBERED_S:
            request = pb.GetServiceVersionPRequest(serviceType=pb.META_MASTER_CLIENT_SERVICE, tellsOfCluster=True)
            async with Channel(leader, self._options) as channel:
                try:
                    asked = method(version_service.SERVICE, "getServiceVersion")
                    answer = await channel.unary(asked, request, ANSWER_TIMEOUT_S)
                except AlluxioError:
                    return False  # it does not lead now
            self._asked, self._is_official, self._asked_s = leader, not answer.clusterId, time.monotonic()
        return self._is_official

    def served(self, handlers: Sequence[Handler], for_official: Sequence[Handler]) -> list[Handler]:
        """Return `handlers` that answer as their namesakes in `for_official` while an official master leads."""
        by_path = {handler.method.path: handler for handler in for_official}

        def one(own: Handler, other: Handler) -> Handler:
            async def answer(request: Any, call: Call) -> Any:
                chosen = other if await self.leads() else own
                response = chosen.function(request, call)
                return await response if inspect.isawaitable(response) else response

            return replace(own, function=answer)

        return [one(each, by_path[each.method.path]) if each.method.path in by_path else each for each in handlers]

    async def close(self) -> None:
        """End all jobs and connections."""
        await self.jobs.close()
        if self._files is not None:
            await self._files.close()

    async def _carry_out(self, config: JobConfig, ordered_ms: int) -> None:
        # Jobs may wait for long, and another leader looks after the same files.
        if not await self.leads():
            raise FailedPrecondition("The official master that sent this job does not lead any more.")
        # Imported here: most masters never need a client of the whole file system.
        from pyalluxio.client.admin.official_job_work import carry_out
        from pyalluxio.client.file_system import AsyncFileSystem

        if self._files is None:
            files = await AsyncFileSystem.connect(configuration=self._conf, may_fall_back=False)
            if self._files is None:
                self._files = files
            else:  # another job was faster
                await files.close()
        await carry_out(self._files, config, ordered_ms)
