"""TLS with a node's certificate files, which are read for each new connection, so that renewed ones need no restart.

The files are PEM: an authority's certificate, and this side's certificate with its key. They are checked together when
they are read; otherwise only clients would notice that a server uses a wrong one. While a renewal has replaced only
some of the files, so that they do not match, the last valid ones stay in use.
"""

from __future__ import annotations

import codecs
import logging
import os
import ssl
import time
from collections.abc import Callable, Sequence
from contextlib import suppress
from functools import cache
from typing import TYPE_CHECKING, Any, Final, NamedTuple

import grpc
from grpc import aio

from pyalluxio.errors import ConfigurationError
from pyalluxio.runtime.forks import ProcessLock

if TYPE_CHECKING:
    from pyalluxio.conf import Configuration

log = logging.getLogger(__name__)

ENABLED: Final = "alluxio.network.tls.enabled"
MUTUAL: Final = "alluxio.network.tls.mutual.enabled"
SECURE: Final = "alluxio.security.secure.mode.enabled"
CA: Final = "alluxio.network.tls.ca.path"
CERTIFICATE: Final = "alluxio.network.tls.certificate.path"
KEY: Final = "alluxio.network.tls.key.path"
DAY_S: Final = 86_400.0
REMINDED_DAYS: Final = 14

# OpenSSL's codes for a refused certificate (X509_V_ERR_*), which the ssl module does not name.
NOT_YET_VALID, HAS_EXPIRED = 9, 10
NAME_MISMATCHES = (62, 64)  # of a host name, and of an IP address


class Tls(NamedTuple):
    """The TLS settings of one side.

    ca, certificate, key  paths of PEM files; the last two are "" for a client without a certificate
    is_mutual             whether servers require every client to have a certificate of the same authority
    own_hosts             names and addresses for which a server's own certificate must be valid
    is_secure             whether servers verify their users, and therefore ask clients for a certificate
    """

    ca: str
    certificate: str = ""
    key: str = ""
    is_mutual: bool = False
    own_hosts: tuple[str, ...] = ()
    is_secure: bool = False

    @classmethod
    def of(cls, conf: Configuration) -> Tls | None:
        """Return the settings from the properties; None: connections are not encrypted.

        Raises:   ConfigurationError: a file is not set, or cannot be used.
        """
        tls = cls.named(conf.text_or_none)
        if tls is None:
            return None
        if not tls.ca:
            raise ConfigurationError(f"{ENABLED} is true, but {CA} is not set: name the PEM file of your authority.")
        if bool(tls.certificate) != bool(tls.key):
            missing, there = (KEY, CERTIFICATE) if tls.certificate else (CERTIFICATE, KEY)
            raise ConfigurationError(f"{there} is set, but {missing} is not: set both the certificate and its key.")
        files_of(tls).read()
        return tls

    @classmethod
    def named(cls, value_of: Callable[[str], str | None]) -> Tls | None:
        """Return the same without reading the files: the first connection does that."""
        if not _is_true(value_of(ENABLED)):
            return None
        ca, certificate, key = (value_of(name) or "" for name in (CA, CERTIFICATE, KEY))
        return cls(ca, certificate, key, _is_true(value_of(MUTUAL)), is_secure=_is_true(value_of(SECURE)))

    @classmethod
    def of_server(cls, conf: Configuration, *hosts: str) -> Tls | None:
        """Return the same for a server that clients and peers know by `hosts`.

        Raises:   ConfigurationError: it has no certificate, or one that no client would accept, such as an expired one.
        """
        tls = cls.of(conf)
        if tls is None:
            return None
        if not tls.certificate:
            raise ConfigurationError(
                f"{ENABLED} is true, but {CERTIFICATE} and {KEY} are not set: a server needs a certificate."
            )
        tls = tls._replace(own_hosts=tuple(dict.fromkeys(hosts)))
        files_of(tls).read()
        return tls

    def channel_credentials(self) -> grpc.ChannelCredentials:
        """Return the credentials for a new connection; a new object if the files have changed.

        Raises:   ConfigurationError: the files cannot be used.
        """
        return files_of(self).read().credentials

    def server_credentials(self, *, requires_certificate: bool) -> grpc.ServerCredentials:
        """Return the credentials for a port; each new connection gets the current certificate on disk."""
        files = files_of(self)
        given = files.read()

        def renewed() -> Any:
            nonlocal given
            now = files.read()
            if now is given:
                return None
            given = now
            return now.as_server()

        return grpc.dynamic_ssl_server_credentials(given.as_server(), renewed, requires_certificate)


