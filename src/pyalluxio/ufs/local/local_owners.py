"""Owners, groups and modes of local files, by the names of this machine. These functions block."""

from __future__ import annotations

import contextlib
import functools
import grp
import logging
import os
import pwd
import socket
import stat
import time
from collections.abc import Callable

from pyalluxio.errors import AlluxioError, InvalidArgument, UfsAccessDenied
from pyalluxio.ufs.local.inherited_group import group_id_given, is_first_group, may_keep_bit

log = logging.getLogger(__name__)

MODE_BITS = 0o777


def this_minute() -> int:
    """Return the number for which names and ids are cached."""
    return int(time.monotonic() // 60)


@functools.lru_cache(maxsize=4096)
def user_name(uid: int, minute: int) -> str:
    """Return the user's name; `minute` makes a cached result expire."""
    try:
        return pwd.getpwuid(uid).pw_name
    except KeyError:
        return str(uid)


@functools.lru_cache(maxsize=4096)
def group_name(gid: int, minute: int) -> str:
    """Return the group's name, like `user_name`."""
    try:
        return grp.getgrgid(gid).gr_name
    except KeyError:
        return str(gid)


def given_group(path: str) -> str:
    """Return the group that a path's folder gives to new files, "" if none."""
    given = group_id_given(os.path.dirname(path))
    return "" if given is None else group_name(given, this_minute())


def take_group(path: str, found: os.stat_result, folder: str) -> None:
    """Set the group that a new file would have inherited if it had been created in its folder."""
    with contextlib.suppress(OSError):
        given = group_id_given(folder)
        is_chosen = found.st_gid != os.getegid() and not is_first_group(found.st_uid, found.st_gid)
        if given not in (None, found.st_gid) and not is_chosen:
            os.chown(path, -1, given)


def set_new_mode(directory: str, mode: int) -> None:
    """Set the permissions of a new directory, unless they are already right and the change would reset its group.

    The system clears the set-group-id bit when the mode is changed by a process that is not in the group.
    """
    found = os.stat(directory)
    if found.st_mode & MODE_BITS != mode & MODE_BITS and (not found.st_mode & stat.S_ISGID or may_keep_bit(found)):
        set_mode(directory, mode)


def set_mode(path: str, mode: int, sticky: bool | None = None) -> None:
    """Set the permissions; a directory keeps its set-group-id bit, and its sticky bit if `sticky` is None."""
    found = os.stat(path)
    is_sticky = bool(found.st_mode & stat.S_ISVTX) if sticky is None else sticky
    special = found.st_mode & stat.S_ISGID | (stat.S_ISVTX if is_sticky else 0)
    os.chmod(path, mode & MODE_BITS | (special if stat.S_ISDIR(found.st_mode) else 0))


def set_owner(path: str, owner: str, group: str) -> None:
    """Set owner and group; an empty one stays.

    A link to a file is shown as that file. So root's `chown -R` would give away whatever a user has linked to.

    Raises:  UfsAccessDenied: this host does not know the name.  InvalidArgument: the path is such a link.
    """
    is_directory = os.path.isdir(path)
    if os.path.islink(path) and not is_directory:
        raise InvalidArgument(f"Cannot set the owner of {path}: it is a symbolic link. Name its target.")
    try:
        uid, gid = _ids_of(owner, group, this_minute())
    except KeyError as error:
        raise UfsAccessDenied(
            f"Cannot set owner {owner!r} and group {group!r} of {path}: {socket.gethostname()} does not know {error}."
        ) from error
    os.chown(path, uid, gid, follow_symlinks=is_directory)


@functools.lru_cache(maxsize=4096)
def _ids_of(owner: str, group: str, minute: int) -> tuple[int, int]:
    """Return the ids for `chown`; `minute` makes a cached result expire. Raises KeyError."""
    return _id_of(owner, lambda name: pwd.getpwnam(name).pw_uid), _id_of(group, lambda name: grp.getgrnam(name).gr_gid)


def _id_of(name: str, find_id: Callable[[str], int]) -> int:
    """Return the id of a name, and -1 for none. As in `user_name`, digits stand for an id that has no name."""
    try:
        return find_id(name) if name else -1
    except KeyError:
        if name.isascii() and name.isdigit() and int(name) < (1 << 32) - 1:
            return int(name)
        raise


def try_owner(path: str, owner: str, group: str) -> None:
    """Set the owner of a new path if possible; usually only root can."""
    if not owner and not group:
        return
    try:
        set_owner(path, owner, group)
    except (OSError, AlluxioError) as error:
        log.debug("kept the owner of %s: %s", path, error)
