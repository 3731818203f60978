"""Finds out why a connection fails because of TLS: gRPC reports most such errors as "Socket closed".

One more connection is made with the ssl module, which reports the other side's objection.
"""

from __future__ import annotations

import socket
import ssl
from typing import Final

from pyalluxio.errors import ConfigurationError
from pyalluxio.wire.auth.tls import (
    CA,
    CERTIFICATE,
    ENABLED,
    HAS_EXPIRED,
    KEY,
    NAME_MISMATCHES,
    Tls,
    client_context,
    complaint,
)

LOOK_TIMEOUT_S: Final = 2.0
_SIGNS: Final = ("andshake", "Verification", "peer certificate", "Socket closed", "reset by peer")
# The ssl module's errors for the first bytes of a server without TLS.
_NO_TLS: Final = ("WRONG_VERSION_NUMBER", "PACKET_LENGTH_TOO_LONG", "RECORD_LAYER_FAILURE", "HTTP_REQUEST")


def may_be_tls(text: str) -> bool:
    """Return whether TLS may be the reason for gRPC's error text; not for a refused connection or a silent port."""
    return any(sign in text for sign in _SIGNS)


def why_refused(address: str, tls: Tls | None, timeout_s: float = LOOK_TIMEOUT_S) -> str | None:
    """Return the TLS problem between `address` ("host:port") and this side, with the remedy; None: there is none.

    Cost:  one or two connections; blocks for at most a few `timeout_s`.
    """
    try:
        if tls is None:
            return _speaks_tls(address) if _look(address, _accept_any_certificate(), timeout_s) else None
        # A server that is just stopping disconnects, too, but does not answer a second time.
        for _ in range(2):
            if _look(address, client_context(tls), timeout_s):
                return None
        return _of_our_certificate(address, tls)
    except ConfigurationError as error:
        return str(error)
    except ssl.SSLCertVerificationError as error:
        assert tls is not None
        return _of_their_certificate(address, tls, error)
    except ssl.SSLError as error:
        return _of_an_alert(address, tls, error.reason or "")
    except (OSError, ValueError):
        return None


def _look(address: str, context: ssl.SSLContext, timeout_s: float) -> bool:
    """Shake hands; return whether the server keeps the connection. It rejects a certificate only after the handshake.

    Raises:   OSError: no answer, or too slow.  ssl.SSLError: no handshake.
    """
    host, _, port = address.rpartition(":")
    context.set_alpn_protocols(["h2"])
    with (
        socket.create_connection((host.strip("[]"), int(port)), timeout_s) as raw,
        context.wrap_socket(raw, server_hostname=host.strip("[]")) as connection,
    ):
        if context.verify_mode is ssl.CERT_NONE:
            return True
        try:
            return bool(connection.recv(1))
        except (ConnectionResetError, ssl.SSLEOFError):
            return False


def _accept_any_certificate() -> ssl.SSLContext:
    """Return a context that accepts any certificate: it only checks whether the server speaks TLS."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = False
    context.verify_mode = ssl.CERT_NONE
    return context


def _speaks_tls(address: str) -> str:
    return f"{address} speaks TLS only: set {ENABLED}=true and {CA} here, as there."


def _of_their_certificate(address: str, tls: Tls, error: ssl.SSLCertVerificationError) -> str:
    if error.verify_code == HAS_EXPIRED:
        return f"The certificate of {address} has expired: renew it there."
    if error.verify_code in NAME_MISMATCHES:
        return f"The certificate of {address} is not valid for that name: use a name that it has, or create a new one."
    return f"The certificate of {address} is not accepted by the authority {tls.ca} ({CA}): {error.verify_message}."


def _of_an_alert(address: str, tls: Tls | None, reason: str) -> str | None:
    if any(sign in reason for sign in _NO_TLS):
        return None if tls is None else f"{address} does not speak TLS: set {ENABLED}=true there, or false here."
    if tls is None:
        return _speaks_tls(address) if "ALERT" in reason else None
    return _of_our_certificate(address, tls) if "ALERT" in reason else None


def _of_our_certificate(address: str, tls: Tls) -> str:
    if not tls.certificate:
        return f"{address} requires a certificate of its cluster: set {CERTIFICATE} and {KEY} here."
    why = complaint(tls) or "its authority is not known there"
    return f"{address} does not accept the certificate {tls.certificate} ({CERTIFICATE}): {why}."
