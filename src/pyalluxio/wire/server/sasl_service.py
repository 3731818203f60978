"""The authentication stream of every port: registers a channel, and keeps it registered while the stream is open.

In secure mode the server ends the stream when the login's credential expires or is revoked. A client that can renew its
login first gets a CHALLENGE. If it answers with a token that gives the same rights, the login and its calls continue.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import AsyncIterator, Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from typing import Any, NamedTuple, Protocol

from pyalluxio.concurrency.shielding import shield, wait_for
from pyalluxio.errors import AlluxioError, Unauthenticated, Unavailable
from pyalluxio.wire.auth import tls, users
from pyalluxio.wire.auth.callers import WORKER_NAME, Caller, certificate_of, common_name_of, is_node, names_of
from pyalluxio.wire.auth.credentials import Credential
from pyalluxio.wire.auth.groups import GroupMapping
from pyalluxio.wire.auth.sasl import CERTIFICATE, NODE, PASSWORD, ChannelRegistry, Identity, Impersonation, parse_plain
from pyalluxio.wire.auth.verifier import Verifier, check_expiry
from pyalluxio.wire.gen import sasl_pb2
from pyalluxio.wire.links.call_frames import VERSION, Offer
from pyalluxio.wire.server.handlers import Call

SERVICE = "alluxio.grpc.sasl.SaslAuthenticationService"
STALE_AFTER_S = 3 * 24 * 3600.0
FIRST_MESSAGE_TIMEOUT_S = 30.0
RENEWAL_TIMEOUT_S = 10.0

NO_IMPERSONATION = Impersonation({}, {})
_NO_CREDENTIAL = (
    f"This cluster verifies its users: set {tls.CERTIFICATE} and {tls.KEY}, or give a token in "
    "alluxio.security.token.file or ALLUXIO_TOKEN."
)


class Login(NamedTuple):
    """A channel's identity, and the credential that it must keep valid; None: there is none to check."""

    identity: Identity
    credential: Credential | None = None


@dataclass(slots=True)
class Authenticator:
    """Determines a channel's identity: by the scheme, the caller's credential, and the impersonation rules.

    verifier  None: this server knows neither tokens nor revoked certificates
    on_login  gets the first message of each accepted login, and returns the function to call at its end
    up_id     of the cache that this server belongs to, which clients compare (`conf/up_cluster.py`)
    """

    scheme: str = "SIMPLE"
    impersonation: Impersonation = NO_IMPERSONATION
    groups: GroupMapping | None = None
    is_secure: bool = False
    verifier: Verifier | None = None
    on_login: Callable[[sasl_pb2.SaslMessage, Caller | None], Callable[[], object]] | None = None
    up_id: str = ""

    @property
    def is_enabled(self) -> bool:
        return self.scheme != "NOSASL"

    async def log_in(self, message: sasl_pb2.SaslMessage, caller: Caller | None) -> Login:
        """Return the login of a first message. Clients always state a name, but in secure mode only a node is believed.

        A token takes precedence over a certificate, even if it is refused.

        Raises:   Unauthenticated.  Unavailable: the credential cannot be verified now.
        """
        impersonated, user, password = self._parse(message)
        if not self.is_secure:
            return Login(self._acting_for(impersonated, Identity(user, user)))
        if password != PASSWORD:
            if self.verifier is None:
                raise Unauthenticated(f"This port accepts no tokens: set {tls.CERTIFICATE} and {tls.KEY}.")
            identity, credential = await self.verifier.verify(password), Credential(secret=password)
        else:
            identity = identity_of_certificate(caller, user)
            credential = Credential(serial=identity.credential)
            if self.verifier is not None:
                await self.verifier.check_certificate(credential.serial, is_node=identity.is_node)
        return Login(self._acting_for(impersonated, identity), None if self.verifier is None else credential)

    def _parse(self, message: sasl_pb2.SaslMessage) -> tuple[str, str, str]:
        if message.messageType != sasl_pb2.CHALLENGE:
            raise Unauthenticated(
                f"The first SASL message must be a CHALLENGE, not message type {message.messageType}."
            )
        if message.authenticationScheme not in (sasl_pb2.SIMPLE, sasl_pb2.CUSTOM):
            raise Unauthenticated(
                f"This server authenticates with {self.scheme}, the client requested NOSASL: set "
                "alluxio.security.authentication.type alike on both."
            )
        return parse_plain(message.message)

    def _acting_for(self, impersonated: str, identity: Identity) -> Identity:
        if not impersonated or impersonated == identity.user:
            return identity
        self.impersonation.check(identity.user, impersonated, (self.groups or GroupMapping()).groups)
        return identity._replace(user=impersonated, groups=())


def identity_of_certificate(caller: Caller | None, stated_user: str) -> Identity:
    """Return the identity that the caller's certificate gives, unless it is revoked, which is not checked here.

    Raises:   Unauthenticated: there is none, or it has expired since the handshake.
    """
    if caller is not None and is_node(caller):
        user, method = users.from_text(stated_user), NODE
        if WORKER_NAME in names_of(caller):  # a credential with any limit cannot administer the cluster
            terms = users.terms_of(user)
            user = users.with_terms(user, terms._replace(paths=terms.paths or ("/",)))
    elif caller is not None and (name := common_name_of(caller)):
        user, method = name, CERTIFICATE
    else:
        raise Unauthenticated(_NO_CREDENTIAL)
    serial, expires_ms = certificate_of(caller)
    identity = Identity(str(user), str(user), method, *users.terms_of(user), credential=serial, expires_ms=expires_ms)
    check_expiry(identity)
    return identity


