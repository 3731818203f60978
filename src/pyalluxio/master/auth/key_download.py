"""Reads the key set of an issuer from a file, a URL, or the URL in its OIDC discovery document.

Only configured addresses are contacted, and the one that the configured issuer publishes. Redirects are not followed,
and the addresses in a token (`iss`, `jku`, `x5u`) are never used.
"""

from __future__ import annotations

import base64
import http.client
import json
import socket
import ssl
import threading
from contextlib import closing, suppress
from http import HTTPStatus
from typing import Any, Final
from urllib.parse import SplitResult, unquote, urlsplit
from urllib.request import getproxies, proxy_bypass

from pyalluxio import __version__
from pyalluxio.conf import text_file
from pyalluxio.errors import ConfigurationError, Unavailable
from pyalluxio.master.auth.issuers import Issuer, is_protected, is_url
from pyalluxio.runtime.trust import verifying_context

DISCOVERY: Final = "/.well-known/openid-configuration"
TIMEOUT_S: Final = 5.0
DOCUMENT_BYTES_MAX: Final = 1 << 20
# Common firewalls refuse a request without a User-Agent.
HEADERS: Final = {"Accept": "application/json, application/jwk-set+json", "User-Agent": f"pyalluxio/{__version__}"}


def download(issuer: Issuer, timeout_s: float = TIMEOUT_S) -> list[Any]:
    """Return the entries of the issuer's key set. Blocks; connecting and each request take at most `timeout_s`.

    Raises:   Unavailable: they cannot be read; the message says why.
    """
    location = issuer.keys or _discover(issuer, timeout_s)
    keys = _document(issuer, location, timeout_s).get("keys")
    if not isinstance(keys, list):
        raise Unavailable(f"{location} is not a JSON Web Key Set: correct {issuer.key('keys')}.")
    return keys


def _discover(issuer: Issuer, timeout_s: float) -> str:
    url = issuer.identifier.rstrip("/") + DISCOVERY
    document = _document(issuer, url, timeout_s)
    if document.get("issuer") != issuer.identifier:
        raise Unavailable(
            f"{url} describes the issuer {document.get('issuer')!r:.200}: correct {issuer.key('issuer')}."
        )
    location = document.get("jwks_uri")
    if not (isinstance(location, str) and is_protected(location)) or urlsplit(location).scheme != urlsplit(url).scheme:
        raise Unavailable(f"{url} has no jwks_uri that is as secure as itself: set {issuer.key('keys')}.")
    return location


def _document(issuer: Issuer, location: str, timeout_s: float) -> dict[str, Any]:
    try:
        content = _get(issuer, location, timeout_s) if is_url(location) else text_file.read(location).content
        document = json.loads(content)
    except ssl.SSLCertVerificationError as error:
        raise Unavailable(
            f"The certificate of {location} is not trusted ({error.verify_message}): set {issuer.key('ca.path')}."
        ) from None
    except ConfigurationError as error:
        raise Unavailable(str(error)) from None
    except (OSError, http.client.HTTPException) as error:
        raise Unavailable(f"Cannot read {location}: {type(error).__name__}: {error!s:.200}.") from None
    except (ValueError, RecursionError):
        document = None
    if not isinstance(document, dict):
        raise Unavailable(f"{location} is not a JSON object: check the address.")
    return document


def _get(issuer: Issuer, url: str, timeout_s: float) -> bytes:
    parts = urlsplit(url)
    headers = HEADERS | _authorization(issuer)
    with closing(_connection(issuer, parts, timeout_s)) as connection:
        connection.connect()
        # A socket's timeout applies to each read, so a server that sends byte by byte would never exceed it.
        late = threading.Event()
        deadline = threading.Timer(timeout_s, _interrupt, (connection.sock, late))
        deadline.daemon = True
        deadline.start()
        try:
            connection.request("GET", parts._replace(scheme="", netloc="", fragment="").geturl(), headers=headers)
            with connection.getresponse() as response:
                if response.status != HTTPStatus.OK:
                    is_refused = response.status in (HTTPStatus.UNAUTHORIZED, HTTPStatus.FORBIDDEN)
                    advice = f"check {issuer.key('bearer.file')}" if is_refused else "check the address"
                    raise Unavailable(f"{url} answers with status {response.status}: {advice}.")
                body = response.read(DOCUMENT_BYTES_MAX + 1)
        except (OSError, http.client.HTTPException):
            if not late.is_set():  # else the interruption has caused it
                raise
        finally:
            deadline.cancel()
    if late.is_set():
        raise Unavailable(f"{url} did not send its answer within {timeout_s:g} s.")
    if len(body) > DOCUMENT_BYTES_MAX:
        raise Unavailable(f"{url} sends more than {DOCUMENT_BYTES_MAX} bytes: check the address.")
    return body


def _authorization(issuer: Issuer) -> dict[str, str]:
    """Return the header with the bearer token. Its file is read every time, because Kubernetes rotates it."""
    if not issuer.bearer_file:
        return {}
    token = text_file.read(issuer.bearer_file).content.strip()
    if not (token and token.isascii() and token.isprintable()):
        raise Unavailable(f"{issuer.bearer_file} ({issuer.key('bearer.file')}) must contain one line with a token.")
    return {"Authorization": f"Bearer {token}"}


def _connection(issuer: Issuer, url: SplitResult, timeout_s: float) -> http.client.HTTPConnection:
    """Return a connection that is not open yet. HTTPS goes through the proxy in the environment."""
    host = url.hostname or ""
    if url.scheme == "http":
        return http.client.HTTPConnection(host, url.port or 80, timeout=timeout_s)
    try:
        context = verifying_context(cafile=issuer.ca or None)
    except OSError as error:
        raise Unavailable(f"Cannot use {issuer.ca} ({issuer.key('ca.path')}): {error.strerror}.") from None
    address = getproxies().get("https")
    if not address or proxy_bypass(url.netloc) or is_protected(f"http://{url.netloc}"):
        return http.client.HTTPSConnection(host, url.port or 443, timeout=timeout_s, context=context)
    proxy = urlsplit(address if is_url(address) else f"http://{address}")
    headers = {}
    if proxy.username:
        login = unquote(f"{proxy.username}:{proxy.password or ''}")
        headers["Proxy-Authorization"] = f"Basic {base64.b64encode(login.encode()).decode()}"
    connection = http.client.HTTPSConnection(proxy.hostname or "", proxy.port or 80, timeout=timeout_s, context=context)
    connection.set_tunnel(host, url.port or 443, headers)
    return connection


def _interrupt(connection: socket.socket, late: threading.Event) -> None:
    late.set()  # first, since the reader takes the shutdown for the end of the answer
    with suppress(OSError):
        socket.socket.shutdown(connection, socket.SHUT_RDWR)  # below TLS, whose state belongs to the reading thread
