"""`AuthService`: verifies credentials for other processes, and lets users manage theirs."""

from __future__ import annotations

import logging
from collections.abc import Callable, Iterable
from typing import Any, Final, TypeVar

from pyalluxio.concurrency.retry import Retry, RetryPolicy
from pyalluxio.errors import FailedPrecondition, InvalidArgument
from pyalluxio.journal.entries import TokenEntry
from pyalluxio.master.namespace.operations import FileSystemMaster
from pyalluxio.master.ops import credentials
from pyalluxio.master.ops.context import OpContext
from pyalluxio.master.state.features import Feature, is_on
from pyalluxio.master.state.tx import REVOKED_CERTIFICATES
from pyalluxio.wire.auth.auth_messages import identity_message, verdict_message
from pyalluxio.wire.auth.credentials import Credential, id_of, parse_serial, utc
from pyalluxio.wire.auth.sasl import Identity
from pyalluxio.wire.auth.tls import SECURE
from pyalluxio.wire.auth.verifier import BATCH_MAX, Ask
from pyalluxio.wire.gen import auth_pb2 as pb
from pyalluxio.wire.server.handlers import Call

log = logging.getLogger(__name__)

T = TypeVar("T")

LEVEL_WAIT: Final = RetryPolicy(100, 200, 3_000)


class AuthService:
    """The handlers; only the leader serves them."""

    def __init__(
        self,
        file_system: FileSystemMaster,
        judge: Ask,
        lifetime_max_ms: int,
        on_revoked: Callable[[str], None],
        *,
        is_shared: bool = False,
    ) -> None:
        """
        on_revoked  gets the serial number of a certificate, before its revocation is acknowledged
        is_shared   this is a cache of `up --share`
        """
        self._is_shared = is_shared
        self._on_revoked = on_revoked
        self._file_system = file_system
        self._judge = judge
        self._lifetime_max_ms = lifetime_max_ms

    async def verify_credentials(self, request: Any, call: Call) -> pb.VerifyCredentialsResponse:
        _verified(call)
        if (count := len(request.credentials)) > BATCH_MAX:
            raise InvalidArgument(f"The request has {count} credentials; send at most {BATCH_MAX} at a time.")
        verdicts = await self._judge([Credential(_text(one.secret), _text(one.serial)) for one in request.credentials])
        return pb.VerifyCredentialsResponse(verdicts=map(verdict_message, verdicts))

    def who_am_i(self, request: Any, call: Call) -> pb.Identity:
        return identity_message(call.identity)

    async def create_token(self, request: Any, call: Call) -> pb.Token:
        caller = _verified(call)
        token_request = credentials.TokenRequest(
            _text(request.secret_hash),
            _text(request.user),
            request.lifetime_ms if request.HasField("lifetime_ms") else None,
            request.is_read_only,
            tuple(map(_text, request.paths)),
            _text(request.comment),
        )
        if self._is_shared:
            token_request = token_request._replace(parent=credentials.parent_in_shared_cache(caller, token_request))
        token = await write_credentials(
            self._file_system,
            call,
            lambda context: credentials.create(context, caller, token_request, self._lifetime_max_ms),
        )
        token_id = id_of(token.secret_hash)
        log.info("%r created token %s for %r, until %s.", caller.user, token_id, token.user, utc(token.expires_ms))
        return _message(token)

    def list_tokens(self, request: Any, call: Call) -> pb.Tokens:
        with self._file_system.view(call.user) as context:
            tokens = credentials.managed(context, _verified(call))
        return _messages(token for token in tokens if request.user in ("", token.user))

    async def revoke_token(self, request: Any, call: Call) -> pb.Tokens:
        caller = _verified(call)
        tokens = await write_credentials(
            self._file_system, call, lambda context: credentials.revoke(context, caller, request.id)
        )
        log.info("%r revoked token %s, and %d created with it.", caller.user, request.id, len(tokens) - 1)
        return _messages(tokens)

    def list_revoked_certificates(self, request: Any, call: Call) -> pb.RevokedCertificates:
        _verified(call)
        with self._file_system.view(call.user) as context:
            return pb.RevokedCertificates(revoked_ms=dict(context.tx.scan(REVOKED_CERTIFICATES)))

    async def revoke_certificate(self, request: Any, call: Call) -> pb.Tokens:
        caller, serial = _verified(call), parse_serial(_text(request.serial))
        tokens = await write_credentials(
            self._file_system, call, lambda context: credentials.revoke_certificate(context, caller, serial)
        )
        self._on_revoked(serial)
        log.info("%r revoked certificate %s, and %d tokens created with it.", caller.user, serial, len(tokens))
        return _messages(tokens)

    async def restore_certificate(self, request: Any, call: Call) -> pb.RestoreCertificateResponse:
        caller, serial = _verified(call), parse_serial(_text(request.serial))
        was_revoked = await write_credentials(
            self._file_system, call, lambda context: credentials.restore_certificate(context, caller, serial)
        )
        log.info("%r restored certificate %s.", caller.user, serial)
        return pb.RestoreCertificateResponse(was_revoked=was_revoked)


async def write_credentials(file_system: FileSystemMaster, call: Call, operation: Callable[[OpContext], T]) -> T:
    """Run an operation. A new cluster reaches the feature level for it a second after it begins to serve."""
    async for _ in Retry(LEVEL_WAIT):
        with file_system.view(call.user) as context:
            if is_on(context.tx, Feature.EXTENSIONS):
                break
    return await file_system.write(call.user, operation)


def _verified(call: Call) -> Identity:
    """Return the caller. Outside secure mode anyone could create a superuser's token, and keep it until later."""
    if not call.identity.method:
        raise FailedPrecondition(f"This cluster does not verify its users, so it has no credentials: set {SECURE}.")
    return call.identity


def _text(field: str | bytes) -> str:
    if isinstance(field, bytes):  # which is how protobuf returns a text that it cannot decode
        raise InvalidArgument("A text of the request is not UTF-8.")
    return field


def _message(token: TokenEntry) -> pb.Token:
    return pb.Token(
        id=id_of(token.secret_hash),
        user=token.user,
        created_ms=token.created_ms,
        expires_ms=token.expires_ms,
        is_read_only=token.is_read_only,
        paths=token.paths,
        comment=token.comment,
        creator=token.creator,
    )


def _messages(tokens: Iterable[TokenEntry]) -> pb.Tokens:
    return pb.Tokens(tokens=map(_message, tokens))
