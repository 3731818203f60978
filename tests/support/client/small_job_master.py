"""A job master whose answers the test decides."""

from __future__ import annotations

import contextlib
from collections.abc import AsyncIterator
from dataclasses import dataclass, field
from typing import Any

from pyalluxio.client.masters.leader import META_MASTER, LeaderFinder, version_probe
from pyalluxio.client.masters.master_client import JOBS, MasterClient
from pyalluxio.errors import Internal, NotLeader
from pyalluxio.wire.client.channel import ChannelOptions
from pyalluxio.wire.gen import job_master_pb2 as pb
from pyalluxio.wire.gen.own_jobs_pb2 import FailedFile, JobFacts
from pyalluxio.wire.server import version_service
from pyalluxio.wire.server.handlers import handlers_of
from pyalluxio.wire.server.server import Server
from tests.support.client.small_cluster import QUICK

NUMBER = 17


@dataclass
class SmallJobMaster:
    """One master with one job; `steps` are its states, each reported once, and shared by all masters."""

    steps: list[int]
    is_leading: bool = True
    is_official: bool = False
    leads_for: int | None = None  # so many calls
    successor: SmallJobMaster | None = None
    submitted: list[Any] = field(default_factory=list)
    port: int = 0

    def _enter(self) -> None:
        if self.leads_for == 0 and self.successor is not None:
            self.is_leading, self.successor.is_leading = False, True
        if not self.is_leading:
            raise NotLeader("This master is a standby.")
        if self.leads_for:
            self.leads_for -= 1

    async def submit(self, request: Any, call: Any) -> Any:
        self._enter()
        if self.is_official and not request.cmdConfig:
            raise Internal("EOFException")
        self.submitted.append(request)
        return pb.SubmitResponse(jobControlId=NUMBER)

    async def get_all_master_status(self, request: Any, call: Any) -> Any:
        self._enter()
        return pb.GetAllMasterStatusPResponse()

    async def get_cmd_status(self, request: Any, call: Any) -> Any:
        self._enter()
        state = self.steps.pop(0)
        return pb.GetCmdStatusResponse(cmdStatus=state, facts=JobFacts(fileCount=9 - len(self.steps), totalFileCount=9))

    async def get_cmd_status_detailed(self, request: Any, call: Any) -> Any:
        self._enter()
        job = pb.JobStatusBlock(jobId=NUMBER, jobStatus=pb.FAILED, filePath="/a%2Cb", filePathFailed="/c")
        facts = JobFacts(kind="copy", fileCount=1, failedFileCount=1, done=["/a,b"])
        facts.failures.append(FailedFile(path="/c", reason="It is gone."))
        return pb.GetCmdStatusDetailedResponse(
            cmdStatusBlock=pb.CmdStatusBlock(jobControlId=NUMBER, jobStatusBlock=[job], facts=facts)
        )


@contextlib.asynccontextmanager
async def client_of(*masters: SmallJobMaster | None, service: str = META_MASTER) -> AsyncIterator[MasterClient]:
    """Serve masters, and connect to them; None is one without a job service."""
    async with contextlib.AsyncExitStack() as stack:
        addresses = []
        for master in masters:
            leads = (lambda master=master: master.is_leading) if master is not None else (lambda: True)
            versions = version_service.ServiceVersionService({service}, leads)
            handlers = [*handlers_of(version_service.SERVICE, versions, authenticated=False)]
            if master is not None:
                handlers += handlers_of(JOBS, master)
            server = Server("127.0.0.1", 0, handlers)
            await server.start()
            stack.push_async_callback(server.stop, 0.1)
            addresses.append(f"127.0.0.1:{server.port}")
        options = ChannelOptions(user="tester")
        client = MasterClient(LeaderFinder(addresses, version_probe(options, 5.0, service)), options, QUICK)
        stack.push_async_callback(client.close)
        yield client
