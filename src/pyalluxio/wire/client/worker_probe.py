"""Tells a worker that is only busy from one that hangs, or whose host is gone."""

from __future__ import annotations

from pyalluxio.errors import AlluxioError, Status
from pyalluxio.wire.client.channel import Channel
from pyalluxio.wire.methods import method

_VERSIONS = "alluxio.grpc.version.ServiceVersionClientService"


async def probe(channel: Channel, timeout_s: float) -> None:
    """Ask a worker for the version of its service, which needs no login. Raises the error of that call."""
    from pyalluxio.wire.gen import version_pb2  # late: most clients never probe

    request = version_pb2.GetServiceVersionPRequest(serviceType="BLOCK_WORKER_CLIENT_SERVICE")
    await channel.unary(method(_VERSIONS, "getServiceVersion"), request, timeout_s, authenticated=False)


async def answers_probe(channel: Channel, timeout_s: float) -> bool:
    """Return whether a worker answers in time; a refusal is an answer, too."""
    try:
        await probe(channel, timeout_s)
    except AlluxioError as error:
        return error.status not in (Status.UNAVAILABLE, Status.DEADLINE_EXCEEDED)
    return True
