"""Which workers may answer for which trees, and when a change may proceed. Pure: times are passed in.

The rules keep one invariant: as long as the journal names a holder, each status in its table is the committed one.
For the holder of a stopped worker, the journal also names the exceptions (`parking`).

Rule 1: a holder gets a status only below a tree that the journal records for it.
Rule 2: a change is proposed only after each holder of its paths has acknowledged their recall, or has ended. Until its
        commit, no holder gets a status of these paths.
Rule 3: a holder that does not acknowledge a recall ends when its lease has run out. The next batch journals that, and
        the worker begins again with an empty table.
Rule 4: every renewal carries all unacknowledged recalls, and ends at most LEASE_S after the oldest of them. So a worker
        whose replies get lost delays a change no longer than a dead one.
Rule 5: a new leader assumes that each journaled holder has just renewed its lease, and has every status of its trees.
Rule 6: a holder owns objects only in trees that were lent to it (`loans`), and that the journal records. Rules 2 to 5
        hold for them, too, with claims as recalls, and also for paths that are created.

Two shortcuts spare writers most recalls. A Bloom filter knows the paths that were never handed out, such as new files.
And a recalled scope is *vacant* until a status in it is handed out again, which waits until changes have paused.
"""

from __future__ import annotations

import math
from collections import deque
from collections.abc import Iterable, Mapping, Sequence
from zlib import crc32

from msgspec import Struct, field

from pyalluxio import path as paths
from pyalluxio.client.ownership import slot_of
from pyalluxio.master.leases.loans import Claim, Loans
from pyalluxio.master.leases.parking import PARKED_S, Lease, Parking, is_holder
from pyalluxio.path import upwards
from pyalluxio.runtime.bounded_map import BoundedMap
from pyalluxio.wire.leases import (
    IDLE_WAIT_S,
    LEASE_S,
    RELEASE,
    Renewal,
    Trees,
    claim_of,
    has_slot,
    may_be_fetched,
    scopes_of,
)

GRACE_S = 1.0  # for the acknowledgement of an idle holder, whose lease has run out already
MISSED_GRACE_S = 0.2  # in place of that, if the heartbeats of its worker are missing
SILENT_S = 3 * IDLE_WAIT_S
QUIET_S = 0.25
# After so many recalls in one folder within BUSY_S, all its files are recalled at once.
BUSY_COUNT = 8
BUSY_S = 1.0
HOLDERS_MAX = 20_000
SCOPES_MAX = 10_000
FILTER_BITS = 1 << 25  # 4 MB; with 3 million leased files, one other path in twelve is recalled in vain


class Recall(Struct, eq=False):
    """Scopes that holders must drop; without any, it only asks for a sign of life.

    waiting  the holders that have neither acknowledged it nor ended
    """

    number: int
    scopes: Sequence[str]
    began_s: float
    changed_s: float
    waiting: set[int]


class Holder(Struct):
    heard_s: float
    expires_s: float
    asked_s: float = math.inf  # since when a call of the leader has waited for a sign of life
    recalls: deque[Recall] = field(default_factory=deque)
    predecessor: int = 0  # the parked holder whose table it continues


