"""Where a client gets the token or the JWT that it logs in with: from a file, or from a variable."""

from __future__ import annotations

import logging
import os
from collections.abc import Callable
from typing import TYPE_CHECKING, Final

from pyalluxio.conf import text_file
from pyalluxio.errors import ConfigurationError, Unauthenticated
from pyalluxio.passwords import without_passwords
from pyalluxio.wire.auth.credentials import check_form
from pyalluxio.wire.auth.tls import CA, ENABLED

if TYPE_CHECKING:
    from pyalluxio.conf import Configuration

log = logging.getLogger(__name__)

FILE: Final = "alluxio.security.token.file"
VARIABLE: Final = "ALLUXIO_TOKEN"
# Masters and workers log in with their certificates, even if they share a file or an environment with clients.
_ROLES: Final = ("client", "fuse", "proxy")


def token_source(configuration: Configuration) -> Callable[[], str] | None:
    """Return the function that gives a client its current token; None if it has none.

    Like other variables, ALLUXIO_TOKEN takes precedence over the site file, but not over options of the program.

    Raises:   ConfigurationError: TLS is off, or there is no token where one is configured.
    """
    if configuration.role not in _ROLES:
        return None
    path, text = configuration.text_or_none(FILE), os.environ.get(VARIABLE, "")
    if text.strip() and (not path or configuration.source(FILE).startswith("SITE_PROPERTY")):
        _require_tls(configuration, VARIABLE)
        token = _token_in(text, VARIABLE)
        return lambda: token
    if not path:
        return None
    if "/" not in path and without_passwords(path) != path:
        raise ConfigurationError(f"{FILE} contains a token instead of the name of a file: put it into {VARIABLE}.")
    _require_tls(configuration, FILE)
    return TokenFile(path).read


class TokenFile:
    """A file that may be replaced at any time. While it is missing or half written, the last token stays in use."""

    def __init__(self, path: str) -> None:
        """Raises:   ConfigurationError: it has no token now."""
        # A program may change its working directory later. Links stay unresolved: Kubernetes rotates them.
        self._path = os.path.abspath(os.path.expanduser(path))  # noqa: PTH100, PTH111
        self._token = self._load()

    def read(self) -> str:
        try:
            self._token = self._load()
        except ConfigurationError as error:
            log.warning("The previous token stays in use. %s", error)
        return self._token

    def _load(self) -> str:
        try:
            text = text_file.read(self._path).content
        except ConfigurationError as error:
            raise ConfigurationError(f"{error} It is set as {FILE}.") from None
        return _token_in(text, f"{self._path} ({FILE})")


def _token_in(text: str, where: str) -> str:
    token = text.strip()
    try:
        check_form(token)
    except Unauthenticated as error:
        why = error if token else "It is empty."
        raise ConfigurationError(f"{where} contains no usable token. {why}") from None
    return token


def _require_tls(configuration: Configuration, name: str) -> None:
    if not configuration.boolean(ENABLED):
        raise ConfigurationError(
            f"{name} is set, but a token is sent only over TLS: set {ENABLED}=true and {CA}, or unset {name}."
        )
