"""A user's name together with what the user's credential adds and forbids. Pure.

Masters pass a caller on by name: from a handler to operations, intents and jobs. A `User` is such a name, and also
carries the `Terms` of the credential, so that they reach every permission check without a second argument. A user whose
credential has no terms, and every user outside secure mode, is a plain `str`.

A `User` equals its name. So a cache of answers needs `terms_of` in its key, and whatever outlives the process stores
`text_of`. Where only the name is meant, as for an owner, use `str(user)`.
"""

from __future__ import annotations

import json
from functools import lru_cache
from typing import Final, NamedTuple

from pyalluxio import path as paths
from pyalluxio.errors import AccessDenied, InvalidArgument
from pyalluxio.wire.auth.sasl import Identity

# Between the name and the terms in `text_of`. Only texts of nodes and of the journal are parsed.
_SEPARATOR: Final = "\x1f"


class Terms(NamedTuple):
    """The fields of `Identity` that permission checks use besides the name."""

    groups: tuple[str, ...] = ()
    is_read_only: bool = False
    paths: tuple[str, ...] = ()

    @property
    def is_limited(self) -> bool:
        return self.is_read_only or bool(self.paths)

    def covers(self, path: str) -> bool:
        """Return whether a path may be used; so may the temporary file with which a permitted one is written."""
        if not self.paths:
            return True
        final = paths.without_mark(path)
        return any(paths.has_prefix(path, top) or final == top for top in self.paths)

    def shows(self, path: str) -> bool:
        """Return whether a path may be used, or is a folder on the way to one that may."""
        return self.covers(path) or any(paths.is_below(top, path) for top in self.paths)

    def names_in(self, folder: str) -> set[str] | None:
        """Return the only names that a folder shows; None if it shows all."""
        if self.covers(folder):
            return None
        return {paths.relative(top, folder).partition("/")[0] for top in self.paths if paths.is_below(top, folder)}


NO_TERMS: Final = Terms()


class User(str):
    """A name with terms; made by `with_terms`."""

    __slots__ = ("terms",)
    terms: Terms


def with_terms(name: str, terms: Terms) -> str:
    """Return a name that carries `terms`."""
    if terms == NO_TERMS:
        return str(name)
    user = User(name)
    user.terms = terms
    return user


def terms_of(user: str | None) -> Terms:
    return user.terms if type(user) is User else NO_TERMS


@lru_cache(maxsize=4096)
def user_of(identity: Identity) -> str:
    """Return the user of an identity, with its terms."""
    return with_terms(identity.user, Terms(tuple(identity.groups), identity.is_read_only, tuple(identity.paths)))


def limited(user: str) -> AccessDenied:
    """Return the error for a limited credential in a call that administers the cluster."""
    return AccessDenied(f"user={user} has a limited credential; this needs a superuser with an unlimited one.")


def text_of(user: str) -> str:
    """Return a user with the terms as a plain string, for the journal, or for a node that logs in for this user."""
    terms = terms_of(user)
    if terms == NO_TERMS and _SEPARATOR not in user:
        return user
    # Without a dollar sign: the text may become the value of a property, in which ${…} would be replaced.
    return user + _SEPARATOR + json.dumps(terms, separators=(",", ":")).replace("$", "\\u0024")


@lru_cache(maxsize=4096)
def holder_of(identity: Identity) -> str:
    """Return the user and the terms of a login, to which its grants are bound."""
    return text_of(user_of(identity))


def from_text(text: str) -> str:
    """Return the user of `text_of`. Raises InvalidArgument."""
    name, has_terms, rest = text.rpartition(_SEPARATOR)
    if not has_terms:
        return text
    try:
        groups, is_read_only, tops = json.loads(rest)
        return with_terms(name, Terms(tuple(map(str, groups)), bool(is_read_only), tuple(map(str, tops))))
    except (ValueError, TypeError) as error:
        raise InvalidArgument(f"The groups and limits of user {name!r} cannot be read: {error}.") from None
