"""Puts together the checks of a worker in secure mode; see `worker/access`."""

from __future__ import annotations

from pyalluxio.wire.auth.sasl import ChannelRegistry
from pyalluxio.worker.access.descriptors import Descriptors
from pyalluxio.worker.access.guard import Guard
from pyalluxio.worker.access.owned_grants import OwnedGrants
from pyalluxio.worker.access.rights import Rights
from pyalluxio.worker.leases.renewals import Renewals
from pyalluxio.worker.masters.master_link import MasterLink
from pyalluxio.worker.masters.peers import Peers
from pyalluxio.worker.rpc.short_circuit import ShortCircuit


class BlockAccess:
    """`guard` wraps the handlers, and `run` serves local readers; call `close` at the end."""

    def __init__(self, link: MasterLink, renewals: Renewals, peers: Peers, short_circuit: ShortCircuit) -> None:
        self._rights = Rights(OwnedGrants(renewals, link).authorize)
        self._descriptors = Descriptors(short_circuit.open_file)
        self.guard = Guard(self._rights, peers.has, self._descriptors.offer)

    async def run(self, logins: ChannelRegistry) -> None:
        await self._descriptors.serve(logins, self.guard.check_reader)

    async def close(self) -> None:
        self._descriptors.close()
        await self._rights.close()
