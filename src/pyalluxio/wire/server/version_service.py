"""`ServiceVersionClientService`: the services of a port, and whether it is the leading master's.

Our clients set the option `tellsOfCluster`: then a standby returns the leader, which may not be in their list.
"""

from __future__ import annotations

from collections.abc import Callable, Collection
from typing import Any

from pyalluxio.errors import ServiceNotFound, Unavailable
from pyalluxio.wire.gen import version_pb2
from pyalluxio.wire.server.handlers import Call

SERVICE = "alluxio.grpc.version.ServiceVersionClientService"

# Source: protocol of 2.9.6; the versions are constants of the services, not of the program.
VERSIONS: dict[str, int] = {
    "FILE_SYSTEM_MASTER_CLIENT_SERVICE": 2,
    "FILE_SYSTEM_MASTER_WORKER_SERVICE": 2,
    "FILE_SYSTEM_MASTER_JOB_SERVICE": 2,
    "BLOCK_MASTER_CLIENT_SERVICE": 2,
    "BLOCK_MASTER_WORKER_SERVICE": 2,
    "META_MASTER_CONFIG_SERVICE": 2,
    "META_MASTER_CLIENT_SERVICE": 2,
    "METRICS_MASTER_CLIENT_SERVICE": 2,
    "META_MASTER_MASTER_SERVICE": 1,
    "META_MASTER_PROXY_SERVICE": 1,
    "JOB_MASTER_CLIENT_SERVICE": 1,
    "JOB_MASTER_WORKER_SERVICE": 1,
    "JOB_MASTER_MASTER_SERVICE": 1,
    "JOURNAL_MASTER_CLIENT_SERVICE": 1,
    "TABLE_MASTER_CLIENT_SERVICE": 1,
    "RAFT_JOURNAL_SERVICE": 1,
    "BLOCK_WORKER_CLIENT_SERVICE": 1,
}
UNVERSIONED = -1


def is_for_all(request: version_pb2.GetServiceVersionPRequest) -> bool:
    """Return whether a standby answers as well: the request says so, or is for a service between masters."""
    return request.allowedOnStandbyMasters or request.serviceType == version_pb2.RAFT_JOURNAL_SERVICE


class ServiceVersionService:
    """Returns service versions."""

    def __init__(
        self,
        served: Collection[str],
        is_leading: Callable[[], bool] = lambda: True,
        describe: Callable[[version_pb2.GetServiceVersionPResponse], None] = lambda response: None,
    ) -> None:
        """served      names of service types
        is_leading  whether this port serves clients now
        describe    adds the known facts about the cluster to a response, and the leader if it is another master
        """
        self._served = frozenset(served)
        self._is_leading = is_leading
        self._describe = describe

    def get_service_version(self, request: Any, call: Call) -> Any:
        if not (self._is_leading() or is_for_all(request)):
            if request.tellsOfCluster:
                response = version_pb2.GetServiceVersionPResponse()
                self._describe(response)
                if response.leader:
                    return response
            raise Unavailable("GetServiceVersion is not supported on a standby master; ask the leading master.")
        name = version_pb2.ServiceType.Name(request.serviceType)
        if name == "UNKNOWN_SERVICE" or name == "META_MASTER_BACKUP_MESSAGING_SERVICE":
            return version_pb2.GetServiceVersionPResponse(version=UNVERSIONED)
        if name not in self._served:
            raise ServiceNotFound(f"Service {name} is not found.")
        response = version_pb2.GetServiceVersionPResponse(version=VERSIONS[name])
        if request.tellsOfCluster:
            self._describe(response)
        return response
