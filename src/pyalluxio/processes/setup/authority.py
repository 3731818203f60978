"""The certificate authority of a secure cluster: two PEM files in a folder, and the certificates that it signs.

The certificates have the extensions that the strict checks of Python 3.13 demand. Keys are unencrypted PKCS #8, the
only format that Java clients read.
"""

from __future__ import annotations

import ipaddress
import secrets
from collections.abc import Sequence
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Final

from cryptography import x509
from cryptography.exceptions import InvalidSignature, UnsupportedAlgorithm
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec, rsa
from cryptography.x509.oid import ExtendedKeyUsageOID, NameOID

from pyalluxio.conf import text_file
from pyalluxio.errors import ConfigurationError, InvalidArgument
from pyalluxio.processes.setup.secure_files import CA_FILE, CA_KEY_FILE, write_file
from pyalluxio.wire.auth.callers import NODE_UNIT

AUTHORITY_DAYS: Final = 7300
COMMON_NAME_BYTES_MAX: Final = 64
# A certificate is valid at once on a host whose clock is a little behind.
BACKDATED: Final = timedelta(hours=1)

_PEM: Final = serialization.Encoding.PEM
_KEY_USAGES: Final = (
    *("digital_signature", "content_commitment", "key_encipherment", "data_encipherment", "key_agreement"),
    *("key_cert_sign", "crl_sign", "encipher_only", "decipher_only"),
)

PrivateKey = ec.EllipticCurvePrivateKey | rsa.RSAPrivateKey


class Authority:
    """An authority with its key. Those of Helm and of openssl can be read, too."""

    def __init__(self, certificate: x509.Certificate, key: PrivateKey) -> None:
        self._certificate = certificate
        self._key = key

    @classmethod
    def new(cls) -> Authority:
        """Return a new authority, which exists only in memory until it is saved."""
        key = new_key()
        # Two authorities with one name could not be told apart in a file that has both.
        name = x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, f"alluxio authority {secrets.token_hex(4)}")])
        builder = _builder(name, name, key.public_key(), datetime.now(UTC) + timedelta(days=AUTHORITY_DAYS))
        builder = builder.add_extension(x509.BasicConstraints(ca=True, path_length=0), critical=True)
        builder = builder.add_extension(_key_usage("key_cert_sign", "crl_sign"), critical=True)
        return cls(builder.sign(key, hashes.SHA256()), key)

    @classmethod
    def read(cls, folder: Path) -> Authority | None:
        """Return the authority in a folder; None if it has no key.

        Raises:   ConfigurationError: its files cannot be used, or it has expired.
        """
        try:
            (folder / CA_KEY_FILE).stat()
        except (FileNotFoundError, NotADirectoryError):
            return None
        except OSError as error:
            raise ConfigurationError(f"Cannot read {folder}: {error.strerror}. Run this as its owner.") from None
        certificate, key = read_certificates(folder / CA_FILE)[0], read_key(folder / CA_KEY_FILE)
        if certificate.public_key() != key.public_key():
            raise ConfigurationError(f"{folder / CA_KEY_FILE} is not the key of {folder / CA_FILE}: restore both.")
        if certificate.not_valid_after_utc <= datetime.now(UTC):
            raise ConfigurationError(
                f"The authority in {folder} has expired: move it aside, and run `alluxio init secure --replace`."
            )
        return cls(certificate, key)

    def save(self, folder: Path) -> None:
        """Write both files. The key is last, because an authority exists once its key does."""
        write_file(folder / CA_FILE, self.pem.encode(), folder_mode=0o700)
        write_file(folder / CA_KEY_FILE, key_pem(self._key), mode=0o600)

    @property
    def pem(self) -> str:
        return self._certificate.public_bytes(_PEM).decode()

    @property
    def key_pem(self) -> str:
        return key_pem(self._key).decode()

    def sign(
        self,
        public_pem: str,
        name: str,
        days: int,
        hosts: Sequence[str] = (),
        *,
        is_node: bool = False,
        serial: int = 0,
    ) -> x509.Certificate:
        """Return the certificate of a public key. It is valid for `hosts`, and ends with the authority at the latest.

        Raises:   InvalidArgument: the name or a host cannot be in a certificate.
        """
        if not 0 < len(name.encode()) <= COMMON_NAME_BYTES_MAX:
            raise InvalidArgument(f"{name!r} does not fit into a certificate: use 1 to {COMMON_NAME_BYTES_MAX} bytes.")
        public = serialization.load_pem_public_key(public_pem.encode())
        assert isinstance(public, ec.EllipticCurvePublicKey), "keys come from new_key"
        units = [x509.NameAttribute(NameOID.ORGANIZATIONAL_UNIT_NAME, NODE_UNIT)] if is_node else []
        subject = x509.Name([*units, x509.NameAttribute(NameOID.COMMON_NAME, name)])
        end = min(datetime.now(UTC) + timedelta(days=days), self._certificate.not_valid_after_utc)
        purposes = [ExtendedKeyUsageOID.CLIENT_AUTH, *([ExtendedKeyUsageOID.SERVER_AUTH] if hosts else [])]
        builder = (
            _builder(subject, self._certificate.subject, public, end, serial)
            .add_extension(x509.BasicConstraints(ca=False, path_length=None), critical=True)
            .add_extension(_key_usage("digital_signature"), critical=True)
            .add_extension(x509.ExtendedKeyUsage(purposes), critical=False)
            .add_extension(self._key_identifier(), critical=False)
        )
        if hosts:
            builder = builder.add_extension(x509.SubjectAlternativeName(map(_general_name, hosts)), critical=False)
        return builder.sign(self._key, hashes.SHA256())

    def _key_identifier(self) -> x509.AuthorityKeyIdentifier:
        """Return the identifier that the authority has for its key: tools compute it in different ways."""
        try:
            own = self._certificate.extensions.get_extension_for_class(x509.SubjectKeyIdentifier)
        except x509.ExtensionNotFound:
            return x509.AuthorityKeyIdentifier.from_issuer_public_key(self._key.public_key())
        return x509.AuthorityKeyIdentifier.from_issuer_subject_key_identifier(own.value)


