"""Verifies credentials for one process, and keeps checking those that are in use.

Only masters know whether a credential is valid. A master's `Verifier` asks its own state, and that of any other process
asks the leading master.

Rule 1: a caller without a valid credential causes bounded work. A secret of the wrong form is refused here. Equal
        questions share one answer, only a few are asked at a time, and the number of waiting ones is limited.
        Certificates, tokens and JWTs each have these limits, so a flood of one kind does not delay the others.
Rule 2: an answer is reused for one interval at most, and never beyond the credential's expiry. Refusals have their own
        cache, so they cannot evict valid credentials.
Rule 3: watched credentials are checked again in every interval, many in one question, and without the cache. One ends
        when it expires or is refused.
Rule 4: a watched credential also ends when no master has confirmed it for `patience_s`, since it may have been revoked.
        Nodes are exempt from this: they need each other to recover the cluster.
"""

from __future__ import annotations

import asyncio
import contextvars
import logging
import time
from collections import defaultdict
from collections.abc import Awaitable, Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from typing import TYPE_CHECKING, Any, Final

from pyalluxio.concurrency.shielding import cancel_and_wait, shield
from pyalluxio.errors import AlluxioError, ConfigurationError, Unauthenticated, Unavailable, from_status
from pyalluxio.runtime.bounded_map import BoundedMap
from pyalluxio.wire.auth.credentials import Credential, check_form, hash_of, is_token, utc
from pyalluxio.wire.auth.sasl import CERTIFICATE, JWT, TOKEN, Identity

if TYPE_CHECKING:
    from pyalluxio.conf import Configuration

log = logging.getLogger(__name__)

INTERVAL: Final = "alluxio.security.credential.check.interval"
INTERVAL_S: Final = 10.0
INTERVAL_MIN_MS, INTERVAL_MAX_MS = 100, 15_000
PATIENCE_S: Final = 45.0
# Longer than a fail-over, and shorter than the 30 s that clients wait for a login.
ANSWER_TIMEOUT_S: Final = 20.0
NODE_ANSWER_TIMEOUT_S: Final = 1.0
REFUSAL_KEPT_S: Final = 1.0
CACHED_MAX: Final = 2048
QUESTIONS_MAX: Final = 1024
ASKED_AT_ONCE_MAX: Final = 32
BATCH_MAX: Final = 64

# The identity that a credential gives, or why it is refused. For a certificate the identity has no user.
Verdict = Identity | AlluxioError
# Returns a verdict for each of up to BATCH_MAX credentials. Raises an AlluxioError if no master has answered.
Ask = Callable[[Sequence[Credential]], Awaitable[Sequence[Verdict]]]


def check_interval_s(conf: Configuration) -> float:
    """Return how often credentials in use are checked. Raises ConfigurationError."""
    interval_ms = conf.duration_ms(INTERVAL)
    if not INTERVAL_MIN_MS <= interval_ms <= INTERVAL_MAX_MS:
        raise ConfigurationError(
            f"{INTERVAL} is {interval_ms} ms; set it between {INTERVAL_MIN_MS} and {INTERVAL_MAX_MS} ms."
        )
    return interval_ms / 1000


