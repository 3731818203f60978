"""The one word with which a host joins a shared cache: where that is, how to recognize it, and a secret. Pure.

    alxj_ROLE_ and, in Base64:  | 20 bytes: hash of the authority | 32: secret | the masters' addresses | 4: CRC |

The cluster keeps a hash of the secret among its other tokens, which are all listed, revoked and expire in one way. A
client's secret is an ordinary token. That of a master or a worker is hashed together with its role, so it is useless
for a login and for the other role.
"""

from __future__ import annotations

import base64
import hashlib
import re
import zlib
from dataclasses import dataclass, field
from typing import Final

from pyalluxio.conf.addresses import split
from pyalluxio.errors import InvalidArgument
from pyalluxio.processes.share.settings import CLIENT, ROLES
from pyalluxio.wire.auth.credentials import TOKEN_BYTES, TOKEN_PREFIX, hash_of

PREFIX: Final = "alxj_"
PIN_BYTES: Final = 20
_FORM: Final = re.compile(rf"{PREFIX}({'|'.join(ROLES)})_([A-Za-z0-9_-]{{76,4000}})")


@dataclass(frozen=True, slots=True)
class JoinToken:
    """`secret` has the form of an ordinary token."""

    role: str
    pin: bytes
    secret: str = field(repr=False)
    masters: tuple[str, ...]

    def text(self) -> str:
        body = self.pin + _decoded(self.secret.removeprefix(TOKEN_PREFIX)) + ",".join(self.masters).encode()
        return f"{PREFIX}{self.role}_{_encoded(body + zlib.crc32(body).to_bytes(4))}"

    @classmethod
    def parse(cls, text: str) -> JoinToken:
        """Raises:   InvalidArgument, which does not repeat the text."""
        match = _FORM.fullmatch("".join(text.split()))  # mail programs break long lines
        raw = _decoded(match[2]) if match and len(match[2]) % 4 != 1 else b""
        if match is None or zlib.crc32(raw[:-4]).to_bytes(4) != raw[-4:]:
            raise InvalidArgument(
                f"This is not a complete token for `join`: copy all of the word that begins with {PREFIX}, or get a "
                "new one with `alluxio invite` on a master."
            )
        end = PIN_BYTES + TOKEN_BYTES
        masters = tuple(raw[end:-4].decode(errors="replace").split(","))
        for address in masters:
            split(address)
        return cls(match[1], raw[:PIN_BYTES], TOKEN_PREFIX + _encoded(raw[PIN_BYTES:end]), masters)


def pin_of(certificate_der: bytes) -> bytes:
    return hashlib.sha256(certificate_der).digest()[:PIN_BYTES]


def stored_hash(role: str, secret: str) -> str:
    """Return what the cluster keeps of a secret."""
    return hash_of(secret if role == CLIENT else f"{role}:{secret}")


def _encoded(raw: bytes) -> str:
    return base64.urlsafe_b64encode(raw).decode().rstrip("=")


def _decoded(text: str) -> bytes:
    return base64.urlsafe_b64decode(text + "==")
