"""Checks whether this host can resolve the configured names of the other hosts."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor

from pyalluxio.conf.addresses import is_ip_address
from pyalluxio.conf.host import resolve

LOOK_UPS_MAX = 32

Resolve = Callable[[str], frozenset[str]]


def look_up(names: Iterable[str], resolve: Resolve = resolve) -> dict[str, frozenset[str]]:
    """Return the addresses of each host, all asked at once; an address is its own."""
    wanted = sorted(set(names))
    with ThreadPoolExecutor(LOOK_UPS_MAX) as pool:
        found = pool.map(lambda name: frozenset({name}) if is_ip_address(name) else resolve(name), wanted)
        return dict(zip(wanted, found, strict=True))


def findings(known: Mapping[str, frozenset[str]], others: Iterable[str]) -> Iterator[str]:
    """Yield the problems with the names of hosts, a sentence each.

    known   what `look_up` found
    others  those that are not this host
    """
    others = set(others)
    for name, addresses in known.items():
        if not addresses:
            yield f"Unknown host {name}: add it to DNS, or to /etc/hosts on this host."
        elif name in others and not is_ip_address(name) and all(map(_is_loopback, addresses)):
            here = ", ".join(sorted(addresses))
            yield (
                f"{name} is another host, but resolves to this one ({here}): use a name that resolves the same way "
                "everywhere, or correct /etc/hosts."
            )


def _is_loopback(address: str) -> bool:
    return address.startswith("127.") or address == "::1"
