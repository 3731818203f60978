"""Limits the attempts to guess a password: few from one address, and a limited number in total."""

from __future__ import annotations

import ipaddress
from collections import Counter
from collections.abc import Callable

PERIOD_S = 300.0
OF_ONE_ADDRESS_MAX = 10
# This also limits the memory, and the processor time for checking passwords: some 0.2 s each.
OF_ALL_MAX = 200


class Attempts:
    """Counts logins that failed, or are being checked, in periods of five minutes."""

    def __init__(self, monotonic_s: Callable[[], float]) -> None:
        self._monotonic_s = monotonic_s
        self._failed: Counter[str] = Counter()
        self._ends_s = 0.0

    def begin(self, address: str) -> float:
        """Count an attempt before it is checked, so that parallel ones do not evade the limit; return 0.

        An attempt over the limit is not counted; then the seconds until the next allowed one are returned.
        """
        now_s = self._monotonic_s()
        if now_s >= self._ends_s:
            self._failed.clear()
            self._ends_s = now_s + PERIOD_S
        place = _place(address)
        if self._failed[place] >= OF_ONE_ADDRESS_MAX or self._failed.total() >= OF_ALL_MAX:
            return self._ends_s - now_s
        self._failed[place] += 1
        return 0.0

    def succeeded(self, address: str) -> None:
        """Undo the count of `begin`: the password was right."""
        place = _place(address)
        self._failed[place] = max(0, self._failed[place] - 1)


def _place(address: str) -> str:
    """Return the key for an address; a single household has 2^64 addresses of IPv6."""
    try:
        found = ipaddress.ip_address(address.partition("%")[0])
    except ValueError:
        return ""
    if isinstance(found, ipaddress.IPv6Address) and found.ipv4_mapped is None:
        return str(ipaddress.ip_network((found, 64), strict=False))
    return str(found)
