"""The RPC address of each member of the quorum, which the journal only knows by the address of its journal."""

from __future__ import annotations

from collections.abc import Mapping

from pyalluxio.conf import Configuration
from pyalluxio.conf.addresses import journal_addresses, master_rpc_addresses, split


def rpc_addresses(conf: Configuration) -> dict[str, str]:
    """Return the RPC address of each member of the quorum, by the id that the journal has for it.

    The two lists may differ in order, or name several masters of one host; then the order decides.
    """
    journals, rpcs = journal_addresses(conf), master_rpc_addresses(conf)
    found = {}
    for position, journal in enumerate(journals):
        host, port = split(journal)
        on_host = [address for address in rpcs if split(address)[0] == host]
        if len(on_host) == 1:
            address = on_host[0]
        elif len(rpcs) == len(journals):
            address = rpcs[position]
        else:
            address = f"{host}:{conf.integer('alluxio.master.rpc.port')}"
        found[f"{host}_{port}"] = address
    return found


def rpc_address_of(conf: Configuration, known: Mapping[str, str], peer: str) -> str:
    """Return the RPC address of the member with this id; an unlisted member has the default port."""
    return known.get(peer) or f"{peer.rpartition('_')[0]}:{conf.integer('alluxio.master.rpc.port')}"
