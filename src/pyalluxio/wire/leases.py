"""What the leader and a worker agree on about leases; see docs/internals/leases.md. Pure.

A *scope* is what a recall names: a path with everything below it, or, with a slash appended, only the paths directly
in a folder. So `/a/b` is in the scopes `/a/b`, `/a/`, `/a` and `/`, and `/a` is also in `//`. The scope
`/a/?` contains no path, since no name has a question mark, but the tickets at and below `/a`.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final, NamedTuple

from pyalluxio.path import is_plain, upwards

SERVICE: Final = "pyalluxio.lease.LeaseService"
# Tables outlive an upgrade. Raise this if the statuses that the last release has handed out would be wrong now.
STATUS_FORMAT: Final = 1
# In secure mode, version 0.5 has leased backups with grants for all their readers.
SECURE_STATUS_FORMAT: Final = STATUS_FORMAT + 1
LEASE_S: Final = 2.9
IDLE_WAIT_S: Final = 20.0  # the longest time for which the leader holds a renewal back
PATH_BYTES_MAX: Final = 500  # a key of LMDB; the leader answers for longer paths
# Of each kind in one report. A few uses are enough to keep a tree busy (`busy_trees.py`).
REPORTED_MAX: Final = {"missed": 256, "expired": 256, "used": 256, "opened": 4096, "questions": 64, "checked": 256}
TICKETS_PER_CALL: Final = 128
FETCHED_WITHIN_S: Final = 5.0  # of the question for a ticket
RETURNED_WITHIN_S: Final = 15.0
OPEN: Final = "/?"


class Renewal(NamedTuple):
    """The part of the leader's reply on which safety depends.

    holder          names the worker's table; another number than before means that the table is void
    leadership      a random number of this leader, for as long as it leads without a break
    number          of the latest recall; the worker's next request acknowledges it
    recalled        the scopes of all recalls that the worker has not acknowledged
    settings        a hash of the leader's properties on which answers depend
    first_sequence  how far the journal was when this leadership began
    sequence        how far it is now
    predecessor     in the first renewal after a restart: the holder whose saved table stays valid, less `recalled`
    """

    holder: int = 0
    leadership: int = 0
    number: int = 0
    recalled: Sequence[str] = ()
    lease_s: float = 0.0
    settings: int = 0
    first_sequence: int = 0
    sequence: int = 0
    predecessor: int = 0


class Standing(NamedTuple):
    """How far a holder's recalls were when a ticket was issued, or when its worker last had to give tickets up."""

    holder: int = 0
    leadership: int = 0
    number: int = 0


def folder_of(scope: str) -> str | None:
    """Return the folder of a scope that has only its direct content; None for that of a whole tree."""
    return scope[:-1] if len(scope) > 1 and scope[-1] == "/" else None


def scopes_of(path: str) -> list[str]:
    """Return the scopes that contain a path."""
    chain = upwards(path)
    return [*chain, chain[1] + "/"] if len(chain) > 1 else chain


def may_be_fetched(path: str) -> bool:
    """Return whether a path in a bucket is simply its key: canonical, and none of the cluster's own names."""
    return len(path) <= PATH_BYTES_MAX and is_plain(path) and path.isprintable() and ".alluxio" not in path
