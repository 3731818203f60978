"""Checks whether a master, a worker or a proxy answers on its port."""

from __future__ import annotations

import asyncio
from contextlib import closing

from pyalluxio.errors import AlluxioError, ConfigurationError, DeadlineExceeded, TlsRefused
from pyalluxio.wire.channel import Channel, ChannelOptions
from pyalluxio.wire.gen import version_pb2
from pyalluxio.wire.methods import method
from pyalluxio.wire.tls import Tls, client_context

SERVICE = "alluxio.grpc.version.ServiceVersionClientService"
SERVICE_OF_ROLE = {"master": "META_MASTER_CLIENT_SERVICE", "worker": "BLOCK_WORKER_CLIENT_SERVICE"}


def why_unhealthy(role: str, address: str, timeout_s: float, tls: Tls | None = None) -> str | None:
    """Return None when the process at `address` ("host:port") answers; else the reason. A standby master is healthy."""
    if role == "proxy":
        return _why_proxy_unhealthy(address, timeout_s, tls)
    try:
        asyncio.run(_ask(SERVICE_OF_ROLE[role], address, timeout_s, tls))
    except DeadlineExceeded:
        return f"no answer from {address} within {timeout_s:g} s"
    except (TlsRefused, ConfigurationError) as error:
        return str(error)
    except AlluxioError as error:
        return f"{address} answers: {error}"
    return None


def _why_proxy_unhealthy(address: str, timeout_s: float, tls: Tls | None) -> str | None:
    """A proxy that answers is healthy, also while it waits for a leader."""
    import http.client

    host, _, port = address.rpartition(":")
    try:
        if tls is None:
            connection = http.client.HTTPConnection(host, int(port), timeout=timeout_s)
        else:
            context = client_context(tls)
            context.check_hostname = False  # it is asked by its address, and nothing is sent to it
            connection = http.client.HTTPSConnection(host, int(port), timeout=timeout_s, context=context)
        with closing(connection):
            connection.request("GET", "/health/live")
            status = connection.getresponse().status
    except (OSError, http.client.HTTPException, ConfigurationError) as error:
        return f"no answer from {address}: {error}"
    return None if status == 200 else f"{address} answers with the status {status}"


async def _ask(service: str, address: str, timeout_s: float, tls: Tls | None) -> None:
    channel = Channel(address, ChannelOptions(tls=tls))
    try:
        rpc = method(SERVICE, "getServiceVersion")
        request = version_pb2.GetServiceVersionPRequest(serviceType=service, allowedOnStandbyMasters=True)
        await channel.unary(rpc, request, timeout_s, authenticated=False)
    finally:
        await channel.close()