class SharedLogins(Protocol):
    """The logins of all processes on one port. A proxy may spread a channel's calls over several of them."""

    async def publish(self, channel_id: str, identity: Identity) -> Callable[[], None]:
        """Make a login known to the other processes; return the function that ends it there."""

    async def look_up(self, channel_id: str, registry: ChannelRegistry) -> None:
        """If another process has this login, add it to `registry` for as long as it lasts."""


class SaslService:
    """`SaslAuthenticationService` over a registry of channels."""

    def __init__(
        self, authenticator: Authenticator, registry: ChannelRegistry, shared: SharedLogins | None = None
    ) -> None:
        self._shared = shared
        self._authenticator = authenticator
        self._registry = registry
        self._closing = asyncio.Event()
        self.callers: dict[str, Caller | None] = {}  # the connections of this process's logins, by channel id
        self.keeps_channels = False  # once the server begins to stop
        self.offer: Offer | None = None  # of direct calls
        self.offers_reads = False  # on the same port

    async def authenticate(self, requests: AsyncIterator[Any], call: Call) -> AsyncIterator[Any]:
        try:
            first = await wait_for(anext(requests), FIRST_MESSAGE_TIMEOUT_S)
        except StopAsyncIteration:
            raise Unauthenticated("The SASL stream ended before its first message.") from None
        except TimeoutError:
            raise Unavailable(f"No SASL message came within {FIRST_MESSAGE_TIMEOUT_S:.0f} s.") from None
        login = await self._authenticator.log_in(first, call.caller)
        channel_id, can_renew, success = first.clientId, first.canRenew, self._success(first)
        self._registry.register(channel_id, login.identity, time.monotonic())
        on_login = self._authenticator.on_login
        on_logout = None if on_login is None else on_login(first, call.caller)
        del first  # this call lasts as long as the login
        call.identity = login.identity  # whose connection and memory it takes
        self.callers[channel_id] = call.caller
        withdraw = None
        messages = _Messages(requests)
        try:
            if self._shared is not None:
                withdraw = await self._shared.publish(channel_id, login.identity)
            while True:
                with self._watching(login) as ended:
                    yield success
                    if (reason := await self._until_ended(messages, ended)) is None:
                        return
                    if not can_renew or not isinstance(reason, Unauthenticated):
                        raise reason
                    yield sasl_pb2.SaslMessage(messageType=sasl_pb2.CHALLENGE)
                    if (answer := await messages.take()) is None:
                        return
                    renewed = await self._authenticator.log_in(answer, call.caller)
                    if not renewed.identity.has_rights_of(login.identity):
                        raise reason
                login = renewed
                self._registry.renew(channel_id, login.identity)
        finally:
            messages.close()
            self.callers.pop(channel_id, None)
            if on_logout is not None:
                on_logout()
            # A call in progress when the server stops may still need its identity at its end.
            if not self.keeps_channels:
                self._registry.forget(channel_id)
                if withdraw is not None:
                    withdraw()

    @contextmanager
    def _watching(self, login: Login) -> Iterator[asyncio.Future[AlluxioError]]:
        """Give a future for the end of a login's credential. Soon after that, cancel this task, whatever it waits for.

        A client could otherwise keep its login by not answering the challenge, or by not reading.
        """
        loop, task, verifier = asyncio.get_running_loop(), asyncio.current_task(), self._authenticator.verifier
        if login.credential is None or verifier is None or task is None:
            yield loop.create_future()
            return

        async def enforce() -> None:
            reason = await shield(ended)
            await asyncio.sleep(RENEWAL_TIMEOUT_S)
            task.cancel(reason)

        with verifier.watching(login.credential, login.identity) as ended:
            enforcing = loop.create_task(enforce(), name="end-of-login")
            try:
                yield ended
            finally:
                enforcing.cancel()

    def _success(self, first: Any) -> Any:
        # Without `message`: an official client treats even an empty one as a further challenge and fails.
        reply = sasl_pb2.SaslMessage(messageType=sasl_pb2.SUCCESS, upId=self._authenticator.up_id or None)
        if self.offer is not None and first.directVersion == VERSION:
            reply.linkPort, reply.directSecret, reply.rpcPort = self.offer
            if self.offers_reads:
                reply.readPort = reply.callPort = self.offer.port
        return reply

    async def _until_ended(self, messages: _Messages, ended: asyncio.Future[AlluxioError]) -> AlluxioError | None:
        """Return why the credential has ended, or None when the client half-closes; raise when the server stops."""
        more = messages.next()
        closing = asyncio.ensure_future(self._closing.wait())
        waits: list[asyncio.Future[Any]] = [more, closing, ended]
        try:
            await asyncio.wait(waits, return_when=asyncio.FIRST_COMPLETED)
            if closing.done():
                raise Unavailable("The server is stopping.")
            if not more.done():
                return ended.result()
            if more.result() is not None:
                raise Unauthenticated("The channel is already authenticated; no further SASL message is expected.")
            return None
        finally:
            closing.cancel()

    def close(self) -> None:
        """End every authentication stream; the server is stopping."""
        self.keeps_channels = True
        self._closing.set()


class _Messages:
    """The further messages of a login. A read that has begun is kept, so that a wait can end without losing it."""

    def __init__(self, requests: AsyncIterator[Any]) -> None:
        self._requests = requests
        self._reading: asyncio.Future[Any] | None = None

    def next(self) -> asyncio.Future[Any]:
        """Return the next message without taking it; None if the client has half-closed."""
        if self._reading is None:
            self._reading = asyncio.ensure_future(anext(self._requests, None))
        return self._reading

    async def take(self) -> Any:
        message = await self.next()
        self._reading = None
        return message

    def close(self) -> None:
        if self._reading is not None:
            self._reading.cancel()
