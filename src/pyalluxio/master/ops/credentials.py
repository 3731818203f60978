"""Creates and revokes tokens, and revokes certificates.

Rule 1: users manage their own tokens, and superusers those of everyone. A caller that acts for another user manages
        none, and a limited token only itself and the tokens that were created with it.
Rule 2: a token never gives more than the credential that created it. It inherits its limits, ends no later than a
        token or a JWT that created it, and is revoked with the token or the certificate that created it.
Rule 3: the numbers of tokens and of revoked certificates are bounded, so an operation may read all of them.
"""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Iterable
from typing import Final, NamedTuple

from pyalluxio import path as paths
from pyalluxio.errors import (
    AccessDenied,
    AlreadyExists,
    FailedPrecondition,
    InvalidArgument,
    NotFound,
    ResourceExhausted,
    Unauthenticated,
)
from pyalluxio.journal.entries import CertificateRestoredEntry, CertificateRevokedEntry, TokenEntry, TokenRemovedEntry
from pyalluxio.master.ops import checks
from pyalluxio.master.ops.context import OpContext, ReadContext
from pyalluxio.master.state.features import Feature, is_on, why_off
from pyalluxio.master.state.tx import REVOKED_CERTIFICATES, TOKENS, ReadTx
from pyalluxio.wire.auth.credentials import id_of, utc
from pyalluxio.wire.auth.sasl import CERTIFICATE, TOKEN, Identity

LIFETIME_MAX: Final = "alluxio.security.token.lifetime.max"
DEFAULT_LIFETIME_MS: Final = 30 * 86_400_000
TOKENS_MAX: Final = 10_000
TOKENS_OF_USER_MAX: Final = 200
REVOKED_CERTIFICATES_MAX: Final = 10_000
PATHS_MAX: Final = 32
PATH_CHARACTERS_MAX: Final = 4096  # of all paths of a token
TEXT_LENGTH_MAX: Final = 256
# In a shared cache these parents replace the certificate of a master, so that a token outlives the host that made it.
INVITATION: Final = "invitation"
ANY_MASTER: Final = "any master"
_YEAR_10000_MS: Final = 253_402_300_800_000


class TokenRequest(NamedTuple):
    """user "": the caller.  lifetime_ms None: the default, or as much of it as the caller can give.

    groups, parent  in place of the caller's; only the master itself sets these
    """

    secret_hash: str
    user: str = ""
    lifetime_ms: int | None = None
    is_read_only: bool = False
    paths: tuple[str, ...] = ()
    comment: str = ""
    groups: tuple[str, ...] = ()
    parent: str = ""


def find(tx: ReadTx, token_id: str) -> TokenEntry | None:
    """Return the token with an id, which may have expired."""
    for secret_hash, token in tx.scan(TOKENS, token_id):
        return token if id_of(secret_hash) == token_id else None
    return None


def identity_of(token: TokenEntry) -> Identity:
    user, token_id = token.user, id_of(token.secret_hash)
    return Identity(user, user, TOKEN, token.groups, token.is_read_only, token.paths, token_id, token.expires_ms)


def is_invited(tx: ReadTx, token: TokenEntry) -> bool:
    """Return whether a token comes from `alluxio invite`, or was created with one that does."""
    seen, parent = set(), token.parent
    while parent.startswith(f"{TOKEN}:") and parent not in seen:
        seen.add(parent)
        found = find(tx, parent.partition(":")[2])
        parent = "" if found is None else found.parent
    return parent == INVITATION


def parent_in_shared_cache(caller: Identity, request: TokenRequest) -> str:
    """Return the `parent` of a request. A read-only token from a master, as for monitoring, stays when that one leaves.

    That gives a master nothing new, since it can invite a reader. The logins of workers have paths, and do not count.
    """
    return ANY_MASTER if request.is_read_only and caller.is_node and not caller.paths else ""


# --- tokens ----------------------------------------------------------------------------------------------------------


def create(context: OpContext, caller: Identity, request: TokenRequest, lifetime_max_ms: int) -> TokenEntry:
    """Create a token, and return it. A request that is repeated returns the same one."""
    _check_may_change(context, caller)
    user = _checked_text("user", request.user or caller.user)
    if user != caller.user:
        checks.check_superuser(context)
    if not re.fullmatch(r"[0-9a-f]{64}", request.secret_hash):
        raise InvalidArgument("The hash of a token must be a SHA-256 in 64 hexadecimal digits, in lower case.")
    parent = request.parent or _as_parent(caller)
    if (known := find(context.tx, id_of(request.secret_hash))) is not None:
        if (known.secret_hash, known.user, known.parent) != (request.secret_hash, user, parent):
            raise AlreadyExists(f"Token {id_of(request.secret_hash)} exists already: draw another secret.")
        return known
    token = TokenEntry(
        secret_hash=request.secret_hash,
        user=user,
        created_ms=context.now_ms,
        expires_ms=_expiry_ms(context.now_ms, caller, request.lifetime_ms, lifetime_max_ms),
        is_read_only=request.is_read_only or caller.is_read_only,
        paths=_paths(caller, request.paths),
        groups=caller.groups if user == caller.user else request.groups,
        comment=_checked_text("comment", request.comment),
        creator=caller.user,
        parent=parent,
    )
    _check_room(remove_expired(context), user)
    context.emit(token)
    return token


