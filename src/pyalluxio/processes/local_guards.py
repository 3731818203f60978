"""A local cluster serves only its own Unix user, however it was installed.

A cluster is local if all its masters are named by loopback, as with `up`, `quickstart`, `process start local`, or the
installation guide with `localhost`. Without secure mode, any other user of the host could state the superuser's name,
and any web site could point a name of its own at the pages. `own_user.PROPERTY` keeps both out, and makes a worker
close its folders. This module decides that property for a starting process, unless the user has set it.
"""

from __future__ import annotations

import ipaddress
from typing import TYPE_CHECKING

from pyalluxio.conf import addresses
from pyalluxio.errors import ConfigurationError
from pyalluxio.proxy.access_keys import KEYS_FILE
from pyalluxio.wire.auth.tls import SECURE
from pyalluxio.wire.server import own_user

if TYPE_CHECKING:
    from pyalluxio.conf import Configuration


def with_guards(role: str, conf: Configuration) -> Configuration:
    """Return the configuration with which a process of `role` serves."""
    is_guarded = _are_wanted(role, conf) and own_user.is_available()
    return conf.with_overrides({own_user.PROPERTY: "true"}) if is_guarded else conf


def why_missing(role: str, conf: Configuration) -> str:
    """Return a warning if a process of a local cluster cannot have the guards; else ""."""
    return own_user.UNAVAILABLE if _are_wanted(role, conf) and not own_user.is_available() else ""


def _are_wanted(role: str, conf: Configuration) -> bool:
    verifies_users = conf.boolean(SECURE) or (role == "proxy" and conf.is_set(KEYS_FILE))
    return not (verifies_users or conf.is_set_by_user(own_user.PROPERTY)) and _is_local(conf)


def _is_local(conf: Configuration) -> bool:
    """Names are not resolved: on Debian a host's own name leads to loopback there, and to the network elsewhere."""
    try:
        hosts = [addresses.split(address)[0] for address in addresses.master_rpc_addresses(conf)]
    except ConfigurationError:  # a single master needs no address
        hosts = [conf.text("alluxio.master.bind.host")]
    return all(map(is_loopback, hosts))


def is_loopback(host: str) -> bool:
    try:
        return ipaddress.ip_address(host).is_loopback
    except ValueError:
        return host.lower() == "localhost"
