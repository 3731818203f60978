"""Where a proxy listens: on loopback only, unless it verifies its users."""

from __future__ import annotations

from typing import TYPE_CHECKING

from pyalluxio.conf.addresses import own_machine
from pyalluxio.proxy.access_keys import KEYS_FILE
from pyalluxio.wire.auth.tls import SECURE

if TYPE_CHECKING:
    from pyalluxio.conf import Configuration

BIND_HOST, PORT = "alluxio.proxy.web.bind.host", "alluxio.proxy.web.port"
PERSONAL = "alluxio.proxy.personal.enabled"
LOOPBACK = "127.0.0.1"


def bind_host(conf: Configuration) -> str:
    """Return the address to listen on."""
    if conf.boolean(PERSONAL):
        return LOOPBACK
    return conf.text(BIND_HOST) if conf.text_or_none(KEYS_FILE) or conf.boolean(SECURE) else LOOPBACK


def own_name(conf: Configuration) -> str:
    """Return the name by which reports show this proxy, and that its certificate has."""
    return conf.text_or_none("alluxio.proxy.web.hostname") or own_machine(conf)
