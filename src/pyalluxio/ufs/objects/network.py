"""How the requests of a mount reach their service: the trusted certificate authorities, and the proxy.

obstore, botocore and urllib3 each read other variables for these, and read `no_proxy` by other rules. Left to
themselves, one would list a bucket that the next cannot read. So a mount decides once, and configures all of them.
"""

from __future__ import annotations

import atexit
import contextlib
import functools
import ipaddress
import os
import re
import ssl
import tempfile
from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from datetime import timedelta
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit
from urllib.request import getproxies

from pyalluxio.conf.masked import without_user
from pyalluxio.errors import ConfigurationError
from pyalluxio.runtime import system_calls
from pyalluxio.runtime.portable import IS_LINUX
from pyalluxio.ufs.objects.dead_connections import idle_max_s

CONNECT_TIMEOUT_S = 5.0
READ_TIMEOUT_S = 50.0
COPY_TIMEOUT_S = 900.0  # MinIO and others reply after everything is copied: 5 GiB, at 6 MB/s or more
ONE_ATTEMPT: Any = {"max_retries": 0}  # for obstore; `sender.py` repeats requests

_CERTIFICATE = re.compile(rb"-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----")
# A Python that was built on another distribution does not know where this one keeps its authorities.
_SYSTEM_BUNDLES = ("/etc/ssl/certs/ca-certificates.crt", "/etc/pki/tls/certs/ca-bundle.crt", "/etc/ssl/ca-bundle.pem")
# They return the credentials of the machine that asks, so no proxy can ask them for another one.
_METADATA_HOSTS = ("169.254.0.0/16", "metadata.google.internal")


@dataclass(frozen=True, slots=True)
class Network:
    """The authorities and proxies of one mount.

    endpoint      the URL of the service
    proxies       by scheme; they may contain passwords
    direct_hosts  the entries of `no_proxy`: domains, `host:port`, addresses, networks, or `*`
    authorities   certificates in PEM; none for an endpoint without TLS
    """

    endpoint: str
    proxies: Mapping[str, str] = field(default_factory=dict, repr=False)
    direct_hosts: tuple[str, ...] = ()
    authorities: bytes = field(default=b"", repr=False)

    @classmethod
    def of_environment(cls, endpoint: str, *, proxy: str | None = None, aws_bundle: str | None = None) -> Network:
        """Read the variables of this process, and the files that they name; blocks.

        proxy       the mount's own, which replaces those of the environment and their exceptions
        aws_bundle  the file with further authorities that Amazon's tools are configured with

        Raises:   ConfigurationError: a file of authorities is unusable.
        """
        authorities = _authorities(aws_bundle) if endpoint.startswith("https:") else b""
        return replace(cls._with_proxies(endpoint, proxy), authorities=authorities)

    @classmethod
    def shown_proxy(cls, endpoint: str, proxy: str | None = None) -> str:
        """Return the proxy of a service for messages, without user and password; "" if it has none."""
        with contextlib.suppress(ValueError):  # the first request reports a malformed address
            return without_user(cls._with_proxies(endpoint, proxy).proxy_for(endpoint) or "")
        return ""

    @classmethod
    def _with_proxies(cls, endpoint: str, proxy: str | None) -> Network:
        given = {"all": proxy} if proxy else getproxies()
        proxies = {}
        for scheme in ("http", "https"):
            url = given.get(scheme) or given.get("all")
            if url and not url.startswith("socks"):  # none of the libraries speaks it
                proxies[scheme] = url if "://" in url else f"http://{url}"
        direct_hosts = (*given.get("no", "").lower().replace(",", " ").split(), *_METADATA_HOSTS)
        return cls(endpoint, proxies, direct_hosts)

    def proxy_for(self, url: str) -> str | None:
        """Return the proxy for a request; None if it goes straight to its host."""
        parts = urlsplit(url)
        is_direct = any(_matches(entry, parts.hostname or "", parts.port) for entry in self.direct_hosts)
        return None if is_direct else self.proxies.get(parts.scheme)

    def authorities_file(self) -> str | None:
        """Return the path of a file with `authorities`, which exists as long as this process."""
        return _file_with(self.authorities) if self.authorities else None

    def client_options(self, read_timeout_s: float = READ_TIMEOUT_S) -> Any:
        """Return the options for a store of obstore. It ends requests without progress, but no others.

        read_timeout_s  silence that ends a request
        """
        options: dict[str, Any] = {
            "allow_http": True,
            "connect_timeout": timedelta(seconds=CONNECT_TIMEOUT_S),
            "read_timeout": timedelta(seconds=read_timeout_s),
            "pool_idle_timeout": timedelta(seconds=idle_max_s(read_timeout_s)),
            "timeout": timedelta(days=1),  # for a whole transfer, whose reader may be slow; the default is 30 s
        }
        if self.authorities:
            options["root_certificate"] = self.authorities
        service = urlsplit(self.endpoint)
        if proxy := self.proxies.get(service.scheme) or self.proxies.get("https"):
            # A store also asks other hosts, for tokens. It knows fewer forms of exceptions, so the service is named.
            own = () if self.proxy_for(self.endpoint) else (service.hostname or "",)
            return options | {"proxy_url": proxy, "proxy_excludes": ",".join((*self.direct_hosts, *own))}
        # Only a proxy of its own keeps obstore from those of the environment. This one is used for no host.
        return options | {"proxy_url": "http://unused.invalid", "proxy_excludes": "*,0.0.0.0/0,::/0"}


