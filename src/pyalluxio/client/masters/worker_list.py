"""A copy of the leader's list of live workers, of which only the changes travel. Its used bytes may be of any age."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from typing import Any

from pyalluxio.client.file_info import WorkerInfo, worker_info


class WorkerList:
    """ask  calls GetWorkerInfoList. Official masters always send the whole list."""

    def __init__(self, ask: Callable[[Any], Awaitable[Any]]) -> None:
        self._ask = ask
        self._known: tuple[int, list[WorkerInfo]] = (0, [])

    async def current(self) -> list[WorkerInfo]:
        """Ask the leader. The result is the same object as before if nothing has changed, and must not be modified."""
        from pyalluxio.wire.gen.block_master_pb2 import GetWorkerInfoListPOptions

        version, workers = self._known  # a reply refers to these, whatever other calls bring meanwhile
        reply = await self._ask(GetWorkerInfoListPOptions(knownVersion=version))
        if not reply.hasOnlyChanges:
            workers = [worker_info(message) for message in reply.workerInfos]
        elif reply.workerInfos or reply.leftIds:
            left = set(reply.leftIds)
            by_id = {each.worker_id: each for each in workers if each.worker_id not in left}
            workers = list((by_id | {message.id: worker_info(message) for message in reply.workerInfos}).values())
        self._known = reply.version, workers
        return workers
