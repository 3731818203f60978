"""Who this client is to a cluster in secure mode, and the credentials that it may manage. Times are ms since 1970."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any, NamedTuple

from pyalluxio.errors import InvalidArgument, Unimplemented
from pyalluxio.path import parse_own, require_utf8
from pyalluxio.wire.auth.credentials import TOKEN_BYTES, TOKEN_PREFIX, hash_of, id_of, is_token, parse_serial
from pyalluxio.wire.auth.sasl import Identity
from pyalluxio.wire.methods import method

if TYPE_CHECKING:
    from pyalluxio.client.masters.master_client import MasterClient

_LIFETIME_MAX_MS = 1 << 62


class Token(NamedTuple):
    """A token without its secret. It is limited to `paths`, if there are any."""

    id: str
    user: str
    created_ms: int
    expires_ms: int
    is_read_only: bool
    paths: tuple[str, ...]
    comment: str
    creator: str


@dataclass(frozen=True, slots=True)
class NewToken:
    """`secret` is what clients log in with. The cluster does not know it, so it cannot be shown again."""

    secret: str = field(repr=False)
    info: Token


class Auth:
    """The calls for credentials; all but the first two raise FailedPrecondition outside secure mode."""

    def __init__(self, master: MasterClient) -> None:
        self._master = master

    async def whoami(self) -> Identity:
        """Return this client's user and limits as the leader sees them. Its `method` is "" if it is not verified.

        Raises:   Unimplemented: the masters are official ones.
        """
        from pyalluxio.wire.auth.auth_messages import identity_of

        return identity_of(await self._call("WhoAmI"))

    async def verified_user(self) -> str:
        """Return this client's user if the cluster is in secure mode, and "" in any other cluster."""
        try:
            identity = await self.whoami()
        except Unimplemented:
            return ""
        return identity.user if identity.method else ""

    async def create_token(
        self,
        *,
        user: str = "",
        lifetime_ms: int | None = None,
        read_only: bool = False,
        paths: Iterable[str] = (),
        comment: str = "",
    ) -> NewToken:
        """Create a token. It also gets the limits of this client's own token.

        user:         by default this client's; another one needs a superuser.
        lifetime_ms:  by default 30 days, or until this client's own token expires.
        paths:        the only folders and files that it may use.
        """
        import secrets

        if lifetime_ms is not None and not 0 < lifetime_ms < _LIFETIME_MAX_MS:
            raise InvalidArgument(f"A token cannot last {lifetime_ms} ms: give a lifetime such as an hour or 30 days.")
        require_utf8(user + comment)
        secret = TOKEN_PREFIX + secrets.token_urlsafe(TOKEN_BYTES)
        reply = await self._call(
            "CreateToken",
            secret_hash=hash_of(secret),
            user=user,
            lifetime_ms=lifetime_ms,
            is_read_only=read_only,
            paths=[parse_own(path) for path in ([paths] if isinstance(paths, str) else paths)],
            comment=comment,
        )
        return NewToken(secret, _token(reply))

    async def tokens(self, user: str = "") -> list[Token]:
        """Return the valid tokens that this client may revoke, or only those of `user`; the oldest first."""
        return [*map(_token, (await self._call("ListTokens", user=user)).tokens)]

    async def revoke_token(self, token: str) -> list[Token]:
        """Revoke a token, given by its id or its secret; return it, and the tokens that were created with it.

        Raises:   NotFound: there is no such token, or it belongs to another user.
        """
        token = token.strip()
        token_id = id_of(hash_of(token)) if is_token(token) else token.lower()
        return [*map(_token, (await self._call("RevokeToken", id=token_id)).tokens)]

    async def revoked_certificates(self) -> dict[str, int]:
        """Return the serial numbers of the revoked certificates, and since when they are. For superusers."""
        reply = await self._call("ListRevokedCertificates")
        return dict(sorted(reply.revoked_ms.items(), key=lambda item: item[1]))

    async def revoke_certificate(self, serial: str) -> list[Token]:
        """Revoke a certificate by its hexadecimal serial number; return the tokens created with it. For superusers."""
        return [*map(_token, (await self._call("RevokeCertificate", serial=parse_serial(serial))).tokens)]

    async def restore_certificate(self, serial: str) -> bool:
        """Accept a certificate again, but not its tokens; return whether it was revoked. For superusers."""
        return bool((await self._call("RestoreCertificate", serial=parse_serial(serial))).was_revoked)

    async def _call(self, name: str, **fields: Any) -> Any:
        from pyalluxio.wire.auth.auth_messages import SERVICE  # most programs never need these messages

        rpc = method(SERVICE, name)
        try:
            return await self._master.call(rpc, rpc.request_class(**fields))
        except Unimplemented:
            raise Unimplemented("These masters do not verify users: that needs masters of pyalluxio.") from None


def _token(message: Any) -> Token:
    return Token(
        message.id,
        message.user,
        message.created_ms,
        message.expires_ms,
        message.is_read_only,
        tuple(message.paths),
        message.comment,
        message.creator,
    )
