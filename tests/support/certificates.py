"""Certificates for tests: an authority, and certificates of it as PEM files."""

from __future__ import annotations

import ipaddress
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from pathlib import Path

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.x509.oid import NameOID


@dataclass(frozen=True, slots=True)
class Files:
    """One certificate, its key and the authority that signed it."""

    certificate: Path
    key: Path
    authority: Path

    def properties(self, *, mutual: bool = False) -> dict[str, str]:
        """Return the properties of a process that uses these files."""
        return {
            "alluxio.network.tls.enabled": "true",
            "alluxio.network.tls.certificate.path": str(self.certificate),
            "alluxio.network.tls.key.path": str(self.key),
            "alluxio.network.tls.ca.path": str(self.authority),
            "alluxio.network.tls.mutual.enabled": "true" if mutual else "false",
        }


class Authority:
    """Signs certificates; everything is written into `folder`.

    is_plain  it lacks the extensions that Python demands by default from 3.13 on, as many private authorities do
    """

    def __init__(self, folder: Path, name: str = "cluster", *, is_plain: bool = False) -> None:
        self._folder = folder
        self._key = ec.generate_private_key(ec.SECP256R1())
        self._name = x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, f"{name} authority")])
        now = datetime.now(UTC)
        builder = (
            x509.CertificateBuilder()
            .subject_name(self._name)
            .issuer_name(self._name)
            .public_key(self._key.public_key())
            .serial_number(x509.random_serial_number())
            .not_valid_before(now - timedelta(days=30))
            .not_valid_after(now + timedelta(days=30))
            .add_extension(x509.BasicConstraints(ca=True, path_length=None), critical=True)
        )
        if not is_plain:
            builder = builder.add_extension(x509.KeyUsage(*[False] * 5, True, True, False, False), critical=True)
            builder = builder.add_extension(x509.SubjectKeyIdentifier.from_public_key(self._key.public_key()), False)
        certificate = builder.sign(self._key, hashes.SHA256())
        self.file = folder / f"{name}-ca.pem"
        self.file.write_bytes(certificate.public_bytes(serialization.Encoding.PEM))

    def issue(
        self,
        name: str,
        *hosts: str,
        ends_in: timedelta = timedelta(days=1),
        file: str = "",
        unit: str = "",
        organization: str = "",
    ) -> Files:
        """Return a new certificate for `name` that is valid for `hosts`, names or addresses; none: a person's."""
        units = [x509.NameAttribute(NameOID.ORGANIZATIONAL_UNIT_NAME, unit)] if unit else []
        units += [x509.NameAttribute(NameOID.ORGANIZATION_NAME, organization)] if organization else []
        key = ec.generate_private_key(ec.SECP256R1())
        now = datetime.now(UTC)
        builder = (
            x509.CertificateBuilder()
            .subject_name(x509.Name([*units, x509.NameAttribute(NameOID.COMMON_NAME, name)]))
            .issuer_name(self._name)
            .public_key(key.public_key())
            .serial_number(x509.random_serial_number())
            .not_valid_before(min(now, now + ends_in) - timedelta(hours=1))
            .not_valid_after(now + ends_in)
            .add_extension(x509.AuthorityKeyIdentifier.from_issuer_public_key(self._key.public_key()), critical=False)
        )
        if hosts:
            builder = builder.add_extension(x509.SubjectAlternativeName([_general(host) for host in hosts]), False)
        certificate = builder.sign(self._key, hashes.SHA256())
        files = Files(self._folder / f"{file or name}.pem", self._folder / f"{file or name}.key", self.file)
        files.key.write_bytes(
            key.private_bytes(
                serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()
            )
        )
        files.certificate.write_bytes(certificate.public_bytes(serialization.Encoding.PEM))
        return files

    def issued(self, name: str) -> Files:
        """Return the certificate of a person, the same at every call."""
        files = Files(self._folder / f"{name}.pem", self._folder / f"{name}.key", self.file)
        return files if files.certificate.exists() else self.issue(name)


def _general(host: str) -> x509.GeneralName:
    try:
        return x509.IPAddress(ipaddress.ip_address(host))
    except ValueError:
        return x509.DNSName(host)
