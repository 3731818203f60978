"""Plain HTTP connections for the requests to storage services that obstore does not offer."""

from __future__ import annotations

import logging
from collections.abc import Callable
from functools import cache
from typing import Any
from urllib.parse import unquote, urlsplit
from xml.etree import ElementTree as ET

from pyalluxio.runtime.trust import accept_private_authorities
from pyalluxio.ufs.objects.guarded_pools import guarded_pools
from pyalluxio.ufs.objects.network import CONNECT_TIMEOUT_S, READ_TIMEOUT_S, Network

REDIRECTS_MAX = 3
CONNECTIONS_MAX = 32  # that are kept open
SENT_BYTES = 256 << 10  # of a body at a time; the default of 16 kB keeps the threads of an upload in each other's way


class Connections:
    """urllib3's connections, with the authorities and proxies of a mount; for any number of threads."""

    def __init__(self, network: Network, read_timeout_s: float = READ_TIMEOUT_S) -> None:
        self._network = network
        self._pools = {proxy: _pool(network, proxy, read_timeout_s) for proxy in {None, *network.proxies.values()}}
        for pool in self._pools.values():
            pool.pool_classes_by_scheme = guarded_pools(pool.pool_classes_by_scheme, read_timeout_s)

    def request(self, method: str, url: str, **options: Any) -> Any:
        """Send a request to the service or to a host for its tokens, and return urllib3's response; blocks."""
        return self._pools[self._network.proxy_for(url)].request(method, url, **options)


def lazy_requests(network: Callable[[], Network], read_timeout_s: float = READ_TIMEOUT_S) -> Callable[..., Any]:
    """Return `Connections.request` for a network that is only read by the first request."""
    connections = cache(lambda: Connections(network(), read_timeout_s))
    return lambda method, url, **options: connections().request(method, url, **options)


def document_in(reply: Any, name: str) -> ET.Element:
    """Return the XML of a reply, without namespaces.

    Raises:   ParseError: its root has another name. A load balancer's page must not count as an empty listing.
    """
    root = ET.fromstring(reply.data)
    for element in root.iter():
        element.tag = element.tag.rpartition("}")[2]
    if root.tag != name:
        raise ET.ParseError(f"a document <{root.tag}>")
    return root


def _pool(network: Network, proxy: str | None, read_timeout_s: float) -> Any:
    import urllib3

    logging.getLogger("urllib3").setLevel(logging.ERROR)  # it logs the URL of each redirect, which may have a SAS
    context = accept_private_authorities(urllib3.util.ssl_.create_urllib3_context())
    if not network.authorities:  # the service has no TLS, but the host of its tokens may
        context.load_default_certs()
    options: dict[str, Any] = {
        "timeout": urllib3.Timeout(connect=CONNECT_TIMEOUT_S, read=read_timeout_s),
        "retries": urllib3.Retry(REDIRECTS_MAX, connect=False, read=False, other=0, respect_retry_after_header=False),
        "maxsize": CONNECTIONS_MAX,
        "ca_certs": network.authorities_file(),
        "ssl_context": context,
    }
    if "key_blocksize" in urllib3.poolmanager.PoolKey._fields:  # from urllib3 2 on
        options["blocksize"] = SENT_BYTES
    if proxy is None:
        return urllib3.PoolManager(**options)
    login = unquote(urlsplit(proxy).netloc.rpartition("@")[0])  # urllib3 ignores it in the URL
    return urllib3.ProxyManager(proxy, proxy_headers=urllib3.make_headers(proxy_basic_auth=login or None), **options)
