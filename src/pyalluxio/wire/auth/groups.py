"""The groups of a user, as this machine resolves them, with a bounded and expiring cache.

The official master asks the shell (`id -gn`, `id -Gn`); the C library returns the same without a process. An unknown
user has no groups.
"""

from __future__ import annotations

import grp
import os
import pwd
import time
from collections.abc import Callable, Collection

from pyalluxio.runtime.bounded_map import BoundedMap

USERS_MAX = 10_000


class GroupMapping:
    """Maps user names to their groups, the primary group first."""

    def __init__(
        self,
        cache_ms: int = 60_000,
        resolve: Callable[[str], tuple[str, ...]] | None = None,
        monotonic_s: Callable[[], float] = time.monotonic,
    ) -> None:
        self._cache_s = cache_ms / 1000
        self._resolve = resolve or system_groups
        self._monotonic_s = monotonic_s
        self._cache: BoundedMap[str, tuple[float, tuple[str, ...]]] = BoundedMap(USERS_MAX)

    def groups(self, user: str) -> tuple[str, ...]:
        """Return the groups of `user`, at most `cache_ms` old."""
        now = self._monotonic_s()
        known = self._cache.get(user)
        if known is not None and known[0] > now:
            return known[1]
        found = self._resolve(user)
        self._cache[user] = (now + self._cache_s, found)
        return found

    def refresh(self, user: str) -> float:
        """Resolve a user again if half of the cache's time is over; return for how many seconds the groups count."""
        if user in self._cache and self._cache[user][0] - self._monotonic_s() < self._cache_s / 2:
            del self._cache[user]
        self.groups(user)
        return self._cache[user][0] - self._monotonic_s()


def belongs(groups: Collection[str], supergroup: str) -> bool:
    """Return whether one of the groups is the supergroup, which may be a list separated by commas."""
    if supergroup in groups:
        return True
    return "," in supergroup and any(name.strip() in groups for name in supergroup.split(","))


def system_groups(user: str) -> tuple[str, ...]:
    """Return the groups of `user` in the operating system, the primary one first; none for an unknown user."""
    if not user:
        return ()
    try:
        entry = pwd.getpwnam(user)
    except (KeyError, ValueError):
        return ()
    names: list[str] = []
    for gid in [entry.pw_gid, *os.getgrouplist(user, entry.pw_gid)]:
        try:
            name = grp.getgrgid(gid).gr_name
        except KeyError:
            continue
        if name not in names:
            names.append(name)
    return tuple(names)
