"""Where one holder may own objects, as its leader has to assume. Pure.

A tree is *lent* with a folder lease, and a name or a tree in it is taken back by a *claim*. The later one counts.
The holder keeps the same record (`worker/leases/folder_leases.py`), with this difference: it dates a lease from before
its request, and a claim from its arrival. So wherever it believes that it may own an object, the leader does, too.

A holder may also *narrow* its leases to the folders that it has used. That is ordered like a claim: it counts for the
trees that were lent before the leader's call was sent.

Forgetting a claim, or widening a tree, only costs a further claim. That keeps this record small.
"""

from __future__ import annotations

import math
from collections.abc import Iterable, Iterator
from typing import Generic, NamedTuple, TypeVar

from pyalluxio.client.ownership import PATH_SLOTS
from pyalluxio.path import has_prefix, is_below, upwards
from pyalluxio.runtime.bounded_map import BoundedMap
from pyalluxio.wire.leases import Trees, claim_of, folder_bit, has_slot, joined_slots

CLAIMS_MAX = 2048
ALL_SLOTS = b"\xff" * (PATH_SLOTS // 8)

Wait = TypeVar("Wait")


class Claim(NamedTuple, Generic[Wait]):
    """wait  for the holder's acknowledgement; None if it has answered already"""

    number: int
    wait: Wait | None


class Loans(Generic[Wait]):
    """assumed  the journaled trees of an earlier leader's holder, which count as lent until it has called"""

    def __init__(self, assumed: Iterable[str] = ()) -> None:
        self._assumed = dict.fromkeys(assumed, 1)
        self._lent = Trees()
        self._slots = b""
        self._claims: BoundedMap[str, Claim[Wait]] = BoundedMap(CLAIMS_MAX)
        self._number = 1
        self._narrowed_number = 0
        self._used_folders = b""
        self._vacant_s: BoundedMap[str, float] = BoundedMap(CLAIMS_MAX)

    @property
    def slots(self) -> bytes:
        """All that the holder has ever had: it keeps its objects when another worker joins."""
        return ALL_SLOTS if self._assumed else self._slots

    @property
    def is_assumed(self) -> bool:
        return bool(self._assumed)

    @property
    def tops(self) -> list[str]:
        return [*self._assumed, *self._lent]

    def next_number(self) -> int:
        self._number += 1
        return self._number

    def stop_assuming(self) -> None:
        self._assumed = {}

    def lend(self, top: str, slots: bytes) -> str:
        """Count a tree as lent; return the top that contains it."""
        self._slots = joined_slots(self._slots, slots)
        return self._lent.add(top, self.next_number())

    def narrowed(self, used_folders: bytes, number: int) -> None:
        """Record the filter of a holder's used folders. The number was drawn before the call that has brought it."""
        if number > self._narrowed_number:
            self._narrowed_number = number
            self._used_folders = used_folders

    def may_use(self, folder: str) -> bool:
        """Return False if the holder has no rows, requests or pages in a tree, and needs a new lease to get any."""
        if not self._narrowed_number or has_slot(self._used_folders, folder_bit(folder)):
            return True
        later = (top for top, number in self._lent.items() if number > self._narrowed_number)
        return any(has_prefix(top, folder) or has_prefix(folder, top) for top in later)

    def note_vacant(self, top: str, at_s: float) -> None:
        """Record that all valid objects in a tree will be younger than a time, as the holder has none there now."""
        self._vacant_s[top] = at_s

    def vacant_s(self, path: str) -> float:
        """Return a time before which the holder has no valid evidence about a path."""
        return max(self._vacant_s.get(above, -math.inf) for above in upwards(path))

    def has_changed(self, path: str, since_s: float) -> bool:
        """Return whether the holder has written or deleted an object since a time."""
        return self._vacant_s.get(path, -math.inf) > since_s

    def claimed(self, path: str, claim: Claim[Wait], *, is_tree: bool) -> None:
        """Record a claim, whose number was drawn before it was sent."""
        earlier = self._claims.get(scope := claim_of(path, is_tree=is_tree))
        if earlier is None or earlier.number < claim.number:
            self._claims[scope] = claim

    def claim_at(self, path: str, *, is_tree: bool) -> Claim[Wait] | None:
        """Return the claim that has taken a name or a whole tree back; None if the holder may own something there."""
        return next((claim for claim, _ in self._claims_at(path, is_tree)), None)

    def may_keep(self, path: str, *, is_tree: bool) -> bool:
        """Return whether the holder may have rows there. The recall of a tree only makes them void."""
        return all(is_of_tree and claim.wait is not None for claim, is_of_tree in self._claims_at(path, is_tree))

    def _claims_at(self, path: str, is_tree: bool) -> Iterator[tuple[Claim[Wait], bool]]:
        """Yield the claims since the last loan, the highest first, and whether each is that of a tree."""
        chain = upwards(path)
        lent = self._assumed | self._lent if self._assumed else self._lent
        numbers = [lent[above] for above in chain if above in lent]
        if is_tree:
            numbers += [number for top, number in lent.items() if is_below(top, path)]
        if not numbers:
            yield Claim(0, None), True
            return
        for claimed, is_of_tree in (*((above, True) for above in reversed(chain)), (path, is_tree)):
            if (claim := self._claims.use(claim_of(claimed, is_tree=is_of_tree))) and claim.number > max(numbers):
                yield claim, is_of_tree
