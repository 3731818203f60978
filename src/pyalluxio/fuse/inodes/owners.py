"""Owners and groups: the cluster has names, the kernel has numbers."""

from __future__ import annotations

import grp
import os
import pwd
from collections.abc import Callable
from functools import lru_cache

# No account has it. Services run as nobody (65534), and would get the owner's rights with allow_other.
UNKNOWN_ID = 65535
NAMES_MAX = 4096


class Ids:
    """Translates either users or groups. An id that has no name on this host is stored as its digits.

    fixed  the id that every file is shown with
    own    a name of the cluster, and its id regardless of this host's accounts
    """

    def __init__(
        self,
        find_id: Callable[[str], int],
        find_name: Callable[[int], str],
        fixed: int | None,
        own: tuple[str, int] | None = None,
    ) -> None:
        self._find_id, self._find_name = find_id, find_name
        self._own = own
        self.fixed = fixed
        self.id_of = lru_cache(NAMES_MAX)(self._id_of)
        self.name_of = lru_cache(NAMES_MAX)(self._name_of)

    def fix(self, number: int) -> None:
        """Show every file with this id from now on."""
        if number != self.fixed:
            self.fixed = number
            self.id_of.cache_clear()

    def _id_of(self, name: str) -> int:
        if self.fixed is not None:
            return self.fixed
        if self._own is not None and name == self._own[0]:
            return self._own[1]
        try:
            return self._find_id(name)
        except (KeyError, ValueError):
            return int(name) if name.isascii() and name.isdigit() and int(name) < (1 << 32) - 1 else UNKNOWN_ID

    def _name_of(self, number: int) -> str:
        if self._own is not None and number == self._own[1]:
            return self._own[0]
        try:
            return self._find_name(number)
        except KeyError:
            return str(number)


def users(login_user: str, fixed: int | None) -> Ids:
    """Return the translation of users; files of the mount's own user in the cluster belong to the one who mounted."""
    own = login_user, os.geteuid()
    return Ids(lambda name: pwd.getpwnam(name).pw_uid, lambda uid: pwd.getpwuid(uid).pw_name, fixed, own)


def groups(fixed: int | None) -> Ids:
    """Return the translation of groups."""
    return Ids(lambda name: grp.getgrnam(name).gr_gid, lambda gid: grp.getgrgid(gid).gr_name, fixed)
