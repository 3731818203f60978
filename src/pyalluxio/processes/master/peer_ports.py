"""Finds the servers whose ports this master cannot connect to.

Standbys only talk to the leader. A firewall or a wrong address between two of them would thus stay unnoticed until the
leader fails, and they need each other's votes. Likewise a worker calls the masters, so it registers even if no client
can reach its own port. The kernel accepts a connection for a busy process, too, so load causes no false alarm.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Mapping
from typing import Final

from pyalluxio.concurrency.retry import now_s
from pyalluxio.conf.addresses import split
from pyalluxio.errors import InvalidArgument

INTERVAL_S: Final = 5.0
FAILING_INTERVAL_S: Final = 1.0
CONNECT_TIMEOUT_S: Final = 3.0
UNREACHED_AFTER_S: Final = 10.0
# The connections of one round are spread out, so a round takes longer in a large cluster.
CONNECTS_PER_S_MAX: Final = 50


class PeerPorts:
    """`run` it, and read `unreached` at any time.

    peers  returns the `host:port` to try, each with a number that changes when its server restarts
    """

    def __init__(self, peers: Callable[[], Mapping[str, int]]) -> None:
        self._peers = peers
        self._failing_since_s: dict[tuple[str, int], float] = {}
        # The peers that have failed for UNREACHED_AFTER_S, each with its number and the time of its first failure.
        self.unreached: dict[tuple[str, int], float] = {}

    async def run(self) -> None:
        while True:
            await self.try_all()
            await asyncio.sleep(FAILING_INTERVAL_S if self._failing_since_s else INTERVAL_S)

    async def try_all(self) -> None:
        peers = list(self._peers().items())
        for gone in self._failing_since_s.keys() - peers:
            self._forget(gone)
        async with asyncio.TaskGroup() as tasks:
            for peer in peers:
                tasks.create_task(self._try(peer))
                await asyncio.sleep(1 / CONNECTS_PER_S_MAX)

    async def _try(self, peer: tuple[str, int]) -> None:
        began_s = now_s()
        if await _accepts(peer[0]):
            self._forget(peer)
        elif began_s - (since_s := self._failing_since_s.setdefault(peer, began_s)) >= UNREACHED_AFTER_S:
            self.unreached[peer] = since_s

    def _forget(self, peer: tuple[str, int]) -> None:
        self._failing_since_s.pop(peer, None)
        self.unreached.pop(peer, None)


async def _accepts(address: str) -> bool:
    try:
        async with asyncio.timeout(CONNECT_TIMEOUT_S):
            transport, _ = await asyncio.get_running_loop().create_connection(asyncio.Protocol, *split(address))
    except (OSError, ValueError, InvalidArgument):  # a worker may have registered with any address
        return False
    transport.close()
    return True