def connect(address: str, options: Sequence[tuple[str, Any]], tls: Tls | None) -> grpc.Channel:
    """Return a new channel for threads.

    Raises:   ConfigurationError: the files cannot be used.
    """
    if tls is None:
        return grpc.insecure_channel(address, options=options)
    return grpc.secure_channel(address, tls.channel_credentials(), options=options)


def connect_async(address: str, options: Sequence[tuple[str, Any]], tls: Tls | None) -> aio.Channel:
    """Return a new channel for the running event loop; see `connect`."""
    if tls is None:
        return aio.insecure_channel(address, options=options)
    return aio.secure_channel(address, tls.channel_credentials(), options=options)


class Pems(NamedTuple):
    """The contents of the files at one time."""

    ca: bytes
    certificate: bytes | None
    key: bytes | None
    credentials: grpc.ChannelCredentials
    client: ssl.SSLContext  # for connections other than gRPC
    ends_s: float | None = None  # when a server's certificate expires, in seconds since 1970

    def as_server(self) -> Any:
        return grpc.ssl_server_certificate_configuration([(self.key, self.certificate)], self.ca)


class Files:
    """The files of one `Tls`; thread-safe. `clock` returns seconds since 1970."""

    def __init__(self, tls: Tls, clock: Callable[[], float] = time.time) -> None:
        self._tls = tls
        self._lock = ProcessLock()
        self._stamp: tuple[object, ...] = ()
        self._pems: Pems | None = None
        self._clock = clock
        self._remind_s = 0.0

    def read(self) -> Pems:
        """Return the content of the files, or their last valid content.

        Raises:   ConfigurationError: they are invalid, and never were valid; the message has the file and the remedy.
        Cost:     a `stat` of three files; some milliseconds if one of them has changed.
        """
        with self._lock:
            stamp = tuple(map(_stamp, (self._tls.ca, self._tls.certificate, self._tls.key)))
            if self._pems is not None and stamp == self._stamp:
                self._remind(self._pems)
                return self._pems
            try:
                pems = _load(self._tls)
            except ConfigurationError as error:
                if self._pems is None:
                    raise
                log.warning("The previous certificate stays in use. %s", error)
            else:
                if self._pems is not None:
                    log.info("The renewed files of %s are in use.", self._tls.certificate or self._tls.ca)
                self._pems = pems
            self._stamp = stamp
            self._remind(self._pems)
            return self._pems

    def _remind(self, pems: Pems) -> None:
        """Log once a day that a server's certificate is about to expire, after which no client can connect."""
        now_s = self._clock()
        if pems.ends_s is None or now_s < self._remind_s:
            return
        self._remind_s = now_s + DAY_S
        days = (pems.ends_s - now_s) / DAY_S
        if days < REMINDED_DAYS:
            end = time.strftime("%Y-%m-%d %H:%M UTC", time.gmtime(pems.ends_s))
            log.warning("The certificate %s (%s) ends on %s: renew it.", self._tls.certificate, CERTIFICATE, end)


@cache
def files_of(tls: Tls) -> Files:
    """Return the files of a `Tls`; one object for all that use them."""
    return Files(tls)


def client_context(tls: Tls) -> ssl.SSLContext:
    """Return a context for connections other than gRPC, configured by `tls`.

    Raises:   ConfigurationError: a file cannot be used.
    """
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    _trust(context, tls)
    if tls.certificate:
        _show(context, tls)
    return context


