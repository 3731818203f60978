"""How long a request to a bucket is repeated after a passing error. One rule serves S3, Google Cloud and Azure.

A count of retries is used up within seconds, while a restart or a burst of throttling lasts longer. So a request is
repeated for a time, which begins with its first failure: for that of an outage, or, while the service throttles, for as
long as a client would repeat its own call. A few attempts are made in any case, since a single one may take that long.

Some callers have a better plan than waiting here. A reader repeats its read anyway, perhaps at another worker; the
leader may know an earlier answer; and a user who checks an address wants the result now. They send their requests
`briefly`, with only those few attempts.
"""

from __future__ import annotations

import math
from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from typing import TYPE_CHECKING, Final, NamedTuple

from pyalluxio.errors import UfsError

if TYPE_CHECKING:
    from pyalluxio.conf import Configuration

OUTAGE_KEY: Final = "alluxio.master.ufs.outage.wait"
THROTTLING_KEY: Final = "alluxio.user.rpc.retry.max.duration"
ATTEMPTS_MIN: Final = 4
BRIEF_MAX_S: Final = 60.0

is_brief: ContextVar[bool] = ContextVar("is brief", default=False)


class Throttled(UfsError):
    """The service runs, but asks for fewer requests."""


class MaybeThrottled(UfsError):
    """A 503 without a reason, as to every HEAD. It is throttling if the service answers other requests."""


class Patience(NamedTuple):
    """The bounds of one mount.

    retries     a count that the user has set, which replaces both times
    read_max_s  a time that the user has set, after which no read is repeated
    """

    outage_s: float = 20.0
    throttling_s: float = 120.0
    retries: int | None = None
    read_max_s: float | None = None

    @classmethod
    def of(cls, conf: Configuration) -> Patience:
        """A user who has set only the time for outages has limited all waits by it."""
        outage_s = conf.duration_ms(OUTAGE_KEY) / 1000
        if conf.is_set_by_user(OUTAGE_KEY) and not conf.is_set_by_user(THROTTLING_KEY):
            return cls(outage_s, outage_s)
        return cls(outage_s, max(outage_s, conf.duration_ms(THROTTLING_KEY) / 1000))

    def allows(self, failures: int, failing_s: float, *, is_throttled: bool, is_brief: bool) -> bool:
        """Return whether a request is sent again that has failed so often, and for so long."""
        if self.retries is not None:
            return failures <= self.retries
        return failures < ATTEMPTS_MIN or (
            not is_brief and failing_s < (self.throttling_s if is_throttled else self.outage_s)
        )

    def read_limit_s(self, *, is_brief: bool) -> float:
        """Return the time from a read's first attempt after which no other one begins."""
        return self.read_max_s or (BRIEF_MAX_S if is_brief else math.inf)


@contextmanager
def briefly(is_wanted: bool = True) -> Iterator[None]:
    """Let the requests in this block fail after a few attempts, instead of waiting for their bucket."""
    token = is_brief.set(is_wanted)
    try:
        yield
    finally:
        is_brief.reset(token)
