"""What users prove their identity with: tokens of the cluster, JWTs, and certificates. Pure: no I/O, no clock.

A token is a prefix, by which secret scanners recognize it, and 256 random bits. The cluster stores only its SHA-256.
The first digits of that hash are the token's id, which is public.
"""

from __future__ import annotations

import re
import time
from typing import Final, NamedTuple

from pyalluxio.errors import InvalidArgument, Unauthenticated

TOKEN_PREFIX: Final = "alxt_"
TOKEN_BYTES: Final = 32
TOKEN_ID_DIGITS: Final = 16
# A JWT with two hundred groups has about this length.
SECRET_LENGTH_MAX: Final = 16_000

_TOKEN: Final = re.compile(rf"{TOKEN_PREFIX}[A-Za-z0-9_-]{{43}}")
_JWT: Final = re.compile(r"[A-Za-z0-9_-]+\.[A-Za-z0-9_-]+\.[A-Za-z0-9_-]*")
# RFC 5280 allows 20 bytes, but some authorities use more.
_SERIAL: Final = re.compile(r"[0-9A-F]{1,128}")


class Credential(NamedTuple):
    """Either a `secret`, which is a token or a JWT, or the `serial` number of a certificate that TLS has verified."""

    secret: str = ""
    serial: str = ""

    def __repr__(self) -> str:
        return f"Credential(serial={self.serial!r})" if self.serial else "Credential(secret=<hidden>)"


def is_token(secret: str) -> bool:
    """Return whether a secret has the form of the cluster's own tokens."""
    return _TOKEN.fullmatch(secret) is not None


def check_form(secret: str) -> None:
    """Raise Unauthenticated unless a secret has the form of a token or of a JWT."""
    if len(secret) > SECRET_LENGTH_MAX:
        raise Unauthenticated(f"The token has {len(secret)} characters; at most {SECRET_LENGTH_MAX} are accepted.")
    if not is_token(secret) and not _JWT.fullmatch(secret):
        raise Unauthenticated(
            "The token is neither a JWT nor one from `alluxio auth token create`: check that it was copied completely."
        )


def hash_of(token: str) -> str:
    """Return the SHA-256 of a token, in hexadecimal. A token is random, so it needs neither a salt nor a slow hash."""
    from hashlib import sha256  # not at the top: most commands do not need it

    return sha256(token.encode()).hexdigest()


def id_of(token_hash: str) -> str:
    """Return the id of the token with this hash."""
    return token_hash[:TOKEN_ID_DIGITS]


def parse_serial(text: str) -> str:
    """Return a serial number in upper case without leading zeros; it may be written as `openssl x509` prints it.

    Raises:   InvalidArgument.
    """
    digits = text.strip().upper().removeprefix("SERIAL=").removeprefix("0X").replace(":", "")
    if not _SERIAL.fullmatch(digits):
        raise InvalidArgument(
            "A serial number has up to 128 hexadecimal digits: `openssl x509 -noout -serial -in FILE` prints it."
        )
    return digits.lstrip("0") or "0"


def utc(time_ms: int) -> str:
    """Return a time in ms since 1970 as messages about credentials show it."""
    return time.strftime("%Y-%m-%d %H:%M:%S UTC", time.gmtime(time_ms // 1000))
