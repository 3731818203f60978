"""The names at which the pages of a server answer.

A web site can point its own name at a server, and then read the pages in the browser of any visitor who reaches that
server. Such a request has the site's name in its Host header. With TLS it fails earlier, at the certificate.
"""

from __future__ import annotations

from fnmatch import fnmatchcase

from pyalluxio.conf import Configuration
from pyalluxio.conf.addresses import HOSTNAME, JOURNAL_ADDRESSES, RPC_ADDRESSES
from pyalluxio.proxy.s3 import hosts
from pyalluxio.wire.auth import tls
from pyalluxio.wire.server import own_user

PROPERTY = "alluxio.web.allowed.hosts"
_NAMING = (HOSTNAME, "alluxio.master.web.hostname", "alluxio.worker.hostname")


class OwnNames:
    """Addresses, `localhost`, the names that the configuration gives this host and the masters, and the listed ones."""

    def __init__(self, conf: Configuration) -> None:
        self._patterns = {"localhost", *map(hosts.name_of, conf.items(PROPERTY))}
        if conf.boolean(own_user.PROPERTY):
            return  # on loopback; in a foreign network, anyone may answer for the name of a laptop
        if conf.boolean(tls.ENABLED):
            self._patterns.add("*")
            return
        named = [conf.machine.host_name, *map(conf.text_or_none, _NAMING)]
        for name in map(hosts.name_of, filter(None, named + conf.items(JOURNAL_ADDRESSES) + conf.items(RPC_ADDRESSES))):
            self._patterns |= {name, name.partition(".")[0]}

    def refusal(self, host_header: str) -> str | None:
        """Return why a request with this header is refused, or None."""
        name = hosts.name_of(host_header)
        if hosts.is_address(name) or any(fnmatchcase(name, each) for each in self._patterns):
            return None
        return (
            f"These pages do not answer at {name[:80]!r}, which may be the name of a foreign web site. Use the "
            f"server's IP address, or add that name to {PROPERTY} on the server."
        )