def managed(context: ReadContext, caller: Identity) -> list[TokenEntry]:
    """Return the valid tokens that a caller may see and revoke, the oldest first."""
    _check_is_own(caller)
    tokens = [token for _, token in context.tx.scan(TOKENS) if token.expires_ms > context.now_ms]
    if caller.is_read_only or caller.paths:
        own = [token for token in tokens if caller.method == TOKEN and id_of(token.secret_hash) == caller.credential]
        tokens = [*own, *_descendants(tokens, _as_parent(caller))] if own else []
    elif not checks.is_superuser(context):
        tokens = [token for token in tokens if token.user == caller.user]
    return sorted(tokens, key=lambda token: token.created_ms)


def revoke(context: OpContext, caller: Identity, token_id: str) -> list[TokenEntry]:
    """Revoke a token and those that were created with it; return them, itself first."""
    _check_may_change(context, caller)
    token = next((each for each in managed(context, caller) if id_of(each.secret_hash) == token_id), None)
    if token is None:
        # The text is not repeated: it may be a secret that was given by mistake.
        raise NotFound("No valid token that you may revoke has this id: `alluxio auth token list` shows them.")
    context.emit(TokenRemovedEntry(token.secret_hash))
    return [token, *_remove_descendants(context, f"{TOKEN}:{token_id}")]


def remove_expired(context: OpContext) -> list[TokenEntry]:
    """Remove the tokens that have expired, and return the others."""
    valid = []
    for secret_hash, token in list(context.tx.scan(TOKENS)):
        if token.expires_ms > context.now_ms:
            valid.append(token)
        else:
            context.emit(TokenRemovedEntry(secret_hash))
    return valid


def _expiry_ms(now_ms: int, caller: Identity, lifetime_ms: int | None, lifetime_max_ms: int) -> int:
    latest_ms = min(now_ms + lifetime_max_ms, _YEAR_10000_MS - 1)
    why = f"{LIFETIME_MAX} allows no more"
    # Certificates are renewed routinely, and an administrator's one must not limit the tokens of services.
    if not caller.has_certificate and caller.expires_ms < latest_ms:
        latest_ms, why = caller.expires_ms, "your own token expires then"
    if lifetime_ms is None:
        return min(now_ms + DEFAULT_LIFETIME_MS, latest_ms)
    if lifetime_ms <= 0:
        raise InvalidArgument(f"The lifetime of a token is {lifetime_ms} ms; it must be positive.")
    if now_ms + lifetime_ms > latest_ms:
        raise InvalidArgument(f"The token may last until {utc(latest_ms)}, because {why}: choose a shorter lifetime.")
    return now_ms + lifetime_ms


def _paths(caller: Identity, requested: tuple[str, ...]) -> tuple[str, ...]:
    if len(requested) > PATHS_MAX or sum(map(len, requested)) > PATH_CHARACTERS_MAX:
        raise InvalidArgument(
            f"A token may have {PATHS_MAX} paths with {PATH_CHARACTERS_MAX} characters in all: name a common folder."
        )
    tops = tuple(dict.fromkeys(map(paths.parse_own, requested)))
    for top in tops:
        if caller.paths and not any(paths.has_prefix(top, own) for own in caller.paths):
            raise AccessDenied(f"{top} is outside the paths of your own token: {', '.join(caller.paths)}.")
    return tops or caller.paths


def _checked_text(name: str, text: str) -> str:
    if not isinstance(text, str) or len(text) > TEXT_LENGTH_MAX or not text.isprintable():
        raise InvalidArgument(f"The {name} of a token must have at most {TEXT_LENGTH_MAX} characters, all printable.")
    return text


def _check_room(tokens: list[TokenEntry], user: str) -> None:
    if sum(token.user == user for token in tokens) >= TOKENS_OF_USER_MAX:
        raise ResourceExhausted(f"{user} has {TOKENS_OF_USER_MAX} tokens, the maximum: revoke some.")
    if len(tokens) >= TOKENS_MAX:
        raise ResourceExhausted(f"The cluster has {TOKENS_MAX} tokens, the maximum: a superuser can revoke some.")


