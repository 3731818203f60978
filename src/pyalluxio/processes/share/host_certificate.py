"""The certificates of the masters and workers of a shared cache.

A lost host cannot show its certificate, and a thief would renew a stolen one. To shut out either, all certificates of a
host have to be revoked at once. So they share one serial number, which follows from the host's address and role. Once
that is revoked, the next host at this address gets the next number. The cluster thus needs no list of its hosts.

A further name in the certificate marks the role. No real host has such a name, and none can ask for it.
"""

from __future__ import annotations

import hashlib
import itertools
import re
from collections.abc import Callable
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Final

from cryptography import x509
from cryptography.exceptions import UnsupportedAlgorithm
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import ec

from pyalluxio.errors import InvalidArgument
from pyalluxio.processes.setup import authority
from pyalluxio.processes.setup.authority import Authority
from pyalluxio.processes.setup.node_certificate import NODE_DAYS
from pyalluxio.processes.setup.secure_files import AUTHORITY, NODE_FILE, write_file
from pyalluxio.processes.share.settings import MASTER
from pyalluxio.wire.auth.callers import WORKER_NAME

MASTER_NAME: Final = "alluxio-master.invalid"
# So a host may be off for eleven months.
RENEWED_WITH: Final = timedelta(days=NODE_DAYS - 30)


def check_host(host: str) -> None:
    """Raise InvalidArgument unless a certificate may have this name or address."""
    is_plain = len(host) <= 253 and re.fullmatch(r"[a-z0-9][a-z0-9_-]{0,62}(\.[a-z0-9_-]{1,63})*", host)
    if not is_plain or host.endswith((".invalid", "localhost")) or host.startswith(("127.", "0.")):
        raise InvalidArgument(
            f"Others cannot reach a host at {host[:80]!r}: give its name or IPv4 address, without a port, with --host."
        )


def serial_of(role: str, host: str, is_revoked: Callable[[str], bool]) -> str:
    """Return the serial number of a host's certificates. The search ends, as the revoked ones are limited."""
    hashes = (hashlib.sha256(f"{role} {host} {count}".encode()).digest() for count in itertools.count())
    return next(serial for each in hashes if not is_revoked(serial := f"{int.from_bytes(each[:19]):X}"))


def issue(signer: Authority, public_pem: str, role: str, host: str, serial: str) -> str:
    """Return a host's certificate. Raises InvalidArgument."""
    try:
        key = serialization.load_pem_public_key(public_pem.encode())
    except (ValueError, UnsupportedAlgorithm):
        key = None
    if not isinstance(key, ec.EllipticCurvePublicKey):
        raise InvalidArgument("A host's key must be a public EC key in PEM format.")
    return _signed(signer, public_pem, [host, MASTER_NAME if role == MASTER else WORKER_NAME], int(serial, 16))


def renewed(signer: Authority, old: x509.Certificate) -> str:
    """Return a certificate that differs only in its dates. The key stays, so one rename puts it in force."""
    public = old.public_key().public_bytes(serialization.Encoding.PEM, serialization.PublicFormat.SubjectPublicKeyInfo)
    names = sorted(authority.hosts_of(old), key=lambda name: name.endswith(".invalid"))
    return _signed(signer, public.decode(), names, old.serial_number)


def due(folder: Path) -> x509.Certificate | None:
    """Return this host's certificate if it has one, and that is to be renewed."""
    if not (folder / NODE_FILE).exists():
        return None
    own = authority.read_certificates(folder / NODE_FILE)[0]
    return own if own.not_valid_after_utc < datetime.now(UTC) + RENEWED_WITH else None


def expiry_in_past(folder: Path) -> datetime | None:
    """Return when this host's certificate has expired; None if it has not."""
    old = due(folder)
    return old.not_valid_after_utc if old is not None and old.not_valid_after_utc < datetime.now(UTC) else None


def renew_own(folder: Path) -> None:
    """On a master, renew the certificate if it is due. That needs no leader, which expired masters could not elect."""
    if (old := due(folder)) is not None and (signer := Authority.read(folder / AUTHORITY)) is not None:
        write_file(folder / NODE_FILE, renewed(signer, old).encode())


def _signed(signer: Authority, public_pem: str, names: list[str], serial: int) -> str:
    name = names[0][: authority.COMMON_NAME_BYTES_MAX]
    return authority.certificate_pem(signer.sign(public_pem, name, NODE_DAYS, names, is_node=True, serial=serial))