def _matches(entry: str, host: str, port: int | None) -> bool:
    """Return whether an entry of `no_proxy` covers a host."""
    with contextlib.suppress(ValueError):
        return ipaddress.ip_address(host) in ipaddress.ip_network(entry.strip("[]"), strict=False)
    domain = f".{entry.lstrip('*.')}"
    return entry == "*" or f".{host}".endswith(domain) or f".{host}:{port}".endswith(domain)


def _authorities(aws_bundle: str | None) -> bytes:
    """Return the system's authorities, or those of SSL_CERT_FILE and SSL_CERT_DIR, and those of the named bundles."""
    certificates = _named_certificates("SSL_CERT_FILE", os.environ.get("SSL_CERT_FILE"))
    for folder in filter(None, os.environ.get("SSL_CERT_DIR", "").split(os.pathsep)):
        certificates += _certificates_in(Path(folder))
    certificates = certificates or _system_certificates()
    certificates += _named_certificates("AWS_CA_BUNDLE or the profile's ca_bundle", aws_bundle)
    certificates += _named_certificates("REQUESTS_CA_BUNDLE", os.environ.get("REQUESTS_CA_BUNDLE"))
    return b"\n".join(dict.fromkeys(certificates)) + b"\n"


def _certificates_in(folder: Path) -> list[bytes]:
    certificates = []
    for file in sorted(folder.glob("*")):
        with contextlib.suppress(OSError):  # a folder, or a broken link
            certificates += _CERTIFICATE.findall(file.read_bytes())
    return certificates


def _system_certificates() -> list[bytes]:
    """Return the authorities of the system; those that come with botocore if it has none, like a small container."""
    from botocore.httpsession import get_cert_path

    for path in (*_SYSTEM_BUNDLES, ssl.get_default_verify_paths().openssl_cafile, get_cert_path(True)):
        with contextlib.suppress(OSError):
            if certificates := _CERTIFICATE.findall(Path(path).read_bytes()):
                return certificates
    return []


def _named_certificates(setting: str, path: str | None) -> list[bytes]:
    if not path:
        return []
    try:
        named = Path(path).expanduser()
        certificates = _certificates_in(named) if named.is_dir() else _CERTIFICATE.findall(named.read_bytes())
        ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT).load_verify_locations(cadata=b"\n".join(certificates).decode("ascii"))
    except (ssl.SSLError, ValueError):
        problem = "is not a list of certificates in PEM"
    except OSError as error:
        problem = f"cannot be read ({error.strerror})"
    else:
        return certificates
    raise ConfigurationError(f"{setting} names {path}, which {problem}: correct or unset it.")


@functools.cache
def _file_with(content: bytes) -> str:
    """Return a path for libraries that read a file for each connection, also after /tmp has been cleaned."""
    if IS_LINUX:
        descriptor = system_calls.memfd_create("authorities")
        path = f"/proc/self/fd/{descriptor}"
    else:
        descriptor, path = tempfile.mkstemp(prefix="alluxio-authorities-", suffix=".pem")
        os.close(descriptor)
        atexit.register(Path(path).unlink, missing_ok=True)
    Path(path).write_bytes(content)
    return path
