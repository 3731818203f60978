"""Options that point a library with an S3 client of its own at the cluster's S3 endpoint.

The options are always complete. A library fills in what is missing from the environment, which usually describes the
bucket itself, or asks a cloud's metadata service.
"""

from __future__ import annotations

import http.client
import logging
import os
import socket
import ssl
from collections.abc import Callable, Mapping
from contextlib import closing
from typing import NamedTuple
from urllib.parse import urlsplit

from pyalluxio import conf
from pyalluxio.client.masters import tokens
from pyalluxio.client.masters.connection import login_user
from pyalluxio.conf import up_cluster
from pyalluxio.conf.addresses import own_machine
from pyalluxio.errors import ConfigurationError, InvalidArgument, Unavailable
from pyalluxio.passwords import MASK
from pyalluxio.runtime.trust import verifying_context
from pyalluxio.wire.auth import tls

log = logging.getLogger(__name__)

HOSTNAME, PORT = "alluxio.proxy.web.hostname", "alluxio.proxy.web.port"
PERSONAL = "alluxio.proxy.personal.enabled"  # set on the hosts of a shared cache
LOOPBACK = ("127.0.0.1", "localhost")
REGION = "us-east-1"  # the endpoint accepts any, but a library without one would ask Amazon
CONNECT_TIMEOUT_S = 5.0
HEALTH_BYTES_MAX = 4096


class _Access(NamedTuple):
    """How to reach the endpoint; `token` and `ca` may be empty."""

    url: str
    access_key: str
    secret_key: str
    token: str
    ca: str


class _Options(dict[str, str]):
    """A dictionary that hides its secrets from notebooks and logs."""

    def __repr__(self) -> str:
        hidden = {name: MASK for name in self if self[name] and ("secret" in name.lower() or "token" in name.lower())}
        return repr({**self, **hidden})


def _object_store(access: _Access) -> dict[str, str]:
    """Return the options of the Rust library object_store, which polars, delta-rs and Lance use."""
    return {
        "aws_endpoint": access.url,
        # It wins over the former. Older versions do not know it, so it is only there to override its variable.
        **({"aws_endpoint_url_s3": access.url} if os.environ.get("AWS_ENDPOINT_URL_S3") else {}),
        "aws_region": REGION,
        "aws_access_key_id": access.access_key,
        "aws_secret_access_key": access.secret_key,
        "aws_session_token": access.token,
        "aws_allow_http": str(access.url.startswith("http:")).lower(),
        "aws_virtual_hosted_style_request": "false",
        "aws_conditional_put": "etag",
    }


def _pyiceberg(access: _Access) -> dict[str, str]:
    return {
        "s3.endpoint": access.url,
        "s3.region": REGION,
        "s3.resolve-region": "false",
        "s3.access-key-id": access.access_key,
        "s3.secret-access-key": access.secret_key,
        "s3.session-token": access.token,
        "s3.force-virtual-addressing": "false",
    }


def _aws_variables(access: _Access) -> dict[str, str]:
    """Return the variables of the `aws` command: WebDataset has no S3 client, and reads what a command prints."""
    return {
        "AWS_ENDPOINT_URL_S3": access.url,
        "AWS_DEFAULT_REGION": REGION,
        "AWS_ACCESS_KEY_ID": access.access_key,
        "AWS_SECRET_ACCESS_KEY": access.secret_key,
        "AWS_SESSION_TOKEN": access.token,
        **({"AWS_CA_BUNDLE": access.ca} if access.ca else {}),
    }


_LIBRARIES: dict[str, Callable[[_Access], dict[str, str]]] = {
    "polars": _object_store,
    "deltalake": _object_store,
    "lance": _object_store,
    "pyiceberg": _pyiceberg,
    "webdataset": _aws_variables,
}


def storage_options(
    library: str,
    *,
    endpoint: str | None = None,
    access_key: str | None = None,
    secret_key: str | None = None,
    properties: Mapping[str, str] | None = None,
) -> dict[str, str]:
    """Return the options with which a library reads and writes `s3://` URLs through the cluster's S3 endpoint.

    library:     "polars", "deltalake" or "lance" for their `storage_options`; "pyiceberg" for the properties of a
                 catalog; "webdataset" for the environment variables of `pipe:aws s3 cp` URLs.
    endpoint:    a URL such as `http://proxy1:39999`. By default it is `alluxio.proxy.web.hostname`, else this host,
                 with `alluxio.proxy.web.port`, and one connection checks that it is there.
    access_key:  with `secret_key`, a key of the proxy. By default the options have the client's token, else its user.
    properties:  set for this call, over files and environment.

    Raises:   InvalidArgument: an unknown library, an invalid URL, or half a key.
              ConfigurationError: the endpoint needs a key or a token, or a token would be sent without TLS.
              Unavailable: nothing listens at the configured address, or another cluster has the port of `up`.
    """
    if library not in _LIBRARIES:
        raise InvalidArgument(f"Storage options for {library!r} are not known: choose one of {', '.join(_LIBRARIES)}.")
    if bool(access_key) != bool(secret_key):
        raise InvalidArgument("Pass both access_key and secret_key, or neither.")
    configuration = conf.load("client", overrides=properties)
    url = _configured_url(configuration) if endpoint is None else _checked_url(endpoint)
    key = (access_key, secret_key, "") if access_key and secret_key else _own_key(configuration, url)
    access = _Access(url, *key, ca=(configuration.text_or_none(tls.CA) or "") if url.startswith("https:") else "")
    if endpoint is None:
        _probe(access, uses_system_authorities=_LIBRARIES[library] is not _aws_variables)
        if url.startswith("http:") and (up_id := up_cluster.expected_id(configuration, HOSTNAME, PORT)):
            _require_own(url, up_id)
    return _Options(_LIBRARIES[library](access))


