"""Identifies callers by the network: by their address and their certificate.

Addresses are recognized by the names that resolve to them.

Rule 1: a failing name service never separates a running cluster. An address stays known until its name has resolved to
        another one for KEPT_S, and as long as the name service does not answer.
Rule 2: before an unknown caller is refused, the names are resolved again: a host may have moved.
Rule 3: each name is resolved on its own thread, and a caller only waits for that for a limited time.
"""

from __future__ import annotations

import ipaddress
import logging
import re
import socket
import ssl
import threading
import time
from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Any, Final, Protocol
from urllib.parse import unquote

from pyalluxio.wire.auth.tls import covers

log = logging.getLogger(__name__)

ALL_HOSTS: Final = "*"
# In secure mode, only a certificate with this organizational unit belongs to a master or a worker.
NODE_UNIT: Final = "alluxio-node"
# Or one with this among its host names, for tools that cannot set a unit, such as Helm. No real host has that name.
NODE_NAME: Final = "alluxio-node.invalid"
# A node with this among its host names is only a worker: it can neither administer the cluster nor enter its quorum.
WORKER_NAME: Final = "alluxio-worker.invalid"
KEPT_S: Final = 600.0
# A name may have moved, although its old address is still used by callers.
FRESH_S: Final = 60.0
LOOK_UP_PAUSE_S: Final = 1.0
LOOK_UP_WAIT_S: Final = 0.5

# A subject is written as in RFC 2253: a backslash protects the next character, and a comma or a plus ends a part.
_SUBJECT_PART: Final = re.compile(r"(?:\\.|[^,+\\])+", re.DOTALL)
_SPECIAL: Final = re.compile(r"[,+\\]")

Resolve = Callable[[str], Iterable[str]]


class Caller(Protocol):
    """The data about a caller that all ports have; gRPC's context is one."""

    def peer(self) -> str: ...
    def auth_context(self) -> Any: ...


def resolve(host: str) -> set[str]:
    """Return the addresses of a host. OSError: none is known, or the name service does not answer."""
    return {str(found[4][0]) for found in socket.getaddrinfo(host, None, type=socket.SOCK_STREAM)}


class KnownAddresses:
    """The current and recent addresses of names; thread-safe."""

    def __init__(self, resolve: Resolve = resolve, clock: Callable[[], float] = time.monotonic) -> None:
        self._resolve = resolve
        self._clock = clock
        self._changed = threading.Condition()
        # For each name its addresses, and when the name service last returned them.
        self._seen: dict[str, dict[str, float]] = {}
        self._asked_s: dict[str, float] = {}
        self._being_resolved: set[str] = set()

    def has(self, address: str, hosts: frozenset[str]) -> bool:
        """Return whether one of `hosts` is at `address`; an unknown caller waits briefly for the name service."""
        if self._has(address, hosts):
            self.look_up(hosts, FRESH_S)
            return True
        self.look_up(hosts)
        with self._changed:
            self._changed.wait_for(
                lambda: self._has(address, hosts) or not self._being_resolved & hosts, timeout=LOOK_UP_WAIT_S
            )
            return self._has(address, hosts)

    def _has(self, address: str, hosts: frozenset[str]) -> bool:
        return any(address == host or address in self._seen.get(host, ()) for host in hosts)

    def look_up(self, hosts: frozenset[str], older_than_s: float = LOOK_UP_PAUSE_S) -> None:
        """Resolve names that were not resolved recently, each on its own thread, as one may be slow."""
        with self._changed:
            now_s = self._clock()
            due = [
                host
                for host in hosts - self._being_resolved
                if now_s - self._asked_s.get(host, float("-inf")) >= older_than_s and _network(host) is None
            ]
            self._asked_s |= dict.fromkeys(due, now_s)
            self._being_resolved.update(due)
        for host in due:
            threading.Thread(target=self._ask, args=(host,), name=f"journal-name-{host}", daemon=True).start()

    def _ask(self, host: str) -> None:
        found: set[str] = set()
        try:
            found = {plain(address) for address in self._resolve(host)}
        except (OSError, UnicodeError) as error:
            log.debug("Cannot resolve %s now: %s", host, error)
        finally:
            with self._changed:
                if found:
                    now_s = self._clock()
                    kept = {address: at for address, at in self._seen.get(host, {}).items() if now_s - at < KEPT_S}
                    self._seen[host] = kept | dict.fromkeys(found, now_s)
                self._being_resolved.discard(host)
                self._changed.notify_all()


