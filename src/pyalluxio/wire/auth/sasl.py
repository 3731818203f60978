"""SASL PLAIN as in Alluxio 2.9: determines the identity of a channel. Pure: no I/O, no clock.

Rules:

1. A client opens one authentication stream per logical channel and identifies the channel by a random id. Many channels
   share one TCP connection, so identity belongs to the id, never to the socket.
2. The message of SIMPLE is `authzid NUL user NUL password`; it is only checked that user and password are not
   empty. In secure mode any password but PASSWORD is a token.
3. The user is `authzid` if present, which the impersonation rules must allow, else `user`.
4. An id is registered before SUCCESS is sent and forgotten when its stream ends, for any reason.
5. Registering an id twice is an error and drops the existing entry.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from typing import NamedTuple

from pyalluxio.errors import AlluxioError, Internal, ResourceExhausted, Unauthenticated

CHANNEL_ID_HEADER = "channel-id"
PASSWORD = "noPassword"  # sent by official clients if the user has none
CHANNELS_MAX = 200_000
# Of a channel's id and of its users, which stay in memory as long as its login.
NAME_LENGTH_MAX = 1024
EVERYONE = "*"

# How a user was verified. A NODE has shown the certificate of a master or a worker, and may state any user.
STATED, NODE, CERTIFICATE, TOKEN, JWT = "", "node", "certificate", "token", "jwt"


class Identity(NamedTuple):
    """The user that a channel acts for (`user`), and the one that opened it (`connection_user`).

    method        how the connection user was verified, one of the constants above; STATED outside secure mode
    groups        that the credential gives the user, besides those that the masters' host knows
    is_read_only  the credential permits no changes
    paths         the credential is limited to these folders and files; (): it is not limited
    credential    names the credential in logs, and is not secret: a token's id, a certificate's serial number
    expires_ms    when the credential expires, in ms since 1970; 0: there is none
    is_invited    it is a colleague's token in a shared cache, whose groups only serve to open its paths

    The fields are plain values, so that the processes of a worker can pass an identity on.
    """

    user: str
    connection_user: str
    method: str = STATED
    groups: tuple[str, ...] = ()
    is_read_only: bool = False
    paths: tuple[str, ...] = ()
    credential: str = ""
    expires_ms: int = 0
    is_invited: bool = False

    @property
    def is_node(self) -> bool:
        """Whether a master or a worker of a secure cluster has opened the channel."""
        return self.method == NODE

    @property
    def has_certificate(self) -> bool:
        """Whether the connection user was verified by a certificate."""
        return self.method in (NODE, CERTIFICATE)

    def has_rights_of(self, other: Identity) -> bool:
        """Return whether two identities differ only in their credentials, and in the order of their groups."""
        renewed = self._replace(groups=other.groups, credential=other.credential, expires_ms=other.expires_ms)
        return renewed == other and set(self.groups) == set(other.groups)


ANONYMOUS = Identity("", "")


class Impersonation(NamedTuple):
    """Who may act for whom: connection user -> allowed users and groups; `*` allows all."""

    users: Mapping[str, frozenset[str]]
    groups: Mapping[str, frozenset[str]]

    @classmethod
    def of(cls, users: Mapping[str, Iterable[str]], groups: Mapping[str, Iterable[str]]) -> Impersonation:
        return cls(
            {name: frozenset(allowed) for name, allowed in users.items()},
            {name: frozenset(allowed) for name, allowed in groups.items()},
        )

    def check(self, connection_user: str, user: str, groups_of: Callable[[str], Iterable[str]]) -> None:
        """Raise Unauthenticated unless `connection_user` may act for `user`."""
        if user == connection_user:
            return
        allowed_users = self.users.get(connection_user, frozenset())
        if EVERYONE in allowed_users or user in allowed_users:
            return
        allowed_groups = self.groups.get(connection_user, frozenset())
        if EVERYONE in allowed_groups or (allowed_groups and not allowed_groups.isdisjoint(groups_of(user))):
            return
        key = f"alluxio.master.security.impersonation.{connection_user}"
        raise Unauthenticated(
            f"User {connection_user} may not impersonate {user}: add {user} to {key}.users, or a group of {user} to "
            f"{key}.groups, in the configuration of the server."
        )


def parse_plain(message: bytes) -> tuple[str, str, str]:
    """Return (authzid, user, password) of a PLAIN message.

    Raises:   Unauthenticated: not three parts, not UTF-8, or user or password is empty.
    """
    parts = message.split(b"\0")
    if len(parts) != 3:
        raise Unauthenticated(f"The PLAIN message has {len(parts)} parts instead of 3 (authzid, user, password).")
    try:
        authzid, user, password = (part.decode() for part in parts)
    except UnicodeDecodeError as error:
        raise Unauthenticated(f"The PLAIN message is not UTF-8: {error}.") from error
    if not user:
        raise Unauthenticated("The PLAIN message has no user.")
    if not password:
        raise Unauthenticated(f"The PLAIN message of user {user} has no password.")
    return authzid, user, password


def build_plain(user: str, impersonated: str = "", password: str = PASSWORD) -> bytes:
    """Return the PLAIN message of a client."""
    return f"{impersonated}\0{user}\0{password}".encode()


class ChannelRegistry:
    """The authenticated channels of one server: id -> identity."""

    def __init__(self, channels_max: int = CHANNELS_MAX) -> None:
        self._identities: dict[str, Identity] = {}
        self._last_used_s: dict[str, float] = {}
        self._channels_max = channels_max
        self._on_end: dict[str, dict[Callable[[AlluxioError], object], None]] = {}  # in the order of calling

    def __len__(self) -> int:
        return len(self._identities)

    def register(self, channel_id: str, identity: Identity, now_s: float) -> None:
        """Register a channel; an id that is already known is dropped and refused (rule 5)."""
        if not channel_id:
            raise Unauthenticated("The first SASL message has no channel id.")
        if (length := max(map(len, (channel_id, identity.user, identity.connection_user)))) > NAME_LENGTH_MAX:
            raise Unauthenticated(
                f"The login has a user or a channel id of {length} characters; use at most {NAME_LENGTH_MAX}."
            )
        if channel_id in self._identities:
            self.forget(channel_id)
            raise Internal(f"Channel {channel_id} is registered already; open a new one.")
        if len(self._identities) >= self._channels_max:
            raise ResourceExhausted(f"This server has {len(self._identities)} channels, the maximum; close some.")
        self._identities[channel_id] = identity
        self._last_used_s[channel_id] = now_s

    def forget(self, channel_id: str) -> None:
        self._identities.pop(channel_id, None)
        self._last_used_s.pop(channel_id, None)
        for callback in list(self._on_end.pop(channel_id, ())):
            callback(Unauthenticated("The login has ended: it was closed, or its credential expired or was revoked."))

    def when_ended(self, channel_id: str, callback: Callable[[AlluxioError], object]) -> Callable[[], None]:
        """Have `callback` called when a login ends, for whatever reason; return the function that withdraws it.

        Raises:   Unauthenticated: there is no such login.
        """
        self.identify(channel_id)
        callbacks = self._on_end.setdefault(channel_id, {})
        callbacks[callback] = None
        return lambda: callbacks.pop(callback, None)

    def renew(self, channel_id: str, identity: Identity) -> None:
        """Replace the identity of a channel that has shown a new credential, unless it is forgotten."""
        if channel_id in self._identities:
            self._identities[channel_id] = identity

    def identify(self, channel_id: str | None) -> Identity:
        """Return the identity of a call.

        Raises:   Unauthenticated: no id, or one that is not registered here; clients then authenticate again.
        """
        if not channel_id:
            raise Unauthenticated("The call has no channel-id header; authenticate the channel first.")
        identity = self._identities.get(channel_id)
        if identity is None:
            raise Unauthenticated(f"Channel {channel_id} is not authenticated here; authenticate it again.")
        return identity

    def find(self, channel_id: str | None) -> Identity | None:
        """Return the identity of a call, or None if unknown; for RPCs that need no channel."""
        return self._identities.get(channel_id) if channel_id else None

    def touch(self, channel_id: str, now_s: float) -> None:
        """Record that a channel was used; called periodically, not per call."""
        if channel_id in self._last_used_s:
            self._last_used_s[channel_id] = now_s

    def stale(self, now_s: float, unused_s: float) -> list[str]:
        """Return the ids unused for `unused_s`, whose streams the server ends."""
        return [channel_id for channel_id, used_s in self._last_used_s.items() if now_s - used_s >= unused_s]
