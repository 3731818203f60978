"""The certificate of this host: whether it needs a new one, and the two steps in which it gets one.

`request` creates a key and returns its public half, which the authority signs, and `install` then puts both in place.
So a key never leaves its host, and a running process keeps its old files until the new ones are complete.
"""

from __future__ import annotations

import socket
from collections.abc import Iterable, Sequence
from contextlib import suppress
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import TYPE_CHECKING, Final

from pyalluxio.conf import addresses
from pyalluxio.errors import AlluxioError, ConfigurationError
from pyalluxio.processes.setup import authority
from pyalluxio.processes.setup.authority import Authority
from pyalluxio.processes.setup.secure_files import AUTHORITY, CA_FILE, NODE_FILE, NODE_KEY_FILE, write_file
from pyalluxio.wire.auth.tls import covers

if TYPE_CHECKING:
    from pyalluxio.conf import Configuration

NODE_DAYS: Final = 365
RENEWED_DAYS_BEFORE: Final = 90
LOOPBACK: Final = ("localhost", "127.0.0.1")
PENDING_KEY_FILE: Final = f"{NODE_KEY_FILE}.new"


def own_names(listed: Sequence[str], master: Configuration | None, worker: Configuration) -> list[str]:
    """Return the names and addresses by which others may reach this host.

    listed   its names in conf/masters and conf/workers
    master   None if it runs no master. `alluxio.master.hostname` is then the name of another host.

    Cost:     name look-ups, which may block.
    """
    machine = worker.machine
    names = [*listed, addresses.worker_host(worker), machine.host_name, socket.gethostname()]
    if master is not None:
        names += [addresses.own_host(master), addresses.split(addresses.own_journal_address(master))[0]]
        known = [master.text_or_none("alluxio.master.web.hostname") or ""]
        with suppress(AlluxioError):  # a new installation does not name its masters yet
            known += [addresses.split(address)[0] for address in addresses.master_rpc_addresses(master)]
        names += [name for name in known if name and machine.is_itself(name)]
    for name in dict.fromkeys(names):
        with suppress(OSError, UnicodeError):
            # For an address this finds its name, which Java clients expect in the certificate.
            found = (
                socket.gethostbyaddr(name)[:1] if addresses.is_ip_address(name) else socket.gethostbyname_ex(name)[2]
            )
            names += found
    names += [machine.ip_address, *LOOPBACK]
    return list(dict.fromkeys(name.lower().removesuffix(".").partition("%")[0] for name in names))


def current_names(folder: Path) -> list[str]:
    """Return the names in this host's certificate; none without one."""
    try:
        return authority.hosts_of(authority.read_certificates(folder / NODE_FILE)[0])
    except ConfigurationError:
        return []


def why_needed(folder: Path, authority_pem: str, names: Iterable[str]) -> str:
    """Return why this host needs a new certificate; "" if its files will do."""
    try:
        certificate = authority.read_certificates(folder / NODE_FILE)[0]
        is_pair = certificate.public_key() == authority.read_key(folder / NODE_KEY_FILE).public_key()
    except ConfigurationError:
        return "it had none"
    if not is_pair or not authority.is_signed_by(certificate, authority_pem):
        return "the old one did not match its key or the authority"
    if missing := [name for name in names if not covers(authority.hosts_of(certificate), name)]:
        return f"the old one lacked {', '.join(missing)}"
    if certificate.not_valid_after_utc < datetime.now(UTC) + timedelta(days=RENEWED_DAYS_BEFORE):
        return f"the old one was valid until {certificate.not_valid_after_utc:%Y-%m-%d}"
    return ""


def request(folder: Path) -> str:
    """Create the next key of this host, and return its public half."""
    key = authority.new_key()
    write_file(folder / PENDING_KEY_FILE, authority.key_pem(key), mode=0o600)
    return authority.public_pem(key)


def sign(signer: Authority, public_pem: str, names: Sequence[str], days: int = NODE_DAYS) -> str:
    """Return the certificate of a master or a worker with these names."""
    name = names[0][: authority.COMMON_NAME_BYTES_MAX]
    return authority.certificate_pem(signer.sign(public_pem, name, days, names, is_node=True))


def install(folder: Path, certificate_pem: str) -> None:
    """Replace this host's certificate and key by the one for the last `request`. Raises ConfigurationError."""
    pending = folder / PENDING_KEY_FILE
    key = authority.read_key(pending)
    if authority.parse_certificate(certificate_pem).public_key() != key.public_key():
        raise ConfigurationError(f"Another command or host has replaced {pending} meanwhile: try again.")
    write_file(folder / NODE_FILE, certificate_pem.encode())
    pending.replace(folder / NODE_KEY_FILE)


def trusts(file: Path, authority_pem: str) -> bool:
    """Return whether a file of authorities has this one, perhaps among others."""
    try:
        return authority.parse_certificate(authority_pem) in authority.read_certificates(file)
    except ConfigurationError:
        return False


def trust(folder: Path, authority_pem: str) -> None:
    """Make this host trust the authority. Others that an administrator has added beside it stay."""
    if not trusts(folder / CA_FILE, authority_pem):
        write_file(folder / CA_FILE, authority_pem.encode())


def provide_for_loopback(folder: Path) -> None:
    """Create or renew the authority and the certificate of a cluster that listens only on loopback."""
    signer = Authority.read(folder / AUTHORITY)
    if signer is None:
        signer = Authority.new()
        signer.save(folder / AUTHORITY)
    trust(folder, signer.pem)
    if why_needed(folder, signer.pem, LOOPBACK):
        install(folder, sign(signer, request(folder), LOOPBACK))
