"""Virtual hosts: requests that have their bucket in the host's name, as in `http://data.s3.example.org/key`; pure.

Nothing else in a request shows its style, so the domains are configured, and every other name is path style. The style
never depends on which buckets exist: a request for a missing bucket would then reach the objects of another one.
"""

from __future__ import annotations

import ipaddress
import re
from collections.abc import Collection, Iterable

from pyalluxio.errors import ConfigurationError

DOMAINS = "alluxio.proxy.s3.virtual.host.domains"
CHECK = "alluxio.proxy.web.host.check.enabled"
_DOMAIN = re.compile(r"([a-z0-9_-]+\.)*(?!\d+$)[a-z0-9_-]+")


def domains_of(listed: Iterable[str]) -> frozenset[str]:
    """Return the domains of the property, which may be written as `*.example.org`. Raises ConfigurationError."""
    domains = {text: text.lower().removeprefix("*").strip(".") for text in listed}
    for text, domain in domains.items():
        if not _DOMAIN.fullmatch(domain):
            raise ConfigurationError(
                f"{DOMAINS} has {text!r}: list host names without scheme or port, such as s3.example.org."
            )
    return frozenset(domains.values())


def name_of(host: str) -> str:
    """Return the name or address in a Host header."""
    host = host.lower()
    return host[1:].partition("]")[0] if host.startswith("[") else host.partition(":")[0].removesuffix(".")


def is_address(name: str) -> bool:
    """Return whether a host's name is an IP address. Any other name may be a web site's that leads to this host."""
    try:
        return name == "127.0.0.1" or ipaddress.ip_address(name) is not None
    except ValueError:
        return False


def possible_bucket(host: str) -> str:
    """Return the bucket that a Host header would name if the rest of it were a listed domain; else empty."""
    first, _, domain = name_of(host).partition(".")
    return first if _DOMAIN.fullmatch(domain) and _DOMAIN.fullmatch(first) else ""


def bucket_of(name: str, domains: Collection[str]) -> str:
    """Return the part of a host's name before the longest of these domains; empty for path style."""
    domain = max((each for each in domains if name == each or name.endswith(f".{each}")), key=len, default=name)
    return name.removesuffix(domain).removesuffix(".")
