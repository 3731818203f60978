"""What a starting process and the list of problems say about open ports, and about certificates that expire soon."""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator
from contextlib import suppress
from typing import TYPE_CHECKING, Final

from pyalluxio.conf import text_file
from pyalluxio.errors import ConfigurationError
from pyalluxio.processes.local_guards import is_loopback, why_missing, with_guards
from pyalluxio.wire.auth import expiry, tls
from pyalluxio.wire.server import own_user

if TYPE_CHECKING:
    from pyalluxio.conf import Configuration

TURN_ON: Final = "Unless a firewall admits only trusted hosts, turn on secure mode: alluxio init secure."


def at_start(role: str, conf: Configuration) -> Iterator[str]:
    """Yield the warnings for a process that starts with this configuration."""
    if missing := why_missing(role, conf):
        yield missing
    if exposed := exposure(role, with_guards(role, conf).text_or_none):
        yield f"{exposed} {TURN_ON}"
    for text in expiring_files(conf):
        yield f"{text} {expiry.RENEW}"


def open_ports(conf: Configuration) -> tuple[str, str] | None:
    """Return the exposure of a master with the next step; None also if its operator has turned secure mode off."""
    if conf.is_set_by_user(tls.SECURE) or not (text := exposure("master", conf.text_or_none)):
        return None
    return text, f"{TURN_ON} Otherwise {tls.SECURE}=false on the masters ends this warning."


def exposure(role: str, value_of: Callable[[str], str | None]) -> str:
    """Return what others can do to a master or a worker that listens beyond loopback without secure mode; else ""."""

    def is_true(key: str) -> bool:
        return (value_of(key) or "").lower() == "true"

    if role not in ("master", "worker") or is_true(tls.SECURE) or is_true(own_user.PROPERTY):
        return ""
    keys = (f"alluxio.{role}.bind.host", f"alluxio.{role}.web.bind.host")
    host = next((host for key in keys if not is_loopback(host := value_of(key) or "0.0.0.0")), None)
    if host is None:
        return ""
    is_mutual = is_true(tls.ENABLED) and is_true(tls.MUTUAL)
    who = "who has any certificate of its authority" if is_mutual else "in the networks that it admits"
    return f"The {role} listens on {host} and does not verify users: anyone {who} can act as the superuser."


def expiring_files(conf: Configuration) -> Iterator[str]:
    """Yield a sentence for the own certificate and for the authority's, if they expire soon."""
    if not conf.boolean(tls.ENABLED):
        return
    for key in (tls.CERTIFICATE, tls.CA):
        if path := conf.text_or_none(key):
            with suppress(ConfigurationError):  # reported when the file is used
                ends_s = expiry.expiry_s(text_file.read(path).content.encode(), is_authority=key == tls.CA)
                if ends_s is not None and expiry.is_near(ends_s, now_s := time.time()):
                    yield expiry.sentence(path, ends_s, now_s)
