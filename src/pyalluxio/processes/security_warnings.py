"""What a starting process and `info doctor` say about open ports, and about certificates that expire soon."""

from __future__ import annotations

import ipaddress
import time
from collections.abc import Callable, Iterator
from contextlib import suppress
from typing import TYPE_CHECKING, Final

from pyalluxio.conf import text_file
from pyalluxio.errors import ConfigurationError
from pyalluxio.wire.auth import tls
from pyalluxio.wire.auth.expiry import expiry_s

if TYPE_CHECKING:
    from pyalluxio.conf import Configuration

TURN_ON: Final = "Unless a firewall admits only trusted hosts, turn on secure mode: alluxio init secure."
RENEW: Final = "Renew it; alluxio init secure does that for the nodes' certificates that it has created."


def at_start(role: str, conf: Configuration) -> Iterator[str]:
    """Yield the warnings for a process that starts with this configuration."""
    if exposed := exposure(role, conf.text_or_none):
        yield f"{exposed} {TURN_ON}"
    for text in expiring_files(conf):
        yield f"{text} {RENEW}"


def exposure(role: str, value_of: Callable[[str], str | None]) -> str:
    """Return what others can do to a master or a worker that listens beyond loopback without secure mode; else ""."""

    def is_true(key: str) -> bool:
        return (value_of(key) or "").lower() == "true"

    if role not in ("master", "worker") or is_true(tls.SECURE):
        return ""
    keys = (f"alluxio.{role}.bind.host", f"alluxio.{role}.web.bind.host")
    host = next((host for key in keys if not _is_loopback(host := value_of(key) or "0.0.0.0")), None)
    if host is None:
        return ""
    who = "has any certificate of its authority" if is_true(tls.ENABLED) and is_true(tls.MUTUAL) else "reaches it"
    return f"The {role} listens on {host} and does not verify users: anyone who {who} can act as the superuser."


def expiring_files(conf: Configuration) -> Iterator[str]:
    """Yield a sentence for the own certificate and for the authority's, if they expire soon."""
    if not conf.boolean(tls.ENABLED):
        return
    for key in (tls.CERTIFICATE, tls.CA):
        if path := conf.text_or_none(key):
            with suppress(ConfigurationError):  # reported when the file is used
                ends_s = expiry_s(text_file.read(path).content.encode(), is_authority=key == tls.CA)
                if ends_s is not None and (text := expiry(path, ends_s)):
                    yield text


def expiry(which: str, ends_s: float) -> str:
    """Return a sentence about a certificate that has expired or soon will; "" for others."""
    left_s = ends_s - time.time()
    if left_s >= tls.REMINDED_DAYS * tls.DAY_S:
        return ""
    end = time.strftime("%Y-%m-%d %H:%M UTC", time.gmtime(ends_s))
    return f"The certificate {which} {'expires' if left_s > 0 else 'expired'} on {end}."


def _is_loopback(host: str) -> bool:
    try:
        return ipaddress.ip_address(host).is_loopback
    except ValueError:
        return host.lower() == "localhost"
