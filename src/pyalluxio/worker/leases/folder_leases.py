"""Which objects a worker may take from their bucket without asking the leader. Pure.

Rule 1: a lease covers the paths of its slots below its top, less its exceptions.
Rule 2: a claim wins over every lease that was requested before it arrived: the two travel apart, in any order.
Rule 3: a claim also voids the requests to the bucket that are under way, so that their results are not used.
Rule 4: a claim may be forgotten only together with all older leases.
Rule 5: a page counts only under a lease that had arrived before it was requested. Until then the leader may not have
        lent the tree, and so may have changed one of the page's names without a claim.
Rule 6: the worker may *narrow* its leases to the folders in which it has used any. Like a claim, that wins over every
        lease that was requested before. The leader then sends it no listings of other folders.

Events are ordered by *stamps*, which rise. `master/leases/loans.py` is the leader's side.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Container
from functools import lru_cache

from pyalluxio import path as paths
from pyalluxio.client.ownership import PATH_SLOTS, slot_of
from pyalluxio.runtime.bounded_map import BoundedMap
from pyalluxio.runtime.forks import cached_property
from pyalluxio.ufs.fingerprint import stable_id
from pyalluxio.wire.gen import lease_pb2 as pb
from pyalluxio.wire.id_filter import IdFilter
from pyalluxio.wire.leases import FOLDER_BITS, claim_of, folder_bit, has_slot
from pyalluxio.worker.leases.object_table import Form

LEASES_MAX = 20_000
NAMES_MAX = 300_000  # of all leases together; about 30 MB
CLAIMS_MAX = 100_000
USED_MAX = 100_000  # folders; a worker that has used more gets every listing in its trees
GIVEN_UP_MAX = 16  # folders of one lease


@lru_cache(maxsize=LEASES_MAX)
def _folder_id(parent_id: int, name: str) -> int:
    return stable_id(parent_id, name, "", 0)


class FolderLease:
    """A message with this name. stamp, asked_s  from before its request"""

    def __init__(self, message: pb.FolderLease, slots: bytes, stamp: int, asked_s: float) -> None:
        self.top: str = message.top
        self.arrival_stamp = math.inf
        self.moved_ids: Container[int] = ()  # all leases share one filter, once they are added
        self.stamp = stamp
        self.asked_s = asked_s
        self.form = Form(message.form.SerializeToString())
        self.listed_s: float = asked_s - message.pageAgeS  # the leader has no older page of its tree
        self.listing_age_s = float(message.listingAgeS)
        self.opens_ask = bool(message.opensAsk)
        self._slots = slots
        self._is_name = message.isName
        self._exceptions = set(message.exceptions)
        self._folders = frozenset(message.folders)
        self._base = message.base
        self._base_id = message.stableId
        self.listed_bytes: int = message.listedBytes  # of the object that it was asked for, if a listing has shown that
        self.name_count = len(self._exceptions) + len(self._folders)

    @cached_property
    def share(self) -> float:
        """The part of all paths that are in its slots."""
        return int.from_bytes(self._slots).bit_count() / PATH_SLOTS

    def covers(self, path: str, or_folder: bool = False) -> bool:
        """path       at or below the top
        or_folder  it may also be a folder whose inode only repeats the bucket
        """
        if self._is_name != (path == self.top) or not has_slot(self._slots, slot_of(path.encode())):
            return False
        if (rest := paths.relative(path, self.top)) in self._folders and not or_folder:
            return False
        while rest and rest not in self._exceptions:
            rest = rest.rpartition("/")[0]
        return not rest

    def precedes(self, stamp: int) -> bool:
        """Return whether all changes are claimed that follow a request with this stamp."""
        return self.arrival_stamp < stamp

    def stable_id(self, path: str, content_hash: str = "", length: int = 0) -> int:
        """Return the one that a version, or else a folder, gets with its inode; see `master/state/loaded.py`.

        Return 0 if another inode may have taken it along. A folder whose id is taken becomes an exception.
        """
        *folders, name = paths.relative(path, self._base).split("/")
        number = self._base_id
        for depth, folder in enumerate(folders, 1):
            if (number := _folder_id(number, folder)) in self.moved_ids:
                self._give_up(paths.join(self._base, "/".join(folders[:depth])))
                return 0
        number = stable_id(number, name, content_hash and self.form.fingerprint(content_hash), length)
        return 0 if number in self.moved_ids else number

    def _give_up(self, folder: str) -> None:
        """The leader is about to load it, and the next lease there begins with the id that it has got."""
        if paths.is_below(folder, self.top) and len(self._exceptions) < self.name_count + GIVEN_UP_MAX:
            self._exceptions.add(paths.relative(folder, self.top))
        else:
            self._slots = b""


class UsedFolders:
    """The folders in which this process has had rows, requests or pages, and all folders above them.

    bits         the same as a Bloom filter, for the leader
    is_complete  False once there were too many
    """

    def __init__(self) -> None:
        self.folders: set[str] = set()
        self.bits = bytearray(FOLDER_BITS // 8)
        self.is_complete = True

    def add(self, folder: str) -> None:
        if folder in self.folders:
            return
        if len(self.folders) >= USED_MAX:
            self.is_complete = False
            return
        for above in paths.upwards(folder):
            self.folders.add(above)
            bit = folder_bit(above)
            self.bits[bit >> 3] |= 1 << (bit & 7)


class FolderLeases:
    """requests  those under way, by path, each with what voids it"""

    def __init__(self, stamp: int = 0) -> None:
        self.stamp = self._oldest = self._narrowed = stamp
        self.used = UsedFolders()
        self.requests: dict[str, Callable[[], object]] = {}
        self._leases: BoundedMap[str, FolderLease] = BoundedMap(LEASES_MAX, self._dropped)
        self.moved_ids = IdFilter()
        self._name_count = 0
        self._asked_s: BoundedMap[str, float] = BoundedMap(LEASES_MAX)
        self._claims: BoundedMap[str, int] = BoundedMap(CLAIMS_MAX, self._forgotten)

    def next_stamp(self) -> int:
        self.stamp += 1
        return self.stamp

    def add(self, lease: FolderLease) -> None:
        if (earlier := self._leases.get(lease.top)) is not None:
            self._dropped(lease.top, earlier)
        self._leases[lease.top] = lease
        lease.arrival_stamp = self.next_stamp()
        self._asked_s.update(dict.fromkeys(paths.upwards(lease.top), lease.asked_s))
        self._name_count += lease.name_count
        lease.moved_ids = self.moved_ids
        self._leases.evict_while(lambda _: self._name_count > NAMES_MAX)

    def asked_s(self, top: str) -> float:
        """Return when a lease at or below a path was last asked for."""
        return self._asked_s.get(top, -math.inf)

    def covering(self, path: str, or_folder: bool = False) -> FolderLease | None:
        """Return the oldest lease under which this worker may own the object at a path. Its folder is then used."""
        chain = paths.upwards(path)
        claims = self._claims
        claimed = max(self._oldest, claims.get(claim_of(path, is_tree=False), 0))
        for above in chain:
            claimed = max(claimed, claims.get(claim_of(above, is_tree=True), 0))
        folder = paths.parent(path)
        if folder not in self.used.folders:
            claimed = max(claimed, self._narrowed)
        leases = (
            each
            for each in map(self._leases.use, chain)
            if each and each.stamp > claimed and each.covers(path, or_folder)
        )
        if (oldest := min(leases, key=lambda lease: lease.stamp, default=None)) is not None:
            self.used.add(folder)
        return oldest

    def narrow(self) -> bytes:
        """Apply rule 6, and return the filter for the leader; an empty one if the used folders are not all known."""
        if not self.used.is_complete:
            return b""
        self._narrowed = self.next_stamp()
        return bytes(self.used.bits)

    def claim(self, path: str, *, is_tree: bool) -> None:
        self._claims[claim_of(path, is_tree=is_tree)] = self.next_stamp()
        for each in self.requests_in(path) if is_tree else self.requests.keys() & {path}:
            self.requests.pop(each)()

    def end_all(self) -> None:
        """Use no lease that was requested so far. Unlike a claim, this leaves objects and requests valid."""
        self._oldest = self.next_stamp()

    def requests_in(self, top: str) -> list[str]:
        return [each for each in self.requests if paths.has_prefix(each, top)]

    def _dropped(self, top: str, lease: FolderLease) -> None:
        self._name_count -= lease.name_count

    def _forgotten(self, scope: str, stamp: int) -> None:
        self._oldest = max(stamp, self._oldest)
