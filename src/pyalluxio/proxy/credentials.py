"""Verifies the tokens and certificates of HTTP requests in secure mode, for the proxy and for the pages."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Mapping
from typing import Any, NamedTuple

from pyalluxio.errors import AlluxioError
from pyalluxio.wire.auth.callers import auth_context_of
from pyalluxio.wire.auth.sasl import Identity
from pyalluxio.wire.auth.verifier import Verifier
from pyalluxio.wire.server.sasl_service import identity_of_certificate

# Under this key, the `state` of an ASGI scope has the certificate that TLS has verified.
CERTIFICATE_KEY = "alluxio.certificate"
CHALLENGE = {"www-authenticate": 'Bearer realm="alluxio"'}


class _Peer(NamedTuple):
    certificate: Mapping[str, Any]

    def peer(self) -> str:
        return ""

    def auth_context(self) -> Any:
        return auth_context_of(self.certificate)


def bearer_token(authorization: str) -> str | None:
    """Return the token in an `Authorization` header; None if the header has another scheme."""
    scheme, _, token = authorization.partition(" ")
    return token.strip() if scheme.lower() == "bearer" else None


def certificate_in(scope: Mapping[str, Any]) -> Mapping[str, Any] | None:
    """Return the client certificate of a request, if it has one."""
    return scope.get("state", {}).get(CERTIFICATE_KEY) or None


async def certified(certificate: Mapping[str, Any], verifier: Verifier, node_user: str) -> Identity:
    """Return the identity that a certificate gives; that of a master or a worker stands for `node_user`.

    Raises:   Unauthenticated: it has expired, or is revoked.  Unavailable: that cannot be determined now.
    """
    identity = identity_of_certificate(_Peer(certificate), node_user)
    await verifier.check_certificate(identity.credential, is_node=identity.is_node)
    return identity


class WhileValid:
    """Repeats a check of credentials during a `with` block. If it fails, the block is cancelled and raises its error.

    Most requests end before the first check, and pay only for a timer.
    """

    def __init__(self, check: Callable[[], Awaitable[object]], interval_s: float) -> None:
        self._check = check
        self._interval_s = interval_s
        self._failure: AlluxioError | None = None

    def __enter__(self) -> None:
        task = asyncio.current_task()
        assert task is not None
        self._task = task
        self._pending: asyncio.Handle | asyncio.Task[None] = task.get_loop().call_later(self._interval_s, self._begin)

    def __exit__(self, kind: type[BaseException] | None, *_: object) -> None:
        self._pending.cancel()
        if self._failure is not None and not self._task.uncancel() and kind is asyncio.CancelledError:
            raise self._failure from None

    def _begin(self) -> None:
        self._pending = asyncio.create_task(self._repeat(), name="credentials-of-request")

    async def _repeat(self) -> None:
        try:
            while True:
                await self._check()
                await asyncio.sleep(self._interval_s)
        except AlluxioError as error:
            self._failure = error
            self._task.cancel()