def new_key() -> ec.EllipticCurvePrivateKey:
    return ec.generate_private_key(ec.SECP256R1())


def key_pem(key: PrivateKey) -> bytes:
    return key.private_bytes(_PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption())


def public_pem(key: PrivateKey) -> str:
    return key.public_key().public_bytes(_PEM, serialization.PublicFormat.SubjectPublicKeyInfo).decode()


def certificate_pem(certificate: x509.Certificate) -> str:
    return certificate.public_bytes(_PEM).decode()


def parse_certificate(pem: str) -> x509.Certificate:
    return x509.load_pem_x509_certificate(pem.encode())


def read_certificates(file: Path) -> list[x509.Certificate]:
    """Return the certificates in a file, at least one. Raises ConfigurationError."""
    try:
        return x509.load_pem_x509_certificates(text_file.read(str(file)).content.encode())
    except ValueError:
        raise ConfigurationError(f"{file} is not a certificate in PEM format: restore it.") from None


def read_key(file: Path) -> PrivateKey:
    """Return the key in a file. Raises ConfigurationError."""
    try:
        key = serialization.load_pem_private_key(text_file.read(str(file)).content.encode(), None)
    except (ValueError, TypeError, UnsupportedAlgorithm):
        key = None
    if not isinstance(key, PrivateKey):
        raise ConfigurationError(f"{file} is not an unencrypted RSA or EC key in PEM format: restore it.")
    return key


def is_signed_by(certificate: x509.Certificate, authority_pem: str) -> bool:
    try:
        certificate.verify_directly_issued_by(parse_certificate(authority_pem))
    except (ValueError, TypeError, InvalidSignature):
        return False
    return True


def common_name(certificate: x509.Certificate) -> str:
    return ",".join(str(each.value) for each in certificate.subject.get_attributes_for_oid(NameOID.COMMON_NAME))


def hosts_of(certificate: x509.Certificate) -> list[str]:
    """Return the names and addresses that a certificate is valid for."""
    try:
        names = certificate.extensions.get_extension_for_class(x509.SubjectAlternativeName).value
    except x509.ExtensionNotFound:
        return []
    return [*names.get_values_for_type(x509.DNSName), *map(str, names.get_values_for_type(x509.IPAddress))]


def _builder(
    subject: x509.Name, issuer: x509.Name, public: ec.EllipticCurvePublicKey, end: datetime, serial: int = 0
) -> x509.CertificateBuilder:
    start = datetime.now(UTC) - BACKDATED
    builder = x509.CertificateBuilder(issuer, subject, public, serial or x509.random_serial_number())
    builder = builder.not_valid_before(start).not_valid_after(end)
    return builder.add_extension(x509.SubjectKeyIdentifier.from_public_key(public), critical=False)


def _key_usage(*allowed: str) -> x509.KeyUsage:
    return x509.KeyUsage(**{usage: usage in allowed for usage in _KEY_USAGES})


def _general_name(host: str) -> x509.GeneralName:
    try:
        return x509.IPAddress(ipaddress.ip_address(host))
    except ValueError:
        labels = host.removeprefix("*.").split(".")
    if not all(label.isascii() and label.replace("-", "a").replace("_", "a").isalnum() for label in labels):
        raise InvalidArgument(f"{host!r} is not a host name or an address: write it without scheme and port.")
    return x509.DNSName(host)
