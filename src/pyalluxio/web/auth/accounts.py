"""The accounts for the pages: the users of a password file made by `htpasswd -B`, and the holder of the token.

The file is read at each check, so that a removed user or a changed password takes effect at once. Neither passwords nor
hashes nor the token are ever logged.
"""

from __future__ import annotations

import hashlib
import hmac
import logging
from dataclasses import dataclass, field
from pathlib import Path

from pyalluxio.conf import Configuration, text_file
from pyalluxio.conf.host import process_user
from pyalluxio.errors import ConfigurationError
from pyalluxio.wire.auth.sasl import Identity

log = logging.getLogger(__name__)

PASSWORD_FILE = "alluxio.web.admin.password.file"
TOKEN = "alluxio.web.admin.token"
TOKEN_CHARACTERS_MIN = 16
# The maximum length for bcrypt; its library refuses more, others truncate it.
PASSWORD_BYTES_MAX = 72
_BCRYPT = ("$2y$", "$2b$", "$2a$")


@dataclass(frozen=True, slots=True)
class Person:
    """An authenticated user.

    proof     shows whether the password is still valid; "" after a login with the cluster's credentials
    verified  the identity in secure mode
    token     the cluster's token or the JWT that was used
    """

    user: str
    proof: str
    verified: Identity | None = None
    token: str = field(default="", repr=False)

    @property
    def identity(self) -> Identity:
        return self.verified or Identity(self.user, self.user)


class Accounts:
    """The accounts of a process. All methods but `of` may block, and must run in a thread."""

    def __init__(self, file: Path | None, token: str = "", token_user: str = "") -> None:
        """token_user   the user for logins with the token"""
        self.file = file
        self.has_token = bool(token)
        self._token = token.encode()
        self._token_user = token_user

    @classmethod
    def of(cls, conf: Configuration) -> Accounts | None:
        """Return those of the configuration; None if logins are disabled.

        Raises:   ConfigurationError: the token is too short.
        """
        file, token = conf.text_or_none(PASSWORD_FILE), conf.text_or_none(TOKEN) or ""
        if not file and not token:
            return None
        if token and len(token) < TOKEN_CHARACTERS_MIN:
            raise ConfigurationError(
                f"{TOKEN} has {len(token)} characters, and anyone who guesses it can delete all files: set one of at "
                f"least {TOKEN_CHARACTERS_MIN}, such as the output of `openssl rand -hex 16`."
            )
        own = conf.text_or_none("alluxio.security.login.username") or process_user()
        return cls(Path(file) if file else None, token, own)

    def check(self, user: str, secret: str) -> Person | None:
        """Return the user with this password, or with this token if the name is empty; None if it is wrong."""
        if not user:
            is_right = self.has_token and hmac.compare_digest(self._token, secret.encode())
            return Person(self._token_user, _digest(self._token)) if is_right else None
        known = self._passwords()
        # An unknown name takes as long as a wrong password, or an attacker could find out which accounts exist.
        hashed = known.get(user) or next(iter(known.values()), "")
        is_right = _matches(secret, hashed)
        return Person(user, _digest(hashed.encode())) if is_right and user in known else None

    def is_valid(self, person: Person) -> bool:
        """Return whether the credentials of an earlier login are still valid."""
        if self.has_token and hmac.compare_digest(person.proof, _digest(self._token)):
            return True
        hashed = self._passwords().get(person.user)
        return hashed is not None and hmac.compare_digest(person.proof, _digest(hashed.encode()))

    def _passwords(self) -> dict[str, str]:
        """Return the hash of each user's password."""
        if self.file is None:
            return {}
        try:
            lines = text_file.read_lines(str(self.file))
        except ConfigurationError as error:
            log.warning("Logging in to the pages with a password is not possible: %s", error)
            return {}
        found = {}
        for number, line in enumerate(lines, start=1):
            user, has_colon, hashed = (part.strip() for part in line.partition(":"))
            if not user or user.startswith("#"):
                continue
            if hashed.startswith(_BCRYPT):
                found[user] = hashed
            elif not has_colon:  # it may be a password or a hash
                log.warning("%s, line %d is ignored: write USER:HASH, as `htpasswd -B` does.", self.file, number)
            else:
                log.warning("%s, line %d: the password of %s is not hashed by `htpasswd -B`.", self.file, number, user)
        return found


def _matches(secret: str, hashed: str) -> bool:
    import bcrypt

    if not hashed:
        return False
    try:
        return bcrypt.checkpw(secret.encode()[:PASSWORD_BYTES_MAX], hashed.encode())
    except ValueError:  # a damaged hash
        return False


def _digest(secret: bytes) -> str:
    return hashlib.sha256(secret).hexdigest()
