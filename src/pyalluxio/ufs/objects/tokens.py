"""The bearer token of a mount of Google Cloud or Azure, which obstore and plain requests share."""

from __future__ import annotations

import asyncio
import logging
import threading
import time
from collections.abc import Callable
from datetime import UTC, datetime, timedelta
from http import HTTPStatus
from typing import Any

from pyalluxio.errors import AlluxioError, StorageMisconfigured, UfsError, reworded
from pyalluxio.ufs.objects.error_tables import Cause, cause_of
from pyalluxio.ufs.objects.object_errors import Place, decoded, without_secrets

log = logging.getLogger(__name__)

RENEWED_BEFORE_S = 300.0
RETRY_S = 0.5  # after a failure; requests meanwhile share it
LOGIN_TIMEOUT_S = 10.0
STATIC_S = 3600.0  # the lifetime assumed for a token that comes without one

Fetch = Callable[[], tuple[str, float]]  # returns a new token and its lifetime in seconds; blocks
Send = Callable[..., Any]  # like urllib3's `request`


class Tokens:
    """Renews a token before it expires, and keeps using the old one while that fails. Thread-safe.

    An instance is also a credential provider for obstore. It is a blocking one; `prepare` keeps obstore's few threads
    from waiting in it.
    """

    refresh_threshold = timedelta(0)  # read by obstore

    def __init__(self, fetch: Fetch, place: Place) -> None:
        self._fetch = fetch
        self._place = place
        self._lock = threading.Lock()
        self._token = ""
        self._failure: AlluxioError | None = None
        self._renew_at_s = self._expires_s = 0.0

    def __call__(self) -> Any:
        return {"token": self.current(), "expires_at": datetime.fromtimestamp(self._renew_at_s, UTC)}

    async def prepare(self) -> None:
        """Renew the token in a thread, if that is due. Raises like `current`."""
        if time.time() >= self._renew_at_s:
            await asyncio.to_thread(self.current)

    def current(self) -> str:
        """Return a valid token; may block.

        Raises:   UfsError: the login service does not answer.  StorageMisconfigured.
        """
        if not self._lock.acquire(blocking=time.time() >= self._expires_s):
            return self._token  # another thread is renewing it
        try:
            if time.time() >= self._renew_at_s:
                self._renew()
            if self._failure is not None and time.time() >= self._expires_s:
                raise reworded(self._failure, str(self._failure))
            return self._token
        finally:
            self._lock.release()

    def _renew(self) -> None:
        began_s = time.time()
        try:
            self._token, lifetime_s = self._fetch()
        except Exception as error:
            failure = self._explained(error)
            if self._failure is None:
                log.warning("%s", failure)
            self._failure, self._renew_at_s = failure, time.time() + RETRY_S
        else:
            self._failure, self._expires_s = None, began_s + lifetime_s
            self._renew_at_s = self._expires_s - min(RENEWED_BEFORE_S, lifetime_s / 2)

    def _explained(self, error: Exception) -> AlluxioError:
        if isinstance(error, AlluxioError):
            reason = str(error)
        elif isinstance(error, OSError) and error.filename:
            reason = f"{error.filename} cannot be read: {error.strerror}"
        elif isinstance(error, KeyError):
            reason = f"{error} is missing"
        else:
            reason = without_secrets(str(error.args[0] if error.args else type(error).__name__))
        kind, place = UfsError if isinstance(error, UfsError) else StorageMisconfigured, self._place
        return kind(f"There is no token for {place.bucket} in {place.service}: {reason}. Check {place.keys}.")


def login_reply(send: Send, method: str, url: str, **options: Any) -> Any:
    """Return the reply of a login service, also a refusal. Raises UfsError: it fails, or does not answer."""
    import urllib3

    host = urllib3.util.parse_url(url).netloc
    try:
        reply = send(method, url, timeout=LOGIN_TIMEOUT_S, **options)
    except urllib3.exceptions.HTTPError as error:
        if decoded(error).cause is Cause.UNTRUSTED:
            raise AlluxioError(f"{host} has no certificate that this machine trusts") from None
        raise UfsError(f"{host} cannot be reached") from None
    if cause_of("", "", reply.status) in (Cause.PASSING, Cause.THROTTLED):
        raise UfsError(f"{host} answers {reply.status}")
    return reply


def granted(reply: Any) -> str:
    """Return the body of a login service's reply, or raise its refusal."""
    body: str = reply.data.decode(errors="replace")
    if reply.status != HTTPStatus.OK:
        raise AlluxioError(f"the login service answers {reply.status} ({without_secrets(' '.join(body.split()))})")
    return body


def send_directly(method: str, url: str, **options: Any) -> Any:
    """Send a request to the machine's own metadata service; a proxy would reach its own instead."""
    import urllib3

    with urllib3.PoolManager(retries=urllib3.Retry(1)) as pool:
        return pool.request(method, url, **options)