def _configured_url(configuration: conf.Configuration) -> str:
    named = configuration.text_or_none(HOSTNAME)
    is_personal = _is_personal(configuration, named or LOOPBACK[0], configuration.integer(PORT))
    is_encrypted = configuration.boolean(tls.ENABLED) and not is_personal
    # A certificate has the name of its host. Without TLS, a proxy may listen on loopback only.
    host = named or (own_machine(configuration) if is_encrypted else LOOPBACK[0])
    host = f"[{host}]" if ":" in host and not host.startswith("[") else host
    return _checked_url(f"{'https' if is_encrypted else 'http'}://{host}:{configuration.integer(PORT)}")


def _is_personal(configuration: conf.Configuration, host: str | None, port: int | None) -> bool:
    """Return whether an address is that of this user's own endpoint, which has no TLS and needs no credential."""
    return configuration.boolean(PERSONAL) and host in LOOPBACK and port == configuration.integer(PORT)


def _checked_url(url: str) -> str:
    if "@" in url:
        raise InvalidArgument("The endpoint's URL must not contain a user or a password: pass access_key instead.")
    try:
        parts = urlsplit(url.strip())
        is_valid = parts.scheme in ("http", "https") and bool(parts.hostname) and parts.port != 0
    except ValueError:
        is_valid = False
    if not is_valid or parts.query or parts.fragment:
        raise InvalidArgument(f"Invalid endpoint {url!r}: write it as http://HOST:PORT or https://HOST:PORT.")
    return parts.geturl().rstrip("/")


def _own_key(configuration: conf.Configuration, url: str) -> tuple[str, str, str]:
    """Return the access key, secret key and session token that stand for this client."""
    if _is_personal(configuration, urlsplit(url).hostname, urlsplit(url).port):
        return login_user(configuration), "unused", ""
    if token := tokens.token_source(configuration):
        if not url.startswith("https:"):
            raise ConfigurationError(f"A token is sent only over TLS, not to {url}: use https://, or pass access_key.")
        return "token", "unused", token()
    if configuration.boolean(tls.SECURE) or configuration.text_or_none("alluxio.proxy.s3.keys.file"):
        or_token = f", or set {tokens.VARIABLE} or {tokens.FILE}" if configuration.boolean(tls.SECURE) else ""
        raise ConfigurationError(f"The S3 endpoint verifies its users: pass access_key and secret_key{or_token}.")
    return login_user(configuration), "unused", ""


def _probe(access: _Access, *, uses_system_authorities: bool) -> None:
    """Report a missing endpoint or an unknown authority here; the libraries retry first, and then give no remedy."""
    parts = urlsplit(access.url)
    try:
        with socket.create_connection((parts.hostname, parts.port), CONNECT_TIMEOUT_S) as connection:
            if access.ca and uses_system_authorities:
                verifying_context().wrap_socket(connection, server_hostname=parts.hostname).close()
    except ssl.SSLCertVerificationError as error:
        # Not an error: outside Linux, a library may trust other authorities than Python does.
        log.warning(
            "The certificate of %s is not trusted (%s), and storage options cannot name an authority. Start Python "
            "with SSL_CERT_FILE=%s.",
            access.url,
            error.verify_message,
            access.ca,
        )
    except OSError as error:
        raise Unavailable(
            f"No S3 endpoint answers at {access.url} ({error.strerror or error}). Start one with `alluxio up` or "
            f"`alluxio process start proxy`, set {HOSTNAME} and {PORT}, or pass endpoint=."
        ) from None


def _require_own(url: str, up_id: str) -> None:
    """Raise Unavailable unless an endpoint is that of the user's cache."""
    try:
        with closing(http.client.HTTPConnection(urlsplit(url).netloc, timeout=CONNECT_TIMEOUT_S)) as connection:
            connection.request("GET", "/health/live")
            is_own = up_id.encode() in connection.getresponse().read(HEALTH_BYTES_MAX)
    except (OSError, http.client.HTTPException):
        is_own = False
    if not is_own:
        raise Unavailable(
            f"The program at {url} does not answer as the S3 endpoint of your cache. Stop it and run `alluxio up`, or "
            "run `alluxio up --port PORT`. To use that program, pass endpoint=."
        )
