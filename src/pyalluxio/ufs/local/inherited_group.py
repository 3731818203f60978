"""The group that new files inherit from a shared folder with the set-group-id bit.

Alluxio gives a user's first group to every new path, so the folder's takes precedence; any other group was chosen.
"""

from __future__ import annotations

import grp
import os
import pwd
import stat


def group_id_given(folder: str) -> int | None:
    """Return the id of the group that a folder gives to new files; None: they get that of their process."""
    try:
        found = os.stat(folder)  # noqa: PTH116 - for every new file; a Path takes longer than the call
    except OSError:
        return None
    return found.st_gid if found.st_mode & stat.S_ISGID else None


def is_first_group(owner: str | int, group_id: int) -> bool:
    """Return whether a group is the first one of a user, by name or id, as this host knows them."""
    try:
        user = pwd.getpwnam(owner) if isinstance(owner, str) else pwd.getpwuid(owner)
    except KeyError:
        return False
    return user.pw_gid == group_id


def group_to_set(path: str, owner: str, group: str) -> str:
    """Return the group to set on a new path; "" keeps the one that it has inherited from its folder."""
    if not group or group_id_given(os.path.dirname(path)) is None:  # noqa: PTH120
        return group
    try:
        return "" if is_first_group(owner, grp.getgrnam(group).gr_gid) else group
    except KeyError:
        return group


def may_keep_bit(found: os.stat_result) -> bool:
    """Return whether the system lets this process change a mode without clearing the set-group-id bit."""
    return os.geteuid() == 0 or found.st_gid == os.getegid() or found.st_gid in os.getgroups()
