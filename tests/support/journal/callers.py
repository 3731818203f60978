"""Hosts that call the journal's port, and their names."""

from __future__ import annotations

from collections.abc import Sequence

from pyalluxio.wire.auth.callers import KnownAddresses

H1, H2, H3 = "10.0.0.1", "10.0.0.2", "10.0.0.3"


class Names:
    """A name service that can be down, and a clock."""

    def __init__(self, **addresses: str) -> None:
        self.addresses = {name: each.split() for name, each in addresses.items()}
        self.is_down = False
        self.now_s = 0.0
        self.known = KnownAddresses(self.resolve, lambda: self.now_s)

    def resolve(self, host: str) -> list[str]:
        if self.is_down or host not in self.addresses:
            raise OSError("Temporary failure in name resolution")
        return self.addresses[host]


class Caller:
    """gRPC's context, as far as it identifies the caller."""

    def __init__(self, address: str, names: Sequence[str] = ()) -> None:
        self._address = address
        self._names = names

    def peer(self) -> str:
        return f"ipv6:%5B{self._address}%5D:5000" if ":" in self._address else f"ipv4:{self._address}:5000"

    def auth_context(self) -> dict[str, list[bytes]]:
        return {"peer_dns": [name.encode() for name in self._names]}