class ServerContexts:
    """The context for the next connection of a port, which has the current files on disk."""

    def __init__(self, tls: Tls, *, is_http2: bool = False) -> None:
        """Raises:   ConfigurationError: a file cannot be used."""
        self._tls, self._is_http2, self._files = tls, is_http2, files_of(tls)
        self._made_of, self._context = self._files.read(), self._load()

    def current(self) -> ssl.SSLContext:
        pems = self._files.read()
        if pems is not self._made_of:
            # The ssl module reads the files itself, and the next renewal may have begun. `Files` reports that.
            with suppress(ConfigurationError):
                self._made_of, self._context = pems, self._load()
        return self._context

    def _load(self) -> ssl.SSLContext:
        context = _server_context(self._tls)
        if self._is_http2:
            context.set_alpn_protocols(["h2"])
            # A client that keeps resuming its session of TLS 1.3 would never show its certificate again.
            context.num_tickets = 0
            # HTTP/2 forbids renegotiation and the other ciphers of TLS 1.2.
            context.options |= ssl.OP_NO_RENEGOTIATION
            context.set_ciphers("@SECLEVEL=2:ECDHE+AESGCM:ECDHE+CHACHA20")
        return context


def server_context(tls: Tls) -> ssl.SSLContext:
    """Return one context for all connections of a port: each new one gets the current certificate on disk.

    Raises:   ConfigurationError: a file cannot be used.
    """
    contexts = ServerContexts(tls)

    def renewed(connection: ssl.SSLObject, name: str | None, first: ssl.SSLContext) -> None:
        connection.context = contexts.current()

    listening = _server_context(tls)
    listening.sni_callback = renewed  # called for connections without a name, too
    return listening


def covers(names: Sequence[str], host: str) -> bool:
    """Return whether a certificate with these names and addresses is valid for `host`; `*.` matches one label."""
    host = host.lower().strip("[]").removesuffix(".")
    return any(
        name == host or (name.startswith("*.") and host.partition(".")[2] == name[2:])
        for name in (each.lower().removesuffix(".") for each in names)
    )


def _is_true(value: str | None) -> bool:
    return (value or "").strip().lower() == "true"


# --- reading and checking ------------------------------------------------------------------------------------------


def _stamp(path: str) -> object:
    try:
        found = os.stat(path)  # noqa: PTH116 - at every connection
    except OSError as error:
        return error.errno
    return found.st_mtime_ns, found.st_size, found.st_ino


def _load(tls: Tls) -> Pems:
    context = client_context(tls)
    ends_s = _prove(tls, context) if tls.own_hosts else None
    ca = _read(tls.ca, CA)
    certificate = _read(tls.certificate, CERTIFICATE) if tls.certificate else None
    key = _read(tls.key, KEY) if tls.key else None
    return Pems(ca, certificate, key, grpc.ssl_channel_credentials(ca, key, certificate), context, ends_s)


def _read(path: str, key: str) -> bytes:
    try:
        with open(path, "rb") as file:  # noqa: PTH123 - at every command of a client
            pem = file.read()
    except OSError as error:
        raise ConfigurationError(
            f"Cannot read {path} ({key}): {error.strerror}. Correct the path, or let this user read the file."
        ) from None
    if pem.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)):  # OpenSSL reads the file itself, too
        raise ConfigurationError(f"{path} ({key}) is in UTF-16, which TLS libraries cannot read: save it as UTF-8.")
    return pem.replace(codecs.BOM_UTF8, b"")  # OpenSSL skips the mark, but gRPC does not


def _trust(context: ssl.SSLContext, tls: Tls) -> None:
    _read(tls.ca, CA)
    try:
        context.load_verify_locations(tls.ca)
    except (ssl.SSLError, ValueError):
        raise ConfigurationError(
            f"{tls.ca} ({CA}) contains no certificate in PEM format: set the one of your authority."
        ) from None