class Verifier:
    """Used from one event loop."""

    def __init__(
        self,
        ask: Ask,
        interval_s: float = INTERVAL_S,
        *,
        caches: bool = True,
        patience_s: float = PATIENCE_S,
        on_close: Callable[[], Awaitable[None]] | None = None,
    ) -> None:
        self._ask = ask
        self._interval_s = interval_s
        self._patience_s = patience_s
        self._on_close = on_close
        self._accepted = _Cache(interval_s if caches else 0.0)
        self._refused = _Cache(min(interval_s, REFUSAL_KEPT_S) if caches else 0.0)
        self._lanes: defaultdict[str, _Lane] = defaultdict(_Lane)  # by the kind of credential
        self._watches: dict[Credential, set[_Watch]] = {}
        self._checks: asyncio.Task[None] | None = None

    async def close(self) -> None:
        """Stop asking."""
        tasks: list[asyncio.Task[Any]] = [task for lane in self._lanes.values() for task in lane.questions.values()]
        tasks += [self._checks] if self._checks else []
        await cancel_and_wait(*tasks)
        if self._on_close is not None:
            await self._on_close()

    # --- verifying -------------------------------------------------------------------------------------------------

    async def verify(self, secret: str) -> Identity:
        """Return the identity that a token or a JWT gives.

        Raises:   Unauthenticated: it is not valid.  Unavailable: that cannot be determined now.
        """
        check_form(secret)
        identity = await self._identity_of(Credential(secret=secret))
        check_expiry(identity)
        return identity

    async def check_certificate(self, serial: str, *, is_node: bool = False) -> None:
        """Raise Unauthenticated if a certificate is revoked, and Unavailable if that cannot be determined now."""
        if not is_node:
            await self._identity_of(Credential(serial=serial))
            return
        with suppress(Unavailable, TimeoutError):  # rule 4
            async with asyncio.timeout(NODE_ANSWER_TIMEOUT_S):
                await self._identity_of(Credential(serial=serial))

    async def _identity_of(self, credential: Credential) -> Identity:
        verdict = self._accepted.get(credential) or self._refused.get(credential)
        if verdict is None:
            lane = self._lanes[CERTIFICATE if credential.serial else TOKEN if is_token(credential.secret) else JWT]
            question = lane.questions.get(credential)
            if question is None:
                if len(lane.questions) >= QUESTIONS_MAX:
                    raise Unavailable(f"This server is verifying {QUESTIONS_MAX} credentials, the maximum; try again.")
                question = lane.questions[credential] = asyncio.create_task(self._answer(credential, lane))
                question.add_done_callback(lambda _: lane.questions.pop(credential))
            verdict = await shield(question)
        if isinstance(verdict, AlluxioError):
            raise _copy_of(verdict)
        return verdict

    async def _answer(self, credential: Credential, lane: _Lane) -> Verdict:
        try:
            async with asyncio.timeout(ANSWER_TIMEOUT_S), lane.turns:
                return (await self._ask_and_remember([credential]))[0]
        except (AlluxioError, TimeoutError) as error:
            why = str(error) or f"no master has answered within {ANSWER_TIMEOUT_S:g} s; try again."
            return Unavailable(f"This server cannot verify credentials now: {why}")

    async def _ask_and_remember(self, credentials: Sequence[Credential]) -> Sequence[Verdict]:
        verdicts = await self._ask(credentials)
        for credential, verdict in zip(credentials, verdicts, strict=True):
            self._accepted.discard(credential)
            (self._refused if isinstance(verdict, AlluxioError) else self._accepted).put(credential, verdict)
        return verdicts

    # --- watching --------------------------------------------------------------------------------------------------

    @contextmanager
    def watching(self, credential: Credential, identity: Identity) -> Iterator[asyncio.Future[AlluxioError]]:
        """Watch a credential that has just been verified. The future's result is the reason why it has ended."""
        # Its verdict may have come from the cache.
        watch = _Watch(identity, time.monotonic() + self._patience_s - self._accepted.age_s(credential))
        watches = self._watches.setdefault(credential, set())
        watches.add(watch)
        if self._checks is None or self._checks.done():
            # The task outlives this call, so it must not keep the call's context.
            self._checks = asyncio.create_task(self._check_watched(), name="credentials", context=contextvars.Context())
        try:
            yield watch.ended
        finally:
            watch.timer.cancel()
            watches.remove(watch)
            if not watches:
                del self._watches[credential]

    async def _check_watched(self) -> None:
        while self._watches:
            await asyncio.sleep(self._interval_s)
            credentials = list(self._watches)
            try:
                for start in range(0, len(credentials), BATCH_MAX):
                    await self._check(credentials[start : start + BATCH_MAX])
            except (AlluxioError, TimeoutError) as error:
                log.warning("The credentials of open connections cannot be checked: %s", str(error) or "no answer")

    async def _check(self, credentials: Sequence[Credential]) -> None:
        async with asyncio.timeout(ANSWER_TIMEOUT_S):
            verdicts = await self._ask_and_remember(credentials)
        for credential, verdict in zip(credentials, verdicts, strict=True):
            for watch in self._watches.get(credential, ()):
                if isinstance(verdict, AlluxioError):
                    watch.end(_copy_of(verdict))
                else:
                    watch.trusted_until_s = time.monotonic() + self._patience_s


def check_expiry(identity: Identity) -> None:
    """Raise Unauthenticated if the credential of an identity has expired."""
    if identity.expires_ms and identity.expires_ms <= time.time() * 1000:
        kind = "certificate" if identity.has_certificate else "token"
        raise Unauthenticated(
            f"The {kind} of {identity.connection_user} expired at {utc(identity.expires_ms)}: get a new one."
        )


def _copy_of(error: AlluxioError) -> AlluxioError:
    """Return an equal error: one that is raised many times would keep the frames of all its callers."""
    return from_status(error.status, str(error))


class _Lane:
    """The unanswered questions about one kind of credential."""

    def __init__(self) -> None:
        self.questions: dict[Credential, asyncio.Task[Verdict]] = {}
        self.turns = asyncio.Semaphore(ASKED_AT_ONCE_MAX)


class _Watch:
    """One use of a credential. Its own timer ends it, so a question that hangs cannot delay that."""

    def __init__(self, identity: Identity, trusted_until_s: float) -> None:
        self.ended: asyncio.Future[AlluxioError] = asyncio.get_running_loop().create_future()
        self.trusted_until_s = trusted_until_s
        self._identity = identity
        self.timer: asyncio.Handle = self.ended.get_loop().call_soon(self._look)

    def end(self, reason: AlluxioError) -> None:
        if not self.ended.done():
            self.ended.set_result(reason)

    def _look(self) -> None:
        identity = self._identity
        try:
            check_expiry(identity)
        except Unauthenticated as error:
            self.end(error)
            return
        left_s = PATIENCE_S if identity.is_node else self.trusted_until_s - time.monotonic()
        if left_s <= 0:
            self.end(Unavailable("No master has confirmed recently that the credential is still valid; log in again."))
            return
        if identity.expires_ms:
            left_s = min(left_s, identity.expires_ms / 1000 - time.time())
        self.timer = self.ended.get_loop().call_later(max(left_s, 0.01), self._look)


class _Cache:
    """The newest CACHED_MAX verdicts, each for `kept_s`. It keeps hashes: secrets may be long."""

    def __init__(self, kept_s: float) -> None:
        self._kept_s = kept_s
        self._verdicts: BoundedMap[str, tuple[Verdict, float]] = BoundedMap(CACHED_MAX)

    def get(self, credential: Credential) -> Verdict | None:
        known = self._verdicts.get(_key(credential))
        return known[0] if known is not None and time.monotonic() - known[1] < self._kept_s else None

    def age_s(self, credential: Credential) -> float:
        """Return the age of a credential's verdict; 0 if there is none."""
        known = self._verdicts.get(_key(credential))
        return 0.0 if known is None else time.monotonic() - known[1]

    def put(self, credential: Credential, verdict: Verdict) -> None:
        if self._kept_s:
            self._verdicts[_key(credential)] = verdict, time.monotonic()

    def discard(self, credential: Credential) -> None:
        self._verdicts.pop(_key(credential), None)


def _key(credential: Credential) -> str:
    return credential.serial or hash_of(credential.secret)
