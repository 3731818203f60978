"""The sessions of users who are logged in to the pages of this process: in memory, limited in time and number."""

from __future__ import annotations

import hashlib
import secrets
from collections import Counter
from collections.abc import Callable

from msgspec import Struct, field

from pyalluxio.runtime.bounded_map import BoundedMap
from pyalluxio.web.auth.accounts import Person

SESSIONS_MAX = 1_000
NOTICES_MAX = 10


class Notice(Struct, frozen=True):
    """The result of an action, shown on the next page."""

    text: str
    is_failure: bool = False


class Session(Struct):
    """One login. `form_token` is in every form of its pages, and secret."""

    person: Person
    ends_s: float
    form_token: str = field(default_factory=secrets.token_urlsafe)
    notices: list[Notice] = field(default_factory=list)

    @property
    def user(self) -> str:
        return self.person.user

    def add_notice(self, text: str, *, is_failure: bool = False) -> None:
        """Have the next page say something."""
        self.notices = [*self.notices[1 - NOTICES_MAX :], Notice(text, is_failure)]

    def take_notices(self) -> list[Notice]:
        """Return the pending notices, once."""
        found, self.notices = self.notices, []
        return found


class Sessions:
    """Sessions by the secret in the cookie of a browser, of which only a digest is kept."""

    def __init__(self, duration_s: float, monotonic_s: Callable[[], float]) -> None:
        self.duration_s = duration_s
        self._monotonic_s = monotonic_s
        self._by_digest: BoundedMap[bytes, Session] = BoundedMap(SESSIONS_MAX)

    def __len__(self) -> int:
        return len(self._by_digest)

    def begin(self, person: Person) -> str:
        """Return the secret of a new session."""
        secret, now_s = secrets.token_urlsafe(32), self._monotonic_s()
        # All last equally long, so the first ones end first.
        self._by_digest.evict_while(lambda session: session.ends_s <= now_s)
        if len(self._by_digest) >= SESSIONS_MAX:
            # One user who keeps logging in must not end the sessions of the others.
            ((busiest, _),) = Counter(each.user for each in self._by_digest.values()).most_common(1)
            del self._by_digest[next(key for key, each in self._by_digest.items() if each.user == busiest)]
        self._by_digest[_digest(secret)] = Session(person, now_s + self.duration_s)
        return secret

    def find(self, secret: str) -> Session | None:
        """Return the session that a cookie belongs to; None for one that has ended or never was."""
        found = self._by_digest.get(_digest(secret))
        return found if found is not None and found.ends_s > self._monotonic_s() else None

    def end(self, secret: str) -> None:
        self._by_digest.pop(_digest(secret), None)


def _digest(secret: str) -> bytes:
    return hashlib.sha256(secret.encode()).digest()
