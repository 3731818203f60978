"""On the job port of a standby: an official leader finds a job service, and clients look for our leader elsewhere."""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

import pytest

from pyalluxio.errors import Unavailable
from pyalluxio.journal.entries import JobState
from pyalluxio.processes.master.master_services import official_handlers
from pyalluxio.processes.master.official_leader import OfficialLeader
from pyalluxio.wire.client.channel import ChannelOptions
from pyalluxio.wire.gen import version_pb2 as pb
from pyalluxio.wire.java.job_configs import NoopPlanConfig
from pyalluxio.wire.methods import method
from pyalluxio.wire.server import version_service
from pyalluxio.wire.server.handlers import handlers_of
from pyalluxio.wire.server.server import Server
from pyalluxio.wire.server.version_service import ServiceVersionService
from tests.support.configuration import conf_of
from tests.support.waiting import until

VERSION = method(version_service.SERVICE, "getServiceVersion")
OPTIONS = ChannelOptions(user="root")


@asynccontextmanager
async def serving(service: object) -> AsyncIterator[str]:
    server = Server("127.0.0.1", 0, handlers_of(version_service.SERVICE, service, authenticated=False))
    await server.start()
    try:
        yield f"127.0.0.1:{server.port}"
    finally:
        await server.stop(0)


def describe(response: pb.GetServiceVersionPResponse) -> None:
    response.clusterId = "c"


async def test_only_an_official_leader_is_served_by_a_standby() -> None:
    services = {"META_MASTER_CLIENT_SERVICE"}
    leaders = [""]
    official = OfficialLeader(conf_of({}), lambda: leaders[-1], OPTIONS, lambda: 1)
    standby = ServiceVersionService({"JOB_MASTER_CLIENT_SERVICE"}, is_leading=lambda: False)
    own = handlers_of(version_service.SERVICE, standby, authenticated=False)
    [handler] = official.served(own, official_handlers(official.jobs, lambda user: None))
    request = pb.GetServiceVersionPRequest(serviceType=pb.JOB_MASTER_CLIENT_SERVICE)
    async with (
        serving(ServiceVersionService(services, describe=describe)) as ours,
        serving(ServiceVersionService(services)) as theirs,
    ):
        for address in ("", ours):
            leaders.append(address)
            assert not await official.leads()
            with pytest.raises(Unavailable):
                await handler.function(request, None)
        leaders.append(theirs)
        assert (await handler.function(request, None)).version == 1
    leaders.append(ours)
    assert not await official.leads(), "it has stopped"
    number = official.jobs.run(NoopPlanConfig())
    await until(lambda: official.jobs.job(number).state is JobState.FAILED)
    assert "does not lead any more" in official.jobs.job(number).problem
    await official.close()
