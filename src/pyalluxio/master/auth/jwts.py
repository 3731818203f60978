"""Verifies JWTs of OIDC providers and of Kubernetes: signature, issuer, audience and times.

An issuer's users and groups share their names with those of the cluster, and at many issuers people choose their own
names. So a token that names a privileged user is refused, and a supergroup in a token is ignored, unless the issuer's
property `privileged` lists that name.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Iterable
from functools import partial
from typing import Any, Final

from pyalluxio.conf import Configuration
from pyalluxio.errors import Unauthenticated
from pyalluxio.master.auth.issuer_keys import ALGORITHMS, IssuerKeys, Key, Timing
from pyalluxio.master.auth.issuers import PREFIX, Issuer, issuers_of
from pyalluxio.master.auth.key_download import download
from pyalluxio.wire.auth.sasl import JWT, Identity

JWT_LENGTH_MAX: Final = 32 * 1024
# How far an issuer's clock may be ahead. Expiry has no such allowance.
CLOCK_SKEW_S: Final = 60
_YEAR_10000_S: Final = 253_402_300_800


class JwtVerifier:
    """Verifies the JWTs of the configured issuers; thread-safe. It contacts an issuer only when a token needs it.

    is_privileged  returns whether a user is a superuser, or may act for others
    """

    def __init__(
        self,
        issuers: Iterable[Issuer],
        is_privileged: Callable[[str], bool],
        supergroups: Iterable[str],
        timing: Timing,
    ) -> None:
        self._issuers = {
            issuer.identifier: (issuer, IssuerKeys(issuer.identifier, partial(download, issuer), timing))
            for issuer in issuers
        }
        self._is_privileged = is_privileged
        self._supergroups = frozenset(supergroups)

    @classmethod
    def of(cls, conf: Configuration, is_superuser: Callable[[str], bool]) -> JwtVerifier:
        """Return the verifier for the properties, which may name no issuer.

        Raises:   ConfigurationError: the properties of an issuer are incomplete or unsafe.
        """

        def is_privileged(user: str) -> bool:
            rules = (f"alluxio.master.security.impersonation.{user}.{kind}" for kind in ("users", "groups"))
            # Workers take the user who runs them for a superuser.
            return user == conf.machine.user_name or any(rule in settings for rule in rules) or is_superuser(user)

        settings = conf.settings()
        supergroup = conf.text("alluxio.security.authorization.permission.supergroup")
        timing = Timing(
            conf.duration_ms(f"{PREFIX}refresh.interval") / 1000, conf.duration_ms(f"{PREFIX}outage.tolerance") / 1000
        )
        return cls(issuers_of(conf), is_privileged, [supergroup, *map(str.strip, supergroup.split(","))], timing)

    async def verify(self, token: str) -> Identity:
        """Return the identity in a token. It waits only if the issuer's keys must be downloaded, for some seconds.

        Raises:   Unauthenticated: the token is not valid; the message says why, and does not contain it.
                  Unavailable: the issuer cannot be reached, and the key is not known.
        """
        header, unverified = _parse(token)
        identifier = unverified.get("iss")
        if not isinstance(identifier, str) or identifier not in self._issuers:
            raise Unauthenticated(
                f"This cluster does not trust {identifier!r:.200}, the issuer of the JWT: use a token of another "
                f"issuer, or set {PREFIX}<name>.issuer on the masters."
            )
        issuer, keys = self._issuers[identifier]
        known = await keys.current()
        claims = _claims(token, header, issuer, known)
        key_id = header.get("kid")
        if claims is None and (key_id is None or all(key.id != key_id for key in known)):
            claims = _claims(token, header, issuer, await keys.renewed())
        if claims is None:
            raise Unauthenticated(f"The JWT is not signed by a current key of {identifier}: get a new token.")
        return self._identity(issuer, claims)

    def _identity(self, issuer: Issuer, claims: dict[str, Any]) -> Identity:
        user, groups = issuer.user_and_groups(claims)
        if user not in issuer.privileged and self._is_privileged(user):
            raise Unauthenticated(
                f"The JWT names {user}, who is a superuser or may act for others: use a certificate, or add {user} to "
                f"{issuer.key('privileged')} on the masters."
            )
        groups = tuple(group for group in groups if group not in self._supergroups or group in issuer.privileged)
        return Identity(user, user, JWT, groups, credential=issuer.name, expires_ms=int(claims["exp"] * 1000))


def _parse(token: str) -> tuple[dict[str, Any], dict[str, Any]]:
    """Return the header and the claims of a token, neither of them verified."""
    import jwt

    if len(token) > JWT_LENGTH_MAX:
        raise Unauthenticated(f"The JWT has {len(token)} characters; at most {JWT_LENGTH_MAX} are accepted.")
    try:
        parts = jwt.decode_complete(token, options={"verify_signature": False})
    except (jwt.PyJWTError, ValueError, RecursionError):
        raise Unauthenticated("The token is not a well-formed JWT: check that it is complete.") from None
    algorithm = parts["header"].get("alg")
    if not isinstance(algorithm, str) or algorithm not in ALGORITHMS:
        raise Unauthenticated(f"The JWT is signed with {algorithm!r:.20}: use one of {', '.join(ALGORITHMS)}.")
    return parts["header"], parts["payload"]


def _claims(token: str, header: dict[str, Any], issuer: Issuer, keys: Iterable[Key]) -> dict[str, Any] | None:
    """Return the verified claims of a token; None if none of the keys has signed it."""
    import jwt

    for key in keys:
        if header["alg"] not in key.algorithms or header.get("kid") not in (None, key.id):
            continue
        try:
            claims: dict[str, Any] = jwt.decode(
                token,
                key.public,
                algorithms=[header["alg"]],
                audience=issuer.audiences,
                issuer=issuer.identifier,
                leeway=CLOCK_SKEW_S,
                options={"require": ["exp", "aud"], "verify_exp": False},
            )
        except jwt.InvalidSignatureError:
            continue
        except jwt.InvalidAudienceError:
            raise Unauthenticated(
                f"The JWT is meant for another service: get one for the audience {' or '.join(issuer.audiences)}."
            ) from None
        except jwt.ImmatureSignatureError:
            raise Unauthenticated("The JWT is not valid yet: check the clocks of the issuer and the masters.") from None
        except (jwt.PyJWTError, ValueError, TypeError, OverflowError) as error:
            raise Unauthenticated(f"The JWT is not valid: {error!s:.200}.") from None
        _check_expiry(claims["exp"])
        return claims
    return None


def _check_expiry(expires_s: object) -> None:
    if not isinstance(expires_s, int | float) or not 0 <= expires_s < _YEAR_10000_S:
        raise Unauthenticated("The claim exp of the JWT is not a time in seconds since 1970: get a new token.")
    if expires_s <= time.time():
        end = time.strftime("%Y-%m-%d %H:%M:%S UTC", time.gmtime(expires_s))
        raise Unauthenticated(f"The JWT expired on {end}: get a new token.")