class Hosts:
    """Hosts as a property lists them: names, addresses, networks such as 10.0.0.0/8, or "*" for all; thread-safe."""

    def __init__(self, listed: Sequence[str], known: KnownAddresses | None = None) -> None:
        self.are_all = ALL_HOSTS in listed
        self.known = known or KnownAddresses()
        self._networks = [network for each in listed if (network := _network(each)) is not None]
        self.names = frozenset(each.lower() for each in listed if _network(each) is None)

    def have_address(self, address: str, more: frozenset[str] = frozenset()) -> bool:
        """Return whether one of these hosts, or of `more`, is at `address`; may wait for LOOK_UP_WAIT_S."""
        if self.are_all or any(_lies_in(address, network) for network in self._networks):
            return True
        return self.known.has(address, self.names | more)

    def have_certificate(self, names: Sequence[str], more: frozenset[str] = frozenset()) -> bool:
        """Return whether a certificate with these names is one of these hosts, or of `more`."""
        return (
            self.are_all
            or any(covers(names, host) for host in self.names | more)
            or any(_lies_in(name, network) for name in names for network in self._networks)
        )


def names_of(caller: Caller) -> list[str]:
    """Return the names and addresses in the caller's certificate; a user's has none."""
    shown = caller.auth_context()
    return [name.decode(errors="replace") for key in ("peer_dns", "peer_ip") for name in shown.get(key, ())]


def common_name_of(caller: Caller) -> str:
    """Return the common name in the caller's certificate; "" without a certificate, or unless it has exactly one."""
    names = caller.auth_context().get("x509_common_name", ())
    return names[0].decode(errors="replace") if len(names) == 1 else ""


def is_node(caller: Caller) -> bool:
    """Return whether the caller's certificate is valid for a host, and marked as that of a master or a worker."""
    subject = b"".join(caller.auth_context().get("x509_subject", ())).decode(errors="replace")
    names = names_of(caller)
    return NODE_NAME in names or (bool(names) and f"OU={NODE_UNIT}" in _SUBJECT_PART.findall(subject))


def certificate_of(caller: Caller) -> tuple[str, int]:
    """Return the serial number of the caller's certificate, and its expiry in ms since 1970. It must have one."""
    shown = caller.auth_context()
    if "x509_pem_cert" in shown:  # from grpcio
        from cryptography import x509

        certificate = x509.load_pem_x509_certificate(shown["x509_pem_cert"][0])
        return f"{abs(certificate.serial_number):X}", int(certificate.not_valid_after_utc.timestamp()) * 1000
    serial, not_after = (shown[key][0].decode() for key in ("serial_number", "not_after"))
    return f"{abs(int(serial, 16)):X}", int(ssl.cert_time_to_seconds(not_after)) * 1000


def auth_context_of(certificate: Mapping[str, Any] | None) -> dict[str, list[bytes]]:
    """Return the subject and the hosts of a certificate from the ssl module, as gRPC's `auth_context()` does."""
    subject = [attribute for part in (certificate or {}).get("subject", ()) for attribute in part]
    units = [_SPECIAL.sub(r"\\\g<0>", value) for kind, value in subject if kind == "organizationalUnitName"]
    names = (certificate or {}).get("subjectAltName", ())
    own = {"serial_number": "serialNumber", "not_after": "notAfter"}  # gRPC has the whole certificate instead
    return {
        **{key: [certificate[name].encode()] for key, name in own.items() if certificate and name in certificate},
        "x509_common_name": [value.encode() for kind, value in subject if kind == "commonName"],
        "x509_subject": [",".join(f"OU={unit}" for unit in units).encode()],  # its other parts are not needed
        "peer_dns": [name.encode() for kind, name in names if kind == "DNS"],
        # The ssl module writes IPv6 addresses in full and in upper case.
        "peer_ip": [plain(name).encode() for kind, name in names if kind == "IP Address"],
    }


def address_of(peer: str) -> str:
    """Return the address in gRPC's name for a caller, "ipv4:10.0.0.1:5000" or "ipv6:%5B::1%5D:5000"; "" for another."""
    kind, _, rest = peer.partition(":")
    return plain(unquote(rest).rpartition(":")[0]) if kind in ("ipv4", "ipv6") else ""


def plain(address: str) -> str:
    """Return an address in the form used for comparisons: without brackets and zone, mapped IPv4 as IPv4."""
    address = address.strip("[]").partition("%")[0]
    try:
        found = ipaddress.ip_address(address)
    except ValueError:
        return address
    mapped = getattr(found, "ipv4_mapped", None)
    return str(mapped or found)


def _network(text: str) -> ipaddress.IPv4Network | ipaddress.IPv6Network | None:
    try:
        return ipaddress.ip_network(text, strict=False)
    except ValueError:
        return None


def _lies_in(address: str, network: ipaddress.IPv4Network | ipaddress.IPv6Network) -> bool:
    try:
        return ipaddress.ip_address(address) in network
    except ValueError:
        return False
