"""The limit of a server process on open files, and the descriptors that connections must leave to its files.

    0                                                   soft limit       hard limit
    | connections and files          | files only       | reserve        |

The kernel always hands out the lowest free number, so one new descriptor shows how full the table is. Ports stop
accepting connections before the soft limit. The reserve lies above it, where no library or thread can get a descriptor
by accident; the journal and the metastore reach it through `using_reserve`.
"""

from __future__ import annotations

import errno
import os
import resource
import threading
from collections.abc import Callable
from typing import Final, ParamSpec, TypeVar

SOFT_LIMIT_WANTED: Final = 65_536
RESERVE_MAX: Final = 64
FILES_ONLY_MAX: Final = 1024

_P = ParamSpec("_P")
_T = TypeVar("_T")
_changing_limit = threading.Lock()


def raise_limit() -> int:
    """Raise the soft limit as far as the hard one allows, except for the reserve; return the new soft limit."""
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    if soft == resource.RLIM_INFINITY:
        return limit()
    soft = max(soft, SOFT_LIMIT_WANTED)
    if hard != resource.RLIM_INFINITY:
        soft = min(soft, hard - min(RESERVE_MAX, hard // 16))
    resource.setrlimit(resource.RLIMIT_NOFILE, (soft, hard))
    return soft


def limit() -> int:
    """Return how many descriptors this process may have open."""
    soft = resource.getrlimit(resource.RLIMIT_NOFILE)[0]
    return 1 << 20 if soft == resource.RLIM_INFINITY else soft


def share(fraction: float) -> int:
    """Return how many connections a port may have if it gets this fraction of the process's descriptors."""
    return max(1, int(limit() * fraction))


def has_room_for_connection(any_descriptor: int) -> bool:
    """Return whether a further connection would leave enough descriptors for files."""
    try:
        lowest_free = os.dup(any_descriptor)
    except OSError:
        return False
    os.close(lowest_free)
    soft = limit()
    return lowest_free < soft - min(FILES_ONLY_MAX, soft // 8)


def using_reserve(opener: Callable[_P, _T], /, *arguments: _P.args, **named: _P.kwargs) -> _T:
    """Call a function that opens a file; if the process has no descriptor left, take one from the reserve.

    The function may be called several times. Raises its errors, and EMFILE only if the reserve is used up, too.
    """
    try:
        return opener(*arguments, **named)
    except OSError as error:
        if error.errno != errno.EMFILE:
            raise
        failure = error
    with _changing_limit:
        soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
        end = soft + RESERVE_MAX if hard == resource.RLIM_INFINITY else min(hard, soft + RESERVE_MAX)
        try:
            # One at a time: while the limit is raised, other threads can take the new descriptors, too.
            for raised in range(soft + 1, end + 1):
                resource.setrlimit(resource.RLIMIT_NOFILE, (raised, hard))
                try:
                    return opener(*arguments, **named)
                except OSError as error:
                    if error.errno != errno.EMFILE:
                        raise
        finally:
            resource.setrlimit(resource.RLIMIT_NOFILE, (soft, hard))
    raise failure