class PathFilter:
    """A set of fixed size that may contain more than was added."""

    def __init__(self, bit_count: int) -> None:
        self._bit_count = bit_count
        self._bits = bytearray()

    def add(self, path: str) -> None:
        self._bits = self._bits or bytearray(self._bit_count // 8)
        bit = crc32(path.encode(errors="replace")) % self._bit_count
        self._bits[bit >> 3] |= 1 << (bit & 7)

    def __contains__(self, path: str) -> bool:
        bit = crc32(path.encode(errors="replace")) % self._bit_count
        return bool(self._bits and self._bits[bit >> 3] >> (bit & 7) & 1)

    def clear(self) -> None:
        self._bits = bytearray()


class Ledger:
    """The leases of one leadership.

    journaled  (holder, tree) as the journal has them
    """

    def __init__(
        self, leadership: int, journaled: Iterable[tuple[int, str]], now_s: float, filter_bits: int = FILTER_BITS
    ) -> None:
        self.leadership = leadership
        self.trees: dict[int, set[str]] = {}  # by holder, as committed
        self.holders_of: dict[str, set[int]] = {}  # the same by tree
        self.parked = Parking(journaled := list(journaled))
        for holder, tree in journaled:
            if is_holder(holder):
                self.trees.setdefault(holder, set()).add(tree)
                self.holders_of.setdefault(tree, set()).add(holder)
        self.holders = {holder: Holder(now_s, now_s + LEASE_S) for holder in (*self.trees, *self.parked.holders)}
        self.ended: set[int] = set()  # holders that the journal still names
        self.missed: set[int] = set()  # holders whose workers send no heartbeats
        self.number = 0
        self.absence_count = 0  # rises whenever a worker may have left, or its paths have moved
        self._inherited = set(self.holders_of)
        self._handed_out = PathFilter(filter_bits)
        for tree in self._inherited:
            for above in upwards(tree):
                self._handed_out.add(above)
        self.loans = {holder: Loans[Recall](trees) for holder, trees in self.trees.items()}
        self.unheard = Trees()  # in which objects may have been read that no hand-over will show
        self._borrowers: dict[int, list[int]] = {}  # by slot
        self._changing: set[str] = set()
        self._vacant: BoundedMap[str, Recall] = BoundedMap(SCOPES_MAX)
        self._recall_counts: dict[str, int] = {}  # by folder
        self._counted_since_s = now_s

    # --- holders ---------------------------------------------------------------------------------------------------

    def join(self, holder: int, now_s: float) -> None:
        """Add a holder with a new number."""
        self.holders[holder] = Holder(now_s, -math.inf)

    def park(self, holder: int) -> None:
        """Stop waiting for a holder that will never answer again, and record its recalls for a successor."""
        unacknowledged = self.holders[holder].recalls
        self.holders[holder].recalls = deque()
        missed: list[str] = []
        for recall in unacknowledged:
            recall.waiting.discard(holder)
            missed += recall.scopes
        if not self.parked.record(holder, missed):
            self.end(holder)

    def succeed(self, predecessor: int, holder: int) -> list[Lease]:
        """Give a saved table to a holder that has just joined; return what to commit before its first renewal."""
        self.park(predecessor)  # its own request may have found no leader
        self.holders[holder].predecessor = predecessor
        if (loans := self.loans.get(predecessor)) is not None:
            self.loans[holder] = Loans(loans.tops)
            self._borrowers = {}
        return [Lease(holder, tree, is_held=True) for tree in sorted(self.trees.get(predecessor, ()))]

    def acknowledge(self, holder: int, leadership: int, number: int, now_s: float) -> None:
        """Note a request of a holder that has applied the recalls of a leadership up to `number`."""
        state = self.holders[holder]
        state.heard_s = now_s
        state.asked_s = math.inf
        if leadership == self.leadership and (loans := self.loans.get(holder)) and loans.is_assumed:
            loans.stop_assuming()  # the same request has said what it owns
            self._borrowers = {}
            if not loans.tops:
                del self.loans[holder]
        if state.predecessor in self.parked:
            self.end(state.predecessor)
        while leadership == self.leadership and state.recalls and state.recalls[0].number <= number:
            state.recalls.popleft().waiting.discard(holder)

    def renew(self, holder: int, arrived_s: float) -> Renewal:
        """Return the reply to a request. Send it only after confirming that this master still leads."""
        state = self.holders.get(holder)
        if state is None:
            return Renewal()
        from_s = min(arrived_s, state.recalls[0].began_s) if state.recalls else arrived_s
        state.expires_s = max(state.expires_s, from_s + LEASE_S)
        recalled = [scope for recall in state.recalls for scope in recall.scopes]
        predecessor = state.predecessor if state.predecessor in self.parked else 0
        recalled += self.parked.missed(predecessor)
        lease_s = from_s + LEASE_S - arrived_s
        return Renewal(holder, self.leadership, self.number, recalled, lease_s, predecessor=predecessor)

    def note_unheard(self, holder: int) -> None:
        """Remember the trees of a holder that cannot say which objects it has."""
        for top in self.loans[holder].tops if holder in self.loans else ():
            self.unheard.cover(top)

    def end(self, holder: int) -> None:
        """End a holder that no longer answers readers."""
        for recall in self.holders.pop(holder).recalls:
            recall.waiting.discard(holder)
        self.parked.end(holder)
        self.absence_count += 1
        self.note_unheard(holder)
        if self.loans.pop(holder, None):
            self._borrowers = {}
        if holder in self.trees:
            self.ended.add(holder)

    def end_all(self) -> None:
        """End every holder, since the journal has lost changes that their tables may have. No lease may be running."""
        for holder in list(self.holders):
            self.end(holder)

    def unjournaled(self, granted: Iterable[int]) -> list[Lease]:
        """Return what every batch has to end with: the ends of holders, and the recalls of parked ones.

        granted  the holders that get trees. One that has ended since it asked would return with the next leader
        """
        ended = self.ended | {holder for holder in granted if is_holder(holder) and holder not in self.holders}
        return [*(Lease(holder, paths.ROOT, is_held=False) for holder in sorted(ended)), *self.parked.unjournaled]

    def overdue(self, now_s: float) -> list[int]:
        """Return the holders that are to be ended."""
        return [
            holder
            for holder, state in self.holders.items()
            if (self.is_silent(holder, now_s) if state.recalls else now_s >= state.heard_s + SILENT_S)
            and (holder not in self.parked or now_s >= state.heard_s + PARKED_S)
        ]

    def is_silent(self, holder: int, now_s: float) -> bool:
        """Return whether a holder's lease has run out, although it was asked for a sign of life."""
        state = self.holders[holder]
        asked_s = min(state.asked_s, state.recalls[0].began_s) if state.recalls else state.asked_s
        grace_s = MISSED_GRACE_S if holder in self.missed else GRACE_S
        return now_s >= state.expires_s and now_s >= asked_s + grace_s

    # --- statuses --------------------------------------------------------------------------------------------------

    def covers(self, holder: int, path: str) -> bool:
        """Return whether the journal has a tree of a holder at or above a path."""
        return holder in self.trees and not self.trees[holder].isdisjoint(upwards(path))

    def is_quiet(self, path: str, now_s: float) -> bool:
        """Return whether a path neither is being changed, nor has just been."""
        for scope in scopes_of(path):
            recall = self._vacant.get(scope)
            if scope in self._changing or (recall and (recall.waiting or now_s < recall.changed_s + QUIET_S)):
                return False
        return True

    def hand_out(self, holder: int, path: str, now_s: float) -> bool:
        """Return whether a holder may get the committed status of a path; if so, it counts as held from now on."""
        if not (self.covers(holder, path) and self.is_quiet(path, now_s)):
            return False
        for scope in scopes_of(path):
            self._vacant.pop(scope, None)
            self._handed_out.add(scope)
        return True

    def may_be_held(self, path: str) -> bool:
        """Return whether a status at or below a path may have been handed out."""
        return path in self._handed_out or bool(self._inherited and not self._inherited.isdisjoint(upwards(path)))

    def holders_at(self, path: str, *, is_folder: bool) -> set[int]:
        """Return the holders of the trees at, above or below a path."""
        below = [tree for tree in self.holders_of if paths.is_below(tree, path)] if is_folder else []
        return {holder for tree in upwards(path) + below for holder in self.holders_of.get(tree, ())} - self.ended

    # --- objects ---------------------------------------------------------------------------------------------------

    def lend(self, holder: int, top: str, slots: bytes, invalid_s: float | None = None) -> str:
        """Have all later batches claim their paths in a tree; return the tree that the journal has to record.

        invalid_s  for a new lease: when the bucket's answers about the tree last ceased to count
        """
        self._borrowers = {}
        loans = self.loans.setdefault(holder, Loans())
        claim = None if invalid_s is None else loans.claim_at(top, is_tree=True)
        if invalid_s is not None and claim and not (claim.wait and claim.wait.waiting):
            loans.note_vacant(top, invalid_s)
        return loans.lend(top, slots)

    def users_of(self, folder: str) -> list[int]:
        """Return the holders that have to compare a listing: those that may have something in its tree."""
        holders = (holder for holder in self._with_slot(folder, True) if self.loans[holder].may_use(folder))
        return [holder for holder in holders if self.loans[holder].claim_at(folder, is_tree=True) is None]

    def keepers_at(self, path: str, *, is_tree: bool) -> list[int]:
        """Return the holders that may own an object at a path or in a tree, or keep one claimed with its tree."""
        holders = self._with_slot(path, is_tree)
        return [holder for holder in holders if self.loans[holder].may_keep(path, is_tree=is_tree)]

    def release(self, top: str, now_s: float) -> Recall | None:
        """Have holders drop the objects in a tree that was claimed. No change has to wait for that."""
        holders = set(self.keepers_at(top, is_tree=True))
        return self._send([top + RELEASE], holders, now_s) if holders else None

    def claim(self, claimed: Mapping[str, bool], now_s: float, but_from: int = 0) -> list[Recall | None]:
        """Take paths from their owners, each as a name or as a tree; return what their change has to wait for."""
        recalls: list[Recall | None] = []
        new: dict[int, dict[str, bool]] = {}
        for path, is_tree in claimed.items():
            for holder in self._with_slot(path, is_tree):
                if holder == but_from:
                    continue
                if (earlier := self.loans[holder].claim_at(path, is_tree=is_tree)) is None:
                    new.setdefault(holder, {})[path] = is_tree
                else:
                    recalls.append(earlier.wait)
        return [*recalls, *(self.claim_from(holder, named, now_s) for holder, named in new.items())]

    def claim_from(self, holder: int, claimed: Mapping[str, bool], now_s: float) -> Recall | None:
        """Like `claim`, for one holder."""
        loans = self.loans[holder]
        scopes = [claim_of(path, is_tree=is_tree) for path, is_tree in claimed.items()]
        claim = Claim(loans.next_number(), self._send(scopes, {holder}, now_s))
        for path, is_tree in claimed.items():
            loans.claimed(path, claim, is_tree=is_tree)
        return claim.wait

    def probe_owners(self, top: str, now_s: float) -> Recall | None:
        """Like `probe`, for the holders that may own objects in a tree and have not just called."""
        quiet = {
            holder
            for holder, loans in self.loans.items()
            if now_s > self.holders[holder].heard_s + GRACE_S and loans.claim_at(top, is_tree=True) is None
        }
        return self._send([], quiet, now_s) if quiet else None

    def has_loan_in(self, holder: int, tree: str) -> bool:
        tops = self.loans[holder].tops if holder in self.loans else ()
        return any(paths.has_prefix(top, tree) or paths.has_prefix(tree, top) for top in tops)

    def _with_slot(self, path: str, is_tree: bool) -> list[int]:
        if not (self.loans and (path == paths.ROOT or may_be_fetched(path))):
            return []
        return list(self.loans) if is_tree else self.borrowers_of(slot_of(path.encode()))

    def borrowers_of(self, slot: int) -> list[int]:
        if slot not in self._borrowers:
            self._borrowers[slot] = [holder for holder, loans in self.loans.items() if has_slot(loans.slots, slot)]
        return self._borrowers[slot]

    # --- changes ---------------------------------------------------------------------------------------------------

    def recall(self, path: str, now_s: float, *, is_folder: bool) -> Recall | None:
        """Make the holders drop a path and everything below it; return what a change of it has to wait for."""
        if not self.may_be_held(path):
            return None
        if (recall := self._vacancy(path, is_folder)) is not None:
            recall.changed_s = now_s
            return recall
        folder = paths.parent(path)
        if not is_folder and self._is_busy(folder, now_s):
            return self._vacate([folder + "/"], self.holders_at(folder, is_folder=True), now_s)
        return self._vacate([path], self.holders_at(path, is_folder=is_folder), now_s)

    def recall_trees(self, tops: Iterable[str], now_s: float) -> list[Recall | None]:
        """Like `recall` for each folder, but all new scopes share one recall, since that costs time for each holder."""
        held = list(filter(self.may_be_held, tops))
        recalls = [self.recall(top, now_s, is_folder=True) for top in held if self._vacancy(top, True)]
        if new := {top for top in held if not self._vacancy(top, True)}:
            above = {folder for top in new for folder in upwards(top)}
            trees = [tree for tree in self.holders_of if tree in above or not new.isdisjoint(upwards(tree))]
            holders = {holder for tree in trees for holder in self.holders_of[tree]} - self.ended
            recalls.append(self._vacate(sorted(new), holders, now_s))
        return recalls

    def _vacate(self, scopes: Sequence[str], holders: set[int], now_s: float) -> Recall:
        recall = self._send(scopes, holders, now_s)
        self._vacant.update(dict.fromkeys(scopes, recall))
        return recall

    def probe(self, folder: str, now_s: float) -> Recall | None:
        """Ask the holders of a folder for a sign of life, so that dead ones have ended before it may be changed."""
        if not self.may_be_held(folder):
            return None
        return self._vacancy(folder, True) or self._send([], self.holders_at(folder, is_folder=True), now_s)

    def begin_change(self, changed: Mapping[str, bool], now_s: float) -> list[Recall | None]:
        """Return what a batch has to wait for before it is proposed, with the ends of all `ended` holders.

        changed  its paths, and whether each is a folder
        """
        self._changing = set(changed)
        return [self.recall(path, now_s, is_folder=changed[path]) for path in sorted(changed)]

    def committed(self, leases: Iterable[tuple[int, str, bool]]) -> None:
        """Note the commit of a batch, with the fields of each `LeaseEntry` in it."""
        self._changing = set()
        for holder, path, is_held in leases:
            if not is_holder(holder):
                self.parked.unjournaled.pop(Lease(holder, path, is_held), None)
                continue
            trees = self.trees.setdefault(holder, set())
            for tree in [tree for tree in trees if paths.has_prefix(tree, path)]:
                trees.remove(tree)
                self.holders_of[tree].remove(holder)
                if not self.holders_of[tree]:
                    del self.holders_of[tree]
            if is_held:
                trees.add(path)
                self.holders_of.setdefault(path, set()).add(holder)
            if not trees:
                del self.trees[holder]
                self.ended.discard(holder)
            elif holder not in self.holders:
                self.ended.add(holder)
            if not self.trees:
                self._inherited.clear()
                self._handed_out.clear()

    def _vacancy(self, path: str, is_folder: bool) -> Recall | None:
        return next(filter(None, map(self._vacant.get, upwards(path) if is_folder else scopes_of(path))), None)

    def _is_busy(self, folder: str, now_s: float) -> bool:
        if now_s >= self._counted_since_s + BUSY_S:
            self._recall_counts = {}
            self._counted_since_s = now_s
        count = self._recall_counts[folder] = self._recall_counts.get(folder, 0) + 1
        return count >= BUSY_COUNT

    def _send(self, scopes: Sequence[str], holders: set[int], now_s: float) -> Recall:
        self.number += bool(holders)
        recall = Recall(self.number, scopes, now_s, now_s, holders)
        for holder in sorted(holders):
            self.holders[holder].recalls.append(recall)
            if holder in self.parked:
                self.park(holder)
        return recall
