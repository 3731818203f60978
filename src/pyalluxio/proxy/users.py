"""A client of the cluster for each user, so that the leader checks permissions and writes its audit log as always."""

from __future__ import annotations

import asyncio
import logging
from collections import OrderedDict
from collections.abc import Mapping
from contextlib import AbstractAsyncContextManager, AsyncExitStack, suppress
from functools import lru_cache
from typing import NamedTuple

from pyalluxio.client.file_system import AsyncFileSystem
from pyalluxio.client.masters.connection import login_user
from pyalluxio.client.read.fallback import Gateway
from pyalluxio.concurrency.background import BackgroundTasks
from pyalluxio.concurrency.shielding import shield
from pyalluxio.conf import Configuration
from pyalluxio.errors import AccessDenied, AlluxioError, InvalidArgument, ResourceExhausted, Unauthenticated
from pyalluxio.wire.auth import tls
from pyalluxio.wire.auth.sasl import Identity
from pyalluxio.wire.auth.users import user_of

log = logging.getLogger(__name__)

CONNECT_AGAIN_S = 5.0
IDLE_MAX = 32
CLIENTS_MAX = 512
NAME_CHARACTERS_MAX = 128


class Account(NamedTuple):
    """For whom a client acts. Each token has its own client, so no rights and no cached data pass between two.

    user   with the terms of the credential, see `wire/auth/users.py`
    token  with which the client logs in; without one it has the proxy's credentials
    """

    user: str
    identity: Identity
    token: str = ""

    def __repr__(self) -> str:
        return f"Account({self.identity})"  # without the token

    @classmethod
    def of(cls, identity: Identity, token: str = "") -> Account:
        """Return the account of a verified user."""
        return cls(user_of(identity), identity, token)

    @staticmethod
    @lru_cache(CLIENTS_MAX)
    def stated(name: str) -> Account:
        """Return the account of a name that the cluster believes, outside secure mode."""
        return Account(name, Identity(name, name))


class _Client:
    def __init__(self, connecting: asyncio.Task[AsyncFileSystem]) -> None:
        self.connecting = connecting
        self.request_count = 0

    async def __aenter__(self) -> AsyncFileSystem:
        self.request_count += 1
        try:
            return self.connecting.result() if self.connecting.done() else await shield(self.connecting)
        except BaseException:
            self.request_count -= 1
            raise

    async def __aexit__(self, *_: object) -> None:
        self.request_count -= 1


class Users:
    """The clients of one process; those that were not used for longest are closed."""

    def __init__(self, conf: Configuration, *, is_personal: bool = False) -> None:
        """is_personal  every caller is the proxy's own user, whichever access key it names"""
        self.is_personal = is_personal
        self.own = Account.stated(login_user(conf))
        self.conf = conf
        # A cluster that verifies its users might refuse any of them.
        verifies_users = conf.boolean(tls.SECURE) or conf.enum("alluxio.security.authentication.type") == "CUSTOM"
        self.gateway = None if verifies_users else Gateway(conf)
        self._clients: OrderedDict[Account, _Client] = OrderedDict()
        self._closing = BackgroundTasks()

    def client(self, account: Account | None = None) -> AbstractAsyncContextManager[AsyncFileSystem, None]:
        """Provide the client of a user, by default the proxy's own.

        Raises:  Unavailable: no leader in time.  ResourceExhausted: too many users at once.  InvalidArgument.
                 AccessDenied: the cluster refuses the login.
        """
        account = account or self.own
        client = self._clients.get(account) or self._add(account)
        self._clients.move_to_end(account)
        return client

    def override(self, properties: Mapping[str, str]) -> None:
        """Change the settings of all clients, including those that are still connecting."""

        def apply(connecting: asyncio.Task[AsyncFileSystem]) -> None:
            if not connecting.cancelled() and connecting.exception() is None:
                connecting.result().context.override(properties)

        self.conf = self.conf.with_options(properties)
        for client in self._clients.values():
            client.connecting.add_done_callback(apply)

    async def stay_connected(self) -> None:
        """Keep the proxy's own client open, so that a process without requests knows the mounts in an outage."""
        while self.gateway is not None:
            with suppress(AlluxioError):
                async with self.client():
                    await asyncio.Future()
            await asyncio.sleep(CONNECT_AGAIN_S)

    async def close(self) -> None:
        """Close all clients; unfinished files are discarded."""
        for account in list(self._clients):
            self._drop(account)
        await asyncio.gather(*self._closing)
        if self.gateway is not None:
            await self.gateway.storage.close()

    def _add(self, account: Account) -> _Client:
        name = account.user
        if not account.identity.method and (len(name) > NAME_CHARACTERS_MAX or not name.isprintable() or "$" in name):
            raise InvalidArgument(
                f"Invalid user name: {name[:40]!r}. Use up to {NAME_CHARACTERS_MAX} plain characters."
            )
        idle = [other for other, client in self._clients.items() if not client.request_count]
        for other in idle[: max(0, len(idle) + 1 - IDLE_MAX)]:
            self._drop(other)
        if len(self._clients) >= CLIENTS_MAX:
            raise ResourceExhausted(
                f"{CLIENTS_MAX} users have requests in this process, the most it serves: try again."
            )
        connecting = asyncio.create_task(self._connect(account))
        client = self._clients[account] = _Client(connecting)

        def forget_failure(_: object) -> None:
            if not connecting.cancelled() and connecting.exception() and self._clients.get(account) is client:
                del self._clients[account]

        connecting.add_done_callback(forget_failure)
        return client

    async def _connect(self, account: Account) -> AsyncFileSystem:
        conf, identity = self.conf, account.identity
        async with AsyncExitStack() as on_failure:
            try:
                fs = await AsyncFileSystem.connect(
                    configuration=conf,
                    properties=None if identity.method else {"alluxio.security.login.username": identity.user},
                    may_fall_back=self.gateway is not None,
                    gateway=self.gateway,
                    is_job=False,
                    impersonated=identity.user if identity.method and not account.token else "",
                    token=account.token,
                )
                on_failure.push_async_callback(_close, fs)
                is_verified = conf.boolean(tls.ENABLED) and await fs.auth.verified_user()
            except Unauthenticated as error:
                if not identity.method:
                    raise
                raise AccessDenied(f"the proxy cannot log in for {identity.user}. {error}") from None
            if bool(is_verified) != conf.boolean(tls.SECURE):
                # Unverified callers would get the rights of the proxy's certificate, or tokens lose their limits.
                raise AccessDenied(
                    f"the masters and this proxy differ in {tls.SECURE}: set it alike on both, and restart the proxy."
                )
            on_failure.pop_all()
            return fs

    def _drop(self, account: Account) -> None:
        connecting = self._clients.pop(account).connecting
        if not connecting.cancel() and not connecting.cancelled() and connecting.exception() is None:
            self._closing.start(_close(connecting.result()), "close-client")


async def _close(fs: AsyncFileSystem) -> None:
    try:
        await fs.close()
    except AlluxioError as error:
        log.info("Closing a client failed: %s", error)
