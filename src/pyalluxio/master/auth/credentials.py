"""Judges credentials by this master's own state, whatever its role: operators must be able to log in without a leader.

Only a leader is sure to know every token. So another master calls an unknown token unavailable instead of invalid, and
its client goes on to the leader.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable, Sequence
from typing import Final

from pyalluxio.conf import Configuration
from pyalluxio.errors import AlluxioError, Unauthenticated, Unavailable
from pyalluxio.master.auth.jwts import JwtVerifier
from pyalluxio.master.namespace.operations import FileSystemMaster
from pyalluxio.master.ops import checks
from pyalluxio.master.ops import credentials as operations
from pyalluxio.master.state.tx import REVOKED_CERTIFICATES, TOKENS, View
from pyalluxio.wire.auth.credentials import Credential, check_form, hash_of, id_of, is_token, parse_serial, utc
from pyalluxio.wire.auth.sasl import CERTIFICATE, Identity
from pyalluxio.wire.auth.verifier import Verdict, check_expiry

log = logging.getLogger(__name__)

REMOVAL_INTERVAL_S: Final = 600.0


class Credentials:
    """The tokens, JWTs and revoked certificates that one master knows."""

    def __init__(self, file_system: FileSystemMaster, state: Callable[[], View], conf: Configuration) -> None:
        """state  returns a view of the committed state

        Raises:   ConfigurationError: the properties of an issuer of JWTs are wrong.
        """
        self._file_system = file_system
        self._state = state
        self._jwts = JwtVerifier.of(conf, self._is_superuser)

    async def judge(self, credentials: Sequence[Credential]) -> list[Verdict]:
        """Return a verdict for each credential; this is the `Ask` of a master's `Verifier`."""
        return await asyncio.gather(*map(self._verdict, credentials))

    async def _verdict(self, credential: Credential) -> Verdict:
        try:
            if credential.serial:
                return self._of_certificate(parse_serial(credential.serial))
            check_form(credential.secret)
            if is_token(credential.secret):
                return await self._of_token(hash_of(credential.secret))
            return await self._jwts.verify(credential.secret)
        except AlluxioError as error:
            return error

    def _of_certificate(self, serial: str) -> Identity:
        with self._state() as tx:
            revoked_ms = tx.get(REVOKED_CERTIFICATES, serial)
        if revoked_ms is not None:
            raise Unauthenticated(f"Certificate {serial} was revoked at {utc(revoked_ms)}: get a new one.")
        return Identity("", "", CERTIFICATE, credential=serial)

    def is_revoked(self, serial: str) -> bool:
        """Return whether a certificate is revoked."""
        with self._state() as tx:
            return tx.get(REVOKED_CERTIFICATES, serial) is not None

    def revoked(self) -> frozenset[str]:
        """Return the serial numbers of all revoked certificates, for threads that must not read the state."""
        with self._state() as tx:
            return frozenset(serial for serial, _ in tx.scan(REVOKED_CERTIFICATES))

    async def _of_token(self, secret_hash: str) -> Identity:
        with self._state() as tx:
            token = tx.get(TOKENS, secret_hash)
            is_invited = token is not None and operations.is_invited(tx, token)
        if token is not None:
            identity = operations.identity_of(token)._replace(is_invited=is_invited)
            check_expiry(identity)
            return identity
        if not self._file_system.is_serving:
            raise Unavailable(f"This master does not know token {id_of(secret_hash)}, and is not the leader.")
        await self._file_system.pipeline.confirmation.wait()
        raise Unauthenticated(
            f"Token {id_of(secret_hash)} was revoked, has expired, or belongs to another cluster: get a new one."
        )

    def _is_superuser(self, user: str) -> bool:
        with self._state() as tx:
            return checks.is_superuser(self._file_system.read_context(tx, user))

    async def remove_expired(self) -> None:
        """Remove expired tokens from time to time, whenever this master leads."""
        while True:
            await asyncio.sleep(REMOVAL_INTERVAL_S)
            try:
                await self._file_system.write(None, operations.remove_expired)
            except AlluxioError as error:
                log.debug("Expired tokens stay for now: %s", error)
