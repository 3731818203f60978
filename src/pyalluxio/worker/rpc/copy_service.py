"""`CopyService`: copies and moves files for jobs, in a process beside the worker."""

from __future__ import annotations

from collections.abc import AsyncIterator, Callable
from contextlib import aclosing
from typing import Any

from pyalluxio.client.copy_process import CopyProcess
from pyalluxio.errors import ResourceExhausted
from pyalluxio.wire.server.handlers import Call

SERVICE = "pyalluxio.copy.CopyService"
# Masters send two at a time.
REQUESTS_MAX = 16


class CopyService:
    """Carries out the copy requests of the leading master, which acts for the users of its jobs."""

    def __init__(self, process: CopyProcess, check_superuser: Callable[[str], None]) -> None:
        """check_superuser   raises AccessDenied for most users: they could copy as others"""
        self._process = process
        self._check_superuser = check_superuser
        self._request_count = 0

    async def copy(self, request: Any, call: Call) -> AsyncIterator[Any]:
        self._check_superuser(call.user)
        if self._request_count == REQUESTS_MAX:
            raise ResourceExhausted(f"This worker copies {REQUESTS_MAX} batches, which is the limit. Try again later.")
        self._request_count += 1
        try:
            async with aclosing(self._process.copy(request)) as reports:
                async for progress in reports:
                    yield progress
        finally:
            self._request_count -= 1