def _as_parent(caller: Identity) -> str:
    """Return how the tokens that a caller creates refer to its credential."""
    return f"{CERTIFICATE if caller.has_certificate else caller.method}:{caller.credential}"


def _descendants(tokens: Iterable[TokenEntry], parent: str) -> list[TokenEntry]:
    children: defaultdict[str, list[TokenEntry]] = defaultdict(list)
    for token in tokens:
        children[token.parent].append(token)
    descendants = children.pop(parent, [])
    for token in descendants:  # which grows meanwhile
        descendants.extend(children.pop(f"{TOKEN}:{id_of(token.secret_hash)}", ()))
    return descendants


def _remove_descendants(context: OpContext, parent: str) -> list[TokenEntry]:
    descendants = _descendants(remove_expired(context), parent)
    for token in descendants:
        context.emit(TokenRemovedEntry(token.secret_hash))
    return descendants


# --- certificates ----------------------------------------------------------------------------------------------------


def revoke_certificate(context: OpContext, caller: Identity, serial: str) -> list[TokenEntry]:
    """Revoke a certificate, and return the tokens that are revoked with it."""
    _check_may_change(context, caller)
    checks.check_superuser(context)
    if caller.has_certificate and caller.credential == serial:
        raise FailedPrecondition(
            f"You are logged in with certificate {serial}, and would lock yourself out: use another one to revoke it."
        )
    return add_revoked(context, serial)


def add_revoked(context: OpContext, serial: str) -> list[TokenEntry]:
    """Like `revoke_certificate`, for a caller whose right has been checked."""
    if context.tx.get(REVOKED_CERTIFICATES, serial) is None:
        if sum(1 for _ in context.tx.scan(REVOKED_CERTIFICATES)) >= REVOKED_CERTIFICATES_MAX:
            raise ResourceExhausted(
                f"{REVOKED_CERTIFICATES_MAX} certificates are revoked, the maximum: remove expired ones from the list "
                "with `alluxio auth certificate restore`."
            )
        context.emit(CertificateRevokedEntry(serial, context.now_ms))
    return _remove_descendants(context, f"{CERTIFICATE}:{serial}")


def restore_certificate(context: OpContext, caller: Identity, serial: str) -> bool:
    """Accept a certificate again; return whether it was revoked."""
    _check_may_change(context, caller)
    checks.check_superuser(context)
    if context.tx.get(REVOKED_CERTIFICATES, serial) is None:
        return False
    context.emit(CertificateRestoredEntry(serial))
    return True


# --- work that outlasts its login ------------------------------------------------------------------------------------


def lineage(context: ReadContext, caller: Identity) -> tuple[str, ...]:
    """Return the caller's credential and those that it was created with, as far as they can be revoked.

    Each is `certificate:SERIAL` or `token:ID:EXPIRY`. The caller's alone would not do: a thief could use a token that
    he has created for a second.
    """
    found: dict[str, str] = {}
    name = _as_parent(caller) if is_on(context.tx, Feature.EXTENSIONS) else ""
    while name.startswith(f"{TOKEN}:") and name not in found:
        token = find(context.tx, name.partition(":")[2])
        found[name] = f"{name}:{caller.expires_ms if token is None else token.expires_ms}"
        name = "" if token is None else token.parent
    return (*found.values(), *([name] if name.startswith(f"{CERTIFICATE}:") else []))


def revoked_in(context: ReadContext, credentials: Iterable[str]) -> str:
    """Return a revoked credential of a `lineage`, as users name it; "" if there is none. Expired ones do not count."""
    for each in credentials:
        kind, name, *expiry = each.split(":")
        if kind == TOKEN:
            is_revoked = context.now_ms < int(expiry[0]) and find(context.tx, name) is None
        else:
            is_revoked = context.tx.get(REVOKED_CERTIFICATES, name) is not None
        if is_revoked:
            return f"{kind} {name}"
    return ""


# --- callers ---------------------------------------------------------------------------------------------------------


def _check_is_own(caller: Identity) -> None:
    if caller.user != caller.connection_user:
        raise AccessDenied(f"{caller.connection_user} acts for {caller.user}, and cannot manage credentials that way.")


def _check_may_change(context: OpContext, caller: Identity) -> None:
    """Check the caller's credential again: its login lasts a few seconds longer, in which it could replace itself."""
    _check_is_own(caller)
    if not is_on(context.tx, Feature.EXTENSIONS):
        raise FailedPrecondition(why_off(Feature.EXTENSIONS))
    if caller.has_certificate:
        is_revoked = context.tx.get(REVOKED_CERTIFICATES, caller.credential) is not None
    else:
        is_revoked = caller.method == TOKEN and find(context.tx, caller.credential) is None
    if is_revoked or caller.expires_ms <= context.now_ms:
        raise Unauthenticated("The credential of this login has expired or was revoked: get a new one.")
