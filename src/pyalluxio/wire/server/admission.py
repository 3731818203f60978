"""Decides whom the ports of a process serve, before a request is read.

Without secure mode a caller may state any user, so whoever gets in is the superuser. Two rules limit who does:

Rule 1: with `own_user.PROPERTY`, only the process's own Unix user on this host. `processes/local_guards.py` sets that
        for a local cluster.
Rule 2: otherwise callers in private networks, in the subnets of this host, and in the networks of ALLOWED. Secure mode
        verifies each user instead, and admits any address.

A `Listener` asks once for each connection. On the journal's port, grpcio shows only the name of each caller.
"""

from __future__ import annotations

import logging
import socket
import time
from ipaddress import IPv4Network, IPv6Network, ip_address, ip_network
from typing import TYPE_CHECKING, Final

from pyalluxio.errors import ConfigurationError
from pyalluxio.wire.auth.callers import ALL_HOSTS, address_of, plain
from pyalluxio.wire.auth.tls import SECURE
from pyalluxio.wire.server import own_user, subnets

if TYPE_CHECKING:
    from pyalluxio.conf import Configuration

log = logging.getLogger(__name__)

Network = IPv4Network | IPv6Network

ALLOWED: Final = "alluxio.security.allowed.networks"
# Those that the internet does not route. Tailscale and some Kubernetes services use 100.64.0.0/10 (RFC 6598).
_PRIVATE = "127.0.0.0/8 10.0.0.0/8 172.16.0.0/12 192.168.0.0/16 100.64.0.0/10 169.254.0.0/16 ::1 fc00::/7 fe80::/10"
PRIVATE: Final = tuple(map(ip_network, _PRIVATE.split()))
# An interface may get its address after the process has started.
SUBNETS_KEPT_S: Final = 1.0
WARNING_INTERVAL_S: Final = 60.0
_ONLY_OWN_USER: Final = (
    "This server serves only its own Unix user on its own host, as in every cluster whose masters are on loopback. Run "
    f"as that user, turn on secure mode, or admit all users with {own_user.PROPERTY}=false on the servers."
)


class Admission:
    """Whom the ports of one process serve; every caller until it is configured. Thread-safe."""

    def __init__(self) -> None:
        self.is_restricted = False
        self._networks: tuple[Network, ...] | None = None  # None: all
        self._subnets: list[Network] = []
        self._subnets_due_s = 0.0
        self._warn_at_s = 0.0

    def configure(self, conf: Configuration) -> None:
        """Apply the properties. Raises ConfigurationError."""
        self.is_restricted = conf.boolean(own_user.PROPERTY)
        listed = conf.items(ALLOWED)
        allowed = [_network(text) for text in listed if text != ALL_HOSTS]
        self._networks = None if ALL_HOSTS in listed or conf.boolean(SECURE) else (*PRIVATE, *allowed)

    def refusal(self, connection: socket.socket, address: str) -> str:
        """Return why a connection from `address` is refused; "" if it may be served."""
        if self.is_restricted:
            return "" if own_user.is_at_other_end(connection) else _ONLY_OWN_USER
        return self._refusal_of_address(address)

    def refusal_of_peer(self, peer: str) -> str:
        """Like `refusal`, for gRPC's name of a caller. By rule 1 it may take some milliseconds."""
        if self.is_restricted:
            return "" if own_user.is_caller(peer) else _ONLY_OWN_USER
        return self._refusal_of_address(address_of(peer))

    def _refusal_of_address(self, address: str) -> str:
        if self._networks is None:
            return ""
        if not address:
            return "The caller has disconnected."
        number = ip_address(plain(address))
        if any(number in each for each in self._networks) or any(number in each for each in self._own_subnets()):
            return ""
        text = (
            f"{number} is refused: without secure mode, this server serves only private networks and its own subnets. "
            f"Turn on secure mode, or add that network to {ALLOWED} on the servers."
        )
        if time.monotonic() >= self._warn_at_s:
            self._warn_at_s = time.monotonic() + WARNING_INTERVAL_S
            log.warning("%s", text)
        return text

    def _own_subnets(self) -> list[Network]:
        if time.monotonic() >= self._subnets_due_s:
            self._subnets = [interface.network for interface in subnets.interfaces()]
            self._subnets_due_s = time.monotonic() + SUBNETS_KEPT_S
        return self._subnets


OF_THIS_PROCESS: Final = Admission()


def _network(text: str) -> Network:
    try:
        return ip_network(text, strict=False)
    except ValueError:
        raise ConfigurationError(
            f"{ALLOWED} has {text!r}: list addresses and networks such as 203.0.113.0/24, or * for all."
        ) from None