def _show(context: ssl.SSLContext, tls: Tls) -> None:
    pems = _read(tls.certificate, CERTIFICATE), _read(tls.key, KEY)
    for path, name, pem, what in (
        (tls.certificate, CERTIFICATE, pems[0], b"CERTIFICATE-----"),
        (tls.key, KEY, pems[1], b"PRIVATE KEY-----"),
    ):
        if what not in pem:
            raise ConfigurationError(f"{path} ({name}) contains no {what.decode().strip('-').lower()} in PEM format.")
    if b"ENCRYPTED" in pems[1]:
        raise ConfigurationError(f"{tls.key} ({KEY}) is encrypted, which is not supported; store the key unencrypted.")
    try:
        context.load_cert_chain(tls.certificate, tls.key)
    except ssl.SSLError as error:
        if error.reason == "KEY_VALUES_MISMATCH":
            raise ConfigurationError(
                f"{tls.key} ({KEY}) is not the key of the certificate {tls.certificate} ({CERTIFICATE}): name a "
                "matching pair."
            ) from None
        raise ConfigurationError(
            f"{tls.certificate} and {tls.key} ({CERTIFICATE}, {KEY}) cannot be used: {error.reason or error}."
        ) from None


def _server_context(tls: Tls) -> ssl.SSLContext:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    # The client knows what its processor is fast at. gRPC's chooses AES-128, where OpenSSL would insist on AES-256.
    context.options &= ~ssl.OP_CIPHER_SERVER_PREFERENCE
    _show(context, tls)
    if tls.is_mutual or tls.is_secure:
        _trust(context, tls)
        context.verify_mode = ssl.CERT_REQUIRED if tls.is_mutual else ssl.CERT_OPTIONAL
    return context


def _prove(tls: Tls, client: ssl.SSLContext) -> float:
    """Test a server's files with a handshake between themselves, since clients and peers have to accept them.

    Returns:  when the certificate ends, in seconds since 1970.

    Raises:   ConfigurationError: they would not; the text has the reason.
    """
    server = _server_context(tls._replace(is_mutual=True))
    ends_s = 0.0
    for host in tls.own_hosts:
        try:
            ends_s = _shake_hands(client, server, host)
        except ssl.SSLCertVerificationError as error:
            raise ConfigurationError(_why_refused(tls, host, error)) from None
        except ssl.SSLError as error:
            raise ConfigurationError(
                f"{tls.certificate} ({CERTIFICATE}) cannot be used: {error.reason or error}."
            ) from None
    return ends_s


def complaint(tls: Tls) -> str | None:
    """Return why a server of the same authority rejects the certificate, such as "certificate has expired"."""
    client = client_context(tls)
    client.check_hostname, client.verify_mode = False, ssl.CERT_NONE
    try:
        _shake_hands(client, _server_context(tls._replace(is_mutual=True)), "")
    except ssl.SSLCertVerificationError as error:
        return error.verify_message
    return None


def _shake_hands(client: ssl.SSLContext, server: ssl.SSLContext, host: str) -> float:
    """Return when the server's certificate expires, in seconds since 1970; 0 if the client does not check it."""
    to_server, to_client = ssl.MemoryBIO(), ssl.MemoryBIO()
    ends = (
        client.wrap_bio(to_client, to_server, server_hostname=host or None),
        server.wrap_bio(to_server, to_client, server_side=True),
    )
    for _ in range(2):
        for end in ends:
            try:
                end.do_handshake()
            except ssl.SSLWantReadError:
                continue
    shown = ends[0].getpeercert()
    return float(ssl.cert_time_to_seconds(str(shown["notAfter"]))) if shown else 0.0


def _why_refused(tls: Tls, host: str, error: ssl.SSLCertVerificationError) -> str:
    which = f"The certificate {tls.certificate} ({CERTIFICATE})"
    if error.verify_code == HAS_EXPIRED:
        return f"{which} has expired: renew it."
    if error.verify_code == NOT_YET_VALID:
        return f"{which} is not valid yet: correct this machine's clock, or create a new certificate."
    if error.verify_code in NAME_MISMATCHES:
        return f"{which} is not valid for {host}, the name of this node: create one with that name."
    return f"{which} is not accepted by the authority {tls.ca} ({CA}): {error.verify_message}."
