"""`StorageLimitService`: workers wait here for their part of a mount's limits, in one queue with the master itself."""

from __future__ import annotations

from collections.abc import Callable

from pyalluxio.errors import InvalidArgument
from pyalluxio.master.namespace.operations import FileSystemMaster
from pyalluxio.wire.gen.storage_limit_pb2 import AllowanceRequest, AllowanceResponse
from pyalluxio.wire.server.handlers import Call

SERVICE = "pyalluxio.storage.StorageLimitService"


class StorageLimitService:
    """worker_count  returns the number of live workers"""

    def __init__(self, master: FileSystemMaster, worker_count: Callable[[], int]) -> None:
        self._master = master
        self._worker_count = worker_count

    async def take_allowance(self, request: AllowanceRequest, call: Call) -> AllowanceResponse:
        if request.amount <= 0:
            raise InvalidArgument(f"The amount of an allowance is {request.amount}; it must be positive.")
        with self._master.view() as context:
            mount = next((each for each in context.mounts.mounts.values() if each.ufs_uri == request.ufsUri), None)
        if mount is None:
            return AllowanceResponse()
        throttles = self._master.under_storages.throttles(mount.mount_id)
        throttle = throttles.bandwidth if request.isBytes else throttles.requests
        if throttle is None:
            return AllowanceResponse()
        await throttle.take(request.user, request.amount)
        return AllowanceResponse(perSecond=throttle.per_s, workerCount=self._worker_count())
