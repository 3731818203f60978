"""The limit of a server process on open files, and the descriptors that connections must leave to its files.

    0                                                   soft limit       hard limit
    | connections and files          | files only       | reserve        |

The kernel always hands out the lowest free number, so one new descriptor shows how full the table is. Ports stop
accepting connections before the soft limit. The reserve lies above it, where no library or thread can get a descriptor
by accident; the journal and the metastore reach it through `runtime/descriptor_reserve.py`.
"""

from __future__ import annotations

import os
import resource
from typing import Final

from pyalluxio.runtime.descriptor_reserve import RESERVE_MAX

SOFT_LIMIT_WANTED: Final = 65_536
FILES_ONLY_MAX: Final = 1024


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
