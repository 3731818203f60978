"""Verifies the tokens and certificates of HTTP requests in secure mode, for the proxy and for the pages."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable, Mapping
from contextlib import asynccontextmanager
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


@asynccontextmanager
async def while_valid(check: Callable[[], Awaitable[object]], interval_s: float) -> AsyncIterator[None]:
    """Repeat a check of credentials during a long request. If it fails, cancel the block and raise its error."""
    failure: AlluxioError | None = None

    async def repeat() -> None:
        nonlocal failure
        try:
            while True:
                await asyncio.sleep(interval_s)
                await check()
        except AlluxioError as error:
            failure = error
            block.reschedule(0)

    try:
        async with asyncio.timeout(None) as block:
            repeating = asyncio.create_task(repeat(), name="credentials-of-request")
            try:
                yield
            finally:
                repeating.cancel()
    except TimeoutError:
        if failure is None:
            raise
        raise failure from None
