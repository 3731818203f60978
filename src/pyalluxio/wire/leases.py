"""What the leader and a worker agree on about leases; see docs/internals/leases.md. Pure.

A *scope* is what a recall names: a path with everything below it, or, with a slash appended, only the paths directly
in a folder. So `/a/b` is in the scopes `/a/b`, `/a/`, `/a` and `/`, and `/a` is also in `//`.

A *claim* is a recall of the objects that a worker owns without inodes: `/a/?` claims those at and below `/a`, and
`/a?/?` only `/a` itself. These scopes contain no path, since no name has a question mark. A *release*, `/a/?free`,
follows the claim of a tree: the worker then drops the claimed objects instead of keeping their bytes.
"""

from __future__ import annotations

from collections.abc import Sequence
from itertools import pairwise
from posixpath import commonpath
from typing import Final, NamedTuple
from zlib import crc32

from pyalluxio.path import has_prefix, is_plain, upwards

SERVICE: Final = "pyalluxio.lease.LeaseService"
OWNERS: Final = "pyalluxio.lease.OwnerService"
# Tables outlive an upgrade. Raise this if the statuses that the last release has handed out would be wrong now.
# Those of 0.6 never expire for folders and HDFS, and show a folder's user metadata to all who may pass it.
STATUS_FORMAT: Final = 4
LEASE_S: Final = 2.9
IDLE_WAIT_S: Final = 20.0  # the longest time for which the leader holds a renewal back
PATH_BYTES_MAX: Final = 500  # a key of LMDB; the leader answers for longer paths
# Of each kind in one report. A few uses are enough to keep a tree busy (`busy_trees.py`).
REPORTED_MAX: Final = {"missed": 256, "expired": 256, "used": 256, "opened": 4096, "questions": 64, "checked": 256}
QUESTIONS_PER_CALL: Final = 128
IDS_PER_CALL: Final = 8192
OWNED_BYTES_MAX: Final = 4 << 20  # from here on, several connections are faster than one
TREES_MAX: Final = 64
PAGES_PER_CALL: Final = 32
# Of the Bloom filter of a worker's used folders. With 10,000 of them, it gets one other listing in 27 in vain.
FOLDER_BITS: Final = 1 << 18
_CLAIM: Final = "/?"
RELEASE: Final = "/?free"  # behind the top of its tree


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


class Trees(dict[str, int]):
    """At most TREES_MAX tops, each with a rising number. Beyond that, the closest two give way to their folder."""

    def add(self, top: str, number: int) -> str:
        """Add a tree in place of those inside it; return the top that contains it now."""
        for inside in [each for each in self if has_prefix(each, top)]:
            del self[inside]
        self[top] = number
        if len(self) > TREES_MAX:
            self.add(max(map(commonpath, pairwise(sorted(self))), key=len), number)
        return next(above for above in upwards(top) if above in self)

    def cover(self, top: str) -> None:
        """Add a tree unless another contains it, for callers that need no numbers."""
        if self.keys().isdisjoint(upwards(top)):
            self.add(top, 0)


def claim_of(path: str, *, is_tree: bool) -> str:
    return path + _CLAIM if is_tree else f"{path}?{_CLAIM}"


def claimed_by(scope: str) -> tuple[str, bool] | None:
    """Return the path of a claim, and whether it is for a tree; None for any other scope."""
    if not scope.endswith(_CLAIM):
        return None
    path = scope.removesuffix(_CLAIM)
    return path.removesuffix("?"), not path.endswith("?")


def has_slot(slots: bytes | bytearray, slot: int) -> bool:
    """Return whether a set of the slots in `client/ownership.py` contains one; it has a bit for each."""
    return slot >> 3 < len(slots) and bool(slots[slot >> 3] >> (slot & 7) & 1)


def folder_bit(folder: str) -> int:
    """Return the bit of a folder in a filter of used folders, for `has_slot`."""
    return crc32(folder.encode(errors="replace")) % FOLDER_BITS


def joined_slots(some: bytes, more: bytes) -> bytes:
    both = int.from_bytes(some, "little") | int.from_bytes(more, "little")
    return both.to_bytes(max(len(some), len(more)), "little")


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
