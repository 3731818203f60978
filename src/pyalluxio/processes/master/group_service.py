"""`GroupService`: the leader limits the number of workers into which a host divides its empty cache.

The host cannot know two things by itself. A firewall or a container's port mapping may pass only the port of its first
worker. And the cluster may have enough workers, or be about to: hosts often start together, and ask before any of their
workers has registered. So the leader also counts what it has granted lately.
"""

from __future__ import annotations

import asyncio
from collections import Counter
from collections.abc import Callable, Iterable
from typing import Final

from pyalluxio.errors import FailedPrecondition, InvalidArgument
from pyalluxio.processes.local.worker_shares import WORKERS_MAX, workers_beside
from pyalluxio.wire.auth.callers import address_of
from pyalluxio.wire.gen.worker_group_pb2 import GroupRequest, GroupSize
from pyalluxio.wire.server.handlers import Call

SERVICE: Final = "pyalluxio.block.GroupService"
CONNECT_TIMEOUT_S: Final = 5.0
# By then the workers of a grant have registered, or their start has failed.
GRANT_MS: Final = 300_000


class GroupService:
    """The handler; only the leader serves it.

    worker_hosts  returns the host of each live worker
    """

    def __init__(self, worker_hosts: Callable[[], Iterable[str]], now_ms: Callable[[], int]) -> None:
        self._worker_hosts = worker_hosts
        self._now_ms = now_ms
        # Host -> (workers, until when). Only groups are recorded, so the limit of the cluster also bounds this.
        self._grants: dict[str, tuple[int, int]] = {}

    async def size_group(self, request: GroupRequest, call: Call) -> GroupSize:
        ports = list(request.ports)
        if not 0 < len(ports) < WORKERS_MAX:
            raise InvalidArgument(f"A group has 1 to {WORKERS_MAX - 1} further ports, not {len(ports)}.")
        # Not the host's name: name servers keep the old address of a replaced pod for a while.
        address = "" if call.caller is None else address_of(call.caller.peer())
        answers = await asyncio.gather(*(_accepts(address, port) for port in ports))
        if closed := [str(port) for port, is_open in zip(ports, answers, strict=True) if not is_open]:
            raise FailedPrecondition(f"the leading master cannot reach {address}, port {', '.join(closed)}")
        return GroupSize(workerCount=self.grant(request.host, 1 + len(ports)))

    def grant(self, host: str, wanted_count: int) -> int:
        """Return how many workers a host may run. They replace those that it had before."""
        now_ms = self._now_ms()
        self._grants = {name: grant for name, grant in self._grants.items() if name != host and grant[1] > now_ms}
        counts = Counter(self._worker_hosts()) | Counter({name: count for name, (count, _) in self._grants.items()})
        count = min(wanted_count, workers_beside(counts.total() - counts[host]))
        if count > 1:
            self._grants[host] = (count, now_ms + GRANT_MS)
        return count


async def _accepts(address: str, port: int) -> bool:
    """Return whether a connection can be opened. Nothing is sent on it."""
    try:
        async with asyncio.timeout(CONNECT_TIMEOUT_S):
            _, writer = await asyncio.open_connection(address, port)
    except (OSError, OverflowError):
        return False
    writer.close()
    return True
