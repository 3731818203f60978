"""The limits of one mount at the leader, where the requests of all servers to its storage wait for their turns."""

from __future__ import annotations

from pyalluxio.fairness.throttle import Throttle
from pyalluxio.ufs.limits import Limiter, Limits


class StorageThrottles:
    """`requests` and `bandwidth` are None without a limit; `limiter` is for the master's own requests."""

    def __init__(self, limits: Limits) -> None:
        self.requests, self.bandwidth, own = (Throttle(limit) if limit else None for limit in limits)
        self.all = [each for each in (own, self.requests, self.bandwidth) if each is not None]
        self.limiter = Limiter(
            [each for each in self.all if each is not self.bandwidth], [self.bandwidth] if self.bandwidth else []
        )

    def has_waiters(self) -> bool:
        """Return whether a limit is reached, which explains why requests take long."""
        return any(each.has_waiters for each in self.all)
