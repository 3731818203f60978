"""`StorageCheckService`: other workers and superusers have this worker probe a storage."""

from __future__ import annotations

from collections.abc import Callable

from pyalluxio.wire.auth.users import limited
from pyalluxio.wire.gen.problems_pb2 import CheckStorageRequest, CheckStorageResponse
from pyalluxio.wire.server.handlers import Call
from pyalluxio.worker.ufs.storage_checks import StorageChecks


class StorageCheckService:
    """check_superuser  raises AccessDenied unless a user is one. A fault names the storage, so others do not get it."""

    def __init__(self, checks: StorageChecks, check_superuser: Callable[[str], None]) -> None:
        self._checks = checks
        self._check_superuser = check_superuser

    async def check_storage(self, request: CheckStorageRequest, call: Call) -> CheckStorageResponse:
        if call.identity.method and not call.identity.is_node:
            if call.identity.paths:
                raise limited(call.identity.user)
            self._check_superuser(call.user)
        return CheckStorageResponse(fault=await self._checks.check(request.mountId) or None)
