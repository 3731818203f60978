"""Finds the masters whose journals this standby cannot connect to.

Standbys only talk to the leader. A firewall or a wrong address between two of them would thus stay unnoticed until the
leader fails, and they need each other's votes. The kernel accepts a connection for a busy process, too, so load causes
no false alarm.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Sequence
from typing import Final

from pyalluxio.conf.addresses import split
from pyalluxio.retry import now_s

INTERVAL_S: Final = 5.0
FAILING_INTERVAL_S: Final = 1.0
CONNECT_TIMEOUT_S: Final = 3.0
UNREACHED_AFTER_S: Final = 10.0


class PeerPorts:
    """peers  returns the `host:port` of the other journals while this master is a standby, and else none"""

    def __init__(self, peers: Callable[[], Sequence[str]]) -> None:
        self._peers = peers
        self._failing_since_s: dict[str, float] = {}
        self.unreached: list[str] = []

    async def run(self) -> None:
        while True:
            await asyncio.sleep(FAILING_INTERVAL_S if self._failing_since_s else INTERVAL_S)
            peers, began_s = self._peers(), now_s()
            results = zip(peers, await asyncio.gather(*map(_accepts, peers)), strict=True)
            failing = {peer: self._failing_since_s.get(peer, began_s) for peer, accepts in results if not accepts}
            self._failing_since_s = failing
            self.unreached = [peer for peer, since_s in failing.items() if began_s - since_s >= UNREACHED_AFTER_S]


async def _accepts(address: str) -> bool:
    try:
        async with asyncio.timeout(CONNECT_TIMEOUT_S):
            transport, _ = await asyncio.get_running_loop().create_connection(asyncio.Protocol, *split(address))
    except OSError:
        return False
    transport.close()
    return True
